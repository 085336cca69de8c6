/** The zones of hosts, and where the copies of a write with `w=zones` are. */

import type { SimHost } from '../host.js'
import type { World } from '../world.js'
import { nodeIdOn, ownersIn, ringOn } from './copies.js'

export const SITES = 'sites~'

export function isOfSites(engineKey: string): boolean {
  return engineKey.includes(SITES)
}

/** The zone that a host starts in: n1 in a, n2 in b and so on in turn, and a process in that of its member. */
export function siteOf(name: string, sites: number): string {
  return sites === 0 ? '' : 'abc'[(Number.parseInt(name.slice(1), 10) - 1) % sites]!
}

/** The zone that a host counts for. It is not its site after a change of its zone, or in a place that was reserved. */
export function zoneOf({ hasOtherZones, config }: World, host: SimHost): string {
  const recorded = hasOtherZones ? ringOn(host)?.zones.of(nodeIdOn(host) ?? '') : undefined
  return recorded || siteOf(host.name, config.sites)
}

/** The same text for as long as owners and zones stay as they are. Undefined during a move, or while members disagree. */
export function layoutOf({ copies }: World): string | undefined {
  const layouts = copies
    .rings()
    .map(({ moving, table, members, zones }) =>
      moving.size > 0 ? undefined : `${table.level} ${table.name} ${members.map((id) => zones.of(id))}`,
    )
  return new Set(layouts).size === 1 ? layouts[0] : undefined
}

/** True if changes of zones have put all members into one. `w=zones` is then a normal quorum. */
export function isOneZone({ hasOtherZones, copies }: World): boolean {
  if (!hasOtherZones) return false
  return new Set(copies.rings().flatMap(({ members, zones }) => members.map((id) => zones.of(id)))).size === 1
}

/** The zones that count for the key, by a row or a hint. It must have been written only once, after `sinceMs`. */
export function zonesHolding(world: World, engineKey: string, sinceMs: number): string[] {
  return world.copies
    .credits(engineKey, sinceMs)
    .flatMap(({ rows, hinted }, at) =>
      rows.length + hinted.length > 0 ? zoneOf(world, world.allHosts[at]!) : [],
    )
}

/** The hosts of the key's owners, by the ring of the asked host. */
export function ownersOf({ allHosts }: World, { node }: SimHost, engineKey: string): SimHost[] {
  return ownersIn(node?.ring(), engineKey).flatMap(
    ({ name }) => allHosts.find((host) => host.name === name) ?? [],
  )
}
