/** What must not grow with the number of members: the messages of tombstone GC, and the rows that joins move. */
import test from 'ava'
import { ScriptedCluster } from '../../support/scripted/scripted-cluster.js'
import { change, keysOf } from './groups/grouped-cluster.js'

function total({ hosts }: ScriptedCluster, metric: string): number {
  return hosts.reduce((sum, { node }) => sum + (node?.measurements().get(metric as never) ?? 0), 0)
}

test('the rounds of nine members share their flushes, for deletes and for expiry', (t) => {
  const [members, keys, intervalMs] = [9, 120, 15_000]
  const options = { partitions: 32, gcEveryMs: 5_000, expiryGraceMs: 1_000, exchangeEveryMs: 0 }
  const cluster = ScriptedCluster.formed(members, options)
  const n1 = cluster.hosts[0]!
  let flushes = 0
  cluster.filter(({ type }) => {
    if (type === 'gcFlush') flushes++
    return false
  })
  const beganMs = cluster.timeline.nowMs
  for (let key = 0; key < keys; key++) {
    cluster.write(n1, 'put', `k${key}`, 'all', key % 2 === 0 ? { expiryMs: n1.clock.wallMs() + 1_000 } : {})
    if (key % 2 === 1) cluster.write(n1, 'delete', `k${key}`)
    cluster.wait(250)
  }
  cluster.until('collected', () => total(cluster, 'tombstones_reaped_total') === keys)
  const turns = Math.ceil((cluster.timeline.nowMs - beganMs) / intervalMs)
  const rounds = total(cluster, 'reaping_rounds_total')
  const barriers = flushes / (members * (members - 1))
  t.log({ turns, rounds, barriers })
  t.true(rounds <= 2 * members * turns)
  t.true(barriers <= rounds / 3)
})

test('nodes that start together join one move, and are sent only the rows that they keep', (t) => {
  const keys = 200
  const cluster = ScriptedCluster.formed(7, { partitions: 32, gcEveryMs: 0 }, 3)
  const [old, added] = [cluster.hosts.slice(0, 3), cluster.hosts.slice(3)]
  for (let key = 0; key < keys; key++) cluster.write(old[0]!, 'put', `k${key}`)
  for (const host of added) {
    cluster.start([host], old)
    cluster.wait(500)
  }
  t.is(old[0]!.node!.cluster().members.filter(({ status }) => status === 'joining').length, added.length)
  cluster.settle()
  const kept = (3 * keys * added.length) / cluster.hosts.length
  t.true(total(cluster, 'transfer_rows_sent_total') < 1.15 * kept)
  for (let key = 0; key < keys; key++) t.is(cluster.has(added[0]!, `k${key}`), true)
})

test('sloppy writes go on while new nodes are dead, and reach them when they return', (t) => {
  const keys = Array.from({ length: 24 }, (_, key) => `k${key}`)
  const cluster = ScriptedCluster.formed(6, { partitions: 32, exchangeEveryMs: 0 }, 3)
  const [old, added] = [cluster.hosts.slice(0, 3), cluster.hosts.slice(3)]
  const writeAll = (kind: 'put' | 'delete', sloppy: boolean) => {
    for (const key of keys) cluster.write(old[0]!, kind, key, 'quorum', { sloppy })
  }
  writeAll('put', false)
  cluster.start(added, old)
  cluster.wait(900)
  cluster.kill(added)
  cluster.wait(5_000)
  t.throws(() => writeAll('put', false), { message: /QUORUM_UNMET/ })
  writeAll('delete', true)
  cluster.start(added, old)
  cluster.settle()
  for (const key of keys) t.is(cluster.has(added[0]!, key, 'one'), false)
})

test('strict writes go on at once when dead new nodes are removed, and nothing is lost', (t) => {
  const keys = keysOf('k', 24)
  const cluster = ScriptedCluster.formed(5, { partitions: 32, exchangeEveryMs: 0 }, 3)
  const [old, added] = [cluster.hosts.slice(0, 3), cluster.hosts.slice(3)]
  const writeAll = (prefix: string) => {
    for (const key of keys) cluster.write(old[0]!, 'put', prefix + key, 'quorum', { sloppy: false })
  }
  writeAll('')
  cluster.start(added, old)
  cluster.wait(900)
  cluster.kill(added)
  cluster.wait(5_000)
  t.throws(() => writeAll('new '), { message: /QUORUM_UNMET/ })
  change(cluster, old[0]!, { kind: 'remove', member: 'n4,n5', force: true })
  writeAll('new ')
  cluster.settle(old)
  for (const key of keys) t.is(cluster.has(old[1]!, key) && cluster.has(old[1]!, `new ${key}`), true)
})

test('a node names the members without which listings fail', (t) => {
  const cluster = ScriptedCluster.formed(5, { partitions: 32 })
  const afterKill = (at: number) => {
    cluster.kill([cluster.hosts[at]!])
    cluster.wait(5_000)
    return cluster.hosts[0]!.node!.cluster().condition?.withoutMajority?.members
  }
  t.deepEqual([afterKill(3), afterKill(4)], [undefined, ['n4', 'n5']])
})
