/** The client's interface to its runtime. Browsers and Node differ in their sockets, and in what keeps a process alive. */
import type { Outcome } from './reply-meaning.js'
import type { Fields } from './transport/target.js'

/** One WebSocket, open or opening. Handlers are set before anything can happen. */
export interface PlatformSocket {
  received: (message: Uint8Array) => void
  /** Called when bytes of a message that is not complete yet have arrived, on platforms that show them. */
  receiving?: () => void
  /** True while it waits for a name server, on platforms that show it. `lookedUp` is called after that. */
  readonly isLookingUp?: boolean
  lookedUp?: () => void
  /** Called once, even if the socket never opened. `code` is 1006 if there was no close frame. */
  closed: (code: number, reason: string) => void
  readonly unsentBytes: number
  /** True once it is known to be closing. `closed` may come some turns later. */
  readonly isClosing?: boolean
  /** One binary message in pieces. */
  send(pieces: readonly Uint8Array[]): void
  close(): void
  /** Closes at once, without waiting for the other side. */
  terminate(): void
}

export interface Timer {
  cancel(): void
}

/** Node's AsyncResource. */
export interface CapturedContext {
  runInAsyncScope<Result>(work: () => Result): Result
}

/** What the subscribers of the tracing channel `rotunda:call` get. */
export interface TracedCall {
  /** The method, such as `set` or `atomic.update`. Each request of a listing is a `list`. */
  readonly op: string
  readonly bucket: string | Uint8Array | undefined
  /** Undefined for a call of many keys. */
  readonly key: string | Uint8Array | undefined
}

export interface Platform {
  openSocket(url: string, protocol: string): PlatformSocket
  /** Its sockets show only whole messages, so nodes are asked to send long ones in parts. */
  readonly needsParts?: boolean
  /** Sets a timer. It keeps a Node process alive unless it is `inBackground`. */
  later(ms: number, work: () => void, inBackground?: boolean): Timer
  /** Runs `work` after the current event loop turn, so that the turn's requests share a frame. */
  afterTurn(work: () => void): void
  monotonicMs(): number
  /** The program's own clock. It may be wrong, and may be set. */
  wallMs(): number
  /** 0 to 1. */
  random(): number
  fetch(url: string, request: RequestInit): Promise<Response>
  /** Closes each connection of `fetch` once it is idle, if they belong to this client alone. */
  closeIdle?(): void
  /** One request of the program must not wait for I/O that another began (Cloudflare Workers): calls share no queue. */
  readonly isolatesRequests?: boolean
  /** An AsyncLocalStorage, on platforms that have one. */
  readonly asyncContext?: {
    run<Result>(store: unknown, work: () => Result): Result
    getStore(): unknown
  }
  /** Captures the present async context, on platforms that can. */
  readonly captureContext?: () => CapturedContext
  /** Traces the calls of the program, on platforms with node:diagnostics_channel. */
  readonly tracer?: {
    readonly isOn: boolean
    trace<Result>(call: TracedCall, work: () => Promise<Result>): Promise<Result>
  }
  /** Publishes each finished request, on those platforms too. */
  readonly traced?: (fields: Fields, outcome: Outcome, failedAttempts: number, startMs: number) => void
}

/** On Cloudflare Workers a request must not wait for the I/O of another. */
export const ISOLATES_REQUESTS = 'WebSocketPair' in globalThis

/** A body above this size is read in pieces, which count as signs of life on a slow line. */
export const LONG_BODY_BYTES = 16_384

/** A socket that never opens, and closes with `reason`. */
export function refusedSocket(reason: string): PlatformSocket {
  const nothing = (): void => {}
  const socket = {
    received: nothing,
    closed: nothing,
    unsentBytes: 0,
    send: nothing,
    close: nothing,
    terminate: nothing,
  }
  void Promise.resolve().then(() => (socket as PlatformSocket).closed(1006, reason))
  return socket
}
