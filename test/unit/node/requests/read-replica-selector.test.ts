import test from 'ava'
import { ReadReplicaSelector } from '../../../../src/node/requests/read-replica-selector.js'
import type { Placement } from '../../../../src/protocol/effects.js'

const RING = { high: 1, low: 2 }
const PLACEMENT: Placement = { ring: RING, owners: ['a', 'b', 'c'], beyond: ['d'] }

interface World {
  readonly up?: Record<string, number>
  readonly far?: string
  readonly hintsFor?: string
  readonly self?: string
}

function setUp({ up = {}, far = '', hintsFor, self = 'a' }: World = {}) {
  const counts = { readsSkipping: 0 }
  const near = (ids: readonly string[]) => ids.filter((id) => id !== far)
  const peers = { upForMs: (id: string) => up[id] ?? 60_000, near }
  const holdsHintsFor = (id: string) => id === hintsFor
  return {
    counts,
    selector: new ReadReplicaSelector({ peers, self, steadyMs: 10_000, counts, holdsHintsFor }),
  }
}

/** How many of 32 single reads skip nobody. */
function askingAll(selector: ReadReplicaSelector): number {
  const skipped = Array.from({ length: 32 }, (_, at) => selector.of(PLACEMENT, 2, 100 + 16 * at))
  return skipped.filter(({ length }) => length === 0).length
}

test('reads that begin together skip the same owner', (t) => {
  const { selector } = setUp()
  t.deepEqual(
    [0, 0.1, 0.2, 5, 5.1].flatMap((nowMs) => selector.of(PLACEMENT, 2, nowMs)),
    [...'cccbb'],
  )
})

test('a read skips the owners beyond R, and they take turns', (t) => {
  const { selector: made, counts } = setUp()
  t.deepEqual([made.of(PLACEMENT, 2, 1), made.of(PLACEMENT, 2, 2)], [['c'], ['b']])
  t.deepEqual([...made.of(PLACEMENT, 1, 1)].sort(), ['b', 'c'])
  t.deepEqual(made.of(PLACEMENT, 3, 1), [])
  t.is(counts.readsSkipping, 3)
})

test('a distant owner is skipped before others', (t) => {
  const { selector: made } = setUp({ far: 'b' })
  t.deepEqual([made.of(PLACEMENT, 2, 1), made.of(PLACEMENT, 2, 2)], [['b'], ['b']])
})

test('an owner that may be behind is skipped first', (t) => {
  const back = setUp({ up: { c: 9_999 } }).selector
  t.deepEqual(
    [1, 2, 3].map((nowMs) => back.of(PLACEMENT, 2, nowMs)),
    [['c'], ['c'], ['c']],
    'c has just come back',
  )
  const hints = setUp({ hintsFor: 'b' }).selector
  t.deepEqual(
    [1, 2, 3].map((nowMs) => hints.of(PLACEMENT, 2, nowMs)),
    [['b'], ['b'], ['b']],
    'hints for b wait here',
  )
  t.is(askingAll(back), 2, 'now and then it is asked')
  const both = setUp({ up: { c: 9_999 }, far: 'b' }).selector
  t.deepEqual(both.of(PLACEMENT, 2, 1), ['c'], 'before one that is far')
})

test('a read asks all owners now and then, and whenever one is away or its key is moving', (t) => {
  t.is(askingAll(setUp().selector), 2)
  t.deepEqual(setUp({ up: { b: 0 } }).selector.of(PLACEMENT, 1, 1), [], 'b is away')
  const alone = setUp({ up: { b: 9_999, c: 9_999 } }).selector
  t.deepEqual(alone.of(PLACEMENT, 2, 1), [], 'this node itself has just come back')
  t.deepEqual(alone.of(PLACEMENT, 1, 1), [], 'this node itself has just come back')
  t.deepEqual(setUp({ self: 'd' }).selector.of(PLACEMENT, 2, 1), [], 'this node is no owner')
  const moving = { ...PLACEMENT, others: [['b', 'c', 'd']] }
  t.deepEqual(setUp().selector.of(moving, 2, 1), [], 'the key is on its way to other owners')
})
