/** The memory engine under a low memory limit: it refuses writes before the process runs out. */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { Agent } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import { TestCluster } from './cluster.js'
import { kv } from './http.js'
import type { TestNode } from './test-node.js'
import { until } from './until.js'

const MiB = 1024 * 1024
const VALUE_BYTES = MiB / 2
const AT_ONCE = 16

test('with a small heap it is full before V8 gives up: it stays up, is read, and takes writes again after deletes', async (t) => {
  const node = await startedWith(t, '--max-old-space-size=32')
  await isFilledAndEmptied(t, node)
})

test('in a small container it is full before the container is: it stays up, is read, and takes writes again after deletes', async (t) => {
  const containerBytes = 320 * MiB
  const directory = mkdtempSync(join(tmpdir(), 'rotunda-container-'))
  t.teardown(() => rmSync(directory, { recursive: true, force: true }))
  const preload = join(directory, 'container.cjs')
  writeFileSync(preload, `process.constrainedMemory = () => ${containerBytes}\n`)
  const node = await startedWith(t, `--require ${preload}`)
  await isFilledAndEmptied(t, node)
  if (process.platform !== 'linux') return
  const [, mostKiB] = /VmHWM:\s+(\d+) kB/.exec(readFileSync(`/proc/${node.pid}/status`, 'latin1'))!
  t.true(Number(mostKiB) * 1024 < containerBytes, `${mostKiB} KiB at the most`)
})

async function startedWith(t: ExecutionContext, nodeOptions: string): Promise<TestNode> {
  const wish = { nodes: 1, flags: ['--engine', 'memory'], env: { NODE_OPTIONS: nodeOptions } }
  const { nodes } = await TestCluster.start(t, wish)
  return nodes[0]!
}

async function isFilledAndEmptied(t: ExecutionContext, node: TestNode): Promise<void> {
  const { pid } = node
  const written = await fill(t, node, 'first')
  t.true(written.length > 10)
  t.is((await node.request('PUT', path('more'), { body: valueUnder('more') })).status, 503)

  const keys = await node.json<{ keys: string[] }>('/v1/kv/full?limit=1000')
  t.deepEqual(keys.keys, [...written].sort())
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
  agent.destroy()
  return taken
}

function path(key: string): string {
  return kv('', 'full', key)
}

function valueUnder(key: string): Buffer {
  return Buffer.alloc(VALUE_BYTES, `${key} `)
}
