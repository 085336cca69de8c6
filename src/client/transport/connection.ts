/**
 * One multiplexed WebSocket to a node, with its liveness probes and latency. The requests of one event loop turn share
 * a frame.
 */
import { MsgpackReader, MsgpackWriter } from '../../common/encoding/msgpack.js'
import { concatBytes } from '../codecs.js'
import { answerTimer } from '../deadline.js'
import type { Platform, PlatformSocket, Timer } from '../platform.js'
import { DISTANCE_PINGS } from './home-zone.js'
import { LEAVES_SICK_NODE, NodeStanding } from './node-health.js'
import type { Fields, Lost, Reply, Stream, Target } from './target.js'
import { noTokenText } from './token-source.js'

/** The server's greeting. */
export interface Hello {
  readonly node: string
  readonly name: string
  readonly cluster: string
  /** Only in a cluster of several zones. */
  readonly zone?: string
  readonly features?: readonly string[]
  readonly maxFrameBytes: number
  readonly maxInFlight: number
  readonly maxValueBytes: number
}

export interface ConnectionEvents {
  /** Returns the reason to reject this node, or undefined to accept it. */
  checkHello(connection: Connection, hello: Hello): string | undefined
  /** Supplies the token, which is sent first and again whenever the node rejects it. */
  readonly token: (() => Promise<string>) | undefined
  opened(connection: Connection): void
  /** Also called for a connection that never opened. */
  closed(connection: Connection, reason: string): void
  /** The connection may be able to take more requests. */
  capacityChanged(): void
  /** A probe's answer is late. */
  stalled(): void
  /** A request has been answered after `ms`. */
  answered?(connection: Connection, fields: Fields, reply: Reply, ms: number): void
  /** True if the connection's watches should move to another. */
  shouldLeave?(connection: Connection): boolean
  /** The server has pushed a message. */
  notified(connection: Connection, message: Reply & { readonly op: string }): void
}

interface Outgoing {
  readonly id: number
  readonly fields: Fields
  isSent?: boolean
}

interface Pending extends Outgoing {
  done: (reply: Reply | Lost) => void
  readonly arriving: (() => void) | undefined
  isSent: boolean
  readonly sinceMs: number
}

const PROTOCOL = 'rotunda.v1'
/** With this many bytes buffered the connection takes no new requests, because they could not be withdrawn. */
const UNSENT_BYTES = 4 * 1024 * 1024
/** The estimated size of a request without its value. */
const REQUEST_OVERHEAD_BYTES = 2_048
const NONE: readonly Fields[] = []
const GOING_AWAY = 1001
/** The reason that a node gives with GOING_AWAY. A proxy closes with the same code, whatever it has passed on. */
const NODE_STOPS = 'this node is stopping'
/** An idle connection is probed this often, because a NAT may drop it after a minute. */
const KEEP_ALIVE_MS = 20_000
/** While it carries watches, the node is pinged this often, and probed if nothing was heard since the last ping. */
const WATCH_PING_MS = 1_500
/** A second connection is raced after this share of the timeout, at most MAX_RACE_MS. */
const RACE_SHARE = 0.1
const MAX_RACE_MS = 500
const LONGEST_OPENING_MS = 5_000
/**
 * A connection and its requests are abandoned when a probe goes unanswered for this share of the timeout, at most
 * MAX_SILENT_MS. The wait exceeds a second if the timeout allows: a node that stalled for a second notices it and
 * drops its queued writes (src/node/2-local/peers/peers.ts), which could otherwise overwrite newer ones.
 */
const SILENT_SHARE = 0.4
export const MAX_SILENT_MS = 1_100
const PROBE_CHECKS = 4

export class Connection implements Target {
  readonly address: string
  readonly #platform: Platform
  readonly #events: ConnectionEvents
  readonly #socket: PlatformSocket
  readonly #writer = new MsgpackWriter()
  readonly #pending = new Map<number, Pending>()
  readonly #watches = new Map<number, (reply: Reply | Lost) => void>()
  /** The pending requests that wait for a lock. The node does not count them against `maxInFlight`. */
  readonly #waits = new Set<number>()
  #watchTimer: Timer | undefined
  readonly #timeoutMs: number
  #opening: Timer
  #queue: Outgoing[] = []
  /** The estimated size of the queued requests, with their values. */
  #queuedBytes = 0
  #flushIsDue = false
  /** The parts of a frame that is not complete yet. */
  #parts: Uint8Array[] = []
  #keepAlive: Timer | undefined
  #isRetired = false
  #missedProbe = false
  wasOpen = false
  #ids = 0
  #authentications = 0
  #reason = ''
  hello: Hello | undefined
  /** `greeted`: authenticating. `closing`: waiting for the answers in flight. */
  state: 'opening' | 'greeted' | 'open' | 'closing' | 'closed' = 'opening'
  lastHeardMs: number
  lastPartMs = Number.NEGATIVE_INFINITY
  /** The rest of a long frame is still to come. */
  #isInFrame = false
  #zone: string | undefined
  #quickestMs = Number.POSITIVE_INFINITY
  #pingsLeft = DISTANCE_PINGS
  /** The pool sets that of the address. */
  standing = new NodeStanding()
  /** Set while a probe is unanswered. */
  #probeTimer: Timer | undefined
  #probedMs = Number.NEGATIVE_INFINITY

  /** `address` is an HTTP URL, with an optional path prefix. `timeoutMs` is the client's call timeout. */
  constructor(platform: Platform, address: string, timeoutMs: number, events: ConnectionEvents) {
    this.address = address
    this.#platform = platform
    this.#events = events
    this.lastHeardMs = platform.monotonicMs()
    this.#timeoutMs = timeoutMs
    const path = platform.needsParts ? '/v1/ws?parts=true' : '/v1/ws'
    const socket = platform.openSocket(address.replace(/^http/, 'ws').replace(/\/$/, '') + path, PROTOCOL)
    this.#socket = socket
    this.#opening = this.#startOpenTimer()
    socket.received = (message) => this.#received(message)
    socket.receiving = () => this.#receiving()
    socket.lookedUp = () => {
      if (this.state !== 'opening') return
      this.#opening.cancel()
      this.#opening = this.#startOpenTimer()
    }
    socket.closed = (code, reason) => this.#closed(code, reason)
  }

  get inFlight(): number {
    return this.#pending.size
  }

  get isLookingUp(): boolean {
    return this.#socket.isLookingUp === true
  }

  get isSuspected(): boolean {
    return this.#probeTimer !== undefined
  }

  get isUsable(): boolean {
    return this.state === 'open' && !this.isSuspected && !this.#isRetired
  }

  /** True if it is slow to open or to answer a probe. Another connection to its address may do better. */
  get isStalled(): boolean {
    if (this.state !== 'opening') return this.#missedProbe
    if (this.isLookingUp) return false
    const raceMs = Math.min(this.#timeoutMs * RACE_SHARE, MAX_RACE_MS)
    return this.#platform.monotonicMs() - this.lastHeardMs >= raceMs
  }

  get hasCapacity(): boolean {
    return (
      this.isUsable &&
      this.#pending.size - this.#waits.size < this.hello!.maxInFlight &&
      this.#socket.unsentBytes + this.#queuedBytes < UNSENT_BYTES
    )
  }

  get zone(): string | undefined {
    return this.#zone
  }

  /** The round trip of a ping, which unlike a request waits for no quorum. Infinity until the pings are answered. */
  get roundTripMs(): number {
    return this.#pingsLeft > 0 ? Number.POSITIVE_INFINITY : this.#quickestMs
  }

  /** Notes the zone of an open connection's node, and measures how far it is. */
  locate(zone: string | undefined): void {
    const ping = (): void => {
      if (this.state === 'open') this.ask({ op: 'ping' }, () => --this.#pingsLeft > 0 && ping())
    }
    if (this.#zone === undefined && zone !== undefined) ping()
    this.#zone = zone
  }

  ask(fields: Fields, done: (reply: Reply | Lost) => void, arriving?: () => void): () => void {
    const id = this.#ids++
    const request: Pending = {
      id,
      fields,
      done,
      arriving,
      isSent: false,
      sinceMs: this.#platform.monotonicMs(),
    }
    this.#pending.set(id, request)
    if (fields.wait) this.#waits.add(id)
    this.#post(request)
    return () => {
      // Only this node can end the wait.
      if (this.#waits.delete(id) && request.isSent) {
        const { bucket, key, operation } = fields
        this.ask({ op: 'lock.release', bucket, key, lease: operation }, () => {})
      }
      // A sent request keeps its slot until it is answered, because the server counts it too.
      if (request.isSent) request.done = () => {}
      else this.#pending.delete(id)
    }
  }

  watch(fields: Fields, send: (reply: Reply | Lost) => void): Stream {
    const id = this.#ids++
    if (this.#watches.size === 0) this.#pingLater(-1)
    this.#watches.set(id, send)
    this.#post({ id, fields })
    const lastPartMs = (): number => this.lastPartMs
    return {
      get lastPartMs() {
        return lastPartMs()
      },
      credit: (bytes) => this.#post({ id, fields: { op: 'credit', bytes } }),
      close: () => {
        if (this.#watches.delete(id)) this.#post({ id, fields: { op: 'unwatch' } })
        if (this.#watches.size === 0) this.#watchTimer!.cancel()
      },
    }
  }

  /** It does not probe at once, because calls avoid a connection while its probe is unanswered. */
  #pingLater(heardBeforeMs: number): void {
    this.#watchTimer = this.#platform.later(WATCH_PING_MS, () => {
      if (this.state === 'closed') return
      if (this.lastHeardMs === heardBeforeMs) this.probe()
      else this.ask({ op: 'ping' }, () => {})
      this.#pingLater(this.lastHeardMs)
      this.#leaveIfSick()
    })
  }

  #leaveIfSick(): void {
    if (this.#events.shouldLeave?.(this)) for (const send of this.#watches.values()) send(LEAVES_SICK_NODE)
  }

  #post(message: Outgoing): void {
    this.#queue.push(message)
    this.#queuedBytes += sizeOf(message.fields)
    if (this.#flushIsDue) return
    this.#flushIsDue = true
    this.#platform.afterTurn(() => this.#flush())
  }

  /** Only its own answer ends a probe. Any other frame may have waited in a buffer since before the link was lost. */
  probe(): void {
    if (this.#probeTimer !== undefined) return
    const sentMs = this.#platform.monotonicMs()
    this.#probedMs = sentMs
    this.ask({ op: 'ping' }, () => sentMs === this.#probedMs && this.#clearSuspicion())
    this.#awaitProbeReply(PROBE_CHECKS)
  }

  /** True if the keep-alive is overdue: the process was frozen, and the connection may be gone. */
  isStale(nowMs: number): boolean {
    return nowMs - this.lastHeardMs >= KEEP_ALIVE_MS
  }

  #keepAliveLater(): void {
    const dueMs = this.lastHeardMs + KEEP_ALIVE_MS - this.#platform.monotonicMs()
    const check = (): void => {
      if (this.state === 'open' && this.isStale(this.#platform.monotonicMs())) this.probe()
      this.#keepAliveLater()
    }
    this.#keepAlive?.cancel()
    this.#keepAlive = this.#platform.later(dueMs > 0 ? dueMs : KEEP_ALIVE_MS, check, true)
  }

  /** Call when another connection has replaced this one. Its writes in flight are still answered, or time out. */
  retire(): void {
    this.#isRetired = true
    if (!this.wasOpen || this.#pending.size === 0) this.abandon('another connection has replaced it')
  }

  /** A check counts half if this process ran it late, because the node's answer may be waiting unread. */
  #awaitProbeReply(checks: number): void {
    const checkMs = Math.min(MAX_SILENT_MS, this.#timeoutMs * SILENT_SHARE) / PROBE_CHECKS
    const dueMs = this.#platform.monotonicMs() + checkMs
    const check = (): void => {
      const isLate = this.#platform.monotonicMs() - dueMs > checkMs / 4
      const left = checks - (isLate ? 0.5 : 1)
      if (!this.#missedProbe) {
        this.#missedProbe = true
        this.#events.stalled()
      }
      if (left > 0) this.#awaitProbeReply(left)
      else this.abandon('it has stopped answering')
    }
    this.#probeTimer = this.#platform.later(checkMs, check, true)
  }

  #clearSuspicion(): void {
    this.#probeTimer?.cancel()
    this.#probeTimer = undefined
    this.#missedProbe = false
  }

  abandon(reason: string): void {
    if (this.state === 'closed') return
    this.#reason = reason
    this.#socket.terminate()
    this.#closed(1006, reason)
  }

  /** Takes no more requests. The server closes the socket after answering those in flight. */
  close(): void {
    if (this.state === 'closed') return
    this.state = 'closing'
    this.#socket.close()
  }

  #flush(): void {
    this.#flushIsDue = false
    const queue = this.#queue
    this.#queue = []
    this.#queuedBytes = 0
    if (this.state !== 'open' && this.state !== 'greeted') return
    // Requests that stay unsent have certainly not begun.
    if (this.#socket.isClosing) return
    let bytes = 0
    for (const request of queue) {
      if ('done' in request && !this.#pending.has(request.id)) continue
      const size = sizeOf(request.fields)
      if (bytes > 0 && bytes + size > this.hello!.maxFrameBytes - this.hello!.maxValueBytes) {
        this.#socket.send(this.#writer.take())
        bytes = 0
      }
      bytes += size
      request.isSent = true
      const message: Record<string, unknown> = { id: request.id, ...request.fields }
      // A node of 0.11.0 would refuse these fields.
      if ('waited' in message && !this.hello!.features?.includes('update-turns')) delete message.waited
      if (message.keepExpiry && !this.hello!.features?.includes('keep-expiry')) delete message.keepExpiry
      this.#writer.write(message)
    }
    if (bytes > 0) this.#socket.send(this.#writer.take())
  }

  /** Input gives a probe more time, since its answer may be behind it. What is read after a freeze proves nothing. */
  #heard(isPart: boolean): void {
    const [nowMs, wasSuspected] = [this.#platform.monotonicMs(), this.isSuspected]
    const wasFrozen = this.isStale(nowMs) && nowMs - this.#probedMs >= KEEP_ALIVE_MS
    if (this.#isInFrame) this.standing.downloaded(this.lastHeardMs, nowMs)
    this.#isInFrame = isPart
    this.lastHeardMs = nowMs
    this.#clearSuspicion()
    if (wasFrozen && this.state === 'open') this.probe()
    else if (wasSuspected) this.#awaitProbeReply(PROBE_CHECKS)
  }

  /** Call when part of a long frame arrives. */
  #receiving(): void {
    if (this.state === 'closed') return
    this.#heard(true)
    this.lastPartMs = this.lastHeardMs
    this.#onlyRequest()?.arriving?.()
  }

  /** The request that a long frame must be the answer to, if there is just one. */
  #onlyRequest(): Pending | undefined {
    if (this.#watches.size > 0) return undefined
    let only: Pending | undefined
    for (const request of this.#pending.values()) {
      if (request.fields.op === 'ping') continue
      if (only !== undefined) return undefined
      only = request
    }
    return only
  }

  #readFrame(frame: Uint8Array): void {
    const reader = new MsgpackReader(frame)
    while (!reader.done) this.#handleMessage(reader.read() as Reply)
  }

  #takePart({ bytes, more }: Reply): void {
    this.#parts.push(bytes as Uint8Array)
    if (more) this.#receiving()
    else this.#readFrame(concatBytes(this.#parts.splice(0)))
  }

  #received(message: Uint8Array): void {
    if (this.state === 'closed') return
    this.#heard(false)
    this.standing.received(message.length)
    try {
      this.#readFrame(message)
    } catch (error) {
      this.abandon(`it does not speak ${PROTOCOL}: ${(error as Error).message}`)
    }
    if (this.#isRetired) this.retire()
    this.#events.capacityChanged()
  }

  #handleMessage(message: Reply): void {
    const request = this.#pending.get(message.id as number)
    const done = request?.done ?? this.#watches.get(message.id as number)
    if (request !== undefined) {
      this.#pending.delete(request.id)
      this.#waits.delete(request.id)
      const ms = this.lastHeardMs - request.sinceMs
      this.#quickestMs = Math.min(this.#quickestMs, ms)
      this.#events.answered?.(this, request.fields, message, ms)
      // The answer to a probe is about to end the doubt that a failed call has raised.
      if (message.sick && request.fields.op === 'ping' && this.#watches.size > 0) this.#leaveIfSick()
    }
    if (done !== undefined) {
      if (message.code === 'UNAUTHENTICATED' && this.state === 'open' && this.#events.token !== undefined)
        void this.authenticate(this.#events.token())
      done(message)
    } else if (message.op === 'hello' && this.state === 'opening') this.#greeted(message as unknown as Hello)
    else if (message.op === 'closing') this.#reason = message.reason as string
    else if (message.op === 'part') this.#takePart(message)
    else if (typeof message.op === 'string')
      this.#events.notified(this, message as Reply & { readonly op: string })
  }

  #greeted(hello: Hello): void {
    this.hello = hello
    this.state = 'greeted'
    const objection = this.#events.checkHello(this, hello)
    if (objection !== undefined) {
      this.abandon(objection)
      return
    }
    if (this.#events.token === undefined) this.#opened()
    else void this.authenticate(this.#events.token())
  }

  /**
   * Sends the token, and takes no requests until the node has it. A bad token shows in the answers to later requests. The
   * state must be `greeted` or `open`.
   */
  async authenticate(coming: string | Promise<string>): Promise<void> {
    const turn = ++this.#authentications
    const isLatest = (): boolean => turn === this.#authentications && this.state === 'greeted'
    this.state = 'greeted'
    this.#opening.cancel()
    this.#opening = this.#startOpenTimer()
    try {
      const token = await coming
      if (!isLatest()) return
      this.ask({ op: 'auth', token }, (reply) => {
        // A node that demands tokens tells its name and zone only now.
        const { name, zone } = reply as Partial<Hello>
        if (name !== undefined) this.hello = { ...this.hello!, name, ...(zone !== undefined && { zone }) }
        if (isLatest()) this.#opened()
      })
    } catch (error) {
      if (isLatest()) this.abandon(noTokenText(error))
    }
  }

  #startOpenTimer(): Timer {
    const openMs = Math.min(this.#timeoutMs, LONGEST_OPENING_MS)
    return answerTimer(this.#platform, openMs, () => {
      // The resolver has a timeout of its own, and `lookedUp` starts this one again.
      if (!this.isLookingUp) this.abandon(`it did not answer within ${openMs} ms`)
    })
  }

  #opened(): void {
    if (this.state !== 'greeted') return
    this.#opening.cancel()
    this.state = 'open'
    if (this.wasOpen) this.#events.capacityChanged()
    else this.#events.opened(this)
    this.wasOpen = true
    this.#keepAliveLater()
  }

  #closed(code: number, said: string): void {
    if (this.state === 'closed') return
    this.state = 'closed'
    this.#opening.cancel()
    this.#keepAlive?.cancel()
    this.#clearSuspicion()
    const reason = this.#reason || said || `the connection was closed (${code})`
    const waiting = [...this.#pending.values()]
    this.#pending.clear()
    this.#queue = []
    // A stopping node answers every request that it has begun.
    const isNodeStopping = code === GOING_AWAY && said === NODE_STOPS
    if (this.wasOpen && !isNodeStopping && !this.#isRetired)
      this.standing.fellSilent(this.#platform.monotonicMs())
    this.#events.closed(this, reason)
    for (const { done, isSent } of waiting)
      done({ status: 'lost', reason, mayHaveBegun: isSent && !isNodeStopping })
    for (const send of this.#watches.values()) send({ status: 'lost', reason, mayHaveBegun: true })
  }
}

function sizeOf({ op, value, checks = NONE, writes = NONE, reads = NONE }: Fields): number {
  const bytes = ((value as Uint8Array | undefined)?.length ?? 0) + REQUEST_OVERHEAD_BYTES
  if (op !== 'transaction') return bytes
  return ([checks, writes, reads].flat() as Fields[]).reduce((sum, part) => sum + sizeOf(part), bytes)
}
