import type { Server, Socket } from 'node:net'
import { hasRoutingBytes } from './core-address.js'

/**
 * Consumes a connection's first bytes, which identify its protocol and target process. Destroys a connection that ends
 * earlier.
 */
export function readFirstBytes(socket: Socket, then: (begun: Buffer) => void): void {
  const silent = (): void => void socket.destroy()
  let begun: Buffer = Buffer.alloc(0)
  const look = (): void => {
    const bytes: Buffer | null = socket.read()
    if (bytes === null) return
    begun = begun.length === 0 ? bytes : Buffer.concat([begun, bytes])
    if (!hasRoutingBytes(begun)) return
    socket.off('readable', look)
    socket.off('end', silent)
    then(begun)
  }
  socket.on('readable', look)
  socket.once('end', silent)
}

/** A field of `Server` that Node's types omit. */
interface Counting {
  _connections: number
}

/**
 * Gives a server a connection that another process has accepted, as if it were its own: it counts towards `maxConnections`, and `close` waits for its end. Emitting
 * `connection` alone would do neither.
 */
export function takeConnection(server: Server, socket: Socket): void {
  const counting = server as unknown as Counting
  if (server.maxConnections > 0 && counting._connections >= server.maxConnections) {
    socket.destroy()
    server.emit('drop')
    return
  }
  counting._connections++
  Object.assign(socket, { server, _server: server })
  server.emit('connection', socket)
}
