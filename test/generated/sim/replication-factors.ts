/**
 * Quorum sizes for seeds in which N changes. Requests then use `one`, `quorum` and `all`, which apply to each list of
 * owners by its own length. The simulator represents these by their numbers under the seed's largest N. Two quorums
 * overlap in every list if they add up to more than that N. The guarantee of each follows from the smallest N.
 */
import type { QuorumChoice } from '../../../src/node/1-base/api/requests.js'

export class ReplicationFactors {
  /** Each N that a seed has, without repetition. */
  #all: readonly number[]
  readonly most: number
  readonly least: number

  constructor(all: readonly number[]) {
    this.#all = [...new Set(all)]
    this.most = Math.max(...all)
    this.least = Math.min(...all)
  }

  /** The cluster may end with fewer members than N, as after a leave beside a removal. Each then owns every key. */
  endsWith(members: number): void {
    if (members < this.most) this.#all = [...new Set([...this.#all, members])]
  }

  /** As it was drawn, or the number of the name that is nearest below it. */
  drawn(count: number): number {
    if (this.#all.length === 1 || count >= this.most) return count
    return count >= quorum(this.most) ? quorum(this.most) : 1
  }

  /** What the database is asked for. */
  choice(count: number): QuorumChoice {
    if (this.#all.length === 1) return count
    if (count >= this.most) return 'all'
    return count >= quorum(this.most) ? 'quorum' : 'one'
  }

  /** The least number of nodes behind an acknowledgement. */
  promised(count: number): number {
    return this.#all.length === 1 ? count : this.#inListOf(this.least, count)
  }

  #inListOf(n: number, count: number): number {
    if (this.#all.length === 1) return count
    if (count >= this.most) return n
    return count >= quorum(this.most) ? quorum(n) : 1
  }
}

function quorum(n: number): number {
  return Math.floor(n / 2) + 1
}
