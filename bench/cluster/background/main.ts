/**
 * How background work affects the clients of two nodes. Each stage's p99 is divided by the
 * mean p99 of the quiet windows before and after it, because a shared disk varies from minute to minute.
 *
 *   handoff   the third node was frozen while all keys were written; its hints are replayed
 *   refill    the third node returns with an empty disk
 *   reaping   tombstone GC, after as many keys of another bucket were deleted
 *   exchange  like handoff, but by anti-entropy only. Runs alone, since its nodes start without hints
 *   grow      a nearly empty fourth node gets the same weight as the others
 *   shrink    its weight is lowered again
 *   join      a fourth node starts and receives its partitions
 *   leave     that node transfers them back and leaves
 *   restart   for comparison: the third node restarts and has missed no writes
 *   return    restart and handoff together
 *
 * Warm-up rounds (--warm) do not count: V8 spends seconds compiling code that runs for the first time. Exits with 1 if
 * an answer is wrong, a stage does not end, or a stage's median ratio exceeds --assert.
 */
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { Cluster } from '../../support/harness/cluster.js'
import * as option from '../../support/harness/options.js'
import { UsageError } from '../../support/harness/options.js'
import { fail, options } from '../../support/harness/run.js'
import { median } from '../../support/measure/statistics.js'
import { FIRST_INSPECTOR_PORT, Profiler } from '../../support/profiler.js'
import { type StageName, Stages, stageNames } from './stages.js'

/**
 * Profiles every node that is up throughout the window, into DIRECTORY/WHAT-n1.cpuprofile and so on. The nodes'
 * inspectors listen on consecutive ports.
 */
async function profiled<T>(
  inspectorPorts: readonly number[],
  directory: string,
  what: string,
  window: () => Promise<T>,
): Promise<T> {
  mkdirSync(directory, { recursive: true })
  const profilers = await Promise.all(inspectorPorts.map((port) => Profiler.attach(port)))
  await Promise.all(profilers.map((profiler) => profiler.startCpu()))
  const result = await window()
  const stops = profilers.map((profiler, number) =>
    profiler.stopCpu(join(directory, `${what}-n${number + 1}.cpuprofile`)),
  )
  await Promise.allSettled(stops)
  for (const profiler of profilers) profiler.detach()
  return result
}

const given = options({
  stages: option.someOf(stageNames, ['handoff', 'reaping', 'refill'], 'stages'),
  rounds: option.rounds(3),
  warm: option.whole(0, 'rounds before those that count', 0),
  keys: option.whole(10_000, 'keys'),
  valueBytes: option.valueBytes(),
  clients: option.whole(16, 'clients, with one request in flight each'),
  gets: option.real(0.5, 'the share of gets', 0, 1),
  durability: option.durability,
  assert: option.real(undefined, "fail if a stage's median ratio is higher"),
  cpuProf: option.text(undefined, 'a folder for profiles of every node, in each stage and before it'),
})

function stagesAsked(): StageName[] {
  const stages = stageNames.filter((name) => given.stages.includes(name))
  if (stages.includes('exchange') && stages.length > 1) throw new UsageError('the stage exchange runs alone')
  if (changesWeight(stages) && !stages.every((name) => name === 'grow' || name === 'shrink'))
    throw new UsageError(
      'the stages grow and shrink run without others: their fourth node is there from the start',
    )
  if (stages.includes('leave') && !stages.includes('join'))
    throw new UsageError('the stage leave needs the stage join')
  return stages
}

function inspectorPorts({ clientPorts }: Cluster): number[] {
  return clientPorts.map((_, number) => FIRST_INSPECTOR_PORT + number)
}

/** True if a stage changes the fourth node's weight. */
function changesWeight(names: readonly StageName[]): boolean {
  return names.includes('grow') || names.includes('shrink')
}

async function bench(cluster: Cluster, names: readonly StageName[]): Promise<void> {
  const stages = new Stages(cluster, {
    keys: given.keys,
    valueBytes: given.valueBytes,
    clients: given.clients,
    shareOfGets: given.gets,
    say: console.log,
    profiled: (what, window) =>
      profiles === undefined ? window() : profiled(inspectorPorts(cluster), profiles, what, window),
    failed: fail,
  })
  await stages.prepare()
  const ratios = new Map<StageName, number[]>(names.map((name) => [name, []]))
  for (let round = -given.warm; round < given.rounds; round++)
    for (const name of names) {
      const ratio = await stages.run(name)
      if (round >= 0) ratios.get(name)!.push(ratio)
    }
  stages.close()
  for (const [name, all] of ratios) {
    const middle = median(all)
    console.log(`${name}: ${middle.toFixed(2)} × quiet (${all.map((ratio) => ratio.toFixed(2)).join(', ')})`)
    if (given.assert !== undefined && middle > given.assert) process.exitCode = 1
  }
}

const profiles = given.cpuProf
const names = stagesAsked()
const cluster = await Cluster.start({
  durability: given.durability,
  nodes: changesWeight(names) ? 4 : 3,
  firstInspectorPort: profiles === undefined ? undefined : FIRST_INSPECTOR_PORT,
  moreArguments: names.includes('exchange') ? ['--hint-bytes', '1'] : [],
})
await bench(cluster, names)
