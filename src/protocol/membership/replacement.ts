/**
 * A new machine in the place of a dead one. The newcomer gets an identity of its own, and owns what the dead member owned; who that was
 * never counts again. Two ways lead there: the newcomer asks for the place when it joins, or an operator records first who will come, and the place waits for a machine
 * with that name.
 */
import type { JoinRequest, Place } from '../../wire/messages.js'
import type { Membership } from './membership.js'
import type { Ring } from './ring.js'
import {
  type Act,
  type ClusterState,
  departed,
  factsOf,
  isAwaited,
  type MemberFacts,
  nextChange,
  presentMembers,
  successorOf,
  weightAndZone,
  withChange,
  withFacts,
} from './state.js'
import { hostOf, tableOf } from './table.js'

/** Why a place cannot be taken now (`later`), or never. */
interface ReplaceRefusal {
  readonly verdict: 'refused' | 'later'
  readonly reason: string
}

/** The member whose place may be taken; `isUp`: whether this node hears it. */
export function findReplaceable(
  { state, ring, self }: Pick<Membership, 'state' | 'ring' | 'self'>,
  nameOrId: string,
  isUp: (id: string) => boolean,
): MemberFacts | ReplaceRefusal {
  const [old, ...others] = findMembers(state, nameOrId, (id) => id !== self && !isUp(id))
  if (old === undefined)
    return refused(`No present member is named ${nameOrId}, so there is no place to take.`)
  if (others.length > 0) return refused(ambiguousNameText(nameOrId, [old, ...others]))
  if (hostOf(state, old.id) !== old.id)
    return refused(`${nameOrId} is a process of a member, which can only be replaced as a whole.`)
  if (ring.table.cores.of(old.id).some((core) => core === self || isUp(core))) return refused(alive(nameOrId))
  if (departed(state).has(old.id))
    return refused(`${nameOrId} is leaving, and others own what it owned: remove it if it is dead.`)
  if (ring.moving.size > 0 && !holdsMovingPartition(ring, old.id)) return { verdict: 'later', reason: MOVING }
  return old
}

/** Partitions that move may wait for it: then it must be possible to replace it. */
function holdsMovingPartition(ring: Ring, id: string): boolean {
  const cores = ring.table.cores.of(id)
  for (const partition of ring.moving.keys())
    if (ring.holders[partition]!.some((holder) => cores.includes(holder))) return true
  return false
}

export function alive(name: string): string {
  return `${name} is alive: only a member that is dead can be replaced. Let it leave instead, which transfers its partitions to others.`
}

function refused(reason: string): ReplaceRefusal {
  return { verdict: 'refused', reason }
}

/** Is this member in the place that the newcomer asks for: does the same machine ask again, or is it the one that the place waits for? */
export function isInPlace(state: ClusterState, member: MemberFacts, { of }: Place): boolean {
  return state.changes.some((change) => {
    if (change.member !== member.id || change.replaced === undefined) return false
    return change.replaced === of || factsOf(state, change.replaced)?.name === of
  })
}

/** With the newcomer in the place of `old`. */
export function withReplacement(
  state: ClusterState,
  author: string,
  { old, newcomer, weight, zone }: { old: string; newcomer: MemberFacts; weight?: number; zone?: string },
  wallMs: number,
): ClusterState {
  const inherited = weightAndZone(state, old)
  const act: Act = {
    kind: 'replace',
    member: newcomer.id,
    replaced: old,
    weight: weight ?? inherited.weight,
    zone: zone ?? inherited.zone,
  }
  return withFacts(withChange(state, nextChange(state, author, act, wallMs)), newcomer)
}

/** What is known of a machine that has not come yet. */
export function placeholderFacts(id: string, name: string): MemberFacts {
  const none = '0'.repeat(16)
  const nowhere = { address: '', peerAddress: '' }
  return { id, name, ...nowhere, boot: 0, revision: 0, incarnation: none, session: none, incomplete: false }
}

/**
 * A place that is kept in vain, by the state, for the machine of `self`: that is in already, under another id. Nobody else will come, as names are unique. It comes about in three ways:
 *
 *   - a sponsor that had not heard of the place let the machine in by itself;
 *   - the machine was given the place, but the answer got lost, and it asked another sponsor in the same start;
 *   - it lost its disk, and asked a sponsor that had not heard yet that it had been let in before. Then the earlier member has the address at which this one lives.
 *
 * The last member that owns anything stays: without it there would be no cluster.
 */
export function staleReservation(state: ClusterState, self: string): MemberFacts | undefined {
  const own = factsOf(state, self)
  const isSame = (one: MemberFacts) =>
    isAwaited(one) || one.session === own?.session || one.peerAddress === own?.peerAddress
  const others = state.facts.filter((one) => one.id !== self && one.name === own?.name && isSame(one))
  if (others.length === 0) return undefined
  const present = presentMembers(state)
  if (!present.some(({ id }) => id === self)) return undefined
  const { members } = tableOf(state.birth, state.changes)
  return others.find((one) => present.includes(one) && members.some((id) => id !== one.id))
}

/** To the node of a directory that was removed or replaced. */
export function removalMessage(state: ClusterState, id: string): string {
  const by = successorOf(state, id)
  const name = by === undefined ? undefined : (factsOf(state, by)?.name ?? by)
  const what = name === undefined ? 'was removed from the cluster' : `was replaced by ${name}`
  return `This node ${what}, for ever. It serves nothing, and its data directory is left as it is; to use the machine again, start it with an empty one. Keep this one: it may hold writes that the cluster lacks. "rotunda backup --data DIR OUT" reads them, and "rotunda restore OUT" merges them into the cluster.`
}

export const MOVING = 'Partitions are still moving because of an earlier change.'

/**
 * Who is meant by a name. Names are unique, but a cluster may fall into sides that do not hear each other, and each let somebody in under the same one: another machine, or the same
 * one, which lost its disk in between. When the sides meet there are two members of one name, until one of them is given up (replacement.ts) or goes.
 */

/** Present members with this name or id; of several the likely ones, if any is. Where there are still several, people have to say which one. */
export function findMembers(
  state: ClusterState,
  nameOrId: string,
  isLikely: (id: string) => boolean,
): readonly MemberFacts[] {
  const meant = presentMembers(state).filter(({ id, name }) => id === nameOrId || name === nameOrId)
  const likely = meant.length > 1 ? meant.filter(({ id }) => isLikely(id)) : meant
  return likely.length > 0 ? likely : meant
}

export function ambiguousNameText(name: string, members: readonly MemberFacts[]): string {
  return `${members.length} members are named ${name}: say which one by its id, ${members.map(({ id }) => id).join(' or ')}.`
}

/** The member whose name a newcomer has: itself, as it was let in just now; one that is there; or one that it may have been before it lost its disk. */
export function memberWithSameName(
  { name, incarnation }: JoinRequest,
  present: readonly MemberFacts[],
  isThere: (id: string) => boolean,
): MemberFacts | undefined {
  const bearers = present.filter((member) => member.name === name)
  return (
    bearers.find((member) => member.incarnation === incarnation) ??
    bearers.find(({ id }) => isThere(id)) ??
    bearers[0]
  )
}
