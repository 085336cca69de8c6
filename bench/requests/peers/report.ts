/** The results as a table, as JSON with every window, and as a bar chart of the cost of an operation. */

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

const NAMES: Readonly<Record<string, readonly [name: string, colour: string]>> = {
  rotunda: ['Rotunda', '#2c7a3f'],
  'rotunda-clear': ['Rotunda, links in the clear', '#7fb08b'],
  'rotunda-log': ['Rotunda, --engine log', '#4f9a63'],
  'rotunda-http': ['Rotunda by HTTP', '#a9cdb1'],
  'other-build': ['the other build', '#6f6f6f'],
  'rotunda-log-clear': ['Rotunda, log, in the clear', '#93bf9f'],
  baseline: ['baseline', '#8a8578'],
  nats: ['NATS', '#2f6f9f'],
  'nats-unsynced': ['NATS, not synced', '#93b8d1'],
  etcd: ['etcd', '#b5562b'],
}
const TITLES = { put: 'a synced put', get: 'a get', 'get-one': 'a get of one replica' } as const
const WIDTH = 760
const LEFT = 190
const RIGHT = 60
const BAR = 18
const GROUP_GAP = 34

export function pictureOf(rows: readonly Measured[]): string {
  const most = Math.max(...rows.map(costOf))
  const lines: string[] = []
  let y = 16
  let group = ''
  for (const measured of rows) {
    const title = `${TITLES[measured.row]}, ${measured.keys.toLocaleString('en-US')} keys`
    if (title !== group) {
      y += GROUP_GAP
      lines.push(`<text x="${LEFT}" y="${y - 8}" font-weight="600">${title}</text>`)
      group = title
    }
    const [name, colour] = NAMES[measured.system]!
    const cost = costOf(measured)
    const width = Math.max(1, ((WIDTH - LEFT - RIGHT) * cost) / most)
    const middle = y + BAR / 2 + 4
    lines.push(
      `<text x="${LEFT - 8}" y="${middle}" text-anchor="end">${name}</text>`,
      `<rect x="${LEFT}" y="${y + 1}" width="${width.toFixed(1)}" height="${BAR - 2}" fill="${colour}"/>`,
      `<text x="${(LEFT + width + 6).toFixed(1)}" y="${middle}">${cost.toFixed(0)}</text>`,
    )
    y += BAR
  }
  const height = y + 16
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 ${WIDTH} ${height}" font-family="system-ui, sans-serif" font-size="12">`,
    '  <title>Processor time of all servers for an operation</title>',
    `  <rect width="${WIDTH}" height="${height}" fill="white"/>`,
    `  <text x="${LEFT}" y="20">processor time of all three servers for an operation, µs: less is better</text>`,
    ...lines.map((line) => `  ${line}`),
    '</svg>',
    '',
  ].join('\n')
}
