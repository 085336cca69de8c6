/** The tables of one value size: each case's figures, what clients saw, and the ratios. */
import { figure, printTable } from '../../support/harness/report.js'
import type { Moved } from './cases.js'
import type { DataSet } from './data-set.js'

/** By case. A text says why there are no figures. */
export type Results = ReadonlyMap<string, Moved | string>

const shown = (value: number | undefined) => (Number.isFinite(value) ? figure([value!]) : '')
const paceOf = ({ rows, seconds }: Moved) => rows / seconds
const cpuOf = ({ rows, cpuUs }: Moved) => (cpuUs?.reduce((sum, us) => sum + us, 0) ?? Number.NaN) / rows
/** Beside clients, the bytes would include their requests. */
const wireOf = ({ rows, wireBytes = Number.NaN, during }: Moved, { rowBytes }: DataSet) =>
  during ? Number.NaN : wireBytes / (rows * rowBytes)
const shareOf = ({ before, during }: Moved) =>
  before && during ? during.perSecond / before.perSecond : Number.NaN

export function printResults(set: DataSet, results: Results): void {
  const title = `${set.keys} keys, values of ${set.valueBytes} bytes, rows of ${Math.round(set.rowBytes)} bytes`
  printCases(title, set, results)
  printClients(results)
  printRatios(set, results)
}

function printCases(title: string, set: DataSet, results: Results): void {
  const head = ['case', 'rows', 'start s', 'transfer s', 'first row after s', 'handover after s', 'rows/s']
  const costs = ['µs a row', 'CPU µs a row', 'by node', 'wire × rows', 'peak MiB', 'missing']
  const rows = [...results].map(([name, moved]) => {
    if (typeof moved === 'string') return [name, moved]
    const {
      startSeconds,
      seconds,
      firstRowSeconds,
      handoverSeconds,
      cpuUs = [],
      peakBytes = Number.NaN,
    } = moved
    const times = [
      startSeconds,
      seconds,
      firstRowSeconds,
      handoverSeconds,
      paceOf(moved),
      1e6 / paceOf(moved),
    ]
    const byNode = cpuUs.length > 1 ? cpuUs.map((us) => shown(us / moved.rows)).join(' + ') : ''
    const rest = [shown(wireOf(moved, set)), shown(peakBytes / 2 ** 20), `${moved.missing ?? ''}`]
    return [name, `${moved.rows}`, ...times.map(shown), shown(cpuOf(moved)), byNode, ...rest]
  })
  printTable(title, [...head, ...costs], rows)
}

function printClients(results: Results): void {
  const rows = [...results].flatMap(([name, moved]) => {
    if (typeof moved === 'string' || !moved.before || !moved.during) return []
    const { before, during } = moved
    const both = (key: 'perSecond' | 'p50Ms' | 'p99Ms') => `${shown(before[key])} → ${shown(during[key])}`
    return [[name, both('perSecond'), both('p50Ms'), both('p99Ms'), `${during.failed}`]]
  })
  const head = ['case', 'requests/s', 'p50 ms', 'p99 ms', 'failed']
  if (rows.length > 0) printTable('Clients, before → during', head, rows)
}

function printRatios(set: DataSet, results: Results): void {
  const of = (name: string, read: (moved: Moved, set: DataSet) => number) => {
    const moved = results.get(name)
    return typeof moved === 'object' ? read(moved, set) : Number.NaN
  }
  const pace = (name: string, reference = 'refill') => of(name, paceOf) / of(reference, paceOf)
  const ratios: [what: string, ratio: number, goal: string][] = [
    ['pace of an idle refill × the copy', pace('refill', 'copy'), '≥ 0.5'],
    ['its CPU, all nodes × the copy', of('refill', cpuOf) / of('copy', cpuOf), '≤ 2.5'],
    ['bytes on the wire × the rows: refill', of('refill', wireOf), '≤ 1.3'],
    ['bytes on the wire × the rows: join', of('join', wireOf), '≤ 1.3'],
    ['bytes on the wire × the rows: leave', of('leave', wireOf), '≤ 1.3'],
    ['pace of a join × a refill', pace('join'), '≥ 0.5'],
    ['pace of a leave × a refill', pace('leave'), '≥ 0.5'],
    ['pace of a backlog of hints × a refill', pace('hints'), '≥ 0.5'],
    ['pace beside clients × idle', pace('clients'), '≥ 0.33'],
    ['pace beside a saturating load × idle', pace('saturated'), '≥ 0.1'],
    ["that load's throughput × before", of('saturated', shareOf), '≥ 0.67'],
    ['pace over a slow link × idle', pace('far'), '≥ 0.5'],
    ['pace beside clients, gentle × idle', pace('gentle'), ''],
    ['pace beside clients, normal × idle', pace('normal'), ''],
    ['pace beside clients, urgent × idle', pace('urgent'), ''],
    ['pace of an idle refill × NATS', pace('refill', 'nats'), ''],
  ]
  const rows = ratios.map(([what, ratio, goal]) => [what, shown(ratio) || 'not run', goal])
  printTable('Ratios', ['', 'measured', 'goal'], rows)
}
