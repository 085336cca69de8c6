/**
 * Admission control and load shedding. Client requests have a concurrency limit that adapts to queueing delay, and
 * refused clients get a jittered Retry-After. Peer requests have fixed bounds.
 */
import { limits } from '../../common/limits.js'
import type { GuardStats } from '../1-base/storage/index.js'

const SPREAD_EVERY_MS = 1_000
/** The weight of one tick in the mean delay. */
const TICK_WEIGHT = 1 / 64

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
  #meanLateMs = 0
  /** Requests in progress at the last admission within the limit. After the limit has dropped, they must not use up the headroom. */
  #filledTo = 0

  /** `operations` counts the replica's operations that wait for their row or for the disk. */
  constructor(nowMs: number, stats: Readonly<GuardStats>, operations: () => number) {
    this.#stats = stats
    this.#operations = operations
    this.#spreadMs = nowMs
    this.#limiter = new Limiter(nowMs, {
      targetMs: limits.queueTargetMs,
      intervalMs: limits.queueIntervalMs,
      least: limits.minAdmittedRequests,
      most: limits.requestsInFlight,
      burst: limits.burstRequests,
      burstMs: limits.burstMs,
    })
  }

  /** The concurrency limit. Forwarded requests are counted separately against the same number. */
  get limit(): number {
    return this.#limiter.limit
  }

  /** Event loop delay at the last sample. */
  get lateMs(): number {
    return this.#lateMs
  }

  /** Its mean over the last ticks. It includes waits for a processor core, which the thread's utilisation leaves out. */
  get meanLateMs(): number {
    return this.#meanLateMs
  }

  /** How long the disk has been behind, that is, has had more work queued than fits the next batch. */
  get behindMs(): number {
    return this.#behindMs
  }

  /** True if one more client request may start. A light caller may exceed the limit by the factor `headroom`. */
  admits(inProgress: number, headroom = 1): boolean {
    const isWithinLimit = this.#limiter.admits(inProgress)
    if (isWithinLimit) this.#filledTo = inProgress
    const admitted =
      isWithinLimit || (headroom > 1 && inProgress < Math.max(this.limit, this.#filledTo) * headroom)
    if (admitted) this.counts.admitted++
    else this.counts.shed++
    return admitted
  }

  /** The Retry-After for the next refused client. */
  retryAfterSeconds(): number {
    return this.#jitter.next()
  }

  /** True if the replica has too much work queued. Peer requests are then refused at once, so the peers need not wait. */
  isFlooded(): boolean {
    const flooded =
      this.#behindMs > limits.diskBehindMs ||
      this.#operations() >= limits.replicaOperations ||
      this.#stats.backlogReads >= limits.replicaReads
    if (flooded) this.counts.floods++
    return flooded
  }

  /** Call on every tick. `lateMs` is the tick's own delay, which is how long any input waits now. */
  sample(lateMs: number, nowMs: number): void {
    this.#lateMs = Math.max(0, lateMs)
    this.#meanLateMs += TICK_WEIGHT * (Math.min(this.#lateMs, CAP * limits.queueTargetMs) - this.#meanLateMs)
    this.#sampleDisk(nowMs)
    this.#limiter.sample(Math.max(this.#lateMs, this.#behindMs), nowMs)
    if (nowMs - this.#spreadMs < SPREAD_EVERY_MS) return
    this.#spreadMs = nowMs
    this.#jitter.sample(this.counts.admitted, this.counts.shed)
  }

  #sampleDisk(nowMs: number): void {
    const { backlogWrites, backlogReads } = this.#stats
    if (backlogWrites === 0 && backlogReads <= limits.storageLookupRows) this.#behindSinceMs = undefined
    else this.#behindSinceMs ??= nowMs
    this.#behindMs = this.#behindSinceMs === undefined ? 0 : nowMs - this.#behindSinceMs
  }
}

export interface LimiterOptions {
  /** The acceptable standing delay. */
  readonly targetMs: number
  /** The period over which the delay is averaged. */
  readonly intervalMs: number
  /** The lowest limit; at least 1. */
  readonly least: number
  /** The highest limit, and the initial one. */
  readonly most: number
  /** The limit drops below `burst` only after more than `least` requests have been delayed for `burstMs`. */
  readonly burst: number
  readonly burstMs: number
}

/** An interval lasts until it has this many samples. */
const MIN_SAMPLES = 4
/** A sample counts for at most this multiple of the target. */
const CAP = 4
const LARGEST_STEP = 0.95
const GROWTH = 1.5
/** The share of quiet time that is credited to later bursts. */
const BURST_REFILL = 0.25

/**
 * An adaptive concurrency limit, driven by how long input waits before work on it starts.
 *
 * A queue that drains is useful: it keeps the node busy over a gap. A standing queue only adds latency (the
 * distinction is CoDel's: Nichols and Jacobson, 2012). So the limiter uses the mean delay over an interval, with each
 * sample capped at four times the target. A short burst or a GC pause causes no refusals. CoDel uses the minimum,
 * which is useless here: an event loop serves all waiting input in one turn, so the first input of the next turn has
 * not waited.
 *
 *     samples      ..||||||||.|||||||......        | = input waited longer than the target
 *     intervals    [ stands ][ stands ][ drains ]
 *     limit        10000 ─▶ 90 ─▶ 63 ─▶ 71 …        with 120 requests in progress
 *
 * With a standing queue, the limit drops below the number in progress according to how far the target was missed, by
 * half at most. Otherwise it grows: by its square root if requests were refused, else by half. A lowered limit is
 * judged only once the number in progress has come down to it, because the leftover queue says nothing about it.
 *
 * A burst also delays input, and so does a start, which no refusal would shorten. So the limit stays at the size of a
 * burst while there is credit. Only a standing queue of many requests uses it up, and quiet time brings it back.
 */
export class Limiter {
  readonly #options: LimiterOptions
  readonly #least: number
  #limit: number
  /** Start of the current interval. */
  #beganMs: number
  #samples = 0
  #waitedMs = 0
  #peak = 0
  #lowest = 0
  #held = false
  /** A request came in this interval while `least` were in progress. */
  #isCrowded = false
  #creditMs: number
  /** From the last call of `admits`. */
  #inProgress = 0

  constructor(nowMs: number, options: LimiterOptions) {
    this.#options = options
    this.#least = Math.max(1, Math.min(Math.floor(options.least), options.most))
    this.#limit = Math.max(this.#least, options.most)
    this.#beganMs = nowMs
    this.#creditMs = options.burstMs
  }

  /** An integer from `least` (never below 1) to `most`. */
  get limit(): number {
    return this.#limit
  }

  /** True if one more request may start. Must stay cheap: it runs first for every request. */
  admits(inProgress: number): boolean {
    const admitted = inProgress < this.#limit
    this.#inProgress = inProgress
    if (!admitted) this.#held = true
    if (inProgress >= this.#least) this.#isCrowded = true
    if (inProgress > this.#peak) this.#peak = inProgress
    if (inProgress < this.#lowest) this.#lowest = inProgress
    return admitted
  }

  /** Records the current queueing delay. Call it often. Returns true if the limit changed. */
  sample(waitedMs: number, nowMs: number): boolean {
    this.#samples++
    this.#waitedMs += Math.min(waitedMs, CAP * this.#options.targetMs)
    if (this.#samples < MIN_SAMPLES || nowMs - this.#beganMs < this.#options.intervalMs) return false
    const before = this.#limit
    this.#adjust(nowMs - this.#beganMs)
    this.#beganMs = nowMs
    this.#samples = 0
    this.#waitedMs = 0
    this.#peak = this.#inProgress
    this.#lowest = this.#inProgress
    this.#held = false
    this.#isCrowded = false
    return this.#limit !== before
  }

  #adjust(elapsedMs: number): void {
    const meanMs = this.#waitedMs / this.#samples
    const stands = meanMs > this.#options.targetMs
    if (this.#isCrowded && (stands || this.#held)) this.#creditMs = Math.max(0, this.#creditMs - elapsedMs)
    else this.#creditMs = Math.min(this.#options.burstMs, this.#creditMs + elapsedMs * BURST_REFILL)
    if (stands && this.#lowest > this.#limit) return
    if (stands) this.#set(Math.floor(Math.min(this.#limit, this.#peak + 1) * this.#step(meanMs)))
    else if (this.#held) this.#set(this.#limit + Math.ceil(Math.sqrt(this.#limit)))
    else this.#set(Math.ceil(this.#limit * GROWTH))
  }

  /**
   * The factor by which the limit shrinks. It is a square root because half of the waiting input is replies from
   * peers, which this node cannot reduce.
   */
  #step(meanMs: number): number {
    return Math.min(LARGEST_STEP, Math.sqrt(this.#options.targetMs / meanMs))
  }

  #set(limit: number): void {
    const kept = this.#creditMs > 0 ? Math.min(this.#limit, this.#options.burst) : 0
    this.#limit = Math.max(this.#least, kept, Math.min(limit, this.#options.most))
  }
}

const GOLDEN = (Math.sqrt(5) - 1) / 2
const SHORTEST_SECONDS = 2
const LONGEST_SECONDS = 30
/** Refusals per admitted request. The span doubles above the first and shrinks below the second. */
const TOO_MANY = 0.1
const FEW = 0.02

/**
 * Jitter for Retry-After, so that refused clients do not all return in the same second. The values step through a span
 * by the golden ratio (a Weyl sequence), which spreads them more evenly than random numbers. The span grows with the
 * share of refusals: each is cheap, but with a hundred times too many clients the node would do nothing else.
 */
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
