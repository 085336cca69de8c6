import test from 'ava'
import { limits } from '../../../src/common/limits.js'
import { Scrub } from '../../../src/node/4-upkeep/repair/scrub.js'
import { EngineError, type TableHealth } from '../../../src/ports/engine.js'
import { Governor } from '../../../src/protocol/background/governor.js'

const MB = 1_000_000
const PERIOD_MS = 600_000
const TABLES = 10
const TABLE_MB = 60

/** An engine with ten tables, which verifies a megabyte in two milliseconds. */
class World {
  nowMs = 0
  finished: number[] = []
  logged: string[] = []
  suspectMb = 0
  isFailing = false
  isUrgent = false
  error: EngineError | undefined
  governor = new Governor(0, limits.background)
  #record: Uint8Array | undefined
  #due: (() => void)[] = []
  scrub = this.start()

  start(): Scrub {
    let readMb = 0
    const health = (): TableHealth => ({
      ...{ bytes: TABLES * TABLE_MB * MB, lastTable: TABLES, level0Tables: 0, backgroundErrors: 0 },
      ...{ isDamaged: false, hasSuspects: this.suspectMb > 0, isFailing: this.isFailing, stall: 'none' },
    })
    const note = (event: string) => void this.logged.push(event)
    const guard: ConstructorParameters<typeof Scrub>[0]['guard'] = {
      state: 'open',
      isClogged: false,
      health: undefined,
      checkHealth: () => void Object.assign(guard, { health: health() }),
      readSystem: (_, done) => done(this.#record),
      write: ([operation]) => {
        if (operation?.type === 'system') this.#record = operation.value
      },
      scrub: (target, done) =>
        this.#due.push(() => {
          this.nowMs += 2
          if (this.error) return done(this.error, undefined!)
          if (target === 'suspects')
            return done(undefined, { bytes: this.suspectMb-- > 0 ? MB : 0, isUrgent: this.isUrgent })
          if (++readMb % TABLE_MB > 0) return done(undefined, { bytes: MB })
          this.finished.push(target.after + 1)
          done(undefined, { bytes: MB, finished: target.after + 1 })
        }),
    }
    const clock = { monotonicMs: () => this.nowMs, wallMs: () => 1e12 + this.nowMs }
    return new Scrub({
      clock,
      guard,
      governor: this.governor,
      log: { info: note, warn: note },
      periodMs: PERIOD_MS,
    })
  }

  pass(ms: number): void {
    for (const untilMs = this.nowMs + ms; this.nowMs < untilMs; this.nowMs += 100) {
      this.governor.tick(this.nowMs)
      this.scrub.tick(this.nowMs)
      while (this.#due.length > 0) this.#due.shift()!()
    }
  }
}

test('the scrub reads all tables in half of its period, and again in each period', (t) => {
  const world = new World()
  world.pass(0.45 * PERIOD_MS)
  t.is(world.finished.length, 8)
  t.is(world.scrub.report!.scrubbedMs, 0)
  world.pass(0.5 * PERIOD_MS)
  t.is(world.finished.length, TABLES)
  t.is(Math.round((world.scrub.report!.scrubbedMs - 1e12) / 10_000), 31)
  world.pass(PERIOD_MS)
  t.is(world.scrub.bytes, 2 * TABLES * TABLE_MB * MB)
})

test('the scrub goes on after restarts, and a restart begins no new round', (t) => {
  const world = new World()
  for (let starts = 0; starts < 7; starts++) {
    world.pass(80_000)
    world.scrub = world.start()
  }
  t.deepEqual(world.finished, [1, 2, 3, 4, 5, 6, 7, 8, 9, 10])
  t.true(world.scrub.report!.scrubbedMs > 0)
})

test('a round waits while the governor holds background work back', (t) => {
  const world = new World()
  world.governor.may = () => false
  world.pass(60_000)
  t.is(world.scrub.bytes, 0)
})

test('suspects are read at the pace of the cluster, and at once while compactions fail', (t) => {
  const mbPerSecond = (change: (world: World) => void) => {
    const world = new World()
    world.suspectMb = 1e6
    change(world)
    world.pass(10_000)
    const early = world.scrub.bytes
    world.pass(100_000)
    return [early > 0, Math.round((world.scrub.bytes - early) / MB / 500) * 5]
  }
  t.deepEqual(
    mbPerSecond(() => {}),
    [false, 50],
  )
  t.deepEqual(
    mbPerSecond((world) => Object.assign(world.governor, { pace: 'gentle' })),
    [false, 15],
  )
  t.deepEqual(
    mbPerSecond((world) => Object.assign(world, { isFailing: true })),
    [true, 250],
  )
  t.deepEqual(
    mbPerSecond((world) => Object.assign(world, { isUrgent: true })),
    [false, 250],
  )
})

test('a scrub that cannot read logs once, shows as late, and ends when it can', (t) => {
  const world = new World()
  world.error = new EngineError('unavailable', 'too many open files')
  world.pass(1.1 * PERIOD_MS)
  t.true(world.scrub.report!.scrubbingSeconds > PERIOD_MS / 1_000)
  world.error = undefined
  world.pass(0.6 * PERIOD_MS)
  t.deepEqual(world.logged, ['scrub-put-off', 'scrub-complete'])
})
