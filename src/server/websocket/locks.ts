/** The operations of rotunda.v1 for locks. */
import { limits } from '../../common/limits.js'
import type { LockAnswer } from '../locks.js'
import { type Answer, errorAnswer } from './answers.js'
import { ask, type OpContext } from './ask.js'
import { keyOf } from './atomic.js'
import { numberField, operationField, textField, timeoutField, ttlField } from './fields.js'

export const LOCK_OPS = {
  'lock.acquire': acquire,
  'lock.renew': (call: OpContext) =>
    ask(call, 'lock.renew', { ...leaseOf(call), ttlMs: ttlField(call.fields) }, (outcome) =>
      answerOf(call, outcome),
    ),
  'lock.release': (call: OpContext) =>
    ask(call, 'lock.release', leaseOf(call), (outcome) => answerOf(call, outcome)),
  'lock.holder': (call: OpContext) =>
    ask(call, 'lock.holder', keyOf(call), (outcome) => answerOf(call, outcome)),
}

function leaseOf(call: OpContext) {
  return { ...keyOf(call), lease: textField(call.fields, 'lease') }
}

function answerOf(call: OpContext, { refusal, fields }: LockAnswer): Answer {
  if (refusal === 'NOT_FOUND') return { status: 'missing' }
  return { ...(refusal ? errorAnswer(call.fields.op, { code: refusal }) : { status: 'ok' }), ...fields }
}

function acquire(call: OpContext): void {
  const { fields, link } = call
  const id = fields.id as number
  let isAnswered = false
  const given = {
    ...keyOf(call),
    operation: operationField(fields),
    label: textField(fields, 'label'),
    ttlMs: ttlField(fields),
    waitMs: numberField(fields, 'wait', 0, limits.lockWaitMs, 0),
    timeoutMs: timeoutField(fields),
    onWait: (end: () => void) => isAnswered || link.waits?.set(id, end),
  }
  const answer = (given: Answer): void => {
    isAnswered = true
    link.waits?.delete(id)
    call.answer(given)
  }
  ask({ ...call, answer }, 'lock.acquire', given, (outcome) => answerOf(call, outcome), given.waitMs > 0)
}
