/** Bootstrap, and nodes that lose their disks, with real processes and the usual commands. */
import { rmSync } from 'node:fs'
import { createServer, connect as dial } from 'node:net'
import { join } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import { variant } from '../../../support/full-run.js'
import { onPosix } from '../../../support/on-posix.js'
import { ProcessCluster } from '../../../support/processes/cluster.js'
import { freePorts } from '../../../support/processes/free-ports.js'
import { http, kv } from '../../../support/processes/http.js'
import { rotunda } from '../../../support/processes/run.js'
import { httpToAll } from '../../../support/processes/stored.js'
import { TestNode } from '../../../support/processes/test-node.js'
import { until } from '../../../support/processes/until.js'

interface View {
  readonly clusterId: string
  readonly waitsFor: string | null
  readonly transfers: number
  readonly members: readonly { readonly id: string; readonly name: string; readonly incomplete: boolean }[]
}

const view = (node: TestNode) => node.json<View>('/v1/cluster')

async function put(node: TestNode, key: string, value: string): Promise<number> {
  return (await http('PUT', kv(node.url, 'birth', key), { body: value })).status
}

async function get(node: TestNode, key: string): Promise<string> {
  const { status, body } = await http('GET', kv(node.url, 'birth', key))
  return status === 200 ? body.toString() : `status ${status}`
}

/** The same node with other flags beside the secret; its directory may be wiped. */
function again(t: ExecutionContext, { setup }: TestNode, ...flags: string[]): TestNode {
  const secret = setup.flags.slice(0, 2)
  const node = new TestNode({ ...setup, flags: [...secret, ...flags] })
  t.teardown(() => node.kill())
  return node
}

/** Waits until the node is rebuilt. Until then it does not answer for its rows. */
async function untilFilled(node: TestNode): Promise<void> {
  await until('all are complete', async () => (await view(node)).members.every((one) => !one.incomplete))
}

async function isOne(t: ExecutionContext, nodes: readonly TestNode[]): Promise<void> {
  const views = await Promise.all(nodes.map(view))
  t.is(new Set(views.map(({ clusterId }) => clusterId)).size, 1)
  for (const { members } of views) t.is(members.length, nodes.length)
}

test.serial('one list for all, started one after the other, the first one last', async (t) => {
  const cluster = await ProcessCluster.prepare(t, { byList: true })
  const [n1, n2, n3] = cluster.nodes as [TestNode, TestNode, TestNode]
  const first = `127.0.0.1:${n1.setup.peerPort}`
  n3.launch()
  n2.launch()
  const waits = new RegExp(
    `no cluster has been found yet: it waits for ${first} \\(nothing listens there .*\\)$`,
  )
  await until('n2 waits for n1 alone', async () => {
    const answer = await n2.request('GET', '/health/ready').catch(() => undefined)
    const { reasons = [] } = JSON.parse(answer?.body.toString() ?? '{}') as { reasons?: string[] }
    return answer?.status === 503 && reasons.length === 1 && waits.test(reasons[0]!)
  })
  const refused = await http('PUT', kv(n2.url, 'birth', 'k'), { body: 'v' })
  t.is(refused.status, 503)
  t.true(refused.body.toString().includes(first))
  const status = await rotunda(['status', '--url', n2.url])
  t.regex(status.stdout.toString().trim(), waits)
  await until('its log says so', () =>
    n2.lines.some((line) => line.includes('waiting-to-join') && line.includes(`waits for ${first}`)),
  )
  n1.launch()
  await cluster.untilWhole()
  await isOne(t, cluster.nodes)
  t.is((await view(n1)).waitsFor, null)
  t.is(await put(n2, 'k', 'v'), 204)
  t.is(await get(n3, 'k'), 'v')
})

variant(test.serial)(
  'the first of the list dies as soon as it has begun: nobody begins another one',
  async (t) => {
    const cluster = await ProcessCluster.prepare(t, { byList: true })
    const n1 = cluster.nodes[0]!
    for (const node of cluster.nodes) node.launch()
    await until('n1 has begun', () => n1.lines.some((line) => line.includes('identity-confirmed')))
    await n1.kill()
    n1.launch()
    await cluster.untilWhole()
    await isOne(t, cluster.nodes)
  },
)

test.serial(
  'a node without its disk, started by its list, finds the cluster and is who it was',
  async (t) => {
    const cluster = await ProcessCluster.start(t, { byList: true })
    const [n1, n2, n3] = cluster.nodes as [TestNode, TestNode, TestNode]
    const before = await view(n2)
    t.is((await httpToAll('PUT', kv(n1.url, 'birth', 'k', '?w=all'), { body: 'v' })).status, 204)
    // Two of three lose their disks, so one copy is left.
    for (const node of [n1, n2]) {
      await node.kill()
      rmSync(node.setup.directory, { recursive: true })
    }
    for (const node of [n1, n2]) node.launch()
    await cluster.untilWhole()
    await untilFilled(n3)
    const after = await view(n1)
    t.is(after.clusterId, before.clusterId)
    t.deepEqual(after.members.map(({ id }) => id).sort(), before.members.map(({ id }) => id).sort())
    t.is(await get(n1, 'k'), 'v')
  },
)

variant(test.serial)(
  'in memory: one that ends comes back to the others, and all that end begin anew',
  async (t) => {
    const cluster = await ProcessCluster.start(t, { byList: true, flags: ['--engine', 'memory'] })
    const [n1, n2] = cluster.nodes as [TestNode, TestNode, TestNode]
    const before = await view(n1)
    t.is(await put(n1, 'k', 'v'), 204)
    await n1.kill()
    n1.launch()
    await cluster.untilWhole()
    t.is((await view(n1)).clusterId, before.clusterId)
    t.is(await get(n1, 'k'), 'v')
    for (const node of cluster.nodes) await node.kill()
    for (const node of cluster.nodes) node.launch()
    await cluster.untilWhole()
    await isOne(t, cluster.nodes)
    t.not((await view(n1)).clusterId, before.clusterId)
    t.is(await get(n2, 'k'), 'status 404')
  },
)

variant(test.serial)(
  'a first node that lost its disk, started as on its first day, joins by itself',
  async (t) => {
    const cluster = await ProcessCluster.start(t)
    const [n1, n2] = cluster.nodes as [TestNode, TestNode, TestNode]
    const before = await view(n2)
    t.is(await put(n1, 'k', 'v'), 204)
    await n1.kill()
    rmSync(n1.setup.directory, { recursive: true })
    n1.launch()
    await until('n1 is in the cluster', async () => {
      const found = await view(n1).catch(() => undefined)
      return found?.clusterId === before.clusterId
    })
    await cluster.untilWhole()
    t.deepEqual(
      (await view(n1)).members.map(({ id }) => id).sort(),
      before.members.map(({ id }) => id).sort(),
    )
    t.is(await get(n1, 'k'), 'v')
    await n1.stop()
    n1.launch()
    await cluster.untilWhole()
    t.is((await view(n1)).clusterId, before.clusterId)
  },
)

test.serial(
  'one that has taken a key there ends, says how to join, and says so again; --new-cluster lets it go on',
  async (t) => {
    const cluster = await ProcessCluster.start(t)
    const [n1, n2, n3] = cluster.nodes as [TestNode, TestNode, TestNode]
    // While the others are down, it takes a write that they never see.
    for (const node of cluster.nodes) await node.kill()
    rmSync(n1.setup.directory, { recursive: true })
    n1.launch()
    await n1.untilReady()
    t.is(await put(n1, 'k', 'alone'), 204)
    n2.launch()
    t.deepEqual(await n1.ended(), { code: 1, signal: null })
    const last = n1.lines.findLast((line) => line.startsWith('rotunda: '))!
    t.regex(last, /n2 \(127\.0\.0\.1:\d+\) knows this node as a member of its cluster/)
    t.true(last.includes(`--join 127.0.0.1:${n2.setup.peerPort} `))

    n1.launch()
    t.deepEqual(await n1.ended(), { code: 1, signal: null })
    t.is(
      n1.lines.findLast((line) => line.startsWith('rotunda: ')),
      last,
    )

    const apart = again(t, n1, '--new-cluster')
    apart.launch()
    await apart.untilReady()
    const own = await view(apart)
    await until('n2 has called', () => apart.lines.some((line) => line.includes('"peer-refused"')))
    t.is(await get(apart, 'k'), 'alone')
    await apart.stop()
    const later = again(t, n1)
    later.launch()
    await later.untilReady()
    t.is((await view(later)).clusterId, own.clusterId, 'that it is meant to be so was remembered')
    await later.stop()

    rmSync(n1.setup.directory, { recursive: true })
    n3.launch()
    const joined = again(t, n1, '--join', `127.0.0.1:${n2.setup.peerPort}`)
    joined.launch()
    await joined.untilReady()
    t.is((await view(joined)).clusterId, (await view(n2)).clusterId)
  },
)

variant(onPosix)(
  'two of three that lost their disks and found each other go back to the third',
  async (t) => {
    const cluster = await ProcessCluster.start(t, { flags: ['--engine', 'memory'] })
    const [n1, n2, n3] = cluster.nodes as [TestNode, TestNode, TestNode]
    const before = await view(n3)
    t.is(await put(n3, 'k', 'v'), 204)
    n3.signal('SIGSTOP')
    await Promise.all([n1.kill(), n2.kill()])
    n1.launch()
    n2.launch()
    await until('they are two', async () => (await view(n2).catch(() => undefined))?.members.length === 2)
    t.not((await view(n1)).clusterId, before.clusterId)
    n3.signal('SIGCONT')
    await until(
      'n1 is back',
      async () => (await view(n1).catch(() => undefined))?.clusterId === before.clusterId,
    )
    await cluster.untilWhole()
    await isOne(t, cluster.nodes)
    await untilFilled(n3)
    t.is(await get(n2, 'k'), 'v')
  },
)

test.serial('a balancer’s address finds the cluster, and begins none', async (t) => {
  const cluster = await ProcessCluster.prepare(t)
  const ports = cluster.nodes.map(({ setup }) => setup.peerPort)
  const [port] = (await freePorts(1)) as [number]
  let turn = 0
  const balancer = createServer((socket) => {
    const onward = dial(ports[turn++ % ports.length]!, '127.0.0.1')
    for (const [from, to] of [[socket, onward] as const, [onward, socket] as const]) {
      from.on('error', () => to.destroy())
      from.pipe(to)
    }
  })
  await new Promise<void>((resolve) => balancer.listen(port, '127.0.0.1', resolve))
  t.teardown(() => balancer.close())
  const [n1, n2, n3] = cluster.nodes.map((node) => again(t, node, '--join', `127.0.0.1:${port}`)) as [
    TestNode,
    TestNode,
    TestNode,
  ]
  n2.launch()
  n3.launch()
  await until('both have looked around for a while', () =>
    [n2, n3].every(({ lines }) => lines.filter((line) => line.includes('waiting-to-join')).length > 1),
  )
  t.is((await view(n2)).clusterId, '')
  t.is((await view(n3)).clusterId, '')
  n1.launch('--new-cluster')
  const nodes = [n1, n2, n3]
  await until('all are in one cluster', async () => {
    const views = await Promise.all(nodes.map((node) => view(node).catch(() => undefined)))
    return views.every((one) => one?.members.length === 3)
  })
  await isOne(t, nodes)
})

variant(test.serial)(
  'founders that lost their disks return, and the doctor names the writes that they took meanwhile',
  async (t) => {
    t.timeout(240_000)
    const cluster = await ProcessCluster.prepare(t)
    const list = cluster.nodes.slice(0, 2).map(({ setup }) => `127.0.0.1:${setup.peerPort}`)
    const nodes = cluster.nodes.map((node) =>
      again(t, node, '--join', list.join(), '--cores', '2', '--partitions', '16'),
    )
    const [n1, n2, later] = nodes as [TestNode, TestNode, TestNode]
    const untilWhole = (some: readonly TestNode[]) =>
      until('all processes are members and settled', async () => {
        const answers = await Promise.all(
          some.map((node) => node.request('GET', '/health/settled').catch(() => undefined)),
        )
        if (answers.some((answer) => answer?.status !== 200)) return false
        const views = await Promise.all(some.map((node) => view(node).catch(() => undefined)))
        return views.every((one) => one?.members.length === 2 * some.length && one.transfers === 0)
      })
    for (const node of nodes) node.launch()
    await untilWhole(nodes)
    t.is((await http('PUT', kv(n1.url, 'birth', 'old', '?w=all'), { body: 'o' })).status, 204)

    await Promise.all(nodes.map((node) => node.stop()))
    for (const node of [n1, n2]) {
      rmSync(node.setup.directory, { recursive: true })
      node.launch()
    }
    await untilWhole([n1, n2])
    t.is(await put(n1, 'new', 'n'), 204)
    later.launch()
    await untilWhole(nodes)
    t.deepEqual([await get(n1, 'old'), await get(n1, 'new')], ['o', 'status 404'])

    const named = async () => {
      const { stdout } = await rotunda(['doctor', '--json', '--url', later.url])
      return Array.from(`${stdout}`.matchAll(/rotunda backup --data (.+?) OUT/g), ([, path]) =>
        JSON.parse(`"${path}"`),
      )
    }
    const directories = await named()
    t.is(directories.length, 2)
    for (const [index, directory] of directories.entries()) {
      const backup = join(cluster.directory, `backup-${index}`)
      t.like(await rotunda(['backup', '--data', directory, backup]), { code: 0 })
      t.like(await rotunda(['restore', backup, '--allow-reaped', '--url', later.url]), { code: 0 })
      rmSync(directory, { recursive: true })
    }
    t.is(await get(later, 'new'), 'n')
    t.deepEqual(await named(), [])
  },
)

test.serial('a node whose advertised address cannot be dialled waits, and is not recorded', async (t) => {
  const [n1, n2] = (await ProcessCluster.prepare(t, { nodes: 2 })).nodes as [TestNode, TestNode]
  const [unused] = await freePorts(1)
  n1.launch()
  n2.launch('--peer-advertise', `127.0.0.1:${unused}`)
  const said = `The members cannot dial n2 at 127.0.0.1:${unused}: nothing listens there`
  await until('n2 says why it waits', () => n2.lines.some((line) => line.includes(said)))
  t.is((await view(n1)).members.length, 1)
  await n2.stop()
  n2.launch()
  await n2.untilReady()
  await isOne(t, [n1, n2])
})
