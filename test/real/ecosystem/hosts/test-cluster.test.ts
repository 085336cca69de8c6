/** `rotunda/testing`: each fault has the effect that the manual describes, and `heal` ends it. */
import test, { type ExecutionContext } from 'ava'
import { startTestCluster } from '../../../../src/testing/index.js'

const PATIENT = { timeoutMs: 60_000 }

async function started(t: ExecutionContext) {
  const cluster = await startTestCluster()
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

test.serial('mistakes are named', async (t) => {
  await t.throwsAsync(startTestCluster({ nodes: 5 } as never), {
    message: /three nodes or those of its sites, and takes only/,
  })
  await t.throwsAsync(startTestCluster({ valueBytes: 'much' }), { message: /valueBytes/ })
  const cluster = await started(t)
  t.throws(() => cluster.pause(0 as never), { message: /n1, n2, n3, and no 0/ })
  await t.throwsAsync(cluster.conflict('b', 'k', [1]), { message: /two or more/ })
  await cluster.stop()
  t.throws(() => cluster.bucket('b'), { message: /was stopped/ })
})
