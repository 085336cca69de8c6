/**
 * The WebSocket server in both subprotocols, over the in-memory database: answers, their order, errors and close
 * codes.
 */
import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import test, { type ExecutionContext } from 'ava'
import { WebSocket } from 'ws'
import { limits } from '../../../src/common/limits.js'
import { packed, type Said, SocketClient } from '../../support/model/socket-client.js'
import { TestServer } from '../../support/model/test-server.js'

const JSON_PROTOCOL = 'rotunda.v1.json'
const BINARY_PROTOCOL = 'rotunda.v1'

async function opened(
  t: ExecutionContext,
  protocol?: string,
  options?: Parameters<typeof TestServer.during>[1],
): Promise<{ server: TestServer; client: SocketClient }> {
  const server = await TestServer.during(t, options)
  const client = await SocketClient.open(server.port, protocol)
  t.teardown(() => client.socket.terminate())
  return { server, client }
}

const text = (bytes: Uint8Array | string): string =>
  typeof bytes === 'string' ? Buffer.from(bytes, 'base64').toString() : Buffer.from(bytes).toString()

for (const protocol of [BINARY_PROTOCOL, JSON_PROTOCOL]) {
  const value = (content: string): unknown =>
    protocol === BINARY_PROTOCOL ? Buffer.from(content) : Buffer.from(content).toString('base64')

  test(`${protocol}: put, get, siblings, merge, delete, list`, async (t) => {
    const { server, client } = await opened(t, protocol)
    const at = { bucket: 'carts', key: 'alice' }
    t.deepEqual(await client.ask({ op: 'get', ...at }), { id: 1, status: 'missing' })
    const first = await client.ask({
      ...{ op: 'put', ...at, value: value('milk'), contentType: 'text/plain', meta: { shop: 'north' } },
    })
    t.like(first, { id: 2, status: 'written' })
    const read = await client.ask({ op: 'get', ...at })
    t.is(read.status, 'value')
    t.is(read.versions.length, 1)
    t.is(text(read.versions[0].value), 'milk')
    t.like(read.versions[0], { contentType: 'text/plain', meta: { shop: 'north' } })
    t.is(new Date(read.versions[0].writtenAt).toISOString(), read.versions[0].writtenAt)
    await client.ask({ op: 'put', ...at, value: value('bread') })
    const both = await client.ask({ op: 'get', ...at })
    t.is(both.status, 'siblings')
    t.deepEqual(both.versions.map((one: Said) => text(one.value)).sort(), ['bread', 'milk'])
    t.deepEqual(Object.keys(await client.ask({ op: 'get', ...at, values: false })).sort(), [
      'context',
      'etag',
      'id',
      'status',
    ])
    const merged = await client.ask({
      ...{ op: 'put', ...at, value: value('milk, bread'), context: both.context, return: true },
    })
    t.is(merged.status, 'value')
    t.is(text(merged.versions[0].value), 'milk, bread')
    t.is((await server.get('/v1/kv/carts/alice')).text, 'milk, bread', 'HTTP shows the same')
    t.deepEqual((await client.ask({ op: 'list', bucket: 'carts' })).keys, ['alice'])
    t.is((await client.ask({ op: 'delete', ...at, context: merged.context })).status, 'written')
    const gone = await client.ask({ op: 'get', ...at })
    t.is(gone.status, 'missing')
    t.is(typeof gone.context, 'string')
  })

  test(`${protocol}: puts that replace, and one that comes again`, async (t) => {
    const { client } = await opened(t, protocol)
    const put = { op: 'put', bucket: 'b', key: 'k' }
    const shown = async () => {
      const { status, versions } = await client.ask({ op: 'get', bucket: 'b', key: 'k' })
      return [status, ...versions.map((one: Said) => text(one.value))]
    }
    const one = await client.ask({ ...put, value: value('one'), replace: true })
    t.is((await client.ask({ ...put, value: value('two'), replace: true })).status, 'written')
    t.deepEqual(await shown(), ['value', 'two'])
    await client.ask({ ...put, value: value('two') })
    t.deepEqual(await shown(), ['value', 'two'])
    const both = await client.ask({ ...put, value: value('x'), replace: true, context: one.context })
    t.like(both, { status: 'error', code: 'BAD_PARAM', written: 'no' })
    t.like(await client.ask({ op: 'delete', bucket: 'b', key: 'k', replace: true }), { code: 'BAD_PARAM' })
  })

  test(`${protocol}: keys that are no text go in and come back`, async (t) => {
    const { client } = await opened(t, protocol)
    const bytes = Buffer.from([0xff, 0, 47])
    const key = protocol === BINARY_PROTOCOL ? { key: bytes } : { key64: bytes.toString('base64url') }
    t.is((await client.ask({ op: 'put', bucket: 'b', ...key, value: value('x') })).status, 'written')
    t.is((await client.ask({ op: 'get', bucket: 'b', ...key })).status, 'value')
    const { keys } = await client.ask({ op: 'list', bucket: 'b' })
    t.deepEqual(keys, [protocol === BINARY_PROTOCOL ? bytes : { key64: '_wAv' }])
  })
}

for (const protocol of [BINARY_PROTOCOL, JSON_PROTOCOL]) {
  test(`${protocol}: names of prototypes are ordinary buckets, keys and names in meta`, async (t) => {
    const { client } = await opened(t, protocol)
    const meta = JSON.parse('{"__proto__":"p","constructor":"c","hasownproperty":"h"}')
    for (const name of ['__proto__', 'constructor', 'toString']) {
      const at = { bucket: name, key: name }
      t.is((await client.ask({ op: 'get', ...at })).status, 'missing')
      t.is((await client.ask({ op: 'put', ...at, value: '', meta })).status, 'written')
      const { versions } = await client.ask({ op: 'get', ...at })
      t.deepEqual(Object.entries(versions[0].meta).sort(), Object.entries(meta).sort())
      t.deepEqual((await client.ask({ op: 'list', bucket: name })).keys, [name])
    }
    t.is(({} as Record<string, unknown>).p, undefined)
  })
}

test('the server greets with what it takes; without a subprotocol it speaks JSON', async (t) => {
  const { client } = await opened(t)
  t.like(client.received[0], {
    op: 'hello',
    protocol: JSON_PROTOCOL,
    maxFrameBytes: limits.socketFrameBytes + limits.valueBytes,
    maxInFlight: limits.socketRequests,
    maxValueBytes: limits.valueBytes,
  })
})

test('the hello, the topology and the status list the same features', async (t) => {
  const { server, client } = await opened(t)
  const names =
    'expiry documents watch atomic document-replace sites narrow document-conditions document-rerun indexes groups if-unchanged exact-retries brief-watches keep-expiry transactions update-turns'
  const answers = [
    client.received[0]!,
    await client.ask({ op: 'topology' }),
    (await server.get('/v1/cluster')).json,
  ]
  for (const { features } of answers) t.deepEqual(features, names.split(' '))
})

test('requests are answered in any order; those of one turn share a frame', async (t) => {
  const { server, client } = await opened(t, BINARY_PROTOCOL)
  server.database.paused = true
  client.send({ id: 7, op: 'get', bucket: 'b', key: 'k' })
  t.is((await client.ask({ id: 8, op: 'ping' })).status, 'pong')
  client.send(
    ...Array.from({ length: 100 }, (_, id) => ({ id: 100 + id, op: 'get', bucket: 'b', key: `${id}` })),
  )
  while (server.database.waiting < 101) await new Promise((resolve) => setImmediate(resolve))
  client.frames.length = 0
  server.database.resume()
  await client.answerTo(199)
  t.is((await client.answerTo(7)).status, 'missing')
  t.deepEqual(client.frames, [101])
})

const wrong: readonly (readonly [why: string, request: Said, answer: Said])[] = [
  ['no id', { op: 'ping' }, { id: null, code: 'BAD_REQUEST' }],
  ['an id that is no whole number', { id: 1.5, op: 'ping' }, { id: null, code: 'BAD_REQUEST' }],
  ['a negative id', { id: -1, op: 'ping' }, { id: null, code: 'BAD_REQUEST' }],
  ['no op', { id: 1 }, { id: 1, code: 'BAD_PARAM', message: 'The request has no op.' }],
  ['an unknown op', { id: 1, op: '__proto__' }, { id: 1, code: 'BAD_PARAM' }],
  [
    'a watch of a key and a prefix',
    { id: 1, op: 'watch', bucket: 'b', key: 'k', prefix: '' },
    { id: 1, code: 'BAD_PARAM' },
  ],
  ['an unknown field', { id: 1, op: 'get', bucket: 'b', key: 'k', tiemout: 5 }, { id: 1, code: 'BAD_PARAM' }],
  ['a field from a prototype', { id: 1, op: 'ping', constructor: 5 }, { id: 1, code: 'BAD_PARAM' }],
  ['no key', { id: 1, op: 'get', bucket: 'b' }, { id: 1, code: 'BAD_KEY' }],
  ['an empty bucket', { id: 1, op: 'get', bucket: '', key: 'k' }, { id: 1, code: 'BAD_KEY' }],
  ['half a character', { id: 1, op: 'get', bucket: 'b', key: '\ud800' }, { id: 1, code: 'BAD_KEY' }],
  ['no value', { id: 1, op: 'put', bucket: 'b', key: 'k' }, { id: 1, code: 'BAD_PARAM', written: 'no' }],
  [
    'a value that is no base64',
    { id: 1, op: 'put', bucket: 'b', key: 'k', value: 'a*' },
    { id: 1, code: 'BAD_PARAM' },
  ],
  ['r out of range', { id: 1, op: 'get', bucket: 'b', key: 'k', r: 16 }, { id: 1, code: 'BAD_PARAM' }],
  [
    'a made-up context',
    { id: 1, op: 'delete', bucket: 'b', key: 'k', context: 'AAAA' },
    { id: 1, code: 'BAD_CONTEXT' },
  ],
  [
    'an operation with a space',
    { id: 1, op: 'delete', bucket: 'b', key: 'k', operation: 'a b' },
    { id: 1, code: 'BAD_PARAM' },
  ],
  [
    'a line end in meta',
    { id: 1, op: 'put', bucket: 'b', key: 'k', value: '', meta: { a: 'x\r\ny: z' } },
    { id: 1, code: 'BAD_PARAM' },
  ],
  [
    'a name in meta that HTTP has not',
    { id: 1, op: 'put', bucket: 'b', key: 'k', value: '', meta: { Né: 'x' } },
    { id: 1, code: 'BAD_PARAM' },
  ],
]

test('a message that is wrong is answered, and the connection goes on', async (t) => {
  const { server, client } = await opened(t)
  for (const [why, request, answer] of wrong) {
    client.send(request)
    t.like(await client.answerTo(answer.id), { status: 'error', ...answer }, why)
  }
  client.socket.send('[1, null, "x", []]')
  for (let left = 4; left > 0; left--) t.is((await client.answerTo(null)).code, 'BAD_REQUEST')
  t.is((await client.ask({ op: 'ping' })).status, 'pong')
  t.deepEqual(server.database.seen, [])
  t.deepEqual(server.log, [])
})

test('an id that is under way is not taken for the first one', async (t) => {
  const { server, client } = await opened(t)
  server.database.paused = true
  client.send({ id: 5, op: 'get', bucket: 'b', key: 'k' }, { id: 5, op: 'delete', bucket: 'b', key: 'k' })
  t.like(await client.answerTo(null), { code: 'BAD_REQUEST', written: 'no' })
  server.database.resume()
  t.is((await client.answerTo(5)).status, 'missing')
  t.is((await client.ask({ id: 5, op: 'ping' })).status, 'pong')
})

const noMessages: readonly (readonly [
  protocol: string,
  frame: string | Buffer,
  code: number,
  reason: RegExp,
])[] = [
  [JSON_PROTOCOL, '{"id":1', 1002, /not JSON/],
  [JSON_PROTOCOL, Buffer.from('{}'), 1003, /text frames/],
  [BINARY_PROTOCOL, '{}', 1003, /binary frames/],
  [BINARY_PROTOCOL, Buffer.from([0xc1]), 1002, /not MessagePack/],
  [BINARY_PROTOCOL, Buffer.from([0x82, 0xa2]), 1002, /ends in the middle/],
  [BINARY_PROTOCOL, Buffer.from([0xdf, 0xff, 0xff, 0xff, 0xff]), 1002, /ends in the middle/],
  [BINARY_PROTOCOL, Buffer.alloc(100_000, 0x91), 1002, /deep/],
]

for (const [protocol, frame, code, reason] of noMessages) {
  test(`${protocol}: ${frame.toString('hex').slice(0, 16)} (${typeof frame}) closes with ${code}`, async (t) => {
    const { client } = await opened(t, protocol)
    client.socket.send(frame)
    const closed = await client.untilClosed()
    t.is(closed.code, code)
    t.regex(closed.reason, reason)
  })
}

test('what was begun before a frame that is no message is answered first', async (t) => {
  const { server, client } = await opened(t)
  server.database.paused = true
  client.send({ id: 1, op: 'put', bucket: 'b', key: 'k', value: '' })
  client.socket.send('?')
  while (server.database.waiting < 1) await new Promise((resolve) => setImmediate(resolve))
  server.database.resume()
  t.is((await client.answerTo(1)).status, 'written')
  t.is((await client.untilClosed()).code, 1002)
})

test('limits: the largest value, the largest frame, and one byte more', async (t) => {
  const { client } = await opened(t, BINARY_PROTOCOL)
  const at = { op: 'put', bucket: 'b', key: 'k' }
  t.is((await client.ask({ ...at, value: Buffer.alloc(limits.valueBytes, 1) })).status, 'written')
  t.like(await client.ask({ ...at, value: Buffer.alloc(limits.valueBytes + 1, 1) }), {
    code: 'TOO_LARGE',
    limitBytes: limits.valueBytes,
    gotBytes: limits.valueBytes + 1,
    written: 'no',
  })
  const most = limits.socketFrameBytes + limits.valueBytes
  const ping = packed({ id: 99, op: 'ping' })
  const filler = (bytes: number): Buffer => Buffer.alloc(bytes, 0xc0)
  client.socket.send(Buffer.concat([ping, filler(most - ping.length - 4096).subarray(0, 0), ping]))
  t.is((await client.answerTo(99)).status, 'pong')
  client.socket.send(filler(most + 1))
  const closed = await client.untilClosed()
  t.is(closed.code, 1009)
  t.regex(closed.reason, /too large/)
})

test('limits: the largest value in base64, and text as long as a frame', async (t) => {
  const valueBytes = limits.valueBytesCeiling
  const { server, client } = await opened(t, JSON_PROTOCOL, { valueBytes })
  const put = (value: string) => client.ask({ op: 'put', bucket: 'b', key: 'k', value })
  t.is((await put(Buffer.alloc(valueBytes, 1).toString('base64'))).status, 'written')
  t.is((await put(Buffer.alloc(valueBytes + 1, 1).toString('base64'))).code, 'TOO_LARGE')
  for (const end of ['', '*', '=']) t.is((await put(`${'A'.repeat(12_000_000)}${end}`)).status, 'error')
  t.deepEqual(server.log, [])
})

const spelled: readonly (readonly [text: string, bytes: string | undefined])[] = [
  ['', ''],
  ['YQ==', 'a'],
  ['YQ', 'a'],
  ['YWI=', 'ab'],
  ['YWI', 'ab'],
  ['YWJj', 'abc'],
  ...['Y', 'YQ=', 'YWI==', 'YWJj=', 'YWJj==', 'YQ===', '=', '==', 'Y=Q=', 'YW J'].map(
    (text) => [text, undefined] as const,
  ),
]

test('base64 is taken with padding or without, and nothing else for it', async (t) => {
  const { client } = await opened(t, JSON_PROTOCOL)
  for (const [value, bytes] of spelled) {
    const { code } = await client.ask({ op: 'put', bucket: 'b', key: 'k', value, replace: true })
    t.is(code, bytes === undefined ? 'BAD_PARAM' : undefined, value)
    if (bytes === undefined) continue
    const { versions } = await client.ask({ op: 'get', bucket: 'b', key: 'k' })
    t.is(Buffer.from(versions[0].value, 'base64').toString(), bytes)
  }
})

test('limits: a frame of the largest size is taken', async (t) => {
  const { client } = await opened(t, BINARY_PROTOCOL, { valueBytes: 1024 })
  const most = limits.socketFrameBytes + 1024
  const head = packed({ id: 1, op: 'ping', filler: new Uint8Array(0) }).length + 3
  const frame = packed({ id: 1, op: 'ping', filler: new Uint8Array(most - head) })
  t.is(frame.length, most)
  client.socket.send(frame)
  t.is((await client.answerTo(1)).code, 'BAD_PARAM')
})

const parts: readonly (readonly [protocol: string, count: number, part: string | number, reason: RegExp])[] =
  [
    [BINARY_PROTOCOL, limits.socketFrameRequests, 0xc0, /4096 requests/],
    [JSON_PROTOCOL, limits.socketFrameRequests, 'null', /4096 requests/],
    [BINARY_PROTOCOL, limits.socketFrameValues, 0x80, /262144 values/],
    [JSON_PROTOCOL, limits.socketFrameValues, '{}', /262144 values/],
  ]

for (const [protocol, most, part, reason] of parts) {
  test(`limits: ${protocol}: a frame with as many parts as ${reason.source} is taken, one more closes`, async (t) => {
    const { server, client } = await opened(t, protocol)
    const isRequests = most === limits.socketFrameRequests
    // Values lie within one request: it and its list are two of them.
    const frame = (count: number): string | Buffer => {
      if (typeof part === 'string')
        return `[${isRequests ? '' : '['}${Array(count).fill(part).join()}${isRequests ? '' : ']'}]`
      if (isRequests) return Buffer.alloc(count, part)
      const list = Buffer.alloc(5 + count - 1, part)
      list[0] = 0xdd
      list.writeUInt32BE(count - 1, 1)
      return list
    }
    client.socket.send(frame(most))
    for (let left = isRequests ? most : 1; left > 0; left--)
      t.is((await client.answerTo(null)).code, 'BAD_REQUEST')
    client.socket.send(frame(most + 1))
    const closed = await client.untilClosed()
    t.is(closed.code, 1009)
    t.regex(closed.reason, reason)
    t.deepEqual(server.database.seen, [])
  })
}

test('limits: a frame in as many fragments as may be is taken, one more closes', async (t) => {
  const { client } = await opened(t)
  const send = (fragments: number): void => {
    client.socket.send('{"id":1,"op":"ping"', { fin: false })
    for (let left = fragments - 2; left > 0; left--) client.socket.send(' ', { fin: false })
    client.socket.send('}', { fin: true })
  }
  send(limits.socketFragments)
  t.is((await client.answerTo(1)).status, 'pong')
  send(limits.socketFragments + 1)
  t.deepEqual(await client.untilClosed(), { code: 1008, reason: 'the frame comes in too many pieces' })
})

test('compression is not offered: nothing can unfold here', async (t) => {
  const server = await TestServer.during(t)
  const client = new WebSocket(`ws://127.0.0.1:${server.port}/v1/ws`, { perMessageDeflate: true })
  t.teardown(() => client.terminate())
  await once(client, 'open')
  t.is(client.extensions, '')
  const raw = await server.connect()
  raw.write(
    'GET /v1/ws HTTP/1.1\r\nHost: localhost\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\r\n',
  )
  await raw.until((received) => received.includes('"hello"'))
  // Final, compressed, text, masked with zeros, of two bytes.
  raw.write(Buffer.from([0xc1, 0x82, 0, 0, 0, 0, 0x2b, 0x06]))
  t.true((await raw.untilClosed()).includes('\x03\xeathis breaks the WebSocket protocol'))
})

const lengths: readonly (readonly [
  field: string,
  most: number,
  code: string,
  of: (length: number) => Said,
])[] = [
  ['bucket', limits.bucketBytes, 'BAD_KEY', (length) => ({ bucket: 'b'.repeat(length) })],
  ['key', limits.keyBytes, 'BAD_KEY', (length) => ({ key: 'k'.repeat(length) })],
  ['operation', limits.operationBytes, 'BAD_PARAM', (length) => ({ operation: 'o'.repeat(length) })],
  // One byte of version, four lengths (one of them two bytes long), the name "m".
  [
    'meta',
    limits.attributesBytes - 7,
    'HEADERS_TOO_LARGE',
    (length) => ({ meta: { m: 'v'.repeat(length) } }),
  ],
]

for (const [field, most, code, of] of lengths) {
  test(`limits: ${field} of the largest size, and one more`, async (t) => {
    const { server, client } = await opened(t, BINARY_PROTOCOL)
    const put = (length: number) => client.ask({ op: 'put', bucket: 'b', key: 'k', value: '', ...of(length) })
    t.is((await put(most)).status, 'written')
    t.like(await put(most + 1), { code, written: 'no' })
    t.is(server.database.seen.length, 1)
  })
}

test('who takes nothing of its answers is cut off after a minute, whatever it goes on saying', async (t) => {
  let laterMs = 0
  const clock = { monotonicMs: () => laterMs, wallMs: () => Date.now() }
  const { server, client } = await opened(t, BINARY_PROTOCOL, { clock })
  await client.ask({ op: 'put', bucket: 'b', key: 'k', value: Buffer.alloc(limits.valueBytes, 1) })
  client.socket.pause()
  client.send(...Array.from({ length: 10 }, (_, id) => ({ id: 1000 + id, op: 'get', bucket: 'b', key: 'k' })))
  const held = async (): Promise<number> =>
    Number(/^rotunda_http_response_bytes_in_flight (\d+)$/m.exec((await server.get('/metrics')).text)?.[1])
  while ((await held()) === 0);
  for (const seconds of [20, 20, 15]) {
    client.socket.ping()
    await sleep(50)
    laterMs += seconds * 1000
    t.true((await held()) > 0)
  }
  client.socket.ping()
  await sleep(50)
  laterMs += 6_000
  while ((await held()) > 0) await sleep(50)
  t.is((await server.get('/health/live')).status, 200)
})

test('who sends what is refused, and reads nothing, is cut off before the memory fills', async (t) => {
  const { server, client } = await opened(t, BINARY_PROTOCOL)
  client.socket.pause()
  const frame = Buffer.alloc(limits.socketFrameRequests, 0xc0)
  const gauge = async (name: string): Promise<number> =>
    Number(new RegExp(`^rotunda_${name} (\\d+)$`, 'm').exec((await server.get('/metrics')).text)?.[1])
  let most = 0
  while (client.socket.readyState === client.socket.OPEN) {
    client.socket.send(frame, () => {})
    most = Math.max(most, await gauge('http_response_bytes_in_flight'))
  }
  t.true(most > limits.socketUnsentBytes && most <= 2 * limits.socketUnsentBytes + 1024, `${most} bytes`)
  t.is(await gauge('http_response_bytes_in_flight'), 0)
  t.is((await server.get('/health/live')).status, 200)
})

test('limits: so many requests may be under way, one more is refused', async (t) => {
  const { server, client } = await opened(t, BINARY_PROTOCOL)
  server.database.paused = true
  const get = (id: number): Said => ({ id, op: 'get', bucket: 'b', key: 'k' })
  client.send(...Array.from({ length: limits.socketRequests + 1 }, (_, id) => get(id)))
  t.like(await client.answerTo(limits.socketRequests), { status: 'error', code: 'OVERLOADED' })
  server.database.resume()
  t.is((await client.answerTo(limits.socketRequests - 1)).status, 'missing')
  t.is((await client.ask(get(5_000))).status, 'missing')
})

test('a node that has too much to do refuses before any work, and says when to come again', async (t) => {
  const { server, client } = await opened(t)
  server.database.requestLimit = 0
  t.like(await client.ask({ op: 'put', bucket: 'b', key: 'k', value: '' }), {
    code: 'OVERLOADED',
    retryAfterSeconds: 7,
    written: 'no',
  })
  t.deepEqual(server.database.seen, [])
})

test('who does not read its answers is refused, and the memory stays bounded', async (t) => {
  const { server, client } = await opened(t, BINARY_PROTOCOL)
  await client.ask({ op: 'put', bucket: 'b', key: 'k', value: Buffer.alloc(limits.valueBytes, 1) })
  client.socket.pause()
  client.send(
    ...Array.from({ length: 200 }, (_, id) => ({ id: 1000 + id, op: 'get', bucket: 'b', key: 'k' })),
  )
  const held = async (): Promise<number> =>
    Number(/^rotunda_http_response_bytes_in_flight (\d+)$/m.exec((await server.get('/metrics')).text)?.[1])
  while ((await held()) < limits.socketUnsentBytes / 2) await new Promise((resolve) => setImmediate(resolve))
  t.true((await held()) <= limits.socketUnsentBytes + 200 * 1024)
  client.socket.resume()
  const answers = await Promise.all(Array.from({ length: 200 }, (_, id) => client.answerTo(1000 + id)))
  const [good, refused] = ['value', 'error'].map((status) => answers.filter((one) => one.status === status))
  t.true(good!.length >= 8)
  t.is(good!.length + refused!.length, 200)
  t.true(refused!.every(({ code }) => code === 'OVERLOADED'))
  t.is((await client.ask({ op: 'get', bucket: 'b', key: 'k' })).status, 'value')
  t.is(await held(), 0)
})

test('a node that stops answers what it has begun, begins nothing more, and closes with 1001', async (t) => {
  const { server, client } = await opened(t)
  server.database.paused = true
  client.send({ id: 1, op: 'put', bucket: 'b', key: 'k', value: '' })
  while (server.database.waiting < 1) await new Promise((resolve) => setImmediate(resolve))
  const closed = server.close()
  client.send({ id: 2, op: 'put', bucket: 'b', key: 'other', value: '' })
  await new Promise((resolve) => setTimeout(resolve, 50))
  server.database.resume()
  t.is((await client.answerTo(1)).status, 'written')
  t.like(await client.untilClosed(), { code: 1001 })
  await closed
  t.is(server.database.seen.length, 1)
})

test('who asked for the topology hears of changes', async (t) => {
  const { server, client } = await opened(t)
  const asked = await client.ask({ op: 'topology' })
  t.like(asked, { status: 'ok', q: 256 })
  t.is(asked.partitions.length, 256)
  t.is(asked.members[asked.partitions[0][0]].id, asked.self)
  const pushes = (): Said[] => client.received.filter(({ op }) => op === 'topology')
  await client.until(() => pushes().length > 0)
  t.is(pushes()[0]!.ringDigest, asked.ringDigest)
  const view = server.database.cluster()
  server.database.cluster = () => ({
    ...view,
    members: view.members.map((member) => ({ ...member, liveness: 'suspected' })),
  })
  await client.until(() => pushes().length > 1)
  t.is(pushes()[1]!.members[0].liveness, 'suspected')
})

test('only known hosts, and pages of this node or this machine, may connect', async (t) => {
  const server = await TestServer.during(t, { allowedOrigins: ['https://shop.example'] })
  const tried = async (headers: Record<string, string>): Promise<number> => {
    const client = new SocketClient(server.port, undefined, headers)
    let status = 101
    client.socket.on('unexpected-response', (_request, response) => {
      status = response.statusCode ?? 0
      client.socket.terminate()
    })
    await client.until(() => client.received.length > 0)
    client.socket.terminate()
    return status
  }
  t.is(await tried({ host: 'evil.example' }), 421)
  t.is(await tried({ origin: 'https://evil.example' }), 403)
  t.is(await tried({ origin: 'null' }), 403)
  t.is(await tried({ origin: 'http://localhost.evil.example' }), 403)
  t.is(await tried({ origin: `http://127.0.0.1:${server.port}` }), 101)
  t.is(await tried({ origin: 'http://localhost:3000' }), 101)
  t.is(await tried({ origin: 'https://shop.example' }), 101)
})

test('a request that only offers another protocol is served as HTTP', async (t) => {
  const server = await TestServer.during(t)
  const upgrade = {
    connection: 'Upgrade, HTTP2-Settings',
    upgrade: 'h2c',
    'http2-settings': 'AAMAAABkAAQAAP__',
  }
  t.is((await server.put('/v1/kv/b/k', 'x', upgrade)).status, 204)
  t.is((await server.get('/v1/kv/b/k', upgrade)).text, 'x')
  t.is((await server.get('/v1/ws', upgrade)).status, 426)
  t.is((await server.get('/v1/kv/b/k', { connection: 'Upgrade', upgrade: 'websocket' })).text, 'x')
})

test('requests are counted beside those of HTTP', async (t) => {
  const { server, client } = await opened(t)
  await client.ask({ op: 'get', bucket: 'b', key: 'k' })
  await client.ask({ op: 'get', bucket: 'b' })
  const { text: metrics } = await server.get('/metrics')
  t.regex(metrics, /^rotunda_websocket_requests_total\{operation="get",status="200"\} 1$/m)
  t.regex(metrics, /^rotunda_websocket_requests_total\{operation="get",status="400"\} 1$/m)
})
