/** The real clock and scheduler. */
import { performance } from 'node:perf_hooks'
import { afterEvent, clearTimeout, setImmediate, setTimeout } from '../common/real-timers.js'
import type { Clock } from '../ports/clock.js'
import type { Scheduler } from '../ports/scheduler.js'

export const systemClock: Clock = {
  monotonicMs: () => performance.now(),
  wallMs: () => Date.now(),
}

/** A longer delay makes Node's timers fire at once instead (they count in 31 bits). */
const LONGEST_DELAY_MS = 2 ** 31 - 1

/** The event loop's own turns and timers. */
export const eventLoopScheduler: Scheduler = {
  afterTurn(run, isAlone = false) {
    if (isAlone) afterEvent(run)
    else setImmediate(run)
  },
  after(delayMs, run) {
    const timer = setTimeout(run, Math.min(Math.max(delayMs, 0), LONGEST_DELAY_MS))
    timer.unref()
    return () => clearTimeout(timer)
  },
}
