/**
 * Counters with a fixed window, for rate limits. They are atomic keys, so no two hits of a window get the same number.
 *
 * A hit is one increment. The hits, refunds and reads that come while one is under way share the next: it adds their sum,
 * and each gets the number that it would have got alone.
 */
import type { AtomicBucket, AtomicValue } from '../../client/atomic/atomic.js'
import type { Client } from '../../client/client.js'
import type { RotundaError } from '../../client/errors.js'
import { limits } from '../../common/limits.js'
import { boundedTtlMs } from '../durations.js'
import { pagesOf } from '../expiring.js'
import { anyKey } from '../keys.js'
import { StoreCalls } from '../store-calls.js'
import { type Perform, type TimeLeft, Turns, timeoutMsOf } from '../turns.js'

export interface RateLimitOptions {
  /** A bucket of atomic keys. Default `rate-limits`. */
  readonly bucket?: string | undefined
  /** How long a request waits for the cluster. Default: the client's `timeoutMs`. */
  readonly timeoutMs?: number | undefined
}

export interface Count {
  readonly hits: number
  /** When the window ends. */
  readonly resetAt: Date
}

/** Of the hits that shared an increment, the last has the key's state after it. */
type Hit = Count & { readonly stored?: AtomicValue<number> | undefined }

/** A hit, a read or a refund. */
type Step = { readonly by: 1; readonly windowMs: number } | { readonly by: 0 | -1 }

interface Outcome {
  /** Empty if the key is missing. */
  readonly counts: ReadonlyMap<Step, Hit>
  /** Why the refunds may not have counted. */
  readonly refundError?: RotundaError | undefined
}

/** Each attempt may be counted as a hit. The third is for when the second has gone to the same dying node. */
const MAX_ATTEMPTS = 3
/** A refund treats a window as open if at least this much of it is left. */
const OPEN_MARGIN_MS = 1_000

/** By owner, the buckets and prefixes that limiters have claimed. */
const claims = new WeakMap<object, Set<string>>()

export class Counters {
  readonly #db: object
  readonly #bucketName: string
  /** Other calls of these keys take their turns here too. */
  readonly turns: Turns
  readonly calls: StoreCalls<Pick<Client, 'atomic'>>
  readonly #bucket: AtomicBucket<number>
  readonly #options: { readonly timeoutMs: number }
  /** When the windows of recent hits end. A refund in one of them needs no read first. */
  readonly #endsMs = new Map<string, number>()

  constructor(db: Pick<Client, 'atomic'>, { bucket = 'rate-limits', timeoutMs }: RateLimitOptions) {
    this.#db = db
    this.#bucketName = bucket
    this.calls = new StoreCalls(db)
    this.#bucket = this.calls.db.atomic<number>(bucket)
    this.#options = { timeoutMs: timeoutMsOf(db, timeoutMs) }
    this.turns = new Turns(this.#options.timeoutMs)
  }

  /**
   * For a limiter whose prefix is made from its settings. Throws if another of the same owner has that prefix. To number
   * them would be a guess: another process may create them in another order.
   */
  claim(prefix: string, advice: string, owner = this.#db): void {
    const claimed = claims.get(owner) ?? new Set()
    const id = `${this.#bucketName}\n${prefix}`
    if (claimed.has(id))
      throw new TypeError(
        `two rate limiters with equal settings would share the counters "${prefix}": ${advice}`,
      )
    if (claimed.size < limits.storeWindows) claims.set(owner, claimed.add(id))
  }

  /** Counts a hit. The first one begins a window. */
  async hit(name: string, windowMs: number): Promise<Hit> {
    return (await this.#take(name, { by: 1, windowMs }))!
  }

  read(name: string): Promise<Count | undefined> {
    return this.#take(name, { by: 0 })
  }

  /** Takes a hit back. The count never goes below 0, in this window or the next. */
  refund(name: string): Promise<Count | undefined> {
    return this.#take(name, { by: -1 })
  }

  /** Lets the window end `ms` from now. If another hit has come since `hit`, that one does it. */
  async prolong(name: string, { hits, stored }: Hit, ms: number): Promise<Count> {
    const options = { ...this.#options, ttlMs: boundedTtlMs(ms) }
    if (stored)
      await this.#bucket.replace(anyKey(name), stored.value, { ...options, version: stored.version })
    return { hits, resetAt: new Date(Date.now() + options.ttlMs) }
  }

  reset(name: string): Promise<void> {
    return this.calls.awaited(this.#delete(anyKey(name)))
  }

  async resetAll(prefix: string): Promise<void> {
    await this.turns.settled()
    for await (const keys of pagesOf(this.keys(prefix)))
      await Promise.all(keys.map((key) => this.#delete(key)))
  }

  /** The stored keys that begin with `prefix`. */
  keys(prefix: string): AsyncIterable<string> {
    return this.#bucket.keys(prefix ? { prefix } : {})
  }

  #delete(key: string): Promise<void> {
    return this.turns.alone(key, async (left) => {
      this.#endsMs.delete(key)
      await this.#bucket.delete(key, left())
    })
  }

  async #take(name: string, step: Step): Promise<Hit | undefined> {
    const { counts, refundError } = await this.calls.awaited(
      this.turns.shared(anyKey(name), step, this.#perform),
    )
    if (refundError && step.by < 0) throw refundError
    return counts.get(step)
  }

  readonly #perform: Perform<Step, Outcome> = async (key, steps, left) => {
    const hits = steps.filter((step) => step.by === 1)
    const refunds = steps.filter(({ by }) => by < 0).length
    const isOpen = (this.#endsMs.get(key) ?? 0) > Date.now() + OPEN_MARGIN_MS
    if (hits.length === 0 && !(refunds > 0 && isOpen)) {
      const { value, expiresAt: resetAt = new Date() } = await this.#bucket.get(key, left())
      if (value === undefined) return { counts: new Map() }
      if (refunds === 0 || value <= 0)
        return { counts: new Map(steps.map((step) => [step, { hits: Math.max(value, 0), resetAt }])) }
    }
    // Not a conditional write, which a stream of hits would starve. A key that refunds alone have made ends at once.
    const ttlMs = boundedTtlMs(hits[0]?.windowMs ?? 1)
    let { stored, refundError } = await this.#add(key, hits.length, refunds, ttlMs, left)
    const resetAt = stored.expiresAt ?? new Date()
    // Below 0 while another process has a refund to undo.
    let count = Math.max(stored.value - hits.length + (refundError ? 0 : refunds), 0)
    let excess = 0
    const counts = new Map<Step, Hit>()
    for (const step of steps) {
      const by = refundError && step.by < 0 ? 0 : step.by
      if (count + by < 0) excess++
      else count += by
      counts.set(step, { hits: count, resetAt })
    }
    if (excess > 0) ({ stored } = await this.#add(key, excess, 0, 1, left))
    const last = hits.at(-1)
    if (last) counts.set(last, { ...counts.get(last)!, stored })
    if (this.#endsMs.size >= limits.storeWindows) this.#endsMs.clear()
    this.#endsMs.set(key, resetAt.getTime())
    return { counts, refundError }
  }

  /**
   * If a node dies with the increment, the hits are sent again: counting one twice lets no more through, and is better than
   * failing its request. The refunds are not.
   */
  async #add(key: string, hits: number, refunds: number, ttlMs: number, left: TimeLeft) {
    let lost: RotundaError | undefined
    for (let attempt = 1; ; attempt++) {
      try {
        const stored = await this.#bucket.increment(key, lost ? hits : hits - refunds, { ...left(), ttlMs })
        return { stored, refundError: lost }
      } catch (error) {
        if (!(error as RotundaError).isIndeterminate) throw lost ?? error
        lost = error as RotundaError
        if (hits === 0 || attempt === MAX_ATTEMPTS || left().timeoutMs === 1) throw lost
      }
    }
  }
}
