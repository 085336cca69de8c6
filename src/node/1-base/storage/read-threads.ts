/**
 * Shares the engine's threads among the kinds of reads. Each kind waits in a *lane* of its own.
 *
 * A free thread goes to the lane with the fewest calls in flight, so busy lanes get equal shares however long their
 * queues and calls are. A lane may always have its `least` calls in flight, on the threads that the pool keeps spare.
 * So a get waits for no page, and a page for no backup.
 */

import { limits } from '../../../common/limits.js'
import type { OwnedEngine } from './owned-engine.js'
import type { Turn } from './types.js'

export interface Lane<Item> {
  readonly waiting: Item[]
  /** Calls of the engine. */
  inFlight: number
  readonly least: number
  /** The share of the threads that it may take beyond that. */
  readonly share: number
  /** Takes at least one item from `waiting`, or returns false if it must wait for another call to end. */
  start(): boolean
}

export class ReadThreads {
  readonly #engine: Pick<OwnedEngine, 'readThreads'>
  readonly #turn: Turn
  /** The one that has waited longest for a start comes first. */
  readonly #lanes: Lane<unknown>[] = []
  #isDue = false

  constructor(engine: Pick<OwnedEngine, 'readThreads'>, turn: Turn) {
    this.#engine = engine
    this.#turn = turn
  }

  lane<Item>(least: number, share: number, start: (lane: Lane<Item>) => boolean): Lane<Item> {
    const lane: Lane<Item> = { waiting: [], inFlight: 0, least, share, start: () => start(lane) }
    this.#lanes.push(lane)
    return lane
  }

  /** Starts calls after this turn, so that its reads share them. */
  startSoon(): void {
    if (this.#isDue) return
    this.#isDue = true
    this.#turn.after(() => {
      this.#isDue = false
      this.start()
    })
  }

  start(): void {
    const held: Lane<unknown>[] = []
    for (let lane = this.#next(held); lane !== undefined; lane = this.#next(held)) {
      if (lane.start()) this.#lanes.push(...this.#lanes.splice(this.#lanes.indexOf(lane), 1))
      else held.push(lane)
    }
  }

  #next(held: readonly Lane<unknown>[]): Lane<unknown> | undefined {
    const threads = Math.max(limits.storageLookups, this.#engine.readThreads)
    let [free, next] = [threads, undefined as Lane<unknown> | undefined]
    for (const lane of this.#lanes) free -= lane.inFlight
    for (const lane of this.#lanes) {
      const { waiting, inFlight, least, share } = lane
      if (waiting.length === 0 || held.includes(lane)) continue
      const mayStart = inFlight < least || (free > 0 && inFlight + 1 <= share * threads)
      if (mayStart && (next === undefined || inFlight < next.inFlight)) next = lane
    }
    return next
  }
}
