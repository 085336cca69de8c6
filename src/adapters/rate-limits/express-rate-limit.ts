/**
 * `rotunda/express-rate-limit`: one exact limit for all replicas: `rateLimit({ store: new RotundaStore(db), … })`.
 * Without a majority a hit rejects, and the middleware's `passOnStoreError` decides.
 */
import type { Client } from '../../client/client.js'
import { type ReportOptions, reported, reporter } from '../report.js'
import { checkStoreOptions } from '../store-options.js'
import { type Count, Counters, type RateLimitOptions } from './counters.js'

export interface RotundaStoreOptions extends RateLimitOptions, ReportOptions {
  /** Limiters with the same prefix share their counters. Default: the limit and the window, as in `5/60000:`, for only one limiter of a client. */
  readonly prefix?: string | undefined
}

export interface ClientRateLimitInfo {
  totalHits: number
  resetTime: Date
}

interface LimiterOptions {
  readonly windowMs: number
  readonly limit?: unknown
  readonly passOnStoreError?: boolean
}

function infoOf({ hits, resetAt }: Count): ClientRateLimitInfo {
  return { totalHits: hits, resetTime: resetAt }
}

export class RotundaStore {
  /** The middleware reads these two to tell a request that is counted twice. */
  readonly localKeys = false
  prefix: string
  readonly #counters: Counters
  readonly #report: (error: unknown) => void
  readonly #hasPrefix: boolean
  #windowMs = 60_000
  #isTaken = false
  /** Why `init` has failed, and whether the middleware would let a request pass if its hit failed. */
  #refusal: { readonly error: unknown; readonly passes: boolean } | undefined

  constructor(db: Pick<Client, 'atomic'>, options: RotundaStoreOptions = {}) {
    checkStoreOptions('a store for rate limits', options)
    this.#counters = new Counters(db, options)
    this.#report = reporter(options)
    this.#hasPrefix = options.prefix !== undefined
    this.prefix = options.prefix ?? ''
  }

  /** The middleware calls this with its options. Throws if the limiter would share its counters by accident. */
  init({ windowMs, limit, passOnStoreError = false }: LimiterOptions): void {
    try {
      if (this.#isTaken && !(this.#hasPrefix && windowMs === this.#windowMs))
        throw new TypeError('two rate limiters have one store: give each its own, with a prefix')
      this.#isTaken = true
      this.#windowMs = windowMs
      if (this.#hasPrefix) return
      this.prefix = `${typeof limit === 'function' ? '' : limit}/${windowMs}:`
      this.#counters.claim(this.prefix, 'give each store a prefix')
    } catch (error) {
      this.#refusal = { error, passes: passOnStoreError }
      throw error
    }
  }

  async increment(key: string): Promise<ClientRateLimitInfo> {
    // Version 8 of the middleware only logs what `init` throws. The route must not be left without a limit.
    if (this.#refusal?.passes) return { totalHits: Number.MAX_SAFE_INTEGER, resetTime: new Date() }
    if (this.#refusal) throw this.#refusal.error
    return infoOf(await this.#counters.hit(this.prefix + key, this.#windowMs))
  }

  async get(key: string): Promise<ClientRateLimitInfo | undefined> {
    const count = await this.#counters.read(this.prefix + key)
    return count && infoOf(count)
  }

  /** Never goes below 0, and never rejects: version 7 of the middleware calls it from an event, and catches nothing. */
  async decrement(key: string): Promise<void> {
    if (!this.#refusal) await this.#counters.refund(this.prefix + key).catch(this.#report)
  }

  resetKey(key: string): Promise<void> {
    return reported(this.#counters.reset(this.prefix + key), this.#report)
  }

  /** Resets every key with this store's prefix. */
  resetAll(): Promise<void> {
    return reported(this.#counters.calls.awaited(this.#counters.resetAll(this.prefix)), this.#report)
  }
}
