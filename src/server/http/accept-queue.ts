/**
 * Holds new connections back under overload. Accepting one is cheap, but parsing and refusing its request costs much
 * of what serving it would, and a closed connection comes back at once. So connections wait unread, in order, until
 * request slots are free. After `acceptWaitMs` they are read anyway, so that the client gets an answer.
 */
import type { Socket } from 'node:net'
import { limits } from '../../common/limits.js'
import { setTimeout } from '../../common/real-timers.js'
import type { ServerState } from '../state.js'

const POLL_MS = 25

interface Waiting {
  readonly socket: Socket
  readonly sinceMs: number
  readonly accept: () => void
}

export class AcceptQueue {
  readonly #server: ServerState
  #waiting: Waiting[] = []
  #polling = false

  constructor(server: ServerState) {
    this.#server = server
  }

  /** Call it with each new connection, before anything of it is read. Calls `reading` now or after the wait. */
  arrived(socket: Socket, reading: () => void): void {
    if (this.#isOpen) return reading()
    // Node's HTTP server resumes the socket at the end of this tick, which would undo an earlier pause.
    process.nextTick(() => socket.pause())
    this.#wait(socket, () => {
      reading()
      socket.resume()
    })
  }

  /** Like `arrived`, for a socket that has no reader yet. Calls `accept` now or after the wait. */
  whenOpen(socket: Socket, accept: () => void): void {
    if (this.#isOpen) accept()
    else this.#wait(socket, accept)
  }

  get #isOpen(): boolean {
    return this.#server.closing || (this.#waiting.length === 0 && this.#freeSlots > 0)
  }

  #wait(socket: Socket, accept: () => void): void {
    const server = this.#server
    this.#waiting.push({ socket, sinceMs: server.clock.monotonicMs(), accept })
    server.waitingConnections = this.#waiting.length
    this.#schedulePoll()
  }

  /** Requests that could begin now. */
  get #freeSlots(): number {
    return this.#server.database.requestLimit - this.#server.inProgress
  }

  #schedulePoll(): void {
    if (this.#polling) return
    this.#polling = true
    setTimeout(() => {
      this.#polling = false
      this.#poll()
    }, POLL_MS).unref()
  }

  #poll(): void {
    const server = this.#server
    const patientUntilMs = server.clock.monotonicMs() - server.bounds.acceptWaitMs
    const freeSlots = server.closing ? this.#waiting.length : this.#freeSlots
    let gone = 0
    for (const { socket, sinceMs, accept } of this.#waiting) {
      if (gone >= freeSlots && (sinceMs > patientUntilMs || gone >= limits.acceptsPerPoll)) break
      gone++
      if (!socket.destroyed) accept()
    }
    this.#waiting = this.#waiting.slice(gone)
    server.waitingConnections = this.#waiting.length
    if (this.#waiting.length > 0) this.#schedulePoll()
  }
}
