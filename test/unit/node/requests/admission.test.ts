import test from 'ava'
import { limits } from '../../../../src/common/limits.js'
import { InFlightTracker } from '../../../../src/node/1-base/in-flight-tracker.js'
import { newStats } from '../../../../src/node/1-base/storage/guard.js'
import type { GuardStats } from '../../../../src/node/1-base/storage/index.js'
import { Admission } from '../../../../src/node/5-requests/admission.js'
import { ReplicaHandler, type ReplicaHandlerDeps } from '../../../../src/node/5-requests/replica-handler.js'
import { type Message, ReplicaStatus } from '../../../../src/wire/messages.js'
import { openGate } from '../../../support/scripted/fake-node.js'

const LOOK_MS = 25
const RING = { high: 1, low: 2 }
const STATE = { changes: [], moves: { left: ['former'] } }
const NOTHING = new Uint8Array(0)

function admissionOver(stats: GuardStats, operations = () => 0): Admission {
  return new Admission(0, stats, operations)
}

test('a late event loop makes the node refuse requests, and count them', (t) => {
  const admission = admissionOver(newStats())
  for (let sample = 1; sample <= 200; sample++) {
    for (let request = 0; request < 400; request++) admission.admits(request)
    admission.sample(60, sample * LOOK_MS)
  }
  t.is(admission.limit, limits.minAdmittedRequests)
  t.is(admission.counts.admitted + admission.counts.shed, 80_000)
  t.true(admission.counts.shed > 10_000)
  t.is(admission.lateMs, 60)
  t.false(admission.isFlooded())
})

test('a node whose loop was late without clients admits all that its hello announces', (t) => {
  const admission = admissionOver(newStats())
  for (let sample = 1; sample <= 400; sample++) admission.sample(60, sample * LOOK_MS)
  t.true(admission.admits(limits.socketRequests - 1))
})

test('a disk with a backlog refuses clients first and peers later, until it has caught up', (t) => {
  const stats = newStats()
  const admission = admissionOver(stats)
  let nowMs = 0
  const run = (ms: number) => {
    for (const endMs = nowMs + ms; nowMs < endMs; nowMs += LOOK_MS) {
      admission.admits(3_000)
      admission.sample(0, nowMs)
    }
  }
  run(1_000)
  t.is(admission.limit, limits.requestsInFlight)
  stats.backlogWrites = 3
  run(1_000)
  t.true(admission.limit < 3_000)
  t.false(admission.isFlooded())
  run(limits.diskBehindMs)
  t.true(admission.isFlooded())
  t.is(admission.counts.floods, 1)
  stats.backlogWrites = 0
  run(250)
  t.is(admission.behindMs, 0)
  t.false(admission.isFlooded())
})

test('a replica counts as flooded when too many operations or lookups wait', (t) => {
  const stats = newStats()
  let operations = limits.replicaOperations - 1
  const admission = admissionOver(stats, () => operations)
  stats.backlogReads = limits.replicaReads - 1
  t.false(admission.isFlooded())
  operations++
  t.true(admission.isFlooded())
  operations = 0
  stats.backlogReads++
  t.true(admission.isFlooded())
})

test('a replica that is flooded refuses writes, hints and reads without working on them', (t) => {
  const replies: Message[] = []
  const touched = () => t.fail('the replica was asked')
  const parts = {
    replica: {
      refusal: () => undefined,
      submit: touched,
      read: touched,
      hints: { refusal: () => undefined, submit: touched },
    },
    membership: {
      self: 'me',
      state: STATE,
      ring: {
        digest: RING,
        holdersOf: () => ['a'.repeat(32)],
        placementOf: () => ({ ring: RING, owners: ['a'.repeat(32)] }),
      },
      encoded: new Uint8Array(0),
    },
    admission: { isFlooded: () => true },
    reply: (_to: string, message: Message) => replies.push(message),
  }
  const answering = new ReplicaHandler(parts as unknown as ReplicaHandlerDeps)
  const common = { ring: RING, rowKey: new Uint8Array(20), leftMs: 100 }
  answering.write('peer', {
    type: 'replicaWrite',
    id: 1,
    ...common,
    object: new Uint8Array(9),
    durable: false,
  })
  answering.hint('peer', {
    type: 'hintedWrite',
    id: 2,
    ...common,
    target: 'a'.repeat(32),
    object: new Uint8Array(9),
  })
  answering.read('peer', { type: 'replicaRead', id: 3, ...common, digest: new Uint8Array(0) })
  t.deepEqual(
    replies.map((message) => [message.id, 'status' in message ? message.status : undefined]),
    [1, 2, 3].map((id) => [id, ReplicaStatus.overloaded]),
  )
})

test('a large row is not held for a congested peer: it is read again later', (t) => {
  const replies: Message[] = []
  const later: ((done: () => void) => void)[] = []
  const world = { nowMs: 0, object: Buffer.alloc(100_000, 1), ring: RING }
  const parts = {
    clock: { monotonicMs: () => world.nowMs },
    governor: { served: () => {} },
    replica: {
      read: (_: Uint8Array, done: (row: object) => void) =>
        done({ object: world.object, known: true, incomplete: false }),
    },
    membership: {
      ring: { placementOf: () => ({ ring: world.ring }) },
      gate: openGate(),
      encoded: Buffer.from('state'),
    },
    admission: { isFlooded: () => false },
    reads: new InFlightTracker(),
    outbox: {
      isCongested: () => true,
      answerLater: (_: string, make: (done: () => void) => void) => later.push(make),
    },
    inlineObjectBytes: 4_096,
    reply: (_to: string, message: Message) => replies.push(message),
  }
  const answering = new ReplicaHandler(parts as unknown as ReplicaHandlerDeps)
  const read = {
    type: 'replicaRead',
    ring: RING,
    rowKey: new Uint8Array(20),
    leftMs: 100,
    digest: NOTHING,
  } as const
  for (const id of [1, 2, 3]) answering.read('peer', { ...read, id })
  t.deepEqual([replies.length, later.length], [0, 3])
  let done = 0
  const turn = () => later.shift()!(() => done++)
  world.object = Buffer.alloc(200_000, 2)
  turn()
  t.like(replies[0], { id: 1, status: ReplicaStatus.ok, object: world.object }, 'as it is by then')
  world.ring = { high: 9, low: 9 }
  turn()
  t.like(replies[1], { id: 2, status: ReplicaStatus.stale, state: Buffer.from('state') })
  world.nowMs = 100
  turn()
  t.deepEqual([replies.length, done], [2, 3], 'the peer has given up by then')
  world.object = Buffer.alloc(60_000, 3)
  world.ring = RING
  answering.read('peer', { ...read, id: 4 })
  t.like(replies[2], { id: 4, status: ReplicaStatus.ok })
})

test('a fallback takes no hint from a member that has left', (t) => {
  const target = 'a'.repeat(32)
  const [replies, keptFor]: [Message[], string[]] = [[], []]
  const submit = (_: Uint8Array, { peer }: { peer: string }) => keptFor.push(peer)
  const ring = { holdersOf: () => [target], placementOf: () => ({ ring: RING }) }
  const answering = new ReplicaHandler({
    replica: { hints: { refusal: () => undefined, submit } },
    membership: { self: 'me', state: STATE, ring },
    admission: { isFlooded: () => false },
    reply: (_to: string, message: Message) => replies.push(message),
  } as unknown as ReplicaHandlerDeps)
  const row = { rowKey: new Uint8Array(20), object: new Uint8Array(9) }
  for (const from of ['former', 'peer'])
    answering.hint(from, { type: 'hintedWrite', id: 1, ring: RING, leftMs: 100, target, ...row })
  t.deepEqual(keptFor, ['peer'])
  t.like(replies, [{ status: ReplicaStatus.unavailable }])
})

test('a row is taken by its owners only, regardless of the sender', (t) => {
  const replies: Message[] = []
  const submitted: Uint8Array[] = []
  let owners = ['another']
  const parts = {
    clock: { monotonicMs: () => 0 },
    replica: { refusal: () => undefined, submit: (rowKey: Uint8Array) => submitted.push(rowKey) },
    membership: {
      self: 'me',
      state: STATE,
      ring: { placementOf: () => ({ ring: RING, owners }) },
      encoded: new Uint8Array(0),
    },
    admission: { isFlooded: () => false },
    reply: (_to: string, message: Message) => replies.push(message),
  }
  const answering = new ReplicaHandler(parts as unknown as ReplicaHandlerDeps)
  const write = {
    type: 'replicaWrite',
    ring: RING,
    rowKey: new Uint8Array(20),
    leftMs: 100,
    object: new Uint8Array(9),
    durable: false,
  } as const
  answering.write('peer', { ...write, id: 1 })
  t.is(submitted.length, 0)
  t.like(replies[0], { id: 1, status: ReplicaStatus.refused })
  owners = ['another', 'me']
  answering.write('peer', { ...write, id: 2 })
  t.is(submitted.length, 1)
  t.is(replies.length, 1)
})
