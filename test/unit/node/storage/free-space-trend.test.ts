import test from 'ava'
import { FreeSpaceTrend } from '../../../../src/node/1-base/storage/free-space.js'

const MINUTE_MS = 60_000

/** Takes one sample a minute. */
function trend(minutes: number, freeBytes: (minute: number) => number): FreeSpaceTrend {
  const room = new FreeSpaceTrend()
  for (let minute = 0; minute < minutes; minute++) room.sample(minute * MINUTE_MS, freeBytes(minute))
  return room
}

test('no trend of free space is reported in the first quarter of an hour', (t) => {
  t.is(trend(14, (minute) => 1_000 - minute).shrinking, undefined)
  t.deepEqual(trend(15, (minute) => 1_000 - minute).shrinking, { bytes: 10, seconds: 600 })
})

test('a steady fall of free space is reported at its rate over the last hour', (t) => {
  const room = trend(500, (minute) => 1_000_000 - 7 * minute)
  t.deepEqual(room.shrinking, { bytes: 7 * 40, seconds: 2_400 })
})

test('fluctuations and a single drop do not count as a fall', (t) => {
  const compacting = trend(60, (minute) => (minute % 10 < 5 ? 1_000 : 200))
  t.is(compacting.shrinking?.bytes, 0)
  for (const when of [5, 25, 45])
    t.is(trend(60, (minute) => (minute < when ? 1_000 : 300)).shrinking?.bytes, 0)
  t.is(trend(60, (minute) => 1_000 + minute).shrinking?.bytes, 0)
})

test('samples between full minutes, and before the first measurement, are ignored', (t) => {
  const room = new FreeSpaceTrend()
  for (let ms = 0; ms < 14 * MINUTE_MS; ms += 250) room.sample(ms, 1_000)
  t.is(room.shrinking, undefined)
  room.sample(14 * MINUTE_MS, -1)
  t.is(room.shrinking, undefined)
  room.sample(14 * MINUTE_MS, 1_000)
  t.is(room.shrinking?.bytes, 0)
})
