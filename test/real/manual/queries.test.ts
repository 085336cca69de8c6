/** A query equals a filter of what its bucket reads, by one field or several, or it is refused. See docs/develop/indexes.md. */

import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { gunzipSync, gzipSync } from 'node:zlib'
import test, { type ExecutionContext } from 'ava'
import { z } from 'zod'
import {
  type Bucket,
  connect,
  type Index,
  type ListError,
  type Mirror,
  newest,
  open,
} from '../../../src/client/node.js'
import { limits } from '../../../src/common/limits.js'
import { cluster, db, times } from './cluster.js'

const overHttp = open(cluster.urls, { transport: 'http', timeoutMs: 60_000 })
test.after.always(() => overHttp.close())

const KINDS = [
  ['documents', db],
  ['bucket', overHttp],
  ['atomic', db],
] as const

type AnyIndex = Index<unknown, never, object>

const keysIn = (mirror: Mirror<unknown>) => [...mirror.keys()].join(' ')

async function until(isSo: () => unknown): Promise<void> {
  for (const endMs = Date.now() + 20_000; !isSo() && Date.now() < endMs;) await sleep(5)
}

async function opened(t: ExecutionContext, index: unknown, query: object) {
  const mirror = await (index as AnyIndex).mirror(query)
  t.teardown(() => mirror.close())
  return mirror
}

async function shows(t: ExecutionContext, mirror: Mirror<unknown>, keys: string): Promise<void> {
  await until(() => mirror.isCurrent && keysIn(mirror) === keys)
  t.deepEqual([keysIn(mirror), mirror.error], [keys, undefined])
}

/** Asserts what `keys`, `count` and pages of two give, forth and back. */
async function gives(t: ExecutionContext, given: unknown, query: object, wanted: string): Promise<void> {
  const index = given as AnyIndex
  const keys = await Array.fromAsync(index.keys(query))
  const pages = [await index.page({ ...query, limit: 2 })]
  while (pages.at(-1)!.cursor)
    pages.push(await index.page({ ...query, limit: 2, cursor: pages.at(-1)!.cursor }))
  const paged = pages.flatMap(({ entries }) => entries.map(([key]) => key))
  t.deepEqual(
    [keys.join(' '), paged.join(' '), await index.count(query)],
    [wanted, wanted, keys.length],
    JSON.stringify(query),
  )
  if (!pages[1]?.entries.length) return
  t.deepEqual(
    (await index.page({ ...query, limit: 2, cursor: pages[1].previous })).entries,
    pages[0]!.entries,
  )
}

async function refuses(t: ExecutionContext, given: unknown, query: object, message: RegExp): Promise<void> {
  const index = given as AnyIndex
  for (const call of [index.page, index.count, index.mirror, (one: object) => index.keys(one).next()])
    await t.throwsAsync(call(query), { code: 'CODEC', message })
}

interface Order {
  city?: string | string[]
  status?: 'open' | 'paid' | string[]
  at?: number
}

const ORDERS: Record<string, Order> = {
  'a/1': { city: 'bonn', status: 'open', at: 30 },
  'a/2': { city: 'bonn', status: 'open', at: 10 },
  'a/3': { city: 'bonn', status: 'paid', at: 20 },
  'a/4': { city: 'bonn', at: 5 },
  'a/5': { status: 'open', at: 1 },
  'b/1': { city: ['bon', 'bonn'], status: 'open', at: 20 },
  'b/2': { city: 'bonn', status: 'open' },
}

for (const [kind, client] of KINDS)
  test.serial(`${kind}: queries and windows by several fields, also in a group`, async (t) => {
    const orders = client[kind as 'bucket']<Order>(`several ${kind}`)
    const fields = ['city', 'status', 'at'] as const
    const [index, grouped] = [orders.index(fields), orders.index(fields, { grouped: true })]
    await Promise.all(Object.entries(ORDERS).map(([key, order]) => orders.set(key, order)))
    await Promise.all([index.create(), grouped.create()])
    const open = ['bonn', 'open']
    await Promise.all([
      gives(t, index, {}, 'b/1 a/4 b/2 a/2 a/1 a/3'),
      gives(t, index, { equals: open, reverse: true }, 'a/1 b/1 a/2 b/2'),
      gives(t, index, { equals: open, from: 10, below: 30 }, 'a/2 b/1'),
      gives(t, index, { equals: ['bonn'], startsWith: 'p' }, 'a/3'),
      gives(t, index, { equals: [...open, 20], prefix: 'b/' }, 'b/1'),
      gives(t, index, { oneOf: [['bonn', 'paid'], open], from: 20 }, 'b/1 a/1 a/3'),
      gives(t, grouped, { equals: ['bonn'], prefix: 'a/' }, 'a/4 a/2 a/1 a/3'),
    ])
    const live = await opened(t, index, { equals: open, from: 0, limit: 2 })
    const ofGroup = await opened(t, grouped, { equals: open, prefix: 'a/' })
    await orders.set('a/2', { city: 'bonn', status: 'paid', at: 10 })
    await shows(t, live, 'b/1 a/1')
    await shows(t, ofGroup, 'a/1')
    const upTo = (length: number) => Array.from({ length }, (_, at) => `${at}`)
    await orders.set('many', { city: upTo(40), status: upTo(25) })
    await t.throwsAsync(orders.set('many', { city: upTo(40), status: upTo(26) }), { code: 'TOO_LARGE' })
    t.is(
      await index.count({
        oneOf: [
          ['39', '24'],
          ['39', '25'],
        ],
      } as never),
      1,
    )
  })

test.serial('a list of fields takes Dates in any place, may have one field, and refuses slips', async (t) => {
  const ms = z.codec(z.int(), z.date(), { decode: (at) => new Date(at), encode: (date) => +date })
  const visits = db.bucket('visits', { schema: z.object({ day: z.coerce.date(), at: ms }) })
  const [both, one] = [visits.index(['day', 'at']), visits.index(['at'])]
  await Promise.all([both.create(), one.create()])
  const [day, next] = [new Date('2030-01-01'), new Date('2030-01-02')]
  await times(4, (at) => visits.set(`v${at}`, { day: at < 3 ? day : next, at: new Date(9_000 - 1_000 * at) }))
  await gives(t, both, { equals: [day], from: new Date(8_000) }, 'v1 v0')
  await gives(
    t,
    both,
    {
      oneOf: [
        [next, new Date(6_000)],
        [day, new Date(7_000)],
      ],
      prefix: 'v',
    },
    'v2 v3',
  )
  await gives(t, one, { equals: [new Date(7_000)] }, 'v2')
  await db.bucket('visits').set('v9', { day: day.toJSON(), at: 7_500.5 })
  const error = (await t.throwsAsync(both.page({ equals: [day] }))) as ListError
  t.is((await both.page({ equals: [day], cursor: error.cursor })).entries.map(([key]) => key).join(), 'v1,v0')
  for (const fields of [[], [...'abcde'], ['a', 1], ['a,.b', 'c'], '.a,.b'])
    t.throws(() => visits.index(fields as never), { instanceOf: TypeError })
  for (const equals of [[], [1, 2, 3], [day, undefined], { day }])
    await t.throwsAsync(both.page({ equals } as never), { instanceOf: TypeError })
  for (const oneOf of [[[]], [[1], [1, 2]]])
    await t.throwsAsync(both.page({ oneOf } as never), { instanceOf: TypeError })
  for (const condition of ['equals=[]', 'oneOf=[[]]', 'equals=[1,2]&from=3'])
    t.is((await fetch(`${cluster.urls[0]}/v1/kv/visits?index=.day,.at&${condition}`)).status, 400, condition)
})

const TICKET = z.object({ team: z.string().optional(), status: z.string().default('open') })
const MIGRATE = /the key \w+ reads with "open" in status, but stores nothing\. .* migrate\(\)/

for (const [kind, client] of KINDS)
  test.serial(`${kind}: a default that is not stored refuses the queries that would miss it`, async (t) => {
    const name = `defaults ${kind}`
    const [old, tickets] = [
      client[kind as 'bucket'](name),
      client[kind as 'bucket'](name, { schema: TICKET }),
    ]
    const [byStatus, byBoth] = [tickets.index('status'), tickets.index(['team', 'status'])]
    await Promise.all([
      old.set('old', { team: 'it' }),
      tickets.set('new', { team: 'it' }),
      tickets.set('free', {}),
    ])
    await Promise.all([byStatus.create(), byBoth.create()])
    await refuses(t, byStatus, { equals: 'open' }, MIGRATE)
    await refuses(t, byBoth, { equals: ['it', 'open'] }, MIGRATE)
    await gives(t, byStatus, { equals: 'done' }, '')
    await gives(t, byStatus, { equals: 'open', prefix: 'n' }, 'new')
    await tickets.migrate()
    await gives(t, byBoth, { equals: ['it', 'open'] }, 'new old')
    const live = await opened(t, byStatus, { equals: 'open' })
    await old.set('late', {})
    await t.throwsAsync(byStatus.count({ equals: 'open' }), { message: MIGRATE })
    await until(() => live.error)
    t.regex(`${live.error}`, MIGRATE)
  })

test.serial(
  'many keys that lack a field refuse all queries if it is computed, and fewer if it is constant',
  async (t) => {
    const schema = z.object({ size: z.number(), note: z.string().optional(), isBig: z.boolean().optional() })
    const sized = db.bucket('sized', {
      schema: schema.transform((one) => ({ ...one, isBig: one.size > 55 })),
    })
    await db.bucket('sized').setMany(Array.from({ length: 60 }, (_, size) => [`${100 + size}`, { size }]))
    await Promise.all([sized.index('isBig').create(), sized.index('note').create()])
    await refuses(t, sized.index('isBig'), { equals: true }, /migrate\(\)/)
    await gives(t, sized.index('note'), {}, '')
    const declared = db.bucket('sized', {
      schema: z.object({ size: z.coerce.string(), isBig: z.boolean().default(false) }),
    })
    await gives(t, declared.index('isBig'), { equals: true }, '')
    await refuses(t, declared.index('isBig'), { equals: false }, /migrate\(\)/)
    await declared.index('size').create()
    await refuses(t, declared.index('size'), { equals: '30' }, /reads with "\d+" in size, but stores \d+/)
  },
)

test.serial('a conversion refuses a query, and a fallback only one that would miss it', async (t) => {
  const euros = z.codec(z.int(), z.number(), { decode: (cents) => cents / 100, encode: (all) => all * 100 })
  const schema = z.object({ price: euros, plan: z.enum(['free', 'pro']).catch('free') })
  const [stored, read] = [db.bucket('plans'), db.bucket('plans', { schema })]
  await stored.setMany([
    ['a', { price: 500, plan: 'pro', secret: 1 }],
    ['b', { price: 900, plan: 'team' }],
  ])
  await Promise.all(['price', 'plan', 'secret'].map((field) => stored.index(field).create()))
  await refuses(
    t,
    read.index('price'),
    { below: 10 },
    /reads with (\d) in price, but stores \1(00)\. Query with the stored form/,
  )
  await refuses(t, read.index('plan'), { equals: 'free' }, /migrate\({ overwrite: true }\)/)
  await gives(t, read.index('plan'), { oneOf: ['pro', 'team'] }, 'a')
  await gives(t, read.index('secret' as never), { equals: 1 }, 'a')
})

test.serial('a conversion is found in a later field that the ends of the index lack', async (t) => {
  const euros = z.codec(z.int(), z.number(), { decode: (cents) => cents / 100, encode: (all) => all * 100 })
  const schema = z.object({ status: z.string(), paid: euros.optional() })
  const [stored, index] = [db.bucket('bills'), db.bucket('bills', { schema }).index(['status', 'paid'])]
  await times(8, (at) => stored.set(`${at}`, { status: at < 4 ? 'cancelled' : 'waiting' }))
  await index.create()
  const live = await opened(t, index, { equals: ['paid'], below: 35 })
  await stored.set('late', { status: 'paid', paid: 1_000 })
  for (const query of [{ equals: ['paid'], below: 35 }, { equals: ['paid', 10] }])
    await refuses(t, index, query, /reads with 10 in paid, but stores 1000/)
  await until(() => live.error)
  t.like(live.error, { code: 'CODEC' })
})

/** Gives a key these siblings, the newest last. */
async function conflict(bucket: Bucket<unknown>, key: string, ...values: unknown[]): Promise<void> {
  const { context } = await bucket.versions(key)
  for (const value of values) {
    await bucket.put(key, value, { context, w: 'all' })
    await sleep(3)
  }
}

for (const [name, client] of Object.entries({ WebSocket: db, HTTP: overHttp }))
  test.serial(`${name}: a key comes only if its merged value matches, and a window stays full`, async (t) => {
    const schema = z.object({ status: z.string(), at: z.coerce.date() })
    const [all, orders] = [
      client.bucket(`merged ${name}`),
      client.bucket(`merged ${name}`, { schema, merge: newest }),
    ]
    const index = orders.index(['status', 'at'])
    const [paid, lost] = ['paid', 'lost'].map((status) => (at: number) => ({
      status,
      at: new Date(at).toJSON(),
    }))
    await index.create()
    await times(
      7,
      (at) => (at < 3 ? conflict(all, `${at}`, paid!(at), lost!(at)) : all.set(`${at}`, paid!(at))) as never,
    )
    await conflict(all, '3', lost!(3), paid!(3))
    await conflict(all, '6', paid!(6), paid!(60))
    const query = { equals: ['paid'], below: new Date(10) }
    await gives(t, index, query, '3 4 5')
    t.is(await index.count({ equals: ['paid'], limit: 2 }), 2)
    const [live, unbounded] = [await opened(t, index, { ...query, limit: 2 }), await opened(t, index, query)]
    const sizes = new Set([live.size])
    live.subscribe(() => sizes.add(live.size))
    await conflict(all, '3', paid!(3), lost!(3))
    await shows(t, live, '4 5')
    await all.set('1', paid!(1))
    await shows(t, live, '1 4')
    await shows(t, unbounded, '1 4 5')
    t.deepEqual([...sizes], [2])
  })

test.serial('a window before a cursor is full, although keys that do not match lie within it', async (t) => {
  const all = db.bucket('merged back')
  const index = db.bucket<{ paid: boolean }>('merged back', { merge: newest }).index('paid')
  await index.create()
  await all.setMany([...'abefg'].map((key) => [key, { paid: true }]))
  for (const key of 'cd') await conflict(all, key, { paid: true }, { paid: false })
  const { cursor } = await index.page({ equals: true, limit: 3 })
  const { previous } = await index.page({ equals: true, cursor })
  const live = await opened(t, index, { equals: true, limit: 2, cursor: previous, wait: false })
  await shows(t, live, 'b e')
  await all.set('c', { paid: true })
  await shows(t, live, 'c e')
  await conflict(all, 'c', { paid: true }, { paid: false })
  await shows(t, live, 'b e')
})

test.serial('a merge that computes the field refuses the queries that would miss it', async (t) => {
  const merge = (values: { n: number }[]) => ({ n: values.reduce((sum, { n }) => sum + n, 0) })
  const sums = db.bucket('sums', { merge })
  await sums.index('n').create()
  const live = await opened(t, sums.index('n'), { from: 10 })
  await conflict(db.bucket('sums'), 'a', { n: 2 }, { n: 9 })
  await refuses(t, sums.index('n'), { equals: 11 }, /reads with 11 in n, .* update\(/)
  await gives(t, sums.index('n'), { equals: 9 }, '')
  await gives(t, sums.index('n'), { from: 5 }, 'a')
  await until(() => live.error)
  t.like(live.error, { code: 'CODEC' })
  await sums.update('a', (value) => value!)
  await gives(t, sums.index('n'), { equals: 11 }, 'a')
})

test.serial('an index is refused where it could read nothing', async (t) => {
  const json = (bytes: Uint8Array) => JSON.parse(Buffer.from(bytes).toString())
  const text = (value: unknown) => Buffer.from(JSON.stringify(value))
  const own = { contentType: 'application/json', encode: text, decode: json }
  const zipped = {
    ...own,
    encode: (value: unknown) => gzipSync(text(value)),
    decode: (bytes: Uint8Array) => json(gunzipSync(bytes)),
  }
  for (const [name, codec, field, why] of [
    ['packed', 'msgpack', 'v', /MessagePack.*codec json/],
    ['zipped', zipped, 'v', /its codec has not stored v/],
    ['listed', 'json', 'items.v', /items\.v within an array/],
  ] as const) {
    const bucket = db.bucket<unknown>(name, { codec })
    await bucket.set('a', { v: 1, items: [{ v: 1 }] })
    await t.throwsAsync(bucket.index(field).create(), { code: 'CODEC', message: why })
    await t.throwsAsync(db.bucket(name).index(field).count(), { message: /has no index/ })
    await bucket.delete('a')
    await db.bucket(name).index(field).create()
    await bucket.set('a', { v: 1, items: [{ v: 1 }] })
    await refuses(t, bucket.index(field), { equals: 1 }, why)
    await bucket.index(field).drop()
  }
  const readable = db.bucket<unknown>('own json', { codec: own })
  await readable.set('a', { v: { w: 1 } })
  await readable.index('v.w').create()
  await gives(t, readable.index('v.w'), { equals: 1 }, 'a')
})

test.serial(
  'a window from a Date on that opens before the first time learns its form, or ends',
  async (t) => {
    const seconds = z.codec(z.int(), z.date(), {
      decode: (s) => new Date(s * 1_000),
      encode: (date) => +date / 1_000,
    })
    const orders = db.documents('first times', { schema: z.object({ at: seconds }) })
    const [grouped, plain] = [orders.index('at', { grouped: true }), orders.index('at')]
    await Promise.all([grouped.create(), plain.create()])
    const from = new Date(2_000)
    const live = await opened(t, grouped, { prefix: 'new/', from, limit: 5 })
    const equal = await opened(t, plain, { prefix: 'new/', equals: from })
    const other = await opened(t, grouped, { prefix: 'odd/', from })
    await times(3, (at) => orders.set(`new/${at}`, { at: new Date(1_000 + at * 1_000) }))
    await shows(t, live, 'new/1 new/2')
    await shows(t, equal, 'new/1')
    await db.documents('first times').set('odd/1', { at: '2030-03-02 10:00' })
    await until(() => other.error)
    t.regex(`${other.error}`, /a Date cannot query at/)
  },
)

test.serial('a window with a schema opens at once with wait: false, while no node answers', async (t) => {
  const away = open(cluster.urls, { token: () => new Promise<string>(() => {}), timeoutMs: 50 })
  t.teardown(() => away.close())
  const mirror = await away.bucket('t', { schema: TICKET }).index('status').mirror({ wait: false })
  await sleep(150)
  t.deepEqual([mirror.isComplete, mirror.error], [false, undefined])
})

test.serial('a narrow token queries its part of a group, and no page shows the other parts', async (t) => {
  const orders = db.documents('parts@grouped')
  await orders.index('v', { grouped: true }).create()
  await times(40, (at) =>
    orders.set(at % 13 ? `acme/secret/${at}` : `acme/ann/${at}`, {
      v: `${at % 13 ? 'secret' : 'secre'} ${at}`.replace('secre 39', 'z'),
    }),
  )
  const { token } = await cluster.narrowToken({ allow: [{ bucket: 'parts@grouped', prefix: 'acme/ann/' }] })
  const { listPageRounds, queryPartKeys } = limits
  t.teardown(() => Object.assign(limits, { listPageRounds, queryPartKeys }))
  Object.assign(limits, { listPageRounds: 1 })
  for (const transport of ['http', 'websocket'] as const) {
    const client = await connect(cluster.urls, { token, transport })
    t.teardown(() => client.close())
    const [index, prefix] = [client.documents('parts@grouped').index('v', { grouped: true }), 'acme/ann/']
    await gives(t, index, { prefix, reverse: true }, 'acme/ann/39 acme/ann/26 acme/ann/13 acme/ann/0')
    await gives(t, index, { prefix, oneOf: ['z', 'secret 1'] }, 'acme/ann/39')
    await shows(t, await opened(t, index, { prefix, from: 'secre 2', limit: 2 }), 'acme/ann/26 acme/ann/39')
    await t.throwsAsync(index.page({ prefix: 'acme/' }), { code: 'FORBIDDEN' })
    const checked = client.documents('parts@grouped', { schema: z.object({ v: z.string() }) })
    const range = { prefix: 'acme/', start: 'acme/ann/0', end: 'acme/ann/9', equals: 'z' }
    await gives(t, checked.index('v', { grouped: true }), range, 'acme/ann/39')
  }
  const url = `${cluster.urls[0]}/v1/kv/parts@grouped?index=v&grouped=true&prefix=acme/ann/&startsWith="secret"&limit=2`
  const answer = await fetch(url, { headers: { Authorization: `Bearer ${token}` } })
  t.like(await answer.json(), { keys: { length: 0 }, cursor: null })
  Object.assign(limits, { queryPartKeys: 3 })
  const [index, prefix] = [orders.index('v', { grouped: true }), 'acme/ann/']
  await t.throwsAsync(index.page({ prefix }), { code: 'TOO_LARGE' })
  await gives(t, index, { prefix, equals: 'z' }, 'acme/ann/39')
  await t.throwsAsync(orders.index('w', { grouped: true }).page({ prefix }), { message: /no grouped index/ })
})

for (const [kind, client] of KINDS)
  test.serial(
    `${kind}: a query within a part of a group equals one of a group with the same keys`,
    async (t) => {
      const bucket = client[kind as 'bucket']<{ a: number[]; b: number; pad: string }>(`halves ${kind}`)
      const index = bucket.index(['a', 'b'], { grouped: true })
      await index.create()
      await times(24, (at) => {
        const value = { a: [at % 5, at % 3], b: at % 4, pad: 'x'.repeat(50 * at) }
        return Promise.all(
          ['one/', 'two/part/', 'two/rest/'].map((head) => bucket.set(`${head}${at}`, value)),
        )
      })
      // Several listings for a page, which its bytes may end too.
      const { listValueBytes } = limits
      t.teardown(() => Object.assign(limits, { listValueBytes }))
      Object.assign(limits, { listValueBytes: 3_000 })
      for (const query of [
        {},
        { reverse: true },
        { equals: [2], from: 1 },
        { oneOf: [[4], [0]], reverse: true },
      ]) {
        const wanted = await Array.fromAsync(index.keys({ ...query, prefix: 'one/' } as never))
        const keys = wanted.map((key) => key.replace('one/', 'two/part/'))
        const inPart = { ...query, prefix: 'two/part/' }
        await gives(t, index, inPart, keys.join(' '))
        const entries = await Array.fromAsync(index.entries(inPart as never))
        t.deepEqual(
          entries.map(([key]) => key),
          keys,
        )
      }
    },
  )

test.serial('a oneOf of long terms works over HTTP, and is named if a proxy refuses it', async (t) => {
  const oneOf = Array.from({ length: 100 }, (_, at) => `${'/'.repeat(150)}${at}`)
  const posts = overHttp.bucket('long terms')
  await posts.set('a', { by: oneOf[7] })
  await posts.index('by').create()
  await gives(t, posts.index('by'), { oneOf }, 'a')
  await shows(t, await opened(t, posts.index('by'), { oneOf }), 'a')
  const proxy = createServer((_, response) => response.end()).listen(0, '127.0.0.1')
  await new Promise((listening) => proxy.once('listening', listening))
  const behind = open(`http://127.0.0.1:${(proxy.address() as AddressInfo).port}`, { transport: 'http' })
  t.teardown(() => behind.close().then(() => void proxy.close()))
  const index = behind.bucket('long terms').index('by')
  for (const call of [index.page, index.mirror])
    await t.throwsAsync(call({ oneOf }), { code: 'URI_TOO_LONG', message: /oneOf/ })
})

/** Only the compiler runs this. */
export function typed(
  orders: Bucket<{ city: string; status: 'open' | 'paid'; at: Date; tags: number[] }>,
): void {
  const index = orders.index(['city', 'status', 'at'])
  void index.page()
  void index.page({ startsWith: 'b', limit: 1 })
  void index.page({ equals: ['bonn', 'open'], from: new Date(), reverse: true })
  void index.mirror({ oneOf: [['bonn'], ['köln']], startsWith: 'o' })
  void index.count({ equals: ['bonn', 'open', new Date()], prefix: 'a' })
  void orders.index(['tags']).count({ equals: [1] })
  // @ts-expect-error: no such field
  orders.index(['city', 'state'])
  // @ts-expect-error: five fields
  orders.index(['city', 'status', 'at', 'tags', 'city'])
  // @ts-expect-error: no such status
  void index.page({ equals: ['bonn', 'lost'] })
  // @ts-expect-error: the next field has Dates
  void index.page({ equals: ['bonn', 'open'], from: 5 })
  // @ts-expect-error: no field is left
  void index.page({ equals: ['bonn', 'open', new Date()], from: new Date() })
  // @ts-expect-error: no such option
  void index.page({ equal: ['bonn'] })
}
