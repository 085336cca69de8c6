/** A real node fills a small disk, and gets the space back when keys are deleted or values replaced. */
import { spawnSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { existsSync, mkdirSync, statfsSync } from 'node:fs'
import test, { type ExecutionContext } from 'ava'
import { inFullRun, variant } from '../../../../support/full-run.js'
import { needing } from '../../../../support/needing.js'
import { ProcessCluster } from '../../../../support/processes/cluster.js'
import { canMount, fill } from '../../../../support/processes/small-disk.js'
import type { TestNode } from '../../../../support/processes/test-node.js'
import { until } from '../../../../support/processes/until.js'

const MiB = 1024 * 1024
const DISK_MIB = 128
const MIN_FREE_BYTES = 16 * MiB
const VALUE = randomBytes(250_000)
const WRITERS = 8

const onSmallDisk = needing('the right to mount', canMount(), test.serial)

for (const engine of ['rocksdb', ...inFullRun('log', 'lmdb')])
  onSmallDisk(
    `a fast writer stops at the floor, and deleting a fifth frees the disk (${engine})`,
    async (t) => {
      const node = await start(t, engine)
      // A reserve that came later would take the space that the deletes free.
      if (engine === 'rocksdb')
        await until('the reserve is held', () => existsSync(`${node.setup.directory}/reserve`))
      let leastBytes = freeBytes(node)
      const watch = setInterval(() => {
        leastBytes = Math.min(leastBytes, freeBytes(node))
      }, 2)
      t.teardown(() => clearInterval(watch))
      const keys = await fillUp(node)
      t.true(keys.length * VALUE.length > (DISK_MIB / 3) * MiB, `${keys.length} values fit`)
      t.true(freeBytes(node) > 0.75 * MIN_FREE_BYTES, `${freeBytes(node)} bytes are free`)

      const deleted = keys.filter((_, index) => index % 5 === 0)
      for (const key of deleted) t.is((await node.request('DELETE', `/v1/kv/b/${key}`)).status, 204)
      // Compaction may begin before the last delete, and then frees the space in several steps.
      let again = 0
      const isRefilled = async () => {
        again += (await fillUp(node, `again-${again}-`)).length
        return again > 0.7 * deleted.length
      }
      await until('new values have taken the space', isRefilled, 120_000)
      t.true(leastBytes > MIN_FREE_BYTES / 4, `${leastBytes} bytes were free at the least`)
      t.deepEqual(
        node.lines.filter((line) => line.includes('storage-fenced')),
        [],
      )
      t.true((await node.request('GET', `/v1/kv/b/${keys[1]}`)).body.equals(VALUE))
    },
  )

for (const engine of ['rocksdb', 'log'])
  onSmallDisk(`values that are replaced by small ones leave the disk (${engine})`, async (t) => {
    const node = await start(t, engine)
    for (let key = 0; key < 120; key++) t.is((await put(node, key, VALUE)).status, 204)
    for (let key = 0; key < 120; key++) t.is((await put(node, key, 'small')).status, 204)
    await until('the files have shrunk', () => rowsBytes(node) < (120 * VALUE.length) / 4)
  })

variant(onSmallDisk)(
  'RocksDB compacts after a restart, in the little room that another program left',
  async (t) => {
    const node = await start(t, 'rocksdb')
    const keys = await fillUp(node)
    await node.stop()
    fill(node.setup.directory, 12 * MiB)
    node.launch()
    await until('it says why it cannot compact', () =>
      node.lines.some((line) => /storage-not-compacted.*needs up to \d+ MiB/.test(line)),
    )
    // RocksDB's own compaction may take the last bytes. A delete then fails until the database has been reopened.
    for (const key of keys.slice(10))
      await until(
        `${key} is deleted`,
        async () => (await node.request('DELETE', `/v1/kv/b/${key}`)).status === 204,
      )
    await node.stop()
    node.launch()
    await node.untilReady()
    await untilWritable(node)
    t.true((await node.request('GET', `/v1/kv/b/${keys[0]}`)).body.equals(VALUE))
  },
)

async function start(t: ExecutionContext, engine: string): Promise<TestNode> {
  const flags = ['--engine', engine, '--free-space-floor', `${MIN_FREE_BYTES / MiB}MiB`]
  const node = (await ProcessCluster.prepare(t, { nodes: 1, flags })).nodes[0]!
  const { directory } = node.setup
  mkdirSync(directory)
  const mounted = spawnSync('mount', ['-t', 'tmpfs', '-o', `size=${DISK_MIB}m,mode=700`, 'tmpfs', directory])
  t.is(mounted.status, 0)
  t.teardown(() => spawnSync('umount', ['-l', directory]))
  node.launch()
  await node.untilReady()
  return node
}

function put(node: TestNode, key: string | number, body: string | Buffer) {
  return node.request('PUT', `/v1/kv/b/${key}?replace=true&timeout=30000`, { body, timeoutMs: 40_000 })
}

/** Writes until the disk is full, and returns the keys that were accepted. */
async function fillUp(node: TestNode, prefix = 'k'): Promise<string[]> {
  const keys: string[] = []
  let count = 0
  const write = async () => {
    for (;;) {
      const key = `${prefix}${count++}`
      const { status, body } = await put(node, key, VALUE)
      if (status === 204) keys.push(key)
      else if (body.includes('STORAGE_FULL')) return
    }
  }
  await Promise.all(Array.from({ length: WRITERS }, write))
  // Values in flight count against the floor, so a single writer gets a few more in.
  await write()
  return keys
}

function untilWritable(node: TestNode): Promise<void> {
  return until('it takes rows again', async () => (await put(node, 'probe', VALUE)).status === 204)
}

function freeBytes(node: TestNode): number {
  const { bavail, bsize } = statfsSync(node.setup.directory)
  return bavail * bsize
}

function rowsBytes(node: TestNode): number {
  return (
    1024 * Number.parseInt(spawnSync('du', ['-sk', `${node.setup.directory}/rows`]).stdout.toString(), 10)
  )
}
