/**
 * Many values expire within one minute. Measures the CPU time of their removal from all three nodes, beside that of a put
 * at full load, and the latency of clients at a steady rate, beside that just before the removal.
 *
 * The nodes' clocks are set to the end of that minute (set-clock.ts). So removal lags from its start, also with
 * few values. bench/storage/full-node measures the cost for keys without expiry, with `--build` for an earlier build.
 */

import { randomBytes } from 'node:crypto'
import { readdirSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { createHistogram, type RecordableHistogram } from 'node:perf_hooks'
import { type Client, connect } from '../../../src/client/node.js'
import { metricsOf, sum } from '../../limits/overload/metrics.js'
import { Subject } from '../../requests/peers/subject.js'
import type { PeerClient } from '../../requests/peers/system.js'
import { Cluster } from '../../support/harness/cluster.js'
import * as option from '../../support/harness/options.js'
import { freshDirectory, options } from '../../support/harness/run.js'
import { cpuTime } from '../../support/measure/cpu.js'
import { median } from '../../support/measure/statistics.js'
import { cpuTable, FIRST_INSPECTOR_PORT, Profiler } from '../../support/profiler.js'

const MINUTE_MS = 60_000
const WINDOW_MS = 3_000
const GIVE_UP_MS = 60 * MINUTE_MS
/** After a jump of its clock, a node doubts ends that are more than 30 grace periods ago. */
const GRACE_MS = 3_000
const WRITERS = 384
/** V8 compiles the code of both steps meanwhile, which weighs much in a short run and little in a long one. */
const WARM_UP_SECONDS = 45
const PUT_WINDOWS = 4
const PUT_WINDOW_MS = 1_500

const given = options({
  keys: option.whole(1_000_000, 'values that expire'),
  valueBytes: option.valueBytes(100),
  rate: option.whole(300, 'other requests a second'),
  quietSeconds: option.real(30, 'how long they are measured before the removal'),
  afterSeconds: option.whole(45, 'how long they go on afterwards, while the engine compacts', 0),
  engine: option.text('rocksdb', 'the storage engine'),
  build: option.build,
  cpuProf: option.text(undefined, 'a file for a CPU profile of the removal on one node'),
})
const { keys } = given
const directory = freshDirectory()
const firstExpiryMs = Date.now() + 60 * MINUTE_MS

async function startCluster(): Promise<Cluster> {
  const query = `graceMs=${GRACE_MS}&wallMs=${firstExpiryMs + MINUTE_MS}`
  process.env.NODE_OPTIONS = `${process.env.NODE_OPTIONS ?? ''} --import=${new URL(`set-clock.js?${query}`, import.meta.url)}`
  // As in native/rotunda.cjs, which comes too late after an import.
  process.env.UV_THREADPOOL_SIZE ??= '8'
  return Cluster.start({
    directory,
    build: given.build,
    moreArguments: ['--engine', given.engine],
    firstInspectorPort: given.cpuProf === undefined ? undefined : FIRST_INSPECTOR_PORT,
  })
}

async function fill(db: Client): Promise<void> {
  const sessions = db.bucket<Uint8Array>('sessions', { codec: 'bytes' })
  let next = 0
  const write = async () => {
    for (let key = next++; key < keys; key = next++) {
      const ttlMs = Math.floor(firstExpiryMs + (key / keys) * MINUTE_MS - Date.now())
      await sessions.put(`s${key}`, randomBytes(given.valueBytes), { context: null, ttlMs })
    }
  }
  await Promise.all(Array.from({ length: WRITERS }, write))
}

async function startLoad(cluster: Cluster, db: Client): Promise<Subject> {
  const carts = db.bucket<Uint8Array>('carts', { codec: 'bytes' })
  const contexts = new Map<string, string>()
  const client: PeerClient = {
    async put(key, value) {
      contexts.set(key, (await carts.put(key, value, { context: contexts.get(key) ?? null })).context)
    },
    get: async (key) => (await carts.get(key)).value,
    close: () => db.close(),
  }
  const served = {
    name: 'rotunda',
    pids: cluster.pids,
    connect: async () => client,
    stop: () => cluster.stop(),
  }
  const load = await Subject.start(served, { inFlight: 128, keys: 2_000, valueBytes: 1_024 })
  await load.fill(2_000)
  return load
}

/** The size of the data files, without RocksDB's write-ahead logs, which hold the steady load. */
function storedMegabytes(): string {
  const files = readdirSync(directory, { recursive: true, encoding: 'utf8' })
  const sizes = files
    .filter((file) => /rows.+/.test(file) && !(given.engine === 'rocksdb' && file.endsWith('.log')))
    .map((file) => statSync(join(directory, file), { throwIfNoEntry: false })?.size ?? 0)
  return (sizes.reduce((all, size) => all + size, 0) / 1e6).toFixed(0)
}

interface Window {
  readonly latencies: RecordableHistogram
  readonly ms: number
  /** CPU time of the nodes, and of their main threads. */
  readonly totalUs: number
  readonly mainUs: number
  /** A key counts half when its value has gone, and half when its row has. */
  readonly keys: number
}

function total(windows: readonly Window[], field: Exclude<keyof Window, 'latencies'>): number {
  return windows.reduce((all, window) => all + window[field], 0)
}

function p99Ms(windows: readonly Window[]): number {
  const all = createHistogram()
  for (const { latencies } of windows) all.add(latencies)
  return all.percentile(99) / 1_000
}

const cluster = await startCluster()
const db = await connect(cluster.urls, { timeoutMs: 30_000 })
const load = await startLoad(cluster, db)

/** Keys whose values have gone, and those whose rows have. A round's leader counts a key when all owners are done. */
async function progress(): Promise<{ values: number; rows: number }> {
  const nodes = await Promise.all(cluster.clientPorts.map(metricsOf))
  return {
    values: sum(nodes, 'rotunda_expired_keys_total'),
    rows: sum(nodes, 'rotunda_tombstones_reaped_total'),
  }
}

/** Runs the steady load until `isOver`, which is given the seconds so far and the rows that have gone. */
async function phase(name: string, isOver: (seconds: number, rows: number) => boolean): Promise<Window[]> {
  const windows: Window[] = []
  const sample = async () => ({ ...(await progress()), ...cpuTime(cluster.pids), atMs: performance.now() })
  const first = await sample()
  for (let before = first; ;) {
    const { latencies } = await load.run('mixed', WINDOW_MS, given.rate)
    const now = await sample()
    const window = {
      latencies,
      ms: now.atMs - before.atMs,
      totalUs: now.totalUs - before.totalUs,
      mainUs: now.mainUs - before.mainUs,
      keys: (now.values - before.values + now.rows - before.rows) / 2,
    }
    windows.push(window)
    before = now
    const seconds = (now.atMs - first.atMs) / 1_000
    console.log(
      `${name}, ${seconds.toFixed(0)} s: p99 ${p99Ms([window]).toFixed(1)} ms, ${now.values} values and ${now.rows} rows gone, ${storedMegabytes()} MB, ${(window.totalUs / window.ms / 1_000).toFixed(2)} cores`,
    )
    if (isOver(seconds, now.rows)) return windows
    if (seconds * 1_000 > GIVE_UP_MS) throw new Error('the values do not go')
  }
}

/** The CPU time of a put at full load, in several windows: those with a compaction cost much more. */
async function putTimesUs(): Promise<number[]> {
  const times: number[] = []
  while (times.length < PUT_WINDOWS) {
    const { serverUs, operations } = await load.run('put', PUT_WINDOW_MS)
    times.push(serverUs / operations)
  }
  return times
}

await fill(db)
const putsBefore = await putTimesUs()
// The nodes catch up with the full load.
await load.run('mixed', WINDOW_MS, given.rate)
const quiet = await phase('quiet', (seconds) => seconds >= given.quietSeconds)

const profiler = given.cpuProf === undefined ? undefined : await Profiler.attach(FIRST_INSPECTOR_PORT)
await profiler?.startCpu()
for (let node = 0; node < cluster.size; node++) cluster.signal(node, 'SIGUSR2')
const removal = await phase('removal', (_, rows) => rows >= keys)
const profile = await profiler?.stopCpu(given.cpuProf!)
profiler?.detach()
if (profile !== undefined)
  console.log(cpuTable('removal, with the steady load', profile, total(removal, 'mainUs') / keys))
if (given.afterSeconds > 0) await phase('after', (seconds) => seconds >= given.afterSeconds)
const putUs = median([...putsBefore, ...(await putTimesUs())])

function report(name: string, windows: readonly Window[]): void {
  const quietUs = (total(quiet, 'totalUs') / total(quiet, 'ms')) * total(windows, 'ms')
  const valueUs = (total(windows, 'totalUs') - quietUs) / total(windows, 'keys')
  const [busyMs, quietMs] = [p99Ms(windows), p99Ms(quiet)]
  console.log(
    `${name}: ${((1_000 * total(windows, 'keys')) / total(windows, 'ms')).toFixed(0)} values a second`,
    `\n  CPU ${valueUs.toFixed(0)} µs a value, ${putUs.toFixed(0)} µs a put at full load: ${(valueUs / putUs).toFixed(2)} ×`,
    `\n  p99 ${busyMs.toFixed(1)} ms, ${quietMs.toFixed(1)} ms quiet: ${(busyMs / quietMs).toFixed(2)} ×`,
  )
}

// Windows in which nothing went would make the p99 look better.
const working = removal.filter((window) => window.keys > 0)
const warm = working.slice(Math.ceil((WARM_UP_SECONDS * 1_000) / WINDOW_MS))
console.log(`${keys} values left all nodes in ${(total(removal, 'ms') / 1_000).toFixed(0)} s`)
report('the whole removal', working)
if (warm.length > 0) report(`after its first ${WARM_UP_SECONDS} s`, warm)
