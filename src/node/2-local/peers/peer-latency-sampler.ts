/**
 * Samples the latency of the requests that peers send for their clients. Without it, a node that has no clients of its
 * own would seem idle and run background work at full speed.
 *
 * One request in four is timed, and a sample is dropped once 64 newer ones have begun. That gives a distribution in
 * fixed memory.
 */

import type { Clock } from '../../../ports/clock.js'

const TIMED_MASK = 3
const SLOTS = 64

export class PeerLatencySampler {
  readonly #clock: Clock
  readonly #served: (tookMs: number) => void
  readonly #peers: string[] = Array.from({ length: SLOTS }, () => '')
  readonly #ids = new Float64Array(SLOTS)
  readonly #beganMs = new Float64Array(SLOTS)
  #count = 0
  #slot = 0

  constructor(clock: Clock, served: (tookMs: number) => void) {
    this.#clock = clock
    this.#served = served
  }

  began(peer: string, id: number): void {
    if ((this.#count++ & TIMED_MASK) !== 0) return
    this.#slot = (this.#slot + 1) % SLOTS
    this.#peers[this.#slot] = peer
    this.#ids[this.#slot] = id
    this.#beganMs[this.#slot] = this.#clock.monotonicMs()
  }

  /** Does nothing if the request was not sampled. */
  ended(peer: string, id: number): void {
    const slot = this.#ids.indexOf(id)
    if (slot < 0 || this.#peers[slot] !== peer) return
    this.#peers[slot] = ''
    this.#served(this.#clock.monotonicMs() - this.#beganMs[slot]!)
  }
}
