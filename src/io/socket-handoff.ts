/**
 * Passes connections, with the bytes already read, from a member's first process to its others (core-address.ts). Node
 * sends the socket handle itself, so no proxy remains in between.
 */
import type { ChildProcess } from 'node:child_process'
import type { Socket } from 'node:net'

/** Sent along with the socket. */
export interface HandoffMessage {
  /** The port on which it arrived. */
  readonly door: 'clients' | 'peers'
  /** Its first bytes. */
  readonly begun: Uint8Array
  /** By a monotonic clock that all processes share. */
  readonly sentNs: bigint
}

/** Private fields of Node's Socket. */
interface SocketInternals {
  server?: unknown
  readonly _handle?: { readStop(): void } | null
}

/** A private field of Node's ChildProcess: the handle that was sent and not yet acknowledged. */
interface ProcessInternals {
  readonly _pendingMessage?: { readonly handle: { close(): void } } | null
}

/** A process that accepts nothing for this long counts as hung. */
const HANGS_MS = 1_000

/** Sends sockets to one process. Node sends the next when the previous one has arrived. */
export class HandoffChannel {
  readonly #to: ChildProcess
  /** The sockets in transit and when each was queued, oldest first. */
  readonly #waiting = new Map<Socket, number>()

  constructor(to: ChildProcess) {
    this.#to = to
  }

  get hangs(): boolean {
    const [sinceMs = Number.POSITIVE_INFINITY] = this.#waiting.values()
    return performance.now() - sinceMs > HANGS_MS
  }

  take(socket: Socket, message: Omit<HandoffMessage, 'sentNs'>): void {
    const internals = socket as unknown as SocketInternals
    // What comes from now on is for the other process to read.
    internals._handle?.readStop()
    // Otherwise closing this server would wait until the connection ends in the other process.
    internals.server = undefined
    this.#waiting.set(socket, performance.now())
    this.#to.send({ ...message, sentNs: process.hrtime.bigint() }, socket, () => {
      this.#waiting.delete(socket)
      socket.destroy()
    })
  }

  /** Call it when the other process has ended. Node would leave sockets in transit open, and their clients would hang. */
  close(): void {
    for (const socket of this.#waiting.keys()) socket.destroy()
    this.#waiting.clear()
    ;(this.#to as ProcessInternals)._pendingMessage?.handle.close()
  }
}

/** Makes a received socket look like one that a local server accepted. It `hasWaited` if either process hung meanwhile. */
export function adoptSocket(socket: Socket, { begun, sentNs }: HandoffMessage): Socket {
  socket.allowHalfOpen = true
  socket.unshift(Buffer.from(begun))
  return Object.assign(socket, { hasWaited: Number(process.hrtime.bigint() - sentNs) / 1e6 > HANGS_MS })
}
