/** Pages, indexes and live windows, beside the reads and writes that they are made of. */
import { equal } from 'node:assert/strict'
import type { Page } from '../../../src/client/node.js'
import { type Job, KEYS, keyOf, type Stage, times, type Use } from './use.js'

const PAGE = 20
/** With the smallest size, each term and each group still has a page of keys. */
const TERMS = 30
const LEAST_KEYS = TERMS * PAGE
const BONN = { city: 'bonn' }

type Ranked = { rank: number; late: number; city?: string }

const groupOf = (i: number) => `user-${i % TERMS}/`
const orderOf = (i: number) => groupOf(i) + keyOf(i)
const pages = (page: (turn: number) => Promise<Page<unknown>>): Job => ({
  run: async (turn) => equal((await page(turn)).entries.length, PAGE),
})

async function orders({ db }: Stage, name: string, size: number, more = {}) {
  const bucket = db.bucket<Ranked>(name)
  await bucket.setMany(times(size, (i) => [orderOf(i), { rank: i % TERMS, late: i, ...more }]))
  return bucket
}

type Orders = Awaited<ReturnType<typeof orders>>

async function indexOf(bucket: Orders, field: keyof Ranked, grouped = false) {
  const index = bucket.index(field, { grouped })
  await index.create()
  return index
}

/** Two buckets of equal orders, with an index of three fields and with one of `field`. */
async function withThreeFields(stage: Stage, size: number, field: keyof Ranked) {
  const [three, one] = [
    await orders(stage, stage.name, size, BONN),
    await orders(stage, `${stage.name}-1`, size, BONN),
  ]
  const byThree = three.index(['city', 'rank', 'late'])
  await byThree.create()
  return { three, one, byThree, byOne: await indexOf(one, field) }
}

function amongOrders(
  text: Use['text'],
  jobs: (bucket: Orders, stage: Stage, size: number) => Promise<[use: Job, baseline: Job]>,
): Use {
  return {
    text,
    size: 10_000,
    leastSize: LEAST_KEYS,
    async prepare(stage, size) {
      const [use, baseline] = await jobs(await orders(stage, stage.name, size), stage, size)
      return { use, baseline }
    },
  }
}

const byPrefix = (bucket: Orders) => pages((turn) => bucket.page({ prefix: groupOf(turn), limit: PAGE }))

export const QUERIES: Record<string, Use> = {
  page: amongOrders([`a page of ${PAGE} among # keys`, '`getMany` of as many'], async (bucket) => [
    byPrefix(bucket),
    { run: (turn) => bucket.getMany(times(PAGE, (i) => orderOf((turn % TERMS) + i * TERMS))) },
  ]),
  'grouped-page': amongOrders(
    ['a page of one group, among # keys', 'the same without groups'],
    async (bucket, stage, size) => [
      byPrefix(await orders(stage, `${stage.name}@grouped`, size)),
      byPrefix(bucket),
    ],
  ),
  query: amongOrders(['a page of an index, among # keys', 'a page of a prefix'], async (bucket) => {
    const index = await indexOf(bucket, 'rank')
    return [pages((turn) => index.page({ equals: turn % TERMS, limit: PAGE })), byPrefix(bucket)]
  }),
  'grouped-query': amongOrders(
    ['a page of a grouped index, among # keys', 'a page of a prefix'],
    async (bucket) => {
      const index = await indexOf(bucket, 'late', true)
      return [pages((turn) => index.page({ prefix: groupOf(turn), limit: PAGE })), byPrefix(bucket)]
    },
  ),
  'three-fields': {
    text: ['a page by three fields, among # keys', 'a page by one field'],
    size: 10_000,
    leastSize: LEAST_KEYS,
    async prepare(stage, size) {
      const { byThree, byOne } = await withThreeFields(stage, size, 'rank')
      return {
        use: pages((turn) => byThree.page({ equals: ['bonn', turn % TERMS], from: 0, limit: PAGE })),
        baseline: pages((turn) => byOne.page({ equals: turn % TERMS, limit: PAGE })),
      }
    },
  },
  'one-of': {
    ...amongOrders(
      [`a page of ${TERMS} random terms of \`oneOf\`, among # keys`, 'a page of one term'],
      async (bucket, _, size) => {
        const [rare, common] = [await indexOf(bucket, 'late'), await indexOf(bucket, 'rank')]
        const stride = Math.floor(size / TERMS)
        const terms = () => times(TERMS, (i) => i * stride + Math.floor(Math.random() * stride))
        return [
          pages(() => rare.page({ oneOf: terms(), limit: PAGE })),
          pages((turn) => common.page({ equals: turn % TERMS, limit: PAGE })),
        ]
      },
    ),
    // A node remembers the ranges that it has scanned, so repeated terms would need no scan.
    size: 100_000,
  },
  window: amongOrders([`opening a live window of ${PAGE}, among # keys`, 'its page'], async (bucket) => {
    const [index, query] = [await indexOf(bucket, 'late'), { reverse: true, limit: PAGE }]
    const run = async () => {
      const mirror = await index.mirror(query)
      equal(mirror.size, PAGE)
      await mirror.close()
    }
    // One at a time, since equal windows would share their pages.
    return [
      { run, lanes: 1 },
      { ...pages(() => index.page(query)), lanes: 1 },
    ]
  }),
  'indexed-set': amongOrders(
    ['`set` that moves an indexed field, among # keys', 'the same without an index'],
    async (bucket, stage, size) => {
      await indexOf(bucket, 'late')
      const sets = (of: Orders): Job => ({
        run: (turn) => of.set(orderOf(turn % Math.min(size, KEYS)), { rank: 0, late: -turn }),
      })
      return [sets(bucket), sets(await orders(stage, `${stage.name}-plain`, size))]
    },
  ),
  ...Object.fromEntries(
    (['set', 'change'] as const).map((call): [string, Use] => [
      `three-fields-${call}`,
      {
        text: [`\`${call}\` that moves one of three indexed fields`, 'the same with an index of that field'],
        async prepare(stage) {
          const { three, one } = await withThreeFields(stage, KEYS, 'late')
          const writes = (of: Orders, name: string, documents = stage.db.documents<Ranked>(name)): Job => ({
            run: (turn) =>
              call === 'set'
                ? of.set(orderOf(turn % KEYS), { rank: 0, late: -turn, ...BONN })
                : documents.change(orderOf(turn % KEYS), { set: { late: -turn } }),
          })
          return { use: writes(three, stage.name), baseline: writes(one, `${stage.name}-1`) }
        },
      },
    ]),
  ),
  buckets: {
    text: ['the list of # more buckets', '`keys` of as many keys'],
    size: 300,
    async prepare({ db, name }, size) {
      for (let i = 0; i < size; i++) await db.bucket(`${name}-${i}`).set('key', i)
      const bucket = db.bucket(name)
      await bucket.setMany(times(size, (i) => [keyOf(i), i]))
      return {
        use: { run: () => Array.fromAsync(db.buckets()), lanes: 1 },
        baseline: { run: () => Array.fromAsync(bucket.keys()), lanes: 1 },
      }
    },
  },
  // Last, since the nodes go on deleting its entries.
  'index-build': amongOrders(['building and dropping an index of # keys', '`entries`'], async (bucket) => [
    { run: async () => (await indexOf(bucket, 'late')).drop(), lanes: 1 },
    { run: () => Array.fromAsync(bucket.entries()), lanes: 1 },
  ]),
}
