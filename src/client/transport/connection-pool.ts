/**
 * The WebSocket connections of one client, and the choice among them. The pool keeps its configured URLs for ever, and
 * discovers further nodes from the topology. It uses an advertised address only if the expected member answers there:
 * behind a port mapping or load balancer it may lead elsewhere, or nowhere.
 */

import { backoffMs, jittered } from '../../common/backoff.js'
import { isAtomicRequest } from '../../common/operations.js'
import type { ClientEvent } from '../events.js'
import type { Platform, Timer } from '../platform.js'
import { Connection, type ConnectionEvents, type Hello } from './connection.js'
import { type Home, NodeChoice } from './node-choice.js'
import { NodeStanding } from './node-health.js'
import type { Fields, Reply, Target, TargetQuery, Targets } from './target.js'
import { noTokenText, type TokenEvent, type TokenSource } from './token-source.js'
import { groupOfListing, type Member, Topology, type TopologyMessage } from './topology.js'

export interface PoolOptions {
  readonly urls: readonly string[]
  /** Also connect to addresses that members advertise. */
  readonly direct: boolean
  readonly zone?: string | undefined
  readonly timeoutMs: number
  readonly token: TokenSource | undefined
  readonly emit: (event: ClientEvent) => void
}

interface Endpoint {
  readonly address: string
  /** The id of the expected member. Undefined for a configured URL. */
  readonly member: string | undefined
  /** There are several while attempts to connect race each other. */
  connections: Connection[]
  readonly standing: NodeStanding
  failures: number
  notBeforeMs: number
  lastError: string
  /** When `lookBehind` may dial it again. */
  nextLookMs: number
}

const FIRST_BACKOFF_MS = 50
const MAX_BACKOFF_MS = 5_000
const WRONG_NODE_BACKOFF_MS = 60_000
const MAX_CONNECTIONS = 64
/** The most attempts that may race to connect to one address. */
const MAX_RACING = 4
/** The number of requests that a node accepts at a time on one connection. */
const CALLS_PER_CONNECTION = 1_024
const LOOK_BEHIND_MS = 1_000
const DIAL_POLL_MS = 50
/** After the first connection, calls wait for one in the given zone for this share of the timeout. */
const HOME_WAIT_SHARE = 0.2
/** How long a node may take to close a connection. */
const CLOSE_MS = 1_000

export class ConnectionPool implements Targets, ConnectionEvents {
  readonly #platform: Platform
  readonly #options: PoolOptions
  readonly #endpoints: Endpoint[]
  readonly #connections = new Set<Connection>()
  /** Calls that wait for a connection with capacity, oldest first. */
  readonly #waiting = new Set<() => void>()
  /** For each connection that `lookBehind` opens, the node that it must not lead to. */
  readonly #avoided = new WeakMap<Connection, string>()
  #dialTimer: Timer | undefined
  #topology: Topology | undefined
  /** The connection that receives topology updates. */
  #topologySource: Connection | undefined
  #awaitsTopology = false
  readonly #choice: NodeChoice<Connection>
  #homeDueMs: number | undefined
  #turn = 0
  /** The last call of the `token` function for requests that were FORBIDDEN. */
  #renewal: { readonly sinceMs: number; readonly done: Promise<void> } | undefined
  /** While the user is signed out: when the function may be asked again. */
  #nextAskMs = 0
  #whenClosed: (() => void) | undefined
  cluster = ''

  constructor(platform: Platform, options: PoolOptions) {
    this.#platform = platform
    this.#options = options
    this.#choice = new NodeChoice(platform, options.zone)
    this.#endpoints = options.urls.map((address) => newEndpoint(address, undefined))
    options.token?.listen((event) => this.#tokenChanged(event))
  }

  /** The last error of each configured URL. */
  get connectErrors(): readonly { readonly address: string; readonly reason: string }[] {
    return this.#endpoints.flatMap(({ member, address, lastError, connections }) => {
      const silence = connections.some((one) => one.isLookingUp)
        ? 'no name server has answered yet'
        : 'no answer yet'
      return member === undefined ? { address, reason: lastError || silence } : []
    })
  }

  get token(): (() => Promise<string>) | undefined {
    return this.#options.token?.ask
  }

  /**
   * Asks for a new token. The old one stays in use meanwhile, so a function that is slow or fails holds up only the
   * requests that were refused.
   */
  renewToken(sentMs: number): Promise<void> {
    if (this.#renewal === undefined || this.#renewal.sinceMs <= sentMs) {
      const sinceMs = this.#platform.monotonicMs()
      this.#renewal = { sinceMs, done: this.token!().then((token) => this.#authenticate(token)) }
    }
    return this.#renewal.done
  }

  #authenticate(token: string | Promise<string>): void {
    for (const connection of this.#connections)
      if (connection.state === 'open' || connection.state === 'greeted') void connection.authenticate(token)
  }

  #tokenChanged(event: TokenEvent): void {
    const { ask, failure } = this.#options.token!
    if (event === 'signed-out') {
      for (const connection of this.#connections) connection.abandon(noTokenText(failure!.cause))
      return
    }
    // The `token` function is asked even without a connection: a page that is offline must see a sign-out.
    const token = ask()
    token.catch(() => {})
    this.#authenticate(token)
    this.#dialAtOnce()
  }

  /** Dials without the backoff, because connections may have failed only for lack of a token. */
  #dialAtOnce(): void {
    for (const endpoint of this.#endpoints) endpoint.notBeforeMs = 0
    if (this.#waiting.size > 0) this.#dialDue()
  }

  /** No node is dialled without a user. A waiting call gets the function's answer instead: it ends, or there is a token again. */
  #askWhileSignedOut(): void {
    const nowMs = this.#platform.monotonicMs()
    if (nowMs < this.#nextAskMs || this.#waiting.size === 0) return
    this.#nextAskMs = nowMs + this.#options.timeoutMs
    const answered = (): void => {
      this.#nextAskMs = 0
      this.#dialAtOnce()
    }
    this.token!().then(answered, answered)
  }

  get open(): readonly Connection[] {
    return [...this.#connections].filter(({ state }) => state === 'open')
  }

  get isReachable(): boolean {
    return this.open.some((connection) => connection.isUsable)
  }

  get capacity(): number {
    return (
      CALLS_PER_CONNECTION *
      Math.max(1, this.#choice.zones.among(this.open, this.#choice.zones.hasLocalCalls).length)
    )
  }

  /** The healthy connections in the client's zones. Calls wait for them while they are busy: another zone may lack its latest writes. */
  #preferred({ zone, healthy }: Home<Connection>): readonly Connection[] {
    return this.#awaitsHome(zone) ? [] : healthy
  }

  /** True shortly after the start, while calls still wait for a connection in the configured zone. */
  #awaitsHome(home: readonly Connection[]): boolean {
    const { given } = this.#choice.zones
    if (given === undefined || home.some(({ zone = given }) => zone === given)) return false
    const isLooking = this.#awaitsTopology || [...this.#connections].some(({ wasOpen }) => !wasOpen)
    return isLooking && this.#platform.monotonicMs() < this.#homeDueMs!
  }

  /** Resolves when all sockets have closed. */
  async close(): Promise<void> {
    this.#dialTimer?.cancel()
    if (this.#connections.size === 0) return
    const gone = new Promise<void>((resolve) => {
      this.#whenClosed = resolve
    })
    for (const connection of this.#connections) connection.close()
    const terminate = this.#platform.later(CLOSE_MS, () => {
      for (const connection of this.#connections) connection.abandon('closed')
    })
    await gone
    terminate.cancel()
  }

  choose(query: TargetQuery): Target | undefined {
    const { fields, isWrite, tried, areBusy } = query
    const nowMs = this.#platform.monotonicMs()
    const connections: Connection[] = []
    for (const connection of this.#connections) {
      if (!connection.hasCapacity) continue
      if (connection.isStale(nowMs)) connection.probe()
      else connections.push(connection)
    }
    if (connections.length < this.#endpoints.length) this.#dialDue()
    const home = this.#preferred(this.#choice.homeOf(query, this.open))
    const hasFailed = (one: Connection) =>
      areBusy ? !isWrite && one.isStalled : one.isStalled || tried.includes(one)
    // A read that is not `local` leaves the zone as soon as all its nodes there are silent.
    const mayLeave = tried.length > 0 || (!isWrite && fields.r !== 'local' && home.length > 0)
    const staysHome = home.length < this.#connections.size && !(mayLeave && home.every(hasFailed))
    const allowed = staysHome ? connections.filter((one) => home.includes(one)) : connections
    if (allowed.length === 0) return undefined
    const fresh = tried.length === 0 ? allowed : allowed.filter((one) => !tried.includes(one))
    const owners = this.#choice.amongOwners(query, this.#ownersAmong(fresh, fields))
    // The requests of an atomic key queue at its first owner.
    if (owners.length > 0 && (isWrite || fields.op === 'atomic.get')) return owners[0]
    // Watches of the same keys share their work on one node.
    if (fields.op === 'watch') return fresh[0] ?? allowed[0]
    if (owners.length > 0) return this.#leastBusy(owners)
    return this.#leastBusy(fresh.length > 0 ? this.#choice.amongOthers(query, fresh) : allowed)
  }

  get sickNodes(): number {
    return this.#choice.health.sickNodes
  }

  wait(again: () => void): () => void {
    this.#waiting.add(again)
    this.#keepDialing()
    return () => this.#waiting.delete(again)
  }

  /** A configured URL may be a balancer's. If another node answers there, its connection replaces the target. */
  lookBehind(target: Target): void {
    const connection = target as Connection
    const endpoint = this.#endpointOf(connection)
    const nowMs = this.#platform.monotonicMs()
    if (endpoint === undefined || endpoint.member !== undefined || this.#whenClosed !== undefined) return
    if (endpoint.connections.length > 1 || nowMs < endpoint.nextLookMs) return
    endpoint.nextLookMs = nowMs + LOOK_BEHIND_MS
    this.#avoided.set(this.#dial(endpoint), connection.hello!.node)
  }

  checkHello(connection: Connection, { node, cluster }: Hello): string | undefined {
    const endpoint = this.#endpointOf(connection)
    if (cluster === '') return 'the node has no cluster yet'
    if (this.#avoided.get(connection) === node) return 'the same node answers there'
    if (endpoint?.member !== undefined && (cluster !== this.cluster || node !== endpoint.member)) {
      endpoint.notBeforeMs = this.#platform.monotonicMs() + WRONG_NODE_BACKOFF_MS
      return 'another node answers there'
    }
    // A new cluster behind the same URLs is accepted once no connection to the old one is left.
    const isAlone = ![...this.#connections].some((other) => other !== connection && other.hello !== undefined)
    if (cluster !== this.cluster && !isAlone) return 'the node belongs to another cluster'
    this.cluster = cluster
    return undefined
  }

  opened(connection: Connection): void {
    const endpoint = this.#endpointOf(connection)
    if (endpoint !== undefined) Object.assign(endpoint, { failures: 0, lastError: '' })
    connection.standing.reached()
    this.#homeDueMs ??= this.#platform.monotonicMs() + this.#options.timeoutMs * HOME_WAIT_SHARE
    connection.locate(connection.hello!.zone ?? this.#topology?.zoneOf(connection.hello!.node))
    this.#topologySource ??= this.#askTopology(connection)
    // Both can make calls choose, so they come last: a connection whose zone is unknown counts as near.
    this.#options.emit({ type: 'connected', address: connection.address, node: connection.hello!.name })
    for (const other of endpoint?.connections ?? []) if (other !== connection) other.retire()
    this.capacityChanged()
  }

  closed(connection: Connection, reason: string): void {
    this.#connections.delete(connection)
    if (this.#connections.size === 0) this.#whenClosed?.()
    const endpoint = this.#endpointOf(connection)
    if (endpoint !== undefined)
      endpoint.connections = endpoint.connections.filter((other) => other !== connection)
    const isReplaced = endpoint?.connections.some((other) => other.isUsable)
    if (endpoint !== undefined && !isReplaced) this.#backOff(endpoint, reason)
    if (connection.wasOpen && this.open.length === 0) this.#endLongBackoffs()
    if (this.#topologySource === connection) {
      const [other] = this.open
      this.#topologySource = other && this.#askTopology(other)
    }
    if (connection.wasOpen || !isReplaced)
      this.#options.emit({ type: 'disconnected', address: connection.address, reason })
    this.capacityChanged()
  }

  /** Delays the next dial, with exponential backoff and jitter. */
  #backOff(endpoint: Endpoint, lastError: string): void {
    const pauseMs = backoffMs(endpoint.failures++, FIRST_BACKOFF_MS, MAX_BACKOFF_MS)
    const untilMs = this.#platform.monotonicMs() + jittered(pauseMs, this.#platform.random())
    endpoint.lastError = lastError
    endpoint.notBeforeMs = Math.max(endpoint.notBeforeMs, untilMs)
  }

  /**
   * In a rolling restart, the other nodes are back by the time the last connection closes. The first backoff stays, or
   * two nodes that drop each new connection would be dialled in turns without a pause.
   */
  #endLongBackoffs(): void {
    for (const endpoint of this.#endpoints) if (endpoint.failures > 1) endpoint.notBeforeMs = 0
  }

  capacityChanged(): void {
    // A call that has to wait again goes to the end of the queue.
    let left = this.#waiting.size
    for (const again of this.#waiting) {
      if (left-- === 0) return
      const home = this.#choice.home(this.open, this.#choice.zones.hasLocalCalls)
      if (!this.#preferred(home).some(({ hasCapacity }) => hasCapacity)) return
      this.#waiting.delete(again)
      again()
    }
  }

  /** A NAT timeout or a suspend may have broken all connections. Probing them together costs only one wait. */
  stalled(): void {
    this.#dialDue()
    for (const connection of this.open) if (connection.inFlight === 0) connection.probe()
  }

  answered(connection: Connection, fields: Fields, reply: Reply, ms: number): void {
    this.#choice.health.learn(connection, fields, reply, ms, connection.lastHeardMs)
  }

  shouldLeave(connection: Connection): boolean {
    if (connection.standing.saysSick) this.#dialDue()
    return this.#choice.health.shouldLeave(connection, this.open)
  }

  notified(_link: Connection, message: Reply & { readonly op: string }): void {
    if (message.op === 'topology') this.#updateTopology(message as unknown as TopologyMessage)
  }

  #askTopology(connection: Connection): Connection {
    this.#awaitsTopology = true
    connection.ask({ op: 'topology' }, (reply) => {
      this.#awaitsTopology = false
      if (reply.status === 'ok') this.#updateTopology(reply as unknown as TopologyMessage)
    })
    return connection
  }

  #updateTopology(message: TopologyMessage): void {
    const before = this.#topology
    this.#topology = new Topology(message)
    for (const connection of this.open) {
      const { node } = connection.hello!
      connection.locate(this.#topology.zoneOf(node))
      // That is one node's view, and it may be the one that is cut off.
      if (message.members.some((member) => member.id === node && !isUp(member)))
        connection.standing.doubt(this.#platform.monotonicMs())
    }
    if (before?.ringDigest !== message.ringDigest)
      this.#options.emit({ type: 'topology', members: message.members.map(({ name }) => name) })
    if (!this.#options.direct) return
    const present = new Set(message.members.map((member) => `${member.id} ${this.#urlOf(member)}`))
    for (const endpoint of [...this.#endpoints]) {
      const isGone = endpoint.member !== undefined && !present.has(`${endpoint.member} ${endpoint.address}`)
      if (!isGone) continue
      this.#endpoints.splice(this.#endpoints.indexOf(endpoint), 1)
      for (const connection of endpoint.connections) connection.close()
    }
    for (const member of message.members) {
      const url = this.#urlOf(member)
      const isKnown = this.#endpoints.some(
        (endpoint) => endpoint.member === member.id || endpoint.address === url,
      )
      if (!isKnown) this.#endpoints.push(newEndpoint(url, member.id))
    }
    if (this.#choice.zones.given !== undefined) this.#dialDue()
  }

  /**
   * Uses TLS if the member advertises it, or if all configured URLs are https:// (a proxy may terminate TLS). Such a
   * client never sends plaintext, and reaches members without TLS through the others.
   */
  #urlOf({ address, tls }: Member): string {
    const isSecure = tls || this.#options.urls.every((url) => url.startsWith('https:'))
    return `${isSecure ? 'https' : 'http'}://${address}`
  }

  /** A member reached at a configured URL needs no second connection. Connections race only while none works. */
  #mayDial({ member, connections }: Endpoint): boolean {
    if (connections.length > 0)
      return (
        connections.length < MAX_RACING &&
        connections.every((connection) => connection.isStalled) &&
        !this.isReachable
      )
    if (member === undefined) return true
    return this.open.length < MAX_CONNECTIONS && !this.open.some(({ hello }) => hello?.node === member)
  }

  /** Dials the endpoints that need a connection and whose backoff has ended. */
  #dialDue(): void {
    if (this.#whenClosed !== undefined) return
    if (this.#options.token?.isSignedOut) return this.#askWhileSignedOut()
    const nowMs = this.#platform.monotonicMs()
    for (const endpoint of this.#endpoints)
      if (nowMs >= endpoint.notBeforeMs && this.#mayDial(endpoint)) this.#dial(endpoint)
  }

  #dial(endpoint: Endpoint): Connection {
    const connection = new Connection(this.#platform, endpoint.address, this.#options.timeoutMs, this)
    connection.standing = endpoint.standing
    endpoint.connections.push(connection)
    this.#connections.add(connection)
    return connection
  }

  #endpointOf(connection: Connection): Endpoint | undefined {
    return this.#endpoints.find((endpoint) => endpoint.connections.includes(connection))
  }

  /** The connections to the key's owners, in preference order. */
  #ownersAmong(connections: readonly Connection[], fields: Fields): readonly Connection[] {
    const { bucket, key = groupOfListing(fields) } = fields as Record<string, string | Uint8Array>
    if (key === undefined || this.#topology === undefined) return []
    const owners: Connection[] = []
    for (const owner of this.#topology.ownersOf(bucket!, key, isAtomicRequest(fields))) {
      const connection = connections.find(({ hello }) => hello?.node === owner.id)
      if (connection !== undefined) owners.push(connection)
    }
    return owners
  }

  #leastBusy(connections: readonly Connection[]): Connection {
    const first = this.#turn++ % connections.length
    let best = connections[first]!
    for (const connection of connections) if (connection.inFlight < best.inFlight) best = connection
    return best
  }

  /** Redials after each backoff for as long as calls are waiting. */
  #keepDialing(): void {
    this.#dialDue()
    this.#dialTimer ??= this.#platform.later(DIAL_POLL_MS, () => {
      this.#dialTimer = undefined
      // Reads that wait for a silent node may go to another zone.
      if (this.open.some(({ isStalled }) => isStalled))
        for (const again of [...this.#waiting]) if (this.#waiting.delete(again)) again()
      this.capacityChanged()
      if (this.#waiting.size > 0) this.#keepDialing()
    })
  }
}

function newEndpoint(address: string, member: string | undefined): Endpoint {
  return {
    address,
    member,
    standing: new NodeStanding(),
    connections: [],
    failures: 0,
    notBeforeMs: 0,
    lastError: '',
    nextLookMs: 0,
  }
}

function isUp({ liveness }: Member): boolean {
  return liveness === 'up' || liveness === 'self'
}
