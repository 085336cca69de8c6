/**
 * One HTTP request and its response: pipelining, admission, reading the body, and sending. Exactly one response is
 * sent, with one `writeHead`. Exceptions in database callbacks are caught here, so a bug in a route becomes a 500 and
 * never reaches the node's code.
 */

import type { ServerResponse } from 'node:http'
import { ERRORS, type ErrorCode, type ErrorNumbers, type Failure, RotundaError } from '../../common/errors.js'
import { limits } from '../../common/limits.js'
import type { RequestName } from '../../common/operations.js'
import { clearTimeout, setImmediate, setTimeout } from '../../common/real-timers.js'
import { isBytes } from '../../common/realms.js'
import type { Caller } from '../access.js'
import { type Arguments, HANDLERS, type Results } from '../handlers.js'
import type { Operation } from '../request-metrics.js'
import type { ServerState } from '../state.js'
import type { AuditEntry } from './audit.js'
import { addCorsHeaders, varyBy } from './cors.js'
import { errorEventText, eventHeaders, openingText } from './event-text.js'
import type { BodySink, HttpRequest } from './request.js'
import type { ClientSocket, HeaderList, SocketExchange } from './types.js'
import { classify, type Target } from './url.js'

export interface ErrorDetails {
  readonly message?: string | undefined
  readonly numbers?: ErrorNumbers | undefined
  readonly written?: Failure['written']
  /** Further members of `error`. */
  readonly fields?: Readonly<Record<string, unknown>>
  /** Further headers. */
  readonly headers?: HeaderList
  /** Further members of the JSON, beside `error`. */
  readonly beside?: Readonly<Record<string, unknown>>
}

/** For errors other than overload, such as a node that is starting. */
const RETRY_AFTER_SECONDS = 1

/**
 * Node sends head and body in one write if the body is a string. For a buffer it uses writev, which costs twice as
 * much. Up to this size, copying into a string is cheaper (libuv's stack buffer has 16 KiB, head included).
 */
const ONE_WRITE_BYTES = 8 * 1024

/** A Latin-1 string, which is written out as the same bytes. */
function oneCharacterEach({ buffer, byteOffset, length }: Uint8Array): string {
  return Buffer.from(buffer, byteOffset, length).toString('latin1')
}

/** The JSON of an error: code, sentence and numbers; nothing of the request is repeated in it. */
export function errorJson(code: ErrorCode, details: ErrorDetails = {}): string {
  const { message = ERRORS[code].sentence, numbers, written, fields } = details
  const error = { code, message, ...numbers, written, ...fields }
  return JSON.stringify({ error, ...details.beside })
}

export class Exchange implements PipelinedRequest, SocketExchange {
  readonly server: ServerState
  readonly request: HttpRequest
  readonly response: ServerResponse
  readonly operation: Operation
  readonly startMs: number
  readonly target: Target
  readonly isRead: boolean
  answered = false
  /** On the monotonic clock. */
  answeredMs: number | undefined = undefined
  /** The parser gave up on this connection: nothing more of the request will come. */
  broken = false
  /** The request's body, once it is being read. */
  body: BodyReader | undefined
  /** Undefined if access is open. */
  caller: Caller | undefined = undefined
  /** The caller claims to know the cluster secret. The proof is checked against the body before the route runs. */
  owesProof = false
  /** Set for requests that go into the audit log. */
  audited: AuditEntry | undefined = undefined
  /** The request named a loopback host: pages of other sites must not load the answer as a picture or script. */
  isSameSiteOnly = false
  /** The Accept header chooses among the answers of its route. */
  variesByAccept = false
  /** Its route has server-sent events, and the request asks for them. */
  wantsEvents = false
  #admitted = false
  /** Set once the request has begun. */
  #pipeline: Pipeline | undefined
  #work: ((exchange: Exchange) => void) | undefined
  #heldBytes = 0

  constructor(server: ServerState, request: HttpRequest, response: ServerResponse, operation: Operation) {
    this.server = server
    this.request = request
    this.response = response
    this.operation = operation
    this.startMs = server.clock.monotonicMs()
    this.target = request.target ?? classify(request.url ?? '')
    const { method } = request
    this.isRead = method === 'GET' || method === 'HEAD'
    ;(request.socket as ClientSocket).latestExchange = this
  }

  /** Runs `work` in pipeline order. Answers OVERLOADED if too many requests are waiting. */
  enqueue(pipeline: Pipeline, work: (exchange: Exchange) => void): void {
    this.#work = work
    if (!pipeline.take(this)) this.fail('OVERLOADED')
  }

  begin(pipeline: Pipeline): void {
    this.#pipeline = pipeline
    this.#work?.(this)
  }

  /**
   * Takes an in-flight slot before any work and before the body is read. Throws OVERLOADED. The request does not count
   * as in progress yet, or slow senders would crowd out fast ones.
   */
  admit(): void {
    if (!this.server.admit()) throw new RotundaError('OVERLOADED')
    this.#admitted = true
  }

  /** Reserves buffer space for body bytes. False if the server's limit is reached. */
  holdBytes(bytes: number): boolean {
    const { server } = this
    if (server.requestBytes + bytes > server.bounds.requestBytesInFlight) return false
    server.requestBytes += bytes
    this.#heldBytes += bytes
    return true
  }

  /** Gives back what admit and holdBytes took. */
  release(): void {
    const { server } = this
    server.requestBytes -= this.#heldBytes
    this.#heldBytes = 0
    if (this.#admitted) server.inFlight--
    this.#admitted = false
  }

  /** Runs the operation's handler, then passes its result to `then` or answers with the failure. */
  carryOut<Name extends RequestName>(
    name: Name,
    given: Arguments[Name],
    then: (result: Results[Name]) => void,
  ): void {
    this.ask(HANDLERS[name](this.server, this.caller, given), then)
  }

  /** Calls the database through `start`, then passes the outcome to `then` or answers with the failure. */
  ask<Outcome extends { readonly status: 'ok' }>(
    start: (done: (outcome: Outcome | Failure) => void) => void,
    then: (outcome: Outcome) => void,
  ): void {
    const { server } = this
    server.inProgress++
    start((outcome) => {
      server.inProgress--
      this.release()
      try {
        if (outcome.status === 'error') this.fail(outcome.code, outcome)
        else then(outcome)
      } catch (error) {
        this.failWith(error)
      }
    })
  }

  /** Runs `work`; what it throws becomes the answer. */
  attempt(work: () => void): void {
    try {
      work()
    } catch (error) {
      this.failWith(error)
    }
  }

  failWith(error: unknown): void {
    this.release()
    if (error instanceof RotundaError) {
      this.fail(error.code, error)
      return
    }
    const requestId = this.server.requestId()
    const reason = error instanceof Error ? (error.stack ?? error.message) : String(error)
    this.server.log.error('request-failed', { requestId, operation: this.operation, reason })
    if (this.response.headersSent) this.response.destroy()
    else this.fail('INTERNAL', { beside: { requestId } }, requestId)
  }

  /** Answers with one of `ERRORS`. */
  fail(code: ErrorCode, details: ErrorDetails = {}, requestId = this.server.requestId()): void {
    const { retry, status, mayBeWritten } = ERRORS[code]
    if (retry && this.wantsEvents) return this.#failAsEvent(code, details)
    const headers: HeaderList = [
      'Content-Type',
      'application/json',
      'Cache-Control',
      'no-store',
      'X-Content-Type-Options',
      'nosniff',
      'Rotunda-Request-Id',
      requestId,
    ]
    if (retry && status === 503 && !mayBeWritten) headers.push('Retry-After', this.#retryAfter(code))
    // RFC 9110, section 15.5.2.
    if (code === 'UNAUTHENTICATED') headers.push('WWW-Authenticate', 'Bearer')
    if (details.headers !== undefined) headers.push(...details.headers)
    this.send(status, headers, errorJson(code, details), code)
  }

  /** An `EventSource` gives up for good at any status but 200, so a refusal that may pass comes as a short stream. */
  #failAsEvent(code: ErrorCode, { message = ERRORS[code].sentence }: ErrorDetails): void {
    const opening = openingText(Number(this.#retryAfter(code)) * 1_000, this.request.fields['last-event-id'])
    // A balancer of connections may lead the next one to another node.
    this.response.shouldKeepAlive = false
    this.send(200, eventHeaders(), opening + errorEventText(code, message), code)
  }

  #retryAfter(code: ErrorCode): string {
    return String(code === 'OVERLOADED' ? this.server.database.retryAfterSeconds() : RETRY_AFTER_SECONDS)
  }

  /** Sends the one answer; a second one is ignored. The body is left out for HEAD, its length is not. */
  send(
    status: number,
    headers: HeaderList,
    body?: Uint8Array | string | StreamedBody,
    outcome: ErrorCode | 'done' = 'done',
  ): void {
    const { server, request, response, audited } = this
    this.audited = undefined
    audited?.ended(request, this.target, outcome)
    if (this.answered) return
    // Also if the client has given up: one with a short timeout of its own would never count as failed.
    server.noteOutcome(this.operation, outcome === 'done' ? undefined : outcome)
    if (response.destroyed) return
    if (server.closing && this.#isLatest) response.shouldKeepAlive = false
    if (body !== undefined) {
      headers.push('Content-Length', String(typeof body === 'string' ? Buffer.byteLength(body) : body.length))
    }
    if (this.isSameSiteOnly) headers.push('Cross-Origin-Resource-Policy', 'same-site')
    const unread = this.broken ? undefined : request.unread
    if (this.broken || (unread !== undefined && !this.#takesRest())) response.shouldKeepAlive = false
    response.writeHead(status, this.#withCommonHeaders(headers))
    this.answered = true
    this.#pipeline?.answered(this.isRead)
    this.answeredMs = server.clock.monotonicMs()
    const counted = outcome === 'done' ? status : ERRORS[outcome].status
    server.measurements.record(this.operation, counted, this.answeredMs - this.startMs)
    const content = request.method === 'HEAD' ? undefined : body
    if (content instanceof StreamedBody) content.pipeTo(response)
    else if (unread !== undefined) drainThen(this, unread, content)
    else if (content === undefined || typeof content === 'string') response.end(content)
    else if (content.length > ONE_WRITE_BYTES) response.end(content)
    else response.end(oneCharacterEach(content), 'latin1')
  }

  #withCommonHeaders(headers: HeaderList): HeaderList {
    if (this.variesByAccept) varyBy(headers, 'Accept')
    addCorsHeaders(this, headers)
    // Tells clients that a node has answered, and not a gateway in front of it.
    headers.push('Rotunda-Api', '1')
    return headers
  }

  /** Sends the head of a 200 whose work goes on. Further pieces go to `response`, the last one to `endStream`. */
  beginStream(headers: HeaderList, first: string): void {
    // Log the start, because the node may die before the end.
    this.audited?.ended(this.request, this.target, 'begun')
    // Without X-Accel-Buffering nginx holds the pieces back.
    this.response.writeHead(200, this.#withCommonHeaders([...headers, 'X-Accel-Buffering', 'no']))
    this.response.write(first)
  }

  /** Sends the head of a 200 that has no end. The request counts as answered, and its connection as busy. */
  beginEvents(headers: HeaderList, first: string): void {
    const operation = this.target.bucketAt > 0 ? 'watch' : this.operation
    this.beginStream(headers, first)
    this.answered = true
    this.server.measurements.record(operation, 200, this.server.clock.monotonicMs() - this.startMs)
  }

  /** After a failure the connection ends without the last chunk, so that no client takes the 200 for a success. */
  endStream(last: string, failure: ErrorCode | undefined): void {
    const { server, request, response } = this
    this.audited?.ended(request, this.target, failure ?? 'done')
    this.audited = undefined
    this.answered = true
    this.answeredMs = server.clock.monotonicMs()
    server.noteOutcome(this.operation, failure)
    server.measurements.record(
      this.operation,
      failure ? ERRORS[failure].status : 200,
      this.answeredMs - this.startMs,
    )
    if (failure === undefined) {
      response.end(last)
      this.#pipeline?.answered(this.isRead)
    } else response.write(last, () => request.socket.destroySoon())
  }

  /** True if no later request has arrived on the connection. */
  get #isLatest(): boolean {
    return (this.request.socket as ClientSocket).latestExchange === this
  }

  /** True if the unread body is short and certain to come, so the connection can stay open. */
  #takesRest(): boolean {
    if (this.request.awaitsContinue) return false
    const length = this.request.fields['content-length']
    return length !== undefined && Number(length) <= this.server.bounds.lingerBytes
  }
}

// HTTP pipelining. A request begins when the earlier ones on its connection are answered. Only reads run concurrently
// (RFC 9112, section 9.3.2).

export interface PipelinedRequest {
  readonly isRead: boolean
  begin(pipeline: Pipeline): void
}

export class Pipeline {
  #reads = 0
  #others = 0
  #waiting: PipelinedRequest[] = []

  /** Begins the request or queues it. False if the queue is full. */
  take(request: PipelinedRequest): boolean {
    if (this.#waiting.length === 0 && this.#mayBegin(request.isRead)) {
      this.#count(request.isRead, 1)
      request.begin(this)
      return true
    }
    if (this.#waiting.length >= limits.pipelinedRequests) return false
    this.#waiting.push(request)
    return true
  }

  answered(isRead: boolean): void {
    this.#count(isRead, -1)
    // Deferred, or requests that are answered synchronously would recurse.
    if (this.#waiting.length > 0) setImmediate(() => this.#beginNext())
  }

  #beginNext(): void {
    while (this.#waiting.length > 0 && this.#mayBegin(this.#waiting[0]!.isRead)) {
      const request = this.#waiting.shift()!
      this.#count(request.isRead, 1)
      request.begin(this)
    }
  }

  #mayBegin(isRead: boolean): boolean {
    return this.#others === 0 && (isRead || this.#reads === 0)
  }

  #count(isRead: boolean, by: 1 | -1): void {
    if (isRead) this.#reads += by
    else this.#others += by
  }
}

// Request bodies are read in full. Limits are checked before memory is allocated.

const EMPTY = new Uint8Array(0)

export function tooLarge(what: string, limitBytes: number, gotBytes?: number): RotundaError {
  const got = gotBytes === undefined ? '' : `, this one ${gotBytes}`
  return new RotundaError(
    'TOO_LARGE',
    `${what} has at most ${limitBytes} bytes${got}; nothing was written.`,
    {
      limitBytes,
      ...(gotBytes === undefined ? {} : { gotBytes }),
    },
  )
}

/** Parses digits faster than `Number`, which tries every other syntax first. */
function lengthIn(text: string): number {
  let length = 0
  for (let at = 0; at < text.length; at++) {
    const digit = text.charCodeAt(at) - 48
    if (digit < 0 || digit > 9) return Number(text)
    length = length * 10 + digit
  }
  return length
}

/** The length that the head announces, or undefined for a chunked body; throws LENGTH_REQUIRED, NOT_IMPLEMENTED, TOO_LARGE. */
function announcedLength(exchange: Exchange, limitBytes: number, what: string): number | undefined {
  const { fields } = exchange.request
  const coding = fields['transfer-encoding']
  if (coding !== undefined) {
    if (coding.toLowerCase() === 'chunked') return undefined
    throw new RotundaError(
      'NOT_IMPLEMENTED',
      'The only supported transfer coding is chunked; nothing was written.',
    )
  }
  const text = fields['content-length']
  if (text === undefined) throw new RotundaError('LENGTH_REQUIRED')
  const length = lengthIn(text)
  if (length > limitBytes) throw tooLarge(what, limitBytes, length)
  return length
}

class BodyReader implements BodySink {
  readonly #exchange: Exchange
  readonly #limitBytes: number
  readonly #then: (body: Uint8Array) => void
  readonly #what: string
  #chunks: Buffer[] | undefined = []
  #length = 0

  constructor(exchange: Exchange, limitBytes: number, then: (body: Uint8Array) => void, what: string) {
    this.#exchange = exchange
    this.#limitBytes = limitBytes
    this.#then = then
    this.#what = what
  }

  chunk(bytes: Buffer): void {
    if (this.#chunks === undefined) return
    this.#length += bytes.length
    if (this.#length > this.#limitBytes) this.refuse(tooLarge(this.#what, this.#limitBytes))
    else if (this.#exchange.holdBytes(bytes.length)) this.#chunks.push(bytes)
    else this.refuse(new RotundaError('OVERLOADED'))
  }

  end(): void {
    const chunks = this.#chunks
    if (chunks === undefined) return
    // An idle connection keeps its last exchange, which must not keep the value alive.
    this.#chunks = undefined
    const body = chunks.length === 1 ? chunks[0]! : Buffer.concat(chunks, this.#length)
    try {
      this.#then(body)
    } catch (error) {
      this.#exchange.failWith(error)
    }
  }

  gone(): void {
    if (this.#chunks === undefined) return
    this.#chunks = undefined
    this.#exchange.release()
  }

  /** Answers with an error unless the whole body is there. */
  refuse(error: RotundaError): void {
    if (this.#chunks === undefined) return
    this.#chunks = undefined
    this.#exchange.request.leaveSink()
    this.#exchange.failWith(error)
  }
}

/**
 * Calls `then` with the whole body, which it may keep. Refuses at once if the announced length is too large, missing,
 * or beyond the free buffer space, and later if the body grows too large or times out.
 */
export function readBody(
  exchange: Exchange,
  limitBytes: number,
  then: (body: Uint8Array) => void,
  what = 'A value',
): void {
  const { server, request } = exchange
  const announced = announcedLength(exchange, limitBytes, what)
  if (announced === 0) {
    then(EMPTY)
    return
  }
  if (server.requestBytes + (announced ?? 0) > server.bounds.requestBytesInFlight)
    throw new RotundaError('OVERLOADED')
  const body = new BodyReader(exchange, limitBytes, then, what)
  exchange.body = body
  request.sendTo(body)
  if (request.awaitsContinue) {
    request.awaitsContinue = false
    exchange.response.writeContinue()
  }
}

/** Throws BAD_PARAM if the request has a body. */
export function refuseBody({ request }: Exchange): void {
  if (request.announcesBody) throw new RotundaError('BAD_PARAM', `${request.method} takes no body.`)
}

/**
 * Finishes a response whose request body is still unread; the head has been written. Closing at once would reset the
 * connection, and the client might miss the error (RFC 9112, section 9.6). So it sends the content, discards the rest
 * of the body within limits, and only then ends.
 */
function drainThen(exchange: Exchange, request: HttpRequest, content: Uint8Array | string | undefined): void {
  const { server, response } = exchange
  if (request.awaitsContinue) {
    response.end(content)
    return
  }
  if (content === undefined) response.flushHeaders()
  else response.write(content)
  let taken = 0
  let over = false
  const finish = (): void => {
    if (over) return
    over = true
    clearTimeout(timer)
    if (!request.complete) response.shouldKeepAlive = false
    response.end()
    if (!request.complete) request.socket.destroySoon()
  }
  const timer = setTimeout(finish, server.bounds.lingerMs)
  request.on('data', (chunk: Buffer) => {
    taken += chunk.length
    if (taken > server.bounds.lingerBytes) finish()
  })
  request.once('end', finish)
  request.once('close', finish)
}

// Large responses are encoded piece by piece, as the client reads. So a list of siblings needs no more memory than its
// object, however many clients ask, and does not block other requests.

/** Bytes as they are, or a value that is written as base64. */
export type BodyPart = Uint8Array | { readonly base64Of: Uint8Array }

/** Input bytes per piece of base64. Must be a multiple of three. */
const PIECE_BYTES = 48 * 1024

export class StreamedBody {
  readonly length: number
  readonly #parts: readonly BodyPart[]

  constructor(parts: readonly BodyPart[]) {
    this.#parts = parts
    this.length = parts.reduce((sum, part) => sum + lengthOf(part), 0)
  }

  /** Strings are ASCII. */
  *pieces(): Generator<Uint8Array | string, void> {
    for (const part of this.#parts) {
      if (isBytes(part)) yield part
      else {
        const { buffer, byteOffset, length } = part.base64Of
        const bytes = Buffer.from(buffer, byteOffset, length)
        for (let at = 0; at < length; at += PIECE_BYTES) yield bytes.toString('base64', at, at + PIECE_BYTES)
      }
    }
  }

  whole(): Buffer {
    const bytes = (piece: Uint8Array | string) =>
      typeof piece === 'string' ? Buffer.from(piece, 'latin1') : piece
    return Buffer.concat([...this.pieces()].map(bytes), this.length)
  }

  /** Writes the body, respecting backpressure. */
  pipeTo(response: ServerResponse): void {
    const pieces = this.pieces()
    const goOn = (): void => {
      while (!response.destroyed) {
        const { value: piece } = pieces.next()
        if (piece === undefined) {
          response.end()
          return
        }
        const isTaken = typeof piece === 'string' ? response.write(piece, 'latin1') : response.write(piece)
        if (!isTaken) {
          response.once('drain', goOn)
          return
        }
      }
    }
    goOn()
  }
}

function lengthOf(part: BodyPart): number {
  return isBytes(part) ? part.length : Math.ceil(part.base64Of.length / 3) * 4
}

/** True if a response of this size fits the server's buffer limit. Small ones are not counted. */
export function canBuffer(exchange: Exchange, bytes: number): boolean {
  const { server } = exchange
  return (
    bytes <= limits.responseBytesCounted ||
    server.responseBytes + bytes <= server.bounds.responseBytesInFlight
  )
}

/**
 * Like `exchange.send`, but counts a large body until the client has read it, so that slow readers cannot fill the
 * memory. Throws OVERLOADED at the limit.
 */
export function sendBuffered(
  exchange: Exchange,
  status: number,
  headers: HeaderList,
  body: Uint8Array | StreamedBody,
): void {
  if (!canBuffer(exchange, body.length)) throw new RotundaError('OVERLOADED')
  const isShort = body instanceof StreamedBody && body.length <= limits.responseBytesCounted
  exchange.send(status, headers, isShort ? body.whole() : body)
  if (body.length <= limits.responseBytesCounted || exchange.response.destroyed) return
  const { server } = exchange
  server.responseBytes += body.length
  exchange.response.once('close', () => {
    server.responseBytes -= body.length
  })
}
