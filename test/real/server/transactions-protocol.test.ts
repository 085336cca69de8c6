/** Transactions over HTTP, both subprotocols of WebSocket and in the process, against the in-memory database. */
import test, { type ExecutionContext } from 'ava'
import { limits } from '../../../src/common/limits.js'
import { LocalTargets } from '../../../src/embedded/local-targets.js'
import { parseScope, TokenSet } from '../../../src/protocol/tokens/tokens.js'
import { encodeRecord, RECORDS, STORED_RECORDS } from '../../../src/protocol/transactions/record.js'
import { hashOf } from '../../../src/server/access.js'
import type { ApiOptions } from '../../../src/server/api.js'
import { OPS } from '../../../src/server/websocket/operations.js'
import { type Said, SocketClient } from '../../support/model/socket-client.js'
import { TestServer } from '../../support/model/test-server.js'
import { until } from '../../support/processes/until.js'

const PATH = '/v1/transactions'
const WAYS = ['http', 'rotunda.v1.json', 'rotunda.v1'] as const
type Way = (typeof WAYS)[number]
/** Takes and gives values as text. An error's fields are those of the answer. */
type Ask = (request: Said, token?: string) => Promise<Said>

const tokenOf = (name: string) => `rotunda_${name.padEnd(43, '0')}`
const bearer = (token?: string) => (token === undefined ? {} : { authorization: `Bearer ${token}` })
const at = (key: string, more: Said = {}): Said => ({ bucket: 'b', key, ...more })
const many = (count: number, more: Said = {}) => Array.from({ length: count }, (_, n) => at(`k${n}`, more))

function inBase64(name: string, field: unknown): unknown {
  return name === 'value' && typeof field === 'string' ? Buffer.from(field).toString('base64') : field
}

async function start(t: ExecutionContext, way: Way, options: Partial<ApiOptions> = {}) {
  const server = await TestServer.during(t, options)
  const sockets = new Map<string | undefined, Promise<SocketClient>>()
  t.teardown(async () => {
    for (const socket of sockets.values()) (await socket).socket.terminate()
  })
  const send: Ask = async (request, token) => {
    const spelled = way === 'rotunda.v1' ? request : JSON.parse(JSON.stringify(request, inBase64))
    if (way !== 'http') {
      const socket = sockets.getOrInsertComputed(token, () =>
        SocketClient.open(server.port, way, bearer(token)),
      )
      const { id: _, ...answer } = await (await socket).ask({ op: 'transaction', ...spelled })
      return answer
    }
    const { operation, age, ...lists } = spelled
    const headers = { ...bearer(token), ...(operation && { 'rotunda-operation': operation }) }
    const target = age === undefined ? PATH : `${PATH}?age=${age}`
    const { json } = await server.send('POST', target, { headers, body: JSON.stringify(lists) })
    return json.error === undefined ? json : { status: 'error', ...json.error }
  }
  const ask: Ask = async (request, token) => {
    const answer = await send(request, token)
    for (const one of answer.values ?? []) one.value &&= Buffer.from(one.value, 'base64').toString()
    return answer
  }
  return { server, ask }
}

async function withTokens(t: ExecutionContext, way: Way) {
  const started = await start(t, way, { requireAuth: true })
  const scopes = {
    root: 'admin',
    other: 'admin',
    reader: 'read=b',
    writer: 'write=b',
    both: 'read=a,write=b',
  }
  started.server.database.tokenBook = new TokenSet(
    Object.entries(scopes).map(([name, texts]) => {
      const grants = texts.split(',').map((scope) => parseScope(scope)!)
      return { hash: hashOf(tokenOf(name)), name, madeMs: 1, endsMs: 0, revoked: false, grants }
    }),
  )
  const narrow = async (subject: string, allow: Said[], ttlSeconds = 600): Promise<string> => {
    const sent = { headers: bearer(tokenOf('root')), body: JSON.stringify({ subject, allow, ttlSeconds }) }
    return (await started.server.send('POST', '/v1/tokens/narrow', sent)).json.token
  }
  return { ...started, narrow }
}

for (const way of WAYS) {
  test(`${way}: answers follow the order of the request, and a failed check writes nothing`, async (t) => {
    const { server, ask } = await start(t, way)
    const attributes = { contentType: 'text/plain', contentEncoding: 'identity', meta: { by: 'Eve' } }
    const expiresAt = '2099-01-31T12:00:00.001Z'
    const first = await ask({
      checks: [at('only checked', { version: null }), at('a', { version: null })],
      writes: [at('z', { value: 'Z', expiresAt }), at('a', { value: 'A', ...attributes, ttl: 60 })],
    })
    const [z, a] = first.written
    t.deepEqual([first.status, first.written.length, z.expiresAt], ['committed', 2, expiresAt])
    t.true(Math.abs(Date.parse(a.expiresAt) - Date.now() - 60_000) < 30_000)
    t.like(await server.get('/v1/atomic/b/a'), { text: 'A', headers: { etag: `"${a.version}"` } })

    const stale = { checks: [at('a', { version: a.version }), at('z', { version: z.version + 1 })] }
    for (const writes of [[at('a', { delete: true })], undefined]) {
      const refused = await ask({ ...stale, ...(writes && { writes }) })
      t.like(refused, { code: 'CONDITION_FAILED', written: 'no' })
      t.deepEqual(refused.failed, [at('z')])
    }
    t.deepEqual(
      await ask({ checks: [at('a', { version: a.version })], reads: [at('z'), at('m'), at('a')] }),
      {
        status: 'snapshot',
        values: [
          { status: 'value', ...z, value: 'Z', contentType: 'application/octet-stream', meta: {} },
          { status: 'missing' },
          { status: 'value', ...a, value: 'A', ...attributes },
        ],
      },
    )
    t.deepEqual(await ask({ checks: [at('m', { version: null })] }), { status: 'snapshot', values: [] })
    await ask({ writes: [at('a', { delete: true }), at('m', { delete: true })] })
    t.is((await server.get('/v1/atomic/b/a')).status, 404)
  })

  test(`${way}: names may be any bytes`, async (t) => {
    const { server, ask } = await start(t, way)
    const names =
      way === 'rotunda.v1' ? { bucket: Buffer.of(254), key: Buffer.of(255) } : { bucket64: '_g', key64: '_w' }
    const create = { checks: [{ ...names, version: null }], writes: [{ ...names, value: 'v' }] }
    await ask(create)
    t.is((await server.get('/v1/atomic64/_g/_w')).text, 'v')
    t.deepEqual((await ask(create)).failed, [names])
    // Two keys whose names, joined, are the same.
    const alike = [
      { bucket: 'a', key: 'bc', value: '1' },
      { bucket: 'ab', key: 'c', value: '2' },
    ]
    t.is((await ask({ writes: alike })).written.length, 2)
  })

  test(`${way}: a wrong request is refused before the database hears of it`, async (t) => {
    const { server, ask } = await start(t, way)
    const write = at('k', { value: 'v' })
    const refusals: [Said, string, RegExp][] = [
      [{}, 'BAD_PARAM', /needs checks, writes or reads/],
      [{ checks: [], writes: [], reads: null }, 'BAD_PARAM', /needs checks, writes or reads/],
      [{ write: [write] }, 'BAD_PARAM', /"write"/],
      [{ writes: write }, 'BAD_PARAM', /writes takes a list/],
      [{ writes: [write, null] }, 'BAD_PARAM', /^writes\[1\]: An entry is a map/],
      [{ writes: [write], reads: [at('r')] }, 'BAD_PARAM', /not both/],
      [{ writes: [write, write] }, 'BAD_PARAM', /^writes\[1\]: .* twice/],
      [{ reads: [at('k'), at('k')] }, 'BAD_PARAM', /^reads\[1\]: .* twice/],
      [{ checks: [at('k', { version: 1 }), at('k', { version: 2 })] }, 'BAD_PARAM', /^checks\[1\]: .* twice/],
      [{ checks: [at('k')] }, 'BAD_PARAM', /or null if it must be missing/],
      [{ checks: [at('k', { version: 0 })] }, 'BAD_PARAM', /^checks\[0\]: The field version/],
      [{ checks: [at('k', { version: '5' })] }, 'BAD_PARAM', /^checks\[0\]: The field version/],
      [{ writes: [{ ...write, version: 5 }] }, 'BAD_PARAM', /Unknown field "version"/],
      [{ writes: [at('k')] }, 'BAD_PARAM', /value .* is required/],
      [{ writes: [{ ...write, delete: true }] }, 'BAD_PARAM', /A delete takes no value/],
      [{ writes: [{ ...write, ttl: 1, expiresAt: '2099-01-01T00:00:00Z' }] }, 'BAD_PARAM', /not both/],
      [{ writes: [{ ...write, ttl: 0 }] }, 'BAD_PARAM', /^writes\[0\]: The field ttl/],
      [{ writes: [write], age: 5 }, 'BAD_PARAM', /needs its operation/],
      [{ reads: [{ bucket: 'b' }] }, 'BAD_KEY', /^reads\[0\]: The field key/],
      [{ reads: [{ bucket: 'b'.repeat(248), key: 'k' }] }, 'BAD_KEY', /1 to 247 bytes/],
      [{ reads: many(101) }, 'TOO_LARGE', /at most 100 keys, this one 101/],
      [{ writes: [write], checks: many(100, { version: null }) }, 'TOO_LARGE', /this one 101/],
      [{ writes: [at('k', { value: 'v'.repeat(65_537) })] }, 'TOO_LARGE', /this node takes 65536/],
      [{ writes: [...many(16, { value: 'v'.repeat(65_536) }), write] }, 'TOO_LARGE', /these 1048577/],
      [{ writes: [{ ...write, meta: { a: 'm'.repeat(9_000) } }] }, 'HEADERS_TOO_LARGE', /^writes\[0\]/],
    ]
    for (const [request, code, message] of refusals) {
      const answer = await ask(request)
      t.like(answer, { code, written: 'no' }, answer.message)
      t.regex(answer.message, message)
    }
    t.deepEqual(server.database.seen, [])
    const full = { writes: many(16, { value: 'v'.repeat(65_536) }), checks: many(100, { version: null }) }
    t.is((await ask(full)).status, 'committed')
    const small = await start(t, way, { valueBytes: 3 })
    t.like(await small.ask({ writes: [at('k', { value: 'four' })] }), { code: 'TOO_LARGE', limitBytes: 3 })
  })
}

for (const way of ['http', 'rotunda.v1'] as const) {
  test(`${way}: each key needs its own scope, and one refusal refuses all`, async (t) => {
    const { server, ask, narrow } = await withTokens(t, way)
    const [write, check] = [at('ann/1', { value: 'v' }), at('ann/2', { version: null })]
    const ann = { bucket: 'b', prefix: 'ann/', atomic: true }
    const tokens = {
      ...Object.fromEntries(['reader', 'writer', 'both'].map((name) => [name, tokenOf(name)])),
      ann: await narrow('ann', [{ ...ann, write: true }]),
      annReads: await narrow('ann', [ann]),
      annPlain: await narrow('ann', [{ ...ann, atomic: false, write: true }]),
    }
    const allowed: [Said, string[]][] = [
      [{ reads: [at('ann/1')], checks: [check] }, ['reader', 'ann', 'annReads']],
      [{ writes: [write] }, ['writer', 'both', 'ann']],
      [{ writes: [write], checks: [check] }, ['ann']],
      [{ writes: [{ ...write, key: check.key }], checks: [check] }, ['ann']],
      [{ writes: [write], checks: [{ ...check, bucket: 'a' }] }, ['both']],
      [{ writes: [write, at('bob/1', { delete: true })] }, ['writer', 'both']],
      [{ writes: [write, { ...write, bucket: 'a' }] }, []],
      [{ reads: [at('ann/1'), at('bob/1')] }, ['reader']],
    ]
    for (const [request, names] of allowed)
      for (const [name, token] of Object.entries(tokens)) {
        server.database.seen.length = 0
        const { code } = await ask(request, token)
        const may = names.includes(name)
        const what = `${name}: ${JSON.stringify(request)}`
        t.deepEqual([code, server.database.seen.length], may ? [undefined, 1] : ['FORBIDDEN', 0], what)
      }
    t.is((await ask({ writes: [write] })).code, 'UNAUTHENTICATED')
    t.deepEqual(server.acts, [])
  })

  test(`${way}: a name counts once for each token and subject, also with a renewed token`, async (t) => {
    const { ask, narrow } = await withTokens(t, way)
    const allow = [{ bucket: 'b', all: true, atomic: true, write: true }]
    const request = { operation: 'order-1', writes: [at('k', { value: 'v' })] }
    const versionBy = async (token: string, more = {}) =>
      (await ask({ ...request, ...more }, token)).written[0].version
    const ann = await narrow('ann', allow)
    const tokens = [ann, await narrow('bob', allow), tokenOf('root'), tokenOf('other')]
    const versions: number[] = []
    for (const token of tokens) versions.push(await versionBy(token))
    t.is(new Set(versions).size, 4)
    for (const [n, token] of tokens.entries()) t.is(await versionBy(token, { age: 50 }), versions[n]!)
    const renewed = await narrow('ann', allow, 900)
    t.not(renewed, ann)
    t.is(await versionBy(renewed), versions[0]!)
    const other = await ask({ ...request, writes: [at('k', { value: 'w' })] }, ann)
    t.like(other, { code: 'OPERATION_REUSED', written: 'no' })
  })

  test(`${way}: without writes it is a read: in metrics, in its errors, and after a pause`, async (t) => {
    const { server, ask } = await start(t, way)
    const [read, write] = [{ reads: [at('k')] }, { writes: [at('k', { value: 'v' })] }]
    for (const request of [read, read, write]) await ask(request)
    t.like((await server.get('/v1/cluster')).json.requests, { reads: 2, writes: 1 })
    t.regex((await server.get('/metrics')).text, /_count\{operation="snapshot"\} 2\n/)
    server.database.failing = { status: 'error', code: 'TIMEOUT' }
    t.like(await ask(read), { code: 'TIMEOUT', written: 'no' })
    t.like(await ask(write), { code: 'TIMEOUT', written: 'maybe' })
    server.database.failing = undefined
    Object.assign(server.database, { pauseMark: { hasWaited: true } })
    t.like(await ask(read), { status: 'snapshot' })
    t.like(await ask(write), { code: 'NOT_READY', written: 'no' })
  })

  test(`${way}: its values count against the memory for requests and answers`, async (t) => {
    const bounds = { requestBytesInFlight: 1_500_000, responseBytesInFlight: 1_500_000 }
    const { server, ask } = await start(t, way, { bounds })
    const writes = many(32, { value: 'v'.repeat(65_536) })
    server.database.paused = true
    const first = ask({ writes: writes.slice(0, 16) })
    await until('the first has arrived', () => server.database.seen.length === 1)
    t.like(await ask({ writes: writes.slice(16) }), { code: 'OVERLOADED', written: 'no' })
    server.database.resume()
    await first
    t.is((await ask({ writes: writes.slice(16) })).status, 'committed')
    t.is((await ask({ reads: many(8) })).values.length, 8)
    // HTTP lets one answer have all the memory.
    if (way !== 'http') t.like(await ask({ reads: many(32) }), { code: 'OVERLOADED', written: 'no' })
  })
}

test("one subject's large transactions leave room for those of others", async (t) => {
  const { server, ask, narrow } = await withTokens(t, 'rotunda.v1')
  const allow = [{ bucket: 'b', all: true, atomic: true }]
  const [ann, bob] = [await narrow('ann', allow), await narrow('bob', allow)]
  const most = limits.transactionKeysInFlight / 2 / 100
  server.database.paused = true
  const flood = Array.from({ length: most }, () => ask({ reads: many(100) }, ann))
  t.like(await ask({ reads: many(1) }, ann), { code: 'OVERLOADED', written: 'no' })
  const others = [bob, tokenOf('root'), tokenOf('other')].map((token) => ask({ reads: many(100) }, token))
  await until('all have arrived', () => server.database.seen.length === most + 3)
  server.database.resume()
  for (const { status } of await Promise.all([...flood, ...others])) t.is(status, 'snapshot')
  t.is((await ask({ reads: many(100) }, ann)).status, 'snapshot')
})

test('over HTTP, conditions in headers and odd bodies are refused, and allowed pages may ask', async (t) => {
  const server = await TestServer.during(t, { allowedOrigins: ['https://shop.example'] })
  const body = JSON.stringify({ writes: [at('k', { value: 'dg==' })] })
  for (const name of ['if-match', 'if-none-match', 'rotunda-context', 'idempotency-key', 'x-ttl'])
    t.is((await server.send('POST', PATH, { body, headers: { [name]: '1' } })).status, 400, name)
  for (const odd of ['', '[]', body.replace('dg==', 'not base64!'), `{"reads":[${'0,'.repeat(300_000)}0]}`])
    t.is((await server.post(PATH, odd)).status, 400, odd.slice(0, 60))
  t.is((await server.send('POST', PATH, { body, headers: { origin: 'https://other.example' } })).status, 403)
  t.deepEqual(server.database.seen, [])
  const origin = 'https://shop.example'
  const allowed = { 'access-control-allow-origin': origin }
  const preflight = { origin, 'access-control-request-method': 'POST' }
  t.like(await server.send('OPTIONS', PATH, { headers: preflight }), { status: 204, headers: allowed })
  t.like(await server.send('POST', PATH, { body, headers: { origin } }), { status: 200, headers: allowed })
})

test('in JSON, null stands for a field that is left out', async (t) => {
  const { ask } = await start(t, 'http')
  const nulls = { bucket64: null, key64: null }
  const unset = { ...nulls, value: null, contentType: null, meta: {}, ttl: null, delete: null }
  const writes = [at('k', { ...unset, value: 'v' }), at('l', { ...unset, delete: true })]
  t.is(
    (await ask({ checks: [at('k', { ...nulls, version: null })], writes, reads: null })).status,
    'committed',
  )
})

test('any process of a member serves it, and keeps the connection', async (t) => {
  const server = await TestServer.during(t, { sharing: { number: 1, hasOthers: true } })
  const sent = { body: JSON.stringify({ reads: [at('k')] }), headers: { connection: 'keep-alive' } }
  for (const path of [PATH, `/2${PATH}`])
    t.like(await server.send('POST', path, sent), { status: 200, headers: { connection: 'keep-alive' } })
})

test('no request can name the bucket of the records', async (t) => {
  const { server, ask } = await start(t, 'rotunda.v1')
  await ask({ writes: [at('k', { value: 'v' })] })
  t.deepEqual((await server.get('/v1/buckets?atomic=true')).json.buckets, ['b'])
  const socket = await SocketClient.open(server.port, 'rotunda.v1')
  t.teardown(() => socket.socket.terminate())
  for (const bucket of [RECORDS, STORED_RECORDS]) {
    for (const lists of [{ reads: [{ bucket, key: 'k' }] }, { writes: [{ bucket, key: 'k', delete: true }] }])
      t.is((await ask(lists)).code, 'BAD_KEY')
    for (const [op, { fields }] of OPS) {
      if (!fields.has('bucket')) continue
      const usual = { bucket, key: 'k', value: 'v', version: 1, lease: 'l', index: 'f', atomic: true }
      const request = Object.entries(usual).filter(([name]) => fields.has(name))
      t.is((await socket.ask({ op, ...Object.fromEntries(request) })).code, 'BAD_KEY', op)
    }
    for (const path of ['atomic64/NAME', 'atomic64/NAME/aw', 'kv64/NAME', 'locks64/NAME/aw'])
      t.is(
        (await server.get(`/v1/${path.replace('NAME', Buffer.from(bucket).toString('base64url'))}`)).status,
        400,
      )
  }
})

test('the largest request fits into a record', (t) => {
  const [bucket, key] = [Buffer.alloc(limits.atomicBucketBytes), Buffer.alloc(limits.keyBytes)]
  const value = Buffer.alloc(Math.ceil(limits.transactionValueBytes / limits.transactionKeys))
  const write = { value, attributes: Buffer.alloc(limits.attributesBytes), expiryMs: 1 }
  const parts = Array.from({ length: limits.transactionKeys }, () => ({ bucket, key, stamp: 1, write }))
  const record = encodeRecord({ state: 'committed', digest: Buffer.alloc(16), begunMs: 1, attempt: 1, parts })
  t.true(record.length <= limits.transactionRecordBytes)
})

test('in the process, the node shares no bytes with its caller', async (t) => {
  const server = await TestServer.during(t)
  const local = new LocalTargets(server.api.perform)
  const ask = (lists: Said) => new Promise<Said>((done) => local.ask({ op: 'transaction', ...lists }, done))
  const [key, value] = [Buffer.from('k'), Buffer.from('v')]
  server.database.paused = true
  const committed = ask({ writes: [{ bucket: 'b', key, value }] })
  for (const bytes of [key, value]) bytes.fill(0)
  server.database.resume()
  await committed
  const read = async () => (await ask({ reads: [at('k')] })).values[0].value
  ;(await read()).fill(0)
  t.is(Buffer.from(await read()).toString(), 'v')
})
