/** What the adopted membership state means for atomic keys, computed once for each state. */
import { type Electorate, electorateOf } from '../../../protocol/atomic/electorate.js'
import { floorOf } from '../../../protocol/atomic/floor.js'
import type { Placement } from '../../../protocol/effects.js'
import type { Membership } from '../../../protocol/membership/membership.js'
import { type ClusterState, factsOf, type MemberFacts } from '../../../protocol/membership/state.js'

interface Known {
  readonly state: ClusterState
  readonly floor: number
  readonly ownFacts: MemberFacts | undefined
  readonly byPlacement: Map<Placement, Electorate>
}

export class Electorates {
  readonly #membership: Membership
  #known: Known | undefined

  constructor(membership: Membership) {
    this.#membership = membership
  }

  of(rowKey: Uint8Array): Electorate {
    const { state, byPlacement } = this.#current
    const placement = this.#membership.ring.placementOf(rowKey)
    let electorate = byPlacement.get(placement)
    if (electorate === undefined) {
      electorate = electorateOf(state, placement)
      byPlacement.set(placement, electorate)
    }
    return electorate
  }

  get floor(): number {
    return this.#current.floor
  }

  /** True once a peer has confirmed this node, and its present boot and revision are in the digests. */
  get namesThisStart(): boolean {
    const { confirmed, own } = this.#membership
    const { ownFacts } = this.#current
    return confirmed && ownFacts?.boot === own.boot && ownFacts.revision === own.revision
  }

  get #current(): Known {
    const { state, self } = this.#membership
    if (this.#known?.state !== state)
      this.#known = { state, floor: floorOf(state), ownFacts: factsOf(state, self), byPlacement: new Map() }
    return this.#known
  }
}
