/** Tombstone tracking across restarts: a start reads only the keys that the previous stop recorded. */

import test from 'ava'
import { RECORDS } from '../../../../src/node/1-base/records.js'
import { type OpenReport, StorageFault } from '../../../../src/node/1-base/storage/index.js'
import { BucketCounts } from '../../../../src/node/2-local/replica/bucket-counts.js'
import { rangeOf, Tombstones, UnseenRanges } from '../../../../src/node/2-local/replica/tombstones.js'
import { loadTrees, TreeStore } from '../../../../src/node/2-local/replica/tree-store.js'
import { EngineError } from '../../../../src/ports/engine.js'
import type { Trees } from '../../../../src/protocol/anti-entropy/trees.js'
import { Governor } from '../../../../src/protocol/background/governor.js'
import { putRow } from '../../../support/model/objects.js'
import { Disk } from '../storage/scripted-engine.js'
import { rowKeyOf, World } from '../storage/storage-world.js'

const PARTITIONS = 4
const KEYS = Array.from({ length: 40 }, (_, index) => `key ${10 + index}`)
const SPARE_ENTRIES = 8
const PLENTY = 1 << 20
const NOTHING = new Uint8Array(0)
const quiet = () => {}
const log = { debug: quiet, info: quiet, warn: quiet, error: quiet }

/** What a node knows of its tombstones, over a guard, without the node. */
class Node {
  readonly world: World
  readonly tombstones: Tombstones
  readonly trees: Trees
  readonly unseen: UnseenRanges
  readonly #treeStore: TreeStore

  constructor(
    disk: Disk,
    change: (report: OpenReport) => OpenReport = (report) => report,
    maxBytes = PLENTY,
  ) {
    this.world = new World(disk)
    const report = change(this.world.open())
    const { guard, timeline } = this.world
    this.unseen = UnseenRanges.resume(this.world.systemNow(RECORDS.tombstones), report)
    this.tombstones = new Tombstones(guard, this.unseen, SPARE_ENTRIES, maxBytes)
    let loaded: Trees | undefined
    loadTrees(guard, log, PARTITIONS, report, this.world.systemNow(RECORDS.trees), (trees) => {
      loaded = trees
    })
    timeline.run()
    this.trees = loaded!
    const governor = new Governor(0, { least: 1e9, most: 1e9, windowMs: 500, longestMs: 5_000 })
    governor.tick(1_000)
    const deps = { clock: timeline.clock, log, guard, governor, indexHasGaps: false, treeTurn: undefined }
    this.#treeStore = new TreeStore({
      bucketCounts: new BucketCounts(),
      expiryIndex: { repair() {}, entriesOf: () => [] },
      ...deps,
      trees: this.trees,
      tombstones: this.tombstones,
    })
  }

  put(key: string, tombstone = false): void {
    const rowKey = rowKeyOf(key)
    const before = this.world.readNow(key) as Uint8Array | undefined
    const row = putRow(NOTHING, 'x', { tombstone, value: tombstone ? '' : key })
    this.world.write({ type: 'row', rowKey, row, isNew: before === undefined })
    this.world.timeline.run()
    this.trees.committed(rowKey, before, row)
    this.tombstones.committed(rowKey, row)
  }

  drop(key: string): void {
    const rowKey = rowKeyOf(key)
    const before = this.world.readNow(key)
    this.world.write({ type: 'drop', rowKey })
    this.world.timeline.run()
    this.trees.committed(rowKey, before, undefined)
    this.tombstones.committed(rowKey, undefined)
  }

  buildTrees(): void {
    this.#treeStore.tick(this.world.timeline.nowMs)
    this.world.timeline.run()
  }

  /** Runs the scan until it is idle, and returns the number of pages read. */
  search(isMine: (rowKey: Uint8Array) => boolean = () => true): number {
    const { timeline, engine } = this.world
    const before = scansOf(engine.calls)
    for (let looks = 0; looks < 100; looks++) {
      timeline.advance(1_000)
      this.tombstones.tick(timeline.nowMs, () => this.trees.stale === 0, isMine)
      timeline.run()
    }
    return scansOf(engine.calls) - before
  }

  stop(): Disk {
    this.#treeStore.save(quiet)
    this.world.timeline.run()
    this.world.close()
    return this.world.disk
  }

  /** Keys of those that are known. */
  get known(): string[] {
    this.tombstones.nowMs = Number.MAX_SAFE_INTEGER
    const due = this.tombstones.due(
      { afterMs: 0, pruneAfterMs: 0, atomicRestMs: 0, maxKeys: 1_000 },
      () => true,
    )
    return due.map(({ rowKey }) => Buffer.from(rowKey).toString('latin1').slice(-6)).sort()
  }
}

function scansOf(calls: readonly string[]): number {
  return calls.filter((call) => call === 'scan').length
}

/** A cleanly closed disk with forty keys, some of them deleted. */
function diskWith(...deleted: string[]): Disk {
  const node = new Node(new Disk())
  for (const key of KEYS) node.put(key)
  for (const key of deleted) node.put(key, true)
  return node.stop()
}

test('after a clean stop without tombstones a start reads only the empty index', (t) => {
  const node = new Node(diskWith())
  node.world.guard.scan = () => t.fail('rows were scanned')
  t.is(node.search(), 1)
  t.true(node.tombstones.isComplete)
})

test('after a clean stop a start finds the tombstones in the index, and scans no rows', (t) => {
  const node = new Node(diskWith('key 12', 'key 30'))
  t.is(node.unseen.unseen, 0)
  t.deepEqual(node.known, [])
  t.is(node.search(), 1)
  t.deepEqual(node.known, ['key 12', 'key 30'])
  node.drop('key 30')
  const again = new Node(node.stop())
  t.is(again.search(), 1)
  t.deepEqual(again.known, ['key 12'])
})

test('a downgrade ignores the index, and the next upgrade removes its stale entries', (t) => {
  const hasEntries = ({ rows }: Disk) => [...rows.keys()].some((key) => key.startsWith('g'))
  const old = new Node(diskWith('key 12', 'key 30'))
  const record = old.world.systemNow(RECORDS.tombstones) as Uint8Array
  t.not(record[0], 1, 'an earlier release reads version 1 only, so it scans all rows')
  // The earlier release collects one tombstone, and records the range of the other.
  old.drop('key 30')
  old.unseen.defer(rowKeyOf('key 12'))
  old.tombstones.record = (commit) => old.unseen.record(commit).with(0, 1)
  const disk = old.stop()
  t.true(hasEntries(disk))
  const again = new Node(disk)
  again.search()
  t.deepEqual(again.known, ['key 12'])
  t.false(hasEntries(disk))
})

test('what one start has not come to look at, the next one does', (t) => {
  const again = new Node(new Node(diskWith('key 12', 'key 30')).stop())
  again.search()
  t.deepEqual(again.known, ['key 12', 'key 30'])
})

test('after any other end they are found while the trees are built, and the search reads only the index', (t) => {
  const node = new Node(diskWith('key 12', 'key 30'), (report) => ({ ...report, clean: false }))
  t.is(node.search(), 0, 'it waits for the trees')
  t.deepEqual(node.known, [])
  node.buildTrees()
  t.deepEqual(node.known, ['key 12', 'key 30'])
  t.is(node.search(), 1)
  t.true(node.tombstones.isComplete)
})

test('a record that is missing, damaged, or of an earlier stop says nothing: all rows are looked at', (t) => {
  const damages: ((disk: Disk) => void)[] = [
    (disk) => disk.rows.delete('stombstones'),
    (disk) =>
      disk.rows.set(
        'stombstones',
        Uint8Array.from(disk.rows.get('stombstones')!, (byte) => byte ^ 1),
      ),
    (disk) => {
      // As a build does that knows nothing of the record.
      const forgetful = new World(disk)
      forgetful.open()
      forgetful.put('key 99', 'written since')
      forgetful.timeline.run()
      forgetful.close()
    },
  ]
  for (const [number, damage] of damages.entries()) {
    const disk = diskWith('key 12')
    t.true(disk.rows.has('stombstones'))
    damage(disk)
    const node = new Node(disk)
    node.buildTrees()
    node.search()
    t.deepEqual(node.known, ['key 12'], `damage ${number}`)
    t.true(node.tombstones.isComplete)
  }
})

test('tombstones that overflow the table are found when the others have gone, also over a restart', (t) => {
  const deleted = KEYS.slice(0, 12)
  // Enough for only a few of them.
  const maxBytes = 700
  const node = new Node(diskWith(...deleted), undefined, maxBytes)
  const gone = new Set<string>()
  for (let rounds = 0; rounds < 20 && gone.size < deleted.length / 2; rounds++) {
    node.search()
    t.true(node.known.length < deleted.length / 2)
    for (const key of node.known) {
      node.drop(key)
      gone.add(key)
    }
  }
  const again = new Node(node.stop())
  again.search()
  t.deepEqual([...gone, ...again.known].sort(), [...deleted].sort())
})

test('an overflow costs no scan of rows, and leaves nothing in the index', (t) => {
  const node = new Node(diskWith(), undefined, 700)
  const deleted = KEYS.slice(0, 20)
  for (const key of deleted) node.put(key, true)
  node.world.guard.scan = () => t.fail('rows were scanned')
  const gone: string[] = []
  for (let rounds = 0; rounds < 20; rounds++) {
    node.search()
    gone.push(...node.known)
    for (const key of node.known) node.drop(key)
  }
  t.deepEqual(gone.sort(), deleted)
  t.true(node.tombstones.isComplete)
  t.false([...node.world.disk.rows.keys()].some((key) => key.startsWith('g')))
})

test('the index keeps a tombstone whose row cannot be read for a passing reason', (t) => {
  const node = new Node(diskWith('key 12', 'key 30'))
  const { engine, timeline, guard } = node.world
  const { getMany } = engine
  guard.scan = () => t.fail('rows were scanned')
  engine.getMany = (_, fail) => timeline.soon(() => fail(new EngineError('io', 'too many open files'), []))
  node.search()
  t.deepEqual(node.known, [])
  engine.getMany = getMany
  node.search()
  t.deepEqual(node.known, ['key 12', 'key 30'])
})

test('tombstones whose entries the index could not write are found by a scan', (t) => {
  const node = new Node(diskWith(), undefined, 700)
  const deleted = KEYS.slice(0, 8)
  for (const key of deleted) node.put(key, true)
  const { guard, timeline } = node.world
  const { write } = guard
  guard.write = (_, done) => done(new StorageFault('overloaded', 'too many writes'))
  node.tombstones.tick(
    timeline.nowMs,
    () => false,
    () => true,
  )
  guard.write = write
  const gone = node.known
  for (const key of gone) node.drop(key)
  node.search()
  t.deepEqual([...gone, ...node.known].sort(), deleted)
})

test('the ranges that an earlier release has recorded are scanned', (t) => {
  const node = new Node(new Disk())
  for (const key of KEYS) node.put(key, key === 'key 12')
  node.tombstones.forget(rowKeyOf('key 12'))
  node.unseen.defer(rowKeyOf('key 12'))
  const again = new Node(node.stop())
  t.is(again.search(), 2, 'the index, and one range')
  t.deepEqual(again.known, ['key 12'])
})

test('after an overflow the keys of other nodes make way for those that this one proposes', (t) => {
  const node = new Node(new Disk(), undefined, 700)
  for (const key of KEYS) node.put(key, true)
  const mine = KEYS.slice(-8)
  const nameOf = (rowKey: Uint8Array) => Buffer.from(rowKey).toString('latin1').slice(-6)
  const isMine = (rowKey: Uint8Array) => mine.includes(nameOf(rowKey))
  const gone: string[] = []
  for (let rounds = 0; rounds < 10; rounds++) {
    for (const { rowKey } of node.tombstones.due(
      { afterMs: 0, pruneAfterMs: 0, atomicRestMs: 0, maxKeys: 100 },
      isMine,
    )) {
      node.drop(nameOf(rowKey))
      gone.push(nameOf(rowKey))
    }
    node.search(isMine)
  }
  t.deepEqual(gone.sort(), mine)
})

test('many scattered tombstones are found in a few pages after a clean stop', (t) => {
  const node = new Node(diskWith(...Array.from({ length: 400 }, (_, index) => `k${10_000 + index}`)))
  const pages = Math.ceil(400 / node.world.guard.rowsAtOnce)
  t.true(node.search() <= pages && pages < 10)
  t.is(node.known.length, 400)
})

test('a row that was left while trees are built is still to be looked at when they are ready', (t) => {
  const deleted = KEYS.slice(0, 12)
  const node = new Node(diskWith(...deleted), (report) => ({ ...report, clean: false }), 700)
  node.buildTrees()
  t.false(node.tombstones.isComplete)
  const found = new Set<string>()
  for (let rounds = 0; rounds < 20 && !node.tombstones.isComplete; rounds++) {
    for (const key of node.known) {
      node.drop(key)
      found.add(key)
    }
    node.search()
  }
  t.deepEqual([...found, ...node.known].sort(), [...deleted].sort())
})

test('what a write has left that was said to have failed is found while its tree is built anew', (t) => {
  const node = new Node(diskWith('key 12'))
  node.search()
  const rowKey = rowKeyOf('key 30')
  const row = putRow(NOTHING, 'x', { tombstone: true, value: '' })
  node.world.write({ type: 'row', rowKey, row, isNew: false })
  node.world.timeline.run()
  node.trees.invalidate(rowKey)
  node.tombstones.restart()
  t.is(node.search(), 0)
  t.deepEqual(node.known, ['key 12'])
  node.buildTrees()
  t.deepEqual(node.known, ['key 12', 'key 30'])
})

test('a page shows nothing of a tree that was doubted while it was read', (t) => {
  const node = new Node(diskWith(), (report) => ({ ...report, clean: false }))
  const { trees } = node
  trees.nextScan()
  trees.invalidateAll()
  const rowKey = rowKeyOf('key 12')
  const page = [{ rowKey, row: putRow(NOTHING, 'x', { value: 'before' }) }]
  t.deepEqual(trees.scanned({ rows: page, next: undefined }), { rows: [], ready: [] })
  t.is(trees.stale, PARTITIONS)
})

test('ranges are runs of neighbours, and a deferred row is in none until there is capacity', (t) => {
  const ranges = new UnseenRanges(false)
  t.deepEqual(ranges.firstRun(), { first: 0, end: 65_536 })
  ranges.saw({ first: 0, end: 100 })
  ranges.saw({ first: 200, end: 65_536 })
  t.deepEqual(ranges.firstRun(), { first: 100, end: 200 })
  ranges.defer(Uint8Array.of(0, 150, 7))
  t.deepEqual(ranges.firstRun(), { first: 100, end: 150 })
  ranges.saw({ first: 0, end: 65_536 })
  t.deepEqual([ranges.unseen, ranges.deferred], [0, 1])
  ranges.resumeDeferred()
  t.deepEqual(ranges.firstRun(), { first: 150, end: 151 })
  t.is(rangeOf(Uint8Array.of(0xff, 0xff)), 65_535)
})
