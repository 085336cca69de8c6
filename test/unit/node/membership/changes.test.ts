/** What an operator's changes of the membership are refused for, and what their answers say. */
import test from 'ava'
import { limits } from '../../../../src/common/limits.js'
import type {
  Changed,
  ChangeRequest,
  ClusterChangeRequest,
} from '../../../../src/node/1-base/api/administration.js'
import type { Failure } from '../../../../src/node/1-base/api/requests.js'
import { lossOfRemoval, MembershipChanges } from '../../../../src/node/3-cluster/membership/changes.js'
import { AgreedRemovals } from '../../../../src/protocol/atomic/removals.js'
import { Membership } from '../../../../src/protocol/membership/membership.js'
import {
  placeholderFacts,
  staleReservation,
  withReplacement,
} from '../../../../src/protocol/membership/replacement.js'
import {
  type Act,
  type ClusterState,
  factsOf,
  nextChange,
  removed,
  withChange,
  withChangeWithoutTransfer,
  withFacts,
} from '../../../../src/protocol/membership/state.js'
import type { JoinPrepare, JoinPrepared } from '../../../../src/wire/messages.js'
import { idOf } from '../../../support/model/moving-cluster.js'

type Request = Partial<ChangeRequest> | Partial<ClusterChangeRequest>

const act = (state: ClusterState, kind: Act['kind'], member: number) =>
  nextChange(state, idOf(1), { kind, member: idOf(member), weight: 1, zone: '' }, 0)

function joined(state: ClusterState, member: number): ClusterState {
  const facts = { ...placeholderFacts(idOf(member), `n${member}`), boot: 1 }
  return withFacts(withChangeWithoutTransfer(state, act(state, 'join', member)), facts)
}

function cluster(size: number, n = 3): ClusterState {
  const birth = { clusterId: idOf(0xabc), n, partitions: 16, bornMs: 1 }
  return Array.from({ length: size }, (_, at) => at + 1).reduce(joined, {
    birth,
    changes: [],
    facts: [],
    buckets: [],
  })
}

const FIVE = cluster(5)
const MOVING = withChange(FIVE, act(FIVE, 'leave', 5))

/** The member n1, which reaches the members `up`. */
function node(state = FIVE, up = [2, 3, 4], isConfirmed = true) {
  const world = {
    up,
    nowMs: 0,
    blockers: [] as string[],
    shortage: undefined as string | undefined,
  }
  const membership = new Membership(state, factsOf(state, idOf(1))!)
  if (isConfirmed) membership.confirm([])
  const peers = { isConnected: (id: string) => world.up.map(idOf).includes(id) }
  const questions: [string, JoinPrepare][] = []
  const changes = new MembershipChanges({
    ...{ membership, peers, removals: new AgreedRemovals(), log: { info() {} }, confirm() {} },
    clock: { wallMs: () => 1, monotonicMs: () => world.nowMs },
    moveBlockers: () => world.blockers,
    shortageOf: () => world.shortage,
    newId: () => idOf(99),
    offer: (next) => membership.offer(next, []),
    send: (to, message) => questions.push([to, message as JoinPrepare]),
  })
  const outcomes: (Changed | Failure)[] = []
  const begin = (request: Request) =>
    changes.record({ deadlineMs: 4_000, ...request } as ChangeRequest, (outcome) => outcomes.push(outcome))
  const save = () => {
    while (membership.isAdopting) membership.persisted([])
    changes.adopted()
  }
  const pass = (ms: number) => {
    world.nowMs += ms
    changes.waits.expire(world.nowMs)
    changes.advanceVote(world.nowMs)
  }
  /** Answers the open questions. Members that are not named agree. */
  const vote = (verdicts: Record<string, string> = {}) => {
    for (const [voter, { id }] of questions.splice(0)) {
      const verdict = verdicts[factsOf(state, voter)!.name] ?? 'stale'
      if (verdict !== 'silent') changes.voted(voter, { id, verdict } as JoinPrepared)
    }
  }
  const said = () =>
    outcomes
      .splice(0)
      .map((one) => (one.status === 'ok' ? 'ok' : `${one.code}: ${one.message}`))
      .join('\n')
  const ask = (request: Request) => {
    begin(request)
    save()
    return said()
  }
  return { world, membership, peers, questions, outcomes, begin, save, pass, vote, said, ask }
}

const WEIGHT = { kind: 'weight', member: 'n2', weight: 2 } as const
const EACH_KIND: Request[] = [
  WEIGHT,
  { kind: 'zone', member: 'n2', zone: 'east' },
  { kind: 'leave', member: 'n2' },
  { kind: 'split' },
  { kind: 'copies', copies: 2 },
]

test('a change is answered once it is on the disk, and no other begins before that', (t) => {
  const { membership, begin, save, said, outcomes } = node()
  begin({ kind: 'split' })
  const forced = { member: 'n5', by: 'n9', force: true }
  for (const request of [
    ...EACH_KIND,
    { kind: 'remove', ...forced },
    { kind: 'replace', ...forced },
    { kind: 'leave', cancel: true, member: 'n2' },
  ] as const) {
    begin(request)
    t.regex(said(), /^NOT_READY: Another change/)
  }
  save()
  t.deepEqual(outcomes, [{ status: 'ok', moving: membership.ring.moving.size, partitions: 32, copies: 3 }])
})

test('a change is refused if another has come since its plan, also during its vote', (t) => {
  const { name: basis } = node().membership.ring.table
  const outdated = /^BAD_PARAM: The cluster has changed since this plan/
  for (const request of EACH_KIND) {
    const { ask } = node()
    t.is(ask({ ...request, basis }), 'ok')
    t.regex(ask({ ...request, basis }), outdated)
  }
  for (const kind of ['remove', 'replace'] as const) {
    const { membership, begin, vote, pass, said } = node()
    begin({ kind, member: 'n5', by: 'n9', basis })
    // It has heard of this one, and not saved it yet.
    membership.offer(withChange(FIVE, act(FIVE, 'leave', 4)), [])
    vote()
    pass(2_000)
    t.regex(said(), outdated)
  }
})

test('a change that the disk does not take by its deadline is answered once, as in doubt', (t) => {
  const { begin, pass, save, said } = node()
  begin(WEIGHT)
  pass(3_999)
  t.is(said(), '')
  pass(1)
  save()
  t.regex(said(), /^TIMEOUT: .* It may still take effect: /)
})

test('a node that has heard no member yet records no change', (t) => {
  for (const request of EACH_KIND) {
    t.regex(node(FIVE, [], false).ask(request), /^NOT_READY: No member can be reached/)
    t.regex(node(FIVE, [2], false).ask(request), /^NOT_READY: This node is still comparing/)
    t.is(node().ask(request), 'ok')
  }
})

test('while partitions move, only changes that can help a move that stands still are taken', (t) => {
  const taken = (blockers: string[]) =>
    EACH_KIND.filter((request) => {
      const { world, ask } = node(MOVING)
      world.blockers = blockers
      const said = ask(request)
      t.regex(said, /^ok|^NOT_READY: Partitions are still moving/)
      return said === 'ok'
    }).map(({ kind }) => kind)
  t.deepEqual(taken([]), [])
  t.deepEqual(taken(['n3']), ['weight', 'zone', 'copies'])
  t.deepEqual(taken(['n2']), ['weight', 'zone', 'leave', 'copies'])
  t.is(node(MOVING).ask({ kind: 'remove', member: 'n5', force: true }), 'ok')
})

test('an impossible change is refused, and leaves the state as it was', (t) => {
  const cases: [Request, RegExp, ClusterState?][] = [
    [{ kind: 'leave', member: 'n2,n9' }, /^NOT_FOUND: No present member is named n9/],
    [{ kind: 'leave', member: 'n1,n2,n3,n4,n5' }, /The last member/],
    [{ kind: 'remove', member: 'n5,n2', force: true }, /n2 is alive/],
    [{ kind: 'remove', member: 'n1', force: true }, /n1 is alive/],
    [{ kind: 'replace', member: 'n2', by: 'n9', force: true }, /n2 is alive/],
    [{ kind: 'replace', member: 'n5', by: 'n2', force: true }, /n2 already exists/],
    [{ kind: 'replace', member: 'n5', by: idOf(2), force: true }, /already exists/],
    [{ kind: 'replace', member: 'n5', by: 'n9', force: true }, /n5 is leaving/, MOVING],
    [{ kind: 'leave', member: 'n2', cancel: true }, /n2 is not leaving/],
    [{ kind: 'leave', member: 'n9', cancel: true }, /No present member/],
    [
      { kind: 'leave', member: 'n5', cancel: true },
      /n5 has left already/,
      withChange(FIVE, act(FIVE, 'remove', 5)),
    ],
    [{ kind: 'leave', member: 'n5', cancel: true }, /older release/, MOVING],
    [{ kind: 'copies', copies: 3 }, /N is 3 already/],
    ...[0, 1.5, limits.replicas + 1].map((copies): [Request, RegExp] => [
      { kind: 'copies', copies },
      /N is a number/,
    ]),
    ...[8, 16].map((partitions): [Request, RegExp] => [{ kind: 'split', partitions }, /cannot be reduced/]),
    ...[48, 2 * limits.partitions].map((partitions): [Request, RegExp] => [
      { kind: 'split', partitions },
      /power of two/,
    ]),
  ]
  for (const [request, reason, state = FIVE] of cases) {
    const { membership, ask } = node(state)
    t.regex(ask(request), reason)
    t.is(membership.latest.changes.length, state.changes.length)
  }
  for (const copies of [1, limits.replicas]) t.is(node().ask({ kind: 'copies', copies }), 'ok')
})

test('a change whose data does not fit needs force and then warns, but a cancel does not', (t) => {
  const { world, membership, ask, begin, save, outcomes } = node()
  const leave = { kind: 'leave', member: 'n2,n3' } as const
  world.shortage = 'n4 lacks 1 GB'
  t.regex(ask(leave), /^STORAGE_FULL: The data does not fit: n4 lacks 1 GB/)
  begin({ ...leave, force: true })
  save()
  t.regex((outcomes.pop() as Changed).warning!, /n4 lacks 1 GB/)
  t.is(membership.ring.table.hosts.length, 3)
  begin({ ...leave, cancel: true })
  save()
  t.like(outcomes, [{ status: 'ok', warning: undefined }])
  t.is(membership.ring.table.hosts.length, 5)
})

for (const kind of ['remove', 'replace'] as const)
  test(`${kind} needs a majority of the members, none of which reaches the member`, (t) => {
    const outcome = (verdicts: Record<string, string>, up = [2, 3, 4]) => {
      const { membership, begin, vote, pass, save, said } = node(FIVE, up)
      begin({ kind, member: 'n5', by: 'n9' })
      vote(verdicts)
      pass(2_000)
      save()
      return `${removed(membership.state).length} ${said()}`
    }
    t.is(outcome({}), '1 ok')
    t.is(outcome({ n2: 'silent' }), '1 ok')
    t.regex(
      outcome({ n2: 'silent', n3: 'silent' }),
      /^0 QUORUM_UNMET: It takes a majority, 3 of 5 .* only 2 took part/,
    )
    t.regex(outcome({}, []), /^0 QUORUM_UNMET: No member can be reached/)
    t.regex(outcome({ n3: 'busy' }), /^0 BAD_PARAM: n5 is alive: n3 reaches it/)
    t.regex(outcome({ n3: 'data' }), /^0 NOT_READY/)
  })

test('a vote asks again only those that object or are silent, and ends when all agree', (t) => {
  const { questions, begin, vote, pass, save, said } = node()
  begin({ kind: 'remove', member: 'n5' })
  vote({ n2: 'busy', n3: 'silent' })
  pass(249)
  t.deepEqual(questions, [])
  pass(1)
  t.deepEqual(
    questions.map(([voter]) => voter),
    [idOf(2), idOf(3)],
  )
  vote()
  save()
  t.is(said(), 'ok')
})

test('a member that comes back during the vote is not removed, nor are those named with it', (t) => {
  const { world, membership, begin, vote, save, said } = node(FIVE, [2, 3])
  begin({ kind: 'remove', member: 'n4,n5' })
  vote()
  world.up = [2, 3, 4]
  vote()
  save()
  t.regex(said(), /^BAD_PARAM: n4 is alive/)
  t.deepEqual(removed(membership.state), [])
})

test('the forecast of a removal counts the partitions without another copy, and those with none in reach', (t) => {
  const others = [2, 3, 4, 5]
  const subsets = Array.from({ length: 16 }, (_, bits) => others.filter((_, at) => bits & (1 << at)))
  for (const state of [cluster(5, 1), cluster(5, 2)])
    for (const up of subsets) {
      const { membership, peers } = node(state, up)
      for (const going of subsets.map((members) => members.map(idOf))) {
        const left = membership.ring.owners
          .map((owners) => owners.filter((id) => !going.includes(id)))
          .filter(
            (rest) =>
              rest.length < state.birth.n && rest.every((id) => id !== idOf(1) && !peers.isConnected(id)),
          )
        const atRisk = left.filter((rest) => rest.length > 0).length
        const atRiskOn = [...new Set(left.flat())].map((id) => factsOf(state, id)!.name).sort()
        const expected =
          left.length === 0 ? undefined : { partitions: left.length - atRisk, of: 16, atRisk, atRiskOn }
        t.deepEqual(lossOfRemoval(going, membership, peers), expected)
      }
    }
})

test('the answer to a removal or replacement has its forecast, and that to a leave has none', (t) => {
  for (const kind of ['remove', 'replace', 'leave'] as const) {
    const { begin, save, outcomes } = node(cluster(5, 1))
    begin({ kind, member: 'n5', by: 'n9', force: true, loseData: true })
    save()
    t.is((outcomes[0] as Changed).loss !== undefined, kind !== 'leave')
  }
})

test('a last copy is given up only with loseData, after a vote and with force alike', (t) => {
  for (const kind of ['remove', 'replace'] as const)
    for (const force of [false, true])
      for (const [n, up, told] of [
        [1, [2, 3, 4], 'n5 has the last copy'],
        [2, [2, 3], 'Without n5, .* copies only on n4'],
      ] as const) {
        const { membership, begin, vote, save, said } = node(cluster(5, n), [...up])
        const ask = (loseData: boolean) => {
          begin({ kind, member: 'n5', by: 'n9', force, loseData })
          vote()
          save()
          return said()
        }
        const before = membership.state
        t.regex(ask(false), new RegExp(`^QUORUM_UNMET: ${told}.* rotunda ${kind} n5 (n9 )?--lose-data$`))
        t.is(membership.state, before)
        t.is(ask(true), 'ok')
      }
})

test('only a present member gives up a place that is reserved for its name', (t) => {
  const reserved = withReplacement(
    FIVE,
    idOf(1),
    { old: idOf(5), newcomer: placeholderFacts(idOf(99), 'n6') },
    0,
  )
  const member = joined(reserved, 6)
  t.is(staleReservation(member, idOf(6))?.id, idOf(99))
  t.is(
    staleReservation(withFacts(reserved, factsOf(member, idOf(6))!), idOf(6)),
    undefined,
    'it has not joined',
  )
  for (const gone of [6, 99])
    t.is(staleReservation(withChange(member, act(member, 'remove', gone)), idOf(6)), undefined)
})

test('a member that is leaving takes no further change, also while its move stands still', (t) => {
  for (const kind of ['leave', 'weight', 'zone'] as const) {
    const { world, ask } = node(MOVING)
    world.blockers = ['n5']
    t.regex(ask({ kind, member: 'n5' }), /n5 is leaving already/)
  }
})

test('a name of two members that are both up or both down must be told apart by an id', (t) => {
  const twins = withFacts(FIVE, { ...factsOf(FIVE, idOf(5))!, name: 'n4', revision: 1 })
  for (const up of [
    [2, 3],
    [2, 3, 4, 5],
  ])
    for (const kind of ['leave', 'remove', 'replace'] as const)
      t.regex(node(twins, up).ask({ kind, member: 'n4', by: 'n9', force: true }), /2 members are named n4/)
})
