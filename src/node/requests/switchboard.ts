/**
 * Where each message of a peer goes, by its type. What requests of clients are made of comes first, and is found without looking anything up; services take
 * theirs by name (`service.ts`), and all that is left answers a conversation.
 */
import type { Channel } from '../../ports/network.js'
import type { Input } from '../../protocol/effects.js'
import { WireError } from '../../wire/bytes.js'
import { decodeBatch, type Message, type MessageType } from '../../wire/messages.js'
import type { Peers } from '../membership/peers.js'
import type { Taker } from '../services.js'
import type { Answering } from './answering.js'
import type { Coordination } from './coordination.js'
import type { Outbox } from './outbox.js'

export interface SwitchboardParts {
  readonly peers: Peers
  readonly answering: Answering
  readonly coordination: Coordination
  readonly outbox: Outbox
  /** The service that takes such messages, if one does. */
  takerOf(type: MessageType): Taker | undefined
  reply(to: string, message: Message): void
  wake(): void
  /** To the conversation with this number. */
  route(id: number, input: Input): void
}

export class Switchboard {
  readonly #parts: SwitchboardParts
  /** The frame at hand holds an answer. */
  #answered = false

  constructor(parts: SwitchboardParts) {
    this.#parts = parts
  }

  /** All messages of a frame; whether one of them is an answer. Throws WireError and KernelError where it is malformed, or not this peer's to send. */
  takeFrame(from: string, bytes: Uint8Array, channel: Channel): boolean {
    this.#answered = false
    decodeBatch(bytes, (message) => this.take(from, message, channel))
    return this.#answered
  }

  /** Throws WireError for what this peer may not send. */
  take(from: string, message: Message, channel: Channel): void {
    const { peers, answering, coordination } = this.#parts
    // Meant for the node without a cluster that this one was until just now.
    if (message.type === 'birth') return
    if (peers.isStranger(from) && message.type !== 'joinRequest')
      throw new WireError('a node that has no cluster may only ask to join')
    switch (message.type) {
      case 'replicaWrite':
        answering.write(from, message)
        return
      case 'replicaRead':
        answering.read(from, message)
        return
      case 'replicaWritten':
      case 'replicaRow':
        this.#answer(from, message)
        return
      case 'forwardRead':
        coordination.forwardedRead(from, message)
        return
      case 'forwardWrite':
        coordination.forwardedWrite(from, message)
        return
      case 'forwardWriteDone':
        coordination.forwardedWriteDone(from, message)
        this.#answer(from, message)
        return
      case 'hintedWrite':
        answering.hint(from, message)
        return
      case 'rangeRead':
        answering.range(from, message)
        return
      case 'listKeys':
        answering.list(from, message)
        return
      default:
        if (!this.#acknowledged(from, message, channel)) this.#other(from, message)
    }
  }

  /** Questions whose arrival is all that is asked for. */
  #acknowledged(from: string, { type, id }: Message, channel: Channel): boolean {
    const { outbox, reply, wake } = this.#parts
    if (type === 'ping') {
      outbox.post(from, channel, { type: 'pong', id })
      wake()
    } else if (type === 'forwardOffer') reply(from, { type: 'forwardAccept', id })
    else if (type === 'reapFlush') reply(from, { type: 'reapFlushed', id })
    else return false
    return true
  }

  #other(from: string, message: Message): void {
    const taker = this.#parts.takerOf(message.type)
    if (taker === undefined) return this.#answer(from, message)
    if (taker.isAnswer) this.#answered = true
    taker.take(from, message)
  }

  #answer(from: string, message: Message): void {
    this.#answered = true
    this.#parts.route(message.id, { kind: 'answer', from, message })
  }
}
