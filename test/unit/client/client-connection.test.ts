/** One WebSocket of the client: what it sends, when it gives up, and what it then says of each request. */
import test from 'ava'
import { Connection } from '../../../src/client/transport/connection.js'
import { NodeHealth } from '../../../src/client/transport/node-health.js'
import type { Fields, Lost, Reply } from '../../../src/client/transport/target.js'
import { frameOf, playedPlatform } from './played-sockets.js'

const GET = { op: 'get', bucket: 'b', key: 'k' }

function opening(timeoutMs = 5_000) {
  const { time, sockets, platform } = playedPlatform()
  const events: string[] = []
  const connection = new Connection(platform, 'http://a:1', timeoutMs, {
    ...{ token: undefined, checkHello: () => undefined, capacityChanged() {}, notified() {} },
    answered: (...answer) => new NodeHealth(platform).learn(...answer, platform.monotonicMs()),
    opened: () => events.push('opened'),
    closed: (_, reason) => events.push(reason),
    stalled: () => events.push('stalled'),
  })
  const replies: (Reply | Lost)[] = []
  const ask = (fields: Fields = GET) => connection.ask(fields, (reply) => replies.push(reply))
  return { time, socket: sockets[0]!, connection, events, replies, ask }
}

function opened(hello: Fields = {}, timeoutMs?: number) {
  const world = opening(timeoutMs)
  world.socket.greet(hello)
  world.events.length = 0
  return world
}

test('a connection that does not open is given up, and the time of the name server does not count', (t) => {
  for (const [timeoutMs, openMs] of [
    [1_000, 1_000],
    [60_000, 5_000],
  ] as const) {
    const { time, socket, connection, events } = opening(timeoutMs)
    socket.isLookingUp = true
    time.advance(10_000)
    t.false(connection.isStalled)
    socket.isLookingUp = false
    socket.lookedUp()
    time.advance(openMs - 1)
    t.deepEqual(events, [])
    time.advance(1)
    t.deepEqual(events, [`it did not answer within ${openMs} ms`])
  }
})

test('the requests of a turn share frames that stay within the limit of the node', (t) => {
  const { time, socket, ask } = opened({ maxFrameBytes: 30_000, maxValueBytes: 20_000 })
  for (const bytes of [0, 0, 20_000, 2_000, 2_000, 2_000]) ask({ op: 'put', value: Buffer.alloc(bytes) })
  time.run()
  t.deepEqual(
    socket.frames.map(({ length }) => length),
    [2, 1, 2, 1],
  )
})

test('a withdrawn request is not sent, and one that was sent keeps its slot until it is answered', (t) => {
  const { time, socket, connection, replies, ask } = opened({ maxInFlight: 1 })
  ask()()
  time.run()
  t.deepEqual(socket.frames, [])
  t.true(connection.hasCapacity)
  const withdraw = ask()
  time.run()
  withdraw()
  t.false(connection.hasCapacity)
  socket.answer('get')
  t.true(connection.hasCapacity)
  t.deepEqual(replies, [])
})

test('a wait for a lock takes no slot, and is released at its node if it is withdrawn unanswered', (t) => {
  const { time, socket, connection, ask } = opened({ maxInFlight: 1 })
  const wait = (operation: string) => ask({ ...GET, op: 'lock.acquire', operation, wait: 1_000 })
  wait('unsent')()
  const withdrawals = [wait('waiting'), wait('granted')]
  time.run()
  t.true(connection.hasCapacity)
  socket.answer('lock.acquire')
  for (const withdraw of withdrawals) withdraw()
  time.run()
  t.deepEqual(socket.ops, ['lock.acquire', 'lock.acquire', 'lock.release'])
  t.like(socket.frames[1], [{ bucket: 'b', key: 'k', lease: 'waiting' }])
})

test('a connection takes no requests while 4 MiB wait to be sent', (t) => {
  const { time, socket, connection, ask } = opened()
  socket.unsentBytes = 4 * 2 ** 20 - 10_000
  t.true(connection.hasCapacity)
  ask({ op: 'put', value: Buffer.alloc(10_000) })
  t.false(connection.hasCapacity)
  time.run()
  t.true(connection.hasCapacity)
})

test('a lost request may have begun if it was sent, unless the node said that it stops', (t) => {
  const begun = (code: number, said: string, isClosing = false) => {
    const { time, socket, replies, ask } = opened()
    socket.isClosing = isClosing
    ask()
    time.run()
    ask()
    socket.closed(code, said)
    return replies.map(({ mayHaveBegun }) => mayHaveBegun)
  }
  t.deepEqual(begun(1006, ''), [true, false])
  t.deepEqual(begun(1001, 'the proxy reloads'), [true, false])
  t.deepEqual(begun(1011, 'this node is stopping'), [true, false])
  t.deepEqual(begun(1001, 'this node is stopping'), [false, false])
  t.deepEqual(begun(1006, '', true), [false, false])
})

test('a connection ends once, with the first reason that it has heard', (t) => {
  const { socket, connection, events, replies, ask } = opened()
  ask()
  socket.tell({ op: 'closing', reason: 'too many connections' })
  socket.closed(1008, 'policy')
  connection.abandon('late')
  connection.close()
  socket.closed(1006, '')
  t.deepEqual(events, ['too many connections'])
  t.deepEqual(replies, [{ status: 'lost', reason: 'too many connections', mayHaveBegun: false }])
  t.deepEqual([connection.state, socket.ends], ['closed', []])
})

test('an unanswered probe ends a connection after two fifths of the timeout, at most 1.1 seconds', (t) => {
  for (const [timeoutMs, silentMs] of [
    [1_000, 400],
    [60_000, 1_100],
  ] as const) {
    const { time, socket, connection, events } = opened({}, timeoutMs)
    connection.probe()
    connection.probe()
    t.like(connection, { isUsable: false, isStalled: false })
    time.advance(silentMs - 1)
    t.deepEqual([events, socket.ops, connection.isStalled], [['stalled'], ['ping'], true])
    time.advance(1)
    t.is(events.at(-1), 'it has stopped answering')
  }
})

test('a probe gets more time if the process itself was late', (t) => {
  const { time, connection } = opened({}, 1_000)
  connection.probe()
  const states = Array.from({ length: 8 }, () => {
    time.nowMs += 1_000
    time.advance(0)
    return connection.state
  })
  t.is(states.indexOf('closed'), 7)
})

test('parts of a long answer count as signs of life, of the request too if it is the only one', (t) => {
  const { time, socket, connection, replies, ask } = opened()
  let pieces = 0
  connection.ask(
    GET,
    (reply) => replies.push(reply),
    () => pieces++,
  )
  connection.probe()
  time.advance(1_000)
  const frame = frameOf({ id: 0, status: 'value' })
  socket.tell({ op: 'part', bytes: frame.subarray(0, 3), more: true })
  time.advance(1_000)
  t.like(connection, { state: 'open', isUsable: false })
  ask()
  socket.receiving()
  socket.tell({ op: 'part', bytes: frame.subarray(3) })
  t.deepEqual([pieces, replies], [1, [{ id: 0, status: 'value' }]])
})

test('after a freeze, only the answer to a new probe makes a connection usable', (t) => {
  for (const probe of ['none', 'before the freeze', 'after the freeze'])
    for (const isAlive of [true, false]) {
      const { time, socket, connection } = opened()
      if (probe === 'before the freeze') connection.probe()
      time.run()
      time.nowMs += 35_000
      if (probe === 'after the freeze') connection.probe()
      socket.tell(probe === 'before the freeze' ? { id: 0, status: 'pong' } : { op: 'ring' })
      t.false(connection.isUsable, probe)
      time.run()
      if (isAlive) socket.answer('ping')
      time.advance(1_100)
      t.like(connection, { isUsable: isAlive, state: isAlive ? 'open' : 'closed' }, probe)
    }
})

test('an idle connection is pinged 20 seconds after it was last heard', (t) => {
  const { time, socket } = opened()
  time.advance(15_000)
  socket.tell({})
  time.advance(19_999)
  t.deepEqual(socket.ops, [])
  time.advance(1)
  t.deepEqual(socket.ops, ['ping'])
})

test('a connection with a watch finds a silent node within seconds, and stops pinging after the watch', (t) => {
  const { time, socket, connection, replies } = opened()
  const watch = () => connection.watch({ op: 'watch' }, (reply) => replies.push(reply))
  const [first, second] = [watch(), watch()]
  first.credit(7)
  first.close()
  first.close()
  time.advance(1_500)
  t.true(connection.isUsable)
  second.close()
  time.advance(10_000)
  t.deepEqual(socket.ops, ['watch', 'watch', 'credit', 'unwatch', 'ping', 'unwatch'])
  watch()
  time.advance(4_100)
  t.like(replies, [{ status: 'lost', reason: 'it has stopped answering' }])
})

test('a retired connection ends when its last request is answered', (t) => {
  const { time, socket, connection, replies, ask } = opened()
  ask()
  time.run()
  connection.retire()
  t.like(connection, { state: 'open', isUsable: false })
  socket.answer('get')
  t.deepEqual([replies[0]?.status, connection.state], ['ok', 'closed'])
})

test('gets and puts are timed apart, errors and other requests not at all', (t) => {
  const { time, socket, connection, ask } = opened()
  for (const [op, status, ms] of [
    ['get', 'value', 20],
    ['put', 'written', 30],
    ['get', 'error', 1],
    ['list', 'ok', 2],
  ] as const) {
    ask({ op })
    time.advance(ms)
    socket.answer(op, { status })
  }
  t.deepEqual([connection.standing.reads.minMs, connection.standing.writes.minMs], [20, 30])
})

test('the distance to a zone is the quickest of three pings', (t) => {
  const { time, socket, connection } = opened()
  connection.locate(undefined)
  connection.locate('east')
  connection.locate('east')
  for (const ms of [30, 10, 20]) {
    t.is(connection.roundTripMs, Number.POSITIVE_INFINITY)
    time.advance(ms)
    socket.answer('ping')
  }
  time.run()
  t.deepEqual([connection.roundTripMs, socket.ops.length], [10, 3])
})
