/**
 * A node's judgement of the members, itself among them. Requests, probes and the failure detector teach it, and every
 * choice of a member asks it. member-standing.ts has the states.
 *
 * Health only orders choices. A sick member still gets every write, and is asked when the others are not enough.
 */
import { HealthJudge, onProbation, unlessMost } from '../../common/health-judge.js'
import { MemberStanding } from './member-standing.js'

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

  mayLead(member: string): boolean {
    return !this.isSick(member) && !(this.#avoided.length > 0 && this.of(member).isChoked)
  }

  /**
   * The owners that may order writes. Two that did so side by side would merge updates, so all nodes must pass over the
   * same ones. Hence a member that anyone finds failing tells everyone, and counts as failing while others are left.
   */
  orderers(owners: readonly string[]): readonly string[] {
    const working = owners.filter((owner) => this.of(owner).state !== 'failing')
    return unless((owner) => this.of(owner).saysFailing, working)
  }

  of(id: string): MemberStanding {
    return this.#members.get(id) ?? this.#members.set(id, new MemberStanding(id)).get(id)!
  }

  /** The members that are not avoided, or else those that are not sick, or else all. */
  best(members: readonly string[]): readonly string[] {
    if (this.#avoided.length === 0) return members
    return unless(this.isAvoided, unless(this.isSick, members))
  }

  /** The expected time of `trips` round trips, a read and an optional write at a sick member. 0 for others. */
  expectedMs(member: string, trips: number, writes: boolean): number {
    return this.isSick(member) ? this.of(member).expectedMs(trips, writes) : 0
  }

  overdue(member: string, conversation: number, nowMs: number): void {
    if (this.of(member).awaited(conversation, nowMs)) this.review(nowMs)
  }

  /** Call it for every answer, also if its conversation has ended. */
  answered(member: string, conversation: number): void {
    this.of(member).arrived(conversation)
  }

  doubt(member: string, nowMs: number, forMs = 0): void {
    this.of(member).doubt(nowMs, forMs)
    this.review(nowMs)
  }

  choked(member: string, nowMs: number, waitedMs: number): void {
    this.of(member).choke(nowMs, waitedMs)
    this.review(nowMs)
  }

  /** True if it is sick while the others are calm. */
  isToBlame(member: string): boolean {
    return this.isSick(member) && this.#areOthersCalm(this.of(member))
  }

  /** True if it is avoided, and no other member is avoided or slow. Where all are slow, each is avoided now and then. */
  isLateAlone(member: string): boolean {
    return this.#avoided.length === 1 && this.isAvoided(member) && this.#areOthersCalm(this.of(member))
  }

  #areOthersCalm({ delayMs }: MemberStanding): boolean {
    return this.#peak.delayMs < Math.max(CALM_MS, CALM_PART * delayMs)
  }

  /** An ordered write through this member has failed: at a deadline of `timeMs`, or else for its disk or its quorum. */
  failed(member: string, nowMs: number, timeMs?: number): void {
    const standing = this.of(member)
    if (this.isToBlame(member) && standing.explains(timeMs)) standing.become('failing')
    else standing.examine(nowMs)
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
    const unwell = connected.filter((one) => one.isUnwell || one.state !== 'well')
    if (unwell.length === 0 && this.#avoided.length === 0) return
    for (const one of unwell) one.tick(nowMs)
    const struck = onProbation(connected)
    // Disks tend to fill up together, and the last good member cannot do the work of all.
    const sick = unlessMost(
      unwell.filter((one) => one.saysSick || struck.includes(one)),
      connected,
    )
    const leastMs = PART_OF_WORST * Math.max(...unwell.map((one) => one.avoidedForMs(nowMs)))
    for (const one of unwell) {
      if (!sick.includes(one))
        one.become(one.isDoubted && one.avoidedForMs(nowMs) >= leastMs ? 'avoided' : 'well')
      else if (one.state !== 'failing')
        one.become(one.isTooSlowToOrder(nowMs) && this.#areOthersCalm(one) ? 'failing' : 'sick')
    }
    this.#sick = sick.map(({ id }) => id)
    this.#avoided = unwell.flatMap(({ id, state }) => (state === 'well' ? [] : id))
  }
}

/** Leaves out the bad members, unless all are. */
export function unless(isBad: (member: string) => boolean, members: readonly string[]): readonly string[] {
  return members.some(isBad) && !members.every(isBad) ? members.filter((member) => !isBad(member)) : members
}
