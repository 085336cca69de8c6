/** Narrow tokens: every route and operation, their end, and the client's way to the next one. */
import { randomBytes } from 'node:crypto'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import { z } from 'zod'
import { connect, open } from '../../../src/client/node.js'
import { limits } from '../../../src/common/limits.js'
import { startNode } from '../../../src/index.js'
import { parseScope, type TokenRecord, TokenSet } from '../../../src/protocol/tokens/tokens.js'
import { decodeProgress, encodeProgress } from '../../../src/protocol/watch/cursor.js'
import { hashOf, proofOf } from '../../../src/server/access.js'
import type { ApiOptions } from '../../../src/server/api.js'
import { CursorCipher } from '../../../src/server/cursor-cipher.js'
import { ROUTES } from '../../../src/server/http/routes/index.js'
import { OPS } from '../../../src/server/websocket/operations.js'
import { MemoryDatabase } from '../../support/model/memory-database.js'
import { SocketClient } from '../../support/model/socket-client.js'
import { TestServer } from '../../support/model/test-server.js'
import { fetchWrite } from '../../support/processes/http.js'

const tokenOf = (name: string) => `rotunda_${name.padEnd(43, '0')}`
const bearer = (token: string) => ({ authorization: `Bearer ${token}` })

function recordOf(name: string, scopes: string, endsMs = 0): TokenRecord {
  const grants = scopes.split(',').map((scope) => parseScope(scope)!)
  return { hash: hashOf(tokenOf(name)), name, madeMs: 1, endsMs, revoked: false, grants }
}

const START_MS = Date.now()
const RECORDS = [
  recordOf('root', 'admin'),
  recordOf('shop', 'read=carts,write=carts,read=orders,write=log'),
  recordOf('brief', 'read', START_MS + 60_000),
]
const CART = { bucket: 'carts', key: 'alice', write: true }
const ATOMIC_CART = { ...CART, atomic: true }
const ORDERS = { bucket: 'orders', prefix: 'alice/' }

async function start(t: ExecutionContext, options: Partial<ApiOptions> = {}) {
  const database = new MemoryDatabase()
  // Its watches say `ready`, and then nothing.
  const watch = () => {
    const events = [{ type: 'ready', cursor: Buffer.of(1) }]
    return { status: 'ok', next: () => events.shift(), close() {} }
  }
  Object.assign(database, { tokenBook: new TokenSet(RECORDS), watch })
  const time = { ms: START_MS }
  const clock = { monotonicMs: () => performance.now(), wallMs: () => time.ms }
  const server = await TestServer.during(t, { requireAuth: true, clock, ...options }, database)
  const ask = (body: unknown, token = tokenOf('root')) =>
    server.send('POST', '/v1/tokens/narrow', { headers: bearer(token), body: JSON.stringify(body) })
  const narrow = async (...allow: object[]): Promise<string> =>
    (await ask({ subject: 'alice', allow })).json.token
  const status = async (token: string, path: string, method = 'GET') =>
    (await server.send(method, path, { headers: bearer(token), ...(method === 'PUT' && { body: 'v' }) }))
      .status
  const socket = async (token: string) => {
    const client = await SocketClient.open(server.port)
    t.teardown(() => client.socket.terminate())
    await client.ask({ op: 'auth', token })
    return client
  }
  return { server, database, time, ask, narrow, status, socket }
}

/** What is open to narrow tokens, repeated on purpose. Anything that is added later must be refused, or named here. */
const OPEN_PATHS = /^\/v1\/((kv|atomic|locks)(64)?\/\{bucket\}(\/\{key\})?|buckets(64)?\/\{bucket\}\/clear)$/
const OPEN_OPS = /^(get|put|delete|touch|change|list|watch|clear|atomic\.\w+|lock\.\w+)$/

/** Tokens of an admin, so that the parent's scopes refuse nothing. Requests name the key or prefix `alice/1` in `b`. */
const ENTRIES: readonly (readonly [entry: object, reads: boolean, writes: boolean, hasRanges: boolean])[] = [
  [{ bucket: 'b', prefix: 'alice/', write: true }, true, true, true],
  [{ bucket: 'b', all: true, write: true }, true, true, true],
  [{ bucket: 'b', prefix: 'alice/' }, true, false, true],
  [{ bucket: 'b', key: 'alice/1', write: true }, true, true, false],
  [{ bucket: 'b', key: 'alice/', write: true }, false, false, false],
  [{ bucket: 'b', prefix: 'alice/12', write: true }, false, false, false],
  [{ bucket: 'b', prefix: 'bob/', write: true }, false, false, false],
  [{ bucket: 'bb', all: true, write: true }, false, false, false],
]

/** Each of them for either kind of keys. */
const ENTRIES_BY_KIND = [false, true].flatMap((atomic) =>
  ENTRIES.map(([entry, ...rights]) => [{ ...entry, ...(atomic && { atomic }) }, ...rights, atomic] as const),
)

test('every route refuses a narrow token, except for its own keys', async (t) => {
  const { server, narrow } = await start(t)
  for (const [entry, reads, writes, hasRanges, isAtomic] of ENTRIES_BY_KIND) {
    const headers = bearer(await narrow(entry))
    for (const { method, path, needs, answerWithEvents, withBody } of ROUTES) {
      // transactions-protocol.test.ts tries the keys in its body.
      if (needs === 'nothing' || path === '/v1/transactions') continue
      const name = (text: string) =>
        path.includes('64/') ? Buffer.from(text).toString('base64url') : encodeURIComponent(text)
      const isRange = OPEN_PATHS.test(path) && !path.includes('{key}')
      const url = path.replace('{bucket}', name('b')).replace('{key}', name('alice/1'))
      const at = isRange ? `${url}?prefix=${name('alice/1')}` : url
      const isRead = method === 'GET' || method === 'HEAD'
      const isOfKind = /^\/v1\/(atomic|locks)/.test(path) === isAtomic
      const may = OPEN_PATHS.test(path) && isOfKind && (isRead ? reads : writes) && (hasRanges || !isRange)
      const what = `${method} ${at} with ${JSON.stringify(entry)}`
      const bodies = method === 'PUT' ? [{ body: '{}' }] : withBody ? [{}, { body: '{}' }] : [{}]
      for (const body of bodies) {
        const { status } = await server.send(method, at, { headers, ...body })
        t.is(status === 403, !may, `${what}: ${status}`)
        t.true(status !== 401 && status !== 500, what)
      }
      if (answerWithEvents === undefined || method !== 'GET') continue
      const events = await fetch(`http://127.0.0.1:${server.port}${at}`, {
        headers: { ...headers, accept: 'text/event-stream' },
      })
      await events.body?.cancel()
      t.is(events.status, may ? 200 : 403, `events of ${what}`)
    }
  }
})

test('every operation of a WebSocket refuses a narrow token, except for its own keys', async (t) => {
  const { narrow, socket } = await start(t)
  for (const [entry, reads, writes, hasRanges, isAtomic] of ENTRIES_BY_KIND) {
    const client = await socket(await narrow(entry))
    for (const [op, { needs, fields }] of OPS) {
      if (needs === 'nothing' || op === 'transaction') continue
      const ways = ['key', 'prefix'].filter((name) => fields.has(name)).map((name) => ({ [name]: 'alice/1' }))
      for (const keys of ways.length === 0 ? [{}] : ways)
        for (const atomic of fields.has('atomic') ? [{}, { atomic: true }] : [{}]) {
          const { code } = await client.ask({
            op,
            ...(fields.has('bucket') && { bucket: 'b' }),
            ...keys,
            ...atomic,
          })
          const isOfKind = (/^(atomic|lock)\./.test(op) || 'atomic' in atomic) === isAtomic
          const may =
            OPEN_OPS.test(op) &&
            isOfKind &&
            (needs === 'read' ? reads : writes) &&
            (hasRanges || 'key' in keys)
          const what = `${op} ${Object.keys(keys)} with ${JSON.stringify(entry)}: ${code}`
          t.is(code === 'FORBIDDEN', !may, what)
          t.true(code !== 'UNAUTHENTICATED' && code !== 'INTERNAL', what)
        }
    }
  }
})

test('each kind of keys has its own rights, and a refusal names the entry that is missing', async (t) => {
  const { server, narrow, status, socket } = await start(t)
  const token = await narrow(CART, { ...ATOMIC_CART, write: false })
  t.is(await status(token, '/v1/kv/carts/alice', 'PUT'), 204)
  t.is(await status(token, '/v1/atomic/carts/alice'), 404)
  t.is(await status(token, '/v1/atomic/carts/alice?unconditional=true', 'PUT'), 403)
  const refusal = async (entry: object, path: string) =>
    (await server.get(path, bearer(await narrow(entry)))).json.error.message
  t.regex(await refusal(CART, '/v1/locks/carts/alice'), /need an entry with atomic: true\.$/)
  t.regex(await refusal(ATOMIC_CART, '/v1/kv/carts/alice'), /need an entry without atomic: true\.$/)
  t.regex(await refusal(CART, '/v1/atomic/carts/bob'), /nothing was done\.$/)
  // The field `atomic` does not lend a plain operation the rights of the other kind.
  const client = await socket(await narrow({ bucket: 'carts', all: true, write: true, atomic: true }))
  for (const op of ['get', 'put', 'delete', 'touch', 'change', 'clear']) {
    const keys = op === 'clear' ? { prefix: '' } : { key: 'alice' }
    const { message } = await client.ask({ op, bucket: 'carts', ...keys, atomic: true })
    t.regex(message, /^Unknown field "atomic"/, op)
  }
})

test('a key is judged by its decoded bytes, and a listing by all that it could show', async (t) => {
  const { narrow, status } = await start(t)
  const token = await narrow(CART, ORDERS)
  const expected = {
    '/v1/kv/carts/%61lice': 404,
    '/v1/kv/carts/alice%00': 403,
    '/v1/kv/carts/Alice': 403,
    '/v1/kv/orders/alice%2F1': 404,
    '/v1/kv/orders/alice%252F1': 403,
    '/v1/kv/orders/alice': 403,
    '/v1/kv/orders?prefix=alice%2F': 200,
    '/v1/kv/orders?prefix=alice': 403,
    '/v1/kv/orders': 403,
    '/v1/kv/orders?prefix=alice%2F&prefix=': 400,
    '/v1/kv/carts?prefix=alice': 403,
    '/v1/kv/orders?start=alice%2F1&end=alice%2F2': 200,
    '/v1/kv/orders?prefix=a&start=alice%2F&end=alice0&reverse=true': 200,
    '/v1/kv/orders?start=alice%2F1': 403,
    '/v1/kv/orders?start=alice%2F1&end=': 403,
    '/v1/kv/orders?end=alice%2F2': 403,
    '/v1/kv/orders?start=alice&end=alice%2F2': 403,
    '/v1/kv/orders?start=alice%2F&end=alice0%00': 403,
    '/v1/kv/carts?start=alice&end=alice%00': 200,
    '/v1/kv/carts?start=alice&end=alice%01': 403,
    '/v1/no-such-path': 403,
  }
  for (const [path, wanted] of Object.entries(expected)) t.is(await status(token, path), wanted, path)
})

test('answers that show the written value work with a narrow token', async (t) => {
  const { server, narrow, status } = await start(t)
  t.is(await status(await narrow(CART), '/v1/kv/carts/alice?return=body', 'PUT'), 200)
  const token = await narrow(ATOMIC_CART)
  t.is(await status(token, '/v1/atomic/carts/alice?increment=1', 'POST'), 200)
  const refused = await server.put('/v1/atomic/carts/alice', '5', { ...bearer(token), 'if-none-match': '*' })
  t.is(refused.json.error.value, btoa('1'))
})

test('a narrow token is told nothing about members', async (t) => {
  const { server, narrow, socket } = await start(t)
  const token = await narrow(CART)
  const [user, operator] = [await socket(token), await socket(tokenOf('root'))]
  t.is((await user.ask({ op: 'auth', token })).name, undefined)
  t.is((await user.ask({ op: 'topology' })).code, 'FORBIDDEN')
  await operator.ask({ op: 'topology' })
  await operator.until(() => operator.received.some(({ op }) => op === 'topology'))
  await user.ask({ op: 'ping' })
  t.deepEqual(
    user.received.map(({ op }) => op),
    ['hello'],
  )
  t.regex((await server.get('/health/ready', bearer(token))).text, /^\{"ready":true\}$/)
})

test('a token may ask for nothing beyond its own scopes and its own end', async (t) => {
  const { server, ask, narrow } = await start(t)
  const shop = async (entry: object) => (await ask({ allow: [CART, entry] }, tokenOf('shop'))).status
  t.is(await shop(ORDERS), 200)
  t.is(await shop({ ...ORDERS, write: true }), 403)
  t.is(await shop({ bucket: 'carts2', all: true }), 403)
  // An entry always allows reads.
  t.is(await shop({ bucket: 'log', all: true, write: true }), 403)
  t.is((await ask({ allow: [CART] }, await narrow(CART))).status, 403)
  t.is((await server.post('/v1/tokens/narrow', JSON.stringify({ allow: [CART] }))).status, 401)
  const lifeMs = async (ttlSeconds: number | undefined, parent: string) =>
    Date.parse((await ask({ ttlSeconds, allow: [ORDERS] }, tokenOf(parent))).json.expiresAt) - START_MS
  t.is(await lifeMs(undefined, 'shop'), 900_000)
  t.is(await lifeMs(86_400, 'shop'), 86_400_000)
  t.is(await lifeMs(61, 'brief'), 60_000)
})

test('a node that requires no token makes a narrow one only from a token, and holds it to its keys', async (t) => {
  const { server, narrow, status } = await start(t, { requireAuth: false })
  t.is((await server.post('/v1/tokens/narrow', JSON.stringify({ allow: [CART] }))).status, 401)
  t.is(await status(await narrow(CART), '/v1/kv/carts/bob'), 403)
})

test('a narrow token that was made without a token is valid only on nodes that make such tokens', async (t) => {
  const body = JSON.stringify({ allow: [CART] })
  const maker = await start(t, { requireAuth: false, anonymousNarrowTokens: true })
  const { token } = (await maker.server.post('/v1/tokens/narrow', body)).json
  t.is(await maker.status(token, '/v1/kv/carts/alice'), 404)
  t.is(await maker.status(token, '/v1/kv/carts/bob'), 403)
  // A token that is sent is held to its scopes.
  t.is((await maker.ask({ allow: [CART] }, tokenOf('brief'))).status, 403)
  for (const options of [{ requireAuth: false }, { requireAuth: true, anonymousNarrowTokens: true }]) {
    const other = await start(t, options)
    t.is(await other.status(token, '/v1/kv/carts/alice'), 401)
    t.is((await other.server.post('/v1/tokens/narrow', body)).status, 401)
  }
})

test('a cursor is decrypted by a node whose secret was changed, while it has the old one', (t) => {
  const [old, fresh] = [Buffer.from('old'), Buffer.from('new')]
  const random = { bytes: randomBytes }
  const marks = new Map([['n1', { log: 1, seq: 2 }]])
  const cursor = encodeProgress({
    rules: { copies: 3, newest: false, formerMembers: 0 },
    marks,
    scannedTo: undefined,
  })
  const encrypted = new CursorCipher([old], random).encrypt(cursor)
  t.deepEqual(new CursorCipher([fresh, old], random).decrypt(encrypted), cursor)
  t.is(decodeProgress(new CursorCipher([fresh], random).decrypt(encrypted), ['n1']), undefined)
})

test('a bad description is refused, and the largest one fits a header line', async (t) => {
  const { ask, status } = await start(t)
  const many = (count: number, key: string) => Array.from({ length: count }, () => ({ ...CART, key }))
  const entries = [
    null,
    'carts',
    { bucket: 'carts' },
    { key: 'a' },
    { ...CART, prefix: '' },
    { ...CART, key: '' },
    { ...CART, all: true },
    { bucket: 'carts', prefix: '' },
    { bucket: 'carts', prefix: '', all: true },
    { bucket: 'carts', prefix: 'a', all: true },
    ...[false, null, 'true'].map((all) => ({ bucket: 'carts', all })),
  ]
  const bodies = [
    ...[
      ...entries,
      { ...CART, key: null },
      { ...CART, key: '\ud800' },
      { ...CART, write: 1 },
      { ...CART, atomic: 'true' },
      { ...ATOMIC_CART, bucket: 'b'.repeat(limits.atomicBucketBytes + 1) },
      { ...CART, read: false },
    ].map((entry) => ({ allow: [entry] })),
    ...[undefined, [], CART, many(limits.narrowEntries + 1, 'a'), many(3, 'k'.repeat(1_024))].map(
      (allow) => ({ allow }),
    ),
    ...[0, -1, '5', 86_401].map((ttlSeconds) => ({ ttlSeconds, allow: [CART] })),
    ...['', 7, 'a\n', 'a'.repeat(limits.subjectBytes + 1)].map((subject) => ({ subject, allow: [CART] })),
    { allow: [CART], scopes: ['admin'] },
  ]
  for (const body of bodies) t.is((await ask(body)).json.error?.code, 'BAD_PARAM', JSON.stringify(body))
  const key = 'k'.repeat(1_008)
  const { token } = (await ask({ allow: many(3, key) })).json
  t.true(token.length < 8_000)
  t.is(await status(token, `/v1/kv/carts/${key}`), 404)
})

test('any node with the secret accepts a narrow token, and none accepts a changed one', async (t) => {
  const [{ narrow }, other] = [await start(t), await start(t)]
  const token = await narrow(CART)
  t.is(await other.status(token, '/v1/kv/carts/alice'), 404)
  const foreign = await start(t, { secrets: [Buffer.from('the secret of another cluster')] })
  t.is(await foreign.status(token, '/v1/kv/carts/alice'), 401)
  const client = await other.socket(token)
  const changed = [...token].map(
    (char, at) => token.slice(0, at) + (char === 'a' ? 'b' : 'a') + token.slice(at + 1),
  )
  const ofShop = token.replace(RECORDS[0]!.hash.slice(0, 16), RECORDS[1]!.hash.slice(0, 16))
  for (const one of [...changed, ofShop, `${token}.`, token.slice(0, -1), 'rotunda_narrow.']) {
    t.is((await client.ask({ op: 'auth', token: one })).code, 'UNAUTHENTICATED', one)
    t.is((await client.ask({ op: 'get', bucket: 'carts', key: 'alice' })).code, 'UNAUTHENTICATED')
  }
})

for (const cause of ['its time', 'the revocation of its parent'])
  test(`a narrow token and its watches end with ${cause}`, async (t) => {
    const { server, database, time, narrow, status, socket } = await start(t)
    const token = await narrow(CART)
    const client = await socket(token)
    client.send({ id: 9, op: 'watch', bucket: 'carts', key: 'alice' })
    await client.until(() => client.received.some((one) => one.status === 'ready'))
    const events = await fetch(`http://127.0.0.1:${server.port}/v1/kv/carts/alice`, {
      headers: { ...bearer(token), accept: 'text/event-stream' },
    })
    time.ms += 899_999
    t.is(await status(token, '/v1/kv/carts/alice'), 404)
    if (cause === 'its time') time.ms++
    else database.tokenBook = new TokenSet(RECORDS.slice(1))
    t.is(await status(token, '/v1/kv/carts/alice'), 401)
    await client.until(() => client.received.some((one) => one.status === 'error'))
    t.like(client.received.at(-1), { id: 9, code: 'UNAUTHENTICATED' })
    t.regex(await events.text(), /event: error\n.*UNAUTHENTICATED/)
  })

test('a wait for a lock ends with its token', async (t) => {
  const { server, time, narrow, socket } = await start(t)
  const [root, token] = [bearer(tokenOf('root')), await narrow(ATOMIC_CART)]
  const acquire = (query: string, headers: Record<string, string>) =>
    server.send('POST', `/v1/locks/carts/alice?${query}`, { headers })
  t.is((await acquire('ttl=3600', root)).status, 200)
  const client = await socket(token)
  const waits = [
    client.ask({ op: 'lock.acquire', bucket: 'carts', key: 'alice', wait: 3_000_000 }),
    acquire('wait=3000000', bearer(token)).then(({ json }) => json.error),
  ]
  while (server.database.locks.size < 2) await new Promise((resolve) => setImmediate(resolve))
  time.ms += 900_000
  for (const answer of await Promise.all(waits)) t.is(answer.code, 'UNAUTHENTICATED')
  t.is(server.database.locks.size, 0)
})

test("another user's token on a connection ends only the watches that it does not allow", async (t) => {
  const { narrow, socket } = await start(t)
  const client = await socket(await narrow({ bucket: 'carts', all: true }))
  const keys = ['bob', 'alice', 'carol']
  client.send(...keys.map((key) => ({ id: 100 + key.charCodeAt(0), op: 'watch', bucket: 'carts', key })))
  await client.ask({ op: 'auth', token: await narrow({ ...CART, key: 'bob' }) })
  const ended = () =>
    client.received.filter(({ code }) => code === 'FORBIDDEN').map(({ id }) => String.fromCharCode(id - 100))
  await client.until(() => ended().length === 2)
  await client.ask({ op: 'ping' })
  t.deepEqual(ended().sort(), ['a', 'c'])
})

test('a new token on a connection ends the watches and waits of the kind that it does not cover', async (t) => {
  const { server, narrow, socket } = await start(t)
  await server.send('POST', '/v1/locks/carts/alice?ttl=3600', { headers: bearer(tokenOf('root')) })
  const client = await socket(await narrow(CART, ATOMIC_CART))
  const alice = { bucket: 'carts', key: 'alice' }
  client.send(
    { id: 101, op: 'watch', ...alice },
    { id: 102, op: 'watch', ...alice, atomic: true },
    { id: 103, op: 'lock.acquire', ...alice, wait: 3_000_000 },
  )
  const idsWith = (field: string, value: string) =>
    client.received.filter((one) => one[field] === value).map(({ id }) => id)
  await client.until(() => idsWith('status', 'ready').length === 2)
  await client.ask({ op: 'auth', token: await narrow(CART) })
  await client.until(() => idsWith('code', 'FORBIDDEN').length === 2)
  await client.ask({ op: 'ping' })
  t.deepEqual(idsWith('code', 'FORBIDDEN').sort(), [102, 103])
})

test('a token that a clock far ahead has made does not last until then', async (t) => {
  const { narrow, status, time } = await start(t)
  time.ms += 2 * 86_400_000
  const token = await narrow(CART)
  t.is(await status(token, '/v1/kv/carts/alice'), 404)
  time.ms = START_MS
  t.is(await status(token, '/v1/kv/carts/alice'), 401)
})

test('an allowed page can read the answers to a narrow token, and cannot make one', async (t) => {
  const origin = 'https://shop.example'
  const { server, narrow } = await start(t, { allowedOrigins: [origin] })
  const headers = { ...bearer(await narrow(CART)), origin }
  for (const [key, status] of [
    ['alice', 404],
    ['bob', 403],
  ] as const)
    t.like(await server.get(`/v1/kv/carts/${key}`, headers), {
      status,
      headers: { 'access-control-allow-origin': origin },
    })
  const preflight = { headers: { origin, 'access-control-request-method': 'POST' } }
  t.is(
    (await server.send('OPTIONS', '/v1/tokens/narrow', preflight)).headers['access-control-allow-origin'],
    undefined,
  )
})

/** A real node, which knows the token of the shop. */
async function realNode(t: ExecutionContext, scopes = ['read=carts', 'write=carts']): Promise<string> {
  const folder = mkdtempSync(join(tmpdir(), 'rotunda-narrow-'))
  const [secretFile, secret] = [join(folder, 'secret'), 's'.repeat(64)]
  writeFileSync(secretFile, secret, { mode: 0o600 })
  const addresses = { listen: '127.0.0.1:0', peerListen: '127.0.0.1:0' }
  const node = await startNode({ name: 'n1', engine: 'memory', requireAuth: true, secretFile, ...addresses })
  t.teardown(() => node.stop().then(() => rmSync(folder, { recursive: true })))
  const body = JSON.stringify({
    name: 'shop',
    scopes,
    hash: hashOf(tokenOf('shop')),
  })
  const proof = proofOf(Buffer.from(secret), 'POST', '/v1/tokens', Buffer.from(body)).toString('base64url')
  const headers = { authorization: `Rotunda-Secret ${proof}` }
  t.is((await fetchWrite(`${node.url}/v1/tokens`, { method: 'POST', headers, body })).status, 200)
  return node.url
}

for (const transport of ['websocket', 'http'] as const)
  test(`the client goes on with a new token, and its watch does not restart (${transport})`, async (t) => {
    const url = await realNode(t)
    const shop = await connect(url, { token: tokenOf('shop'), transport })
    t.teardown(() => shop.close())
    const entry = { bucket: 'carts', prefix: 'alice/', key: undefined, write: true }
    const allow = [entry, { ...entry, atomic: true }]
    const { expiresAt } = await shop.narrowToken({ allow })
    t.true(Math.abs(expiresAt.getTime() - Date.now() - 900_000) < 60_000)
    await t.throwsAsync(shop.narrowToken({ allow: [{ bucket: 'users', key: 'alice' }] }), {
      code: 'FORBIDDEN',
    })
    let ends = 0
    const seen: string[] = []
    const user = await connect(url, {
      transport,
      timeoutMs: 30_000,
      // A token that has ended on its way is not tried twice, so a busy machine must not use up its time.
      token: async () => (await shop.narrowToken({ subject: 'alice', ttlMs: 1_500, allow })).token,
      onEvent(event) {
        // On a busy machine a token can end before the watch is ready.
        if (event.type === 'retried' && event.op === 'watch' && seen.includes('ready') && ++ends <= 2)
          void shop.bucket('carts').setMany([
            [`bob/${ends}`, 1],
            [`alice/${ends}`, 1],
          ])
      },
    })
    t.teardown(() => user.close())
    const carts = user.bucket<number>('carts')
    await t.throwsAsync(carts.get('bob/1'), { code: 'FORBIDDEN' })
    const held = await shop.atomic('carts').lock('alice/lock')
    const waiting = user.atomic('carts').lock('alice/lock', { timeoutMs: 60_000 })
    for await (const event of carts.watch({ prefix: 'alice/' })) {
      if (event.type !== 'change') seen.push(event.type)
      else if (!seen.includes(event.key)) seen.push(event.key)
      if (seen.includes('alice/2')) break
    }
    t.deepEqual(seen, ['restart', 'ready', 'alice/1', 'alice/2'])
    await held.release()
    await (await waiting).release()
    await carts.set('alice/3', 3)
    t.is(await carts.clear({ prefix: 'alice/' }), 3)
  })

test('a token that may only write makes changes, but none through a schema', async (t) => {
  const token = tokenOf('shop')
  const db = await connect(await realNode(t, ['write=carts']), { token, direct: false, timeoutMs: 60_000 })
  t.teardown(() => db.close())
  const carts = db.documents('carts', { schema: z.object({ rows: z.array(z.object({ id: z.number() })) }) })
  const change = { add: { rows: [{ id: 1 }] } }
  await t.throwsAsync(carts.change('k', change), { code: 'FORBIDDEN', message: /without the schema/ })
  await db.documents('carts').change('k', change)
})

test('a narrow token has live windows on what it may query, until it ends', async (t) => {
  const url = await realNode(t, ['admin'])
  const shop = await connect(url, { token: tokenOf('shop') })
  t.teardown(() => shop.close())
  const carts = shop.bucket<{ n: number }>('carts')
  await carts.setMany(['alice/1', 'alice/2', 'bob/1'].map((key, n) => [key, { n }]))
  await Promise.all([false, true].map((grouped) => carts.index('n', { grouped }).create()))
  const allow = [{ bucket: 'carts', prefix: 'alice/' }]
  const user = await connect(url, { token: (await shop.narrowToken({ allow })).token })
  t.teardown(() => user.close())
  const own = user.bucket<{ n: number }>('carts')
  const allowed = await Promise.all([
    own.index('n', { grouped: true }).mirror({ prefix: 'alice/', reverse: true, limit: 1 }),
    own.index('n').mirror({ prefix: 'alice/', oneOf: [1, 2] }),
    own.mirror({ start: 'alice/2', end: 'alice0' }),
  ])
  for (const mirror of allowed) t.deepEqual([...mirror.keys()], ['alice/2'])
  for (const opening of [
    () => own.index('n').mirror({ from: 0 }),
    () => own.index('n', { grouped: true }).mirror({ prefix: 'bob/' }),
    () => own.mirror({ start: 'alice/', limit: 1 }),
  ])
    await t.throwsAsync(opening, { code: 'FORBIDDEN' })
  const guest = open(url, { token: (await shop.narrowToken({ allow, ttlMs: 1_000 })).token })
  t.teardown(() => guest.close())
  const brief = await guest.bucket('carts').mirror({ prefix: 'alice/', limit: 1, wait: false })
  await new Promise<void>((resolve) => brief.subscribeToStatus(() => brief.error && resolve()))
  t.like(brief.error, { code: 'UNAUTHENTICATED' })
})

test.serial(
  'live windows are bounded for a subject and for a node, and a closed one makes room',
  async (t) => {
    const url = await realNode(t)
    const { windows, subjectWindows } = limits
    t.teardown(() => Object.assign(limits, { windows, subjectWindows }))
    const shop = await connect(url, { token: tokenOf('shop') })
    t.teardown(() => shop.close())
    const windowOf = async (subject: string, timeoutMs = 30_000) => {
      const { token } = await shop.narrowToken({ subject, allow: [{ bucket: 'carts', prefix: 'all/' }] })
      const user = await connect(url, { token })
      t.teardown(() => user.close())
      return user.bucket('carts').mirror({ prefix: 'all/', limit: 1, timeoutMs })
    }
    Object.assign(limits, { subjectWindows: 1 })
    const first = await windowOf('alice')
    await t.throwsAsync(windowOf('alice', 500), { message: /OVERLOADED: This caller has 1 live windows/ })
    await windowOf('bob')
    Object.assign(limits, { windows: 1 })
    await t.throwsAsync(windowOf('carol', 500), { message: /OVERLOADED: This node serves 1 live windows/ })
    Object.assign(limits, { windows })
    await first.close()
    t.true((await windowOf('alice')).isCurrent)
  },
)
