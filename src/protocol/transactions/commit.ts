/**
 * Two-phase commit, in which every participant is an atomic key (docs/internals/correctness.md).
 *
 *     1  create the record as pending
 *     2  check and hold each key, read or written
 *     3  swap the record to committed, with the stamps and the writes      the moment of the transaction
 *     4  write each key and end its hold; answer; mark the record as done
 *
 * A name has one attempt. A repeat finds the record, and only tells or completes what became of that.
 */
import type { Failure } from '../../common/errors.js'
import {
  ABSENT,
  type AtomicContent,
  type AtomicValue,
  type Holder,
} from '../../common/values/atomic-operation.js'
import type { TransactionPart, TransactionWrite } from '../../common/values/transaction.js'
import { type CommittedRecord, contentDigest, type PendingRecord } from './record.js'
import { abort, abortedOf, applyAll, markDone, recover, releaseOf } from './recovery.js'
import {
  answer,
  askAll,
  askOf,
  failureIn,
  readRecord,
  type Seen,
  type StepContext,
  type Steps,
  seenIn,
  swap,
  swapOf,
} from './steps.js'

export interface TransactionTask {
  readonly id: Uint8Array
  /** Of distinct keys, in the order of `compareKeys`. */
  readonly parts: readonly TransactionPart[]
}

/** A transaction whose pending record this machine has created. */
interface Attempt extends TransactionTask {
  readonly holder: Holder
  readonly pending: PendingRecord
  /** By part. `maybe`: the request for the hold has failed. */
  readonly holds: (
    | { readonly stamp: number; readonly current: AtomicValue | undefined }
    | 'maybe'
    | undefined
  )[]
}

/** Why an attempt cannot commit: the places of failed checks, or a failure. */
type Obstacle = readonly number[] | Failure

export const CONFLICT: Failure = { status: 'error', code: 'TRANSACTION_CONFLICT' }
const REUSED: Failure = {
  status: 'error',
  code: 'OPERATION_REUSED',
  message: 'Another transaction has had this operation; nothing was written.',
}
/** The record has expired between two steps of one request. */
const FORGOTTEN: Failure = { status: 'error', code: 'REPEAT_TOO_LATE' }
const FIRST_PAUSE_MS = 10

export function* commit(task: TransactionTask, context: StepContext): Steps<void> {
  const attempt = yield* holdAll(task, context)
  if (attempt === undefined) return
  const { id, parts, holder, pending } = attempt
  const wallMs = context.wallMs()
  const committed: CommittedRecord = {
    state: 'committed',
    digest: pending.digest,
    begunMs: pending.begunMs,
    attempt: holder.attempt,
    parts: parts.map(({ bucket, key, write }, at) => {
      return { bucket, key, stamp: heldAt(attempt, at).stamp, write: write && contentOf(write, wallMs) }
    }),
  }
  let seen = yield* swap(id, holder.attempt, committed)
  if (seen.status === 'error' && seen.begun === false) return yield* giveUp(attempt, seen)
  // The abort decides a commit that is in doubt, either way.
  if (seen.status === 'error') seen = yield* swap(id, holder.attempt, abortedOf(pending))
  yield* conclude(id, seen, true)
  if (seen.status === 'ok' && seen.record?.state === 'aborted') yield* askAll(releasesOf(attempt))
}

/** Reads keys that keep changing. If nobody else has aborted the record, all holds were there at once. */
export function* readHeld(task: TransactionTask, context: StepContext): Steps<void> {
  const attempt = yield* holdAll(task, context)
  if (attempt === undefined) return
  const seen = yield* swap(task.id, attempt.holder.attempt, abortedOf(attempt.pending))
  const values = task.parts.map((_, at) => heldAt(attempt, at).current)
  if (seen.status === 'error') yield* answer(seen)
  else yield* answer(seen.isOwn ? { status: 'ok', result: 'snapshot', values } : CONFLICT)
  yield* askAll(releasesOf(attempt))
}

/** Steps 1 and 2. Undefined if it has answered the request. */
function* holdAll(task: TransactionTask, context: StepContext): Steps<Attempt | undefined> {
  const { id, parts } = task
  const [digest, begunMs] = [contentDigest(parts), Math.floor(context.wallMs())]
  const pending: PendingRecord = { state: 'pending', digest, begunMs, keys: parts }
  const seen = yield* swap(id, ABSENT, pending)
  if (seen.status === 'error') yield* answer({ ...seen, begun: false })
  else if (seen.isOwn) {
    const attempt = { id, parts, holder: { transaction: id, attempt: seen.version }, pending, holds: [] }
    const obstacle = yield* takeHolds(attempt)
    if (obstacle === undefined) return attempt
    yield* giveUp(attempt, obstacle)
  } else if (seen.record !== undefined && Buffer.compare(seen.record.digest, digest) !== 0)
    yield* answer(REUSED)
  else yield* conclude(id, yield* awaitEnd(id, seen, context.patienceMs()), false)
  return undefined
}

/** Asks for all holds at once. It waits for a key only while it holds none that comes later, so there is no deadlock. */
function* takeHolds(attempt: Attempt): Steps<Obstacle | undefined> {
  const { parts, holder, holds } = attempt
  for (let [from, to] = [0, parts.length]; from < parts.length;) {
    const waits = to === from + 1
    const replies = yield* askAll(
      parts.slice(from, to).map((part) => {
        const { expects, write, reads = false } = part
        return askOf(part, { kind: 'hold', ...holder, expects, writes: write !== undefined, reads, waits })
      }),
    )
    const failed: number[] = []
    for (const [at, reply] of replies.entries()) {
      if (reply.status === 'error') holds[from + at] = 'maybe'
      else if (reply.result === 'held') holds[from + at] = reply
      else if (reply.result === 'refused') failed.push(from + at)
    }
    const obstacle = failed.length > 0 ? failed : failureIn(replies)
    if (obstacle !== undefined) return obstacle
    const blocked = replies.findIndex((reply) => reply.status === 'ok' && reply.result === 'blocked')
    from = blocked < 0 ? to : from + blocked
    to = blocked < 0 ? parts.length : from + 1
    const failure = failureIn(yield* askAll(releasesOf(attempt, from)))
    if (failure !== undefined) return failure
    holds.length = from
  }
  return undefined
}

function heldAt({ holds }: Attempt, at: number): Exclude<Attempt['holds'][number], 'maybe' | undefined> {
  return holds[at] as Exclude<Attempt['holds'][number], 'maybe' | undefined>
}

function releasesOf({ parts, holder, holds }: Attempt, from = 0) {
  return holds.flatMap((hold, at) =>
    at < from || hold === undefined ? [] : releaseOf(parts[at]!, holder, hold === 'maybe' ? 0 : hold.stamp),
  )
}

/** Nobody else can commit the attempt, so it is over even if the record cannot be aborted. */
function* giveUp(attempt: Attempt, obstacle: Obstacle): Steps<void> {
  const { id, holder, pending } = attempt
  const failed = 'status' in obstacle ? [] : obstacle
  if ('status' in obstacle) yield* answer({ ...obstacle, begun: false })
  const aborted = abortedOf(pending, failed)
  const [reply] = yield* askAll([swapOf(id, holder.attempt, aborted), ...releasesOf(attempt)])
  if (failed.length === 0) return
  // A repeat is to get the same answer.
  const seen = seenIn(reply!, aborted)
  if (seen.status === 'ok' && !seen.isOwn) yield* answer(CONFLICT)
  else yield* answer({ status: 'ok', result: 'refused', failed })
}

/** The node of the first attempt may be alive, and gets its time. */
function* awaitEnd(id: Uint8Array, first: Seen, patienceMs: number): Steps<Seen | Failure> {
  let seen: Seen | Failure = first
  for (let waitedMs = 0; seen.status === 'ok' && seen.record?.state === 'pending';) {
    if (waitedMs >= patienceMs) return yield* abort(id, seen.version, seen.record)
    const ms = Math.min(patienceMs - waitedMs, waitedMs + FIRST_PAUSE_MS)
    yield { kind: 'pause', ms }
    waitedMs += ms
    seen = yield* readRecord(id)
  }
  return seen
}

/** Answers as the record says. A commit is told only once listings, queries and watches can show it. */
function* conclude(id: Uint8Array, seen: Seen | Failure, isOwn: boolean): Steps<void> {
  if (seen.status === 'error') return yield* leaveInDoubt(id, seen, isOwn)
  const { record, version } = seen
  if (record === undefined || record.state === 'pending') return yield* answer(FORGOTTEN)
  if (record.state === 'aborted') {
    const { failed } = record
    return yield* answer(failed.length > 0 ? { status: 'ok', result: 'refused', failed } : CONFLICT)
  }
  const failure = yield* applyAll(id, record)
  if (failure !== undefined) return yield* leaveInDoubt(id, failure, isOwn)
  const written = record.parts.map(
    ({ stamp, write }) => write && { version: stamp, expiryMs: write.expiryMs },
  )
  yield* answer({ status: 'ok', result: 'committed', written })
  if (record.state === 'committed') yield* markDone(id, version, record)
}

/** Often only the request's time has run out. Listings would then show a part of the transaction until the sweeper comes. */
function* leaveInDoubt(id: Uint8Array, failure: Failure, mayAbort: boolean): Steps<void> {
  yield* answer(inDoubt(failure))
  yield* recover(id, mayAbort)
}

/** The failure of one step may say that nothing was written, which is not so of the transaction. */
function inDoubt({ code, numbers }: Failure): Failure {
  return {
    status: 'error',
    code: code === 'QUORUM_UNMET' ? code : 'TIMEOUT',
    message: 'The transaction was interrupted, and may have committed.',
    ...(numbers && { numbers }),
    written: 'maybe',
  }
}

function contentOf({ value, attributes, ttlMs, expiryMs }: TransactionWrite, wallMs: number): AtomicContent {
  return { value, attributes, expiryMs: expiryMs ?? (ttlMs > 0 ? Math.ceil(wallMs + ttlMs) : 0) }
}
