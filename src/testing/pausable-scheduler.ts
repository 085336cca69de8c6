/** A scheduler that holds back a node's work while the node is paused, and runs it in order afterwards. */
import { eventLoopScheduler } from '../io/clock.js'
import type { Scheduler } from '../ports/scheduler.js'

export class PausableScheduler implements Scheduler {
  /** Undefined while the node runs. A paused node sets no new timers, and FaultyNetwork bounds the frames. */
  #held: (() => void)[] | undefined

  afterTurn(work: () => void): void {
    eventLoopScheduler.afterTurn(() => this.run(work))
  }

  after(delayMs: number, work: () => void): () => void {
    let isCancelled = false
    const cancel = eventLoopScheduler.after(delayMs, () => this.run(() => isCancelled || work()))
    return () => {
      isCancelled = true
      cancel()
    }
  }

  /** Runs `work` now, or when the pause ends. */
  run(work: () => void): void {
    if (this.#held === undefined) work()
    else this.#held.push(work)
  }

  pause(): void {
    this.#held ??= []
  }

  resume(): void {
    const held = this.#held ?? []
    this.#held = undefined
    for (const work of held) work()
  }
}
