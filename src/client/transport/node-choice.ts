/**
 * The choice of a node, for both transports. Each step narrows the one before it:
 *
 *   the client's zones → their healthy nodes → the key's owners, or else the nodes of the key's zone → the nearest of them
 *
 * A transport adds only what it alone knows: which nodes can take a request now, who owns the key, and whose turn it is.
 */
import type { Platform } from '../platform.js'
import { HomeZone, inZoneOf, inZoneOfKey, type Placed } from './home-zone.js'
import { type Judged, NodeHealth } from './node-health.js'
import type { TargetQuery } from './target.js'

/** `zone`: the nodes of the client's zones. `healthy`: those to use, from other zones if these have no healthy one. */
export interface Home<Node> {
  readonly zone: readonly Node[]
  readonly healthy: readonly Node[]
}

export class NodeChoice<Node extends Judged & Placed> {
  readonly health: NodeHealth
  readonly zones: HomeZone
  readonly #platform: Platform

  constructor(platform: Platform, zone: string | undefined) {
    this.#platform = platform
    this.health = new NodeHealth(platform)
    this.zones = new HomeZone(zone)
  }

  /** Also sends the health probes that are due. `up`: those of `all` that are not known to be down. */
  homeOf({ fields }: TargetQuery, all: readonly Node[], up = all): Home<Node> {
    this.health.probe(all, this.#platform.monotonicMs())
    const isLocal = this.zones.isLocal(fields)
    return this.home(all, isLocal, isLocal && fields.op !== 'watch', up)
  }

  /** A call that `staysHome` could miss its own writes in another zone. */
  home(all: readonly Node[], isLocal: boolean, staysHome = isLocal, up = all): Home<Node> {
    const zone = this.zones.among(up.length > 0 ? up : all, isLocal)
    return { zone, healthy: this.health.withoutSick(zone, all, staysHome) }
  }

  /** The fast owners in the first owner's zone. If that zone has only one owner, and it is slow, the next zone is used. */
  amongOwners({ isWrite }: TargetQuery, owners: readonly Node[]): readonly Node[] {
    const first = inZoneOf(owners)
    return inZoneOf(this.health.nearest(first.length > 1 ? first : owners, isWrite))
  }

  /** For a key whose owners are unknown or out of reach. It keeps its zone among `zone` while that has a usable node. */
  amongOthers({ fields, isWrite }: TargetQuery, usable: readonly Node[], zone = usable): readonly Node[] {
    const kept = inZoneOfKey(zone, fields).filter((node) => usable.includes(node))
    const ofKey = kept.length > 0 ? kept : inZoneOfKey(usable, fields)
    // Watches of the same keys share their work on one node, so all clients must choose alike.
    return fields.op === 'watch' ? ofKey : this.health.nearest(ofKey, isWrite)
  }
}
