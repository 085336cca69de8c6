import test from 'ava'
import { limits } from '../../../../src/common/limits.js'
import {
  decodeObject,
  makeRowKey,
  objectClock,
  objectDigest,
  ROW_FLAGS,
  rowActor,
  rowFlags,
  rowObject,
  siblingCount,
  unusedEntries,
} from '../../../../src/kernel/index.js'
import { showDocuments, visibleVersions } from '../../../../src/protocol/documents/versions.js'
import { ActorSource } from '../../../../src/protocol/replica/actor-source.js'
import type { KeyOperation } from '../../../../src/protocol/replica/key-operation.js'
import { type KeyEffect, KeyQueues } from '../../../../src/protocol/replica/key-queues.js'
import type { RowMemory } from '../../../../src/protocol/replica/row-memory.js'
import { DocumentReplica, START_MS } from '../../../support/model/document-replica.js'
import { objectOf, putRow, valuesOf } from '../../../support/model/objects.js'

const NOTHING = new Uint8Array(0)
const KEY = makeRowKey(Buffer.from('b'), Buffer.from('k'))
const uncached = () => undefined
const HEAP: RowMemory = {
  take: (_rowKey, bytes) => Buffer.alloc(bytes, 0xee),
  fit: (_rowKey, room, bytes) => room.subarray(0, bytes),
}

function newQueues() {
  return new KeyQueues(new ActorSource('00000000000000aa', 1), HEAP)
}

function write(
  conversation: number,
  value: string,
  context: Uint8Array = NOTHING,
  tombstone = false,
): KeyOperation {
  const fields = {
    incomplete: false,
    operationIsClients: false,
    tombstone,
    wallMs: 1,
    operation: NOTHING,
    attributes: NOTHING,
    value: Buffer.from(value),
  }
  return { kind: 'write', conversation, write: fields, context }
}

function merge(messageId: number, object: Uint8Array, completes = false): KeyOperation {
  return { kind: 'merge', conversation: 0, peer: 'p', messageId, object, completes }
}

function queueOf(out: readonly KeyEffect[]) {
  const effect = out.find(({ kind }) => kind === 'read-row')
  if (effect?.kind !== 'read-row') throw new Error('no row was asked for')
  return effect.queue
}

/** The rows of the next flush, for tests that drop none. */
function rowsOf(queues: KeyQueues) {
  return queues.flush().flatMap((commit) => (commit.type === 'row' ? [commit] : []))
}

const kinds = (out: readonly KeyEffect[]) => out.map(({ kind }) => kind)

test('a row is read once, and operations that arrive meanwhile are applied in order', (t) => {
  const queues = newQueues()
  const out: KeyEffect[] = []
  queues.submit(KEY, write(1, 'a'), uncached, out)
  queues.submit(KEY, write(2, 'b'), uncached, out)
  t.deepEqual(kinds(out), ['read-row'])
  const queue = queueOf(out)
  out.length = 0
  queues.rowRead(queue, undefined, out)
  t.deepEqual(
    out.map((effect) => effect.kind === 'applied' && effect.operation.conversation),
    [1, 2],
  )
  const [commit, ...others] = rowsOf(queues)
  t.is(others.length, 0)
  t.true(commit!.isNew)
  t.is(commit!.operations.length, 2)
  t.deepEqual(valuesOf(rowObject(commit!.row)), ['a', 'b'])
})

test('an operation is acknowledged when its commit ends, and never before', (t) => {
  const queues = newQueues()
  const out: KeyEffect[] = []
  queues.submit(KEY, write(1, 'a'), () => putRow(NOTHING, 'x', { value: 'old' }), out)
  queues.submit(KEY, merge(7, objectOf('y', { value: 'theirs' })), uncached, out)
  t.deepEqual(kinds(out), ['applied'])
  const [commit] = rowsOf(queues)
  t.false(commit!.isNew)
  out.length = 0
  queues.committed(commit!, undefined, out)
  t.deepEqual(
    out.map((effect) => effect.kind === 'committed' && effect.fault),
    [undefined, undefined],
  )
  t.is(queues.size, 0)
  t.is(queues.operations, 0)
})

test('an operation that changes nothing waits until the row that it saw is durable', (t) => {
  const queues = newQueues()
  const out: KeyEffect[] = []
  queues.submit(KEY, write(1, 'a'), uncached, out)
  queues.rowRead(queueOf(out), undefined, out)
  const [commit] = rowsOf(queues)
  const same = rowObject(commit!.row)
  out.length = 0
  queues.submit(KEY, merge(9, same), uncached, out)
  t.deepEqual(out, [])
  t.deepEqual(rowsOf(queues), [])
  queues.committed(commit!, undefined, out)
  t.is(out.length, 2)
  t.true(out.every((effect) => effect.kind === 'committed' && effect.fault === undefined))
})

test('a failed commit fails every operation that builds on its row', (t) => {
  const queues = newQueues()
  const out: KeyEffect[] = []
  queues.submit(KEY, write(1, 'a'), uncached, out)
  queues.rowRead(queueOf(out), undefined, out)
  const [first] = rowsOf(queues)
  queues.submit(KEY, write(2, 'b'), uncached, out)
  const [second] = rowsOf(queues)
  queues.submit(KEY, write(3, 'c'), uncached, out)
  out.length = 0
  queues.committed(first!, 'unavailable', out)
  queues.committed(second!, 'unavailable', out)
  const failed = out.filter((effect) => effect.kind === 'committed' && effect.fault === 'unavailable')
  t.is(failed.length, 3)
  t.is(queues.operations, 0)
  t.deepEqual(rowsOf(queues), [])
})

test('a row keeps an actor of this incarnation, and replaces one of an earlier incarnation', (t) => {
  const actors = new ActorSource('00000000000000aa', 3)
  const queues = new KeyQueues(actors, HEAP)
  const foreign = putRow(NOTHING, 'foreign', { value: 'old' })
  const out: KeyEffect[] = []
  queues.submit(KEY, write(1, 'a'), () => foreign, out)
  const [first] = rowsOf(queues)
  const actor = rowActor(first!.row)!
  t.is(Buffer.from(actor).toString('hex').slice(0, 16), '00000000000000aa')
  queues.committed(first!, undefined, out)
  queues.submit(KEY, write(2, 'b'), () => first!.row, out)
  const [second] = rowsOf(queues)
  t.deepEqual(rowActor(second!.row), actor)
  queues.renew(new ActorSource('00000000000000bb', 3))
  queues.committed(second!, undefined, out)
  queues.submit(KEY, write(3, 'c'), () => second!.row, out)
  t.is(
    Buffer.from(rowActor(rowsOf(queues)[0]!.row)!)
      .toString('hex')
      .slice(0, 16),
    '00000000000000bb',
  )
})

test('no actor is issued twice, within a boot or across boots', (t) => {
  const source = new ActorSource('00000000000000aa', 5)
  const first = source.next
  t.deepEqual(source.next, first)
  source.used(first)
  t.notDeepEqual(source.next, first)
  t.notDeepEqual(new ActorSource('00000000000000aa', 6).next, first)
  // A new source with the same incarnation and boot would issue the first actor again.
  t.true(new ActorSource('00000000000000aa', 5).repeats(source))
  t.false(new ActorSource('00000000000000aa', 6).repeats(source))
  t.false(new ActorSource('00000000000000ab', 5).repeats(source))
})

test('a row written over an unreadable one is marked incomplete and reported, until it has been exchanged', (t) => {
  const queues = newQueues()
  const out: KeyEffect[] = []
  queues.submit(KEY, write(1, 'a'), uncached, out)
  queues.rowRead(queueOf(out), 'unreadable', out)
  t.true(kinds(out).includes('suspect'))
  const [commit] = rowsOf(queues)
  t.not(rowFlags(commit!.row) & ROW_FLAGS.INCOMPLETE, 0)
  queues.committed(commit!, undefined, out)
  queues.submit(KEY, merge(1, rowObject(commit!.row), true), () => commit!.row, out)
  const [again] = rowsOf(queues)
  t.is(rowFlags(again!.row) & ROW_FLAGS.INCOMPLETE, 0)
  t.deepEqual(rowObject(again!.row), rowObject(commit!.row))
  t.not(rowFlags(commit!.row) & ROW_FLAGS.INCOMPLETE, 0)
})

test('bytes that are no object are refused and leave the key queue usable', (t) => {
  const queues = newQueues()
  const out: KeyEffect[] = []
  queues.submit(KEY, merge(1, Buffer.from('rubbish')), uncached, out)
  queues.rowRead(queueOf(out), undefined, out)
  const last = out.at(-1)
  t.true(last?.kind === 'committed' && last.fault === 'refused')
  t.is(queues.size, 0)
})

test('a key queue takes a bounded number of operations', (t) => {
  const queues = newQueues()
  const out: KeyEffect[] = []
  for (let i = 0; i < limits.keyQueueOperations; i++) queues.submit(KEY, write(i + 1, 'a'), uncached, out)
  t.false(kinds(out).includes('committed'))
  queues.submit(KEY, write(999_999, 'a'), uncached, out)
  const last = out.at(-1)
  t.true(last?.kind === 'committed' && last.fault === 'overloaded')
  t.is(queues.operations, limits.keyQueueOperations)
})

function digestOf(object: Uint8Array): Uint8Array {
  const digest = new Uint8Array(16)
  objectDigest(object, digest)
  return digest
}

const drop = (object: Uint8Array, ticket = 1): KeyOperation => ({
  kind: 'drop',
  digest: digestOf(object),
  ticket,
})

const faults = (out: readonly KeyEffect[]) =>
  out.flatMap((effect) => (effect.kind === 'committed' ? [effect.fault] : []))

test('a row is dropped only if it has not changed since the members agreed', (t) => {
  const queues = newQueues()
  const out: KeyEffect[] = []
  const old = putRow(NOTHING, 'x', { tombstone: true })
  queues.submit(KEY, drop(objectOf('y', { value: 'another' })), () => old, out)
  t.deepEqual(faults(out), ['refused'])
  t.deepEqual(queues.flush(), [])
  out.length = 0
  queues.submit(KEY, drop(rowObject(old)), () => old, out)
  const [commit] = queues.flush()
  t.like(commit, { type: 'drop', row: undefined, before: old })
  t.deepEqual(out, [])
  queues.committed(commit!, undefined, out)
  t.deepEqual(faults(out), [undefined])
  t.is(queues.size, 0)
})

test('a write before a drop keeps the row, and a write after it starts a new row with a fresh actor', (t) => {
  const queues = newQueues()
  const out: KeyEffect[] = []
  queues.submit(KEY, write(1, 'a'), uncached, out)
  queues.rowRead(queueOf(out), undefined, out)
  const [first] = rowsOf(queues)
  queues.committed(first!, undefined, out)
  queues.submit(KEY, write(2, '', objectClock(rowObject(first!.row)), true), () => first!.row, out)
  out.length = 0
  queues.submit(KEY, drop(rowObject(first!.row)), uncached, out)
  t.deepEqual(faults(out), ['refused'])
  const [second] = rowsOf(queues)
  queues.submit(KEY, drop(rowObject(second!.row)), uncached, out)
  const [gone] = queues.flush()
  t.is(gone!.type, 'drop')
  queues.submit(KEY, write(3, 'c'), uncached, out)
  const [third] = rowsOf(queues)
  t.true(third!.isNew)
  t.deepEqual(valuesOf(rowObject(third!.row)), ['c'])
  t.notDeepEqual(rowActor(third!.row), rowActor(first!.row))
})

test('in one flush with a write after it, a drop is a commit of its own, and the row is a new one', (t) => {
  const queues = newQueues()
  const out: KeyEffect[] = []
  const old = putRow(NOTHING, 'x', { tombstone: true })
  queues.submit(KEY, drop(rowObject(old)), () => old, out)
  queues.submit(KEY, write(1, 'a'), uncached, out)
  const [gone, made, ...others] = queues.flush()
  t.is(others.length, 0)
  t.like(gone, { type: 'drop', before: old, operations: [] })
  t.like(made, { type: 'row', before: undefined, isNew: true })
  t.deepEqual(valuesOf(rowObject(made!.row!)), ['a'])
  queues.committed(gone!, undefined, out)
  t.is(queues.size, 1)
  queues.committed(made!, undefined, out)
  t.is(queues.size, 0)
  t.deepEqual(faults(out), [undefined, undefined])
})

test('a merge does not bring back a collected tombstone, but stores any other object', (t) => {
  const reaped = objectOf('x', { tombstone: true })
  const queues = new KeyQueues(
    new ActorSource('00000000000000aa', 1),
    HEAP,
    (_, object) => Buffer.compare(object, reaped) === 0,
  )
  const out: KeyEffect[] = []
  queues.submit(KEY, merge(1, reaped), uncached, out)
  queues.rowRead(queueOf(out), undefined, out)
  t.deepEqual(faults(out), [undefined])
  t.deepEqual(queues.flush(), [])
  const other = putRow(NOTHING, 'y', { value: 'b' })
  queues.submit(KEY, merge(2, reaped), () => other, out)
  t.is(siblingCount(rowObject(rowsOf(queues)[0]!.row)), 2)
})

/** A row overwritten by one actor after another, as on a node that never stops cleanly. */
function oldRow(restarts: number): Uint8Array {
  let row: Uint8Array = NOTHING
  for (let at = 1; at <= restarts; at++)
    row = putRow(row, `incarnation${at}`.slice(-8), {
      value: `v${at}`,
      context: row.length === 0 ? NOTHING : objectClock(rowObject(row)),
    })
  return row
}

test('a version vector grows with each unclean stop, and is pruned once all members agree', (t) => {
  const queues = newQueues()
  const out: KeyEffect[] = []
  const old = oldRow(100)
  t.is(unusedEntries(rowObject(old)), 99)
  t.true(old.length > 1_600)
  queues.submit(KEY, drop(objectOf('y', { value: 'another' })), () => old, out)
  t.deepEqual(faults(out), ['refused'])
  out.length = 0
  queues.submit(KEY, drop(rowObject(old)), () => old, out)
  const [commit, ...others] = rowsOf(queues)
  t.is(others.length, 0)
  t.like(commit, { type: 'row', before: old, isNew: false })
  t.is(unusedEntries(rowObject(commit!.row)), 0)
  t.deepEqual(valuesOf(rowObject(commit!.row)), ['v100'])
  t.true(commit!.row.length < 120, `${commit!.row.length} bytes`)
  t.deepEqual(out, [])
  queues.committed(commit!, undefined, out)
  t.deepEqual(faults(out), [undefined])
})

test('pruned entries do not return with an old copy, and old contexts keep their meaning', (t) => {
  const old = oldRow(20)
  const queues = new KeyQueues(
    new ActorSource('00000000000000aa', 1),
    HEAP,
    (_, object) => Buffer.compare(object, rowObject(old)) === 0,
  )
  const out: KeyEffect[] = []
  queues.submit(KEY, drop(rowObject(old)), () => old, out)
  const [commit] = rowsOf(queues)
  queues.committed(commit!, undefined, out)
  queues.submit(KEY, merge(1, rowObject(old)), () => commit!.row, out)
  t.deepEqual(queues.flush(), [], 'a repair by an owner that has not shed yet')
  queues.submit(KEY, write(2, 'new', objectClock(rowObject(old))), () => commit!.row, out)
  const [replaced] = rowsOf(queues)
  t.deepEqual(valuesOf(rowObject(replaced!.row)), ['new'])
  t.is(unusedEntries(rowObject(replaced!.row)), 20, 'its entries are back, until the next round')
})

test('an owner that lost its row stores the pruned form of an object', (t) => {
  const old = oldRow(20)
  const queues = new KeyQueues(new ActorSource('00000000000000aa', 1), HEAP, () => true)
  const out: KeyEffect[] = []
  queues.submit(KEY, merge(1, rowObject(old)), uncached, out)
  queues.rowRead(queueOf(out), undefined, out)
  const [made] = rowsOf(queues)
  t.deepEqual(valuesOf(rowObject(made!.row)), ['v20'])
  t.is(unusedEntries(rowObject(made!.row)), 0)
})

/** A replica whose only change adds `n` to a count. An expiry of 0 is never. */
function counted(n: number, expiryMs: number, nowMs = START_MS): DocumentReplica {
  const replica = new DocumentReplica(`counts ${n}`)
  replica.nowMs = nowMs
  replica.write([{ change: { increment: { n } }, expiryMs }])
  return replica
}

/** The values and expiries that a reader is shown at `nowMs`, after a merge of the two. */
function shownAfterMerge(stored: DocumentReplica, incoming: DocumentReplica, nowMs: number) {
  const queues = newQueues()
  queues.submit(KEY, merge(1, incoming.object), () => stored.row, [])
  const { siblings } = decodeObject(visibleVersions(rowObject(rowsOf(queues)[0]!.row), nowMs, false))
  return showDocuments(siblings).map(({ value, expiryMs }) => [Buffer.from(value).toString(), expiryMs])
}

const [EARLY_MS, LATE_MS] = [START_MS + 1_000, START_MS + 2_000]

test('a document keeps the changes of a concurrent version with an earlier expiry', (t) => {
  for (const lastMs of [LATE_MS, undefined]) {
    const [short, long] = [counted(1, EARLY_MS), counted(10, lastMs ?? 0)]
    t.deepEqual(shownAfterMerge(short, long, EARLY_MS), [['{"n":11}', lastMs]])
    t.deepEqual(shownAfterMerge(long, short, EARLY_MS), [['{"n":11}', lastMs]])
    t.is(shownAfterMerge(long, short, LATE_MS).length, lastMs === undefined ? 1 : 0)
  }
})

test('a document extends neither a version that expired before it was written, nor a put', (t) => {
  const anew = counted(10, LATE_MS, EARLY_MS)
  t.deepEqual(shownAfterMerge(anew, counted(1, EARLY_MS), EARLY_MS), [['{"n":10}', LATE_MS]])
  const put = new DocumentReplica('put')
  put.put('{}', { expiryMs: EARLY_MS })
  t.deepEqual(shownAfterMerge(counted(10, LATE_MS, START_MS + 1), put, EARLY_MS), [['{"n":10}', LATE_MS]])
})
