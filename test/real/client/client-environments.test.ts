/** The client in real programs and networks: odd arguments, long computations, NATs, proxies and gateways. */
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import test, { type ExecutionContext } from 'ava'
import { type ClientEvent, connect, open, union } from '../../../src/client/node.js'
import { nodePlatform } from '../../../src/client/node-platform.js'
import type { Platform, PlatformSocket } from '../../../src/client/platform.js'
import { RETRYABLE } from '../../../src/client/reply-meaning.js'
import { ERRORS } from '../../../src/common/errors.js'
import { TcpProxy } from '../../support/model/tcp-proxy.js'
import { TestServer } from '../../support/model/test-server.js'
import { connected, manualClock, opened, openedOn, rejection, until, urlOf } from './client-world.js'

/** A client on a manual clock that reaches one node through each of some proxies. */
async function behindProxies(
  t: ExecutionContext,
  count: number,
  transport: 'http' | 'websocket' = 'websocket',
) {
  const server = await TestServer.during(t)
  const proxies = await Promise.all(Array.from({ length: count }, () => TcpProxy.to(server.port)))
  const clock = manualClock()
  const sockets: PlatformSocket[] = []
  const events: ClientEvent[] = []
  let fetches = 0
  const platform: Partial<Platform> = {
    ...clock,
    openSocket: (url, protocol) => sockets[sockets.push(nodePlatform.openSocket(url, protocol)) - 1]!,
    fetch(url, request) {
      fetches++
      return fetch(url, request)
    },
  }
  const options = {
    direct: false,
    timeoutMs: 5_000,
    transport,
    onEvent: (one: ClientEvent) => events.push(one),
  }
  const bucket = openedOn(
    t,
    platform,
    proxies.map(({ url }) => url),
    options,
  ).bucket('b')
  t.teardown(() => Promise.all(proxies.map((proxy) => proxy.close())))
  const told = (type: string): number => events.filter((one) => one.type === type).length
  const warm = async (): Promise<void> => {
    await bucket.get('k')
    await until(() => told('connected') === sockets.length)
  }
  return { server, proxies, clock, sockets, bucket, told, warm, dialled: () => sockets.length + fetches }
}

test('the client retries the errors that the table calls retryable', (t) => {
  t.deepEqual(
    // The client never asks whether a member may stop.
    [...RETRYABLE, 'NOT_OK_TO_STOP'].sort(),
    Object.entries(ERRORS)
      .flatMap(([code, { retry }]) => (retry ? code : []))
      .sort(),
  )
})

for (const transport of ['websocket', 'http', 'in-process'] as const) {
  test(`${transport}: odd arguments are refused, and take no slot`, async (t) => {
    const { server, db } = await opened(t, { transport, maxPending: 1 })
    const bucket = db.bucket('b')
    for (const odd of [42, true, undefined, null, {}, ['a'], Number.NaN, 1n] as never[])
      for (const call of [
        () => bucket.get(odd),
        () => bucket.getMany([odd]),
        () => bucket.set(odd, 1),
        () => bucket.update(odd, () => 1),
        () => bucket.delete(odd),
        () => db.bucket(odd).get('k'),
      ])
        t.is((await rejection(call())).code, 'BAD_KEY')
    for (const call of [
      () => bucket.get('k', { signal: new AbortController() as never }),
      () => bucket.keys({ prefix: 5 as never }).next(),
      () => bucket.set('k', 1, 60 as never),
      () => bucket.update('k', 1 as never),
      () => bucket.getMany('k' as never),
    ])
      t.is((await rejection(call())).code, 'BAD_PARAM')
    t.deepEqual(server.database.seen, [])
    t.false((await bucket.get('k')).found)
  })
}

test('a call that throws on its way out gives its slot back', async (t) => {
  const server = await TestServer.during(t)
  const openSocket = (): never => {
    throw new Error('no sockets here')
  }
  const db = openedOn(t, { openSocket }, urlOf(server), { maxPending: 1 })
  for (const key of 'ab') t.is((await rejection(db.bucket('b').get(key))).message, 'no sockets here')
})

test('what is no URL, a near miss of an option and a path for a certificate are refused at once', async (t) => {
  const { server, db } = await opened(t)
  for (const url of [undefined, null, 7400, '7400', true, {}, [undefined], 'http://undefined:7400'])
    t.throws(() => open(url as never), { instanceOf: TypeError, message: /is not the URL of a node/ })
  await t.throwsAsync(connect(urlOf(server), { timeout: 5 } as never), { message: /did you mean timeoutMs/ })
  await t.throwsAsync(connect(urlOf(server), { zones: 'a' } as never), { message: /did you mean zone/ })
  t.throws(() => open(urlOf(server), { transport: 'https' as never }), { message: /'websocket' or 'http'/ })
  t.throws(() => open(urlOf(server), { tls: { ca: ['certs/ca.pem'] } }), {
    message: /tls.ca takes the content/,
  })
  t.throws(() => db.bucket('b', { mrege: union } as never), { message: /did you mean merge/ })
  t.throws(() => db.bucket('b', { ttlMs: 5 } as never), { message: /each write/ })
  const bucket = db.bucket('b')
  for (const name of ['ttl', 'TTL', 'ttl_ms', 'ttlSeconds', 'EX', 'expiresIn', 'expires', 'expiresAt'])
    await t.throwsAsync(bucket.set('k', 1, { [name]: 5 }), {
      message: `there is no option ${name}; did you mean ttlMs?`,
    })
  t.deepEqual(server.database.seen, [])
  await bucket.set('k', 1, { ttl: undefined } as never)
  await bucket.put('k', 2, { ...(await bucket.get('k')), expiresAt: new Date() } as never)
  t.is((await bucket.get('k')).value, 2)
})

for (const transport of ['websocket', 'http'] as const) {
  test(`${transport}: an answer that came while the program computed beats the time limit`, async (t) => {
    const { server, clock, bucket, warm } = await behindProxies(t, 1, transport)
    await warm()
    server.database.paused = true
    const calls = Promise.all([bucket.set('k', 1), bucket.get('other')])
    await until(() => server.database.waiting === 2)
    server.database.resume()
    clock.pass(6_000)
    await t.notThrowsAsync(calls)
  })

  test(`${transport}: a second connection races one to a dead backend`, async (t) => {
    const { proxies, clock, bucket, dialled, told } = await behindProxies(t, 1, transport)
    proxies[0]!.deadEnds = 1
    const read = bucket.get('k')
    await until(() => proxies[0]!.connections === 1)
    t.true((await clock.passUntil(() => dialled() === 2)) <= 1_100)
    t.false((await read).found)
    t.is(told('disconnected'), 0)
  })
}

test('connections that a NAT has forgotten cost a write one wait, not one each', async (t) => {
  const { proxies, clock, bucket, warm, dialled, told } = await behindProxies(t, 3)
  await warm()
  for (const proxy of proxies) proxy.forget()
  const written = bucket.set('k', 1)
  await clock.passUntil(() => dialled() > 3)
  await until(() => told('connected') === dialled())
  await clock.passUntil(() => told('disconnected') > 0)
  await written
  t.true(clock.monotonicMs() <= 1_500)
})

test('an idle link is kept alive; after a freeze, a write waits for a link that answers', async (t) => {
  const { proxies, clock, bucket, warm, dialled, told } = await behindProxies(t, 1)
  const proxy = proxies[0]!
  await warm()
  const { passed } = proxy
  clock.pass(20_000)
  await until(() => proxy.passed > passed)
  await bucket.get('k')
  proxy.forget()
  clock.pass(600_000)
  const written = bucket.set('k', 1, { timeoutMs: 500 })
  await clock.passUntil(() => dialled() === 2)
  // On a clock that stands still, a write that waits for a timer would never end.
  const ticking = setInterval(() => clock.pass(500), 20_000)
  t.teardown(() => clearInterval(ticking))
  await written
  t.is(told('retried'), 0)
})

for (const closer of ['node', 'proxy'])
  test(`a write left unanswered by the 1001 of a ${closer}`, async (t) => {
    const { server, clock, sockets, bucket, warm, told } = await behindProxies(t, 1)
    await warm()
    let isSent = false
    sockets[0]!.send = () => {
      isSent = true
    }
    const failed = rejection(bucket.set('k', 1))
    await until(() => isSent)
    if (closer === 'node') await server.close(60_000)
    else sockets[0]!.closed(1001, 'proxy restarting')
    await until(() => told('disconnected') > 0)
    clock.pass(5_000)
    t.is((await failed).isIndeterminate, closer === 'proxy')
  })

for (const [status, body] of [
  [404, 'default backend - 404'],
  [404, '{"error":{"code":"NOT_FOUND","message":"no route"}}'],
  [200, '<h1>Sign in</h1>'],
  [200, '{"keys":[]}'],
  [204, ''],
] as const)
  test(`http: a gateway's ${status} ${body} is no answer of a node`, async (t) => {
    const gateway = createServer((_, response) => response.writeHead(status).end(body)).listen(0, '127.0.0.1')
    await once(gateway, 'listening')
    t.teardown(() => gateway.close().closeAllConnections())
    // The clock stands still, and the time limit is too short for a pause: each call ends with its first answer.
    const db = openedOn(t, manualClock(), urlOf(gateway.address() as AddressInfo), {
      transport: 'http',
      timeoutMs: 1,
    })
    const bucket = db.bucket('b', { codec: 'text' })
    const reads = [
      bucket.get('k'),
      bucket.keys().next(),
      bucket.update('u', () => t.fail()),
      db.call({ op: 'ping' }, false, db.deadline({})),
    ]
    const writes = [bucket.set('s', ''), bucket.delete('d'), bucket.touch('t', { ttlMs: 5 }), bucket.clear()]
    for (const [index, error] of (await Promise.all([...reads, ...writes].map(rejection))).entries()) {
      const isWrite = index >= reads.length
      const outcome = isWrite ? '; the write may or may not have happened' : ''
      t.is(error.message, `HTTP ${status} from a server that is not a Rotunda node${outcome}`)
      t.is(error.isIndeterminate, isWrite)
    }
  })

test('http: nodes mark their answers, and a write whose answer lacks the mark fails', async (t) => {
  const server = await TestServer.during(t)
  const clock = manualClock()
  const options = { transport: 'http', timeoutMs: 60_000 } as const
  const unmarked: Platform['fetch'] = async (url, request) => {
    const { body, status, headers } = await fetch(url, request)
    t.is(headers.get('Rotunda-Api'), '1')
    // The time runs out only once the answer is here.
    clock.pass(options.timeoutMs)
    return new Response(body, { status, headers: [...headers].filter(([name]) => name !== 'rotunda-api') })
  }
  const error = await rejection(
    openedOn(t, { ...clock, fetch: unmarked }, urlOf(server), options)
      .bucket('b')
      .set('k', 1),
  )
  t.true(error.isIndeterminate)
  t.regex(error.attempts[0]!.reason, /HTTP 204 from a server that is not a Rotunda node/)
  const astray = openedOn(t, {}, `${urlOf(server)}/prefix`, { transport: 'http' })
  t.regex((await rejection(astray.bucket('b').get('k'))).message, /at this path/)
})

test('etag is the same by every way, and changes with every write', async (t) => {
  const { server, db } = await opened(t)
  const bucket = db.bucket<number[]>('b', { merge: union })
  const byHttp = (await connected(t, urlOf(server), { transport: 'http' })).bucket('b')
  const etags = new Set<unknown>()
  for (const write of [
    () => bucket.set('k', [1]),
    () => bucket.set('k', [1]),
    () => bucket.put('k', [2], { context: null }),
  ]) {
    await write()
    const { etag } = await bucket.get('k')
    t.is((await byHttp.versions('k')).etag, etag)
    etags.add(etag)
  }
  t.is(etags.size, 3)
})

test('Cloudflare Workers: no random values at load, no cache option, no waiting for another request', async (t) => {
  const server = await TestServer.during(t)
  let isLoading = true
  const worker: Partial<Platform> = {
    isolatesRequests: true,
    random: () => (isLoading ? t.fail('random values in global scope') : Math.random()),
    fetch(url, request) {
      if ('cache' in request)
        throw new Error("The 'cache' field on 'RequestInitializerDict' is not implemented.")
      return fetch(url, request)
    },
  }
  const bucket = openedOn(t, worker, urlOf(server), { transport: 'http' }).bucket('b')
  isLoading = false
  const aborter = new AbortController()
  const stuck = rejection(bucket.update('k', () => new Promise(() => {}), { signal: aborter.signal }))
  await bucket.set('k', 1)
  aborter.abort()
  t.is((await stuck).name, 'AbortError')
})
