/** How long a change takes to a watcher of its bucket. The writers use two nodes, and the watcher the third. */
import { figure, printTable } from '../../support/harness/report.js'
import { inTurns, median } from '../../support/measure/statistics.js'
import type { Options } from './main.js'
import { type Round, withClusters } from './watched.js'

const KEYS = 10_000
const QUIET_RATE = 50
const TOP_ROUNDS = 3

/** The columns of latencies, in ms. */
export const LATENCIES: readonly (readonly [name: string, pick: (round: Round) => number])[] = [
  ['from acknowledgement p50 ms', ({ fromAck }) => fromAck.p50],
  ['from acknowledgement p99 ms', ({ fromAck }) => fromAck.p99],
  ['from start of put p50 ms', ({ fromStart }) => fromStart.p50],
  ['from start of put p99 ms', ({ fromStart }) => fromStart.p99],
]

export async function measureLatency(options: Options): Promise<void> {
  const { seconds, rounds, warmUp } = options
  await withClusters([{ system: 'rotunda', keys: KEYS, writerNodes: 2 }], options, async (clusters) => {
    const cluster = clusters[0]!
    await cluster.run(warmUp / 10)
    const [tops] = await inTurns(TOP_ROUNDS, [() => cluster.run(seconds / 2)])
    const top = tops!.map(({ perSecond }) => perSecond)
    const half = median(top) / 2
    await cluster.connect([2])
    await cluster.watch(['bucket'])
    await cluster.run(seconds, half)
    const results = await inTurns(
      rounds,
      [half, QUIET_RATE].map((rate) => () => cluster.run(seconds, rate)),
    )
    printTable(
      `To a watcher on another node. Top load without it: ${figure(top)} puts/s. Below 0, it knew before the writer.`,
      ['load', 'puts/s', ...LATENCIES.map(([name]) => name)],
      ['half', 'nearly none'].map((name, place) => [
        name,
        figure(results[place]!.map(({ perSecond }) => perSecond)),
        ...LATENCIES.map(([, pick]) => figure(results[place]!.map(pick))),
      ]),
    )
  })
}
