/** A node's network with cuts. The real connections stay open, so a healed cut needs no redial; the node is told that the peer went down and came up. */
import { limits } from '../limits.js'
import type { Channel, Hello, NamedPeer, Network, NetworkSink, SendResult } from '../ports/network.js'
import type { PausableScheduler } from './pausable-scheduler.js'

export class FaultyNetwork implements Network {
  readonly #real: Network
  readonly #scheduler: PausableScheduler
  /** The peers with a real connection. */
  readonly #connected = new Map<string, Hello>()
  readonly #cut = new Set<string>()
  #sink: NetworkSink | undefined
  /** Bytes of frames that wait for the end of a pause. */
  #heldBytes = 0

  constructor(real: Network, scheduler: PausableScheduler) {
    this.#real = real
    this.#scheduler = scheduler
  }

  cut(peerId: string): void {
    if (this.#cut.has(peerId)) return
    this.#cut.add(peerId)
    if (this.#connected.has(peerId)) this.#tell((sink) => sink.peerDown(peerId, 'cut by a test'))
  }

  heal(): void {
    for (const peerId of this.#cut) {
      this.#cut.delete(peerId)
      const hello = this.#connected.get(peerId)
      if (hello !== undefined) this.#tell((sink) => sink.peerUp(peerId, hello))
    }
  }

  start(hello: () => Hello, nodeSink: NetworkSink, done: (error?: string) => void): void {
    this.#sink = nodeSink
    const filter: Required<NetworkSink> = {
      peerUp: (peerId, peerHello) => {
        this.#connected.set(peerId, peerHello)
        this.#tellUnlessCut(peerId, (sink) => sink.peerUp(peerId, peerHello))
      },
      peerDown: (peerId, reason) => {
        this.#connected.delete(peerId)
        this.#tellUnlessCut(peerId, (sink) => sink.peerDown(peerId, reason))
      },
      frame: (peerId, channel, bytes) => this.#receive(peerId, channel, bytes),
      drained: (peerId) => this.#tellUnlessCut(peerId, (sink) => sink.drained?.(peerId)),
      dialReached: (address, peerId) =>
        this.#tellUnlessCut(peerId, (sink) => sink.dialReached?.(address, peerId)),
      dialFailed: (...args) => this.#tell((sink) => sink.dialFailed(...args)),
      peerDialFailed: (...args) => this.#tell((sink) => sink.peerDialFailed?.(...args)),
      refused: (...args) => this.#tell((sink) => sink.refused?.(...args)),
      sought: (...args) => this.#tell((sink) => sink.sought?.(...args)),
    }
    this.#real.start(hello, filter, done)
  }

  setPeers(peers: readonly NamedPeer[]): void {
    this.#real.setPeers(peers)
  }

  dial(address: string): void {
    this.#real.dial(address)
  }

  undial(address: string): void {
    this.#real.undial(address)
  }

  drop(peerId: string, reason: string): void {
    this.#real.drop(peerId, reason)
  }

  send(peerId: string, channel: Channel, parts: readonly Uint8Array[], inOrder?: boolean): SendResult {
    return this.#cut.has(peerId) ? 'down' : this.#real.send(peerId, channel, parts, inOrder)
  }

  isUp(peerId: string): boolean {
    return !this.#cut.has(peerId) && this.#real.isUp(peerId)
  }

  isCongested(peerId: string): boolean {
    return !this.#cut.has(peerId) && this.#real.isCongested(peerId)
  }

  stop(done: () => void): void {
    this.#sink = undefined
    this.#real.stop(done)
  }

  #receive(peerId: string, channel: Channel, bytes: Uint8Array): void {
    if (this.#cut.has(peerId)) return
    // A connection to a frozen process ends too, once its send window stays full.
    if (this.#heldBytes > limits.peerDataWindowBytes) return this.#real.drop(peerId, 'paused by a test')
    this.#heldBytes += bytes.length
    this.#tell((sink) => {
      this.#heldBytes -= bytes.length
      sink.frame(peerId, channel, bytes)
    })
  }

  #tellUnlessCut(peerId: string, event: (sink: NetworkSink) => void): void {
    if (!this.#cut.has(peerId)) this.#tell(event)
  }

  #tell(event: (sink: NetworkSink) => void): void {
    this.#scheduler.run(() => {
      if (this.#sink !== undefined) event(this.#sink)
    })
  }
}
