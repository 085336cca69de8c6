/** The simulator's checker of transactions accepts what is strictly serializable, and rejects what is not. */
import test from 'ava'
import { whyNoOrder } from '../../generated/sim/check/serial-order.js'
import {
  type Heard,
  type Operation,
  type Read,
  TransactionHistory,
  type Write,
} from '../../generated/sim/check/transaction-history.js'

type Time = readonly [start: number, end: number]
type Step = (history: TransactionHistory) => void

const UNKNOWN: Heard = { is: 'unknown' }
const CONFLICT: Heard = { is: 'refused' }
const done = (...versions: number[]): Heard => ({ is: 'done', versions })
const at = (key: string, version: number, value?: string): Read => ({ key, version, value })
const missing = (key: string): Read => at(key, 0)
const put = (key: string, value: string, expires = false): Write => ({ key, value, expires })
const drop = (key: string): Write => ({ key, value: undefined })

function attempts(
  checks: Read[],
  writes: Write[],
  tries: [Time, Heard][],
  more: Partial<Operation> = {},
): Step {
  const all = tries.map(([[start, end], heard]) => ({ start, end, heard, words: `the call at ${start}` }))
  return ({ operations }) => operations.push({ isTransaction: true, checks, writes, attempts: all, ...more })
}
const commit = (time: Time, checks: Read[], writes: Write[], heard: Heard) =>
  attempts(checks, writes, [[time, heard]])
const read = (time: Time, ...reads: Read[]) => commit(time, [], [], { is: 'done', reads })
const failed = (time: Time, check: Read) =>
  commit(time, [check], [put('z', 'z')], { is: 'refused', failed: [check] })
const listing =
  ([start, end]: Time, ...shown: Read[]): Step =>
  ({ listings }) =>
    listings.push({ start, end, words: 'a listing', shown })

const [A, B] = [at('a', 1, 'a1'), at('b', 1, 'b1')]
const [A2, B2] = [at('a', 2, 'a2'), at('b', 2, 'b2')]
const BOTH = [put('a', 'a2'), put('b', 'b2')]

/** Each history begins with the keys `a` and `b` at version 1. */
function faultOf(steps: readonly Step[]): string | undefined {
  const history = new TransactionHistory()
  for (const step of [commit([1, 2], [], [put('a', 'a1'), put('b', 'b1')], done(1, 1)), ...steps])
    step(history)
  return history.fault()
}

const RIGHT: Record<string, Step[]> = {
  'reads beside a commit show all of it or nothing': [
    commit([10, 20], [A, B], BOTH, done(2, 2)),
    read([11, 19], A2, B2),
    read([12, 21], A, B),
  ],
  'a commit in doubt shows late': [
    commit([10, 11], [A], BOTH, UNKNOWN),
    read([20, 21], A),
    read([30, 31], A2, B2),
  ],
  'a commit in doubt never shows': [
    commit([10, 11], [A], BOTH, UNKNOWN),
    commit([20, 21], [A], [put('a', 'x')], done(2)),
  ],
  'a repeat tells of the first attempt': [
    attempts([A], BOTH, [
      [[10, 11], UNKNOWN],
      [[20, 21], done(2, 2)],
      [[30, 31], done(2, 2)],
    ]),
    read([12, 13], A2),
  ],
  'a delete in doubt explains a missing key': [
    commit([10, 11], [A], [drop('a')], UNKNOWN),
    read([20, 21], missing('a'), B),
  ],
  'a value expires': [
    commit([10, 11], [], [put('a', 'a2', true)], done(2)),
    read([20, 21], A2),
    read([30, 31], missing('a')),
  ],
  'a slow read sees the second of two deletes': [
    commit([10, 11], [], [drop('a')], done(2)),
    commit([12, 13], [missing('a')], [put('a', 'a3'), put('b', 'b2')], done(3, 2)),
    commit([14, 15], [], [drop('a')], done(4)),
    read([5, 20], missing('a'), B2),
  ],
  'a check fails for a rival': [commit([10, 20], [A], BOTH, done(2, 2)), failed([11, 12], A)],
  'a listing shows a part of an open commit': [
    commit([10, 20], [], BOTH, done(2, 2)),
    listing([11, 12], A2, B),
  ],
  'a repeat counts again after clocks have ended its record': [
    attempts(
      [],
      BOTH,
      [
        [[10, 11], UNKNOWN],
        [[20, 21], done(3, 3)],
      ],
      { mayRecur: true },
    ),
    read([12, 13], A2),
  ],
}

const CYCLE = /cycle of dependencies/

const WRONG: Record<string, [RegExp, ...Step[]]> = {
  'a lost update': [
    CYCLE,
    commit([10, 20], [A], [put('a', 'x')], done(2)),
    commit([11, 21], [A], [put('a', 'y')], done(3)),
  ],
  'write skew': [
    CYCLE,
    commit([10, 20], [A, B], [put('a', 'a2')], done(2)),
    commit([11, 21], [A, B], [put('b', 'b2')], done(2)),
  ],
  'write skew over missing keys': [
    CYCLE,
    commit([10, 20], [missing('c')], [put('d', 'd1')], done(1)),
    commit([11, 21], [missing('d')], [put('c', 'c1')], done(1)),
  ],
  'writes in opposite orders': [
    CYCLE,
    commit([10, 20], [], BOTH, done(2, 3)),
    commit([11, 21], [], [put('a', 'x'), put('b', 'y')], done(3, 2)),
  ],
  'a snapshot with a part of a commit': [
    CYCLE,
    commit([10, 20], [], BOTH, done(2, 2)),
    read([11, 19], A2, B),
  ],
  'two gets in turn with a part of a commit': [
    /real time/,
    commit([10, 20], [], BOTH, done(2, 2)),
    read([11, 12], A2),
    read([13, 14], B),
  ],
  'a long fork': [
    CYCLE,
    commit([10, 20], [], [put('a', 'a2')], done(2)),
    commit([10, 20], [], [put('b', 'b2')], done(2)),
    read([10, 20], A2, B),
    read([10, 20], A, B2),
  ],
  'a stale read': [/real time/, commit([10, 11], [], BOTH, done(2, 2)), read([12, 13], A, B)],
  'a version that goes back': [
    CYCLE,
    commit([10, 11], [], [put('a', 'x')], done(3)),
    commit([12, 13], [], [put('a', 'y')], done(2)),
  ],
  'a part of a commit in doubt': [
    CYCLE,
    commit([10, 11], [], BOTH, UNKNOWN),
    read([20, 21], A2),
    read([30, 31], B),
  ],
  'two keys missing that never were together': [
    /each of its \d possible places|missing/,
    commit([3, 4], [B], [drop('b')], done(2)),
    commit([10, 11], [A, missing('b')], [drop('a'), put('b', 'b3')], done(2, 3)),
    commit([12, 13], [missing('a'), at('b', 3)], [put('a', 'a3'), drop('b')], done(3, 4)),
    read([5, 20], missing('a'), missing('b')),
  ],
  'a value that vanishes': [CYCLE, read([10, 11], missing('a'))],
  'a value that a delete of another version cannot have taken': [
    CYCLE,
    commit([10, 11], [], BOTH, done(2, 2)),
    commit([12, 13], [A], [drop('a')], UNKNOWN),
    read([20, 21], missing('a')),
  ],
  'an expired value that comes back': [
    CYCLE,
    commit([10, 11], [], [put('a', 'a2', true)], done(2)),
    read([20, 21], missing('a')),
    read([30, 31], A2),
  ],
  'an aborted write that shows': [
    /said not to be written/,
    commit([10, 11], [], BOTH, CONFLICT),
    read([20, 21], A2),
  ],
  'a write that was not begun, and is listed': [
    /said not to be written/,
    commit([10, 11], [], BOTH, { is: 'not-written' }),
    listing([20, 21], B2),
  ],
  'a commit after a conflict': [
    /both committed and refused/,
    attempts([], BOTH, [
      [[10, 11], CONFLICT],
      [[20, 21], done(2, 2)],
    ]),
  ],
  'a repeat that writes again': [
    /written twice/,
    attempts([], BOTH, [
      [[10, 11], UNKNOWN],
      [[20, 21], done(3, 3)],
    ]),
    read([12, 13], A2),
  ],
  'one version for two writes': [/two writes of a/, commit([10, 11], [], [put('a', 'x')], done(1))],
  'a value of nobody': [/nobody wrote/, read([10, 11], A2)],
  'a value from the future': [/before its call/, listing([5, 6], A2), commit([10, 11], [], BOTH, done(2, 2))],
  'a failed check that held': [/nothing explains a failed check/, failed([10, 11], A)],
  'a check that fails for a later write': [
    CYCLE,
    failed([10, 11], A),
    commit([20, 21], [], BOTH, done(2, 2)),
  ],
  'a failed check of a key that was missing': [
    /nothing explains a failed check/,
    failed([10, 11], missing('c')),
  ],
  'a listing with the value before a commit': [
    /listing lacks/,
    commit([10, 11], [], BOTH, done(2, 2)),
    listing([12, 13], A2, B),
  ],
  'a listing without a key': [/listing lacks/, listing([12, 13], A, missing('b'))],
}

for (const [name, steps] of Object.entries(RIGHT))
  test(`transactions are serializable if ${name}`, (t) => {
    t.is(faultOf(steps), undefined)
  })

for (const [name, [words, ...steps]] of Object.entries(WRONG))
  test(`the checker of transactions finds ${name}`, (t) => {
    t.regex(faultOf(steps) ?? 'nothing', words)
  })

test('where no place is forced, the search for an order takes back a wrong guess', (t) => {
  const [x, y, z] = [...'xyz'].map((words) => ({ start: 1, end: 2, words })) as [Call, Call, Call]
  type Call = { start: number; end: number; words: string }
  const place = (after: Call[], before: Call[]) => ({ after, before })
  const xOrY = { call: x, why: 'a choice', places: [place([y], []), place([], [y])] }
  const between = (call: Call, one: Call, other: Call) => {
    return { call, why: 'its place', places: [place([one], [other]), place([other], [one])] }
  }
  const xFirst = { call: x, why: 'its place', places: [place([], [y, z]), place([z], [y])] }
  t.is(whyNoOrder([xOrY, xFirst]), undefined)
  t.regex(whyNoOrder([between(x, y, z), between(y, x, z)]) ?? 'nothing', CYCLE)
})
