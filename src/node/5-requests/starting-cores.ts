/**
 * Lets writes wait for a member's new processes. Such a process becomes a pending owner before it runs, and a write
 * needs a quorum of the pending owners too. So when two of three members add a core at once, as in every new cluster,
 * writes have no quorum until one has started. Readiness cannot prevent that: a node may be ready before it hears of
 * the change.
 *
 * The copy for such a process is therefore held, as long as the client has no answer and some time is left. After that
 * the process counts as down, and gets a hint. A round of an atomic key pauses instead (protocol/atomic/round.ts).
 */

import { limits } from '../../common/limits.js'
import type { Clock } from '../../ports/clock.js'
import type { Membership } from '../../protocol/membership/membership.js'
import { isAwaited, presentMembers } from '../../protocol/membership/state.js'
import { hostOf } from '../../protocol/membership/table.js'
import type { Message, ReplicaWrite } from '../../wire/messages.js'
import type { Conversations } from '../2-local/peers/conversations.js'
import type { Peers } from '../2-local/peers/peers.js'

/** A write waits for this share of its time. The rest is left for fallbacks. */
const SHARE_OF_DEADLINE = 3 / 4

interface StartingCoresDeps {
  readonly clock: Pick<Clock, 'monotonicMs'>
  readonly membership: Pick<Membership, 'state'>
  readonly peers: Pick<Peers, 'heardMs'>
  readonly conversations: Pick<Conversations, 'awaitedUntilMs'>
  /** Sends the write, or tells its conversation that the process is down. */
  send(to: string, write: ReplicaWrite): void
}

interface HeldWrite {
  readonly write: ReplicaWrite
  readonly sinceMs: number
  readonly releaseMs: number
}

interface StartingCore {
  readonly untilMs: number
  /** By conversation, so the limit of requests in flight bounds it. */
  readonly held: Map<number, HeldWrite>
}

export class StartingCores {
  readonly #deps: StartingCoresDeps
  readonly #starting = new Map<string, StartingCore>()
  /** The processes of the last adopted state. */
  #known: ReadonlySet<string>

  constructor(deps: StartingCoresDeps) {
    this.#deps = deps
    const joined = presentMembers(deps.membership.state).filter((facts) => !isAwaited(facts))
    this.#known = new Set(joined.map(({ id }) => id))
    this.adopted()
  }

  adopted(): void {
    const { clock, membership } = this.#deps
    const { state } = membership
    const ids = presentMembers(state).map(({ id }) => id)
    for (const id of ids)
      if (!this.#known.has(id) && hostOf(state, id) !== id)
        this.#starting.set(id, { untilMs: clock.monotonicMs() + limits.awaitCoreMs, held: new Map() })
    this.#known = new Set(ids)
  }

  /** True for a new process that has not been heard yet. */
  has(id: string): boolean {
    return this.#starting.has(id) && this.#deps.peers.heardMs(id) === undefined
  }

  /** True if the message is held. It replaces an earlier one of its conversation. */
  holds(to: string, write: Message): boolean {
    if (write.type !== 'replicaWrite' || !this.has(to)) return false
    const { clock, conversations } = this.#deps
    const deadlineMs = conversations.awaitedUntilMs(write.id)
    if (deadlineMs === undefined) return false
    const { held } = this.#starting.get(to)!
    const sinceMs = clock.monotonicMs()
    const releaseMs = held.get(write.id)?.releaseMs ?? sinceMs + SHARE_OF_DEADLINE * (deadlineMs - sinceMs)
    held.set(write.id, { write, sinceMs, releaseMs })
    return true
  }

  tick(nowMs: number): void {
    const { conversations, send } = this.#deps
    for (const [to, { untilMs, held }] of this.#starting) {
      const isOver = nowMs >= untilMs || !this.#known.has(to) || !this.has(to)
      if (isOver) this.#starting.delete(to)
      // A copy, because a conversation may send again from within `send`.
      for (const [id, { write, sinceMs, releaseMs }] of [...held]) {
        if (!isOver && nowMs < releaseMs && conversations.awaitedUntilMs(id) !== undefined) continue
        held.delete(id)
        const waitedMs = Math.max(0, Math.floor(nowMs - sinceMs))
        send(to, { ...write, leftMs: Math.max(0, write.leftMs - waitedMs) })
      }
    }
  }
}
