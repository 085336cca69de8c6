/**
 * The network between all hosts: which links are cut, which connections exist, and which end notices a break.
 *
 * A killed process closes its sockets, so its peers notice soon. A host without power sends nothing: its peers' ends
 * stay open and lose data until they time out, or the host returns and resets them.
 */
import { Connection, type End } from './connection.js'
import { Link, type LinkProfile } from './link.js'
import type { SimNetwork } from './network.js'
import type { Flaw } from './pipe.js'
import type { Prng } from './prng.js'
import type { SimProcess } from './process.js'
import type { Timeline } from './timeline.js'

export interface FabricSizes {
  readonly linkProfile: LinkProfile
  /** A connection over a cut way, or to a silent host, breaks after about this long. */
  readonly patienceMs: number
  /** The share of closes after which the frames under way still arrive. In the others a reset discards them. Default: 0. */
  readonly lingerChance?: number
  readonly dataWindowBytes: number
  /** A data connection is congested at this many unread bytes. */
  readonly congestedBytes: number
  readonly controlWindowBytes: number
}

export class Fabric {
  readonly timeline: Timeline
  readonly prng: Prng
  readonly sizes: FabricSizes
  #calmProfile: LinkProfile | undefined
  readonly #links = new Map<string, Link>()
  readonly #listeners = new Map<string, SimNetwork>()
  readonly #connections = new Set<Connection>()
  readonly #dark = new Set<string>()
  /** Counts only those that were detected. */
  damagedFrames = 0
  /** Sees every frame that a node sends. `from`, `to`: node ids. */
  onSent: (frame: Buffer, sender: SimProcess, from: string, to: string) => void = () => {}
  /** Sees it again if the network delivers it twice. */
  onRepeated: (frame: Uint8Array, sender: SimProcess, from: string, to: string) => void = () => {}
  /** If set, it gets every frame, and sends it or parts of it (message-filter.ts). */
  intercept:
    | ((frame: Uint8Array, from: string, to: string, send: (frame: Uint8Array) => void) => void)
    | undefined

  constructor(timeline: Timeline, prng: Prng, sizes: FabricSizes) {
    this.timeline = timeline
    this.prng = prng
    this.sizes = sizes
  }

  link(from: string, to: string): Link {
    const name = `${from}>${to}`
    let link = this.#links.get(name)
    if (link === undefined) {
      link = new Link(this.prng.split(name), this.#calmProfile ?? this.sizes.linkProfile)
      this.#links.set(name, link)
    }
    return link
  }

  listener(address: string): SimNetwork | undefined {
    return this.#listeners.get(address)
  }

  /** False when another process listens there. */
  listen(network: SimNetwork): boolean {
    if (this.#listeners.has(network.address)) return false
    this.#listeners.set(network.address, network)
    this.#dark.delete(network.address)
    for (const connection of this.#touching(network.address))
      this.#break(connection, 'the host knows no such connection')
    return true
  }

  /** A host without power does not even refuse. */
  isDark(address: string): boolean {
    return this.#dark.has(address)
  }

  register(dialler: End, acceptor: End): Connection {
    const there = this.link(dialler.network.address, acceptor.network.address)
    const back = this.link(acceptor.network.address, dialler.network.address)
    const connection = new Connection(this.timeline, dialler, acceptor, { there, back })
    this.#connections.add(connection)
    return connection
  }

  setCut(from: string, to: string, cut: boolean): void {
    const link = this.link(from, to)
    if (link.cut === cut) return
    link.cut = cut
    if (cut) this.#losePatience(link, from, to)
    else for (const connection of this.#between(from, to)) connection.resume()
  }

  get isWhole(): boolean {
    for (const link of this.#links.values()) if (link.cut) return false
    return true
  }

  /** Puts the hosts of different zones this far apart, one way. */
  setSites(zones: ReadonlyMap<string, string>, farMs: number): void {
    for (const [from, zone] of zones)
      for (const [to, other] of zones) if (zone !== other) this.link(from, to).farMs = farMs
  }

  setClog(from: string, to: string, clogMs: number): void {
    this.link(from, to).clogMs = clogMs
  }

  setDamage(from: string, to: string, chance: number): void {
    this.link(from, to).damageChance = chance
  }

  healAll(): void {
    for (const [name, link] of this.#links) {
      const [from, to] = name.split('>') as [string, string]
      link.clogMs = 0
      link.damageChance = 0
      this.setCut(from, to, false)
    }
  }

  /** Frames are no longer retransmitted, repeated or reordered from now on, also on links that are first used later. */
  calm(): void {
    const { minMs, meanMs } = this.sizes.linkProfile
    this.#calmProfile = { minMs, meanMs, dropChance: 0, repeatChance: 0, overtakeChance: 0 }
    for (const link of this.#links.values()) link.linkProfile = this.#calmProfile
  }

  /** These two very processes have a sound connection, or one of them is just being told of it. */
  isConnected(left: SimNetwork, right: SimNetwork): boolean {
    return this.#between(left.address, right.address).some(
      (connection) =>
        !connection.isBroken &&
        connection.otherEnd(connection.endOf(left)).network === right &&
        connection.endOf(left).network === left,
    )
  }

  /** Breaks every connection between two hosts; both find out. */
  reset(left: string, right: string, reason: string): void {
    for (const connection of this.#between(left, right)) this.#break(connection, reason)
  }

  /** A frame did not arrive as it was sent: the connection is over. */
  spoiled(connection: Connection, flaw: Flaw): void {
    if (flaw === 'silent') return this.#break(connection, 'silent: nothing arrives')
    this.damagedFrames += 1
    this.#break(connection, 'a piece failed its checksum')
  }

  /** One end closes; the other hears of it after a while. */
  closeFrom(connection: Connection, end: End, reason: string): void {
    const { lingerChance = 0 } = this.sizes
    const tell = () => {
      this.#forget(connection)
      this.#tell(connection, connection.otherEnd(end), reason)
    }
    end.up = false
    if (connection.isBroken || lingerChance === 0 || !this.prng.chance(lingerChance)) return tell()
    this.#unlist(connection)
    connection.closeFrom(end, tell)
  }

  /** The process behind a network died. After a power cut its peers are not told. */
  processGone(network: SimNetwork, dark: boolean): void {
    if (this.#listeners.get(network.address) === network) this.#listeners.delete(network.address)
    if (dark) this.#dark.add(network.address)
    for (const connection of this.#touching(network.address)) {
      // Connections of an earlier process on that host are closed elsewhere.
      if (connection.dialler.network !== network && connection.acceptor.network !== network) continue
      if (dark) this.#orphan(connection, network)
      else this.closeFrom(connection, connection.endOf(network), 'closed by the peer')
    }
  }

  #orphan(connection: Connection, gone: SimNetwork): void {
    connection.breakOff()
    connection.endOf(gone).up = false
    const patienceMs = this.sizes.patienceMs * this.prng.between(0.5, 1.5)
    this.timeline.after(patienceMs, 'patience', () => this.#break(connection, 'no answer'))
  }

  #losePatience(link: Link, from: string, to: string): void {
    const patienceMs = this.sizes.patienceMs * this.prng.between(0.5, 1.5)
    const doomed = this.#between(from, to)
    this.timeline.after(patienceMs, 'patience', () => {
      if (!link.cut) return
      for (const connection of doomed) this.#break(connection, 'no answer')
    })
  }

  #break(connection: Connection, reason: string): void {
    if (!this.#connections.has(connection)) return
    this.#forget(connection)
    this.#tell(connection, connection.dialler, reason)
    this.#tell(connection, connection.acceptor, reason)
  }

  #forget(connection: Connection): void {
    this.#unlist(connection)
    connection.breakOff()
  }

  #unlist(connection: Connection): void {
    this.#connections.delete(connection)
  }

  #tell(connection: Connection, end: End, reason: string): void {
    const delayMs = this.prng.exponential(2)
    const label = `${end.network.address} reset`
    this.timeline.after(delayMs, label, () => {
      end.network.process.enter(label, () => end.network.lose(connection, reason))
    })
  }

  #between(left: string, right: string): Connection[] {
    return this.#touching(left).filter(
      ({ dialler, acceptor }) => dialler.network.address === right || acceptor.network.address === right,
    )
  }

  #touching(address: string): Connection[] {
    return [...this.#connections].filter(
      ({ dialler, acceptor }) => dialler.network.address === address || acceptor.network.address === address,
    )
  }
}
