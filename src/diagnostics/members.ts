/**
 * Groups and names members. The API lists a multi-core member as one process per core (n1, n1/2, n1/3), but users mean
 * all of them by n1.
 */

import { hostName, isCoreName } from '../common/core-names.js'
import type { MemberJson, RingJson } from '../common/status/cluster-json.js'
import { zoneCopies, zoneCopiesText } from '../common/status/zone-copies.js'

/** The member is the node whose view this is, or answers it. */
export function isUp({ liveness }: Pick<MemberJson, 'liveness'>): boolean {
  return liveness === 'self' || liveness === 'up'
}

/** It is still a member, and does not answer. */
export function isAway(member: MemberJson): boolean {
  return member.status !== 'removed' && !isUp(member)
}

/** Those that were not removed, sorted by name. */
export function currentMembers<Member extends MemberJson>(members: readonly Member[]): Member[] {
  return members
    .filter(({ status }) => status !== 'removed')
    .sort((one, other) => (one.name < other.name ? -1 : 1))
}

export function urlOf({ tls, address }: MemberJson): string {
  return `${tls ? 'https' : 'http'}://${address}`
}

interface Process {
  readonly id: string
  readonly name: string
  readonly status: string
}

/** One group per member, sorted by name, with the primary process first. Removed workers are left out. */
export function processesByHost<P extends Process>(processes: readonly P[]): (readonly [P, ...P[]])[] {
  const further = processes.filter(({ name, status }) => isCoreName(name) && status !== 'removed')
  return processes
    .filter(({ name }) => !isCoreName(name))
    .sort((one, other) => (one.name < other.name ? -1 : 1))
    .map((host) => {
      const own = further.filter(({ name }) => hostName(name) === host.name)
      return host.status === 'removed' ? [host] : [host, ...own]
    })
}

interface Addressed {
  readonly name: string
  readonly address: string
  readonly status: string
}

/** Addresses that several members advertise. A client that uses one may reach the wrong member. */
export function sharedAddresses(
  members: readonly Addressed[],
): readonly { readonly address: string; readonly names: readonly string[] }[] {
  const byAddress = new Map<string, string[]>()
  for (const { name, address, status } of members)
    if (status !== 'removed' && address !== '')
      byAddress.set(address, [...(byAddress.get(address) ?? []), name].sort())
  return [...byAddress]
    .filter(([, names]) => names.length > 1)
    .map(([address, names]) => ({ address, names }))
}

/** "n1 (unreachable)": a member that background work waits for. The API calls that reason `away`. */
export function withReason({ name, reason }: { readonly name: string; readonly reason: string }): string {
  return `${name} (${reason === 'away' ? 'unreachable' : reason})`
}

export function partitionsOwned({ members, partitions }: RingJson): Map<string, number> {
  const counts = members.map(() => 0)
  for (const owners of partitions) for (const index of owners) counts[index]!++
  return new Map(members.map(({ id }, index) => [id, counts[index]!]))
}

/** A sentence on the copies in each zone. False with a single zone. */
export function copiesByZone(members: readonly MemberJson[], ring: RingJson): string | false {
  const zoneOf = new Map(members.map(({ id, zone }) => [id, zone]))
  const zones = ring.members.map(({ id }) => zoneOf.get(id) ?? '')
  const copies = zoneCopies(ring.partitions.map((owners) => owners.map((index) => zones[index]!)))
  return copies.length > 1 && `Copies of each key: ${zoneCopiesText(copies)}`
}
