/**
 * Tells whether work on all keys can go on while members are away. Their number does not decide that: a whole zone may
 * be gone and leave every partition its majority, while two members of a large cluster take one away.
 */
import { type QuorumChoice, quorumOf } from '../coordinator/quorum.js'
import type { Ring } from './ring.js'

/** The numbers of a QUORUM_UNMET. */
export type Shortfall = { readonly needed: number; readonly got: number; readonly n: number }

/** The first list of owners of which fewer than `r` are there; undefined if all have enough. */
export function shortfallOf(
  lists: Ring['owners'],
  r: QuorumChoice,
  isThere: (member: string) => boolean,
): Shortfall | undefined {
  for (const owners of lists) {
    const [needed, got] = [quorumOf(r, owners.length), owners.filter(isThere).length]
    if (got < needed) return { needed, got, n: owners.length }
  }
  return undefined
}

/** True if a majority of the owners of every partition is there. */
export function hasMajorities(
  { members, owners }: Pick<Ring, 'members' | 'owners'>,
  isThere: (member: string) => boolean,
): boolean {
  return members.every(isThere) || shortfallOf(owners, 'quorum', isThere) === undefined
}
