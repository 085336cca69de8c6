/** Atomic keys over HTTP and WebSocket, against the in-memory database. */
import test, { type ExecutionContext } from 'ava'
import { limits } from '../../../src/common/limits.js'
import { atomicBucket } from '../../../src/protocol/atomic/key-space.js'
import { type Grant, TokenSet } from '../../../src/protocol/tokens/tokens.js'
import { hashOf } from '../../../src/server/access.js'
import { SocketClient } from '../../support/model/socket-client.js'
import { TestServer } from '../../support/model/test-server.js'

const KEY = '/v1/atomic/names/alice'
const CREATE = { 'if-none-match': '*' }
const base64 = (text: string) => Buffer.from(text).toString('base64')
const versionIn = (etag: string | undefined) => Number(JSON.parse(etag!))

async function socketOf(t: ExecutionContext, server: TestServer, headers = {}): Promise<SocketClient> {
  const client = await SocketClient.open(server.port, undefined, headers)
  t.teardown(() => client.socket.terminate())
  return client
}

test('a key is created, read, replaced and deleted, and its version grows', async (t) => {
  const server = await TestServer.during(t)
  t.is((await server.get(KEY)).status, 404)
  const created = await server.put(`${KEY}?ttl=60`, 'one', {
    ...CREATE,
    'content-type': 'text/plain',
    'rotunda-meta-by': 'Eve',
  })
  t.is(created.status, 201)
  const { etag, 'rotunda-expires': expires } = created.headers
  t.true(Date.parse(`${expires}`) > Date.now())
  t.like(await server.get(KEY), {
    status: 200,
    text: 'one',
    headers: {
      etag,
      'rotunda-expires': expires,
      'content-type': 'text/plain',
      'rotunda-meta-by': 'Eve',
      'content-security-policy': 'sandbox',
    },
  })
  t.is((await server.get(KEY, { 'if-none-match': etag! })).status, 304)
  t.like(await server.head(KEY), { status: 200, text: '' })
  t.is((await server.get('/v1/kv/names/alice')).status, 404)

  const replaced = await server.put(KEY, 'two', { 'if-match': etag! })
  t.like(replaced, { status: 204, headers: { 'rotunda-expires': undefined } })
  const deleted = await server.delete(KEY, { 'if-match': replaced.headers.etag! })
  t.is(deleted.status, 204)
  t.is((await server.get(KEY)).status, 404)
  const again = await server.put(`${KEY}?expiresAt=2099-01-31T12:00:00.001Z`, '', CREATE)
  t.is(again.headers['rotunda-expires'], '2099-01-31T12:00:00.001Z')
  const versions = [created, replaced, deleted, again].map(({ headers }) => versionIn(headers.etag))
  t.true(versions.every((version, at) => version > (versions[at - 1] ?? 0)))
})

test('a failed condition shows the present version, expiry and value', async (t) => {
  const server = await TestServer.during(t)
  const missing = await server.put(KEY, 'one', { 'if-match': '"7"' })
  t.like(missing, { status: 412, headers: { etag: undefined } })
  t.deepEqual(Object.keys(missing.json.error), ['code', 'message', 'written'])
  t.is((await server.put(KEY, 'one', { 'if-match': '"0"' })).status, 412)
  const { headers } = await server.put(`${KEY}?ttl=60`, 'one', CREATE)
  const { etag, 'rotunda-expires': expiresAt } = headers
  for (const refused of [
    await server.put(KEY, 'two', CREATE),
    await server.put(KEY, 'two', { 'if-match': '"7"' }),
    await server.delete(KEY, { 'if-match': '"7"' }),
  ]) {
    t.like(refused, { status: 412, headers: { etag, 'rotunda-expires': expiresAt } })
    t.like(refused.json.error, {
      code: 'CONDITION_FAILED',
      version: versionIn(etag),
      expiresAt,
      value: base64('one'),
    })
  }
})

test('a create with an age is a retry, whose refusal voids its earlier attempts', async (t) => {
  const server = await TestServer.during(t)
  const named = { ...CREATE, 'rotunda-operation': 'mine~' }
  const { etag } = (await server.put(KEY, 'rival', CREATE)).headers
  t.like(await server.put(`${KEY}?age=400`, 'mine', named), { status: 412, headers: { etag } })
  await server.delete(KEY, { 'if-match': etag! })
  t.like(await server.put(KEY, 'mine', named), { status: 412, headers: { etag: undefined } })
  const other = { ...CREATE, 'rotunda-operation': 'other~' }
  const forgotten = await server.put(`${KEY}?age=${limits.atomicRestMs}`, 'mine', other)
  t.like(forgotten.json.error, { code: 'CONDITION_FAILED', forgotten: true, written: 'maybe' })
  for (const headers of [CREATE, { 'if-match': etag!, 'rotunda-operation': 'mine~' }])
    t.like((await server.put(`${KEY}?age=500`, 'mine', headers)).json.error, { code: 'BAD_PARAM' })
  t.is((await server.put(`${KEY}?age=500`, 'mine', named)).status, 201)
})

test('a create takes no age while a member speaks wire version 20', async (t) => {
  const server = await TestServer.during(t)
  const cluster = server.database.cluster()
  server.database.cluster = () => ({ ...cluster, versions: { wire: 20, storage: 1 } })
  const refused = await server.put(`${KEY}?age=400`, 'mine', { ...CREATE, 'rotunda-operation': 'mine~' })
  t.like(refused.json.error, { code: 'BAD_PARAM', written: 'no' })
})

test('a repeated write counts once, and its refusal says when the key has forgotten it', async (t) => {
  const server = await TestServer.during(t)
  let { etag } = (await server.put(KEY, '0', CREATE)).headers
  const named = { 'if-match': etag!, 'rotunda-operation': 'first~' }
  ;({ etag } = (await server.put(KEY, '1', named)).headers)
  t.like(await server.put(KEY, '1', named), { status: 204, headers: { etag } })
  for (let write = 0; write < limits.atomicNames; write++) await server.send('POST', `${KEY}?increment=1`)
  t.like((await server.put(KEY, '1', named)).json.error, { code: 'CONDITION_FAILED', forgotten: true })
})

test('an increment answers with the sum, and only the first one sets the expiry', async (t) => {
  const server = await TestServer.during(t)
  const add = (query: string) => server.send('POST', `${KEY}?increment=${query}`)
  const first = await add('5&ttl=60')
  t.like(first, { status: 200, text: '5', headers: { 'content-type': 'application/json' } })
  t.like(await add('-7&ttl=600'), {
    text: '-2',
    headers: { 'rotunda-expires': first.headers['rotunda-expires'] },
  })
  t.is((await add(`${Number.MIN_SAFE_INTEGER}`)).status, 409)
  const { text, headers } = await server.get(KEY)
  t.is(text, '-2')
  await server.put(KEY, '"text"', { 'if-match': headers.etag! })
  t.like((await add('1')).json.error, { code: 'WRONG_TYPE' })
})

test('a request that is wrong is refused before it reaches the database', async (t) => {
  const server = await TestServer.during(t)
  const match = { 'if-match': '"1"' }
  const cases: [code: string, method: string, query: string, headers?: Record<string, string>][] = [
    ['CONDITION_REQUIRED', 'PUT', ''],
    ['CONDITION_REQUIRED', 'DELETE', ''],
    ['BAD_PARAM', 'GET', '?r=1'],
    ['BAD_PARAM', 'GET', '', match],
    ['BAD_PARAM', 'GET', '', { 'rotunda-context': 'x' }],
    ...['?w=1', '?replace=true', '?ttl=0', '?ttl=1&expiresAt=2099-01-31T12:00:00Z'].map(
      (query): (typeof cases)[0] => ['BAD_PARAM', 'PUT', query, CREATE],
    ),
    ...['*', '1', 'W/"1"', '"1", "2"', '"01"', '"9007199254740992"'].map((tag): (typeof cases)[0] => [
      'BAD_PARAM',
      'PUT',
      '',
      { 'if-match': tag },
    ]),
    ['BAD_PARAM', 'PUT', '', { 'if-none-match': '"1"' }],
    ['BAD_PARAM', 'PUT', '', { ...match, ...CREATE }],
    ['BAD_PARAM', 'PUT', '', { ...CREATE, 'rotunda-context': 'x' }],
    ['BAD_PARAM', 'DELETE', '', CREATE],
    ...['', '?increment=', '?increment=1.5', '?increment=9007199254740992'].map(
      (query): (typeof cases)[0] => ['BAD_PARAM', 'POST', query],
    ),
    ['BAD_PARAM', 'POST', '?increment=1', match],
    ['BAD_PARAM', 'POST', '?increment=1', { 'rotunda-operation': 'once' }],
    ['FORBIDDEN', 'POST', '?increment=1', { origin: 'https://elsewhere.example' }],
    ['METHOD_NOT_ALLOWED', 'PATCH', '?ttl=1'],
  ]
  for (const [code, method, query, headers = {}] of cases) {
    const { json } = await server.send(method, KEY + query, {
      headers,
      ...(method === 'PUT' && { body: 'v' }),
    })
    t.is(json.error.code, code, `${method} ${query} ${JSON.stringify(headers)}`)
  }
  t.is((await server.put('/v1/atomic/names/', 'v', CREATE)).json.error.code, 'BAD_KEY')
  t.deepEqual(server.database.seen, [])
})

test('values and bucket names are taken up to their limits', async (t) => {
  const server = await TestServer.during(t)
  const socket = await socketOf(t, server)
  for (const more of [0, 1]) {
    const value = 'v'.repeat(limits.atomicValueBytes + more)
    const bucket = 'b'.repeat(limits.atomicBucketBytes + more)
    t.is((await server.put(`${KEY}${more}`, value, CREATE)).status, more ? 413 : 201)
    t.is((await server.put(`/v1/atomic/${bucket}/k`, 'v', CREATE)).status, more ? 400 : 201)
    t.is((await server.get(`/v1/explain/${bucket}/k?atomic=true`)).status, more ? 400 : 200)
    const create = { op: 'atomic.create', bucket: 'b', key: `${more}`, value: base64(value) }
    t.is((await socket.ask(create)).code, more ? 'TOO_LARGE' : undefined)
    t.is((await socket.ask({ op: 'list', bucket, atomic: true })).code, more ? 'BAD_KEY' : undefined)
  }
  const small = await TestServer.during(t, { valueBytes: 4 })
  t.is((await small.put(KEY, '12345', CREATE)).status, 413)
})

test('a write that the cluster could not finish says whether it may take effect', async (t) => {
  const server = await TestServer.during(t)
  const socket = await socketOf(t, server)
  for (const code of ['QUORUM_UNMET', 'TIMEOUT'] as const)
    for (const written of ['no', 'maybe']) {
      server.database.failing = { status: 'error', code, ...(written === 'no' && { begun: false }) }
      t.like((await server.put(KEY, 'v', CREATE)).json.error, { code, written })
      t.like((await server.send('POST', `${KEY}?increment=1`)).json.error, { code, written })
      t.like(await socket.ask({ op: 'atomic.delete', bucket: 'b', key: 'k', version: 1 }), { code, written })
      t.like((await server.get(KEY)).json.error, { code, written: undefined })
    }
})

test('each request has an op over WebSocket', async (t) => {
  const server = await TestServer.during(t)
  const socket = await socketOf(t, server)
  const ask = (op: string, fields = {}) =>
    socket.ask({ op: `atomic.${op}`, bucket: 'b', key: 'k', ...fields })
  t.like(await ask('get'), { status: 'missing' })
  const { version, status } = await ask('create', { value: base64('1'), contentType: 'text/plain' })
  t.is(status, 'written')
  t.like(await ask('get'), { status: 'value', version, value: base64('1'), contentType: 'text/plain' })
  t.like(await ask('create', { value: '' }), {
    code: 'CONDITION_FAILED',
    written: 'no',
    version,
    value: base64('1'),
  })
  t.like(await ask('replace', { value: '' }), { code: 'CONDITION_REQUIRED', written: 'no' })
  t.like(await ask('delete'), { code: 'CONDITION_REQUIRED' })
  for (const wrong of [
    { version: 0 },
    { version, w: 1 },
    { version, context: 'x' },
    { version, replace: true },
  ])
    t.like(await ask('replace', { value: '', ...wrong }), { code: 'BAD_PARAM' })
  t.like(await ask('replace', { value: base64('40'), version }), { status: 'written' })
  const counted = await ask('increment', { increment: 2 })
  t.is(counted.count, 42)
  t.like(await socket.ask({ op: 'list', bucket: 'b', atomic: true }), { keys: ['k'] })
  t.like(await ask('delete', { version: counted.version }), { status: 'written' })
  t.regex((await server.get('/metrics')).text, /operation="atomic_put",status="412"/)
})

test('no plain request reaches an atomic bucket by its stored name', async (t) => {
  const server = await TestServer.during(t)
  const socket = await socketOf(t, server)
  const stored = Buffer.from(atomicBucket(Buffer.from('names'))).toString('base64url')
  const requests = [
    ...['GET', 'PUT', 'DELETE'].map((method) => [method, `/v1/kv64/${stored}/aw`]),
    ['PATCH', `/v1/kv64/${stored}/aw?ttl=1`],
    ['GET', `/v1/kv64/${stored}`],
    ['POST', `/v1/buckets64/${stored}/clear`],
    ['PUT', '/v1/buckets/%FF%C0atom%FE%01names'],
  ]
  for (const [method, path] of requests)
    t.is((await server.send(method!, path!)).json.error.code, 'BAD_KEY', `${method} ${path}`)
  t.is((await server.get(`/v1/kv64/${stored}`, { accept: 'text/event-stream' })).status, 400)
  const key = 'k'
  const ops = {
    get: { key },
    put: { key, value: '' },
    delete: { key },
    touch: { key, ttl: 1 },
    change: { key, set: { a: 1 } },
    list: {},
    clear: {},
    watch: {},
  }
  for (const [op, fields] of Object.entries(ops))
    t.like(await socket.ask({ op, bucket64: stored, ...fields }), { code: 'BAD_KEY' }, op)
  t.deepEqual(server.database.seen, [])
  t.regex((await server.put('/v1/kv/b/k', 'v', { 'if-match': '"1"' })).json.error.message, /\/v1\/atomic/)
})

test('listings and explanations keep atomic and plain keys apart', async (t) => {
  const server = await TestServer.during(t)
  const { headers } = await server.put(KEY, 'v', CREATE)
  for (const name of ['names/bob', 'locks/job']) await server.put(`/v1/atomic/${name}`, 'v', CREATE)
  await server.put('/v1/kv/names/carol', 'v')
  t.deepEqual((await server.get('/v1/kv/names')).json.keys, ['carol'])
  const page = (await server.get('/v1/atomic/names?limit=1')).json
  t.deepEqual(page.keys, ['alice'])
  const { previous, ...rest } = (await server.get(`/v1/atomic/names?cursor=${page.cursor}`)).json
  t.deepEqual([rest, typeof previous], [{ keys: ['bob'], cursor: null }, 'string'])
  t.deepEqual((await server.get('/v1/buckets')).json, { buckets: ['names'], cursor: null })
  const buckets = (await server.get('/v1/buckets?atomic=true&limit=1')).json
  t.deepEqual(buckets.buckets, ['locks'])
  t.deepEqual((await server.get(`/v1/buckets?atomic=true&cursor=${buckets.cursor}`)).json.buckets, ['names'])
  const explained = (await server.get('/v1/explain/names/alice?atomic=true')).json
  t.is(explained.bucket, 'names')
  t.is(explained.replicas[0].atomic.version, versionIn(headers.etag))
  t.like((await server.get('/v1/explain/names/alice')).json.replicas[0], {
    answer: 'missing',
    atomic: undefined,
  })
})

test('scopes apply by bucket name, and a token that may only write sees no value', async (t) => {
  const server = await TestServer.during(t, { requireAuth: true })
  const tokenOf = (name: string) => `rotunda_${name.padEnd(43, '0')}`
  const as = (name: string) => ({ authorization: `Bearer ${tokenOf(name)}` })
  const scopes: Record<string, Grant[]> = {
    writer: [{ scope: 'write', prefix: '' }],
    reader: [{ scope: 'read', prefix: 'names', exact: true }],
  }
  server.database.tokenBook = new TokenSet(
    Object.entries(scopes).map(([name, grants]) => ({
      hash: hashOf(tokenOf(name)),
      name,
      madeMs: 1,
      endsMs: 0,
      revoked: false,
      grants,
    })),
  )
  const { headers } = await server.put(KEY, 'secret', { ...CREATE, ...as('writer') })
  await server.put('/v1/atomic/locks/job', 'v', { ...CREATE, ...as('writer') })
  const hidden = {
    code: 'CONDITION_FAILED',
    version: versionIn(headers.etag),
    value: undefined,
    meta: undefined,
  }
  t.like((await server.put(KEY, 'v', { ...CREATE, ...as('writer') })).json.error, hidden)
  const socket = await socketOf(t, server, as('writer'))
  t.like(await socket.ask({ op: 'atomic.create', bucket: 'names', key: 'alice', value: '' }), hidden)
  t.is((await server.send('POST', `${KEY}?increment=0`, { headers: as('writer') })).status, 403)
  t.is((await server.get(KEY, as('reader'))).text, 'secret')
  t.is((await server.get('/v1/atomic/locks/job', as('reader'))).status, 403)
  t.deepEqual((await server.get('/v1/buckets?atomic=true', as('reader'))).json.buckets, ['names'])

  // A watch checks its scope again before each event.
  const events = [{ type: 'restart' }]
  server.database.watch = () => ({ status: 'ok', next: () => events.shift(), close() {} }) as never
  const reading = await socketOf(t, server, as('reader'))
  t.like(await reading.ask({ op: 'watch', bucket: 'names', atomic: true }), { status: 'restart' })
  t.like(await reading.ask({ op: 'watch', bucket: 'locks', atomic: true }), { code: 'FORBIDDEN' })
})

test('an allowed page may send conditions and read the version', async (t) => {
  const origin = 'https://shop.example'
  const server = await TestServer.during(t, { allowedOrigins: [origin] })
  const asked = {
    origin,
    'access-control-request-method': 'PUT',
    'access-control-request-headers': 'if-match',
  }
  const { headers } = await server.send('OPTIONS', KEY, { headers: asked })
  t.like(headers, { 'access-control-allow-origin': origin, 'access-control-allow-headers': 'if-match' })
  t.is(headers['access-control-allow-methods'], 'GET, HEAD, PUT, DELETE, POST')
  const counted = await server.send('POST', `${KEY}?increment=1`, { headers: { origin } })
  t.is(counted.status, 200)
  t.regex(`${counted.headers['access-control-expose-headers']}`, /ETag/)
})

test('an unconditional write sets, deletes or takes whichever version the key has', async (t) => {
  const server = await TestServer.during(t)
  const any = `${KEY}?unconditional=true`
  t.like(await server.delete(any), { status: 204, headers: { etag: undefined } })
  t.like(await server.delete(`${any}&return=body`), { status: 404 })
  t.is((await server.put(any, 'one')).status, 204)
  const { status, headers } = await server.put(`${any}&ttl=60`, 'two', { 'content-type': 'text/plain' })
  t.is(status, 204)
  const named = { 'rotunda-operation': 'first' }
  t.like(await server.delete(`${any}&return=body`, named), {
    status: 200,
    text: 'two',
    headers: {
      etag: headers.etag,
      'rotunda-expires': headers['rotunda-expires'],
      'content-type': 'text/plain',
    },
  })
  const { etag } = (await server.put(any, 'three')).headers
  t.like((await server.delete(`${any}&return=body`, named)).json.error, { code: 'REPEAT_TOO_LATE' })
  for (const refused of [
    await server.put(any, 'x', CREATE),
    await server.delete(any, { 'if-match': etag! }),
    await server.delete(`${KEY}?return=body`, { 'if-match': etag! }),
  ])
    t.like(refused.json.error, { code: 'BAD_PARAM', written: 'no' })
  t.is((await server.put(`${KEY}?unconditional=false`, 'x')).status, 428)
  t.like(await server.get(KEY), { text: 'three' })
  t.true(versionIn((await server.delete(any)).headers.etag) > versionIn(etag))
})
