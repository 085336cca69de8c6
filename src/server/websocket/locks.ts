/** The operations of rotunda.v1 for locks. */
import type { LockAnswer } from '../locks.js'
import { type Answer, errorAnswer } from './answers.js'
import { ask, type OpContext } from './ask.js'
import { keyOf } from './atomic.js'
import { operationField } from './fields.js'
import { READ } from './parameters.js'

export const LOCK_OPS = {
  'lock.acquire': acquire,
  'lock.renew': (call: OpContext) =>
    ask(call, 'lock.renew', { ...leaseOf(call), ttlMs: READ['lock.renew'].ttl(call.fields) }, (outcome) =>
      answerOf(call, outcome),
    ),
  'lock.release': (call: OpContext) =>
    ask(call, 'lock.release', leaseOf(call), (outcome) => answerOf(call, outcome)),
  'lock.holder': (call: OpContext) =>
    ask(call, 'lock.holder', keyOf(call), (outcome) => answerOf(call, outcome)),
}

/** What a renewal and a release take. */
function leaseOf(call: OpContext) {
  return { ...keyOf(call), lease: READ['lock.release'].lease(call.fields) }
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
    label: READ['lock.acquire'].label(fields),
    ttlMs: READ['lock.acquire'].ttl(fields),
    waitMs: READ['lock.acquire'].wait(fields),
    timeoutMs: READ['lock.acquire'].timeout(fields),
    onWait: (end: () => void) => isAnswered || link.waits?.set(id, end),
  }
  const answer = (given: Answer): void => {
    isAnswered = true
    link.waits?.delete(id)
    call.answer(given)
  }
  ask({ ...call, answer }, 'lock.acquire', given, (outcome) => answerOf(call, outcome), given.waitMs > 0)
}
