/** Computes a member's request rates and latency percentiles from two readings of its counters. */
import type { KeyRequestsJson } from '../common/cluster-json.js'

/** A member's counters at one time. */
export interface Reading extends KeyRequestsJson {
  readonly atMs: number
  /** The ids of the processes that were counted. */
  readonly of: string
}

/** Sums over all processes of a member, since each serves clients. */
export function readingOf(atMs: number, processes: ReadonlyMap<string, KeyRequestsJson>): Reading {
  const all = [...processes.values()]
  const sum = (of: (one: KeyRequestsJson) => number) => all.reduce((total, one) => total + of(one), 0)
  const { limitsSeconds } = all[0]!
  return {
    atMs,
    of: [...processes.keys()].sort().join(),
    reads: sum(({ reads }) => reads),
    writes: sum(({ writes }) => writes),
    failures: sum(({ failures }) => failures),
    limitsSeconds,
    counts: all[0]!.counts.map((_, index) => sum(({ counts }) => counts[index]!)),
  }
}

export interface Traffic {
  readonly atMs: number
  readonly readsPerSecond: number
  readonly writesPerSecond: number
  readonly failuresPerSecond: number
  /** Undefined where there were no requests. */
  readonly p50Ms: number | undefined
  readonly p99Ms: number | undefined
}

/** The time span of the charts. */
export const SHOWN_MS = 4 * 60_000

/** Undefined if a process started between the readings, or is missing from one. */
export function trafficBetween(one: Reading, other: Reading): Traffic | undefined {
  if (one.of !== other.of) return undefined
  const seconds = (other.atMs - one.atMs) / 1_000
  const [reads, writes] = [other.reads - one.reads, other.writes - one.writes]
  if (seconds <= 0 || reads < 0 || writes < 0) return undefined
  const counts = other.counts.map((count, index) => count - one.counts[index]!)
  return {
    atMs: other.atMs,
    readsPerSecond: reads / seconds,
    writesPerSecond: writes / seconds,
    failuresPerSecond: Math.max(0, other.failures - one.failures) / seconds,
    p50Ms: percentile(other.limitsSeconds, counts, 0.5),
    p99Ms: percentile(other.limitsSeconds, counts, 0.99),
  }
}

/** Interpolates linearly within a histogram bucket, as Prometheus does. */
function percentile(limits: readonly number[], counts: readonly number[], share: number): number | undefined {
  const wanted = share * counts.reduce((sum, count) => sum + count, 0)
  if (wanted <= 0) return undefined
  let [lower, below] = [0, 0]
  for (const [index, limit] of limits.entries()) {
    const count = counts[index]!
    if (below + count >= wanted) return (lower + ((limit - lower) * (wanted - below)) / count) * 1_000
    ;[lower, below] = [limit, below + count]
  }
  return lower * 1_000
}
