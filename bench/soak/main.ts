/**
 * `npm run soak`: three real nodes under mixed load for a long time, of which two are restarted in turn, cleanly and by SIGKILL. No call may fail, no acknowledged
 * value may be missing, and the node that runs all the time may not grow. docs/performance.md has what came of it.
 */
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { connect } from '../../src/client/node.js'
import { Cluster } from '../clusters.js'
import { freshDirectory } from '../disk.js'
import { Growth } from './growth.js'
import { Worker } from './worker.js'

const USAGE = `npm run soak -- [options]
  --minutes 60         how long
  --restart-every 120  seconds between restarts of a node
  --workers 16         clients; each comes and goes
  --dir DIR            where the data is kept meanwhile`

/** The default cache may take an eighth of the host's memory, and would grow for hours. */
const CACHE = '128MiB'
/** 400 MB in all. */
const FILL_VALUES = 6_400
const FILL_VALUE_BYTES = 64 * 1024
const FILL_AT_ONCE = 16

const { values } = parseArgs({
  options: {
    minutes: { type: 'string', default: '60' },
    'restart-every': { type: 'string', default: '120' },
    workers: { type: 'string', default: '16' },
    dir: { type: 'string' },
    help: { type: 'boolean', default: false },
  },
})

function above0(name: 'minutes' | 'restart-every' | 'workers'): number {
  const value = Number(values[name])
  if (value > 0 && value <= 100_000) return value
  console.error(`--${name} takes a number above 0\n\n${USAGE}`)
  process.exit(2)
}

/** The second and the third node in turn, until it is over. */
async function restart(cluster: Cluster, everyMs: number, over: AbortSignal): Promise<number> {
  for (let count = 0; ; count++) {
    await sleep(everyMs, undefined, { signal: over }).catch(() => {})
    if (over.aborted) return count
    const number = 1 + (count % 2)
    if (count % 4 < 2) await cluster.stopNode(number)
    else await cluster.killNode(number)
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
  await db.close()
}

async function soak(cluster: Cluster, durationMs: number, restartMs: number): Promise<boolean> {
  const over = new AbortController()
  const urls = cluster.clientPorts.map((port) => `http://127.0.0.1:${port}`)
  await fill(urls)
  const workers = Array.from({ length: above0('workers') }, (_, number) => new Worker(number, urls))
  const growth = new Growth(cluster.pidsOf(0)[0]!, urls[0]!)
  const watching = growth.watch(durationMs, over.signal)
  const restarting = restart(cluster, restartMs, over.signal)
  const working = workers.map((worker) => worker.work(over.signal))
  await sleep(durationMs)
  over.abort()
  await Promise.all([...working, watching])
  const restarts = await restarting
  await Promise.all(workers.map((worker) => worker.check()))

  const calls = workers.reduce((sum, worker) => sum + worker.calls, 0)
  const faults = [...workers.flatMap((worker) => worker.faults), ...growth.faults()]
  console.log(`${durationMs / 60_000} min, ${restarts} restarts, ${calls} calls`)
  for (const line of growth.lines()) console.log(line)
  for (const fault of faults.slice(0, 20)) console.log(`✘ ${fault}`)
  console.log(faults.length === 0 ? 'nothing failed, is missing or grows' : `${faults.length} faults`)
  return faults.length === 0
}

if (values.help) console.log(USAGE)
else {
  const [minutes, restartSeconds] = [above0('minutes'), above0('restart-every')]
  const directory = freshDirectory(values.dir)
  const cluster = await Cluster.start({
    system: 'rotunda',
    directory: join(directory, 'nodes'),
    durability: 'fsync',
    moreArguments: ['--cache-bytes', CACHE],
  })
  try {
    process.exitCode = (await soak(cluster, minutes * 60_000, restartSeconds * 1_000)) ? 0 : 1
  } finally {
    await cluster.stop()
    rmSync(directory, { recursive: true, force: true })
  }
}
