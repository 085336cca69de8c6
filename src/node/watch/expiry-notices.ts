/**
 * Finds the moments at which this replica's values expire, so that watches can be told. No commit marks that moment.
 *
 * The expiry index rounds ends up to a second, which is too late. So its entries are read a little ahead of time, and
 * their rows give the exact ends. Only the next second or two are in memory, however many values have an end.
 */
import { decodeObject, earliestEndMs, rowObject } from '../../kernel/index.js'
import { limits } from '../../limits.js'
import type { Clock } from '../../ports/clock.js'
import { nameOfRow } from '../../protocol/watch/ranges.js'
import { type Replica, readEach } from '../replica/replica.js'
import { expiryKey, indexedEndMs, splitExpiryKey, successor } from '../storage/format.js'
import type { StorageGuard } from '../storage/index.js'

export interface ExpiryNoticesDeps {
  readonly clock: Clock
  readonly guard: StorageGuard
  readonly replica: Replica
}

/** The second by which the index rounds, and two ticks. */
const AHEAD_MS = 1_500
/** Rows that wait for a later end must leave room for the index to be read. */
const LATER_ROWS = limits.watchExpiries / 2
const PAGE_ROWS = 512
const NEVER = Number.POSITIVE_INFINITY
const NOTHING = new Uint8Array(0)

export class ExpiryNotices {
  readonly #deps: ExpiryNoticesDeps
  /** The rows that end soon, by name. */
  readonly #due = new Map<string, { readonly rowKey: Uint8Array; endsMs: number[] }>()
  /** The index is read from this key on. Ends up to `#sinceMs` are not told. */
  #from: Uint8Array = NOTHING
  #sinceMs = 0
  /** Entries up to this end are being read or have been. A later commit with such an end goes to `#due` directly. */
  #horizonMs = 0
  /** No entry after `#from` ends before this. 0: the index has to be read to know. */
  #nextEndMs = 0
  #isReading = false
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

  /** A row was written whose first value ends at `endMs`; 0: never. */
  committed(rowKey: Uint8Array, row: Uint8Array, endMs: number): void {
    if (this.#due.size > 0) this.#due.delete(nameOfRow(rowKey))
    if (endMs === 0) return
    if (indexedEndMs(endMs) > this.#horizonMs)
      this.#nextEndMs = Math.min(this.#nextEndMs, indexedEndMs(endMs))
    // The notice of the commit covers ends that have passed. Watches have timers for near ones, if there is no room.
    else if (this.#due.size < limits.watchExpiries)
      this.#add(rowKey, rowObject(row), this.#deps.clock.wallMs())
  }

  tick(tell: (rowKey: Uint8Array) => void): void {
    const wallMs = Math.floor(this.#deps.clock.wallMs())
    for (const [name, due] of this.#due) {
      if (due.endsMs[0]! > wallMs) continue
      due.endsMs = due.endsMs.filter((endMs) => endMs > wallMs)
      if (due.endsMs.length === 0 || this.#due.size > LATER_ROWS) this.#due.delete(name)
      tell(due.rowKey)
    }
    if (this.#isReading) return
    // The clock was set back.
    if (wallMs + 2 * AHEAD_MS < this.#horizonMs) this.#begin(wallMs)
    if (this.#nextEndMs > indexedEndMs(wallMs)) this.#toldUpToMs = Math.max(0, wallMs)
    if (this.#nextEndMs <= wallMs + AHEAD_MS) this.#read(wallMs + AHEAD_MS)
  }

  #begin(sinceMs: number): void {
    this.#sinceMs = Math.max(0, Math.floor(sinceMs))
    this.#toldUpToMs = this.#sinceMs
    this.#from = expiryKey(this.#sinceMs, NOTHING)
    this.#horizonMs = this.#sinceMs
    this.#nextEndMs = 0
  }

  #read(untilMs: number): void {
    if (this.#due.size >= limits.watchExpiries) return
    this.#isReading = true
    this.#horizonMs = Math.max(this.#horizonMs, untilMs)
    this.#nextEndMs = NEVER
    this.#deps.guard.scanRecords(
      'expiry',
      { from: this.#from, maxRows: PAGE_ROWS },
      ({ records, next, failed }) => {
        const entries = failed ? [] : records.map(({ key }) => ({ key, ...splitExpiryKey(key) }))
        const soon = entries.filter(({ endMs }) => endMs <= untilMs)
        const later = entries[soon.length]
        const hasMore = later === undefined && next !== undefined
        this.#nextEndMs = failed || hasMore ? 0 : Math.min(this.#nextEndMs, later?.endMs ?? NEVER)
        if (hasMore) this.#from = next
        else if (soon.length > 0) this.#from = successor(soon.at(-1)!.key)
        const rowKeys = soon.map(({ rowKey }) => rowKey)
        readEach(this.#deps, rowKeys, {
          kind: 'scan',
          each: ({ object }, index) => {
            const endMs = object === undefined ? 0 : earliestEndMs(object)
            const isSoon = endMs > 0 && endMs <= untilMs
            if (isSoon && !this.#due.has(nameOfRow(rowKeys[index]!)))
              this.#add(rowKeys[index]!, object!, this.#sinceMs)
            return true
          },
          done: () => {
            this.#isReading = false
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
      const rowKeys = entries.flatMap(({ rowKey, endMs }) => (endMs < this.#sinceMs ? [rowKey] : []))
      readEach(this.#deps, rowKeys, {
        kind: 'scan',
        each: ({ object }, index) => {
          if (object !== undefined && !this.#due.has(nameOfRow(rowKeys[index]!)))
            this.#add(rowKeys[index]!, object, this.#sinceMs)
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
  #add(rowKey: Uint8Array, object: Uint8Array, sinceMs: number): void {
    const endsMs = decodeObject(object)
      .siblings.flatMap(({ expiryMs = 0, tombstone }) => (!tombstone && expiryMs > sinceMs ? [expiryMs] : []))
      .sort((one, other) => one - other)
    if (endsMs.length > 0) this.#due.set(nameOfRow(rowKey), { rowKey: Buffer.from(rowKey), endsMs })
  }
}
