/**
 * Defers peer requests that name owners this node has heard of but not saved yet. Refusing them would make the
 * coordinator retry repeatedly, and a moment later they can be served.
 *
 * A peer that uses the previous owners is told at once, because it is the one that is behind.
 */

import { limits } from '../../common/limits.js'
import type { Clock } from '../../ports/clock.js'
import type { Scheduler } from '../../ports/scheduler.js'
import type { Membership } from '../../protocol/membership/membership.js'
import { type Ring, sameDigest } from '../../protocol/membership/ring.js'
import type { HintedWrite, ReplicaRead, ReplicaWrite } from '../../wire/messages.js'

type Request = ReplicaWrite | ReplicaRead | HintedWrite

interface Deferred {
  readonly sinceMs: number
  readonly bytes: number
  /** Handles the request again, given its arrival time. */
  readonly again: (sinceMs: number) => void
  readonly cancel: () => void
}

export interface DeferredRequestsDeps {
  readonly clock: Clock
  readonly scheduler: Scheduler
  readonly membership: Membership
}

export class DeferredRequests {
  readonly #deps: DeferredRequestsDeps
  readonly #waiting = new Set<Deferred>()
  #bytes = 0
  /** The current ring and the previous one. */
  #now: Ring
  #before: Ring | undefined

  constructor(deps: DeferredRequestsDeps) {
    this.#deps = deps
    this.#now = deps.membership.ring
  }

  /**
   * Defers a request that names a different ring until the next membership is adopted, at most `limits.deferredMs`
   * from its arrival. `sinceMs` is the arrival time if it was deferred before. Returns false if it must be answered
   * now.
   */
  holds(request: Request, sinceMs: number | undefined, again: Deferred['again']): boolean {
    const { clock, scheduler, membership } = this.#deps
    const { ring, rowKey } = request
    const bytes = rowKey.length + ('object' in request ? request.object.length : 0)
    const isFull = this.#waiting.size >= limits.deferredRequests || this.#bytes + bytes > limits.deferredBytes
    if (!membership.isAdopting || isFull) return false
    if (this.#before !== undefined && sameDigest(this.#before.placementOf(rowKey).ring, ring)) return false
    const nowMs = clock.monotonicMs()
    const since = sinceMs ?? nowMs
    const leftMs = since + limits.deferredMs - nowMs
    if (leftMs <= 0) return false
    const cancel = scheduler.after(leftMs, () => this.#process(deferred))
    const deferred: Deferred = { sinceMs: since, bytes, again, cancel }
    this.#waiting.add(deferred)
    this.#bytes += bytes
    return true
  }

  /** Retries all deferred requests. Those that still name a different ring may be deferred again. */
  adopted(): void {
    const { ring } = this.#deps.membership
    if (!sameDigest(ring.digest, this.#now.digest)) this.#before = this.#now
    this.#now = ring
    for (const deferred of [...this.#waiting]) if (this.#waiting.has(deferred)) this.#process(deferred)
  }

  /** Drops the deferred requests unanswered. */
  stop(): void {
    for (const deferred of this.#waiting) this.#drop(deferred)
  }

  #process(deferred: Deferred): void {
    this.#drop(deferred)
    deferred.again(deferred.sinceMs)
  }

  #drop(deferred: Deferred): void {
    deferred.cancel()
    this.#waiting.delete(deferred)
    this.#bytes -= deferred.bytes
  }
}
