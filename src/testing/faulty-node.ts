/**
 * An embedded node that can be paused and cut off. The node itself is unchanged: the faults are in what surrounds it.
 *
 *     clients ── ClientRelay ── node ── FaultyNetwork ── other nodes
 *                                │
 *                        PausableScheduler
 */

import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { limits } from '../common/limits.js'
import type { NodeSettings } from '../embedded/settings.js'
import { type StartedNode, startNode } from '../embedded/start-node.js'
import { eventLoopScheduler } from '../io/clock.js'
import { RotundaNode } from '../node/7-assembly/node.js'
import type {
  Channel,
  Hello,
  HelloSource,
  NamedPeer,
  Network,
  NetworkSink,
  SendResult,
} from '../ports/network.js'
import type { Scheduler } from '../ports/scheduler.js'

/** Replicas compare their trees this often, so that `heal()` is quick. */
const EXCHANGE_EVERY_MS = 200

export class FaultyNode {
  readonly name: string
  readonly #relay = new ClientRelay()
  readonly #scheduler = new PausableScheduler()
  #network!: FaultyNetwork
  #node!: RotundaNode
  #started: StartedNode | undefined
  #stopped: Promise<void> | undefined

  constructor(name: string) {
    this.name = name
  }

  async start(settings: Omit<NodeSettings, 'name'>, wallMs: () => number): Promise<StartedNode> {
    const addresses = {
      advertise: await this.#relay.listen(),
      listen: '127.0.0.1:0',
      peerListen: '127.0.0.1:0',
    }
    this.#started = await startNode(
      { ...settings, ...addresses, name: this.name, engine: 'memory', peerLinks: 'clear' },
      {
        makeNode: (ports, options, config) => {
          this.#relay.targetPort = config.listen.port
          this.#network = new FaultyNetwork(ports.network, this.#scheduler)
          this.#node = new RotundaNode(
            {
              ...ports,
              clock: { ...ports.clock, wallMs },
              scheduler: this.#scheduler,
              network: this.#network,
            },
            { ...options, exchangeEveryMs: EXCHANGE_EVERY_MS, sharesClock: true },
          )
          return this.#node
        },
      },
    )
    return this.#started
  }

  get url(): string {
    return this.#started!.url
  }

  get isStopped(): boolean {
    return this.#stopped !== undefined
  }

  /** True if the node is ready and knows of no partition that moves. */
  get isStable(): boolean {
    const { members, transfers } = this.#node.cluster()
    return (
      this.#node.health().ready &&
      transfers === 0 &&
      members.every(({ status, incomplete }) => status === 'member' && !incomplete)
    )
  }

  sees(other: FaultyNode): boolean {
    return this.#node.cluster().members.some(({ name, liveness }) => name === other.name && liveness === 'up')
  }

  /** The names of each partition's owners. */
  owners(): string[][] {
    const { members, owners } = this.#node.ring()
    return owners.map((indices) => indices.map((index) => members[index]!.name))
  }

  treeRoots(): string[] {
    return this.#node.treeRoots()
  }

  forgetSickness(): void {
    this.#node.forgetSickness()
  }

  pause(): void {
    if (this.isStopped) return
    this.#relay.pause()
    this.#scheduler.pause()
  }

  cutFrom(other: FaultyNode): void {
    if (!this.isStopped) this.#network.cut(other.#node.nodeId)
  }

  endFaults(): void {
    if (this.isStopped) return
    this.#scheduler.resume()
    this.#network.heal()
    this.#relay.resume()
  }

  stop(): Promise<void> {
    this.#stopped ??= this.#relay.close().then(() => {
      this.#scheduler.resume()
      return this.#started?.stop()
    })
    return this.#stopped
  }
}

/** A scheduler that holds back a node's work while the node is paused, and runs it in order afterwards. */
class PausableScheduler implements Scheduler {
  /** Undefined while the node runs. A paused node sets no new timers, and FaultyNetwork bounds the frames. */
  #held: (() => void)[] | undefined

  afterTurn(work: () => void): void {
    eventLoopScheduler.afterTurn(() => this.run(work))
  }

  after(delayMs: number, work: () => void): () => void {
    let isCancelled = false
    const cancel = eventLoopScheduler.after(delayMs, () => this.run(() => isCancelled || work()))
    return () => {
      isCancelled = true
      cancel()
    }
  }

  /** Runs `work` now, or when the pause ends. */
  run(work: () => void): void {
    if (this.#held === undefined) work()
    else this.#held.push(work)
  }

  pause(): void {
    this.#held ??= []
  }

  resume(): void {
    const held = this.#held ?? []
    this.#held = undefined
    for (const work of held) work()
  }
}

/** A node's network with cuts. The real connections stay open, so a healed cut needs no redial; the node is told that the peer went down and came up. */
class FaultyNetwork implements Network {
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
    if (this.#connected.has(peerId)) this.#emit((sink) => sink.peerDown(peerId, 'cut by a test'))
  }

  heal(): void {
    for (const peerId of this.#cut) {
      this.#cut.delete(peerId)
      const hello = this.#connected.get(peerId)
      if (hello !== undefined) this.#emit((sink) => sink.peerUp(peerId, hello))
    }
  }

  start(hello: HelloSource, nodeSink: NetworkSink, done: (error?: string) => void): void {
    this.#sink = nodeSink
    const filter: Required<NetworkSink> = {
      admits: (...args) => this.#sink?.admits?.(...args) ?? true,
      peerUp: (peerId, peerHello) => {
        this.#connected.set(peerId, peerHello)
        this.#emitUnlessCut(peerId, (sink) => sink.peerUp(peerId, peerHello))
      },
      peerDown: (peerId, reason) => {
        this.#connected.delete(peerId)
        this.#emitUnlessCut(peerId, (sink) => sink.peerDown(peerId, reason))
      },
      frame: (peerId, channel, bytes) => this.#receive(peerId, channel, bytes),
      drained: (peerId) => this.#emitUnlessCut(peerId, (sink) => sink.drained?.(peerId)),
      dialReached: (address, peerId) =>
        this.#emitUnlessCut(peerId, (sink) => sink.dialReached?.(address, peerId)),
      dialFailed: (...args) => this.#emit((sink) => sink.dialFailed(...args)),
      peerDialFailed: (...args) => this.#emit((sink) => sink.peerDialFailed?.(...args)),
      refused: (...args) => this.#emit((sink) => sink.refused?.(...args)),
      stranger: (...args) => this.#emit((sink) => sink.stranger?.(...args)),
      sought: (...args) => this.#emit((sink) => sink.sought?.(...args)),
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

  probe(peer: NamedPeer): void {
    this.#real.probe(peer)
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
    this.#emit((sink) => {
      this.#heldBytes -= bytes.length
      sink.frame(peerId, channel, bytes)
    })
  }

  #emitUnlessCut(peerId: string, event: (sink: NetworkSink) => void): void {
    if (!this.#cut.has(peerId)) this.#emit(event)
  }

  #emit(event: (sink: NetworkSink) => void): void {
    this.#scheduler.run(() => {
      if (this.#sink !== undefined) event(this.#sink)
    })
  }
}

const HOST = '127.0.0.1'
const SOCKETS = { noDelay: true, allowHalfOpen: true }

/** A TCP relay in front of a node's client port. While it is paused it accepts connections and moves no byte, like the kernel of a frozen process. */
class ClientRelay {
  /** The port at which the node itself listens. */
  targetPort = 0
  readonly #server = createServer(SOCKETS, (client) => this.#accept(client))
  /** Each open socket, and the one to which its bytes go. */
  readonly #pipes = new Map<Socket, Socket>()
  #isPaused = false

  /** Resolves with the address for clients, as host:port. */
  async listen(): Promise<string> {
    await once(this.#server.listen(0, HOST), 'listening')
    return `${HOST}:${(this.#server.address() as AddressInfo).port}`
  }

  pause(): void {
    this.#isPaused = true
    for (const from of this.#pipes.keys()) from.unpipe()
  }

  resume(): void {
    if (!this.#isPaused) return
    this.#isPaused = false
    for (const [from, to] of this.#pipes) from.pipe(to)
  }

  close(): Promise<void> {
    for (const socket of this.#pipes.keys()) socket.destroy()
    return new Promise((resolve) => this.#server.close(() => resolve()))
  }

  #accept(client: Socket): void {
    const node = connect({ host: HOST, port: this.targetPort, ...SOCKETS })
    this.#forward(client, node)
    this.#forward(node, client)
  }

  #forward(from: Socket, to: Socket): void {
    this.#pipes.set(from, to)
    from.on('error', () => to.destroy())
    from.on('close', () => {
      this.#pipes.delete(from)
      to.destroySoon()
    })
    if (!this.#isPaused) from.pipe(to)
  }
}
