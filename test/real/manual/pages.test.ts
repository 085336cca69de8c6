/** Previous pages and `oneOf`, on real nodes and over both transports. */
import test, { type ExecutionContext } from 'ava'
import { type ListError, open, type Page } from '../../../src/client/node.js'
import { cluster, db } from './cluster.js'

const overHttp = open(cluster.urls, { transport: 'http', timeoutMs: 60_000 })
test.after.always(() => overHttp.close())

const keysOf = ({ entries }: Page<unknown>) => entries.map(([key]) => key).join(' ')

/** Pages to the end, back to the start and forth again. Returns all keys. */
async function walk(
  t: ExecutionContext,
  source: { page(options: object): Promise<Page<unknown>> },
  query = {},
) {
  const page = (cursor?: string) => source.page({ limit: 2, ...query, cursor })
  const forth = [await page()]
  while (forth.at(-1)!.cursor) forth.push(await page(forth.at(-1)!.cursor))
  const back = [forth.at(-1)!]
  while (back[0]!.previous) back.unshift(await page(back[0]!.previous))
  t.deepEqual(back.map(keysOf), forth.map(keysOf), JSON.stringify(query))
  t.false('previous' in forth[0]!)
  for (const [at, { cursor }] of back.slice(0, -1).entries())
    t.is(keysOf(await page(cursor)), keysOf(forth[at + 1]!))
  return forth.map(keysOf).join(' ')
}

const LONG = 'x'.repeat(300)
const TERMS = {
  'a/1': [1, 9],
  'a/2': 5,
  'a/3': [9, 3, 5],
  'a/4': `${LONG}1`,
  'a/5': `${LONG}2`,
  'b/1': 3,
  'b/2': [null, 9],
}

test.before(async () => {
  const bucket = db.bucket<{ v: unknown }>('paged')
  await bucket.setMany(Object.entries(TERMS).map(([key, v]) => [key, { v }]))
  await Promise.all([false, true].map((grouped) => bucket.index('v', { grouped }).create()))
})

for (const [name, client] of Object.entries({ WebSocket: db, HTTP: overHttp })) {
  const bucket = client.bucket<{ v: unknown }>('paged')

  test(`${name}: previous gives the same pages, also of keys with several terms`, async (t) => {
    t.is(await walk(t, bucket), Object.keys(TERMS).join(' '))
    t.is(await walk(t, bucket, { reverse: true, start: 'a/2', end: 'b/2' }), 'b/1 a/5 a/4 a/3 a/2')
    t.is(await walk(t, bucket.index('v')), 'b/2 a/1 a/3 b/1 a/2 a/4 a/5')
    t.is(await walk(t, bucket.index('v'), { from: 0, reverse: true }), 'b/2 a/3 a/1 a/2 b/1')
  })

  test(`${name}: oneOf lists each key once, by term and then by key`, async (t) => {
    const [plain, grouped] = [bucket.index('v'), bucket.index('v', { grouped: true })]
    t.is(await walk(t, plain, { oneOf: [9, 3, 7, 3] }), 'a/3 b/1 a/1 b/2')
    t.is(await walk(t, plain, { oneOf: [9, 3], reverse: true }), 'b/2 a/3 a/1 b/1')
    t.is(await walk(t, plain, { oneOf: [9, 5, 3], prefix: 'a/', start: 'a/2' }), 'a/3 a/2')
    t.is(await walk(t, plain, { oneOf: [`${LONG}2`, `${LONG}3`, null] }), 'b/2 a/5')
    t.is(await walk(t, grouped, { oneOf: [9, 3], prefix: 'b/' }), 'b/1 b/2')
    t.is(await plain.count({ oneOf: [] }), 0)
    const { cursor } = await plain.page({ oneOf: [3, 9], limit: 1 })
    await t.throwsAsync(plain.page({ oneOf: [3, 5, 9], cursor }), { message: /cursor/ })
  })
}

test('a previous page may take several requests', async (t) => {
  const bucket = db.bucket('long-pages')
  await bucket.setMany(Array.from({ length: 1_010 }, (_, at) => [`${1_000 + at}`, at]))
  await walk(t, bucket, { limit: 503 })
})

test('previous leaves a page whose keys are gone, and leads to the first page if all before are gone', async (t) => {
  const bucket = db.bucket('shrinking')
  await bucket.setMany([...'abcdef'].map((key) => [key, 1]))
  const page = (cursor?: string) => bucket.page({ limit: 2, cursor })
  const second = await page((await page()).cursor)
  await bucket.deleteMany([...'abef'])
  const third = await page(second.cursor)
  t.is(keysOf(third), '')
  for (const { previous } of [third, second])
    t.deepEqual(await page(previous), { entries: second.entries, cursor: undefined })
})

test('the cursor of a ListError on the way back goes on back', async (t) => {
  const bucket = db.bucket('broken-page')
  await bucket.setMany([...'acd'].map((key) => [key, 1]))
  await db.bucket('broken-page', { codec: 'bytes' }).set('b', Buffer.from('{'))
  const { cursor } = await bucket.page({ limit: 2, onError() {} })
  const { previous } = await bucket.page({ cursor })
  const error = (await t.throwsAsync(bucket.page({ cursor: previous }))) as ListError
  t.deepEqual([error.entries, keysOf(await bucket.page({ cursor: error.cursor }))], [[['c', 1]], 'a'])
})
