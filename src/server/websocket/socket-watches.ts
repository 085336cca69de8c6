/**
 * The watches of one connection. They take turns, and send only while the connection has room and their window is
 * open. Changes that cannot be sent wait in the node, where states of one key replace each other.
 */
import { ServedWatch, type WatchHolder, type WatchQuery } from '../served-watch.js'
import type { ServerState } from '../state.js'
import { type Answer, valueBytesOf } from './answers.js'

export interface WatchSink {
  hasRoom(): boolean
  send(id: number, answer: Answer): void
}

interface Open {
  readonly id: number
  readonly watch: ServedWatch
  /** Bytes that it may still send. */
  window: number
}

/** Answers that one watch sends before the next has its turn. */
const TURN = 64
/** What a change uses up beside its values. It is part of the protocol. */
const CHANGE_BYTES = 256

export class SocketWatches {
  readonly #server: ServerState
  readonly #sink: WatchSink
  readonly #open = new Map<number, Open>()
  /** Those that may have something to send, in the order of their turns. */
  readonly #awake = new Set<Open>()
  #isSending = false

  constructor(server: ServerState, sink: WatchSink) {
    this.#server = server
    this.#sink = sink
  }

  get size(): number {
    return this.#open.size
  }

  has(id: number): boolean {
    return this.#open.has(id)
  }

  /** Sends nothing before the next `resume`. Throws the node's refusal. */
  begin(id: number, holder: WatchHolder, query: WatchQuery, window: number): void {
    const open: Open = {
      id,
      window,
      watch: new ServedWatch(this.#server, holder, query, () => this.#wake(open)),
    }
    this.#open.set(id, open)
    this.#awake.add(open)
  }

  credit(id: number, bytes: number): void {
    const open = this.#open.get(id)
    if (open === undefined) return
    open.window += bytes
    this.#wake(open)
  }

  end(id: number): void {
    const open = this.#open.get(id)
    if (open === undefined) return
    open.watch.close()
    this.#open.delete(id)
    this.#awake.delete(open)
  }

  /** No answer follows. The watches close in slices, so that other connections are served meanwhile. */
  endAll(): void {
    const left = [...this.#open.values()]
    this.#open.clear()
    this.#awake.clear()
    this.#server.watchSlices.drain(left, ({ watch }) => watch.close())
  }

  /** Sends what there is room for. */
  resume(): void {
    if (this.#isSending || this.#awake.size === 0) return
    this.#isSending = true
    for (const open of this.#awake) {
      if (!this.#sink.hasRoom()) break
      this.#awake.delete(open)
      if (this.#sendTurn(open)) this.#awake.add(open)
    }
    this.#isSending = false
  }

  #wake(open: Open): void {
    if (this.#open.get(open.id) !== open) return
    this.#awake.add(open)
    this.resume()
  }

  /** True if it may have more. */
  #sendTurn(open: Open): boolean {
    const { id, watch } = open
    for (let sent = 0; sent < TURN && this.#sink.hasRoom(); sent++) {
      const answer = open.window > 0 || watch.hasFailed ? watch.next() : undefined
      if (answer === undefined) return false
      if (answer.status === 'change') open.window -= CHANGE_BYTES + valueBytesOf(answer)
      if (answer.status === 'error') this.end(id)
      this.#sink.send(id, answer)
      if (this.#open.get(id) !== open) return false
    }
    return true
  }
}
