/** `rotunda pace` and the progress of a refill, on real nodes. */
import { randomBytes } from 'node:crypto'
import { rmSync } from 'node:fs'
import test from 'ava'
import type { ClusterJson } from '../../../../src/common/status/cluster-json.js'
import { ProcessCluster } from '../../../support/processes/cluster.js'
import { untilRebalanced } from '../../../support/processes/load.js'
import { rotunda } from '../../../support/processes/run.js'
import type { TestNode } from '../../../support/processes/test-node.js'
import { until } from '../../../support/processes/until.js'

async function run({ url }: TestNode, ...args: readonly string[]) {
  const { code, stdout, stderr } = await rotunda([...args, '--url', url])
  return { code, said: stdout.toString(), stderr }
}

test.serial('a pace is set for every process, is audited, and outlives a restart', async (t) => {
  t.timeout(200_000, 'machines under test may be slow')
  const cluster = await ProcessCluster.start(t, { nodes: 2 })
  const [n1, n2] = cluster.nodes as [TestNode, TestNode]
  await n2.stop()
  n2.launch('--cores', '2', '--transfer-rate', '20MB')
  await untilRebalanced([n1, n2], ['n1', 'n2', 'n2/2'])
  const shown = (await run(n1, 'pace')).said
  t.regex(shown, /^The pace is normal\./)
  t.regex(shown, /^n1 +normal +100% +nothing\nn2 +normal +100% +--transfer-rate, 20\.0 MB\/s$/m)

  t.is((await run(n1, 'pace', 'gentle')).code, 0)
  t.regex(
    (await run(n1, 'pace', 'urgent', '--for', '2h')).said,
    /^The pace is now urgent until .* UTC, then gentle\./,
  )
  t.regex((await run(n2, 'status')).said, /^Data moves at the pace urgent until/m)
  await until('both processes follow', async () => {
    const metrics = (await n2.request('GET', '/metrics')).body.toString()
    return metrics.match(/^rotunda_pace\{pace="urgent".*\} 1$/gm)?.length === 2
  })
  t.true(n1.lines.some((line) => /POST \/v1\/cluster\/pace.*"pace":"urgent","forSeconds":7200/.test(line)))

  await Promise.all([n1.stop(), n2.stop()])
  n1.launch()
  await until(
    'n1 has the pace alone',
    async () => (await n1.metric('pace{pace="urgent"}').catch(() => 0)) === 1,
  )
  t.like(JSON.parse((await run(n1, 'pace', '--json')).said), {
    pace: 'urgent',
    afterwards: 'gentle',
    members: [{ name: 'n1' }, { name: 'n2', pace: null, unknown: 'down' }],
  })

  await until(
    'n1 serves',
    async () => (await n1.request('POST', '/v1/cluster/pace', { body: '{}' })).status !== 503,
  )
  for (const body of [{}, { pace: 'fast' }, { pace: 'urgent', forSeconds: 0 }, { pace: 'urgent', for: 5 }])
    t.is((await n1.request('POST', '/v1/cluster/pace', { body: JSON.stringify(body) })).status, 400)
  for (const args of [['fast'], ['--for', '2h'], ['urgent', '--for', '2'], ['urgent', '--for', '1y']])
    t.is((await run(n1, 'pace', ...args)).code, 2, args.join(' '))
})

test.serial('status and the doctor at another node show how far a refill has come', async (t) => {
  t.timeout(200_000, 'machines under test may be slow')
  const cluster = await ProcessCluster.start(t, {
    nodes: 2,
    byList: true,
    flags: ['--transfer-rate', '32KiB'],
  })
  const [n1, n2] = cluster.nodes as [TestNode, TestNode]
  for (let key = 0; key < 200; key++)
    await n1.request('PUT', `/v1/kv/a/${key}?w=all`, { body: randomBytes(16_000) })
  await n2.stop()
  rmSync(n2.setup.directory, { recursive: true })
  n2.launch()
  await until('n1 knows the time left', async () => {
    const { members } = await n1.json<ClusterJson>('/v1/cluster')
    return members.some(({ refill }) => refill?.secondsLeft != null && refill.bytesPerSecond > 0)
  })
  const progress = String.raw`\d+% done, [\d.]+ KB/s, about \d+ (s|min) left`
  t.regex((await run(n1, 'status')).said, new RegExp(`^n2 is being refilled: ${progress}$`, 'm'))
  t.regex((await run(n1, 'doctor')).said, new RegExp(`n2 lost rows, and is being refilled .*: ${progress}`))
})
