import test from 'ava'
import { MemberHealth } from '../../../../src/protocol/liveness/member-health.js'

const SICK = { isSick: true, findsYouSick: false }
const WELL = { ...SICK, isSick: false }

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
  health.of('c').heard(SICK)
  health.doubt('b', 0)
  t.deepEqual(
    ['abc', 'bc', 'c'].flatMap((ids) => health.best([...ids])),
    [...'abc'],
  )
})

/** `pass` probes for this long. The members' round trips and disk writes take the given times, in the order a, b, c. */
function probing() {
  const { health } = ofThree()
  const members = [...'abc'].map((id) => health.of(id))
  const clock = { nowMs: 0 }
  for (const one of members) one.took(1)
  const pass = (forMs: number, { trips = [1, 1, 1], disks = [0, 0, 0] } = {}) => {
    for (const endMs = clock.nowMs + forMs; clock.nowMs < endMs; clock.nowMs += 10) {
      const { nowMs } = clock
      health.of('b').examine(nowMs)
      health.judge.due(nowMs, members)
      for (const [at, one] of members.entries()) {
        if (!(nowMs - one.askedMs! >= trips[at]!)) continue
        const writeMs = disks[at]!
        const answer = { type: 'healthAnswer', id: 1, ...WELL, readMs: 0, writeMs, refuses: false } as const
        one.measured(nowMs, answer, health.judge.isSlow(writeMs, nowMs))
        health.judge.probed(one, nowMs, writeMs)
      }
      health.review(nowMs)
    }
    return health.of('b').state
  }
  return { health, clock, pass }
}

test('a member is failing from probes that leave no time for an ordered write, until it is well', (t) => {
  const { pass } = probing()
  t.is(pass(5_000, { disks: [0, 900, 0] }), 'sick')
  t.is(pass(1_000, { disks: [0, 2_100, 0] }), 'failing')
  t.deepEqual([pass(20_000), pass(20_000)], ['failing', 'well'])
})

test('one slow link counts once, and those of a member that says it is sick three times', (t) => {
  const { health, pass } = probing()
  t.is(pass(10_000, { trips: [1, 800, 1] }), 'sick')
  health.of('b').heard(SICK)
  t.is(pass(10, { trips: [1, 800, 1] }), 'failing')
})

test('a timeout makes a member failing only if the write had a fair time, and probes explain it', (t) => {
  const stateAfter = (writeMs: number, timeMs: number) => {
    const { health, clock, pass } = probing()
    pass(5_000, { disks: [0, writeMs, 0] })
    health.failed('b', clock.nowMs, timeMs)
    return health.of('b').state
  }
  t.deepEqual(
    [stateAfter(1_800, 500), stateAfter(300, 2_250), stateAfter(1_800, 1_700)],
    ['sick', 'sick', 'failing'],
  )
})

test('no member is failing while the others are slow too, nor shortly after', (t) => {
  const { health, pass } = probing()
  health.of('b').heard(SICK)
  pass(2_000, { disks: [400, 400, 400] })
  t.is(pass(3_000, { disks: [400, 2_500, 400] }), 'sick')
  t.deepEqual(
    [1_000, 6_000].map((ms) => pass(ms, { disks: [0, 2_500, 0] })),
    ['sick', 'failing'],
  )
})

test('short stalls of a disk make its member avoided, and only a lasting delay makes it sick', (t) => {
  const { pass } = probing()
  for (let stall = 0; stall < 10; stall++)
    t.deepEqual([pass(600, { disks: [0, 500, 0] }), pass(2_000)], ['avoided', 'well'])
  t.is(pass(3_000, { disks: [0, 500, 0] }), 'sick')
})

test('an owner that says it is failing orders writes only if no other can', (t) => {
  const { health } = ofThree()
  const orderers = () => health.orderers([...'abc']).join('')
  for (const id of 'ab') health.of(id).heard({ ...WELL, failing: { self: true, you: false } })
  t.is(orderers(), 'c')
  health.of('c').become('failing')
  t.is(orderers(), 'ab')
})
