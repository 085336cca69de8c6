/** A client's read or write that a node passes on to an owner of the key, which coordinates it; and the outcome. */

import { limits } from '../common/limits.js'
import {
  asFlag,
  type ByteReader,
  type ByteWriter,
  bounded,
  readRest,
  readRowKey,
  WireError,
  writeShortBytes,
} from '../formats/bytes.js'
import { type FamilyCodec, type RemoteFailure, readExpiryMs, readFailure, writeFailure } from './fields.js'

export interface ForwardRead {
  readonly type: 'forwardRead'
  readonly id: number
  readonly leftMs: number
  readonly rowKey: Uint8Array
  /** 0 = the default quorum; 255 = all; 254 = local and 253 = zones. */
  readonly r: number
  /** Only owners count. */
  readonly strict: boolean
}
export interface ForwardReadDone {
  readonly type: 'forwardReadDone'
  readonly id: number
  readonly outcome:
    | RemoteFailure
    | {
        readonly status: 'ok'
        readonly known: boolean
        readonly object: Uint8Array
        readonly fastest: string
        /** A fallback counted towards the quorum. */
        readonly sloppy?: true
      }
}
/**
 * - `put` adds a version in place of those that its context covers.
 * - `replace` is a put whose context is what its coordinator reads.
 * - `delete` adds a tombstone. Without a context it covers what its coordinator reads.
 * - `touch` raises the expiry of live versions, and adds none.
 * - `change` changes a document; its value is in protocol/documents/order.ts.
 */
export type WriteKind = 'put' | 'replace' | 'delete' | 'touch' | 'change'

export interface ForwardWrite {
  readonly type: 'forwardWrite'
  readonly id: number
  readonly leftMs: number
  readonly rowKey: Uint8Array
  /** 0 = the default quorum; 255 = all; 254 = local and 253 = zones. */
  readonly w: number
  readonly kind: WriteKind
  /** It has no context. */
  readonly blind: boolean
  /** Of a delete, a change, or a put if unchanged: it takes its turn at the first owner. */
  readonly isOrdered?: boolean | undefined
  /** Of an ordered write: the receiver may only pass it on, to an owner before the sender. */
  readonly isRelayed?: boolean | undefined
  /** Of an ordered put: its client has sent it before. */
  readonly isRepeat?: boolean | undefined
  /** Of such a repeat: how long before `wallMs` its client first sent it. */
  readonly ageMs?: number | undefined
  /** Of an ordered put: its read has found a value. */
  readonly mustExist?: boolean | undefined
  /** Of a put: `expiryMs` is only what its client has read. */
  readonly keepsExpiry?: boolean | undefined
  /** Its layout is that of wire version 20, which has none of these three, and no `content` for an ordered put. */
  readonly isWire20?: boolean | undefined
  readonly returnObject: boolean
  /** Only owners count. */
  readonly strict: boolean
  readonly wallMs: number
  /** When the value expires, in wall milliseconds; absent or 0: never. */
  readonly expiryMs?: number
  /** See protocol/coordinator/chosen-names.ts. */
  readonly content?: number | undefined
  /** Of a blind write: from `encodeBlindTimes`. */
  readonly context: Uint8Array
  readonly attributes: Uint8Array
  readonly operation: Uint8Array
  readonly value: Uint8Array
}
export interface ForwardWriteDone {
  readonly type: 'forwardWriteDone'
  readonly id: number
  readonly outcome:
    | RemoteFailure
    | {
        readonly status: 'ok'
        readonly context: Uint8Array
        readonly known: boolean
        readonly object: Uint8Array
        readonly fastest: string
        /** Only in the answer to a change, if the document expires. */
        readonly expiryMs?: number
        /** A fallback counted towards the quorum. */
        readonly sloppy?: true
      }
}
/** Checks that a peer not heard from just now is responsive, so that a paused one is never sent a write. */
export interface ForwardOffer {
  readonly type: 'forwardOffer'
  readonly id: number
}
export interface ForwardAccept {
  readonly type: 'forwardAccept'
  readonly id: number
}

export type ForwardMessage =
  ForwardRead | ForwardReadDone | ForwardWrite | ForwardWriteDone | ForwardOffer | ForwardAccept

export const FORWARD_CODEC: FamilyCodec<ForwardMessage> = { encode, decode }

function encode(writer: ByteWriter, message: ForwardMessage): void {
  switch (message.type) {
    case 'forwardRead':
      writer.u32(message.leftMs)
      writer.u8(message.r)
      writer.u8(message.strict ? 1 : 0)
      writer.raw(message.rowKey)
      return
    case 'forwardReadDone':
      return encodeForwardReadDone(writer, message)
    case 'forwardWrite':
      return encodeForwardWrite(writer, message)
    case 'forwardWriteDone':
      return encodeForwardWriteDone(writer, message)
    case 'forwardOffer':
    case 'forwardAccept':
      return
    default:
      message satisfies never
  }
}

function decode(type: ForwardMessage['type'], id: number, body: ByteReader): ForwardMessage {
  switch (type) {
    case 'forwardRead':
      return decodeForwardRead(id, body)
    case 'forwardReadDone':
      return decodeForwardReadDone(id, body)
    case 'forwardWrite':
      return decodeForwardWrite(id, body)
    case 'forwardWriteDone':
      return decodeForwardWriteDone(id, body)
    case 'forwardOffer':
    case 'forwardAccept':
      return { type, id }
  }
}

function decodeForwardRead(id: number, body: ByteReader): ForwardRead {
  const leftMs = body.u32()
  const r = body.u8()
  const strict = asFlag(body.u8())
  return { type: 'forwardRead', id, leftMs, r, strict, rowKey: readRowKey(body, body.left) }
}

const IS_SLOPPY = 4

function encodeForwardReadDone(writer: ByteWriter, { outcome }: ForwardReadDone): void {
  if (outcome.status === 'error') return writeFailure(writer, outcome)
  writer.u8(Number(outcome.known) | (outcome.sloppy ? IS_SLOPPY : 0))
  writer.text(outcome.fastest)
  writer.raw(outcome.object)
}

function decodeForwardReadDone(id: number, body: ByteReader): ForwardReadDone {
  const flags = body.u8()
  if (flags === 255) return { type: 'forwardReadDone', id, outcome: readFailure(body) }
  const fastest = body.text(64)
  const outcome = {
    status: 'ok',
    known: asFlag(flags & ~IS_SLOPPY),
    fastest,
    object: readRest(body),
  } as const
  return { type: 'forwardReadDone', id, outcome: flags & IS_SLOPPY ? { ...outcome, sloppy: true } : outcome }
}

/** By their number on the wire. */
const WRITE_KINDS: readonly WriteKind[] = ['put', 'delete', 'replace', 'touch', 'change']

/** The flags of a `forwardWrite`. */
const REPEAT = 1
const BLIND = 2
const RETURNS_OBJECT = 4
const STRICT = 8
const ORDERED = 16
const EXPIRES = 32
const RELAYED = 64
const HAS_CONTENT = 128
const HAS_AGE = 256
const MUST_EXIST = 512
const KEEPS_EXPIRY = 1024

/** Comes before the kind and the flags. No write of wire version 20 has this byte there. */
const PLAIN_FLAGS = 255
const MAX_AGE_MS = 2 ** 32 - 1

/**
 * Wire version 20 has one byte for the kind and the flags from BLIND to RELAYED. Only a blind put can replace, and no touch
 * is ordered, so the bits can be told apart. The top bit of the operation's length is REPEAT for an ordered put, and
 * HAS_CONTENT otherwise.
 */
const WIRE_20 = {
  kinds: { put: 0, delete: 1, replace: ORDERED, touch: RELAYED, change: 128 },
  flags: 0b0111_1110,
  topBit: 128,
  kindIn(byte: number): WriteKind {
    if (byte & WIRE_20.kinds.change) return 'change'
    if ((byte & (RELAYED | ORDERED)) === RELAYED) return 'touch'
    if (byte & WIRE_20.kinds.delete) return 'delete'
    return byte & BLIND && byte & ORDERED ? 'replace' : 'put'
  },
  topFlagOf: (kind: WriteKind, flags: number) => (kind === 'put' && flags & ORDERED ? REPEAT : HAS_CONTENT),
}

/** As in `CoordinatedWrite`. A write has at most one of them. */
interface BlindTimes {
  readonly firstSentMs?: number | undefined
  readonly writtenUpToMs?: number | undefined
}

const [RETRY, BOUNDED] = [1, 2]
const BLIND_TIME_BYTES = 7
const NO_BYTES = new Uint8Array(0)
const NO_TIMES: BlindTimes = {}

/** No bytes, or `[which, u8][time, u48]`. */
export function encodeBlindTimes({ firstSentMs, writtenUpToMs }: BlindTimes): Uint8Array {
  const timeMs = firstSentMs ?? writtenUpToMs
  if (timeMs === undefined) return NO_BYTES
  const bytes = Buffer.alloc(BLIND_TIME_BYTES, firstSentMs === undefined ? BOUNDED : RETRY)
  bytes.writeUIntBE(Math.floor(timeMs), 1, 6)
  return bytes
}

export function blindTimesOf({ blind, context }: ForwardWrite): BlindTimes {
  if (!blind || context.length < BLIND_TIME_BYTES) return NO_TIMES
  const timeMs = Buffer.from(context).readUIntBE(1, 6)
  return context[0] === BOUNDED ? { writtenUpToMs: timeMs } : { firstSentMs: timeMs }
}

function encodeForwardWrite(writer: ByteWriter, message: ForwardWrite): void {
  const { kind, expiryMs = 0, content, ageMs, isWire20 } = message
  let flags =
    (message.isRepeat ? REPEAT : 0) |
    (message.mustExist ? MUST_EXIST : 0) |
    (message.blind ? BLIND : 0) |
    (message.returnObject ? RETURNS_OBJECT : 0) |
    (message.strict ? STRICT : 0) |
    (message.isOrdered ? ORDERED : 0) |
    (expiryMs > 0 ? EXPIRES : 0) |
    (message.isRelayed ? RELAYED : 0) |
    (content === undefined ? 0 : HAS_CONTENT) |
    (ageMs === undefined ? 0 : HAS_AGE) |
    (message.keepsExpiry ? KEEPS_EXPIRY : 0)
  writer.u32(message.leftMs)
  writer.u8(message.w)
  if (isWire20) {
    flags &= WIRE_20.flags | WIRE_20.topFlagOf(kind, flags)
    writer.u8(WIRE_20.kinds[kind] | (flags & WIRE_20.flags))
  } else {
    writer.u8(PLAIN_FLAGS)
    writer.u8(WRITE_KINDS.indexOf(kind))
    writer.u16(flags)
  }
  if (flags & EXPIRES) writer.u53(expiryMs)
  writer.u53(message.wallMs)
  writeShortBytes(writer, message.rowKey)
  writer.u8(message.operation.length | (isWire20 && flags & ~WIRE_20.flags ? WIRE_20.topBit : 0))
  if (flags & HAS_CONTENT) writer.u32(content!)
  if (flags & HAS_AGE) writer.u32(Math.min(ageMs!, MAX_AGE_MS))
  writer.raw(message.operation)
  writer.bytes(message.context)
  writer.bytes(message.attributes)
  writer.raw(message.value)
}

function decodeForwardWrite(id: number, body: ByteReader): ForwardWrite {
  const leftMs = body.u32()
  const w = body.u8()
  const first = body.u8()
  const isWire20 = first !== PLAIN_FLAGS
  const kind = isWire20 ? WIRE_20.kindIn(first) : WRITE_KINDS[body.u8()]
  if (kind === undefined) throw new WireError('a write is of an unknown kind')
  let flags = isWire20 ? first & WIRE_20.flags & ~WIRE_20.kinds[kind] : body.u16()
  if (flags >= 2 * KEEPS_EXPIRY) throw new WireError('an unknown flag is set')
  const expiryMs = flags & EXPIRES ? readExpiryMs(body) : 0
  if (kind === 'touch' && expiryMs === 0) throw new WireError('a touch names an expiry')
  const wallMs = body.u53()
  const rowKey = readRowKey(body, body.u16())
  let operationBytes = body.u8()
  if (isWire20 && operationBytes & WIRE_20.topBit) {
    flags |= WIRE_20.topFlagOf(kind, flags)
    operationBytes -= WIRE_20.topBit
  }
  const content = flags & HAS_CONTENT ? body.u32() : undefined
  const ageMs = flags & HAS_AGE ? body.u32() : undefined
  const write: ForwardWrite = {
    type: 'forwardWrite',
    id,
    leftMs,
    w,
    kind,
    blind: (flags & BLIND) !== 0,
    returnObject: (flags & RETURNS_OBJECT) !== 0,
    strict: (flags & STRICT) !== 0,
    wallMs,
    rowKey,
    operation: bounded(body.raw(operationBytes), limits.operationBytes),
    context: body.bytes(),
    attributes: bounded(body.bytes(), limits.attributesBytes),
    value: bounded(readRest(body), limits.valueBytesCeiling),
  }
  if (!isWire20 && (flags & ~(BLIND | RETURNS_OBJECT | STRICT)) === 0) return write
  return {
    ...write,
    ...(flags & EXPIRES && { expiryMs }),
    ...(flags & HAS_CONTENT && { content }),
    ...(flags & ORDERED && { isOrdered: true }),
    ...(flags & RELAYED && { isRelayed: true }),
    ...(flags & REPEAT && { isRepeat: true }),
    ...(flags & HAS_AGE && { ageMs }),
    ...(flags & MUST_EXIST && { mustExist: true }),
    ...(flags & KEEPS_EXPIRY && { keepsExpiry: true }),
    ...(isWire20 && { isWire20 }),
  }
}

const HAS_EXPIRY = 2

function encodeForwardWriteDone(writer: ByteWriter, { outcome }: ForwardWriteDone): void {
  if (outcome.status === 'error') return writeFailure(writer, outcome)
  const flags = (outcome.expiryMs === undefined ? 0 : HAS_EXPIRY) | (outcome.sloppy ? IS_SLOPPY : 0)
  writer.u8(Number(outcome.known) | flags)
  if (outcome.expiryMs !== undefined) writer.u53(outcome.expiryMs)
  writer.text(outcome.fastest)
  writer.bytes(outcome.context)
  writer.raw(outcome.object)
}

function decodeForwardWriteDone(id: number, body: ByteReader): ForwardWriteDone {
  const flags = body.u8()
  if (flags === 255) return { type: 'forwardWriteDone', id, outcome: readFailure(body) }
  const expiryMs = (flags & HAS_EXPIRY) === 0 ? undefined : readExpiryMs(body)
  const fastest = body.text(64)
  const context = body.bytes()
  const known = asFlag(flags & ~(HAS_EXPIRY | IS_SLOPPY))
  const written = { status: 'ok', known, fastest, context, object: readRest(body) } as const
  const outcome = flags & IS_SLOPPY ? ({ ...written, sloppy: true } as const) : written
  return {
    type: 'forwardWriteDone',
    id,
    outcome: expiryMs === undefined ? outcome : { ...outcome, expiryMs },
  }
}
