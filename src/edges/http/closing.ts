/** How the HTTP edge ends: requests in flight first, then the connections. */
import type { FastifyInstance } from 'fastify'
import { limits } from '../../limits.js'
import { clearTimeout, setImmediate, setTimeout } from '../../real-timers.js'
import { isBusy } from '../connections.js'
import type { Edge } from '../edge.js'

/** How often connections are looked for that have become idle. */
const LOOK_MS = 100

/**
 * Resolves when all connections are gone. For a moment more what arrives on them is served, and its answer ends the connection; then requests are refused,
 * connections end as soon as they are idle, and after `graceMs` all is cut.
 */
export async function closeServer(app: FastifyInstance, edge: Edge, graceMs: number): Promise<void> {
  // Node would cut at once what it takes for idle, though a request may have arrived there that nobody has read yet.
  app.server.closeIdleConnections = () => {}
  // A WebSocket ends in its own way (websocket/client-sockets.ts).
  const endIdle = (): void => {
    for (const socket of edge.connections.http) if (!isBusy(socket)) socket.destroy()
  }
  let isOver = false
  const endMoment = (): void => {
    edge.refusing = true
    endIdle()
    // Later too: an answer that was on its way has told its client that the connection goes on.
    if (!isOver) moment = setTimeout(() => setImmediate(endMoment), LOOK_MS)
  }
  // Behind the poll for input, so that what has arrived in the meantime is seen first.
  let moment = setTimeout(() => setImmediate(endMoment), Math.min(graceMs, limits.closeMomentMs))
  const end = setTimeout(() => {
    for (const socket of edge.connections.http) socket.destroy()
  }, graceMs)
  try {
    await app.close()
  } finally {
    isOver = true
    clearTimeout(moment)
    clearTimeout(end)
  }
}
