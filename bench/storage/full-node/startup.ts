/** Measures a node's time to its first put, and its cost when idle. */

import { connect } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { Cluster, type ClusterOptions } from '../../support/harness/cluster.js'
import { figure, printRow } from '../../support/harness/report.js'
import { cpuTime, ownBytes, residentBytes } from '../../support/measure/cpu.js'

const RETRY_MS = 2
const GIVE_UP_MS = 60_000
const PUT =
  'PUT /v1/kv/bench/first HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Length: 1\r\nConnection: close\r\n\r\n1'

/** Resolves when a put has been acknowledged; throws where none is within a minute. */
export async function untilFirstPut(port: number): Promise<void> {
  const deadlineMs = performance.now() + GIVE_UP_MS
  while (!(await putOnce(port))) {
    if (performance.now() > deadlineMs) throw new Error(`no put within ${GIVE_UP_MS / 1000} s`)
    await sleep(RETRY_MS)
  }
}

/** True once the node answers 204; false while it is not listening or not ready. */
function putOnce(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect({ host: '127.0.0.1', port })
    socket.once('connect', () => socket.write(PUT))
    socket.once('data', (bytes) => {
      socket.destroy()
      resolve(bytes.toString('latin1').startsWith('HTTP/1.1 204'))
    })
    socket.once('error', () => resolve(false))
    socket.once('close', () => resolve(false))
  })
}

/** Starts one node `count` times and prints the time to its first put. Without a directory, each start gets a new one. */
export async function measureStarts(what: string, count: number, node: ClusterOptions): Promise<void> {
  const [tookMs, cpuMs]: [number[], number[]] = [[], []]
  for (let start = 0; start < count; start++) {
    const startMs = performance.now()
    const cluster = await Cluster.spawn({ ...node, nodes: 1 })
    await untilFirstPut(cluster.clientPorts[0]!)
    tookMs.push(performance.now() - startMs)
    cpuMs.push(cpuTime(cluster.pids).totalUs / 1000)
    await cluster.stopNode(0)
  }
  printRow([`start to first put, with ${what}`, `${figure(tookMs)} ms, CPU ${figure(cpuMs)} ms`])
}

const MiB = 1024 * 1024

/** Reports the mean cost of an idle process over the given time. */
export async function idleCost(pids: readonly number[], seconds: number): Promise<string> {
  const before = cpuTime(pids).totalUs
  await sleep(seconds * 1_000)
  const share = (cpuTime(pids).totalUs - before) / 1e6 / seconds / pids.length
  const eachMiB = (bytes: number) => (bytes / MiB / pids.length).toFixed(1)
  const memory = `${eachMiB(residentBytes(pids))} MiB resident (${eachMiB(ownBytes(pids))} MiB without program files)`
  return `${memory}, ${(share * 100).toFixed(2)} % of a core`
}
