/** HTTP connections that are kept alive: slow readers, bodies in pieces, and requests behind long answers. */
import test from 'ava'
import { type RawConnection, TestServer } from '../../support/model/test-server.js'
import { NEVER_MS, turns } from '../../support/processes/until.js'

const HEAD = 'HTTP/1.1\r\nHost: localhost\r\n'
const get = (path: string): string => `GET ${path} ${HEAD}\r\n`
const put = (key: string, value: string, more = ''): string =>
  `PUT /v1/kv/b/${key} ${HEAD}${more}Content-Length: ${value.length}\r\n\r\n${value}`

function statusesIn(received: string): string[] {
  return [...received.matchAll(/HTTP\/1\.1 (\d+)/g)].map((match) => match[1]!)
}

/** More than any socket takes at once. */
async function putEightVersions(server: TestServer): Promise<void> {
  for (let number = 0; number < 8; number++)
    await server.put('/v1/kv/b/large', Buffer.alloc(1024 * 1024, number))
}

/** Sends the bytes and waits for one complete response. */
async function ask(connection: RawConnection, bytes: string): Promise<string> {
  const before = connection.received.length
  connection.write(bytes)
  const answer = (): string => connection.received.slice(before)
  await connection.until(() => {
    const end = answer().indexOf('\r\n\r\n')
    const length = Number(/^content-length: (\d+)/im.exec(answer().slice(0, end))?.[1] ?? 0)
    return end !== -1 && answer().length >= end + 4 + length
  })
  return answer()
}

test('a connection may ask for anything after a value, and for values after that', async (t) => {
  const server = await TestServer.during(t)
  const connection = await server.connect()
  t.regex(await ask(connection, put('k', 'v')), /^HTTP\/1\.1 204 /)
  t.regex(await ask(connection, get('/v1/kv/b/k')), /\r\n\r\nv$/)
  t.regex(await ask(connection, get('/health/live')), /^HTTP\/1\.1 200 /)
  t.regex(await ask(connection, put('k', 'w')), /^HTTP\/1\.1 204 /)
  t.regex(await ask(connection, get('/v1/kv/b/k')), /^HTTP\/1\.1 (200|300) /)
})

test('what is asked while a long answer is on its way is answered behind it', async (t) => {
  const server = await TestServer.during(t)
  await putEightVersions(server)
  const connection = await server.connect()
  connection.socket.pause()
  connection.write(get('/v1/kv/b/large'))
  while ((await server.get('/metrics')).text.includes('rotunda_http_response_bytes_in_flight 0'));
  connection.write(get('/v1/kv/b/none') + get('/health/live'))
  connection.socket.resume()
  await connection.until((received) => received.endsWith('{"live":true}'))
  t.deepEqual(statusesIn(connection.received), ['300', '404', '200'])
})

const sleep = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms))

test('a client that asks and asks, and takes no answer, is not read from any more', async (t) => {
  const server = await TestServer.during(t)
  await server.put('/v1/kv/b/k', Buffer.alloc(8000, 'v'))
  const connection = await server.connect()
  connection.socket.pause()
  const before = server.database.seen.length
  let asked = 0
  for (let answered = before; asked < 5_000 && answered === before + asked; asked++) {
    connection.write(get('/v1/kv/b/k'))
    for (let turn = 0; turn < 200 && answered < before + asked + 1; turn++) {
      await new Promise((resolve) => setImmediate(resolve))
      answered = server.database.seen.length
    }
  }
  t.true(asked < 5_000)
  connection.socket.resume()
  await connection.until((received) => (received.match(/HTTP\/1\.1 200/g)?.length ?? 0) === asked)
})

test('requests that come while a slow reader has an answer to take are answered in their order', async (t) => {
  const server = await TestServer.during(t)
  await server.put('/v1/kv/b/large', Buffer.alloc(1024 * 1024, 'v'))
  const connection = await server.connect()
  connection.socket.pause()
  for (let i = 0; i < 12; i++) {
    connection.write(get('/v1/kv/b/large'))
    await sleep(10)
  }
  server.database.paused = true
  connection.write(get('/v1/kv/b/none'))
  await sleep(50)
  connection.write(get('/health/live'))
  await sleep(50)
  server.database.resume()
  connection.socket.resume()
  await connection.until((received) => received.endsWith('{"live":true}'))
  t.deepEqual(statusesIn(connection.received), [...Array<string>(12).fill('200'), '404', '200'])
})

// Serial, because the other tests can hold up the event loop for longer than its idle timeout.
test.serial('an idle connection stays as long as its answers say, and a slow reader’s longer', async (t) => {
  const server = await TestServer.during(t, { bounds: { idleSocketMs: 1_000, keepAliveMs: NEVER_MS } })
  const idle = await server.connect()
  await ask(idle, put('k', 'v'))
  await sleep(2_000)
  t.regex(await ask(idle, get('/v1/kv/b/k')), /\r\n\r\nv$/)

  const other = await TestServer.during(t, { bounds: { idleSocketMs: 10_000, keepAliveMs: 100 } })
  await putEightVersions(other)
  const slow = await other.connect()
  slow.socket.pause()
  slow.write(get('/v1/kv/b/large'))
  await sleep(2_000)
  slow.socket.resume()
  const received = await slow.untilClosed()
  const length = Number(/^content-length: (\d+)/im.exec(received)?.[1])
  t.is(received.length - received.indexOf('\r\n\r\n') - 4, length)
})

test('a node that stops waits for the rest of a head, on a connection that was idle', async (t) => {
  const server = await TestServer.start()
  const connection = await server.connect()
  await ask(connection, put('k', 'v'))
  const request = get('/v1/kv/b/k')
  connection.write(request.slice(0, 30))
  await sleep(50)
  const closed = server.close()
  connection.write(request.slice(30))
  const received = await connection.untilClosed()
  t.regex(received, /HTTP\/1\.1 200 .*\r\n\r\nv$/s)
  await closed
})

test('a client that has stopped taking answers gets them all, also those of a slow database', async (t) => {
  const server = await TestServer.during(t)
  await server.put('/v1/kv/b/k', Buffer.alloc(1024 * 1024, 'v'))
  const connection = await server.connect()
  connection.socket.pause()
  const askAgain = async (times: number): Promise<void> => {
    for (let i = 0; i < times; i++) {
      connection.write(get('/v1/kv/b/k'))
      await sleep(30)
    }
  }
  await askAgain(10)
  server.database.paused = true
  await askAgain(4)
  server.database.resume()
  await askAgain(3)
  connection.socket.resume()
  await connection.until((received) => received.length > 17 * 1024 * 1024)
  t.is(connection.received.match(/HTTP\/1\.1 200/g)?.length, 17)
})

test('a request behind a long answer is carried out, though its client has closed its half', async (t) => {
  const server = await TestServer.during(t)
  await putEightVersions(server)
  const connection = await server.connect()
  connection.socket.pause()
  connection.write(get('/v1/kv/b/large'))
  await sleep(200)
  connection.write(put('second', 'v'))
  await sleep(50)
  connection.socket.end()
  await sleep(50)
  connection.socket.resume()
  const received = await connection.untilClosed()
  t.deepEqual(statusesIn(received), ['300', '204'])
  t.is((await server.get('/v1/kv/b/second')).text, 'v')
})

/** Sends the pieces `ms` apart. */
async function askInPieces(connection: RawConnection, pieces: string[], ms: number): Promise<string> {
  for (const piece of pieces.slice(0, -1)) {
    connection.write(piece)
    await sleep(ms)
  }
  return ask(connection, pieces.at(-1)!)
}

test('a body is taken in whatever pieces it comes', async (t) => {
  const server = await TestServer.during(t)
  const [head, body] = [put('k', 'value').slice(0, -5), 'value']
  const ways: [string[], number][] = [
    [[head, body], 200],
    [[head, 'va', 'lue'], 20],
    [[head, 'va', 'l', 'ue'], 150],
    [[`${head}va`, 'lue'], 20],
    [[head.slice(0, 20), head.slice(20), body], 20],
  ]
  for (const [pieces, ms] of ways) {
    const connection = await server.connect()
    t.regex(await askInPieces(connection, pieces, ms), /^HTTP\/1\.1 204 /)
    t.regex(await ask(connection, get('/v1/kv/b/k')), /\r\n\r\nvalue$/)
  }
  const both = await server.connect()
  both.write(head)
  await sleep(20)
  both.write(body + get('/v1/kv/b/none') + get('/health/live'))
  await both.until((received) => received.endsWith('{"live":true}'))
  t.deepEqual(statusesIn(both.received), ['204', '404', '200'])
})

// Serial, because the other tests can hold up the event loop for longer than its timeout.
test.serial('a head whose body never comes is refused, or forgotten with its connection', async (t) => {
  const server = await TestServer.during(t, {
    bounds: { requestTimeoutMs: 300, headTimeoutMs: 300, requestTimeoutCheckMs: 50 },
  })
  // Here no timeout can come before the client closes its half.
  const patient = await TestServer.during(t)
  const head = put('k', 'value').slice(0, -5)
  const [silent, half, gone] = await Promise.all([server.connect(), patient.connect(), server.connect()])
  for (const connection of [silent, half, gone]) connection.write(head)
  await sleep(20)
  half.socket.end()
  gone.destroy()
  t.deepEqual(statusesIn(await half.untilClosed()), ['400'])
  t.deepEqual(statusesIn(await silent.untilClosed()), ['408'])
  for (const { database } of [server, patient]) t.is(database.seen.length, 0)
})

test('a body whose turn has not come stays with its client', async (t) => {
  const server = await TestServer.during(t)
  server.database.paused = true
  const connection = await server.connect()
  connection.write(get('/v1/kv/b/k'))
  await sleep(50)
  const piece = `${(60_000).toString(16)}\r\n${'v'.repeat(60_000)}\r\n`
  connection.write(`PUT /v1/kv/b/k ${HEAD}Transfer-Encoding: chunked\r\n\r\n${piece}`)
  await sleep(50)
  for (let i = 0; i < 1_000; i++) connection.write(piece)
  await turns(500)
  t.true(connection.socket.writableLength > 20 * 1024 * 1024, `${connection.socket.writableLength} wait`)
  connection.destroy()
})
