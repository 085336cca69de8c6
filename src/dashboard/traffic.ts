/** Computes a member's request rates and latency percentiles from two readings of its counters. */
import type { KeyRequestsJson } from '../common/status/cluster-json.js'

/** A member's counters at one time. */
export interface Reading extends KeyRequestsJson {
  readonly atMs: number
  /** The ids of the processes that were counted. */
  readonly of: string
  readonly inTime: number
}

const NO_READS = [0, 0, 0]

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
    inTime: sum(({ inTime }) => inTime),
    versions: NO_READS.map((_, index) => sum(({ versions }) => versions[index]!)),
    limitsSeconds,
    counts: all[0]!.counts.map((_, index) => sum(({ counts }) => counts[index]!)),
  }
}

export interface Traffic extends Pick<KeyRequestsJson, 'limitsSeconds' | 'counts' | 'versions' | 'failures'> {
  readonly inTime: number
  readonly sinceMs: number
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

/** A longer interval, as of a hidden tab, is not drawn: its mean would hide an outage. */
export const LONGEST_DRAWN_MS = 10_000

/** Undefined if a process started between the readings, or is missing from one. */
export function trafficBetween(one: Reading, other: Reading): Traffic | undefined {
  if (one.of !== other.of) return undefined
  const seconds = (other.atMs - one.atMs) / 1_000
  const [reads, writes] = [other.reads - one.reads, other.writes - one.writes]
  if (seconds <= 0 || reads < 0 || writes < 0) return undefined
  const counts = other.counts.map((count, index) => count - one.counts[index]!)
  const { limitsSeconds, versions } = other
  const failures = Math.max(0, other.failures - one.failures)
  return {
    sinceMs: one.atMs,
    atMs: other.atMs,
    failures,
    inTime: other.inTime - one.inTime,
    limitsSeconds,
    counts,
    versions: versions.map((count, index) => count - one.versions[index]!),
    readsPerSecond: reads / seconds,
    writesPerSecond: writes / seconds,
    failuresPerSecond: failures / seconds,
    p50Ms: percentile(limitsSeconds, counts, 0.5),
    p99Ms: percentile(limitsSeconds, counts, 0.99),
  }
}

/** Shares are from 0 to 1. Each figure is undefined where there were no such requests. */
export interface ServiceFigures {
  /** Also undefined if more than one request in a thousand has failed. */
  readonly p999Ms: number | undefined
  readonly failed: number | undefined
  readonly withinGoal: number | undefined
  /** Of the reads that found a value: those that saw one version, two, and more. */
  readonly versions: readonly (number | undefined)[]
}

/** Over all that the charts show, because a second has too few requests for one in a thousand. */
export function serviceFigures(traffic: readonly Traffic[]): ServiceFigures {
  const total = (numbers: readonly number[]) => numbers.reduce((sum, one) => sum + one, 0)
  const share = (part: number, all: readonly number[]) => (total(all) > 0 ? part / total(all) : undefined)
  const limits = traffic.at(-1)?.limitsSeconds ?? []
  const counts = [...limits, 0].map((_, index) => total(traffic.map((one) => one.counts[index] ?? 0)))
  const versions = NO_READS.map((_, index) => total(traffic.map((one) => one.versions[index]!)))
  const requests = traffic.map(
    (one) => ((one.readsPerSecond + one.writesPerSecond) * (one.atMs - one.sinceMs)) / 1_000,
  )
  const failed = share(total(traffic.map(({ failures }) => failures)), requests.map(Math.round))
  return {
    p999Ms: (failed ?? 0) > 0.001 ? undefined : percentile(limits, counts, 0.999),
    failed,
    withinGoal: share(total(traffic.map(({ inTime }) => inTime)), counts),
    versions: versions.map((count) => share(count, versions)),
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
