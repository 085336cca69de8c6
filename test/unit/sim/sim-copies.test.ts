import test from 'ava'
import { BUCKET } from '../../generated/sim/caller.js'
import { isKnownCopy, isOwner, nodeIdOn, ownersIn, readable } from '../../generated/sim/check/copies.js'
import type { Excuse } from '../../generated/sim/check/excuses.js'
import { engineKeyOf } from '../../generated/sim/check/final-check.js'
import { RowBook } from '../../generated/sim/check/row-book.js'
import { Spread } from '../../generated/sim/check/spread.js'
import { Violations } from '../../generated/sim/check/violation.js'
import { Counters } from '../../generated/sim/counters.js'
import type { SimHost } from '../../generated/sim/host.js'
import { KNOWS_NOTHING, Ledger, valueBytesOf } from '../../generated/sim/ledger.js'
import { makeNode } from '../../generated/sim/node-maker.js'
import { Prng } from '../../generated/sim/prng.js'
import { ask } from '../../generated/sim/scenarios/join-leave.js'
import { type Config, configure } from '../../generated/sim/swarm.js'
import { Timeline } from '../../generated/sim/timeline.js'
import { Trace } from '../../generated/sim/trace.js'
import { World } from '../../generated/sim/world.js'

const KEY = engineKeyOf('k')
/** The model does not look into rows. */
const ROW = Uint8Array.of(1)

/** Four running nodes: `a`, `b` and `c` own the key, and `other` does not. */
function cluster(durability: Config['durability'] = 'fsync', exchangeEveryMs = 0) {
  const config = configure(1, { only: [], nodes: 4, n: 3, durability, exchangeEveryMs })
  const prng = new Prng('copies')
  const timeline = new Timeline(prng.split('timeline'), new Trace(false))
  const violations = new Violations(() => 0)
  const make = makeNode(config, () => {})
  const ledger = new Ledger()
  const book = new RowBook(ledger, violations)
  const world = new World(config, timeline, prng, make, book, violations, new Counters())
  const wait = (ms: number, done = () => false) => timeline.runUntil(timeline.nowMs + ms, done)
  for (const host of world.hosts) world.start(host)
  wait(60_000, () => world.isWhole())
  world.formed()
  const { copies, hosts } = world
  const ring = hosts[0]!.node!.ring()
  const [a, b, c] = copies.hostsOf(ownersIn(ring, KEY)) as [SimHost, SimHost, SimHost]
  const other = hosts.find((host) => !isOwner(host, ring, KEY))!
  const store = ({ name, disk }: SimHost, isSynced = true) => {
    disk.write([{ key: KEY, value: ROW }])
    if (isSynced) disk.sync()
    world.rows.written(name, KEY, undefined, ROW)
  }
  const wipe = (host: SimHost) => {
    host.crash(false)
    world.setAside(host)
  }
  const holders = (sinceMs = 0) => namesOf(copies.holders(c, KEY, sinceMs, () => true))
  return { world, ledger, timeline, copies, ring, a, b, c, other, wait, store, wipe, holders }
}

function namesOf(hosts: readonly SimHost[]): string[] {
  return hosts.map(({ name }) => name).sort()
}

test('an unsynced row is a copy only in mode os', (t) => {
  for (const mode of ['fsync', 'os'] as const) {
    const { a, store, holders } = cluster(mode)
    store(a, false)
    t.is(readable(a, KEY), ROW)
    t.deepEqual(holders(), mode === 'os' ? [a.name] : [])
  }
})

test('a damaged row is credited, but not readable', (t) => {
  const { a, store, holders } = cluster()
  store(a)
  a.disk.damaged.set(KEY, 'flip')
  t.is(readable(a, KEY), undefined)
  t.deepEqual(holders(), [a.name])
})

test('a wiped disk counts only for what it had, and only in requests from before the loss', (t) => {
  const { timeline, a, b, store, wipe, holders } = cluster()
  store(a)
  for (const host of [a, b]) wipe(host)
  t.deepEqual(holders(timeline.nowMs), [a.name])
  t.deepEqual(holders(timeline.nowMs + 1), [])
})

test('a wiped host is trusted again after its refill, and a crashed one stays trusted', (t) => {
  const { world, copies, a, b, wipe, wait } = cluster()
  wipe(a)
  t.false(copies.isTrusted(a))
  wait(60_000, () => world.isWhole())
  b.crash(true)
  t.true(copies.isTrusted(a) && copies.isTrusted(b))
  t.true(copies.hasLostSince(a, 0))
  t.false(copies.hasLostSince(b, 0))
})

test('a host that is taken for dead soon stops being a holder, unless it runs as an owner', (t) => {
  const { world, a, b, other, store, wait, holders } = cluster()
  a.crash(false)
  for (const host of [a, b, other]) world.deadHosts.dies(host)
  store(a)
  t.deepEqual(holders(), [a.name])
  wait(11_000)
  for (const host of [b, other]) store(host)
  t.deepEqual(holders(), [b.name])
})

test('a host does not own what its namesake does', (t) => {
  const { copies, ring, a } = cluster()
  const earlier = { ...ring, members: ring.members.map((member) => ({ ...member, id: 'earlier' })) }
  t.true(isOwner(a, ring, KEY))
  t.false(isOwner(a, earlier, KEY))
  t.is(copies.homeOf(a.node!.cluster().self)?.name, a.name)
})

test('an owner that is down is a source until it is removed', (t) => {
  const { world, copies, ring, a, b, c, wait } = cluster()
  a.crash(false)
  wait(5_000)
  t.deepEqual(namesOf(copies.sources(c, ring, KEY)), namesOf([a, b, c]))
  ask(world, c, { kind: 'remove', member: a.name }, () => {})
  wait(2_000)
  t.deepEqual(namesOf(copies.sources(c, ring, KEY)), namesOf([b, c]))
})

test('a row on a host that was not given its partition is no known copy', (t) => {
  const { a, b, other, store } = cluster()
  for (const host of [a, other]) store(host)
  t.deepEqual(namesOf([a, b, other].filter((host) => isKnownCopy(host, KEY))), [a.name])
})

test('two crashes excuse only earlier writes from memory, and lose them only in mode memory', (t) => {
  for (const mode of ['fsync', 'buffered', 'memory'] as const) {
    const { copies, timeline, a, b, wait } = cluster(mode)
    a.crash(false)
    t.false(copies.mayMissWrite())
    wait(500)
    b.crash(false)
    t.is(copies.excuseFor(0, 'lost from memory') !== undefined, mode !== 'fsync')
    t.is(copies.mayHaveLostWrite(), mode === 'memory')
    t.is(copies.excuseFor(timeline.nowMs, 'lost from memory'), undefined)
    t.is(copies.excuseFor(timeline.nowMs, 'sloppy'), 'sloppy')
  }
})

/** Only `a` and a fallback have the key. `excuse` is that of a quorum read that begins now. */
function afterSloppyWrite() {
  const scene = cluster('fsync', 2_000)
  const { world, timeline, a, b, c, wait } = scene
  for (const host of [b, c]) host.crash(false)
  wait(5_000)
  const spread = new Spread(world, KEY, (object) => object !== undefined)
  const begunMs = timeline.nowMs
  const entry = scene.ledger.begin(
    'k',
    { kind: 'put', replacesAll: false, w: 2, valueBytes: 8, sloppy: true },
    KNOWS_NOTHING,
  )
  const request = {
    bucket: Buffer.from(BUCKET),
    key: Buffer.from('k'),
    kind: 'put',
    sloppy: true,
    attributes: Uint8Array.of(),
  } as const
  const blind = { context: undefined, operation: undefined, preferred: '', returnObject: false }
  const times = { wallMs: a.timeMs(), deadlineMs: a.clock.monotonicMs() + 1_000 }
  a.node!.write({ ...request, ...blind, ...times, value: valueBytesOf(entry.id, 8) }, () =>
    spread.acknowledged(begunMs),
  )
  wait(1_000)
  const excuse = (ofWrite: Excuse = 'sloppy') => {
    spread.look()
    return spread.whyMayMiss({ begunMs: timeline.nowMs, mayBeOld: undefined }, ofWrite)
  }
  const bringBack = (host: SimHost) => {
    world.start(host)
    wait(20_000)
  }
  const [hinted, missing] = world.copies.hintTargets(KEY).includes(nodeIdOn(b)!) ? [b, c] : [c, b]
  return { ...scene, hinted, missing, excuse, bringBack }
}

test('a sloppy write may be missed until its hint is delivered, and any other until all owners have it', (t) => {
  const { hinted, missing, excuse, bringBack } = afterSloppyWrite()
  t.is(excuse(), 'sloppy')
  bringBack(hinted)
  t.deepEqual([excuse(), excuse('small quorums')], [undefined, 'small quorums'])
  bringBack(missing)
  t.is(excuse('small quorums'), undefined)
})

test('a sloppy write whose hint is lost may be missed until all owners have it', (t) => {
  const { other, hinted, missing, wipe, excuse, bringBack } = afterSloppyWrite()
  wipe(other)
  bringBack(hinted)
  t.is(excuse(), 'sloppy')
  bringBack(missing)
  t.is(excuse(), undefined)
})
