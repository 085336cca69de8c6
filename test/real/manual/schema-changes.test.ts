/** Changes through a schema on three nodes: exact with a majority, and all counted with a lower `w`. */
import test from 'ava'
import { z } from 'zod'
import { clientOf } from '../../generated/client-model/releases.js'
import { needing } from '../../support/needing.js'
import { rejection } from '../client/client-world.js'
import { isInHistory, PREVIOUS } from '../releases/table.js'
import { cluster, cut, db, heal, n1, n3, times } from './cluster.js'

const schema = z.object({ stock: z.number().min(0).default(10), tags: z.array(z.string()).default([]) })
const SALE = { increment: { stock: -1 } }

test.serial('a change through a schema needs a majority, whatever rerun says', async (t) => {
  await db.documents('exact').set('k', { stock: 1 }, { w: 'all' })
  const [near, far] = [n1, n3].map((node) => node.documents('exact', { schema, rerun: false, r: 1 }))
  cut('n3')
  await near!.change('k', SALE)
  const refused = await rejection(far!.change('k', SALE, { timeoutMs: 1_000 }))
  t.regex(refused.code, /QUORUM_UNMET|TIMEOUT/)
  await heal()
  t.like((await db.documents('exact').get('k', { r: 'all' })).value, { stock: 0 })
})

test.serial('with w: 1 the changes of both sides of a partition count, also from a default', async (t) => {
  const [near, far] = [n1, n3].map((node) => node.documents('weak', { schema, w: 1 }))
  await db.documents('weak').set('stored', { stock: 10, tags: [] }, { w: 'all' })
  await db.documents('weak').set('default', {}, { w: 'all' })
  cut('n3')
  for (const key of ['stored', 'default']) {
    await times(2, () => near!.change(key, { ...SALE, add: { tags: ['near'] } }))
    await times(3, () => far!.change(key, { ...SALE, add: { tags: ['far'] } }))
  }
  await heal()
  for (const key of ['stored', 'default']) {
    const { stock, tags } = (await near!.get(key, { r: 'all' })).value!
    t.deepEqual([stock, tags.sort()], [5, ['far', 'near']], key)
  }
})

needing(
  `release ${PREVIOUS.ref} in the history`,
  isInHistory(PREVIOUS),
  test.serial,
)(`the changes of the client of ${PREVIOUS.version} count once, beside those of this one`, async (t) => {
  const { connect } = await clientOf(PREVIOUS)
  const old = await connect(cluster.node('n2').url, { timeoutMs: 60_000 })
  t.teardown(() => old.close())
  const buckets = [old, n1].map((client) => client.documents('mixed', { schema }))
  await db.documents('mixed').set('k', { stock: 21 })
  for (let repeat = 0; repeat < 2; repeat++)
    for (const bucket of buckets) await bucket.change('k', SALE, { operation: 'order-1' })
  const sold = await times(2, async (at) => {
    let count = 0
    for (let turn = 0; turn < 15; turn++)
      count += await buckets[at].change('k', SALE).then(
        () => 1,
        (error: { code: string }) => (error.code === 'CODEC' ? 0 : Promise.reject(error)),
      )
    return count
  })
  t.deepEqual([sold[0]! + sold[1]!, (await buckets[1].get('k')).value.stock], [20, 0])
})
