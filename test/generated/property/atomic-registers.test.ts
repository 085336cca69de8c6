/** The row of an atomic key: its bytes, and that the kernel's merge and comparison treat it rightly. */
import test from 'ava'
import * as fc from 'fast-check'
import { encodeResult } from '../../../src/formats/atomic-result.js'
import {
  checkObject,
  compareMetadata,
  joinObjects,
  metadataOf,
  RELATION,
  withoutExpired,
} from '../../../src/kernel/index.js'
import { type Names, withName } from '../../../src/protocol/atomic/names.js'
import { encodeReceipts } from '../../../src/protocol/atomic/receipts.js'
import {
  ballotsIn,
  decodeRegister,
  encodeAccepted,
  encodePromise,
  encodeRemoved,
  joinRegisters,
  type RegisterState,
} from '../../../src/protocol/atomic/register.js'
import { cases } from '../../support/full-run.js'
import { bytes } from '../../support/model/messages.js'
import { objectOf } from '../../support/model/objects.js'

const RUNS = { numRuns: cases(500) }
const ballot = fc.oneof(fc.integer({ min: 1, max: 6 }), fc.integer({ min: 1, max: Number.MAX_SAFE_INTEGER }))
const u48 = fc.integer({ min: 0, max: 2 ** 48 - 1 })
const plain = { noNullPrototype: true }
const state = fc.record(
  {
    version: fc.maxSafeNat(),
    value: fc.option(bytes(300), { nil: undefined }),
    attributes: bytes(200),
    expiryMs: u48,
    wallMs: u48,
    names: fc
      .array(fc.tuple(bytes(8, 8), fc.maxSafeNat()), { maxLength: 40 })
      .map((writes) =>
        writes.reduce<Names>((names, [id, version]) => withName(names, id, version).names, Buffer.alloc(0)),
      ),
    horizon: fc.maxSafeNat(),
  },
  plain,
)

/** One ballot has one state. */
function stateAt(version: number): RegisterState {
  const value = version % 3 === 0 ? undefined : Buffer.from(`v${version}`)
  const expiryMs = value === undefined ? 0 : 1_000
  return {
    version,
    value,
    attributes: Buffer.alloc(0),
    expiryMs,
    wallMs: 5,
    names: Buffer.alloc(0),
    horizon: 0,
  }
}

const piece = fc.oneof(
  ballot.map(encodePromise),
  ballot.map(encodeRemoved),
  ballot.map((at) => encodeAccepted(at, stateAt(at))),
)
const row = fc
  .array(piece, { minLength: 1, maxLength: 3 })
  .map((all) => all.reduce((a, b) => joinObjects(a, b)!))

test('an accepted state is a canonical object, and reads back', async (t) => {
  await fc.assert(
    fc.property(ballot, state, (at, given) => {
      const object = encodeAccepted(at, given)
      t.is(checkObject(object), 0)
      t.deepEqual(decodeRegister(object), { promised: at, accepted: at, state: given })
    }),
    RUNS,
  )
})

test("the kernel's merge keeps the highest promise and the newest state", async (t) => {
  await fc.assert(
    fc.property(row, row, (a, b) => {
      t.deepEqual(decodeRegister(joinObjects(a, b)), joinRegisters(decodeRegister(a), decodeRegister(b)))
    }),
    RUNS,
  )
})

test('anti-entropy sees a promise that one row lacks', (t) => {
  const accepted = encodeAccepted(4, stateAt(4))
  const promised = joinObjects(accepted, encodePromise(9))!
  t.is(compareMetadata(accepted, metadataOf(promised)), RELATION.SECOND_NEWER)
})

test('the removal of an expired value keeps both ballots', (t) => {
  const object = joinObjects(encodeAccepted(4, stateAt(4)), encodePromise(9))!
  t.deepEqual(decodeRegister(withoutExpired(object, 1_000, false)), {
    promised: 9,
    accepted: 4,
    state: undefined,
  })
})

test('an ordinary object is no register', (t) => {
  t.is(ballotsIn(objectOf('A', { value: 'v' })), undefined)
})

test('the stored bytes are frozen', (t) => {
  const [accepted, promised] = ['6163636570746564ffffffffffff', '70726f6d69736564ffffffffffff']
  t.is(Buffer.from(encodePromise(300)).toString('hex'), `01000101${promised}ac020000`)
  const names = withName(Buffer.alloc(0), Buffer.from('0102030405060708', 'hex'), 299).names
  const given = { ...stateAt(299), value: Buffer.from('hi'), names, horizon: 7 }
  const sibling = `0c${accepted}ac02000000000005000000000003e8000f030dab02070102030405060708ab026869`
  t.is(
    Buffer.from(encodeAccepted(300, given)).toString('hex'),
    `01000102${accepted}ac0200${promised}ac02000131${sibling}`,
  )
})

test('the stored bytes of receipts are frozen, and follow the extension that 0.2.0 reads', (t) => {
  const result = encodeResult({ result: 'counted', count: 2, version: 299, expiryMs: 0 })
  const list = [{ node: 4, number: 5, sentMs: 6, result }]
  const receipts = encodeReceipts({ fenceMs: 1, forgottenMs: 2, lostBallot: 3, list })
  const object = encodeAccepted(300, { ...stateAt(299), value: Buffer.from('hi') }, receipts)
  const counted = '03' + '2b01000000000000' + '0000000000000000' + '0000000000000040'
  t.true(Buffer.from(object).toString('hex').endsWith(`0303ab0200042001020304050619${counted}6869`))
  t.is(checkObject(object), 0)
  t.deepEqual(decodeRegister(object).receipts, receipts)
})
