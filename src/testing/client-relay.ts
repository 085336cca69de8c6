/** A TCP relay in front of a node's client port. While it is paused it accepts connections and moves no byte, like the kernel of a frozen process. */
import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'

const HOST = '127.0.0.1'
const SOCKETS = { noDelay: true, allowHalfOpen: true }

export class ClientRelay {
  /** The port at which the node itself listens. */
  targetPort = 0
  readonly #server = createServer(SOCKETS, (client) => this.#accept(client))
  /** Each open socket, and the one to which its bytes go. */
  readonly #pipes = new Map<Socket, Socket>()
  #isPaused = false

  /** Resolves with the address for clients, as host:port. */
  async listen(): Promise<string> {
    await once(this.#server.listen(0, HOST), 'listening')
    return `${HOST}:${(this.#server.address() as AddressInfo).port}`
  }

  pause(): void {
    this.#isPaused = true
    for (const from of this.#pipes.keys()) from.unpipe()
  }

  resume(): void {
    if (!this.#isPaused) return
    this.#isPaused = false
    for (const [from, to] of this.#pipes) from.pipe(to)
  }

  close(): Promise<void> {
    for (const socket of this.#pipes.keys()) socket.destroy()
    return new Promise((resolve) => this.#server.close(() => resolve()))
  }

  #accept(client: Socket): void {
    const node = connect({ host: HOST, port: this.targetPort, ...SOCKETS })
    this.#forward(client, node)
    this.#forward(node, client)
  }

  #forward(from: Socket, to: Socket): void {
    this.#pipes.set(from, to)
    from.on('error', () => to.destroy())
    from.on('close', () => {
      this.#pipes.delete(from)
      to.destroySoon()
    })
    if (!this.#isPaused) from.pipe(to)
  }
}
