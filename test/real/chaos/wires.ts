/**
 * The state of the network between nodes, and the proxies that apply it. Each node listens on a private port and
 * advertises its proxy's, so every peer connection passes through a proxy:
 *
 *     n1 ── dials ──► [proxy of n2] ──► n2        directions n1→n2 and n2→n1 of this connection
 *
 * Either node of a pair may dial, so a `Way` is looked up for each direction of each connection. A proxy identifies
 * the dialler by the address in its handshake, and passes earlier bytes freely.
 *
 * A cut direction holds back bytes and closes, as TCP retransmission does. They arrive when it heals, if both ends are
 * still there.
 */

import { PeerProxy } from './peer-proxy.js'
import { ProxiedConnection } from './proxied-connection.js'

export interface Way {
  cut: boolean
  /** Added to every chunk, in order. */
  delayMs: number
  /** The number of coming chunks that get one flipped bit. */
  corrupt: number
}

export class Wires {
  readonly #ways = new Map<string, Way>()
  readonly #proxies: PeerProxy[] = []
  readonly #passages = new Set<ProxiedConnection>()
  /** Bits that were changed so far. */
  corrupted = 0

  /** Opens the proxy of a node. `addresses` tells every node's name by its advertised address. */
  async serve(
    name: string,
    listenPort: number,
    targetPort: number,
    addresses: ReadonlyMap<string, string>,
  ): Promise<void> {
    const proxy = new PeerProxy((dialler) => {
      const passage = new ProxiedConnection(dialler, targetPort, {
        target: name,
        addresses,
        way: (from, to) => this.way(from, to),
        corrupted: () => {
          this.corrupted += 1
        },
        closed: () => this.#passages.delete(passage),
      })
      this.#passages.add(passage)
    })
    this.#proxies.push(proxy)
    await proxy.listen(listenPort)
  }

  way(from: string, to: string): Way {
    const name = `${from}>${to}`
    let way = this.#ways.get(name)
    if (way === undefined) {
      way = { cut: false, delayMs: 0, corrupt: 0 }
      this.#ways.set(name, way)
    }
    return way
  }

  /** Changes one direction, and forwards the bytes that it now allows. */
  set(from: string, to: string, change: Partial<Way>): void {
    Object.assign(this.way(from, to), change)
    for (const passage of this.#passages) passage.flow()
  }

  /** Connections of a pair are reset on both sides. */
  reset(one: string, other: string): number {
    return this.#each(one, other, (passage) => passage.reset())
  }

  /** Connections of a pair carry nothing any more, and neither side is told. */
  silence(one: string, other: string): number {
    return this.#each(one, other, (passage) => passage.silence())
  }

  heal(): void {
    for (const way of this.#ways.values()) Object.assign(way, { cut: false, delayMs: 0, corrupt: 0 })
    for (const passage of this.#passages) passage.flow()
  }

  close(): void {
    for (const proxy of this.#proxies) proxy.close()
    for (const passage of [...this.#passages]) passage.reset()
  }

  #each(one: string, other: string, act: (passage: ProxiedConnection) => void): number {
    const pair = [...this.#passages].filter((passage) => passage.joins(one, other))
    for (const passage of pair) act(passage)
    return pair.length
  }
}
