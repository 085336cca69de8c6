/** One row or one peer must not hold up a job, and a job that stands still says so. */
import test from 'ava'
import { limits } from '../../../../src/common/limits.js'
import type { SimHost } from '../../../generated/sim/host.js'
import { ScriptedCluster } from '../../../support/scripted/scripted-cluster.js'

function three(options = {}) {
  const cluster = ScriptedCluster.formed(4, { n: 3, ...options }, 3)
  const [n1, n2, n3, n4] = cluster.hosts as [SimHost, SimHost, SimHost, SimHost]
  const wipe = (host: SimHost) => {
    cluster.kill([host])
    host.disk.wipe()
    cluster.start([host])
    cluster.wait(1_000)
  }
  return { cluster, n1, n2, n3, n4, hosts: [n1, n2, n3], wipe }
}

test('a row that is larger than a frame is repaired, refilled and moved', (t) => {
  const { cluster, hosts, n1, n2, n3, n4, wipe } = three({ hintBytes: 0, partitions: 1 })
  const hasRow = ({ disk }: SimHost) => disk.usedBytes > 18e6
  const cut = (isCut: boolean) => {
    cluster.cut([n1], [n2, n3], isCut)
    cluster.cut([n2], [n3], isCut)
  }
  cut(true)
  cluster.wait(5_000)
  for (const host of hosts) cluster.write(host, 'put', 'large', 1, { value: Buffer.alloc(6e6, host.name) })
  cut(false)
  cluster.until('repaired', () => hosts.every(hasRow))
  t.true(n1.disk.usedBytes > limits.peerDataFrameBytes)

  wipe(n3)
  cluster.settle(hosts)
  t.true(hasRow(n3))

  cluster.zones.set('n4', 'b')
  cluster.start([n4])
  cluster.settle()
  t.true(hasRow(n4))
})

test('a refill leaves a source that is slow but alive', (t) => {
  const { cluster, hosts, n1, n3, wipe } = three({ partitions: 1, transferRate: 200_000 })
  const keys = Array.from({ length: 100 }, (_, at) => `${at}`)
  for (const key of keys) cluster.write(n1, 'put', key, 'all', { value: Buffer.alloc(5_000) })
  let slow: SimHost | undefined
  let rows = 0
  cluster.filter((message, from, _, send) => {
    if (message.type !== 'rangeRows') return false
    rows += message.rows.length
    slow ??= from
    if (from === slow) cluster.timeline.after(2_000, 'a slow page', send)
    return from === slow
  })
  const beganMs = cluster.timeline.nowMs
  wipe(n3)
  cluster.settle(hosts)
  t.true(cluster.timeline.nowMs - beganMs < 15_000, 'its 20 pages would take 40 s')
  t.true(rows <= 106, `the other source goes on at the cursor: ${rows} rows`)
  t.true(n3.disk.usedBytes > 500_000)
})

test('anti-entropy waits longer for rows that have timed out', (t) => {
  const { cluster, hosts, n1, n2, n3 } = three({ hintBytes: 0 })
  cluster.kill([n3])
  cluster.write(n1, 'put', 'missed', 2, { value: Buffer.alloc(100_000) })
  cluster.kill([n2])
  n2.disk.wipe()
  cluster.filter((message, _, __, send) => {
    if (message.type === 'segmentRowsFound') cluster.timeline.after(15_000, 'a slow row', send)
    return (
      message.type === 'segmentRowsFound' ||
      (message.type === 'rangeRows' && message.rows.length > 0) ||
      message.type === 'replicaWrite'
    )
  })
  cluster.start([n2, n3])
  cluster.until('the row has arrived', () => n2.disk.usedBytes > 100_000)
  cluster.filter()
  cluster.settle(hosts)
  t.is(cluster.has(n2, 'missed'), true)
})

test('every member shows why a refill stands still, until it goes on', (t) => {
  const { cluster, hosts, n1, n2, n3, wipe } = three({ minFreeBytes: 64_000 })
  cluster.write(n1, 'put', 'key')
  const stalls = () => n1.node!.cluster().stalls.map((stall) => Object.values(stall).join(' '))
  n3.disk.sizeBytes = 60_000
  wipe(n3)
  cluster.wait(5_000)
  t.deepEqual(stalls(), ['refill n3 n3 no-room'])

  cluster.filter(({ type }, from) => type === 'treeRootsFound' && from === n2)
  n3.disk.sizeBytes = Number.POSITIVE_INFINITY
  cluster.wait(60_000)
  t.deepEqual(stalls(), ['refill n3 n2 silent'])

  cluster.kill([n2])
  cluster.wait(15_000)
  t.deepEqual(stalls(), ['refill n3 n2 unreachable'])

  cluster.filter()
  cluster.start([n2])
  cluster.settle(hosts)
  cluster.wait(1_000)
  t.deepEqual(stalls(), [])
})

test('a join from equally slow sources fetches no row twice', (t) => {
  const { cluster, hosts, n1, n4 } = three({ partitions: 16 })
  for (let at = 0; at < 100; at++) cluster.write(n1, 'put', `${at}`)
  const sent: string[] = []
  cluster.filter((message, _, __, send) => {
    if (message.type !== 'rangeRows') return false
    sent.push(...message.rows.map(({ rowKey }) => rowKey.join()))
    cluster.timeline.after(3_000, 'a slow page', send)
    return true
  })
  cluster.start([n4])
  cluster.settle([...hosts, n4])
  t.true(sent.length > 50)
  t.is(sent.length, new Set(sent).size)
})
