/**
 * A connection between two processes: two ends, each of which learns of the other's going in its own time, or (half-open)
 * not at all. A pipe for each channel and direction.
 */
import type { Channel, Hello } from '../../../src/ports/network.js'
import type { Link } from './link.js'
import type { SimNetwork } from './network.js'
import { Pipe, type Receive } from './pipe.js'
import type { Timeline } from './timeline.js'

const CHANNELS: readonly Channel[] = ['control', 'data']

export interface End {
  readonly network: SimNetwork
  /** Who the other side is. */
  readonly peerId: string
  readonly peerHello: Hello
  /** Told its node `peerUp` and not yet `peerDown`. */
  up: boolean
}

export interface Route {
  readonly there: Link
  readonly back: Link
}

export class Connection {
  readonly dialler: End
  readonly acceptor: End
  readonly #timeline: Timeline
  readonly #pipes = new Map<string, Pipe>()
  #broken = false
  /** Frames that have reached the dialler before the end of the handshake. As over TCP, they are read after it. */
  #early: (() => void)[] | undefined = []

  constructor(timeline: Timeline, dialler: End, acceptor: End, route: Route) {
    this.#timeline = timeline
    this.dialler = dialler
    this.acceptor = acceptor
    for (const channel of CHANNELS) {
      this.#pipes.set(`d${channel}`, this.#pipe(dialler, acceptor, channel, route.there))
      this.#pipes.set(`a${channel}`, this.#pipe(acceptor, dialler, channel, route.back))
    }
  }

  get isBroken(): boolean {
    return this.#broken
  }

  endOf(network: SimNetwork): End {
    return this.dialler.network === network ? this.dialler : this.acceptor
  }

  otherEnd(end: End): End {
    return end === this.dialler ? this.acceptor : this.dialler
  }

  pipeFrom(end: End, channel: Channel): Pipe {
    return this.#pipes.get(`${end === this.dialler ? 'd' : 'a'}${channel}`) as Pipe
  }

  /** Call when this end has told its node `peerUp`. */
  raised(end: End): void {
    if (end !== this.dialler) return
    const early = this.#early ?? []
    this.#early = undefined
    for (const read of early) read()
  }

  resume(): void {
    for (const pipe of this.#pipes.values()) pipe.resume()
  }

  /** Nothing more gets through, either way. Telling the ends is the fabric's business. */
  breakOff(): void {
    this.#broken = true
    for (const pipe of this.#pipes.values()) pipe.close()
  }

  /** As `breakOff`, but what this end has sent still arrives. `done` is called after that. */
  closeFrom(end: End, done: () => void): void {
    this.#broken = true
    let open = CHANNELS.length
    for (const channel of CHANNELS) {
      this.pipeFrom(this.otherEnd(end), channel).close()
      this.pipeFrom(end, channel).drain(() => --open === 0 && done())
    }
  }

  #pipe(from: End, to: End, channel: Channel, link: Link): Pipe {
    const label = `${from.network.address} > ${to.network.address} ${channel}`
    const receive: Receive = (frame, taken) => {
      const read = (): void => {
        if (to === this.dialler && this.#early !== undefined) return void this.#early.push(read)
        taken()
        if (to.up && to.network.isConnected(this)) to.network.sink.frame(to.peerId, channel, frame)
      }
      to.network.process.enter(label, read)
    }
    return new Pipe(this.#timeline, link, label, receive, (flaw) => to.network.fabric.spoiled(this, flaw))
  }
}
