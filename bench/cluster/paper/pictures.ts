/** Generates the tables and pictures of docs/internals/paper. */
import { type Axis, type Curve, chart } from './chart.js'
import { type Hour, TIMES } from './day.js'
import {
  type DayFigures,
  type Days,
  type Disk,
  DURABILITIES,
  type Durability,
  type HourFigures,
} from './days.js'
import type { Window } from './figure6.js'
import { type Distribution, type Row, STRATEGIES, type Strategy } from './figure8.js'
import type { Driven } from './measured.js'

const COLOURS: Readonly<Record<Strategy, string>> = {
  one: '#b5562b',
  twoFine: '#c9a227',
  twoCoarse: '#8a8578',
  three: '#2f6f9f',
  rotunda: '#2c7a3f',
}
const NAMES = Object.keys(STRATEGIES) as Strategy[]

function table(head: readonly string[], rows: readonly (readonly string[])[]): string {
  const line = (cells: readonly string[]) => `| ${cells.join(' | ')} |`
  return [line(head), `|${'---:|'.repeat(head.length)}`, ...rows.map(line)].join('\n')
}

function grouped(count: number): string {
  return count.toString().replace(/\B(?=(\d{3})+$)/g, ',')
}

/** Efficiency: the mean over the rings, and in brackets the least. */
export function figure8Cells({ size, points }: Row): string[] {
  return [
    grouped(points.one.entries),
    ...NAMES.map((name) => `${points[name].mean.toFixed(3)} (${points[name].least.toFixed(3)})`),
    `${grouped(points.rotunda.entries)} (Q = ${grouped(size.ours)})`,
  ]
}

export function figure8Table(rows: readonly Row[]): string {
  const head = ['entries', ...NAMES.map((name) => STRATEGIES[name]), "Rotunda's entries"]
  return table(head, rows.map(figure8Cells))
}

export function distributionTable(distributions: readonly Distribution[]): string {
  const head = ['keys', 'popularity', ...NAMES.map((name) => STRATEGIES[name])]
  const cells = ({ keys, skew, points }: Distribution) => [
    grouped(keys),
    skew,
    ...NAMES.map((name) => points[name].mean.toFixed(3)),
  ]
  return table(head, distributions.map(cells))
}

export function figure8Picture(rows: readonly Row[]): string {
  const x: Axis = {
    label: 'entries of membership data kept at each node (logarithmic)',
    from: 250,
    to: 30_000,
    ticks: [300, 1_000, 3_000, 10_000, 30_000],
    scale: 'log',
    text: grouped,
  }
  const y: Axis = {
    label: 'mean load ÷ greatest load',
    from: 0.6,
    to: 1,
    ticks: [0.6, 0.7, 0.8, 0.9, 1],
    scale: 'linear',
    text: (tick) => tick.toFixed(1),
  }
  const curves: Curve[] = NAMES.map((name) => ({
    name: STRATEGIES[name],
    colour: COLOURS[name],
    points: rows.map(({ points }) => [points[name].entries, points[name].mean]),
  }))
  return chart('Load-balancing efficiency of placement strategies, 30 nodes, 3 copies', [{ x, y, curves }])
}

function percent(fraction: number): string {
  return `${(100 * fraction).toFixed(1)} %`
}

function timeOfDay(window: number): string {
  return `${Math.floor(window / 2)}:${window % 2 === 0 ? '00' : '30'}`
}

/** Every second hour of the day. */
export function figure6Table(windows: readonly Window[]): string {
  const head = ['from', 'requests in half an hour', 'strategy 1', 'strategy 3', 'Rotunda']
  const cells = ({ requests, one, three, rotunda }: Window, window: number) => [
    timeOfDay(window),
    grouped(requests),
    ...[one, three, rotunda].map(percent),
  ]
  return table(
    head,
    windows.map(cells).filter((_, window) => window % 4 === 0),
  )
}

export function figure6Picture(windows: readonly Window[]): string {
  const x: Axis = {
    label: 'time of day',
    from: 0,
    to: 48,
    ticks: [0, 8, 16, 24, 32, 40, 48],
    scale: 'linear',
    text: timeOfDay,
  }
  const percentages: Axis = {
    label: 'nodes out of balance',
    from: 0,
    to: 0.3,
    ticks: [0, 0.1, 0.2, 0.3],
    scale: 'linear',
    text: (tick) => `${Math.round(tick * 100)} %`,
  }
  const most = Math.max(...windows.map(({ requests }) => requests))
  const load: Axis = {
    label: 'requests, peak = 1',
    from: 0,
    to: 1,
    ticks: [0, 0.25, 0.5, 0.75, 1],
    scale: 'linear',
    text: (tick) => tick.toFixed(2),
  }
  const curve = (name: 'one' | 'three' | 'rotunda'): Curve => ({
    name: STRATEGIES[name],
    colour: COLOURS[name],
    points: windows.map((window, at) => [at + 0.5, window[name]]),
  })
  const requests: Curve = {
    name: 'load',
    colour: '#3b3a36',
    points: windows.map((window, at) => [at + 0.5, window.requests / most]),
  }
  return chart('Nodes out of balance over a day, 30 nodes, 3 copies', [
    { x, y: percentages, curves: [curve('one'), curve('three'), curve('rotunda')] },
    { x, y: load, curves: [requests] },
  ])
}

const TIME_OF_DAY: Axis = {
  label: 'time of day',
  from: 0,
  to: 22,
  ticks: [0, 4, 8, 12, 16, 20],
  scale: 'linear',
  text: (hour) => `${hour}:00`,
}
const ON_DISK: Readonly<Record<Disk, string>> = { busy: 'busy disk', here: "this machine's disk" }
const CURVES: Readonly<Record<Durability, string>> = {
  fsync: '#b5562b',
  buffered: '#c9a227',
  memory: '#2c7a3f',
}

/** The same axis on both disks, so that they can be compared. */
function latencies(what: string, disk: Disk): Axis {
  const text = (tick: number) => `${tick}`
  const ticks = [1, 3, 10, 30, 100, 300]
  return { label: `${what}, ms, ${ON_DISK[disk]}`, from: 0.5, to: 500, ticks, scale: 'log', text }
}

function daily(
  name: string,
  colour: string,
  { hours }: DayFigures,
  of: (hour: HourFigures) => number,
): Curve {
  return { name, colour, points: hours.map((hour, at) => [TIMES[at]!, of(hour)]) }
}

function onBothDisks(title: string, what: string, curves: (disk: Disk) => Curve[]): string {
  const panel = (disk: Disk) => ({ x: TIME_OF_DAY, y: latencies(what, disk), curves: curves(disk) })
  return chart(title, [panel('busy'), panel('here')])
}

export function figure4Picture(days: Days): string {
  return onBothDisks('Latencies of reads and writes over a compressed day', 'latency', (disk) => {
    const day = days[disk].fsync
    return [
      daily('writes, p99.9', '#b5562b', day, ({ writes }) => writes.tailMs),
      daily('reads, p99.9', '#2f6f9f', day, ({ reads }) => reads.tailMs),
      daily('writes, mean', '#d9a58f', day, ({ writes }) => writes.meanMs),
      daily('reads, mean', '#93b8d1', day, ({ reads }) => reads.meanMs),
    ]
  })
}

export function figure5Picture(days: Days): string {
  return onBothDisks('Writes over a compressed day, by durability', 'p99.9 of writes', (disk) =>
    DURABILITIES.map((mode) => daily(mode, CURVES[mode], days[disk][mode], ({ writes }) => writes.tailMs)),
  )
}

function ms(value: number): string {
  return value < 10 ? value.toFixed(1) : `${Math.round(value)}`
}

export function figure4Table({ busy }: Days): string {
  const head = ['time', 'visits', 'read, mean ms', 'read, p99.9 ms', 'write, mean ms', 'write, p99.9 ms']
  const cells = ({ reads, writes }: HourFigures, at: number) => [
    `${TIMES[at]}:00`,
    grouped(reads.count),
    ...[reads.meanMs, reads.tailMs, writes.meanMs, writes.tailMs].map(ms),
  ]
  return table(head, busy.fsync.hours.map(cells))
}

/** At the busiest times. */
export function figure5Table(days: Days): string {
  const writes = (disk: Disk, mode: Durability) => days[disk][mode].peak.writes
  const cells = (disk: Disk, mode: Durability) => [
    ms(writes(disk, mode).meanMs),
    ms(writes(disk, mode).tailMs),
    (writes(disk, 'fsync').tailMs / writes(disk, mode).tailMs).toFixed(1),
  ]
  const head = ['mean ms', 'p99.9 ms', 'fsync ÷ this']
  const rows = DURABILITIES.map((mode) => [`\`${mode}\``, ...cells('busy', mode), ...cells('here', mode)])
  return table(
    [
      '`--durability`',
      ...head.map((name) => `busy disk: ${name}`),
      ...head.map((name) => `this one: ${name}`),
    ],
    rows,
  )
}

/** On the busy disk. */
export function versionsTable({ busy }: Days): string {
  const found = busy.fsync.versions.filter(([number]) => number > 0)
  const all = found.reduce((sum, [, times]) => sum + times, 0)
  return table(
    ['versions', 'reads', 'share'],
    found.map(([number, times]) => [`${number}`, grouped(times), `${((100 * times) / all).toFixed(3)} %`]),
  )
}

export function table2({ server, client }: Driven): string {
  const row = (name: string, { reads, writes }: Hour) => [
    name,
    ...[reads.tailMs, writes.tailMs, reads.meanMs, writes.meanMs].map(ms),
  ]
  const head = ['coordinated by', 'read, p99.9 ms', 'write, p99.9 ms', 'read, mean ms', 'write, mean ms']
  return table(head, [row('any node (server-driven)', server), row('an owner (client-driven)', client)])
}

/** Replaces the text between `<!-- name -->` and `<!-- end -->`. Throws if the markers are missing. */
export function withTable(page: string, name: string, text: string): string {
  const from = page.indexOf(`<!-- ${name} -->`)
  const to = page.indexOf('<!-- end -->', from)
  if (from < 0 || to < 0) throw new Error(`The page has no place for ${name}.`)
  return `${page.slice(0, from)}<!-- ${name} -->\n${text}\n${page.slice(to)}`
}
