/**
 * Picks the owners that a read can skip (see protocol/coordinator/read.ts). It first skips owners that may be behind,
 * because they have just come back or this node holds hints for them. Each outdated reply would cost a value, a merge
 * and a repair while the hints are already on their way. Next come those that are far or late. If this node is late
 * itself, the read does not wait for its own row.
 *
 * No owner is skipped if one is down, if the partition is moving, or if all others seem to have just come back (then
 * this node has). One read in sixteen asks all owners, which repairs hot keys. Anti-entropy repairs the rest.
 */

import type { Random } from '../../ports/random.js'
import { NO_NODES, type Placement } from '../../protocol/effects.js'
import { LatencyEstimate } from '../../protocol/liveness/failure-detector.js'
import type { Peers } from '../2-local/peers/peers.js'

const ASKS_ALL_ONE_IN = 16
/** Conversations are checked for lateness no more often than this. */
const LEAST_LATE_MS = 25

export interface ReadReplicaSelectorDeps {
  readonly peers: Pick<Peers, 'upForMs' | 'near' | 'health'>
  readonly self: string
  /** Turns would fall into step with the clients' calls, and some reads would never meet an outdated copy. */
  readonly random: Pick<Random, 'below'>
  /** An owner that has been up this long is no more likely to be behind than others. */
  readonly steadyMs: number
  /** Counts reads that skipped an owner. */
  readonly counts: { readsSkipping: number }
  holdsHintsFor(owner: string): boolean
  /** True if a frame leaves for this owner at the end of the turn. */
  hasFrameFor(owner: string): boolean
}

export class ReadReplicaSelector {
  readonly #deps: ReadReplicaSelectorDeps
  readonly #usual = new LatencyEstimate(LEAST_LATE_MS)

  constructor(deps: ReadReplicaSelectorDeps) {
    this.#deps = deps
  }

  /** How long a read may take before the skipped owners are asked. */
  get lateAfterMs(): number {
    return this.#usual.lateAfterMs
  }

  /** Records the latency of a read that skipped an owner. */
  took(ms: number): void {
    this.#usual.took(ms)
  }

  /** For a read that asks all owners. */
  ofAll({ owners }: Pick<Placement, 'owners'>): readonly string[] {
    const { self, peers } = this.#deps
    return peers.health.isAvoided(self) && !owners.every(peers.health.isAvoided) ? [self] : NO_NODES
  }

  /** The owners to skip for a read that needs `needed` replies. */
  of({ owners, others }: Placement, needed: number, nowMs: number): readonly string[] {
    const { self, peers, steadyMs, counts, random } = this.#deps
    const skippable = owners.length - needed
    if (skippable > 0 && peers.health.isAvoided(self)) return this.ofAll({ owners })
    if (skippable <= 0 || random.below(ASKS_ALL_ONE_IN) === 0 || (others?.length ?? 0) > 0) return NO_NODES
    const steady: string[] = []
    const behind: string[] = []
    for (const owner of owners) {
      if (owner === self) continue
      const upMs = peers.upForMs(owner, nowMs)
      if (upMs === 0) return NO_NODES
      const isSteady = upMs >= steadyMs && !this.#deps.holdsHintsFor(owner)
      if (isSteady) steady.push(owner)
      else behind.push(owner)
    }
    const isOwner = steady.length + behind.length < owners.length
    if (!isOwner || steady.length === 0 || behind.length > skippable) return NO_NODES
    counts.readsSkipping++
    const near = peers.near(steady)
    const far = near.length === steady.length ? NO_NODES : steady.filter((owner) => !near.includes(owner))
    const sick = far.filter(peers.health.isSick)
    if (sick.length > 0) return sick.slice(0, skippable)
    return [...behind, ...far, ...this.#inTurn(near)].slice(0, skippable)
  }

  /**
   * Reads skip the near owners at random, but last those that get a frame anyway. A frame costs more than a read in it, and
   * in a large cluster few reads would share one by chance.
   */
  #inTurn(owners: readonly string[]): string[] {
    const { hasFrameFor, random } = this.#deps
    const from = random.below(owners.length)
    const rotated = [...owners.slice(from), ...owners.slice(0, from)]
    return [...rotated.filter((owner) => !hasFrameFor(owner)), ...rotated.filter(hasFrameFor)]
  }
}
