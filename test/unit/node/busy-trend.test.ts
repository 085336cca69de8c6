import test from 'ava'
import { BusyTrend } from '../../../src/node/7-assembly/trends.js'

const MINUTE_MS = 60_000

/** Samples every second. `share` is the fraction of each minute that the thread was busy. */
function after(minutes: number, share: (minute: number) => number): number | undefined {
  const busy = new BusyTrend()
  let busyMs = 5_000
  for (let second = 0; second <= 60 * minutes; second++) {
    busy.sample(1_000 * second, busyMs)
    busyMs += 1_000 * share(Math.floor(second / 60))
  }
  return busy.percent
}

test('no busy percentage is reported before ten minutes have been sampled', (t) => {
  t.is(
    after(9, () => 0.5),
    undefined,
  )
  t.is(
    after(10, () => 0.5),
    50,
  )
})

test('the busy percentage covers the last ten minutes', (t) => {
  t.is(
    after(30, (minute) => (minute < 20 ? 1 : 0)),
    0,
  )
  t.is(
    after(30, (minute) => (minute < 25 ? 0.2 : 1)),
    60,
  )
})

test('a late sample is weighted by the time that it covers', (t) => {
  const busy = new BusyTrend()
  for (let sample = 0; sample <= 10; sample++) busy.sample(3 * sample * MINUTE_MS, 2 * sample * MINUTE_MS)
  t.is(busy.percent, 67)
})
