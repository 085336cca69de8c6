/** Fallbacks and ranges of a ring, and the summary by which gossip compares two states. */
import test from 'ava'
import {
  decodeSummary,
  deltaFor,
  encodeSummary,
  summaryOf,
} from '../../../../src/protocol/membership/gossip.js'
import { placeholderFacts } from '../../../../src/protocol/membership/replacement.js'
import { Ring } from '../../../../src/protocol/membership/ring.js'
import {
  type ClusterState,
  nextChange,
  withChange,
  withChangeWithoutTransfer,
  withFacts,
} from '../../../../src/protocol/membership/state.js'
import { idOf } from '../../../support/model/moving-cluster.js'

function joined(state: ClusterState, number: number, add = withChangeWithoutTransfer): ClusterState {
  const join = nextChange(state, idOf(1), { kind: 'join', member: idOf(number), weight: 1, zone: '' }, 0)
  return withFacts(add(state, join), { ...placeholderFacts(idOf(number), `n${number}`), boot: 1 })
}

const birth = { clusterId: idOf(0xabc), n: 3, partitions: 32, bornMs: 1 }
const SIX = [1, 2, 3, 4, 5, 6].reduce<ClusterState>((state, number) => joined(state, number), {
  birth,
  changes: [],
  facts: [],
  buckets: [],
})
const MOVING = joined(SIX, 7, withChange)
const PARTITIONS = [...Array(birth.partitions).keys()]

test('every member is a holder or a fallback of a partition, once, and each is the first fallback of some', (t) => {
  for (const ring of [new Ring(SIX), new Ring(MOVING)]) {
    const placements = PARTITIONS.map((partition) => ring.placementOf(ring.rangeOf(partition).from))
    for (const { holders, beyond } of placements)
      t.deepEqual([...holders!, ...beyond].sort(), ring.table.hosts.toSorted())
    t.is(new Set(placements.map(({ beyond }) => beyond[0])).size, ring.table.hosts.length)
  }
})

test('the ranges of the partitions follow each other, and the last has no end', (t) => {
  const ring = new Ring(SIX)
  const ranges = PARTITIONS.map((partition) => ring.rangeOf(partition))
  t.deepEqual(
    ranges.map(({ from }) => ring.partitionOf(from)),
    PARTITIONS,
  )
  t.deepEqual(
    ranges.map(({ to }) => to),
    [...ranges.slice(1).map(({ from }) => from), undefined],
  )
})

test('a summary survives its encoding, so a peer with the same state is sent nothing, also during a move', (t) => {
  for (const state of [SIX, MOVING]) {
    const { words, moves } = summaryOf(state)
    const heard = decodeSummary(encodeSummary({ words, moves }))
    t.deepEqual(heard, { words, moves })
    t.is(deltaFor(state, heard), undefined)
  }
})
