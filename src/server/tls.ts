/**
 * TLS for clients. The HTTP server listens as usual, but its connection listeners get a socket only after the
 * handshake here. So the parser and all limits work the same with and without TLS.
 *
 * During the handshake a connection already counts towards the limit, can be evicted, and is closed with the server
 * (connections.ts).
 */
import type { Server } from 'node:http'
import type { Socket } from 'node:net'
import { createServer, type SecureContextOptions, type TLSSocket, type Server as TlsServer } from 'node:tls'
import { readFirstBytes } from '../common/network/accept-connection.js'
import { clearTimeout, setTimeout } from '../common/real-timers.js'
import { clientCertificateOf } from './access.js'
import { CertifiedConnections } from './certified-connections.js'
import { AcceptQueue } from './http/accept-queue.js'
import { rawAnswer } from './http/malformed.js'
import type { ClientSocket } from './http/types.js'
import type { ServerCertificate, ServerState } from './state.js'

/** The first byte of a TLS handshake record. No HTTP request starts with it. */
const HANDSHAKE = 0x16

const IN_THE_CLEAR = 'This port speaks TLS: write https:// (or wss://) instead of http://.'

type Listener = (socket: Socket) => void

export class TlsAcceptor {
  readonly #server: ServerState
  readonly #certificate: ServerCertificate
  readonly #httpServer: Server
  readonly #listeners: readonly Listener[]
  readonly #acceptQueue: AcceptQueue
  /** Never listens. It is given sockets, and verifies their certificates. */
  readonly #tls: TlsServer
  readonly #certified: CertifiedConnections
  #options: SecureContextOptions
  /** Callbacks for running handshakes, by client address, which is all that links a raw socket to its TLS socket. */
  readonly #pending = new Map<string, (socket: TLSSocket) => void>()
  /** The number of failed handshakes. */
  failed = 0

  /** Takes over the connection listeners that `httpServer` has so far. */
  constructor(server: ServerState, certificate: ServerCertificate, httpServer: Server) {
    this.#server = server
    this.#certificate = certificate
    this.#httpServer = httpServer
    this.#acceptQueue = new AcceptQueue(server)
    this.#certified = new CertifiedConnections(certificate)
    this.#options = certificate.options
    this.#tls = createServer({
      ...this.#options,
      ALPNProtocols: ['http/1.1'],
      requestCert: this.#options.ca !== undefined,
      // access.ts refuses a bad certificate with a readable error, and lets health checks through.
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
    // A handshake costs more than most requests, so it waits under overload too.
    this.#acceptQueue.whenOpen(raw, () => this.#begin(raw))
  }

  #begin(raw: Socket): void {
    const late = setTimeout(() => raw.destroy(), this.#server.bounds.headTimeoutMs)
    const ended = (): void => {
      clearTimeout(late)
      this.failed++
    }
    raw.once('close', ended)
    readFirstBytes(raw, (first) => {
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
    const { clientAuthorities } = this.#certificate
    const agreed = (socket: TLSSocket & ClientSocket): void => {
      done()
      this.#server.connections.gone(raw)
      if (clientAuthorities === undefined) return
      const peer = socket.getPeerCertificate(true)
      socket.certificate = clientCertificateOf(socket, peer, this.#certificate.nowMs)
      if (socket.certificate !== undefined) this.#certified.add(socket, peer, clientAuthorities)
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
    // A client that half-closes can never finish the handshake.
    raw.allowHalfOpen = false
    this.#tls.emit('connection', raw)
  }

  #secured(socket: TLSSocket): void {
    const client = addressOf(socket)
    const done = this.#pending.get(client)
    if (done === undefined) return void socket.destroy()
    this.#pending.delete(client)
    done(socket)
    socket.allowHalfOpen = true
    for (const listener of this.#listeners) listener.call(this.#httpServer, socket)
  }

  /**
   * Tells a plain HTTP client to use TLS. It keeps reading briefly, because unread bytes would reset the connection
   * and lose the response.
   */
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
