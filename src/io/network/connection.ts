/** Sends and receives frames on one peer socket: the connection, its send queue and its buffers. */
import { Fifo } from '../../common/fifo.js'
import { limits } from '../../common/limits.js'
import type { Channel } from '../../ports/network.js'
import {
  type Checksum,
  FIRST_PIECE,
  FrameError,
  LAST_PIECE,
  PIECE_BYTES,
  PIECE_CONTENT_BYTES,
  PIECE_HEADER_BYTES,
  Reassembly,
  sealPiece,
  WHOLE_FRAME,
} from '../../wire/frame.js'
import type { NetworkTiming } from './options.js'
import type { PeerSocket } from './peer-socket.js'

export interface ConnectionOptions {
  readonly channel: Channel
  readonly windowBytes: number
  /** See `isCongested`. */
  readonly congestedBytes: number
  readonly checksum: Checksum
  readonly timing: NetworkTiming
  readonly slabs: PieceSlabs
}

/**
 * One authenticated socket of a link. It splits frames into pieces and reassembles them, enforces the send window, and
 * detects a silent or stalled peer.
 *
 * Pieces go to the socket until it holds `peerSocketBytes`. The rest waits in the SendQueue, where small frames can
 * still pass large ones. A small frame is written at once, since its sender has gathered the messages of a turn.
 */
export class Connection {
  onFrame: (bytes: Uint8Array) => void = () => {}
  /** Called when congestion ends, and never within a call to this connection. */
  onDrain: () => void = () => {}
  readonly socket: PeerSocket
  readonly #options: ConnectionOptions
  readonly #frameBytes: number
  readonly #queue: SendQueue
  readonly #reassembly: Reassembly
  /** A caller saw `isCongested` and waits for `onDrain`. */
  #isAwaited = false
  /** For each piece given to the socket and not taken yet, in order: the slab it was cut from, if any. */
  readonly #slabs = new Fifo<Slab | undefined>()
  /** Pieces that the operating system has taken. */
  #taken = 0
  #takenAtTick = 0
  #readAtTick = 0
  #writtenAtTick = 0
  #silentTicks = 0
  /** Ticks in which this side sent nothing. */
  #quietTicks = 0
  #stalledTicks = 0

  constructor(socket: PeerSocket, options: ConnectionOptions) {
    this.socket = socket
    this.#options = options
    this.#frameBytes = options.channel === 'data' ? limits.peerDataFrameBytes : limits.peerControlFrameBytes
    const partials = { partialFrames: limits.peerPartialFrames, partialBytes: limits.peerPartialBytes }
    this.#queue = new SendQueue(partials, options.checksum, options.slabs)
    this.#reassembly = new Reassembly(
      { ...partials, frameBytes: this.#frameBytes },
      options.checksum,
      Buffer.allocUnsafeSlow,
    )
    socket.onMessage = (bytes) => this.#take(bytes)
  }

  /** Bytes that wait here and in the socket. */
  get waitingBytes(): number {
    return this.#queue.bytes + this.socket.raw.writableLength
  }

  /** True if senders should hold back bulk. `onDrain` follows when the backlog is down to half the threshold. */
  get isCongested(): boolean {
    if (this.waitingBytes < this.#options.congestedBytes) return false
    this.#isAwaited = true
    return true
  }

  /** Queues one frame, as a copy. Throws RangeError for an empty one and for one beyond the limit of its channel. */
  send(parts: readonly Uint8Array[], inOrder: boolean): 'sent' | 'full' {
    let frameBytes = 0
    for (let i = 0; i < parts.length; i++) frameBytes += parts[i]!.length
    if (frameBytes === 0 || frameBytes > this.#frameBytes) throw this.#badLength(frameBytes)
    const socketBytes = this.socket.raw.writableLength
    if (this.#queue.bytes + socketBytes + frameBytes > this.#options.windowBytes) return 'full'
    const atOnce = this.#queue.bytes === 0 && frameBytes <= PIECE_CONTENT_BYTES
    if (atOnce && socketBytes + frameBytes <= limits.peerSocketBytes) {
      const { slabs, checksum } = this.#options
      const piece = slabs.cut(PIECE_HEADER_BYTES + frameBytes)
      sealWhole(piece, parts, checksum)
      this.#write(piece, slabs.lastCut)
    } else {
      this.#queue.push(parts, frameBytes, inOrder)
      this.#pump()
    }
    return 'sent'
  }

  /** Pings, and detects silence and stalls. Call it once a tick. */
  tick(): void {
    const { pingTicks, silentTicks, stalledTicks } = this.#options.timing
    const { bytesRead, bytesWritten, writableLength } = this.socket.raw
    this.#silentTicks = bytesRead === this.#readAtTick ? this.#silentTicks + 1 : 0
    this.#readAtTick = bytesRead
    this.#quietTicks = bytesWritten === this.#writtenAtTick ? this.#quietTicks + 1 : 0
    this.#writtenAtTick = bytesWritten
    const stalled = writableLength > 0 && this.#taken === this.#takenAtTick
    this.#stalledTicks = stalled ? this.#stalledTicks + 1 : 0
    this.#takenAtTick = this.#taken
    const { channel } = this.#options
    if (this.#stalledTicks >= stalledTicks)
      this.socket.destroy('stalled', `stalled: ${channel} takes nothing`)
    else if (this.#silentTicks >= silentTicks)
      this.socket.destroy('silent', `silent: nothing arrives on the ${channel} connection`)
    else if (this.#silentTicks > 0 && this.#silentTicks % pingTicks === 0) this.socket.ping()
    // The peer's own ping waits behind its backlog. On a slow link it would give up before we could answer.
    else if (this.#silentTicks === 0 && this.#quietTicks >= pingTicks) this.socket.ping()
  }

  #badLength(frameBytes: number): RangeError {
    return new RangeError(`a frame of ${frameBytes} bytes on ${this.#options.channel}`)
  }

  #write(piece: Uint8Array, slab: Slab | undefined): void {
    this.#slabs.push(slab)
    this.socket.send(piece, this.#written)
  }

  #pump(): void {
    const { raw } = this.socket
    raw.cork()
    while (raw.writableLength < limits.peerSocketBytes) {
      const piece = this.#queue.next()
      if (piece === undefined) break
      this.#write(piece.bytes, piece.slab)
    }
    raw.uncork()
  }

  /** The callback of all writes: counts the piece, releases its slab and sends more. */
  readonly #written = (error?: Error | null): void => {
    if (error || this.socket.ended) return
    const slab = this.#slabs.shift()
    if (slab !== undefined) this.#options.slabs.written(slab)
    this.#taken++
    if (this.#queue.bytes > 0) this.#pump()
    if (!this.#isAwaited || this.waitingBytes > this.#options.congestedBytes / 2) return
    this.#isAwaited = false
    this.onDrain()
  }

  #take(piece: Uint8Array): void {
    let frame: Uint8Array | undefined
    try {
      frame = this.#reassembly.take(piece)
    } catch (error) {
      if (!(error instanceof FrameError)) throw error
      this.socket.end('malformed', error.message)
      return
    }
    if (frame === undefined) return
    this.onFrame(frame)
  }
}

/** What a waiting frame costs beside its content; counted, so that a window full of tiny frames is bounded too. */
const FRAME_OVERHEAD_BYTES = 128

/** A piece with room for its header. One that is cut from a slab must be reported as `written`. */
export interface Piece {
  readonly bytes: Buffer
  readonly slab: Slab | undefined
}

interface Waiting {
  /** Those not yet written, the next one last. */
  readonly pieces: Piece[]
  readonly frameBytes: number
  readonly inOrder: boolean
}

/** A large frame under way. */
interface Stream extends Omit<Waiting, 'inOrder'> {
  readonly number: number
  isBegun: boolean
}

export interface SendQueueLimits {
  readonly partialFrames: number
  readonly partialBytes: number
}

/**
 * The frames that wait to be written on one connection.
 *
 * Frames leave in the order of `push`, with one exception: a frame larger than a piece is cut, and its pieces take
 * turns with the frames that were pushed after it (byte for byte as much) and with the pieces of other large frames:
 *
 *     pushed:   a  LARGE-1  b  c  LARGE-2  d
 *     written:  a  1  b c d  2 1 2 1 2 2 …
 *
 * So a frame never arrives before an earlier small one, but may arrive before an earlier large one. One that must not
 * (it says something about all that was sent before it) is pushed `inOrder` and waits until nothing earlier is left.
 *
 * Large frames begin in their order, as many at a time as the receiver takes (`Reassembly`); the others wait without
 * holding up the small ones. The bound on bytes is the owner's (the send window).
 */
export class SendQueue {
  readonly #limits: SendQueueLimits
  readonly #checksum: Checksum
  readonly #slabs: PieceSlabs
  readonly #waiting = new Fifo<Waiting>()
  /** Large frames that were reached, in order, and have no stream yet. */
  readonly #large = new Fifo<Waiting>()
  /** Large frames under way; the first is the next to give a piece. */
  readonly #streams: Stream[] = []
  readonly #freeNumbers: number[]
  #streamsBytes = 0
  #bytes = 0
  /** Bytes of small frames written since the last piece of a large one. */
  #smallBytes = 0

  constructor(limits: SendQueueLimits, checksum: Checksum, slabs: PieceSlabs) {
    this.#limits = limits
    this.#slabs = slabs
    this.#checksum = checksum
    this.#freeNumbers = Array.from({ length: limits.partialFrames }, (_, number) => number)
  }

  /** The queued bytes, including each frame's overhead. */
  get bytes(): number {
    return this.#bytes
  }

  /** Copies the parts into pieces. A waiting piece keeps its whole slab alive, so a long queue gives slabs only to frames that fill them. */
  push(parts: readonly Uint8Array[], frameBytes: number, inOrder: boolean): void {
    const pieces: Piece[] = []
    const getsSlabs = !isSmall(frameBytes) && (this.#bytes < 4 * SLAB_BYTES || frameBytes >= 2 * SLAB_BYTES)
    for (let from = 0; from < frameBytes; from += PIECE_CONTENT_BYTES) {
      const length = PIECE_HEADER_BYTES + Math.min(PIECE_CONTENT_BYTES, frameBytes - from)
      const piece = getsSlabs
        ? { bytes: this.#slabs.cut(length), slab: this.#slabs.lastCut }
        : { bytes: Buffer.allocUnsafeSlow(length), slab: undefined }
      fill(piece.bytes, parts, from)
      pieces.push(piece)
    }
    this.#waiting.push({ pieces: pieces.reverse(), frameBytes, inOrder })
    this.#bytes += frameBytes + FRAME_OVERHEAD_BYTES
  }

  /** The next piece to write, or `undefined` when nothing waits. */
  next(): Piece | undefined {
    this.#moveLarge()
    const small = this.#smallCanGo()
    if (this.#streams.length > 0 && (!small || this.#smallBytes >= PIECE_CONTENT_BYTES)) {
      this.#smallBytes = 0
      return this.#nextOfStream(this.#streams.shift()!)
    }
    if (!small) return undefined
    const { pieces, frameBytes } = this.#waiting.shift()!
    const piece = pieces[0]!
    this.#bytes -= frameBytes + FRAME_OVERHEAD_BYTES
    this.#smallBytes += frameBytes
    sealPiece(piece.bytes, WHOLE_FRAME, 0, frameBytes, this.#checksum)
    return piece
  }

  /** Moves large frames out of the way of those behind them, and starts as many as the limits allow. */
  #moveLarge(): void {
    for (;;) {
      const head = this.#waiting.peek()
      if (head === undefined || isSmall(head.frameBytes) || this.#mustWait(head)) break
      this.#large.push(this.#waiting.shift()!)
    }
    for (;;) {
      const first = this.#large.peek()
      if (first === undefined || this.#freeNumbers.length === 0) return
      if (this.#streamsBytes > 0 && this.#streamsBytes + first.frameBytes > this.#limits.partialBytes) return
      this.#begin(this.#large.shift()!)
    }
  }

  #smallCanGo(): boolean {
    const head = this.#waiting.peek()
    return head !== undefined && isSmall(head.frameBytes) && !this.#mustWait(head)
  }

  #mustWait(frame: Waiting): boolean {
    return frame.inOrder && (this.#streams.length > 0 || this.#large.length > 0)
  }

  #begin({ pieces, frameBytes }: Waiting): void {
    this.#streams.push({ pieces, frameBytes, number: this.#freeNumbers.pop()!, isBegun: false })
    this.#streamsBytes += frameBytes
  }

  #nextOfStream(stream: Stream): Piece {
    const { pieces, frameBytes } = stream
    const piece = pieces.pop()!
    let flags = stream.isBegun ? 0 : FIRST_PIECE
    stream.isBegun = true
    this.#bytes -= piece.bytes.length - PIECE_HEADER_BYTES
    if (pieces.length === 0) {
      flags |= LAST_PIECE
      this.#bytes -= FRAME_OVERHEAD_BYTES
      this.#streamsBytes -= frameBytes
      this.#freeNumbers.push(stream.number)
    } else {
      this.#streams.push(stream)
    }
    sealPiece(piece.bytes, flags, stream.number, frameBytes, this.#checksum)
    return piece
  }
}

function isSmall(frameBytes: number): boolean {
  return frameBytes <= PIECE_CONTENT_BYTES
}

/** Joins and seals a one-piece frame in `piece`, which is exactly as long as header and content. */
export function sealWhole(piece: Buffer, parts: readonly Uint8Array[], checksum: Checksum): void {
  fill(piece, parts, 0)
  sealPiece(piece, WHOLE_FRAME, 0, piece.length - PIECE_HEADER_BYTES, checksum)
}

/** Fills a piece behind its header with the joined parts, from their byte `from` on. */
function fill(piece: Buffer, parts: readonly Uint8Array[], from: number): void {
  let at = PIECE_HEADER_BYTES
  let skipped = from
  for (let i = 0; i < parts.length; i++) {
    const part = parts[i]!
    const length = Math.min(part.length - skipped, piece.length - at)
    if (length > 0) {
      piece.set(length === part.length ? part : part.subarray(skipped, skipped + length), at)
      at += length
    }
    skipped = Math.max(0, skipped - part.length)
  }
}

export interface Slab {
  readonly bytes: Buffer
  used: number
  /** Pieces cut from it and not written yet. */
  pieces: number
}

const SLAB_BYTES = 4 * PIECE_BYTES
/** The most empty slabs to keep for reuse: what two congested connections hold, and a few frames more. */
const SPARE_SLABS = 48
/** The number of spare slabs that `shrink` leaves. */
const LEAST_SPARE_SLABS = 4

/**
 * A slab allocator for outgoing pieces, shared by all connections. A slab is reused once all its pieces are written. A
 * busy node sends tens of megabytes a second in short-lived pieces, which as separate buffers would be the main cause
 * of full garbage collections.
 */
export class PieceSlabs {
  #filling: Slab = newSlab()
  readonly #spare: Slab[] = []
  #lastCut: Slab = this.#filling

  /** The slab that the last `cut` was made from; to be given to `written` when that piece is. */
  get lastCut(): Slab {
    return this.#lastCut
  }

  /** Uninitialised memory for a piece of 1 … PIECE_BYTES bytes. */
  cut(bytes: number): Buffer {
    let slab = this.#filling
    if (slab.used + bytes > SLAB_BYTES) {
      if (slab.pieces === 0) slab.used = 0
      else slab = this.#filling = this.#spare.pop() ?? newSlab()
    }
    const from = slab.used
    slab.used += bytes
    slab.pieces++
    this.#lastCut = slab
    return slab.bytes.subarray(from, from + bytes)
  }

  /** A piece of this slab is with the operating system. Never called for one whose write failed: its slab is left to the collector. */
  written(slab: Slab): void {
    slab.pieces--
    if (slab.pieces > 0 || slab === this.#filling) return
    slab.used = 0
    if (this.#spare.length < SPARE_SLABS) this.#spare.push(slab)
  }

  /** Lets go of one spare slab. Call it once a tick. */
  shrink(): void {
    if (this.#spare.length > LEAST_SPARE_SLABS) this.#spare.pop()
  }
}

function newSlab(): Slab {
  return { bytes: Buffer.allocUnsafeSlow(SLAB_BYTES), used: 0, pieces: 0 }
}
