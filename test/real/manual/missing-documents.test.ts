/** Only a majority of the owners can say that a document is missing. */
import test from 'ava'
import { z } from 'zod'
import { startTestCluster } from '../../../src/testing/index.js'
import { rejection } from '../client/client-world.js'

const schema = z.object({
  owner: z.string(),
  milk: z.number().optional(),
  tags: z.array(z.string()).optional(),
})
const MILK = { increment: { milk: 1 } }

for (const [w, settings] of [
  [1, {}],
  ['local', { sites: { a: 1, b: 1, c: 1 } }],
] as const)
  test.serial(
    `a change that may not create its document can be retried in a partition, with w: ${w}`,
    async (t) => {
      const cluster = await startTestCluster(settings)
      t.teardown(() => cluster.stop())
      const [near, far] = [
        cluster.node('n1').documents('carts'),
        cluster.node('n3').documents('carts', { schema, w }),
      ]
      const patient = { timeoutMs: 60_000 }
      t.like(await rejection(far.change('k', MILK, patient)), { code: 'CODEC', isRetryable: false })
      cluster.cut('n3')
      await near.set('k', { owner: 'anna' }, patient)
      for (const create of [undefined, false])
        t.like(await rejection(far.change('k', MILK, { create, timeoutMs: 1_000 })), { isRetryable: true })
      await far.change(
        'own',
        { set: { owner: 'ben' }, add: { tags: ['a'] } },
        {
          timeoutMs: 20_000,
        },
      )
      await cluster.heal()
      t.like(await far.change('k', MILK, { ...patient, return: true }), { value: { owner: 'anna' } })
    },
  )

test.serial('removals that are made together leave a missing document missing', async (t) => {
  const cluster = await startTestCluster()
  t.teardown(() => cluster.stop())
  const carts = cluster.node('n1').documents('carts', { schema })
  const patient = { timeoutMs: 60_000 }
  await Promise.all(['a', 'b', 'c'].map((tag) => carts.change('k', { remove: { tags: [tag] } }, patient)))
  t.false((await carts.get('k')).found)
})
