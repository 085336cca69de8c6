import test from 'ava'
import { HealthJudge, onProbation, Standing } from '../../../src/common/health-judge.js'
import { MemberStanding } from '../../../src/protocol/liveness/member-standing.js'

/** Members at these distances. */
function membersAt(...distancesMs: number[]) {
  const judge = new HealthJudge<Standing>(1 / 2)
  const members = distancesMs.map(() => new Standing())
  const clock = { nowMs: 0 }
  /** Lets time pass in which answers take this much longer. Returns the number of probes. */
  const pass = (forMs: number, ...delaysMs: number[]) => {
    let probes = 0
    for (const endMs = clock.nowMs + forMs; clock.nowMs < endMs; clock.nowMs += 10) {
      probes += judge.due(clock.nowMs, members).length
      for (const [at, one] of members.entries()) {
        const ms = distancesMs[at]! + (delaysMs[at] ?? 0)
        if (clock.nowMs % 1_000 === 0) judge.took(one, ms, clock.nowMs)
        if (clock.nowMs - one.askedMs! >= ms) judge.probed(one, clock.nowMs)
      }
    }
    return probes
  }
  const states = () =>
    members.map((one) => (one.isOnProbation ? 'sick' : one.isDoubted ? 'doubted' : 'well')).join()
  pass(1_000)
  return { members, clock, pass, states }
}

test('healthy members get no probe, however far they are', (t) => {
  t.is(membersAt(1, 1, 250).pass(60_000), 0)
})

test('a slow member is sick within seconds, and well half a minute after its fault', (t) => {
  const { pass, states } = membersAt(1, 1, 1)
  pass(3_000, 0, 400)
  t.is(states(), 'well,sick,well')
  pass(600_000, 0, 400)
  pass(25_000)
  t.is(states(), 'well,sick,well')
  pass(6_000)
  t.is(states(), 'well,well,well')
  t.is(pass(60_000), 0)
})

test('a longer route becomes usual within an hour', (t) => {
  const { pass, states } = membersAt(1, 1, 20)
  pass(60_000, 0, 0, 130)
  t.is(states(), 'well,well,sick')
  pass(3_600_000, 0, 0, 130)
  t.is(states(), 'well,well,well')
})

test('no member is sick if all are slow', (t) => {
  const { pass, states } = membersAt(1, 1, 1)
  for (let second = 0; second < 30; second++) {
    pass(1_000, 400, 900, 1_200)
    t.is(states(), 'well,well,well')
  }
})

test('a doubt ends with a good probe, and not with time', (t) => {
  const { members, clock, pass, states } = membersAt(1, 1, 1)
  members[0]!.doubt(clock.nowMs)
  clock.nowMs += 600_000
  t.is(states(), 'doubted,well,well')
  pass(20)
  t.is(states(), 'well,well,well')
})

test('one long absence makes no member sick, but a second one soon after does', (t) => {
  const { members, clock, pass, states } = membersAt(1, 1, 1)
  const beAway = () => {
    members[0]!.doubt(clock.nowMs)
    for (let second = 0; second < 9; second++, clock.nowMs += 1_000) members[0]!.fellSilent(clock.nowMs)
    pass(5_000)
    return states()
  }
  t.deepEqual([beAway(), beAway()], ['well,well,well', 'sick,well,well'])
  pass(60_000)
  t.is(beAway(), 'well,well,well')
})

test('a judge that finds most members sick avoids none', (t) => {
  const members = [...'abc'].map((id) => new MemberStanding(id))
  for (const ms of [0, 1_000]) members[0]!.strike(ms)
  t.is(onProbation(members).length, 1)
  for (const ms of [0, 1_000]) members[1]!.strike(ms)
  t.is(onProbation(members).length, 0)
  for (const one of members.slice(0, 2)) one.sharesMachine(2)
  t.is(onProbation(members).length, 2, 'two processes of one machine')
})
