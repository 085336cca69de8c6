/**
 * Point reads of rows and records, and the reporting of damage.
 *
 * An engine reads the keys of one getMany in turn, so the cache misses are divided among its threads
 * (read-threads.ts). Together these lookups hold a few megabytes, judged by recent row sizes. Large rows may follow
 * small ones, so the largest row of each bucket bounds them too (row-bounds.ts). Every row is verified against its key.
 * If a lookup of many keys fails, each is retried alone, so that a damaged block hides only its own rows.
 *
 * A read that finds a row of the batch in flight waits for that batch, because it may still fail.
 */

import { latin1 } from '../../../common/encoding/bytes.js'
import { limits } from '../../../common/limits.js'
import { checkRow, rowCommit } from '../../../kernel/index.js'
import type { Clock } from '../../../ports/clock.js'
import type { EngineError } from '../../../ports/engine.js'
import type { Log } from '../../../ports/log.js'
import type { CommitQueue } from './commit-queue.js'
import { engineToRowKey, isTreePage, openPayload, rowKeyToEngine } from './format.js'
import type { OwnedEngine } from './owned-engine.js'
import type { Lane, ReadThreads } from './read-threads.js'
import { placeOf, type RowBounds } from './row-bounds.js'
import { hashOf, type RowCache } from './row-cache.js'
import type { GuardListener, GuardStats, IsWanted, ReadLane, RecordRead, RowRead, Turn } from './types.js'
import type { WriteBuffer } from './write-buffer.js'

interface RowRequest {
  readonly rowKeys: readonly Uint8Array[]
  readonly rows: RowRead[]
  left: number
  isDamaged: boolean
  readonly done: RowsRead
  readonly isWanted: IsWanted | undefined
  readonly lane: Lane<Miss>
  /** Whether the rows from the engine go into the cache. */
  isCached: boolean
}

/** `isDamaged`: a row is unreadable because it is corrupt, not for a reason that may pass. */
export type RowsRead = (rows: readonly RowRead[], isDamaged: boolean) => void

/** One key of a request that was not in memory. */
interface Miss {
  readonly asked: RowRequest
  readonly slot: number
  /** Looked up alone, after a shared lookup failed. */
  readonly alone: boolean
}

/** One getMany in flight. */
interface Lookup {
  readonly misses: readonly Miss[]
  /** Its share of the rows and bytes of a full lookup, up to 1. */
  readonly load: number
  /** The index of each miss in the result. Duplicate keys are fetched once. */
  readonly places: readonly number[]
  /** Keys written since the lookup began. Their results are stale and must not be cached. */
  invalidated: Set<string> | undefined
}

interface ReadQueueDeps {
  readonly bounds: RowBounds
  readonly engine: OwnedEngine
  readonly threads: ReadThreads
  readonly turn: Turn
  readonly cache: RowCache
  /** Rows acknowledged from memory, newer than what the disk has. */
  readonly buffer: WriteBuffer | undefined
  readonly commits: CommitQueue
  readonly damage: DamageLog
  readonly stats: GuardStats
  /** False until the directory has been assessed, and while fenced without read-only access. */
  mayRead(): boolean
}

/** The weight of a new sample in the averages. */
const WEIGHT = 1 / 8
/** The initial estimate is high, so the first lookups are small. */
const FIRST_ROW_BYTES = 512 * 1024
/** A lookup of a page holds its thread for about this many reads of the disk at most. */
const BULK_READS = 8
/** While this many rows wait for each thread, dividing a page only costs CPU time. A lookup then takes as many of one page. */
const QUEUED_PAGE_ROWS = 32
/** A full cache takes the rows of one page in this many. So hot pages get in, and cold ones evict and cost little. */
const PAGES_PER_CACHED = 8
const BLOCK_BYTES = 4096
/** Bounds a lookup whose keys, against expectation, all have rows on the disk. */
const LEAST_DISK_SHARE = 1 / 12
/** The share of the threads that jobs may take. */
const JOB_SHARE = 1 / 2

export class ReadQueue {
  readonly #deps: ReadQueueDeps
  /** Moving average of the row size. */
  #rowBytes = FIRST_ROW_BYTES
  /** Moving average of the share of keys that have a row. */
  #foundShare = 1
  /** The pages that have missed a full cache. */
  #coldPages = 0
  readonly #lookups: Lookup[] = []
  readonly #lanes: Readonly<Record<ReadLane, Lane<Miss>>>

  constructor(deps: ReadQueueDeps) {
    this.#deps = deps
    const start = (lane: Lane<Miss>) => this.#startNext(lane)
    this.#lanes = {
      get: deps.threads.lane(limits.storageLookups, 1, start),
      page: deps.threads.lane(1, 1, start),
      job: deps.threads.lane(1, JOB_SHARE, start),
    }
  }

  read(rowKeys: readonly Uint8Array[], done: RowsRead, isWanted: IsWanted | undefined, kind: ReadLane): void {
    const rows = new Array<RowRead>(rowKeys.length)
    const lane = this.#lanes[kind]
    const asked: RowRequest = {
      rowKeys,
      rows,
      left: 0,
      isDamaged: false,
      done,
      isWanted,
      lane,
      isCached: true,
    }
    for (let slot = 0; slot < rowKeys.length; slot++) {
      const cached = this.#deps.buffer?.get(rowKeys[slot]!) ?? this.#deps.cache.get(rowKeys[slot]!)
      // A missing row is assigned too, since `map` and `every` in the callers skip the holes of an array.
      rows[slot] = cached === 'absent' ? undefined : cached
      if (cached === undefined) this.#miss({ asked, slot, alone: false })
      else this.#deps.stats.cacheHits++
    }
    if (asked.left === 0) return this.#deps.turn.after(() => done(rows, false))
    if (kind === 'page' && this.#deps.cache.isFull)
      asked.isCached = ++this.#coldPages % PAGES_PER_CACHED === 0
    this.#deps.threads.startSoon()
  }

  /** Keeps lookups in flight from caching an older row for a key that was just committed. */
  invalidate(rowKey: Uint8Array): void {
    const name = this.#lookups.length > 0 ? latin1(rowKey) : ''
    for (const lookup of this.#lookups) {
      lookup.invalidated ??= new Set()
      lookup.invalidated.add(name)
    }
  }

  #miss(miss: Miss): void {
    miss.asked.left++
    const { waiting } = miss.asked.lane
    if (waiting.length < limits.storageQueueReads) waiting.push(miss)
    else this.#deps.turn.after(() => this.#answer(miss, 'unreadable'))
    this.#count()
  }

  #count(): void {
    const { get, page, job } = this.#lanes
    const inBulk = page.waiting.length + job.waiting.length
    this.#deps.stats.queuedReads = get.waiting.length + inBulk
    this.#deps.stats.backlogReads = get.waiting.length + Math.ceil(inBulk / BULK_READS)
  }

  #startNext(lane: Lane<Miss>): boolean {
    const { get, page, job } = this.#lanes
    // A lane that waits for memory would never get enough of it, if the others took what is set free.
    if (lane.inFlight > 0 && (isStarved(get) || isStarved(page) || isStarved(job))) return false
    const { count, load } = this.#nextLookup(lane)
    const misses = lane.waiting
      .splice(0, count)
      .filter((miss) => !this.#answerFromMemory(miss) && !this.#dropIfUnwanted(miss))
    this.#count()
    if (misses.length > 0) this.#start(lane, misses, load)
    return count > 0
  }

  /** The row may have been fetched or written while this miss waited. */
  #answerFromMemory(miss: Miss): boolean {
    const { buffer, cache } = this.#deps
    const rowKey = miss.asked.rowKeys[miss.slot]!
    const row = buffer?.get(rowKey) ?? cache.get(rowKey)
    if (row !== undefined) this.#answer(miss, row === 'absent' ? undefined : row)
    return row !== undefined
  }

  #dropIfUnwanted(miss: Miss): boolean {
    const isDropped = miss.asked.isWanted?.(miss.slot) === false
    if (isDropped) this.#answer(miss, 'unreadable')
    return isDropped
  }

  /** How many of the waiting misses the next getMany takes. None while those in flight take all the memory. */
  #nextLookup(lane: Lane<Miss>): { count: number; load: number } {
    const { bounds, engine } = this.#deps
    const isGet = lane === this.#lanes.get
    let [free, open] = [limits.storageLookups as number, lane.waiting.length]
    for (const { misses, load } of this.#lookups) {
      free -= load
      if (misses[0]!.asked.lane === lane) open += misses.length
    }
    // New keys, as in an import, cost the disk nothing, so it takes more of them to be worth a thread.
    const diskShare = engine.filtersKeys ? Math.max(LEAST_DISK_SHARE, this.#foundShare) : 1
    const evenRows = Math.max(
      Math.round(limits.storageLookupLeastRows / diskShare),
      open / engine.readThreads,
    )
    // A job has only its share of the threads, and an engine with one thread pays for each lookup, not for each key.
    const isShort = lane === this.#lanes.page && engine.readThreads > 1
    const rows = isShort ? Math.min(evenRows, BULK_READS) : evenRows
    const isQueued = isShort && lane.waiting.length >= QUEUED_PAGE_ROWS * engine.readThreads
    const pageRows = isQueued ? QUEUED_PAGE_ROWS : rows
    const first = lane.waiting[0]?.asked
    let [count, load, reads, lastPlace] = [0, 0, 0, -1]
    for (const { asked, slot, alone } of lane.waiting) {
      const rowKey = asked.rowKeys[slot]!
      const bound = bounds.of(rowKey) ?? Number.POSITIVE_INFINITY
      const usualBytes = Math.min(bound, this.#rowBytes)
      // A large row that nobody asks for must not slow the gets of its bucket.
      const mostBytes = isGet ? Math.min(bound, bounds.seenBytes) : bounds.inBulk(rowKey)
      const added = loadOf(usualBytes, mostBytes)
      // Two threads would both read the block that neighbours share.
      const isNeighbour = !isGet && placeOf(rowKey) === lastPlace
      const isFull = isNeighbour ? reads >= BULK_READS : count >= (asked === first ? pageRows : rows)
      if (count > 0 && (isFull || alone || load + added > 1)) break
      if (load + added > free) return { count: 0, load: 0 }
      count++
      load += added
      reads += isNeighbour ? Math.min(1, Math.max(1 / BULK_READS, usualBytes / BLOCK_BYTES)) : 1
      lastPlace = placeOf(rowKey)
      // Few large rows fit into memory, so each needs a thread of its own.
      if (alone || (load + added) * engine.readThreads > limits.storageLookups) break
    }
    return { count, load }
  }

  #start(lane: Lane<Miss>, misses: readonly Miss[], load: number): void {
    if (!this.#deps.mayRead()) {
      for (const miss of misses) this.#answer(miss, 'unreadable')
      return
    }
    const keys: Uint8Array[] = []
    const places = placesOf(misses, keys)
    const lookup: Lookup = { misses, load, places, invalidated: undefined }
    this.#lookups.push(lookup)
    lane.inFlight++
    this.#deps.engine.getMany(keys, (error, values) => {
      this.#lookups.splice(this.#lookups.indexOf(lookup), 1)
      lane.inFlight--
      if (error === undefined) this.#found(lookup, values)
      else this.#lookupFailed(lookup, error)
      this.#deps.threads.start()
    })
  }

  #found(lookup: Lookup, values: readonly (Uint8Array | undefined)[]): void {
    for (const value of values) {
      this.#rowBytes += WEIGHT * ((value?.length ?? 0) - this.#rowBytes)
      this.#foundShare += WEIGHT * (Number(value !== undefined) - this.#foundShare)
      this.#deps.bounds.saw(value?.length ?? 0)
    }
    for (let index = 0; index < lookup.misses.length; index++) {
      this.#check(lookup, lookup.misses[index]!, values[lookup.places[index]!])
    }
  }

  #lookupFailed(lookup: Lookup, error: EngineError): void {
    if (lookup.misses.length > 1 && error.kind !== 'closed') {
      lookup.misses[0]!.asked.lane.waiting.unshift(...lookup.misses.map((miss) => ({ ...miss, alone: true })))
      return
    }
    for (const miss of lookup.misses) {
      miss.asked.isDamaged ||= error.kind === 'corrupt'
      if (error.kind !== 'closed') this.#deps.damage.row(miss.asked.rowKeys[miss.slot]!, error.message)
      this.#answer(miss, 'unreadable')
    }
  }

  #check(lookup: Lookup, miss: Miss, row: Uint8Array | undefined): void {
    const rowKey = miss.asked.rowKeys[miss.slot]!
    const isCurrent = lookup.invalidated?.has(latin1(rowKey)) !== true
    if (row === undefined) {
      if (isCurrent && miss.asked.lane === this.#lanes.get) this.#deps.cache.setAbsent(rowKey)
      this.#answer(miss, undefined)
    } else if (checkRow(rowKey, row) !== 0) {
      miss.asked.isDamaged = true
      this.#deps.damage.row(rowKey, 'checksum')
      this.#answer(miss, 'unreadable')
    } else if (rowCommit(row) > this.#deps.commits.lastCommit) {
      this.#uncommitted(miss)
    } else {
      if (isCurrent && miss.asked.isCached) this.#deps.cache.set(rowKey, row)
      this.#answer(miss, row)
    }
  }

  /** Handles a row whose batch is in flight or has failed. */
  #uncommitted(miss: Miss): void {
    const { commits, buffer } = this.#deps
    const held = buffer?.get(miss.asked.rowKeys[miss.slot]!)
    if (held !== undefined) {
      this.#answer(miss, held === 'absent' ? undefined : held)
      return
    }
    if (!commits.inFlight) {
      this.#answer(miss, 'unreadable')
      return
    }
    commits.afterBatch(() => {
      miss.asked.lane.waiting.push(miss)
      this.#deps.threads.startSoon()
    })
  }

  #answer(miss: Miss, row: RowRead): void {
    const { asked, slot } = miss
    asked.rows[slot] = row
    this.#deps.stats.rowsRead++
    if (--asked.left === 0) asked.done(asked.rows, asked.isDamaged)
  }
}

/** The share of a full lookup that a row takes. */
function loadOf(usualBytes: number, mostBytes: number): number {
  const ofBytes = Math.max(usualBytes / limits.storageLookupBytes, mostBytes / limits.storageLookupMostBytes)
  return Math.min(1, Math.max(1 / limits.storageLookupRows, ofBytes))
}

function isStarved({ inFlight, waiting }: Lane<Miss>): boolean {
  return inFlight === 0 && waiting.length > 0
}

/** Appends each distinct key to `keys`, and returns the index for each miss. */
function placesOf(misses: readonly Miss[], keys: Uint8Array[]): number[] {
  const known = new Map<number, number>()
  return misses.map(({ asked, slot }) => {
    const rowKey = asked.rowKeys[slot]!
    const hash = hashOf(rowKey, 0, rowKey.length, 0)
    const place = known.get(hash)
    if (place !== undefined && Buffer.compare(engineToRowKey(keys[place]!), rowKey) === 0) return place
    known.set(hash, keys.length)
    return keys.push(rowKeyToEngine(rowKey)) - 1
  })
}

const DAMAGE_LOG_MS = 1_000

/**
 * Counts, logs and reports damaged rows. It logs at most one line a second, because a damaged table has many rows. It
 * never logs a key.
 */
export class DamageLog {
  readonly #clock: Clock
  readonly #log: Log
  readonly #stats: GuardStats
  readonly #listener: GuardListener
  readonly #cache: RowCache
  #loggedMs = Number.NEGATIVE_INFINITY

  constructor(clock: Clock, log: Log, stats: GuardStats, listener: GuardListener, cache: RowCache) {
    this.#cache = cache
    this.#clock = clock
    this.#log = log
    this.#stats = stats
    this.#listener = listener
  }

  /** The row, or the block that holds it, is corrupt. A cached copy would keep it from being written anew. */
  row(rowKey: Uint8Array, reason: string): void {
    this.#cache.delete(rowKey)
    this.#found(rowKey, reason)
    this.#listener.unreadable?.(rowKey)
  }

  /** The row is intact, but may lack versions. Its damage was counted when it was found. */
  incompleteRow(rowKey: Uint8Array): void {
    this.#listener.incomplete?.(rowKey)
  }

  /** The caller rewrites the index row. */
  indexRow(rowKey: Uint8Array): void {
    this.#found(rowKey, 'its index row')
  }

  /** Records the outcome of a scan. All scans fail while a table is damaged. */
  scan(error: EngineError | undefined, from: Uint8Array): void {
    if (error === undefined) this.#stats.tablesDamaged = 0
    else if (error.kind === 'corrupt') this.#stats.tablesDamaged = 1
    if (error !== undefined && error.kind !== 'closed') this.#found(from, error.message)
  }

  #found(rowKey: Uint8Array, reason: string): void {
    this.#stats.rowsDamaged++
    const now = this.#clock.monotonicMs()
    if (now - this.#loggedMs < DAMAGE_LOG_MS) return
    this.#loggedMs = now
    const hashBits = Buffer.from(rowKey.subarray(0, 2)).toString('hex')
    this.#log.error('storage-row-unreadable', { hashBits, reason, total: this.#stats.rowsDamaged })
  }
}

interface RecordReadsDeps {
  readonly bounds: RowBounds
  readonly engine: OwnedEngine
  readonly threads: ReadThreads
  readonly commits: CommitQueue
  readonly turn: Turn
  mayRead(): boolean
}

/** `why` explains `damaged` and `unreadable`. */
type RecordCallback = (value: RecordRead, why?: string) => void

interface RecordRequest {
  readonly key: Uint8Array
  readonly done: RecordCallback
  readonly lane: Lane<RecordRequest>
}

/**
 * Reads records by their engine key. The reads of a turn share one lookup, unless records may be large. Those of jobs
 * are divided among the threads.
 */
export class RecordReads {
  readonly #deps: RecordReadsDeps
  readonly #get: Lane<RecordRequest>
  readonly #job: Lane<RecordRequest>
  #waiting = 0
  /** Records that the engine is looking up. */
  #inFlight = 0

  constructor(deps: RecordReadsDeps) {
    this.#deps = deps
    const start = (lane: Lane<RecordRequest>) => this.#startNext(lane)
    this.#get = deps.threads.lane(1, 1, start)
    this.#job = deps.threads.lane(1, JOB_SHARE, start)
  }

  /** `done` never runs within the call. */
  read(key: Uint8Array, done: RecordCallback, kind: ReadLane = 'get'): void {
    if (this.#waiting >= limits.storageQueueReads) {
      this.#deps.turn.after(() => done('unreadable'))
      return
    }
    this.#waiting++
    const lane = kind === 'job' ? this.#job : this.#get
    lane.waiting.push({ key, done, lane })
    this.#deps.threads.startSoon()
  }

  #startNext(lane: Lane<RecordRequest>): boolean {
    const { bounds, engine } = this.#deps
    const fitting = Math.max(1, Math.floor(limits.storageLookupMostBytes / bounds.seenBytes))
    const wanted = Math.max(limits.storageLookupLeastRows * engine.readThreads, this.#waiting)
    const share = lane === this.#job ? Math.ceil(Math.min(wanted, fitting) / engine.readThreads) : fitting
    const asked = lane.waiting.splice(0, Math.min(share, fitting - this.#inFlight, limits.storageLookupRows))
    if (asked.length > 0) this.#lookUp(asked)
    return asked.length > 0
  }

  #lookUp(asked: readonly RecordRequest[]): void {
    if (!this.#deps.mayRead()) {
      for (const one of asked) this.#answer(one, 'unreadable')
      return
    }
    const { lane } = asked[0]!
    this.#inFlight += asked.length
    lane.inFlight++
    this.#deps.engine.getMany(
      asked.map(({ key }) => key),
      (error, values) => {
        this.#inFlight -= asked.length
        lane.inFlight--
        this.#deps.threads.startSoon()
        if (error !== undefined) this.#lookupFailed(asked, error)
        else for (let index = 0; index < asked.length; index++) this.#show(asked[index]!, values[index])
      },
      // Tree pages are all read once, at startup, and would only fill the engine's cache.
      asked.every(({ key }) => isTreePage(key)),
    )
  }

  /** Retries each key alone, so that a damaged block hides only its own records. */
  #lookupFailed(asked: readonly RecordRequest[], error: EngineError): void {
    if (asked.length > 1 && error.kind !== 'closed') for (const one of asked) this.#lookUp([one])
    else
      for (const one of asked)
        this.#answer(one, error.kind === 'corrupt' ? 'damaged' : 'unreadable', error.message)
  }

  #show(one: RecordRequest, record: Uint8Array | undefined): void {
    this.#deps.bounds.saw(record?.length ?? 0)
    const payload = record === undefined ? undefined : openPayload(one.key, record)
    if (payload === undefined) this.#answer(one, undefined)
    else if (payload === 'damaged') this.#answer(one, 'damaged', 'its checksum is wrong')
    else if (payload.commit <= this.#deps.commits.lastCommit) this.#answer(one, payload.value)
    else if (this.#deps.commits.inFlight) this.#deps.commits.afterBatch(() => this.#lookUp([one]))
    else this.#answer(one, 'unreadable')
  }

  #answer({ done }: RecordRequest, value: RecordRead, why?: string): void {
    this.#waiting--
    done(value, why)
  }
}
