import { CODES } from '../../kernel/index.js'
import { limits } from '../../limits.js'
import type { Space } from '../../ports/disk.js'
import type { EngineError } from '../../ports/engine.js'
import type { Log } from '../../ports/log.js'
import type { Scheduler } from '../../ports/scheduler.js'
import type { HintEffect, HintOperation } from '../../protocol/hints/hint-queues.js'
import type { KeyEffect, KeyOperation } from '../../protocol/replica/key-queues.js'
import type { GuardStats } from './types.js'

/** Of the floor, what is left for the engine itself: below that tombstones are refused, too. */
const FOR_REMOVALS = 3 / 4

/**
 * Keeps the engine from running into the end of the disk. Below the floor, rows are refused; what makes room (deletes, removals,
 * compaction) goes on. Between measurements the bytes written are taken off the last one, as if nothing had been freed; near the floor
 * each commit is followed by a measurement, so that nothing is refused for that. The reserve is held while there is room to spare and
 * given up when the engine has run into the end all the same.
 */
interface FreeSpaceDeps {
  readonly space: Space
  readonly scheduler: Scheduler
  readonly log: Log
  readonly stats: GuardStats
  readonly floorBytes: number
}

export class FreeSpace {
  readonly #deps: FreeSpaceDeps
  #freeBytes = Number.POSITIVE_INFINITY
  #low = false
  #held = false
  #measuring = false
  #measured = 0
  #running = false
  #cancel: (() => void) | undefined

  constructor(deps: FreeSpaceDeps) {
    this.#deps = deps
  }

  /** True: rows are to be refused. `bytesAhead`: taken already, and not written yet. */
  isLow(bytesAhead: number): boolean {
    return this.#low || this.#freeBytes - bytesAhead < this.#deps.floorBytes
  }

  /** True: so little is left that not even a delete is taken. */
  get exhausted(): boolean {
    return this.#low && this.#freeBytes < this.#deps.floorBytes * (1 - FOR_REMOVALS)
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
    if (this.#isNear) this.measureNow()
  }

  /** Measures now instead of at the end of the interval. */
  measureNow(): void {
    if (this.#measuring || !this.#running) return
    this.#cancel?.()
    this.#measure(() => {})
  }

  /** The engine says that there is no room at all, whatever was last measured. */
  ranOut(): void {
    this.#setFreeBytes(0)
  }

  get #isNear(): boolean {
    return this.#freeBytes < 2 * this.#deps.floorBytes
  }

  /** Gives the reserve up, if there is one. */
  release(done: () => void): void {
    this.#held = false
    this.#deps.space.releaseReserve((error) => {
      if (error !== undefined) this.#deps.log.warn('storage-reserve-stuck', { reason: error.message })
      done()
    })
  }

  #measure(done: () => void): void {
    this.#measuring = true
    this.#deps.space.measure((error, freeBytes) => {
      this.#measuring = false
      this.#measured++
      if (error === undefined) this.#setFreeBytes(freeBytes)
      if (this.#running)
        this.#cancel = this.#deps.scheduler.after(limits.storageMeasureMs, () => this.#measure(() => {}))
      this.#holdReserve()
      done()
    })
  }

  /** A little above the floor is needed to get out of it, so that the store does not flutter. */
  #setFreeBytes(freeBytes: number): void {
    const { floorBytes, log, stats } = this.#deps
    this.#freeBytes = freeBytes
    stats.freeBytes = freeBytes
    const low = freeBytes < (this.#low ? floorBytes + floorBytes / 8 : floorBytes)
    if (low === this.#low) return
    this.#low = low
    if (low) log.error('storage-full', { freeBytes, floorBytes })
    else log.info('storage-has-room', { freeBytes, floorBytes })
  }

  /** Not in the first seconds, when its writing would delay others', and not where rows would be refused for it. */
  #holdReserve(): void {
    const early = this.#measured < limits.storageReserveAfter
    if (this.#held || early || this.#isNear || !this.#running) return
    this.#held = true
    this.#deps.space.holdReserve((error) => this.#reserveTried(error))
  }

  #reserveTried(error: EngineError | undefined): void {
    if (error === undefined) return
    this.#held = false
    this.#deps.log.warn('storage-no-reserve', { reason: error.message })
  }
}

/**
 * Bytes that lanes have taken and not yet settled. The guard sees a write only when its lane is flushed, in a later turn; until then nothing but this tells
 * whoever comes next that the room is promised.
 */

type Operation = KeyOperation | HintOperation

export function reserveBytes(guard: { reservedBytes: number }, operation: Operation): void {
  guard.reservedBytes += bytesOf(operation)
}

/** Takes back what was promised to an operation that ends with this effect: a write refused by its row is only applied, never settled. */
export function releaseBytes(guard: { reservedBytes: number }, effect: KeyEffect | HintEffect): void {
  const isOver =
    effect.kind === 'settled' ||
    (effect.kind === 'applied' && effect.code <= 0 && effect.code !== CODES.ALREADY)
  if (isOver) guard.reservedBytes -= bytesOf(effect.operation)
}

function bytesOf(operation: Operation): number {
  if (operation.kind === 'write') return operation.write.value.length
  return operation.kind === 'merge' || operation.kind === 'keep' ? operation.object.length : 0
}

/**
 * How fast the room on a disk goes, from one look a minute over the last hour.
 *
 * Compaction takes room and gives it back, a file of somebody else's comes once, and neither fills a disk. So what counts is the most that was free in each third of the time, and
 * of its two falls the smaller one:
 *
 *     free   ▔▔╲▁╱▔╲▁▁          ▔ the most of each third
 *                   ╲▁╱▔╲▁▁
 *                          ╲▁╱▔
 */
const EVERY_MS = 60_000
const MAX_SAMPLES = 60
/** Before, nothing can be told from noise. */
const MIN_SAMPLES = 15

export interface Shrinking {
  /** So much less was free after so many seconds; 0: it does not shrink steadily. */
  readonly bytes: number
  readonly seconds: number
}

export class FreeSpaceTrend {
  #samples: number[] = []
  #nextMs = Number.NEGATIVE_INFINITY

  /** May be called as often as one likes. `freeBytes` below 0: not known yet. */
  sample(nowMs: number, freeBytes: number): void {
    if (nowMs < this.#nextMs || freeBytes < 0) return
    this.#nextMs = nowMs + EVERY_MS
    this.#samples.push(freeBytes)
    if (this.#samples.length > MAX_SAMPLES) this.#samples.shift()
  }

  /** Undefined: it is too early to tell. */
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
