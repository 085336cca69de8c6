/**
 * Keeps a client's calls in one zone, so that they are quick and `local` reads see its `local` writes. That is the zone
 * that it was given, or else the first that answered, until another proves much nearer.
 */

export interface Placed {
  /** Undefined if the node has not said, as in a cluster of one zone. */
  readonly zone: string | undefined
  /** Its quickest answer. Infinity until that is known. */
  readonly roundTripMs: number
}

/** A zone is much nearer if it is so both by this factor and by this time. */
const NEARER_TIMES = 2
const NEARER_MS = 5

export class HomeZone {
  readonly given: string | undefined
  #zone: string | undefined

  constructor(given: string | undefined) {
    this.given = given
  }

  /** The nodes at home, and those whose zone is unknown. Never empty unless `nodes` is. */
  among<Node extends Placed>(nodes: readonly Node[]): readonly Node[] {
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
    return nodes.filter(({ zone = home }) => zone === home)
  }
}
