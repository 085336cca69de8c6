import test from 'ava'
import { verdictOf } from '../../real/releases/compatibility/verdict.js'

const REPORT = '\n  ---\n    message: one\n\n      two\n  ...'
const RESULTS = `TAP version 13\nok 1 - get\nnot ok 2 - put${REPORT}\nok 3 - lock # SKIP\n`
const TAP = `${RESULTS}\n1..3\n# fail 1\n`

test('verdictOf reports a failed test unless it is listed', (t) => {
  t.deepEqual(verdictOf(TAP, []), { passed: 1, skipped: ['lock'], problems: [`put${REPORT}`] })
  t.deepEqual(verdictOf(TAP, ['put', 'lock']).problems, [])
})

test('verdictOf reports a listed test that passes or does not exist', (t) => {
  t.deepEqual(verdictOf(TAP, ['put', 'get', 'typo']).problems, [
    'listed, but did not fail: get',
    'listed, but did not fail: typo',
  ])
})

test('verdictOf reports a run that was cut off, left tests pending or had none', (t) => {
  const unfinished = ['the file did not run to its end']
  for (const tap of [RESULTS, `${RESULTS}# fail 2\n`])
    t.deepEqual(verdictOf(tap, ['put']).problems, unfinished)
  for (const tap of ['', '# fail 0\n']) t.deepEqual(verdictOf(tap, []).problems, unfinished)
})
