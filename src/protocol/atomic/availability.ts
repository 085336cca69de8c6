/** Which atomic keys cannot be served now, and because of whom. */
import { quorum } from '../coordinator/quorum.js'
import type { Ring } from '../membership/ring.js'

/** All lists in which a round for a key of this partition needs a majority. */
export function ownerListsOf(ring: Ring, partition: number): readonly (readonly string[])[] {
  const lists = ring.moving.get(partition)
  if (lists === undefined) return [ring.owners[partition]!]
  return [lists.current, ...lists.pending.map(({ list }) => list)]
}

export interface Unserved {
  readonly partitions: number
  /** The owners that are missing from a majority. */
  readonly missing: ReadonlySet<string>
}

/** The partitions in which some list of owners has no majority of voters. */
export function unservedPartitions(ring: Ring, votes: (id: string) => boolean): Unserved {
  const missing = new Set<string>()
  let partitions = 0
  if (ring.moving.size === 0 && ring.members.every(votes)) return { partitions, missing }
  for (let partition = 0; partition < ring.partitions; partition++) {
    const short = ownerListsOf(ring, partition).filter(
      (list) => list.filter(votes).length < quorum(list.length),
    )
    if (short.length > 0) partitions++
    for (const id of short.flat()) if (!votes(id)) missing.add(id)
  }
  return { partitions, missing }
}
