/** The progress of a refill: its estimate, and what the other members see of it. */
import test from 'ava'
import { refillOf, refillText } from '../../../../src/diagnostics/jobs/refill.js'
import { Copy } from '../../../../src/formats/record-fields.js'
import { RefillMeter } from '../../../../src/node/4-upkeep/repair/refill-meter.js'
import { RefillProgress } from '../../../../src/node/4-upkeep/repair/refill-progress.js'
import { OwnCopies } from '../../../../src/protocol/replica/own-copies.js'
import type { SimHost } from '../../../generated/sim/host.js'
import { B, C, FakeNode } from '../../../support/scripted/fake-node.js'
import { ScriptedCluster } from '../../../support/scripted/scripted-cluster.js'

/** Node `a` holds two of four partitions, and has nothing of them. */
function emptyReplica() {
  const copies = new OwnCopies(Copy.none)
  copies.resize(4)
  const ring = { partitions: 4, holders: [['a'], ['b'], ['a'], ['b']] }
  return { meter: new RefillMeter(), state: { self: 'a', ring, copies, compared: undefined, bytesPulled: 0 } }
}

test('the estimate counts whole partitions, and the others by their last row', (t) => {
  const { meter, state } = emptyReplica()
  t.deepEqual(meter.sample(0, state), { done: 0, bytesPerSecond: 0, secondsLeft: undefined })
  meter.fetched([{ rowKey: Uint8Array.of(0x20, 0), object: new Uint8Array(9_998) }])
  t.deepEqual(meter.sample(10_000, state), { done: 0.237, bytesPerSecond: 1_000, secondsLeft: 33 })
  state.copies.gained(0, Copy.whole)
  t.like(meter.sample(20_000, state), { done: 0.475, secondsLeft: 23 })
  t.like(meter.sample(21_000, { ...state, compared: 0.5 }), { done: 0.975 })
  t.like(meter.sample(22_000, { ...state, compared: 1 }), { done: 0.999 })
})

test('a refill that only compares counts from zero', (t) => {
  const { meter, state } = emptyReplica()
  meter.sample(0, { ...state, compared: 0 })
  const estimate = meter.sample(2_000, { ...state, compared: 0.25, bytesPulled: 100 })
  t.deepEqual(estimate, { done: 0.25, bytesPerSecond: 50, secondsLeft: 6 })
})

test('the time left is unknown when nothing has arrived for half a minute, or the ring has just changed', (t) => {
  const { meter, state } = emptyReplica()
  meter.sample(0, state)
  state.copies.gained(0, Copy.whole)
  t.not(meter.sample(5_000, state).secondsLeft, undefined)
  t.is(meter.sample(31_000, state).secondsLeft, undefined)
  const ring = { partitions: 4, holders: [['a'], ['b'], ['b'], ['b']] }
  t.like(meter.sample(32_000, { ...state, ring }), { done: 0.95, secondsLeft: undefined })
})

test("a member's refill is that of all its processes, and ends with the slowest", (t) => {
  const refilled = (done: number, secondsLeft: number | null) => {
    return { incomplete: true, refill: { done, bytesPerSecond: 2e6, secondsLeft } }
  }
  const all = refillOf([{ incomplete: false }, refilled(0.2, 600), refilled(0.6, 60)])!
  t.is(refillText(all), '60% done, 4.00 MB/s, about 10 min left')
  t.is(
    refillText(refillOf([refilled(0.29, null), refilled(0.29, 1)])!),
    '29% done, 4.00 MB/s, time left unknown',
  )
  t.is(refillOf([refilled(0.5, 1), { incomplete: true }]), undefined)
  t.is(refillOf([{ incomplete: false }]), undefined)
})

/** Empties n3 of a cluster whose transfer rate makes the refill take many seconds. */
function refilling() {
  const options = { transferRate: 2_000 }
  const cluster = new ScriptedCluster(3)
  cluster.options = options
  for (const host of cluster.hosts) cluster.start([host])
  cluster.settle()
  const [n1, n2, n3] = cluster.hosts as [SimHost, SimHost, SimHost]
  for (let key = 0; key < 600; key++) cluster.write(n1, 'put', `key ${key}`)
  cluster.kill([n3])
  n3.disk.wipe()
  cluster.start([n3])
  const seenBy = ({ node }: SimHost) => node!.cluster().members.find(({ name }) => name === 'n3')?.refill
  return { cluster, n1, n2, n3, seenBy }
}

test('every member sees a refill advance, with a time left that comes true', (t) => {
  const { cluster, n1, n3, seenBy } = refilling()
  cluster.until('a third is done', () => (seenBy(n1)?.done ?? 0) > 0.33)
  const { done, bytesPerSecond, secondsLeft } = seenBy(n1)!
  const beganMs = cluster.timeline.nowMs
  t.deepEqual(seenBy(n3), seenBy(n1))
  t.is(n3.node!.measurements().get('refill_done_ratio'), done)
  t.true(bytesPerSecond > 1_000 && bytesPerSecond < 5_000, `${bytesPerSecond} bytes a second`)
  cluster.settle()
  const tookSeconds = (cluster.timeline.nowMs - beganMs) / 1_000
  t.true(
    secondsLeft! > tookSeconds / 2 && secondsLeft! < tookSeconds * 2,
    `${secondsLeft} for ${tookSeconds}`,
  )
  t.deepEqual(cluster.hosts.map(seenBy), [undefined, undefined, undefined])
  t.is(n3.node!.measurements().get('refill_done_ratio'), 1)
})

test('the progress of a node that is down is not shown', (t) => {
  const { cluster, n1, n3, seenBy } = refilling()
  cluster.until('n1 sees progress', () => (seenBy(n1)?.done ?? 0) > 0)
  cluster.kill([n3])
  cluster.wait(1_000)
  t.is(seenBy(n1), undefined)
})

test('a report ends with its refill, its connection or its time, and the meter begins anew', (t) => {
  const node = new FakeNode()
  const progress = new RefillProgress(
    node.deps({ rebuilder: { meter: { reset: () => node.logged.push('reset') } } }),
  )
  const ends = [
    () => node.timeline.advance(1),
    () => progress.away({ kind: 'lost', to: B }),
    () => node.membership.setFacts(B, { incomplete: false }),
  ]
  for (const end of ends) {
    node.membership.setFacts(B, { incomplete: true })
    progress.handlers.refillProgress!(B, {
      type: 'refillProgress',
      id: 0,
      done: 0.5,
      bytesPerSecond: 1,
      secondsLeft: 1,
      isCopying: false,
    })
    node.timeline.advance(5_000)
    t.deepEqual([progress.of(B)?.done, progress.isCopying(B)], [0.5, false])
    end()
    t.is(progress.of(B), undefined)
  }
  node.tick(progress)
  node.down.add(C)
  t.deepEqual([progress.isCopying(B), progress.isCopying(C), node.logged.length], [true, false, 1])
})
