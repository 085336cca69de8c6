/** The time that one call of the application has, over everything that it does: waiting, all attempts, and what the application itself computes within it. */

import { isPromise } from '../realms.js'
import { RotundaError } from './errors.js'
import type { Platform } from './platform.js'

const LONGEST_TIMEOUT_MS = 2 ** 31 - 1

export function checkedTimeout(timeoutMs: number): number {
  if (Number.isFinite(timeoutMs) && timeoutMs > 0 && timeoutMs <= LONGEST_TIMEOUT_MS) return timeoutMs
  throw new TypeError(`timeoutMs is ${timeoutMs}; it takes a number of milliseconds above 0`)
}

export class Deadline {
  readonly timeoutMs: number
  readonly signal: AbortSignal | undefined
  readonly #platform: Platform
  readonly #endMs: number

  constructor(platform: Platform, timeoutMs: number, signal: AbortSignal | undefined) {
    this.timeoutMs = checkedTimeout(timeoutMs)
    this.signal = signal
    this.#platform = platform
    this.#endMs = platform.monotonicMs() + timeoutMs
  }

  get leftMs(): number {
    return this.#endMs - this.#platform.monotonicMs()
  }

  /** What the application computes within a call, as long as the call's time lasts. Nothing has been written when that is over. */
  async holds<T>(work: T | Promise<T>): Promise<T> {
    const result = isPromise(work) ? await this.#firstOf(work) : work
    if (this.leftMs <= 0) throw this.#tooLate()
    return result
  }

  #tooLate(): RotundaError {
    const message = `what the application computes within this call took longer than ${this.timeoutMs} ms; nothing was written`
    return new RotundaError({ code: 'TIMEOUT', message, isRetryable: true })
  }

  /** The work, the end of the time, or that of the signal. */
  async #firstOf<T>(work: Promise<T>): Promise<T> {
    const { signal } = this
    const { promise: ended, reject } = settledLater()
    const abort = (): void => reject(signal?.reason)
    const timer = this.#platform.later(Math.max(0, this.leftMs), () => reject(this.#tooLate()))
    if (signal?.aborted === true) abort()
    signal?.addEventListener('abort', abort)
    try {
      return await Promise.race([work, ended])
    } finally {
      timer.cancel()
      signal?.removeEventListener('abort', abort)
    }
  }
}

function settledLater(): { readonly promise: Promise<never>; readonly reject: (reason: unknown) => void } {
  let reject = (_reason: unknown): void => {}
  const promise = new Promise<never>((_, rejects) => {
    reject = rejects
  })
  return { promise, reject }
}
