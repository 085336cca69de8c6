/**
 * The latency of each kind of call while one node's disk is slow, beside the same calls on healthy disks. Calls come at a
 * steady rate, and the nodes take them in turns, the slow one too. The slow window begins when the disk turns slow.
 *
 * Each node gets a disk of its own: a preloaded library makes its syncs wait instead of syncing. Needs Linux and `cc`.
 */
import { execFileSync } from 'node:child_process'
import { renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from '../../src/client/node.js'
import { Cluster } from '../support/harness/cluster.js'
import * as option from '../support/harness/options.js'
import { figure, printRow, printTable, quantiles } from '../support/harness/report.js'
import { freshDirectory, options } from '../support/harness/run.js'

type Client = Awaited<ReturnType<typeof connect>>

const NODES = 3
const KEYS = 200
const WARM_SECONDS = 10
const VALUE = { note: 'x'.repeat(100) }

const keyOf = (count: number) => `k${count % KEYS}`

/** Reads ask for keys that were just written. */
const CALLS = {
  put: (db, count) => db.bucket('new').put(`k${count}`, VALUE, { context: null }),
  set: (db, count) => db.bucket('plain').set(keyOf(count), VALUE),
  get: (db, count) => db.bucket('plain').get(keyOf(count - 2)),
  page: (db) => db.bucket('plain').page({ limit: 10 }),
  change: (db, count) => db.documents('documents').change(keyOf(count), { increment: { count: 1 } }),
  'atomic-set': (db, count) => db.atomic('atomic').set(keyOf(count), VALUE),
  'atomic-get': (db, count) => db.atomic('atomic').get(keyOf(count - 2)),
  increment: (db, count) => db.atomic('counters').increment(`k${count % 7}`),
} satisfies Record<string, (db: Client, count: number) => Promise<unknown>>

const KINDS = Object.keys(CALLS) as (keyof typeof CALLS)[]
const MODES = ['fsync', 'buffered', 'memory'] as const

const given = options({
  modes: option.someOf(MODES, MODES, 'values of --durability'),
  calls: option.someOf(KINDS, KINDS, 'the kinds of calls that run together'),
  rate: option.whole(10, 'calls of each kind in a second'),
  seconds: option.seconds(35),
  usualMs: option.whole(10, 'how long a sync of a healthy disk takes', 0),
  slowMs: option.whole(900, 'how long one of a slow disk takes'),
  slowDisks: option.whole(1, 'how many disks turn slow', 1, NODES),
  build: option.build,
})

const SYNC_SOURCE = `
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>
int fdatasync(int fd) {
  int ms = 0;
  FILE *file = fopen(getenv("SYNC_MS_FILE"), "r");
  if (file == NULL || fscanf(file, "%d", &ms) != 1) abort();
  fclose(file);
  usleep(1000 * ms);
  return 0;
}`

const directory = freshDirectory()
const library = join(directory, 'sync.so')
execFileSync('cc', ['-shared', '-fPIC', '-o', library, '-x', 'c', '-'], { input: SYNC_SOURCE })
const syncFiles = Array.from({ length: NODES }, (_, node) => join(directory, `sync-${node}`))

function setSlowDisks(count: number): void {
  for (const [node, file] of syncFiles.entries()) {
    writeFileSync(`${file}.new`, String(node < count ? given.slowMs : given.usualMs))
    renameSync(`${file}.new`, file)
  }
}

let count = KEYS

/** The latencies of each kind. No call waits for an earlier one, so a slow answer hides no others. */
async function run(clients: readonly Client[], seconds: number): Promise<number[][]> {
  const { calls, rate } = given
  const latencies = calls.map((): number[] => [])
  const open: Promise<unknown>[] = []
  const startMs = performance.now()
  for (let step = 0; step < seconds * rate * calls.length; step++) {
    const kind = step % calls.length
    if (kind === 0) count++
    await sleep(startMs + (1_000 * step) / (rate * calls.length) - performance.now())
    const begunMs = performance.now()
    const call = CALLS[calls[kind]!](clients[(count + kind) % NODES]!, count)
    open.push(call.then(() => latencies[kind]!.push(performance.now() - begunMs)))
  }
  await Promise.all(open)
  return latencies
}

const HEAD = ['mode', 'call', 'healthy: p50', 'p99', 'slow: p50', 'p99', 'max', 'p99 × healthy']
printTable(`${given.slowDisks} of ${NODES} disks with syncs of ${given.slowMs} ms; latencies in ms`, HEAD)
for (const durability of given.modes) {
  setSlowDisks(0)
  const prefixes = syncFiles.map((file) => ['env', `LD_PRELOAD=${library}`, `SYNC_MS_FILE=${file}`])
  const cluster = await Cluster.start({ durability, prefixes, build: given.build })
  const clients = await Promise.all(
    cluster.urls.map((url) => connect(url, { direct: false, timeoutMs: 30_000 })),
  )
  await run(clients, WARM_SECONDS)
  const healthy = await run(clients, given.seconds)
  setSlowDisks(given.slowDisks)
  const slow = await run(clients, given.seconds)
  for (const [kind, name] of given.calls.entries()) {
    const [before, after] = [quantiles(healthy[kind]!), quantiles(slow[kind]!)]
    const cells = [
      before.p50,
      before.p99,
      after.p50,
      after.p99,
      Math.max(...slow[kind]!),
      after.p99 / before.p99,
    ]
    printRow([durability, name, ...cells.map((cell) => figure([cell]))])
  }
  setSlowDisks(0)
  await Promise.all(clients.map((client) => client.close()))
  await cluster.stop()
}
