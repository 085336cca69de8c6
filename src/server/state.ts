/** The options, services and counters that all requests of one server share. */

import type { X509Certificate } from 'node:crypto'
import type { Socket } from 'node:net'
import type { SecureContextOptions } from 'node:tls'
import { type ErrorCode, type Failure, RotundaError } from '../common/errors.js'
import { limits } from '../common/limits.js'
import { clearTimeout, setTimeout } from '../common/real-timers.js'
import type { ShortageJson } from '../common/status/cluster-json.js'
import type { Database } from '../node/1-base/api/database.js'
import type { NextStart } from '../node/1-base/options.js'
import type { Audit } from '../ports/audit.js'
import type { Clock } from '../ports/clock.js'
import type { Log } from '../ports/log.js'
import type { SocketHandoff } from '../ports/network.js'
import type { Random } from '../ports/random.js'
import { Access, type Caller, Hosts } from './access.js'
import { ActivityRecorder } from './activity.js'
import { Connections } from './connections.js'
import { CursorCipher } from './cursor-cipher.js'
import { FairShares, type Holder, idOf, isSubject, type Share } from './fair-shares.js'
import { type InvitationPorts, Invitations } from './invitations.js'
import { KeyShares } from './key-shares.js'
import {
  keyAccessOf,
  type MetricFamily,
  type Operation,
  READ_VERSIONS,
  RequestMetrics,
} from './request-metrics.js'
import type { RotationPorts } from './rotation.js'
import { TokenSealer } from './sealed-token.js'
import { WatchAccess } from './watch-access.js'
import { WatchSlices } from './watch-slices.js'
import { UnfinishedFrames } from './websocket/unfinished-frames.js'

const ROOM_RETRY_MS = 20

/** Taken from `limits`. Tests override them. */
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
  /** This process's number, from 1. */
  readonly number: number
  /** Whether there are others now. */
  readonly hasOthers: boolean
  readonly socketHandoff?: SocketHandoff<Socket> | undefined
  /** Leaves out processes that do not answer in time. */
  readonly metricsOfOthers?: (() => Promise<readonly CoreMetrics[]>) | undefined
}

export interface CoreMetrics {
  readonly core: number
  readonly families: readonly MetricFamily[]
}

export interface ServerOptions {
  readonly database: Database
  readonly clock: Clock
  /** Generates API tokens. */
  readonly random: Pick<Random, 'bytes'>
  readonly log: Log
  readonly audit: Audit
  /** Lines of the secret file. The first signs tokens, all verify. */
  readonly secrets: readonly Uint8Array[]
  /** Names without port that the node answers to, besides the one on which it listens. */
  readonly allowedHosts: readonly string[]
  /** Origins whose web pages may connect, besides the node's own; `*` for all. */
  readonly allowedOrigins?: readonly string[]
  /** Require a valid API token, except for health checks. */
  readonly requireAuth?: boolean | 'once-tokens-exist' | undefined
  /** Callers without a token may make narrow tokens, unless `requireAuth`. */
  readonly anonymousNarrowTokens?: boolean | undefined
  /** Require a client certificate from a CA in `certificate`. */
  readonly requireClientCertificate?: boolean | undefined
  /** Serve only TLS. The server calls `stop` on it when it closes. */
  readonly certificate?: ServerCertificate | undefined
  /** Absent: this process invites no hosts. */
  readonly invitations?: InvitationPorts | undefined
  /** Absent: this process takes no steps of a rotation. */
  readonly rotation?: RotationPorts | undefined
  readonly nextStart?: NextStart | undefined
  readonly version: string
  readonly nodeName: string
  /** Set if the node is one of several processes of its member. */
  readonly sharing?: PortSharing | undefined
  /** The largest value. Default `limits.valueBytes`. */
  readonly valueBytes?: number
  readonly bounds?: Partial<ServerLimits>
}

const DROPPED_SECRET_MS = 3_600_000

export class ServerState {
  readonly database: Database
  readonly clock: Clock
  readonly random: Pick<Random, 'bytes'>
  readonly log: Log
  readonly audit: Audit
  /** Seals contexts and cursors. */
  readonly tokens: TokenSealer
  readonly cursorCipher: CursorCipher
  readonly access: Access
  readonly watchAccess: WatchAccess
  /** Counts the open watches by caller. */
  readonly watchShares = new FairShares()
  /** Counts the live windows among them. */
  readonly windowShares = new FairShares()
  readonly watchSlices = new WatchSlices()
  readonly measurements = new RequestMetrics()
  /** Counts WebSocket requests; `measurements` counts HTTP. */
  readonly socketMetrics = new RequestMetrics()
  /** Reads that found a value, for each of READ_VERSIONS. */
  readonly readVersions = new Float64Array(READ_VERSIONS.length)
  readonly bounds: ServerLimits
  readonly connections: Connections
  readonly unfinishedFrames: UnfinishedFrames
  readonly activity: ActivityRecorder
  readonly valueBytes: number
  readonly version: string
  readonly nodeName: string
  readonly sharing: PortSharing | undefined
  readonly allowedOrigins: readonly string[]
  hosts: Hosts
  readonly certificate: ServerCertificate | undefined
  readonly invitations: Invitations | undefined
  readonly rotation: RotationPorts | undefined
  readonly nextStart: NextStart | undefined
  handshakes: { readonly failed: number } | undefined
  /** Once true, balancers are told to send nothing more. */
  draining = false
  /**
   * Once true, each connection closes after its last response. Requests are still served, since a balancer may not
   * know yet.
   */
  closing = false
  /** Once true, every request is refused. */
  refusing = false
  /** Requests admitted and not yet answered; their bodies may still be arriving. */
  inFlight = 0
  /** The requests in flight that have reached the database. */
  inProgress = 0
  /** Connections that wait unread. */
  waitingConnections = 0
  /** Bytes of bodies received and not yet answered. */
  requestBytes = 0
  /** Bytes of large answers that their clients have not yet taken. */
  responseBytes = 0
  /** The open streams of server-sent events. */
  readonly eventStreams = new Set<{ fail(error: RotundaError): void }>()
  readonly #shares = new FairShares()
  readonly keyShares = new KeyShares()
  readonly #awaitingRoom = new Set<() => void>()
  readonly #allowedHosts: readonly string[]
  readonly #requestIdPrefix: string
  #requests = 0
  /** `access` and `invitations` read this list each time. */
  readonly #secrets: Uint8Array[]
  #forgetting: NodeJS.Timeout | undefined

  constructor(options: ServerOptions) {
    this.database = options.database
    this.clock = options.clock
    this.random = options.random
    this.log = options.log
    this.audit = options.audit
    this.tokens = new TokenSealer(options.secrets, () => options.database.clusterId)
    const secrets = [...options.secrets]
    this.#secrets = secrets
    this.rotation = options.rotation
    const { database, clock, requireAuth: required = false } = options
    const { requireClientCertificate: certificateRequired = false, anonymousNarrowTokens = false } = options
    this.invitations =
      options.invitations && new Invitations(options.invitations, secrets, () => clock.wallMs())
    this.cursorCipher = new CursorCipher(secrets, options.random)
    this.access = new Access({
      database,
      clock,
      secrets,
      sealer: this.tokens,
      required,
      certificateRequired,
      anonymousNarrowTokens,
    })
    this.watchAccess = new WatchAccess(this.access, this.watchSlices)
    this.bounds = { ...limits, ...options.bounds }
    this.connections = new Connections(this.bounds, this.clock, this.log, (...how) =>
      this.crowded('connections', ...how),
    )
    this.unfinishedFrames = new UnfinishedFrames(this.bounds.requestBytesInFlight / 2)
    this.valueBytes = options.valueBytes ?? limits.valueBytes
    this.certificate = options.certificate
    this.nextStart = options.nextStart
    this.version = options.version
    this.nodeName = options.nodeName
    this.activity = new ActivityRecorder(this)
    this.sharing = options.sharing
    this.allowedOrigins = options.allowedOrigins ?? []
    this.#allowedHosts = options.allowedHosts
    this.hosts = new Hosts(this.#allowedHosts)
    // The time only makes ids differ between restarts. It implies no order.
    this.#requestIdPrefix = Math.floor(options.clock.wallMs()).toString(36)
  }

  /** A dropped secret opens contexts and cursors for a while, since calls may be under way with them. It admits nobody. */
  setSecrets(secrets: readonly Uint8Array[]): void {
    const dropped = this.#secrets.filter((one) => !secrets.some((kept) => Buffer.compare(one, kept) === 0))
    this.#secrets.splice(0, this.#secrets.length, ...secrets)
    this.tokens.setSecrets(secrets, dropped)
    this.cursorCipher.setSecrets([...secrets, ...dropped])
    clearTimeout(this.#forgetting)
    if (dropped.length > 0)
      this.#forgetting = setTimeout(() => this.setSecrets(secrets), DROPPED_SECRET_MS).unref()
  }

  /** True while unsent answers take half of their limit. Watches then yield to requests. */
  get isShortOfRoom(): boolean {
    return this.responseBytes >= this.bounds.responseBytesInFlight / 2
  }

  /**
   * True if a connection with this many unsent bytes of watches may be given more. One without any has no write to
   * wait for, so if it is refused, `retry` is called a little later.
   */
  hasRoomForChanges(unsentBytes: number, retry: () => void): boolean {
    if (unsentBytes > 0) return unsentBytes < limits.watchUnsentBytes && !this.isShortOfRoom
    if (this.responseBytes < (this.bounds.responseBytesInFlight * 3) / 4) return true
    if (this.#awaitingRoom.size === 0) setTimeout(() => this.#retryAll(), ROOM_RETRY_MS).unref()
    this.#awaitingRoom.add(retry)
    return false
  }

  #retryAll(): void {
    const retries = [...this.#awaitingRoom]
    this.#awaitingRoom.clear()
    for (const retry of retries) retry()
  }

  /** Tells the node what a client got. Only requests for keys count. */
  noteOutcome(operation: Operation, error: ErrorCode | undefined): void {
    const access = keyAccessOf(operation)
    if (access !== undefined) this.database.answered(access, error)
  }

  /**
   * Takes an in-flight slot, which `release` gives back. Undefined if there is none. `from` is the client's address,
   * which stands for a caller without credentials.
   */
  admit(caller: Caller | undefined, from: string | null | undefined): Share | undefined {
    const { database, bounds } = this
    const id = idOf(caller, from)
    const subject = caller?.narrow?.subject
    const isFull = this.inProgress >= database.requestLimit || this.inFlight >= bounds.requestsInFlight
    const headroom = isFull ? this.#shares.headroom(id, subject) : 1
    if (this.inFlight < bounds.requestsInFlight * headroom && database.admits(this.inProgress, headroom)) {
      this.inFlight++
      return this.#shares.take(id, subject)
    }
    const flooder = this.#shares.flooder(id, subject)
    if (flooder === undefined) return undefined
    flooder.name ??= this.#nameOf(caller, flooder)
    database.flooded(flooder.name, flooder.underWay, flooder.underWay === this.inFlight)
    return undefined
  }

  release(share: Share): void {
    this.inFlight--
    this.#shares.release(share)
  }

  #nameOf(caller: Caller | undefined, share: Share): string {
    const { id, parent } = share
    if (parent !== undefined) {
      const name = this.#nameOf(caller, parent)
      if (!isSubject(share)) return `${name} at ${id}`
      return id === '' ? name : `subject ${JSON.stringify(id)} of ${name}`
    }
    const by = caller && this.access.principalOf(caller)
    if (by && 'token' in by) return `token ${by.token}`
    if (by && 'certificate' in by) return `certificate ${JSON.stringify(by.certificate)}`
    return id === '' ? 'the program that runs the node' : `address ${id}`
  }

  /** Tells the node that one was refused, or else closed for another, and who has most of them. */
  crowded(
    of: ShortageJson['of'],
    isRefused: boolean,
    heaviest?: { readonly holder: Holder; readonly share: Share },
  ): void {
    if (heaviest === undefined) return this.database.crowded(of, isRefused)
    const {
      holder: { caller },
      share,
    } = heaviest
    const token = share.parent ?? share
    // One subject or host is named only if it has most of its token's.
    const blamed = 2 * share.underWay > token.underWay ? share : token
    blamed.name ??= this.#nameOf(caller, blamed)
    const { total = 0, shares } = blamed.subjects ?? {}
    const subjects = 2 * total > blamed.underWay ? shares!.size : 0
    this.database.crowded(of, isRefused, { caller: blamed.name, holds: blamed.underWay, subjects })
  }

  /** Adds the listen address to the allowed hosts. */
  listensOn(host: string): void {
    this.hosts = new Hosts([host, ...this.#allowedHosts])
  }

  /** An exception as an outcome. One that is no RotundaError is a bug, and is logged. */
  failureOf(operation: string, error: unknown): Failure {
    if (error instanceof RotundaError) return { status: 'error', code: error.code, message: error.message }
    logBug(this, operation, error)
    return { status: 'error', code: 'INTERNAL' }
  }

  /** A new id that links an error response to the log. Successful requests get none. */
  requestId(): string {
    this.#requests++
    return `${this.#requestIdPrefix}-${this.#requests.toString(36)}`
  }
}

/** The server's TLS certificate, which may be renewed between connections. */
export interface ServerCertificate {
  /** With `ca`, clients are asked for certificates. A renewal replaces this object. */
  readonly options: SecureContextOptions
  /** When it expires, on the wall clock. */
  readonly endsMs: number
  /** With less time left, it should have been renewed. */
  readonly warningMs: number
  /** The host's time, by which OpenSSL judges certificates. The cluster's may differ. */
  readonly nowMs: number
  /** The CAs in `options`. Only a change of them replaces this list. */
  readonly clientAuthorities?: readonly X509Certificate[] | undefined
  readonly clientAuthoritiesWarningMs?: number | undefined
  /** The advertised host, if the certificate does not name it. */
  readonly lacksHost?: string | undefined
  /** When the next CA for client certificates expires. */
  readonly clientAuthoritiesEndMs?: number | undefined
  stop(): void
}

/**
 * How much of a budget a body takes. Siblings that replicas have merged can make a row larger than the whole budget of
 * a small node, and it must still be read, backed up and restored. So a body counts as just over half at most: one
 * passes at a time, beside ordinary requests.
 */
export function chargedBytes(bytes: number, budgetBytes: number): number {
  return bytes <= limits.valueBytesCeiling
    ? bytes
    : Math.min(bytes, Math.max(limits.valueBytesCeiling, Math.floor(budgetBytes / 2)) + 1)
}

/**
 * Calls the database through `start`. `ended` is called once: before `done` gets the first outcome, or when `start`
 * throws. The exception is passed on.
 */
export function startOnce<Outcome>(
  start: (done: (outcome: Outcome) => void) => void,
  ended: () => void,
  done: (outcome: Outcome) => void,
): void {
  let isOpen = true
  try {
    start((outcome) => {
      if (!isOpen) return
      isOpen = false
      ended()
      done(outcome)
    })
  } catch (error) {
    if (isOpen) ended()
    isOpen = false
    throw error
  }
}

/** Logs and counts an unexpected exception. Returns the request id under which the log has it. */
export function logBug(server: ServerState, operation: string, error: unknown): string {
  const requestId = server.requestId()
  const reason = error instanceof Error ? (error.stack ?? error.message) : String(error)
  server.database.countBug()
  server.log.error('request-failed', { requestId, operation, reason })
  return requestId
}
