/** `/health/settled` and `rotunda ok-to-stop` on real nodes. test/real/cluster/operations/chart.test.ts swaps machines by them. */
import { randomBytes } from 'node:crypto'
import { rmSync } from 'node:fs'
import test from 'ava'
import { variant } from '../../../support/full-run.js'
import { onPosix } from '../../../support/on-posix.js'
import { ProcessCluster } from '../../../support/processes/cluster.js'
import { rotunda } from '../../../support/processes/run.js'
import type { TestNode } from '../../../support/processes/test-node.js'
import { until } from '../../../support/processes/until.js'

async function okToStop({ url }: TestNode, ...args: string[]): Promise<[number | null, string]> {
  const { code, stdout, stderr } = await rotunda(['ok-to-stop', ...args, '--url', url], {
    env: { ROTUNDA_ZONE: 'default' },
  })
  return [code, `${stdout}${stderr}`]
}

async function asked(node: TestNode, query: string): Promise<number> {
  return (await node.request('GET', `/v1/cluster/ok-to-stop?${query}`)).status
}

onPosix('no member may go while another is down, draining, or empty in one of its processes', async (t) => {
  const flags = ['--transfer-rate', '1MiB', '--partitions', '16']
  const { nodes } = await ProcessCluster.prepare(t, { flags, byList: true })
  const [n1, n2, n3] = nodes as [TestNode, TestNode, TestNode]
  n1.launch()
  await until('n1 listens', async () => (await asked(n1, 'member=n2').catch(() => 0)) === 409)
  t.false(await n1.isSettled())
  n2.launch('--drain', '60')
  n3.launch('--cores', '2')
  await until('n3 has two processes', async () => {
    const { members, transfers } = await n1.json<{ members: unknown[]; transfers: number }>('/v1/cluster')
    return members.length === 4 && transfers === 0
  })
  for (const node of nodes) await node.untilSettled()
  const keys = Array.from({ length: 60 }, (_, index) => `/v1/kv/b/k${index}`)
  for (const key of keys) await n1.request('PUT', `${key}?w=all`, { body: randomBytes(60_000) })

  t.like(await okToStop(n1, 'n1', '--wait'), [0])
  t.is(await asked(n1, 'member=n1&member=n3'), 409)
  t.deepEqual(
    [await asked(n1, 'member=n9'), await asked(n1, ''), await asked(n1, 'member=')],
    [404, 400, 400],
  )
  t.like(await okToStop(n1), [2])
  const [code, text] = await okToStop(n1, '--zone', 'default', '--wait')
  t.is(code, 1)
  t.regex(text, /without n1, n2 and n3, 16 of 16 partitions .* stop fewer at a time/)

  await n3.stop()
  t.regex((await okToStop(n1, 'n2')).join(), /^1,.*n3 is down/)
  t.is(await asked(n1, 'member=n3'), 200)
  // Its first process is complete, and gossip still says the same of the second.
  rmSync(`${n3.setup.directory}/core-2`, { recursive: true })
  n3.launch('--cores', '2')
  const waiting = okToStop(n1, 'n2', '--wait')
  const isRefilled = () => n3.lines.some((line) => line.includes('rebuild-complete'))
  let wasReady = false
  await until('n3/2 is refilled', async () => {
    const [isReady, isSettled, status] = [
      await n3.isReady(),
      await n3.isSettled(),
      await asked(n1, 'member=n2'),
    ]
    if (isRefilled()) return true
    wasReady ||= isReady
    if (isSettled || status !== 409) t.fail(`too early: settled ${isSettled}, ok-to-stop ${status}`)
    return false
  })
  t.true(wasReady)
  t.regex((await waiting).join(), /^0,Waiting: .*Ok to stop n2/s)
  await n3.untilSettled()

  n2.signal('SIGTERM')
  await until('n2 drains', async () => !(await n2.isSettled()))
  t.regex((await okToStop(n3, 'n1')).join(), /^1,.*n2 is not ready: the node is stopping/)
})

test('a node that restarts is settled once it has the writes that it missed', async (t) => {
  const { nodes } = await ProcessCluster.start(t, { nodes: 2, byList: true })
  const [n1, n2] = nodes as [TestNode, TestNode]
  t.regex((await okToStop(n1, 'n2', '--wait')).join(), /^1,.*with N = 2 a majority needs every owner/)
  await n2.stop()
  const keys = Array.from({ length: 200 }, (_, index) => `/v1/kv/b/k${index}`)
  await Promise.all(keys.map((key) => n1.request('PUT', `${key}?w=1`, { body: 'only on n1' })))
  await until('n1 has the hints', async () => (await n1.json('/v1/cluster')).pendingHints === keys.length)
  n2.launch()
  await n2.untilSettled()
  await n1.kill()
  const found = await Promise.all(keys.map((key) => n2.request('GET', `${key}?r=1`)))
  t.is(found.filter(({ status }) => status === 200).length, keys.length)
})

variant(onPosix)('the steps for a site that is gone for good leave the other site in service', async (t) => {
  const flags = ['--n', '4', '--partitions', '16']
  const { nodes } = await ProcessCluster.prepare(t, { nodes: 6, flags, byList: true })
  const [east, west] = [nodes.slice(0, 3), nodes.slice(3)]
  const [n1] = nodes as [TestNode]
  const run = (...args: string[]) => rotunda([...args, '--url', n1.url])
  const passing = async (path: string) =>
    (await Promise.all(east.map((node) => node.passes(path)))).filter(Boolean).length
  for (const node of nodes) node.launch('--zone', east.includes(node) ? 'east' : 'west')
  await until('all have joined', async () => {
    const view = await n1
      .json<{ members: unknown[]; transfers: number }>('/v1/cluster')
      .catch(() => undefined)
    return view?.members.length === 6 && view.transfers === 0
  })
  await n1.request('PUT', '/v1/buckets/all', { body: '{"w":"all","sloppy":false}' })
  t.regex((await okToStop(n1, 'n2', '--wait')).join(), /^1,.*w=all with sloppy=false of the bucket "all"/s)
  t.like(await okToStop(n1, 'n2', '--majority-only', '--wait'), [0])
  const keys = Array.from({ length: 20 }, (_, index) => `/v1/kv/b/k${index}`)
  for (const key of keys) await n1.request('PUT', `${key}?w=all`, { body: key })

  await Promise.all(west.map((node) => node.kill()))
  // It holds the move up.
  east[2]!.signal('SIGSTOP')
  await until('they are removed', async () => (await run('remove', 'n4,n5,n6', '--force')).code === 0)
  t.regex((await run('leave', 'n2')).stderr, /still moving .* With --wait/)
  t.is(await asked(n1, 'member=n2&timeout=100'), 409)
  t.false(await n1.isSettled())
  const lowered = run('ring', 'copies', '3', '--wait')
  east[2]!.signal('SIGCONT')
  t.like(await lowered, { code: 0 })
  await until('all are settled', async () => (await passing('/health/settled')) === 3)
  // The member that was frozen may count as sick for half a minute.
  await until('all pods are ready', async () => (await passing('/health/settled?probe=readiness')) === 3)
  for (const key of keys) t.is(`${(await n1.request('GET', `${key}?r=all`)).body}`, key)
})
