import type { Clock } from '../../../ports/clock.js'
import type { Scheduler } from '../../../ports/scheduler.js'

/** A write to a socket costs as much as some ten changes in it. So each change a millisecond adds this to the pause. */
const PAUSE_PER_RATE_MS = 2
const LONGEST_PAUSE_MS = 6
/** The rate is taken over this long. */
const WINDOW_MS = 100

/** Runs a function when it is asked to: in the same turn while changes are rare, with pauses when they are many. */
export class Pacer {
  readonly #ports: { readonly clock: Clock; readonly scheduler: Scheduler }
  readonly #run: () => void
  #isAsked = false
  #ranMs = 0
  #pauseMs = 0
  #changes = 0
  #countedSinceMs = 0

  constructor(ports: { readonly clock: Clock; readonly scheduler: Scheduler }, run: () => void) {
    this.#ports = ports
    this.#run = () => {
      this.#isAsked = false
      this.#ranMs = ports.clock.monotonicMs()
      run()
    }
  }

  get isUnderLoad(): boolean {
    return this.#pauseMs === LONGEST_PAUSE_MS
  }

  count(changes: number): void {
    this.#changes += changes
  }

  ask(): void {
    if (this.#isAsked) return
    this.#isAsked = true
    const { clock, scheduler } = this.#ports
    const nowMs = clock.monotonicMs()
    if (nowMs - this.#countedSinceMs >= WINDOW_MS) {
      const rate = this.#changes / (nowMs - this.#countedSinceMs)
      this.#pauseMs = Math.min(LONGEST_PAUSE_MS, rate * PAUSE_PER_RATE_MS)
      this.#changes = 0
      this.#countedSinceMs = nowMs
    }
    const waitMs = Math.floor(this.#ranMs + this.#pauseMs - nowMs)
    if (waitMs > 0) scheduler.after(waitMs, this.#run)
    else scheduler.afterTurn(this.#run)
  }
}
