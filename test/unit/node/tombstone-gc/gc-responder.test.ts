/** The checks of a member before it confirms a key. Each one alone must prevent the confirmation. */

import test from 'ava'
import { digestOf, makeRowKey } from '../../../../src/kernel/index.js'
import { InFlightTracker } from '../../../../src/node/1-base/in-flight-tracker.js'
import { Slices } from '../../../../src/node/1-base/slices.js'
import { StorageFault, type WriteOperation } from '../../../../src/node/1-base/storage/index.js'
import type { LocalRow } from '../../../../src/node/2-local/replica/replica.js'
import { GcResponder, type GcResponderDeps } from '../../../../src/node/4-upkeep/tombstone-gc/gc-responder.js'
import { Trees } from '../../../../src/protocol/anti-entropy/trees.js'
import { GcHistory } from '../../../../src/protocol/tombstone-gc/history.js'
import { keysIn } from '../../../../src/protocol/tombstone-gc/round.js'
import { GcWatchList } from '../../../../src/protocol/tombstone-gc/watch-list.js'
import { type GcMessage, ReplicaStatus } from '../../../../src/wire/messages.js'
import { objectOf } from '../../../support/model/objects.js'
import { openGate } from '../../../support/scripted/fake-node.js'

type Written = readonly (WriteOperation & { readonly type: 'system' })[]

type Saved = (isSaved: boolean) => void

const STATE = new Uint8Array(16).fill(1)
const KEY = makeRowKey(Buffer.from('b'), Buffer.from('k'))
const GONE = objectOf('x', { tombstone: true })
const MISSING: LocalRow = { object: undefined, known: true, incomplete: false }
const TOMBSTONE: LocalRow = { object: GONE, known: true, incomplete: false }

/** The facts under which a member confirms the key. */
function confirmingWorld() {
  return {
    row: TOMBSTONE,
    busy: false,
    durable: true,
    talking: [] as { rowKey: Uint8Array; onlyReads?: boolean }[],
    hint: false,
    isWatched: false,
    state: 'open',
    owners: ['me', 'b'],
    incomplete: false,
    digest: STATE,
    raiseMark: (done: Saved): void => done(true),
    saveMarks: (done: Saved): void => done(true),
    history: new GcHistory('0'.repeat(16), true, 1),
  }
}

/** A member that owns the key and holds the proposed tombstone. Tests can change any part of it. */
function member() {
  const said: GcMessage[] = []
  const dropped: { rowKey: Uint8Array; ticket: number; mayWait: boolean }[] = []
  const flushes: ((complete: boolean) => void)[] = []
  const writes: { records: Written; done: (fault?: StorageFault) => void }[] = []
  const gcWatchList = new GcWatchList()
  const reads = new InFlightTracker()
  const world = confirmingWorld()
  const deps = {
    guard: {
      slices: new Slices({ monotonicMs: () => 0, wallMs: () => 0 }, { afterTurn: setImmediate }),
      get state() {
        return world.state
      },
      write: (records: Written, done: (fault?: StorageFault) => void) => writes.push({ records, done }),
    },
    membership: {
      self: 'me',
      confirmed: true,
      get digest() {
        return world.digest
      },
      get gate() {
        return openGate(!world.incomplete)
      },
      ring: { holdersOf: () => world.owners },
    },
    conversations: { machines: () => world.talking },
    replica: {
      gcWatchList,
      hints: {
        find: (_: Uint8Array, done: (record: unknown) => void) =>
          done(world.hint ? { row: GONE } : undefined),
      },
      isBusy: () => world.busy,
      isDurable: () => world.durable,
      readMany: (_: unknown, done: (rows: LocalRow[]) => void) => done([world.row]),
      submit: (rowKey: Uint8Array, { ticket, mayWait }: { ticket: number; mayWait: boolean }) =>
        dropped.push({ rowKey, ticket, mayWait }),
    },
    reads,
    trees: new Trees(2, false),
    progress: {
      raiseMark: (done: Saved) => world.raiseMark(done),
      saveMarks: (done: Saved) => world.saveMarks(done),
    },
    history: () => world.history,
    now: () => 0,
    batchKeys: () => 2,
    gatherMs: () => 0,
    pastMs: () => 0,
    isRemembered: () => world.isWatched,
    reply: (_: string, message: GcMessage) => said.push(message),
    flush: (_: unknown, done: (complete: boolean) => void) => flushes.push(done),
  }
  const answers = new GcResponder(deps as unknown as GcResponderDeps)
  const ask = () =>
    answers.ask('a', {
      type: 'gcAsk',
      id: 7,
      state: STATE,
      keys: [{ rowKey: KEY, digest: digestOf(GONE) }],
    })
  const flushed = (complete = true) => {
    for (const done of flushes.splice(0)) done(complete)
  }
  /** Asks, completes the flush, and returns whether the key is clean. */
  const confirms = () => {
    ask()
    flushed()
    const answer = said.at(-1)
    return (
      answer?.type === 'gcAnswer' &&
      answer.status === ReplicaStatus.ok &&
      keysIn(answer.clean, 1).length === 1
    )
  }
  return { answers, world, said, dropped, gcWatchList, reads, flushes, writes, ask, flushed, confirms }
}

test('an owner confirms a tombstone if it holds only that or nothing, and another member if it holds nothing', (t) => {
  t.true(member().confirms())
  const empty = member()
  empty.world.row = MISSING
  t.true(empty.confirms())
  empty.world.owners = ['b']
  t.true(empty.confirms())
})

test('a member answers once its own mark is saved, and confirms once those of the others are', (t) => {
  const { world, answers, said, ask, flushed, flushes } = member()
  const saves: Saved[] = []
  world.raiseMark = (done) => void saves.push(done)
  world.saveMarks = world.raiseMark
  ask()
  t.is(flushes.length, 0, 'the flush tells the mark')
  saves.pop()!(true)
  flushed()
  answers.agree('a', { type: 'gcAgree', id: 7, clean: Uint8Array.of(1) })
  t.is(said.length, 1)
  saves.pop()!(false)
  t.like(said[1], { status: ReplicaStatus.unavailable })
})

test('a member does not confirm a tombstone while it may hold an older version', (t) => {
  type World = ReturnType<typeof member>['world']
  const spoils: Record<string, (world: World) => void> = {
    'another object': (world) =>
      Object.assign(world, { row: { ...TOMBSTONE, object: objectOf('y', { tombstone: true }) } }),
    'a value': (world) =>
      Object.assign(world, { row: { ...TOMBSTONE, object: objectOf('x', { value: 'v' }) } }),
    'an unreadable row': (world) => Object.assign(world, { row: { ...MISSING, known: false } }),
    'a row that is incomplete': (world) => Object.assign(world, { row: { ...TOMBSTONE, incomplete: true } }),
    'a row of a node that is no owner': (world) => Object.assign(world, { owners: ['b'] }),
    'a row that is in memory only': (world) => Object.assign(world, { durable: false }),
    'a busy key queue': (world) => Object.assign(world, { busy: true }),
    'a conversation under way': (world) => Object.assign(world, { talking: [{ rowKey: KEY }] }),
    'a read under way': (world) => Object.assign(world, { talking: [{ rowKey: KEY, onlyReads: true }] }),
    'a hint': (world) => Object.assign(world, { hint: true }),
    'a fenced storage': (world) => Object.assign(world, { state: 'fenced' }),
    'rows that were lost': (world) => Object.assign(world, { incomplete: true }),
    'another membership': (world) => Object.assign(world, { digest: new Uint8Array(16) }),
  }
  for (const [what, spoil] of Object.entries(spoils)) {
    const { world, confirms } = member()
    spoil(world)
    t.false(confirms(), what)
  }
})

test('a member answers only after its pending reads are sent and all its messages have arrived', (t) => {
  const { reads, said, flushes, ask, flushed } = member()
  const begun = reads.enter()
  ask()
  t.is(flushes.length, 0)
  reads.leave(begun)
  t.is(flushes.length, 1)
  t.deepEqual(said, [])
  flushed(false)
  t.like(said[0], { type: 'gcAnswer', status: ReplicaStatus.unavailable })
  ask()
  flushed()
  t.like(said[1], { type: 'gcAnswer', status: ReplicaStatus.ok })
})

test('touching a key during or after the check withdraws its confirmation', (t) => {
  const { gcWatchList, said, ask, flushed, answers, writes } = member()
  ask()
  gcWatchList.touched(KEY)
  flushed()
  t.deepEqual(said[0]?.type === 'gcAnswer' && [...said[0].clean], [0])
  ask()
  flushed()
  t.deepEqual(said[1]?.type === 'gcAnswer' && [...said[1].clean], [1])
  answers.agree('a', { type: 'gcAgree', id: 7, clean: Uint8Array.of(1) })
  writes.pop()!.done()
  t.deepEqual(said[2]?.type === 'gcAnswer' && [...said[2].clean], [1])
  gcWatchList.touched(KEY)
  answers.agree('a', { type: 'gcAgree', id: 7, clean: Uint8Array.of(1) })
  t.deepEqual(said[3]?.type === 'gcAnswer' && [...said[3].clean], [0])
})

test('reads and watches do not stop the removal of an expired value, and a write does', (t) => {
  const agrees = (onlyReads: boolean) => {
    const { world, said, answers, flushed } = member()
    world.talking = [{ rowKey: KEY, onlyReads }]
    world.isWatched = true
    const keys = [{ rowKey: KEY, digest: digestOf(GONE), expiry: { expiryMs: 0, newest: false } }]
    answers.ask('a', { type: 'removalAsk', id: 7, state: STATE, without: [], keys })
    flushed()
    answers.agree('a', { type: 'gcAgree', id: 7, clean: Uint8Array.of(1) })
    return said[1]?.type === 'gcAnswer' && keysIn(said[1].clean, 1).length === 1
  }
  t.true(agrees(true))
  t.false(agrees(false))
})

test('a key whose state a watch remembers is not agreed to', (t) => {
  const { world, said, confirms, answers } = member()
  t.true(confirms())
  world.isWatched = true
  answers.agree('a', { type: 'gcAgree', id: 7, clean: Uint8Array.of(1) })
  t.deepEqual(said[1]?.type === 'gcAnswer' && [...said[1].clean], [0])
})

test('a member drops nothing in an unknown round, and reports dropped keys only once they are gone', (t) => {
  const { answers, said, dropped, world, confirms } = member()
  answers.drop('a', { type: 'gcDrop', id: 7, clean: Uint8Array.of(1) })
  answers.agree('a', { type: 'gcAgree', id: 7, clean: Uint8Array.of(1) })
  t.like(said[0], { type: 'gcDropped', status: ReplicaStatus.missing })
  t.like(said[1], { type: 'gcAnswer', status: ReplicaStatus.missing })
  t.true(confirms())
  world.state = 'fenced'
  answers.drop('a', { type: 'gcDrop', id: 7, clean: Uint8Array.of(1) })
  t.like(said.at(-1), { type: 'gcDropped', status: ReplicaStatus.unavailable })
  t.deepEqual(dropped, [])
  world.state = 'open'
  answers.drop('a', { type: 'gcDrop', id: 7, clean: Uint8Array.of(1) })
  const before = said.length
  t.like(dropped, [{ mayWait: false }])
  t.is(dropped.length, 1)
  answers.dropFinished(dropped[0]!.ticket, true)
  answers.dropFinished(dropped[0]!.ticket, true)
  t.is(said.length, before + 1)
  const last = said.at(-1)
  t.deepEqual(last?.type === 'gcDropped' && keysIn(last.clean, 1), [0])
})

test('a large round is dropped batch by batch, and answered after the last', (t) => {
  const { answers, said, dropped, flushed } = member()
  const keys = ['0', '1', '2', '3', '4'].map((name) => ({
    rowKey: makeRowKey(Buffer.from('b'), Buffer.from(name)),
    digest: digestOf(GONE),
  }))
  answers.ask('a', { type: 'gcAsk', id: 7, state: STATE, keys })
  flushed()
  answers.drop('a', { type: 'gcDrop', id: 7, clean: Uint8Array.of(0b11111) })
  const submitted = keys.map((_, index) => {
    const count = dropped.length
    t.is(said.at(-1)?.type, 'gcAnswer')
    answers.dropFinished(dropped[index]!.ticket, index !== 2)
    return count
  })
  t.deepEqual(submitted, [2, 2, 4, 4, 5])
  t.true(dropped.every(({ rowKey, mayWait }, index) => mayWait && rowKey === keys[index]!.rowKey))
  const last = said.at(-1)
  t.deepEqual(last?.type === 'gcDropped' && keysIn(last.clean, 5), [0, 1, 3, 4])
})

test('a request with more keys than a round may have is refused', (t) => {
  const { answers, said } = member()
  const keys = Array.from({ length: 513 }, () => ({ rowKey: KEY, digest: digestOf(GONE) }))
  answers.ask('a', { type: 'gcAsk', id: 7, state: STATE, keys })
  t.like(said[0], { type: 'gcAnswer', status: ReplicaStatus.refused })
})

test('a member saves its GC history before it agrees, and does not agree to keys that are touched meanwhile', (t) => {
  const { answers, said, world, writes, gcWatchList, confirms } = member()
  const history = new GcHistory('00112233aabbccdd', true, 1)
  world.history = history
  t.true(confirms())
  t.is(history.rounds, 0)
  const agree = () => answers.agree('a', { type: 'gcAgree', id: 7, clean: Uint8Array.of(1) })
  const before = said.length
  agree()
  t.is(said.length, before)
  t.true(history.hasGone(KEY, 0))
  t.like(writes[0]!.records, [{ type: 'system', name: 'reaped' }])
  t.true(GcHistory.resume(writes[0]!.records[0]!.value!, 2)!.hasGone(KEY, 0))
  t.is(history.rounds, 0)
  writes[0]!.done()
  t.is(history.rounds, 1)
  t.deepEqual(keysIn((said.at(-1) as { clean: Uint8Array }).clean, 1), [0])

  agree()
  gcWatchList.touched(KEY)
  writes[1]!.done()
  t.deepEqual(keysIn((said.at(-1) as { clean: Uint8Array }).clean, 1), [])

  t.true(confirms())
  agree()
  writes[2]!.done(new StorageFault('failed', 'the disk'))
  t.like(said.at(-1)!, { type: 'gcAnswer', status: ReplicaStatus.unavailable })
})

test('a round that could not be saved does not show in the history', (t) => {
  const { answers, world, writes } = member()
  world.history.recordRound([KEY])
  answers.saveHistory(world.history, () => {})
  writes[0]!.done(new StorageFault('fenced', 'fenced'))
  t.is(world.history.rounds, 0)
})
