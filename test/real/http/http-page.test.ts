/**
 * The dashboard's files: only browsers get them at `/`, they hold no data, and they have a strict
 * Content-Security-Policy.
 */
import test from 'ava'
import { TestServer } from '../../support/model/test-server.js'

const BROWSER = 'text/html,application/xhtml+xml,application/xml;q=0.9,image/avif,image/webp,*/*;q=0.8'

let server: TestServer
test.before(async () => {
  server = await TestServer.start()
})
test.after.always(() => server.close())

test('browsers get a page at /, and programs what they always got', async (t) => {
  for (const accept of [BROWSER, 'text/html', 'text/*', 'application/json;q=0.5, text/html']) {
    const page = await server.get('/', { accept })
    t.is(page.status, 200, accept)
    t.is(page.headers['content-type'], 'text/html; charset=utf-8')
    t.is(page.headers.vary, 'Accept')
  }
  const programs = [
    undefined,
    '*/*',
    'application/json',
    'application/json, text/html;q=0.9',
    'text/html;q=0',
    'text/plain',
  ]
  for (const accept of programs) {
    const answer = await server.get('/', accept === undefined ? {} : { accept })
    t.is(answer.status, 404, accept)
    t.is(answer.json.error.code, 'NOT_FOUND')
  }
  for (const method of ['POST', 'PUT', 'DELETE'])
    t.is((await server.send(method, '/', { headers: { accept: BROWSER } })).status, 404, method)
  t.is((await server.send('OPTIONS', '/', { headers: { accept: BROWSER } })).json.ready, true)
})

test('all that it needs comes from the node, and nothing in it is inline', async (t) => {
  const page = await server.get('/', { accept: BROWSER })
  t.notRegex(page.text, /<style|style=|<script[^>]*>[^<]|\bon\w+=|https?:/)
  const files = [...page.text.matchAll(/(?:src|href)="([^"]+)"/g)].map(([, file]) => `/${file}`)
  t.deepEqual(files, ['/page/icon.svg', '/page/page.css', '/page/page.js'])
  for (const file of files) {
    const { status, headers, text } = await server.get(file)
    t.is(status, 200, file)
    t.is(headers['x-content-type-options'], 'nosniff')
    t.notRegex(text, /\burl\((?!#)|@import|innerHTML/, file)
    const again = await server.get(file, { 'if-none-match': String(headers.etag) })
    t.is(again.status, 304)
    t.is(again.text, '')
  }
})

test('its policy lets it load its own files, and only probe other addresses', async (t) => {
  const { headers } = await server.get('/', { accept: BROWSER })
  const policy = String(headers['content-security-policy']).split('; ')
  t.true(policy.includes("default-src 'none'"))
  t.true(policy.includes("script-src 'self'"))
  t.true(policy.includes("style-src 'self'"))
  t.true(policy.includes("frame-ancestors 'none'"))
  t.true(policy.includes("connect-src 'self' http://*:*/health/live https://*:*/health/live"))
})

test('where tokens are demanded the page loads, and all that it would show asks for one', async (t) => {
  const closed = await TestServer.during(t, { requireAuth: true })
  for (const path of ['/', '/page/page.js', '/page/page.css'])
    t.is((await closed.get(path, { accept: BROWSER })).status, 200, path)
  for (const path of ['/v1/cluster', '/v1/cluster/ring', '/metrics'])
    t.is((await closed.get(path, { accept: BROWSER })).status, 401, path)
  t.is((await closed.get('/')).status, 401)
})

test('the cluster shows requests for keys at this node in numbers that are cheap to make', async (t) => {
  const own = await TestServer.during(t)
  await own.put('/v1/kv/b/k', 'x')
  await own.get('/v1/kv/b/k')
  await own.get('/v1/kv/b?prefix=k')
  await own.get('/health/live')
  const { requests } = (await own.get('/v1/cluster')).json
  t.like(requests, { reads: 2, writes: 1, failures: 0 })
  t.is(requests.counts.length, requests.limitsSeconds.length + 1)
  t.is(
    requests.counts.reduce((sum: number, count: number) => sum + count, 0),
    3,
  )
})
