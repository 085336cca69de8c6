/** The count of buckets, on simulated clusters. */
import test from 'ava'
import { ByteReader, ByteWriter } from '../../../../src/formats/bytes.js'
import { applyWrite, makeRowKey } from '../../../../src/kernel/index.js'
import type { Usage } from '../../../../src/node/1-base/api/administration.js'
import { BucketTally, largestBuckets } from '../../../../src/protocol/replica/bucket-tally.js'
import { NO_ATTRIBUTES, ScriptedCluster } from '../../../support/scripted/scripted-cluster.js'
import { write } from './writes.js'

function usage(cluster: ScriptedCluster): Usage {
  return cluster.ask<Usage>(cluster.hosts[0]!, (node, deadlineMs, done) =>
    node.usage({ deadlineMs }, done),
  ) as Usage
}

const FILES = { name: 'files', keys: 2, bytes: 60_000 }
const SMALL = { name: 'small', keys: 600, bytes: 6_000 }

function fill(cluster: ScriptedCluster): ScriptedCluster {
  for (let key = 0; key < FILES.keys; key++) write(cluster, `files/${key}`, 'x'.repeat(30_000))
  for (let key = 0; key < SMALL.keys; key++) write(cluster, `small/${key}`, '0123456789')
  cluster.wait(500)
  return cluster
}

test('usage counts one copy: exactly at rest, and closely during a join or with a member down', (t) => {
  const cluster = fill(ScriptedCluster.formed(5, {}, 4))
  const isClose = () => {
    const [files, small] = usage(cluster).buckets
    t.deepEqual(files, FILES)
    t.true(Math.abs(small!.keys - SMALL.keys) < 30, `${small!.keys} keys`)
  }
  t.like(usage(cluster), { buckets: [FILES, SMALL], coverage: 1, hasMore: false })
  cluster.start([cluster.hosts[4]!])
  for (let step = 0; step < 40; step++, cluster.wait(100)) isClose()
  cluster.settle()
  cluster.kill([cluster.hosts[1]!])
  isClose()
  cluster.wait(10_000)
  isClose()
  t.deepEqual(usage(cluster).members[1], { name: 'n2', bytes: null, freeBytes: null, problem: 'n2 is down' })
})

test('usage leaves out deleted, replaced and expired values before they leave the disk', (t) => {
  const cluster = ScriptedCluster.formed(1, { gcEveryMs: 0 })
  for (const path of ['a/deleted', 'a/replaced', 'gone/k']) write(cluster, path, 'first value')
  for (const path of ['a/deleted', 'gone/k']) write(cluster, path, undefined)
  write(cluster, 'a/replaced', 'new')
  write(cluster, 'a/expires', 'soon', { expiryMs: Math.ceil(cluster.hosts[0]!.clock.wallMs()) + 5_000 })
  t.deepEqual(usage(cluster).buckets, [{ name: 'a', keys: 2, bytes: 7 }])
  cluster.wait(21_000)
  t.deepEqual(usage(cluster).buckets, [{ name: 'a', keys: 1, bytes: 3 }])
})

test('rows are counted again after a crash, beside writes', (t) => {
  const cluster = fill(ScriptedCluster.formed(1))
  cluster.kill(cluster.hosts)
  cluster.hosts[0]!.disk.slowMs = 40
  cluster.start(cluster.hosts)
  cluster.settle()
  for (let key = 0; key < 100; key++) write(cluster, `small/${key}`, undefined)
  t.like(usage(cluster), { buckets: [FILES, { keys: 500, bytes: 5_000 }], coverage: 1 })
})

test('BucketTally finds a large bucket that comes after 100,000 small ones, also once saved', (t) => {
  const [out, none] = [Buffer.alloc(1_000), NO_ATTRIBUTES]
  const value = { value: Buffer.alloc(100), attributes: none, operation: none, wallMs: 1 }
  const put = { ...value, tombstone: false, operationIsClients: false, incomplete: false }
  const row = out.subarray(
    0,
    applyWrite(none, Buffer.alloc(14, 1), none, put, { maxSiblings: 9, maxBytes: 999 }, out),
  )
  const tally = new BucketTally()
  const count = (sign: 1 | -1) => {
    for (let at = 0; at < 101_000; at++)
      tally.count(
        makeRowKey(Buffer.from(at < 100_000 ? `user-${at}` : 'late'), Buffer.from(`${at}`)),
        row,
        sign,
        0,
      )
  }
  count(1)
  const writer = new ByteWriter(1024)
  tally.encode(writer)
  const buckets = BucketTally.decode(new ByteReader(writer.take())).buckets(0)
  const [largest] = largestBuckets(buckets, 20)
  t.true(buckets.length < 40_000)
  t.true(largest!.name === 'late' && Math.abs(largest!.bytes - 100_000) < 3_000, JSON.stringify(largest))
  count(-1)
  t.deepEqual([tally.buckets(0), tally.hasOverflowed], [[], false])
})
