/**
 * Group commit, and the watermark that follows it in the side file.
 *
 * One batch is in flight at a time, with one sync. Writes that arrive meanwhile form the next batch. So the queue
 * grows only while the disk is slow, all waiting writes share a sync, and an idle store commits a single write at
 * once. The order is never in doubt, and after a failure exactly one batch has an unknown outcome.
 *
 *     turn        disk
 *     a b c  ──▶  [a b c]──────sync──▶ acknowledge a b c
 *       d e f g             (wait)     [d e f g]──────sync──▶ …
 *
 * Writes that are already acknowledged (durability `buffered`), and those of background work that is in no hurry, may
 * stay queued for a few milliseconds, until there are many of them or a write arrives that needs the disk.
 */

import { limits } from '../../../common/limits.js'
import type { Clock } from '../../../ports/clock.js'
import type { SideFile } from '../../../ports/disk.js'
import type { BatchOperation, EngineError } from '../../../ports/engine.js'
import type { Scheduler } from '../../../ports/scheduler.js'
import {
  appendOperations,
  bytesOf,
  encodeWatermark,
  holdsData,
  markOperation,
  type Position,
} from './format.js'
import type { OwnedEngine } from './owned-engine.js'
import type { RowBounds } from './row-bounds.js'
import type { GuardStats, Lost, StorageFault, Turn, WriteOperation } from './types.js'

export interface QueuedWrite {
  readonly operations: readonly WriteOperation[]
  readonly bytes: number
  /** The write was acknowledged from memory. The write buffer may do that while it waits here. */
  isBuffered: boolean
  done: (fault: StorageFault | undefined) => void
}

/** The batch that is being written, or that failed. */
export interface InFlightBatch {
  readonly commit: number
  readonly writes: readonly QueuedWrite[]
}

interface CommitQueueDeps {
  readonly engine: OwnedEngine
  readonly turn: Turn
  readonly stats: GuardStats
  readonly clock: Clock
  readonly scheduler: Scheduler
  readonly bounds: RowBounds
  readonly sync: boolean
  /** Runs before each batch, whose mark would hide that the database has gone back. */
  checkMark(done: (error: EngineError | undefined) => void): void
  /** The batch is durable; called before its writes are acknowledged. */
  committed(flight: InFlightBatch, batch: readonly BatchOperation[]): void
  /** Nothing more is committed until `resume`. The flight's writes are still unanswered. */
  failed(error: EngineError, flight: InFlightBatch): void
}

/** Waits until `at` writes have finished. */
interface Barrier {
  readonly at: number
  readonly done: (committed: boolean) => void
}

/** Stored in the commit mark of every batch, beside the commit number. */
interface StorageEpoch {
  readonly boot: number
  readonly incarnation: string
}

export class CommitQueue {
  readonly #deps: CommitQueueDeps
  #queue: QueuedWrite[] = []
  #flight: InFlightBatch | undefined
  #flightMs = 0
  /** The part of the flight's age in which the process stood still. */
  #stoodStillMs = 0
  #lastBatchMs = 0
  #flightBytes = 0
  #epoch: StorageEpoch | undefined
  #lastCommit = 0
  #hasRows = false
  #flushDue = false
  /** True if a caller waits for a queued write, or buffered writes have waited long enough. */
  #flushWanted = false
  #cancelPause: (() => void) | undefined
  #afterBatch: (() => void)[] = []
  /** Counts of all writes ever queued, and of those that have committed or failed. */
  #added = 0
  #finished = 0
  #barriers: Barrier[] = []

  constructor(deps: CommitQueueDeps) {
    this.#deps = deps
  }

  /** The number of the last batch that is durable. */
  get lastCommit(): number {
    return this.#lastCommit
  }

  /** True if rows were ever written to this database. All later marks say so, even if the first such batch failed. */
  get hasRows(): boolean {
    return this.#hasRows
  }

  get busy(): boolean {
    return this.#flight !== undefined || this.#queue.length > 0
  }

  get inFlight(): boolean {
    return this.#flight !== undefined
  }

  /** The time that the last batch took, or that the one in flight has taken if that is more. 0 after a long pause. */
  get batchMs(): number {
    const ageMs = this.#deps.clock.monotonicMs() - this.#flightMs
    if (this.#flight !== undefined) return Math.max(ageMs, this.#lastBatchMs)
    return ageMs - this.#lastBatchMs < limits.defaultTimeoutMs ? this.#lastBatchMs : 0
  }

  /** The age of the batch in flight once it exceeds `limits.storageStallMs`, else 0. */
  get stalledMs(): number {
    if (this.#flight === undefined) return 0
    const forMs = this.#deps.clock.monotonicMs() - this.#flightMs - this.#stoodStillMs
    return forMs > limits.storageStallMs ? forMs : 0
  }

  stoodStill(forMs: number): void {
    this.#stoodStillMs += Math.min(forMs, this.#deps.clock.monotonicMs() - this.#flightMs)
  }

  get hasCapacity(): boolean {
    const { queuedWrites, queuedBytes } = this.#deps.stats
    return queuedWrites < limits.storageQueueWrites && queuedBytes < limits.storageQueueBytes
  }

  /** Bytes that are queued or in flight. */
  get bytesAhead(): number {
    return this.#deps.stats.queuedBytes + this.#flightBytes
  }

  /** Continues after `lastCommit`, in this epoch. */
  resume(lastCommit: number, epoch: StorageEpoch, hasRows = this.#hasRows): void {
    this.#lastCommit = lastCommit
    this.#epoch = { boot: epoch.boot, incarnation: epoch.incarnation }
    this.#hasRows = hasRows
  }

  /** Stops committing until `resume`, and returns the queued writes. */
  halt(): readonly QueuedWrite[] {
    const queue = this.#queue
    this.#queue = []
    this.#deps.stats.backlogWrites = 0
    this.#epoch = undefined
    this.#flushWanted = false
    this.#endPause()
    this.#count()
    // The batch in flight may still commit.
    this.#finished = this.#added - (this.#flight?.writes.length ?? 0)
    const barriers = this.#barriers
    this.#barriers = []
    for (const { done } of barriers) done(false)
    return queue
  }

  /** A buffered write is already acknowledged, so it may wait for others to join its batch. */
  add(
    operations: readonly WriteOperation[],
    done: QueuedWrite['done'],
    isBuffered = false,
    mayWait = isBuffered,
  ): QueuedWrite {
    const write = { operations, bytes: bytesOf(operations), isBuffered, done }
    this.#push(write)
    if (mayWait && this.#deps.stats.queuedBytes < limits.bufferBatchBytes) this.#pause()
    else this.flushSoon()
    return write
  }

  /** Queues writes again that `halt` or a failure returned. Call it before adding others. */
  restore(writes: readonly QueuedWrite[]): void {
    for (const write of writes) this.#push(write)
    if (writes.length > 0) this.flushSoon()
  }

  #push(write: QueuedWrite): void {
    this.#queue.push(write)
    this.#added++
    this.#deps.stats.queuedWrites++
    this.#deps.stats.queuedBytes += write.bytes
  }

  /**
   * Calls `done(true)` once all writes so far are durable, at once if none is pending. `false` means that they cannot
   * be until the storage is reopened.
   */
  whenCommitted(done: Barrier['done']): void {
    if (this.#finished === this.#added) done(true)
    else {
      this.#barriers.push({ at: this.#added, done })
      this.flushSoon()
    }
  }

  /** Starts a batch after this turn, or after the batch in flight. */
  flushSoon(): void {
    if (this.#queue.length === 0) return
    this.#flushWanted = true
    if (this.#flight !== undefined || this.#flushDue) return
    this.#flushDue = true
    const isAlone = this.#queue.length === 1 && this.#queue[0]!.operations.length <= limits.fewRequests
    this.#deps.turn.after(this.#flushNow, isAlone)
  }

  readonly #flushNow = (): void => {
    this.#flushDue = false
    this.#flush()
  }

  /** Calls `run` when the batch in flight has committed or failed, at once if there is none. */
  afterBatch(run: () => void): void {
    if (this.#flight === undefined) run()
    else this.#afterBatch.push(run)
  }

  #pause(): void {
    if (this.#flushWanted || this.#cancelPause !== undefined) return
    this.#cancelPause = this.#deps.scheduler.after(limits.bufferMs, () => {
      this.#cancelPause = undefined
      this.flushSoon()
    })
  }

  #endPause(): void {
    this.#cancelPause?.()
    this.#cancelPause = undefined
  }

  #flush(): void {
    if (!this.#flushWanted || this.#flight !== undefined) return
    if (this.#queue.length === 0 || this.#epoch === undefined) return
    const flight = { commit: this.#lastCommit + 1, writes: this.#take() }
    const batch: BatchOperation[] = []
    let { sync } = this.#deps
    for (const { operations } of flight.writes) {
      appendOperations(batch, operations, flight.commit)
      this.#hasRows ||= operations.some(holdsData)
      sync ||= operations.some(asksForSync)
    }
    appendOperations(batch, this.#deps.bounds.writing(flight.writes), flight.commit)
    const { boot, incarnation } = this.#epoch
    const mark = { boot, incarnation, commit: flight.commit, hasRows: this.#hasRows }
    batch.push(markOperation(mark, { commit: this.#lastCommit }))
    this.#flight = flight
    this.#flightBytes = flight.writes.reduce((sum, write) => sum + write.bytes, 0)
    this.#flightMs = this.#deps.clock.monotonicMs()
    this.#stoodStillMs = 0
    const ended = (error: EngineError | undefined) => this.#batchEnded(flight, batch, error)
    this.#deps.checkMark((error) => (error ? ended(error) : this.#deps.engine.batch(batch, sync, ended)))
  }

  /** Takes as many queued writes as fit in a batch, and at least one. */
  #take(): readonly QueuedWrite[] {
    const queue = this.#queue
    let operations = 0
    let bytes = 0
    let count = 0
    for (const write of queue) {
      operations += write.operations.length
      bytes += write.bytes
      if (count > 0 && (operations > limits.storageBatchOperations || bytes > limits.storageBatchBytes)) break
      count++
    }
    this.#queue = queue.slice(count)
    this.#deps.stats.backlogWrites = queue.length - count
    this.#count()
    this.#flushWanted = count < queue.length
    this.#endPause()
    return count === queue.length ? queue : queue.slice(0, count)
  }

  /** Starts the next batch before it acknowledges this one, because the callbacks take time. */
  #batchEnded(flight: InFlightBatch, batch: readonly BatchOperation[], error: EngineError | undefined): void {
    this.#lastBatchMs = this.#deps.clock.monotonicMs() - this.#flightMs
    this.#flight = undefined
    this.#flightBytes = 0
    this.#finished += flight.writes.length
    const callbacks = this.#afterBatch
    this.#afterBatch = []
    if (error === undefined) {
      this.#lastCommit = flight.commit
      this.#deps.committed(flight, batch)
      this.#flush()
      for (const write of flight.writes) write.done(undefined)
      this.#passBarriers()
    } else {
      this.#deps.bounds.notWritten()
      this.#deps.failed(error, flight)
    }
    for (const run of callbacks) run()
  }

  #passBarriers(): void {
    if (this.#barriers.length === 0) return
    const passed = this.#barriers.filter(({ at }) => at <= this.#finished)
    this.#barriers = this.#barriers.filter(({ at }) => at > this.#finished)
    for (const { done } of passed) done(true)
  }

  #count(): void {
    this.#deps.stats.queuedWrites = this.#queue.length
    this.#deps.stats.queuedBytes = this.#queue.reduce((sum, write) => sum + write.bytes, 0)
  }
}

function asksForSync(operation: WriteOperation): boolean {
  return operation.type === 'system' && operation.syncs === true
}

const DELAY_MS = 150

interface WatermarkDeps {
  readonly sideFile: SideFile
  readonly scheduler: Scheduler
  /** The position that the timer records. */
  position(): RecordedPosition
  failed(error: EngineError): void
}

export interface RecordedPosition extends Position {
  readonly lost: Lost
}

type Flags = { readonly clean?: boolean; readonly creating?: boolean }

/**
 * Writes the side file. A start, a new incarnation and a clean stop are recorded at once. Commits are recorded on a
 * timer, so the watermark lags by at most `DELAY_MS` plus one write.
 */
export class WatermarkWriter {
  readonly #deps: WatermarkDeps
  /**
   * The number of the last successful write. A failed write is retried in the same slot, so the other slot stays
   * valid.
   */
  #sequence = 0
  #recorded = 0
  #shared = false
  #buffered = false
  #cancel: (() => void) | undefined
  #writing = false
  #whenIdle: (() => void) | undefined

  constructor(deps: WatermarkDeps) {
    this.#deps = deps
  }

  /** Continues from the newest record in the side file. */
  resume(sequence: number, shared: boolean, buffered: boolean): void {
    this.#sequence = sequence
    this.#shared = shared
    this.#buffered = buffered
  }

  /** Sets the `buffered` flag for the following records. */
  writesAs(buffered: boolean): void {
    this.#buffered = buffered
  }

  /** Records permanently that this node has had peers. */
  share(): void {
    if (this.#shared) return
    this.#shared = true
    this.follow()
  }

  /** Schedules a write because there are new commits. */
  follow(): void {
    if (this.#cancel !== undefined || this.#writing) return
    this.#cancel = this.#deps.scheduler.after(DELAY_MS, () => {
      this.#cancel = undefined
      this.#catchUp()
    })
  }

  /** Cancels the timer, and calls `idle` once no write is in flight. */
  stop(idle: () => void): void {
    this.#cancel?.()
    this.#cancel = undefined
    if (this.#writing) this.#whenIdle = idle
    else idle()
  }

  /** Writes at once. No other write may be in flight. */
  record(position: RecordedPosition, flags: Flags, done: (error: EngineError | undefined) => void): void {
    const sequence = this.#sequence + 1
    const slot = encodeWatermark({
      ...position,
      sequence,
      clean: flags.clean === true,
      creating: flags.creating === true,
      shared: this.#shared,
      buffered: this.#buffered,
    })
    this.#writing = true
    this.#deps.sideFile.write(sequence % 2 === 0 ? 0 : 1, slot, (error) => {
      this.#writing = false
      if (error === undefined) {
        this.#sequence = sequence
        this.#recorded = position.commit
      }
      done(error)
    })
  }

  #catchUp(): void {
    this.record(this.#deps.position(), {}, (error) => {
      const whenIdle = this.#whenIdle
      this.#whenIdle = undefined
      if (whenIdle !== undefined) whenIdle()
      else if (error !== undefined) this.#deps.failed(error)
      else if (this.#deps.position().commit > this.#recorded) this.follow()
    })
  }
}
