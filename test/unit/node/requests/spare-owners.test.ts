/** Both sides of a write that an owner may gather: who is spare, and how long its write waits. */
import test from 'ava'
import { limits } from '../../../../src/common/limits.js'
import { GatheredWrites } from '../../../../src/node/5-requests/gathered-writes.js'
import { SpareOwners } from '../../../../src/node/5-requests/spare-owners.js'
import type { Placement } from '../../../../src/protocol/effects.js'
import { MemberHealth } from '../../../../src/protocol/liveness/member-health.js'
import type { ReplicaWrite } from '../../../../src/wire/messages.js'

function fakeTime() {
  const timers = new Set<{ dueMs: number; run: () => void }>()
  let nowMs = 0
  return {
    timers,
    clock: { monotonicMs: () => nowMs, wallMs: () => nowMs },
    scheduler: {
      afterTurn: () => {},
      after(delayMs: number, run: () => void) {
        const timer = { dueMs: nowMs + delayMs, run }
        timers.add(timer)
        return () => void timers.delete(timer)
      },
    },
    pass(ms: number) {
      nowMs += ms
      for (const timer of timers) if (timer.dueMs <= nowMs && timers.delete(timer)) timer.run()
    },
  }
}

const OWNERS = { owners: ['a', 'b', 'c'], others: [] } as unknown as Placement

/** The coordinator is `a`. It has just made some quick writes. */
function coordinator() {
  const time = fakeTime()
  const world = { down: '', far: '', stats: { commits: 0 }, hurried: [] as string[] }
  const spareOwners = new SpareOwners({
    ...time,
    self: 'a',
    guard: { stats: world.stats },
    counts: { writesSparing: 0, writesHurried: 0 },
    peers: {
      health: new MemberHealth(),
      isUp: (id) => id !== world.down,
      near: (ids) => ids.filter((id) => id !== world.far),
    },
    reply: (to, { type }) => world.hurried.push(`${type} ${to}`),
  })
  const begin = (needed = 2, placement = OWNERS) =>
    spareOwners.of(placement, needed, time.clock.monotonicMs())
  /** Returns the owners that were spare when the write began. */
  const write = (tookMs = 1, needed = 2, placement = OWNERS) => {
    const spared = begin(needed, placement)
    const owners = spared.owners.join()
    time.pass(tookMs)
    spared.answered()
    return owners
  }
  for (let count = 0; count <= 40; count++) write()
  return { time, world, begin, write }
}

test('the other owners are spare in turns, as many as W leaves', (t) => {
  const { write, world, time } = coordinator()
  t.deepEqual([write(), write(), write()], ['b', 'c', 'b'])
  t.deepEqual([write(1, 1), write(1, 3)], ['c,b', ''])
  t.deepEqual(world.hurried, [])
  t.is(time.timers.size, 0)
})

test('a distant owner is always the spare one', (t) => {
  const { write, world } = coordinator()
  world.far = 'c'
  t.deepEqual([write(), write()], ['c', 'c'])
})

test('no owner is spare when one is down, or while the partition moves', (t) => {
  const beside = coordinator()
  beside.world.down = 'b'
  t.deepEqual([beside.write(), beside.write()], ['', ''])
  const { write } = coordinator()
  t.is(write(1, 2, { ...OWNERS, others: [['a', 'b', 'd']] }), '')
  t.is(write(1, 2, { ...OWNERS, owners: ['b', 'c', 'd'] }), '')
})

test('owners are spare only while this node commits often, whichever node coordinates', (t) => {
  const { write, world, time } = coordinator()
  time.pass(3 * limits.gatherMs)
  world.stats.commits += 2
  t.is(write(), '')
  time.pass(3 * limits.gatherMs)
  world.stats.commits += 4
  t.is(write(), 'b')
})

test('a late write hurries its spare owner, and after a second one the next writes have none', (t) => {
  const { begin, write, world, time } = coordinator()
  const spared = begin()
  time.pass(3)
  t.deepEqual(world.hurried, ['replicaHurry b'])
  t.deepEqual(spared.owners, [])
  spared.answered()
  t.deepEqual([write(), write(3), write()], ['c', 'b', ''])
  time.pass(100)
  t.deepEqual([write(), write()], ['', 'c'])
})

test('a slow owner delays few writes, and its latency does not become usual', (t) => {
  const { begin, world, time } = coordinator()
  let delayed = 0
  for (let count = 0; count < 1_000; count++) {
    const spared = begin()
    const needsSlowOwner = spared.owners.includes('c')
    const before = world.hurried.length
    time.pass(needsSlowOwner ? 3 : 1)
    t.is(world.hurried.length - before, Number(needsSlowOwner))
    spared.answered()
    delayed += Number(needsSlowOwner)
    time.pass(4)
  }
  t.true(delayed > 0 && delayed < 50, `${delayed}`)
})

test('no owner is spare where every write takes longer than gathering', (t) => {
  const { write } = coordinator()
  for (let count = 0; count < 40; count++) write(30)
  t.deepEqual([write(30), write(30), write(30), write(30), write(30)], ['', '', '', '', ''])
})

function owner() {
  const time = fakeTime()
  const stored: string[] = []
  const gathered = new GatheredWrites(time.scheduler, (from, { id }) => stored.push(`${from}${id}`))
  const hold = (from: string, id: number, key = 'k') =>
    gathered.hold(from, { id, rowKey: Buffer.from(key) as Uint8Array } as ReplicaWrite)
  return { time, stored, gathered, hold }
}

test('gathered writes are stored in order and once, at the latest when the first has waited its time', (t) => {
  const { time, stored, gathered, hold } = owner()
  hold('a', 1)
  time.pass(limits.gatherMs - 1)
  hold('b', 1)
  t.deepEqual(stored, [])
  time.pass(1)
  t.deepEqual(stored, ['a1', 'b1'])
  hold('a', 2)
  gathered.release()
  gathered.release()
  t.deepEqual(stored, ['a1', 'b1', 'a2'])
  t.is(time.timers.size, 0)
})

test('the answer to a gathered write can wait, unless its coordinator has hurried', (t) => {
  const { stored, gathered, hold } = owner()
  hold('a', 1)
  hold('b', 1)
  gathered.hurry('a')
  t.deepEqual(stored, ['a1', 'b1'])
  t.deepEqual(
    [gathered.answered('a', 7), gathered.answered('a', 1), gathered.answered('b', 1)],
    [false, false, true],
  )
  t.true(gathered.isEmpty)
})

test('a write that needs no answer is held without a timer, and forgotten once it is stored', (t) => {
  const { time, stored, gathered, hold } = owner()
  hold('a', 0)
  t.deepEqual([time.timers.size, stored], [0, []])
  hold('b', 1)
  gathered.release()
  t.deepEqual(stored, ['a0', 'b1'])
  t.true(gathered.answered('b', 1))
  t.true(gathered.isEmpty)
})

test('a write that is held stays when its duplicate is answered', (t) => {
  const { stored, gathered, hold } = owner()
  hold('a', 1)
  t.false(gathered.answered('a', 1))
  gathered.release()
  t.deepEqual(stored, ['a1'])
})

test('a read waits for the last gathered write of its key, and for no other', (t) => {
  const { stored, gathered, hold } = owner()
  let reads = 0
  hold('a', 1)
  hold('a', 2)
  t.false(gathered.delays(Buffer.from('other'), () => reads++))
  t.deepEqual(stored, [])
  t.true(gathered.delays(Buffer.from('k'), () => reads++))
  t.deepEqual(stored, ['a1', 'a2'])
  gathered.answered('a', 1)
  t.is(reads, 0)
  gathered.answered('a', 2)
  t.is(reads, 1)
})

test('gathered writes and their readers are bounded', (t) => {
  const { gathered, hold } = owner()
  for (let id = 1; id <= limits.gatheredWrites; id++) t.true(hold('a', id))
  t.false(hold('a', 99))
  for (let count = 0; count < limits.gatheredReaders; count++)
    t.true(gathered.delays(Buffer.from('k'), () => {}))
  t.false(gathered.delays(Buffer.from('k'), () => {}))
})
