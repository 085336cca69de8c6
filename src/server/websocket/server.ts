/** The WebSocket server at `/v1/ws`: upgrades, access checks, the choice of subprotocol, and shutdown. */
import type { Server } from 'node:http'
import type { Duplex } from 'node:stream'
import { WebSocket, WebSocketServer } from 'ws'
import { RotundaError } from '../../common/errors.js'
import { limits } from '../../common/limits.js'
import { clearInterval, clearTimeout, setInterval, setTimeout } from '../../common/real-timers.js'
import { allowsOrigin, Caller, hostRefusal, originRefusal } from '../access.js'
import { NO_ROOM } from '../connections.js'
import { FEATURES } from '../features.js'
import { answerRaw } from '../http/malformed.js'
import type { HttpRequest } from '../http/request.js'
import type { ClientSocket } from '../http/types.js'
import type { ServerState } from '../state.js'
import { ClientConnection, GOING_AWAY, STOPPING } from './connection.js'
import { BinaryFormat, JsonFormat } from './formats.js'
import { topologyOf, topologySignature } from './operations.js'

/** Not empty: clients take that for a node without a cluster, and would never see why they are refused. */
const WITHHELD = 'withheld'
const ASKS_FOR_PARTS = /[?&]parts=true(&|$)/
const POLL_MS = 1_000

/** Reasons for the close codes that ws sends without one. */
const REASONS: Readonly<Record<number, string>> = {
  1002: 'this breaks the WebSocket protocol (RFC 6455)',
  1007: 'a text frame that is not UTF-8',
  1008: 'the frame comes in too many pieces',
  1009: 'the frame is too large',
}

class ReasonedSocket extends WebSocket {
  override close(code?: number, reason?: string | Buffer): void {
    super.close(code, reason ?? (code === undefined ? undefined : REASONS[code]))
  }
}

function protocolOf(offered: Set<string>): string | false {
  if (offered.has('rotunda.v1')) return 'rotunda.v1'
  return offered.has('rotunda.v1.json') ? 'rotunda.v1.json' : false
}

export class ClientSockets {
  readonly #server: ServerState
  readonly #maxFrameBytes: number
  readonly #upgrades: WebSocketServer
  readonly #connections = new Set<ClientConnection>()
  #polling: NodeJS.Timeout | undefined
  #topologySignature = ''

  constructor(server: ServerState) {
    this.#server = server
    this.#maxFrameBytes = limits.socketFrameBytes + server.valueBytes
    this.#upgrades = new WebSocketServer({
      noServer: true,
      clientTracking: false,
      perMessageDeflate: false,
      maxPayload: this.#maxFrameBytes,
      maxFragments: limits.socketFragments,
      maxBufferedChunks: limits.socketBufferedChunks,
      handleProtocols: protocolOf,
      WebSocket: ReasonedSocket,
    })
    this.#upgrades.on('wsClientError', (error, socket) => {
      answerRaw(server, socket as ClientSocket, new RotundaError('BAD_REQUEST', `${error.message}.`))
    })
  }

  get connections(): number {
    return this.#connections.size
  }

  /** Handles upgrades. `HttpRequest.upgrade` lets only WebSocket upgrades at our path through. */
  serve(httpServer: Server): void {
    httpServer.on('upgrade', (request: HttpRequest, socket: Duplex, head: Buffer) => {
      // Node has removed its listeners from this socket, including the one for errors.
      socket.on('error', () => socket.destroy())
      const caller = this.#refusal(request) ?? this.#callerOf(request)
      if (caller instanceof Caller) this.#open(request, socket, head, caller)
      else answerRaw(this.#server, socket as ClientSocket, caller)
    })
  }

  /** Closes each connection once its pending requests are answered, or by force after `graceMs`. */
  async close(graceMs: number): Promise<void> {
    for (const connection of this.#connections) connection.end(GOING_AWAY, STOPPING)
    const terminate = setTimeout(() => {
      for (const connection of this.#connections) connection.terminate()
    }, graceMs)
    while (this.#connections.size > 0) await new Promise((resolve) => this.#closeWaiters.push(resolve))
    clearTimeout(terminate)
    clearInterval(this.#polling)
  }

  readonly #closeWaiters: ((value?: unknown) => void)[] = []

  #refusal(request: HttpRequest): RotundaError | undefined {
    const server = this.#server
    const { host = '' } = request.fields
    if (server.closing) return new RotundaError('NOT_READY', 'This node is stopping.')
    if (!server.hosts.allows(host)) return new RotundaError('BAD_HOST', hostRefusal(host))
    const { origin } = request.fields
    if (origin === undefined || allowsOrigin(server.allowedOrigins, origin, host, request.socket))
      return undefined
    return new RotundaError('FORBIDDEN', originRefusal(origin))
  }

  /** Browsers cannot set the header. They send their token in an `auth` message. */
  #callerOf(request: HttpRequest): Caller | RotundaError {
    try {
      const { fields, socket } = request
      const { access, connections } = this.#server
      access.refuseForwarded(request)
      const caller = access.callerBy((socket as ClientSocket).certificate, fields.authorization)
      const isKnown = (access.isOpen || caller.hash !== undefined) && !access.isUnauthenticated(caller)
      return !isKnown || connections.admits(socket, caller) ? caller : new RotundaError('OVERLOADED', NO_ROOM)
    } catch (error) {
      if (error instanceof RotundaError) return error
      throw error
    }
  }

  #open(request: HttpRequest, socket: Duplex, head: Buffer, caller: Caller): void {
    this.#upgrades.handleUpgrade(request.withAllHeaders(), socket, head, (webSocket) => {
      const format = webSocket.protocol === 'rotunda.v1' ? new BinaryFormat() : new JsonFormat()
      const connection = new ClientConnection(this.#server, webSocket, format, caller, request.socket)
      this.#server.connections.upgraded(request.socket, connection)
      connection.wantsParts = format.isBinary && ASKS_FOR_PARTS.test(request.url ?? '')
      // This listener runs after that of ws.
      socket.on('data', (chunk: Buffer) => connection.heardBytes(chunk.length))
      this.#connections.add(connection)
      const client = socket as ClientSocket
      if (client.certificate !== undefined)
        client.endWebSocket = (reason) => connection.end(GOING_AWAY, reason)
      webSocket.on('close', () => {
        this.#connections.delete(connection)
        for (const wake of this.#closeWaiters.splice(0)) wake()
      })
      connection.push(this.#hello(format.protocol, caller))
      if (this.#server.closing) connection.end(GOING_AWAY, STOPPING)
      this.#startPolling()
    })
  }

  #hello(protocol: string, caller: Caller): Readonly<Record<string, unknown>> {
    const { clusterId, self } = this.#server.database.cluster()
    return {
      op: 'hello',
      protocol,
      ...this.#identityFor(caller, self, clusterId),
      maxFrameBytes: this.#maxFrameBytes,
      maxInFlight: limits.socketRequests,
      maxValueBytes: this.#server.valueBytes,
      features: FEATURES,
    }
  }

  /** The client library compares the two random ids before it sends its token. The name follows in the answer to `auth`. */
  #identityFor(caller: Caller, node: string, cluster: string) {
    const { access, nodeName } = this.#server
    if (access.rejectsCertificate(caller.certificate))
      return { node: WITHHELD, name: WITHHELD, cluster: WITHHELD }
    if (!access.showsStatus(caller)) return { node, name: node, cluster }
    const { zone } = this.#server.database
    return { node, name: nodeName, cluster, ...(zone !== undefined && { zone }) }
  }

  #startPolling(): void {
    this.#polling ??= setInterval(() => this.#poll(), POLL_MS).unref()
  }

  #poll(): void {
    if (this.#connections.size === 0) {
      clearInterval(this.#polling)
      this.#polling = undefined
      return
    }
    const nowMs = this.#server.clock.monotonicMs()
    for (const connection of this.#connections) connection.tick(nowMs)
    this.#pushTopology()
  }

  /** Pushes a changed topology to the clients that have asked for it before. */
  #pushTopology(): void {
    const wanting = [...this.#connections].filter(
      ({ wantsTopology, seesStatus }) => wantsTopology && seesStatus,
    )
    if (wanting.length === 0) {
      this.#topologySignature = ''
      return
    }
    const { database } = this.#server
    const signature = topologySignature(database)
    const before = this.#topologySignature
    this.#topologySignature = signature
    // The first subscriber gets one extra push, because the signature it saw is unknown.
    if (signature === before || database.cluster().waitsFor !== undefined) return
    const message = { op: 'topology', ...topologyOf(database) }
    for (const connection of wanting) connection.push(message)
  }
}
