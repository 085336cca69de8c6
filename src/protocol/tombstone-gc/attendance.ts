/**
 * Decides which members take part in a round that removes expired values.
 *
 * The round asks for one thing: a touch that the owners' rows lack. A touch that a quorum acknowledged is on two
 * members, in rows or hints. So one member may be left out, with all its processes, and the others still find it.
 * That does not hold with N = 1, where a quorum is one member.
 *
 * Several members, such as a zone, may be left out while every partition has a majority of its owners. If they are only
 * cut off, they can acknowledge a touch among themselves, and that is lost. So they are waited for first.
 */
import { hasMajorities } from '../membership/majorities.js'
import type { Ring } from '../membership/ring.js'
import { type ClusterState, presentMembers } from '../membership/state.js'
import { hostOf } from '../membership/table.js'

/** With fewer members, those that take part would be no majority, and both sides of a network partition could remove values. */
const MIN_HOSTS = 3

/** True if a round is safe without these processes. */
export function mayLeaveOut(
  state: ClusterState,
  ring: Pick<Ring, 'owners'>,
  ids: readonly string[],
): boolean {
  if (ids.length === 0) return true
  if (ring.owners.some((owners) => owners.length === 1)) return false
  const hostsOf = (processes: readonly string[]) => new Set(processes.map((id) => hostOf(state, id))).size
  return hostsOf(ids) === 1 && hostsOf(presentMembers(state).map(({ id }) => id)) >= MIN_HOSTS
}

/** A disk that runs short of space cuts the wait to this share. */
const HURRIED_SHARE = 1 / 12

/** Tells when the members that are away have been waited for long enough. */
export class Patience {
  readonly #waitMs: number
  /** By member: when it was first missed, and the room on this node's disk then. */
  #away = new Map<string, { readonly sinceMs: number; readonly roomBytes: number }>()
  #isOver = new Set<string>()

  constructor(waitMs: number) {
    this.#waitMs = waitMs
  }

  /** `roomBytes`: the free space above the floor. */
  tick(nowMs: number, away: readonly string[], roomBytes: number): void {
    if (away.length === 0 && this.#away.size === 0) return
    this.#away = new Map(away.map((id) => [id, this.#away.get(id) ?? { sinceMs: nowMs, roomBytes }]))
    this.#isOver = new Set()
    for (const [id, before] of this.#away) {
      const isShort =
        roomBytes <= 0 || (roomBytes < before.roomBytes / 2 && Number.isFinite(before.roomBytes))
      if (nowMs - before.sinceMs >= this.#waitMs * (isShort ? HURRIED_SHARE : 1)) this.#isOver.add(id)
    }
  }

  /** True if a round may leave all these processes out. */
  mayLeaveOut(ring: Pick<Ring, 'members' | 'owners'>, ids: readonly string[]): boolean {
    return ids.every((id) => this.#isOver.has(id)) && hasMajorities(ring, (id) => !ids.includes(id))
  }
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
