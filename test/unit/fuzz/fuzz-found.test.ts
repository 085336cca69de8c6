/** Inputs that the fuzzer has found (docs/internals/testing.md), each of which once broke a promise of its decoder. */
import test from 'ava'
import { runMeasured } from '../../generated/fuzz/fuzzer.js'
import { TARGETS } from '../../generated/fuzz/targets/index.js'

/** A state of one member who joined, and whose change claims to follow 65,534 others. */
const FOLLOWS_MANY =
  `0320003030303030303030303030303030303030303030303030303030303030303061626301040000000100000000000000` +
  `0100000001000000000000002000${'30'.repeat(31)}31002000${'30'.repeat(31)}31000000000000f03f00000000000000000000ffff${'00'.repeat(40)}`

/** A state of one member whose change says what was seen of another member, and not what it follows. */
const SEEN_ALONE =
  '032000303030303030303030303030303030303030303030303030303030303061626303040000000100000000000000010000000100000000000000200030303030303030303030303030303030303030303030303030303030303030310020003030303030303030303030303030303030303030303030303030303030303031000000000000f03f000000000000630304000000010000000000010000010000002000303030303030303030303030303030303030303030303030303030303030303102006e310300613a310300613a32010000000000000000000000100030303030303030303030303030303030100031313131313131313131313131313131000000000000'

const found: readonly (readonly [target: string, why: string, hex: string])[] = [
  ['snappy', 'eight bytes that claim to become a megabyte', '9ef5430b01b60fad'],
  [
    'messages',
    'memory for all members that a listing claims to name',
    'cd3bef00bc320000004f80db5a979895829408647903000000235a620000000002000000032706000000100a44c6beec0000000000000020ff94c10000',
  ],
  ['states', 'memory for all changes that one claims to follow', FOLLOWS_MANY],
  ['states', 'what a change had seen was lost where it follows nothing', SEEN_ALONE],
  ['notes', 'a note that is no UTF-8 was an error, not one that says nothing', '010100d2'],
  [
    'notes',
    'an identity of storage version 0 was written as one that cannot be read',
    '02010061010062030000000000000000000000'.slice(0, 34),
  ],
  ['client-values', 'a time that no Date can hold', 'c70cff004c4b404000000000000000'],
]

for (const [name, why, hex] of found) {
  test(`${name}: ${why}`, (t) => {
    const target = TARGETS.find((one) => one.name === name)!
    t.notThrows(() => runMeasured(target, Buffer.from(hex, 'hex')))
  })
}
