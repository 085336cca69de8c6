/** The promises of docs/develop/indexes.md, on real nodes and over both transports. */

import { gzipSync } from 'node:zlib'
import test from 'ava'
import { z } from 'zod'
import { type Bucket, connect, type Index, type ListError, open } from '../../../src/client/node.js'
import { fetchWrite } from '../../support/processes/http.js'
import { cluster, cut, db, heal, n1, sides, times } from './cluster.js'

interface Order {
  status: 'open' | 'paid'
  total: number
  tags?: string[]
  address?: { city: string | null }
}

const overHttp = open(cluster.urls, { transport: 'http', timeoutMs: 60_000 })
test.after.always(() => overHttp.close())

async function keysOf(index: Pick<Index<unknown, never>, 'keys'>, options: object = {}): Promise<string> {
  const keys: string[] = []
  for await (const key of index.keys(options)) keys.push(key)
  return keys.join(' ')
}

/** An index on `v`, with a key for each of these values. */
async function indexed(name: string, values: Record<string, unknown>) {
  const bucket = db.bucket<{ v: unknown }>(name)
  await bucket.setMany(Object.entries(values).map(([key, v]) => [key, { v }]))
  await bucket.index('v').create()
  return bucket.index('v')
}

const http = (path: string, init: RequestInit = {}) => fetchWrite(`${cluster.urls[0]}/v1/${path}`, init)

const timeOn = (day: number) => new Date(`2030-03-0${day}T10:00:00Z`)
const DAY_2 = { from: new Date('2030-03-02'), below: new Date('2030-03-03') }
const REFUSED = { code: 'CODEC', message: /^a Date cannot query v: .*--types v:time/ }

test.serial('a Date finds what a schema has stored as text, milliseconds or seconds', async (t) => {
  const forms = {
    text: z.coerce.date(),
    milliseconds: z.number().transform((ms) => new Date(ms)),
    seconds: z.codec(z.number(), z.date(), {
      decode: (s) => new Date(s * 1_000),
      encode: (date) => +date / 1_000,
    }),
  }
  for (const [form, v] of Object.entries(forms))
    for (const [kind, client] of [
      ['bucket', overHttp],
      ['documents', db],
      ['atomic', db],
    ] as const) {
      const bucket = client[kind as 'bucket'](`${form}-${kind}`, { schema: z.object({ v }) })
      const index = bucket.index('v')
      await index.create()
      t.is(await keysOf(index, DAY_2), '')
      await times(3, (at) => bucket.set(`a/${at + 1}`, { v: timeOn(at + 1) }))
      for (const query of [DAY_2, { equals: timeOn(2) }, { equals: timeOn(2), prefix: 'a/' }])
        t.is(await keysOf(index, query), 'a/2', `${form} in ${kind}`)
      t.is(await keysOf(index, { oneOf: [timeOn(3), null, timeOn(1)] }), 'a/1 a/3')
      t.is(await index.count({ below: new Date(8.64e15) }), 3)
    }
})

test.serial('a Date is refused for times in a form that it would miss', async (t) => {
  const forms = [
    '2030-03-02 10:00:00',
    '2030-03-02 11:00:00+01',
    '2030-03-02T11:00:00+01:00',
    '2030-03-02',
    timeOn(2).toUTCString(),
    +timeOn(2),
    { $date: timeOn(2).toJSON() },
  ]
  for (const [at, form] of forms.entries()) {
    const index = await indexed(`other-times-${at}`, { 'a/2': form })
    for (const query of [DAY_2, { equals: timeOn(2), prefix: 'a/' }])
      await t.throwsAsync(index.page(query), REFUSED)
  }
})

test.serial('a Date is refused for one imported time among good ones, until that is converted', async (t) => {
  const index = await indexed('mixed-times', {
    a: timeOn(1).toJSON(),
    b: '2030-03-02 10:00:00+00',
    c: timeOn(3).toJSON(),
    d: 'never',
    e: null,
  })
  await t.throwsAsync(index.count(DAY_2), REFUSED)
  await db.bucket('mixed-times').set('b', { v: timeOn(2).toJSON() })
  t.is(await keysOf(index, DAY_2), 'b')
})

test.serial('a Date finds the form of times that only keys in the middle of a bucket have', async (t) => {
  const others = Object.fromEntries([...'abcdefuvwxyz'].map((key) => [key, null]))
  const sql = await indexed('rare-sql-times', { ...others, m: '2030-03-02 10:00:00+00' })
  t.is(await keysOf(sql, DAY_2), 'm')
  const numbers = await indexed('rare-number-times', { ...others, m: +timeOn(2) })
  for (const query of [DAY_2, { equals: timeOn(2), start: 'a' }])
    await t.throwsAsync(numbers.page(query), REFUSED)
})

test.serial('a Date finds other ISO texts in UTC by whole seconds, and not by equals', async (t) => {
  const index = await indexed('utc-times', {
    a: '2030-03-02T00:00:00+00:00',
    b: '2030-03-02T23:59:59Z',
    c: '2030-03-03T00:00:00+00:00',
  })
  t.is(await keysOf(index, DAY_2), 'a b')
  await t.throwsAsync(index.page({ equals: DAY_2.from }), REFUSED)
})

test.serial('a Date finds the UTC times of SQL, until an ISO text stands among them', async (t) => {
  const index = await indexed('sql-times', {
    a: '2030-03-01 23:59:59.5+00',
    b: '2030-03-02 00:00:00+00',
    c: '2030-03-03 00:00:00+00',
  })
  t.is(await keysOf(index, DAY_2), 'b')
  await db.bucket('sql-times').set('d', { v: timeOn(2).toJSON() })
  await t.throwsAsync(index.page(DAY_2), REFUSED)
})

test.serial('a Date is refused under a codec that no index reads', async (t) => {
  const own = {
    contentType: 'text/plain',
    encode: ({ v }: { v: Date }) => Buffer.from(v.toJSON()),
    decode: (bytes: Uint8Array) => ({ v: new Date(Buffer.from(bytes).toString()) }),
  }
  const bucket = db.bucket<{ v: Date }>('coded-times', { codec: own })
  await bucket.index('v').create()
  await bucket.set('a', { v: timeOn(2) })
  await t.throwsAsync(bucket.index('v').page(DAY_2), REFUSED)
})

for (const [name, client] of Object.entries({ WebSocket: db, HTTP: overHttp })) {
  test.serial(
    `${name}: an index finds old and new keys, follows their changes, and can be dropped`,
    async (t) => {
      const orders = client.bucket<Order>(`orders-${name}`)
      const byStatus = orders.index('status')
      await orders.set('alice/1', { status: 'paid', total: 5 })
      t.like(await t.throwsAsync(byStatus.page()), { code: 'BAD_PARAM', reason: 'no-index' })
      await t.throwsAsync(client.bucket(`orders-${name}`).index('größe').page(), {
        message: /bucket "orders-.*" has no index on the field "größe"/,
      })
      await byStatus.create()
      await byStatus.create()
      for (const key of ['alice/2', 'alice/3', 'bob/1']) await orders.set(key, { status: 'paid', total: 7 })
      await orders.set('alice/2', { status: 'open', total: 7 })
      t.is(await keysOf(byStatus), 'alice/2 alice/1 alice/3 bob/1')
      const asked = { equals: 'paid', prefix: 'alice/', reverse: true, limit: 1 } as const
      const { entries, cursor } = await byStatus.page(asked)
      t.deepEqual(entries, [['alice/3', { status: 'paid', total: 7 }]])
      const { previous, ...second } = await byStatus.page({ ...asked, cursor })
      t.deepEqual(await byStatus.page({ ...asked, cursor: previous }), { entries, cursor })
      t.deepEqual(second, {
        entries: [['alice/1', { status: 'paid', total: 5 }]],
        cursor: undefined,
      })
      await t.throwsAsync(byStatus.page({ ...asked, equals: 'open', cursor }), { message: /cursor/ })
      t.is(await keysOf(byStatus, { equals: 'paid', start: 'alice/2', end: 'bob/1' }), 'alice/3')
      await orders.clear({ prefix: 'alice/' })
      t.is(await byStatus.count({ equals: 'paid' }), 1)
      await byStatus.drop()
      await byStatus.drop()
      t.like(await t.throwsAsync(byStatus.page({ r: 'all' })), { reason: 'no-index' })
    },
  )

  test.serial(`${name}: a grouped index answers every condition within one group`, async (t) => {
    for (const kind of ['bucket', 'documents', 'atomic']) {
      const bucket = client[kind as 'bucket']<{ v: unknown }>(`groups-${kind}-${name}`)
      const [index, plain, prefix] = [bucket.index('v', { grouped: true }), bucket.index('v'), 'é/']
      const values = {
        'é/': 3,
        'é/a': [1, 'x/y'],
        'é/b/c': 1,
        'é/d': 'x',
        é: 1,
        'éa/a': 1,
        'a/é/': 1,
        '/a': 1,
      }
      for (const [key, v] of Object.entries(values)) await bucket.set(key, { v })
      await plain.create()
      t.like(await t.throwsAsync(index.page({ prefix })), { reason: 'no-index' })
      await index.create()
      await bucket.set('é/', { v: 2 })
      const queries = [
        [{}, 'é/a é/b/c é/ é/d'],
        [{ from: 2, below: 3 }, 'é/'],
        [{ startsWith: 'x', reverse: true }, 'é/a é/d'],
        [{ equals: 1, start: 'é/b' }, 'é/b/c'],
        [{ equals: 1, start: 'a', end: 'éa' }, 'é/a é/b/c'],
        [{ equals: 1, start: 'éa' }, ''],
        [{ equals: 1, end: 'é' }, ''],
        [{ prefix: '/' }, '/a'],
      ] as const
      for (const [query, keys] of queries) t.is(await keysOf(index, { prefix, ...query }), keys)
      t.deepEqual(
        [
          await index.count({ prefix, limit: 3 }),
          await bucket.count({ limit: 5 }),
          await bucket.count({ limit: 9 }),
        ],
        [3, 5, 8],
      )
      const { cursor } = await index.page({ prefix, equals: 1, limit: 1 })
      t.deepEqual((await index.page({ prefix, equals: 1, cursor })).entries, [['é/b/c', { v: 1 }]])
      await t.throwsAsync(plain.page({ prefix, equals: 1, cursor }), { message: /cursor/ })
      for (const wrong of ['', 'é'])
        await t.throwsAsync(index.page({ prefix: wrong, equals: 1 }), {
          code: 'BAD_PARAM',
          message: /one group/,
        })
      await bucket.set('/a', { v: new Date(0).toJSON() })
      t.is(await keysOf(index, { prefix: '/', equals: new Date(0), start: '/a' }), '/a')
      await index.drop()
      t.like(await t.throwsAsync(index.page({ prefix })), { reason: 'no-index' })
      t.is(await plain.count(), 8)
    }
  })

  test.serial(`${name}: atomic keys have indexes of their own`, async (t) => {
    const seats = client.atomic<{ owner: string }>(`seats-${name}`)
    await seats.create('1a', { owner: 'a+b &é' })
    await seats.index('owner').create()
    await seats.create('1b', { owner: 'bob' })
    await seats.update('1b', () => ({ owner: 'a+b &é' }))
    await seats.delete('1a')
    t.deepEqual((await seats.index('owner').page({ equals: 'a+b &é' })).entries, [
      ['1b', { owner: 'a+b &é' }],
    ])
    t.like(await t.throwsAsync(client.bucket(`seats-${name}`).index('owner').count()), { reason: 'no-index' })
  })

  test.serial(
    `${name}: a key matches by any sibling, and a ListError goes on behind its position`,
    async (t) => {
      const bucket = client.bucket<{ v: number }>(`siblings-${name}`)
      const index = bucket.index('v')
      await index.create()
      for (const [key, v] of [
        ['z', 1],
        ['m', 2],
        ['m', 9],
        ['a', 3],
      ] as const)
        await bucket.put(key, { v }, { context: null })
      t.is(await keysOf(index, { equals: 9 }), 'm')
      const error = (await t.throwsAsync(index.page())) as ListError
      t.deepEqual([error.key, error.entries], ['m', [['z', { v: 1 }]]])
      t.deepEqual((await index.page({ cursor: error.cursor })).entries, [['a', { v: 3 }]])
    },
  )
}

test.serial('terms sort by type and then by value, and bounds keep to their type', async (t) => {
  const values = { i: null, h: false, g: true, f: -2.5, e: 0, d: 10, c: '', b: '10', a: 'é', x: {}, y: [[1]] }
  const index = await indexed('types', values)
  t.is(await keysOf(index), 'i h g f e d c b a')
  t.is(await keysOf(index, { from: 0 }), 'e d')
  t.is(await keysOf(index, { below: 10, reverse: true }), 'e f')
  t.is(await keysOf(index, { below: 'é' }), 'c b')
  t.is(await keysOf(index, { startsWith: '' }), 'c b a')
  t.is(await keysOf(index, { equals: null }), 'i')
  t.is(await keysOf(index, { from: 5, below: 1 }), '')
})

test.serial('long texts match exactly, and sort by their first 256 bytes', async (t) => {
  const long = 'x'.repeat(300)
  const index = await indexed('long', { a: `${long}2`, b: `${long}1`, c: '\ud800', d: '\ufffd' })
  t.is(await keysOf(index, { startsWith: long }), 'a b')
  t.is(await keysOf(index, { equals: `${long}1` }), 'b')
  t.is(await keysOf(index, { below: `${long}2` }), 'b')
  t.is(await keysOf(index, { equals: '\ud800' }), 'c')
})

test.serial('a key with several terms comes once, at its first match, with any size of page', async (t) => {
  const index = await indexed('arrays', { a: [5, 1, 9], b: [2, 3, 4, 6, 7], c: 8 })
  for (const [options, wanted] of [
    [{}, 'abc'],
    [{ from: 2 }, 'bac'],
    [{ reverse: true }, 'acb'],
  ] as const)
    for (const limit of [1, 2, 5]) {
      let [keys, cursor] = ['', undefined as string | undefined]
      do {
        const page = await index.page({ ...options, limit, cursor })
        keys += page.entries.map(([key]) => key).join('')
        cursor = page.cursor
      } while (cursor)
      t.is(keys, wanted)
    }
})

test.serial(
  'every JSON object counts, whatever its type; other and expired values match nothing',
  async (t) => {
    const index = await indexed('raw', {})
    const json = '{"v":1}'
    const bodies = {
      text: json,
      bom: `\ufeff\r\n ${json}`,
      array: `[${json}]`,
      cut: '{"v":1',
      gzip: gzipSync(json),
    }
    for (const [key, body] of Object.entries({ ...bodies, 'old?expiresAt=2020-01-01T00:00:00Z': json }))
      t.is((await http(`kv/raw/${key}`, { method: 'PUT', body })).status, 204)
    t.is(await keysOf(index), 'bom text')
  },
)

test.serial('documents are found by nested fields, members of sets and sums', async (t) => {
  const [near, far] = sides((side) => side.documents<Order>('documents'))
  for (const field of ['address.city', 'tags', 'total'] as const) await near.index(field).create()
  await near.change('o', { set: { address: { city: 'Oslo' }, total: 5 }, add: { tags: ['a'] } }, { w: 'all' })
  cut('n3')
  await near.change('o', { increment: { total: 1 }, remove: { tags: ['a'] } })
  await far.change('o', { increment: { total: 2 }, add: { tags: ['b'] } }, { w: 1 })
  await heal()
  await near.change('o', { set: { status: 'paid' } }, { w: 'all' })
  t.is(await keysOf(far.index('address.city'), { equals: 'Oslo' }), 'o')
  t.is(await keysOf(far.index('total'), { equals: 8 }), 'o')
  t.is(await keysOf(far.index('total'), { below: 8 }), '')
  t.deepEqual(await times(2, (at) => far.index('tags').count({ equals: 'ab'[at]! })), [0, 1])
})

test.serial('an index is created and queried while a node is cut off, which then catches up', async (t) => {
  const [near, far] = sides((side) => side.bucket<Order>('apart'))
  await near.set('o', { status: 'open', total: 1 }, { w: 'all' })
  cut('n3')
  await near.index('status').create()
  await near.set('o', { status: 'paid', total: 1 })
  t.is(await keysOf(near.index('status'), { equals: 'paid' }), 'o')
  await heal()
  cut('n1')
  t.is(await keysOf(far.index('status'), { equals: 'open' }), '')
  t.is(await keysOf(far.index('status'), { equals: 'paid' }), 'o')
})

test.serial(
  'a write may not grow a field beyond 1,000 terms, and older values are indexed whole',
  async (t) => {
    const upTo = (length: number) => ({ v: Array.from({ length }, (_, at) => at) })
    const index = await indexed('many', { old: upTo(1_500).v })
    const [plain, documents, atomic] = [
      db.bucket('many'),
      db.documents<{ v: number[] }>('many'),
      db.atomic('many'),
    ]
    await atomic.index('v').create()
    t.is(await keysOf(index, { equals: 1_499 }), 'old')
    await plain.set('old', upTo(1_400))
    await documents.change('old', { remove: { v: [7] } })
    await plain.set('new', upTo(1_000))
    for (const write of [
      () => plain.set('new', upTo(1_001)),
      () => documents.change('new', { add: { v: [-1] } }),
      () => documents.change('old', { add: { v: [-1] } }),
      () => atomic.create('new', upTo(1_001)),
    ])
      t.like(await t.throwsAsync(write), { code: 'TOO_LARGE', isIndeterminate: false })
    t.is(await keysOf(index), 'new old')
  },
)

test.serial('a narrow token queries its own keys only, and changes no index', async (t) => {
  await indexed('tenants', { 'alice/1': 1, 'bob/1': 1 })
  await db.bucket('tenants').index('v', { grouped: true }).create()
  const { token } = await cluster.narrowToken({
    allow: [{ bucket: 'tenants', prefix: 'alice/', write: true }],
  })
  for (const transport of ['http', 'websocket'] as const) {
    const client = await connect(cluster.urls, { token, transport })
    t.teardown(() => client.close())
    const index = client.bucket('tenants').index('v')
    t.is(await keysOf(index, { equals: 1, prefix: 'alice/' }), 'alice/1')
    for (const call of [() => index.page({ equals: 1 }), index.page, index.drop, index.create])
      await t.throwsAsync(call, { code: 'FORBIDDEN' })
    await t.throwsAsync(index.page({ from: 0, prefix: 'alice/' }), { code: 'BAD_PARAM' })
    const grouped = client.bucket('tenants').index('v', { grouped: true })
    t.is(await keysOf(grouped, { from: 0, prefix: 'alice/' }), 'alice/1')
    await t.throwsAsync(grouped.page({ from: 0, prefix: 'bob/' }), { code: 'FORBIDDEN' })
  }
})

test.serial(
  'options that an index or a mirror would ignore are refused, with the way that works',
  async (t) => {
    const bucket = db.bucket('ignored')
    const calls = [
      [() => bucket.index('a').create({ unique: true } as never), /atomic key/],
      [() => bucket.index('a', { unique: true } as never), /atomic key/],
      [() => bucket.index('a', 'b' as never), /takes { grouped }/],
      [() => bucket.index('a', { group: true } as never), /did you mean grouped/],
      [() => bucket.index('a').drop({ grouped: true } as never), /give it to bucket\.index/],
      [() => bucket.index('a').page({ grouped: true } as never), /give it to bucket\.index/],
      [() => bucket.mirror({ index: 'a', equals: 1 } as never), /use index\(field\)/],
      [() => db.atomic('ignored').watch({ equals: null } as never), /index\.mirror/],
    ] as const
    for (const [call, message] of calls)
      await t.throwsAsync(async () => call(), { name: 'TypeError', message })
  },
)

test.serial('the routes list indexes, bound their number, and refuse bad queries', async (t) => {
  await indexed('routes', { k: 'paid' })
  t.deepEqual(await (await http('buckets/routes/indexes')).json(), { indexes: [{ field: 'v', ready: true }] })
  t.deepEqual(await (await http('buckets/routes/indexes?atomic=true')).json(), { indexes: [] })
  t.is((await http('buckets/routes', { method: 'DELETE' })).status, 204)
  t.deepEqual(await (await http('kv/routes?index=v&equals="paid"')).json(), { keys: ['k'], cursor: null })
  const bad =
    'oneOf=1 oneOf=[[1]] oneOf=[1e99] oneOf=[1]&equals=1 equals=paid equals= equals=[1] equals=9007199254740993 equals=1&from=0 from=1&below="a" from=null startsWith=1 prefix=k from=1&end=k conflicts=true aside=lacks:w aside=siblings&equals=1'
  for (const query of [...bad.split(' ').map((one) => `index=v&${one}`), 'equals=1', 'index='])
    t.is((await http(`kv/routes?${query}`)).status, 400, query)
  const create = async (field: string) =>
    (await http(`buckets/routes/indexes/${field}`, { method: 'PUT' })).status
  for (const field of ['', 'a..b', 'a%0A', 'a/b', 'x'.repeat(256)]) t.is(await create(field), 400, field)
  for (const field of 'abcdefgv') t.is(await create(field), 204)
  t.is(await create('h'), 400)
})

test.serial(
  'a condition that is undefined, mistyped or given to a plain listing is a TypeError',
  async (t) => {
    const bucket = n1.bucket('routes')
    const wrong = [
      { equals: undefined },
      { equals: Number.NaN },
      { equals: {} },
      { oneOf: undefined },
      { oneOf: 'ab' },
      { oneOf: [1, undefined] },
      { oneOf: Array(101).fill(1) },
      { equal: 1 },
      { gte: 1 },
      { to: 1 },
    ]
    for (const options of wrong)
      await t.throwsAsync(bucket.index('v').page(options as never), { instanceOf: TypeError })
    await t.throwsAsync(bucket.page({ index: 'v', equals: 1 } as never), { message: /use index\(field\)/ })
  },
)

/** Only the compiler runs this. */
export function typed(orders: Bucket<Order>): Promise<{ entries: [string, Order][] }> {
  // @ts-expect-error: no such field
  orders.index('state')
  // @ts-expect-error: an object has no terms
  orders.index('address')
  // @ts-expect-error: no such status
  void orders.index('status').page({ equals: 'lost' })
  // @ts-expect-error: a number
  void orders.index('total').page({ startsWith: '1' })
  void orders.index('tags').page({ equals: 'gift' })
  return orders.index('address.city').page({ equals: null })
}
