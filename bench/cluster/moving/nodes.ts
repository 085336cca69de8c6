/** Questions to running nodes, and waiting for their answers. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { ClusterJson, RingJson } from '../../../src/common/status/cluster-json.js'
import type { Cluster } from '../../support/harness/cluster.js'

const ANSWER_MS = 30_000
const POLL_MS = { least: 25, most: 1_000 }
/** The pause between polls is this share of the time so far, so that polls cost a long transfer nothing. */
const POLL_SHARE = 0.01

export class TooSlow extends Error {}

/** Throws TooSlow after `limitSeconds`. */
export async function until(what: string, limitSeconds: number, isDone: () => Promise<boolean>) {
  for (const beganMs = performance.now(); !(await isDone());) {
    const tookMs = performance.now() - beganMs
    if (tookMs > limitSeconds * 1_000) throw new TooSlow(`${what} took more than ${limitSeconds} s`)
    await sleep(Math.min(POLL_MS.most, Math.max(POLL_MS.least, tookMs * POLL_SHARE)))
  }
}

/** Undefined unless the node answers 200. */
export async function textOf(cluster: Cluster, node: number, path: string): Promise<string | undefined> {
  try {
    const answer = await fetch(`${cluster.urls[node]}${path}`, { signal: AbortSignal.timeout(ANSWER_MS) })
    const text = await answer.text()
    return answer.ok ? text : undefined
  } catch {
    return undefined
  }
}

/** NaN if the node does not answer. */
export async function metric(cluster: Cluster, node: number, name: string): Promise<number> {
  const text = await textOf(cluster, node, '/metrics')
  if (text === undefined) return Number.NaN
  const value = new RegExp(`^rotunda_${name} (\\S+)`, 'm').exec(text)?.[1]
  return Number(value)
}

export async function sumOf(cluster: Cluster, nodes: readonly number[], name: string): Promise<number> {
  const values = await Promise.all(nodes.map((node) => metric(cluster, node, name)))
  return values.reduce((sum, value) => sum + value, 0)
}

/** Throws if the node's process has ended. */
export async function isSettled(cluster: Cluster, node: number): Promise<boolean> {
  if (cluster.hasEnded(node)) throw new Error(`n${node + 1} has ended:\n${cluster.endOfLog(node)}`)
  return (await textOf(cluster, node, '/health/settled')) !== undefined
}

/** Waits until all nodes are settled and have their hash trees. */
export async function untilWhole(cluster: Cluster, limitSeconds: number): Promise<void> {
  for (const node of cluster.urls.keys())
    await until(`the start of n${node + 1}`, limitSeconds, async () => {
      return (await isSettled(cluster, node)) && (await metric(cluster, node, 'trees_stale')) === 0
    })
}

/** True if the first node counts this many members, and no partition moves. */
export async function isStable(cluster: Cluster, size: number): Promise<boolean> {
  const text = await textOf(cluster, 0, '/v1/cluster')
  if (text === undefined) return false
  const { members, transfers } = JSON.parse(text) as ClusterJson
  return transfers === 0 && members.filter(({ status }) => status === 'member').length === size
}

/** Tells whether a node owns the rows with a 16-bit hash, in the ring as it is now. */
export async function ownership(cluster: Cluster): Promise<(node: number, hash: number) => boolean> {
  const ring = (await (await fetch(`${cluster.urls[0]}/v1/cluster/ring`)).json()) as RingJson
  const names = ring.partitions.map((owners) => owners.map((owner) => ring.members[owner]!.name))
  return (node, hash) => names[Math.floor((hash * ring.q) / 2 ** 16)]!.includes(`n${node + 1}`)
}
