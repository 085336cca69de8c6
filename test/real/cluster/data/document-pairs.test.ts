/** Deletes, touches, imports and restores beside changes, on real nodes. test/generated/property/document-pairs.test.ts has all pairs. */
import { join } from 'node:path'
import test from 'ava'
import { connect, newest } from '../../../../src/client/node.js'
import { startTestCluster, type TestCluster } from '../../../../src/testing/index.js'
import { variant } from '../../../support/full-run.js'
import { fetchWrite } from '../../../support/processes/http.js'
import { rotunda } from '../../../support/processes/run.js'
import { until } from '../../../support/processes/until.js'
import { application } from '../../ecosystem/hosts/application.js'

const HOUR_MS = 3_600_000
const CART = { increment: { items: { television: 1 } }, set: { coupon: 'used' } }
const GUM = { increment: { items: { gum: 1 } } }
const ALONE = { w: 1 } as const

function run({ urls }: TestCluster, ...args: string[]) {
  return rotunda([...args, '--url', urls[0]!], { timeoutMs: 110_000 })
}

const sides = (cluster: TestCluster, bucket: string) =>
  [cluster.node('n1').documents(bucket), cluster.node('n3').documents(bucket)] as const

test.serial(
  'on a healthy cluster a deleted cart stays gone and a touch holds, beside a change',
  async (t) => {
    await using cluster = await startTestCluster()
    const [till, tab] = sides(cluster, 'carts')
    for (let round = 0; round < 20; round++) {
      const [deleted, touched] = [`deleted ${round}`, `touched ${round}`]
      for (const key of [deleted, touched]) await till.change(key, CART, { w: 'all', ttlMs: HOUR_MS })
      const calls = [
        () => till.delete(deleted),
        () => till.touch(touched, { ttlMs: 9 * HOUR_MS }),
        () => tab.change(deleted, GUM),
        () => tab.change(touched, GUM),
      ]
      await Promise.all((round % 2 === 0 ? calls : calls.reverse()).map((call) => call()))
      const { value = { items: { gum: 1 } } } = await till.get(deleted)
      t.deepEqual(value, { items: { gum: 1 } })
      t.true((await tab.get(touched)).expiresAt!.getTime() > Date.now() + 8 * HOUR_MS)
    }
  },
)

test.serial(
  'after a partition, reads, listings, mirrors and exports show only what changes added to cleared documents',
  async (t) => {
    await using cluster = await startTestCluster()
    const [most, lone] = sides(cluster, 'carts')
    for (const key of ['added', 'nothing', 'next']) await most.change(key, CART, { w: 'all' })
    await using mirror = await most.mirror()
    cluster.cut('n3')
    await most.clear()
    await most.change('next', { increment: { items: { television: 2 } }, set: { payment: { card: 'visa' } } })
    const setMs = Date.now()
    await until('the clock has moved on', () => Date.now() > setMs + 5)
    await lone.change('added', GUM, ALONE)
    await lone.change('nothing', { set: { coupon: null } }, ALONE)
    await lone.change('next', { ...GUM, set: { payment: 'cash' } }, ALONE)
    await cluster.heal()

    const left = { added: { items: { gum: 1 } }, next: { items: { gum: 1, television: 2 }, payment: 'cash' } }
    t.deepEqual((await lone.get('next')).value, left.next)
    t.false((await lone.get('nothing')).found)
    t.false(await most.touch('nothing', { ttlMs: HOUR_MS }))
    t.is(`${(await run(cluster, 'list', 'carts')).stdout}`, 'added\nnext\n')
    const lines = `${(await run(cluster, 'export', 'carts', '-')).stdout}`
      .trim()
      .split('\n')
      .map((line) => JSON.parse(line))
    t.deepEqual(Object.fromEntries(lines.map(({ key, value }) => [key, value])), left)
    await until(
      'the mirror has both sides',
      () => mirror.get('next')?.payment === 'cash' && mirror.has('added'),
    )
    t.deepEqual(Object.fromEntries(mirror), left)
    t.notRegex(await (await fetch(`${cluster.urls[2]}/v1/kv/carts/nothing?versions=true`)).text(), /"value"/)
  },
)

test.serial('a document that a partition has grown past the limit is exported and imported', async (t) => {
  const file = join(application(t), 'lists.ndjson')
  await using cluster = await startTestCluster({ valueBytes: 100_000 })
  cluster.cut('n3')
  for (const [side, lists] of sides(cluster, 'lists').entries()) {
    const entries = Array.from({ length: 70 }, (_, at) => `${side} ${at} ${'x'.repeat(1_000)}`)
    await lists.change('big', { add: { entries } }, ALONE)
  }
  await cluster.heal()
  t.like(await run(cluster, 'export', 'lists', file), { code: 0 })
  const properties = {
    method: 'PUT',
    body: '{"resolve":"newest"}',
    headers: { 'content-type': 'application/json' },
  }
  t.true((await fetchWrite(`${cluster.urls[0]}/v1/buckets/newest`, properties)).ok)
  const { value } = await cluster.documents<{ entries: string[] }>('lists').get('big')
  t.is(value!.entries.length, 140)
  for (const bucket of ['lists', 'newest']) {
    t.like(await run(cluster, 'import', bucket, file), { code: 0 })
    t.deepEqual((await cluster.documents(bucket).get('big')).value, value)
  }
})

variant(test.serial)(
  'a document that began from a put is restored into a cluster that has begun it anew',
  async (t) => {
    const backup = join(application(t), 'backup')
    await using lost = await startTestCluster()
    await lost.bucket('carts').set('k', { n: 5, name: 'Ada' })
    await lost.documents('carts').change('k', { increment: { n: 1 } })
    t.like(await run(lost, 'backup', backup), { code: 0 })
    await using rebuilt = await startTestCluster()
    await rebuilt.documents('carts').change('k', { increment: { n: 10 } })
    t.like(await run(rebuilt, 'restore', backup), { code: 0 })
    t.like(await run(rebuilt, 'change', 'carts', 'k', '{"replace":{"name":null}}'), { code: 0 })
    t.deepEqual((await rebuilt.documents('carts').get('k')).value, { n: 16, name: null })
  },
)

test.serial('two updates of one counter take only the increments that they have read', async (t) => {
  await using cluster = await startTestCluster()
  for (const transport of ['websocket', 'http'] as const) {
    await using db = await connect(cluster.urls, { transport })
    const [slow, other] = [
      db.documents<{ n?: number }>('counters'),
      cluster.documents<{ n?: number }>('counters'),
    ]
    await other.change(transport, { increment: { n: 3 } })
    await slow.update(
      transport,
      async () => {
        await other.update(transport, () => ({}))
        await other.change(transport, { increment: { n: 3 } })
        return {}
      },
      { rerun: false },
    )
    t.deepEqual((await other.get(transport)).value, { n: 3 })
  }
})

test.serial('across a partition, a clear wins over updates that must be puts', async (t) => {
  await using cluster = await startTestCluster()
  const most = cluster.node('n1').documents('carts')
  const lone = cluster.node('n3').documents('carts', { merge: newest })
  for (const key of ['large', 'siblings']) await most.change(key, CART, { w: 'all' })
  for (const key of ['imported', 'siblings']) await most.put(key, { note: 'x' }, { context: null, w: 'all' })
  cluster.cut('n3')
  await most.clear()
  const keys = ['imported', 'large', 'siblings']
  for (const key of keys) {
    const list = Array(key === 'siblings' ? 1 : 30_000).fill(0)
    await lone.update(key, (old) => ({ ...old, list }), { ...ALONE, r: 1, rerun: false })
  }
  await cluster.heal()
  for (const key of keys) t.false((await most.get(key, { r: 'all' })).found, key)
})
