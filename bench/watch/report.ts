/** Tables of medians over rounds. */
import { median, spread } from '../measure/statistics.js'
import { lineOf } from '../peers/report.js'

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

/** Divides round by round, since the machine changes less within a round than between rounds. */
export function ratio(values: readonly number[], reference: readonly number[]): string {
  return figure(values.map((value, round) => value / reference[round]!))
}

export function printTable(title: string, head: readonly string[], rows: readonly string[][]): void {
  console.log(`\n${title}\n\n${[head, head.map(() => '---'), ...rows].map(lineOf).join('\n')}`)
}
