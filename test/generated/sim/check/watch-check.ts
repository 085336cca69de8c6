/**
 * Judges watchers by the events that they pulled and by what the disks hold:
 *
 *   events come in order       `restart`, the keys, `ready`, and no second `ready` without a `restart`
 *   nothing is made up         no value that nobody wrote, no key outside the range
 *   nothing is missed          after the faults a watcher's picture is what a read would show
 */

import type { WatchEvent } from '../../../../src/node/1-base/api/requests.js'
import { type ReadSibling, readObject, readRow } from '../object-reader.js'
import type { World } from '../world.js'
import { isOwner } from './copies.js'
import { partitionOfKey } from './final-check.js'
import { rowNameOf } from './row-book.js'
import type { Violations } from './violation.js'

/** What the clients of one bucket have written. Writes are numbered from 1 as they begin. */
export interface WriteHistory {
  readonly bucket: string
  /** The number of writes that have begun. */
  readonly begun: number
  /** The number of the put of this value; undefined if nobody wrote it to this key. */
  numberOf(key: string, value: ReadSibling): number | undefined
  /** Keys that certainly have a value, and that no write under way can remove. */
  liveKeys(): string[]
}

export interface Range {
  readonly history: WriteHistory
  readonly prefix: string
  readonly exact: boolean
}

/** The first `ready` of a watch without `initial`. It need not show what was written before. */
interface Start {
  readonly begun: number
  readonly liveKeys: readonly string[]
}

/** What a watcher knows. It outlives the watcher's connections. */
export class Picture {
  readonly range: Range
  /** The values last shown of each key; none if it was shown as missing. */
  keys = new Map<string, readonly ReadSibling[]>()
  /** Undefined before the first `ready`, and if the picture has all keys. */
  start: Start | undefined

  constructor(range: Range) {
    this.range = range
  }

  copy(): Picture {
    return Object.assign(new Picture(this.range), { keys: new Map(this.keys), start: this.start })
  }
}

/** What a watch was opened with. `foreign` is a cursor of other keys, or none at all. */
export type Opening = 'initial' | 'changes' | 'cursor' | 'foreign'

/** Judges the events of one watch, and applies them to the picture. */
export class EventCheck {
  readonly #who: string
  readonly #picture: Picture
  readonly #opening: Opening
  readonly #violations: Violations
  #phase: 'opened' | 'snapshot' | 'ready' = 'opened'

  constructor(who: string, picture: Picture, opening: Opening, violations: Violations) {
    this.#who = who
    this.#picture = picture
    this.#opening = opening
    this.#violations = violations
  }

  get isReady(): boolean {
    return this.#phase === 'ready'
  }

  get isInSnapshot(): boolean {
    return this.#phase === 'snapshot'
  }

  take(event: WatchEvent): void {
    if (event.type === 'isolated' || event.type === 'error') return
    if (!this.#mayCome(event.type))
      this.#broken(`got ${event.type} in phase '${this.#phase}' of a watch opened with ${this.#opening}`)
    const picture = this.#picture
    if (event.type === 'change') this.#change(Buffer.from(event.key).toString('latin1'), event.object)
    else if (event.type === 'restart') {
      this.#phase = 'snapshot'
      picture.keys.clear()
      picture.start = undefined
    } else if (event.type === 'ready') {
      const { history } = picture.range
      if (this.#phase === 'opened' && this.#opening === 'changes')
        picture.start = { begun: history.begun, liveKeys: history.liveKeys() }
      this.#phase = 'ready'
    }
  }

  #mayCome(type: WatchEvent['type']): boolean {
    const { exact } = this.#picture.range
    if (this.#phase !== 'opened') {
      if (type === 'restart') return !exact
      return type !== 'ready' || this.#phase === 'snapshot'
    }
    if (this.#opening === 'initial' || this.#opening === 'foreign') return type === 'restart'
    if (type === 'restart') return !exact
    return this.#opening === 'cursor' || type === 'ready'
  }

  #change(key: string, object: Uint8Array | undefined): void {
    const { range, keys } = this.#picture
    if (!isInRange(range, key)) this.#broken(`was shown ${key}`)
    const values = valuesOf(object && readObject(Uint8Array.from(object)).siblings)
    if (values.some((value) => range.history.numberOf(key, value) === undefined))
      this.#violations.add('A12', `${this.#who} was shown a value of ${key} that nobody wrote`)
    keys.set(key, values)
  }

  #broken(sentence: string): void {
    this.#violations.add('watch', `${this.#who} ${sentence}`)
  }
}

/** The values of one bucket, as the disks of their owners have them now. */
export class Holdings {
  /** Keys whose owners differ. */
  readonly unsettled: string[] = []
  readonly #values = new Map<string, readonly ReadSibling[]>()
  readonly #earliestWallMs: number
  readonly #latestWallMs: number
  /** If the times of nodes differ by seconds, an expiry may be shown only when the value leaves the disks (docs/reference/guarantees.md). */
  readonly #mayTellLate: boolean

  constructor({ hosts, allHosts, config }: World, bucket: string) {
    const sharesTime = !config.ownClocks && hosts.every(({ node }) => node?.clock.time.basis !== 'unknown')
    this.#mayTellLate =
      config.faults.has('clock-drift') ||
      (!sharesTime &&
        (config.clocksApartMs > 2_000 || config.faults.has('clock-jump') || config.faults.has('wrong-clock')))
    this.#latestWallMs = Math.max(...allHosts.map(({ clock }) => clock.latestWallMs))
    this.#earliestWallMs = Math.min(...hosts.map((host) => host.timeMs()))
    const { node } = hosts[0]!
    const ring = node?.ring()
    const isNewest = node?.bucket(Buffer.from(bucket))?.newest === true
    const engineKeys = [...new Set(hosts.flatMap(({ disk }) => disk.keys()))]
    const byGroup = bucket.endsWith('@grouped')
    for (const engineKey of engineKeys) {
      const name = rowNameOf(engineKey)
      if (name?.bucket !== bucket) continue
      const hashed = byGroup ? name.key.replace(/\/.*/s, '/') : name.key
      if (rangeOf(engineKey) !== partitionOfKey(bucket, hashed, RANGES))
        this.unsettled.push(`${name.key} (misplaced)`)
      const rows = hosts
        .filter((host) => isOwner(host, ring, engineKey))
        .filter(({ disk }) => !disk.damaged.has(engineKey))
        .map(({ disk }) => disk.get(engineKey))
        .map((row) => row && readRow(row))
      if (new Set(rows.map((row) => row && Buffer.from(row.objectBytes).toString('latin1'))).size !== 1)
        this.unsettled.push(name.key)
      const values = valuesOf(rows[0]?.object.siblings)
      this.#values.set(name.key, isNewest ? newestOf(values) : values)
    }
  }

  /** Where the picture of a watcher is wrong, in words. */
  differences({ range, keys, start }: Picture): string[] {
    const all = new Set([...this.#values.keys(), ...keys.keys(), ...(start?.liveKeys ?? [])])
    return [...all].flatMap((key) => {
      if (!isInRange(range, key)) return []
      const held = this.#values.get(key) ?? []
      const shown = keys.get(key)
      const isRight =
        shown === undefined && start !== undefined
          ? isAsAtStart(
              range.history,
              start,
              key,
              held.filter((value) => endOf(value) > this.#latestWallMs),
            )
          : this.#isShownRight(shown ?? [], held)
      if (isRight) return []
      const live = held.filter((value) => endOf(value) > this.#earliestWallMs)
      const expired = live.length < held.length ? `, after the expiry of ${held.length - live.length}` : ''
      return [`${key} as ${shown ? inWords(shown) : 'never shown'}, and it is ${inWords(live)}${expired}`]
    })
  }

  /** A value whose end only some clocks have passed may be shown or not. */
  #isShownRight(shown: readonly ReadSibling[], held: readonly ReadSibling[]): boolean {
    const isAmong = (values: readonly ReadSibling[], { dot, expiryMs }: ReadSibling) =>
      values.some((value) => value.dot === dot && value.expiryMs === expiryMs)
    return (
      shown.every(
        (value) => isAmong(held, value) && (this.#mayTellLate || endOf(value) > this.#earliestWallMs),
      ) && held.every((value) => isAmong(shown, value) || endOf(value) <= this.#latestWallMs)
    )
  }
}

const RANGES = 65_536

function rangeOf(engineKey: string): number {
  return engineKey.charCodeAt(1) * 256 + engineKey.charCodeAt(2)
}

export function isInRange({ prefix, exact }: Range, key: string): boolean {
  return exact ? key === prefix : key.startsWith(prefix)
}

function isAsAtStart(
  history: WriteHistory,
  start: Start,
  key: string,
  held: readonly ReadSibling[],
): boolean {
  if (held.length === 0) return !start.liveKeys.includes(key)
  return held.every((value) => (history.numberOf(key, value) ?? 0) <= start.begun)
}

function valuesOf(siblings: readonly ReadSibling[] = []): ReadSibling[] {
  return siblings.filter(({ tombstone }) => !tombstone)
}

/** Siblings are sorted by dot, and the greater dot wins a tie. */
function newestOf(values: readonly ReadSibling[]): ReadSibling[] {
  const latestMs = Math.max(...values.map(({ wallMs }) => wallMs))
  return values.filter(({ wallMs }) => wallMs === latestMs).slice(-1)
}

function endOf({ expiryMs }: ReadSibling): number {
  return expiryMs ?? Number.POSITIVE_INFINITY
}

export function inWords(values: readonly ReadSibling[]): string {
  const named = ({ value, expiryMs }: ReadSibling) =>
    `${Buffer.from(value.subarray(0, 16)).toString().split('|')[0]}${expiryMs ? ` until ${expiryMs}` : ''}`
  return values.length === 0 ? 'missing' : `[${values.map(named).join(', ')}]`
}
