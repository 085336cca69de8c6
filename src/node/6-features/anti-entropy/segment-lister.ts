/**
 * Lists the rows in segments of the hash trees, for this node's exchanges and its peers'. It reads bounded pages
 * within the background rate limit. Starting a scan costs far more than reading a row, so nearby segments share one
 * scan that skips the rows between them.
 */

import { limits } from '../../../common/limits.js'
import { rowObject } from '../../../kernel/index.js'
import type { Listed, ListedRow, ListSegments } from '../../../protocol/anti-entropy/exchange.js'
import { RING_BITS, rangeOfSegment, startOfRange, type Trees } from '../../../protocol/anti-entropy/trees.js'
import type { Governor } from '../../../protocol/background/governor.js'
import type { ScannedRow, ScanPage, StorageGuard } from '../../1-base/storage/index.js'

const NOTHING = new Uint8Array(0)

/**
 * The fixed cost of a scan: checking its tables and creating an iterator, both on the thread pool. Rows cost the same
 * as in a tree scan.
 */
const SCAN_UNITS = 1
const ROWS_PER_UNIT = 64
/** Reading up to this many unwanted rows is cheaper than starting another scan. */
const MAX_SKIPPED_ROWS = 8

/** Neighbouring ranges of row keys: one scan. */
interface Run {
  readonly from: Uint8Array
  /** Exclusive; undefined = to the end. */
  readonly to: Uint8Array | undefined
}

interface Listing {
  readonly request: ListSegments
  readonly wanted: ReadonlySet<number>
  readonly runs: Run[]
  readonly rows: ListedRow[]
  readonly done: (listed: Listed) => void
  scannedRows: number
  scannedBytes: number
}

export class SegmentLister {
  readonly #guard: StorageGuard
  readonly #trees: Trees
  readonly #governor: Pick<Governor, 'may' | 'spend'>
  /** Scans waiting for the rate limit: at most one per exchange, ours or a peer's. */
  #held: (() => void)[] = []

  constructor(guard: StorageGuard, trees: Trees, governor: Pick<Governor, 'may' | 'spend'>) {
    this.#guard = guard
    this.#trees = trees
    this.#governor = governor
  }

  get isWaiting(): boolean {
    return this.#held.length > 0
  }

  /** Starts the waiting scans that the rate limit now allows. Call often. */
  tick(): void {
    while (this.#held.length > 0 && this.#governor.may('exchange')) this.#held.shift()!()
  }

  /** `done` is always called asynchronously. Invalid segment numbers are ignored. */
  list(request: ListSegments, done: (listed: Listed) => void): void {
    const wanted = new Set(request.segments.filter((segment) => segment < 2 ** RING_BITS))
    const runs = runsOf(wanted, (range) => this.#skippableRanges(range))
    this.#scanWhenAllowed(
      { request, wanted, runs, rows: [], done, scannedRows: 0, scannedBytes: 0 },
      request.from,
    )
  }

  /** How many ranges after this one a scan may skip, going by the partition's row density. */
  #skippableRanges(range: number): number {
    const { shape } = this.#trees
    const rows = this.#trees.rowsOf(shape.partitionOf(startOfRange(range)!))
    return Math.floor((MAX_SKIPPED_ROWS * shape.rangesPerPartition) / Math.max(1, rows))
  }

  #scanWhenAllowed(listing: Listing, cursor: Uint8Array): void {
    const scan = () => this.#scan(listing, cursor)
    if (this.#held.length === 0 && this.#governor.may('exchange')) scan()
    else this.#held.push(scan)
  }

  /** Scans from the cursor, or from the start of the next run if that is later. */
  #scan(listing: Listing, cursor: Uint8Array): void {
    const { runs, request } = listing
    while (runs[0]?.to !== undefined && Buffer.compare(runs[0].to, cursor) <= 0) runs.shift()
    const run = runs[0]
    const from = run !== undefined && Buffer.compare(run.from, cursor) > 0 ? run.from : cursor
    const isOver = run === undefined || (request.to.length > 0 && Buffer.compare(from, request.to) >= 0)
    const to = isOver ? from : (earlier(run.to, request.to) ?? undefined)
    const range = { from, maxRows: limits.treeScanRows, maxBytes: limits.treeScanBytes }
    // Scan even an empty range, so that the answer comes in a later turn.
    this.#guard.scan(to === undefined ? range : { ...range, to }, (page) => {
      if (isOver) listing.done({ kind: 'listed', failed: false, rows: listing.rows, next: NOTHING })
      else this.#guard.slices.run('exchange', () => this.#found(listing, page))
    })
  }

  #found(listing: Listing, page: ScanPage): void {
    const { runs, rows, wanted, done } = listing
    this.#governor.spend('exchange', SCAN_UNITS + page.rows.length / ROWS_PER_UNIT)
    if (page.failed || this.#guard.state !== 'open') {
      done({ kind: 'listed', failed: true, rows: [], next: NOTHING })
      return
    }
    for (const scanned of page.rows) {
      listing.scannedRows++
      listing.scannedBytes += scanned.row.length
      if (wanted.has(this.#trees.segmentOf(scanned.rowKey))) rows.push(listed(scanned))
    }
    const next = page.next ?? runs[0]!.to
    if (page.next === undefined) runs.shift()
    if (next === undefined || runs.length === 0) done({ kind: 'listed', failed: false, rows, next: NOTHING })
    else if (isFull(listing)) done({ kind: 'listed', failed: false, rows, next })
    else this.#scanWhenAllowed(listing, next)
  }
}

function isFull({ rows, scannedRows, scannedBytes }: Listing): boolean {
  return (
    rows.length >= limits.exchangeKeys ||
    scannedRows >= limits.exchangeScanRows ||
    scannedBytes >= limits.exchangeScanBytes
  )
}

function listed({ rowKey, row }: ScannedRow): ListedRow {
  return { rowKey, object: row === 'unreadable' ? undefined : rowObject(row) }
}

/** The lower of two upper bounds. Empty or undefined means unbounded. */
function earlier(one: Uint8Array | undefined, other: Uint8Array): Uint8Array | undefined {
  if (other.length === 0) return one
  if (one === undefined) return other
  return Buffer.compare(one, other) < 0 ? one : other
}

/** Groups segments into scans. `skippable` gives the largest gap, in ranges, that a scan may cross after a range. */
function runsOf(segments: ReadonlySet<number>, skippable: (range: number) => number): Run[] {
  const ranges = [...new Set([...segments].map(rangeOfSegment))].sort((left, right) => left - right)
  const runs: Run[] = []
  for (let first = 0; first < ranges.length;) {
    let last = first
    while (last + 1 < ranges.length && ranges[last + 1]! - ranges[last]! - 1 <= skippable(ranges[last]!))
      last++
    runs.push({ from: startOfRange(ranges[first]!)!, to: startOfRange(ranges[last]! + 1) })
    first = last + 1
  }
  return runs
}
