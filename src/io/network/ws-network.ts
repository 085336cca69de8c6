/**
 * The network port over WebSockets:
 *
 *     WsNetwork ── PeerServer ── InboundHandshake ─┐
 *        │                                         ├── Link ── 2 × Connection ── PeerSocket
 *        └──────── Dialler ───── DialAttempt ──────┘
 *
 * `PeerServer` accepts connections, and `Dialler` dials and redials. `InboundHandshake` and `DialAttempt` authenticate
 * the two sides. `Links` decides which link of two nodes stays, and `Connection` moves frames. This file joins them
 * and calls the sink. docs/internals/protocol.md describes the protocol.
 */

import type { Socket } from 'node:net'
import { limits } from '../../common/limits.js'
import { clearInterval, setInterval } from '../../common/real-timers.js'
import type { Clock } from '../../ports/clock.js'
import type { Log } from '../../ports/log.js'
import type { LogEvent } from '../../ports/log-events.js'
import type {
  AddressFault,
  Channel,
  Hello,
  HelloSource,
  NamedPeer,
  Network,
  NetworkSink,
  SendResult,
} from '../../ports/network.js'
import { addressFault } from './address-check.js'
import { PieceSlabs } from './connection.js'
import { DialAttempt, Dialler, type DiallerListener, type LinkDeps, type Outcome } from './dialler.js'
import { Keyring } from './handshake.js'
import { type Link, type LinkListener, Links } from './link.js'
import { DEFAULT_TIMING, type NetworkTiming, type WsNetworkOptions, windowsOf } from './options.js'
import { InboundHandshake, PeerServer, type Refusal, type UnprovenConnection } from './peer-server.js'
import { connectPeer, type Ending, type PeerSocket } from './peer-socket.js'
import { count, type NetworkStats } from './stats.js'

const RENEWAL = Buffer.from('renewal')

export class WsNetwork implements Network {
  readonly #options: WsNetworkOptions
  readonly #timing: NetworkTiming
  readonly #windows: Readonly<Record<Channel, number>>
  readonly #links = new Links()
  readonly #counters = { refused: new Map<string, number>(), closed: new Map<string, number>() }
  readonly #server: PeerServer
  readonly #deps: LinkDeps
  readonly #warnings: ThrottledLog
  /** One for each peer of `setPeers`, and one for each address of `dial`. */
  readonly #named = new Map<string, Dialler>()
  readonly #seeds = new Map<string, Dialler>()
  /** By node id. */
  readonly #probes = new Map<string, DialAttempt>()
  readonly #slabs = new PieceSlabs()
  readonly #sockets = new Set<PeerSocket>()
  /** When each link that is up came up. */
  readonly #upSinceMs = new Map<Link, number>()
  #keyring: Keyring
  #isRotating = false
  #hello: HelloSource = () => {
    throw new Error('the network was not started')
  }
  #sink: NetworkSink | undefined
  #ticker: NodeJS.Timeout | undefined
  #secretsCheckedMs = Number.NEGATIVE_INFINITY

  /** Throws RangeError for an unusable secret or window. */
  constructor(options: WsNetworkOptions) {
    this.#options = options
    this.#timing = { ...DEFAULT_TIMING, ...options.timing }
    this.#windows = windowsOf(options)
    this.#keyring = new Keyring(options.secrets)
    this.#warnings = new ThrottledLog(options.clock, options.log)
    const { handshakeMs, closeMs } = this.#timing
    this.#server = new PeerServer(
      { host: options.host, port: options.port, handshakeMs, closeMs, socketHandoff: options.socketHandoff },
      {
        connected: (socket, unproven) => this.#connected(socket, unproven),
        rejected: (reason, remote) => this.#refused(reason, reason, remote),
      },
    )
    this.#deps = this.#linkDeps()
  }

  /** host:port where it listens; '' while it does not. */
  get address(): string {
    return this.#server.address
  }

  start(hello: HelloSource, sink: NetworkSink, done: (error?: string) => void): void {
    this.#hello = hello
    this.#server.listen((error) => {
      if (error !== undefined) return done(error)
      this.#sink = sink
      this.#ticker = setInterval(() => this.#tick(), this.#timing.tickMs).unref()
      done()
    })
  }

  /** A connection that reached another process of this member. */
  take(socket: Socket): void {
    this.#server.take(socket)
  }

  setPeers(peers: readonly NamedPeer[]): void {
    const selfId = this.#hello().nodeId
    const wanted = new Map(peers.map((peer) => [peer.id, peer]))
    wanted.delete(selfId)
    for (const [id, dialler] of this.#named) {
      if (wanted.get(id)?.address === dialler.address) continue
      this.#named.delete(id)
      dialler.stop()
      if (!wanted.has(id)) this.#links.get(id)?.end('not-named', 'not a peer any more')
    }
    for (const [id, peer] of wanted) {
      if (this.#named.has(id)) continue
      const dialler = this.#dialler(peer.address, peer)
      this.#named.set(id, dialler)
      dialler.dialNow()
    }
  }

  dial(address: string): void {
    this.#seeds.getOrInsertComputed(address, () => this.#dialler(address)).dialNow()
  }

  undial(address: string): void {
    this.#seeds.get(address)?.stop()
    this.#seeds.delete(address)
  }

  probe(peer: NamedPeer): void {
    const { id, address } = peer
    if (this.#sink === undefined || this.#probes.has(id)) return
    const attempt = new DialAttempt(this.#deps, address, peer, (outcome) => {
      this.#probes.delete(id)
      if (outcome.kind === 'failed') this.#tellStranger(outcome.reason, outcome.hello)
    })
    this.#probes.set(id, attempt)
    attempt.start()
  }

  checkAddress(peer: NamedPeer, members: readonly string[], done: (fault?: AddressFault) => void): void {
    const sink = this.#sink
    if (sink === undefined) return
    void addressFault(this.#deps, peer, members).then((fault) => {
      if (this.#sink === sink) done(fault)
    })
  }

  drop(peerId: string, reason: string): void {
    this.#links.get(peerId)?.end('dropped', `dropped: ${reason}`)
  }

  send(peerId: string, channel: Channel, parts: readonly Uint8Array[], inOrder = false): SendResult {
    const link = this.#links.get(peerId)
    return link === undefined ? 'down' : link.send(channel, parts, inOrder)
  }

  isUp(peerId: string): boolean {
    return this.#links.get(peerId)?.state === 'up'
  }

  inTheClear(): readonly string[] {
    if (this.#options.links === 'clear') return []
    return [...this.#links.all()]
      .filter(({ state, isEncrypted }) => state === 'up' && !isEncrypted)
      .map(({ peerId }) => peerId)
  }

  withOtherSecret(): readonly string[] {
    return [...this.#named].filter(([, dialler]) => dialler.hasOtherSecret).map(([id]) => id)
  }

  withStranger(): readonly string[] {
    return [...this.#named].filter(([, dialler]) => dialler.findsStranger).map(([id]) => id)
  }

  isCongested(peerId: string): boolean {
    return this.#links.get(peerId)?.isCongested === true
  }

  /**
   * Takes a new keyring. Throws RangeError as the constructor.
   *
   * A connection must not outlive the secret that has admitted it, and members should not lose theirs. So while a node
   * has several secrets, it proves the one that signs in a ping on each connection. When a secret is dropped, only the
   * connections with a proof of another stay.
   */
  setSecrets(secrets: readonly Uint8Array[]): void {
    const before = this.#keyring
    this.#keyring = new Keyring(secrets)
    this.#isRotating = secrets.length > 1
    if (this.#keyring.covers(before)) return this.#renewProofs()
    for (const socket of this.#sockets) {
      const { renewedProof, side, canRenewProof } = socket
      const theirs = side === 'dialler' ? 'acceptor' : 'dialler'
      const keyring = canRenewProof ? this.#keyring.boundTo(socket.binding) : undefined
      if (!(renewedProof && keyring?.verifies(theirs, [RENEWAL], renewedProof)))
        socket.destroy('dropped', 'its secret was dropped')
    }
  }

  #renewProofs(): void {
    for (const link of this.#links.all())
      for (const socket of link.state === 'up' ? link.sockets : [])
        if (socket.canRenewProof)
          socket.ping(this.#keyring.boundTo(socket.binding).sign(socket.side, [RENEWAL]))
  }

  stats(): NetworkStats {
    const waitingBytes = { control: 0, data: 0 }
    for (const link of this.#links.all()) {
      waitingBytes.control += link.waitingBytes('control')
      waitingBytes.data += link.waitingBytes('data')
    }
    const { refused, closed } = this.#counters
    return {
      peersUp: this.#upSinceMs.size,
      unproven: this.#server.unproven,
      waitingBytes,
      refused: Object.fromEntries(refused),
      closed: Object.fromEntries(closed),
    }
  }

  /** Nothing reaches the sink any more. Connections are closed in order, or cut after a short while. */
  stop(done: () => void): void {
    this.#sink = undefined
    clearInterval(this.#ticker)
    for (const dialler of [...this.#named.values(), ...this.#seeds.values()]) dialler.stop()
    for (const attempt of [...this.#probes.values()]) attempt.abort()
    this.#named.clear()
    this.#seeds.clear()
    for (const link of [...this.#links.all()]) link.end('stopping', 'stopping')
    for (const socket of this.#sockets) socket.end('stopping', 'stopping')
    this.#server.close(() => this.#whenAllGone(done))
  }

  /** Connections that this node dialled are not the server's: their last close is waited for here. */
  #whenAllGone(done: () => void): void {
    if (this.#sockets.size === 0) return done()
    for (const socket of this.#sockets) {
      socket.onGone = () => {
        this.#sockets.delete(socket)
        if (this.#sockets.size === 0) done()
      }
    }
  }

  #linkDeps(): LinkDeps {
    return {
      links: this.#links,
      random: this.#options.random,
      timing: this.#timing,
      listener: this.#linkListener(),
      keyring: () => this.#keyring,
      hello: (peerId, theirs) => ({
        ...this.#hello(peerId, theirs),
        ...(this.#options.links !== 'clear' && { encrypts: true }),
      }),
      admits: (hello, isDialled) => this.#sink?.admits?.(hello, isDialled) ?? true,
      connectionOptions: (channel) => ({
        channel,
        windowBytes: this.#windows[channel],
        congestedBytes: this.#options.congestedBytes ?? limits.peerCongestedBytes,
        checksum: this.#options.checksum,
        slabs: this.#slabs,
        timing: this.#timing,
      }),
      connect: (address, isEncrypted) =>
        this.#tracked(connectPeer(address, isEncrypted, this.#timing.closeMs)),
      isNamed: (peerId) => this.#named.has(peerId),
    }
  }

  #tracked(socket: PeerSocket): PeerSocket {
    this.#sockets.add(socket)
    socket.onGone = () => this.#sockets.delete(socket)
    return socket
  }

  #connected(socket: PeerSocket, unproven: UnprovenConnection): void {
    if (this.#sink === undefined) return socket.end('stopping', 'stopping')
    new InboundHandshake(this.#deps, this.#tracked(socket), {
      proven: () => unproven.proven(),
      refused: (reason, text, proven) => this.#refused(reason, text, unproven.remote, proven),
      sought: (hello, name) => process.nextTick(() => this.#sink?.sought?.(hello, name)),
    })
  }

  #refused(reason: Refusal, text: string, remote: string, proven?: Hello): void {
    count(this.#counters.refused, reason)
    this.#tellStranger(reason, proven)
    if (reason === 'duplicate' || reason === 'no-such-link' || reason === 'wrong-node') return
    const who = proven === undefined ? {} : { peer: proven.nodeId, name: proven.name }
    this.#warnings.warn('peer-refused', reason, { reason, text, remote, ...who })
    this.#tellRefused(reason, text, proven)
    if (reason === 'bad-proof') this.#checkSecrets()
  }

  /** A caller without the secret can claim any name. Dialling the missing members shows whether it is one of them. */
  #checkSecrets(): void {
    const nowMs = this.#options.clock.monotonicMs()
    if (nowMs - this.#secretsCheckedMs < this.#timing.backoffMostMs) return
    this.#secretsCheckedMs = nowMs
    for (const dialler of this.#named.values()) if (!dialler.hasOtherSecret) dialler.dialNow()
  }

  #dialler(address: string, expected?: NamedPeer): Dialler {
    const listener: DiallerListener = {
      dialFailed: (dialler, outcome) => this.#dialFailed(dialler, outcome),
      reached: (dialler, peerId) => {
        if (this.isUp(peerId)) this.#tellReached(dialler.address, peerId)
      },
    }
    return new Dialler(this.#deps, listener, this.#options.clock, address, expected)
  }

  #dialFailed(dialler: Dialler, outcome: Outcome & { readonly kind: 'failed' }): void {
    const { reason, text } = outcome
    // A node's seed list may include the node itself.
    if (reason !== 'same-node')
      this.#warnings.warn('dial-failed', `${dialler.address} ${reason}`, {
        address: dialler.address,
        reason,
        text,
      })
    this.#tellStranger(reason, outcome.hello)
    this.#tellRefused(reason, text, outcome.hello)
    process.nextTick(() => {
      const { peerId } = dialler
      if (this.#seeds.get(dialler.address) === dialler) this.#sink?.dialFailed(dialler.address, reason, text)
      else if (peerId !== undefined && this.#named.get(peerId) === dialler)
        this.#sink?.peerDialFailed?.(peerId)
    })
  }

  #tellStranger(why: string, hello: Hello | undefined): void {
    if (hello === undefined || (why !== 'other-cluster' && why !== 'wrong-node')) return
    process.nextTick(() => this.#sink?.stranger?.(hello))
  }

  #tellRefused(why: string, text: string, hello: Hello | undefined): void {
    if (hello === undefined || (why !== 'other-cluster' && why !== 'no-common-version')) return
    process.nextTick(() => this.#sink?.refused?.(hello, why, text))
  }

  #linkListener(): LinkListener {
    return {
      linkUp: (link) => this.#linkUp(link),
      linkFrame: (link, channel, bytes) => this.#sink?.frame(link.peerId, channel, bytes),
      linkDrained: (link) => this.#sink?.drained?.(link.peerId),
      linkEnded: (link, ending) => this.#linkEnded(link, ending),
    }
  }

  #linkUp(link: Link): void {
    const { peerId, hello, dialledBySelf, isEncrypted } = link
    this.#upSinceMs.set(link, this.#options.clock.monotonicMs())
    this.#options.log.info('peer-up', { peer: peerId, name: hello.name, dialledBySelf, isEncrypted })
    this.#sink?.peerUp(peerId, hello)
    for (const [address, dialler] of this.#seeds)
      if (dialler.peerId === peerId && this.isUp(peerId)) this.#tellReached(address, peerId)
  }

  #tellReached(address: string, peerId: string): void {
    if (this.#seeds.has(address)) this.#sink?.dialReached?.(address, peerId)
  }

  #linkEnded(link: Link, ending: Ending): void {
    const { peerId } = link
    const sinceMs = this.#upSinceMs.get(link)
    this.#links.remove(link)
    this.#upSinceMs.delete(link)
    if (sinceMs !== undefined) {
      count(this.#counters.closed, ending.cause)
      this.#options.log.info('peer-down', { peer: peerId, name: link.hello.name, reason: ending.text })
      process.nextTick(() => this.#sink?.peerDown(peerId, ending.text))
    }
    this.#named.get(peerId)?.linkLost(sinceMs)
    for (const dialler of this.#seeds.values()) if (dialler.peerId === peerId) dialler.linkLost(sinceMs)
  }

  #tick(): void {
    for (const link of this.#links.all()) link.tick()
    if (this.#isRotating) this.#renewProofs()
    this.#slabs.shrink()
  }
}

const WARNING_INTERVAL_MS = 30_000
const KINDS = 256

/**
 * Warnings that others can provoke as often as they like: each kind is written once, then at most every half minute, with the
 * number of those left out.
 */
class ThrottledLog {
  readonly #clock: Clock
  readonly #log: Log
  readonly #kinds = new Map<string, { sinceMs: number; leftOut: number }>()

  constructor(clock: Clock, log: Log) {
    this.#clock = clock
    this.#log = log
  }

  warn(event: LogEvent, kind: string, fields: Record<string, unknown>): void {
    const key = `${event} ${kind}`
    const nowMs = this.#clock.monotonicMs()
    const last = this.#kinds.get(key)
    if (last !== undefined && nowMs - last.sinceMs < WARNING_INTERVAL_MS) {
      last.leftOut++
      return
    }
    if (this.#kinds.size >= KINDS) this.#kinds.clear()
    this.#kinds.set(key, { sinceMs: nowMs, leftOut: 0 })
    this.#log.warn(
      event,
      last === undefined || last.leftOut === 0 ? fields : { ...fields, leftOut: last.leftOut },
    )
  }
}

export type { NetworkTiming, WsNetworkOptions } from './options.js'
