/** What docs/develop/keys.md and docs/reference/http.md promise of listings. */
import test from 'ava'
import { type Client, open, type Page, type PageOptions, union } from '../../../src/client/node.js'
import { rotunda } from '../../support/processes/run.js'
import { all, rejection } from '../client/client-world.js'
import { cluster, db, times } from './cluster.js'

const { url } = cluster.node('n2')
const http = open(url, { transport: 'http', timeoutMs: 60_000 })
test.after.always(() => http.close())

const KEYS = ['a', 'a/1', 'a/2', 'a/3', 'a/ü', 'a0', 'b/1', 'b/2']
const KINDS = {
  plain: (client: Client) => client.bucket<{ key: string }>('range'),
  documents: (client: Client) => client.documents<{ key: string }>('range-documents'),
  atomic: (client: Client) => client.atomic<{ key: string }>('range'),
}

test.before(async () => {
  for (const bucketOf of Object.values(KINDS)) {
    await Promise.all([...KEYS, 'a/22'].map((key) => bucketOf(db).set(key, { key })))
    await bucketOf(db).delete('a/22')
  }
})

async function pages<Value>(
  bucket: { page(options: PageOptions): Promise<Page<Value>> },
  options: PageOptions,
): Promise<string[][]> {
  const found: string[][] = []
  let cursor: string | undefined
  do {
    const page = await bucket.page({ ...options, cursor })
    found.push(page.entries.map(([key]) => key))
    cursor = page.cursor
  } while (cursor !== undefined)
  return found
}

for (const [kind, bucketOf] of Object.entries(KINDS))
  for (const [transport, client] of Object.entries({ WebSocket: db, HTTP: http }))
    test.serial(`${kind} keys are listed by range, in both directions, over ${transport}`, async (t) => {
      const bucket = bucketOf(client)
      for (const [range, expected] of [
        [{}, KEYS],
        [{ prefix: 'a/' }, ['a/1', 'a/2', 'a/3', 'a/ü']],
        [{ start: 'a/2', end: 'a/ü' }, ['a/2', 'a/3']],
        [{ prefix: 'a/', start: 'a', end: 'z' }, ['a/1', 'a/2', 'a/3', 'a/ü']],
        [{ prefix: 'a/', start: 'a/21' }, ['a/3', 'a/ü']],
        [{ prefix: 'b', end: 'a0' }, []],
        [{ start: 'b', end: 'a' }, []],
      ] as const) {
        t.is(await bucket.count(range), expected.length)
        for (const reverse of [false, true]) {
          const keys = reverse ? expected.toReversed() : [...expected]
          const options = { ...range, reverse }
          t.deepEqual(await all(bucket.keys({ ...options, limit: 3 })), keys.slice(0, 3))
          t.deepEqual(
            await all(bucket.entries(options)),
            keys.map((key) => [key, { key }]),
          )
          const paged = await pages(bucket, { ...options, limit: 2 })
          t.deepEqual(paged.flat(), keys)
          t.is(paged.length, Math.max(1, Math.ceil(keys.length / 2)))
        }
      }
    })

test.serial('a cursor belongs to its range and direction', async (t) => {
  const [bucket, range] = [KINDS.plain(db), { prefix: 'a', start: 'a/', end: 'b', limit: 1 }]
  const { cursor } = await bucket.page(range)
  for (const other of [{ reverse: true }, { start: 'a' }, { end: '' }, { prefix: 'a/', start: '/' }])
    t.like(await rejection(bucket.page({ ...range, ...other, cursor })), { code: 'BAD_PARAM' })
  t.like(await bucket.page({ ...range, limit: 5, cursor }), { entries: { length: 4 }, cursor: undefined })
})

test.serial('a page of large values ends early, and the pages lose nothing', async (t) => {
  const large = db.bucket<Uint8Array>('large', { codec: 'bytes' })
  await times(9, (at) => large.set(`${at}`, new Uint8Array(at % 2 === 0 ? 1_000_000 : 60_000)))
  const paged = await pages(large, { limit: 9 })
  t.true(paged.length > 1)
  t.is(paged.flat().join(''), '012345678')
})

test.serial('entries show siblings as get does, and over HTTP as versions=true does', async (t) => {
  for (const value of ['x', 'y']) await db.bucket('pairs').put('k', [value], { context: null, w: 'all' })
  for (const client of [db, http]) {
    t.like(await rejection(client.bucket('pairs').page()), { name: 'SiblingsError' })
    const { entries } = await client.bucket<string[]>('pairs', { merge: union }).page()
    t.deepEqual(entries[0]![1].sort(), ['x', 'y'])
  }
  const json = async (path: string) => (await (await fetch(`${url}/v1/kv/pairs${path}`)).json()) as never
  const [{ entries }, single]: [{ entries: [{ context: string }] }, object] = await Promise.all([
    json('?values=true'),
    json('/k?versions=true'),
  ])
  const { context } = entries[0]
  t.deepEqual(entries, [{ ...single, context }])
  await db.bucket('pairs').put('k', 'merged', { context })
  t.deepEqual((await db.bucket('pairs').page()).entries, [['k', 'merged']])
})

test.serial('a call refuses the options of ranges that it lacks', async (t) => {
  const bucket = db.bucket('range')
  const refusal = async (call: () => unknown) => (await rejection((async () => call())())).message
  t.regex(
    await refusal(() => bucket.keys({ cursor: 'x' } as never)),
    /^cursor is not an option of \w+\.keys:/,
  )
  t.regex(
    await refusal(() => bucket.count({ cursor: 'x' } as never)),
    /^cursor is not an option of \w+\.count:/,
  )
  t.regex(await refusal(() => bucket.page({ offset: 5 } as never)), /did you mean cursor\?/)
  t.regex(
    await refusal(() => bucket.watch({ start: 'a' } as never)),
    /^start is not an option of \w+\.watch:/,
  )
  t.regex(
    await refusal(() => all(db.buckets({ reverse: true } as never))),
    /^reverse is not an option of \w+\.buckets:/,
  )
  t.regex(await refusal(() => all(bucket.entries({ gte: 'a' } as never))), /did you mean start\?/)
  t.regex(await refusal(() => bucket.page({ order: 'desc' } as never)), /did you mean reverse\?/)
  t.regex(await refusal(() => bucket.page({ limit: 1.5 })), /limit must be a whole number/)
  t.regex(await refusal(() => bucket.page({ start: 5 } as never)), /start has a value that cannot be sent/)
  t.regex(await refusal(() => db.atomic('range').page({ r: 'one' } as never)), /^r is not an option/)
})

test.serial('list and export take a range', async (t) => {
  const range = ['--start', 'a/2', '--end', 'b', '--reverse', '--limit', '2', '--url', url]
  const printed = async (...words: string[]) => (await rotunda([...words, ...range])).stdout.toString()
  t.is(await printed('list', 'range', '--values'), 'a0\t{"key":"a0"}\na/ü\t{"key":"a/ü"}\n')
  t.like(JSON.parse(await printed('list', 'range', '--atomic', '--values', '--json')), {
    entries: [{ key: 'a0', value: btoa('{"key":"a0"}') }, { key: 'a/ü' }],
  })
  const lines = (await printed('export', 'range', '-')).trim().split('\n')
  t.deepEqual(
    lines.map((line) => JSON.parse(line).key),
    ['a0', 'a/ü'],
  )
})
