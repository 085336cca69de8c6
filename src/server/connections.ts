/**
 * Limits the number of client connections, which could otherwise use up the file descriptors that storage needs. At
 * the limit, the connection that has been idle longest is closed, as keep-alive clients must expect. If none is idle,
 * new connections are refused, counted, and logged at intervals.
 */
import type { Server } from 'node:http'
import type { Socket } from 'node:net'
import { setTimeout } from '../common/real-timers.js'
import type { Clock } from '../ports/clock.js'
import type { Log } from '../ports/log.js'
import type { ClientSocket } from './http/types.js'

/** How often to search for idle connections while at the limit, and how many to keep from one search. */
const POLL_MS = 250
const EVICTION_CANDIDATES = 64
/** Refusals come in bursts, so the first log line waits for the rest, and the next one for a minute. */
const FIRST_LOG_MS = 1_000
const LOG_INTERVAL_MS = 60_000

interface Bounds {
  readonly clientConnections: number
  readonly idleEvictionMs: number
}

/** True if the connection has an unfinished response. */
export function isBusy({ latestExchange }: ClientSocket): boolean {
  if (latestExchange === undefined) return false
  const { response } = latestExchange
  return !response.writableFinished && !response.destroyed
}

export class Connections {
  readonly #bounds: Bounds
  readonly #clock: Clock
  readonly #log: Log
  readonly #open = new Set<Socket>()
  /** HTTP connections and their arrival times. A WebSocket leaves this map but still counts as open. */
  readonly #http = new Map<ClientSocket, number>()
  /** Candidates for eviction, the longest idle last. */
  #idlest: ClientSocket[] = []
  #polling: NodeJS.Timeout | undefined
  #logTimer: NodeJS.Timeout | undefined
  #unlogged = 0
  /** New connections closed because of the limit. */
  refused = 0
  /** Idle connections closed in favour of new ones. */
  evicted = 0

  constructor(bounds: Bounds, clock: Clock, log: Log) {
    this.#bounds = bounds
    this.#clock = clock
    this.#log = log
  }

  get open(): number {
    return this.#open.size
  }

  get http(): Iterable<ClientSocket> {
    return this.#http.keys()
  }

  serve(httpServer: Server): void {
    httpServer.maxConnections = this.#bounds.clientConnections
    httpServer.on('connection', (socket: Socket) => this.arrived(socket))
    httpServer.on('upgrade', (_request, socket) => this.#http.delete(socket as Socket))
    httpServer.on('drop', () => this.#dropped())
  }

  arrived(socket: Socket): void {
    this.#open.add(socket)
    this.#http.set(socket, this.#clock.monotonicMs())
    socket.once('close', () => this.gone(socket))
    if (this.#isFull) this.#evictIdle()
  }

  gone(socket: Socket): void {
    this.#open.delete(socket)
    this.#http.delete(socket)
  }

  get #isFull(): boolean {
    return this.open >= this.#bounds.clientConnections
  }

  /** Closes the idlest connection, or looks for one again soon. */
  #evictIdle(): void {
    if (this.#polling !== undefined) return
    if (this.#idlest.length === 0) this.#idlest = this.#findIdlest()
    let idle = this.#idlest.pop()
    while (idle !== undefined && !this.#isIdle(idle)) idle = this.#idlest.pop()
    if (idle !== undefined) {
      this.evicted++
      idle.destroy()
      // Free the slot now; the close event comes later.
      this.gone(idle)
      return
    }
    this.#polling = setTimeout(() => {
      this.#polling = undefined
      if (this.#isFull) this.#evictIdle()
    }, POLL_MS).unref()
  }

  #findIdlest(): ClientSocket[] {
    const idle = [...this.#http.keys()].filter((socket) => this.#isIdle(socket))
    return idle.sort((a, b) => this.#idleSinceMs(b) - this.#idleSinceMs(a)).slice(-EVICTION_CANDIDATES)
  }

  #isIdle(socket: ClientSocket): boolean {
    if (socket.destroyed || isBusy(socket)) return false
    return this.#clock.monotonicMs() - this.#idleSinceMs(socket) >= this.#bounds.idleEvictionMs
  }

  #idleSinceMs(socket: ClientSocket): number {
    return socket.latestExchange?.answeredMs ?? this.#http.get(socket) ?? Number.POSITIVE_INFINITY
  }

  #dropped(): void {
    this.refused++
    this.#unlogged++
    this.#logTimer ??= setTimeout(() => this.#logRefusals(), FIRST_LOG_MS).unref()
  }

  #logRefusals(): void {
    this.#log.warn('clients-refused', {
      refused: this.#unlogged,
      connections: this.#bounds.clientConnections,
    })
    this.#unlogged = 0
    this.#logTimer = setTimeout(() => {
      this.#logTimer = undefined
      if (this.#unlogged > 0) this.#logRefusals()
    }, LOG_INTERVAL_MS).unref()
  }
}
