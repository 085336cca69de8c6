/**
 * The keys that a member watches during GC rounds. Any write, merge, hint or new conversation for a key takes it out
 * of its round. The state of a collected key is remembered for a while, so that a replica that has dropped the row
 * does not get it back from one that has not yet.
 */
import { digestOf } from '../../kernel/index.js'
import type { GcKey } from '../../wire/messages.js'
import { allKeys, bothKeys, type KeySet, keysIn, removeKey } from './round.js'

/** An unfinished round is forgotten after this time. */
const ROUND_MS = 60_000
/**
 * How long the other owners may take to drop a row. After that the tombstone can return, and a later round collects
 * it.
 */
const COLLECTED_MS = 30_000
/** The most collected states to remember. The oldest are evicted. */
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
  /** One round per coordinator. */
  readonly #rounds = new Map<string, Round>()
  /** The rounds that watch each key, with its index in them. */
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

  /** Takes a changed or mismatching key out of its rounds. Cheap if nothing is watched. */
  touched(rowKey: Uint8Array): void {
    if (this.#watched.size === 0) return
    for (const { round, index } of this.#watched.get(nameOf(rowKey)) ?? []) removeKey(round.clean, index)
  }

  /** The round's untouched keys and its membership digest; undefined for an unknown round. */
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

  /** Returns the keys to drop with their indexes, and remembers their states as collected. */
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

  /** True if exactly this state of the key was recently collected. */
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
