/**
 * Holds writes back until enough members have joined: the number that the operator asked for and, for
 * a limited time, all founders.
 */

import { limits } from '../../../common/limits.js'
import type { Clock } from '../../../ports/clock.js'
import type { Membership } from '../../../protocol/membership/membership.js'

export class StartupMembers {
  readonly #clock: Clock
  readonly #membership: Membership
  readonly #wanted: number
  readonly #founders: number
  readonly #untilMs: number

  /** `founders`: how many nodes have just bootstrapped together. 1 for an older cluster or a sole founder. */
  constructor(clock: Clock, membership: Membership, wanted = 1, founders = 1) {
    this.#clock = clock
    this.#membership = membership
    this.#wanted = wanted
    this.#founders = founders
    this.#untilMs = clock.monotonicMs() + limits.awaitFoundersMs
  }

  get awaitedMembers(): number {
    const isOver = this.#founders === 1 || this.#clock.monotonicMs() >= this.#untilMs
    return isOver ? this.#wanted : Math.max(this.#wanted, this.#founders)
  }

  get isTooSmall(): boolean {
    return this.#membership.ring.hosts < this.awaitedMembers
  }
}
