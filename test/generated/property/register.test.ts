/** The laws of the cluster register's merge, also beyond its limit of entries. */
import test from 'ava'
import * as fc from 'fast-check'
import { limits } from '../../../src/common/limits.js'
import { WireError } from '../../../src/formats/bytes.js'
import { CLUSTER_REGISTER } from '../../../src/protocol/membership/register.js'

const { decode: decodeRegister, encode: encodeRegister, merge, withEntry } = CLUSTER_REGISTER

const entry = fc.record(
  {
    name: fc.nat(2 * limits.registerEntries).map(String),
    stamp: fc.nat(4),
    value: fc.uint8Array({ max: 1, maxLength: 2 }),
  },
  { noNullPrototype: true },
)
const register = fc.array(entry, { maxLength: 100, size: 'max' }).map((entries) => merge([], entries))

test('the merge is commutative, associative and idempotent, and its result can be sent', async (t) => {
  await fc.assert(
    fc.property(register, register, register, (a, b, c) => {
      const all = encodeRegister(merge(merge(a, b), c))
      t.is(Buffer.compare(all, encodeRegister(merge(a, merge(c, b)))), 0)
      const decoded = decodeRegister(all)
      t.is(Buffer.compare(encodeRegister(decoded), all), 0)
      for (const part of [a, b, c, decodeRegister(all)]) t.is(merge(decoded, part), decoded)
    }),
  )
})

test('a write replaces the entry that its node knows, even if its clock is behind', (t) => {
  const ahead = withEntry([], 'pace', Uint8Array.of(9), 5_000)
  const behind = withEntry(ahead, 'pace', Uint8Array.of(1), 10)
  t.deepEqual(merge(ahead, behind), [{ name: 'pace', stamp: 5_001, value: Uint8Array.of(1) }])
})

test('a register beyond the limits is neither written nor read', (t) => {
  const one = { name: 'a', stamp: 1, value: new Uint8Array(0) }
  const large = new Uint8Array(limits.registerValueBytes + 1)
  const many = Array.from({ length: limits.registerEntries + 1 }, (_, at) => ({
    ...one,
    name: `${100 + at}`,
  }))
  for (const entries of [many, [one, one], [{ ...one, value: large }]])
    t.throws(() => decodeRegister(encodeRegister(entries)), { instanceOf: WireError })
  t.throws(() => withEntry([], 'a', large, 1), { instanceOf: RangeError })
})
