/**
 * Three real nodes under mixed load for a long time, of which two are restarted in turn, cleanly and by SIGKILL. No call may fail, no acknowledged
 * value may be missing, and the node that runs all the time may not grow.
 */

import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from '../../../src/client/node.js'
import { Cluster } from '../../support/harness/cluster.js'
import * as option from '../../support/harness/options.js'
import { isSmoke, options } from '../../support/harness/run.js'
import { Growth } from './growth.js'
import { createIndexes, Shop } from './shop.js'
import { PlainWorker } from './worker.js'

/** The default cache may take an eighth of the host's memory, and would grow for hours. */
const CACHE = '128MiB'
/** 400 MB in all. */
const FILL_VALUES = isSmoke ? 16 : 6_400
const FILL_VALUE_BYTES = 64 * 1024
const FILL_AT_ONCE = 16
/** An update that a kill leaves in doubt ends this soon after it, well before its deadline. */
const DOUBT_MS = 5_000

const given = options(
  {
    minutes: option.real(60, 'how long', 0.01, 30_000),
    restartEvery: option.real(120, 'seconds between restarts of a node', 0.1, 100_000),
    workers: option.whole(
      16,
      'clients; each comes and goes, and every second one uses groups, indexes and rerun',
      1,
      100_000,
    ),
  },
  { minutes: 0.25, restartEvery: 2, workers: 2 },
)

/** The second and the third node in turn, until it is over. */
async function restart(cluster: Cluster, everyMs: number, over: AbortSignal) {
  const kills: { readonly fromMs: number; readonly toMs: number }[] = []
  for (let count = 0; ; count++) {
    await sleep(everyMs, undefined, { signal: over }).catch(() => {})
    if (over.aborted) return { restarts: count, kills }
    const number = 1 + (count % 2)
    if (count % 4 < 2) await cluster.stopNode(number)
    else {
      const fromMs = Date.now()
      await cluster.killNode(number)
      kills.push({ fromMs, toMs: Date.now() })
    }
    await cluster.startNode(number)
  }
}

/** Fills caches and write buffers first, so that later growth indicates a leak. */
async function fill(urls: readonly string[]): Promise<void> {
  const db = await connect([...urls])
  const bucket = db.bucket<Uint8Array>('soak-fill', { codec: 'bytes' })
  const value = new Uint8Array(FILL_VALUE_BYTES).fill(7)
  for (let number = 0; number < FILL_VALUES; number += FILL_AT_ONCE) {
    const keys = Array.from({ length: FILL_AT_ONCE }, (_, index) => `k${number + index}`)
    await Promise.all(keys.map((key) => bucket.set(key, value)))
  }
  await createIndexes(db)
  await db.close()
}

async function soak(cluster: Cluster, durationMs: number, restartMs: number): Promise<boolean> {
  const over = new AbortController()
  const { urls } = cluster
  await fill(urls)
  const workers = Array.from({ length: given.workers }, (_, number) =>
    number % 2 === 0 ? new PlainWorker(number, urls) : new Shop(number, urls),
  )
  const growth = new Growth(cluster.pidsOf(0)[0]!, urls[0]!)
  const watching = growth.watch(durationMs, over.signal)
  const restarting = restart(cluster, restartMs, over.signal)
  const working = workers.map((worker) => worker.work(over.signal))
  await sleep(durationMs)
  over.abort()
  await Promise.all([...working, watching])
  const { restarts, kills } = await restarting
  await Promise.all(workers.map((worker) => worker.check()))

  const calls = workers.reduce((sum, worker) => sum + worker.calls, 0)
  const doubts = workers.flatMap((worker) => (worker instanceof Shop ? worker.doubts : []))
  const faults = workers.flatMap((worker) => worker.faults)
  if (growth.bugs !== 0) faults.push(`the first node met ${growth.bugs} bugs`)
  for (const { fromMs, toMs, message } of doubts) {
    const kill = kills.findLast((one) => one.fromMs <= toMs)
    if (kill !== undefined && fromMs <= kill.toMs && toMs <= kill.toMs + DOUBT_MS) continue
    const when = kill === undefined ? 'before any kill' : `${toMs - kill.toMs} ms after the last kill`
    faults.push(
      `${new Date(toMs).toISOString()} an update of ${toMs - fromMs} ms ended in doubt, ${when}: ${message}`,
    )
  }
  console.log(`${durationMs / 60_000} min, ${restarts} restarts (${kills.length} by a kill), ${calls} calls`)
  console.log(`updates of the shared document that ended in doubt: ${doubts.length}`)
  growth.report()
  for (const fault of faults.slice(0, 20)) console.log(`✘ ${fault}`)
  console.log(faults.length === 0 ? 'nothing failed or is missing' : `${faults.length} faults`)
  return faults.length === 0
}

const cluster = await Cluster.start({ moreArguments: ['--cache-bytes', CACHE] })
if (!(await soak(cluster, given.minutes * 60_000, given.restartEvery * 1_000))) process.exitCode = 1
