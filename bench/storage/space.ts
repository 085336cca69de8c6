/** Disk space, on one node: what `rotunda usage` costs, what comes back by itself, and what `rotunda compact` needs. */
import { randomBytes } from 'node:crypto'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from '../../src/client/node.js'
import { forEachConcurrently } from '../../src/common/concurrency.js'
import type { UsageJson } from '../../src/common/status/cluster-json.js'
import { directoryBytes } from '../../src/io/space.js'
import { makeRowKey } from '../../src/kernel/index.js'
import { BucketCounts } from '../../src/node/2-local/replica/bucket-counts.js'
import { makeRow } from '../../test/unit/node/storage/storage-world.js'
import { Cluster } from '../support/harness/cluster.js'
import * as option from '../support/harness/options.js'
import { figure, printRow, printTable } from '../support/harness/report.js'
import { fail, options } from '../support/harness/run.js'
import { cpuTime } from '../support/measure/cpu.js'
import { median } from '../support/measure/statistics.js'
import { measured } from './backup/command.js'
import { fillCluster } from './full-node/filled-cluster.js'

const CASES = { usage: askUsage, put: countPuts, clear: clearHalf, compact }
const NAMES = Object.keys(CASES) as (keyof typeof CASES)[]

const { only, engine, keys, clearedMb, compactedMb } = options({
  only: option.someOf(NAMES, NAMES, 'the cases'),
  engine: option.oneOf(['rocksdb', 'log', 'lmdb'], 'rocksdb', 'the engine of clear and compact'),
  keys: option.whole(5_000_000, 'usage: keys of the larger database', 1_000),
  clearedMb: option.whole(400, 'clear: MB of values, of which half are cleared'),
  compactedMb: option.whole(2_000, 'compact: MB of values'),
})

printTable(`Disk space, with ${engine}`, ['', 'measured', 'beside', 'ratio'])
for (const name of only) await CASES[name]()

function row(name: string, value: number, reference: number): void {
  printRow([name, figure([value]), figure([reference]), (value / reference).toPrecision(3)])
}

async function request(
  node: Cluster,
  method: string,
  path: string,
  body?: Uint8Array<ArrayBuffer>,
): Promise<string> {
  for (;;) {
    const answer = await fetch(`${node.urls[0]}${path}`, { method, ...(body && { body }) })
    const text = await answer.text()
    if (answer.ok) return text
    if (answer.status !== 503) throw new Error(`${method} ${path}: ${text}`)
    await sleep(200)
  }
}

async function usageOf(node: Cluster): Promise<UsageJson> {
  return JSON.parse(await request(node, 'GET', '/v1/cluster/usage'))
}

/** Real puts, because the order of writes decides how tables overlap. Keys begin with 00 to 99. */
async function filled(megabytes: number, valueBytes: number): Promise<Cluster> {
  const node = await Cluster.start({ nodes: 1, durability: 'os', moreArguments: ['--engine', engine] })
  await forEachConcurrently(Array(Math.ceil((megabytes * 1e6) / valueBytes)).keys(), 16, async (key) => {
    await request(
      node,
      'PUT',
      `/v1/kv/b/${`${key % 100}`.padStart(2, '0')}-${key}?timeout=60000`,
      randomBytes(valueBytes),
    )
  })
  return node
}

async function clear(node: Cluster, prefixes: readonly string[]): Promise<void> {
  for (const prefix of prefixes)
    await request(node, 'POST', `/v1/buckets/b/clear?prefix=${prefix}&timeout=60000`)
}

async function diskMb({ directory }: Cluster): Promise<number> {
  const bytesOf = (name: string) => directoryBytes(join(directory, 'n1', name)).catch(() => 0)
  return ((await bytesOf('rows')) + (await bytesOf('rows-copy'))) / 1e6
}

/** The size once it has not changed for `quietSeconds`, or after ten minutes. */
async function settledMb(node: Cluster, quietSeconds: number): Promise<number> {
  let [size, quiet] = [0, 0]
  for (let seconds = 0; seconds < 600 && quiet < quietSeconds; seconds++) {
    await sleep(1_000)
    const now = await diskMb(node)
    quiet = Math.abs(now - size) < 1 ? quiet + 1 : 0
    size = now
  }
  return size
}

async function askUsage(): Promise<void> {
  const nodes: Cluster[] = []
  for (const count of [keys, Math.floor(keys / 10)]) {
    const node = await Cluster.start({ nodes: 1 })
    await fillCluster(node, count, 10)
    await node.startNode(0)
    while ((await usageOf(node)).coverage < 1) await sleep(1_000)
    await node.stopNode(0)
    await node.startNode(0)
    const { coverage, buckets } = await usageOf(node)
    if (coverage < 1 || buckets[0]?.keys !== count)
      fail(`${buckets[0]?.keys} of ${count} keys are counted after a restart`)
    nodes.push(node)
  }
  const compare = async (name: string, rounds: number, ask: (node: Cluster) => Promise<unknown>) => {
    const times = nodes.map((): number[] => [])
    for (let turn = 0; turn < 2 * rounds; turn++) {
      const beganMs = performance.now()
      await ask(nodes[turn % 2]!)
      times[turn % 2]!.push(performance.now() - beganMs)
    }
    row(`${name} with ${keys} keys, beside a tenth of them, ms`, median(times[0]!), median(times[1]!))
  }
  await compare('rotunda usage', 9, (node) => measured('usage', '--url', node.urls[0]!))
  await compare('its route', 200, usageOf)
  for (const node of nodes) await node.stop()
}

/** Two builds differ by more than this from run to run, so the count is timed alone: overwrites, in changing buckets. */
async function countPuts(): Promise<void> {
  const [counts, stored, commits, puts] = [
    new BucketCounts(),
    makeRow('0123456789abcdef', 'v'.repeat(100)),
    2e6,
    50_000,
  ]
  const rowKeys = Array.from({ length: 10_000 }, (_, at) =>
    makeRowKey(Buffer.from(`bucket-${at % 10}`), Buffer.from(`${at}`)),
  )
  for (const rowKey of rowKeys) counts.committed(rowKey, undefined, stored)
  const before = process.cpuUsage()
  for (let at = 0; at < commits; at++) counts.committed(rowKeys[at % rowKeys.length]!, stored, stored)
  const countUs = process.cpuUsage(before).user / commits

  const node = await Cluster.start({ nodes: 1 })
  const db = await connect(node.urls, { timeoutMs: 30_000 })
  const setAll = () =>
    db
      .bucket<string>('b')
      .setMany(Array.from({ length: puts }, (_, at) => [`${at}`, 'v'.repeat(100)] as const))
  await setAll()
  const { totalUs } = cpuTime(node.pids)
  await setAll()
  row(
    'counting a put, beside the put in setMany, µs of CPU',
    countUs,
    (cpuTime(node.pids).totalUs - totalUs) / puts,
  )
  await db.close()
  await node.stop()
}

async function clearHalf(): Promise<void> {
  const node = await filled(clearedMb, 20_000)
  await clear(node, ['0', '1'])
  await node.stopNode(0)
  await node.startNode(0)
  await clear(node, ['2', '3', '4'])
  row('disk after half is cleared, beside the live values, MB', await settledMb(node, 75), clearedMb / 2)
  await node.stop()
}

async function compact(): Promise<void> {
  const node = await filled(compactedMb, 100_000)
  for (const [prefix, which] of [
    ['00', 'first'],
    ['01', 'second'],
  ] as const) {
    await clear(node, [prefix])
    const beforeMb = await settledMb(node, 10)
    let peakMb = beforeMb
    const timer = setInterval(async () => {
      const nowMb = await diskMb(node)
      peakMb = Math.max(peakMb, nowMb)
    }, 50)
    await measured('compact', '--wait', '--url', node.urls[0]!).finally(() => clearInterval(timer))
    row(`free space for a ${which} compact, beside the values, MB`, peakMb - beforeMb, compactedMb)
  }
  await node.stop()
}
