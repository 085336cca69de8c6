/**
 * `slow-clients.js PORT COUNT`: clients that read and write one byte a second. They trickle request headers, a body or
 * a WebSocket frame, or slowly read a response: one of megabytes, or one small enough to fit beside many of those. A
 * disconnected client returns after a second. Every second, a line `there N` gives the number connected.
 */
import { randomBytes } from 'node:crypto'
import { connect, type Socket } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'

const [port = 0, count = 0] = process.argv.slice(2).map(Number)
const BACK_MS = 1_000
const BYTE_MS = 1_000

const open = new Set<Socket>()

const HOST = 'Host: localhost\r\n'
const UPGRADE = `GET /v1/ws HTTP/1.1\r\n${HOST}Connection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Protocol: rotunda.v1\r\nSec-WebSocket-Key: ${randomBytes(16).toString('base64')}\r\n\r\n`
/** Final, binary, masked, of a megabyte. */
const FRAME = Buffer.from([0x82, 0xff, 0, 0, 0, 0, 0, 0x10, 0, 0, 0, 0, 0, 0])

const read = (key: string) => ({
  first: `GET /v1/kv/slow/${key} HTTP/1.1\r\n${HOST}\r\n`,
  rest: new Uint8Array(0),
})

/** What each kind sends at once, and what follows byte by byte. */
const KINDS: readonly { readonly first: string; readonly rest: Uint8Array }[] = [
  { first: '', rest: Buffer.from(`GET /v1/kv/slow/k HTTP/1.1\r\n${HOST}X-Filler: ${'x'.repeat(60_000)}`) },
  {
    first: `PUT /v1/kv/slow/k HTTP/1.1\r\n${HOST}Content-Length: 1000000\r\n\r\n`,
    rest: Buffer.alloc(1_000_000, 'x'),
  },
  { first: UPGRADE, rest: Buffer.concat([FRAME, Buffer.alloc(1 << 20)]) },
  read('large'),
  read('medium'),
]

async function crawl(number: number): Promise<void> {
  const { first, rest } = KINDS[number % KINDS.length]!
  for (;;) {
    let next = 0
    // A one-byte buffer leaves the unread data at the node.
    const onread = { buffer: Buffer.alloc(1), callback: () => false }
    const socket = connect({ port, host: '127.0.0.1', onread })
    const isClosed = new Promise((resolve) => socket.once('close', resolve))
    socket.on('error', () => {})
    socket.once('connect', () => {
      open.add(socket)
      if (first !== '') socket.write(first)
    })
    const timer = setInterval(() => {
      if (next < rest.length && socket.writable) socket.write(rest.subarray(next, ++next))
      socket.resume()
    }, BYTE_MS)
    await isClosed
    clearInterval(timer)
    open.delete(socket)
    await sleep(BACK_MS)
  }
}

for (let number = 0; number < count; number++) crawl(number)
setInterval(() => process.stdout.write(`there ${open.size}\n`), 1_000)
