/** What a client needs of where it runs: browsers and Node differ in sockets, and in what keeps a process alive. */

/** One WebSocket, open or opening. Handlers are set before anything can happen. */
export interface PlatformSocket {
  received: (message: Uint8Array) => void
  /** Once; also where it never opened. `code` is 1006 where there was no close frame. */
  closed: (code: number, reason: string) => void
  /** Bytes given to it and not sent yet. */
  readonly unsentBytes: number
  /** One binary message in pieces. */
  send(pieces: readonly Uint8Array[]): void
  close(): void
  /** At once, whatever the other side does. */
  terminate(): void
}

export interface Timer {
  cancel(): void
}

export interface Platform {
  openSocket(url: string, protocol: string): PlatformSocket
  /** One that a call waits for keeps a Node process alive; one `inBackground` does not. */
  later(ms: number, work: () => void, inBackground?: boolean): Timer
  /** After the turn of the event loop that is under way: what was asked in it shares a frame. */
  afterTurn(work: () => void): void
  monotonicMs(): number
  /** 0 to 1. */
  random(): number
  fetch(url: string, request: RequestInit): Promise<Response>
  /** One request of the program must not wait for I/O that another began (Cloudflare Workers): calls share no queue. */
  readonly isolatesRequests?: boolean
  /** Shows each call to whoever looks, where there is a way to (node:diagnostics_channel). */
  readonly traced?: (call: TracedCall) => void
}

export interface TracedCall {
  readonly op: string
  readonly bucket: string | Uint8Array
  readonly key: string | Uint8Array | undefined
  readonly ms: number
  /** 'ok' or the code of the error. */
  readonly outcome: string
  readonly attempts: number
}

/** One that never opens, and says why. */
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
