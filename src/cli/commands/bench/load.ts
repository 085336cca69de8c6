/**
 * The load generator of `rotunda bench`. Without a rate, each worker sends when its last request is answered (a closed
 * loop). With a rate, requests are sent on schedule. If all workers are busy, latency still counts from the scheduled
 * time, so stalls are not hidden ("coordinated omission", Gil Tene).
 */

import { randomFillSync } from 'node:crypto'
import { createHistogram } from 'node:perf_hooks'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Client } from '../../../client/client.js'
import { RotundaError } from '../../../client/errors.js'
import { recordUs } from './histogram.js'

export interface Workload {
  readonly bucket: string
  readonly keyOf: (number: number) => string
  readonly keys: number
  readonly valueBytes: number
  /** The share of reads, from 0 to 1. */
  readonly reads: number
  readonly inFlight: number
  /** Requests a second; undefined: a closed loop. */
  readonly rate: number | undefined
  readonly seconds: number
}

export class Load {
  readonly reads = createHistogram()
  readonly writes = createHistogram()
  /** Failure counts by error code. */
  readonly failed = new Map<string, number>()
  readonly #client: Client
  readonly #workload: Workload
  /** Larger than one value, so that random slices of it differ. */
  readonly #bytes: Uint8Array
  readonly #pace: Pace

  constructor(client: Client, workload: Workload) {
    this.#client = client
    this.#workload = workload
    this.#bytes = randomText(workload.valueBytes + 4_096)
    this.#pace = new Pace(workload.rate, workload.seconds * 1_000)
  }

  /** Resolves when all requests have finished. */
  async run(): Promise<void> {
    await Promise.all(Array.from({ length: this.#workload.inFlight }, () => this.#worker()))
  }

  /** Requests in flight still finish. */
  stop(): void {
    this.#pace.endMs = Math.min(this.#pace.endMs, performance.now())
  }

  /** The time measured so far. */
  get seconds(): number {
    return (Math.min(performance.now(), this.#pace.endMs) - this.#pace.startMs) / 1_000
  }

  get answered(): number {
    return this.reads.count + this.writes.count
  }

  get failures(): number {
    return [...this.failed.values()].reduce((sum, count) => sum + count, 0)
  }

  /** Requests that were due and never sent. */
  get unsent(): number {
    const { rate } = this.#workload
    return rate === undefined ? 0 : Math.max(0, Math.floor(rate * this.seconds) - this.#pace.due)
  }

  async #worker(): Promise<void> {
    for (;;) {
      const sinceMs = await this.#pace.next()
      if (sinceMs === undefined) return
      await this.#request(sinceMs)
    }
  }

  async #request(sinceMs: number): Promise<void> {
    const { reads, keys, bucket, keyOf } = this.#workload
    const isRead = Math.random() < reads
    const key = keyOf(Math.floor(Math.random() * keys))
    try {
      if (isRead) await this.#client.call({ op: 'get', bucket, key }, false, this.#client.deadline({}))
      else await this.write(key)
      const histogram = isRead ? this.reads : this.writes
      recordUs(histogram, (performance.now() - sinceMs) * 1_000)
    } catch (error) {
      if (!(error instanceof RotundaError)) throw error
      this.failed.set(error.code, (this.failed.get(error.code) ?? 0) + 1)
    }
  }

  async write(key: string): Promise<void> {
    const { bucket, valueBytes } = this.#workload
    const at = Math.floor(Math.random() * (this.#bytes.length - valueBytes))
    const value = this.#bytes.subarray(at, at + valueBytes)
    const operation = this.#client.operation()
    const fields = { op: 'put', bucket, key, value, replace: true, operation }
    await this.#client.call(fields, true, this.#client.deadline({}))
  }
}

/** Random text that compresses by a quarter, like typical data. */
function randomText(length: number): Uint8Array {
  return randomFillSync(new Uint8Array(length)).map((byte) => 0x30 + (byte & 63))
}

/** Normal timer lateness, which does not count as latency. */
const TIMER_MS = 2

export class Pace {
  readonly startMs = performance.now()
  /** No request begins after it. */
  endMs: number
  /** Requests scheduled so far. */
  due = 0
  readonly #rate: number | undefined

  /** `rate`: requests a second; undefined: a closed loop. */
  constructor(rate: number | undefined, durationMs: number) {
    this.#rate = rate
    this.endMs = this.startMs + durationMs
  }

  /** Waits for the next request and returns the start of its latency. Undefined at the end. */
  async next(): Promise<number | undefined> {
    const sinceMs = this.#rate === undefined ? performance.now() : await this.#dueAt(this.#rate)
    return sinceMs < this.endMs ? sinceMs : undefined
  }

  async #dueAt(rate: number): Promise<number> {
    const dueMs = this.startMs + (1_000 * this.due) / rate
    if (dueMs >= this.endMs || performance.now() >= this.endMs) return this.endMs
    this.due++
    const earlyMs = dueMs - performance.now()
    if (earlyMs <= 0) return dueMs
    await sleep(earlyMs)
    const nowMs = performance.now()
    return nowMs - dueMs <= TIMER_MS ? nowMs : dueMs
  }
}
