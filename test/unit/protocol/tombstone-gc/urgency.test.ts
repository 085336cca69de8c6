import test from 'ava'
import { Urgency } from '../../../../src/protocol/tombstone-gc/urgency.js'

const MINUTE_MS = 60_000

/** Returns a function that lets time pass in one state, and gives the urgency afterwards. */
function removal() {
  const urgency = new Urgency()
  let [nowMs, added] = [0, 0]
  return (seconds: number, { lagMs = 0, addedPerSecond = 0, isFull = false }) => {
    for (let second = 0; second < seconds; second++) {
      nowMs += 1_000
      added += addedPerSecond
      urgency.tick(nowMs, { lagMs, added, isFull })
    }
    return urgency.value
  }
}

test('removal that keeps up is not urgent, however many values are written', (t) => {
  t.is(removal()(30, { lagMs: 1_000, addedPerSecond: 10_000, isFull: true }), 1)
})

test('a backlog that does not grow is removed gently', (t) => {
  const after = removal()
  t.is(after(1, { lagMs: 5_000 }), 2)
  t.is(after(30, { lagMs: 9 * MINUTE_MS }), 4)
})

test('removal that lags speeds up while new values come, and slows down when they stop', (t) => {
  const after = removal()
  t.is(after(15, { lagMs: MINUTE_MS, addedPerSecond: 80 }), 6)
  t.is(after(15, { lagMs: MINUTE_MS, addedPerSecond: 10_000 }), 12)
  t.is(after(15, { lagMs: MINUTE_MS }), 4)
})

test('a very long lag or a full disk makes removal urgent without new values', (t) => {
  t.is(removal()(1, { lagMs: 30 * MINUTE_MS }), 7)
  t.is(removal()(1, { lagMs: 600 * MINUTE_MS }), 12)
  t.is(removal()(1, { lagMs: MINUTE_MS, isFull: true }), 12)
})

test('urgency outlasts the lag by a minute', (t) => {
  const after = removal()
  after(1, { lagMs: MINUTE_MS })
  t.is(after(59, {}), 4)
  t.is(after(1, {}), 1)
})
