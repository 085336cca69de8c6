/**
 * Limits the requests that one client has under way; the others wait in order. A node sheds what it cannot do soon, so a
 * burst that is sent at once fails in part. The window then shrinks to what the nodes have taken, and grows with each answer.
 */
import type { Call } from './call.js'

/** With fewer requests than this, the client is not the cause of an overload. */
const SMALLEST = 32
const GROWTH_PER_CALL = 1 / 16

export class CallWindow {
  readonly #capacity: () => number
  /** Each with the number of those that were under way before it. */
  readonly #underWay = new Map<Call, number>()
  /** The client bounds them, with all its calls. */
  readonly #waiting = new Set<Call>()
  /** Kept, because a new iterator would walk over all entries deleted so far. */
  #next: Iterator<Call> | undefined
  #size = Number.POSITIVE_INFINITY
  #isStarting = false

  /** `capacity`: what the connections can carry now. */
  constructor(capacity: () => number) {
    this.#capacity = capacity
  }

  get #hasRoom(): boolean {
    return this.#underWay.size + 1 <= Math.min(this.#size, this.#capacity())
  }

  /** True if the call may send now. Otherwise its `resume` is called in its turn. */
  enter(call: Call): boolean {
    const maySend = this.#waiting.size === 0 && this.#hasRoom
    if (maySend) this.#underWay.set(call, this.#underWay.size)
    else this.#waiting.add(call)
    return maySend
  }

  /** The nodes have shed this call. True if it now waits for another turn, behind the client's other calls. */
  shed(call: Call): boolean {
    if (this.#underWay.get(call)! < SMALLEST) return false
    this.#underWay.delete(call)
    this.#waiting.add(call)
    this.#size = Math.max(SMALLEST, this.#underWay.size)
    this.#resumeWaiting()
    return true
  }

  /** The call has ended, or pauses. */
  leave(call: Call): void {
    if (this.#underWay.delete(call)) this.#size += GROWTH_PER_CALL
    else this.#waiting.delete(call)
    this.#resumeWaiting()
  }

  #resumeWaiting(): void {
    // A call may end as it resumes; thousands of those would overflow the stack.
    if (this.#isStarting) return
    this.#isStarting = true
    while (this.#waiting.size > 0 && this.#hasRoom) {
      this.#next ??= this.#waiting.values()
      const next: Call = this.#next.next().value
      this.#waiting.delete(next)
      this.#underWay.set(next, this.#underWay.size)
      next.resume()
    }
    if (this.#waiting.size === 0) this.#next = undefined
    if (this.#underWay.size === 0) this.#size = Number.POSITIVE_INFINITY
    this.#isStarting = false
  }
}
