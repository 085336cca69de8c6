/** One member's disk takes 900 ms. No kind of request waits for it, in any mode. Times are the simulator's. */
import test from 'ava'
import { limits } from '../../../../src/common/limits.js'
import { ANY, type AtomicOperation } from '../../../../src/common/values/atomic-operation.js'
import type { Failure, Listed } from '../../../../src/node/1-base/api/requests.js'
import type { RotundaNode } from '../../../../src/node/7-assembly/node.js'
import type { SimHost } from '../../../generated/sim/host.js'
import { inFullRun } from '../../../support/full-run.js'
import { BUCKET, NO_ATTRIBUTES, ScriptedCluster } from '../../../support/scripted/scripted-cluster.js'

const SLOW_MS = 900
const USUAL_SYNC_MS = 10
const NOTHING = new Uint8Array(0)

type Request = (node: RotundaNode, at: Place, done: (outcome: { status: 'ok' } | Failure) => void) => void
type Place = { bucket: Uint8Array; key: Uint8Array; deadlineMs: number }

const VALUE = { value: Buffer.from('milk'), attributes: NO_ATTRIBUTES }
const WRITE = {
  ...VALUE,
  context: undefined,
  operation: undefined,
  preferred: '',
  returnObject: false,
  wallMs: 1,
}
const CHANGE = { change: { increment: { count: 1 } }, maxValueBytes: limits.valueBytes }

const write =
  (kind: 'put' | 'replace' | 'delete'): Request =>
  (node, at, done) =>
    node.write({ ...WRITE, ...at, kind, w: 'quorum', value: kind === 'delete' ? NOTHING : VALUE.value }, done)
const atomic =
  (operation: AtomicOperation): Request =>
  (node, at, done) =>
    node.atomic({ ...at, operation }, done)
const get: Request = (node, at, done) => node.get({ ...at, r: 'quorum' }, done)
const change: Request = (node, at, done) =>
  node.changeDocument({ ...WRITE, ...CHANGE, ...at, w: 'quorum' }, done)
const list: Request = (node, at, done) =>
  node.list({ ...at, prefix: NOTHING, after: undefined, limit: 3, values: true }, done)

/** Reads follow writes, so that they meet rows that the slow disk lacks. */
const WORKLOADS: Record<string, readonly Request[]> = {
  'puts and deletes': [write('put'), write('delete')],
  'sets and gets': [write('replace'), get],
  changes: [change],
  listings: [write('replace'), list],
  'atomic sets and gets': [
    atomic({ kind: 'put', expects: ANY, ...VALUE, ttlMs: 0, name: undefined }),
    atomic({ kind: 'get' }),
  ],
  increments: [atomic({ kind: 'increment', by: 1, ttlMs: 0 })],
}

/** The latencies of each request of the workload, sorted. The hosts take turns. */
function play(cluster: ScriptedCluster, hosts: readonly SimHost[], name: string, turns: number): number[][] {
  const requests = WORKLOADS[name]!
  const latencies = requests.map((): number[] => [])
  for (let turn = 0; turn < turns; turn++)
    for (const [index, request] of requests.entries()) {
      const begunMs = cluster.timeline.nowMs
      const at = { bucket: BUCKET, key: Buffer.from(`${name}${turn % 13}`) }
      const outcome = cluster.ask<{ status: 'ok' }>(hosts[turn % hosts.length]!, (node, deadlineMs, done) =>
        request(node, { ...at, deadlineMs }, done),
      )
      if (outcome.status !== 'ok') throw new Error(`${name}: ${outcome.code}`)
      latencies[index]!.push(cluster.timeline.nowMs - begunMs)
    }
  return latencies.map((each) => each.sort((one, other) => one - other))
}

function formed(size: number, durability: 'fsync' | 'buffered' | 'memory'): ScriptedCluster {
  const cluster = ScriptedCluster.formed(size, { durability, exchangeEveryMs: 60_000, gcEveryMs: 0 })
  play(cluster, cluster.hosts, 'increments', 1)
  cluster.wait(limits.steadyMs)
  for (const { disk } of cluster.hosts) disk.slowSyncMs = USUAL_SYNC_MS
  return cluster
}

const lateAt = ({ node }: SimHost) => node!.measurements().get('members_late')

for (const durability of ['fsync', ...inFullRun('buffered', 'memory')] as const)
  for (const name of Object.keys(WORKLOADS))
    test(`${name} do not wait for one disk with slow syncs (${durability})`, (t) => {
      for (const size of durability === 'buffered' ? [3, 4] : [3]) {
        const cluster = formed(size, durability)
        const healthy = play(cluster, cluster.hosts, name, 40)
        cluster.hosts[1]!.disk.slowSyncMs = SLOW_MS
        const first = play(cluster, cluster.hosts, name, 60)
        const then = play(cluster, cluster.hosts, name, 60)
        for (const [index, usual] of healthy.entries()) {
          const [firstMs, thenMs] = [first[index]!.at(-1)!, then[index]!.at(-3)!]
          t.true(
            firstMs < SLOW_MS / 2,
            `${size} nodes, request ${index}: one of the first took ${firstMs} ms`,
          )
          t.true(
            thenMs < 2 * usual.at(-1)!,
            `${size} nodes, request ${index}: ${thenMs} ms after ${usual.at(-1)}`,
          )
        }
      }
    })

test('gets avoid an owner whose reads are slow, even if it coordinates them', (t) => {
  const cluster = formed(3, 'fsync')
  const latencies = (count: number) =>
    Array.from({ length: count }, (_, at) => {
      const begunMs = cluster.timeline.nowMs
      cluster.has(cluster.hosts[at % 3]!, `k${at}`, 'quorum')
      return cluster.timeline.nowMs - begunMs
    })
  cluster.hosts[1]!.disk.slowMs = SLOW_MS
  t.true(Math.max(...latencies(30)) < 200)
  t.true(Math.max(...latencies(30)) < 25)
})

for (const [zones, n] of [
  ['aabc', 3],
  ['aabbc', 3],
  ['abcde', 5],
] as const)
  test(`listings go on with one member down and one disk hung if majorities are left (${zones}, n=${n})`, (t) => {
    for (const [down, zone] of [...zones].entries())
      for (const hung of [...zones].keys()) {
        // With three copies, only members of one zone share no partition.
        if (hung === down || (n === 3 ? zones[hung] !== zone : hung !== down + 1)) continue
        const cluster = ScriptedCluster.inSites(zones, 0, { n, partitions: 8 })
        const others = cluster.hosts.toSpliced(down, 1)
        for (const key of 'abcdefgh') cluster.write(others[0]!, 'put', key)
        cluster.kill([cluster.hosts[down]!])
        cluster.hosts[hung]!.disk.holdRead = () => {}
        for (const host of others) {
          const request = { bucket: BUCKET, prefix: NOTHING, after: undefined, limit: 9, values: true }
          const page = cluster.ask<Listed>(host, (node, deadlineMs, done) =>
            node.list({ ...request, deadlineMs }, done),
          )
          t.is(
            page.status === 'ok' ? `${Buffer.concat(page.keys)}` : page.code,
            'abcdefgh',
            `n${down + 1} down, n${hung + 1} hung, through ${host.name}`,
          )
        }
      }
  })

test('forwarded writes avoid an owner whose reads are slow', (t) => {
  const cluster = ScriptedCluster.formed(4, { partitions: 8 })
  const [outsider, slow] = cluster.hosts as [SimHost, SimHost]
  slow.disk.slowMs = SLOW_MS
  const waited = Array.from({ length: 200 }, (_, at) => {
    const begunMs = cluster.timeline.nowMs
    cluster.write(outsider, 'put', `k${at}`, 'quorum')
    return cluster.timeline.nowMs - begunMs >= SLOW_MS
  })
  t.is(waited.filter(Boolean).length, 1)
})

test('a late member is chosen again once its disk has recovered', (t) => {
  const cluster = formed(3, 'buffered')
  const [first, slow] = cluster.hosts as [SimHost, SimHost]
  const durableAt = () => {
    const asked = new Set<SimHost>()
    cluster.filter(
      (message, _from, to) => message.type === 'replicaWrite' && message.durable && !asked.add(to),
    )
    play(cluster, [first], 'changes', 26)
    return asked.has(slow)
  }
  slow.disk.slowSyncMs = SLOW_MS
  t.deepEqual([durableAt(), durableAt(), lateAt(first)], [true, false, 1])
  slow.disk.slowSyncMs = USUAL_SYNC_MS
  cluster.wait(32_000)
  t.deepEqual([lateAt(first), durableAt()], [0, true])
})

test('memory writes wait for no disk when all disks are slow', (t) => {
  const cluster = formed(3, 'memory')
  for (const { disk } of cluster.hosts) disk.slowSyncMs = SLOW_MS
  const slowestMs = Math.max(...play(cluster, cluster.hosts, 'puts and deletes', 30).flat())
  t.true(slowestMs < SLOW_MS / 3, `${slowestMs} ms`)
})

test('buffered writes go on when all disks are slow', (t) => {
  const cluster = formed(3, 'buffered')
  for (const { disk } of cluster.hosts) disk.slowSyncMs = SLOW_MS
  const [latencies] = play(cluster, cluster.hosts, 'changes', 12)
  t.true(latencies![0]! >= SLOW_MS, 'each waits for a disk')
  t.true(latencies!.at(-1)! < 3 * SLOW_MS)
})
