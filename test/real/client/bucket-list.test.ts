/** The list of buckets, and of keys with conflicts. */
import test from 'ava'
import * as fc from 'fast-check'
import { limits } from '../../../src/common/limits.js'
import { bucketInIndex, indexPrefix } from '../../../src/node/1-base/storage/format.js'
import { bucketScan } from '../../../src/node/1-base/storage/scan-queue.js'
import { parseScope, TokenSet } from '../../../src/protocol/tokens/tokens.js'
import { hashOf } from '../../../src/server/access.js'
import { startTestCluster } from '../../../src/testing/index.js'
import { fetchWrite } from '../../support/processes/http.js'
import { rotunda } from '../../support/processes/run.js'
import { all, connected, opened, urlOf } from './client-world.js'

test('the scan gives any range of names in byte order, with seeks that do not depend on keys', async (t) => {
  const bytes = (minLength: number) =>
    fc.array(fc.constantFrom(0, 1, 97, 255), { minLength, maxLength: 4 }).map((each) => Buffer.from(each))
  const name = fc.oneof(bytes(1), fc.constant(Buffer.alloc(limits.bucketBytes, 255)))
  const range = fc.record({
    from: bytes(0),
    to: fc.oneof(bytes(1), fc.constant(Buffer.alloc(256, 255))),
    limit: fc.integer({ min: 1, max: 30 }),
  })
  const property = fc.property(
    fc.uniqueArray(name, { selector: (one) => one.join() }),
    fc.array(bytes(1), { minLength: 5 }),
    range,
    (names, keys, asked) => {
      const index = names
        .flatMap((bucket) => keys.map((key) => indexPrefix(bucket, key)))
        .sort(Buffer.compare)
      const scan = bucketScan(asked)
      let [step, seeks] = [scan.next(), 0]
      for (; !step.done; seeks++) {
        const from = step.value
        const entry = index.find((key) => key.compare(from) >= 0)
        step = scan.next(entry && bucketInIndex(entry))
      }
      const wanted = names.filter((one) => one.compare(asked.from) >= 0 && one.compare(asked.to) < 0)
      t.deepEqual(step.value, wanted.sort(Buffer.compare).slice(0, asked.limit))
      t.true(seeks <= step.value.length + 2 * new Set(names.map(({ length }) => length)).size + 1)
    },
  )
  await fc.assert(property, { numRuns: 500 })
})

test('a token sees the buckets that it may read, and no cursor holds another name', async (t) => {
  const { server, db } = await opened(t, { transport: 'in-process' })
  for (const name of ['a-hidden', 'cat', 'cat-hidden', 'log-hidden', 'shop-a', 'shop-b', 'z-hidden'])
    await db.bucket(name).set('k', 1)
  const token = `rotunda_${'t'.repeat(43)}`
  const grants = ['read:shop-', 'admin:shop-a', 'read=cat', 'write:log', 'status'].map(
    (text) => parseScope(text)!,
  )
  server.database.tokenBook = new TokenSet([
    { hash: hashOf(token), name: 'app', madeMs: 1, endsMs: 0, revoked: false, grants },
  ])
  for (const transport of ['websocket', 'http'] as const) {
    const client = await connected(t, urlOf(server), { transport, token })
    t.deepEqual(await all(client.buckets()), ['cat', 'shop-a', 'shop-b'])
    t.deepEqual(await all(client.buckets({ prefix: 'c' })), ['cat'])
    t.deepEqual(await all(client.buckets({ prefix: 'cat-' })), [])
  }
  const pages = []
  for (let cursor: string | null = ''; cursor !== null;) {
    const { text } = await server.get(`/v1/buckets?limit=1&cursor=${cursor}`, {
      authorization: `Bearer ${token}`,
    })
    const page: { buckets: string[]; cursor: string | null } = JSON.parse(text)
    pages.push(page.buckets)
    cursor = page.cursor
    t.false(Buffer.from(cursor ?? '', 'base64url').includes('hidden'))
  }
  t.deepEqual(pages, [['cat'], ['shop-a'], ['shop-b'], []])
  t.is((await server.get('/v1/buckets?cursor=x')).status, 400)
  t.is((await all(db.buckets())).length, 7)
})

test('three nodes list buckets and conflicts, and clear, as long as a quorum is up', async (t) => {
  const cluster = await startTestCluster()
  t.teardown(() => cluster.stop())
  const url = cluster.urls[0]!
  const db = await connected(t, url)
  const command = async (...words: string[]) => (await rotunda([...words, '--url', url])).stdout.toString()
  const put = (path: string, body: string) =>
    fetchWrite(`${url}/v1/${path}?timeout=60000`, { method: 'PUT', body })
  const many = Array.from({ length: limits.listPageBuckets + 1 }, (_, index) => `tenant ${index}`).sort()
  await Promise.all(many.map((name) => db.bucket(name).set('k', 1)))
  for (const [key, values] of Object.entries({ a: '1', both: '12', repeated: '11', three: '123' }))
    for (const value of values) await put(`kv/carts/${key}`, value)
  await db.bucket('carts').delete('a')
  t.deepEqual(await all(db.buckets()), ['carts', ...many])
  t.is(await command('list', 'carts', '--conflicts'), 'both\nthree\n')

  await cluster.stop('n3')
  await db.bucket('carts').set('both', 3)
  t.is(await command('list', 'carts', '--conflicts', '--limit', '1'), 'three\n')
  t.is((await rotunda(['clear', 'carts', '--prefix', '', '--url', url])).code, 2)
  t.is(await command('clear', 'carts'), 'Deleted 3 keys of carts.\n')
  await db.bucket(Uint8Array.of(255)).set('k', 1)
  t.deepEqual(JSON.parse(await command('list', '--json')), { buckets: [...many, { bucket64: '_w' }] })

  await cluster.stop('n2')
  t.is((await fetch(`${url}/v1/buckets?prefix=none&timeout=60000`)).status, 503)
  t.is((await fetchWrite(`${url}/v1/buckets/carts/clear?timeout=60000`, { method: 'POST' })).status, 503)
})
