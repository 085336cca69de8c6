/** The entry point of the server: puts HTTP, WebSocket and TLS together, listens, and closes. */
import { once } from 'node:events'
import type { AddressInfo, Socket } from 'node:net'
import type { FastifyInstance } from 'fastify'
import { RotundaError } from '../common/errors.js'
import { takeConnection } from '../common/network/accept-connection.js'
import { OWNER } from './access.js'
import { familiesOf } from './http/routes/metrics.js'
import { closeServer, newServer, registerRoutes } from './http/server.js'
import type { MetricFamily } from './request-metrics.js'
import { type ServerOptions, ServerState } from './state.js'
import { TlsAcceptor } from './tls.js'
import type { Answer } from './websocket/answers.js'
import type { Fields } from './websocket/fields.js'
import { NO_ANSWER, perform } from './websocket/operations.js'
import { ClientSockets } from './websocket/server.js'
import { SocketWatches } from './websocket/socket-watches.js'

export type ApiOptions = ServerOptions
export type { ServerLimits } from './state.js'

export interface Api {
  /** Resolves with the bound address; port 0 takes any free one. Rejects with Node's error, such as EADDRINUSE. */
  listen(host: string, port: number): Promise<{ readonly host: string; readonly port: number }>
  /** Adopts a client connection that another process of this member accepted. */
  take(socket: Socket): void
  /** Replaces `secrets` of the options. */
  setSecrets(secrets: readonly Uint8Array[]): void
  /** This process's metrics, for the process that serves those of all. */
  metrics(): readonly MetricFamily[]
  /** As `/health/ready` says. */
  readonly isReady: boolean
  /** Makes `/health/ready` fail from now on. Requests are still served. */
  drain(): void
  /** Takes no new connections, lets requests in flight finish for at most `graceMs`, refuses later ones, then closes everything. */
  close(graceMs?: number): Promise<void>
  /** Runs one rotunda.v1 request for a client in this process. The node owns the answer's bytes, so copy what you keep. */
  perform(fields: Fields, answer: (answer: Answer) => void): void
  /** Runs a `watch` request in the same way. `send` gets its answers, the first ones before this returns. */
  watch(fields: Fields, send: (answer: Answer) => void): LocalWatch
  /** The routes as registered, for tests: method and path. */
  readonly routes: readonly { readonly method: string; readonly path: string }[]
}

export interface LocalWatch {
  credit(bytes: number): void
  close(): void
}

function watchLocally(server: ServerState, fields: Fields, send: (answer: Answer) => void): LocalWatch {
  const id = 0
  const watches = new SocketWatches(server, { hasRoom: () => true, send: (_id, answer) => send(answer) })
  const refused = (answer: Answer) => answer === NO_ANSWER || send(answer)
  perform(server, OWNER, { ...fields, op: 'watch', id }, refused, { from: null, watches })
  watches.resume()
  return { credit: (bytes) => watches.credit(id, bytes), close: () => watches.end(id) }
}

const NO_LINK = { from: null }

/**
 * Listens on one address. For a name with two addresses, Fastify's `listen` would create a second server without our
 * limits and listeners.
 */
async function bind(
  app: FastifyInstance,
  host: string,
  port: number,
): Promise<{ readonly host: string; readonly port: number }> {
  const httpServer = app.server
  // Clients are told 127.0.0.1, whichever address the resolver puts first.
  const address = host === 'localhost' ? '127.0.0.1' : host
  await once(httpServer.listen({ host: address, port }), 'listening')
  const bound = httpServer.address() as AddressInfo
  return { host: bound.address, port: bound.port }
}

export function createApi(options: ApiOptions): Api {
  const server = new ServerState(options)
  server.database.reportActivityOf(server.activity)
  const app = newServer(server)
  const routes: { method: string; path: string }[] = []
  app.addHook('onRoute', ({ method, url }) => {
    for (const one of [method].flat()) routes.push({ method: one, path: url })
  })
  registerRoutes(app, server)
  const clientSockets = new ClientSockets(server)
  clientSockets.serve(app.server)
  const { certificate } = server
  if (certificate !== undefined) server.handshakes = new TlsAcceptor(server, certificate, app.server)
  let closed: Promise<void> | undefined
  return {
    routes,
    perform: (fields, answer) => perform(server, OWNER, fields, answer, NO_LINK),
    watch: (fields, send) => watchLocally(server, fields, send),
    async listen(host, port) {
      server.listensOn(host)
      await app.ready()
      return bind(app, host, port)
    },
    take: (socket) => takeConnection(app.server, socket),
    setSecrets: (secrets) => server.setSecrets(secrets),
    metrics: () => familiesOf(server),
    get isReady() {
      return !server.draining && server.database.health().ready
    },
    drain() {
      server.draining = true
    },
    close(graceMs = server.bounds.closeGraceMs) {
      server.draining = true
      server.closing = true
      certificate?.stop()
      server.database.locks.interrupt()
      for (const stream of server.eventStreams)
        stream.fail(new RotundaError('NOT_READY', 'This node is stopping.'))
      closed ??= Promise.all([clientSockets.close(graceMs), closeServer(app, server, graceMs)]).then(() => {})
      return closed
    },
  }
}
