/** The operations of rotunda.v1 for atomic keys. */
import { RotundaError } from '../../common/errors.js'
import { ABSENT, ANY } from '../../common/values/atomic-operation.js'
import {
  type AtomicKey,
  type AtomicWritten,
  atomicValueBytes,
  valueFields,
  versionFields,
} from '../atomic.js'
import { CHECK_FAILED, failedFields, listsOf, transactedFields } from '../transactions.js'
import { type Answer, errorAnswer } from './answers.js'
import { ask, type OpContext } from './ask.js'
import {
  attributesField,
  bucketField,
  type Fields,
  keyField,
  numberField,
  operationField,
  valueField,
  versionField,
} from './fields.js'
import { READ } from './parameters.js'

export const ATOMIC_OPS = {
  'atomic.get': get,
  'atomic.create': (call: OpContext) => put(call, 'atomic.create', ABSENT),
  'atomic.replace': (call: OpContext) => put(call, 'atomic.replace', conditionOf(call.fields)),
  'atomic.delete': remove,
  'atomic.increment': increment,
  transaction,
}

/** What all operations of atomic keys and locks take. */
export function keyOf({ fields, startMs }: OpContext): AtomicKey {
  return {
    bucket: bucketField(fields),
    key: keyField(fields),
    deadlineMs: startMs + READ['atomic.get'].timeout(fields),
  }
}

function conditionOf(fields: Fields): number {
  if (!READ['atomic.replace'].unconditional(fields)) return versionField(fields)
  if ((fields.version ?? undefined) === undefined) return ANY
  throw new RotundaError('BAD_PARAM', 'An unconditional write takes no version. Nothing was written.')
}

function get(call: OpContext): void {
  const waitedMs = numberField(call.fields, 'waited', 0, Number.MAX_SAFE_INTEGER, undefined)
  ask(call, 'atomic.get', { waitedMs, ...keyOf(call) }, ({ current, outOfTurn }) => {
    const answer =
      current === undefined ? { status: 'missing' } : { status: 'value', ...valueFields(current) }
    return outOfTurn ? { ...answer, outOfTurn } : answer
  })
}

function put(call: OpContext, name: 'atomic.create' | 'atomic.replace', expects: number): void {
  const { server, fields } = call
  const given = {
    expects,
    value: valueField(fields, atomicValueBytes(server)),
    attributes: attributesField(fields),
    ttlMs: READ[name].ttl(fields),
    expiresAtMs: READ[name].expiresAt(fields),
    ageMs: READ[name].age(fields),
    operation: operationField(fields),
    ...keyOf(call),
  }
  ask(call, name, given, (outcome) => writtenAnswer(name, outcome))
}

function remove(call: OpContext): void {
  const { fields } = call
  const given = {
    expects: conditionOf(fields),
    operation: operationField(fields),
    takes: READ['atomic.delete'].return(fields),
    ...keyOf(call),
  }
  ask(call, 'atomic.delete', given, (outcome) => {
    if (outcome.result === 'missing') return { status: 'missing' }
    if (outcome.result === 'taken') return { status: 'value', ...valueFields(outcome.removed) }
    return writtenAnswer(fields.op, outcome)
  })
}

function writtenAnswer(op: unknown, outcome: AtomicWritten): Answer {
  return outcome.result === 'written'
    ? { status: 'written', ...versionFields(outcome) }
    : { ...errorAnswer(op, { code: 'CONDITION_FAILED', written: outcome.written }), ...outcome.fields }
}

function increment(call: OpContext): void {
  const given = {
    by: READ['atomic.increment'].increment(call.fields),
    ttlMs: READ['atomic.increment'].ttl(call.fields),
    ...keyOf(call),
  }
  ask(call, 'atomic.increment', given, (counted) => ({
    status: 'written',
    count: counted.count,
    ...versionFields(counted),
  }))
}

function transaction(call: OpContext): void {
  const { server, fields, startMs } = call
  const given = {
    ...listsOf(server, fields),
    operation: operationField(fields),
    from: call.link.from,
    ageMs: READ.transaction.age(fields),
    deadlineMs: startMs + READ.transaction.timeout(fields),
  }
  ask(call, 'transaction', given, (outcome) => {
    if (outcome.result !== 'refused') return transactedFields(outcome)
    const error = errorAnswer('transaction', { code: 'CONDITION_FAILED', message: CHECK_FAILED })
    return { ...error, ...failedFields(outcome.failed) }
  })
}
