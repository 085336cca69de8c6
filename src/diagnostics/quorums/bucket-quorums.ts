/**
 * Tells which buckets could not be served by some of the members. A majority of owners is not enough for a bucket that
 * asks for more, or for certain zones. The rules are those of src/protocol/coordinator/quorum.ts.
 */

import { hostName } from '../../common/core-names.js'
import type { MemberJson } from '../../common/status/cluster-json.js'
import { count } from '../amounts.js'

/**
 * By partition: the ids of the owners that reads ask, then the other lists of a moving partition. Those only have to
 * take writes.
 */
export type OwnerLists = readonly (readonly (readonly string[])[])[]

type Choice = number | string

export interface BucketQuorums {
  readonly bucket: string
  readonly properties: {
    readonly r?: Choice | undefined
    readonly w?: Choice | undefined
    readonly sloppy?: boolean | undefined
  }
}

interface Demand {
  readonly name: 'r' | 'w'
  readonly choice: Choice
  readonly sloppy: boolean
}

/** The members that go on running. */
export class Remaining {
  readonly #zoneOf: ReadonlyMap<string, string>
  readonly #up: ReadonlySet<string>
  readonly #complete: ReadonlySet<string>
  /** The number of hosts that are up, by zone. Zones without any serve no client. */
  readonly #hosts = new Map<string, number>()

  constructor(members: readonly MemberJson[], up: ReadonlySet<string>, complete: ReadonlySet<string>) {
    this.#zoneOf = new Map(members.map(({ id, zone }) => [id, zone]))
    this.#up = up
    this.#complete = complete
    for (const { id, name, zone } of members)
      if (up.has(id) && hostName(name) === name) this.#hosts.set(zone, (this.#hosts.get(zone) ?? 0) + 1)
  }

  /** One sentence for each quorum that some partitions could not meet. They must have their majorities. */
  unserved(buckets: readonly BucketQuorums[], partitions: OwnerLists): string[] {
    return [...demandsOf(buckets)].flatMap(([text, { demand, names }]) => {
      const short = partitions.filter((lists) =>
        (demand.name === 'r' ? lists.slice(0, 1) : lists).some(
          (owners, index) => !this.#serves(demand, owners, index === 0 ? this.#complete : this.#up),
        ),
      )
      if (short.length === 0) return []
      const others = names.length > 1 ? ` and ${count(names.length - 1, 'other bucket')}` : ''
      return `${short.length} of ${partitions.length} partitions cannot meet ${text} of the bucket ${JSON.stringify(names[0])}${others}`
    })
  }

  #serves({ choice, sloppy }: Demand, owners: readonly string[], counting: ReadonlySet<string>): boolean {
    const within = (zone: string) => owners.filter((id) => this.#zoneOf.get(id) === zone)
    const counted = (some: readonly string[]) => some.filter((id) => counting.has(id)).length
    /** Counts too the hosts that are no owners, as fallbacks for owners that are down. */
    const reached = (some: readonly string[], hosts: number) => {
      const up = some.filter((id) => this.#up.has(id)).length
      return counted(some) + (sloppy ? Math.max(0, Math.min(some.length, hosts) - up) : 0)
    }
    const zones = [...this.#hosts].map(([zone, hosts]) => ({ voters: within(zone), hosts }))
    if (choice === 'local')
      return zones.every(
        ({ voters, hosts }) =>
          2 * counted(voters) >= voters.length ||
          (counted(voters) > 0 && 2 * reached(voters, hosts) > voters.length),
      )
    if (choice === 'zones')
      return (
        new Set(owners.map((id) => this.#zoneOf.get(id))).size === 1 ||
        zones.filter(({ voters, hosts }) => reached(voters, hosts) > 0).length > 1
      )
    const hosts = zones.reduce((sum, zone) => sum + zone.hosts, 0)
    return (
      reached(owners, hosts) >= Math.min(choice === 'all' ? owners.length : Number(choice), owners.length)
    )
  }
}

/** The quorums that a majority may not meet, by their text, with the buckets that have them. */
function demandsOf(buckets: readonly BucketQuorums[]): Map<string, { demand: Demand; names: string[] }> {
  const demands = new Map<string, { demand: Demand; names: string[] }>()
  for (const { bucket, properties } of buckets)
    for (const name of ['r', 'w'] as const) {
      const { [name]: choice = 'quorum', sloppy = true } = properties
      if (choice === 'quorum' || choice === 'one') continue
      const text = `${name}=${choice}${sloppy ? '' : ' with sloppy=false'}`
      if (!demands.has(text)) demands.set(text, { demand: { name, choice, sloppy }, names: [] })
      demands.get(text)!.names.push(bucket)
    }
  return demands
}
