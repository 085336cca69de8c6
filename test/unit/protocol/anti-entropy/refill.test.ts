/** A replica that lost rows: with whom it compares trees or whom it scans, and when it counts again. */
import test from 'ava'
import type { ExchangeOutcome } from '../../../../src/protocol/anti-entropy/exchange.js'
import { isCovered, TreeRefill } from '../../../../src/protocol/anti-entropy/refill.js'
import { sharedPartitions } from '../../../../src/protocol/anti-entropy/schedule.js'
import { OwnCopies } from '../../../../src/protocol/replica/own-copies.js'
import { Rebuild, type RebuildEffect } from '../../../../src/protocol/replica/rebuild.js'
import { type RangeRows, ReplicaStatus } from '../../../../src/wire/messages.js'
import { Copy } from '../../../../src/wire/scans.js'

const OUTCOME: ExchangeOutcome = {
  result: 'repaired',
  differing: 1,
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

const { none, part, whole } = Copy

/** Refills an empty `a` of two partitions, which b and c own too. `answer` gives the last page of a peer. */
function scanned(
  answer: (peer: string) => Partial<RangeRows>,
  sources = ['a', 'b', 'c'],
  mayCompare = false,
) {
  const owners = [0, 1].map(() => ['a', 'b', 'c'])
  const ring = {
    ...{ digest: { high: 0, low: 0 }, partitions: 2, owners, holders: owners },
    partitionOf: (rowKey: Uint8Array) => rowKey[0]! >> 7,
    rangeOf: (partition: number) => ({ from: Uint8Array.of(partition << 7, 0), to: undefined }),
  }
  const copies = new OwnCopies(none)
  copies.resize(2)
  const rebuild = new Rebuild(
    { id: 1, self: 'a', ring, removed: [], copies, mayCompare, sourcesOf: () => sources },
    undefined,
  )
  const asked: string[] = []
  const out: RebuildEffect[] = []
  const isOver = () => out.at(-1)?.kind === 'complete' || out.at(-1)?.kind === 'streamed'
  for (let nowMs = 1; nowMs < 8_000 && !isOver(); nowMs += 1_000) {
    out.length = 0
    rebuild.tick(nowMs, ['b', 'c', 'd'], out)
    if (out[0]?.kind !== 'send') continue
    const from = out[0].to
    asked.push(from)
    const page = {
      type: 'rangeRows',
      id: 1,
      status: 0,
      incomplete: false,
      next: Uint8Array.of(),
      rows: [],
    } as const
    rebuild.step({ kind: 'answer', from, message: { ...page, ...answer(from) } }, nowMs, out)
  }
  const last = out.at(-1)
  const streamed = last?.kind === 'streamed' && { streamed: [...last.sources] }
  return {
    asked: asked.join(''),
    copies: [...copies.from(0)],
    isComplete: last?.kind === 'complete',
    ...streamed,
  }
}

const lacking = (...copies: Copy[]) => ({ incomplete: true, copies: Uint8Array.from(copies) })

test('a scan takes the best copy of each partition, also from owners that are being refilled', (t) => {
  t.deepEqual(
    scanned((peer) => (peer === 'b' ? lacking(whole, none) : lacking(none, whole))),
    { asked: 'bc', copies: [whole, whole], isComplete: true },
  )
  t.deepEqual(
    scanned((peer) => (peer === 'b' ? lacking(part, none) : lacking(none, none))),
    { asked: 'bcbc', copies: [part, none], isComplete: true },
  )
})

test('an owner that has copied a partition since it was scanned is scanned again', (t) => {
  let pages = 0
  const result = scanned(() => (++pages === 3 ? lacking(whole, whole) : lacking(none, none)))
  t.deepEqual(result, { asked: 'bcb', copies: [whole, whole], isComplete: true })
})

test('a partition that no owner has is taken from the node that it was transferred to', (t) => {
  const result = scanned((peer) => (peer === 'd' ? {} : lacking(none, none)), ['a', 'b', 'c', 'd'])
  t.deepEqual(result, { asked: 'bcbcd', copies: [whole, whole], isComplete: true })
})

test('an owner that cannot scan is waited for, after the others were scanned', (t) => {
  const result = scanned((peer) => (peer === 'b' ? { status: ReplicaStatus.unavailable } : {}))
  t.deepEqual(result, { asked: 'bcbbbbbb', copies: [whole, whole], isComplete: false })
})

const streamed = (answer: (peer: string) => Partial<RangeRows>) => scanned(answer, undefined, true)

test('where trees can be compared, each partition is copied from one owner', (t) => {
  t.like(
    streamed(() => ({})),
    {
      asked: 'b',
      isComplete: false,
      streamed: [
        [0, 'b'],
        [1, 'b'],
      ],
    },
  )
})

test('a copy from an owner that is being refilled does not spare the comparison with it', (t) => {
  const result = streamed((peer) => (peer === 'b' ? lacking(whole, none) : {}))
  t.deepEqual(result, { asked: 'bc', copies: [whole, whole], isComplete: false, streamed: [[1, 'c']] })
})

test('if no owner has a partition whole, all are scanned before the refill ends', (t) => {
  const result = streamed(() => lacking(whole, part))
  t.deepEqual(result, { asked: 'bccbbc', copies: [whole, part], isComplete: true })
})

test('after a copy from one owner, the replica counts only once it has compared with the other', (t) => {
  const one = refill([['a', 'b', 'c']])
  one.copied(new Map([[0, 'b']]))
  t.false(one.isComplete)
  t.deepEqual(course(one, {}), ['c'])
  t.true(one.isComplete)
  t.is(one.soundOwners(0), 2)
})
