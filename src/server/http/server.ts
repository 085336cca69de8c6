/**
 * The HTTP server: setup, routing, the checks that every request passes (`begin`), and shutdown.
 *
 * Fastify runs the server and routes everything except values, which come straight from Node's server.
 * Fastify's params, body parsers and replies are unused, because they decode paths twice,
 * refuse content types, and copy. Instead `rewriteUrl` turns each target into the literal path of its route (url.ts),
 * and exchange.ts reads the body and writes the response.
 */

import { type IncomingMessage, METHODS, type ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import fastify, { type FastifyInstance } from 'fastify'
import { NO_SUCH_ROUTE, RotundaError } from '../../common/errors.js'
import { limits } from '../../common/limits.js'
import type { OperationEntry } from '../../common/operations.js'
import { clearTimeout, setImmediate, setTimeout } from '../../common/real-timers.js'
import { type Access, Caller, claimsProof, hostRefusal, type Permission } from '../access.js'
import { isBusy, NO_ROOM } from '../connections.js'
import { CONDITIONS } from '../indexes.js'
import type { Operation } from '../request-metrics.js'
import type { ServerState } from '../state.js'
import { asksForEvents, asksForPage } from './accept.js'
import { AuditEntry, isAdministrative } from './audit.js'
import { answersPreflight } from './cors.js'
import { eventHeaders } from './event-text.js'
import { Exchange } from './exchange.js'
import { refuseMalformed } from './malformed.js'
import { PAGE_PATH } from './page.js'
import { Pipeline } from './pipeline.js'
import { acceptPlain } from './plain-acceptor.js'
import { HttpRequest } from './request.js'
import { methodsOf, ROUTES } from './routes/index.js'
import type { ClientSocket } from './types.js'
import {
  ATOMIC_PATH,
  ATOMIC64_PATH,
  bucketOf,
  classify,
  isAtomicPath,
  isForBuckets,
  keyOf,
  VALUE_PATH,
  VALUE64_PATH,
} from './url.js'

const OK = 200
const NO_ROUTE = '/no-such-route'
const CONDITION = new RegExp(`[?&](${CONDITIONS.join('|')})=[^&]*`, 'g')
const READY = classify('/health/ready')
const PAGE = classify(PAGE_PATH)

function answerNoRoute(exchange: Exchange): void {
  const methods = methodsOf(exchange.target.path)?.join(', ')
  const help = 'PUT /v1/kv/BUCKET/KEY stores a value, and GET /openapi.json lists all routes.'
  if (methods === undefined) exchange.fail('NOT_FOUND', { ...NO_SUCH_ROUTE, help })
  else exchange.fail('METHOD_NOT_ALLOWED', { headers: ['Allow', methods], help: `Use ${methods}. ${help}` })
}

/** Checks a request and runs its route. It is dropped if its connection closed while it waited in the pipeline. */
function begin(exchange: Exchange, served: Served): void {
  const { request, target } = exchange
  if (request.socket.destroyed) return
  try {
    // Before all checks: after a refused preflight a page could not read why its request is refused.
    if (request.method === 'OPTIONS' && answersPreflight(exchange, methodsOf(target.path))) return
    if (!checkHead(exchange)) return
    authorize(exchange, served)
    admitConnection(exchange)
    if (!exchange.wantsEvents) served.answer(exchange)
    else if (request.method === 'HEAD') exchange.send(OK, eventHeaders())
    else served.answerWithEvents!(exchange)
  } catch (error) {
    exchange.failWith(error)
  }
}

/** Throws OVERLOADED. Probes and operators' commands name no bucket, and get in on a spare connection. */
function admitConnection({ server, request, response, target, caller, wantsEvents }: Exchange): void {
  const needsPlace = isForBuckets(target) || wantsEvents
  if (!needsPlace || server.connections.admits(request.socket, caller)) return
  response.shouldKeepAlive = false
  throw new RotundaError('OVERLOADED', NO_ROOM)
}

type RequestHandler = (request: HttpRequest, response: ServerResponse) => void

interface Served extends Guarded {
  readonly operation: Operation
  readonly isPart?: boolean
  readonly isAudited?: boolean
  readonly answer: (exchange: Exchange) => void
  readonly answerWithEvents?: (exchange: Exchange) => void
  readonly withBody?: Served
}

/** Makes the handler for a route, or for unknown paths. */
function serve(server: ServerState, served: Served): RequestHandler {
  const plain = serveOne(server, served)
  if (served.withBody === undefined) return plain
  const withBody = serveOne(server, served.withBody)
  return (request, response) => (request.announcesBody ? withBody : plain)(request, response)
}

function serveOne(server: ServerState, served: Served): RequestHandler {
  const { operation, isPart = false } = served
  const hasEvents = served.answerWithEvents !== undefined
  const isAudited = isAdministrative(served.needs) || served.isAudited === true
  const work = (exchange: Exchange): void => begin(exchange, served)
  return (request, response) => {
    const exchange = new Exchange(server, request, response, operation)
    const { path } = exchange.target
    exchange.variesByAccept = hasEvents || path === '/'
    exchange.wantsEvents = hasEvents && asksForEvents(request.method, request.fields, path.endsWith('{key}'))
    if (isAudited) exchange.audited = new AuditEntry(server.audit, request, isPart)
    const socket = request.socket as Socket & { pipeline?: Pipeline }
    socket.pipeline ??= new Pipeline()
    exchange.enqueue(socket.pipeline, work)
  }
}

/** Adapts a handler to Fastify. */
function handler(
  take: RequestHandler,
): (request: { raw: IncomingMessage }, reply: { raw: ServerResponse }) => void {
  return (request, reply) => take(request.raw as HttpRequest, reply.raw)
}

/** HAProxy's default health check, which names no path. */
function asksForHealth({ method, url }: HttpRequest): boolean {
  return method === 'OPTIONS' && (url === '/' || url === '*')
}

function rewriteUrl(request: HttpRequest): string {
  if (asksForHealth(request)) request.target = READY
  request.target ??= classify(request.url ?? '')
  if (request.target.path === '/' && asksForPage(request.method, request.fields)) request.target = PAGE
  const { path } = request.target
  return methodsOf(path) === undefined ? NO_ROUTE : path
}

/** No route has a schema. Without compilers of our own, Fastify would load its two: a hundred files at every start. */
function noSchemaCompiler(): never {
  throw new Error('a route has a schema, and Fastify has no compiler for it')
}

function configured(server: ServerState): FastifyInstance {
  const { bounds } = server
  return fastify({
    exposeHeadRoutes: false,
    return503OnClosing: false,
    requestIdHeader: false,
    genReqId: () => '',
    forceCloseConnections: false,
    schemaController: {
      compilersFactory: { buildValidator: noSchemaCompiler, buildSerializer: noSchemaCompiler },
    },
    rewriteUrl: (request) => rewriteUrl(request as HttpRequest),
    keepAliveTimeout: bounds.keepAliveMs,
    requestTimeout: bounds.requestTimeoutMs,
    connectionTimeout: bounds.idleSocketMs,
    clientErrorHandler: (error, socket) => refuseMalformed(server, error, socket as ClientSocket),
    http: {
      // Node undercounts a head, and refuses one that equals its limit. `checkHead` applies the exact limit.
      maxHeaderSize: limits.headBytes + 1,
      IncomingMessage: HttpRequest,
      headersTimeout: bounds.headTimeoutMs,
      connectionsCheckingInterval: bounds.requestTimeoutCheckMs,
      // Node's own error for a missing Host has no body.
      requireHostHeader: false,
      noDelay: true,
    },
  })
}

export function registerRoutes(app: FastifyInstance, server: ServerState): void {
  // Tell Fastify that no method has a body, so that it reads none.
  for (const method of app.supportedMethods.filter((known) => METHODS.includes(known)))
    app.addHttpMethod(method, { hasBody: false, overrideExisting: true })
  for (const route of ROUTES)
    app.route({ method: route.method, url: route.path, handler: handler(serve(server, route)) })
  app.setNotFoundHandler(handler(serve(server, { ...UNKNOWN, operation: 'other', answer: answerNoRoute })))
  app.setErrorHandler((error, request, reply) => {
    new Exchange(server, request.raw as HttpRequest, reply.raw, 'other').failWith(error)
  })
  bypassFastifyForValues(app, server)
}

/** Routes values directly. Fastify would only look up the method and create two objects that are never used. */
function bypassFastifyForValues(app: FastifyInstance, server: ServerState): void {
  const httpServer = app.server
  const handlers = new Map<string, Map<string, RequestHandler>>()
  for (const path of [VALUE_PATH, VALUE64_PATH, ATOMIC_PATH, ATOMIC64_PATH]) {
    const routes = ROUTES.filter((route) => route.path === path)
    handlers.set(path, new Map(routes.map((route) => [route.method, serve(server, route)])))
  }
  httpServer.off('request', app.routing)
  httpServer.on('request', (request: HttpRequest, response: ServerResponse) => {
    const target = classify(request.url ?? '')
    request.target = target
    const take = handlers.get(target.path)?.get(request.method ?? '')
    if (take === undefined) app.routing(request, response)
    else take(request, response)
  })
}

/** Events of Node's server that would otherwise be answered without a body, or not at all. */
function listenToServer(app: FastifyInstance, server: ServerState): void {
  const httpServer = app.server
  server.connections.serve(httpServer)
  if (server.certificate === undefined) acceptPlain(server, httpServer)
  // Node would silently drop headers beyond 2,000. The limit on the head's size is enough.
  httpServer.maxHeadersCount = 0
  // A client that closes its sending half (nc -N, socat) waits for the answer all the same. Node's types do not know this property.
  Object.assign(httpServer, { httpAllowHalfOpen: true })
  httpServer.on('checkContinue', (request: HttpRequest, response) => {
    request.awaitsContinue = true
    app.routing(request, response)
  })
  httpServer.on('checkExpectation', (request: HttpRequest, response) => {
    const exchange = new Exchange(server, request, response, 'other')
    exchange.attempt(() => exchange.fail('EXPECTATION_FAILED'))
  })
  httpServer.on('connect', (_request, socket: Socket) => {
    // Node has removed its listeners from this socket, including the one for errors.
    socket.on('error', () => socket.destroy())
    refuseMalformed(server, new RotundaError('BAD_REQUEST'), socket as ClientSocket)
  })
}

/** Creates the server. `registerRoutes` adds the routes. */
export function newServer(server: ServerState): FastifyInstance {
  const app = configured(server)
  listenToServer(app, server)
  return app
}

// Checks before every route

/** Two spaces, the version and a CRLF in the request line, plus the blank line that ends the head. */
const LINE_AROUND_BYTES = 12 + 2

/**
 * Sends an error and returns false for a closing node, an oversized head or target, another HTTP version, or a foreign
 * Host.
 */
function checkHead(exchange: Exchange): boolean {
  const { server, request, target } = exchange
  const { head, method = '', httpVersion } = request
  if (server.refusing)
    exchange.fail('NOT_READY', { message: 'This node is stopping; it did nothing for this request.' })
  else if (method.length + target.url.length + LINE_AROUND_BYTES + head.linesBytes > limits.headBytes)
    exchange.fail('HEADERS_TOO_LARGE', { numbers: { limitBytes: limits.headBytes } })
  else if (targetLength(exchange) > limits.targetBytes)
    exchange.fail('URI_TOO_LONG', { numbers: { limitBytes: limits.targetBytes } })
  else if (httpVersion !== '1.1' && httpVersion !== '1.0') exchange.fail('BAD_REQUEST')
  else if (httpVersion === '1.0' && head.fields['transfer-encoding'] !== undefined)
    // HTTP/1.0 has no transfer codings (RFC 9112, section 6.1), so a proxy may disagree on where the body ends.
    exchange.fail('BAD_REQUEST', { message: 'HTTP/1.0 has no Transfer-Encoding; send a Content-Length.' })
  else if (isForOtherProcess(exchange))
    exchange.fail('NOT_FOUND', { message: `Process ${target.core} of this member does not answer here now.` })
  else return checkHost(exchange)
  return false
}

/** The cursor of a watch grows with the cluster, and a condition has its own limit. So only that of the head applies to them. */
function targetLength({ target: { url }, wantsEvents }: Exchange): number {
  if (url.length <= limits.targetBytes) return url.length
  return (wantsEvents ? url.replace(/[?&]cursor=[^&]*/, '') : url).replace(CONDITION, '').length
}

/**
 * A member's processes share one port, and any of them serves buckets. Other requests concern one process, so they
 * close the connection and the next request is routed anew.
 */
function isForOtherProcess({ server: { sharing }, target, response }: Exchange): boolean {
  if (isForBuckets(target)) return false
  if (sharing?.hasOthers === true) response.shouldKeepAlive = false
  return target.core !== undefined && target.core !== (sharing?.number ?? 1)
}

/**
 * Health checks skip the Host check. Balancers send any name, or none (HTTP/1.0), and would take a refusal for a dead
 * node.
 */
const HEALTH = '/health/'

function needsResourcePolicy({ operation, request }: Exchange): boolean {
  // The dashboard probes the health of other members, whose names may be of another site.
  if (operation === 'health') return false
  // Under the policy Chromium would also block a developer's own page at another port of this host. Pages cannot set this header.
  return request.fields['sec-fetch-site'] !== 'same-site'
}

/** HTTP/1.1 has exactly one Host (RFC 9112, section 3.2); it must be a name of this node, and so must the authority of an absolute target. */
function checkHost(exchange: Exchange): boolean {
  const { server, request, target } = exchange
  const { head, httpVersion } = request
  const { host = '' } = head.fields
  const { authority = host } = target
  const kind = server.hosts.kindOf(host)
  exchange.isSameSiteOnly = kind === 'loopback' && needsResourcePolicy(exchange)
  if (head.hosts === 1 && kind !== 'refused' && (authority === host || server.hosts.allows(authority)))
    return true
  if (head.hosts <= 1 && target.path.startsWith(HEALTH)) return true
  if (head.hosts > 1 || (head.hosts === 0 && httpVersion === '1.1'))
    exchange.fail('BAD_REQUEST', { message: 'A request has exactly one Host header.' })
  else exchange.fail('BAD_HOST', { message: hostRefusal(server.hosts.allows(host) ? authority : host) })
  return false
}

export interface Guarded {
  readonly needs: Permission
  readonly keys?: OperationEntry['keys']
  /** A proof of the cluster secret may replace a token. route.ts checks it once the body has arrived. */
  readonly takesProof?: boolean
}

/** The permission for unknown paths and methods. */
export const UNKNOWN: Guarded = { needs: 'status' }

/** Throws UNAUTHENTICATED, FORBIDDEN, or BAD_KEY for an invalid bucket. */
export function authorize(exchange: Exchange, { needs, keys, takesProof = false }: Guarded): void {
  const { server, request, target } = exchange
  const { access }: { access: Access } = server
  if (needs === 'nothing') return
  const { certificate } = request.socket as ClientSocket
  const { audited } = exchange
  if (audited !== undefined) audited.by = access.principalOf(new Caller(certificate))
  if (needs !== 'operator') access.refuseForwarded(request)
  access.noteOpenCall(needs, certificate)
  if (needs !== 'operator' && access.isOpenTo(certificate)) return
  access.requireCertificate(certificate)
  const { authorization } = request.fields
  if (takesProof && claimsProof(authorization)) {
    exchange.owesProof = true
    return
  }
  const caller = access.callerBy(certificate, authorization)
  exchange.caller = caller
  access.reportIfAnonymous(caller, needs, request.socket.remoteAddress)
  // Record the caller now, because the request may revoke its own token.
  if (audited !== undefined) audited.by = access.principalOf(caller)
  if (keys === 'lists') return access.requireCredentials(caller)
  const isOfBucket = caller.isNamed && target.path.includes('{bucket}')
  const bucket = isOfBucket ? bucketOf(target) : undefined
  if (caller.narrow === undefined || keys === undefined) return access.authorize(caller, needs, bucket)
  // A user's clear of its own keys is no administrative act, and browsers must not fill the audit log.
  exchange.audited = undefined
  if (keys === 'key') target.key = keyOf(target)
  access.authorize(
    caller,
    needs,
    bucket,
    target.key ?? 'some',
    isAtomicPath(target.path) ? 'atomic' : 'plain',
  )
}

// Shutdown

/** How often idle connections are closed during shutdown. */
const CLOSE_POLL_MS = 100

/**
 * Resolves when all connections are closed. For `closeDrainMs`, requests are still served and their responses close
 * the connection. Then requests are refused and idle connections closed. After `graceMs` the rest is destroyed.
 */
export async function closeServer(app: FastifyInstance, server: ServerState, graceMs: number): Promise<void> {
  // Node would close connections that look idle at once, although an unread request may be waiting there.
  app.server.closeIdleConnections = () => {}
  // A WebSocket ends in its own way (websocket/server.ts).
  const endIdle = (): void => {
    for (const socket of server.connections.http) if (!isBusy(socket)) socket.destroy()
  }
  let isOver = false
  const endMoment = (): void => {
    server.refusing = true
    endIdle()
    // Repeat, because a response that was already being sent has promised keep-alive.
    if (!isOver) moment = setTimeout(() => setImmediate(endMoment), CLOSE_POLL_MS)
  }
  // setImmediate runs after the poll phase, so requests that have arrived are read first.
  let moment = setTimeout(() => setImmediate(endMoment), Math.min(graceMs, limits.closeDrainMs))
  const end = setTimeout(() => {
    for (const socket of server.connections.http) socket.destroy()
  }, graceMs)
  try {
    await app.close()
  } finally {
    isOver = true
    clearTimeout(moment)
    clearTimeout(end)
  }
}
