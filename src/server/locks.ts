/** Locks, for HTTP and WebSocket alike: the handlers of their operations. */
import { keptCopy } from '../common/encoding/bytes.js'
import { type Failure, RotundaError } from '../common/errors.js'
import { limits } from '../common/limits.js'
import type { AtomicOperation, AtomicValue } from '../common/values/atomic-operation.js'
import {
  DEFAULT_LEASE_MS,
  isGrantedTo,
  isLease,
  type LockValue,
  lockIn,
} from '../common/values/lock-value.js'
import type { LockName } from '../node/1-base/api/requests.js'
import type { Caller } from './access.js'
import { type AtomicKey, failedAtomicWrite, mayRead, versionFields } from './atomic.js'
import type { Start } from './buckets.js'
import type { ServerState } from './state.js'

export interface LockAcquire extends LockName {
  /** The client's operation id. It becomes the lease, so that a repeat finds the grant or the place of its first attempt. */
  readonly operation: Uint8Array | undefined
  readonly label: string | undefined
  readonly ttlMs: number | 'none' | undefined
  readonly waitMs: number
  readonly timeoutMs: number
  /** Gets the function that ends the wait. The transport calls it when the client hangs up. */
  onWait(end: () => void): void
}

export interface LockRelease extends AtomicKey {
  readonly lease: string | undefined
}

export interface LockRenew extends LockRelease {
  readonly ttlMs: number | 'none' | undefined
}

/** The fields of a success, or with `refusal` the further fields of that error. */
export interface LockAnswer {
  readonly status: 'ok'
  readonly refusal?: 'LOCK_HELD' | 'LOCK_LOST' | 'NOT_FOUND'
  readonly fields: Readonly<Record<string, unknown>>
}

const STOPPING: Failure = {
  status: 'error',
  code: 'NOT_READY',
  message: 'This node is stopping.',
  begun: false,
}

function checkedLease(lease: string | undefined): string {
  if (isLease(lease)) return lease
  throw new RotundaError('BAD_PARAM', 'The request needs lease, as the answer that granted the lock has it.')
}

function checkedTtl(ttlMs: number | 'none'): number {
  if (ttlMs !== 'none') return Math.ceil(ttlMs)
  throw new RotundaError('BAD_PARAM', 'A lock takes no ttl of none: it would outlive a holder that dies.')
}

function checkedLabel(label = ''): string {
  if (Buffer.byteLength(label) <= limits.lockLabelBytes && !/[\p{Cc}\p{Cs}]/u.test(label)) return label
  const message = `A label is text of at most ${limits.lockLabelBytes} bytes, without control characters.`
  throw new RotundaError('BAD_PARAM', message, { limitBytes: limits.lockLabelBytes })
}

/** The key's own version stands in for the fencing token of a holder that has written the key itself. */
function grantFields({ holder }: LockValue, { version, expiryMs }: AtomicValue): Record<string, unknown> {
  return versionFields({ version: holder.version || version, expiryMs })
}

function grant(lock: LockValue, current: AtomicValue): LockAnswer {
  return { status: 'ok', fields: { lease: lock.holder.lease, ...grantFields(lock, current) } }
}

export function lockAcquire(
  server: ServerState,
  caller: Caller | undefined,
  given: LockAcquire,
): Start<LockAnswer> {
  const { bucket, key, operation, waitMs, timeoutMs } = given
  const lease = operation
    ? Buffer.from(operation).toString('latin1')
    : Buffer.from(server.random.bytes(12)).toString('hex')
  const [label, ttlMs] = [checkedLabel(given.label), checkedTtl(given.ttlMs ?? DEFAULT_LEASE_MS)]
  return (done) => {
    if (waitMs > 0 && server.closing) return done(STOPPING)
    // A wait can be longer than the life of its token.
    let refusal: Pick<Failure, 'code' | 'message'> | undefined
    const holder = {
      keys: keptCopy(key),
      refused({ code, message }: RotundaError) {
        refusal = { code, message }
        end()
      },
    }
    const permit =
      caller && waitMs > 0 && server.watchAccess.add(holder, caller, keptCopy(bucket), 'atomic', 'write')
    const end = server.database.locks.acquire(
      { bucket, key, lease, label, ttlMs, waitMs, timeoutMs },
      (outcome) => {
        if (permit) server.watchAccess.delete(holder, permit)
        if (outcome.status === 'error') return done(failedAtomicWrite({ ...outcome, ...refusal }))
        const [lock, current] = [outcome.lock!, outcome.current!]
        const shown = mayRead(server, caller, given) && { label: lock.holder.label }
        const held = {
          status: 'ok',
          refusal: 'LOCK_HELD',
          fields: { ...shown, ...grantFields(lock, current) },
        } as const
        done(isGrantedTo(lock, lease) ? grant(lock, current) : held)
      },
    )
    if (waitMs > 0) given.onWait(end)
  }
}

export function lockRenew(server: ServerState, _: Caller | undefined, given: LockRenew): Start<LockAnswer> {
  const lease = checkedLease(given.lease)
  const operation = { kind: 'lock', step: 'renew', lease, ttlMs: checkedTtl(given.ttlMs ?? 0) } as const
  return withLock(server, given, operation, (lock, current) =>
    isGrantedTo(lock, lease) ? grant(lock, current!) : { status: 'ok', refusal: 'LOCK_LOST', fields: {} },
  )
}

export function lockRelease(
  server: ServerState,
  _: Caller | undefined,
  given: LockRelease,
): Start<LockAnswer> {
  const request = { ...given, lease: checkedLease(given.lease) }
  return (done) =>
    server.database.locks.release(request, (outcome) =>
      done(outcome.status === 'error' ? failedAtomicWrite(outcome) : { status: 'ok', fields: {} }),
    )
}

export function lockHolder(server: ServerState, _: Caller | undefined, given: AtomicKey): Start<LockAnswer> {
  return withLock(server, given, { kind: 'get' }, (lock, current) =>
    lock === undefined
      ? { status: 'ok', refusal: 'NOT_FOUND', fields: {} }
      : { status: 'ok', fields: { label: lock.holder.label, ...grantFields(lock, current!) } },
  )
}

function withLock(
  server: ServerState,
  { bucket, key, deadlineMs }: AtomicKey,
  operation: AtomicOperation,
  answerOf: (lock: LockValue | undefined, current: AtomicValue | undefined) => LockAnswer,
): Start<LockAnswer> {
  return (done) =>
    server.database.atomic({ bucket, key, operation, deadlineMs }, (outcome) => {
      if (outcome.status === 'error') return done(failedAtomicWrite(outcome))
      const current = 'current' in outcome ? outcome.current : undefined
      done(answerOf(lockIn(current?.value), current))
    })
}
