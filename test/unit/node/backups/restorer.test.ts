/** Which rows a restore simply merges, for which it reads the owners first, and which it holds back. */
import test from 'ava'
import { makeRowKey, objectClock, rowObject } from '../../../../src/kernel/index.js'
import type { Restored } from '../../../../src/node/1-base/api/administration.js'
import type { Failure, Found } from '../../../../src/node/1-base/api/requests.js'
import { Slices } from '../../../../src/node/1-base/slices.js'
import { Restorer, type RestorerDeps } from '../../../../src/node/6-features/backups/restorer.js'
import { atomicBucket } from '../../../../src/protocol/atomic/key-space.js'
import { encodeAccepted } from '../../../../src/protocol/atomic/register.js'
import type { RestoreRowMachine, RowRestored } from '../../../../src/protocol/backups/restore-row.js'
import type { Effect } from '../../../../src/protocol/effects.js'
import { GcHistory } from '../../../../src/protocol/tombstone-gc/history.js'
import { objectOf, putRow, valuesOf } from '../../../support/model/objects.js'

const NAME = '00112233aabbccdd'
const KEY = Uint8Array.of(0x10, 0, 1, 98, 107)
const NOTHING = new Uint8Array(0)

function world() {
  const history = new GcHistory(NAME, false, 1)
  const state = {
    history,
    held: undefined as Uint8Array | undefined,
    reads: 0,
    readFails: false,
    written: [] as Uint8Array[],
    outcomes: [] as RowRestored[],
    unitsLeft: Number.POSITIVE_INFINITY,
    nowMs: 0,
    floorIsRaised: true as boolean | Failure,
  }
  const timers: (() => void)[] = []
  const clock = { monotonicMs: () => state.nowMs, wallMs: () => 0 }
  const deps = {
    clock,
    scheduler: {
      after: (_: number, work: () => void) => void timers.push(work),
      afterTurn: (work: () => void) => void timers.push(work),
    },
    guard: { slices: new Slices(clock, { afterTurn: setImmediate }) },
    membership: {
      self: 'me',
      latest: { birth: { clusterId: NAME }, buckets: [] },
      ring: { placementOf: () => ({ ring: {}, owners: ['me'], beyond: [] }) },
    },
    conversations: {
      nextId: () => 1,
      begin: (machine: RestoreRowMachine, _: number, done: (outcome: RowRestored) => void) => {
        const out: Effect<never>[] = []
        machine.start(0, out)
        const merged = out.find((effect) => effect.kind === 'merge')
        state.written.push(merged!.object)
        done(state.outcomes.shift() ?? 'written')
      },
    },
    coordinator: {
      read: (_: unknown, done: (outcome: Found | Failure) => void) => {
        state.reads++
        if (state.readFails) done({ status: 'error', code: 'QUORUM_UNMET' })
        else done({ status: 'ok', object: state.held, fastest: '' })
      },
    },
    governor: { take: () => state.unitsLeft-- > 0 },
    history: () => state.history,
    atomicKeys: { advanceFloor: () => state.floorIsRaised },
  }
  const restorer = new Restorer(deps as unknown as RestorerDeps)
  const restored = (
    object: Uint8Array,
    options: { allowReaped?: boolean; rounds?: number; times?: number; rowKey?: Uint8Array } = {},
  ) => {
    let outcome: Restored | Failure | undefined
    const { allowReaped = false, rounds = 0, times = 1, rowKey = KEY } = options
    const rows = Array.from({ length: times }, () => ({ rowKey, object }))
    const mark = { history: NAME, rounds }
    restorer.begin({ rows, mark, allowReaped, deadlineMs: 1_000 }, (found) => {
      outcome = found
    })
    return () => outcome
  }
  return { state, history, timers, restored, restorer }
}

const VALUE = objectOf('a', { value: 'old' })
const DELETED = rowObject(
  putRow(putRow(NOTHING, 'a', { value: 'old' }), 'b', { tombstone: true, context: objectClock(VALUE) }),
)
const NEWER = rowObject(
  putRow(putRow(NOTHING, 'a', { value: 'old' }), 'b', { value: 'new', context: objectClock(VALUE) }),
)

test('a row is merged without a read if tombstone GC cannot have touched its key since the backup', (t) => {
  const { state, restored } = world()
  t.like(restored(VALUE)()!, { written: 1, known: 0, held: 0, failed: 0 })
  t.is(state.reads, 0)
  t.deepEqual(state.written, [VALUE])
})

test('a value that the cluster lacks is held back if tombstone GC may have touched its key', (t) => {
  const { state, history, restored } = world()
  history.recordRound([KEY])
  t.like(restored(VALUE)()!, { written: 0, held: 1 })
  t.deepEqual([state.reads, state.written.length], [1, 0])
  t.like(restored(VALUE, { rounds: 1 })()!, { written: 1, held: 0 })
  t.like(restored(VALUE, { allowReaped: true })()!, { written: 1, held: 0 })
  t.like(restored(DELETED)()!, { written: 1, held: 0 })
})

test('a member whose GC history begins after the backup holds every key back', (t) => {
  const { state, restored } = world()
  state.history = new GcHistory('ffffffffffffffff', false, 1)
  t.like(restored(VALUE)()!, { held: 1 })
  state.history = new GcHistory('ffffffffffffffff', true, 1)
  t.like(restored(VALUE)()!, { held: 0, written: 1 })
})

test('after the owners are read, versions that they know are not written, and removed ones stay removed', (t) => {
  const { state, history, restored } = world()
  history.recordRound([KEY])
  for (const held of [VALUE, DELETED, NEWER]) {
    state.held = held
    t.like(restored(VALUE)()!, { known: 1, held: 0, written: 0 })
  }
  t.deepEqual(state.written, [])
  // The backup knows of something that the owners do not, and removes a value of theirs.
  state.held = VALUE
  t.like(restored(DELETED)()!, { written: 1 })
  t.deepEqual(valuesOf(state.written[0]), [])
  // It would add a version beside theirs: one whose dot may have been forgotten with a clock entry.
  state.held = objectOf('z', { value: 'made anew' })
  t.like(restored(VALUE)()!, { held: 1 })
  t.is(state.written.length, 1)
})

test('a write after a read of the owners includes their removals', (t) => {
  const { state, history, restored } = world()
  history.recordRound([KEY])
  const sibling = { value: 'beside' }
  state.held = rowObject(
    putRow(putRow(NOTHING, 'a', { value: 'old' }), 'b', { ...sibling, context: objectClock(VALUE) }),
  )
  const other = rowObject(putRow(putRow(NOTHING, 'a', { value: 'old' }), 'c', { tombstone: true }))
  t.like(restored(other)()!, { written: 1, held: 0 })
  t.deepEqual(valuesOf(state.written[0]), ['beside'])
})

test('a row fails if its owners cannot be read or it reaches no quorum', (t) => {
  const { state, history, restored } = world()
  state.outcomes = ['failed']
  t.like(restored(VALUE)()!, { failed: 1, written: 0 })
  history.recordRound([KEY])
  state.readFails = true
  t.like(restored(VALUE)()!, { failed: 1 })
})

test('a row is checked again after a ring change', (t) => {
  const { state, history, timers, restored } = world()
  state.outcomes = ['moved']
  const outcome = restored(VALUE)
  t.is(outcome(), undefined)
  history.recordRound([KEY])
  timers.shift()!()
  t.like(outcome()!, { held: 1, written: 0 })
})

test('rows wait for the rate limit, and fail when time is up', (t) => {
  const { state, timers, restored } = world()
  state.unitsLeft = 3
  const outcome = restored(VALUE, { times: 5 })
  t.is(state.written.length, 3)
  state.unitsLeft = 1
  timers.shift()!()
  t.is(state.written.length, 4)
  t.is(outcome(), undefined)
  state.nowMs = 2_000
  timers.shift()!()
  t.like(outcome()!, { written: 4, failed: 1 })
})

const ATOMIC = { rowKey: makeRowKey(atomicBucket(Buffer.from('b')), Buffer.from('k')) }
const register = (version: number, value: Uint8Array | undefined) =>
  encodeAccepted(version, {
    version,
    value,
    attributes: NOTHING,
    expiryMs: 0,
    wallMs: 1,
    names: new Uint8Array(0),
    horizon: 0,
  })

test('an atomic key that may have been collected does not get its value back', (t) => {
  const { state, history, restored } = world()
  history.recordRound([ATOMIC.rowKey])
  t.like(restored(register(5, NOTHING), ATOMIC)()!, { held: 1 })
  for (const later of [register(9, undefined), register(9, NOTHING)]) {
    state.held = later
    t.like(restored(register(5, NOTHING), ATOMIC)()!, { known: 1 })
  }
  t.deepEqual(state.written, [])
})

test('atomic keys wait until their first use is recorded, and their batch is released if that fails', (t) => {
  const { state, timers, restored } = world()
  state.floorIsRaised = { status: 'error', code: 'NOT_READY' }
  for (let batch = 0; batch < 9; batch++)
    t.like(restored(register(5, NOTHING), ATOMIC)()!, { code: 'NOT_READY' })
  state.floorIsRaised = false
  const [first, second] = [1, 2].map(() => restored(register(5, NOTHING), ATOMIC))
  t.deepEqual(state.written, [])
  state.floorIsRaised = true
  timers.shift()!()
  t.like(first!()!, { written: 1 })
  state.nowMs = 2_000
  timers.shift()!()
  t.like(second!()!, { code: 'TIMEOUT' })
})

test('batches beyond the limit are refused at once', (t) => {
  const { state, restored } = world()
  state.unitsLeft = 0
  const waiting = Array.from({ length: 8 }, () => restored(VALUE))
  t.like(restored(VALUE)()!, { status: 'error', code: 'OVERLOADED' })
  t.true(waiting.every((outcome) => outcome() === undefined))
})
