/**
 * The storage guard is a node's only way to its storage. It does not trust the engine, and it guarantees:
 *
 * - A write is acknowledged once it is durable in the configured mode, and no read sees it earlier. (In `buffered`
 *   mode a row counts once it is in memory.)
 * - A read returns the row that was written. A row that cannot be trusted is `unreadable`, never missing.
 * - After a failed write nothing is written until the engine has been reopened and checked, under a new incarnation.
 * - A directory that has lost acknowledged writes reports this when it opens. A guard that finds a loss later is
 *   *spent*: it serves nothing more, so that no state which was derived from the lost rows reaches the disk or a client.
 *
 * For callers: completions never run within the call, unless a scan asks for that. Writes take effect in call order, and a read issued after a
 * write's completion sees it. A row passed to `write` belongs to the guard, which seals it in place (only commit
 * number and checksum change). Returned rows are shared with the cache. Never modify either kind. Do not pass a small
 * view of a large buffer, which the cache would keep alive.
 */

import { limits } from '../../../common/limits.js'
import type {
  BatchOperation,
  Completion,
  Engine,
  EngineError,
  ScrubStep,
  ScrubTarget,
  TableHealth,
} from '../../../ports/engine.js'
import type { Log } from '../../../ports/log.js'
import type { Scheduler } from '../../../ports/scheduler.js'
import type { RowMemory } from '../../../protocol/replica/row-memory.js'
import type { BucketRange } from '../../../wire/messages.js'
import { Slices } from '../slices.js'
import { CommitQueue, type InFlightBatch, type RecordedPosition, WatermarkWriter } from './commit-queue.js'
import { DatabaseSize } from './database-size.js'
import { holdsData, recordKey, rowKeyToEngine, systemKey } from './format.js'
import { FreeSpace } from './free-space.js'
import { LiveKeys } from './live-keys.js'
import { openStorage, rowKeysOf } from './opening.js'
import { OwnedEngine } from './owned-engine.js'
import { RangeCache } from './range-cache.js'
import { DamageLog, ReadQueue, RecordReads, type RowsRead } from './read-queue.js'
import { ReadThreads } from './read-threads.js'
import { type CommitState, checkMark, Recovery, TABLE_REPAIR } from './recovery.js'
import { RowBounds } from './row-bounds.js'
import { type CacheEntry, RowCache } from './row-cache.js'
import { ScanQueue } from './scan-queue.js'
import {
  type FirstKey,
  type GuardListener,
  type GuardOptions,
  type GuardPorts,
  type GuardState,
  type GuardStats,
  type IndexPage,
  type IndexRange,
  type IsWanted,
  type Lost,
  type OpenFailure,
  type OpenReport,
  type ReadLane,
  type RecordPage,
  type RecordRange,
  type RecordRead,
  type RecordSpace,
  type ReopenReport,
  type RowRange,
  type RowRead,
  type ScanPage,
  StorageFault,
  type StorageFaultKind,
  type Turn,
  type WriteOperation,
} from './types.js'
import { ALREADY_ACKNOWLEDGED, WriteBuffer } from './write-buffer.js'

const READ_AGAIN_MS = 100
/** The caches of ranges, as shares of the row cache. Together they take a sixteenth. */
const RANGE_CACHE_SHARE = 3 / 64
const LIVE_KEYS_SHARE = 1 / 64
/** Packed ranges save far more work for each byte than rows do. But they lie in V8's heap, so they are capped. */
const PACKED_RANGES = { share: 1 / 8, mostBytes: 32 * 1024 * 1024 }

export class StorageGuard {
  readonly stats: GuardStats
  /** Time slices for the node's background work, including scans. */
  readonly slices: Slices
  /** Bytes of admitted writes that have not finished yet. See `reserveBytes`. */
  reservedBytes = 0
  /** Sizes lookups. Call its `resume` after `open`, and tell it of large records that were stored before this start. */
  readonly bounds = new RowBounds()
  readonly size: DatabaseSize
  readonly #isUnsynced: boolean
  readonly #ports: GuardPorts
  readonly #listener: GuardListener
  readonly #turn: TurnQueue
  readonly #engine: OwnedEngine
  readonly #cache: RowCache
  readonly #liveKeys: LiveKeys
  /** All caches of index rows. They hear of the same events. */
  readonly #keyCaches: readonly Pick<RangeCache, 'committed' | 'clear'>[]
  /** In the modes `buffered` and `memory` only. */
  readonly #buffer: WriteBuffer | undefined
  readonly #commits: CommitQueue
  readonly #reads: ReadQueue
  readonly #scans: ScanQueue
  readonly #records: RecordReads
  readonly #watermark: WatermarkWriter
  readonly #freeSpace: FreeSpace
  readonly #recovery: Recovery
  readonly #outlasts: NonNullable<GuardOptions['outlasts']>
  /** The latest values of the node's records that must outlast a loss, by name. */
  readonly #keptRecords = new Map<string, Uint8Array | undefined>()
  #state: GuardState = 'closed'
  #isSpent = false
  #markChecks = 0
  #isSealed = false
  #epoch = { boot: 0, incarnation: '', lost: 'nothing' as Lost }
  #health: TableHealth | undefined
  #readFailure: string | undefined
  #failedFlight: InFlightBatch | undefined
  #whenClosed: (() => void)[] = []

  /** `stats`: those of the spent guard that this one follows. */
  constructor(ports: GuardPorts, options: GuardOptions, listener: GuardListener, stats = newStats()) {
    const { scheduler, sideFile, space, log, random, clock } = ports
    const { bounds } = this
    this.stats = stats
    this.#outlasts = options.outlasts ?? (() => false)
    this.#ports = ports
    this.#listener = listener
    const turn = new TurnQueue(scheduler)
    const slices = new Slices(clock, scheduler)
    const stuck = () => reportStuck(ports.engine, log, listener)
    const engine = new OwnedEngine({ engine: ports.engine, clock, turn, scheduler, stuck })
    this.#isUnsynced = options.durability === 'os'
    const cache = new RowCache(options.cacheBytes)
    const packedBytes = Math.min(options.cacheBytes * PACKED_RANGES.share, PACKED_RANGES.mostBytes)
    const ranges = new RangeCache(options.cacheBytes * RANGE_CACHE_SHARE, packedBytes)
    const isBuffered = options.durability === 'buffered' || options.durability === 'memory'
    const buffer = isBuffered ? new WriteBuffer(stats) : undefined
    const mayRead = () => this.#mayRead()
    const mayWrite = () => this.#state === 'open'
    const damage = new DamageLog(clock, log, stats, listener, cache)
    const commits = new CommitQueue({
      engine,
      turn,
      stats,
      clock,
      scheduler,
      bounds,
      sync: options.durability !== 'os',
      checkMark: ports.engine.comparesInBatch ? (done) => done(undefined) : (done) => this.#checkMark(done),
      committed: (flight, batch) => this.#committed(flight, batch),
      failed: (error, flight) => this.#failed(error, flight),
    })
    this.slices = slices
    this.size = new DatabaseSize(ports.engine, scheduler)
    this.#turn = turn
    this.#engine = engine
    this.#cache = cache
    this.#liveKeys = new LiveKeys(options.cacheBytes * LIVE_KEYS_SHARE, clock)
    this.#keyCaches = [ranges, this.#liveKeys]
    this.#buffer = buffer
    this.#commits = commits
    const reading = { engine, threads: new ReadThreads(engine, turn), turn, commits, bounds, damage, mayRead }
    this.#reads = new ReadQueue({ ...reading, cache, buffer, stats })
    this.#scans = new ScanQueue({ ...reading, slices, ranges, liveKeys: this.#liveKeys, mayWrite })
    this.#records = new RecordReads(reading)
    this.#watermark = new WatermarkWriter({
      sideFile,
      scheduler,
      position: () => this.#position(),
      failed: (error) => this.#fence(error),
    })
    this.#freeSpace = new FreeSpace({
      space,
      clock,
      scheduler,
      log,
      stats,
      minFreeBytes: options.minFreeBytes,
    })
    this.#recovery = new Recovery({
      engine,
      random,
      scheduler,
      clock,
      log,
      watermark: this.#watermark,
      freeSpace: this.#freeSpace,
      commitState: () => this.#commitState(),
      reopened: (report, lastCommit) => this.#reopened(report, lastCommit),
    })
    this.#listenTo(ports, damage)
  }

  #listenTo({ engine, log }: GuardPorts, damage: DamageLog): void {
    engine.onBroken?.((error) => {
      if (this.#state === 'open') this.#fence(error)
    })
    engine.onDamage?.((error) => damage.scan(error, new Uint8Array(0)))
    engine.onTrouble?.((reason) => {
      if (reason === null) log.info('storage-compacts-again')
      else log.warn('storage-not-compacted', { reason })
    })
  }

  get state(): GuardState {
    return this.#state
  }

  /** Building new rows in this memory saves a copy into the cache. */
  get rowMemory(): RowMemory {
    return this.#cache
  }

  /** 16 hex digits; valid once `open` has reported. */
  get incarnation(): string {
    return this.#epoch.incarnation
  }

  get boot(): number {
    return this.#epoch.boot
  }

  /** Opens the directory and checks it for lost writes. The guard must be `closed`. */
  open(done: (failure: OpenFailure | undefined, report: OpenReport | undefined) => void): void {
    if (this.#state !== 'closed') throw new Error(`the storage is ${this.#state}`)
    this.#state = 'opening'
    this.#isSealed = false
    const { sideFile, random } = this.#ports
    const deps = {
      engine: this.#engine,
      sideFile,
      watermark: this.#watermark,
      freeSpace: this.#freeSpace,
      random,
      buffered: this.isBuffered,
      unsynced: this.#isUnsynced,
    }
    openStorage(deps, (failure, report) => {
      if (report === undefined) this.#notOpened(() => done(failure, undefined))
      else this.#freeSpace.start(() => this.#opened(report, done))
    })
  }

  /** Records in the side file that this node has peers. A database that has lost its tail may have forgotten them. */
  sharedWithOthers(): void {
    if (this.#state === 'open') this.#watermark.share()
  }

  /** Call once the node has durably recorded a data loss, so that later starts do not report it again. */
  lossRecorded(): void {
    this.#epoch = { ...this.#epoch, lost: 'nothing' }
    if (this.#state === 'open') this.#watermark.follow()
  }

  /** Removes damaged tables. Storage is fenced meanwhile. Unreadable rows are lost here, and the reopen report says so. */
  repair(): void {
    if (this.#state === 'open' && this.#engine.canRepair) this.#fence(TABLE_REPAIR)
  }

  /** The writes that store again what must outlast this loss. */
  recordsToKeep(lost: Lost): WriteOperation[] {
    return [...this.#keptRecords].flatMap(([name, value]) =>
      this.#outlasts(name, lost) ? { type: 'system', name, value, syncs: true } : [],
    )
  }

  #keepRecord(name: string, value: Uint8Array | undefined): void {
    if (this.#outlasts(name, 'everything')) this.#keptRecords.set(name, value)
  }

  /** As of the last `checkHealth`. Undefined if the engine has no tables. */
  get health(): TableHealth | undefined {
    return this.#health
  }

  /** Asks the engine. Call it regularly. */
  checkHealth(): void {
    if (this.#readFailure !== undefined) this.probeRead()
    if (this.#state === 'open' && this.#markChecks === 0)
      this.#checkMark((error) => error?.kind === 'corrupt' && this.#state === 'open' && this.#fence(error))
    const health = this.#state === 'open' ? this.#engine.health() : undefined
    if (health === undefined) return
    this.#health = health
    this.stats.tablesDamaged = health.isDamaged ? 1 : 0
  }

  #checkMark(done: (error: EngineError | undefined) => void): void {
    if (!this.#ports.engine.mayGoBack) return done(undefined)
    this.#markChecks++
    checkMark(this.#engine, this.lastCommit, (error) => {
      this.#markChecks--
      done(error)
    })
  }

  /** See `Engine.scrub`. Only while `health` is defined. */
  scrub(target: ScrubTarget, done: Completion<ScrubStep>): void {
    this.#engine.scrub(target, done)
  }

  /** True while rows are refused because the engine cannot compact. It would soon stop all writes, and a repair needs some. */
  get isClogged(): boolean {
    const health = this.#health
    return (
      health !== undefined &&
      health.level0Tables >= limits.level0Tables &&
      (health.isFailing || health.isDamaged)
    )
  }

  /** Commits queued writes and closes, cleanly if nothing failed. May be called in any state. */
  close(done: () => void): void {
    this.#whenClosed.push(done)
    if (this.#whenClosed.length > 1 || this.#state === 'opening') return
    this.#beginClose()
  }

  /**
   * Returns the last acknowledged row if it is in memory, or `absent` if there is known to be none. Otherwise use `read`.
   * `isLeaving` says that the row is about to be replaced.
   */
  readCached(rowKey: Uint8Array, isLeaving = false): Uint8Array | 'absent' | undefined {
    const row = this.#buffer?.get(rowKey) ?? this.#cache.get(rowKey, isLeaving)
    if (row !== undefined) this.stats.cacheHits++
    return row
  }

  /** Like `readCached`, without the cost of a row key. It finds most of those rows. */
  cachedEntry(bucket: Uint8Array, key: Uint8Array): CacheEntry | undefined {
    const entry = this.#buffer?.isEmpty === false ? undefined : this.#cache.entryOf(bucket, key)
    if (entry !== undefined) this.stats.cacheHits++
    return entry
  }

  /** Returns one result per key. The reads of a turn share lookups in the engine. */
  read(rowKeys: readonly Uint8Array[], done: RowsRead, isWanted?: IsWanted, lane: ReadLane = 'get'): void {
    this.#reads.read(rowKeys, done, isWanted, lane)
  }

  /** The most keys of any buckets for one `read`, which holds all its rows in memory. */
  get rowsAtOnce(): number {
    const bytes = limits.storageLookups * limits.storageLookupMostBytes
    return Math.max(1, Math.floor(bytes / this.bounds.inBulk()))
  }

  /**
   * Reads one of the node's own records. Only a damaged one is `unreadable`, and may be written over. After any other
   * failure the read is repeated, until the storage closes and takes no more writes.
   */
  readSystem(name: string, done: (value: RowRead) => void, failures = 0): void {
    this.readSystemOnce(name, (value, reason) => {
      if (value !== 'unreadable') return done(value === 'damaged' ? 'unreadable' : value)
      if (this.#writeGate() === 'closed') return done(value)
      const { log, scheduler } = this.#ports
      if (failures === 0 && reason !== undefined)
        log.warn('storage-record-not-read', { record: name, reason })
      scheduler.after(READ_AGAIN_MS, () => this.readSystem(name, done, failures + 1))
    })
  }

  /** For callers that cannot wait. `why` explains `damaged` and `unreadable`. */
  readSystemOnce(name: string, done: (value: RecordRead, why?: string) => void): void {
    this.#records.read(systemKey(name), (value, why) => {
      if (typeof value === 'object' && !this.#keptRecords.has(name)) this.#keepRecord(name, value)
      done(value, why)
    })
  }

  /** Reads a fallback record, a hint or a page of the hash trees. */
  readRecord(
    space: RecordSpace,
    key: Uint8Array,
    done: (value: RecordRead) => void,
    lane: ReadLane = 'job',
  ): void {
    this.#records.read(recordKey(space, key), done, lane)
  }

  /** About how long a write to the disk takes now; 0 if unknown. */
  get batchMs(): number {
    return this.#commits.batchMs
  }

  /** How long the disk has been stalled, or 0. */
  get stalledMs(): number {
    return this.#commits.stalledMs || this.#engine.readsStalledMs
  }

  /** The process has just stood still. The disk may have finished its work meanwhile, so that time is no stall. */
  paused(forMs: number): void {
    this.#commits.stoodStill(forMs)
    this.#engine.stoodStill(forMs)
  }

  /** Which measurement of the disk fails, and why. */
  get unmeasured(): string | undefined {
    return this.#state === 'open' ? (this.#freeSpace.failure ?? this.#readFailure) : undefined
  }

  /** What a stalled disk has not finished. */
  get stalledIn(): 'read' | 'write' {
    return this.#commits.stalledMs > 0 ? 'write' : 'read'
  }

  get areReadsStalled(): boolean {
    return this.#engine.readsStalledMs > 0
  }

  get isWriting(): boolean {
    return this.#commits.busy
  }

  /** About how long a read of the disk takes now; 0 if unknown. */
  get readMs(): number {
    return this.#engine.readMs
  }

  /** Gives `readMs` a sample, unless other reads do. A scan would pass Bloom filters, but can take seconds among deleted rows. */
  probeRead(): void {
    if (this.#state === 'open' && !this.#engine.isReading)
      this.#engine.getMany([rowKeyToEngine(this.#ports.random.bytes(8))], (error) => {
        this.#readFailure = error && `a test read fails (${error.message})`
      })
  }

  /** The number of the last batch that is durable. */
  get lastCommit(): number {
    return this.#commits.lastCommit
  }

  /**
   * Returns the fault that a row would be refused with now, if any. Call it before minting a dot, then write with
   * `admitted`: a later refusal would leave the dot free for another value.
   *
   * `counts` adds the refusal to the stats. `removes` is called only when space is low, and tells whether the write
   * leaves only tombstones. Those are still accepted, or a full disk could never be emptied.
   */
  refusal(counts = true, removes: () => boolean = () => false): StorageFaultKind | undefined {
    const refusal = this.#refusal(true)
    const kind = refusal === 'full' && !this.#freeSpace.exhausted && removes() ? undefined : refusal
    if (counts) countRefusal(this.stats, kind)
    return kind
  }

  /**
   * Writes `operations` atomically. Success means durable in the configured mode. `admitted` says that `refusal` was
   * checked in this turn. Then only a fence or a close refuses the write, not a full disk or queue. With `mayWait`
   * it starts no batch for `limits.bufferMs`, and goes with the next write that does.
   */
  write(
    operations: readonly WriteOperation[],
    done: (fault: StorageFault | undefined) => void,
    admitted = false,
    mayWait = false,
  ): void {
    const refusal = admitted ? this.#writeGate() : this.#refusal(operations.some(holdsData))
    countRefusal(this.stats, refusal)
    if (refusal !== undefined) this.#turn.after(() => done(fault(refusal)))
    else if (this.#buffer?.take(operations) !== true) {
      for (const one of operations) if (one.type === 'system') this.#keepRecord(one.name, one.value)
      const write = this.#commits.add(operations, done, false, mayWait)
      this.#buffer?.passed(write)
    } else {
      this.#commits.add(operations, ALREADY_ACKNOWLEDGED, true)
      this.#turn.after(() => done(undefined))
    }
  }

  /** Writes the last batch before a close, whose number `make` is given. Jobs that still run have their writes refused. */
  writeLast(make: (commit: number) => readonly WriteOperation[], done: () => void): void {
    this.#isSealed = true
    this.afterWrites((committed) => (committed ? this.#commits.add(make(this.lastCommit + 1), done) : done()))
  }

  /** True in the modes `buffered` and `memory`, where an acknowledged, readable row may not be on disk yet. */
  get isBuffered(): boolean {
    return this.#buffer !== undefined
  }

  /** True unless the key has an acknowledged write that is only in memory. */
  isDurable(rowKey: Uint8Array): boolean {
    return this.#buffer?.has(rowKey) !== true
  }

  /** Flushes buffered rows without the usual delay. */
  writeOut(): void {
    this.#commits.flushSoon()
  }

  /**
   * Calls `done(true)` once all acknowledged writes are on disk, at once if they already are. `false` means that
   * storage was fenced first.
   */
  whenDurable(done: (durable: boolean) => void): void {
    if (this.#buffer === undefined || this.#buffer.isEmpty) done(true)
    else if (this.#state === 'fenced') done(false)
    else this.#commits.whenCommitted(done)
  }

  /** Like `whenDurable`, but it also waits for the writes that are not acknowledged yet. */
  afterWrites(done: (committed: boolean) => void): void {
    if (this.#state === 'open') this.#commits.whenCommitted(done)
    else done(false)
  }

  /** A page of rows in order of their keys. */
  scan(range: RowRange, done: (page: ScanPage) => void): void {
    this.whenDurable((durable) => this.#scans.rows(range, done, durable))
  }

  /** A page of the keys of a bucket, in byte order. */
  scanIndex(range: IndexRange, done: (page: IndexPage) => void): void {
    this.whenDurable((durable) => this.#scans.index(range, done, durable))
  }

  /** The buckets that have rows here; undefined if the scan failed or met damage. */
  scanBuckets(range: BucketRange, done: (found: FirstKey[] | undefined) => void, isWanted?: IsWanted): void {
    this.whenDurable((durable) => (durable ? this.#scans.buckets(range, done, isWanted) : done(undefined)))
  }

  /** A page of records in order of their keys. */
  scanRecords(space: RecordSpace, range: RecordRange, done: (page: RecordPage) => void): void {
    this.#scans.records(space, range, done)
  }

  /** The fault that the current state refuses all writes with, if any. */
  #writeGate(): StorageFaultKind | undefined {
    if (this.#state === 'open' && !this.#isSealed) return undefined
    return this.#state === 'fenced' ? 'fenced' : 'closed'
  }

  /** While fenced, the engine is trusted only if recovery has opened it read-only and found every acknowledged write. */
  #mayRead(): boolean {
    if (this.#isSpent) return false
    if (this.#state === 'fenced') return this.#recovery.reading
    return this.#state === 'open' || this.#state === 'closing'
  }

  #refusal(holdsRow: boolean): StorageFaultKind | undefined {
    const gate = this.#writeGate()
    if (gate !== undefined) return gate
    if (holdsRow && this.stalledMs > 0) return 'stalled'
    if (!this.#commits.hasCapacity) return 'overloaded'
    // Writes that wait for their row, or behind others of their key, are not queued yet.
    if (holdsRow && this.reservedBytes >= limits.storageQueueBytes) return 'overloaded'
    // Reserved bytes overlap with queued bytes, hence the maximum. Buffered rows have released their reservation.
    const bytesAhead = Math.max(this.#commits.bytesAhead, this.reservedBytes + this.stats.bufferedBytes)
    if (holdsRow && this.#freeSpace.isLow(bytesAhead)) return 'full'
    return holdsRow && this.isClogged ? 'stalled' : undefined
  }

  #opened(report: OpenReport, done: (failure: undefined, report: OpenReport) => void): void {
    const { boot, incarnation, lost } = report
    this.#epoch = { boot, incarnation, lost }
    this.#commits.resume(report.lastCommit, this.#epoch, report.hasRows)
    this.#cache.begin(Number.parseInt(incarnation.slice(0, 8), 16))
    this.#state = 'open'
    this.#watermark.follow()
    if (report.lost !== 'nothing') this.#ports.log.error('storage-lost-rows', { ...report })
    done(undefined, report)
    if (this.#whenClosed.length > 0) this.#beginClose()
  }

  #notOpened(report: () => void): void {
    this.#state = 'failed'
    report()
    if (this.#whenClosed.length > 0) this.#beginClose()
  }

  #committed({ writes }: InFlightBatch, batch: readonly BatchOperation[]): void {
    for (const keys of this.#keyCaches) keys.committed(batch)
    const { stats } = this
    stats.commits++
    let bytes = 0
    for (const write of writes) {
      bytes += write.bytes
      for (const operation of write.operations) this.#applyToCache(operation)
      this.#buffer?.committed(write)
    }
    if (this.#buffer?.hasOverflow)
      this.#turn.after(() => this.#state === 'open' && this.#buffer?.takeOverflow())
    stats.bytesWritten += bytes
    stats.cacheBytes = this.#cache.bytes
    this.#freeSpace.wrote(bytes)
    // In other states, recovery or the clean stop owns the side file.
    if (this.#state === 'open') this.#watermark.follow()
  }

  #applyToCache(operation: WriteOperation): void {
    if (operation.type === 'record' && holdsData(operation)) this.bounds.saw(operation.value!.length)
    if (operation.type !== 'row' && operation.type !== 'drop') return
    this.#reads.invalidate(operation.rowKey)
    this.#liveKeys.rowCommitted(operation)
    if (operation.type === 'drop') this.#cache.delete(operation.rowKey)
    else {
      this.#cache.set(operation.rowKey, operation.row)
      this.bounds.saw(operation.row.length)
      this.stats.rowsWritten++
    }
  }

  #failed(error: EngineError, flight: InFlightBatch): void {
    this.#failedFlight = flight
    for (const rowKey of rowKeysOf(flight)) this.#cache.delete(rowKey)
    const alreadyFenced = this.#state === 'fenced' && !this.#isSpent
    if (this.#state === 'open') this.#state = 'fenced'
    const failed = fault('failed', error)
    for (const write of this.#buffer?.keep(flight.writes, true) ?? flight.writes) write.done(failed)
    if (!alreadyFenced) this.#fence(error)
  }

  /** A fence during a close reopens nothing, and makes the stop unclean. */
  #fence(error: EngineError): void {
    const closing = this.#state === 'closing'
    if (!closing) this.#state = 'fenced'
    this.stats.fences++
    this.#ports.log.error('storage-fenced', { kind: error.kind, reason: error.message })
    if (error.kind === 'full') this.#freeSpace.ranOut()
    const halted = this.#commits.halt()
    const waiting = this.#buffer?.keep(halted, false) ?? halted
    const refused = fault(closing ? 'closed' : 'fenced', error)
    for (const write of waiting) write.done(refused)
    if (closing) return
    this.#isSpent = false
    this.#listener.fenced(error.message)
    this.#recovery.begin(error)
  }

  #reopened(report: ReopenReport, lastCommit: number): void {
    const { boot, incarnation, lost } = report
    countRepaired(this.stats, report.mended)
    this.#epoch = { boot, incarnation, lost }
    this.#failedFlight = undefined
    for (const keys of this.#keyCaches) keys.clear()
    this.#cache.clear()
    this.#commits.resume(lastCommit, this.#epoch)
    this.#commits.restore(this.#buffer?.takeKept() ?? [])
    this.#ports.log.warn('storage-reopened', { ...report })
    if (lost !== 'nothing') return this.#spend(report)
    this.#state = 'open'
    this.checkHealth()
    this.#watermark.follow()
    this.#freeSpace.measureNow()
    this.#listener.reopened(report)
  }

  /** Saves what only memory has. If that fails, recovery begins again. */
  #spend(report: ReopenReport): void {
    this.#isSpent = true
    this.#commits.add(this.recordsToKeep(report.lost), (fault) => {
      if (fault === undefined) this.#listener.lostRows(report)
    })
  }

  #commitState(): CommitState {
    const { lastCommit, hasRows } = this.#commits
    return { ...this.#epoch, lastCommit, hasRows, flight: this.#failedFlight }
  }

  #beginClose(): void {
    const before = this.#state
    this.#freeSpace.stop()
    if (before === 'closed' || before === 'failed') return this.#turn.after(() => this.#closed(before))
    this.#state = 'closing'
    if (before === 'fenced' && !this.#isSpent) this.#recovery.stop(() => this.#closed('closed'))
    else this.#drain(this.stats.fences)
  }

  /** Commits all queued writes, then closes the engine. */
  #drain(fencesBefore: number): void {
    const commits = this.#commits
    if (commits.busy) commits.flushSoon()
    if (commits.inFlight) commits.afterBatch(() => this.#drain(fencesBefore))
    else if (commits.busy) this.#turn.after(() => this.#drain(fencesBefore))
    else this.#watermark.stop(() => this.#closeEngine(fencesBefore))
  }

  /** The side file records the clean stop last. A batch that failed while draining counts as a fence and makes the stop unclean. */
  #closeEngine(fencesBefore: number): void {
    const closed = () => this.#closed('closed')
    this.#engine.close((error) => {
      if (error !== undefined || this.stats.fences > fencesBefore) closed()
      else this.#watermark.record(this.#position(), { clean: true }, closed)
    })
  }

  #position(): RecordedPosition {
    return { ...this.#epoch, commit: this.#commits.lastCommit }
  }

  #closed(state: GuardState): void {
    this.#state = state
    const rows = this.#buffer?.abandon() ?? 0
    if (rows > 0) this.#ports.log.error('storage-buffer-lost', { rows })
    for (const keys of this.#keyCaches) keys.clear()
    this.#cache.clear()
    for (const done of this.#whenClosed.splice(0)) done()
  }
}

/** Runs all deferred work of a turn from a single scheduler callback. */
class TurnQueue implements Turn {
  readonly #scheduler: Scheduler
  #due: (() => void)[] = []

  constructor(scheduler: Scheduler) {
    this.#scheduler = scheduler
  }

  after(run: () => void, isAlone = false): void {
    if (this.#due.push(run) === 1) this.#scheduler.afterTurn(this.#runDue, isAlone)
  }

  readonly #runDue = (): void => {
    const due = this.#due
    this.#due = []
    for (const next of due) next()
  }
}

const MESSAGES: Readonly<Record<StorageFaultKind, string>> = {
  overloaded: 'too many writes wait for the disk',
  full: 'free disk space is below --free-space-floor',
  stalled: 'the disk does not complete reads or writes',
  fenced: 'the storage is fenced after a failed write',
  closed: 'the storage is closed',
  failed: 'the write failed on the disk',
}

function fault(kind: StorageFaultKind, cause?: EngineError): StorageFault {
  const sentence = cause === undefined ? MESSAGES[kind] : `${MESSAGES[kind]}: ${cause.message}`
  return new StorageFault(kind, sentence, { cause })
}

function countRefusal(stats: GuardStats, kind: StorageFaultKind | undefined): void {
  if (kind === 'overloaded') stats.refusedOverloaded++
  else if (kind === 'full') stats.refusedFull++
}

/** If a damaged table remains, the next scan reports it again. */
function countRepaired(stats: GuardStats, tables: number): void {
  stats.tablesRepaired += tables
  if (tables > 0) stats.tablesDamaged = 0
}

export function newStats(): GuardStats {
  return {
    commits: 0,
    rowsWritten: 0,
    bytesWritten: 0,
    rowsRead: 0,
    cacheHits: 0,
    rowsDamaged: 0,
    tablesDamaged: 0,
    tablesRepaired: 0,
    fences: 0,
    refusedFull: 0,
    refusedOverloaded: 0,
    queuedWrites: 0,
    queuedBytes: 0,
    backlogWrites: 0,
    rowsBuffered: 0,
    bufferedRows: 0,
    bufferedBytes: 0,
    bufferLost: 0,
    queuedReads: 0,
    backlogReads: 0,
    cacheBytes: 0,
    freeBytes: -1,
  }
}

/** Reports that the engine hangs in its close. The guard stays fenced or closing. */
function reportStuck({ name }: Engine, log: Log, listener: GuardListener): void {
  const seconds = limits.storageCloseMs / 1_000
  const reason = `The storage engine ${name} has not finished closing after ${seconds} seconds, and holds the data directory until this process ends. Everything that was acknowledged as durable is on the disk: start the node again.`
  log.error('storage-not-closed', { reason })
  listener.stuck?.(reason)
}
