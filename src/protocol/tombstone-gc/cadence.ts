/**
 * Decides when members begin their rounds, so that a delete costs about the same in a cluster of any size.
 *
 * A round makes each of M members sync its disk and flush its links to all others: M² messages, however few keys it has.
 * If each member began rounds by itself, an interval would take M³. So in a large cluster all begin at the same moment of
 * the cluster's time, and a member serves the rounds that reach it together with one sync and one flush. The interval
 * grows with M, as does the cluster's rate of deletes, so these M² messages are shared by M² times as many keys.
 *
 * Only the cost depends on the clocks. A round is safe whenever it begins.
 */

/** Up to this many members, rounds are cheap enough to run one by one. */
const SMALL_CLUSTER = 3
/** The longest interval, as a multiple of the shortest: a minute by default. */
const MAX_STRETCH = 12
/** The share of the shortest interval within which the rounds of one turn arrive. It covers a tick and the clocks' skew. */
const GATHER_SHARE = 1 / 16
/** A turn that is nearer than this share of the interval is the one that has just begun, by a slightly different clock. */
const SAME_TURN_SHARE = 1 / 16

export interface Cadence {
  readonly intervalMs: number
  /** How long a member waits for further rounds before its flush. 0 in a small cluster. */
  readonly gatherMs: number
}

/** `everyMs`: the interval of a small cluster. `members` counts processes. */
export function cadenceOf(everyMs: number, members: number): Cadence {
  const stretch = Math.min(MAX_STRETCH, Math.max(1, members / SMALL_CLUSTER))
  const gatherMs = members > SMALL_CLUSTER ? everyMs * GATHER_SHARE : 0
  return { intervalMs: Math.ceil(everyMs * stretch), gatherMs }
}

/** The time until all members begin their next rounds. */
export function untilNextTurnMs({ intervalMs }: Cadence, wallMs: number): number {
  const leftMs = intervalMs - (wallMs % intervalMs)
  return leftMs < intervalMs * SAME_TURN_SHARE ? leftMs + intervalMs : leftMs
}
