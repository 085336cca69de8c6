/** How many bytes of moving partitions have arrived at their new owners, and how fast they come. */
import type { MoveJson } from '../cluster-json.js'

/** The pace is taken over so long, and not before there have been looks for so long. */
const WINDOW_MS = 10_000
const LEAST_MS = 1_000

export interface Arrived {
  readonly bytes: number
  readonly of: number
  /** Lately; 0: nothing arrives, or nobody knows yet. */
  readonly perSecond: number
  readonly leftSeconds: number | undefined
}

/** What a member says of a move. Earlier builds say nothing of bytes. */
export type MovedBytes = Pick<MoveJson, 'bytesMoving' | 'bytesArrived'> | null | undefined

/** Undefined: no member can tell. A joining node does not know the size of its share, so another member's estimate is used. */
export function bytesToArrive(own: MovedBytes, others: readonly MovedBytes[]): number | undefined {
  const moves = [own, ...others]
  const total = moves.find((move) => move?.bytesMoving != null)?.bytesMoving
  if (own == null || total == null) return undefined
  return Math.max(0, total - moves.reduce((sum, move) => sum + (move?.bytesArrived ?? 0), 0))
}

export class Arrivals {
  /** As it was reckoned when it was looked at first, or later when more came to it. */
  #total = 0
  #looks: { readonly atMs: number; readonly awaited: number }[] = []

  look(nowMs: number, awaited: number | undefined): void {
    if (awaited === undefined) return
    this.#total = Math.max(this.#total, awaited)
    this.#looks.push({ atMs: nowMs, awaited })
    while (nowMs - this.#looks[0]!.atMs > WINDOW_MS) this.#looks.shift()
  }

  /** Undefined: nobody can tell. */
  get arrived(): Arrived | undefined {
    const [first, last] = [this.#looks[0], this.#looks.at(-1)]
    if (first === undefined || last === undefined) return undefined
    const passedMs = last.atMs - first.atMs
    const perSecond =
      passedMs < LEAST_MS ? 0 : Math.max(0, ((first.awaited - last.awaited) * 1_000) / passedMs)
    const leftSeconds = perSecond > 0 ? last.awaited / perSecond : undefined
    return { bytes: this.#total - last.awaited, of: this.#total, perSecond, leftSeconds }
  }
}
