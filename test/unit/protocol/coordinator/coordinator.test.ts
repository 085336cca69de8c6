import test from 'ava'
import type { Failure } from '../../../../src/common/errors.js'
import { liveCovered, objectClock, objectDigest, rowObject } from '../../../../src/kernel/index.js'
import { isBegun } from '../../../../src/node/refusals.js'
import { ReadMachine } from '../../../../src/protocol/coordinator/read.js'
import {
  contextToReplace,
  DeleteMachine,
  ReplaceMachine,
} from '../../../../src/protocol/coordinator/read-then-write.js'
import { WriteMachine } from '../../../../src/protocol/coordinator/write.js'
import type { Effect, Placement, StateMachine } from '../../../../src/protocol/effects.js'
import { type Message, type ReplicaRow, ReplicaStatus } from '../../../../src/wire/messages.js'
import { actorOf, objectOf, putRow, valuesOf } from '../../../model/objects.js'
import { begin, closes, FIELDS, KEY, NOTHING, outcome, sent, step } from '../state-machines.js'

const RING = { high: 1, low: 2 }
const PLACEMENT = { ring: RING, owners: ['a', 'b', 'c'], beyond: [] as string[] }
function reading(needed: number, placement: Placement, id = 1, self = 'a', sloppy = true): ReadMachine {
  return new ReadMachine({ id, self, rowKey: KEY, needed, sloppy, placement, deadlineMs: 100 })
}

function row(object: Uint8Array | undefined, counts = true) {
  return { kind: 'row', object, known: true, counts } as const
}

function answer(from: string, status: ReplicaStatus, object: Uint8Array = NOTHING, incomplete = false) {
  const message: ReplicaRow = { type: 'replicaRow', id: 1, status, incomplete, object, state: NOTHING }
  return { kind: 'answer', from, message } as const
}

function stored(from: string, status: ReplicaStatus = ReplicaStatus.ok) {
  return {
    kind: 'answer',
    from,
    message: { type: 'replicaWritten', id: 1, status, state: NOTHING } as Message,
  } as const
}

test('read: asks with the digest of the local object, answers at R, repairs no replica that agrees', (t) => {
  const object = objectOf('x', { value: 'v' })
  const machine = reading(2, PLACEMENT, 1)
  begin(machine)
  const asked = step(machine, row(object))
  t.deepEqual(sent(asked), ['b:replicaRead', 'c:replicaRead'])
  const digest = new Uint8Array(16)
  objectDigest(object, digest)
  t.true(
    asked.every(
      (effect) =>
        effect.kind === 'send' &&
        effect.message.type === 'replicaRead' &&
        Buffer.compare(effect.message.digest, digest) === 0,
    ),
  )
  const replied = step(machine, answer('b', ReplicaStatus.same))
  t.like(outcome(replied), { status: 'ok', object })
  t.false(closes(replied))
  const last = step(machine, answer('c', ReplicaStatus.same))
  t.deepEqual(last, [{ kind: 'close', conversation: 1 }])
})

test('read: gives all concurrent versions, and repairs every replica that lacks one', (t) => {
  const machine = reading(2, PLACEMENT, 1)
  begin(machine)
  step(machine, row(objectOf('x', { value: 'mine' })))
  const replied = step(machine, answer('b', ReplicaStatus.ok, objectOf('y', { value: 'theirs' })))
  t.deepEqual(valuesOf((outcome(replied) as { object: Uint8Array }).object), ['mine', 'theirs'])
  const last = step(machine, answer('c', ReplicaStatus.missing))
  t.deepEqual(sent(last), ['b:replicaWrite', 'c:replicaWrite'])
  t.true(last.some((effect) => effect.kind === 'merge'))
})

test('read: an incomplete replica is merged but does not count', (t) => {
  const machine = reading(2, PLACEMENT, 1)
  begin(machine)
  step(machine, row(undefined))
  t.is(
    outcome(step(machine, answer('b', ReplicaStatus.ok, objectOf('y', { value: 'kept' }), true))),
    undefined,
  )
  const replied = step(machine, answer('c', ReplicaStatus.same))
  t.deepEqual(valuesOf((outcome(replied) as { object: Uint8Array }).object), ['kept'])
})

test('read: an unreadable row never counts as missing, and too few answers fail at once', (t) => {
  const machine = reading(2, PLACEMENT, 1)
  begin(machine)
  step(machine, { kind: 'row', object: undefined, known: false, counts: true })
  t.is(outcome(step(machine, answer('b', ReplicaStatus.missing))), undefined)
  t.like(outcome(step(machine, answer('c', ReplicaStatus.unknown))), {
    code: 'QUORUM_UNMET',
    numbers: { needed: 2, got: 1, n: 3 },
  })
})

test('read: fails if no peer is connected, or when the deadline passes', (t) => {
  const machine = reading(2, PLACEMENT, 1)
  begin(machine)
  step(machine, row(undefined))
  step(machine, { kind: 'unsent', to: 'b' })
  t.like(outcome(step(machine, { kind: 'lost', to: 'c' })), { code: 'QUORUM_UNMET' })
  const slow = reading(2, PLACEMENT, 2)
  begin(slow)
  step(slow, row(undefined))
  const out: Effect<never>[] = []
  slow.expire(100, out)
  t.like(outcome(out), { code: 'TIMEOUT' })
  t.true(closes(out))
})

test('read: bytes of a peer that are no object are not served', (t) => {
  const machine = reading(2, PLACEMENT, 1)
  begin(machine)
  step(machine, row(undefined))
  t.is(outcome(step(machine, answer('b', ReplicaStatus.ok, Buffer.from('rubbish')))), undefined)
  t.like(outcome(step(machine, answer('c', ReplicaStatus.same))), { status: 'ok', object: undefined })
})

function applied(rowBytes: Uint8Array, object: Uint8Array, actor: string) {
  void rowBytes
  return { kind: 'applied', code: 1, object, actor: actorOf(actor) } as const
}

function writing(needed: number, placement: Placement = PLACEMENT, self = 'a', sloppy = true): WriteMachine {
  return new WriteMachine(
    { ...FIELDS, w: needed, sloppy },
    { id: 1, self, placement, needed, durableBy: 'self' },
  )
}

test('write: acknowledged when W distinct nodes hold it durably, this one only after its commit', (t) => {
  const machine = writing(2)
  t.deepEqual(
    begin(machine).map(({ kind }) => kind),
    ['write'],
  )
  const object = objectOf('x', { value: 'v' })
  t.deepEqual(sent(step(machine, applied(NOTHING, object, 'x'))), ['b:replicaWrite', 'c:replicaWrite'])
  t.is(outcome(step(machine, stored('b'))), undefined)
  t.is(outcome(step(machine, stored('b'))), undefined)
  const done = step(machine, { kind: 'committed', fault: undefined })
  t.like(outcome(done), { status: 'ok', context: objectClock(object) })
})

test('write: the context of its answer covers itself, not a sibling that it did not see', (t) => {
  const first = putRow(NOTHING, 'x', { value: 'one' })
  const both = objectOf('x', { value: 'one' }, { value: 'two' })
  const machine = writing(1)
  begin(machine)
  step(machine, applied(first, both, 'x'))
  const { context } = outcome(step(machine, { kind: 'committed', fault: undefined })) as {
    context: Uint8Array
  }
  const after = objectOf('x', { value: 'one' }, { value: 'two' }, { value: 'three', context })
  t.deepEqual(valuesOf(after), ['one', 'three'])
})

/** The context of the answer to the last write of `object`, at w=1. */
function acknowledgedAlone(object: Uint8Array, given?: Uint8Array): Uint8Array {
  const plan = { id: 1, self: 'a', placement: PLACEMENT, needed: 1, durableBy: 'self' } as const
  const machine = new WriteMachine({ ...FIELDS, w: 1, context: given }, plan)
  begin(machine)
  step(machine, applied(NOTHING, object, 'x'))
  return (outcome(step(machine, { kind: 'committed', fault: undefined })) as { context: Uint8Array }).context
}

for (const [kind, named] of Object.entries({
  plain: {},
  retriable: { prunable: { beforeMs: 0, table: NOTHING } },
}))
  test(`write: at w=1 its context spares what a sibling on that one disk has replaced (${kind})`, (t) => {
    const put = (value: string, context: Uint8Array = NOTHING) => ({
      value,
      context,
      operation: value,
      ...named,
    })
    const old = objectOf('x', put('old'))
    const [own, kept] = [objectClock(old), objectOf('x', put('old'), put('kept'))]
    const lost = put('lost', acknowledgedAlone(kept))
    const context = acknowledgedAlone(objectOf('x', put('old'), put('kept'), lost, put('mine', own)), own)
    // The disk is lost, and the client writes again on a replica that has neither `lost` nor `mine`.
    const replica = putRow(putRow(NOTHING, 'x', put('old')), 'x', put('kept'))
    t.deepEqual(valuesOf(rowObject(putRow(replica, 'y', put('next', context)))), ['kept', 'next'])
  })

test('write: at w=1 the contexts of two clients that never read stay small, and make no further siblings', (t) => {
  const contexts: Uint8Array[] = [NOTHING, NOTHING]
  let row: Uint8Array = NOTHING
  for (let at = 0; at < 400; at++) {
    row = putRow(row, 'x', { value: `${at}`, context: contexts[at % 2]! })
    contexts[at % 2] = acknowledgedAlone(rowObject(row), contexts[at % 2])
  }
  t.deepEqual(valuesOf(rowObject(row)), ['398', '399'])
  t.true(contexts[0]!.length < 100)
})

test('write: unmet as soon as too few are left, indeterminate when the deadline passes', (t) => {
  const machine = writing(2)
  begin(machine)
  step(machine, applied(NOTHING, objectOf('x', { value: 'v' }), 'x'))
  step(machine, { kind: 'lost', to: 'b' })
  t.like(outcome(step(machine, stored('c', ReplicaStatus.unavailable))), { code: 'QUORUM_UNMET' })
  const slow = writing(2)
  begin(slow)
  step(slow, applied(NOTHING, objectOf('x', { value: 'v' }), 'x'))
  const out: Effect<never>[] = []
  slow.expire(100, out)
  t.like(outcome(out), { code: 'TIMEOUT' })
})

test('write: a local refusal before the write has a dot reaches the client unchanged', (t) => {
  const machine = writing(2)
  begin(machine)
  const out = step(machine, { kind: 'committed', fault: 'full' })
  t.like(outcome(out), { code: 'STORAGE_FULL' })
  t.true(closes(out))
})

test('write: another owner may be tried if the local disk is full, but not once replicas may have the write', (t) => {
  const refused = writing(2)
  begin(refused)
  t.false(isBegun(outcome(step(refused, { kind: 'committed', fault: 'full' })) as Failure))
  const tried = writing(3)
  begin(tried)
  step(tried, applied(NOTHING, objectOf('x', { value: 'v' }), 'x'))
  const failed = outcome(step(tried, stored('c', ReplicaStatus.full))) as Failure
  t.is(failed.code, 'STORAGE_FULL')
  t.true(isBegun(failed))
})

test('write: after a ring change it is sent again to the owners that lack it', (t) => {
  const machine = writing(3)
  begin(machine)
  step(machine, applied(NOTHING, objectOf('x', { value: 'v' }), 'x'))
  step(machine, stored('b'))
  const again = step(machine, {
    kind: 'placement',
    placement: { ring: { high: 9, low: 9 }, owners: ['a', 'b', 'd'], beyond: [] },
  })
  t.deepEqual(sent(again), ['d:replicaWrite'])
})

const PLAN = { id: 1, self: 'a', placement: PLACEMENT, needed: 2, durableBy: 'self' } as const

function deleting(context: Uint8Array | undefined): DeleteMachine {
  const write = { ...FIELDS, tombstone: true, value: NOTHING, context }
  return new DeleteMachine(write, PLAN, { r: 2 })
}

function readAll(machine: StateMachine, object: Uint8Array | undefined): Effect[] {
  begin(machine)
  step(machine, row(object))
  return step(machine, answer('b', ReplicaStatus.same))
}

test('delete: without a context it covers what the read sees', (t) => {
  const object = objectOf('x', { value: 'v' })
  const [effect] = readAll(deleting(undefined), object).filter(({ kind }) => kind === 'write')
  t.true(
    effect?.kind === 'write' &&
      effect.write.tombstone &&
      Buffer.compare(effect.context, objectClock(object)) === 0,
  )
})

test('delete: where nothing was ever written it writes nothing', (t) => {
  const out = readAll(deleting(undefined), undefined)
  t.like(outcome(out), { status: 'ok' })
  t.false(out.some(({ kind }) => kind === 'write'))
})

test('delete: where nothing is live it mints nothing, but W nodes must hold that state', (t) => {
  const value = putRow(NOTHING, 'x', { value: 'v' })
  const object = objectOf(
    'x',
    { value: 'v' },
    { tombstone: true, context: objectClock(objectOf('x', { value: 'v' })) },
  )
  t.true(value.length > 0)
  const machine = deleting(undefined)
  const out = readAll(machine, object)
  t.false(out.some(({ kind }) => kind === 'write'))
  t.true(out.some((effect) => effect.kind === 'merge' && effect.conversation === 1))
  t.is(outcome(out), undefined)
  t.is(outcome(step(machine, { kind: 'committed', fault: undefined })), undefined)
  t.like(outcome(step(machine, stored('b'))), { status: 'ok' })
})

test('delete: its context is stored even if no replica that was read knows it', (t) => {
  const context = objectClock(objectOf('elsewhere', { value: 'v' }))
  const out = readAll(deleting(context), undefined)
  t.true(out.some((effect) => effect.kind === 'write' && Buffer.compare(effect.context, context) === 0))
})

function replacing(operation: Uint8Array = NOTHING): ReplaceMachine {
  return new ReplaceMachine({ ...FIELDS, operation, operationIsClients: operation.length > 0 }, PLAN, {
    r: 2,
  })
}

test('replace: the put covers what the read sees; where that is nothing it is blind', (t) => {
  const object = objectOf('x', { value: 'v' })
  const contexts = [object, undefined].map((found) =>
    readAll(replacing(), found).flatMap((effect) => (effect.kind === 'write' ? [effect.context] : [])),
  )
  t.deepEqual(contexts, [[Buffer.from(objectClock(object))], [NOTHING]])
})

test('replace: writes nothing if too few owners answer its read', (t) => {
  const machine = replacing()
  begin(machine)
  step(machine, row(objectOf('x', { value: 'v' })))
  step(machine, { kind: 'unsent', to: 'b' })
  const out = step(machine, { kind: 'unsent', to: 'c' })
  t.like(outcome(out), { status: 'error', code: 'QUORUM_UNMET' })
  t.false(out.some(({ kind }) => kind === 'write'))
  t.true(closes(out))
})

test('replace: a repeat is not written again if another replica has the first attempt', (t) => {
  const operation = Buffer.from('op-1')
  const done = objectOf('x', { value: 'v', operation: 'op-1' })
  const since = objectOf('y', { value: 'written since' })
  const machine = replacing(operation)
  begin(machine)
  step(machine, row(since))
  const out = step(machine, answer('b', ReplicaStatus.ok, done))
  t.false(out.some(({ kind }) => kind === 'write'))
  step(machine, { kind: 'committed', fault: undefined })
  const written = outcome(step(machine, stored('b'))) as { context: Uint8Array }
  t.is(liveCovered(done, written.context), 1, 'its writer goes on from it')
  t.is(liveCovered(since, written.context), 0, 'and not from what it has not seen')
})

test('replace: with older owners, a repeat replaces only its own first attempt', (t) => {
  const first = putRow(NOTHING, 'x', { value: 'v', operation: 'op-1' })
  const object = rowObject(putRow(first, 'y', { value: 'written since' }))
  const covered = (operation: string) => liveCovered(object, contextToReplace(object, Buffer.from(operation)))
  t.deepEqual(['op-1', 'op-2', ''].map(covered), [1, 2, 2])
  t.is(contextToReplace(undefined, Buffer.from('op-1')).length, 0)
})

test('read: does not wait for a slow local disk', (t) => {
  const machine = reading(2, PLACEMENT)
  begin(machine)
  t.deepEqual(sent(step(machine, { kind: 'late' })), ['b:replicaRead', 'c:replicaRead'])
  t.deepEqual(step(machine, answer('b', ReplicaStatus.ok, objectOf('one', { value: 'v1' }))), [])
  const out = step(machine, answer('c', ReplicaStatus.ok, objectOf('one', { value: 'v1' })))
  t.like(outcome(out), { status: 'ok' })
  t.false(closes(out), 'the own row may still come')
  const late = step(machine, row(objectOf('two', { value: 'v2' })))
  t.is(outcome(late), undefined)
  const repaired = late.filter(({ kind }) => kind === 'send' || kind === 'merge')
  t.deepEqual(
    repaired.map((effect) => (effect.kind === 'send' ? effect.to : 'a')).sort(),
    ['a', 'b', 'c'],
    'each side lacks what the other has',
  )
  t.true(closes(late))
})

test('read: an own row that comes after the first answer is merged with it', (t) => {
  const machine = reading(3, PLACEMENT)
  begin(machine)
  step(machine, { kind: 'late' })
  step(machine, answer('b', ReplicaStatus.missing))
  t.deepEqual(sent(step(machine, row(objectOf('one', { value: 'v1' })))), [], 'nobody is asked twice')
  const out = step(machine, answer('c', ReplicaStatus.ok, objectOf('two', { value: 'v2' })))
  const found = outcome(out) as { object: Uint8Array }
  t.deepEqual(valuesOf(found.object).sort(), ['v1', 'v2'])
})

function skipping(needed: number, skipped: readonly string[]): ReadMachine {
  const placement = PLACEMENT
  return new ReadMachine({
    ...{ id: 1, self: 'a', rowKey: KEY, needed, sloppy: true, placement, deadlineMs: 1_000 },
    ...{ skipped, lateAfterMs: 30 },
  })
}

test('read: an owner that is skipped is not asked where the others agree, and nothing waits for it', (t) => {
  const object = objectOf('x', { value: 'v' })
  const machine = skipping(2, ['c'])
  begin(machine)
  t.deepEqual(sent(step(machine, row(object))), ['b:replicaRead'])
  const replied = step(machine, answer('b', ReplicaStatus.same))
  t.like(outcome(replied), { status: 'ok', object })
  t.true(closes(replied))
  const alone = skipping(1, ['b', 'c'])
  begin(alone)
  const own = step(alone, row(object))
  t.deepEqual(sent(own), [])
  t.true(closes(own))
})

test('read: a skipped owner is asked when the others differ, are late, cannot say or go away', (t) => {
  const object = objectOf('x', { value: 'v' })
  const cases = [
    answer('b', ReplicaStatus.missing),
    answer('b', ReplicaStatus.ok, objectOf('y', { value: 'w' })),
    answer('b', ReplicaStatus.same, NOTHING, true),
    answer('b', ReplicaStatus.overloaded),
    { kind: 'late' } as const,
    { kind: 'lost', to: 'b' } as const,
  ]
  for (const input of cases) {
    const machine = skipping(2, ['c'])
    begin(machine)
    step(machine, row(object))
    t.deepEqual(sent(step(machine, input)), ['c:replicaRead'], JSON.stringify(input))
  }
  for (const own of [
    row(object, false),
    { kind: 'row', object: undefined, known: false, counts: true } as const,
  ]) {
    const machine = skipping(1, ['b', 'c'])
    begin(machine)
    t.deepEqual(sent(step(machine, own)), ['b:replicaRead', 'c:replicaRead'])
  }
})

test('read: a replica that was skipped and is behind is repaired once the others differ', (t) => {
  const machine = skipping(2, ['c'])
  begin(machine)
  step(machine, row(objectOf('x', { value: 'mine' })))
  const differs = step(machine, answer('b', ReplicaStatus.ok, objectOf('y', { value: 'theirs' })))
  t.deepEqual(valuesOf((outcome(differs) as { object: Uint8Array }).object), ['mine', 'theirs'])
  t.deepEqual(sent(step(machine, answer('c', ReplicaStatus.missing))), ['b:replicaWrite', 'c:replicaWrite'])
})
