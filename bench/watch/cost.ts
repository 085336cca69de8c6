/**
 * What a put costs: in another build, without watchers, and with one watcher of its bucket. Each row has a cluster of
 * its own, so all have the same age and history. The watcher's client shares a thread with the writers, which lowers
 * the throughput but is not in the servers' processor time.
 */
import type { Options } from './options.js'
import { figure, printTable, ratio } from './report.js'
import { inTurns, type Round, withClusters } from './watched.js'

const KEYS = 10_000

export async function measureCost(options: Options): Promise<void> {
  const { build, seconds, rounds, warmUpSeconds } = options
  const rows = [
    ...(build === undefined ? [] : [{ name: 'the other build', build }]),
    { name: 'no watcher', build: undefined },
    { name: 'one watcher of the bucket', build: undefined },
  ]
  const plans = rows.map(({ build }) => ({ system: 'rotunda', keys: KEYS, build }))
  await withClusters(plans, options, async (clusters) => {
    await clusters.at(-1)!.connect([0])
    await clusters.at(-1)!.watch(['bucket'])
    const runs = clusters.map((cluster) => () => cluster.run(seconds))
    await inTurns(Math.ceil(warmUpSeconds / seconds / runs.length), runs)
    const results = await inTurns(rounds, runs)
    const cells = (place: number, pick: (round: Round) => number) => {
      const [own, above] = [results[place]!.map(pick), results[place - 1]?.map(pick)]
      return [figure(own), above === undefined ? '' : ratio(own, above)]
    }
    printTable(
      `A put at top load, over ${KEYS} keys. The watcher saw the last state of every key after each window.`,
      ['', 'CPU µs/put', '× row above', 'puts/s', '× row above', 'states shown/put'],
      rows.map(({ name }, place) => [
        name,
        ...cells(place, ({ cpuUs }) => cpuUs),
        ...cells(place, ({ perSecond }) => perSecond),
        figure(results[place]!.map(({ shownPerPut }) => shownPerPut)),
      ]),
    )
  })
}
