/**
 * Counts and latencies of HTTP or WebSocket requests. They are plain arrays, so recording one costs a few additions.
 * /metrics converts them at each scrape.
 */

import { OPERATION_NAMES, OPERATIONS } from '../common/operations.js'
import { GOAL_MS } from '../common/status/terms.js'
import { LABEL_OF } from './operation-labels.js'

const LABELS = [
  ...new Set(OPERATION_NAMES.map((name) => LABEL_OF[name])),
  ...(['snapshot', 'explain', 'cluster', 'backup', 'restore', 'metrics', 'health', 'other'] as const),
]

export type Operation = (typeof LABELS)[number]

const KEY_ACCESS = new Map<unknown, 'read' | 'write'>(
  OPERATION_NAMES.filter((name) => name !== 'watch' && 'keys' in OPERATIONS[name]).map((name) => [
    LABEL_OF[name],
    OPERATIONS[name].writes ? 'write' : 'read',
  ]),
  // A transaction without writes.
).set('snapshot', 'read')

/** Whether requests with this label read keys or write them. Undefined for all others. */
export function keyAccessOf(label: unknown): 'read' | 'write' | undefined {
  return KEY_ACCESS.get(label)
}

/** The time that a lock is waited for says nothing about the node. */
export function showsLatency(label: unknown): boolean {
  return keyAccessOf(label) !== undefined && label !== 'lock_acquire'
}

/** From this status on, a request has failed. */
export const FAILED = 500

const IS_TIMED = LABELS.map(showsLatency)

/** Upper bounds of the histogram's buckets, in seconds. 0.3 is the Dynamo paper's goal for 99.9 % of requests. */
export const BUCKETS_SECONDS = [
  0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.3, 0.5, 1, 2.5, 5, 10,
] as const

/** The classes of reads by the versions that they showed (the Dynamo paper, section 6.3). */
export const READ_VERSIONS = ['1', '2', 'more'] as const

const STATUSES = 600
const WIDTH = BUCKETS_SECONDS.length + 1

export interface OperationHistogram {
  readonly operation: Operation
  /** One count for each of BUCKETS_SECONDS and one for all above; not cumulative. */
  readonly counts: readonly number[]
  readonly sumSeconds: number
}

export interface StatusCount {
  readonly operation: Operation
  readonly status: number
  readonly requests: number
}

export class RequestMetrics {
  readonly #buckets = new Float64Array(LABELS.length * WIDTH)
  readonly #sums = new Float64Array(LABELS.length)
  readonly #statuses = new Float64Array(LABELS.length * STATUSES)
  /** Requests that the HTTP parser refused or that took too long to arrive. */
  malformed = 0
  /** Requests for keys that did not fail, and took at most GOAL_MS. The histograms mix failures with answers. */
  inTime = 0

  record(operation: Operation, status: number, elapsedMs: number): void {
    const index = LABELS.indexOf(operation)
    const seconds = elapsedMs / 1000
    let bucket = 0
    while (bucket < BUCKETS_SECONDS.length && seconds > BUCKETS_SECONDS[bucket]!) bucket++
    this.#buckets[index * WIDTH + bucket]!++
    this.#sums[index]! += seconds
    if (IS_TIMED[index] && status < FAILED && elapsedMs <= GOAL_MS) this.inTime++
    this.#statuses[index * STATUSES + status]!++
  }

  /** For the operations that occurred. */
  histograms(): OperationHistogram[] {
    return LABELS.map((operation, index) => ({
      operation,
      counts: [...this.#buckets.subarray(index * WIDTH, (index + 1) * WIDTH)],
      sumSeconds: this.#sums[index]!,
    })).filter((histogram) => histogram.counts.some((count) => count > 0))
  }

  /** For the combinations that occurred. */
  statuses(): StatusCount[] {
    const counts: StatusCount[] = []
    for (const [index, operation] of LABELS.entries()) {
      for (let status = 0; status < STATUSES; status++) {
        const requests = this.#statuses[index * STATUSES + status]!
        if (requests > 0) counts.push({ operation, status, requests })
      }
    }
    return counts
  }
}

export type Labels = Record<string, string | number>

export interface Sample {
  readonly labels: Labels
  readonly value: number
  /** With suffix, for histograms. */
  readonly metricName?: string
}

export interface MetricFamily {
  readonly name: string
  readonly help: string
  readonly type: 'counter' | 'gauge' | 'histogram'
  readonly values: Sample[]
}
