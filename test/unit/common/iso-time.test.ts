import test from 'ava'
import { entryIn } from '../../../src/cli/commands/import-export/entry.js'
import { expiresAt, timeMsOf } from '../../../src/server/values.js'

const imported = (text: string) =>
  entryIn(JSON.stringify({ key: 'k', value: 'v', expiresAt: text })).versions[0]!.expiresAt

test('an import takes times as databases and other languages print them', (t) => {
  for (const text of [
    '2031-03-04T08:30Z',
    '2031-03-04 08:30:00Z',
    '2031-03-04t08:30:00z',
    '2031-03-04T08:30:00+0000',
    '2031-03-04 08:30:00.000999+00',
    '2031-03-04 14:00:00,0 +0530',
    '2031-03-04 08:30:00 UTC',
    '2031-03-03T23:30:00-09:00',
  ])
    t.is(imported(text), '2031-03-04T08:30:00.000Z', text)
  t.is(imported('2032-02-29'), '2032-02-29T00:00:00.000Z')
  t.is(imported('2031-03-04 08:30:00.5Z'), '2031-03-04T08:30:00.500Z')
})

test('a day or time that does not exist, or has no zone, is refused', (t) => {
  for (const text of [
    '2031-02-30',
    '2031-02-29T00:00:00Z',
    '2031-04-31T00:00:00Z',
    '2031-13-01T00:00:00Z',
    '2031-03-04T25:00:00Z',
    '2031-03-04T08:30:00+25:00',
    '2031-03-04T08:30:00',
    '2031-03-045',
  ]) {
    t.throws(() => imported(text), { message: /^its expiresAt / }, text)
    t.is(timeMsOf(text), undefined, text)
  }
})

test('every expiry is shown in a form that a put and an import take', (t) => {
  const last = '9999-12-31T23:59:59.999Z'
  const beyond = '9999-12-31T23:59:59-05:00'
  t.is(timeMsOf(beyond), timeMsOf(last))
  t.is(expiresAt(Date.parse(beyond)), last, 'stored by an earlier build')
  t.is(imported(new Date(beyond).toISOString()), last, 'exported by an earlier build')
  t.is(timeMsOf(new Date(beyond).toISOString()), timeMsOf(last), 'read from a node of an earlier build')
})
