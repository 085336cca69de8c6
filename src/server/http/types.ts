/** What the HTTP server keeps on a socket, and what it needs of a response. */
import type { ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import type { RotundaError } from '../../errors.js'
import type { ClientCertificate } from '../access.js'
import type { HttpRequest } from './request.js'

/** The part of an `Exchange` that the code for connections uses. */
export interface SocketExchange {
  readonly response: HttpResponse
  readonly nodeResponse: ServerResponse
  readonly answered: boolean
  readonly answeredMs: number | undefined
  readonly body: { refuse(error: RotundaError): void } | undefined
  broken: boolean
  continueWith(request: HttpRequest, response: HttpResponse): void
}

/** Header names and values in turn, as ServerResponse.writeHead takes them without copying. */
export type HeaderList = string[]

/** A socket keeps its latest exchange, which a parser error may have to fail. */
export interface ClientSocket extends Socket {
  latestExchange?: SocketExchange
  /** An exchange that began on the fast path, while Node's server parses its request again. */
  unanswered?: SocketExchange | undefined
  certificate?: ClientCertificate | undefined
}

/** What an exchange needs of Node's `ServerResponse`. */
export interface HttpResponse {
  shouldKeepAlive: boolean
  readonly headersSent: boolean
  readonly destroyed: boolean
  readonly writableFinished: boolean
  writeHead(status: number, headers: HeaderList): unknown
  write(content: string | Uint8Array, encoding?: BufferEncoding): boolean
  end(content?: string | Uint8Array, encoding?: BufferEncoding): unknown
  once(event: 'drain' | 'close', then: () => void): unknown
  destroy(): unknown
}
