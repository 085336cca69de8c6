/** Expiry through the client library, over each transport. */
import { setTimeout as sleep } from 'node:timers/promises'
import test from 'ava'
import { maximum, open } from '../../../src/client/node.js'
import { db, HOUR_MS, hoursLeft, newBucket, node } from './expiry-world.js'

const NEVER = Number.POSITIVE_INFINITY
const byHttp = open(node.url, { transport: 'http', timeoutMs: 60_000 })

for (const [way, client] of Object.entries({ websocket: db, http: byHttp, embedded: node })) {
  const opened = async (properties?: object) => {
    const bucket = client.bucket<number>(await newBucket(properties), { merge: maximum })
    return { bucket, left: async (key: string) => hoursLeft((await bucket.get(key)).expiresAt) }
  }

  test.serial(`${way}: an expired value is gone for reads, listings and touches`, async (t) => {
    const { bucket } = await opened()
    await bucket.set('k', 1, { ttlMs: 0.5 })
    await sleep(5)
    t.false(await bucket.touch('k', { ttlMs: HOUR_MS }))
    const read = await bucket.get('k')
    t.deepEqual([read.found, typeof read.context], [false, 'string'])
    t.true((await bucket.keys().next()).done)
  })

  test.serial(`${way}: gets between sets show the bucket's default expiry`, async (t) => {
    const { bucket, left } = await opened({ ttlSeconds: 7_200 })
    const pairs = await Promise.all(
      [0, 1, 2, 3].map((value) => Promise.all([bucket.set('k', value), left('k')])),
    )
    for (const [, hours] of pairs) t.is(hours, 2)
  })

  test.serial(`${way}: a touch extends, and never shortens, adds an expiry or undoes a delete`, async (t) => {
    const { bucket, left } = await opened()
    const { context } = await bucket.set('k', 1, { ttlMs: HOUR_MS })
    t.true(await bucket.touch('k', { ttlMs: 3 * HOUR_MS }))
    t.true(await bucket.touch('k', { ttlMs: 1 }))
    t.is(await left('k'), 3)
    await bucket.delete('k', { context })
    t.false(await bucket.touch('k', { ttlMs: HOUR_MS }))
    await bucket.set('k', 2)
    t.true(await bucket.touch('k', { ttlMs: HOUR_MS }))
    t.false('expiresAt' in (await bucket.get('k')))
  })

  test.serial(`${way}: update keeps the expiry, also "never" in a bucket with a default`, async (t) => {
    const { bucket, left } = await opened({ ttlSeconds: 7_200 })
    await bucket.set('ends', 1, { ttlMs: HOUR_MS })
    await bucket.set('stays', 1, { ttlMs: NEVER })
    const { expiresAt } = await bucket.get('ends')
    for (const key of ['ends', 'stays', 'new']) await bucket.update(key, (n = 0) => n + 1)
    t.like(await bucket.get('ends'), { value: 2, expiresAt })
    t.deepEqual([await left('ends'), await left('stays'), await left('new')], [1, undefined, 2])
    await Promise.all(
      [{}, { ttlMs: 5 * HOUR_MS }, {}].map((options) => bucket.update('stays', () => 3, options)),
    )
    t.is(await left('stays'), 5)
  })

  test.serial(`${way}: siblings expire one by one, and their merge with the last`, async (t) => {
    const { bucket, left } = await opened()
    for (const n of [1, 2]) await bucket.put('k', n, { context: null, ttlMs: n * HOUR_MS })
    const { versions } = await bucket.versions('k')
    t.deepEqual(versions.map(({ expiresAt }) => hoursLeft(expiresAt)).sort(), [1, 2])
    t.is(await left('k'), 2)
    await bucket.put('k', 3, { context: null })
    t.is(await left('k'), undefined)
  })

  test.serial(`${way}: a bad time to live is refused, and nothing is written`, async (t) => {
    const { bucket } = await opened()
    for (const ttlMs of [0, -1, Number.NaN, '5', 1e15] as number[])
      await t.throwsAsync(bucket.set('k', 1, { ttlMs }), { message: /ttl/ })
    for (const options of [undefined, {}, { ttlMs: NEVER }])
      await t.throwsAsync(bucket.touch('k', options as never), { message: /ttl/ })
    t.false((await bucket.get('k')).found)
  })
}

test.serial('a get keeps its place among sets, sets that expire, and deletes', async (t) => {
  const bucket = node.bucket<number>(await newBucket())
  for (const order of Array.from(
    { length: 4 ** 4 },
    (_, number) => `00${number.toString(4).padStart(4, '0')}`,
  )) {
    let state: [value: number | undefined, expires: boolean]
    const calls = [...order].map(async (kind, index) => {
      if (kind !== '3') state = [kind === '2' ? undefined : index, kind === '1']
      if (kind === '2') return bucket.delete(order)
      if (kind !== '3') return bucket.set(order, index, { ttlMs: kind === '1' ? HOUR_MS : undefined })
      const expected = state
      const { value, expiresAt } = await bucket.get(order)
      return t.deepEqual([value, expiresAt !== undefined], expected, order)
    })
    await Promise.all(calls)
  }
})
