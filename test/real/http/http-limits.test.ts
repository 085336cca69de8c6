/**
 * Tests each HTTP limit at its value and one above, and that refusals leak nothing. The tests run serially because
 * they use much memory.
 */
import test, { type ExecutionContext } from 'ava'
import { limits } from '../../../src/common/limits.js'
import type { ServerLimits } from '../../../src/server/api.js'
import { codeOf, type RawConnection, statusOf, TestServer } from '../../support/model/test-server.js'

const MiB = 1024 * 1024

async function withServer(
  t: ExecutionContext,
  bounds: Partial<ServerLimits>,
  work: (server: TestServer) => Promise<void>,
): Promise<void> {
  const server = await TestServer.during(t, { bounds })
  await work(server)
  t.deepEqual(server.log, [])
}

/** A gauge of /metrics. */
async function gauge(server: TestServer, name: string): Promise<number> {
  const { text } = await server.get('/metrics')
  return Number(new RegExp(`^${name} (\\d+)$`, 'm').exec(text)?.[1])
}

async function untilWaiting(server: TestServer, requests: number): Promise<void> {
  while (server.database.waiting < requests) await new Promise((resolve) => setImmediate(resolve))
}

test.serial('values: the largest is taken, one byte more is a 413 that writes nothing', async (t) => {
  await withServer(t, {}, async (server) => {
    const largest = Buffer.alloc(MiB, 'v')
    const larger = Buffer.alloc(MiB + 1, 'v')
    t.is((await server.put('/v1/kv/b/k', largest)).status, 204)
    t.deepEqual((await server.get('/v1/kv/b/k')).body, largest)
    const refused = await server.put('/v1/kv/b/other', larger)
    t.is(refused.status, 413)
    t.like(refused.json.error, { code: 'TOO_LARGE', limitBytes: MiB, gotBytes: MiB + 1 })
    t.is((await server.send('PUT', '/v1/kv/b/chunked', { chunks: [largest] })).status, 204)
    const chunked = await server.send('PUT', '/v1/kv/b/other', { chunks: [largest, 'v'] })
    t.is(chunked.json.error.code, 'TOO_LARGE')
    t.is((await server.get('/v1/kv/b/other')).headers['rotunda-context'], undefined)
    t.is(await gauge(server, 'rotunda_http_request_bytes_in_flight'), 0)
  })
})

test.serial('the largest value is configurable', async (t) => {
  const server = await TestServer.during(t, { valueBytes: 10 })
  t.is((await server.put('/v1/kv/b/k', 'x'.repeat(10))).status, 204)
  t.is((await server.put('/v1/kv/b/k', 'x'.repeat(11))).json.error.limitBytes, 10)
})

test.serial('siblings: 8 MiB of them are taken, one byte more is a 409', async (t) => {
  await withServer(t, {}, async (server) => {
    for (let number = 0; number < 8; number++)
      t.is((await server.put('/v1/kv/b/k', Buffer.alloc(MiB, number))).status, 204)
    t.is((await server.put('/v1/kv/b/k', '')).status, 204)
    t.is((await server.put('/v1/kv/b/k', 'x')).json.error.code, 'TOO_MANY_SIBLINGS')
    t.is((await server.get('/v1/kv/b/k')).json.versions.length, 9)
  })
})

test.serial('siblings: 128 of them are taken, one more is a 409 until a client merges', async (t) => {
  await withServer(t, {}, async (server) => {
    const put = (value: string, headers = {}) => server.put('/v1/kv/b/k', value, headers)
    for (let number = 0; number < limits.siblings; number++) t.is((await put(`${number}`)).status, 204)
    const refused = await put('one more')
    t.is(refused.status, 409)
    t.is(refused.json.error.code, 'TOO_MANY_SIBLINGS')
    const all = await server.get('/v1/kv/b/k')
    t.is(all.json.versions.length, limits.siblings)
    t.is((await put('merged', { 'rotunda-context': all.json.context })).status, 204)
    t.is((await server.get('/v1/kv/b/k')).text, 'merged')
  })
})

test.serial('operation ids: 64 characters, not 65, not none, not blank ones', async (t) => {
  await withServer(t, {}, async (server) => {
    const put = (operation: string) => server.put('/v1/kv/b/k', 'x', { 'rotunda-operation': operation })
    t.is((await put('o'.repeat(64))).status, 204)
    t.is((await put('!')).status, 204)
    t.is((await put('~')).status, 204)
    for (const bad of ['o'.repeat(65), '', 'two words', 'tab\there', '\xe9'])
      t.is((await put(bad)).json.error.code, 'BAD_PARAM', bad)
    t.is((await server.delete('/v1/kv/b/k', { 'rotunda-operation': 'o'.repeat(65) })).status, 400)
    t.is((await server.delete('/v1/kv/b/k', { 'rotunda-operation': 'o'.repeat(63) })).status, 204)
  })
})

test.serial('attributes: 8 KiB of type, encoding and meta together, as they are kept', async (t) => {
  await withServer(t, {}, async (server) => {
    // One byte of version, four lengths (one of them two bytes long), the name "m".
    const room = limits.attributesBytes - 1 - 5 - 1
    const put = (bytes: number) => server.put('/v1/kv/b/k', 'x', { 'rotunda-meta-m': 'v'.repeat(bytes) })
    t.is((await put(room)).status, 204)
    t.is((await server.get('/v1/kv/b/k')).headers['rotunda-meta-m'], 'v'.repeat(room))
    const refused = await put(room + 1)
    t.is(refused.status, 431)
    t.like(refused.json.error, {
      code: 'HEADERS_TOO_LARGE',
      limitBytes: limits.attributesBytes,
      gotBytes: limits.attributesBytes + 1,
    })
    const typed = await server.put('/v1/kv/b/k', 'x', { 'content-type': 'x'.repeat(limits.attributesBytes) })
    t.is(typed.status, 431)
    t.is((await server.put('/v1/kv/b/k', 'x', { 'rotunda-meta-': 'nameless' })).json.error.code, 'BAD_PARAM')
  })
})

test.serial('targets: 8 KiB, not one byte more', async (t) => {
  await withServer(t, {}, async (server) => {
    const path = '/v1/kv/b/'
    const longest = path + 'k'.repeat(limits.targetBytes - path.length)
    t.is((await server.get(longest)).json.error.code, 'BAD_KEY')
    const longer = await server.get(`${longest}k`)
    t.is(longer.status, 414)
    t.is(longer.json.error.code, 'URI_TOO_LONG')
    t.is((await server.get(`/nowhere?${'x'.repeat(limits.targetBytes)}`)).status, 414)
  })
})

test.serial(
  'heads: 64 KiB, not one byte more; far beyond it the parser refuses, in JSON as well',
  async (t) => {
    await withServer(t, {}, async (server) => {
      const head = (bytes: number): string => {
        const start = 'GET /v1/kv/b/k HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\nFiller: '
        return `${start}${'f'.repeat(bytes - start.length - 4)}\r\n\r\n`
      }
      t.is(head(limits.headBytes).length, 65_536)
      t.is(codeOf(await server.exchangeBytes(head(limits.headBytes))), 'NOT_FOUND')
      for (const bytes of [
        limits.headBytes + 1,
        limits.headBytes + 100,
        limits.headBytes * 2,
        limits.headBytes * 20,
      ]) {
        const refused = await server.exchangeBytes(head(bytes))
        t.is(statusOf(refused), 431, `${bytes}`)
        t.is(codeOf(refused), 'HEADERS_TOO_LARGE')
      }
      const many = `GET /v1/kv/b/k HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n${'a:b\r\n'.repeat(9000)}If-Match: *\r\n\r\n`
      t.is(codeOf(await server.exchangeBytes(many)), 'BAD_PARAM')
    })
  },
)

test.serial(
  'requests in flight: the one beyond is shed before its body is read, and reaches no database',
  async (t) => {
    await withServer(t, { requestsInFlight: 2 }, async (server) => {
      server.database.paused = true
      const taken = [server.put('/v1/kv/b/1', 'x'), server.get('/v1/kv/b/2')]
      await untilWaiting(server, 2)
      for (const shed of [
        await server.put('/v1/kv/b/3', 'x'),
        await server.get('/v1/kv/b/3'),
        await server.delete('/v1/kv/b/3'),
        await server.get('/v1/kv/b'),
        await server.get('/v1/explain/b/k'),
      ]) {
        t.is(shed.status, 503)
        t.is(shed.json.error.code, 'OVERLOADED')
        t.regex(String(shed.headers['retry-after']), /^[1-9]\d*$/)
      }
      t.is(server.database.seen.length, 2)
      t.is((await server.get('/health/live')).status, 200)
      server.database.resume()
      t.deepEqual(
        (await Promise.all(taken)).map(({ status }) => status),
        [204, 404],
      )
      t.is((await server.put('/v1/kv/b/3', 'x')).status, 204)
      t.is(await gauge(server, 'rotunda_http_requests_in_flight'), 0)
    })
  },
)

test.serial('a body that is still coming holds its place; one that breaks off gives it back', async (t) => {
  await withServer(t, { requestsInFlight: 1 }, async (server) => {
    const connection = await server.connect()
    connection.write('PUT /v1/kv/b/k HTTP/1.1\r\nHost: localhost\r\nContent-Length: 10\r\n\r\n12345')
    while ((await gauge(server, 'rotunda_http_request_bytes_in_flight')) !== 5);
    t.is((await server.put('/v1/kv/b/k', 'x')).json.error.code, 'OVERLOADED')
    connection.destroy()
    while ((await gauge(server, 'rotunda_http_requests_in_flight')) !== 0);
    t.is(await gauge(server, 'rotunda_http_request_bytes_in_flight'), 0)
    t.is((await server.put('/v1/kv/b/k', 'x')).status, 204)
    t.is(server.database.seen.length, 1)
  })
})

test.serial('bytes of bodies in flight: what fits is taken, one byte more is shed', async (t) => {
  await withServer(t, { requestBytesInFlight: 1000 }, async (server) => {
    server.database.paused = true
    const taken = [server.put('/v1/kv/b/1', 'x'.repeat(600))]
    await untilWaiting(server, 1)
    t.is((await server.put('/v1/kv/b/2', 'x'.repeat(401))).json.error.code, 'OVERLOADED')
    t.is(
      (await server.send('PUT', '/v1/kv/b/2', { chunks: ['x'.repeat(401)] })).json.error.code,
      'OVERLOADED',
    )
    taken.push(server.put('/v1/kv/b/2', 'x'.repeat(400)))
    await untilWaiting(server, 2)
    server.database.resume()
    t.deepEqual(
      (await Promise.all(taken)).map(({ status }) => status),
      [204, 204],
    )
    t.is(await gauge(server, 'rotunda_http_request_bytes_in_flight'), 0)
  })
})

test.serial(
  'large answers that nobody takes are counted, and the next one is shed until they are gone',
  async (t) => {
    await withServer(t, { responseBytesInFlight: 12 * MiB }, async (server) => {
      for (let number = 0; number < 8; number++) await server.put('/v1/kv/b/k', Buffer.alloc(MiB, number))
      const slow = await server.connect()
      slow.socket.pause()
      slow.write('GET /v1/kv/b/k HTTP/1.1\r\nHost: localhost\r\n\r\n')
      while ((await gauge(server, 'rotunda_http_response_bytes_in_flight')) < 8 * MiB);
      t.is((await server.get('/v1/kv/b/k')).json.error.code, 'OVERLOADED')
      const put = await server.put('/v1/kv/b/k?return=body', '')
      t.is(put.status, 204)
      t.truthy(put.headers['rotunda-context'])
      slow.destroy()
      while ((await gauge(server, 'rotunda_http_response_bytes_in_flight')) !== 0);
      t.is((await server.get('/v1/kv/b/k')).status, 300)
    })
  },
)

const ASK = 'GET /health/live HTTP/1.1\r\nHost: localhost\r\n\r\n'

/** A connection that has been answered; undefined where it was closed at once. */
async function answeredConnection(server: TestServer): Promise<RawConnection | undefined> {
  const connection = await server.connect()
  connection.write(ASK)
  const received = await connection.until((text) => text.includes('{"live":true}'))
  return received === '' ? undefined : connection
}

test.serial('connections beyond the limit are counted, and told in one line', async (t) => {
  const server = await TestServer.during(t, { bounds: { clientConnections: 3, idleEvictionMs: 60_000 } })
  const there = await Promise.all([answeredConnection(server), answeredConnection(server)])
  const asking = (await answeredConnection(server))!
  const beyond = await Promise.all(Array.from({ length: 5 }, () => answeredConnection(server)))
  t.true(beyond.every((connection) => connection === undefined))
  asking.write('GET /metrics HTTP/1.1\r\nHost: localhost\r\n\r\n')
  const metrics = await asking.until((text) => text.includes('nodejs_external_memory_bytes '))
  for (const line of [
    'rotunda_http_connections 3',
    'rotunda_http_connections_limit 3',
    'rotunda_http_connections_refused_total 5',
    'rotunda_http_connections_gave_way_total 0',
  ])
    t.true(metrics.includes(`\n${line}\n`), line)
  while (server.log.length === 0) await new Promise((resolve) => setTimeout(resolve, 20))
  t.deepEqual(server.log, [
    { level: 'warn', event: 'clients-refused', fields: { refused: 5, connections: 3 } },
  ])
  for (const one of there) t.false(one!.closed)
})

test.serial('when all places are taken, the connection that was idle for longest gives way', async (t) => {
  await withServer(t, { clientConnections: 4, idleEvictionMs: 100 }, async (server) => {
    const silent = await server.connect()
    const idle = (await answeredConnection(server))!
    const busy = await server.connect()
    server.database.paused = true
    busy.write('GET /v1/kv/b/k HTTP/1.1\r\nHost: localhost\r\n\r\n')
    await untilWaiting(server, 1)
    await new Promise((resolve) => setTimeout(resolve, 120))
    // This takes the last slot, so an idle connection is evicted.
    const fourth = (await answeredConnection(server))!
    t.is(await silent.untilClosed(), '')
    t.false(idle.closed)
    const fifth = (await answeredConnection(server))!
    await idle.untilClosed()
    // No connection has been idle long enough yet. The first that has is evicted.
    t.truthy(await answeredConnection(server))
    await fourth.untilClosed()
    t.false(busy.closed)
    server.database.resume()
    t.is(statusOf(await busy.until((received) => received.includes('}}'))), 404)
    fifth.destroy()
  })
})

test.serial('connections: there is room again when one goes', async (t) => {
  const server = await TestServer.during(t, { bounds: { clientConnections: 2, idleEvictionMs: 60_000 } })
  const first = (await answeredConnection(server))!
  t.truthy(await answeredConnection(server))
  t.is(await answeredConnection(server), undefined)
  first.destroy()
  let next: RawConnection | undefined
  while (next === undefined) next = await answeredConnection(server)
  t.is(statusOf(next.received), 200)
})

const HASTY = { headTimeoutMs: 500, requestTimeoutMs: 1000, requestTimeoutCheckMs: 20 }

test.serial('a head that does not come, or only drop by drop, is a 408 and the end', async (t) => {
  await withServer(t, HASTY, async (server) => {
    for (const start of [
      'GET /v1/kv/b/k HTTP/1.1\r\nHost: loc',
      'G',
      'PUT /v1/kv/b/k HTTP/1.1\r\nHost: localhost\r\n',
    ]) {
      const answer = await server.exchangeBytes(start)
      t.is(statusOf(answer), 408, start)
      t.is(codeOf(answer), 'REQUEST_TIMEOUT')
    }
  })
})

test.serial('a body that does not come is a 408, the end, and never a write', async (t) => {
  await withServer(t, HASTY, async (server) => {
    for (const framing of [
      'Content-Length: 10\r\n\r\n12345',
      'Transfer-Encoding: chunked\r\n\r\n5\r\n12345\r\n',
    ]) {
      const answer = await server.exchangeBytes(`PUT /v1/kv/b/k HTTP/1.1\r\nHost: localhost\r\n${framing}`)
      t.is(statusOf(answer), 408, framing)
      t.is(codeOf(answer), 'REQUEST_TIMEOUT')
      t.regex(answer, /^Connection: close\r$/m)
    }
    t.is(server.database.seen.length, 0)
    t.is(await gauge(server, 'rotunda_http_request_bytes_in_flight'), 0)
    t.is(await gauge(server, 'rotunda_http_requests_in_flight'), 0)
  })
})

test.serial('a connection without requests is closed after its time', async (t) => {
  await withServer(t, { keepAliveMs: 50 }, async (server) => {
    const connection = await server.connect()
    connection.write('GET /health/live HTTP/1.1\r\nHost: localhost\r\n\r\n')
    t.is(statusOf(await connection.untilClosed()), 200)
  })
})

test.serial('a connection on which nothing moves is closed, a waiting reader’s too', async (t) => {
  await withServer(t, { idleSocketMs: 500 }, async (server) => {
    t.is(statusOf(await server.exchangeBytes('')), Number.NaN)
    server.database.paused = true
    const waiting = await server.connect()
    waiting.write('GET /v1/kv/b/k HTTP/1.1\r\nHost: localhost\r\n\r\n')
    t.is(await waiting.untilClosed(), '')
    server.database.resume()
    t.is((await server.get('/v1/kv/b/k')).status, 404)
  })
})

test.serial('an answer that is larger than the whole budget is sent', async (t) => {
  await withServer(t, { responseBytesInFlight: 9 * MiB }, async (server) => {
    for (let number = 0; number < 8; number++) await server.put('/v1/kv/b/k', Buffer.alloc(MiB, number))
    const { status, body } = await server.get('/v1/kv/b/k')
    t.deepEqual([status, body.length > 9 * MiB], [300, true])
  })
})
