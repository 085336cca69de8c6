/**
 * Keeps a store's calls of one key in order, as a connection to Redis does. The client does that for single requests of
 * plain keys, but not for atomic keys, or for a call that takes several requests.
 *
 * A key has one turn under way. Calls of one kind that wait next to each other share the next, so a busy key builds no backlog.
 * A shared turn runs in the asynchronous context of its last call, whose write stands for all.
 */

import { boundOnce } from '../client/async-context.js'
import type { Client } from '../client/client.js'
import { checkedTimeout, DEFAULT_TIMEOUT_MS } from '../client/deadline.js'
import { RotundaError } from '../client/errors.js'
import { ISOLATES_REQUESTS } from '../client/platform.js'
import { limits } from '../common/limits.js'

/** The options for a turn's next request: what is left of its first call's time, at least 1 ms. */
export type TimeLeft = () => { readonly timeoutMs: number }

export type Perform<Item, Result> = (key: string, items: Item[], left: TimeLeft) => Promise<Result>

interface Turn {
  /** Undefined once the turn has begun. */
  gathers: unknown
  readonly items: unknown[]
  readonly result: Promise<unknown>
  /** The context of the last call that has joined the first. */
  inContext?: (work: () => Promise<unknown>) => Promise<unknown>
}

/** The time limit of a store's calls: `given`, else the client's. */
export function timeoutMsOf(db: object | undefined, given?: number): number {
  return checkedTimeout(given ?? (db as Partial<Client>)?.deadline?.({}).timeoutMs ?? DEFAULT_TIMEOUT_MS)
}

export class Turns {
  readonly #timeoutMs: number
  /** The last turn of each key that has one. */
  readonly #last = new Map<string | symbol, Turn>()
  #waiting = 0

  /** A turn that has not begun within `timeoutMs` rejects with TIMEOUT. */
  constructor(timeoutMs: number) {
    this.#timeoutMs = timeoutMs
  }

  /** Resolves when the calls so far have ended. */
  async settled(): Promise<void> {
    if (!ISOLATES_REQUESTS) await Promise.allSettled([...this.#last.values()].map(({ result }) => result))
  }

  /** True while the key has a turn. */
  isBusy(key: string): boolean {
    return this.#last.has(key)
  }

  /** Makes `settled` wait for a call that needs no turn. */
  include<Result>(result: Promise<Result>): Promise<Result> {
    const key = Symbol()
    this.#last.set(key, { gathers: undefined, items: [], result })
    return result.finally(() => this.#last.delete(key))
  }

  /** Runs `work` after the earlier calls of the key, whether they fail or not. */
  alone<Result>(key: string, work: (left: TimeLeft) => Promise<Result>): Promise<Result> {
    return this.shared(key, undefined, (_key, _items, left) => work(left))
  }

  /** Like `alone`. Adjacent calls with the same `perform` get the result of one run for all their items. */
  shared<Item, Result>(key: string, item: Item, perform: Perform<Item, Result>): Promise<Result> {
    const before = ISOLATES_REQUESTS ? undefined : this.#last.get(key)
    if (before !== undefined) {
      if (this.#waiting >= limits.storeWaitingCalls)
        return refusal('OVERLOADED', `${this.#waiting} calls of this store wait for their turn`)
      this.#waiting++
    }
    if (before?.gathers === perform) {
      before.items.push(item)
      before.inContext = boundOnce((work: () => Promise<unknown>) => work())
      return before.result as Promise<Result>
    }
    const items = [item]
    const endMs = performance.now() + this.#timeoutMs
    const left = () => ({ timeoutMs: Math.max(Math.ceil(endMs - performance.now()), 1) })
    const afterWait = (): Promise<Result> => {
      turn.gathers = undefined
      this.#waiting -= items.length
      const run = () => perform(key, items, left)
      if (performance.now() < endMs) return (turn.inContext?.(run) as Promise<Result>) ?? run()
      return refusal('TIMEOUT', `the call did not get its turn within ${this.#timeoutMs} ms`)
    }
    const result = before ? before.result.then(afterWait, afterWait) : perform(key, items, left)
    const turn: Turn = { gathers: before && perform, items, result }
    const forget = () => this.#last.get(key) === turn && this.#last.delete(key)
    this.#last.set(key, turn)
    result.then(forget, forget)
    return result
  }
}

function refusal(code: 'OVERLOADED' | 'TIMEOUT', reason: string): Promise<never> {
  return Promise.reject(new RotundaError({ code, message: `${reason}; nothing was sent`, isRetryable: true }))
}
