/** The API lists a multi-core member once for each process. This groups the processes and their partitions by host. */

import { hostName } from '../common/core-names.js'
import type { ClusterJson, MemberJson, RingJson } from '../common/status/cluster-json.js'
import { refillOf } from '../diagnostics/jobs/refill.js'
import { isUp, processesByHost } from '../diagnostics/members.js'

/** Its `refill` is that of all its processes together. */
export interface Host extends MemberJson {
  /** One of the host's other processes that is down or not ready, even if the first is healthy. */
  readonly unhealthyProcess?: MemberJson | undefined
}

export interface HostView {
  readonly cluster: Omit<ClusterJson, 'members'> & { readonly members: readonly Host[] }
  readonly ring: RingJson
}

export function groupByHost(cluster: ClusterJson, ring: RingJson): HostView {
  const hosts = processesByHost(cluster.members)
  if (hosts.length === cluster.members.length) return { cluster, ring }
  const firstOf = new Map(hosts.flatMap((all) => all.map(({ id }) => [id, all[0].id] as const)))
  const idOf = (id: string) => firstOf.get(id) ?? id
  const owners = ring.members.map((owner) => ({ ...owner, id: idOf(owner.id), name: hostName(owner.name) }))
  const members = owners.filter(({ id }, at) => owners.findIndex((owner) => owner.id === id) === at)
  const indices = owners.map(({ id }) => members.findIndex((member) => member.id === id))
  return {
    cluster: {
      ...cluster,
      self: idOf(cluster.self),
      members: hosts.map(asHost),
    },
    ring: {
      ...ring,
      members,
      partitions: ring.partitions.map((partition) => partition.map((index) => indices[index]!)),
    },
  }
}

function asHost(processes: readonly [MemberJson, ...MemberJson[]]): Host {
  const [{ refill: _, ...first }, ...further] = processes
  const refill = refillOf(processes)
  return { ...first, ...(refill && { refill }), unhealthyProcess: further.find(isUnhealthy) }
}

function isUnhealthy(member: MemberJson): boolean {
  return !isUp(member) || member.incomplete || member.status !== 'member'
}
