/** The quorums `local` and `zones`, in clusters whose zones are far apart. */
import test from 'ava'
import { writtenOf } from '../../src/common/errors.js'
import { limits } from '../../src/common/limits.js'
import type { BucketView, Explained } from '../../src/node/administration.js'
import type { Failure, QuorumChoice, WriteRequest, Written } from '../../src/node/requests.js'
import {
  bucketProperties,
  decodeBuckets,
  encodeBuckets,
  mergeBuckets,
} from '../../src/protocol/membership/buckets.js'
import { storedRegisters } from '../../src/protocol/membership/site-quorums.js'
import { ByteReader, ByteWriter } from '../../src/wire/bytes.js'
import { SPEAKS } from '../../src/wire/versions.js'
import type { SimHost } from '../sim/host.js'
import { BUCKET, NO_ATTRIBUTES, ScriptedCluster } from './scripted-cluster.js'

const FAR_MS = 200
const KEYS = Array.from({ length: 8 }, (_, at) => `k${at}`)
const KINDS = ['put', 'replace', 'touch', 'delete', 'change'] as const

function write(
  cluster: ScriptedCluster,
  host: SimHost,
  key: string,
  how: Partial<Omit<WriteRequest, 'kind'>> & { kind?: (typeof KINDS)[number] },
): Written | Failure {
  const { kind = 'put', ...rest } = how
  const wallMs = host.clock.wallMs()
  const names = {
    bucket: BUCKET,
    key: Buffer.from(key),
    operation: undefined,
    context: undefined,
    preferred: '',
  }
  const value = {
    value: Buffer.from(kind === 'delete' ? '' : key),
    attributes: NO_ATTRIBUTES,
    returnObject: false,
  }
  const request = { ...names, ...value, wallMs, ...(kind === 'touch' && { expiryMs: wallMs + 1e9 }), ...rest }
  const change = { change: { increment: { count: 1 } }, maxValueBytes: limits.valueBytes }
  return cluster.ask<Written>(host, (node, deadlineMs, done) =>
    kind === 'change'
      ? node.changeDocument({ ...request, ...change, deadlineMs }, done)
      : node.write({ ...request, kind, deadlineMs }, done),
  )
}

function told(outcome: { status: 'ok' } | Failure): string {
  return outcome.status === 'ok' ? 'ok' : `${outcome.code}, written: ${writtenOf(outcome)}`
}

/** The result of `call`, or `far` if it took as long as one way to another zone. */
function locally<Result>({ timeline }: ScriptedCluster, call: () => Result): Result | 'far' {
  const beganMs = timeline.nowMs
  const result = call()
  return timeline.nowMs - beganMs < FAR_MS ? result : 'far'
}

function ownersOf(cluster: ScriptedCluster, key: string, zone: string): SimHost[] {
  const { preferenceList } = cluster.ask<Explained>(cluster.hosts[0]!, (node, deadlineMs, done) =>
    node.explain({ bucket: BUCKET, key: Buffer.from(key), deadlineMs }, done),
  ) as Explained
  return cluster
    .site(zone)
    .filter((host) => preferenceList.some(({ name, owner }) => owner && name === host.name))
}

function setBucket(cluster: ScriptedCluster, host: SimHost, properties: Partial<BucketView>) {
  return cluster.ask<{ status: 'ok' }>(host, (node, deadlineMs, done) =>
    node.setBucket({ bucket: BUCKET, properties, deadlineMs }, done),
  )
}

for (const durability of ['fsync', 'buffered'] as const)
  test(`no kind of local request waits for another zone, with durability ${durability}`, (t) => {
    for (const n of [3, 4]) {
      const cluster = ScriptedCluster.inSites('aaabbb', FAR_MS, { n, durability })
      for (const host of cluster.hosts)
        for (const kind of KINDS) {
          const key = `${kind === 'change' ? 'document' : 'value'} of ${host.name}`
          t.is(
            locally(cluster, () => told(write(cluster, host, key, { kind, w: 'local' }))),
            'ok',
            `${kind} of ${key}`,
          )
          for (const reader of cluster.site(cluster.zones.get(host.name)!))
            t.is(
              locally(cluster, () => cluster.has(reader, key, 'local')),
              kind !== 'delete',
            )
        }
    }
  })

test('a change with w=one waits for no other zone', (t) => {
  const cluster = ScriptedCluster.inSites('aabbcc', FAR_MS)
  for (const key of KEYS)
    t.is(
      locally(cluster, () => told(write(cluster, cluster.hosts[0]!, key, { kind: 'change', w: 'one' }))),
      'ok',
    )
})

test('local is quorum in a zone that has no owner', (t) => {
  const cluster = ScriptedCluster.inSites('abcd', FAR_MS)
  const host = cluster.hosts[0]!
  const key = KEYS.find((one) => ownersOf(cluster, one, 'a').length === 0)!
  cluster.kill(cluster.site('b'))
  cluster.wait(10_000)
  t.is(told(write(cluster, host, key, { w: 'local', sloppy: false })), 'ok')
  t.true(cluster.has(host, key, 'local'))
  cluster.kill(cluster.site('c'))
  cluster.wait(10_000)
  t.is(told(write(cluster, host, key, { w: 'local', sloppy: false })), 'QUORUM_UNMET, written: no')
})

test('a zone that is cut off goes on with one node down, and the other zone gets its writes as hints', (t) => {
  const cluster = ScriptedCluster.inSites('aaabbb', FAR_MS, { n: 4, exchangeEveryMs: 0 })
  const [host, down] = cluster.site('a') as [SimHost, SimHost]
  t.is(told(setBucket(cluster, host, { r: 'local', w: 'local' })), 'ok')
  cluster.cut(cluster.site('a'), cluster.site('b'))
  cluster.kill([down])
  cluster.wait(10_000)
  t.true(host.node!.health().ready)
  for (const key of KEYS) {
    t.is(
      locally(cluster, () => told(write(cluster, host, key, { kind: 'replace' }))),
      'ok',
    )
    t.true(cluster.has(host, key, 'local'))
    t.is(told(write(cluster, host, key, { w: 'zones' })).split(',')[0], 'QUORUM_UNMET')
  }
  cluster.cut(cluster.site('a'), cluster.site('b'), false)
  cluster.wait(30_000)
  for (const key of KEYS) t.true(cluster.has(cluster.site('b')[0]!, key, 'local'))
})

test('a local read without an owner of its zone fails, and does not call the key missing', (t) => {
  const cluster = ScriptedCluster.inSites('aabbcc', 1)
  cluster.write(cluster.hosts[0]!, 'put', 'k')
  const owners = ownersOf(cluster, 'k', 'a')
  const other = cluster.site('a').find((host) => !owners.includes(host))!
  cluster.kill(owners)
  cluster.wait(10_000)
  t.is(cluster.has(other, 'k', 'local'), 'QUORUM_UNMET')
  t.true(cluster.has(other, 'k', 'quorum'))
})

test('a local read goes on while an owner of its zone is being refilled', (t) => {
  const cluster = ScriptedCluster.inSites('aaabbb', 1, { n: 4 })
  cluster.write(cluster.hosts[0]!, 'put', 'k')
  const [emptied] = ownersOf(cluster, 'k', 'a') as [SimHost]
  cluster.filter(({ type }) => type === 'rangeRead' || type === 'treeRoots')
  cluster.kill([emptied])
  emptied.disk.wipe()
  cluster.wait(10_000)
  cluster.start([emptied])
  cluster.until('back', () => emptied.node?.health().ready === true)
  t.true(emptied.node!.cluster().members.some(({ incomplete }) => incomplete))
  for (const host of cluster.site('a')) t.true(cluster.has(host, 'k', 'local'))
})

test('a write with w=zones survives the loss of the zone that took it', (t) => {
  for (const key of KEYS.slice(0, 3)) {
    const cluster = ScriptedCluster.inSites('aab', FAR_MS)
    t.is(told(write(cluster, cluster.hosts[0]!, key, { w: 'zones' })), 'ok')
    cluster.cut(cluster.site('a'), cluster.site('b'))
    cluster.wait(10_000)
    t.true(cluster.has(cluster.site('b')[0]!, key, 'local'))
    t.is(told(write(cluster, cluster.hosts[0]!, key, { w: 'zones' })), 'QUORUM_UNMET, written: no')
  }
})

test('w=zones counts a hint only in the zone of its owner', (t) => {
  const outcomeIn = (zones: string) => {
    const cluster = ScriptedCluster.inSites(zones, 1)
    const key = KEYS.find((one) => ownersOf(cluster, one, 'b').length === 1)!
    const [host] = ownersOf(cluster, key, 'a') as [SimHost]
    cluster.kill(ownersOf(cluster, key, 'b'))
    return write(cluster, host, key, { w: 'zones' }).status
  }
  t.deepEqual([outcomeIn('aaabb'), outcomeIn('aaaab')], ['ok', 'error'])
})

test('with one zone both words are quorum, and w=zones is refused where N is 1', (t) => {
  const cluster = ScriptedCluster.formed(3)
  cluster.kill(cluster.hosts.slice(2))
  for (const w of ['local', 'zones'] as const) t.is(told(write(cluster, cluster.hosts[0]!, w, { w })), 'ok')
  const single = ScriptedCluster.inSites('ab', 1, { n: 1 })
  t.is(told(write(single, single.hosts[0]!, 'k', { w: 'zones' })), 'BAD_PARAM, written: no')
})

test('while a member runs 0.2.0 the words are refused, and buckets that have them use their stand-ins', (t) => {
  const cluster = ScriptedCluster.inSites('aab', FAR_MS)
  const [host, , old] = cluster.hosts as [SimHost, SimHost, SimHost]
  t.is(told(setBucket(cluster, host, { r: 'local', w: 'zones' })), 'ok')
  cluster.kill([old])
  cluster.options = { speaks: { ...SPEAKS, wire: { min: 2, max: 12 } } }
  cluster.start([old])
  cluster.until('mixed', () => host.node!.cluster().versions.wire === 12)
  for (const w of ['local', 'zones'] as const) {
    t.regex((write(cluster, host, 'k', { w }) as Failure).message!, /once every member is upgraded/)
    t.like(setBucket(cluster, host, { w }), { code: 'BAD_PARAM' })
  }
  t.is(cluster.has(host, 'k', 'local'), 'BAD_PARAM')
  t.is(
    locally(cluster, () => told(write(cluster, host, 'k', {}))),
    'far',
  )
  t.true(cluster.has(host, 'k'))
})

test('the words of a bucket are stored as quorums that 0.2.0 knows, and end with any later setting', (t) => {
  const setting = (stamp: number, r: QuorumChoice, w: QuorumChoice) => {
    return {
      bucket: 'b'.repeat(limits.bucketBytes),
      stamp,
      author: 'a'.repeat(32),
      properties: { r, w, sloppy: false },
    }
  }
  const first = setting(1, 'local', 'zones')
  const writer = new ByteWriter(64)
  encodeBuckets(writer, storedRegisters(first, []))
  const stored = decodeBuckets(new ByteReader(writer.take()))
  t.deepEqual(stored[0], setting(1, 'quorum', 'all'))
  t.deepEqual([...bucketProperties(stored)], [[first.bucket, first.properties]])
  const byOldBuild = setting(2, 'quorum', 'all')
  t.deepEqual([...bucketProperties(mergeBuckets(stored, [byOldBuild])).values()], [byOldBuild.properties])
  t.deepEqual(
    storedRegisters(byOldBuild, stored).map(({ properties }) => properties),
    [byOldBuild.properties, undefined],
  )
})
