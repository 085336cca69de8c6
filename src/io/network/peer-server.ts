/** Incoming peer connections: the listener, and the acceptor's side of the handshake. */
import { createServer, type IncomingMessage, type Server } from 'node:http'
import type { AddressInfo, Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import { WebSocketServer } from 'ws'
import { limits } from '../../common/limits.js'
import { readFirstBytes, takeConnection } from '../../common/network/accept-connection.js'
import { clearTimeout, setTimeout } from '../../common/real-timers.js'
import { WireError } from '../../formats/bytes.js'
import type { Hello, SocketHandoff } from '../../ports/network.js'
import { NONCE_BYTES, type Proof, type Verdict } from '../../wire/handshake.js'
import type { LinkDeps } from './dialler.js'
import {
  AcceptorHandshake,
  checkCompatibility,
  HandshakeError,
  type HandshakeFault,
  mustEncrypt,
  refusalText,
} from './handshake.js'
import { Link } from './link.js'
import { type Ending, PEER_PATH, PeerSocket, socketOptions } from './peer-socket.js'
import { acceptEncrypted, ownIdentity, TLS_HANDSHAKE } from './tls.js'

export interface PeerServerOptions {
  readonly host: string
  readonly port: number
  /** How long a connection may stay unproven. */
  readonly handshakeMs: number
  readonly closeMs: number
  /** To other processes of this member. */
  readonly socketHandoff?: SocketHandoff<Socket> | undefined
}

/** A connection that has proven nothing yet. */
export interface UnprovenConnection {
  readonly remote: string
  /** Takes it off the list of unproven connections, whose number and lifetime are bounded. */
  proven(): void
}

export interface PeerServerListener {
  /** A WebSocket was opened on the peer path. */
  connected(socket: PeerSocket, unproven: UnprovenConnection): void
  /** A connection was not a peer's, too slow, or one too many. */
  rejected(reason: 'not-a-peer' | 'crowded' | 'deadline', remote: string): void
}

/**
 * The peer port: an HTTP server that only upgrades GET /peer to a WebSocket. The first bytes show whether a connection
 * uses TLS, and which process of the member it is for. Other requests get one line and are closed. Unproven
 * connections are short-lived and few: the oldest is evicted, so that a flood of idle ones cannot keep a real peer
 * out.
 */
export class PeerServer {
  readonly #options: PeerServerOptions
  readonly #listener: PeerServerListener
  readonly #http: Server
  readonly #upgrade: WebSocketServer
  /** Oldest first, each with its deadline. */
  readonly #unproven = new Map<Socket, NodeJS.Timeout>()
  readonly #identity = ownIdentity()
  /** Node's own `connection` listeners, which start the HTTP parser. */
  readonly #httpListeners: readonly ((socket: Socket) => void)[]
  /** The TCP socket under each TLS socket. */
  readonly #tcpSockets = new WeakMap<Socket, Socket>()

  constructor(options: PeerServerOptions, listener: PeerServerListener) {
    this.#options = options
    this.#listener = listener
    this.#http = createServer({ maxHeaderSize: limits.peerHeadBytes })
    this.#upgrade = new WebSocketServer({
      ...socketOptions(options.closeMs),
      noServer: true,
      clientTracking: false,
    })
    this.#upgrade.on('wsClientError', (_error, socket) => socket.destroy())
    this.#httpListeners = this.#http.listeners('connection') as ((socket: Socket) => void)[]
    this.#http.removeAllListeners('connection')
    // After listening, 'error' tells of failed accepts (no file descriptors left): the caller will come again.
    this.#http.on('error', () => {})
    this.#http.on('connection', (socket) => this.#arrived(socket))
    this.#http.on('clientError', (_error, socket) => socket.destroy())
    this.#http.on('upgrade', (request, socket, head) => this.#upgraded(request, socket, head))
    this.#http.on('request', (request, response) => {
      this.#reject('not-a-peer', request.socket)
      response.writeHead(404, { connection: 'close' }).end()
    })
  }

  get unproven(): number {
    return this.#unproven.size
  }

  /** host:port, with the real port where 0 was asked for; '' while not listening. */
  get address(): string {
    const bound = this.#http.address() as AddressInfo | null
    if (bound === null) return ''
    const { address, port, family } = bound
    return family === 'IPv6' ? `[${address}]:${port}` : `${address}:${port}`
  }

  listen(done: (error?: string) => void): void {
    const failed = (error: Error) => done(error.message)
    this.#http.once('error', failed)
    this.#http.listen(this.#options.port, this.#options.host, () => {
      this.#http.off('error', failed)
      done()
    })
  }

  /** Stops listening and closes unproven connections. Calls `done` when all connections are gone, proven ones included. */
  close(done: () => void): void {
    this.#http.close(() => done())
    for (const socket of this.#unproven.keys()) socket.destroy()
  }

  /** Adopts a connection that another process of this member accepted. */
  take(socket: Socket): void {
    takeConnection(this.#http, socket)
  }

  #arrived(socket: Socket): void {
    if (this.#unproven.size >= limits.peerUnprovenConnections) {
      const [oldest] = this.#unproven.keys()
      this.#reject('crowded', oldest!)
      this.#forget(oldest!)
      oldest!.destroy()
    }
    const deadline = setTimeout(() => {
      this.#reject('deadline', socket)
      socket.destroy()
    }, this.#options.handshakeMs)
    this.#unproven.set(socket, deadline.unref())
    socket.on('close', () => this.#forget(socket))
    socket.on('error', () => socket.destroy())
    readFirstBytes(socket, (begun) => {
      const handOff = this.#options.socketHandoff?.(begun)
      if (handOff !== undefined) return handOff(socket)
      socket.unshift(begun)
      if (begun[0] === TLS_HANDSHAKE) this.#encrypt(socket)
      else this.#serveHttp(socket)
    })
  }

  #encrypt(tcpSocket: Socket): void {
    // A caller that half-closes cannot finish the TLS handshake.
    tcpSocket.allowHalfOpen = false
    const socket = acceptEncrypted(tcpSocket, this.#identity)
    const giveUp = ({ code }: NodeJS.ErrnoException): void => {
      // A reset may come from a real peer that has another connection by now, or was rejected earlier.
      if (code !== 'ECONNRESET') this.#reject('not-a-peer', tcpSocket)
      socket.destroy()
    }
    socket.once('error', giveUp)
    socket.once('secure', () => {
      socket.off('error', giveUp)
      socket.allowHalfOpen = true
      socket.on('error', () => socket.destroy())
      this.#tcpSockets.set(socket, tcpSocket)
      this.#serveHttp(socket)
    })
  }

  #serveHttp(socket: Socket): void {
    for (const listener of this.#httpListeners) listener.call(this.#http, socket)
  }

  #forget(socket: Socket): void {
    clearTimeout(this.#unproven.get(socket))
    this.#unproven.delete(socket)
  }

  #upgraded(request: IncomingMessage, stream: Duplex, head: Buffer): void {
    const socket = stream as Socket
    // Browsers send an Origin header; peers do not.
    if (!PEER_PATH.test(request.url ?? '') || request.headers.origin !== undefined) {
      this.#reject('not-a-peer', socket)
      socket.on('error', () => {})
      socket.end('HTTP/1.1 404 Not Found\r\nConnection: close\r\nContent-Length: 0\r\n\r\n')
      return
    }
    const remote = remoteOf(socket)
    const tcpSocket = this.#tcpSockets.get(socket) ?? socket
    this.#upgrade.handleUpgrade(request, socket, head, (ws) => {
      this.#listener.connected(new PeerSocket(ws, socket), { remote, proven: () => this.#forget(tcpSocket) })
    })
  }

  #reject(reason: 'not-a-peer' | 'crowded' | 'deadline', socket: Socket): void {
    this.#listener.rejected(reason, remoteOf(socket))
  }
}

function remoteOf(socket: Socket): string {
  return `${socket.remoteAddress ?? '?'}:${socket.remotePort ?? '?'}`
}

/** Why this node turned a connection away. */
export type Refusal =
  | Exclude<Verdict, 'welcome'>
  | HandshakeFault
  | 'oversize'
  | 'deadline'
  /** Not a WebSocket on the peer path. */
  | 'not-a-peer'
  /** Too many unproven connections: the oldest was evicted. */
  | 'crowded'

export interface InboundListener {
  /** The other side has proven that it knows the secret. */
  proven(): void
  refused(reason: Refusal, text: string, proven?: Hello): void
  /** It was looking for another node here, of this name; `refused` is told too. */
  sought(proven: Hello, name: string): void
}

/** The acceptor's half of one connection, from its first message until it belongs to a link or is gone. */
export class InboundHandshake {
  readonly #deps: LinkDeps
  readonly #socket: PeerSocket
  readonly #listener: InboundListener
  readonly #handshake: AcceptorHandshake
  #challengeOrder = 0
  #over = false

  constructor(deps: LinkDeps, socket: PeerSocket, listener: InboundListener) {
    this.#deps = deps
    this.#socket = socket
    this.#listener = listener
    this.#handshake = new AcceptorHandshake(deps.keyring().boundTo(socket.binding))
    socket.onMessage = (bytes) => this.#reading(bytes, () => this.#begin(bytes))
    socket.onEnd = (ending) => this.#ended(ending)
  }

  /** A caller that hung up by itself does not count as refused. */
  #ended({ cause, text }: Ending): void {
    if (cause === 'malformed' || cause === 'oversize' || cause === 'deadline') this.#refused(cause, text)
    else this.#over = true
  }

  #begin(bytes: Uint8Array): void {
    const { links, random } = this.#deps
    const { nodeId } = this.#deps.hello()
    this.#challengeOrder = links.nextOrder()
    const challenge = this.#handshake.challenge(bytes, random.bytes(NONCE_BYTES), nodeId)
    this.#socket.onMessage = (proof) => this.#reading(proof, () => this.#prove(proof))
    this.#socket.send(challenge)
  }

  #prove(bytes: Uint8Array): void {
    const proof = this.#handshake.proven(bytes)
    const verdict = this.#judge(proof, this.#deps.hello())
    const mine = this.#deps.hello(proof.hello.nodeId, proof.hello)
    this.#socket.send(this.#handshake.answer(verdict, mine))
    if (verdict !== 'welcome') {
      if (proof.seeks !== undefined && verdict !== 'in-the-clear')
        this.#listener.sought(proof.hello, proof.seeks)
      this.#refused(verdict, refusalText(verdict, mine, proof.hello), proof.hello)
      this.#socket.end('abandoned', verdict)
      return
    }
    this.#over = true
    this.#socket.trust()
    this.#listener.proven()
    this.#attach(proof)
  }

  #judge(proof: Proof, mine: Hello): Verdict {
    const { links } = this.#deps
    if (!this.#socket.isEncrypted && mustEncrypt(mine, proof.hello)) return 'in-the-clear'
    if (proof.seeks !== undefined) {
      const verdict = checkCompatibility(mine, proof.hello)
      return verdict === 'welcome' ? 'wrong-node' : verdict
    }
    if (this.#handshake.channel === 'data') return links.judgeData(proof.hello, proof.link)
    const verdict = links.judgeControl(mine, proof.hello, this.#challengeOrder)
    if (verdict !== 'welcome' && verdict !== 'duplicate') return verdict
    return this.#deps.admits(proof.hello, false) ? verdict : 'duplicate'
  }

  #attach(proof: Proof): void {
    const { links } = this.#deps
    const { channel } = this.#handshake
    const options = this.#deps.connectionOptions(channel)
    if (channel === 'data') {
      links.get(proof.hello.nodeId)!.attach(this.#socket, options)
      return
    }
    const origin = { id: proof.link, hello: proof.hello, dialledBySelf: false, acceptedOrder: 0 }
    const link = new Link(origin, this.#deps.listener)
    link.attach(this.#socket, options)
    links.add(link)
    link.completeWithin(this.#deps.timing.handshakeMs)
  }

  #reading(bytes: Uint8Array, read: () => void): void {
    if (bytes.length > limits.peerHandshakeMessageBytes)
      return this.#refuse('oversize', 'a long first message')
    try {
      read()
    } catch (error) {
      if (error instanceof HandshakeError) this.#refuse(error.fault, error.message)
      else if (error instanceof WireError) this.#refuse('malformed', `our own hello: ${error.message}`)
      else throw error
    }
  }

  #refuse(reason: Refusal, text: string): void {
    this.#refused(reason, text)
    this.#socket.end('abandoned', text)
  }

  #refused(reason: Refusal, text: string, proven?: Hello): void {
    if (this.#over) return
    this.#over = true
    this.#listener.refused(reason, text, proven)
  }
}
