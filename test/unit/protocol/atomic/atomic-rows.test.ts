/** The names, ballots and bytes by which rows of atomic keys are known. */
import test from 'ava'
import { joinObjects, KernelError, makeRowKey } from '../../../../src/kernel/index.js'
import { unservedPartitions } from '../../../../src/protocol/atomic/availability.js'
import { clockBallot, mayForget } from '../../../../src/protocol/atomic/floor.js'
import {
  atomicBucket,
  atomicBucketName,
  isAtomicBucket,
  isAtomicRowKey,
} from '../../../../src/protocol/atomic/key-space.js'
import {
  decodeRegister,
  encodeAccepted,
  encodePromise,
  encodeRemoved,
  objectOfRead,
  type Register,
} from '../../../../src/protocol/atomic/register.js'
import { placeInBlock } from '../../../../src/protocol/atomic/streak.js'
import { A, B, D, E, FakeNode } from '../../../support/scripted/fake-node.js'
import { KEY, NOTHING } from '../state-machines.js'

const STATE = {
  version: 5,
  value: undefined,
  attributes: NOTHING,
  expiryMs: 0,
  wallMs: 0,
  names: NOTHING,
  horizon: 0,
}

test('a bucket is atomic only with the whole prefix and a name after it', (t) => {
  const atomic = atomicBucket(Buffer.from('b'))
  const buckets = [
    atomic,
    atomicBucket(NOTHING),
    Buffer.from('a long plain name'),
    Buffer.from(atomic).fill(0, 7, 8),
  ]
  for (const bucket of buckets)
    t.deepEqual(
      [isAtomicBucket(bucket), isAtomicRowKey(makeRowKey(bucket, KEY))],
      [bucket === atomic, bucket === atomic],
    )
  t.deepEqual(atomicBucketName(atomic), Buffer.from('b'))
})

test('a ballot follows the clock in microseconds, within bounds', (t) => {
  t.deepEqual([-1, 7.9, 1e15].map(clockBallot), [0, 7_000, 2 ** 52])
  t.deepEqual([1_024, 1_030].map(placeInBlock), [0, 6])
})

test('decodeRegister takes only bytes that its result encodes to', (t) => {
  for (const object of [encodePromise(5), encodeRemoved(5), encodeAccepted(5, STATE)]) {
    const changed = [...object.keys()].flatMap((at) =>
      [0, 1, 2, 3].map((byte) => Buffer.from(object).fill(byte, at, at + 1)),
    )
    for (const bytes of [...changed, Buffer.concat([object, KEY])]) {
      let register: Register
      try {
        register = decodeRegister(bytes)
      } catch (error) {
        t.true(error instanceof KernelError)
        continue
      }
      const { promised, accepted, state } = register
      const rest = state
        ? encodeAccepted(accepted, state)
        : accepted
          ? encodeRemoved(accepted)
          : encodePromise(promised)
      t.deepEqual([...joinObjects(rest, encodePromise(promised))!], [...bytes])
    }
  }
})

test('the row of an atomic key may go only without a value, and up to the floor', (t) => {
  const { membership } = new FakeNode()
  for (const stamp of [5, 3]) membership.setFloor(stamp)
  const objects = [encodeAccepted(5, STATE), encodePromise(6), encodeAccepted(5, { ...STATE, value: KEY })]
  t.deepEqual(
    objects.map((object) => mayForget(membership.state, object)),
    [true, false, false],
  )
  t.deepEqual([objectOfRead(undefined, 0), objectOfRead(undefined, 5)], [undefined, encodeRemoved(5)])
})

test('unservedPartitions names the owners that are missing from a majority of any list', (t) => {
  const { ring } = new FakeNode()
  ring.move([A, D, E])
  t.deepEqual(
    unservedPartitions(ring as never, (id) => id === A || id === B),
    { partitions: 1, missing: new Set([D, E]) },
  )
})
