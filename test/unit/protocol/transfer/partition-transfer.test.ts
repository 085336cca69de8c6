/** Which exchanges count towards a transfer, and when the next one is due. */
import test from 'ava'
import { NOT_BEGUN } from '../../../../src/protocol/anti-entropy/exchange.js'
import { Schedule, sharedPartitions } from '../../../../src/protocol/anti-entropy/schedule.js'
import type { TransferRecord } from '../../../../src/protocol/membership/moves.js'
import type { Ring } from '../../../../src/protocol/membership/ring.js'
import { Zones } from '../../../../src/protocol/membership/zones.js'
import { PartitionTransfer } from '../../../../src/protocol/transfer/partition-transfer.js'
import { SourceSpeeds } from '../../../../src/protocol/transfer/source-speeds.js'

const SAME = { ...NOT_BEGUN, result: 'same' } as const

/** Partition 0 moves from a, b and c to `list`. */
function ringTo(list: string[], partitions = 1) {
  const current = ['a', 'b', 'c']
  const moving = new Map([[0, { current, pending: [{ list, gone: [], level: 1, table: '' }], complete: -1 }]])
  return {
    partitions,
    moving,
    holders: [[...new Set([...current, ...list])]],
    zones: Zones.of([]),
  } as unknown as Ring
}

function transferring() {
  const transfer = new PartitionTransfer('a', () => 1)
  transfer.plan(ringTo(['b', 'c', 'd']), [])
  transfer.drained()
  const next = (peer: string, nowMs = 0) => transfer.next(nowMs, (id) => id === peer)
  return { transfer, next }
}

test('PartitionTransfer repeats an exchange that proves nothing, after a pause', (t) => {
  const cases = [
    [{ result: 'lost' }, 500],
    [{ doubtful: true }, 2_000],
    [{ skipped: [0] }, 1_000],
    [{ unsent: new Set([0]) }, 2_000],
  ] as const
  for (const [fields, pauseMs] of cases) {
    const { transfer, next } = transferring()
    transfer.ended(next('b', 1_000)!, SAME, 1_000)
    transfer.ended(next('c', 1_000)!, { ...SAME, unsent: new Set([0]) }, 1_000)
    t.deepEqual(transfer.awaited, ['d'])
    transfer.ended(next('d', 1_000)!, { ...SAME, ...fields }, 9_000)
    t.deepEqual([transfer.due(() => true).transferred.size, next('d', 8_999 + pauseMs)], [0, undefined])
    transfer.ended(next('d', 9_000 + pauseMs)!, SAME, 20_000)
    t.deepEqual([...transfer.due(() => true).transferred.keys()], [0])
  }
})

test('PartitionTransfer keeps its progress only while the target and the partitions stay', (t) => {
  for (const [ring, awaited] of [
    [ringTo(['b', 'c', 'd']), 'c'],
    [ringTo(['b', 'd', 'e']), 'bde'],
    [ringTo(['b', 'c', 'd'], 2), 'bcd'],
  ] as const) {
    const { transfer, next } = transferring()
    transfer.ended(next('b')!, SAME, 0)
    const running = next('d')!
    t.is(transfer.plan(ring, []), awaited !== 'c')
    t.is(next(awaited[0]!) === undefined, awaited !== 'c')
    transfer.ended(running, SAME, 0)
    t.is(transfer.awaited.join(''), awaited)
  }
})

test('PartitionTransfer waits for its writes even if it has no peer to compare with', (t) => {
  const transfer = new PartitionTransfer('a', () => 1)
  transfer.plan(ringTo(['a']), [])
  t.is(transfer.due(() => true).transferred.size, 0)
  transfer.drained()
  t.deepEqual([transfer.due(() => true).transferred.size, transfer.left], [1, 1])
})

test('SourceSpeeds leaves out a peer that is four times slower, for five minutes', (t) => {
  const speeds = new SourceSpeeds()
  const usable = (nowMs = 1_000, rankOf = (_: string) => 0) =>
    speeds.withoutSlow(['a', 'b'], rankOf, nowMs).join('')
  speeds.waited('a', 4_999, 500_000, 1_000)
  t.is(usable(), 'ab')
  speeds.waited('a', 1, 0, 1_000)
  t.deepEqual(
    [usable(300_999), usable(301_000), usable(1_000, (peer) => Number(peer === 'b'))],
    ['b', 'ab', 'ab'],
  )
  speeds.waited('b', 5_000, 2_000_000, 1_000)
  t.is(usable(), 'ab')
})

test('Schedule backs off after failures, and is quick after a repair or a return', (t) => {
  const schedule = new Schedule(5_000)
  const half = () => 0.5
  schedule.plan('b', sharedPartitions([['a', 'b', 'c']], 'b'), 0, half)
  t.is(
    schedule.due(499, () => true),
    undefined,
  )
  const chunk = schedule.due(500, () => true)!
  const ends = [
    {},
    {},
    {},
    SAME,
    {},
    { result: 'late' },
    { result: 'repaired', pushed: 1 },
    { result: 'repaired' },
  ] as const
  const dueMs = ends.map((end) => {
    schedule.ended(chunk, { ...NOT_BEGUN, ...end }, 0, half)
    return chunk.dueMs
  })
  t.deepEqual(dueMs, [2_000, 4_000, 5_000, 5_000, 2_000, 1_000, 2_000, 5_000])
  t.deepEqual(
    ['a', 'c'].map((peer) => {
      schedule.peerUp(peer, 0, half)
      return chunk.dueMs
    }),
    [5_000, 1_000],
  )
})

test('PartitionTransfer acknowledges a cutover only when all have transferred', (t) => {
  const transfer = new PartitionTransfer('a', () => 1)
  const ring = ringTo(['b', 'c', 'd'])
  const recordOf = (level: number, ...partitions: number[]) => ({
    by: 'a',
    level,
    table: '',
    gone: [],
    transferred: new Map(partitions.map((one) => [one, ['b', 'c', 'd']])),
    cutoverAcked: new Set<number>(),
  })
  const older = recordOf(0)
  const after = (planned: Ring, own: TransferRecord) => {
    transfer.plan(planned, [older, own])
    return [transfer.left, transfer.due(() => true).cutoverAcked.size, transfer.rankOf(0)]
  }
  t.deepEqual(after(ring, recordOf(1)), [1, 0, 0])
  t.deepEqual(after(ring, recordOf(1, 0)), [0, 0, 255])
  const complete = ringTo(['b', 'c', 'd'])
  Object.assign(complete.moving.get(0)!, { complete: 0 })
  t.deepEqual(after(complete, recordOf(1, 0)), [0, 1, 255])
})

test('PartitionTransfer reaches the other peers although the first is due again at every turn', (t) => {
  const { transfer } = transferring()
  for (let nowMs = 0; nowMs < 60_000; nowMs += 500) {
    const chunk = transfer.next(nowMs, () => true)!
    transfer.ended(chunk, chunk.peer === 'b' ? { ...SAME, result: 'lost' } : SAME, nowMs)
  }
  t.deepEqual(transfer.awaited, ['b'])
})
