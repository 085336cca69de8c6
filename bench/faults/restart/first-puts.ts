/** The first puts after all nodes of a cluster have started, beside as many puts when it is warm. */
import { createHistogram } from 'node:perf_hooks'
import type { Subject, Window } from '../../requests/peers/subject.js'
import type { Cluster } from '../../support/harness/cluster.js'
import { printTable, ratio } from '../../support/harness/report.js'
import { inTurns } from '../../support/measure/statistics.js'
import { type Build, COMPARED, compared, type Load, startFilled } from './builds.js'

/** Builds take turns after this many puts, so that all meet the same machine. */
const PUTS_PER_TURN = 100

const FIGURES = ['CPU µs', 'p50 ms', 'p99 ms'] as const
type Puts = Readonly<Record<(typeof FIGURES)[number], number>>

interface Plan extends Load {
  readonly puts: number
}

export async function measureFirstPuts(builds: readonly Build[], plan: Plan): Promise<void> {
  const clusters: Cluster[] = []
  const subjects: Subject[] = []
  for (const build of builds) {
    const { cluster, subject } = await startFilled(build)
    clusters.push(cluster)
    subjects.push(subject)
  }
  const first: Puts[][] = []
  for (let round = 0; round < plan.rounds; round++) {
    for (const cluster of clusters) await restartAll(cluster)
    first.push(await putInTurns(subjects, plan))
  }
  for (const subject of subjects) await subject.run('put', 1_000 * plan.warmup)
  const later: Puts[][] = []
  for (let round = 0; round < plan.rounds; round++) later.push(await putInTurns(subjects, plan))
  for (const subject of subjects) await subject.stop()

  const seriesOf = (rounds: readonly Puts[][], name: keyof Puts) =>
    builds.map((_, place) => rounds.map((round) => round[place]![name]))
  const cells = (rounds: readonly Puts[][], place: number) =>
    FIGURES.flatMap((name) => compared(seriesOf(rounds, name), place))
  const [firstUs, laterUs] = [seriesOf(first, 'CPU µs'), seriesOf(later, 'CPU µs')]
  printTable(
    `${plan.puts} puts at ${plan.rate} a second, ${plan.rounds} rounds. In brackets: 95 % confidence.`,
    ['', 'puts', ...FIGURES.flatMap((name) => [name, COMPARED]), 'CPU × later'],
    builds.flatMap(({ name }, place) => [
      [name, 'first', ...cells(first, place), ratio(firstUs[place]!, laterUs[place]!)],
      [name, 'later', ...cells(later, place), ''],
    ]),
  )
}

async function restartAll(cluster: Cluster): Promise<void> {
  const nodes = [...cluster.clientPorts.keys()]
  await Promise.all(nodes.map((node) => cluster.stopNode(node)))
  await Promise.all(nodes.map((node) => cluster.startNode(node)))
}

async function putInTurns(subjects: readonly Subject[], { puts, rate }: Plan): Promise<Puts[]> {
  const turns = subjects.map((subject) => () => subject.run('put', (1_000 * PUTS_PER_TURN) / rate, rate))
  return (await inTurns(Math.round(puts / PUTS_PER_TURN), turns)).map(sumOf)
}

function sumOf(windows: readonly Window[]): Puts {
  const latencies = createHistogram()
  for (const window of windows) latencies.add(window.latencies)
  return {
    'CPU µs': windows.reduce((sum, { serverUs }) => sum + serverUs, 0) / latencies.count,
    'p50 ms': latencies.percentile(50) / 1_000,
    'p99 ms': latencies.percentile(99) / 1_000,
  }
}
