/**
 * Measures anti-entropy in one large group on two owners. First one owner lacks a key. Then a client writes to the
 * group all the time, and the trees differ whenever an exchange meets a write in flight.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from '../../../src/client/node.js'
import { makeRowKey } from '../../../src/kernel/index.js'
import { fillBelow, filledKey } from '../../storage/full-node/fill.js'
import { fillCluster } from '../../storage/full-node/filled-cluster.js'
import { Cluster } from '../../support/harness/cluster.js'
import * as option from '../../support/harness/options.js'
import { printRow, printTable } from '../../support/harness/report.js'
import { options } from '../../support/harness/run.js'
import { cpuTime } from '../../support/measure/cpu.js'
import { metricsOf, untilTreesAreBuilt } from './metrics.js'

const { keys, valueBytes, seconds, rate } = options({
  keys: option.listOf(option.whole(0, 'keys in the group', 1_000), [10_000, 100_000, 1_000_000]),
  valueBytes: option.valueBytes(200),
  seconds: option.seconds(40),
  rate: option.whole(100, 'writes a second'),
})
const BUCKET = 'bench@grouped'
const keyOf = (key: number) => `ann/${filledKey(key)}`
const rowKeyOf = (key: number) => makeRowKey(Buffer.from(BUCKET), Buffer.from(keyOf(key)))

printTable(`One group on two owners, values of ${valueBytes} bytes`, [
  'keys',
  'one missing key: CPU s',
  'MB sent',
  `${rate} writes/s: CPU of both, % of a core`,
  'exchanges that differed',
])
for (const count of keys) {
  const cluster = await Cluster.start({ nodes: 2, moreArguments: ['--cores', '1'] })
  await fetch(`${cluster.urls[0]}/v1/kv/${BUCKET}/first`, { method: 'PUT', body: '' })
  await fillCluster(cluster, count, valueBytes, rowKeyOf)
  await fillBelow(`${cluster.directory}/n1/rows`, {
    name: 'rocksdb',
    keys: 1,
    valueBytes,
    rowKeyOf: () => rowKeyOf(count),
  })
  await Promise.all([0, 1].map((node) => cluster.startNode(node)))
  await untilTreesAreBuilt(cluster)
  const builtUs = cpuTime(cluster.pids).totalUs
  while ((await metricsOf(cluster))('exchange_keys_repaired_total') === 0) await sleep(1_000)
  const [repairedUs, before] = [cpuTime(cluster.pids).totalUs, await metricsOf(cluster)]

  const db = await connect(cluster.urls, { timeoutMs: 30_000 })
  const bucket = db.bucket(BUCKET, { codec: 'bytes' })
  const writes: Promise<unknown>[] = []
  const beganMs = performance.now()
  for (; writes.length < rate * seconds; await sleep(1_000 / rate))
    while (writes.length < (rate * (performance.now() - beganMs)) / 1_000)
      writes.push(bucket.set(keyOf(Math.floor(Math.random() * count)), Buffer.alloc(valueBytes)))
  await Promise.all(writes)
  const busyPercent = (cpuTime(cluster.pids).totalUs - repairedUs) / (performance.now() - beganMs) / 10
  const after = await metricsOf(cluster)
  const grown = (name: string) => after(name) - before(name)
  const exchanges = grown('exchanges_total') + after('exchanges_in_flight')
  printRow([
    count.toLocaleString('en'),
    ((repairedUs - builtUs) / 1e6).toFixed(1),
    (before('exchange_bytes_sent_total') / 1e6).toFixed(2),
    busyPercent.toFixed(0),
    `${exchanges - grown('exchanges_total{result="same"}')} of ${exchanges}`,
  ])
  await db.close()
  await cluster.stop()
}
