/**
 * Spreads the beginning and closing of many watches over turns of the event loop, so that requests are served between
 * them. A client that reconnects sends all its watches at once, and after a crash many clients do.
 */
import { limits } from '../common/limits.js'
import { setImmediate } from '../common/real-timers.js'

/** Every connection gets on in every turn, so that none falls silent behind the others. */
const SMALLEST = 4

export class WatchSlices {
  #waiting = 0

  /** How many watches one connection may begin or close before it waits for the next turn. */
  get size(): number {
    return Math.max(SMALLEST, Math.floor(limits.watchesPerTurn / (this.#waiting + 1)))
  }

  /** Empties `items` from its end. The first slice runs at once. */
  drain<Item>(items: Item[], take: (item: Item) => void): void {
    for (const item of items.splice(-this.size)) take(item)
    if (items.length > 0) this.later(() => this.drain(items, take))
  }

  /** Calls `goOn` in the next turn. Until then the slices of others are smaller. */
  later(goOn: () => void): void {
    this.#waiting++
    setImmediate(() => {
      this.#waiting--
      goOn()
    })
  }
}
