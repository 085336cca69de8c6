/** The quorums `local` and `zones`, in clusters whose zones are far apart. */

import { readFileSync } from 'node:fs'
import test from 'ava'
import { writtenOf } from '../../../src/common/errors.js'
import { limits } from '../../../src/common/limits.js'
import { ByteReader, ByteWriter } from '../../../src/formats/bytes.js'
import type { BucketView, Changed, Explained, Planned } from '../../../src/node/1-base/api/administration.js'
import type { Failure, QuorumChoice, WriteRequest, Written } from '../../../src/node/1-base/api/requests.js'
import type { RotundaNode } from '../../../src/node/7-assembly/node.js'
import {
  bucketProperties,
  decodeBuckets,
  encodeBuckets,
  mergeBuckets,
} from '../../../src/protocol/buckets/buckets.js'
import { storedRegisters } from '../../../src/protocol/buckets/reserved-entries.js'
import { QuorumTally } from '../../../src/protocol/coordinator/quorum.js'
import { Zones } from '../../../src/protocol/membership/zones.js'
import type { SimHost } from '../../generated/sim/host.js'
import { BUCKET, NO_ATTRIBUTES, ScriptedCluster } from '../../support/scripted/scripted-cluster.js'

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

/** Each member is in the zone of its first letter. */
function zonesOf(members: readonly string[]): Zones {
  const fixed = { kind: 'join', weight: 1, stamp: 1, author: '', atMs: 0 } as const
  return Zones.of(members.map((member) => ({ ...fixed, member, zone: member[0]! })))
}

function remove(cluster: ScriptedCluster, host: SimHost, member: string, force = false) {
  return cluster.ask<Changed>(host, (node, deadlineMs, done) =>
    node.change({ kind: 'remove', member, force, loseData: true, deadlineMs }, done),
  )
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

/** Each layout has two copies in a zone. The last has no node there that could stand in. */
for (const [zones, n, sloppy] of [
  ['aaabbb', 4, false],
  ['aaabbbccc', 6, false],
  ['aabb', 4, true],
] as const)
  test(`local borrows while one node of ${zones} is down, and the zone reads its own writes`, (t) => {
    const cluster = ScriptedCluster.inSites(zones, 20, { n, exchangeEveryMs: 0 })
    const [first, second] = cluster.site('a') as [SimHost, SimHost]
    t.is(told(setBucket(cluster, first, { r: 'local', w: 'local', sloppy })), 'ok')
    cluster.wait(2_000)
    // The node that was down never hears of what it missed.
    cluster.filter(({ type }, _, to) => type === 'replicaWrite' && to === second)
    cluster.kill([second])
    cluster.wait(1_000)
    for (const key of KEYS) {
      for (const kind of KINDS)
        t.like(
          write(cluster, first, `${key} ${kind === 'change'}`, { kind }),
          { status: 'ok', sloppy: undefined },
          kind,
        )
      t.is(told(write(cluster, first, key, {})), 'ok')
    }
    cluster.kill([first])
    cluster.start([second])
    cluster.until('back', () => second.node?.health().ready === true)
    for (const key of KEYS) t.true(cluster.has(second, key, 'local'), key)
  })

test('a zone borrows only with half of its own owners and a majority of all', (t) => {
  const owners = ['a1', 'a2', 'b1', 'b2', 'c1', 'c2']
  const after = (failed: string[], counted: string[]) => {
    const tally = new QuorumTally(owners, 4)
    tally.requireLocal({ ring: { high: 0, low: 0 }, owners, beyond: [], zones: zonesOf(owners) }, 'a')
    for (const node of failed) tally.fail(node)
    for (const node of counted) tally.count(node)
    return tally.enough ? 'enough' : tally.hopeless ? 'hopeless' : 'open'
  }
  t.is(after(['a1'], ['a2', 'b1', 'b2', 'c1']), 'enough')
  t.is(after(['a1'], ['a2', 'b1', 'b2']), 'open')
  t.is(after(['a1'], ['b1', 'b2', 'c1', 'c2']), 'open')
  t.is(after(['a1', 'a2'], ['b1', 'b2', 'c1', 'c2']), 'hopeless')
  t.is(after(['a1', 'b1', 'b2'], ['a2', 'c1', 'c2']), 'hopeless')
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
  cluster.filter(({ type }) => type === 'partitionRead' || type === 'treeRoots')
  cluster.kill([emptied])
  emptied.disk.wipe()
  cluster.wait(10_000)
  cluster.start([emptied])
  cluster.until('back', () => emptied.node?.health().ready === true)
  t.true(emptied.node!.cluster().members.some(({ incomplete }) => incomplete))
  for (const host of cluster.site('a')) t.true(cluster.has(host, 'k', 'local'))
})

test('writes with w=zones survive the loss of the zone that took them, and its removal', (t) => {
  const cluster = ScriptedCluster.inSites('aaabb', FAR_MS)
  const [lost, left] = [cluster.site('a'), cluster.site('b')]
  for (const key of KEYS) t.is(told(write(cluster, lost[0]!, key, { w: 'zones' })), 'ok')
  cluster.cut(lost, left)
  cluster.wait(10_000)
  t.is(told(write(cluster, lost[0]!, 'late', { w: 'zones' })), 'QUORUM_UNMET, written: no')
  cluster.kill(lost)
  t.is(told(remove(cluster, left[0]!, 'n1,n2,n3', true)), 'ok')
  cluster.settle(left)
  for (const key of KEYS) t.true(cluster.has(left[1]!, key, 'one'))
})

test('several members are removed together, or none of them', (t) => {
  const cluster = ScriptedCluster.inSites('aabbcc', 1)
  const [n1, n2, , , n5, n6] = cluster.hosts as [SimHost, SimHost, SimHost, SimHost, SimHost, SimHost]
  const removed = () => n1.node!.cluster().members.filter(({ status }) => status === 'removed').length
  cluster.kill([n5])
  cluster.cut([n1], [n6])
  cluster.wait(10_000)
  t.like(remove(cluster, n1, 'n5,n2'), { code: 'BAD_PARAM' })
  t.like(remove(cluster, n1, 'n5,n9'), { code: 'NOT_FOUND' })
  t.regex((remove(cluster, n1, 'n5,n6') as Failure).message!, /^n6 is alive: n\d reaches it/)
  t.is(removed(), 0)
  cluster.kill([n6])
  cluster.wait(10_000)
  t.is(told(remove(cluster, n2, 'n5,n6')), 'ok')
  cluster.until('n1 has heard', () => removed() === 2)
})

test('a removal of several members says what they take along together', (t) => {
  const cluster = ScriptedCluster.inSites('aaaaa', 1, { n: 2 })
  const [n1] = cluster.hosts as [SimHost]
  cluster.kill(cluster.hosts.slice(3))
  cluster.wait(10_000)
  const { loss } = n1.node!.plan({ kind: 'remove', member: 'n4,n5' }) as Planned
  t.true(loss!.partitions > 0)
  t.like(remove(cluster, n1, 'n4,n5'), { status: 'ok', loss })
  cluster.settle(cluster.hosts.slice(0, 3))
  cluster.ask(n1, (node, deadlineMs, done) => node.acknowledgeLoss({ member: 'n4,n5', deadlineMs }, done))
  t.deepEqual(n1.node!.cluster().condition!.losses, [])
})

test('all members of a new cluster settle, also one that was told of hints before it had joined', (t) => {
  const cluster = ScriptedCluster.formed(5, { partitions: 64 })
  cluster.wait(2_000)
  t.deepEqual(
    cluster.hosts.flatMap(({ node }) => node!.unsettled()),
    [],
  )
})

test('members that take over from a removed one are not settled, and two of them tell a readiness probe', (t) => {
  const cluster = ScriptedCluster.formed(5, { partitions: 64 })
  const left = cluster.hosts.slice(0, 4)
  const unsettled = (isForReadiness: boolean) =>
    left.filter(({ node }) => node!.unsettled(isForReadiness).length > 0).length
  for (const key of KEYS) cluster.write(left[0]!, 'put', key)
  cluster.kill(cluster.hosts.slice(4))
  cluster.wait(10_000)
  t.is(unsettled(false), 0)
  cluster.filter(({ type }) => type === 'treeRoots')
  t.is(told(remove(cluster, left[0]!, 'n5')), 'ok')
  cluster.wait(5_000)
  t.deepEqual([unsettled(false), unsettled(true)], [4, 2])
  t.regex(left[0]!.node!.unsettled().join(), /takes over from a removed member/)
  cluster.filter()
  cluster.settle(left)
  t.deepEqual([unsettled(false), unsettled(true)], [0, 0])
})

test('while a key moves, a local write needs the majority of its zone in each list', (t) => {
  const [owners, next] = [
    ['a1', 'b1', 'b2'],
    ['a2', 'b1', 'b2'],
  ]
  const holders = [...owners, 'a2']
  const tally = new QuorumTally(owners, 2)
  tally.requireAlsoIn([next], 'local')
  tally.requireLocal({ ring: { high: 0, low: 0 }, owners, holders, beyond: [], zones: zonesOf(holders) }, 'a')
  for (const node of owners) tally.count(node)
  t.false(tally.enough)
  tally.count('a2')
  t.true(tally.enough)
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

test('the words of a bucket are stored as stand-in quorums, and end with any later setting', (t) => {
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

test('a local write crosses the link once, and reaches every owner although the relay cannot pass it on', (t) => {
  const cluster = ScriptedCluster.inSites('aabb', 20, { n: 4, exchangeEveryMs: 0, gcEveryMs: 0 })
  const [host] = cluster.hosts as [SimHost]
  const isWhole = () =>
    new Set(cluster.hosts.map(({ node }) => (node as RotundaNode).treeRoots().join())).size === 1
  let [crossed, losesRelayed] = [0, false]
  cluster.filter((message, from, to) => {
    if (message.type !== 'replicaWrite') return false
    if (cluster.zones.get(from.name) !== cluster.zones.get(to.name)) crossed++
    return losesRelayed && message.origin !== undefined
  })
  for (losesRelayed of [false, true]) {
    crossed = 0
    for (const kind of KINDS)
      t.is(told(write(cluster, host, `${kind === 'change'}`, { kind, w: 'local' })), 'ok')
    cluster.wait(losesRelayed ? 1_000 : 90)
    t.is(crossed, KINDS.length * (losesRelayed ? 2 : 1))
    t.true(isWhole())
  }
})

function warnings({ hosts }: ScriptedCluster): string[] {
  return hosts.flatMap(({ node }) => node?.cluster().condition?.placement ?? []).map(({ problem }) => problem)
}

test('the first node of a new zone is warned of, in its plan and afterwards', (t) => {
  const cluster = ScriptedCluster.inSites('aaaaaab', 1, {}, 6)
  const plan = (member: string) =>
    cluster.hosts[0]!.node!.plan({ kind: 'join', member, zone: 'b' }) as Planned
  const expected =
    'n7 is alone in zone b and holds a copy of every key, 3.0 times as much as a member of another zone'
  t.like(plan('n7'), {
    warnings: [{ problem: expected }],
    zones: {
      after: [
        { least: 2, most: 2 },
        { zone: 'b', least: 1 },
      ],
    },
  })
  t.deepEqual(plan('n7,n8,n9').warnings, [])
  cluster.write(cluster.hosts[0]!, 'put', 'k')
  cluster.start(cluster.site('b'))
  cluster.settle()
  cluster.wait(500)
  t.deepEqual([warnings(cluster), cluster.logged('placement')], [[expected], ['n7']])
})

test('a site joins and leaves as a whole: no node of it gets every partition, and local reads miss nothing', (t) => {
  const cluster = ScriptedCluster.inSites('aaabbb', 20, { partitions: 32 }, 3)
  const [host] = cluster.hosts as [SimHost]
  let [most, written] = [0, 0]
  const work = () => {
    const { members, owners } = host.node!.ring()
    for (const { name } of cluster.site('b'))
      most = Math.max(most, owners.filter((list) => list.some((at) => members[at]!.name === name)).length)
    cluster.write(host, 'put', `k${written++}`, 'local')
    t.true(cluster.has(cluster.hosts[1]!, `k${written - 1}`, 'local'))
    t.true(cluster.has(cluster.hosts[2]!, `k${written >> 1}`, 'local'))
    return host.node!.cluster()
  }
  work()
  // Large partitions take their time.
  cluster.filter(({ type }) => type === 'treeRoots')
  cluster.start(cluster.site('b'), cluster.site('a'))
  cluster.until('admitted', () => work().members.length === 6, 20_000)
  cluster.filter()
  cluster.until('moved', () => work().transfers === 0)
  cluster.settle()
  const leave = (member: string) =>
    cluster.ask<Changed>(host, (node, deadlineMs, done) =>
      node.change({ kind: 'leave', member, deadlineMs }, done),
    )
  t.like(leave('n1,n2,n3,n4,n5,n6'), { code: 'BAD_PARAM' })
  t.like(leave('n4,n9'), { code: 'NOT_FOUND' })
  t.is(told(leave('n4,n5,n6')), 'ok')
  cluster.until('left', () => work().transfers === 0 && cluster.ended.length === 3)
  t.is(most, 16)
})

test('with N raised before a site joins, the first site keeps two copies, and local calls outlast a node', (t) => {
  const cluster = ScriptedCluster.inSites('aaabbb', 20, { partitions: 32 }, 3)
  const [host, , stopped] = cluster.hosts as [SimHost, SimHost, SimHost]
  const raised = cluster.ask<Changed>(host, (node, deadlineMs, done) =>
    node.change({ kind: 'copies', copies: 4, deadlineMs }, done),
  )
  t.is(told(raised), 'ok')
  for (const key of KEYS) cluster.write(host, 'put', key, 'local')
  cluster.start(cluster.site('b'), cluster.site('a'))
  cluster.until('moved', () => {
    for (const key of KEYS) t.true(ownersOf(cluster, key, 'a').length >= 2)
    const { members, transfers } = host.node!.cluster()
    return members.length === 6 && transfers === 0
  })
  cluster.settle()
  for (const key of KEYS) t.is(ownersOf(cluster, key, 'b').length, 2)
  cluster.kill([stopped])
  for (const key of KEYS) {
    t.true(cluster.has(host, key, 'local'))
    t.is(told(write(cluster, host, key, { kind: 'replace', w: 'local' })), 'ok')
  }
})

test('a restart with another zone or weight changes nothing, and says so until the change is made', (t) => {
  const cluster = ScriptedCluster.inSites('aaa', 1)
  const [host] = cluster.hosts as [SimHost]
  cluster.kill([host])
  cluster.options = { zone: 'b', weight: 1, given: { zone: 'b', weight: 1 } }
  cluster.start([host])
  cluster.until('warned', () => cluster.logged('placement').length > 0)
  t.deepEqual(warnings(cluster), [
    'n1 was started with --zone b, but its zone is a: the flag counts only when a node first joins',
  ])
  cluster.ask(host, (node, deadlineMs, done) =>
    node.change({ kind: 'zone', member: 'n1,n2', zone: 'b', deadlineMs }, done),
  )
  cluster.wait(1_000)
  t.deepEqual(warnings(cluster), [])
  t.deepEqual(
    host
      .node!.cluster()
      .members.map(({ zone }) => zone)
      .sort(),
    ['a', 'b', 'b'],
  )
})

test('docs/operate/sites.md says which calls work while a site is away', (t) => {
  const page = readFileSync(new URL('../../../../docs/operate/sites.md', import.meta.url), 'utf8')
  const rows = [...page.matchAll(/^\| (.+?) \| (yes|no) \| (yes|no) \| (yes|no) \|$/gm)]
  const two = ScriptedCluster.inSites('aaabbb', 1, { n: 4 })
  const three = ScriptedCluster.inSites('aaabbbccc', 1, { n: 6 })
  for (const cluster of [two, three]) {
    cluster.cut(cluster.site('a'), cluster.hosts.slice(3))
    cluster.wait(10_000)
  }
  const columns = [
    [two, 'a'],
    [three, 'b'],
    [three, 'a'],
  ] as const
  const found = columns.map(([cluster, zone]) => {
    const host = cluster.site(zone)[0]!
    const names = { bucket: BUCKET, key: Buffer.from('k') }
    const works = (call: Parameters<typeof cluster.ask<{ status: string }>>[1]) =>
      cluster.ask(host, call).status === 'ok'
    const writes = (w: QuorumChoice, sloppy = true) =>
      KINDS.map((kind) => write(cluster, host, `${kind === 'change'}`, { kind, w, sloppy }).status === 'ok')
    const both = (r: QuorumChoice, sloppy = true) => [
      ...writes(r, sloppy),
      works((node, deadlineMs, done) => node.get({ ...names, r, sloppy, deadlineMs }, done)),
    ]
    const lists = (r: 'local' | 'quorum') => {
      const range = { bucket: BUCKET, prefix: new Uint8Array(0), after: undefined, limit: 10, r }
      return [works((node, deadlineMs, done) => node.list({ ...range, deadlineMs }, done))]
    }
    return {
      'reads and writes with `local`': both('local'),
      'reads and writes with `quorum`': both('quorum'),
      'the same with `sloppy: false`': both('quorum', false),
      'writes with `zones`': writes('zones'),
      'listings with `r=local`': lists('local'),
      'other listings, watches, `clear`, export, backup': lists('quorum'),
      'atomic keys and locks': [
        works((node, deadlineMs, done) =>
          node.atomic({ ...names, operation: { kind: 'get' }, deadlineMs }, done),
        ),
      ],
    }
  })
  const said = (results: boolean[]) =>
    [...new Set(results.map((isOk) => (isOk ? 'yes' : 'no')))].join(' and ')
  const calls = Object.keys(found[0]!) as (keyof (typeof found)[number])[]
  t.deepEqual(
    rows.map((row) => row.slice(1)),
    calls.map((call) => [call, ...found.map((column) => said(column[call]))]),
  )
})
