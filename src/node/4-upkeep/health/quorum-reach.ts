/** Tells whether this process reaches enough members for a quorum. A member counts once, however many processes it has. */

import type { WithoutMajorityJson } from '../../../common/status/cluster-json.js'
import { quorum } from '../../../protocol/coordinator/quorum.js'
import type { Membership } from '../../../protocol/membership/membership.js'
import { factsOf } from '../../../protocol/membership/state.js'
import { hostOf } from '../../../protocol/membership/table.js'
import type { Peers } from '../../2-local/peers/peers.js'

/** Why requests would find no quorum; empty if they would. */
export function reasonsForNoQuorum(membership: Membership, peers: Peers): string[] {
  const { ring } = membership
  const reasons = shortOf(quorum(ring.n), ring.members, membership, peers)
  const site = reasons.length === 0 ? undefined : servingSite(membership)
  if (site === undefined) return reasons
  const needed = quorum(membersOf(site, membership).size)
  return shortOf(needed, site, membership, peers).length === 0 ? [] : reasons
}

/** This node's site, if it has buckets with `local`. It serves those while it is cut off, so its clients must stay. */
function servingSite({ ring, self, buckets }: Membership): readonly string[] | undefined {
  const hasLocal = [...buckets.values()].some(({ w }) => w === 'local')
  return hasLocal ? ring.zones.within(ring.members, ring.zones.of(self)) : undefined
}

/**
 * True if the members with a process that `isWithUs` are fewer than half. While this member is being refilled it counts
 * for no read, so it needs a majority of others.
 */
export function isInMinority(membership: Membership, isWithUs: (id: string) => boolean): boolean {
  const { ring, state, self } = membership
  const { members } = ring
  if (members.every(isWithUs)) return false
  const uncounted = ring.hosts > 1 && factsOf(state, self)?.incomplete ? hostOf(state, self) : undefined
  const counts = (id: string) => isWithUs(id) && hostOf(state, id) !== uncounted
  const areFew = (ids: readonly string[]) =>
    2 * membersOf(ids.filter(counts), membership).size < membersOf(ids, membership).size
  return areFew(members) && areFew(servingSite(membership) ?? members)
}

/** The partitions that lack a majority of reachable, complete owners. One is enough to fail a listing. */
export function partitionsWithoutMajority(
  { ring, self, state }: Membership,
  peers: Peers,
): WithoutMajorityJson | undefined {
  const counts = (id: string) => (id === self || peers.isUp(id)) && factsOf(state, id)?.incomplete !== true
  const missing = state.facts.filter(({ id }) => !counts(id))
  if (ring.moving.size === 0 && ring.members.every(counts)) return undefined
  const isThere = (owner: string) => missing.every(({ id }) => id !== owner)
  const short = ring.owners.filter((owners) => owners.filter(isThere).length < quorum(owners.length))
  if (short.length === 0) return undefined
  const named = missing.filter(({ id }) => short.some((owners) => owners.includes(id)))
  return { partitions: short.length, of: ring.partitions, members: named.map(({ name }) => name).sort() }
}

/**
 * A member does not count for the partitions of a process that has not been heard yet. A process that fails later is
 * not held against it: all nodes would leave their balancer at once, for the sake of a few partitions.
 */
function shortOf(
  needed: number,
  processes: readonly string[],
  membership: Membership,
  peers: Peers,
): string[] {
  const { ring, self, state } = membership
  const isUp = (id: string) => id === self || peers.isUp(id)
  const reached = membersOf(processes.filter(isUp), membership)
  if (reached.size < needed)
    return [`only ${reached.size} of ${ring.hosts} members can be reached, and a quorum needs ${needed}`]
  const awaited = processes.filter(
    (id) => id !== self && peers.heardMs(id) === undefined && reached.has(hostOf(state, id)),
  )
  if (reached.size - membersOf(awaited, membership).size >= needed) return []
  const lacksQuorum = (holders: readonly string[], partition: number): boolean => {
    const asked = [
      ...holders,
      ...[...reached].map((id) => ring.table.cores.owner(id, partition, ring.partitions)),
    ]
    const missing = asked.filter((id) => awaited.includes(id))
    return reached.size - membersOf(missing, membership).size < needed
  }
  if (!ring.holders.some(lacksQuorum)) return []
  const names = awaited.map((id) => factsOf(state, id)?.name ?? id).sort()
  return [`a quorum needs processes that have not started yet: ${names.join(', ')}`]
}

function membersOf(processes: readonly string[], { state }: Membership): Set<string> {
  return new Set(processes.map((id) => hostOf(state, id)))
}
