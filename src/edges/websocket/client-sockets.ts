/** Clients' WebSockets at `/v1/ws`: who is let in, which subprotocol is spoken, and how all of them end. */
import type { Server } from 'node:http'
import type { Duplex } from 'node:stream'
import { WebSocket, WebSocketServer } from 'ws'
import { RotundaError } from '../../errors.js'
import { limits } from '../../limits.js'
import { clearInterval, clearTimeout, setInterval, setTimeout } from '../../real-timers.js'
import { allowsOrigin, Caller, hostRefusal, originRefusal } from '../access.js'
import type { Edge } from '../edge.js'
import { answerRaw } from '../http/malformed.js'
import type { EdgeRequest } from '../http/request.js'
import type { EdgeSocket } from '../http/types.js'
import { featuresOf } from '../values.js'
import { ClientConnection } from './connection.js'
import { BinaryFormat, JsonFormat } from './formats.js'
import { topologyOf, topologySign } from './operations.js'

/** Not empty: clients take that for a node without a cluster, and would never see why they are refused. */
const WITHHELD = 'withheld'
const LOOK_MS = 1_000
const GOING_AWAY = 1001
/** Part of the protocol: clients tell a node's 1001 from a proxy's by these words. */
const STOPPING = 'this node is stopping'

/** What ws itself closes with, by its code; it gives no reason. */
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
  readonly #edge: Edge
  readonly #maxFrameBytes: number
  readonly #upgrades: WebSocketServer
  readonly #connections = new Set<ClientConnection>()
  #looking: NodeJS.Timeout | undefined
  #topologySign = ''

  constructor(edge: Edge) {
    this.#edge = edge
    this.#maxFrameBytes = limits.socketFrameBytes + edge.valueBytes
    this.#upgrades = new WebSocketServer({
      noServer: true,
      clientTracking: false,
      perMessageDeflate: false,
      maxPayload: this.#maxFrameBytes,
      maxFragments: limits.socketFragments,
      maxBufferedChunks: limits.socketPortions,
      handleProtocols: protocolOf,
      WebSocket: ReasonedSocket,
    })
    this.#upgrades.on('wsClientError', (error, socket) => {
      answerRaw(edge, socket as EdgeSocket, new RotundaError('BAD_REQUEST', `${error.message}.`))
    })
  }

  get connections(): number {
    return this.#connections.size
  }

  /** Takes the upgrades of a server, which gives it those to WebSocket at our path alone (EdgeRequest.upgrade). */
  serve(server: Server): void {
    server.on('upgrade', (request: EdgeRequest, socket: Duplex, head: Buffer) => {
      // Node has let go of this socket, its error listener included.
      socket.on('error', () => socket.destroy())
      const caller = this.#refusal(request) ?? this.#callerOf(request)
      if (caller instanceof Caller) this.#open(request, socket, head, caller)
      else answerRaw(this.#edge, socket as EdgeSocket, caller)
    })
  }

  /** Answers what was begun and closes all; after `graceMs` they are cut. */
  async close(graceMs: number): Promise<void> {
    for (const connection of this.#connections) connection.end(GOING_AWAY, STOPPING)
    const cut = setTimeout(() => {
      for (const connection of this.#connections) connection.cut()
    }, graceMs)
    while (this.#connections.size > 0) await new Promise((resolve) => this.#whenOneGoes.push(resolve))
    clearTimeout(cut)
    clearInterval(this.#looking)
  }

  readonly #whenOneGoes: ((value?: unknown) => void)[] = []

  #refusal(request: EdgeRequest): RotundaError | undefined {
    const edge = this.#edge
    const { host = '' } = request.fields
    if (edge.closing) return new RotundaError('NOT_READY', 'This node is stopping.')
    if (!edge.hosts.allows(host)) return new RotundaError('BAD_HOST', hostRefusal(host))
    const { origin } = request.fields
    if (origin === undefined || allowsOrigin(edge.allowedOrigins, origin, host, request.socket))
      return undefined
    return new RotundaError('FORBIDDEN', originRefusal(origin))
  }

  /** Browsers can send no token here; they show theirs in a first message. */
  #callerOf({ fields, socket }: EdgeRequest): Caller | RotundaError {
    try {
      return this.#edge.access.callerBy((socket as EdgeSocket).certificate, fields.authorization)
    } catch (error) {
      if (error instanceof RotundaError) return error
      throw error
    }
  }

  #open(request: EdgeRequest, socket: Duplex, head: Buffer, caller: Caller): void {
    this.#upgrades.handleUpgrade(request.withAllHeaders(), socket, head, (webSocket) => {
      const format = webSocket.protocol === 'rotunda.v1' ? new BinaryFormat() : new JsonFormat()
      const connection = new ClientConnection(
        this.#edge,
        webSocket,
        format,
        caller,
        request.socket.remoteAddress,
      )
      this.#connections.add(connection)
      webSocket.on('close', () => {
        this.#connections.delete(connection)
        for (const wake of this.#whenOneGoes.splice(0)) wake()
      })
      connection.push(this.#hello(format.protocol, caller))
      if (this.#edge.closing) connection.end(GOING_AWAY, STOPPING)
      this.#lookEverySecond()
    })
  }

  #hello(protocol: string, caller: Caller): Readonly<Record<string, unknown>> {
    const { clusterId, self, versions } = this.#edge.database.cluster()
    return {
      op: 'hello',
      protocol,
      ...this.#identityFor(caller, self, clusterId),
      maxFrameBytes: this.#maxFrameBytes,
      maxInFlight: limits.socketRequests,
      maxValueBytes: this.#edge.valueBytes,
      features: featuresOf({ versions }),
    }
  }

  /** The client library compares the two random ids before it sends its token. The name follows in the answer to `auth`. */
  #identityFor(caller: Caller, node: string, cluster: string) {
    const { access, nodeName } = this.#edge
    if (access.rejectsCertificate(caller.certificate))
      return { node: WITHHELD, name: WITHHELD, cluster: WITHHELD }
    return { node, name: access.isStranger(caller) ? node : nodeName, cluster }
  }

  #lookEverySecond(): void {
    this.#looking ??= setInterval(() => this.#look(), LOOK_MS).unref()
  }

  #look(): void {
    if (this.#connections.size === 0) {
      clearInterval(this.#looking)
      this.#looking = undefined
      return
    }
    const nowMs = this.#edge.clock.monotonicMs()
    for (const connection of this.#connections) connection.tick(nowMs)
    this.#tellTopology()
  }

  /** To those who asked for it once, when it has changed. */
  #tellTopology(): void {
    const wanting = [...this.#connections].filter(
      ({ wantsTopology, isStranger }) => wantsTopology && !isStranger,
    )
    if (wanting.length === 0) {
      this.#topologySign = ''
      return
    }
    const { database } = this.#edge
    const sign = topologySign(database)
    const before = this.#topologySign
    this.#topologySign = sign
    // What it was when the first one asked is not known: it is told once more.
    if (sign === before) return
    const message = { op: 'topology', ...topologyOf(database) }
    for (const connection of wanting) connection.push(message)
  }
}
