/** Both ends of a copy: what a page says about its source, and when it counts as stored. */
import test from 'ava'
import { limits } from '../../../../src/common/limits.js'
import { Copy } from '../../../../src/formats/record-fields.js'
import { setIncomplete } from '../../../../src/kernel/index.js'
import type { ScanPage } from '../../../../src/node/1-base/storage/index.js'
import { PageReceiver } from '../../../../src/node/4-upkeep/streaming/page-receiver.js'
import { PageSender } from '../../../../src/node/4-upkeep/streaming/page-sender.js'
import { ReplicaStatus } from '../../../../src/wire/fields.js'
import type { PartitionRead } from '../../../../src/wire/scans.js'
import { objectOf, putRow } from '../../../support/model/objects.js'
import {
  A,
  AS_IS,
  B,
  C,
  FakeNode,
  FENCED,
  having,
  INCOMPLETE,
  keyIn,
  NEW_RING,
  OTHER_RING,
  RING,
  type Twist,
} from '../../../support/scripted/fake-node.js'
import { NOTHING } from '../../protocol/state-machines.js'

const ROW = putRow(NOTHING, 'x', { value: 'v' })
const READ = {
  type: 'partitionRead',
  id: 1,
  ring: RING,
  from: keyIn(0),
  end: 2,
  maxRows: 5,
  maxBytes: 5_000,
} as const
const { none, part, whole } = Copy

function sending(twist = AS_IS, fields: Partial<PartitionRead> = {}) {
  const node = new FakeNode()
  twist(node)
  const sender = new PageSender(
    node.deps({ copiesFrom: () => Uint8Array.of(whole, none), scanFailed: () => node.logged.push('failed') }),
  )
  const ask = (id: number, peer = B) => sender.handlers.partitionRead!(peer, { ...READ, ...fields, id })
  ask(1)
  return { node, sender, ask }
}

test('PageSender reads a bounded range, and sends the rows that the peer holds', (t) => {
  const { node } = sending(({ ring }) => ring.setOwners([A, C], [A, B]))
  const rows = [0, 1].map((partition) => ({ rowKey: keyIn(partition), row: ROW }))
  t.deepEqual(node.scanned({ rows, next: keyIn(1, 2) }), {
    from: keyIn(0),
    maxRows: 5,
    maxBytes: 1_000,
  })
  t.like(node.messages[0], {
    incomplete: false,
    copies: undefined,
    next: keyIn(1, 2),
    rows: [{ rowKey: keyIn(1) }],
  })
  t.like(sending(AS_IS, { end: 1 }).node.scanned(), { from: keyIn(0), to: Uint8Array.of(128, 0) })
})

test('PageSender tells how much it may lack of each partition', (t) => {
  const overwritten = Buffer.from(ROW)
  setIncomplete(overwritten, true)
  const beside = (row: Uint8Array | 'unreadable') => [
    { rowKey: keyIn(0), row: ROW },
    { rowKey: keyIn(1), row },
  ]
  const cases: [Twist, Partial<ScanPage>, number[] | undefined][] = [
    [INCOMPLETE, {}, [whole, none]],
    [INCOMPLETE, { next: keyIn(0, 2) }, [whole]],
    [AS_IS, { damaged: true }, [part, part]],
    [AS_IS, { damaged: true, rows: beside('unreadable') }, [whole, part]],
    [AS_IS, { rows: beside(overwritten) }, [whole, part]],
  ]
  for (const [twist, page, copies] of cases) {
    const { node } = sending(twist)
    node.membership.setFacts(A, { incomplete: false })
    node.scanned(page)
    t.like(node.messages[0], { incomplete: true, copies: copies && Uint8Array.from(copies) })
  }
  const { node } = sending(AS_IS, { from: keyIn(1) })
  INCOMPLETE(node)
  node.scanned({ rows: beside(overwritten).slice(1) })
  t.like(node.messages[0], { incomplete: true, copies: Uint8Array.of(part) })
})

test('PageSender sends no page of another ring, or of a failed scan', (t) => {
  for (const fields of [{ ring: OTHER_RING }, { end: 0 }, { end: 3 }])
    t.is(sending(AS_IS, fields).node.status, 'stale')
  for (const [twist, failed, status] of [
    [NEW_RING, false, 'stale'],
    [AS_IS, true, 'unavailable'],
  ] as const) {
    const { node, sender } = sending()
    twist(node)
    t.true(sender.isBusy)
    node.scanned({ failed })
    t.deepEqual([node.status, node.logged.length, sender.isBusy], [status, Number(failed), false])
  }
})

test('PageSender queues a bounded number of requests of each peer, and serves one at a time', (t) => {
  const { node, sender, ask } = sending(having({ isCongested: true }))
  for (let id = 1; id <= limits.copyLanes + 1; id++) ask(id)
  for (const id of [1, 2]) ask(id, C)
  t.deepEqual([node.messages.splice(0).map(({ id }) => id), node.scans], [[1, limits.copyLanes + 1], []])
  sender.away({ kind: 'lost', to: B })
  sender.away({ kind: 'suspected', to: C })
  node.isCongested = false
  sender.tick()
  t.is(node.scans.length, 1)
  while (node.scans.length > 0) node.scanned()
  t.deepEqual(node.told(), ['c:rangeRows', 'c:rangeRows'])
})

/** Partition 0 moves to this node. */
function receiving(twist = AS_IS, arrived?: Uint8Array) {
  const node = new FakeNode()
  node.ring.setOwners([B, C])
  node.ring.move([A, B])
  twist(node)
  const room = { bytes: 1 }
  const receiver = new PageReceiver(node.deps({ room, peersAtOnce: 2 }), arrived)
  // A new member first waits for further joins.
  node.timeline.advance(1_000)
  node.tick(receiver)
  const answer = (status: ReplicaStatus = ReplicaStatus.ok) => {
    const { id, to } = node.messages.shift()!
    const rows = [1, 2].map((at) => ({
      rowKey: keyIn(0, at),
      object: objectOf('x', { tombstone: at === 1 }),
    }))
    receiver.step(id, {
      kind: 'answer',
      from: to,
      message: { type: 'rangeRows', id, status, incomplete: false, next: NOTHING, rows },
    })
  }
  return { node, room, receiver, answer }
}

test('PageReceiver counts a page when all its rows are durable, and remembers that until they are lost', (t) => {
  const { node, receiver, answer } = receiving()
  answer()
  for (const { durable, done } of node.submitted) {
    t.deepEqual(
      [durable, receiver.isCopying(0), receiver.isCopying(1), receiver.awaited],
      [true, true, false, [B, C]],
    )
    done!(undefined)
  }
  node.tick(receiver)
  node.tick(receiver)
  t.deepEqual([receiver.isBusy, receiver.pagesStored, node.writes.length], [false, 1, 1])
  t.false(receiving(AS_IS, (node.written()[0] as { value: Uint8Array }).value).receiver.isBusy)
})

test('PageReceiver asks again for a page that it could not store', (t) => {
  for (const why of ['commit', 'full', 'no room']) {
    const { node, room, receiver, answer } = receiving()
    if (why === 'full') node.fault = 'full'
    if (why === 'no room') room.bytes = 0
    answer()
    t.is(node.submitted.length, why === 'commit' ? 2 : 0)
    for (const [at, { done }] of node.submitted.entries()) done!(at === 0 ? 'full' : undefined)
    room.bytes = 0
    node.tick(receiver, 500)
    t.deepEqual([receiver.isPaused, receiver.pagesStored, node.told()], [true, 0, []])
    room.bytes = 1
    node.tick(receiver)
    t.deepEqual(node.told(), ['b:partitionRead'])
  }
})

test('PageReceiver copies from an owner that is up and complete', (t) => {
  const twists: Twist[] = [
    ({ down }) => down.add(B),
    ({ membership }) => membership.setFacts(B, { incomplete: true }),
  ]
  for (const twist of twists) t.deepEqual(receiving(twist).node.told(), ['c:partitionRead'])
  t.deepEqual(receiving(FENCED).node.told(), [])
})

test('PageReceiver leaves a partition that no owner can scan to the exchanges', (t) => {
  const { node, receiver, answer } = receiving()
  answer(ReplicaStatus.unavailable)
  node.tick(receiver)
  t.deepEqual(receiver.awaited, [C])
  answer(ReplicaStatus.unavailable)
  t.false(receiver.isBusy)
})

test('PageReceiver refills without room for moves, and only from the peers that the plan allows', (t) => {
  const { node, room, receiver } = receiving(FENCED)
  node.guard.state = 'open'
  room.bytes = 0
  receiver.refillBy({
    wantedFrom: () => [B, C],
    mayAsk: (peer) => peer === C,
    copied() {},
    fetched() {},
    idle() {},
  })
  node.tick(receiver)
  t.deepEqual(new Set(node.told()), new Set(['c:partitionRead']))
})
