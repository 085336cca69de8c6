/**
 * What a put costs: in another build, without watchers, and with one watcher of its bucket. Each row has a cluster of
 * its own, so all have the same age and history. The watcher's client shares a thread with the writers, which lowers
 * the throughput but is not in the servers' processor time.
 */
import { figure, printTable, ratio } from '../../support/harness/report.js'
import { inTurns, median } from '../../support/measure/statistics.js'
import type { Options } from './main.js'
import { type Round, withClusters } from './watched.js'

const KEYS = 10_000

export async function measureCost(options: Options): Promise<void> {
  const { build, seconds, rounds, warmUp } = options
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
    await inTurns(Math.ceil(warmUp / seconds / runs.length), runs)
    const atTop = await inTurns(rounds, runs)
    print('top load', atTop)
    // At top load the watcher's client takes time from the writers, whose smaller batches then cost more.
    const rate = Math.round(median(atTop.at(-2)!.map(({ perSecond }) => perSecond)) / 2)
    print(
      'half load',
      await inTurns(
        rounds,
        clusters.map((cluster) => () => cluster.run(seconds, rate)),
      ),
    )
  })

  function print(load: string, results: readonly Round[][]): void {
    const cells = (place: number, pick: (round: Round) => number) => {
      const [own, above] = [results[place]!.map(pick), results[place - 1]?.map(pick)]
      return [figure(own), above === undefined ? '' : ratio(own, above)]
    }
    printTable(
      `A put at ${load}, over ${KEYS} keys. The watcher saw the last state of every key after each window.`,
      ['', 'CPU µs/put', '× row above', 'puts/s', '× row above', 'states shown/put'],
      rows.map(({ name }, place) => [
        name,
        ...cells(place, ({ cpuUs }) => cpuUs),
        ...cells(place, ({ perSecond }) => perSecond),
        figure(results[place]!.map(({ shownPerPut }) => shownPerPut)),
      ]),
    )
  }
}
