/**
 * One client's WebSocket. Each request is answered when it finishes, and all answers of one event loop turn share a
 * frame. Pending requests and unsent bytes are limited. Beyond either limit, requests are refused before any work.
 */
import type { WebSocket } from 'ws'
import { Fifo } from '../../common/fifo.js'
import { limits } from '../../common/limits.js'
import { afterEvent, setImmediate } from '../../common/real-timers.js'
import { isBytes } from '../../common/values/realms.js'
import type { PauseMark } from '../../protocol/liveness/pause-mark.js'
import type { Caller } from '../access.js'
import { requestOf } from '../activity.js'
import { NO_ROOM, type Upgraded } from '../connections.js'
import type { ClientSocket } from '../http/types.js'
import { logBug, type ServerState } from '../state.js'
import { type Answer, errorAnswer, valueBytesOf } from './answers.js'
import type { Link } from './ask.js'
import type { Fields } from './fields.js'
import { BadFrame, type Format, inParts, type Message } from './formats.js'
import { NO_ANSWER, perform } from './operations.js'
import { SocketWatches } from './socket-watches.js'

const NO_ID = 'A request is a map with an id, a whole number from 0 to 2^53 - 1.'
export const GOING_AWAY = 1001
/** Part of the protocol: only these words tell clients that the node began no request which it left unanswered. */
export const STOPPING = 'this node is stopping'
const INTERNAL_ERROR = 1011
const TRY_LATER = 1013
/** The head and mask of a client's ping or pong. */
const CONTROL_HEAD_BYTES = 6
const NO_BYTES_LEFT =
  'The values of the requests under way take all the memory for them; this request did nothing.'
/** A close frame takes 123 bytes of reason. */
const LONGEST_REASON = 120

function requestIdOf(request: unknown): number | undefined {
  if (typeof request !== 'object' || request === null) return undefined
  const { id } = request as Fields
  return typeof id === 'number' && Number.isSafeInteger(id) && id >= 0 ? id : undefined
}

function opOf(request: unknown): unknown {
  return typeof request === 'object' && request !== null ? (request as Fields).op : undefined
}

/** Estimates an answer's size: its values plus some overhead. */
function sizeOf(message: Message): number {
  return 256 + valueBytesOf(message, 256)
}

function lengthOf(value: unknown): number {
  return isBytes(value) || typeof value === 'string' ? value.length : 0
}

/** The bytes of a request's values. Those beyond the limits do not count, since they get TOO_LARGE. */
function sentBytesOf({ value, writes }: Fields, valueBytes: number): number {
  if (!Array.isArray(writes)) return lengthOf(value) <= valueBytes ? lengthOf(value) : 0
  const bytes = (writes as (Fields | null)[]).reduce((sum, write) => sum + lengthOf(write?.value), 0)
  return bytes <= limits.transactionValueBytes ? bytes : 0
}

interface Received {
  readonly frame: Buffer
  readonly isBinary: boolean
  readonly pauseMark: PauseMark | undefined
}

export class ClientConnection implements Upgraded {
  readonly #server: ServerState
  readonly #socket: WebSocket
  readonly #raw: ClientSocket
  readonly #format: Format
  readonly #caller: Caller
  readonly #link: Link
  readonly #watches: SocketWatches
  #unauthenticatedSinceMs: number | undefined
  /** Ids of requests that are not answered yet. */
  readonly #pending = new Set<number>()
  /** Those of them that wait for a lock, with the function that ends each wait. They leave room for other requests. */
  readonly #waits = new Map<number, () => void>()
  /** Requests that have begun or closed a watch since the connection last waited for a turn. */
  #watchRequests = 0
  /** Set while it waits for a turn: the frames that ws had read before the socket was paused. */
  #heldFrames: Fifo<Received> | undefined
  /** Bytes of answers that wait for the next frame, and bytes that the socket has not sent yet. */
  #added = 0
  #unsent = 0
  /** The part of `#added`, and of both, that watches have sent. */
  #addedByWatches = 0
  #waitingOfWatches = 0
  #flushIsDue = false
  /** Set once new requests are ignored: the close code and reason to send after the pending ones. */
  #ending: { readonly code: number; readonly reason: string } | undefined
  /** Since when the client has read none of its waiting answers. */
  #stalledSinceMs: number | undefined
  /** The client asked for the topology, so changes are pushed to it. */
  wantsTopology = false
  /** The client sees only whole messages, and has asked for long frames in parts. */
  wantsParts = false
  lastHeardMs: number
  /** When it last sent a request other than a ping. */
  usedMs: number
  /** How much of the chunk that ws is parsing belongs to no unfinished frame. Infinity once a frame has ended in it. */
  #finishedBytes = 0
  /** From the first bytes of a frame that is still arriving. */
  #unfinishedMark: PauseMark | undefined

  constructor(server: ServerState, socket: WebSocket, format: Format, caller: Caller, raw: ClientSocket) {
    this.#server = server
    this.#socket = socket
    this.#raw = raw
    this.#format = format
    this.#caller = caller
    const watches = new SocketWatches(server, {
      hasRoom: () => server.hasRoomForChanges(this.#waitingOfWatches, this.#resumeWatches),
      send: (id, answer) => this.#add({ id, ...answer }, true),
    })
    this.#watches = watches
    this.#link = { from: raw.remoteAddress ?? null, watches, waits: this.#waits }
    socket.on('close', () => {
      server.unfinishedFrames.ended(this)
      this.#endWatchesAndWaits()
    })
    this.lastHeardMs = server.clock.monotonicMs()
    this.usedMs = this.lastHeardMs
    socket.on('message', (frame: Buffer, isBinary: boolean) => this.#received(frame, isBinary))
    const heardControl = ({ length }: Buffer): void => {
      this.#finishedBytes += CONTROL_HEAD_BYTES + length
      this.#heard()
    }
    socket.on('pong', heardControl).on('ping', heardControl)
    // ws closes the socket itself with the right code, and the close event follows.
    socket.on('error', () => {})
  }

  readonly #resumeWatches = (): void => this.#watches.resume()

  #endWatchesAndWaits(): void {
    this.#watches.endAll()
    for (const end of this.#waits.values()) end()
  }

  get #isFull(): boolean {
    return this.#pending.size - this.#waits.size >= limits.socketRequests
  }

  get isIdle(): boolean {
    return this.#pending.size === 0 && !this.#flushIsDue
  }

  get isBusy(): boolean {
    return (
      this.#pending.size > 0 ||
      this.#heldFrames !== undefined ||
      this.#added + this.#unsent > this.#waitingOfWatches
    )
  }

  get caller(): Caller {
    return this.#caller
  }

  get watches(): number {
    return this.#watches.size
  }

  /** A refusal can make this true in the middle of a frame. */
  get #hasEnded(): boolean {
    return this.#ending !== undefined
  }

  /** Ignores new requests, answers the pending ones, then closes. */
  end(code: number, reason: string): void {
    if (this.#ending !== undefined) return
    this.#ending = { code, reason: reason.slice(0, LONGEST_REASON) }
    this.#endWatchesAndWaits()
    this.#closeWhenIdle()
  }

  /** The client would not repeat an increment after any other close reason, so the true one goes ahead. */
  evict(reason: string): void {
    this.push({ op: 'closing', reason })
    this.end(GOING_AWAY, STOPPING)
  }

  terminate(): void {
    this.#socket.terminate()
  }

  get seesStatus(): boolean {
    return this.#server.access.showsStatus(this.#caller)
  }

  /** Checks the timeouts. Called about once a second. */
  tick(nowMs: number): void {
    // An idle client would be locked out too.
    this.#server.access.noteOpenCall('read', this.#caller.certificate)
    this.#unauthenticatedSinceMs = this.#server.access.isUnauthenticated(this.#caller)
      ? (this.#unauthenticatedSinceMs ?? nowMs)
      : undefined
    if (nowMs - (this.#unauthenticatedSinceMs ?? nowMs) >= limits.socketAuthTimeoutMs)
      this.end(1008, 'no valid API token was shown')
    const silentMs = nowMs - this.lastHeardMs
    if (silentMs >= 2 * limits.socketPingMs) this.terminate()
    else if (silentMs >= limits.socketPingMs) this.#socket.ping()
    const holdsMuch =
      this.#unsent > limits.socketUnsentBytes || (this.#waitingOfWatches > 0 && this.#server.isShortOfRoom)
    const patienceMs = holdsMuch ? limits.socketStalledMs : limits.socketUnreadMs
    if (nowMs - (this.#stalledSinceMs ?? nowMs) >= patienceMs) this.giveUp()
  }

  giveUp(reason = 'answers are read too slowly'): void {
    this.end(TRY_LATER, reason)
    // The close frame would be stuck behind the unread answers.
    this.terminate()
  }

  /** Sends a message that answers no request. */
  push(message: Message): void {
    if (this.#ending === undefined) this.#add(message)
  }

  /** Called after each chunk from the network has been parsed. A chunk that completes no frame is a sign of life too. */
  heardBytes(bytes: number): void {
    if (bytes > this.#finishedBytes && !this.#raw.destroyed) {
      this.#unfinishedMark ??= this.#server.database.pauseMark
      this.#server.unfinishedFrames.grew(this, bytes - this.#finishedBytes)
    }
    this.#finishedBytes = 0
    if (this.#server.clock.monotonicMs() - this.lastHeardMs < limits.socketLifeSignMs) return
    this.#heard()
    if (this.#socket.bufferedAmount > 0 || this.#socket.readyState !== this.#socket.OPEN) return
    if (this.wantsParts) this.push({ op: 'receiving' })
    // RFC 6455, section 5.5.3, allows a pong as a heartbeat.
    else this.#socket.pong()
  }

  #heard(): void {
    this.lastHeardMs = this.#server.clock.monotonicMs()
  }

  #received(frame: Buffer, isBinary: boolean): void {
    this.#heard()
    this.#finishedBytes = Number.POSITIVE_INFINITY
    this.#server.unfinishedFrames.ended(this)
    const received = { frame, isBinary, pauseMark: this.#unfinishedMark ?? this.#server.database.pauseMark }
    this.#unfinishedMark = undefined
    if (this.#heldFrames === undefined) this.#beginFrame(received)
    else this.#heldFrames.push(received)
  }

  /** False if some of its requests wait for the next turn. */
  #beginFrame({ frame, isBinary, pauseMark }: Received): boolean {
    if (this.#hasEnded) return true
    this.#link.pauseMark = pauseMark
    let requests: unknown[] = []
    try {
      requests = this.#format.requests(frame, isBinary)
    } catch (error) {
      if (error instanceof BadFrame) this.end(error.closeCode, error.message)
      else this.#failed(error)
    }
    return this.#beginAll(requests)
  }

  /** Watches are not limited like pending requests, so they begin in slices. False if some wait for the next turn. */
  #beginAll(requests: readonly unknown[]): boolean {
    let begun = 0
    for (; begun < requests.length && !this.#hasEnded; begun++) {
      const op = opOf(requests[begun])
      // The socket has closed while it waited, and nothing would end this watch or wait.
      if ((op === 'watch' || op === 'lock.acquire') && this.#socket.readyState !== this.#socket.OPEN) continue
      if ((op === 'watch' || op === 'unwatch') && this.#watchRequests++ >= this.#server.watchSlices.size)
        break
      this.#begin(requests[begun])
    }
    if (this.#hasEnded) return true
    if (begun < requests.length) this.#hold(requests.slice(begun))
    this.#watches.resume()
    return begun === requests.length
  }

  /** Later requests wait too, so that all keep their order. */
  #hold(requests: readonly unknown[]): void {
    this.#heldFrames ??= new Fifo()
    const frames = this.#heldFrames
    this.#socket.pause()
    this.#server.watchSlices.later(() => {
      this.#watchRequests = 0
      if (!this.#beginAll(requests)) return
      for (let next = frames.shift(); next !== undefined; next = frames.shift())
        if (!this.#beginFrame(next)) return
      this.#heldFrames = undefined
      this.#socket.resume()
    })
  }

  /** Handles a bug of ours in decoding a frame. There is no request to answer, so only this connection is closed. */
  #failed(error: unknown): void {
    const requestId = logBug(this.#server, 'frame', error)
    this.end(INTERNAL_ERROR, `an error of the node, in its log as ${requestId}`)
  }

  #begin(request: unknown): void {
    const id = requestIdOf(request)
    if (id === undefined) {
      this.#refuse(null, request, { code: 'BAD_REQUEST', message: NO_ID })
      return
    }
    const fields = request as Fields
    if (fields.op !== 'ping') this.usedMs = this.lastHeardMs
    if (fields.op !== 'auth' && !this.#isAdmitted()) return this.evict(NO_ROOM)
    // These carry the id of their watch, and are never refused for load: the watch would go on, or stand still.
    const steersWatch = fields.op === 'unwatch' || fields.op === 'credit'
    if (this.#pending.has(id) || (!steersWatch && this.#watches.has(id))) {
      // With its id the answer would be taken for the other request's.
      this.#refuse(null, request, {
        code: 'BAD_REQUEST',
        message: `A request with the id ${id} is under way already; this one did nothing.`,
      })
      return
    }
    const isFull = fields.op !== 'watch' && this.#isFull
    if (!steersWatch && (isFull || !this.#canBuffer(0))) {
      this.#refuse(id, request, { code: 'OVERLOADED', message: this.#busy() })
      return
    }
    const server = this.#server
    const bytes = sentBytesOf(fields, server.valueBytes)
    if (server.requestBytes + bytes > server.bounds.requestBytesInFlight)
      return this.#refuse(id, request, { code: 'OVERLOADED', message: NO_BYTES_LEFT })
    server.requestBytes += bytes
    this.#pending.add(id)
    if (fields.op === 'topology') this.wantsTopology = true
    const answered = (answer: Answer): void => {
      if (this.#pending.delete(id)) server.requestBytes -= bytes
      if (answer === NO_ANSWER) return
      // Without the answer, a client counts the connection as failed, and backs off.
      if (fields.op === 'auth' && !this.#isAdmitted()) return this.end(TRY_LATER, NO_ROOM)
      // Any answer with the id of a watch is its last.
      if (steersWatch) this.#watches.end(id)
      this.#answer(id, fields, answer)
    }
    perform(this.#server, this.#caller, fields, answered, this.#link)
    if (steersWatch) this.#checkUnread()
  }

  /** A client without valid credentials gets only errors, and must take no place from another. */
  #isAdmitted(): boolean {
    const { access, connections } = this.#server
    return (
      this.#raw.isAdmitted ||
      access.isUnauthenticated(this.#caller) ||
      connections.admits(this.#raw, this.#caller)
    )
  }

  #busy(): string {
    return this.#isFull
      ? `This connection has ${limits.socketRequests} requests under way; this one did nothing.`
      : 'This connection has not taken its answers yet; this request did nothing.'
  }

  #refuse(id: number | null, request: unknown, error: Parameters<typeof errorAnswer>[1]): void {
    const nowMs = this.#server.clock.monotonicMs()
    this.#server.activity.answered(requestOf(this.#caller, this.#link.from, nowMs), error.code, nowMs)
    this.#add({ id, ...errorAnswer(opOf(request), error) })
    this.#checkUnread()
  }

  /** Refusals need buffer space too, more than the requests they refuse. So do answers that cannot be refused. */
  #checkUnread(): void {
    if (this.#added + this.#unsent > 2 * limits.socketUnsentBytes) this.giveUp()
  }

  #answer(id: number, { op }: Fields, answer: Answer): void {
    const fits =
      (answer.versions ?? answer.value ?? answer.entries ?? answer.values) === undefined ||
      this.#canBuffer(sizeOf(answer))
    // A value that was taken is nowhere else any more.
    if (fits || (op === 'atomic.delete' && answer.status === 'value')) this.#add({ id, ...answer })
    // The write has succeeded, so send its context without the versions.
    else if (op === 'put' || op === 'change') this.#add({ id, status: 'written', context: answer.context })
    else {
      const written = answer.written === 'maybe' ? 'maybe' : 'no'
      this.#add({ id, ...errorAnswer(op, { code: 'OVERLOADED', message: this.#busy(), written }) })
    }
    this.#closeWhenIdle()
  }

  /** Checks this connection's buffer limit and the server's. A single answer may exceed the former. */
  #canBuffer(bytes: number): boolean {
    const waiting = this.#added + this.#unsent
    const server = this.#server
    if (waiting + bytes > limits.socketUnsentBytes && waiting > 0) return false
    return server.responseBytes + bytes <= server.bounds.responseBytesInFlight
  }

  #add(message: Message, isOfWatch = false): void {
    if (this.#socket.readyState !== this.#socket.OPEN) return this.#watches.endAll()
    const bytes = sizeOf(message)
    this.#format.add(message)
    this.#added += bytes
    this.#server.responseBytes += bytes
    if (isOfWatch) {
      this.#addedByWatches += bytes
      this.#waitingOfWatches += bytes
    }
    if (this.#added >= limits.socketAnswerBytes || this.#addedByWatches >= limits.socketChangesBytes)
      this.#flush()
    else if (!this.#flushIsDue) {
      this.#flushIsDue = true
      // After the last pending answer, no other can share the frame.
      if (!isOfWatch && this.#pending.size === 0) afterEvent(this.#flushDue)
      else setImmediate(this.#flushDue)
    }
  }

  readonly #flushDue = (): void => {
    this.#flushIsDue = false
    if (this.#added > 0) this.#flush()
    this.#closeWhenIdle()
  }

  /** Sends one message as fragments, so that large values are not copied. */
  #flush(): void {
    const bytes = this.#added
    const ofWatches = this.#addedByWatches
    this.#added = 0
    this.#addedByWatches = 0
    const pieces = this.#format.take()
    this.#unsent += bytes
    this.#stalledSinceMs ??= this.#server.clock.monotonicMs()
    const binary = this.#format.isBinary
    const taken = (): void => {
      this.#unsent -= bytes
      this.#server.responseBytes -= bytes
      this.#stalledSinceMs = this.#unsent > 0 ? this.#server.clock.monotonicMs() : undefined
      this.#waitingOfWatches -= ofWatches
      if (ofWatches > 0) setImmediate(this.#resumeWatches)
    }
    const frames = this.wantsParts ? inParts(pieces) : [pieces]
    for (const frame of frames)
      for (const [index, piece] of frame.entries()) {
        const fin = index === frame.length - 1
        this.#socket.send(piece, { binary, fin }, fin && frame === frames.at(-1) ? taken : undefined)
      }
  }

  #closeWhenIdle(): void {
    if (this.#ending === undefined || !this.isIdle) return
    this.#socket.close(this.#ending.code, this.#ending.reason)
  }
}
