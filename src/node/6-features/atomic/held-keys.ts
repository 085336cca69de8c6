/**
 * The requests that wait for a transaction's hold, at the node that leads their key. As a rule the release comes here too,
 * and they share its round. If it takes longer, the record is asked. If it outlasts the patience, it is aborted.
 */
import type { Failure } from '../../../common/errors.js'
import { limits } from '../../../common/limits.js'
import type { Hold } from '../../../common/values/atomic-operation.js'
import type { Recovery } from '../../../protocol/transactions/recovery.js'

export interface HoldEnder {
  patienceMs(): number
  endHold(
    rowKey: Uint8Array,
    hold: Hold,
    mayAbort: boolean,
    done: (outcome: Recovery | Failure) => void,
  ): void
}

interface HeldKey<Request> {
  readonly rowKey: Uint8Array
  readonly hold: Hold
  /** When this node first met the hold. The entry outlasts its requests, whose timeouts may be shorter than the patience. */
  readonly sinceMs: number
  /** Never while the record is being asked. */
  askMs: number
  /** The oldest first. */
  requests: Request[]
}

const FIRST_ASK_MS = 50
const NONE: readonly never[] = []

export class HeldKeys<Request> {
  readonly #keys = new Map<string, HeldKey<Request>>()
  readonly #ender: HoldEnder
  readonly #resume: (requests: readonly Request[], failure?: Failure) => void

  /** `resume` gets the requests of a hold that has ended, or that cannot be ended. */
  constructor(ender: HoldEnder, resume: (requests: readonly Request[], failure?: Failure) => void) {
    this.#ender = ender
    this.#resume = resume
  }

  get size(): number {
    return this.#keys.size
  }

  waitingFor(name: string): number {
    return this.#keys.get(name)?.requests.length ?? 0
  }

  /** Without a request it only sees to the end of the hold. */
  add(name: string, rowKey: Uint8Array, hold: Hold, nowMs: number, request?: Request): void {
    let held = this.#keys.get(name)
    if (held === undefined && request === undefined && this.size >= limits.requestsInFlight) return
    if (held === undefined || held.hold.stamp < hold.stamp) {
      held = { rowKey, hold, sinceMs: nowMs, askMs: nowMs + FIRST_ASK_MS, requests: held?.requests ?? [] }
      this.#keys.set(name, held)
    }
    if (request !== undefined) held.requests.push(request)
  }

  take(name: string): readonly Request[] {
    const held = this.#keys.get(name)
    this.#keys.delete(name)
    return held?.requests ?? NONE
  }

  takeDue(isDue: (request: Request) => boolean): readonly Request[] {
    const due: Request[] = []
    for (const held of this.#keys.values()) {
      if (!held.requests.some(isDue)) continue
      due.push(...held.requests.filter(isDue))
      held.requests = held.requests.filter((request) => !isDue(request))
    }
    return due
  }

  tick(nowMs: number): void {
    for (const [name, held] of [...this.#keys]) if (nowMs >= held.askMs) this.#ask(name, held, nowMs)
  }

  #ask(name: string, held: HeldKey<Request>, nowMs: number): void {
    const impatientMs = held.sinceMs + this.#ender.patienceMs()
    held.askMs = Number.POSITIVE_INFINITY
    this.#ender.endHold(held.rowKey, held.hold, nowMs >= impatientMs, (outcome) => {
      if (this.#keys.get(name) !== held) return
      if (outcome.status === 'ok' && outcome.result === 'pending')
        held.askMs = Math.min(impatientMs, 2 * nowMs - held.sinceMs)
      else this.#resume(this.take(name), outcome.status === 'ok' ? undefined : outcome)
    })
  }
}
