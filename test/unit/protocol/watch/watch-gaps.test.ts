/** When a watch may go on over a gap in a member's change log, and when the gap closes. */
import test from 'ava'
import { type GapReport, Gaps } from '../../../../src/protocol/watch/gaps.js'
import { awayMark, covers, decodeHistory, encodeHistory } from '../../../../src/protocol/watch/log-history.js'

const ring = { high: 1, low: 2 }
const history = {
  ring,
  logs: [
    { log: 7, seq: 10 },
    { log: 8, seq: 0 },
  ],
}
const LOST = { log: 7, seq: 20 }
const positions = (seq: number) =>
  new Map([
    ['a', { log: 1, seq }],
    ['b', { log: 2, seq }],
    ['c', { log: 8, seq }],
  ])

function report(askedMs: number, more: Partial<GapReport> = {}): () => GapReport {
  return () => ({ askedMs, history, comparedMs: 0, heads: positions(askedMs), ...more })
}

test('a history covers the positions since it began, and away marks of the same ring', (t) => {
  const marks = [
    LOST,
    { log: 7, seq: 9 },
    { log: 6, seq: 20 },
    awayMark(7, ring),
    awayMark(7, { high: 1, low: 3 }),
  ]
  t.deepEqual(
    marks.map((mark) => covers(history, mark)),
    [true, false, false, true, false],
  )
  const bytes = encodeHistory({ ...history, boot: 3 })
  t.deepEqual(decodeHistory(bytes), { ...history, boot: 3 })
  t.is(decodeHistory(bytes.subarray(0, -1)), undefined)
})

test('gaps must leave an unbroken log in every majority of owners', (t) => {
  const gaps = new Gaps()
  gaps.found('c', LOST, 0)
  t.deepEqual(
    [['c'], ['a', 'c'], ['a', 'b', 'c']].map((list) => gaps.areMinority([list])),
    [false, true, true],
  )
  gaps.found('b', LOST, 0)
  t.false(gaps.areMinority([['a', 'b', 'c']]))
  t.true(
    gaps.areMinority([
      ['a', 'b', 'd'],
      ['a', 'c', 'd'],
    ]),
  )
})

test('a gap is in doubt until a later report, and ends the watch if the member has lost rows', (t) => {
  const gaps = new Gaps()
  gaps.found('c', LOST, 100)
  t.true(gaps.review(report(50), positions(0), 200))
  t.true(gaps.review(report(150, { history: undefined }), positions(0), 200))
  t.deepEqual(gaps.inDoubt, ['c'])
  t.true(gaps.review(report(250), positions(0), 300))
  t.deepEqual(gaps.inDoubt, [])
  t.false(gaps.review(report(350, { history: { ring, logs: [] } }), positions(0), 400))
})

test('cursors keep the old mark until anti-entropy has run and the watch has seen what it wrote', (t) => {
  const gaps = new Gaps()
  const markAfter = (askedMs: number, comparedMs: number, seq: number) => {
    gaps.review(report(askedMs, { comparedMs }), positions(seq), askedMs + 1)
    return gaps.before(positions(seq)).get('c')
  }
  gaps.found('c', LOST, 100)
  t.is(markAfter(200, 99, 900), LOST)
  t.is(markAfter(300, 99, 900), LOST)
  // The heads in this report may be from before the exchange ended.
  t.is(markAfter(400, 101, 400), LOST)
  t.is(markAfter(500, 101, 499), LOST)
  t.deepEqual(
    [600, 1_600].map((nowMs) => gaps.waitFor('a', { log: 1, seq: 499 }, nowMs)),
    [false, true],
  )
  t.deepEqual(markAfter(600, 101, 500), { log: 8, seq: 500 })
})
