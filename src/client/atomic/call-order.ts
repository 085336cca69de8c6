/**
 * The order of one client's calls of an atomic key. They do not simply queue: each would cost a round trip, so a busy
 * counter would time out. A call waits only for the earlier calls of some kinds.
 */
import type { Deadline } from '../deadline.js'
import type { Platform } from '../platform.js'
import { isInCallback } from '../queue/running-callbacks.js'

/** `direct` writes are one request. `queued` ones read first, and follow each other in a `KeyQueue`. */
export type CallKind = 'read' | 'direct' | 'queued'

const WAITS_FOR: Readonly<Record<CallKind, readonly CallKind[]>> = {
  read: ['direct', 'queued'],
  direct: ['queued'],
  queued: ['read', 'direct'],
}

/** A call, which awaits `earlier` before its first request. */
export type OrderedCall<Result> = (earlier: () => Promise<void> | undefined) => Promise<Result>

export class CallOrder {
  readonly #platform: Platform
  /** By kind and key: resolves once all such calls so far have ended. Bounded by the client's limit on pending calls. */
  readonly #ends = new Map<string, Promise<void>>()

  constructor(platform: Platform) {
    this.#platform = platform
  }

  run<Result>(kind: CallKind, keyId: string, deadline: Deadline, call: OrderedCall<Result>): Promise<Result> {
    const ends = this.#ends
    const awaited = isInCallback(this.#platform)
      ? []
      : WAITS_FOR[kind].flatMap((one) => ends.get(one + keyId) ?? [])
    // The wait has a limit, because the function of an update may await a call that was made outside of it.
    const result = call(
      () => awaited[0] && deadline.pause(deadline.leftMs / 2, (end) => void Promise.all(awaited).then(end)),
    )
    if (this.#platform.isolatesRequests) return result
    const id = kind + keyId
    const end = Promise.allSettled([ends.get(id), result]).then(() => {
      if (ends.get(id) === end) ends.delete(id)
    })
    ends.set(id, end)
    return result
  }
}
