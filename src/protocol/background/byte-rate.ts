/**
 * A token bucket for the bytes of rows that this node streams to others, if an operator has set a limit. It
 * complements the governor, which watches client latency but knows nothing of a shared network.
 *
 * Tokens fill at the rate, up to a quarter second's worth. A send is paid for whole, and may leave a debt that delays
 * the next. So even the largest row goes, and t seconds carry at most rate × (t + ¼) bytes plus one send.
 *
 * Each kind of stream has a FIFO queue, and the queues take turns: thousands of pushed rows cannot delay an answer
 * until its peer times out. Without a rate, everything is sent at once. Time comes only from `tick`.
 */

/** Rows that this node pushes, rows that a peer asked for, pages of whole ranges, and rows sent by cleanup. */
export const STREAMS = ['given', 'asked', 'pages', 'cleanup'] as const
export type StreamKind = (typeof STREAMS)[number]

export interface PendingSend {
  /** Sends it. Its bytes are paid for. */
  leave(): void
  /** Checked before sending. Default: true. */
  isWanted?(): boolean
  /** Called instead of `leave` if it is no longer wanted. */
  drop?(): void
}

interface Waiting {
  readonly bytes: number
  readonly pending: PendingSend
}

/** Unused tokens accumulate for this long. */
const BURST_MS = 250
/** One piece holds this much time's worth of bytes, so that many peers are answered before they time out. */
const PIECE_MS = 125

export class ByteRate {
  /** Bytes gathered in one piece: Infinity without a rate. One larger row goes alone. */
  readonly pieceBytes: number
  readonly #perMs: number | undefined
  readonly #queues = new Map<StreamKind, Waiting[]>(STREAMS.map((stream) => [stream, []]))
  /** Streams that were given a turn and have not used it yet. */
  readonly #turns = new Set<StreamKind>()
  readonly #asking = new Set<StreamKind>()
  /** The index of the stream whose turn is next. */
  #next = 0
  #tokens: number
  #tickedMs: number

  /** `perSecond`: undefined = unlimited. */
  constructor(nowMs: number, perSecond: number | undefined) {
    this.#perMs = perSecond === undefined ? undefined : perSecond / 1_000
    this.pieceBytes = perSecond === undefined ? Number.POSITIVE_INFINITY : (perSecond * PIECE_MS) / 1_000
    this.#tokens = (this.#perMs ?? 0) * BURST_MS
    this.#tickedMs = nowMs
  }

  get isWaiting(): boolean {
    return [...this.#queues.values()].some((stream) => stream.length > 0)
  }

  /** Sends now or in a later `tick`. The caller must bound how much it queues. */
  send(stream: StreamKind, bytes: number, pending: PendingSend): void {
    if (this.#perMs === undefined) pending.leave()
    else if (this.#tokens > 0 && !this.isWaiting) this.#leave({ bytes, pending })
    else this.#queues.get(stream)!.push({ bytes, pending })
  }

  /**
   * For work whose size is known only afterwards, and then reported with `spend`. True if it may start; otherwise it
   * is queued for a turn and should ask again.
   */
  turn(stream: StreamKind): boolean {
    if (this.#turns.delete(stream)) return true
    if (this.#asking.has(stream)) return false
    this.#asking.add(stream)
    const giveTurn = () => {
      this.#asking.delete(stream)
      this.#turns.add(stream)
    }
    this.send(stream, 0, { leave: giveTurn })
    return this.#turns.delete(stream)
  }

  spend(bytes: number): void {
    if (this.#perMs !== undefined) this.#tokens -= bytes
  }

  /** Call often. */
  tick(nowMs: number): void {
    if (this.#perMs === undefined) return
    const passedMs = Math.max(0, nowMs - this.#tickedMs)
    this.#tickedMs = nowMs
    this.#tokens = Math.min(this.#perMs * BURST_MS, this.#tokens + this.#perMs * passedMs)
    while (this.#tokens > 0) {
      const next = this.#take()
      if (next === undefined) return
      this.#leave(next)
    }
  }

  /** Takes the first entry of the next non-empty queue. */
  #take(): Waiting | undefined {
    for (let looked = 0; looked < STREAMS.length; looked++) {
      const stream = this.#queues.get(STREAMS[this.#next]!)!
      this.#next = (this.#next + 1) % STREAMS.length
      const first = stream.shift()
      if (first !== undefined) return first
    }
    return undefined
  }

  #leave({ bytes, pending }: Waiting): void {
    if (pending.isWanted?.() === false) pending.drop?.()
    else {
      this.spend(bytes)
      pending.leave()
    }
  }
}
