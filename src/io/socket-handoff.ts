/**
 * Connections go from the first process of a member to its others (core-address.ts), each with what has been read of it. Node passes the system's handle on, so nothing stands
 * between client and process afterwards.
 */
import type { ChildProcess } from 'node:child_process'
import type { Socket } from 'node:net'

/** What goes with a connection. */
export interface HandoffMessage {
  /** Who listens where it came in. */
  readonly door: 'clients' | 'peers'
  /** Its first bytes. */
  readonly begun: Uint8Array
}

/** What Node's types do not know. */
interface Inside {
  server?: unknown
  readonly _handle?: { readStop(): void } | null
}

/** The same of a process: what it has been sent, and has not yet said to have. */
interface Receiving {
  readonly _pendingMessage?: { readonly handle: { close(): void } } | null
}

/** One that takes nothing for so long hangs. */
const HANGS_MS = 1_000

/** The way to one other process. Node sends the next connection when the last has arrived there. */
export class HandoffChannel {
  readonly #to: ChildProcess
  /** The first since when. */
  readonly #waiting = new Map<Socket, number>()

  constructor(to: ChildProcess) {
    this.#to = to
  }

  get hangs(): boolean {
    const [sinceMs = Number.POSITIVE_INFINITY] = this.#waiting.values()
    return performance.now() - sinceMs > HANGS_MS
  }

  take(socket: Socket, handed: HandoffMessage): void {
    const inside = socket as unknown as Inside
    // What comes from now on is for the other process to read.
    inside._handle?.readStop()
    // Node would have this server wait for the connection's end, over there, before it closes.
    inside.server = undefined
    this.#waiting.set(socket, performance.now())
    this.#to.send(handed, socket, () => {
      this.#waiting.delete(socket)
      socket.destroy()
    })
  }

  /** When the other process has ended. Node would leave open what had not arrived there, and those clients would wait for ever. */
  close(): void {
    for (const socket of this.#waiting.keys()) socket.destroy()
    this.#waiting.clear()
    ;(this.#to as Receiving)._pendingMessage?.handle.close()
  }
}

/** At the other end: as it would come from a server there. */
export function adoptSocket(socket: Socket, { begun }: HandoffMessage): Socket {
  socket.allowHalfOpen = true
  socket.unshift(Buffer.from(begun))
  return socket
}
