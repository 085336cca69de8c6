/** The disk of one of three real nodes hangs. The node reports it, and no request waits for it. */
import { execFileSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import { limits } from '../../../../../src/common/limits.js'
import { variant } from '../../../../support/full-run.js'
import { needing } from '../../../../support/needing.js'
import { ProcessCluster } from '../../../../support/processes/cluster.js'
import { http, kv } from '../../../../support/processes/http.js'
import { rotunda } from '../../../../support/processes/run.js'
import { httpToAll } from '../../../../support/processes/stored.js'
import { TestNode } from '../../../../support/processes/test-node.js'
import { canTrace, Tracer } from '../../../../support/processes/tracer.js'
import { until } from '../../../../support/processes/until.js'

const onPosix = process.platform === 'win32' ? test.skip : test
const underTracer = needing('strace', canTrace())
/** Far longer than the timeout of a request, so one that waits for the disk fails. */
const HUNG_MS = 600_000

underTracer('writes and reads go on through every node while the disk of one stands still', async (t) => {
  const cluster = await ProcessCluster.start(t)
  const [n1, n2, n3] = cluster.nodes as [TestNode, TestNode, TestNode]
  const kept = new Map<string, string>()
  const put = async (node: TestNode, key: string): Promise<void> => {
    const { status } = await http('PUT', kv(node.url, 'b', key), { body: key })
    t.is(status, 204, `${key} through ${node.setup.name}`)
    kept.set(key, key)
  }
  for (let i = 0; i < 30; i++) await put(cluster.nodes[i % 3]!, `before-${i}`)

  const tracer = await Tracer.slowSyncs(n1.pid, HUNG_MS)
  t.teardown(() => tracer.abandon())
  await put(n1, 'hangs')
  await until('n1 says that its disk stands still', async () => {
    const { status, body } = await n1.request('GET', '/health/ready')
    return status === 503 && body.toString().includes('the disk has not finished a write')
  })
  await until('its log says so too', () => n1.lines.some((line) => line.includes('storage-stalled')))
  for (let i = 0; i < 12; i++) await put(cluster.nodes[i % 3]!, `during-${i}`)
  for (const key of kept.keys()) {
    const { status, body } = await http('GET', kv(n2.url, 'b', key))
    t.is(status, 200)
    t.is(body.toString(), key)
  }

  await tracer.abandon()
  await until('the disk of n1 moves again', () =>
    n1.lines.some((line) => line.includes('storage-moves-again')),
  )
  await cluster.untilWhole()
  await put(n1, 'after')
  for (const node of [n1, n2, n3]) {
    for (const key of kept.keys()) {
      const { status, body } = await httpToAll('GET', kv(node.url, 'b', key, '?r=all'))
      t.is(status, 200, `${key}: one version`)
      t.is(body.toString(), key)
    }
  }
})

underTracer(
  'a database that never comes to the end of its close ends the process with a sentence',
  async (t) => {
    const cluster = await ProcessCluster.start(t, { flags: ['--engine', 'rocksdb'] })
    const [n1, , n3] = cluster.nodes as [TestNode, TestNode, TestNode]
    const tracer = await Tracer.failingSyncsAndCloses(n3.pid)
    t.teardown(() => tracer.abandon())
    const keys = Array.from({ length: 30 }, (_, i) => `key-${i}`)
    const put = async (key: string) =>
      t.is((await http('PUT', kv(n1.url, 'b', key), { body: key })).status, 204, key)
    for (const key of keys) await put(key)
    await until('n3 is fenced', () => n3.lines.some((line) => line.includes('storage-fenced')))
    const lastLine = () => n3.lines.findLast((line) => line.startsWith('rotunda:'))
    await until('it gives up', () => lastLine() !== undefined, 2 * limits.storageCloseMs)
    // A process held by strace does not die until strace detaches.
    await tracer.abandon()
    t.deepEqual(await n3.ended(), { code: 1, signal: null })
    t.regex(lastLine()!, /rocksdb has not finished closing.*start the node again/)
    await put('without n3')
    n3.launch()
    await cluster.untilWhole()
    for (const key of [...keys, 'without n3']) {
      const { status, body } = await httpToAll('GET', kv(n3.url, 'b', key, '?r=all'))
      t.is(status, 200, key)
      t.is(body.toString(), key)
    }
  },
)

variant(underTracer)('a leave that waits for a hung disk names it', async (t) => {
  const cluster = await ProcessCluster.start(t)
  const [n1, , n3] = cluster.nodes as [TestNode, TestNode, TestNode]
  for (let i = 0; i < 10; i++) await http('PUT', kv(n1.url, 'b', `k${i}`), { body: 'v' })
  const tracer = await Tracer.slowSyncs(n3.pid, 120_000)
  t.teardown(() => tracer.abandon())
  const named = /the disk of n3 has not finished a write for \d+ s/i
  const left = await rotunda(['leave', 'n3', '--wait', '--url', n1.url], {
    signalWhen: (said) => named.test(said) && 'SIGINT',
  })
  t.regex(`${left.stdout}`, named)
  t.regex((await rotunda(['weight', 'n1', '2', '--url', n3.url])).stderr, named)
})

/** More than a node's I/O threads. */
const ALL_THREADS = 64

/** A node whose disk calls hang after SIGUSR2, because they queue behind blocked threads. */
async function withThreadsThatHang(t: ExecutionContext, threads: number): Promise<TestNode> {
  const { nodes, directory } = await ProcessCluster.prepare(t, { nodes: 1 })
  const [hang, pipe] = [join(directory, 'hang.cjs'), join(directory, 'pipe')]
  execFileSync('mkfifo', [pipe])
  const open = `for (let i = 0; i < ${threads}; i++) require('fs').open(${JSON.stringify(pipe)}, 'r', () => {})`
  writeFileSync(hang, `process.on('SIGUSR2', () => { ${open}; console.error('hangs') })`)
  const node = new TestNode({ ...nodes[0]!.setup, env: { NODE_OPTIONS: `--require=${hang}` } })
  t.teardown(() => node.kill())
  node.launch()
  await node.untilReady()
  node.signal('SIGUSR2')
  await until('its threads hang', () => node.lines.includes('hangs'))
  return node
}

onPosix(
  'a stop that the disk does not let end is given up, and a second signal ends it before',
  async (t) => {
    const [patient, hasty] = await Promise.all([
      withThreadsThatHang(t, ALL_THREADS),
      withThreadsThatHang(t, ALL_THREADS),
    ])
    patient.signal('SIGTERM')
    hasty.signal('SIGTERM')
    // Its log waits for the disk too.
    await until('it stops', async () => !(await hasty.isReady()))
    hasty.signal('SIGINT')
    t.deepEqual(await hasty.ended(), { code: 1, signal: null })
    t.false(hasty.lines.some((line) => line.startsWith('rotunda:')))
    t.deepEqual(await patient.ended(), { code: 1, signal: null })
    t.true(patient.lines.includes('rotunda: stopping takes too long; giving up'))
    patient.launch()
    await patient.untilReady()
  },
)

onPosix('a call to the disk that never comes back does not keep a node that has stopped', async (t) => {
  const node = await withThreadsThatHang(t, 1)
  node.signal('SIGTERM')
  t.deepEqual(await node.ended(), { code: 0, signal: null })
  t.true(node.lines.some((line) => line.includes('"stopped"')))
})
