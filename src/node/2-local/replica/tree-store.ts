/**
 * Saves and loads the hash trees, and rebuilds stale ones.
 *
 * A clean stop writes them after the last row: first the pages, then a mark in a commit of its own that records that
 * commit's number. They are valid if the only later commit is the next start's boot record. Otherwise they may miss
 * rows, and a background scan rebuilds them page by page.
 */

import { limits } from '../../../common/limits.js'
import { isBytes } from '../../../common/values/realms.js'
import { type ByteReader, ByteWriter } from '../../../formats/bytes.js'
import { record, u32, u53 } from '../../../formats/layout.js'
import { readVersioned, writeVersioned } from '../../../formats/records.js'
import type { Clock } from '../../../ports/clock.js'
import type { Log } from '../../../ports/log.js'
import { type TreePage, Trees } from '../../../protocol/anti-entropy/trees.js'
import type { Governor } from '../../../protocol/background/governor.js'
import { INDEX_HAS_GAPS, RECORDS, validStamp } from '../../1-base/records.js'
import type {
  OpenReport,
  RowRead,
  ScannedRow,
  StorageGuard,
  WriteOperation,
} from '../../1-base/storage/index.js'
import type { BucketCounts } from './bucket-counts.js'
import type { ExpiryIndex } from './expiry-index.js'
import type { Tombstones } from './tombstones.js'

/** Version 2 counted rows per tree, and a split cannot divide that count. Such trees are rebuilt. */
const VERSION = 3
/** Pages read by one call: some 4 MiB. */
const PAGES_AT_ONCE = 64
/** Limits of one batch of pages. */
const BATCH_BYTES = 1024 * 1024
const BATCH_PAGES = 512
const RETRY_MS = 1_000
/** This many failed scans in a row indicate lasting damage. */
const FAILURES = 3
/** The cost of a scanned page: about two milliseconds of checksums. */
const UNITS = 8

export function saysIndexHasGaps(record: RowRead): boolean {
  return isBytes(record) && Buffer.compare(record, INDEX_HAS_GAPS) === 0
}

/** Describes the pages that a clean stop wrote. */
interface Mark {
  /** The commit before the first page. It tells the pages of this save from older ones. */
  readonly base: number
  /** The commit that holds the mark. */
  readonly commit: number
  readonly partitions: number
  readonly pages: number
}

const MARK = record<Mark>({ base: u53, commit: u53, partitions: u32, pages: u32 })

/** The periodic rebuild takes longer than many processes run. So a clean stop saves where it stands. */
const TURN = record({ partition: u32, of: u32, leftMs: u53 })

/**
 * Loads the trees of the last clean stop. If there are no valid ones, gives stale trees, or empty ones for an empty
 * database. `record` is the system record `trees`.
 */
export function loadTrees(
  guard: StorageGuard,
  log: Log,
  partitions: number,
  report: OpenReport,
  record: RowRead,
  done: (trees: Trees) => void,
): void {
  const mark = isBytes(record) ? readVersioned(record, VERSION, MARK.read) : undefined
  if (mark?.commit !== validStamp('trees', report) || !isSplitOf(mark.partitions, partitions)) {
    done(new Trees(partitions, !report.hasRows))
    return
  }
  // The ring may have been split after the trees were saved.
  const trees = new Trees(mark.partitions, !report.hasRows)
  readPages(guard, trees.pageStarts, mark, (pages) => {
    const kept = pages.length === mark.pages && trees.restore(pages)
    if (kept) log.info('trees-kept', { pages: pages.length })
    trees.split(partitions)
    done(trees)
  })
}

/** True if `after` partitions can result from splitting `before`, or the two are equal. */
function isSplitOf(before: number, after: number): boolean {
  return before > 0 && before <= after && (before & (before - 1)) === 0
}

function readPages(
  guard: StorageGuard,
  firsts: readonly number[],
  mark: Mark,
  done: (pages: readonly TreePage[]) => void,
): void {
  const pages: TreePage[] = []
  const next = (from: number): void => {
    const asked = firsts.slice(from, from + PAGES_AT_ONCE)
    if (asked.length === 0) return done(pages)
    let left = asked.length
    for (const first of asked) {
      guard.readRecord('tree', pageKey(first), (value) => {
        const page = isBytes(value) ? readVersioned(value, VERSION, decodePage) : undefined
        if (page?.base === mark.base) pages.push({ ...page, first })
        if (--left === 0) next(from + PAGES_AT_ONCE)
      })
    }
  }
  next(0)
}

export interface TreeStoreDeps {
  readonly clock: Clock
  readonly log: Log
  readonly guard: StorageGuard
  readonly trees: Trees
  readonly governor: Governor
  /** Observes the rebuild scan, and saves its state with the trees. */
  readonly tombstones: Pick<Tombstones, 'observeScan' | 'save' | 'record'>
  readonly expiryIndex: Pick<ExpiryIndex, 'repair' | 'entriesOf'>
  /** Is saved with the trees too. If it lacks rows when the trees are ready, the scan goes on for it alone. */
  readonly bucketCounts: BucketCounts
  /** Index rows may have been lost, while their rows were not. */
  readonly indexHasGaps: boolean
  /** The record `tree-turn`. */
  readonly treeTurn: Uint8Array | undefined
}

export class TreeStore {
  readonly #deps: TreeStoreDeps
  #scanning = false
  #stopped = false
  #retryAtMs = 0
  /** Failed scans in a row. */
  #failures = 0
  #building = false
  #isSizing = false
  #indexHasGaps: boolean
  /** The partition whose periodic rebuild is next. */
  #oldest: number
  #rebuildMs: number

  constructor(deps: TreeStoreDeps) {
    this.#deps = deps
    this.#indexHasGaps = deps.indexHasGaps
    if (deps.indexHasGaps) deps.trees.invalidateAll()
    const turn = deps.treeTurn && readVersioned(deps.treeTurn, VERSION, TURN.read)
    this.#oldest = turn ? Math.floor((turn.partition * deps.trees.shape.partitions) / turn.of) : 0
    this.#rebuildMs = deps.clock.monotonicMs() + (turn?.leftMs ?? this.#rebuildEveryMs)
  }

  get #rebuildEveryMs(): number {
    return limits.treeRebuildMs / this.#deps.trees.shape.partitions
  }

  get trees(): Trees {
    return this.#deps.trees
  }

  /** True while the key index may lack keys that have a row. */
  get indexHasGaps(): boolean {
    return this.#indexHasGaps
  }

  get isBuilding(): boolean {
    return this.#building
  }

  /** True if a damaged table prevents scans, and so the building of trees. */
  get cannotScan(): boolean {
    return this.#failures >= FAILURES
  }

  tick(nowMs: number): void {
    const { trees, log, governor, bucketCounts, clock } = this.#deps
    bucketCounts.wallMs = clock.wallMs()
    if (nowMs >= this.#rebuildMs && trees.stale === 0) this.#rebuildOldest(nowMs)
    // After a crash, all repair of this node waits for the trees. The periodic rebuild of one tree can take its time.
    if (trees.stale > 1 && !this.cannotScan) governor.hurry()
    if (trees.stale > 0 !== this.#building) {
      this.#building = !this.#building
      log.info(this.#building ? 'trees-building' : 'trees-ready', { partitions: trees.shape.partitions })
    }
    if ((this.#deps.guard.bounds.cursor !== undefined) !== this.#isSizing) {
      this.#isSizing = !this.#isSizing
      log.info(this.#isSizing ? 'rows-sizing' : 'rows-sized')
    }
    if (this.#indexHasGaps && trees.stale === 0 && this.#deps.guard.state === 'open') this.#indexRepaired()
    if (!this.#scanning && nowMs >= this.#retryAtMs) this.#scan()
  }

  /** Splits the trees to this number of partitions. */
  split(partitions: number): void {
    const { guard, trees } = this.#deps
    if (partitions === trees.shape.partitions) return
    this.#oldest *= partitions / trees.shape.partitions
    guard.slices.run('trees', () => trees.split(partitions))
  }

  /** Saves the trees. No further row may be submitted. Calls `done` when they are on disk or cannot be saved. */
  save(done: () => void): void {
    this.#stopped = true
    const { guard, trees } = this.#deps
    // INDEX_HAS_GAPS must survive this stop.
    if (guard.state !== 'open' || this.#indexHasGaps) return done()
    // This write removes the old mark, and completes after all queued rows.
    guard.write([{ type: 'system', name: RECORDS.trees, value: undefined }], (fault) => {
      if (fault !== undefined || trees.stale > 0) return done()
      this.#deps.tombstones.save(() => this.#write(trees.pages(), guard.lastCommit, 0, done))
    })
  }

  #write(pages: Iterator<TreePage>, base: number, written: number, done: () => void): void {
    const { guard } = this.#deps
    const batch: WriteOperation[] = []
    for (let bytes = 0; bytes < BATCH_BYTES && batch.length < BATCH_PAGES;) {
      const { value: page, done: ended } = pages.next()
      if (ended === true) break
      const value = encodePage(page, base)
      batch.push({ type: 'record', space: 'tree', key: pageKey(page.first), value })
      bytes += value.length
    }
    if (batch.length === 0) this.#writeMark(base, written, done)
    else
      guard.write(batch, (fault) => {
        if (fault === undefined) this.#write(pages, base, written + batch.length, done)
        else done()
      })
  }

  /** Saves the tombstone ranges and the bucket counts with the mark, since all are valid under the same condition. */
  #writeMark(base: number, pages: number, done: () => void): void {
    const { guard, trees, tombstones, bucketCounts } = this.#deps
    const mark = { base, partitions: trees.shape.partitions, pages }
    const records = (commit: number): WriteOperation[] => [
      { type: 'system', name: RECORDS.trees, value: writeVersioned(VERSION, MARK, { ...mark, commit }) },
      { type: 'system', name: RECORDS.treeTurn, value: this.#encodeTurn() },
      { type: 'system', name: RECORDS.tombstones, value: tombstones.record(commit) },
      { type: 'system', name: RECORDS.bucketCounts, value: bucketCounts.record(commit) },
    ]
    guard.writeLast(records, done)
  }

  #encodeTurn(): Uint8Array {
    const { clock, trees } = this.#deps
    const leftMs = Math.max(0, Math.floor(this.#rebuildMs - clock.monotonicMs()))
    return writeVersioned(VERSION, TURN, { partition: this.#oldest, of: trees.shape.partitions, leftMs })
  }

  #rebuildOldest(nowMs: number): void {
    const { trees } = this.#deps
    this.#rebuildMs = nowMs + this.#rebuildEveryMs
    trees.invalidatePartition(this.#oldest)
    this.#oldest = (this.#oldest + 1) % trees.shape.partitions
  }

  /**
   * Rewrites the index rows and expiry entries of these rows, in one write: a second could find the queue full each time.
   * A concurrent drop may leave one orphaned, which is harmless: their readers check each key's row.
   */
  #index(rows: readonly ScannedRow[]): void {
    const indexed = [
      ...rows.map(({ rowKey }) => ({ type: 'index', rowKey }) as const),
      ...this.#deps.expiryIndex.entriesOf(rows, Number.POSITIVE_INFINITY),
    ]
    if (indexed.length > 0) this.#deps.guard.write(indexed, (fault) => this.#indexed(fault === undefined))
  }

  /** A failed write causes another pass. */
  #indexed(isWritten: boolean): void {
    if (isWritten) return
    const { guard, trees } = this.#deps
    this.#indexHasGaps = true
    guard.slices.run('trees', () => trees.invalidateAll())
  }

  /** Called once all rows have been scanned since the gaps were found. */
  #indexRepaired(): void {
    this.#indexHasGaps = false
    this.#deps.guard.write([{ type: 'system', name: RECORDS.trees, value: undefined }], (fault) => {
      if (fault !== undefined) this.#indexHasGaps = true
    })
  }

  /** Scans page after page, as fast as the rate limit allows: for the trees, the counts, and the bounds of rows. */
  #scan(): void {
    const { guard, trees, governor, tombstones, expiryIndex, bucketCounts, clock } = this.#deps
    if (this.#stopped || guard.state !== 'open') return
    const forTrees = trees.nextScan()
    const cursor = bucketCounts.cursor ?? guard.bounds.cursor
    const request = forTrees ?? (cursor && { from: cursor, to: undefined })
    if (request === undefined || !governor.take('trees', UNITS)) return
    this.#scanning = true
    const { from, to } = request
    const count = bucketCounts.expect(request)
    const { fences } = guard.stats
    const range = { from, maxRows: limits.treeScanRows, maxBytes: limits.treeScanBytes }
    guard.scan(to === undefined ? range : { ...range, to }, ({ rows, next, failed }) => {
      this.#scanning = false
      // A page read while storage was fenced may lack a row that exists afterwards.
      const good = !failed && guard.stats.fences === fences && guard.state === 'open'
      guard.slices.run('trees', () => {
        count?.(good ? { rows, next } : undefined)
        if (good) guard.bounds.scanned(from, rows, next ?? to)
        if (forTrees === undefined) return
        const scanned = trees.scanned(good ? { rows, next } : undefined)
        tombstones.observeScan(scanned, trees.shape.partitions)
        if (!this.#indexHasGaps) expiryIndex.repair(scanned.rows, clock.wallMs())
      })
      if (good && this.#indexHasGaps) this.#index(rows)
      this.#failures = failed && guard.state === 'open' ? this.#failures + 1 : 0
      if (!good) this.#retryAtMs = this.#deps.clock.monotonicMs() + RETRY_MS
      else this.#scan()
    })
  }
}

/** A page is stored under the number of its first segment. */
function pageKey(first: number): Uint8Array {
  const key = Buffer.allocUnsafe(4)
  key.writeUInt32BE(first)
  return key
}

function encodePage({ packed }: TreePage, base: number): Uint8Array {
  const writer = new ByteWriter(32 + packed.length)
  writer.u8(VERSION)
  writer.u53(base)
  writer.bytes(packed)
  return writer.take()
}

function decodePage(reader: ByteReader): { base: number; packed: Uint8Array } {
  return { base: reader.u53(), packed: reader.bytes() }
}
