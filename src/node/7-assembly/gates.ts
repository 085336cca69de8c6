/** What a request for keys, or for their bucket, must pass at a serving node, before any replica sees it. */

import { isGroupedBucket } from '../../common/groups.js'
import { splitRowKey } from '../../kernel/index.js'
import { atomicBucket, isAtomicBucket } from '../../protocol/atomic/key-space.js'
import { type PauseMark, WAS_PAUSED } from '../../protocol/liveness/pause-mark.js'
import { writesAny } from '../../protocol/transactions/request.js'
import type { Database } from '../1-base/api/database.js'
import type { Failure } from '../1-base/api/requests.js'
import { mayHaveTooManyTerms, type Put } from '../6-features/indexes/term-limit.js'
import type { RunningNode } from './running.js'

type KeyCall = 'get' | 'write' | 'changeDocument' | 'atomic' | 'transaction' | 'list' | 'bucketNames'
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
  /** The values that it stores, if they may have too many terms for an index. They are checked last. */
  largePuts?(request: Request, hasTuples: boolean): readonly Put[] | undefined
  /** Added to each refusal. */
  readonly refusal?: Partial<Failure>
}

const OF_WRITES: Gates<RequestOf<'write' | 'changeDocument'>> = {
  isUnsafeLate: () => true,
  needsTime: ({ bucket, expiryMs }, { parts }) =>
    expiryMs !== 0 && (expiryMs ?? parts.buckets.view(bucket)?.ttlMs) !== undefined,
  bucketWritten: ({ bucket }) => bucket,
}

export const GATES: { readonly [Call in GatedCall]: Gates<RequestOf<Call>> } = {
  get: {},
  write: {
    ...OF_WRITES,
    isReserved: ({ bucket }) => isAtomicBucket(bucket),
    largePuts: (request, hasTuples) =>
      mayHaveTooManyTerms(request.value, hasTuples) ? [request] : undefined,
  },
  changeDocument: OF_WRITES,
  atomic: {
    isUnsafeLate: ({ operation }) => operation.kind !== 'get',
    needsTime: ({ operation }) => operation.kind !== 'get',
    bucketWritten: ({ operation, bucket }) =>
      operation.kind !== 'get' && isGroupedBucket(bucket) ? atomicBucket(bucket) : undefined,
    largePuts: ({ operation, bucket, key, deadlineMs }, hasTuples) =>
      'value' in operation && mayHaveTooManyTerms(operation.value, hasTuples)
        ? [{ bucket: atomicBucket(bucket), key, value: operation.value, deadlineMs }]
        : undefined,
    refusal: { begun: false },
  },
  transaction: {
    isUnsafeLate: writesAny,
    needsTime: writesAny,
    // A key that is only read gets a hold, which needs its final place too.
    bucketWritten: (request, { parts }) =>
      request.parts
        .flatMap(({ bucket }) => (isGroupedBucket(bucket) ? [atomicBucket(bucket)] : []))
        .find((one) => parts.groups.mustHold(one)),
    largePuts: ({ parts, deadlineMs }, hasTuples) => {
      const puts = parts.flatMap(({ bucket, key, write }) =>
        write?.value !== undefined && mayHaveTooManyTerms(write.value, hasTuples)
          ? { bucket: atomicBucket(bucket), key, value: write.value, deadlineMs }
          : [],
      )
      return puts.length > 0 ? puts : undefined
    },
    refusal: { begun: false },
  },
  list: {
    isUnsafeLate: ({ precedesWrites }) => precedesWrites === true,
  },
  bucketNames: {},
  setBucket: { neverWaits: true },
  restore: {
    neverWaits: true,
    bucketWritten: ({ isDryRun, rows }, { parts }) =>
      isDryRun
        ? undefined
        : rows.map(({ rowKey }) => splitRowKey(rowKey).bucket).find((one) => parts.groups.mustHold(one)),
  },
}

/** False if the request was refused, or will be made again later. `mark` is from its arrival. */
export function passesGates<Request extends { readonly deadlineMs: number }>(
  gates: Gates<Request>,
  request: Request,
  running: RunningNode,
  mark: PauseMark,
  refuse: (failure: Failure) => void,
  retry: () => void,
): boolean {
  const { groups } = running.parts
  const refusal = refusalAt(gates, request, running, mark)
  const bucket = gates.bucketWritten?.(request, running)
  if (refusal !== undefined) refuse({ ...refusal, ...gates.refusal })
  else if (bucket === undefined || !groups.mustHold(bucket)) return true
  else
    groups.hold({ bucket, deadlineMs: request.deadlineMs, retry: unlessPaused(mark, refuse, retry), refuse })
  return false
}

function refusalAt<Request>(gates: Gates<Request>, request: Request, running: RunningNode, mark: PauseMark) {
  if (gates.isReserved?.(request)) return refused('BAD_KEY', 'This bucket name is reserved for atomic keys')
  if (gates.isUnsafeLate?.(request) && mark.hasWaited) return WAS_PAUSED
  if (gates.needsTime && running.parts.ports.clock.isChecking && gates.needsTime(request, running))
    return refused(
      'NOT_READY',
      "The node's clock has just jumped, and it asks the other members for the time",
    )
  return undefined
}

/** For a write that goes on after a wait. */
export function unlessPaused(mark: PauseMark, refuse: (failure: Failure) => void, goOn: () => void) {
  return () => (mark.hasWaited ? refuse(WAS_PAUSED) : goOn())
}

function refused(code: Failure['code'], why: string): Failure {
  return { status: 'error', code, message: `${why}; nothing was written.` }
}
