/** The requests of one transaction, with values as bytes. */
import type { AtomicKey } from '../atomic/atomic-key.js'
import type { Caller } from '../caller.js'
import type { Deadline } from '../deadline.js'
import { amended, checkSize, RotundaError } from '../errors.js'
import type { CallReply, ErrorReply, Fields, KeyState } from '../transport/target.js'

/** As `limits.transactionKeys` and `limits.transactionValueBytes`. A test compares them. */
export const MAX_TRANSACTION_KEYS = 100
export const MAX_TRANSACTION_BYTES = 1024 * 1024

/** The read of a key, which may be under way. */
export interface Reading {
  readonly key: AtomicKey
  readonly state: Promise<KeyState>
  /** The keys of one snapshot share it. */
  readonly snapshot?: object
}

/** A key's value as a transaction sees it. Without `value` it is missing. */
export interface Content extends KeyState {
  /** The field of a request. It is given in place of `expiresAt`, which is then an estimate. */
  readonly ttl?: unknown
}

export interface Write {
  readonly key: AtomicKey
  readonly content: Content
}

const OLD_NODE = 'transactions work only once all members run 0.12.0 or later; nothing was written'

export function readingOf(key: AtomicKey, deadline: Deadline): Reading {
  return { key, state: handled(key.get(deadline)) }
}

/** One request for all. */
export function snapshotOf(keys: readonly AtomicKey[], deadline: Deadline): Reading[] {
  const snapshot = readTogether(keys, deadline)
  return keys.map((key, at) => ({ key, snapshot, state: handled(snapshot.then((states) => states[at]!)) }))
}

async function readTogether(keys: readonly AtomicKey[], deadline: Deadline): Promise<readonly KeyState[]> {
  if (keys.length < 2) return Promise.all(keys.map((key) => key.get(deadline)))
  await Promise.all(keys.map((key) => key.afterEarlier(deadline)))
  const reads = keys.map(({ fields }) => fields)
  for (;;) {
    // A snapshot of busy keys takes holds, and is aborted if it is slow.
    const reply = await ask(keys[0]!.caller, { reads }, deadline)
    if (reply.status !== 'error') return reply.values as KeyState[]
  }
}

/** For a promise that may never be awaited. */
export function handled<Result>(promise: Promise<Result>): Promise<Result> {
  promise.catch(() => {})
  return promise
}

/**
 * Writes if all that was read still holds. Without writes it only checks that. Resolves with the refusal, if there is
 * one: no attempt has committed then, and none will.
 */
export async function commit(
  caller: Caller,
  readings: readonly Reading[],
  given: readonly Write[],
  deadline: Deadline,
): Promise<ErrorReply | undefined> {
  const states = await Promise.all(readings.map(({ state }) => state))
  const checks = readings.map(({ key }, at) => ({ ...key.fields, version: states[at]!.version ?? null }))
  const writes = given.map(({ key, content: { value, contentType, ttl, expiresAt } }) => {
    const expiry = ttl ? { ttl } : expiresAt && { expiresAt }
    return { ...key.fields, ...(value ? { value, contentType, ...expiry } : { delete: true }) }
  })
  const fields = writes.length > 0 ? { operation: caller.operation(), checks, writes } : { checks }
  const reply = await ask(caller, fields, deadline)
  return reply.status === 'error' ? reply : undefined
}

/** Throws TOO_LARGE. */
export function checkedBytesOf(writes: readonly Write[]): number {
  const bytes = writes.reduce((sum, { content }) => sum + (content.value?.length ?? 0), 0)
  checkSize('a transaction', bytes, MAX_TRANSACTION_BYTES)
  return bytes
}

async function ask(caller: Caller, fields: Fields, deadline: Deadline): Promise<CallReply> {
  try {
    return await caller.call({ op: 'transaction', ...fields }, 'writes' in fields, deadline)
  } catch (error) {
    if (!(error instanceof RotundaError) || error === deadline.signal?.reason) throw error
    // Another call would run the function again, and might commit it twice.
    if (error.isIndeterminate) throw amended(error, { isRetryable: false })
    const isUnknown = error.code === 'NOT_FOUND' || error.message.startsWith('No op is called')
    throw isUnknown ? new RotundaError({ code: 'BAD_PARAM', message: OLD_NODE }, { cause: error }) : error
  }
}
