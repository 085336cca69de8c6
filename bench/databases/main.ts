/** Rotunda beside Cassandra and PostgreSQL: the same records, each through its usual Node.js client, in turns within one run. */
import { setTimeout as sleep } from 'node:timers/promises'
import * as option from '../harness/options.js'
import { figure, printRow, printTable, quantiles, ratio, writeJson } from '../harness/report.js'
import { options } from '../harness/run.js'
import { cpuTime } from '../measure/cpu.js'
import { inTurns, median } from '../measure/statistics.js'
import { Missing } from '../peers/system.js'
import { startCassandra } from './cassandra.js'
import type { Database, Plan } from './database.js'
import { startPostgres } from './postgres.js'
import { startRotunda } from './rotunda.js'
import { Keys, keyOf, OWNER_RECORDS, recordFor, WORKLOADS, type Workload } from './workloads.js'

type System = readonly [title: string, start: (plan: Plan) => Promise<Database>]

const SYSTEMS: Readonly<Record<string, System>> = {
  rotunda: ['Rotunda', startRotunda],
  cassandra: ['Cassandra', startCassandra],
  postgres: ['PostgreSQL', startPostgres],
  'rotunda-clear': [
    'Rotunda with clear links',
    (plan) => startRotunda(plan, { moreArguments: ['--peer-links', 'clear'] }),
  ],
  'rotunda-7': ['Rotunda on seven nodes', (plan) => startRotunda({ ...plan, nodes: 7 })],
}
const NAMES = Object.keys(WORKLOADS) as (keyof typeof WORKLOADS)[]
/** The third copy is written after the answer, and its cost belongs to the window. */
const TRAILING_MS = 150

const given = options({
  systems: option.someOf(
    Object.keys(SYSTEMS),
    ['rotunda', 'cassandra', 'postgres'],
    'the first is compared with the others',
  ),
  build: option.build,
  only: option.someOf(NAMES, NAMES, 'workloads'),
  keys: option.whole(40_000, `records in each table, a multiple of ${OWNER_RECORDS}`, 500),
  nodes: option.whole(3, 'nodes of Rotunda and of Cassandra; PostgreSQL always has three', 3, 16),
  inFlight: option.whole(64, 'requests in flight'),
  warmup: option.real(10, 'seconds of each workload before it is measured'),
  jvmWarmup: option.real(60, 'the same for Cassandra, whose code takes longer to compile'),
  seconds: option.seconds(1.5),
  rounds: option.rounds(6),
  json: option.json,
})
if (given.keys % OWNER_RECORDS !== 0) throw new option.UsageError(`--keys: a multiple of ${OWNER_RECORDS}`)

const keys = new Keys(given.keys)
const tables = [...new Set(given.only.map((name) => WORKLOADS[name].table))]

function inParallel(worker: () => Promise<void>): Promise<unknown> {
  return Promise.all(Array.from({ length: given.inFlight }, worker))
}

async function fill(database: Database): Promise<void> {
  let next = 0
  await inParallel(async () => {
    while (next < given.keys) {
      const key = keyOf(next++)
      for (const table of tables) await database.write(table, key, recordFor(table))
    }
  })
  await database.afterFill?.()
}

async function measure(database: Database, workload: Workload, seconds: number) {
  const latencies: number[] = []
  const before = database.pids().map((pid) => [pid, cpuTime([pid]).totalUs] as const)
  const [ownBefore, beganMs] = [process.cpuUsage(), performance.now()]
  await inParallel(async () => {
    for (let sinceMs = performance.now(); sinceMs < beganMs + 1_000 * seconds; sinceMs = performance.now()) {
      await workload.run(database, keys)
      latencies.push(performance.now() - sinceMs)
    }
  })
  const perSecond = (1_000 * latencies.length) / (performance.now() - beganMs)
  const { user, system } = process.cpuUsage(ownBefore)
  await sleep(TRAILING_MS)
  // A process that has ended meanwhile, such as a vacuum worker, has no time left to read.
  const usedUs = before.reduce((sum, [pid, us]) => sum + Math.max(0, cpuTime([pid]).totalUs - us), 0)
  return {
    perSecond,
    ...quantiles(latencies),
    cpuUs: usedUs / latencies.length,
    clientUs: (user + system) / latencies.length,
  }
}

const systems = given.systems.map((name) => SYSTEMS[name]!)
if (given.build !== undefined)
  systems.push(['the other build', (plan) => startRotunda(plan, { build: given.build })])
const running: { title: string; database: Database; warmup: number }[] = []
for (const [title, start] of systems) {
  try {
    const database = await start({ nodes: given.nodes, tables })
    await fill(database)
    running.push({ title, database, warmup: start === startCassandra ? given.jvmWarmup : given.warmup })
    console.error(`${title} is filled after ${Math.round(process.uptime())} s`)
  } catch (error) {
    if (!(error instanceof Missing)) throw error
    console.error(`${title} is left out: ${error.message}`)
  }
}
const [first, ...others] = running.map(({ title }) => title)
if (first === undefined) throw new option.UsageError('None of these systems is installed.')

type Windows = readonly Awaited<ReturnType<typeof measure>>[]
const FIGURES = ['perSecond', 'p50', 'p99', 'cpuUs', 'clientUs'] as const
const seriesOf = (windows: Windows, name: (typeof FIGURES)[number]) => windows.map((window) => window[name])

printTable(
  `${given.nodes} nodes, ${given.keys} records, ${given.inFlight} requests in flight, medians of ${given.rounds} × ${given.seconds} s.`,
  ['workload', 'system', 'operations a second', 'p50, ms', 'p99, ms', 'CPU, µs', "the client's CPU, µs"],
)
const results: { workload: string; bySystem: Windows[] }[] = []
for (const workload of given.only.map((name) => WORKLOADS[name])) {
  // The longest comes first, because an idle node of Rotunda frees memory, and with it optimized code.
  for (const { database, warmup } of running.toSorted((a, b) => b.warmup - a.warmup))
    await measure(database, workload, warmup)
  const runs = running.map(
    ({ database }) =>
      () =>
        measure(database, workload, given.seconds),
  )
  const bySystem = await inTurns(given.rounds, runs)
  for (const [place, windows] of bySystem.entries()) {
    const cells = FIGURES.map((name) => figure([median(seriesOf(windows, name))]))
    printRow([place === 0 ? workload.title : '', running[place]!.title, ...cells])
  }
  results.push({ workload: workload.title, bySystem })
  writeJson(given.json, { options: given, systems: [first, ...others], results })
}

for (const [name, heading, unit] of [
  ['cpuUs', 'CPU', 'µs'],
  ['p99', 'p99', 'ms'],
] as const)
  printTable(
    `${first} beside the others. In brackets: 95 % confidence.`,
    [
      'workload',
      'operations a second',
      `${heading}, ${unit}`,
      ...others.map((title) => `${heading} × ${title}`),
    ],
    results.map(({ workload, bySystem }) => {
      const [own, ...theirs] = bySystem.map((windows) => seriesOf(windows, name))
      const perSecond = median(seriesOf(bySystem[0]!, 'perSecond'))
      return [
        workload,
        figure([perSecond]),
        figure([median(own!)]),
        ...theirs.map((series) => ratio(own!, series)),
      ]
    }),
  )
