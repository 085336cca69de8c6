/**
 * Decides when operators hear that this node is sick. Calls turn away after two slow probes, which any busy machine
 * causes now and then. So a report needs more: repeated pauses of the process, or a sickness that lasts.
 */
import { LONGEST_PROBATION_MS } from '../../../common/health-judge.js'
import type { SicknessJson } from '../../../common/status/cluster-json.js'
import type { Service } from '../../1-base/service.js'

/** A tick that is this late may have spoilt a measurement of the disk or of a link. */
const LATE_MS = 50
/** From here on it counts as a pause. */
const PAUSE_MS = 250
/** Under overload all members are late. So a shorter pause counts only if it is twice as long as those of the others. */
const LONG_PAUSE_MS = 2_000
/** The others tell of their pauses within this time. */
const TOLD_MS = 6_000
const KEPT_MS = 30_000
/** Pauses of this length that fill this much time make calls time out, whatever the others do. */
const STARVED = { pauseMs: 1_000, sumMs: (2 * KEPT_MS) / 3 }
const MIN_PAUSES = 3
/** What the pauses must add up to. A node is not sick if it is alone, or if all members pause. */
const MIN_PAUSED_MS = { sick: KEPT_MS / 10, otherwise: KEPT_MS / 3 }
/** The probation after a fault that is over ends sooner. */
const LASTING_MS = LONGEST_PROBATION_MS + 10_000
/** A measurement is taken at the next tick, so this much later at most. */
const TICK_MS = 250

const sumMs = (ticks: readonly { readonly ms: number }[]) => ticks.reduce((sum, { ms }) => sum + ms, 0)

interface SicknessDeps {
  isSick(): boolean
  /** True while another condition is reported that makes a node sick. */
  isExplained(): boolean
  peersPauseMs(): number
}

export class Sickness implements Service {
  readonly #deps: SicknessDeps
  /** Oldest first. */
  readonly #lateTicks: { readonly atMs: number; readonly ms: number; isPause: boolean }[] = []
  #nowMs = 0
  #unexplainedSinceMs: number | undefined
  report: SicknessJson | undefined

  constructor(deps: SicknessDeps) {
    this.#deps = deps
  }

  /** The longest time for which the process stood still during a measurement that has just taken `spanMs`. */
  longestPauseMs(spanMs: number): number {
    const sinceMs = this.#nowMs - spanMs - TICK_MS
    return this.#lateTicks.reduce((most, { atMs, ms }) => (atMs < sinceMs ? most : Math.max(most, ms)), 0)
  }

  tick(nowMs: number, lateMs: number): void {
    const [late, isSick] = [this.#lateTicks, this.#deps.isSick()]
    this.#nowMs = nowMs
    if (lateMs >= LATE_MS) late.push({ atMs: nowMs, ms: Math.round(lateMs), isPause: lateMs >= PAUSE_MS })
    while (late.length > 0 && nowMs - late[0]!.atMs > KEPT_MS) late.shift()
    const usualMs = late.length === 0 ? 0 : this.#deps.peersPauseMs()
    for (const one of late)
      if (nowMs - one.atMs < TOLD_MS && one.ms < Math.min(2 * usualMs, LONG_PAUSE_MS)) one.isPause = false
    const long = late.filter(({ ms }) => ms >= STARVED.pauseMs)
    if (sumMs(long) >= STARVED.sumMs) for (const one of long) one.isPause = true
    const pauses = late.filter(({ isPause }) => isPause)
    const pausedMs = sumMs(pauses)
    const keepsPausing = this.report?.pauses
      ? pauses.length >= MIN_PAUSES - 1 && pausedMs >= MIN_PAUSED_MS.sick / 2
      : pauses.length >= MIN_PAUSES && pausedMs >= MIN_PAUSED_MS[isSick ? 'sick' : 'otherwise']
    if (!isSick || keepsPausing || usualMs >= PAUSE_MS || this.#deps.isExplained())
      this.#unexplainedSinceMs = undefined
    else this.#unexplainedSinceMs ??= nowMs
    const hasLasted = nowMs - (this.#unexplainedSinceMs ?? nowMs) >= LASTING_MS
    if (keepsPausing) this.report = { pauses: pauses.length, pausedMs }
    else this.report = hasLasted ? { pauses: 0, pausedMs: 0 } : undefined
  }
}
