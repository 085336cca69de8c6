/** The server with TLS: how it differs from plain HTTP, and that its limits also hold during the handshake. */
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { request } from 'node:https'
import { type AddressInfo, connect as connectPlainly, createServer } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { connect, type TLSSocket } from 'node:tls'
import test, { type ExecutionContext } from 'ava'
import { WebSocket } from 'ws'
import { connect as connectClient } from '../../../src/client/node.js'
import { RenewedCertificate } from '../../../src/io/certificate.js'
import type { ApiOptions } from '../../../src/server/api.js'
import { Certificates } from '../../support/model/certificates.js'
import { codeOf, RawConnection, statusOf, TestServer } from '../../support/model/test-server.js'
import { NEVER_MS, until } from '../../support/processes/until.js'

const made = new Certificates((remove) => test.after.always(remove))
const pair = made.make('node')
const ca = readFileSync(made.authority.certificate)
const QUIET = { debug() {}, info() {}, warn() {}, error() {} }
const GET = 'GET /health/live HTTP/1.1\r\nHost: localhost\r\n\r\n'

async function serverWith(t: ExecutionContext, options: Partial<ApiOptions> = {}): Promise<TestServer> {
  return TestServer.during(t, { certificate: await RenewedCertificate.load(pair, QUIET), ...options })
}

async function secured({ port }: TestServer, options = {}): Promise<TLSSocket> {
  const socket = connect({ port, host: '127.0.0.1', ca, ...options })
  await once(socket, 'secureConnect')
  return socket
}

/** One request on a connection of its own. */
async function statusAt({ port }: TestServer, path: string): Promise<number> {
  const sent = request({ port, host: '127.0.0.1', ca, path, agent: false }).end()
  const [response] = await once(sent, 'response')
  response.resume()
  return response.statusCode
}

/** Writes these bytes without TLS and returns the reply. */
async function inTheClear({ port }: TestServer, bytes: string | Uint8Array): Promise<string> {
  const connection = await RawConnection.open(port)
  connection.write(bytes)
  return connection.untilClosed()
}

function metric({ api }: TestServer, name: string) {
  return api.metrics().find((one) => one.name === `rotunda_${name}`)?.values[0]?.value
}

/** The first bytes that a client of TLS sends. */
async function clientHello(): Promise<Buffer> {
  const upstream = createServer().listen(0, '127.0.0.1')
  await once(upstream, 'listening')
  const client = connect({ port: (upstream.address() as AddressInfo).port, host: '127.0.0.1' })
  client.on('error', () => {})
  const [socket] = await once(upstream, 'connection')
  const [hello] = await once(socket, 'data')
  socket.on('error', () => {})
  client.destroy()
  upstream.close()
  return hello
}

test('requests and WebSockets', async (t) => {
  const server = await serverWith(t)
  t.is(await statusAt(server, '/v1/kv/b/nothing'), 404)
  const socket = new WebSocket(`wss://127.0.0.1:${server.port}/v1/ws`, 'rotunda.v1.json', { ca })
  const [hello] = await once(socket, 'message')
  t.is(JSON.parse(hello).op, 'hello')
  socket.close()
  await once(socket, 'close')
})

test('a plain HTTP client is told that the port speaks TLS', async (t) => {
  const server = await serverWith(t)
  const long = `PUT /v1/kv/b/k HTTP/1.1\r\nHost: localhost\r\nContent-Length: 300000\r\n\r\n${'x'.repeat(300_000)}`
  for (const bytes of [GET, long, 'G', '\r\n']) {
    const answer = await inTheClear(server, bytes)
    t.is(statusOf(answer), 400)
    t.is(codeOf(answer), 'BAD_REQUEST')
    t.regex(answer, /This port speaks TLS: write https:\/\//)
  }
  t.is(server.database.seen.length, 0)
  t.is(await statusAt(server, '/health/live'), 200)
})

test('a handshake that comes byte by byte', async (t) => {
  const server = await serverWith(t)
  const slow = createServer(async (client) => {
    const upstream = connectPlainly({ port: server.port, host: '127.0.0.1', noDelay: true })
    upstream.on('error', () => {}).pipe(client)
    for await (const bytes of client)
      for (const byte of bytes) {
        upstream.write(Buffer.of(byte))
        await new Promise(setImmediate)
      }
    upstream.end()
  })
  t.teardown(() => slow.close())
  await once(slow.listen(0, '127.0.0.1'), 'listening')
  const { port } = slow.address() as AddressInfo
  const client = connect({ port, host: '127.0.0.1', ca })
  client.write(GET)
  const [answer] = await once(client, 'data')
  t.is(statusOf(answer.toString()), 200)
  client.end()
  await once(client, 'close')
})

test('one that never ends is closed in time, and so is silence', async (t) => {
  const server = await serverWith(t, { bounds: { headTimeoutMs: 300 } })
  const hello = await clientHello()
  const startMs = performance.now()
  await Promise.all([
    inTheClear(server, ''),
    inTheClear(server, hello.subarray(0, 100)),
    inTheClear(server, hello),
  ])
  t.true(performance.now() - startMs >= 290)
  // No request can show that their places are free: on a busy machine its own handshake would take over 300 ms.
  await until('their places are free', () => metric(server, 'http_connections') === 0)
  t.is(metric(server, 'tls_handshakes_failed_total'), 3)
})

test('handshakes that do not end give way to clients when all places are taken', async (t) => {
  const server = await serverWith(t, { bounds: { clientConnections: 5, idleEvictionMs: 50 } })
  const hello = await clientHello()
  const stuck = await Promise.all(Array.from({ length: 4 }, () => RawConnection.open(server.port)))
  for (const one of stuck) one.write(hello.subarray(0, 100))
  await until('all are accepted', () => metric(server, 'http_connections') === stuck.length)
  await sleep(100)
  for (const _ of stuck) {
    const client = await secured(server)
    client.write(GET)
    const [answer] = await once(client, 'data')
    t.is(statusOf(answer.toString()), 200)
  }
  await Promise.all(stuck.map((one) => one.untilClosed()))
})

test('a client that says no more still gets its answer', async (t) => {
  const server = await serverWith(t)
  const client = await secured(server, { allowHalfOpen: true })
  client.end(GET)
  const [answer] = await once(client, 'data')
  t.is(statusOf(answer.toString()), 200)
  await once(client, 'close')
})

test('a server that closes does not wait for handshakes', async (t) => {
  // Node takes no longer timeout for a head. A server that waits for it exceeds the test's.
  t.timeout(240_000)
  const server = await serverWith(t, { bounds: { headTimeoutMs: 300_000, requestTimeoutMs: NEVER_MS } })
  const stuck = [await RawConnection.open(server.port), await RawConnection.open(server.port)]
  stuck[1]!.write((await clientHello()).subarray(0, 100))
  const idle = await secured(server)
  idle.on('error', () => {})
  await server.close(NEVER_MS)
  t.deepEqual(await Promise.all(stuck.map((one) => one.untilClosed())), ['', ''])
})

test('no client is served by a version of TLS that is broken', async (t) => {
  const server = await serverWith(t)
  const old = { minVersion: 'TLSv1', maxVersion: 'TLSv1.1', ciphers: 'DEFAULT@SECLEVEL=0' }
  await t.throwsAsync(secured(server, old), { message: /protocol version/ })
  for (const version of ['TLSv1.2', 'TLSv1.3']) {
    const client = await secured(server, { minVersion: version, maxVersion: version })
    t.is(client.getProtocol(), version)
    client.destroy()
  }
})

test('a connection has one handshake', async (t) => {
  const client = await secured(await serverWith(t), { maxVersion: 'TLSv1.2' })
  const refused = new Promise<NodeJS.ErrnoException>((resolve) => client.on('error', resolve))
  client.renegotiate({}, () => t.fail('there was another one'))
  t.is((await refused).code, 'ERR_SSL_NO_RENEGOTIATION')
})

test('a client that gives a silent node up resets the connection, so that nothing arrives later', async (t) => {
  // Node reads its trusted CAs only at startup, and trust is not this test's subject.
  process.env.NODE_TLS_REJECT_UNAUTHORIZED = '0'
  t.teardown(() => delete process.env.NODE_TLS_REJECT_UNAUTHORIZED)
  const server = await serverWith(t)
  let isSilent = false
  /** The connection of the unanswered call. The client races others beside it, also if it is slow to open. */
  let carrier: unknown
  const ends = new Map<unknown, string>()
  const line = createServer((client) => {
    const upstream = connectPlainly(server.port, '127.0.0.1')
    client.pipe(upstream).on('error', () => {})
    upstream.on('data', (bytes) => isSilent || client.write(bytes))
    client.on('data', () => {
      if (isSilent) carrier ??= client
    })
    client.on('end', () => ends.set(client, 'end'))
    client.on('error', ({ code }: NodeJS.ErrnoException) => {
      if (!ends.has(client)) ends.set(client, String(code))
      upstream.destroy()
    })
  })
  t.teardown(() => line.close())
  await once(line.listen(0, '127.0.0.1'), 'listening')
  const url = `https://127.0.0.1:${(line.address() as AddressInfo).port}`
  const db = await connectClient(url, { timeoutMs: 60_000, direct: false })
  t.teardown(() => db.close())
  await db.bucket('b').set('k', 1)
  isSilent = true
  await t.throwsAsync(db.bucket('b').get('k', { timeoutMs: 3_000 }))
  await until('the line has ended', () => ends.has(carrier))
  t.is(ends.get(carrier), 'ECONNRESET')
})
