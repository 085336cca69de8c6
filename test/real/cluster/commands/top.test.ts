/** `rotunda top` on a real member with two processes. */
import { join } from 'node:path'
import test from 'ava'
import { connect } from '../../../../src/client/node.js'
import type { ActivityJson } from '../../../../src/common/status/activity-json.js'
import { ProcessCluster } from '../../../support/processes/cluster.js'
import { untilRebalanced } from '../../../support/processes/load.js'
import { rotunda } from '../../../support/processes/run.js'

test('top adds up both transports and all processes, and names stay text', async (t) => {
  t.timeout(200_000, 'machines under test may be slow')
  const { nodes, directory } = await ProcessCluster.prepare(t, {
    nodes: 1,
    flags: ['--engine', 'memory', '--cores', '2', '--require-auth=false'],
  })
  const node = nodes[0]!
  node.launch()
  await node.untilReady()
  await untilRebalanced([node], ['n1', 'n1/2'])
  const run = (...args: string[]) => rotunda([...args, '--url', node.url])
  const tokens = (...args: string[]) => run('token', ...args, '--secret-file', join(directory, 'secret'))
  const token = `${(await tokens('create', 'shop', '--scope', 'admin:b')).stdout}`.trim()
  const db = await connect(node.url, { token })
  t.teardown(() => db.close())
  const bucket = db.documents<{ text?: string; n?: number }>('b\x1b[2J')
  for (let at = 0; at < 20; at++) await bucket.set(`k${at}`, {})
  await bucket.change('secret\x1b[2J', { set: { text: 'x'.repeat(10_000) } })
  const headers = { authorization: `Bearer ${token}` }
  const path = '/v1/kv/b%1B%5B2J'
  for (let at = 0; at < 9; at++) await node.request('GET', `${path}/secret%1B%5B2J`, { headers })
  await node.request('GET', path, { headers })
  await db.atomic('b').increment('hits')
  const watch = bucket.watch({ key: 'k0' })[Symbol.asyncIterator]()
  await watch.next()
  t.is((await node.request('GET', '/v1/cluster/activity', { headers })).status, 403)

  const { callers, keys, problems } = JSON.parse(`${(await run('top', '--json')).stdout}`) as ActivityJson
  t.deepEqual(problems, [])
  t.like(callers, [{ token: 'shop', address: '127.0.0.1', refused: 1, watches: 1 }])
  // A client repeats calls that are late.
  t.true(callers[0]!.requests >= 34 && callers[0]!.rows >= 53 && callers[0]!.connections > 0)
  t.true(keys[0]!.key === 'secret\x1b[2J' && keys[0]!.bytes > 90_000)
  t.like(
    keys.find(({ atomic }) => atomic),
    { bucket: 'b', key: 'hits', requests: 1 },
  )
  t.regex(`${(await run('top')).stdout}`, /token shop from 127\.0\.0\.1\n.* KB +b\?\[2J +secret\?\[2J\n/s)
  const metrics = `${(await node.request('GET', '/metrics', { headers })).body}`
  t.true(metrics.includes('rotunda_bucket_keys{bucket="b\ufffd[2J",bucket64="YhtbMko"'))
  t.false(metrics.includes('\x1b'))
  await watch.return?.()
  const file = join(directory, 'root')
  await tokens('create', 'root', '--scope', 'admin', '--out', file)
  t.regex(
    (await run('token', 'revoke', 'shpo', '--token-file', file)).stderr,
    /list the tokens with "rotunda token list"/,
  )
})
