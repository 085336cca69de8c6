import { startTestCluster } from 'rotunda/testing'
import rotundaDriver from 'rotunda-client/unstorage'
import { createStorage, prefixStorage, restoreSnapshot, snapshot } from 'unstorage'
import memory from 'unstorage/drivers/memory'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { IS_OLDEST, PATIENT, startedNode } from './node.mjs'

const node = await startedNode()
let buckets = 0

function storageOn(driver) {
  const storage = createStorage({ driver })
  onTestFinished(() => storage.dispose())
  return storage
}

const fresh = (options) => storageOn(rotundaDriver(node, { bucket: `b${buckets++}`, ...options }))

describe.each([
  ["unstorage's own driver", () => storageOn(memory())],
  ['without a base', () => fresh()],
  ['with a base', () => fresh({ base: 'app:' })],
  ['by URL', () => storageOn(rotundaDriver({ url: node.url, bucket: `b${buckets++}` }))],
])('%s', (_, storageOf) => {
  test('an item comes and goes', async () => {
    const storage = storageOf()
    const state = () =>
      Promise.all([storage.hasItem('s:a'), storage.getItem('s/a'), storage.getItemRaw('s:a')])
    expect(await state()).toEqual([false, null, null])
    await storage.setItem('s:a', 'text')
    expect((await state()).slice(0, 2)).toEqual([true, 'text'])
    await storage.removeItem('s:a')
    expect(await state()).toEqual([false, null, null])
  })

  test.each([[{ a: [1, 'é'] }], [[]], [0], [false], [null], [''], ['\ufeffa']])(
    '%j comes back',
    async (value) => {
      const storage = storageOf()
      await storage.setItem('k', value)
      expect([await storage.hasItem('k'), await storage.getItem('k')]).toEqual([true, value])
    },
  )

  test('raw bytes come back', async () => {
    const storage = storageOf()
    await storage.setItemRaw('raw.bin', Uint8Array.of(9, 0, 255, 254, 9).subarray(1, 4))
    expect([...(await storage.getItemRaw('raw.bin'))]).toEqual([0, 255, 254])
  })

  test('keys are listed by prefix and depth, without those of metadata', async () => {
    const storage = storageOf()
    await restoreSnapshot(storage, { a: 1, 's:a': 2, 's:b:c': 3, 'st:a': 4 })
    await storage.setMeta('s:a', { note: 'n' })
    expect((await storage.getKeys()).sort()).toEqual(['a', 's:a', 's:b:c', 'st:a'])
    if (!IS_OLDEST) expect(await storage.getKeys('', { maxDepth: 0 })).toEqual(['a'])
    expect(await snapshot(storage, 's')).toEqual({ a: 2, 'b:c': 3 })
    expect(await prefixStorage(storage, 's:b').getKeys()).toEqual(['c'])
    expect(await storage.getMeta('s:a')).toMatchObject({ note: 'n' })
    await storage.clear()
    expect(await storage.getKeys()).toEqual([])
  })

  test('items are written and read together, also under a long key', async () => {
    const storage = storageOf()
    const items = ['a', 'x'.repeat(2_000), `${'x'.repeat(2_000)}y`].map((key, value) => ({ key, value }))
    await storage.setItems(items)
    expect(await storage.getItems([...items, 'none'])).toEqual([...items, { key: 'none', value: null }])
  })
})

test('bases in one bucket do not see or clear each other', async () => {
  const [one, other] = ['a', 'ab'].map((base) => fresh({ bucket: 'bases', base }))
  await Promise.all([one.setItem('k', 1), other.setItem('k', 2)])
  await one.clear()
  expect([await one.getKeys(), await other.getKeys()]).toEqual([[], ['k']])
})

test('ttl is seconds, from the call or else from the driver', async () => {
  const storage = fresh({ ttl: '3600' })
  const hoursOf = async (ttl) => {
    await storage.setItemRaw('k', new ArrayBuffer(3), { ttl })
    const meta = await storage.getMeta('k')
    expect(meta).toMatchObject({ size: 3, mtime: expect.any(Date) })
    return meta.ttl && Math.round(meta.ttl / 3_600)
  }
  expect(await hoursOf()).toBe(1)
  expect(await hoursOf(7_200)).toBe(2)
  expect(await hoursOf(0)).toBe(undefined)
  expect(await hoursOf(Number.POSITIVE_INFINITY)).toBe(undefined)
  expect(await hoursOf(Number.MAX_SAFE_INTEGER)).toBeGreaterThan(9 * 365 * 24)
  expect(await hoursOf(-1)).toBe(undefined)
  await expect(hoursOf(-5)).rejects.toMatchObject({ code: 'BAD_PARAM' })
  expect(await storage.hasItem('k')).toBe(true)
  await expect(hoursOf('soon')).rejects.toMatchObject({ code: 'BAD_PARAM' })
  await expect(storage.setItemRaw('k', {})).rejects.toThrow('bytes or text')
})

const LARGE = 'é'.repeat(700_000)

async function storedKeys(bucket) {
  const keys = []
  for await (const key of node.bucket(bucket).keys()) keys.push(key)
  return keys.length
}

test.each(['', 'app'])(
  'base %j: an item above the limit of a value is one item, and leaves no parts behind',
  async (base) => {
    const bucket = `large${base}`
    const [one, other] = [0, 1].map(() => fresh({ bucket, base }))
    const events = new Set()
    await other.watch((_, key) => events.add(key))
    const key = 'k'.repeat(900)
    for (const end of [() => one.setItem(key, 'small'), () => one.removeItem(key), () => one.clear()]) {
      await one.setItem(key, `${LARGE}old`)
      await one.setItem(key, LARGE, { ttl: 3_600 })
      expect((await other.getItem(key)) === LARGE).toBe(true)
      expect(await other.getMeta(key)).toMatchObject({ size: 1_400_000, ttl: expect.any(Number) })
      expect([await other.getKeys(), await storedKeys(bucket)]).toEqual([[key], 7])
      await end()
      expect(await storedKeys(bucket)).toBe((await one.getKeys()).length)
    }
    await vi.waitFor(() => expect([...events]).toEqual([key]), PATIENT)
    await expect(one.setItemRaw(key, new Uint8Array(2 ** 25 + 1))).rejects.toMatchObject({
      code: 'TOO_LARGE',
    })
  },
)

/** A storage whose buckets call `before` with the name and key of each `put` and `getMany`. */
function intercepted(bucket, before) {
  const bucketOf = (...given) => {
    const real = node.bucket(...given)
    for (const name of ['put', 'getMany']) {
      const call = real[name].bind(real)
      real[name] = async (key, ...rest) => (await before(name, key)) ?? call(key, ...rest)
    }
    return real
  }
  return storageOn(rotundaDriver({ bucket: bucketOf }, { bucket }))
}

test('a large write that fails leaves the old item, and a read beside a write finds the new one', async () => {
  const storage = fresh({ bucket: 'beside' })
  await storage.setItem('k', `${LARGE}old`)
  const failing = intercepted('beside', (_, key) =>
    key.endsWith('/3') ? Promise.reject(new Error('away')) : undefined,
  )
  await expect(failing.setItem('k', LARGE)).rejects.toThrow('away')
  expect((await storage.getItem('k')).slice(-3)).toBe('old')
  await vi.waitFor(async () => expect(await storedKeys('beside')).toBe(7), PATIENT)
  let write
  const overtaken = intercepted('beside', () => (write ??= storage.setItem('k', `${LARGE}new`)))
  expect((await overtaken.getItem('k')).slice(-3)).toBe('new')
})

test("a watch shows another process's writes, removals and expiries, and outlives a failing listener", async () => {
  const errors = []
  const [one, other] = [0, 1].map(() =>
    fresh({ bucket: 'watched', base: 'app', onError: (e) => errors.push(e) }),
  )
  await other.setItem('before', 1)
  const events = []
  await one.watch((event, key) => {
    if (events.push(`${event} ${key}`) === 1) throw new Error('of the listener')
  })
  const seen = (last) => vi.waitFor(() => expect(events.at(-1)).toBe(last), PATIENT)
  await other.setItem('s:a', 1)
  await seen('update s:a')
  await other.removeItem('s:a')
  await seen('remove s:a')
  await other.setItem('brief', 1, { ttl: 0.05 })
  await seen('remove brief')
  expect(events).not.toContain('update before')
  expect(errors.map(({ message }) => message)).toEqual(['of the listener'])
})

test('it works without one node, and rejects without the cluster', async () => {
  const cluster = await startTestCluster()
  onTestFinished(() => cluster.stop())
  const storage = storageOn(rotundaDriver({ url: cluster.urls.join(', '), timeoutMs: 10_000 }))
  await storage.setItem('k', 1)
  await cluster.stop('n1')
  expect(await storage.getItem('k')).toBe(1)
  await cluster.stop('n2', 'n3')
  await expect(storage.getItem('k')).rejects.toMatchObject({ isRetryable: true })
})

test('without a URL, the first call says what is missing', async () => {
  vi.stubEnv('ROTUNDA_URL', '')
  await expect(storageOn(rotundaDriver({})).getItem('k')).rejects.toThrow('ROTUNDA_URL')
})
