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
import { type Answer, errorAnswer } from './answers.js'
import { ask, type OpContext } from './ask.js'
import {
  attributesField,
  bucketField,
  type Fields,
  keyField,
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
  ask(call, 'atomic.get', keyOf(call), ({ current }) =>
    current === undefined ? { status: 'missing' } : { status: 'value', ...valueFields(current) },
  )
}

function put(call: OpContext, name: 'atomic.create' | 'atomic.replace', expects: number): void {
  const { server, fields } = call
  const given = {
    expects,
    value: valueField(fields, atomicValueBytes(server)),
    attributes: attributesField(fields),
    ttlMs: READ[name].ttl(fields),
    expiresAtMs: READ[name].expiresAt(fields),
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
