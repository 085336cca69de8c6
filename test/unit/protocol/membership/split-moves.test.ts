/** A split while partitions move. */
import test from 'ava'
import { splitMoves } from '../../../../src/protocol/membership/moves.js'

test('after a split, what was transferred of a partition holds for its parts and no others', (t) => {
  const current = [['a'], ['b']].map((list) => ({ level: 1, list }))
  const progress = { transferred: new Map([[1, ['c']]]), cutoverAcked: new Set([1]) }
  const record = { by: 'b', level: 2, table: '0'.repeat(16), gone: [], ...progress }
  const split = splitMoves({ current, transfers: [record], left: [] }, 4)
  t.deepEqual(
    split.current.flatMap(({ list }) => list),
    ['a', 'a', 'b', 'b'],
  )
  t.deepEqual(
    [...split.transfers[0]!.transferred],
    [
      [2, ['c']],
      [3, ['c']],
    ],
  )
  t.deepEqual([...split.transfers[0]!.cutoverAcked], [2, 3])
})
