/**
 * Background work on a real RocksDB with many rows: building trees, listing and reading rows for exchanges, finding
 * tombstones. No slice may block the node for long. The test counts the rows and bytes that each slice handles.
 * How long they take depends on the host: `npm run bench -- background` measures that.
 */

import test from 'ava'
import { limits } from '../../../../../src/common/limits.js'
import { eventLoopScheduler, systemClock } from '../../../../../src/io/clock.js'
import type { ScannedRow, StorageGuard } from '../../../../../src/node/1-base/storage/index.js'
import { BucketCounts } from '../../../../../src/node/2-local/replica/bucket-counts.js'
import { Replica, readEach } from '../../../../../src/node/2-local/replica/replica.js'
import { UnseenRanges } from '../../../../../src/node/2-local/replica/tombstones.js'
import { TreeStore } from '../../../../../src/node/2-local/replica/tree-store.js'
import { SegmentLister } from '../../../../../src/node/6-features/anti-entropy/segment-lister.js'
import { RING_BITS, Trees } from '../../../../../src/protocol/anti-entropy/trees.js'
import { Governor } from '../../../../../src/protocol/background/governor.js'
import { ActorSource } from '../../../../../src/protocol/replica/actor-source.js'
import { makeRow, type StoredRow } from '../../../../support/model/memory-replica.js'
import { StorageNode } from '../../../../support/processes/storage-node.js'
import { scratchFolder } from '../../../../support/scratch.js'

const MiB = 1024 * 1024
/** Either is a few milliseconds of work. They are not taken from `limits`, so raising those fails the test. */
const MOST = { rows: 1_024, bytes: 5 * MiB }
const PARTITIONS = 256
const quiet = () => {}
const log = { debug: quiet, info: quiet, warn: quiet, error: quiet }
/** No rate limit. */
const governor = new Governor(0, { least: 1e9, most: 1e9, windowMs: 500, longestMs: 5_000 })

interface Slice {
  readonly kind: string
  /** The size of each row that it has handled. */
  readonly sizes: Map<unknown, number>
}

/** Records the rows that each slice handles. Nested slices count towards the outer one. */
class SliceWatch {
  readonly slices: Slice[] = []
  rowsOutsideSlices = 0
  #current: Slice | undefined

  constructor(guard: StorageGuard) {
    const { slices } = guard
    const [run, each, scan] = [slices.run.bind(slices), slices.each.bind(slices), guard.scan.bind(guard)]
    slices.run = (kind, slice) => {
      if (this.#current !== undefined) return slice()
      this.#current = { kind, sizes: new Map() }
      this.slices.push(this.#current)
      try {
        return run(kind, slice)
      } finally {
        this.#current = undefined
      }
    }
    // These slices end by the clock, so their bytes need no bound.
    slices.each = (kind, count, item, done) => {
      const counted = (index: number) => {
        this.handles(index, 0)
        item(index)
      }
      each(kind, count, counted, done)
    }
    const watched = ({ rowKey, row }: ScannedRow) => {
      const get = () => {
        this.handles(rowKey, row.length)
        return row
      }
      return Object.defineProperty({ rowKey, row }, 'row', { get })
    }
    guard.scan = (range, done) => scan(range, (page) => done({ ...page, rows: page.rows.map(watched) }))
  }

  handles(row: unknown, bytes: number): void {
    if (this.#current === undefined) this.rowsOutsideSlices++
    else this.#current.sizes.set(row, bytes)
  }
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
    expiryIndex: { repair() {}, entriesOf: () => [] },
    ...{ clock: systemClock, log, guard, trees, governor },
    tombstones: {
      observeScan: quiet,
      save: (done) => done(),
      record: () => new Uint8Array(0),
    },
    indexHasGaps: false,
    treeTurn: undefined,
  })
  while (trees.stale > 0) {
    governor.tick(systemClock.monotonicMs())
    treeStore.tick(systemClock.monotonicMs())
    await new Promise((resolve) => setTimeout(resolve, 1))
  }
}

/** The rows of every sixteenth segment, as for an exchange in which those differ. */
async function listAll(guard: StorageGuard, trees: Trees, watch: SliceWatch): Promise<Uint8Array[]> {
  const lister = new SegmentLister(guard, trees, governor)
  const found: Uint8Array[] = []
  const segments = Array.from({ length: limits.exchangeSegments }, (_, index) => index)
  for (let first = 0; first < 2 ** RING_BITS; first += 16 * segments.length) {
    const wanted = segments.map((segment) => first + 16 * segment)
    for (let from: Uint8Array = new Uint8Array(0); ;) {
      const wish = { kind: 'list-segments', segments: wanted, from, to: new Uint8Array(0) } as const
      const { rows: listed, next } = await new Promise<Parameters<Parameters<SegmentLister['list']>[1]>[0]>(
        (resolve) =>
          lister.list(wish, (answer) => {
            for (const { rowKey, object } of answer.rows) watch.handles(rowKey, object?.length ?? 0)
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

async function readAll(
  guard: StorageGuard,
  replica: Replica,
  keys: readonly Uint8Array[],
  watch: SliceWatch,
): Promise<number> {
  let read = 0
  for (let from = 0; from < keys.length; from += limits.exchangeRows)
    await new Promise<void>((resolve) =>
      readEach({ guard, replica }, keys.slice(from, from + limits.exchangeRows), {
        kind: 'exchange',
        each: ({ object }) => {
          watch.handles(object, object?.length ?? 0)
          if (object !== undefined) read++
          return true
        },
        done: resolve,
      }),
    )
  return read
}

for (const { count, valueBytes } of [
  { count: 50_000, valueBytes: 100 },
  { count: 150, valueBytes: MiB },
])
  test.serial(`slices stay small over ${count} rows of ${valueBytes} bytes`, async (t) => {
    t.timeout(240_000, 'many rows')
    const directory = scratchFolder(t)
    const node = new StorageNode(directory, { cacheBytes: 0, writeBufferBytes: 8 << 20 })
    await node.open()
    const { guard } = node
    await fill(guard, rows(count, valueBytes))
    const watch = new SliceWatch(guard)
    const trees = new Trees(PARTITIONS, false)
    await buildTrees(guard, trees)
    t.is(
      Array.from({ length: PARTITIONS }, (_, partition) => trees.rowsOf(partition)).reduce((a, b) => a + b),
      count,
    )
    const replica = replicaOver(guard, trees)
    await findTombstones(replica)
    const keys = await listAll(guard, trees, watch)
    t.true(keys.length > count / 32, `${keys.length} keys listed`)
    t.is(await readAll(guard, replica, keys, watch), keys.length)
    for (const kind of ['scan', 'trees', 'exchange', 'reaping']) {
      const slices = watch.slices
        .filter((slice) => slice.kind === kind)
        .map(({ sizes }) => [...sizes.values()])
      const mostRows = Math.max(...slices.map((sizes) => sizes.length))
      const mostBytes = Math.max(...slices.map((sizes) => sizes.reduce((a, b) => a + b, 0)))
      t.true(
        slices.flat().length >= (kind === 'exchange' ? 2 * keys.length : count),
        `${kind}: all rows are counted`,
      )
      t.true(mostRows <= MOST.rows, `${kind}: ${mostRows} rows in a slice`)
      t.true(mostBytes <= MOST.bytes, `${kind}: ${mostBytes} bytes in a slice`)
    }
    t.is(watch.rowsOutsideSlices, 0)
    await node.close()
  })
