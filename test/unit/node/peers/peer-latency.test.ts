/** Latency samples of peer requests. On a node without clients they are the governor's only signal. */

import test from 'ava'
import { PeerLatencySampler } from '../../../../src/node/2-local/peers/peer-latency-sampler.js'

class World {
  nowMs = 1_000
  readonly took: number[] = []
  readonly service = new PeerLatencySampler({ monotonicMs: () => this.nowMs, wallMs: () => 0 }, (tookMs) =>
    this.took.push(tookMs),
  )
}

test('one peer request in four is timed', (t) => {
  const world = new World()
  for (let id = 1; id <= 40; id++) {
    world.service.began('b', id)
    world.nowMs++
  }
  for (let id = 1; id <= 40; id++) world.service.ended('b', id)
  t.deepEqual(
    world.took,
    Array.from({ length: 10 }, (_, nth) => 40 - 4 * nth),
  )
})

test('a request of another peer with the same id does not end a sample', (t) => {
  const world = new World()
  world.service.began('b', 7)
  world.nowMs += 5
  world.service.ended('c', 7)
  t.deepEqual(world.took, [])
  world.service.ended('b', 7)
  world.service.ended('b', 7)
  t.deepEqual(world.took, [5], 'and once')
})

test('samples of unanswered requests are dropped, so memory stays fixed', (t) => {
  const world = new World()
  for (let id = 1; id <= 4 * 65; id++) world.service.began('b', id)
  world.service.ended('b', 1)
  t.deepEqual(world.took, [], 'sixty-four were begun since')
  world.service.ended('b', 5)
  t.deepEqual(world.took, [0])
})
