/** Where the copies of a write with `w=zones` are. */
import type { RingView } from '../../../src/node/cluster-view.js'
import { fallbackKey } from '../fallback-reader.js'
import type { SimHost } from '../host.js'
import type { World } from '../world.js'

export const SITES = 'sites~'

export function isOfSites(engineKey: string): boolean {
  return engineKey.includes(SITES)
}

/** The zone that a host starts in: n1 in a, n2 in b and so on in turn, and a process in that of its member. */
export function siteOf(name: string, sites: number): string {
  return sites === 0 ? '' : 'abc'[(Number.parseInt(name.slice(1), 10) - 1) % sites]!
}

/** The zones whose disks have the key, in a row or a hint. It must have been written only once. */
export function zonesHolding(world: World, rowKey: Uint8Array): Set<string> {
  const name = Buffer.from(rowKey).toString('latin1')
  const holds = (host: SimHost) =>
    [`d${name}`, fallbackKey(name)].some((key) => world.durable(host, key) !== undefined)
  return new Set(world.allHosts.filter(holds).map((host) => siteOf(host.name, world.config.sites)))
}

/** The zone of each owner of the key. */
export function ownerZones(
  { owners, members, partitions }: RingView,
  rowKey: Uint8Array,
  sites: number,
): string[] {
  const list = owners[Math.floor(((rowKey[0]! * 256 + rowKey[1]!) * partitions) / 65_536)] ?? []
  return list.map((at) => siteOf(members[at]!.name, sites))
}
