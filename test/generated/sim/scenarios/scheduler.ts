/** Schedules the steps of a scenario until it is stopped. */
import type { Timeline } from '../timeline.js'

export class ScenarioScheduler {
  readonly #timeline: Timeline
  readonly #label: string
  #isOver = false

  /** `whose`: what the trace calls these events. */
  constructor(timeline: Timeline, whose: string) {
    this.#timeline = timeline
    this.#label = whose
  }

  get isOver(): boolean {
    return this.#isOver
  }

  later(ms: number, act: () => void): void {
    this.#timeline.after(ms, this.#label, () => {
      if (!this.#isOver) act()
    })
  }

  /** Cancels all remaining steps. */
  stop(): void {
    this.#isOver = true
  }

  /** Adds a line to the transcript. */
  tell(what: string): void {
    this.#timeline.trace.act(this.#timeline.nowMs, what)
  }
}
