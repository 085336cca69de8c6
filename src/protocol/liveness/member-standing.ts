/**
 * What a node knows of one member, or of itself. The dearer it is to change a choice, the worse the member must be:
 *
 *     well
 *     avoided   it is doubted                           reads, listings and forwards choose others
 *     sick      it is on probation, or says so          it leads no atomic key, and its clients are told
 *     failing   probes show that it cannot order a      it orders no write with `rerun`, until it is no longer sick
 *               write in the time that callers give
 *
 * No call alone makes a member sick or failing, since its timeout, key or value may be why it was late.
 */
import { LONGEST_PROBATION_MS, PROBATION_MS, STRIKES_APART_MS, Standing } from '../../common/health-judge.js'
import type { HealthAnswer, Opinions } from '../../wire/health.js'

export type MemberState = 'well' | 'avoided' | 'sick' | 'failing'

export const NO_OPINIONS: Opinions = { isSick: false, findsYouSick: false }

/** A late member is avoided this many times as long as its answer was overdue, so a short pause is soon forgotten. */
const TIMES_AVOIDED = 50
/** About what a client gives its first attempt by default. */
const FAIR_TIME_MS = 2_000
/** What is left of that for an update whose read was slow. A write that had less time says nothing of its owner. */
const LEAST_FAIR_TIME_MS = 1_500
/** An ordered write is forwarded, and its owner then reads and writes. */
const ORDERED_TRIPS = 3
/** Every disk stalls now and then. Its delay is a strike only if it is this long, or has lasted for about LASTING_MS. */
const STALL_MS = 1_200
const LASTING_MS = 2_500

export class MemberStanding extends Standing {
  readonly id: string
  #state: MemberState = 'well'
  #weight = 1
  #opinions = NO_OPINIONS
  #isChoked = false
  /** Its connection has broken since it last answered a probe. */
  #hasBrokenLink = false
  /** The one overdue answer that is being timed. */
  #overdue: { readonly conversation: number; readonly sinceMs: number } | undefined
  /** From the last probe, and the round trip of the one before. */
  #probe = { atMs: 0, tripMs: 0, tripBeforeMs: 0, readMs: 0, writeMs: 0, refuses: false, isDiskSlow: false }
  /** Grows while probes find its disk slow, and shrinks half as fast otherwise. */
  #slowDiskMs = 0

  constructor(id: string) {
    super()
    this.id = id
  }

  get state(): MemberState {
    return this.#state
  }

  override get weight(): number {
    return this.#weight
  }

  override get saysSick(): boolean {
    return this.#opinions.isSick
  }

  get saysFailing(): boolean {
    return this.#opinions.failing?.self === true
  }

  get findsUsSick(): boolean {
    return this.#opinions.findsYouSick
  }

  /** A member that is sick itself may blame others for its own links. */
  get findsUsFailing(): boolean {
    return this.#opinions.failing?.you === true && !this.saysSick
  }

  /** It has left a forwarded atomic request unanswered. The key may be the cause, so no other node is told. */
  get isChoked(): boolean {
    return this.#isChoked
  }

  /** One of its answers is overdue right now. */
  get isAwaited(): boolean {
    return this.#overdue !== undefined
  }

  get isUnwell(): boolean {
    return this.isDoubted || this.saysSick || this.isAwaited
  }

  override get excusedMs(): number {
    const { readMs, writeMs } = this.#probe
    return this.askedMs === undefined && this.#mayBeStall ? readMs + writeMs : 0
  }

  get #mayBeStall(): boolean {
    return this.#probe.readMs + this.#probe.writeMs < STALL_MS && this.#slowDiskMs < LASTING_MS
  }

  /** The delay of its last or open probe, without its disk. */
  linkDelayMs(nowMs: number): number {
    return Math.max(this.delayMs - this.#probe.readMs - this.#probe.writeMs, this.overdueMs(nowMs))
  }

  /** The expected time of `trips` round trips and a disk read, plus a disk write if `writes` is set. */
  expectedMs(trips: number, writes: boolean): number {
    const { readMs, writeMs } = this.#probe
    const tripMs = this.distanceMs + this.delayMs - readMs - writeMs
    return trips * tripMs + readMs + (writes ? writeMs : 0)
  }

  /**
   * One slow link is crossed once. Only a member that is sick for most others has a slow way to its quorum too. A delay
   * that the probe before did not have is taken for a single loss or pause.
   */
  isTooSlowToOrder(nowMs: number): boolean {
    const { tripMs, tripBeforeMs, readMs, writeMs, refuses } = this.#probe
    const forwardMs = Math.max(tripMs, this.overdueMs(nowMs), this.silentForMs(nowMs))
    const quorumMs = this.saysSick ? (ORDERED_TRIPS - 1) * Math.min(tripMs, tripBeforeMs) : 0
    return refuses || forwardMs + quorumMs + readMs + writeMs > FAIR_TIME_MS
  }

  /** True if its probes account for the failure of an ordered write, which has timed out if it has a `timeMs`. */
  explains(timeMs: number | undefined): boolean {
    if (timeMs === undefined) return this.saysSick
    return Math.min(timeMs, this.expectedMs(ORDERED_TRIPS, true)) >= LEAST_FAIR_TIME_MS
  }

  /** For MemberHealth, which compares it with the others. */
  become(state: MemberState): void {
    this.#state = state
  }

  sharesMachine(processes: number): void {
    this.#weight = 1 / processes
  }

  heard(opinions: Opinions): void {
    this.#opinions = opinions
  }

  /** Call it with the answer to its probe, before the judge takes that. `isDiskSlow`: beside the other members. */
  measured(nowMs: number, { readMs, writeMs, refuses }: HealthAnswer, isDiskSlow: boolean): void {
    const before = this.#probe
    const slowMs = this.#slowDiskMs + (nowMs - before.atMs) * (before.isDiskSlow ? 1 : -1 / 2)
    this.#slowDiskMs = Math.max(0, Math.min(slowMs, LASTING_MS + STALL_MS))
    const tripMs = nowMs - this.askedMs!
    this.#probe = { atMs: nowMs, tripMs, tripBeforeMs: before.tripMs, readMs, writeMs, refuses, isDiskSlow }
    this.#hasBrokenLink = false
    if (!isDiskSlow) return
    this.doubt(nowMs, 1)
    // The stall that was excused is the first strike.
    if (!this.#mayBeStall && !this.isOnProbation) this.strike(nowMs - STRIKES_APART_MS)
  }

  /** The failure detector suspects it. `isPlanned`: it has said that it stops. */
  suspected(nowMs: number, isPlanned: boolean): void {
    if (!isPlanned) this.fellSilent(nowMs)
    this.#overdue = undefined
  }

  disconnected(nowMs: number, isPlanned: boolean): void {
    if (!this.isOnProbation) this.becomeWell()
    this.suspected(nowMs, isPlanned)
    // A link that always breaks before a probe returns would count as one long silence.
    if (!isPlanned && this.#hasBrokenLink) this.strike(nowMs)
    this.#hasBrokenLink = !isPlanned
    this.unanswered()
    // Otherwise its opinions last until its next answer, since a bad link may break again and again.
    if (isPlanned) this.#opinions = NO_OPINIONS
  }

  /** Its answer in this conversation is overdue. False if another one is being timed. */
  awaited(conversation: number, nowMs: number): boolean {
    if (this.#overdue !== undefined) return false
    this.#overdue = { conversation, sinceMs: nowMs }
    this.doubt(nowMs)
    return true
  }

  arrived(conversation: number): void {
    if (this.#overdue?.conversation === conversation) this.#overdue = undefined
  }

  choke(nowMs: number, waitedMs: number): void {
    if (waitedMs < FAIR_TIME_MS / 2) return this.examine(nowMs)
    this.#isChoked = true
    this.doubt(nowMs, PROBATION_MS)
  }

  tick(nowMs: number): void {
    if (this.#overdue === undefined) return
    const avoidedMs = TIMES_AVOIDED * (nowMs - this.#overdue.sinceMs)
    this.doubt(nowMs, avoidedMs)
    if (avoidedMs >= LONGEST_PROBATION_MS) this.#overdue = undefined
  }

  protected override becomeWell(): void {
    super.becomeWell()
    this.#isChoked = false
  }
}
