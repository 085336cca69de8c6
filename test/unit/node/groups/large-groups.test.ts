/** What operators are told about a large group. */
import test from 'ava'
import { largeGroups } from '../../../../src/diagnostics/storage/groups.js'
import type { Planned } from '../../../../src/node/1-base/api/administration.js'
import { imposeLimits } from '../../../generated/sim/drawn-limits.js'
import { ScriptedCluster } from '../../../support/scripted/scripted-cluster.js'
import { keysOf, problemsOf, ScriptedBucket } from './grouped-cluster.js'

test.serial('anti-entropy reaches the end of a group that takes longer than an exchange may', (t) => {
  t.teardown(imposeLimits({ exchangeMs: 100, exchangeScanRows: 1, treeScanRows: 1 }))
  const cluster = ScriptedCluster.formed(2)
  const [orders, n1] = [new ScriptedBucket(cluster), cluster.hosts[0]!]
  orders.write(n1, keysOf('ann/', 100))
  cluster.filter(({ type }) => type === 'replicaWrite')
  cluster.write(n1, 'put', 'ann/last', 'one', { bucket: orders.bucket, sloppy: false })
  // No retry or hint outlives this.
  cluster.kill([n1])
  cluster.wait(100)
  cluster.filter()
  const copies = () =>
    cluster.hosts.filter(({ disk }) => disk.keys().some((key) => key.endsWith('ann/last'))).length
  t.is(copies(), 1)
  cluster.start([n1])
  cluster.wait(15_000)
  t.is(copies(), 2)
})

test.serial('the doctor names a large group, and a member without a copy counts it in a plan', (t) => {
  t.teardown(imposeLimits({ groupKeys: 20 }))
  const cluster = ScriptedCluster.formed(2, { n: 1 })
  const orders = new ScriptedBucket(cluster)
  const { owners, others } = orders.explain(cluster.hosts[0]!, 'ann/')
  const [owner, other] = [owners[0]!, others[0]!]
  orders.write(owner, keysOf('bo/', 20))
  for (const key of keysOf('ann/', 25))
    cluster.write(owner, 'put', key, 'all', { bucket: orders.bucket, value: Buffer.alloc(40_000) })
  cluster.wait(7_000)
  const [problem, ...more] = problemsOf(cluster, largeGroups)
  t.regex(
    problem!,
    RegExp(`^The group "ann/" of the bucket "orders@grouped" has about 25 keys .* on ${owner.name}`),
  )
  t.deepEqual(more, [])
  t.notRegex(problemsOf(cluster, largeGroups, false)[0]!, /ann|orders/)

  const megabytes = (asked: typeof owner, { name }: typeof owner) => {
    const { moves, members } = asked.node!.plan({ kind: 'leave', member: name }) as Planned
    const receivedBytes = Math.max(...members.map(({ receivesBytes = 0 }) => receivesBytes))
    return [moves[0]!.bytes!, receivedBytes].map((bytes) => (bytes / 1e6).toFixed(1))
  }
  t.deepEqual([...megabytes(other, owner), ...megabytes(owner, other)], ['1.0', '1.0', '0.0', '0.0'])

  orders.write(owner, keysOf('ann/', 25), 'delete')
  cluster.until('no longer named', () => problemsOf(cluster, largeGroups).length === 0)
  cluster.wait(3_000)
  t.deepEqual(megabytes(other, owner), ['0.0', '0.0'])
})
