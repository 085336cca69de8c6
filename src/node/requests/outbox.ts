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
import { OVERLOADED } from './coordination.js'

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

export interface OutboxParts {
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
const WORD_BYTES = 256

export class Outbox {
  /** Messages with values that had to wait for room on a connection. */
  messagesHeld = 0
  /** Frames that a peer's control connection had no room for. What they said is said again: gossip every second, probes sooner. */
  controlFramesLeftOut = 0
  /** Answers that went without what they were to show. */
  answersWithoutValue = 0
  /** Repairs that were not sent: the peer has more to take already than it can. */
  repairsLeftOut = 0
  readonly #parts: OutboxParts
  /** Not taken, to be told at the end of the turn. */
  readonly #refused: { readonly conversation: number; readonly peer: string }[] = []
  readonly #bundles: Readonly<Record<Channel, Map<string, Bundle>>> = { data: new Map(), control: new Map() }
  /** Those with something in them. */
  #waiting: Bundle[] = []
  /** One for each peer whose data connection is crowded. */
  readonly #lines = new Map<string, WaitingLine>()
  /** From which messages are being taken just now. */
  #advancing: WaitingLine | undefined

  constructor(parts: OutboxParts) {
    this.#parts = parts
  }

  get isEmpty(): boolean {
    return this.#waiting.length === 0 && this.#refused.length === 0
  }

  /** Messages that wait for room on a connection. */
  get messagesWaiting(): number {
    let sum = 0
    for (const line of this.#lines.values()) sum += line.length
    return sum
  }

  /** A value for this peer would have to wait. */
  isCongested(peer: string): boolean {
    return this.#lines.has(peer)
  }

  post(peer: string, channel: Channel, message: Message, conversation = 0): void {
    const bytes = valueBytesOf(message)
    if (bytes > LARGEST_BYTES) this.#refuse(peer, message, conversation, 'unavailable')
    else if (
      this.#lines.size === 0 ||
      channel === 'control' ||
      !this.#waits(peer, message, conversation, bytes)
    )
      this.#bundle(peer, channel, message, conversation)
  }

  /** `make` is called when there is room, one for each peer at a time: an answer that is not made yet costs no memory. */
  answerLater(peer: string, make: Make): void {
    const line = this.#lines.get(peer)
    if (line === undefined) make(() => {})
    else line.pushAnswer(make)
  }

  /** There is room on this peer's connection. */
  room(peer: string): void {
    const line = this.#lines.get(peer)
    if (line !== undefined) this.#advance(peer, line)
  }

  /** Nothing is to be expected of this peer for now: what has not left is told to be unsent. With `isGone` nobody waits for an answer there either. */
  away(peer: string, isGone: boolean): void {
    const line = this.#lines.get(peer)
    if (line === undefined) return
    if (isGone) this.#lines.delete(peer)
    for (const { conversation } of line.remove((parcel) => isGone || parcel.conversation !== 0))
      if (conversation !== 0) this.#parts.unsent(conversation, peer)
  }

  /** Call often: lets go of what nobody waits for any more. */
  tick(): void {
    for (const [peer, line] of this.#lines) {
      line.remove(({ conversation }) => conversation !== 0 && !this.#parts.isOpen(conversation))
      this.#advance(peer, line)
    }
  }

  /** Lets go of the memory kept for peers that are none any more. */
  keepOnly(peers: ReadonlySet<string>): void {
    for (const bundles of Object.values(this.#bundles)) {
      for (const [peer, { waiting }] of bundles) if (!waiting && !peers.has(peer)) bundles.delete(peer)
    }
  }

  flush(): void {
    this.#tellRefused()
    const waiting = this.#waiting
    this.#waiting = []
    for (const bundle of waiting) if (bundle.waiting) this.#leave(bundle)
    this.#tellRefused()
  }

  /** Whether the message stays in the peer's line, or was answered otherwise. */
  #waits(peer: string, message: Message, conversation: number, bytes: number): boolean {
    const line = this.#lines.get(peer)
    if (line === undefined) return false
    const parcel = { message, bytes, conversation }
    if (isFlush(message)) line.pushFlush(parcel)
    else if (bytes <= WORD_BYTES) return false
    else if (
      conversation === 0 &&
      (message.type === 'replicaWrite' || line.answerBytes + bytes > limits.answerBytesWaiting)
    )
      this.#refuse(peer, message, conversation, 'overloaded')
    else {
      this.messagesHeld++
      line.push(parcel)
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

  #advance(peer: string, line: WaitingLine): void {
    this.#advancing = line
    while (!this.#parts.network.isCongested(peer)) {
      const next = line.take()
      if (next === undefined) {
        if (line.length === 0) this.#lines.delete(peer)
        break
      }
      if (typeof next === 'function') next(() => this.#made(peer, line))
      else if (next.conversation === 0 || this.#parts.isOpen(next.conversation))
        this.#bundle(peer, 'data', next.message, next.conversation)
    }
    this.#advancing = undefined
    this.#parts.wake()
  }

  #made(peer: string, line: WaitingLine): void {
    line.made()
    if (this.#advancing !== line && this.#lines.get(peer) === line) this.#advance(peer, line)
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
    if (bundle.writer.length >= BUNDLE_BYTES) this.#leave(bundle)
  }

  #newBundle(peer: string, channel: Channel): Bundle {
    const writer = new ByteWriter(4096)
    const bundle = { peer, channel, writer, conversations: [], inOrder: false, waiting: false }
    this.#bundles[channel].set(peer, bundle)
    return bundle
  }

  #leave(bundle: Bundle): void {
    const { peer, channel, writer, conversations, inOrder } = bundle
    const { network } = this.#parts
    const result = network.send(peer, channel, [writer.written()], inOrder)
    writer.clear(KEPT_BYTES)
    bundle.waiting = false
    bundle.inOrder = false
    if (conversations.length > 0) bundle.conversations = []
    if (result !== 'sent') this.#notTaken(bundle, result, conversations)
    else if (channel === 'data' && !this.#lines.has(peer) && network.isCongested(peer))
      this.#lines.set(peer, new WaitingLine())
  }

  /** An answer that is lost must not be waited for. */
  #notTaken({ peer, channel }: Bundle, result: SendResult, conversations: readonly number[]): void {
    for (const conversation of conversations) this.#refused.push({ conversation, peer })
    if (result === 'full' && channel === 'control') this.controlFramesLeftOut++
    else if (result === 'full') this.#parts.network.drop(peer, 'it takes nothing, and the window is full')
  }

  #tellRefused(): void {
    while (this.#refused.length > 0)
      for (const { conversation, peer } of this.#refused.splice(0)) this.#parts.unsent(conversation, peer)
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

export interface Parcel {
  readonly message: Message
  /** Of the values in it. */
  readonly bytes: number
  /** Who waits for an answer; 0: this is one. */
  readonly conversation: number
}

/** Posts what there is to say, and calls `done`, once. */
export type Make = (done: () => void) => void

interface Placed {
  readonly parcel: Parcel
  readonly number: number
}

/** Up to this size a value counts as small. */
const SMALL_BYTES = 64 * 1024
/** Bytes of small ones between two large ones. */
const TURN_BYTES = 256 * 1024

export class WaitingLine {
  readonly #small = new Fifo<Placed>()
  readonly #large = new Fifo<Placed>()
  readonly #flushes = new Fifo<Placed>()
  readonly #answers = new Fifo<Make>()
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

  push(parcel: Parcel): void {
    const places = parcel.bytes > SMALL_BYTES ? this.#large : this.#small
    places.push({ parcel, number: this.#number++ })
    if (parcel.conversation === 0) this.#answerBytes += parcel.bytes
  }

  /** It says something about all that was sent before it. */
  pushFlush(parcel: Parcel): void {
    this.#flushes.push({ parcel, number: this.#number++ })
  }

  pushAnswer(make: Make): void {
    this.#answers.push(make)
  }

  /** What leaves next; undefined where nothing can now. An answer is being made from then on until `made`. */
  take(): Parcel | Make | undefined {
    const [small, large] = [this.#small, this.#large]
    if (numberOf(this.#flushes) < Math.min(numberOf(small), numberOf(large)))
      return this.#flushes.shift()?.parcel
    const next = small.length > 0 && this.#smallBytes < TURN_BYTES ? undefined : this.#takeLarge()
    if (next !== undefined) {
      this.#smallBytes = 0
      return next
    }
    const parcel = small.shift()?.parcel
    if (parcel === undefined) return undefined
    this.#smallBytes += parcel.bytes
    return this.#left(parcel)
  }

  made(): void {
    this.#isMaking = false
  }

  /** Takes out messages of which this is true. */
  remove(isOut: (parcel: Parcel) => boolean): readonly Parcel[] {
    const places = [this.#small, this.#large, this.#flushes]
    const out = places.flatMap((placed) => placed.remove(({ parcel }) => isOut(parcel)))
    return out.map(({ parcel }) => this.#left(parcel))
  }

  #takeLarge(): Parcel | Make | undefined {
    const mayMake = !this.#isMaking && this.#answers.length > 0
    if (mayMake && (this.#isAnswersTurn || this.#large.length === 0)) {
      this.#isAnswersTurn = false
      this.#isMaking = true
      return this.#answers.shift()
    }
    this.#isAnswersTurn = true
    const parcel = this.#large.shift()?.parcel
    return parcel === undefined ? undefined : this.#left(parcel)
  }

  #left(parcel: Parcel): Parcel {
    if (parcel.conversation === 0) this.#answerBytes -= parcel.bytes
    return parcel
  }
}

/** Of the first one; Infinity where there is none. */
function numberOf(places: Fifo<Placed>): number {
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
