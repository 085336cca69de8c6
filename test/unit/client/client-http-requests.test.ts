/** One request of the HTTP transport: when it is given up, and what an answer or a failure is taken for. */
import { setImmediate as nextTurn } from 'node:timers/promises'
import test from 'ava'
import { HttpTargets } from '../../../src/client/transport/http-targets.js'
import type { Fields, Lost, Reply } from '../../../src/client/transport/target.js'
import { playedPlatform } from './played-sockets.js'

const KEY = { bucket: 'b', key: 'k' }
const API = { 'Rotunda-Api': '1', 'Rotunda-Request-Id': '1' }
const JSON_TYPE = { 'Content-Type': 'application/json' }

const json = (body: unknown, status = 200, headers: object = API) =>
  new Response(JSON.stringify(body), { status, headers: { ...JSON_TYPE, ...headers } })

/** Pings are answered while `isAlive`, and other requests when the test says so. */
function playedNode() {
  const state = { isAlive: true, pings: 0 }
  const requests: {
    url: string
    init: RequestInit
    answer(response: Response): void
    fail(error: Error): void
  }[] = []
  const { time, platform } = playedPlatform(
    (url, init) =>
      new Promise((answer, fail) => {
        init.signal!.addEventListener('abort', () => fail(init.signal!.reason))
        if (!url.endsWith('/health/live')) requests.push({ url, init, answer, fail })
        else if (++state.pings && state.isAlive) answer(json({ live: true }))
      }),
  )
  const target = new HttpTargets(platform, ['http://a:1'], undefined).choose({
    fields: {},
    isWrite: false,
    tried: [],
  })
  const replies: (Reply | Lost)[] = []
  const take = (reply: Reply | Lost) => void replies.push(reply)
  async function pass(ms: number, stepMs = 500): Promise<void> {
    await nextTurn()
    for (let leftMs = ms; leftMs > 0; leftMs -= stepMs) {
      time.advance(Math.min(leftMs, stepMs))
      await nextTurn()
    }
  }
  return { state, requests, target, replies, take, pass }
}

async function replyTo(fields: Fields, outcome: Response | Error): Promise<Reply | Lost> {
  const { target, requests } = playedNode()
  const reply = new Promise<Reply | Lost>((done) => target.ask({ ...KEY, ...fields }, done))
  await nextTurn()
  if (outcome instanceof Error) requests[0]!.fail(outcome)
  else requests[0]!.answer(outcome)
  return reply
}

function body(headers: object) {
  let controller!: ReadableStreamDefaultController
  const stream = new ReadableStream({
    start(given) {
      controller = given
    },
  })
  const write = (text: string) => controller.enqueue(Buffer.from(text))
  return { response: new Response(stream, { headers: { ...headers } }), write, end: () => controller.close() }
}

test('an HTTP request is given up a twentieth after its timeout', async (t) => {
  const { target, replies, take, pass } = playedNode()
  target.ask({ op: 'put', ...KEY, timeout: 1_000 }, take)
  await pass(1_049)
  t.deepEqual(replies, [])
  await pass(2)
  t.deepEqual(replies, [{ status: 'lost', reason: 'no answer in time', mayHaveBegun: true }])
})

test('each piece of a long HTTP answer starts its time limit again', async (t) => {
  const { target, requests, replies, take, pass } = playedNode()
  const { response, write, end } = body({ 'Rotunda-Context': 'c' })
  let pieces = 0
  target.ask({ op: 'get', ...KEY, timeout: 1_000 }, take, () => pieces++)
  await pass(0)
  requests[0]!.answer(response)
  for (const piece of 'abc') {
    write(piece)
    await pass(1_000)
  }
  end()
  await pass(0)
  t.like(replies, [{ status: 'value', versions: [{ value: Uint8Array.from(Buffer.from('abc')) }] }])
  t.is(pieces, 3)
})

test('a wait for a lock over HTTP goes on while the node answers pings, and no longer', async (t) => {
  const { state, target, replies, take, pass } = playedNode()
  target.ask({ op: 'lock.acquire', ...KEY, wait: 60_000, timeout: 1_500 }, take)
  await pass(20_000)
  t.deepEqual(replies, [])
  state.isAlive = false
  await pass(5_000)
  t.like(replies, [{ status: 'lost', mayHaveBegun: true }])
})

test('an HTTP request that is answered or withdrawn leaves nothing running', async (t) => {
  const { state, target, requests, replies, take, pass } = playedNode()
  const wait = () => target.ask({ op: 'lock.acquire', ...KEY, wait: 3_600_000 }, take)
  const [, withdraw] = [wait(), wait()]
  await pass(0)
  requests[0]!.answer(json({ lease: 'l' }))
  withdraw()
  await pass(600_000, 60_000)
  t.deepEqual([replies, requests.length, state.pings], [[{ status: 'ok', lease: 'l' }], 2, 0])
  t.true(requests[1]!.init.signal!.aborted)
})

test('a failed fetch may have begun, unless it could not connect', async (t) => {
  const failed = (cause: object) =>
    new Error('fetch failed', { cause: Object.assign(new Error('why'), cause) })
  for (const [error, mayHaveBegun] of [
    [failed({ code: 'ECONNRESET', syscall: 'read' }), true],
    [new Error('Failed to fetch'), true],
    [failed({ syscall: 'connect' }), false],
    [failed({ syscall: 'getaddrinfo' }), false],
    [failed({ code: 'UND_ERR_CONNECT_TIMEOUT' }), false],
    [Object.assign(new Error('Bun'), { code: 'ECONNREFUSED' }), false],
    [new Error('Deno: client error (Connect)'), false],
  ] as const)
    t.like(await replyTo({ op: 'put' }, error), { status: 'lost', mayHaveBegun })
})

test('an error over HTTP says whether the write may have happened', async (t) => {
  for (const [status, code, said, written] of [
    [503, 'OVERLOADED', 'no', 'no'],
    [504, 'TIMEOUT', 'no', 'no'],
    [504, 'TIMEOUT', 'maybe', 'maybe'],
    [400, 'BAD_PARAM', undefined, 'no'],
    [500, 'INTERNAL', undefined, 'maybe'],
  ] as const)
    t.like(await replyTo({ op: 'put' }, json({ error: { code, written: said } }, status)), {
      status: 'error',
      code,
      written,
    })
})

test('an answer of a gateway, or of another route, is never taken for a result', async (t) => {
  const foreign = { status: 'error', code: 'QUORUM_UNMET', written: 'maybe' }
  const ops = 'get put delete list index.list clear buckets atomic.get atomic.replace lock.acquire'.split(' ')
  for (const op of ops)
    for (const response of [
      json({ lease: 'l', keys: [] }, 200, { ETag: '"1"' }),
      new Response(null, { status: 204, headers: { ETag: '"1"' } }),
      json({ error: { code: 'NOT_FOUND' } }, 404, {}),
      json({ error: 'gone' }, 404),
      new Response('<html>', { headers: API }),
    ])
      t.like(await replyTo({ op }, response), foreign, `${op} ${response.status}`)
  // A redirect has turned the write into a GET.
  for (const op of ['put', 'delete', 'atomic.replace', 'lock.acquire'])
    t.like(await replyTo({ op }, json({}, 200, { ...API, 'Rotunda-Context': 'c', ETag: '"1"' })), foreign, op)
})

async function watching(window = 1_000) {
  const node = playedNode()
  const events = body({ 'Content-Type': 'text/event-stream' })
  const stream = node.target.watch({ op: 'watch', bucket: 'b', window }, node.take)
  await node.pass(0)
  node.requests[0]!.answer(events.response)
  return { ...node, ...events, stream, statuses: () => node.replies.map(({ status }) => status) }
}

const CHANGE = 'id: 1\ndata: {"type":"change","key":"k","versions":[]}\n\n'

test('a watch over HTTP reads no further than its window, however long its reader takes', async (t) => {
  const { write, pass, stream, statuses } = await watching(256)
  for (const piece of [': a comment\n\n', CHANGE.slice(0, 9), CHANGE.slice(9), CHANGE]) write(piece)
  await pass(60_000, 2_000)
  t.deepEqual(statuses(), ['change'])
  stream.credit(1)
  await pass(0)
  t.deepEqual(statuses(), ['change', 'change'])
})

test('a watch over HTTP is lost when its node or its stream falls silent, or ends', async (t) => {
  const dead = await watching()
  dead.state.isAlive = false
  await dead.pass(4_000)
  t.deepEqual(dead.statuses(), ['lost'])
  const silent = await watching()
  await silent.pass(30_000, 2_000)
  silent.write(': alive\n\n')
  await silent.pass(40_000, 2_000)
  t.deepEqual(silent.statuses(), [])
  await silent.pass(2_000)
  t.deepEqual(silent.statuses(), ['lost'])
  const ended = await watching()
  ended.end()
  await ended.pass(0)
  t.deepEqual(ended.statuses(), ['lost'])
})

test('a closed watch over HTTP says nothing more, and pings no more', async (t) => {
  const { state, requests, stream, end, pass, statuses } = await watching()
  stream.close()
  end()
  await pass(10_000, 2_000)
  t.deepEqual([statuses(), state.pings, requests[0]!.init.signal!.aborted], [[], 0, true])
})

test('health probes carry the latest token, and do not call the token function', async (t) => {
  const sent: (string | null)[] = []
  const { time, platform } = playedPlatform(async (url, { headers }) => {
    if (!url.endsWith('/health/live')) throw new Error('the connection broke')
    sent.push(new Headers(headers).get('Authorization'))
    return json({ live: true })
  })
  let asked = 0
  const token = async () => (++asked === 1 ? 'first' : Promise.reject(new Error('signed out')))
  const targets = new HttpTargets(platform, ['http://a:1', 'http://b:1'], token)
  const query = { fields: { op: 'get', ...KEY }, isWrite: false, tried: [] }
  const probesAfterLoss = async () => {
    await new Promise((done) => targets.choose(query).ask(query.fields, done))
    time.advance(1_000)
    targets.choose(query)
    await nextTurn()
    return sent.splice(0)
  }
  t.deepEqual(await probesAfterLoss(), ['Bearer first', 'Bearer first'])
  t.is(asked, 1)
  t.deepEqual(await probesAfterLoss(), [], 'no probe has the token of a user who has signed out')
})

test('a dead node behind a proxy gets no calls until it answers a probe', async (t) => {
  let isDead = true
  const { time, platform } = playedPlatform(async (url) =>
    isDead && url.startsWith('http://a') ? new Response('', { status: 502 }) : json({ live: true }),
  )
  const targets = new HttpTargets(platform, ['http://a:1', 'http://b:1'], undefined)
  const query = { fields: { op: 'ping' }, isWrite: false, tried: [] }
  const callsOfA = async () => {
    let calls = 0
    for (let call = 0; call < 40; call++) {
      const target = targets.choose(query)
      if (target.address === 'http://a:1') calls++
      await new Promise((done) => target.ask(query.fields, done))
      await nextTurn()
      time.advance(500)
    }
    return calls
  }
  t.is(await callsOfA(), 1)
  isDead = false
  t.true((await callsOfA()) > 10)
})
