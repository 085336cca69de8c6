/**
 * The time from a node's start to its first acknowledged put, and the cost of three idle nodes.
 *
 *     node dist/bench/start.js [--starts 7] [--idle-seconds 10] [--idle-keys 1000000] [--dir DIR]
 *
 * With --idle-keys, the idle nodes hold that many values of 100 bytes, and run anti-entropy on them.
 */
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { Cluster } from './clusters.js'
import { freshDirectory } from './disk.js'
import { fillOver } from './load/generator.js'
import { KeySet, Values } from './load/workload.js'
import { cpuTime } from './measure/cpu.js'
import { idleCost, untilFirstPut } from './measure/startup.js'
import { median } from './measure/statistics.js'

/** Time for new nodes to finish compiling and gossiping. */
const SETTLE_MS = 10_000
/** Flushes and compactions come to their end, and every pair of replicas has been compared. */
const SETTLE_FILLED_MS = 45_000
const FILL_CONNECTIONS = 64
const FILL_VALUE_BYTES = 100

const { values } = parseArgs({
  options: {
    starts: { type: 'string', default: '7' },
    'idle-seconds': { type: 'string', default: '10' },
    'idle-keys': { type: 'string', default: '0' },
    dir: { type: 'string' },
  },
})
const directory = freshDirectory(values.dir)
try {
  await measureStarts(Number(values.starts))
  await measureIdle(Number(values['idle-seconds']), Number(values['idle-keys']))
} finally {
  rmSync(directory, { recursive: true, force: true })
}

async function measureStarts(starts: number): Promise<void> {
  const tookMs: number[] = []
  const cpuMs: number[] = []
  for (let i = 0; i < starts; i++) {
    const start = await oneStart(join(directory, `start-${i}`))
    tookMs.push(start.tookMs)
    cpuMs.push(start.cpuMs)
  }
  const [least, most] = [Math.min(...tookMs), Math.max(...tookMs)]
  console.log(
    `start to first put, one node, new directory: ${median(tookMs).toFixed(0)} ms (${least.toFixed(0)} … ${most.toFixed(0)}, ${starts} starts), CPU ${median(cpuMs).toFixed(0)} ms`,
  )
}

async function oneStart(data: string): Promise<{ tookMs: number; cpuMs: number }> {
  const startMs = performance.now()
  const cluster = await Cluster.spawn({ system: 'rotunda', directory: data, durability: 'fsync', nodes: 1 })
  try {
    await untilFirstPut(cluster.clientPorts[0]!)
    return { tookMs: performance.now() - startMs, cpuMs: cpuTime(cluster.pids).totalUs / 1000 }
  } finally {
    await cluster.stop()
  }
}

async function measureIdle(seconds: number, keys: number): Promise<void> {
  const cluster = await Cluster.start({
    system: 'rotunda',
    directory: join(directory, 'idle'),
    durability: 'fsync',
  })
  try {
    if (keys > 0)
      await fillOver(
        cluster.clientPorts,
        FILL_CONNECTIONS,
        FILL_VALUE_BYTES,
        new KeySet(keys),
        new Values(FILL_VALUE_BYTES),
      )
    await sleep(keys > 0 ? SETTLE_FILLED_MS : SETTLE_MS)
    const filled = keys > 0 ? ` with ${keys} keys` : ''
    console.log(`idle${filled}, each of ${cluster.size} nodes: ${await idleCost(cluster.pids, seconds)}`)
  } finally {
    await cluster.stop()
  }
}

function sleep(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms))
}
