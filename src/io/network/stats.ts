import type { Channel } from '../../ports/network.js'

/** A snapshot for tests. Counters only grow; the first three are gauges. */
export interface NetworkStats {
  /** Peers with both channels up. */
  readonly peersUp: number
  /** Connections that have not proven themselves yet. */
  readonly unproven: number
  /** Bytes that wait to be written, over all peers. */
  readonly waitingBytes: Readonly<Record<Channel, number>>
  /** Handshakes that this node refused or gave up as acceptor, by reason. */
  readonly refused: Readonly<Record<string, number>>
  /** Proven connections that were closed, by reason: stalled, silent, malformed, replaced, dropped … */
  readonly closed: Readonly<Record<string, number>>
}

/** Reasons are fixed names of this code, so their number is bounded. */
export function count(counter: Map<string, number>, reason: string): void {
  counter.set(reason, (counter.get(reason) ?? 0) + 1)
}
