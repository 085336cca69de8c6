import test from 'ava'
import Keyv from 'keyv'
import { KeyvRotunda } from '../../../../src/adapters/caches/keyv.js'
import { RotundaStore } from '../../../../src/adapters/rate-limits/express-rate-limit.js'
import { connect } from '../../../../src/client/node.js'
import { ProcessCluster } from '../../../support/processes/cluster.js'
import { until } from '../../../support/processes/until.js'

test.serial('a cache and a rate limit survive the death of any node', async (t) => {
  const cluster = await ProcessCluster.start(t)
  const db = await connect(cluster.nodes.map(({ url }) => url))
  t.teardown(() => db.close())
  const cache = new Keyv({ store: new KeyvRotunda(db), throwOnErrors: true })
  const keys = Array.from({ length: 50 }, (_, index) => `k${index}`)
  await Promise.all(keys.map((key) => cache.set(key, key, 600_000)))
  for (const node of cluster.nodes) {
    // One client knows all nodes. The other knows one that stays, as behind a balancer.
    const behind = await connect(cluster.nodes.find((other) => other !== node)!.url, { direct: false })
    let [hits, isOver] = [0, false]
    const counting = [db, behind].flatMap((client, prefix) => {
      const store = new RotundaStore(client, { prefix: `${prefix}`, timeoutMs: 30_000 })
      return keys.slice(0, 12).map(async (key) => {
        for (; !isOver; hits++) await store.increment(key)
      })
    })
    await until('hits are counted', () => hits > 50)
    await node.kill()
    isOver = true
    await Promise.all(counting).finally(() => behind.close())
    t.deepEqual(await Promise.all(keys.map((key) => cache.get(key))), keys)
    await Promise.all(keys.map((key) => cache.set(key, key, 600_000)))
    node.launch()
    await cluster.untilWhole()
  }
})
