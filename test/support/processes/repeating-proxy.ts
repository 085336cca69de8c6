/**
 * A proxy that loses an answer and retries the request on the next node, as many real ones do (RFC 9110, section 9.2.2
 * allows it). It drops the first answer to every write, once the node has sent all of it.
 */
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import type { ExecutionContext } from 'ava'
import { http } from './http.js'

/** Headers that are hop-by-hop or set again for the next connection. */
const OF_THE_CONNECTION = ['connection', 'keep-alive', 'transfer-encoding', 'content-length', 'date', 'host']

function passedOn(headers: IncomingMessage['headers']): Record<string, string> {
  const pairs = Object.entries(headers).filter(([name]) => !OF_THE_CONNECTION.includes(name))
  return Object.fromEntries(pairs) as Record<string, string>
}

export class RepeatingProxy {
  /** Answers that were lost, by status. */
  readonly lost: number[] = []
  readonly #upstreams: readonly string[]
  #next = 0
  url = ''

  private constructor(upstreams: readonly string[]) {
    this.#upstreams = upstreams
  }

  /** Closed when the test ends. `upstreams`: URLs, asked in turn. */
  static async start(t: ExecutionContext, upstreams: readonly string[]): Promise<RepeatingProxy> {
    const proxy = new RepeatingProxy(upstreams)
    const server = createServer((request, response) => {
      proxy.#serve(request, response).catch(() => response.destroy())
    })
    await new Promise<void>((listening) => server.listen(0, '127.0.0.1', listening))
    t.teardown(() => {
      server.closeAllConnections()
      server.close()
    })
    proxy.url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
    return proxy
  }

  async #serve(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const parts: Buffer[] = []
    for await (const part of request) parts.push(part as Buffer)
    const body = Buffer.concat(parts)
    const isRead = request.method === 'GET' || request.method === 'HEAD'
    const ask = { headers: passedOn(request.headers), ...(isRead ? {} : { body }) }
    const send = () => {
      const upstream = this.#upstreams[this.#next++ % this.#upstreams.length]
      return http(request.method!, `${upstream}${request.url}`, ask)
    }
    if (!isRead) this.lost.push((await send()).status)
    const answer = await send()
    response.writeHead(answer.status, passedOn(answer.headers))
    response.end(answer.body)
  }
}
