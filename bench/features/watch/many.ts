/**
 * Many watchers, in Rotunda and NATS KV. Both get the same: three replicas, synced writes, their own client, the same
 * connections and rate of puts. A watcher is ready when it has seen the present value of each of its keys.
 *
 * The watches begin once, so the time for that and the memory are single measurements: closed watches would leave
 * consumers and grown heaps to the next round.
 *
 * All clients share one thread. Where a put wakes a thousand watchers, its acknowledgement waits among their messages:
 * compare the latency from the start of the put then, which includes the clients' own work.
 */

import { programOfNats } from '../../requests/peers/nats.js'
import { Missing } from '../../requests/peers/system.js'
import { figure, printTable, ratio } from '../../support/harness/report.js'
import { inTurns } from '../../support/measure/statistics.js'
import { LATENCIES } from './latency.js'
import type { Options } from './main.js'
import { type Round, type Watched, withClusters } from './watched.js'

/** Few, because each watcher of the bucket first gets all of them. */
const BUCKET_KEYS = 10
const MIB = 2 ** 20

type Shape = 'keys' | 'bucket'

function installed(system: string): boolean {
  try {
    if (system.startsWith('nats')) programOfNats()
    return true
  } catch (error) {
    if (!(error instanceof Missing)) throw error
    console.error(`${system} is left out: ${error.message}`)
    return false
  }
}

/** Warms the cluster up, measures it without watchers, and begins the watches. */
async function begin(cluster: Watched, shape: Shape, rate: number, options: Options) {
  const { watchers, connections, seconds, warmUp } = options
  await cluster.run(warmUp / 10)
  const { cpuUs: aloneUs } = await cluster.run(seconds, rate)
  const beforeBytes = cluster.bytes
  await cluster.connect(Array.from({ length: connections }, (_, number) => number % 3))
  const startMs = performance.now()
  await cluster.watch(Array.from({ length: watchers }, (_, key) => (shape === 'keys' ? key : 'bucket')))
  const readyMs = performance.now() - startMs
  const addedBytes = cluster.bytes - beforeBytes
  await cluster.run(warmUp / 30, rate)
  return { aloneUs, readyMs, addedBytes }
}

export async function measureMany(shape: Shape, options: Options): Promise<void> {
  const { watchers, connections, seconds, rounds } = options
  const [keys, rate] = shape === 'keys' ? [watchers, options.keyRate] : [BUCKET_KEYS, options.bucketRate]
  const systems = options.systems.filter(installed)
  const plans = systems.map((system) => ({ system, keys }))
  await withClusters(plans, options, async (clusters) => {
    const begun = []
    for (const cluster of clusters) begun.push(await begin(cluster, shape, rate, options))
    const results = await inTurns(
      rounds,
      clusters.map((cluster) => () => cluster.run(seconds, rate)),
    )
    /** No ratio where a figure is not above zero. */
    const row = (name: string, all: number[][]) => [
      name,
      ...all.map(figure),
      ...all.slice(1).map((other) => (Math.min(...all[0]!, ...other) > 0 ? ratio(all[0]!, other) : '')),
    ]
    const once = (name: string, values: number[]) =>
      row(
        name,
        values.map((value) => [value]),
      )
    const byRound = (name: string, pick: (round: Round) => number) =>
      row(
        name,
        results.map((own) => own.map(pick)),
      )
    const what = shape === 'keys' ? `${keys} keys, one each` : `one bucket of ${keys} keys`
    printTable(
      `${watchers} watchers of ${what}, over ${connections} connections, with ${rate} puts due a second.`,
      ['', ...systems, ...systems.slice(1).map((other) => `${systems[0]} ÷ ${other}`)],
      [
        once(
          'ms until all are ready',
          begun.map(({ readyMs }) => readyMs),
        ),
        ...LATENCIES.map(([name, pick]) => byRound(name, pick)),
        byRound('puts/s', ({ perSecond }) => perSecond),
        byRound('states shown/put', ({ shownPerPut }) => shownPerPut),
        byRound('CPU µs/put', ({ cpuUs }) => cpuUs),
        once(
          'CPU µs/put before the watches',
          begun.map(({ aloneUs }) => aloneUs),
        ),
        once(
          'MiB added as the watches began',
          begun.map(({ addedBytes }) => addedBytes / MIB),
        ),
        once(
          'MiB of all servers at the end',
          clusters.map(({ bytes }) => bytes / MIB),
        ),
      ],
    )
  })
}
