/**
 * The connections of clients. Each is an open file, and there is room for so many: one more could take the file that the database needs for its log. When
 * all places are taken, the connection on which nothing was asked for the longest time gives way, so that the next client finds a place: whoever keeps one
 * open knows that the other side may close it. While none is idle newcomers are closed; that is counted, and told in the log now and then.
 */
import type { Server } from 'node:http'
import type { Socket } from 'node:net'
import type { Clock } from '../ports/clock.js'
import type { Log } from '../ports/log.js'
import { setTimeout } from '../real-timers.js'
import type { EdgeSocket } from './http/types.js'

/** How often an idle one is looked for while all places are taken, and how many are remembered of one look. */
const LOOK_MS = 250
const OF_ONE_LOOK = 64
/** Refusals come by the hundred: the first line waits for the others, and the next one for a minute. */
const FIRST_TOLD_MS = 1_000
const TOLD_AGAIN_MS = 60_000

interface Bounds {
  readonly clientConnections: number
  readonly idleGivesWayMs: number
}

/** Has this connection a request that is not yet answered? */
export function isBusy({ latestExchange }: EdgeSocket): boolean {
  if (latestExchange === undefined) return false
  const { response } = latestExchange
  return !response.writableFinished && !response.destroyed
}

export class Connections {
  readonly #bounds: Bounds
  readonly #clock: Clock
  readonly #log: Log
  readonly #open = new Set<Socket>()
  /** Those that speak HTTP, and when they came. A WebSocket is none any more, but has its place. */
  readonly #http = new Map<EdgeSocket, number>()
  /** The idlest last. */
  #idlest: EdgeSocket[] = []
  #looking: NodeJS.Timeout | undefined
  #telling: NodeJS.Timeout | undefined
  #untold = 0
  /** Closed at once, because there was no place. */
  refused = 0
  /** Closed for others. */
  gaveWay = 0

  constructor(bounds: Bounds, clock: Clock, log: Log) {
    this.#bounds = bounds
    this.#clock = clock
    this.#log = log
  }

  get open(): number {
    return this.#open.size
  }

  get http(): Iterable<EdgeSocket> {
    return this.#http.keys()
  }

  serve(server: Server): void {
    server.maxConnections = this.#bounds.clientConnections
    server.on('connection', (socket: Socket) => this.arrived(socket))
    server.on('upgrade', (_request, socket) => this.#http.delete(socket as Socket))
    server.on('drop', () => this.#dropped())
  }

  /** It has a place from now on. */
  arrived(socket: Socket): void {
    this.#open.add(socket)
    this.#http.set(socket, this.#clock.monotonicMs())
    socket.once('close', () => this.gone(socket))
    if (this.#isFull) this.#makeRoom()
  }

  gone(socket: Socket): void {
    this.#open.delete(socket)
    this.#http.delete(socket)
  }

  get #isFull(): boolean {
    return this.open >= this.#bounds.clientConnections
  }

  /** Closes the idlest connection, or looks for one again soon. */
  #makeRoom(): void {
    if (this.#looking !== undefined) return
    if (this.#idlest.length === 0) this.#idlest = this.#findIdlest()
    let idle = this.#idlest.pop()
    while (idle !== undefined && !this.#isIdle(idle)) idle = this.#idlest.pop()
    if (idle !== undefined) {
      this.gaveWay++
      idle.destroy()
      // Its place is free now; that it has closed is told later.
      this.gone(idle)
      return
    }
    this.#looking = setTimeout(() => {
      this.#looking = undefined
      if (this.#isFull) this.#makeRoom()
    }, LOOK_MS).unref()
  }

  #findIdlest(): EdgeSocket[] {
    const idle = [...this.#http.keys()].filter((socket) => this.#isIdle(socket))
    return idle.sort((a, b) => this.#idleSinceMs(b) - this.#idleSinceMs(a)).slice(-OF_ONE_LOOK)
  }

  #isIdle(socket: EdgeSocket): boolean {
    if (socket.destroyed || isBusy(socket)) return false
    return this.#clock.monotonicMs() - this.#idleSinceMs(socket) >= this.#bounds.idleGivesWayMs
  }

  #idleSinceMs(socket: EdgeSocket): number {
    return socket.latestExchange?.answeredMs ?? this.#http.get(socket) ?? Number.POSITIVE_INFINITY
  }

  #dropped(): void {
    this.refused++
    this.#untold++
    this.#telling ??= setTimeout(() => this.#tell(), FIRST_TOLD_MS).unref()
  }

  #tell(): void {
    this.#log.warn('clients-refused', { refused: this.#untold, connections: this.#bounds.clientConnections })
    this.#untold = 0
    this.#telling = setTimeout(() => {
      this.#telling = undefined
      if (this.#untold > 0) this.#tell()
    }, TOLD_AGAIN_MS).unref()
  }
}
