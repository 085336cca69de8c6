/**
 * Dials the `--join` addresses while a member is missing. If addresses change during a network partition,
 * the two sides cannot find each other again (paper 4.8.2). One member that answers at a seed address reunites them.
 * The handshake refuses nodes of other clusters.
 */

import { limits } from '../../common/limits.js'
import type { Network } from '../../ports/network.js'
import type { Membership } from '../../protocol/membership/membership.js'
import { presentMembers } from '../../protocol/membership/state.js'

interface SeedDialerDeps {
  readonly network: Pick<Network, 'dial' | 'undial'>
  readonly membership: Membership
  readonly peers: { isConnected(id: string): boolean }
  readonly addresses: readonly string[]
  /** How long a member must be missing before seeds are dialled. */
  readonly afterMs: number | undefined
}

export class SeedDialer {
  readonly #deps: SeedDialerDeps
  readonly #afterMs: number
  readonly #dialled = new Set<string>()
  /** Undefined while all members are connected. */
  #missingSinceMs: number | undefined

  constructor(deps: SeedDialerDeps) {
    this.#deps = deps
    this.#afterMs = deps.afterMs ?? limits.seedsAfterMs
  }

  tick(nowMs: number): void {
    const { membership, peers, addresses } = this.#deps
    if (addresses.length === 0) return
    const { state, self, own } = membership
    const others = presentMembers(state).filter(({ id }) => id !== self)
    if (others.every(({ id }) => peers.isConnected(id))) return this.#undialAll()
    this.#missingSinceMs ??= nowMs
    if (nowMs - this.#missingSinceMs < this.#afterMs) return
    for (const address of addresses) if (address !== own.peerAddress) this.#dial(address)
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
