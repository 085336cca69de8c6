/** What holds for every store of values: the order of calls, and for the caches how they meet an outage. */
import test from 'ava'
import { KeyvRotunda } from '../../../src/adapters/caches/keyv.js'
import { rotundaDriver } from '../../../src/adapters/caches/unstorage.js'
import { createCacheHandler } from '../../../src/adapters/next/next.js'
import { rotundaStorage } from '../../../src/adapters/sessions/better-auth.js'
import { Client } from '../../../src/client/client.js'
import type { RotundaError } from '../../../src/client/errors.js'
import { nodePlatform } from '../../../src/client/node-platform.js'
import { LocalTargets } from '../../../src/embedded/local-targets.js'
import { until } from '../../support/processes/until.js'
import { db, newBucket, node } from '../client/expiry-world.js'

interface Store {
  get(key: string): Promise<string | null | undefined>
  set(key: string, text: string): Promise<unknown>
}

const STORES = {
  Keyv: (client, bucket) => new KeyvRotunda(client, { bucket }),
  unstorage(client, bucket) {
    const { getItem, setItem } = rotundaDriver(client, { bucket })
    return { get: getItem, set: setItem }
  },
  'better-auth': (client, bucket) => rotundaStorage(client, { bucket }),
  'Next.js'(client, bucket) {
    const Handler = createCacheHandler(client, { bucket })
    const entry = { tags: [], timestamp: Date.now(), stale: 1, revalidate: 900, expire: 3_600 }
    return {
      get: async (key) => await new Response((await Handler.get(key))?.value).text(),
      set: (key, text) => Handler.set(key, Promise.resolve({ ...entry, value: new Response(text).body! })),
    }
  },
} satisfies Record<string, (client: Client, bucket: string) => Store>

for (const [name, storeOf] of Object.entries(STORES))
  test(`${name}: a read sees the last write before it, also if that was not awaited`, async (t) => {
    const store: Store = storeOf(db, await newBucket())
    const large = 'x'.repeat(name === 'unstorage' ? 1_100_000 : 300_000)
    for (const key of ['k', 'k'.repeat(2_000)]) {
      const writes = [store.set(key, 'first'), store.set(key, large), store.set(key, 'last')]
      t.is((await store.get(key))?.slice(0, 9), 'last')
      await Promise.all(writes)
    }
  })

/** More than Keyv writes at a time. */
const KEYS = Array.from({ length: 150 }, (_, index) => `k${index}`)

async function keysOf(store: KeyvRotunda): Promise<string[]> {
  const keys = []
  for await (const [key] of store.iterator()) keys.push(key)
  return keys
}

// Alone, since its load would delay the probes of the tests below.
test.serial(
  'Keyv: clear and iterator follow the writes before them, also if those were not awaited',
  async (t) => {
    const store = new KeyvRotunda(db, { bucket: await newBucket() })
    const setAll = () => store.setMany(KEYS.map((key) => ({ key, value: '' })))
    await Promise.all([setAll(), store.clear()])
    await Promise.all([store.set('k', 'first'), store.set('k', 'last'), store.clear()])
    t.deepEqual(await keysOf(store), [])
    t.is((await Promise.all([setAll(), keysOf(store)]))[1].length, KEYS.length)
    t.deepEqual((await Promise.all([store.deleteMany(KEYS), keysOf(store)]))[1], [])
  },
)

test('unstorage: getKeys follows the writes before it, also if those were not awaited', async (t) => {
  const { setItem, getKeys } = rotundaDriver(db, { bucket: await newBucket() })
  t.deepEqual((await Promise.all([setItem('k', ''), getKeys()]))[1], ['k'])
})

/** While it is `silent`, the cluster holds back requests until `goOn`. While it is `away`, it refuses them, and always those of the key `lost`. */
function unreliable() {
  const held: (() => void)[] = []
  const state = { mode: 'well' as 'well' | 'away' | 'silent', answered: 0 }
  const targets = new LocalTargets((fields, answer) => {
    const send = () =>
      db.call(fields, fields.op !== 'get', db.deadline({})).then((reply) => {
        state.answered++
        answer(reply)
      })
    const mode = fields.key === 'lost' ? 'away' : state.mode
    if (mode === 'silent') held.push(send)
    else if (mode === 'well') void send()
    else answer({ status: 'error', code: 'QUORUM_UNMET', message: 'away', retryAfterSeconds: 600 })
  })
  const goOn = (): void => {
    state.mode = 'well'
    for (const send of held.splice(0)) send()
  }
  return { state, goOn, client: new Client(nodePlatform, targets, { timeoutMs: 60_000 }) }
}

/** A probe gives up after a second, and on a busy machine a held answer may take longer. */
function withPatientProbes() {
  const world = unreliable()
  const deadline = world.client.deadline.bind(world.client)
  world.client.deadline = (options) => deadline({ ...options, timeoutMs: 60_000 })
  return world
}

for (const name of ['Keyv', 'unstorage'] as const) {
  test(`${name}: after one failure calls do not wait for a silent cluster, and their writes still arrive`, async (t) => {
    const { client, state, goOn } = unreliable()
    const bucket = await newBucket()
    const store: Store = STORES[name](client, bucket)
    state.mode = 'away'
    await t.throwsAsync(store.get('k'), { code: 'QUORUM_UNMET' })
    state.mode = 'silent'
    await t.throwsAsync(store.get('k'), { message: /stopped waiting/ })
    t.like(await t.throwsAsync<RotundaError>(store.set('k', 'late')), { isRetryable: true, written: 'maybe' })
    goOn()
    await until('the write has arrived', async () => (await STORES[name](db, bucket).get('k')) === 'late')
    t.is(await store.get('k'), 'late')
  })

  test(`${name}: a slow call of a healthy key does not fail because another key keeps failing`, async (t) => {
    const { client, state, goOn } = withPatientProbes()
    const store: Store = STORES[name](client, await newBucket())
    for (let round = 0; round < 3; round++) {
      state.mode = 'silent'
      await t.throwsAsync(store.get('lost'), { code: 'QUORUM_UNMET' })
      setTimeout(goOn, 150)
      await t.notThrowsAsync(store.set('k', 'slow'))
    }
  })

  test(`${name}: an outage ends while the store is idle, and then calls wait again`, async (t) => {
    const { client, state, goOn } = withPatientProbes()
    const store: Store = STORES[name](client, await newBucket())
    state.mode = 'away'
    await t.throwsAsync(store.get('k'))
    state.mode = 'well'
    await until('a probe is answered', () => state.answered > 0)
    state.mode = 'silent'
    setTimeout(goOn, 150)
    await t.notThrowsAsync(store.set('k', 'slow'))
  })
}

test.serial('the unstorage driver takes the transport for its own client', async (t) => {
  const real = globalThis.fetch
  const methods: unknown[] = []
  globalThis.fetch = (url, request) => {
    methods.push(request?.method)
    return real(url, request)
  }
  t.teardown(() => Object.assign(globalThis, { fetch: real }))
  for (const transport of [undefined, 'http'] as const) {
    const driver = rotundaDriver({ url: node.url, bucket: await newBucket(), transport, timeoutMs: 60_000 })
    methods.length = 0
    await driver.setItem('k', 'v')
    t.deepEqual([await driver.getItem('k'), methods.includes('PUT')], ['v', transport === 'http'])
    await driver.dispose()
  }
})
