import { limits } from '../../limits.js'
import type { Clock } from '../../ports/clock.js'
import type { SideFile } from '../../ports/disk.js'
import type { BatchOperation, EngineError } from '../../ports/engine.js'
import type { Scheduler } from '../../ports/scheduler.js'
import {
  appendOperations,
  bytesOf,
  encodeWatermark,
  holdsData,
  markOperation,
  type Position,
} from './format.js'
import type { OwnedEngine } from './owned-engine.js'
import type { GuardStats, Lost, StorageFault, Turn, WriteOperation } from './types.js'

/**
 * Group commit. One batch is under way at a time, with one sync; all that is asked meanwhile waits and is the next batch. So
 * the queue grows exactly as long as the disk is slow, a sync is shared by all who wait for one, and an idle store commits a
 * lone write at once. With one batch in flight there is never a doubt about the order, and after a failure there is exactly
 * one batch of which it is not known whether it is there.
 *
 *     turn        disk
 *     a b c  ──▶  [a b c]──────sync──▶ acknowledge a b c
 *       d e f g             (wait)     [d e f g]──────sync──▶ …
 *
 * Writes for which nobody waits (durability `buffered`) may stand in the queue for some milliseconds, until there are many of them or
 * one comes for which somebody does.
 */
export interface QueuedWrite {
  readonly operations: readonly WriteOperation[]
  readonly bytes: number
  /** It was acknowledged when it came, and waits here to be written out. */
  readonly isBuffered: boolean
  readonly done: (fault: StorageFault | undefined) => void
}

/** The batch that is under way, or that failed. */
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
  readonly sync: boolean
  /** The batch is durable; called before its writes are acknowledged. */
  committed(flight: InFlightBatch): void
  /** Nothing more is committed until `resume`. The flight's writes are still unanswered. */
  failed(error: EngineError, flight: InFlightBatch): void
}

/** Waits until so many writes have landed. */
interface Barrier {
  readonly at: number
  readonly done: (committed: boolean) => void
}

/** What the mark of every batch says besides its number. */
interface StorageEpoch {
  readonly boot: number
  readonly incarnation: string
}

export class CommitQueue {
  readonly #deps: CommitQueueDeps
  #queue: QueuedWrite[] = []
  #flight: InFlightBatch | undefined
  #flightMs = 0
  #flightBytes = 0
  #epoch: StorageEpoch | undefined
  #lastCommit = 0
  #hasRows = false
  #flushDue = false
  /** Somebody waits for what is in the queue, or it has waited long enough. */
  #flushWanted = false
  #cancelPause: (() => void) | undefined
  #afterBatch: (() => void)[] = []
  /** Writes ever queued, and those of them that wait for the disk no more: they are on it, or it has failed. */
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

  /** Rows have been written to this database, now or ever. Every mark says so, whether or not the first of their batches succeeds. */
  get hasRows(): boolean {
    return this.#hasRows
  }

  get busy(): boolean {
    return this.#flight !== undefined || this.#queue.length > 0
  }

  get inFlight(): boolean {
    return this.#flight !== undefined
  }

  /** How long the disk has been standing still, in ms: 0 while it is not longer than a disk may take for a batch. */
  get stalledMs(): number {
    if (this.#flight === undefined) return 0
    const forMs = this.#deps.clock.monotonicMs() - this.#flightMs
    return forMs > limits.storageStallMs ? forMs : 0
  }

  /** True while what waits is within its bounds. */
  get hasCapacity(): boolean {
    const { queuedWrites, queuedBytes } = this.#deps.stats
    return queuedWrites < limits.storageQueueWrites && queuedBytes < limits.storageQueueBytes
  }

  /** Taken, and not on the disk yet. */
  get bytesAhead(): number {
    return this.#deps.stats.queuedBytes + this.#flightBytes
  }

  /** Commits go on from `lastCommit`, marked with this start and incarnation. */
  resume(lastCommit: number, epoch: StorageEpoch, hasRows = this.#hasRows): void {
    this.#lastCommit = lastCommit
    this.#epoch = { boot: epoch.boot, incarnation: epoch.incarnation }
    this.#hasRows = hasRows
  }

  /** Commits nothing more until `resume`, and gives back what waits. */
  halt(): readonly QueuedWrite[] {
    const queue = this.#queue
    this.#queue = []
    this.#deps.stats.backlogWrites = 0
    this.#epoch = undefined
    this.#flushWanted = false
    this.#endPause()
    this.#count()
    // What is under way may still land.
    this.#finished = this.#added - (this.#flight?.writes.length ?? 0)
    const barriers = this.#barriers
    this.#barriers = []
    for (const { done } of barriers) done(false)
    return queue
  }

  /** `isBuffered`: it has been acknowledged, and may wait for others. */
  add(operations: readonly WriteOperation[], done: QueuedWrite['done'], isBuffered = false): void {
    this.#push({ operations, bytes: bytesOf(operations), isBuffered, done })
    if (isBuffered && this.#deps.stats.queuedBytes < limits.bufferBatchBytes) this.#pause()
    else this.flushSoon()
  }

  /** Writes that `halt` or a failure gave back, before any others. */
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

  /** All that has been written so far is durable, or (false) will not be before the storage is opened again. At once if nothing waits. */
  whenCommitted(done: Barrier['done']): void {
    if (this.#finished === this.#added) done(true)
    else {
      this.#barriers.push({ at: this.#added, done })
      this.flushSoon()
    }
  }

  /** What waits leaves now. */
  flushSoon(): void {
    if (this.#queue.length === 0) return
    this.#flushWanted = true
    if (this.#flight !== undefined || this.#flushDue) return
    this.#flushDue = true
    this.#deps.turn.after(() => {
      this.#flushDue = false
      this.#flush()
    })
  }

  /** Runs `run` when the batch that is under way now has ended, either way; at once if none is. */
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
    for (const { operations } of flight.writes) {
      appendOperations(batch, operations, flight.commit)
      this.#hasRows ||= operations.some(holdsData)
    }
    const { boot, incarnation } = this.#epoch
    batch.push(markOperation({ boot, incarnation, commit: flight.commit, hasRows: this.#hasRows }))
    this.#flight = flight
    this.#flightBytes = flight.writes.reduce((sum, write) => sum + write.bytes, 0)
    this.#flightMs = this.#deps.clock.monotonicMs()
    this.#deps.stats.largestBatch = Math.max(this.#deps.stats.largestBatch, batch.length)
    this.#deps.engine.batch(batch, this.#deps.sync, (error) => this.#batchEnded(flight, error))
  }

  /** As many of the waiting writes as one batch may hold, at least one. */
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

  /** The next batch goes to the disk before the writes of this one are acknowledged: what follows from those takes its time. */
  #batchEnded(flight: InFlightBatch, error: EngineError | undefined): void {
    this.#flight = undefined
    this.#flightBytes = 0
    this.#finished += flight.writes.length
    const callbacks = this.#afterBatch
    this.#afterBatch = []
    if (error === undefined) {
      this.#lastCommit = flight.commit
      this.#deps.committed(flight)
      this.#flush()
      for (const write of flight.writes) write.done(undefined)
      this.#passBarriers()
    } else {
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

/**
 * Writes the side file: at once when a start, an incarnation or a clean stop has to be recorded, and by itself while commits go
 * on, so that the watermark is never further behind than the delay and one write.
 */
const DELAY_MS = 150

interface WatermarkDeps {
  readonly sideFile: SideFile
  readonly scheduler: Scheduler
  /** What the timed writes record. */
  position(): RecordedPosition
  failed(error: EngineError): void
}

export interface RecordedPosition extends Position {
  readonly lost: Lost
}

type Flags = { readonly clean?: boolean; readonly creating?: boolean }

export class WatermarkWriter {
  readonly #deps: WatermarkDeps
  /** Of the last write that succeeded. One that failed is repeated in its own slot: the other slot holds what is still good. */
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

  /** Goes on from what the side file says: its last record, who it belongs to, and in which mode that start wrote. */
  resume(sequence: number, shared: boolean, buffered: boolean): void {
    this.#sequence = sequence
    this.#shared = shared
    this.#buffered = buffered
  }

  /** The mode in which this start writes: from the next record on. */
  writesAs(buffered: boolean): void {
    this.#buffered = buffered
  }

  /** This node is a member beside others: true from the next record on, for ever. */
  share(): void {
    if (this.#shared) return
    this.#shared = true
    this.follow()
  }

  /** There are commits that the side file does not know of. */
  follow(): void {
    if (this.#cancel !== undefined || this.#writing) return
    this.#cancel = this.#deps.scheduler.after(DELAY_MS, () => {
      this.#cancel = undefined
      this.#catchUp()
    })
  }

  /** Writes nothing more by itself; `idle` when no write is under way. */
  stop(idle: () => void): void {
    this.#cancel?.()
    this.#cancel = undefined
    if (this.#writing) this.#whenIdle = idle
    else idle()
  }

  /** Records this now. Not while another write is under way. */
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
