/** Finds links that keep breaking, or are very slow. Their peers count as up, but calls that need them fail. */
import type { PoorLinkJson } from '../../common/cluster-json.js'
import type { Hello } from '../../ports/network.js'
import type { Peers } from '../peers/peers.js'
import type { Service } from '../service.js'
import type { ClockComparison } from '../time/clock-comparison.js'

/** Connections to one process, none of which has lasted `STEADY_MS`. Two nodes that dial each other may need two. */
const MAX_CONNECTIONS = 3
const STEADY_MS = 15_000

export class PoorLinks implements Service {
  readonly #peers: Pick<Peers, 'ids'>
  readonly #clocks: Pick<ClockComparison, 'isSlow'>
  readonly #recent = new Map<string, { boot: number; connections: number; lastMs: number }>()
  #nowMs = 0

  constructor(peers: Pick<Peers, 'ids'>, clocks: Pick<ClockComparison, 'isSlow'>) {
    this.#clocks = clocks
    this.#peers = peers
  }

  get found(): readonly PoorLinkJson[] {
    return [...new Set([...this.#peers.ids, ...this.#recent.keys()])].flatMap((id): PoorLinkJson[] => {
      if ((this.#recent.get(id)?.connections ?? 0) > MAX_CONNECTIONS) return [{ id, trouble: 'breaks' }]
      return this.#clocks.isSlow(id) ? [{ id, trouble: 'slow' }] : []
    })
  }

  peerUp(peer: string, { boot, clusterId }: Pick<Hello, 'boot' | 'clusterId'>): void {
    if (clusterId === '') return
    const before = this.#recent.get(peer)
    const connections = before?.boot === boot ? before.connections + 1 : 1
    this.#recent.set(peer, { boot, connections, lastMs: this.#nowMs })
  }

  tick(nowMs: number): void {
    this.#nowMs = nowMs
    for (const [peer, { lastMs }] of this.#recent) if (nowMs - lastMs > STEADY_MS) this.#recent.delete(peer)
  }
}
