/**
 * TLS before HTTP. Node's server listens as it does in the clear; each new connection goes through its handshake here, and only then do those hear of it who wait for new
 * connections: the parser of HTTP and all bounds of this edge see sockets that speak in the clear, as ever.
 *
 * Until then a connection has its place among the others (connections.ts): it counts, gives way when all places are taken, and is closed with the edge.
 */
import type { Server } from 'node:http'
import type { Socket } from 'node:net'
import { createServer, type SecureContextOptions, type TLSSocket, type Server as TlsServer } from 'node:tls'
import { whenHeard } from '../first-bytes.js'
import { clearTimeout, setTimeout } from '../real-timers.js'
import { clientCertificateOf } from './access.js'
import { AcceptQueue } from './http/accept-queue.js'
import { rawAnswer } from './http/malformed.js'
import type { ClientSocket } from './http/types.js'
import type { ServerCertificate, ServerState } from './state.js'

/** Each record of a handshake begins with it, and no request of HTTP does. */
const HANDSHAKE = 0x16

const IN_THE_CLEAR = 'This port speaks TLS: write https:// (or wss://) instead of http://.'

type Listener = (socket: Socket) => void

export class TlsAcceptor {
  readonly #server: ServerState
  readonly #certificate: ServerCertificate
  readonly #httpServer: Server
  readonly #listeners: readonly Listener[]
  readonly #acceptQueue: AcceptQueue
  /** Listens nowhere: it is given connections, and tells what their certificates are worth. */
  readonly #tls: TlsServer
  #options: SecureContextOptions
  /** What to do when TLS is agreed on, by where the client is: that is all that its two sockets have in common. */
  readonly #pending = new Map<string, () => void>()
  /** That ended without a connection. */
  failed = 0

  /** Takes the place of all who listen for connections by now. */
  constructor(server: ServerState, certificate: ServerCertificate, httpServer: Server) {
    this.#server = server
    this.#certificate = certificate
    this.#httpServer = httpServer
    this.#acceptQueue = new AcceptQueue(server)
    this.#options = certificate.options
    this.#tls = createServer({
      ...this.#options,
      ALPNProtocols: ['http/1.1'],
      requestCert: this.#options.ca !== undefined,
      // Who has no good one is told so in an answer, and balancers may still ask how the node is (access.ts).
      rejectUnauthorized: false,
    })
    this.#tls.on('secureConnection', (socket: TLSSocket) => this.#secured(socket))
    this.#listeners = httpServer.listeners('connection') as Listener[]
    httpServer.removeAllListeners('connection')
    httpServer.on('connection', (raw: Socket) => this.#arrived(raw))
  }

  #arrived(raw: Socket): void {
    this.#server.connections.arrived(raw)
    raw.on('error', () => raw.destroy())
    // A handshake costs more than most requests: it waits, too, while requests are held back.
    this.#acceptQueue.whenOpen(raw, () => this.#begin(raw))
  }

  #begin(raw: Socket): void {
    const late = setTimeout(() => raw.destroy(), this.#server.bounds.headTimeoutMs)
    const ended = (): void => {
      clearTimeout(late)
      this.failed++
    }
    raw.once('close', ended)
    whenHeard(raw, (first) => {
      const takeOut = this.#server.sharing?.socketHandoff?.(first)
      if (takeOut !== undefined) {
        clearTimeout(late)
        raw.off('close', ended)
        return takeOut(raw)
      }
      raw.unshift(first)
      if (first[0] === HANDSHAKE)
        this.#shakeHands(raw, () => {
          clearTimeout(late)
          raw.off('close', ended)
        })
      else this.#refuse(raw)
    })
  }

  #shakeHands(raw: Socket, done: () => void): void {
    const client = addressOf(raw)
    const agreed = (): void => {
      done()
      this.#server.connections.gone(raw)
    }
    this.#pending.set(client, agreed)
    raw.once('close', () => {
      // The client's port may be another connection's by now.
      if (this.#pending.get(client) === agreed) this.#pending.delete(client)
    })
    if (this.#options !== this.#certificate.options) {
      this.#options = this.#certificate.options
      this.#tls.setSecureContext(this.#options)
    }
    // Who says no more before TLS is agreed on never will.
    raw.allowHalfOpen = false
    this.#tls.emit('connection', raw)
  }

  #secured(socket: TLSSocket): void {
    const client = addressOf(socket)
    const done = this.#pending.get(client)
    if (done === undefined) return void socket.destroy()
    this.#pending.delete(client)
    done()
    socket.allowHalfOpen = true
    if (this.#options.ca !== undefined) (socket as ClientSocket).certificate = clientCertificateOf(socket)
    for (const listener of this.#listeners) listener.call(this.#httpServer, socket)
  }

  /** Whoever speaks HTTP here hears why it does not work. What still comes is read for a moment: unread bytes would reset the connection, and take the answer along. */
  #refuse(raw: Socket): void {
    const { bounds, clock, measurements } = this.#server
    measurements.malformed++
    raw.end(
      rawAnswer({ code: 'BAD_REQUEST', message: IN_THE_CLEAR }, this.#server.requestId(), clock.wallMs()),
    )
    const moment = setTimeout(() => raw.destroy(), bounds.lingerMs)
    raw.once('close', () => clearTimeout(moment))
    raw.once('end', () => raw.destroySoon())
    raw.resume()
  }
}

function addressOf({ remoteAddress, remotePort }: Socket): string {
  return `${remoteAddress} ${remotePort}`
}
