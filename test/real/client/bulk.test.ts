/** Calls for many keys, over the database in memory: clear, entries, setMany and deleteMany. */
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import type { Socket } from 'node:net'
import { setImmediate as nextTurn } from 'node:timers/promises'
import test from 'ava'
import { Client } from '../../../src/client/client.js'
import { nodePlatform } from '../../../src/client/node-platform.js'
import { limits } from '../../../src/common/limits.js'
import { LocalTargets } from '../../../src/embedded/local-targets.js'
import { type Scope, TokenSet } from '../../../src/protocol/tokens/tokens.js'
import { hashOf } from '../../../src/server/access.js'
import { TestServer } from '../../support/model/test-server.js'
import { all, connected, opened, rejection, until, urlOf } from './client-world.js'

const STEP = limits.clearStepKeys
const CLEAR = '/v1/buckets/b/clear'

function pairs(count: number, prefix = 'k'): [string, number][] {
  return Array.from({ length: count }, (_, index) => [`${prefix}${String(index).padStart(4, '0')}`, index])
}

/** The bucket `b` with this many keys, reached without a network or a token. */
async function filled(server: TestServer, count: number) {
  const bucket = new Client(nodePlatform, new LocalTargets(server.api.perform), { timeoutMs: 60_000 }).bucket(
    'b',
  )
  await bucket.setMany(pairs(count))
  return bucket
}

for (const transport of ['websocket', 'http', 'in-process'] as const) {
  test(`${transport}: clear deletes a prefix in steps, with siblings and binary keys, and nothing else`, async (t) => {
    const { server, db } = await opened(t, { transport })
    await filled(server, STEP + 1)
    const bucket = db.bucket('b')
    await bucket.setMany([
      ['j', 1],
      ['l', 2],
      [Uint8Array.of(0x6b, 0xff), 3],
    ])
    await bucket.put('k0000', 'sibling', { context: null })
    const other = db.bucket(Uint8Array.of(0xff))
    await other.set('k', 1)
    const counts: number[] = []
    t.is(await bucket.clear({ prefix: 'k', onProgress: (count) => counts.push(count) }), STEP + 2)
    t.deepEqual(counts, [STEP, STEP + 2])
    t.deepEqual(await all(bucket.keys()), ['j', 'l'])
    t.like(server.acts[0], {
      bucket: 'b',
      what: { prefix: 'k' },
      outcome: 'done',
      from: transport === 'in-process' ? null : '127.0.0.1',
    })
    t.deepEqual([await bucket.clear(), await bucket.clear(), await other.clear()], [2, 0, 1])
  })

  test(`${transport}: entries, setMany and deleteMany take each other's results`, async (t) => {
    const { db } = await opened(t, { transport })
    const [from, to] = [db.bucket<number>('from'), db.bucket<number>('to')]
    await from.setMany(new Map([...pairs(101), ...pairs(2, 'x')]))
    await to.setMany(from.entries({ prefix: 'k' }))
    await from.deleteMany(to.keys())
    t.deepEqual(await all(to.entries()), pairs(101))
    t.deepEqual(await all(from.entries()), pairs(2, 'x'))
  })
}

test('entries makes no read of single keys', async (t) => {
  const server = await TestServer.during(t)
  await filled(server, 3)
  const asked: unknown[] = []
  const counted = new LocalTargets((fields, answer) => {
    asked.push(fields.op)
    server.api.perform(fields, answer)
  })
  t.deepEqual(await all(new Client(nodePlatform, counted, {}).bucket('b').entries()), pairs(3))
  t.deepEqual(asked, ['list'])
})

test('setMany finishes its batch after a failure, and begins no other', async (t) => {
  const bucket = await filled(await TestServer.during(t), 0)
  t.is((await rejection(bucket.setMany([['bad', 1n], ...pairs(300)]))).code, 'CODEC')
  t.is((await all(bucket.keys())).length, 7)
})

test('batches grow while they are quick, and stay small where many calls would time out', async (t) => {
  for (const [callMs, largest] of [
    [1, 100],
    [1_000, 8],
  ] as const) {
    let [nowMs, underWay, most] = [0, 0, 0]
    const node = new LocalTargets((_, answer) => {
      most = Math.max(most, ++underWay)
      setImmediate(() => {
        nowMs += callMs
        underWay--
        answer({ status: 'written', context: '' })
      })
    })
    const db = new Client({ ...nodePlatform, monotonicMs: () => nowMs }, node, { timeoutMs: 60_000 })
    await db.bucket('b').setMany(pairs(300))
    t.is(most, largest)
  }
})

test('the batches of setMany grow with the number of nodes, unless values are large or room is short', async (t) => {
  for (const [capacity, bytes, maxPending, most] of [
    [1_024, 10, undefined, 171],
    [3_072, 10, undefined, 512],
    [3_072, 50_000, undefined, 100],
    [3_072, 10, 300, 100],
  ] as const) {
    let [underWay, peak] = [0, 0]
    const targets = new LocalTargets((_, answer) => {
      peak = Math.max(peak, ++underWay)
      setImmediate(() => {
        underWay--
        answer({ status: 'written', context: '' })
      })
    })
    const db = new Client(nodePlatform, Object.assign(targets, { capacity }), {
      timeoutMs: 600_000,
      maxPending,
    })
    const value = new Uint8Array(bytes)
    await db.bucket('b', { codec: 'bytes' }).setMany(pairs(3 * most).map(([key]) => [key, value] as const))
    t.is(peak, most)
  }
})

test('setMany of a slow source stops soon after a failure, however long it has run', async (t) => {
  let sent = 0
  const node = new LocalTargets((_, answer) => {
    sent++
    answer({ status: 'written', context: '' })
  })
  async function* source() {
    for (const [key, value] of pairs(3_000))
      yield [key, value === 1_700 ? 1n : await nextTurn(value)] as const
  }
  const threeNodes = Object.assign(node, { capacity: 3_072 })
  const bucket = new Client(nodePlatform, threeNodes, { timeoutMs: 600_000 }).bucket('b')
  t.is((await rejection(bucket.setMany(source()))).code, 'CODEC')
  t.true(sent < 1_700 + 100, `${sent} writes`)
})

test('mistaken arguments and foreign pages delete nothing', async (t) => {
  const server = await TestServer.during(t)
  const bucket = await filled(server, 1)
  for (const mistake of ['x', 7, ['x'], { prefx: 'x' }, { prefix: null }, { prefix: 7 }])
    await t.throwsAsync(bucket.clear(mistake as never))
  await t.throwsAsync(bucket.deleteMany('k0000'), { message: /array/ })
  await t.throwsAsync(bucket.setMany({ a: 1 } as never), { message: /array/ })
  await t.throwsAsync(bucket.setMany(['ab'] as never), { message: /pairs/ })
  for (const query of ['prefx=x', 'cursor=x', 'w=4'])
    t.is((await server.post(`${CLEAR}?${query}`, '')).status, 400)
  t.is((await server.post(CLEAR, '{"prefix":"x"}')).status, 400)
  t.is((await server.get(CLEAR)).status, 405)
  t.is((await server.post(`${CLEAR}/x`, '')).status, 404)
  t.is(
    (await server.send('POST', CLEAR, { headers: { origin: 'https://shop.example' }, body: '' })).status,
    403,
  )
  t.deepEqual(await all(bucket.keys()), ['k0000'])
})

const TOKEN = `rotunda_${'t'.repeat(43)}`

function grant({ database }: TestServer, ...scopes: Scope[]): void {
  const grants = scopes.map((scope) => ({ scope, prefix: 'b' }))
  database.tokenBook = new TokenSet([
    { hash: hashOf(TOKEN), name: 'app', madeMs: 1, endsMs: 0, revoked: false, grants },
  ])
}

for (const transport of ['websocket', 'http'] as const)
  test(`${transport}: clear needs read and write, and refusals are audited`, async (t) => {
    const server = await TestServer.during(t, { requireAuth: true })
    await filled(server, 1)
    grant(server, 'read')
    const bucket = (await connected(t, urlOf(server), { transport, token: TOKEN })).bucket('b')
    for (const scope of ['read', 'write'] as const) {
      grant(server, scope)
      t.is((await rejection(bucket.clear())).code, 'FORBIDDEN')
      t.like(server.acts.pop(), { by: { token: 'app' }, bucket: 'b', outcome: 'FORBIDDEN' })
    }
    grant(server, 'read', 'write')
    t.is(await bucket.clear(), 1)
  })

test('one request outlasts its timeout and failed deletes, with a bounded number under way', async (t) => {
  let nowMs = 0
  const server = await TestServer.during(t, { clock: { monotonicMs: () => nowMs, wallMs: Date.now } })
  const bucket = await filled(server, 600)
  const write = server.database.write.bind(server.database)
  let [underWay, most] = [0, 0]
  server.database.write = (request, done) => {
    if (nowMs++ % 200 === 0) return done({ status: 'error', code: 'OVERLOADED' })
    most = Math.max(most, ++underWay)
    write(request, (outcome) => {
      underWay--
      done(outcome)
    })
  }
  t.like((await server.post(`${CLEAR}?timeout=150`, '')).json, { deleted: 600 })
  t.is(most, limits.bulkConcurrency)
  t.deepEqual(await all(bucket.keys()), [])
})

/** A clear of three steps that waits in its second one, and has sent its count twice. */
async function halfDone(server: TestServer) {
  const bucket = await filled(server, 2 * STEP + 1)
  const { database } = server
  const list = database.list.bind(database)
  let steps = 0
  database.list = (request, done) => {
    database.paused = ++steps === 2
    list(request, done)
  }
  const left = new AbortController()
  const headers = { authorization: `Bearer ${TOKEN}` }
  const response = await fetch(`${urlOf(server)}${CLEAR}?timeout=60000`, {
    method: 'POST',
    headers,
    signal: left.signal,
  })
  let text = ''
  const read = async () => {
    for await (const piece of response.body!) text += Buffer.from(piece)
    return true
  }
  const isWhole = read().catch(() => false)
  await until(() => text.includes(`${STEP},\n${STEP}`))
  return { bucket, left, isWhole, json: () => JSON.parse(text) }
}

test('a long clear counts while it works, within one JSON object', async (t) => {
  const server = await TestServer.during(t)
  const { isWhole, json } = await halfDone(server)
  server.database.resume()
  t.true(await isWhole)
  t.is(json().deleted, 2 * STEP + 1)
  t.like(server.acts, [{ outcome: 'begun' }, { outcome: 'done', what: { deleted: 2 * STEP + 1 } }])
})

test('revoking its token stops a clear, whose answer then breaks off', async (t) => {
  const server = await TestServer.during(t, { requireAuth: true })
  grant(server, 'read', 'write')
  const { bucket, isWhole } = await halfDone(server)
  server.database.tokenBook = new TokenSet()
  server.database.resume()
  t.false(await isWhole)
  t.like(server.acts[1], { outcome: 'UNAUTHENTICATED', what: { deleted: 2 * STEP } })
  t.is((await all(bucket.keys())).length, 1)
})

test('a clear stops when its connection is closed', async (t) => {
  const server = await TestServer.during(t)
  let isClosed = false
  const accepted = (message: unknown): void => {
    const { socket } = message as { socket: Socket }
    if (socket.localPort !== server.port) return
    socket.on('close', () => {
      isClosed ||= socket.bytesRead > 0
    })
  }
  subscribe('net.server.socket', accepted)
  t.teardown(() => void unsubscribe('net.server.socket', accepted))
  const { bucket, left } = await halfDone(server)
  left.abort()
  await until(() => isClosed)
  server.database.resume()
  await until(() => server.acts.length === 2)
  t.is((await all(bucket.keys())).length, 1)
})
