import test from 'ava'
import { type CompactionBounds, RocksdbCompaction } from '../../../../src/io/engines/rocksdb/compaction.js'
import { until } from '../../../support/processes/until.js'

const BOUNDS: CompactionBounds = {
  deletions: 100,
  sample: 100,
  slices: 10,
  bytesPerDeletion: 10,
  bytesAtOnce: 500,
  rest: 0,
  postponeMs: 3_600_000,
  maxPostponeMs: 30,
}

/** A key space of 10,000 numbers. */
function compaction({ size = (_from: number): number => 1, cost = 1 } = {}) {
  const compacted: [number, number][] = []
  const number = (key: Buffer) => Number(key.subarray(0, 4).toString())
  const made = new RocksdbCompaction(
    {
      size: async (from) => size(number(from)),
      compact: async (from, to) => void compacted.push([number(from), number(to)]),
      cost: async () => cost,
    },
    BOUNDS,
  )
  const remove = (from: number, to: number) => {
    for (let key = from; key < to; key++) made.deleted(Buffer.from(String(key).padStart(4, '0')))
  }
  return { made, remove, compacted }
}

const later = () => new Promise((resolve) => setTimeout(resolve, 20))

test('a range where many rows went is compacted in one call', async (t) => {
  const { remove, compacted } = compaction()
  remove(3000, 3099)
  await later()
  t.deepEqual(compacted, [])
  remove(3099, 3100)
  await later()
  t.deepEqual(compacted, [[3000, 3099]])
})

test('sampled keys keep no slab of the Buffer pool alive', async (t) => {
  const kept: number[] = []
  const compact = async (from: Buffer) => void kept.push(from.buffer.byteLength)
  const made = new RocksdbCompaction({ size: async () => 1, cost: async () => 1, compact }, BOUNDS)
  for (let key = 3000; key < 3100; key++) made.deleted(Buffer.from(String(key)))
  await until('it compacts', () => kept.length > 0)
  t.deepEqual(kept, [4])
})

test('where much else lies between them it is left, until more of them went', async (t) => {
  let bytes = 1_000
  const { remove, compacted } = compaction({ size: (from) => (from < 5000 ? bytes : 1) })
  remove(0, 50)
  remove(6000, 6050)
  await later()
  t.deepEqual(compacted, [[6000, 6049]])
  bytes = 1
  remove(50, 150)
  await later()
  t.is(compacted.length, 2)
  t.is(compacted[1]![0], 0)
})

test('a call compacts only so much, and none is made without free space for it', async (t) => {
  const { remove, compacted } = compaction({ size: () => 100 })
  remove(0, 100)
  await later()
  t.deepEqual(compacted, [
    [0, 50],
    [50, 99],
  ])
  const full = compaction({ cost: Number.POSITIVE_INFINITY })
  full.remove(0, 100)
  await later()
  t.deepEqual(full.compacted, [])
})

test('however many keys go, all their ranges are found, and a close ends it', async (t) => {
  const { made, remove, compacted } = compaction()
  remove(0, 5000)
  // The first run finds only a few.
  while (compacted.length < 2) await later()
  t.is(compacted[0]![0], 0)
  t.true(compacted.at(-1)![1] > 3500, `${compacted}`)
  compacted.length = 0
  made.stop()
  remove(0, 5000)
  await later()
  t.deepEqual(compacted, [])
})

test('a postponed run takes later deletions along, and comes at the latest after its bound', async (t) => {
  const { made, remove, compacted } = compaction()
  made.postpone()
  remove(0, 199)
  await until('it has compacted', () => compacted.length > 0)
  t.is(compacted.length, 1)
  t.true(compacted[0]![1] > 160)
})

test('rows are sampled although their index entries alternate with them', async (t) => {
  const { made, remove, compacted } = compaction()
  made.postpone()
  for (let key = 0; key < 2000; key++) for (const space of [0, 5000]) remove(space + key, space + key + 1)
  await until('it has compacted', () => compacted.length > 0)
  t.true(compacted[0]![0] < 1500 && compacted.at(-1)![1] > 5500, `${compacted}`)
})

test('a small range that would rewrite much of the next level waits for more deletions', async (t) => {
  const { remove, compacted } = compaction({ cost: 1_500 })
  remove(0, 100)
  await later()
  t.deepEqual(compacted, [])
  remove(100, 600)
  await until('it has compacted', () => compacted.length > 0)
})
