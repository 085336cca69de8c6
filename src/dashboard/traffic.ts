/** Rates and percentiles of one member, from what two of its answers differ by. */
import type { KeyRequestsJson } from '../cluster-json.js'

/** What the member had counted at a moment. */
export interface Reading extends KeyRequestsJson {
  readonly atMs: number
  /** Of these processes, by id. */
  readonly of: string
}

/** Clients are served by any process of a member. */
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

/** Older ones are not shown any more. */
export const SHOWN_MS = 4 * 60_000

/** Undefined where a process was started between the two, or one of them did not say. */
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

/** Within the class in which it lies they are taken to be evenly spread, as Prometheus does. */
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
