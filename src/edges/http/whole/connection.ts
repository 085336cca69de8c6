/**
 * Connections on which requests for values come whole and one at a time, as nearly all do. For each of them Node's HTTP server makes streams, listeners and timers for what may still
 * come, which takes as much processor time as all that this edge does with the request. Here nothing more comes.
 *
 * The first request that is anything else takes its connection to Node's server, and the connection stays there. One that comes before the last was answered does so as well: then
 * Node reads both, and the first, which is being carried out, is answered through it. So the two are answered in their order. A client that asks without taking its answers goes there
 * too: Node stops reading from it.
 *
 * Many clients write the head of a put first and its body after it. So a head that comes alone waits a moment for a body that fits into one piece. It takes no place and counts
 * for nothing until then, and what waits is no more than the head that every connection may hold.
 */
import type { Socket } from 'node:net'
import { limits } from '../../../limits.js'
import type { Edge } from '../../edge.js'
import { refuseMalformed } from '../malformed.js'
import { classify, type Target } from '../target.js'
import type { EdgeSocket } from '../types.js'
import { readWhole, type WholeHead } from './head.js'
import { WholeRequest } from './request.js'
import { WholeResponse } from './response.js'

/** Carries out a request. */
type Serve = (request: WholeRequest, response: WholeResponse) => void

export interface WholeDoor {
  readonly edge: Edge
  /** Undefined where the target is no value's. */
  serves(target: Target, method: string): Serve | undefined
  /** Node's own way of speaking HTTP with a connection. */
  speak(socket: Socket): void
}

/** A request whose body is to come in the next piece. */
interface Begun {
  readonly whole: WholeHead
  readonly target: Target
  readonly serve: Serve
  readonly piece: Buffer
}

/** How long a head waits for its body: a client that writes both one after the other needs microseconds. Less than a node that stops leaves to connections (closeMomentMs). */
const BODY_MOMENT_MS = 100

/** What one read of a socket gives at the most. */
const PIECE_BYTES = 64 * 1024

/** The client closes first: what it sends after the time that it was told would be lost. */
const KEEP_ALIVE_GRACE_MS = 1_000

/** What a socket does that somebody pauses: without it, it goes on filling its buffer. Node's HTTP server has the same, with the same inside of the socket. */
interface Handled {
  readonly _handle?: { reading: boolean; readStop(): void; readStart(): void; writeQueueSize?: number } | null
}

/** Bytes that the system has taken. A socket counts as written what only waits in its queue. */
function takenBytes(socket: Socket): number {
  return socket.bytesWritten - ((socket as Handled)._handle?.writeQueueSize ?? 0)
}

/**
 * For whoever pauses a socket while it tells of data: after that its stream would read on by itself. Now it takes itself for reading already.
 */
function readsNoMoreByItself(socket: Socket): void {
  socket.read(0)
}

function stopReading(this: Handled): void {
  const handle = this._handle
  if (handle?.reading !== true) return
  handle.reading = false
  handle.readStop()
}

function goOnReading(this: Handled): void {
  const handle = this._handle
  if (handle == null || handle.reading) return
  handle.reading = true
  handle.readStart()
}

export class WholeConnection {
  readonly #door: WholeDoor
  readonly #socket: EdgeSocket
  #begun: Begun | undefined
  /** To the request that is being carried out, and the bytes of that request. */
  #response: WholeResponse | undefined
  #request: WholeRequest | undefined
  #pieces: readonly Buffer[] = []
  /** What came while its answer was being written. */
  #early: Buffer[] = []
  #hasServed = false
  /** The client sends nothing more. */
  #isHalfClosed = false
  /** For so long nothing has moved, as of the last look; and when that was to be looked at again. */
  #stillMs = 0
  #lookMs = 0
  #takenBytes = 0

  constructor(door: WholeDoor, socket: EdgeSocket) {
    this.#door = door
    this.#socket = socket
    socket.on('data', this.#read)
    socket.on('end', this.#halfClosed)
    socket.on('error', this.#failed)
    socket.on('timeout', this.#look)
    socket.on('pause', stopReading)
    socket.on('resume', goOnReading)
    this.#lookAgain()
  }

  readonly #read = (piece: Buffer): void => {
    if (this.#response !== undefined) {
      this.#readAhead(piece)
      return
    }
    const socket = this.#socket
    // The last answer has closed it.
    if (!socket.writable) return
    if (this.#begun !== undefined) {
      this.#readBody(this.#begun, piece)
      return
    }
    if (!this.#hasServed && this.#isHandedOver(piece)) return
    const whole = socket.writableNeedDrain ? undefined : readWhole(piece, limits.headBytes)
    const target = whole && classify(whole.url)
    const serve = target && this.#door.serves(target, whole.method)
    if (serve === undefined || whole!.bodyBytes > PIECE_BYTES) {
      this.#leave([piece])
      return
    }
    const begun = { whole: whole!, target: target!, serve, piece }
    const body = piece.subarray(whole!.bodyAt)
    if (body.length === whole!.bodyBytes) this.#serve(begun, body, [piece])
    else {
      this.#begun = begun
      this.#lookAgain()
    }
  }

  /** It is for another process of this member, or that one may as well have it. */
  #isHandedOver(piece: Buffer): boolean {
    const takeOut = this.#door.edge.sharing?.handingOver?.(piece)
    if (takeOut === undefined) return false
    this.#letGo()
    takeOut(this.#socket)
    return true
  }

  #readBody(begun: Begun, body: Buffer): void {
    const pieces = [begun.piece, body]
    if (body.length !== begun.whole.bodyBytes) {
      this.#leave(pieces)
      return
    }
    this.#begun = undefined
    this.#lookAgain()
    this.#serve(begun, body, pieces)
  }

  #serve({ whole, target, serve }: Begun, body: Buffer, pieces: readonly Buffer[]): void {
    const socket = this.#socket
    this.#hasServed = true
    this.#pieces = pieces
    const request = new WholeRequest(socket, whole, target, body)
    const response = new WholeResponse(socket, this.#door.edge, this.#answered)
    this.#request = request
    this.#response = response
    if (this.#stillMs > 0) this.#lookAgain()
    serve(request, response)
  }

  #readAhead(piece: Buffer): void {
    const socket = this.#socket
    if (this.#response?.headersSent === true) {
      this.#early.push(piece)
      readsNoMoreByItself(socket)
      socket.pause()
      return
    }
    socket.unanswered = socket.latestExchange
    this.#leave([...this.#pieces, piece])
  }

  readonly #answered = (): void => {
    // A body that nobody wanted.
    this.#request?.leaveSink()
    this.#request = undefined
    this.#response = undefined
    this.#pieces = []
    if (this.#stillMs > 0) this.#lookAgain()
    if (!this.#socket.writable) return
    if (this.#early.length > 0) {
      this.#leave(this.#early)
      this.#socket.resume()
    } else if (this.#isHalfClosed) this.#socket.end()
  }

  #letGo(): void {
    const socket = this.#socket
    socket.off('data', this.#read)
    socket.off('end', this.#halfClosed)
    socket.off('error', this.#failed)
    socket.off('timeout', this.#look)
    socket.off('pause', stopReading)
    socket.off('resume', goOnReading)
    socket.setTimeout(0)
  }

  /** From now on Node's server has it. */
  #leave(pieces: readonly Buffer[]): void {
    const socket = this.#socket
    this.#letGo()
    readsNoMoreByItself(socket)
    this.#door.speak(socket)
    // At once: Node may pause it at the first request, and takes nothing after that.
    socket.emit('data', pieces.length === 1 ? pieces[0] : Buffer.concat(pieces))
  }

  readonly #halfClosed = (): void => {
    if (this.#begun !== undefined) {
      this.#leave([this.#begun.piece])
      // Node has not heard of it.
      this.#socket.emit('end')
      return
    }
    this.#isHalfClosed = true
    if (this.#response === undefined) this.#socket.end()
    else this.#response.shouldKeepAlive = false
  }

  readonly #failed = (error: Error): void => refuseMalformed(this.#door.edge, error, this.#socket)

  /** How long nothing may move: between head and body, after an answer, while one is awaited, and before the first request. */
  get #mostStillMs(): number {
    if (this.#begun !== undefined) return BODY_MOMENT_MS
    const { keepAliveMs, idleSocketMs, headTimeoutMs } = this.#door.edge.bounds
    if (this.#response !== undefined || this.#socket.writableLength > 0) return idleSocketMs
    return this.#hasServed ? keepAliveMs + KEEP_ALIVE_GRACE_MS : Math.min(idleSocketMs, headTimeoutMs)
  }

  #lookAgain(stillMs = 0): void {
    const { keepAliveMs, idleSocketMs } = this.#door.edge.bounds
    this.#stillMs = stillMs
    this.#lookMs = Math.min(keepAliveMs, idleSocketMs, this.#mostStillMs - stillMs)
    this.#socket.setTimeout(this.#lookMs)
  }

  /** Nothing has moved since the last look. */
  readonly #look = (): void => {
    if (this.#begun !== undefined) {
      this.#leave([this.#begun.piece])
      return
    }
    const { edge } = this.#door
    const taken = takenBytes(this.#socket)
    if (taken !== this.#takenBytes) this.#stillMs = 0
    this.#takenBytes = taken
    const stillMs = this.#stillMs + this.#lookMs
    if (stillMs < this.#mostStillMs) this.#lookAgain(stillMs)
    else if (this.#hasServed || edge.bounds.idleSocketMs <= stillMs) this.#socket.destroy()
    else {
      const late = Object.assign(new Error('nothing was asked'), { code: 'ERR_HTTP_REQUEST_TIMEOUT' })
      refuseMalformed(edge, late, this.#socket)
    }
  }
}
