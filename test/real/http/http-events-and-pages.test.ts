/** What browsers and other standard clients need of HTTP: CORS, and the rules of server-sent events. */
import test from 'ava'
import { startNode } from '../../../src/index.js'
import { TestServer } from '../../support/model/test-server.js'

const origin = 'https://shop.example'
const EVENTS = { accept: 'text/event-stream' }
const ALLOW = 'access-control-allow-origin'

const node = await startNode({
  name: 'a',
  engine: 'memory',
  listen: '127.0.0.1:0',
  peerListen: '127.0.0.1:0',
})
test.after.always(() => node.stop())

async function untilReady(path: string, headers: Record<string, string> = {}) {
  const response = await fetch(`${node.url}/v1/kv/${path}`, { headers: { ...EVENTS, ...headers } })
  let text = ''
  for await (const part of response.body!.pipeThrough(new TextDecoderStream())) {
    text += part
    if (text.includes('"ready"')) break
  }
  return { text, headers: response.headers }
}

function preflight(server: TestServer, path: string, from = origin) {
  const asked = {
    'access-control-request-method': 'PUT',
    'access-control-request-headers': 'authorization,rotunda-meta-a',
  }
  return fetch(`http://127.0.0.1:${server.port}${path}`, {
    method: 'OPTIONS',
    headers: { origin: from, ...asked },
  })
}

test('the preflight of an allowed page needs no token, and the page can read refusals', async (t) => {
  const server = await TestServer.during(t, { allowedOrigins: [origin], requireAuth: true })
  for (const path of [
    '/v1/kv/b/k',
    '/v1/kv64/Yg?prefix=',
    '/v1/buckets',
    '/v1/buckets64/Yg/clear',
    '/health/live',
  ]) {
    const { status, headers } = await preflight(server, path)
    t.deepEqual([status, headers.get(ALLOW)], [204, origin], path)
    t.is(headers.get('access-control-allow-headers'), 'authorization,rotunda-meta-a')
    t.is(headers.get('access-control-allow-credentials'), null)
  }
  t.regex((await preflight(server, '/v1/kv/b/k')).headers.get('access-control-allow-methods')!, /PUT.*PATCH/)
  const refusal = await server.get('/v1/kv/b', { origin, ...EVENTS })
  t.deepEqual([refusal.json.error.code, refusal.headers[ALLOW]], ['UNAUTHENTICATED', origin])
})

test('other pages can read nothing, and allowed ones no metrics or tokens', async (t) => {
  const server = await TestServer.during(t, { allowedOrigins: [origin] })
  await server.put('/v1/kv/b/k', 'v')
  t.like((await server.get('/v1/kv/b/k', { origin })).headers, { [ALLOW]: origin, vary: 'Accept, Origin' })
  for (const other of ['https://shop.example.evil.example', 'http://shop.example', 'null']) {
    const { status, headers } = await preflight(server, '/v1/kv/b/k', other)
    t.deepEqual([status, headers.get(ALLOW)], [403, null])
    t.like((await server.get('/v1/kv/b/k', { origin: other })).headers, {
      [ALLOW]: undefined,
      vary: 'Accept, Origin',
    })
  }
  for (const path of ['/metrics', '/v1/tokens', '/v1/cluster/backup']) {
    t.is((await preflight(server, path)).headers.get(ALLOW), null)
    t.is((await server.get(path, { origin })).headers[ALLOW], undefined)
  }
})

test('a refusal that may pass is a stream that keeps the id; a final one has its status', async (t) => {
  // Its database refuses all watches as NOT_READY.
  const server = await TestServer.during(t)
  const first = await server.get('/v1/kv/b', EVENTS)
  t.is(first.status, 200)
  t.regex(first.text, /^retry: 1000\n\nevent: error\ndata: {"type":"error","code":"NOT_READY",.*}\n\n$/)
  t.regex(
    (await server.get('/v1/kv/b/k', { ...EVENTS, 'last-event-id': 'abc' })).text,
    /^retry: 1000\nid: abc\n\n/,
  )
  t.is((await server.get('/v1/kv/b?prefx=a', EVENTS)).status, 400)
  server.api.drain()
  t.is((await server.get('/health/ready', EVENTS)).status, 503)
})

test('answers that Accept has chosen say so, and HEAD chooses as GET does', async (t) => {
  const server = await TestServer.during(t)
  for (const path of ['/v1/kv/b', '/v1/cluster']) {
    const { headers } = await server.get(path, { accept: 'application/json, text/event-stream;q=0.5' })
    t.like(headers, { 'content-type': 'application/json', vary: 'Accept' })
    t.regex(
      (await server.send('HEAD', path, { headers: EVENTS })).headers['content-type']!,
      /^text\/event-stream/,
    )
  }
})

test('a resumed stream names its id before its first blank line, and never a forged one', async (t) => {
  const [, id] = /^id: (.+)$/m.exec((await untilReady('resumed?initial=false')).text)!
  for (const { text } of [
    await untilReady('resumed', { 'last-event-id': id! }),
    await untilReady(`resumed?cursor=${id}`),
  ])
    t.true(text.startsWith(`retry: 1000\nid: ${id}\n\n`))
  t.regex(
    (await untilReady('resumed', { 'last-event-id': '\u0085event: x' })).text,
    /^retry: 1000\nid: 0\n\nevent: restart/,
  )
})

test('a long cursor passes in the URL of a watch, and no other long parameter', async (t) => {
  t.regex((await untilReady(`long?cursor=${'A'.repeat(9_600)}`)).text, /event: restart/)
  t.is((await fetch(`${node.url}/v1/kv/long?prefix=${'A'.repeat(9_600)}`, { headers: EVENTS })).status, 414)
})

test('events name their charset, and hold no Unicode line end', async (t) => {
  const odd = 'a\u2028event: restart\u2029b'
  await node.bucket('lines', { codec: 'text' }).set(`${odd}\u0085`, odd)
  const { text, headers } = await untilReady('lines')
  t.is(headers.get('content-type'), 'text/event-stream; charset=utf-8')
  t.notRegex(text, /[\u0085\u2028\u2029]/)
  t.like(JSON.parse(/^data: (.*"change".*)$/m.exec(text)![1]!), {
    key: `${odd}\u0085`,
    versions: [{ text: odd }],
  })
})
