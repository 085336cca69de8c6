/** Clients that close their sending half behind a request (`nc -N`, `socat`) are answered, and then the connection ends. */
import test from 'ava'
import { codeOf, statusOf, TestServer } from '../../support/model/test-server.js'

const put = (key: string): string =>
  `PUT /v1/kv/b/${key} HTTP/1.1\r\nHost: localhost\r\nContent-Length: 5\r\n\r\nhello`
const get = (key: string): string => `GET /v1/kv/b/${key} HTTP/1.1\r\nHost: localhost\r\n\r\n`

function statuses(received: string): string[] {
  return [...received.matchAll(/HTTP\/1\.1 (\d+)/g)].map((match) => match[1]!)
}

/** Sends these bytes and the end behind them; resolves with all that comes back. */
async function ask(server: TestServer, bytes: string): Promise<string> {
  const connection = await server.connect()
  connection.write(bytes)
  connection.socket.end()
  return connection.untilClosed()
}

test('a write whose client has closed its half is answered when it is done', async (t) => {
  const server = await TestServer.during(t)
  server.database.paused = true
  const connection = await server.connect()
  connection.write(put('k'))
  connection.socket.end()
  while (server.database.waiting === 0) await new Promise((resolve) => setImmediate(resolve))
  // The end has been seen by now: it came before this request.
  t.is((await server.get('/health/live')).status, 200)
  t.false(connection.closed)
  server.database.resume()
  t.is(statusOf(await connection.untilClosed()), 204)
  t.is((await server.get('/v1/kv/b/k')).text, 'hello')
})

test('so are all requests that came before the end, in their order', async (t) => {
  const server = await TestServer.during(t)
  t.deepEqual(statuses(await ask(server, `${put('a')}${get('a')}${get('b')}${put('b')}${get('b')}`)), [
    '204',
    '200',
    '404',
    '204',
    '200',
  ])
  t.deepEqual(statuses(await ask(server, get('a').replace('1.1', '1.0'))), ['200'])
})

test('large answers are sent whole', async (t) => {
  const server = await TestServer.during(t)
  const value = Buffer.alloc(1024 * 1024, 'v')
  await server.put('/v1/kv/b/large', value)
  const received = await ask(server, get('large'))
  t.is(received.length - received.indexOf('\r\n\r\n') - 4, value.length)
})

test('a request that breaks off there is refused and writes nothing', async (t) => {
  const server = await TestServer.during(t)
  for (const part of ['PUT /v1/kv/b/k HT', put('k').slice(0, -1), put('k').slice(0, -10)]) {
    const received = await ask(server, part)
    t.is(statusOf(received), 400, part)
    t.is(codeOf(received), 'BAD_REQUEST')
  }
  t.is(await ask(server, ''), '')
  t.deepEqual(server.database.seen, [])
})

test('the node closes without waiting for such a connection once it is answered', async (t) => {
  const server = await TestServer.start()
  server.database.paused = true
  const connection = await server.connect()
  connection.write(get('k'))
  connection.socket.end()
  while (server.database.waiting === 0) await new Promise((resolve) => setImmediate(resolve))
  const closed = server.close()
  server.database.resume()
  await closed
  t.is(statusOf(await connection.untilClosed()), 404)
})
