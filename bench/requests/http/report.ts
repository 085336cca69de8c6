/** Reports the rounds as a table and as JSON. */

import { cpus } from 'node:os'
import { createHistogram } from 'node:perf_hooks'
import type { SystemName } from '../../support/harness/cluster.js'
import { printTable } from '../../support/harness/report.js'
import { fail } from '../../support/harness/run.js'
import { median, ratioOfMedians, spread } from '../../support/measure/statistics.js'
import type { Options } from './main.js'
import type { Round, RowName } from './subject.js'

export interface Line {
  readonly row: RowName
  readonly system: SystemName
  readonly operations: number
  /** Medians over the rounds. */
  readonly operationsPerSecond: number
  readonly cpuUs: number
  readonly cpuSpread: number
  readonly mainThreadCpuUs: number
  readonly generatorCpuUs: number
  /** Of one core, over the windows. */
  readonly generatorShare: number
  /** Over all rounds together. */
  readonly latencyUs: {
    readonly p50: number
    readonly p99: number
    readonly p999: number
    readonly max: number
  }
  /** CPU of an operation against the baseline's; NaN for the baseline, and where the baseline was not run. */
  readonly ratio: number
  readonly faults: number
  readonly firstFault: string | undefined
}

export function linesOf(rounds: readonly Round[], { only: rows, systems }: Options): Line[] {
  return rows.flatMap((row) =>
    systems.map((system) => {
      const own = rounds.filter((round) => round.row === row && round.system === system)
      const baseline = rounds.filter((round) => round.row === row && round.system === 'baseline')
      return lineOf(row, system, own, system === 'baseline' ? [] : baseline)
    }),
  )
}

function lineOf(row: RowName, system: SystemName, own: readonly Round[], baseline: readonly Round[]): Line {
  const latency = createHistogram()
  for (const round of own) latency.add(round.latency)
  const [p50, p99, p999] = [50, 99, 99.9].map((percent) => latency.percentile(percent)) as [
    number,
    number,
    number,
  ]
  return {
    row,
    system,
    operations: latency.count,
    operationsPerSecond: median(own.map((round) => round.operations / round.seconds)),
    cpuUs: median(own.map(cpuUs)),
    cpuSpread: spread(own.map(cpuUs)),
    mainThreadCpuUs: median(own.map((round) => round.serverCpu.mainUs / round.operations)),
    generatorCpuUs: median(own.map((round) => round.generatorCpuUs / round.operations)),
    generatorShare: median(own.map((round) => round.generatorCpuUs / 1e6 / round.seconds)),
    latencyUs: { p50, p99, p999, max: latency.max },
    ratio: ratioOfMedians(own.map(cpuUs), baseline.map(cpuUs)),
    faults: own.reduce((sum, round) => sum + round.faults, 0),
    firstFault: own.find((round) => round.firstFault !== undefined)?.firstFault,
  }
}

function cpuUs(round: Round): number {
  return round.serverCpu.totalUs / round.operations
}

const HEAD = [
  'row',
  'system',
  'ops/s',
  'p50 ms',
  'p99 ms',
  'p99.9 ms',
  'CPU µs/op',
  '±',
  'main thread',
  '× baseline',
  'generator',
]

export function printLines(
  lines: readonly Line[],
  { nodes, connections, valueBytes, rounds, seconds }: Options,
): void {
  const title = `${nodes} nodes, ${connections} connections, values of ${valueBytes} bytes, ${rounds} × ${seconds} s a row`
  printTable(title, HEAD, lines.map(tableRow))
  for (const { row, system, faults, firstFault } of lines)
    if (faults > 0) fail(`${row} on ${system}: ${faults} wrong answers, the first: ${firstFault}`)
}

function tableRow(line: Line): string[] {
  const ms = (us: number): string => (us / 1000).toFixed(2)
  return [
    line.row,
    line.system,
    line.operationsPerSecond.toFixed(0),
    ms(line.latencyUs.p50),
    ms(line.latencyUs.p99),
    ms(line.latencyUs.p999),
    orDash(line.cpuUs, (value) => value.toFixed(1)),
    `${(line.cpuSpread * 100).toFixed(0)}%`,
    orDash(line.mainThreadCpuUs, (value) => value.toFixed(1)),
    orDash(line.ratio, (value) => value.toFixed(2)),
    `${line.generatorCpuUs.toFixed(1)} µs, ${(line.generatorShare * 100).toFixed(0)}%`,
  ]
}

function orDash(value: number, shown: (value: number) => string): string {
  return Number.isFinite(value) ? shown(value) : '–'
}

/** Everything that was measured, with what it was measured on. */
export function jsonOf(lines: readonly Line[], rounds: readonly Round[], options: Options): object {
  const machine = {
    node: process.version,
    platform: process.platform,
    arch: process.arch,
    cores: cpus().length,
    cpu: cpus()[0]?.model,
  }
  const plain = rounds.map(({ latency, ...round }) => ({
    ...round,
    p50Us: latency.percentile(50),
    p99Us: latency.percentile(99),
  }))
  return { at: new Date().toISOString(), machine, options, lines, rounds: plain }
}

/** The rows that cost more than `most` times the baseline; blind puts have no equal there and are not judged. */
export function overBudget(lines: readonly Line[], most: number): Line[] {
  return lines.filter(
    ({ row, system, ratio }) => row !== 'blind' && system !== 'baseline' && !(ratio <= most),
  )
}
