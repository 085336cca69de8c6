/**
 * Finds out whether peers have gossip on their disks: this node's present facts, and the first use of atomic keys.
 * A peer is asked only while its answer is needed, and never in a cluster without atomic keys.
 */
import type { Clock } from '../../../ports/clock.js'
import { ANNOUNCED, floorOf, usesAtomicKeys } from '../../../protocol/atomic/floor.js'
import type { Membership } from '../../../protocol/membership/membership.js'
import { factsOf } from '../../../protocol/membership/state.js'
import type { AdoptionAnswer } from '../../../wire/atomic.js'
import type { Message } from '../../../wire/messages.js'
import type { MessageHandlers, PeerUnavailable, Service } from '../../1-base/service.js'

const ASK_EVERY_MS = 25

export interface AdoptionsDeps {
  readonly clock: Pick<Clock, 'monotonicMs'>
  readonly membership: Membership
  reply(to: string, message: Message): void
}

export class Adoptions implements Service {
  readonly handlers: MessageHandlers = { adoptionAsk: (from, { id }) => this.#answer(from, id) }
  readonly replyHandlers: MessageHandlers = {
    adoptionAnswer: (from, answer) => void this.#answers.set(from, answer),
  }
  readonly #deps: AdoptionsDeps
  readonly #answers = new Map<string, AdoptionAnswer>()
  readonly #askAgainMs = new Map<string, number>()

  constructor(deps: AdoptionsDeps) {
    this.#deps = deps
  }

  /**
   * True if this node may be refilled from this connected peer. A peer that still counts votes under this node's old facts could
   * complete a majority with a vote that this node has lost.
   */
  mayRefillFrom(peer: string): boolean {
    const { own, latest } = this.#deps.membership
    if (!usesAtomicKeys(latest)) return true
    const answer = this.#answers.get(peer)
    return (answer?.boot === own.boot && answer.revision === own.revision) || this.#ask(peer)
  }

  knowsOfAtomicKeys(peer: string): boolean {
    return (this.#answers.get(peer)?.floor ?? 0) >= ANNOUNCED || this.#ask(peer)
  }

  away({ kind, to }: PeerUnavailable): void {
    if (kind !== 'lost') return
    this.#answers.delete(to)
    this.#askAgainMs.delete(to)
  }

  #ask(peer: string): false {
    const { clock, reply } = this.#deps
    const nowMs = clock.monotonicMs()
    if (nowMs < (this.#askAgainMs.get(peer) ?? 0)) return false
    this.#askAgainMs.set(peer, nowMs + ASK_EVERY_MS)
    reply(peer, { type: 'adoptionAsk', id: 0 })
    return false
  }

  #answer(to: string, id: number): void {
    const { membership, reply } = this.#deps
    const { boot = 0, revision = 0 } = factsOf(membership.state, to) ?? {}
    reply(to, { type: 'adoptionAnswer', id, boot, revision, floor: floorOf(membership.state) })
  }
}
