/** A write through a schema stores what reads back as its output, or is refused: renames, old versions, codecs and classes. */
import test from 'ava'
import * as v from 'valibot'
import { z } from 'zod'
import { type CodecError, SKIP } from '../../../src/client/node.js'
import { db } from './expiry-world.js'
import { KINDS, opened } from './schema-world.js'

const PLAN = z.enum(['free', 'pro']).catch('free')
const EUROS = z.codec(z.int(), z.number().max(100), {
  decode: (cents) => cents / 100,
  encode: (euros) => euros * 100,
})
const RENAMED = z.preprocess(
  ({ qty, ...rest }: { qty?: number }) => (qty === undefined ? rest : { ...rest, stock: qty }),
  z.object({ stock: z.int().min(0), name: z.string().optional() }),
)
const MOBILE = z.preprocess(
  ({ phone, ...rest }: { phone?: string }) => ({ mobile: phone, ...rest }),
  z.object({ mobile: z.string().optional() }),
)
const refusal = (message: RegExp) => ({ code: 'CODEC', message })

for (const kind of KINDS) {
  test(`${kind}: an update of a renamed field removes the old name, and keeps an unknown field`, async (t) => {
    const { typed, stored } = await opened(kind, RENAMED, { qty: 2, photo: 'a' })
    await typed.update('k', (dish) => ({ ...dish, name: 'soup' }))
    t.deepEqual(await stored(), { qty: 2, stock: 2, name: 'soup', photo: 'a' })
    await typed.update('k', (dish) => ({ ...dish, stock: dish!.stock - 1 }))
    t.deepEqual(await stored(), { stock: 1, name: 'soup', photo: 'a' })
  })

  test(`${kind}: an erased field is gone under its old name too`, async (t) => {
    const schema = z
      .object({ phone: z.string().optional(), mobile: z.string().optional() })
      .transform(({ phone, mobile }) => ({ mobile: mobile ?? phone }))
    for (const renaming of [schema, MOBILE])
      for (const first of [{ phone: '1' }, { phone: '1', mobile: '2' }]) {
        const { typed, stored } = await opened<object>(kind, renaming, first)
        await typed.update('k', () => ({}))
        t.deepEqual(await stored(), {})
      }
  })

  test(`${kind}: migrate removes an old name, but lists one with another value`, async (t) => {
    const { raw, typed, stored } = await opened(kind, MOBILE, { phone: '1', mobile: '1', site: 'Bonn' })
    t.like(await typed.migrate(), { written: 1, differing: [] })
    t.deepEqual(await stored(), { mobile: '1', site: 'Bonn' })
    await raw.set('k', { phone: '2', mobile: '1' })
    t.like(await typed.migrate(), { written: 0, differing: ['k'] })
    await typed.migrate({ overwrite: true })
    t.deepEqual(await stored(), { mobile: '1' })
  })

  test(`${kind}: migrate overwrites an array behind a fallback`, async (t) => {
    const schema = z.object({ tags: z.array(z.enum(['a', 'b'])).catch([]) })
    const { typed, stored } = await opened(kind, schema, { tags: ['a', 'new'] })
    t.like(await typed.migrate(), { written: 0, differing: ['k'] })
    await typed.migrate({ overwrite: true })
    t.deepEqual(await stored(), { tags: [] })
  })

  test(`${kind}: each bigint reads back, and a refusal names z.coerce`, async (t) => {
    const { typed } = await opened(kind, z.object({ id: z.coerce.bigint(), at: z.date().optional() }))
    for (const id of [5n, 1_234_567_890_123_456_789n, 1_234_567_890_123_456_800n]) {
      await typed.set('k', { id })
      t.deepEqual((await typed.get('k')).value, { id })
    }
    await t.throwsAsync(
      typed.set('k', { id: 1n, at: new Date(0) }),
      refusal(/the field at .*z\.coerce\.date/),
    )
  })

  test(`${kind}: an update of a record of an old version stores the new version`, async (t) => {
    const schema = z
      .object({ v: z.literal([1, 2]), price: z.number(), plan: PLAN })
      .transform((one) => (one.v === 1 ? { ...one, v: 2, price: 100 * one.price } : one))
    const { typed, stored } = await opened(kind, schema, { v: 1, price: 9, plan: 'team' })
    await typed.update('k', (old) => ({ ...old, price: old!.price + 50 }))
    t.deepEqual(await stored(), { v: 2, price: 950, plan: 'team' })
  })

  test(`${kind}: a secret that the schema replaces is never stored`, async (t) => {
    const schema = z
      .object({ password: z.string().optional(), hash: z.string().optional() })
      .transform(({ password, hash }) => ({ hash: password ? `#${password.length}` : hash }))
    const { name, typed, stored } = await opened(kind, schema)
    await typed.set('k', { password: 'clear' })
    t.deepEqual(await stored(), { hash: '#5' })
    await typed.update('k', (old) => ({ ...old, password: 'new' }))
    t.deepEqual(await stored(), { hash: '#3' })
    if (kind !== 'documents') return
    const change = db.documents<object>(name, { schema }).change('k', { set: { password: 'other' } })
    await t.throwsAsync(change, refusal(/give it in an update$/))
  })

  test(`${kind}: a one-way field is never stored, and other fields can be updated`, async (t) => {
    const price = z.number().transform((cents) => Math.round(cents / 100))
    const schema = z.object({ price, lines: z.array(z.object({ name: z.string(), price })) })
    const lines = [
      { name: 'a', price: 300 },
      { name: 'b', price: 500 },
    ]
    const { typed, stored } = await opened(kind, schema, { price: 1_200, lines })
    await t.throwsAsync(typed.set('k', { price: 1_200, lines: [] }), refusal(/the field price .* z\.codec/))
    await t.throwsAsync(
      typed.update('k', (old) => ({ ...old, price: 13 })),
      refusal(/the field price .* z\.codec/),
    )
    await typed.update('k', (old) => ({
      ...old,
      lines: old!.lines.with(1, { ...old!.lines[1]!, name: 'c' }),
    }))
    await typed.update('k', (old) => ({ ...old, lines: old!.lines.slice(1) }))
    t.deepEqual(await stored(), { price: 1_200, lines: [{ name: 'c', price: 500 }] })
  })

  test(`${kind}: set refuses a value that is valid both ways, unless the bucket says which it takes`, async (t) => {
    const schema = z.object({ price: EUROS, unit: z.string().default('kg') })
    const { name, typed, stored } = await opened(kind, schema)
    for (const value of [{ price: 12 }, { price: 12, unit: 'kg' }]) {
      await t.throwsAsync(typed.set('k', value), refusal(/the field price .* takes: 'output'/))
      for (const [takes, price] of [
        ['input', 12],
        ['output', 1_200],
      ] as const) {
        await db[kind as 'bucket'](name, { schema, takes }).set('k', value)
        t.deepEqual(await stored(), { price, unit: 'kg' })
      }
    }
    for (const given of [250, 2.5]) {
      await typed.set('k', { price: given, unit: 'kg' })
      t.like(await stored(), { price: 250 })
    }
    await typed.update('k', () => ({ price: 3 }))
    await t.throwsAsync(
      typed.update('k', () => ({ price: 500 })),
      refusal(/price/),
    )
    t.like(await stored(), { price: 300 })
  })

  test(`${kind}: an output that lacks a default is not read as an input`, async (t) => {
    const at = z.codec(z.int(), z.date(), {
      decode: (s) => new Date(s * 1_000),
      encode: (date) => +date / 1_000,
    })
    for (const price of [EUROS, EUROS.catch(0), EUROS.pipe(z.number().min(1))]) {
      const lines = z
        .array(z.object({ price, count: z.int().default(1) }))
        .min(1)
        .catch([])
      const schema = z.object({ price, at, lines, fee: EUROS.default(3) })
      const { name, raw, typed, stored } = await opened(kind, schema)
      const given = { price: 12.5, at: new Date(5_000), lines: [{ price: 12.5 }] }
      const first = { price: 1_250, at: 5, lines: [{ price: 1_250, count: 1 }], fee: 300 }
      await db[kind as 'bucket'](name, { schema, takes: 'output' }).set('k', given as never)
      t.deepEqual(await stored(), first)
      await raw.delete('k')
      await typed.update('k', () => given)
      await typed.update('k', (old) => ({ ...old, lines: [...old!.lines, { price: 3 }] }))
      await t.throwsAsync(
        typed.update('k', () => ({ ...given, price: 600 })),
        refusal(/invalid: price: Too big[^;]*$/),
      )
      t.deepEqual(await stored(), { ...first, lines: [...first.lines, { price: 300, count: 1 }] })
    }
  })

  test(`${kind}: an output gets its default also where the schema coerces, or in a union`, async (t) => {
    const fields = [
      [z.coerce.date().default(new Date(0)), '1970-01-01T00:00:00.000Z'],
      [z.coerce.string().default('a'), 'a'],
      [z.coerce.boolean().default(true), true],
    ] as const
    for (const [field, other] of fields) {
      const one = z.object({ price: EUROS, other: field })
      for (const schema of [one, z.union([one, z.null()])]) {
        const { typed, stored } = await opened(kind, schema)
        await t.throwsAsync(typed.set('k', { price: 12 }), refusal(/takes: 'output'/))
        await typed.update('k', () => ({ price: 12 }))
        t.deepEqual(await stored(), { price: 1_200, other })
      }
    }
  })

  test(`${kind}: an edit that the schema drops or replaces by a fallback is refused`, async (t) => {
    const count = v.pipe(v.number(), v.minValue(0))
    const zod = z.object({
      stock: z.number().min(0).catch(0),
      list: z.array(z.number().min(0)).catch([]),
      lines: z.array(z.object({ n: z.number().min(0).catch(0) })),
      box: z.object({ a: z.number(), b: z.number() }).catch({ a: 0, b: 0 }),
      name: z.string().trim().catch(''),
    })
    const valibot = v.object({
      stock: v.fallback(count, 0),
      list: v.fallback(v.array(count), []),
      lines: v.array(v.object({ n: v.fallback(count, 0) })),
      box: v.fallback(v.object({ a: count, b: count }), { a: 0, b: 0 }),
      name: v.fallback(v.pipe(v.string(), v.trim()), ''),
    })
    const first = { stock: 2, list: [1], lines: [{ n: 1 }], box: { a: 1, b: 1 }, name: 'a' }
    const edits = [
      { stock: -1 },
      { list: [1, -1] },
      { lines: [{ n: 1 }, { n: -1 }] },
      { box: { a: 1 } },
      { typo: 1 },
    ]
    for (const schema of [zod, zod.transform((one) => one), valibot]) {
      const { typed, stored } = await opened<object>(kind, schema, first)
      for (const edit of edits)
        for (const key of ['k', 'new'])
          await t.throwsAsync(
            typed.update(key, () => ({ ...first, ...edit })),
            refusal(new RegExp(` ${Object.keys(edit)}`)),
          )
      t.deepEqual(await stored(), first)
      await typed.update('k', () => ({ ...first, stock: 0, list: [], name: ' ' }))
      t.deepEqual(await stored(), { ...first, stock: 0, list: [], name: '' })
    }
  })

  test(`${kind}: an array with hidden elements or fields can only be appended to`, async (t) => {
    const cases: [z.ZodType<unknown[]>, unknown[], unknown][] = [
      [z.array(z.string()).transform((all) => all.filter((one) => one !== 'old')), ['a', 'old'], 'b'],
      [z.array(PLAN), ['pro', 'team'], 'pro'],
      [z.array(z.object({ n: z.number() })), [{ n: 1, note: 'a' }], { n: 2 }],
    ]
    for (const [list, first, added] of cases) {
      const { typed, stored } = await opened(kind, z.object({ list }), { list: first })
      await typed.update('k', (old) => ({ list: [...old!.list, added] }))
      await t.throwsAsync(
        typed.update('k', (old) => ({ list: old!.list.slice(1) })),
        refusal(/the field list.* append/),
      )
      t.deepEqual(await stored(), { list: [...first, added] })
    }
  })

  test(`${kind}: an object behind a fallback gets no field, and an edit of it is refused`, async (t) => {
    const pay = z.object({ by: z.literal('cash'), tip: z.number() }).catch({ by: 'cash', tip: 0 })
    const first = { n: 1, pay: { by: 'card', last: '1234' } }
    const { typed, stored } = await opened(kind, z.object({ n: z.number(), pay }), first)
    await typed.update('k', (old) => ({ ...old, n: 2 }))
    await t.throwsAsync(
      typed.update('k', (old) => ({ ...old, pay: { by: 'cash', tip: 1 } })),
      refusal(/pay\.tip/),
    )
    t.deepEqual(await stored(), { ...first, n: 2 })
  })

  test(`${kind}: an instance that may hold more than it shows is never stored`, async (t) => {
    class Secret {
      readonly #text: string
      constructor(text: string) {
        this.#text = text
      }
      toJSON() {
        return this.#text.replace(/./g, '*')
      }
    }
    const schema = z.object({ n: z.number(), key: z.any().transform((text) => new Secret(`${text}`)) })
    const { typed, stored } = await opened(kind, schema, { n: 1, key: 'one' })
    await t.throwsAsync(typed.set('k', { n: 1, key: 'two' }), refusal(/Secret at key/))
    for (const key of ['two', new Secret('two')])
      await t.throwsAsync(
        typed.update('k', (old) => ({ ...old, key })),
        refusal(/the field key/),
      )
    await typed.update('k', (old) => ({ ...old, n: 2 }))
    t.deepEqual(await stored(), { n: 2, key: 'one' })
  })

  test(`${kind}: the function gets a value without symbols, and an error says whose value is invalid`, async (t) => {
    const schema = z.object({ list: z.array(z.object({ n: z.number() })) })
    const { raw, typed } = await opened(kind, schema, { list: [{ n: 1, note: 'a' }] })
    await typed.update('k', (old) => (t.deepEqual(Reflect.ownKeys(old!.list[0]!), ['n']) ? SKIP : SKIP))
    const update = () => t.throwsAsync<typeof CodecError>(typed.update('k', () => ({ list: 1 })))
    t.like(await update(), { isStored: false, bytes: undefined })
    await raw.set('k', { list: 2 })
    t.like(await update(), { isStored: true })
  })
}

test('a change may repair an invalid document, and stores the output of what it sets', async (t) => {
  const schema = z.object({ name: z.string().trim().min(1), stock: z.number().min(0) })
  const { name, stored } = await opened('documents', schema, { name: '', stock: -1, site: 'Bonn' })
  const products = db.documents(name, { schema })
  const half = await t.throwsAsync(
    products.change('k', { increment: { stock: 1 } }),
    refusal(/stored value is invalid.*name/),
  )
  t.like(half, { isStored: true })
  await products.change('k', { increment: { stock: 1 }, set: { name: ' Tea ' } })
  t.deepEqual(await stored(), { name: 'Tea', stock: 0, site: 'Bonn' })
})

test('a change stores a value that a fallback shows already, and is refused for a field that reads lack', async (t) => {
  const schema = z.object({ plan: PLAN })
  const { name, stored } = await opened('documents', schema, { plan: 'team', phone: '1' })
  const users = db.documents<object>(name, { schema })
  await users.change('k', { set: { plan: 'free' } })
  for (const set of [{ phone: null }, { typo: 1 }])
    await t.throwsAsync(users.change('k', { set }), refusal(/the schema drops the field/))
  t.deepEqual(await stored(), { plan: 'free', phone: '1' })
})

test('a change takes euros for euros, and builds on no fallback', async (t) => {
  const count = z.int().min(0).max(10).catch(0)
  const schema = z.object({ price: EUROS, state: z.string().default('new'), left: count, seen: count })
  const { name, raw, stored } = await opened('documents', schema)
  const products = db.documents(name, { schema })
  await products.change('k', { set: { price: 12.5, left: 2, state: 'sold' } })
  await products.change('k', { set: { state: null } })
  await db.documents(name).change('k', { set: { seen: 50 } })
  await t.throwsAsync(products.change('k', { increment: { left: -3 } }), refusal(/left/))
  await t.throwsAsync(products.change('k', { increment: { seen: 1 } }), refusal(/the field seen/))
  t.deepEqual(await stored(), { price: 1_250, state: 'new', left: 2, seen: 50 })
  await raw.set('k', { price: 'none' })
  await t.throwsAsync(products.change('k', { set: { price: 12 } }), refusal(/converts the field price/))
})

test('an atomic increment adds to what reads show, unless that is a fallback', async (t) => {
  const { name, raw, stored } = await opened('atomic', EUROS, 1_250)
  const till = db.atomic(name, { schema: EUROS.catch(0) })
  await till.increment('k')
  t.is(await stored(), 1_350)
  await raw.set('k', 50_000)
  await t.throwsAsync(till.increment('k'), refusal(/cannot be incremented/))
})

test('increments of fractions store the very sum that the schema has checked', async (t) => {
  const schema = z.object({ left: z.number().min(0) })
  const { name } = await opened('documents', schema, { left: 1 })
  const tanks = db.documents(name, { schema })
  let left = 1
  for (let turn = 0; turn < 9; turn++) {
    left -= 0.1
    t.is((await tanks.change('k', { increment: { left: -0.1 } }, { return: true })).value.left, left)
  }
})

const PRICE = z.number().transform((cents) => cents / 100)

/** The documents of a bucket whose key `k` holds `first`. */
async function changing(schema: z.ZodType, first: object) {
  const { name, stored } = await opened('documents', schema, first)
  const typed = db.documents(name, { schema: schema as z.ZodType<Record<string, unknown>> })
  return { typed, stored, shown: async () => (await typed.get('k')).value }
}

test('a time without a zone that a change gives is local, also beside a one-way field', async (t) => {
  const [local, day] = ['2030-03-04T10:00', '2030-01-02']
  const schema = z.object({ days: z.array(z.coerce.date()), price: PRICE.optional() })
  for (const rest of [{}, { price: 2_500 }]) {
    const { typed, shown } = await changing(schema, { days: [local, day], ...rest })
    await typed.change('k', { remove: { days: [local] } })
    t.deepEqual((await shown())?.days, [new Date(day)])
    await typed.change('k', { add: { days: [local] } })
    t.deepEqual((await shown())?.days, [new Date(day), new Date(local)])
  }
  const { typed, stored } = await changing(schema, { days: [local] })
  t.like(await typed.migrate(), { differing: ['k'] })
  t.deepEqual(await stored(), { days: [local] })
})

test('beside a one-way field, a removed field may read as its default', async (t) => {
  const look = z.object({ theme: z.string().default('light'), size: z.number().default(12) }).prefault({})
  for (const first of [{}, { look: { theme: 'light' } }, { look: { theme: 'dark' } }]) {
    const { typed, stored } = await changing(z.object({ look, price: PRICE }), {
      ...first,
      price: 2_500,
      site: 'Bonn',
    })
    await typed.change('k', { replace: { look: { size: 8 } } })
    await typed.change('k', { set: { look: { theme: null } } })
    t.deepEqual(await stored(), { look: { theme: 'light', size: 8 }, price: 2_500, site: 'Bonn' })
  }
})

test('beside a one-way field, a removed field may not come of data that reads hide', async (t) => {
  const fields = z.object({ phone: z.string(), mobile: z.string().optional(), price: PRICE })
  const renaming = fields.transform(({ phone, mobile = phone, price }) => ({ mobile, price }))
  const optional = fields.partial().transform(({ phone, mobile = phone, price }) => ({ mobile, price }))
  for (const schema of [renaming, optional]) {
    const { typed, stored } = await changing(schema, { phone: '1', price: 2_500 })
    await t.throwsAsync(typed.change('k', { set: { mobile: null } }), { code: 'CODEC' })
    t.deepEqual(await stored(), { phone: '1', price: 2_500 })
  }
})

test('a removed field that is computed from a shown one comes back, with or without a one-way field', async (t) => {
  const schema = z
    .object({ phone: z.string(), mobile: z.string().optional(), price: PRICE.optional() })
    .transform((all) => ({ ...all, mobile: all.phone }))
  for (const rest of [{}, { price: 2_500 }]) {
    const { typed, shown } = await changing(schema, { phone: '1', ...rest })
    await typed.change('k', { set: { mobile: null } })
    t.like(await shown(), { phone: '1', mobile: '1' })
  }
})

test('a merge patch makes the object above a field that it removes, as without a schema', async (t) => {
  const change = { set: { inner: { x: null } } }
  for (const first of [{}, { inner: 5 }, { inner: null }]) {
    const { typed, stored } = await changing(z.object({ inner: z.unknown().optional() }), first)
    await typed.change('k', change)
    t.deepEqual(await stored(), { inner: {} })
  }
  const inner = z.object({ x: z.string().optional(), y: z.string() }).optional()
  const { typed, stored } = await changing(z.object({ inner }), {})
  await t.throwsAsync(typed.change('k', change), refusal(/invalid/))
  t.deepEqual(await stored(), {})
})
