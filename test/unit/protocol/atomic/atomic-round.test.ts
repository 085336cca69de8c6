/** The round of an atomic key, with scripted votes. The simulator plays it against real owners. */
import test from 'ava'
import { ABSENT, type AtomicOperation } from '../../../../src/common/values/atomic-operation.js'
import type { Failure } from '../../../../src/node/1-base/api/requests.js'
import { encodeAccepted, encodeRemoved } from '../../../../src/protocol/atomic/register.js'
import { AtomicRound, type RoundOutcome, type RoundRequest } from '../../../../src/protocol/atomic/round.js'
import type { Effect, Input } from '../../../../src/protocol/effects.js'
import { type AtomicAsk, type AtomicVote, ReplicaStatus } from '../../../../src/wire/messages.js'
import { KEY, NOTHING, outcome } from '../state-machines.js'

const GET: AtomicOperation = { kind: 'get' }
const CREATE: AtomicOperation = {
  kind: 'put',
  expects: ABSENT,
  value: Buffer.from('new'),
  attributes: NOTHING,
  ttlMs: 0,
  name: undefined,
}

/** The fields of a vote whose row has accepted a value at this ballot. */
function holding(ballot: number, promised = ballot): Partial<AtomicVote> {
  const state = { version: ballot, value: Buffer.from('old'), attributes: NOTHING, expiryMs: 0, wallMs: 0 }
  const object = encodeAccepted(ballot, { ...state, names: NOTHING, horizon: 0 })
  return { promised, accepted: ballot, hasState: true, object }
}

/** Node a coordinates. Each step returns what was asked, such as `prepare a b c`. */
class Script {
  readonly request: RoundRequest
  readonly all: Effect[] = []
  readonly first: string
  nowMs = 0
  last!: AtomicAsk
  readonly round: AtomicRound

  constructor(
    operation: AtomicOperation,
    { lists = [['a', 'b', 'c']], down = '', mayPropose = true, task = {} } = {},
  ) {
    const holders = [...new Set(lists.flat())]
    const electorate = { digest: { high: 0, low: 0 }, lists, holders, incomplete: [] }
    const outlook = {
      electorate,
      voters: holders.filter((id) => !down.includes(id)),
      floor: 2,
      lateAfterMs: 10,
    }
    this.request = { operation, id: undefined, proposals: [], deadlineMs: 5_000 }
    const context = {
      self: 'a',
      outlook: () => outlook,
      wallMs: () => 0,
      clockBallot: () => 1,
      chance: () => 0,
    }
    this.round = new AtomicRound(
      {
        id: 1,
        rowKey: KEY,
        requests: [this.request],
        mayPropose,
        signature: { node: 1, sentMs: 1 },
        streak: undefined,
        ...task,
      },
      context,
    )
    this.first = this.#run((out) => this.round.start(0, out))
  }

  get outcome(): RoundOutcome | undefined {
    return outcome(this.all) as RoundOutcome | undefined
  }

  step(input: Input): string {
    return this.#run((out) => this.round.step(input, this.nowMs, out))
  }

  /** These nodes vote in turn. Returns what the last vote caused. */
  vote(nodes: string, fields: Partial<AtomicVote> = {}): string {
    const empty = {
      status: ReplicaStatus.ok,
      promised: 0,
      accepted: 0,
      floor: 0,
      hasState: false,
      object: NOTHING,
    }
    const message = { type: 'atomicVote', id: 1, step: this.last.step, ...empty, ...fields } as const
    return [...nodes].map((from) => this.step({ kind: 'answer', from, message })).at(-1)!
  }

  #run(step: (out: never[]) => void): string {
    const out: Effect[] = []
    step(out as never[])
    this.all.push(...out)
    const asks = out.filter((effect) => effect.kind === 'send')
    if (asks.length === 0) return ''
    this.last = asks[0]!.message as AtomicAsk
    return [this.last.phase, ...asks.map(({ to }) => to)].join(' ')
  }
}

test('a get of a settled key asks one other owner, and writes nothing', (t) => {
  const script = new Script(GET)
  t.is(script.first, 'read a')
  t.is(script.vote('a', holding(7)), 'read b')
  t.is(script.last.known, 7)
  t.is(script.vote('b', { ...holding(7), object: NOTHING }), '')
  t.like(script.outcome, { verdicts: [{ current: { version: 7 } }] })
})

test('a read goes on to the third owner, and shows what a majority has', (t) => {
  const script = new Script(GET)
  script.vote('a', holding(9))
  t.is(script.vote('b', holding(7)), 'read c')
  script.vote('c', holding(7))
  t.like(script.outcome, { verdicts: [{ current: { version: 7 } }] })
})

test('a promise beyond the state makes a get run a round', (t) => {
  const script = new Script(GET)
  script.vote('a', holding(7, 8))
  t.is(script.vote('bc', holding(7, 8)), 'prepare a b c')
  t.true(script.last.ballot > 8)
})

test('an owner that does not lead the key only reads', (t) => {
  const script = new Script(CREATE, { mayPropose: false })
  t.is(script.vote('a'), '')
  t.deepEqual(script.outcome, { status: 'unsettled' })
})

test('a refusal waits until a majority has accepted the state behind it', (t) => {
  const script = new Script(CREATE)
  script.vote('a')
  script.vote('a')
  t.is(script.vote('b', holding(2)), 'accept a b c')
  t.is(script.outcome, undefined)
  script.vote('ab')
  t.like(script.outcome, { verdicts: [{ result: 'refused' }] })
  t.deepEqual(script.request.proposals, [])
})

test('a ballot that an owner has promised already, or that is below its floor, is not used', (t) => {
  for (const field of ['promised', 'floor']) {
    const script = new Script(CREATE)
    script.vote('a')
    const { ballot } = script.last
    script.vote('a')
    t.is(script.vote('bc', { [field]: ballot }), 'read a')
    script.vote('a')
    t.true(script.last.ballot > ballot)
  }
})

test('a moving partition needs a majority in each list', (t) => {
  const script = new Script(CREATE, {
    lists: [
      ['a', 'b', 'c'],
      ['c', 'd', 'e'],
    ],
  })
  script.vote('a')
  t.is(script.vote('abc'), '')
  t.is(script.vote('d'), 'accept a b c d e')
})

test('a vote of an earlier phase does not count', (t) => {
  const script = new Script(CREATE)
  script.vote('a')
  const { step } = script.last
  script.vote('ab')
  script.vote('a')
  script.vote('c', { step })
  t.is(script.outcome, undefined)
})

test('a write is not proposed after its deadline', (t) => {
  const script = new Script(CREATE)
  script.vote('a')
  script.nowMs = 5_000
  t.is(script.vote('ab'), '')
  t.like(script.outcome, { code: 'TIMEOUT' })
  t.deepEqual(script.request.proposals, [])
})

test('without a majority nothing is asked', (t) => {
  const script = new Script(CREATE, { down: 'bc' })
  t.is(script.first, '')
  t.like(script.outcome, { code: 'QUORUM_UNMET', numbers: { needed: 2, got: 1, n: 3 } })
})

test('the refusal names owners that do not sync their disks', (t) => {
  const script = new Script(GET)
  script.vote('a', { status: ReplicaStatus.refused })
  script.vote('bc', { status: ReplicaStatus.refused })
  t.regex((script.outcome as Failure).message!, /and 0 can vote\. A node with --durability os never votes\.$/)
})

const AWAY = { status: ReplicaStatus.unavailable }
const LATE = { kind: 'late' } as const

test('a read takes no two rows for alike that differ in a ballot, or in having a value', (t) => {
  for (const other of [{ ...holding(7), hasState: false }, holding(6, 7), holding(7, 8)]) {
    const script = new Script(GET)
    script.vote('a', holding(7))
    t.deepEqual([script.vote('b', other), script.vote('c', AWAY)], ['read c', 'prepare a b c'])
  }
})

test('a late phase asks more voters, and then begins again with twice the time', (t) => {
  const script = new Script(GET)
  script.vote('a', holding(7))
  const steps = Array.from({ length: 4 }, () => `${script.round.lateMs} ${script.step(LATE)}`)
  t.deepEqual(steps, ['10 read c', '500 prepare a b c', '1000 read a', '100 read b c'])
})

test('a round pauses after its second collision, and until it has learnt of other voters', (t) => {
  const script = new Script(CREATE)
  const collide = () => {
    script.vote('a')
    return script.vote('bc', { promised: script.last.ballot })
  }
  t.deepEqual([collide(), collide(), script.step(LATE), script.round.collisions], ['read a', '', 'read a', 2])
  const learnt = { kind: 'placement' } as Input
  script.vote('a')
  t.deepEqual(
    [script.step(learnt), script.vote('ab', { status: ReplicaStatus.stale }), script.step(learnt)],
    ['', '', 'read a'],
  )
  t.like(
    script.all.find(({ kind }) => kind === 'learn'),
    { from: 'b' },
  )
})

test('an accept does not count at an owner that has promised a rival', (t) => {
  const script = new Script(CREATE)
  for (const voters of ['a', 'ab', 'a']) script.vote(voters)
  script.vote('b', { promised: script.last.ballot + 1 })
  t.deepEqual([script.outcome, script.round.lateMs, script.last.addsValue], [undefined, 10, true])
  t.is(script.step({ kind: 'lost', to: 'c' }), 'read a')
  t.is(script.vote('a', holding(5_000)), 'prepare a b c')
})

test('a proposed write waits a second for a majority, unless disks are full', (t) => {
  const [away, full] = [new Script(CREATE), new Script(CREATE)]
  for (const script of [away, full]) for (const voters of ['a', 'ab']) script.vote(voters)
  full.vote('bc', { status: ReplicaStatus.full })
  t.like(full.outcome, { code: 'STORAGE_FULL' })
  away.vote('bc', AWAY)
  away.nowMs = 1_000
  t.deepEqual([away.outcome, away.step(LATE), away.vote('a')], [undefined, 'read a', 'prepare a b c'])
  away.vote('bc', { status: ReplicaStatus.overloaded })
  t.regex((away.outcome as Failure).message!, /1 can vote\. An owner is overloaded/)
})

test('a read without a majority is refused, unless the others only go by other voters', (t) => {
  for (const [status, code] of [
    [ReplicaStatus.unavailable, 'QUORUM_UNMET'],
    [ReplicaStatus.stale, undefined],
  ] as const) {
    const script = new Script(GET)
    script.vote('a')
    t.deepEqual([script.vote('bc', { status }), (script.outcome as Failure | undefined)?.code], ['', code])
  }
})

test('a streak goes on only for timely writes, under its voters and above the floor', (t) => {
  const streak = { ballot: 1_024, object: encodeRemoved(1_024), electorate: { high: 0, low: 0 } }
  const first = (task: object, more = {}) => new Script(CREATE, { task: { streak, ...task }, ...more }).first
  const request = () => ({ operation: CREATE, proposals: [], deadlineMs: 1 })
  t.deepEqual(
    [first({}), first({ spare: ['c'] }), first({ spare: ['c'] }, { down: 'b' })],
    ['accept a b c', 'accept a b', 'accept a b c'],
  )
  const others = [
    { mayPropose: false },
    { requests: [request(), { ...request(), deadlineMs: 0 }] },
    { requests: [{ ...request(), operation: GET }] },
  ]
  const ended = [{ ballot: 1 }, { ballot: 2_047 }, { electorate: { high: 1, low: 0 } }].map((one) => ({
    streak: { ...streak, ...one },
  }))
  for (const task of [...others, ...ended]) t.is(first(task), 'read a')
  t.is(new Script(CREATE, { task: { streak, spare: ['c'] } }).vote('b', AWAY), 'accept c')
})

test('a dissent counts only in its own phase', (t) => {
  const script = new Script(GET)
  script.vote('a')
  script.vote('bc', { status: ReplicaStatus.stale })
  t.deepEqual([script.step(LATE), script.vote('a')], ['read a', 'read b'])
})

test('a read asks the rest as soon as two voters differ or one dissents', (t) => {
  for (const other of [holding(8), AWAY]) {
    const script = new Script(GET, { lists: [[...'abcde']] })
    t.deepEqual([script.vote('a', holding(7)), script.vote('b', other)], ['read b c', 'read d e'])
  }
  const all = new Script(GET, { down: 'c' })
  all.vote('a')
  t.is(all.round.lateMs, 500)
})
