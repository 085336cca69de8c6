import test from 'ava'
import { MemberHealth } from '../../../../src/protocol/liveness/member-health.js'

function ofThree() {
  const health = new MemberHealth()
  health.review(
    0,
    [...'abc'].map((id) => health.of(id)),
  )
  const lateFor = (member: string, fromMs: number, ms: number) => {
    health.overdue(member, 7, fromMs)
    health.answered(member, 8)
    health.review(fromMs + ms)
    health.answered(member, 7)
  }
  const isAvoidedAfterProbeAt = (nowMs: number) => {
    health.of('b').answered(nowMs, true)
    health.review(nowMs)
    return health.isAvoided('b')
  }
  return { health, lateFor, isAvoidedAfterProbeAt }
}

test('a member is avoided 50 times as long as its answer was overdue, and 30 s at most', (t) => {
  for (const [overdueMs, untilMs] of [
    [10, 510],
    [900, 30_900],
  ] as const) {
    const { lateFor, isAvoidedAfterProbeAt } = ofThree()
    lateFor('b', 0, overdueMs)
    t.deepEqual([untilMs - 1, untilMs].map(isAvoidedAfterProbeAt), [true, false])
  }
})

test('a short delay does not end what a long one has earned', (t) => {
  const { lateFor, isAvoidedAfterProbeAt } = ofThree()
  lateFor('b', 0, 100)
  lateFor('b', 200, 1)
  t.deepEqual([5_099, 5_100].map(isAvoidedAfterProbeAt), [true, false])
})

test('a short delay of one member does not count while another is far worse', (t) => {
  const { health, lateFor } = ofThree()
  lateFor('b', 0, 900)
  lateFor('c', 1_000, 100)
  t.deepEqual(health.best(['b', 'c']), ['c'])
  lateFor('c', 2_000, 200)
  t.deepEqual([...'bc'].map(health.isAvoided), [true, true])
})

test('a well member is chosen before a doubted one, and that before a sick one', (t) => {
  const { health } = ofThree()
  health.of('c').saysSick = true
  health.doubt('b', 0)
  t.deepEqual(
    ['abc', 'bc', 'c'].flatMap((ids) => health.best([...ids])),
    [...'abc'],
  )
})

test('a member is failing from a failed call while it is sick, until it is well', (t) => {
  const { health } = ofThree()
  const isFailingIf = (saysSick: boolean) => {
    health.of('b').saysSick = saysSick
    health.review(0)
    return health.isFailing('b')
  }
  health.failed('b', 0)
  t.false(isFailingIf(true))
  health.failed('b', 0)
  t.deepEqual([true, true, false, true].map(isFailingIf), [true, true, false, false])
})

test('no member is failing while the others are slow too, nor shortly after', (t) => {
  const { health } = ofThree()
  const members = [...'abc'].map((id) => health.of(id))
  health.of('b').saysSick = true
  const isFailingAt = (nowMs: number, othersMs: number) => {
    for (const one of health.judge.due(nowMs, members))
      health.judge.probed(one, nowMs, one.id === 'b' ? 1_000 : othersMs)
    health.review(nowMs)
    health.failed('b', nowMs)
    return health.isFailing('b')
  }
  t.deepEqual([isFailingAt(0, 150), isFailingAt(1_000, 2), isFailingAt(6_000, 2)], [false, false, true])
})
