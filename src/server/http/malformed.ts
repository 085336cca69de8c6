/**
 * Answers requests that are malformed or time out, and so have no complete request object. The error is the usual
 * JSON. The connection is closed, because the start of the next request is unknown.
 */
import { ERRORS, type ErrorCode, RotundaError } from '../../common/errors.js'
import { limits } from '../../common/limits.js'
import type { ServerState } from '../state.js'
import { httpDate } from '../time-text.js'
import { errorJson } from './exchange.js'
import type { ClientSocket } from './types.js'

interface Refusal {
  readonly code: ErrorCode
  readonly message?: string
  /** True if the request's method is unknown, so that its error needs `written`. */
  readonly mayBeWrite?: boolean
}

/** The error of Node's `clientError` event. */
interface ParserError extends NodeJS.ErrnoException {
  /** A buffer. */
  readonly rawPacket?: unknown
  readonly bytesParsed?: number
}

const REQUEST_LINE = /^[!#$%&'*+.^_`|~0-9A-Za-z-]+ [!-~]+ HTTP\/1\.[01]\r?$/

/** True if the parser stopped in a well-formed request line, so that only the method is unknown. */
function isRequestLine({ rawPacket, bytesParsed = 0 }: ParserError): boolean {
  if (!Buffer.isBuffer(rawPacket)) return false
  const start = bytesParsed === 0 ? 0 : rawPacket.lastIndexOf('\n', bytesParsed - 1) + 1
  const end = rawPacket.indexOf('\n', start)
  return (
    end !== -1 &&
    end - start <= limits.targetBytes &&
    REQUEST_LINE.test(rawPacket.toString('latin1', start, end))
  )
}

function refusalOf(error: ParserError): Refusal {
  switch (error.code) {
    case 'HPE_HEADER_OVERFLOW':
      return { code: 'HEADERS_TOO_LARGE' }
    case 'ERR_HTTP_REQUEST_TIMEOUT':
      return { code: 'REQUEST_TIMEOUT' }
    case 'HPE_INVALID_URL':
      return { code: 'BAD_KEY', message: 'The path holds a raw byte that must be percent-encoded.' }
    case 'HPE_INVALID_METHOD':
      return isRequestLine(error)
        ? { code: 'NOT_IMPLEMENTED', message: 'The node knows no such method; nothing was written.' }
        : { code: 'BAD_REQUEST', message: 'This is not an HTTP method.' }
    default:
      return { code: 'BAD_REQUEST' }
  }
}

/** A complete error response, to be written straight to a socket. */
export function rawAnswer(
  { code, message, mayBeWrite = false }: Refusal,
  requestId: string,
  wallMs: number,
): string {
  const body = errorJson(code, { message }, mayBeWrite)
  return [
    `HTTP/1.1 ${ERRORS[code].status} ${code}`,
    `Date: ${httpDate(wallMs)}`,
    ...(code === 'UNAUTHENTICATED' ? ['WWW-Authenticate: Bearer'] : []),
    'Content-Type: application/json',
    'Cache-Control: no-store',
    'X-Content-Type-Options: nosniff',
    'Rotunda-Api: 1',
    `Rotunda-Request-Id: ${requestId}`,
    `Content-Length: ${Buffer.byteLength(body)}`,
    'Connection: close',
    '',
    body,
  ].join('\r\n')
}

/** Sends an error on a socket that Node's server has detached, and closes it. */
export function answerRaw(server: ServerState, socket: ClientSocket, { code, message }: RotundaError): void {
  if (!socket.writable) return
  socket.write(rawAnswer({ code, message }, server.requestId(), server.clock.wallMs()))
  socket.destroySoon()
}

/**
 * Handles a parser error. If an earlier request is still running, the connection just ends after its response: the
 * client would take "nothing was written" for the answer to that request.
 */
export function refuseMalformed(server: ServerState, error: ParserError, socket: ClientSocket): void {
  if (error.code === 'ECONNRESET' || socket.destroyed) {
    socket.destroy()
    return
  }
  const latest = socket.latestExchange
  // Node reports every further chunk of a broken stream, but the connection is closing already.
  if (!socket.writable || latest?.broken === true) return
  server.measurements.malformed++
  const refusal = refusalOf(error)
  if (latest === undefined || latest.response.writableFinished || latest.response.destroyed) {
    socket.write(rawAnswer({ ...refusal, mayBeWrite: true }, server.requestId(), server.clock.wallMs()))
    socket.destroySoon()
    return
  }
  latest.broken = true
  latest.response.shouldKeepAlive = false
  if (!latest.answered) latest.body?.refuse(new RotundaError(refusal.code, refusal.message))
  // Node has queued this response behind earlier ones.
  else if (latest.response.socket === null) latest.response.once('close', () => socket.destroySoon())
  else socket.destroySoon()
}
