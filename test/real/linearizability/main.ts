/**
 * Atomic keys on real nodes under the faults of the chaos suite, judged by a checker of others: Porcupine. Beside their
 * clients, a bank moves money in transactions (bank.ts).
 *
 *   npm run part -- linearizability --minutes 10 --nodes 5
 *
 * It takes the options of the chaos suite, and two more. `--cores N`: each member has N processes. `--upgrade`: the nodes
 * begin with the last release and are upgraded one by one, in place of the faults of nodes.
 *
 * Exit code 0: the history is linearizable; 1: it is not, or proves nothing;
 * 2: the command line was not understood; 77: Go or Porcupine cannot be had here.
 */
import { existsSync, mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { Prng } from '../../generated/sim/prng.js'
import { until } from '../../support/processes/until.js'
import { ChaosCluster } from '../chaos/chaos-cluster.js'
import { History } from '../chaos/history.js'
import { canIsolate, isIsolated, runIsolated } from '../chaos/isolation.js'
import { type Options, optionsFrom, UsageError } from '../chaos/options.js'
import { type HostCapabilities, probe } from '../chaos/probe.js'
import { faultLines } from '../chaos/report.js'
import { strikeFor } from '../chaos/run.js'
import { NETWORK_FAULTS } from '../chaos/schedule.js'
import { buildRelease, launcherOf } from '../releases/build.js'
import { isInHistory, notRun, PREVIOUS } from '../releases/table.js'
import { Bank } from './bank.js'
import { type Call, MISSING, PLANTED_FAULTS, plantedFaults } from './calls.js'
import { AtomicClient, Recorder } from './client.js'
import { buildChecker, fetchPorcupine, judge } from './porcupine.js'

const HEALED_MS = 120_000
/** Calls before the first fault, so that there is something to lose. */
const CALM_CALLS = 200
const NOT_RUN = 77

interface Run extends Options {
  readonly cores: number
  /** The command of the last release, in a run that upgrades from it. */
  readonly launcher: string | undefined
}

/** Throws UsageError. */
function runFrom(args: readonly string[]): Run {
  const rest = args.filter((arg) => arg !== '--upgrade')
  const upgrades = rest.length < args.length
  const cores = rest.includes('--cores') ? Number(rest.splice(rest.indexOf('--cores'), 2)[1]) : 1
  if (!Number.isInteger(cores) || cores < 1) throw new UsageError('--cores takes a whole number above 0')
  const options = optionsFrom(rest, 'linearizability')
  const only = options.only.filter((fault) => !upgrades || NETWORK_FAULTS.some((one) => one === fault))
  return { ...options, only, cores, launcher: upgrades ? launcherOf(PREVIOUS) : undefined }
}

async function main(): Promise<number> {
  const options = runFrom(process.argv.slice(2))
  if (options.launcher !== undefined && !existsSync(options.launcher)) {
    if (!isInHistory(PREVIOUS)) {
      console.log(notRun(PREVIOUS))
      return NOT_RUN
    }
    await buildRelease(PREVIOUS)
  }
  if (!isIsolated() && canIsolate()) return runIsolated()
  const lack = await fetchPorcupine()
  if (lack !== undefined) {
    console.log(`not run: the check of histories, for ${lack}`)
    return NOT_RUN
  }
  const directory = mkdtempSync(join(tmpdir(), 'rotunda-histories-'))
  // The first build takes half a minute.
  const [built, recorded] = await Promise.allSettled([buildChecker(), record(directory, options)])
  if (built.status === 'rejected') throw built.reason
  if (recorded.status === 'rejected') throw recorded.reason
  const problems = [...recorded.value.problems, ...(await problemsOf(recorded.value.calls, directory))]
  for (const problem of problems) console.log(`FAILED: ${problem}`)
  if (problems.length === 0 && !options.keep)
    rmSync(directory, { recursive: true, force: true, maxRetries: 3 })
  else console.log(`calls, faults, logs and pictures are in ${directory}`)
  return problems.length === 0 ? 0 : 1
}

async function record(directory: string, options: Run): Promise<{ calls: Call[]; problems: string[] }> {
  const host = probe(directory)
  const cluster = await ChaosCluster.start(directory, host, options)
  for (const signal of ['SIGINT', 'SIGTERM'] as const)
    process.once(signal, () => cluster.end().then(() => process.exit(130)))
  const recorder = new Recorder()
  const urls = cluster.nodes.map((node) => node.process.url)
  const bank = new Bank(urls, new Prng(`bank ${options.seed}`), options.launcher !== undefined)
  const problems: string[] = []
  try {
    await exercise(cluster, { recorder, bank }, new History(join(directory, 'faults.jsonl')), host, options)
  } catch (error) {
    // What was recorded until then is judged all the same.
    problems.push((error as Error).message)
  } finally {
    await bank.close()
    await cluster.end()
  }
  const failures = [...recorder.failures].map(([code, count]) => `${count} ${code}`)
  console.log(`attempts that failed: ${failures.join(', ') || 'none'}`)
  problems.push(...cluster.nodes.flatMap(({ crashes }) => crashes), ...recorder.surprises.slice(0, 5))
  problems.push(...bank.problems.slice(0, 5))
  return { calls: recorder.calls, problems }
}

/** Clients work while faults strike. Then every key is read once more, so that a late loss shows too. */
async function exercise(
  cluster: ChaosCluster,
  { recorder, bank }: { readonly recorder: Recorder; readonly bank: Bank },
  faults: History,
  host: HostCapabilities,
  options: Run,
): Promise<void> {
  const prng = new Prng(`histories ${options.seed}`)
  const nodes = cluster.nodes.map(({ process }) => process)
  const clients = Array.from(
    { length: options.clients },
    (_, number) => new AtomicClient(number, nodes, recorder, prng.split(`client ${number}`)),
  )
  const work = (over: AbortSignal) => clients.map((client) => client.work(over))
  const warm = new AbortController()
  const warming = work(warm.signal)
  const isWarm = () => recorder.calls.length >= CALM_CALLS && plantedFaults(recorder.calls).length > 0
  await until('every kind of write has succeeded', isWarm, HEALED_MS).finally(() => warm.abort())
  await Promise.all(warming)
  await bank.found(HEALED_MS)
  const before = recorder.calls.length
  const upgrade = async (): Promise<void> => {
    const startMs = performance.now()
    for (const [index, node] of options.launcher === undefined ? [] : cluster.nodes.entries()) {
      // Most of the time passes with both releases.
      await sleep(
        Math.max(
          0,
          startMs + (options.durationMs * (index + 0.3)) / (nodes.length + 0.3) - performance.now(),
        ),
      )
      faults.nemesis(`${node.name} is upgraded`)
      await node.upgrade()
    }
  }
  const struck = await strikeFor({ cluster, history: faults }, host, options, (over) => [
    ...work(over),
    ...bank.work(over),
    upgrade(),
  ])
  faults.close()
  console.log(
    `seed ${options.seed}: ${nodes.length} nodes, ${clients.length} clients, ${recorder.calls.length - before} calls during the faults`,
  )
  for (const line of faultLines(options.only, host, struck)) console.log(line)
  await cluster.untilWhole(HEALED_MS)
  if (options.cores > 1)
    console.log(
      `processes of the members: ${(await cluster.view('n1'))?.members.map(({ name }) => name).join(', ')}`,
    )
  for (const [index, key] of [...new Set(recorder.calls.map(({ key }) => key))].entries()) {
    const read = () => clients[index % clients.length]!.call({ key, kind: 'get', expects: MISSING, value: 0 })
    await until(`${key} can be read after the faults`, read, HEALED_MS)
  }
  for (const client of clients) client.close()
  console.log(await bank.settle(HEALED_MS))
}

async function problemsOf(calls: readonly Call[], directory: string): Promise<string[]> {
  const count = (outcome: Call['outcome']) => calls.filter((call) => call.outcome === outcome).length
  const { keys, illegal, undecided } = await judge(calls, directory, 'calls')
  console.log(
    `judged: ${calls.length} calls of ${keys} keys (${count('refused')} refused, ${count('unknown')} without an answer); ` +
      `${keys - illegal.length - undecided.length} keys are linearizable`,
  )
  const kinds = [...new Set(calls.map(({ kind }) => kind))].sort()
  const succeeded = (wanted: string) =>
    calls.filter(({ kind, outcome }) => kind === wanted && outcome === 'ok').length
  console.log(`succeeded: ${kinds.map((kind) => `${succeeded(kind)} ${kind}`).join(', ')}`)
  const plantedIn = join(directory, 'planted')
  mkdirSync(plantedIn)
  const planted = await judge(plantedFaults(calls), plantedIn, 'calls')
  console.log(`planted faults that were found: ${planted.illegal.join(', ')}`)
  return [
    ...illegal.map((key) => `${key} is not linearizable: see ${key}.html`),
    ...undecided.map((key) => `${key} could not be judged in time`),
    ...(planted.keys < PLANTED_FAULTS ? ['too few writes succeeded to prove anything'] : []),
    ...(planted.illegal.length < planted.keys ? ['the checker missed a planted fault'] : []),
  ]
}

try {
  process.exitCode = await main()
} catch (error) {
  if (!(error instanceof Error)) throw error
  console.error(error instanceof UsageError ? error.message : error.stack)
  process.exitCode = error instanceof UsageError ? 2 : 1
}
