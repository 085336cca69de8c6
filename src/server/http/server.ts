/**
 * Fastify as this edge uses it: it runs the server and routes what is not about a value. Values that come whole do not even reach Node's server (whole/). Bucket and key never pass through it: `rewriteUrl`
 * turns each target into the literal path of its route (url.ts), bodies are read by exchange.ts, and every answer is one writeHead on the
 * plain response (exchange.ts). Why not its params, parsers and replies: they decode paths twice over, refuse content types, and copy.
 */
import { type IncomingMessage, METHODS, type Server, type ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import fastify, { type FastifyInstance } from 'fastify'
import { NOTHING_AT_PATH, RotundaError } from '../../errors.js'
import { limits } from '../../limits.js'
import { clearTimeout, setImmediate, setTimeout } from '../../real-timers.js'
import { type Access, Caller, claimsProof, hostRefusal, type Permission } from '../access.js'
import { isBusy } from '../connections.js'
import type { Operation } from '../request-metrics.js'
import type { ServerState } from '../state.js'
import { AcceptQueue } from './accept-queue.js'
import { AuditEntry, isAdministrative } from './audit.js'
import { Exchange, Pipeline } from './exchange.js'
import { FastPathConnection, type FastPathDeps, type FastPathRequest } from './fast-path.js'
import { refuseMalformed } from './malformed.js'
import { asksForPage, PAGE_PATH } from './page.js'
import { HttpRequest } from './request.js'
import { methodsOf, ROUTES } from './routes/index.js'
import type { ClientSocket, HttpResponse } from './types.js'
import { bucketOf, classify, type Target, VALUE_PATH, VALUE64_PATH } from './url.js'

const NO_ROUTE = '/no-such-route'
const READY = classify('/health/ready')
const PAGE = classify(PAGE_PATH)

function answerNoRoute(exchange: Exchange): void {
  const methods = methodsOf(exchange.target.path)
  if (methods === undefined) exchange.fail('NOT_FOUND', { message: NOTHING_AT_PATH })
  else exchange.fail('METHOD_NOT_ALLOWED', { headers: ['Allow', methods.join(', ')] })
}

/** Nothing more is heard of a request whose connection has gone while it waited for its turn. */
function begin(exchange: Exchange, guarded: Guarded, answer: (exchange: Exchange) => void): void {
  if (exchange.request.socket.destroyed) return
  try {
    if (!checkHead(exchange)) return
    authorize(exchange, guarded)
    answer(exchange)
  } catch (error) {
    exchange.failWith(error)
  }
}

/** Takes a plain request and response. */
type RequestHandler = (request: HttpRequest | FastPathRequest, response: HttpResponse) => void

interface Served extends Guarded {
  readonly operation: Operation
  readonly isPart?: boolean
  readonly isAudited?: boolean
  readonly answer: (exchange: Exchange) => void
}

/** Runs one route, or the answer for none. */
function serve(server: ServerState, served: Served): RequestHandler {
  const { operation, answer, isPart = false } = served
  const isAudited = isAdministrative(served.needs) || served.isAudited === true
  const work = (exchange: Exchange): void => begin(exchange, served, answer)
  return (request, response) => {
    const exchange = new Exchange(server, request, response, operation)
    if (isAudited) exchange.audited = new AuditEntry(server.audit, request, isPart)
    const socket = request.socket as Socket & { pipeline?: Pipeline }
    socket.pipeline ??= new Pipeline()
    exchange.enqueue(socket.pipeline, work)
  }
}

/** The same for fastify. */
function handler(
  take: RequestHandler,
): (request: { raw: IncomingMessage }, reply: { raw: ServerResponse }) => void {
  return (request, reply) => take(request.raw as HttpRequest, reply.raw)
}

/** HAProxy's check without a path asks for the options of all there is: it wants to know whether the node is ready. */
function asksForHealth({ method, url }: HttpRequest): boolean {
  return method === 'OPTIONS' && (url === '/' || url === '*')
}

function rewriteUrl(request: HttpRequest): string {
  if (asksForHealth(request)) request.target = READY
  request.target ??= classify(request.url ?? '')
  if (request.target.path === '/' && asksForPage(request)) request.target = PAGE
  const { path } = request.target
  return methodsOf(path) === undefined ? NO_ROUTE : path
}

/** What fastify and Node are told about the server. */
function configured(server: ServerState): FastifyInstance {
  const { bounds } = server
  return fastify({
    exposeHeadRoutes: false,
    return503OnClosing: false,
    requestIdHeader: false,
    genReqId: () => '',
    forceCloseConnections: false,
    rewriteUrl: (request) => rewriteUrl(request as HttpRequest),
    keepAliveTimeout: bounds.keepAliveMs,
    requestTimeout: bounds.requestTimeoutMs,
    connectionTimeout: bounds.idleSocketMs,
    clientErrorHandler: (error, socket) => refuseMalformed(server, error, socket as ClientSocket),
    http: {
      // Node counts fewer bytes of a head than there are, and refuses at its limit: checkHead has the last word.
      maxHeaderSize: limits.headBytes + 1,
      IncomingMessage: HttpRequest,
      headersTimeout: bounds.headTimeoutMs,
      connectionsCheckingInterval: bounds.requestTimeoutCheckMs,
      // Its own answer to a missing Host has no body.
      requireHostHeader: false,
      noDelay: true,
    },
  })
}

export function registerRoutes(app: FastifyInstance, server: ServerState): void {
  // As far as fastify knows no method has a body: it must not touch them.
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

/**
 * Requests for values go past fastify: all that it would do for one is to find its method beside the literal path, and to make two objects that nobody
 * looks at.
 */
function bypassFastifyForValues(app: FastifyInstance, server: ServerState): void {
  const httpServer = app.server
  const byMethod = new Map<string, RequestHandler>()
  for (const route of ROUTES) if (route.path === VALUE_PATH) byMethod.set(route.method, serve(server, route))
  const valuesAt = ({ path }: Target, method: string): RequestHandler | undefined =>
    path === VALUE_PATH || path === VALUE64_PATH ? byMethod.get(method) : undefined
  httpServer.off('request', app.routing)
  httpServer.on('request', (request: HttpRequest, response: ServerResponse) => {
    const socket = request.socket as ClientSocket
    if (socket.unanswered !== undefined) {
      socket.unanswered.continueWith(request, response)
      socket.unanswered = undefined
      return
    }
    const target = classify(request.url ?? '')
    request.target = target
    const take = valuesAt(target, request.method ?? '')
    if (take === undefined) app.routing(request, response)
    else take(request, response)
  })
  if (server.certificate === undefined) installFastPath(httpServer, server, valuesAt)
}

/** Connections come to `FastPathConnection` first, and by it to Node's server. */
function installFastPath(
  httpServer: Server,
  server: ServerState,
  handlerFor: FastPathDeps['handlerFor'],
): void {
  const [passToNode, ...others] = httpServer.listeners('connection') as ((socket: Socket) => void)[]
  const deps: FastPathDeps = {
    server,
    handlerFor,
    passToNode: (socket) => passToNode?.call(httpServer, socket),
  }
  httpServer.removeAllListeners('connection')
  httpServer.on('connection', (socket: ClientSocket) => new FastPathConnection(deps, socket))
  for (const other of others) httpServer.on('connection', other)
}

/** Events of Node's server that would otherwise be answered without a body, or not at all. */
function listenToServer(app: FastifyInstance, server: ServerState): void {
  const httpServer = app.server
  server.connections.serve(httpServer)
  if (server.certificate === undefined) {
    const acceptQueue = new AcceptQueue(server)
    httpServer.on('connection', (socket: Socket) => acceptQueue.arrived(socket))
  }
  // Beyond 2,000 headers Node would drop the rest silently; the head's size is bound enough.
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
    // Node has let go of this socket, its error listener included.
    socket.on('error', () => socket.destroy())
    refuseMalformed(server, new RotundaError('BAD_REQUEST'), socket as ClientSocket)
  })
}

/** The server with all its routes; not yet listening. */
export function newServer(server: ServerState): FastifyInstance {
  const app = configured(server)
  listenToServer(app, server)
  return app
}

/** What is asked of every request before any route sees it. */

/** Bytes of a request line beside method and target: two spaces, the version and a line end; and of the line that ends the head. */
const LINE_AROUND_BYTES = 12 + 2

/** Refuses what no route may see: a closing node, heads and targets beyond their limits, other HTTP versions, foreign Hosts. */
function checkHead(exchange: Exchange): boolean {
  const { server, request, target } = exchange
  const { head, method = '', httpVersion } = request
  if (server.refusing) refuseClosing(exchange)
  else if (method.length + target.url.length + LINE_AROUND_BYTES + head.linesBytes > limits.headBytes)
    exchange.fail('HEADERS_TOO_LARGE', { numbers: { limitBytes: limits.headBytes } })
  else if (target.url.length > limits.targetBytes)
    exchange.fail('URI_TOO_LONG', { numbers: { limitBytes: limits.targetBytes } })
  else if (httpVersion !== '1.1' && httpVersion !== '1.0') exchange.fail('BAD_REQUEST')
  else if (httpVersion === '1.0' && head.fields['transfer-encoding'] !== undefined)
    // HTTP/1.0 has none (RFC 9112, section 6.1): whoever stands before this node may have seen another end of the body.
    exchange.fail('BAD_REQUEST', { message: 'HTTP/1.0 has no Transfer-Encoding; send a Content-Length.' })
  else if (isForOtherProcess(exchange))
    exchange.fail('NOT_FOUND', { message: `Process ${target.core} of this member does not answer here now.` })
  else return checkHost(exchange)
  return false
}

/**
 * The processes of a member answer at one port, and a connection leads to one of them. Any of them serves buckets. What else is asked is about one process, and closes the connection: so the
 * next request finds its own way.
 */
function isForOtherProcess({ server: { sharing }, target: { core, bucketAt }, response }: Exchange): boolean {
  if (bucketAt > 0) return false
  if (sharing?.hasOthers === true) response.shouldKeepAlive = false
  return core !== undefined && core !== (sharing?.number ?? 1)
}

/** Balancers ask under any name, or under none (HTTP/1.0): whoever is refused here would take the node for dead. */
const HEALTH = '/health/'

function needsResourcePolicy({ operation, request }: Exchange): boolean {
  // The operator's page probes the health of other members, whose names may be of another site.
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

/** The answer to everything while the edge closes. */
function refuseClosing(exchange: Exchange): void {
  exchange.fail('NOT_READY', { message: 'This node is stopping; it did nothing for this request.' })
}

/** Looks at the token of a request before its route does anything. */

export interface Guarded {
  readonly needs: Permission
  /** Whoever knows the cluster's secret may ask as well; the proof is checked when the body is there (route.ts). */
  readonly takesProof?: boolean
}

/** What is asked at paths and by methods that there are not. */
export const UNKNOWN: Guarded = { needs: 'status' }

/** Throws UNAUTHENTICATED or FORBIDDEN, and BAD_KEY of a bucket that is none. */
export function authorize(exchange: Exchange, { needs, takesProof = false }: Guarded): void {
  const { server, request, target } = exchange
  const { access }: { access: Access } = server
  if (needs === 'nothing') return
  const { certificate } = request.socket as ClientSocket
  const { audited } = exchange
  if (audited !== undefined) audited.by = access.principalOf(new Caller(certificate))
  if (needs !== 'operator' && access.isOpenTo(certificate)) return
  access.requireCertificate(certificate)
  const { authorization } = request.fields
  if (takesProof && claimsProof(authorization)) {
    exchange.owesProof = true
    return
  }
  const caller = access.callerBy(certificate, authorization)
  exchange.caller = caller
  // Now, since he may be about to revoke the token that he shows.
  if (audited !== undefined) audited.by = access.principalOf(caller)
  const isOfBucket = caller.isNamed && target.path.includes('{bucket}')
  access.authorize(caller, needs, isOfBucket ? bucketOf(target) : undefined)
}

/** How the HTTP edge ends: requests in flight first, then the connections. */

/** How often connections are looked for that have become idle. */
const CLOSE_POLL_MS = 100

/**
 * Resolves when all connections are gone. For a moment more what arrives on them is served, and its answer ends the connection; then requests are refused,
 * connections end as soon as they are idle, and after `graceMs` all is cut.
 */
export async function closeServer(app: FastifyInstance, server: ServerState, graceMs: number): Promise<void> {
  // Node would cut at once what it takes for idle, though a request may have arrived there that nobody has read yet.
  app.server.closeIdleConnections = () => {}
  // A WebSocket ends in its own way (websocket/server.ts).
  const endIdle = (): void => {
    for (const socket of server.connections.http) if (!isBusy(socket)) socket.destroy()
  }
  let isOver = false
  const endMoment = (): void => {
    server.refusing = true
    endIdle()
    // Later too: an answer that was on its way has told its client that the connection goes on.
    if (!isOver) moment = setTimeout(() => setImmediate(endMoment), CLOSE_POLL_MS)
  }
  // Behind the poll for input, so that what has arrived in the meantime is seen first.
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
