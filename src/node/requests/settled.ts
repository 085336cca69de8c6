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

export interface SettledParts {
  readonly membership: Membership
  readonly peers: Peers
  /** The wire version that all members speak. */
  wireInUse(): number
  /** How long all members have to be there. */
  readonly afterMs: number
}

const LOOK_EVERY_MS = 1_000

export class SettledOperations implements Service {
  readonly #parts: SettledParts
  readonly #table = Buffer.alloc(limits.settledBytes)
  #lookMs = 0
  #wholeSinceMs = Number.POSITIVE_INFINITY
  #isWhole = false

  constructor(parts: SettledParts) {
    this.#parts = parts
  }

  tick(nowMs: number): void {
    if (nowMs < this.#lookMs) return
    this.#lookMs = nowMs + Math.min(LOOK_EVERY_MS, this.#parts.afterMs / 4)
    const { membership, peers, afterMs } = this.#parts
    const isThere = (id: string) => id === membership.self || peers.isUp(id)
    if (!membership.ring.members.every(isThere)) this.#wholeSinceMs = Number.POSITIVE_INFINITY
    else if (this.#wholeSinceMs === Number.POSITIVE_INFINITY) this.#wholeSinceMs = nowMs
    this.#isWhole = nowMs >= this.#wholeSinceMs + afterMs
  }

  /** A member is away. */
  away(): void {
    this.#wholeSinceMs = Number.POSITIVE_INFINITY
    this.#isWhole = false
  }

  /** For a write that is accepted now; undefined while some member knows of no fingerprints. */
  at(wallMs: number): Prunable | undefined {
    if (this.#parts.wireInUse() < WIRE_OF_FINGERPRINTS) return undefined
    const beforeMs = this.#isWhole ? Math.max(0, wallMs - this.#parts.afterMs) : 0
    return { beforeMs, table: this.#table }
  }

  /** All owners have this object. */
  everywhere(object: Uint8Array): void {
    if (this.#isWhole) notePrunable(object, this.#table)
  }
}
