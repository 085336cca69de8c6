/** One client's connection, with a played socket and server. */
import { EventEmitter } from 'node:events'
import { setImmediate as nextTurn } from 'node:timers/promises'
import test from 'ava'
import type { WebSocket } from 'ws'
import { RotundaError } from '../../../src/common/errors.js'
import { limits } from '../../../src/common/limits.js'
import { type Access, Caller } from '../../../src/server/access.js'
import { FairShares } from '../../../src/server/fair-shares.js'
import type { ClientSocket } from '../../../src/server/http/types.js'
import { RequestMetrics } from '../../../src/server/request-metrics.js'
import type { ServerState } from '../../../src/server/state.js'
import { WatchAccess } from '../../../src/server/watch-access.js'
import { WatchSlices } from '../../../src/server/watch-slices.js'
import { ClientConnection } from '../../../src/server/websocket/connection.js'
import { BinaryFormat, JsonFormat } from '../../../src/server/websocket/formats.js'
import { UnfinishedFrames } from '../../../src/server/websocket/unfinished-frames.js'

const ADMITTED = { isAdmitted: true } as ClientSocket

class FailingFormat extends BinaryFormat {
  override requests(): never {
    throw new RangeError('Maximum call stack size exceeded')
  }
}

test('an unexpected error is logged under the name that the client is told', (t) => {
  const closed: unknown[][] = []
  const logged: unknown[][] = []
  const socket = Object.assign(new EventEmitter(), { close: (...how: unknown[]) => closed.push(how) })
  const server = {
    clock: { monotonicMs: () => 0 },
    requestId: () => 'n1-7',
    database: { countBug() {} },
    unfinishedFrames: new UnfinishedFrames(0),
    watchSlices: new WatchSlices(),
    log: { error: (...line: unknown[]) => logged.push(line) },
  }
  new ClientConnection(
    server as unknown as ServerState,
    socket as unknown as WebSocket,
    new FailingFormat(),
    new Caller(),
    ADMITTED,
  )
  t.notThrows(() => socket.emit('message', Buffer.of(0), true))
  t.deepEqual(closed, [[1011, 'an error of the node, in its log as n1-7']])
  t.like(logged, [['request-failed', { requestId: 'n1-7', operation: 'frame' }]])
})

const SLICE = limits.watchesPerTurn

function watchServer() {
  const open = new Set<string>()
  const token = { isRevoked: false }
  const access = {
    isOpenTo: () => false,
    reportIfAnonymous() {},
    noteOpenCall() {},
    authorize() {
      if (token.isRevoked) throw new RotundaError('FORBIDDEN', 'revoked')
    },
  } as unknown as Access
  const watchSlices = new WatchSlices()
  const server = {
    clock: { monotonicMs: () => 0 },
    access,
    watchSlices,
    watchShares: new FairShares(),
    unfinishedFrames: new UnfinishedFrames(0),
    watchAccess: new WatchAccess(access, watchSlices),
    activity: { answered() {}, streamed() {} },
    socketMetrics: new RequestMetrics(),
    responseBytes: 0,
    bounds: limits,
    hasRoomForChanges: () => true,
    noteOutcome() {},
    database: {
      watch({ prefix }: { prefix: Buffer }) {
        open.add(String(prefix))
        return { status: 'ok', next() {}, close: () => open.delete(String(prefix)) }
      },
    },
  } as unknown as ServerState
  const connect = (name: string) => {
    const socket = Object.assign(new EventEmitter(), {
      OPEN: 1,
      readyState: 1,
      isPaused: false,
      pause: () => Object.assign(socket, { isPaused: true }),
      resume: () => Object.assign(socket, { isPaused: false }),
      send() {},
    })
    new ClientConnection(server, socket as unknown as WebSocket, new JsonFormat(), new Caller(), ADMITTED)
    const send = (requests: unknown) => socket.emit('message', Buffer.from(JSON.stringify(requests)), false)
    const watches = (count: number) =>
      Array.from({ length: count }, (_, id) => ({ id, op: 'watch', bucket: 'b', key: `${name}${id}` }))
    const close = () => Object.assign(socket, { readyState: 3 }).emit('close')
    return { socket, send, watches, close }
  }
  /** The number of open watches now and after each turn, for as long as it changes. */
  const counts = async () => {
    const seen: number[] = []
    for (; seen.at(-1) !== open.size; await nextTurn()) seen.push(open.size)
    return seen
  }
  return { open, token, connect, counts }
}

test('watches begin and close in slices, and later requests keep their order', async (t) => {
  const { open, connect, counts } = watchServer()
  const { socket, send, watches, close } = connect('k')
  const all = watches(3 * SLICE)
  send(all.slice(0, 2 * SLICE))
  for (const request of all.slice(2 * SLICE)) send(request)
  send({ id: all.length - 1, op: 'unwatch' })
  t.true(socket.isPaused)
  t.deepEqual(await counts(), [SLICE, 2 * SLICE, 3 * SLICE, 3 * SLICE - 1])
  t.deepEqual([socket.isPaused, open.has(`k${all.length - 1}`)], [false, false])
  close()
  t.deepEqual(await counts(), [2 * SLICE - 1, SLICE - 1, 0])
})

test('connections that begin many watches share a turn, and each gets on', async (t) => {
  const { open, connect, counts } = watchServer()
  const names = Array.from({ length: 20 }, (_, number) => `c${number}-`)
  for (const { send, watches } of names.map(connect)) send(watches(SLICE + 50))
  t.true(names.every((name) => open.has(`${name}0`)))
  const seen = await counts()
  t.is(seen.at(-1), names.length * (SLICE + 50))
  t.true(seen.every((count, turn) => count - (seen[turn - 1] ?? 0) < 4 * SLICE))
})

test('watches that wait for their turn do not begin after their connection has closed', async (t) => {
  const { connect, counts } = watchServer()
  const { send, watches, close } = connect('k')
  send(watches(2 * SLICE))
  close()
  await nextTurn()
  t.deepEqual(await counts(), [0])
})

test('the watches of a revoked token end in slices', async (t) => {
  const { open, token, connect, counts } = watchServer()
  const { send, watches } = connect('k')
  send(watches(3 * SLICE))
  await counts()
  token.isRevoked = true
  while (open.size === 3 * SLICE) await nextTurn()
  const seen = await counts()
  t.deepEqual([seen[0]! >= SLICE, seen.at(-1)], [true, 0])
})
