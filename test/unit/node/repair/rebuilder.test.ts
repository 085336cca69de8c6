/** How a refill begins and ends, which losses it reports, and the recovery of single rows. */
import test from 'ava'
import { Copy } from '../../../../src/formats/record-fields.js'
import { makeRowKey } from '../../../../src/kernel/index.js'
import { OVERLOADED } from '../../../../src/node/1-base/api/refusals.js'
import type { Started } from '../../../../src/node/2-local/startup.js'
import { Rebuilder } from '../../../../src/node/4-upkeep/repair/rebuilder.js'
import type { RefillPlan } from '../../../../src/node/4-upkeep/streaming/page-receiver.js'
import { NOT_BEGUN } from '../../../../src/protocol/anti-entropy/exchange.js'
import { ANNOUNCED } from '../../../../src/protocol/atomic/floor.js'
import { atomicBucket } from '../../../../src/protocol/atomic/key-space.js'
import { OwnCopies } from '../../../../src/protocol/replica/own-copies.js'
import { BY_TREES, encodeCovered } from '../../../../src/protocol/replica/rebuild.js'
import { A, AS_IS, B, C, D, FakeNode, INCOMPLETE, keyIn } from '../../../support/scripted/fake-node.js'

function rebuilding(twist = AS_IS, start = {}, more = {}) {
  const node = new FakeNode()
  Object.assign(node.guard, { lossRecorded: () => events.push('recorded') })
  const { state } = node.membership
  twist(node)
  const events: string[] = []
  const saving: (() => void)[] = []
  const plans: (RefillPlan | undefined)[] = []
  const found = (cause: string, partitions: number[]) =>
    partitions.length > 0 && events.push(`${cause} ${partitions}`)
  const deps = node.deps({
    coordinator: { placement: node.ring.placementOf },
    receiver: { refillBy: (one?: RefillPlan) => plans.push(one), lost() {} },
    losses: {
      found,
      whenSaved: (run: () => void) => saving.push(run),
    },
    adoptions: { mayRefillFrom: () => true },
    durability: 'fsync',
    mayCompare: () => true,
    awaitsMembers: () => false,
    completed: () => events.push('complete'),
    revise: () => node.membership.setFacts(A, { revision: node.membership.own.revision + 1 }),
    ...more,
  })
  const isResumed = !('report' in start)
  const started = {
    state: isResumed ? node.membership.state : state,
    own: node.membership.own,
    report: { lost: 'nothing' },
    ...start,
  }
  const rebuilder = new Rebuilder(deps, started as Started)
  const way = () => (rebuilder.refill ? 'trees' : rebuilder.isBusy ? 'scans' : 'none')
  /** Ends the exchanges with both peers. */
  const compare = (...doubted: string[]) => {
    for (const peer of [B, C]) {
      const chunk = rebuilder.refill!.next(0, (id) => id === peer)!
      rebuilder.refill!.ended(chunk, { ...NOT_BEGUN, result: 'same', doubtful: doubted.includes(peer) }, 0)
    }
    node.tick(rebuilder)
  }
  const saved = () => {
    for (const run of saving.splice(0)) run()
    return events
  }
  return { node, rebuilder, events, plans, way, compare, saved }
}

const LOST_TAIL = { report: { lost: 'tail' } }

test('Rebuilder compares trees only if it has something of every partition', (t) => {
  const copies = new OwnCopies(Copy.part).encode()
  const cases: [object, string, object?][] = [
    [LOST_TAIL, 'trees'],
    [LOST_TAIL, 'scans', { mayCompare: () => false }],
    [{ report: { lost: 'everything' } }, 'scans', { durability: 'os' }],
    [{ ...LOST_TAIL, forgotOthers: true }, 'none'],
    [{}, 'scans'],
    [{ rebuild: BY_TREES }, 'trees'],
    [{ rebuild: encodeCovered(1), copies }, 'scans'],
    [{ rebuild: BY_TREES, copies: new OwnCopies(Copy.none).encode() }, 'scans'],
  ]
  for (const [start, expected, more] of cases)
    t.is(rebuilding(INCOMPLETE, start, more).way(), expected, JSON.stringify(start))
})

test('Rebuilder reports what the other owners could not vouch for', (t) => {
  const cases = [
    ['fsync', [], ['recorded', 'complete']],
    ['fsync', [B], ['majority 0,1', 'recorded', 'complete']],
    ['fsync', [B, C], []],
    ['memory', [B], ['recorded', 'complete']],
    ['memory', [B, C], ['unsynced 0,1', 'recorded', 'complete']],
    ['buffered', [B, C], ['recorded', 'complete']],
  ] as const
  for (const [durability, doubted, expected] of cases) {
    const { compare, saved, way } = rebuilding(INCOMPLETE, LOST_TAIL, { durability })
    compare(...doubted)
    t.deepEqual([saved(), way()], [expected, expected.length === 0 ? 'scans' : 'none'])
  }
})

test('Rebuilder of a sole member reports its loss at once', (t) => {
  const cases = [
    ['nothing', []],
    ['tail', ['unsynced 0,1', 'recorded']],
    ['table', ['damage 0,1', 'recorded']],
    ['everything', ['disks 0,1', 'recorded']],
  ] as const
  for (const [lost, expected] of cases) {
    const { saved } = rebuilding(
      ({ ring }) => ring.setOwners([A]),
      { report: { lost } },
      { durability: 'buffered' },
    )
    t.deepEqual(saved(), [...expected])
  }
  t.deepEqual(rebuilding(AS_IS, { ...LOST_TAIL, freshlyJoined: true }).saved(), [])
})

test('Rebuilder does not complete a refill if rows are lost again before its report is saved', (t) => {
  const { node, rebuilder, compare, saved, way } = rebuilding(INCOMPLETE, LOST_TAIL)
  compare()
  node.ring.setOwners([A, B])
  rebuilder.lacksWrites()
  t.deepEqual([saved(), way()], [[], 'trees'])
})

test('Rebuilder begins again with other owners, the first atomic key, or without trees', (t) => {
  let hasTrees = true
  const { node, rebuilder, way } = rebuilding(INCOMPLETE, LOST_TAIL, { mayCompare: () => hasTrees })
  const restarts = (ringChanged: boolean) => {
    const before = rebuilder.refill
    rebuilder.adopted(ringChanged)
    return rebuilder.refill !== before
  }
  t.deepEqual([restarts(false), restarts(true)], [false, true])
  node.membership.setFloor(ANNOUNCED)
  t.deepEqual([restarts(false), restarts(false)], [true, false])
  hasTrees = false
  node.tick(rebuilder)
  t.is(way(), 'scans')
})

test('Rebuilder saves its copies and its progress, and clears the progress of an earlier refill', (t) => {
  const { node, rebuilder, plans } = rebuilding(INCOMPLETE, {}, { mayCompare: () => false })
  t.is(rebuilding(INCOMPLETE, { rebuild: encodeCovered(1) }).node.writes.length, 1)
  t.like(node.written(false), [{ name: 'copies' }, { name: 'rebuild', value: undefined }])
  node.tick(rebuilder)
  node.tick(rebuilder)
  t.is(node.written().length, 1)
  for (const from of [B, C])
    plans[0]!.copied({ partition: 0, from, copy: Copy.whole, isSound: true, isCurrent: true })
  node.tick(rebuilder)
  t.like(node.written(), [{ value: Buffer.of(1, Copy.whole, Copy.none) }, { value: encodeCovered(1) }])
})

test('Rebuilder asks for a row until it is recovered or nowhere', (t) => {
  const { node, rebuilder, events } = rebuilding(({ ring }) => ring.setOwners([A, B, C], [B, C, D]))
  for (const partition of [0, 0, 1]) rebuilder.unreadable(keyIn(partition))
  for (const result of ['later', OVERLOADED, 'nowhere']) {
    t.deepEqual([rebuilder.suspectRows, node.trees.stale], [1, 0])
    node.tick(rebuilder, 5_000)
    node.tick(rebuilder, 1)
    t.is(node.begun[0]!.machine.deadlineMs, node.nowMs + 4_999)
    node.begun.pop()!.done(result)
  }
  rebuilder.unreadable(keyIn(0))
  t.deepEqual([rebuilder.suspectRows, node.trees.stale, node.begun], [0, 1, []])
  rebuilder.suspect(keyIn(0))
  node.tick(rebuilder)
  node.begun.pop()!.done('recovered')
  rebuilder.unreadable(keyIn(0))
  t.deepEqual([rebuilder.rowsRecovered, rebuilder.suspectRows, events], [1, 1, ['damage 0']])
})

test('Rebuilder bounds the rows that it queues and asks for, and they take turns', (t) => {
  const { node, rebuilder } = rebuilding()
  for (let at = 0; at <= 100_000; at++) rebuilder.suspect(Buffer.from(String(at)))
  node.tick(rebuilder)
  t.deepEqual([rebuilder.suspectRows, node.begun.length], [100_000, 16])
  for (const { done } of node.begun.splice(0)) done('later')
  node.tick(rebuilder, 5_000)
  t.is(Buffer.from(node.begun[0]!.machine.rowKey!).toString(), '16')
})

test('Rebuilder recovers an atomic key under one new revision, from owners that know it', (t) => {
  const knowing = new Set([B])
  const { node, rebuilder } = rebuilding(
    AS_IS,
    {},
    { adoptions: { mayRefillFrom: (id: string) => knowing.has(id) } },
  )
  const asks = () => {
    rebuilder.suspect(makeRowKey(atomicBucket(Buffer.from('b')), Buffer.from('k')))
    node.tick(rebuilder, 500)
    return node.begun.length
  }
  t.is(asks(), 0)
  knowing.add(C)
  node.down.add(C)
  t.is(asks(), 0)
  node.membership.record('remove', C)
  t.deepEqual([asks(), node.membership.own.revision], [1, 1])
})
