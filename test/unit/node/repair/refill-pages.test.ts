import test from 'ava'
import { ReplicaStatus } from '../../../../src/wire/messages.js'
import type { SimHost } from '../../../generated/sim/host.js'
import { inFullRun } from '../../../support/full-run.js'
import { ScriptedCluster } from '../../../support/scripted/scripted-cluster.js'

const PARTITIONS = 8
const LOSSES: Record<string, (host: SimHost) => void> = {
  database: ({ disk }) => disk.loseDatabase(),
  directory: ({ disk }) => disk.wipe(),
  'side file': ({ disk }) => {
    disk.slots = [undefined, undefined]
  },
}

test('a refill passes over the partitions that its node does not hold', (t) => {
  const cluster = ScriptedCluster.formed(4, { n: 2, partitions: PARTITIONS, transferRate: 1_024_000 })
  const [wiped, other] = [cluster.hosts[3]!, cluster.hosts[0]!]
  // Long keys and a rate that keeps pages small, so that a partition takes several pages.
  const keys = Array.from({ length: 1_600 }, (_, number) => `${number}`.padEnd(1_000, '.'))
  for (const key of keys) cluster.write(other, 'put', key)

  let [pages, emptyPages] = [0, 0]
  cluster.filter((message) => {
    if (message.type !== 'rangeRows' || message.status !== ReplicaStatus.ok) return false
    // The last partition is always scanned, since its end is the end of the scan.
    const isLast = message.next.length === 0 || message.next[0]! >= 256 - 256 / PARTITIONS
    pages++
    if (message.rows.length === 0 && !isLast) emptyPages++
    return false
  })
  cluster.kill([wiped])
  wiped.disk.wipe()
  cluster.start([wiped])
  cluster.settle()

  t.true(pages > PARTITIONS)
  // A page is empty only if the peer itself lacks the partition to which it has skipped.
  t.true(emptyPages <= 3, `${emptyPages} of ${pages} pages were empty`)
  t.true(keys.every((key, number) => number % 10 !== 0 || cluster.has(wiped, key) === true))
})

test('a refill gets each row once', (t) => {
  const cluster = ScriptedCluster.formed(3, { n: 3, partitions: PARTITIONS })
  const [first, wiped] = [cluster.hosts[0]!, cluster.hosts[2]!]
  const keys = Array.from({ length: 400 }, (_, number) => `key-${number}`)
  for (const key of keys) cluster.write(first, 'put', key)
  cluster.settle()
  let rows = 0
  cluster.filter((message) => {
    if (message.type === 'rangeRows') rows += message.rows.length
    return false
  })
  cluster.kill([wiped])
  wiped.disk.wipe()
  cluster.start([wiped])
  cluster.settle()

  t.is(rows, keys.length)
  t.true(keys.every((key) => cluster.has(wiped, key) === true))
})

test('a refill that is interrupted does not fetch its finished partitions again', (t) => {
  for (const [loss, interruption] of [
    ...inFullRun(['database', 'crash']),
    ['directory', 'crash'],
    ['directory', 'join'],
  ] as const) {
    const cluster = ScriptedCluster.formed(4, { n: 3, partitions: PARTITIONS, transferRate: 80_000 }, 3)
    const [first, wiped] = [cluster.hosts[0]!, cluster.hosts[2]!]
    const keys = Array.from({ length: 200 }, (_, number) => `${number}`.padEnd(1_000, '.'))
    for (const key of keys) cluster.write(first, 'put', key)
    const members = cluster.hosts.slice(0, 3)
    cluster.settle(members)
    let [rows, most] = [0, 0.75 * keys.length]
    cluster.filter((message, _, to) => {
      if (message.type !== 'rangeRows' || to !== wiped) return false
      if (rows >= most) return true
      rows += message.rows.length
      return false
    })
    cluster.kill([wiped])
    LOSSES[loss]!(wiped)
    cluster.start([wiped])
    cluster.until('most rows have arrived', () => rows >= most)
    cluster.wait(3_000)
    t.true(rows < keys.length)
    if (interruption === 'crash') cluster.kill([wiped])
    else members.push(cluster.hosts[3]!)
    cluster.start(members.slice(-1))
    cluster.until('planned anew', () => cluster.linesOf('rebuild-begun').length > 1)
    most = Number.POSITIVE_INFINITY
    cluster.settle(members)

    t.is(cluster.linesOf('rebuilding').length, 1, 'only the first start warns of a loss')
    const [atFirst, ...later] = cluster.linesOf('rebuild-begun').map(({ fields }) => fields?.resumed)
    t.deepEqual([atFirst, ...new Set(later)], [false, true])
    t.true(
      rows < 1.3 * keys.length,
      `${rows} rows were sent after the loss of the ${loss} and a ${interruption}`,
    )
    t.true(keys.every((key) => cluster.has(wiped, key) === true))
  }
})

test('a refilled node does not count while it has heard only one of two other owners', (t) => {
  const cluster = ScriptedCluster.formed(3, { n: 3, partitions: PARTITIONS })
  const [first, away, wiped] = [cluster.hosts[0]!, cluster.hosts[1]!, cluster.hosts[2]!]
  // This write is on two disks, and one of them is about to be lost.
  cluster.filter(({ type }, _, to) => to === first && (type === 'replicaWrite' || type.startsWith('tree')))
  cluster.write(away, 'put', 'key', 2)
  cluster.kill([away, wiped])
  cluster.filter()
  wiped.disk.wipe()
  cluster.start([wiped])
  cluster.wait(20_000)
  t.not(cluster.has(first, 'key', 2), false)
  t.deepEqual(cluster.logged('rebuild-complete'), [])

  cluster.start([away])
  cluster.settle()
  cluster.kill([away])
  t.true(cluster.has(wiped, 'key', 2))
})

test('a node that has been refilled still counts after its next start', (t) => {
  for (const [loss, lose] of Object.entries(LOSSES)) {
    const cluster = ScriptedCluster.formed(3, { n: 2, partitions: PARTITIONS })
    const [host] = cluster.hosts as [SimHost]
    cluster.write(host, 'put', 'key', 2)
    cluster.wait(3_000)
    cluster.kill([host])
    lose(host)
    cluster.start([host])
    cluster.settle()
    cluster.wait(1_000)
    cluster.kill(cluster.hosts)
    cluster.start([host])
    cluster.wait(1_000)
    t.notRegex(host.node!.unsettled().join(), /refill/, loss)
  }
})
