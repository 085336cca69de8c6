/** Moves in a cluster whose disks are full, or nearly so. */
import test from 'ava'
import type { Changed, ChangeRequest, Planned } from '../../../../src/node/1-base/api/administration.js'
import type { Series } from '../../../../src/node/1-base/metrics.js'
import type { NodeOptions } from '../../../../src/node/1-base/options.js'
import type { RotundaNode } from '../../../../src/node/7-assembly/node.js'
import type { SimHost } from '../../../generated/sim/host.js'
import { ScriptedCluster } from '../../../support/scripted/scripted-cluster.js'

const FLOOR = 64 * 1024
const VALUE = { value: Buffer.alloc(4_000) }
const keysOf = (prefix: string, length: number) => Array.from({ length }, (_, at) => `${prefix}${at}`)
const KEYS = keysOf('k', 120)

/** `members` hold the keys, and one more host can join. */
function filled(members: number, options: Partial<NodeOptions> = {}) {
  const cluster = ScriptedCluster.formed(
    members + 1,
    { n: 3, partitions: 16, minFreeBytes: FLOOR, ...options },
    members,
  )
  const hosts = cluster.hosts.slice(0, members)
  const [n1, n2, n3, n4] = cluster.hosts as [SimHost, SimHost, SimHost, SimHost]
  for (const key of KEYS) cluster.write(n1, 'put', key, 'all', VALUE)
  const change = (
    wanted: Omit<ChangeRequest, 'deadlineMs'> | { kind: 'copies'; copies: number; force?: true },
    at = n1,
  ) => cluster.ask<Changed>(at, (node, deadlineMs, done) => node.change({ ...wanted, deadlineMs }, done))
  /** Leaves each disk this many bytes above the floor. */
  const limit = (limited: readonly SimHost[], spareBytes: number) => {
    for (const { disk } of limited) disk.sizeBytes = disk.usedBytes + FLOOR + spareBytes
    cluster.wait(2_000)
  }
  const untilStalled = () => cluster.until('stalled', () => n1.node!.cluster().move?.stalled !== undefined)
  const hasAll = (keys = KEYS) => keys.every((key) => cluster.has(n1, key, 'quorum') === true)
  const sum = (series: Series) => hosts.reduce((all, { node }) => all + node!.measurements().get(series)!, 0)
  return { cluster, hosts, n1, n2, n3, n4, change, limit, untilStalled, hasAll, sum }
}

/** n4 leaves, and the three others have room for clients and little more. */
function stalledLeave(spareBytes = 30_000, options: Partial<NodeOptions> = {}) {
  const world = filled(4, options)
  const ring = world.n1.node!.ring()
  world.limit(world.hosts.slice(0, 3), spareBytes)
  const forced = world.change({ ...LEAVE, force: true })
  world.untilStalled()
  world.cluster.wait(3_000)
  return { ...world, ring, forced }
}

const LEAVE = { kind: 'leave', member: 'n4' } as const
const CANCEL = { ...LEAVE, cancel: true }

test('a join relieves three full members that have each missed writes', (t) => {
  const { cluster, hosts, n1, n4, limit, hasAll } = filled(3, { hintBytes: 0, exchangeEveryMs: 0 })
  for (const [at, host] of hosts.entries()) {
    limit([host], -1_000)
    for (const key of keysOf(host.name, 60)) cluster.write(hosts[(at + 1) % 3]!, 'put', key, 2)
    limit([host], 1e9)
  }
  limit(hosts, -10_000)
  t.throws(() => cluster.write(n1, 'put', 'more'), { message: /STORAGE_FULL/ })

  cluster.start([n4])
  cluster.settle()
  cluster.wait(4_000)

  t.true(hasAll([...KEYS, ...hosts.flatMap(({ name }) => keysOf(name, 60))]))
  for (const key of keysOf('more', 20)) cluster.write(n1, 'put', key)
})

test('N does not fall to a full owner that lacks a write', (t) => {
  const { cluster, hosts, n1, n3, limit, change, untilStalled, hasAll } = filled(3)
  limit([n3], -40_000)
  for (const key of keysOf('missed', 80)) cluster.write(n1, 'put', key, 2)
  t.is(change({ kind: 'copies', copies: 1 }).status, 'ok')
  // Other files take whatever it frees.
  n3.disk.sizeBytes = FLOOR / 2
  cluster.wait(5_000)
  t.true(hasAll(keysOf('missed', 80)))
  untilStalled()
  t.like(n1.node!.cluster().stalls, [{ job: 'move', waitsFor: 'n3', reason: 'no-room' }])

  limit([n3], 1e9)
  cluster.settle(hosts)
  t.true(hasAll(keysOf('missed', 80)))
})

test('a change that does not fit is refused, its plan says why, and a removal only warns', (t) => {
  const { cluster, hosts, n1, n4, limit, change } = filled(4)
  limit(hosts, 70_000)
  const { members, warnings } = (n1.node as RotundaNode).plan(LEAVE) as Planned
  for (const { receivesBytes, roomBytes } of members.slice(0, 3)) {
    t.true(receivesBytes! > 80_000 && receivesBytes! < 170_000, `${receivesBytes}`)
    t.true(roomBytes! > 0 && roomBytes! < 30_000, `${roomBytes}`)
  }
  t.regex(warnings![0]!.problem, /n1 has room for .*; n2 .*; n3 /)

  const refusal = { code: 'STORAGE_FULL', reason: 'needs-force' }
  t.like(change(LEAVE), refusal)
  t.like(change({ kind: 'weight', member: 'n2', weight: 3 }), refusal)
  t.like(change({ kind: 'zone', member: 'n2', zone: 'b' }), refusal)
  t.like(change({ kind: 'copies', copies: 4 }), refusal)
  t.is(n1.node!.cluster().transfers, 0)

  cluster.kill([n4])
  cluster.wait(5_000)
  t.regex((change({ kind: 'remove', member: 'n4' }) as Changed).warning!, /will stand still/)
})

test('a forced leave pauses while clients can still write, says why, and goes on when there is room', (t) => {
  const { cluster, hosts, n1, n4, limit, forced, sum, hasAll } = stalledLeave()
  t.regex((forced as Changed).warning!, /will stand still/)
  t.like(n4.node!.cluster().move, {
    stalled: 'there is no room for it on the disk of n1, n2, n3',
    leftSeconds: undefined,
  })
  t.is(sum('job_stalled{task="move"}'), 3)
  for (const key of keysOf('more', 5)) cluster.write(n1, 'put', key, 'all', VALUE)

  limit(hosts, 1e9)
  cluster.until('n4 has left', () => cluster.ended.length === 1)
  t.deepEqual(n1.node!.cluster().stalls, [])
  t.true(hasAll())
})

test('a cancelled leave gives every partition its former owners, and the member can leave again', (t) => {
  const { cluster, hosts, n1, ring, change, limit, hasAll } = stalledLeave(85_000)
  const { partitions, left } = n1.node!.cluster().move!
  t.true(left < partitions, 'some partitions have moved')
  t.is(change(CANCEL).status, 'ok')
  cluster.settle(hosts)
  const sorted = ({ owners }: typeof ring) => owners.map((list) => list.toSorted())
  t.deepEqual(sorted(n1.node!.ring()), sorted(ring))
  t.true(hasAll())
  t.like(change(CANCEL), { code: 'BAD_PARAM', message: 'n4 is not leaving; nothing was changed.' })

  limit(hosts, 1e9)
  t.is(change(LEAVE).status, 'ok')
  cluster.until('n4 has left', () => cluster.ended.length === 1)
  t.like(change(CANCEL), { code: 'NOT_FOUND' })
  t.true(hasAll())
})

test('a cancel that the leaver hears of too late leaves nothing waiting for it', (t) => {
  const { cluster, hosts, n1, n4, change, hasAll } = filled(4)
  const hasLeft = () => n4.node?.cluster().members.some(({ status }) => status === 'removed') === true
  cluster.filter((_, from) => from === n4 && hasLeft())
  change(LEAVE)
  cluster.until('n4 has recorded its leave', hasLeft)
  t.is(change(CANCEL).status, 'ok')
  cluster.filter()
  cluster.settle(hosts.slice(0, 3))
  cluster.until('n4 has exited', () => cluster.ended.length === 1)
  t.is(cluster.ended[0]!.kind, 'left')
  t.is(n1.node!.ring().members.length, 3)
  t.true(hasAll())
})

test('a leaver that restarts before it hears of a late cancel reports no rows', (t) => {
  const { cluster, hosts, n4, change } = filled(4)
  const hasLeft = () => n4.node?.cluster().members.some(({ status }) => status === 'removed') === true
  cluster.filter((_, from) => from === n4 && hasLeft())
  change(LEAVE)
  cluster.until('n4 has recorded its leave', hasLeft)
  cluster.kill([n4])
  t.is(change(CANCEL).status, 'ok')
  cluster.filter()
  cluster.start([n4], hosts.slice(0, 3))
  cluster.until('n4 has exited', () => cluster.ended.length === 1)
  t.like(cluster.ended[0], { kind: 'left', unmerged: undefined })
})

test('a member of two processes stays with both after a cancel, and leaves with both', (t) => {
  const { cluster, hosts, n1, n4, change, limit, untilStalled, hasAll } = filled(4)
  const { options } = cluster
  const core = cluster.makeCore(n4, 2)
  cluster.kill([n4])
  cluster.options = { ...options, cores: 2 }
  cluster.start([n4])
  cluster.wait(3_000)
  cluster.options = options
  cluster.start([core], hosts)
  cluster.settle([...hosts, core])

  limit([n1], 10_000)
  change({ ...LEAVE, force: true })
  untilStalled()
  t.is(change(CANCEL).status, 'ok')
  cluster.settle([...hosts, core])
  t.deepEqual(cluster.ended, [])

  limit([n1], 1e9)
  change(LEAVE)
  cluster.until('both have left', () => cluster.ended.filter(({ kind }) => kind === 'left').length === 2)
  t.true(hasAll())
})

test('a node that joins during a stalled leave takes the partitions of the leaver', (t) => {
  const { cluster, n4, hasAll } = stalledLeave()
  cluster.start(cluster.hosts.slice(4))
  cluster.settle(cluster.hosts.filter((host) => host !== n4))
  t.true(hasAll())
})

test('a weight and N can be set back while their move stands still, and not while it runs', (t) => {
  const { cluster, hosts, limit, change, untilStalled } = filled(4)
  limit(hosts, 30_000)
  const weight = { kind: 'weight', member: 'n2', weight: 1 } as const
  const copies = { kind: 'copies', copies: 3 } as const
  for (const [wrong, back] of [
    [{ ...weight, weight: 3 }, weight],
    [{ ...copies, copies: 4 }, copies],
  ] as const) {
    change({ ...wrong, force: true })
    t.like(change(back), { reason: 'still-moving' })
    untilStalled()
    t.like(change(back), { status: 'ok', moving: 0 })
    cluster.wait(1_000)
  }
})

test('tombstones and expired values are removed while their partitions move', (t) => {
  const { cluster, n1, sum } = stalledLeave(10_000, { expiryGraceMs: 500 })
  for (const key of keysOf('brief', 12))
    cluster.write(n1, 'put', key, 'all', { expiryMs: Math.round(n1.clock.wallMs()) + 1_000 })
  for (const key of KEYS.slice(0, 6)) cluster.write(n1, 'delete', key)
  cluster.wait(6_000)
  t.is(n1.node!.cluster().transfers, 12)
  t.is(sum('tombstones_reaped_total'), 18)
  t.is(sum('tombstones'), 0)
})

test('a refill ends although another owner is full and lacks rows', (t) => {
  const { cluster, hosts, n1, n2, n3, limit } = filled(3)
  limit([n3], -10_000)
  for (const key of keysOf('missed', 60)) cluster.write(n1, 'put', key, 2)
  cluster.kill([n2])
  n2.disk.wipe()
  cluster.start([n2])
  cluster.wait(1_000)
  cluster.settle(hosts)
  cluster.kill([n1])
  t.true(keysOf('missed', 60).every((key) => cluster.has(n2, key, 2) === true))
})

test('a node that cannot measure its disk, as with MySQL, reports no free space', (t) => {
  const cluster = ScriptedCluster.formed(1)
  const [{ disk, node }] = cluster.hosts as [SimHost]
  const isReported = (sizeBytes: number) => {
    disk.sizeBytes = sizeBytes
    cluster.wait(2_000)
    return node!.cluster().condition!.storage.freeBytes !== undefined
  }
  t.deepEqual([1e9, Number.MAX_SAFE_INTEGER].map(isReported), [true, false])
})
