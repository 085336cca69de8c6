/**
 * Background work on a real RocksDB with many rows: building trees, listing and reading rows for exchanges, finding
 * tombstones. No slice may block the node for long. The test measures the thread's CPU time, which Linux reports in
 * nanoseconds, because wall time includes other processes.
 */

import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import test from 'ava'
import { makeRow, type StoredRow } from '../../bench/anti-entropy/replica.js'
import { limits } from '../../src/common/limits.js'
import { eventLoopScheduler, systemClock } from '../../src/io/clock.js'
import { digestOf } from '../../src/kernel/index.js'
import { SegmentLister } from '../../src/node/anti-entropy/segment-lister.js'
import { BucketCounts } from '../../src/node/replica/bucket-counts.js'
import { Replica, readEach } from '../../src/node/replica/replica.js'
import { UnseenRanges } from '../../src/node/replica/tombstones.js'
import { TreeStore } from '../../src/node/replica/tree-store.js'
import type { StorageGuard } from '../../src/node/storage/index.js'
import { RING_BITS, Trees } from '../../src/protocol/anti-entropy/trees.js'
import { Governor } from '../../src/protocol/background/governor.js'
import { ActorSource } from '../../src/protocol/replica/actor-source.js'
import { StorageNode } from './storage-node.js'

const CPU_TIME = `/proc/self/task/${process.pid}/schedstat`
const BOUND_MS = 5
const PARTITIONS = 256
const quiet = () => {}
const log = { debug: quiet, info: quiet, warn: quiet, error: quiet }
/** No rate limit. */
const governor = new Governor(0, { least: 1e9, most: 1e9, windowMs: 500, longestMs: 5_000 })

/** The CPU time of this thread. */
function cpuMs(): number {
  // Linux updates the figure at each tick, which may be 4 ms apart, and when a thread asks for its usage.
  process.cpuUsage()
  return Number(readFileSync(CPU_TIME, 'latin1').split(' ')[0]) / 1e6
}

/** Records each slice's CPU time, by kind. Nested slices count towards the outer one. */
function watch(guard: StorageGuard): Map<string, number[]> {
  const used = new Map<string, number[]>()
  const run = guard.slices.run.bind(guard.slices)
  let isWithin = false
  guard.slices.run = (kind, slice) => {
    if (isWithin) return slice()
    isWithin = true
    const began = cpuMs()
    try {
      return run(kind, slice)
    } finally {
      isWithin = false
      const found = used.get(kind) ?? []
      found.push(cpuMs() - began)
      used.set(kind, found)
    }
  }
  return used
}

async function fill(guard: StorageGuard, rows: Iterator<StoredRow>): Promise<void> {
  for (;;) {
    const operations = Array.from({ length: 2_000 }, () => rows.next().value as StoredRow | undefined)
      .filter((stored) => stored !== undefined)
      .map(({ rowKey, row }) => ({ type: 'row', rowKey, row: row as Uint8Array, isNew: true }) as const)
    if (operations.length === 0) return
    await new Promise<void>((resolve, reject) =>
      guard.write(operations, (fault) => (fault === undefined ? resolve() : reject(fault))),
    )
  }
}

function* rows(count: number, valueBytes: number): Generator<StoredRow> {
  for (let key = 0; key < count; key++) yield makeRow(`key ${key}`, 1, 1, valueBytes)
}

function replicaOver(guard: StorageGuard, trees: Trees): Replica {
  const stores = { guard, scheduler: eventLoopScheduler, log, lost: 'nothing' } as const
  const { hintBytes, unusedEntries, tombstoneBytes } = limits
  const caps = { hintBytes, unusedEntries, tombstoneBytes, unseen: new UnseenRanges(false) }
  const listener = { keyEffect: quiet, hintEffect: quiet, wake: quiet }
  return new Replica({ ...stores, ...caps }, new ActorSource('00'.repeat(8), 1), true, trees, listener)
}

async function buildTrees(guard: StorageGuard, trees: Trees): Promise<void> {
  const treeStore = new TreeStore({
    bucketCounts: new BucketCounts(),
    expiryIndex: { repair() {} },
    ...{ clock: systemClock, log, guard, trees, governor },
    tombstones: {
      observeScan: quiet,
      forgetAll: quiet,
      save: (done) => done(),
      record: () => new Uint8Array(0),
    },
    indexHasGaps: false,
  })
  while (trees.stale > 0) {
    governor.tick(systemClock.monotonicMs())
    treeStore.tick(systemClock.monotonicMs())
    await new Promise((resolve) => setTimeout(resolve, 1))
  }
}

/** All rows, as for an exchange in which everything differs: listed with their digests. */
async function listAll(guard: StorageGuard, trees: Trees): Promise<Uint8Array[]> {
  const lister = new SegmentLister(guard, trees, governor)
  const found: Uint8Array[] = []
  const segments = Array.from({ length: limits.exchangeSegments }, (_, index) => index)
  for (let first = 0; first < 2 ** RING_BITS; first += 16 * segments.length) {
    const wanted = segments.map((segment) => first + 16 * segment)
    for (let from: Uint8Array = new Uint8Array(0); ; ) {
      const wish = { kind: 'list-segments', segments: wanted, from, to: new Uint8Array(0) } as const
      const { rows: listed, next } = await new Promise<Parameters<Parameters<SegmentLister['list']>[1]>[0]>(
        (resolve) =>
          lister.list(wish, (answer) => {
            for (const { object } of answer.rows) if (object !== undefined) digestOf(object)
            resolve(answer)
          }),
      )
      found.push(...listed.map(({ rowKey }) => rowKey))
      if (next.length === 0) break
      from = next
    }
  }
  return found
}

async function findTombstones({ tombstones }: Replica): Promise<void> {
  for (let nowMs = 0; !tombstones.isComplete; nowMs += 250) {
    tombstones.tick(
      nowMs,
      () => true,
      () => true,
    )
    await new Promise((resolve) => setTimeout(resolve, 1))
  }
}

async function readAll(guard: StorageGuard, replica: Replica, keys: readonly Uint8Array[]): Promise<number> {
  let read = 0
  for (let from = 0; from < keys.length; from += limits.exchangeRows)
    await new Promise<void>((resolve) =>
      readEach({ guard, replica }, keys.slice(from, from + limits.exchangeRows), {
        kind: 'exchange',
        each: ({ object }) => {
          if (object !== undefined) read += digestOf(object).length > 0 ? 1 : 0
          return true
        },
        done: resolve,
      }),
    )
  return read
}

function percentile(values: readonly number[], share: number): number {
  const sorted = values.toSorted((left, right) => left - right)
  return sorted[Math.min(sorted.length - 1, Math.floor(sorted.length * share))]!
}

const inTime = existsSync(CPU_TIME) ? test.serial : test.serial.skip

for (const { count, valueBytes } of [
  { count: 200_000, valueBytes: 100 },
  { count: 150, valueBytes: 1024 * 1024 },
])
  inTime(`no slice takes long over ${count} rows of ${valueBytes} bytes`, async (t) => {
    t.timeout(240_000, 'many rows')
    const directory = mkdtempSync(join(tmpdir(), 'rotunda-slices-'))
    t.teardown(() => rmSync(directory, { recursive: true, force: true }))
    const node = new StorageNode(directory, { cacheBytes: 0, writeBufferBytes: 8 << 20 })
    await node.open()
    const { guard } = node
    await fill(guard, rows(count, valueBytes))
    const used = watch(guard)
    const trees = new Trees(PARTITIONS, false)
    await buildTrees(guard, trees)
    t.is(
      Array.from({ length: PARTITIONS }, (_, partition) => trees.rowsOf(partition)).reduce((a, b) => a + b),
      count,
    )
    const replica = replicaOver(guard, trees)
    await findTombstones(replica)
    const keys = await listAll(guard, trees)
    t.true(keys.length > count / 32, `${keys.length} keys listed`)
    t.is(await readAll(guard, replica, keys), keys.length)
    for (const kind of ['scan', 'trees', 'exchange', 'reaping']) {
      const took = used.get(kind)!
      const [p99, longest] = [percentile(took, 0.99), Math.max(...took)]
      t.log(`${kind}: ${took.length} slices, p99 ${p99.toFixed(2)} ms, longest ${longest.toFixed(2)} ms`)
      t.true(p99 < BOUND_MS, `${kind}: p99 ${p99} ms`)
    }
    await node.close()
  })
