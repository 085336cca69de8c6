/** What must hold before a node records a transfer or its own leave, drops a row, or takes more rows. */
import test from 'ava'
import { rowObject } from '../../../../src/kernel/index.js'
import { Rebalancer } from '../../../../src/node/4-upkeep/rebalance/rebalancer.js'
import { Room, shortageText } from '../../../../src/node/4-upkeep/rebalance/room.js'
import { UnreadableRows } from '../../../../src/node/4-upkeep/repair/unreadable-rows.js'
import type { Requester } from '../../../../src/node/6-features/anti-entropy/anti-entropy.js'
import { NOT_BEGUN } from '../../../../src/protocol/anti-entropy/exchange.js'
import type { ClusterState } from '../../../../src/protocol/membership/state.js'
import { tableOf } from '../../../../src/protocol/membership/table.js'
import { putRow } from '../../../support/model/objects.js'
import {
  A,
  AS_IS,
  B,
  C,
  D,
  FakeNode,
  FENCED,
  INCOMPLETE,
  keyIn,
  NO_OWNER,
  type Twist,
  UNCONFIRMED,
} from '../../../support/scripted/fake-node.js'
import { NOTHING } from '../../protocol/state-machines.js'

const ROW = putRow(NOTHING, 'x', { value: 'v' })
const SAME = { ...NOT_BEGUN, result: 'same' } as const

function rebalancing(twist: Twist) {
  const node = new FakeNode()
  const replica = {
    isIdle: true,
    isDrained: true,
    hints: { isEmpty: true },
    retire: () => node.logged.push('retired'),
  }
  Object.assign(node.replica, replica, { submitBarrier: () => () => replica.isDrained })
  twist(node)
  const offered: ClusterState[] = []
  const rebalancer = new Rebalancer(
    node.deps({ offer: (state: ClusterState) => offered.push(state), isConnected: node.peers.isUp }),
  )
  /** Ends the exchanges that are due, and returns their peers. */
  const exchange = (requester: Requester = rebalancer.partitionTransfer) =>
    [B, C, D].filter((peer) => {
      const chunk = requester.next(node.nowMs, (id) => id === peer)
      if (chunk !== undefined) requester.ended(chunk, SAME, node.nowMs)
      return chunk !== undefined
    })
  return { node, replica, rebalancer, offered, exchange }
}

const MOVING: Twist = ({ ring }) => ring.move([B, C, D])
const STALE_TREE: Twist = ({ trees }) => trees.invalidatePartition(0)
const UNREADABLE: Twist = ({ trees }) => {
  trees.invalidatePartition(0)
  trees.nextScan()
  trees.scanned({
    rows: [
      { rowKey: keyIn(0), row: ROW },
      { rowKey: keyIn(0, 2), row: 'unreadable' },
    ],
    next: undefined,
  })
}

test('Rebalancer compares only after the writes of the old ring are on the disk', (t) => {
  const { node, replica, rebalancer, exchange } = rebalancing(MOVING)
  const after = (isStored: boolean, twist = AS_IS) => {
    node.tick(rebalancer)
    twist(node)
    rebalancer.adopted()
    node.written(isStored)
    return exchange()
  }
  replica.isDrained = false
  t.deepEqual(after(true), [])
  replica.isDrained = true
  t.deepEqual(
    after(true, ({ membership }) =>
      Object.assign(membership, { ring: new FakeNode().ring }).ring.move([C, D]),
    ),
    [],
  )
  t.deepEqual([after(false), after(true), rebalancer.isBusy], [[], [C, D], true])
})

test('Rebalancer records a transfer only while it is sure of all its rows', (t) => {
  const restarted: Twist = ({ membership }) => membership.setFacts(B, { boot: 2 })
  for (const twist of [AS_IS, INCOMPLETE, UNCONFIRMED, FENCED, STALE_TREE, UNREADABLE, restarted]) {
    const { node, rebalancer, offered, exchange } = rebalancing(MOVING)
    node.tick(rebalancer)
    node.written()
    exchange()
    twist(node)
    node.tick(rebalancer, 200)
    node.tick(rebalancer, 199)
    t.deepEqual(
      [offered.length, rebalancer.hasUnreadableRows],
      [Number(twist === AS_IS), twist === UNREADABLE],
      String(twist),
    )
  }
})

test('Rebalancer records a leave only when the node holds nothing', (t) => {
  const twists: Twist[] = [
    AS_IS,
    STALE_TREE,
    ({ ring }) => ring.members.push(A),
    ({ trees }) => trees.committed(keyIn(0), undefined, ROW),
    ({ replica }) => Object.assign(replica, { isIdle: false }),
    ({ replica }) => Object.assign(replica.hints, { isEmpty: false }),
  ]
  for (const twist of twists) {
    const { node, rebalancer, offered } = rebalancing(NO_OWNER)
    twist(node)
    for (const afterMs of [0, 200]) node.tick(rebalancer, afterMs)
    node.membership.record('leave', A)
    node.tick(rebalancer, 200)
    t.deepEqual([offered.length, node.logged], twist === AS_IS ? [1, ['retired']] : [0, []], String(twist))
  }
})

test('Rebalancer shows who a move waits for, and no time left while it stands still', (t) => {
  const { node, rebalancer } = rebalancing(MOVING)
  node.trees.committed(keyIn(0), undefined, ROW)
  node.ring.moving.set(1, node.ring.moving.get(0)!)
  node.tick(rebalancer)
  node.ring.moving.delete(1)
  node.tick(rebalancer, 2_000)
  const view = rebalancer.progress((id) => id === B || id === D, undefined)!
  t.like(view, {
    left: 1,
    perSecond: 0.5,
    leftSeconds: 2,
    bytesMoving: rowObject(ROW).length,
    bytesArrived: 0,
  })
  t.deepEqual(
    view.waitsFor.map(({ name, isThere }) => `${name} ${isThere}`),
    ['a true', 'b true', 'c false', 'c false'],
  )
  t.is(rebalancer.progress(() => true, 'full')!.leftSeconds, undefined)
  node.ring.table.name = 'another'
  node.tick(rebalancer, 1)
  t.like(
    rebalancer.progress(() => true, undefined),
    { perSecond: undefined, leftSeconds: undefined },
  )
})

const PAGE = { rows: [{ rowKey: keyIn(0), row: ROW }], next: keyIn(0, 2) }

test('Cleanup drops a row only when its owners hold it, and reads a failed page again', (t) => {
  const { node, rebalancer } = rebalancing((one) => [NO_OWNER(one), UNREADABLE(one)])
  const cases = [
    ['failed', undefined],
    ['owned', undefined],
    ['held', 'refused'],
    ['held', undefined],
  ] as const
  node.tick(rebalancer)
  node.scanned({ failed: true })
  for (const [result, fault] of cases) {
    t.deepEqual([node.scans, rebalancer.cleanup.dropped], [[], 0])
    node.tick(rebalancer, 1_000)
    t.like(node.scanned(PAGE), node.ring.rangeOf(0))
    t.true(node.begun[0]!.machine.deadlineMs > node.nowMs)
    node.begun.pop()!.done(result)
    t.is(node.submitted.length, Number(result === 'held'))
    node.submitted.pop()?.done?.(fault)
  }
  t.like(node.scanned({ rows: [{ rowKey: PAGE.next, row: 'unreadable' }] }), {
    from: PAGE.next,
    to: Uint8Array.of(128, 0),
  })
  t.deepEqual([rebalancer.cleanup.dropped, node.trees.stale], [1, 1])
})

test('Cleanup drops nothing of a page whose proof has ended while it was read', (t) => {
  for (const why of ['none', 'lost', 'owned', 'split']) {
    const { node, rebalancer, exchange } = rebalancing(NO_OWNER)
    const { cleanup } = rebalancer
    node.trees.committed(keyIn(0), undefined, ROW)
    node.tick(rebalancer)
    exchange(cleanup.handOver)
    t.false(cleanup.isDropping(0))
    node.tick(rebalancer)
    node.tick(rebalancer)
    if (why === 'lost') rebalancer.away({ kind: 'lost', to: B })
    if (why === 'owned') node.ring.setOwners([A, B, C])
    if (why === 'split') node.ring.partitions = 4
    rebalancer.adopted()
    t.deepEqual([node.scans.length, cleanup.isDropping(0), cleanup.isDropping(1)], [1, true, why === 'split'])
    node.ring.partitions = 2
    node.scanned(PAGE)
    t.deepEqual([node.submitted.length, node.begun], [Number(why === 'none'), []])
  }
})

test('Room keeps a share of the disk for clients and for compaction', (t) => {
  const roomOf = (freeBytes: number, more = {}, processes = [A]) => {
    const node = new FakeNode()
    Object.assign(node.ring.table, { cores: { hostOf: () => A, of: () => processes } })
    const trees = { shape: { partitions: 2 }, bytesOf: () => 272, rowsOf: () => 2 }
    const guard = { stats: { freeBytes }, refusal() {} }
    const room = new Room(
      node.deps({ guard, trees, space: {}, engineName: 'log', minFreeBytes: 1_000, ...more }),
    )
    room.measure()
    return room.bytes
  }
  t.deepEqual(
    [0, 9_000, 1_001_000].map((free) => roomOf(free)),
    [0, 6_900, 992_000],
  )
  t.deepEqual(
    [400, 1_600].map((storedBytes) => roomOf(9_000, { space: { storedBytes } })),
    [6_950, 6_900],
  )
  t.is(roomOf(8_600, { space: { compactionBytes: 100 } }), 3_400)
  t.deepEqual([roomOf(9_000, {}, [A, B]), roomOf(9_000, { engineName: 'memory' }, [A, B])], [6_800, 13_800])
  t.is(roomOf(0, { guard: { stats: { freeBytes: 9_000 }, refusal: () => 'full' } }), 0)
  for (const bytes of [roomOf(-1), roomOf(2 ** 53), roomOf(0, { engineName: 'mysql' })])
    t.is(bytes, Number.MAX_SAFE_INTEGER)
})

test('shortageText names three members, and counts the others', (t) => {
  const demands = [...'edcba'].map((name) => ({
    id: name,
    name,
    receivesBytes: 2,
    roomBytes: 1,
    fits: name === 'a',
  }))
  t.regex(shortageText(demands)!, /^b has[^;]*; c has[^;]*; d has[^;]*; 1 more lack/)
  t.notRegex(shortageText(demands.slice(1))!, /more/)
})

test('Room finds that a change fits the room of a member, or asks no more than the move under way', (t) => {
  const node = new FakeNode()
  const { membership } = node
  const before = membership.state
  const trees = { isReady: (at: number) => at === 0, bytesOf: () => 36, rowsOf: () => 1 }
  const room = new Room(node.deps({ trees }))
  node.ring.setOwners([A, B])
  const table = tableOf(before.birth, before.changes)
  const demandOfC = (roomBytes: number | undefined, lists = node.ring.owners) => {
    Object.assign(node.ring.table, { lists, cores: table.cores })
    return room.demandsOf(before, () => roomBytes).find(({ id }) => id === C)
  }
  t.deepEqual(demandOfC(199), { id: C, name: 'c', receivesBytes: 200, roomBytes: 199, fits: false })
  t.like(
    [demandOfC(200), demandOfC(undefined), demandOfC(0, [[C], [C]])],
    [{ fits: true }, { fits: true, roomBytes: undefined }, { fits: true }],
  )
  node.ring.setOwners([B])
  t.like(demandOfC(0), { receivesBytes: undefined, fits: true })
})

test('UnreadableRows checks one partition at a time, and again after a pause', (t) => {
  const node = new FakeNode()
  const rows = new UnreadableRows(node.deps({ losses: { found() {} } }))
  const scansAfter = (ms: number) => {
    node.timeline.advance(ms)
    rows.tick(node.nowMs, () => true)
    return node.scans.length
  }
  UNREADABLE(node)
  t.is(scansAfter(0), 0)
  MOVING(node)
  t.deepEqual([scansAfter(0), scansAfter(9_000)], [1, 1])
  t.like(node.scanned({ failed: true }), node.ring.rangeOf(0))
  t.deepEqual([scansAfter(4_999), scansAfter(1)], [0, 1])
  node.scanned(PAGE)
  t.is(
    node.scanned({ damaged: true, rows: [2, 3].map((at) => ({ rowKey: keyIn(0, at), row: 'unreadable' })) })
      .from,
    PAGE.next,
  )
  for (const { machine, done } of node.begun) {
    t.deepEqual([node.trees.hasUnreadableRows(0), machine.deadlineMs > node.nowMs], [true, true])
    done('nowhere')
  }
  t.deepEqual(
    [rows.leftBehind, node.trees.hasUnreadableRows(0), node.trees.leavesOutRows(0)],
    [2, false, true],
  )
})
