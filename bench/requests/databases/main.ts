/** Rotunda beside Cassandra and PostgreSQL: the same records, each through its usual Node.js client, in turns within one run. */
import * as option from '../../support/harness/options.js'
import { figure, printRow, printTable, ratio, writeJson } from '../../support/harness/report.js'
import { leaveOut, Missing, missGoal, options, withCleanup } from '../../support/harness/run.js'
import { proportionalBytes } from '../../support/measure/cpu.js'
import { inTurns, median, WARMUP_CALLS } from '../../support/measure/statistics.js'
import { startCassandra } from './cassandra.js'
import type { Database, Plan } from './database.js'
import { Load, type Window } from './load.js'
import { startPostgres } from './postgres.js'
import { startRotunda } from './rotunda.js'
import { isSteady } from './steady.js'
import { OWNER_RECORDS, WORKLOADS, type Workload } from './workloads.js'

type System = readonly [title: string, start: (plan: Plan) => Promise<Database>]

const SYSTEMS: Readonly<Record<string, System>> = {
  rotunda: ['Rotunda', startRotunda],
  cassandra: ['Cassandra', startCassandra],
  postgres: ['PostgreSQL', startPostgres],
  'rotunda-newest': ['Rotunda with resolve: newest', (plan) => startRotunda({ ...plan, resolve: 'newest' })],
  'rotunda-clear': [
    'Rotunda with clear links',
    (plan) => startRotunda(plan, { moreArguments: ['--peer-links', 'clear'] }),
  ],
  'rotunda-7': ['Rotunda on seven nodes', (plan) => startRotunda({ ...plan, nodes: 7 })],
}
const NAMES = Object.keys(WORKLOADS) as (keyof typeof WORKLOADS)[]

const given = options(
  {
    systems: option.someOf(
      Object.keys(SYSTEMS),
      ['rotunda', 'cassandra', 'postgres', 'rotunda-newest'],
      'the first is compared with the others',
    ),
    build: option.build,
    only: option.someOf(NAMES, NAMES, 'workloads'),
    keys: option.whole(40_000, `records in each table, a multiple of ${OWNER_RECORDS}`, 500),
    diskKeys: option.whole(250_000, 'records of the workload disk', 500),
    nodes: option.whole(3, 'nodes of Rotunda and of Cassandra; PostgreSQL always has three', 3, 16),
    inFlight: option.whole(64, 'requests in flight'),
    maxWarmup: option.real(300, 'seconds after which a warm-up that is not steady fails the run'),
    seconds: option.seconds(1.5),
    rounds: option.rounds(10),
    json: option.json,
  },
  { keys: 500, diskKeys: 500, inFlight: 8, maxWarmup: 0.1, seconds: 0.1, rounds: 1 },
)
if (given.keys % OWNER_RECORDS !== 0) throw new option.UsageError(`--keys: a multiple of ${OWNER_RECORDS}`)

const systems = given.systems.map((name) => SYSTEMS[name]!)
if (given.build !== undefined)
  systems.push(['the other build', (plan) => startRotunda(plan, { build: given.build })])

interface Running {
  readonly title: string
  readonly database: Database
}

async function startAll(plan: Plan, load: Load): Promise<Running[]> {
  const running: Running[] = []
  for (const [title, start] of systems) {
    try {
      const database = await start(plan)
      await load.fill(database, plan.tables)
      running.push({ title, database })
      console.error(`${title} is filled after ${Math.round(process.uptime())} s`)
    } catch (error) {
      leaveOut(title, error)
    }
  }
  if (running.length === 0) throw new Missing('none of these systems is installed')
  return running
}

const WARMUP_WINDOW_SECONDS = 2 * given.seconds

async function warmUp({ title, database }: Running, workload: Workload, load: Load): Promise<Window[]> {
  const windows: Window[] = []
  const calls = () => windows.reduce((sum, { perSecond }) => sum + perSecond * WARMUP_WINDOW_SECONDS, 0)
  const isWarm = () => calls() >= WARMUP_CALLS && isSteady(windows)
  while (!isWarm() && windows.length * WARMUP_WINDOW_SECONDS < given.maxWarmup)
    windows.push(await load.measure(database, workload, WARMUP_WINDOW_SECONDS))
  if (!isWarm()) missGoal(`${title} is not steady in "${workload.title}": raise --max-warmup.`)
  return windows
}

const COLUMNS: Readonly<Record<keyof Window, string>> = {
  perSecond: 'operations a second',
  p50: 'p50, ms',
  p99: 'p99, ms',
  cpuUs: 'CPU, µs',
  compilerUs: 'compiler, µs, not counted',
  clientUs: "the client's CPU, µs",
  diskKiB: 'read from disks, KiB',
}
const seriesOf = (windows: readonly Window[], name: keyof Window) => windows.map((window) => window[name])
/** Half of a page: below it, most reads have touched no disk. */
const LEAST_DISK_KIB = 2

async function compare(running: readonly Running[], workload: Workload, load: Load) {
  const warmups: Window[][] = []
  // Rotunda comes last, because an idle node frees memory, and with it optimized code.
  for (const system of running.toReversed()) warmups.unshift(await warmUp(system, workload, load))
  const runs = running.map(
    ({ database }) =>
      () =>
        load.measure(database, workload, given.seconds),
  )
  const bySystem = await inTurns(given.rounds, runs)
  for (const [place, windows] of bySystem.entries()) {
    const { title } = running[place]!
    const medians = Object.keys(COLUMNS).map((name) => median(seriesOf(windows, name as keyof Window)))
    const cells = [...medians, warmups[place]!.length * WARMUP_WINDOW_SECONDS].map((value) => figure([value]))
    printRow([place === 0 ? workload.title : '', title, ...cells])
    if (workload.isOnDisk && median(seriesOf(windows, 'diskKiB')) < LEAST_DISK_KIB)
      missGoal(`${title} has read from memory: raise --disk-keys.`)
  }
  return { workload: workload.title, systems: running.map(({ title }) => title), warmups, bySystem }
}

const results: Awaited<ReturnType<typeof compare>>[] = []
for (const hasSmallCaches of [false, true]) {
  const workloads = given.only
    .map((name): Workload => WORKLOADS[name])
    .filter(({ isOnDisk = false }) => isOnDisk === hasSmallCaches)
  if (workloads.length === 0) continue
  const records = hasSmallCaches ? given.diskKeys : given.keys
  const load = new Load(records, given.inFlight)
  const tables = [...new Set(workloads.map(({ table }) => table))]
  await withCleanup(async () => {
    const running = await startAll({ nodes: given.nodes, tables, hasSmallCaches }, load)
    printTable(
      `${given.nodes} nodes, ${records} records, ${given.inFlight} requests in flight, medians of ${given.rounds} × ${given.seconds} s.`,
      ['workload', 'system', ...Object.values(COLUMNS), 'warm-up, s'],
    )
    for (const workload of workloads) {
      results.push(await compare(running, workload, load))
      writeJson(given.json, { options: given, results })
    }
    for (const { title, database } of running)
      console.log(`${title}: ${figure([proportionalBytes(database.pids()) / 2 ** 20])} MiB on all servers`)
  })
}

const [first, ...others] = results[0]!.systems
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
