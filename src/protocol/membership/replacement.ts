/**
 * Replacing a dead member, and finding members by name.
 *
 * The new host gets its own identity and the dead member's partitions. The old identity never counts again. Either the
 * new host asks for the place when it joins, or an operator reserves the place for its name beforehand.
 *
 * Names are normally unique. But both sides of a network partition may admit the same name: two hosts, or one that
 * lost its disk in between. Two members then share the name until one leaves or is dropped (`staleReservation`).
 */
import { normalizeAddress, primaryAddress } from '../../common/network/core-address.js'
import type { JoinRequest, ReplacedMember } from '../../wire/messages.js'
import type { Membership } from './membership.js'
import type { Ring } from './ring.js'
import {
  type Act,
  type ClusterState,
  departed,
  factsOf,
  isArrival,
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

/** Why a member cannot be replaced, for now (`later`) or at all. */
interface ReplaceRefusal {
  readonly verdict: 'refused' | 'later'
  readonly reason: string
}

/** The member to replace, or why it cannot be. `isUp`: whether this node reaches a process. */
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
  if (ring.table.cores.of(old.id).some((core) => core === self || isUp(core))) return refused(alive(old.name))
  if (departed(state).has(old.id))
    return refused(`${nameOrId} is leaving, and others own what it owned: remove it if it is dead.`)
  if (ring.moving.size > 0 && !holdsMovingPartition(ring, old.id)) return { verdict: 'later', reason: MOVING }
  return old
}

/** A move may be waiting for such a member, so it must be replaceable during the move. */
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

/** True if `member` already holds the requested place: the request is a retry, or the place was reserved for it. */
export function isInPlace(state: ClusterState, member: MemberFacts, { of }: ReplacedMember): boolean {
  return state.changes.some((change) => {
    if (change.member !== member.id || change.replaced === undefined) return false
    return change.replaced === of || factsOf(state, change.replaced)?.name === of
  })
}

/**
 * True if an empty directory may take the place of the member with its name: on that member's host, or if an operator
 * has asked for it. Any other may be a machine that was replaced, or a clone that retries until the member reboots.
 */
export function mayTakePlace(state: ClusterState, member: MemberFacts, request: JoinRequest): boolean {
  if (isAwaited(member) || request.place?.of === member.name) return true
  // A worker also follows its member's first process.
  const known = [member, factsOf(state, hostOf(state, member.id)) ?? member]
  return known.some(({ peerAddress }) => machineOf(peerAddress) === machineOf(request.peerAddress))
}

/** The port does not count, since a node may get another one with each start. */
function machineOf(peerAddress: string): string {
  return normalizeAddress(primaryAddress(peerAddress)).replace(/:\d+$/, '')
}

/** The state after `newcomer` has replaced `old`. */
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

/** The facts of a reserved place, whose node has not joined yet. */
export function placeholderFacts(id: string, name: string): MemberFacts {
  const none = '0'.repeat(16)
  const nowhere = { address: '', peerAddress: '' }
  return { id, name, ...nowhere, boot: 0, revision: 0, incarnation: none, session: none, incomplete: false }
}

/**
 * Finds a place reserved for this host although it has joined under another id. Names are unique, so the place would
 * stay empty. This happens in three ways:
 *
 * - A sponsor that did not know of the reservation admitted the host as a new member.
 * - The host was given the place, the answer was lost, and it asked another sponsor during the same boot.
 * - The host lost its disk and asked a sponsor that did not know of its first join. The earlier member then has this
 *   node's address.
 *
 * The last member that owns partitions is never returned, because the cluster would end with it. Nor is a place that
 * waits while this node leaves: it is for the next process of this name, and its member would reserve it again.
 */
export function staleReservation(state: ClusterState, self: string): MemberFacts | undefined {
  const own = factsOf(state, self)
  const isSame = (one: MemberFacts) =>
    isAwaited(one) || one.session === own?.session || one.peerAddress === own?.peerAddress
  const others = state.facts.filter((one) => one.id !== self && one.name === own?.name && isSame(one))
  if (others.length === 0) return undefined
  const present = presentMembers(state)
  if (!present.some(({ id }) => id === self)) return undefined
  const { members, gone } = tableOf(state.birth, state.changes)
  const isStale = (one: MemberFacts) => present.includes(one) && !(isAwaited(one) && gone.includes(self))
  return others.find((one) => isStale(one) && members.some((id) => id !== one.id))
}

/**
 * True if this member's join is void: its sponsor had been removed, and did not know it yet. The others count the node
 * as a member all the same, but placement gives it nothing.
 */
export function isJoinVoid(state: ClusterState, self: string): boolean {
  const { hosts, gone } = tableOf(state.birth, state.changes)
  if (hosts.includes(self) || gone.includes(self)) return false
  return state.changes.some((change) => isArrival(change) && change.member === self)
}

/** The exit message of a node that was removed or replaced. */
export function removalMessage(state: ClusterState, id: string): string {
  const by = successorOf(state, id)
  const name = by === undefined ? undefined : (factsOf(state, by)?.name ?? by)
  const what = name === undefined ? 'was removed from the cluster' : `was replaced by ${name}`
  return `This node ${what}, permanently. It serves nothing, and its data directory is left as it is; to use the machine again, run "rotunda join" on it, or start it with an empty one. Keep this one: it may hold writes that the cluster lacks. "rotunda backup --data DIR OUT" reads them, and "rotunda restore OUT" merges them into the cluster.`
}

export const MOVING = 'Partitions are still moving because of an earlier change.'

/** The present members with this name or id, preferring the likely ones. If several remain, the operator must pick. */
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

/**
 * The member with a joining node's name. It prefers the node itself if just admitted, then a live member, then one
 * that the node may have been before it lost its disk.
 */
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
