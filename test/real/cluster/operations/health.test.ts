/** The doctor on real nodes that answer probes and are not well: a crash loop, failing requests, lost partitions. */
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import { variant } from '../../../support/full-run.js'
import { BUILD_VARIABLE } from '../../../support/processes/builds.js'
import { ProcessCluster } from '../../../support/processes/cluster.js'
import { http, kv } from '../../../support/processes/http.js'
import { rotunda } from '../../../support/processes/run.js'
import { TestNode } from '../../../support/processes/test-node.js'
import { until } from '../../../support/processes/until.js'

async function run({ url }: TestNode, ...args: readonly string[]) {
  const { code, stdout, stderr } = await rotunda([...args, '--url', url])
  return { code, said: stdout.toString(), stderr }
}

test('a member that keeps starting is named by itself, and by others while it is down', async (t) => {
  const cluster = await ProcessCluster.start(t, { nodes: 2 })
  const [n1, n2] = cluster.nodes as [TestNode, TestNode]
  const restart = async (how: 'stop' | 'kill', starts: number) => {
    await n2[how]()
    n2.launch()
    await n2.untilReady()
    await until(
      'n1 has counted it',
      async () => (await n1.metric('member_restarts{member="n2"}').catch(() => 0)) === starts,
    )
  }
  await restart('stop', 1)
  t.is(await n1.metric('member_crashes{member="n2"}'), 0)
  for (const starts of [2, 3, 4]) await restart('kill', starts)
  t.is(await n2.metric('member_crashes{member="n2"}'), 3)
  await n2.kill()
  const { code, said } = await run(n1, 'doctor')
  t.regex(said, /^now +n2 keeps restarting: 4 times in the last hour, 3 of them after a crash or kill/m)
  t.is(code, 1)
})

test('a member that gets probes but no values is urgent, and so are the writes that fail for it', async (t) => {
  const cluster = await ProcessCluster.prepare(t, { nodes: 2 })
  const [n1, { setup }] = cluster.nodes as [TestNode, TestNode]
  const planter = new URL('../../../support/processes/plant-build.js', import.meta.url).href
  const env = { NODE_OPTIONS: `--import=${planter}`, [BUILD_VARIABLE]: 'small-frames' }
  const n2 = new TestNode({ ...setup, env })
  t.teardown(() => n2.kill())
  for (const node of [n1, n2]) {
    node.launch()
    await node.untilReady()
  }
  const findings = [
    /^now +n2 answers probes, but not requests: \d+ of the last \d+ from n1 got no answer/m,
    /^now +\d+ of \d+ writes at n1 failed in the last minute: \d+ timed out \(TIMEOUT\)/m,
  ]
  let writes = 0
  let doctor = { code: 0 as number | null, said: '' }
  // n1 counts anew whenever it suspects n2, so the writes go on until the doctor has seen it.
  const isFound = async () => {
    await http('PUT', kv(n1.url, 'b', `k${writes++}`, '?timeout=500'), { body: 'x'.repeat(30_000) })
    const isUnresponsive = (await n1.metric('member_unresponsive{member="n2"}').catch(() => 0)) === 1
    if (!isUnresponsive || !(await n2.isReady())) return false
    doctor = await run(n2, 'doctor')
    return findings.every((finding) => finding.test(doctor.said))
  }
  await until('n2 is ready, and is found unresponsive', isFound, 120_000).catch((error) => t.log(error))
  for (const finding of findings) t.regex(doctor.said, finding)
  t.is(doctor.code, 1)
})

test('a removal that loses partitions says so, and every member repeats it until it is acknowledged', async (t) => {
  const cluster = await ProcessCluster.start(t, { flags: ['--n', '1'] })
  const [n1, n2, n3] = cluster.nodes as [TestNode, TestNode, TestNode]
  const keys = Array.from({ length: 40 }, (_, index) => `k${index}`)
  const missing = async () => {
    const replies = await Promise.all(keys.map((key) => http('GET', kv(n1.url, 'b', key))))
    return replies.filter(({ status }) => status !== 200).length
  }
  for (const key of keys) await http('PUT', kv(n1.url, 'b', key), { body: key })
  const backup = join(cluster.directory, 'backup')
  t.is((await run(n1, 'backup', backup)).code, 0)
  t.regex(
    (await run(n1, 'remove', 'n3')).stderr,
    /n3 is alive: "rotunda leave n3" keeps its keys\. Nothing was changed\.\n$/,
  )
  // n2 misses the removal.
  await Promise.all([n2.stop(), n3.kill()])
  await until('n1 is alone', async () => (await n1.metric('peers_connected')) === 0)
  for (const change of [
    ['remove', 'n3'],
    ['replace', 'n3', 'n4'],
  ]) {
    const { code, stderr } = await run(n1, ...change, '--force')
    t.is(code, 1)
    t.regex(stderr, /n3 has the last copy of 8\d of 256 partitions \(about 3\d % .* --lose-data\n$/)
  }
  t.regex((await run(n1, 'remove', 'n3', '--lose-data')).stderr, /: rotunda remove n3 --force --lose-data\n$/)
  const overHttp = await n1.request('POST', '/v1/cluster/remove', { body: '{"member":"n3","force":true}' })
  t.like(JSON.parse(`${overHttp.body}`).error, { code: 'QUORUM_UNMET', reason: 'last-copy' })
  const removal = await run(n1, 'remove', 'n3', '--force', '--lose-data')
  t.is(removal.code, 0)
  t.regex(removal.said, /^n3 is removed permanently\..*\nData is lost: .* rotunda restore /)

  const lost = (node: TestNode) => node.metric('lost_partitions')
  n2.launch()
  await n2.untilReady()
  await until('all has moved', async () => (await n1.metric('partitions_moving')) === 0)
  await until('n2 has heard', async () => (await lost(n2)) === (await lost(n1)))
  t.true((await missing()) > 0)
  await Promise.all([n1.stop(), n2.stop()])
  n2.launch()
  await until('n2 knows it from its disk', async () => (await lost(n2).catch(() => 0)) > 80)
  n1.launch()
  await Promise.all([n1.untilReady(), n2.untilReady()])
  t.regex((await run(n2, 'doctor')).said, /^now +Data is lost: the removal of n3 left 8\d of 256 partitions/m)

  t.is((await run(n1, 'restore', backup, '--allow-reaped')).code, 0)
  t.is(await missing(), 0)
  const wrong = await n2.request('POST', '/v1/cluster/acknowledge-loss', { body: '{"member":"n1"}' })
  t.is(wrong.status, 404)
  t.is((await run(n2, 'acknowledge-loss', 'n3')).code, 0)
  await until('n1 has heard', async () => (await lost(n1)) === 0)
  await until('all is well', async () => (await run(n1, 'doctor')).said.startsWith('All is well'))
})

variant(test)('three of five nodes come back empty, and the cluster says what is lost', async (t) => {
  const cluster = await ProcessCluster.start(t, { nodes: 5 })
  const [n1, n2] = cluster.nodes as [TestNode, TestNode]
  const emptied = cluster.nodes.slice(2)
  const keys = Array.from({ length: 100 }, (_, number) => kv(n1.url, 'b', `k${number}`))
  for (const url of keys) await http('PUT', `${url}?w=all`, { body: 'v' })
  await Promise.all(emptied.map((node) => node.kill()))
  for (const node of emptied) {
    rmSync(node.setup.directory, { recursive: true })
    node.launch()
  }
  const all = (is: (lost: number) => boolean) => async () =>
    (await Promise.all(cluster.nodes.map((node) => node.metric('lost_partitions').catch(() => -1)))).every(is)
  await until(
    'all report the loss',
    all((lost) => lost > 0),
  )
  await Promise.all(emptied.map((node) => node.untilSettled()))
  const { partitions, members } = await n1.json<{ partitions: number[][]; members: { name: string }[] }>(
    '/v1/cluster/ring',
  )
  const lost = partitions.filter((owners) => owners.every((index) => members[index]!.name > 'n2')).length
  await until(
    'all report exactly the partitions of these three',
    all((reported) => reported === lost),
  )
  const statuses = await Promise.all(keys.map(async (url) => (await http('HEAD', url)).status))
  t.deepEqual([...new Set(statuses)].sort(), [200, 404])

  const text = new RegExp(
    `Data is lost: the loss of the data of n3, n4 and n5 left ${lost} of 256 partitions`,
  )
  t.regex((await run(n2, 'status')).said, text)
  const { code, said } = await run(n1, 'doctor')
  t.is(code, 1)
  t.regex(said, text)
  t.regex(said, /rotunda acknowledge-loss n3/)
  t.true(n1.lines.some((line) => line.includes('partitions-lost')))
  t.is((await run(n2, 'acknowledge-loss', 'n5')).code, 0)
  await until(
    'all have heard',
    all((reported) => reported === 0),
  )
})
