import test from 'ava'
import { mayMoveWithout } from '../../../../src/protocol/transfer/full-owners.js'

/** A node's zone is its letter. */
const ZONES = {
  of: (node: string) => node[0]!,
  within: (nodes: readonly string[], zone: string) => nodes.filter((node) => node[0] === zone),
}

/** The giver is a1. */
function mayMove(full: string, current: string, ...lists: string[]): boolean {
  const pending = lists.map((list, level) => ({ level, table: '', gone: [], list: list.split(' ') }))
  return mayMoveWithout(full.split(' '), 'a1', { current: current.split(' '), pending, complete: -1 }, ZONES)
}

test('a partition moves without full owners that are in every list', (t) => {
  t.true(mayMove('a2 a3', 'a1 a2 a3', 'a2 a3 a4'))
  t.true(mayMove('a2 a3', 'a1 a2 a3', 'a2 a3 a4', 'a2 a3 a5'))
  t.true(mayMove('b1 c1', 'a1 b1 c1', 'a2 b1 c1'))
  t.true(mayMove('a2 b1', 'a1 a2 b1', 'a2 b1 b2'))
})

test('a partition waits for a full owner that is new in some list', (t) => {
  t.false(mayMove('a4', 'a1 a2 a3', 'a2 a3 a4'))
  t.false(mayMove('a3', 'a1 a2 a3', 'a1 a2 a4', 'a2 a3 a4'))
})

test('a partition waits for a full owner if a smaller quorum could miss a write', (t) => {
  t.false(mayMove('b1', 'a1 b1 c1', 'a1 b1'), 'N falls')
  t.false(mayMove('a2', 'a1 a2 a3', 'a2 b1 c1'), 'its zone shrinks')
  t.false(mayMove('b1 c1', 'a1 b1 c1', 'b1 c1 d1'), "the giver's zone reads a majority of all")
  t.true(mayMove('b1', 'a1 b1 c1', 'b1 c1 d1'))
})
