/**
 * The connection of the Next.js cache to the cluster, with a circuit breaker. After a failure, requests do not wait for
 * it until a probe has succeeded.
 */
import type { Bucket, BucketOptions } from '../../client/bucket.js'
import type { Client } from '../../client/client.js'
import type { RotundaError } from '../../client/errors.js'
import { StoreCalls } from '../store-calls.js'
import { timeoutMsOf } from '../turns.js'

export type Database = Pick<Client, 'bucket'>

const PROBE_AFTER_MS = 1_000

/** Next.js compares the times of entries with this clock. */
export function nowMs(): number {
  return performance.timeOrigin + performance.now()
}

export class Line {
  /** Called when the cluster answers again. */
  onReturn: (() => void) | undefined
  readonly report: (error: unknown) => void
  readonly #open: (() => Database) | undefined
  readonly #name: string
  #calls: StoreCalls<Database> | undefined
  #isAway = false

  /** Without `open`, the cluster is never used. */
  constructor(open: (() => Database) | undefined, bucket: string, report: (error: unknown) => void) {
    this.#open = open
    this.#name = bucket
    this.report = report
  }

  get isUsed(): boolean {
    return this.#open !== undefined
  }

  bucket<Value>(options: BucketOptions<Value>): Bucket<Value> {
    this.#calls ??= new StoreCalls(this.#open!())
    return this.#calls.db.bucket(this.#name, options)
  }

  /** Makes the client's `close` wait for a call, for a limited time: its value may still be rendering. */
  awaited<Result>(call: Promise<Result>): Promise<Result> {
    return this.#calls?.awaited(call, timeoutMsOf(this.#calls.db)) ?? call
  }

  /** Resolves with undefined if `work` fails or the cluster is away. */
  async attempt<Result>(work: () => Promise<Result>): Promise<Result | undefined> {
    if (this.#isAway || !this.isUsed) return undefined
    try {
      return await work()
    } catch (error) {
      if (this.#isAway) return undefined
      this.report(error)
      // These concern one value, and the others can still be shared.
      if (['TOO_LARGE', 'TOO_MANY_SIBLINGS', 'CODEC'].includes((error as RotundaError)?.code))
        return undefined
      this.#isAway = true
      this.#probeLater()
      return undefined
    }
  }

  #probeLater(): void {
    const probe = async (): Promise<void> => {
      try {
        // A write, since a cluster or a token may allow reads alone.
        await this.bucket({}).set(`probe/${crypto.randomUUID()}`, true, { ttlMs: PROBE_AFTER_MS })
      } catch (error) {
        if ((error as RotundaError)?.code !== 'CLOSED') this.#probeLater()
        return
      }
      this.#isAway = false
      this.onReturn?.()
    }
    // biome-ignore lint/style/noRestrictedGlobals: Next.js also bundles this for its edge runtime, which has no node:timers
    setTimeout(probe, PROBE_AFTER_MS).unref?.()
  }
}
