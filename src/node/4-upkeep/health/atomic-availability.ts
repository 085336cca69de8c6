/**
 * Tells the doctor and the metrics which atomic keys this node cannot serve, and why. The membership state has all
 * reasons but one: a member with durability `os` never votes, and says so once on each connection.
 */

import type { AtomicBlocker, AtomicKeysJson } from '../../../common/status/cluster-json.js'
import { unservedPartitions } from '../../../protocol/atomic/availability.js'
import { floorOf, usesAtomicKeys } from '../../../protocol/atomic/floor.js'
import type { Membership } from '../../../protocol/membership/membership.js'
import { factsOf, presentMembers } from '../../../protocol/membership/state.js'
import type { Message } from '../../../wire/messages.js'
import { PeerReports } from '../../1-base/peer-reports.js'
import type { MessageHandlers, Service } from '../../1-base/service.js'
import type { Durability } from '../../1-base/storage/index.js'

interface AtomicAvailabilityDeps {
  readonly membership: Pick<Membership, 'self' | 'state' | 'ring'>
  readonly peers: { readonly ids: readonly string[]; isUp(id: string): boolean }
  readonly durability: Durability
  send(to: string, message: Message): void
}

export class AtomicAvailability implements Service {
  readonly handlers: MessageHandlers = { neverVotes: (from) => void this.#unsynced.add(from) }
  /** Most peers send no such report, so none is told twice. One that has dropped it only gives a vaguer reason. */
  readonly peerReports = new PeerReports<Message>((to, message) => this.#deps.send(to, message))
  readonly #deps: AtomicAvailabilityDeps
  /** Members with durability `os`. */
  readonly #unsynced = new Set<string>()

  constructor(deps: AtomicAvailabilityDeps) {
    this.#deps = deps
    if (deps.durability === 'os') this.#unsynced.add(deps.membership.self)
  }

  /** The peer may have restarted with another durability. */
  peerUp(peer: string): void {
    this.#unsynced.delete(peer)
  }

  tick(): void {
    const { durability, membership, peers } = this.#deps
    if (durability !== 'os' || !usesAtomicKeys(membership.state)) return
    for (const peer of peers.ids) this.peerReports.tell(peer, { type: 'neverVotes', id: 0 })
  }

  /** Undefined in a cluster that does not use atomic keys. */
  get report(): AtomicKeysJson | undefined {
    const { state, ring } = this.#deps.membership
    if (!usesAtomicKeys(state)) return undefined
    const reasons = new Map(
      presentMembers(state).map(({ id, incomplete }) => [id, this.#reasonOf(id, incomplete)]),
    )
    const { partitions, missing } = unservedPartitions(ring, (id) => reasons.has(id) && !reasons.get(id))
    const unsynced = [...this.#unsynced].filter((id) => reasons.get(id) === 'os')
    const blockers = [...new Set([...missing, ...unsynced])].map((id) => ({
      name: factsOf(state, id)?.name ?? id,
      reason: reasons.get(id) ?? 'removed',
    }))
    return { floor: floorOf(state), unserved: partitions, of: ring.partitions, blockers }
  }

  #reasonOf(id: string, incomplete: boolean): AtomicBlocker['reason'] | undefined {
    const { membership, peers } = this.#deps
    if (id !== membership.self && !peers.isUp(id)) return 'away'
    if (this.#unsynced.has(id)) return 'os'
    return incomplete ? 'refilling' : undefined
  }
}
