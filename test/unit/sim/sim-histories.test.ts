import test from 'ava'
import {
  mergeObjects,
  mergeObjectsBound,
  pruneObject,
  readContext,
  rowObject,
} from '../../../src/kernel/index.js'
import { GcHistory } from '../../../src/protocol/tombstone-gc/history.js'
import { readHistory } from '../../generated/sim/history-reader.js'
import { hasSeen, readObject, UnreadableBytes } from '../../generated/sim/object-reader.js'
import { putRow, valuesOf } from '../../support/model/objects.js'

/** Seal and commit number, which the guard puts before every record. */
const HEAD = Buffer.alloc(13)
const NOTHING = new Uint8Array(0)

function rowKey(first: number, second: number): Uint8Array {
  return Uint8Array.of(first, second, 1, 98, 107)
}

test("the simulator's own reader reads a GC history as the node writes it", (t) => {
  const history = new GcHistory('0123456789abcdef', true, 7)
  history.recordRound([rowKey(0xab, 0xc0)])
  history.recordRound([rowKey(0xff, 0xff), rowKey(0xab, 0xd1)])
  const read = readHistory(Buffer.concat([HEAD, history.record().bytes]))
  t.is(read.name, '0123456789abcdef')
  t.true(read.fromFoundation)
  t.is(read.lastRoundOf(rowKey(0xab, 0xcf)), 1)
  t.is(read.lastRoundOf(rowKey(0xab, 0xd0)), 2)
  t.is(read.lastRoundOf(rowKey(0xff, 0xf0)), 2)
  t.is(read.lastRoundOf(rowKey(0xab, 0xb0)), 0)
})

test('and says of a later history that it does not go back to the foundation, and of other bytes that they are none', (t) => {
  const { bytes } = new GcHistory('0123456789abcdef', false, 1).record()
  t.false(readHistory(Buffer.concat([HEAD, bytes])).fromFoundation)
  t.throws(() => readHistory(Buffer.concat([HEAD, bytes, Buffer.alloc(3)])), { instanceOf: UnreadableBytes })
  t.throws(() => readHistory(HEAD), { instanceOf: UnreadableBytes })
})

/** Prunes a replaced value from the version vector, then merges a backup that holds it. */
function pruneAndMerge(operation: { readonly operation?: string }) {
  const prunable = { beforeMs: 0, table: NOTHING }
  const old = putRow(NOTHING, 'a', { value: 'old', prunable, ...operation })
  const backup = rowObject(old)
  const newer = { value: 'new', operation: 'w2', prunable, context: readContext(backup) }
  const full = rowObject(putRow(old, 'b', newer))
  const buffer = Buffer.alloc(full.length)
  const pruned = buffer.subarray(0, pruneObject(full, buffer))
  const joined = Buffer.alloc(mergeObjectsBound(pruned, backup))
  const values = valuesOf(joined.subarray(0, mergeObjects(pruned, backup, joined)))
  const value = readObject(backup).siblings[0]!
  return { values, known: [full, pruned].map((object) => hasSeen(readObject(object), value)) }
}

test('a replaced value of a backup that a client had named is kept out without its clock entry, and the simulator knows it', (t) => {
  t.deepEqual(pruneAndMerge({ operation: 'w1' }), { values: ['new'], known: [true, true] })
})

test('one without a name would be back, and the simulator knows that, too', (t) => {
  t.deepEqual(pruneAndMerge({}), { values: ['new', 'old'], known: [true, false] })
})
