import test from 'ava'
import { ForwardedRequest } from '../../../../src/protocol/atomic/forwarded-request.js'

const OUTCOMES = {
  written: { status: 'ok', result: 'written' },
  read: { status: 'ok', result: 'read' },
  timeout: { status: 'error', code: 'TIMEOUT' },
} as const

/** Plays events such as `forward timeout` for an overdue write, and returns the steps that follow them. */
function afterOverdue(...events: string[]): string {
  const request = new ForwardedRequest({ hasTicket: true, isLock: false, deadlineMs: 10 })
  const first = request.overdue(true)
  const steps = events.map((event) => {
    const [of, outcome] = event.split(' ') as [string, keyof typeof OUTCOMES]
    return request[of === 'forward' ? 'forwardEnded' : 'inquiryEnded'](OUTCOMES[outcome], 0).kind
  })
  return [first, ...steps].join(' ')
}

test('ForwardedRequest follows the first certain answer about an overdue write, and no later one', (t) => {
  t.is(afterOverdue('forward written', 'inquiry read'), 'inquire answer wait')
  t.is(afterOverdue('inquiry written', 'forward timeout'), 'inquire answer wait')
  t.is(afterOverdue('inquiry read', 'forward timeout'), 'inquire send-again wait')
  t.is(afterOverdue('forward timeout', 'inquiry read'), 'inquire wait send-again')
  t.is(afterOverdue('inquiry timeout', 'forward written'), 'inquire wait answer')
})

test('ForwardedRequest inquires once more if neither the owner nor the key has told', (t) => {
  t.is(afterOverdue('forward timeout', 'inquiry timeout', 'inquiry timeout'), 'inquire wait inquire answer')
  t.is(afterOverdue('inquiry timeout', 'forward timeout', 'inquiry read'), 'inquire wait inquire send-again')
})
