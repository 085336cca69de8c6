/**
 * New connections while requests are held back. To accept one costs little; to parse what comes on it, and to answer that it comes at a bad time, costs
 * a good part of serving it. So they wait unread, in the kernel's buffers, first come first served, and are read as places become free; after a while
 * whether or not there is one, because a client that waits must hear something. To close them instead would bring them back at once.
 */
import type { Socket } from 'node:net'
import { limits } from '../../limits.js'
import { setTimeout } from '../../real-timers.js'
import type { Edge } from '../edge.js'

const LOOK_MS = 25

interface Waiting {
  readonly socket: Socket
  readonly sinceMs: number
  readonly letIn: () => void
}

export class Doorway {
  readonly #edge: Edge
  #waiting: Waiting[] = []
  #looking = false

  constructor(edge: Edge) {
    this.#edge = edge
  }

  /** Call it with each new connection, before anything of it is read. */
  arrived(socket: Socket): void {
    if (this.#isOpen) return
    // Node's HTTP server has asked for the socket to flow, at the end of this tick; paused before that it would flow all the same.
    process.nextTick(() => socket.pause())
    this.#wait(socket, () => socket.resume())
  }

  /** The same for one that nobody reads yet: `letIn` is called now, or when it has waited. */
  whenOpen(socket: Socket, letIn: () => void): void {
    if (this.#isOpen) letIn()
    else this.#wait(socket, letIn)
  }

  get #isOpen(): boolean {
    return this.#edge.closing || (this.#waiting.length === 0 && this.#places > 0)
  }

  #wait(socket: Socket, letIn: () => void): void {
    const edge = this.#edge
    this.#waiting.push({ socket, sinceMs: edge.clock.monotonicMs(), letIn })
    edge.waitingConnections = this.#waiting.length
    this.#lookSoon()
  }

  /** Requests that could begin now. */
  get #places(): number {
    return this.#edge.database.requestLimit - this.#edge.inProgress
  }

  #lookSoon(): void {
    if (this.#looking) return
    this.#looking = true
    setTimeout(() => {
      this.#looking = false
      this.#look()
    }, LOOK_MS).unref()
  }

  #look(): void {
    const edge = this.#edge
    const patientUntilMs = edge.clock.monotonicMs() - edge.bounds.connectionPatienceMs
    const places = edge.closing ? this.#waiting.length : this.#places
    let gone = 0
    for (const { socket, sinceMs, letIn } of this.#waiting) {
      if (gone >= places && (sinceMs > patientUntilMs || gone >= limits.connectionsAtALook)) break
      gone++
      if (!socket.destroyed) letIn()
    }
    this.#waiting = this.#waiting.slice(gone)
    edge.waitingConnections = this.#waiting.length
    if (this.#waiting.length > 0) this.#lookSoon()
  }
}
