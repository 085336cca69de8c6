/** What a request for keys, or for their bucket, must pass at a serving node, before any replica sees it. */

import { isGroupedBucket } from '../../common/groups.js'
import { splitRowKey } from '../../kernel/index.js'
import { atomicBucket, isAtomicBucket } from '../../protocol/atomic/key-space.js'
import type { Database } from '../1-base/api/database.js'
import type { Failure } from '../1-base/api/requests.js'
import { mayHaveTooManyTerms, type Put } from '../6-features/indexes/term-limit.js'
import type { RunningNode } from './running.js'

type KeyCall = 'get' | 'write' | 'changeDocument' | 'atomic' | 'list' | 'bucketNames' | 'watch'
export type GatedCall = KeyCall | 'setBucket' | 'restore'
export type RequestOf<Call extends GatedCall> = Parameters<Database[Call]>[0]

interface Gates<Request> {
  /** It is refused while the node restarts, instead of waiting. */
  readonly neverWaits?: true
  isReserved?(request: Request): boolean
  /**
   * Its client may have sent it to another node during a pause of this one, and written newer values since. It does not
   * wait for a restart either, because a starting node notices no pause.
   */
  isUnsafeLate?(request: Request): boolean
  needsTime?(request: Request, running: RunningNode): boolean
  /** The bucket that it writes to, if that may be the cluster's first use of groups. */
  bucketWritten?(request: Request, running: RunningNode): Uint8Array | undefined
  /** The value that it stores, if that may have too many terms for an index. It is checked last. */
  largePut?(request: Request): Put | undefined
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
  write: {
    ...OF_WRITES,
    isReserved: ({ bucket }) => isAtomicBucket(bucket),
    largePut: (request) => (mayHaveTooManyTerms(request.value) ? request : undefined),
  },
  changeDocument: OF_WRITES,
  atomic: {
    isUnsafeLate: ({ operation }) => operation.kind !== 'get',
    needsTime: ({ operation }) => operation.kind !== 'get',
    bucketWritten: ({ operation, bucket }) =>
      operation.kind !== 'get' && isGroupedBucket(bucket) ? atomicBucket(bucket) : undefined,
    largePut: ({ operation, bucket, key, deadlineMs }) =>
      'value' in operation && mayHaveTooManyTerms(operation.value)
        ? { bucket: atomicBucket(bucket), key, value: operation.value, deadlineMs }
        : undefined,
    refusal: { begun: false },
  },
  list: {
    isUnsafeLate: ({ precedesWrites }) => precedesWrites === true,
  },
  bucketNames: {},
  watch: {},
  setBucket: { neverWaits: true },
  restore: {
    neverWaits: true,
    bucketWritten: ({ isDryRun, rows }, { parts }) =>
      isDryRun
        ? undefined
        : rows.map(({ rowKey }) => splitRowKey(rowKey).bucket).find((one) => parts.groups.mustHold(one)),
  },
}

/** False if the request was refused, or will be made again later. */
export function passesGates<Request extends { readonly deadlineMs: number }>(
  gates: Gates<Request>,
  request: Request,
  running: RunningNode,
  refuse: (failure: Failure) => void,
  retry: () => void,
): boolean {
  const { groups } = running.parts
  const refusal = refusalAt(gates, request, running)
  const bucket = gates.bucketWritten?.(request, running)
  if (refusal !== undefined) refuse({ ...refusal, ...gates.refusal })
  else if (bucket === undefined || !groups.mustHold(bucket)) return true
  else groups.hold({ bucket, deadlineMs: request.deadlineMs, retry, refuse })
  return false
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
