/** For requests that ask the database many times, such as a clear: a few calls at once, so that other clients keep their room. */
import { RotundaError } from '../errors.js'
import { limits } from '../limits.js'
import type { Failure } from '../node/requests.js'
import type { Edge } from './edge.js'

type Start<Outcome> = (done: (outcome: Outcome | Failure) => void) => void

/** A wave takes at most this share of the free places for requests. */
const SHARE_OF_ROOM = 1 / 4

/** One call of the database as a promise. */
export function call<Outcome>(start: Start<Outcome>): Promise<Outcome | Failure> {
  return new Promise(start)
}

/** The reverse, for `ask` of either edge. What `work` throws becomes a failure. */
export function asCall<Outcome>(
  edge: Edge,
  operation: string,
  work: () => Promise<Outcome | Failure>,
): Start<Outcome> {
  return (done) =>
    void work().then(done, (error: unknown) => {
      if (error instanceof RotundaError)
        return done({ status: 'error', code: error.code, message: error.message })
      const reason = error instanceof Error ? (error.stack ?? error.message) : String(error)
      edge.log.error('request-failed', { requestId: edge.requestId(), operation, reason })
      done({ status: 'error', code: 'INTERNAL' })
    })
}

/**
 * The outcomes of the first items, in order: of one at least, if there is any. No further wave begins after a failure,
 * or once half of the time is gone, so that the caller can still answer with what it has.
 */
export async function inWaves<Item, Outcome extends { readonly status: string }>(
  edge: Edge,
  items: readonly Item[],
  deadlineMs: number,
  work: (item: Item) => Promise<Outcome>,
  mostAtOnce: number = limits.waveCalls,
): Promise<Outcome[]> {
  const halfTimeMs = (edge.clock.monotonicMs() + deadlineMs) / 2
  const outcomes: Outcome[] = []
  while (outcomes.length < items.length) {
    const room = Math.floor((edge.database.requestLimit - edge.inProgress) * SHARE_OF_ROOM)
    const wave = items.slice(outcomes.length, outcomes.length + Math.max(1, Math.min(room, mostAtOnce)))
    edge.inProgress += wave.length
    try {
      outcomes.push(...(await Promise.all(wave.map(work))))
    } finally {
      edge.inProgress -= wave.length
    }
    if (outcomes.some(({ status }) => status === 'error') || edge.clock.monotonicMs() >= halfTimeMs) break
  }
  return outcomes
}
