import type { Clock } from '../../ports/clock.js'
import type { NamedPeer } from '../../ports/network.js'
import { clearTimeout, setTimeout } from '../../real-timers.js'
import { Attempt, type Outcome, type Surroundings } from './attempt.js'
import { Backoff } from './backoff.js'

/** A node that stops or is crowded also hangs up, but not at the proof several times in a row. */
const REFUSALS_OF_OTHER_SECRET = 2

export interface DiallerListener {
  /** An attempt failed. Not called where another link of the same two nodes won. */
  dialFailed(dialler: Dialler, outcome: Outcome & { readonly kind: 'failed' }): void
  /** It is known which node lives at the address: it is linked, or a link with it is under way. */
  reached(dialler: Dialler, peerId: string): void
}

/**
 * Keeps dialling one address until there is a link with the node that lives there; rests while that link is there; begins
 * again, with backoff, when it is gone.
 */
export class Dialler {
  readonly address: string
  readonly #expected: NamedPeer | undefined
  readonly #around: Surroundings
  readonly #listener: DiallerListener
  readonly #clock: Clock
  readonly #backoff: Backoff
  #reachedId: string | undefined
  #attempt: Attempt | undefined
  #timer: NodeJS.Timeout | undefined
  #stopped = false
  /** In a row. */
  #proofsRefused = 0

  /** `expected` is the node that must live there; `undefined` takes whoever does. */
  constructor(
    around: Surroundings,
    listener: DiallerListener,
    clock: Clock,
    address: string,
    expected?: NamedPeer,
  ) {
    this.address = address
    this.#expected = expected
    this.#around = around
    this.#listener = listener
    this.#clock = clock
    const { backoffLeastMs, backoffMostMs } = around.timing
    this.#backoff = new Backoff({ leastMs: backoffLeastMs, mostMs: backoffMostMs }, around.random)
  }

  /** The node that lives there, as far as known. */
  get peerId(): string | undefined {
    return this.#expected?.id ?? this.#reachedId
  }

  /** The node at this address runs, and has another secret than this one. */
  get hasOtherSecret(): boolean {
    return this.#proofsRefused >= REFUSALS_OF_OTHER_SECRET && !this.#linked()
  }

  /** Dials now, unless there is a link, or an attempt is under way. */
  dialNow(): void {
    this.#clearTimer()
    if (this.#stopped || this.#attempt !== undefined || this.#linked()) return
    this.#attempt = new Attempt(this.#around, this.address, this.#expected, (outcome) => this.#over(outcome))
    this.#attempt.start()
  }

  /** The link with this node is gone; it was made at `sinceMs` (monotonic), or never complete. */
  linkLost(sinceMs: number | undefined): void {
    this.#proofsRefused = 0
    if (sinceMs !== undefined && this.#clock.monotonicMs() - sinceMs >= this.#around.timing.stableMs)
      this.#backoff.reset()
    this.#dialLater()
  }

  stop(): void {
    this.#stopped = true
    this.#clearTimer()
    this.#attempt?.abort()
  }

  #over(outcome: Outcome): void {
    this.#attempt = undefined
    this.#proofsRefused = outcome.kind === 'failed' && outcome.isProofRefused ? this.#proofsRefused + 1 : 0
    // The second attempt settles it, so it comes soon.
    if (this.#proofsRefused === 1) this.#backoff.reset()
    switch (outcome.kind) {
      case 'linked':
        this.#found(outcome.peerId)
        return
      case 'held':
        this.#found(outcome.peerId)
        if (!this.#linked()) this.#dialLater()
        return
      case 'failed':
        if (outcome.reason !== 'duplicate') this.#listener.dialFailed(this, outcome)
        else if (outcome.peerId !== undefined) this.#found(outcome.peerId)
        this.#dialLater()
        return
      case 'aborted':
        return
      default:
        outcome satisfies never
    }
  }

  #found(peerId: string): void {
    this.#reachedId = peerId
    this.#listener.reached(this, peerId)
  }

  #linked(): boolean {
    return this.peerId !== undefined && this.#around.links.get(this.peerId) !== undefined
  }

  #dialLater(): void {
    if (this.#stopped || this.#attempt !== undefined || this.#timer !== undefined) return
    this.#timer = setTimeout(() => this.dialNow(), this.#backoff.nextMs())
    this.#timer.unref()
  }

  #clearTimer(): void {
    clearTimeout(this.#timer)
    this.#timer = undefined
  }
}
