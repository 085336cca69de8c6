/** A paused process (SIGSTOP). Its connections stay open, so only its silence shows the fault. */
import { once } from 'node:events'
import { request } from 'node:http'
import { setTimeout as sleep } from 'node:timers/promises'
import { onPosix } from '../../../../support/on-posix.js'
import { ProcessCluster } from '../../../../support/processes/cluster.js'
import { http, kv } from '../../../../support/processes/http.js'
import { httpToAll } from '../../../../support/processes/stored.js'
import type { TestNode } from '../../../../support/processes/test-node.js'
import { until } from '../../../../support/processes/until.js'

interface Cluster {
  readonly members: readonly { readonly name: string; readonly liveness: string }[]
}

async function livenessOf(name: string, at: TestNode): Promise<string | undefined> {
  const { members } = await at.json<Cluster>('/v1/cluster')
  return members.find((member) => member.name === name)?.liveness
}

onPosix('nothing waits for a paused node once it is suspected; it is up again when it answers', async (t) => {
  const cluster = await ProcessCluster.start(t)
  const [n1, n2, n3] = cluster.nodes as [TestNode, TestNode, TestNode]
  n3.signal('SIGSTOP')
  for (const node of [n1, n2]) {
    await until(`${node.setup.name} suspects n3`, async () => {
      const state = await livenessOf('n3', node)
      return state === 'suspected' || state === 'down'
    })
  }
  for (let i = 0; i < 20; i++) {
    // w=all with one node paused fails at once, long before the deadline.
    const all = await http('PUT', `${kv(n1.url, 'b', `all${i}`)}?w=all&timeout=60000`, { body: 'v' })
    t.is(all.status, 503)
    t.is((await http('PUT', kv(n2.url, 'b', `k${i}`), { body: `v${i}` })).status, 204)
    t.is((await http('GET', kv(n1.url, 'b', `k${i}`))).body.toString(), `v${i}`)
  }
  n3.signal('SIGCONT')
  await cluster.untilWhole()
  for (let i = 0; i < 20; i++)
    t.is((await httpToAll('GET', `${kv(n3.url, 'b', `k${i}`)}?r=all`)).body.toString(), `v${i}`)
})

onPosix('a paused first process hands no write that has waited to its second', async (t) => {
  const cluster = await ProcessCluster.prepare(t, { nodes: 1, flags: ['--cores', '2'] })
  const node = cluster.nodes[0]!
  node.launch()
  await until('both serve', async () => (await node.isSettled()) && (await livenessOf('n1/2', node)) === 'up')
  node.signal('SIGSTOP')
  const puts = Array.from({ length: 40 }, (_, at) =>
    request(kv(node.url, 'b', `k${at}`), { method: 'PUT' }).end('paid'),
  )
  const statuses = puts.map(async (put) => (await once(put, 'response'))[0].resume().statusCode)
  await Promise.all(puts.map((put) => once(put, 'finish')))
  await sleep(1_500)
  node.signal('SIGCONT')
  t.deepEqual(new Set(await Promise.all(statuses)), new Set([503]))
  t.is((await http('PUT', kv(node.url, 'b', 'k0'), { body: 'shipped' })).status, 204)
})
