/** Puts over bare connections, to each node in turn: `fetch` would take more of the processors than the nodes do. */

import type { PeerClient } from '../../requests/peers/system.js'
import { Connection } from '../../support/load/connection.js'

const NO_CONTENT = 204
const HEAD_BYTES = 256

export class BareHttp implements PeerClient {
  readonly #ports: readonly number[]
  /** Shared by all clients, so each write replaces the one before. */
  readonly #contexts: Map<string, string>
  readonly #idle: readonly Set<Connection>[]
  #turn = 0

  constructor(ports: readonly number[], contexts: Map<string, string>) {
    this.#ports = ports
    this.#contexts = contexts
    this.#idle = ports.map(() => new Set())
  }

  async put(key: string, value: Uint8Array): Promise<void> {
    const node = this.#turn++ % this.#ports.length
    const idle = this.#idle[node]!
    const connection = [...idle].at(-1) ?? (await Connection.open(this.#ports[node]!))
    idle.delete(connection)
    const context = this.#contexts.get(key)
    const request = Buffer.allocUnsafe(HEAD_BYTES + (context?.length ?? 0) + value.length)
    const head = `PUT /v1/kv/bench/${key} HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Length: ${value.length}\r\n`
    const bytes = request.write(`${head}${context ? `Rotunda-Context: ${context}\r\n` : ''}\r\n`, 'latin1')
    request.set(value, bytes)
    await new Promise<void>((resolve, reject) => {
      connection.onBroken = reject
      connection.onAnswer = ({ status, context: after }) => {
        if (status === NO_CONTENT) this.#contexts.set(key, after)
        idle.add(connection)
        // Nodes close idle connections.
        connection.onBroken = () => idle.delete(connection)
        if (status === NO_CONTENT) resolve()
        else reject(new Error(`a put was answered with ${status}`))
      }
      connection.send(request.subarray(0, bytes + value.length))
    })
  }

  get(): Promise<undefined> {
    throw new Error('this client only puts')
  }

  async close(): Promise<void> {
    for (const idle of this.#idle) for (const connection of idle) connection.close()
  }
}
