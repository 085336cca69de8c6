/** How responses show puts that a proxy or library retried, and puts with `replace`. */
import test from 'ava'
import { limits } from '../../../src/common/limits.js'
import { encodeAttributes } from '../../../src/kernel/index.js'
import { objectOf } from '../../support/model/objects.js'
import { type Answer, TestServer } from '../../support/model/test-server.js'

let server: TestServer
test.before(async () => {
  server = await TestServer.start()
})
test.after.always(() => server.close())

let keys = 0
/** The path of a key that no other test uses. */
function fresh(): string {
  return `/v1/kv/repeats/key-${++keys}`
}

const TEXT = { 'content-type': 'text/plain' }

function context({ headers }: Answer): Record<string, string> {
  return { 'rotunda-context': String(headers['rotunda-context']) }
}

function values({ json }: Answer): string[] {
  return json.versions.map(({ value }: { value?: string }) => (value === undefined ? 'deleted' : atob(value)))
}

/** Simulates a concurrent put at another coordinator. */
function elsewhere(path: string, name: string, value: string, wallMs: number, operation?: string): void {
  const [bucket, key] = path.slice('/v1/kv/'.length).split('/') as [string, string]
  const attributes = encodeAttributes({ contentType: 'text/plain', contentEncoding: '', meta: [] })
  const write = { value, wallMs, attributes, ...(operation === undefined ? {} : { operation }) }
  server.database.merge(Buffer.from(bucket), Buffer.from(key), objectOf(name, write))
}

test('a put that comes again is one version, and does not use up the room for siblings', async (t) => {
  const path = fresh()
  await server.put(path, 'other', TEXT)
  for (let attempt = 0; attempt < limits.siblings + 10; attempt++)
    t.is((await server.put(path, 'same', TEXT)).status, 204)
  t.deepEqual(values(await server.get(path)), ['other', 'same'])
  t.deepEqual(values(await server.get(`${path}?versions=true`)), ['other', 'same'])
})

test('copies that two coordinators took are one version in every answer', async (t) => {
  const path = fresh()
  const [earlier, later] = [1_700_000_000_000, 1_700_000_009_000]
  elsewhere(path, 'x', 'same', later)
  elsewhere(path, 'y', 'same', earlier)
  const got = await server.get(path)
  t.like(got, { status: 200, text: 'same' })
  t.is(got.headers['last-modified'], new Date(later).toUTCString())
  t.regex(String(got.headers.etag), /^"/)
  const { date: _a, ...ofHead } = (await server.head(path)).headers
  const { date: _b, ...ofGet } = got.headers
  t.deepEqual(ofHead, ofGet)
  t.is((await server.get(path, { 'if-none-match': String(got.headers.etag) })).status, 304)

  const all = await server.get(`${path}?versions=true`)
  t.is(all.status, 200, 'there is one version, and this is all that there is of it')
  t.deepEqual(values(all), ['same', 'same'])
  t.deepEqual(all.json.versions.map(({ repeat = false }) => repeat).sort(), [false, true])
  const parts = await server.get(`${path}?versions=true`, { accept: 'multipart/mixed' })
  t.is(parts.text.match(/Rotunda-Repeat: true/g)?.length, 1)

  const explained = await server.get(path.replace('/kv/', '/explain/'))
  const held = explained.json.replicas[0].versions
  t.deepEqual(held.map(({ repeat = false }) => repeat).sort(), [false, true])

  t.is((await server.put(path, 'next', context(got))).status, 204)
  t.deepEqual(values(await server.get(`${path}?versions=true`)), ['next'], 'the context covers both copies')
})

test('among others they are listed once, in JSON and in parts, and by return=body', async (t) => {
  const path = fresh()
  elsewhere(path, 'x', 'same', 1)
  elsewhere(path, 'y', 'same', 2)
  const shown = await server.put(`${path}?return=body`, 'other', TEXT)
  t.is(shown.status, 300)
  t.deepEqual(values(shown).sort(), ['other', 'same'])
  const got = await server.get(path)
  t.is(got.status, 300)
  t.deepEqual(got.json.versions, shown.json.versions)
  t.true(got.json.versions.every((version: object) => !('repeat' in version)))
  const parts = await server.get(path, { accept: 'multipart/mixed' })
  t.is(parts.text.match(/\r\nsame\r\n/g)?.length, 1)
  t.deepEqual((await server.get(`/v1/kv/repeats?prefix=${path.split('/').pop()}`)).json.keys.length, 1)
})

test('two who named their writes are two, and one that has no name is no third', async (t) => {
  const path = fresh()
  const one = await server.put(path, '1', TEXT)
  await server.put(path, '2', { ...TEXT, ...context(one), 'rotunda-operation': 'a' })
  await server.put(path, '2', { ...TEXT, ...context(one), 'rotunda-operation': 'b' })
  await server.put(path, '2', { ...TEXT, ...context(one) })
  t.deepEqual(values(await server.get(path)), ['2', '2'])
  t.deepEqual(values(await server.get(`${path}?versions=true`)), ['2', '2', '2'])
})

test('another type, encoding or meta is another version; the default type said or left out is the same', async (t) => {
  const path = fresh()
  await server.put(path, 'x')
  await server.put(path, 'x', { 'content-type': 'application/octet-stream' })
  t.is((await server.get(path)).status, 200)
  await server.put(path, 'x', TEXT)
  await server.put(path, 'x', { 'content-encoding': 'gzip' })
  await server.put(path, 'x', { 'rotunda-meta-a': '1', 'rotunda-meta-b': '2' })
  await server.put(path, 'x', { 'rotunda-meta-b': '2', 'rotunda-meta-a': '1' })
  t.deepEqual(values(await server.get(path)), ['x', 'x', 'x', 'x'])
})

/** Its client goes on from the answer to the second attempt, and knows nothing of the first. */
test('the answer to a put that came again covers the first attempt', async (t) => {
  const path = fresh()
  const read = await server.put(path, 'old', TEXT)
  await server.put(path, 'new', { ...TEXT, ...context(read) })
  const again = await server.put(path, 'new', { ...TEXT, ...context(read) })
  await server.put(path, 'newer', { ...TEXT, ...context(again) })
  t.like(await server.get(path), { status: 200, text: 'newer' })
})

test('replace=true leaves one value, whatever was there', async (t) => {
  const path = fresh()
  for (const value of ['one', 'two', 'three'])
    t.is((await server.put(`${path}?replace=true`, value)).status, 204)
  t.like(await server.get(path), { status: 200, text: 'three' })
  await server.put(path, 'beside')
  await server.put(`${path}?replace=false`, 'blind')
  t.is((await server.get(path)).json.versions.length, 3)
  t.like(await server.put(`${path}?replace=true&return=body`, 'last'), { status: 200, text: 'last' })
})

test('replace=true with a context is refused, and so is any other word', async (t) => {
  const path = fresh()
  const one = await server.put(path, 'one')
  const both = await server.put(`${path}?replace=true`, 'two', context(one))
  t.is(both.status, 400)
  t.is(both.json.error.code, 'BAD_PARAM')
  t.regex(both.json.error.message, /replace or a context, not both.*Nothing was written/)
  t.is((await server.put(`${path}?replace=false`, 'two', context(one))).status, 204)
  t.is((await server.put(`${path}?replace=1`, 'x')).status, 400)
  t.is((await server.delete(`${path}?replace=true`)).status, 400)
  t.is((await server.get(path)).text, 'two')
})
