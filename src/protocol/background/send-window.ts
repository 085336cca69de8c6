/**
 * Limits the bulk bytes in flight to each peer, so that client requests still get through. Pieces are sent in order as
 * the window frees up. A piece larger than the window goes alone.
 */
interface Piece {
  readonly number: number
  readonly bytes: number
  readonly leave: () => void
}

interface PeerWindow {
  /** Bytes by piece number. */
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

  /** Calls the piece's `leave` when it fits: now, or from `release`. */
  send(to: string, piece: Piece): void {
    const window = this.#windows.getOrInsertComputed(to, () => ({
      inFlight: new Map(),
      bytes: 0,
      waiting: [],
    }))
    window.waiting.push(piece)
    this.#sendWaiting(window)
  }

  /** Call when a piece has arrived or is cancelled. */
  release(to: string, number: number): void {
    const window = this.#windows.get(to)
    if (window === undefined) return
    window.bytes -= window.inFlight.get(number) ?? 0
    if (!window.inFlight.delete(number))
      window.waiting = window.waiting.filter((piece) => piece.number !== number)
    this.#sendWaiting(window)
    if (window.inFlight.size === 0 && window.waiting.length === 0) this.#windows.delete(to)
  }

  /** The connection is lost: forgets the pieces in flight and those waiting. */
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
