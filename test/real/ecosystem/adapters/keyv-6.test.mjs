import Keyv5 from 'keyv'
import Keyv from 'keyv6'
import { open } from 'rotunda-client/client'
import { KeyvRotunda } from 'rotunda-client/keyv'
import { expect, test } from 'vitest'
import { startedNode } from './node.mjs'

const HOUR_MS = 3_600_000
const node = await startedNode()
const cacheOn = (bucket, namespace, options) =>
  new Keyv({ store: new KeyvRotunda(node, { bucket, ...options }), namespace })

async function entriesOf(cache) {
  const entries = []
  for await (const entry of cache.iterator()) entries.push(entry)
  return entries
}

test('Keyv uses the store directly, and the cluster expires its values', async () => {
  const cache = cacheOn('expiry', 'a')
  expect(cache.store).toBeInstanceOf(KeyvRotunda)
  await cache.set('one', 1, HOUR_MS)
  await cache.setMany([
    { key: 'two', value: 2, ttl: 2 * HOUR_MS },
    { key: 'never', value: 3 },
  ])
  await cache.set('over', 4)
  await cache.setRaw('over', { value: 4, expires: Date.now() - 1 })
  const reads = await node.bucket('expiry').getMany(['a::one', 'a::two', 'a::never', 'a::over'])
  const hours = reads.map(({ found, expiresAt }) => found && Math.round((expiresAt - Date.now()) / HOUR_MS))
  expect(hours).toEqual([1, 2, Number.NaN, false])
})

test('bulk calls give a result for each key', async () => {
  const cache = cacheOn('bulk')
  const errors = []
  cache.on('error', ({ code }) => errors.push(code))
  const entries = Array.from({ length: 250 }, (_, value) => ({ key: `k${value}`, value }))
  entries[1].value = 'x'.repeat(33 << 20)
  expect(await cache.setMany(entries)).toEqual(entries.map((_, index) => index !== 1))
  expect(errors).toEqual(['TOO_LARGE'])
  expect(await cache.getMany(['k0', 'k1', 'k249'])).toEqual([0, undefined, 249])
  expect(await cache.deleteMany(['k0', 'k1'])).toEqual([true, false])
  expect(await cache.hasMany(['k0', 'k2'])).toEqual([false, true])
})

test('namespaces are kept apart, whatever the keys are', async () => {
  const [prices, users] = [cacheOn('apart', 'prices'), cacheOn('apart', 'users')]
  const keys = ['k', 'prices::k', 'x'.repeat(2_000)]
  for (const [index, key] of keys.entries())
    await Promise.all([prices.set(key, index), users.set(key, 'user')])
  expect(await entriesOf(prices)).toEqual(keys.map((key, index) => [key, index]))
  await prices.clear()
  expect([await entriesOf(prices), await users.get('k')]).toEqual([[], 'user'])
})

test('two namespaces on one store are refused, not mixed', async () => {
  const first = cacheOn('shared', 'prices')
  await new Keyv({ store: first.store, namespace: 'prices' }).set('k', 1)
  new Keyv({ store: first.store, namespace: 'users' })
  await expect(first.set('k', 2)).rejects.toThrow(/share one store/)
  await expect(first.clear()).rejects.toThrow(/share one store/)
})

test('values of older stores are found, and those of Keyv 5 with its separator', async () => {
  await node.bucket('older').set('a::k', { value: '{"value":"bridged"}', until: null })
  await new Keyv5({ store: new KeyvRotunda(node, { bucket: 'older' }), namespace: 'a' }).set('k', 'five')
  expect(await cacheOn('older', 'a').get('k')).toBe('bridged')
  expect(await cacheOn('older', 'a', { namespaceSeparator: ':' }).get('k')).toBe('five')
})

test('a failed call is one error event', async () => {
  const closed = open(node.url)
  await closed.close()
  const cache = new Keyv(new KeyvRotunda(closed))
  let errors = 0
  cache.on('error', () => errors++)
  const results = [cache.get('a'), cache.getMany(['a']), cache.set('a', 1), cache.deleteMany(['a', 'b'])]
  expect([await Promise.all(results), errors]).toEqual([[undefined, [undefined], false, [false, false]], 4])
})

test('a cache without a namespace clears an older value for itself alone, and does not guess in a listing', async () => {
  const [bare, users] = [cacheOn('vague'), cacheOn('vague', 'user')]
  const [raw, older] = [node.bucket('vague'), { value: '{"value":1}', until: null }]
  await Promise.all([bare.set('b::k', 1), raw.set('::1', older), raw.set('user::1', older, { ttlMs: 1e7 })])
  expect([await bare.get('user::1'), await users.get('1')]).toEqual([1, 1])
  await expect(entriesOf(bare)).rejects.toThrow(/cannot tell whether "user::1"/)
  const { expiresAt } = await raw.get('user::1')
  await bare.clear()
  expect([await bare.get('user::1'), await entriesOf(bare), await users.get('1')]).toEqual([undefined, [], 1])
  expect([await raw.count(), (await raw.get('user::1')).expiresAt]).toEqual([1, expiresAt])
})

test('a cache without a namespace clears and lists only its own values', async () => {
  const [bare, raw] = [cacheOn('mixed'), node.bucket('mixed')]
  const others = [cacheOn('mixed', 'a'), new Keyv5({ store: new KeyvRotunda(node, { bucket: 'mixed' }) })]
  const [large, older] = ['x'.repeat(1_100_000), { value: '{"value":1}', until: null }]
  for (const other of others) await other.set('k', large)
  await raw.set('a::older', { ...older, hasNamespace: true })
  const kept = await raw.count()
  await Promise.all([bare.set('ip ::1', 1), bare.set('large', large), raw.set('older:1', older)])
  expect((await entriesOf(bare)).map(([key]) => key)).toEqual(['ip ::1', 'large', 'older:1'])
  await node.bucket('mixed', { codec: 'text' }).set('unreadable', '{')
  await bare.clear()
  expect([await entriesOf(bare), await raw.count()]).toEqual([[], kept])
  for (const other of others) expect((await other.get('k')) === large).toBe(true)
})
