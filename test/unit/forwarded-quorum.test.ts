import test from 'ava'
import { choiceOf, forwardedChoice } from '../../src/node/requests/forwarder.js'
import { isOutOfRange } from '../../src/node/requests/refusals.js'

test('a quorum is forwarded as a quorum: whoever coordinates counts it in each list by its length', (t) => {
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

test('a number beyond N is refused to a client and not to a node that forwards what it had let in', (t) => {
  t.true(isOutOfRange(4, { forwarded: false }, 3))
  t.false(isOutOfRange(4, { forwarded: true }, 3))
  t.false(isOutOfRange(3, { forwarded: false }, 3))
})
