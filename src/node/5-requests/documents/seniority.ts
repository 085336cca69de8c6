/**
 * Of the exact updates that share a round, the one whose client has lost for the longest goes first. Otherwise the last
 * winner would win again, since it learns first that it may read.
 */
import { limits } from '../../../common/limits.js'
import { senderOf } from '../../../protocol/coordinator/chosen-names.js'
import type { CoordinatedWrite } from '../../../protocol/coordinator/write-plan.js'

export class Seniority {
  /** When a client's update of a key was first refused as stale, oldest first. */
  readonly #sinceMs = new Map<string, number>()

  lost(key: string, { operation }: CoordinatedWrite, nowMs: number): void {
    if (operation.length === 0) return
    this.#sinceMs.getOrInsert(key + senderOf(operation), nowMs)
    // A client that makes up another name for each run never wins under the old one.
    if (this.#sinceMs.size > limits.updateRivals) this.#sinceMs.delete(this.#sinceMs.keys().next().value!)
  }

  won(key: string, { operation }: CoordinatedWrite): void {
    if (this.#sinceMs.size > 0) this.#sinceMs.delete(key + senderOf(operation))
  }

  /** In place. Those that have not lost keep their order. */
  sort(key: string, updates: { readonly write: CoordinatedWrite }[]): void {
    if (updates.length < 2) return
    const sinceOf = ({ operation }: CoordinatedWrite) =>
      this.#sinceMs.get(key + senderOf(operation)) ?? Number.MAX_VALUE
    const ranks = new Map(updates.map((update) => [update, sinceOf(update.write)]))
    updates.sort((a, b) => ranks.get(a)! - ranks.get(b)!)
  }

  /** Forgets the clients that have given up. */
  tick(nowMs: number): void {
    for (const [rival, sinceMs] of this.#sinceMs) {
      if (nowMs - sinceMs < limits.maxTimeoutMs) return
      this.#sinceMs.delete(rival)
    }
  }
}
