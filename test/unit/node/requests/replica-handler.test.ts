/** What a replica answers to the writes, hints and reads of its peers. */
import test from 'ava'
import { limits } from '../../../../src/common/limits.js'
import { digestOf } from '../../../../src/kernel/index.js'
import { ReplicaHandler } from '../../../../src/node/5-requests/replica-handler.js'
import { objectOf } from '../../../support/model/objects.js'
import {
  A,
  AS_IS,
  B,
  C,
  D,
  E,
  FakeNode,
  having,
  INCOMPLETE,
  NEW_RING,
  NO_OWNER,
  RING,
  type Twist,
  withRow,
} from '../../../support/scripted/fake-node.js'
import { KEY, NOTHING } from '../../protocol/state-machines.js'

const VALUE = objectOf('x', { value: 'v' })
const LARGE = objectOf('x', { value: 'v'.repeat(limits.largeValueBytes + 1) })
const REQUEST = { id: 1, leftMs: 100, ring: RING, rowKey: KEY }
const WRITE = { ...REQUEST, type: 'replicaWrite', object: VALUE, durable: false } as const
const READ = { ...REQUEST, type: 'replicaRead', digest: NOTHING } as const

function handling(twist = AS_IS) {
  const node = new FakeNode()
  const later: ((done: () => void) => void)[] = []
  Object.assign(node.replica.hints, { refusal: () => node.fault, submit: node.replica.submit })
  Object.assign(node.outbox, {
    answerLater: (_: string, run: () => void) => later.push(run),
    postSoon: node.reply,
    hurry() {},
  })
  twist(node)
  return { node, later, handler: new ReplicaHandler(node.deps({ inlineObjectBytes: 1_000 })) }
}

test('ReplicaHandler either refuses a write or stores it', (t) => {
  const cases: [Twist, string | undefined, Uint8Array?][] = [
    [AS_IS, undefined],
    [NEW_RING, 'stale'],
    [NO_OWNER, 'refused'],
    [having({ isFlooded: true }), 'overloaded'],
    [having({ fault: 'unavailable' }), 'unavailable'],
    [having({ fault: 'full' }), 'full'],
    [having({ fault: 'full' }), undefined, objectOf('x', { tombstone: true })],
  ]
  for (const [twist, status, object = VALUE] of cases) {
    const { node, handler } = handling(twist)
    handler.write(B, { ...WRITE, object })
    t.deepEqual([node.status, node.submitted.length], [status, status ? 0 : 1])
  }
})

test('ReplicaHandler keeps a hint only as a fallback, and only for an owner', (t) => {
  const cases: [Twist, object, string | undefined][] = [
    [AS_IS, {}, undefined],
    [AS_IS, { target: E }, 'refused'],
    [AS_IS, { object: NOTHING }, 'refused'],
    [({ ring }) => ring.setOwners([A, B, C]), {}, 'refused'],
    [NEW_RING, {}, 'stale'],
    [having({ isFlooded: true }), {}, 'overloaded'],
    [having({ fault: 'full' }), {}, 'full'],
  ]
  for (const [twist, fields, status] of cases) {
    const { node, handler } = handling(NO_OWNER)
    twist(node)
    handler.hint(B, { ...REQUEST, type: 'hintedWrite', target: C, object: VALUE, ...fields })
    t.deepEqual([node.status, node.submitted.length], [status, status ? 0 : 1])
  }
})

test('ReplicaHandler says whether a write is on the disk, in memory or nowhere', (t) => {
  const { node, handler } = handling()
  handler.stored(B, 0, undefined, false)
  t.deepEqual(node.messages, [])
  for (const [fault, buffered, status] of [
    [undefined, false, 'ok'],
    [undefined, true, 'buffered'],
    ['full', true, 'full'],
  ] as const) {
    handler.stored(B, 1, fault, buffered)
    t.is(node.status, status)
  }
})

test('ReplicaHandler delays only small spare writes, and answers no read before them', (t) => {
  const { node, handler } = handling()
  handler.write(B, { ...WRITE, id: 2, spare: true, object: LARGE })
  handler.write(B, { ...WRITE, spare: true })
  t.is(node.submitted.length, 1)
  handler.read(C, READ)
  t.deepEqual([node.submitted.length, node.told()], [2, []])
  handler.stored(B, 1, undefined, false)
  t.deepEqual(node.told(), ['c:replicaRow', 'b:replicaWritten'])
  handler.write(B, { ...WRITE, spare: true })
  handler.stop()
  node.timeline.advance(1_000)
  t.is(node.submitted.length, 2)
})

test('ReplicaHandler passes a write on only to the named owners that can take it', (t) => {
  const told = (twist: Twist) => {
    const { node, handler } = handling(twist)
    handler.write(D, { ...WRITE, onward: 0b100 })
    return node.told()
  }
  t.deepEqual(told(AS_IS), ['c:replicaWrite'])
  t.deepEqual(told(having({ isCongested: true })), [])
})

test('ReplicaHandler tells a reader what it has, and whether that can be trusted', (t) => {
  const cases: [Twist, Uint8Array, string, object?][] = [
    [AS_IS, NOTHING, 'missing', { incomplete: false, damaged: undefined }],
    [AS_IS, digestOf(VALUE), 'missing'],
    [AS_IS, new Uint8Array(16), 'same'],
    [withRow({ object: VALUE }), digestOf(VALUE), 'same', { object: NOTHING }],
    [
      withRow({ object: VALUE, incomplete: true }),
      digestOf(LARGE),
      'ok',
      { object: VALUE, incomplete: true },
    ],
    [withRow({ object: LARGE }), digestOf(VALUE), 'metadata'],
    [withRow({ object: LARGE }), NOTHING, 'ok'],
    [INCOMPLETE, NOTHING, 'missing', { incomplete: true }],
    [withRow({ known: false, isDamaged: true }), NOTHING, 'unknown', { damaged: true }],
    [having({ isFlooded: true }), NOTHING, 'overloaded'],
    [having({ isCongested: true }), NOTHING, 'missing'],
  ]
  for (const [twist, digest, status, fields] of cases) {
    const { node, handler } = handling(twist)
    handler.read(B, { ...READ, digest })
    t.is(node.status, status)
    t.like(node.messages[0], { to: B, ...fields })
  }
})

test('ReplicaHandler reads a large row again when a congested peer can take it', (t) => {
  const late: Twist = ({ timeline }) => timeline.advance(100)
  for (const [twist, status] of [
    [AS_IS, 'ok'],
    [NEW_RING, 'stale'],
    [late, undefined],
  ] as const) {
    const { node, later, handler } = handling(withRow({ object: LARGE }))
    node.isCongested = true
    handler.read(B, READ)
    twist(node)
    later[0]!(() => node.logged.push('done'))
    t.deepEqual([node.status, node.logged], [status, ['done']])
  }
})
