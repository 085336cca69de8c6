/**
 * Lets a watch go on when a member cannot tell what it has changed since the watch's cursor, as after a crash.
 *
 *     the member's logs   ── mark ╌╌╌╌╌ gap ╌╌╌╌╌ its feed begins ──────────▶
 *     the other owners    ─────────────────────────────▶ they get its rows ──▶
 *
 * The state that a watch showed last rests on a majority of the key's owners. While fewer than a majority have a gap,
 * one of those has an unbroken log. It held the newest state already, or will get it by hints or anti-entropy and tell.
 *
 * A gap stays open, and cursors keep the old mark, until the others have all that the member wrote in it. Otherwise
 * crashes of one owner after another could each hide the same write.
 *
 *     found ──▶ bridged ──▶ compared ──▶ closing ──▶ closed
 *
 *     bridged    the member has kept its rows and partitions since the mark (log-history.ts)
 *     compared   anti-entropy has compared it with all other owners since the gap
 *     closing    the heads of their logs after that are known
 *     closed     the watch has reached those heads
 */
import type { LogPosition } from '../../formats/record-fields.js'
import { quorum } from '../coordinator/quorum.js'
import { covers, type LogHistory } from './log-history.js'

/** What the members have answered about one of them. Times are those of the asking node. */
export interface GapReport {
  readonly askedMs: number
  /** Undefined if that member has not answered. */
  readonly history: LogHistory | undefined
  /** The other owners have all rows that it held at this time. */
  readonly comparedMs: number
  /** The head of each member's log. Undefined unless all have answered. */
  readonly heads: ReadonlyMap<string, LogPosition> | undefined
}

type Stage =
  | { readonly name: 'found' | 'bridged' | 'compared'; readonly sinceMs: number }
  | { readonly name: 'closing'; readonly sinceMs: number; readonly heads: ReadonlyMap<string, LogPosition> }

interface Gap {
  /** The last position before the gap. */
  readonly mark: LogPosition
  stage: Stage
}

/** Checkpoints take a busy watch to the heads by themselves. A replay would show it keys again. */
const CHECKPOINTS_MS = 1_000

/** The open gaps of one watch. */
export class Gaps {
  readonly #gaps = new Map<string, Gap>()

  get size(): number {
    return this.#gaps.size
  }

  has(member: string): boolean {
    return this.#gaps.has(member)
  }

  /** The members that have not said yet whether their gaps can be bridged. */
  get inDoubt(): string[] {
    return [...this.#gaps].flatMap(([member, { stage }]) => (stage.name === 'found' ? member : []))
  }

  /** The member cannot tell its changes between `mark` and now. */
  found(member: string, mark: LogPosition, nowMs: number): void {
    const first = this.#gaps.get(member)?.mark ?? mark
    this.#gaps.set(member, { mark: first, stage: { name: 'found', sinceMs: nowMs } })
  }

  /** True if every majority of these lists of owners has a member without a gap. */
  areMinority(owners: readonly (readonly string[])[]): boolean {
    return owners.every(
      (list) => list.filter((member) => this.#gaps.has(member)).length < quorum(list.length),
    )
  }

  /** The marks for a cursor: a member with a gap has the one from before it. */
  before(marks: ReadonlyMap<string, LogPosition>): Map<string, LogPosition> {
    return new Map([...marks].map(([member, mark]) => [member, this.#gaps.get(member)?.mark ?? mark]))
  }

  /** True if a gap stays open until this member's log is replayed after this mark. */
  waitFor(member: string, mark: LogPosition, nowMs: number): boolean {
    if (this.#gaps.has(member)) return false
    return [...this.#gaps.values()].some(({ stage }) => {
      const head = stage.name === 'closing' ? stage.heads.get(member) : undefined
      return head?.log === mark.log && mark.seq < head.seq && nowMs >= stage.sinceMs + CHECKPOINTS_MS
    })
  }

  /** Takes each gap as far as the reports allow. False if one cannot be bridged: the watch must restart. */
  review(
    reportOn: (member: string) => GapReport | undefined,
    marks: ReadonlyMap<string, LogPosition>,
    nowMs: number,
  ): boolean {
    for (const [member, gap] of this.#gaps) {
      const report = reportOn(member)
      if (report?.history !== undefined && report.askedMs > gap.stage.sinceMs) {
        if (!covers(report.history, gap.mark)) return false
        gap.stage = nextStage(gap.stage, report, marks, nowMs)
      }
      if (gap.stage.name === 'closing' && this.#hasReached(gap.stage.heads, marks)) this.#gaps.delete(member)
    }
    return true
  }

  #hasReached(heads: ReadonlyMap<string, LogPosition>, marks: ReadonlyMap<string, LogPosition>): boolean {
    return [...heads].every(([member, head]) => {
      const mark = marks.get(member)
      return this.#gaps.has(member) || (mark?.log === head.log && mark.seq >= head.seq)
    })
  }
}

function nextStage(
  stage: Stage,
  { comparedMs, heads }: GapReport,
  marks: ReadonlyMap<string, LogPosition>,
  nowMs: number,
): Stage {
  switch (stage.name) {
    case 'found':
    case 'bridged':
      return comparedMs > stage.sinceMs ? { name: 'compared', sinceMs: nowMs } : { ...stage, name: 'bridged' }
    case 'compared':
      return heads === undefined ? stage : { name: 'closing', sinceMs: nowMs, heads }
    case 'closing': {
      // A member has restarted since, so its mark will never be in that log.
      const isOutdated = [...stage.heads].some(([member, { log }]) => marks.get(member)?.log !== log)
      return isOutdated && heads !== undefined ? { name: 'closing', sinceMs: nowMs, heads } : stage
    }
  }
}
