/** A TCP proxy that can slow connections down, cut them, or freeze them like a paused host. */
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'

export class TcpProxy {
  readonly #server = createServer((socket) => this.#pass(socket))
  readonly #sockets = new Set<Socket>()
  #isFrozen = false
  /** The port that new connections lead to. */
  target: number
  port = 0
  /** The delay added to each chunk. */
  delayMs = 0
  /** The speed of each connection in each direction. Bytes queue up without a bound, as in a deep buffer. */
  bytesPerMs = Number.POSITIVE_INFINITY
  /** This many of the next connections lead to a dead backend. */
  deadEnds = 0
  /** The number of connections accepted. */
  connections = 0
  /** The number of chunks received, in both directions. */
  passed = 0

  constructor(target: number) {
    this.target = target
  }

  static async to(port: number): Promise<TcpProxy> {
    const proxy = new TcpProxy(port)
    await new Promise<void>((resolve) => proxy.#server.listen(0, '127.0.0.1', resolve))
    proxy.port = (proxy.#server.address() as AddressInfo).port
    return proxy
  }

  get url(): string {
    return `http://127.0.0.1:${this.port}`
  }

  /** Nothing passes from now on, in either direction; new connections are taken and say nothing. */
  freeze(): void {
    this.#isFrozen = true
    for (const socket of this.#sockets) socket.pause()
  }

  /** Open connections pass nothing any more, as behind a NAT that has forgotten them. New ones work. */
  forget(): void {
    for (const socket of this.#sockets) socket.pause()
  }

  thaw(): void {
    this.#isFrozen = false
    for (const socket of this.#sockets) socket.resume()
  }

  /** Breaks the open connections. */
  cut(): void {
    for (const socket of this.#sockets) socket.resetAndDestroy()
  }

  async close(): Promise<void> {
    this.cut()
    await new Promise((resolve) => this.#server.close(resolve))
  }

  #pass(near: Socket): void {
    this.connections++
    const isDeadEnd = this.deadEnds-- > 0
    const far = connect(this.target, '127.0.0.1')
    for (const [from, to] of [
      [near, far],
      [far, near],
    ] as const) {
      this.#sockets.add(from)
      const slowly = slowLine(to)
      from.on('data', (bytes: Buffer) => {
        this.passed++
        if (Number.isFinite(this.bytesPerMs)) slowly(bytes, this.bytesPerMs)
        else if (this.delayMs === 0) to.write(bytes)
        else setTimeout(() => to.write(bytes), this.delayMs)
      })
      from.on('error', () => {})
      from.on('close', () => {
        this.#sockets.delete(from)
        to.destroy()
      })
      if (this.#isFrozen || isDeadEnd) from.pause()
    }
  }
}

/** Writes bytes in packets, each when the line would have carried it. */
function slowLine(to: Socket): (bytes: Buffer, bytesPerMs: number) => void {
  const PACKET_BYTES = 1_400
  let freeMs = 0
  let written = Promise.resolve()
  return (bytes, bytesPerMs) => {
    for (let at = 0; at < bytes.length; at += PACKET_BYTES) {
      const packet = bytes.subarray(at, at + PACKET_BYTES)
      freeMs = Math.max(freeMs, performance.now()) + packet.length / bytesPerMs
      const dueMs = freeMs
      written = written.then(async () => {
        if (to.destroyed) return
        if (dueMs > performance.now()) await sleep(dueMs - performance.now())
        to.write(packet)
      })
    }
  }
}
