/** Asks the members what watches need to know about a gap in one member's log (protocol/watch/gaps.ts). */
import type { Clock } from '../../../ports/clock.js'
import type { Scheduler } from '../../../ports/scheduler.js'
import type { Membership } from '../../../protocol/membership/membership.js'
import type { GapReport } from '../../../protocol/watch/gaps.js'
import { ReplicaStatus, type WatchGapAnswer } from '../../../wire/messages.js'
import type { QuorumReads } from './quorum-reads.js'

export interface GapReportsDeps {
  readonly clock: Clock
  readonly scheduler: Scheduler
  readonly membership: Membership
  readonly reads: Pick<QuorumReads, 'askAboutGap'>
}

/** Makes a report from the answers of these members. */
type ReportOf = (members: readonly string[]) => GapReport

interface Subject {
  /** The members that watches have wanted to hear since the last question. */
  readonly wanted: Set<string>
  /** The watches that wait for the next hurried question. */
  readonly waiting: (() => void)[]
  /** Of the last question to all wanted members. */
  full: ReportOf | undefined
  /** Of the last hurried question. It closes no gap, so it must not replace the full one. */
  hurried: ReportOf | undefined
  wantedMs: number
  /** When to ask again; never while a question is open. */
  dueMs: number
}

const ASK_EVERY_MS = 400
/** Watches that find a gap within this time share one hurried question. */
const HURRY_MS = 10
/** A member that no watch has asked about for this long is forgotten. */
const WANTED_MS = 2_000
/** An age was measured by another node's clock, which may be slower. */
const DRIFT = 1.25

/** All watches of a node share the reports. */
export class GapReports {
  readonly #deps: GapReportsDeps
  readonly #subjects = new Map<string, Subject>()

  constructor(deps: GapReportsDeps) {
    this.#deps = deps
  }

  /** The latest report on this member by those of a scope. Newer ones are fetched for as long as this is called. */
  on(member: string, among: readonly string[], isHurried: boolean): GapReport | undefined {
    const subject = this.#subjects.get(member) ?? {
      wanted: new Set<string>(),
      waiting: [],
      full: undefined,
      hurried: undefined,
      wantedMs: 0,
      dueMs: 0,
    }
    subject.wantedMs = this.#deps.clock.monotonicMs()
    this.#subjects.set(member, subject)
    for (const one of among) subject.wanted.add(one)
    return ((isHurried && subject.hurried) || subject.full)?.(among)
  }

  /**
   * Asks only that member, for a watch that is not ready. The other questions wait for a tick and for all members,
   * also sick ones, since a gap closes only if all have answered.
   */
  hurry(member: string, reported: () => void): void {
    this.on(member, [], true)
    const subject = this.#subjects.get(member)!
    if (subject.waiting.push(reported) > 1) return
    this.#deps.scheduler.after(HURRY_MS, () => {
      const waiting = subject.waiting.splice(0)
      this.#fetch(member, [member], (reportOf) => {
        subject.hurried = reportOf
        for (const wake of waiting) wake()
      })
    })
  }

  tick(nowMs: number): void {
    for (const [member, subject] of this.#subjects) {
      if (nowMs > subject.wantedMs + WANTED_MS) this.#subjects.delete(member)
      else if (nowMs >= subject.dueMs && subject.wanted.size > 0) this.#ask(member, subject, nowMs)
    }
  }

  #ask(member: string, subject: Subject, askedMs: number): void {
    const asked = [...subject.wanted]
    subject.wanted.clear()
    subject.dueMs = Number.POSITIVE_INFINITY
    this.#fetch(member, asked, (reportOf) => {
      subject.full = reportOf
      // A watch ignores a report that was asked for before it found its gap.
      if (subject.hurried && subject.hurried([]).askedMs <= askedMs) subject.hurried = undefined
      subject.dueMs = askedMs + ASK_EVERY_MS
    })
  }

  #fetch(member: string, asked: readonly string[], done: (reportOf: ReportOf) => void): void {
    const { clock, membership, reads } = this.#deps
    const { moving, digest: ring } = membership.ring
    const askedMs = clock.monotonicMs()
    reads.askAboutGap(member, asked, (all) => {
      const answers = new Map([...all].filter(([, { status }]) => status === ReplicaStatus.ok))
      // No member has a history during a move. It would hardly ever say so, since its ring keeps differing from this one.
      const logs = moving.size > 0 ? [] : answers.get(member)?.logs
      done((members) => {
        const theirs = members.flatMap((one) => answers.get(one) ?? [])
        const isWhole = theirs.length === members.length
        return {
          askedMs,
          history: logs && { ring, logs },
          comparedMs: isWhole ? askedMs - DRIFT * oldestAgeMs(theirs) : Number.NEGATIVE_INFINITY,
          heads: isWhole ? new Map(theirs.map(({ head }, at) => [members[at]!, head])) : undefined,
        }
      })
    })
  }
}

function oldestAgeMs(answers: Iterable<WatchGapAnswer>): number {
  return Math.max(...[...answers].map(({ comparedAgoMs }) => comparedAgoMs ?? Number.POSITIVE_INFINITY))
}
