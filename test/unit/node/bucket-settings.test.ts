/** Changes of a bucket's properties that keep the others. */
import test from 'ava'
import type { BucketRequest, BucketSet } from '../../../src/node/1-base/api/administration.js'
import type { SimHost } from '../../generated/sim/host.js'
import { BUCKET, ScriptedCluster } from '../../support/scripted/scripted-cluster.js'

type Change = Pick<BucketRequest, 'properties' | 'kept'>

const FIRST: Change = { properties: { r: 'local', newest: true, ttlMs: 300_000 } }
const STRICT: Change = { properties: { sloppy: false }, kept: ['r', 'w', 'ttlMs'] }
const BOTH = { r: 'local', w: 'quorum', sloppy: false, ttlMs: 300_000 }

function set(cluster: ScriptedCluster, host: SimHost, change: Change) {
  return cluster.ask<BucketSet>(host, (node, deadlineMs, done) =>
    node.setBucket({ bucket: BUCKET, ...change, deadlineMs }, done),
  )
}

test('a change of a bucket keeps what an earlier one has set, also before that is on the disk', (t) => {
  const cluster = ScriptedCluster.formed(3)
  cluster.ask<BucketSet>(cluster.hosts[0]!, (node, deadlineMs, done) => {
    node.setBucket({ bucket: BUCKET, ...FIRST, deadlineMs }, () => {})
    node.setBucket({ bucket: BUCKET, ...STRICT, deadlineMs }, done)
  })
  cluster.wait(5_000)
  for (const { node } of cluster.hosts) t.deepEqual<unknown, unknown>(node!.bucket(BUCKET), BOTH)
})

test('a change of a bucket is answered once a member that lags has it too', (t) => {
  const cluster = ScriptedCluster.formed(5)
  const [first, last] = [cluster.hosts[0]!, cluster.hosts[4]!]
  last.disk.slowMs = 200
  t.like(set(cluster, first, FIRST), { status: 'ok', warning: undefined })
  for (const { node } of cluster.hosts) t.is(node!.bucket(BUCKET)?.ttlMs, 300_000)
  t.is(set(cluster, last, STRICT).status, 'ok')
  for (const { node } of cluster.hosts) t.deepEqual<unknown, unknown>(node!.bucket(BUCKET), BOTH)
})

test('a member that stands still does not fail a change of a bucket', (t) => {
  const cluster = ScriptedCluster.formed(3)
  cluster.hosts[2]!.pause()
  t.like(set(cluster, cluster.hosts[0]!, FIRST), { status: 'ok', warning: undefined })
})

test('a node that is cut off keeps no properties of a bucket, since it may know only old ones', (t) => {
  const cluster = ScriptedCluster.formed(3)
  const [alone, ...others] = cluster.hosts as [SimHost, SimHost, SimHost]
  cluster.kill([alone])
  t.is(set(cluster, others[0], FIRST).status, 'ok')
  cluster.kill(others)
  cluster.start([alone])
  cluster.wait(30_000)
  t.like(set(cluster, alone, STRICT), { code: 'NOT_READY' })
  cluster.start(others)
  cluster.wait(30_000)
  t.is(set(cluster, alone, STRICT).status, 'ok')
  t.deepEqual<unknown, unknown>(alone.node!.bucket(BUCKET), BOTH)

  cluster.kill(others)
  cluster.wait(30_000)
  t.like(set(cluster, alone, STRICT), { code: 'NOT_READY' })
  t.is(set(cluster, alone, { properties: { w: 1 } }).status, 'ok')
})
