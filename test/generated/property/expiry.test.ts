/** Ends in the kernel: a touch and a removal spread like any write, and whatever compares objects sees them. */
import test from 'ava'
import * as fc from 'fast-check'
import {
  compareMetadata,
  decodeObject,
  earliestExpiryMs,
  makeRowKey,
  mergeObjects,
  mergeRow,
  merkleCommit,
  merkleCreate,
  merkleFree,
  merkleLevel,
  metadataOf,
  RELATION,
  readContext,
  rowObject,
  touchObject,
  visibleObject,
  withoutExpired,
} from '../../../src/kernel/index.js'
import { ExpiryClock } from '../../../src/protocol/tombstone-gc/expiry-clock.js'
import { cases } from '../../support/full-run.js'
import { objectOf, putRow, valuesOf } from '../../support/model/objects.js'

const NOTHING = new Uint8Array(0)
const RUNS = { numRuns: cases(300) }
const time = fc.integer({ min: 1, max: 20 }).map((step) => step * 200)
const objects = fc
  .array(fc.record({ wallMs: time, expiryMs: fc.oneof(time, time, fc.constant(0)), name: fc.nat(64) }), {
    minLength: 1,
    maxLength: 4,
  })
  .map((puts) =>
    puts
      .map(({ name, ...put }, at) =>
        objectOf(`a${at}`, { ...put, value: `v${at}`, operation: `${at}`.padEnd(name, '.') }),
      )
      .reduce(join),
  )

function join(a: Uint8Array, b: Uint8Array): Uint8Array {
  const out = Buffer.alloc(a.length + b.length)
  return out.subarray(0, mergeObjects(a, b, out))
}

function endsOf(object: Uint8Array): number[] {
  return decodeObject(object).siblings.map(({ expiryMs = 0 }) => expiryMs)
}

function treeRootOf(object: Uint8Array): string {
  const [row, root] = [Buffer.alloc(object.length + 200), Buffer.alloc(16)]
  const tree = merkleCreate({ partition: 0, partitionBits: 0, segmentBits: 0, fanBits: 1 })
  const rowKey = makeRowKey(Buffer.from('b'), Buffer.from('k'))
  merkleCommit(Uint32Array.of(tree), [
    rowKey,
    NOTHING,
    row.subarray(0, mergeRow(NOTHING, object, false, row)),
  ])
  merkleLevel(tree, 0, 0, 1, root)
  merkleFree(tree)
  return root.toString('hex')
}

test('a touch raises live ends only, wins every merge but with a delete, and shows in metadata and trees', async (t) => {
  await fc.assert(
    fc.property(objects, time, time, (object, nowMs, expiryMs) => {
      const touched = touchObject(object, nowMs, expiryMs)
      const ends = endsOf(object).map((end) => (end > nowMs ? Math.max(end, expiryMs) : end))
      t.deepEqual(endsOf(touched), ends)
      t.is(earliestExpiryMs(touched), ends.filter(Boolean).sort((a, b) => a - b)[0] ?? 0)
      t.deepEqual([join(object, touched), join(touched, object)], [touched, touched])
      const isSame = Buffer.compare(object, touched) === 0
      t.is(compareMetadata(object, metadataOf(touched)), isSame ? RELATION.EQUAL : RELATION.SECOND_NEWER)
      t.is(treeRootOf(object) === treeRootOf(touched), isSame)
      t.deepEqual(
        valuesOf(join(touched, objectOf('z', { tombstone: true, context: readContext(object) }))),
        [],
      )
    }),
    RUNS,
  )
})

test('removing ended values changes nothing that readers see from then on, and no merge undoes it', async (t) => {
  await fc.assert(
    fc.property(objects, time, fc.nat(2_000), fc.boolean(), (object, nowMs, laterMs, newest) => {
      const left = withoutExpired(object, nowMs, newest)
      const shown = (of: Uint8Array) => valuesOf(visibleObject(of, nowMs + laterMs, newest))
      t.true(endsOf(left).every((end) => end === 0 || end > nowMs))
      t.deepEqual(shown(left), shown(object))
      t.deepEqual(join(object, left), left)
    }),
    RUNS,
  )
})

test('a repeated put is one write, although each attempt has another end', (t) => {
  const prunable = { beforeMs: 0, table: NOTHING }
  const put = { value: 'old', operation: 'w1', prunable }
  const first = putRow(NOTHING, 'a', { ...put, expiryMs: 1_000 })
  const next = putRow(first, 'a', { value: 'new', context: readContext(rowObject(first)), prunable })
  t.deepEqual(valuesOf(join(rowObject(next), objectOf('b', { ...put, expiryMs: 3_000 }))), ['new'])
  t.deepEqual(
    endsOf(objectOf('a', { value: 'v', expiryMs: 1_000 }, { value: 'v', expiryMs: 3_000 })),
    [3_000],
  )
})

test('a clock is believed after a grace period without a jump, and about a long gap after thirty', (t) => {
  const clock = new ExpiryClock(100)
  const pastAt = (monotonicMs: number, wallMs: number) => {
    clock.tick(monotonicMs, wallMs)
    return clock.pastMs
  }
  t.deepEqual([pastAt(0, 5_000), pastAt(99, 5_099), pastAt(100, 5_100)], [-1, -1, 5_000])
  t.is(clock.doubtedBeforeMs, 2_000)
  t.deepEqual([pastAt(110, 900_000), pastAt(210, 900_100)], [-1, 900_000])
  t.is(clock.doubtedBeforeMs, 897_000)
  pastAt(3_110, 903_000)
  t.is(clock.doubtedBeforeMs, 0)
})
