/**
 * An embedded node that can be paused, cut off and restarted. The node itself is unchanged: the faults are in what surrounds it.
 *
 *     clients ── ClientRelay ── node ── FaultyNetwork ── other nodes
 *                                │
 *                        PausableScheduler
 */

import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { RotundaError } from '../common/errors.js'
import { limits } from '../common/limits.js'
import type { NodeSettings } from '../embedded/settings.js'
import { type StartedNode, startNode } from '../embedded/start-node.js'
import { eventLoopScheduler } from '../io/clock.js'
import type { TokenChange } from '../node/1-base/api/administration.js'
import type { NodePorts } from '../node/1-base/options.js'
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
import type { TokenRecord } from '../protocol/tokens/tokens.js'
import type { LostAnswers } from './lost-answers.js'

/** Replicas compare their trees this often, so that `heal()` is quick. */
const EXCHANGE_EVERY_MS = 200
const HOST = '127.0.0.1'

/** The memory engine, which outlasts a restart as a disk would. */
type Storage = Pick<NodePorts, 'engine' | 'sideFile' | 'space'>

export class FaultyNode {
  readonly name: string
  readonly #wallMs: () => number
  readonly #lostAnswers: LostAnswers
  readonly #relay = new ClientRelay()
  readonly #scheduler = new PausableScheduler()
  /** The ids of the nodes that it is cut off from, also after a restart. */
  readonly #cut = new Set<string>()
  #settings!: NodeSettings
  #storage: Storage | undefined
  #network!: FaultyNetwork
  #node!: RotundaNode
  #started: StartedNode | undefined
  #id = ''
  #isStopped = false
  /** Its last start or stop. Each waits for the one before. */
  #change: Promise<unknown> = Promise.resolve()

  constructor(name: string, wallMs: () => number, lostAnswers: LostAnswers) {
    this.name = name
    this.#wallMs = wallMs
    this.#lostAnswers = lostAnswers
  }

  /** Resolves with its address for other nodes. */
  async start(settings: Omit<NodeSettings, 'name'>): Promise<string> {
    const advertise = await this.#relay.listen()
    const addresses = { advertise, listen: `${HOST}:0`, peerListen: `${HOST}:0` }
    this.#settings = { ...settings, ...addresses, name: this.name, engine: 'memory', peerLinks: 'clear' }
    const { peerAddress } = await this.#run()
    this.#id = this.#node.nodeId
    this.#settings = { ...this.#settings, peerListen: peerAddress }
    return peerAddress
  }

  /** Starts a stopped node again, with its data and its addresses. */
  startAgain(): Promise<void> {
    return this.#inTurn(async () => {
      if (!this.#isStopped) return
      await this.#run()
      this.#isStopped = false
      await this.#relay.listen()
    })
  }

  async #run(): Promise<StartedNode> {
    this.#started = await startNode(this.#settings, {
      makeNode: (ports, options, config) => {
        const { engine, sideFile, space } = this.#storage ?? ports
        this.#storage = { engine, sideFile, space }
        this.#relay.targetPort = config.listen.port
        this.#network = new FaultyNetwork(ports.network, this.#scheduler, this.#cut)
        this.#node = new RotundaNode(
          {
            ...ports,
            ...this.#storage,
            clock: { ...ports.clock, wallMs: this.#wallMs },
            scheduler: this.#scheduler,
            network: this.#network,
          },
          { ...options, exchangeEveryMs: EXCHANGE_EVERY_MS, sharesClock: true },
        )
        this.#lostAnswers.applyTo(this.#node, () => this.#relay.breakConnections())
        return this.#node
      },
    })
    return this.#started
  }

  #inTurn(change: () => Promise<void>): Promise<void> {
    const changed = this.#change.then(change)
    this.#change = changed.catch(() => {})
    return changed
  }

  get url(): string {
    return this.#started!.url
  }

  get isStopped(): boolean {
    return this.#isStopped
  }

  /** False if a fault or a stop is between the two. */
  reaches(other: FaultyNode): boolean {
    const run = [this, other].every((node) => !node.#isStopped && !node.#scheduler.isPaused)
    return run && !this.#cut.has(other.#id)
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

  /** True while it refuses writes after a pause. */
  get readsBacklog(): boolean {
    return this.#node.pauseMark?.hasWaited === true
  }

  /** Undefined unless it knows this token as valid. */
  tokenWith(hash: string): TokenRecord | undefined {
    return this.#node.tokenBook.live.find((record) => record.hash === hash)
  }

  changeToken(change: Pick<TokenChange, 'kind' | 'record'>): Promise<void> {
    const deadlineMs = this.#node.clock.monotonicMs() + limits.defaultTimeoutMs
    return new Promise((resolve, reject) =>
      this.#node.changeToken({ ...change, deadlineMs }, (outcome) =>
        outcome.status === 'ok' ? resolve() : reject(new RotundaError(outcome.code, outcome.message)),
      ),
    )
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
    this.#network.cut(other.#id)
  }

  endFaults(): void {
    this.#scheduler.resume()
    this.#network.heal()
    this.#relay.resume()
  }

  stop(): Promise<void> {
    return this.#inTurn(async () => {
      this.#isStopped = true
      await this.#relay.close()
      this.#scheduler.resume()
      await this.#started?.stop()
    })
  }
}

/** A scheduler that holds back a node's work while the node is paused, and runs it in order afterwards. */
class PausableScheduler implements Scheduler {
  /** Undefined while the node runs. A paused node sets no new timers, and FaultyNetwork bounds the frames. */
  #held: (() => void)[] | undefined

  get isPaused(): boolean {
    return this.#held !== undefined
  }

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
  readonly #cut: Set<string>
  #sink: NetworkSink | undefined
  /** Bytes of frames that wait for the end of a pause. */
  #heldBytes = 0

  constructor(real: Network, scheduler: PausableScheduler, cut: Set<string>) {
    this.#cut = cut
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

const SOCKETS = { noDelay: true, allowHalfOpen: true }

/** A TCP relay in front of a node's client port. While it is paused it accepts connections and moves no byte, like the kernel of a frozen process. */
class ClientRelay {
  /** The port at which the node itself listens. */
  targetPort = 0
  readonly #server = createServer(SOCKETS, (client) => this.#accept(client))
  /** Each open socket, and the one to which its bytes go. */
  readonly #pipes = new Map<Socket, Socket>()
  #isPaused = false
  #port = 0

  /** Resolves with the address for clients, as host:port. After `close` it takes the same one again. */
  async listen(): Promise<string> {
    await once(this.#server.listen(this.#port, HOST), 'listening')
    this.#port = (this.#server.address() as AddressInfo).port
    return `${HOST}:${this.#port}`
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

  /** False if there was none. */
  breakConnections(): boolean {
    const open = [...this.#pipes.keys()].filter(({ destroyed }) => !destroyed)
    for (const socket of open) socket.destroy()
    return open.length > 0
  }

  close(): Promise<void> {
    this.breakConnections()
    this.#isPaused = false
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
