/** `db.atomic` while a real node is killed. */
import test from 'ava'
import { ProcessCluster } from '../../../support/processes/cluster.js'
import { connected } from '../../client/client-world.js'

test('after a node was killed, every increment is answered, and locks are kept and handed on', async (t) => {
  const { nodes } = await ProcessCluster.start(t)
  const urls = nodes.map(({ url }) => url)
  const clients = [await connected(t, urls), await connected(t, urls, { transport: 'http' })]
  // Some of these have the killed node as their first owner.
  const keys = Array.from({ length: 8 }, (_, index) => `key${index}`)
  const locks = await Promise.all(
    keys.map((key) => clients[0]!.atomic('locks').lock(key, { ttlMs: 600_000 })),
  )
  const waiting = keys.map((key) => clients[1]!.atomic('locks').lock(key))
  for (const db of clients) for (const key of keys) await db.atomic('hits').increment(key)

  await nodes[0]!.kill()
  for (const [index, db] of clients.entries())
    for (const key of keys) t.like(await db.atomic('hits').increment(key), { value: 3 + index })

  t.false(locks.some(({ signal }) => signal.aborted))
  await Promise.all(locks.map((lock) => lock.release()))
  for (const [index, next] of (await Promise.all(waiting)).entries())
    t.true(next.version > locks[index]!.version)
})
