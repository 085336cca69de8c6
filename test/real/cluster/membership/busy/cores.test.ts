/** A member that uses several cores: its processes come, die, and go while clients work. */
import { existsSync, readFileSync } from 'node:fs'
import { Agent } from 'node:http'
import { join } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import { connect } from '../../../../../src/client/node.js'
import { variant } from '../../../../support/full-run.js'
import { Certificates } from '../../../../support/model/certificates.js'
import { ProcessCluster } from '../../../../support/processes/cluster.js'
import { useGroups } from '../../../../support/processes/groups.js'
import { http, kv } from '../../../../support/processes/http.js'
import { Load, putMany, readsBack, untilRebalanced } from '../../../../support/processes/load.js'
import { rotunda } from '../../../../support/processes/run.js'
import { despiteStall } from '../../../../support/processes/stalls.js'
import type { TestNode } from '../../../../support/processes/test-node.js'
import { until } from '../../../../support/processes/until.js'

interface Ring {
  readonly members: readonly { readonly name: string }[]
  readonly partitions: readonly (readonly number[])[]
}

/** The pid of the latest process with this name. */
function pidOf(node: TestNode, name: string): number {
  const ready = node.lines.findLast((line) => line.includes(`"node":"${name}","event":"ready"`))
  return (JSON.parse(ready ?? '{}') as { pid: number }).pid
}

function isAlive(pid: number): boolean {
  try {
    return process.kill(pid, 0)
  } catch {
    return false
  }
}

test.serial('a member comes to use three cores, then two, and leaves with both', async (t) => {
  t.timeout(400_000, 'machines under test may be slow')
  const cluster = await ProcessCluster.start(t)
  const [n1, n2, n3] = cluster.nodes as [TestNode, TestNode, TestNode]
  await putMany(n1)
  const load = new Load(() => [n2, n3], 3)

  await n1.stop()
  n1.launch('--cores', '3')
  const names = ['n1', 'n1/2', 'n1/3', 'n2', 'n3']
  await untilRebalanced([n1, n2, n3], names)
  const { members, partitions } = await n2.json<Ring>('/v1/cluster/ring')
  const owned = new Map(names.map((name) => [name, 0]))
  for (const owners of partitions) {
    const there = owners.map((index) => members[index]!.name)
    t.is(new Set(there.map((name) => name.split('/')[0])).size, 3, 'no two copies on one machine')
    for (const name of there) owned.set(name, owned.get(name)! + 1)
  }
  t.deepEqual([...owned.values()], [86, 85, 85, 256, 256])
  const row = /n1 .* 3 +member +up +256/
  const askStatus = async () => (await rotunda(['status', '--url', n3.url])).stdout.toString()
  const status = await despiteStall(cluster.nodes, askStatus, (text) => row.test(text))
  t.regex(status, /^3 members as n3 sees them/)
  t.regex(status, row)

  const second = pidOf(n1, 'n1/2')
  process.kill(second, 'SIGKILL')
  await until('it is started again', async () => ![second, undefined].includes(pidOf(n1, 'n1/2')))
  await untilRebalanced([n1, n2, n3], names)

  const third = pidOf(n1, 'n1/3')
  await n1.kill()
  await until('they end with the first', async () => !isAlive(third))
  n1.launch()
  await untilRebalanced([n1, n2, n3], names)

  await n1.stop()
  n1.launch('--cores', '2')
  await untilRebalanced([n1, n2, n3], ['n1', 'n1/2', 'n2', 'n3'])
  await until(
    'its directory is set aside',
    async () => !existsSync(join(n1.setup.directory, 'core-3', 'rows')),
  )

  const refused = await rotunda(['leave', 'n1/2', '--url', n2.url])
  t.regex(refused.stderr, /n1\/2 is a process of n1, which is a member as a whole: name n1/)
  t.is((await rotunda(['leave', 'n1', '--url', n2.url])).code, 0)
  t.is((await n1.ended()).code, 0)
  await load.stop()
  await untilRebalanced([n2, n3], ['n2', 'n3'])
  await readsBack(t, [n2, n3], load)
})

/** The node's processes that have served such requests. */
async function served(node: TestNode, series: string): Promise<readonly string[]> {
  const { body } = await node.request('GET', '/metrics')
  const lines = body
    .toString()
    .split('\n')
    .filter((line) => line.startsWith(series))
  return [...new Set(lines.map((line) => /core="(\d+)"/.exec(line)?.[1] ?? '1'))].sort()
}

async function useDirectly(t: ExecutionContext, node: TestNode, ca?: string): Promise<void> {
  const db = await connect(node.url, { timeoutMs: 60_000, ...(ca !== undefined && { tls: { ca } }) })
  const bucket = db.bucket<number>('direct', { codec: 'json' })
  await until('the client reaches all processes', async () => {
    for (let key = 0; key < 30; key++) await bucket.set(`k${key}`, key)
    return (await served(node, 'rotunda_websocket_requests_total{operation="put"')).join() === '1,2,3'
  })
  for (let key = 0; key < 30; key++) {
    const read = async () => (await bucket.get(`k${key}`)).value
    t.is(await despiteStall([node], read, (value) => value !== undefined), key)
  }
  await useGroups(t, db)
  await db.close()
}

test.serial('all processes of a member answer at its ports', async (t) => {
  const cluster = await ProcessCluster.start(t, { nodes: 1, flags: ['--cores', '3'] })
  const [n1] = cluster.nodes as [TestNode]
  await untilRebalanced([n1], ['n1', 'n1/2', 'n1/3'])
  await useDirectly(t, n1)
  // A process that stalls gets no connections, and is missing from the metrics.
  let key = 0
  await until('all processes have served writes', async () => {
    for (const end = key + 9; key < end; key++)
      t.is((await http('PUT', kv(n1.url, 'plain', `k${key}`), { body: `${key}` })).status, 204)
    return (await served(n1, 'rotunda_http_requests_total{operation="put"')).join() === '1,2,3'
  })

  const second = await http('GET', `${n1.url}/2/metrics`)
  t.regex(second.body.toString(), /^rotunda_node_info\{name="n1\/2"/m)
  t.is((await http('GET', `${n1.url}/9/metrics`)).status, 404)
  const read = () => http('GET', `${n1.url}/9/v1/kv/plain/k1`)
  const { body } = await despiteStall([n1], read, ({ status }) => status === 200)
  t.is(body.toString(), '1', 'whoever is asked has all values')
})

variant(test.serial)('all processes of a member answer at its ports by TLS', async (t) => {
  const certificates = new Certificates((work) => t.teardown(work))
  const { certificate, key } = certificates.make('node')
  const ca = readFileSync(certificates.authority.certificate, 'latin1')
  const tls = ['--tls-cert', certificate, '--tls-key', key]
  const cluster = await ProcessCluster.start(t, { nodes: 1, flags: ['--cores', '3', ...tls], ca })
  const [n1] = cluster.nodes as [TestNode]
  await untilRebalanced([n1], ['n1', 'n1/2', 'n1/3'])
  await useDirectly(t, n1, ca)
})

const onPosix = process.platform === 'win32' ? test.skip : test.serial

/** A put on a connection of its own: its status, or how it failed. It is repeated if a stall of `needed` took its quorum. */
async function put(node: TestNode, key: string, needed: readonly TestNode[] = []): Promise<number | string> {
  const send = () => http('PUT', kv(node.url, 'b', key), { body: 'x', timeoutMs: 20_000 })
  try {
    return (await despiteStall(needed, send, ({ body }) => !body.includes('QUORUM_UNMET'))).status
  } catch (error) {
    return (error as Error).name
  }
}

test.serial('a single member takes all writes as soon as it is ready or settled', async (t) => {
  t.timeout(200_000, 'machines under test may be slow')
  const cluster = await ProcessCluster.prepare(t, { nodes: 1, flags: ['--partitions', '16'] })
  const [n1] = cluster.nodes as [TestNode]
  for (const [start, cores, check] of [
    ['new', '2', 'settled'],
    ['restarted', '2', 'ready'],
    ['with one more core', '3', 'ready'],
  ] as const) {
    n1.launch('--cores', cores)
    await until(`it is ${check}`, () => n1.passes(`/health/${check}`))
    const answers: (number | string)[] = []
    await until('all processes have served writes', async () => {
      const keys = Array.from({ length: 20 }, (_, key) => `${start} ${answers.length + key}`)
      answers.push(...(await Promise.all(keys.map((key) => put(n1, key)))))
      return (await served(n1, 'rotunda_http_requests_total{operation="put"')).length === Number(cores)
    })
    t.deepEqual([...new Set(answers)], [204], start)
    await n1.stop()
  }
})

test.serial('the processes of one member are no quorum for its readiness', async (t) => {
  const cluster = await ProcessCluster.prepare(t, { nodes: 2, flags: ['--partitions', '16'] })
  const [n1, n2] = cluster.nodes as [TestNode, TestNode]
  n1.launch('--cores', '2')
  n2.launch()
  await untilRebalanced([n1, n2], ['n1', 'n1/2', 'n2'])
  await n2.kill()
  await until('n1 is not ready', async () => !(await n1.isReady()))
  const { body } = await n1.request('GET', '/health/ready')
  t.regex(body.toString(), /only 1 of 2 members can be reached, and a quorum needs 2/)
})

variant(onPosix)('clients wait for no process that is gone, and meet none that is not ready', async (t) => {
  const cluster = await ProcessCluster.start(t, { nodes: 1, flags: ['--cores', '2'] })
  const [n1] = cluster.nodes as [TestNode]
  await untilRebalanced([n1], ['n1', 'n1/2'])
  const second = pidOf(n1, 'n1/2')
  const puts: Promise<number | string>[] = []
  process.kill(second, 'SIGSTOP')
  for (let key = 0; key < 20; key++) puts.push(put(n1, `k${key}`))
  await new Promise((resolve) => setTimeout(resolve, 500))
  process.kill(second, 'SIGKILL')
  await until('it is started again', async () => {
    puts.push(put(n1, `k${puts.length}`))
    return ![second, undefined].includes(pidOf(n1, 'n1/2'))
  })
  const ends = await Promise.all(puts)
  t.false(ends.includes('AbortError'), 'those that waited for it hear that it has gone')
  t.false(ends.includes(503), 'nobody is sent to one that starts')
})

onPosix('a process that hangs does not keep its member from stopping', async (t) => {
  const cluster = await ProcessCluster.start(t, { nodes: 1, flags: ['--cores', '2'] })
  const [n1] = cluster.nodes as [TestNode]
  await untilRebalanced([n1], ['n1', 'n1/2'])
  const second = pidOf(n1, 'n1/2')
  process.kill(second, 'SIGSTOP')
  t.is((await n1.stop()).code, 0)
  await until('it has gone, too', async () => !isAlive(second))
})

variant(onPosix)('a member drains once, also where all of its processes are told to stop', async (t) => {
  const cluster = await ProcessCluster.start(t, { nodes: 1, flags: ['--cores', '2', '--drain', '1'] })
  const [n1] = cluster.nodes as [TestNode]
  await untilRebalanced([n1], ['n1', 'n1/2'])
  process.kill(pidOf(n1, 'n1/2'), 'SIGTERM')
  t.is((await n1.stop()).code, 0)
  // Log lines of two processes arrive in any order, so go by their timestamps.
  const said = n1.lines
    .flatMap((line) => /"time":.*"event":"(draining|stopping)"/.exec(line)?.[0] ?? [])
    .sort()
  t.deepEqual(
    said.map((line) => line.replace(/^.*"node":"(.*)","event":"(.*)"$/, '$1 $2')),
    ['n1 draining', 'n1 stopping', 'n1/2 stopping'],
  )
})

/** One put after the other on one connection, with pauses, until it ends: their answers. */
async function putOn(node: TestNode, worker: number): Promise<readonly number[]> {
  const agent = new Agent({ keepAlive: true, maxSockets: 1 })
  const answers: number[] = []
  try {
    for (;;) {
      answers.push((await http('PUT', kv(node.url, 'b', `k${worker}`), { body: 'x', agent })).status)
      await new Promise((resolve) => setTimeout(resolve, 10 * worker))
    }
  } catch {
    return answers
  } finally {
    agent.destroy()
  }
}

variant(test.serial)(
  'a member that stops refuses nothing that has reached one of its processes',
  async (t) => {
    const cluster = await ProcessCluster.start(t)
    const [n1, n2, n3] = cluster.nodes as [TestNode, TestNode, TestNode]
    await n1.stop()
    n1.launch('--cores', '2')
    await untilRebalanced([n1, n2, n3], ['n1', 'n1/2', 'n2', 'n3'])
    const workers = Array.from({ length: 40 }, (_, worker) => putOn(n1, worker))
    await until('both work', async () => {
      // After a stall, the first process may have kept all connections so far.
      workers.push(putOn(n1, workers.length))
      return (await served(n1, 'rotunda_http_requests_total{operation="put"')).length === 2
    })
    await n1.stop()
    const answers = (await Promise.all(workers)).flat()
    t.deepEqual([...new Set(answers)], [204])
  },
)

variant(test.serial)('clients of other members notice nothing when one stops', async (t) => {
  const cluster = await ProcessCluster.start(t, { flags: ['--cores', '2'] })
  const [n1, n2, n3] = cluster.nodes as [TestNode, TestNode, TestNode]
  await untilRebalanced([n1, n2, n3], ['n1', 'n1/2', 'n2', 'n2/2', 'n3', 'n3/2'])
  let isOver = false
  const answers = new Set<number | string>()
  const workers = Array.from({ length: 24 }, async (_, worker) => {
    for (let round = 0; !isOver; round++)
      answers.add(await put(worker % 2 === 0 ? n2 : n3, `k${worker} ${round}`, [n2, n3]))
  })
  await new Promise((resolve) => setTimeout(resolve, 500))
  await n1.stop()
  isOver = true
  await Promise.all(workers)
  t.deepEqual([...answers], [204])
})
