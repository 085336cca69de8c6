/** Listings, the list of buckets, watches and the removal of expired values in scripted clusters, with members away. */
import test from 'ava'
import { limits } from '../../../../src/common/limits.js'
import { decodeObject } from '../../../../src/kernel/index.js'
import type {
  BucketsFound,
  Listed,
  ListRequest,
  WriteRequest,
  Written,
} from '../../../../src/node/1-base/api/requests.js'
import { Patience } from '../../../../src/protocol/tombstone-gc/attendance.js'
import type { SimHost } from '../../../generated/sim/host.js'
import { BUCKET, NO_ATTRIBUTES, ScriptedCluster } from '../../../support/scripted/scripted-cluster.js'

const NOTHING = new Uint8Array(0)
const KEYS = Array.from({ length: 30 }, (_, at) => `k${100 + at}`)

/** The keys of a page, with `=` and their values if it has any, or why it has failed. */
function list(cluster: ScriptedCluster, host: SimHost, more: Partial<ListRequest> = {}): string[] | string {
  const request = { bucket: BUCKET, prefix: NOTHING, after: undefined, limit: 100, ...more }
  const page = cluster.ask<Listed>(host, (node, deadlineMs, done) =>
    node.list({ ...request, deadlineMs }, done),
  )
  if (page.status === 'error') return page.code === 'BAD_PARAM' ? page.message! : page.code
  const valueAt = (at: number) => Buffer.from(decodeObject(page.objects![at]!).siblings[0]!.value)
  return page.keys.map((key, at) => `${Buffer.from(key)}${page.objects ? `=${valueAt(at)}` : ''}`)
}

function buckets(cluster: ScriptedCluster, host: SimHost): string[] | string {
  const range = { from: NOTHING, to: Uint8Array.of(255), limit: 100 }
  const found = cluster.ask<BucketsFound>(host, (node, deadlineMs, done) =>
    node.bucketNames({ ...range, deadlineMs }, done),
  )
  if (found.status === 'error') return found.code
  return found.names.map((name) => `${Buffer.from(name)}${found.live?.has(name) ? '' : '?'}`)
}

function write(cluster: ScriptedCluster, host: SimHost, key: string, more: Partial<WriteRequest>): void {
  const request = {
    ...({
      bucket: BUCKET,
      key: Buffer.from(key),
      kind: 'replace',
      value: Buffer.from(key),
      attributes: NO_ATTRIBUTES,
    } as const),
    ...{
      context: undefined,
      operation: undefined,
      preferred: '',
      returnObject: false,
      wallMs: host.timeMs(),
    },
    ...more,
  }
  const outcome = cluster.ask<Written>(host, (node, deadlineMs, done) =>
    node.write({ ...request, deadlineMs }, done),
  )
  if (outcome.status === 'error') throw new Error(`${key}: ${outcome.code}`)
}

function filled(cluster: ScriptedCluster): SimHost {
  const [first] = cluster.hosts as [SimHost]
  for (const key of KEYS) cluster.write(first, 'put', key)
  return first
}

test('listings, the list of buckets and watches go on without a zone, also if that is most members', (t) => {
  const cluster = ScriptedCluster.inSites('abcccc', 1)
  const n1 = filled(cluster)
  cluster.kill(cluster.site('c'))
  cluster.wait(5_000)
  t.deepEqual(list(cluster, n1), KEYS)
  t.deepEqual(list(cluster, n1, { reverse: true, values: true, limit: 2 }), ['k129=k129', 'k128=k128'])
  t.deepEqual(buckets(cluster, n1), ['b'])

  const events: string[] = []
  n1.process!.enter('watch', () => {
    const pull = () => {
      if (watch.status === 'ok')
        for (let event = watch.next(); event; event = watch.next()) events.push(event.type)
    }
    const request = { bucket: BUCKET, prefix: NOTHING, exact: false, initial: true, cursor: undefined }
    const watch = n1.node!.watch(request, pull)
    pull()
  })
  cluster.wait(30_000)
  t.is(events.filter((type) => type === 'change').length, KEYS.length)
  t.true(events.includes('ready'))
  t.false(events.includes('isolated'))

  cluster.kill(cluster.site('b'))
  cluster.wait(5_000)
  t.deepEqual([list(cluster, n1), buckets(cluster, n1)], ['QUORUM_UNMET', 'QUORUM_UNMET'])
  t.deepEqual(list(cluster, n1, { r: 'one' }), KEYS)
})

test('a listing at local waits for no other site, and goes on when its site is cut off', (t) => {
  const cluster = ScriptedCluster.inSites('aaabbb', 200, { n: 4 })
  const n1 = filled(cluster)
  const beganMs = cluster.timeline.nowMs
  t.deepEqual(
    list(cluster, n1, { r: 'local', values: true }),
    KEYS.map((key) => `${key}=${key}`),
  )
  t.true(cluster.timeline.nowMs - beganMs < 100)
  cluster.cut(cluster.site('a'), cluster.site('b'))
  cluster.wait(5_000)
  write(cluster, n1, 'new', { w: 'local' })
  t.deepEqual(list(cluster, n1, { r: 'local' }), [...KEYS, 'new'])
  t.is(list(cluster, n1), 'QUORUM_UNMET')
})

function setLocal(cluster: ScriptedCluster, host: SimHost): void {
  cluster.ask(host, (node, deadlineMs, done) =>
    node.setBucket({ bucket: BUCKET, properties: { r: 'local', w: 'local' }, deadlineMs }, done),
  )
}

test('a listing at local goes on while a node of its site is down, with keys that only the site has', (t) => {
  const cluster = ScriptedCluster.inSites('aaabbb', 20, { n: 4, exchangeEveryMs: 0 })
  const n1 = filled(cluster)
  setLocal(cluster, n1)
  cluster.filter(({ type }, _, to) => type === 'replicaWrite' && cluster.site('b').includes(to))
  const own = KEYS.map((key) => `own ${key}`)
  for (const key of own) write(cluster, n1, key, {})
  cluster.kill([cluster.site('a')[1]!])
  t.deepEqual(list(cluster, n1), [...KEYS, ...own])
  t.deepEqual(
    list(cluster, n1, { r: 'local', values: true }),
    [...KEYS, ...own].map((key) => `${key}=${key}`),
  )
})

test("without the site's only copy, a listing goes on unless it names local itself", (t) => {
  const cluster = ScriptedCluster.inSites('aabbcc', 1, { exchangeEveryMs: 0 })
  const n1 = filled(cluster)
  setLocal(cluster, n1)
  cluster.kill([cluster.site('a')[1]!])
  t.deepEqual(list(cluster, n1), KEYS)
  t.is(list(cluster, n1, { r: 'local' }), 'QUORUM_UNMET')
})

test('pages include values, also with a member down, and never from a stale owner', (t) => {
  const cluster = ScriptedCluster.formed(5, { exchangeEveryMs: 0 })
  const n1 = filled(cluster)
  const readsOf = (shown: string) => {
    let reads = 0
    cluster.filter(({ type }) => {
      if (type === 'replicaRead' || type === 'forwardRead') reads++
      return false
    })
    t.deepEqual(
      list(cluster, n1, { values: true }),
      KEYS.map((key) => `${key}=${shown || key}`),
    )
    return reads
  }
  t.is(readsOf(''), 0)
  cluster.kill([cluster.hosts[4]!])
  cluster.wait(5_000)
  t.is(readsOf(''), 0)

  cluster.start([cluster.hosts[4]!])
  cluster.settle()
  // n1 misses the writes of its keys, and is the one to give their values.
  cluster.filter(({ type }, _, to) => to === n1 && type === 'replicaWrite')
  for (const key of KEYS) write(cluster, cluster.hosts[1]!, key, { value: Buffer.from('new'), w: 'quorum' })
  t.true(readsOf('new') > 0)
})

test('large pages that wait for a slow member are bounded, and small ones go on', (t) => {
  const cluster = ScriptedCluster.formed(3, { exchangeEveryMs: 0 })
  const [n1, , n3] = cluster.hosts as [SimHost, SimHost, SimHost]
  for (let at = 0; at < 60; at++) write(cluster, n1, `k${at}`, { value: Buffer.alloc(60_000), w: 'all' })
  write(cluster, n1, 'small', { w: 'all' })
  const late: (() => void)[] = []
  cluster.filter(({ type }, from, _, send) => type === 'keyPage' && from === n3 && late.push(send) > 0)
  const outcomes: string[] = []
  const begin = (prefix: string) =>
    n1.process!.enter('list', () => {
      const request = {
        bucket: BUCKET,
        prefix: Buffer.from(prefix),
        after: undefined,
        limit: 100,
        values: true,
      }
      n1.node!.list({ ...request, deadlineMs: n1.clock.monotonicMs() + 5_000 }, (page) => {
        outcomes.push(`${prefix} ${page.status === 'ok' ? page.keys.length : page.code}`)
      })
    })
  for (let count = 0; count < 40; count++) begin('k')
  begin('s')
  cluster.until('all have answered', () => late.length === 41)
  cluster.filter()
  for (const send of late) send()
  cluster.until('all have ended', () => outcomes.length === 41)
  t.deepEqual([...new Set(outcomes)].sort(), ['k 60', 'k OVERLOADED', 's 1'])
  t.is(list(cluster, n1, { values: true }).length, 61)
})

test('a page is filled up behind deleted keys', (t) => {
  const cluster = ScriptedCluster.formed(3, { gcEveryMs: 0 })
  const n1 = filled(cluster)
  for (const key of KEYS.slice(1, -1)) cluster.write(n1, 'delete', key)
  t.deepEqual(list(cluster, n1, { limit: 2 }), ['k100', 'k129'])
  t.deepEqual(list(cluster, n1, { limit: 2, reverse: true }), ['k129', 'k100'])
})

test('a bucket is known to be live only if its owners agree on its first key', (t) => {
  const cluster = ScriptedCluster.formed(3, { gcEveryMs: 0, exchangeEveryMs: 0 })
  const [n1, , n3] = cluster.hosts as [SimHost, SimHost, SimHost]
  const names = Array.from({ length: 70 }, (_, at) => `t${at}`)
  for (const name of names) write(cluster, n1, 'k', { bucket: Buffer.from(name), w: 'all' })
  cluster.filter(({ type }, _, to) => to === n3 && type === 'replicaWrite')
  write(cluster, n1, 'k', { bucket: Buffer.from('t7'), kind: 'delete', value: NOTHING })
  t.deepEqual(
    buckets(cluster, n3),
    names.sort().map((name) => (name === 't7' ? 't7?' : name)),
  )
})

test('a bucket is known to be live also if its members begin with different keys', (t) => {
  const cluster = ScriptedCluster.formed(5, { n: 2, gcEveryMs: 0 })
  const n1 = filled(cluster)
  for (const host of cluster.hosts) t.deepEqual(buckets(cluster, host), ['b'])
  cluster.write(n1, 'delete', KEYS[0]!)
  for (const host of cluster.hosts) t.deepEqual(buckets(cluster, host), ['b?'])
})

/** How many of the keys still have a value on this host's disk. */
function valuesOn({ disk }: SimHost): number {
  return disk.keys().filter((name) => Buffer.from(disk.get(name)!).includes('expiring')).length
}

function expiringWithout(zones: string, away: (cluster: ScriptedCluster) => SimHost[], n = 3) {
  const cluster = ScriptedCluster.inSites(zones, 1, { n, expiryGraceMs: 400, expiryPatienceMs: 20_000 })
  const [n1] = cluster.hosts as [SimHost]
  const expiryMs = n1.timeMs() + 3_000
  for (const key of KEYS) write(cluster, n1, key, { value: Buffer.from('expiring'), expiryMs, w: 'all' })
  cluster.kill(away(cluster))
  return { cluster, n1 }
}

test('expired values wait for a zone at first, and then leave the disks without it', (t) => {
  const { cluster, n1 } = expiringWithout('aabbcc', (all) => all.site('c'))
  const before = valuesOn(n1)
  t.true(before > 0)
  cluster.wait(18_000)
  t.is(valuesOn(n1), before)
  cluster.wait(12_000)
  t.deepEqual([...cluster.site('a'), ...cluster.site('b')].map(valuesOn), [0, 0, 0, 0])
  cluster.start(cluster.site('c'))
  cluster.until('removed in the zone that was away', () =>
    cluster.site('c').every((host) => valuesOn(host) === 0),
  )
})

test('expired values stay while a partition has no majority', (t) => {
  const { cluster, n1 } = expiringWithout('aabbc', (all) => all.hosts.slice(3))
  const before = valuesOn(n1)
  cluster.wait(30_000)
  t.true(before > 0)
  t.is(valuesOn(n1), before)
})

test('with one copy, expired values wait for a member that may hold the only touch', (t) => {
  const { cluster, n1 } = expiringWithout('abc', (all) => all.site('c'), 1)
  const before = valuesOn(n1)
  cluster.wait(30_000)
  t.true(before > 0)
  t.is(valuesOn(n1), before)
  cluster.start(cluster.site('c'))
  cluster.until('removed', () => valuesOn(n1) === 0)
})

test('expiry waits for each member separately, and for less time if the disk fills', (t) => {
  const ring = {
    members: ['a', 'b', 'c', 'd'],
    owners: [
      ['a', 'b', 'c'],
      ['a', 'b', 'd'],
    ],
  }
  const after = (...ticks: [nowMs: number, away: string, roomBytes: number][]) => {
    const patience = new Patience(1_200)
    for (const [nowMs, away, roomBytes] of ticks) patience.tick(nowMs, [...away], roomBytes)
    return patience.mayLeaveOut(ring, ['c', 'd'])
  }
  t.true(after([0, 'cd', 100], [1_200, 'cd', 100]))
  t.false(after([0, 'cd', 100], [600, 'c', 100], [700, 'cd', 100], [1_200, 'cd', 100]))
  t.false(after([0, 'cd', 100], [100, 'cd', 51]))
  t.true(after([0, 'cd', 100], [100, 'cd', 49]))
  t.false(after([0, 'cd', 100], [99, 'cd', 0]))
})

test('moving data yields to clients that read short pages, but not to an export', (t) => {
  const cluster = ScriptedCluster.formed(3)
  const [host] = cluster.hosts as [SimHost]
  const shareAfter = (limit: number) => {
    for (let page = 0; page < 30; page++) t.deepEqual(list(cluster, host, { limit }), [])
    return host.node!.measurements().get('pace_share_ratio')
  }
  t.is(shareAfter(1_000), 1)
  t.is(shareAfter(20), 0.5)
})

test('a page behind many deleted keys ends after a few rounds or half of its time', (t) => {
  const cluster = ScriptedCluster.formed(3, { gcEveryMs: 0 })
  const n1 = filled(cluster)
  for (const key of KEYS.slice(0, -1)) cluster.write(n1, 'delete', key)
  const { listPageKeys, listPageRounds, listEndedRows } = limits
  Object.assign(limits, { listPageKeys: 2, listEndedRows: 1 })
  try {
    for (const [delayMs, expected] of [
      [0, listPageRounds],
      [900, 3],
    ] as const) {
      let rounds = 0
      cluster.filter(({ type }, _, to, send) => {
        if (type !== 'listKeys') return false
        if (to === cluster.hosts[1]) rounds++
        cluster.timeline.after(delayMs, 'slow page', send)
        return true
      })
      const page = cluster.ask<Listed>(n1, (node, deadlineMs, done) =>
        node.list(
          { bucket: BUCKET, prefix: NOTHING, after: undefined, limit: 1, r: 'all', deadlineMs },
          done,
        ),
      )
      t.like(page, { status: 'ok', keys: [] })
      t.is(rounds, expected)
    }
  } finally {
    Object.assign(limits, { listPageKeys, listEndedRows })
  }
})
