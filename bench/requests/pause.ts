/**
 * The CPU time of the first changes after a pause without requests, beside that of a warm node, and the memory that the
 * node holds meanwhile. The nodes run on the same Node.js as this script.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from '../../src/client/node.js'
import { Cluster } from '../support/harness/cluster.js'
import { underMemoryLimit } from '../support/harness/memory-group.js'
import * as option from '../support/harness/options.js'
import { figure, printRow, printTable } from '../support/harness/report.js'
import { options } from '../support/harness/run.js'
import { cpuTime, ownBytes } from '../support/measure/cpu.js'
import { median } from '../support/measure/statistics.js'

const given = options({
  pauses: option.listOf(option.whole(60, 'seconds of each pause, in this order'), [60, 60, 60]),
  calls: option.whole(2_000, 'changes in each window'),
  warmWindows: option.whole(14, 'windows before the first pause', 3),
  inFlight: option.whole(32, 'workers'),
  memory: option.whole(undefined, "the node's memory limit in MiB; needs root"),
  build: option.build,
})

const MiB = 1024 * 1024
/** The warm cost is the median of this many windows. As many follow each pause. */
const WINDOWS = 3

const prefixes = [given.memory === undefined ? [] : underMemoryLimit(given.memory * MiB)]
const cluster = await Cluster.start({ nodes: 1, prefixes, build: given.build })
const db = await connect(cluster.urls, { timeoutMs: 60_000 })
const carts = db.documents('carts')

/** The CPU time of one change in each window, in µs. */
async function costs(windows: number): Promise<number[]> {
  const costsUs: number[] = []
  while (costsUs.length < windows) {
    const beforeUs = cpuTime(cluster.pids).totalUs
    let next = 0
    const work = async () => {
      while (next < given.calls) await carts.change(`k${next++}`, { set: { note: 'x'.repeat(100) } })
    }
    await Promise.all(Array.from({ length: given.inFlight }, work))
    costsUs.push((cpuTime(cluster.pids).totalUs - beforeUs) / given.calls)
  }
  return costsUs
}

const HEAD = ['pause, s', 'warm, µs', 'after it, µs', '× warm', 'MiB before', 'MiB at its end']
printTable(`${given.calls} changes on Node.js ${process.versions.node}; memory without program files`, HEAD)
let lastUs = await costs(given.warmWindows)
for (const seconds of given.pauses) {
  const [warmUs, busyMiB] = [median(lastUs.slice(-WINDOWS)), ownBytes(cluster.pids) / MiB]
  await sleep(1_000 * seconds)
  const restedMiB = ownBytes(cluster.pids) / MiB
  lastUs = await costs(1 + WINDOWS)
  const cells = [warmUs, lastUs[0]!, lastUs[0]! / warmUs, busyMiB, restedMiB]
  printRow([String(seconds), ...cells.map((cell) => figure([cell]))])
}
await db.close()
await cluster.stop()
