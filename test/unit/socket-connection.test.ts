/** A bug in decoding a frame closes that client's connection and does not crash the node. */
import { EventEmitter } from 'node:events'
import test from 'ava'
import type { WebSocket } from 'ws'
import { Caller } from '../../src/server/access.js'
import type { ServerState } from '../../src/server/state.js'
import { ClientConnection } from '../../src/server/websocket/connection.js'
import { BinaryFormat } from '../../src/server/websocket/formats.js'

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
    log: { error: (...line: unknown[]) => logged.push(line) },
  }
  new ClientConnection(
    server as unknown as ServerState,
    socket as unknown as WebSocket,
    new FailingFormat(),
    new Caller(),
  )
  t.notThrows(() => socket.emit('message', Buffer.of(0), true))
  t.deepEqual(closed, [[1011, 'an error of the node, in its log as n1-7']])
  t.like(logged, [['request-failed', { requestId: 'n1-7', operation: 'frame' }]])
})
