/**
 * Tracks the candidates for tombstone GC: rows with only tombstones, and rows whose version vector has many actors
 * without a sibling. It learns of them from commits, from the scans that build hash trees, and from the tombstone
 * index. It scans rows itself only where an earlier release has left candidates, or entries of the index could not be
 * written. A node without such rows spends nothing on GC.
 *
 * After a long absence of a member there are more candidates than the table holds. The rest goes to the index, first
 * those that other nodes propose. Otherwise each node's table could fill with keys for which their proposers have no room.
 */

import { latin1 } from '../../../common/encoding/bytes.js'
import { limits } from '../../../common/limits.js'
import { isBytes } from '../../../common/values/realms.js'
import { ByteWriter } from '../../../formats/bytes.js'
import { readVersioned } from '../../../formats/records.js'
import { clockActors, isLiveRow, rowObject, siblingCount, unusedEntries } from '../../../kernel/index.js'
import { type Scanned, startOfRange } from '../../../protocol/anti-entropy/trees.js'
import { isAtomicRowKey } from '../../../protocol/atomic/key-space.js'
import { isDeleted } from '../../../protocol/documents/versions.js'
import { validStamp } from '../../1-base/records.js'
import type { OpenReport, RowRead, StorageGuard } from '../../1-base/storage/index.js'
import { TombstoneIndex } from './tombstone-index.js'

const RETRY_MS = 1_000
/** The most entries that one call of `due` examines. */
const MAX_VISITS = 4_096
/** With more ranges left to scan, a page goes on past the gaps between them. A page for each would take minutes. */
const SCATTERED_RANGES = 256
/** After an overflow, the share of the table up to which a scan adds the keys of other nodes. */
const SHARE_OF_OTHERS = 1 / 4

/** Memory per entry, not counting its key. */
const ENTRY_BYTES = 128
/** What a row takes on the disk beside its own bytes and its key, which the key index has too. */
const STORED_BYTES = 32

export class Tombstone {
  /** The row holds a value, so only its version vector is pruned. */
  readonly isLive: boolean
  /** It is the tombstone of an atomic key, and holds the names of its last writes. */
  readonly hasNames: boolean
  /** When it was written or last proposed, on the monotonic clock and to within a tick. */
  sinceMs: number
  /** The row key as a string, shared with the map to save memory. */
  readonly #text: string

  constructor(text: string, isLive: boolean, sinceMs: number, hasNames = false) {
    this.hasNames = hasNames
    this.#text = text
    this.isLive = isLive
    this.sinceMs = sinceMs
  }

  get rowKey(): Uint8Array {
    return Buffer.from(this.#text, 'latin1')
  }
}

export interface DueRows {
  /** The least age of a tombstone. */
  readonly afterMs: number
  /** The least age of a live row with a prunable version vector. */
  readonly pruneAfterMs: number
  /** The least age of the tombstone of an atomic key. */
  readonly atomicRestMs: number
  readonly maxKeys: number
}

export class Tombstones {
  /** Set at every tick. */
  nowMs = 0
  /** By how much rows without a value have grown on the disk since the start, also beyond the table. It can be negative. */
  addedBytes = 0
  readonly #guard: StorageGuard
  readonly #unusedEntries: number
  readonly #maxBytes: number
  readonly #found = new Map<string, Tombstone>()
  /** Approximate memory of the entries. */
  #bytes = 0
  /** The number of entries that hold a value. */
  #live = 0
  readonly #unseen: UnseenRanges
  readonly #index: TombstoneIndex
  /** The node is stopping, and its candidates go to the index. */
  #isSaved = false
  /** The ranges being scanned, and the position in them. */
  #run: (RangeRun & { readonly cursor: Uint8Array }) | undefined
  /** Keys committed while a page is being read. The page is out of date for them. */
  #since: Set<string> | undefined
  #nextMs = 0
  /** A live iterator over `#found`: it sees insertions and deletions. */
  #walk: Iterator<Tombstone, undefined> | undefined
  #generation = 0
  /** The table has overflowed, and has not caught up since. */
  #hasOverflowed = false
  /** See `SCATTERED_RANGES`. It holds until the pass is over. */
  #isScattered = false

  /** `unusedEntries`: version-vector entries without a sibling that are tolerated. `maxBytes`: the memory limit. */
  constructor(guard: StorageGuard, unseen: UnseenRanges, unusedEntries: number, maxBytes: number) {
    this.#guard = guard
    this.#unseen = unseen
    this.#index = new TombstoneIndex(guard, unseen.mayBeIndexed, (rowKey) => unseen.defer(rowKey))
    this.#maxBytes = maxBytes
    this.#unusedEntries = unusedEntries
  }

  /** Rows known to hold nothing but tombstones. */
  get count(): number {
    return this.#found.size - this.#live
  }

  /** Live rows known to have too many spare version-vector entries. */
  get prunable(): number {
    return this.#live
  }

  /** True if the table is half full, and still holds all candidates. */
  get isAboutToOverflow(): boolean {
    return this.isComplete && !this.#hasCapacity(1 / 2)
  }

  /** Why this object is a candidate for GC; undefined if it is not. */
  kindOf(object: Uint8Array): 'tombstone' | 'prunable' | undefined {
    if (isDeleted(object)) return 'tombstone'
    return unusedEntries(object) > this.#unusedEntries ? 'prunable' : undefined
  }

  /** True once all candidates are in the table. */
  get isComplete(): boolean {
    return this.#unseen.unseen + this.#unseen.deferred === 0 && this.#index.isEmpty
  }

  /** A row was committed in place of `before`; undefined: dropped. */
  committed(rowKey: Uint8Array, row: Uint8Array | undefined, before?: Uint8Array | 'unreadable'): void {
    this.#since?.add(latin1(rowKey))
    // Without any such row, which is the usual case, neither needs another look.
    if (this.count > 0 && before !== 'unreadable') this.addedBytes -= bytesWithoutValue(rowKey, before)
    this.#saw(rowKey, row)
    if (this.count > 0) this.addedBytes += bytesWithoutValue(rowKey, row)
  }

  /** False once a commit has replaced or removed this entry. A read that began before that is out of date. */
  has(tombstone: Tombstone): boolean {
    return this.#found.get(latin1(tombstone.rowKey)) === tombstone
  }

  /** Removes a row that a read has shown to be no candidate. */
  forget(rowKey: Uint8Array): void {
    this.#forget(latin1(rowKey))
  }

  /** True if `due` is part way through the entries. Its next call continues there. */
  get isWalking(): boolean {
    return this.#walk !== undefined
  }

  /** The next entries that are old enough, up to `maxKeys` and `limits.gcKeyBytes`. */
  due(
    { afterMs, pruneAfterMs, atomicRestMs, maxKeys }: DueRows,
    isMine: (rowKey: Uint8Array) => boolean,
  ): readonly Tombstone[] {
    const due: Tombstone[] = []
    let bytes = 0
    for (let looks = 0; looks < MAX_VISITS; looks++) {
      this.#walk ??= this.#found.values()
      const { value: tombstone } = this.#walk.next()
      if (tombstone === undefined) {
        this.#walk = undefined
        break
      }
      const restMs = tombstone.isLive ? pruneAfterMs : tombstone.hasNames ? atomicRestMs : afterMs
      if (this.nowMs - tombstone.sinceMs < restMs) continue
      const { rowKey } = tombstone
      if (!isMine(rowKey)) {
        if (this.#hasOverflowed && !this.#hasCapacity(SHARE_OF_OTHERS)) this.#defer(rowKey)
        continue
      }
      bytes += rowKey.length
      due.push(tombstone)
      if (due.length >= maxKeys || bytes >= limits.gcKeyBytes) break
    }
    return due
  }

  /** Takes a page of a hash tree scan, and marks the partitions that it completed as seen. */
  observeScan({ rows, ready }: Scanned, partitions: number): void {
    for (const { rowKey, row } of rows) this.#saw(rowKey, row)
    for (const partition of ready) this.#unseen.saw(rangesOf(partition, partitions))
  }

  /** Writes all candidates to the index. Call it at a clean stop, after the last row and before `record`. */
  save(done: () => void): void {
    this.#isSaved = true
    this.restart()
    this.#index.addAll(
      Array.from(this.#found.values(), ({ rowKey }) => rowKey),
      done,
    )
  }

  /** Encodes the state for a start that directly follows this commit. */
  record(commit: number): Uint8Array {
    return this.#unseen.record(commit)
  }

  /**
   * Discards the page in flight after storage was reopened: it may show lost rows. Rows whose commit has an unknown
   * outcome are seen when their trees are rebuilt.
   */
  restart(): void {
    this.#generation++
    this.#since = undefined
    this.#run = undefined
  }

  /**
   * Reads the next page of the index or of rows if one is due and `isAllowed`. That is never while trees are built,
   * since `observeScan` sees the rows then. `isMine` is true for the keys that this node proposes.
   */
  tick(nowMs: number, isAllowed: () => boolean, isMine: (rowKey: Uint8Array) => boolean): void {
    this.nowMs = nowMs
    if (this.#isSaved) return
    this.#index.flush()
    if (this.isComplete) this.#hasOverflowed = false
    if (this.#unseen.unseen === 0) this.#isScattered = false
    // Only after a whole pass, or ranges that are deferred again and again would keep it from the later ones.
    const canResumeDeferred =
      this.#unseen.unseen === 0 && this.#unseen.deferred > 0 && this.#hasCapacity(1 / 2)
    const canLoad = this.#index.isDue(nowMs) && this.#hasCapacity(1 / 2)
    if (this.#unseen.unseen === 0 && !canResumeDeferred && !canLoad) return
    if (this.#since !== undefined || nowMs < this.#nextMs) return
    if (this.#guard.state !== 'open' || !isAllowed()) return
    if (canLoad) return this.#load(isMine)
    if (canResumeDeferred) {
      this.#unseen.resumeDeferred()
      // Restart the current range too: some of its rows may have been deferred.
      this.#run = undefined
    }
    this.#scan(isMine)
  }

  /** Moves a page of the index into the table. It reads no rows for which there is no room. */
  #load(isMine: (rowKey: Uint8Array) => boolean): void {
    const [guard, generation, since] = [this.#guard, this.#generation, new Set<string>()]
    const shareOf = (rowKey: Uint8Array) => (isMine(rowKey) ? 1 : SHARE_OF_OTHERS)
    const fail = () => {
      this.#since = undefined
      this.#nextMs = this.nowMs + RETRY_MS
    }
    this.#since = since
    this.#index.read(this.nowMs, (page) => {
      if (generation !== this.#generation) return
      if (page === undefined) return fail()
      const wanted = page.rowKeys.filter((rowKey) => this.#hasCapacity(shareOf(rowKey)))
      const take = (rows: readonly RowRead[], isDamaged: boolean) => {
        if (generation !== this.#generation) return
        if (guard.state !== 'open') return fail()
        this.#since = undefined
        // A damaged row is seen again when it is recovered. After any other failure of a read, its entry stays.
        const taken = wanted.filter((rowKey, at) => {
          if (since.has(latin1(rowKey)) || !this.#hasCapacity(shareOf(rowKey))) return false
          if (rows[at] !== 'unreadable') this.#saw(rowKey, rows[at])
          return rows[at] !== 'unreadable' || isDamaged
        })
        this.#index.passed(page, taken, this.nowMs)
      }
      if (wanted.length === 0) take([], false)
      else
        guard.read(
          wanted,
          (rows, isDamaged) => guard.slices.run('reaping', () => take(rows, isDamaged)),
          undefined,
          'job',
        )
    })
  }

  #scan(isMine: (rowKey: Uint8Array) => boolean): void {
    const generation = this.#generation
    const run = this.#nextRun()
    this.#since = new Set()
    const to = startOfRange(run.end)
    const page = { from: run.cursor, maxRows: limits.treeScanRows, maxBytes: limits.treeScanBytes }
    this.#guard.scan(to === undefined ? page : { ...page, to }, ({ rows, next, failed }) => {
      if (generation !== this.#generation) return
      const since = this.#since!
      this.#since = undefined
      if (failed) this.#nextMs = this.nowMs + RETRY_MS
      if (failed || this.#guard.state !== 'open') return
      this.#guard.slices.run('reaping', () => {
        for (const { rowKey, row } of rows) {
          if (row === 'unreadable' || since.has(latin1(rowKey))) continue
          this.#saw(rowKey, row, this.#hasOverflowed && !isMine(rowKey) ? SHARE_OF_OTHERS : 1)
        }
      })
      const end = next === undefined ? run.end : rangeOf(next)
      this.#unseen.saw({ first: run.first, end })
      this.#run = next === undefined ? undefined : { first: end, end: run.end, cursor: next }
    })
  }

  /** The current run, unless a tree scan has covered it; otherwise the next one. */
  #nextRun(): RangeRun & { readonly cursor: Uint8Array } {
    const run = this.#run
    if (run !== undefined && this.#unseen.has(run.first)) return run
    const next = this.#unseen.firstRun()!
    this.#isScattered ||= this.#unseen.unseen > SCATTERED_RANGES
    const end = this.#isScattered ? this.#unseen.end : next.end
    return { first: next.first, end, cursor: startOfRange(next.first)! }
  }

  /** A candidate is listed if the table is below `share` of its limits. Pruning would take an atomic key's promise. */
  #saw(rowKey: Uint8Array, row: Uint8Array | undefined, share = 1): void {
    const isLive = row !== undefined && !isDeleted(rowObject(row))
    if (row === undefined || (isLive && (!this.#needsPruning(row) || isAtomicRowKey(rowKey)))) {
      if (this.#found.size > 0) this.#forget(latin1(rowKey))
    } else if (this.#hasCapacity(share)) {
      const text = latin1(rowKey)
      this.#forget(text)
      if (isLive) this.#live++
      this.#bytes += ENTRY_BYTES + text.length
      const hasNames = isAtomicRowKey(rowKey) && siblingCount(rowObject(row)) > 0
      this.#found.set(text, new Tombstone(text, isLive, this.nowMs, hasNames))
    } else this.#defer(rowKey)
  }

  /** Leaves a candidate to the index. */
  #defer(rowKey: Uint8Array): void {
    this.#forget(latin1(rowKey))
    this.#index.add(rowKey)
    this.#hasOverflowed = true
  }

  /** Called for every committed row. One byte nearly always decides it. */
  #needsPruning(row: Uint8Array): boolean {
    return clockActors(row) > this.#unusedEntries && this.kindOf(rowObject(row)) === 'prunable'
  }

  #forget(text: string): void {
    const tombstone = this.#found.get(text)
    if (tombstone === undefined) return
    this.#found.delete(text)
    if (tombstone.isLive) this.#live--
    this.#bytes -= ENTRY_BYTES + text.length
  }

  /** True if the table is below this share of its limits. */
  #hasCapacity(share: number): boolean {
    return this.#found.size < limits.tombstones * share && this.#bytes < this.#maxBytes * share
  }
}

function bytesWithoutValue(rowKey: Uint8Array, row: Uint8Array | undefined): number {
  return row === undefined || isLiveRow(row) ? 0 : row.length + 2 * rowKey.length + STORED_BYTES
}

/**
 * The version of the saved ranges. Raise it if `Tombstones.kindOf` comes to match more rows, also through a lower
 * limit of spare entries: older records lack those.
 */
const VERSION = 2
/** Releases up to 0.10.0 stored the same record under this version if the tombstone index was empty. */
const FIRST_VERSION = 1
const RANGES = 2 ** 16

const SEEN = 0
const UNSEEN = 1
const DEFERRED = 2

/** Ranges from `first` to `end`, exclusive. */
export interface RangeRun {
  readonly first: number
  readonly end: number
}

/**
 * Tracks where the tombstone scan still has to look. The key space has 65,536 ranges, by the two bytes of hash that
 * begin a row key.
 *
 *     range    0  1  2  3  4  5  6  7  8 …
 *     state    ·  ·  u  u  u  ·  d  ·  ·      u: unseen (a run of three)    d: deferred, a write failed
 *
 * A clean stop saves the ranges that are left, and the next start scans only those. The record shares its
 * commit and its validity with the mark of the hash trees (tree-store.ts). After any other stop, rebuilding the trees
 * reads all rows anyway.
 */
export class UnseenRanges {
  /** The tombstone index may have had entries at the start. The record does not tell. */
  mayBeIndexed: boolean
  readonly #states = new Uint8Array(RANGES)
  /** The number of ranges in each state. */
  readonly #counts = [RANGES, 0, 0]

  /** `isEmpty`: there is no row. */
  constructor(isEmpty: boolean) {
    this.mayBeIndexed = !isEmpty
    if (!isEmpty) this.#setAll(SEEN, UNSEEN)
  }

  /** The number of ranges to scan now. */
  get unseen(): number {
    return this.#counts[UNSEEN]!
  }

  /** The number of ranges to scan once the table has capacity. */
  get deferred(): number {
    return this.#counts[DEFERRED]!
  }

  /** The range after the last unseen one. */
  get end(): number {
    return this.#states.lastIndexOf(UNSEEN) + 1
  }

  /** True if this range is unseen. */
  has(range: number): boolean {
    return this.#states[range] === UNSEEN
  }

  /** Marks these ranges as fully scanned. */
  saw({ first, end }: RangeRun): void {
    for (let range = first; range < end; range++) if (this.#states[range] === UNSEEN) this.#set(range, SEEN)
  }

  /** Notes that a candidate in this key's range is neither in the table nor in the index. */
  defer(rowKey: Uint8Array): void {
    this.#set(rangeOf(rowKey), DEFERRED)
  }

  resumeDeferred(): void {
    this.#setAll(DEFERRED, UNSEEN)
  }

  /** The first run of adjacent unseen ranges. */
  firstRun(): RangeRun | undefined {
    const first = this.#states.indexOf(UNSEEN)
    if (first < 0) return undefined
    let end = first
    while (this.#states[end] === UNSEEN) end++
    return { first, end }
  }

  #setAll(from: number, to: number): void {
    for (let range = 0; range < RANGES; range++) if (this.#states[range] === from) this.#set(range, to)
  }

  #set(range: number, state: number): void {
    this.#counts[this.#states[range]!]!--
    this.#counts[state]!++
    this.#states[range] = state
  }

  /** Encodes the ranges that are not scanned yet, for a start that directly follows this commit. */
  record(commit: number): Uint8Array {
    const bits = new Uint8Array(RANGES / 8)
    const add = (range: number) => {
      bits[range >> 3]! |= 1 << (range & 7)
    }
    for (let range = 0; range < RANGES; range++) if (this.#states[range] !== SEEN) add(range)
    const writer = new ByteWriter(16 + bits.length)
    writer.u8(VERSION)
    writer.u53(commit)
    writer.raw(bits)
    return writer.take()
  }

  /**
   * Loads the saved ranges if only this start's boot record was committed since. Otherwise all ranges that may hold
   * rows are unseen.
   */
  static resume(record: RowRead, report: OpenReport): UnseenRanges {
    const { hasRows } = report
    const bits = isBytes(record) ? bitsOf(record, validStamp('tombstones', report)) : undefined
    if (bits === undefined) return new UnseenRanges(!hasRows)
    const ranges = new UnseenRanges(true)
    ranges.mayBeIndexed = hasRows
    for (let range = 0; range < RANGES; range++)
      if ((bits[range >> 3]! & (1 << (range & 7))) !== 0) ranges.#set(range, UNSEEN)
    return ranges
  }
}

/** Undefined if the record is malformed or from another commit. That is safe: it only saves work. */
function bitsOf(record: Uint8Array, commit: number): Uint8Array | undefined {
  const version = record[0] === FIRST_VERSION ? FIRST_VERSION : VERSION
  return readVersioned(record, version, (reader) =>
    reader.u53() === commit ? reader.raw(RANGES / 8) : undefined,
  )
}

export function rangeOf(rowKey: Uint8Array): number {
  return (rowKey[0]! << 8) | rowKey[1]!
}

/** The ranges of one partition in a ring of `partitions`. */
export function rangesOf(partition: number, partitions: number): RangeRun {
  const each = RANGES / partitions
  return { first: partition * each, end: (partition + 1) * each }
}
