/**
 * Dials the `--join` addresses while a member is missing. If addresses change during a network partition,
 * the two sides cannot find each other again (paper 4.8.2). One member that answers at a seed address reunites them.
 * The handshake refuses nodes of other clusters.
 *
 * A node that may not know its members dials them at once (protocol/life-cycle.ts). A sole member may be a snapshot
 * from before its cluster grew, so it goes on dialling until each address has answered.
 *
 * A listed address that is no member's is also probed now and then, so that a second cluster there is reported.
 */

import { isCoreName } from '../../../common/core-names.js'
import { limits } from '../../../common/limits.js'
import type { Network } from '../../../ports/network.js'
import type { Membership } from '../../../protocol/membership/membership.js'
import { isSoleMember, presentMembers } from '../../../protocol/membership/state.js'

/** Less than the time for which a split is reported. */
const PROBE_MS = 12_000

interface SeedDialerDeps {
  readonly network: Pick<Network, 'dial' | 'undial' | 'probe'>
  readonly membership: Membership
  readonly peers: { isConnected(id: string): boolean }
  readonly addresses: readonly string[]
  /** How long a member must be missing before seeds are dialled. */
  readonly afterMs: number | undefined
  lacksMembership(): boolean
}

export class SeedDialer {
  readonly #deps: SeedDialerDeps
  readonly #afterMs: number
  readonly #dialled = new Set<string>()
  /** The addresses that lead to no member: to this node, a new one or another cluster. */
  readonly #answered = new Set<string>()
  /** Undefined while all members are connected. */
  #missingSinceMs: number | undefined
  #probeAtMs: number | undefined

  constructor(deps: SeedDialerDeps) {
    this.#deps = deps
    this.#afterMs = deps.afterMs ?? limits.seedsAfterMs
  }

  get haveAllAnswered(): boolean {
    const { addresses, membership } = this.#deps
    return addresses.every((address) => address === membership.own.peerAddress || this.#answered.has(address))
  }

  answered(address: string): void {
    this.#answered.add(address)
  }

  tick(nowMs: number): void {
    const { membership, peers, addresses, lacksMembership } = this.#deps
    if (addresses.length === 0) return
    const { state, self, own } = membership
    this.#probe(nowMs)
    const others = presentMembers(state).filter(({ id }) => id !== self)
    const mayHaveGrown = !isCoreName(own.name) && isSoleMember(state, self) && !this.haveAllAnswered
    if (!lacksMembership() && !mayHaveGrown) {
      if (others.every(({ id }) => peers.isConnected(id))) return this.#undialAll()
      this.#missingSinceMs ??= nowMs
      if (nowMs - this.#missingSinceMs < this.#afterMs) return
    }
    for (const address of addresses) if (address !== own.peerAddress) this.#dial(address)
  }

  /** No node has this id or name, so whichever answers shows its Hello and gets no link. */
  #probe(nowMs: number): void {
    this.#probeAtMs ??= nowMs + PROBE_MS
    if (nowMs < this.#probeAtMs) return
    this.#probeAtMs = nowMs + PROBE_MS
    const { membership, addresses, network } = this.#deps
    const known = new Set(presentMembers(membership.state).map(({ peerAddress }) => peerAddress))
    for (const address of addresses)
      if (!known.has(address)) network.probe({ id: address, address, name: '' })
  }

  #dial(address: string): void {
    if (this.#dialled.has(address)) return
    this.#dialled.add(address)
    this.#deps.network.dial(address)
  }

  #undialAll(): void {
    this.#missingSinceMs = undefined
    for (const address of this.#dialled) this.#deps.network.undial(address)
    this.#dialled.clear()
  }
}
