/**
 * Measures a user's page on one node whose data is far larger than its memory, page cache included. The node starts as
 * after a kill: it rebuilds its hash trees, and has not verified its tables. A clean restart leaves only the second.
 * Linux, as root.
 */
import { execFileSync } from 'node:child_process'
import { readdirSync, readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from '../../../src/client/node.js'
import { forEachConcurrently } from '../../../src/common/concurrency.js'
import { makeRowKey } from '../../../src/kernel/index.js'
import { fillBelow } from '../../storage/full-node/fill.js'
import { Cluster } from '../../support/harness/cluster.js'
import { underMemoryLimit } from '../../support/harness/memory-group.js'
import * as option from '../../support/harness/options.js'
import { printRow, printTable } from '../../support/harness/report.js'
import { options } from '../../support/harness/run.js'
import { cpuTime } from '../../support/measure/cpu.js'
import { metricsOf, untilTreesAreBuilt } from './metrics.js'

const { keys, memory, pages, buckets } = options({
  keys: option.whole(1_000_000, 'keys of 1,000 bytes, 50 for each user', 1_000),
  memory: option.whole(256, "MiB of the node's memory", 128),
  pages: option.whole(500, 'pages in each measurement'),
  buckets: option.listOf(option.text('', 'names of buckets'), ['orders', 'orders@grouped']),
})
const LOOK_MS = 5_000
/** More than the daily scrub reads between two looks. */
const DAILY_SCRUB_BYTES = 8e6

const scrubbedBytes = async (cluster: Cluster) => (await metricsOf(cluster))('scrub_bytes_total')
const userOf = (key: number) => `u${String(Math.floor(key / 50)).padStart(8, '0')}/`
const prefixes = [underMemoryLimit(memory * 2 ** 20)]

printTable(`Pages of 20 among ${keys.toLocaleString('en')} keys, in ${memory} MiB`, [
  'bucket',
  'when',
  'kB read',
  'kB scrubbed',
  'CPU ms',
  'until',
])
for (const name of buckets) {
  const cluster = await Cluster.start({ nodes: 1, prefixes, moreArguments: ['--cores', '1'] })
  await fetch(`${cluster.urls[0]}/v1/kv/${name}/first`, { method: 'PUT', body: '' })
  await cluster.stopNode(0)
  const database = join(cluster.directory, 'n1', 'rows')
  const rowKeyOf = (key: number) =>
    makeRowKey(Buffer.from(name), Buffer.from(`${userOf(key)}${10 + (key % 50)}`))
  await fillBelow(database, { name: 'rocksdb', keys, valueBytes: 1_000, rowKeyOf })
  const tables = () =>
    readdirSync(database)
      .filter((file) => file.endsWith('.sst'))
      .map((file) => join(database, file))
  // What this process has written is cached outside the node's limit.
  for (const table of tables()) execFileSync('dd', [`if=${table}`, 'iflag=nocache', 'count=0', 'status=none'])

  const phase = async (when: string, untilItEnds?: () => Promise<void>) => {
    const beganMs = performance.now()
    const cells = await measure(cluster, name)
    await untilItEnds?.()
    const took = `${((performance.now() - beganMs) / 1_000).toFixed(0)} s, ${(cpuTime(cluster.pids).totalUs / 1e6).toFixed(0)} s of CPU`
    printRow([name, when, ...cells, untilItEnds ? took : ''])
  }
  await cluster.startNode(0)
  await phase('after a kill', () => untilTreesAreBuilt(cluster))
  await cluster.stopNode(0)
  await cluster.startNode(0)
  const tableBytes = tables().reduce((sum, table) => sum + statSync(table).size, 0)
  await phase('after a clean stop', async () => {
    // Tables hold more than the blocks that are counted, so the end shows only in the rate.
    for (let before = 0, now = 0; now < 0.9 * tableBytes || now - before > DAILY_SCRUB_BYTES;) {
      await sleep(LOOK_MS)
      before = now
      now = await scrubbedBytes(cluster)
    }
  })
  await phase('later')
  await cluster.stop()
}

/** For each page, with the background work beside it. */
async function measure(cluster: Cluster, name: string): Promise<string[]> {
  const { urls, pids } = cluster
  const db = await connect(urls, { timeoutMs: 60_000 })
  const bucket = db.bucket(name, { codec: 'bytes' })
  const readBytes = () =>
    pids.reduce(
      (sum, pid) => sum + Number(/^read_bytes: (\d+)/m.exec(readFileSync(`/proc/${pid}/io`, 'utf8'))![1]),
      0,
    )
  const [scrubbed, bytes, us] = [await scrubbedBytes(cluster), readBytes(), cpuTime(pids).totalUs]
  await forEachConcurrently([...Array(pages).keys()], 32, async () => {
    const { entries } = await bucket.page({
      prefix: userOf(Math.random() * (keys - 50)),
      reverse: true,
      limit: 20,
    })
    if (entries.length !== 20) throw new Error(`a page has ${entries.length} entries`)
  })
  const cells = [
    ((readBytes() - bytes) / pages / 1e3).toFixed(0),
    (((await scrubbedBytes(cluster)) - scrubbed) / pages / 1e3).toFixed(0),
    ((cpuTime(pids).totalUs - us) / pages / 1e3).toFixed(1),
  ]
  await db.close()
  return cells
}
