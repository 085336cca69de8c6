/** Where the copies of a write with `w=zones` are. */

import type { RingView } from '../../../src/node/cluster-view.js'
import type { World } from '../world.js'
import { ownersIn } from './copies.js'

export const SITES = 'sites~'

export function isOfSites(engineKey: string): boolean {
  return engineKey.includes(SITES)
}

/** The zone that a host starts in: n1 in a, n2 in b and so on in turn, and a process in that of its member. */
export function siteOf(name: string, sites: number): string {
  return sites === 0 ? '' : 'abc'[(Number.parseInt(name.slice(1), 10) - 1) % sites]!
}

/** The zones that count for the key, by a row or a hint. It must have been written only once, after `sinceMs`. */
export function zonesHolding({ copies, config }: World, rowKey: Uint8Array, sinceMs: number): string[] {
  return copies
    .credits(engineKeyOfRow(rowKey), sinceMs)
    .filter(({ rows, hinted }) => rows.length + hinted.length > 0)
    .map(({ node }) => siteOf(node, config.sites))
}

/** The zone of each owner of the key. */
export function ownerZones(ring: RingView, rowKey: Uint8Array, sites: number): string[] {
  return ownersIn(ring, engineKeyOfRow(rowKey)).map(({ name }) => siteOf(name, sites))
}

function engineKeyOfRow(rowKey: Uint8Array): string {
  return `d${Buffer.from(rowKey).toString('latin1')}`
}
