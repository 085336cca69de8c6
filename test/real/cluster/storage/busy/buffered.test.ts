/** Writes acknowledged from memory. With `buffered` one copy is on a disk by then; with `memory` none need be. */
import { Agent } from 'node:http'
import test, { type ExecutionContext } from 'ava'
import { sized, thinkTime } from '../../../../support/full-run.js'
import { needing } from '../../../../support/needing.js'
import { ProcessCluster } from '../../../../support/processes/cluster.js'
import { http, kv } from '../../../../support/processes/http.js'
import type { TestNode } from '../../../../support/processes/test-node.js'
import { canTrace, Tracer } from '../../../../support/processes/tracer.js'
import { until } from '../../../../support/processes/until.js'

const BUFFERED = ['--durability', 'buffered']
const MEMORY = ['--durability', 'memory']
/** The delay of each sync on a slow disk. Above two seconds a disk counts as hung. */
const SLOW_MS = 1_000

interface Cluster {
  readonly members: readonly { readonly incomplete: boolean }[]
}

interface Load {
  /** The acknowledged keys. */
  readonly keys: readonly string[]
  end(): Promise<void>
  /** Which of the keys some node does not show as they were written. */
  missing(): Promise<string[]>
}

/** Puts with some clients through all nodes, until `end` or the end of the test. */
function load(t: ExecutionContext, { nodes }: ProcessCluster, mayThink = () => false): Load {
  const agent = new Agent({ keepAlive: true, maxSockets: 16 })
  t.teardown(() => agent.destroy())
  const keys: string[] = []
  let writing = true
  const clients = Array.from({ length: 12 }, async (_, client) => {
    for (let count = 0; writing; count++) {
      const key = `${client}-${count}`
      const url = kv(nodes[client % nodes.length]!.url, 'buffered', key)
      const status = await http('PUT', url, { body: `value of ${key}`, agent }).then(
        (reply) => reply.status,
        () => 0,
      )
      if (status === 204) keys.push(key)
      if (status === 0 || mayThink()) await thinkTime(300)
    }
  })
  const end = async (): Promise<void> => {
    writing = false
    await Promise.all(clients)
  }
  t.teardown(end)
  return { keys, end, missing: () => notShown(nodes, keys, agent) }
}

/** Which of these keys some node does not show as they were written. */
async function notShown(
  nodes: readonly TestNode[],
  keys: readonly string[],
  agent: Agent,
): Promise<string[]> {
  const gone: string[] = []
  const left = keys.entries()
  const read = async () => {
    for (const [index, key] of left) {
      const { status, body } = await http('GET', kv(nodes[index % nodes.length]!.url, 'buffered', key), {
        agent,
      })
      if (status !== 200 || body.toString() !== `value of ${key}`) gone.push(`${key}: ${status}`)
    }
  }
  await Promise.all(Array.from({ length: 12 }, read))
  return gone
}

const isWhole = async (node: TestNode): Promise<boolean> =>
  (await node.json<Cluster>('/v1/cluster')).members.every(({ incomplete }) => !incomplete)

/** Nodes are killed under load, each when the one before it is whole again. */
async function killedInTurn(t: ExecutionContext, flags: readonly string[]): Promise<void> {
  const cluster = await ProcessCluster.start(t, { flags })
  let isRefilling = false
  const { keys, end, missing } = load(t, cluster, () => isRefilling)
  const begunMs = performance.now()
  await until('some hundred writes are acknowledged', () => keys.length > sized(200, 500))
  t.log(`${Math.round((keys.length * 1000) / (performance.now() - begunMs))} puts a second`)
  for (const node of cluster.nodes.slice(0, sized(2, 3))) {
    const before = keys.length
    await node.kill()
    await until('writes go on without it', () => keys.length > before + 50)
    isRefilling = true
    node.launch()
    await cluster.untilWhole()
    t.true(
      node.lines.some((line) => line.includes('storage-lost-rows')),
      'it knows that it has lost rows',
    )
    await until('it is filled again', () => isWhole(node))
    isRefilling = false
    const refilled = keys.length
    await until('the load is at full speed again', () => keys.length > refilled + sized(100, 200))
  }
  await end()
  t.deepEqual(await missing(), [])
}

test.serial(
  'buffered: any one node is killed under load, one after the other; nothing acknowledged is lost',
  (t) => killedInTurn(t, BUFFERED),
)

test.serial(
  'memory: any one node is killed under load, one after the other; nothing acknowledged is lost',
  (t) => killedInTurn(t, MEMORY),
)

const underTracer = needing('strace', canTrace(), test.serial)

underTracer('memory: writes do not wait for disks that are slow', async (t) => {
  const cluster = await ProcessCluster.start(t, { flags: MEMORY })
  const tracers = await Promise.all(cluster.nodes.map((node) => Tracer.slowSyncs(node.pid, SLOW_MS)))
  t.teardown(() => Promise.all(tracers.map((tracer) => tracer.abandon())))
  const commits = () => Promise.all(cluster.nodes.map((node) => node.metric('storage_commits_total')))
  const keys: string[] = []
  // A write that waits for a disk is never acknowledged before some node has counted another commit.
  for (const node of cluster.nodes)
    await until(`${node.setup.name} acknowledges a write between two commits`, async () => {
      const [key, before] = [`key-${keys.length}`, await commits()]
      t.is((await http('PUT', kv(node.url, 'slow', key), { body: key })).status, 204)
      keys.push(key)
      return `${await commits()}` === `${before}`
    })
  for (const [number, key] of keys.entries()) {
    const node = cluster.nodes[(number + 1) % 3]!
    t.is((await http('GET', kv(node.url, 'slow', key))).body.toString(), key)
  }
})

test.serial(
  'buffered: all nodes are killed at once; what was acknowledged is on one disk each, and found',
  async (t) => {
    const cluster = await ProcessCluster.start(t, { flags: BUFFERED })
    const { keys, end, missing } = load(t, cluster)
    await until('some hundred writes are acknowledged', () => keys.length > 300)
    await Promise.all(cluster.nodes.map((node) => node.kill()))
    await end()
    for (const node of cluster.nodes) node.launch()
    await cluster.untilWhole()
    await until('all have asked each other', async () =>
      (await Promise.all(cluster.nodes.map(isWhole))).every(Boolean),
    )
    t.deepEqual(await missing(), [])
  },
)

test.serial('buffered: a node that is stopped has everything on its disk, also a single one', async (t) => {
  const cluster = await ProcessCluster.start(t, { nodes: 1, flags: BUFFERED })
  const node = cluster.nodes[0]!
  const { keys, end, missing } = load(t, cluster)
  await until('some hundred writes are acknowledged', () => keys.length > 300)
  t.deepEqual(await node.stop(), { code: 0, signal: null })
  await end()
  node.launch()
  await node.untilReady()
  t.false(node.lines.some((line) => line.includes('storage-lost-rows')))
  t.deepEqual(await missing(), [])
})

test.serial('each node has its own mode: one in memory, one synced, one in between', async (t) => {
  const cluster = await ProcessCluster.prepare(t)
  const modes = ['buffered', 'fsync', 'os']
  for (const [index, node] of cluster.nodes.entries()) node.launch('--durability', modes[index]!)
  await cluster.untilWhole()
  const { keys, end, missing } = load(t, cluster)
  await until('some hundred writes are acknowledged', () => keys.length > 300)
  await cluster.nodes[0]!.kill()
  await end()
  cluster.nodes[0]!.launch('--durability', 'buffered')
  await cluster.untilWhole()
  await until('it is filled again', () => isWhole(cluster.nodes[0]!))
  t.deepEqual(await missing(), [])
})
