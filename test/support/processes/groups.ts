/** A short use of a grouped bucket, for tests that have started nodes of some kind anyway. */
import type { ExecutionContext } from 'ava'
import type { connect } from '../../../src/client/node.js'

export async function useGroups(t: ExecutionContext, db: Awaited<ReturnType<typeof connect>>): Promise<void> {
  const orders = db.bucket<{ due: number }>('orders@grouped')
  const byDue = orders.index('due', { grouped: true })
  await byDue.create()
  const prefixes = ['alice/', 'bob/', 'carol/', 'dave/']
  for (const prefix of prefixes) {
    const keys = [1, 2, 3].map((number) => prefix + number)
    await Promise.all(keys.map((key, at) => orders.set(key, { due: -at })))
    const pages = [orders.page({ prefix }), byDue.page({ prefix, reverse: true, timeoutMs: 60_000 })]
    for (const { entries } of await Promise.all(pages)) t.deepEqual([...new Map(entries).keys()], keys)
    const mirror = await orders.mirror({ prefix })
    t.deepEqual([...mirror.keys()].sort(), keys)
    mirror.close()
  }
  t.is(await orders.count(), 3 * prefixes.length)
}
