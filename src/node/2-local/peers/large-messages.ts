/**
 * Cuts a message that is larger than a frame into parts, and joins them again. A peer gets the parts of one message after
 * another, in order. Other messages pass between them.
 */
import { limits } from '../../../common/limits.js'
import { ByteWriter, WireError } from '../../../formats/bytes.js'
import { encodeMessage, type Message } from '../../../wire/messages.js'
import type { MessagePart } from '../../../wire/parts.js'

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
  /** By peer: the message, and how much of it has arrived. */
  readonly #open = new Map<string, { readonly id: number; readonly whole: Buffer; length: number }>()

  /**
   * Returns the encoded message if this part completes it. One that lacks a part is dropped, and so is one for which
   * there is no memory now. Throws WireError.
   */
  take(peer: string, { id, total, offset, bytes }: MessagePart): Uint8Array | undefined {
    if (total > limits.peerMessageBytes + PART_BYTES || bytes.length !== Math.min(PART_BYTES, total - offset))
      throw new WireError('a part does not fit its message')
    const begun = this.#open.get(peer)
    this.#open.delete(peer)
    const message = offset === 0 ? this.#begin(id, total) : begun
    if (message?.id !== id || message.whole.length !== total || message.length !== offset) return undefined
    message.whole.set(bytes, offset)
    message.length += bytes.length
    if (message.length === total) return message.whole
    this.#open.set(peer, message)
    return undefined
  }

  /** Call when the connection has closed. */
  forget(peer: string): void {
    this.#open.delete(peer)
  }

  #begin(id: number, total: number) {
    const heldBytes = [...this.#open.values()].reduce((sum, { whole }) => sum + whole.length, total)
    return heldBytes > limits.peerPartsBytes ? undefined : { id, whole: Buffer.allocUnsafe(total), length: 0 }
  }
}
