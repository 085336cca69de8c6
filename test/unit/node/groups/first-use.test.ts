/** The first use of groups, and the buckets that earlier releases have stored under a grouped name. */
import { mock } from 'node:test'
import test from 'ava'
import { ungroupedBuckets } from '../../../../src/diagnostics/storage/groups.js'
import { makeRowKey } from '../../../../src/kernel/index.js'
import type { Explained, Restored } from '../../../../src/node/1-base/api/administration.js'
import { GroupsFirstUse } from '../../../../src/node/3-cluster/groups/first-use.js'
import { SPEAKS } from '../../../../src/wire/versions.js'
import { imposeLimits } from '../../../generated/sim/drawn-limits.js'
import type { SimHost } from '../../../generated/sim/host.js'
import { ScriptedCluster } from '../../../support/scripted/scripted-cluster.js'
import { keysOf, problemsOf, ScriptedBucket } from './grouped-cluster.js'

const EARLIER = { speaks: { ...SPEAKS, wire: { min: 2, max: 15 } } }
const KEYS = keysOf('ann/')

/** Writes as a release before 0.6.0, which holds no write and places each key by itself. */
function writeUngrouped(bucket: ScriptedBucket, host: SimHost, keys: readonly string[]): void {
  const mustHold = mock.method(GroupsFirstUse.prototype, 'mustHold', () => false)
  bucket.write(host, keys)
  mustHold.mock.restore()
}

function formed(options = {}) {
  const cluster = ScriptedCluster.formed(3, options)
  const restart = (hosts: readonly SimHost[], options = {}) => {
    cluster.options = options
    cluster.kill(hosts)
    cluster.start(hosts)
    cluster.wait(3_000)
  }
  const [n1, n2, n3] = cluster.hosts as [SimHost, SimHost, SimHost]
  const [old, fresh] = [new ScriptedBucket(cluster, 'old@grouped'), new ScriptedBucket(cluster)]
  return { cluster, restart, n1, n2, n3, old, fresh }
}

test('the first grouped write of a new cluster needs a majority', (t) => {
  const { cluster, restart, n1, n2, n3, fresh } = formed()
  cluster.kill([n2, n3])
  cluster.wait(1_000)
  t.throws(() => cluster.write(n1, 'put', 'ann/1', 'one', { bucket: fresh.bucket }), {
    message: /QUORUM_UNMET/,
  })
  restart([n2])
  fresh.write(n1, KEYS)
  t.deepEqual(fresh.list(n2, 'ann/'), KEYS)
})

test('a bucket of an earlier release stays whole and writable, and new ones are grouped', (t) => {
  const { cluster, restart, n1, n2, n3, old, fresh } = formed(EARLIER)
  writeUngrouped(old, n1, KEYS)
  restart(cluster.hosts)
  const watches = [fresh.watch(n2, 'ann/'), fresh.watch(n2, 'ann/1', { exact: true })]
  cluster.kill([n3])
  for (const watch of watches) watch.take()
  old.write(n1, ['ann/2'])
  t.throws(() => fresh.write(n1, ['ann/1']), { message: /QUORUM_UNMET/ })
  restart([n3])
  fresh.write(n1, ['ann/1'])
  for (const watch of watches) t.true(watch.take().includes('ann/1'))
  for (const host of cluster.hosts) {
    t.deepEqual([old.explain(host, 'ann/1').group, fresh.explain(host, 'ann/1').group], [undefined, 'ann/'])
    t.deepEqual(old.list(host, 'ann/', { values: true }), [...KEYS, 'ann/2'])
  }
  t.regex(problemsOf(cluster, ungroupedBuckets).join(), /^Groups are off for the bucket "old@grouped", first/)
  old.write(n1, [...KEYS, 'ann/2'], 'delete')
  cluster.wait(1_000)
  t.deepEqual(problemsOf(cluster, ungroupedBuckets), [])
})

test('the first grouped write of an upgraded cluster needs every member, since any may have old rows', (t) => {
  const { cluster, restart, n1, n3, fresh } = formed(EARLIER)
  restart(cluster.hosts)
  cluster.kill([n3])
  t.throws(() => fresh.write(n1, ['ann/1']), { message: /QUORUM_UNMET/ })
})

test('an old bucket is writable while a member that last ran an earlier release is down', (t) => {
  const { cluster, restart, n1, n2, n3, old, fresh } = formed(EARLIER)
  writeUngrouped(old, n1, KEYS)
  cluster.kill([n3])
  restart([n1, n2])
  old.write(n1, ['ann/2'])
  t.deepEqual(old.list(n2, 'ann/'), [...KEYS, 'ann/2'])
  t.throws(() => fresh.write(n1, ['ann/1']), { message: /QUORUM_UNMET/ })
  restart([n3])
  fresh.write(n1, ['ann/1'])
  t.deepEqual(old.list(n3, 'ann/'), [...KEYS, 'ann/2'])
})

test('an old bucket is found if only a hint has it', (t) => {
  const { cluster, restart, n1, old, fresh } = formed({ ...EARLIER, n: 1 })
  const { owners, others } = old.explain(n1, 'ann/1')
  cluster.kill(owners)
  cluster.wait(5_000)
  writeUngrouped(old, others[0]!, ['ann/1'])
  cluster.filter((message) => 'rowKey' in message && Buffer.from(message.rowKey).includes(old.bucket))
  restart(cluster.hosts)
  fresh.write(n1, ['ann/1'])
  t.deepEqual(old.list(n1), [])
  cluster.filter()
  cluster.until('delivered', () => others.every(({ node }) => node!.cluster().pendingHints === 0))
  t.deepEqual(old.list(n1, 'ann/'), ['ann/1'])
})

test.serial('no bucket is grouped if the old ones are too many to name', (t) => {
  t.teardown(imposeLimits({ ungroupedBuckets: 1 }))
  const { cluster, restart, n1, fresh } = formed(EARLIER)
  const buckets = [...'abc'].map((name) => new ScriptedBucket(cluster, `${name.repeat(247)}@grouped`))
  for (const bucket of buckets) writeUngrouped(bucket, n1, ['ann/1'])
  restart(cluster.hosts)
  fresh.write(n1, ['ann/1'])
  t.is(fresh.explain(n1, 'ann/1').group, undefined)
  t.regex(problemsOf(cluster, ungroupedBuckets, false).join(), /too many buckets/)
  for (const bucket of buckets) t.deepEqual(bucket.list(n1), ['ann/1'])
})

test('a restore groups the rows that an earlier release has backed up', (t) => {
  const { cluster, n1, n2, fresh } = formed()
  cluster.write(n1, 'put', 'k')
  const { replicas } = cluster.ask<Explained>(n1, (node, deadlineMs, done) =>
    node.explain({ bucket: Buffer.from('b'), key: Buffer.from('k'), deadlineMs }, done),
  ) as Explained
  const rows = KEYS.map((key) => makeRowKey(fresh.bucket, Buffer.from(key), false))
    .sort(Buffer.compare)
    .map((rowKey) => ({ rowKey, object: replicas[0]!.object! }))
  const restored = cluster.ask<Restored>(n1, (node, deadlineMs, done) =>
    node.restore({ member: n2.node!.nodeId, rows, mark: undefined, allowReaped: true, deadlineMs }, done),
  )
  t.like(restored, { written: KEYS.length })
  t.deepEqual(fresh.list(n1, 'ann/'), KEYS)
})
