/** Timeouts and abort signals. A Deadline covers a whole call: queueing, all attempts, and the application's callbacks. */

import { isPromise } from '../common/values/realms.js'
import { type RotundaError, timedOut } from './errors.js'
import { checkOption } from './options/arguments.js'
import type { CapturedContext, Platform, Timer } from './platform.js'

export const DEFAULT_TIMEOUT_MS = 5_000
const LONGEST_TIMEOUT_MS = 2 ** 31 - 1

export function checkedTimeout(timeoutMs: number): number {
  if (Number.isFinite(timeoutMs) && timeoutMs > 0 && timeoutMs <= LONGEST_TIMEOUT_MS) return timeoutMs
  throw new TypeError(`timeoutMs is ${timeoutMs}; it takes a number of milliseconds above 0`)
}

export class Deadline {
  readonly timeoutMs: number
  readonly signal: AbortSignal | undefined
  readonly #platform: Platform
  /** On the platform's monotonic clock. */
  readonly endMs: number
  /** The call's share of the client's memory budget. Above 0, the call and all its requests are admitted. */
  heldBytes = 0
  /** The part of that which an update's last draft takes. Its next run replaces it. */
  draftBytes = 0
  #context: CapturedContext | undefined

  constructor(platform: Platform, timeoutMs: number, signal: AbortSignal | undefined, endMs?: number) {
    checkOption('signal', signal, typeof signal?.addEventListener === 'function', 'an AbortSignal')
    this.timeoutMs = checkedTimeout(timeoutMs)
    this.signal = signal ?? undefined
    this.#platform = platform
    this.endMs = endMs ?? platform.monotonicMs() + timeoutMs
    this.#context = platform.captureContext?.()
  }

  /** Runs `work` in the async context of the call, whichever other call has ended its wait. */
  inContext<Result>(work: () => Result): Result {
    return this.#context ? this.#context.runInAsyncScope(work) : work()
  }

  get leftMs(): number {
    return this.endMs - this.#platform.monotonicMs()
  }

  /** The same deadline with another signal, for requests of an admitted call. */
  withSignal(signal: AbortSignal | undefined, endMs = this.endMs): Deadline {
    const deadline = new Deadline(this.#platform, this.timeoutMs, signal, endMs)
    deadline.heldBytes = 1
    deadline.#context = this.#context
    return deadline
  }

  /**
   * For an optional request of an admitted call, which may take this share of the time left. A call that has waited gives
   * less, or the requests of a few calls would use up the time of all that are queued behind them.
   */
  share(share: number): Deadline {
    const endMs = this.endMs - this.leftMs * (1 - (share * this.leftMs) / this.timeoutMs)
    return this.withSignal(this.signal, endMs)
  }

  /** Awaits application code before a write. Throws TIMEOUT, with nothing written, if it ends after the deadline. Its message blames `what`. */
  async holds<T>(work: T | Promise<T>, what?: string): Promise<T> {
    const result = await (isPromise(work) ? this.#race(work, true, what) : work)
    if (this.leftMs <= 0) throw this.#timeoutError(what)
    return result
  }

  /** Awaits a promise until the deadline. A plain value is returned even after it. */
  awaits<T>(work: T | Promise<T>): T | Promise<T> {
    return isPromise(work) ? this.#race(work) : work
  }

  /** For work that ends in time by itself, but does not know the signal. */
  aborts<T>(work: Promise<T>): Promise<T> {
    return this.signal ? this.#race(work, false) : work
  }

  /** Waits for `ms`, at most until the deadline. Throws the reason of the signal. */
  async pause(ms: number): Promise<void> {
    const { signal } = this
    let timer: Timer | undefined
    let stopListening: (() => void) | undefined
    if (!signal?.aborted)
      await new Promise<void>((end) => {
        // A timer may fire a millisecond early.
        timer = this.#platform.later(Math.max(0, Math.ceil(Math.min(ms, this.leftMs + 1))), end)
        stopListening = onAbort(signal, end)
      })
    timer?.cancel()
    stopListening?.()
    if (signal?.aborted) throw signal.reason
  }

  #timeoutError(what = "the application's callback"): RotundaError {
    const message = `${what} took longer than ${this.timeoutMs} ms; nothing was written`
    return timedOut(message)
  }

  /** Races the work against the deadline and the signal. */
  async #race<T>(work: Promise<T>, isTimed = true, what?: string): Promise<T> {
    const { signal } = this
    let reject!: (reason: unknown) => void
    const ended = new Promise<never>((_, rejects) => {
      reject = rejects
    })
    const abort = (): void => reject(signal?.reason)
    const timeOut = (): void => reject(this.#timeoutError(what))
    const timer = isTimed ? this.#platform.later(Math.max(0, this.leftMs), timeOut) : undefined
    if (signal?.aborted === true) abort()
    const stopListening = onAbort(signal, abort)
    try {
      return await Promise.race([work, ended])
    } finally {
      timer?.cancel()
      stopListening?.()
    }
  }
}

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
