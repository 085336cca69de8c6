/** What docs/reference/guarantees.md promises of answers that rest on fallbacks. Of five nodes, n4 and n5 are left. */
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import test from 'ava'
import { KeyvRotunda } from '../../../src/adapters/caches/keyv.js'
import { rotundaDriver } from '../../../src/adapters/caches/unstorage.js'
import { createCacheHandler } from '../../../src/adapters/next/next.js'
import { RotundaStore as ExpressSessions } from '../../../src/adapters/sessions/express-session.js'
import { RotundaStore as FastifySessions } from '../../../src/adapters/sessions/fastify-session.js'
import { connect, maximum } from '../../../src/client/node.js'
import { startTestCluster } from '../../../src/testing/index.js'
import { ROOT } from '../../house/repository.js'
import { until } from '../../support/processes/until.js'
import { rejection } from '../client/client-world.js'

/** For each of 200 keys of the bucket `b`, which of its owners are among the nodes that are left: '-++' for the last two. */
async function ownersLeft(url: string): Promise<[key: string, pattern: string][]> {
  const keys: [string, string][] = []
  for (let number = 0; number < 200; number++) {
    const answer = await fetch(`${url}/v1/explain/b/k${number}`)
    const { preferenceList } = (await answer.json()) as { preferenceList: { name: string }[] }
    const marks = preferenceList.slice(0, 3).map(({ name }) => (name > 'n3' ? '+' : '-'))
    keys.push([`k${number}`, marks.join('')])
  }
  return keys
}

/** A test cluster has few partitions, so not every ring has all the preference lists that are needed. */
async function startCluster() {
  for (let attempts = 0; attempts < 20; attempts++) {
    const cluster = await startTestCluster({ sites: { one: 5 } })
    const keys = await ownersLeft(cluster.node('n5').url)
    const take = (wanted: RegExp) => {
      const at = keys.findIndex(([, pattern]) => wanted.test(pattern))
      return at < 0 ? undefined : keys.splice(at, 1)[0]![0]
    }
    const found = [/---/, /\+.*\+/, /^\+.*\+/, /-\+\+/].map(take)
    if (!found.includes(undefined)) return { cluster, found: found as [string, string, string, string] }
    await cluster.stop()
  }
  throw new Error('no ring has the preference lists that the tests need')
}

const { cluster, found } = await startCluster()
const { url } = cluster.node('n5')
const [unowned, owned] = found
/** Keys that n4 and n5 own: with one of them as the first owner, and with another. */
const byFirstOwner = new Map([
  [true, found[2]],
  [false, found[3]],
])
await cluster.stop('n1', 'n2', 'n3')

test.after.always(() => cluster.stop())

test.serial('a 404 says whether the owners have answered', async (t) => {
  const answers = await Promise.all([unowned, owned].map((key) => fetch(`${url}/v1/kv/b/${key}`)))
  t.deepEqual(
    answers.map(({ status, headers }) => [status, headers.get('Rotunda-Sloppy')]),
    [
      [404, 'true'],
      [404, null],
    ],
  )
})

for (const transport of ['websocket', 'http'] as const)
  test.serial(`over ${transport}, results have sloppy exactly if a fallback counted`, async (t) => {
    const db = await connect(url, { transport, direct: false, timeoutMs: 60_000 })
    t.teardown(() => db.close())
    const [bucket, documents] = [db.bucket<object>('b'), db.documents<{ n?: number }>('b')]
    for (const key of [unowned, owned]) {
      const results = [
        await bucket.get(key),
        ...(await Promise.all([1, 2, 3].map((n) => bucket.set(key, { n })))),
        await bucket.versions(key),
        ...(await bucket.getMany([key])),
        await bucket.put(key, {}, { context: (await bucket.get(key)).context }),
        ...(await Promise.all([1, 2].map((n) => bucket.update(key, () => ({ n }), { rerun: false })))),
        await documents.set(key, { n: 1 }),
        await documents.change(key, { increment: { n: 1 } }, { return: true }),
        await bucket.delete(key),
      ]
      const marks = results.map((result) => ('sloppy' in result ? result.sloppy : 'absent'))
      t.deepEqual(marks, new Array(12).fill(key === unowned ? true : 'absent'))
    }
  })

for (const transport of ['websocket', 'http'] as const)
  test.serial(
    `over ${transport}, ordered writes below a majority have unordered exactly if the first owner is down`,
    async (t) => {
      for (const node of ['n4', 'n5'] as const) {
        const db = await connect(cluster.node(node).url, {
          transport,
          direct: false,
          timeoutMs: 60_000,
          rerun: true,
          w: 1,
        })
        t.teardown(() => db.close())
        const documents = db.documents<{ n?: number }>('b')
        for (const [isUp, key] of byFirstOwner) {
          const results = [
            await documents.set(key, { n: 1 }),
            ...(await Promise.all([2, 3, 4].map((n) => documents.update(key, () => ({ n }))))),
            await documents.change(key, { increment: { n: 1 } }),
            await documents.change(key, { increment: { n: 1 } }, { return: true }),
            await documents.delete(key),
          ]
          const marks = results.map((result) => ('unordered' in result ? result.unordered : 'absent'))
          t.deepEqual(marks, new Array(7).fill(isUp ? 'absent' : true))
          t.false('unordered' in (await db.documents('b', { rerun: false }).set(key, {})))
        }
      }
    },
  )

// Most keys have lost two of their three owners, or all. The stores of atomic keys never wrote without a majority.
test.serial('the stores for sessions and caches write without a majority of owners', async (t) => {
  const db = await connect(url, { direct: false, timeoutMs: 60_000 })
  t.teardown(() => db.close())
  const errors: unknown[] = []
  const options = { onError: (error: unknown) => void errors.push(error) }
  const sessions = [new ExpressSessions(db), new FastifySessions(db)] as ExpressSessions[]
  const [keyv, driver, pages] = [
    new KeyvRotunda(db),
    rotundaDriver(db, options),
    createCacheHandler(db, options),
  ]
  const session = { cookie: { originalMaxAge: null }, user: 'ann' }
  for (const key of Array.from({ length: 6 }, (_, at) => `k${at}`)) {
    for (const [at, store] of sessions.entries()) {
      await store.set(key + at, session)
      t.like(await store.get(key + at), { user: 'ann' })
      await store.destroy(key + at)
    }
    await keyv.set(key, 'v')
    await driver.setItem!(key, 'v')
    await pages.updateTags([key])
    t.deepEqual([await keyv.get(key), await driver.getItem(key)], ['v', 'v'])
  }
  t.deepEqual(errors, [])
})

test.serial('without a majority, an update beside a merge needs rerun: false', async (t) => {
  const db = await connect(url, { direct: false, timeoutMs: 60_000 })
  t.teardown(() => db.close())
  const bucket = db.bucket<number>('b', { merge: maximum })
  // If its time ends during an attempt, the error is TIMEOUT.
  await until('the update names the majority', async () => {
    const { message } = await rejection(bucket.update(unowned, () => 1, { timeoutMs: 500 }))
    return /needs a majority/.test(message)
  })
  t.like(await bucket.update(unowned, () => 1, { rerun: false }), { value: 1, sloppy: true })
})

test.serial('the cart of the example writes without a majority of owners', async (t) => {
  const { cartOf } = await import(pathToFileURL(join(ROOT, 'examples/cart/page/cart.js')).href)
  const db = await connect(url, { direct: false, timeoutMs: 60_000 })
  t.teardown(() => db.close())
  // In this bucket, the key has lost all its owners.
  const cart = cartOf({ documents: (_: string, options: object) => db.documents('b', options) }, unowned)
  await db.bucket('b').delete(unowned)
  for (const product of ['milk', 'milk', 'tea']) await cart.putIn(product)
  await cart.takeOneOut('milk')
  t.deepEqual((await cart.putIn('bread')).value.items, { milk: 1, tea: 1, bread: 1 })
})
