/** What a client needs to place keys by itself and to go around nodes that are away. */
import type { Database } from '../../node/requests.js'
import { featuresOf } from '../expiry.js'

export interface Topology {
  readonly clusterId: string
  /** The id of the member that answers. */
  readonly self: string
  readonly n: number
  readonly q: number
  readonly ringDigest: string
  readonly features: readonly string[]
  readonly members: readonly {
    readonly id: string
    readonly name: string
    readonly address: string
    readonly tls: boolean
    readonly zone: string
    readonly status: string
    readonly liveness: string
  }[]
  /** For each partition the indices into `members` of its owners, in order. */
  readonly partitions: readonly (readonly number[])[]
}

export function topologyOf(database: Database): Topology {
  const { clusterId, self, members, versions } = database.cluster()
  const ring = database.ring()
  const known = new Map(members.map((member) => [member.id, member]))
  return {
    clusterId,
    self,
    n: ring.n,
    q: ring.partitions,
    ringDigest: ring.ringDigest,
    features: featuresOf({ versions }),
    members: ring.members.map(({ id, name, address, tls }) => {
      const { zone = '', status = 'member', liveness = 'down' } = known.get(id) ?? {}
      return { id, name, address, tls, zone, status, liveness }
    }),
    partitions: ring.owners,
  }
}

/** Changes when a client would want to hear of it; costs no look at the partitions. */
export function topologySign(database: Database): string {
  const { ringDigest, members, versions } = database.cluster()
  const seen = members.map(
    ({ id, address, tls, status, liveness }) => `${id} ${address} ${tls} ${status} ${liveness}`,
  )
  return `${ringDigest} ${versions.wire}\n${seen.join('\n')}`
}
