/** Requests for keys since the node's start, in a few numbers: two answers give rates and percentiles, for a fraction of what /metrics costs. */
import type { Edge } from '../edge.js'
import { BUCKETS_SECONDS, type Operation } from './http-measurements.js'
import { COUNT, type Json, listOf, Named, object } from './schema.js'

const READS: ReadonlySet<Operation> = new Set(['get', 'list'])
const WRITES: ReadonlySet<Operation> = new Set(['put', 'delete', 'touch'])
const FAILED = 500

export const KEY_REQUESTS = new Named(
  'KeyRequests',
  object({
    reads: COUNT,
    writes: COUNT,
    failures: { ...COUNT, description: 'Those that were answered with a status of 500 or more.' },
    limitsSeconds: listOf({ type: 'number' }, 'Of the classes into which they are sorted by duration.'),
    counts: listOf(COUNT, 'How many are in each class; the last one has those that took longer.'),
  }),
)

export function keyRequests({ measurements, socketMeasurements }: Edge): Json {
  let [reads, writes, failures] = [0, 0, 0]
  const counts = new Array<number>(BUCKETS_SECONDS.length + 1).fill(0)
  for (const edge of [measurements, socketMeasurements]) {
    for (const { operation, status, requests } of edge.statuses()) {
      if (READS.has(operation)) reads += requests
      else if (WRITES.has(operation)) writes += requests
      else continue
      if (status >= FAILED) failures += requests
    }
    for (const { operation, counts: ofOperation } of edge.histograms())
      if (READS.has(operation) || WRITES.has(operation))
        for (const [index, count] of ofOperation.entries()) counts[index]! += count
  }
  return { reads, writes, failures, limitsSeconds: BUCKETS_SECONDS, counts }
}
