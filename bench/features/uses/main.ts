/**
 * What ordinary uses cost, each beside the plainer work next to it. The two take turns. A figure is the CPU time of three
 * nodes and the client together, and windows are measured in that too, so a busy machine changes the figures little.
 */
import { execFile } from 'node:child_process'
import { mkdirSync, readFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { promisify } from 'node:util'
import type * as ClientModule from '../../../src/client/node.js'
import { Cluster, type ClusterOptions } from '../../support/harness/cluster.js'
import * as option from '../../support/harness/options.js'
import { figure, printRow, printTable, ratio } from '../../support/harness/report.js'
import { atEnd, fail, needLinux, options, withCleanup } from '../../support/harness/run.js'
import { cpuTime, endedChildrenUs } from '../../support/measure/cpu.js'
import { inTurns, WARMUP_CALLS } from '../../support/measure/statistics.js'
import { allocationTable, cpuTable, FIRST_INSPECTOR_PORT, Profiler } from '../../support/profiler.js'
import { COMMANDS } from './commands.js'
import { DOCUMENTS } from './documents.js'
import { LISTINGS } from './listings.js'
import { QUERIES } from './queries.js'
import { OVER_HTTP, ROUTES, TWO_SITES } from './routes.js'
import { START } from './start.js'
import { POSTGRES_TRANSFER, TRANSACTIONS } from './transactions.js'
import { type Item, type Job, LANES, recordOf, type Stage, smallSets, times, type Use } from './use.js'
import { WATCHES } from './watches.js'
import { WRITES } from './writes.js'

/** Each group has a cluster of its own, so that what one leaves to clean up does not count for the next. */
const GROUPS: readonly (readonly [uses: Record<string, Use>, nodes?: ClusterOptions])[] = [
  [{ ...START, ...DOCUMENTS }],
  [{ ...OVER_HTTP, ...WRITES }],
  [{ ...TRANSACTIONS, 'postgres-transfer': POSTGRES_TRANSFER }],
  [LISTINGS],
  [{ ...WATCHES, ...QUERIES }],
  [ROUTES, TWO_SITES],
  // What a command costs depends on all that the nodes hold.
  ...Object.entries(COMMANDS).map(([name, use]) => [{ [name]: use }] as const),
]
const NAMES = GROUPS.flatMap(([uses]) => Object.keys(uses))
const SHAPES: Record<string, (i: number) => Item> = {
  record: recordOf,
  text: (i) => `“Line ${i}”, of a text\nwith quotes and Ελληνικά`,
  nested: (i) => ({
    order: { id: i, total: i / 8, buyer: { name: `buyer ${i}`, address: { zip: `${i % 9_999}` } } },
  }),
}
const CHECK_EVERY_MS = 25

const given = options(
  {
    only: option.someOf(
      NAMES,
      NAMES.filter((name) => name !== 'postgres-transfer'),
      'uses',
    ),
    scale: option.listOf(option.real(1, 'factors for the size of each use', 0.001), [1]),
    shape: option.oneOf(Object.keys(SHAPES), 'record', 'values and elements of lists'),
    seconds: option.real(0.5, 'CPU time of each window', 0.1),
    rounds: option.rounds(4),
    warmup: option.real(12, `CPU seconds after which a warm-up ends short of ${WARMUP_CALLS} calls`),
    cpuProf: option.text(
      undefined,
      'a folder for profiles of one node in each use; prints the top functions',
    ),
    build: option.text(undefined, 'the folder of another build of Rotunda, to measure in place of this one'),
  },
  { scale: [0.01], seconds: 0.02, rounds: 1, warmup: 0 },
)

const root = given.build ?? fileURLToPath(new URL('../../../..', import.meta.url))
const { exports } = JSON.parse(readFileSync(resolve(root, 'package.json'), 'utf8'))
const moduleOf = (name: string) => pathToFileURL(resolve(root, exports[`./${name}`].default)).href
const { connect }: typeof ClientModule = await import(moduleOf('client'))

/** The result runs a job for so much CPU time, and gives its operations, and the µs of one. */
function windowsOf({ run, lanes = LANES, operations = 1, pids }: Job, nodes: readonly number[]) {
  let counted = nodes
  const usedUs = () => cpuTime([...counted, process.pid]).totalUs + endedChildrenUs()
  let turns = 0
  return async () => {
    counted = pids?.() ?? nodes
    const [beforeUs, first] = [usedUs(), turns]
    let isOver = false
    const timer = setInterval(() => (isOver = usedUs() - beforeUs >= given.seconds * 1e6), CHECK_EVERY_MS)
    const lane = async (number: number) => {
      do await run(turns++, number)
      while (!isOver)
    }
    try {
      await Promise.all(times(lanes, lane))
    } finally {
      isOver = true
      clearInterval(timer)
    }
    const made = (turns - first) * operations
    return { operations: made, us: (usedUs() - beforeUs) / made }
  }
}

async function warmUp(window: ReturnType<typeof windowsOf>): Promise<void> {
  for (let calls = 0, seconds = 0; calls < WARMUP_CALLS && seconds < given.warmup;) {
    const { operations, us } = await window()
    calls += operations
    seconds += (operations * us) / 1e6
  }
}

async function measure({ text, prepare }: Use, stage: Stage, size: number): Promise<void> {
  const { use, baseline, renew, check } = await prepare(stage, size)
  const windows = [use, baseline].map((job) => windowsOf(job, stage.cluster.pids))
  for (const window of windows) await warmUp(window)
  await renew?.()
  const rounds = await inTurns(given.rounds, windows)
  const [ofUse, ofBaseline] = rounds.map((all) => all.map(({ us }) => us))
  await check?.()
  const name = text[0].replace('#', size.toLocaleString('en-US'))
  printRow([name, text[1], figure(ofUse!), ratio(ofUse!, ofBaseline!)])
  if (given.cpuProf !== undefined) await profile(windows[0]!, stage, given.cpuProf)
}

/** Two more windows, whose figures are not counted: being profiled costs time. */
async function profile(window: ReturnType<typeof windowsOf>, { name, cluster }: Stage, folder: string) {
  mkdirSync(folder, { recursive: true })
  const profiler = await Profiler.attach(FIRST_INSPECTOR_PORT)
  atEnd(() => profiler.detach())
  await profiler.startCpu()
  const beforeUs = cpuTime(cluster.pids).mainUs
  const timed = await window()
  const mainUs = (cpuTime(cluster.pids).mainUs - beforeUs) / timed.operations
  console.log(cpuTable(name, await profiler.stopCpu(join(folder, `${name}.cpuprofile`)), mainUs))
  await profiler.startAllocations()
  const { operations } = await window()
  const allocations = await profiler.stopAllocations(join(folder, `${name}.heapprofile`))
  console.log(allocationTable(name, allocations, operations))
}

async function stageOf(cluster: Cluster, name: string): Promise<Stage> {
  const connectWith = async (options: ClientModule.ClientOptions) => {
    const db = await connect(cluster.urls, { timeoutMs: 120_000, ...options })
    atEnd(() => db.close())
    return db
  }
  const rotunda = async (...words: string[]) => {
    const command = [resolve(root, 'native/rotunda.cjs'), ...words, '--url', cluster.urls[0]!]
    return (await promisify(execFile)(process.execPath, command)).stdout.trim()
  }
  const db = await connectWith({})
  return { cluster, db, name, item: SHAPES[given.shape]!, moduleOf, connect: connectWith, rotunda }
}

needLinux()
printTable(`Node.js ${process.versions.node}`, ['use', 'beside', 'CPU, µs', 'times as much'])
for (const [group, nodes] of GROUPS) {
  const uses = Object.entries(group).filter(([name]) => given.only.includes(name))
  if (uses.length === 0) continue
  await withCleanup(async () => {
    const firstInspectorPort = given.cpuProf === undefined ? undefined : FIRST_INSPECTOR_PORT
    const cluster = await Cluster.start({ ...nodes, build: given.build, firstInspectorPort })
    const warming = await stageOf(cluster, 'warm-up')
    await warmUp(windowsOf(await smallSets(warming), cluster.pids))
    // A backup would take these keys too.
    if (uses.some(([name]) => name in COMMANDS)) await warming.db.bucket('warm-up-sets').clear()
    for (const [name, use] of uses)
      for (const scale of use.size === undefined ? [1] : given.scale) {
        const { size = 1, leastSize = 1, mostSize = Number.POSITIVE_INFINITY } = use
        const scaled = Math.min(Math.max(Math.ceil(size * scale), leastSize), mostSize)
        await withCleanup(async () =>
          measure(use, await stageOf(cluster, `${name}-${scale}`), scaled).catch((error) =>
            fail(`${name}: ${error.message}`),
          ),
        )
      }
  })
}
