/** A caller takes all connections, or all memory for requests. Others, probes and operators must still be served. */
import { setTimeout as sleep } from 'node:timers/promises'
import test, { type ExecutionContext } from 'ava'
import * as fc from 'fast-check'
import { connect } from '../../../src/client/node.js'
import { TokenSet } from '../../../src/protocol/tokens/tokens.js'
import { type Caller, hashOf } from '../../../src/server/access.js'
import { ConnectionCensus } from '../../../src/server/connection-census.js'
import { MemoryDatabase } from '../../support/model/memory-database.js'
import { packed, type Said, SocketClient } from '../../support/model/socket-client.js'
import { statusOf, TestServer } from '../../support/model/test-server.js'
import { until } from '../../support/processes/until.js'

/** Four more are spare. */
const REGULAR = 60
const GET = { op: 'get', bucket: 'b', key: 'k' }
const tokenOf = (name: string) => (name.startsWith('rotunda') ? name : `rotunda_${name.padEnd(43, '0')}`)
const by = (name: string) => ({ authorization: `Bearer ${tokenOf(name)}` })
const closedOf = (clients: SocketClient[]) => clients.filter(({ closed }) => closed !== undefined)

/** The clock stands still, so connections become idle only by `pass`. */
async function start(t: ExecutionContext) {
  const database = new MemoryDatabase()
  const grants = [{ scope: 'admin', prefix: '' }] as const
  const records = ['leaky', 'shop'].map((name) => ({
    hash: hashOf(tokenOf(name)),
    name,
    madeMs: 1,
    endsMs: 0,
    revoked: false,
    grants,
  }))
  const watch = () => ({ status: 'ok', next() {}, close() {} })
  Object.assign(database, { tokenBook: new TokenSet(records), watch })
  let nowMs = 0
  const clock = { monotonicMs: () => nowMs, wallMs: Date.now }
  const server = await TestServer.during(
    t,
    { clock, requireAuth: true, bounds: { clientConnections: 64 } },
    database,
  )
  const open = async (name: string, count: number, ...requests: Said[]) => {
    const clients: SocketClient[] = []
    while (clients.length < count) {
      const client = await SocketClient.open(server.port, 'rotunda.v1')
      client.send(
        { id: 100, op: 'auth', token: tokenOf(name) },
        ...requests.map((one) => ({ id: 101, ...one })),
      )
      await client.until(() => client.received.length > 1)
      clients.push(client)
      nowMs++
    }
    return clients
  }
  return { server, database, open, pass: (ms: number) => (nowMs += ms) }
}

test('the longest idle WebSocket of the caller that has most makes room, although it pings', async (t) => {
  const { database, open, pass } = await start(t)
  const older = await open('shop', 10)
  const leaked = await open('leaky', REGULAR - 11)
  pass(2_000)
  await leaked[0]!.ask(GET)
  await leaked[1]!.ask({ op: 'ping' })
  const [next] = await open('leaky', 1)
  // Only after these words does a released client repeat an increment that crossed the close frame.
  t.deepEqual(await leaked[1]!.untilClosed(), { code: 1001, reason: 'this node is stopping' })
  t.not((await next!.ask(GET)).status, 'error')
  t.is(closedOf([...older, ...leaked]).length, 1)
  t.is(database.heaviest.get('connections')?.caller, 'token leaky at 127.0.0.1')
})

test('an evicted client is told why, and connects again for its next call', async (t) => {
  const { server, open, pass } = await start(t)
  const reasons: string[] = []
  const db = await connect(`http://127.0.0.1:${server.port}`, {
    token: tokenOf('leaky'),
    direct: false,
    timeoutMs: 60_000,
    onEvent: (event) => event.type === 'disconnected' && reasons.push(event.reason),
  })
  t.teardown(() => db.close())
  await db.bucket('b').set('k', 1)
  pass(1)
  await open('leaky', REGULAR - 2)
  pass(2_000)
  await open('shop', 1)
  await until('it is evicted', () => reasons.some((reason) => reason.includes('too many connections')))
  t.is((await db.bucket('b').get('k')).value, 1)
})

for (const [what, request, evicted] of [
  ['watch', { ...GET, op: 'watch' }, 1],
  ['wait for writes', { ...GET, op: 'put', value: Buffer.of(1) }, 0],
] as const)
  test(`if all connections ${what}, their caller is refused, and others get in`, async (t) => {
    const { server, database, open, pass } = await start(t)
    database.paused = true
    const leaked = await open('leaky', REGULAR, request)
    // Until then the last one counts as it came, without a token.
    await sleep(300)
    pass(2_000)
    t.like((await open('leaky', 1))[0]!.closed, { code: 1013 })
    t.truthy((await SocketClient.open(server.port, undefined, by('leaky'))).closed)
    t.regex(
      (await server.get('/v1/kv/b/k', by('leaky'))).json.error.message,
      /no room for another connection/,
    )
    t.is((await server.get('/health/live')).status, 200)
    t.is((await server.get('/v1/cluster', by('leaky'))).status, 200)
    await open('unknown', 1)
    t.is(closedOf(leaked).length, 0)
    const [other] = await open('shop', 1)
    t.is((await other!.ask({ op: 'ping' })).status, 'pong')
    await until('room is made', () => closedOf(leaked).length >= evicted)
    t.is(closedOf(leaked).length, evicted)
  })

for (const servers of [1, 25, 40])
  test(`browsers never take the place of their server, which has ${servers} connections`, async (t) => {
    const { database, open, pass } = await start(t)
    const watch = { ...GET, op: 'watch' }
    // Those of a program with over half of all places are closed while they are idle, as leaked ones are.
    const own = await open('shop', servers, ...(servers > REGULAR / 2 ? [watch] : []))
    const [tokens, browsers] = [[] as string[], [] as SocketClient[]]
    const allow = [{ bucket: 'b', key: 'k' }]
    for (let user = 0; user < REGULAR + 10; user++)
      tokens.push((await own[0]!.ask({ op: 'narrow', subject: `user${user}`, allow })).token)
    pass(2_000)
    for (const token of tokens) browsers.push(...(await open(token, 1, watch)))
    await sleep(300)
    t.deepEqual(
      browsers.map(({ closed }) => closed?.code),
      browsers.map((_, at) => (at < REGULAR - servers ? undefined : 1013)),
    )
    own.push(...(await open('shop', 5, GET)))
    t.deepEqual(closedOf(own), [])
    await until('browsers make room', () => closedOf(browsers).length === servers + 15)
    if (servers === 1)
      t.like(database.heaviest.get('connections'), { caller: 'token shop', subjects: REGULAR - 6 })
  })

test('leaked event streams and silent connections leave room for a probe and another caller', async (t) => {
  const { server } = await start(t)
  for (let count = 0; count < REGULAR; count++) {
    const stream = await server.connect()
    stream.write(
      `GET /v1/kv/b/k HTTP/1.1\r\nHost: localhost\r\nAccept: text/event-stream\r\nAuthorization: ${by('leaky').authorization}\r\n\r\n`,
    )
    t.is(statusOf(await stream.until((text) => text !== '')), 200)
  }
  for (let count = 0; count < 10; count++) await server.connect()
  t.is((await server.get('/health/live')).status, 200)
  t.is((await server.get('/v1/kv/b/k', by('shop'))).status, 404)
})

test('the census levels tokens first, and the hosts of a token within it', (t) => {
  const names = ['b/1', 'b/1', 'a/2', 'a/1', 'a/1', 'a/1', 'a/1', 'c/1']
  const all = names.map((name, usedMs) => ({
    name,
    usedMs,
    caller: { hash: name[0] } as Caller,
    from: name[2],
  }))
  const census = new ConnectionCensus(all, 1)
  const order = all.map(() => census.takeIdle(() => true))
  t.deepEqual(order.slice(0, 3), all.slice(3, 6))
  t.false(order.includes(all[7]), 'a caller with few keeps them beside one with over half')
})

test('in any crowd a program takes the place of its subjects, they never take its, and nobody takes one back', async (t) => {
  const holder = fc
    .tuple(
      fc.constantFrom('a', 'a', 'b'),
      fc.constantFrom(undefined, '', 'x', 'y'),
      fc.constantFrom('1', '2'),
    )
    .map(([hash, subject, from]) => {
      return {
        caller: { hash, narrow: subject === undefined ? undefined : { subject } } as Caller,
        from,
        usedMs: 0,
      }
    })
  type One = { readonly caller: Caller }
  const isSubjectOf = (one: One, other: One) =>
    one.caller.hash === other.caller.hash &&
    one.caller.narrow !== undefined &&
    other.caller.narrow === undefined
  const property = fc.property(fc.array(holder, { maxLength: 30, size: 'max' }), holder, (all, heir) => {
    const taken = new ConnectionCensus(all, 1).takeFor(heir, () => true)
    if (typeof taken !== 'object') return !all.some((one) => isSubjectOf(one, heir))
    const after = all.with(all.indexOf(taken), heir)
    const back = new ConnectionCensus(after, 1).takeFor(taken, (one) => one === heir)
    return !isSubjectOf(heir, taken) && back !== heir
  })
  await t.notThrowsAsync(fc.assert(property, { numRuns: 1_000 }))
})

test('values of WebSocket requests count against the bytes in flight until they are answered', async (t) => {
  const server = await TestServer.during(t, { bounds: { requestBytesInFlight: 1_500 } })
  const client = await SocketClient.open(server.port, 'rotunda.v1')
  const put = { ...GET, op: 'put', value: Buffer.alloc(1_000) }
  server.database.paused = true
  const first = client.ask(put)
  t.like(await client.ask(put), { code: 'OVERLOADED', written: 'no' })
  server.database.resume()
  t.like([await first, await client.ask(put)], [{ status: 'written' }, { status: 'written' }])
})

test('when unfinished frames fill their budget, the oldest loses its connection', async (t) => {
  const server = await TestServer.during(t, { bounds: { requestBytesInFlight: 500_000 } })
  const frame = packed({ ...GET, id: 7, op: 'put', value: Buffer.alloc(100_000) })
  const clients: SocketClient[] = []
  for (const length of [0, -1, -1, -1]) {
    const client = await SocketClient.open(server.port, 'rotunda.v1')
    if (length !== 0) client.socket.send(frame.subarray(0, length), { fin: false })
    await new Promise((resolve) =>
      client.socket.on('pong', (data) => data.length > 0 && resolve(0)).ping('x'),
    )
    clients.push(client)
  }
  t.like(await clients[1]!.untilClosed(), { code: 1013 })
  clients[2]!.socket.send(frame.subarray(-1))
  t.is((await clients[2]!.answerTo(7)).status, 'written')
  t.is(closedOf(clients).length, 1)
})
