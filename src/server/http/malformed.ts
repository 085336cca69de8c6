/**
 * What the HTTP parser refuses, and requests that do not arrive in time: they have no request object to answer, or only half of one.
 * The answer is JSON like every other error and closes the connection, since nobody knows where the next request would begin.
 */
import { ERRORS, type ErrorCode, RotundaError } from '../../errors.js'
import { limits } from '../../limits.js'
import type { ServerState } from '../state.js'
import { errorJson } from './exchange.js'
import { httpDate } from './request.js'
import type { ClientSocket } from './types.js'

interface Refusal {
  readonly code: ErrorCode
  readonly message?: string
}

/** What the parser stumbled over, as Node tells of it. */
interface ParserError extends NodeJS.ErrnoException {
  /** A buffer. */
  readonly rawPacket?: unknown
  readonly bytesParsed?: number
}

const REQUEST_LINE = /^[!#$%&'*+.^_`|~0-9A-Za-z-]+ [!-~]+ HTTP\/1\.[01]\r?$/

/** Is the line in which the parser stopped that of a request, so that only the method is unknown? */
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

/** By the codes of Node's HTTP server; whatever is not named here is malformed in some other way. */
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
        : { code: 'BAD_REQUEST', message: 'This is no method of HTTP.' }
    default:
      return { code: 'BAD_REQUEST' }
  }
}

/** An answer without a request, as its bytes go out. */
export function rawAnswer({ code, message }: Refusal, requestId: string, wallMs: number): string {
  const body = errorJson(code, { message })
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

/** Refuses on a connection that Node's server has let go of, and closes it. */
export function answerRaw(server: ServerState, socket: ClientSocket, { code, message }: RotundaError): void {
  if (!socket.writable) return
  socket.write(rawAnswer({ code, message }, server.requestId(), server.clock.wallMs()))
  socket.destroySoon()
}

/**
 * Answers on a socket whose stream of requests is broken. Where an earlier request of this connection is still being worked on, its own
 * answer must come first and be true ("nothing was written" would not be), so the connection just ends behind it.
 */
export function refuseMalformed(server: ServerState, error: ParserError, socket: ClientSocket): void {
  if (error.code === 'ECONNRESET' || socket.destroyed) {
    socket.destroy()
    return
  }
  const latest = socket.latestExchange
  // Each further piece of a broken stream is reported again; the end is on its way already.
  if (!socket.writable || latest?.broken === true) return
  server.measurements.malformed++
  const refusal = refusalOf(error)
  if (latest === undefined || latest.response.writableFinished || latest.response.destroyed) {
    socket.write(rawAnswer(refusal, server.requestId(), server.clock.wallMs()))
    socket.destroySoon()
    return
  }
  latest.broken = true
  latest.response.shouldKeepAlive = false
  if (!latest.answered) latest.body?.refuse(new RotundaError(refusal.code, refusal.message))
  // Node keeps it until those before it have been answered.
  else if (latest.nodeResponse.socket === null) latest.response.once('close', () => socket.destroySoon())
  else socket.destroySoon()
}
