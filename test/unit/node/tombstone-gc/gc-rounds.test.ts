/** Which rounds a node begins, whom it blames when they stop, and a member's part in removing expired values. */

import test from 'ava'
import { limits } from '../../../../src/common/limits.js'
import { digestOf, makeRowKey, rowObject } from '../../../../src/kernel/index.js'
import { expiryKey } from '../../../../src/node/1-base/storage/format.js'
import { Conversations } from '../../../../src/node/2-local/peers/conversations.js'
import { ExpiryIndex } from '../../../../src/node/2-local/replica/expiry-index.js'
import { Tombstones, UnseenRanges } from '../../../../src/node/2-local/replica/tombstones.js'
import { ExpiredRows } from '../../../../src/node/4-upkeep/expiry/expired-rows.js'
import { GcResponder } from '../../../../src/node/4-upkeep/tombstone-gc/gc-responder.js'
import { TombstoneGc } from '../../../../src/node/4-upkeep/tombstone-gc/tombstone-gc.js'
import { atomicBucket } from '../../../../src/protocol/atomic/key-space.js'
import { encodeRemoved } from '../../../../src/protocol/atomic/register.js'
import { removalOf } from '../../../../src/protocol/hints/expiry.js'
import { cadenceOf } from '../../../../src/protocol/tombstone-gc/cadence.js'
import { GcHistory } from '../../../../src/protocol/tombstone-gc/history.js'
import { allKeys, keysIn } from '../../../../src/protocol/tombstone-gc/round.js'
import { GcWatchList } from '../../../../src/protocol/tombstone-gc/watch-list.js'
import { ReplicaStatus } from '../../../../src/wire/fields.js'
import type { GcKey } from '../../../../src/wire/tombstone-gc.js'
import { objectOf, putRow } from '../../../support/model/objects.js'
import {
  A,
  AS_IS,
  B,
  C,
  FakeNode,
  FENCED,
  INCOMPLETE,
  keyIn,
  lettersOf,
  NO_OWNER,
  type Twist,
  UNCONFIRMED,
  withRow,
} from '../../../support/scripted/fake-node.js'
import { KEY, NOTHING } from '../../protocol/state-machines.js'

const TOMBSTONE = putRow(NOTHING, 'x', { tombstone: true })
const EXPIRING = objectOf('x', { value: 'v', expiryMs: 5 })
const EXPIRY = { expiryMs: 10, newest: false }
const EXPIRED = {
  rowKey: KEY,
  digest: digestOf(EXPIRING),
  expiry: EXPIRY,
  removal: removalOf(EXPIRING, EXPIRY),
}

/** It has one tombstone, or else always an expired value. */
function collecting(hasExpired: boolean, twist = AS_IS, more = {}) {
  const node = new FakeNode()
  const tombstones = new Tombstones(node.guard as never, new UnseenRanges(true), 1, 1_000)
  if (!hasExpired) tombstones.committed(KEY, TOMBSTONE)
  Object.assign(node.replica, { tombstones, gcWatchList: new GcWatchList() })
  node.row = { ...node.row, object: rowObject(TOMBSTONE) }
  twist(node)
  const times = { everyMs: 1_000, afterMs: 0, expiryPatienceMs: 1e6 }
  const gc = new TombstoneGc(
    node.deps({
      ...times,
      begun: new GcHistory('0'.repeat(16), true, 1),
      ...more,
    }),
  )
  const find = (_: number, _without: unknown, done: (keys: object[]) => void) =>
    done([{ ...EXPIRED, owners: [A, B, C] }])
  const finished = (isWhole: boolean) => node.logged.push(`finished ${isWhole}`)
  Object.assign(gc, {
    expiredRows: {
      rateLimit: 1,
      isDue: () => hasExpired,
      find,
      finished,
      spend() {},
      pause() {},
      blocked() {},
    },
  })
  const asked = (afterMs = 0) => {
    node.tick(gc, afterMs)
    return lettersOf(node.messages.map(({ to }) => to))
  }
  /** Answers until the round ends, B with this status. */
  const answer = (ofB: ReplicaStatus = ReplicaStatus.ok) => {
    while (node.messages.length > 0) {
      const { id, to, type } = node.messages.shift()!
      const message = {
        type: type === 'gcDrop' ? 'gcDropped' : 'gcAnswer',
        id,
        status: to === B ? ofB : ReplicaStatus.ok,
        clean: allKeys(1),
      } as const
      gc.step(id, { kind: 'answer', from: to, message })
    }
  }
  return { node, gc, tombstones, asked, answer }
}

const B_DOWN: Twist = ({ down }) => down.add(B)
const B_REFILLS: Twist = ({ membership }) => membership.setFacts(B, { incomplete: true })

test('TombstoneGc needs all members for tombstones, and all but one for expired values', (t) => {
  const cases: [Twist, string, string, object?][] = [
    [AS_IS, 'abc', 'abc'],
    [AS_IS, '', '', { everyMs: 0 }],
    [B_DOWN, '', 'ac'],
    [B_REFILLS, '', 'ac'],
    [({ down }) => down.add(B).add(C), '', ''],
    [({ down, membership }) => [down.add(B), membership.record('remove', C)], '', ''],
    [FENCED, '', ''],
    [UNCONFIRMED, '', ''],
    [INCOMPLETE, '', ''],
  ]
  for (const [twist, forTombstones, forExpired, more] of cases)
    t.deepEqual(
      [collecting(false, twist, more).asked(), collecting(true, twist, more).asked()],
      [forTombstones, forExpired],
      String(twist),
    )
})

test('TombstoneGc keeps a candidate that it cannot judge, and forgets one that is none', (t) => {
  const cases = [
    [NO_OWNER, 1],
    [withRow({ known: false, object: undefined }), 1],
    [withRow({ incomplete: true }), 1],
    [withRow({ object: undefined }), 0],
    [withRow({ object: EXPIRING }), 0],
  ] as const
  for (const [twist, left] of cases) {
    const { asked, tombstones } = collecting(false, twist)
    t.deepEqual([asked(), tombstones.count], ['', left])
  }
})

test('TombstoneGc keeps a tombstone that is written while an older row is being read', (t) => {
  const { node, asked, tombstones } = collecting(false)
  node.replica.readMany = (_, done) => {
    tombstones.committed(KEY, putRow(NOTHING, 'y', { tombstone: true }))
    done([{ ...node.row, object: EXPIRING }])
  }
  t.deepEqual([asked(), tombstones.count], ['', 1])
})

test('TombstoneGc counts its rounds, and names the member that stops one', (t) => {
  const cases = [
    [ReplicaStatus.ok, undefined, undefined],
    [ReplicaStatus.missing, 'restarted', 'restarted'],
    [ReplicaStatus.refused, 'unavailable', 'clock'],
  ] as const
  for (const [status, reason, ofExpiry] of cases) {
    const [plain, expiry] = [collecting(false), collecting(true)]
    for (const { asked, answer } of [plain, expiry]) {
      asked()
      answer(status)
    }
    const [stopped, gone] = reason ? [1, 0] : [0, 1]
    t.deepEqual([plain.gc.stoppedBy[0]?.reason, expiry.gc.expiryStoppedBy[0]?.reason], [reason, ofExpiry])
    t.deepEqual(plain.gc.counts, { rounds: 1, stopped, collected: gone, pruned: 0, expired: 0 })
    t.deepEqual(expiry.gc.counts, { rounds: 1, stopped, collected: 0, pruned: 0, expired: gone })
    t.deepEqual([expiry.node.logged, expiry.asked(), plain.asked()], [[`finished ${!reason}`], 'abc', ''])
    plain.tombstones.forget(KEY)
    t.deepEqual(plain.gc.stoppedBy, [])
  }
})

test('TombstoneGc leaves a member out for a while that has stopped the removal of expired values', (t) => {
  for (const reason of ['silent', 'unavailable'] as const) {
    const { node, gc, asked, answer } = collecting(true)
    asked()
    if (reason === 'silent') node.messages.splice(1, 1)
    answer(ReplicaStatus.unavailable)
    t.deepEqual(
      [asked(reason === 'silent' ? limits.gcRoundMs : 0), gc.leftOut],
      ['ac', [{ member: B, reason }]],
    )
    answer()
    node.down.add(C)
    t.deepEqual(gc.leftOut, [{ member: C, reason: 'away' }])
    node.down.clear()
    node.timeline.advance(1_000)
    t.is(gc.leftOut?.length, 1)
    t.is(asked(12_000), 'abc')
  }
})

test('TombstoneGc ends a round under a new membership', (t) => {
  const { gc, asked, answer } = collecting(false)
  for (const end of [() => gc.adopted(), () => gc.away({ kind: 'lost', to: B })]) {
    t.deepEqual([asked(1_000), gc.isBusy], ['abc', true])
    end()
    answer()
    t.deepEqual([gc.counts.collected, gc.isBusy], [0, false])
  }
  t.deepEqual(gc.stoppedBy, [{ member: B, reason: 'away' }])
})

/** A member that was asked to remove these values, and whose clock allows it up to 10. */
function removing(keys: GcKey[], hint?: object | string, twist = AS_IS) {
  const node = new FakeNode()
  const gcWatchList = new GcWatchList()
  const hints = {
    count: { hints: hint ? 1 : 0 },
    find: (_: unknown, done: (found: unknown) => void) => done(hint),
    submit: node.replica.submit,
  }
  Object.assign(node.replica, { gcWatchList, hints, isBusy: () => false })
  twist(node)
  const flush = (_: unknown, done: (isComplete: boolean) => void) => done(true)
  const responder = new GcResponder(
    node.deps({
      conversations: { machines: () => [] },
      now: () => 0,
      pastMs: () => 10,
      batchKeys: () => 9,
      gatherMs: () => 0,
      flush,
    }),
  )
  responder.ask(B, { type: 'removalAsk', id: 1, state: node.membership.digest, without: [], keys })
  const verdict = `${node.status} ${keysIn((node.messages[0] as { clean: Uint8Array }).clean, keys.length)}`
  return { node, responder, gcWatchList, verdict }
}

test('GcResponder agrees to remove a value only by its own clock, and if its hint has no touch', (t) => {
  const early = { ...EXPIRED, rowKey: keyIn(0), expiry: { ...EXPIRY, expiryMs: 11 } }
  t.deepEqual(
    [[early], [early, EXPIRED], []].map((keys) => removing(keys).verdict),
    ['refused ', 'ok 1', 'ok '],
  )
  const hints = [NOTHING, ...[5, 50].map((expiryMs) => putRow(NOTHING, 'x', { value: 'v', expiryMs }))].map(
    (row) => ({ row }),
  )
  t.deepEqual(
    [...hints, 'unreadable'].map((hint) => removing([EXPIRED], hint).verdict),
    ['ok 0', 'ok 0', 'ok ', 'ok '],
  )
  t.is(removing([EXPIRED], undefined, UNCONFIRMED).verdict, 'unavailable ')
})

test('GcResponder removes an expired value from its own row, and from other copies that are unchanged', (t) => {
  const FORMER_OWNER: Twist = (node) => {
    NO_OWNER(node)
    node.trees.committed(KEY, undefined, putRow(NOTHING, 'x', { value: 'v' }))
  }
  for (const [twist, isTouched, kinds] of [
    [AS_IS, false, 'expire,drop'],
    [AS_IS, true, 'drop'],
    [NO_OWNER, false, 'expire'],
    [FORMER_OWNER, false, 'expire,drop'],
    [FORMER_OWNER, true, ''],
    [FENCED, false, ''],
  ] as const) {
    const { node, responder, gcWatchList } = removing([EXPIRED], { row: NOTHING })
    twist(node)
    if (isTouched) gcWatchList.touched(KEY)
    responder.drop(B, { type: 'gcDrop', id: 1, clean: allKeys(1) })
    node.timeline.run()
    t.deepEqual(
      [node.submitted.map(({ kind }) => kind).join(), node.status],
      [kinds, twist === FENCED ? 'unavailable' : 'ok'],
    )
  }
})

test('GcResponder reads the row of an expired value unless its tree is whole and empty', (t) => {
  const touched = putRow(NOTHING, 'x', { value: 'v', expiryMs: 50 })
  const verdictOf = (ofTree: Twist) =>
    removing([EXPIRED], undefined, (node) => {
      NO_OWNER(node)
      node.row = { ...node.row, object: rowObject(touched) }
      ofTree(node)
    }).verdict
  t.is(verdictOf(AS_IS), 'ok 0')
  t.is(
    verdictOf(({ trees }) => trees.committed(KEY, undefined, touched)),
    'ok ',
  )
  t.is(
    verdictOf(({ trees }) => trees.invalidateAll()),
    'ok ',
  )
})

test('TombstoneGc raises the floor to the promise of a deleted atomic key before it proposes it', (t) => {
  const raised: number[] = []
  const { node, tombstones, asked } = collecting(false, withRow({ object: encodeRemoved(9e9) }), {
    atomicRestMs: 10_000,
    raiseFloor: (to: number) => raised.push(to),
  })
  tombstones.forget(KEY)
  tombstones.committed(makeRowKey(atomicBucket(KEY), KEY), TOMBSTONE)
  t.deepEqual([[10_000, 1_000, 1_000, 1_000].map(asked).join(''), raised], ['', [9e9]])
  node.membership.setFloor(9e9)
  t.deepEqual([asked(5_000), raised.length], ['abc', 1])
})

test('rounds that wait for a flush share the next one if they leave out the same members', (t) => {
  const conversations: Conversations = new Conversations(
    0,
    (effect) => node.perform(effect),
    (error) => t.fail(String(error)),
  )
  const { node, gc } = collecting(false, AS_IS, { everyMs: 0, progress: { tell() {} }, conversations })
  Object.assign(gc.expiredRows, { agreedMs: () => 0 })
  for (const [from, absent] of [
    [B, C],
    [C, C],
    [C, B],
    [B, C],
  ] as const)
    gc.handlers.removalAsk!(from, {
      type: 'removalAsk',
      id: 1,
      state: node.membership.digest,
      without: [absent],
      keys: [],
    })
  const { id } = node.messages[0]!
  t.deepEqual([node.told(), gc.isBusy, conversations.unanswered], [['b:gcFlush'], true, 0])
  conversations.step(id, { kind: 'answer', from: B, message: { type: 'gcFlushed', id } }, 0)
  t.deepEqual(node.told(), ['b:gcAnswer', 'b:gcFlush'])
  conversations.stepAll({ kind: 'lost', to: B }, 0, 'services')
  t.deepEqual(node.told(), ['c:gcAnswer', 'b:gcAnswer', 'c:gcFlush'])
  conversations.expire(node.nowMs + limits.gcFlushMs)
  t.deepEqual([node.status, gc.isBusy], ['unavailable', false])
})

test('ExpiredRows neither proposes a row that it cannot trust nor drops its entry', (t) => {
  const busy: Twist = ({ replica }) => Object.assign(replica, { isBusy: () => true })
  for (const twist of [
    AS_IS,
    withRow({ known: false, object: undefined }),
    withRow({ incomplete: true }),
    busy,
  ]) {
    const node = new FakeNode()
    Object.assign(node.replica, {
      expiryIndex: new ExpiryIndex(node.guard as never, true),
      isBusy: () => false,
    })
    withRow({ object: EXPIRING })(node)
    twist(node)
    const rows = new ExpiredRows(node.deps({ everyMs: 1, expiryGraceMs: 1 }), () => cadenceOf(1, 3))
    const found: number[] = []
    rows.pastMs()
    node.timeline.advance(2_000)
    rows.find(1, undefined, ({ length }) => found.push(length))
    node.scanned({ records: [{ key: expiryKey(5, KEY), value: NOTHING }] })
    t.deepEqual([found, node.writes], [[Number(twist === AS_IS)], []])
  }
})
