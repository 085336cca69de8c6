/** The sockets of the platform for browsers, on a stand-in for the global WebSocket. */
import test, { type ExecutionContext } from 'ava'
import { browserPlatform } from '../../../src/client/browser-platform.js'

function withWebSocket(t: ExecutionContext, WebSocket: unknown) {
  const before = Object.getOwnPropertyDescriptor(globalThis, 'WebSocket')
  Object.defineProperty(globalThis, 'WebSocket', { value: WebSocket, configurable: true })
  t.teardown(() => {
    if (before === undefined) Reflect.deleteProperty(globalThis, 'WebSocket')
    else Object.defineProperty(globalThis, 'WebSocket', before)
  })
  return browserPlatform.openSocket('ws://a:1', 'protocol')
}

test.serial('a socket that the browser refuses to open closes with its reason', async (t) => {
  const socket = withWebSocket(
    t,
    class {
      constructor() {
        throw new Error('mixed content')
      }
    },
  )
  const closed = await new Promise((resolve) => {
    socket.closed = (...how) => resolve(how)
  })
  t.deepEqual(closed, [1006, 'mixed content'])
})

test.serial('a browser socket passes on messages, its backlog and how it closes', (t) => {
  const events: unknown[] = []
  let played!: Played
  class Played {
    OPEN = 1
    readyState = 1
    bufferedAmount = 7
    binaryType = 'blob'
    onmessage = (_: object) => {}
    onclose = (_: object) => {}
    send = (bytes: Uint8Array) => events.push(`sent ${bytes.join()}`)
    close = (code?: number) => events.push(`close ${code}`)
    constructor() {
      played = this
    }
  }
  const socket = withWebSocket(t, Played)
  socket.received = (bytes) => events.push(`received ${bytes.join()}`)
  socket.closed = (code, reason) => events.push(`${code} ${reason}`)
  t.deepEqual([socket.isClosing, socket.unsentBytes, played.binaryType], [false, 7, 'arraybuffer'])
  socket.send([Uint8Array.of(1), Uint8Array.of(2)])
  for (const data of [Uint8Array.of(3).buffer, 'A']) played.onmessage({ data })
  socket.close()
  socket.terminate()
  played.readyState = 2
  t.true(socket.isClosing)
  for (const [code, reason] of [
    [1001, 'stopping'],
    [1000, ''],
    [1006, ''],
  ])
    played.onclose({ code, reason })
  t.deepEqual(events, [
    ...['sent 1,2', 'received 3', 'received 65', 'close 1000', 'close undefined'],
    ...['1001 stopping', '1000 ', '1006 it could not be reached, or the connection broke'],
  ])
})
