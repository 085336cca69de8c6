/**
 * Many values expire within one minute. Measures how long their removal from all three nodes
 * takes, and the latency of clients at a steady rate meanwhile. The quiet p99 is taken just before the removal.
 *
 * bench/full-node measures the cost for keys without expiry, with `--build` for an earlier build.
 */

import { randomBytes } from 'node:crypto'
import { readdirSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { Histogram } from '../../src/cli/commands/bench/histogram.js'
import { type Client, connect } from '../../src/client/node.js'
import { limits } from '../../src/common/limits.js'
import { Cluster } from '../harness/cluster.js'
import * as option from '../harness/options.js'
import { freshDirectory, options } from '../harness/run.js'
import { metricsOf, sum } from '../overload/metrics.js'
import { Subject } from '../peers/subject.js'
import type { PeerClient } from '../peers/system.js'

const MINUTE_MS = 60_000
const WINDOW_MS = 10_000
const GIVE_UP_MS = 30 * MINUTE_MS
const WRITERS = 384

const given = options({
  keys: option.whole(1_000_000, 'values that expire'),
  valueBytes: option.valueBytes(100),
  fillSeconds: option.real(undefined, 'the time allowed for writing them; the first one expires then'),
  rate: option.whole(300, 'other requests a second'),
  engine: option.text('rocksdb', 'the storage engine'),
})
const { keys } = given
const directory = freshDirectory()

/** Returns the time at which the first value expires. */
async function fill(db: Client): Promise<number> {
  const sessions = db.bucket<Uint8Array>('sessions', { codec: 'bytes' })
  const firstExpiryMs = Date.now() + 1_000 * (given.fillSeconds ?? keys / 4_000)
  let next = 0
  const write = async () => {
    for (let key = next++; key < keys; key = next++) {
      const ttlMs = Math.floor(firstExpiryMs + (key / keys) * MINUTE_MS - Date.now())
      if (ttlMs <= 0) throw new Error(`only ${key} values were written in time: raise --fill-seconds`)
      await sessions.put(`s${key}`, randomBytes(given.valueBytes), { context: null, ttlMs })
    }
  }
  await Promise.all(Array.from({ length: WRITERS }, write))
  return firstExpiryMs
}

/** The size of the data files, without RocksDB's write-ahead logs, which hold the steady load. */
function storedMegabytes(): string {
  const files = readdirSync(directory, { recursive: true, encoding: 'utf8' })
  const sizes = files
    .filter((file) => /rows.+/.test(file) && !(given.engine === 'rocksdb' && file.endsWith('.log')))
    .map((file) => statSync(join(directory, file), { throwIfNoEntry: false })?.size ?? 0)
  return (sizes.reduce((all, size) => all + size, 0) / 1e6).toFixed(0)
}

function p99Ms(latency: Histogram): number {
  return latency.quantile(0.99) / 1_000
}

async function bench(cluster: Cluster, db: Client): Promise<void> {
  const carts = db.bucket<Uint8Array>('carts', { codec: 'bytes' })
  const client: PeerClient = {
    put: (key, value) => carts.set(key, value),
    get: async (key) => (await carts.get(key)).value,
    close: () => db.close(),
  }
  const served = {
    name: 'rotunda',
    pids: cluster.pids,
    connect: async () => client,
    stop: () => cluster.stop(),
  }
  const load = await Subject.start(served, {
    inFlight: 128,
    keys: 2_000,
    valueBytes: 1_024,
    rate: given.rate,
  })
  await load.fill(2_000)
  const firstExpiryMs = await fill(db)
  const sinceLastEnd = () => ((Date.now() - firstExpiryMs - MINUTE_MS) / 1_000).toFixed(0)

  /** Returns how many rows have gone. A round's leader counts a row when all owners have dropped it. */
  async function window(into: Histogram): Promise<number> {
    const { latencies: latency, serverUs } = await load.run('mixed', WINDOW_MS)
    into.add(latency)
    const cores = serverUs / 1_000 / WINDOW_MS
    const nodes = await Promise.all(cluster.clientPorts.map(metricsOf))
    const gone = sum(nodes, 'rotunda_tombstones_reaped_total')
    const rateLimits = nodes.map((node) => node.get('rotunda_background_grant')?.toFixed(0)).join('/')
    console.log(
      `${sinceLastEnd()} s: p99 ${p99Ms(latency).toFixed(1)} ms, ${sum(nodes, 'rotunda_expired_keys_total')} values and ${gone} rows gone, ${storedMegabytes()} MB, ${cores.toFixed(2)} cores, grants ${rateLimits}`,
    )
    return gone
  }

  const [uncounted, quiet, busy] = [new Histogram(), new Histogram(), new Histogram()]
  const quietUntilMs = firstExpiryMs + limits.expiryGraceMs - WINDOW_MS
  while (Date.now() < quietUntilMs) await window(Date.now() < quietUntilMs - MINUTE_MS ? uncounted : quiet)
  while ((await window(busy)) < keys)
    if (Date.now() > firstExpiryMs + GIVE_UP_MS) throw new Error('they do not go')
  const seconds = sinceLastEnd()
  // The engine compacts now: these windows show the space coming back.
  for (let count = 0; count < 4; count++) await window(uncounted)
  console.log(
    `${keys} values had left all nodes ${seconds} s after the last end; p99 ${p99Ms(busy).toFixed(1)} ms beside ${p99Ms(quiet).toFixed(1)} ms quiet: ${(p99Ms(busy) / p99Ms(quiet)).toFixed(2)} ×`,
  )
}

const cluster = await Cluster.start({ directory, moreArguments: ['--engine', given.engine] })
await bench(cluster, await connect(cluster.urls, { timeoutMs: 30_000 }))
