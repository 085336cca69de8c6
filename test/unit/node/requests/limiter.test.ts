import test from 'ava'
import * as fc from 'fast-check'
import { Limiter, RetryJitter } from '../../../../src/node/5-requests/admission.js'

const LOOK_MS = 25
const OPTIONS = { targetMs: 10, intervalMs: 250, least: 1, most: 10_000, burst: 0, burstMs: 0 }

/** A node in virtual time, with a fixed capacity, one queue and closed-loop clients. */
class Loop {
  readonly limiter: Limiter
  nowMs = 0
  inProgress = 0
  served = 0
  shed = 0
  readonly #perMs: number

  constructor(perMs: number, options = OPTIONS) {
    this.limiter = new Limiter(0, options)
    this.#perMs = perMs
  }

  /** The current queueing delay. */
  get waitMs(): number {
    return this.inProgress / this.#perMs
  }

  arrive(requests: number): void {
    for (let one = 0; one < requests; one++) {
      if (this.limiter.admits(this.inProgress)) this.inProgress++
      else this.shed++
    }
  }

  /** Runs for `ms`. `arrivals` gives the number of requests in each millisecond. */
  run(ms: number, arrivals: (nowMs: number) => number): void {
    for (const endMs = this.nowMs + ms; this.nowMs < endMs; this.nowMs++) {
      this.arrive(arrivals(this.nowMs))
      const done = Math.min(this.inProgress, this.#perMs)
      this.inProgress -= done
      this.served += done
      if (this.nowMs % LOOK_MS === 0) this.limiter.sample(this.waitMs, this.nowMs)
    }
  }
}

test('the limit is always an integer between its minimum and maximum, and at least 1', async (t) => {
  const waits = fc.array(
    fc.tuple(fc.oneof(fc.constant(0), fc.double({ min: 0, max: 1e6, noNaN: true })), fc.nat(20_000)),
    { maxLength: 200 },
  )
  await fc.assert(
    fc.property(waits, fc.integer({ min: -3, max: 40 }), (looks, least) => {
      const limiter = new Limiter(0, { ...OPTIONS, least })
      looks.forEach(([waitedMs, inProgress], i) => {
        const admitted = limiter.admits(inProgress)
        if (admitted !== inProgress < limiter.limit) throw new Error('admits and limit disagree')
        limiter.sample(waitedMs, i * LOOK_MS)
        const { limit } = limiter
        if (!Number.isInteger(limit) || limit < Math.max(1, least) || limit > OPTIONS.most)
          throw new Error(`limit ${limit}`)
      })
    }),
  )
  t.pass()
})

test('a standing queue is reduced to the target delay without losing throughput', (t) => {
  const loop = new Loop(2)
  loop.run(1_000, () => 100)
  loop.run(4_000, () => 10)
  const { served, shed } = loop
  t.true(shed > 0)
  loop.run(5_000, () => 10)
  t.true(loop.waitMs <= 2 * OPTIONS.targetMs, `waits ${loop.waitMs} ms`)
  t.true(loop.served - served >= 0.99 * 2 * 5_000, `served ${loop.served - served}`)
})

test('a burst that is worked off within the target causes no refusal, however large', async (t) => {
  await fc.assert(
    fc.property(fc.integer({ min: 1, max: 50 }), fc.integer({ min: 100, max: 3_000 }), (perMs, everyMs) => {
      const loop = new Loop(perMs)
      loop.run(20_000, (nowMs) => (nowMs % everyMs === 0 ? perMs * OPTIONS.targetMs : 0))
      if (loop.shed > 0) throw new Error(`${loop.shed} shed`)
    }),
  )
  t.pass()
})

const WITH_BURSTS = { ...OPTIONS, least: 16, burst: 1_000, burstMs: 2_000 }

test('bursts that take a second to drain are not refused, also after a flood', (t) => {
  const loop = new Loop(1, WITH_BURSTS)
  const refusedInBursts = () => {
    const { shed } = loop
    loop.run(30_000, (nowMs) => (nowMs % 5_000 < 500 ? 2 : 0))
    return loop.shed - shed
  }
  t.is(refusedInBursts(), 0)
  loop.run(10_000, () => 10)
  loop.run(10_000, () => 0)
  t.is(refusedInBursts(), 0)
})

test('the credit for bursts does not lengthen the queue of a lasting overload', (t) => {
  const loop = new Loop(2, WITH_BURSTS)
  loop.run(8_000, () => 10)
  for (let look = 0; look < 100; look++) {
    loop.run(250, () => 10)
    t.true(loop.waitMs <= 2 * OPTIONS.targetMs, `waits ${loop.waitMs} ms`)
  }
})

test('one long pause among many samples does not change the limit', (t) => {
  const limiter = new Limiter(0, OPTIONS)
  for (let sample = 0; sample < 400; sample++) {
    limiter.admits(100)
    limiter.sample(sample % 20 === 7 ? 5_000 : 1, sample * LOOK_MS)
    t.is(limiter.limit, OPTIONS.most)
  }
})

test('after a flood the limit comes back to where it was, within seconds, and lets a burst in again', (t) => {
  const loop = new Loop(2)
  loop.run(10_000, () => 20)
  t.true(loop.limiter.limit < 100)
  loop.run(15_000, () => 1)
  t.is(loop.limiter.limit, OPTIONS.most)
  const { shed } = loop
  loop.arrive(1_000)
  t.is(loop.shed, shed)
})

test('the limit is not lowered again until the requests in flight have fallen to it', (t) => {
  const limiter = new Limiter(0, OPTIONS)
  const sample = (inProgress: number, from: number) => {
    for (let i = from; i < from + 12; i++) {
      limiter.admits(inProgress)
      limiter.sample(100, i * LOOK_MS)
    }
    return limiter.limit
  }
  const first = sample(1_000, 0)
  t.is(first, 500)
  t.is(sample(900, 12), first)
  t.is(sample(600, 24), first)
  t.true(sample(400, 36) < 300)
})

test('shed requests get evenly spread retry delays, which grow with their number', (t) => {
  const spread = new RetryJitter()
  const counts = (answers: number) => {
    const seconds = new Map<number, number>()
    for (let i = 0; i < answers; i++) {
      const next = spread.next()
      seconds.set(next, (seconds.get(next) ?? 0) + 1)
    }
    return seconds
  }
  t.deepEqual([...counts(1_000).keys()].sort(), [1, 2])
  for (let second = 1; second <= 10; second++) spread.sample(100 * second, 10_000 * second)
  t.is(spread.spanSeconds, 30)
  const many = counts(3_000)
  t.is(many.size, 30)
  for (const [second, count] of many) t.true(count >= 98 && count <= 102, `${second}: ${count}`)
  for (let second = 1; second <= 40; second++) spread.sample(1_000 + 100 * second, 100_000)
  t.is(spread.spanSeconds, 2)
})
