/** `rotunda usage` and `rotunda compact` on a real member with two processes. */
import { randomBytes } from 'node:crypto'
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import type { UsageJson } from '../../../../src/common/status/cluster-json.js'
import { ProcessCluster } from '../../../support/processes/cluster.js'
import { untilRebalanced } from '../../../support/processes/load.js'
import { rotunda } from '../../../support/processes/run.js'
import { foundInFiles } from '../../../support/processes/stored.js'

test('usage sums up the processes of a member, and compact erases cleared values from their files', async (t) => {
  t.timeout(200_000, 'machines under test may be slow')
  const node = (await ProcessCluster.prepare(t, { nodes: 1 })).nodes[0]!
  const { directory } = node.setup
  const run = (...args: string[]) => rotunda([...args, '--url', node.url])
  node.launch('--cores', '2')
  await node.untilReady()
  await untilRebalanced([node], ['n1', 'n1/2'])
  const values = Array.from({ length: 40 }, () => randomBytes(500))
  for (const [at, body] of values.entries())
    await node.request('PUT', `/v1/kv/${at < 30 ? 'people' : 'a%22,b'}/${at}`, { body })
  t.regex(
    `${(await run('usage')).stdout}`,
    /^people +30 +15\.0 KB +75 %\na",b +10 .*\n\nMEMBER.*\nn1 .*B\n$/m,
  )
  t.regex(
    `${(await node.request('GET', '/metrics')).body}`,
    /^rotunda_bucket_keys\{bucket="a\\",b",atomic="false"/m,
  )

  const created = await node.request('PUT', '/v1/atomic/names/a', {
    body: values[0]!,
    headers: { 'If-None-Match': '*' },
  })
  await node.request('DELETE', '/v1/atomic/names/a', { headers: { 'If-Match': created.headers.etag! } })
  const term = Buffer.from(randomBytes(90).toString('base64url'))
  t.like(await run('index', 'create', 'people', 'email', '--wait'), { code: 0 })
  await node.request('PUT', '/v1/kv/people/indexed', { body: `{"email":"${term}"}` })
  await node.request('POST', '/v1/buckets/people/clear')
  t.is(foundInFiles(directory, [term]), 1)
  t.true(foundInFiles(directory, values) > 30)
  t.like(await run('compact', '--wait'), { code: 0 })
  t.deepEqual([foundInFiles(directory, values.slice(0, 30)), foundInFiles(directory, values)], [0, 10])
  t.is(foundInFiles(directory, [term]), 0)
  t.deepEqual((await node.json<UsageJson>('/v1/cluster/usage')).buckets, [
    { bucket: 'a",b', atomic: false, keys: 10, bytes: 5_000 },
  ])

  mkdirSync(join(directory, 'core-2', 'rows-damaged'))
  const { code, stderr } = await run('compact', 'n1', '--wait')
  t.is(code, 1)
  t.regex(stderr, /n1 has old rows in .*rows-damaged, which was set aside/)
})
