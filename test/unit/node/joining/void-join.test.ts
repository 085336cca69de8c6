/** A sponsor records a join, dies before anyone has heard of it, and is removed. That makes the join void. */
import test from 'ava'
import { ScriptedCluster } from '../../../support/scripted/scripted-cluster.js'

test('a node renews a join that is already void when it is let in', (t) => {
  const cluster = ScriptedCluster.formed(5, { partitions: 8 }, 4)
  const [sponsor, joiner] = [cluster.hosts[0]!, cluster.hosts[4]!]
  const others = cluster.hosts.slice(1, 4)
  cluster.write(sponsor, 'put', 'k')
  cluster.filter(({ type }, from, to) =>
    from === sponsor ? /^gossip|joinAnswer/.test(type) : type === 'joinRequest' && to !== sponsor,
  )
  cluster.cut([joiner], others)
  cluster.start([joiner])
  cluster.until('recorded', () => sponsor.node!.ring().members.length === 5)
  cluster.kill([sponsor])
  cluster.filter(({ type }) => type === 'joinRequest')
  cluster.wait(4_000)
  const removal = cluster.ask(others[0]!, (node, deadlineMs, done) =>
    node.change({ kind: 'remove', member: sponsor.name, force: true, deadlineMs }, done),
  )
  t.like(removal, { status: 'ok' })
  // It tells the others of the join while it saves its removal.
  sponsor.disk.slowSyncMs = 1_500
  cluster.start([sponsor])
  cluster.until('heard', () => others[0]!.node!.cluster().members.length === 5)
  cluster.wait(10_000)
  cluster.filter()
  cluster.cut([joiner], others, false)
  cluster.settle([...others, joiner])
  t.deepEqual(cluster.logged('join-renewed'), [joiner.name])
  cluster.until('placed', () => others.every(({ node }) => node!.ring().members.length === 4))
  t.true(cluster.has(joiner, 'k'))
})
