/**
 * Which rows here hold nothing but tombstones, or a clock that names many actors of whom nothing is left: known from every commit, from the rows that go by when hash
 * trees are built, and from a slow scan of the ranges where an earlier start may have left some (unseen-ranges.ts). So a node whose rows are all alive and young spends
 * nothing on reaping.
 */
import { clockActors, isLiveRow, liveCount, rowObject, spareEntries } from '../../kernel/index.js'
import { limits } from '../../limits.js'
import { startOfRange } from '../../protocol/entropy/shape.js'
import type { Scanned } from '../../protocol/entropy/trees.js'
import type { StorageGuard } from '../storage/index.js'
import { type RangeRun, rangeOf, rangesOf, type UnseenRanges } from './unseen-ranges.js'

const RETRY_MS = 1_000
/** Looked at by one call of `due`, whether or not they are. */
const LOOKS = 4_096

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
  readonly shedAfterMs: number
  readonly most: number
}

export class Tombstones {
  /** Set at every tick. */
  nowMs = 0
  readonly #guard: StorageGuard
  readonly #spareEntries: number
  readonly #mostBytes: number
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
  #life = 0

  /** `spareEntries`: so many of a clock are left alone. `mostBytes`: of memory for those that are known. */
  constructor(guard: StorageGuard, unseen: UnseenRanges, spareEntries: number, mostBytes: number) {
    this.#guard = guard
    this.#unseen = unseen
    this.#mostBytes = mostBytes
    this.#spareEntries = spareEntries
  }

  /** Rows known to hold nothing but tombstones. */
  get count(): number {
    return this.#found.size - this.#live
  }

  /** Rows known to hold a value under a clock that has too many entries to spare. */
  get crowded(): number {
    return this.#live
  }

  get isHalfFull(): boolean {
    return !this.#hasRoom(1 / 2)
  }

  /** What a row that holds this is to be looked after for; undefined: nothing. */
  kindOf(object: Uint8Array): 'tombstone' | 'crowded' | undefined {
    if (liveCount(object) === 0) return 'tombstone'
    return spareEntries(object) > this.#spareEntries ? 'crowded' : undefined
  }

  /** Every row has been looked at that may be one. */
  get isComplete(): boolean {
    return this.#unseen.unseen + this.#unseen.left === 0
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
    { afterMs, shedAfterMs, most }: DueRows,
    isMine: (rowKey: Uint8Array) => boolean,
  ): readonly Tombstone[] {
    const due: Tombstone[] = []
    let bytes = 0
    for (let looks = 0; looks < LOOKS; looks++) {
      this.#walk ??= this.#found.values()
      const { value: tombstone } = this.#walk.next()
      if (tombstone === undefined) {
        this.#walk = undefined
        break
      }
      const restMs = tombstone.isLive ? shedAfterMs : afterMs
      if (this.nowMs - tombstone.sinceMs < restMs) continue
      const { rowKey } = tombstone
      if (!isMine(rowKey)) continue
      bytes += rowKey.length
      due.push(tombstone)
      if (due.length >= most || bytes >= limits.reapKeyBytes) break
    }
    return due
  }

  /** Rows went by that were read for hash trees, and all of some partitions, of so many. */
  readAlong({ rows, ready }: Scanned, partitions: number): void {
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
    this.#life++
    this.#since = undefined
    this.#run = undefined
  }

  /** Looks at the next page, now and then, where `granted` says that it may: never while trees are built, as then `readAlong` sees the rows. */
  tick(nowMs: number, granted: () => boolean): void {
    this.nowMs = nowMs
    const isRoomForLeft = this.#unseen.left > 0 && this.#hasRoom(1 / 2)
    if (this.#unseen.unseen === 0 && !isRoomForLeft) return
    if (this.#since !== undefined || nowMs < this.#nextMs) return
    if (this.#guard.state !== 'open' || !granted()) return
    if (isRoomForLeft) {
      this.#unseen.takeUp()
      // From the beginning of its range, of which some may have been left.
      this.#run = undefined
    }
    this.#scan()
  }

  #scan(): void {
    const life = this.#life
    const run = this.#nextRun()
    this.#since = new Set()
    const to = startOfRange(run.end)
    const page = { from: run.cursor, maxRows: limits.treeScanRows, maxBytes: limits.treeScanBytes }
    this.#guard.scan(to === undefined ? page : { ...page, to }, ({ rows, next, failed }) => {
      if (life !== this.#life) return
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
    if (row === undefined || (isLive && !this.#isCrowded(row))) {
      if (this.#found.size > 0) this.#forget(textOf(rowKey))
    } else if (this.#hasRoom(1)) {
      const text = textOf(rowKey)
      this.#forget(text)
      if (isLive) this.#live++
      this.#bytes += ENTRY_BYTES + text.length
      this.#found.set(text, new Tombstone(text, isLive, this.nowMs))
    } else this.#unseen.leave(rowKey)
  }

  /** Asked of every row that is committed: nearly always one byte says no. */
  #isCrowded(row: Uint8Array): boolean {
    return clockActors(row) > this.#spareEntries && this.kindOf(rowObject(row)) === 'crowded'
  }

  #forget(text: string): void {
    if (this.#found.get(text)?.isLive === true) this.#live--
    if (this.#found.delete(text)) this.#bytes -= ENTRY_BYTES + text.length
  }

  /** Less than such a share of what may be known is. */
  #hasRoom(share: number): boolean {
    return this.#found.size < limits.tombstones * share && this.#bytes < this.#mostBytes * share
  }
}

function textOf(rowKey: Uint8Array): string {
  return Buffer.from(rowKey.buffer, rowKey.byteOffset, rowKey.length).toString('latin1')
}
