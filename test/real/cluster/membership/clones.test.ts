/** Copies of members, halves that removed each other, and lists that lead to two clusters, with real processes. */
import { cpSync, readdirSync, renameSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import { variant } from '../../../support/full-run.js'
import { onPosix } from '../../../support/on-posix.js'
import { ProcessCluster } from '../../../support/processes/cluster.js'
import { freePorts } from '../../../support/processes/free-ports.js'
import { rotunda } from '../../../support/processes/run.js'
import { httpToAll } from '../../../support/processes/stored.js'
import { TestNode } from '../../../support/processes/test-node.js'
import { until } from '../../../support/processes/until.js'

type Three = [TestNode, TestNode, TestNode]

async function run(...args: string[]) {
  const { code, stdout, stderr } = await rotunda(args)
  return { code, said: `${stdout}${stderr}` }
}

/** A node with the secret of `like`, on ports and a directory of its own. */
async function beside(t: ExecutionContext, like: TestNode, name: string, folder: string): Promise<TestNode> {
  const [port, peerPort] = (await freePorts(2)) as [number, number]
  const directory = join(like.setup.directory, '..', folder)
  const node = new TestNode({ name, port, peerPort, directory, flags: like.setup.flags.slice(0, 2) })
  t.teardown(() => node.kill())
  return node
}

async function copyOf(t: ExecutionContext, node: TestNode): Promise<TestNode> {
  const copy = await beside(t, node, node.setup.name, `${node.setup.name}-copy`)
  node.signal('SIGSTOP')
  cpSync(node.setup.directory, copy.setup.directory, {
    recursive: true,
    filter: (path) => !path.endsWith('reserve'),
  })
  return copy
}

const put = async (node: TestNode, key: string) =>
  (await node.request('PUT', `/v1/kv/b/${key}`, { body: key })).status
const get = async (node: TestNode, key: string) => `${(await node.request('GET', `/v1/kv/b/${key}`)).body}`
const addressOf = ({ setup }: TestNode) => `127.0.0.1:${setup.peerPort}`

onPosix('snapshots that are started beside their originals end, stay ended, and can be read', async (t) => {
  const cluster = await ProcessCluster.start(t)
  const [n1] = cluster.nodes as Three
  // A quorum need not include n1, whose snapshot is read below.
  t.is((await httpToAll('PUT', `${n1.url}/v1/kv/b/before?w=all`, { body: 'before' })).status, 204)
  const copies: TestNode[] = []
  for (const node of cluster.nodes) {
    copies.push(await copyOf(t, node))
    node.signal('SIGCONT')
  }
  await cluster.untilWhole()
  t.is(await put(n1, 'after'), 204)
  for (const copy of copies) copy.launch('--join', copies.map(addressOf).join())
  for (const copy of copies) {
    t.is((await copy.ended()).code, 1)
    t.regex(
      copy.lines.join('\n'),
      /^rotunda: Another process runs as n\d, so this node serves nothing.* a copy/m,
    )
  }
  for (const node of cluster.nodes) {
    t.is(await get(node, 'after'), 'after')
    t.false(readdirSync(node.setup.directory).some((name) => /^(set-aside|clone)/.test(name)))
  }
  t.regex((await run('doctor', '--url', n1.url)).said, /^soon +A second process of n2 was started at 127/m)
  // A copy ends on the word of one member, perhaps before the other has refused it.
  let refusals = 0
  for (const node of cluster.nodes) refusals += await node.metric('clones_refused')
  t.true(refusals >= 3 && refusals <= 6, `${refusals} refusals`)

  const [copy] = copies as Three
  await n1.stop()
  copy.launch()
  t.is((await copy.ended()).code, 1, 'it does not take the place of its stopped original')
  t.regex(copy.lines.join('\n'), /An earlier start found: Another process runs as n1/)
  t.regex(
    (await run('backup', '--data', copy.setup.directory, join(cluster.directory, 'out'))).said,
    /^1 key,/,
  )
})

variant(onPosix)('a frozen member that a copy has replaced ends when it wakes', async (t) => {
  const cluster = await ProcessCluster.start(t)
  const [n1, n2, n3] = cluster.nodes as Three
  const successor = await copyOf(t, n3)
  successor.launch()
  for (const node of [n1, n2])
    await until('the successor is known', async () => {
      const { members } = await node.json<{ members: { peerAddress: string }[] }>('/v1/cluster')
      return members.some(({ peerAddress }) => peerAddress === addressOf(successor))
    })
  // A member that has only heard of the successor may still take the original back. Then the successor ends.
  await until('both members have admitted the successor', async () => {
    const { members } = await successor.json<{ members: { liveness: string }[] }>('/v1/cluster')
    return members.filter(({ liveness }) => liveness === 'up').length === 2
  })
  n3.signal('SIGCONT')
  t.is((await n3.ended()).code, 1)
  t.is(await put(successor, 'k'), 204)
})

test.serial('halves that have removed each other both go on, report it, and can be merged', async (t) => {
  const cluster = await ProcessCluster.start(t)
  const [n1, n2, n3] = cluster.nodes as Three
  const remove = (node: TestNode, name: string) =>
    until(
      `${name} is removed`,
      async () => (await run('remove', name, '--force', '--url', node.url)).code === 0,
    )
  await Promise.all([n1.stop(), n2.stop()])
  for (const name of ['n1', 'n2']) await remove(n3, name)
  await until('n3 takes a write', async () => (await put(n3, 'minority')) === 204)
  await n3.stop()
  for (const node of [n1, n2]) node.launch()
  await Promise.all([n1.untilReady(), n2.untilReady()])
  await remove(n1, 'n3')
  t.is(await put(n1, 'majority'), 204)
  n3.launch()
  for (const [{ url }, text] of [
    [
      n1,
      /^now +Two clusters have one id.*This one has n1, n2 with about 1 key\. The other.* has n3 with about 1 key/,
    ],
    [n3, /^now +Two clusters have one id.*This one has n3 .*The other.* has n1, n2/],
  ] as const)
    await until('the doctor names both', async () => text.test((await run('doctor', '--url', url)).said))
  t.is(await n3.metric('cluster_split'), 1)

  const newcomer = await beside(t, n1, 'n4', 'n4')
  newcomer.launch('--join', [n1, n3].map(addressOf).join())
  await until('a new node names both', () =>
    newcomer.lines.some((line) => /side of n1, n2.*side of n3/.test(line)),
  )
  await newcomer.stop()

  await n2.stop()
  n2.launch()
  await n2.untilReady()
  const out = join(cluster.directory, 'out')
  t.like(await run('backup', out, '--url', n3.url), { code: 0 })
  t.like(await run('restore', out, '--url', n1.url), { code: 0 })
  t.deepEqual([await get(n2, 'minority'), await get(n2, 'majority')], ['minority', 'majority'])
  t.true(cluster.nodes.every((node) => node.isRunning))
})

test.serial('a new node whose list leads to two clusters joins neither, and names both', async (t) => {
  const cluster = await ProcessCluster.start(t, { nodes: 1, flags: ['--engine', 'memory'] })
  const [production] = cluster.nodes as Three
  const [staging, newcomer] = [
    await beside(t, production, 'm1', 'm1'),
    await beside(t, production, 'n2', 'n2'),
  ]
  staging.launch('--engine', 'memory')
  await staging.untilReady()
  newcomer.launch('--join', [staging, production].map(addressOf).join())
  await until('it says why it waits', () =>
    newcomer.lines.some((line) => line.includes('leads to 2 clusters')),
  )
  const { waitsFor } = await newcomer.json<{ waitsFor: string }>('/v1/cluster')
  for (const node of [production, staging]) {
    const { clusterId, members } = await node.json<{ clusterId: string; members: unknown[] }>('/v1/cluster')
    t.true(waitsFor.includes(`cluster ${clusterId} (${node.setup.name} at ${addressOf(node)})`))
    t.is(members.length, 1)
  }
})

variant(onPosix)(
  'a snapshot of a single node with two cores that has served alone rolls no counter back',
  async (t) => {
    const cluster = await ProcessCluster.prepare(t, { flags: ['--partitions', '8'] })
    const [n1, n2, n3] = cluster.nodes as Three
    const keys = [...'abcdefgh']
    const countUp = async (node: TestNode) => {
      const counts: string[] = []
      for (const key of keys)
        await until(`${node.setup.name} counts ${key}`, async () => {
          const { status, body } = await node.request('POST', `/v1/atomic/b/${key}?increment=1`)
          return status === 200 && counts.push(`${body}`) > 0
        })
      return counts.map(Number)
    }
    const startAlone = async () => {
      n1.launch('--cores', '2')
      await n1.untilSettled()
      await countUp(n1)
    }
    await startAlone()
    await n1.stop()
    const snapshot = join(cluster.directory, 'snapshot')
    cpSync(n1.setup.directory, snapshot, { recursive: true, filter: (path) => !path.endsWith('reserve') })
    for (const node of cluster.nodes) node.launch()
    await cluster.untilWhole()
    for (const node of cluster.nodes) await node.untilSettled()
    for (const _ of [2, 3, 4]) await countUp(n2)
    const before = await countUp(n2)

    await n1.stop()
    rmSync(n1.setup.directory, { recursive: true })
    renameSync(snapshot, n1.setup.directory)
    for (const node of [n2, n3]) node.signal('SIGSTOP')
    await startAlone()
    for (const node of [n2, n3]) node.signal('SIGCONT')
    const isSetAside = (folder: string) =>
      readdirSync(join(n1.setup.directory, folder)).some((name) => name.startsWith('set-aside'))
    await until('both processes are set aside', () => ['.', 'core-2'].every(isSetAside))
    await until('n1 is back', () => n1.passes('/health/settled'))
    const after = await countUp(n1)
    t.true(
      after.every((count, at) => count > before[at]!),
      `${before} and then ${after}`,
    )
    const { said } = await run('doctor', '--url', n2.url)
    t.regex(said, /n1 ran alone on a snapshot.*\n.*#a-snapshot-of-a-single-node/)
    t.notRegex(said, /every copy|allow-reaped/)
  },
)
