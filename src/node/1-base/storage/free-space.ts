/**
 * Free disk space: its minimum (--free-space-floor), the reserve file, bytes reserved for admitted writes, and the trend.
 *
 * Below the minimum rows are refused, while deletes, removals and compaction go on because they free space. Space that
 * the engine needs to compact does not count as free for rows. Between measurements, written bytes are subtracted as
 * if nothing had been freed. An engine may take several times as much, so the more is written the sooner the next
 * measurement comes, and near the minimum after every commit. The reserve file is held while space is plentiful, and
 * released if the engine fills the disk anyway.
 */

import { limits } from '../../../common/limits.js'
import { CODES } from '../../../kernel/index.js'
import type { Clock } from '../../../ports/clock.js'
import { bytesForRows, type Space } from '../../../ports/disk.js'
import type { EngineError } from '../../../ports/engine.js'
import type { Log } from '../../../ports/log.js'
import type { Scheduler } from '../../../ports/scheduler.js'
import type { HintEffect, HintOperation } from '../../../protocol/hints/hint-queues.js'
import type { KeyOperation } from '../../../protocol/replica/key-operation.js'
import type { KeyEffect } from '../../../protocol/replica/key-queues.js'
import type { GuardStats } from './types.js'

/** The share of the minimum that deletes may use. The rest is left for the engine. */
const FOR_REMOVALS = 3 / 4

/** Writing this share of the space above the minimum triggers a measurement. */
const UNMEASURED = 1 / 8

/** A measurement that takes longer counts as failed. */
const HUNG_MS = 30_000

interface FreeSpaceDeps {
  readonly clock: Pick<Clock, 'monotonicMs'>
  readonly space: Space
  readonly scheduler: Scheduler
  readonly log: Log
  readonly stats: GuardStats
  readonly minFreeBytes: number
}

export class FreeSpace {
  readonly #deps: FreeSpaceDeps
  #freeBytes = Number.POSITIVE_INFINITY
  /** Bytes written since the last measurement began. */
  #unmeasuredBytes = 0
  /** Bytes written since `Space.compactionBytes` was last measured. */
  #grownBytes = 0
  #low = false
  #held = false
  #isAllocating = false
  #measuring = false
  #askedMs = 0
  #error: EngineError | undefined
  #measured = 0
  #running = false
  #cancel: (() => void) | undefined

  constructor(deps: FreeSpaceDeps) {
    this.#deps = deps
  }

  /** True if rows must be refused. `bytesAhead` are accepted but not written yet. */
  isLow(bytesAhead: number): boolean {
    const { space, minFreeBytes } = this.#deps
    // A new row takes its size twice while the room for compaction grows with the database.
    const compactionBytes =
      space.compactionBytes === undefined
        ? 0
        : Math.min(space.compactionBytes + this.#grownBytes + bytesAhead, limits.compactionBytes)
    return (
      this.#low ||
      Math.max(0, bytesForRows(this.#freeBytes, compactionBytes, minFreeBytes)) - bytesAhead < minFreeBytes
    )
  }

  /** True if even deletes must be refused. */
  get exhausted(): boolean {
    return this.#low && this.#freeBytes < this.#deps.minFreeBytes * (1 - FOR_REMOVALS)
  }

  /** Set while measurements fail. The estimate then misses what other programs write. */
  get failure(): string | undefined {
    const isHung = this.#measuring && this.#deps.clock.monotonicMs() - this.#askedMs > HUNG_MS
    const reason = isHung ? 'the file system does not answer' : this.#error?.message
    return reason === undefined ? undefined : `its free space is unknown (${reason})`
  }

  /** Measures now, and from then on at intervals until `stop`. `done` after the first measurement. */
  start(done: () => void): void {
    this.#running = true
    this.#measure(done)
  }

  stop(): void {
    this.#running = false
    this.#cancel?.()
    this.#cancel = undefined
  }

  wrote(bytes: number): void {
    if (!this.#running) return
    this.#setFreeBytes(this.#freeBytes - bytes)
    this.#unmeasuredBytes += bytes
    this.#grownBytes += bytes
    const isDue = this.#unmeasuredBytes > (this.#forRows - this.#deps.minFreeBytes) * UNMEASURED
    if (this.#isNear || isDue) this.measureNow()
  }

  measureNow(): void {
    if (this.#measuring || !this.#running) return
    this.#cancel?.()
    this.#measure(() => {})
  }

  /** The engine reported a full disk, which overrides the last measurement. */
  ranOut(): void {
    this.#setFreeBytes(0)
  }

  get #forRows(): number {
    const { space, minFreeBytes } = this.#deps
    return Math.max(0, bytesForRows(this.#freeBytes, space.compactionBytes ?? 0, minFreeBytes))
  }

  get #isNear(): boolean {
    return this.#forRows < 2 * this.#deps.minFreeBytes
  }

  /** Releases the reserve, if it is held. */
  release(done: () => void): void {
    this.#held = false
    this.#deps.space.releaseReserve((error) => {
      if (error !== undefined) this.#deps.log.warn('storage-reserve-stuck', { reason: error.message })
      done()
    })
  }

  #measure(done: () => void): void {
    this.#measuring = true
    this.#askedMs = this.#deps.clock.monotonicMs()
    this.#unmeasuredBytes = 0
    const mayMissReserve = this.#isAllocating
    this.#deps.space.measure((error, freeBytes) => {
      this.#measuring = false
      this.#measured++
      this.#error = error
      if (error === undefined) {
        this.#grownBytes = 0
        // The measurement may have missed the commits that ended meanwhile.
        const leftBytes = freeBytes - this.#unmeasuredBytes
        this.#setFreeBytes(mayMissReserve ? Math.min(leftBytes, this.#freeBytes) : leftBytes)
      }
      if (this.#running)
        this.#cancel = this.#deps.scheduler.after(limits.storageMeasureMs, () => this.#measure(() => {}))
      this.#holdReserve()
      done()
    })
  }

  /** Leaving the low state takes a little more than the minimum, to prevent flapping. */
  #setFreeBytes(diskFreeBytes: number): void {
    const { minFreeBytes, log, stats } = this.#deps
    this.#freeBytes = diskFreeBytes
    const freeBytes = this.#forRows
    stats.freeBytes = freeBytes
    const low = freeBytes < (this.#low ? minFreeBytes + minFreeBytes / 8 : minFreeBytes)
    if (low === this.#low) return
    this.#low = low
    if (low) log.error('storage-full', { freeBytes, floorBytes: minFreeBytes, diskFreeBytes })
    else log.info('storage-has-room', { freeBytes, floorBytes: minFreeBytes })
  }

  /**
   * Skipped in the first seconds, when it would delay other writes, and near the minimum, where it would get rows
   * refused.
   */
  #holdReserve(): void {
    const early = this.#measured < limits.storageReserveAfter
    const { space, minFreeBytes } = this.#deps
    const fits = this.#forRows - (space.reserveBytes ?? 0) >= 1.5 * minFreeBytes
    if (this.#held || early || this.#isNear || !fits || !this.#running) return
    this.#held = true
    this.#isAllocating = true
    this.#freeBytes -= space.reserveBytes ?? 0
    space.holdReserve((error) => this.#reserveTried(error))
  }

  #reserveTried(error: EngineError | undefined): void {
    this.#isAllocating = false
    if (error === undefined) return
    this.#held = false
    this.#deps.log.warn('storage-no-reserve', { reason: error.message })
  }
}

type Operation = KeyOperation | HintOperation

/**
 * Reserves disk space for an operation that enters a key queue. The guard sees the write only when the queue is
 * flushed, in a later turn. Without a reservation, other writes would be admitted into the same space.
 */
export function reserveBytes(guard: { reservedBytes: number }, operation: Operation): void {
  guard.reservedBytes += bytesOf(operation)
}

/** Releases the reservation if this effect ends the operation. A write that its row refuses ends with `applied`. */
export function releaseBytes(guard: { reservedBytes: number }, effect: KeyEffect | HintEffect): void {
  const isOver =
    effect.kind === 'committed' ||
    (effect.kind === 'applied' && effect.code <= 0 && effect.code !== CODES.ALREADY)
  if (isOver) guard.reservedBytes -= bytesOf(effect.operation)
}

function bytesOf(operation: Operation): number {
  if (operation.kind === 'write') return operation.write.value.length
  return operation.kind === 'merge' || operation.kind === 'keep' ? operation.object.length : 0
}

const EVERY_MS = 60_000
const MAX_SAMPLES = 60
/** With fewer samples a trend cannot be told from noise. */
const MIN_SAMPLES = 15

export interface Shrinking {
  /** Free space fell by `bytes` within `seconds`. 0 if it does not fall steadily. */
  readonly bytes: number
  readonly seconds: number
}

/**
 * Estimates how fast the disk fills, from one sample a minute over the last hour.
 *
 * Compaction uses space only briefly and another program's file appears only once, so neither should count. The
 * estimate takes the peak of each third of the period, and the smaller of the two drops between them:
 *
 *     free   ▔▔╲▁╱▔╲▁▁          ▔ the peak of each third
 *                   ╲▁╱▔╲▁▁
 *                          ╲▁╱▔
 */
export class FreeSpaceTrend {
  #samples: number[] = []
  #nextMs = Number.NEGATIVE_INFINITY

  /** May be called at any rate. A negative `freeBytes` means not measured yet. */
  sample(nowMs: number, freeBytes: number): void {
    if (nowMs < this.#nextMs || freeBytes < 0) return
    this.#nextMs = nowMs + EVERY_MS
    this.#samples.push(freeBytes)
    if (this.#samples.length > MAX_SAMPLES) this.#samples.shift()
  }

  /** Undefined until there are enough samples. */
  get shrinking(): Shrinking | undefined {
    if (this.#samples.length < MIN_SAMPLES) return undefined
    const third = Math.floor(this.#samples.length / 3)
    const [first, second, last] = [-3 * third, -2 * third, -third].map((from) =>
      Math.max(...this.#samples.slice(from, from + third || undefined)),
    ) as [number, number, number]
    const bytes = 2 * Math.max(0, Math.min(first - second, second - last))
    return { bytes, seconds: (2 * third * EVERY_MS) / 1_000 }
  }
}
