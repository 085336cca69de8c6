/**
 * A node's judgement of the members, itself among them. Requests, probes and the failure detector teach it, and every
 * choice of a member asks it. The dearer it is to change a choice, the worse a member must be:
 *
 *     avoided   it is doubted or sick             reads, listings and forwards choose others
 *     sick      probes confirm it, or it says so  it leads no atomic key, and its clients are told
 *     failing   calls through it fail too         it no longer orders the writes with `rerun`
 *
 * Health only orders choices. A sick member still gets every write, and is asked when the others are not enough.
 */
import {
  HealthJudge,
  LONGEST_PROBATION_MS,
  onProbation,
  PROBATION_MS,
  Standing,
  unlessMost,
} from '../../common/health-judge.js'
import type { HealthAnswer } from '../../wire/health.js'

/** A late member is avoided this many times as long as its answer was overdue, so a short pause is soon forgotten. */
const TIMES_AVOIDED = 50
/**
 * Under load every member is a little late now and then. That counts only if its time to be avoided is at least this
 * part of the longest, or requests would turn back to the worst.
 */
const PART_OF_WORST = 1 / 4
const MEDIAN = 1 / 2
/**
 * Under overload, calls fail everywhere and some member always looks sick. So a failure counts only if the recent
 * peak of the median delay is below this time, or below this part of the member's own delay.
 */
const CALM_MS = 40
const CALM_PART = 1 / 20
const HALF_LIFE_MS = 3_000

export class MemberStanding extends Standing {
  /** Its opinion of this node. */
  findsUsSick = false
  isFailing = false
  /** It has left a forwarded atomic request unanswered. The key may be the cause, so no other node is told. */
  isChoked = false
  /** Its connection has broken since it last answered a probe. */
  hasBrokenLink = false
  /** The one overdue answer that is being timed. */
  overdue: { readonly conversation: number; readonly sinceMs: number } | undefined
  /** What its disk took at the last probe. */
  disk: Pick<HealthAnswer, 'readMs' | 'writeMs'> = { readMs: 0, writeMs: 0 }
  readonly id: string

  constructor(id: string) {
    super()
    this.id = id
  }
}

export class MemberHealth {
  readonly judge = new HealthJudge<MemberStanding>(MEDIAN)
  readonly #members = new Map<string, MemberStanding>()
  #connected: readonly MemberStanding[] = []
  #avoided: readonly string[] = []
  #sick: readonly string[] = []
  #peak = { delayMs: 0, atMs: 0 }

  /** How many connected members are avoided. */
  get avoided(): number {
    return this.#avoided.length
  }

  get sick(): readonly string[] {
    return this.#sick
  }

  readonly isAvoided = (member: string): boolean => this.#avoided.includes(member)
  readonly isSick = (member: string): boolean => this.#sick.includes(member)
  readonly isFailing = (member: string): boolean => this.isSick(member) && this.of(member).isFailing

  mayLead(member: string): boolean {
    return !this.isSick(member) && !(this.#avoided.length > 0 && this.of(member).isChoked)
  }

  of(id: string): MemberStanding {
    return this.#members.get(id) ?? this.#members.set(id, new MemberStanding(id)).get(id)!
  }

  /** The members that are not avoided, or else those that are not sick, or else all. */
  best(members: readonly string[]): readonly string[] {
    if (this.#avoided.length === 0) return members
    return unless(this.isAvoided, unless(this.isSick, members))
  }

  /** How long a sick member takes for so many round trips and a read, and perhaps a write. 0 for any other. */
  expectedMs(member: string, trips: number, writes: boolean): number {
    if (!this.isSick(member)) return 0
    const { distanceMs, delayMs, disk } = this.of(member)
    const tripMs = distanceMs + delayMs - disk.readMs - disk.writeMs
    return trips * tripMs + disk.readMs + (writes ? disk.writeMs : 0)
  }

  overdue(member: string, conversation: number, nowMs: number): void {
    const standing = this.of(member)
    if (standing.overdue !== undefined) return
    standing.overdue = { conversation, sinceMs: nowMs }
    this.doubt(member, nowMs)
  }

  /** Call it for every answer, also if its conversation has ended. */
  answered(member: string, conversation: number): void {
    const standing = this.of(member)
    if (standing.overdue?.conversation === conversation) standing.overdue = undefined
  }

  doubt(member: string, nowMs: number, forMs = 0): void {
    this.of(member).doubt(nowMs, forMs)
    this.review(nowMs)
  }

  choked(member: string, nowMs: number): void {
    this.of(member).isChoked = true
    this.doubt(member, nowMs, PROBATION_MS)
  }

  /** True if it is sick while the others are calm. */
  isToBlame(member: string): boolean {
    return this.isSick(member) && this.#peak.delayMs < Math.max(CALM_MS, CALM_PART * this.of(member).delayMs)
  }

  /** An ordered write through this member has failed. */
  failed(member: string, nowMs: number): void {
    if (this.isToBlame(member)) this.of(member).isFailing = true
    else this.of(member).examine(nowMs)
  }

  /** Drops what is known of former members. */
  keepOnly(isPresent: (member: string) => boolean): void {
    for (const id of this.#members.keys()) if (!isPresent(id)) this.#members.delete(id)
  }

  /** Call it at each tick, and after a change of a standing that must count at once. */
  review(nowMs: number, connected = this.#connected): void {
    this.#connected = connected
    const keptMs = this.#peak.delayMs / 2 ** ((nowMs - this.#peak.atMs) / HALF_LIFE_MS)
    this.#peak = { delayMs: Math.max(keptMs, this.judge.usualDelayMs), atMs: nowMs }
    const unwell = connected.filter((one) => one.isDoubted || one.saysSick || one.overdue !== undefined)
    if (unwell.length === 0 && this.#avoided.length === 0) return
    for (const one of unwell) {
      if (one.overdue === undefined) continue
      const overdueMs = nowMs - one.overdue.sinceMs
      one.doubt(nowMs, TIMES_AVOIDED * overdueMs)
      if (TIMES_AVOIDED * overdueMs >= LONGEST_PROBATION_MS) one.overdue = undefined
    }
    const struck = onProbation(connected)
    const sick = unwell.filter((one) => one.saysSick || struck.includes(one))
    for (const one of connected) {
      one.isFailing &&= sick.includes(one)
      one.isChoked &&= one.isDoubted
    }
    const leftMs = ({ avoidedUntilMs = nowMs }: Standing) => Math.max(0, avoidedUntilMs - nowMs)
    const leastMs = PART_OF_WORST * Math.max(...unwell.map(leftMs))
    // Disks tend to fill up together, and the last good member cannot do the work of all.
    this.#sick = unlessMost(sick, connected).map(({ id }) => id)
    this.#avoided = unwell.flatMap((one) =>
      this.isSick(one.id) || (one.isDoubted && leftMs(one) >= leastMs) ? one.id : [],
    )
  }
}

/** Leaves out the bad members, unless all are. */
export function unless(isBad: (member: string) => boolean, members: readonly string[]): readonly string[] {
  return members.some(isBad) && !members.every(isBad) ? members.filter((member) => !isBad(member)) : members
}
