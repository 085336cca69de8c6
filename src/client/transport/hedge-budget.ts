/**
 * Decides which late reads of a client go to a second node. A hedge helps if one node is slow. If all are, it only adds
 * to their load. So a read must be late for its kind, and hedges are a small share of all reads.
 */
import type { Fields, Target } from './target.js'

/** A read is late after this multiple of the usual time of its kind. */
const LATE_FACTOR = 2
/** The weight of a new answer in the usual time. */
const SMOOTHING = 1 / 8
/** Each answered read earns this part of a hedge, and at most this many are saved. */
const SHARE = 0.05
const MOST_SAVED = 10

export class HedgeBudget {
  /** By operation. */
  readonly #usualMs = new Map<unknown, number>()
  readonly #answeredMs = new WeakMap<Target, number>()
  #anyAnsweredMs = 0
  #saved = MOST_SAVED

  /** Records the answer to a read that was sent at `sinceMs`. */
  answered({ op }: Fields, target: Target, sinceMs: number, nowMs: number): void {
    const usualMs = this.#usualMs.get(op) ?? 0
    this.#usualMs.set(op, usualMs + (nowMs - sinceMs - usualMs) * SMOOTHING)
    this.#answeredMs.set(target, nowMs)
    this.#anyAnsweredMs = nowMs
    this.#saved = Math.min(MOST_SAVED, this.#saved + SHARE)
  }

  /** Calls `hedge` if a read that waits at `target` may go to another node too. That returns false if it found none. */
  spend({ op }: Fields, target: Target, sinceMs: number, nowMs: number, hedge: () => boolean): void {
    const lateMs = LATE_FACTOR * (this.#usualMs.get(op) ?? 0)
    if (nowMs - sinceMs < lateMs) return
    // A node that answers no read while others do is not merely busy. All its reads may leave.
    const quietSinceMs = Math.max(sinceMs, this.#answeredMs.get(target) ?? 0)
    if (this.#anyAnsweredMs > quietSinceMs && nowMs - quietSinceMs > (nowMs - sinceMs) / 2) hedge()
    else if (this.#saved >= 1 && hedge()) this.#saved--
  }
}
