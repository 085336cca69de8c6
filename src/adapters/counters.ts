/** Counters with a fixed window, for rate limits. They are atomic keys, so no two hits of a window get the same number. */
import type { AtomicBucket } from '../client/atomic.js'
import type { CallOptions, Client } from '../client/client.js'
import type { RotundaError } from '../client/errors.js'
import { boundedTtlMs } from './durations.js'
import { pagesOf } from './expiring.js'
import { anyKey } from './keys.js'

export interface RateLimitOptions {
  /** A bucket of atomic keys. Default `rate-limits`. */
  readonly bucket?: string
  /** How long a request waits for the cluster. Default: the client's `timeoutMs`. */
  readonly timeoutMs?: number
}

export interface Count {
  readonly hits: number
  /** When the window ends. */
  readonly resetAt: Date
}

/** The version is that of the hit. */
type Hit = Count & { readonly version: number }

export class Counters {
  readonly #bucket: AtomicBucket<number>
  readonly #options: CallOptions

  constructor(db: Pick<Client, 'atomic'>, { bucket = 'rate-limits', timeoutMs }: RateLimitOptions) {
    this.#bucket = db.atomic<number>(bucket)
    this.#options = timeoutMs === undefined ? {} : { timeoutMs }
  }

  /** Counts a hit. The first one begins a window. */
  async hit(name: string, windowMs: number): Promise<Hit> {
    const key = await anyKey(name)
    const add = () => this.#bucket.increment(key, 1, { ...this.#options, ttlMs: boundedTtlMs(windowMs) })
    const { value, version, expiresAt } = await add().catch((error: RotundaError) => {
      // Its node has died. Counting a hit twice lets no more through, and is better than failing the request.
      if (error.isIndeterminate && error.code !== 'TIMEOUT') return add()
      throw error
    })
    return { hits: Math.max(value, 1), resetAt: expiresAt ?? new Date(), version }
  }

  /** Lets the window end `ms` from now. If another hit has come since `hit`, that one does it. */
  async prolong(name: string, { hits, version }: Hit, ms: number): Promise<Count> {
    const ttlMs = boundedTtlMs(ms)
    await this.#bucket.replace(await anyKey(name), hits, { ...this.#options, version, ttlMs })
    return { hits, resetAt: new Date(Date.now() + ttlMs) }
  }

  async read(name: string): Promise<Count | undefined> {
    const { value, expiresAt } = await this.#bucket.get(await anyKey(name), this.#options)
    return value === undefined ? undefined : { hits: Math.max(value, 0), resetAt: expiresAt ?? new Date() }
  }

  /** Takes a hit back. It leaves no credit, in this window or the next. */
  async refund(name: string): Promise<Count | undefined> {
    const before = await this.read(name)
    if (!before?.hits) return before
    const key = await anyKey(name)
    // Not a conditional write, which a stream of hits would starve. If the window has just ended, this key ends at once.
    const options = { ...this.#options, ttlMs: 1 }
    const { value } = await this.#bucket.increment(key, -1, options)
    if (value < 0) await this.#bucket.increment(key, 1, options)
    return { ...before, hits: Math.max(value, 0) }
  }

  async reset(name: string): Promise<void> {
    await this.#bucket.delete(await anyKey(name), this.#options)
  }

  async resetAll(prefix: string): Promise<void> {
    for await (const keys of pagesOf(this.#bucket.keys(prefix ? { prefix } : {})))
      await Promise.all(keys.map((key) => this.#bucket.delete(key, this.#options)))
  }
}
