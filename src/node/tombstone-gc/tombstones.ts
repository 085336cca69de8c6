/**
 * Which rows here hold nothing but tombstones, or a clock that names many actors of whom nothing is left: known from every commit, from the rows that go by when hash
 * trees are built, and from a slow scan of the ranges where an earlier start may have left some (tombstones.ts). So a node whose rows are all alive and young spends
 * nothing on reaping.
 */
import { clockActors, isLiveRow, liveCount, rowObject, unusedEntries } from '../../kernel/index.js'
import { limits } from '../../limits.js'
import { type Scanned, startOfRange } from '../../protocol/anti-entropy/trees.js'
import { isBytes } from '../../realms.js'
import { ByteReader, ByteWriter, WireError } from '../../wire/bytes.js'
import type { OpenReport, RowRead, StorageGuard } from '../storage/index.js'

const RETRY_MS = 1_000
/** Looked at by one call of `due`, whether or not they are. */
const MAX_VISITS = 4_096

/** What one takes in memory beside its key. */
const ENTRY_BYTES = 128

export class Tombstone {
  /** It holds a value, too: only what its clock has to spare is to go. */
  readonly isLive: boolean
  /** When it was written, or last looked at in vain; on the monotonic clock, to within a tick. */
  sinceMs: number
  /** A string, which it shares with the table that it is in: there may be very many. */
  readonly #text: string

  constructor(text: string, isLive: boolean, sinceMs: number) {
    this.#text = text
    this.isLive = isLive
    this.sinceMs = sinceMs
  }

  get rowKey(): Uint8Array {
    return Buffer.from(this.#text, 'latin1')
  }
}

export interface DueRows {
  /** So long a tombstone is left alone. */
  readonly afterMs: number
  /** And so long a value whose clock has too much to spare. */
  readonly pruneAfterMs: number
  readonly maxKeys: number
}

export class Tombstones {
  /** Set at every tick. */
  nowMs = 0
  readonly #guard: StorageGuard
  readonly #spareEntries: number
  readonly #maxBytes: number
  readonly #found = new Map<string, Tombstone>()
  /** What they take, about. */
  #bytes = 0
  /** Those of them that hold a value. */
  #live = 0
  readonly #unseen: UnseenRanges
  /** The ranges that are being scanned, and where that goes on. */
  #run: (RangeRun & { readonly cursor: Uint8Array }) | undefined
  /** Rows committed while a page is under way: what the page shows of them is out of date. */
  #since: Set<string> | undefined
  #nextMs = 0
  /** Through those found; it sees what comes and goes meanwhile. */
  #walk: Iterator<Tombstone, undefined> | undefined
  #generation = 0

  /** `unusedEntries`: so many of a clock are left alone. `maxBytes`: of memory for those that are known. */
  constructor(guard: StorageGuard, unseen: UnseenRanges, unusedEntries: number, maxBytes: number) {
    this.#guard = guard
    this.#unseen = unseen
    this.#maxBytes = maxBytes
    this.#spareEntries = unusedEntries
  }

  /** Rows known to hold nothing but tombstones. */
  get count(): number {
    return this.#found.size - this.#live
  }

  /** Rows known to hold a value under a clock that has too many entries to spare. */
  get prunable(): number {
    return this.#live
  }

  get isHalfFull(): boolean {
    return !this.#hasCapacity(1 / 2)
  }

  /** What a row that holds this is to be looked after for; undefined: nothing. */
  kindOf(object: Uint8Array): 'tombstone' | 'prunable' | undefined {
    if (liveCount(object) === 0) return 'tombstone'
    return unusedEntries(object) > this.#spareEntries ? 'prunable' : undefined
  }

  /** Every row has been looked at that may be one. */
  get isComplete(): boolean {
    return this.#unseen.unseen + this.#unseen.deferred === 0
  }

  /** A row was committed; undefined: dropped. */
  committed(rowKey: Uint8Array, row: Uint8Array | undefined): void {
    this.#since?.add(textOf(rowKey))
    this.#saw(rowKey, row)
  }

  /** It is none any more, as a look at it has shown. */
  forget(rowKey: Uint8Array): void {
    this.#forget(textOf(rowKey))
  }

  /** Not all that are known have been looked at since the last time that they were: `due` goes on where it was. */
  get isWalking(): boolean {
    return this.#walk !== undefined
  }

  /** The next of those that have been as they are for so long; at most so many, and so many bytes of their keys. */
  due(
    { afterMs, pruneAfterMs, maxKeys }: DueRows,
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
      const restMs = tombstone.isLive ? pruneAfterMs : afterMs
      if (this.nowMs - tombstone.sinceMs < restMs) continue
      const { rowKey } = tombstone
      if (!isMine(rowKey)) continue
      bytes += rowKey.length
      due.push(tombstone)
      if (due.length >= maxKeys || bytes >= limits.gcKeyBytes) break
    }
    return due
  }

  /** Rows went by that were read for hash trees, and all of some partitions, of so many. */
  observeScan({ rows, ready }: Scanned, partitions: number): void {
    for (const { rowKey, row } of rows) this.#saw(rowKey, row)
    for (const partition of ready) this.#unseen.saw(rangesOf(partition, partitions))
  }

  /** What the next start is to know, which comes after this commit. */
  record(commit: number): Uint8Array {
    const known = [...this.#found.values()].map(({ rowKey }) => rowKey)
    return this.#unseen.record(commit, known)
  }

  /** The storage was open anew: a page under way may show what is not there. Rows of which it is not known what became of them are read along with their trees. */
  restart(): void {
    this.#generation++
    this.#since = undefined
    this.#run = undefined
  }

  /** Looks at the next page, now and then, where `isAllowed` says that it may: never while trees are built, as then `observeScan` sees the rows. */
  tick(nowMs: number, isAllowed: () => boolean): void {
    this.nowMs = nowMs
    const canResumeDeferred = this.#unseen.deferred > 0 && this.#hasCapacity(1 / 2)
    if (this.#unseen.unseen === 0 && !canResumeDeferred) return
    if (this.#since !== undefined || nowMs < this.#nextMs) return
    if (this.#guard.state !== 'open' || !isAllowed()) return
    if (canResumeDeferred) {
      this.#unseen.resumeDeferred()
      // From the beginning of its range, of which some may have been left.
      this.#run = undefined
    }
    this.#scan()
  }

  #scan(): void {
    const generation = this.#generation
    const run = this.#nextRun()
    this.#since = new Set()
    const to = startOfRange(run.end)
    const page = { from: run.cursor, maxRows: limits.treeScanRows, maxBytes: limits.treeScanBytes }
    this.#guard.scan(to === undefined ? page : { ...page, to }, ({ rows, next, failed }) => {
      if (generation !== this.#generation) return
      const since = this.#since!
      this.#since = undefined
      this.#nextMs = this.nowMs + (failed ? RETRY_MS : limits.tombstoneScanMs)
      if (failed || this.#guard.state !== 'open') return
      this.#guard.slices.run('reaping', () => {
        for (const { rowKey, row } of rows) {
          if (row !== 'unreadable' && !since.has(textOf(rowKey))) this.#saw(rowKey, row)
        }
      })
      const end = next === undefined ? run.end : rangeOf(next)
      this.#unseen.saw({ first: run.first, end })
      this.#run = next === undefined ? undefined : { first: end, end: run.end, cursor: next }
    })
  }

  /** The one under way, unless its rows have gone by otherwise; else the next one. */
  #nextRun(): RangeRun & { readonly cursor: Uint8Array } {
    const run = this.#run
    if (run !== undefined && this.#unseen.has(run.first)) return run
    const next = this.#unseen.firstRun()!
    return { ...next, cursor: startOfRange(next.first)! }
  }

  #saw(rowKey: Uint8Array, row: Uint8Array | undefined): void {
    const isLive = row !== undefined && isLiveRow(row)
    if (row === undefined || (isLive && !this.#needsPruning(row))) {
      if (this.#found.size > 0) this.#forget(textOf(rowKey))
    } else if (this.#hasCapacity(1)) {
      const text = textOf(rowKey)
      this.#forget(text)
      if (isLive) this.#live++
      this.#bytes += ENTRY_BYTES + text.length
      this.#found.set(text, new Tombstone(text, isLive, this.nowMs))
    } else this.#unseen.defer(rowKey)
  }

  /** Asked of every row that is committed: nearly always one byte says no. */
  #needsPruning(row: Uint8Array): boolean {
    return clockActors(row) > this.#spareEntries && this.kindOf(rowObject(row)) === 'prunable'
  }

  #forget(text: string): void {
    if (this.#found.get(text)?.isLive === true) this.#live--
    if (this.#found.delete(text)) this.#bytes -= ENTRY_BYTES + text.length
  }

  /** Less than such a share of what may be known is. */
  #hasCapacity(share: number): boolean {
    return this.#found.size < limits.tombstones * share && this.#bytes < this.#maxBytes * share
  }
}

function textOf(rowKey: Uint8Array): string {
  return Buffer.from(rowKey.buffer, rowKey.byteOffset, rowKey.length).toString('latin1')
}

/**
 * Where rows may be that the search for tombstones has not looked at: the key space in 65,536 ranges, by the first two bytes of row keys, which are hash.
 *
 *     range    0  1  2  3  4  5  6  7  8 …
 *     state    ·  ·  u  u  u  ·  l  ·  ·          u: unseen, one run of three     l: a tombstone was seen there, and left for want of room
 *
 * A clean stop writes down which ranges hold tombstones, in the same commit as the mark of the hash trees (tree-store.ts) and good under the same condition. So
 * the next start looks at those alone. After any other end all rows are read anyway, for the trees, and the search reads along.
 */

/** To be raised when more rows are looked for than those that `Tombstones.kindOf` names now, or with fewer spare entries: the ranges of earlier stops lack them. */
const VERSION = 1
const RANGES = 2 ** 16

const SEEN = 0
const UNSEEN = 1
const DEFERRED = 2

/** Ranges from `first` up to `end`, which is not one of them. */
export interface RangeRun {
  readonly first: number
  readonly end: number
}

export class UnseenRanges {
  readonly #states = new Uint8Array(RANGES)
  /** Of each state. */
  readonly #counts = [RANGES, 0, 0]

  /** `isEmpty`: there is no row. */
  constructor(isEmpty: boolean) {
    if (!isEmpty) this.#setAll(SEEN, UNSEEN)
  }

  /** Ranges to be looked at now. */
  get unseen(): number {
    return this.#counts[UNSEEN]!
  }

  /** Ranges that are to be looked at once there is room. */
  get deferred(): number {
    return this.#counts[DEFERRED]!
  }

  /** This one is to be looked at now. */
  has(range: number): boolean {
    return this.#states[range] === UNSEEN
  }

  /** All rows of these ranges have gone by. */
  saw({ first, end }: RangeRun): void {
    for (let range = first; range < end; range++) if (this.#states[range] === UNSEEN) this.#set(range, SEEN)
  }

  /** One was seen here and is not remembered. */
  defer(rowKey: Uint8Array): void {
    this.#set(rangeOf(rowKey), DEFERRED)
  }

  /** There is room for those that were left. */
  resumeDeferred(): void {
    this.#setAll(DEFERRED, UNSEEN)
  }

  /** The first ones to be looked at, as many as lie together. */
  firstRun(): RangeRun | undefined {
    const first = this.#states.indexOf(UNSEEN)
    if (first < 0) return undefined
    let end = first
    while (this.#states[end] === UNSEEN) end++
    return { first, end }
  }

  /** All that are in one state come into the other. */
  #setAll(from: number, to: number): void {
    for (let range = 0; range < RANGES; range++) if (this.#states[range] === from) this.#set(range, to)
  }

  #set(range: number, state: number): void {
    this.#counts[this.#states[range]!]!--
    this.#counts[state]!++
    this.#states[range] = state
  }

  /** For the next start, which comes after this commit: what is to be looked at, and where the tombstones are that are known now. */
  record(commit: number, known: Iterable<Uint8Array>): Uint8Array {
    const bits = new Uint8Array(RANGES / 8)
    const add = (range: number) => {
      bits[range >> 3]! |= 1 << (range & 7)
    }
    for (let range = 0; range < RANGES; range++) if (this.#states[range] !== SEEN) add(range)
    for (const rowKey of known) add(rangeOf(rowKey))
    const writer = new ByteWriter(16 + bits.length)
    writer.u8(VERSION)
    writer.u53(commit)
    writer.raw(bits)
    return writer.take()
  }

  /** As the last stop wrote it, if nothing was committed since but the mark of this start; else all ranges that may hold rows. */
  static resume(record: RowRead, { lastCommit, clean, lost, hasRows }: OpenReport): UnseenRanges {
    const isGood = clean && lost === 'nothing' && isBytes(record)
    const bits = isGood ? bitsOf(record, lastCommit - 1) : undefined
    if (bits === undefined) return new UnseenRanges(!hasRows)
    const ranges = new UnseenRanges(true)
    for (let range = 0; range < RANGES; range++)
      if ((bits[range >> 3]! & (1 << (range & 7))) !== 0) ranges.#set(range, UNSEEN)
    return ranges
  }
}

/** Undefined where the record is of another commit, or cannot be read: it only saves work. */
function bitsOf(record: Uint8Array, commit: number): Uint8Array | undefined {
  try {
    const reader = new ByteReader(record)
    if (reader.u8() !== VERSION || reader.u53() !== commit) return undefined
    const bits = reader.raw(RANGES / 8)
    reader.end()
    return bits
  } catch (error) {
    if (!(error instanceof WireError)) throw error
    return undefined
  }
}

/** The one in which a row lies. */
export function rangeOf(rowKey: Uint8Array): number {
  return (rowKey[0]! << 8) | rowKey[1]!
}

/** The ranges of one of so many partitions. */
export function rangesOf(partition: number, partitions: number): RangeRun {
  const each = RANGES / partitions
  return { first: partition * each, end: (partition + 1) * each }
}
