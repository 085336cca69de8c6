/** The pages with which watches and live windows begin, in scripted clusters. */
import { mock } from 'node:test'
import test from 'ava'
import { ANY } from '../../../../src/common/values/atomic-operation.js'
import { liveCount, splitRowKey } from '../../../../src/kernel/index.js'
import type { AtomicDone, Watch } from '../../../../src/node/1-base/api/requests.js'
import { ExpiryNotices } from '../../../../src/node/6-features/watch/expiry-notices.js'
import { QuorumReads } from '../../../../src/node/6-features/watch/quorum-reads.js'
import type { RotundaNode } from '../../../../src/node/7-assembly/node.js'
import { atomicBucket } from '../../../../src/protocol/atomic/key-space.js'
import type { SimHost } from '../../../generated/sim/host.js'
import { BUCKET, NO_ATTRIBUTES, ScriptedCluster } from '../../../support/scripted/scripted-cluster.js'

const NOTHING = Buffer.alloc(0)
const KEYS = [...'abcdef']

/** All requests go to the first host. A page has two keys. */
function formed() {
  const cluster = ScriptedCluster.formed(3, { watchPageKeys: 2, steadyMs: 0, exchangeEveryMs: 0 })
  const [host] = cluster.hosts as [SimHost]
  /** The keys that a watch has shown as found after a second. It goes on after that. */
  const watch = (more: object = {}) => {
    const request = { bucket: BUCKET, prefix: NOTHING, exact: false, initial: true, cursor: undefined }
    const found = new Set<string>()
    let opened: Watch
    const take = () => {
      for (let event = opened.next(); event !== undefined; event = opened.next())
        if (event.type === 'change')
          found[event.object && liveCount(event.object) ? 'add' : 'delete'](`${Buffer.from(event.key)}`)
    }
    host.process!.enter('request', () => {
      opened = (host.node as RotundaNode).watch({ ...request, ...more }, take) as Watch
      take()
    })
    cluster.wait(1_000)
    return found
  }
  return { cluster, host, watch }
}

test.serial('a live window drops a key at its expiry, also if an older sibling had expired first', (t) => {
  // As replicas do that have too many expiries to remember.
  const silent = mock.method(ExpiryNotices.prototype, 'tick', () => {})
  t.teardown(() => silent.mock.restore())
  const { cluster, host, watch } = formed()
  for (const ttlMs of [1_000, 10_000])
    cluster.write(host, 'put', 'k', 'all', {
      value: Buffer.from(`${ttlMs}`),
      expiryMs: host.timeMs() + ttlMs,
    })
  cluster.wait(2_000)
  const found = watch({ window: { start: NOTHING, end: NOTHING, reverse: false, limit: 5 } })
  t.deepEqual([...found], ['k'])
  cluster.wait(8_000)
  t.deepEqual([...found], [])
})

test('later pages ask only a majority, and all members if one of those is silent', (t) => {
  const { cluster, host, watch } = formed()
  for (const key of KEYS) cluster.write(host, 'put', key)
  let asked = 0
  cluster.filter((message) => message.type === 'watchScan' && message.after.length > 0 && asked++ < 0)
  t.deepEqual([...watch()], KEYS)
  t.true(asked >= 2 && asked <= 3, `${asked} questions to other members`)
  let silent: SimHost | undefined
  cluster.filter((message, _, to) => {
    if (message.type !== 'watchScan' || message.after.length === 0) return false
    silent ??= to
    return to === silent
  })
  t.deepEqual([...watch()], KEYS)
})

test('a slow page is kept, and no member is asked for it twice', (t) => {
  const { cluster, host, watch } = formed()
  for (const key of KEYS) cluster.write(host, 'put', key)
  const asked: string[] = []
  const held: (() => void)[] = []
  cluster.filter((message, _, to, send) => {
    if (message.type !== 'watchScan' || message.after.length === 0) return false
    asked.push(`${to.name} ${Buffer.from(message.after)}`)
    held.push(send)
    return true
  })
  const found = watch()
  t.deepEqual(asked, [...new Set(asked)])
  cluster.filter()
  held[0]!()
  cluster.wait(1_000)
  t.deepEqual([...found], KEYS)
})

test.serial('a watch reads only those atomic keys whose rows differ or have expired', (t) => {
  const { cluster, host, watch } = formed()
  const put = (key: string, ttlMs: number) => {
    const value = Buffer.from(key)
    const operation = {
      kind: 'put',
      expects: ANY,
      name: undefined,
      value,
      attributes: NO_ATTRIBUTES,
      ttlMs,
    } as const
    cluster.ask<AtomicDone>(host, (node, deadlineMs, done) =>
      node.atomic({ bucket: BUCKET, key: value, operation, deadlineMs }, done),
    )
  }
  const reads = mock.method(QuorumReads.prototype, 'key')
  t.teardown(() => reads.mock.restore())
  const read = () =>
    new Set(reads.mock.calls.map((call) => `${Buffer.from(splitRowKey(call.arguments[0]).key)}`))
  for (const key of KEYS) put(key, key === 'c' ? 60_000 : 0)
  cluster.wait(2_000)
  t.deepEqual([...watch({ bucket: atomicBucket(BUCKET), prefix: Buffer.from('c') })], ['c'])
  t.deepEqual(read(), new Set())
  put('expired', 100)
  cluster.filter(({ type }, _, to) => type === 'atomicAsk' && to === cluster.hosts[2])
  put('a', 0)
  cluster.filter()
  cluster.wait(2_000)
  t.deepEqual([...watch({ bucket: atomicBucket(BUCKET) })], KEYS)
  t.deepEqual(read(), new Set(['a', 'expired']))
})
