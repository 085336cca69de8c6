/**
 * Decides whether a partition may move although some of its owners have no room for rows that they lack.
 *
 * A read sees an acknowledged write as long as too few owners lack it to make a quorum. New owners get every row. An
 * owner that is in every list lacks only what it lacked before, so the number of those that lack a write does not grow:
 *
 *     before   A ●   B ●   C ○         C is full, and has missed the write
 *     after          B ●   C ○   D ●
 *
 * That is enough unless the quorum shrinks: when N falls, or for `local` when a zone gets fewer owners.
 */
import { quorum } from '../coordinator/quorum.js'
import type { PartitionLists } from '../membership/moves.js'
import type { Zones } from '../membership/zones.js'

/** True if `giver` may record its transfer although `full`, which are in the target list, lack some of its rows. */
export function mayMoveWithout(
  full: readonly string[],
  giver: string,
  { current, pending }: PartitionLists,
  zones: Pick<Zones, 'of' | 'within'>,
): boolean {
  const target = pending.at(-1)!.list
  const beside = (node: string, list: readonly string[]) => zones.within(list, zones.of(node))
  // A `local` write may be on the giver alone, and a zone without owners reads a majority of all.
  if (beside(giver, target).length === 0 && full.length > mayLack(target)) return false
  return [current, ...pending.map(({ list }) => list)].every((list) =>
    full.every(
      (node) =>
        list.includes(node) &&
        list.length <= target.length &&
        mayLack(beside(node, list)) <= mayLack(beside(node, target)),
    ),
  )
}

/** How many of these owners may lack a write that their majority has acknowledged. */
function mayLack(owners: readonly string[]): number {
  return owners.length - quorum(owners.length)
}
