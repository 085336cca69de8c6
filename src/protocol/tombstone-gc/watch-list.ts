/**
 * What a member watches over for rounds of reaping: the keys it was asked about, from the asking on. Whatever touches one of them spoils it for that
 * round: a write, a merge, a hint, a conversation that begins. For keys that it was told to let go, the state that all had agreed upon is
 * remembered for a while: a replica that has no row any more need not take it back from one that still has.
 */
import { digestOf } from '../../kernel/index.js'
import type { GcKey } from '../../wire/messages.js'
import { allKeys, bothKeys, type KeySet, keysIn, removeKey } from './round.js'

/** A round that has not come to its end by then never will. */
const ROUND_MS = 60_000
/** As long as an owner may take to let go of what another has let go of. Beyond it the tombstone comes back, and goes in a later round. */
const COLLECTED_MS = 30_000
/** States remembered; beyond it the oldest go. */
const COLLECTED_KEYS = 16_384

interface Round {
  readonly id: number
  readonly state: Uint8Array
  readonly keys: readonly GcKey[]
  readonly untilMs: number
  clean: KeySet
}

interface Collected {
  readonly digest: Uint8Array
  readonly untilMs: number
}

export class GcWatchList {
  /** By the node that conducts it: one round for each. */
  readonly #rounds = new Map<string, Round>()
  /** Which rounds, and which of their keys, a key stands for. */
  readonly #watched = new Map<string, { readonly round: Round; readonly index: number }[]>()
  readonly #collected = new Map<string, Collected>()

  /** Watches these keys from now on, in place of those of the round before. */
  begin(coordinator: string, id: number, state: Uint8Array, keys: readonly GcKey[], nowMs: number): void {
    this.end(coordinator)
    const round = { id, state, keys, untilMs: nowMs + ROUND_MS, clean: allKeys(keys.length) }
    this.#rounds.set(coordinator, round)
    keys.forEach(({ rowKey }, index) => {
      const name = nameOf(rowKey)
      const watchers = this.#watched.get(name) ?? []
      watchers.push({ round, index })
      this.#watched.set(name, watchers)
    })
  }

  /** A key that is not as it should be, or has been touched. Cheap where nothing is watched. */
  touched(rowKey: Uint8Array): void {
    if (this.#watched.size === 0) return
    for (const { round, index } of this.#watched.get(nameOf(rowKey)) ?? []) removeKey(round.clean, index)
  }

  /** Its keys that nothing has touched, with the membership that they were agreed under; undefined where this round is not known. */
  cleanOf(
    coordinator: string,
    id: number,
    asked?: KeySet,
  ): { readonly clean: KeySet; readonly state: Uint8Array; readonly keys: readonly GcKey[] } | undefined {
    const round = this.#roundOf(coordinator, id)
    if (round === undefined) return undefined
    if (asked !== undefined) round.clean = bothKeys(round.clean, asked)
    return { clean: round.clean, state: round.state, keys: round.keys }
  }

  /** It is certain: gives the keys to let go of, by their numbers; their states need not be taken back from now on. */
  collect(
    coordinator: string,
    id: number,
    asked: KeySet,
    nowMs: number,
  ): readonly { readonly index: number; readonly key: GcKey }[] | undefined {
    const round = this.#roundOf(coordinator, id)
    if (round === undefined) return undefined
    return keysIn(asked, round.keys.length).map((index) => {
      const key = round.keys[index]!
      // Its clock stays, and keeps the expired versions from coming back.
      if (key.expiry !== undefined) return { index, key }
      const name = nameOf(key.rowKey)
      this.#collected.delete(name)
      this.#collected.set(name, { digest: key.digest, untilMs: nowMs + COLLECTED_MS })
      if (this.#collected.size > COLLECTED_KEYS) this.#collected.delete(this.#collected.keys().next().value!)
      return { index, key }
    })
  }

  /** This very state of the key has been let go of by agreement of all. */
  isCollected(rowKey: Uint8Array, object: Uint8Array): boolean {
    if (this.#collected.size === 0) return false
    const collected = this.#collected.get(nameOf(rowKey))
    if (collected === undefined) return false
    return Buffer.compare(digestOf(object), collected.digest) === 0
  }

  end(coordinator: string): void {
    const round = this.#rounds.get(coordinator)
    if (round === undefined) return
    this.#rounds.delete(coordinator)
    for (const { rowKey } of round.keys) {
      const name = nameOf(rowKey)
      const watchers = this.#watched.get(name)?.filter((watcher) => watcher.round !== round) ?? []
      if (watchers.length === 0) this.#watched.delete(name)
      else this.#watched.set(name, watchers)
    }
  }

  tick(nowMs: number): void {
    for (const [coordinator, { untilMs }] of this.#rounds) if (untilMs <= nowMs) this.end(coordinator)
    for (const [name, { untilMs }] of this.#collected) {
      if (untilMs > nowMs) break
      this.#collected.delete(name)
    }
  }

  #roundOf(coordinator: string, id: number): Round | undefined {
    const round = this.#rounds.get(coordinator)
    return round?.id === id ? round : undefined
  }
}

function nameOf(rowKey: Uint8Array): string {
  return Buffer.from(rowKey.buffer, rowKey.byteOffset, rowKey.length).toString('latin1')
}
