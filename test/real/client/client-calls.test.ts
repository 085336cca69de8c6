/** The client's calls and connections: timeouts, failures, retries, tokens and a clean close. */
import { spawn } from 'node:child_process'
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import dns from 'node:dns'
import { getEventListeners, once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import test from 'ava'
import { type ClientEvent, connect, open } from '../../../src/client/node.js'
import { nodePlatform } from '../../../src/client/node-platform.js'
import { type Platform, refusedSocket } from '../../../src/client/platform.js'
import { connectPeer } from '../../../src/io/network/peer-socket.js'
import { TcpProxy } from '../../support/model/tcp-proxy.js'
import { TestServer } from '../../support/model/test-server.js'
import { NEVER_MS } from '../../support/processes/until.js'
import { connected, manualClock, opened, openedOn, rejection, until, urlOf } from './client-world.js'

/** The URL of a closed port. */
async function nobody(): Promise<string> {
  const proxy = await TcpProxy.to(0)
  await proxy.close()
  return proxy.url
}

test.serial(
  'connect resolves once any URL answers, and rejects by the deadline with each address and why',
  async (t) => {
    const server = await TestServer.during(t)
    const absent = [await nobody(), await nobody()]
    const db = await connect([absent[0]!, `127.0.0.1:${server.port}`])
    await db.close()
    const silent = await TcpProxy.to(server.port)
    t.teardown(() => silent.close())
    silent.freeze()
    for (const transport of ['websocket', 'http'] as const) {
      const connecting = connect([...absent, silent.url], { timeoutMs: 1_500, transport })
      // Timers fire in their order, however late. This one comes before the default timeout.
      const error = await rejection(Promise.race([connecting, sleep(4_500, undefined, { ref: false })]))
      t.true(['UNREACHABLE', 'TIMEOUT'].includes(error.code))
      for (const url of absent) t.regex(error.message, new RegExp(`${url}: connect ECONNREFUSED`))
      t.true(error.message.includes(`${silent.url}: `))
    }
    t.throws(() => open('http://'), { message: /not the URL of a node/ })
    t.throws(() => open('ftp://x'), { message: /http or https/ })
    t.throws(() => open(absent, { timeoutMs: 0 }), { instanceOf: TypeError })
  },
)

test.serial(
  'a client that is open at once waits for the node; what has settled before is not sent',
  async (t) => {
    const server = new TestServer()
    t.teardown(() => server.close(0))
    const taken = await TestServer.during(t)
    const { port } = taken
    await taken.close(0)
    const db = open(urlOf(taken))
    t.teardown(() => db.close())
    t.is((await rejection(db.bucket('b').set('late', 1, { timeoutMs: 50 }))).code, 'UNREACHABLE')
    const early = db.bucket('b').get('k')
    await server.api.listen('127.0.0.1', port)
    t.false((await early).found)
    t.is(server.database.seen.length, 1)
  },
)

test.serial('every call settles within its time, whatever takes so long', async (t) => {
  const { server, db } = await opened(t)
  const bucket = db.bucket('b')
  const forever = new Promise<never>(() => {})
  t.is((await rejection(bucket.update('k', () => forever, { timeoutMs: 300 }))).code, 'TIMEOUT')
  server.database.paused = true
  const calls = [bucket.get('k'), bucket.set('k', 1), bucket.delete('k'), bucket.keys().next()]
  const late = await rejection(bucket.get('k', { timeoutMs: 100 }))
  t.is(late.code, 'TIMEOUT')
  server.database.resume()
  await Promise.all(calls)
  const stranger = open(urlOf(server), { token: () => forever })
  t.is((await rejection(stranger.bucket('b').get('k', { timeoutMs: 100 }))).code, 'UNREACHABLE')
  await stranger.close()
})

test.serial('a signal settles a call at once with its reason, and keeps no listener', async (t) => {
  const { server, db } = await opened(t)
  const bucket = db.bucket('b')
  const { signal } = new AbortController()
  await bucket.set('k', 1, { signal })
  await bucket.update('k', async () => 2, { signal })
  for await (const key of bucket.keys({ signal })) t.is(key, 'k')
  t.is(getEventListeners(signal, 'abort').length, 0)

  server.database.paused = true
  const forever = new Promise<never>(() => {})
  for (const call of [
    (options: object) => bucket.set('k', 1, options),
    (options: object) => bucket.keys(options).next(),
    (options: object) => db.bucket('c').update('k', () => forever, options),
  ]) {
    const aborter = new AbortController()
    const aborted = rejection(call({ signal: aborter.signal }))
    await new Promise((resolve) => setTimeout(resolve, 5))
    aborter.abort(new Error('no longer wanted'))
    t.is((await aborted).message, 'no longer wanted')
    t.is(getEventListeners(aborter.signal, 'abort').length, 0)
    server.database.seen.length = 0
    t.is((await rejection(call({ signal: aborter.signal }))).message, 'no longer wanted')
    t.deepEqual(server.database.seen, [])
  }
})

test.serial('what no node could be told is refused before it is sent', async (t) => {
  const { server, db } = await opened(t)
  for (const key of ['half \ud83d', Symbol('k'), () => 'k', { k: 1 }, null])
    t.is((await rejection(db.bucket('b').set(key as string, 1))).code, 'BAD_KEY')
  t.is((await rejection(db.bucket('b').get('k', { r: {} as never }))).code, 'BAD_PARAM')
  t.deepEqual(server.database.seen, [])
  t.is((await rejection(db.bucket('b').get(''))).code, 'BAD_KEY')
})

test.serial('a node that answers much later than another one is seldom asked', async (t) => {
  const server = await TestServer.during(t)
  const [near, far] = [await TcpProxy.to(server.port), await TcpProxy.to(server.port)]
  t.teardown(() => Promise.all([near.close(), far.close()]))
  const events: ClientEvent[] = []
  const onEvent = (one: ClientEvent) => events.push(one)
  const bucket = (await connected(t, [near.url, far.url], { direct: false, onEvent })).bucket('b')
  await until(() => events.filter(({ type }) => type === 'connected').length === 2)
  far.delayMs = 100
  // Each is asked, and the slow one once more to see whether it still is.
  for (const _ of [1, 2, 3, 4]) await bucket.get('k')
  const before = [near.passed, far.passed] as const
  for (let calls = 0; calls < 40; calls++) await bucket.get('k')
  t.true(near.passed - before[0] > 4 * (far.passed - before[1]))
})

test.serial('calls beyond the bound are refused at once', async (t) => {
  const { server, db } = await opened(t, { maxPending: 2 })
  server.database.paused = true
  const bucket = db.bucket('b')
  const first = [bucket.get('a'), bucket.get('b')]
  t.is((await rejection(bucket.get('c'))).code, 'OVERLOADED')
  server.database.resume()
  await Promise.all(first)
})

test.serial('another attempt of a write has its name, its value and its context', async (t) => {
  const { server, db } = await opened(t)
  const bucket = db.bucket<number>('b')
  const { context } = await bucket.put('k', 1, { context: null })
  for (const write of [() => bucket.put('k', 2, { context }), () => bucket.set('k', 2)]) {
    server.database.seen.length = 0
    server.database.failing = { status: 'error', code: 'TIMEOUT' }
    const written = write()
    await until(() => server.database.seen.length >= 2)
    server.database.failing = undefined
    await written
    const attempts = server.database.seen.map((one) => {
      const { operation, value, context: seen, replaces } = one as unknown as Record<string, Uint8Array>
      const bytes = [operation!, value!, seen ?? []].map((part) => Buffer.from(part).toString('hex'))
      return [...bytes, replaces].join()
    })
    t.is(new Set(attempts).size, 1)
  }
  const { versions } = await bucket.versions('k')
  t.deepEqual(
    versions.map(({ value }) => value),
    [2],
  )
})

for (const transport of ['websocket', 'http'] as const)
  test.serial(`${transport}: errors say what, where and whether to try again`, async (t) => {
    const { server, db } = await opened(t, { transport })
    const bucket = db.bucket('b')
    const unmet = { status: 'error', code: 'QUORUM_UNMET', numbers: { needed: 2, got: 1, n: 3 } } as const
    server.database.failing = unmet
    async function callers(): Promise<unknown> {
      return await bucket.set('k', 1)
    }
    const failed = rejection(callers())
    await until(() => server.database.seen.length >= 2)
    // No time is left for such a pause, so a call ends with this answer, and never during an attempt.
    server.database.failing = { ...unmet, numbers: { ...unmet.numbers, retryAfterSeconds: 600 } }
    const error = await failed
    t.like(error, { code: 'QUORUM_UNMET', isRetryable: true, isIndeterminate: true })
    t.like(error.numbers, { needed: 2, got: 1, n: 3 })
    t.true(error.attempts.length > 1)
    t.like(error.attempts[0], { address: urlOf(server) })
    t.regex(error.attempts[0]!.reason, /QUORUM_UNMET/)
    t.regex(error.stack ?? '', /callers/)
    t.false((await rejection(bucket.get('k'))).isIndeterminate)
    server.database.failing = { status: 'error', code: 'TOO_MANY_SIBLINGS' }
    const final = await rejection(bucket.put('k', 1, { context: null }))
    t.like(final, { code: 'TOO_MANY_SIBLINGS', isRetryable: false, isIndeterminate: false })
    t.is(final.attempts.length, 1)
  })

test.serial('a node that falls silent without closing is noticed, and its calls go elsewhere', async (t) => {
  const server = await TestServer.during(t)
  const [silent, other] = [await TcpProxy.to(server.port), await TcpProxy.to(server.port)]
  t.teardown(() => Promise.all([silent.close(), other.close()]))
  const events: ClientEvent[] = []
  const db = await connected(t, [silent.url, other.url], {
    direct: false,
    timeoutMs: 10_000,
    onEvent: (one) => events.push(one),
  })
  const bucket = db.bucket<number>('b')
  await until(() => events.filter(({ type }) => type === 'connected').length === 2)
  // The node has sent a message since it got these calls.
  server.database.paused = true
  const calls = Array.from({ length: 20 }, (_, index) => bucket.set(`k${index}`, index))
  await until(() => server.database.waiting === 20)
  silent.freeze()
  server.database.resume()
  await Promise.all(calls)
  await until(() => events.some((one) => one.type === 'disconnected' && /stopped answering/.test(one.reason)))
  silent.thaw()
  other.cut()
  t.is((await bucket.get('k7')).value, 7)
})

test.serial('a client that loses its last connection dials a restarted node without a pause', async (t) => {
  const server = await TestServer.during(t)
  const [first, last] = [await TcpProxy.to(server.port), await TcpProxy.to(server.port)]
  t.teardown(() => Promise.all([first.close(), last.close()]))
  let isFirstDown = true
  let dials = 0
  const openSocket: Platform['openSocket'] = (url, protocol) => {
    const isFirst = new URL(url).port === String(first.port)
    if (isFirst) dials++
    return isFirst && isFirstDown ? refusedSocket('it restarts') : nodePlatform.openSocket(url, protocol)
  }
  const clock = manualClock()
  const lost: string[] = []
  const db = openedOn(t, { ...clock, openSocket }, [first.url, last.url], {
    direct: false,
    onEvent: (event) => event.type === 'disconnected' && lost.push(event.address),
  })
  const bucket = db.bucket<number>('b')
  await bucket.set('k', 1)
  while (dials < 4) {
    clock.pass(100)
    await bucket.get('k')
  }
  // The clock stands from here on, so no backoff ends.
  isFirstDown = false
  await last.close()
  await until(() => lost.includes(last.url))
  t.is((await bucket.get('k')).value, 1)
  t.is(dials, 5)
})

test.serial('URLs that were given are never forgotten, and their names are looked up afresh', async (t) => {
  const server = await TestServer.during(t, { allowedHosts: ['node.test'] })
  const proxy = await TcpProxy.to(server.port)
  t.teardown(() => proxy.close())
  const { lookup } = dns
  let lookups = 0
  const counted = (name: string, ...rest: unknown[]): void => {
    if (name === 'node.test') lookups++
    ;(lookup as (...all: unknown[]) => void)(name === 'node.test' ? '127.0.0.1' : name, ...rest)
  }
  dns.lookup = counted as never
  t.teardown(() => {
    dns.lookup = lookup
  })
  const db = await connected(t, `http://node.test:${proxy.port}`, { direct: false })
  for (const connections of [2, 3]) {
    proxy.cut()
    await db.bucket('b').get('k')
    while (proxy.connections < connections) await db.bucket('b').get('k')
    t.is(lookups, connections)
  }
})

test.serial(
  'a look-up that outlasts the timeout is made once, and serves the client and peer connections',
  async (t) => {
    const server = await TestServer.during(t, { allowedHosts: ['slow.test'] })
    const { lookup } = dns
    let lookups = 0
    dns.lookup = ((_: string, options: object, done: () => void) => {
      lookups++
      setTimeout(() => lookup('127.0.0.1', options, done), 3_500)
    }) as never
    t.teardown(() => {
      dns.lookup = lookup
    })
    const db = await connect(`slow.test:${server.port}`, { direct: false, timeoutMs: 3_000 })
    await db.close()
    const peer = connectPeer(`slow.test:${server.port}`, false, 100)
    const { text } = await new Promise<{ text: string }>((resolve) => {
      peer.onEnd = resolve
    })
    // The clients' port has answered, and refuses the path of peers.
    t.regex(text, /404/)
    t.is(lookups, 1)
  },
)

/** A node whose cluster has a second member, at an address that `other` serves. */
async function withMember(t: Parameters<typeof TestServer.during>[0], id: string, other: TestServer) {
  const server = await TestServer.during(t)
  const { database } = server
  const address = `127.0.0.1:${other.port}`
  const view = database.cluster()
  const ring = database.ring()
  const member = { ...view.members[0]!, id, address }
  database.cluster = () => ({ ...view, members: [member] })
  database.ring = () => ({ ...ring, members: [{ id, name: 'n2', address, tls: false }] })
  return server
}

test.serial('addresses that members advertise are used only where the member answers', async (t) => {
  const stranger = await TestServer.during(t)
  const server = await withMember(t, 'e'.repeat(32), stranger)
  const events: ClientEvent[] = []
  const db = await connected(t, urlOf(server), { onEvent: (one) => events.push(one) })
  const bucket = db.bucket('b')
  while (!events.some(({ type }) => type === 'disconnected')) await bucket.get('k')
  t.true(events.some((one) => one.type === 'disconnected' && /another node answers there/.test(one.reason)))
  await bucket.set('k', 1)
  t.deepEqual(stranger.database.seen, [])
})

test.serial(
  'requests go straight to the owner, and with direct: false only to URLs that were given',
  async (t) => {
    const owner = await TestServer.during(t)
    const self = owner.database.cluster()
    owner.database.cluster = () => ({ ...self, self: 'e'.repeat(32) })
    const server = await withMember(t, 'e'.repeat(32), owner)
    const indirect = await connected(t, urlOf(server), { direct: false })
    const direct = await connected(t, urlOf(server))
    const before = server.database.seen.length
    for (let index = 0; index < 20; index++) await indirect.bucket('b').get('k')
    t.is(server.database.seen.length, before + 20)
    t.is(owner.database.seen.length, 0)
    while (owner.database.seen.length === 0) await direct.bucket('b').get('k')
    const asked = server.database.seen.length
    await direct.bucket('b').set('k', 1)
    t.is(server.database.seen.length, asked)
  },
)

test.serial(
  'a token is asked for before each connection, and when the last one is no longer taken',
  async (t) => {
    const server = await TestServer.during(t)
    const proxy = await TcpProxy.to(server.port)
    t.teardown(() => proxy.close())
    let asked = 0
    const token = async (): Promise<string> => `token ${++asked}`
    const db = await connected(t, proxy.url, { direct: false, token, timeoutMs: NEVER_MS })
    t.is(asked, 1)
    proxy.cut()
    while (asked < 2) await db.bucket('b').get('k')
    t.is(asked, 2)
    server.database.failing = { status: 'error', code: 'UNAUTHENTICATED' }
    const renewed = db.bucket('b').get('k')
    await until(() => asked === 3)
    server.database.failing = undefined
    t.false((await renewed).found)
    server.database.failing = { status: 'error', code: 'UNAUTHENTICATED' }
    t.is((await rejection(db.bucket('b').get('k'))).code, 'UNAUTHENTICATED')
    server.database.failing = undefined
    const refusing = open(proxy.url, {
      direct: false,
      token() {
        throw new Error('signed out')
      },
    })
    t.regex((await rejection(refusing.bucket('b').get('k', { timeoutMs: 300 }))).message, /signed out/)
    await refusing.close()
  },
)

test.serial('calls of one turn share a frame, and one failure is one failure', async (t) => {
  const server = await TestServer.during(t)
  let frames = 0
  const openSocket: typeof nodePlatform.openSocket = (url, protocol) => {
    const socket = nodePlatform.openSocket(url, protocol)
    const { send } = socket
    return Object.assign(socket, {
      send(pieces: readonly Uint8Array[]) {
        frames++
        send(pieces)
      },
    })
  }
  // No time passes, since a late answer would add a ping.
  const db = openedOn(t, { ...manualClock(), openSocket }, urlOf(server))
  const bucket = db.bucket<number | string>('b')
  await bucket.set('k', 1)
  const before = frames
  const results = await Promise.allSettled([
    bucket.set('a', 1),
    bucket.set('b', 'x'.repeat(1024 * 1024)),
    ...Array.from({ length: 50 }, () => bucket.get('k')),
  ])
  t.is(frames, before + 1)
  t.deepEqual(
    results.flatMap(({ status }, index) => (status === 'rejected' ? index : [])),
    [1],
  )
})

test.serial('a value on its way stays as it was given when its caller uses the memory again', async (t) => {
  const server = await TestServer.during(t)
  const proxy = await TcpProxy.to(server.port)
  t.teardown(() => proxy.close())
  const db = await connected(t, proxy.url, { direct: false })
  const bucket = db.bucket('b', { codec: 'bytes' })
  await bucket.get('k')
  proxy.freeze()
  const values = Array.from({ length: 10 }, () => Buffer.alloc(1024 * 1024, 'x'))
  const giveUp = new AbortController()
  const { signal } = giveUp
  const calls = values.map((value, index) => rejection(bucket.set(`${index}`, value, { signal })))
  // Waits until the data that fits into the socket buffers has been sent.
  await new Promise((resolve) => setTimeout(resolve, 50))
  giveUp.abort()
  await Promise.all(calls)
  for (const value of values) value.fill('o')
  proxy.thaw()
  await bucket.get('k')
  const written = server.database.seen.flatMap((request) => ('value' in request ? request.value : []))
  t.true(written.length > 0)
  t.false(written.some((value) => Buffer.from(value).includes('o')))
})

test.serial('HTTP is never cached', async (t) => {
  const server = await TestServer.during(t)
  const modes: unknown[] = []
  const fetch: typeof nodePlatform.fetch = (url, request) => {
    modes.push((request as { cache?: string }).cache)
    return nodePlatform.fetch(url, request)
  }
  const db = openedOn(t, { fetch }, urlOf(server), { transport: 'http' })
  await db.bucket('b').get('k')
  t.deepEqual(modes, ['no-store'])
})

test.serial('calls can be watched, and a listener that throws harms nobody', async (t) => {
  const seen: unknown[] = []
  const listen = (message: unknown): unknown => seen.push(message)
  subscribe('rotunda:call', listen)
  const types: string[] = []
  const { server, db } = await opened(t, {
    onEvent({ type }) {
      types.push(type)
      throw new Error('a bug of the listener')
    },
  })
  server.database.failing = { status: 'error', code: 'QUORUM_UNMET' }
  const watched = db.bucket('watched').get('k')
  await until(() => server.database.seen.length > 1)
  server.database.failing = undefined
  await watched
  unsubscribe('rotunda:call', listen)
  const found = seen.find((one) => (one as { bucket?: string }).bucket === 'watched')
  t.like(found, { op: 'get', key: 'k', outcome: 'ok' })
  t.deepEqual(new Set(types), new Set(['connected', 'topology', 'retried']))
})

for (const transport of ['websocket', 'http'] as const)
  test.serial(`${transport}: close lets calls finish, ends iterations, and may be repeated`, async (t) => {
    const { server, db } = await opened(t, { transport })
    const bucket = db.bucket('b')
    const filler = await connect(urlOf(server))
    const numbers = Array.from({ length: 1_100 }, (_, index) => `k${index}`)
    await Promise.all(numbers.map((key) => filler.bucket('b').set(key, 1)))
    await filler.close()
    const keys = bucket.keys()
    await keys.next()
    server.database.paused = true
    const pending = bucket.get('k')
    const closed = Promise.all([db.close(), db[Symbol.asyncDispose]()])
    t.is((await rejection(bucket.get('k'))).code, 'CLOSED')
    server.database.resume()
    t.false((await pending).found)
    await closed
    const rest = async (): Promise<void> => {
      for await (const key of keys) t.is(typeof key, 'string')
    }
    t.is((await rejection(rest())).code, 'CLOSED')
  })

/** Runs a program that has a client; resolves with all that it printed, once it has ended by itself. */
async function run(lines: string): Promise<string> {
  const client = new URL('../../../src/client/node.js', import.meta.url).href
  const script = `const { connect, open } = await import(${JSON.stringify(client)})\n${lines}`
  const child = spawn(process.execPath, ['--input-type=module', '-e', script])
  let out = ''
  for (const stream of [child.stdout, child.stderr])
    stream.on('data', (bytes) => {
      out += bytes
    })
  const [code] = await once(child, 'close')
  return `${out} ${code}`
}

test.serial('an idle client does not keep a process alive, and a pending call does', async (t) => {
  const server = await TestServer.during(t)
  const silent = await TcpProxy.to(server.port)
  t.teardown(() => silent.close())
  silent.freeze()
  const out = await run(`
    const db = await connect(['${urlOf(server)}', '${silent.url}'], { timeoutMs: ${NEVER_MS} })
    process.stdout.write(String((await db.bucket('b').get('k')).found))
    open('${await nobody()}').bucket('b').get('k', { timeoutMs: 200 }).catch(({ code }) => process.stdout.write(' ' + code))`)
  t.is(out, 'false UNREACHABLE 0')
})

test.serial(
  'a closed client leaves no timer or socket; nothing is printed or left unhandled when nodes go',
  async (t) => {
    const server = await TestServer.during(t)
    const proxy = await TcpProxy.to(server.port)
    t.teardown(() => proxy.close())
    const ended = run(`
    const db = await connect('${proxy.url}', { direct: false })
    while ((await db.bucket('b').get('k')).found === false);
    await db.close()
    await new Promise(setImmediate)
    const left = process.getActiveResourcesInfo().filter((one) => one !== 'PipeWrap')
    process.stdout.write('left: ' + left)`)
    await until(() => server.database.seen.length > 10)
    proxy.cut()
    const seen = server.database.seen.length
    await until(() => server.database.seen.length > seen)
    await server.put('/v1/kv/b/k', '1')
    t.is(await ended, 'left:  0')
  },
)
