/** The figures of `rotunda usage` on one replica. */
import test from 'ava'
import { limits } from '../../../../src/common/limits.js'
import { ByteReader, ByteWriter } from '../../../../src/formats/bytes.js'
import { makeRowKey } from '../../../../src/kernel/index.js'
import { BucketTally, largestBuckets } from '../../../../src/protocol/replica/bucket-tally.js'
import { putRow } from '../../../support/model/objects.js'
import { NOTHING } from '../state-machines.js'

const nameOf = (bucket: string, key = 0) => makeRowKey(Buffer.from(bucket), Buffer.from(String(key)))
const rowOf = (value: string, expiryMs = 0) => putRow(NOTHING, 'x', { value, expiryMs })

function reloaded(tally: BucketTally): BucketTally {
  const writer = new ByteWriter(64)
  tally.encode(writer)
  return BucketTally.decode(new ByteReader(writer.take()))
}

test('BucketTally adds and subtracts rows, and leaves out expired values, also once saved', (t) => {
  const tally = new BucketTally()
  const rows = [
    [nameOf('ab'), rowOf('1')],
    [nameOf('a'), rowOf('22', 15_000)],
    [nameOf('b'), rowOf('333', 15_000)],
    [nameOf('b', 1), rowOf('4444')],
  ] as const
  for (const [rowKey, row] of [...rows, ...rows]) tally.count(rowKey, row, 1, 0)
  for (const [rowKey, row] of [...rows, [nameOf('never'), rowOf('1')] as const])
    tally.count(rowKey, row, -1, 0)
  for (const one of [tally, reloaded(tally)]) {
    const shown = (wallMs: number) =>
      one.buckets(wallMs).map(({ name, keys, bytes }) => `${name} ${keys} ${bytes}`)
    t.deepEqual([one.keys, one.bytes, one.hasOverflowed], [4, 10, false])
    t.deepEqual(
      [shown(14_999), shown(15_000)],
      [
        ['ab 1 1', 'a 1 2', 'b 2 7'],
        ['ab 1 1', 'b 1 4'],
      ],
    )
  }
})

test('BucketTally weighs few rows by their places, and many by the mean', (t) => {
  const tally = new BucketTally()
  const row = rowOf('1')
  tally.count(nameOf('few'), row, 1, 0)
  for (let key = 0; key < 300; key++) tally.count(nameOf('many', key), row, 1, 0)
  for (const one of [tally, reloaded(tally)])
    t.like(one.buckets(0, { at: () => 2, mean: 3 }), [{ keys: 2 }, { keys: 900 }])
})

test('BucketTally gets back all the memory of a bucket that is emptied', (t) => {
  const tally = new BucketTally()
  const [rowKey, row] = [nameOf('b'), rowOf('1', 15_000)]
  for (let life = 0; life <= Math.max(limits.usageCells, limits.usageNameBytes / 128); life++)
    for (const sign of [1, -1] as const) tally.count(rowKey, row, sign, 0)
  tally.count(rowKey, row, 1, 0)
  t.deepEqual(
    [tally.hasOverflowed, tally.buckets(15_000), tally.buckets(0, { at: () => 2, mean: 3 })[0]?.keys],
    [false, [], 2],
  )
})

test('largestBuckets gives a quarter of its places to those with the most keys', (t) => {
  const all = [...'fedcba'].map((name, at) => ({ name, bytes: at >> 1, keys: name === 'e' ? 9 : 1 }))
  t.deepEqual(
    [4, 6].map((most) =>
      largestBuckets(all, most)
        .map(({ name }) => name)
        .join(''),
    ),
    ['abce', 'abcdef'],
  )
})
