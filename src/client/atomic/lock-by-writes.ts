/** The requests for a lock where the node is of 0.2.0: the client takes each step itself, by a conditional write. */
import { backoffMs } from '../../common/backoff.js'
import { encoder } from '../../common/encoding/msgpack.js'
import {
  afterStep,
  isGrantedTo,
  type LockClaim,
  type LockStep,
  lockIn,
  lockText,
} from '../../common/values/lock-value.js'
import { ttlField } from '../bucket.js'
import type { Deadline } from '../deadline.js'
import { type AtomicKey, type AtomicReply, isWritten } from './atomic-key.js'

/** A waiter reads the key this often, in case its watch is late. */
const POLL_MS = 500
/** Waiters that refuse each other pause up to this long. A crowd of them would otherwise starve the holder's writes. */
const MAX_YIELD_MS = 2_000

/** Resolves with the key after the step. Only a write has the status `written`. */
export async function stepByWrites(key: AtomicKey, step: LockStep, deadline: Deadline): Promise<AtomicReply> {
  const attempt = (state: AtomicReply): Promise<AtomicReply> | undefined => {
    const change = afterStep(lockIn(state.value), step, 0)
    if (change === undefined) return undefined
    const value = change.lock && encoder.encode(lockText(change.lock))
    const expiry = ttlField(change.ttlMs) ?? { expiresAt: state.expiresAt ?? undefined }
    const writing = value
      ? key.write(state.version, { value, contentType: 'application/json', ...expiry }, deadline)
      : key.delete(state.version!, deadline)
    return writing.then(
      (reply) => (isWritten(reply) ? ({ ...reply, value } as AtomicReply) : reply),
      // The key has forgotten whether the write succeeded, but its value tells.
      (error) => (error?.code === 'CONDITION_FAILED' ? key.read(deadline) : Promise.reject(error)),
    )
  }
  // The holder never pauses: all others wait for its renewal or release.
  return key.untilWritten(await key.read(deadline), deadline, attempt, undefined, (refusals, { value }) =>
    lockIn(value)?.holder.lease === step.lease ? 0 : backoffMs(refusals, 4, MAX_YIELD_MS),
  )
}

/** Resolves with the key once the lock is granted, or else at the deadline. Without `queues` it does not wait. */
export async function acquireByWrites(
  key: AtomicKey,
  claim: LockClaim,
  queues: boolean,
  deadline: Deadline,
): Promise<AtomicReply> {
  const step: LockStep = { step: 'acquire', ...claim, queues }
  let wake: (() => void) | undefined
  let isDue = false
  // It starts only when it is iterated.
  const watch = key.caller.watch({ ...key.fields, atomic: true }, {}, ({ value }) => {
    isDue ||= afterStep(lockIn(value), step, 0) !== undefined
    if (isDue) wake?.()
  })
  const follow = async (): Promise<void> => {
    for await (const _ of watch);
  }
  try {
    for (let isWatching = false; ; isWatching = true) {
      const state = await stepByWrites(key, step, deadline)
      if (!queues || isGrantedTo(lockIn(state.value), claim.lease)) return state
      // Without the watch, reads still find the turn.
      if (!isWatching) follow().catch(() => {})
      await deadline.pause(isDue ? 0 : POLL_MS, (end) => (wake = end))
      isDue = false
      if (deadline.leftMs <= 0) return state
    }
  } finally {
    void watch.return()
  }
}
