/**
 * Writes of large values take turns: as many at a time as keep disks and connections busy. Those that wait cost the memory of their values and nothing else, and
 * have not begun; one that could not be done any more in the time that is left to it is refused, and its client may come back. Were all begun at once, each would take as long as
 * all of them together, and most would be answered that nobody knows.
 */
import { Fifo } from '../../fifo.js'
import { limits } from '../../limits.js'

export interface LargeWrite {
  readonly bytes: number
  readonly deadlineMs: number
  /** `ended` is to be called once, when it has been answered. */
  begin(ended: () => void): void
  refuse(): void
}

/** What a write says of how long the next one takes. */
const WEIGHT = 1 / 8

export class LargeWriteQueue {
  readonly #now: () => number
  readonly #waiting = new Fifo<LargeWrite>()
  #waitingBytes = 0
  #underWayBytes = 0
  /** How long they take from their beginning to their answer, in the mean of the last ones. */
  #tookMs = 0

  constructor(now: () => number) {
    this.#now = now
  }

  /** Those that have not begun. */
  get waiting(): number {
    return this.#waiting.length
  }

  /** Begins within this call, or later; or is refused. */
  take(write: LargeWrite): void {
    if (this.#waiting.length === 0 && this.#fits(write)) this.#begin(write)
    else if (this.#waitingBytes + write.bytes > limits.largeWriteBytesWaiting) write.refuse()
    else {
      this.#waiting.push(write)
      this.#waitingBytes += write.bytes
    }
  }

  /** Call often: refuses those whose time is up. */
  tick(): void {
    if (this.#waiting.length === 0) return
    const lastMs = this.#now() + this.#tookMs
    for (const late of this.#waiting.remove(({ deadlineMs }) => deadlineMs <= lastMs)) {
      this.#waitingBytes -= late.bytes
      late.refuse()
    }
    this.#next()
  }

  /** One is always under way, however large. */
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
    write.begin(() => {
      this.#underWayBytes -= write.bytes
      this.#tookMs += WEIGHT * (this.#now() - beganMs - this.#tookMs)
      this.#next()
    })
  }
}
