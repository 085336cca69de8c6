import test from 'ava'
import { isOutOfRange } from '../../../../src/node/1-base/api/refusals.js'
import { choiceOf, forwardedChoice } from '../../../../src/protocol/coordinator/forward.js'

test('quorum is forwarded by name, so the coordinator counts it for each owner list', (t) => {
  t.is(forwardedChoice('quorum'), 0)
  t.is(forwardedChoice(undefined), 0)
  t.is(choiceOf(0), undefined)
})

test('all is forwarded as all', (t) => {
  t.is(choiceOf(forwardedChoice('all')), 'all')
})

test('one and numbers are forwarded as they are', (t) => {
  t.is(choiceOf(forwardedChoice('one')), 1)
  t.is(choiceOf(forwardedChoice(4)), 4)
})

test('an R or W above N is refused from a client, but accepted from a forwarding node', (t) => {
  t.true(isOutOfRange(4, { forwarded: false }, 3))
  t.false(isOutOfRange(4, { forwarded: true }, 3))
  t.false(isOutOfRange(3, { forwarded: false }, 3))
})
