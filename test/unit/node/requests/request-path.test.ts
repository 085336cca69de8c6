/** Rare turns between a request, the disk and the network, in scripted clusters. */
import test from 'ava'
import { limits } from '../../../../src/common/limits.js'
import type { Explained } from '../../../../src/node/1-base/api/administration.js'
import type { Series } from '../../../../src/node/1-base/metrics.js'
import type { NodeOptions } from '../../../../src/node/1-base/options.js'
import { ReplicaHandler } from '../../../../src/node/5-requests/replica-handler.js'
import { ReplicaStatus } from '../../../../src/wire/fields.js'
import type { SimHost } from '../../../generated/sim/host.js'
import { BUCKET, ScriptedCluster } from '../../../support/scripted/scripted-cluster.js'
import { KEY } from '../../protocol/state-machines.js'
import { textOf } from '../storage/scripted-engine.js'

const sumOf = ({ hosts }: ScriptedCluster, series: Series) =>
  hosts.reduce((sum, { node }) => sum + (node?.measurements().get(series) ?? 0), 0)

/** Three members, of which two own the key `k`. Only hints and reads repair. */
function twoOwners(options: Partial<NodeOptions> = {}) {
  const cluster = ScriptedCluster.formed(3, { n: 2, exchangeEveryMs: 0, ...options })
  const { preferenceList } = cluster.ask<Explained>(cluster.hosts[0]!, (node, deadlineMs, done) =>
    node.explain({ bucket: BUCKET, key: Buffer.from('k'), deadlineMs }, done),
  ) as Explained
  const [first, second, fallback] = preferenceList.map((one) =>
    cluster.hosts.find(({ name }) => name === one.name),
  ) as [SimHost, SimHost, SimHost]
  return { cluster, first, second, fallback }
}

test('forwards and read repairs are counted', (t) => {
  const { cluster, first, second, fallback } = twoOwners()
  cluster.filter(({ type }) => type === 'replicaWrite')
  cluster.write(first, 'put', 'k', 1)
  cluster.wait(100)
  cluster.filter()
  for (const host of [first, fallback, second]) {
    t.true(cluster.has(host, 'k'))
    cluster.wait(100)
  }
  cluster.write(fallback, 'put', 'k')
  t.deepEqual([sumOf(cluster, 'requests_forwarded_total'), sumOf(cluster, 'read_repairs_sent_total')], [2, 1])
})

test('a malformed membership in an answer counts as a bad frame, and not as a bug', (t) => {
  const { cluster, first } = twoOwners()
  cluster.filter((message, _from, _to, send) => {
    if (message.type !== 'replicaRow') return false
    Object.assign(message, { status: ReplicaStatus.stale, state: Uint8Array.of(255) })
    cluster.filter()
    send()
    return true
  })
  cluster.has(first, 'k')
  t.deepEqual(
    (['frames_malformed_total', 'tables_learned_total', 'bugs_total'] as const).map((series) =>
      sumOf(cluster, series),
    ),
    [1, 1, 0],
  )
})

test('a bug in one message spares the others of its frame', (t) => {
  const keys = ['a', 'b', 'c']
  const { read } = ReplicaHandler.prototype
  for (const faulty of keys) {
    const cluster = ScriptedCluster.formed(2, { n: 2 })
    cluster.expectsBugs = true
    const answered: string[] = []
    ReplicaHandler.prototype.read = function (from, message) {
      if (textOf(message.rowKey).endsWith(faulty)) throw new TypeError('planted')
      read.call(this, from, message)
    }
    try {
      cluster.ask(cluster.hosts[0]!, (node, deadlineMs, done) => {
        for (const key of keys)
          node.get({ bucket: BUCKET, key: Buffer.from(key), r: 'all', deadlineMs }, (outcome) => {
            if (outcome.status === 'ok') answered.push(key)
            if (key === faulty) done(outcome)
          })
      })
    } finally {
      ReplicaHandler.prototype.read = read
    }
    t.deepEqual(
      answered,
      keys.filter((key) => key !== faulty),
    )
    t.is(sumOf(cluster, 'bugs_total'), 1)
  }
})

test('a hint stays while its record or its row cannot be read', (t) => {
  for (const space of ['f', 'd']) {
    const cluster = ScriptedCluster.formed(2, { n: 2, exchangeEveryMs: 0 })
    const [holder, target] = cluster.hosts as [SimHost, SimHost]
    const name = `${space}${textOf(KEY)}`
    cluster.kill([target])
    cluster.wait(1_000)
    cluster.write(holder, 'put', 'k', 1)
    cluster.wait(100)
    holder.disk.failingReads.add(name)
    cluster.start([target])
    cluster.wait(4_000)
    t.deepEqual([sumOf(cluster, 'hints_held'), sumOf(cluster, 'hints_delivered_total')], [1, 0])
    holder.disk.failingReads.clear()
    cluster.until('delivered', () => sumOf(cluster, 'hints_delivered_total') === 1)
    t.not(target.disk.get(`d${textOf(KEY)}`), undefined)
  }
})

test('a fallback that cannot read its hint does not call the key missing', (t) => {
  const { cluster, first, second, fallback } = twoOwners()
  cluster.kill([first, second])
  cluster.wait(1_000)
  cluster.write(fallback, 'put', 'k', 1)
  t.true(cluster.has(fallback, 'k', 1))
  fallback.disk.failingReads.add(`f${textOf(KEY)}`)
  t.is(cluster.has(fallback, 'k', 1), 'QUORUM_UNMET')
  fallback.disk.failingReads.clear()
  fallback.disk.damaged.set(`f${textOf(KEY)}`, 'flip')
  t.is(cluster.has(fallback, 'k', 1), 'QUORUM_UNMET')
  cluster.start([first, second])
  cluster.until('dropped', () => sumOf(cluster, 'hints_held') === 0)
})

test('a full node takes a delete and its repeat, but no put or touch', (t) => {
  const cluster = ScriptedCluster.formed(1, { minFreeBytes: 64 * 1024, gcEveryMs: 0 })
  const host = cluster.hosts[0]!
  const expiryMs = Math.floor(host.clock.wallMs()) + 60_000
  cluster.write(host, 'put', 'k', 1, { expiryMs })
  host.disk.sizeBytes = host.disk.usedBytes + 60 * 1024
  cluster.wait(2_000)
  for (const kind of ['put', 'touch'] as const)
    t.throws(() => cluster.write(host, 'put', 'k', 1, { kind, expiryMs }), { message: /STORAGE_FULL/ })
  cluster.write(host, 'delete', 'k')
  cluster.write(host, 'delete', 'k')
  t.false(cluster.has(host, 'k'))
})

test('a put replaces expired siblings at their limit, on an owner and on a fallback', (t) => {
  const { cluster, first, second, fallback } = twoOwners({ gcEveryMs: 0 })
  for (const host of [first, fallback]) {
    const put = (value: unknown, wallMs: number) =>
      cluster.write(host, 'put', 'k', 1, { value: Buffer.from(String(value)), wallMs, expiryMs: wallMs + 5 })
    for (let at = 0; at < limits.siblings; at++) put(at, 1)
    t.throws(() => put('early', 2), { message: /TOO_MANY_SIBLINGS/ })
    t.notThrows(() => put('late', 10))
    cluster.wait(100)
    t.is(sumOf(cluster, 'replica_operations'), 0)
    cluster.kill([first, second])
    cluster.wait(1_000)
  }
})

test('a spare owner reads other keys while it holds a write, and that key after the write', (t) => {
  const cluster = ScriptedCluster.formed(2, { n: 2 })
  const [first, spare] = cluster.hosts as [SimHost, SimHost]
  cluster.filter((message, _from, _to, send) => {
    if (message.type !== 'replicaWrite') return false
    Object.assign(message, { spare: true })
    send()
    return true
  })
  cluster.write(first, 'put', 'k', 1)
  cluster.wait(5)
  t.deepEqual([cluster.has(spare, 'other', 1), cluster.has(spare, 'k', 1)], [false, true])
})

test('a malformed request closes the connection of its sender', (t) => {
  const { cluster, first } = twoOwners()
  cluster.filter((message, _from, _to, send) => {
    if (message.type !== 'replicaRead') return false
    Object.assign(message, { type: 'forwardAtomic', operation: { kind: 'get' } })
    cluster.filter()
    send()
    return true
  })
  cluster.has(first, 'k')
  t.deepEqual([sumOf(cluster, 'frames_malformed_total'), sumOf(cluster, 'bugs_total')], [1, 0])
})

test('frequent writes have a spare owner, which is hurried when another is slow', (t) => {
  const cluster = ScriptedCluster.formed(3)
  const [first, second] = cluster.hosts as [SimHost, SimHost]
  // An owner whose round trip is not yet measured counts as distant, and is always the spare one.
  cluster.wait(3_000)
  for (let at = 0; at < 40; at++) {
    if (at === 36) second.pause()
    cluster.write(first, 'put', `k${at}`, 'quorum')
  }
  t.true(sumOf(cluster, 'writes_sparing_total') > 0)
  t.true(sumOf(cluster, 'writes_hurried_total') > 0)
})

test('writes that read first have no spare owner, and are not counted as if they had', (t) => {
  const cluster = ScriptedCluster.formed(3)
  for (let at = 0; at < 40; at++) {
    cluster.write(cluster.hosts[0]!, 'put', `k${at}`, 'quorum', { kind: 'replace' })
    cluster.write(cluster.hosts[0]!, 'delete', `k${at}`, 'quorum')
  }
  t.deepEqual([sumOf(cluster, 'writes_sparing_total'), sumOf(cluster, 'writes_hurried_total')], [0, 0])
})

test('a fallback without room for hints takes no write of its own', (t) => {
  const { cluster, first, second, fallback } = twoOwners({ hintBytes: 1 })
  cluster.kill([first, second])
  cluster.wait(1_000)
  t.throws(() => cluster.write(fallback, 'put', 'k', 1), { message: /STORAGE_FULL/ })
  t.is(sumOf(cluster, 'hints_held'), 0)
})
