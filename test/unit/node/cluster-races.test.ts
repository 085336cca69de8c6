/** Races between whole nodes that few random seeds produce. Each is played step by step, in virtual time. */
import test from 'ava'
import { limits } from '../../../src/common/limits.js'
import type { Changed } from '../../../src/node/1-base/api/administration.js'
import type {
  AtomicDone,
  Found,
  Watch,
  WatchEvent,
  WriteRequest,
  Written,
} from '../../../src/node/1-base/api/requests.js'
import { atomicBucket } from '../../../src/protocol/atomic/key-space.js'
import { versionsOf } from '../../../src/server/values.js'
import { partitionOfKey } from '../../generated/sim/check/final-check.js'
import type { SimHost } from '../../generated/sim/host.js'
import { valuesOf } from '../../support/model/objects.js'
import { BUCKET, NO_ATTRIBUTES, ScriptedCluster } from '../../support/scripted/scripted-cluster.js'

type Three = [SimHost, SimHost, SimHost]
const NOTHING = new Uint8Array(0)

/** The status of a put without a context. */
function put(
  cluster: ScriptedCluster,
  host: SimHost,
  key: string,
  value: string,
  more: Partial<WriteRequest> = {},
) {
  const request = {
    ...{ bucket: BUCKET, key: Buffer.from(key), value: Buffer.from(value), attributes: NO_ATTRIBUTES },
    ...{
      context: undefined,
      operation: undefined,
      wallMs: host.clock.wallMs(),
      preferred: '',
      returnObject: false,
    },
  }
  return cluster.ask<Written>(host, (node, deadlineMs, done) =>
    node.write({ kind: 'put', ...request, ...more, deadlineMs }, done),
  ).status
}

function get(cluster: ScriptedCluster, host: SimHost, key: string): Uint8Array | undefined {
  const outcome = cluster.ask<Found>(host, (node, deadlineMs, done) =>
    node.get({ bucket: BUCKET, key: Buffer.from(key), r: 'all', sloppy: false, deadlineMs }, done),
  )
  if (outcome.status !== 'ok') throw new Error(`the read failed with ${outcome.code}`)
  return outcome.object
}

function keyNotOwnedBy({ node, name }: SimHost): string {
  const { owners, members, partitions } = node!.ring()
  const isOwner = (key: string) =>
    owners[partitionOfKey(BUCKET.toString(), key, partitions)]!.some((index) => members[index]!.name === name)
  return [...'abcdefghijklmnopqrstuvwxyz'].find((key) => !isOwner(key))!
}

test('a forwarded write that arrives twice is stored once', (t) => {
  const cluster = ScriptedCluster.formed(2, { n: 1 })
  const [a] = cluster.hosts as Three
  const key = keyNotOwnedBy(a)
  let answers = 0
  cluster.filter(({ type }, _from, _to, send) => {
    if (type === 'forwardWrite') send()
    if (type === 'forwardWriteDone') answers++
    return false
  })
  t.is(put(cluster, a, key, 'one'), 'ok')
  cluster.wait(1_000)
  t.deepEqual([answers, valuesOf(get(cluster, a, key))], [1, ['one']])
})

test('a forwarded write that waited in a cut connection beyond its deadline is not stored', (t) => {
  const cluster = ScriptedCluster.formed(2, { n: 1 })
  const [a] = cluster.hosts as Three
  const key = keyNotOwnedBy(a)
  const waiting: (() => void)[] = []
  cluster.filter((_message, from, _to, send) => from === a && waiting.push(send) > 0)
  t.is(put(cluster, a, key, 'late'), 'error')
  cluster.filter()
  for (const send of waiting) send()
  cluster.wait(5_000)
  t.deepEqual(valuesOf(get(cluster, a, key)), [])
})

test('a replica neither stores nor reads for a coordinator that goes by other owners', (t) => {
  const cluster = ScriptedCluster.formed(2, { n: 2, exchangeEveryMs: 0, hintBytes: 0 })
  const [a] = cluster.hosts as Three
  cluster.filter((message, _from, _to, send) => {
    if (message.type !== 'replicaWrite' && message.type !== 'replicaRead') return false
    Object.assign(message, { ring: { high: 1, low: 2 } })
    send()
    return true
  })
  t.is(put(cluster, a, 'k', 'one', { w: 'all', sloppy: false }), 'error')
  t.is(typeof cluster.has(a, 'k'), 'string')
  cluster.filter()
  t.is(put(cluster, a, 'k', 'two', { w: 'all', sloppy: false }), 'ok')
})

test('the first node starts again wherever its first start was killed, in mode buffered', (t) => {
  for (let steps = 1, wasUp = false; !wasUp; steps++) {
    const cluster = new ScriptedCluster(1, { durability: 'buffered' })
    const [host] = cluster.hosts as Three
    host.start([])
    for (let step = 0; step < steps; step++) cluster.timeline.step()
    wasUp = host.state === 'up'
    host.crash(false)
    host.start([])
    cluster.until('started', () => host.state !== 'starting')
    t.deepEqual(cluster.ended, [], `killed after ${steps} events`)
  }
})

/** The last node has recorded that it left, and all its gossip since then is lost. */
function leftUnheard(size = 3) {
  const cluster = ScriptedCluster.formed(size, { n: 2 }, size - 1)
  const [a, leaver] = [cluster.hosts[0]!, cluster.hosts.at(-1)!]
  // It is no founder, or it would hold writes back once the cluster is smaller than at its start.
  cluster.start([leaver], [a])
  cluster.settle()
  const key = keyNotOwnedBy(leaver)
  const hasLeft = () => {
    const view = leaver.node?.cluster()
    return view?.members.find(({ id }) => id === view.self)?.status === 'removed'
  }
  cluster.ask<Changed>(leaver, (node, deadlineMs, done) =>
    node.change({ kind: 'leave', member: leaver.name, deadlineMs }, done),
  )
  cluster.filter(({ type }, from) => from === leaver && type.startsWith('gossip') && hasLeft())
  cluster.until('left', hasLeft)
  return { cluster, a, leaver, key }
}

test('a node that has left ends only when another member knows it', (t) => {
  const { cluster, a, leaver } = leftUnheard()
  cluster.wait(10_000)
  t.is(leaver.state, 'up')
  cluster.filter()
  cluster.until('ended', () => leaver.state === 'off')
  t.like(cluster.ended, [{ kind: 'left' }])
  t.false(a.node!.cluster().members.some(({ status }) => status === 'leaving'))
})

test('a node that has left does not end in a minority', (t) => {
  const { cluster, a, leaver } = leftUnheard(5)
  const majority = cluster.hosts.slice(1, -1)
  cluster.cut([a, leaver], majority)
  cluster.wait(5_000)
  cluster.filter()
  cluster.wait(10_000)
  t.is(leaver.state, 'up')
  cluster.kill([a, majority[0]!])
  cluster.cut([a, leaver], majority, false)
  cluster.until('ended', () => leaver.state === 'off')
  t.like(cluster.ended, [{ kind: 'left' }])
  t.false(majority[1]!.node!.cluster().members.some(({ status }) => status === 'leaving'))
})

test('a node that has left acknowledges no write as a fallback', (t) => {
  const { cluster, leaver, key } = leftUnheard()
  for (const host of cluster.hosts) if (host !== leaver) host.crash(false)
  cluster.wait(100)
  t.is(put(cluster, leaver, key, 'lost', { w: 1, sloppy: true }), 'error')
})

function setN(cluster: ScriptedCluster, copies: number): void {
  cluster.ask<Changed>(cluster.hosts[0]!, (node, deadlineMs, done) =>
    node.change({ kind: 'copies', copies, deadlineMs }, done),
  )
  cluster.settle()
}

test('a transfer does not wait for hints that are replayed slowly', (t) => {
  const cluster = ScriptedCluster.formed(3, { n: 2 })
  const [a, , c] = cluster.hosts as Three
  c.crash(false)
  for (let number = 0; number < 300; number++) put(cluster, a, `k${number}`, 'hinted', { sloppy: true })
  let lastReplayMs = 0
  const listedMs = new Map<SimHost, number>()
  cluster.filter(({ type }, from, to, send) => {
    if (type === 'segmentKeysFound' && from === c) listedMs.set(to, cluster.timeline.nowMs)
    // The transfer's own rows follow a list of keys, and are not delayed.
    const isTransfer = cluster.timeline.nowMs - (listedMs.get(from) ?? 0) < 100
    if (type !== 'replicaWrite' || to !== c || isTransfer) return false
    lastReplayMs = cluster.timeline.nowMs
    cluster.timeline.after(1_500, 'slow replay', send)
    return true
  })
  cluster.start([c])
  cluster.settle()
  setN(cluster, 3)
  const settledMs = cluster.timeline.nowMs
  cluster.wait(5_000)
  t.true(lastReplayMs > settledMs)
})

test('a counter keeps the increments of a fallback that becomes an owner before its hint is delivered', (t) => {
  const cluster = ScriptedCluster.formed(3, { n: 2, documentOperations: 2 })
  const [a, b, c] = cluster.hosts as Three
  const key = keyNotOwnedBy(c)
  const increment = (by: number) => {
    const names = { bucket: BUCKET, key: Buffer.from(key), operation: undefined }
    const fields = { w: 1, sloppy: true, returnObject: false, maxValueBytes: limits.valueBytes }
    for (let times = 0; times < 5; times++) {
      const request = { ...names, ...fields, change: { increment: { count: by } }, wallMs: c.clock.wallMs() }
      const outcome = cluster.ask<Written>(c, (node, deadlineMs, done) =>
        node.changeDocument({ ...request, deadlineMs }, done),
      )
      t.is(outcome.status, 'ok')
    }
  }
  cluster.kill([a, b])
  cluster.wait(100)
  increment(1)
  // The owners get the first increments. The hint stays, because their answers are lost.
  cluster.filter(({ type }, _from, to) => to === c && type === 'replicaWritten')
  cluster.start([a, b])
  cluster.wait(5_000)
  cluster.kill([a, b])
  cluster.wait(100)
  increment(100)
  cluster.filter(({ type }, from) => from === c && type === 'replicaWrite')
  cluster.start([a, b])
  cluster.settle()
  setN(cluster, 3)
  // Its own read, which would show the hint, comes after those of the others.
  c.disk.slowMs = 200
  increment(10_000)
  cluster.filter()
  cluster.wait(60_000)
  const [shown] = versionsOf(get(cluster, a, key)).live
  t.deepEqual(JSON.parse(Buffer.from(shown!.value).toString()), { count: 50_505 })
})

test('an atomic write in mode memory survives a kill of all nodes right after its answer', (t) => {
  const cluster = ScriptedCluster.formed(3, { durability: 'memory' })
  const increment = () =>
    cluster.ask<AtomicDone>(cluster.hosts[0]!, (node, deadlineMs, done) => {
      const operation = { kind: 'increment', by: 1, ttlMs: 0 } as const
      node.atomic({ bucket: BUCKET, key: Buffer.from('k'), operation, deadlineMs }, done)
    })
  t.like(increment(), { count: 1 })
  cluster.wait(1_000)
  t.like(increment(), { count: 2 })
  cluster.kill(cluster.hosts)
  cluster.start(cluster.hosts)
  cluster.settle()
  t.like(increment(), { count: 3 })
})

test('an older value does not come back when the newest of a cache has expired', (t) => {
  const cluster = ScriptedCluster.formed(2, { n: 2, expiryGraceMs: 100 })
  const [a, b] = cluster.hosts as Three
  cluster.ask(a, (node, deadlineMs, done) =>
    node.setBucket({ bucket: BUCKET, properties: { newest: true }, deadlineMs }, done),
  )
  cluster.wait(2_000)
  // Each keeps its own write, until anti-entropy brings the other.
  cluster.filter(({ type }) => type === 'replicaWrite')
  t.is(put(cluster, a, 'k', 'older', { w: 1, context: NOTHING, wallMs: 1 }), 'ok')
  cluster.wait(10)
  const expiryMs = Math.floor(Math.max(a.clock.wallMs(), b.clock.wallMs())) + 10_000
  t.is(put(cluster, b, 'k', 'newest', { w: 1, context: NOTHING, expiryMs }), 'ok')
  cluster.filter()
  cluster.wait(5_000)
  t.true(cluster.has(a, 'k'))
  cluster.wait(expiryMs + 10_000 - Math.min(a.clock.wallMs(), b.clock.wallMs()))
  t.false(cluster.has(a, 'k'))
})

function watchAt(cluster: ScriptedCluster, host: SimHost, bucket: Uint8Array, cursor?: Uint8Array) {
  const request = { bucket, prefix: NOTHING, exact: false, initial: false, cursor }
  const watch = cluster.ask<Watch>(host, (node, _deadlineMs, done) =>
    done(node.watch(request, () => {})),
  ) as Watch
  const events: WatchEvent[] = []
  cluster.until('ready', () => {
    host.process!.enter('watch', () => {
      for (let event = watch.next(); event !== undefined; event = watch.next()) events.push(event)
    })
    return events.at(-1)?.type === 'ready'
  })
  return { events, close: () => host.process!.enter('watch', () => watch.close()) }
}

test('a watch of atomic keys is not told of a promise', (t) => {
  const cluster = ScriptedCluster.formed(3, { atomicAllLead: true })
  const [a, , c] = cluster.hosts as Three
  const increment = () =>
    cluster.ask<AtomicDone>(a, (node, deadlineMs, done) => {
      const operation = { kind: 'increment', by: 1, ttlMs: 0 } as const
      node.atomic(
        { bucket: BUCKET, key: Buffer.from(`k${cluster.timeline.nowMs}`), operation, deadlineMs },
        done,
      )
    })
  watchAt(cluster, c, atomicBucket(BUCKET))
  let [notices, losesVotes] = [0, true]
  cluster.filter((message) => {
    if (message.type === 'watchChanges') notices += message.notices.length
    return losesVotes && message.type === 'atomicVote'
  })
  t.deepEqual([increment().status, notices], ['error', 0])
  losesVotes = false
  t.is(increment().status, 'ok')
  cluster.wait(1_000)
  t.true(notices > 0)
})

/** What a watch is shown that resumes after the second expiry of a key. It has seen the first, minutes before. */
function shownAfterSecondExpiry(meanwhile: (cluster: ScriptedCluster, host: SimHost) => void): string[][] {
  // Without tombstone GC the first value stays on the disk, as it does while members are away.
  const cluster = ScriptedCluster.formed(1, { n: 1, gcEveryMs: 0 })
  const [a] = cluster.hosts as Three
  watchAt(cluster, a, BUCKET).close()
  for (const ms of [10_000, 400_000])
    put(cluster, a, 'k', `for ${ms}`, { expiryMs: Math.floor(a.clock.wallMs()) + ms })
  cluster.wait(20_000)
  const before = watchAt(cluster, a, BUCKET)
  const { cursor } = before.events.at(-1) as { cursor: Uint8Array }
  before.close()
  meanwhile(cluster, a)
  cluster.wait(400_000)
  const { events } = watchAt(cluster, a, BUCKET, cursor)
  return events.flatMap((event) => (event.type === 'change' ? [valuesOf(event.object)] : []))
}

test('a resumed watch shows an expiry that came long after that of a sibling', (t) => {
  t.deepEqual(
    shownAfterSecondExpiry(() => {}),
    [[]],
  )
})

test('a resumed watch shows the second expiry of a key although its node has restarted since the first', (t) => {
  const restart = (cluster: ScriptedCluster, host: SimHost) => {
    host.stop(() => host.start([]))
    cluster.until('restarted', () => host.ups === 2)
  }
  t.deepEqual(shownAfterSecondExpiry(restart), [[]])
})

test('a node does not switch back to the cluster that it has given up', (t) => {
  const cluster = ScriptedCluster.formed(3)
  const [n1, n2, n3] = cluster.hosts as Three
  const { clusterId } = n3.node!
  cluster.kill(cluster.hosts)
  for (const { disk } of [n1, n2]) disk.wipe()
  cluster.start([n1, n2], [n1, n2])
  cluster.settle([n1, n2])
  cluster.cut([n2], [n1, n3])
  cluster.start([n3])
  cluster.until('switched', () => n1.node!.clusterId === clusterId)
  // By this clock the second cluster is too old to give up, so n2 keeps calling.
  cluster.kill([n2])
  n2.clock.jump(2 * limits.youngClusterMs)
  cluster.start([n2], [n1, n2])
  cluster.cut([n2], [n1], false)
  cluster.timeline.runUntil(cluster.timeline.nowMs + 20_000, () => n1.node!.clusterId !== clusterId)
  t.is(n1.node!.clusterId, clusterId)
})
