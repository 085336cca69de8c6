/** How soon a watcher of a bucket is shown many keys that expire at the same moment. Each round has a new cluster. */
import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from '../../../src/client/node.js'
import { Cluster } from '../../support/harness/cluster.js'
import { UsageError } from '../../support/harness/options.js'
import { figure, printTable } from '../../support/harness/report.js'
import { cpuTime } from '../../support/measure/cpu.js'
import { inTurns, median } from '../../support/measure/statistics.js'
import type { Options } from './main.js'

const WRITERS = 256
/** The nodes are idle again when the keys expire. */
const REST_MS = 5_000
const GIVE_UP_MS = 60_000
const COLUMNS = ['p50 ms', 'the last, ms', 'CPU for a key, µs']

export async function measureExpiry(options: Options): Promise<void> {
  const builds = options.build === undefined ? [undefined] : [undefined, options.build]
  const results = await inTurns(
    options.rounds,
    builds.map((build) => () => round(options, build)),
  )
  printTable(
    `From the expiry of ${options.expiring} keys until a watcher has them.`,
    ['build', ...COLUMNS],
    results.map((rounds, place) => [
      builds[place] ?? 'this one',
      ...COLUMNS.map((_, column) => figure(rounds.map((figures) => figures[column]!))),
    ]),
  )
}

async function round({ expiring, leadSeconds }: Options, build: string | undefined): Promise<number[]> {
  const cluster = await Cluster.start({ build })
  const db = await connect(cluster.urls, { timeoutMs: GIVE_UP_MS })
  const offers = db.bucket<number>('offers')
  const endMs = Date.now() + Math.round(1_000 * leadSeconds)
  const expiries = new Map<string, number>()
  const delaysMs: number[] = []
  const watch = async () => {
    for await (const event of offers.watch({
      signal: AbortSignal.timeout(endMs - Date.now() + GIVE_UP_MS),
    })) {
      if (event.type !== 'change') continue
      const expiryMs = expiries.get(event.key)
      if (event.found) expiries.set(event.key, event.expiresAt!.getTime())
      else if (expiries.delete(event.key) && delaysMs.push(Date.now() - expiryMs!) === expiring) return
    }
  }
  const watching = watch()
  let next = 0
  const write = async () => {
    while (next < expiring) {
      const ttlMs = endMs - Date.now()
      if (ttlMs < REST_MS) throw new UsageError('--lead-seconds is too short to write so many keys')
      await offers.set(`offer-${next++}`, 1, { ttlMs })
    }
  }
  await Promise.all(Array.from({ length: WRITERS }, write))
  await sleep(endMs - Date.now())
  const beforeUs = cpuTime(cluster.pids).totalUs
  await watching
  const usedUs = cpuTime(cluster.pids).totalUs - beforeUs
  await db.close()
  await cluster.stop()
  return [median(delaysMs), delaysMs.reduce((most, ms) => Math.max(most, ms)), usedUs / expiring]
}
