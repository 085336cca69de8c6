/** A node with an empty directory, and no other node in its list. */
import test from 'ava'
import { limits } from '../../../../src/common/limits.js'
import type { SimHost } from '../../../generated/sim/host.js'
import { ScriptedCluster } from '../../../support/scripted/scripted-cluster.js'

/** Three members with the key `k`. The first has lost its disk, and has been down so long that the others dial it seldom. */
function withEmptiedFirst() {
  const cluster = ScriptedCluster.formed(3)
  const [n1, ...others] = cluster.hosts as [SimHost, ...SimHost[]]
  cluster.write(n1, 'put', 'k')
  cluster.kill([n1])
  n1.disk.wipe()
  cluster.wait(30_000)
  return { cluster, n1, others }
}

for (const [title, isListed] of [
  ['an emptied first node acknowledges nothing, and rejoins its cluster', false],
  ['an emptied node whose list names only itself acknowledges nothing, and rejoins its cluster', true],
] as const)
  test(title, (t) => {
    const { cluster, n1, others } = withEmptiedFirst()
    cluster.cut([n1], others)
    cluster.start([n1], isListed ? [n1] : [])
    for (let second = 0; second < 4; second++) {
      cluster.wait(1_000)
      t.is(cluster.has(n1, 'k', 1), 'NOT_READY')
      t.throws(() => cluster.write(n1, 'put', 'new', 1), { message: /NOT_READY/ })
    }
    cluster.cut([n1], others, false)
    cluster.settle()
    t.true(cluster.has(n1, 'k'))
    t.deepEqual(cluster.logged('cluster-given-up'), [])
  })

test('the wait for calls outlasts a dial that hangs and the pause after it', (t) => {
  t.true(limits.awaitCallersMs > limits.peerHandshakeMs + limits.peerRedialMs)
})

test('a node that nobody calls founds a cluster after its wait, and others join it', (t) => {
  const cluster = new ScriptedCluster(2, { isUnknown: false })
  const [n1, n2] = cluster.hosts as [SimHost, SimHost]
  cluster.start([n1], [])
  cluster.start([n2], [n1])
  cluster.wait(limits.awaitCallersMs - 100)
  t.regex(n1.node!.health().reasons.join(), /waits 11 s for members to call .* --new-cluster/)
  cluster.wait(600)
  t.true(n1.node!.health().ready)
  cluster.settle()
})

test('a restart begins the wait for calls again', (t) => {
  const cluster = new ScriptedCluster(1, { isUnknown: false })
  const n1 = cluster.hosts[0]!
  for (let start = 0; start < 2; start++) {
    cluster.kill(cluster.hosts)
    cluster.start([n1], [])
    cluster.wait(limits.awaitCallersMs - 100)
    t.is(cluster.has(n1, 'k', 1), 'NOT_READY')
  }
  cluster.settle()
})

test('a node does not wait with --new-cluster, or if no cluster can know it', (t) => {
  for (const options of [{ isUnknown: false, newCluster: true }, { isUnknown: true }]) {
    const cluster = new ScriptedCluster(1, options)
    cluster.start(cluster.hosts, [])
    cluster.wait(200)
    t.false(cluster.has(cluster.hosts[0]!, 'k', 1))
  }
})

test('a node that was called founds no cluster, even if its callers are gone', (t) => {
  const { cluster, n1, others } = withEmptiedFirst()
  cluster.filter(({ type }) => type === 'joinRequest')
  cluster.start([n1], [])
  cluster.wait(limits.peerRedialMs)
  cluster.kill(others)
  cluster.wait(3 * limits.awaitCallersMs)
  t.regex(n1.node!.health().reasons.join(), /waits for n[23] .*, which knows this node as a member/)
  cluster.filter()
  cluster.start(others)
  cluster.settle()
  t.true(cluster.has(n1, 'k'))
})

test('a node that other hosts cannot dial does not join, but starts as a member', (t) => {
  const cluster = ScriptedCluster.formed(3, {}, 2)
  const [n1, n2, n3] = cluster.hosts as [SimHost, SimHost, SimHost]
  cluster.options = { whyUnreachable: 'It listens on loopback.' }
  cluster.kill([n2])
  cluster.start([n2, n3])
  cluster.settle([n1, n2])
  t.deepEqual(cluster.ended, [{ kind: 'config', message: 'It listens on loopback.' }])
  t.is(n1.node!.cluster().members.length, 2)
})
