/** Every failed write has `written`, and its sentence and the client's `isIndeterminate` say the same. */
import test, { type ExecutionContext } from 'ava'
import { RotundaError } from '../../../src/client/errors.js'
import { connect } from '../../../src/client/node.js'
import { ERRORS, type ErrorCode, type Failure } from '../../../src/common/errors.js'
import { OPERATION_NAMES, OPERATIONS, type OperationEntry } from '../../../src/common/operations.js'
import { ROUTES } from '../../../src/server/http/routes/index.js'
import { SocketClient } from '../../support/model/socket-client.js'
import { type Sent, TestServer } from '../../support/model/test-server.js'

const JSON_TYPE = { 'content-type': 'application/json' }
const VALUE = { bucket: 'b', key: 'k', value: 'dg==' }
const KEY = { bucket: 'b', key: 'k' }

/** A valid request of each operation that writes: its target and the rest over HTTP, and its fields. */
const WRITES: Record<string, [target: string, sent: Sent, fields: object]> = {
  put: ['/v1/kv/b/k', { body: 'v' }, VALUE],
  delete: ['/v1/kv/b/k', {}, KEY],
  touch: ['/v1/kv/b/k?ttl=5', {}, { ...KEY, ttl: 5 }],
  change: ['/v1/kv/b/k', { body: '{"set":{"a":1}}', headers: JSON_TYPE }, { ...KEY, set: { a: 1 } }],
  'atomic.create': ['/v1/atomic/b/k', { body: 'v', headers: { 'if-none-match': '*' } }, VALUE],
  'atomic.replace': [
    '/v1/atomic/b/k',
    { body: 'v', headers: { 'if-match': '"5"' } },
    { ...VALUE, version: 5 },
  ],
  'atomic.delete': ['/v1/atomic/b/k', { headers: { 'if-match': '"5"' } }, { ...KEY, version: 5 }],
  'atomic.increment': ['/v1/atomic/b/k?increment=1', { body: '' }, { ...KEY, increment: 1 }],
  transaction: ['/v1/transactions', { body: JSON.stringify({ writes: [VALUE] }) }, { writes: [VALUE] }],
  'lock.acquire': ['/v1/locks/b/k', { body: '' }, KEY],
  'lock.renew': ['/v1/locks/b/k?lease=a', { body: '' }, { ...KEY, lease: 'a' }],
  'lock.release': ['/v1/locks/b/k?lease=a', {}, { ...KEY, lease: 'a' }],
  clear: ['/v1/buckets/b/clear', { body: '' }, { bucket: 'b' }],
  'index.create': ['/v1/buckets/b/indexes/f', { body: '' }, { bucket: 'b', index: 'f' }],
  'index.drop': ['/v1/buckets/b/indexes/f', {}, { bucket: 'b', index: 'f' }],
}

function agrees(t: ExecutionContext, error: Record<string, unknown>, written: string, where: string): void {
  const message = `${error.message}`
  const said = `${where}: ${message}`
  t.is(error.written, written, said)
  if (error.code === 'NOT_FOUND' && written === 'no') return
  t.is(/nothing was|did nothing/i.test(message), written === 'no', said)
  t.is(/\bmay (still|or may not|have been|have succeeded)/.test(message), written === 'maybe', said)
}

/** Unlike `server.send`, it takes answers that the OpenAPI document does not list for the route. */
async function errorAt(server: TestServer, method: string, target: string, { body, headers }: Sent) {
  const init = {
    method,
    body: (body as string | undefined) ?? null,
    headers: { ...headers } as Record<string, string>,
  }
  const answer = await fetch(`http://127.0.0.1:${server.port}${target}`, init)
  return ((await answer.json()) as { error: Record<string, unknown> }).error
}

test('every operation that writes, failing with every code, over HTTP, WebSocket and in the process', async (t) => {
  const server = await TestServer.during(t)
  const socket = await SocketClient.open(server.port)
  const writing = OPERATION_NAMES.filter((name) => OPERATIONS[name].writes)
  t.deepEqual(Object.keys(WRITES).sort(), [...writing].sort())
  const codes = Object.keys(ERRORS) as ErrorCode[]
  const failures = codes.flatMap((code): Failure[] => [
    { status: 'error', code },
    { status: 'error', code, begun: false },
  ])
  for (const op of writing)
    for (const failure of failures) {
      const { code, begun } = failure
      const { method, path }: OperationEntry = OPERATIONS[op]
      const [target, sent, fields] = WRITES[op]!
      // A clear fails here in its listing. Atomic keys always know whether a write has begun.
      const mayBe =
        begun !== false &&
        op !== 'clear' &&
        (ERRORS[code].mayBeWritten || path === 'atomic' || path === 'lock')
      const written = mayBe || code === 'REPEAT_TOO_LATE' ? 'maybe' : 'no'
      server.database.failing = failure
      const local = { op, ...fields, ...('value' in fields && { value: Buffer.from('v') }) }
      const answers = {
        http: await errorAt(server, method, target, sent),
        websocket: await socket.ask({ op, ...fields }),
        embedded: await new Promise<Record<string, unknown>>((done) => server.api.perform(local, done)),
      }
      for (const [transport, error] of Object.entries(answers)) {
        t.is(error.code, code, `${op} by ${transport}: ${error.message}`)
        agrees(t, error, written, `${op} by ${transport}, ${code}`)
      }
    }
})

/** These routes have their credentials in the body. */
const WITH_CODE: Record<string, object> = {
  '/v1/invitations/redeem': { key: '0'.repeat(64), name: 'n' },
  '/v1/rotation/redeem': { name: 'n' },
  '/v1/rotation/advance': { step: 'sign' },
}

test('a write that is refused before its handler has written: no, on every route', async (t) => {
  const open = await TestServer.during(t, { valueBytes: 10 })
  const closed = await TestServer.during(t, { requireAuth: true })
  for (const { method, path } of ROUTES.filter(({ method }) => !/GET|HEAD|OPTIONS/.test(method))) {
    const target = path.replace(/\{\w+\}/g, 'Yg')
    const body = path in WITH_CODE ? JSON.stringify({ code: '0'.repeat(64), ...WITH_CODE[path] }) : ''
    const refusals = {
      UNAUTHENTICATED: await closed.send(method, target, { body }),
      BAD_HOST: await open.send(method, target, { body: '', headers: { host: 'other.example' } }),
      URI_TOO_LONG: await open.send(method, `${target}?${'x'.repeat(20_000)}`, { body: '' }),
    }
    for (const [code, { status, json }] of Object.entries(refusals)) {
      t.is(status, ERRORS[code as ErrorCode].status)
      t.is(json.error.code, code)
      agrees(t, json.error, 'no', `${method} ${path}`)
    }
  }
  agrees(t, (await open.send('PUT', '/v1/kv/b/k', { body: 'x'.repeat(11) })).json.error, 'no', 'too large')
  agrees(t, (await open.send('PUT', '/v1/buckets/b', { body: '{"x":1}' })).json.error, 'no', 'a property')
  t.is((await open.get('/v1/kv/b/k?x=1')).json.error.written, undefined)
})

test('a 412 with forgotten has written: maybe if the write names its operation', async (t) => {
  const server = await TestServer.during(t)
  const socket = await SocketClient.open(server.port)
  server.database.atomic = (_, done) =>
    done({ status: 'ok', result: 'refused', current: undefined, forgotten: true })
  for (const [operation, written] of [
    ['x', 'maybe'],
    [undefined, 'no'],
  ] as const) {
    const headers = { 'if-match': '"5"', ...(operation && { 'rotunda-operation': operation }) }
    agrees(t, (await server.send('DELETE', '/v1/atomic/b/k', { headers })).json.error, written, 'http')
    agrees(t, await socket.ask({ op: 'atomic.delete', ...KEY, version: 5, operation }), written, 'websocket')
  }
})

for (const transport of ['websocket', 'http'] as const)
  test(`the client's error covers all attempts and all keys of a call, by ${transport}`, async (t) => {
    const server = await TestServer.during(t)
    const db = await connect(`http://127.0.0.1:${server.port}`, {
      transport,
      timeoutMs: 60_000,
      direct: false,
    })
    t.teardown(() => db.close())
    const unmet: Failure = { status: 'error', code: 'QUORUM_UNMET' }
    const refused: Failure = { status: 'error', code: 'BAD_CONTEXT' }
    const write = server.database.write.bind(server.database)
    const fails = async (answers: (Failure | undefined)[], call: () => Promise<unknown>, written: string) => {
      server.database.write = (request, done) => {
        const failure = answers.shift()
        if (failure === undefined) write(request, done)
        else done(failure)
      }
      const error = await t.throwsAsync(call, { instanceOf: RotundaError })
      agrees(t, { ...error, message: error.message }, written, transport)
      t.is(error.isIndeterminate, written === 'maybe')
    }
    const bucket = db.bucket<number>('b')
    await fails([{ ...unmet, begun: false }, refused], () => bucket.set('k', 1), 'no')
    await fails([unmet, refused], () => bucket.set('k', 1), 'maybe')
    await fails([refused, refused], () => bucket.deleteMany(['a', 'b']), 'no')
    await fails([undefined, refused], () => bucket.deleteMany(['a', 'b']), 'maybe')

    await bucket.setMany([
      ['a', 1],
      ['b', 2],
    ])
    await fails([undefined, refused, refused], () => bucket.clear(), 'maybe')
    await bucket.set('a', 1)
    server.database.write = (request, done) =>
      `${request.key}` === 'b' ? done(refused) : write(request, done)
    agrees(t, await errorAt(server, 'POST', '/v1/buckets/b/clear', { body: '' }), 'maybe', 'a whole clear')
  })
