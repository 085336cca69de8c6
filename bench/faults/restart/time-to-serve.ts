/** The time from the restart of one node to its first acknowledged put. */
import { Cluster } from '../../support/harness/cluster.js'
import { printTable } from '../../support/harness/report.js'
import { freshDirectory } from '../../support/harness/run.js'
import { cpuTime, residentBytes } from '../../support/measure/cpu.js'
import { untilFirstPut } from '../../support/measure/startup.js'
import { inTurns } from '../../support/measure/statistics.js'
import { type Build, COMPARED, compared } from './builds.js'

const FIGURES = ['ms', 'CPU ms', 'MiB'] as const
type Start = Readonly<Record<(typeof FIGURES)[number], number>>

export async function measureTimeToServe(builds: readonly Build[], starts: number): Promise<void> {
  const runs = builds.map(({ folder }) => {
    const directory = freshDirectory()
    return () => startOnce(folder, directory)
  })
  // The first start creates the directory.
  await inTurns(1, runs)
  const results = await inTurns(starts, runs)
  const series = FIGURES.map((name) => results.map((rounds) => rounds.map((start) => start[name])))
  printTable(
    `From the start of a node to its first put, ${starts} starts. In brackets: 95 % confidence.`,
    ['', ...FIGURES.flatMap((name) => [name, COMPARED])],
    builds.map(({ name }, place) => [name, ...series.flatMap((each) => compared(each, place))]),
  )
}

async function startOnce(build: string | undefined, directory: string): Promise<Start> {
  const startMs = performance.now()
  const cluster = await Cluster.spawn({ build, directory, nodes: 1 })
  await untilFirstPut(cluster.clientPorts[0]!)
  const ms = performance.now() - startMs
  const { pids } = cluster
  const start = { ms, 'CPU ms': cpuTime(pids).totalUs / 1_000, MiB: residentBytes(pids) / 2 ** 20 }
  await cluster.stopNode(0)
  return start
}
