/**
 * The clock of a node and its server. Its wall time is the cluster's (protocol/time/cluster-time.ts), so no code that
 * reads it depends on this host's clock alone. It notices a jump of that clock when it is read.
 */

import { limits } from '../../../common/limits.js'
import type { TimeJson } from '../../../common/status/cluster-json.js'
import type { Clock } from '../../../ports/clock.js'
import type { Log } from '../../../ports/log.js'
import type { LeaseClock } from '../../../protocol/atomic/decide.js'
import { CLOSE_MS, ClusterTime, type Voters } from '../../../protocol/time/cluster-time.js'
import type { ClockReading } from '../../../wire/time.js'

/** Objects store times in 48 bits, and the longest time to live must fit on top. */
const LATEST_MS = 2 ** 47
/** After a jump, the others are waited for at most this long. */
const CHECK_MS = 2_000
/** A lease from further in the future was stamped by a wrong clock. No connection outlasts so long a suspension. */
const FUTURE_MS = 30_000
/** A clock that stands still, as under fake timers, steps all the time. */
const LOG_EVERY_MS = 10_000

/** Before the node has a cluster: no majority can be in view. */
const NO_VOTERS: Voters = { self: '', count: Number.POSITIVE_INFINITY }

export class ClusterClock implements Clock, LeaseClock {
  readonly time: ClusterTime
  /** Called when the peers should be measured at once. */
  onChange: () => void = () => {}
  readonly #host: Clock
  readonly #log: Log
  #voters = NO_VOTERS
  /** True if the host's clock is taken as it is. */
  readonly isTrusted: boolean
  #checksUntilMs = Number.NEGATIVE_INFINITY
  readonly #loggedMs = { 'clock-jumped': Number.NEGATIVE_INFINITY, 'time-stepped': Number.NEGATIVE_INFINITY }

  constructor(host: Clock, log: Log, isTrusted = false) {
    this.#host = host
    this.#log = log
    this.isTrusted = isTrusted
    this.time = new ClusterTime(host.wallMs() - host.monotonicMs())
  }

  monotonicMs(): number {
    return this.#host.monotonicMs()
  }

  wallMs(): number {
    const hostMs = this.hostMs()
    const { correctionMs } = this.time
    return correctionMs === 0 ? hostMs : storable(hostMs + correctionMs)
  }

  /** This host's own wall clock. */
  hostMs(): number {
    const hostMs = this.#host.wallMs()
    if (this.isTrusted) return hostMs
    if (Math.abs(hostMs - this.#host.monotonicMs() - this.time.hostOffsetMs) <= CLOSE_MS) return hostMs
    this.update()
    return this.#host.wallMs()
  }

  /** A time that has surely passed, for deleting what has ended. 0 if this node cannot tell at all. */
  earliestMs(): number {
    return this.#at(this.wallMs(), this.time.earliestOffsetMs)
  }

  /** Where a lease begins: in doubt, late enough for no member to end it early. */
  latestMs(): number {
    const latestMs = this.#at(this.wallMs(), this.time.latestOffsetMs)
    return this.isChecking ? Math.max(latestMs, storable(this.hostMs())) : latestMs
  }

  /** The latest time that any member shows, even if it is outvoted. */
  fastestMs(): number {
    return this.#at(this.wallMs(), this.time.fastestOffsetMs)
  }

  hasEnded(expiryMs: number, writtenMs: number): boolean {
    return expiryMs <= this.#at(this.wallMs(), this.time.leaseOffsetMs(writtenMs))
  }

  isFuture(writtenMs: number): boolean {
    return writtenMs > this.latestMs() + FUTURE_MS && this.time.basis !== 'unknown'
  }

  /**
   * True for a round trip after this host's clock has jumped ahead. Either it is wrong, or the host was suspended and
   * the time that this node has carried is.
   */
  get isChecking(): boolean {
    this.hostMs()
    return this.#checksUntilMs > 0 && this.monotonicMs() < this.#checksUntilMs
  }

  get members(): number {
    return this.#voters.count
  }

  /** For the doctor and the metrics. */
  get report(): TimeJson {
    this.hostMs()
    const { basis, isInDoubt, correctionMs } = this.time
    const hostAheadMs = Math.round(0 - correctionMs)
    return { basis: this.isTrusted ? 'agreed' : basis, isInDoubt, hostAheadMs }
  }

  get reading(): ClockReading {
    const clusterMs = storable(this.wallMs())
    const { basis, hasStepped } = this.time
    return { hostMs: storable(this.hostMs()), clusterMs, basis, hasStepped }
  }

  /** Call when measurements or members have changed, and now and then. */
  update(voters = this.#voters): void {
    this.#voters = voters
    if (this.isTrusted) return
    const { time } = this
    const { nowMs, hostOffsetMs } = this.#readBoth()
    const jumpMs = hostOffsetMs - time.hostOffsetMs
    const hasJumped = Math.abs(jumpMs) > CLOSE_MS
    if (hasJumped) {
      time.forgetAll()
      this.#note('clock-jumped', jumpMs, nowMs)
      if (jumpMs > limits.clockSkewMs && time.basis !== 'unknown') this.#checksUntilMs = nowMs + CHECK_MS
    }
    const stepMs = time.update(voters, hostOffsetMs, nowMs)
    if (time.heard > voters.count / 2) this.#checksUntilMs = Number.NEGATIVE_INFINITY
    this.#note('time-stepped', stepMs, nowMs)
    if (hasJumped || stepMs !== 0) this.onChange()
  }

  /** The process may be descheduled between two readings, which would look like a jump. */
  #readBoth(): { nowMs: number; hostOffsetMs: number } {
    for (let tries = 3; ; tries--) {
      const nowMs = this.monotonicMs()
      const hostOffsetMs = this.#host.wallMs() - nowMs
      if (tries === 0 || this.monotonicMs() - nowMs < 1) return { nowMs, hostOffsetMs }
    }
  }

  /** The time by another offset than the cluster's. */
  #at(wallMs: number, offsetMs: number): number {
    return this.isTrusted ? wallMs : storable(wallMs + (offsetMs - this.time.offsetMs))
  }

  #note(event: 'clock-jumped' | 'time-stepped', byMs: number, nowMs: number): void {
    if (Math.abs(byMs) <= limits.clockSkewMs || nowMs - this.#loggedMs[event] < LOG_EVERY_MS) return
    this.#loggedMs[event] = nowMs
    this.#log.warn(event, { byMs: Math.round(byMs) })
  }
}

function storable(ms: number): number {
  return Math.min(Math.max(Math.round(ms), 0), LATEST_MS)
}
