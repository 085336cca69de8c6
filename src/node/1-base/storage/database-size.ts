import type { Engine } from '../../../ports/engine.js'
import type { Scheduler } from '../../../ports/scheduler.js'

/** A disk that hangs must not hold up a report. */
const PATIENCE_MS = 500

/** Measures the size of the database on demand, one measurement at a time. */
export class DatabaseSize {
  /** As last measured; -1 if it never was. */
  bytes = -1
  readonly #engine: Engine
  readonly #scheduler: Scheduler
  #isMeasuring = false
  readonly #waiting: ((bytes: number) => void)[] = []

  constructor(engine: Engine, scheduler: Scheduler) {
    this.#engine = engine
    this.#scheduler = scheduler
  }

  /** Gives the last size if the measurement fails or is late. */
  measure(done: (bytes: number) => void): void {
    const isLate = this.#isMeasuring && this.#waiting.length === 0
    if (this.#engine.size === undefined || isLate) return done(this.bytes)
    if (this.#waiting.push(done) > 1) return
    this.#isMeasuring = true
    const cancel = this.#scheduler.after(PATIENCE_MS, () => this.#answer())
    this.#engine.size((error, bytes) => {
      cancel()
      this.#isMeasuring = false
      if (error === undefined) this.bytes = bytes
      this.#answer()
    })
  }

  #answer(): void {
    for (const done of this.#waiting.splice(0)) done(this.bytes)
  }
}
