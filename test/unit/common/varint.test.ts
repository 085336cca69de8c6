import test from 'ava'
import * as fc from 'fast-check'
import { encodeVarint, varintLength, writeVarint } from '../../../src/common/encoding/varint.js'
import { Reader } from '../../../src/kernel/index.js'

const EDGES = [7, 14, 21, 28, 35, 42, 49].flatMap((bits) => [2 ** bits - 1, 2 ** bits])

test('a varint is LEB128', (t) => {
  t.deepEqual([...encodeVarint(0)], [0])
  t.deepEqual([...encodeVarint(624_485)], [0xe5, 0x8e, 0x26])
})

test('every safe whole number is read back as written, and its length is known beforehand', async (t) => {
  const numbers = fc.oneof(fc.maxSafeNat(), fc.constantFrom(0, Number.MAX_SAFE_INTEGER, ...EDGES))
  await fc.assert(
    fc.property(numbers, (number) => {
      const out = [255]
      t.is(writeVarint(out, 1, number), 1 + varintLength(number))
      t.is(new Reader(Uint8Array.from(out), 'bad-object', 1).varint(), number)
    }),
  )
})
