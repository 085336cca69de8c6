/**
 * What this turn wants to say, gathered for each peer and channel: one frame leaves for each at the end of the turn, whatever the
 * number of messages in it.
 *
 * While a peer's connection is crowded, messages with values wait here in its line, and words (questions, and answers without a value) pass them by: so a full connection
 * slows down those who fill it, and nobody takes its peer for dead. Nothing is left out without a word: who waits for an answer hears that his message was not taken, who
 * asked is answered without the value, and a connection that does not even take words is ended, which both sides notice.
 */

import { Fifo } from '../../fifo.js'
import { limits } from '../../limits.js'
import type { Channel, Network, SendResult } from '../../ports/network.js'
import { remoteFailure } from '../../protocol/coordinator/forward.js'
import { ByteWriter } from '../../wire/bytes.js'
import { encodeMessage, type Message, ReplicaStatus } from '../../wire/messages.js'
import { PING } from '../membership/peers.js'
import type { Failure } from '../requests.js'
import { OVERLOADED } from './coordinator.js'

/** Written, sent and written anew: bundles are kept, for each peer and channel, as long as the peer is a member. */
interface Bundle {
  readonly peer: string
  readonly channel: Channel
  readonly writer: ByteWriter
  /** Conversations that must hear it if the frame is not taken. */
  conversations: number[]
  /** It holds a flush, and so overtakes nothing. */
  inOrder: boolean
  /** It is among those that leave at the end of the turn. */
  waiting: boolean
}

export interface OutboxDeps {
  readonly network: Network
  /** Called, never within `post`, for each conversation whose message was not taken. */
  unsent(conversation: number, peer: string): void
  /** The conversation goes on: what it has to say is still wanted. */
  isOpen(conversation: number): boolean
  /** Something is to be flushed at the end of this turn. */
  wake(): void
}

/** A bundle that has grown to this many bytes leaves at once, so that one frame stays well below the largest allowed. */
const BUNDLE_BYTES = 256 * 1024

/** What a bundle keeps of its memory when it was larger. */
const KEPT_BYTES = 64 * 1024

/** Room for what else stands in the bundle, and for heads. */
const LARGEST_BYTES = limits.peerDataFrameBytes - BUNDLE_BYTES - 4096

/** A message with no more bytes of values than this is a word. Of requests in flight there are so few that the window has room for one of each. */
const BYPASS_BYTES = 256

export class Outbox {
  /** Messages with values that had to wait for room on a connection. */
  messagesHeld = 0
  /** Frames that a peer's control connection had no room for. What they said is said again: gossip every second, probes sooner. */
  controlFramesLeftOut = 0
  /** Answers that went without what they were to show. */
  answersWithoutValue = 0
  /** Repairs that were not sent: the peer has more to take already than it can. */
  repairsLeftOut = 0
  readonly #deps: OutboxDeps
  /** Not taken, to be told at the end of the turn. */
  readonly #refused: { readonly conversation: number; readonly peer: string }[] = []
  readonly #bundles: Readonly<Record<Channel, Map<string, Bundle>>> = { data: new Map(), control: new Map() }
  /** Those with something in them. */
  #waiting: Bundle[] = []
  /** One for each peer whose data connection is crowded. */
  readonly #queues = new Map<string, SendQueue>()
  /** From which messages are being taken just now. */
  #advancing: SendQueue | undefined

  constructor(deps: OutboxDeps) {
    this.#deps = deps
  }

  get isEmpty(): boolean {
    return this.#waiting.length === 0 && this.#refused.length === 0
  }

  /** Messages that wait for room on a connection. */
  get messagesWaiting(): number {
    let sum = 0
    for (const queue of this.#queues.values()) sum += queue.length
    return sum
  }

  /** A value for this peer would have to wait. */
  isCongested(peer: string): boolean {
    return this.#queues.has(peer)
  }

  post(peer: string, channel: Channel, message: Message, conversation = 0): void {
    const bytes = valueBytesOf(message)
    if (bytes > LARGEST_BYTES) this.#refuse(peer, message, conversation, 'unavailable')
    else if (
      this.#queues.size === 0 ||
      channel === 'control' ||
      !this.#enqueue(peer, message, conversation, bytes)
    )
      this.#bundle(peer, channel, message, conversation)
  }

  /** `make` is called when there is room, one for each peer at a time: an answer that is not made yet costs no memory. */
  answerLater(peer: string, make: LazyAnswer): void {
    const queue = this.#queues.get(peer)
    if (queue === undefined) make(() => {})
    else queue.pushAnswer(make)
  }

  /** There is room on this peer's connection. */
  drained(peer: string): void {
    const queue = this.#queues.get(peer)
    if (queue !== undefined) this.#advance(peer, queue)
  }

  /** Nothing is to be expected of this peer for now: what has not left is told to be unsent. With `isGone` nobody waits for an answer there either. */
  away(peer: string, isGone: boolean): void {
    const queue = this.#queues.get(peer)
    if (queue === undefined) return
    if (isGone) this.#queues.delete(peer)
    for (const { conversation } of queue.remove((queued) => isGone || queued.conversation !== 0))
      if (conversation !== 0) this.#deps.unsent(conversation, peer)
  }

  /** Call often: lets go of what nobody waits for any more. */
  tick(): void {
    for (const [peer, queue] of this.#queues) {
      queue.remove(({ conversation }) => conversation !== 0 && !this.#deps.isOpen(conversation))
      this.#advance(peer, queue)
    }
  }

  /** Lets go of the memory kept for peers that are none any more. */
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

  /** Whether the message stays in the peer's line, or was answered otherwise. */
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
        this.#bundle(peer, 'data', next.message, next.conversation)
    }
    this.#advancing = undefined
    this.#deps.wake()
  }

  #made(peer: string, queue: SendQueue): void {
    queue.made()
    if (this.#advancing !== queue && this.#queues.get(peer) === queue) this.#advance(peer, queue)
  }

  #bundle(peer: string, channel: Channel, message: Message, conversation: number): void {
    const bundle = this.#bundles[channel].get(peer) ?? this.#newBundle(peer, channel)
    if (!bundle.waiting) {
      bundle.waiting = true
      this.#waiting.push(bundle)
    }
    encodeMessage(bundle.writer, message)
    if (isFlush(message)) bundle.inOrder = true
    if (conversation !== 0) bundle.conversations.push(conversation)
    if (bundle.writer.length >= BUNDLE_BYTES) this.#send(bundle)
  }

  #newBundle(peer: string, channel: Channel): Bundle {
    const writer = new ByteWriter(4096)
    const bundle = { peer, channel, writer, conversations: [], inOrder: false, waiting: false }
    this.#bundles[channel].set(peer, bundle)
    return bundle
  }

  #send(bundle: Bundle): void {
    const { peer, channel, writer, conversations, inOrder } = bundle
    const { network } = this.#deps
    const result = network.send(peer, channel, [writer.written()], inOrder)
    writer.clear(KEPT_BYTES)
    bundle.waiting = false
    bundle.inOrder = false
    if (conversations.length > 0) bundle.conversations = []
    if (result !== 'sent') this.#sendFailed(bundle, result, conversations)
    else if (channel === 'data' && !this.#queues.has(peer) && network.isCongested(peer))
      this.#queues.set(peer, new SendQueue())
  }

  /** An answer that is lost must not be waited for. */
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

/** It says something about all that was sent before it: so does the answer to the ping of a node that stood still. */
function isFlush(message: Message): boolean {
  return message.type === 'gcFlush' || (message.type === 'pong' && message.id === PING.roundTrip)
}

/**
 * What waits in this node for one peer whose connection is crowded. Values are held once, by those whose business they are, and not as a copy for each peer; only
 * what leaves is encoded. An answer that would be large is not even made before its turn has come.
 *
 *     small    ▪▪▪▪▪▪       some 256 KiB of these, then
 *     large    ███ ███      one of these, and then
 *     answers  ?  ?  ?      one of these is made, if none is being made already
 *     flush    ·            when all that stood before it has left
 *
 * So a line of text does not wait for somebody's films, nor the films for ever.
 */

export interface QueuedMessage {
  readonly message: Message
  /** Of the values in it. */
  readonly bytes: number
  /** Who waits for an answer; 0: this is one. */
  readonly conversation: number
}

/** Posts what there is to say, and calls `done`, once. */
export type LazyAnswer = (done: () => void) => void

interface Numbered {
  readonly queued: QueuedMessage
  readonly number: number
}

/** Up to this size a value counts as small. */
const SMALL_BYTES = 64 * 1024
/** Bytes of small ones between two large ones. */
const TURN_BYTES = 256 * 1024

export class SendQueue {
  readonly #small = new Fifo<Numbered>()
  readonly #large = new Fifo<Numbered>()
  readonly #flushes = new Fifo<Numbered>()
  readonly #answers = new Fifo<LazyAnswer>()
  #number = 0
  /** Bytes of small ones since the last large one, or answer. */
  #smallBytes = 0
  #isAnswersTurn = false
  #isMaking = false
  #answerBytes = 0

  get length(): number {
    return this.#small.length + this.#large.length + this.#flushes.length + this.#answers.length
  }

  /** Bytes of answers that are made already. What else waits is held by its conversation in any case. */
  get answerBytes(): number {
    return this.#answerBytes
  }

  push(queued: QueuedMessage): void {
    const places = queued.bytes > SMALL_BYTES ? this.#large : this.#small
    places.push({ queued, number: this.#number++ })
    if (queued.conversation === 0) this.#answerBytes += queued.bytes
  }

  /** It says something about all that was sent before it. */
  pushFlush(queued: QueuedMessage): void {
    this.#flushes.push({ queued, number: this.#number++ })
  }

  pushAnswer(make: LazyAnswer): void {
    this.#answers.push(make)
  }

  /** What leaves next; undefined where nothing can now. An answer is being made from then on until `made`. */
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

  /** Takes out messages of which this is true. */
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

/** Of the first one; Infinity where there is none. */
function numberOf(places: Fifo<Numbered>): number {
  return places.peek()?.number ?? Number.POSITIVE_INFINITY
}

/** What of a message is values of clients, which may be large, and what an answer says that leaves them out. */

const NOTHING = new Uint8Array(0)

/** Only siblings that many replicas took in separately can grow an object so far. */
const BEYOND_ANY_FRAME: Failure = {
  status: 'error',
  code: 'NOT_READY',
  message:
    'The siblings of this key are together too large to be passed on; ask one of its owners, and merge them.',
}

/** Bytes of values and of lists of keys; 0: a word. Asked of every message. */
export function valueBytesOf(message: Message): number {
  switch (message.type) {
    case 'replicaWrite':
    case 'replicaRow':
    case 'hintedWrite':
      return message.object.length
    case 'forwardReadDone':
    case 'forwardWriteDone':
      return message.outcome.status === 'ok' ? message.outcome.object.length : 0
    case 'forwardWrite':
      return message.value.length
    case 'rangeRows':
      return message.rows.reduce((sum, { rowKey, object }) => sum + rowKey.length + object.length, 0)
    case 'keyPage':
      return message.keys.reduce((sum, { key }) => sum + key.length, 0)
    case 'segmentKeysFound':
      return message.keys.reduce((sum, { rowKey }) => sum + rowKey.length, 0)
    case 'segmentRowsFound':
      return message.rows.reduce((sum, { object }) => sum + object.length, 0)
    default:
      return 0
  }
}

/**
 * The same answer without what it was to show, so that whoever asked knows now. `unavailable`: it will never fit; `overloaded`: it may later. Undefined where nobody waits
 * for an answer.
 */
export function withoutValues(message: Message, why: 'overloaded' | 'unavailable'): Message | undefined {
  const status = ReplicaStatus[why]
  const incomplete = true
  switch (message.type) {
    case 'replicaRow':
      return { ...message, status, object: NOTHING }
    case 'forwardReadDone':
      return {
        ...message,
        outcome: remoteFailure(why === 'overloaded' ? OVERLOADED : BEYOND_ANY_FRAME, false),
      }
    case 'forwardWriteDone':
      return message.outcome.status === 'ok'
        ? { ...message, outcome: { ...message.outcome, known: false, object: NOTHING } }
        : message
    case 'rangeRows':
      return { ...message, status, incomplete, next: NOTHING, rows: [] }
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
