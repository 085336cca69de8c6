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
import { shownBy } from './access.js'
import type { Edge, ServerCertificate } from './edge.js'
import { Doorway } from './http/doorway.js'
import { rawAnswer } from './http/malformed.js'
import type { EdgeSocket } from './http/types.js'

/** Each record of a handshake begins with it, and no request of HTTP does. */
const HANDSHAKE = 0x16

const IN_THE_CLEAR = 'This port speaks TLS: write https:// (or wss://) instead of http://.'

type Listener = (socket: Socket) => void

export class Handshakes {
  readonly #edge: Edge
  readonly #certificate: ServerCertificate
  readonly #server: Server
  readonly #listeners: readonly Listener[]
  readonly #doorway: Doorway
  /** Listens nowhere: it is given connections, and tells what their certificates are worth. */
  readonly #tls: TlsServer
  #options: SecureContextOptions
  /** What to do when TLS is agreed on, by where the client is: that is all that its two sockets have in common. */
  readonly #underWay = new Map<string, () => void>()
  /** That ended without a connection. */
  failed = 0

  /** Takes the place of all who listen for connections by now. */
  constructor(edge: Edge, certificate: ServerCertificate, server: Server) {
    this.#edge = edge
    this.#certificate = certificate
    this.#server = server
    this.#doorway = new Doorway(edge)
    this.#options = certificate.options
    this.#tls = createServer({
      ...this.#options,
      ALPNProtocols: ['http/1.1'],
      requestCert: this.#options.ca !== undefined,
      // Who has no good one is told so in an answer, and balancers may still ask how the node is (access.ts).
      rejectUnauthorized: false,
    })
    this.#tls.on('secureConnection', (socket: TLSSocket) => this.#agreed(socket))
    this.#listeners = server.listeners('connection') as Listener[]
    server.removeAllListeners('connection')
    server.on('connection', (raw: Socket) => this.#arrived(raw))
  }

  #arrived(raw: Socket): void {
    this.#edge.connections.arrived(raw)
    raw.on('error', () => raw.destroy())
    // A handshake costs more than most requests: it waits, too, while requests are held back.
    this.#doorway.whenOpen(raw, () => this.#begin(raw))
  }

  #begin(raw: Socket): void {
    const late = setTimeout(() => raw.destroy(), this.#edge.bounds.headTimeoutMs)
    const ended = (): void => {
      clearTimeout(late)
      this.failed++
    }
    raw.once('close', ended)
    whenHeard(raw, (first) => {
      const takeOut = this.#edge.sharing?.handingOver?.(first)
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
    const client = placeOf(raw)
    const agreed = (): void => {
      done()
      this.#edge.connections.gone(raw)
    }
    this.#underWay.set(client, agreed)
    raw.once('close', () => {
      // The client's port may be another connection's by now.
      if (this.#underWay.get(client) === agreed) this.#underWay.delete(client)
    })
    if (this.#options !== this.#certificate.options) {
      this.#options = this.#certificate.options
      this.#tls.setSecureContext(this.#options)
    }
    // Who says no more before TLS is agreed on never will.
    raw.allowHalfOpen = false
    this.#tls.emit('connection', raw)
  }

  #agreed(socket: TLSSocket): void {
    const client = placeOf(socket)
    const done = this.#underWay.get(client)
    if (done === undefined) return void socket.destroy()
    this.#underWay.delete(client)
    done()
    socket.allowHalfOpen = true
    if (this.#options.ca !== undefined) (socket as EdgeSocket).certificate = shownBy(socket)
    for (const listener of this.#listeners) listener.call(this.#server, socket)
  }

  /** Whoever speaks HTTP here hears why it does not work. What still comes is read for a moment: unread bytes would reset the connection, and take the answer along. */
  #refuse(raw: Socket): void {
    const { bounds, clock, measurements } = this.#edge
    measurements.malformed++
    raw.end(rawAnswer({ code: 'BAD_REQUEST', message: IN_THE_CLEAR }, this.#edge.requestId(), clock.wallMs()))
    const moment = setTimeout(() => raw.destroy(), bounds.lingerMs)
    raw.once('close', () => clearTimeout(moment))
    raw.once('end', () => raw.destroySoon())
    raw.resume()
  }
}

function placeOf({ remoteAddress, remotePort }: Socket): string {
  return `${remoteAddress} ${remotePort}`
}
