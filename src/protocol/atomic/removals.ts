/**
 * Removals that atomic keys survive. A decision is on a majority of a key's owners, so it outlives the removal of a
 * member only if a majority of every list of owners still has its data.
 *
 *     owners A B C      A and B are cut off, and go on as a majority
 *     remove A          B and C are left: the partition cannot move without B, and nothing is decided twice
 *     remove B          C alone fills the new owners, and both sides grant one lock
 *
 * A removed owner stays in its list until the partition has been copied again, so the second removal is seen for what
 * it is. If two nodes take the two removals at once, neither has the other's in its state. But their votes
 * (membership/removal-vote.ts) share a voter, which remembers what it has agreed to.
 */
import { quorum } from '../coordinator/quorum.js'
import type { Ring } from '../membership/ring.js'
import { type ClusterState, isAwaited, presentMembers } from '../membership/state.js'
import { hostOf } from '../membership/table.js'
import { ownerListsOf } from './availability.js'
import { usesAtomicKeys } from './floor.js'

/** Long enough for the longest vote, the write of its result and the gossip of that. */
export const AGREEMENT_MS = 30_000

interface View {
  readonly state: ClusterState
  readonly ring: Ring
}

/**
 * How many partitions of `members` would lack a majority of owners with their data, if they and `others` were removed.
 * 0 in a cluster that has never used atomic keys.
 */
export function partitionsLosingMajority(
  { state, ring }: View,
  members: readonly string[],
  others: readonly string[] = [],
): number {
  if (!usesAtomicKeys(state)) return 0
  const going = new Set([...members, ...others])
  const staying = new Set(
    presentMembers(state)
      .filter((facts) => !facts.incomplete && !isAwaited(facts) && !going.has(hostOf(state, facts.id)))
      .map(({ id }) => id),
  )
  const losesMajority = (list: readonly string[]) =>
    list.some((id) => members.includes(hostOf(state, id))) &&
    list.filter((id) => staying.has(id)).length < quorum(list.length)
  return ring.owners.filter((_, partition) => ownerListsOf(ring, partition).some(losesMajority)).length
}

/** True if they are only future owners. The present ones then have every write. */
export function areJoining({ state, ring }: View, members: readonly string[]): boolean {
  return !ring.owners.some((owners) => owners.some((id) => members.includes(hostOf(state, id))))
}

/** The removals that this node has voted for lately. They may have been recorded without its knowledge. */
export class AgreedRemovals {
  /** By member, so there are no more than members. */
  readonly #untilMs = new Map<string, number>()

  /** Agrees, unless this removal and the earlier ones together would take the majority of some atomic keys. */
  agree(view: View, member: string, nowMs: number): boolean {
    for (const [id, untilMs] of this.#untilMs) if (untilMs <= nowMs) this.#untilMs.delete(id)
    if (partitionsLosingMajority(view, [member], [...this.#untilMs.keys()]) > 0) return false
    this.#untilMs.set(member, nowMs + AGREEMENT_MS)
    return true
  }
}

/** Why these members cannot go without `--force`, if that is so. `command`: the arguments of `rotunda` that force the change. */
export function majorityLossText(
  view: View,
  ids: readonly string[],
  name: string,
  command: string,
): string | undefined {
  const partitions = partitionsLosingMajority(view, ids)
  if (partitions === 0) return undefined
  if (areJoining(view, ids))
    return (
      `Without ${name}, some atomic keys would lose the majority of their future owners; nothing was changed. ` +
      `If the machine of ${name} is gone for good, this loses no data: rotunda ${command}`
    )
  return (
    `Without ${name}, the atomic keys of ${partitions} of ${view.ring.partitions} partitions would lose the majority of their owners; nothing was changed. ` +
    'They could lose their latest writes, and a lock could be granted twice. ' +
    'Bring missing members back, or wait until rebalancing and refills have ended. ' +
    `Only if you have seen that the machine of ${name} is gone for good: rotunda ${command}`
  )
}

/** For a voter's objection that this node cannot see in its own state. */
export function otherRemovalText(name: string): string {
  return `Another member was just put up for removal or has lost data, and without ${name} too, atomic keys would lose the majority of their owners; nothing was changed. Try again in ${AGREEMENT_MS / 1_000} s.`
}
