/**
 * `npm run bench:background`: how background work affects the clients of two nodes. Each stage's p99 is divided by the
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
 *
 *   --stages handoff,reaping,refill --rounds 3 --warm 0 --keys 10000 --value-bytes 1024
 *   --clients 16 --gets 0.5 --durability fsync --dir DIR --assert 1.5
 *   --cpu-prof DIR   profiles every node in each stage, and in the quiet window before it
 */
import { mkdirSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { Cluster } from '../clusters.js'
import { freshDirectory } from '../disk.js'
import { median } from '../measure/statistics.js'
import { Profiler } from '../profiler.js'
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

const FIRST_INSPECTOR_PORT = 39_229

const { values: given } = parseArgs({
  options: {
    keys: { type: 'string', default: '10000' },
    'value-bytes': { type: 'string', default: '1024' },
    clients: { type: 'string', default: '16' },
    gets: { type: 'string', default: '0.5' },
    durability: { type: 'string', default: 'fsync' },
    stages: { type: 'string', default: 'handoff,reaping,refill' },
    rounds: { type: 'string', default: '3' },
    warm: { type: 'string', default: '0' },
    assert: { type: 'string' },
    'cpu-prof': { type: 'string' },
    dir: { type: 'string' },
  },
})

function say(line: string): void {
  process.stdout.write(`${line}\n`)
}

function stagesAsked(): StageName[] {
  const asked = given.stages.split(',')
  const stages = stageNames.filter((name) => asked.includes(name))
  if (stages.length < asked.length) throw new Error(`stages are ${stageNames.join(', ')}`)
  if (stages.includes('exchange') && stages.length > 1) throw new Error('the stage exchange runs alone')
  if (changesWeight(stages) && !stages.every((name) => name === 'grow' || name === 'shrink'))
    throw new Error(
      'the stages grow and shrink run without others: their fourth node is there from the start',
    )
  if (stages.includes('leave') && !stages.includes('join'))
    throw new Error('nobody leaves who has not joined')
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
    keys: Number(given.keys),
    valueBytes: Number(given['value-bytes']),
    clients: Number(given.clients),
    shareOfGets: Number(given.gets),
    say,
    profiled: (what, window) =>
      profiles === undefined ? window() : profiled(inspectorPorts(cluster), profiles, what, window),
    failed: (why) => {
      say(why)
      process.exitCode = 1
    },
  })
  await stages.prepare()
  const ratios = new Map<StageName, number[]>(names.map((name) => [name, []]))
  for (let round = -Number(given.warm); round < Number(given.rounds); round++)
    for (const name of names) {
      const ratio = await stages.run(name)
      if (round >= 0) ratios.get(name)!.push(ratio)
    }
  stages.close()
  for (const [name, all] of ratios) {
    const middle = median(all)
    say(`${name}: ${middle.toFixed(2)} × quiet (${all.map((ratio) => ratio.toFixed(2)).join(', ')})`)
    if (given.assert !== undefined && middle > Number(given.assert)) process.exitCode = 1
  }
}

const profiles = given['cpu-prof']
const names = stagesAsked()
const directory = freshDirectory(given.dir)
let cluster: Cluster | undefined
try {
  cluster = await Cluster.start({
    system: 'rotunda',
    directory: join(directory, 'rotunda'),
    durability: given.durability,
    nodes: changesWeight(names) ? 4 : 3,
    ...(profiles === undefined ? {} : { firstInspectorPort: FIRST_INSPECTOR_PORT }),
    moreArguments: names.includes('exchange') ? ['--hint-bytes', '1'] : [],
  })
  await bench(cluster, names)
} finally {
  await cluster?.stop()
  rmSync(directory, { recursive: true, force: true })
}
