/** The simulator's checker of atomic keys accepts what the contract allows, and rejects what it does not. */
import test from 'ava'
import { AtomicHistory, type Change, type Heard } from '../../generated/sim/check/atomic-history.js'
import type { Call } from '../../generated/sim/check/linearizability.js'

type Step = (history: AtomicHistory) => void
type Attempt = readonly [start: number, heard: Heard]

/** Clocks show the same numbers as the order of calls. */
const at = (end: number) => ({ end, latestWallMs: end })
const shown = (value: string, version: number, expiryMs = 0) => ({ value, version, expiryMs })
type Found = ReturnType<typeof shown> | undefined

const UNKNOWN: Heard = { is: 'unknown' }
const NOT_WRITTEN: Heard = { is: 'not-written' }
const written = (end: number, version: number, expiryMs?: number): Heard => ({
  is: 'done',
  ...at(end),
  version,
  expiryMs,
})
const counted = (end: number, count: number, version: number, expiryMs = 0): Heard => ({
  is: 'done',
  ...at(end),
  count,
  version,
  expiryMs,
})
const refused = (end: number, found: Found, forgotten = false): Heard => ({
  is: 'refused',
  ...at(end),
  found,
  forgotten,
})

function change(what: Change, attempts: readonly Attempt[]): Step {
  return (history) =>
    history.begin(what).attempts.push(...attempts.map(([start, heard]) => ({ start, heard, words: '' })))
}

const put = (value: string, expects: number, ...attempts: Attempt[]) =>
  change({ kind: 'write', expects, value, hasTtl: false }, attempts)
const lease = (value: string, expects: number, ...attempts: Attempt[]) =>
  change({ kind: 'write', expects, value, hasTtl: true }, attempts)
const remove = (expects: number, ...attempts: Attempt[]) =>
  change({ kind: 'write', expects, hasTtl: false }, attempts)
const add = (by: number, attempt: Attempt, hasTtl = false) =>
  change({ kind: 'increment', by, hasTtl }, [attempt])
const read = (start: number, end: number, found: Found): Call => ({
  words: '',
  action: { kind: 'read', found },
  start,
  answer: at(end),
})
const get =
  (start: number, end: number, found?: Found): Step =>
  (history) =>
    history.read(read(start, end, found))
const collected =
  (time: number): Step =>
  (history) =>
    history.collected(time)

function watch(...events: [end: number, found: Found][]): Step {
  return (history) => {
    let follows: Call | undefined
    for (const [end, found] of events) {
      follows = { ...read(0, end, found), follows }
      history.read(follows)
    }
  }
}

const A = put('a', 0, [1, written(2, 10)])
const B = put('b', 10, [3, written(4, 20)])
const LEASE = lease('a', 0, [1, written(2, 10, 50)])
/** The first attempt of this create is seen and deleted, and the second succeeds again. */
const TWICE = [
  put('a', 0, [1, UNKNOWN], [200, written(201, 900)]),
  get(2, 3, shown('a', 10)),
  remove(10, [4, written(5, 11)]),
]
/** So many writes, after which the key is missing. */
const writes = (count: number) =>
  Array.from({ length: count }, (_, i) => {
    const attempt: Attempt = [10 + 2 * i, written(11 + 2 * i, 100 + i)]
    return i === count - 1 ? remove(99 + i, attempt) : put(`w${i}`, i === 0 ? 0 : 99 + i, attempt)
  })
/** The first attempt of b succeeded and was replaced, and its repeat is refused. */
const replaced = (forgotten: boolean) => [
  A,
  put('b', 10, [3, UNKNOWN], [8, refused(9, shown('c', 30), forgotten)]),
  get(4, 5, shown('b', 20)),
  put('c', 20, [6, written(7, 30)]),
]

const RIGHT: Record<string, Step[]> = {
  'one winner of two creates': [
    put('a', 0, [1, written(4, 10)]),
    put('b', 0, [2, refused(3, shown('a', 10))]),
  ],
  'an old read during a write': [A, put('b', 10, [3, written(6, 20)]), get(4, 5, shown('a', 10))],
  'an unanswered write that takes effect late': [
    put('a', 0, [1, UNKNOWN]),
    get(2, 3),
    get(4, 5, shown('a', 10)),
  ],
  'a lease that ends on time': [LEASE, get(49, 50), put('b', 0, [51, written(52, 20)])],
  'an unanswered lease that ends unseen': [A, lease('b', 10, [3, UNKNOWN]), get(4, 5)],
  'increments in the order of their versions': [
    add(1, [1, counted(5, 3, 10)]),
    add(2, [2, counted(4, 2, 9)]),
    get(6, 7, shown('3', 10)),
  ],
  'an unanswered increment between two others': [
    add(1, [1, counted(3, 1, 10)]),
    add(1, [2, UNKNOWN]),
    add(1, [4, counted(5, 3, 30)]),
  ],
  'a counter that starts again after its expiry': [
    add(1, [1, counted(2, 1, 10, 5)], true),
    add(1, [6, counted(7, 1, 20, 11)], true),
  ],
  'a refused repeat that says forgotten': replaced(true),
  'a create that succeeds after its repeat was refused': [
    A,
    put('b', 0, [3, UNKNOWN], [4, refused(5, shown('a', 10))]),
    remove(10, [6, written(7, 20)]),
    get(8, 9, shown('b', 30)),
  ],
  'a create that succeeds again after tombstone GC': [...TWICE, collected(100)],
  'a create that succeeds again after 32 other writes': [...TWICE, ...writes(31)],
  'a watch that is behind and skips a version': [
    A,
    B,
    remove(20, [5, written(6, 30)]),
    watch([7, shown('a', 10)], [8, undefined]),
  ],
}

const WRONG: Record<string, Step[]> = {
  'two winners of a create': [put('a', 0, [1, written(3, 10)]), put('b', 0, [2, written(4, 20)])],
  'two writes over one version': [A, B, put('c', 10, [3, written(5, 30)])],
  'an old read after a write': [A, B, get(5, 6, shown('a', 10))],
  'a read of a later write': [get(1, 2, shown('a', 10)), put('a', 0, [3, UNKNOWN])],
  'a value that is shown and then gone': [put('a', 0, [1, UNKNOWN]), get(2, 3, shown('a', 10)), get(4, 5)],
  'a value under two versions': [A, get(3, 4, shown('a', 11))],
  'a version that goes back after a delete': [
    A,
    remove(10, [3, written(4, 20)]),
    put('b', 0, [5, written(6, 15)]),
  ],
  'a version that goes back in an unanswered write': [
    A,
    put('b', 10, [3, UNKNOWN]),
    get(4, 5, shown('b', 9)),
  ],
  'a version that is used twice': [A, put('b', 10, [3, written(4, 10)])],
  'a write that shows after `written: no`': [put('a', 0, [1, NOT_WRITTEN]), get(2, 3, shown('a', 10))],
  'a write that shows after its refusal': [
    A,
    put('b', 0, [3, refused(4, shown('a', 10))]),
    remove(10, [5, written(6, 20)]),
    get(7, 8, shown('b', 30)),
  ],
  'a refusal of a condition that held': [A, put('b', 10, [3, refused(4, shown('a', 10))])],
  'a lease that ends early': [LEASE, get(48, 49)],
  'a lease that comes back': [LEASE, get(50, 51), lease('b', 10, [52, written(53, 20, 100)])],
  'a lease without an expiry': [lease('a', 0, [1, UNKNOWN]), get(2, 3, shown('a', 10))],
  'a count that is answered twice': [add(1, [1, counted(3, 1, 10)]), add(1, [2, counted(4, 1, 20)])],
  'an increment that counts twice': [add(1, [1, UNKNOWN]), get(2, 3, shown('2', 10))],
  'an increment that moves the expiry': [
    add(1, [1, counted(2, 1, 10, 50)], true),
    add(1, [3, counted(4, 2, 20, 52)], true),
  ],
  'increments that share a version': [add(1, [1, counted(5, 1, 10)]), add(1, [2, counted(6, 2, 10)])],
  'an integer that cannot be counted': [
    add(1, [1, counted(2, 1, 10)]),
    add(1, [3, { is: 'uncountable', ...at(4) }]),
  ],
  'a refused repeat of a write that succeeded': replaced(false),
  'a create that succeeds twice': TWICE,
  'a create that succeeds again after 31 other writes': [...TWICE, ...writes(30)],
  'a watch that goes back': [A, B, watch([5, shown('b', 20)], [6, shown('a', 10)])],
  'a watch that shows a delete that never happened': [A, watch([5, shown('a', 10)], [6, undefined])],
}

function faultIn(steps: readonly Step[]): string | undefined {
  const history = new AtomicHistory()
  for (const step of steps) step(history)
  return history.fault()
}

for (const [name, steps] of Object.entries(RIGHT))
  test(`the checker accepts ${name}`, (t) => t.is(faultIn(steps), undefined))

for (const [name, steps] of Object.entries(WRONG))
  test(`the checker rejects ${name}`, (t) => t.regex(faultIn(steps) ?? '', /^no order goes on|was refused/))

test('the checker decides a long history with many unanswered increments', (t) => {
  const history = (last: number) =>
    Array.from({ length: 60 }, (_, i) => [
      add(i % 2 === 0 ? 1 : 1_000, [3 * i, UNKNOWN]),
      add(1, [3 * i + 1, counted(3 * i + 2, i === 59 ? last : i + 1, i + 1)]),
    ]).flat()
  t.is(faultIn(history(7_065)), undefined)
  t.regex(faultIn(history(59)) ?? '', /^no order goes on/)
})
