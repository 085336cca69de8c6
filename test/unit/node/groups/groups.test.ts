/** Listings and watches within a group. */
import test from 'ava'
import { groupOfListing, Topology } from '../../../../src/client/transport/topology.js'
import { groupOfRange } from '../../../../src/common/groups.js'
import { makeRowKey, makeRowKeys } from '../../../../src/kernel/index.js'
import { atomicBucket } from '../../../../src/protocol/atomic/key-space.js'
import { ALL_TERMS } from '../../../../src/protocol/indexes/terms.js'
import { partitionOfKey } from '../../../generated/sim/check/final-check.js'
import type { SimHost } from '../../../generated/sim/host.js'
import { ScriptedCluster } from '../../../support/scripted/scripted-cluster.js'
import { change, keysOf, ScriptedBucket } from './grouped-cluster.js'

const [ANN, BO] = [keysOf('ann/'), keysOf('bo/')]

function filled(size: number, options = {}) {
  const cluster = ScriptedCluster.formed(size, { steadyMs: 0, ...options })
  const orders = new ScriptedBucket(cluster)
  orders.write(cluster.hosts[0]!, [...BO, ...ANN, 'ann'])
  cluster.wait(500)
  return { cluster, orders, ...orders.explain(cluster.hosts[0]!, 'ann/') }
}

test('a range is within a group by its prefix, or by both of its bounds', (t) => {
  const groupOf = (...bounds: string[]) => {
    const [prefix, start, end] = bounds.map((bound) => Buffer.from(bound))
    return groupOfRange({ prefix, start, end })?.toString()
  }
  t.deepEqual([groupOf('a/b/c'), groupOf('/'), groupOf('a', 'ab/1', 'ab/2')], ['a/', '/', 'ab/'])
  for (const bounds of [['a'], ['', 'a/1'], ['', '', 'a/1'], ['', 'a/1', 'ab/'], ['', 'a/', 'a']])
    t.is(groupOf(...bounds), undefined)
})

test('nodes and clients place a key of a grouped bucket by the hash of its group', (t) => {
  const members = Array.from({ length: 256 }, (_, at) => ({
    id: `${at}`,
    name: '',
    address: '',
    status: '',
    liveness: '',
  }))
  const topology = new Topology({ ringDigest: '', members, partitions: members.map((_, at) => [at]) })
  for (const [name, key, hashed] of [
    ['a/b@grouped', 'ann/1/2', 'ann/'],
    ['@grouped', '/1', '/'],
    ['a@grouped', 'ann', 'ann'],
    ['a@grouped-users', 'ann/1', 'ann/1'],
  ] as const)
    for (const isAtomic of [false, true]) {
      const stored = Buffer.from(isAtomic ? atomicBucket(Buffer.from(name)) : Buffer.from(name))
      const partition = partitionOfKey(stored.toString('latin1'), hashed, 256)
      t.is(makeRowKey(stored, Buffer.from(key))[0], partition)
      t.is(topology.ownersOf(name, key, isAtomic)[0], members[partition]!)
    }
  t.deepEqual(groupOfListing({ bucket: 'a@grouped', prefix: 'a/1' }), Uint8Array.of(0x61, 0x2f))
  t.is(groupOfListing({ bucket: 'a', prefix: 'a/1' }), undefined)
})

test('the row keys of a page are those of its single keys', (t) => {
  const bucket = Buffer.from('a@grouped')
  const keys = ['a', 'a/', 'a/1', 'a/b/2', 'a', 'ab/1', 'ab/2', '/', '/1', 'a/3'].map((key) =>
    Buffer.from(key),
  )
  for (const byGroup of [true, false])
    t.deepEqual(
      makeRowKeys(bucket, keys, byGroup),
      keys.map((key) => makeRowKey(bucket, key, byGroup)),
    )
})

test('a query of a grouped index asks two owners of its group, and needs no other member', (t) => {
  const { cluster, orders, owners, others } = filled(6)
  const [{ bucket }, asker] = [orders, others[0]!]
  for (const [at, key] of [...ANN, ...BO].entries())
    cluster.write(asker, 'put', key, 'all', { bucket, kind: 'replace', value: Buffer.from(`{"n":${-at}}`) })
  cluster.ask(asker, (node, deadlineMs, done) =>
    node.changeIndex({ bucket, field: 'n', grouped: true, kind: 'create', deadlineMs }, done),
  )
  cluster.wait(15_000)
  const asked: SimHost[] = []
  cluster.filter(({ type }, _, to) => {
    if (type === 'listIndex') asked.push(to)
    return false
  })
  const list = () => orders.list(asker, 'ann/', { query: { field: 'n', group: 'ann/', ...ALL_TERMS } })
  t.deepEqual(list(), ANN.toReversed())
  t.deepEqual(
    asked.map((host) => owners.includes(host)),
    [true, true],
  )
  cluster.kill([owners[0]!, ...others.slice(1)])
  cluster.wait(5_000)
  t.deepEqual(list(), ANN.toReversed())
})

test('pages and watches within a group need only a majority of its owners', (t) => {
  const { cluster, orders, owners, others } = filled(6)
  const [first, , third] = owners as [SimHost, SimHost, SimHost]
  t.deepEqual(orders.list(others[0]!), ['ann', ...ANN, ...BO])
  const asked: string[] = []
  cluster.filter(({ type }, _, to) => {
    if (/^list|^watchS/.test(type)) asked.push(owners.includes(to) ? type : `${type} to another`)
    return false
  })
  t.deepEqual(orders.list(first, 'ann/', { values: true }), ANN)
  t.deepEqual(orders.watch(first, 'ann/10').take(), ['restart', ...ANN, 'ready'])
  t.deepEqual(asked, ['listRange', 'watchSubscribe', 'watchSubscribe', 'watchScan', 'watchScan'])
  cluster.kill([...others, third])
  cluster.wait(1_000)
  t.is(orders.list(first), 'QUORUM_UNMET')
  const bounds = { start: Buffer.from('ann/101'), end: Buffer.from('ann/103'), reverse: true }
  t.deepEqual(orders.list(first, '', bounds), ['ann/102', 'ann/101'])
  const watch = orders.watch(first, 'ann/')
  t.deepEqual(watch.take(), ['restart', ...ANN, 'ready'])
  orders.write(first, ['ann/100'], 'delete')
  t.deepEqual(watch.take(3_000), ['-ann/100'])
})

test("a group's watch outlasts a crash of one owner after another", (t) => {
  const { cluster, orders, owners, others } = filled(5)
  const watch = orders.watch(others[0]!, 'ann/')
  watch.take()
  for (const owner of owners.slice(0, 2)) {
    cluster.kill([owner])
    cluster.start([owner])
    cluster.settle()
    t.deepEqual(watch.take(12_000), [])
  }
})

test("a group's watch restarts if the group has moved away and back, and not if others have", (t) => {
  const cluster = ScriptedCluster.formed(2, { n: 1 })
  const [n1, n2] = cluster.hosts as [SimHost, SimHost]
  const orders = new ScriptedBucket(cluster)
  const groups = [...'abcdefghijklmnop'].map((name) => `${name}/`)
  const places = (weight: number) => {
    change(cluster, n1, { kind: 'weight', member: n2.name, weight })
    cluster.settle()
    cluster.wait(3_000)
    return groups.map((group) => orders.explain(n1, group).owners[0])
  }
  orders.write(n1, groups)
  const before = places(2)
  const watches = groups.map((group) => orders.watch(n1, group))
  cluster.wait(1_000)
  const cursors = watches.map((watch) => watch.close())
  const away = places(50)
  orders.write(n1, groups, 'delete')
  cluster.wait(5_000)
  const back = places(1)
  const resumed = (hasMoved: boolean) => {
    const at = groups.findIndex((_, at) => before[at] === back[at] && (away[at] !== back[at]) === hasMoved)
    return orders.watch(n1, groups[at]!, { cursor: cursors[at] }).take().join().replace(groups[at]!, 'key')
  }
  t.deepEqual([resumed(true), resumed(false)], ['restart,ready', '-key,ready'])
})
