/** The client's bounds on hedges, on calls in flight, and on what it keeps for repeats. */
import test from 'ava'
import type { Call } from '../../../src/client/call.js'
import { CallWindow } from '../../../src/client/call-window.js'
import { UnsettledChanges } from '../../../src/client/documents/unsettled-changes.js'
import { HedgeBudget } from '../../../src/client/transport/hedge-budget.js'
import type { Target } from '../../../src/client/transport/target.js'

const GET = { op: 'get' }
const [SLOW, OTHER] = [{}, {}] as [Target, Target]

/** How many of a hundred reads at SLOW are hedged. */
function hedged(budget: HedgeBudget, sinceMs: number, nowMs: number, findsNode = true): number {
  let hedges = 0
  for (let read = 0; read < 100; read++)
    budget.spend(GET, SLOW, sinceMs, nowMs, () => ++hedges > 0 && findsNode)
  return hedges
}

test('HedgeBudget saves ten hedges, earns one in twenty reads, and spends none without a second node', (t) => {
  const budget = new HedgeBudget()
  const answer = (reads: number) => {
    for (let read = 0; read < reads; read++) budget.answered(GET, SLOW, 0, 100)
  }
  answer(1_000)
  t.is(hedged(budget, 100, 290), 0, 'less than twice the usual time')
  t.is(hedged(budget, 100, 310, false), 100)
  t.is(hedged(budget, 100, 310), 10)
  answer(50)
  t.is(hedged(budget, 100, 310), 2)
})

test('HedgeBudget lets all reads leave a node that was silent for most of their wait, while others answered', (t) => {
  const afterAnswers = (slowMs: number, otherMs: number) => {
    const budget = new HedgeBudget()
    const answers = [[SLOW, slowMs] as const, [OTHER, otherMs] as const].sort((a, b) => a[1] - b[1])
    for (const [target, ms] of answers) budget.answered(GET, target, ms, ms)
    return hedged(budget, 100, 300)
  }
  t.deepEqual([afterAnswers(190, 290), afterAnswers(210, 290), afterAnswers(50, 90)], [100, 10, 10])
})

function windowOf(capacity: number, count: number) {
  const window = new CallWindow(() => capacity)
  const resumed: number[] = []
  const calls = Array.from(
    { length: count },
    (_, at) => ({ resume: () => resumed.push(at) }) as unknown as Call,
  )
  const entered = calls.filter((call) => window.enter(call)).length
  return { window, calls, resumed, entered }
}

test('CallWindow admits up to its capacity, and then one for each that ends, in order', (t) => {
  const { window, calls, resumed, entered } = windowOf(2, 6)
  t.is(entered, 2)
  window.leave(calls[3]!)
  t.deepEqual(resumed, [])
  for (const call of calls.slice(0, 2)) window.leave(call)
  t.deepEqual(resumed, [2, 4])
})

test('CallWindow shrinks to what the nodes have taken, grows with answers, and forgets that when idle', (t) => {
  const { window, calls, resumed } = windowOf(1_000, 100)
  t.false(window.requeue(calls[31]!), 'so few calls are not the cause')
  for (const call of calls.slice(40)) t.true(window.requeue(call))
  t.deepEqual(resumed, [])
  for (const call of calls.slice(0, 16)) window.leave(call)
  t.is(resumed.length, 17)
  for (const call of calls.slice(16)) window.leave(call)
  t.true(calls.every((call) => window.enter(call)))
})

test('UnsettledChanges keeps the first attempt of a change, and forgets the oldest beyond 8 MiB', (t) => {
  const changes = new UnsettledChanges()
  const combined = 'x'.repeat(2 ** 20)
  const names = [...'abcdefghij']
  for (const name of names) for (const sinceMs of [1, 2]) changes.add('k', name, { sinceMs, combined })
  t.is(names.map((name) => changes.find('k', name)?.sinceMs ?? '-').join(''), '---1111111')
  t.is(changes.find('other', 'j'), undefined)
})
