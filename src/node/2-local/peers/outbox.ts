/**
 * Batches outgoing messages: one frame for each peer and channel at the end of the turn.
 *
 * While a connection is congested, messages with values wait in the peer's send queue and small messages bypass it.
 * That gives backpressure without making the peer look dead. Waiting parties always learn of a dropped message: a
 * conversation gets `unsent`, and a peer gets its answer without the value. A connection that does not even take small
 * messages is closed, which both sides notice.
 */

import { Fifo } from '../../../common/fifo.js'
import { limits } from '../../../common/limits.js'
import { ByteWriter } from '../../../formats/bytes.js'
import type { Channel, Network, SendResult } from '../../../ports/network.js'
import type { Scheduler } from '../../../ports/scheduler.js'
import { remoteFailure } from '../../../protocol/coordinator/forward.js'
import { atomicValueBytes } from '../../../wire/atomic.js'
import { encodeMessage, type Message, ReplicaStatus } from '../../../wire/messages.js'
import { OVERLOADED } from '../../1-base/api/refusals.js'
import type { Failure } from '../../1-base/api/requests.js'
import { partsOf } from './large-messages.js'
import { PING } from './peers.js'

/** The frame being built for one peer and channel. It is reused as long as the peer is a member. */
interface Bundle {
  readonly peer: string
  readonly channel: Channel
  readonly writer: ByteWriter
  /** The conversations to notify if the frame cannot be sent. */
  conversations: number[]
  /** The frame holds a flush or a part of a message, so it must not overtake others. */
  inOrder: boolean
  /** The frame will be sent at the end of the turn. */
  waiting: boolean
  /** A frame has left since the last `release`. */
  wasSent: boolean
  /** Set while the frame holds only messages that can wait; see `postSoon`. */
  cancelTimer: (() => void) | undefined
}

export interface OutboxDeps {
  readonly network: Network
  readonly scheduler: Scheduler
  /** Called for each conversation whose message could not be sent, but never from within `post`. */
  unsent(conversation: number, peer: string): void
  /** True if the conversation still runs, so its messages are still worth sending. */
  isOpen(conversation: number): boolean
  /** Schedules a flush at the end of this turn. */
  wake(): void
}

/** A bundle's buffer shrinks to this size after sending. */
const KEPT_BYTES = 64 * 1024
/** The same for the one buffer of large messages. */
const KEPT_LARGE_BYTES = 4 * 1024 * 1024

/** Leaves space for headers and the rest of the bundle. */
const LARGEST_BYTES = limits.peerDataFrameBytes - limits.bundleBytes - 4096

/**
 * Messages with at most this many value bytes bypass the queue. The window has space for one for each request in
 * flight.
 */
const BYPASS_BYTES = 256

export class Outbox {
  /** Messages that had to queue for a congested connection. */
  messagesHeld = 0
  /** Frames dropped because the control connection was full. Gossip is repeated every second, probes sooner. */
  controlFramesLeftOut = 0
  answersWithoutValue = 0
  /** Read repairs dropped because the connection was congested. */
  repairsLeftOut = 0
  readonly #deps: OutboxDeps
  /** Unsent messages, reported at the end of the turn. */
  readonly #refused: { readonly conversation: number; readonly peer: string }[] = []
  readonly #bundles: Readonly<Record<Channel, Map<string, Bundle>>> = { data: new Map(), control: new Map() }
  /** A large message is encoded here and leaves at once, so that no bundle must grow for it. */
  readonly #large = new ByteWriter(0)
  /** Bundles to send at the end of the turn. */
  #waiting: Bundle[] = []
  /** Bundles that may have held messages. */
  readonly #held = new Set<Bundle>()
  /** A queue exists only while the peer's data connection is congested. */
  readonly #queues = new Map<string, SendQueue>()
  /** The queue that `#advance` is draining. */
  #advancing: SendQueue | undefined

  constructor(deps: OutboxDeps) {
    this.#deps = deps
  }

  get isEmpty(): boolean {
    return this.#waiting.length === 0 && this.#refused.length === 0
  }

  get messagesWaiting(): number {
    let sum = 0
    for (const queue of this.#queues.values()) sum += queue.length
    return sum
  }

  /** True if a value for this peer would have to queue. */
  isCongested(peer: string): boolean {
    return this.#queues.has(peer)
  }

  /** True if a data frame leaves for this peer at the end of the turn. */
  hasFrameFor(peer: string): boolean {
    return this.#bundles.data.get(peer)?.waiting === true
  }

  post(peer: string, channel: Channel, message: Message, conversation = 0): void {
    const bytes = valueBytesOf(message)
    if (bytes > LARGEST_BYTES) this.#postInParts(peer, message, conversation, bytes)
    else if (
      this.#queues.size === 0 ||
      channel === 'control' ||
      !this.#enqueue(peer, message, conversation, bytes)
    )
      this.#bundle(peer, channel, message, conversation, bytes)
  }

  /** The parts are a copy, so they count as answers, and are all sent even if the conversation ends. */
  #postInParts(peer: string, message: Message, conversation: number, bytes: number): void {
    if (bytes > limits.peerMessageBytes) return this.#refuse(peer, message, conversation, 'unavailable')
    const queue = this.#queues.get(peer) ?? new SendQueue()
    if (queue.answerBytes > limits.answerBytesWaiting / 2)
      return this.#refuse(peer, message, conversation, 'overloaded')
    this.#queues.set(peer, queue)
    for (const part of partsOf(message, bytes))
      queue.push({ message: part, bytes: part.bytes.length, conversation: 0 })
    if (this.#advancing !== queue) this.#advance(peer, queue)
  }

  /** Adds a message to the next frame for the peer, but causes no frame before `release`. */
  hold(peer: string, message: Message): void {
    if (this.#queues.size > 0 && this.#enqueue(peer, message, 0, valueBytesOf(message))) return
    const bundle = this.#bundles.data.get(peer) ?? this.#newBundle(peer, 'data')
    this.#held.add(bundle)
    this.#append(bundle, message, 0)
  }

  /** Adds a message without a value to the next frame for the peer, and causes one after `limits.gatherMs` at most. */
  postSoon(peer: string, message: Message): void {
    const bundle = this.#bundles.data.get(peer) ?? this.#newBundle(peer, 'data')
    if (!bundle.waiting)
      bundle.cancelTimer ??= this.#deps.scheduler.after(limits.gatherMs, () => this.hurry(peer))
    this.#append(bundle, message, 0)
  }

  /** Sends the messages that `postSoon` holds for the peer at the end of this turn. */
  hurry(peer: string): void {
    const bundle = this.#bundles.data.get(peer)
    if (bundle?.cancelTimer === undefined) return
    this.#schedule(bundle)
    this.#deps.wake()
  }

  /**
   * Sends the held messages that no frame has taken along, at the end of this turn. If `isPatient`, those stay whose
   * peer has had another frame since the last call, as the next will come soon. True if any stay.
   */
  release(isPatient: boolean): boolean {
    for (const bundle of this.#held) {
      const stays = isPatient && bundle.wasSent && bundle.writer.length > 0
      bundle.wasSent = false
      if (stays) continue
      this.#held.delete(bundle)
      if (bundle.writer.length > 0) this.#schedule(bundle)
    }
    if (!this.isEmpty) this.#deps.wake()
    return this.#held.size > 0
  }

  /** Calls `make` once the connection has capacity, one at a time for each peer. Until then the answer costs no memory. */
  answerLater(peer: string, make: LazyAnswer): void {
    const queue = this.#queues.get(peer)
    if (queue === undefined) make(() => {})
    else queue.pushAnswer(make)
  }

  /** The peer's connection takes data again. */
  drained(peer: string): void {
    const queue = this.#queues.get(peer)
    if (queue !== undefined) this.#advance(peer, queue)
  }

  /** Reports the queued requests for an unavailable peer as unsent. If it `isGone`, queued answers are dropped too. */
  away(peer: string, isGone: boolean): void {
    const queue = this.#queues.get(peer)
    if (queue === undefined) return
    if (isGone) this.#queues.delete(peer)
    for (const { conversation } of queue.remove((queued) => isGone || queued.conversation !== 0))
      if (conversation !== 0) this.#deps.unsent(conversation, peer)
  }

  /** Drops the messages of closed conversations, and sends held ones that no frame will take along. Call it often. */
  tick(): void {
    this.release(true)
    for (const [peer, queue] of this.#queues) {
      queue.remove(({ conversation }) => conversation !== 0 && !this.#deps.isOpen(conversation))
      this.#advance(peer, queue)
    }
  }

  /** Frees the buffers of former peers. */
  keepOnly(peers: ReadonlySet<string>): void {
    for (const bundles of Object.values(this.#bundles)) {
      for (const [peer, { waiting }] of bundles) if (!waiting && !peers.has(peer)) bundles.delete(peer)
    }
  }

  flush(): void {
    this.#reportUnsent()
    const waiting = this.#waiting
    this.#waiting = []
    for (const bundle of waiting) if (bundle.waiting) this.#send(bundle)
    this.#reportUnsent()
  }

  /** Returns true if the message was queued or refused, false if it can be sent now. */
  #enqueue(peer: string, message: Message, conversation: number, bytes: number): boolean {
    const queue = this.#queues.get(peer)
    if (queue === undefined) return false
    const queued = { message, bytes, conversation }
    if (isFlush(message)) queue.pushFlush(queued)
    else if (bytes <= BYPASS_BYTES) return false
    else if (
      conversation === 0 &&
      (message.type === 'replicaWrite' || queue.answerBytes + bytes > limits.answerBytesWaiting)
    )
      this.#refuse(peer, message, conversation, 'overloaded')
    else {
      this.messagesHeld++
      queue.push(queued)
    }
    return true
  }

  #refuse(peer: string, message: Message, conversation: number, why: 'overloaded' | 'unavailable'): void {
    const answer = conversation === 0 ? withoutValues(message, why) : undefined
    if (conversation !== 0) this.#refused.push({ conversation, peer })
    else if (answer === undefined) this.repairsLeftOut++
    else {
      this.answersWithoutValue++
      this.#bundle(peer, 'data', answer, 0)
    }
  }

  #advance(peer: string, queue: SendQueue): void {
    this.#advancing = queue
    while (!this.#deps.network.isCongested(peer)) {
      const next = queue.take()
      if (next === undefined) {
        if (queue.length === 0) this.#queues.delete(peer)
        break
      }
      if (typeof next === 'function') next(() => this.#made(peer, queue))
      else if (next.conversation === 0 || this.#deps.isOpen(next.conversation))
        this.#bundle(peer, 'data', next.message, next.conversation, next.bytes)
    }
    this.#advancing = undefined
    this.#deps.wake()
  }

  #made(peer: string, queue: SendQueue): void {
    queue.made()
    if (this.#advancing !== queue && this.#queues.get(peer) === queue) this.#advance(peer, queue)
  }

  #bundle(peer: string, channel: Channel, message: Message, conversation: number, bytes = 0): void {
    const bundle = this.#bundles[channel].get(peer) ?? this.#newBundle(peer, channel)
    this.#schedule(bundle)
    this.#append(bundle, message, conversation, bytes > KEPT_BYTES)
  }

  #schedule(bundle: Bundle): void {
    if (bundle.waiting) return
    bundle.waiting = true
    this.#waiting.push(bundle)
  }

  #append(bundle: Bundle, message: Message, conversation: number, isLarge = false): void {
    const large = isLarge ? this.#encodedLarge(message) : undefined
    if (large === undefined) encodeMessage(bundle.writer, message)
    if (isFlush(message) || message.type === 'messagePart') bundle.inOrder = true
    if (conversation !== 0) bundle.conversations.push(conversation)
    if (isLarge || bundle.writer.length >= limits.bundleBytes) this.#send(bundle, large)
  }

  /** Valid until the next call. */
  #encodedLarge(message: Message): Uint8Array {
    const writer = this.#large
    try {
      encodeMessage(writer, message)
      return writer.written()
    } finally {
      writer.clear(KEPT_LARGE_BYTES)
    }
  }

  #newBundle(peer: string, channel: Channel): Bundle {
    const writer = new ByteWriter(4096)
    const bundle = {
      peer,
      channel,
      writer,
      conversations: [],
      inOrder: false,
      waiting: false,
      wasSent: false,
      cancelTimer: undefined,
    }
    this.#bundles[channel].set(peer, bundle)
    return bundle
  }

  #send(bundle: Bundle, large?: Uint8Array): void {
    const { peer, channel, writer, conversations, inOrder } = bundle
    const { network } = this.#deps
    const parts = large === undefined ? [writer.written()] : [writer.written(), large]
    const result = network.send(peer, channel, parts, inOrder)
    writer.clear(KEPT_BYTES)
    bundle.waiting = false
    bundle.inOrder = false
    bundle.wasSent = true
    bundle.cancelTimer?.()
    bundle.cancelTimer = undefined
    if (conversations.length > 0) bundle.conversations = []
    if (result !== 'sent') this.#sendFailed(bundle, result, conversations)
    else if (channel === 'data' && !this.#queues.has(peer) && network.isCongested(peer))
      this.#queues.set(peer, new SendQueue())
  }

  /** Closes a full data connection, so that the peer does not wait for a lost answer. */
  #sendFailed({ peer, channel }: Bundle, result: SendResult, conversations: readonly number[]): void {
    for (const conversation of conversations) this.#refused.push({ conversation, peer })
    if (result === 'full' && channel === 'control') this.controlFramesLeftOut++
    else if (result === 'full') this.#deps.network.drop(peer, 'it takes nothing, and the window is full')
  }

  #reportUnsent(): void {
    while (this.#refused.length > 0)
      for (const { conversation, peer } of this.#refused.splice(0)) this.#deps.unsent(conversation, peer)
  }
}

/** True for messages that confirm all earlier ones. This includes the pong for a node that was paused, and the position of a subscription. */
function isFlush({ type, id }: Message): boolean {
  return type === 'gcFlush' || type === 'watchChanges' || (type === 'pong' && id === PING.roundTrip)
}

interface QueuedMessage {
  readonly message: Message
  /** Size of the message's values. */
  readonly bytes: number
  /** The conversation that awaits the answer; 0 if this is an answer. */
  readonly conversation: number
}

/** Builds and posts an answer, then calls `done` once. */
export type LazyAnswer = (done: () => void) => void

interface Numbered {
  readonly queued: QueuedMessage
  readonly number: number
}

/** Bytes of small messages sent between two large ones. */
const TURN_BYTES = 256 * 1024

/**
 * The messages that wait for one congested connection. They are encoded only when sent, so a value is not copied for
 * each peer. A large answer is not even built before its turn.
 *
 *     small    ▪▪▪▪▪▪       about 256 KiB of these, then
 *     large    ███ ███      one of these, or
 *     answers  ?  ?  ?      one of these is built, unless one is being built
 *     flush    ·            once everything before it is sent
 *
 * Small values therefore do not wait behind large ones, and large ones do not starve.
 */
export class SendQueue {
  readonly #small = new Fifo<Numbered>()
  readonly #large = new Fifo<Numbered>()
  readonly #flushes = new Fifo<Numbered>()
  readonly #answers = new Fifo<LazyAnswer>()
  #number = 0
  /** Bytes of small messages sent since the last large message or lazy answer. */
  #smallBytes = 0
  #isAnswersTurn = false
  #isMaking = false
  #answerBytes = 0

  get length(): number {
    return this.#small.length + this.#large.length + this.#flushes.length + this.#answers.length
  }

  /** Bytes of queued answers. Requests are not counted: their conversations hold the values anyway. */
  get answerBytes(): number {
    return this.#answerBytes
  }

  push(queued: QueuedMessage): void {
    const places =
      queued.bytes > limits.largeValueBytes || queued.message.type === 'messagePart'
        ? this.#large
        : this.#small
    places.push({ queued, number: this.#number++ })
    if (queued.conversation === 0) this.#answerBytes += queued.bytes
  }

  /** Queues a message that must follow all earlier ones. */
  pushFlush(queued: QueuedMessage): void {
    this.#flushes.push({ queued, number: this.#number++ })
  }

  pushAnswer(make: LazyAnswer): void {
    this.#answers.push(make)
  }

  /** The next item that can be sent, if any. After a lazy answer, no other is returned until `made` is called. */
  take(): QueuedMessage | LazyAnswer | undefined {
    const [small, large] = [this.#small, this.#large]
    if (numberOf(this.#flushes) < Math.min(numberOf(small), numberOf(large)))
      return this.#flushes.shift()?.queued
    const next = small.length > 0 && this.#smallBytes < TURN_BYTES ? undefined : this.#takeLarge()
    if (next !== undefined) {
      this.#smallBytes = 0
      return next
    }
    const queued = small.shift()?.queued
    if (queued === undefined) return undefined
    this.#smallBytes += queued.bytes
    return this.#dequeued(queued)
  }

  made(): void {
    this.#isMaking = false
  }

  remove(isOut: (queued: QueuedMessage) => boolean): readonly QueuedMessage[] {
    const places = [this.#small, this.#large, this.#flushes]
    const out = places.flatMap((placed) => placed.remove(({ queued }) => isOut(queued)))
    return out.map(({ queued }) => this.#dequeued(queued))
  }

  #takeLarge(): QueuedMessage | LazyAnswer | undefined {
    const mayMake = !this.#isMaking && this.#answers.length > 0
    if (mayMake && (this.#isAnswersTurn || this.#large.length === 0)) {
      this.#isAnswersTurn = false
      this.#isMaking = true
      return this.#answers.shift()
    }
    this.#isAnswersTurn = true
    const queued = this.#large.shift()?.queued
    return queued === undefined ? undefined : this.#dequeued(queued)
  }

  #dequeued(queued: QueuedMessage): QueuedMessage {
    if (queued.conversation === 0) this.#answerBytes -= queued.bytes
    return queued
  }
}

/** The sequence number at the head; Infinity if the queue is empty. */
function numberOf(places: Fifo<Numbered>): number {
  return places.peek()?.number ?? Number.POSITIVE_INFINITY
}

const NOTHING = new Uint8Array(0)

/** An object grows this large only if many replicas accepted siblings separately. */
const BEYOND_ANY_FRAME: Failure = {
  status: 'error',
  code: 'NOT_READY',
  message:
    'The siblings of this key are together too large to be passed on; ask one of its owners, and merge them.',
}

/**
 * For a write whose answer has a value, as after any lost answer. Success without the value would say that the key is
 * missing: to a touch, that its session has ended.
 */
const RESULT_NOT_SENT: Failure = {
  status: 'error',
  code: 'TIMEOUT',
  message: 'The answer of the owner was lost on a congested link. The write may or may not have happened.',
}

/** Proxied rows have a send window of their own, so they count only if they need several frames. */
function bytesIfInParts({ length }: Uint8Array): number {
  return length > LARGEST_BYTES ? length : 0
}

function isStored(status: ReplicaStatus): boolean {
  return status === ReplicaStatus.ok || status === ReplicaStatus.buffered
}

/** Size of the values and key lists in a message. Runs for every message. */
export function valueBytesOf(message: Message): number {
  switch (message.type) {
    case 'replicaWrite':
    case 'replicaRow':
    case 'hintedWrite':
      return message.object.length
    case 'replicaWritten':
      return isStored(message.status) ? message.state.length : 0
    case 'forwardReadDone':
    case 'forwardWriteDone':
      return message.outcome.status === 'ok' ? message.outcome.object.length : 0
    case 'proxyRequest':
      return message.request.kind === 'restore' ? bytesIfInParts(message.request.rows) : 0
    case 'proxyAnswer':
      return message.outcome.status === 'ok' ? bytesIfInParts(message.outcome.body) : 0
    case 'forwardWrite':
      return message.value.length
    case 'atomicAsk':
    case 'atomicVote':
    case 'forwardAtomic':
    case 'forwardAtomicDone':
      return atomicValueBytes(message)
    case 'rangeRows':
    case 'watchRows':
      return message.rows.reduce((sum, { rowKey, object }) => sum + rowKey.length + object.length, 0)
    case 'keyPage':
      return message.keys.reduce((sum, { key, object }) => sum + key.length + (object?.length ?? 0), 0)
    case 'segmentKeysFound':
      return message.keys.reduce((sum, { rowKey }) => sum + rowKey.length, 0)
    case 'segmentRowsFound':
      return message.rows.reduce((sum, { object }) => sum + object.length, 0)
    default:
      return 0
  }
}

/**
 * The same answer without its values, so that the peer need not wait. `unavailable`: they will never fit.
 * `overloaded`: they may fit later. Undefined if the peer is not waiting for this message.
 */
function withoutValues(message: Message, why: 'overloaded' | 'unavailable'): Message | undefined {
  const status = ReplicaStatus[why]
  const incomplete = true
  switch (message.type) {
    case 'replicaRow':
      return { ...message, status, object: NOTHING }
    case 'replicaWritten':
      return { ...message, status, state: NOTHING }
    case 'atomicVote':
      return { ...message, status, object: NOTHING }
    case 'forwardAtomicDone':
    case 'forwardReadDone':
      if ('result' in message.outcome && !['read', 'refused'].includes(message.outcome.result))
        return { ...message, outcome: remoteFailure(RESULT_NOT_SENT, true) }
      return {
        ...message,
        outcome: remoteFailure(why === 'overloaded' ? OVERLOADED : BEYOND_ANY_FRAME, false),
      }
    case 'forwardWriteDone':
      return { ...message, outcome: remoteFailure(RESULT_NOT_SENT, true) }
    case 'rangeRows':
      return { ...message, status, incomplete, next: NOTHING, rows: [] }
    case 'watchRows':
      return { ...message, status, incomplete, last: NOTHING, rows: [] }
    case 'keyPage':
      return { ...message, status, incomplete, keys: [], done: true }
    case 'segmentKeysFound':
      return { ...message, status, incomplete, next: NOTHING, keys: [] }
    case 'segmentRowsFound':
      return { ...message, status, incomplete, rows: [] }
    default:
      return undefined
  }
}
