/**
 * Paged scans of rows, keys, bucket names and records.
 *
 * RocksDB's iterators do not verify checksums, so a damaged table silently returns wrong bytes. Every row is therefore
 * verified against its key, and a bad one is reported in its position. Keys out of order or out of range mark the page
 * as damaged.
 */

import { compareShort, latin1 } from '../../../common/encoding/bytes.js'
import { limits } from '../../../common/limits.js'
import { checkRow, makeRowKey, ROW_FLAGS, rowCommit, rowFlags } from '../../../kernel/index.js'
import type { ScanRange, ScanResult, ScanRow } from '../../../ports/engine.js'
import type { BucketRange } from '../../../wire/messages.js'
import type { Slices } from '../slices.js'
import type { CommitQueue } from './commit-queue.js'
import {
  afterPrefix,
  bucketInIndex,
  endOfIndex,
  endOfRecords,
  endOfRows,
  engineToRowKey,
  entryKey,
  indexOfLength,
  indexPrefix,
  keyInIndex,
  openPayload,
  openRecord,
  recordKey,
  rowKeyToEngine,
  successor,
} from './format.js'
import type { LiveKeys } from './live-keys.js'
import type { OwnedEngine } from './owned-engine.js'
import type { FoundKeys, RangeCache, TextRange } from './range-cache.js'
import type { DamageLog } from './read-queue.js'
import type { Lane, ReadThreads } from './read-threads.js'
import type {
  FirstKey,
  IndexPage,
  IndexRange,
  IsWanted,
  RecordPage,
  RecordRange,
  RecordSpace,
  RowRange,
  ScannedRow,
  ScanPage,
  Turn,
} from './types.js'

interface ScanQueueDeps {
  readonly engine: OwnedEngine
  readonly threads: ReadThreads
  readonly turn: Turn
  readonly slices: Slices
  readonly commits: CommitQueue
  readonly damage: DamageLog
  readonly ranges: RangeCache
  readonly liveKeys: LiveKeys
  mayRead(): boolean
  mayWrite(): boolean
}

interface Bounds {
  readonly from: Uint8Array
  readonly to: Uint8Array
  readonly reverse?: boolean
}

/** A queued engine scan. */
interface Waiting {
  readonly range: ScanRange & { readonly isWanted?: IsWanted | undefined }
  readonly done: (result: ScanResult | undefined) => void
}

/** The share of the threads that quick scans may take. */
const QUICK_SHARE = 1 / 2
/** A range with fewer ended rows than this is not worth remembering. */
const ENDED_SHARE = 1 / 4
/** The limit per page. Later listings rewrite the rest. */
const INDEX_ROWS_HEALED = 64
/** The read-ahead of a bucket listing, in index rows. It costs about as much as one more seek. */
const BUCKET_ROWS_AHEAD = 48

const NOTHING = new Uint8Array(0)
const FAILED = { next: undefined, damaged: true, failed: true } as const

export class ScanQueue {
  readonly #deps: ScanQueueDeps
  /** A client's page does not wait behind the megabytes of a backup or a refill. */
  readonly #quick: Lane<Waiting>
  readonly #long: Lane<Waiting>

  constructor(deps: ScanQueueDeps) {
    this.#deps = deps
    const start = (lane: Lane<Waiting>) => this.#start(lane)
    this.#quick = deps.threads.lane(limits.storageScans, QUICK_SHARE, start)
    this.#long = deps.threads.lane(limits.storageScans, 0, start)
  }

  /** `whole` says that all acknowledged writes are on disk. Otherwise the page fails. */
  rows(asked: RowRange, done: (page: ScanPage) => void, whole: boolean): void {
    const range = {
      from: rowKeyToEngine(asked.from),
      to: asked.to === undefined ? endOfRows() : rowKeyToEngine(asked.to),
      maxRows: asked.maxRows,
      maxBytes: asked.maxBytes,
    }
    this.#enqueue(whole ? range : undefined, (result) => {
      if (result === undefined) done({ rows: [], ...FAILED })
      else this.#rowPage(range, result, done)
    })
  }

  index(asked: IndexRange, done: (page: IndexPage) => void, whole: boolean): void {
    const { liveKeys, turn, mayWrite } = this.#deps
    const head = latin1(headOf(asked))
    const range = indexRange(head, asked)
    if (!whole) return turn.after(() => done({ keys: [], ...FAILED }))
    const { endedByMs, build } = asked
    const cache = endedByMs !== undefined && mayWrite() && liveKeys.cacheFor(endedByMs, build !== undefined)
    if (cache) this.#liveKeys(cache, asked, head, range, done)
    else this.#allKeys(asked, head, range, done)
  }

  /** Like a scan, the page shows one moment: a key whose term changes cannot slip between its two parts. */
  #liveKeys(
    cache: RangeCache,
    asked: IndexRange,
    head: string,
    range: TextRange,
    done: (page: IndexPage) => void,
  ): void {
    const remember = cache.expect(range)
    const show = ({ keys, next, damaged, failed }: IndexPage): void => {
      const report = (hasEnded: readonly boolean[]): void => {
        const ended = hasEnded.filter(Boolean).length
        if (damaged || failed || ended === 0 || ended < ENDED_SHARE * hasEnded.length)
          return remember(undefined)
        const live = keys.filter((_, at) => hasEnded[at] === false).map((key) => head + latin1(key))
        remember({ keys: live, done: false, last: head + latin1(keys[hasEnded.length - 1]!) })
      }
      done({ keys, next, damaged, failed, report })
    }
    const known = cache.knownPart(range)
    if (known === undefined) return this.#allKeys(asked, head, range, show)
    const first = cachedPage(head, known)
    const rest = { ...cache.unknownPart(range), maxRows: range.maxRows - known.keys.length }
    if (known.done || rest.maxRows === 0) return this.#showCached(asked, first, show)
    this.#allKeys(asked, head, rest, (page) => {
      if (!cache.grewOnlyIn(range, rest)) this.#allKeys(asked, head, range, show)
      else show({ ...page, keys: first.keys.concat(page.keys) })
    })
  }

  #allKeys(asked: IndexRange, head: string, range: TextRange, done: (page: IndexPage) => void): void {
    const { ranges, mayWrite } = this.#deps
    const scan = () => this.#scanIndex(asked, range, done)
    // While the storage is fenced, the caches lack the batch that has failed.
    if (!mayWrite()) return scan()
    if (range.maxRows > limits.quickScanRows)
      return asked.isListing && asked.after === undefined ? this.#tryShort(asked, range, done) : scan()
    const known = ranges.find(range)
    if (known !== undefined) return this.#showCached(asked, cachedPage(head, known), done)
    const unknown = ranges.unknownPart(range)
    const remember = ranges.expect(unknown)
    this.#scanIndex(asked, unknown, (page) => {
      const scanned = { keys: page.keys.map((key) => head + latin1(key)), done: page.next === undefined }
      remember(page.damaged || page.failed ? undefined : scanned)
      if (unknown === range) return done(page)
      const found = mayWrite() ? ranges.find(range) : undefined
      if (found === undefined) scan()
      else done(cachedPage(head, found))
    })
  }

  /**
   * Most listings without a limit end after a few keys, so they are first tried in the lane of pages. What a long listing
   * finds would flood the cache, so only a try that ends is kept.
   */
  #tryShort(asked: IndexRange, whole: TextRange, done: (page: IndexPage) => void): void {
    const { ranges } = this.#deps
    const [head, range] = [latin1(headOf(asked)), { ...whole, maxRows: limits.quickScanRows }]
    const known = ranges.find(range)
    if (known?.done) return this.#showCached(asked, cachedPage(head, known), done)
    if (known !== undefined) return this.#scanIndex(asked, whole, done)
    const remember = ranges.expect(range)
    this.#scanIndex(asked, range, (page) => {
      const isAll = page.next === undefined && !page.damaged && !page.failed
      remember(isAll ? { keys: page.keys.map((key) => head + latin1(key)), done: true } : undefined)
      if (isAll) done(page)
      else this.#scanIndex(asked, whole, done)
    })
  }

  #showCached({ isAtOnce }: IndexRange, page: IndexPage, done: (page: IndexPage) => void): void {
    if (isAtOnce) done(page)
    else this.#deps.turn.after(() => done(page), true)
  }

  #scanIndex(asked: IndexRange, part: TextRange, done: (page: IndexPage) => void): void {
    const { reverse, maxRows } = part
    const [from, to] = [Buffer.from(part.from, 'latin1'), Buffer.from(part.to, 'latin1')]
    const range = {
      from,
      to,
      reverse,
      quick: maxRows <= limits.quickScanRows,
      maxRows,
      maxBytes: limits.storageScanBytes,
      isWanted: asked.isWanted,
    }
    this.#enqueue(range, (result) =>
      done(result === undefined ? { keys: [], ...FAILED } : this.#indexPage(asked, range, result)),
    )
  }

  /**
   * Rewrites unreadable index rows, which hold nothing but their key. The page still counts as damaged. A key without
   * a row does no harm, because listings check every key.
   */
  #indexPage(asked: IndexRange, range: Bounds, result: ScanResult): IndexPage {
    const { bucket } = asked
    const page = indexPage(headOf(asked).length, range, result)
    if (page.damaged) this.#doubt(range, result)
    if (!page.damaged || asked.build !== undefined || !inOrder(range, result) || !this.#deps.mayWrite())
      return page
    const unreadable = result.rows.filter(({ key, value }) => openRecord(key, value) === 'damaged')
    const healed = unreadable.slice(0, INDEX_ROWS_HEALED).map(({ key }) => {
      const rowKey = makeRowKey(bucket, keyInIndex(bucket, key))
      this.#deps.damage.indexRow(rowKey)
      return { type: 'index', rowKey } as const
    })
    if (healed.length > 0) this.#deps.commits.add(healed, () => {})
    return page
  }

  /** A block may have gone bad since its check. Its keys may be wrong then, so its start is looked at too. */
  #doubt({ from, to, reverse }: Bounds, { rows }: Pick<ScanResult, 'rows'>): void {
    const damaged = rows.find(({ key, value }) => openRecord(key, value) === 'damaged')
    this.#deps.engine.doubt([reverse ? to : from, ...(damaged ? [damaged.key] : [])])
  }

  /** Each read is queued separately, so other scans run in between. One read serves the seeks of several small buckets. */
  buckets(asked: BucketRange, done: (found: FirstKey[] | undefined) => void, isWanted?: IsWanted): void {
    const scan = bucketScan(asked)
    const to = endOfIndex()
    /** By the length of the names, since each length is a run of its own: the rows after the last seek. */
    const ahead = new Map<number, readonly ScanRow[]>()
    const firstKeys = new Map<Uint8Array, Uint8Array>()
    const advance = (row: ScanRow | undefined): void => {
      if (row !== undefined && openRecord(row.key, row.value) === 'damaged') return done(undefined)
      const name = row && bucketInIndex(row.key)
      if (row && name) firstKeys.set(name, keyInIndex(name, row.key))
      const step = scan.next(name)
      if (step.done) return done(step.value.map((bucket) => ({ bucket, key: firstKeys.get(bucket)! })))
      const from = step.value
      const known = ahead.get(from[1]!)?.find(({ key }) => Buffer.compare(key, from) >= 0)
      if (known !== undefined) return advance(known)
      const range = {
        from,
        to,
        quick: true,
        maxRows: BUCKET_ROWS_AHEAD,
        maxBytes: limits.storageScanBytes,
        isWanted,
      }
      this.#enqueue(range, (result) => {
        if (result === undefined || !inOrder(range, result)) return done(undefined)
        if (result.rows.length === 0 && !result.done) return done(undefined)
        // A damaged row may have a wrong key, so no seek may pass over it.
        const damaged = result.rows.findIndex(({ key, value }) => openRecord(key, value) === 'damaged')
        if (damaged >= 0) this.#doubt(range, result)
        ahead.set(from[1]!, damaged < 0 ? result.rows : result.rows.slice(0, damaged))
        advance(result.rows[0])
      })
    }
    advance(undefined)
  }

  records(space: RecordSpace, asked: RecordRange, done: (page: RecordPage) => void): void {
    const range = {
      from: recordKey(space, asked.from),
      to: asked.to === undefined ? endOfRecords(space) : recordKey(space, asked.to),
      // The expiry index is polled.
      quick: space === 'expiry',
      maxRows: asked.maxRows,
      maxBytes: limits.storageScanBytes,
    }
    this.#enqueue(range, (result) => {
      if (result === undefined) done({ records: [], ...FAILED })
      else done(this.#recordPage(range, result, asked.keysOnly === true))
    })
  }

  #recordPage(range: Bounds, result: ScanResult, keysOnly: boolean): RecordPage {
    const { lastCommit } = this.#deps.commits
    const records = result.rows.map(({ key, value }) => {
      if (keysOnly) return { key: engineToRowKey(key), value: NOTHING }
      const payload = openPayload(key, value)
      const durable = payload !== 'damaged' && payload.commit <= lastCommit
      return { key: engineToRowKey(key), value: durable ? payload.value : ('unreadable' as const) }
    })
    const hasUnreadable = records.some(({ value }) => value === 'unreadable')
    return { records, ...pageEnd(range, result, hasUnreadable) }
  }

  #enqueue(range: Waiting['range'] | undefined, done: (result: ScanResult | undefined) => void): void {
    const lane = range?.quick ? this.#quick : this.#long
    if (range === undefined || lane.waiting.length >= limits.storageQueueScans) {
      this.#deps.turn.after(() => done(undefined))
      return
    }
    lane.waiting.push({ range, done })
    this.#deps.threads.startSoon()
  }

  #start(lane: Lane<Waiting>): true {
    const {
      range: { isWanted, ...range },
      done,
    } = lane.waiting.shift()!
    if (!this.#deps.mayRead() || isWanted?.() === false) {
      done(undefined)
      return true
    }
    lane.inFlight++
    const maxRows = Math.min(range.maxRows, limits.storageScanRows)
    const maxBytes = Math.min(range.maxBytes, limits.storageScanBytes)
    this.#deps.engine.scan({ ...range, maxRows, maxBytes }, (error, result) => {
      lane.inFlight--
      this.#deps.damage.scan(error, range.from)
      done(error === undefined ? result : undefined)
      this.#deps.threads.start()
    })
    return true
  }

  #rowPage(range: Bounds, result: ScanResult, done: (page: ScanPage) => void): void {
    const rows: ScannedRow[] = []
    const verify = (index: number) => {
      const { key, value } = result.rows[index]!
      rows.push(this.#verified(engineToRowKey(key), value))
    }
    this.#deps.slices.each('scan', result.rows.length, verify, () => this.#show(range, result, rows, done))
  }

  /**
   * Holds back rows of the batch in flight until it commits. If it fails, so does the page: shown as unreadable, its rows
   * would be taken for damaged ones, and left out of a refill.
   */
  #show(
    range: Bounds,
    result: ScanResult,
    rows: readonly ScannedRow[],
    done: (page: ScanPage) => void,
  ): void {
    const { commits } = this.#deps
    const isDurable = ({ row }: ScannedRow) => row === 'unreadable' || rowCommit(row) <= commits.lastCommit
    const show = () => {
      if (!rows.every(isDurable)) return done({ rows: [], ...FAILED })
      const hasUnreadable = rows.some(({ row }) => row === 'unreadable')
      done({ rows, ...pageEnd(range, result, hasUnreadable) })
    }
    if (commits.inFlight && !rows.every(isDurable)) commits.afterBatch(show)
    else show()
  }

  #verified(rowKey: Uint8Array, row: Uint8Array): ScannedRow {
    if (checkRow(rowKey, row) !== 0) {
      this.#deps.damage.row(rowKey, 'checksum')
      return { rowKey, row: 'unreadable' }
    }
    if ((rowFlags(row) & ROW_FLAGS.INCOMPLETE) !== 0) this.#deps.damage.incompleteRow(rowKey)
    return { rowKey, row }
  }
}

/** Where a page of rows or records goes on, and whether it can be trusted. */
function pageEnd(range: Bounds, result: ScanResult, hasUnreadable: boolean): Omit<ScanPage, 'rows'> {
  const next = nextKey(range, result)
  return {
    next: next === undefined ? undefined : engineToRowKey(next),
    damaged: hasUnreadable || !inOrder(range, result),
    failed: next === undefined && !result.done,
  }
}

/** What the engine keys of the range begin with. */
function headOf({ bucket, build }: IndexRange): Buffer {
  return build === undefined ? indexPrefix(bucket, NOTHING) : entryKey(build)
}

function indexRange(head: string, asked: IndexRange): TextRange {
  const { prefix, start, end, after, reverse = false, maxRows } = asked
  let from = head + latin1(prefix)
  let to = latin1(afterPrefix(Buffer.from(from, 'latin1'))!)
  for (const lower of [start, reverse ? undefined : after && successor(after)])
    if (lower?.length && head + latin1(lower) > from) from = head + latin1(lower)
  for (const upper of [end, reverse ? after : undefined])
    if (upper !== undefined && head + latin1(upper) < to) to = head + latin1(upper)
  return { from, to, reverse, maxRows }
}

function cachedPage({ length }: string, found: FoundKeys): IndexPage {
  const keys = found.keys.map((text) => {
    // A loop is cheaper than a native call for keys of the usual length.
    const key = Buffer.allocUnsafe(text.length - length)
    for (let at = 0; at < key.length; at++) key[at] = text.charCodeAt(length + at)
    return key
  })
  return { keys, next: found.done ? undefined : keys.at(-1), damaged: false, failed: false }
}

function indexPage(headBytes: number, range: Bounds, result: ScanResult): IndexPage {
  const intact = result.rows.filter(({ key, value }) => openRecord(key, value) !== 'damaged')
  const last = result.rows.at(-1)?.key
  const goesOn = nextKey(range, result) !== undefined
  return {
    keys: intact.map(({ key }) => key.subarray(headBytes)),
    next: goesOn && last !== undefined ? last.subarray(headBytes) : undefined,
    damaged: !inOrder(range, result) || intact.length < result.rows.length,
    failed: !goesOn && !result.done,
  }
}

/** The start of the next page. Undefined at the end, or if a damaged key is out of range. */
function nextKey(range: Bounds, result: ScanResult): Buffer | undefined {
  const last = result.rows.at(-1)?.key
  if (result.done || last === undefined) return undefined
  return Buffer.compare(last, range.from) >= 0 && Buffer.compare(last, range.to) < 0
    ? successor(last)
    : undefined
}

function inOrder(range: Bounds, result: ScanResult): boolean {
  const rows = range.reverse ? result.rows.toReversed() : result.rows
  return rows.every(({ key }, index) => {
    const follows =
      index === 0 ? compareShort(key, range.from) >= 0 : compareShort(key, rows[index - 1]!.key) > 0
    return follows && (index < rows.length - 1 || compareShort(key, range.to) < 0)
  })
}

/** Yields an index key, and is given the bucket of the first entry at or after it: undefined at the end of the index. */
type Seeks<Result> = Generator<Uint8Array, Result, Uint8Array | undefined>

/**
 * Finds bucket names by seeking in the key index: one seek per name and at most two per name length, however many
 * keys there are.
 *
 * The index is ordered by [length][bucket][key], so names of one length are a sorted run. The runs are merged into
 * byte order.
 */
export function* bucketScan({ from, to, limit }: BucketRange): Seeks<Uint8Array[]> {
  const heads: Uint8Array[] = []
  for (let length = 1; length <= limits.bucketBytes;) {
    const name = yield startOf(length, from)
    if (name === undefined) break
    if (name.length === length) heads.push(name)
    length = Math.max(length + 1, name.length)
  }
  const names: Uint8Array[] = []
  while (names.length < limit) {
    const name = heads.sort(Buffer.compare).shift()
    if (name === undefined || Buffer.compare(name, to) >= 0) break
    names.push(name)
    const next = yield startOf(name.length, successor(name))
    if (next?.length === name.length) heads.push(next)
  }
  return names
}

/** The index key of the first name of this length at or after `from`. */
function startOf(length: number, from: Uint8Array): Uint8Array {
  const start = indexOfLength(length, from.subarray(0, length))
  return from.length > length ? afterPrefix(start)! : start
}
