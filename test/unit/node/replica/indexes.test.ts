/** What a replica keeps beside its rows, when scans and writes fail or meet each other. */
import test from 'ava'
import { limits } from '../../../../src/common/limits.js'
import { makeRowKey, readContext, rowObject } from '../../../../src/kernel/index.js'
import { INDEX_HAS_GAPS } from '../../../../src/node/1-base/records.js'
import { expiryKey } from '../../../../src/node/1-base/storage/format.js'
import type { OpenReport, RowRead } from '../../../../src/node/1-base/storage/index.js'
import { Hints } from '../../../../src/node/2-local/hints/hints.js'
import { BucketCounts } from '../../../../src/node/2-local/replica/bucket-counts.js'
import { type ExpiryEntry, ExpiryIndex } from '../../../../src/node/2-local/replica/expiry-index.js'
import { TombstoneIndex } from '../../../../src/node/2-local/replica/tombstone-index.js'
import { Tombstones, UnseenRanges } from '../../../../src/node/2-local/replica/tombstones.js'
import { saysIndexHasGaps, TreeStore } from '../../../../src/node/2-local/replica/tree-store.js'
import { atomicBucket } from '../../../../src/protocol/atomic/key-space.js'
import { encodeFallback, hintKey, hintsOf } from '../../../../src/protocol/hints/record.js'
import { ActorSource } from '../../../../src/protocol/replica/actor-source.js'
import { putRow } from '../../../support/model/objects.js'
import { AS_IS, B, C, FakeNode, FENCED, keyIn, type Twist } from '../../../support/scripted/fake-node.js'
import { KEY, NOTHING } from '../../protocol/state-machines.js'

const recordsOf = (...keys: Uint8Array[]) => keys.map((key) => ({ key, value: NOTHING }))
const TOMBSTONE = putRow(NOTHING, 'x', { tombstone: true })
const LIVE = putRow(NOTHING, 'x', { value: 'abc' })
const CLEAN = { hasRows: true, clean: true, lost: 'nothing', lastCommit: 8 } as OpenReport

test('ExpiryIndex gives the entries that are due, and goes back to those that it has passed', (t) => {
  const node = new FakeNode()
  const index = new ExpiryIndex(node.guard as never, true)
  const due: ExpiryEntry[] = []
  const readPage = (page = {}) => {
    index.read(1_000, 5, (entries) => due.push(...entries))
    return node.scanned(page).from
  }
  /** How many rewinds lead to a read. */
  const rewinds = () =>
    [1, 2, 3].filter(() => {
      readPage()
      index.rewind()
      return index.nextExpiryMs === 0
    }).length
  t.deepEqual([index.nextExpiryMs, rewinds(), index.isUsed], [0, 0, false])
  const records = recordsOf(expiryKey(1_000, KEY), expiryKey(2_000, KEY))
  readPage({ records })
  t.deepEqual([due.length, index.nextExpiryMs, index.isUsed], [1, 1_000, true])
  index.pass(due[0]!)
  t.deepEqual([Buffer.compare(readPage(), due[0]!.key), rewinds()], [1, 1])
  index.skip(2_000)
  t.deepEqual([readPage(), rewinds()], [expiryKey(2_000, NOTHING), 1])
  readPage({ records, failed: true })
  t.deepEqual([due.length, rewinds()], [1, 2])
  index.added(2_500, true)
  index.added(9_000)
  t.deepEqual([index.nextExpiryMs, index.newEntries, rewinds()], [3_000, 1, 2])
})

test('ExpiryIndex replaces wrong entries, and writes those of expired rows again', (t) => {
  const node = new FakeNode()
  const index = new ExpiryIndex(node.guard as never, false)
  const entry = { key: expiryKey(1_000, KEY), expiryMs: 1_000, rowKey: KEY }
  const write = (expiryMs: number, value?: Uint8Array) => ({
    type: 'record',
    space: 'expiry',
    key: expiryKey(expiryMs, KEY),
    value,
  })
  index.correct(entry, 0)
  index.correct(entry, 2_000)
  index.repair(
    [0, 3_000, 4_000].map((expiryMs) => ({ rowKey: KEY, row: putRow(NOTHING, 'x', { expiryMs }) })),
    3_000,
  )
  t.deepEqual(node.written(), [write(1_000), write(1_000), write(2_000, NOTHING), write(3_000, NOTHING)])
  t.true(index.isUsed)
})

test('TombstoneIndex writes in bounded batches, and passes again over entries that came late', (t) => {
  const node = new FakeNode()
  const index = new TombstoneIndex(node.guard as never, false, () => {})
  const keys = Array.from({ length: limits.tombstoneIndexBatch + 1 }, (_, at) => Buffer.from(String(at)))
  const pass = () => {
    index.read(0, (page) => index.passed(page!, page!.rowKeys, 0))
    t.false(index.isEmpty)
    t.is(node.scanned({ records: recordsOf(KEY) }).maxRows, node.guard.rowsAtOnce)
  }
  for (const key of keys) index.add(key)
  t.deepEqual([node.writes.length, index.isEmpty], [1, false])
  pass()
  node.written()
  t.deepEqual([index.isDue(999), index.isDue(1_000)], [false, true])
  pass()
  node.written()
  t.true(index.isEmpty)
  index.addAll(keys, () => node.logged.push('done'))
  t.deepEqual([node.written().length, node.written().length, node.logged], [keys.length - 1, 1, ['done']])
})

test('TombstoneIndex rests for as long as a pass has worked, not as long as it has waited', (t) => {
  for (const [endMs, restMs] of [
    [1_500, 1_500],
    [86_400_000, 2_500],
  ] as const) {
    const index = new TombstoneIndex(new FakeNode().guard as never, true, () => {})
    index.read(0, () => {})
    for (let page = 1; page < 10; page++) index.passed({ rowKeys: [KEY], next: KEY }, [], page)
    index.passed({ rowKeys: [], next: undefined }, [], endMs)
    t.deepEqual([index.isDue(endMs + restMs - 1), index.isDue(endMs + restMs)], [false, true])
  }
})

test('what a clean stop has saved counts only for the very next start', (t) => {
  const counts = new BucketCounts()
  counts.committed(KEY, undefined, LIVE)
  for (const more of [undefined, { clean: false }, { lost: 'tail' }, { lastCommit: 9 }] as const) {
    const report = { ...CLEAN, ...more }
    const resumed = BucketCounts.resume(counts.record(7), report)
    t.deepEqual(
      [resumed.tally.keys, resumed.countedPlaces, resumed.record(9) !== undefined],
      more ? [0, 0, false] : [1, 65_536, true],
    )
    t.is(UnseenRanges.resume(new UnseenRanges(true).record(7), report).unseen, more ? 65_536 : 0)
  }
})

test('BucketCounts counts each row once, and begins again when it is in doubt', (t) => {
  const counts = BucketCounts.resume(undefined, CLEAN)
  const page = { rows: [{ rowKey: keyIn(0), row: LIVE }], next: undefined }
  const expectPage = () => counts.expect({ from: Uint8Array.of(0, 0), to: Uint8Array.of(128, 0) })
  const outdated = expectPage()!
  counts.recount()
  outdated(page)
  expectPage()!(page)
  for (const partition of [0, 1]) counts.committed(keyIn(partition, 2), undefined, LIVE)
  t.deepEqual([counts.tally.keys, counts.countedPlaces, expectPage()], [2, 32_768, undefined])
  counts.committed(keyIn(0), 'unreadable', LIVE)
  t.deepEqual([counts.tally.keys, counts.countedPlaces], [0, 0])
})

function tracking(isEmpty: boolean) {
  const node = new FakeNode()
  const unseen = Object.assign(new UnseenRanges(isEmpty), { mayBeIndexed: false })
  const tombstones = new Tombstones(node.guard as never, unseen, 1, 1_000)
  const tick = (nowMs: number) =>
    tombstones.tick(
      nowMs,
      () => true,
      () => true,
    )
  return { node, tombstones, tick }
}

test('Tombstones scans on from its cursor, and trusts no page that a commit or a failure has overtaken', (t) => {
  const { node, tombstones, tick } = tracking(false)
  const rows = [1, 2].map((at) => ({ rowKey: keyIn(0, at), row: TOMBSTONE }))
  tick(0)
  tombstones.restart()
  node.scanned({ rows })
  tick(0)
  node.scanned({ rows, failed: true })
  tick(999)
  t.deepEqual([tombstones.count, node.scans], [0, []])
  for (const nowMs of [1_000, 1_001]) tick(nowMs)
  tombstones.committed(keyIn(0), LIVE)
  node.scanned({ rows: [...rows, { rowKey: KEY, row: 'unreadable' }], next: keyIn(0, 3) })
  tick(1_002)
  t.deepEqual([node.scanned().from, tombstones.count, tombstones.isComplete], [keyIn(0, 3), 1, true])
})

test('Tombstones proposes each kind of row after its own time, and never prunes an atomic key', (t) => {
  const { tombstones, tick } = tracking(true)
  const rewritten = (actors: string) =>
    [...actors].reduce((row, actor) => putRow(row, actor, { context: readContext(rowObject(row)) }), LIVE)
  const atomic = (name: string) => makeRowKey(atomicBucket(KEY), Buffer.from(name))
  const rows = [
    [keyIn(0), TOMBSTONE],
    [keyIn(0, 2), rewritten('yz')],
    [atomic('a'), TOMBSTONE],
    [atomic('b'), rewritten('yz')],
    [KEY, rewritten('y')],
  ] as const
  tick(100)
  for (const [rowKey, row] of rows) tombstones.committed(rowKey, row)
  const dueAt = (nowMs: number, maxKeys = 9, isMine = true) => {
    tick(nowMs)
    return tombstones.due({ afterMs: 1, pruneAfterMs: 2, atomicRestMs: 3, maxKeys }, () => isMine).length
  }
  t.deepEqual([dueAt(100), dueAt(101), dueAt(102), dueAt(103), dueAt(103, 9, false)], [0, 1, 2, 3, 0])
  t.deepEqual([dueAt(103, 2), tombstones.isWalking, dueAt(103), tombstones.isWalking], [2, true, 1, false])
  t.like(tombstones, { count: 2, prunable: 1, isAboutToOverflow: false })
  const { addedBytes } = tombstones
  tombstones.committed(KEY, TOMBSTONE, LIVE)
  t.like(tombstones, {
    isAboutToOverflow: true,
    addedBytes: addedBytes + TOMBSTONE.length + 2 * KEY.length + 32,
  })
  for (const [rowKey, row] of [...rows.slice(0, 4), [KEY, TOMBSTONE] as const])
    tombstones.committed(rowKey, undefined, row)
  t.like(tombstones, { count: 0, prunable: 0, addedBytes: 0 })
})

function loadingHints() {
  const node = new FakeNode()
  const hints = new Hints(node.deps({}), new ActorSource('00'.repeat(8), 1), { hintEffect() {}, wake() {} })
  return { node, hints }
}

test('Hints counts every page once, after a failed scan and after a reopen', (t) => {
  const { node, hints } = loadingHints()
  const records = [{ key: KEY, value: encodeFallback({ number: 1, targets: [B], row: LIVE }) }]
  hints.recount()
  node.scanned({ records })
  node.scanned({ records, next: KEY })
  node.scanned({ failed: true })
  node.timeline.advance(500)
  Object.assign(node.guard, {
    readRecord: (...read: [string, Buffer, (value: unknown) => void]) => read[2](records[0]!.value),
  })
  hints.find(KEY, (record) => node.logged.push(String(record)))
  t.deepEqual([hints.mayHoldFor(C), node.logged], [true, ['unreadable']])
  t.is(node.scanned().from, KEY)
  node.scanned({ records: recordsOf(hintKey(B, KEY), hintsOf(B)) })
  t.deepEqual(
    [hints.count.hints, hints.isEmpty, hints.mayHold(KEY), hints.mayHoldFor(B), hints.mayHoldFor(C)],
    [1, false, true, true, false],
  )
})

function building(indexHasGaps = false) {
  const node = new FakeNode()
  const parts = {
    tombstones: { observeScan() {} },
    expiryIndex: { repair() {}, entriesOf: () => [] },
    bucketCounts: new BucketCounts(),
  }
  const store = new TreeStore(node.deps({ ...parts, indexHasGaps }))
  store.trees.invalidateAll()
  node.tick(store)
  return { node, store }
}

test('TreeStore takes no page that was read across a fence', (t) => {
  const reopened: Twist = ({ guard }) => guard.stats.fences++
  for (const twist of [AS_IS, FENCED, reopened]) {
    const { node, store } = building()
    node.tick(store)
    twist(node)
    node.scanned({ rows: [{ rowKey: keyIn(0), row: LIVE }] })
    t.deepEqual([node.trees.stale, node.scans, node.writes], [twist === AS_IS ? 0 : 2, [], []])
  }
})

test('TreeStore keeps the mark of a damaged index until all its rows are written', (t) => {
  const { node, store } = building(true)
  for (const isStored of [false, true]) {
    store.tick(0)
    node.scanned({ rows: [{ rowKey: keyIn(0), row: LIVE }] })
    t.deepEqual(node.written(isStored), [{ type: 'index', rowKey: keyIn(0) }])
  }
  store.save(() => node.logged.push('saved'))
  t.is(node.logged.at(-1), 'saved')
  t.deepEqual(
    [false, true, true].map((isStored) => {
      store.tick(0)
      return node.written(isStored).length
    }),
    [1, 1, 0],
  )
})

test('Tombstones skips the partitions that a tree scan has shown, and counts a row over an unreadable one', (t) => {
  const { node, tombstones, tick } = tracking(false)
  tombstones.observeScan({ rows: [{ rowKey: KEY, row: TOMBSTONE }], ready: [1] }, 4)
  tombstones.committed(keyIn(0), TOMBSTONE, 'unreadable')
  t.is(tombstones.addedBytes, TOMBSTONE.length + 2 * keyIn(0).length + 32)
  tick(0)
  node.scanned({ next: Uint8Array.of(64, 0) })
  tick(0)
  t.deepEqual(
    [node.scanned().from, tombstones.count, tombstones.isComplete],
    [Uint8Array.of(128, 0), 2, true],
  )
})

test('Tombstones keeps the entries of an index page that a failure, a reopen or a commit has overtaken', (t) => {
  for (const why of ['none', 'failed', 'fenced', 'reopened', 'written']) {
    const node = new FakeNode()
    const unseen = Object.assign(new UnseenRanges(true), { mayBeIndexed: true })
    const tombstones = new Tombstones(node.guard as never, unseen, 1, 1_000)
    const read = (_: unknown, done: (rows: RowRead[]) => void) => {
      if (why === 'fenced') FENCED(node)
      if (why === 'reopened') tombstones.restart()
      if (why === 'written') tombstones.committed(KEY, LIVE)
      done([TOMBSTONE])
    }
    const tick = (nowMs: number) =>
      tombstones.tick(
        nowMs,
        () => true,
        () => true,
      )
    Object.assign(node.guard, { read })
    tick(0)
    node.scanned({ records: recordsOf(KEY), failed: why === 'failed' })
    node.guard.state = 'open'
    tick(1_000)
    t.deepEqual(
      [tombstones.count, node.written().length, node.scans.length],
      why === 'none' ? [1, 1, 0] : [0, 0, 1],
      why,
    )
  }
})

test('TreeStore writes no mark after a failed write, and knows the mark of a damaged index', (t) => {
  for (const failing of [0, 1, 2]) {
    const node = new FakeNode()
    const tombstones = { save: (done: () => void) => done(), record() {} }
    Object.assign(node.guard, { lastCommit: 1 })
    node.trees.committed(KEY, undefined, LIVE)
    new TreeStore(node.deps({ tombstones, bucketCounts: new BucketCounts() })).save(() =>
      node.logged.push('done'),
    )
    const batches = [0, 1, 2].filter((at) => node.written(at !== failing).length > 0)
    t.deepEqual([batches.length, node.logged], [failing + 1, ['done']])
  }
  t.deepEqual([INDEX_HAS_GAPS, KEY, undefined].map(saysIndexHasGaps), [true, false, false])
})

test('a scan for one target does not make Hints count again', (t) => {
  const { node, hints } = loadingHints()
  node.scanned()
  const records = [{ key: hintKey(B, KEY), value: 'unreadable' as const }]
  node.scanned({ records })
  hints.scan(B, undefined, () => {})
  node.scanned({ records })
  t.deepEqual([hints.count.hints, node.scans], [1, []])
})
