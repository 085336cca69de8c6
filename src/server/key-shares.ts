/**
 * Shares the keys of the transactions under way among their callers. A transaction takes one slot like any request, so
 * a few large ones of one caller could otherwise take all of `limits.transactionKeysInFlight`.
 */
import { limits } from '../common/limits.js'
import { FairShares, type Holder, idOf } from './fair-shares.js'

/** The busiest caller gets this part. Light ones may go up to twice as far. */
const OF_BUSIEST = 1 / 2

export class KeyShares {
  readonly #shares = new FairShares()
  #keys = 0

  /** Returns the function that gives the keys back. Undefined if there is no room for this caller. */
  take({ caller, from }: Holder, keys: number): (() => void) | undefined {
    const [id, subject] = [idOf(caller, from), caller?.narrow?.subject]
    const most = limits.transactionKeysInFlight * OF_BUSIEST
    const wanted = this.#keys + keys
    if (wanted > most && wanted > most * this.#shares.headroom(id, subject)) return undefined
    this.#keys = wanted
    const taken = Array.from({ length: keys }, () => this.#shares.take(id, subject))
    return () => {
      this.#keys -= taken.length
      for (const share of taken.splice(0)) this.#shares.release(share)
    }
  }
}
