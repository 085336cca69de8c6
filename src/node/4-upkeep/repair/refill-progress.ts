/**
 * Tells the peers how far this node's refill has come, and keeps what they tell of theirs, so that any node can show
 * it. Nothing is saved or passed on: an estimate is out of date within seconds.
 */
import type { Clock } from '../../../ports/clock.js'
import type { Membership } from '../../../protocol/membership/membership.js'
import { factsOf } from '../../../protocol/membership/state.js'
import type { Message } from '../../../wire/messages.js'
import type { RefillEstimate } from '../../../wire/standing.js'
import type { MessageHandlers, PeerUnavailable, Service } from '../../1-base/service.js'
import type { Rebuilder } from './rebuilder.js'

/** Large clusters tell less often, so that a node sends at most a hundred such messages a second. */
const TELL_EVERY_MS = 1_000
const TELL_EVERY_MS_PER_PEER = 10
/** An estimate is dropped when this many later ones have not come. */
const MISSED = 5

interface RefillProgressDeps {
  readonly clock: Pick<Clock, 'monotonicMs'>
  readonly membership: Pick<Membership, 'self' | 'own' | 'ring' | 'state'>
  readonly peers: { readonly ids: readonly string[]; isConnected(id: string): boolean }
  readonly rebuilder: Pick<Rebuilder, 'isBusy' | 'isCopying' | 'copies' | 'refill' | 'meter'>
  /** A count of the bytes that comparisons have fetched. */
  bytesPulled(): number
  isStalled(): boolean
  send(to: string, message: Message): void
}

interface Report {
  readonly estimate: RefillEstimate
  readonly isCopying: boolean
  readonly atMs: number
}

export class RefillProgress implements Service {
  readonly handlers: MessageHandlers = {
    refillProgress: (from, { done, bytesPerSecond, secondsLeft, isCopying }) =>
      this.#note(from, { done, bytesPerSecond, secondsLeft }, isCopying),
  }
  readonly #deps: RefillProgressDeps
  /** Of this node and of connected peers. */
  readonly #known = new Map<string, Report>()
  #tellAtMs = 0

  constructor(deps: RefillProgressDeps) {
    this.#deps = deps
  }

  /** Undefined if the member is complete or cannot be reached. */
  of(member: string): RefillEstimate | undefined {
    const { clock, membership } = this.#deps
    const known = this.#known.get(member)
    if (known === undefined || factsOf(membership.state, member)?.incomplete !== true) return undefined
    return clock.monotonicMs() - known.atMs <= MISSED * this.#everyMs ? known.estimate : undefined
  }

  /** True until a connected member reports that it copies from no owner. */
  isCopying(member: string): boolean {
    return this.#known.get(member)?.isCopying ?? this.#deps.peers.isConnected(member)
  }

  away({ to }: PeerUnavailable): void {
    this.#known.delete(to)
  }

  tick(nowMs: number): void {
    const { membership, peers, rebuilder, bytesPulled, send } = this.#deps
    const { self, ring, own } = membership
    const { meter, copies, refill, isCopying } = rebuilder
    if (!own.incomplete) meter.reset()
    // A report says nothing about the member's next refill.
    for (const member of this.#known.keys())
      if (factsOf(membership.state, member)?.incomplete !== true) this.#known.delete(member)
    if (!rebuilder.isBusy || nowMs < this.#tellAtMs) return
    this.#tellAtMs = nowMs + this.#everyMs
    const compared = refill?.shareCovered
    const sampled = meter.sample(nowMs, { self, ring, copies, compared, bytesPulled: bytesPulled() })
    const estimate = this.#deps.isStalled() ? { ...sampled, secondsLeft: undefined } : sampled
    this.#note(self, estimate, isCopying)
    for (const peer of peers.ids) send(peer, { type: 'refillProgress', id: 0, isCopying, ...estimate })
  }

  get #everyMs(): number {
    return Math.max(TELL_EVERY_MS, this.#deps.peers.ids.length * TELL_EVERY_MS_PER_PEER)
  }

  #note(member: string, estimate: RefillEstimate, isCopying: boolean): void {
    this.#known.set(member, { estimate, isCopying, atMs: this.#deps.clock.monotonicMs() })
  }
}
