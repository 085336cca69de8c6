/** Values over HTTP, by the contract: what a client may rely on for GET, HEAD, PUT and DELETE of one key. */
import test from 'ava'
import { TestServer } from '../../support/model/test-server.js'

let server: TestServer
test.before(async () => {
  server = await TestServer.start()
})
test.after.always(() => server.close())

let keys = 0
/** The path of a key that no other test uses. */
function fresh(): string {
  return `/v1/kv/values/key-${++keys}`
}

function context(answer: { headers: Record<string, unknown> }): Record<string, string> {
  return { 'rotunda-context': String(answer.headers['rotunda-context']) }
}

test('a put and a get: bytes, type, encoding and meta come back', async (t) => {
  const path = fresh()
  const bytes = Buffer.from([0, 1, 2, 255, 13, 10, 0])
  const put = await server.put(path, bytes, {
    'content-type': 'image/x-odd; charset="q"',
    'content-encoding': 'gzip',
    'Rotunda-Meta-Author': 'me, myself',
    'rotunda-meta-__proto__': 'polluted?',
  })
  t.is(put.status, 204)
  t.is(put.text, '')
  t.truthy(put.headers['rotunda-context'])
  const got = await server.get(path)
  t.is(got.status, 200)
  t.deepEqual(got.body, bytes)
  t.like(got.headers, {
    'content-type': 'image/x-odd; charset="q"',
    'content-encoding': 'gzip',
    'rotunda-meta-author': 'me, myself',
    'cache-control': 'no-cache',
    vary: 'Accept',
    'x-content-type-options': 'nosniff',
    'content-security-policy': 'sandbox',
    'content-length': '7',
  })
  t.is(got.headers['rotunda-meta-__proto__'], 'polluted?')
  t.is(({} as Record<string, unknown>)['polluted?'], undefined)
  t.regex(String(got.headers.etag), /^"[A-Za-z0-9_-]{22}"$/)
  t.true(Math.abs(Date.parse(String(got.headers['last-modified'])) - Date.now()) < 60_000)
  t.deepEqual(context(got), context(put))
})

test('without a content type it is a stream of octets; an odd one is kept as it is', async (t) => {
  const path = fresh()
  const put = await server.put(path, 'x')
  t.is((await server.get(path)).headers['content-type'], 'application/octet-stream')
  await server.put(path, 'x', { ...context(put), 'content-type': 'no type at all' })
  t.is((await server.get(path)).headers['content-type'], 'no type at all')
})

test('empty values are values', async (t) => {
  const path = fresh()
  t.is((await server.put(path, '')).status, 204)
  const got = await server.get(path)
  t.like(got, { status: 200, text: '' })
  t.is(got.headers['content-length'], '0')
})

test('HEAD is GET without the body', async (t) => {
  const path = fresh()
  t.is((await server.send('HEAD', path)).status, 404)
  await server.put(path, 'hello', { 'content-type': 'text/plain' })
  const got = await server.get(path)
  const head = await server.send('HEAD', path)
  t.is(head.text, '')
  t.is(head.status, 200)
  const { date: _a, ...ofHead } = head.headers
  const { date: _b, ...ofGet } = got.headers
  t.deepEqual(ofHead, ofGet)
  await server.put(path, 'blind')
  const several = await server.send('HEAD', path)
  t.is(several.status, 300)
  t.is(several.headers['content-length'], String((await server.get(path)).body.length))
})

test('a key that was never there is a 404 without a context', async (t) => {
  const got = await server.get(fresh())
  t.is(got.status, 404)
  t.is(got.json.error.code, 'NOT_FOUND')
  t.is(got.headers['rotunda-context'], undefined)
})

test('two blind puts are siblings; a put with the context of both leaves one', async (t) => {
  const path = fresh()
  await server.put(path, 'one', { 'content-type': 'text/plain', 'rotunda-meta-n': '1' })
  await server.put(path, 'two', { 'content-type': 'text/html', 'content-encoding': 'br' })
  const both = await server.get(path)
  t.is(both.status, 300)
  t.is(both.headers['content-type'], 'application/json')
  t.like(both.json, { bucket: 'values', key: path.slice('/v1/kv/values/'.length) })
  t.is(both.json.context, both.headers['rotunda-context'])
  t.like(both.json.versions, [
    { contentType: 'text/plain', meta: { n: '1' }, value: Buffer.from('one').toString('base64') },
    {
      contentType: 'text/html',
      contentEncoding: 'br',
      meta: {},
      value: Buffer.from('two').toString('base64'),
    },
  ])
  for (const { writtenAt } of both.json.versions) t.is(new Date(writtenAt).toISOString(), writtenAt)
  for (const name of ['cache-control', 'vary', 'x-content-type-options', 'content-security-policy', 'etag'])
    t.truthy(both.headers[name], name)
  t.is((await server.put(path, 'merged', context(both))).status, 204)
  t.like(await server.get(path), { status: 200, text: 'merged' })
})

test('the context of a blind put does not cover the put before it', async (t) => {
  const path = fresh()
  await server.put(path, 'one')
  const second = await server.put(path, 'two')
  await server.put(path, 'three', context(second))
  const left = (await server.get(path)).json.versions.map(({ value }: { value: string }) => atob(value))
  t.deepEqual(left.sort(), ['one', 'three'])
})

test('several versions as multipart/mixed, each with its own headers', async (t) => {
  const path = fresh()
  await server.put(path, 'one', { 'content-type': 'text/plain', 'rotunda-meta-n': '1' })
  await server.put(path, '\r\n--two--\r\n', { 'content-type': 'text/html' })
  const got = await server.get(path, { accept: 'multipart/mixed' })
  t.is(got.status, 300)
  const boundary = /^multipart\/mixed; boundary="([^"]+)"$/.exec(String(got.headers['content-type']))![1]!
  const [preamble, first, second, end] = got.text.split(`--${boundary}`)
  t.is(preamble, '')
  t.is(end, '--\r\n')
  t.regex(
    first!,
    /^\r\nContent-Type: text\/plain\r\nRotunda-Meta-n: 1\r\nLast-Modified: [^\r]+ GMT\r\n\r\none\r\n$/,
  )
  t.regex(second!, /^\r\nContent-Type: text\/html\r\nLast-Modified: [^\r]+ GMT\r\n\r\n\r\n--two--\r\n\r\n$/)
  t.is((await server.put(path, 'merged', context(got))).status, 204)
  t.is((await server.get(path, { accept: 'multipart/mixed' })).text, 'merged')
})

test('?versions=true lists a single version, tombstones included', async (t) => {
  const path = fresh()
  const put = await server.put(path, 'one')
  await server.delete(path)
  const deleted = await server.get(`${path}?versions=true`)
  t.is(deleted.status, 404)
  t.is(deleted.json.error.code, 'NOT_FOUND')
  t.like(deleted.json.versions, [{ deleted: true }])
  await server.put(path, 'two', context(put))
  for (const accept of ['application/json', '*/*', 'text/plain']) {
    const listed = await server.get(`${path}?versions=true`, { accept })
    t.is(listed.status, 200)
    t.is(listed.json.versions.length, 2)
    t.is(atob(listed.json.versions[0].value), 'two')
    t.true(listed.json.versions[1].deleted)
    t.false('value' in listed.json.versions[1])
  }
  t.is(
    (await server.get(`${path}?versions=true`, { accept: 'multipart/mixed' })).text.match(
      /Rotunda-Deleted: true/g,
    )?.length,
    1,
  )
  t.is((await server.get(path)).text, 'two')
  t.is((await server.get(`${path}?versions=false`)).text, 'two')
  await server.put(path, 'three')
  t.is((await server.get(`${path}?versions=true`)).status, 300)
})

test('DELETE with a context removes what that has seen, and no more', async (t) => {
  const path = fresh()
  const first = await server.put(path, 'one')
  await server.put(path, 'two')
  const deleted = await server.delete(path, context(first))
  t.is(deleted.status, 204)
  t.truthy(deleted.headers['rotunda-context'])
  t.like(await server.get(path), { status: 200, text: 'two' })
})

test('DELETE without a context removes what is there now', async (t) => {
  const path = fresh()
  await server.put(path, 'one')
  await server.put(path, 'two')
  t.is((await server.delete(path)).status, 204)
  const gone = await server.get(path)
  t.is(gone.status, 404)
  t.truthy(gone.headers['rotunda-context'])
})

test('DELETE is idempotent: where nothing is live it is a 204 and writes nothing', async (t) => {
  const path = fresh()
  t.is((await server.delete(path)).status, 204)
  t.is((await server.get(path)).headers['rotunda-context'], undefined)
  await server.put(path, 'one')
  const once = await server.delete(path)
  const before = await server.get(`${path}?versions=true`)
  t.is((await server.delete(path)).status, 204)
  t.is((await server.delete(path, context(once))).status, 204)
  t.deepEqual((await server.get(`${path}?versions=true`)).json.versions, before.json.versions)
})

test('a put concurrent with a delete stays', async (t) => {
  const path = fresh()
  const put = await server.put(path, 'one')
  await server.delete(path, context(put))
  await server.put(path, 'two', context(put))
  t.like(await server.get(path), { status: 200, text: 'two' })
})

test('return=body shows the merged result as GET does, with the context that covers it', async (t) => {
  const path = fresh()
  const one = await server.put(`${path}?return=body`, 'one', { 'content-type': 'text/plain' })
  t.like(one, { status: 200, text: 'one' })
  const { date: _a, ...ofPut } = one.headers
  const { date: _b, ...ofGet } = (await server.get(path)).headers
  t.deepEqual(ofPut, ofGet)
  const two = await server.put(`${path}?return=body`, 'two')
  t.is(two.status, 300)
  t.is(two.json.versions.length, 2)
  await server.put(path, 'merged', context(two))
  t.is((await server.get(path)).text, 'merged')
  const parts = await server.put(`${path}?return=body`, 'more', { accept: 'multipart/mixed' })
  t.regex(String(parts.headers['content-type']), /^multipart\/mixed/)
})

test('return=body after the result was deleted already is a plain 204', async (t) => {
  const path = fresh()
  const operation = { 'rotunda-operation': 'op-1' }
  await server.put(path, 'one', operation)
  await server.delete(path)
  const again = await server.put(`${path}?return=body`, 'one', operation)
  t.is(again.status, 204)
  t.is((await server.get(path)).status, 404)
})

test('the bodies of 300, 404 and 405 name a next step that works', async (t) => {
  const path = fresh()
  const { error } = JSON.parse((await server.get(path)).text)
  t.is(error.message, 'There is nothing here.')
  t.regex(error.help, /GET \/v1\/kv\/BUCKET lists/)
  t.regex(JSON.parse((await server.post(path, 'a')).text).error.help, /^Use [A-Z, ]*PUT/)
  const [, routes] = /GET (\S+) lists all routes/.exec((await server.get('/carts')).text)!
  t.is((await server.get(routes!)).status, 200)
  for (const value of ['a', 'b']) await server.put(path, value)
  t.false('help' in JSON.parse((await server.get(`${path}?versions=true`)).text))
  const [query] = /\?\w+=\w+/.exec(JSON.parse((await server.get(path)).text).help)!
  await server.put(path + query, 'c')
  t.is((await server.get(path)).text, 'c')
})
