/** `rotunda/testing`: each fault has the effect that the manual describes, and `heal` ends it. */
import test, { type ExecutionContext } from 'ava'
import { connect } from '../../../../src/client/node.js'
import { startTestCluster, type TestClusterSettings } from '../../../../src/testing/index.js'
import { until } from '../../../support/processes/until.js'

const PATIENT = { timeoutMs: 60_000 }

async function started(t: ExecutionContext, settings?: TestClusterSettings) {
  const cluster = await startTestCluster(settings)
  t.teardown(() => cluster.stop())
  return cluster
}

test.serial('both sides of a cut take writes, and after heal every node has both', async (t) => {
  const cluster = await started(t)
  const [n1, n3] = [cluster.node('n1').bucket('b'), cluster.node('n3').bucket('b')]
  const { context } = await n1.set('k', 'old', { w: 3 })
  cluster.cut('n3')
  await n1.put('k', 'left', { context })
  t.is((await n3.get('k', { r: 1 })).value, 'old')
  t.is((await fetch(`${cluster.node('n3').url}/v1/kv/b/k`)).status, 503)
  await n3.put('k', 'right', { context, w: 1 })
  await cluster.heal()
  // Each node now answers from its own replica.
  cluster.cut('n1', 'n2')
  for (const name of ['n1', 'n2', 'n3'] as const) {
    const { versions } = await cluster.node(name).bucket('b').versions('k', { r: 1 })
    t.deepEqual(versions.map(({ value }) => value).sort(), ['left', 'right'], name)
  }
})

test.serial('a paused node answers neither clients nor peers until heal', async (t) => {
  const cluster = await started(t)
  const [n1, n2] = [cluster.node('n1').bucket('b'), cluster.node('n2').bucket('b')]
  await n1.set('k', 1)
  cluster.pause('n1')
  const health = fetch(`${cluster.node('n1').url}/health/live`)
  await t.throwsAsync(n1.get('k', { r: 1, timeoutMs: 200 }))
  await t.throwsAsync(n2.set('other', 1, { w: 3, timeoutMs: 200 }))
  await n2.set('k', 2)
  t.is(await Promise.race([health, 'no answer']), 'no answer')
  await cluster.heal()
  t.is((await health).status, 200)
  t.is((await n1.get('k', { r: 1, ...PATIENT })).value, 2)
})

test.serial(
  'a conflict replaces the old value, in the codec of its bucket, also with a node stopped',
  async (t) => {
    const cluster = await started(t)
    const texts = cluster.bucket<string>('b', { codec: 'text' })
    await texts.set('k', 'old')
    cluster.pause('n2')
    await cluster.stop('n2')
    await cluster.heal()
    await t.throwsAsync(fetch(cluster.node('n2').url))
    await cluster.conflict(texts, 'k', ['a', 'b', 'c'])
    t.deepEqual((await texts.versions('k')).versions.map(({ value }) => value).sort(), ['a', 'b', 'c'])
  },
)

test.serial('values expire by the clock of the test', async (t) => {
  const cluster = await started(t)
  const bucket = cluster.bucket('b')
  await bucket.set('k', 1, { ttlMs: 3_600_000 })
  t.true((await bucket.get('k')).found)
  const { now } = Date
  t.teardown(() => {
    Date.now = now
  })
  Date.now = () => now() + 3_600_001
  t.false((await bucket.get('k')).found)
})

test.serial('restarted nodes have their data and URLs, and a cut outlasts the restart', async (t) => {
  const cluster = await started(t)
  const db = await connect([...cluster.urls], PATIENT)
  t.teardown(() => db.close())
  await db.bucket('b').set('k', 'plain', { w: 3 })
  await db.atomic('b').set('k', 'atomic')
  cluster.pause('n2')
  await cluster.restart('n1', 'n2', 'n3')
  t.is((await db.atomic('b').get('k')).value, 'atomic')
  await db.bucket('b').set('new', 1, { w: 3 })
  await cluster.stop('n3')
  await t.throwsAsync(fetch(cluster.node('n3').url))
  cluster.cut('n3')
  await cluster.restart('n3')
  const n3 = cluster.node('n3').bucket('b')
  t.is((await n3.get('k', { r: 1, ...PATIENT })).value, 'plain')
  t.is((await fetch(`${cluster.node('n3').url}/v1/kv/b/k`)).status, 503)
  await cluster.heal()
  t.is((await n3.get('new', { r: 3, ...PATIENT })).value, 1)
})

for (const transport of ['websocket', 'http'] as const)
  test.serial(`a write whose answer is lost is carried out, by ${transport}`, async (t) => {
    const cluster = await started(t)
    const db = await connect([...cluster.urls], { transport, ...PATIENT })
    t.teardown(() => db.close())
    const counts = db.atomic<number>('counts')
    const add = (options = {}) =>
      db.transaction(async (tx) => tx.set(counts, 'k', ((await tx.get(counts, 'k')).value ?? 0) + 1), options)
    cluster.loseAnswers()
    await counts.get('k')
    t.is(cluster.lostAnswers, 0)
    t.like(await t.throwsAsync(counts.increment('k')), { isIndeterminate: true })
    // The client repeats these, and they count once.
    cluster.loseAnswers(2)
    await add()
    cluster.loseAnswers()
    await db.documents('d').change('k', { increment: { n: 1 } })
    cluster.loseAnswers()
    await db.bucket('b').set('k', 1)
    t.deepEqual([cluster.lostAnswers, (await counts.get('k')).value], [5, 2])
    t.deepEqual((await db.documents('d').get('k')).value, { n: 1 })

    cluster.loseAnswers(Number.POSITIVE_INFINITY)
    const stop = new AbortController()
    const lost = t.throwsAsync(add({ signal: stop.signal }))
    await until('it was repeated', () => cluster.lostAnswers >= 7)
    stop.abort()
    await lost
    await cluster.heal()
    await add()
    t.is((await counts.get('k')).value, 4)
  })

test.serial('with requireAuth, a client needs a token and is held to its scopes', async (t) => {
  const cluster = await started(t, { requireAuth: true })
  const statuses = (path: string, token?: string) =>
    Promise.all(
      cluster.urls.map(async (url) => {
        const headers = token === undefined ? {} : { authorization: `Bearer ${token}` }
        return (await fetch(`${url}/v1/kv/${path}`, { headers })).status
      }),
    )
  await cluster.bucket('carts').set('ann', 1)
  const token = await cluster.createToken('read=carts', 'write=log')
  const { token: narrow } = await cluster.narrowToken({ allow: [{ bucket: 'carts', key: 'ann' }] })
  t.deepEqual(await statuses('carts/ann'), [401, 401, 401])
  t.deepEqual(await statuses('carts/ann', token), [200, 200, 200])
  t.deepEqual(await statuses('carts/ann', narrow), [200, 200, 200])
  t.deepEqual(await statuses('orders/1', token), [403, 403, 403])
  await cluster.restart('n1')
  t.deepEqual(await statuses('carts/ann', token), [200, 200, 200])
  await cluster.revokeToken(token)
  t.deepEqual(await statuses('carts/ann', token), [401, 401, 401])
  await t.throwsAsync(cluster.revokeToken(token), { message: /no such token/ })
  await t.throwsAsync(cluster.createToken('reed'), { message: /such as 'read'/ })
})

test.serial('mistakes are named', async (t) => {
  await t.throwsAsync(startTestCluster({ nodes: 5 } as never), {
    message: /three nodes or those of its sites, and takes only/,
  })
  await t.throwsAsync(startTestCluster({ valueBytes: 'much' }), { message: /valueBytes/ })
  const cluster = await started(t)
  t.throws(() => cluster.pause(0 as never), { message: /n1, n2, n3, and no 0/ })
  await t.throwsAsync(cluster.conflict('b', 'k', [1]), { message: /two or more/ })
  t.throws(() => cluster.loseAnswers('n1' as never), { message: /a number of answers/ })
  await cluster.stop()
  await t.throwsAsync(cluster.restart('n1'), { message: /was stopped/ })
  t.throws(() => cluster.bucket('b'), { message: /was stopped/ })
})
