/**
 * Finds the moments at which this replica's values expire, so that watches can be told. No commit marks that moment.
 *
 * The expiry index rounds ends up to a second, which is too late. So its entries are read a little ahead of time, and
 * their rows give the exact ends. Only the next few seconds are in memory, however many values have an end.
 */

import { limits } from '../../../common/limits.js'
import {
  decodeObject,
  earliestExpiryMs,
  ROW_FLAGS,
  rowFlags,
  rowObject,
  visibleObject,
} from '../../../kernel/index.js'
import type { Clock } from '../../../ports/clock.js'
import { nameOfRow } from '../../../protocol/watch/ranges.js'
import { encodeExpiry } from '../../../wire/watch.js'
import { expiryKey, indexedExpiryMs, splitExpiryKey, successor } from '../../1-base/storage/format.js'
import type { StorageGuard } from '../../1-base/storage/index.js'
import { type Replica, readEach } from '../../2-local/replica/replica.js'

export interface ExpiryNoticesDeps {
  readonly clock: Clock
  readonly guard: StorageGuard
  readonly replica: Replica
}

interface Due {
  readonly rowKey: Uint8Array
  expiriesMs: number[]
  /** The encoded `RowExpiry` of its last end. Empty if a value is left then, or the row may not be as it was read. */
  expiry: Uint8Array
}

/** The second by which the index rounds, and time to read many rows that end together. */
const AHEAD_MS = 3_000
/** An idle node's ticks are up to this far apart. */
const TICK_MS = 250
/** Notices for one tick, so that requests go on and clients can take the changes meanwhile. */
const TOLD_AT_ONCE = 2_048
/** A row whose remainder is larger is read by its watches. */
const REMAINDER_BYTES = 512
/** Rows that wait for a later end must leave room for the index to be read. */
const LATER_ROWS = limits.watchExpiries / 2
const PAGE_ROWS = 512
const NEVER = Number.POSITIVE_INFINITY
const NOTHING = new Uint8Array(0)

export class ExpiryNotices {
  readonly #deps: ExpiryNoticesDeps
  /** The rows that end soon, by name. */
  readonly #due = new Map<string, Due>()
  /** No row in `#due` ends before this. */
  #soonestMs = NEVER
  /** While the index is read: the rows that were written meanwhile. */
  #written: Set<string> | undefined
  /** The index is read from this key on. Ends up to `#sinceMs` are not told. */
  #from: Uint8Array = NOTHING
  #sinceMs = 0
  /** Entries up to this end are being read or have been. A later commit with such an end goes to `#due` directly. */
  #horizonMs = 0
  /** No entry after `#from` ends before this. 0: the index has to be read to know. */
  #nextExpiryMs = 0
  #toldUpToMs = 0

  /** Tells the ends after `sinceMs`. */
  constructor(deps: ExpiryNoticesDeps, sinceMs: number) {
    this.#deps = deps
    this.#begin(sinceMs)
    this.#readPast(expiryKey(0, NOTHING), LATER_ROWS)
  }

  /** All ends up to this wall time have been told. */
  get toldUpToMs(): number {
    return this.#toldUpToMs
  }

  /** True if an end comes before an idle node's next tick. */
  get isBusy(): boolean {
    return this.#soonestMs <= this.#deps.clock.wallMs() + TICK_MS
  }

  /** Rows may have changed without a commit. */
  forgetRemainders(): void {
    for (const due of this.#due.values()) due.expiry = NOTHING
  }

  /** A row was written whose first value ends at `expiryMs`; 0: never. */
  committed(rowKey: Uint8Array, row: Uint8Array, expiryMs: number): void {
    if (this.#due.size > 0) this.#due.delete(nameOfRow(rowKey))
    this.#written?.add(nameOfRow(rowKey))
    if (expiryMs === 0) return
    if (indexedExpiryMs(expiryMs) > this.#horizonMs)
      this.#nextExpiryMs = Math.min(this.#nextExpiryMs, indexedExpiryMs(expiryMs))
    // The notice of the commit covers ends that have passed. Watches have timers for near ones, if there is no room.
    else if (this.#due.size < limits.watchExpiries)
      this.#add(
        rowKey,
        rowObject(row),
        this.#deps.clock.wallMs(),
        (rowFlags(row) & ROW_FLAGS.INCOMPLETE) === 0,
      )
  }

  /** `tell` gets an encoded `RowExpiry` where one is known, else no bytes. */
  tick(tell: (rowKey: Uint8Array, expiry: Uint8Array) => void): void {
    const wallMs = Math.floor(this.#deps.clock.wallMs())
    if (this.#soonestMs <= wallMs) this.#tellDue(wallMs, tell)
    if (this.#written !== undefined) return
    // The clock was set back.
    if (wallMs + 2 * AHEAD_MS < this.#horizonMs) this.#begin(wallMs)
    if (this.#nextExpiryMs > indexedExpiryMs(wallMs) && this.#soonestMs > wallMs)
      this.#toldUpToMs = Math.max(0, wallMs)
    if (this.#nextExpiryMs <= wallMs + AHEAD_MS) this.#read(wallMs + AHEAD_MS)
  }

  #tellDue(wallMs: number, tell: (rowKey: Uint8Array, expiry: Uint8Array) => void): void {
    let left = TOLD_AT_ONCE
    this.#soonestMs = NEVER
    for (const [name, due] of this.#due) {
      if (due.expiriesMs[0]! <= wallMs && left-- > 0) {
        due.expiriesMs = due.expiriesMs.filter((expiryMs) => expiryMs > wallMs)
        if (due.expiriesMs.length === 0 || this.#due.size > LATER_ROWS) this.#due.delete(name)
        tell(due.rowKey, due.expiriesMs.length > 0 ? NOTHING : due.expiry)
      }
      this.#soonestMs = Math.min(this.#soonestMs, due.expiriesMs[0] ?? NEVER)
    }
  }

  #begin(sinceMs: number): void {
    this.#sinceMs = Math.max(0, Math.floor(sinceMs))
    this.#toldUpToMs = this.#sinceMs
    this.#from = expiryKey(this.#sinceMs, NOTHING)
    this.#horizonMs = this.#sinceMs
    this.#nextExpiryMs = 0
  }

  #read(untilMs: number): void {
    if (this.#due.size >= limits.watchExpiries) return
    const written = new Set<string>()
    this.#written = written
    this.#horizonMs = Math.max(this.#horizonMs, untilMs)
    this.#nextExpiryMs = NEVER
    this.#deps.guard.scanRecords(
      'expiry',
      { from: this.#from, maxRows: PAGE_ROWS },
      ({ records, next, failed }) => {
        const entries = failed ? [] : records.map(({ key }) => ({ key, ...splitExpiryKey(key) }))
        const soon = entries.filter(({ expiryMs }) => expiryMs <= untilMs)
        const later = entries[soon.length]
        const hasMore = later === undefined && next !== undefined
        this.#nextExpiryMs = failed || hasMore ? 0 : Math.min(this.#nextExpiryMs, later?.expiryMs ?? NEVER)
        if (hasMore) this.#from = next
        else if (soon.length > 0) this.#from = successor(soon.at(-1)!.key)
        const rowKeys = soon.map(({ rowKey }) => rowKey)
        readEach(this.#deps, rowKeys, {
          kind: 'scan',
          each: ({ object, incomplete }, index) => {
            const name = nameOfRow(rowKeys[index]!)
            const expiryMs = object === undefined ? 0 : earliestExpiryMs(object)
            const isSoon = expiryMs > 0 && expiryMs <= untilMs
            if (isSoon && !this.#due.has(name))
              this.#add(rowKeys[index]!, object!, this.#sinceMs, !incomplete && !written.has(name))
            return true
          },
          done: () => {
            this.#written = undefined
            if (hasMore) this.#read(untilMs)
          },
        })
      },
    )
  }

  /** Finds the later ends of rows whose first end had passed before this began, among the next `left` of them. */
  #readPast(from: Uint8Array, left: number): void {
    this.#deps.guard.scanRecords('expiry', { from, maxRows: PAGE_ROWS }, ({ records, next, failed }) => {
      const entries = failed ? [] : records.map(({ key }) => splitExpiryKey(key))
      const rowKeys = entries.flatMap(({ rowKey, expiryMs }) => (expiryMs < this.#sinceMs ? [rowKey] : []))
      readEach(this.#deps, rowKeys, {
        kind: 'scan',
        each: ({ object }, index) => {
          if (object !== undefined && !this.#due.has(nameOfRow(rowKeys[index]!)))
            this.#add(rowKeys[index]!, object, this.#sinceMs, false)
          return true
        },
        done: () => {
          const hasMore = !failed && next !== undefined && rowKeys.length === entries.length
          if (hasMore && left > PAGE_ROWS) this.#readPast(next, left - PAGE_ROWS)
        },
      })
    })
  }

  /**
   * Notes the ends after `sinceMs`. The index names only a row's first end. It names the next once the first value has
   * left the disks, which waits for as long as a member is away.
   */
  #add(rowKey: Uint8Array, object: Uint8Array, sinceMs: number, isCertain: boolean): void {
    const values = decodeObject(object).siblings.filter(({ tombstone }) => !tombstone)
    const expiriesMs = values
      .flatMap(({ expiryMs = 0 }) => (expiryMs > sinceMs ? [expiryMs] : []))
      .sort((one, other) => one - other)
    const lastMs = expiriesMs.at(-1)
    if (lastMs === undefined) return
    const remainder =
      isCertain && values.every(({ expiryMs }) => expiryMs) ? visibleObject(object, lastMs, false) : undefined
    const expiry =
      remainder && remainder.length <= REMAINDER_BYTES
        ? encodeExpiry({ expiryMs: lastMs, remainder })
        : NOTHING
    this.#due.set(nameOfRow(rowKey), { rowKey: Buffer.from(rowKey), expiriesMs, expiry })
    this.#soonestMs = Math.min(this.#soonestMs, expiriesMs[0]!)
  }
}
