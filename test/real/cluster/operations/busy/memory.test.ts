/** A node under a low memory limit: RocksDB stays within it, and the memory engine refuses writes before the process runs out. */
import { randomBytes } from 'node:crypto'
import { readFileSync, writeFileSync } from 'node:fs'
import { Agent } from 'node:http'
import { join } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import { variant } from '../../../../support/full-run.js'
import { ProcessCluster } from '../../../../support/processes/cluster.js'
import { kv } from '../../../../support/processes/http.js'
import type { TestNode } from '../../../../support/processes/test-node.js'
import { until } from '../../../../support/processes/until.js'
import { scratchFolder } from '../../../../support/scratch.js'

const MiB = 1024 * 1024
const VALUE_BYTES = MiB / 2
const AT_ONCE = 16

variant(test)(
  'with a small heap it is full before V8 gives up: it stays up, is read, and takes writes again after deletes',
  async (t) => {
    const node = await startedWith(t, '--max-old-space-size=32')
    await isFilledAndEmptied(t, node)
  },
)

test('in a small container it is full before the container is: it stays up, is read, and takes writes again after deletes', async (t) => {
  const containerBytes = 320 * MiB
  const node = await startedWith(t, container(t, containerBytes))
  await isFilledAndEmptied(t, node)
  if (process.platform !== 'linux') return
  const [, mostKiB] = /VmHWM:\s+(\d+) kB/.exec(readFileSync(`/proc/${node.pid}/status`, 'latin1'))!
  t.true(Number(mostKiB) * 1024 < containerBytes, `${mostKiB} KiB at the most`)
})

test('with RocksDB, a node of 256 MiB stores 200 MB within 85 % of its memory', async (t) => {
  const node = await startedWith(t, container(t, 256 * MiB), 'rocksdb')
  t.is(await node.metric('memory_limit_bytes'), 256 * MiB)
  if (process.platform !== 'linux') return
  const body = randomBytes(VALUE_BYTES)
  let peakBytes = 0
  for (let key = 0; key < 400; key++) {
    await until(
      'the put is taken',
      async () => (await node.request('PUT', path(`${key}`), { body })).status === 204,
    )
    if (key % 20 === 19) peakBytes = Math.max(peakBytes, await node.metric('memory_bytes'))
  }
  t.true(peakBytes > 0 && peakBytes < 0.85 * 256 * MiB, `${peakBytes / MiB} MiB`)
})

/** The options of Node that show a process this limit. */
function container(t: ExecutionContext, bytes: number): string {
  const directory = scratchFolder(t)
  const preload = join(directory, 'container.cjs')
  writeFileSync(preload, `process.constrainedMemory = () => ${bytes}\n`)
  return `--require ${preload}`
}

async function startedWith(t: ExecutionContext, nodeOptions: string, engine = 'memory'): Promise<TestNode> {
  const wish = { nodes: 1, flags: ['--engine', engine], env: { NODE_OPTIONS: nodeOptions } }
  const { nodes } = await ProcessCluster.start(t, wish)
  return nodes[0]!
}

async function isFilledAndEmptied(t: ExecutionContext, node: TestNode): Promise<void> {
  const { pid } = node
  const written = await fill(t, node, 'first')
  t.true(written.length > 10)
  t.is((await node.request('PUT', path('more'), { body: valueUnder('more') })).status, 503)

  const listed: string[] = []
  for (let cursor: string | null = ''; cursor !== null;) {
    const page: { keys: string[]; cursor: string | null } = await node.json(
      `/v1/kv/full?limit=1000${cursor && `&cursor=${cursor}`}`,
    )
    listed.push(...page.keys)
    cursor = page.cursor
  }
  t.deepEqual(listed, [...written].sort())
  for (const key of written) {
    const { status, body } = await node.request('GET', path(key))
    t.true(status === 200 && body.equals(valueUnder(key)), key)
  }

  const gone = written.slice(0, written.length / 2)
  for (const key of gone) t.is((await node.request('DELETE', path(key))).status, 204, key)
  await until('it takes writes again', async () => {
    return (await node.request('PUT', path('again'), { body: valueUnder('again') })).status === 204
  })
  const second = await fill(t, node, 'second')
  t.true(second.length >= gone.length / 2, `${second.length} in the place of ${gone.length}`)
  for (const key of ['again', written.at(-1)!, second.at(-1)!])
    t.true((await node.request('GET', path(key))).body.equals(valueUnder(key)), key)
  t.is(node.pid, pid)
  t.is(await node.metric('storage_fences_total'), 0)
}

/** Writes until it is refused; the keys that were taken. */
async function fill(t: ExecutionContext, node: TestNode, name: string): Promise<string[]> {
  const agent = new Agent({ keepAlive: true, maxSockets: AT_ONCE })
  const taken: string[] = []
  let next = 0
  let isFull = false
  const client = async () => {
    while (!isFull) {
      const key = `${name}-${next++}`
      const { status, body } = await node.request('PUT', path(key), { agent, body: valueUnder(key) })
      if (status === 204) taken.push(key)
      else {
        t.is(JSON.parse(body.toString()).error.code, 'STORAGE_FULL')
        isFull = true
      }
    }
  }
  await Promise.all(Array.from({ length: AT_ONCE }, client))
  // Writes in flight count as stored, so there may be room for one more.
  isFull = false
  await client()
  agent.destroy()
  return taken
}

function path(key: string): string {
  return kv('', 'full', key)
}

function valueUnder(key: string): Buffer {
  return Buffer.alloc(VALUE_BYTES, `${key} `)
}
