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

import { STATUS_CODES } from 'node:http'
import type { Socket } from 'node:net'
import { limits } from '../../limits.js'
import type { Edge } from '../edge.js'
import { refuseMalformed } from './malformed.js'
import { type BodySink, BREAKS_HEAD, Head, type HeadFields, httpDate } from './request.js'
import type { Answer, EdgeSocket } from './types.js'
import { classify, type Target } from './url.js'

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

/**
 * Reads the request of a value that has come whole, or whose head alone has come whole, in the plainest form that HTTP has. It understands little, on purpose: whatever
 * is written in any other way is left to Node's parser, so that two readers of one text can never see two requests in it.
 */

/** A request, and where its body lies in the piece; where that ends there, the body is still to come. */
export interface WholeHead {
  readonly method: string
  readonly url: string
  readonly rawHeaders: readonly string[]
  readonly head: Head
  readonly bodyAt: number
  readonly bodyBytes: number
}

const HEAD_END = Buffer.from('\r\n\r\n')

/** A line for the request, and fields without folded lines (RFC 9112, sections 3 and 5). */
const PLAIN =
  /^(GET|HEAD|PUT|DELETE) ((?:\/\d{1,3})?\/v1\/kv(?:64)?\/[!-~]+) HTTP\/1\.1\r\n((?:[!#$%&'*+.^_`|~0-9A-Za-z-]+:[\t -~\x80-\xff]*\r\n)+)\r\n$/

/** As many digits are surely a number. */
const LENGTH = /^\d{1,9}$/

const SPACE = 32
const TAB = 9

/** Undefined: neither all of it nor exactly its head is in the piece, or something else is, or it is not plain. */
export function readWhole(piece: Buffer, mostHeadBytes: number): WholeHead | undefined {
  const end = piece.indexOf(HEAD_END)
  if (end === -1 || end > mostHeadBytes) return undefined
  const bodyAt = end + HEAD_END.length
  const found = PLAIN.exec(piece.toString('latin1', 0, bodyAt))
  if (found === null) return undefined
  const method = found[1]!
  const rawHeaders = fieldsOf(found[3]!)
  if (rawHeaders === undefined) return undefined
  const head = new Head(rawHeaders)
  const bodyBytes = bodyLength(head, method)
  const hasCome = piece.length - bodyAt
  if (bodyBytes === undefined || (bodyBytes !== hasCome && hasCome > 0)) return undefined
  return { method, url: found[2]!, rawHeaders, head, bodyAt, bodyBytes }
}

/** Names and values in turn, as Node gives them; undefined where one of them is said twice, or bears on the connection. */
function fieldsOf(lines: string): string[] | undefined {
  const fields: string[] = []
  let hasLength = false
  for (let at = 0; at < lines.length; ) {
    const colon = lines.indexOf(':', at)
    const end = lines.indexOf('\r', colon)
    const name = lines.slice(at, colon)
    if (name.length === 14 && name.toLowerCase() === 'content-length') {
      // Not every parser takes a tab there.
      if (hasLength || lines.slice(colon, end).includes('\t')) return undefined
      hasLength = true
    } else if (name.length === 16 && name.toLowerCase() === 'proxy-connection') return undefined
    fields.push(name, valueIn(lines, colon + 1, end))
    at = end + 2
  }
  return fields
}

/** Without the white space around it. */
function valueIn(lines: string, from: number, to: number): string {
  let [first, end] = [from, to]
  while (first < end && isSpace(lines.charCodeAt(first))) first++
  while (end > first && isSpace(lines.charCodeAt(end - 1))) end--
  return lines.slice(first, end)
}

function isSpace(code: number): boolean {
  return code === SPACE || code === TAB
}

/** Bytes of the body by its head; undefined where that is for Node to say. */
function bodyLength({ fields }: Head, method: string): number | undefined {
  const { connection, 'content-length': length } = fields
  if (fields['transfer-encoding'] !== undefined || fields.expect !== undefined) return undefined
  if (connection !== undefined && connection.toLowerCase() !== 'keep-alive') return undefined
  if (length === undefined) return method === 'PUT' ? undefined : 0
  if (!LENGTH.test(length)) return undefined
  return Number(length)
}

/** A request that came whole: as its exchange looks at it, like an `EdgeRequest`. */
export class WholeRequest {
  readonly unread = undefined
  readonly awaitsContinue = false
  readonly httpVersion = '1.1'
  readonly method: string
  readonly url: string
  readonly rawHeaders: readonly string[]
  readonly head: Head
  readonly target: Target
  readonly socket: EdgeSocket
  #body: Buffer | undefined

  constructor(
    socket: EdgeSocket,
    { method, url, rawHeaders, head }: WholeHead,
    target: Target,
    body: Buffer,
  ) {
    this.socket = socket
    this.method = method
    this.url = url
    this.rawHeaders = rawHeaders
    this.head = head
    this.target = target
    this.#body = body
  }

  get fields(): HeadFields {
    return this.head.fields
  }

  get announcesBody(): boolean {
    return this.#body !== undefined && this.#body.length > 0
  }

  /** Gives the body to `sink`, all at once. */
  sendTo(sink: BodySink): void {
    const body = this.#body
    // An idle connection remembers its last request, and that must not remember the value.
    this.#body = undefined
    if (body !== undefined) sink.chunk(body)
    sink.end()
  }

  /** Nothing more comes. */
  leaveSink(): void {
    this.#body = undefined
  }
}

/**
 * An answer to a request that came whole, with what its exchange needs of Node's `ServerResponse`, and the same bytes. Head and body leave in one write, and nobody is told of it
 * by events unless he asks.
 */

export class WholeResponse implements Answer {
  shouldKeepAlive = true
  headersSent = false
  readonly #socket: EdgeSocket
  readonly #edge: Edge
  readonly #ended: () => void
  #head = ''
  #isEnded = false
  #atEnd: (() => void) | undefined

  /** `ended`: the answer has been given to the socket, which may still have to write it. */
  constructor(socket: EdgeSocket, edge: Edge, ended: () => void) {
    this.#socket = socket
    this.#edge = edge
    this.#ended = ended
  }

  get destroyed(): boolean {
    return this.#socket.destroyed
  }

  get writableFinished(): boolean {
    return this.#isEnded && this.#socket.writableLength === 0
  }

  destroy(): void {
    this.#socket.destroy()
  }

  writeHead(status: number, headers: readonly string[]): void {
    let head = `HTTP/1.1 ${status} ${STATUS_CODES[status]}\r\n`
    for (let at = 0; at < headers.length; at += 2) {
      const value = headers[at + 1]!
      if (BREAKS_HEAD.test(value)) throw new TypeError(`the header ${headers[at]} would break the head`)
      head += `${headers[at]}: ${value}\r\n`
    }
    const { bounds, clock } = this.#edge
    const goesOn = `keep-alive\r\nKeep-Alive: timeout=${Math.floor(bounds.keepAliveMs / 1000)}`
    this.#head = `${head}Date: ${httpDate(clock.wallMs())}\r\nConnection: ${this.shouldKeepAlive ? goesOn : 'close'}\r\n\r\n`
    this.headersSent = true
  }

  /** False: the client takes it slowly; `drain` tells when it has. */
  write(content: string | Uint8Array, encoding: BufferEncoding = 'utf8'): boolean {
    const socket = this.#socket
    const head = this.#head
    this.#head = ''
    if (head === '')
      return typeof content === 'string' ? socket.write(content, encoding) : socket.write(content)
    if (typeof content === 'string' && (encoding === 'latin1' || isAscii(content)))
      return socket.write(head + content, 'latin1')
    socket.cork()
    socket.write(head, 'latin1')
    const isTaken = typeof content === 'string' ? socket.write(content, encoding) : socket.write(content)
    socket.uncork()
    return isTaken
  }

  end(content: string | Uint8Array = '', encoding: BufferEncoding = 'utf8'): void {
    if (this.#isEnded) return
    if (content.length > 0 || this.#head !== '') this.write(content, encoding)
    this.#isEnded = true
    this.#atEnd?.()
    if (!this.shouldKeepAlive) this.#socket.destroySoon()
    this.#ended()
  }

  /** `close`: the client has taken the whole answer, or has gone. */
  once(event: 'drain' | 'close', then: () => void): void {
    const socket = this.#socket
    if (event === 'drain') {
      socket.once('drain', then)
      return
    }
    let isTold = false
    const tell = (): void => {
      if (isTold) return
      isTold = true
      socket.off('close', tell)
      then()
    }
    socket.on('close', tell)
    this.#atEnd = () => {
      if (socket.writableLength === 0) process.nextTick(tell)
      // Called when all before it has been written.
      else if (socket.writable) socket.write('', tell)
    }
    if (this.#isEnded) this.#atEnd()
  }
}

function isAscii(text: string): boolean {
  return Buffer.byteLength(text) === text.length
}
