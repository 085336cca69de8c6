/**
 * Keeps a response in the process until its session is stored. express-session sends the headers while it saves, and a
 * browser follows a redirect as soon as it has them, perhaps to another process.
 *
 * The response is held in its socket, so that handlers and middleware see it end as usual.
 */
import type { ServerResponse } from 'node:http'
import type { Socket } from 'node:net'

/** Express and Connect-style servers differ in how a request leads to its response. Either may be missing. */
interface Request {
  readonly res?: ServerResponse
  readonly socket?: { readonly _httpMessage?: ServerResponse | null }
}

/** By socket, the number of writes that it waits for. */
const holds = new WeakMap<Socket, number>()

/** The response to a request, unless its headers have left or its connection has closed. */
function unsentResponse(request: unknown): ServerResponse | undefined {
  const { res, socket }: Request = Object(request)
  const response = res ?? socket?._httpMessage
  // `headersSent` is already true after `writeHead`, which sends nothing.
  if (!response || response.req !== request || Reflect.get(response, '_headerSent')) return undefined
  return typeof response.socket?.cork === 'function' && !response.socket.destroyed ? response : undefined
}

/** Holds the response to `request` until `write` has ended, also by failing. */
export function holdResponse(request: unknown, write: Promise<unknown>): void {
  const socket = unsentResponse(request)?.socket
  if (!socket) return
  holds.set(socket, (holds.get(socket) ?? 0) + 1)
  socket.cork()
  // The response's `end` would undo any number of corks.
  socket.uncork = () => {}
  const release = (): void => {
    holds.set(socket, holds.get(socket)! - 1)
    if (holds.get(socket)! > 0) return
    Reflect.deleteProperty(socket, 'uncork')
    for (let corks = socket.writableCorked; corks > 0; corks--) socket.uncork()
  }
  write.then(release, release)
}

/** The open requests of each session, since the middleware gives `destroy` only an id. */
export class OpenRequests {
  readonly #byId = new Map<string, Set<unknown>>()

  add(id: string, request: unknown): void {
    const response = unsentResponse(request)
    const requests = this.#byId.get(id) ?? new Set()
    if (response === undefined || requests.has(request)) return
    this.#byId.set(id, requests.add(request))
    response.once('close', () => {
      requests.delete(request)
      if (requests.size === 0) this.#byId.delete(id)
    })
  }

  of(id: string): Iterable<unknown> {
    return this.#byId.get(id) ?? []
  }
}
