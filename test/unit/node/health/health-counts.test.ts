/** What a node counts for the doctor: its clients' outcomes, unanswered requests to peers, and restarts. */
import test from 'ava'
import { ClientOutcomes } from '../../../../src/node/4-upkeep/health/client-outcomes.js'
import { ReplicaAnswers } from '../../../../src/node/4-upkeep/health/replica-answers.js'
import { Restarts } from '../../../../src/node/4-upkeep/health/restarts.js'
import type { ClusterState } from '../../../../src/protocol/membership/state.js'

test('failures count for a minute, by kind and cause, and client errors do not count', (t) => {
  let nowMs = 0
  const outcomes = new ClientOutcomes({ monotonicMs: () => nowMs })
  const pass = (seconds: number) => {
    for (let second = 0; second < seconds; second++) {
      nowMs += 1_000
      outcomes.tick(nowMs)
    }
  }
  for (const error of ['NOT_FOUND', 'BAD_KEY', undefined] as const) outcomes.count('read', error)
  for (const error of [undefined, 'TIMEOUT', 'OVERLOADED', 'OVERLOADED', undefined] as const)
    outcomes.count('write', error)
  pass(59)
  const causes = [
    { code: 'OVERLOADED', requests: 2 },
    { code: 'TIMEOUT', requests: 1 },
  ]
  t.deepEqual(outcomes.failing, [
    { kind: 'write', requests: 5, causes, lastFailedSeconds: 59, servedSince: 1 },
  ])
  pass(6)
  t.deepEqual(outcomes.failing, [])
  t.deepEqual(outcomes.totals.filter(([, outcome]) => outcome === 'TIMEOUT').flat(), [
    'read',
    'TIMEOUT',
    0,
    'write',
    'TIMEOUT',
    1,
  ])
})

/** Ten requests to peer `p` that get no answer, and then ten seconds. */
function unansweredAfter(event: (answers: ReplicaAnswers) => void) {
  const answers = new ReplicaAnswers({ isUp: () => true, isConnected: () => true })
  answers.peerUp('p', { boot: 1 })
  for (let request = 0; request < 10; request++) answers.sent('p')
  answers.tick(0)
  const early = answers.unanswered
  event(answers)
  answers.tick(10_000)
  return { early, late: answers.unanswered, answers }
}

test('requests count as unanswered once they are overdue, also over a new connection', (t) => {
  const { early, late, answers } = unansweredAfter((one) => one.peerUp('p', { boot: 1 }))
  t.deepEqual([early, late], [[], [{ id: 'p', requests: 10, unanswered: 10 }]])
  for (let sample = 2; sample < 6; sample++) answers.tick(sample * 10_000)
  t.deepEqual(answers.unanswered, [])
})

test('a peer that answers late, restarts or is suspected is not called unresponsive', (t) => {
  const answerHalf = (one: ReplicaAnswers) => Array.from({ length: 5 }, () => one.answered('p'))
  t.deepEqual(unansweredAfter(answerHalf).late, [])
  t.deepEqual(unansweredAfter((one) => one.peerUp('p', { boot: 2 })).late, [])
  t.deepEqual(unansweredAfter((one) => one.away({ kind: 'suspected', to: 'p' })).late, [])
})

test('a new session is a restart, with a new incarnation a crash; a reopened storage is neither', (t) => {
  let wallMs = 0
  const stateOf = (boot: number, session: string, incarnation: string) =>
    ({ facts: [{ id: 'p', boot, session, incarnation }] }) as unknown as ClusterState
  const membership = { self: 'self', state: stateOf(0, '0', '0') }
  const guard = { write: () => {}, readSystem: () => {} }
  const restarts = new Restarts({
    clock: { wallMs: () => wallMs },
    log: { warn: () => {} },
    membership,
    guard,
  })
  for (const facts of [
    [1, 'a', 'x'],
    [1, 'a', 'y'],
    [3, 'b', 'y'],
    [4, 'c', 'z'],
  ] as const) {
    membership.state = stateOf(facts[0], facts[1], facts[2])
    restarts.adopted()
  }
  wallMs = 30_000
  t.deepEqual(restarts.recent, [{ id: 'p', starts: 2, crashes: 1, lastSeconds: 30 }])
  wallMs = 3_600_000
  t.deepEqual(restarts.recent, [])
})
