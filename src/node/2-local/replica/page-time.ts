/** The deadline of a page, on its way from the node that asks to the members that read. */
import { limits } from '../../../common/limits.js'
import type { Clock } from '../../../ports/clock.js'
import type { Message } from '../../../wire/messages.js'

/** Adds the time that is left to a question for a page. */
export function timed(clock: Pick<Clock, 'monotonicMs'>, question: Message, deadlineMs: number): Message {
  // The spread comes last: V8 is slow to add a field after one.
  return { leftMs: Math.max(0, Math.ceil(deadlineMs - clock.monotonicMs())), ...question } as Message
}

/**
 * The time that a member has for a page. It reads rows for half of it: the asker needs the rest to fetch large values
 * and to decide the keys on which owners differ.
 */
export class PageTime {
  readonly #clock: Pick<Clock, 'monotonicMs'>
  readonly #readsUntilMs: number
  readonly #deadlineMs: number

  constructor(clock: Pick<Clock, 'monotonicMs'>, leftMs: number = limits.defaultTimeoutMs) {
    const nowMs = clock.monotonicMs()
    this.#clock = clock
    this.#readsUntilMs = nowMs + leftMs / 2
    this.#deadlineMs = nowMs + Math.min(leftMs, limits.maxTimeoutMs)
  }

  /** False once the asker has given up. It needs no answer then. */
  readonly isAwaited = (): boolean => this.#clock.monotonicMs() < this.#deadlineMs

  /** True if a page with this many items may read more rows. An empty one goes on, or the listing would never advance. */
  mayGrow(items: number): boolean {
    return this.isAwaited() && (items === 0 || this.#clock.monotonicMs() < this.#readsUntilMs)
  }
}
