/** How much of what is asked of this node it begins: requests of clients by a limit that follows from how long input waits, peers' by fixed bounds. */
import { limits } from '../../limits.js'
import type { GuardStats } from '../storage/index.js'

const SPREAD_EVERY_MS = 1_000

export class Admission {
  readonly counts = { admitted: 0, shed: 0, floods: 0 }
  readonly #stats: Readonly<GuardStats>
  readonly #operations: () => number
  readonly #limiter: Limiter
  readonly #jitter = new RetryJitter()
  #spreadMs: number
  #behindSinceMs: number | undefined
  #behindMs = 0
  #lateMs = 0

  /** `stats`: of the storage; `operations`: of the replica, those that wait for their row or for the disk. */
  constructor(nowMs: number, stats: Readonly<GuardStats>, operations: () => number) {
    this.#stats = stats
    this.#operations = operations
    this.#spreadMs = nowMs
    this.#limiter = new Limiter(nowMs, {
      targetMs: limits.queueTargetMs,
      intervalMs: limits.queueIntervalMs,
      least: limits.requestsAtLeast,
      most: limits.requestsInFlight,
    })
  }

  /** Requests that may be in progress. What other nodes forward here is counted by itself against the same number. */
  get limit(): number {
    return this.#limiter.limit
  }

  /** How long input waits for the event loop, in ms, as last looked. */
  get lateMs(): number {
    return this.#lateMs
  }

  /** How long the disk has been behind, in ms: since when there are writes that do not fit into the next batch. */
  get behindMs(): number {
    return this.#behindMs
  }

  /** May one more request of a client begin beside those in progress? */
  admits(inProgress: number): boolean {
    const admitted = this.#limiter.admits(inProgress)
    if (admitted) this.counts.admitted++
    else this.counts.shed++
    return admitted
  }

  /** When the next client that is shed may come back. */
  retryAfterSeconds(): number {
    return this.#jitter.next()
  }

  /** More was asked by peers than can be done soon: they hear so at once, and need not wait for it. */
  isFlooded(): boolean {
    const flooded =
      this.#behindMs > limits.diskBehindMs ||
      this.#operations() >= limits.replicaOperations ||
      this.#stats.queuedReads >= limits.replicaReads
    if (flooded) this.counts.floods++
    return flooded
  }

  /** Call it with every tick; `lateMs`: by how much the tick itself was late, which is what any input waits now. */
  sample(lateMs: number, nowMs: number): void {
    this.#lateMs = Math.max(0, lateMs)
    this.#sampleDisk(nowMs)
    this.#limiter.sample(Math.max(this.#lateMs, this.#behindMs), nowMs)
    if (nowMs - this.#spreadMs < SPREAD_EVERY_MS) return
    this.#spreadMs = nowMs
    this.#jitter.sample(this.counts.admitted, this.counts.shed)
  }

  #sampleDisk(nowMs: number): void {
    const { backlogWrites, queuedReads } = this.#stats
    if (backlogWrites === 0 && queuedReads <= limits.storageLookupRows) this.#behindSinceMs = undefined
    else this.#behindSinceMs ??= nowMs
    this.#behindMs = this.#behindSinceMs === undefined ? 0 : nowMs - this.#behindSinceMs
  }
}

/**
 * How many requests of clients may be in progress at a time, found out by how long input waits before work on it begins.
 *
 * A queue that drains does good: it keeps the node busy over a gap. One that stands does nothing but make everybody late (the distinction is
 * CoDel's: Nichols and Jacobson, 2012). So what counts is not how long the wait ever was but what it was throughout an interval: the mean of many looks, none of
 * which counts for more than four times the target. A burst that is worked off soon, or a collection of garbage, costs nobody a refusal. (The least of
 * an interval, which CoDel takes, says nothing here: an event loop serves all that waits in one turn, and whoever comes first in the next has not waited.)
 *
 *     looks        ..||||||||.|||||||......        | = input waited for longer than the target
 *     intervals    [ stands ][ stands ][ drains ]
 *     limit        10000 ─▶ 90 ─▶ 63 ─▶ 71 …        of 120 requests that were in progress
 *
 * A queue that stands shrinks the limit, from what was in progress, by as much as the target was missed (at most by half); one that does not lets
 * it grow: by its square root while it holds requests back, by half of itself while it does not. A limit that has just been lowered is judged only
 * when what was in progress has come down to it: the queue that is left over from before says nothing about it.
 */

export interface LimiterOptions {
  /** How long input may wait, for as long as it likes. */
  readonly targetMs: number
  /** Over how long it is judged. */
  readonly intervalMs: number
  /** The limit is never below this; at least 1. */
  readonly least: number
  /** Nor above this; where it begins. */
  readonly most: number
}

/** An interval ends with no fewer looks than this. */
const MIN_SAMPLES = 4
/** Targets that one look may count for. */
const CAP = 4
const LARGEST_STEP = 0.95
const GROWTH = 1.5

export class Limiter {
  readonly #options: LimiterOptions
  readonly #least: number
  #limit: number
  /** Of the interval under way. */
  #beganMs: number
  #samples = 0
  #waitedMs = 0
  #peak = 0
  #lowest = 0
  #held = false
  /** In progress when last asked. */
  #inProgress = 0

  constructor(nowMs: number, options: LimiterOptions) {
    this.#options = options
    this.#least = Math.max(1, Math.min(Math.floor(options.least), options.most))
    this.#limit = Math.max(this.#least, options.most)
    this.#beganMs = nowMs
  }

  /** Whole, from `least` (never below 1) to `most`. */
  get limit(): number {
    return this.#limit
  }

  /** May one more begin beside `inProgress`? Cheap: it is asked for every request, before anything else is done for it. */
  admits(inProgress: number): boolean {
    const admitted = inProgress < this.#limit
    this.#inProgress = inProgress
    if (!admitted) this.#held = true
    if (inProgress > this.#peak) this.#peak = inProgress
    if (inProgress < this.#lowest) this.#lowest = inProgress
    return admitted
  }

  /** A look: input that is taken now has waited so long. Call it often. True when the limit has changed. */
  sample(waitedMs: number, nowMs: number): boolean {
    this.#samples++
    this.#waitedMs += Math.min(waitedMs, CAP * this.#options.targetMs)
    if (this.#samples < MIN_SAMPLES || nowMs - this.#beganMs < this.#options.intervalMs) return false
    const before = this.#limit
    this.#adjust()
    this.#beganMs = nowMs
    this.#samples = 0
    this.#waitedMs = 0
    this.#peak = this.#inProgress
    this.#lowest = this.#inProgress
    this.#held = false
    return this.#limit !== before
  }

  #adjust(): void {
    const meanMs = this.#waitedMs / this.#samples
    const stands = meanMs > this.#options.targetMs
    if (stands && this.#lowest > this.#limit) return
    if (stands) this.#set(Math.floor(Math.min(this.#limit, this.#peak + 1) * this.#step(meanMs)))
    else if (this.#held) this.#set(this.#limit + Math.ceil(Math.sqrt(this.#limit)))
    else this.#set(Math.ceil(this.#limit * GROWTH))
  }

  /** By how much the target was missed. The square root: half of what waits is not this node's to shorten, but the answers of its peers. */
  #step(meanMs: number): number {
    return Math.min(LARGEST_STEP, Math.sqrt(this.#options.targetMs / meanMs))
  }

  #set(limit: number): void {
    this.#limit = Math.max(this.#least, Math.min(limit, this.#options.most))
  }
}

/**
 * When clients that were shed may come back. Told the same second they would all come in that second; so the answers go through a span of seconds by
 * the golden ratio, which spreads any number of them more evenly than chance does (Weyl's sequence). The span follows the share of
 * answers that are refusals: each costs little, but with a hundred times too many clients refusing them would be all that a node does.
 */

const GOLDEN = (Math.sqrt(5) - 1) / 2
const SHORTEST_SECONDS = 2
const LONGEST_SECONDS = 30
/** Refusals for each request admitted: above the first the span doubles, below the second it shrinks. */
const TOO_MANY = 0.1
const FEW = 0.02

export class RetryJitter {
  #spanSeconds = SHORTEST_SECONDS
  #place = 0
  #admitted = 0
  #shed = 0

  /** Answers are spread over 1 … this many seconds. */
  get spanSeconds(): number {
    return this.#spanSeconds
  }

  /** For the next client: a whole number of seconds, at least 1. */
  next(): number {
    this.#place = (this.#place + GOLDEN) % 1
    return 1 + Math.floor(this.#place * this.#spanSeconds)
  }

  /** Call it about once a second, with the counts since the node began. */
  sample(admitted: number, shed: number): void {
    const newlyAdmitted = admitted - this.#admitted
    const newlyShed = shed - this.#shed
    this.#admitted = admitted
    this.#shed = shed
    if (newlyShed > newlyAdmitted * TOO_MANY)
      this.#spanSeconds = Math.min(LONGEST_SECONDS, this.#spanSeconds * 2)
    else if (newlyShed < newlyAdmitted * FEW || newlyShed === 0)
      this.#spanSeconds = Math.max(SHORTEST_SECONDS, this.#spanSeconds - 1)
  }
}
