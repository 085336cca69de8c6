/** Writes through Zod, Valibot and ArkType, for each kind of key, on one real node. */

import { type } from 'arktype'
import test from 'ava'
import * as v from 'valibot'
import { z } from 'zod'
import { Client } from '../../../src/client/client.js'
import { type Bucket, connect, RotundaError, type Schema, SKIP } from '../../../src/client/node.js'
import { nodePlatform } from '../../../src/client/node-platform.js'
import { LocalTargets } from '../../../src/embedded/local-targets.js'
import { rejection } from './client-world.js'
import { db, HOUR_MS, hoursLeft, newBucket, node, overHttp } from './expiry-world.js'
import { KINDS, opened } from './schema-world.js'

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
    wait: z.number(),
    lines: z.array(z.object({ n: z.number() }).transform(({ n }) => ({ n, twice: 2 * n }))),
  })
  .transform((one) => ({
    ...one,
    queue: `${one.status}/${one.due}`,
    ...(one.status === 'closed' && { isDone: true }),
  }))
const PLAN = z.enum(['free', 'pro']).catch('free')

for (const kind of KINDS) {
  for (const [library, schema] of Object.entries<Schema<Device>>(SCHEMAS)) {
    test(`${library}, ${kind}: update writes only what its function changed`, async (t) => {
      const { typed, stored } = await opened(kind, schema, STORED)
      const { value } = await typed.update('k', (device) => ({ ...device, name: ' porch ' }))
      t.deepEqual(await stored(), { ...STORED, name: 'porch', unit: 'C' })
      t.deepEqual(value, (await typed.get('k')).value!)
      await typed.update('k', (device) => {
        device!.seenAt.setUTCMonth(5)
        device!.parts.push({ label: 'pin', count: 3 })
        return { ...device, name: 'hall ' }
      })
      t.deepEqual(await stored(), {
        ...STORED,
        unit: 'C',
        seenAt: JUNE,
        parts: [FAN, LED, { label: 'pin', count: 3 }],
      })
    })

    test(`${library}, ${kind}: an update that would read back differently is refused`, async (t) => {
      const { typed, stored } = await opened(kind, schema, STORED)
      const edits = [
        ['interval', { interval: 6_000 }],
        ['tags', { tags: 'z' }],
        ['parts.0.maker', { parts: [] }],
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
    const { id } = (await typed.get('k')).value!
    const lines = [{ n: 1, twice: 2, note: 'a' }]
    t.deepEqual(await stored(), { ...first, id, lines, status: 'closed', queue: 'closed/may', isDone: true })
    await typed.update('k', (old) => ({ ...old, status: undefined, lines: [...old!.lines, { n: 3 }] }))
    lines.push({ n: 3, twice: 6 } as never)
    t.deepEqual(await stored(), { ...first, id, lines, status: 'open', queue: 'open/may' })
    const computed = typed.update('k', (old) => ({ ...old, queue: 'first' }))
    await t.throwsAsync(computed, { code: 'CODEC', message: /ignores what was given for the field queue/ })
    await typed.set('k', { ...(await typed.get('k')).value, wait: 7, due: 'june' })
    t.like(await stored(), { wait: 7, queue: 'open/june' })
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
  t.regex(refusal.message, /the new value is invalid: title/)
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

  t.like(await rejection(articles.change('in parts', view, { create: true })), { code: 'CODEC' })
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
  const mixed = [
    ...views(2),
    articles.change('k', { set: { views: null } }),
    ...views(1),
    articles.change('k', { set: { title: 'a' } }),
    ...views(2),
  ]
  t.deepEqual(await codesOf(mixed), ['CODEC', 'CODEC', 'ok', 'CODEC', 'ok', 'ok', 'ok'])
  requests = 0
  // How many share a request depends on how fast their checks are.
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
    [sorted, ['B', 'A'], ['b']],
    [z.array(z.object({ n: z.number(), id: z.string().default(() => crypto.randomUUID()) })), [{ n: 1 }]],
  ]
  for (const [list, first, left] of cases) {
    const { name, stored } = await opened('documents', z.any(), { list: first })
    const remove = { list: list.parse(first).slice(0, 1) }
    const removal = db.documents(name, { schema: z.object({ list }) }).change('k', { remove })
    if (left) await removal
    else await t.throwsAsync(removal, { code: 'CODEC', message: /list.*Run migrate/ })
    t.deepEqual(await stored(), { list: left ?? first })
  }
})

test('an update stores what the schema carries over to another field', async (t) => {
  const span = z
    .object({ hours: z.number(), minutes: z.number() })
    .transform(({ hours, minutes }) => ({ hours: hours + Math.floor(minutes / 60), minutes: minutes % 60 }))
  const [first, other] = [
    { hours: 1, minutes: 10 },
    { hours: 0, minutes: 5 },
  ]
  const { typed, stored } = await opened('documents', z.object({ spans: z.array(span) }), {
    spans: [first, other],
  })
  await typed.update('k', (old) => ({ spans: old!.spans.with(0, { ...old!.spans[0]!, minutes: 90 }) }))
  t.deepEqual(await stored(), { spans: [{ hours: 2, minutes: 30 }, other] })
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
            { id: 1, gift: true },
            { id: 2, gift: false },
          ]
        : [{ id: 1, gift: true }, { id: 2 }],
    })
  }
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
      await overHttp.documents(name, { schema }).migrate()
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
  await typed.update('k', (old) => rival.migrate().then(() => ({ ...old, votes: {} })))
  await rival.change('k', { set: { look: { to: null } } })
  t.deepEqual(await stored(), { look: { to: null, hue: 1 }, votes: {} })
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
      t.deepEqual(await stored(), { ...first, unit: 'C', ...wanted })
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
  const { stock, buyers } = (await stored()) as z.output<typeof schema>
  t.deepEqual([stock, buyers.sort()], [0, outcomes.filter((one) => one !== 'CODEC').sort()])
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
    await db[kind as 'bucket'](name, { schema: z.object({ password }), takes: 'input' }).set('k', secret)
    t.deepEqual(await stored(), secret)
  })

test('remove takes each form of its element, and is refused beside a fallback or an unknown field', async (t) => {
  const [day, iso] = ['2030-01-02', '2030-01-02T00:00:00.000Z']
  const digits = z.string().transform((text) => text.replace(/\D/g, ''))
  const row = z.object({ id: z.number(), qty: z.number().default(1) })
  const cases: [element: z.ZodType, stored: unknown[], removed: unknown, left?: unknown[]][] = [
    [z.coerce.date(), [iso, day, '2030-01-03'], day, ['2030-01-03']],
    [z.coerce.date(), [iso, day], new Date(iso), []],
    [z.string().toLowerCase(), ['red', 'Red', 'blue'], 'Red', ['blue']],
    [row, [{ id: 1 }, { id: 1, qty: 1 }, { id: 2 }], { id: 1, qty: 1 }, [{ id: 2 }]],
    [row, [{ id: 1, note: 'a' }], { id: 1, qty: 1 }],
    [PLAN, ['team'], 'free'],
    [PLAN, ['free', 'team'], 'free'],
    [PLAN, ['free', 'team'], 'team'],
    [digits, ['12', '1-2'], '1-2'],
  ]
  for (const [element, list, removed, left] of cases) {
    const schema = z.object({ list: z.array(element) })
    const { name, stored } = await opened('documents', schema, { list })
    const removal = db.documents(name, { schema }).change('k', { remove: { list: [removed] } })
    await (left ? removal : t.throwsAsync(removal, { code: 'CODEC' }))
    t.deepEqual(await stored(), { list: left ?? list })
  }
})

test('a time in a wrapper class is stored in UTC, and refused if the instance holds its zone', async (t) => {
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
  const schemaOf = (Class: typeof Time) => z.object({ at: z.string().transform((text) => new Class(text)) })
  for (const kind of KINDS) {
    const { typed, stored } = await opened(kind, schemaOf(Time))
    await typed.set('k', { at: zoned })
    t.deepEqual(await stored(), { at: utc })
    await typed.update('k', (old) => ({ at: Object.assign(old!.at, { ms: Date.parse(MAY) }) }))
    t.deepEqual(await stored(), { at: MAY })
    await t.throwsAsync((await opened(kind, schemaOf(Zoned))).typed.set('k', { at: zoned }), {
      code: 'CODEC',
    })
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
    await typed.update('k', () => race().then(() => returned), { rerun: false })
    t.deepEqual(await stored(), { unit: 'F', tags })
  }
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
  await raw.put('k', { ...INPUT, parts: STORED.parts, floor: 2 }, { context: null })
  const merged = db.bucket(name, { schema: SCHEMAS.zod, merge: ([one]) => one! })
  await merged.update('k', (device) => ({ ...device!, name: 'porch' }))
  t.deepEqual(await stored(), { ...STORED, name: 'porch', unit: 'C', floor: 2 })
})

test('the types tell input from output', async (t) => {
  const name = await newBucket()
  const plain = db.bucket(name, { schema: SCHEMAS.zod })
  const documents = db.documents(name, { schema: SCHEMAS.valibot })
  const atomic = db.atomic(name, { schema: SCHEMAS.arktype })
  // An input compiles, although its conversions are refused.
  await Promise.all(
    [plain.set('p', INPUT), documents.set('d', INPUT), atomic.create('a', INPUT)].map((call) =>
      rejection(call),
    ),
  )
  await Promise.all([db.documents(name).set('d', INPUT), db.atomic(name).set('a', INPUT)])
  await documents.change('d', { set: { seenAt: JUNE } })
  const { value } = await atomic.update('a', (device) => ({ ...device!, seenAt: JUNE }))
  t.deepEqual(value.tags satisfies string[], ['x', 'y'])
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

test('a required date is not cleared into 1970', async (t) => {
  const before = { due: '2030-01-01T00:00:00.000Z' }
  const schema = z.object({ due: z.coerce.date() })
  const { name, stored } = await opened('documents', schema, before)
  const cards = db.documents(name, { schema })
  t.like(await rejection(cards.change('k', { set: { due: null } } as never)), { code: 'CODEC' })
  t.deepEqual(await stored(), before)
})
