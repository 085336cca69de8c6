/**
 * Which owners a read need not ask (`protocol/coordinator/read.ts`): first those that may be behind, because they have just come back or hints for them wait here. Whatever they are asked
 * then, they answer with an old version, and each such answer costs a value, a merge and a repair, while their hints are on their way. Nobody is spared where an owner is away or the key is
 * on its way to others, and where all others seem to have just come back: then it is this node that has. One read in sixteen asks all owners, and so repairs what is read often; the rest is for anti-entropy.
 */
import type { Placement } from '../../protocol/effects.js'
import { UsualTime } from '../../protocol/liveness/detector.js'
import type { Peers } from '../membership/peers.js'

const ASKS_ALL_MASK = 15
const NOBODY: readonly string[] = []
/** Conversations are told that they are late no more often. */
const LEAST_LATE_MS = 25

export interface SparingParts {
  readonly peers: Pick<Peers, 'upForMs' | 'near'>
  readonly self: string
  /** An owner that has been there for so long is no more likely to be behind than others. */
  readonly steadyMs: number
  /** Reads that did not ask everybody. */
  readonly counts: { sparing: number }
  /** Something is kept here for this owner. */
  holdsHintsFor(owner: string): boolean
}

export class Sparing {
  readonly #parts: SparingParts
  readonly #usual = new UsualTime(LEAST_LATE_MS)

  constructor(parts: SparingParts) {
    this.#parts = parts
  }

  /** How long a read may take before those who were spared are asked. */
  get lateAfterMs(): number {
    return this.#usual.lateAfterMs
  }

  /** A read that spared somebody was answered. */
  took(ms: number): void {
    this.#usual.took(ms)
  }

  /** Of read number `id`, which needs `needed` owners. */
  of(id: number, { owners, others }: Placement, needed: number, nowMs: number): readonly string[] {
    const spare = owners.length - needed
    if (spare <= 0 || (id & ASKS_ALL_MASK) === 0 || (others?.length ?? 0) > 0) return NOBODY
    const { self, peers, steadyMs, counts } = this.#parts
    const steady: string[] = []
    const behind: string[] = []
    for (const owner of owners) {
      if (owner === self) continue
      const upMs = peers.upForMs(owner, nowMs)
      if (upMs === 0) return NOBODY
      const isSteady = upMs >= steadyMs && !this.#parts.holdsHintsFor(owner)
      if (isSteady) steady.push(owner)
      else behind.push(owner)
    }
    const isOwner = steady.length + behind.length < owners.length
    if (!isOwner || steady.length === 0 || behind.length > spare) return NOBODY
    counts.sparing++
    const near = peers.near(steady)
    const far = near.length === steady.length ? NOBODY : steady.filter((owner) => !near.includes(owner))
    return [...behind, ...far, ...turned(near, id)].slice(0, spare)
  }
}

/** Each read spares others, once those that are far have been. */
function turned(nodes: readonly string[], by: number): string[] {
  const from = by % nodes.length
  return [...nodes.slice(from), ...nodes.slice(0, from)]
}
