/**
 * Tracks the operation fingerprints that new versions can leave out (crates/kernel/src/object/attempts.rs). A
 * fingerprint is prunable once all owners have a version whose writer saw the operation, because no owner then holds
 * an unnoticed copy of it.
 *
 * Hints can still hold copies. So nothing is prunable until all members have been up long enough to replay their
 * hints. While one is down, versions carry all fingerprints that their writers saw.
 */

import { limits } from '../../../common/limits.js'
import { notePrunable, type Prunable } from '../../../kernel/index.js'
import type { Membership } from '../../../protocol/membership/membership.js'
import type { Service } from '../../1-base/service.js'
import type { Peers } from '../peers/peers.js'

export interface PrunableFingerprintsDeps {
  readonly membership: Membership
  readonly peers: Peers
  /** How long all members must have been up. */
  readonly afterMs: number
}

const CHECK_EVERY_MS = 1_000

export class PrunableFingerprints implements Service {
  readonly #deps: PrunableFingerprintsDeps
  readonly #table = Buffer.alloc(limits.prunableBytes)
  #nextCheckMs = 0
  #allUpSinceMs = Number.POSITIVE_INFINITY
  #allUp = false

  constructor(deps: PrunableFingerprintsDeps) {
    this.#deps = deps
  }

  tick(nowMs: number): void {
    if (nowMs < this.#nextCheckMs) return
    this.#nextCheckMs = nowMs + Math.min(CHECK_EVERY_MS, this.#deps.afterMs / 4)
    const { membership, peers, afterMs } = this.#deps
    const isThere = (id: string) => id === membership.self || peers.isUp(id)
    if (!membership.ring.members.every(isThere)) this.#allUpSinceMs = Number.POSITIVE_INFINITY
    else if (this.#allUpSinceMs === Number.POSITIVE_INFINITY) this.#allUpSinceMs = nowMs
    this.#allUp = nowMs >= this.#allUpSinceMs + afterMs
  }

  away(): void {
    this.#allUpSinceMs = Number.POSITIVE_INFINITY
    this.#allUp = false
  }

  /** The fingerprints that a write accepted now can prune. */
  at(wallMs: number): Prunable {
    const beforeMs = this.#allUp ? Math.max(0, wallMs - this.#deps.afterMs) : 0
    return { beforeMs, table: this.#table }
  }

  /** Records that all owners have this object. */
  fullyReplicated(object: Uint8Array): void {
    if (this.#allUp) notePrunable(object, this.#table)
  }
}
