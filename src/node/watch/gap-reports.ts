/** Asks the members what watches need to know about a gap in one member's log (protocol/watch/gaps.ts). */
import type { Clock } from '../../ports/clock.js'
import type { Membership } from '../../protocol/membership/membership.js'
import type { GapReport } from '../../protocol/watch/gaps.js'
import { ReplicaStatus, type WatchGapAnswer } from '../../wire/messages.js'
import type { QuorumReads } from './quorum-reads.js'

export interface GapReportsDeps {
  readonly clock: Clock
  readonly membership: Membership
  readonly reads: Pick<QuorumReads, 'askAboutGap'>
  /** True if the member is connected and runs a build that keeps no history of its logs. */
  lacksHistory(member: string): boolean
}

interface Subject {
  report: GapReport | undefined
  wantedMs: number
  /** When to ask again; never while a question is open. */
  dueMs: number
}

const ASK_EVERY_MS = 400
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

  /** The latest report on this member. Newer ones are fetched for as long as this is called. */
  on(member: string): GapReport | undefined {
    const subject = this.#subjects.get(member) ?? { report: undefined, wantedMs: 0, dueMs: 0 }
    subject.wantedMs = this.#deps.clock.monotonicMs()
    this.#subjects.set(member, subject)
    return subject.report
  }

  tick(nowMs: number): void {
    for (const [member, subject] of this.#subjects) {
      if (nowMs > subject.wantedMs + WANTED_MS) this.#subjects.delete(member)
      else if (nowMs >= subject.dueMs) this.#ask(member, subject, nowMs)
    }
  }

  #ask(member: string, subject: Subject, askedMs: number): void {
    const { membership, reads, lacksHistory } = this.#deps
    const { members, digest: ring } = membership.ring
    subject.dueMs = Number.POSITIVE_INFINITY
    reads.askAboutGap(member, (all) => {
      const answers = new Map([...all].filter(([, { status }]) => status === ReplicaStatus.ok))
      const logs = lacksHistory(member) ? [] : answers.get(member)?.logs
      const isWhole = members.every((one) => answers.has(one))
      subject.dueMs = askedMs + ASK_EVERY_MS
      subject.report = {
        askedMs,
        history: logs && { ring, logs },
        comparedMs: isWhole ? askedMs - DRIFT * oldestAgeMs(answers.values()) : Number.NEGATIVE_INFINITY,
        heads: isWhole ? new Map([...answers].map(([one, { head }]) => [one, head])) : undefined,
      }
    })
  }
}

function oldestAgeMs(answers: Iterable<WatchGapAnswer>): number {
  return Math.max(...[...answers].map(({ comparedAgoMs }) => comparedAgoMs ?? Number.POSITIVE_INFINITY))
}
