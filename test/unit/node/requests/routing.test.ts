/** Where the coordinator runs a request, and both ends of a forward. */

import test from 'ava'
import type { Failure } from '../../../../src/common/errors.js'
import { limits } from '../../../../src/common/limits.js'
import { fingerprintBytes, readContext } from '../../../../src/kernel/index.js'
import { OVERLOADED } from '../../../../src/node/1-base/api/refusals.js'
import type { Found, WriteRequest } from '../../../../src/node/1-base/api/requests.js'
import { Coordinator } from '../../../../src/node/5-requests/coordinator.js'
import { ForwardHandler } from '../../../../src/node/5-requests/forward-handler.js'
import { choiceOf, forwardedChoice } from '../../../../src/protocol/coordinator/forward.js'
import { FULL_OF_EXPIRED } from '../../../../src/protocol/coordinator/write-outcomes.js'
import { checkChange } from '../../../../src/protocol/documents/change.js'
import { Zones } from '../../../../src/protocol/membership/zones.js'
import type { Message } from '../../../../src/wire/messages.js'
import { SPEAKS } from '../../../../src/wire/versions.js'
import { objectOf, valuesOf } from '../../../support/model/objects.js'
import {
  A,
  AS_IS,
  B,
  C,
  D,
  E,
  FakeNode,
  having,
  NO_OWNER,
  OTHER_RING,
  type Twist,
} from '../../../support/scripted/fake-node.js'
import { begin, FIELDS, KEY, NOTHING, outcome, step } from '../../protocol/state-machines.js'

const NAME = { bucket: Buffer.from('b'), key: Buffer.from('k'), deadlineMs: 100 }
const PUT = {
  ...NAME,
  kind: 'put',
  context: undefined,
  value: NOTHING,
  attributes: NOTHING,
  wallMs: 1,
  operation: undefined,
  preferred: B,
  returnObject: false,
} as const
const OK = { status: 'ok', context: NOTHING, object: undefined, fastest: A } as const
const FORWARD = {
  ...FIELDS,
  type: 'forwardWrite',
  id: 1,
  leftMs: 100,
  w: 0,
  blind: true,
  strict: false,
  context: NOTHING,
  expiryMs: 0,
} as const
const FORWARD_READ = { type: 'forwardRead', id: 1, leftMs: 100, r: 0, strict: false, rowKey: KEY } as const

function routing(twist = AS_IS) {
  const node = new FakeNode()
  Object.assign(node.ring, { zones: Zones.of([]) })
  twist(node)
  const membershipService = {
    holdsWrites: false,
    versions: { inUse: { wire: SPEAKS.wire.max }, wireWith: () => SPEAKS.wire.max },
  }
  const services = {
    membershipService,
    peerMonitor: {},
    startupMembers: { isTooSmall: false },
    prunable: { at() {} },
  }
  const coordinator = new Coordinator(node.deps({ node: services, durability: 'fsync' }))
  const answers: (Found | Failure)[] = []
  const done = (answer: Found | Failure) => void answers.push(answer)
  const put = (fields: Partial<WriteRequest> = {}) => coordinator.write({ ...PUT, ...fields }, done)
  /** The code of the last failure, or else the last machine. */
  const way = () =>
    (answers.at(-1) as Failure | undefined)?.code ?? node.begun.at(-1)?.machine.constructor.name
  const forwarded = () => (begin(node.begun.at(-1)!.machine)[0] as { message: Message }).message
  const handler = new ForwardHandler(node.deps({ coordinator, requireRoundTrip() {} }))
  return { node, services, coordinator, handler, answers, done, put, way, forwarded }
}

const FULL: Twist = ({ conversations }) =>
  Object.assign(conversations, { unanswered: limits.requestsInFlight })

test('Coordinator refuses, runs or forwards a write', (t) => {
  const ownersDown: Twist = ({ down, ring }) => [
    down.add(B).add(C),
    Object.assign(ring, { members: [A, B, C, D] }),
  ]
  const cases: [Twist, Partial<WriteRequest>, string][] = [
    [AS_IS, {}, 'WriteMachine'],
    [AS_IS, { kind: 'replace' }, 'ReplaceMachine'],
    [AS_IS, { kind: 'replace', context: NOTHING }, 'WriteMachine'],
    [({ membership }) => membership.buckets.set('b', { newest: true }), {}, 'ReplaceMachine'],
    [AS_IS, { w: 4 }, 'BAD_PARAM'],
    [({ ring }) => Object.assign(ring, { n: 1, hasZones: true }), { w: 'zones' }, 'BAD_PARAM'],
    [({ ring }) => Object.assign(ring, { n: 1, hasZones: true }), {}, 'WriteMachine'],
    [({ ring }) => ring.setOwners([A]), { w: 'zones' }, 'WriteMachine'],
    [({ down }) => down.add(B), { w: 'zones' }, 'WriteMachine'],
    [FULL, {}, 'OVERLOADED'],
    [having({ fault: 'full' }), {}, 'ForwardMachine'],
    [having({ fault: 'full' }), { kind: 'delete' }, 'DeleteMachine'],
    [having({ fault: 'overloaded' }), {}, 'WriteMachine'],
    [ownersDown, {}, 'WriteMachine'],
    [ownersDown, { sloppy: false }, 'QUORUM_UNMET'],
    [({ down }) => down.add(B), { w: 'all' }, 'QUORUM_UNMET'],
    [NO_OWNER, {}, 'ForwardMachine'],
    [NO_OWNER, { expiryMs: 5 }, 'ForwardMachine'],
  ]
  for (const [at, [twist, fields, expected]] of cases.entries()) {
    const { put, way } = routing(twist)
    put(fields)
    t.is(way(), expected, `case ${at}`)
  }
})

test('Coordinator refuses, runs or forwards a read', (t) => {
  const cases = [
    [AS_IS, 3, 'ReadMachine'],
    [AS_IS, 4, 'BAD_PARAM'],
    [FULL, 1, 'OVERLOADED'],
    [NO_OWNER, 1, 'ForwardMachine'],
  ] as const
  for (const [twist, r, expected] of cases) {
    const { coordinator, done, way } = routing(twist)
    coordinator.get({ ...NAME, r }, done)
    t.is(way(), expected)
  }
})

test("Coordinator fills in a bucket's defaults, and the request overrides them", (t) => {
  const { node, coordinator, put, done, answers, forwarded } = routing(NO_OWNER)
  put()
  t.like(forwarded(), { w: 0, strict: false, expiryMs: 0, blind: true })
  node.membership.buckets.set('b', { r: 1, w: 3, sloppy: false, ttlMs: 50 })
  put()
  t.like(forwarded(), { w: 3, strict: true, expiryMs: 51 })
  for (const one of node.begun) one.done(OK)
  t.deepEqual(answers, [OK, { ...OK, expiryMs: 51 }])
  put({ kind: 'delete', w: 1, sloppy: true, context: NOTHING, operation: Uint8Array.of(9) })
  t.like(forwarded(), { w: 1, strict: false, expiryMs: 0, blind: false, operation: Uint8Array.of(9) })
  coordinator.get(NAME, done)
  t.like(forwarded(), { r: 1, strict: true })
  coordinator.changeDocument(
    { ...PUT, change: checkChange({ set: { a: 1 } }), maxValueBytes: 100, expiryMs: 9 },
    done,
  )
  t.like(forwarded(), { w: 3, strict: true, operation: NOTHING, expiryMs: 9 })
})

test('Coordinator stands in for unreached owners only in a sloppy quorum, or as an owner', (t) => {
  const cases = [
    [NO_OWNER, true, 'WriteMachine'],
    [NO_OWNER, false, 'OVERLOADED'],
    [having({ fault: 'full' }), false, 'WriteMachine'],
  ] as const
  for (const [twist, sloppy, expected] of cases) {
    const { node, put, way } = routing(twist)
    put({ sloppy })
    node.begun[0]!.done({ status: 'unreached', failure: OVERLOADED })
    t.deepEqual([way(), node.counts.coordinatedAsFallback], [expected, node.begun.length - 1])
  }
})

test('Coordinator holds a bounded number of writes during a join, until their deadlines', (t) => {
  const { node, services, coordinator, put, answers } = routing()
  services.membershipService.holdsWrites = true
  node.conversations.unanswered = limits.requestsInFlight - 2
  for (const deadlineMs of [10, 100, 100]) put({ deadlineMs })
  coordinator.resumeDeferred(10)
  t.is(node.begun.length, 0)
  services.membershipService.holdsWrites = false
  coordinator.resumeDeferred(10)
  services.startupMembers.isTooSmall = true
  put()
  coordinator.waits.abort()
  t.is(node.begun.length, 1)
  t.like(answers, [OVERLOADED, { code: 'TIMEOUT', begun: false }, { code: 'NOT_READY' }])
})

test('Coordinator makes room among expired siblings four times', (t) => {
  const { node, put, way } = routing()
  put()
  const ways = Array.from({ length: 5 }, () => {
    node.begun.at(-1)!.done(FULL_OF_EXPIRED)
    return way()
  })
  t.deepEqual(ways, [...Array(4).fill('MakeRoomMachine'), 'TOO_MANY_SIBLINGS'])
})

test('Coordinator queues large writes, and refuses those that have waited too long', (t) => {
  const { node, coordinator, put, answers } = routing()
  const value = Buffer.allocUnsafe(limits.largeWriteBytes)
  for (const fields of [{ value }, { value }, { value }, {}]) put(fields)
  t.deepEqual([node.begun.length, coordinator.largeWritesWaiting], [2, 2])
  node.begun[0]!.done(OK)
  node.timeline.advance(100)
  coordinator.resumeDeferred(100)
  t.deepEqual([node.begun.length, answers], [3, [OK, OVERLOADED]])
})

test('the read that finds the context of a write needs a majority, also after N has grown', (t) => {
  const cases = [
    [{ kind: 'replace' }, 3],
    [{ kind: 'touch' }, 3],
    [{ kind: 'delete' }, 3],
    [{ kind: 'delete', context: NOTHING }, 1],
  ] as const
  for (const [fields, needed] of cases) {
    const { node, put } = routing()
    put({ ...fields, w: 1 })
    const { machine } = node.begun[0]!
    const out = begin(machine)
    step(machine, { kind: 'placement', placement: { ring: OTHER_RING, owners: [A, B, C, D, E], beyond: [] } })
    machine.expire(0, out)
    t.like(outcome(out), { begun: false, numbers: { needed } })
  }
})

test('every word for a quorum survives a forward', (t) => {
  for (const word of ['zones', 'local', 'all'] as const) t.is(choiceOf(forwardedChoice(word)), word)
})

test('ForwardHandler forwards nothing again, and bounds what it runs', (t) => {
  for (const twist of [NO_OWNER, having({ fault: 'full' })]) {
    const { node, handler } = routing(twist)
    for (const id of [1, 2, 3]) {
      handler.read(B, FORWARD_READ)
      handler.write(B, { ...FORWARD, id })
      if (id === 2) for (const { done } of node.begun) done({ status: 'error', code: 'TIMEOUT' })
    }
    t.deepEqual(
      node.begun.map(({ machine }) => `${machine.constructor.name} ${machine.deadlineMs}`),
      ['ReadMachine 99', 'WriteMachine 99', 'ReadMachine 99', 'WriteMachine 99'],
    )
    const refused = { outcome: { code: 'OVERLOADED', begun: false } }
    t.like(node.messages, [refused, refused, { outcome: { begun: false } }, { outcome: { begun: true } }])
  }
})

test('ForwardHandler answers with the outcome of the write', (t) => {
  const changed = { status: 'error', code: 'DOCUMENT_CHANGED' }
  const cases = [
    [changed, changed],
    [OVERLOADED, OVERLOADED],
    [
      { ...OK, expiryMs: 5 },
      { known: false, expiryMs: 5 },
    ],
    [
      { ...OK, object: KEY },
      { known: true, object: KEY },
    ],
  ] as const
  for (const [result, expected] of cases) {
    const { node, handler } = routing()
    handler.write(B, FORWARD)
    node.begun[0]!.done(result)
    t.like(node.messages[0], { outcome: expected })
  }
})

test('ForwardHandler remembers a bounded number of writes', (t) => {
  const { handler } = routing()
  for (let id = 0; id <= limits.forwardsRemembered; id++) handler.takeForward(B, id, 1)
  t.deepEqual([handler.takeForward(B, 1, 1), handler.takeForward(B, 0, 1)], [undefined, OVERLOADED])
})

test('ForwardHandler delays a stop while writes still come, for about half a second at most', (t) => {
  for (const [keepsComing, expectedMs] of [
    [false, 200],
    [true, 600],
  ] as const) {
    const { node, handler } = routing()
    node.timeline.advance(1_000)
    t.true(handler.pollStop())
    handler.refuseWrites()
    t.like(node.messages[1], { to: C, id: 0, outcome: { code: 'NOT_READY', begun: false } })
    for (; !handler.pollStop() && node.nowMs < 2_000; node.timeline.advance(50))
      if (keepsComing) t.like(handler.takeForward(B, node.nowMs, 1), { code: 'NOT_READY' })
    t.is(node.nowMs - 1_000, expectedMs)
  }
})

test('Coordinator shows no expired value, and in a cache only the newest', (t) => {
  const object = objectOf(
    'x',
    { value: 'expired', expiryMs: 2 },
    { value: 'old', wallMs: 2 },
    { value: 'new', wallMs: 3 },
  )
  for (const newest of [false, true]) {
    const { node, coordinator, put, done, answers } = routing(NO_OWNER)
    node.membership.buckets.set('b', { newest })
    node.timeline.advance(5)
    coordinator.get(NAME, done)
    put({ returnObject: true, wallMs: 5 })
    coordinator.changeDocument(
      { ...PUT, wallMs: 5, change: checkChange({ set: { a: 1 } }), maxValueBytes: 100 },
      done,
    )
    for (const one of node.begun) one.done({ ...OK, object })
    t.deepEqual(
      answers.map((answer) => valuesOf((answer as Found).object)),
      Array(3).fill(newest ? ['new'] : ['new', 'old']),
    )
  }
})

test('Forwarder names an unnamed write, and passes its context on whole', (t) => {
  const prunable = { beforeMs: 0, table: Buffer.alloc(limits.prunableBytes) }
  const object = objectOf('x', { operation: 'first', prunable })
  const context = readContext(object)
  t.true(fingerprintBytes(context) > 0)
  const { put, forwarded } = routing(NO_OWNER)
  put({ context })
  t.like(forwarded(), { context, operation: { length: 9 } })
})

test('Forwarder asks nobody while all owners are down', (t) => {
  const { node, put } = routing(NO_OWNER)
  node.down.add(B).add(C).add(D)
  put()
  t.like(outcome(begin(node.begun[0]!.machine)), { status: 'unreached' })
})

test('Forwarder avoids an owner for a second after it has refused a write', (t) => {
  const { node, coordinator } = routing(NO_OWNER)
  const { health } = node.peers
  const sinceMs = node.clock.monotonicMs()
  health.review(
    sinceMs,
    [B, C, D].map((id) => health.of(id)),
  )
  const isAvoidedAfter = (ms: number) => {
    health.of(B).answered(sinceMs + ms, true)
    health.review(sinceMs + ms)
    return health.isAvoided(B)
  }
  const refuse = (begun: boolean) =>
    coordinator.forwarder.writeDone(B, {
      id: 1,
      outcome: { status: 'error', code: 'NOT_READY', begun },
    } as never)
  refuse(true)
  t.false(health.isAvoided(B))
  refuse(false)
  t.deepEqual([999, 1_000].map(isAvoidedAfter), [true, false])
})
