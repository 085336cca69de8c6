/**
 * The machines of transactions are generators. They know nothing but atomic keys: each step asks some of those at once, and
 * goes on with all their replies. Moves, failovers and lost answers are the business of the keys.
 */
import type { Failure } from '../../common/errors.js'
import { limits } from '../../common/limits.js'
import type { AtomicOperation, AtomicResult } from '../../common/values/atomic-operation.js'
import type { TransactionKey, TransactionResult } from '../../common/values/transaction.js'
import { decodeRecord, encodeRecord, isOpen, RECORDS, type TransactionRecord } from './record.js'

export interface Ask extends TransactionKey {
  readonly operation: AtomicOperation
}

export type Reply = ({ readonly status: 'ok' } & AtomicResult) | Failure

export type TransactionOutcome = ({ readonly status: 'ok' } & TransactionResult) | Failure

export type Step =
  | { readonly kind: 'ask'; readonly asks: readonly Ask[] }
  | { readonly kind: 'pause'; readonly ms: number }
  /** The steps after it clean up, and have a deadline of their own. */
  | { readonly kind: 'answer'; readonly outcome: TransactionOutcome }

export type Steps<Result> = Generator<Step, Result, readonly Reply[]>

/** What a machine reads of its node. It changes nothing. */
export interface StepContext {
  wallMs(): number
  /** See protocol/atomic/floor.ts. */
  floor(): number
  /** How long others wait for a pending transaction before they abort it. */
  patienceMs(): number
}

/** A record as a majority of its owners had it. */
export interface Seen<Record = TransactionRecord | undefined> {
  readonly status: 'ok'
  readonly version: number
  readonly record: Record
  /** The swap that this answers has written it. */
  readonly isOwn: boolean
}

export const GET: AtomicOperation = { kind: 'get' }
const NOTHING = new Uint8Array(0)

export function askOf({ bucket, key }: TransactionKey, operation: AtomicOperation): Ask {
  return { bucket, key, operation }
}

export function* askAll(asks: readonly Ask[]): Steps<readonly Reply[]> {
  return asks.length === 0 ? [] : yield { kind: 'ask', asks }
}

export function* answer(outcome: TransactionOutcome): Steps<void> {
  yield { kind: 'answer', outcome }
}

export function failureIn(replies: readonly Reply[]): Failure | undefined {
  return replies.find((reply) => reply.status === 'error')
}

export function* readRecord(id: Uint8Array): Steps<Seen | Failure> {
  const [reply] = yield* askAll([{ bucket: RECORDS, key: id, operation: GET }])
  return seenIn(reply!)
}

export function swapOf(id: Uint8Array, expects: number, record: TransactionRecord): Ask {
  const [value, ttlMs] = [encodeRecord(record), isOpen(record) ? 0 : limits.transactionRecordMs]
  const operation = { kind: 'put', expects, value, attributes: NOTHING, ttlMs, name: undefined } as const
  return { bucket: RECORDS, key: id, operation: { ...operation, isRecord: true } }
}

/** Writes the record if it has this version, and returns it as it is then. */
export function* swap(id: Uint8Array, expects: number, record: TransactionRecord): Steps<Seen | Failure> {
  const [reply] = yield* askAll([swapOf(id, expects, record)])
  return seenIn(reply!, record)
}

export function seenIn(reply: Reply, swapped?: TransactionRecord): Seen | Failure {
  if (reply.status === 'error') return reply
  if (reply.result === 'written')
    return { status: 'ok', version: reply.version, record: swapped, isOwn: true }
  const current = 'current' in reply ? reply.current : undefined
  return {
    status: 'ok',
    version: current?.version ?? 0,
    record: current && decodeRecord(current.value),
    isOwn: false,
  }
}
