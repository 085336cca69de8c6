/** `migrate`, for each kind of key, on one real node. */
import test from 'ava'
import { z } from 'zod'
import { newest } from '../../../src/client/node.js'
import { db, HOUR_MS, hoursLeft, overHttp } from './expiry-world.js'
import { KINDS, opened } from './schema-world.js'

const MAY = '2026-05-01T00:00:00.000Z'
const PLAN = z.enum(['free', 'pro']).catch('free')
const withTotal = <One extends { n: number }>(one: One) => ({ ...one, total: 2 * one.n })
const renamed = ({ qty, ...rest }: { qty?: number }) => (qty === undefined ? rest : { ...rest, stock: qty })
const DISH = z.preprocess(renamed, z.object({ stock: z.int().min(0), status: z.string().default('listed') }))

/** The schema of a field, its stored value, and that after a migration. */
const MIGRATED: [z.ZodType, unknown, unknown][] = [
  [z.string().toLowerCase(), 'Ann@X.org', 'ann@x.org'],
  [z.array(z.string().trim()), [' a', 'b'], ['a', 'b']],
  [z.coerce.date(), '2026-05-01T02:00:00+02:00', MAY],
  [z.number().transform((ms) => new Date(ms)), 5, 5],
  [z.coerce.number(), '1.50', 1.5],
  [
    z.array(z.object({ n: z.number() }).transform(withTotal)),
    [{ n: 3, note: 'a' }],
    [{ n: 3, note: 'a', total: 6 }],
  ],
  [
    z.object({ key: z.string().optional() }).transform(() => ({})),
    { key: 'only checked' },
    { key: 'only checked' },
  ],
]
/** The same for a field that differs, and its value after `overwrite`. */
const DIFFERING: [z.ZodType, unknown, unknown][] = [
  [PLAN, 'team', 'free'],
  [z.array(PLAN), ['pro', 'team'], ['pro', 'free']],
  [
    z.object({ n: z.number() }).transform(withTotal),
    { n: 2, total: 1, note: 'a' },
    { n: 2, total: 4, note: 'a' },
  ],
  [z.coerce.number(), '', 0],
  [z.coerce.date(), '2026-05-01T00:00:00.000001Z', MAY],
  [z.object({ a: z.number(), b: z.number() }).catch({ a: 1, b: 2 }), { a: 'bad' }, { a: 1, b: 2 }],
  [z.number().transform((cents) => cents / 100), 1_200, 1_200],
]

for (const kind of KINDS) {
  test(`${kind}: migrate stores defaults and other spellings, and another value only with overwrite`, async (t) => {
    for (const row of [...MIGRATED, ...DIFFERING]) {
      const [x, first, wanted] = row
      const differs = DIFFERING.includes(row)
      const { typed, stored } = await opened(kind, z.object({ x, added: z.number().default(1) }), {
        x: first,
      })
      t.deepEqual(await typed.migrate(), {
        written: differs ? 0 : 1,
        unchanged: 0,
        differing: differs ? ['k'] : [],
        invalid: [],
      })
      t.deepEqual(await stored(), { x: differs ? first : wanted, added: 1 })
      t.deepEqual((await typed.migrate({ overwrite: true })).differing, first === 1_200 ? ['k'] : [])
      t.deepEqual(await stored(), { x: wanted, added: 1 })
    }
  })

  test(`${kind}: migrate loses no concurrent write or delete, keeps expiries, and names invalid keys`, async (t) => {
    const { name, raw } = await opened(kind, DISH)
    const rival = overHttp[kind as 'bucket'](name, { schema: DISH })
    const first = { qty: 5, photo: 'a' }
    for (const key of ['deleted', 'sold']) await raw.set(key, { ...first, key }, { ttlMs: HOUR_MS })
    await raw.set('broken', { qty: 'many' })
    const races: Record<string, (() => Promise<unknown>) | undefined> = {
      deleted: () => rival.delete('deleted'),
      sold: () =>
        raw
          .get('broken')
          .then(() => overHttp[kind as 'bucket']<object>(name).update('sold', (old) => ({ ...old, qty: 4 }))),
    }
    const validate = async (dish: unknown) => {
      const race = races[Object(dish).key]
      races[Object(dish).key] = undefined
      await race?.()
      return DISH['~standard'].validate(dish)
    }
    const dishes = db[kind as 'bucket'](name, { schema: { '~standard': { ...DISH['~standard'], validate } } })
    t.deepEqual(await dishes.migrate(), { written: 1, unchanged: 1, differing: [], invalid: ['broken'] })
    const [deleted, sold] = await raw.getMany(['deleted', 'sold'])
    t.deepEqual(
      [deleted!.found, sold!.value],
      [false, { stock: 4, status: 'listed', photo: 'a', key: 'sold' }],
    )
    t.is(hoursLeft(sold!.expiresAt), 1)
  })

  test(`${kind}: migrate can be stopped and repeated, and keeps to its prefix`, async (t) => {
    const { raw, typed } = await opened(kind, DISH, { qty: 1 })
    await Promise.all(Array.from({ length: 40 }, (_, at) => raw.set(`a/${at}`, { qty: at })))
    const stop = new AbortController()
    const onProgress = ({ written }: { written: number }) => written === 3 && stop.abort()
    await t.throwsAsync(typed.migrate({ prefix: 'a/', signal: stop.signal, onProgress }), {
      name: 'AbortError',
    })
    const { written, unchanged } = await typed.migrate({ prefix: 'a/' })
    t.true(written > 0 && unchanged >= 3 && written + unchanged === 40)
    t.like(await typed.migrate(), { written: 1, unchanged: 40 })
  })
}

test('migrate keeps unknown fields beside a default that is chosen at random', async (t) => {
  const schema = z.object({ group: z.string().default(() => (Math.random() < 0.5 ? 'a' : 'b')) })
  const { raw, typed } = await opened('bucket', schema)
  await raw.setMany(Array.from({ length: 50 }, (_, at) => [`${at}`, { photo: 'a' }] as const))
  t.like(await typed.migrate(), { written: 50 })
  for await (const [, value] of raw.entries()) t.like(value, { photo: 'a' })
})

test('migrate merges siblings that read as 0', async (t) => {
  const { name, raw } = await opened('bucket', z.number(), 0)
  await raw.put('k', 0, { context: null })
  t.like(await db.bucket(name, { schema: z.number(), merge: newest }).migrate(), { written: 1 })
})

test('migrate merges siblings, or names their key, and takes keys that are no text', async (t) => {
  const { name, raw, typed } = await opened('bucket', DISH, { qty: 1, photo: 'a' })
  await raw.put('k', { qty: 1 }, { context: null })
  await raw.set(Uint8Array.of(255), { qty: 2 })
  t.deepEqual(await typed.migrate(), { written: 1, unchanged: 0, differing: [], invalid: ['k'] })
  t.like(await db.bucket(name, { schema: DISH, merge: newest }).migrate(), { written: 1, unchanged: 1 })
  t.deepEqual((await raw.get('k')).value, { stock: 1, status: 'listed', photo: 'a' })
})
