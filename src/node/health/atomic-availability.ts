/**
 * Tells the doctor and the metrics which atomic keys this node cannot serve, and why. The membership state has all
 * reasons but one: a member with durability `os` never votes, and says so once on each connection.
 */

import type { AtomicBlocker, AtomicKeysJson } from '../../common/status/cluster-json.js'
import type { Clock } from '../../ports/clock.js'
import { unservedPartitions } from '../../protocol/atomic/availability.js'
import { floorOf, usesAtomicKeys } from '../../protocol/atomic/floor.js'
import type { Membership } from '../../protocol/membership/membership.js'
import { factsOf, isAwaited, presentMembers } from '../../protocol/membership/state.js'
import { speaksOf } from '../../protocol/membership/versions.js'
import type { Message } from '../../wire/messages.js'
import { WIRE_OF } from '../../wire/versions.js'
import { PeerReports } from '../peer-reports.js'
import type { MessageHandlers, Service } from '../service.js'
import type { Durability } from '../storage/index.js'

/** Before their first use, atomic keys matter only while clients ask for them. */
const ASKED_MS = 60_000

interface AtomicAvailabilityDeps {
  readonly clock: Pick<Clock, 'monotonicMs'>
  readonly membership: Pick<Membership, 'self' | 'state' | 'ring'>
  readonly peers: { readonly ids: readonly string[]; isUp(id: string): boolean }
  readonly durability: Durability
  wireWith(peer: string): number
  send(to: string, message: Message): void
}

export class AtomicAvailability implements Service {
  readonly handlers: MessageHandlers = { neverVotes: (from) => void this.#unsynced.add(from) }
  /** Most peers send no such report, so none is told twice. One that has dropped it only gives a vaguer reason. */
  readonly peerReports = new PeerReports<Message>((to, message) => this.#deps.send(to, message))
  readonly #deps: AtomicAvailabilityDeps
  /** Members with durability `os`. */
  readonly #unsynced = new Set<string>()
  #askedAtMs = Number.NEGATIVE_INFINITY

  constructor(deps: AtomicAvailabilityDeps) {
    this.#deps = deps
    if (deps.durability === 'os') this.#unsynced.add(deps.membership.self)
  }

  /** A request was refused because a member runs an older build. */
  refused(): void {
    this.#askedAtMs = this.#deps.clock.monotonicMs()
  }

  /** The peer may have restarted with another durability. */
  peerUp(peer: string): void {
    this.#unsynced.delete(peer)
  }

  tick(): void {
    const { durability, membership, peers, wireWith } = this.#deps
    if (durability !== 'os' || !usesAtomicKeys(membership.state)) return
    for (const peer of peers.ids)
      if (wireWith(peer) >= WIRE_OF.atomicKeys) this.peerReports.tell(peer, { type: 'neverVotes', id: 0 })
  }

  /** Undefined in a cluster that does not use atomic keys. */
  get report(): AtomicKeysJson | undefined {
    const { clock, membership } = this.#deps
    const { state, ring } = membership
    if (!usesAtomicKeys(state) && clock.monotonicMs() - this.#askedAtMs > ASKED_MS) return undefined
    const report = (
      unserved: number,
      ids: Iterable<string>,
      reasonOf: (id: string) => AtomicBlocker['reason'],
    ) => {
      const blockers = [...ids].map((id) => ({ name: factsOf(state, id)?.name ?? id, reason: reasonOf(id) }))
      return { floor: floorOf(state), unserved, of: ring.partitions, blockers }
    }
    const present = presentMembers(state)
    const older = present.filter(
      (facts) => !isAwaited(facts) && speaksOf(facts).wire.max < WIRE_OF.atomicKeys,
    )
    if (older.length > 0)
      return report(
        ring.partitions,
        older.map(({ id }) => id),
        () => 'older',
      )
    const reasons = new Map(present.map(({ id, incomplete }) => [id, this.#reasonOf(id, incomplete)]))
    const { partitions, missing } = unservedPartitions(ring, (id) => reasons.has(id) && !reasons.get(id))
    const unsynced = [...this.#unsynced].filter((id) => reasons.get(id) === 'os')
    return report(partitions, new Set([...missing, ...unsynced]), (id) => reasons.get(id) ?? 'removed')
  }

  #reasonOf(id: string, incomplete: boolean): AtomicBlocker['reason'] | undefined {
    const { membership, peers } = this.#deps
    if (id !== membership.self && !peers.isUp(id)) return 'away'
    if (this.#unsynced.has(id)) return 'os'
    return incomplete ? 'refilling' : undefined
  }
}
