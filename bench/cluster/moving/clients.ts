/** Requests beside a transfer, through the client library: half are gets of filled keys, and half are puts. */

import { randomBytes } from 'node:crypto'
import { createHistogram } from 'node:perf_hooks'
import { setTimeout as sleep } from 'node:timers/promises'
import { recordUs } from '../../../src/cli/commands/bench/histogram.js'
import { connect } from '../../../src/client/node.js'
import { FILLED_BUCKET, filledKey } from '../../storage/full-node/fill.js'
import { XorShift } from '../../support/load/xorshift.js'
import type { DataSet } from './data-set.js'

/** Puts go round so few keys that they add little to what has to move. */
const WRITTEN_KEYS = 1_000
const TIMEOUT_MS = 30_000
const TICK_MS = 5
const FILLERS = 256
export const HINTED_BUCKET = 'hinted'

/** An open loop at a rate a second, or a closed loop with so many requests in flight. */
export type Load = { readonly rate: number } | { readonly inFlight: number }

export interface Served {
  readonly perSecond: number
  readonly p50Ms: number
  readonly p99Ms: number
  /** Errors, and gets that missed their key. */
  readonly failed: number
  readonly firstFailure: string | undefined
}

type Database = Awaited<ReturnType<typeof connect>>

export class Clients {
  readonly #db: Database
  readonly #request: () => Promise<void>
  readonly #underWay = new Set<Promise<void>>()
  readonly #running: Promise<unknown>
  readonly #latency = createHistogram()
  #sinceMs = performance.now()
  #failed = 0
  #firstFailure: string | undefined
  #isStopped = false

  private constructor(db: Database, set: DataSet, load: Load) {
    this.#db = db
    this.#request = requestsOf(db, set)
    this.#running =
      'rate' in load
        ? this.#openLoop(load.rate)
        : Promise.all(Array.from({ length: load.inFlight }, () => this.#closedLoop()))
  }

  static async start(urls: string[], set: DataSet, load: Load): Promise<Clients> {
    return new Clients(await connect(urls, { timeoutMs: TIMEOUT_MS }), set, load)
  }

  /** Begins a new window. Failures are never forgotten. */
  mark(): void {
    this.#latency.reset()
    this.#sinceMs = performance.now()
  }

  /** The requests that have ended since the mark, and all failures. */
  get served(): Served {
    return {
      perSecond: (this.#latency.count * 1_000) / (performance.now() - this.#sinceMs),
      p50Ms: this.#latency.percentile(50) / 1_000,
      p99Ms: this.#latency.percentile(99) / 1_000,
      failed: this.#failed,
      firstFailure: this.#firstFailure,
    }
  }

  /** Waits for the requests in flight, so that the slowest ones count too. */
  async stop(): Promise<Served> {
    const { perSecond } = this.served
    this.#isStopped = true
    await this.#running
    await Promise.all(this.#underWay)
    await this.#db.close()
    return { ...this.served, perSecond }
  }

  async #openLoop(rate: number): Promise<void> {
    for (let dueMs = performance.now(); !this.#isStopped; await sleep(TICK_MS))
      for (; dueMs <= performance.now(); dueMs += 1_000 / rate) {
        const request = this.#timed().finally(() => this.#underWay.delete(request))
        this.#underWay.add(request)
      }
  }

  async #closedLoop(): Promise<void> {
    while (!this.#isStopped) await this.#timed()
  }

  async #timed(): Promise<void> {
    const beganMs = performance.now()
    try {
      await this.#request()
      recordUs(this.#latency, (performance.now() - beganMs) * 1_000)
    } catch (error) {
      this.#failed++
      this.#firstFailure ??= String(error)
      await sleep(TICK_MS)
    }
  }
}

function requestsOf(db: Database, { keys, valueBytes }: DataSet): () => Promise<void> {
  const filled = db.bucket(FILLED_BUCKET, { codec: 'bytes' })
  const written = db.bucket('written', { codec: 'bytes' })
  const contexts = new Array<string | null>(WRITTEN_KEYS).fill(null)
  const [random, value] = [new XorShift(1), randomBytes(valueBytes)]
  let sent = 0
  return async () => {
    if (sent++ % 2 === 0) {
      const key = filledKey(random.below(keys))
      if (!(await filled.get(key)).found) throw new Error(`a get missed ${key}`)
    } else {
      const key = (sent / 2) % WRITTEN_KEYS
      contexts[key] = (await written.put(`${key}`, value, { context: contexts[key] ?? null })).context
    }
  }
}

/** Puts new keys as fast as the nodes take them. */
export async function putHinted(urls: string[], keys: number, valueBytes: number): Promise<void> {
  const db = await connect(urls, { timeoutMs: TIMEOUT_MS })
  const bucket = db.bucket(HINTED_BUCKET, { codec: 'bytes' })
  let next = 0
  const putAll = async () => {
    while (next < keys) await bucket.put(filledKey(next++), randomBytes(valueBytes), { context: null })
  }
  await Promise.all(Array.from({ length: FILLERS }, putAll)).finally(() => db.close())
}
