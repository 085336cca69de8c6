import test from 'ava'
import type { Failure } from '../../../../src/common/errors.js'
import {
  CODES,
  decodeObject,
  liveCovered,
  makeRowKey,
  objectClock,
  objectDigest,
  rowObject,
} from '../../../../src/kernel/index.js'
import { isBegun, OVERLOADED } from '../../../../src/node/1-base/api/refusals.js'
import { atomicBucket } from '../../../../src/protocol/atomic/key-space.js'
import { ExplainMachine, type ReplicaAnswer } from '../../../../src/protocol/coordinator/explain.js'
import { ForwardMachine, remoteFailure } from '../../../../src/protocol/coordinator/forward.js'
import { ReadMachine } from '../../../../src/protocol/coordinator/read.js'
import {
  DeleteMachine,
  MakeRoomMachine,
  ReadThenWriteMachine,
  ReplaceMachine,
  TouchMachine,
} from '../../../../src/protocol/coordinator/read-then-write.js'
import { WriteMachine } from '../../../../src/protocol/coordinator/write.js'
import { FULL_OF_EXPIRED } from '../../../../src/protocol/coordinator/write-outcomes.js'
import type { Effect, Input, Placement, StateMachine } from '../../../../src/protocol/effects.js'
import { HintReplayMachine } from '../../../../src/protocol/hints/replay.js'
import type { Change } from '../../../../src/protocol/membership/history.js'
import { Zones } from '../../../../src/protocol/membership/zones.js'
import { RecoverRowMachine } from '../../../../src/protocol/replica/recover-row.js'
import { RowTransferMachine } from '../../../../src/protocol/transfer/row-transfer.js'
import { type Message, type ReplicaRow, ReplicaStatus } from '../../../../src/wire/messages.js'
import { actorOf, objectOf, putRow, valuesOf } from '../../../support/model/objects.js'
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

const VALUE = objectOf('x', { value: 'v' })
const APPLIED = { kind: 'applied', code: 1, object: VALUE, actor: actorOf('x') } as const
const COMMITTED = { kind: 'committed', fault: undefined } as const
const WITH_FALLBACKS = { ...PLACEMENT, beyond: ['d', 'e'] }
const movedTo = (...owners: string[]) =>
  ({ kind: 'placement', placement: { ring: { high: 9, low: 9 }, owners, beyond: [] } }) as const

/** The effects of the last input. */
function after(machine: StateMachine, ...inputs: Input[]): Effect[] {
  return [begin(machine), ...inputs.map((input) => step(machine, input))].at(-1)!
}

test("write: the kernel's refusal reaches the client, and nothing is sent", (t) => {
  const refusalOf = (code: number, object: Uint8Array = NOTHING) => {
    const out = after(new WriteMachine(FIELDS, PLAN), { ...APPLIED, code, object })
    t.deepEqual([sent(out), closes(out)], [[], true])
    return outcome(out) as Failure
  }
  t.deepEqual(
    [CODES.BAD_CONTEXT, CODES.TOO_MANY_SIBLINGS, -99].map((code) => refusalOf(code).code),
    ['BAD_CONTEXT', 'TOO_MANY_SIBLINGS', 'INTERNAL'],
  )
  for (const expiryMs of [0, 1, 2])
    t.is(refusalOf(CODES.TOO_MANY_SIBLINGS, objectOf('x', { expiryMs })) === FULL_OF_EXPIRED, expiryMs === 1)
  t.is(sent(after(new WriteMachine(FIELDS, PLAN), { ...APPLIED, code: CODES.ALREADY })).length, 2)
})

test('write: a failure says whether a disk was full, and whether the write had begun', (t) => {
  const failureOf = (...inputs: Input[]) => outcome(after(new WriteMachine(FIELDS, PLAN), ...inputs))
  const refused = stored('b', ReplicaStatus.refused)
  t.like(failureOf(APPLIED, { ...COMMITTED, fault: 'full' }, refused), { code: 'STORAGE_FULL' })
  t.like(failureOf(APPLIED, stored('c', ReplicaStatus.full), refused), { code: 'STORAGE_FULL' })
  t.like(failureOf(APPLIED, { ...COMMITTED, fault: 'unavailable' }, refused), {
    code: 'QUORUM_UNMET',
    message: undefined,
  })
  t.like(failureOf({ ...COMMITTED, fault: 'overloaded' }), { code: 'OVERLOADED' })
  t.like(failureOf({ ...COMMITTED, fault: 'unavailable' }), { code: 'NOT_READY' })
  t.like(outcome(begin(new WriteMachine({ ...FIELDS, deadlineMs: 0 }, PLAN))), {
    code: 'TIMEOUT',
    begun: false,
  })
})

test('write: a fallback that becomes an owner counts only with its own row', (t) => {
  const moved = movedTo('d', 'b', 'c')
  for (const inputs of [
    [APPLIED, moved, COMMITTED],
    [moved, APPLIED, COMMITTED],
    [APPLIED, COMMITTED, moved],
  ]) {
    const machine = new WriteMachine(FIELDS, { ...PLAN, self: 'd' })
    const out = [...begin(machine), ...[...inputs, stored('b')].flatMap((input) => step(machine, input))]
    t.deepEqual(
      out.filter(({ kind }) => kind === 'merge' || kind === 'done'),
      [{ kind: 'merge', conversation: 1, rowKey: KEY, object: VALUE }],
    )
    t.is(outcome(step(machine, movedTo('b', 'd', 'c'))), undefined)
    t.like(outcome(step(machine, COMMITTED)), { status: 'ok' })
  }
})

test('write: hints go out after the dot, to the next fallback after a refusal, and again to a stale one', (t) => {
  const sentAfter = (...inputs: Input[]) =>
    sent(after(new WriteMachine(FIELDS, { ...PLAN, placement: WITH_FALLBACKS }), ...inputs))
  const lost = { kind: 'lost', to: 'b' } as const
  t.deepEqual([sentAfter(lost), sentAfter(movedTo('a', 'b'))], [[], []])
  t.deepEqual(sentAfter(lost, APPLIED), ['d:hintedWrite', 'c:replicaWrite'])
  t.deepEqual(sentAfter(APPLIED, stored('b', ReplicaStatus.unavailable)), ['d:hintedWrite'])
  t.deepEqual(sentAfter(APPLIED, lost, stored('d', ReplicaStatus.refused)), ['e:hintedWrite'])
  t.deepEqual(
    sentAfter(APPLIED, lost, stored('d', ReplicaStatus.stale), {
      kind: 'placement',
      placement: WITH_FALLBACKS,
    }),
    ['d:hintedWrite'],
  )
  for (const inputs of [
    [stored('b', ReplicaStatus.refused)],
    [lost, lost],
    [stored('b'), lost],
    [{ ...lost, to: 'z' }],
  ])
    t.deepEqual(sentAfter(APPLIED, ...inputs), [])
})

test('write: a moving partition needs a quorum of its next owners too', (t) => {
  const placement = { ...PLACEMENT, others: [['b', 'c', 'd']], holders: ['a', 'b', 'c', 'd'], beyond: ['e'] }
  for (const sloppy of [true, false]) {
    const ends = (...inputs: Input[]) =>
      after(
        new WriteMachine({ ...FIELDS, sloppy }, { ...PLAN, placement }),
        APPLIED,
        COMMITTED,
        stored('b'),
        ...inputs,
      )
    const [c, d] = [
      { kind: 'lost', to: 'c' },
      { kind: 'lost', to: 'd' },
    ] as const
    t.is(outcome(ends(d, stored('e'))), undefined)
    t.like(outcome(ends(d, stored('e'), c)), sloppy ? { status: 'ok', sloppy } : { code: 'QUORUM_UNMET' })
    t.like(outcome(ends(d, stored('c'))), { status: 'ok', sloppy: undefined })
    t.deepEqual([closes(ends(stored('c'))), closes(ends(stored('c'), stored('d')))], [false, true])
  }
})

test('every request to a replica carries the time that is left', (t) => {
  const target = { id: 'b', fresh: true, lateAfterMs: 1 }
  const cases: [StateMachine, Input?][] = [
    [reading(2, PLACEMENT), row(VALUE)],
    [new WriteMachine(FIELDS, PLAN), APPLIED],
    [new RecoverRowMachine(1, 'a', KEY, PLACEMENT, 100), row(VALUE)],
    [
      new HintReplayMachine(1, KEY, 'b', PLACEMENT, 100),
      { kind: 'hint', found: 'held', object: VALUE, number: 1 },
    ],
    [new ExplainMachine(1, 'a', KEY, PLACEMENT, 100)],
    [new RowTransferMachine(1, 'd', { rowKey: KEY, object: VALUE }, PLACEMENT, 100)],
    [new ForwardMachine(1, { type: 'forwardRead', r: 0, strict: false, rowKey: KEY }, [target], 3, 100)],
  ]
  for (const [machine, input] of cases) {
    const out: Effect[] = []
    machine.start(30, out)
    if (input !== undefined) machine.step(input, 30, out)
    t.like(out.at(-1), { message: { leftMs: 70 } })
    machine.expire(100, out)
    t.deepEqual(
      out.slice(-2).map(({ kind }) => kind),
      ['done', 'close'],
    )
  }
})

test('a machine that has answered does not answer again at its deadline', (t) => {
  const cases: [StateMachine, Input[]][] = [
    [reading(1, PLACEMENT), [row(VALUE)]],
    [new WriteMachine(FIELDS, PLAN), [APPLIED, COMMITTED, stored('b')]],
    [new ReplaceMachine(FIELDS, PLAN, { r: 1 }), [row(undefined), APPLIED, COMMITTED, stored('b')]],
  ]
  for (const [machine, inputs] of cases) {
    const out = after(machine, ...inputs)
    machine.expire(100, out)
    t.deepEqual(
      [out.flatMap(({ kind }) => (kind === 'send' ? [] : kind)), machine.heldBytes],
      [['done', 'close'], VALUE.length],
    )
  }
})

test('read: a fallback is asked for an owner whose row is unreadable or malformed', (t) => {
  const sentAfter = (...inputs: Input[]) => sent(after(reading(2, WITH_FALLBACKS), ...inputs))
  t.true(sentAfter({ ...row(undefined), known: false }).includes('d:replicaRead'))
  for (const status of [ReplicaStatus.unknown, ReplicaStatus.overloaded, ReplicaStatus.ok])
    for (const own of [VALUE, undefined])
      t.deepEqual(sentAfter(row(own), answer('b', status, KEY)), ['d:replicaRead'])
  t.deepEqual(sentAfter({ kind: 'lost', to: 'b' }, row(VALUE)), ['d:replicaRead', 'c:replicaRead'])
  t.deepEqual(sentAfter(row(VALUE), { kind: 'lost', to: 'b' }, { kind: 'lost', to: 'd' }), ['e:replicaRead'])
  t.deepEqual(sentAfter(row(VALUE), { kind: 'lost', to: 'z' }), [])
})

test('read: no answer of an incomplete replica counts, but that of a suspected one does', (t) => {
  for (const status of [ReplicaStatus.same, ReplicaStatus.ok, ReplicaStatus.missing])
    for (const incomplete of [true, false]) {
      const out = after(
        reading(2, PLACEMENT),
        row(VALUE),
        { kind: 'suspected', to: 'b' },
        answer('b', status, VALUE, incomplete),
      )
      t.is(outcome(out) === undefined, incomplete)
    }
})

test('read: repairs an owner that lacks the row or cannot read it', (t) => {
  for (const status of [ReplicaStatus.missing, ReplicaStatus.unknown])
    t.deepEqual(
      sent(after(reading(2, PLACEMENT), row(VALUE), answer('b', ReplicaStatus.same), answer('c', status))),
      ['c:replicaWrite'],
    )
})

test('read: after a ring change it asks the new owners, and a former fallback reads again', (t) => {
  const out = after(
    reading(3, PLACEMENT, 1, 'd'),
    row(undefined),
    answer('b', ReplicaStatus.same),
    movedTo('d', 'b', 'e'),
  )
  t.deepEqual([out[0]!.kind, sent(out)], ['read', ['e:replicaRead']])
})

test('read: one local owner of two borrows from other zones, and none does not', (t) => {
  const zones = Zones.of(
    [...'abc'].map((member) => ({ kind: 'join', member, zone: member === 'c' ? 'far' : 'near' }) as Change),
  )
  const local = () =>
    new ReadMachine({
      id: 1,
      self: 'a',
      rowKey: KEY,
      needed: 2,
      zone: 'near',
      sloppy: true,
      placement: { ...PLACEMENT, zones },
      deadlineMs: 100,
    })
  const machine = local()
  t.true(sent(after(machine, row(VALUE, false))).includes('c:replicaRead'))
  t.is(outcome(step(machine, answer('c', ReplicaStatus.same))), undefined)
  t.like(outcome(step(machine, answer('b', ReplicaStatus.same))), { status: 'ok', sloppy: undefined })
  const out = after(local(), { kind: 'lost', to: 'b' }, row(VALUE, false))
  t.deepEqual([sent(out), (outcome(out) as Failure).code], [[], 'QUORUM_UNMET'])
})

test('a write that reads first ends with a refusal that the read leads to', (t) => {
  class Refusing extends ReadThenWriteMachine {
    protected override task(): Failure {
      return OVERLOADED
    }
  }
  t.is(outcome(after(new Refusing(FIELDS, PLAN, { r: 1 }), row(VALUE))), OVERLOADED)
})

test('replace: goes to the owners after a ring change, and in a cache is stamped above what it read', (t) => {
  const moved = after(new ReplaceMachine(FIELDS, PLAN, { r: 1 }), movedTo('a', 'e'), row(VALUE), APPLIED)
  t.deepEqual(sent(moved), ['e:replicaWrite'])
  for (const [newest, own, wallMs] of [
    [true, 1, 6],
    [true, 5, 6],
    [true, 9, 9],
    [false, 1, 1],
  ] as const) {
    const machine = new ReplaceMachine({ ...FIELDS, wallMs: own }, PLAN, { r: 1, newest })
    t.like(after(machine, row(objectOf('x', { wallMs: 5 }))).at(-1), { write: { wallMs } })
  }
})

test('a put makes room only among expired versions, and a touch extends only live ones', (t) => {
  const object = objectOf('x', { value: 'live', expiryMs: 20 }, { value: 'expired', wallMs: 2, expiryMs: 5 })
  const write = { ...FIELDS, wallMs: 10, expiryMs: 30, context: KEY }
  for (const newest of [false, true]) {
    const made = after(new MakeRoomMachine(write, PLAN, { r: 1, newest }), row(object)).at(-1) as Effect & {
      kind: 'write'
    }
    t.deepEqual([valuesOf(made.base), made.context], [newest ? [] : ['live'], KEY])
    const touched = after(new TouchMachine(write, PLAN, { r: 1, newest }), row(object)).find(
      (one) => one.kind === 'merge',
    )
    t.deepEqual(
      touched && decodeObject(touched.object).siblings.map(({ expiryMs }) => expiryMs),
      newest ? undefined : [30, 5],
    )
  }
  t.like(after(new MakeRoomMachine(write, PLAN, { r: 1 }), row(undefined)).at(-1), {
    kind: 'write',
    base: undefined,
  })
})

test('explain: says what each owner has answered, or why it has not', (t) => {
  const cases: [Input, string, RegExp?][] = [
    [row(VALUE), 'ok'],
    [row(undefined), 'missing'],
    [{ ...row(undefined), known: false }, 'unknown', /cannot be read/],
    [answer('a', ReplicaStatus.ok, VALUE), 'ok'],
    [answer('a', ReplicaStatus.missing), 'missing'],
    [answer('a', ReplicaStatus.unknown), 'unknown', /cannot be read/],
    [answer('a', ReplicaStatus.stale), 'refused', /another ring/],
    [answer('a', ReplicaStatus.overloaded), 'refused', /overloaded/],
    [{ kind: 'unsent', to: 'a' }, 'down', /no connection/],
    [{ kind: 'suspected', to: 'a' }, 'timeout', /does not answer/],
  ]
  for (const [input, expected, reason = /^$/] of cases) {
    const machine = new ExplainMachine(1, 'a', KEY, { ...PLACEMENT, owners: ['a'] }, 100)
    const [found] = outcome(after(machine, { kind: 'lost', to: 'z' }, stored('a'), input)) as ReplicaAnswer[]
    t.like(found, {
      answer: expected,
      object: expected === 'ok' ? VALUE : undefined,
      incomplete: false,
      hint: false,
    })
    t.regex(found!.reason ?? '', reason)
  }
})

test('explain: shows the fallbacks that hold a hint, and the first answer of each node', (t) => {
  const machine = new ExplainMachine(
    1,
    'a',
    KEY,
    { ...PLACEMENT, owners: ['a', 'b'], beyond: ['c', 'd', 'e'] },
    100,
  )
  const out: Effect<readonly ReplicaAnswer[]>[] = []
  machine.start(2, out)
  for (const input of [
    row(VALUE, false),
    answer('c', ReplicaStatus.missing),
    answer('d', ReplicaStatus.ok, VALUE),
  ])
    machine.step(input, 5, out)
  machine.expire(100, out)
  t.deepEqual(sent(out), ['b:replicaRead', 'c:replicaRead', 'd:replicaRead'])
  t.like(outcome(out), [{ tookMs: 3, incomplete: true }, { answer: 'timeout' }, { nodeId: 'd', hint: true }])
})

test('recover: a row is complete with a majority of sound owners, or with all that may count', (t) => {
  const placement = { ...PLACEMENT, owners: ['a', 'b', 'c', 'd'] }
  const atomic = makeRowKey(atomicBucket(KEY), KEY)
  const [b, c] = [
    answer('b', ReplicaStatus.ok, objectOf('y', { value: 'w' })),
    answer('c', ReplicaStatus.missing),
  ]
  const cases = [
    [KEY, 'majority', c, true],
    [atomic, 'majority', c, false],
    [atomic, ['b', 'c'], c, true],
    [atomic, ['b', 'd'], c, undefined],
    [KEY, 'everybody', c, undefined],
    [KEY, 'majority', answer('c', ReplicaStatus.missing, NOTHING, true), undefined],
    [KEY, 'majority', answer('c', ReplicaStatus.ok, KEY), undefined],
  ] as const
  for (const [rowKey, asked, second, completes] of cases) {
    const machine = new RecoverRowMachine(1, 'a', rowKey, placement, 100, asked)
    const out = after(machine, row(VALUE, false), stored('d'), b, second, { kind: 'lost', to: 'd' })
    const merge = out.find((effect) => effect.kind === 'merge')
    t.deepEqual(
      [outcome(out), merge?.completes],
      [completes === undefined ? 'later' : 'recovered', completes],
    )
    if (merge) t.deepEqual([valuesOf(merge.object), machine.soundOwners], [['v', 'w'], 2])
  }
  const all = new RecoverRowMachine(1, 'a', KEY, PLACEMENT, 100, 'everybody')
  t.like(after(all, row(VALUE), b, c)[0], { completes: false })
  t.is(all.soundOwners, 3)
})

test('a machine ignores news of nodes that it has not asked', (t) => {
  const body = {
    ...FIELDS,
    type: 'forwardWrite',
    w: 0,
    blind: true,
    strict: false,
    context: NOTHING,
    expiryMs: 0,
  } as const
  const named = {
    type: 'forwardAtomic',
    rowKey: KEY,
    operation: { kind: 'delete', expects: 1, name: KEY },
  } as const
  const targets = ['b', 'c'].map((id) => ({ id, fresh: true, lateAfterMs: 1 }))
  const machines = [
    new ForwardMachine(1, body, targets, 3, 100),
    new ForwardMachine(1, named, targets, 3, 100),
    new HintReplayMachine(1, KEY, 'b', PLACEMENT, 100),
    new RowTransferMachine(1, 'd', { rowKey: KEY, object: VALUE }, PLACEMENT, 100),
  ]
  const done = { type: 'forwardWriteDone', id: 1, outcome: remoteFailure(OVERLOADED, true) } as const
  for (const machine of machines) {
    after(machine, { kind: 'hint', found: 'held', object: VALUE, number: 1 })
    for (const kind of ['unsent', 'lost', 'suspected'] as const)
      t.deepEqual(step(machine, { kind, to: 'z' }), [])
    for (const input of [
      stored('z', ReplicaStatus.refused),
      { ...stored('z'), message: done },
      answer('b', ReplicaStatus.refused),
    ])
      t.deepEqual(step(machine, input), [])
    t.is(closes(step(machine, { kind: 'suspected', to: 'b' })), machine !== machines[0])
  }
})

test('forward: a failure keeps its words, and only a write that has not begun may run elsewhere', (t) => {
  const body = {
    type: 'forwardAtomic',
    rowKey: KEY,
    operation: { kind: 'increment', by: 1, ttlMs: 0 },
  } as const
  const forward = (fresh: boolean, ...ids: string[]) =>
    new ForwardMachine(
      1,
      body,
      ids.map((id) => ({ id, fresh, lateAfterMs: 1 })),
      3,
      100,
    )
  const failedWith = (code: string, begun: boolean, ...others: string[]) => {
    const failure = remoteFailure(
      { status: 'error', code, message: 'why', numbers: { n: 3 } } as Failure,
      begun,
    )
    return outcome(
      after(forward(true, 'b', ...others), {
        kind: 'answer',
        from: 'b',
        message: { type: 'forwardAtomicDone', id: 1, outcome: failure },
      }),
    )
  }
  t.like(failedWith('NOT_READY', false), { status: 'unreached' })
  t.is(failedWith('NOT_READY', false, 'c'), undefined)
  t.deepEqual(failedWith('NOT_READY', true, 'c'), {
    status: 'error',
    code: 'NOT_READY',
    message: 'why',
    numbers: { n: 3 },
  })
  t.like(failedWith('REPEAT_TOO_LATE', false, 'c'), { code: 'REPEAT_TOO_LATE' })
  t.like(failedWith('OF_A_LATER_BUILD', false), { code: 'INTERNAL', begun: false })
  t.like(outcome(begin(forward(true))), { failure: { begun: false } })
  for (const fresh of [true, false]) {
    const machine: StateMachine = forward(fresh, 'b')
    const out = begin(machine)
    machine.expire(100, out)
    t.deepEqual([isBegun(outcome(out) as Failure), machine.onlyReads], [fresh, false])
  }
})

test('read: a skipped owner is due after the given time', (t) => {
  const machine = new ReadMachine({
    id: 1,
    self: 'a',
    rowKey: KEY,
    needed: 2,
    sloppy: true,
    placement: PLACEMENT,
    deadlineMs: 100,
    skipped: ['c'],
    lateAfterMs: 7,
  })
  after(machine, row(VALUE))
  t.is(machine.lateMs, 7)
})

test('hint replay: during a move it also goes to the successor of its target, and stays until that has it', (t) => {
  const moving = { ...PLACEMENT, others: [['a', 'b', 'd']], holders: ['a', 'b', 'c', 'd'] }
  const replaying = (target: string) => {
    const machine = new HintReplayMachine(1, KEY, target, moving, 100)
    begin(machine)
    const object = objectOf('x', { value: 'v' })
    return { machine, to: sent(step(machine, { kind: 'hint', found: 'held', object, number: 1 })) }
  }
  const releases = (effects: readonly Effect<unknown>[]) => effects.some(({ kind }) => kind === 'release')
  t.deepEqual(replaying('a').to, ['a:replicaWrite'])
  const taken = stored('d')
  for (const last of [taken, stored('d', ReplicaStatus.full), { kind: 'unsent', to: 'd' } as const]) {
    const { machine, to } = replaying('c')
    t.deepEqual(to, ['c:replicaWrite', 'd:replicaWrite'])
    t.false(releases(step(machine, stored('c'))))
    const effects = step(machine, last)
    t.deepEqual([releases(effects), outcome(effects)], last === taken ? [true, undefined] : [false, 'kept'])
  }
  const { machine } = replaying('c')
  t.false(releases(step(machine, stored('d'))))
  t.is(outcome(step(machine, stored('c', ReplicaStatus.full))), 'failed')
})
