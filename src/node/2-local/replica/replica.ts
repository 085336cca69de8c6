/**
 * This node's copy of the data: key queues on top of the storage guard. Reads return durable rows. Writes go through
 * their key's queue and are committed together at the end of the turn.
 */

import { empty } from '../../../common/fifo.js'
import { limits } from '../../../common/limits.js'
import {
  joinObjects,
  liveCount,
  makeRowKey,
  makeRowKeys,
  ROW_FLAGS,
  rowFlags,
  rowObject,
} from '../../../kernel/index.js'
import type { Trees } from '../../../protocol/anti-entropy/trees.js'
import type { LocalFault } from '../../../protocol/effects.js'
import type { ActorSource } from '../../../protocol/replica/actor-source.js'
import type { KeyOperation } from '../../../protocol/replica/key-operation.js'
import {
  type KeyCommit,
  type KeyEffect,
  type KeyQueue,
  KeyQueues,
} from '../../../protocol/replica/key-queues.js'
import { GcWatchList } from '../../../protocol/tombstone-gc/watch-list.js'
import { contained } from '../../1-base/bugs.js'
import { HeldRows } from '../../1-base/held-rows.js'
import type { SliceKind } from '../../1-base/slices.js'
import { releaseBytes, reserveBytes } from '../../1-base/storage/free-space.js'
import type {
  IsWanted,
  ReadLane,
  RecordRead,
  RowRead,
  ScannedRow,
  StorageFault,
  StorageGuard,
} from '../../1-base/storage/index.js'
import { localFault } from '../../1-base/storage/local-fault.js'
import { Hints, type HintsDeps, type HintsListener } from '../hints/hints.js'
import { BucketCounts } from './bucket-counts.js'
import { ExpiryIndex } from './expiry-index.js'
import { IndexBuilds } from './index-builds.js'
import { NotedRow } from './noted-row.js'
import { Tombstones, type UnseenRanges } from './tombstones.js'

/** The result of a local read. `known` is false if there may be an unreadable row. */
export interface LocalRow {
  readonly object: Uint8Array | undefined
  readonly known: boolean
  readonly incomplete: boolean
  /** It is not known because it is corrupt. Only reads of one row tell. */
  readonly isDamaged?: true
}

interface ReplicaDeps extends Omit<HintsDeps, 'touched'> {
  /** Ranges that may hold tombstones from earlier starts. */
  readonly unseen: UnseenRanges
  /** The number of obsolete entries that a version vector may keep without being pruned. */
  readonly unusedEntries: number
  /** The memory budget for tracking tombstones. */
  readonly tombstoneBytes: number
  /** The wall time. */
  readonly startedMs?: number
  /** Default: those of an empty database. */
  readonly bucketCounts?: BucketCounts
  readonly indexBuilds?: IndexBuilds
}

export interface ReplicaListener extends HintsListener {
  keyEffect(effect: Exclude<KeyEffect, { kind: 'read-row' }>): void
}

const MISSING: LocalRow = { object: undefined, known: true, incomplete: false }
const UNKNOWN: LocalRow = { object: undefined, known: false, incomplete: false }
const DAMAGED: LocalRow = { ...UNKNOWN, isDamaged: true }

export class Replica {
  readonly hints: Hints
  /** Keys that rounds of tombstone GC are watching. */
  readonly gcWatchList = new GcWatchList()
  readonly tombstones: Tombstones
  readonly expiryIndex: ExpiryIndex
  readonly bucketCounts: BucketCounts
  readonly indexBuilds: IndexBuilds
  /** Called, after the trees are updated, when a row was or may have been written with new values. */
  onWritten: (rowKey: Uint8Array) => void = () => {}
  /** Called with the commits that reads can see now, before they are acknowledged. */
  onCommitted: (commits: readonly KeyCommit[]) => void = () => {}
  readonly #guard: StorageGuard
  readonly #queues: KeyQueues
  readonly #trees: Trees
  #actors: ActorSource
  readonly #listener: ReplicaListener
  readonly #cached: (rowKey: Uint8Array) => Uint8Array | 'absent' | undefined
  readonly #effects: KeyEffect[] = []
  /** Large rows that key queues have read, until the commit that replaces them. */
  readonly #heldRows = new HeldRows<KeyQueue>(limits.heldRowBytes.keyQueues)
  #draining = false
  #isRetired = false
  #hasRows: boolean
  /** In the buffered modes: operations that must still wait for the disk. */
  readonly #awaitingDisk = new Set<KeyOperation>()

  constructor(
    deps: ReplicaDeps,
    actors: ActorSource,
    hasRows: boolean,
    trees: Trees,
    listener: ReplicaListener,
  ) {
    const { guard } = deps
    const { gcWatchList } = this
    this.hints = new Hints({ ...deps, touched: (rowKey) => gcWatchList.touched(rowKey) }, actors, listener)
    this.tombstones = new Tombstones(guard, deps.unseen, deps.unusedEntries, deps.tombstoneBytes)
    this.expiryIndex = new ExpiryIndex(guard, hasRows)
    this.bucketCounts = deps.bucketCounts ?? new BucketCounts()
    this.indexBuilds = deps.indexBuilds ?? new IndexBuilds()
    this.#guard = guard
    this.#trees = trees
    this.#actors = actors
    this.#queues = new KeyQueues(
      actors,
      guard.rowMemory,
      (rowKey, object) => gcWatchList.isCollected(rowKey, object),
      deps.startedMs,
    )
    this.#queues.hasTuples = (rowKey) => this.indexBuilds.hasTuplesOf(rowKey)
    this.#listener = listener
    this.#hasRows = hasRows
    this.#cached = (rowKey) => guard.readCached(rowKey, true)
  }

  /** True if no row or hint is stored or being written. */
  get isEmpty(): boolean {
    return !this.#hasRows && this.isIdle && this.hints.count.hints === 0
  }

  get isIdle(): boolean {
    return this.#queues.size === 0 && this.hints.isIdle
  }

  /** Operations waiting for the disk or for their row. */
  get operations(): number {
    return this.#queues.operations
  }

  /**
   * Ignores a source that would repeat the current one's actors. That happens when peers confirm a node after it
   * reopened from a fence.
   */
  renew(actors: ActorSource): void {
    if (actors.repeats(this.#actors)) return
    this.#actors = actors
    this.#queues.renew(actors)
    this.hints.renew(actors)
  }

  /** Returns a check for later turns. It becomes true once all operations submitted so far have gone to storage. */
  submitBarrier(): () => boolean {
    return this.#queues.allRead()
  }

  /** Reads the durable row, merged with any hinted data. `done` runs at once if the row is in memory. */
  read(rowKey: Uint8Array, done: (row: LocalRow) => void, isWanted?: IsWanted): void {
    const mayHaveHint = this.hints.mayHold(rowKey)
    // A quick refusal lets a fallback stand in.
    if (this.#guard.areReadsStalled) done((mayHaveHint ? undefined : this.readCached(rowKey)) ?? UNKNOWN)
    else if (!mayHaveHint) this.readOwn(rowKey, done, isWanted)
    else
      this.hints.readObject(rowKey, (kept) => {
        this.readOwn(rowKey, (row) => done(merged(row, kept)), isWanted)
      })
  }

  /** Reads the row without hinted data. */
  readOwn(rowKey: Uint8Array, done: (row: LocalRow) => void, isWanted?: IsWanted, lane?: ReadLane): void {
    const cached = this.#guard.readCached(rowKey)
    if (cached !== undefined) done(this.#localRow(rowKey, cached))
    else
      this.#guard.read(
        [rowKey],
        ([row], isDamaged) => done(isDamaged ? DAMAGED : this.#localRow(rowKey, row)),
        isWanted,
        lane,
      )
  }

  /** The row without hinted data, if it is in memory. */
  readCached(rowKey: Uint8Array): LocalRow | undefined {
    const cached = this.#guard.readCached(rowKey)
    return cached === undefined ? undefined : this.#localRow(rowKey, cached)
  }

  /** Like `readCached`, and with the row's note if it has one. */
  readListed(bucket: Uint8Array, key: Uint8Array, byGroup: boolean): ListedRow | undefined {
    const entry = this.#guard.cachedEntry(bucket, key)
    const noted = entry && new NotedRow(entry)
    if (noted?.incomplete === false) return noted
    const rowKey = makeRowKey(bucket, key, byGroup)
    const row = this.readCached(rowKey)
    return row && withRowKey(row, rowKey)
  }

  /** Reads the rows of the first keys: as many as fit into memory at once, and at least one. See `readEach`. */
  readMany(
    rowKeys: readonly Uint8Array[],
    done: (rows: readonly LocalRow[]) => void,
    isWanted?: IsWanted,
    lane: ReadLane = 'job',
  ): void {
    if (rowKeys.length === 0) return done([])
    const count = this.#guard.bounds.rowsWithin(
      rowKeys,
      limits.storageLookups * limits.storageLookupMostBytes,
    )
    const read = (rows: readonly RowRead[]) =>
      done(rows.map((row, index) => this.#localRow(rowKeys[index]!, row)))
    this.#guard.read(rowKeys.slice(0, count), read, isWanted, lane)
  }

  get isRetired(): boolean {
    return this.#isRetired
  }

  /** Refuses all further writes, because this node is leaving and could not pass them on. */
  retire(): void {
    this.#isRetired = true
    this.hints.retire()
  }

  /**
   * Returns the fault that a write would be refused with now. Call it before minting a dot: a later refusal would free
   * the dot for another value. `removes` tells whether the write leaves only tombstones, which full storage still
   * accepts.
   */
  refusal(removes: () => boolean): LocalFault | undefined {
    return this.#isRetired ? 'unavailable' : localFault(this.#guard.refusal(true, removes))
  }

  /** Like `refusal`, but not counted in the stats, because the caller may still write elsewhere. */
  wouldRefuse(removes: boolean): LocalFault | undefined {
    return this.#isRetired ? 'unavailable' : localFault(this.#guard.refusal(false, () => removes))
  }

  /** True while a row or hint of this key is being written. */
  isBusy(rowKey: Uint8Array): boolean {
    return this.#queues.has(rowKey) || this.hints.isBusy(rowKey)
  }

  /** True if operations are acknowledged from memory, except those for which `needsDisk` holds. */
  get isBuffered(): boolean {
    return this.#guard.isBuffered
  }

  /** True if the row that reads return is on disk. */
  isDurable(rowKey: Uint8Array): boolean {
    return this.#guard.isDurable(rowKey)
  }

  submit(rowKey: Uint8Array, operation: KeyOperation): void {
    this.gcWatchList.touched(rowKey)
    reserveBytes(this.#guard, operation)
    if (this.isBuffered && needsDisk(operation)) this.#awaitingDisk.add(operation)
    this.#queues.submit(rowKey, operation, this.#cached, this.#effects)
    this.#drain()
  }

  /** Passes everything applied in this turn to the guard, in a few large writes to share their overhead. */
  flush(): void {
    // A request's code has caught an exception of storage's, and no queue would ever go on.
    if (this.#draining) throw new Error('the key queues were interrupted by a bug')
    this.#trees.flush()
    this.#flushRows()
    // Hints go last: a hint that refers to this node's row must not be durable before the row.
    this.hints.flush()
  }

  /** Every read reports an incomplete row: its mark outlasts a restart, and the queue of rows to recover does not. */
  #localRow(rowKey: Uint8Array, row: RowRead | 'absent'): LocalRow {
    if (row === undefined || row === 'absent') return MISSING
    if (row === 'unreadable') return UNKNOWN
    const incomplete = (rowFlags(row) & ROW_FLAGS.INCOMPLETE) !== 0
    if (incomplete) this.#listener.keyEffect({ kind: 'suspect', rowKey })
    return { object: rowObject(row), known: true, incomplete }
  }

  #flushRows(): void {
    const commits = this.#queues.flush()
    if (commits.length > 0 && commits.length <= limits.commitsPerWrite) {
      this.#write(commits)
      return
    }
    for (let from = 0; from < commits.length; from += limits.commitsPerWrite) {
      this.#write(commits.slice(from, from + limits.commitsPerWrite))
    }
  }

  #write(commits: readonly KeyCommit[]): void {
    this.#hasRows = true
    if (this.indexBuilds.all.length > 0)
      for (const commit of commits)
        Object.assign(commit, { entries: this.indexBuilds.entriesOf(commit, this.isBuffered) })
    this.#guard.write(commits, (fault) => this.#committed(commits, fault), true, commits.every(mayWait))
  }

  #committed(commits: readonly KeyCommit[], fault: StorageFault | undefined): void {
    const reason = fault === undefined ? undefined : (localFault(fault.kind) ?? 'unavailable')
    if (fault === undefined)
      for (const { rowKey, before, row } of commits) {
        this.#trees.committed(rowKey, before, row)
        this.tombstones.committed(rowKey, row, before)
        this.bucketCounts.committed(rowKey, before, row)
      }
    else if (fault.indeterminate)
      for (const { rowKey } of commits) {
        // The scan that builds the tree again finds the tombstone, if it is still there.
        this.#trees.invalidate(rowKey)
        this.tombstones.forget(rowKey)
        this.bucketCounts.doubt()
      }
    if (fault === undefined || fault.indeterminate)
      for (const commit of commits) if (mayAddValues(commit)) this.onWritten(commit.rowKey)
    for (const { expiryMs, expiryBeforeMs } of commits)
      if (expiryMs > 0) this.expiryIndex.added(expiryMs, expiryBeforeMs === 0)
    if (fault === undefined) this.onCommitted(commits)
    for (const commit of commits) this.#queues.committed(commit, reason, this.#effects)
    for (const { queue } of commits) this.#heldRows.release(queue)
    this.#drain()
  }

  #drain(): void {
    this.#listener.wake()
    if (this.#draining) return
    this.#draining = true
    for (let i = 0; i < this.#effects.length; i++) {
      const effect = this.#effects[i]!
      releaseBytes(this.#guard, effect)
      if (effect.kind === 'read-row') this.#readRow(effect)
      else if (effect.kind === 'committed' && this.#takeAwaitingDisk(effect.operation))
        this.#reportWhenDurable(effect)
      else this.#listener.keyEffect(effect)
    }
    empty(this.#effects)
    this.#draining = false
  }

  #takeAwaitingDisk(operation: KeyOperation): boolean {
    return this.#awaitingDisk.size > 0 && this.#awaitingDisk.delete(operation)
  }

  /** The operation's row is acknowledged, but may be only in memory. */
  #reportWhenDurable(effect: KeyEffect & { kind: 'committed' }): void {
    if (effect.fault !== undefined) this.#listener.keyEffect(effect)
    else
      this.#guard.whenDurable((durable) => {
        this.#listener.keyEffect(durable ? effect : { ...effect, fault: 'unavailable' })
        this.#listener.wake()
      })
  }

  #readRow(effect: KeyEffect & { kind: 'read-row' }): void {
    const { rowKey, queue } = effect
    const take = ([row]: readonly RowRead[], isDamaged: boolean): void => {
      const bytes = typeof row === 'object' ? row.length : 0
      if (!this.#heldRows.take(queue, bytes, () => this.#readRow(effect))) return
      if (row === 'unreadable' && !isDamaged) this.#queues.readFailed(queue, this.#effects)
      else this.#queues.rowRead(queue, row, this.#effects)
      if (!queue.dirty) this.#heldRows.release(queue)
      this.#drain()
    }
    this.#guard.read([rowKey], take, undefined, queue.waiting.every(isOfJob) ? 'job' : 'get')
  }
}

/**
 * True if the operation must reach the disk even in a buffered mode. A drop must: other nodes may have forgotten the
 * row, so it must not come back from here.
 */
export function needsDisk(operation: KeyOperation): boolean {
  return operation.kind === 'drop' || (operation.kind === 'merge' && operation.durable === true)
}

/**
 * Jobs submit hundreds of operations at once, and no get must wait behind the reads of their rows. A peer's job is
 * known only by its durable merge. The one durable copy of a buffered write looks the same, and shares that lane.
 */
function isOfJob(operation: KeyOperation): boolean {
  if (operation.kind !== 'merge') return operation.kind === 'drop'
  return operation.isOfJob === true || (operation.durable === true && operation.vote === undefined)
}

/** True if the row is unreadable, or was written over an unreadable one. */
export function lacksVersions({ row }: ScannedRow): boolean {
  return row === 'unreadable' || (rowFlags(row) & ROW_FLAGS.INCOMPLETE) !== 0
}

/** Expiry must not make cleanup prove a partition anew: in a bucket of sessions it would never get to the end. */
function mayAddValues({ type, operations }: KeyCommit): boolean {
  const adds = (one: KeyOperation) =>
    one.kind !== 'drop' || (one.left !== undefined && liveCount(one.left) > 0)
  return type === 'row' && operations.some(adds)
}

function mayWait({ operations }: KeyCommit): boolean {
  return operations.every((operation) => operation.kind === 'drop' && operation.mayWait === true)
}

/** Merges hinted data into the row. If that data is unreadable, the result is not `known`. */
function merged(row: LocalRow, kept: RecordRead): LocalRow {
  if (kept === undefined) return row
  if (kept === 'unreadable' || kept === 'damaged') return { ...row, known: false }
  if (row.object === undefined) return { ...row, object: kept }
  return { ...row, object: joinObjects(row.object, kept) ?? row.object }
}

const FIRST_ROWS = 4
const MAX_ROWS = 64
const BYTES_AT_ONCE = 256 * 1024

interface RowVisitor {
  readonly kind: SliceKind
  /** Default: `job`. */
  readonly lane?: ReadLane
  /** Default: 256 KiB. */
  readonly bytesAtOnce?: number
  /** Once it returns false, only the rows that have been read are still visited. */
  readonly isWanted?: IsWanted
  /** Called in the order of the keys. Return false to stop. */
  each(row: LocalRow, index: number): boolean | undefined
  done(): void
  /** Takes what `each` or `done` throws after a wait for the disk. Without it, that ends the process. */
  readonly failed?: (error: unknown) => void
}

interface ReadEachDeps {
  readonly guard: Pick<StorageGuard, 'slices' | 'bounds'>
  readonly replica: Pick<Replica, 'readMany'>
}

/**
 * Reads rows for background work, about 256 KiB at a time, so that large rows neither block the node nor fill its
 * memory. It keeps no rows, and is not a snapshot: later rows may be newer.
 */
export function readEach(deps: ReadEachDeps, rowKeys: readonly Uint8Array[], visitor: RowVisitor): void {
  const { guard, replica } = deps
  const { bytesAtOnce = BYTES_AT_ONCE, isWanted, lane } = visitor
  // The first rows of a step are worth waiting for even where time is short.
  const isRowWanted = isWanted && ((ahead = 0) => isWanted(ahead < FIRST_ROWS ? 0 : ahead))
  let read = 0
  const next = (count: number): void => {
    const first = read
    let largest = 1
    const visit = (rows: readonly LocalRow[]): void => {
      const goesOn = guard.slices.run(visitor.kind, () =>
        rows.every((row, index) => {
          if (!row.known && isWanted?.() === false) return false
          read++
          largest = Math.max(largest, row.object?.length ?? 0)
          return visitor.each(row, first + index) !== false
        }),
      )
      if (!goesOn || read === rowKeys.length || isWanted?.() === false)
        guard.slices.run(visitor.kind, visitor.done)
      else next(Math.min(MAX_ROWS, Math.max(1, Math.floor(bytesAtOnce / largest))))
    }
    const take = visitor.failed ? contained(visit, visitor.failed) : visit
    replica.readMany(rowKeys.slice(first, first + count), take, isRowWanted, lane)
  }
  // A page has its rows in one step, if they are known to be small.
  const known = lane === 'page' ? guard.bounds.rowsWithin(rowKeys.slice(0, MAX_ROWS), bytesAtOnce) : 0
  next(Math.max(FIRST_ROWS, known))
}

/** A row of a listing. */
export type ListedRow = NotedRow | (LocalRow & { readonly rowKey: Uint8Array })

interface BucketKeys {
  readonly bucket: Uint8Array
  readonly keys: readonly Uint8Array[]
  readonly byGroup: boolean
}

/** Like `readEach`, for a client that waits. The first rows are visited at once, as far as they are in memory. */
export function readEachNow(
  deps: ReadEachDeps & { readonly replica: Pick<Replica, 'readListed'> },
  { bucket, keys, byGroup }: BucketKeys,
  visitor: Omit<RowVisitor, 'each'> & { each(row: ListedRow, index: number): boolean },
): void {
  let [read, bytes] = [0, 0]
  while (read < Math.min(keys.length, limits.sliceItems) && bytes < BYTES_AT_ONCE) {
    const row = deps.replica.readListed(bucket, keys[read]!, byGroup)
    if (row === undefined) break
    if (!visitor.each(row, read++)) return visitor.done()
    bytes += row.object?.length ?? 0
  }
  if (read === keys.length) return visitor.done()
  const rowKeys = makeRowKeys(bucket, keys.slice(read), byGroup)
  const each = (row: LocalRow, index: number) => visitor.each(withRowKey(row, rowKeys[index]!), read + index)
  readEach(deps, rowKeys, { ...visitor, each })
}

function withRowKey({ object, known, incomplete }: LocalRow, rowKey: Uint8Array): ListedRow {
  return { object, known, incomplete, rowKey }
}
