import test from 'ava'
import type { Pace } from '../../../../src/common/status/cluster-json.js'
import { type BackgroundTask, Governor, TASKS } from '../../../../src/protocol/background/governor.js'
import { Prng } from '../../../generated/sim/prng.js'
import { cases } from '../../../support/full-run.js'

const TICK_MS = 25
const OPTIONS = { least: 100, most: 20_000, windowMs: 500, longestMs: 5_000 }

/** A node in virtual time whose clients take longer the more background work is done beside them. */
class World {
  readonly governor = new Governor(0, OPTIONS)
  readonly random = new Prng('latencies')
  nowMs = 0
  units = 0
  /** Latencies of the ticks of the last run. */
  p99s: number[] = []
  /** Begun ones too. */
  #requests = 0

  /** `requests` a second that take `baseMs`, and `msOfUnits` more for each thousand units a second done beside them. */
  run(
    seconds: number,
    requests: number,
    baseMs: number,
    msOfUnits: number,
    wanted = Number.POSITIVE_INFINITY,
  ): void {
    let left = wanted
    this.p99s = []
    for (const endMs = this.nowMs + seconds * 1_000; this.nowMs < endMs; this.nowMs += TICK_MS) {
      this.governor.tick(this.nowMs)
      let units = 0
      while (left > 0 && this.governor.take('backup', 2)) {
        units += 2
        left -= 2
      }
      this.units += units
      const p99Ms = baseMs + (msOfUnits * units) / TICK_MS
      this.p99s.push(p99Ms)
      this.#requests += (requests * TICK_MS) / 1_000
      for (; this.#requests >= 1; this.#requests--)
        this.governor.served(p99Ms * (0.3 + (0.7 * this.random.below(1_000)) / 1_000))
    }
  }

  /** The mean of the latter half. */
  get steadyP99Ms(): number {
    const half = this.p99s.slice(this.p99s.length / 2)
    return half.reduce((sum, ms) => sum + ms, 0) / half.length
  }
}

test('the limit soon reaches its highest on an idle node', (t) => {
  const world = new World()
  world.run(5, 0, 0, 0)
  t.is(world.governor.rateLimit, OPTIONS.most)
})

test('work starts at twice the lowest limit on a busy node, and at eight times on an idle one', (t) => {
  const busy = new World()
  busy.run(10, 1_000, 10, 0, 0)
  t.is(busy.governor.rateLimit, 2 * OPTIONS.least)
  const idle = new World()
  idle.run(10, 0, 10, 0, 0)
  t.is(idle.governor.rateLimit, 8 * OPTIONS.least)
})

test('clients are slowed down by no more than half, and the work goes on at more than the least', (t) => {
  const world = new World()
  world.run(10, 1_000, 10, 0, 0)
  t.true(Math.abs(world.governor.quietMs - 10) < 2, `quiet ${world.governor.quietMs}`)
  const before = world.units
  // At a rate limit of 5,000 clients would take twice as long.
  world.run(60, 1_000, 10, 2)
  t.true(world.steadyP99Ms <= 15, `p99 ${world.steadyP99Ms}`)
  const rate = (world.units - before) / 60
  t.true(rate > 3 * OPTIONS.least && rate < 4_000, `${rate} a second`)
})

test('work that slows clients at any rate still gets the lowest limit', (t) => {
  const world = new World()
  world.run(10, 1_000, 10, 0, 0)
  const before = world.units
  world.run(60, 1_000, 10, 1_000)
  const rate = (world.units - before) / 60
  t.true(rate >= 0.9 * OPTIONS.least, `${rate} a second`)
})

test('the quiet p99 is learned again when clients become slower for other reasons', (t) => {
  const world = new World()
  world.run(10, 1_000, 10, 0, 0)
  world.run(60, 1_000, 40, 0)
  t.true(Math.abs(world.governor.quietMs - 40) < 10, `quiet ${world.governor.quietMs}`)
  const before = world.units
  world.run(60, 1_000, 40, 0)
  t.true((world.units - before) / 60 > 100 * OPTIONS.least)
})

test('work that is there from the start does not pass for quiet', (t) => {
  const world = new World()
  world.run(90, 1_000, 10, 2)
  t.true(world.governor.quietMs < 14, `quiet ${world.governor.quietMs}`)
  t.true(world.steadyP99Ms <= 16, `p99 ${world.steadyP99Ms}`)
})

test('no task takes what belongs to another, and a large step is paid off', (t) => {
  const governor = new Governor(0, OPTIONS)
  governor.pace = 'gentle'
  let nowMs = 0
  const units = new Map(TASKS.map((task) => [task, 0]))
  for (let i = 0; i < 400; i++, nowMs += TICK_MS) {
    governor.tick(nowMs)
    // Enough slow samples bring the rate limit down to its minimum.
    for (let answer = 0; answer < 25; answer++) governor.served(i < 80 ? 10 : 1_000)
    for (const task of TASKS) {
      const cost = task === 'rebuild' ? 64 : 1
      while (governor.take(task, cost)) units.set(task, units.get(task)! + cost)
    }
  }
  for (const [task, spent] of units) {
    t.true(spent >= (0.9 * OPTIONS.least * nowMs) / 1_000, `${task} ${spent}`)
    t.is(governor.spentBy(task), spent)
  }
})

test('a clock that stands or goes back adds no tokens', (t) => {
  const governor = new Governor(1_000, OPTIONS)
  governor.spend('trees', 10)
  for (let i = 0; i < 100; i++) governor.tick(1_000)
  for (let i = 0; i < 100; i++) governor.tick(1_000 - i)
  t.false(governor.may('trees'))
  t.true(governor.may('exchange'))
})

test('work goes on if clients leave during a probe', (t) => {
  const world = new World()
  world.run(30, 400, 10, 1_000)
  t.is(world.governor.rateLimit, OPTIONS.least)
  // At the lowest limit every tenth window is a probe. The next one gets few samples or none.
  for (let again = 0; again < 20; again++) {
    while (world.governor.rateLimit > 0) world.run(TICK_MS / 1_000, 400, 10, 1_000)
    const before = world.units
    world.run(30, again, 10, 0)
    t.true(world.units - before > 10 * OPTIONS.least, `${world.units - before} units in 30 s`)
    world.run(30, 400, 10, 1_000)
  }
})

test('whatever clients do, work gets two thirds of the least in any half minute', (t) => {
  const random = new Prng('histories')
  const oneOf = <T>(values: readonly T[]): T => values[random.below(values.length)]!
  for (let history = 0; history < cases(12); history++) {
    const world = new World()
    for (let phase = 0; phase < 12; phase++) {
      const [requests, baseMs, msOfUnits] = [
        oneOf([0, 1, 3, 15, 19, 50, 400, 2_000]),
        oneOf([1, 10, 80]),
        oneOf([0, 5, 1_000]),
      ]
      const before = world.units
      world.run(30, requests, baseMs, msOfUnits)
      const share = (world.units - before) / (30 * OPTIONS.least)
      t.true(
        share > 2 / 3,
        `${share} of the least, history ${history}, phase ${phase}: ${requests} requests/s`,
      )
    }
  }
})

test('a probe pauses even a task that takes rare, large steps', (t) => {
  const governor = new Governor(0, OPTIONS)
  let [listened, taken] = [0, 0]
  for (let nowMs = 0; nowMs < 120_000; nowMs += TICK_MS) {
    governor.tick(nowMs)
    const isListening = governor.rateLimit === 0
    if (isListening) listened++
    if (nowMs % 200 === 0 && governor.take('backup', 32) && isListening) taken++
    // Always twice as slow as the first windows said.
    for (let i = 0; i < 20; i++) governor.served(nowMs < 2_000 ? 5 : 20)
  }
  t.true(listened > 20, `${listened} ticks in which it listened`)
  t.is(taken, 0)
  t.true(governor.quietMs > 15, `${governor.quietMs} ms are quiet now`)
})

test('work that cannot use a raised limit keeps its pace', (t) => {
  const world = new World()
  const unitsPerTick = 75
  const run = (seconds: number) => {
    for (let ms = 0; ms < seconds * 1_000; ms += TICK_MS) world.run(TICK_MS / 1_000, 0, 0, 0, unitsPerTick)
  }
  run(5)
  const before = world.units
  run(20)
  t.true(world.units - before >= (0.95 * unitsPerTick * 20_000) / TICK_MS, `${world.units - before} units`)
})

/** A node in virtual time, with one request per ms. The governor knows a quiet p99 of 10 ms. */
class BusyNode {
  readonly governor = new Governor(0, OPTIONS)
  nowMs = 0
  /** Undefined: no clients. */
  latencyMs: number | undefined = 10

  /** From then on, clients take `latencyMs` whatever the node does. */
  constructor(pace: Pace, latencyMs: number | undefined) {
    this.governor.pace = pace
    this.pass(3_000)
    this.latencyMs = latencyMs
  }

  pass(ms: number): void {
    for (const endMs = this.nowMs + ms; this.nowMs < endMs;) {
      if (this.latencyMs !== undefined) this.governor.served(this.latencyMs)
      if (++this.nowMs % TICK_MS === 0) this.governor.tick(this.nowMs)
    }
  }

  /** Works on `atOnce` pages for `pageMs`. */
  page(pageMs: number, atOnce = 1): void {
    for (let i = 0; i < atOnce; i++) this.governor.pageBegan(this.nowMs)
    this.pass(pageMs)
    for (let i = 0; i < atOnce; i++) this.governor.pageEnded(this.nowMs, 64)
  }

  /** Pages whenever it may. Returns the share of the time that this took. */
  pageFor(seconds: number, pageMs: number, atOnce = 1): number {
    const beganMs = this.nowMs
    let pagedMs = 0
    while (this.nowMs < beganMs + seconds * 1_000) {
      if (this.governor.mayPage(this.nowMs)) {
        this.page(pageMs, atOnce)
        pagedMs += pageMs
      } else this.pass(1)
    }
    return pagedMs / (this.nowMs - beganMs)
  }

  /** The units per second that a task gets, if it wants ten times the highest limit. */
  rateOf(task: BackgroundTask, seconds: number): number {
    const before = this.governor.spentBy(task)
    for (let ms = 0; ms < seconds * 1_000; ms += TICK_MS) {
      this.pass(TICK_MS)
      for (let units = 0; units < (10 * OPTIONS.most * TICK_MS) / 1_000; units++) this.governor.take(task, 1)
    }
    return (this.governor.spentBy(task) - before) / seconds
  }
}

test('pages keep half of the time beside slow clients, however long a page takes', (t) => {
  for (const pageMs of [1, 20, 300]) {
    const node = new BusyNode('normal', 1_000)
    const share = node.pageFor(30, pageMs)
    t.true(Math.abs(share - 0.5) < 0.02, `${share} with pages of ${pageMs} ms`)
    t.deepEqual(node.governor.moving, { share: 0.5, limitedBy: 'clients' })
  }
})

test('pages that overlap are charged their time once, and each its units', (t) => {
  const node = new BusyNode('normal', 1_000)
  node.page(1, 4)
  t.is(node.governor.spentBy('rebuild'), 4 * 33)
  t.true(Math.abs(node.pageFor(30, 10, 4) - 0.5) < 0.02)
})

test('the share grows while clients stay fast, and falls back when they slow down', (t) => {
  const node = new BusyNode('normal', 10)
  node.pageFor(5, 5)
  t.deepEqual(node.governor.moving, { share: 1, limitedBy: 'nothing' })
  node.latencyMs = 20
  node.pageFor(1, 5)
  t.deepEqual(node.governor.moving, { share: 0.5, limitedBy: 'clients' })
})

test('pages take all the time of an idle node, and yield to the first clients before the window ends', (t) => {
  const node = new BusyNode('normal', undefined)
  node.pass(1_000)
  t.is(node.pageFor(5, 5), 1)
  t.false(node.governor.yieldsToClients)
  node.latencyMs = 10
  node.pass(10)
  t.true(node.governor.yieldsToClients)
  t.is(node.governor.moving.share, 0.5)
})

test('a stalled page stops the next for a second at most, and a rest saves little time', (t) => {
  const { governor } = new BusyNode('normal', 10)
  governor.pageBegan(3_000)
  governor.pageEnded(63_000, 64)
  t.false(governor.mayPage(63_900))
  t.true(governor.mayPage(64_000))
  governor.pageBegan(600_000)
  governor.pageEnded(600_100, 64)
  t.false(governor.mayPage(600_100))
})

test('the urgent pace frees moving data from clients, but no other work', (t) => {
  const node = new BusyNode('urgent', 1_000)
  t.is(node.pageFor(5, 5), 1)
  t.deepEqual(node.governor.moving, { share: 1, limitedBy: 'nothing' })
  t.is(node.rateOf('handoff', 2), 10 * OPTIONS.most)
  t.true(node.rateOf('backup', 2) < 2 * OPTIONS.least)
})

test('the gentle pace limits moving data like other work, also right after an urgent one', (t) => {
  const node = new BusyNode('urgent', 1_000)
  node.pageFor(5, 1)
  node.pass(TICK_MS)
  node.governor.pace = 'gentle'
  node.pass(TICK_MS)
  const before = node.governor.spentBy('rebuild')
  node.pageFor(10, 1)
  for (const rate of [(node.governor.spentBy('rebuild') - before) / 10, node.rateOf('handoff', 2)])
    t.true(rate > OPTIONS.least / 2 && rate < 2 * OPTIONS.least, `${rate} a second`)
  t.is(node.governor.moving.limitedBy, 'pace')
})

test('hinted handoff keeps a quarter of the highest limit beside slow clients', (t) => {
  const rate = new BusyNode('normal', 1_000).rateOf('handoff', 20)
  t.true(Math.abs(rate / OPTIONS.most - 0.25) < 0.01, `${rate} a second`)
})

test('hurry makes exchanges and tree scans count as moving data for five seconds', (t) => {
  const isFast = (pace: Pace, task: BackgroundTask, afterMs: number) => {
    const node = new BusyNode(pace, 1_000)
    node.governor.hurry()
    node.pass(afterMs)
    return node.rateOf(task, 2) > 10 * OPTIONS.least
  }
  for (const task of ['exchange', 'trees'] as const) {
    t.true(isFast('normal', task, 2_500), task)
    t.false(isFast('normal', task, 5_000), task)
    t.false(isFast('gentle', task, 0), task)
  }
  t.false(isFast('normal', 'reaping', 0))
})
