/**
 * Bytes on the disk for each value of one node,
 * once written, and at the most while all are rewritten. Keys (20 bytes) and values are random, so nothing compresses.
 */

import { createHash, randomBytes } from 'node:crypto'
import { readdirSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { connect } from '../../src/client/node.js'
import { Cluster } from '../support/harness/cluster.js'
import * as option from '../support/harness/options.js'
import { printRow, printTable } from '../support/harness/report.js'
import { freshDirectory, options } from '../support/harness/run.js'

const given = options(
  {
    keys: option.whole(100_000, 'keys'),
    valueBytes: option.whole(1_000, 'size of a value'),
    rewrites: option.whole(3, 'how often all are written again', 0),
    engine: option.text('rocksdb', 'the storage engine'),
  },
  { keys: 500, rewrites: 1 },
)
const KEYS = given.keys
const SAMPLE_MS = 50
const directory = freshDirectory()

function* entries(): Generator<[string, Uint8Array]> {
  for (let index = 0; index < KEYS; index++) {
    const key = createHash('sha256').update(`${index}`).digest('base64url').slice(0, 20)
    yield [key, randomBytes(given.valueBytes)]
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

const cluster = await Cluster.start({
  durability: 'os',
  nodes: 1,
  directory,
  moreArguments: ['--engine', given.engine],
})
await writeAll(cluster)
// A restart moves RocksDB's log into tables, where nearly all of a large database is.
await cluster.stopNode(0)
await cluster.startNode(0)
let peak = bytesPerValue()
printTable('Bytes on the disk for each value', ['after', 'bytes', 'the most so far'])
printRow(['the first write', `${peak}`, `${peak}`])
const sampling = setInterval(() => {
  peak = Math.max(peak, bytesPerValue())
}, SAMPLE_MS)
for (let round = 1; round <= given.rewrites; round++) {
  await writeAll(cluster)
  printRow([`rewrite ${round}`, `${bytesPerValue()}`, `${peak}`])
}
clearInterval(sampling)
