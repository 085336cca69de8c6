/**
 * How many clients in a closed loop saturate three nodes, and what five times as many get. The nodes are pinned to one core and
 * the clients to another where there are two and taskset is there. The exit code is 1 where goodput falls below 80 % of the peak, an
 * answer is wrong, or a node is suspected.
 */

import { spawnSync } from 'node:child_process'
import { availableParallelism } from 'node:os'
import { Cluster } from '../../support/harness/cluster.js'
import * as option from '../../support/harness/options.js'
import { figure, percentilesMs, printRow, printTable } from '../../support/harness/report.js'
import { fail, missGoal, options } from '../../support/harness/run.js'
import { fill, Generator, type Tally } from '../../support/load/generator.js'
import { KeyedWorkload, KeySet, Values } from '../../support/load/workload.js'
import { residentBytes } from '../../support/measure/cpu.js'
import { type Metrics, metricsOf, sum, Watcher } from './metrics.js'

const given = options(
  {
    keys: option.whole(6_000, 'keys; more than there will be clients'),
    valueBytes: option.valueBytes(),
    gets: option.real(0.5, 'the share of gets', 0, 1),
    seconds: option.seconds(15),
    factor: option.real(5, 'times as many clients as saturate the nodes', 0.1),
    most: option.whole(512, 'the most clients in the search for saturation', 6),
    durability: option.durability,
  },
  { keys: 200, seconds: 0.5, most: 12 },
)
const measureMs = given.seconds * 1000
const RAMP_WARMUP_MS = 1_000
const RAMP_MS = 2_500
const FIRST_CLIENTS = 6
/** This share of peak throughput counts as saturation. --factor multiplies the fewest clients that reach it. */
const SATURATED = 0.95
const LEAST_GOODPUT = 0.8
const PROBE = 'rotunda_control_round_trip_seconds'
const LIMIT = 'rotunda_requests_limit'
const LATE = 'rotunda_queue_delay_seconds{queue="loop"}'

/** Pins all present and future threads of these processes. */
function pin(pids: readonly number[], core: number): boolean {
  return pids.every((pid) => spawnSync('taskset', ['-a', '-p', '-c', String(core), String(pid)]).status === 0)
}

function perSecond({ latency, seconds }: Tally): number {
  return latency.count / seconds
}

function milliseconds(us: number): string {
  return (us / 1000).toFixed(1)
}

function printTally(clients: number, tally: Tally): void {
  const { latency, shedLatency, seconds } = tally
  const [served, shed] = [perSecond(tally), shedLatency.count / seconds].map((rate) => figure([rate]))
  printRow([`${clients}`, served!, ...percentilesMs(latency, [50, 99]), shed!])
}

/** Doubles the clients until throughput stops rising. Returns the peak, and the fewest clients that come near it. */
async function ramp(pool: Generator, workload: KeyedWorkload): Promise<{ peak: number; saturating: number }> {
  const steps: { clients: number; goodput: number }[] = []
  for (let clients = FIRST_CLIENTS; clients <= given.most; clients *= 2) {
    const tally = await pool.run(workload, clients, { warmupMs: RAMP_WARMUP_MS, measureMs: RAMP_MS })
    refuseFaults(tally)
    printTally(clients, tally)
    steps.push({ clients, goodput: perSecond(tally) })
    const [before, last] = steps.slice(-2)
    if (last !== undefined && last.goodput < (before?.goodput ?? 0) * 1.02 && steps.length > 2) break
  }
  const peak = Math.max(...steps.map(({ goodput }) => goodput))
  const saturating = steps.find(({ goodput }) => goodput >= peak * SATURATED)!.clients
  return { peak, saturating }
}

function refuseFaults({ faults, firstFault }: Tally): void {
  if (faults > 0) fail(`${faults} wrong answers: ${firstFault}`)
}

function report(before: readonly Metrics[], after: readonly Metrics[], tally: Tally, peak: number): void {
  const share = perSecond(tally) / peak
  const suspicions = sum(after, 'rotunda_suspicions_total') - sum(before, 'rotunda_suspicions_total')
  const shed = sum(after, 'rotunda_requests_shed_total') - sum(before, 'rotunda_requests_shed_total')
  console.log(`\ngoodput ${(share * 100).toFixed(0)} % of the peak of ${peak.toFixed(0)} /s`)
  console.log(
    `shed by the nodes in all ${shed}; a refusal took p99 ${milliseconds(tally.shedLatency.percentile(99))} ms`,
  )
  console.log(`suspicions ${suspicions}`)
  if (share < LEAST_GOODPUT) missGoal('The overload has cost too much goodput.')
  if (suspicions > 0) missGoal('The overload has made a node suspect another.')
}

async function measure(cluster: Cluster): Promise<void> {
  const ports = cluster.clientPorts
  const pinned =
    availableParallelism() > 1 && pin(cluster.pids, 0) && pin([process.pid], 1)
      ? 'one core each'
      : 'not pinned'
  const keys = new KeySet(given.keys)
  const values = new Values(given.valueBytes)
  await fill(ports, 24, keys, values)
  const workload = new KeyedWorkload({
    keys,
    values,
    shareOfGets: given.gets,
    mayBeShed: true,
  })
  const pool = new Generator(ports, given.valueBytes)
  printTable(
    `Three nodes and their clients (${pinned}); values of ${given.valueBytes} bytes, ${given.gets} gets. The last row has ${given.factor} × the clients that saturate.`,
    ['clients', 'served a second', 'p50 ms', 'p99 ms', 'shed a second'],
  )
  const { peak, saturating } = await ramp(pool, workload)
  const clients = Math.ceil(saturating * given.factor)
  await pool.rest()
  const rssBefore = residentBytes(cluster.pids)
  const before = await Promise.all(ports.map(metricsOf))
  const watcher = new Watcher(ports, [PROBE, LIMIT, LATE], 500)
  const warm = await pool.run(workload, clients, { warmupMs: 2_000, measureMs: 2_000 })
  const rss = [rssBefore]
  const sampler = setInterval(() => rss.push(residentBytes(cluster.pids)), measureMs / 5)
  const tally = await pool.run(workload, clients, { measureMs })
  watcher.stop()
  refuseFaults(warm)
  const after = await Promise.all(ports.map(metricsOf))
  printTally(clients, tally)
  report(before, after, tally, peak)
  refuseFaults(tally)
  const highest = (name: string) => watcher.most.get(name) ?? Number.NaN
  console.log(
    `control round trip at most ${milliseconds(highest(PROBE) * 1e6)} ms, input waited at most ${milliseconds(highest(LATE) * 1e6)} ms`,
  )
  console.log(`limits at the end ${after.map((node) => node.get(LIMIT)).join(', ')} of a node`)
  clearInterval(sampler)
  console.log(
    `resident memory of the three nodes before and then: ${rss.map((bytes) => (bytes / 2 ** 20).toFixed(0)).join(', ')} MiB`,
  )
}

await measure(await Cluster.start({ durability: given.durability }))
