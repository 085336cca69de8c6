import test from 'ava'
import { ReadReplicaSelector } from '../../../../src/node/5-requests/read-replica-selector.js'
import type { Placement } from '../../../../src/protocol/effects.js'
import { MemberHealth } from '../../../../src/protocol/liveness/member-health.js'

const RING = { high: 1, low: 2 }
const PLACEMENT: Placement = { ring: RING, owners: ['a', 'b', 'c'], beyond: ['d'] }

interface World {
  readonly up?: Record<string, number>
  readonly far?: string
  readonly hintsFor?: string
  readonly frameFor?: string
  readonly self?: string
}

function setUp({ up = {}, far = '', hintsFor, frameFor = '', self = 'a' }: World = {}) {
  const counts = { readsSkipping: 0 }
  const near = (ids: readonly string[]) => ids.filter((id) => id !== far)
  const peers = { upForMs: (id: string) => up[id] ?? 60_000, near, health: new MemberHealth() }
  const holdsHintsFor = (id: string) => id === hintsFor
  const hasFrameFor = (id: string) => frameFor.includes(id)
  const deps = { peers, self, steadyMs: 10_000, counts, holdsHintsFor, hasFrameFor }
  /** `draw` stands for the random numbers. */
  const of = (draw: number, ...read: Parameters<ReadReplicaSelector['of']>) =>
    new ReadReplicaSelector({ ...deps, random: { below: (bound) => draw % bound } }).of(...read)
  return { counts, selector: { of } }
}

test('a read skips the owners beyond R, each of them at times', (t) => {
  const { selector: made, counts } = setUp()
  t.deepEqual([made.of(1, PLACEMENT, 2, 0), made.of(2, PLACEMENT, 2, 0)], [['c'], ['b']])
  t.deepEqual([...made.of(1, PLACEMENT, 1, 0)].sort(), ['b', 'c'])
  t.deepEqual(made.of(1, PLACEMENT, 3, 0), [])
  t.is(counts.readsSkipping, 3)
})

test('a distant owner is skipped before others', (t) => {
  const { selector: made } = setUp({ far: 'b' })
  t.deepEqual([made.of(1, PLACEMENT, 2, 0), made.of(2, PLACEMENT, 2, 0)], [['b'], ['b']])
})

test('a read asks an owner that gets a frame anyway, unless that is distant or may be behind', (t) => {
  const skipped = (world: World) =>
    [1, 2].flatMap((id) => setUp(world).selector.of(id, PLACEMENT, 2, 0)).join('')
  t.is(skipped({ frameFor: 'b' }), 'cc')
  t.is(skipped({ frameFor: 'bc' }), 'cb')
  t.is(skipped({ frameFor: 'b', far: 'b' }), 'bb')
  t.is(skipped({ frameFor: 'b', hintsFor: 'b' }), 'bb')
})

test('an owner that may be behind is skipped first', (t) => {
  const back = setUp({ up: { c: 9_999 } }).selector
  t.deepEqual(
    [1, 2, 3].map((id) => back.of(id, PLACEMENT, 2, 0)),
    [['c'], ['c'], ['c']],
    'c has just come back',
  )
  const hints = setUp({ hintsFor: 'b' }).selector
  t.deepEqual(
    [1, 2, 3].map((id) => hints.of(id, PLACEMENT, 2, 0)),
    [['b'], ['b'], ['b']],
    'hints for b wait here',
  )
  t.deepEqual(back.of(16, PLACEMENT, 2, 0), [], 'now and then it is asked')
  const both = setUp({ up: { c: 9_999 }, far: 'b' }).selector
  t.deepEqual(both.of(1, PLACEMENT, 2, 0), ['c'], 'before one that is far')
})

test('a read asks all owners now and then, and whenever one is away or its key is moving', (t) => {
  t.deepEqual(setUp().selector.of(16, PLACEMENT, 2, 0), [])
  t.deepEqual(setUp({ up: { b: 0 } }).selector.of(1, PLACEMENT, 1, 0), [], 'b is away')
  const alone = setUp({ up: { b: 9_999, c: 9_999 } }).selector
  t.deepEqual(alone.of(1, PLACEMENT, 2, 0), [], 'this node itself has just come back')
  t.deepEqual(alone.of(1, PLACEMENT, 1, 0), [], 'this node itself has just come back')
  t.deepEqual(setUp({ self: 'd' }).selector.of(1, PLACEMENT, 2, 0), [], 'this node is no owner')
  const moving = { ...PLACEMENT, others: [['b', 'c', 'd']] }
  t.deepEqual(setUp().selector.of(1, moving, 2, 0), [], 'the key is on its way to other owners')
})
