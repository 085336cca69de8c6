/** Bounds the memory of responses that clients have not read yet. */

import { RotundaError } from '../../common/errors.js'
import { limits } from '../../common/limits.js'
import { chargedBytes } from '../state.js'
import type { Exchange } from './exchange.js'
import { StreamedBody } from './streamed-body.js'
import type { HeaderList } from './types.js'

/** True if a response of this size fits the server's buffer limit. Small ones are not counted. */
export function canBuffer(exchange: Exchange, bytes: number): boolean {
  const { server } = exchange
  const budget = server.bounds.responseBytesInFlight
  return bytes <= limits.responseBytesCounted || server.responseBytes + chargedBytes(bytes, budget) <= budget
}

/**
 * Like `exchange.send`, but counts a large body until the client has read it, so that slow readers cannot fill the
 * memory. Throws OVERLOADED at the limit.
 */
export function sendBuffered(
  exchange: Exchange,
  status: number,
  headers: HeaderList,
  body: Uint8Array | StreamedBody,
): void {
  if (!canBuffer(exchange, body.length)) throw new RotundaError('OVERLOADED')
  const isShort = body instanceof StreamedBody && body.length <= limits.responseBytesCounted
  exchange.send(status, headers, isShort ? body.whole() : body)
  if (body.length <= limits.responseBytesCounted || exchange.response.destroyed) return
  const { server } = exchange
  const bytes = chargedBytes(body.length, server.bounds.responseBytesInFlight)
  server.responseBytes += bytes
  exchange.response.once('close', () => {
    server.responseBytes -= bytes
  })
}
