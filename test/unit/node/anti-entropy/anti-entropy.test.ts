/** When a node begins an exchange, when it refuses one, and what it concludes from the end of one. */
import test from 'ava'
import { limits } from '../../../../src/common/limits.js'
import { rowObject } from '../../../../src/kernel/index.js'
import { BucketCounts } from '../../../../src/node/2-local/replica/bucket-counts.js'
import { AntiEntropy } from '../../../../src/node/6-features/anti-entropy/anti-entropy.js'
import { SegmentLister } from '../../../../src/node/6-features/anti-entropy/segment-lister.js'
import {
  COPYING_ROOT,
  Exchange,
  type ExchangeEffect,
  type ExchangeOutcome,
  type ExchangeTask,
  HAND_OVER,
  isSorted,
} from '../../../../src/protocol/anti-entropy/exchange.js'
import { TreeRefill } from '../../../../src/protocol/anti-entropy/refill.js'
import { sharedPartitions } from '../../../../src/protocol/anti-entropy/schedule.js'
import { digestOfRoots, RING_BITS, RingShape, Trees } from '../../../../src/protocol/anti-entropy/trees.js'
import type { PendingSend } from '../../../../src/protocol/background/byte-rate.js'
import { HandOver } from '../../../../src/protocol/transfer/hand-over.js'
import { PartitionTransfer } from '../../../../src/protocol/transfer/partition-transfer.js'
import type { TreeNodes } from '../../../../src/wire/anti-entropy.js'
import { ReplicaStatus } from '../../../../src/wire/fields.js'
import type { Message } from '../../../../src/wire/messages.js'
import { putRow } from '../../../support/model/objects.js'
import {
  A,
  AS_IS,
  B,
  C,
  D,
  E,
  FakeNode,
  FENCED,
  having,
  INCOMPLETE,
  keyIn,
  lettersOf,
  NEW_RING,
  RING,
  type Twist,
  withRow,
} from '../../../support/scripted/fake-node.js'
import { NOTHING } from '../../protocol/state-machines.js'

const ROW = putRow(NOTHING, 'x', { value: 'v' })
const ASKS = {
  roots: { type: 'treeRoots', chunk: 0, digest: new Uint8Array(16) },
  nodes: { type: 'treeNodes', places: [{ partition: 0, level: 0, node: 0 }] },
  keys: { type: 'segmentKeys', from: NOTHING, segments: [0] },
  rows: { type: 'segmentRows', keys: [{ rowKey: keyIn(0), metadata: NOTHING }] },
} as const

function exchanging(twist = AS_IS, more = {}) {
  const node = new FakeNode()
  Object.assign(node.replica, { bucketCounts: new BucketCounts() })
  twist(node)
  const never = () => false
  const service = new AntiEntropy(
    node.deps({
      atOnce: 2,
      everyMs: 30_000,
      hintReplay: { isReplayingTo: never },
      refill() {},
      adoptions: { mayRefillFrom: (id: string) => id === B },
      partitionTransfer: new PartitionTransfer(A, () => 1),
      handOver: new HandOver(),
      isCopying: never,
      isDropping: never,
      scanFailed: () => node.logged.push('failed'),
      ...more,
    }),
  )
  /** The peers that are asked within three ticks. */
  const asked = (afterMs = 0) => {
    node.messages.length = 0
    for (const ms of [afterMs, limits.exchangeGapMs, limits.exchangeGapMs]) node.tick(service, ms)
    return lettersOf(node.messages.map(({ to }) => to))
  }
  const answer = (status: ReplicaStatus, fields = {}) => {
    const { id, to } = node.messages.shift()!
    const message = {
      type: 'treeRootsFound',
      id,
      status,
      incomplete: false,
      roots: new Uint8Array(32),
      ...fields,
    } as const
    service.step(id, { kind: 'answer', from: to, message })
  }
  const ask = (name: keyof typeof ASKS, fields = {}) => {
    service.handlers[ASKS[name].type]!(B, { ...ASKS[name], id: 1, ring: RING, ...fields } as never)
    return node.status
  }
  return { node, service, asked, answer, ask }
}

const STALE_TREE: Twist = ({ trees }) => trees.invalidatePartition(0)
const REPLAYING = { hintReplay: { isReplayingTo: (id: string) => id === B } }
const B_REFILLS: Twist = ({ membership }) => membership.setFacts(B, { incomplete: true })

test('AntiEntropy begins an exchange only with ready trees, and a peer that is up and complete', (t) => {
  const cases: [Twist, string, object?][] = [
    [AS_IS, 'bc'],
    [AS_IS, 'b', { atOnce: 1 }],
    [AS_IS, '', { everyMs: 0 }],
    [FENCED, ''],
    [INCOMPLETE, ''],
    [STALE_TREE, ''],
    [B_REFILLS, 'c'],
    [({ down }) => down.add(B), 'c'],
  ]
  for (const [twist, expected, more] of cases) t.is(exchanging(twist, more).asked(), expected, String(twist))
})

test('AntiEntropy waits for hints and transfers, but not for ever', (t) => {
  const scenes = [
    exchanging(AS_IS, REPLAYING),
    exchanging(({ ring }) => [ring.setOwners([A, C], [A, B]), ring.move([A, B])]),
  ]
  for (const { node, asked } of scenes) {
    t.is(asked(1_000), 'c')
    node.down.add(C)
    t.deepEqual([asked(limits.exchangeWaitsMs / 2), asked(limits.exchangeWaitsMs / 2)], ['', 'b'])
  }
  t.deepEqual(
    [AS_IS, B_REFILLS].map((twist) => exchanging(twist, REPLAYING).ask('roots')),
    ['overloaded', 'ok'],
  )
})

test('AntiEntropy calls a peer in sync only after an exchange that left nothing out', (t) => {
  const copying = { roots: Buffer.concat([COPYING_ROOT, COPYING_ROOT]) }
  const cases = [
    [ReplicaStatus.same, {}, true, { same: 2 }],
    [ReplicaStatus.ok, {}, true, { repaired: 1 }],
    [ReplicaStatus.ok, copying, false, { repaired: 1 }],
    [ReplicaStatus.stale, {}, false, { brokenOff: 1 }],
  ] as const
  for (const [status, fields, isInSync, counts] of cases) {
    const { node, service, asked, answer } = exchanging()
    const { syncTimes } = service
    asked(1_000)
    answer(status, fields)
    answer(ReplicaStatus.same)
    node.timeline.advance(2_000)
    const [age, agoMs] = isInSync ? [2, node.nowMs - 1_000] : [node.nowMs / 1_000, undefined]
    t.deepEqual([syncTimes.oldestAgeSeconds(), ...syncTimes.agesSeconds().values()], [age, age, age])
    t.deepEqual(
      [A, B, C].map((member) => syncTimes.comparedAgoMs(A, member)),
      [agoMs, agoMs, 2_000 + limits.exchangeGapMs],
    )
    t.is(syncTimes.comparedAgoMs(D, D), 0)
    t.like(service.counts, counts)
  }
})

test('AntiEntropy ends the exchanges with a lost peer, and all under other holders', (t) => {
  const { node, service, asked } = exchanging()
  asked()
  service.away({ kind: 'suspected', to: B })
  service.adopted(true)
  t.deepEqual([service.exchanging, service.isBusy, service.owns(0)], [1, true, false])
  NEW_RING(node)
  service.adopted(true)
  t.deepEqual([service.exchanging, service.isBusy], [0, false])
})

test('AntiEntropy refills only from peers that know of the loss, and says what is in the way', (t) => {
  const cases = [
    [ReplicaStatus.same, false, undefined],
    [ReplicaStatus.same, true, 'unreadable'],
    [ReplicaStatus.unavailable, true, 'unreadable'],
    [ReplicaStatus.stale, false, 'silent'],
  ] as const
  const { ring } = new FakeNode()
  const newRefill = () => new TreeRefill(A, ring, sharedPartitions(ring.owners, A))
  for (const [status, incomplete, reason] of cases) {
    const refill = newRefill()
    const { service, asked, answer } = exchanging(INCOMPLETE, { refill: () => refill })
    t.is(asked(), 'b')
    answer(status, { incomplete })
    t.deepEqual([service.obstacleOf(refill, B, 0)?.reason, refill.shareCovered], [reason, reason ? 0 : 0.5])
  }
  const refill = newRefill()
  const { service, asked } = exchanging(STALE_TREE, { refill: () => refill })
  asked()
  t.deepEqual(service.obstacleOf(refill, B, 0), { member: A, reason: 'unreadable' })
})

test('ExchangeResponder answers only from rows that are on the disk and stay there', (t) => {
  for (const name of ['roots', 'nodes', 'keys', 'rows'] as const) {
    t.is(exchanging(NEW_RING).ask(name), 'stale')
    t.is(exchanging(FENCED).ask(name), 'unavailable')
    if (name !== 'keys') t.is(exchanging(having({ isDurable: false })).ask(name), 'unavailable')
    for (const twist of [AS_IS, INCOMPLETE]) {
      const { node, ask } = exchanging(twist)
      if (ask(name) === undefined) node.scanned()
      t.like(node.messages[0], { status: ReplicaStatus.ok, incomplete: twist === INCOMPLETE })
    }
  }
  for (const name of ['roots', 'nodes'] as const) {
    t.is(exchanging(STALE_TREE).ask(name), 'unavailable')
    t.is(exchanging(AS_IS, { isDropping: (partition: number) => partition === 0 }).ask(name), 'overloaded')
  }
  for (const row of [{ known: false }, { object: rowObject(ROW), incomplete: true }]) {
    const { node, ask } = exchanging(withRow(row))
    ask('rows')
    t.like(node.messages[0], { incomplete: true })
  }
})

test('ExchangeResponder refuses requests beyond its bounds', (t) => {
  const [root] = ASKS.nodes.places
  const cases = [
    ['nodes', { places: [root, { ...root, partition: 2 }] }],
    ['nodes', { places: [root, { ...root, node: 1 }] }],
    ['nodes', { places: [{ ...root, level: new RingShape(2).depth }] }],
    ['nodes', { places: Array(limits.exchangePlaces + 1).fill(root) }],
    ['keys', { segments: [0, 2 ** RING_BITS] }],
    ['keys', { segments: Array(limits.exchangeSegments + 1).fill(0) }],
    ['rows', { keys: [] }],
    ['rows', { keys: Array(limits.exchangeRows + 1).fill(ASKS.rows.keys[0]) }],
  ] as const
  for (const [name, fields] of cases) t.is(exchanging().ask(name, fields), 'refused')
})

test('ExchangeResponder runs one read for a peer, and shows no list after a failed scan', (t) => {
  for (const [twist, failed] of [
    [AS_IS, true],
    [FENCED, false],
  ] as const) {
    const { node, ask } = exchanging()
    t.deepEqual([ask('keys'), ask('keys'), ask('rows')], [undefined, 'overloaded', 'overloaded'])
    twist(node)
    node.scanned({ failed })
    t.deepEqual([node.status, node.logged], ['unavailable', ['failed']])
  }
})

test('ExchangeResponder drops rows that wait for the transfer rate until the peer has given up', (t) => {
  const waiting: PendingSend[] = []
  const throttle = { pieceBytes: 1, send: (_: string, _rows: unknown, one: PendingSend) => waiting.push(one) }
  const { node, ask } = exchanging(AS_IS, { throttle })
  ask('rows')
  node.reads.after(() => node.logged.push('drained'))
  t.true(waiting[0]!.isWanted!())
  node.timeline.advance(limits.exchangeAnswerMs)
  t.false(waiting[0]!.isWanted!())
  waiting[0]!.drop!()
  t.deepEqual([node.logged, ask('rows')], [['drained'], undefined])
})

test('ExchangeResponder tells that a partition is being copied', (t) => {
  const { node, ask } = exchanging(AS_IS, {
    isCopying: (partition: number) => partition === 1,
  })
  ask('roots')
  t.like(node.messages[0], { roots: Buffer.alloc(32).fill(0xff, 16) })
})

test("AntiEntropy takes a peer's comparison for a sync only if the roots are the same", (t) => {
  const { node, service, ask } = exchanging()
  node.timeline.advance(5_000)
  ask('roots')
  t.is(service.syncTimes.ageSeconds(B, 0), 5)
  ask('roots', { digest: digestOfRoots(new Uint8Array(32)) })
  t.is(service.syncTimes.ageSeconds(B, 0), 0)
})

test('AntiEntropy forgets an obstacle while an exchange with that peer gets answers', (t) => {
  const handOver = new HandOver()
  handOver.add(0, [B], true)
  const { node, service, asked } = exchanging(AS_IS, { handOver, everyMs: 0 })
  asked()
  service.away({ kind: 'lost', to: B })
  t.is(asked(60_000), 'b')
  t.deepEqual(
    [0, limits.exchangeAnswerMs].map((ms) => service.obstacleOf(handOver, B, node.nowMs + ms)?.reason),
    ['silent', undefined],
  )
})

test('AntiEntropy does not descend into a partition that it is copying', (t) => {
  const { node, asked, answer } = exchanging(AS_IS, { isCopying: (partition: number) => partition === 0 })
  asked()
  answer(ReplicaStatus.ok, { roots: Buffer.alloc(32, 1) })
  t.deepEqual((node.messages.at(-1) as TreeNodes).places, [{ partition: 1, level: 0, node: 0 }])
})

/** Plays an exchange with an empty peer, which has no room for rows. Each list of keys takes two pages. */
function giveToFull(purpose: ExchangeTask['purpose'], meanwhile = AS_IS): ExchangeOutcome {
  const node = new FakeNode()
  const { trees, nextId } = node
  const rows = [0, 1].map((partition) => ({ rowKey: keyIn(partition), object: rowObject(ROW) }))
  for (const { rowKey } of rows) trees.committed(rowKey, undefined, ROW)
  const task = {
    id: 0,
    nextId,
    peer: B,
    ring: RING,
    ringOf: () => RING,
    chunk: HAND_OVER,
    partitions: [0, 1],
    purpose,
  }
  const exchange = new Exchange(
    { ...task, rankOf: () => 0, leavesOut: () => false, answerMs: 1, deadlineMs: 1 },
    trees,
  )
  const answerTo = (asked: Message) => {
    if (asked.type === 'replicaWrite') return { type: 'replicaWritten', status: ReplicaStatus.full }
    if (asked.type !== 'treeNodes') return { type: 'segmentKeysFound', keys: [], next: NOTHING }
    return {
      type: 'treeNodesFound',
      nodes: Buffer.concat(asked.places.map(({ level }) => Buffer.alloc(16 * trees.shape.fan(level)))),
    }
  }
  const out: ExchangeEffect[] = []
  exchange.start(0, out)
  meanwhile(node)
  for (const effect of out) {
    if (effect.kind === 'ended') return effect.outcome
    if (effect.kind === 'send') {
      const message = {
        id: effect.message.id,
        status: ReplicaStatus.ok,
        ...answerTo(effect.message),
      } as Message
      exchange.step({ kind: 'answer', from: B, message }, 0, out)
    } else
      exchange.step(
        { kind: 'listed', failed: false, rows: rows.splice(0, 1), next: rows[0]?.rowKey ?? NOTHING },
        0,
        out,
      )
  }
  throw new Error('the exchange did not end')
}

test('Exchange names every partition that a full peer lacks, and proves nothing with a stale tree', (t) => {
  for (const purpose of ['give', 'take'] as const)
    t.like(giveToFull(purpose), {
      result: 'repaired',
      unsent: new Set([0, 1]),
      pushed: 0,
      falseAlarms: 0,
      doubtful: false,
    })
  t.is(giveToFull('repair').result, 'full')
  t.is(giveToFull('give', STALE_TREE).result, 'unavailable')
})

test('SegmentLister scans from the cursor up to the nearer end, and stops at its bounds', (t) => {
  const node = new FakeNode()
  const lister = new SegmentLister(node.guard as never, node.trees, node.governor)
  const ends: Uint8Array[] = []
  const list = (segments: number[], to: Uint8Array) =>
    lister.list({ kind: 'list-segments', segments, from: Uint8Array.of(0, 0, 1), to }, ({ next }) =>
      ends.push(next),
    )
  for (const [last, to, expected] of [
    [16, [0, 1], [0, 1]],
    [16, [9, 9], [0, 2]],
    [16, [], [0, 2]],
    [2 ** RING_BITS - 1, [9, 9], [9, 9]],
  ] as const) {
    list([0, last], Uint8Array.from(to))
    t.like(node.scanned(), { from: Uint8Array.of(0, 0, 1), to: Uint8Array.from(expected) })
  }
  const [wanted, other] = [keyIn(1), keyIn(0)]
  for (const [rowKey, count, row] of [
    [wanted, limits.exchangeKeys, ROW],
    [other, limits.exchangeScanRows, ROW],
    [other, 1, Buffer.allocUnsafe(limits.exchangeScanBytes)],
  ] as const) {
    list([node.trees.segmentOf(wanted)], NOTHING)
    node.scanned({ rows: Array(count).fill({ rowKey, row }), next: wanted })
    t.deepEqual([ends.pop(), node.scans], [wanted, []])
  }
})

test('a list of keys must ascend from its cursor on, and its segments may come in any order', (t) => {
  const sorted = (...bytes: number[]) =>
    isSorted(
      bytes.map((byte) => ({ rowKey: Uint8Array.of(byte), digest: NOTHING })),
      Uint8Array.of(1),
    )
  t.deepEqual([sorted(1, 2), sorted(0, 2), sorted(2, 2)], [true, false, false])
  const { node, ask } = exchanging()
  ask('keys', { segments: [32, 16] })
  t.like(node.scanned(), { from: Uint8Array.of(0, 1), to: Uint8Array.of(0, 3) })
})

test('a transfer that keeps failing leaves turns to cleanup and to scheduled exchanges', (t) => {
  const [partitionTransfer, handOver] = [new PartitionTransfer(A, () => 1), new HandOver()]
  const { node, service, answer } = exchanging(
    ({ ring }) => [ring.setOwners([A], [A, B]), ring.move([D, E])],
    { partitionTransfer, handOver },
  )
  partitionTransfer.plan(node.ring as never, [])
  partitionTransfer.drained()
  handOver.add(1, [C], true)
  let asked = ''
  while (node.nowMs < 20_000) {
    node.tick(service, limits.exchangeGapMs)
    const { to } = node.messages[0]!
    asked += to[0]
    answer(to === B ? ReplicaStatus.same : ReplicaStatus.unavailable)
  }
  t.regex(asked, /^(de){5,}d?cb[de]{10,}c/)
})

test('a chunk with a stalled move gets its exchange although other chunks of that peer have theirs', (t) => {
  const { node, service, answer } = exchanging((node) => {
    const partitions = 2 * limits.exchangePartitions
    node.ring.setOwners([A])
    node.ring.move([A, B])
    Object.assign(node.ring, { partitions, holders: Array(partitions).fill([A, B]) })
    Object.assign(node, { trees: new Trees(partitions, true) })
  })
  while (node.nowMs < limits.exchangeWaitsMs + 30_000) {
    node.tick(service, 1_000)
    if (node.messages.length > 0) answer(ReplicaStatus.same)
  }
  t.true(service.syncTimes.ageSeconds(B, 0) <= 30)
})
