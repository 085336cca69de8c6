/** Pages behind deleted and expired rows: what they cost, and what brings such a row back. */
import test from 'ava'
import { ANY } from '../../../../src/common/values/atomic-operation.js'
import type { Recorded } from '../../../../src/node/1-base/api/administration.js'
import type { AtomicDone, Listed, ListRequest } from '../../../../src/node/1-base/api/requests.js'
import { atomicBucket } from '../../../../src/protocol/atomic/key-space.js'
import { ALL_TERMS, equalTo, oneOf } from '../../../../src/protocol/indexes/terms.js'
import type { SimHost } from '../../../generated/sim/host.js'
import { BUCKET, NO_ATTRIBUTES, ScriptedCluster } from '../../../support/scripted/scripted-cluster.js'

const DEAD = Array.from({ length: 60 }, (_, at) => `k${100 + at}`)

/** The keys `a` and `z` are live, and the others will lie between them. */
function formed(options = {}) {
  const cluster = ScriptedCluster.formed(3, {
    gcEveryMs: 0,
    exchangeEveryMs: 0,
    cacheBytes: 1 << 22,
    ...options,
  })
  const [n1, n2, n3] = cluster.hosts as [SimHost, SimHost, SimHost]
  const set = (key: string, ttlMs = 0, w: 'all' | 'quorum' = 'all') => {
    const wallMs = n1.timeMs()
    const value = Buffer.from('{"v":"x"}')
    cluster.write(n1, 'put', key, w, { kind: 'replace', value, wallMs, expiryMs: ttlMs && wallMs + ttlMs })
  }
  const list = (more: Partial<ListRequest> = {}, host = n1) => {
    const request = { bucket: BUCKET, prefix: Buffer.alloc(0), after: undefined, limit: 3, values: true }
    const page = cluster.ask<Listed>(host, (node, deadlineMs, done) =>
      node.list({ ...request, ...more, deadlineMs }, done),
    )
    return page.status === 'ok' ? page.keys.map((key) => Buffer.from(key)).join() : page.code
  }
  /** The rows that all members read for a page, from their disks or caches. */
  const rowsFor = (more: Partial<ListRequest>) => {
    const rows = () =>
      cluster.hosts
        .map(({ node }) => node!.measurements())
        .reduce(
          (sum, of) => sum + of.get('storage_rows_read_total')! + of.get('storage_cache_hits_total')!,
          0,
        )
    const before = rows()
    list(more)
    return rows() - before
  }
  for (const key of 'az') set(key)
  return { cluster, n1, n2, n3, set, list, rowsFor }
}

test('deleted and expired rows are read once, by listings and queries in both directions', (t) => {
  const { cluster, n1, set, list, rowsFor } = formed()
  cluster.ask<Recorded>(n1, (node, deadlineMs, done) =>
    node.changeIndex({ bucket: BUCKET, field: 'v', kind: 'create', deadlineMs }, done),
  )
  for (const key of DEAD) set(key, 2_000)
  for (const key of DEAD.slice(10, 30)) cluster.write(n1, 'delete', key)
  cluster.wait(3_000)
  const queries = [equalTo('x'), ALL_TERMS, oneOf(['w', 'x', 'y'])].map((terms) => ({ field: 'v', ...terms }))
  const requests = [{}, { values: false }, ...queries.map((query) => ({ query }))].flatMap((more) =>
    [false, true].map((reverse) => ({ r: 'all' as const, reverse, ...more })),
  )
  t.true(rowsFor(requests[0]!) >= 3 * DEAD.length)
  for (const request of requests) {
    t.is(list(request), request.reverse ? 'z,a' : 'a,z')
    t.is(rowsFor(request), 3 * 2)
  }
  // It has the same term as before, so its commit writes no entry.
  set('k140')
  for (const request of requests) t.is(list(request), request.reverse ? 'z,k140,a' : 'a,k140,z')
  set('k120')
  set('k1105')
  for (const request of requests) t.is(list(request), request.reverse ? 'z,k140,k120' : 'a,k1105,k120')
})

test('a tombstone that is left out still outvotes a stale copy, and loses to a newer value', (t) => {
  const { cluster, n1, n2, n3, set, list } = formed()
  for (const key of DEAD) set(key)
  for (const key of DEAD) if (key !== 'k130') cluster.write(n1, 'delete', key)
  cluster.filter(({ type }, _, to) => to === n3 && (type === 'replicaWrite' || type === 'hintedWrite'))
  cluster.write(n1, 'delete', 'k130', 'quorum')
  t.is(list({ r: 'all' }), 'a,z')
  set('k140', 0, 'quorum')
  cluster.kill([n2])
  cluster.wait(5_000)
  for (const host of [n3, n1]) t.is(list({}, host), 'a,k140,z')
})

test('expired rows are listed again when the clocks are set back', (t) => {
  const { cluster, set, list } = formed()
  for (const key of DEAD) set(key, 2_000)
  cluster.wait(3_000)
  t.is(list({ r: 'all' }), 'a,z')
  for (const host of cluster.hosts) {
    const earlierMs = host.timeMs() - 10_000
    Object.assign(host.node!.clock, { wallMs: () => earlierMs })
  }
  t.is(list({ r: 'all' }), 'a,k100,k101')
})

test('deleted atomic keys are left out only if all owners answer', (t) => {
  const { cluster, n1, n3, list, rowsFor } = formed({ steadyMs: 0 })
  const ask = (key: string, kind: 'put' | 'delete') => {
    const operation = {
      kind,
      expects: ANY,
      name: undefined,
      value: Buffer.from(key),
      attributes: NO_ATTRIBUTES,
      ttlMs: 0,
    }
    cluster.ask<AtomicDone>(n1, (node, deadlineMs, done) =>
      node.atomic({ bucket: BUCKET, key: Buffer.from(key), operation, deadlineMs }, done),
    )
  }
  for (const key of ['a', ...DEAD, 'z']) ask(key, 'put')
  for (const key of DEAD) ask(key, 'delete')
  cluster.wait(3_000)
  const request = { bucket: atomicBucket(BUCKET) }
  t.is(list(request), 'a,z')
  t.true(rowsFor(request) < 20)
  const asked: unknown[] = []
  cluster.kill([n3])
  cluster.filter((message, _, to) => {
    if (message.type === 'listRange' && to !== n3) asked.push(message.omitsEnded)
    return false
  })
  t.is(list(request), 'a,z')
  t.is(asked.at(-1), false)
})
