/** The readiness probe of Kubernetes. `npm run part -- verdicts --probes` draws fresh states. */
import test from 'ava'
import type { SimHost } from '../../../generated/sim/host.js'
import { trickle } from '../../../generated/verdicts/calls.js'
import { judgeProbes, judgeService } from '../../../generated/verdicts/probes.js'
import { FLOOR_BYTES, stop } from '../../../generated/verdicts/states.js'
import { sized } from '../../../support/full-run.js'
import { ScriptedCluster } from '../../../support/scripted/scripted-cluster.js'

const OPTIONS = { partitions: 4, minFreeBytes: FLOOR_BYTES }

function podsOf(size: number) {
  const cluster = ScriptedCluster.formed(size, OPTIONS)
  cluster.wait(2_000)
  const failingAfter = (ms: number) => {
    cluster.wait(ms)
    return cluster.hosts.flatMap(({ name, node }) => (node?.unsettled(true).length === 0 ? [] : name))
  }
  return { cluster, failingAfter, hosts: cluster.hosts as [SimHost, SimHost, SimHost, ...SimHost[]] }
}

function fill(...hosts: SimHost[]): void {
  for (const { disk } of hosts) disk.sizeBytes = FLOOR_BYTES
}

test('a full disk fails the readiness probe and no other check, and the log says so', (t) => {
  const { cluster, failingAfter, hosts } = podsOf(3)
  const { disk, node } = hosts[2]
  const { sizeBytes } = disk
  fill(hosts[2])
  t.deepEqual(failingAfter(3_000), ['n3'])
  t.deepEqual([node!.unsettled(), node!.health().ready], [[], true])
  cluster.wait(5_000)
  t.regex(JSON.stringify(cluster.linesOf('condition-began')), /out-of-service[^}]*its disk takes no rows/)
  disk.sizeBytes = sizeBytes
  t.deepEqual(failingAfter(40_000), [])
})

test('at most two full disks fail the readiness probe, and none once all are full', (t) => {
  const { failingAfter, hosts } = podsOf(5)
  const counts = hosts.map((host) => {
    fill(host)
    return failingAfter(3_000).length
  })
  t.deepEqual(counts, [1, 2, 2, 2, 0])
})

test('the last settled member passes the readiness probe with a full disk', (t) => {
  const { cluster, failingAfter, hosts } = podsOf(3)
  fill(hosts[2])
  for (const host of hosts.slice(0, 2)) host.disk.slowSyncMs = 600_000
  for (const turn of [0, 1]) trickle(cluster, turn)
  t.deepEqual(failingAfter(15_000), ['n1', 'n2'])
})

test('all processes of a member fail the readiness probe if one of them is sick', (t) => {
  const { cluster, failingAfter, hosts } = podsOf(3)
  const [members, core] = [[...hosts], cluster.makeCore(hosts[2], 2)]
  stop(cluster, hosts[2])
  hosts[2].useCores(2)
  cluster.start([hosts[2]], members)
  cluster.wait(3_000)
  cluster.start([core], members)
  cluster.settle([...members, core])
  t.deepEqual(failingAfter(3_000), [])
  fill(core)
  t.deepEqual(failingAfter(3_000), ['n3'])
  t.deepEqual(core.node!.unsettled(true), ['its disk takes no rows'])
})

test('a cut link fails the readiness probe at both ends, and a dead member at no other', (t) => {
  const { cluster, failingAfter, hosts } = podsOf(3)
  cluster.cut([hosts[1]], [hosts[2]])
  t.deepEqual(failingAfter(6_000), ['n2', 'n3'])
  cluster.kill([hosts[2]])
  t.deepEqual(failingAfter(6_000), ['n3'])
})

test('a sick member that alone links two others cannot be evicted', (t) => {
  const { cluster, failingAfter, hosts } = podsOf(3)
  fill(hosts[0])
  cluster.cut([hosts[1]], [hosts[2]])
  t.regex(failingAfter(6_000).join(), /^n1,n[23]$/)
})

test('one member of each half of a split cluster fails the readiness probe', (t) => {
  const { cluster, failingAfter, hosts } = podsOf(4)
  cluster.cut(hosts.slice(0, 2), hosts.slice(2))
  t.regex(failingAfter(6_000).join(), /^n[12],n[34]$/)
})

test('in a rollout, a new pod is not ready until it reaches the one before', (t) => {
  const { cluster, failingAfter, hosts } = podsOf(3)
  const [, second, third] = hosts
  stop(cluster, third)
  cluster.start([third])
  t.deepEqual(failingAfter(3_000), [])
  stop(cluster, second)
  cluster.cut([second], [third])
  cluster.start([second])
  for (let ms = 0; ms < 30_000; ms += 100) t.is(failingAfter(100)[0], 'n2')
  t.deepEqual(failingAfter(0), ['n2'])
  cluster.cut([second], [third], false)
  t.deepEqual(failingAfter(15_000), [])
})

test('after a cold start, the readiness probe does not wait for a member that none reaches', (t) => {
  const { cluster, failingAfter, hosts } = podsOf(3)
  cluster.kill(hosts)
  cluster.start(hosts.slice(0, 2))
  t.deepEqual(failingAfter(8_000), ['n3'])
})

/** In these, a probe that only asks whether its member is settled allows a harmful eviction. */
const FOUND = [6, 27, 42]
/** A link that flaps beside a slow disk. */
const FLAPPING = 9

for (const seed of new Set([...FOUND, FLAPPING, ...Array.from({ length: sized(1, 100) }, (_, at) => at + 1)]))
  test.serial(`the chart's probes allow no harmful eviction in state ${seed}`, async (t) => {
    const { story, errors } = await judgeProbes(seed)
    t.deepEqual(errors, [], story.join('; '))
  })

/** In these, a pod left the service. The pattern shows that the seed still draws that state. */
const LEFT = [
  [1, /power cuts/],
  [22, /fill up in turn; all restart at once/],
  [31, /backlogs of hints/],
  [35, /disk hiccups/],
  [58, /slow links 700/],
] as const

for (const [seed, fault] of [
  ...LEFT,
  ...Array.from({ length: sized(0, 100) }, (_, at) => [100 + at, /./] as const),
])
  test.serial(`all pods stay in service in harmless state ${seed}`, async (t) => {
    const { story, errors } = await judgeService(seed)
    t.regex(story.join('; '), fault)
    t.deepEqual(errors, [], story.join('; '))
  })
