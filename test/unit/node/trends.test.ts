import test from 'ava'
import { Trends } from '../../../src/node/7-assembly/trends.js'

function world() {
  const count = { hints: 0, replayed: 0 }
  const tombstones = { count: 0 }
  const counts = { collected: 0 }
  const peers = { ids: ['n2', 'n3'], suspected: 0 }
  const requests = { replica: { hints: { count, held: count }, tombstones } }
  const running = { peers, requests, tombstoneGc: { counts } } as never
  const trends = new Trends(running)
  let nowMs = 0
  const pass = (seconds: number) => {
    for (let ticks = 4 * seconds; ticks > 0; ticks--) {
      nowMs += 250
      trends.sample(nowMs, -1)
    }
    return { hints: trends.hintsStillSeconds, reaping: trends.gcStillSeconds }
  }
  return { count, tombstones, counts, peers, pass }
}

test('nothing counts as stalled without hints or tombstones', (t) => {
  t.deepEqual(world().pass(60), { hints: 0, reaping: 0 })
})

test('hints count as stalled from the last replay on', (t) => {
  const { count, pass } = world()
  pass(5)
  count.hints = 9
  t.is(pass(60).hints, 60)
  count.replayed++
  t.is(pass(10).hints, 9)
})

test('tombstones count as stalled until some are removed, also by another member', (t) => {
  const { tombstones, counts, pass } = world()
  pass(5)
  tombstones.count = 5
  t.is(pass(60).reaping, 60)
  tombstones.count = 6
  t.is(pass(10).reaping, 70)
  tombstones.count = 4
  t.is(pass(10).reaping, 9)
  counts.collected++
  t.is(pass(10).reaping, 9)
})

test('the stall time restarts when a peer goes down or comes back', (t) => {
  const { count, tombstones, peers, pass } = world()
  pass(5)
  count.hints = 9
  tombstones.count = 5
  pass(60)
  peers.suspected = 1
  t.deepEqual(pass(10), { hints: 9, reaping: 9 })
})
