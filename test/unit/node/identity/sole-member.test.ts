/** A directory from a time when its node was the only member, on whole simulated clusters. */
import test from 'ava'
import { limits } from '../../../../src/common/limits.js'
import { increment } from '../../../generated/accidents/scene.js'
import type { SimHost } from '../../../generated/sim/host.js'
import { ScriptedCluster } from '../../../support/scripted/scripted-cluster.js'

type Three = readonly [SimHost, SimHost, SimHost]

/** n1 counts to 1 alone, and then to 6 with the others. It is reverted and down. */
function reverted(cluster = ScriptedCluster.formed(3, {}, 1), others = cluster.hosts.slice(1, 3)) {
  const [n1] = cluster.hosts as Three
  increment(cluster, n1, 'count')
  const image = n1.disk.snapshot()
  cluster.start(others, [n1])
  cluster.settle([n1, ...others])
  for (let left = 5; left > 0; left--) increment(cluster, n1, 'count')
  cluster.wait(2_500)
  n1.crash(false)
  n1.restore(image)
  return { cluster, n1, others }
}

/** Writes and deletes until the node has more commits and rounds of tombstone GC than the others have heard of. */
function workAlone(cluster: ScriptedCluster, host: SimHost): void {
  for (let round = 0; round < 40; round++) {
    cluster.write(host, 'put', 'alone')
    cluster.write(host, 'delete', 'alone')
    cluster.wait(500)
  }
  increment(cluster, host, 'count')
}

function msUntilReady(cluster: ScriptedCluster, host: SimHost, listed: readonly SimHost[]): number {
  const beganMs = cluster.timeline.nowMs
  host.crash(false)
  cluster.start([host], listed)
  cluster.until('ready', () => cluster.has(host, 'k') === false)
  return cluster.timeline.nowMs - beganMs
}

const worksAlone = test.macro((t, isListed: boolean) => {
  const { cluster, n1, others } = reverted()
  cluster.cut([n1], others)
  cluster.start([n1], isListed ? cluster.hosts : [])
  cluster.settle([n1])
  workAlone(cluster, n1)
  cluster.cut([n1], others, false)
  cluster.settle()
  cluster.wait(5_000)
  t.is(increment(cluster, others[0]!, 'count'), 7)
  t.deepEqual([cluster.setAside, cluster.unmerged], [['n1'], ['n1']])
  t.deepEqual(n1.node!.cluster().condition?.losses, [])
})

test('a snapshot of a single node is set aside, whatever it did alone (with --join)', worksAlone, true)
test('a snapshot of a single node is set aside, whatever it did alone (without --join)', worksAlone, false)

test('a snapshot of a single node that reaches its seeds serves nothing, and leaves no writes to merge', (t) => {
  const { cluster, n1 } = reverted()
  cluster.start([n1])
  cluster.settle()
  t.is(increment(cluster, n1, 'count'), 7)
  t.deepEqual([cluster.setAside, cluster.unmerged], [['n1'], []])
})

test('a snapshot of a cluster that had shrunk to one node is set aside too', (t) => {
  const shrunk = ScriptedCluster.formed(4, {}, 2)
  const [first] = shrunk.hosts as Three
  shrunk.ask(first, (node, deadlineMs, done) =>
    node.change({ kind: 'leave', member: 'n2', oneCopy: true, deadlineMs }, done),
  )
  shrunk.until('left', () => shrunk.ended.length > 0)
  shrunk.wait(limits.awaitFoundersMs)
  const { cluster, n1, others } = reverted(shrunk, shrunk.hosts.slice(2))
  cluster.cut([n1], others)
  cluster.start([n1], [])
  cluster.settle([n1])
  workAlone(cluster, n1)
  cluster.cut([n1], others, false)
  cluster.settle([n1, ...others])
  t.is(increment(cluster, others[0]!, 'count'), 7)
  t.deepEqual(cluster.unmerged, ['n1'])
})

test('a snapshot of a single node is kept if it is the last copy, and learns the members first', (t) => {
  const { cluster, n1 } = reverted(ScriptedCluster.formed(3, { n: 1 }, 1))
  cluster.start([n1])
  cluster.settle()
  t.deepEqual([cluster.setAside, cluster.logged('old-copy-kept')], [[], ['n1']])
  const { partitions, of } = n1.node!.cluster().condition!.losses![0]!
  t.true(partitions < of, 'only its own partitions are reported')
})

test('a real single node serves at once, and one with absent seeds after its wait', (t) => {
  const cluster = ScriptedCluster.formed(3, {}, 1)
  const [n1] = cluster.hosts as Three
  t.true(msUntilReady(cluster, n1, []) < 200)
  t.true(msUntilReady(cluster, n1, [n1]) < 200)
  const waitedMs = msUntilReady(cluster, n1, cluster.hosts)
  t.true(waitedMs >= limits.askSeedsMs && waitedMs < limits.askSeedsMs + 1_000, `${waitedMs} ms`)
})

test('a single node says what it waits for, and stops waiting when its seeds turn out to be new nodes', (t) => {
  const cluster = ScriptedCluster.formed(3, {}, 1)
  const [n1, n2, n3] = cluster.hosts as Three
  cluster.kill([n1])
  cluster.start([n1, n2])
  cluster.wait(500)
  t.regex(n1.node!.health().reasons.join(), /asks its --join addresses for others, for up to 5 s/)
  t.regex(n2.node!.health().reasons.join(), /does not know yet whether its cluster has other members/)
  cluster.start([n3])
  cluster.until('admitted', () => n2.state === 'up', 3_000)
  cluster.settle()
})
