/** Asks the members what watches need to know about a gap in one member's log (protocol/watch/gaps.ts). */
import type { Clock } from '../../ports/clock.js'
import type { Scheduler } from '../../ports/scheduler.js'
import type { Membership } from '../../protocol/membership/membership.js'
import type { GapReport } from '../../protocol/watch/gaps.js'
import { ReplicaStatus, type WatchGapAnswer } from '../../wire/messages.js'
import type { QuorumReads } from './quorum-reads.js'

export interface GapReportsDeps {
  readonly clock: Clock
  readonly scheduler: Scheduler
  readonly membership: Membership
  readonly reads: Pick<QuorumReads, 'askAboutGap'>
  /** True if the member is connected and runs a build that keeps no history of its logs. */
  lacksHistory(member: string): boolean
}

interface Subject {
  /** The members that watches have wanted to hear since the last question. */
  readonly wanted: Set<string>
  /** Called when the next question has been answered. Each is of a watch that is not ready. */
  readonly waiting: (() => void)[]
  /** Makes a report from the last answers of these members. */
  reportOf: ((members: readonly string[]) => GapReport) | undefined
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

  /** The latest report on this member by those of a scope. Newer ones are fetched for as long as this is called. */
  on(member: string, among: readonly string[]): GapReport | undefined {
    const subject = this.#subjects.get(member) ?? {
      wanted: new Set<string>(),
      waiting: [],
      reportOf: undefined,
      wantedMs: 0,
      dueMs: 0,
    }
    subject.wantedMs = this.#deps.clock.monotonicMs()
    this.#subjects.set(member, subject)
    for (const one of among) subject.wanted.add(one)
    return subject.reportOf?.(among)
  }

  /** Fetches a report without waiting for a tick. */
  hurry(member: string, among: readonly string[], reported: () => void): void {
    this.on(member, among)
    const subject = this.#subjects.get(member)!
    if (subject.waiting.push(reported) === 1) this.#askSoon(subject)
  }

  /** Only a question that is later than a gap counts for it. */
  #askSoon(subject: Subject): void {
    if (subject.dueMs === Number.POSITIVE_INFINITY) return
    subject.dueMs = 0
    this.#deps.scheduler.after(1, () => this.tick(this.#deps.clock.monotonicMs()))
  }

  tick(nowMs: number): void {
    for (const [member, subject] of this.#subjects) {
      if (nowMs > subject.wantedMs + WANTED_MS) this.#subjects.delete(member)
      else if (nowMs >= subject.dueMs && subject.wanted.size > 0) this.#ask(member, subject, nowMs)
    }
  }

  #ask(member: string, subject: Subject, askedMs: number): void {
    const { membership, reads, lacksHistory } = this.#deps
    const { moving, digest: ring } = membership.ring
    const asked = [...subject.wanted]
    const waiting = subject.waiting.splice(0)
    subject.wanted.clear()
    subject.dueMs = Number.POSITIVE_INFINITY
    reads.askAboutGap(member, asked, (all) => {
      const answers = new Map([...all].filter(([, { status }]) => status === ReplicaStatus.ok))
      // No member has a history during a move. It would hardly ever say so, since its ring keeps differing from this one.
      const logs = lacksHistory(member) || moving.size > 0 ? [] : answers.get(member)?.logs
      subject.dueMs = askedMs + ASK_EVERY_MS
      subject.reportOf = (members) => {
        const theirs = members.flatMap((one) => answers.get(one) ?? [])
        const isWhole = theirs.length === members.length
        return {
          askedMs,
          history: logs && { ring, logs },
          comparedMs: isWhole ? askedMs - DRIFT * oldestAgeMs(theirs) : Number.NEGATIVE_INFINITY,
          heads: isWhole ? new Map(theirs.map(({ head }, at) => [members[at]!, head])) : undefined,
        }
      }
      if (subject.waiting.length > 0) this.#askSoon(subject)
      for (const reported of waiting) reported()
    })
  }
}

function oldestAgeMs(answers: Iterable<WatchGapAnswer>): number {
  return Math.max(...[...answers].map(({ comparedAgoMs }) => comparedAgoMs ?? Number.POSITIVE_INFINITY))
}
