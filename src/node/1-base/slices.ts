/**
 * Cuts background work into short, timed slices, because a slice blocks the event loop.
 *
 * A slice ends after two milliseconds or a fixed number of items. The item limit is for the simulator, where no time
 * passes within a turn. A single item is never split.
 */
import { limits } from '../../common/limits.js'
import type { Clock } from '../../ports/clock.js'
import type { Scheduler } from '../../ports/scheduler.js'
import { type BackgroundTask, DurationHistogram, TASKS } from '../../protocol/background/governor.js'

const SLICE_MS = 2

/** `scan`: rows of a page are verified, for whichever task. */
export type SliceKind = BackgroundTask | 'scan'
export const SLICE_KINDS: readonly SliceKind[] = [...TASKS, 'scan']

export class Slices {
  readonly #clock: Clock
  readonly #scheduler: Pick<Scheduler, 'afterTurn'>
  readonly #durations = new Map(SLICE_KINDS.map((kind) => [kind, new DurationHistogram()] as const))
  #isWithin = false

  constructor(clock: Clock, scheduler: Pick<Scheduler, 'afterTurn'>) {
    this.#clock = clock
    this.#scheduler = scheduler
  }

  /** Slice durations since the node started. */
  durations(kind: SliceKind): DurationHistogram {
    return this.#durations.get(kind)!
  }

  /** Times one slice. A nested call counts as part of the outer one. */
  run<T>(kind: SliceKind, slice: () => T): T {
    if (this.#isWithin) return slice()
    this.#isWithin = true
    const beganMs = this.#clock.monotonicMs()
    try {
      return slice()
    } finally {
      this.#isWithin = false
      this.durations(kind).add(this.#clock.monotonicMs() - beganMs)
    }
  }

  /** Calls `each` for 0 … `count` − 1 in slices, the first of them now. Calls `done` in the turn of the last. */
  each(kind: SliceKind, count: number, each: (index: number) => void, done: () => void): void {
    const goOn = (from: number): void => {
      const to = this.run(kind, () => this.#items(from, count, each))
      if (to < count) this.#scheduler.afterTurn(() => goOn(to))
      else done()
    }
    goOn(0)
  }

  #items(from: number, count: number, each: (index: number) => void): number {
    const untilMs = this.#clock.monotonicMs() + SLICE_MS
    const end = Math.min(count, from + limits.sliceItems)
    let index = from
    while (index < end) {
      each(index++)
      if (this.#clock.monotonicMs() >= untilMs) break
    }
    return index
  }
}
