/** Incidents on simulated clusters in which several disks lose data: what is repaired, and what is reported. */
import test, { type ExecutionContext } from 'ava'
import { type DiskLoss, mergeDiskLosses, partitionsOf } from '../../../../src/protocol/losses/disk-losses.js'
import { RowBook } from '../../../generated/sim/check/row-book.js'
import { Violations } from '../../../generated/sim/check/violation.js'
import { Counters } from '../../../generated/sim/counters.js'
import type { SimHost } from '../../../generated/sim/host.js'
import { Ledger } from '../../../generated/sim/ledger.js'
import { filterMessages } from '../../../generated/sim/message-filter.js'
import { makeNode } from '../../../generated/sim/node-maker.js'
import { Prng } from '../../../generated/sim/prng.js'
import { insist, type Request, RestingKeys } from '../../../generated/sim/resting-keys.js'
import { type ConfigOverrides, configure } from '../../../generated/sim/swarm.js'
import { Timeline } from '../../../generated/sim/timeline.js'
import { Trace } from '../../../generated/sim/trace.js'
import { World } from '../../../generated/sim/world.js'

const PARTITIONS = 32
const ALL_THERE = { missing: [], unreadable: [] }

/** A whole cluster with 150 plain keys, and 12 atomic ones where its mode allows them. */
class Cluster {
  readonly world: World
  readonly keys: RestingKeys
  readonly hosts: [SimHost, SimHost, SimHost, SimHost, SimHost]
  readonly #counters = new Counters()
  readonly #t: ExecutionContext

  constructor(t: ExecutionContext, overrides: ConfigOverrides = {}) {
    const base = {
      nodes: 3,
      n: 3,
      partitions: PARTITIONS,
      linkMs: 1,
      exchangeEveryMs: 30_000,
      unbudgeted: true,
    }
    const config = configure(1, { only: [], ...base, ...overrides })
    const prng = new Prng('disk losses')
    const timeline = new Timeline(prng.split('timeline'), new Trace(false))
    const violations = new Violations(() => timeline.nowMs, ['crash'])
    const book = new RowBook(new Ledger(), violations)
    const make = makeNode(config, () => {})
    this.#t = t
    this.world = new World(config, timeline, prng, make, book, violations, this.#counters)
    this.hosts = [...this.world.hosts] as Cluster['hosts']
    t.teardown(() => {
      if (violations.any) throw new Error(violations.found[0]!.sentence)
    })
    for (const [index, host] of this.hosts.entries()) this.world.startLater(host, 200 * index)
    this.untilWhole()
    this.world.formed()
    this.keys = new RestingKeys(this.world, this.#runUntil, 150, config.durability === 'os' ? 0 : 12)
    t.true(this.keys.write())
  }

  readonly #runUntil = (untilMs: number, done: () => boolean): boolean => {
    const { timeline } = this.world
    while (timeline.nowMs < untilMs && !done()) timeline.runUntil(timeline.nowMs + 20, () => false)
    return done()
  }

  wait(ms: number): void {
    this.#runUntil(this.world.timeline.nowMs + ms, () => false)
  }

  until(what: string, done: () => boolean): void {
    this.#t.true(
      this.#runUntil(this.world.timeline.nowMs + 50_000, done),
      `${what} ${this.world.whyNotHealthy()}`,
    )
  }

  /** Starts the hosts that are off, and waits until no repair is left. */
  untilWhole(): void {
    for (const host of this.world.hosts) this.world.startLater(host, 500)
    const isSound = (host: SimHost) => !host.disk.hasDamagedTable
    this.until('the cluster is whole', () => this.world.isWhole() && this.world.hosts.every(isSound))
    this.wait(3_000)
  }

  wipe(...hosts: SimHost[]): void {
    for (const host of hosts) {
      host.crash(false)
      host.disk.wipe()
    }
  }

  /** The block of a table that has these keys goes bad while the node is down. */
  spoilTable(host: SimHost, keys: readonly string[]): void {
    host.crash(false)
    host.disk.damageTable(keys.map((key) => this.keys.rowOf(key)))
  }

  spoilRows(host: SimHost, keys: readonly string[]): void {
    host.crash(false)
    for (const key of keys) host.disk.damaged.set(this.keys.rowOf(key), 'flip')
  }

  /** Makes an operator's request until it succeeds. */
  ask(request: Request<boolean>): void {
    this.#t.is(insist(this.world, this.#runUntil, 50_000, new Map([['', request]])).size, 1)
  }

  change(kind: 'remove' | 'leave', host: SimHost): void {
    if (kind === 'remove') this.world.markRemoved(host)
    this.ask((node, deadlineMs, done) =>
      node.change({ kind, member: host.name, force: true, loseData: true, deadlineMs }, ({ status }) =>
        done(status === 'ok' || undefined),
      ),
    )
  }

  /** The partitions whose owners are all among these. */
  ownedBy(...hosts: SimHost[]): number[] {
    const { owners, members } = this.hosts[0].node!.ring()
    const isAmong = (index: number) => hosts.some(({ name }) => name === members[index]!.name)
    return [...owners.keys()].filter((partition) => owners[partition]!.every(isAmong))
  }

  keysOf(partitions: readonly number[]): string[] {
    return this.keys.keys.filter((key) => partitions.includes(this.keys.partitionOf(key, PARTITIONS)))
  }

  logged(event: string): number {
    return this.#counters.counts.get(`log ${event}`) ?? 0
  }

  /** By member, the partitions that it reports to have lost most of their copies. */
  get majorityLosses(): (number | undefined)[] {
    return this.world.up().map(({ node }) => node!.measurements().get('majority_loss_partitions'))
  }

  acknowledge({ name: member }: SimHost): void {
    this.ask((node, deadlineMs, done) =>
      node.acknowledgeLoss({ member, deadlineMs }, ({ status }) => done(status === 'ok' || undefined)),
    )
    this.wait(1_000)
  }

  /** Increments an atomic counter, and returns its version. */
  increment(): number {
    const [bucket, key] = [Buffer.from('counters'), Buffer.from('k')]
    let version = 0
    this.ask((node, deadlineMs, done) =>
      node.atomic(
        { bucket, key, operation: { kind: 'increment', by: 1, ttlMs: 0 }, deadlineMs },
        (outcome) => {
          if ('version' in outcome) version = outcome.version
          done(version > 0 || undefined)
        },
      ),
    )
    return version
  }

  /** Every member reports these numbers of lost and of damaged partitions. */
  reports(lost: number, damaged = 0): void {
    for (const { name, node } of this.world.hosts) {
      const metrics = node!.measurements()
      this.#t.deepEqual(
        [metrics.get('lost_partitions'), metrics.get('damaged_partitions')],
        [lost, damaged],
        name,
      )
    }
  }
}

test('three of five come back empty: all members report the lost partitions, until that is acknowledged', (t) => {
  const cluster = new Cluster(t, { nodes: 5 })
  const [n1, , n3, n4, n5] = cluster.hosts
  const lost = cluster.ownedBy(n3, n4, n5)
  t.true(lost.length > 0)
  cluster.wipe(n3, n4, n5)
  cluster.untilWhole()
  t.deepEqual(cluster.keys.read(10_000), { missing: cluster.keysOf(lost), unreadable: [] })
  cluster.reports(lost.length)
  t.like(n1.node!.cluster().condition?.losses, [
    { cause: 'disks', members: ['n3', 'n4', 'n5'], of: PARTITIONS },
  ])
  t.true(cluster.logged('partitions-lost') >= 5)

  for (const host of cluster.hosts) host.crash(true)
  cluster.wipe(n1)
  cluster.untilWhole()
  cluster.reports(lost.length)
  cluster.ask((node, deadlineMs, done) =>
    node.acknowledgeLoss({ member: 'n4', deadlineMs }, ({ status }) => done(status === 'ok' || undefined)),
  )
  cluster.wait(100)
  for (const host of cluster.hosts) host.crash(true)
  cluster.untilWhole()
  cluster.reports(0)

  cluster.wipe(n3, n4, n5)
  cluster.untilWhole()
  cluster.reports(lost.length)
})

test('owners that are emptied in turn lose the partitions that the first had not copied yet', (t) => {
  const cluster = new Cluster(t)
  const [n1, n2, n3] = cluster.hosts
  let pages = 0
  filterMessages(cluster.world.fabric, (message) => message.type === 'rangeRows' && pages++ > 0)
  cluster.wipe(n1)
  cluster.world.start(n1)
  cluster.until('n1 has one page', () => pages > 1)
  cluster.wait(1_000)
  const copied = cluster.keys.keys.filter((key) => cluster.keys.isOn(n1, key))
  // The page has reached the end of its run of partitions, which is that of any lane.
  const partitions = copied.map((key) => cluster.keys.partitionOf(key, PARTITIONS))
  const whole = 1 + Math.max(...partitions) - Math.min(...partitions)
  // What it has copied is remembered through a restart.
  n1.crash(false)
  cluster.wipe(n2, n3)
  filterMessages(cluster.world.fabric, undefined)
  cluster.untilWhole()
  t.true(whole > 0)
  cluster.reports(PARTITIONS - whole)
  t.is(cluster.keys.read(10_000).missing.length, cluster.keys.keys.length - copied.length)
})

test('one owner removed and two emptied are a loss', (t) => {
  const cluster = new Cluster(t, { nodes: 5 })
  const [, , n3, n4, n5] = cluster.hosts
  const lost = cluster.ownedBy(n3, n4, n5)
  cluster.wipe(n3, n4, n5)
  for (const host of [n3, n4]) cluster.world.start(host)
  cluster.wait(15_000)
  cluster.change('remove', n5)
  cluster.untilWhole()
  cluster.reports(lost.length)
  t.deepEqual(cluster.keys.read(10_000), { missing: cluster.keysOf(lost), unreadable: [] })
})

test('with N = 1, one empty disk is a loss', (t) => {
  const cluster = new Cluster(t, { n: 1 })
  const lost = cluster.ownedBy(cluster.hosts[1])
  cluster.wipe(cluster.hosts[1])
  cluster.untilWhole()
  cluster.reports(lost.length)
})

test('a single node reports that its log has lost synced writes, and only once', (t) => {
  const cluster = new Cluster(t, { nodes: 1 })
  const [n1] = cluster.hosts
  cluster.wait(3_000)
  n1.crash(false)
  t.true(n1.disk.loseTail(new Prng('tail'), cluster.world.timeline.nowMs - 2_500) > 0)
  cluster.untilWhole()
  cluster.reports(0, PARTITIONS)
  cluster.ask((node, deadlineMs, done) =>
    node.acknowledgeLoss({ member: 'n1', deadlineMs }, ({ status }) => done(status === 'ok' || undefined)),
  )
  n1.crash(false)
  cluster.untilWhole()
  cluster.reports(0)
})

test('a rolling swap that waits, and a power cut of all nodes, lose no partition', (t) => {
  for (const durability of ['fsync', 'buffered', 'os'] as const) {
    const cluster = new Cluster(t, { durability })
    for (const { disk } of cluster.hosts) disk.sync()
    cluster.keys.write()
    for (const host of cluster.hosts) host.crash(true)
    cluster.untilWhole()
    for (const host of durability === 'fsync' ? cluster.hosts : []) {
      cluster.wipe(host)
      cluster.untilWhole()
    }
    cluster.reports(0)
    t.is(cluster.logged('unsynced-writes-lost') > 0, durability === 'os', durability)
    t.true(cluster.logged('rebuild-complete') >= 3, durability)
    t.is(cluster.logged('repaired-without-quorum'), 0, durability)
  }
})

test('in mode os, a power cut of all owners is reported until it is acknowledged, and that of one is not', (t) => {
  const cluster = new Cluster(t, { durability: 'os' })
  const reported = () => cluster.hosts.map(({ node }) => node!.measurements().get('unsynced_loss_partitions'))
  const crash = (hosts: readonly SimHost[], losesPower: boolean) => {
    for (const { disk } of cluster.hosts) disk.sync()
    cluster.keys.write()
    for (const host of hosts) host.crash(losesPower)
    cluster.untilWhole()
    return reported()
  }
  t.deepEqual(crash(cluster.hosts, false), [0, 0, 0])
  t.deepEqual(crash([cluster.hosts[0]], true), [0, 0, 0])
  t.deepEqual(crash(cluster.hosts, true), [PARTITIONS, PARTITIONS, PARTITIONS])
  t.deepEqual(crash(cluster.hosts, false), [PARTITIONS, PARTITIONS, PARTITIONS], 'it is stored')
  cluster.acknowledge(cluster.hosts[1])
  t.deepEqual(reported(), [0, 0, 0])
})

test('two of three empty disks are reported as a possible loss, until it is acknowledged', (t) => {
  const cluster = new Cluster(t)
  cluster.wipe(cluster.hosts[0], cluster.hosts[1])
  cluster.untilWhole()
  t.deepEqual(cluster.keys.read(10_000), ALL_THERE)
  cluster.reports(0)
  t.true(cluster.logged('repaired-without-quorum') > 0)
  for (const host of cluster.hosts) host.crash(false)
  cluster.untilWhole()
  t.deepEqual(cluster.majorityLosses, [PARTITIONS, PARTITIONS, PARTITIONS])
  cluster.acknowledge(cluster.hosts[2])
  t.deepEqual(cluster.majorityLosses, [0, 0, 0])
})

test('with buffered, a crash beside an empty disk is no lost majority, and a second empty disk is', (t) => {
  const cluster = new Cluster(t, { durability: 'buffered' })
  const [n1, n2] = cluster.hosts
  // Otherwise n2 may be complete first, and n1 has nothing to report.
  const holdUpN2 = () =>
    filterMessages(
      cluster.world.fabric,
      ({ type }, _, to) => type === 'treeRootsFound' && to === n2.identity.peerAddress,
    )
  const startInTurn = () => {
    cluster.world.start(n1)
    cluster.until('n1 has joined', () => n1.node?.measurements().get('rebuilding') === 1)
    cluster.wait(500)
    cluster.world.start(n2)
  }
  const reported = () => {
    cluster.until('n1 is complete', () => n1.node?.measurements().get('rebuilding') === 0)
    filterMessages(cluster.world.fabric, undefined)
    cluster.untilWhole()
    const metrics = n1.node!.measurements()
    return [metrics.get('majority_loss_partitions'), metrics.get('unsynced_loss_partitions')]
  }
  holdUpN2()
  cluster.wipe(n1)
  n2.crash(false)
  startInTurn()
  t.deepEqual(reported(), [0, PARTITIONS])
  cluster.acknowledge(n1)

  holdUpN2()
  cluster.wipe(n2)
  cluster.world.start(n2)
  cluster.wait(5_000)
  cluster.wipe(n1)
  n2.crash(false)
  startInTurn()
  t.deepEqual(reported(), [PARTITIONS, 0])
})

test('versions grow after two of three machines come back empty with their clocks behind', (t) => {
  const cluster = new Cluster(t)
  const [n1, n2, n3] = cluster.hosts
  n3.crash(false)
  const before = cluster.increment()
  cluster.wipe(n1, n2)
  for (const { clock } of [n1, n2]) clock.jump(-3_600_000)
  cluster.untilWhole()
  t.true(cluster.increment() > before)
})

test('the forced removal of two of five members is reported as a possible loss, and that of one is not', (t) => {
  const cluster = new Cluster(t, { nodes: 5 })
  const [, , , n4, n5] = cluster.hosts
  const shared = cluster.hosts.slice(0, 3).flatMap((third) => cluster.ownedBy(third, n4, n5)).length
  t.true(shared > 0)
  for (const host of [n4, n5]) host.crash(false)
  cluster.change('remove', n4)
  cluster.wait(3_000)
  t.deepEqual(cluster.majorityLosses, [0, 0, 0])
  cluster.change('remove', n5)
  cluster.wait(3_000)
  t.deepEqual(cluster.majorityLosses, [shared, shared, shared])
  cluster.acknowledge(n5)
  t.deepEqual(cluster.majorityLosses, [0, 0, 0])
})

const SOME = ['p1', 'p2', 'p3', 'a1', 'a2']

test('a refill and the repair of a table do not wait for each other', (t) => {
  const cluster = new Cluster(t)
  const [n1, n2] = cluster.hosts
  cluster.wipe(n1)
  cluster.spoilTable(n2, SOME)
  for (const host of [n1, n2]) cluster.world.start(host)
  cluster.until('n2 repairs its table', () => cluster.logged('storage-mended') > 0)
  t.true(
    cluster.keys.keys.every((key) => cluster.keys.isOn(n1, key)),
    'n2 has served reads until n1 had all that n3 has',
  )
  cluster.untilWhole()
  t.deepEqual(cluster.keys.read(10_000), ALL_THERE)
  cluster.reports(0)
})

test('the repair of a table waits while a refill copies from another owner, however long that takes', (t) => {
  const cluster = new Cluster(t)
  const [n1, n2, n3] = cluster.hosts
  cluster.wipe(n1)
  cluster.spoilTable(n2, SOME)
  filterMessages(
    cluster.world.fabric,
    ({ type }, from) => type === 'rangeRows' && from === n3.identity.peerAddress,
  )
  for (const host of [n1, n2]) cluster.world.start(host)
  cluster.wait(30_000)
  t.is(cluster.logged('storage-mended'), 0)
  filterMessages(cluster.world.fabric, undefined)
  cluster.untilWhole()
  t.is(cluster.logged('storage-mended'), 1)
  t.deepEqual(cluster.keys.read(10_000), ALL_THERE)
})

test('a refill ends although both other owners have a damaged table', (t) => {
  const cluster = new Cluster(t)
  const [n1, n2, n3] = cluster.hosts
  cluster.wipe(n1)
  cluster.spoilTable(n2, cluster.keys.keys.slice(0, 10))
  cluster.spoilTable(n3, cluster.keys.keys.slice(10, 20))
  for (const host of [n1, n2, n3]) cluster.world.start(host)
  cluster.untilWhole()
  t.is(cluster.logged('storage-mended'), 2)
  t.deepEqual(cluster.keys.read(10_000), ALL_THERE)
})

test('two nodes with a damaged table each are both repaired', (t) => {
  const cluster = new Cluster(t)
  const [n1, n2, n3] = cluster.hosts
  cluster.spoilTable(n1, SOME)
  cluster.spoilTable(n2, SOME)
  // One of them begins first, and then needs the other.
  n3.crash(false)
  for (const host of [n1, n2]) cluster.world.start(host)
  cluster.wait(5_000)
  cluster.world.cutOff([n2], true)
  cluster.wait(5_000)
  t.is(cluster.logged('storage-mended'), 0)
  cluster.world.cutOff([n2], false)
  n2.disk.full = true
  cluster.world.start(n3)
  cluster.until('n1 repairs its table', () => cluster.logged('storage-mended') === 1)
  n2.crash(false)
  n2.disk.full = false
  cluster.untilWhole()
  t.deepEqual(cluster.keys.read(10_000), ALL_THERE)
  cluster.reports(0)
})

test('a damaged table does not wait for a removed owner, whose partitions wait for it', (t) => {
  const cluster = new Cluster(t, { nodes: 4 })
  const [n1, , , n4] = cluster.hosts
  n4.crash(false)
  cluster.spoilTable(
    n1,
    SOME.filter((key) => cluster.keys.isOn(n1, key)),
  )
  cluster.world.start(n1)
  cluster.wait(15_000)
  cluster.change('remove', n4)
  cluster.untilWhole()
  t.deepEqual(cluster.keys.read(10_000), ALL_THERE)
  cluster.reports(0)
})

test('an only copy keeps its damaged table until it must move, and then reports the damage', (t) => {
  const cluster = new Cluster(t, { n: 1 })
  const [, n2] = cluster.hosts
  const owned = cluster.ownedBy(n2)
  const [key] = cluster.keysOf(owned) as [string]
  cluster.spoilTable(n2, [key])
  cluster.world.start(n2)
  cluster.wait(15_000)
  t.deepEqual(cluster.keys.read(3_000), { missing: [], unreadable: [key] })
  cluster.change('leave', n2)
  cluster.until('n2 has left', () => !cluster.world.hosts.includes(n2))
  t.deepEqual(cluster.keys.read(3_000), { missing: [key], unreadable: [] })
  cluster.reports(0, owned.length)
})

test('rows that are damaged on two owners come back from the third, also those of atomic keys', (t) => {
  const cluster = new Cluster(t)
  cluster.spoilRows(cluster.hosts[0], SOME)
  cluster.spoilRows(cluster.hosts[1], SOME)
  cluster.untilWhole()
  t.deepEqual(cluster.keys.read(20_000), ALL_THERE)
  cluster.reports(0)
  t.true(cluster.logged('repaired-without-quorum') > 0)
})

test('two damaged rows of an atomic key are not given up while the third owner is away', (t) => {
  const cluster = new Cluster(t)
  const [n1, n2, n3] = cluster.hosts
  n3.crash(false)
  for (const host of [n1, n2]) cluster.spoilRows(host, ['a1'])
  for (const host of [n1, n2]) cluster.world.start(host)
  t.deepEqual(cluster.keys.read(20_000), { missing: [], unreadable: ['a1'] })
  cluster.untilWhole()
  t.deepEqual(cluster.keys.read(20_000), ALL_THERE)
})

test('a row that was written over a damaged one waits while the other owners are away', (t) => {
  // With the shipped cache, an attempt to recover it fails within the call.
  const cluster = new Cluster(t, { asShipped: true })
  const [n1, n2, n3] = cluster.hosts
  n3.crash(false)
  cluster.spoilRows(n1, ['p1'])
  cluster.world.start(n1)
  cluster.keys.read(8_000)
  t.true(cluster.keys.isOn(n1, 'p1'), 'read repair has written it')
  n2.crash(false)
  cluster.wait(12_000)
  t.is(n1.node!.measurements().get('rows_to_recover'), 1)
  cluster.untilWhole()
  cluster.until('the row is recovered', () => n1.node!.measurements().get('rows_to_recover') === 0)
})

test('an atomic key whose rows are all damaged is refused, and reported when it is written anew', (t) => {
  const cluster = new Cluster(t)
  for (const host of cluster.hosts) cluster.spoilRows(host, ['a1'])
  cluster.untilWhole()
  t.deepEqual(cluster.keys.read(8_000), { missing: [], unreadable: ['a1'] })
  const damageFound = () =>
    cluster.hosts.map(({ node }) => node!.measurements().get('storage_rows_damaged_total'))
  cluster.wait(6_000)
  const found = damageFound()
  cluster.wait(6_000)
  t.deepEqual(damageFound(), found, 'the owners have stopped asking each other for it')
  cluster.reports(0)
  t.true(cluster.keys.write())
  cluster.reports(0, 1)
})

test('a member leaves although some of its rows are damaged, even on all owners', (t) => {
  const cluster = new Cluster(t, { nodes: 4 })
  const [, , , n4] = cluster.hosts
  const [everywhere, ...others] = cluster.keys.keys.filter(
    (key) => key < 'q' && key > 'p' && cluster.keys.isOn(n4, key),
  )
  for (const host of cluster.hosts)
    if (cluster.keys.isOn(host, everywhere!)) cluster.spoilRows(host, [everywhere!])
  cluster.untilWhole()
  // These go bad under a tree that includes them.
  for (const key of others) n4.disk.damaged.set(cluster.keys.rowOf(key), 'flip')
  cluster.change('leave', n4)
  cluster.until('n4 has left', () => !cluster.world.hosts.includes(n4))
  const { missing, unreadable } = cluster.keys.read(5_000)
  t.deepEqual([...missing, ...unreadable], [everywhere])
})

test('records of losses merge in any order, and are counted across a split', (t) => {
  const loss = { by: 'a', cause: 'disks', members: ['a'], acknowledged: false } as const
  const first: DiskLoss = { ...loss, atMs: 1, partitions: [1], of: 4 }
  const second: DiskLoss = { ...loss, atMs: 2, partitions: [3, 7], of: 8 }
  const seen = { ...first, acknowledged: true }
  const merged = mergeDiskLosses([second, seen], [first])
  t.deepEqual(mergeDiskLosses([first], [second, seen]), [seen, second])
  t.is(mergeDiskLosses(merged, [first, second]), merged)
  t.deepEqual([...partitionsOf([first, second], 8)], [2, 3, 7])
  const many = Array.from(
    { length: 200 },
    (_, at): DiskLoss => ({ ...first, cause: 'damage', atMs: 10 + at }),
  )
  const kept = mergeDiskLosses(merged, many)
  t.true(kept.length < 100 && kept.includes(second) && kept.includes(many.at(-1)!))
})

test('a damaged table beside a power failure in mode buffered is repaired, and no loss is reported', (t) => {
  const cluster = new Cluster(t, { durability: 'buffered' })
  const [n1, n2, n3] = cluster.hosts
  cluster.wait(1_000)
  cluster.spoilTable(n1, cluster.keys.keys.slice(0, 20))
  // The others stay incomplete for as long as they cannot compare their trees.
  filterMessages(
    cluster.world.fabric,
    (message, from, to) => /^tree/.test(message.type) && ![from, to].includes(n1.identity.peerAddress),
  )
  for (const host of [n2, n3]) host.crash(true)
  for (const host of cluster.hosts) cluster.world.start(host)
  cluster.wait(40_000)
  filterMessages(cluster.world.fabric, undefined)
  cluster.untilWhole()
  t.deepEqual(cluster.keys.read(10_000), ALL_THERE)
  cluster.reports(0)
})

test('a node that has lost rows shows itself as incomplete before it reaches any member', (t) => {
  const cluster = new Cluster(t, { durability: 'buffered' })
  const [n1] = cluster.hosts
  for (const host of cluster.hosts) host.crash(true)
  cluster.world.start(n1)
  cluster.wait(500)
  const incomplete = n1.node!.cluster().members.filter(({ incomplete }) => incomplete)
  t.deepEqual(
    incomplete.map(({ name }) => name),
    [n1.name],
  )
})
