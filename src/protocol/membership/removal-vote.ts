/**
 * A node cannot tell dead members from a network partition. If it removed them on its own word, a node that is cut off could end the healthy
 * majority, and lose the writes that they acknowledged. So a removal or replacement needs a majority of the members to answer, and none of
 * those that answer may still be connected to the member.
 *
 * The question is `joinPrepare` with the id of a present member. A voter answers `busy` while it is connected to the
 * member, and `data` if atomic keys would lose their majority (atomic/removals.ts).
 */
import type { JoinPrepared, Message } from '../../wire/messages.js'
import { type ClusterState, presentMembers } from './state.js'
import { hostOf } from './table.js'

/** Members notice a death at different moments, so those that object are asked again. */
const ASK_AGAIN_MS = 250

/** Matches no ring: a voter that does not know the member answers `stale` instead of preparing its join. */
export const NO_RING = { high: 0, low: 0 }

/** Counts members, not their processes. */
interface Turnout {
  readonly got: number
  readonly needed: number
  readonly members: number
}

/** `voters`: ids of the processes that take part, this node's included. */
export function turnoutOf(state: ClusterState, voters: readonly string[]): Turnout {
  const members = new Set(presentMembers(state).map(({ id }) => hostOf(state, id)))
  const voting = new Set(voters.map((id) => hostOf(state, id)).filter((id) => members.has(id)))
  return { got: voting.size, needed: Math.floor(members.size / 2) + 1, members: members.size }
}

/** `command`: the arguments of `rotunda` that force the change. */
export function noMajorityText({ got, needed, members }: Turnout, member: string, command: string): string {
  return (
    `It takes a majority, ${needed} of ${members} members, to remove or replace one, and only ${got} took part; nothing was changed. ` +
    'The others may be serving clients behind a network fault, and writes that only they hold would be lost. ' +
    `Check the network first. Only if you have seen that the machine of ${member} is gone for good: rotunda ${command}`
  )
}

export class RemovalVote {
  /** Voters that are not connected to the member. */
  readonly agreeing = new Set<string>()
  /** Voters that were connected to it when they last answered. */
  readonly objecting = new Set<string>()
  /** Voters by whose knowledge atomic keys would lose their majority. */
  readonly guarding = new Set<string>()
  readonly question: Message
  readonly #voters: readonly string[]
  readonly #untilMs: number
  #askAtMs = Number.NEGATIVE_INFINITY

  /** `id`: not 0, which joins use. `voters`: the other members that are connected. */
  constructor(id: number, member: string, voters: readonly string[], untilMs: number) {
    this.question = { type: 'joinPrepare', id, nodeId: member, ring: NO_RING }
    this.#voters = voters
    this.#untilMs = untilMs
  }

  /** The voters to send the question to now. */
  due(nowMs: number): readonly string[] {
    if (nowMs < this.#askAtMs) return []
    this.#askAtMs = nowMs + ASK_AGAIN_MS
    return this.#voters.filter((voter) => !this.agreeing.has(voter) && !this.guarding.has(voter))
  }

  answer(from: string, { id, verdict }: JoinPrepared): void {
    if (id !== this.question.id || !this.#voters.includes(from)) return
    this.agreeing.delete(from)
    this.objecting.delete(from)
    this.guarding.delete(from)
    if (verdict === 'busy') this.objecting.add(from)
    else if (verdict === 'data') this.guarding.add(from)
    else this.agreeing.add(from)
  }

  isOver(nowMs: number): boolean {
    return this.agreeing.size + this.guarding.size === this.#voters.length || nowMs >= this.#untilMs
  }
}
