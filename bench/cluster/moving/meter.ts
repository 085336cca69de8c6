/**
 * What the nodes use from one moment on: CPU time, memory, and bytes between them (Linux, with `ss`). It takes samples,
 * because a node that leaves takes its counters with it.
 */
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import type { Cluster } from '../../support/harness/cluster.js'
import { cpuTime, ownBytes } from '../../support/measure/cpu.js'

const SAMPLE_MS = 200

export interface Usage {
  /** For each node. */
  readonly cpuUs: readonly number[]
  /** The most private memory that one node had. */
  readonly peakBytes: number
  /** TCP payload on the peer ports, in both directions. NaN without `ss`. */
  readonly wireBytes: number
}

export class Meter {
  readonly #cluster: Cluster
  readonly #cpuUs: number[] = []
  /** Bytes so far, by connection. */
  readonly #connections = new Map<string, number>()
  #peakBytes = 0
  #before: Usage | undefined
  #timer: NodeJS.Timeout | undefined

  constructor(cluster: Cluster) {
    this.#cluster = cluster
  }

  async start(): Promise<void> {
    this.#before = await this.#sample()
    this.#timer = setInterval(() => void this.#sample(), SAMPLE_MS)
  }

  /** The usage since the start. */
  async read(): Promise<Usage> {
    const [now, before] = [await this.#sample(), this.#before!]
    const cpuUs = now.cpuUs.map((us, node) => us - (before.cpuUs[node] ?? 0))
    return { cpuUs, peakBytes: now.peakBytes, wireBytes: now.wireBytes - before.wireBytes }
  }

  stop(): void {
    clearInterval(this.#timer)
  }

  async #sample(): Promise<Usage> {
    for (const node of this.#cluster.urls.keys()) {
      const pids = this.#cluster.pidsOf(node)
      this.#cpuUs[node] = Math.max(this.#cpuUs[node] ?? 0, cpuTime(pids).totalUs)
      try {
        this.#peakBytes = Math.max(this.#peakBytes, ownBytes(pids))
      } catch {
        // The node has left.
      }
    }
    return { cpuUs: [...this.#cpuUs], peakBytes: this.#peakBytes, wireBytes: await this.#wireBytes() }
  }

  async #wireBytes(): Promise<number> {
    const accepted = this.#cluster.peerPorts.map((port) => `sport = :${port}`).join(' or ')
    const listing = await promisify(execFile)('ss', ['-tinOH', accepted]).catch(() => undefined)
    if (listing === undefined) return Number.NaN
    for (const line of listing.stdout.split('\n')) {
      const ends = line.split(/\s+/).slice(3, 5).join()
      const counts = [...line.matchAll(/bytes_(?:acked|received):(\d+)/g)]
      const bytes = counts.reduce((sum, [, count]) => sum + Number(count), 0)
      this.#connections.set(ends, Math.max(bytes, this.#connections.get(ends) ?? 0))
    }
    return [...this.#connections.values()].reduce((sum, bytes) => sum + bytes, 0)
  }
}
