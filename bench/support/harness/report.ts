/** Figures and tables, as Markdown. */

import { writeFileSync } from 'node:fs'
import type { RecordableHistogram } from 'node:perf_hooks'
import { median, pairedRatio, spread } from '../measure/statistics.js'

/** Exact, and with a sign, which a histogram has not. NaN without samples. */
export function quantiles(samples: readonly number[]): { readonly p50: number; readonly p99: number } {
  const sorted = Float64Array.from(samples).sort()
  const at = (share: number) => sorted[Math.ceil(share * sorted.length) - 1] ?? Number.NaN
  return { p50: at(0.5), p99: at(0.99) }
}

function numberText(value: number): string {
  const digits = Math.abs(value) < 10 ? 2 : Math.abs(value) < 100 ? 1 : 0
  return value.toLocaleString('en-US', { minimumFractionDigits: digits, maximumFractionDigits: digits })
}

/** The median, and half of the distance between the extremes. A spread in per cent says nothing near zero. */
export function figure(values: readonly number[]): string {
  const middle = median(values)
  if (Number.isNaN(middle)) return ''
  if (values.length === 1) return numberText(middle)
  return `${numberText(middle)} ± ${numberText(Math.abs(spread(values) * middle))}`
}

/** The ratio round by round, with its 95 % confidence interval: `1.02 (0.98 to 1.06)`. */
export function ratio(values: readonly number[], reference: readonly number[]): string {
  const { ratio: mean, low, high } = pairedRatio(values, reference)
  if (!Number.isFinite(mean)) return ''
  return Number.isNaN(low)
    ? numberText(mean)
    : `${numberText(mean)} (${numberText(low)} to ${numberText(high)})`
}

/** Percentiles of latencies, in ms. */
export function percentilesMs(
  latencies: RecordableHistogram,
  percents: readonly number[] = [50, 99, 99.9],
): string[] {
  return percents.map((percent) => numberText(latencies.percentile(percent) / 1_000))
}

export function printRow(cells: readonly string[]): void {
  console.log(`| ${cells.join(' | ')} |`)
}

/** More rows may follow by `printRow`. */
export function printTable(title: string, head: readonly string[], rows: readonly string[][] = []): void {
  console.log(`\n${title}\n`)
  for (const cells of [head, head.map(() => '---'), ...rows]) printRow(cells)
}

export function writeJson(file: string | undefined, value: unknown): void {
  if (file !== undefined) writeFileSync(file, `${JSON.stringify(value, null, 2)}\n`)
}
