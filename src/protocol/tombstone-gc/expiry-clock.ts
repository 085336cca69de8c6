/**
 * Says which ends are surely past. The wall clock may hide a value at once, but removing it needs more: a clock that was wrong
 * for a moment must not delete for good.
 *
 * The wall clock is *steady* while it keeps pace with the monotonic one. A start of the node or a jump begins the count anew.
 */

/** A step of more than this share of the grace period is a jump. */
const JUMP_SHARE = 1 / 4
/** In grace periods: an hour by default. */
const LONG_GAP = 30

export class ExpiryClock {
  readonly #graceMs: number
  #wallMs = 0
  #earliestMs = 0
  #monotonicMs = Number.NaN
  #steadyForMs = 0

  constructor(graceMs: number) {
    this.#graceMs = graceMs
  }

  /** `earliestMs` is before `wallMs` while the members' clocks leave the time in doubt. */
  tick(monotonicMs: number, wallMs: number, earliestMs = wallMs): void {
    this.#earliestMs = earliestMs
    const passedMs = monotonicMs - this.#monotonicMs
    const isSteady = Math.abs(wallMs - this.#wallMs - passedMs) <= this.#graceMs * JUMP_SHARE
    this.#steadyForMs = isSteady ? this.#steadyForMs + passedMs : 0
    this.#monotonicMs = monotonicMs
    this.#wallMs = wallMs
  }

  /** Values that end at this wall time or before have been hidden here for a whole grace period. Below 0: none. */
  get pastMs(): number {
    return this.#steadyForMs >= this.#graceMs ? this.agreedMs : -1
  }

  /**
   * Like `pastMs`, but steady or not: for the answer to another node's proposal. That node's clock is steady, so this one only
   * has to agree. Otherwise a node that restarts often would stop all removal.
   */
  get agreedMs(): number {
    return Math.floor(this.#earliestMs - this.#graceMs)
  }

  /**
   * Ends before this time are in doubt; 0: none. They lie long before the start or jump, which was not long ago. The node may
   * have been off for so long, or its clock is far ahead. A single node has no peer to tell it which, so it waits.
   */
  get doubtedBeforeMs(): number {
    const longMs = LONG_GAP * this.#graceMs
    return this.#steadyForMs < longMs ? Math.max(0, Math.floor(this.#wallMs - this.#steadyForMs - longMs)) : 0
  }
}
