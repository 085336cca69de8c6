import test from 'ava'
import { LatencyTracker } from '../../../src/client/transport/node-health.js'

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

test('an avoided node is tried again soon, then ever more rarely, and soon again after it had recovered', (t) => {
  const times = timesOf([40, 0])
  const trials = (fromMs: number, forMs: number) =>
    Array.from({ length: forMs / 10 }, (_, at) => 10 * at).filter((ms) => times.mayTry(fromMs + ms))
  t.deepEqual(trials(10_000, 20_000), [0, 250, 750, 1_750, 3_750, 7_750, 12_750, 17_750])
  t.deepEqual(trials(40_000, 1_000), [0, 250, 750])
})
