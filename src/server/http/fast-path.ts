/**
 * A fast path that serves simple requests for values without Node's HTTP server, which creates streams, listeners and
 * timers for each request. It takes requests that arrive complete and one at a time, as nearly all do. TLS connections
 * do not use it.
 *
 * It uses private fields of Node's sockets (`SocketInternals`), so it should go if Fastify ever costs at most a fifth
 * more. This is the nodes' CPU time per request through Fastify, as a multiple of that on this path:
 *
 *                get                 put
 *   one node     1.38 (1.33-1.51)    1.05 (1.01-1.14)
 *   three nodes  1.18 (0.99-1.28)    1.08 (0.98-1.28)
 *
 * These are medians and ranges of five alternating runs on a busy 2-core host: Node 20, `rotunda dev`, 1 kB values, 30
 * connections. To repeat it, remove the call of `bypassFastifyForValues`. `rewriteUrl` then routes values by a literal
 * path, which is the least work that Fastify can do.
 *
 * A connection moves to Node's server for good in these cases:
 * - It sends any other kind of request.
 * - It pipelines. Node then parses both requests, and the running one is answered through Node, which keeps the order.
 * - It does not read its responses. Node then stops reading from it.
 *
 * Many clients write a put's head and body separately, so a lone head waits briefly for a body that fits one chunk. It
 * takes no request slot meanwhile, and no more memory than any connection may use for a head.
 */

import { STATUS_CODES } from 'node:http'
import type { Socket } from 'node:net'
import { limits } from '../../limits.js'
import type { ServerState } from '../state.js'
import { asksForEvents } from './accept.js'
import { refuseMalformed } from './malformed.js'
import { type BodySink, BREAKS_HEAD, Head, type HeadFields, httpDate } from './request.js'
import type { ClientSocket, HttpResponse } from './types.js'
import { classify, type Target } from './url.js'

type RequestHandler = (request: FastPathRequest, response: FastPathResponse) => void

export interface FastPathDeps {
  readonly server: ServerState
  /** Undefined unless the target is a value. */
  handlerFor(target: Target, method: string): RequestHandler | undefined
  /** Gives the connection to Node's HTTP server. */
  passToNode(socket: Socket): void
}

/** A request whose body is expected in the next chunk. */
interface PendingRequest {
  readonly parsed: ParsedHead
  readonly target: Target
  readonly serve: RequestHandler
  readonly chunk: Buffer
}

/** How long a head waits for its body, which usually takes microseconds. Must be below `limits.closeDrainMs`. */
const BODY_WAIT_MS = 100

/** The most that one socket read returns. */
const CHUNK_BYTES = 64 * 1024

/** Lets the client close first. A request sent just as the announced timeout ends would otherwise be lost. */
const KEEP_ALIVE_GRACE_MS = 1_000

/** Needed to really stop a paused socket, which otherwise keeps filling its buffer. Node's HTTP server does the same. */
interface SocketInternals {
  readonly _handle?: { reading: boolean; readStop(): void; readStart(): void; writeQueueSize?: number } | null
}

/** Bytes that the OS has accepted. `bytesWritten` also counts those that are still queued. */
function takenBytes(socket: Socket): number {
  return socket.bytesWritten - ((socket as SocketInternals)._handle?.writeQueueSize ?? 0)
}

/** Call it before pausing in a `data` event. It marks the stream as reading, so that it starts no further read. */
function preventReadAhead(socket: Socket): void {
  socket.read(0)
}

function stopReading(this: SocketInternals): void {
  const handle = this._handle
  if (handle?.reading !== true) return
  handle.reading = false
  handle.readStop()
}

function resumeReading(this: SocketInternals): void {
  const handle = this._handle
  if (handle == null || handle.reading) return
  handle.reading = true
  handle.readStart()
}

export class FastPathConnection {
  readonly #deps: FastPathDeps
  readonly #socket: ClientSocket
  #pending: PendingRequest | undefined
  /** The running request, its response, and its raw bytes. */
  #response: FastPathResponse | undefined
  #request: FastPathRequest | undefined
  #chunks: readonly Buffer[] = []
  /** Chunks that arrived while the response was being written. */
  #early: Buffer[] = []
  #hasServed = false
  /** The client sends nothing more. */
  #isHalfClosed = false
  /** The idle time as of the last timeout, and the length of the current timeout. */
  #idleMs = 0
  #timeoutMs = 0
  #takenBytes = 0

  constructor(deps: FastPathDeps, socket: ClientSocket) {
    this.#deps = deps
    this.#socket = socket
    socket.on('data', this.#read)
    socket.on('end', this.#halfClosed)
    socket.on('error', this.#failed)
    socket.on('timeout', this.#onTimeout)
    socket.on('pause', stopReading)
    socket.on('resume', resumeReading)
    this.#armTimeout()
  }

  readonly #read = (chunk: Buffer): void => {
    if (this.#response !== undefined) {
      this.#readAhead(chunk)
      return
    }
    const socket = this.#socket
    // The last answer has closed it.
    if (!socket.writable) return
    if (this.#pending !== undefined) {
      this.#readBody(this.#pending, chunk)
      return
    }
    if (!this.#hasServed && this.#handOff(chunk)) return
    const parsed = socket.writableNeedDrain ? undefined : parseSimpleRequest(chunk, limits.headBytes)
    const target = parsed && classify(parsed.url)
    const serve = target && this.#deps.handlerFor(target, parsed.method)
    if (serve === undefined || parsed!.bodyBytes > CHUNK_BYTES) {
      this.#passToNode([chunk])
      return
    }
    const pending = { parsed: parsed!, target: target!, serve, chunk }
    const body = chunk.subarray(parsed!.bodyAt)
    if (body.length === parsed!.bodyBytes) this.#serve(pending, body, [chunk])
    else {
      this.#pending = pending
      this.#armTimeout()
    }
  }

  /** True if the connection went to another process of this member, because it names that one or to spread the load. */
  #handOff(chunk: Buffer): boolean {
    const takeOut = this.#deps.server.sharing?.socketHandoff?.(chunk)
    if (takeOut === undefined) return false
    this.#detach()
    takeOut(this.#socket)
    return true
  }

  #readBody(pending: PendingRequest, body: Buffer): void {
    const chunks = [pending.chunk, body]
    if (body.length !== pending.parsed.bodyBytes) {
      this.#passToNode(chunks)
      return
    }
    this.#pending = undefined
    this.#armTimeout()
    this.#serve(pending, body, chunks)
  }

  #serve({ parsed, target, serve }: PendingRequest, body: Buffer, chunks: readonly Buffer[]): void {
    const socket = this.#socket
    this.#hasServed = true
    this.#chunks = chunks
    const request = new FastPathRequest(socket, parsed, target, body)
    const response = new FastPathResponse(socket, this.#deps.server, this.#answered)
    this.#request = request
    this.#response = response
    if (this.#idleMs > 0) this.#armTimeout()
    serve(request, response)
  }

  #readAhead(chunk: Buffer): void {
    const socket = this.#socket
    if (this.#response?.headersSent === true) {
      this.#early.push(chunk)
      preventReadAhead(socket)
      socket.pause()
      return
    }
    socket.unanswered = socket.latestExchange
    this.#passToNode([...this.#chunks, chunk])
  }

  readonly #answered = (): void => {
    // Release the body if the route did not read it.
    this.#request?.leaveSink()
    this.#request = undefined
    this.#response = undefined
    this.#chunks = []
    if (this.#idleMs > 0) this.#armTimeout()
    if (!this.#socket.writable) return
    if (this.#early.length > 0) {
      this.#passToNode(this.#early)
      this.#socket.resume()
    } else if (this.#isHalfClosed) this.#socket.end()
  }

  #detach(): void {
    const socket = this.#socket
    socket.off('data', this.#read)
    socket.off('end', this.#halfClosed)
    socket.off('error', this.#failed)
    socket.off('timeout', this.#onTimeout)
    socket.off('pause', stopReading)
    socket.off('resume', resumeReading)
    socket.setTimeout(0)
  }

  /** Gives the connection to Node's server for good, and replays `chunks` to it. */
  #passToNode(chunks: readonly Buffer[]): void {
    const socket = this.#socket
    this.#detach()
    preventReadAhead(socket)
    this.#deps.passToNode(socket)
    // Emit one chunk: Node may pause the socket at the first request and accept nothing more.
    socket.emit('data', chunks.length === 1 ? chunks[0] : Buffer.concat(chunks))
  }

  readonly #halfClosed = (): void => {
    if (this.#pending !== undefined) {
      this.#passToNode([this.#pending.chunk])
      // Node's listener missed the event.
      this.#socket.emit('end')
      return
    }
    this.#isHalfClosed = true
    if (this.#response === undefined) this.#socket.end()
    else this.#response.shouldKeepAlive = false
  }

  readonly #failed = (error: Error): void => refuseMalformed(this.#deps.server, error, this.#socket)

  /**
   * The idle timeout for the current state: between head and body, during a response, after one, or before the first
   * request.
   */
  get #maxIdleMs(): number {
    if (this.#pending !== undefined) return BODY_WAIT_MS
    const { keepAliveMs, idleSocketMs, headTimeoutMs } = this.#deps.server.bounds
    if (this.#response !== undefined || this.#socket.writableLength > 0) return idleSocketMs
    return this.#hasServed ? keepAliveMs + KEEP_ALIVE_GRACE_MS : Math.min(idleSocketMs, headTimeoutMs)
  }

  #armTimeout(idleMs = 0): void {
    const { keepAliveMs, idleSocketMs } = this.#deps.server.bounds
    this.#idleMs = idleMs
    this.#timeoutMs = Math.min(keepAliveMs, idleSocketMs, this.#maxIdleMs - idleMs)
    this.#socket.setTimeout(this.#timeoutMs)
  }

  readonly #onTimeout = (): void => {
    if (this.#pending !== undefined) {
      this.#passToNode([this.#pending.chunk])
      return
    }
    const { server } = this.#deps
    const taken = takenBytes(this.#socket)
    if (taken !== this.#takenBytes) this.#idleMs = 0
    this.#takenBytes = taken
    const idleMs = this.#idleMs + this.#timeoutMs
    if (idleMs < this.#maxIdleMs) this.#armTimeout(idleMs)
    else if (this.#hasServed || server.bounds.idleSocketMs <= idleMs) this.#socket.destroy()
    else {
      const late = Object.assign(new Error('nothing was asked'), { code: 'ERR_HTTP_REQUEST_TIMEOUT' })
      refuseMalformed(server, late, this.#socket)
    }
  }
}

// The parser accepts only the plainest form of HTTP. Everything else goes to Node's parser, so that the two can never
// read the same bytes differently.

/** If the chunk ends at `bodyAt`, the body is still to come. */
export interface ParsedHead {
  readonly method: string
  readonly url: string
  readonly rawHeaders: readonly string[]
  readonly head: Head
  readonly bodyAt: number
  readonly bodyBytes: number
}

const HEAD_END = Buffer.from('\r\n\r\n')

/** A request line and headers without folding (RFC 9112, sections 3 and 5). */
const PLAIN =
  /^(GET|HEAD|PUT|DELETE) ((?:\/\d{1,3})?\/v1\/kv(?:64)?\/[!-~]+) HTTP\/1\.1\r\n((?:[!#$%&'*+.^_`|~0-9A-Za-z-]+:[\t -~\x80-\xff]*\r\n)+)\r\n$/

/** Nine digits cannot overflow. */
const LENGTH = /^\d{1,9}$/

const SPACE = 32
const TAB = 9

/** Undefined unless the chunk is exactly one plain request, or exactly its head. */
export function parseSimpleRequest(chunk: Buffer, maxHeadBytes: number): ParsedHead | undefined {
  const end = chunk.indexOf(HEAD_END)
  if (end === -1 || end > maxHeadBytes) return undefined
  const bodyAt = end + HEAD_END.length
  const found = PLAIN.exec(chunk.toString('latin1', 0, bodyAt))
  if (found === null) return undefined
  const method = found[1]!
  const rawHeaders = fieldsOf(found[3]!)
  if (rawHeaders === undefined) return undefined
  const head = new Head(rawHeaders)
  // A stream of events needs Node's chunked responses.
  const bodyBytes = asksForEvents(method, head.fields) ? undefined : bodyLength(head, method)
  const hasCome = chunk.length - bodyAt
  if (bodyBytes === undefined || (bodyBytes !== hasCome && hasCome > 0)) return undefined
  return { method, url: found[2]!, rawHeaders, head, bodyAt, bodyBytes }
}

/** Headers in the form of `rawHeaders`. Undefined for a repeated Content-Length or a Proxy-Connection. */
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

/** The header value, trimmed. */
function valueIn(lines: string, from: number, to: number): string {
  let [first, end] = [from, to]
  while (first < end && isSpace(lines.charCodeAt(first))) first++
  while (end > first && isSpace(lines.charCodeAt(end - 1))) end--
  return lines.slice(first, end)
}

function isSpace(code: number): boolean {
  return code === SPACE || code === TAB
}

/** The announced body length. Undefined if Node's parser must handle the request. */
function bodyLength({ fields }: Head, method: string): number | undefined {
  const { connection, 'content-length': length } = fields
  if (fields['transfer-encoding'] !== undefined || fields.expect !== undefined) return undefined
  if (connection !== undefined && connection.toLowerCase() !== 'keep-alive') return undefined
  if (length === undefined) return method === 'PUT' ? undefined : 0
  if (!LENGTH.test(length)) return undefined
  return Number(length)
}

/** The fast path's counterpart of `HttpRequest`. */
export class FastPathRequest {
  readonly unread = undefined
  readonly awaitsContinue = false
  readonly httpVersion = '1.1'
  readonly method: string
  readonly url: string
  readonly rawHeaders: readonly string[]
  readonly head: Head
  readonly target: Target
  readonly socket: ClientSocket
  #body: Buffer | undefined

  constructor(
    socket: ClientSocket,
    { method, url, rawHeaders, head }: ParsedHead,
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
    // An idle connection keeps its last request, which must not keep the value alive.
    this.#body = undefined
    if (body !== undefined) sink.chunk(body)
    sink.end()
  }

  leaveSink(): void {
    this.#body = undefined
  }
}

// The response writes the same bytes as Node's `ServerResponse`. Head and body go out in one write, and listeners are
// set up only on demand.

class FastPathResponse implements HttpResponse {
  shouldKeepAlive = true
  headersSent = false
  readonly #socket: ClientSocket
  readonly #server: ServerState
  readonly #ended: () => void
  #head = ''
  #isEnded = false
  #atEnd: (() => void) | undefined

  /** `ended` is called when the whole response is with the socket, which may still have to send it. */
  constructor(socket: ClientSocket, server: ServerState, ended: () => void) {
    this.#socket = socket
    this.#server = server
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
    const { bounds, clock } = this.#server
    const goesOn = `keep-alive\r\nKeep-Alive: timeout=${Math.floor(bounds.keepAliveMs / 1000)}`
    this.#head = `${head}Date: ${httpDate(clock.wallMs())}\r\nConnection: ${this.shouldKeepAlive ? goesOn : 'close'}\r\n\r\n`
    this.headersSent = true
  }

  /** False means backpressure: wait for `drain`. */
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
      // The callback runs when all earlier writes are done.
      else if (socket.writable) socket.write('', tell)
    }
    if (this.#isEnded) this.#atEnd()
  }
}

function isAscii(text: string): boolean {
  return Buffer.byteLength(text) === text.length
}
