import type { Clock } from '../../ports/clock.js'
import type { Scheduler } from '../../ports/scheduler.js'

/** A write to a socket costs as much as some ten changes in it, so under load watches gather them for this long. */
const EVERY_MS = 3

/** Runs a function when it is asked to: in the same turn after a pause, and at most every few milliseconds. */
export class Pacer {
  readonly #ports: { readonly clock: Clock; readonly scheduler: Scheduler }
  readonly #run: () => void
  #ranMs = Number.NEGATIVE_INFINITY
  #isAsked = false

  constructor(ports: { readonly clock: Clock; readonly scheduler: Scheduler }, run: () => void) {
    this.#ports = ports
    this.#run = () => {
      this.#isAsked = false
      this.#ranMs = ports.clock.monotonicMs()
      run()
    }
  }

  ask(): void {
    if (this.#isAsked) return
    this.#isAsked = true
    const { clock, scheduler } = this.#ports
    const waitMs = Math.ceil(this.#ranMs + EVERY_MS - clock.monotonicMs())
    if (waitMs > 0) scheduler.after(waitMs, this.#run)
    else scheduler.afterTurn(this.#run)
  }
}
