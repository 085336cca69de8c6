/** Work for a request ends with its deadline, on every member. */
import { mock } from 'node:test'
import test, { type ExecutionContext } from 'ava'
import { limits } from '../../../../src/common/limits.js'
import type { Listed } from '../../../../src/node/1-base/api/requests.js'
import { StorageGuard } from '../../../../src/node/1-base/storage/index.js'
import { SimEngine } from '../../../generated/sim/engine.js'
import type { SimHost } from '../../../generated/sim/host.js'
import { BUCKET, ScriptedCluster } from '../../../support/scripted/scripted-cluster.js'

const KEYS = Array.from({ length: 200 }, (_, at) => `k${1_000 + at}`)
const RANGE = { bucket: BUCKET, prefix: Buffer.alloc(0), after: undefined, limit: 1_000 }
const DISK_MS = 100

/** Three members with the keys, on slow disks. */
function slowCluster(t: ExecutionContext) {
  t.teardown(() => mock.reset())
  // Health probes read slow disks too, but not for a request.
  mock.method(StorageGuard.prototype, 'probeRead', () => {})
  const cluster = ScriptedCluster.formed(3, { exchangeEveryMs: 3_600_000 })
  const [host] = cluster.hosts as [SimHost]
  for (const key of KEYS) cluster.write(host, 'put', key)
  cluster.wait(5_000)
  for (const { disk } of cluster.hosts) disk.slowMs = DISK_MS

  /** Begins many requests, and counts the members' disk reads after the deadline. */
  const readsAfter = (begin: (key: Buffer, deadlineMs: number) => void): number => {
    const deadlineMs = host.clock.monotonicMs() + 3 * DISK_MS
    for (const key of KEYS) host.process!.enter('request', () => begin(Buffer.from(key), deadlineMs))
    cluster.wait(6 * DISK_MS)
    const reads = [mock.method(SimEngine.prototype, 'getMany'), mock.method(SimEngine.prototype, 'scan')]
    cluster.wait(20 * DISK_MS)
    const count = reads.reduce((sum, read) => sum + read.mock.callCount(), 0)
    for (const read of reads) read.mock.restore()
    return count
  }
  return { cluster, host, readsAfter }
}

test.serial('listings of keys and buckets read nothing after their deadline', (t) => {
  const { host, readsAfter } = slowCluster(t)
  t.is(
    readsAfter((_, deadlineMs) => host.node!.list({ ...RANGE, deadlineMs }, () => {})),
    0,
  )
  const names = { from: Buffer.from('a'), to: Buffer.from('z'), limit: 10 }
  t.is(
    readsAfter((_, deadlineMs) => host.node!.bucketNames({ ...names, deadlineMs }, () => {})),
    0,
  )
})

test.serial('gets that wait for the disk are dropped at their deadline', (t) => {
  const { host, readsAfter } = slowCluster(t)
  const { storageLookupRows } = limits
  t.teardown(() => void Object.assign(limits, { storageLookupRows }))
  Object.assign(limits, { storageLookupRows: 1 })
  t.is(
    readsAfter((key, deadlineMs) => host.node!.get({ bucket: BUCKET, key, deadlineMs }, () => {})),
    0,
  )
})

test.serial('a listing that cannot fill its page in time returns shorter ones, and misses no key', (t) => {
  const { cluster, host } = slowCluster(t)
  const pages: Listed[] = []
  do {
    const request = {
      ...RANGE,
      after: pages.at(-1)?.next,
      deadlineMs: host.clock.monotonicMs() + 5 * DISK_MS,
    }
    const page = cluster.ask<Listed>(host, (node, _, done) => node.list(request, done))
    if (page.status === 'error') return t.fail(page.code)
    pages.push(page)
  } while (!pages.at(-1)!.done)
  t.true(pages.length > 1)
  t.deepEqual(
    pages.flatMap(({ keys }) => keys.map((key) => `${Buffer.from(key)}`)),
    KEYS,
  )
})

test.serial('a listing that the members refuse for its ring asks again after growing pauses', (t) => {
  const world = ScriptedCluster.formed(3)
  const [asker, other] = world.hosts as [SimHost, SimHost]
  let rounds = 0
  world.filter((message, _, to, send) => {
    if (message.type !== 'listKeys') return false
    if (to === other) rounds++
    Object.assign(message, { ring: { high: 1, low: 1 } })
    send()
    return true
  })
  const page = world.ask<Listed>(asker, (node, deadlineMs, done) => node.list({ ...RANGE, deadlineMs }, done))
  t.like(page, { code: 'TIMEOUT' })
  t.true(rounds > 5 && rounds < 25, `${rounds} rounds`)
})
