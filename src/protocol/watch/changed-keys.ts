/**
 * Turns the notices of replicas into states to show, for one watched range.
 *
 * A key is *open* from a notice with news until a state has been shown that rests on a majority of its owners:
 *
 *     a majority has sent small objects    show their merge, which is a quorum read already
 *     a majority has told the same expiry  show what is left of the row
 *     anything else, or it takes long      read at quorum, and show that merged with what was sent
 *     the read finds no majority           show what there is, stay open, and read again later
 *
 * One replica's object is not enough: it may be older than a state that was shown and forgotten. With a majority the
 * last state shown is the newest. Each of those owners holds the newest state already, or will commit it and tell.
 *
 * A key is remembered until all its holders have told the state that was shown, or for a short time. That keeps the
 * notice of the last replica from showing it again.
 */

import type { LogPosition } from '../../formats/record-fields.js'
import { checkObject, digestOf, joinObjects, liveCount } from '../../kernel/index.js'
import type { ChangeNotice } from '../../wire/messages.js'
import { decodeExpiry } from '../../wire/watch.js'
import { quorum } from '../coordinator/quorum.js'
import { holdersOf, type Placement } from '../effects.js'
import { nameOfRow } from './ranges.js'

/** How long a notice waits for those of other owners. */
const GATHER_MS = 50
/** Replicas tell of an expiry at their own ticks, and by their own clocks. */
const GATHER_EXPIRY_MS = 300
const RETRY_MS = 500
const REMEMBER_MS = 1_000
/** When many keys expire together, the last replica may be seconds behind. Its notice of a forgotten key costs a read. */
const REMEMBER_EXPIRY_MS = 5_000
const CLOSED = Number.POSITIVE_INFINITY

/** Where a notice is in its member's log: after `after`, and not after `upTo`. */
export interface Source {
  readonly member: string
  readonly after: LogPosition
  readonly upTo: LogPosition
}

/** What a state rests on. `source` is that of the key's last notice; a timer has none. */
export interface Basis {
  readonly source: Source | undefined
  readonly isOpen: boolean
}

export interface ChangedKey {
  readonly name: string
  readonly rowKey: Uint8Array
  /** The merge of all that was sent and read. */
  object: Uint8Array | undefined
  /** Owners that have sent a notice since the last state was shown. */
  tellers: string[]
  /** How many replicas have told exactly `object`. */
  agreeing: number
  /** Digests of objects that were told and are not known here. An empty one matches none. */
  unknown: Uint8Array[]
  /** The round of its oldest notice that is not shown yet, or CLOSED. */
  round: number
  /** Of its last notice, while it is open. */
  source: Source | undefined
  /** The read under way: the round in which it began, and how many of `unknown` it covers. */
  reading: { readonly round: number; readonly covers: number } | undefined
  /** A replica has written it since it was last shown. Otherwise only time has passed. */
  isWritten: boolean
  /** The expiry that replicas have told, while nothing else is known of the key. */
  expiry: ToldExpiry | undefined
  /** How many notices of an expiry have come. */
  expiryNotices: number
  /** When to read it if it is open, else when to forget it. */
  dueMs: number
  /** For the caller: the state that it showed last, empty for a key without a row. */
  shown: Uint8Array | undefined
}

interface ToldExpiry {
  /** Never merged with anything. */
  readonly remainder: Uint8Array
  readonly tellers: string[]
  /** The owners that have still to tell it. */
  missing: number
  /** When it is reached by this node's clock. */
  atMs: number
}

export interface ChangedKeyEffect {
  readonly kind: 'show' | 'read'
  readonly key: ChangedKey
  /** For `show`: the state, and `ChangedKey.isWritten`. */
  readonly object: Uint8Array | undefined
  readonly isWritten: boolean
  readonly basis?: Basis
}

/** A notice and its circumstances. */
export interface Told {
  /** The replica, or '' if it does not count towards a quorum. */
  readonly by: string
  readonly notice: ChangeNotice
  readonly placement: Placement
  readonly source?: Source | undefined
}

export class ChangedKeys {
  readonly #keys = new Map<string, ChangedKey>()
  #round = 0
  /**
   * Replicas tell expiries in about the same order. So while majorities still form for keys that were due at `dueMs`,
   * later keys wait for theirs. Reading them all would only slow the replica that is behind.
   */
  readonly #expiryProgress = { dueMs: 0, atMs: Number.NEGATIVE_INFINITY }

  get size(): number {
    return this.#keys.size
  }

  /** Ends the current round of notices and returns its number. */
  endRound(): number {
    return this.#round++
  }

  /** True if all notices up to the end of this round have been shown. */
  hasShown(round: number): boolean {
    for (const key of this.#keys.values()) if (key.round <= round) return false
    return true
  }

  remembers(name: string): boolean {
    return this.#keys.has(name)
  }

  /** False if the key was forgotten since an effect named it. */
  has(key: ChangedKey): boolean {
    return this.#keys.get(key.name) === key
  }

  /**
   * Joins an object that was read for some watchers with what is known here. They must get all of that, because
   * notices that it covers are not shown again. An open key takes the object too, or it might show them an older one.
   */
  withKnown(name: string, object: Uint8Array | undefined): Uint8Array | undefined {
    const key = this.#keys.get(name)
    if (key !== undefined && key.round !== CLOSED && object !== undefined && this.#merge(key, object, 0))
      key.isWritten = true
    return joined(object, key?.object)
  }

  /** The object of a `show` effect was not shown. It may be a write whose notices are still to come, and must count. */
  wasNotShown(key: ChangedKey): void {
    key.object = undefined
    key.agreeing = 0
  }

  tell({ by, notice, placement, source }: Told, nowMs: number, out: ChangedKeyEffect[]): void {
    const key = this.#keyOf(notice.rowKey)
    // An expiry that was told is unknown here from now on, so the key is read.
    if (key.expiry !== undefined) key.unknown.push(NO_DIGEST)
    key.expiry = undefined
    const isNews =
      notice.kind === 'object' ? this.#merge(key, notice.bytes, 1) : this.#compare(key, notice.bytes)
    if (isNews) {
      key.isWritten ||= notice.kind !== 'expired'
      key.dueMs = key.round === CLOSED ? nowMs + GATHER_MS : Math.min(key.dueMs, nowMs + GATHER_MS)
      key.round = Math.min(key.round, this.#round)
    }
    if (key.round !== CLOSED) key.source = source ?? key.source
    if (key.round !== CLOSED && key.reading === undefined) {
      if (placement.owners.includes(by) && !key.tellers.includes(by)) key.tellers.push(by)
      const hasQuorum = key.tellers.length >= quorum(placement.owners.length)
      if (hasQuorum && key.unknown.length === 0) this.#show(key, CLOSED, nowMs + REMEMBER_MS, out)
      else if (hasQuorum || notice.kind === 'expired') this.#read(key, out)
    }
    const holders = holdersOf(placement)
    if (key.round === CLOSED && key.agreeing >= holders.length) this.#keys.delete(key.name)
  }

  /**
   * Takes the notice of an expiry. If a majority tells the same remainder, a quorum read would show that. This spares
   * a read for each key when many expire at once.
   */
  tellExpiry(told: Told, nowMs: number, wallMs: number, out: ChangedKeyEffect[]): void {
    const { by, notice, placement } = told
    const key = this.#keyOf(notice.rowKey)
    key.expiryNotices++
    // Each replica tells of the same expiry.
    if (key.round === CLOSED && isMissing(key.shown)) {
      if (key.object === undefined && key.expiryNotices >= holdersOf(placement).length)
        this.#keys.delete(key.name)
      return
    }
    const { expiryMs = 0, remainder } = decodeExpiry(notice.bytes) ?? {}
    const isAlike = key.expiry && remainder && Buffer.compare(key.expiry.remainder, remainder) === 0
    const isFirst =
      key.round === CLOSED && remainder && checkObject(remainder) === 0 && liveCount(remainder) === 0
    if (key.object !== undefined || !(isAlike || isFirst))
      return this.tell({ ...told, notice: { ...notice, bytes: NO_DIGEST } }, nowMs, out)
    if (isFirst) {
      key.round = this.#round
      key.dueMs = nowMs + GATHER_EXPIRY_MS
      key.expiry = {
        remainder: Buffer.from(remainder),
        tellers: [],
        missing: quorum(placement.owners.length),
        atMs: 0,
      }
    }
    key.source = told.source
    const expiry = key.expiry!
    expiry.atMs = Math.max(expiry.atMs, nowMs + expiryMs - wallMs)
    if (placement.owners.includes(by) && !expiry.tellers.includes(by)) {
      expiry.tellers.push(by)
      expiry.missing--
    }
    if (!hasExpired(key, nowMs)) return
    this.#expiryProgress.dueMs = key.dueMs
    this.#expiryProgress.atMs = nowMs
    this.#show(key, CLOSED, nowMs + REMEMBER_EXPIRY_MS, out)
  }

  /** Takes the result of a `read` effect. `isQuorum`: a majority of the owners has answered. */
  wasRead(
    key: ChangedKey,
    { object, isQuorum }: { readonly object: Uint8Array | undefined; readonly isQuorum: boolean },
    nowMs: number,
    out: ChangedKeyEffect[],
  ): void {
    const { reading, unknown } = key
    if (reading === undefined || !this.has(key)) return
    key.reading = undefined
    if (object !== undefined) this.#merge(key, object, 0)
    if (!isQuorum) {
      key.dueMs = nowMs + RETRY_MS
      if (key.object !== undefined) this.#show(key, key.round, key.dueMs, out)
      return
    }
    const digest = unknown.length > 0 && key.object !== undefined ? digestOf(key.object) : undefined
    const differs = (told: Uint8Array) => digest === undefined || Buffer.compare(told, digest) !== 0
    key.agreeing += unknown.length - unknown.filter(differs).length
    key.unknown = unknown.slice(reading.covers).filter(differs)
    if (key.unknown.length === 0) return this.#show(key, CLOSED, nowMs + REMEMBER_MS, out)
    this.#show(key, reading.round, nowMs, out)
    this.#read(key, out)
  }

  /** Reads the keys that have waited too long, and forgets old ones. */
  tick(nowMs: number, out: ChangedKeyEffect[]): void {
    for (const key of this.#keys.values()) {
      if (nowMs < key.dueMs || key.reading !== undefined) continue
      if (key.round === CLOSED) this.#keys.delete(key.name)
      else if (hasExpired(key, nowMs)) this.#show(key, CLOSED, nowMs + REMEMBER_MS, out)
      else if (!this.#awaitsExpiryNotice(key, nowMs)) this.#read(key, out)
    }
  }

  #awaitsExpiryNotice({ expiry, dueMs }: ChangedKey, nowMs: number): boolean {
    const progress = this.#expiryProgress
    return expiry !== undefined && progress.dueMs <= dueMs && nowMs < progress.atMs + GATHER_EXPIRY_MS
  }

  /** Forgets all objects, because a replica may have lost them. Open keys are read afresh. */
  distrust(): void {
    for (const { name, rowKey, round } of [...this.#keys.values()]) {
      this.#keys.delete(name)
      if (round !== CLOSED)
        Object.assign(this.#keyOf(rowKey), { round, unknown: [NO_DIGEST], isWritten: true })
    }
  }

  /** Forgets the keys that are not open, which at worst shows them again. */
  forgetShown(): void {
    for (const { name, round } of this.#keys.values()) if (round === CLOSED) this.#keys.delete(name)
  }

  /** Notices from now on lead to a state, even to one that was shown already. */
  showAgain(): void {
    this.forgetShown()
    for (const key of this.#keys.values()) key.shown = undefined
  }

  clear(): void {
    this.#keys.clear()
  }

  #keyOf(rowKey: Uint8Array): ChangedKey {
    const name = nameOfRow(rowKey)
    const known = this.#keys.get(name)
    if (known !== undefined) return known
    const key: ChangedKey = {
      name,
      // Copies, here and below: a view would keep a whole frame alive.
      rowKey: Buffer.from(rowKey),
      object: undefined,
      tellers: [],
      agreeing: 0,
      unknown: [],
      round: CLOSED,
      source: undefined,
      reading: undefined,
      isWritten: false,
      expiry: undefined,
      expiryNotices: 0,
      dueMs: 0,
      shown: undefined,
    }
    this.#keys.set(name, key)
    return key
  }

  /** True if the object adds something. `holders`: how many replicas it stands for. */
  #merge(key: ChangedKey, object: Uint8Array, holders: number): boolean {
    const before = key.object
    if (before !== undefined && Buffer.compare(before, object) === 0) {
      key.agreeing += holders
      return false
    }
    // A malformed object is left out, as in `joined`.
    if (before === undefined && checkObject(object) !== 0) return false
    const merged = before === undefined ? Buffer.from(object) : joined(before, object)!
    if (before !== undefined && Buffer.compare(before, merged) === 0) return false
    key.object = merged
    key.agreeing = before === undefined || Buffer.compare(merged, object) === 0 ? holders : 0
    return true
  }

  /** True unless the digest is that of the known object. */
  #compare(key: ChangedKey, digest: Uint8Array): boolean {
    if (digest.length > 0 && key.object !== undefined && Buffer.compare(digestOf(key.object), digest) === 0) {
      key.agreeing++
      return false
    }
    // Beyond a few, one that matches nothing stands for all.
    if (key.unknown.length < MAX_UNKNOWN + (key.reading?.covers ?? 0)) key.unknown.push(Buffer.from(digest))
    else key.unknown[key.unknown.length - 1] = NO_DIGEST
    return true
  }

  #read(key: ChangedKey, out: ChangedKeyEffect[]): void {
    key.unknown = key.unknown.slice(-MAX_UNKNOWN)
    key.reading = { round: this.#round, covers: key.unknown.length }
    key.expiry = undefined
    out.push({ kind: 'read', key, object: undefined, isWritten: false })
  }

  #show(key: ChangedKey, round: number, dueMs: number, out: ChangedKeyEffect[]): void {
    const object = key.object ?? key.expiry?.remainder
    const basis = { source: key.source, isOpen: round !== CLOSED }
    out.push({ kind: 'show', key, object, isWritten: key.isWritten, basis })
    if (round === CLOSED) key.source = undefined
    key.expiry = undefined
    key.round = round
    key.dueMs = dueMs
    key.tellers = []
    if (round === CLOSED) key.isWritten = false
  }
}

const MAX_UNKNOWN = 16
const NO_DIGEST = new Uint8Array(0)

function hasExpired({ expiry, object }: ChangedKey, nowMs: number): boolean {
  return object === undefined && expiry !== undefined && expiry.missing <= 0 && nowMs >= expiry.atMs
}

function isMissing(shown: Uint8Array | undefined): boolean {
  return shown !== undefined && (shown.length === 0 || liveCount(shown) === 0)
}

/** The merge of two objects that may be absent. A malformed second one is left out. */
export function joined(one: Uint8Array | undefined, other: Uint8Array | undefined): Uint8Array | undefined {
  if (one === undefined || other === undefined) return one ?? other
  if (Buffer.compare(one, other) === 0) return one
  return joinObjects(one, other) ?? one
}
