/**
 * The cost of a put in a large cluster and in small ones, at the same load for each
 * node. The small clusters run together and have as many nodes in total, so they compete equally for CPUs and caches,
 * and the difference is due to cluster size. One small cluster alone gives the host's baseline. `socket`: clients go
 * straight to an owner. `http`: they go to each node in turn.
 */

import { setTimeout as sleep } from 'node:timers/promises'
import { freePorts } from '../../../test/support/processes/free-ports.js'
import { Subject } from '../../requests/peers/subject.js'
import { startSystem } from '../../requests/peers/systems.js'
import * as option from '../../support/harness/options.js'
import { printRow, printTable } from '../../support/harness/report.js'
import { options } from '../../support/harness/run.js'
import { cpuTime } from '../../support/measure/cpu.js'
import { median, spread } from '../../support/measure/statistics.js'
import { BareHttp } from './bare-http.js'

const IN_FLIGHT = 16

const given = options({
  nodes: option.whole(12, 'of the large cluster, a multiple of three', 3),
  rate: option.whole(80, `puts a second for each node; 0: as many as it takes, ${IN_FLIGHT} at a time`, 0),
  ways: option.someOf(['socket', 'http'], ['socket', 'http'], 'how clients reach the nodes'),
  seconds: option.seconds(6),
  rounds: option.rounds(3),
  keys: option.whole(5_000, 'for each node; putting them all once is its warm-up', IN_FLIGHT),
  valueBytes: option.valueBytes(),
  build: option.build,
})

const SMALL = 3
const LARGE = given.nodes
const WINDOW_MS = 1_000 * given.seconds
const WARM_MS = 2_000
const HEAD = [
  'clients',
  'build',
  'clusters',
  'puts/s',
  'idle, % of a core a node',
  'CPU µs/put',
  'spread',
  '×',
]

/** Clusters that are loaded together. */
interface Row {
  readonly cells: readonly [way: string, build: string, clusters: string]
  readonly subjects: readonly Subject[]
  readonly nodes: number
  /** Processor time without requests, of all of them. */
  readonly idleUsPerMs: number[]
  readonly costsUs: number[]
  readonly perSecond: number[]
}

async function start(way: string, build: string | undefined, nodes: number): Promise<Subject> {
  const ports = await freePorts(2 * nodes)
  const peer = (await startSystem('rotunda', { nodes, ports, build }))!
  const contexts = new Map<string, string>()
  const connect = async () => new BareHttp(ports.slice(0, nodes), contexts)
  const keys = nodes * given.keys
  const rate = nodes * given.rate || undefined
  const load = { inFlight: nodes * IN_FLIGHT, rate, valueBytes: given.valueBytes, keys, toAll: true }
  const subject = await Subject.start(way === 'http' ? { ...peer, connect } : peer, load)
  await subject.fill(keys)
  return subject
}

function rowOf(way: string, build: string | undefined, subjects: readonly Subject[], nodes: number): Row {
  const cells = [way, build ?? 'this', `${subjects.length} × ${nodes / subjects.length} nodes`] as const
  return { cells, subjects, nodes, idleUsPerMs: [], costsUs: [], perSecond: [] }
}

function usedUs({ subjects }: Row): number {
  return cpuTime(subjects.flatMap(({ peer }) => peer.pids)).totalUs
}

async function measureIdle(rows: readonly Row[]): Promise<void> {
  const before = rows.map(usedUs)
  await sleep(WINDOW_MS)
  for (const [at, row] of rows.entries()) row.idleUsPerMs.push((usedUs(row) - before[at]!) / WINDOW_MS)
}

async function measure(row: Row): Promise<void> {
  const run = (ms: number) => Promise.all(row.subjects.map((subject) => subject.run('put', ms)))
  await run(WARM_MS)
  const beganMs = performance.now()
  const before = usedUs(row)
  const operations = (await run(WINDOW_MS)).reduce((sum, window) => sum + window.operations, 0)
  const ms = performance.now() - beganMs
  row.costsUs.push((usedUs(row) - before - ms * row.idleUsPerMs.at(-1)!) / operations)
  row.perSecond.push((1_000 * operations) / ms)
}

function print(row: Row, small: Row): void {
  printRow([
    ...row.cells,
    median(row.perSecond).toFixed(0),
    (median(row.idleUsPerMs) / 10 / row.nodes).toFixed(1),
    median(row.costsUs).toFixed(0),
    `± ${(100 * spread(row.costsUs)).toFixed(0)} %`,
    (median(row.costsUs) / median(small.costsUs)).toFixed(2),
  ])
}

async function compare(way: string): Promise<void> {
  const all: Subject[] = []
  const started = async (build: string | undefined, nodes: number) => {
    all.push(await start(way, build, nodes))
    return all.at(-1)!
  }
  const rows: Row[] = []
  for (const build of given.build === undefined ? [undefined] : [given.build, undefined]) {
    const small: Subject[] = []
    while (small.length < LARGE / SMALL) small.push(await started(build, SMALL))
    rows.push(rowOf(way, build, small.slice(0, 1), SMALL), rowOf(way, build, small, LARGE))
    rows.push(rowOf(way, build, [await started(build, LARGE)], LARGE))
  }
  for (let round = 0; round < given.rounds; round++) {
    await measureIdle(rows)
    for (const row of rows) await measure(row)
  }
  for (const row of rows) print(row, rows[1]!)
  await Promise.all(all.map((subject) => subject.stop()))
}

printTable('The cost of a put, less that of idle nodes', HEAD)
for (const way of given.ways) await compare(way)
