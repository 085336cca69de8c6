/** What the HTTP server keeps on a socket. */
import type { ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import type { RotundaError } from '../../common/errors.js'
import type { Caller, ClientCertificate } from '../access.js'

/** The part of an `Exchange` that the code for connections uses. */
export interface SocketExchange {
  readonly response: ServerResponse
  readonly caller: Caller | undefined
  readonly isRead: boolean
  readonly isWatch: boolean
  readonly startMs: number
  readonly answered: boolean
  readonly answeredMs: number | undefined
  readonly body: { refuse(error: RotundaError): void } | undefined
  broken: boolean
}

/** Header names and values in turn, as ServerResponse.writeHead takes them without copying. */
export type HeaderList = string[]

/** A socket keeps its latest exchange, which a parser error may have to fail. */
export interface ClientSocket extends Socket {
  latestExchange?: SocketExchange
  /** Set by `adoptSocket`: a pause has held it up on its way from the member's first process. */
  readonly hasWaited?: boolean
  /** A request that is read before this time has waited through a pause of the node. */
  backlogUntilMs?: number
  /** The last verdict of `Connections.admits`. */
  isAdmitted?: boolean
  certificate?: ClientCertificate | undefined
  /** Set once a connection with a certificate is a WebSocket. It closes after the pending answers. */
  endWebSocket?: (reason: string) => void
}
