import test from 'ava'
import { ForwardMachine } from '../../../../src/protocol/coordinator/forward.js'
import { objectOf } from '../../../support/model/objects.js'
import { begin, closes, FIELDS, KEY, NOTHING, outcome, sent, step } from '../state-machines.js'

const FORWARD = {
  ...FIELDS,
  type: 'forwardWrite',
  rowKey: KEY,
  w: 0,
  blind: true,
  returnObject: false,
  strict: false,
  context: NOTHING,
} as const

test('forward: a write is offered first to a peer not heard from just now', (t) => {
  const machine = new ForwardMachine(1, FORWARD, [{ id: 'b', fresh: false, lateAfterMs: 50 }], 3, 100)
  t.deepEqual(sent(begin(machine)), ['b:forwardOffer'])
  t.deepEqual(sent(step(machine, { kind: 'answer', from: 'b', message: { type: 'forwardAccept', id: 1 } })), [
    'b:forwardWrite',
  ])
})

test('forward: a write goes to a second owner only if the first certainly did not begin it', (t) => {
  const targets = [
    { id: 'b', fresh: true, lateAfterMs: 50 },
    { id: 'c', fresh: true, lateAfterMs: 50 },
  ]
  const refused = new ForwardMachine(1, FORWARD, targets, 3, 100)
  begin(refused)
  const no = { status: 'error', begun: false, code: 'NOT_READY', message: '', numbers: [] } as const
  t.deepEqual(
    sent(
      step(refused, { kind: 'answer', from: 'b', message: { type: 'forwardWriteDone', id: 1, outcome: no } }),
    ),
    ['c:forwardWrite'],
  )
  const lost = new ForwardMachine(2, FORWARD, targets, 3, 100)
  begin(lost)
  const out = step(lost, { kind: 'lost', to: 'b' })
  t.deepEqual(sent(out), [])
  t.like(outcome(out), { code: 'TIMEOUT', reason: 'connection-lost' })
  t.regex(JSON.stringify(outcome(out)), /connection to it was lost.*may or may not/)
  const unsent = new ForwardMachine(3, FORWARD, targets, 3, 100)
  begin(unsent)
  t.deepEqual(sent(step(unsent, { kind: 'unsent', to: 'b' })), ['c:forwardWrite'])
})

test('forward: after a pause of this node, a write goes to no owner that does not have it', (t) => {
  const no = { status: 'error', begun: false, code: 'NOT_READY', message: '', numbers: [] } as const
  const answers = [
    [false, { type: 'forwardAccept', id: 1 }],
    [true, { type: 'forwardWriteDone', id: 1, outcome: no }],
  ] as const
  for (const [fresh, message] of answers) {
    const mark = { hasWaited: false }
    const targets = ['b', 'c'].map((id) => ({ id, fresh, lateAfterMs: 50 }))
    const machine = new ForwardMachine(1, FORWARD, targets, 3, 100, mark)
    begin(machine)
    mark.hasWaited = true
    const out = step(machine, { kind: 'answer', from: 'b', message })
    t.deepEqual(sent(out), [])
    t.like(outcome(out), { code: 'NOT_READY', begun: false })
  }
})

test('forward: a read is asked of the next owner when the first is lost', (t) => {
  const targets = [
    { id: 'b', fresh: true, lateAfterMs: 50 },
    { id: 'c', fresh: true, lateAfterMs: 50 },
  ]
  const machine = new ForwardMachine(
    1,
    { type: 'forwardRead', rowKey: KEY, r: 0, strict: false },
    targets,
    3,
    100,
  )
  begin(machine)
  t.deepEqual(sent(step(machine, { kind: 'lost', to: 'b' })), ['c:forwardRead'])
  t.like(outcome(step(machine, { kind: 'lost', to: 'c' })), {
    status: 'unreached',
    failure: { code: 'QUORUM_UNMET' },
  })
})

const TWO = [
  { id: 'b', fresh: true, lateAfterMs: 50 },
  { id: 'c', fresh: true, lateAfterMs: 50 },
]
const READ = { type: 'forwardRead', rowKey: KEY, r: 0, strict: false } as const
const shown = (id: number, from: string, value: string) =>
  ({
    kind: 'answer',
    from,
    message: {
      type: 'forwardReadDone',
      id,
      outcome: { status: 'ok', known: true, object: objectOf('x', { value }), fastest: from },
    },
  }) as const

test('forward: a read that takes unusually long is asked of the next owner as well, and the first answer counts', (t) => {
  for (const first of ['b', 'c']) {
    const machine = new ForwardMachine(1, READ, TWO, 3, 100)
    begin(machine)
    t.is(machine.lateMs, 50)
    t.deepEqual(sent(step(machine, { kind: 'late' })), ['c:forwardRead'])
    const out = step(machine, shown(1, first, 'v'))
    t.like(outcome(out), { status: 'ok', fastest: first })
    t.true(closes(out))
  }
})

test('forward: a hedged read waits for the other owner when one fails, and is lost only with both', (t) => {
  const no = { status: 'error', begun: false, code: 'QUORUM_UNMET', message: '', numbers: [] } as const
  const refused = (from: string) =>
    ({ kind: 'answer', from, message: { type: 'forwardReadDone', id: 1, outcome: no } }) as const
  const machine = new ForwardMachine(1, READ, TWO, 3, 100)
  begin(machine)
  step(machine, { kind: 'late' })
  t.deepEqual(step(machine, refused('c')), [])
  t.like(outcome(step(machine, shown(1, 'b', 'v'))), { fastest: 'b' })
  const both = new ForwardMachine(1, READ, TWO, 3, 100)
  begin(both)
  step(both, { kind: 'late' })
  t.deepEqual(step(both, { kind: 'lost', to: 'b' }), [])
  t.deepEqual(step(both, refused('b')), [], 'it is not waited for any more')
  t.like(outcome(step(both, refused('c'))), { code: 'QUORUM_UNMET' })
})

test('forward: an unanswered offer goes to the next owner; a write that was sent never does', (t) => {
  const offered = new ForwardMachine(
    1,
    FORWARD,
    [{ id: 'b', fresh: false, lateAfterMs: 50 }, TWO[1]!],
    3,
    100,
  )
  t.deepEqual(sent(begin(offered)), ['b:forwardOffer'])
  t.deepEqual(sent(step(offered, { kind: 'late' })), ['c:forwardWrite'])
  t.deepEqual(
    step(offered, { kind: 'answer', from: 'b', message: { type: 'forwardAccept', id: 1 } }),
    [],
    'too late',
  )
  const given = new ForwardMachine(1, FORWARD, TWO, 3, 100)
  t.deepEqual(sent(begin(given)), ['b:forwardWrite'])
  t.is(given.lateMs, Number.POSITIVE_INFINITY)
  t.deepEqual(step(given, { kind: 'late' }), [])
})

test('forward: an atomic request that its owner sheds goes to no second owner', (t) => {
  const operation = { kind: 'increment', by: 1, ttlMs: 0 } as const
  const after = (code: string) => {
    const machine = new ForwardMachine(1, { type: 'forwardAtomic', rowKey: KEY, operation }, TWO, 3, 100)
    begin(machine)
    const no = { status: 'error', begun: false, code, message: '', numbers: [] } as const
    const message = { type: 'forwardAtomicDone', id: 1, outcome: no } as const
    return step(machine, { kind: 'answer', from: 'b', message })
  }
  const shed = after('OVERLOADED')
  t.deepEqual(sent(shed), [])
  t.like(outcome(shed), { code: 'OVERLOADED', begun: false })
  t.deepEqual(sent(after('NOT_READY')), ['c:forwardAtomic'])
})

test('forward: a sloppy miss is checked at the next owner, and stands if that is lost or late', (t) => {
  const missed = { status: 'ok', known: false, object: NOTHING, fastest: 'b', sloppy: true } as const
  const after = (input: Parameters<typeof step>[1]) => {
    const machine = new ForwardMachine(1, READ, TWO, 3, 100)
    begin(machine)
    const message = { type: 'forwardReadDone', id: 1, outcome: missed } as const
    t.deepEqual(sent(step(machine, { kind: 'answer', from: 'b', message })), ['c:forwardRead'])
    return outcome(step(machine, input))
  }
  t.like(after(shown(1, 'c', 'value')), { status: 'ok', sloppy: undefined })
  t.like(after({ kind: 'lost', to: 'c' }), { status: 'ok', sloppy: true })
  t.like(after({ kind: 'late' }), { status: 'ok', sloppy: true })
})
