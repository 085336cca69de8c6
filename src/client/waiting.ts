/** The two ways in which a wait ends early: a time limit and an AbortSignal. */
import type { Platform, Timer } from './platform.js'

/** A timer that is later than this was held up by the program. */
const HELD_UP_MS = 5
/** Enough to read a large answer, which takes several turns of the event loop. */
const CATCH_UP_MS = 100

/**
 * Runs `giveUp` once the input that has already arrived is read. Timers run before sockets are read, so after a long
 * computation a time limit would beat an answer that came in time. `lateMs`: how late the timer of the limit was.
 */
export function afterInput(platform: Platform, lateMs: number, giveUp: () => void): Timer {
  let isCancelled = false
  const afterTurn = (): void => platform.afterTurn(() => isCancelled || giveUp())
  const timer = lateMs > HELD_UP_MS ? platform.later(CATCH_UP_MS, afterTurn) : void afterTurn()
  return {
    cancel() {
      isCancelled = true
      timer?.cancel()
    },
  }
}

/** A time limit for an answer from the network. It keeps no process alive. */
export function answerTimer(platform: Platform, ms: number, giveUp: () => void): Timer {
  const dueMs = platform.monotonicMs() + ms
  const due = (): void => {
    timer = afterInput(platform, platform.monotonicMs() - dueMs, giveUp)
  }
  let timer = platform.later(ms, due, true)
  return { cancel: () => timer.cancel() }
}

const listeners = new WeakMap<AbortSignal, Set<() => void>>()

function aborted(this: AbortSignal): void {
  for (const listener of listeners.get(this) ?? []) listener()
}

/** Returns a function that stops listening. All calls share one listener on the signal: Node warns about more than ten. */
export function onAbort(signal: AbortSignal | undefined, listener: () => void): (() => void) | undefined {
  if (signal === undefined) return undefined
  const all = listeners.get(signal) ?? new Set()
  if (all.size === 0) {
    listeners.set(signal, all)
    signal.addEventListener('abort', aborted)
  }
  all.add(listener)
  return () => {
    if (all.delete(listener) && all.size === 0) signal.removeEventListener('abort', aborted)
  }
}
