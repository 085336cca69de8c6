/**
 * `node dist/bench/footprint.js [--keys 100000] [--value-bytes 1000] [--rewrites 3] [--engine rocksdb]`: bytes on the disk for each value of one node,
 * once written, and at the most while all are rewritten. Keys (20 bytes) and values are random, so nothing compresses.
 */
import { createHash, randomBytes } from 'node:crypto'
import { readdirSync, rmSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { connect } from '../src/client/node.js'
import { Cluster } from './clusters.js'
import { freshDirectory } from './disk.js'

const { values } = parseArgs({
  options: {
    keys: { type: 'string', default: '100000' },
    'value-bytes': { type: 'string', default: '1000' },
    rewrites: { type: 'string', default: '3' },
    engine: { type: 'string', default: 'rocksdb' },
  },
})
const KEYS = Number(values.keys)
const SAMPLE_MS = 50
const directory = freshDirectory(undefined)

function* entries(): Generator<[string, Uint8Array]> {
  for (let index = 0; index < KEYS; index++) {
    const key = createHash('sha256').update(`${index}`).digest('base64url').slice(0, 20)
    yield [key, randomBytes(Number(values['value-bytes']))]
  }
}

async function writeAll({ clientPorts }: Cluster): Promise<void> {
  const db = await connect(`http://127.0.0.1:${clientPorts[0]}`, { timeoutMs: 60_000 })
  await db.bucket('bench', { codec: 'bytes' }).setMany(entries())
  await db.close()
}

function bytesPerValue(): number {
  const rows = join(directory, 'n1', 'rows')
  const sizes = readdirSync(rows).map(
    (name) => statSync(join(rows, name), { throwIfNoEntry: false })?.size ?? 0,
  )
  return Math.round(sizes.reduce((sum, size) => sum + size, 0) / KEYS)
}

const moreArguments = ['--engine', values.engine]
const cluster = await Cluster.start({
  system: 'rotunda',
  durability: 'os',
  nodes: 1,
  directory,
  moreArguments,
})
let sampling: NodeJS.Timeout | undefined
try {
  await writeAll(cluster)
  // A restart moves RocksDB's log into tables, where nearly all of a large database is.
  await cluster.stopNode(0)
  await cluster.startNode(0)
  let peak = bytesPerValue()
  console.log(`written once: ${peak} bytes for each value`)
  sampling = setInterval(() => {
    peak = Math.max(peak, bytesPerValue())
  }, SAMPLE_MS)
  for (let round = 1; round <= Number(values.rewrites); round++) {
    await writeAll(cluster)
    console.log(`rewrite ${round}: ${bytesPerValue()}, at most ${peak} so far`)
  }
} finally {
  clearInterval(sampling)
  await cluster.stop()
  rmSync(directory, { recursive: true, force: true })
}
