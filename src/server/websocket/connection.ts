/**
 * One client's WebSocket: requests in, each answered when it is done, all answers of a turn of the event loop in one frame. Memory is bounded: so many
 * requests are under way, so many bytes wait for a client that reads slowly, and beyond that requests are refused before any work.
 */
import type { WebSocket } from 'ws'
import { limits } from '../../limits.js'
import { setImmediate } from '../../real-timers.js'
import type { Caller } from '../access.js'
import type { ServerState } from '../state.js'
import type { Fields } from './fields.js'
import { BadFrame, type Format, type Message } from './formats.js'
import { type Answer, errorAnswer, perform } from './operations.js'

const NO_ID = 'A request is a map with an id, a whole number from 0 to 2^53 - 1.'
const INTERNAL_ERROR = 1011
/** A close frame takes 123 bytes of reason. */
const LONGEST_REASON = 120

function requestIdOf(request: unknown): number | undefined {
  if (typeof request !== 'object' || request === null) return undefined
  const { id } = request as Fields
  return typeof id === 'number' && Number.isSafeInteger(id) && id >= 0 ? id : undefined
}

/** About what an answer takes: values, and something for the rest. */
function sizeOf({ versions }: Message): number {
  let bytes = 256
  if (Array.isArray(versions)) for (const { value } of versions) bytes += (value as Uint8Array).length + 256
  return bytes
}

export class ClientConnection {
  readonly #server: ServerState
  readonly #socket: WebSocket
  readonly #format: Format
  readonly #caller: Caller
  /** The client's address, for the audit log. */
  readonly #from: string | null
  /** Since when nobody is known to be there who may ask for anything. */
  #unauthenticatedSinceMs: number | undefined
  /** Ids of requests that are not answered yet. */
  readonly #pending = new Set<number>()
  /** Bytes of answers that were added to the format since the last frame, and those given to the socket and not taken yet. */
  #added = 0
  #unsent = 0
  #flushIsDue = false
  /** Set once no more requests are begun: what to close with when those under way are answered. */
  #ending: { readonly code: number; readonly reason: string } | undefined
  /** Since when answers wait, and nothing was taken. */
  #stalledSinceMs: number | undefined
  /** The client asked for the topology: it is told of changes. */
  wantsTopology = false
  lastHeardMs: number

  constructor(
    server: ServerState,
    socket: WebSocket,
    format: Format,
    caller: Caller,
    from: string | null = null,
  ) {
    this.#server = server
    this.#socket = socket
    this.#format = format
    this.#caller = caller
    this.#from = from
    this.lastHeardMs = server.clock.monotonicMs()
    socket.on('message', (frame: Buffer, isBinary: boolean) => this.#received(frame, isBinary))
    socket.on('pong', () => this.#heard())
    socket.on('ping', () => this.#heard())
    // What ws finds wrong it closes with the code for it; the close event follows.
    socket.on('error', () => {})
  }

  get isIdle(): boolean {
    return this.#pending.size === 0 && !this.#flushIsDue
  }

  /** Also in the middle of a frame, by what was refused in it. */
  get #hasEnded(): boolean {
    return this.#ending !== undefined
  }

  /** Begins nothing more, answers what was begun, then closes. */
  end(code: number, reason: string): void {
    if (this.#ending !== undefined) return
    this.#ending = { code, reason: reason.slice(0, LONGEST_REASON) }
    this.#closeWhenIdle()
  }

  terminate(): void {
    this.#socket.terminate()
  }

  /** Nobody there has shown a token that is good now, where one is demanded. */
  get isUnauthenticated(): boolean {
    return this.#server.access.isUnauthenticated(this.#caller)
  }

  /** Looked at once a second or so. */
  tick(nowMs: number): void {
    this.#unauthenticatedSinceMs = this.isUnauthenticated
      ? (this.#unauthenticatedSinceMs ?? nowMs)
      : undefined
    if (nowMs - (this.#unauthenticatedSinceMs ?? nowMs) >= limits.socketAuthTimeoutMs)
      this.end(1008, 'no valid API token was shown')
    const silentMs = nowMs - this.lastHeardMs
    if (silentMs >= 2 * limits.socketPingMs) this.terminate()
    else if (silentMs >= limits.socketPingMs) this.#socket.ping()
    const patienceMs =
      this.#unsent > limits.socketUnsentBytes ? limits.socketStalledMs : limits.socketUnreadMs
    if (nowMs - (this.#stalledSinceMs ?? nowMs) >= patienceMs) this.#giveUp()
  }

  #giveUp(): void {
    this.end(1013, 'answers are read too slowly')
    // The close frame stands behind all that is not read.
    this.terminate()
  }

  /** Sends what is no answer to a request. */
  push(message: Message): void {
    if (this.#ending === undefined) this.#add(message)
  }

  #heard(): void {
    this.lastHeardMs = this.#server.clock.monotonicMs()
  }

  #received(frame: Buffer, isBinary: boolean): void {
    this.#heard()
    if (this.#ending !== undefined) return
    let requests: unknown[]
    try {
      requests = this.#format.requests(frame, isBinary)
    } catch (error) {
      if (error instanceof BadFrame) this.end(error.closeCode, error.message)
      else this.#failed(error)
      return
    }
    for (const request of requests) {
      this.#begin(request)
      if (this.#hasEnded) return
    }
  }

  /** A bug of ours, met before any request was known that could be answered. It costs this client its connection, and nobody else anything. */
  #failed(error: unknown): void {
    const requestId = this.#server.requestId()
    const reason = error instanceof Error ? (error.stack ?? error.message) : String(error)
    this.#server.log.error('request-failed', { requestId, operation: 'frame', reason })
    this.end(INTERNAL_ERROR, `an error of the node, in its log as ${requestId}`)
  }

  #begin(request: unknown): void {
    const id = requestIdOf(request)
    if (id === undefined) {
      this.#refuse(null, request, { code: 'BAD_REQUEST', message: NO_ID })
      return
    }
    if (this.#pending.has(id)) {
      // With its id the answer would be taken for the other request's.
      this.#refuse(null, request, {
        code: 'BAD_REQUEST',
        message: `A request with the id ${id} is under way already; this one did nothing.`,
      })
      return
    }
    if (this.#pending.size >= limits.socketRequests || !this.#canBuffer(0)) {
      this.#refuse(id, request, { code: 'OVERLOADED', message: this.#busy() })
      return
    }
    this.#pending.add(id)
    const fields = request as Fields
    if (fields.op === 'topology') this.wantsTopology = true
    const answered = (answer: Answer): void => {
      this.#pending.delete(id)
      this.#answer(id, fields, answer)
    }
    perform(this.#server, this.#caller, fields, answered, this.#from)
  }

  #busy(): string {
    return this.#pending.size >= limits.socketRequests
      ? `This connection has ${limits.socketRequests} requests under way; this one did nothing.`
      : 'This connection has not taken its answers yet; this request did nothing.'
  }

  #refuse(id: number | null, request: unknown, error: Parameters<typeof errorAnswer>[1]): void {
    const op = typeof request === 'object' && request !== null ? (request as Fields).op : undefined
    this.#add({ id, ...errorAnswer(op, error) })
    // Refusals are answers too, and cost more than what they refuse.
    if (this.#added + this.#unsent > 2 * limits.socketUnsentBytes) this.#giveUp()
  }

  #answer(id: number, { op }: Fields, answer: Answer): void {
    const fits = answer.versions === undefined || this.#canBuffer(sizeOf(answer))
    if (fits) this.#add({ id, ...answer })
    // A write that was to show the merged versions has happened: it shows its context alone.
    else if (op === 'put') this.#add({ id, status: 'written', context: answer.context })
    else this.#add({ id, ...errorAnswer(op, { code: 'OVERLOADED', message: this.#busy() }) })
    this.#closeWhenIdle()
  }

  /** Room for an answer among those of this connection, and of all. A connection without any may always have one. */
  #canBuffer(bytes: number): boolean {
    const waiting = this.#added + this.#unsent
    const server = this.#server
    if (waiting + bytes > limits.socketUnsentBytes && waiting > 0) return false
    return server.responseBytes + bytes <= server.bounds.responseBytesInFlight
  }

  #add(message: Message): void {
    if (this.#socket.readyState !== this.#socket.OPEN) return
    const bytes = sizeOf(message)
    this.#format.add(message)
    this.#added += bytes
    this.#server.responseBytes += bytes
    if (this.#added >= limits.socketAnswerBytes) this.#flush()
    else if (!this.#flushIsDue) {
      this.#flushIsDue = true
      setImmediate(() => {
        this.#flushIsDue = false
        if (this.#added > 0) this.#flush()
        this.#closeWhenIdle()
      })
    }
  }

  /** One frame; its pieces are fragments, so that large values go out as they are, uncopied. */
  #flush(): void {
    const bytes = this.#added
    this.#added = 0
    const pieces = this.#format.take()
    this.#unsent += bytes
    this.#stalledSinceMs ??= this.#server.clock.monotonicMs()
    const binary = this.#format.isBinary
    const taken = (): void => {
      this.#unsent -= bytes
      this.#server.responseBytes -= bytes
      this.#stalledSinceMs = this.#unsent > 0 ? this.#server.clock.monotonicMs() : undefined
    }
    const last = pieces.length - 1
    for (const [index, piece] of pieces.entries())
      this.#socket.send(piece, { binary, fin: index === last }, index === last ? taken : undefined)
  }

  #closeWhenIdle(): void {
    if (this.#ending === undefined || !this.isIdle) return
    this.#socket.close(this.#ending.code, this.#ending.reason)
  }
}
