/** What all requests of one HTTP edge share. */

import type { Socket } from 'node:net'
import type { SecureContextOptions } from 'node:tls'
import { limits } from '../limits.js'
import type { Database } from '../node/requests.js'
import type { Audit } from '../ports/audit.js'
import type { Clock } from '../ports/clock.js'
import type { Log } from '../ports/log.js'
import type { SocketHandoff } from '../ports/network.js'
import type { Random } from '../ports/random.js'
import { Access, Hosts } from './access.js'
import { Connections } from './connections.js'
import { type MetricFamily, RequestMetrics } from './request-metrics.js'
import { TokenSealer } from './sealed-token.js'

/** Bounds of the edge; tests make them small, production takes them from `limits`. */
export interface ServerLimits {
  readonly clientConnections: number
  readonly idleEvictionMs: number
  readonly headTimeoutMs: number
  readonly requestTimeoutMs: number
  readonly requestTimeoutCheckMs: number
  readonly keepAliveMs: number
  readonly idleSocketMs: number
  readonly lingerBytes: number
  readonly lingerMs: number
  readonly requestsInFlight: number
  readonly requestBytesInFlight: number
  readonly responseBytesInFlight: number
  readonly closeGraceMs: number
  readonly acceptWaitMs: number
}

/** All processes of a member answer at one port. */
export interface PortSharing {
  /** Which of them this is, from 1. */
  readonly number: number
  /** Whether there are others now. */
  readonly hasOthers: boolean
  readonly socketHandoff?: SocketHandoff<Socket> | undefined
  /** Those that answer in time. */
  readonly metricsOfOthers?: (() => Promise<readonly CoreMetrics[]>) | undefined
}

export interface CoreMetrics {
  readonly core: number
  readonly families: readonly MetricFamily[]
}

export interface ServerOptions {
  readonly database: Database
  readonly clock: Clock
  /** API tokens are made of it. */
  readonly random: Pick<Random, 'bytes'>
  readonly log: Log
  readonly audit: Audit
  /** Lines of the secret file. The first signs tokens, all verify. */
  readonly secrets: readonly Uint8Array[]
  /** Names without port that the node answers to, besides the one on which it listens. */
  readonly allowedHosts: readonly string[]
  /** Origins whose web pages may connect, besides the node's own; `*` for all. */
  readonly allowedOrigins?: readonly string[]
  /** Nobody is served without a valid API token, health checks apart. */
  readonly requireAuth?: boolean | undefined
  /** Nor without a good certificate of its own; `certificate` says whose are good. */
  readonly requireClientCertificate?: boolean | undefined
  /** Clients speak TLS, and nothing else. The edge stops it when it closes. */
  readonly certificate?: ServerCertificate | undefined
  readonly version: string
  readonly nodeName: string
  /** Where the node is one of several processes of its member. */
  readonly sharing?: PortSharing | undefined
  /** The largest value. Default `limits.valueBytes`. */
  readonly valueBytes?: number
  readonly bounds?: Partial<ServerLimits>
}

export class ServerState {
  readonly database: Database
  readonly clock: Clock
  readonly random: Pick<Random, 'bytes'>
  readonly log: Log
  readonly audit: Audit
  /** Of contexts and cursors. */
  readonly tokens: TokenSealer
  /** What callers may do. */
  readonly access: Access
  readonly measurements = new RequestMetrics()
  /** The same of requests that came by WebSocket. */
  readonly socketMetrics = new RequestMetrics()
  readonly bounds: ServerLimits
  readonly connections: Connections
  readonly valueBytes: number
  readonly version: string
  readonly nodeName: string
  readonly sharing: PortSharing | undefined
  readonly allowedOrigins: readonly string[]
  hosts: Hosts
  /** Where clients speak TLS. */
  readonly certificate: ServerCertificate | undefined
  handshakes: { readonly failed: number } | undefined
  /** Once true, balancers are told to send nothing more. */
  draining = false
  /** Once true, the last answer of each connection closes it. What was on its way is still served: a balancer may have sent it before it could know. */
  closing = false
  /** Once true, every request is refused. */
  refusing = false
  /** Requests admitted and not yet answered; their bodies may still be arriving. */
  inFlight = 0
  /** Of them, those given to the database. */
  inProgress = 0
  /** Connections that wait unread. */
  waitingConnections = 0
  /** Bytes of bodies received and not yet answered. */
  requestBytes = 0
  /** Bytes of large answers that their clients have not yet taken. */
  responseBytes = 0
  readonly #allowedHosts: readonly string[]
  readonly #requestIdPrefix: string
  #requests = 0

  constructor(options: ServerOptions) {
    this.database = options.database
    this.clock = options.clock
    this.random = options.random
    this.log = options.log
    this.audit = options.audit
    this.tokens = new TokenSealer(options.secrets, () => options.database.clusterId)
    const { database, clock, secrets, requireAuth: required = false } = options
    const { requireClientCertificate: certificateRequired = false } = options
    this.access = new Access({ database, clock, secrets, required, certificateRequired })
    this.bounds = { ...limits, ...options.bounds }
    this.connections = new Connections(this.bounds, this.clock, this.log)
    this.valueBytes = options.valueBytes ?? limits.valueBytes
    this.certificate = options.certificate
    this.version = options.version
    this.nodeName = options.nodeName
    this.sharing = options.sharing
    this.allowedOrigins = options.allowedOrigins ?? []
    this.#allowedHosts = options.allowedHosts
    this.hosts = new Hosts(this.#allowedHosts)
    // Restarts have other prefixes; the wall clock serves as a name here, not as an order.
    this.#requestIdPrefix = Math.floor(options.clock.wallMs()).toString(36)
  }

  /** Sets which Hosts are answered, by the address on which the edge listens. */
  listensOn(host: string): void {
    this.hosts = new Hosts([host, ...this.#allowedHosts])
  }

  /** A name for one request in log and answer, made only where it is needed: for errors. */
  requestId(): string {
    this.#requests++
    return `${this.#requestIdPrefix}-${this.#requests.toString(36)}`
  }
}

/** What a node shows its clients; another one may be in force from one connection to the next. */
export interface ServerCertificate {
  /** With `ca` clients are asked for certificates of these authorities. Other options are another object. */
  readonly options: SecureContextOptions
  /** On the wall clock. */
  readonly endsMs: number
  /** The same of the last authority whose certificates clients may show. */
  readonly clientAuthoritiesEndMs?: number | undefined
  stop(): void
}
