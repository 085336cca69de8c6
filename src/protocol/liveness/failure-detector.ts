/**
 * A phi-accrual failure detector (Hayashibara et al., 2004) for one connected peer. Only answers count, to requests or
 * to probes on the control socket. Other messages prove nothing, because a peer may send and not receive.
 *
 * The detector measures silence: how long this node has waited for the next answer. From the mean and deviation of the
 * peer's answer times it computes how improbable that silence is:
 *
 *     phi = −log10 P(an answer takes longer than this)        phi ≥ 8: suspected
 *
 *     asked            no answer yet: probes            phi ≥ 8              an answer
 *     ──┬───────────────┬───┬───┬───────────────────────┬──────────────────────┬──────
 *       up                  silent                      suspected              up
 *
 * There are three corrections. A normal pause (garbage collection, a sync) is subtracted first. Time in which this
 * node itself was paused does not count. And samples are capped, so that one long outage does not delay the detection
 * of the next.
 *
 * New requests do not wait for a suspected peer. Suspicion is local, and the first answer ends it. A peer without a
 * connection is `down`, which is not decided here.
 *
 * A peer is *silent* much sooner, once a probe is late too. A pause may be the cause, so it still gets every message
 * and fails no request. But what can safely be done without it no longer waits for it.
 */

/** A probability of 1e-8: at one silence a second, one false alarm in three years. */
const PHI_SUSPECT = 8
/** Any process may pause this long without being suspected. */
const ACCEPTABLE_PAUSE_MS = 700
/** A longer gap between checks means that this node itself was paused. */
const MAX_CHECK_GAP_MS = 300
const MIN_DEVIATION_MS = 10
/** After this much silence, probes start, to tell a slow request from a silent peer. */
const DOUBT_MS = 100
/** The probe interval for a silent or suspected peer, before jitter. */
const PROBE_MS = 200

/** A peer is silent once its probe is late by this much. */
const SILENT_MS = 100

/** No request counts as late sooner than this. */
const MIN_LATE_MS = 50

const NEVER = -1

export class FailureDetector {
  #suspected = false
  /** True if a request or probe was sent since the last answer. */
  #asked = false
  /** When the wait for the next answer was first noticed. */
  #waitingSinceMs = NEVER
  #probeSentMs = NEVER
  /** For how long this node has run since the last answer, while a probe was open. */
  #probedForMs = 0
  #roundTripMs = 0
  #roundTripBeforeMs = Number.POSITIVE_INFINITY
  #nextIdleProbeMs: number
  #nextDoubtMs: number
  #checkedMs: number
  readonly #latency = new LatencyEstimate(MIN_LATE_MS)

  constructor(nowMs: number) {
    this.#checkedMs = nowMs
    this.#nextIdleProbeMs = nowMs
    this.#nextDoubtMs = nowMs
  }

  get suspected(): boolean {
    return this.#suspected
  }

  /** As of the last check. */
  get isSilent(): boolean {
    return this.#probedForMs > 0 && this.#probedForMs >= this.baseRoundTripMs + this.lateAfterMs + SILENT_MS
  }

  /** How long the answer to the last probe took, in ms; 0 before the first. */
  get roundTripMs(): number {
    return this.#roundTripMs
  }

  /** The shorter of the last two round trips, which filters out single pauses. 0 before the first. */
  get baseRoundTripMs(): number {
    return Math.min(this.#roundTripMs, this.#roundTripBeforeMs)
  }

  /** Notes a request. This is a hot path, so the clock is only read at the next check. */
  ask(): void {
    this.#asked = true
  }

  /** Notes any answer. True if it ends a suspicion. */
  answered(nowMs: number): boolean {
    if (this.#waitingSinceMs !== NEVER) this.#latency.took(nowMs - this.#waitingSinceMs)
    this.#waitingSinceMs = NEVER
    this.#asked = false
    this.#probedForMs = 0
    const returns = this.#suspected
    this.#suspected = false
    return returns
  }

  /** Notes the answer to a probe. Call `answered` as well. */
  probeAnswered(nowMs: number): void {
    if (this.#probeSentMs !== NEVER) {
      if (this.#roundTripMs > 0) this.#roundTripBeforeMs = this.#roundTripMs
      this.#roundTripMs = nowMs - this.#probeSentMs
      this.#latency.took(this.#roundTripMs)
    }
    this.#probeSentMs = NEVER
  }

  /** Call often. `lateMs`: by how much this call is late. True when the peer has become suspected just now. */
  check(nowMs: number, lateMs = 0): boolean {
    if (this.#probeSentMs !== NEVER && this.#waitingSinceMs !== NEVER)
      this.#probedForMs += Math.max(0, nowMs - this.#checkedMs - lateMs)
    this.#discountOwnPause(nowMs)
    if (!this.#asked) return false
    if (this.#waitingSinceMs === NEVER) this.#waitingSinceMs = nowMs
    if (this.#suspected || this.phi(nowMs) < PHI_SUSPECT) return false
    this.#suspected = true
    return true
  }

  /** True if a probe is due: now and then for an idle peer, soon if an answer is late. */
  probeDue(nowMs: number): boolean {
    const inDoubt = this.#waitingSinceMs !== NEVER && nowMs - this.#waitingSinceMs >= DOUBT_MS
    return nowMs >= (inDoubt ? this.#nextDoubtMs : this.#nextIdleProbeMs)
  }

  /** Notes a probe. The next is due after `idleMs`, or sooner on silence. `jitter`, about 1, scales both. */
  probed(nowMs: number, idleMs: number, jitter: number): void {
    this.#nextDoubtMs = nowMs + PROBE_MS * jitter
    this.#nextIdleProbeMs = nowMs + idleMs * jitter
    if (this.#probeSentMs === NEVER) this.#probeSentMs = nowMs
    this.#asked = true
  }

  /** How improbable it is that the peer is merely late; 0 while nothing waits. */
  phi(nowMs: number): number {
    if (this.#waitingSinceMs === NEVER) return 0
    const silenceMs = nowMs - this.#waitingSinceMs - ACCEPTABLE_PAUSE_MS
    const { meanMs } = this.#latency
    const deviationMs = Math.max(this.#latency.deviationMs, meanMs / 4, MIN_DEVIATION_MS)
    return -Math.log10(tail((silenceMs - meanMs) / deviationMs))
  }

  /** A slower answer is unusual for this peer, so it is worth asking another one as well. */
  get lateAfterMs(): number {
    return this.#latency.lateAfterMs
  }

  #discountOwnPause(nowMs: number): void {
    const pausedMs = nowMs - this.#checkedMs - MAX_CHECK_GAP_MS
    this.#checkedMs = nowMs
    if (pausedMs <= 0) return
    if (this.#waitingSinceMs !== NEVER) this.#waitingSinceMs += pausedMs
    if (this.#probeSentMs !== NEVER) this.#probeSentMs += pausedMs
  }
}

/** P(X > y) of the standard normal distribution, by the logistic curve that is within 0.0002 of it; never 0. */
function tail(y: number): number {
  return Math.max(1 / (1 + Math.exp(y * (1.5976 + 0.070566 * y * y))), Number.MIN_VALUE)
}

/** Caps samples, so that one long outage does not delay the detection of the next. */
const SAMPLE_CAP_MS = 1000
/** Weight of a new sample in mean and variance. */
const WEIGHT = 1 / 8
const FIRST_MEAN_MS = 30

/**
 * Late means the slowest 0.1 % of a normal distribution. The threshold is bounded: a lower one costs more than it
 * gains, and a higher one keeps clients waiting.
 */
const LATE_DEVIATIONS = 3
const MAX_LATE_MS = 400

/** An exponentially weighted mean and deviation of latencies. */
export class LatencyEstimate {
  #meanMs: number
  #varianceMs2: number
  readonly #leastLateMs: number

  /** `leastLateMs`: the lower bound of `lateAfterMs`. */
  constructor(leastLateMs: number, firstMeanMs = FIRST_MEAN_MS) {
    this.#meanMs = firstMeanMs
    this.#varianceMs2 = firstMeanMs * firstMeanMs
    this.#leastLateMs = leastLateMs
  }

  get meanMs(): number {
    return this.#meanMs
  }

  get deviationMs(): number {
    return Math.sqrt(this.#varianceMs2)
  }

  /** A slower answer is unusual, so it is worth asking another node as well. */
  get lateAfterMs(): number {
    const usualMs = this.#meanMs + LATE_DEVIATIONS * this.deviationMs
    return Math.min(Math.max(usualMs, this.#leastLateMs), MAX_LATE_MS)
  }

  took(ms: number): void {
    const offMs = Math.min(Math.max(ms, 0), SAMPLE_CAP_MS) - this.#meanMs
    this.#meanMs += WEIGHT * offMs
    this.#varianceMs2 = (1 - WEIGHT) * (this.#varianceMs2 + WEIGHT * offMs * offMs)
  }
}
