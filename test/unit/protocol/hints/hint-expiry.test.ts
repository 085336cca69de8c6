/** When a hint agrees to the removal of expired values. */
import test from 'ava'
import { limits } from '../../../../src/common/limits.js'
import {
  digestOf,
  joinObjects,
  rowObject,
  touchObject,
  withoutExpired,
} from '../../../../src/kernel/index.js'
import { hintAgrees, isOnlyVersionExpired, removalOf } from '../../../../src/protocol/hints/expiry.js'
import { objectOf, putRow, valuesOf } from '../../../support/model/objects.js'

const EXPIRY = { expiryMs: 100, newest: false }
const ENDED = { value: 'ended', expiryMs: 100 }
const NOTHING = new Uint8Array(0)

function keyOf(object: Uint8Array) {
  return { rowKey: NOTHING, digest: digestOf(object), expiry: EXPIRY, removal: removalOf(object, EXPIRY) }
}

test('a hint with the same or an older state agrees', (t) => {
  const older = objectOf('a', { value: 'ended', expiryMs: 50 })
  const key = keyOf(objectOf('a', ENDED, { value: 'live', expiryMs: 900 }))
  t.true(hintAgrees(older, key))
  t.true(hintAgrees(objectOf('a', ENDED), key))
  t.true(hintAgrees(key.removal.left, key))
  t.deepEqual(valuesOf(key.removal.left), ['live'])
})

test('a hint with a touch or an unknown write objects', (t) => {
  const row = putRow(NOTHING, 'a', ENDED)
  const key = keyOf(rowObject(row))
  t.false(hintAgrees(touchObject(rowObject(row), 0, 101), key))
  t.false(hintAgrees(rowObject(putRow(row, 'b', ENDED)), key))
})

test('large live values are not sent, and a hint then has to be equal', (t) => {
  const object = objectOf('a', ENDED, { value: 'x'.repeat(limits.inlineObjectBytes) })
  const key = keyOf(object)
  t.is(key.removal.left.length, 0)
  t.true(hintAgrees(object, key))
  t.false(hintAgrees(objectOf('a', ENDED), key))
})

test('a removal names only the versions that go', (t) => {
  const object = objectOf(
    'x',
    { value: 'goes', expiryMs: 5 },
    { value: 'later', expiryMs: 50 },
    { value: 'never' },
  )
  const { versions, left } = removalOf(object, { expiryMs: 10, newest: false })
  t.deepEqual([versions.map(({ expiryMs }) => expiryMs), valuesOf(left)], [[5], ['later', 'never']])
  t.false(hintAgrees(object, { rowKey: object, digest: digestOf(object) }))
})

test('a key counts as written once only with a single dot and no version', (t) => {
  const [x, y] = ['x', 'y'].map((actor) => objectOf(actor, { expiryMs: 5 }))
  const expired = [x!, joinObjects(x!, y!)!].map((object) => withoutExpired(object, 10, false))
  t.deepEqual([x!, ...expired].map(isOnlyVersionExpired), [false, true, false])
})
