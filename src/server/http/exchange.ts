/**
 * One HTTP request and its response. Exactly one response is sent, with one `writeHead`. Exceptions in database
 * callbacks are caught here, so a bug in a route becomes a 500 and never reaches the node's code.
 */

import type { ServerResponse } from 'node:http'
import { latin1 } from '../../common/encoding/bytes.js'
import {
  ERRORS,
  type ErrorCode,
  type ErrorNumbers,
  type Failure,
  messageOfRead,
  RotundaError,
  toldOf,
} from '../../common/errors.js'
import type { RequestName } from '../../common/operations.js'
import { clearTimeout, setTimeout } from '../../common/real-timers.js'
import { BACKLOG_MS, type PauseMark, WAS_PAUSED } from '../../protocol/liveness/pause-mark.js'
import type { Caller } from '../access.js'
import type { Given } from '../activity.js'
import type { Share } from '../fair-shares.js'
import {
  type Arguments,
  handle,
  isFirstWrite,
  isSloppy,
  isUnordered,
  isWrite,
  type Results,
} from '../handlers.js'
import type { Operation } from '../request-metrics.js'
import { chargedBytes, logBug, type ServerState, startOnce } from '../state.js'
import type { AuditEntry } from './audit.js'
import { addCorsHeaders } from './cors.js'
import { errorEventText, eventHeaders, openingText } from './event-text.js'
import { jsonHeaders, varyBy } from './headers.js'
import type { Pipeline, PipelinedRequest } from './pipeline.js'
import type { HttpRequest } from './request.js'
import { StreamedBody } from './streamed-body.js'
import type { ClientSocket, HeaderList, SocketExchange } from './types.js'
import { classify, type Target } from './url.js'

export interface ErrorDetails {
  readonly message?: string | undefined
  readonly numbers?: ErrorNumbers | undefined
  readonly reason?: Failure['reason']
  readonly begun?: Failure['begun']
  readonly written?: Failure['written']
  /** The next step, for people. It is no part of `message`, which clients compare. */
  readonly help?: string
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

/** The JSON of an error: code, sentence and numbers. */
export function errorJson(code: ErrorCode, details: ErrorDetails, isWrite: boolean): string {
  const { help, reason, numbers, fields } = details
  const { message, written } = toldOf({ ...(details as Failure), code }, isWrite)
  const error = { code, message, help, reason, ...numbers, ...fields, ...(isWrite && { written }) }
  return JSON.stringify({ error, ...details.beside })
}

/** The next step after a 404, by the path of its route. */
function missingHelp(path: string): string {
  const [, , kind = ''] = path.split('/')
  if (kind.startsWith('locks')) return 'Nobody holds this lock. POST with ?ttl=SECONDS takes it.'
  if (/^(kv|atomic)/.test(kind))
    return 'PUT stores a value. GET /v1/kv/BUCKET lists the plain keys, and GET /v1/atomic/BUCKET the atomic ones.'
  return kind === 'tokens' ? 'GET /v1/tokens lists the tokens.' : 'GET /v1/cluster lists the members.'
}

export class Exchange implements PipelinedRequest, SocketExchange {
  readonly server: ServerState
  readonly request: HttpRequest
  readonly response: ServerResponse
  /** A route may choose another once it has read the body. */
  operation: Operation
  readonly startMs: number
  readonly target: Target
  readonly isRead: boolean
  answered = false
  /** On the monotonic clock. */
  answeredMs: number | undefined = undefined
  /** The parser gave up on this connection: nothing more of the request will come. */
  broken = false
  /** The request's body, once it is being read. */
  body: SocketExchange['body']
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
  /** What its handler got and returned. Cleared with the answer, since a socket keeps its latest exchange. */
  given: Given | undefined = undefined
  result: object | undefined = undefined
  /** From the arrival of its head. */
  readonly #pauseMark: PauseMark | undefined
  #slot: Share | undefined
  /** Set once the request has begun. */
  #pipeline: Pipeline | undefined
  #work: ((exchange: Exchange) => void) | undefined
  /** It has had to wait for earlier requests of its connection. */
  #isQueued = false
  #heldBytes = 0
  #isFirstWrite = false
  #isSloppy = false
  #isUnordered = false

  constructor(server: ServerState, request: HttpRequest, response: ServerResponse, operation: Operation) {
    this.server = server
    this.request = request
    this.response = response
    this.operation = operation
    this.startMs = server.clock.monotonicMs()
    this.target = request.target ?? classify(request.url ?? '')
    const { method } = request
    this.isRead = method === 'GET' || method === 'HEAD'
    this.#pauseMark = this.isRead ? undefined : server.database.pauseMark
    ;(request.socket as ClientSocket).latestExchange = this
  }

  /** Throws NOT_READY if the node has been paused since the request began to arrive. */
  refuseIfWaited(): void {
    const { backlogUntilMs = 0 } = this.request.socket as ClientSocket
    if (this.startMs < backlogUntilMs || this.#pauseMark?.hasWaited)
      throw new RotundaError(WAS_PAUSED.code, WAS_PAUSED.message)
  }

  get isWatch(): boolean {
    return this.wantsEvents && this.target.bucketAt > 0
  }

  get from(): string | undefined {
    return this.request.socket.remoteAddress
  }

  /** Runs `work` in pipeline order. Answers OVERLOADED if too many requests are waiting. */
  enqueue(pipeline: Pipeline, work: (exchange: Exchange) => void): void {
    this.#work = work
    if (!pipeline.take(this)) this.fail('OVERLOADED')
    this.#isQueued = this.#pipeline === undefined
  }

  begin(pipeline: Pipeline): void {
    this.#pipeline = pipeline
    const { request, server } = this
    // While its body lay unread, so did the requests behind it.
    if (this.#isQueued && this.#pauseMark?.hasWaited)
      (request.socket as ClientSocket).backlogUntilMs = server.clock.monotonicMs() + BACKLOG_MS
    this.#work?.(this)
  }

  /**
   * Takes an in-flight slot before any work and before the body is read. Throws OVERLOADED. The request does not count
   * as in progress yet, or slow senders would crowd out fast ones.
   */
  admit(): void {
    this.#slot = this.server.admit(this.caller, this.request.socket.remoteAddress)
    if (this.#slot === undefined) throw new RotundaError('OVERLOADED')
  }

  /** Reserves buffer space for body bytes. False if the server's limit is reached. */
  holdBytes(more: number): boolean {
    const { server } = this
    const bytes = chargedBytes(this.#heldBytes + more, server.bounds.requestBytesInFlight) - this.#heldBytes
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
    if (this.#slot !== undefined) server.release(this.#slot)
    this.#slot = undefined
  }

  /** Runs the operation's handler, then passes its result to `then` or answers with the failure. */
  carryOut<Name extends RequestName>(
    name: Name,
    given: Arguments[Name],
    then: (result: Results[Name]) => void,
  ): void {
    this.given = given as Given
    this.ask(handle(name, this.server, this.caller, given), then, isWrite(name, given))
  }

  /** Calls the database through `start`, then passes the outcome to `then` or answers with the failure. */
  ask<Outcome extends { readonly status: 'ok' }>(
    start: (done: (outcome: Outcome | Failure) => void) => void,
    then: (outcome: Outcome) => void,
    isWrite = this.request.method === 'PUT' || this.request.method === 'DELETE',
  ): void {
    const { server } = this
    if (isWrite) this.refuseIfWaited()
    server.inProgress++
    startOnce<Outcome | Failure>(
      start,
      () => server.inProgress--,
      (outcome) => {
        this.release()
        this.result = outcome
        this.#isFirstWrite = isFirstWrite(outcome)
        this.#isSloppy = isSloppy(outcome)
        this.#isUnordered = isUnordered(outcome)
        try {
          if (outcome.status === 'error') this.fail(outcome.code, outcome)
          else then(outcome)
        } catch (error) {
          // The request has been carried out, and only its answer has failed.
          this.failWith(error, 'maybe')
        }
      },
    )
  }

  /** Runs `work`; what it throws becomes the answer. */
  attempt(work: () => void): void {
    try {
      work()
    } catch (error) {
      this.failWith(error)
    }
  }

  failWith(error: unknown, written?: Failure['written']): void {
    this.release()
    if (error instanceof RotundaError) {
      this.fail(error.code, { message: error.message, reason: error.reason, numbers: error.numbers, written })
      return
    }
    const requestId = logBug(this.server, this.operation, error)
    if (this.response.headersSent) this.response.destroy()
    else this.fail('INTERNAL', { beside: { requestId } }, requestId)
  }

  /** Answers with one of `ERRORS`. */
  fail(code: ErrorCode, details: ErrorDetails = {}, requestId = this.server.requestId()): void {
    const { retry, status, mayBeWritten } = ERRORS[code]
    if (retry && this.wantsEvents) return this.#failAsEvent(code, details)
    const headers = jsonHeaders()
    headers.push('Rotunda-Request-Id', requestId)
    if (retry && status === 503 && !mayBeWritten) headers.push('Retry-After', this.#retryAfter(code))
    // RFC 9110, section 15.5.2.
    if (code === 'UNAUTHENTICATED') headers.push('WWW-Authenticate', 'Bearer')
    if (details.headers !== undefined) headers.push(...details.headers)
    this.send(
      status,
      headers,
      errorJson(
        code,
        code === 'NOT_FOUND' ? { help: missingHelp(this.target.path), ...details } : details,
        !this.isRead && this.request.method !== 'OPTIONS',
      ),
      code,
    )
  }

  /** An `EventSource` gives up for good at any status but 200, so a refusal that may pass comes as a short stream. */
  #failAsEvent(code: ErrorCode, { message }: ErrorDetails): void {
    const opening = openingText(Number(this.#retryAfter(code)) * 1_000, this.request.fields['last-event-id'])
    // A balancer of connections may lead the next one to another node.
    this.response.shouldKeepAlive = false
    this.send(200, eventHeaders(), opening + errorEventText(code, messageOfRead(code, message)), code)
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
    const nowMs = server.clock.monotonicMs()
    this.#noteOutcome(outcome === 'done' ? undefined : outcome, nowMs)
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
    this.answeredMs = nowMs
    const counted = outcome === 'done' ? status : ERRORS[outcome].status
    server.measurements.record(this.operation, counted, this.answeredMs - this.startMs)
    const content = request.method === 'HEAD' ? undefined : body
    if (content instanceof StreamedBody) content.pipeTo(response)
    else if (unread !== undefined) drainThen(this, unread, content)
    else if (content === undefined || typeof content === 'string') response.end(content)
    else if (content.length > ONE_WRITE_BYTES) response.end(content)
    else response.end(latin1(content), 'latin1')
  }

  #noteOutcome(error: ErrorCode | undefined, nowMs: number): void {
    this.server.noteOutcome(this.operation, error)
    this.server.activity.answered(this, error, nowMs)
    this.given = undefined
    this.result = undefined
  }

  #withCommonHeaders(headers: HeaderList): HeaderList {
    if (this.variesByAccept) varyBy(headers, 'Accept')
    addCorsHeaders(this, headers)
    // Tells clients that a node has answered, and not a gateway in front of it.
    headers.push('Rotunda-Api', '1')
    if (this.#isFirstWrite) headers.push('Rotunda-First', 'true')
    if (this.#isSloppy) headers.push('Rotunda-Sloppy', 'true')
    if (this.#isUnordered) headers.push('Rotunda-Unordered', 'true')
    const { access, database } = this.server
    const { zone, isSick } = database
    if (isSick) headers.push('Rotunda-Sick', 'true')
    // Zones that were set through the API may hold what no header can.
    if (zone !== undefined && (this.caller === undefined ? access.isOpen : access.showsStatus(this.caller)))
      headers.push('Rotunda-Zone', encodeURIComponent(zone))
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
    this.#noteOutcome(failure, this.answeredMs)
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
