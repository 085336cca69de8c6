/** The cluster's time, carried forward from what a node last said. Until one has, as none of 0.11 does, it is the program's own. */
import type { Platform } from '../platform.js'

export class ClusterClock {
  readonly #platform: Platform
  #heard: { readonly atMs: number; readonly monotonicMs: number; readonly wallMs: number } | undefined

  constructor(platform: Platform) {
    this.#platform = platform
  }

  hear(atMs: number): void {
    this.#heard = { atMs, monotonicMs: this.#platform.monotonicMs(), wallMs: this.#platform.wallMs() }
  }

  /** It is at least this late. The monotonic clock may stand still while a machine sleeps. */
  get earliestMs(): number {
    const heard = this.#heard
    return heard ? heard.atMs + this.#platform.monotonicMs() - heard.monotonicMs : this.#platform.wallMs()
  }

  /** Later than `earliestMs` if the machine has slept, but also if its clock was set ahead. */
  get latestMs(): number {
    const { atMs = 0, wallMs = 0 } = this.#heard ?? {}
    return Math.max(this.earliestMs, atMs + this.#platform.wallMs() - wallMs)
  }
}
