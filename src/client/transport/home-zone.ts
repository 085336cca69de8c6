/**
 * Chooses the zones of a client's calls. Its home is the zone that it was given, or else the first that answered, until
 * another proves much nearer. `local` calls stay there, so that its reads see its writes. Without a given zone, other
 * calls also use the zones that are equally near.
 *
 * `local` may also be a property of a bucket, which a client does not know. So the calls of one key begin in one zone.
 */

import { md5Top32 } from '../../common/encoding/md5.js'
import { bytesOf } from '../codecs.js'
import type { Fields } from './target.js'

export interface Placed {
  /** Undefined if the node has not said, as in a cluster of one zone. */
  readonly zone: string | undefined
  /** The time of its quickest answer. Infinity until that is known. */
  readonly roundTripMs: number
}

/** A zone is much nearer if it is so both by this factor and by this time. Within this time, zones are equally near. */
const NEARER_TIMES = 2
const NEARER_MS = 5
/** Distance is measured by several pings, because the first may be slow for other reasons. */
export const DISTANCE_PINGS = 3
/** Once this many buckets have asked for `local`, all are treated as if they had. */
const MAX_LOCAL_BUCKETS = 1_024

export class HomeZone {
  readonly given: string | undefined
  #zone: string | undefined
  readonly #localBuckets = new Set<string>()

  constructor(given: string | undefined) {
    this.given = given
  }

  get hasLocalCalls(): boolean {
    return this.#localBuckets.size > 0
  }

  /** True if this call or an earlier one of its bucket asks for `local`. The rest may have that from the bucket. */
  isLocal({ bucket, r, w }: Fields): boolean {
    const buckets = this.#localBuckets
    if (buckets.size === MAX_LOCAL_BUCKETS) return true
    if (r === 'local' || w === 'local') buckets.add(`${bucket}`)
    return buckets.has(`${bucket}`)
  }

  /** The nodes that a call may use, and those whose zone is unknown. Never empty unless `nodes` is. */
  among<Node extends Placed>(nodes: readonly Node[], isLocal: boolean): readonly Node[] {
    let nearest: Node | undefined
    let homeMs: number | undefined
    let hasGiven = false
    for (const node of nodes) {
      const { zone, roundTripMs } = node
      if (zone === undefined) continue
      hasGiven ||= zone === this.given
      if (nearest === undefined || roundTripMs < nearest.roundTripMs) nearest = node
      if (zone === this.#zone) homeMs = Math.min(homeMs ?? roundTripMs, roundTripMs)
    }
    if (nearest === undefined) return nodes
    const farMs = Math.max(NEARER_TIMES * nearest.roundTripMs, nearest.roundTripMs + NEARER_MS)
    if (homeMs === undefined || (homeMs > farMs && Number.isFinite(homeMs))) this.#zone = nearest.zone
    const home = hasGiven ? this.given : this.#zone
    const zones = [home]
    const nearMs = nearest.roundTripMs + NEARER_MS
    if (!isLocal && !hasGiven)
      for (const { zone, roundTripMs } of nodes) if (roundTripMs < nearMs) zones.push(zone)
    return nodes.filter(({ zone = home }) => zones.includes(zone))
  }
}

/** The nodes in the zone of `leader`, and those whose zone is unknown. */
export function inZoneOf<Node extends Placed>(nodes: readonly Node[], leader = nodes[0]): readonly Node[] {
  const wanted = leader?.zone
  return wanted === undefined ? nodes : nodes.filter(({ zone = wanted }) => zone === wanted)
}

/** For a key whose owners are unknown or out of reach: the nodes of a zone that follows from its hash. */
export function inZoneOfKey<Node extends Placed>(nodes: readonly Node[], { key }: Fields): readonly Node[] {
  const placed = nodes.filter(({ zone }) => zone !== undefined)
  if (key === undefined || placed.length < 2) return nodes
  const hash = md5Top32(bytesOf(key))
  return inZoneOf(nodes, placed[hash % placed.length])
}
