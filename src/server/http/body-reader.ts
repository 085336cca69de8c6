/** Request bodies are read in full. Limits are checked before memory is allocated. */

import { RotundaError } from '../../common/errors.js'
import { chargedBytes } from '../state.js'
import type { Exchange } from './exchange.js'
import type { BodySink } from './request.js'

const EMPTY = new Uint8Array(0)

export function tooLarge(what: string, limitBytes: number, gotBytes?: number): RotundaError {
  const got = gotBytes === undefined ? '' : `, this one ${gotBytes}`
  return new RotundaError(
    'TOO_LARGE',
    `${what} has at most ${limitBytes} bytes${got}; nothing was written.`,
    {
      limitBytes,
      ...(gotBytes === undefined ? {} : { gotBytes }),
    },
  )
}

/** Parses digits faster than `Number`, which tries every other syntax first. */
function lengthIn(text: string): number {
  let length = 0
  for (let at = 0; at < text.length; at++) {
    const digit = text.charCodeAt(at) - 48
    if (digit < 0 || digit > 9) return Number(text)
    length = length * 10 + digit
  }
  return length
}

/** The length that the head announces, or undefined for a chunked body; throws LENGTH_REQUIRED, NOT_IMPLEMENTED, TOO_LARGE. */
function announcedLength(exchange: Exchange, limitBytes: number, what: string): number | undefined {
  const { fields } = exchange.request
  const coding = fields['transfer-encoding']
  if (coding !== undefined) {
    if (coding.toLowerCase() === 'chunked') return undefined
    throw new RotundaError(
      'NOT_IMPLEMENTED',
      'The only supported transfer coding is chunked; nothing was written.',
    )
  }
  const text = fields['content-length']
  if (text === undefined) throw new RotundaError('LENGTH_REQUIRED')
  const length = lengthIn(text)
  if (length > limitBytes) throw tooLarge(what, limitBytes, length)
  return length
}

class BodyReader implements BodySink {
  readonly #exchange: Exchange
  readonly #limitBytes: number
  readonly #then: (body: Uint8Array) => void
  readonly #what: string
  #chunks: Buffer[] | undefined = []
  #length = 0

  constructor(exchange: Exchange, limitBytes: number, then: (body: Uint8Array) => void, what: string) {
    this.#exchange = exchange
    this.#limitBytes = limitBytes
    this.#then = then
    this.#what = what
  }

  chunk(bytes: Buffer): void {
    if (this.#chunks === undefined) return
    this.#length += bytes.length
    if (this.#length > this.#limitBytes) this.refuse(tooLarge(this.#what, this.#limitBytes))
    else if (this.#exchange.holdBytes(bytes.length)) this.#chunks.push(bytes)
    else this.refuse(new RotundaError('OVERLOADED'))
  }

  end(): void {
    const chunks = this.#chunks
    if (chunks === undefined) return
    // An idle connection keeps its last exchange, which must not keep the value alive.
    this.#chunks = undefined
    const body = chunks.length === 1 ? chunks[0]! : Buffer.concat(chunks, this.#length)
    try {
      this.#then(body)
    } catch (error) {
      this.#exchange.failWith(error)
    }
  }

  gone(): void {
    if (this.#chunks === undefined) return
    this.#chunks = undefined
    this.#exchange.release()
  }

  /** Answers with an error unless the whole body is there. */
  refuse(error: RotundaError): void {
    if (this.#chunks === undefined) return
    this.#chunks = undefined
    this.#exchange.request.leaveSink()
    this.#exchange.failWith(error)
  }
}

/**
 * Calls `then` with the whole body, which it may keep. Refuses at once if the announced length is too large, missing,
 * or beyond the free buffer space, and later if the body grows too large or times out.
 */
export function readBody(
  exchange: Exchange,
  limitBytes: number,
  then: (body: Uint8Array) => void,
  what = 'A value',
): void {
  const { server, request } = exchange
  const announced = announcedLength(exchange, limitBytes, what)
  if (announced === 0) {
    then(EMPTY)
    return
  }
  const budget = server.bounds.requestBytesInFlight
  if (server.requestBytes + chargedBytes(announced ?? 0, budget) > budget)
    throw new RotundaError('OVERLOADED')
  const body = new BodyReader(exchange, limitBytes, then, what)
  exchange.body = body
  request.sendTo(body)
  if (request.awaitsContinue) {
    request.awaitsContinue = false
    exchange.response.writeContinue()
  }
}

/** Throws BAD_PARAM if the request has a body. */
export function refuseBody({ request }: Exchange): void {
  if (request.announcesBody) throw new RotundaError('BAD_PARAM', `${request.method} takes no body.`)
}
