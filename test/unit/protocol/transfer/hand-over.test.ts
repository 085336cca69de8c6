/** When a former owner may drop a partition, and when it sends the rows themselves. */
import test from 'ava'
import { limits } from '../../../../src/common/limits.js'
import type { ExchangeOutcome } from '../../../../src/protocol/anti-entropy/exchange.js'
import { HandOver } from '../../../../src/protocol/transfer/hand-over.js'

const SAME: ExchangeOutcome = {
  result: 'same',
  differing: 0,
  skipped: [],
  pulled: 0,
  pushed: 0,
  falseAlarms: 0,
  doubtful: false,
}

/** Partition 0 is held by a and b. `compare` plays one comparison, a second after the last. */
function handingOver() {
  const handOver = new HandOver()
  handOver.add(0, ['a', 'b'], true)
  let nowMs = 0
  const compare = (peer: string, outcome: Partial<ExchangeOutcome> = {}, meanwhile = () => {}) => {
    nowMs += 1_000
    const chunk = handOver.next(nowMs, (free) => free === peer)!
    meanwhile()
    handOver.ended(chunk, { ...SAME, ...outcome }, nowMs)
  }
  const decision = () => {
    const next = handOver.nextToClean()
    if (next === undefined) return 'wait'
    return handOver.isProved(next) ? 'drop' : 'send rows'
  }
  return { handOver, compare, decision }
}

test('a partition is dropped only after a comparison with every holder', (t) => {
  const { compare, decision } = handingOver()
  compare('a')
  t.is(decision(), 'wait')
  compare('b', { result: 'repaired' })
  t.is(decision(), 'drop')
})

test('a lost connection voids the comparison with that holder', (t) => {
  const { handOver, compare, decision } = handingOver()
  compare('a')
  compare('b')
  handOver.distrust('a')
  t.is(decision(), 'wait')
  compare('a')
  t.is(decision(), 'drop')
})

test('a write during a comparison voids it', (t) => {
  const { handOver, compare, decision } = handingOver()
  compare('a', {}, () => {
    handOver.remove(0)
    handOver.add(0, ['a', 'b'], true)
  })
  compare('b')
  t.is(decision(), 'wait')
})

test('a change of holders voids all comparisons', (t) => {
  const { handOver, compare, decision } = handingOver()
  compare('a')
  compare('b')
  handOver.place([['a', 'c']], false)
  t.is(decision(), 'wait')
})

test('rows are sent if a holder may lack some that its tree does not show', (t) => {
  const { compare, decision } = handingOver()
  compare('a', { doubtful: true })
  t.is(decision(), 'send rows')
})

test('rows are sent after sixty failed comparisons in a row', (t) => {
  const { handOver, compare, decision } = handingOver()
  const fail = (times: number) => {
    for (let i = 0; i < times; i++) compare('a', { result: 'lost' })
  }
  fail(59)
  compare('a')
  handOver.distrust('a')
  fail(59)
  t.is(decision(), 'wait')
  fail(1)
  t.is(decision(), 'send rows')
})

test('a full holder is passed over only if another holder has the rows', (t) => {
  const { handOver, compare, decision } = handingOver()
  handOver.add(1, ['c'], true)
  for (const peer of ['a', 'b']) compare(peer, { unsent: new Set([0]) })
  t.deepEqual([decision(), handOver.awaited], ['wait', ['a', 'b', 'c']])
  t.deepEqual(handOver.next(3_000, (peer) => peer !== 'c')?.partitions, [0])
  compare('a')
  t.deepEqual(
    [decision(), handOver.waitsFor('b', 0), handOver.waitsFor('c', 1), handOver.waitsFor('c', 2)],
    ['drop', false, true, false],
  )
})

test('a comparison that runs out of time is halved', (t) => {
  const { handOver, compare, decision } = handingOver()
  handOver.add(1, ['a', 'b'], true)
  compare('a', { result: 'late' })
  handOver.add(1, ['a', 'b'], true)
  t.deepEqual([decision(), handOver.next(2_000, () => true)?.partitions], ['wait', [0]])
  compare('a', { result: 'late' })
  t.is(decision(), 'send rows')
})

test('holders that keep failing leave turns to the others', (t) => {
  const { handOver, decision } = handingOver()
  handOver.add(1, ['c'], true)
  for (let nowMs = 0; nowMs < 2_000; nowMs += limits.exchangeGapMs) {
    const chunk = handOver.next(nowMs, () => true)!
    handOver.ended(chunk, chunk.peer === 'c' ? SAME : { ...SAME, result: 'lost' }, nowMs)
  }
  t.is(decision(), 'drop')
})

test('partitions that full holders cannot take leave turns to those that they have', (t) => {
  const { handOver, compare } = handingOver()
  const unsent = new Set(Array(limits.exchangePlaces).keys())
  for (const partition of [...unsent, unsent.size]) handOver.add(partition, ['a', 'b'], true)
  for (const peer of 'abab') compare(peer, { unsent })
  t.is(handOver.nextToClean()?.partition, unsent.size)
})
