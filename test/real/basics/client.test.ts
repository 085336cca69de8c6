/** The bucket API of docs/develop/client.md, by WebSocket and HTTP over the in-memory database. */
import test from 'ava'
import {
  type Bucket,
  CodecError,
  maximum,
  newest,
  perField,
  type SiblingsError,
  union,
} from '../../../src/client/node.js'
import { TestServer } from '../../support/model/test-server.js'
import { connected, opened, rejection, urlOf } from '../client/client-world.js'

type Cart = Readonly<Record<string, number>>

const unite = (carts: readonly Cart[]): Cart => Object.assign({}, ...carts)

async function keysOf(keys: AsyncIterable<string>): Promise<string[]> {
  const found: string[] = []
  for await (const key of keys) found.push(key)
  return found
}

for (const transport of ['websocket', 'http', 'in-process'] as const) {
  test(`${transport}: the ten lines of an application`, async (t) => {
    const { db } = await opened(t, { transport })
    const carts = db.bucket<Cart>('carts', { merge: unite })
    t.deepEqual(await carts.get('alice'), { found: false, context: null })
    await carts.set('alice', { milk: 1 })
    const updated = await carts.update('alice', (cart) => ({ ...cart, bread: 2 }))
    t.deepEqual(updated.value, { milk: 1, bread: 2 })
    const cart = await carts.get('alice')
    if (!cart.found) throw new Error('it was written')
    t.deepEqual(cart.value, { milk: 1, bread: 2 })
    await carts.put('alice', { ...cart.value, milk: 3 }, { context: cart.context })
    t.deepEqual((await carts.get('alice')).value, { milk: 3, bread: 2 })
    t.deepEqual(await keysOf(carts.keys({ prefix: 'a' })), ['alice'])
    t.deepEqual(await keysOf(carts.keys({ prefix: 'b' })), [])
    await carts.delete('alice')
    const gone = await carts.get('alice')
    t.false(gone.found)
    t.is(typeof gone.context, 'string')
  })

  test(`${transport}: set after set leaves one version, each in one request`, async (t) => {
    const { server, db } = await opened(t, { transport })
    const bucket = db.bucket<number>('b')
    for (const value of [1, 2, 3]) await bucket.set('k', value)
    t.is(server.database.seen.length, 3)
    const { versions } = await bucket.versions('k')
    t.deepEqual(
      versions.map(({ value }) => value),
      [3],
    )
  })

  test(`${transport}: siblings are merged, or shown with a context that covers them`, async (t) => {
    const { db } = await opened(t, { transport })
    const merging = db.bucket<string[]>('b', { merge: union })
    await merging.put('k', ['b'], { context: null })
    await merging.put('k', ['a'], { context: null })
    t.deepEqual((await merging.get('k')).value, ['a', 'b'])
    const plain = db.bucket<string[]>('b')
    const error = (await rejection(plain.get('k'))) as SiblingsError<string[]>
    t.is(error.code, 'SIBLINGS')
    t.deepEqual(error.versions.map(({ value }) => value[0]).sort(), ['a', 'b'])
    t.true(error.versions.every(({ writtenAt }) => writtenAt instanceof Date))
    t.is((await plain.versions('k')).versions.length, 2)
    await plain.put('k', ['both'], { context: error.context })
    t.deepEqual((await plain.get('k')).value, ['both'])
  })

  test(`${transport}: bytes, text and keys of any kind come back as they went`, async (t) => {
    const { db } = await opened(t, { transport })
    const bytes = db.bucket<Uint8Array>('b', { codec: 'bytes' })
    const value = Uint8Array.of(0, 255, 128, 10)
    for (const key of ['../x', 'a/b', 'ü', '%2F', ' ', '.', Uint8Array.of(255, 0)]) {
      await bytes.set(key, value)
      t.deepEqual([...(await bytes.get(key)).value!], [...value], String(key))
    }
    const texts = db.bucket<string>('texts', { codec: 'text' })
    await texts.set('k', 'žluťoučký 🐎')
    t.is((await texts.get('k')).value, 'žluťoučký 🐎')
    t.deepEqual(
      (await texts.getMany(['k', 'none'])).map(({ found }) => found),
      [true, false],
    )
    const large = new Uint8Array(1024 * 1024).map((_, index) => index)
    await bytes.set('large', large)
    t.true(Buffer.from((await bytes.get('large')).value!).equals(large))
  })
}

for (const transport of ['websocket', 'http'] as const) {
  test(`${transport}: keys come in pages, at most two ahead, and go on at another node`, async (t) => {
    const { server, db: filler } = await opened(t)
    const other = await TestServer.during(t, {}, server.database)
    const numbers = Array.from({ length: 1_200 }, (_, index) => `k${String(index).padStart(4, '0')}`)
    await Promise.all(numbers.map((key) => filler.bucket('b').set(key, 1)))
    const db = await connected(t, [urlOf(other), urlOf(server)], { transport, direct: false })
    const bucket = db.bucket('b')
    server.database.seen.length = 0
    const keys: string[] = []
    for await (const key of bucket.keys()) {
      keys.push(key)
      if (keys.length !== 400) continue
      t.true(server.database.seen.length <= 2)
      await other.close(0)
    }
    t.deepEqual(keys, numbers)
    server.database.seen.length = 0
    for await (const key of bucket.keys()) if (key === 'k0001') break
    t.true(server.database.seen.length <= 2)
    t.deepEqual(await keysOf(db.bucket('empty').keys()), [])
  })
}

test('put demands a context', async (t) => {
  const { db, server } = await opened(t)
  // @ts-expect-error: a program without types
  t.regex((await rejection(db.bucket('b').put('k', 1))).message, /put takes \{ context \}/)
  // @ts-expect-error: the same
  t.regex((await rejection(db.bucket('b').put('k', 1, {}))).message, /put takes \{ context \}/)
  t.deepEqual(server.database.seen, [])
})

test('delete refuses the context of a read that found nothing, and says what to do', async (t) => {
  const { db, server } = await opened(t)
  const { code, message } = await rejection(db.bucket('b').delete('k', { context: null as never }))
  t.is(code, 'BAD_PARAM')
  t.regex(message, /the read found nothing to delete; skip the call, or leave out context/)
  t.deepEqual(server.database.seen, [])
})

test('update calls its function once, whatever becomes of the write, and each update is a write of its own', async (t) => {
  const { server, db } = await opened(t)
  const bucket = db.bucket<number>('b')
  await bucket.set('k', 1)
  let calls = 0
  const change = (count = 0): number => {
    calls++
    server.database.failing = { status: 'error', code: 'QUORUM_UNMET' }
    setTimeout(() => {
      server.database.failing = undefined
    }, 30)
    return count + 1
  }
  t.is((await bucket.update('k', change)).value, 2)
  t.is(calls, 1)
  t.is((await bucket.update('k', async (count = 0) => count + 1)).value, 3)
  const operations = server.database.seen.flatMap((one) =>
    'operation' in one ? Buffer.from(one.operation!).toString() : [],
  )
  t.is(new Set(operations).size, 3)
})

const refused: readonly (readonly [what: string, value: unknown, message: RegExp])[] = [
  ['a Date', { at: new Date() }, /instance of Date at at/],
  ['undefined', undefined, /undefined at the top/],
  ['undefined in a list', { items: [1, undefined] }, /undefined at items\[1\]/],
  ['NaN', { a: { b: [Number.NaN] } }, /NaN at a\.b\[0\]/],
  ['a BigInt', { n: 1n }, /a bigint at n/],
  ['a Map', new Map(), /instance of Map/],
  ['bytes', { raw: new Uint8Array(1) }, /instance of Uint8Array at raw/],
  ['a function', { f() {} }, /a function at f/],
]

test('JSON refuses what would come back different, with the path to it, and leaves out undefined members', async (t) => {
  const { server, db } = await opened(t)
  const bucket = db.bucket('b')
  for (const [what, value, message] of refused) {
    const error = await rejection(bucket.set('k', value))
    t.is(error.code, 'CODEC', what)
    t.regex(error.message, message, what)
  }
  const cyclic: Record<string, unknown> = {}
  cyclic.self = cyclic
  t.regex((await rejection(bucket.set('k', cyclic))).message, /circular value/)
  t.deepEqual(server.database.seen, [])
  await bucket.set('k', { a: undefined, b: -0 })
  const { value } = await bucket.get('k')
  t.deepEqual(value, { b: -0 })
})

test('msgpack keeps what JSON refuses', async (t) => {
  const { db } = await opened(t)
  const bucket = db.bucket('b', { codec: 'msgpack' })
  const value = {
    at: new Date('1969-07-20T20:17:40.123Z'),
    now: new Date(),
    big: 2n ** 80n,
    small: 5n,
    map: new Map<unknown, unknown>([[{ a: 1 }, new Set([1, 'x'])]]),
    none: Number.NaN,
    raw: new Uint8Array([1, 2]),
  }
  await bucket.set('k', value)
  const read = (await bucket.get('k')).value as typeof value
  t.deepEqual({ ...read, raw: [...read.raw] }, { ...value, raw: [1, 2] } as never)
  class Own {
    a = 1
  }
  t.regex((await rejection(bucket.set('k', new Own()))).message, /instance of Own/)
  t.is((await rejection(bucket.set('k', 'half \ud83d'))).code, 'CODEC')
})

test('a codec of one’s own, and bytes that are no value of the bucket: a CodecError with the bytes', async (t) => {
  const { server, db } = await opened(t)
  const codec = {
    contentType: 'text/x-number',
    encode: (value: number) => Buffer.from(String(value)),
    decode: (bytes: Uint8Array) => Number(Buffer.from(bytes).toString()),
  }
  await db.bucket<number>('own', { codec }).set('k', 7)
  t.is((await db.bucket<number>('own', { codec }).get('k')).value, 7)
  t.is((await server.get('/v1/kv/own/k')).headers['content-type'], 'text/x-number')
  await server.put('/v1/kv/b/k', 'no json', { 'content-type': 'application/json' })
  const error = (await rejection(db.bucket('b').get('k'))) as CodecError
  t.true(error instanceof CodecError)
  t.is(error.code, 'CODEC')
  t.is(Buffer.from(error.bytes!).toString(), 'no json')
  t.throws(() => db.bucket('b', { codec: 'xml' as never }), { message: /no codec is called xml/ })
})

test('the error for a value of another format names a codec that reads it', async (t) => {
  const { server, db } = await opened(t)
  await server.put('/v1/kv/b/curl', 'milk, eggs', { 'content-type': 'application/x-www-form-urlencoded' })
  await server.put('/v1/kv/b/mislabelled', 'milk', { 'content-type': 'application/json' })
  await db.bucket('b', { codec: 'msgpack' }).set('packed', { milk: 1 })
  const picture = { contentType: 'image/png', encode: () => Uint8Array.of(0x89, 0xff), decode: () => 0 }
  await db.bucket('b', { codec: picture }).set('picture', 0)
  const advised = { curl: 'text', mislabelled: 'text', packed: 'msgpack', picture: 'bytes' } as const
  for (const [key, codec] of Object.entries(advised)) {
    const { code, message } = await rejection(db.bucket('b').get(key))
    t.is(code, 'CODEC')
    t.regex(message, new RegExp(`^b/${key} holds \\S+ that this bucket cannot read: `))
    t.true(message.endsWith(`with { codec: '${codec}' }; or write it again as application/json`), message)
    t.true((await db.bucket('b', { codec }).get(key)).found)
  }
})

test('a schema checks what is read and written, and gives the type', async (t) => {
  const { server, db } = await opened(t)
  const schema = {
    '~standard': {
      version: 1 as const,
      vendor: 'test',
      validate: (value: unknown) =>
        typeof (value as { n?: unknown })?.n === 'number'
          ? { value: value as { n: number } }
          : { issues: [{ message: 'Expected number', path: ['n'] }] },
    },
  }
  const bucket = db.bucket('b', { schema })
  await bucket.set('k', { n: 1 })
  const read = await bucket.get('k')
  t.is(read.found ? read.value.n + 1 : undefined, 2)
  const error = await rejection((bucket as Bucket<unknown>).set('k', { n: 'x' }))
  t.regex(error.message, /b\/k was not written: the new value is invalid: n: Expected number/)
  await server.put('/v1/kv/b/other', '{"n":"x"}')
  t.regex((await rejection(bucket.get('other'))).message, /n: Expected number/)
})

test('merges: newest, maximum and per field', async (t) => {
  const { db } = await opened(t)
  const merged = async (name: string, merge: unknown, values: readonly unknown[]): Promise<unknown> => {
    const bucket = db.bucket<unknown>(name, { merge: merge as never })
    for (const value of values) await bucket.put('k', value, { context: null })
    return (await bucket.get('k')).value
  }
  t.is(await merged('a', maximum, [3, 9, 5]), 9)
  t.is(await merged('b', newest, ['x', 'y']), 'y')
  const profile = perField<{ tags: string[]; seen: number; name?: string }>({ tags: union, seen: maximum })
  const profiles = [
    { tags: ['a'], seen: 5, name: 'Ann' },
    { tags: ['b'], seen: 3, name: 'Ann' },
  ]
  t.deepEqual(await merged('c', profile, profiles), { tags: ['a', 'b'], seen: 5, name: 'Ann' })
  await t.throwsAsync(merged('d', profile, [profiles[0], { ...profiles[1], name: 'Ben' }]), {
    code: 'SIBLINGS',
    message: /the field "name" differs/,
  })
})
