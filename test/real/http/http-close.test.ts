/** Shutdown: requests in flight or in transit finish, later ones get an error, connections close, and nothing hangs. */
import test from 'ava'
import { limits } from '../../../src/common/limits.js'
import { codeOf, statusOf, TestServer } from '../../support/model/test-server.js'
import { NEVER_MS } from '../../support/processes/until.js'

const GET = 'GET /v1/kv/b/k HTTP/1.1\r\nHost: localhost\r\n\r\n'

async function untilWaiting(server: TestServer): Promise<void> {
  while (server.database.waiting === 0) await new Promise((resolve) => setImmediate(resolve))
}

/** Waits until the server has read what was written. One event loop turn reads all sockets, however late timers are. */
async function untilRead(): Promise<void> {
  for (let turn = 0; turn < 3; turn++) await new Promise((resolve) => setImmediate(resolve))
}

// Serial, because the other tests can hold up the event loop for longer than `closeDrainMs`.
test.serial('what is in flight finishes, and what was on its way; new connections are refused', async (t) => {
  const server = await TestServer.start()
  const busy = await server.connect()
  const half = await server.connect()
  half.write('PUT /v1/kv/b/late HTTP/1.1\r\nHost: local')
  server.database.paused = true
  busy.write('PUT /v1/kv/b/k HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1\r\n\r\nx')
  await untilWaiting(server)
  const closed = server.close()
  busy.write(GET)
  half.write('host\r\nContent-Length: 1\r\n\r\nx')
  await t.throwsAsync(server.connect())
  while (server.database.waiting < 2) await new Promise((resolve) => setImmediate(resolve))
  server.database.resume()
  const answers = (await busy.untilClosed()).split(/(?=HTTP\/1\.1 )/)
  t.deepEqual(answers.map(statusOf), [204, 200])
  t.notRegex(answers[0]!, /^Connection: close\r$/m)
  t.regex(answers[1]!, /^Connection: close\r$/m)
  t.is(statusOf(await half.untilClosed()), 204)
  await closed
})

test('balancers are told at once, on connections that are still there', async (t) => {
  const server = await TestServer.start()
  const half = await server.connect()
  half.write('GET /health/ready HTTP/1.1\r\nHost: local')
  await server.get('/health/live')
  const closed = server.close()
  half.write('host\r\n\r\n')
  const received = await half.untilClosed()
  await closed
  t.is(statusOf(received), 503)
  t.is(codeOf(received), 'NOT_READY')
})

test('what comes after that moment is refused with its reason', async (t) => {
  const server = await TestServer.start()
  server.database.paused = true
  const busy = await server.connect()
  busy.write(GET)
  await untilWaiting(server)
  const closed = server.close()
  await new Promise((resolve) => setTimeout(resolve, limits.closeDrainMs + 50))
  // The server first reads what has arrived. On a busy machine its timer and this one fire in the same turn.
  await untilRead()
  busy.write(GET)
  await untilRead()
  server.database.resume()
  const answers = (await busy.untilClosed()).split(/(?=HTTP\/1\.1 )/)
  await closed
  t.deepEqual(answers.map(statusOf), [404, 503])
  t.is(codeOf(answers[1]!), 'NOT_READY')
  t.regex(answers[1]!, /^Connection: close\r$/m)
  t.regex(answers[1]!, /^Retry-After: \d+\r$/m)
  t.is(server.database.seen.length, 1)
})

test('idle connections, and those on which nothing was ever asked, do not keep it', async (t) => {
  const server = await TestServer.start()
  const silent = await server.connect()
  const idle = await server.connect()
  idle.write(GET)
  await idle.until((received) => received.includes('}}'))
  await server.close()
  await Promise.all([silent.untilClosed(), idle.untilClosed()])
  t.true(silent.closed && idle.closed)
})

test('what has arrived when it closes is answered, on connections that were idle', async (t) => {
  const server = await TestServer.start()
  // The second one is left to Node's server.
  const requests = [GET, GET.replace('\r\n\r\n', '\r\nProxy-Connection: keep-alive\r\n\r\n')]
  const connections = await Promise.all(requests.map(() => server.connect()))
  for (const [index, connection] of connections.entries()) {
    connection.write(requests[index]!)
    await connection.until((received) => received.includes('}}'))
    connection.received = ''
    connection.write(requests[index]!)
  }
  const closed = server.close()
  for (const connection of connections) t.regex(await connection.untilClosed(), /^HTTP\/1\.1 404 .*\}\}$/s)
  await closed
})

test('a connection ends behind an answer that had begun', async (t) => {
  const server = await TestServer.start({ bounds: { keepAliveMs: NEVER_MS, idleSocketMs: NEVER_MS } })
  // More than any socket takes at once.
  for (let number = 0; number < 8; number++)
    await server.put('/v1/kv/b/large', Buffer.alloc(1024 * 1024, number))
  const slow = await server.connect()
  slow.socket.pause()
  slow.write(GET.replace('/k ', '/large '))
  while ((await server.get('/metrics')).text.includes('rotunda_http_response_bytes_in_flight 0'));
  const closed = server.close(NEVER_MS)
  await new Promise((resolve) => setTimeout(resolve, limits.closeDrainMs + 50))
  slow.socket.resume()
  t.regex(await slow.untilClosed(), /\}$/)
  await closed
})

test('after the grace the rest is cut, and closing twice is closing once', async (t) => {
  const server = await TestServer.start()
  server.database.paused = true
  const stuck = await server.connect()
  stuck.write(GET)
  await untilWaiting(server)
  await Promise.all([server.close(50), server.close(50)])
  t.is(await stuck.untilClosed(), '')
  t.notThrows(() => server.database.resume())
  await server.close()
})

test('a server that never listened closes too; one whose port is taken says so', async (t) => {
  await new TestServer().close()
  const first = await TestServer.start()
  const second = new TestServer()
  await t.throwsAsync(second.api.listen('127.0.0.1', first.port), { code: 'EADDRINUSE' })
  await Promise.all([first.close(), second.close()])
})
