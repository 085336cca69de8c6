/** What `rotunda compact` waits for, on simulated clusters. Their disks hold only rows and hints, and no dead bytes. */
import test from 'ava'
import type { Changed, Compacting, CompactRequest } from '../../../../src/node/1-base/api/administration.js'
import type { Found, Written } from '../../../../src/node/1-base/api/requests.js'
import type { Change } from '../../../../src/protocol/documents/change.js'
import { versionsOf } from '../../../../src/server/values.js'
import type { SimHost } from '../../../generated/sim/host.js'
import { BUCKET, ScriptedCluster } from '../../../support/scripted/scripted-cluster.js'
import { write } from './writes.js'

const SECRET = 'the old address'

function ask(cluster: ScriptedCluster, wants: CompactRequest['wants'], members: readonly string[] = []) {
  return cluster.ask<Compacting>(cluster.hosts[0]!, (node, deadlineMs, done) =>
    node.compact({ wants, members, deadlineMs }, done),
  )
}

/** Waits for the end, and returns the problems. */
function outcome(cluster: ScriptedCluster, names: readonly string[] = []): string[] {
  const members = () => (ask(cluster, 'report', names) as Compacting).members
  for (let seconds = 0; members().some(({ compaction }) => compaction?.state === 'running'); seconds++) {
    if (seconds > 1_000) throw new Error(JSON.stringify(members()))
    cluster.wait(1_000)
  }
  return members().flatMap(({ problem, compaction }) => problem ?? compaction!.problems)
}

function compact(cluster: ScriptedCluster, names: readonly string[] = []): string[] {
  ask(cluster, 'compaction', names)
  return outcome(cluster, names)
}

function holders(hosts: readonly SimHost[]): string[] {
  return hosts
    .filter(({ disk }) => disk.keys().some((key) => Buffer.from(disk.get(key)!).includes(SECRET)))
    .map(({ name }) => name)
}

function expireSecret(cluster: ScriptedCluster): void {
  write(cluster, 'a/k', SECRET, { expiryMs: Math.ceil(cluster.hosts[0]!.clock.wallMs()) + 1_000 })
  cluster.wait(2_000)
}

test('compaction waits until a replica has the delete that it missed', (t) => {
  for (const stale of [0, 1, 2]) {
    const cluster = ScriptedCluster.formed(3, { exchangeEveryMs: 60_000, hintBytes: 0, gcEveryMs: 0 })
    const { name } = cluster.hosts[stale]!
    write(cluster, 'a/k', SECRET, { w: 'all' })
    cluster.wait(10_000)
    cluster.filter(({ type }, _, to) => to.name === name && /write/i.test(type))
    write(cluster, 'a/k', undefined, { via: cluster.hosts[(stale + 1) % 3]! })
    cluster.wait(6_000)
    cluster.filter()
    t.deepEqual(holders(cluster.hosts), [name])
    t.deepEqual([compact(cluster, [name]), holders(cluster.hosts)], [[], []])
  }
})

test('a node with an outdated ring does not call its compaction complete', (t) => {
  for (const at of [0, 1, 2]) {
    const cluster = ScriptedCluster.formed(3, { hintBytes: 0, gcEveryMs: 0 })
    const [stale, via] = [cluster.hosts[at]!, cluster.hosts[(at + 1) % 3]!]
    write(cluster, 'a/k', SECRET, { w: 'all' })
    const others = cluster.hosts.filter((host) => host !== stale)
    cluster.cut([stale], others)
    cluster.wait(20_000)
    write(cluster, 'a/k', undefined, { via })
    cluster.ask<Changed>(via, (node, deadlineMs, done) =>
      node.change({ kind: 'remove', member: stale.name, deadlineMs }, done),
    )
    cluster.settle(others)
    cluster.filter(({ type }, _, to) => to === stale && type.startsWith('gossip'))
    cluster.cut([stale], others, false)
    cluster.wait(10_000)
    cluster.ask<Compacting>(stale, (node, deadlineMs, done) =>
      node.compact({ wants: 'compaction', members: [stale.name], deadlineMs }, done),
    )
    cluster.wait(10_000)
    t.deepEqual(
      [holders(cluster.hosts), cluster.logged('compaction-began'), cluster.logged('compaction-ended')],
      [[stale.name], [stale.name], []],
    )
  }
})

test('compaction takes deleted values out of hints, and names the member that is down', (t) => {
  const cluster = ScriptedCluster.formed(4)
  const down = cluster.hosts.slice(3)
  const keys = Array.from({ length: 150 }, (_, at) => `a/${at}`)
  cluster.kill(down)
  cluster.wait(10_000)
  for (const key of keys) write(cluster, key, SECRET)
  cluster.filter(({ type }) => /hint/i.test(type))
  for (const key of keys) write(cluster, key, undefined)
  cluster.wait(20_000)
  cluster.filter()
  t.notDeepEqual(holders(cluster.hosts), [])
  t.deepEqual([compact(cluster), holders(cluster.hosts)], [['n4 is down'], []])
})

test('compaction lets no hints grow beyond their capacity, and says so', (t) => {
  const hintBytes = 10_000
  const cluster = ScriptedCluster.formed(4, { hintBytes })
  const keys = Array.from({ length: 20 }, (_, at) => `a/${at}`)
  cluster.kill(cluster.hosts.slice(3))
  cluster.wait(10_000)
  for (const key of keys) write(cluster, key, SECRET)
  for (const key of keys) write(cluster, key, 'x'.repeat(2 * hintBytes))
  t.regex(compact(cluster).join(), /room to bring its hints up to date/)
  for (const { node } of cluster.hosts.slice(0, 3))
    t.true(node!.measurements().get('hints_bytes')! <= hintBytes)
})

/** The first change, two concurrent ones, and what they leave. Undefined is a delete. */
const RACES: readonly (readonly [Change, Change, Change | undefined, string])[] = [
  [{ set: { a: SECRET } }, { increment: { n: 1 } }, { set: { a: null } }, '{"n":1}'],
  [{ set: { a: SECRET } }, { increment: { n: 1 } }, undefined, '{"n":1}'],
  [{ set: { a: 1 } }, { set: { a: SECRET } }, { set: { a: 2 } }, '{"a":2}'],
  [{ set: { a: 1 } }, { set: { a: { b: SECRET } } }, { set: { a: 2 } }, '{"a":2}'],
  [{ set: { a: 1 } }, { replaceAll: { b: SECRET } }, { replaceAll: { c: 2 } }, '{"c":2}'],
  [
    { set: { a: [SECRET] } },
    { update: { from: { a: [] }, to: { a: [2, 1] } } },
    { remove: { a: [SECRET] } },
    '{"a":[2,1]}',
  ],
]

test('compaction removes what concurrent changes of a document have hidden', (t) => {
  const cluster = ScriptedCluster.formed(3, { minFreeBytes: 64_000 })
  const [a, ...others] = cluster.hosts as [SimHost, SimHost, SimHost]
  const keyAt = (at: number) => ({ bucket: BUCKET, key: Buffer.from(`${at}`) })
  const play = (step: 0 | 1 | 2, via: SimHost, w: number) => {
    for (const [at, { [step]: change }] of RACES.entries()) {
      const request = { ...keyAt(at), w, operation: undefined, returnObject: false, maxValueBytes: 10_000 }
      if (change === undefined) write(cluster, `b/${at}`, undefined, { via })
      else
        cluster.ask<Written>(via, (node, deadlineMs, done) =>
          node.changeDocument({ ...request, change, wallMs: via.clock.wallMs(), deadlineMs }, done),
        )
    }
    cluster.wait(10_000)
  }
  play(0, a, 3)
  cluster.cut([a], others)
  cluster.wait(10_000)
  play(1, a, 1)
  play(2, others[0], 2)
  cluster.cut([a], others, false)
  cluster.wait(20_000)
  for (const { disk } of cluster.hosts) disk.sizeBytes = disk.usedBytes + 50_000
  cluster.wait(2_000)
  t.regex(compact(cluster).join(), /could not wait for disk space/)
  for (const { disk } of cluster.hosts) disk.sizeBytes = 1e9
  cluster.wait(2_000)
  t.is(holders(cluster.hosts).length, 3)
  t.deepEqual([compact(cluster), holders(cluster.hosts)], [[], []])
  for (const [at, [, , , json]] of RACES.entries()) {
    const read = cluster.ask<Found>(a, (node, deadlineMs, done) =>
      node.get({ ...keyAt(at), r: 3, deadlineMs }, done),
    )
    t.is(`${versionsOf((read as Found).object!).live.map(({ value }) => Buffer.from(value))}`, json)
  }
})

test('compaction waits for the removal of expired values, also over a crash', (t) => {
  const cluster = ScriptedCluster.formed(3, { expiryGraceMs: 30_000 })
  expireSecret(cluster)
  ask(cluster, 'compaction')
  cluster.wait(5_000)
  t.regex((ask(cluster, 'report') as Compacting).members[1]!.compaction!.waitsFor!, /expired values/)
  cluster.kill([cluster.hosts[1]!])
  cluster.start([cluster.hosts[1]!])
  cluster.settle()
  cluster.wait(3_000)
  t.is(holders(cluster.hosts).length, 3)
  t.deepEqual([outcome(cluster), holders(cluster.hosts)], [[], []])
})

test('compaction without a majority ends, and says what it could not wait for', (t) => {
  const cluster = ScriptedCluster.formed(3)
  expireSecret(cluster)
  cluster.kill(cluster.hosts.slice(1))
  t.regex(
    compact(cluster, ['n1']).join('\n'),
    /^n1 may still hold .* with n2, n3.*\nn1 may still hold .* expired values/,
  )
})

test('compaction can be cancelled, and is refused for a wrong name', (t) => {
  const cluster = ScriptedCluster.formed(2, {}, 1)
  expireSecret(cluster)
  ask(cluster, 'compaction')
  ask(cluster, 'cancellation')
  t.deepEqual(outcome(cluster), ['n1 was told to stop compacting'])
  t.like(ask(cluster, 'compaction', ['n1', 'n9']), { message: 'No member is named n9; nothing was done.' })
})
