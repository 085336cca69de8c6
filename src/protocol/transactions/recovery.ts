/** What anybody may do to a transaction, at any time: abort it while it is pending, or finish it once it is committed. */
import type { Failure } from '../../common/errors.js'
import type { Hold, Holder } from '../../common/values/atomic-operation.js'
import type { TransactionKey } from '../../common/values/transaction.js'
import type { AbortedRecord, CommittedPart, CommittedRecord, PendingRecord } from './record.js'
import { type Ask, askAll, askOf, failureIn, readRecord, type Seen, type Steps, swap } from './steps.js'

/** `recovered`: these steps have aborted or finished the transaction. `ended`: another node had, or will. */
export interface Recovery {
  readonly status: 'ok'
  readonly result: 'pending' | 'recovered' | 'ended'
}

export function abortedOf({ digest, begunMs }: PendingRecord, failed: readonly number[] = []): AbortedRecord {
  return { state: 'aborted', digest, begunMs, failed }
}

/** Ends a hold without a write. Without a `stamp` it ends any of the holder, which must be unable to commit. */
export function releaseOf(key: TransactionKey, { transaction, attempt }: Holder, stamp = 0): Ask {
  return askOf(key, { kind: 'release', transaction, attempt, stamp, write: undefined })
}

function writeOf(transaction: Uint8Array, { attempt }: CommittedRecord, part: CommittedPart): Ask {
  return askOf(part, { kind: 'release', transaction, attempt, stamp: part.stamp, write: part.write })
}

/** Returns the record as it is then, which may be committed. */
export function* abort(id: Uint8Array, attempt: number, pending: PendingRecord): Steps<Seen | Failure> {
  const seen = yield* swap(id, attempt, abortedOf(pending))
  // A hold that stays is ended by the next request that meets it.
  if (seen.status === 'ok' && seen.isOwn)
    yield* askAll(pending.keys.map((key) => releaseOf(key, { transaction: id, attempt })))
  return seen
}

/** Writes all keys of a committed transaction, and ends its holds. */
export function* applyAll(id: Uint8Array, record: CommittedRecord): Steps<Failure | undefined> {
  if (record.state === 'done') return undefined
  return failureIn(yield* askAll(record.parts.map((part) => writeOf(id, record, part))))
}

/** Only after `applyAll`: a hold whose record has expired ends without its write. */
export function markDone(id: Uint8Array, version: number, record: CommittedRecord): Steps<Seen | Failure> {
  return swap(id, version, { ...record, state: 'done' })
}

/** Closes a record. Without `mayAbort` it leaves a pending one alone. */
export function* recover(id: Uint8Array, mayAbort: boolean): Steps<Recovery | Failure> {
  let seen = yield* readRecord(id)
  if (seen.status === 'ok' && seen.record?.state === 'pending') {
    if (!mayAbort) return { status: 'ok', result: 'pending' }
    seen = yield* abort(id, seen.version, seen.record)
  }
  if (seen.status === 'ok' && seen.record?.state === 'committed')
    seen = (yield* applyAll(id, seen.record)) ?? (yield* markDone(id, seen.version, seen.record))
  return seen.status === 'error' ? seen : { status: 'ok', result: seen.isOwn ? 'recovered' : 'ended' }
}

/** Ends one hold as its record says. It needs the owners of no other key. */
export function* endHold(key: TransactionKey, hold: Hold, mayAbort: boolean): Steps<Recovery | Failure> {
  const { transaction: id, attempt, stamp } = hold
  let seen = yield* readRecord(id)
  const others: Ask[] = []
  if (seen.status === 'ok' && seen.record?.state === 'pending' && seen.version === attempt) {
    if (!mayAbort) return { status: 'ok', result: 'pending' }
    others.push(...seen.record.keys.map((one) => releaseOf(one, hold)))
    seen = yield* swap(id, attempt, abortedOf(seen.record))
  }
  if (seen.status === 'error') return seen
  const { record, isOwn } = seen
  // A done record has written all its keys. Its hold can be back only from a backup, and the key may have been deleted since.
  const committed = record?.state === 'committed' && record.attempt === attempt ? record : undefined
  const part = committed?.parts.find((one) => one.stamp === stamp && compareKeys(one, key) === 0)
  const own = part === undefined ? releaseOf(key, hold, stamp) : writeOf(id, committed!, part)
  const replies = yield* askAll(isOwn ? [own, ...others] : [own])
  return failureIn(replies.slice(0, 1)) ?? { status: 'ok', result: isOwn ? 'recovered' : 'ended' }
}

/** The order in which transactions wait for keys. */
export function compareKeys(one: TransactionKey, other: TransactionKey): number {
  return Buffer.compare(one.bucket, other.bucket) || Buffer.compare(one.key, other.key)
}
