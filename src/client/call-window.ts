/** The window that limits the calls which one client has in flight. */

export interface Resumable {
  resume(): void
}

/** With fewer requests than this, the client is not the cause of an overload. */
const MIN_WINDOW = 32
const GROWTH_PER_CALL = 1 / 16

/**
 * Limits the requests that one client has in flight; the others wait in order. Nodes shed load, so part of a large
 * burst fails. The window then shrinks to the number that the nodes accepted, and grows with each answer.
 */
export class CallWindow {
  readonly #capacity: () => number
  /** Maps each call to the number of calls in flight when it was sent. */
  readonly #inFlight = new Map<Resumable, number>()
  /** Bounded by the client's limit on pending calls. */
  readonly #waiting = new Set<Resumable>()
  /** Kept, because a new iterator would walk over all entries deleted so far. */
  #next: Iterator<Resumable> | undefined
  #size = Number.POSITIVE_INFINITY
  #isStarting = false

  /** `capacity`: what the connections can carry now. */
  constructor(capacity: () => number) {
    this.#capacity = capacity
  }

  get #hasCapacity(): boolean {
    return this.#inFlight.size + 1 <= Math.min(this.#size, this.#capacity())
  }

  /** True if the call may send now. Otherwise its `resume` is called in its turn. */
  enter(call: Resumable): boolean {
    const maySend = this.#waiting.size === 0 && this.#hasCapacity
    if (maySend) this.#inFlight.set(call, this.#inFlight.size)
    else this.#waiting.add(call)
    return maySend
  }

  /** The nodes have shed this call. True if it now waits for another turn, behind the client's other calls. */
  requeue(call: Resumable): boolean {
    if (this.#inFlight.get(call)! < MIN_WINDOW) return false
    this.#inFlight.delete(call)
    this.#waiting.add(call)
    this.#size = Math.max(MIN_WINDOW, this.#inFlight.size)
    this.#resumeWaiting()
    return true
  }

  /** The call has ended, or pauses. */
  leave(call: Resumable): void {
    if (this.#inFlight.delete(call)) this.#size += GROWTH_PER_CALL
    else this.#waiting.delete(call)
    this.#resumeWaiting()
  }

  #resumeWaiting(): void {
    // A call may end as it resumes; thousands of those would overflow the stack.
    if (this.#isStarting) return
    this.#isStarting = true
    while (this.#waiting.size > 0 && this.#hasCapacity) {
      this.#next ??= this.#waiting.values()
      const next: Resumable = this.#next.next().value
      this.#waiting.delete(next)
      this.#inFlight.set(next, this.#inFlight.size)
      next.resume()
    }
    if (this.#waiting.size === 0) this.#next = undefined
    if (this.#inFlight.size === 0) this.#size = Number.POSITIVE_INFINITY
    this.#isStarting = false
  }
}
