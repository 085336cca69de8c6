/**
 * Accepts connections without TLS. In a member with several processes, the first bytes of a connection say which process
 * serves it (core-address.ts), so they are read before Node's HTTP server gets the socket.
 */
import type { Server } from 'node:http'
import type { Socket } from 'node:net'
import { readFirstBytes } from '../../common/network/accept-connection.js'
import { asksForValue } from '../../common/network/core-address.js'
import { clearTimeout, setTimeout } from '../../common/real-timers.js'
import type { SocketHandoff } from '../../ports/network.js'
import { BACKLOG_MS } from '../../protocol/liveness/pause-mark.js'
import type { ServerState } from '../state.js'
import { AcceptBacklog } from './accept-backlog.js'
import { AcceptQueue } from './accept-queue.js'
import type { ClientSocket } from './types.js'

/** Takes over the connection listeners that `httpServer` has so far. */
export function acceptPlain(server: ServerState, httpServer: Server): void {
  const acceptQueue = new AcceptQueue(server)
  const backlog = new AcceptBacklog(server)
  const listeners = httpServer.listeners('connection') as ((socket: Socket) => void)[]
  const serve = (socket: Socket): void => {
    for (const listener of listeners) listener.call(httpServer, socket)
  }

  const route = (socket: ClientSocket, handoff: SocketHandoff<Socket>): void => {
    const late = setTimeout(() => socket.destroy(), server.bounds.headTimeoutMs)
    socket.once('close', () => clearTimeout(late))
    readFirstBytes(socket, (first) => {
      clearTimeout(late)
      // Another process would not know of this one's pause.
      const hasWaited =
        server.clock.monotonicMs() < (socket.backlogUntilMs ?? 0) || server.database.pauseMark?.hasWaited
      const takeOut = hasWaited && asksForValue(first) ? undefined : handoff(first)
      if (takeOut !== undefined) return takeOut(socket)
      socket.off('error', destroy)
      socket.unshift(first)
      serve(socket)
    })
  }

  httpServer.removeAllListeners('connection')
  httpServer.on('connection', (socket: ClientSocket) => {
    const mark = backlog.arrived()
    const reading = (): void => {
      if (mark?.hasWaited || socket.hasWaited) socket.backlogUntilMs = server.clock.monotonicMs() + BACKLOG_MS
    }
    const handoff = server.sharing?.hasOthers ? server.sharing.socketHandoff : undefined
    if (handoff === undefined) {
      serve(socket)
      acceptQueue.arrived(socket, reading)
    } else {
      server.connections.arrived(socket)
      socket.on('error', destroy)
      acceptQueue.whenOpen(socket, () => {
        reading()
        route(socket, handoff)
      })
    }
  })
}

function destroy(this: Socket): void {
  this.destroy()
}
