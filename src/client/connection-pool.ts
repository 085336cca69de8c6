/**
 * All links of one client: to the URLs that it was given, which are never forgotten, and to the nodes that the cluster tells of. An advertised address is used
 * only when the very member answers there; behind a port mapping or a balancer it may lead elsewhere, or nowhere.
 */
import type { ClientEvent } from './client.js'
import { Connection, type ConnectionEvents, type Hello } from './connection.js'
import type { Platform, Timer } from './platform.js'
import type { Fields, Reply, Target, TargetQuery, Targets } from './target.js'
import { type Member, Topology, type TopologyMessage } from './topology.js'

export interface PoolOptions {
  readonly urls: readonly string[]
  /** Also connect to addresses that members advertise. */
  readonly direct: boolean
  readonly timeoutMs: number
  readonly token: (() => Promise<string>) | undefined
  readonly emit: (event: ClientEvent) => void
}

interface Endpoint {
  readonly address: string
  /** The member that is to answer there; undefined: a URL that was given. */
  readonly member: string | undefined
  /** Several while connections race. */
  connections: Connection[]
  failures: number
  notBeforeMs: number
  lastError: string
}

const FIRST_BACKOFF_MS = 50
const MAX_BACKOFF_MS = 5_000
/** An address at which somebody else answered is tried again after this. */
const WRONG_NODE_BACKOFF_MS = 60_000
/** Connections of one client. */
const MAX_CONNECTIONS = 64
/** Connections that may race to one address. */
const MAX_RACING = 4
/** Calls under way for each open link: what a node takes on one connection. */
const CALLS_PER_CONNECTION = 1_024
const DIAL_POLL_MS = 50
/** So long a node may take to hang up. */
const CLOSE_MS = 1_000

export class ConnectionPool implements Targets, ConnectionEvents {
  readonly #platform: Platform
  readonly #options: PoolOptions
  readonly #endpoints: Endpoint[]
  readonly #connections = new Set<Connection>()
  /** Calls that wait for a link with room, in their order. */
  readonly #waiting = new Set<() => void>()
  #dialTimer: Timer | undefined
  #topology: Topology | undefined
  /** The link over which changes of the topology come. */
  #topologySource: Connection | undefined
  #turn = 0
  #whenClosed: (() => void) | undefined
  cluster = ''

  constructor(platform: Platform, options: PoolOptions) {
    this.#platform = platform
    this.#options = options
    this.#endpoints = options.urls.map((address) => newEndpoint(address, undefined))
  }

  /** Of the URLs that were given. */
  get connectErrors(): readonly { readonly address: string; readonly reason: string }[] {
    return this.#endpoints.flatMap(({ member, address, lastError }) =>
      member === undefined ? { address, reason: lastError || 'no answer yet' } : [],
    )
  }

  get token(): (() => Promise<string>) | undefined {
    return this.#options.token
  }

  get open(): readonly Connection[] {
    return [...this.#connections].filter(({ state }) => state === 'open')
  }

  get isReachable(): boolean {
    return this.open.some((connection) => connection.isUsable)
  }

  get capacity(): number {
    let open = 0
    for (const { state } of this.#connections) if (state === 'open') open++
    return CALLS_PER_CONNECTION * Math.max(1, open)
  }

  /** Hangs up; resolves when all sockets have gone. */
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

  choose({ fields, isWrite, tried }: TargetQuery): Target | undefined {
    const nowMs = this.#platform.monotonicMs()
    const connections: Connection[] = []
    for (const connection of this.#connections) {
      if (!connection.hasCapacity) continue
      if (connection.isStale(nowMs)) connection.probe()
      else connections.push(connection)
    }
    if (connections.length < this.#endpoints.length) this.#dialDue()
    if (connections.length === 0) return undefined
    const fresh =
      tried.length === 0 ? connections : connections.filter((connection) => !tried.includes(connection))
    const owners = this.#preferNear(this.#ownersAmong(fresh, fields), isWrite)
    if (isWrite && owners.length > 0) return owners[0]
    return this.#leastBusy(
      owners.length > 0 ? owners : fresh.length > 0 ? this.#preferNear(fresh, isWrite) : connections,
    )
  }

  wait(again: () => void): () => void {
    this.#waiting.add(again)
    this.#keepDialing()
    return () => this.#waiting.delete(again)
  }

  checkHello(connection: Connection, { node, cluster }: Hello): string | undefined {
    const endpoint = this.#endpointOf(connection)
    if (cluster === '') return 'the node has no cluster yet'
    if (endpoint?.member !== undefined && (cluster !== this.cluster || node !== endpoint.member)) {
      endpoint.notBeforeMs = this.#platform.monotonicMs() + WRONG_NODE_BACKOFF_MS
      return 'another node answers there'
    }
    // A cluster that was made anew behind the same URLs is taken when nothing is left of the old one.
    const isAlone = ![...this.#connections].some((other) => other !== connection && other.hello !== undefined)
    if (cluster !== this.cluster && !isAlone) return 'the node belongs to another cluster'
    this.cluster = cluster
    return undefined
  }

  opened(connection: Connection): void {
    const endpoint = this.#endpointOf(connection)
    if (endpoint !== undefined) Object.assign(endpoint, { failures: 0, lastError: '' })
    this.#options.emit({ type: 'connected', address: connection.address, node: connection.hello!.name })
    for (const other of endpoint?.connections ?? []) if (other !== connection) other.retire()
    this.#topologySource ??= this.#askTopology(connection)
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
    if (this.#topologySource === connection) {
      const [other] = this.open
      this.#topologySource = other && this.#askTopology(other)
    }
    if (connection.wasOpen || !isReplaced)
      this.#options.emit({ type: 'disconnected', address: connection.address, reason })
    this.capacityChanged()
  }

  /** An address that failed is left alone for a while, longer each time. */
  #backOff(endpoint: Endpoint, lastError: string): void {
    const pauseMs = Math.min(FIRST_BACKOFF_MS * 2 ** endpoint.failures, MAX_BACKOFF_MS)
    const untilMs = this.#platform.monotonicMs() + pauseMs * (0.5 + this.#platform.random())
    endpoint.lastError = lastError
    endpoint.failures++
    endpoint.notBeforeMs = Math.max(endpoint.notBeforeMs, untilMs)
  }

  capacityChanged(): void {
    for (const again of this.#waiting) {
      if (!this.open.some(({ hasCapacity }) => hasCapacity)) return
      this.#waiting.delete(again)
      again()
    }
  }

  /** What took one connection (a NAT, a sleep) may have taken all. Probing them together costs one wait, not one each. */
  stalled(): void {
    this.#dialDue()
    for (const connection of this.open) if (connection.inFlight === 0) connection.probe()
  }

  notified(_link: Connection, message: Reply & { readonly op: string }): void {
    if (message.op === 'topology') this.#updateTopology(message as unknown as TopologyMessage)
  }

  #askTopology(connection: Connection): Connection {
    connection.ask({ op: 'topology' }, (reply) => {
      if (reply.status === 'ok') this.#updateTopology(reply as unknown as TopologyMessage)
    })
    return connection
  }

  #updateTopology(message: TopologyMessage): void {
    const before = this.#topology
    this.#topology = new Topology(message)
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
  }

  /**
   * By TLS where the member speaks it. Where it does not say so, something before it may: so a client that was given nothing but https:// never speaks in the clear, and reaches
   * those that know no TLS yet over the others.
   */
  #urlOf({ address, tls = address.endsWith('/') }: Member): string {
    const isSecure = tls || this.#options.urls.every((url) => url.startsWith('https:'))
    return `${isSecure ? 'https' : 'http'}://${address.replace(/\/$/, '')}`
  }

  /** A member that answers at a URL that was given needs no second link. Connections race only while none works. */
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

  /** Connects where that is due. */
  #dialDue(): void {
    if (this.#whenClosed !== undefined) return
    const nowMs = this.#platform.monotonicMs()
    for (const endpoint of this.#endpoints) {
      if (nowMs < endpoint.notBeforeMs || !this.#mayDial(endpoint)) continue
      const connection = new Connection(this.#platform, endpoint.address, this.#options.timeoutMs, this)
      endpoint.connections.push(connection)
      this.#connections.add(connection)
    }
  }

  #endpointOf(connection: Connection): Endpoint | undefined {
    return this.#endpoints.find((endpoint) => endpoint.connections.includes(connection))
  }

  /** Links to owners of the key, in the order of its preference list; those that the cluster sees answering first. */
  #ownersAmong(connections: readonly Connection[], { bucket, key }: Fields): readonly Connection[] {
    if (key === undefined || this.#topology === undefined) return []
    const up: Connection[] = []
    const down: Connection[] = []
    for (const owner of this.#topology.ownersOf(bucket as string | Uint8Array, key as string | Uint8Array)) {
      const connection = connections.find(({ hello }) => hello?.node === owner.id)
      if (connection !== undefined) (isUp(owner) ? up : down).push(connection)
    }
    return up.length > 0 ? up : down
  }

  /** Without those that answer much later than the nearest does; now and then one of them alone, to see whether it still does. */
  #preferNear(connections: readonly Connection[], isWrite: boolean): readonly Connection[] {
    const nearestMs = connections.reduce(
      (least, connection) => Math.min(least, connection.latencyOf(isWrite).minMs),
      Number.POSITIVE_INFINITY,
    )
    const far = connections.filter((connection) => connection.latencyOf(isWrite).isFar(nearestMs))
    if (far.length === 0) return connections
    const nowMs = this.#platform.monotonicMs()
    const tried = far.find((connection) => connection.latencyOf(isWrite).mayTry(nowMs))
    return tried === undefined ? connections.filter((connection) => !far.includes(connection)) : [tried]
  }

  #leastBusy(connections: readonly Connection[]): Connection {
    const first = this.#turn++ % connections.length
    let best = connections[first]!
    for (const connection of connections) if (connection.inFlight < best.inFlight) best = connection
    return best
  }

  /** While somebody waits, addresses are dialled as their pauses end. */
  #keepDialing(): void {
    this.#dialDue()
    this.#dialTimer ??= this.#platform.later(DIAL_POLL_MS, () => {
      this.#dialTimer = undefined
      if (this.#waiting.size > 0) this.#keepDialing()
    })
  }
}

function newEndpoint(address: string, member: string | undefined): Endpoint {
  return { address, member, connections: [], failures: 0, notBeforeMs: 0, lastError: '' }
}

function isUp({ liveness }: Member): boolean {
  return liveness === 'up' || liveness === 'self'
}
