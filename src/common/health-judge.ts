/**
 * Judges which members are sick. Each node has one judge, and each client (docs/internals/protocol.md).
 *
 * A call that fails or is late only raises a *doubt*, since its key, value or timeout may be the cause. Probes decide.
 * A probe that fails, or takes far longer than those of the other members, is a *strike*.
 *
 *     well ── a doubt or a strike ──▶ doubted ── a second strike ──▶ sick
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
const STRIKES_APART_MS = 1_000
/** Each strike after the first adds this much. Strikes are forgotten after the longest probation. */
export const PROBATION_MS = 10_000
export const LONGEST_PROBATION_MS = 30_000
/** So many more healthy members than examined ones are probed, for comparison. */
const MORE_COMPARED = 3
const NEVER = Number.NEGATIVE_INFINITY

/** What a judge knows of one member. */
export class Standing {
  /** Set while it is doubted or sick. The first good probe from then on ends that. */
  avoidedUntilMs: number | undefined
  examinedUntilMs = NEVER
  /** Its own opinion, from its last answer. */
  saysSick = false
  /** Set if its last strike was for a missing answer, and none has come since. */
  silentSinceMs: number | undefined
  /** Set while a probe is unanswered. */
  askedMs: number | undefined
  distanceMs = FARTHEST_MS
  /** What its last probe took beyond the distance. */
  delayMs = 0
  /** Below 1 for one of the processes of a machine, which counts only once. */
  weight = 1
  #strikes = 0
  #struckMs = NEVER

  get isDoubted(): boolean {
    return this.avoidedUntilMs !== undefined
  }

  get isOnProbation(): boolean {
    return this.#strikes > 1
  }

  /** Has it probed, but not avoided. */
  examine(nowMs: number, forMs = 2 * PROBE_EVERY_MS): void {
    this.examinedUntilMs = Math.max(this.examinedUntilMs, nowMs + forMs)
  }

  doubt(nowMs: number, forMs = 0): void {
    this.avoidedUntilMs = Math.max(
      this.avoidedUntilMs ?? NEVER,
      nowMs + Math.min(forMs, LONGEST_PROBATION_MS),
    )
  }

  strike(nowMs: number): void {
    if (!this.isOnProbation && nowMs - this.#struckMs > LONGEST_PROBATION_MS) this.#strikes = 0
    if (nowMs - this.#struckMs >= STRIKES_APART_MS) {
      this.#strikes++
      this.#struckMs = nowMs
    }
    this.#beginProbation(nowMs)
  }

  /** However long a member is silent, that is one strike. So one restart or pause makes none sick. */
  fellSilent(nowMs: number): void {
    if (this.silentSinceMs === undefined) this.strike(nowMs)
    this.silentSinceMs ??= nowMs
  }

  /** Takes the answer to its probe. */
  answered(nowMs: number, isGood: boolean): void {
    if (this.silentSinceMs !== undefined) this.#beginProbation(nowMs)
    else if (!isGood) this.strike(nowMs)
    this.silentSinceMs = undefined
    if (!isGood || !(nowMs >= this.avoidedUntilMs!)) return
    this.avoidedUntilMs = undefined
    this.#strikes = Math.min(1, this.#strikes)
  }

  #beginProbation(nowMs: number): void {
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
    member.distanceMs = Math.min(member.distanceMs, ms)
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
    const isExamined = (one: Member) =>
      one.isDoubted || one.saysSick || one.askedMs !== undefined || nowMs < one.examinedUntilMs
    const examined = reachable.filter(isExamined)
    if (examined.length === 0) return []
    const others = reachable.filter((one) => !isExamined(one)).slice(0, examined.length + MORE_COMPARED)
    this.#compared = [...examined, ...others]
    this.#roundMs = nowMs
    this.#compare(nowMs)
    return this.#compared.filter((one) => {
      if (one.askedMs !== undefined) {
        const isSlow = this.isSlow(nowMs - one.askedMs - one.distanceMs, nowMs)
        if (isSlow) one.fellSilent(nowMs)
        if (nowMs - one.askedMs < PROBE_TIMEOUT_MS) return false
        one.delayMs = PROBE_TIMEOUT_MS
        if (isSlow) one.strike(nowMs)
      }
      one.askedMs = nowMs
      return true
    })
  }

  /** Takes the answer to the open probe. `workMs`: what the member says that its work takes. */
  probed(member: Member, nowMs: number, workMs = 0, refuses = false): void {
    const ms = nowMs - member.askedMs!
    member.askedMs = undefined
    member.distanceMs = Math.min(member.distanceMs + DRIFT_MS, FARTHEST_MS, ms)
    member.delayMs = ms - member.distanceMs + workMs
    this.#compare(nowMs)
    member.answered(nowMs, !refuses && !this.isSlow(member.delayMs, nowMs))
  }

  /** Open probes count with their age, so that a pause of this process delays all alike. */
  #compare(nowMs: number): void {
    const delayOf = ({ delayMs, askedMs = nowMs, distanceMs }: Member) =>
      Math.max(delayMs, nowMs - askedMs - distanceMs)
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
