/** The messages of reaping ↔ bytes. Decoding is total, as everywhere. */
import { type ByteReader, type ByteWriter, WireError } from './bytes.js'
import { readEnd, readRowKey, readStatus, writeShortBytes } from './fields.js'
import type { ReapKey, ReapMessage } from './messages.js'

const DIGEST_BYTES = 16

/** The byte after each key of an `expiryAsk`. The last two are followed by an end. */
const KIND = { plain: 0, skipsHistory: 1, expiry: 2, expiryOfNewest: 3 } as const

export function encodeReaping(writer: ByteWriter, message: ReapMessage): void {
  switch (message.type) {
    case 'reapAsk':
    case 'expiryAsk':
      writer.raw(message.state)
      for (const key of message.keys) {
        writeShortBytes(writer, key.rowKey)
        writer.raw(key.digest)
        if (message.type === 'expiryAsk') writeKind(writer, key)
      }
      return
    case 'reapAnswer':
    case 'reapDropped':
      writer.u8(message.status)
      writer.raw(message.clean)
      return
    case 'reapAgree':
    case 'reapDrop':
      writer.raw(message.clean)
      return
    case 'reapFlush':
    case 'reapFlushed':
      return
    default:
      message satisfies never
  }
}

export function decodeReaping(type: ReapMessage['type'], id: number, body: ByteReader): ReapMessage {
  switch (type) {
    case 'reapAsk':
    case 'expiryAsk':
      return { type, id, state: body.raw(DIGEST_BYTES), keys: keys(body, type === 'expiryAsk') }
    case 'reapAnswer':
    case 'reapDropped':
      return { type, id, status: readStatus(body), clean: body.raw(body.left) }
    case 'reapAgree':
    case 'reapDrop':
      return { type, id, clean: body.raw(body.left) }
    case 'reapFlush':
    case 'reapFlushed':
      return { type, id }
  }
}

function keys(body: ByteReader, hasKinds: boolean): ReapKey[] {
  const found = []
  while (body.left > 0) {
    const key = { rowKey: readRowKey(body, body.u16()), digest: body.raw(DIGEST_BYTES) }
    found.push(hasKinds ? withKind(body, key) : key)
  }
  return found
}

function writeKind(writer: ByteWriter, { expiry, skipsHistory }: ReapKey): void {
  if (expiry === undefined) writer.u8(skipsHistory ? KIND.skipsHistory : KIND.plain)
  else {
    writer.u8(expiry.newest ? KIND.expiryOfNewest : KIND.expiry)
    writer.u53(expiry.endMs)
  }
}

function withKind(body: ByteReader, { rowKey, digest }: ReapKey): ReapKey {
  const kind = body.u8()
  if (kind === KIND.plain) return { rowKey, digest }
  if (kind === KIND.skipsHistory) return { rowKey, digest, skipsHistory: true }
  if (kind > KIND.expiryOfNewest) throw new WireError('a key of tombstone GC is of an unknown kind')
  return { rowKey, digest, expiry: { endMs: readEnd(body), newest: kind === KIND.expiryOfNewest } }
}
