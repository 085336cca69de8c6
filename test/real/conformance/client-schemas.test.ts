/** Writes through Zod, Valibot and ArkType, for each kind of key, on one real node. */

import { type } from 'arktype'
import test from 'ava'
import * as v from 'valibot'
import { z } from 'zod'
import { Client } from '../../../src/client/client.js'
import {
  type Bucket,
  connect,
  newest,
  perField,
  RotundaError,
  type Schema,
  SKIP,
} from '../../../src/client/node.js'
import { nodePlatform } from '../../../src/client/node-platform.js'
import { LocalTargets } from '../../../src/embedded/local-targets.js'
import { rejection } from './client-world.js'
import { db, HOUR_MS, hoursLeft, newBucket, node, overHttp } from './expiry-world.js'

interface Device {
  name: string
  unit: string
  interval: number
  tags: string[]
  seenAt: Date
  parts: { label: string; count: number }[]
}

const toMs = (seconds: number) => seconds * 1_000
const toList = (text: string) => text.split(',')
const toDate = (text: string) => new Date(text)

const SCHEMAS = {
  zod: z.object({
    name: z.string().trim(),
    unit: z.string().default('C'),
    interval: z.number().transform(toMs),
    tags: z.string().transform(toList),
    seenAt: z.iso.datetime().transform(toDate),
    parts: z.array(z.object({ label: z.string(), count: z.number() })),
  }),
  valibot: v.object({
    name: v.pipe(v.string(), v.trim()),
    unit: v.optional(v.string(), 'C'),
    interval: v.pipe(v.number(), v.transform(toMs)),
    tags: v.pipe(v.string(), v.transform(toList)),
    seenAt: v.pipe(v.string(), v.isoTimestamp(), v.transform(toDate)),
    parts: v.array(v.object({ label: v.string(), count: v.number() })),
  }),
  arktype: type({
    '+': 'delete',
    name: 'string.trim',
    unit: "string = 'C'",
    interval: type('number').pipe(toMs),
    tags: type('string').pipe(toList),
    seenAt: 'string.date.iso.parse',
    parts: type({ '+': 'delete', label: 'string', count: 'number' }).array(),
  }),
}

const [MAY, JUNE] = ['2026-05-01T00:00:00.000Z', '2026-06-01T00:00:00.000Z']
const FAN = { label: 'fan', count: 1, maker: 'A' }
const LED = { label: 'led', count: 2, maker: 'B' }
const INPUT = { name: 'hall', interval: 5, tags: 'x,y', seenAt: MAY, parts: [] }
const STORED = { ...INPUT, parts: [FAN, LED], site: 'Bonn' }
const TICKET = z
  .object({
    id: z.string().default(() => crypto.randomUUID()),
    status: z.string().default('open'),
    due: z.string().trim(),
    wait: z.number().transform(toMs),
    lines: z.array(z.object({ n: z.number() }).transform(({ n }) => ({ n, twice: 2 * n }))),
  })
  .transform((one) => ({
    ...one,
    queue: `${one.status}/${one.due}`,
    ...(one.status === 'closed' && { isDone: true }),
  }))
const PLAN = z.enum(['free', 'pro']).catch('free')
const withTotal = <One extends { n: number }>(one: One) => ({ ...one, total: 2 * one.n })
/** The schema of a field, its stored value, and that after `normalize` if it is another. */
const NORMALIZED: [z.ZodType, unknown, unknown?][] = [
  [z.string().toLowerCase(), 'Ann@X.org', 'ann@x.org'],
  [z.array(z.string().trim()), [' a', 'b'], ['a', 'b']],
  [z.coerce.date(), '2026-05-01T02:00:00+02:00', MAY],
  [z.coerce.date(), Date.parse(MAY), Date.parse(MAY)],
  [z.coerce.number(), '1.50', 1.5],
  [z.coerce.string(), 7, '7'],
  [z.union([z.boolean(), z.stringbool()]), 'yes', true],
  [z.object({ n: z.number() }).transform(withTotal), { n: 2, total: 1 }, { n: 2, total: 4 }],
  [z.looseObject({ n: z.number() }).transform(withTotal), { n: 2, total: null }],
  [
    z.array(z.strictObject({ n: z.number(), total: z.number().optional() }).transform(withTotal)),
    [{ n: 2, total: 1 }, { n: 3 }],
    [
      { n: 2, total: 1 },
      { n: 3, total: 6 },
    ],
  ],
  [
    z.object({ plan: z.enum(['free', 'pro']) }).transform((one) => ({ ...one, pays: one.plan === 'pro' })),
    { plan: 'free', pays: true },
    { plan: 'free', pays: false },
  ],
  [PLAN, 'team'],
  [z.array(PLAN), ['pro', 'team']],
  [z.array(z.object({ plan: PLAN })), [{ plan: 'team' }]],
  [z.coerce.date(), null],
  [z.coerce.date(), '2026-05-01T00:00:00.000001Z'],
  [z.coerce.number(), ''],
  [z.coerce.number(), '12345678901234567891'],
  [z.coerce.boolean(), 'false'],
  [z.coerce.string(), { street: 'Elm' }],
  [z.uuid().catch(() => crypto.randomUUID()), 'old-id'],
  [
    z
      .number()
      .default(9)
      .transform((n) => Math.min(n, 9)),
    12,
  ],
  [z.string().transform((text) => text.slice(0, 3)), 'a long note'],
  [z.array(z.string()).transform((all) => all.filter((one) => one !== 'old')), ['a', 'old']],
  [z.object({ a: z.number().optional(), b: z.number() }).catch({ a: 1, b: 2 }), { a: 'bad', b: 7 }],
  [
    z
      .discriminatedUnion('type', [z.object({ type: z.literal('a'), n: z.number() })])
      .catch({ type: 'a', n: 0 }),
    { type: 'b', n: 7 },
  ],
]
const KINDS = ['bucket', 'documents', 'atomic'] as const

/** A bucket with the schema, whose key `k` holds `first`. The calls that are used here are alike in all kinds. */
async function opened<Value>(kind: (typeof KINDS)[number], schema: Schema<Value>, first?: unknown) {
  const name = await newBucket()
  const raw = db[kind as 'bucket'](name)
  if (first !== undefined) await raw.set('k', first)
  const typed = db[kind as 'bucket'](name, { schema }) as Bucket<Value, object>
  return { name, raw, typed, stored: async () => (await raw.get('k')).value }
}

for (const kind of KINDS) {
  for (const [library, schema] of Object.entries<Schema<Device>>(SCHEMAS)) {
    test(`${library}, ${kind}: update writes only what its function changed`, async (t) => {
      const { typed, stored } = await opened(kind, schema, STORED)
      const { value } = await typed.update('k', (device) => ({ ...device, name: ' porch ' }))
      t.deepEqual(await stored(), { ...STORED, name: 'porch' })
      t.deepEqual(value, (await typed.get('k')).value!)
      await typed.update('k', (device) => {
        device!.seenAt.setUTCMonth(5)
        device!.parts.shift()
        device!.parts[0]!.count++
        return { ...device, name: 'hall ', tags: 'z', isAdmin: true }
      })
      t.deepEqual(await stored(), { ...STORED, seenAt: JUNE, tags: 'z', parts: [{ ...LED, count: 3 }] })
    })

    test(`${library}, ${kind}: an update that would read back differently is refused`, async (t) => {
      const { typed, stored } = await opened(kind, schema, STORED)
      const edits = [
        ['interval', { interval: 6_000 }],
        ['interval', { interval: 6_000, tags: 'z' }],
        ['tags', { tags: ['z'] }],
        ['name', { name: 5, seenAt: new Date() }],
        ['parts', { parts: 5, seenAt: new Date() }],
        ['name', { name: new Date() }],
        ['name', { name: undefined }],
      ] as const
      for (const [field, edit] of edits) {
        const { code, message } = await rejection(typed.update('k', (device) => ({ ...device, ...edit })))
        t.true(code === 'CODEC' && message.includes(field), message)
      }
      t.deepEqual(await stored(), STORED)
    })

    test(`${library}, ${kind}: set converts once, fills defaults and drops unknown fields`, async (t) => {
      const { typed, stored } = await opened(kind, schema)
      for (const seenAt of [MAY, new Date(MAY)]) {
        await typed.set('k', { ...INPUT, seenAt, isAdmin: true })
        t.deepEqual(await stored(), { ...INPUT, unit: 'C' })
      }
      t.like((await typed.get('k')).value, { interval: 5_000, tags: ['x', 'y'], seenAt: new Date(MAY) })
    })
  }

  test(`${kind}: a Date is stored in a form that the schema reads, or refused`, async (t) => {
    const at = new Date(MAY)
    const forms = [
      [z.coerce.date(), MAY],
      [z.string().transform(toDate), MAY],
      [z.number().transform((ms) => new Date(ms)), +at],
    ] as const
    for (const [field, form] of forms) {
      const { typed, stored } = await opened(kind, z.object({ at: field }))
      await typed.set('k', { at })
      t.deepEqual(await stored(), { at: form })
    }
    for (const field of [z.date(), z.any(), z.string(), z.number().transform((s) => new Date(toMs(s)))]) {
      const { typed, stored } = await opened(kind, z.object({ at: field }))
      t.like(await rejection(typed.set('k', { at })), { code: 'CODEC' })
      t.like(await rejection(typed.update('k', () => ({ at }))), { code: 'CODEC' })
      t.is(await stored(), undefined)
    }
  })

  test(`${kind}: update runs a z.codec backwards`, async (t) => {
    const interval = z.codec(z.number(), z.number(), { decode: toMs, encode: (ms) => ms / 1_000 })
    const { typed, stored } = await opened(kind, z.object({ interval }), STORED)
    await typed.update('k', (device) => ({ interval: device!.interval + 1_000 }))
    t.deepEqual(await stored(), { ...STORED, interval: 6 })
  })

  test(`${kind}: an update that creates a key stores its defaults`, async (t) => {
    const id = z.string().default(() => crypto.randomUUID())
    const schema = z.object({ id, at: z.number().default(Date.now), unit: z.string().default('C') })
    const { typed, stored } = await opened(kind, schema)
    const { value } = await typed.update('k', () => ({}))
    t.deepEqual(await stored(), { ...value, unit: 'C' })
  })

  test(`${kind}: computed fields follow an edit, and come and go with it`, async (t) => {
    const first = { due: 'may', wait: 5, site: 'Bonn', lines: [{ n: 1, note: 'a' }] }
    const { typed, stored } = await opened(kind, TICKET, first)
    await typed.update('k', (old) => ({ ...old, status: 'closed' }))
    t.deepEqual(await stored(), { ...first, status: 'closed', queue: 'closed/may', isDone: true })
    await typed.update('k', (old) => ({
      ...old,
      status: undefined,
      lines: [{ n: 3 }, { ...old!.lines[0], n: 2 }],
    }))
    const lines = [
      { n: 3, twice: 6 },
      { n: 2, twice: 4, note: 'a' },
    ]
    t.deepEqual(await stored(), { ...first, status: 'open', queue: 'open/may', lines })
    await typed.set('k', { ...(await typed.get('k')).value, wait: 7, due: 'june' })
    t.like(await stored(), { wait: 7, queue: 'open/june' })
  })

  test(`${kind}: normalize stores what reads show, and keeps unknown and converted fields`, async (t) => {
    const first = { due: ' may ', wait: 5, site: 'Bonn', queue: 'stale', lines: [{ n: 1, note: 'a' }] }
    const { typed, stored } = await opened(kind, TICKET, first)
    await typed.update('k', (old) => old!)
    t.deepEqual(await stored(), first)
    const { value } = await typed.update('k', (old) => old!, { normalize: true })
    const lines = [{ n: 1, twice: 2, note: 'a' }]
    t.deepEqual(await stored(), {
      ...first,
      id: value.id,
      due: 'may',
      status: 'open',
      queue: 'open/may',
      lines,
    })
  })

  test(`${kind}: normalize replaces other spellings and fields that the schema never reads, and no others`, async (t) => {
    for (const [field, first, wanted = first] of NORMALIZED) {
      const { typed, stored } = await opened(kind, z.object({ x: field, added: z.number().default(1) }), {
        x: first,
      })
      await typed.update('k', (old) => old!, { normalize: true })
      t.deepEqual(await stored(), { x: wanted, added: 1 })
    }
  })

  test(`${kind}: a default does not return to a list or a record that an update has emptied`, async (t) => {
    const schema = z.object({
      tags: z.array(z.string()).default(['new']),
      votes: z.record(z.string(), z.number()).default({ a: 1 }),
    })
    for (const first of [{}, schema.parse({})]) {
      const { typed, stored } = await opened(kind, schema, first)
      await typed.update('k', () => ({ tags: [], votes: {} }))
      t.deepEqual(await stored(), { tags: [], votes: {} })
    }
  })

  test(`${kind}: update keeps the digits of long numbers`, async (t) => {
    const name = await newBucket()
    const texts = db[kind === 'atomic' ? kind : 'bucket'](name, { codec: 'text' })
    const json = (n: number) =>
      `{"a":9007199254740993,"b":[9007199254740992,0.12345678901234567891],"n":${n}}`
    await texts.set('k', json(1))
    await db[kind as 'bucket']<object>(name).update('k', (old) => ({ ...old, n: 2 }))
    t.is((await texts.get('k')).value, json(2))
  })

  test(`${kind}: an update that returns SKIP writes nothing`, async (t) => {
    const { typed, raw, stored } = await opened(kind, z.object({ n: z.number() }), { n: 0 })
    t.deepEqual(await typed.update('missing', () => SKIP), { skipped: true, value: undefined })
    t.false((await raw.get('missing')).found)
    const state = async () => ({ ...(await raw.get('k')), context: '' })
    const before = await state()
    t.deepEqual(await typed.update('k', async () => SKIP, { ttlMs: 1 }), { skipped: true, value: { n: 0 } })
    t.deepEqual(await state(), before)
    const upToThree = () => typed.update('k', (old) => (old!.n < 3 ? { n: old!.n + 1 } : SKIP))
    const results = await Promise.all(Array.from({ length: 5 }, upToThree))
    t.is(results.map(({ skipped, value }) => `${skipped ? '=' : '+'}${value!.n}`).join(), '+1,+2,+3,=3,=3')
    t.deepEqual(await stored(), { n: 3 })
    t.regex((await rejection(typed.update('k', () => undefined as never))).message, /or SKIP/)
  })
}

test('normalize with rerun: false runs its function once, and keeps a write between its read and its own', async (t) => {
  const schema = z.object({ email: z.string().toLowerCase(), name: z.string().trim(), n: z.number() })
  for (const added of [0, 1]) {
    const { name, typed, stored } = await opened('documents', schema, { email: 'Old@x', name: ' Ann', n: 0 })
    const value = new TextEncoder().encode('{"set":{"email":"New@x"}}')
    let runs = 0
    const edit = async (old?: z.output<typeof schema>) => {
      runs++
      await db.call({ op: 'change', bucket: name, key: 'k', value }, true, db.deadline({}))
      return { ...old!, n: old!.n + added }
    }
    const result = await typed.update('k', edit, { normalize: true, rerun: false })
    const wanted = { email: 'new@x', name: 'Ann', n: added }
    t.deepEqual([await stored(), result.value, runs], [wanted, wanted, 1])
  }
})

test('normalize of a plain object undoes neither a put nor a delete, and keeps the expiry', async (t) => {
  const schema = z.object({ email: z.string().toLowerCase() })
  for (const properties of [undefined, { resolve: 'newest' }]) {
    const name = await newBucket(properties)
    const rival = overHttp.bucket(name)
    const writes = {
      put: () => rival.set('put', { email: 'New@x' }, { ttlMs: HOUR_MS }),
      deleted: () => rival.delete('deleted'),
    }
    for (const [key, write] of Object.entries(writes)) {
      await rival.set(key, { email: 'Old@x' })
      await db
        .bucket(name, { schema, merge: newest })
        .update(key, (old) => write().then(() => old!), { normalize: true })
    }
    t.deepEqual((await rival.page()).entries, [['put', { email: 'new@x' }]])
    t.is(hoursLeft((await rival.get('put')).expiresAt), 1)
    await rival.update('put', () => ({ email: 'last@x' }))
    t.deepEqual((await rival.get('put')).value, { email: 'last@x' })
  }
})

test('normalize puts a plain value that cannot be a document', async (t) => {
  const lines = Array.from({ length: 21_000 }, () => 'a')
  const cases = [
    [z.array(z.string().trim()), [' a'], ['a']],
    [
      z.object({ lines: z.array(z.string().trim()) }),
      { lines: [' a', ...lines] },
      { lines: ['a', ...lines] },
    ],
  ] as const
  for (const [schema, first, wanted] of cases) {
    const { typed, stored } = await opened<unknown>('bucket', schema, first)
    await typed.update('k', (old) => old!, { normalize: true })
    t.deepEqual(await stored(), wanted)
  }
})

test('normalize does not write a plain value that lacks nothing', async (t) => {
  const { raw, typed } = await opened('bucket', z.object({ n: z.number().default(1) }), { n: 2 })
  const { etag, context } = await raw.get('k')
  const result = await typed.update('k', (old) => old!, { normalize: true })
  t.deepEqual([result.value, (await raw.get('k')).etag], [{ n: 2 }, etag])
  t.is(typeof result.context, typeof context)
})

test('a change creates no document that the schema refuses', async (t) => {
  const schema = z.object({
    title: z.string(),
    views: z.number().min(0).default(0),
    tags: z.array(z.string()).optional(),
  })
  const articles = db.documents(await newBucket(), { schema })
  const view = { increment: { views: 1 } }
  const refusal = await rejection(articles.change('missing', view))
  t.like(refusal, { code: 'CODEC', isIndeterminate: false })
  t.regex(refusal.message, /it is missing.*title/)
  await articles.change('missing', { set: { tags: null } })
  await articles.change('missing', { remove: { tags: ['a'] } })
  t.like(await rejection(articles.change('missing', view, { create: false })), { code: 'NOT_FOUND' })

  const outcomes = await Promise.allSettled([
    articles.change('new', view),
    articles.change('new', { set: { title: 'a', views: 2 }, increment: { views: -1 }, add: { tags: ['x'] } }),
    articles.change('new', view),
    articles.change('new', view),
  ])
  t.like(outcomes, [{ reason: { code: 'CODEC' } }, ...new Array(3).fill({ status: 'fulfilled' })])
  t.deepEqual((await articles.page()).entries, [['new', { title: 'a', views: 3, tags: ['x'] }]])

  await articles.change('in parts', view, { create: true })
  await articles.change('in parts', { set: { title: 'b' } })
  t.deepEqual((await articles.get('in parts')).value, { title: 'b', views: 1 })
})

test('parallel changes share requests, and each is refused as it would be alone', async (t) => {
  let requests = 0
  const counting = new Client(
    nodePlatform,
    new LocalTargets((fields, answer) => {
      requests++
      db.call(fields, true, db.deadline({})).then(answer, ({ code, message }) =>
        answer({ status: 'error', code, message, written: 'no' }),
      )
    }),
    { timeoutMs: 60_000 },
  )
  const articles = counting.documents(await newBucket(), {
    schema: z.object({ title: z.string(), views: z.number().optional() }),
  })
  const views = (length: number) =>
    Array.from({ length }, () => articles.change('k', { increment: { views: 1 } }))
  const codesOf = (calls: Promise<unknown>[]) =>
    Promise.all(
      calls.map((call) =>
        call.then(
          () => 'ok',
          ({ code }) => code,
        ),
      ),
    )
  // How many share a request depends on how fast their checks are.
  t.deepEqual([new Set(await codesOf(views(300))), requests < 150], [new Set(['CODEC']), true])
  const mixed = [
    ...views(2),
    articles.change('k', { set: { views: null } }),
    ...views(1),
    articles.change('k', { set: { title: 'a' } }),
    ...views(2),
  ]
  t.deepEqual(await codesOf(mixed), ['CODEC', 'CODEC', 'ok', 'CODEC', 'ok', 'ok', 'ok'])
  requests = 0
  t.deepEqual([new Set(await codesOf(views(300))), requests < 150], [new Set(['ok']), true])
  t.deepEqual((await articles.get('k')).value, { title: 'a', views: 302 })
})

test('parallel adds and removes of one element in its two forms keep their order', async (t) => {
  const schema = z.object({ pieces: z.array(z.object({ id: z.number(), gift: z.boolean().default(false) })) })
  const carts = db.documents(await newBucket(), { schema })
  const changes = ['add', 'remove'].flatMap((name) =>
    [{ id: 1 }, { id: 1, gift: false }].map((piece) => ({ [name]: { pieces: [piece] } })),
  )
  for (const first of changes)
    for (const second of changes)
      for (const last of changes) {
        await carts.set('k', { pieces: [] })
        await Promise.all([first, second, last].map((change) => carts.change('k', change)))
        t.is(
          (await carts.get('k')).value!.pieces.length,
          Number('add' in last),
          JSON.stringify([first, second, last]),
        )
      }
})

test('remove takes an element of a default or a sorted list, and is refused if it cannot tell which is meant', async (t) => {
  const sorted = z.array(z.string().toLowerCase()).transform((all) => all.toSorted())
  const cases: [z.ZodType<unknown[]>, first: unknown, left?: unknown[]][] = [
    [z.array(z.string()).default(['new', 'hot']), undefined, ['hot']],
    [sorted, ['b', 'a'], ['b']],
    [sorted, ['B', 'A']],
    [z.array(z.object({ n: z.number(), id: z.string().default(() => crypto.randomUUID()) })), [{ n: 1 }]],
  ]
  for (const [list, first, left] of cases) {
    const { name, stored } = await opened('documents', z.any(), { list: first })
    const remove = { list: list.parse(first).slice(0, 1) }
    const removal = db.documents(name, { schema: z.object({ list }) }).change('k', { remove })
    if (left) await removal
    else await t.throwsAsync(removal, { code: 'CODEC', message: /list.*un a backfill/ })
    t.deepEqual(await stored(), { list: left ?? first })
  }
})

test('an update stores what the schema carries over to another field', async (t) => {
  const span = z
    .object({ hours: z.number(), minutes: z.number() })
    .transform(({ hours, minutes }) => ({ hours: hours + Math.floor(minutes / 60), minutes: minutes % 60 }))
  const [first, other] = [
    { hours: 1, minutes: 10, site: 'Bonn' },
    { hours: 0, minutes: 5 },
  ]
  const { typed, stored } = await opened('documents', z.object({ spans: z.array(span) }), {
    spans: [first, other],
  })
  await typed.update('k', (old) => ({ spans: old!.spans.with(0, { ...old!.spans[0]!, minutes: 90 }) }))
  t.deepEqual(await stored(), { spans: [{ hours: 2, minutes: 30, site: 'Bonn' }, other] })
})

test('an add finds its element in another form, whoever has added that', async (t) => {
  const schema = z.object({ pieces: z.array(z.object({ id: z.number(), gift: z.boolean().default(false) })) })
  for (const isOwn of [true, false]) {
    const name = await newBucket()
    const [carts, raw] = [db.documents(name, { schema }), db.documents(name)]
    await raw.set('k', { pieces: [] })
    await carts.change('k', { add: { pieces: [{ id: 1, gift: true }] } })
    const short = { add: { pieces: [{ id: 2 }] } }
    await (isOwn ? carts.change('k', short) : raw.change('k', short).then(() => carts.get('k')))
    await carts.change('k', { add: { pieces: [{ id: 2, gift: false }] } })
    t.deepEqual((await raw.get('k')).value, {
      pieces: isOwn
        ? [
            { id: 2, gift: false },
            { id: 1, gift: true },
          ]
        : [{ id: 1, gift: true }, { id: 2 }],
    })
  }
})

test('an update of a class converts back by its toJSON, and keeps unknown fields', async (t) => {
  class Wallet {
    balance = 0
    toJSON() {
      return { balance: this.balance * 100 }
    }
  }
  const schema = z
    .object({ balance: z.number() })
    .transform(({ balance }) => Object.assign(new Wallet(), { balance: balance / 100 }))
  const { typed, stored } = await opened('documents', schema, { balance: 2_500, site: 'Bonn' })
  const { value } = await typed.update('k', (old) => Object.assign(old!, { balance: 26 }))
  t.deepEqual([value instanceof Wallet, await stored()], [true, { balance: 2_600, site: 'Bonn' }])
})

for (const kind of KINDS)
  test(`${kind}: a read gives a class that is circular, or whose toJSON throws`, async (t) => {
    class Order {
      lines = [{ order: this }]
    }
    class Secret {
      toJSON() {
        throw new Error('not to be printed')
      }
    }
    for (const Class of [Order, Secret])
      for (const part of [{ lines: [{ n: 1 }] }, { other: 1 }, [], null]) {
        const schema = z.object({ part: z.any().transform(() => new Class()) })
        const { typed } = await opened(kind, schema, { part })
        t.true((await typed.get('k')).value!.part instanceof Class)
      }
  })

test('changes work beside a field or an element that reads show as circular', async (t) => {
  class View {
    readonly self = this
  }
  const schema = z
    .object({
      n: z.number().default(0),
      tags: z.array(z.string()),
      views: z.array(z.string().transform(() => new View())),
    })
    .transform((cart) => ({ ...cart, view: new View() }))
  const carts = db.documents<object>(await newBucket(), { schema: schema as Schema<object> })
  await carts.change('k', { set: { tags: ['a', 'b'], views: ['list'] } } as never)
  await carts.get('k')
  await carts.change('k', { increment: { n: 1 }, remove: { tags: ['a'] } } as never)
  t.like((await carts.get('k')).value, { n: 1, tags: ['b'] })
})

test('an update without the schema removes its element after a backfill of random ids and another removal', async (t) => {
  const schema = z.object({
    team: z.array(z.object({ name: z.string(), id: z.string().default(() => crypto.randomUUID()) })),
  })
  const team = ['ann', 'bob', 'cy'].map((name) => ({ name }))
  const { name, raw, typed } = await opened('documents', schema, { team })
  await raw.update(
    'k',
    async () => {
      await overHttp.documents(name).change('k', { remove: { team: [team[0]] } })
      await overHttp.documents(name, { schema }).update('k', (old) => old!, { normalize: true })
      return { team: [team[0], team[2]] }
    },
    { rerun: false },
  )
  t.deepEqual(
    (await typed.get('k')).value!.team.map((one) => one.name),
    ['cy'],
  )
})

test('an update that empties a default undoes its backfill, and a required null does not', async (t) => {
  const look = z.object({ to: z.string().nullable(), hue: z.number().default(1) })
  const schema = z.object({ look, votes: z.record(z.string(), z.number()).default({ a: 1 }) })
  const { name, typed, stored } = await opened('documents', schema, { look: { to: 'ann' } })
  const rival = overHttp.documents(name, { schema })
  await typed.update('k', (old) =>
    rival.update('k', (same) => same!, { normalize: true }).then(() => ({ ...old, votes: {} })),
  )
  await rival.change('k', { set: { look: { to: null } } })
  t.deepEqual(await stored(), { look: { to: null, hue: 1 }, votes: {} })
})

test('an update of an array keeps the elements that the schema filters out, and values behind fallbacks', async (t) => {
  const tags = z.array(z.string()).transform((all) => all.filter((one) => one !== 'old'))
  const schema = z.object({ tags, users: z.array(z.object({ plan: PLAN })), rows: z.array(z.array(PLAN)) })
  const { typed, stored } = await opened('documents', schema, {
    tags: ['a', 'old'],
    users: [{ plan: 'free' }, { plan: 'team' }],
    rows: [['pro', 'team']],
  })
  await typed.update('k', (old) => ({
    tags: [...old!.tags, 'b'],
    users: [{ ...old!.users[1] }],
    rows: [old!.rows[0]!.slice(1)],
  }))
  t.deepEqual(await stored(), { tags: ['a', 'old', 'b'], users: [{ plan: 'team' }], rows: [['team']] })
})

test('normalize keeps what reads show as another value, and overwrites only a field that it names', async (t) => {
  const first = { plan: 'team', owner: { plan: 'team', fax: 1, phone: 2 } }
  const schema = z.object({ plan: PLAN, owner: z.object({ plan: PLAN }) })
  const { typed, stored } = await opened('documents', schema, first)
  await typed.update('k', (old) => old!, { normalize: true })
  t.deepEqual(await stored(), first)
  await typed.update('k', (old) => old!, { normalize: ['owner.plan', 'owner.fax'] })
  t.deepEqual(await stored(), { plan: 'team', owner: { plan: 'free', phone: 2 } })
})

test('a change builds on the defaults that reads show, and stores those that it names', async (t) => {
  const schema = z.object({
    name: z.string().optional(),
    credits: z.number().default(100),
    roles: z.array(z.string()).default(['user']),
    editor: z.string().nullable().default(null),
    unit: z.string().default('C'),
  })
  const change = { increment: { credits: -1 }, add: { roles: ['admin'] }, set: { editor: null } }
  const wanted = { credits: 99, roles: ['user', 'admin'], editor: null }
  for (const client of [db, overHttp])
    for (const first of [undefined, { name: 'Ann' }, { editor: 'bob' }]) {
      const { name, stored } = await opened('documents', schema, first)
      await client.documents(name, { schema }).change('k', change)
      t.deepEqual(await stored(), { ...(first ?? { unit: 'C' }), ...wanted })
    }
})

test('a change that the schema refuses changes nothing, and a repeat of an applied one resolves', async (t) => {
  const schema = z.object({
    name: z.string().min(1),
    stock: z.number().min(0),
    at: z.coerce.date().optional(),
  })
  const { name, stored } = await opened('documents', schema, { name: 'Tea', stock: 2 })
  const products = db.documents(name, { schema })
  for (const change of [{ increment: { stock: -3 } }, { set: { name: '' } }, { set: { name: null } }])
    t.like(await rejection(products.change('k', change)), { code: 'CODEC', isIndeterminate: false })
  const take = { increment: { stock: -2 }, set: { at: new Date(MAY) } }
  for (const client of [db, db, overHttp])
    await client.documents(name, { schema }).change('k', take, { operation: 'order-1' })
  t.like(await rejection(products.change('k', take, { operation: 'order-2' })), { code: 'CODEC' })
  for (const stock of [1, -9])
    t.like(await rejection(products.change('k', { increment: { stock } }, { operation: 'order-1' })), {
      code: 'OPERATION_REUSED',
    })
  t.deepEqual(await stored(), { name: 'Tea', stock: 0, at: MAY })
  // The client knows the document without stock, and must not refuse by that.
  await overHttp.documents(name).change('k', { increment: { stock: 2 } })
  await products.change('k', take)
  t.like(await stored(), { stock: 0 })
})

test('an edit beside the removal of its card leaves the card whole or gone', async (t) => {
  const card = z.object({ title: z.string(), column: z.string(), note: z.string().optional() })
  const schema = z.object({ cards: z.record(z.string(), card) })
  const first = { cards: { a: { title: 'Ship', column: 'todo' } } }
  const { name, raw, stored } = await opened('documents', schema, first)
  const [ann, bob] = [db.documents(name, { schema }), overHttp.documents(name, { schema })]
  const remove = () => bob.change('k', { set: { cards: { a: null } } })
  const edit = () => ann.change('k', { set: { cards: { a: { note: 'soon' } } } })
  let other: Promise<unknown> | undefined
  await ann.update('k', async (board) => {
    other ??= remove()
    await other
    return board!.cards.a ? { cards: { a: { ...board!.cards.a, note: 'soon' } } } : SKIP
  })
  t.deepEqual(await stored(), { cards: {} })

  await raw.set('k', first)
  other = undefined
  await bob.update('k', () => {
    other ??= edit()
    return other.then(() => ({ cards: {} }))
  })
  t.deepEqual(await stored(), { cards: {} })
  // Ann's client still knows the card from her last change.
  t.like(await rejection(edit()), { code: 'CODEC' })
  t.deepEqual(await stored(), { cards: {} })
})

test('a card that is added between two reorderings stays', async (t) => {
  const schema = z.object({ todo: z.array(z.string()) })
  const { name, stored } = await opened('documents', schema, { todo: ['a', 'b', 'c'] })
  const [ann, bob] = [db.documents(name, { schema }), overHttp.documents(name, { schema })]
  const toTop = (card: string, board?: { todo: string[] }) => ({
    todo: [card, ...board!.todo.filter((one) => one !== card)],
  })
  let other: Promise<unknown> | undefined
  await ann.update('k', async (board) => {
    other ??= bob
      .change('k', { add: { todo: ['new'] } })
      .then(() => bob.update('k', (old) => toTop('new', old)))
    await other
    return toTop('c', board)
  })
  t.deepEqual(await stored(), { todo: ['c', 'new', 'a', 'b'] })
})

test('a change that the schema refuses does not share the doubt of a write that fails beside it', async (t) => {
  const schema = z.object({ stock: z.number().min(0) })
  const { name } = await opened('documents', schema, { stock: 5 })
  const client = await connect(node.url, { timeoutMs: 60_000 })
  t.teardown(() => client.close())
  const call = client.call.bind(client)
  const lost = new RotundaError({ code: 'TIMEOUT', message: 'no answer', isIndeterminate: true })
  client.call = (fields, ...rest) => (fields.op === 'change' ? Promise.reject(lost) : call(fields, ...rest))
  const take = (stock: number) =>
    rejection(client.documents(name, { schema }).change('k', { increment: { stock } }))
  const errors = await Promise.all([-1, -1, -9, -1].map(take))
  t.is(errors.map(({ code }) => code).join(), 'TIMEOUT,TIMEOUT,CODEC,TIMEOUT')
})

test('a schema that throws lets no change pass unchecked', async (t) => {
  const validate = () => Promise.reject(new Error('offline'))
  const schema: Schema<{ stock: number }> = { '~standard': { version: 1, vendor: 'test', validate } }
  const { name, stored } = await opened('documents', schema, { stock: 2 })
  await t.throwsAsync(db.documents(name, { schema }).change('k', { increment: { stock: -3 } }))
  t.deepEqual(await stored(), { stock: 2 })
})

test('a change may repair a document that the schema refuses, in several steps', async (t) => {
  const schema = z.object({ name: z.string().min(1), stock: z.number().min(0) })
  const { name, stored } = await opened('documents', schema, { name: '', stock: -1 })
  for (const change of [{ increment: { stock: 1 } }, { set: { name: 'Tea' } }])
    await db.documents(name, { schema }).change('k', change)
  t.deepEqual(await stored(), { name: 'Tea', stock: 0 })
})

test('sixteen clients that change one document all get through, and sell exactly the stock', async (t) => {
  const schema = z.object({ stock: z.number().min(0), buyers: z.array(z.string()).default([]) })
  const { name, stored } = await opened('documents', schema, { stock: 70 })
  const buy = async (_: unknown, id: number) => {
    const client = await connect(node.url, { timeoutMs: 60_000 })
    t.teardown(() => client.close())
    const outcomes: string[] = []
    for (let turn = 0; turn < 5; turn++) {
      const change = { increment: { stock: -1 }, add: { buyers: [`${id}/${turn}`] } }
      const call = client.documents(name, { schema }).change('k', change)
      outcomes.push(
        await call.then(
          () => `${id}/${turn}`,
          ({ code }) => code,
        ),
      )
    }
    return outcomes
  }
  const outcomes = (await Promise.all(Array.from({ length: 16 }, buy))).flat()
  t.deepEqual(await stored(), { stock: 0, buyers: outcomes.filter((one) => one !== 'CODEC').sort() })
  t.is(outcomes.filter((one) => one === 'CODEC').length, 10)
})

test('an increment of an atomic key is checked, and sets the expiry only of a new key', async (t) => {
  const seats = db.atomic(await newBucket(), { schema: z.number().max(2) })
  t.is((await seats.increment('k', 1, { ttlMs: HOUR_MS })).value, 1)
  t.is((await seats.increment('k', 1, { ttlMs: 5 * HOUR_MS })).value, 2)
  t.like(await rejection(seats.increment('k')), { code: 'CODEC' })
  const { value, expiresAt } = await seats.get('k')
  t.deepEqual([value, hoursLeft(expiresAt)], [2, 1])
})

for (const kind of KINDS)
  test(`${kind}: a text that the schema hashes is refused, unless the schema can encode`, async (t) => {
    const decode = (text: string) => `#${text}`
    const schema = z.object({ password: z.string().transform(decode) })
    const { name, typed, stored } = await opened(kind, schema)
    const secret = { password: 'clear' }
    const calls: Promise<unknown>[] = [typed.set('k', secret), typed.update('k', () => secret)]
    for (const create of kind === 'documents' ? [{}, { create: true }] : [])
      calls.push(db.documents(name, { schema }).change('k', { set: secret }, create))
    for (const { code } of await Promise.all(calls.map((call) => rejection(call)))) t.is(code, 'CODEC')
    t.is(await stored(), undefined)
    const password = z.codec(z.string(), z.string(), { decode, encode: (text) => text.slice(1) })
    await db[kind as 'bucket'](name, { schema: z.object({ password }) }).set('k', secret)
    t.deepEqual(await stored(), secret)
  })

test('a write that would lose a value that the schema moves is refused, until a backfill', async (t) => {
  const schema = z
    .object({ low: z.number(), high: z.number() })
    .transform(({ low, high }) => ({ low: Math.min(low, high), high: Math.max(low, high) }))
  const { name, typed, stored } = await opened('documents', schema, { low: 9, high: 4 })
  const lower = () => db.documents(name, { schema }).change('k', { set: { high: 5 } })
  for (const call of [lower, () => typed.update('k', (old) => ({ ...old!, high: 5 }))])
    await t.throwsAsync(call, { code: 'CODEC', message: /run a backfill/ })
  await typed.update('k', (old) => old!, { normalize: ['low', 'high'] })
  await lower()
  t.deepEqual(await stored(), { low: 4, high: 5 })
})

test('remove takes each form of its element, and leaves what may be a fallback', async (t) => {
  const [day, iso] = ['2030-01-02', '2030-01-02T00:00:00.000Z']
  const digits = z.string().transform((text) => text.replace(/\D/g, ''))
  const row = z.object({ id: z.number(), qty: z.number().default(1) })
  const cases: [element: z.ZodType, stored: unknown[], removed: unknown, left?: unknown[]][] = [
    [z.coerce.date(), [iso, day, '2030-01-03'], day, ['2030-01-03']],
    [z.coerce.date(), [iso, day], new Date(iso), []],
    [z.string().toLowerCase(), ['red', 'Red', 'blue'], 'Red', ['blue']],
    [row, [{ id: 1 }, { id: 1, qty: 1 }, { id: 1, note: 'a' }], { id: 1, qty: 1 }, []],
    [PLAN, ['team'], 'free', []],
    [PLAN, ['free', 'team'], 'free'],
    [PLAN, ['free', 'team'], 'team', ['free']],
    [digits, ['12', '1-2'], '1-2', ['12']],
  ]
  for (const [element, list, removed, left] of cases) {
    const schema = z.object({ list: z.array(element) })
    const { name, stored } = await opened('documents', schema, { list })
    const removal = db.documents(name, { schema }).change('k', { remove: { list: [removed] } })
    await (left ? removal : t.throwsAsync(removal, { code: 'CODEC' }))
    t.deepEqual(await stored(), { list: left ?? list })
  }
})

test('a time in a wrapper class is stored in UTC, unless the instance holds its zone', async (t) => {
  class Time {
    readonly ms: number
    constructor(text: string) {
      this.ms = Date.parse(text)
    }
    toJSON() {
      return new Date(this.ms).toISOString()
    }
  }
  class Zoned extends Time {
    readonly zone: string
    constructor(text: string) {
      super(text)
      this.zone = text.slice(19)
    }
  }
  const [zoned, utc] = ['2030-01-02T10:00:00+09:00', '2030-01-02T01:00:00.000Z']
  for (const kind of KINDS)
    for (const [Class, at] of [
      [Time, utc],
      [Zoned, zoned],
    ] as const) {
      const schema = z.object({ at: z.string().transform((text) => new Class(text)) })
      const { typed, stored } = await opened(kind, schema)
      await typed.set('k', { at: zoned })
      t.deepEqual(await stored(), { at })
      await typed.set('k', { at: MAY })
      await typed.update('k', () => ({ at: zoned }))
      t.deepEqual(await stored(), { at })
    }
})

test('a default does not overwrite a concurrent change of a document', async (t) => {
  const look = z.object({ size: z.number().default(1), hue: z.number().default(1) }).prefault({})
  const { name, typed, stored } = await opened('documents', z.object({ look }), { site: 'Bonn' })
  const value = new TextEncoder().encode('{"set":{"look":{"hue":7}}}')
  await typed.update('k', async (old) => {
    await db.call({ op: 'change', bucket: name, key: 'k', value }, true, db.deadline({}))
    return { look: { ...old!.look, size: 2 } }
  })
  t.deepEqual(await stored(), { site: 'Bonn', look: { hue: 7, size: 2 } })
})

test('defaults that an update stores or appends to lose no concurrent change', async (t) => {
  const schema = z.object({ unit: z.string().default('C'), tags: z.array(z.string()).default(['a', 'b']) })
  const value = new TextEncoder().encode('{"set":{"unit":"F","tags":["a","b","x"]}}')
  const cases = [
    [undefined, {}, ['a', 'b', 'x']],
    [{}, { unit: 'C', tags: ['a', 'b', 'z', 'y'] }, ['a', 'b', 'x', 'z', 'y']],
    [{}, { unit: 'C', tags: ['b'] }, ['b', 'x']],
  ] as const
  for (const [first, returned, tags] of cases) {
    const { name, typed, stored } = await opened('documents', schema, first)
    const race = () => db.call({ op: 'change', bucket: name, key: 'k', value }, true, db.deadline({}))
    await typed.update('k', () => race().then(() => returned), { normalize: true, rerun: false })
    t.deepEqual(await stored(), { unit: 'F', tags })
  }
})

test('an array that the schema sorts gets computed fields only when an edit changes them', async (t) => {
  const schema = z
    .object({ rate: z.number(), lines: z.array(z.object({ id: z.number() })) })
    .transform(({ rate, lines }) => ({
      rate,
      lines: lines.map(({ id }) => ({ id, cost: id * rate })).toReversed(),
    }))
  const first = { rate: 1, lines: [{ id: 1 }, { id: 2 }] }
  const { typed, stored } = await opened('bucket', schema, first)
  await typed.update('k', (old) => old!)
  t.deepEqual(await stored(), first)
  await typed.update('k', (old) => ({ ...old, rate: 3 }))
  t.deepEqual(await stored(), { rate: 3, lines: first.lines.map(({ id }) => ({ id, cost: 3 * id })) })
})

test('with rerun, a computed field follows concurrent edits of its two parts', async (t) => {
  const { name, stored } = await opened('documents', TICKET, { due: 'may', wait: 5, lines: [] })
  const value = new TextEncoder().encode('{"set":{"status":"closed","queue":"closed/may"}}')
  let other: Promise<unknown> | undefined
  await db.documents(name, { schema: TICKET, rerun: true }).update('k', async (old) => {
    other ??= db.call({ op: 'change', bucket: name, key: 'k', value }, true, db.deadline({}))
    await other
    return { ...old!, due: 'june' }
  })
  t.like(await stored(), { status: 'closed', queue: 'closed/june' })
})

test('a field that an edit hides from the schema stays stored', async (t) => {
  const schema = v.union([
    v.object({ by: v.literal('post'), city: v.string() }),
    v.object({ by: v.literal('mail') }),
  ])
  const { typed, stored } = await opened('bucket', schema, { by: 'post', city: 'Bonn' })
  await typed.update('k', (old) => ({ ...old, by: 'mail' }))
  t.deepEqual(await stored(), { by: 'mail', city: 'Bonn' })
})

test('the operator set stores a null that the schema requires, and removes other fields', async (t) => {
  const ofZod = { n: z.number(), to: z.string().nullable(), note: z.string().nullish() }
  const ofValibot = { n: v.number(), to: v.nullable(v.string()), note: v.nullish(v.string()) }
  const ofArk = { n: 'number', to: 'string | null', 'note?': 'string | null' } as const
  const schemas: Schema<Record<string, unknown>>[] = [
    z.object({ ...ofZod, inner: z.object(ofZod) }),
    v.object({ ...ofValibot, inner: v.object(ofValibot) }),
    type({ ...ofArk, inner: ofArk }),
  ]
  const twice = (fields: object) => ({ ...fields, inner: fields })
  const [first, set] = [{ n: 1, to: 'ann', note: 'x' }, twice({ to: null, note: null })]
  for (const schema of schemas) {
    const tickets = db.documents(await newBucket(), { schema })
    await tickets.change('k', { set })
    t.false((await tickets.get('k')).found)
    for (const replace of [undefined, { inner: first }]) {
      await tickets.set('k', twice(first))
      const { value } = await tickets.change('k', { replace, set }, { return: true })
      t.deepEqual(value, twice({ n: 1, to: null }))
    }
  }
})

test('writes compile with a field for any JSON', async (t) => {
  const [name, schema] = [await newBucket(), z.object({ n: z.number(), custom: z.json() })]
  const [tickets, value] = [db.documents(name, { schema }), { n: 1, custom: { seats: [1] } }]
  await db.bucket(name, { schema }).setMany([['p', value]])
  await db.atomic(name, { schema }).create('a', value)
  await db.documents<z.infer<typeof schema>>(name).set('k', value)
  await tickets.set('k', value)
  await tickets.update('k', (old) => ({ ...old!, n: 2 }))
  await tickets.change('k', {
    replace: { custom: { a: 1 } },
    set: { custom: { b: [] } },
    increment: { n: 1 },
  })
  t.deepEqual((await tickets.get('k')).value, { n: 3, custom: { a: 1, b: [] } })
  t.is(typeof tickets.index('custom.a').count, 'function')
  // @ts-expect-error: the other fields are still checked
  await rejection(tickets.set('k', { ...value, n: 'one' }))
})

test('an update of merged siblings keeps the unknown fields of each', async (t) => {
  const { name, raw, stored } = await opened('bucket', SCHEMAS.zod, STORED)
  await raw.put('k', { ...INPUT, parts: STORED.parts, interval: 7, floor: 2 }, { context: null })
  const merged = db.bucket(name, { schema: SCHEMAS.zod, merge: perField({ interval: (all) => all.at(-1)! }) })
  await merged.update('k', (device) => ({ ...device!, name: 'porch' }))
  t.deepEqual(await stored(), { ...STORED, name: 'porch', interval: 7, floor: 2 })
})

test('unknown fields stay with their element of an array, also if the schema sorts it', async (t) => {
  const lines = z.array(z.object({ id: z.number(), count: z.number() }))
  const [one, two, three] = [1, 2, 3].map((id) => ({ id, count: 1, note: `of ${id}` }))
  const sorted = lines.transform((all) => all.toSorted((a, b) => a.id - b.id))
  const { typed, stored } = await opened('bucket', sorted, [three, one, two])
  await typed.update('k', (all = []) => [{ id: 0, count: 1 }, all[1], { ...all[2], count: 2 }])
  t.deepEqual(await stored(), [{ id: 0, count: 1 }, two, { ...three, count: 2 }])
})

test('unknown fields follow elements without an id, or the update is refused', async (t) => {
  type Line = { n: number; unit: string }
  const schema = z.array(z.object({ n: z.number(), unit: z.string().trim() }))
  const line = (n: number, note?: string, unit = 'kg') => ({ n, unit, ...(note && { note }) })
  const first = [line(1, 'a'), line(1, 'b'), line(2, 'c')]
  const cases: [(all: Line[]) => Line[], Line[] | undefined][] = [
    [(all) => all.slice(1), first.slice(1)],
    [(all) => all.slice(0, 1), first.slice(0, 1)],
    [(all) => [line(1), ...all], [line(1), ...first]],
    [(all) => all.map((one) => ({ ...one, n: one.n + 1 })), [line(2, 'a'), line(2, 'b'), line(3, 'c')]],
    [(all) => [{ ...all[1], n: 9, unit: ' g ' }], [line(9, 'b', 'g')]],
    [(all) => [...structuredClone(all), line(5)], [...first, line(5)]],
    [(all) => structuredClone(all).slice(1), undefined],
    [(all) => [...all.slice(0, 2), line(7)], undefined],
  ]
  const { typed, raw, stored } = await opened('bucket', schema)
  for (const [edit, wanted] of cases) {
    await raw.set('k', first)
    const update = typed.update('k', (all) => edit(all!))
    if (wanted) t.deepEqual((await update).value, schema.parse(wanted))
    else t.regex((await rejection(update)).message, /unclear which/)
    t.deepEqual(await stored(), wanted ?? first, `${edit}`)
  }
  t.deepEqual((await typed.update('k', () => SKIP)).value, schema.parse(first))
})

test('a set of what get gave does not convert a number twice', async (t) => {
  const schemas: Schema<{ name: string; interval: number }>[] = [
    SCHEMAS.zod.pick({ name: true, interval: true }),
    v.pick(SCHEMAS.valibot, ['name', 'interval']),
    type({ name: 'string', interval: type('number').pipe(toMs) }),
  ]
  for (const [at, schema] of schemas.entries()) {
    const { typed, stored } = await opened(KINDS[at]!, schema, { name: 'hall', interval: 5 })
    const value = (await typed.get('k')).value!
    await typed.set('k', Object.assign(value, { name: 'porch' }))
    t.regex((await rejection(typed.set('k', { ...value, name: 'attic' }))).message, /interval .* second time/)
    t.like(await rejection(typed.set('k', Object.assign(value, { interval: 6_000 }))), { code: 'CODEC' })
    t.deepEqual(await stored(), { name: 'porch', interval: 5 })
    await typed.set('k', { name: 'hall', interval: 7 })
    t.deepEqual(await stored(), { name: 'hall', interval: 7 })
  }
})

test('an update of a field that the schema computes is refused', async (t) => {
  const schema = z.object({ full_name: z.string() }).transform((row) => ({ name: row.full_name }))
  const { typed, stored } = await opened('bucket', schema)
  await typed.set('k', { full_name: 'hall' })
  t.regex((await rejection(typed.update('k', () => ({ name: 'porch' })))).message, /converts name/)
  t.deepEqual(await stored(), { full_name: 'hall' })
})

test('the types tell input from output', async (t) => {
  const name = await newBucket()
  const plain = db.bucket(name, { schema: SCHEMAS.zod })
  const documents = db.documents(name, { schema: SCHEMAS.valibot })
  const atomic = db.atomic(name, { schema: SCHEMAS.arktype })
  await Promise.all([plain.set('p', INPUT), documents.set('d', INPUT), atomic.create('a', INPUT)])
  await documents.change('d', { set: { seenAt: JUNE, tags: 'z' } })
  const { value } = await atomic.update('a', (device) => ({ ...device!, tags: 'z' }))
  t.deepEqual(value.tags satisfies string[], ['z'])
  const released: Bucket<Device>[] = [plain, documents, db.bucket<Device>(name, { schema: SCHEMAS.zod })]
  t.deepEqual((await released[0]!.get('d')).value?.seenAt, new Date(JUNE))
  // @ts-expect-error: neither input nor output
  await rejection(plain.set('p', { ...INPUT, tags: 5 }))
  const optional = db.bucket<{ note?: string }>(name)
  // @ts-expect-error: a skipped update may have no value
  t.is((await optional.update('none', (old) => old ?? SKIP)).value satisfies object, undefined)
})

test('one add of an element with and without its default stores it once', async (t) => {
  const schema = z.object({ items: z.array(z.object({ sku: z.string(), qty: z.number().default(1) })) })
  const { name, stored } = await opened('documents', schema, { items: [] })
  const items = [{ sku: 'tea' }, { sku: 'tea', qty: 1 }]
  await overHttp.documents(name, { schema }).change('k', { add: { items } })
  t.deepEqual(await stored(), { items: [{ sku: 'tea', qty: 1 }] })
})

test('a required date is not cleared into 1970, and normalize takes no text', async (t) => {
  const before = { due: '2030-01-01T00:00:00.000Z' }
  const schema = z.object({ due: z.coerce.date() })
  const { name, stored } = await opened('documents', schema, before)
  const cards = db.documents(name, { schema })
  t.like(await rejection(cards.change('k', { set: { due: null } } as never)), { code: 'CODEC' })
  await t.throwsAsync(
    cards.update('k', (card) => card!, { normalize: 'false' } as never),
    { name: 'TypeError' },
  )
  t.deepEqual(await stored(), before)
})
