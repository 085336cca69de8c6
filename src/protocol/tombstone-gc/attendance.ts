/**
 * Decides which members take part in a round that removes expired values.
 *
 * The round asks for one thing: a touch that the owners' rows lack. A touch that a quorum acknowledged is on two
 * members, in rows or hints. So one member may be left out, with all its processes, and the others still find it.
 */
import { type ClusterState, presentMembers } from '../membership/state.js'
import { hostOf } from '../membership/table.js'

/** With fewer members, those that take part would be no majority, and both sides of a network partition could remove values. */
const MIN_HOSTS = 3

/** True if a round is safe without these processes. */
export function mayLeaveOut(state: ClusterState, ids: readonly string[]): boolean {
  if (ids.length === 0) return true
  const hostsOf = (processes: readonly string[]) => new Set(processes.map((id) => hostOf(state, id))).size
  return hostsOf(ids) === 1 && hostsOf(presentMembers(state).map(({ id }) => id)) >= MIN_HOSTS
}

/** Members that are connected but have stopped a round, for example with a hung disk. Later rounds leave them out for a while. */
export class RecentBlockers<Blocker> {
  readonly #forMs: number
  #blockers: readonly Blocker[] = []
  #untilMs = 0

  constructor(forMs: number) {
    this.#forMs = forMs
  }

  set(blockers: readonly Blocker[], nowMs: number): void {
    this.#blockers = blockers
    this.#untilMs = nowMs + this.#forMs
  }

  at(nowMs: number): readonly Blocker[] {
    return nowMs < this.#untilMs ? this.#blockers : []
  }
}
