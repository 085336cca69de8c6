/**
 * Fastify as this edge uses it: it runs the server and routes what is not about a value. Values that come whole do not even reach Node's server (whole/). Bucket and key never pass through it: `rewriteUrl`
 * turns each target into the literal path of its route (target.ts), bodies are read by body.ts, and every answer is one writeHead on the
 * plain response (exchange.ts). Why not its params, parsers and replies: they decode paths twice over, refuse content types, and copy.
 */
import { type IncomingMessage, METHODS, type Server, type ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import fastify, { type FastifyInstance } from 'fastify'
import { NOTHING_AT_PATH, RotundaError } from '../../errors.js'
import { limits } from '../../limits.js'
import type { Edge } from '../edge.js'
import { Audited, isAdministrative } from './audited.js'
import { authorize, type Guarded, UNKNOWN } from './authorize.js'
import { Doorway } from './doorway.js'
import { EdgeRequest } from './edge-request.js'
import { Exchange } from './exchange.js'
import { checkHead } from './gate.js'
import type { Operation } from './http-measurements.js'
import { refuseMalformed } from './malformed.js'
import { asksForPage, PAGE_PATH } from './page.js'
import { methodsOf, ROUTES } from './routes.js'
import { classify, type Target, VALUE_PATH, VALUE64_PATH } from './target.js'
import { Turns } from './turns.js'
import type { Answer, EdgeSocket } from './types.js'
import { WholeConnection, type WholeDoor } from './whole/connection.js'
import type { WholeRequest } from './whole/request.js'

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
type Serve = (request: EdgeRequest | WholeRequest, response: Answer) => void

interface Served extends Guarded {
  readonly operation: Operation
  readonly isPart?: boolean
  readonly isAudited?: boolean
  readonly answer: (exchange: Exchange) => void
}

/** Runs one route, or the answer for none. */
function serve(edge: Edge, served: Served): Serve {
  const { operation, answer, isPart = false } = served
  const isAudited = isAdministrative(served.needs) || served.isAudited === true
  const work = (exchange: Exchange): void => begin(exchange, served, answer)
  return (request, response) => {
    const exchange = new Exchange(edge, request, response, operation)
    if (isAudited) exchange.audited = new Audited(edge.audit, request, isPart)
    const socket = request.socket as Socket & { turns?: Turns }
    socket.turns ??= new Turns()
    exchange.takeTurn(socket.turns, work)
  }
}

/** The same for fastify. */
function handler(take: Serve): (request: { raw: IncomingMessage }, reply: { raw: ServerResponse }) => void {
  return (request, reply) => take(request.raw as EdgeRequest, reply.raw)
}

/** HAProxy's check without a path asks for the options of all there is: it wants to know whether the node is ready. */
function asksForHealth({ method, url }: EdgeRequest): boolean {
  return method === 'OPTIONS' && (url === '/' || url === '*')
}

function rewriteUrl(request: EdgeRequest): string {
  if (asksForHealth(request)) request.target = READY
  request.target ??= classify(request.url ?? '')
  if (request.target.path === '/' && asksForPage(request)) request.target = PAGE
  const { path } = request.target
  return methodsOf(path) === undefined ? NO_ROUTE : path
}

/** What fastify and Node are told about the server. */
function configured(edge: Edge): FastifyInstance {
  const { bounds } = edge
  return fastify({
    exposeHeadRoutes: false,
    return503OnClosing: false,
    requestIdHeader: false,
    genReqId: () => '',
    forceCloseConnections: false,
    rewriteUrl: (request) => rewriteUrl(request as EdgeRequest),
    keepAliveTimeout: bounds.keepAliveMs,
    requestTimeout: bounds.requestTimeoutMs,
    connectionTimeout: bounds.idleSocketMs,
    clientErrorHandler: (error, socket) => refuseMalformed(edge, error, socket as EdgeSocket),
    http: {
      // Node counts fewer bytes of a head than there are, and refuses at its limit: checkHead has the last word.
      maxHeaderSize: limits.headBytes + 1,
      IncomingMessage: EdgeRequest,
      headersTimeout: bounds.headTimeoutMs,
      connectionsCheckingInterval: bounds.requestTimeoutCheckMs,
      // Its own answer to a missing Host has no body.
      requireHostHeader: false,
      noDelay: true,
    },
  })
}

export function registerRoutes(app: FastifyInstance, edge: Edge): void {
  // As far as fastify knows no method has a body: it must not touch them.
  for (const method of app.supportedMethods.filter((known) => METHODS.includes(known)))
    app.addHttpMethod(method, { hasBody: false, overrideExisting: true })
  for (const route of ROUTES)
    app.route({ method: route.method, url: route.path, handler: handler(serve(edge, route)) })
  app.setNotFoundHandler(handler(serve(edge, { ...UNKNOWN, operation: 'other', answer: answerNoRoute })))
  app.setErrorHandler((error, request, reply) => {
    new Exchange(edge, request.raw as EdgeRequest, reply.raw, 'other').failWith(error)
  })
  passValuesBy(app, edge)
}

/**
 * Requests for values go past fastify: all that it would do for one is to find its method beside the literal path, and to make two objects that nobody
 * looks at.
 */
function passValuesBy(app: FastifyInstance, edge: Edge): void {
  const { server } = app
  const byMethod = new Map<string, Serve>()
  for (const route of ROUTES) if (route.path === VALUE_PATH) byMethod.set(route.method, serve(edge, route))
  const valuesAt = ({ path }: Target, method: string): Serve | undefined =>
    path === VALUE_PATH || path === VALUE64_PATH ? byMethod.get(method) : undefined
  server.off('request', app.routing)
  server.on('request', (request: EdgeRequest, response: ServerResponse) => {
    const socket = request.socket as EdgeSocket
    if (socket.unanswered !== undefined) {
      socket.unanswered.goOnWith(request, response)
      socket.unanswered = undefined
      return
    }
    const target = classify(request.url ?? '')
    request.target = target
    const take = valuesAt(target, request.method ?? '')
    if (take === undefined) app.routing(request, response)
    else take(request, response)
  })
  if (edge.certificate === undefined) readWholeRequests(server, edge, valuesAt)
}

/** Connections come to `WholeConnection` first, and by it to Node's server. */
function readWholeRequests(server: Server, edge: Edge, serves: WholeDoor['serves']): void {
  const [speak, ...others] = server.listeners('connection') as ((socket: Socket) => void)[]
  const door: WholeDoor = { edge, serves, speak: (socket) => speak?.call(server, socket) }
  server.removeAllListeners('connection')
  server.on('connection', (socket: EdgeSocket) => new WholeConnection(door, socket))
  for (const other of others) server.on('connection', other)
}

/** Events of Node's server that would otherwise be answered without a body, or not at all. */
function listenToServer(app: FastifyInstance, edge: Edge): void {
  const { server } = app
  edge.connections.serve(server)
  if (edge.certificate === undefined) {
    const doorway = new Doorway(edge)
    server.on('connection', (socket: Socket) => doorway.arrived(socket))
  }
  // Beyond 2,000 headers Node would drop the rest silently; the head's size is bound enough.
  server.maxHeadersCount = 0
  // A client that closes its sending half (nc -N, socat) waits for the answer all the same. Node's types do not know this property.
  Object.assign(server, { httpAllowHalfOpen: true })
  server.on('checkContinue', (request: EdgeRequest, response) => {
    request.awaitsContinue = true
    app.routing(request, response)
  })
  server.on('checkExpectation', (request: EdgeRequest, response) => {
    const exchange = new Exchange(edge, request, response, 'other')
    exchange.attempt(() => exchange.fail('EXPECTATION_FAILED'))
  })
  server.on('connect', (_request, socket: Socket) => {
    // Node has let go of this socket, its error listener included.
    socket.on('error', () => socket.destroy())
    refuseMalformed(edge, new RotundaError('BAD_REQUEST'), socket as EdgeSocket)
  })
}

/** The server with all its routes; not yet listening. */
export function newServer(edge: Edge): FastifyInstance {
  const app = configured(edge)
  listenToServer(app, edge)
  return app
}
