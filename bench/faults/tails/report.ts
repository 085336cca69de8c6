/** The tables and the picture of `tails`. */
import { type Axis, chartGrid } from '../../cluster/paper/chart.js'
import { printTable } from '../../support/harness/report.js'
import type { Variant } from './contenders.js'
import type { Call } from './load.js'
import { type Case, FAULTS, type Fault } from './stage.js'

export const HEALTHY_SECONDS = 3
const ONSET_SECONDS = 10
/** Fewer calls have no p99.9. A window of a thousand may lose a few at its edges. */
const FEWEST_CALLS = 990
/** Where the picture draws a failed call. */
const FAILED_MS = 10_000
const CURVES: Readonly<Record<Variant, { readonly name: string; readonly colour: string }>> = {
  plain: { name: 'plain keys', colour: '#2c7a3f' },
  atomic: { name: 'atomic keys', colour: '#8e5bb5' },
  follower: { name: 'follower', colour: '#2f6f9f' },
  leader: { name: 'leader', colour: '#d9772b' },
}

/** The fault begins at the time 0 of its calls. */
export interface Outcome extends Case {
  readonly calls: readonly Call[]
}

const distinct = <Item>(items: readonly Item[]) => [...new Set(items)]
const faultsOf = (cases: readonly Case[]) =>
  FAULTS.filter((fault) => cases.some((one) => one.fault === fault))
const grouped = (count: number) => Math.round(count).toLocaleString('en-US')
const faultText = (fault: Fault) => (/-|none/.test(fault) ? fault.replace('-', ' ') : `${fault} node`)
export const columnOf = ({ contender, variant }: Case) => `${contender.title}, ${variant}`

function between({ calls }: Outcome, fromSecond: number, toSecond: number): Call[] {
  return calls.filter(({ atMs }) => atMs >= 1_000 * fromSecond && atMs < 1_000 * toSecond)
}

/** Failed calls, and p99.9 in ms. A failed call counts as the slowest, so that failing fast gains nothing. */
export function cellOf(calls: readonly Call[]): string {
  if (calls.length === 0) return ''
  const sorted = Float64Array.from(calls, ({ tookMs }) => tookMs).sort()
  const failed = sorted.filter((ms) => !Number.isFinite(ms)).length
  const tailMs = sorted.at(-1 - Math.round(calls.length / 1_000))!
  const tail =
    calls.length < FEWEST_CALLS ? 'too few calls' : Number.isFinite(tailMs) ? `${grouped(tailMs)} ms` : '–'
  return `${failed === 0 ? 0 : `**${grouped(failed)}**`} · ${tail}`
}

export function printTables(outcomes: readonly Outcome[], rate: number, seconds: number): void {
  const columns = distinct(outcomes.map(columnOf))
  const rowOf = (name: string, some: readonly Outcome[], from: number, to: number) => [
    name,
    ...columns.map((column) =>
      cellOf(some.filter((one) => columnOf(one) === column).flatMap((one) => between(one, from, to))),
    ),
  ]
  const print = (title: string, from: number, to: number) => {
    const rows = faultsOf(outcomes).map((fault) =>
      rowOf(
        faultText(fault),
        outcomes.filter((one) => one.fault === fault),
        from,
        to,
      ),
    )
    printTable(
      `${title} ${to - from} s, with ${grouped(rate * (to - from))} calls:`,
      ['fault', ...columns],
      rows,
    )
  }
  console.log('\nEach cell has the number of failed calls, and p99.9. A dash means that over 0.1 % failed.')
  print('The first', 0, Math.min(seconds, ONSET_SECONDS))
  if (seconds > ONSET_SECONDS) print('The next', ONSET_SECONDS, seconds)
}

/** A row for each fault, and a column for each system. */
export function pictureOf(outcomes: readonly Outcome[], seconds: number): string {
  const x: Axis = {
    label: 'seconds since the fault began',
    from: -HEALTHY_SECONDS,
    to: seconds,
    ticks: [0, 1, 2, 3].map((third) => Math.round((third * seconds) / 3)),
    scale: 'linear',
    text: String,
  }
  const y: Omit<Axis, 'label'> = {
    from: 1,
    to: FAILED_MS,
    ticks: [1, 10, 100, 1_000, FAILED_MS],
    scale: 'log',
    text: (ms) => (ms === FAILED_MS ? 'failed' : ms >= 100 ? `${ms / 1_000} s` : `${ms} ms`),
  }
  const curveOf = (outcome: Outcome) => ({
    ...CURVES[outcome.variant],
    points: Array.from({ length: x.to - x.from }, (_, at) => x.from + at).flatMap((second) => {
      const slowestMs = Math.max(y.from, ...between(outcome, second, second + 1).map(({ tookMs }) => tookMs))
      return [second, second + 1].map((edge) => [edge, Math.min(slowestMs, FAILED_MS)] as const)
    }),
  })
  const columns = distinct(outcomes.map(({ contender }) => contender)).map((contender) => ({
    name: contender.title,
    panels: faultsOf(outcomes.filter(({ fault }) => fault !== 'none')).map((fault) => ({
      x,
      y: { ...y, label: faultText(fault) },
      curves: outcomes.filter((one) => one.fault === fault && one.contender === contender).map(curveOf),
    })),
  }))
  return chartGrid('The slowest call of each second, while one of three nodes has a fault', columns)
}
