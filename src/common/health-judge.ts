/**
 * Judges which members are sick. Each node has one judge, and each client (docs/internals/protocol.md).
 *
 * A call that fails or is late only raises a *doubt*, since its key, value or timeout may be the cause. Probes decide.
 * A probe that fails, or takes far longer than those of the other members, is a *strike*.
 *
 *     well ── a doubt or a strike ──▶ doubted ── a second strike ──▶ probation
 *       ▲                                │                             │
 *       └──────── a good probe ──────────┴──── 10 to 30 s of them ─────┘
 *
 * No probe is sent while all are well.
 */

/** A probe is slow if its delay exceeds this time plus this multiple of the others' delay. */
const SLOW_MS = 80
const SLOW_TIMES = 4
/** A member's quickest round trip is its distance, and no delay. None is further than around the world. */
const FARTHEST_MS = 350
/** With each probe the distance may grow by this much, so that a longer route becomes usual within hours. */
const DRIFT_MS = 0.01
const PROBE_EVERY_MS = 300
const RAREST_PROBE_MS = 2_000
const PROBE_TIMEOUT_MS = 5_000
/** Probes go on this long after a strike, to catch a fault that comes and goes. */
const EXAMINED_MS = 6_000
/** Closer strikes are one pause. */
export const STRIKES_APART_MS = 1_000
/** Each strike after the first adds this much. Strikes are forgotten after the longest probation. */
export const PROBATION_MS = 10_000
export const LONGEST_PROBATION_MS = 30_000
/** So many more healthy members than examined ones are probed, for comparison. */
const MORE_COMPARED = 3
const NEVER = Number.NEGATIVE_INFINITY

/** What a judge knows of one member. Only its methods change it. */
export class Standing {
  #trust: 'well' | 'doubted' | 'probation' = 'well'
  #avoidedUntilMs = NEVER
  #examinedUntilMs = NEVER
  #strikes = 0
  #struckMs = NEVER
  #silentSinceMs: number | undefined
  #askedMs: number | undefined
  #distanceMs = FARTHEST_MS
  #delayMs = 0

  /** Its own opinion, from its last answer. */
  get saysSick(): boolean {
    return false
  }

  /** Below 1 for one of the processes of a machine, which counts only once. */
  get weight(): number {
    return 1
  }

  /** The part of its latest probe's delay that is no evidence against it. */
  get excusedMs(): number {
    return 0
  }

  /** Also while it is on probation. */
  get isDoubted(): boolean {
    return this.#trust !== 'well'
  }

  get isOnProbation(): boolean {
    return this.#trust === 'probation'
  }

  /** Set while a probe is unanswered. */
  get askedMs(): number | undefined {
    return this.#askedMs
  }

  get distanceMs(): number {
    return this.#distanceMs
  }

  /** What its last probe took beyond the distance. */
  get delayMs(): number {
    return this.#delayMs
  }

  /** Once this is 0, the next good probe makes it well. */
  avoidedForMs(nowMs: number): number {
    return Math.max(0, this.#avoidedUntilMs - nowMs)
  }

  /** 0 unless its last strike was for a missing answer, and none has come since. */
  silentForMs(nowMs: number): number {
    return nowMs - (this.#silentSinceMs ?? nowMs)
  }

  /** What its open probe has taken so far, beyond the distance. */
  overdueMs(nowMs: number): number {
    return nowMs - (this.#askedMs ?? nowMs) - this.#distanceMs
  }

  isExamined(nowMs: number): boolean {
    return this.isDoubted || this.saysSick || this.#askedMs !== undefined || nowMs < this.#examinedUntilMs
  }

  /** Has it probed, but not avoided. */
  examine(nowMs: number, forMs = 2 * PROBE_EVERY_MS): void {
    this.#examinedUntilMs = Math.max(this.#examinedUntilMs, nowMs + forMs)
  }

  doubt(nowMs: number, forMs = 0): void {
    if (this.#trust === 'well') this.#trust = 'doubted'
    this.#avoidedUntilMs = Math.max(this.#avoidedUntilMs, nowMs + Math.min(forMs, LONGEST_PROBATION_MS))
  }

  strike(nowMs: number): void {
    if (!this.isOnProbation && nowMs - this.#struckMs > LONGEST_PROBATION_MS) this.#strikes = 0
    if (nowMs - this.#struckMs >= STRIKES_APART_MS) {
      if (++this.#strikes > 1) this.#trust = 'probation'
      this.#struckMs = nowMs
    }
    this.#avoidForStrikes(nowMs)
  }

  /** However long a member is silent, that is one strike. So one restart or pause makes none sick. */
  fellSilent(nowMs: number): void {
    if (this.#silentSinceMs === undefined) this.strike(nowMs)
    this.#silentSinceMs ??= nowMs
  }

  /** Takes the time of any answer. */
  took(ms: number): void {
    this.#distanceMs = Math.min(this.#distanceMs, ms)
  }

  asked(nowMs: number): void {
    this.#askedMs = nowMs
  }

  /** Ends the open probe, which got no answer. */
  unanswered(delayMs = this.#delayMs): void {
    this.#askedMs = undefined
    this.#delayMs = delayMs
  }

  /** Ends the open probe with its answer. `workMs`: what the member says that its work takes. */
  timed(nowMs: number, workMs: number): void {
    const ms = nowMs - this.#askedMs!
    this.#askedMs = undefined
    this.#distanceMs = Math.min(this.#distanceMs + DRIFT_MS, FARTHEST_MS, ms)
    this.#delayMs = ms - this.#distanceMs + workMs
  }

  /** Takes the verdict on an answer to its probe. */
  answered(nowMs: number, isGood: boolean): void {
    if (this.#silentSinceMs !== undefined) this.#avoidForStrikes(nowMs)
    else if (!isGood) this.strike(nowMs)
    this.#silentSinceMs = undefined
    if (isGood && nowMs >= this.#avoidedUntilMs) this.becomeWell()
  }

  protected becomeWell(): void {
    this.#trust = 'well'
    this.#avoidedUntilMs = NEVER
    this.#strikes = Math.min(1, this.#strikes)
  }

  #avoidForStrikes(nowMs: number): void {
    this.doubt(nowMs, PROBATION_MS * (this.#strikes - 1))
    this.examine(nowMs, EXAMINED_MS)
  }
}

export class HealthJudge<Member extends Standing> {
  readonly #quantile: number
  /** The members of the last round of probes. */
  #compared: readonly Member[] = []
  #roundMs = NEVER
  #usualDelayMs = 0

  /** `quantile`: that of all delays with which one is compared. */
  constructor(quantile: number) {
    this.#quantile = quantile
  }

  /** The delay with which the last probe was compared. */
  get usualDelayMs(): number {
    return this.#usualDelayMs
  }

  /** True if this is far more than the last probes took, or long where there were none. */
  isSlow(delayMs: number, nowMs: number): boolean {
    return isSlowBeside(delayMs, nowMs - this.#roundMs < PROBATION_MS ? this.#usualDelayMs : 0)
  }

  /** Takes the time of any answer. */
  took(member: Member, ms: number, nowMs: number): void {
    member.took(ms)
    if (this.isSlow(ms - member.distanceMs, nowMs)) member.examine(nowMs)
  }

  /** Makes the next probes due at once. */
  hurry(): void {
    this.#roundMs -= RAREST_PROBE_MS
  }

  /** Call it often. Returns the members to probe now. Where all are slow or many are examined, probes are rarer. */
  due(nowMs: number, reachable: readonly Member[]): Member[] {
    const everyMs = Math.max(PROBE_EVERY_MS, SLOW_TIMES * this.#usualDelayMs, 30 * this.#compared.length)
    if (nowMs - this.#roundMs < Math.min(everyMs, RAREST_PROBE_MS)) return []
    const examined = reachable.filter((one) => one.isExamined(nowMs))
    if (examined.length === 0) return []
    const others = reachable.filter((one) => !one.isExamined(nowMs)).slice(0, examined.length + MORE_COMPARED)
    this.#compared = [...examined, ...others]
    this.#roundMs = nowMs
    this.#compare(nowMs)
    return this.#compared.filter((one) => {
      if (one.askedMs !== undefined) {
        const isSlow = this.isSlow(one.overdueMs(nowMs) - one.excusedMs, nowMs)
        if (isSlow) one.fellSilent(nowMs)
        if (nowMs - one.askedMs < PROBE_TIMEOUT_MS) return false
        one.unanswered(PROBE_TIMEOUT_MS)
        if (isSlow) one.strike(nowMs)
      }
      one.asked(nowMs)
      return true
    })
  }

  /** Takes the answer to the open probe. `workMs`: what the member says that its work takes. */
  probed(member: Member, nowMs: number, workMs = 0, refuses = false): void {
    member.timed(nowMs, workMs)
    this.#compare(nowMs)
    member.answered(nowMs, !refuses && !this.isSlow(member.delayMs - member.excusedMs, nowMs))
  }

  /** Open probes count with their age, so that a pause of this process delays all alike. */
  #compare(nowMs: number): void {
    const delayOf = (one: Member) => Math.max(one.delayMs, one.overdueMs(nowMs))
    let below = this.#quantile * weightOf(this.#compared)
    for (const one of [...this.#compared].sort((a, b) => delayOf(a) - delayOf(b))) {
      this.#usualDelayMs = delayOf(one)
      below -= one.weight
      if (below < 0) return
    }
  }
}

export function isSlowBeside(delayMs: number, usualMs: number): boolean {
  return delayMs > SLOW_MS + SLOW_TIMES * usualMs
}

/** The members on probation. If most are, the fault is more likely the judge's own, and none counts. */
export function onProbation<Member extends Standing>(members: readonly Member[]): Member[] {
  return unlessMost(
    members.filter(({ isOnProbation }) => isOnProbation),
    members,
  )
}

export function unlessMost<Member extends Standing>(some: Member[], all: readonly Member[]): Member[] {
  return 2 * weightOf(some) > weightOf(all) ? [] : some
}

function weightOf(members: readonly Standing[]): number {
  return members.reduce((sum, { weight }) => sum + weight, 0)
}
