/** The sentences here are those of release 0.3.0, which sends no `reason`. */
import test from 'ava'
import { codeOfFailedRow, reasonOf, wroteNothing } from '../../../src/common/older-answers.js'

const RELEASED = {
  'no-route': "Nothing of Rotunda's is at this path.",
  'still-moving': 'Partitions are still moving because of an earlier change; nothing was recorded.',
  'needs-force': 'Only if you have seen that the machine of n3 is gone for good: rotunda remove n3 --force',
  'no-certificate': 'This node requires a client certificate, and none was shown; nothing was done.',
  'certificate-refused': "The client's certificate has expired; nothing was done.",
  'see-doctor': 'The repair goes on; "rotunda doctor" shows when it has ended.',
  'connection-lost':
    'The write was forwarded to an owner of the key, and the connection to it was lost before it answered.',
}

test('an error of a released node gets its reason from its message', (t) => {
  for (const [reason, message] of Object.entries(RELEASED))
    t.is<unknown, unknown>(reasonOf({ message }), reason)
  t.is(reasonOf({ message: 'There is nothing here.' }), undefined)
  t.is(reasonOf(undefined), undefined)
})

test('a field wins over the message', (t) => {
  t.is(reasonOf({ reason: 'see-doctor', message: RELEASED['no-route'] }), 'see-doctor')
  t.true(wroteNothing({ message: 'Nothing was written.' }))
  t.false(wroteNothing({ message: 'Nothing was written.', written: 'maybe' }))
  t.is(codeOfFailedRow({ reason: 'TIMEOUT: The deadline passed.' }), 'TIMEOUT')
  t.is(codeOfFailedRow({ reason: 'TIMEOUT: The deadline passed.', code: 'NOT_READY' }), 'NOT_READY')
})
