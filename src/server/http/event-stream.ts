/** Responses that are streams of server-sent events (HTML standard, section 9.2). */
import type { ErrorCode } from '../../common/errors.js'
import { limits } from '../../common/limits.js'
import { clearInterval, setInterval } from '../../common/real-timers.js'
import { errorEventText, eventHeaders, openingText } from './event-text.js'
import type { Exchange } from './exchange.js'

/** How soon an `EventSource` connects again. */
const RETRY_MS = 1_000

export interface EventSource {
  /** There may be room again. */
  readonly drained: () => void
  /** Called once, whoever has ended the stream. */
  closed(): void
}

export interface Refusal {
  readonly code: ErrorCode
  readonly message: string
  readonly reason?: string | undefined
}

export class EventStream {
  readonly #exchange: Exchange
  readonly #source: EventSource
  readonly #pings: NodeJS.Timeout
  /** Bytes that the socket has not sent yet. They count against the server's limit. */
  #unsent = 0
  #stalledSinceMs = 0
  #isOpen = true

  /** Sends the head. `id` is the one that the client goes on from. The stream ends with an `error` event when the node stops. */
  constructor(exchange: Exchange, source: EventSource, id?: string) {
    const { server, request, response } = exchange
    this.#exchange = exchange
    this.#source = source
    // No request can follow on this connection.
    response.shouldKeepAlive = false
    exchange.beginEvents(eventHeaders(), openingText(RETRY_MS, id))
    this.#pings = setInterval(() => this.#ping(), limits.eventStreamPingMs).unref()
    server.eventStreams.add(this)
    // A client that leaves may only half-close the connection, which the server allows.
    request.socket.once('end', () => this.end(''))
    request.socket.once('close', () => this.#close())
  }

  /** False while the client is behind. Wait for `drained` then. */
  get hasRoom(): boolean {
    return this.#isOpen && this.#exchange.server.hasRoomForChanges(this.#unsent, this.#source.drained)
  }

  write(text: string): void {
    if (!this.#isOpen) return
    const { server, response } = this.#exchange
    if (this.#unsent === 0) this.#stalledSinceMs = server.clock.monotonicMs()
    this.#count(text.length)
    response.write(text, () => {
      if (!this.#isOpen) return
      this.#count(-text.length)
      this.#stalledSinceMs = server.clock.monotonicMs()
      this.#source.drained()
    })
  }

  /** Ends the stream with an `error` event. */
  fail({ code, message, reason }: Refusal): void {
    this.end(errorEventText(code, message, reason))
  }

  end(last: string): void {
    if (!this.#isOpen) return
    const isBehind = this.#unsent > limits.responseBytesCounted
    this.#close()
    // A client that does not read would hold the connection, and a stopping node with it.
    if (isBehind) this.#exchange.response.destroy()
    else this.#exchange.response.end(last)
  }

  #ping(): void {
    const { server } = this.#exchange
    const stalledMs = server.clock.monotonicMs() - this.#stalledSinceMs
    const patienceMs = server.isShortOfRoom ? limits.socketStalledMs : limits.socketUnreadMs
    if (this.#unsent === 0) this.write(':\n\n')
    else if (stalledMs >= patienceMs) this.#exchange.response.destroy()
  }

  #count(bytes: number): void {
    this.#unsent += bytes
    this.#exchange.server.responseBytes += bytes
  }

  #close(): void {
    if (!this.#isOpen) return
    this.#isOpen = false
    this.#count(-this.#unsent)
    clearInterval(this.#pings)
    this.#exchange.server.eventStreams.delete(this)
    this.#source.closed()
  }
}
