/**
 * Notices owners that answer pings, but leave forwarded requests unanswered, as behind a congested link. A forward is
 * overdue while there is still time to serve it elsewhere. Its owner then leads no key for this node for a while.
 *
 * A forward to a silent owner (failure-detector.ts) is overdue at once: neither a disk nor a busy key can be the cause.
 */

/** A forward is overdue after half of its time, within these bounds. Sooner, rounds would collide for a slow disk. */
const LEAST_PATIENCE_MS = 500
const MOST_PATIENCE_MS = 2_000
/**
 * Time beyond this between two ticks does not count. This node is then overloaded itself, and so are its peers as a
 * rule. A second leader would only make their rounds collide.
 */
const PUNCTUAL_MS = 50
/** Likewise for slow disks: a forward may take as long as this many writes to this node's own. */
const DISK_WRITES = 32

interface Watched {
  readonly sinceMs: number
  patienceMs: number
  /** Up to this time, the wait has been taken from the patience. */
  countedMs: number
  isOwnerSilent(): boolean
  /** The forwarder clears it when the answer comes. */
  onOverdue: (() => void) | undefined
}

export class OverdueForwards {
  /** Each tick drops those that were answered. */
  #watched: Watched[] = []

  watch(nowMs: number, deadlineMs: number, onOverdue: () => void, isOwnerSilent: () => boolean): Watched {
    const patienceMs = Math.min(MOST_PATIENCE_MS, Math.max(LEAST_PATIENCE_MS, (deadlineMs - nowMs) / 2))
    const watched = { sinceMs: nowMs, patienceMs, countedMs: nowMs, isOwnerSilent, onOverdue }
    this.#watched.push(watched)
    return watched
  }

  tick(nowMs: number, diskWriteMs: number): void {
    if (this.#watched.length === 0) return
    const open = this.#watched.filter(({ onOverdue }) => onOverdue !== undefined)
    for (const watched of open) {
      watched.patienceMs -= Math.min(PUNCTUAL_MS, nowMs - watched.countedMs)
      watched.countedMs = nowMs
    }
    const isOverdue = ({ patienceMs, sinceMs, isOwnerSilent }: Watched) =>
      isOwnerSilent() || (patienceMs <= 0 && nowMs - sinceMs >= DISK_WRITES * diskWriteMs)
    const overdue = open.filter(isOverdue)
    this.#watched = open.filter((watched) => !isOverdue(watched))
    for (const watched of overdue) watched.onOverdue?.()
  }
}
