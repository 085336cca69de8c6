/** The cluster's time in scripted clusters: clocks that jump, nodes that start with a wrong one, and suspended hosts. */
import test, { type ExecutionContext } from 'ava'
import { limits } from '../../../../src/common/limits.js'
import { ABSENT } from '../../../../src/common/values/atomic-operation.js'
import type { AtomicDone } from '../../../../src/node/1-base/api/requests.js'
import type { NodeOptions } from '../../../../src/node/1-base/options.js'
import { ClusterTime } from '../../../../src/protocol/time/cluster-time.js'
import type { SimHost } from '../../../generated/sim/host.js'
import { BUCKET, NO_ATTRIBUTES, ScriptedCluster } from '../../../support/scripted/scripted-cluster.js'

const MINUTE_MS = 60_000
const HOUR_MS = 60 * MINUTE_MS
const YEAR_MS = 365 * 24 * HOUR_MS
const LEASE_MS = 20_000
/** Several keys, so that each member leads some. */
const KEYS = ['a', 'b', 'c', 'd', 'e', 'f']

class Stage {
  readonly cluster: ScriptedCluster
  readonly hosts: [SimHost, SimHost, SimHost]
  readonly #epochMs: number

  constructor(size: number, options: Partial<NodeOptions> = {}) {
    this.cluster = ScriptedCluster.formed(size, { exchangeEveryMs: 30_000, gcEveryMs: 2_000, ...options })
    this.hosts = this.cluster.hosts as Stage['hosts']
    this.#epochMs = this.hosts[0].clock.wallMs() - this.cluster.timeline.nowMs
    this.cluster.wait(3_000)
  }

  get trueMs(): number {
    return this.#epochMs + this.cluster.timeline.nowMs
  }

  /** How far each node's time is from true time, in whole seconds. */
  errors(hosts: readonly SimHost[] = this.hosts): number[] {
    return hosts.map((host) => Math.round((host.timeMs() - this.trueMs) / 1_000) + 0)
  }

  /** Tries to create each key as a lease. Returns the milliseconds, in true time, until the ends of those that it got. */
  take(host: SimHost, ttlMs = LEASE_MS): number[] {
    const put = { kind: 'put', expects: ABSENT, value: BUCKET, attributes: NO_ATTRIBUTES, ttlMs } as const
    return KEYS.flatMap((key) => {
      const request = { bucket: BUCKET, key: Buffer.from(key), operation: { ...put, name: undefined } }
      const outcome = this.cluster.ask<AtomicDone>(host, (node, deadlineMs, done) =>
        node.atomic({ ...request, deadlineMs }, done),
      )
      if (outcome.status !== 'ok') throw new Error(`${key}: ${outcome.code}`)
      return outcome.result === 'written' ? [outcome.expiryMs - this.trueMs] : []
    })
  }

  /** A plain put with a time to live, stamped as the server does it. */
  put(host: SimHost, ttlMs: number): string {
    const fixed = { context: undefined, operation: undefined, preferred: '', returnObject: false, w: 1 }
    const content = { bucket: BUCKET, key: BUCKET, value: BUCKET, attributes: NO_ATTRIBUTES }
    const outcome = this.cluster.ask<{ status: 'ok' }>(host, (node, deadlineMs, done) => {
      const wallMs = node.clock.wallMs()
      const expiryMs = ttlMs === 0 ? 0 : wallMs + ttlMs
      node.write({ ...fixed, ...content, kind: 'put', wallMs, expiryMs, deadlineMs }, done)
    })
    return outcome.status === 'ok' ? 'ok' : outcome.code
  }

  restart(hosts: readonly SimHost[], isReady = (host: SimHost) => host.node?.health().ready === true): void {
    this.cluster.kill(hosts)
    this.cluster.start(hosts)
    this.cluster.until('ready', () => hosts.every(isReady))
  }

  /** Both its clocks stand still. */
  suspend(host: SimHost, ms: number): void {
    host.pause()
    host.clock.setRate(0)
    this.cluster.wait(ms)
    host.clock.setRate(1)
  }

  /** The leases were taken just now. They are held until shortly before their end, and free after it. */
  holdsLeases(t: ExecutionContext, host: SimHost, meanwhile: () => void): void {
    const endMs = this.trueMs + LEASE_MS
    meanwhile()
    for (const leftMs of [LEASE_MS / 2, 1_000]) {
      this.cluster.wait(Math.max(0, endMs - leftMs - this.trueMs))
      t.deepEqual(this.take(host), [], `${leftMs} ms before the end`)
    }
    this.cluster.wait(1_500)
    t.is(this.take(host).length, KEYS.length)
  }
}

const report = (host: SimHost) => host.node!.clock.report

function areWhole(t: ExecutionContext, leases: readonly number[]): void {
  t.deepEqual(
    leases.map((ms) => Math.round(ms / 1_000)),
    KEYS.map(() => LEASE_MS / 1_000),
  )
}

for (const size of [2, 3])
  for (const byMs of [YEAR_MS, -5 * MINUTE_MS])
    test(`one clock of ${size} that jumps ${byMs > 0 ? 'ahead' : 'back'} changes no lease`, (t) => {
      const stage = new Stage(size)
      const [right, wrong] = stage.hosts
      wrong.clock.jump(byMs)
      stage.cluster.wait(500)
      t.like(report(wrong), { basis: size === 2 ? 'carried' : 'agreed', isInDoubt: size === 2 })
      t.true(Math.abs(report(wrong).hostAheadMs - byMs) < 20)
      t.is(report(right).hostAheadMs, 0)
      areWhole(t, stage.take(wrong))
      stage.holdsLeases(t, wrong, () => wrong.clock.jump(-2 * byMs))
      t.deepEqual(stage.cluster.logged('time-stepped'), [])
    })

test('a wrong clock neither hides a plain value nor shortens one', (t) => {
  const stage = new Stage(3)
  const [right, behind] = stage.hosts
  behind.clock.jump(-HOUR_MS)
  t.is(stage.put(behind, MINUTE_MS), 'ok')
  behind.clock.jump(2 * HOUR_MS)
  t.deepEqual([stage.cluster.has(behind, 'b'), stage.cluster.has(right, 'b')], [true, true])
})

test('a node that starts with a wrong clock serves nothing before it knows the time', (t) => {
  const stage = new Stage(3)
  const [, gone, wrong] = stage.hosts
  stage.cluster.kill([gone])
  wrong.clock.jump(HOUR_MS)
  stage.cluster.filter(({ type }, _, __, send) => {
    if (type === 'timeAnswer') stage.cluster.timeline.after(600, 'late answer', send)
    return type === 'timeAnswer'
  })
  stage.restart([wrong])
  t.deepEqual(stage.errors([wrong]), [0])
  t.like(report(wrong), { basis: 'carried', isInDoubt: true })
})

test('two nodes that start with different clocks say so, and end no lease early', (t) => {
  const stage = new Stage(2)
  const [right, wrong] = stage.hosts
  stage.take(right, 5 * MINUTE_MS)
  wrong.clock.jump(HOUR_MS)
  stage.restart(stage.hosts)
  for (const host of [right, wrong]) {
    t.like(report(host), { basis: 'unknown', isInDoubt: true })
    t.deepEqual(stage.take(host), [])
  }
})

test('a lease that began in doubt lasts by the latest clock, and is cut to its length once the time is known', (t) => {
  const stage = new Stage(2)
  const [right, wrong] = stage.hosts
  wrong.clock.jump(YEAR_MS)
  stage.restart(stage.hosts)
  t.true(stage.take(right).every((ms) => ms > YEAR_MS))
  wrong.clock.jump(-YEAR_MS)
  stage.cluster.wait(500)
  t.like(report(wrong), { basis: 'agreed', isInDoubt: false, hostAheadMs: 0 })
  stage.holdsLeases(t, right, () => t.deepEqual(stage.take(right), []))
})

test('a node that starts alone stays writable, and ends no lease', (t) => {
  const stage = new Stage(3)
  const [alone, ...others] = stage.hosts
  stage.cluster.kill(others)
  alone.clock.jump(HOUR_MS)
  stage.restart([alone], () => true)
  stage.cluster.wait(limits.hearMembersMs + 500)
  t.like(report(alone), { basis: 'unknown', isInDoubt: true })
  t.is(stage.put(alone, MINUTE_MS), 'ok')
  t.false(alone.node!.clock.hasEnded(stage.trueMs, stage.trueMs - 1_000))
})

test('a node that is cut off keeps the time when its clock jumps', (t) => {
  const stage = new Stage(3)
  const [alone, ...others] = stage.hosts
  stage.cluster.cut([alone], others)
  alone.clock.jump(YEAR_MS)
  t.deepEqual([stage.put(alone, MINUTE_MS), stage.put(alone, 0)], ['NOT_READY', 'ok'])
  stage.cluster.wait(2_500)
  t.is(stage.put(alone, MINUTE_MS), 'ok')
  t.deepEqual(stage.errors(), [0, 0, 0])
})

for (const size of [2, 3])
  for (const isSet of [true, false])
    test(`a suspended host of ${size} catches up, if its clock ${isSet ? 'is set' : 'stays behind'}`, (t) => {
      const stage = new Stage(size)
      const [other, sleeper] = stage.hosts
      stage.take(other)
      stage.suspend(sleeper, 2 * LEASE_MS)
      if (isSet) sleeper.clock.jump(2 * LEASE_MS)
      sleeper.resume()
      if (isSet) t.is(stage.put(sleeper, 1_000), 'NOT_READY')
      stage.cluster.settle()
      stage.cluster.wait(500)
      t.deepEqual(stage.errors([other, sleeper]), [0, 0])
      areWhole(t, stage.take(sleeper))
    })

for (const size of [1, 3])
  test(`the time follows when all clocks jump, and leases keep their length (cluster of ${size})`, (t) => {
    const stage = new Stage(size)
    const [host] = stage.hosts
    stage.take(host)
    stage.holdsLeases(t, host, () => {
      for (const { clock } of stage.hosts) clock.jump(HOUR_MS)
      stage.cluster.wait(300)
      t.deepEqual(new Set(stage.errors()), new Set([HOUR_MS / 1_000]))
    })
  })

test('two minutes after a step, older leases go by the new time', (t) => {
  const stage = new Stage(1)
  const [host] = stage.hosts
  stage.take(host, HOUR_MS / 2)
  host.clock.jump(HOUR_MS)
  t.deepEqual(stage.take(host), [])
  stage.cluster.wait(limits.clockStepGraceMs + 1_000)
  t.is(stage.take(host).length, KEYS.length)
})

test('a window that a single node began a year ahead ends in its time', (t) => {
  const stage = new Stage(1)
  const [host] = stage.hosts
  host.clock.jump(YEAR_MS)
  stage.take(host)
  host.clock.jump(-YEAR_MS)
  stage.holdsLeases(t, host, () => t.deepEqual(stage.take(host), []))
})

test('a process that leaves its member adds no vote to their wrong clock', (t) => {
  const { cluster, hosts } = new Stage(3)
  const [first] = hosts
  const core = cluster.makeCore(first, 2)
  const restart = (cores: number) => {
    first.useCores(cores)
    cluster.kill([first])
    cluster.start([first])
  }
  for (const { clock } of [first, core]) clock.jump(-HOUR_MS)
  restart(2)
  cluster.wait(3_000)
  cluster.start([core])
  cluster.wait(10_000)
  t.deepEqual(cluster.ended, [])
  const { time } = core.node!.clock
  const { offsetMs } = time
  t.is(time.basis, 'agreed')
  restart(1)
  cluster.until('left', () => core.node === undefined)
  t.true(Math.abs(time.offsetMs - offsetMs) < 1_000)
})

test('the processes of a member have one vote', (t) => {
  const time = new ClusterTime(0)
  const hear = (peer: string, member: string, ms: number) =>
    time.measured(peer, member, { hostMs: ms, clusterMs: 0, basis: 'unknown', hasStepped: false }, 0, 0)
  for (const peer of ['b', 'b/2', 'b/3']) hear(peer, 'b', HOUR_MS)
  const voters = { self: 'a', count: 3 }
  time.update(voters, 0, 0)
  t.like(time, { basis: 'unknown', offsetMs: 0 })
  hear('c', 'c', 0)
  time.update(voters, 0, 0)
  t.like(time, { basis: 'agreed', offsetMs: 0 })
})

test('the time does not flip between two peers that each see a majority', (t) => {
  const time = new ClusterTime(0)
  const voters = { self: 'a', count: 7 }
  const steps = Array.from({ length: 10 }, (_, nowMs) => {
    const [peer, ms] = nowMs % 2 === 0 ? ['b', nowMs + 35_000] : ['c', nowMs]
    time.measured(peer, peer, { hostMs: ms, clusterMs: ms, basis: 'agreed', hasStepped: true }, nowMs, nowMs)
    return time.update(voters, 0, nowMs)
  })
  t.is(steps.filter((stepMs) => stepMs !== 0).length, 1)
})
