/** A node on loopback that has a cluster, and has not heard whether that has tokens. */
import test from 'ava'
import { startNode } from '../../../src/embedded/start-node.js'
import { TokenService } from '../../../src/node/3-cluster/tokens/tokens.js'
import { rotunda } from '../../support/processes/run.js'
import { until } from '../../support/processes/until.js'

test('a node that has not heard the tokens shows why it waits, and nothing of its cluster', async (t) => {
  let hasHeard = false
  Object.defineProperty(TokenService.prototype, 'hasHeard', { get: () => hasHeard })
  const addresses = { listen: '127.0.0.1:0', peerListen: '127.0.0.1:0' }
  const node = await startNode({ name: 'hidden', engine: 'memory', partitions: 8, ...addresses })
  t.teardown(() => node.stop())
  const text = async (path: string) => (await fetch(`${node.url}${path}`)).text()
  const why = /no member has told it whether the cluster has API tokens/
  await until('it says why', async () => why.test(await text('/health/ready')))
  for (const path of ['/v1/cluster', '/v1/cluster/ring', '/v1/cluster/usage', '/v1/cluster/activity'])
    t.notRegex(await text(path), new RegExp(`hidden|${node.peerAddress}`), path)
  const { stdout, stderr } = await rotunda(['status', '--url', node.url])
  t.regex(`${stdout}${stderr}`.replace(/\s+/g, ' '), why)
  hasHeard = true
  await until('it shows its members', async () => (await text('/v1/cluster')).includes(node.peerAddress))
})
