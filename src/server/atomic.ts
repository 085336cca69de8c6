/** Atomic keys, for HTTP and WebSocket alike: the handlers of their operations, and a value as answers show it. */
import { type Failure, RotundaError } from '../common/errors.js'
import { limits } from '../common/limits.js'
import {
  ABSENT,
  ANY,
  type AtomicOperation,
  type AtomicResult,
  type AtomicValue,
  type Retry,
} from '../common/values/atomic-operation.js'
import type { AtomicDone, AtomicRequest, LockName } from '../node/1-base/api/requests.js'
import { WIRE_NEEDED } from '../wire/versions.js'
import type { Caller } from './access.js'
import { attributeFields } from './attribute-fields.js'
import type { Start } from './buckets.js'
import { badParameter } from './parameter.js'
import type { ServerState } from './state.js'
import { AGE_WITHOUT_OPERATION, expiresAt, refuseTwoExpiries } from './values.js'

export type AtomicKey = Omit<AtomicRequest, 'operation'>

interface AtomicWrite extends AtomicKey {
  /** The version that the key must have, ABSENT or ANY. */
  readonly expects: number
  readonly operation: Uint8Array | undefined
}

export interface AtomicDelete extends AtomicWrite {
  /** The answer is to show the removed value. */
  readonly takes: boolean
}

export interface AtomicPut extends AtomicWrite {
  readonly value: Uint8Array
  readonly attributes: Uint8Array
  readonly ttlMs: number | 'none' | undefined
  readonly expiresAtMs: number | undefined
  readonly ageMs: number | undefined
}

export interface AtomicIncrement extends AtomicKey {
  readonly by: number
  readonly ttlMs: number | 'none' | undefined
}

type Done<Result> = { readonly status: 'ok' } & Extract<AtomicResult, { readonly result: Result }>

export type AtomicRead = Done<'read'> & Pick<AtomicDone, 'outOfTurn'>
export type Counted = Done<'counted'>

export interface ConditionFailed {
  readonly status: 'ok'
  readonly result: 'refused'
  readonly current: AtomicValue | undefined
  /** `maybe` if the key has forgotten whether an earlier attempt succeeded. */
  readonly written: 'no' | 'maybe'
  /** The further fields of the error. They hold the value only if the caller may read it. */
  readonly fields: Readonly<Record<string, unknown>>
}

export type AtomicWritten = Done<'written'> | ConditionFailed

/** `missing`: an unconditional delete found no value. */
export type AtomicDeleted =
  AtomicWritten | Done<'taken'> | { readonly status: 'ok'; readonly result: 'missing' }

/** The largest value of an atomic key that this node takes. */
export function atomicValueBytes({ valueBytes }: Pick<ServerState, 'valueBytes'>): number {
  return Math.min(valueBytes, limits.atomicValueBytes)
}

/** The expiry of an atomic key as the functions for plain values take it. */
export function atomicExpiry({ expiryMs }: { readonly expiryMs: number }): number | undefined {
  return expiryMs === 0 ? undefined : expiryMs
}

/** The fields of an answer that tell of a write. */
export function versionFields(written: Pick<AtomicValue, 'version' | 'expiryMs'>): Record<string, unknown> {
  return { version: written.version, expiresAt: expiresAt(atomicExpiry(written)) }
}

/** The fields of an answer that show a value. */
export function valueFields(current: AtomicValue): Record<string, unknown> {
  return Object.assign(versionFields(current), { value: current.value }, attributeFields(current))
}

export function atomicGet(server: ServerState, _: Caller | undefined, given: AtomicKey): Start<AtomicRead> {
  const { bucket, key, deadlineMs, waitedMs } = given
  return (done) =>
    server.database.atomic({ bucket, key, operation: { kind: 'get' }, deadlineMs, waitedMs }, (outcome) =>
      done(outcome as AtomicRead | Failure),
    )
}

export function atomicPut(
  server: ServerState,
  caller: Caller | undefined,
  given: AtomicPut,
): Start<AtomicWritten> {
  const { expects, value, attributes, operation: name, expiresAtMs: expiryMs } = given
  refuseTwoExpiries(given.ttlMs, expiryMs)
  const first = { kind: 'put', expects, value, attributes, ttlMs: ttlMsIn(given), name } as const
  const put = given.ageMs === undefined ? first : { ...first, retry: retryOf(server, given, given.ageMs) }
  return conditional(server, caller, given, expiryMs === undefined ? put : { ...put, expiryMs })
}

/** Throws BAD_PARAM. During an upgrade too, as a node of 0.11.0 does: such a node would apply a void attempt. */
function retryOf({ clock, database }: ServerState, { expects, operation }: AtomicPut, ageMs: number): Retry {
  if (expects !== ABSENT)
    throw badParameter('Of the writes of an atomic key, only a create takes age. Nothing was written')
  if (operation === undefined) throw new RotundaError('BAD_PARAM', `A create ${AGE_WITHOUT_OPERATION}`)
  if (database.cluster().versions.wire < WIRE_NEEDED.updateNames)
    throw badParameter(
      'A create takes age only once all members run 0.12.0. Repeat it without. Nothing was written',
    )
  return { ageMs: Math.ceil(ageMs), firstSentMs: Math.max(0, Math.floor(clock.wallMs() - ageMs)) }
}

function ttlMsIn({ ttlMs }: AtomicPut | AtomicIncrement): number {
  return typeof ttlMs === 'number' ? ttlMs : 0
}

export function atomicDelete(
  server: ServerState,
  caller: Caller | undefined,
  given: AtomicDelete,
): Start<AtomicDeleted> {
  const { expects, operation: name, takes } = given
  if (takes && expects !== ANY)
    throw new RotundaError('BAD_PARAM', 'Only an unconditional delete takes return. Nothing was written.')
  if (expects !== ANY) return conditional(server, caller, given, { kind: 'delete', expects, name })
  if (takes && caller !== undefined)
    server.access.authorize(caller, 'read', given.bucket, given.key, 'atomic')
  return write<AtomicDeleted>(server, given, { kind: 'delete', expects, name, takes }, (outcome) => {
    if (outcome.result === 'refused') return { status: 'ok', result: 'missing' }
    return takes && outcome.result === 'written' ? TAKEN_BEFORE : (outcome as Done<'written' | 'taken'>)
  })
}

const TAKEN_BEFORE: Failure = {
  status: 'error',
  code: 'REPEAT_TOO_LATE',
  message: 'An earlier attempt of this operation has removed the value, which cannot be shown again.',
}

const UNCOUNTABLE = {
  'no-integer': 'The value of this key is no safe integer; nothing was written.',
  overflow: 'The sum would be beyond the safe integers, 2^53 - 1 either way; nothing was written.',
}

export function atomicIncrement(
  server: ServerState,
  caller: Caller | undefined,
  given: AtomicIncrement,
): Start<Counted> {
  // The answer tells the value, so an increment is a read too.
  if (caller !== undefined) server.access.authorize(caller, 'read', given.bucket, given.key, 'atomic')
  return write<Counted>(
    server,
    given,
    { kind: 'increment', by: given.by, ttlMs: ttlMsIn(given) },
    (outcome) =>
      outcome.result === 'uncountable'
        ? { status: 'error', code: 'WRONG_TYPE', message: UNCOUNTABLE[outcome.why] }
        : (outcome as Counted),
  )
}

function conditional(
  server: ServerState,
  caller: Caller | undefined,
  given: AtomicKey,
  operation: AtomicOperation,
): Start<AtomicWritten> {
  return write<AtomicWritten>(server, given, operation, (outcome) => {
    if (outcome.result !== 'refused') return outcome as Done<'written'>
    const { current, forgotten } = outcome
    const shown = current && (mayRead(server, caller, given) ? valueFields : versionFields)(current)
    return {
      status: 'ok',
      result: 'refused',
      current,
      // Only a write with a name can be a repeat.
      written: forgotten && 'name' in operation && operation.name !== undefined ? 'maybe' : 'no',
      fields: { ...shown, forgotten: forgotten || undefined },
    }
  })
}

function write<Result>(
  server: ServerState,
  { bucket, key, deadlineMs }: AtomicKey,
  operation: AtomicOperation,
  resultOf: (outcome: AtomicDone) => Result | Failure,
): Start<Result> {
  return (done) =>
    server.database.atomic({ bucket, key, operation, deadlineMs }, (outcome) =>
      done(outcome.status === 'ok' ? resultOf(outcome) : failedAtomicWrite(outcome)),
    )
}

export function failedAtomicWrite(failure: Failure): Failure {
  return { ...failure, written: failure.begun === false ? 'no' : 'maybe' }
}

export function mayRead(
  { access }: ServerState,
  caller: Caller | undefined,
  { bucket, key }: LockName,
): boolean {
  try {
    if (caller !== undefined) access.authorize(caller, 'read', bucket, key, 'atomic')
    return true
  } catch (error) {
    if (error instanceof RotundaError) return false
    throw error
  }
}
