/** How long the removal of expired values waits for a clock, and for members that are away. */
import test from 'ava'
import { Patience } from '../../../../src/protocol/tombstone-gc/attendance.js'
import { ExpiryClock } from '../../../../src/protocol/tombstone-gc/expiry-clock.js'

test('ExpiryClock proposes nothing for a grace period after a start or a jump', (t) => {
  const clock = new ExpiryClock(100)
  const pastAt = (nowMs: number, aheadMs: number) => {
    clock.tick(nowMs, nowMs + aheadMs)
    return clock.pastMs
  }
  t.deepEqual([pastAt(1, 9_000), pastAt(100, 9_000), pastAt(101, 9_025)], [-1, -1, 9_026])
  t.deepEqual(
    [pastAt(200, 8_000), clock.agreedMs, pastAt(300, 8_000), clock.doubtedBeforeMs],
    [-1, 8_100, 8_200, 5_200],
  )
  clock.tick(3_200, 11_200, 11_000)
  t.deepEqual([clock.pastMs, clock.doubtedBeforeMs], [10_900, 0])
})

test('Patience ends sooner when half of the room is gone, and begins anew after a return', (t) => {
  const ring = { members: [...'abcde'], owners: [[...'abcde']] }
  const cases = [
    [100, 50, 1_200],
    [100, 49, 100],
    [0, 0, 100],
    [Number.POSITIVE_INFINITY, 1, 1_200],
  ] as const
  for (const [before, roomBytes, waitMs] of cases) {
    const patience = new Patience(1_200)
    const isOverAt = (nowMs: number, away = ['d', 'e']) => {
      patience.tick(nowMs, away, roomBytes)
      return patience.mayLeaveOut(ring, away)
    }
    patience.tick(1, ['d', 'e'], before)
    t.deepEqual(
      [isOverAt(waitMs), isOverAt(waitMs + 1), isOverAt(waitMs + 1, ['c', 'd'])],
      [false, true, false],
    )
    patience.tick(5_000, [], before)
    t.false(isOverAt(5_001, ['d']))
  }
})
