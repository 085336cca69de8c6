/**
 * Bulk for other nodes that must leave room on its link for what their clients ask: towards each so many bytes are on their way at a time, in order, and the next leaves when
 * there is room again. What is larger by itself goes alone.
 */
interface Piece {
  readonly number: number
  readonly bytes: number
  readonly leave: () => void
}

interface PeerWindow {
  /** Bytes by number. */
  readonly inFlight: Map<number, number>
  bytes: number
  waiting: Piece[]
}

export class SendWindow {
  readonly #maxBytes: number
  readonly #windows = new Map<string, PeerWindow>()

  constructor(maxBytes: number) {
    this.#maxBytes = maxBytes
  }

  /** `leave` is called once there is room: now, or from within `release`. */
  send(to: string, piece: Piece): void {
    const window: PeerWindow = this.#windows.get(to) ?? { inFlight: new Map(), bytes: 0, waiting: [] }
    this.#windows.set(to, window)
    window.waiting.push(piece)
    this.#sendWaiting(window)
  }

  /** It has arrived, or will not be sent. */
  release(to: string, number: number): void {
    const window = this.#windows.get(to)
    if (window === undefined) return
    window.bytes -= window.inFlight.get(number) ?? 0
    if (!window.inFlight.delete(number))
      window.waiting = window.waiting.filter((piece) => piece.number !== number)
    this.#sendWaiting(window)
    if (window.inFlight.size === 0 && window.waiting.length === 0) this.#windows.delete(to)
  }

  /** The link has gone, and all that was on it. What waits is no longer wanted. */
  lost(to: string): void {
    this.#windows.delete(to)
  }

  #sendWaiting(window: PeerWindow): void {
    for (;;) {
      const next = window.waiting[0]
      if (next === undefined || (window.bytes > 0 && window.bytes + next.bytes > this.#maxBytes)) return
      window.waiting.shift()
      window.inFlight.set(next.number, next.bytes)
      window.bytes += next.bytes
      next.leave()
    }
  }
}
