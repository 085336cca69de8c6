/**
 * What an owner has promised to the coordinators of exact updates (ballots.ts): that it counts no lower ballot of the key.
 *
 * Promises are only in memory, so an update needs no sync of its own. A node that may lack some takes the ceiling for its
 * *floor*, and counts nothing below that. It may lack them after a start, after a refill, and when it has gained partitions.
 * In each case it has the state of the nodes that its rows came from, and with it their ceiling.
 */
import type { Membership } from '../membership/membership.js'
import { sameDigest } from '../membership/ring.js'
import type { ClusterState } from '../membership/state.js'
import { type Ballot, ballotAbove, ballotActorOf, ceilingOf, withCeilingAbove } from './ballots.js'

/** Keys share this many promises, by their hash. Two that meet in one only cost each other a round. */
const SLOTS = 2 ** 17

type Known = Pick<Membership, 'state' | 'latest' | 'ring' | 'own' | 'confirmed'>

export class Promises {
  readonly #membership: Known
  readonly #offer: (state: ClusterState) => void
  readonly #slots = new Map<number, number>()
  #floor: number
  /** Of all keys. A ballot above it is seldom refused. */
  #highest: number
  #state: ClusterState
  #ring: Known['ring']
  #revision: number
  #ceiling: number
  #actor: Uint8Array | undefined

  /** `offer` saves and gossips a state. */
  constructor(membership: Known, offer: (state: ClusterState) => void) {
    this.#membership = membership
    this.#offer = offer
    this.#state = membership.state
    this.#ring = membership.ring
    this.#revision = membership.own.revision
    this.#ceiling = this.#floor = this.#highest = ceilingOf(membership.state)
  }

  /** False while this node may have lost promises, and not yet heard the ceiling that they were under. */
  get mayVote(): boolean {
    return this.#membership.confirmed && !this.#membership.own.incomplete
  }

  /** Call it when a state was adopted. */
  follow(): void {
    const { state, ring, own } = this.#membership
    if (state === this.#state && own.revision === this.#revision) return
    const mayLack = own.revision !== this.#revision || !sameDigest(ring.digest, this.#ring.digest)
    this.#state = state
    this.#ring = ring
    this.#revision = own.revision
    this.#ceiling = ceilingOf(state)
    this.#actor = undefined
    if (mayLack) this.#floor = ceilingOf(this.#membership.latest)
    this.#note(this.#floor)
  }

  /** Promises the ballot, or returns the argument of `Ballot.outbidBy`. Call it only if this node `mayVote`. */
  promise(rowKey: Uint8Array, ballot: number): number | undefined {
    this.follow()
    this.#note(ballot)
    const slot = slotOf(rowKey)
    const promised = Math.max(this.#floor, this.#slots.get(slot) ?? 0)
    if (ballot < promised) return promised
    if (ballot >= this.#ceiling) {
      const { latest } = this.#membership
      const raised = withCeilingAbove(latest, ballot)
      if (raised !== latest) this.#offer(raised)
      return 0
    }
    this.#slots.set(slot, ballot)
    return undefined
  }

  /** The ballot for a round that this node coordinates. `place` is its own among the key's owners. */
  begin(rowKey: Uint8Array, place: number, outbid: () => void): Ballot {
    this.follow()
    this.#actor ??= ballotActorOf(this.#state)
    const counter = ballotAbove(this.#highest, place)
    const outbidBy = (promised: number): void => {
      this.#note(promised)
      outbid()
    }
    const isHeld = (): boolean => {
      const promised = this.mayVote ? this.promise(rowKey, counter) : 0
      if (promised !== undefined) outbidBy(promised)
      return promised === undefined
    }
    return { dot: { actor: this.#actor, counter }, isHeld, outbidBy }
  }

  #note(ballot: number): void {
    if (ballot > this.#highest) this.#highest = ballot
  }
}

/** FNV-1a. The hash at the start of a row key would be the same for all keys of a group. */
function slotOf(rowKey: Uint8Array): number {
  let hash = 0x811c9dc5
  for (const byte of rowKey) hash = Math.imul(hash ^ byte, 0x01000193)
  return (hash ^ (hash >>> 17)) & (SLOTS - 1)
}
