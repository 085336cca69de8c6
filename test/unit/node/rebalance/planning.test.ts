/** Plans against what happens when the change is recorded. */
import test from 'ava'
import { zoneCopies } from '../../../../src/common/status/zone-copies.js'
import type { Planned, PlanRequest } from '../../../../src/node/1-base/api/administration.js'
import { plan, sizesOf } from '../../../../src/node/4-upkeep/rebalance/planning.js'
import { Trees } from '../../../../src/protocol/anti-entropy/trees.js'
import { IN_USE, withFloor } from '../../../../src/protocol/atomic/floor.js'
import { Membership } from '../../../../src/protocol/membership/membership.js'
import { Ring } from '../../../../src/protocol/membership/ring.js'
import {
  type Act,
  type ClusterState,
  clusterAct,
  factsOf,
  nextChange,
  withChange,
  withChangeWithoutTransfer,
  withFacts,
} from '../../../../src/protocol/membership/state.js'
import { makeRow } from '../../../support/model/memory-replica.js'

const Q = 64
const ALL_THERE = { isConnected: () => true }
const ROWS = 2_000

function idOf(number: number): string {
  return number.toString(16).padStart(32, '0')
}

function arrived(state: ClusterState, number: number): ClusterState {
  return withFacts(state, {
    id: idOf(number),
    name: `n${number}`,
    address: 'a:1',
    peerAddress: 'a:2',
    boot: 1,
    revision: 0,
    incarnation: '0'.repeat(16),
    session: '1'.repeat(16),
    incomplete: false,
  })
}

/** Members n1, n2 …, of which n1 is asked. */
function cluster(members: number): Membership {
  const birth = { clusterId: idOf(0xabc), n: 3, partitions: Q, bornMs: 1 }
  let state: ClusterState = { birth, changes: [], facts: [], buckets: [] }
  for (let number = 1; number <= members; number++) {
    const act = { kind: 'join', member: idOf(number), weight: 1, zone: '' } as const
    state = arrived({ ...state, changes: [...state.changes, nextChange(state, idOf(1), act, 0)] }, number)
  }
  return new Membership(state, factsOf(state, idOf(1))!)
}

/** The rows of which n1 is an owner, in its trees; their objects have 1 KB or so. */
function treesOf(ring: Ring): Trees {
  const trees = new Trees(ring.partitions, true)
  for (let key = 0; key < ROWS; key++) {
    const { rowKey, row } = makeRow(`key ${key}`, 1, 1, 1_000)
    if (ring.holdersOf(rowKey).includes(idOf(1))) trees.committed(rowKey, undefined, row as Uint8Array)
    trees.flush()
  }
  return trees
}

function planned(request: PlanRequest, membership = cluster(4)): Planned {
  const outcome = plan(request, membership, treesOf(membership.ring), ALL_THERE, () => [])
  if (outcome.status === 'error') throw new Error(outcome.message)
  return outcome
}

function ringAfter({ state }: Membership, act: Act): Ring {
  return new Ring(withChange(state, nextChange(state, idOf(1), act, 0)))
}

function copiesOf({ table }: Ring): Record<string, number> {
  const counts: Record<string, number> = {}
  for (const id of table.lists.flat()) {
    const name = `n${Number.parseInt(id, 16)}`
    counts[name] = (counts[name] ?? 0) + 1
  }
  return counts
}

function sharesAfter({ members }: Planned): Record<string, number> {
  const present = members.filter(({ after }) => after !== undefined)
  return Object.fromEntries(present.map(({ name, after }) => [name, after!.partitions]))
}

test('a plan for existing members matches what happens when the change is recorded', (t) => {
  const member = idOf(2)
  const place = { member, weight: 1, zone: '' }
  const cases: [PlanRequest, Act][] = [
    [
      { kind: 'leave', member: 'n2' },
      { kind: 'leave', ...place },
    ],
    [
      { kind: 'weight', member: 'n2', weight: 2 },
      { kind: 'weight', ...place, weight: 2 },
    ],
    [
      { kind: 'zone', member: 'n2', zone: 'b' },
      { kind: 'zone', ...place, zone: 'b' },
    ],
    [{ kind: 'copies', copies: 2 }, clusterAct('copies', 2)],
    [{ kind: 'split', partitions: 256 }, clusterAct('split', 256)],
  ]
  for (const [request, act] of cases) {
    const membership = cluster(4)
    const seen = planned(request, membership)
    const ring = ringAfter(membership, act)
    t.deepEqual(sharesAfter(seen), copiesOf(ring), request.kind)
    const scale = ring.partitions / Q
    let moved = 0
    ring.table.lists.forEach((list, partition) => {
      const before = membership.ring.table.lists[Math.floor(partition / scale)]!
      moved += list.filter((id) => !before.includes(id)).length
    })
    const sent = seen.moves.filter(({ to }) => to !== undefined)
    t.is(
      sent.reduce((sum, { partitions }) => sum + partitions, 0),
      moved,
      request.kind,
    )
  }
})

test('a new host is planned its share from all others, and a replacement exactly the partitions of the dead member', (t) => {
  const join = planned({ kind: 'join', member: 'n9', weight: 2, zone: '' })
  t.deepEqual(
    join.moves.map(({ to }) => to),
    ['n9', 'n9', 'n9', 'n9'],
  )
  t.is(sharesAfter(join).n9, Q, 'twice the weight: capped at one copy of everything')
  const replace = planned({ kind: 'replace', member: 'n3', by: 'n9' })
  t.deepEqual(
    replace.moves.map(({ from, to, partitions }) => [from, to, partitions]),
    [['n3', 'n9', 48]],
  )
  t.is(replace.members.find(({ name }) => name === 'n3')!.after, undefined)
})

test('a plan takes the bytes of local partitions, and their mean for the others', (t) => {
  const { moves, known } = planned({ kind: 'leave', member: 'n2' })
  t.is(known, 48)
  const [partitions, bytes] = moves.reduce(
    ([sum, total], move) => [sum + move.partitions, total + move.bytes!],
    [0, 0],
  )
  const expected = (partitions * ROWS * 1_050) / Q
  t.true(Math.abs(bytes / expected - 1) < 0.15, `${bytes} bytes of ${partitions} partitions`)
  const stranger = cluster(4)
  const empty = plan({ kind: 'leave', member: 'n2' }, stranger, new Trees(Q, false), ALL_THERE, () => [])
  t.true(empty.status === 'ok' && empty.known === 0 && empty.moves.every((move) => move.bytes === undefined))
})

test('a planned split moves nothing, and an impossible plan is refused with the reason', (t) => {
  const split = planned({ kind: 'split' })
  t.deepEqual(split.moves, [])
  t.deepEqual(split.partitions, { before: Q, after: 2 * Q })
  const membership = cluster(4)
  const refusal = (request: PlanRequest) => {
    const outcome = plan(request, membership, new Trees(Q, true), ALL_THERE, () => [])
    return outcome.status === 'error' ? outcome.message : undefined
  }
  t.regex(refusal({ kind: 'split', partitions: 64 })!, /64 partitions already/)
  t.regex(refusal({ kind: 'split', partitions: 100 })!, /power of two/)
  t.regex(refusal({ kind: 'copies', copies: 3 })!, /N is 3 already/)
  t.regex(refusal({ kind: 'join', member: 'n2' })!, /n2 is there already/)
  for (const name of ['n 5', '-n5', 'n5/2', 'ü']) {
    t.regex(refusal({ kind: 'join', member: `n6,${name}` })!, /^No node can be named/)
    t.regex(refusal({ kind: 'replace', member: 'n2', by: name })!, /^No node can be named/)
  }
  t.regex(refusal({ kind: 'zone', member: 'n7', zone: 'a' })!, /No present member is named n7/)
  const alone = plan({ kind: 'leave', member: 'n1' }, cluster(1), new Trees(Q, true), ALL_THERE, () => [])
  t.true(alone.status === 'error' && alone.message === 'The last member cannot leave or be removed.')
})

test('planning changes no state', (t) => {
  const membership = cluster(4)
  const before = membership.ring.table
  planned({ kind: 'join', member: 'n9' }, membership)
  t.is(new Ring(membership.state).table, before)
  t.deepEqual(sharesAfter(planned({ kind: 'split' }, membership)), { n1: 96, n2: 96, n3: 96, n4: 96 })
})

test('a member plans its own removal or replacement as another one would', (t) => {
  const { state } = cluster(4)
  const other = new Membership(state, factsOf(state, idOf(2))!)
  for (const request of [
    { kind: 'remove', member: 'n1' },
    { kind: 'replace', member: 'n1', by: 'n9' },
  ] as const) {
    const { members } = planned(request)
    t.like(members[0], { name: 'n1', after: undefined })
    t.deepEqual(members, planned(request, other).members)
  }
})

test('a plan shows a lost majority, a lack of room and zones only where there are any', (t) => {
  const { state, own } = cluster(2)
  const atomic = new Membership(withFloor(state, own.id, IN_USE), own)
  const down = { isConnected: () => false }
  const seen = (request: PlanRequest, demandsOf: Parameters<typeof plan>[4] = () => []) =>
    plan(request, atomic, new Trees(Q, false), down, demandsOf) as Planned
  t.like(seen({ kind: 'remove', member: 'n2' }), { majorityLoss: { partitions: Q, of: Q } })
  t.like(seen({ kind: 'leave', member: 'n2' }), {
    majorityLoss: undefined,
    loss: undefined,
    zones: undefined,
  })
  t.is(seen({ kind: 'weight', member: 'n2', weight: 2 }).warnings, undefined)
  const short = seen({ kind: 'join', member: 'n3', weight: 2, zone: 'b' }, (after) => {
    t.like(after.changes.at(-1), { kind: 'join', weight: 2, zone: 'b' })
    return [{ id: own.id, name: 'n1', receivesBytes: 2, roomBytes: 1, fits: false }]
  })
  t.regex(short.warnings![0]!.problem, /does not fit: n1/)
  t.like(short.members, [
    { name: 'n1', roomBytes: 1, before: { partitions: Q } },
    { name: 'n2' },
    { name: 'n3', before: undefined },
  ])
  t.deepEqual(short.zones, {
    before: zoneCopies(Array(Q).fill(['', ''])),
    after: zoneCopies(Array(Q).fill(['', '', 'b'])),
  })
  t.is(short.moves[0]!.bytes, undefined)
})

test('the parts of a split partition share its bytes', (t) => {
  const trees = {
    shape: { partitions: 4 },
    isReady: (at: number) => at !== 2,
    bytesOf: (at: number) => 10 + 20 * at,
  }
  t.deepEqual([1, 2, 4, 6].map(sizesOf(trees as Trees, (at) => at !== 3).of(0.5)), [5, 15, 10, 10])
})

test('the last member can plan another weight, but not its end', (t) => {
  const membership = cluster(1)
  const requests = [{ kind: 'weight', weight: 2 }, { kind: 'leave' }, { kind: 'remove' }] as const
  t.deepEqual(
    requests.map(
      (one) => plan({ ...one, member: 'n1' }, membership, new Trees(Q, true), ALL_THERE, () => []).status,
    ),
    ['ok', 'error', 'error'],
  )
})

test('the plan to remove a member that died while it left names the copies that only it has', (t) => {
  const { state } = cluster(3)
  const single = { ...state, birth: { ...state.birth, n: 1 }, changes: [] }
  const act = (before: ClusterState, kind: 'join' | 'leave', number: number) =>
    nextChange(before, idOf(1), { kind, member: idOf(number), weight: 1, zone: '' }, 0)
  const settled = [1, 2, 3].reduce<ClusterState>(
    (before, number) => withChangeWithoutTransfer(before, act(before, 'join', number)),
    single,
  )
  const leaving = withChange(settled, act(settled, 'leave', 3))
  const { loss } = planned(
    { kind: 'remove', member: 'n3' },
    new Membership(leaving, factsOf(state, idOf(1))!),
  )
  t.true(loss!.partitions > 0)
})

test('a plan warns when the last member goes that a connection string may name', (t) => {
  /** Member k has joined at the time k. */
  const warns = (members: number, madeMs: number, member: string, name = 'shop') => {
    const { state, own } = cluster(members)
    const changes = state.changes.map((change, at) => ({ ...change, atMs: at + 1 }))
    const membership = new Membership({ ...state, changes }, own)
    const token = { hash: '', name, madeMs, endsMs: 0, revoked: false, grants: [] }
    const trees = new Trees(Q, true)
    const outcome = plan({ kind: 'leave', member }, membership, trees, ALL_THERE, () => [], undefined, [
      token,
    ])
    return (outcome as Planned).warnings?.some(({ problem }) => /connection strings/.test(problem)) === true
  }
  t.deepEqual([warns(5, 1, 'n1'), warns(5, 2, 'n1'), warns(5, 2, 'n1,n2')], [true, false, true])
  t.false(warns(5, 1, 'n1', 'admin-n1'))
  t.deepEqual([warns(9, 9, 'n2,n3,n4,n5'), warns(9, 9, 'n2,n3,n4,n5,n6')], [false, true])
})
