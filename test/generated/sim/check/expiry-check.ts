/**
 * Judges values that have an end, by what clients were told and what the disks hold:
 *
 *   nothing is shown after its end     by the clock of the node that answers, so by no more than the clocks differ
 *   no acknowledged touch is lost      quorum reads show it, and no disk lets the value go before every clock has passed it
 *   no update takes a touch back       a session that only exact updates replace keeps each acknowledged touch
 *   nothing comes back                 after a delete, after its removal, or from behind an expired newer value
 *   nothing stays on a disk            `leftovers`; while a member is away, `expiredOn`
 *
 * A round may leave a member out, so one clock may be behind, and a touch has to arrive within the grace period.
 */

import type { RemovalAsk } from '../../../../src/wire/tombstone-gc.js'
import { fallbackKey } from '../fallback-reader.js'
import type { SimHost } from '../host.js'
import { type ReadObject, type ReadSibling, readObject, readRow } from '../object-reader.js'
import type { World } from '../world.js'
import { hintedRow, isOwner, readable } from './copies.js'
import type { Excuse } from './excuses.js'
import { rowNameOf } from './row-book.js'
import { type Spread, whyMayMiss } from './spread.js'
import type { Violations } from './violation.js'
import { eachWatched } from './watched-messages.js'

/** These buckets are judged here and by no other checker. The second has `resolve: newest`. */
export const SESSIONS = 'sessions'
export const CACHE = 'cache'

/** Shorter than a touch may take: rounds with all members must be safe without it. */
export const EXPIRY_GRACE_MS = 400

/** Its number on the wire. */
const REMOVAL_ASK = new Set([100])

const NEVER = Number.POSITIVE_INFINITY

export function isExpiring(engineKey: string): boolean {
  return engineKey.includes(SESSIONS) || engineKey.includes(CACHE)
}

interface Touch {
  readonly expiryMs: number
  /** The value had to end after this time for the touch to count (`promisesFrom`). */
  readonly clockMs: number
  readonly sentMs: number
  /** It was sloppy while N was 1. */
  readonly isOnOneFallback: boolean
  /** The hosts that had stored it when it was acknowledged. */
  readonly holders: readonly SimHost[]
}

export interface Value {
  readonly name: string
  readonly expiryMs: number
  /** Quorum reads must show it until then; 0 before it is acknowledged. */
  promisedMs: number
  /** A fallback counted for its put or a touch, which therefore promises nothing yet. */
  isSloppy: boolean
  /** Those writes. Each promises its expiry once its hints are delivered. */
  readonly hinted: { readonly expiryMs: number; readonly spread: Spread }[]
  /** Of its put, once that is acknowledged. */
  spread?: Spread | undefined
  /** In virtual time. */
  readonly begunMs: number
  /** Acknowledged ones. */
  readonly touches: Touch[]
  mayBeReplaced: boolean
  isReplaced: boolean
  /** A disk has removed it as expired. */
  hasExpired: boolean
}

export class Session {
  readonly bucket: string
  readonly key: string
  readonly values: Value[] = []
  /** Ends that touches have asked for, acknowledged or not. */
  readonly touchEnds = new Set<number>()
  /** Deletes and replacing puts that are under way, or whose fate is unknown. */
  removers = 0
  /** All that have begun. */
  removals = 0

  constructor(bucket: string, key: string) {
    this.bucket = bucket
    this.key = key
  }
}

export class ExpiryCheck {
  readonly #world: World
  readonly #violations: Violations
  readonly #values = new Map<string, Value>()
  /** Members from the start. One that joins later was not asked in earlier rounds. */
  readonly #founders: readonly SimHost[]
  /** Values that no disk holds any more after their end. */
  readonly #gone = new Set<Value>()
  /** By engine key: the hosts that a round for its expired values has left out. */
  readonly #leftOut = new Map<string, Set<SimHost>>()

  constructor(world: World, violations: Violations) {
    this.#world = world
    this.#violations = violations
    this.#founders = [...world.hosts]
    const { onSent } = world.fabric
    world.fabric.onSent = (frame, ...ends) => {
      onSent(frame, ...ends)
      eachWatched(frame, REMOVAL_ASK, (ask) => this.#noteRound(ask as RemovalAsk))
    }
  }

  /** The number of values that a disk has removed as expired. */
  get removed(): number {
    return [...this.#values.values()].filter(({ hasExpired }) => hasExpired).length
  }

  /**
   * A touch that is acknowledged now saves a value that ends after the result. A round may leave a member out, so
   * that takes two clocks that cannot have agreed to the removal yet.
   */
  promisesFrom(): number {
    const clocks = this.#voters().map(({ clock }) => clock.latestWallMs)
    return (clocks.sort((one, other) => one - other)[1] ?? NEVER) - EXPIRY_GRACE_MS
  }

  /** A put begins. Returns its value, which is the name. */
  put(session: Session, expiryMs: number, mayBeReplaced: boolean): Value {
    const name = `${session.key}-v${session.values.length}`
    const value = {
      name,
      expiryMs,
      promisedMs: 0,
      isSloppy: false,
      hinted: [],
      begunMs: this.#world.timeline.nowMs,
      touches: [],
      mayBeReplaced,
      isReplaced: false,
      hasExpired: false,
    }
    session.values.push(value)
    this.#values.set(name, value)
    return value
  }

  /**
   * A read or a touch begins. The result judges what it shows at `wallMs`, and gives those values with their ends.
   * `mayBeOld`: why it may lack what quorums have acknowledged.
   */
  reading(
    session: Session,
  ): (object: Uint8Array | undefined, wallMs: number, mayBeOld: Excuse | undefined) => Map<Value, number> {
    const begunMs = this.#world.timeline.nowMs
    for (const value of session.values) noteSpread(value, begunMs)
    const before = new Map(session.values.map((value) => [value, { ...value }]))
    return (object, wallMs, mayBeOld) => {
      const shown = this.#valuesOf(object && readObject(object))
      for (const [value, expiryMs] of shown) {
        if (expiryMs <= wallMs) this.#broken(`${value.name} is shown ${wallMs - expiryMs} ms after its end`)
        if (expiryMs !== value.expiryMs && !(expiryMs > value.expiryMs && session.touchEnds.has(expiryMs)))
          this.#broken(`${value.name} has an end that nobody asked for`)
      }
      if (session.bucket === CACHE && shown.size > 1)
        this.#broken(`${session.key} shows more than the newest`)
      const whyMayLack = (value: Value): Excuse | undefined => {
        const { promisedMs = 0, isSloppy = false } = before.get(value) ?? {}
        if (promisedMs <= wallMs)
          return isSloppy ? 'sloppy' : promisedMs === 0 ? 'not acknowledged' : 'expired'
        if (value.hasExpired) return 'expired'
        const read = { begunMs, mayBeOld: this.#world.copies.excuseFor(value.begunMs, mayBeOld) }
        // A touch leaves no dot by which it could be followed.
        const excuse = whyMayMiss(promisedMs === value.expiryMs ? value.spread : undefined, read, undefined)
        return excuse ?? (value.mayBeReplaced ? 'replaced without a context' : undefined)
      }
      const judge = (ends: ReadonlyMap<Value, number>) => {
        for (const [value, { promisedMs, isReplaced }] of before) {
          if (isReplaced && ends.has(value) && !this.#world.copies.excuseFor(value.begunMs, mayBeOld))
            this.#violations.add('A3', `${value.name} is shown again`)
          if (whyMayLack(value) === undefined && (ends.get(value) ?? 0) < promisedMs)
            this.#broken(`${value.name} was promised for ${promisedMs - wallMs} ms more, and ends earlier`)
        }
      }
      judge(shown)
      const without = (value: Value) => new Map([...shown].filter(([other]) => other !== value))
      this.#violations.falsify('expiry', [...shown.keys()], (value) => judge(without(value)), whyMayLack)
      return shown
    }
  }

  /** A read begins of a session that is put once, and then only touched and updated. The result judges what it shows. */
  readingUpdated(
    session: Session,
  ): (shown: ReadonlyMap<Value, number>, mayBeOld: Excuse | undefined) => void {
    const touches = session.values.flatMap(({ touches }) => touches)
    return (shown, mayBeOld) => {
      const { copies } = this.#world
      if (shown.size === 0 || mayBeOld !== undefined || copies.mayHaveLostWrite()) return
      const lost = touches.find(({ expiryMs }) => expiryMs > Math.max(...shown.values()))
      if (lost !== undefined)
        this.#broken(`an update has taken back the touch of ${session.key} until ${lost.expiryMs}`)
    }
  }

  /** A row of one of the two buckets was written on this host. */
  written(host: SimHost, engineKey: string, before?: Uint8Array, after?: Uint8Array): void {
    const name = rowNameOf(engineKey)
    if (name === undefined) return
    const [older, newer] = [before && readRow(before).object, after && readRow(after).object]
    if (newer === undefined) return this.#noteGone(engineKey, name.key)
    const kept = this.#valuesOf(newer)
    // A restore may write an expired value again. It stays hidden, and is removed once more.
    for (const value of this.#world.config.backups > 0 ? [] : kept.keys())
      if (this.#gone.has(value)) this.#violations.add('A3', `${value.name} is back on ${host.name}`)
    for (const [value, expiryMs] of this.#valuesOf(older)) {
      if ((kept.get(value) ?? NEVER) < expiryMs) this.#broken(`${host.name} has shortened ${value.name}`)
      if (kept.has(value) || value.mayBeReplaced || value.hasExpired) continue
      // A former owner gets no touches. It removes its copy when the value has ended on the owners.
      const missed = isOwner(host, host.node?.ring(), engineKey) ? [] : value.touches
      const touched = (endMs: number, touch: Touch) =>
        touch.clockMs < endMs ? Math.max(endMs, touch.expiryMs) : endMs
      this.#expired(host, engineKey, value, missed.reduce(touched, expiryMs))
    }
    const isUncovered = older?.clock.covers(newer.clock) && kept.size > 0 && latestMs(newer) < latestMs(older)
    if (name.bucket === CACHE && isUncovered)
      this.#violations.add('A3', `on ${host.name} an older value of ${name.key} outlives the newest`)
  }

  /** Keys whose replicas differ. */
  differences(): string[] {
    const objects = new Map<string, Set<string>>()
    for (const { engineKey, row } of this.#rows())
      objects.set(engineKey, (objects.get(engineKey) ?? new Set<string>()).add(row.objectBytes.join()))
    const isLacking = (engineKey: string) =>
      this.#world.hosts.some(
        (host) => host.disk.get(engineKey) === undefined && isOwner(host, host.node?.ring(), engineKey),
      )
    return [...objects].flatMap(([engineKey, { size }]) =>
      size > 1 || isLacking(engineKey) ? [rowNameOf(engineKey)!.key] : [],
    )
  }

  /** What is on the disks beside values without an end. */
  leftovers(): string[] {
    const rows = this.#rows().flatMap(({ host, engineKey, row }) => {
      const ends = [...this.#valuesOf(row.object).values()]
      const stays = ends.length > 0 && ends.every((expiryMs) => expiryMs === NEVER)
      return stays ? [] : [`${rowNameOf(engineKey)!.key} on ${host.name}`]
    })
    // Only of these buckets: a version of a document that meets one without an end is extended to the year 9999.
    const indexed = this.#world.hosts.filter(({ disk }) =>
      disk.keys().some((key) => key.startsWith('x') && isExpiring(key)),
    )
    return [...rows, ...indexed.map(({ name }) => `the expiry index of ${name}`)]
  }

  /**
   * Values that had ended at `wallMs` and are in a row of these owners or, for these sessions, in a hint. A key is
   * excused if a hint has a write or touch that the row lacks: only the member that is away could take it. A former
   * owner may keep a value that was touched or replaced since, as it keeps any other until its cleanup.
   */
  expiredOn(hosts: readonly SimHost[], wallMs: number, sessions: readonly Session[]): string[] {
    const rows = this.#rows().filter(
      ({ host, engineKey }) => hosts.includes(host) && isOwner(host, host.node?.ring(), engineKey),
    )
    return rows.flatMap(({ host, engineKey, row: { object } }) => {
      const { key } = rowNameOf(engineKey)!
      const hints = hosts.flatMap(({ name, disk }) => {
        const row = hintedRow(disk.get(fallbackKey(engineKey.slice(1))))
        return row === undefined ? [] : [{ name, object: readRow(row).object }]
      })
      const ends = this.#valuesOf(object)
      const isAhead = (hinted: ReadObject) =>
        !object.clock.covers(hinted.clock) ||
        [...this.#valuesOf(hinted)].some(([value, expiryMs]) => expiryMs > (ends.get(value) ?? NEVER))
      if (hints.some((hint) => isAhead(hint.object))) return []
      const hasEnded = (one: ReadObject) =>
        [...this.#valuesOf(one).values()].some((expiryMs) => expiryMs <= wallMs)
      if (hasEnded(object)) return [`${key} on ${host.name}`]
      const isJudged = ends.size === 0 && sessions.some((session) => session.key === key)
      return hints.flatMap((hint) =>
        isJudged && hasEnded(hint.object) ? [`${key} in a hint on ${hint.name}`] : [],
      )
    })
  }

  /** The hosts that have the value with this expiry or a later one, in a row or a hint. */
  holdersOf(engineKey: string, value: Value, expiryMs: number): SimHost[] {
    return this.#world.allHosts.filter(({ disk }) =>
      [disk.get(engineKey), hintedRow(disk.get(fallbackKey(engineKey.slice(1))))].some(
        (row) => row !== undefined && (this.#valuesOf(readRow(row).object).get(value) ?? 0) >= expiryMs,
      ),
    )
  }

  /** The members that every round so far had to ask. */
  #voters(): SimHost[] {
    const { hosts, leaving, deadHosts } = this.#world
    const { liveRemoved } = deadHosts
    return this.#founders.filter(
      (one) => hosts.includes(one) && !leaving.has(one) && !liveRemoved.includes(one),
    )
  }

  #rows() {
    return this.#world.hosts.flatMap((host) =>
      host.disk
        .keys()
        .filter((engineKey) => isExpiring(engineKey) && rowNameOf(engineKey) !== undefined)
        .filter((engineKey) => readable(host, engineKey) !== undefined)
        .map((engineKey) => ({ host, engineKey, row: readRow(host.disk.get(engineKey)!) })),
    )
  }

  #noteRound({ keys, without }: RemovalAsk): void {
    for (const host of without.flatMap((id) => this.#world.copies.homeOf(id) ?? []))
      for (const { rowKey } of keys) {
        const engineKey = `d${Buffer.from(rowKey).toString('latin1')}`
        this.#leftOut.set(engineKey, (this.#leftOut.get(engineKey) ?? new Set<SimHost>()).add(host))
      }
  }

  #expired(host: SimHost, engineKey: string, value: Value, expiryMs: number): void {
    value.hasExpired = true
    const behind = this.#voters().filter(({ clock }) => clock.latestWallMs < expiryMs)[1]
    if (behind !== undefined)
      this.#broken(`${host.name} removed ${value.name}, which has not ended on ${behind.name}`)
    // A clock that was set back can touch what all clocks had seen ended. That promises nothing.
    const later = value.touches.filter((touch) => touch.expiryMs > expiryMs && touch.clockMs < expiryMs)
    // With N above 1, a round may leave out the only member that has a touch.
    const leftOut = (host.node?.ring().n ?? 1) > 1 ? this.#leftOut.get(engineKey) : undefined
    const { copies } = this.#world
    const mayBeLost = ({ sentMs, expiryMs, isOnOneFallback, holders }: Touch) => {
      const left = holders.filter(
        (holder) => copies.isCurrent(holder) && !copies.hasLostSince(holder, sentMs),
      )
      const isLeftOnOneOther = holders.length > 1 && left.length === 1 && left[0] !== host
      // A hint may have taken the touch to another host since.
      const wasLeftOut = [...left, ...this.holdersOf(engineKey, value, expiryMs)].some((one) =>
        leftOut?.has(one),
      )
      return ((isOnOneFallback || isLeftOnOneOther) && wasLeftOut) || copies.mayHaveLostWrite(sentMs)
    }
    if (!later.every(mayBeLost))
      this.#broken(`${host.name} removed ${value.name} without an acknowledged touch`)
  }

  #noteGone(engineKey: string, key: string): void {
    if (this.#world.allHosts.some((host) => host.disk.get(engineKey) !== undefined)) return
    for (const value of this.#values.values())
      if (value.hasExpired && value.name.startsWith(`${key}-`)) this.#gone.add(value)
  }

  #valuesOf(object: ReadObject | undefined): Map<Value, number> {
    const ends = new Map<Value, number>()
    for (const sibling of liveOf(object)) {
      const value = this.#values.get(Buffer.from(sibling.value).toString())
      if (value === undefined) this.#violations.add('A12', 'a session has a value that nobody wrote')
      else ends.set(value, sibling.expiryMs ?? NEVER)
    }
    return ends
  }

  #broken(sentence: string): void {
    this.#violations.add('expiry', sentence)
  }
}

function noteSpread(value: Value, nowMs: number): void {
  value.spread?.look()
  for (const { spread, expiryMs } of value.hinted) {
    spread.look()
    if (spread.whyMayMiss({ begunMs: nowMs, mayBeOld: undefined }, 'sloppy') === undefined)
      value.promisedMs = Math.max(value.promisedMs, expiryMs)
  }
}

function liveOf(object: ReadObject | undefined): readonly ReadSibling[] {
  return object?.siblings.filter(({ tombstone }) => !tombstone) ?? []
}

function latestMs(object: ReadObject): number {
  return Math.max(...liveOf(object).map(({ wallMs }) => wallMs))
}
