/** The results as a table, and as JSON with every window. */

import { createHistogram, type RecordableHistogram } from 'node:perf_hooks'
import { percentilesMs, ratio } from '../../support/harness/report.js'
import { median, spread } from '../../support/measure/statistics.js'
import type { Row, Window } from './subject.js'

export interface Measured {
  readonly keys: number
  readonly row: Row
  readonly system: string
  readonly windows: readonly Window[]
}

export const HEAD = [
  ...['keys', 'row', 'system', 'ops/s', 'p50 ms', 'p99 ms', 'p99.9 ms', 'CPU µs/op', 'spread'],
  ...['Rotunda costs ×', "Rotunda's ops/s ×"],
]

/** Processor time of all servers for an operation. */
function costOf({ windows }: Measured): number {
  return median(costsOf(windows))
}

function costsOf(windows: readonly Window[]): number[] {
  return windows.map(({ operations, serverUs }) => serverUs / operations)
}

/** `own`: the same row of the Rotunda that others are compared with. */
export function cellsOf(measured: Measured, own: Measured): string[] {
  const { keys, row, system, windows } = measured
  return [
    ...[keys.toLocaleString('en-US'), row, system],
    Math.round(median(windows.map(perSecond))).toLocaleString('en-US'),
    ...percentilesMs(allOf(windows)),
    costOf(measured).toFixed(0),
    `± ${(100 * spread(costsOf(windows))).toFixed(0)} %`,
    measured === own ? '' : ratio(costsOf(own.windows), costsOf(windows)),
    measured === own ? '' : ratio(own.windows.map(perSecond), windows.map(perSecond)),
  ]
}

function allOf(windows: readonly Window[]): RecordableHistogram {
  const all = createHistogram()
  for (const { latencies } of windows) all.add(latencies)
  return all
}

function perSecond({ operations, seconds }: Window): number {
  return operations / seconds
}

export function jsonOf(options: object, rows: readonly Measured[]): object {
  const told = rows.map(({ windows, ...which }) => ({
    ...which,
    cpuUs: median(costsOf(windows)),
    windows: windows.map((window) => ({
      perSecond: perSecond(window),
      cpuUs: window.serverUs / window.operations,
      p50Us: window.latencies.percentile(50),
      p99Us: window.latencies.percentile(99),
      p999Us: window.latencies.percentile(99.9),
    })),
  }))
  const circumstances = { node: process.version, platform: `${process.platform}-${process.arch}` }
  return { ...circumstances, options, rows: told }
}
