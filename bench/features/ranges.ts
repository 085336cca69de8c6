/**
 * Measures pages with values in a large bucket: the first and the last in both directions, and a page beside single
 * gets of as many keys. Calls go one at a time, through the client. Last comes the list of many buckets.
 */
import { existsSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from '../../src/client/node.js'
import type { ClusterJson } from '../../src/common/status/cluster-json.js'
import { readSecret } from '../../src/io/secret.js'
import { cursorAt } from '../../src/server/buckets.js'
import { TokenSealer } from '../../src/server/sealed-token.js'
import { FILLED_BUCKET, filledKey } from '../storage/full-node/fill.js'
import { fillCluster } from '../storage/full-node/filled-cluster.js'
import { Cluster } from '../support/harness/cluster.js'
import * as option from '../support/harness/options.js'
import { printRow, printTable } from '../support/harness/report.js'
import { atEnd, options } from '../support/harness/run.js'
import { cpuTime } from '../support/measure/cpu.js'
import { inTurns, median } from '../support/measure/statistics.js'

const { keys, nodes, limit, valueBytes, rounds, calls, buckets, treeSeconds, data, port } = options({
  keys: option.whole(1_000_000, 'keys in the bucket', 1_000),
  nodes: option.whole(5, 'members', 3, 9),
  limit: option.whole(20, 'keys of a page', 1, 500),
  valueBytes: option.valueBytes(100),
  rounds: option.whole(5, 'turns of each measurement; with 0 the nodes are only filled', 0),
  calls: option.whole(60, 'calls in a turn'),
  buckets: option.whole(4_700, 'further buckets, with a key each', 0),
  treeSeconds: option.whole(600, 'the longest wait for the hash trees of the filled nodes', 0),
  data: option.text(undefined, 'a folder that keeps the nodes for the next run'),
  port: option.whole(7_940, 'the first of two ports for each node', 1, 65_000),
})
const POLL_MS = 200

const ports = Array.from({ length: 2 * nodes }, (_, at) => port + at)
const peers = ports.slice(nodes).map((peer) => `127.0.0.1:${peer}`)
const kept = data && join(data, `${nodes}x${keys}x${valueBytes}`)
const isFilled = kept !== undefined && existsSync(join(kept, 'filled'))
if (kept && !isFilled) rmSync(kept, { recursive: true, force: true })
const cluster = await Cluster.start({
  nodes,
  ports,
  moreArguments: ['--join', peers.join()],
  ...(kept && { directory: kept }),
})
const all = [...cluster.urls.keys()]
if (!isFilled) {
  await fillCluster(cluster, keys, valueBytes)
  writeFileSync(join(cluster.directory, 'filled'), '')
  await Promise.all(all.map((node) => cluster.startNode(node)))
}
// Building the hash trees would count as the cost of pages. A clean stop saves them.
const untilMs = performance.now() + treeSeconds * 1_000
for (const url of cluster.urls) {
  const hasTrees = async () => /^rotunda_trees_stale 0$/m.test(await (await fetch(`${url}/metrics`)).text())
  while (!(await hasTrees()) && performance.now() < untilMs) await sleep(POLL_MS)
  if (!(await hasTrees())) console.log(`${url} still builds its hash trees, which adds to all figures`)
}

const db = await connect(cluster.urls, { timeoutMs: 30_000 })
atEnd(() => db.close())
const bucket = db.bucket(FILLED_BUCKET, { codec: 'bytes' })
const { clusterId } = (await (await fetch(`${cluster.urls[0]}/v1/cluster`)).json()) as ClusterJson
const secrets = readSecret(join(cluster.directory, 'secret')).keys.map((key) => Buffer.from(key))
const tokens = new TokenSealer(secrets, () => clusterId)

/** The cursor that the page before would give. Paging all the way there would take a minute. */
function cursorBefore(depth: number, reverse: boolean): string | null {
  const range = { bucket: Buffer.from(FILLED_BUCKET), prefix: Buffer.alloc(0), reverse }
  const after = filledKey(reverse ? keys - depth : depth - 1)
  return cursorAt({ tokens }, range, depth === 0 ? undefined : Buffer.from(after))
}

async function page(depth: number, reverse: boolean): Promise<void> {
  const { entries, cursor } = await bucket.page({ limit, reverse, cursor: cursorBefore(depth, reverse) })
  const isRight = entries.every(
    ([key], at) => key === filledKey(reverse ? keys - 1 - depth - at : depth + at),
  )
  if (!isRight || entries.length !== limit || (cursor === undefined) !== (depth + limit === keys))
    throw new Error(`the page at ${depth} is wrong`)
}

const keysAt = (depth: number) => Array.from({ length: limit }, (_, at) => filledKey(depth + at))
const anywhere = () => Math.floor(Math.random() * (keys - limit))

async function oneByOne(depth: number): Promise<void> {
  for (const key of keysAt(depth)) await bucket.get(key)
}

const CALLS: Readonly<Record<string, () => Promise<unknown>>> = {
  'first page': () => page(0, false),
  'last page': () => page(keys - limit, false),
  'first page, reverse': () => page(0, true),
  'last page, reverse': () => page(keys - limit, true),
  'gets of the first page, together': () => bucket.getMany(keysAt(0)),
  'gets of the first page, one by one': () => oneByOne(0),
  'a page anywhere': () => page(anywhere(), false),
  'gets anywhere, together': () => bucket.getMany(keysAt(anywhere())),
  'gets anywhere, one by one': () => oneByOne(anywhere()),
}

async function turn(call: () => Promise<unknown>): Promise<{ ms: number; cpuUs: number }> {
  const beforeUs = cpuTime(cluster.pids).totalUs
  const tookMs: number[] = []
  for (let left = calls; left > 0; left--) {
    const beganMs = performance.now()
    await call()
    tookMs.push(performance.now() - beganMs)
  }
  return { ms: median(tookMs), cpuUs: (cpuTime(cluster.pids).totalUs - beforeUs) / calls }
}

if (rounds > 0) {
  // The first turn compiles the code.
  const turns = await inTurns(
    rounds + 1,
    Object.values(CALLS).map((call) => () => turn(call)),
  )
  printTable(`${limit} of ${keys} keys with values, ${nodes} nodes`, [
    'call',
    'p50 ms',
    'CPU µs of all nodes',
  ])
  for (const [at, name] of Object.keys(CALLS).entries()) {
    const timed = turns[at]!.slice(1)
    printRow([
      name,
      median(timed.map(({ ms }) => ms)).toFixed(2),
      median(timed.map(({ cpuUs }) => cpuUs)).toFixed(0),
    ])
  }
  for (let from = 0; from < buckets; from += 100) {
    const names = Array.from({ length: Math.min(100, buckets - from) }, (_, at) => `tenant-${from + at}`)
    await Promise.all(names.map((name) => db.bucket(name).set('key', 1, { w: 'all' })))
  }
  const beganMs = performance.now()
  let listed = 0
  for await (const _ of db.buckets()) listed++
  console.log(`\n${listed} buckets are listed in ${((performance.now() - beganMs) / 1_000).toFixed(2)} s`)
}
await db.close()
await (kept ? Promise.all(all.map((node) => cluster.stopNode(node))) : cluster.stop())
