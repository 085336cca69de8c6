/** An atomic key passes from one coordinator to another: the end of streaks, and forwarded writes that lose their owner. */
import test from 'ava'
import { limits } from '../../../../src/common/limits.js'
import { ABSENT, ANY, type AtomicOperation } from '../../../../src/common/values/atomic-operation.js'
import type { AtomicDone, Failure } from '../../../../src/node/1-base/api/requests.js'
import type { NodeOptions } from '../../../../src/node/1-base/options.js'
import { OverdueForwards } from '../../../../src/node/6-features/atomic/overdue-forwards.js'
import type { RotundaNode } from '../../../../src/node/7-assembly/node.js'
import { atomicBucket } from '../../../../src/protocol/atomic/key-space.js'
import { endOfBlock } from '../../../../src/protocol/atomic/streak.js'
import type { Message } from '../../../../src/wire/messages.js'
import { SPEAKS } from '../../../../src/wire/versions.js'
import { partitionOfKey } from '../../../generated/sim/check/final-check.js'
import type { SimHost } from '../../../generated/sim/host.js'
import { BUCKET, NO_ATTRIBUTES, ScriptedCluster } from '../../../support/scripted/scripted-cluster.js'

const KEY = 'counter'
const GET: AtomicOperation = { kind: 'get' }
const INCREMENT = { kind: 'increment', by: 1, ttlMs: 0 } as const
const HOUR_MS = 3_600_000
const ALL_LEAD = { atomicAllLead: true }

/** The fields of all members of a union, each optional. */
type Merged<Union> = {
  readonly [Key in Union extends unknown ? keyof Union : never]?: Union extends unknown
    ? Union[Key & keyof Union]
    : never
}
type Outcome = Merged<AtomicDone | Failure>

/** One key in a cluster. `a`, `b` and `c` are its owners in their order, and `d` is a fourth member if there is one. */
class Stage {
  readonly cluster: ScriptedCluster
  readonly a: SimHost
  readonly b: SimHost
  readonly c: SimHost
  readonly d: SimHost

  constructor(options: Partial<NodeOptions> = {}, size = 3) {
    this.cluster = ScriptedCluster.formed(size, options)
    const { hosts } = this.cluster
    const { owners, members, partitions } = hosts[0]!.node!.ring()
    const bucket = Buffer.from(atomicBucket(BUCKET)).toString('latin1')
    const names = owners[partitionOfKey(bucket, KEY, partitions)]!.map((index) => members[index]!.name)
    const rank = ({ name }: SimHost) => (names.includes(name) ? names.indexOf(name) : names.length)
    const cast = hosts.toSorted((one, other) => rank(one) - rank(other))
    ;[this.a, this.b, this.c, this.d] = cast as [SimHost, SimHost, SimHost, SimHost]
    // The first write records the use of atomic keys, which changes the floor.
    this.cluster.ask(this.a, (node, deadlineMs, done) =>
      node.atomic({ bucket: BUCKET, key: Buffer.from('first'), operation: INCREMENT, deadlineMs }, done),
    )
    this.cluster.wait(2_000)
  }

  /** Sends the request `times` at once. The array fills with the outcomes. */
  begin(host: SimHost, operation: AtomicOperation = INCREMENT, times = 1, waitedMs?: number): Outcome[] {
    const outcomes: Outcome[] = []
    const request = { bucket: BUCKET, key: Buffer.from(KEY), operation, waitedMs }
    host.process!.enter('requests', () => {
      const deadlineMs = host.clock.monotonicMs() + 10_000
      for (let sent = 0; sent < times; sent++)
        (host.node as RotundaNode).atomic({ ...request, deadlineMs }, (outcome) => outcomes.push(outcome))
    })
    return outcomes
  }

  all(host: SimHost, operation: AtomicOperation, times: number): Outcome[] {
    const outcomes = this.begin(host, operation, times)
    this.cluster.until('answered', () => outcomes.length === times)
    return outcomes
  }

  ask(host: SimHost, operation: AtomicOperation = INCREMENT): Outcome {
    return this.all(host, operation, 1)[0]!
  }

  value(host: SimHost): string {
    return Buffer.from(this.ask(host, GET).current!.value).toString()
  }

  /** The phases for which `run` asks other nodes, one entry for each message. */
  phasesOf(run: () => void): string[] {
    const phases: string[] = []
    this.cluster.filter((message) => message.type === 'atomicAsk' && phases.push(message.phase) < 0)
    run()
    this.cluster.filter()
    return phases
  }

  jumpClocks(ms: number): void {
    for (const { clock } of this.cluster.hosts) clock.jump(ms)
    this.cluster.wait(10_000)
  }

  /** `a` has counted 1, at a ballot far above all clocks. So rivals take the lowest ballot that they may. */
  countAheadOfTheClocks(): void {
    this.jumpClocks(HOUR_MS)
    this.ask(this.a)
    this.jumpClocks(-HOUR_MS)
  }

  /** Begins requests, and kills `a` after it has sent or been sent the messages that are `lost`. */
  killOwner(lost: Message['type'], begin: () => Outcome[], answers = 1): Outcome[] {
    this.cluster.filter(({ type }, from, to) => type === lost && (from === this.a || to === this.a))
    const outcomes = begin()
    this.cluster.wait(100)
    this.cluster.kill([this.a])
    this.cluster.until('answered', () => outcomes.length === answers)
    return outcomes
  }
}

const ONE_TRIP = ['accept', 'accept']
const TWO_TRIPS = ['prepare', 'prepare', ...ONE_TRIP]

const replace = (expects: number, value: string): AtomicOperation => {
  return {
    kind: 'put',
    expects,
    value: Buffer.from(value),
    attributes: NO_ATTRIBUTES,
    ttlMs: 0,
    name: undefined,
  }
}

test('a key that is written again skips the prepare, and a read still asks one other owner', (t) => {
  const stage = new Stage()
  const phasesOf = (host: SimHost, operation?: AtomicOperation) =>
    stage.phasesOf(() => stage.ask(host, operation))
  t.deepEqual(phasesOf(stage.a), TWO_TRIPS)
  t.deepEqual(phasesOf(stage.a), ONE_TRIP)
  t.deepEqual(phasesOf(stage.c), ONE_TRIP)
  for (const host of [stage.a, stage.c]) t.deepEqual(phasesOf(host, GET), ['read'])
  t.deepEqual(phasesOf(stage.a, replace(1, 'refused')), ['read'])
  t.deepEqual(phasesOf(stage.a, replace(stage.ask(stage.a, GET).current!.version, '7')), ONE_TRIP)
  t.is(stage.ask(stage.b).count, 8)
})

/** Counts without a pause, so that owners are spare. Returns the count. */
function countQuickly(stage: Stage, times = 40): number {
  let count = 0
  for (let done = 0; done < times; done++) {
    const outcomes = stage.begin(stage.a)
    for (let ms = 0; ms < 100 && outcomes.length === 0; ms++) stage.cluster.wait(1)
    count = outcomes[0]!.count!
  }
  return count
}

test('frequent increments ask one other owner, and the spare one gets the state soon after', (t) => {
  const stage = new Stage({ exchangeEveryMs: 0 })
  const { cluster, a } = stage
  const count = countQuickly(stage)
  t.deepEqual(
    stage.phasesOf(() => countQuickly(stage, 1)),
    ['accept'],
  )
  cluster.wait(1_000)
  const accepted: number[] = []
  cluster.filter((message) => message.type === 'atomicVote' && accepted.push(message.accepted) < 0)
  const { version, value } = stage.ask(a, GET).current!
  stage.ask(a, GET)
  t.is(Buffer.from(value).toString(), `${count + 1}`)
  t.deepEqual(accepted, [version, version], 'each of the others has voted for one read')
})

test('an increment asks the spare owner within milliseconds if the other is silent, and is not repeated', (t) => {
  const stage = new Stage()
  const { cluster, b } = stage
  const count = countQuickly(stage)
  const phases = new Set<string>()
  cluster.filter((message, _, to) => message.type === 'atomicAsk' && phases.add(message.phase) && to === b)
  t.is(countQuickly(stage, 10), count + 10)
  t.deepEqual([...phases], ['accept'])
})

test('a count that the spare owner has missed outlasts the loss of its coordinator', (t) => {
  const stage = new Stage()
  countQuickly(stage)
  stage.cluster.filter(({ type }) => type === 'replicaWrite')
  const count = countQuickly(stage, 1)
  stage.cluster.kill([stage.a])
  t.is(stage.ask(stage.b).count, count + 1)
})

test('no prepare is skipped after a restart or a long rest', (t) => {
  const stage = new Stage()
  const { cluster, a, c } = stage
  const twice = () => [0, 1].map(() => stage.phasesOf(() => stage.ask(a)))
  stage.ask(a)
  cluster.kill([c])
  cluster.start([c])
  cluster.settle()
  cluster.wait(2_000)
  t.deepEqual(twice(), [TWO_TRIPS, ONE_TRIP])
  cluster.wait(limits.streakMs + 1_000)
  t.deepEqual(twice(), [TWO_TRIPS, ONE_TRIP])
})

test('an owner tells a prepare that the whole block of its promise is taken', (t) => {
  const stage = new Stage(ALL_LEAD)
  const { version } = stage.ask(stage.a)
  const told: number[] = []
  stage.cluster.filter((message) => message.type === 'atomicVote' && told.push(message.promised) < 0)
  stage.ask(stage.b)
  t.is(told[0], endOfBlock(version!))
})

test('a rival with a slow clock prepares above the whole streak', (t) => {
  const stage = new Stage(ALL_LEAD)
  stage.countAheadOfTheClocks()
  t.deepEqual(
    [stage.b, stage.a].map((host) => stage.ask(host).count),
    [2, 3],
  )
})

test('a streak ends with its block of ballots', (t) => {
  const stage = new Stage(ALL_LEAD)
  stage.countAheadOfTheClocks()
  const { version } = stage.all(stage.a, INCREMENT, 1_023).at(-1)!
  t.is(version, endOfBlock(version!))
  t.deepEqual(
    [stage.b, stage.a].map((host) => stage.ask(host).count),
    [1_025, 1_026],
  )
})

test('a streak ends with a write that got no majority', (t) => {
  const stage = new Stage()
  const { cluster, a, b } = stage
  stage.ask(a)
  cluster.filter((message, from, to) => {
    return message.type === 'atomicAsk'
      ? from === a && message.phase === 'prepare'
      : message.type === 'atomicVote' && to === a
  })
  t.is(stage.ask(a).code, 'TIMEOUT')
  cluster.filter()
  // The others have accepted it.
  t.is(stage.ask(a).count, 3)
  t.is(stage.value(b), '3')
})

test('a streak does not bring back a key that was deleted and collected', (t) => {
  const stage = new Stage(ALL_LEAD)
  const { version } = stage.ask(stage.a)
  stage.ask(stage.b, { kind: 'delete', expects: version!, name: undefined })
  stage.cluster.wait(15_000)
  t.like(stage.ask(stage.a, replace(version!, 'back')), { result: 'refused', current: undefined })
})

test('a streak does not bring back an expired value when the clocks go back', (t) => {
  const stage = new Stage({ expiryGraceMs: 100, gcAfterMs: 2 * HOUR_MS })
  stage.ask(stage.a, { ...INCREMENT, ttlMs: HOUR_MS / 2 })
  stage.jumpClocks(HOUR_MS)
  stage.cluster.wait(15_000)
  stage.jumpClocks(-HOUR_MS)
  t.is(stage.ask(stage.b, GET).current, undefined)
  t.is(stage.ask(stage.a).count, 1)
})

for (const lost of ['atomicAsk', 'atomicVote'] as const)
  test(`a coordinator learns its write's outcome after many writes of a rival (${lost} lost)`, (t) => {
    const stage = new Stage(ALL_LEAD)
    const { cluster, a, b } = stage
    stage.ask(a)
    cluster.filter(
      ({ type }, from, to) => (lost === 'atomicAsk' ? from === a || to === a : to === a) && type === lost,
    )
    const outcomes = stage.begin(a)
    cluster.wait(20)
    for (let writes = 0; writes < limits.atomicNames + 2; writes++) stage.ask(b)
    cluster.filter()
    cluster.until('answered', () => outcomes.length > 0)
    t.is(outcomes[0]!.count, lost === 'atomicAsk' ? limits.atomicNames + 4 : 2)
    t.is(stage.value(b), `${limits.atomicNames + 4}`)
  })

for (const lost of ['forwardAtomic', 'atomicAsk', 'forwardAtomicDone'] as const)
  for (const forwarder of ['b', 'c', 'd'] as const)
    test(`increments that ${forwarder} forwarded count once when their owner is killed (${lost} lost)`, (t) => {
      const stage = new Stage({}, 4)
      stage.ask(stage.a)
      const outcomes = stage.killOwner(lost, () => stage.begin(stage[forwarder], INCREMENT, 3), 3)
      t.deepEqual(outcomes.map(({ count }) => count).sort(), [2, 3, 4])
      t.is(stage.value(stage.b), '4')
    })

test('a forwarded replace without a name is told its version when its owner is killed', (t) => {
  const stage = new Stage()
  const { version } = stage.ask(stage.a)
  const [outcome] = stage.killOwner('forwardAtomicDone', () => stage.begin(stage.c, replace(version!, 'new')))
  t.like(outcome, { result: 'written', version: stage.ask(stage.b, GET).current!.version })
})

test('a forwarded set is not applied again, and a take is told its value, when their owner is killed', (t) => {
  for (const write of [
    replace(ANY, 'new'),
    { kind: 'delete', expects: ANY, name: undefined, takes: true } as const,
  ]) {
    const stage = new Stage()
    const { version } = stage.ask(stage.a)
    const [outcome] = stage.killOwner('forwardAtomicDone', () => stage.begin(stage.c, write))
    t.is(outcome!.version, version! + 1)
    if (write.kind === 'delete') t.is(Buffer.from(outcome!.removed!.value).toString(), '1')
  }
})

test('a forwarded step of a lock is answered when its owner is killed, though no receipt holds its result', (t) => {
  const stage = new Stage()
  const label = 'x'.repeat(limits.receiptResultBytes)
  const step = {
    kind: 'lock',
    step: 'acquire',
    lease: 'one',
    attempt: '1',
    label,
    ttlMs: 30_000,
    queues: false,
  } as const
  const [outcome] = stage.killOwner('forwardAtomicDone', () => stage.begin(stage.c, step))
  t.like(outcome, { result: 'stepped', current: { version: stage.ask(stage.b, GET).current!.version } })
})

test('an owner that takes seconds to stop gets no forwarded write meanwhile', (t) => {
  const stage = new Stage()
  const { cluster, a, c } = stage
  let forwards = 0
  // A get without votes keeps it from stopping.
  cluster.filter(({ type }, from, to) => {
    if (type === 'forwardAtomic' && to === a) forwards++
    return type === 'atomicAsk' && from === a
  })
  stage.begin(a, GET)
  a.stop(() => {})
  cluster.wait(3_000)
  t.deepEqual([stage.ask(c).count, a.state, forwards], [1, 'stopping', 0])
})

test('forwarded increments beyond the receipts of their key are in doubt, and count once', (t) => {
  const stage = new Stage()
  const times = limits.atomicReceipts + 50
  const outcomes = stage.killOwner('forwardAtomicDone', () => stage.begin(stage.c, INCREMENT, times), times)
  t.deepEqual([...new Set(outcomes.map(({ code }) => code))].sort(), ['TIMEOUT', undefined])
  t.false(outcomes.some(({ begun }) => begun === false))
  t.is(stage.value(stage.b), `${times}`)
})

test('a forwarded increment that reaches its owner after it was sent anew counts once', (t) => {
  const stage = new Stage()
  const { cluster, a, b, c } = stage
  stage.ask(a)
  // The increment waits at its owner behind a get that has no votes.
  cluster.filter(({ type }, from) => type === 'atomicAsk' && from === a)
  stage.begin(a, GET)
  const outcomes = stage.begin(c)
  cluster.wait(20)
  cluster.cut([a], [c])
  cluster.filter(
    ({ type }, from, to) => (type === 'atomicAsk' && from === a) || (type === 'forwardAtomic' && to === a),
  )
  cluster.until('answered', () => outcomes.length > 0)
  t.is(outcomes[0]!.count, 2)
  cluster.filter()
  cluster.wait(10_000)
  t.is(stage.value(b), '2')
})

/** Delays the messages of this type to and from `a`. Its pings pass, so it is not suspected. */
function choke({ cluster, a }: Stage, delayed: Message['type']): () => void {
  const held: (() => void)[] = []
  cluster.filter(
    ({ type }, from, to, send) => type === delayed && [from, to].includes(a) && held.push(send) > 0,
  )
  return () => {
    cluster.filter()
    for (const send of held) send()
    cluster.wait(1_000)
  }
}

for (const delayed of ['forwardAtomic', 'atomicVote', 'forwardAtomicDone'] as const)
  test(`an increment goes around an owner whose ${delayed} is delayed, and counts once`, (t) => {
    const stage = new Stage()
    const { cluster, a, b, c } = stage
    stage.ask(c)
    const release = choke(stage, delayed)
    const outcomes = stage.begin(b)
    cluster.wait(2_500)
    t.like(outcomes, [{ count: 2 }])
    const next = stage.begin(b)
    cluster.wait(200)
    t.like(next, [{ count: 3 }], 'the owner is avoided')
    t.is(stage.ask(c).count, 4, 'by way of the second owner')
    release()
    t.is(stage.value(a), '4')
    cluster.wait(10_000)
    stage.ask(a)
    t.deepEqual(
      stage.phasesOf(() => stage.ask(b)),
      ONE_TRIP,
      'it leads again',
    )
  })

test('an overdue write takes the answer of its owner while the inquiry has none, and counts once', (t) => {
  const stage = new Stage()
  const { cluster, b } = stage
  stage.ask(b)
  let answer = () => {}
  cluster.filter(({ type }, from, _, send) => {
    if (type === 'forwardAtomicDone') answer = send
    return type === 'forwardAtomicDone' || (type === 'atomicAsk' && from === b)
  })
  const outcomes = stage.begin(b)
  cluster.wait(2_500)
  answer()
  cluster.wait(100)
  t.like(outcomes, [{ count: 2 }])
  cluster.filter()
  cluster.wait(10_000)
  t.is(stage.value(b), '2')
})

test('a node whose own ticks are late does not take an owner for choked', (t) => {
  const isOverdueWithin5s = (tickMs: number) => {
    const owners = new OverdueForwards()
    let isOverdue = false
    const onOverdue = () => {
      isOverdue = true
    }
    owners.watch(0, 5_000, onOverdue, () => false)
    for (let nowMs = 0; nowMs < 5_000; nowMs += tickMs) owners.tick(nowMs, 0)
    return isOverdue
  }
  t.deepEqual([25, 250].map(isOverdueWithin5s), [true, false])
})

test('a key keeps its one leader when all disks are slow', (t) => {
  const stage = new Stage()
  const { cluster } = stage
  for (const { disk } of cluster.hosts) disk.slowSyncMs = 500
  const outcomes = Array.from({ length: 60 }, (_, at) => {
    cluster.wait(250)
    return stage.begin(cluster.hosts[at % 3]!)
  })
  cluster.wait(10_000)
  t.is(outcomes.flat().filter(({ status }) => status === 'ok').length, 60)
})

test('an increment at a node that is no owner goes around a choked owner', (t) => {
  const stage = new Stage({}, 4)
  stage.ask(stage.d)
  choke(stage, 'forwardAtomic')
  t.is(stage.ask(stage.d).count, 2)
})

test('the row of a key keeps only the receipts of writes in flight', (t) => {
  const stage = new Stage()
  stage.all(stage.c, INCREMENT, 200)
  let bytes = 0
  stage.cluster.filter((message) => {
    if (message.type === 'atomicAsk') bytes = message.object.length
    return false
  })
  for (let writes = 0; writes < 3; writes++) stage.ask(stage.c)
  t.true(bytes < 400, `${bytes} bytes`)
})

test('no increment fails or goes to an owner that stops cleanly', (t) => {
  const stage = new Stage()
  const { cluster, a, b, c } = stage
  const outcomes: Outcome[][] = []
  let late = 0
  for (let ms = 0; ms < 700; ms += 2) {
    if (ms === 50) a.stop(() => {})
    if (ms === 70) cluster.filter(({ type }, _, to) => type === 'forwardAtomic' && to === a && ++late < 0)
    outcomes.push(stage.begin(b), stage.begin(c))
    cluster.wait(2)
  }
  cluster.until('answered', () => outcomes.every(({ length }) => length > 0))
  t.is(new Set(outcomes.map(([outcome]) => outcome!.count).filter(Boolean)).size, outcomes.length)
  t.deepEqual([late, a.state], [0, 'off'])
})

test('a burst of increments shares writes up to a bound, and keeps out neither a reset nor other requests', (t) => {
  const stage = new Stage()
  const { cluster, a, c } = stage
  const beyond = 8
  const local = stage.begin(a, INCREMENT, limits.keyIncrements + beyond)
  const reset = stage.begin(a, replace(ANY, '0'))
  t.deepEqual(
    local.map(({ code }) => code),
    Array(beyond).fill('OVERLOADED'),
  )
  t.true((a.node as RotundaNode).admits(limits.requestsInFlight, 1))
  cluster.until('answered', () => reset.length > 0)
  t.is(local.filter(({ result }) => result === 'counted').length, limits.keyIncrements)
  t.false((a.node as RotundaNode).admits(limits.requestsInFlight, 1))
  t.is(stage.all(c, INCREMENT, 5_000).at(-1)!.count, 5_000)
})

test('a read that must ask every distant owner waits for them, and writes nothing', (t) => {
  const cluster = ScriptedCluster.inSites('ab', 60, { n: 2 })
  const ask = (host: SimHost, operation: AtomicOperation) =>
    cluster.ask(host, (node, deadlineMs, done) =>
      node.atomic({ bucket: BUCKET, key: Buffer.from(KEY), operation, deadlineMs }, done),
    )
  ask(cluster.hosts[0]!, INCREMENT)
  cluster.wait(1_000)
  const phases: string[] = []
  cluster.filter((message) => message.type === 'atomicAsk' && phases.push(message.phase) < 0)
  for (const host of cluster.hosts) t.like(ask(host, GET), { result: 'read' })
  t.deepEqual(phases, ['read', 'read'])
})

test('a read that accepts the state again makes no watch read again', (t) => {
  const cluster = ScriptedCluster.formed(3)
  const host = cluster.hosts[0]!
  const key = Buffer.from(KEY)
  const increment = () => {
    cluster.ask(host, (node, deadlineMs, done) =>
      node.atomic({ bucket: BUCKET, key, operation: INCREMENT, deadlineMs }, done),
    )
    cluster.wait(10_000)
  }
  increment()
  let [prepares, changes] = [0, 0]
  // No read gets its votes, so each one prepares.
  cluster.filter((message) => {
    if (message.type === 'atomicAsk' && message.phase === 'prepare') prepares++
    return message.type === 'atomicAsk' && message.phase === 'read'
  })
  host.process!.enter('watch', () => {
    const range = { bucket: atomicBucket(BUCKET), prefix: key, exact: true }
    const pull = () => {
      if (watch.status === 'error') return
      for (let event = watch.next(); event; event = watch.next()) if (event.type === 'change') changes++
    }
    const watch = host.node!.watch({ ...range, initial: true, cursor: undefined }, pull)
    pull()
  })
  cluster.wait(5_000)
  increment()
  t.is(changes, 2)
  t.true(prepares > 0)
  prepares = 0
  cluster.wait(5_000)
  t.is(prepares, 0)
})

const named = (expects: number, more = {}) => ({
  ...replace(expects, '0'),
  name: Buffer.from('mine~'),
  ...more,
})

test('a create that was held up does not count after its retry was refused', (t) => {
  const stage = new Stage({}, 4)
  const { cluster, a, c, d } = stage
  const held: (() => void)[] = []
  cluster.filter(({ type }, from, _, send) => type === 'forwardAtomic' && from === d && held.push(send) > 0)
  const retry = { ageMs: 100, firstSentMs: Math.floor(d.clock.wallMs()) }
  const first = stage.begin(d, named(ABSENT))
  const { version } = stage.ask(a, replace(ABSENT, 'rival'))
  t.like(stage.ask(c, named(ABSENT, { retry })), {
    result: 'refused',
    forgotten: false,
    current: { version },
  })
  stage.ask(a, { kind: 'delete', expects: version!, name: undefined })
  t.deepEqual([held.length, first], [1, []])
  held[0]!()
  cluster.until('answered', () => first.length > 0)
  t.like(first[0], { result: 'refused', current: undefined })
  t.is(stage.ask(c, GET).current, undefined)
})

test('the retry of a create goes to no owner that speaks wire version 20', (t) => {
  const stage = new Stage()
  const { cluster, a, b } = stage
  cluster.kill([a])
  cluster.optionsOf.set(a.name, { speaks: { ...SPEAKS, wire: { min: SPEAKS.wire.min, max: 20 } } })
  cluster.start([a])
  cluster.settle()
  let forwards = 0
  cluster.filter(({ type }) => type === 'forwardAtomic' && forwards++ < 0)
  t.like(stage.ask(b, named(ABSENT, { retry: { ageMs: 1, firstSentMs: 1 } })), { result: 'written' })
  t.is(forwards, 0)
})

test('the retry of a replace or a create after a kill knows whether its first attempt has counted', (t) => {
  // The owner dies before its accept is sent, or when only it has not heard that it was chosen.
  for (const lost of ['atomicAsk', 'atomicVote'] as const)
    for (const creates of [false, true]) {
      const stage = new Stage()
      const { cluster, a, b, c } = stage
      const made = stage.ask(a, { ...INCREMENT, by: 0 }).version!
      if (creates) stage.ask(a, { kind: 'delete', expects: made, name: undefined })
      const expects = creates ? ABSENT : made
      const retry = { ageMs: 100, firstSentMs: Math.floor(a.clock.wallMs()) }
      cluster.filter(({ type }, from, to) => type === lost && (from === a || to === a))
      stage.begin(a, named(expects))
      cluster.wait(100)
      cluster.kill([a])
      cluster.filter()
      const hasCounted = lost === 'atomicVote'
      for (let write = Number(hasCounted); write < limits.atomicNames; write++) stage.ask(b)
      const told = hasCounted ? { result: 'written' } : { result: 'refused', forgotten: false }
      t.like(stage.ask(c, named(expects, creates ? { retry } : {})), told, `${lost} ${creates}`)
      // The dead owner's own row may hold the write.
      cluster.start([a])
      cluster.settle()
      cluster.kill([b])
      t.is(stage.value(a), `${limits.atomicNames - Number(hasCounted)}`)
    }
})

test('a write that fails as not begun is never applied, whichever message comes late', (t) => {
  const codes = new Set<string>()
  for (const late of ['forwardAtomic', 'forwardAtomicDone', 'prepare', 'accept', 'atomicVote'])
    for (const via of ['a', 'd'] as const) {
      const stage = new Stage({}, 4)
      const held: (() => void)[] = []
      stage.cluster.filter(
        (message, _from, _to, send) =>
          (message.type === 'atomicAsk' ? message.phase : message.type) === late && held.push(send) > 0,
      )
      const { code, begun } = stage.ask(stage[via], named(ABSENT))
      stage.cluster.filter()
      for (const send of held) send()
      stage.cluster.wait(3_000)
      if (begun !== false) continue
      codes.add(code!)
      t.is(stage.ask(stage.a, GET).current, undefined, `${late} ${via}`)
    }
  t.true(codes.has('TIMEOUT'))
})

/** A key on which a write has just lost. `readOf` begins the read of an update that is so old. */
function contested(hostOf = (stage: Stage) => stage.a) {
  const stage = new Stage()
  const host = hostOf(stage)
  const { version } = stage.ask(stage.a)
  const readOf = (waitedMs = 0) => stage.begin(host, GET, 1, waitedMs)
  const answerTo = (outcomes: Outcome[]) => {
    // A turn is too short for the steps of `until`.
    for (let ms = 0; ms < 1_000 && outcomes.length === 0; ms++) stage.cluster.wait(1)
    return outcomes[0]!
  }
  const ask = (operation: AtomicOperation) => answerTo(stage.begin(host, operation))
  ask(replace(1, 'lost'))
  return { stage, version: version!, readOf, answerTo, ask }
}

test('updates of a contested key read one at a time, the oldest first, in the round of the write before', (t) => {
  const { stage, version, readOf, answerTo, ask } = contested()
  const [first, young, old] = [readOf(), readOf(), readOf(500)]
  const others = [stage.begin(stage.a, GET), stage.begin(stage.a, replace(1, 'lost'))]
  t.like(answerTo(first), { current: { version }, outOfTurn: undefined })
  t.like(others.map(answerTo), [{ result: 'read' }, { result: 'refused' }])
  t.deepEqual([young, old], [[], []])
  let last = version
  for (const [next, left] of [
    [old, young],
    [young, []],
  ]) {
    const phases = stage.phasesOf(() => (last = ask(replace(last, 'next')).version!))
    t.deepEqual([phases, left], [ONE_TRIP, []])
    t.like(next![0], { current: { version: last }, outOfTurn: undefined })
  }
})

test('the turn passes on also if its write is refused, and only once', (t) => {
  const { version, readOf, answerTo, ask } = contested()
  const [first, second, third] = [readOf(), readOf(), readOf()]
  answerTo(first)
  const counted = ask(INCREMENT).version
  for (const value of ['late', 'later']) t.like(ask(replace(version, value)), { result: 'refused' })
  t.like(answerTo(second), { current: { version: counted } })
  t.deepEqual(third, [])
})

test('a read that would wait long for its turn is answered out of turn', (t) => {
  const { stage, readOf, answerTo, ask } = contested()
  let turn = readOf()
  const young = readOf()
  for (let turns = 0; turns < 10 && young.length === 0; turns++) {
    const { version } = answerTo(turn).current!
    turn = readOf(1_000)
    stage.cluster.wait(40)
    ask(replace(version, 'next'))
  }
  t.like(young, [{ result: 'read', outOfTurn: true }])
})

test('after a turn without a write all reads go on, and none waits for a second', (t) => {
  const { stage, version, readOf, answerTo, ask } = contested()
  const reads = [readOf(), readOf(), readOf()]
  for (const read of reads) t.like(answerTo(read), { current: { version }, outOfTurn: undefined })
  const answeredAfterLoss = () => {
    ask(replace(1, 'lost'))
    const both = [readOf(), readOf()]
    stage.cluster.wait(50)
    return both.flat().length
  }
  t.is(answeredAfterLoss(), 2)
  stage.cluster.wait(2_000)
  t.is(answeredAfterLoss(), 1)
})

test('a slow round does not use up a turn', (t) => {
  const { stage, version, readOf, answerTo, ask } = contested()
  const [first, second] = [readOf(), readOf()]
  answerTo(first)
  stage.cluster.filter(({ type }, _from, _to, send) => {
    if (type === 'atomicAsk') stage.cluster.timeline.after(130, 'slow round', send)
    return type === 'atomicAsk'
  })
  const written = ask(replace(version, 'slow'))
  stage.cluster.filter()
  t.like(answerTo(second), { current: { version: written.version } })
  const third = readOf()
  stage.cluster.wait(50)
  t.deepEqual(third, [])
})

test('only the leader of a key lets reads wait for their turn', (t) => {
  const { stage, readOf } = contested(({ b }) => b)
  const both = [readOf(), readOf()]
  stage.cluster.wait(50)
  t.is(both.flat().length, 2)
})
