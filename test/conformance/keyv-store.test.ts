/** The store for Keyv, used through Keyv. Keyv's own suite runs beside this: test/adapters/keyv-suite.mjs. */
import { setTimeout as sleep } from 'node:timers/promises'
import test from 'ava'
import Keyv from 'keyv'
import { KeyvRotunda } from '../../src/adapters/keyv.js'
import { open } from '../../src/client/node.js'
import { db, HOUR_MS, hoursLeft, newBucket, node, withoutExpiry } from './expiry-world.js'

async function opened(client = db) {
  const bucket = await newBucket()
  const store = new KeyvRotunda(client, { bucket })
  return { bucket, store, raw: db.bucket(bucket), cache: new Keyv({ store, throwOnErrors: true }) }
}

for (const [cluster, client] of Object.entries({ 'with expiry': db, 'without expiry': withoutExpiry }))
  test(`${cluster}: times to live as people give them`, async (t) => {
    const { cache, store, raw } = await opened(client)
    const lasting = [undefined, null, 0, '0', Number.NaN, Number.POSITIVE_INFINITY, 2 ** 53, `${HOUR_MS}`]
    const brief = [-1, 0.5, 1, '1']
    const keys = [...lasting, ...brief].map((_, index) => `k${index}`)
    await Promise.all([...lasting, ...brief].map((ttl, index) => cache.set(keys[index]!, 'v', ttl as number)))
    await sleep(5)
    t.deepEqual(await cache.get(keys), [...lasting.map(() => 'v'), ...brief.map(() => undefined)])
    t.is(hoursLeft((await raw.get('keyv:k7')).expiresAt), client === db ? 1 : undefined)
    t.is(await store.purge(), client === db ? 0 : 3)
    t.false((await raw.get('keyv:k11')).found)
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
