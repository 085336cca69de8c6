/** The store for Keyv, used through Keyv. Keyv's own suite and the tests of Keyv 6 run beside this: test/real/ecosystem/adapters. */
import { setTimeout as sleep } from 'node:timers/promises'
import test from 'ava'
import Keyv from 'keyv'
import { KeyvRotunda } from '../../../src/adapters/caches/keyv.js'
import { open } from '../../../src/client/node.js'
import { all } from '../client/client-world.js'
import { db, HOUR_MS, hoursLeft, newBucket, node } from '../client/expiry-world.js'

async function opened(client = db) {
  const bucket = await newBucket()
  const store = new KeyvRotunda(client, { bucket })
  return { bucket, store, raw: db.bucket(bucket), cache: new Keyv({ store, throwOnErrors: true }) }
}

test('times to live as people give them', async (t) => {
  const { cache, store, raw } = await opened()
  const lasting = [undefined, null, 0, '0', Number.NaN, Number.POSITIVE_INFINITY, 2 ** 53, `${HOUR_MS}`]
  const brief = [-1, 0.5, 1, '1']
  const keys = [...lasting, ...brief].map((_, index) => `k${index}`)
  await Promise.all([...lasting, ...brief].map((ttl, index) => cache.set(keys[index]!, 'v', ttl as number)))
  await sleep(5)
  t.deepEqual(await cache.get(keys), [...lasting.map(() => 'v'), ...brief.map(() => undefined)])
  t.is(hoursLeft((await raw.get('keyv:k7')).expiresAt), 1)
  t.is(await store.purge(), 0)
  t.false((await raw.get('keyv:k11')).found)
})

test('a value that lives longer than the cluster allows keeps its own expiry, and is purged', async (t) => {
  const { cache, store, raw } = await opened()
  await cache.set('k', 'v', 20 * 365 * 24 * HOUR_MS)
  const { value, expiresAt } = await raw.get('keyv:k')
  const entry = value as { until: number }
  t.deepEqual([hoursLeft(new Date(entry.until)), expiresAt], [20 * 365 * 24, undefined])
  t.deepEqual([await store.purge(), await cache.get('k')], [0, 'v'])
  await raw.set('keyv:k', { ...entry, until: 1 })
  t.deepEqual([await store.has('keyv:k'), await store.purge()], [false, 1])
})

test('what older stores wrote is read, siblings too', async (t) => {
  const { cache, raw } = await opened()
  for (const value of ['{"value":1}', '{"value":2}'])
    await raw.put('keyv:k', { value, until: null }, { context: null })
  await raw.set('keyv:over', { value: '{"value":3}', until: 1 })
  t.deepEqual(await cache.get(['k', 'over']), [2, undefined])
})

test('long keys are told apart, listed whole, and cleared with their namespace alone', async (t) => {
  const { cache, bucket } = await opened()
  const other = new Keyv({ store: new KeyvRotunda(db, { bucket }), namespace: 'other' })
  const keys = ['a', 'b'].map((end) => `${'🛒'.repeat(300)}${end}`)
  for (const key of keys) await Promise.all([cache.set(key, key.at(-1)), other.set(key, 'kept')])
  t.deepEqual(await cache.get(keys), ['a', 'b'])
  t.true(await cache.delete(keys[0]!))
  t.deepEqual((await cache.iterator!(undefined).next()).value, [keys[1], 'b'])
  await cache.clear()
  t.deepEqual([await cache.has(keys[1]!), await other.get(keys[1]!)], [false, 'kept'])
})

test('two caches on one store never clear or list each other', async (t) => {
  const { cache, store } = await opened()
  cache.namespace = 'users'
  await t.notThrowsAsync(cache.clear(), 'a renamed cache is still one cache')
  cache.namespace = 'keyv'
  const prices = new Keyv({ store, namespace: 'prices' })
  await prices.set('k', 1)
  await t.throwsAsync(cache.clear(), { message: /"keyv" and "prices" share one store/ })
  const errors: Error[] = []
  cache.on('error', (error) => errors.push(error))
  t.true((await cache.iterator!(undefined).next()).done)
  t.regex(errors.join(), /iterator.*share one store/)
  t.deepEqual((await prices.iterator!(undefined).next()).value, ['k', 1])
  t.is(await prices.get('k'), 1)
})

test('a failed read is a miss and one error event, or rejects on request', async (t) => {
  const closed = open(node.url)
  await closed.close()
  const cache = new Keyv({ store: new KeyvRotunda(closed) })
  let errors = 0
  cache.on('error', () => errors++)
  const results = await Promise.all([
    cache.get('a'),
    cache.getMany(['a']),
    cache.has('a'),
    cache.hasMany(['a', 'b']),
  ])
  t.deepEqual([results, errors], [[undefined, [undefined], false, [false, false]], 4])
  const strict = new Keyv({ store: new KeyvRotunda(closed, { throwOnErrors: true }), throwOnErrors: true })
  await t.throwsAsync(strict.get('a'), { code: 'CLOSED' })
  await t.throwsAsync(strict.has('a'), { code: 'CLOSED' })
})

const bareCache = (bucket: string, namespace: string) =>
  new Keyv({ store: new KeyvRotunda(db, { bucket }), namespace, useKeyPrefix: false, throwOnErrors: true })

test('with useKeyPrefix: false, the store keeps namespaces apart', async (t) => {
  const bucket = await newBucket()
  const [prices, users] = [bareCache(bucket, 'prices'), bareCache(bucket, 'users')]
  const long = 'k'.repeat(2_000)
  for (const key of ['42', long]) await Promise.all([prices.set(key, 'price'), users.set(key, 'user')])
  t.deepEqual(await prices.get(['42', long, 'users:42']), ['price', 'price', undefined])
  t.deepEqual(await all(prices.iterator!(undefined)), [
    ['42', 'price'],
    [long, 'price'],
  ])
  await prices.set('users:42', 'odd')
  await prices.clear()
  t.deepEqual([await prices.get('42'), await users.get('42')], [undefined, 'user'])
  const sharing = new Keyv({
    store: users.store,
    namespace: 'other',
    useKeyPrefix: false,
    throwOnErrors: true,
  })
  await t.throwsAsync(sharing.get('42'), { message: /share one store/ })
})

test('with useKeyPrefix: false, values of older stores are read until they are replaced', async (t) => {
  const { bucket, raw } = await opened()
  const cache = bareCache(bucket, 'prices')
  for (const key of ['a', 'b']) await raw.set(key, { value: '{"value":"old"}', until: null })
  t.deepEqual(await cache.get(['a', 'missing', 'b']), ['old', undefined, 'old'])
  await cache.set('a', 'new')
  t.true(await cache.delete('b'))
  t.deepEqual(await cache.get(['a', 'b']), ['new', undefined])
  t.deepEqual(await all(raw.keys()), ['prices:a'])
})

test('Keyv 5 runs its hooks in setMany', async (t) => {
  const { cache } = await opened()
  cache.hooks.addHandler('preSet', (data: { value: number }) => data.value++)
  t.deepEqual(await cache.setMany([{ key: 'k', value: 1 }]), [true])
  t.is(await cache.get('k'), 2)
})

/** Above 1 MiB, with characters of several bytes across the ends of parts. */
const large = (letter: string) => `${letter}"🛒`.repeat(200_000)

for (const namespace of ['shop', undefined])
  test(`large values are read, listed, replaced and removed whole, namespace ${namespace}`, async (t) => {
    const { cache, store, raw } = await opened()
    cache.namespace = namespace
    await cache.set('page', large('a'), HOUR_MS)
    const keys = await all(raw.keys())
    t.true(keys.length > 5)
    t.is(hoursLeft((await db.bucket(store.opts.bucket!, { codec: 'bytes' }).get(keys[1]!)).expiresAt), 1)
    await cache.set('page', large('b'))
    t.is(await raw.count(), keys.length)
    t.true((await cache.get('page')) === large('b'))
    const listed = await all<[string, string]>(cache.iterator!(undefined))
    t.true(listed.length === 1 && listed[0]![1] === large('b'))
    t.is(await store.purge(), 0)
    t.true(await cache.delete('page'))
    t.is(await raw.count(), 0)
    await cache.set('page', large('c'))
    await cache.clear()
    t.is(await raw.count(), 0)
    await t.throwsAsync(store.set('page', 'x'.repeat(33 << 20)), { code: 'TOO_LARGE' })
  })

test('values around 1 MiB are stored, whichever side they are on', async (t) => {
  const { store } = await opened()
  for (let length = 2 ** 20 - 120; length <= 2 ** 20; length += 10) {
    await store.set('k', 'x'.repeat(length), HOUR_MS)
    t.is((await store.get('k'))?.length, length)
  }
})

test('calls that are not awaited keep their order beside a large write', async (t) => {
  const { store } = await opened()
  const calls = [store.set('k', large('a')), store.get('k'), store.set('k', 'small'), store.get('k')]
  calls.push(store.set('k', large('b')), store.delete('k'), store.get('k'))
  const results = await Promise.all(calls)
  t.true(results[1] === large('a'))
  t.deepEqual(results.slice(2), [true, 'small', true, true, undefined])
})

test('calls that have waited for a large write do not wait for each other', async (t) => {
  let [underWay, most] = [0, 0]
  const counting: typeof db.bucket = (name, options) => {
    const bucket = db.bucket(name, options)
    const get = bucket.get.bind(bucket)
    bucket.get = (...given) => {
      most = Math.max(most, ++underWay)
      return get(...given).finally(() => underWay--)
    }
    return bucket
  }
  const store = new KeyvRotunda({ bucket: counting }, { bucket: await newBucket() })
  const writes = [store.set('k', large('a')), store.set('k', 'small')]
  const reads = Array.from({ length: 20 }, () => store.get('k'))
  await Promise.all(writes)
  t.deepEqual(await Promise.all(reads), Array(20).fill('small'))
  t.is(most, 20)
})

test('readers beside two writers of large values always find a whole one', async (t) => {
  const { store, bucket } = await opened()
  const values = ['a', 'b'].map(large)
  await store.set('k', values[0])
  let writers = values.length
  const writes = values.map(async (value) => {
    const writer = new KeyvRotunda(db, { bucket })
    for (let round = 0; round < 4; round++) await writer.set('k', value)
    writers--
  })
  while (writers > 0) t.true(values.includes((await store.get('k'))!))
  await Promise.all(writes)
  t.true(values.includes((await store.get('k'))!))
})

test('a small write and a delete leave no parts behind, also of concurrent large values', async (t) => {
  const { cache, raw, bucket } = await opened()
  const other = new Keyv({ store: new KeyvRotunda(db, { bucket }), throwOnErrors: true })
  const partsLeft = async () => (await all(raw.keys({ prefix: '\u{10ffff}' }))).length
  const large = 'x'.repeat(1_100_000)
  for (const replace of [() => other.set('k', 'small'), () => other.delete('k')]) {
    await cache.set('k', large)
    // Its head is hidden while the second is written, and then put back as a sibling.
    const { value: first } = await raw.get('keyv:k')
    await raw.delete('keyv:k')
    await cache.set('k', large)
    await raw.put('keyv:k', first, { context: null })
    t.is(await partsLeft(), 10)
    await replace()
    t.is(await partsLeft(), 0)
  }
})

test('a large write sweeps old parts that have lost their head, and no others', async (t) => {
  const { store, raw } = await opened()
  await Promise.all(['k', 'k/2'].map((key) => store.set(key, large('a'))))
  const [part] = await all(raw.keys({ prefix: '\u{10ffff}keyv:k#' }))
  const withAge = (ms: number) => part!.replace(/\/\d+-[^/]*\/\d+$/, `/${Date.now() - ms}-lost/0`)
  const [old, recent] = [withAge(HOUR_MS), withAge(60_000)]
  for (const key of [old, recent]) await raw.set(key, 'part')
  await store.set('k', large('b'))
  t.deepEqual([(await raw.get(old)).found, (await raw.get(recent)).found], [false, true])
  t.true((await store.get('k/2')) === large('a'))
})
