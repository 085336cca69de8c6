import test from 'ava'
import { LatencyTracker } from '../../src/client/connection.js'

function timesOf(...answers: readonly (readonly [ms: number, nowMs: number])[]): LatencyTracker {
  const times = new LatencyTracker()
  for (const [ms, nowMs] of answers) times.record(ms, nowMs)
  return times
}

test('a node is far when even its soonest answers take much longer than those of the nearest', (t) => {
  t.true(timesOf([40, 0], [21, 100]).isFar(1))
  t.false(timesOf([40, 0], [2, 100]).isFar(1), 'a pause is nothing')
  t.false(timesOf([9, 0]).isFar(1), 'nor are some milliseconds')
  t.false(timesOf([60, 0]).isFar(40), 'where all are far away, none is')
  t.false(new LatencyTracker().isFar(1), 'nothing is known yet')
})

test('what was long ago says nothing', (t) => {
  t.is(timesOf([1, 0], [30, 499]).minMs, 1)
  t.is(timesOf([1, 0], [30, 600]).minMs, 1)
  t.is(timesOf([1, 0], [30, 600], [30, 1_100]).minMs, 30)
  t.is(timesOf([30, 0], [1, 9_000]).minMs, 1)
  t.is(timesOf([1, 0], [30, 9_000]).minMs, 30)
})

test('a node that is avoided is tried once in a while', (t) => {
  const times = timesOf([40, 0])
  t.deepEqual(
    [10_000, 10_001, 14_999, 15_000, 15_001].map((nowMs) => times.mayTry(nowMs)),
    [true, false, false, true, false],
  )
})
