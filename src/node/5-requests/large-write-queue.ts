/**
 * Limits concurrent large writes to what keeps disks and connections busy. A queued write has not started and costs
 * only the memory of its value. If it can no longer finish in time it is refused, and the client can safely retry. If
 * all started at once, each would take as long as all together, and most would time out with an unknown outcome.
 */
import { Fifo } from '../../common/fifo.js'
import { limits } from '../../common/limits.js'

export interface LargeWrite {
  readonly bytes: number
  readonly deadlineMs: number
  /** Must call `ended` when the write is answered, and must not throw. Only the first call counts. */
  begin(ended: () => void): void
  refuse(): void
}

/** Weight of a new sample in the moving average. */
const WEIGHT = 1 / 8

export class LargeWriteQueue {
  readonly #now: () => number
  readonly #waiting = new Fifo<LargeWrite>()
  #waitingBytes = 0
  #underWayBytes = 0
  /** Moving average of the time from start to answer. */
  #tookMs = 0

  constructor(now: () => number) {
    this.#now = now
  }

  get waiting(): number {
    return this.#waiting.length
  }

  /** Starts the write, queues it or refuses it. */
  take(write: LargeWrite): void {
    if (this.#waiting.length === 0 && this.#fits(write)) this.#begin(write)
    else if (this.#waitingBytes + write.bytes > limits.largeWriteBytesWaiting) write.refuse()
    else {
      this.#waiting.push(write)
      this.#waitingBytes += write.bytes
    }
  }

  /** Refuses queued writes that can no longer finish in time. Call it often. */
  tick(): void {
    if (this.#waiting.length === 0) return
    const lastMs = this.#now() + this.#tookMs
    for (const late of this.#waiting.remove(({ deadlineMs }) => deadlineMs <= lastMs)) {
      this.#waitingBytes -= late.bytes
      late.refuse()
    }
    this.#next()
  }

  /** A single write always fits, however large. */
  #fits({ bytes }: LargeWrite): boolean {
    return this.#underWayBytes === 0 || this.#underWayBytes + bytes <= limits.largeWriteBytes
  }

  #next(): void {
    for (
      let first = this.#waiting.peek();
      first !== undefined && this.#fits(first);
      first = this.#waiting.peek()
    ) {
      this.#waiting.shift()
      this.#waitingBytes -= first.bytes
      if (first.deadlineMs <= this.#now() + this.#tookMs) first.refuse()
      else this.#begin(first)
    }
  }

  #begin(write: LargeWrite): void {
    const beganMs = this.#now()
    this.#underWayBytes += write.bytes
    let isUnderWay = true
    write.begin(() => {
      if (!isUnderWay) return
      isUnderWay = false
      this.#underWayBytes -= write.bytes
      this.#tookMs += WEIGHT * (this.#now() - beganMs - this.#tookMs)
      this.#next()
    })
  }
}
