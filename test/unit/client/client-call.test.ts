/** The attempts of one call, on targets that the test answers in virtual time. */
import test from 'ava'
import { Call } from '../../../src/client/call.js'
import { Client } from '../../../src/client/client.js'
import type { Outcome } from '../../../src/client/reply-meaning.js'
import { HedgeBudget } from '../../../src/client/transport/hedge-budget.js'
import { NodeStanding } from '../../../src/client/transport/node-health.js'
import { ShortAttempts } from '../../../src/client/transport/short-attempts.js'
import type { Fields, Lost, Reply, Target } from '../../../src/client/transport/target.js'
import { playedPlatform } from './played-sockets.js'

const LOST: Lost = { status: 'lost', reason: 'reset', mayHaveBegun: true }
const error = (code: string, more: Fields = {}): Reply => ({
  status: 'error',
  code: code as never,
  message: code,
  written: 'no',
  ...more,
})

/** A call with a timeout of five seconds. Each letter is a target. */
function started(fields: Fields, addresses = 'ab', more: Partial<Target> = {}, isQuick = false) {
  const { time, platform } = playedPlatform()
  const tries: {
    to: string
    atMs: number
    fields: Fields
    answer(reply: Reply | Lost): void
    arriving?: (() => void) | undefined
    isForgotten?: true
  }[] = []
  const probes: string[] = []
  const all = [...addresses].map(
    (address): Target => ({
      ...{ address, lastHeardMs: 0, watch: undefined as never, ...more },
      probe: () => probes.push(address),
      ask(fields, answer, arriving) {
        const at = tries.push({ to: address, atMs: time.nowMs, fields, answer, arriving }) - 1
        return () => Object.assign(tries[at]!, { isForgotten: true })
      },
    }),
  )
  const targets = {
    choose: ({ tried }: { tried: readonly Target[] }) => all.find((one) => !tried.includes(one)) ?? all[0],
    wait: () => () => {},
    connectErrors: [],
  }
  const deadline = new Client(platform, targets as never, {}).deadline({ timeoutMs: 5_000 })
  const outcomes: Outcome[] = []
  const isWrite = fields.op !== 'get'
  const request = {
    fields,
    isWrite,
    deadline,
    token: undefined,
    callWindow: undefined,
    hedges: new HedgeBudget(),
    shortAttempts: new ShortAttempts(),
  }
  if (isQuick) for (const target of all) request.shortAttempts.took({ op: 'put' }, target, 1)
  new Call(platform, targets, request, (outcome) => outcomes.push(outcome)).start()
  const answer = (reply: Reply | Lost) => tries.at(-1)!.answer(reply)
  return { time, tries, probes, outcomes, answer, asked: () => tries.map(({ to }) => to).join('') }
}

test('a late read goes to one more node, the first answer wins, and the other attempt is withdrawn', (t) => {
  const { time, tries, probes, outcomes, answer, asked } = started({ op: 'get' }, 'abc')
  time.advance(249)
  t.deepEqual([asked(), probes], ['a', []])
  time.advance(1)
  t.deepEqual([asked(), probes], ['ab', ['a']])
  time.advance(3_000)
  answer({ status: 'value' })
  t.deepEqual([asked(), outcomes, tries[0]!.isForgotten], ['ab', [{ reply: { status: 'value' } }], true])
})

test('a read is not hedged while its answer arrives, and is once that stops', (t) => {
  const { time, tries, asked } = started({ op: 'get' })
  for (let piece = 0; piece < 5; piece++) {
    tries[0]!.arriving!()
    time.advance(400)
  }
  t.is(asked(), 'a')
  time.advance(350)
  t.is(asked(), 'ab')
})

test('a read takes a second connection to its only node after a fifth of its time, if that has a pool', (t) => {
  for (const hasPool of [true, false]) {
    const { time, tries } = started({ op: 'get' }, 'a', { hasPool })
    time.advance(4_000)
    t.deepEqual(
      tries.map(({ atMs }) => atMs),
      hasPool ? [0, 1_000] : [0],
    )
  }
})

const SLOPPY_MISS: Reply = { status: 'missing', sloppy: true }

test('a sloppy miss is checked at two more nodes, and stands unless one of them knows better', (t) => {
  const better: Reply[] = [{ status: 'value' }, { status: 'missing' }, { ...SLOPPY_MISS, context: 'deleted' }]
  const useless = [SLOPPY_MISS, LOST, error('QUORUM_UNMET'), error('FORBIDDEN')]
  for (const second of useless)
    for (const third of [...better, ...useless]) {
      const { outcomes, answer, asked } = started({ op: 'get' }, 'abcde')
      for (const reply of [SLOPPY_MISS, second, third]) answer(reply)
      t.deepEqual(
        [asked(), outcomes],
        ['abc', [{ reply: useless.includes(third) ? SLOPPY_MISS : { ...third, sloppy: true } }]],
      )
    }
})

test('a sloppy miss of a hedge waits for the node that was late', (t) => {
  const { time, tries, outcomes, answer } = started({ op: 'get' })
  time.advance(250)
  answer(SLOPPY_MISS)
  tries[0]!.answer({ status: 'value' })
  t.deepEqual(outcomes, [{ reply: { status: 'value', sloppy: true } }])
})

test('a sloppy miss stands if the next node is late', (t) => {
  const { time, tries, outcomes, answer } = started({ op: 'get' }, 'abc')
  answer(SLOPPY_MISS)
  time.advance(250)
  t.deepEqual([outcomes, tries[1]!.isForgotten], [[{ reply: SLOPPY_MISS }], true])
})

test('a sloppy miss stands at once if it shows a delete, answers a write, or no other node is well', (t) => {
  const standing = new NodeStanding()
  standing.doubt(0)
  for (const [{ outcomes, answer, asked }, reply] of [
    [started({ op: 'get' }), { ...SLOPPY_MISS, context: 'deleted' }],
    [started({ op: 'touch' }), SLOPPY_MISS],
    [started({ op: 'get' }, 'a'), SLOPPY_MISS],
    [started({ op: 'get' }, 'ab', { standing }), SLOPPY_MISS],
  ] as const) {
    answer(reply)
    t.deepEqual([asked(), outcomes], ['a', [{ reply }]])
  }
})

test('a write is never hedged, and is in doubt if its node has not answered by the deadline', (t) => {
  const { time, tries, outcomes, asked } = started({ op: 'put', operation: 'o' })
  time.advance(4_999)
  t.deepEqual([asked(), outcomes, tries[0]!.fields.timeout], ['a', [], 2_250])
  time.advance(1)
  t.like(outcomes, [
    {
      failure: {
        code: 'TIMEOUT',
        isIndeterminate: true,
        isRetryable: true,
        attempts: [{ address: 'a', ms: 5_000 }],
      },
    },
  ])
})

test('a write is in doubt once any attempt may have been written, whatever the last one says', (t) => {
  for (const [first, isIndeterminate] of [
    [LOST, true],
    [{ ...LOST, mayHaveBegun: false }, false],
    [error('TIMEOUT', { written: 'maybe' }), true],
    [error('OVERLOADED'), false],
  ] as const) {
    const { outcomes, answer } = started({ op: 'put', operation: 'o' })
    answer(first)
    answer(error('TOO_LARGE', { id: 1, limitBytes: 9 }))
    t.like(outcomes, [
      {
        failure: {
          code: 'TOO_LARGE',
          isIndeterminate,
          isRetryable: false,
          numbers: { id: undefined, limitBytes: 9 },
        },
      },
    ])
  }
})

test('the repeat of a change tells its age since the first attempt that may have been written', (t) => {
  const { time, tries, answer } = started({ op: 'change', operation: 'o' }, 'abcd')
  for (const reply of [error('OVERLOADED'), LOST, LOST]) {
    time.advance(20)
    answer(reply)
  }
  t.deepEqual(
    tries.map(({ fields }) => fields.age),
    [undefined, undefined, 20, 40],
  )
})

test('the retry of a put or delete tells its age only if it has no context', (t) => {
  const agesOf = (fields: Fields) => {
    const { time, tries, answer } = started(fields)
    time.advance(20)
    answer(LOST)
    return tries.map(({ fields }) => fields.age)
  }
  for (const op of ['put', 'delete']) {
    t.deepEqual(agesOf({ op }), [undefined, 20])
    t.deepEqual(agesOf({ op, context: 'seen' }), [undefined, undefined])
  }
})

test('a retry that is refused with BAD_PARAM ends its call, which may have been written', (t) => {
  const { time, tries, outcomes, answer } = started({ op: 'delete' })
  time.advance(400)
  answer(LOST)
  answer(error('BAD_PARAM'))
  t.is(tries.length, 2)
  t.like(outcomes, [{ failure: { code: 'BAD_PARAM', isIndeterminate: true } }])
})

for (const [what, refusal, age] of [
  ['needs fallbacks', error('FALLBACK_NEEDED'), undefined],
  ['has reached too few owners', error('QUORUM_UNMET', { written: 'maybe', got: 1 }), 0],
] as const)
  test(`a short attempt is strict, and a long one follows at once if it ${what}`, (t) => {
    const { tries, outcomes, answer } = started({ op: 'put', replace: true }, 'a', {}, true)
    answer(refusal)
    answer({ status: 'written', sloppy: true })
    t.deepEqual(
      tries.map(({ atMs, fields }) => [atMs, fields.timeout, fields.strict, fields.age]),
      [
        [0, 400, true, undefined],
        [0, 2_250, undefined, age],
      ],
    )
    t.like(outcomes, [{ reply: { sloppy: true } }])
  })

test("the program's repeat of a set that may have been written is a retry", async (t) => {
  const ages: unknown[] = []
  const replies = [error('INTERNAL', { written: 'maybe' }), { status: 'written' }, { status: 'written' }]
  const ask = ({ age }: Fields, done: (reply: unknown) => void) => {
    queueMicrotask(() => done(replies[ages.push(age) - 1]))
    return () => {}
  }
  const targets = { choose: () => ({ address: 'a', lastHeardMs: 0, ask }), connectErrors: [] }
  const bucket = new Client(playedPlatform().platform, targets as never, {}).bucket('b')
  const { operation } = await bucket.set('key', 1).catch((error) => error)
  await bucket.set('key', 1, { operation })
  await bucket.set('key', 2, { operation: 'another' })
  t.deepEqual(ages, [undefined, 0, undefined])
})

test('a call pauses after each round of failures, as long as a node asks, and not beyond its deadline', (t) => {
  const { time, outcomes, answer, asked } = started({ op: 'get' })
  const failRound = (retryAfterSeconds: number) => {
    for (const _ of 'ab') answer(error('NOT_READY', { retryAfterSeconds }))
  }
  failRound(2)
  time.advance(999)
  t.is(asked(), 'ab')
  while (asked() === 'ab' && time.nowMs < 3_000) time.advance(10)
  t.is(asked(), 'aba')
  failRound(10)
  t.like(outcomes, [{ failure: { code: 'NOT_READY', isRetryable: true, isIndeterminate: false } }])
})

test('an increment goes to a quiet node only after a ping, and is not repeated once it may have counted', (t) => {
  const { tries, outcomes, answer } = started({ op: 'atomic.increment' }, 'abc', { lastHeardMs: -100 })
  for (const reply of [LOST, { status: 'pong' } as const, LOST]) answer(reply)
  t.deepEqual(
    tries.map(({ to, fields }) => `${to} ${fields.op}`),
    ['a ping', 'b ping', 'b atomic.increment'],
  )
  t.like(outcomes, [{ failure: { code: 'UNREACHABLE', isIndeterminate: true, isRetryable: false } }])
})
