/** Backpressure: messages for a peer that reads too slowly. */
import test from 'ava'
import { limits } from '../../../../src/common/limits.js'
import { Outbox, valueBytesOf } from '../../../../src/node/2-local/peers/outbox.js'
import type { Network, SendResult } from '../../../../src/ports/network.js'
import { decodeBatch, type Message, ReplicaStatus } from '../../../../src/wire/messages.js'
import { KEY } from '../../protocol/state-machines.js'

const RING = { high: 1, low: 2 }
const NOTHING = new Uint8Array(0)
const KiB = 1024

/** A network of one peer, whose connection the test can make congested or full. */
function scene() {
  const world = {
    isCongested: false,
    /** One frame congests it. */
    isNarrow: false,
    result: 'sent' as SendResult,
    frames: [] as { channel: string; inOrder: boolean; messages: Message[] }[],
    dropped: [] as string[],
    unsent: [] as number[],
    closed: new Set<number>(),
    timers: new Set<() => void>(),
  }
  const network = {
    send: (_: string, channel: string, parts: readonly Uint8Array[], inOrder = false) => {
      if (world.result !== 'sent') return world.result
      world.isCongested ||= world.isNarrow
      const messages: Message[] = []
      decodeBatch(Buffer.concat(parts), (message) => messages.push(message))
      world.frames.push({ channel, inOrder, messages })
      return 'sent'
    },
    isCongested: () => world.isCongested,
    drop: (_: string, reason: string) => world.dropped.push(reason),
  }
  const outbox = new Outbox({
    network: network as unknown as Network,
    scheduler: {
      afterTurn: () => {},
      after: (_ms, run) => {
        world.timers.add(run)
        return () => world.timers.delete(run)
      },
    },
    unsent: (conversation) => world.unsent.push(conversation),
    isOpen: (conversation) => !world.closed.has(conversation),
    wake: () => {},
  })
  const post = (message: Message, conversation = 0) => outbox.post('peer', 'data', message, conversation)
  /** Types and ids of the messages sent since the last call. */
  const left = (): string[] => {
    outbox.flush()
    const messages = world.frames.splice(0).flatMap((frame) => frame.messages)
    return messages.map(({ type, id }) => `${type}:${id}`)
  }
  const crowd = () => {
    world.isCongested = true
    post(written(0))
    left()
  }
  const drained = () => {
    world.isCongested = false
    outbox.drained('peer')
  }
  return { ...{ world, outbox, post, left, crowd, drained } }
}

const write = (id: number, bytes: number): Message => {
  const object = Buffer.alloc(bytes)
  return { type: 'replicaWrite', id, leftMs: 1, ring: RING, rowKey: KEY, object, durable: false }
}
const written = (id: number): Message => ({
  type: 'replicaWritten',
  id,
  status: ReplicaStatus.ok,
  state: NOTHING,
})
const row = (id: number, bytes: number): Message => {
  const object = Buffer.alloc(bytes)
  return { type: 'replicaRow', id, status: ReplicaStatus.ok, incomplete: false, object, state: NOTHING }
}

test('while a connection is congested values wait and small messages pass; then all leave, in order', (t) => {
  const { post, left, crowd, drained, outbox } = scene()
  post(write(1, 1_000), 1)
  t.deepEqual(left(), ['replicaWrite:1'])
  crowd()
  t.true(outbox.isCongested('peer'))
  t.false(outbox.isCongested('another'))
  post(write(2, 1_000), 2)
  post(write(3, 1_000), 3)
  post(written(7))
  t.deepEqual(left(), ['replicaWritten:7'])
  t.is(outbox.messagesWaiting, 2)
  drained()
  t.deepEqual(left(), ['replicaWrite:2', 'replicaWrite:3'])
  t.false(outbox.isCongested('peer'))
  post(write(4, 1_000), 4)
  t.deepEqual(left(), ['replicaWrite:4'])
})

test('a connection that becomes congested again gets no more than fits', (t) => {
  const { world, post, left, crowd, outbox } = scene()
  crowd()
  for (let id = 1; id <= 5; id++) post(write(id, 300 * KiB), id)
  world.isCongested = false
  world.isNarrow = true
  const taken: string[] = []
  for (let round = 0; round < 5; round++) {
    world.isCongested = false
    outbox.drained('peer')
    taken.push(left().join())
  }
  t.deepEqual(taken, [
    'replicaWrite:1',
    'replicaWrite:2',
    'replicaWrite:3',
    'replicaWrite:4',
    'replicaWrite:5',
  ])
})

test('small values do not wait for large ones, and large ones do not starve', (t) => {
  const { post, left, crowd, drained } = scene()
  crowd()
  post(write(1, 1_000 * KiB), 1)
  post(write(2, 1_000 * KiB), 2)
  for (let id = 10; id < 22; id++) post(write(id, 50 * KiB), id)
  drained()
  const order = left()
  t.deepEqual(order.slice(0, 7), [
    'replicaWrite:10',
    'replicaWrite:11',
    'replicaWrite:12',
    'replicaWrite:13',
    'replicaWrite:14',
    'replicaWrite:15',
    'replicaWrite:1',
  ])
  t.is(order.length, 14)
  t.is(order.indexOf('replicaWrite:2'), 13)
})

test('a flush, and the pong for a node that was paused, never overtake other messages', (t) => {
  const { post, left, crowd, drained, world } = scene()
  crowd()
  post(write(1, 200 * KiB), 1)
  post({ type: 'gcFlush', id: 5 })
  post(write(2, 1_000), 2)
  post({ type: 'pong', id: 1 })
  post({ type: 'pong', id: 2 })
  t.deepEqual(left(), ['pong:2'])
  drained()
  const order = left()
  t.true(order.indexOf('replicaWrite:1') < order.indexOf('gcFlush:5'))
  t.true(order.indexOf('replicaWrite:2') < order.indexOf('pong:1'))
  post({ type: 'gcFlush', id: 6 })
  left()
  post({ type: 'gcFlush', id: 7 })
  t.false(world.isCongested)
})

test('messages of closed conversations are dropped, and those for a peer that is down are reported as unsent', (t) => {
  const { post, left, crowd, drained, outbox, world } = scene()
  crowd()
  for (const id of [1, 2, 3]) post(write(id, 1_000), id)
  post(row(9, 1_000))
  world.closed.add(2)
  outbox.tick()
  t.is(outbox.messagesWaiting, 3)
  outbox.away('peer', false)
  t.deepEqual(world.unsent, [1, 3])
  drained()
  t.deepEqual(left(), ['replicaRow:9'], 'a peer that is merely suspected may still wait for its answer')
  crowd()
  post(row(10, 1_000))
  post(write(4, 1_000), 4)
  outbox.away('peer', true)
  t.deepEqual(world.unsent, [1, 3, 4])
  t.false(outbox.isCongested('peer'))
  t.deepEqual(left(), [])
})

test('an answer that does not fit is sent without its value, and a read repair is dropped', (t) => {
  const { post, left, crowd, world, outbox } = scene()
  crowd()
  const bytes = 8 * KiB * KiB
  const most = Math.floor(limits.answerBytesWaiting / bytes)
  for (let id = 1; id <= most; id++) post(row(id, bytes))
  t.deepEqual(left(), [])
  post(row(100, bytes))
  outbox.flush()
  const [frame] = world.frames
  t.like(frame?.messages[0], {
    type: 'replicaRow',
    id: 100,
    status: ReplicaStatus.overloaded,
    incomplete: false,
  })
  t.is(outbox.answersWithoutValue, 1)
  world.frames.length = 0
  post(write(0, 1_000))
  t.deepEqual(left(), [])
  t.is(outbox.repairsLeftOut, 1)
})

test('a request is answered even if its object is too large for any message', (t) => {
  const { post, world, outbox } = scene()
  post(row(1, limits.peerMessageBytes + 1))
  post(write(2, limits.peerMessageBytes + 1), 2)
  outbox.flush()
  t.deepEqual(world.unsent, [2])
  t.like(world.frames[0]?.messages[0], { type: 'replicaRow', id: 1, status: ReplicaStatus.unavailable })
  const outcome = {
    status: 'ok',
    known: true,
    object: Buffer.alloc(limits.peerMessageBytes + 1),
    fastest: 'n',
  } as const
  post({ type: 'forwardReadDone', id: 3, outcome })
  post({ type: 'forwardWriteDone', id: 4, outcome: { ...outcome, context: Buffer.from('c') } })
  outbox.flush()
  const [read, wrote] = world.frames[1]!.messages
  t.like(read, { type: 'forwardReadDone', id: 3, outcome: { status: 'error', begun: false } })
  t.like(wrote, { type: 'forwardWriteDone', id: 4, outcome: { code: 'TIMEOUT', begun: true } })
})

test('the answer to a write never says that its key is missing because the link is congested', (t) => {
  const { post, crowd, world, outbox } = scene()
  const answer = (id: number, bytes: number) => {
    const object = Buffer.alloc(bytes)
    const outcome = {
      status: 'ok',
      known: bytes > 0,
      object,
      fastest: 'n',
      context: Buffer.from('c'),
    } as const
    post({ type: 'forwardWriteDone', id, outcome })
  }
  crowd()
  for (let bytes = 0; bytes < limits.answerBytesWaiting; bytes += 1024 * 1024) answer(1, 1024 * 1024)
  answer(2, 1_000)
  answer(3, 0)
  outbox.flush()
  t.like(world.frames.at(-1)!.messages, [
    { id: 2, outcome: { status: 'error', code: 'TIMEOUT', begun: true } },
    { id: 3, outcome: { status: 'ok' } },
  ])
})

test('large answers are built one at a time, when the connection drains', (t) => {
  const { post, left, crowd, drained, outbox } = scene()
  const made: number[] = []
  const dones: (() => void)[] = []
  const later = (id: number) =>
    outbox.answerLater('peer', (done) => {
      made.push(id)
      dones.push(done)
    })
  later(0)
  t.deepEqual(made, [0], 'at once where nothing is crowded')
  crowd()
  for (const id of [1, 2, 3]) later(id)
  t.deepEqual(made, [0])
  drained()
  t.deepEqual(made, [0, 1])
  post(row(1, 500 * KiB))
  dones[1]!()
  t.deepEqual(made, [0, 1, 2])
  t.deepEqual(left(), ['replicaRow:1'])
  dones[2]!()
  t.deepEqual(made, [0, 1, 2, 3])
  dones[3]!()
  t.false(outbox.isCongested('peer'))
})

test('a thousand answers that are built synchronously do not overflow the stack', (t) => {
  const { crowd, drained, outbox } = scene()
  let made = 0
  crowd()
  for (let id = 0; id < 50_000; id++)
    outbox.answerLater('peer', (done) => {
      made++
      done()
    })
  drained()
  t.is(made, 50_000)
})

test('a connection too full for small messages is closed, while gossip is only dropped', (t) => {
  const { post, outbox, world } = scene()
  world.result = 'full'
  post(written(1))
  post(write(2, 10), 2)
  outbox.flush()
  t.deepEqual(world.unsent, [2])
  t.is(world.dropped.length, 1)
  outbox.post('peer', 'control', { type: 'gossipDigest', id: 0, digest: Buffer.alloc(16) })
  outbox.flush()
  t.is(world.dropped.length, 1)
  t.is(outbox.controlFramesLeftOut, 1)
  world.result = 'down'
  post(write(3, 10), 3)
  outbox.flush()
  t.deepEqual(world.unsent, [2, 3])
  t.is(world.dropped.length, 1)
})

test('a held message is sent with the next frame, and alone only after it is released', (t) => {
  const { outbox, post, left } = scene()
  const hold = (id: number) => outbox.hold('peer', { type: 'watchDropped', id })
  hold(1)
  t.deepEqual(left(), [])
  post(written(2))
  t.deepEqual(left(), ['watchDropped:1', 'replicaWritten:2'])
  hold(3)
  t.true(outbox.release(true), 'frames leave often, so it may wait once more')
  t.deepEqual(left(), [])
  t.false(outbox.release(true))
  t.deepEqual(left(), ['watchDropped:3'])
  hold(4)
  t.false(outbox.release(false))
  t.deepEqual(left(), ['watchDropped:4'])
})

test('an answer that can wait is sent with the next frame, when it is hurried, or after its delay', (t) => {
  const { world, outbox, post, left } = scene()
  outbox.postSoon('peer', written(1))
  t.deepEqual(left(), [])
  post(written(2))
  t.deepEqual(left(), ['replicaWritten:1', 'replicaWritten:2'])
  t.is(world.timers.size, 0)
  outbox.postSoon('peer', written(3))
  outbox.hurry('peer')
  t.deepEqual(left(), ['replicaWritten:3'])
  outbox.postSoon('peer', written(4))
  outbox.postSoon('peer', written(5))
  t.is(world.timers.size, 1)
  for (const run of world.timers) run()
  t.deepEqual(left(), ['replicaWritten:4', 'replicaWritten:5'])
})

/** What the peer gets of these answers when no more may wait. */
function overflowing(answers: readonly Message[]): Message[] {
  const { post, crowd, world, outbox } = scene()
  const large = row(1, KiB * KiB)
  crowd()
  for (let bytes = 0; bytes < limits.answerBytesWaiting; bytes += KiB * KiB) post(large)
  for (const answer of answers) post(answer)
  outbox.flush()
  return world.frames.flatMap(({ messages }) => messages)
}

test('an atomic write whose result does not fit is never said to be unwritten', (t) => {
  const current = { version: 1, value: Buffer.alloc(16 * KiB), attributes: NOTHING, expiryMs: 0 }
  const results = [
    { result: 'read', current },
    { result: 'refused', current, forgotten: false },
    { result: 'taken', version: 2, removed: current },
    { result: 'stepped', current, asOf: 1 },
  ] as const
  const [unwritten, unknown] = [
    { outcome: { code: 'OVERLOADED', begun: false } },
    { outcome: { code: 'TIMEOUT', begun: true } },
  ]
  t.like(
    overflowing(
      results.map((result) => ({ type: 'forwardAtomicDone', id: 1, outcome: { status: 'ok', ...result } })),
    ),
    [unwritten, unwritten, unknown, unknown],
  )
})

test('a page that does not fit is refused, and never passes for an empty one', (t) => {
  const item = {
    rowKey: KEY,
    key: KEY,
    object: Buffer.alloc(KiB),
    digest: new Uint8Array(16),
    live: true,
    wants: false,
  }
  const items = Array(KiB).fill(item)
  const page = {
    id: 1,
    status: ReplicaStatus.ok,
    incomplete: false,
    next: KEY,
    last: KEY,
    state: NOTHING,
    done: false,
    rows: items,
    keys: items,
  }
  const types = ['rangeRows', 'watchRows', 'keyPage', 'segmentKeysFound', 'segmentRowsFound'] as const
  t.like(
    overflowing(types.map((type) => ({ ...page, type }) as unknown as Message)),
    types.map((type) => ({ type, status: ReplicaStatus.overloaded, incomplete: true })),
  )
})

test('a large message leaves at once, behind the small ones of its turn', (t) => {
  const { world, post, left } = scene()
  const messages = [written(1), write(2, 100 * KiB), write(3, 70 * KiB)]
  for (const message of messages) post(message)
  post(written(4))
  t.deepEqual(
    world.frames.splice(0).map((frame) => frame.messages.map((one) => [one.id, valueBytesOf(one)].join())),
    [['1,0', `2,${100 * KiB}`], [`3,${70 * KiB}`]],
  )
  t.deepEqual(left(), ['replicaWritten:4'])
})
