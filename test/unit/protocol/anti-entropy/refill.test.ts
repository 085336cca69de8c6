/** A replica that lost rows: with whom it compares trees or whom it scans, and when it counts again. */
import test from 'ava'
import { limits } from '../../../../src/common/limits.js'
import type { ExchangeOutcome } from '../../../../src/protocol/anti-entropy/exchange.js'
import { isCovered, TreeRefill } from '../../../../src/protocol/anti-entropy/refill.js'
import { sharedPartitions } from '../../../../src/protocol/anti-entropy/schedule.js'
import { ReplicaStatus } from '../../../../src/wire/messages.js'

const OUTCOME: ExchangeOutcome = {
  result: 'repaired',
  differing: 1,
  skipped: [],
  pulled: 1,
  pushed: 0,
  falseAlarms: 0,
  doubtful: false,
}
const DOUBTFUL = { ...OUTCOME, doubtful: true }
const everybody = () => true

function refill(owners: readonly (readonly string[])[]): TreeRefill {
  return new TreeRefill('a', { owners }, sharedPartitions(owners, 'a'))
}

/** The peers that it asks, in order, until none is left. `outcomes` gives the result for each. */
function course(one: TreeRefill, outcomes: Readonly<Record<string, ExchangeOutcome>>, nowMs = 0): string[] {
  const asked: string[] = []
  for (let chunk = one.next(nowMs, everybody); chunk !== undefined; chunk = one.next(nowMs, everybody)) {
    asked.push(chunk.peer)
    one.ended(chunk, outcomes[chunk.peer] ?? OUTCOME, nowMs)
  }
  return asked
}

test('of three owners both others are exchanged with, of five a majority of the others', (t) => {
  const three = refill([['a', 'b', 'c']])
  t.false(three.isComplete)
  t.deepEqual(course(three, {}), ['b', 'c'])
  t.true(three.isComplete)
  const five = refill([['a', 'b', 'c', 'd', 'e']])
  t.deepEqual(course(five, {}), ['b', 'c', 'd'])
  t.true(five.isComplete)
})

test('a partition that is not covered keeps all of it from counting', (t) => {
  const one = refill([
    ['a', 'b'],
    ['c', 'a'],
    ['b', 'c'],
  ])
  const first = one.next(0, (peer) => peer === 'b')!
  t.deepEqual([first.peer, first.partitions], ['b', [0]])
  one.ended(first, OUTCOME, 0)
  t.false(one.isComplete)
  t.deepEqual(course(one, {}), ['c'])
  t.true(one.isComplete)
})

test('one that is away is not asked, and nothing is asked twice at a time', (t) => {
  const one = refill([['a', 'b', 'c']])
  const chunk = one.next(0, (peer) => peer === 'c')!
  t.is(chunk.peer, 'c')
  t.is(
    one.next(0, (peer) => peer === 'c'),
    undefined,
  )
  one.ended(chunk, OUTCOME, 0)
  t.is(
    one.next(1e9, (peer) => peer === 'c'),
    undefined,
  )
  t.false(one.isComplete)
})

test('an exchange that was broken off is tried again a little later', (t) => {
  const one = refill([['a', 'b']])
  t.deepEqual(course(one, { b: { ...OUTCOME, result: 'late' } }), ['b'])
  t.false(one.isComplete)
  t.deepEqual(course(one, {}, 100), [])
  t.deepEqual(course(one, {}, 10_000), ['b'])
  t.true(one.isComplete)
})

test('TreeRefill counts no exchange that broke off, for any reason', (t) => {
  const results = [
    'late',
    'silent',
    'lost',
    'storage',
    ...Object.keys(ReplicaStatus),
  ] as ExchangeOutcome['result'][]
  for (const result of results.filter((one) => one !== 'same'))
    for (const doubtful of [false, true])
      for (const pulled of [0, 1]) {
        const one = refill([['a', 'b', 'c']])
        course(one, { b: { ...OUTCOME, result, doubtful, pulled } })
        t.deepEqual([one.isComplete, one.soundOwners(0), one.awaited], [false, 1, ['b']], result)
      }
})

test('doubtful owners count only where there is nobody else, and are asked again', (t) => {
  const five = refill([['a', 'b', 'c', 'd', 'e']])
  t.deepEqual(course(five, { b: DOUBTFUL, c: DOUBTFUL }), ['b', 'c', 'd', 'e'])
  t.true(five.isComplete, 'all others have been exchanged with')
  const away = refill([['a', 'b', 'c', 'd', 'e']])
  for (const peer of ['b', 'c', 'd']) {
    const chunk = away.next(0, (one) => one === peer)!
    away.ended(chunk, peer === 'd' ? OUTCOME : DOUBTFUL, 0)
  }
  t.false(away.isComplete, 'e may hold what the doubtful ones have lost')
  const again = away.next(10_000, (one) => one === 'b')!
  away.ended(again, OUTCOME, 10_000)
  t.false(away.isComplete)
  away.ended(away.next(10_000, (one) => one === 'c')!, OUTCOME, 10_000)
  t.true(away.isComplete)
})

test('chunks that are asked for again keep no others from their turn', (t) => {
  const completes = (owners: readonly string[], outcomeOf: (peer: string) => ExchangeOutcome) => {
    const one = refill(Array.from({ length: 16 * limits.exchangePartitions }, () => owners))
    for (let nowMs = 0; nowMs < 60_000; nowMs += limits.exchangeGapMs) {
      const chunk = one.next(nowMs, everybody)
      if (chunk !== undefined) one.ended(chunk, outcomeOf(chunk.peer), nowMs)
    }
    return one.isComplete
  }
  t.true(completes(['a', 'b', 'c'], () => DOUBTFUL))
  const failed: ExchangeOutcome = { ...OUTCOME, result: 'unavailable' }
  t.true(completes(['a', 'b', 'c', 'd', 'e'], (peer) => (peer === 'b' ? failed : OUTCOME)))
})

test('who owns alone has nobody to ask', (t) => {
  t.true(refill([['a'], ['b']]).isComplete)
  t.true(isCovered(['a'], 'a', { sound: new Set(), exchanged: new Set() }))
})

test('a removed owner is not waited for, but all others are', (t) => {
  const without = (owners: string[][], removed: string[]) =>
    new TreeRefill('a', { owners }, sharedPartitions(owners, 'a'), removed)
  const isUp = (peer: string) => peer !== 'b'
  const three = without([['a', 'b', 'c']], ['b'])
  three.ended(three.next(0, isUp)!, OUTCOME, 0)
  t.true(three.isComplete)
  const five = without([['a', 'b', 'c', 'd', 'e']], ['b'])
  for (let heard = 0; heard < 3; heard++) {
    t.false(five.isComplete)
    five.ended(five.next(0, isUp)!, OUTCOME, 0)
  }
  t.true(five.isComplete)
  t.true(without([['a', 'b']], ['b']).isComplete)
})

test('a partition that an exchange has left out is compared again', (t) => {
  const one = refill([
    ['a', 'b'],
    ['a', 'b'],
  ])
  one.ended(one.next(0, everybody)!, { ...OUTCOME, skipped: [1] }, 0)
  t.deepEqual([one.soundOwners(0), one.soundOwners(1), one.isComplete], [1, 0, false])
  one.ended(one.next(5_000, everybody)!, OUTCOME, 5_000)
  t.true(one.isComplete)
})
