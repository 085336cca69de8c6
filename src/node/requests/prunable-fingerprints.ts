/**
 * Which operations this node knows to be settled: all owners have had a version whose writer had seen them, so none of them holds a copy that has not been noticed, and no later
 * version need carry their fingerprints (crates/kernel/src/object/attempts.rs).
 *
 * That says nothing of copies that a node keeps for owners. So nothing is settled unless every member is there, and has been for as long as it takes to hand
 * them over: while one is away versions carry what their writers had seen.
 */
import { notePrunable, type Prunable } from '../../kernel/index.js'
import { limits } from '../../limits.js'
import type { Membership } from '../../protocol/membership/membership.js'
import { WIRE_OF_FINGERPRINTS } from '../../wire/versions.js'
import type { Peers } from '../membership/peers.js'
import type { Service } from '../service.js'

export interface PrunableFingerprintsDeps {
  readonly membership: Membership
  readonly peers: Peers
  /** The wire version that all members speak. */
  wireInUse(): number
  /** How long all members have to be there. */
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

  /** A member is away. */
  away(): void {
    this.#allUpSinceMs = Number.POSITIVE_INFINITY
    this.#allUp = false
  }

  /** For a write that is accepted now; undefined while some member knows of no fingerprints. */
  at(wallMs: number): Prunable | undefined {
    if (this.#deps.wireInUse() < WIRE_OF_FINGERPRINTS) return undefined
    const beforeMs = this.#allUp ? Math.max(0, wallMs - this.#deps.afterMs) : 0
    return { beforeMs, table: this.#table }
  }

  /** All owners have this object. */
  fullyReplicated(object: Uint8Array): void {
    if (this.#allUp) notePrunable(object, this.#table)
  }
}
