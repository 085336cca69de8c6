/** API tokens: every route and every WebSocket operation, tried with every kind of caller. */
import { setTimeout as sleep } from 'node:timers/promises'
import test, { type ExecutionContext } from 'ava'
import { connect } from '../../../src/client/node.js'
import { type Grant, TokenSet } from '../../../src/protocol/tokens/tokens.js'
import { hashOf, type Permission, proofOf } from '../../../src/server/access.js'
import type { RouteAt } from '../../../src/server/http/route.js'
import { ROUTES } from '../../../src/server/http/routes/index.js'
import { OPS } from '../../../src/server/websocket/operations.js'
import { MemoryDatabase } from '../../support/model/memory-database.js'
import { SocketClient } from '../../support/model/socket-client.js'
import { codeOf, SECRET, TestServer } from '../../support/model/test-server.js'
import { rotunda } from '../../support/processes/run.js'

/** The permissions, repeated on purpose: a new route or operation must be added here too. */
const ROUTES_NEED: Readonly<Record<string, Permission>> = {
  'GET /v1/kv/{bucket}/{key}': 'read',
  'PUT /v1/kv/{bucket}/{key}': 'write',
  'DELETE /v1/kv/{bucket}/{key}': 'write',
  'PATCH /v1/kv/{bucket}/{key}': 'write',
  'GET /v1/kv64/{bucket}/{key}': 'read',
  'PUT /v1/kv64/{bucket}/{key}': 'write',
  'DELETE /v1/kv64/{bucket}/{key}': 'write',
  'PATCH /v1/kv64/{bucket}/{key}': 'write',
  'GET /v1/kv/{bucket}': 'read',
  'GET /v1/kv64/{bucket}': 'read',
  'GET /v1/atomic/{bucket}/{key}': 'read',
  'PUT /v1/atomic/{bucket}/{key}': 'write',
  'DELETE /v1/atomic/{bucket}/{key}': 'write',
  'POST /v1/atomic/{bucket}/{key}': 'write',
  'GET /v1/atomic64/{bucket}/{key}': 'read',
  'PUT /v1/atomic64/{bucket}/{key}': 'write',
  'DELETE /v1/atomic64/{bucket}/{key}': 'write',
  'POST /v1/atomic64/{bucket}/{key}': 'write',
  'GET /v1/atomic/{bucket}': 'read',
  'GET /v1/atomic64/{bucket}': 'read',
  'POST /v1/locks/{bucket}/{key}': 'write',
  'PUT /v1/locks/{bucket}/{key}': 'write',
  'DELETE /v1/locks/{bucket}/{key}': 'write',
  'GET /v1/locks/{bucket}/{key}': 'read',
  'POST /v1/locks64/{bucket}/{key}': 'write',
  'PUT /v1/locks64/{bucket}/{key}': 'write',
  'DELETE /v1/locks64/{bucket}/{key}': 'write',
  'GET /v1/locks64/{bucket}/{key}': 'read',
  'POST /v1/transactions': 'write',
  'GET /v1/explain/{bucket}/{key}': 'read',
  'GET /v1/buckets': 'status',
  'GET /v1/buckets/{bucket}': 'read',
  'PUT /v1/buckets/{bucket}': 'admin',
  'DELETE /v1/buckets/{bucket}': 'admin',
  'POST /v1/buckets/{bucket}/clear': 'write',
  'POST /v1/buckets64/{bucket}/clear': 'write',
  'GET /v1/buckets/{bucket}/indexes': 'read',
  'GET /v1/buckets64/{bucket}/indexes': 'read',
  'PUT /v1/buckets/{bucket}/indexes/{field}': 'admin',
  'DELETE /v1/buckets/{bucket}/indexes/{field}': 'admin',
  'PUT /v1/buckets64/{bucket}/indexes/{field}': 'admin',
  'DELETE /v1/buckets64/{bucket}/indexes/{field}': 'admin',
  'GET /v1/cluster': 'status',
  'GET /v1/cluster/ring': 'status',
  'GET /v1/cluster/plan': 'status',
  'GET /v1/cluster/ok-to-stop': 'status',
  'POST /v1/cluster/leave': 'admin',
  'POST /v1/cluster/remove': 'admin',
  'POST /v1/cluster/replace': 'admin',
  'POST /v1/cluster/weight': 'admin',
  'POST /v1/cluster/zone': 'admin',
  'POST /v1/cluster/split': 'admin',
  'POST /v1/cluster/copies': 'admin',
  'POST /v1/cluster/repair': 'admin',
  'POST /v1/cluster/acknowledge-loss': 'admin',
  'POST /v1/cluster/pace': 'admin',
  'GET /v1/cluster/activity': 'admin',
  'GET /v1/cluster/usage': 'status',
  'GET /v1/cluster/compact': 'status',
  'POST /v1/cluster/compact': 'admin',
  'DELETE /v1/cluster/compact': 'admin',
  'GET /v1/cluster/backup': 'admin',
  'GET /v1/cluster/backup/buckets': 'admin',
  'POST /v1/cluster/backup/done': 'admin',
  'POST /v1/cluster/restore': 'admin',
  'POST /v1/cluster/overwrite': 'admin',
  'GET /v1/tokens': 'operator',
  'POST /v1/tokens': 'operator',
  'POST /v1/tokens/revoke': 'operator',
  'POST /v1/tokens/narrow': 'status',
  'GET /v1/invitations': 'operator',
  'POST /v1/invitations': 'operator',
  'POST /v1/invitations/revoke': 'operator',
  'POST /v1/invitations/redeem': 'nothing',
  'POST /v1/rotation/redeem': 'nothing',
  'POST /v1/rotation/advance': 'nothing',
  'GET /v1/ws': 'status',
  'GET /metrics': 'status',
  'GET /health/live': 'nothing',
  'OPTIONS /health/live': 'nothing',
  'GET /health/ready': 'nothing',
  'OPTIONS /health/ready': 'nothing',
  'GET /health/settled': 'nothing',
  'OPTIONS /health/settled': 'nothing',
  'GET /openapi.json': 'status',
  'GET /page': 'nothing',
  'GET /page/page.js': 'nothing',
  'GET /page/page.css': 'nothing',
  'GET /page/icon.svg': 'nothing',
}

const OPERATIONS_NEED: Readonly<Record<string, Permission>> = {
  get: 'read',
  put: 'write',
  delete: 'write',
  touch: 'write',
  change: 'write',
  list: 'read',
  watch: 'read',
  'atomic.get': 'read',
  'atomic.create': 'write',
  'atomic.replace': 'write',
  'atomic.delete': 'write',
  'atomic.increment': 'write',
  transaction: 'write',
  'lock.acquire': 'write',
  'lock.renew': 'write',
  'lock.release': 'write',
  'lock.holder': 'read',
  'index.create': 'admin',
  'index.drop': 'admin',
  'index.list': 'read',
  unwatch: 'nothing',
  credit: 'nothing',
  clear: 'write',
  buckets: 'status',
  narrow: 'status',
  topology: 'status',
  ping: 'nothing',
  auth: 'nothing',
}

const ALL = ['status', 'read', 'write', 'admin', 'operator']

/** The callers, and their access to the bucket "shop-cart". */
const CALLERS: Readonly<
  Record<string, { readonly grants: readonly Grant[]; readonly may: readonly string[] }>
> = {
  status: { grants: [{ scope: 'status', prefix: '' }], may: ['status'] },
  read: { grants: [{ scope: 'read', prefix: '' }], may: ['status', 'read'] },
  readHere: { grants: [{ scope: 'read', prefix: 'shop-' }], may: ['status', 'read'] },
  readElsewhere: { grants: [{ scope: 'read', prefix: 'shop-cart-' }], may: ['status'] },
  write: { grants: [{ scope: 'write', prefix: '' }], may: ['status', 'write'] },
  writeHere: { grants: [{ scope: 'write', prefix: 'shop-cart' }], may: ['status', 'write'] },
  admin: { grants: [{ scope: 'admin', prefix: '' }], may: ALL },
  adminHere: {
    grants: [{ scope: 'admin', prefix: 's' }],
    may: ['status', 'read', 'write', 'admin of a bucket'],
  },
}

const tokenOf = (name: string) => `rotunda_${name.padEnd(43, '0')}`

function database(): MemoryDatabase {
  const made = new MemoryDatabase()
  const records = Object.entries(CALLERS).map(([name, { grants }]) => {
    return { hash: hashOf(tokenOf(name)), name, madeMs: 1, endsMs: 0, revoked: false, grants }
  })
  made.tokenBook = new TokenSet(records)
  return made
}

const bearer = (token: string) => ({ authorization: `Bearer ${token}` })

/** The error that this caller should get, or undefined if it is authorized. */
function expected(needs: Permission, ofBucket: boolean, caller: string | undefined): string | undefined {
  if (needs === 'nothing') return undefined
  if (caller === undefined) return 'UNAUTHENTICATED'
  const { may } = CALLERS[caller]!
  const wanted =
    needs === 'admin' && ofBucket && may.includes('admin of a bucket') ? 'admin of a bucket' : needs
  return may.includes(wanted) ? undefined : 'FORBIDDEN'
}

const WRITES = [{ bucket: 'shop-cart', key: 'key', value: 'dg==' }]
const REFUSALS = ['UNAUTHENTICATED', 'FORBIDDEN']

async function refusalOf(server: TestServer, { method, path }: RouteAt, headers: Record<string, string>) {
  const isBase64 = path.includes('64/')
  const bucket = isBase64 ? Buffer.from('shop-cart').toString('base64url') : 'shop-cart'
  const at = path.replace('{bucket}', bucket).replace('{key}', isBase64 ? 'a2V5' : 'key')
  const body = JSON.stringify(path === '/v1/transactions' ? { writes: WRITES } : {})
  const sent = method === 'PUT' || method === 'POST' ? { headers, body } : { headers }
  const answer = await server.send(method, at, sent)
  if (method === 'HEAD') return { 401: 'UNAUTHENTICATED', 403: 'FORBIDDEN' }[answer.status]
  const code = answer.status < 400 ? undefined : codeOf(answer.text)
  return REFUSALS.includes(code!) ? code : undefined
}

test('every route × every caller: what is not allowed is refused', async (t) => {
  const server = await TestServer.during(t, { requireAuth: true }, database())
  for (const route of ROUTES) {
    const { method, path } = route
    const needs = ROUTES_NEED[`${method === 'HEAD' ? 'GET' : method} ${path}`]
    t.truthy(needs, `${method} ${path} is in no table of this test`)
    t.is(route.needs, needs!, `${method} ${path}`)
    for (const caller of [undefined, ...Object.keys(CALLERS)]) {
      const headers: Record<string, string> = caller === undefined ? {} : bearer(tokenOf(caller))
      const refusal = await refusalOf(server, route, headers)
      t.is(refusal, expected(needs!, path.includes('{bucket}'), caller), `${method} ${path} by ${caller}`)
    }
  }
  t.deepEqual(
    new Set(Object.keys(ROUTES_NEED)),
    new Set(ROUTES.filter(({ method }) => method !== 'HEAD').map(({ method, path }) => `${method} ${path}`)),
  )
})

async function socketOf(t: ExecutionContext, server: TestServer, headers = {}): Promise<SocketClient> {
  const client = await SocketClient.open(server.port, undefined, headers)
  t.teardown(() => client.socket.terminate())
  return client
}

test('every operation of a WebSocket × every caller', async (t) => {
  const server = await TestServer.during(t, { requireAuth: true }, database())
  t.deepEqual([...OPS.keys()].sort(), Object.keys(OPERATIONS_NEED).sort())
  for (const caller of [undefined, ...Object.keys(CALLERS)]) {
    const client = await socketOf(t, server, caller === undefined ? {} : bearer(tokenOf(caller)))
    for (const [op, { needs, fields: known }] of OPS) {
      if (op === 'auth') continue
      t.is(needs, OPERATIONS_NEED[op]!, op)
      const fields = { ...WRITES[0], writes: WRITES }
      const taken = Object.entries(fields).filter(([name]) => known.has(name))
      const { code } = await client.ask({ op, ...Object.fromEntries(taken) })
      t.is(
        REFUSALS.includes(code as string) ? code : undefined,
        expected(needs, known.has('bucket'), caller) ??
          (op === 'clear' || op === 'atomic.increment' ? expected('read', true, caller) : undefined),
        `${op} by ${caller}`,
      )
    }
  }
})

test('a token that is shown counts on nodes that demand none, and its absence does not', async (t) => {
  const server = await TestServer.during(t, {}, database())
  const status = async (headers: Record<string, string>) =>
    (await server.send('GET', '/v1/kv/b/k', { headers })).status
  t.is(await status({}), 404)
  t.is(await status(bearer(tokenOf('read'))), 404)
  t.is(await status(bearer(tokenOf('write'))), 403)
  t.is(await status(bearer(tokenOf('mistyped'))), 401)
  t.is(await status(bearer('of-a-gateway')), 404)
  t.is(await status({ authorization: 'Basic dTpw' }), 404)
  // Otherwise any client could create tokens before they are required.
  t.is((await server.send('GET', '/v1/tokens')).status, 401)
})

test('usage shows a token only the indexes of buckets that it may read', async (t) => {
  const made = database()
  const indexes = ['shop-cart', 'other'].map((bucket) => ({
    bucket,
    atomic: false,
    field: 'f',
    bytes: 1,
    ready: true,
  }))
  made.usage = (_, done) =>
    done({ status: 'ok', buckets: [], indexes, members: [], hasMore: false, coverage: 1 })
  const server = await TestServer.during(t, { requireAuth: true }, made)
  const { json } = await server.send('GET', '/v1/cluster/usage', { headers: bearer(tokenOf('readHere')) })
  t.deepEqual(json.indexes, [indexes[0]])
})

test('a cluster without tokens takes any token', async (t) => {
  const server = await TestServer.during(t)
  t.is((await server.send('GET', '/v1/kv/b/k', { headers: bearer(tokenOf('any')) })).status, 404)
  const client = await socketOf(t, server, bearer(tokenOf('any')))
  t.deepEqual(await client.ask({ op: 'auth', token: 'any' }), { id: 1, status: 'ok' })
  t.deepEqual(await client.ask({ op: 'auth' }), { id: 2, status: 'ok' })
})

test('a token is shown once, and neither log nor list nor error has it', async (t) => {
  const server = await TestServer.during(t, { requireAuth: true }, database())
  const headers = bearer(tokenOf('admin'))
  const body = JSON.stringify({
    name: 'shop',
    scopes: ['read', 'write:cart'],
    endsAt: '2999-01-31T00:00:00Z',
  })
  const { status, json } = await server.send('POST', '/v1/tokens', { headers, body })
  t.is(status, 200)
  t.regex(json.token, /^rotunda_[\w-]{43}$/)
  const mine = bearer(json.token)
  t.is((await server.send('PUT', '/v1/kv/cart/k', { headers: mine, body: 'v' })).status, 204)
  t.is((await server.send('PUT', '/v1/kv/other/k', { headers: mine, body: 'v' })).status, 403)
  const list = await server.send('GET', '/v1/tokens', { headers })
  const shown = list.json.tokens.find((one: { name: string }) => one.name === 'shop')
  t.like(shown, { id: json.id, scopes: ['read', 'write:cart'], endsAt: '2999-01-31T00:00:00.000Z' })
  t.is((await server.send('POST', '/v1/tokens/revoke', { headers, body: '{"token":"shop"}' })).status, 200)
  const refused = await server.send('GET', '/v1/kv/cart/k', { headers: mine })
  t.is(refused.status, 401)
  t.is(refused.headers['www-authenticate'], 'Bearer')
  t.is((await server.send('POST', '/v1/tokens/revoke', { headers, body: '{"token":"shop"}' })).status, 404)
  t.false([list.text, refused.text, JSON.stringify(server.log)].join().includes(json.token))
})

test('tokens that got one name during a partition are listed and revoked as NAME~ID', async (t) => {
  const server = await TestServer.during(t, {}, database())
  const { records } = server.database.tokenBook
  const twins = ['1', '2'].map((digit) => ({ ...records[0]!, name: 'twin', hash: digit.repeat(64) }))
  server.database.tokenBook = new TokenSet([...records, ...twins])
  const headers = bearer(tokenOf('admin'))
  const names = async () => (await server.send('GET', '/v1/tokens', { headers })).text.match(/twin[^"]*/g)
  const revoke = async (token: string) =>
    (await server.send('POST', '/v1/tokens/revoke', { headers, body: JSON.stringify({ token }) })).status
  t.deepEqual(await names(), ['twin~1111111111111111', 'twin~2222222222222222'])
  t.is(await revoke('twin'), 400)
  t.is(await revoke('twin~2222222222222222'), 200)
  t.deepEqual(await names(), ['twin'])
})

test('bad descriptions of tokens change nothing', async (t) => {
  const server = await TestServer.during(t, { requireAuth: true }, database())
  const before = server.database.tokenBook
  const good = { name: 'x', scopes: ['read'] }
  const bad = [
    { scopes: ['read'] },
    { name: 'x' },
    { name: 'x', scopes: [] },
    { name: 'x', scopes: 'read' },
    { name: 'x', scopes: ['all'] },
    { name: 'x', scopes: ['read:'] },
    { name: 'x', scopes: [`read:${'b'.repeat(256)}`] },
    { name: 'x', scopes: ['status:b'] },
    { name: 'x', scopes: [7] },
    { name: 'x', scopes: Array(17).fill('read') },
    { name: 'x'.repeat(65), scopes: ['read'] },
    { name: 'x\n', scopes: ['read'] },
    { ...good, endsAt: 'soon' },
    { ...good, endsAt: '2001-01-01' },
    { ...good, hash: 'abc' },
    { ...good, more: 1 },
  ]
  for (const wanted of bad) {
    const headers = bearer(tokenOf('admin'))
    const answer = await server.send('POST', '/v1/tokens', { headers, body: JSON.stringify(wanted) })
    t.is(answer.status, 400, JSON.stringify(wanted))
    t.regex(answer.json.error.message, /nothing was changed\.$/)
  }
  t.is(server.database.tokenBook, before)
})

test('the cluster secret creates the first token, and allows nothing else', async (t) => {
  const server = await TestServer.during(t, { requireAuth: true })
  const token = tokenOf('first')
  const wanted = { name: 'first', scopes: ['admin'], hash: hashOf(token) }
  const post = (path: string, content: object, secret: Uint8Array, proven = content) => {
    const proof = proofOf(secret, 'POST', path, Buffer.from(JSON.stringify(proven))).toString('base64url')
    const headers = { authorization: `Rotunda-Secret ${proof}` }
    return server.send('POST', path, { headers, body: JSON.stringify(content) })
  }
  t.is((await post('/v1/tokens', wanted, Buffer.from('another secret'))).status, 401)
  t.is((await post('/v1/tokens', { ...wanted, name: 'other' }, SECRET, wanted)).status, 401)
  // An eavesdropper could replay the proof and get a token too.
  t.is((await post('/v1/tokens', { name: 'first', scopes: ['admin'] }, SECRET)).status, 400)
  t.is((await post('/v1/tokens/revoke', { token: 'first' }, SECRET)).status, 401)
  t.is((await post('/v1/cluster/leave', { member: 'n1' }, SECRET)).status, 401)
  t.is(server.database.tokenBook.live.length, 0)
  const made = await post('/v1/tokens', wanted, SECRET)
  t.is(made.status, 200)
  t.false('token' in made.json)
  t.is((await server.send('GET', '/v1/tokens', { headers: bearer(token) })).status, 200)
})

test('a WebSocket goes by its latest token, and ends with it', async (t) => {
  const server = await TestServer.during(t, { requireAuth: true }, database())
  const client = await socketOf(t, server)
  const get = async () => (await client.ask({ op: 'get', bucket: 'b', key: 'k' })).code
  t.is(await get(), 'UNAUTHENTICATED')
  t.is((await client.ask({ op: 'auth', token: tokenOf('mistyped') })).code, 'UNAUTHENTICATED')
  t.is((await client.ask({ op: 'auth', token: tokenOf('read') })).status, 'ok')
  t.is(await get(), undefined)
  t.like(await client.ask({ op: 'auth', token: tokenOf('write') }), { status: 'ok', scopes: ['write'] })
  t.like(await client.ask({ op: 'get', bucket: 'b', key: 'k' }), {
    code: 'FORBIDDEN',
    message: 'The token has no scope read for the bucket "b"; nothing was done.',
  })
  t.is((await client.ask({ op: 'put', bucket: 'b', key: 'k', value: 'dg==' })).status, 'written')
  // Returning the body would be a read.
  t.is(
    (await client.ask({ op: 'put', bucket: 'b', key: 'k', value: 'dg==', return: true })).code,
    'FORBIDDEN',
  )
  const body = JSON.stringify({ token: 'write' })
  await server.send('POST', '/v1/tokens/revoke', { headers: bearer(tokenOf('admin')), body })
  t.is((await client.ask({ op: 'put', bucket: 'b', key: 'k', value: 'dg==' })).code, 'UNAUTHENTICATED')
  const stranger = new SocketClient(server.port, undefined, bearer(tokenOf('mistyped')))
  t.not((await stranger.untilClosed()).code, 1000)
  t.is(stranger.received.length, 0)
})

test('put with its answer reads: over HTTP too', async (t) => {
  const server = await TestServer.during(t, { requireAuth: true }, database())
  const put = (query: string, name: string) =>
    server.send('PUT', `/v1/kv/shop-cart/k${query}`, { headers: bearer(tokenOf(name)), body: 'v' })
  t.is((await put('', 'write')).status, 204)
  t.is((await put('?return=body', 'write')).status, 403)
  t.true((await put('?return=body', 'admin')).status < 400)
})

test('a change of a document needs write, and with its answer read too', async (t) => {
  const server = await TestServer.during(t, { requireAuth: true }, database())
  const isForbidden = async (query: string, name: string) => {
    const headers = { ...bearer(tokenOf(name)), 'content-type': 'application/json' }
    return (
      (await server.send('PATCH', `/v1/kv/shop-cart/k${query}`, { headers, body: '{"set":{}}' })).status ===
      403
    )
  }
  t.true(await isForbidden('', 'read'))
  t.false(await isForbidden('', 'write'))
  t.true(await isForbidden('?return=body', 'write'))
  t.false(await isForbidden('?return=body', 'admin'))
})

test('the client library shows its token to every node, and another one when that is revoked, without a failed call', async (t) => {
  const all = database()
  const servers = await Promise.all([1, 2, 3].map(() => TestServer.during(t, { requireAuth: true }, all)))
  const urls = servers.map(({ port }) => `http://127.0.0.1:${port}`)
  for (const transport of ['websocket', 'http'] as const) {
    let token = tokenOf('admin')
    const db = await connect(urls, { direct: false, transport, token: () => token })
    t.teardown(() => db.close())
    const bucket = db.bucket<number>('shop-cart')
    const everywhere = () => Promise.all(Array.from({ length: 20 }, (_, i) => bucket.set(`k${i}`, i)))
    await everywhere()
    const { records } = all.tokenBook
    all.tokenBook = new TokenSet(records.filter(({ name }) => name !== 'admin'))
    token = tokenOf('write')
    await t.notThrowsAsync(everywhere())
    all.tokenBook = new TokenSet(records)
    token = tokenOf('mistyped')
  }
  const wrong = await connect(urls, { token: tokenOf('mistyped') })
  t.teardown(() => wrong.close())
  t.is((await t.throwsAsync<Error & { code: string }>(wrong.bucket('b').get('k'))).code, 'UNAUTHENTICATED')
})

test('rotunda lock ends with 1 for a token that is refused, like other commands', async (t) => {
  const { port } = await TestServer.during(t, { requireAuth: true }, database())
  const args = ['lock', 'jobs', 'a', '--url', `http://127.0.0.1:${port}`, '--', 'true']
  for (const [name, said] of [
    ['mistyped', /UNAUTHENTICATED/],
    ['read', /FORBIDDEN/],
  ] as const) {
    const { code, stderr } = await rotunda(args, { env: { ROTUNDA_TOKEN: tokenOf(name) } })
    t.regex(stderr, said)
    t.is(code, 1)
  }
})

test('a WebSocket that shows no token is closed after a while, one with a token is not', async (t) => {
  let aheadMs = 0
  const clock = { monotonicMs: () => performance.now() + aheadMs, wallMs: () => Date.now() }
  const server = await TestServer.during(t, { requireAuth: true, clock }, database())
  const stranger = await socketOf(t, server)
  const known = await socketOf(t, server, bearer(tokenOf('read')))
  // The server checks once a second.
  await sleep(1_500)
  t.is(stranger.closed, undefined)
  aheadMs = 31_000
  t.like(await stranger.untilClosed(), { code: 1008, reason: 'no valid API token was shown' })
  t.is((await known.ask({ op: 'get', bucket: 'b', key: 'k' })).status, 'missing')
})
