/** What a request for keys must pass at a serving node, before any replica sees it. */

import { isGroupedBucket } from '../common/groups.js'
import { atomicBucket, isAtomicBucket } from '../protocol/atomic/key-space.js'
import type { DataRequests, Failure } from './requests.js'
import type { RunningNode } from './running.js'

export type GatedCall = 'get' | 'write' | 'changeDocument' | 'atomic' | 'list' | 'bucketNames'
export type RequestOf<Call extends GatedCall> = Parameters<DataRequests[Call]>[0]

interface Gates<Request> {
  isReserved?(request: Request): boolean
  /**
   * Its client may have sent it to another node during a pause of this one, and written newer values since. It does not
   * wait for a restart either, because a starting node notices no pause.
   */
  isUnsafeLate?(request: Request): boolean
  needsTime?(request: Request, running: RunningNode): boolean
  /** The bucket that it writes to, if that may be the cluster's first use of groups. */
  bucketWritten?(request: Request): Uint8Array | undefined
  /** Added to each refusal. */
  readonly refusal?: Partial<Failure>
}

const OF_WRITES: Gates<RequestOf<'write' | 'changeDocument'>> = {
  isUnsafeLate: ({ operation }) => operation !== undefined,
  needsTime: ({ bucket, expiryMs }, { parts }) =>
    expiryMs !== 0 && (expiryMs ?? parts.buckets.view(bucket)?.ttlMs) !== undefined,
  bucketWritten: ({ bucket }) => bucket,
}

export const GATES: { readonly [Call in GatedCall]: Gates<RequestOf<Call>> } = {
  get: {},
  write: { ...OF_WRITES, isReserved: ({ bucket }) => isAtomicBucket(bucket) },
  changeDocument: OF_WRITES,
  atomic: {
    isUnsafeLate: ({ operation }) => operation.kind !== 'get',
    needsTime: ({ operation }) => operation.kind !== 'get',
    bucketWritten: ({ operation, bucket }) =>
      operation.kind !== 'get' && isGroupedBucket(bucket) ? atomicBucket(bucket) : undefined,
    refusal: { begun: false },
  },
  list: { isUnsafeLate: ({ precedesWrites }) => precedesWrites === true },
  bucketNames: {},
}

export function refusalAt<Request>(gates: Gates<Request>, request: Request, running: RunningNode) {
  if (gates.isReserved?.(request)) return refused('BAD_KEY', 'This bucket name is reserved for atomic keys')
  if (gates.isUnsafeLate?.(request) && running.mayReadBacklog())
    return refused('NOT_READY', 'The node was paused for a while')
  if (gates.needsTime && running.parts.ports.clock.isChecking && gates.needsTime(request, running))
    return refused(
      'NOT_READY',
      "The node's clock has just jumped, and it asks the other members for the time",
    )
  return undefined
}

function refused(code: Failure['code'], why: string): Failure {
  return { status: 'error', code, message: `${why}; nothing was written.` }
}
