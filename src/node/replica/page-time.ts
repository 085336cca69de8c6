/** The deadline of a page, on its way from the node that asks to the members that read. */
import { limits } from '../../common/limits.js'
import type { Clock } from '../../ports/clock.js'
import type { Message } from '../../wire/messages.js'
import { WIRE_OF } from '../../wire/versions.js'

interface Asker {
  readonly clock: Pick<Clock, 'monotonicMs'>
  readonly membership: { readonly self: string }
  wireWith(peer: string): number
}

/** Adds the time that is left to a question for a page, if its member can read that. */
export function timed(asker: Asker, to: string, question: Message, deadlineMs: number): Message {
  if (to !== asker.membership.self && asker.wireWith(to) < WIRE_OF.listDeadlines) return question
  // The spread comes last: V8 is slow to add a field after one.
  return { leftMs: Math.max(0, Math.ceil(deadlineMs - asker.clock.monotonicMs())), ...question } as Message
}

/**
 * The time that a member has for a page. It reads rows for half of it: the asker needs the rest to fetch large values
 * and to decide the keys on which owners differ.
 */
export class PageTime {
  readonly #clock: Pick<Clock, 'monotonicMs'>
  readonly #readsUntilMs: number
  readonly #deadlineMs: number

  /** `leftMs` is undefined if the asker runs a release before 0.6.0. */
  constructor(clock: Pick<Clock, 'monotonicMs'>, leftMs: number | undefined) {
    const nowMs = clock.monotonicMs()
    this.#clock = clock
    this.#readsUntilMs = nowMs + (leftMs === undefined ? limits.listPageMs : leftMs / 2)
    this.#deadlineMs = nowMs + Math.min(leftMs ?? limits.maxTimeoutMs, limits.maxTimeoutMs)
  }

  /** False once the asker has given up. It needs no answer then. */
  readonly isAwaited = (): boolean => this.#clock.monotonicMs() < this.#deadlineMs

  /** True if a page with this many items may read more rows. An empty one goes on, or the listing would never advance. */
  mayGrow(items: number): boolean {
    return this.isAwaited() && (items === 0 || this.#clock.monotonicMs() < this.#readsUntilMs)
  }
}
