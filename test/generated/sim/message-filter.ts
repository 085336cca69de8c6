/** Loses or holds single messages between nodes. Connections cannot do that, but a reset and a slow disk come close. */
import { ByteWriter } from '../../../src/formats/bytes.js'
import { decodeBatch, encodeMessage, type Message } from '../../../src/wire/messages.js'
import type { Fabric } from './fabric.js'

/** Takes a message out of its frame by returning true. It may call `send` later. `from`, `to`: peer addresses. */
export type MessageFilter = (message: Message, from: string, to: string, send: () => void) => boolean

/** Replaces the fabric's filter. Undefined lets all messages pass again. */
export function filterMessages(fabric: Fabric, takes: MessageFilter | undefined): void {
  fabric.intercept =
    takes &&
    ((frame, from, to, send) => {
      const passing: Message[] = []
      let isWhole = true
      decodeBatch(frame, (message) => {
        if (takes(message, from, to, () => send(frameOf([message])))) isWhole = false
        else passing.push(message)
      })
      if (passing.length > 0) send(isWhole ? frame : frameOf(passing))
    })
}

function frameOf(messages: readonly Message[]): Uint8Array {
  const writer = new ByteWriter(256)
  for (const message of messages) encodeMessage(writer, message)
  return writer.take()
}
