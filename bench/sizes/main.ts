/**
 * `node dist/bench/sizes/main.js`: the cost of a put in a large cluster and in small ones, at the same load for each
 * node. The small clusters run together and have as many nodes in total, so they compete equally for CPUs and caches,
 * and the difference is due to cluster size. One small cluster alone gives the host's baseline. `socket`: clients go
 * straight to an owner. `http`: they go to each node in turn.
 */
import { mkdirSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { freePorts } from '../../test/cluster/free-ports.js'
import { freshDirectory } from '../disk.js'
import { cpuTime } from '../measure/cpu.js'
import { median, spread } from '../measure/statistics.js'
import { lineOf } from '../peers/report.js'
import { startRotunda } from '../peers/rotunda.js'
import { Subject } from '../peers/subject.js'
import { BareHttp } from './bare-http.js'

const IN_FLIGHT = 16

const USAGE = `node dist/bench/sizes/main.js [options]
  --nodes 12         of the large cluster, a multiple of three
  --rate 80          puts a second for each node; 0: the next when the last was answered, ${IN_FLIGHT} under way for each node
  --ways socket,http how clients reach the nodes
  --seconds 6        length of each measured window; before it two seconds of the same load
  --rounds 3         windows of each row, in turns
  --keys 5000        for each node; putting them all once is its warm-up
  --value-bytes 1024 size of a value
  --build DIR        beside them, clusters of the build of Rotunda in this folder
  --dir DIR          where the data is kept meanwhile`

const { values } = parseArgs({
  options: {
    nodes: { type: 'string', default: '12' },
    rate: { type: 'string', default: '80' },
    ways: { type: 'string', default: 'socket,http' },
    seconds: { type: 'string', default: '6' },
    rounds: { type: 'string', default: '3' },
    keys: { type: 'string', default: '5000' },
    'value-bytes': { type: 'string', default: '1024' },
    build: { type: 'string' },
    dir: { type: 'string' },
    help: { type: 'boolean', default: false },
  },
})

const SMALL = 3
const LARGE = Number(values.nodes)
const WINDOW_MS = 1_000 * Number(values.seconds)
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

async function start(way: string, build: string | undefined, nodes: number, root: string): Promise<Subject> {
  const ports = await freePorts(2 * nodes)
  const directory = join(root, `${ports[0]}`)
  mkdirSync(directory)
  const peer = await startRotunda('rotunda', 'websocket', { directory, nodes, ports, build })
  const contexts = new Map<string, string>()
  const connect = async () => new BareHttp(ports.slice(0, nodes), contexts)
  const keys = nodes * Number(values.keys)
  const load = {
    ...{ inFlight: nodes * IN_FLIGHT, rate: nodes * Number(values.rate) || undefined },
    ...{ valueBytes: Number(values['value-bytes']), keys: [keys] },
  }
  const subject = await Subject.start(way === 'http' ? { ...peer, connect } : peer, load, true)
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
  console.log(
    lineOf([
      ...row.cells,
      median(row.perSecond).toFixed(0),
      (median(row.idleUsPerMs) / 10 / row.nodes).toFixed(1),
      median(row.costsUs).toFixed(0),
      `± ${(100 * spread(row.costsUs)).toFixed(0)} %`,
      (median(row.costsUs) / median(small.costsUs)).toFixed(2),
    ]),
  )
}

async function compare(way: string, root: string): Promise<void> {
  const all: Subject[] = []
  const started = async (build: string | undefined, nodes: number) => {
    all.push(await start(way, build, nodes, root))
    return all.at(-1)!
  }
  try {
    const rows: Row[] = []
    for (const build of values.build === undefined ? [undefined] : [values.build, undefined]) {
      const small: Subject[] = []
      while (small.length < LARGE / SMALL) small.push(await started(build, SMALL))
      rows.push(rowOf(way, build, small.slice(0, 1), SMALL), rowOf(way, build, small, LARGE))
      rows.push(rowOf(way, build, [await started(build, LARGE)], LARGE))
    }
    for (let round = 0; round < Number(values.rounds); round++) {
      await measureIdle(rows)
      for (const row of rows) await measure(row)
    }
    for (const row of rows) print(row, rows[1]!)
  } finally {
    await Promise.all(all.map((subject) => subject.stop()))
  }
}

async function main(): Promise<void> {
  const root = freshDirectory(values.dir)
  console.log(`${lineOf(HEAD)}\n${lineOf(HEAD.map(() => '---'))}`)
  try {
    for (const way of values.ways.split(',')) await compare(way, root)
  } finally {
    rmSync(root, { recursive: true, force: true })
  }
}

if (values.help) console.log(USAGE)
else await main()
