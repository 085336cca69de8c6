/**
 * `rotunda/express-rate-limit`: one exact limit for all replicas: `rateLimit({ store: new RotundaStore(db), … })`.
 * Without a majority a hit rejects, and the middleware's `passOnStoreError` decides.
 */
import type { Client } from '../../client/client.js'
import { type ReportOptions, reported, reporter } from '../report.js'
import { type Count, Counters, type RateLimitOptions } from './counters.js'

export interface RotundaStoreOptions extends RateLimitOptions, ReportOptions {
  /** Limiters with the same prefix share their counters. Default: the limiter's limit and window, as in `5/60000:`. */
  readonly prefix?: string | undefined
}

export interface ClientRateLimitInfo {
  totalHits: number
  resetTime: Date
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
  #noteHit: ((key: string) => void) | undefined

  constructor(db: Pick<Client, 'atomic'>, options: RotundaStoreOptions = {}) {
    this.#counters = new Counters(db, options)
    this.#report = reporter(options)
    this.#hasPrefix = options.prefix !== undefined
    this.prefix = options.prefix ?? ''
  }

  /** The middleware calls this with its options. */
  init({
    windowMs,
    limit,
    keyGenerator,
  }: {
    windowMs: number
    limit?: unknown
    keyGenerator?: unknown
  }): void {
    this.#windowMs = windowMs
    if (this.#hasPrefix) return
    this.prefix = `${typeof limit === 'function' ? '' : limit}/${windowMs}:`
    // The middleware makes its default function anew for each limiter. If it is not recognised, the warning comes with a hit.
    const isDefault = `${keyGenerator}`.includes('.xForwardedForHeader(')
    this.#noteHit = this.#counters.addLimiter(
      this.prefix,
      isDefault ? undefined : keyGenerator,
      'give each store a prefix',
    )
  }

  async increment(key: string): Promise<ClientRateLimitInfo> {
    this.#noteHit?.(key)
    return infoOf(await this.#counters.hit(this.prefix + key, this.#windowMs))
  }

  async get(key: string): Promise<ClientRateLimitInfo | undefined> {
    const count = await this.#counters.read(this.prefix + key)
    return count && infoOf(count)
  }

  /** Never goes below 0, and never rejects: version 7 of the middleware calls it from an event, and catches nothing. */
  async decrement(key: string): Promise<void> {
    await this.#counters.refund(this.prefix + key).catch(this.#report)
  }

  resetKey(key: string): Promise<void> {
    return reported(this.#counters.reset(this.prefix + key), this.#report)
  }

  /** Resets every key with this store's prefix. */
  resetAll(): Promise<void> {
    return reported(this.#counters.calls.awaited(this.#counters.resetAll(this.prefix)), this.#report)
  }
}
