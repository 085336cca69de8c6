/** Bulk work on more large values than a node's memory holds. The peak is read from /proc, so it needs Linux. */
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'ava'
import { connect } from '../../../../src/client/node.js'
import { ProcessCluster } from '../../../support/processes/cluster.js'
import type { TestNode } from '../../../support/processes/test-node.js'

const MiB = 1024 * 1024
const CONTAINER_BYTES = 512 * MiB
const SMALL = 100
const LARGE = 520
const VALUE = Buffer.alloc(MiB, 'x')

const onLinux = process.platform === 'linux' ? test : test.skip

onLinux('listings, entries and clear stay within a container that is smaller than the values', async (t) => {
  const env: Record<string, string> = {}
  const cluster = await ProcessCluster.prepare(t, { nodes: 1, flags: ['--durability', 'os'], env })
  const preload = join(cluster.directory, 'container.cjs')
  writeFileSync(preload, `process.constrainedMemory = () => ${CONTAINER_BYTES}\n`)
  env.NODE_OPTIONS = `--require ${preload}`
  const node = cluster.nodes[0]!
  node.launch()
  await node.untilReady()
  // Small values come first, so that an estimate from recent rows is wrong.
  for (let key = 0; key < SMALL + LARGE; key++) {
    const body = key < SMALL ? 'small' : VALUE
    const path = `/v1/kv/files/${1000 + key}?timeout=60000`
    t.is((await node.request('PUT', path, { body, timeoutMs: 60_000 })).status, 204)
  }
  await node.stop()
  node.launch()
  await node.untilReady()

  const db = await connect(node.url, { timeoutMs: 60_000 })
  t.teardown(() => db.close())
  const files = db.bucket<Uint8Array>('files', { codec: 'bytes' })
  const staysWithin = (what: string) => {
    t.log(`${what}: ${Math.round(peakBytes(node) / MiB)} MiB`)
    t.true(peakBytes(node) < CONTAINER_BYTES, what)
  }
  staysWithin('start')
  const listed = await Promise.all([listAll(node, ''), listAll(node, '&conflicts=true')])
  t.deepEqual(listed, [SMALL + LARGE, 0])
  staysWithin('listings')
  let bytes = 0
  for await (const [, value] of files.entries()) bytes += value.length
  t.is(bytes, SMALL * 'small'.length + LARGE * MiB)
  staysWithin('entries')
  t.is(await files.clear(), SMALL + LARGE)
  staysWithin('clear')
})

async function listAll(node: TestNode, query: string): Promise<number> {
  let count = 0
  for (let cursor: string | null = ''; cursor !== null;) {
    const path: string = `/v1/kv/files?limit=1000&timeout=60000${query}${cursor && `&cursor=${cursor}`}`
    const page = JSON.parse((await node.request('GET', path, { timeoutMs: 60_000 })).body.toString())
    count += page.keys.length
    cursor = page.cursor
  }
  return count
}

function peakBytes(node: TestNode): number {
  return 1024 * Number(/VmHWM:\s+(\d+) kB/.exec(readFileSync(`/proc/${node.pid}/status`, 'latin1'))![1])
}
