/**
 * Cuts a message that is larger than a frame into parts, and joins them again. A peer gets the parts of one message after
 * another, in order. Other messages pass between them.
 */
import { limits } from '../../common/limits.js'
import { ByteWriter, WireError } from '../../wire/bytes.js'
import { encodeMessage, type Message } from '../../wire/messages.js'
import type { MessagePart } from '../../wire/parts.js'

const PART_BYTES = 1024 * 1024

/** `valueBytes`: about the size of the message. */
export function partsOf(message: Message, valueBytes: number): MessagePart[] {
  const writer = new ByteWriter(valueBytes + PART_BYTES)
  encodeMessage(writer, message)
  const whole = writer.written()
  return Array.from({ length: Math.ceil(whole.length / PART_BYTES) }, (_, index) => {
    const offset = index * PART_BYTES
    const bytes = whole.subarray(offset, offset + PART_BYTES)
    return { type: 'messagePart', id: message.id, total: whole.length, offset, bytes }
  })
}

export class PartJoiner {
  /** By peer. Memory is taken for what has arrived, not for what is announced. */
  readonly #parts = new Map<string, MessagePart[]>()

  /** Returns the encoded message if this part completes it. One that lacks a part is dropped. Throws WireError. */
  take(peer: string, part: MessagePart): Uint8Array | undefined {
    const { id, total, offset, bytes } = part
    if (total > limits.peerMessageBytes + PART_BYTES || bytes.length !== Math.min(PART_BYTES, total - offset))
      throw new WireError('a part does not fit its message')
    const parts = offset === 0 ? [] : (this.#parts.get(peer) ?? [])
    this.#parts.delete(peer)
    if (offset !== parts.length * PART_BYTES || parts.some((one) => one.id !== id || one.total !== total))
      return undefined
    parts.push(part)
    if (offset + bytes.length === total) return Buffer.concat(parts.map((one) => one.bytes))
    this.#parts.set(peer, parts)
    return undefined
  }

  /** Call when the connection has closed. */
  forget(peer: string): void {
    this.#parts.delete(peer)
  }
}
