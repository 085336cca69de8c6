/** Which partitions a removal leaves without a copy. */
import test from 'ava'
import {
  forecastLoss,
  type Loss,
  mergeLoss,
  partitionsWithoutCopy,
} from '../../../../src/protocol/losses/losses.js'
import { withTransferRecord } from '../../../../src/protocol/membership/moves.js'
import { placeholderFacts, withReplacement } from '../../../../src/protocol/membership/replacement.js'
import { Ring } from '../../../../src/protocol/membership/ring.js'
import {
  type ClusterState,
  movesOf,
  nextChange,
  removed,
  withChange,
  withMoves,
} from '../../../../src/protocol/membership/state.js'
import { idOf } from '../../../support/model/moving-cluster.js'

const [A, B, C, D, E] = [1, 2, 3, 4, 5].map(idOf) as [string, string, string, string, string]
const isThere = (id: string) => id === A || id === B

function fiveMembers(): ClusterState {
  const birth = { clusterId: idOf(0xabc), n: 3, partitions: 256, bornMs: 1 }
  let state: ClusterState = { birth, changes: [], facts: [], buckets: [] }
  for (const member of [A, B, C, D, E]) {
    const join = nextChange(state, A, { kind: 'join', member, weight: 1, zone: '' }, 0)
    state = { ...state, changes: [...state.changes, join] }
  }
  return state
}

const without = (state: ClusterState, member: string) =>
  withChange(state, nextChange(state, A, { kind: 'remove', member, weight: 1, zone: '' }, 0))

const whole = fiveMembers()
/** The partitions of C, D and E alone. */
const doomed = new Ring(whole).owners.flatMap((owners, partition) => (owners.some(isThere) ? [] : partition))

test('partitions are at risk from the first removal, and lost with the last', (t) => {
  t.true(doomed.length > 0)
  t.like(forecastLoss(whole, [C], isThere), { lost: 0, atRisk: doomed.length })
  t.deepEqual(forecastLoss(whole, [C], isThere).atRiskOn.toSorted(), [D, E])
  t.deepEqual(
    forecastLoss(whole, [C], (id) => id !== C && id !== D),
    { lost: 0, atRisk: 0, atRiskOn: [] },
  )
  const two = without(without(whole, E), C)
  t.is(partitionsWithoutCopy(two).size, 0)
  t.deepEqual(forecastLoss(two, [D], isThere), { lost: doomed.length, atRisk: 0, atRiskOn: [] })
  const three = without(two, D)
  t.deepEqual([...partitionsWithoutCopy(three)], [[D, doomed]])
  // A later removal is not blamed for them.
  t.deepEqual(partitionsWithoutCopy(without(three, B)).get(D), doomed)
})

test('a place that is reserved for a new machine is no copy', (t) => {
  const state = [C, D, E].reduce(
    (before, old, index) =>
      withReplacement(before, A, { old, newcomer: placeholderFacts(idOf(10 + index), `new${index}`) }, 0),
    whole,
  )
  t.deepEqual([...partitionsWithoutCopy(state)], [[E, doomed]])
})

test('a partition that one owner has transferred is not lost with its old owners', (t) => {
  const first = without(whole, C)
  const { level, name: table, lists } = new Ring(first).table
  const saved = doomed[0]!
  const transferred = new Map([[saved, lists[saved]!]])
  const moves = withTransferRecord(
    movesOf(first),
    D,
    { level, table, gone: removed(first) },
    transferred,
    new Set(),
  )
  const last = without(without(withMoves(first, moves), D), E)
  t.deepEqual([...partitionsWithoutCopy(last)], [[E, doomed.slice(1)]])
})

test('records merge in any order: the larger share stays, and so does an acknowledgement', (t) => {
  const seen: Loss = { member: C, partitions: 30, of: 512, acknowledged: true }
  const larger: Loss = { member: C, partitions: 26, of: 256, acknowledged: false }
  const merged = { ...larger, acknowledged: true }
  t.deepEqual([mergeLoss(seen, larger), mergeLoss(larger, seen)], [merged, merged])
  t.is(mergeLoss(merged, larger), merged)
})
