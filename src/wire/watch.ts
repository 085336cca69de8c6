/**
 * Messages of watches (types 90 to 97 of wire version 10, and 115 and 116 of version 11), and their codecs. The node
 * that serves a watch sends `watchSubscribe`, `watchCancel`, `watchReplay`, `watchScan` and `watchGap`; replicas send
 * the rest.
 */
import { limits } from '../common/limits.js'
import {
  asFlag,
  type ByteReader,
  type ByteWriter,
  bounded,
  type Digest64,
  type ReplicaStatus,
  readChoice,
  readDigest64,
  readRest,
  readRowKey,
  readStatus,
  WireError,
  writeDigest64,
  writeShortBytes,
} from './bytes.js'

/** The keys of a bucket that begin with `prefix`. If `exact`, only the key that equals it. */
export interface KeyRange {
  readonly bucket: Uint8Array
  readonly prefix: Uint8Array
  readonly exact: boolean
}

/** A place in one member's change log. Both numbers have 48 bits. */
export interface LogPosition {
  /** Names the log, which is new at every start. 0: the beginning of the member's first log. */
  readonly log: number
  /** The number of the last change that is covered. */
  readonly seq: number
}

/** The order is the wire's: append only. */
const NOTICE_KINDS = ['object', 'digest', 'expired'] as const

/**
 * A replica's word that a key has changed. `bytes` are its object, or the digest of a large one. Those of an expiry are
 * empty, or from wire version 11 on a `RowExpiry`.
 */
export interface ChangeNotice {
  readonly rowKey: Uint8Array
  readonly kind: (typeof NOTICE_KINDS)[number]
  readonly bytes: Uint8Array
}

/** The last value of a row has expired. */
export interface RowExpiry {
  readonly expiryMs: number
  /** The object as reads show it from then on. It must never be merged: its clock covers values that it lacks. */
  readonly remainder: Uint8Array
}

const TIME_BYTES = 6

export function encodeExpiry({ expiryMs, remainder }: RowExpiry): Uint8Array {
  const bytes = Buffer.allocUnsafe(TIME_BYTES + remainder.length)
  bytes.set(remainder, bytes.writeUIntBE(expiryMs, 0, TIME_BYTES))
  return bytes
}

/** Undefined if the bytes are too few. The remainder is a view, and is not checked. */
export function decodeExpiry({ buffer, byteOffset, length }: Uint8Array): RowExpiry | undefined {
  if (length <= TIME_BYTES) return undefined
  const bytes = Buffer.from(buffer, byteOffset, length)
  return { expiryMs: bytes.readUIntBE(0, TIME_BYTES), remainder: bytes.subarray(TIME_BYTES) }
}

/** `id` names the subscription in all its messages. */
export interface WatchSubscribe {
  readonly type: 'watchSubscribe'
  readonly id: number
  readonly range: KeyRange
}
/** Ends a subscription: `watchCancel` comes from the subscriber, `watchDropped` from the replica. */
export interface WatchEnd<Type extends 'watchCancel' | 'watchDropped'> {
  readonly type: Type
  readonly id: number
}
/** All changes of the range since the previous batch. */
export interface WatchChanges {
  readonly type: 'watchChanges'
  readonly id: number
  /** Counts the batches. The first has number 0 and no notices: it says where the subscription begins. */
  readonly number: number
  readonly upTo: LogPosition
  /** The replica may lack versions, so it does not count towards a quorum. */
  readonly incomplete: boolean
  readonly notices: readonly ChangeNotice[]
}
/** Asks which keys of the range have changed after `from`. */
export interface WatchReplay {
  readonly type: 'watchReplay'
  readonly id: number
  readonly range: KeyRange
  readonly from: LogPosition
}
export interface WatchReplayed {
  readonly type: 'watchReplayed'
  readonly id: number
  /** The log has forgotten some of these changes. The other fields mean nothing then. */
  readonly isLost: boolean
  readonly upTo: LogPosition
  /** Each key once, with the number of its first change, in that order. */
  readonly keys: readonly { readonly seq: number; readonly rowKey: Uint8Array }[]
}
/** Asks for the next rows of the range, in the order of their keys. */
export interface WatchScan {
  readonly type: 'watchScan'
  readonly id: number
  readonly ring: Digest64
  readonly range: KeyRange
  /** Empty: from the first key. */
  readonly after: Uint8Array
  readonly maxBytes: number
}
export interface WatchRows {
  readonly type: 'watchRows'
  readonly id: number
  readonly status: ReplicaStatus
  readonly incomplete: boolean
  /** The last key that was looked at. Empty if the range has no more. */
  readonly last: Uint8Array
  readonly rows: readonly { readonly rowKey: Uint8Array; readonly object: Uint8Array }[]
  /** Only with `stale`. */
  readonly state: Uint8Array
}

/** Asks every member about a gap in the log of `member` (protocol/watch/gaps.ts). */
export interface WatchGap {
  readonly type: 'watchGap'
  readonly id: number
  readonly ring: Digest64
  readonly member: string
}
export interface WatchGapAnswer {
  readonly type: 'watchGapAnswer'
  readonly id: number
  readonly status: ReplicaStatus
  readonly head: LogPosition
  /**
   * Of the exchanges that the sender leads and `member` takes part in, each has last begun at most this long ago and
   * was completed. Undefined if one never was.
   */
  readonly comparedAgoMs: number | undefined
  /** Only from `member`: its history of logs. */
  readonly logs: readonly LogPosition[]
}

export type WatchMessage =
  | WatchSubscribe
  | WatchEnd<'watchCancel'>
  | WatchEnd<'watchDropped'>
  | WatchChanges
  | WatchReplay
  | WatchReplayed
  | WatchScan
  | WatchRows
  | WatchGap
  | WatchGapAnswer

export function encodeWatch(writer: ByteWriter, message: WatchMessage): void {
  switch (message.type) {
    case 'watchSubscribe':
      return writeRange(writer, message.range)
    case 'watchCancel':
    case 'watchDropped':
      return
    case 'watchChanges':
      writer.u53(message.number)
      writePosition(writer, message.upTo)
      writer.u8(message.incomplete ? 1 : 0)
      writer.u32(message.notices.length)
      for (const { rowKey, kind, bytes } of message.notices) {
        writeShortBytes(writer, rowKey)
        writer.u8(NOTICE_KINDS.indexOf(kind))
        writer.bytes(bytes)
      }
      return
    case 'watchReplay':
      writeRange(writer, message.range)
      return writePosition(writer, message.from)
    case 'watchReplayed':
      writer.u8(message.isLost ? 1 : 0)
      writePosition(writer, message.upTo)
      writer.u32(message.keys.length)
      for (const { seq, rowKey } of message.keys) {
        writer.u53(seq)
        writeShortBytes(writer, rowKey)
      }
      return
    case 'watchScan':
      writeDigest64(writer, message.ring)
      writeRange(writer, message.range)
      writeShortBytes(writer, message.after)
      return writer.u32(message.maxBytes)
    case 'watchRows':
      writer.u8(message.status)
      writer.u8(message.incomplete ? 1 : 0)
      writeShortBytes(writer, message.last)
      writer.u32(message.rows.length)
      for (const { rowKey, object } of message.rows) {
        writeShortBytes(writer, rowKey)
        writer.bytes(object)
      }
      return writer.raw(message.state)
    case 'watchGap':
      writeDigest64(writer, message.ring)
      return writer.text(message.member)
    case 'watchGapAnswer':
      writer.u8(message.status)
      writePosition(writer, message.head)
      writer.u32(Math.min(NEVER, Math.ceil(message.comparedAgoMs ?? NEVER)))
      return writePositions(writer, message.logs)
    default:
      message satisfies never
  }
}

export function decodeWatch(type: WatchMessage['type'], id: number, body: ByteReader): WatchMessage {
  switch (type) {
    case 'watchSubscribe':
      return { type, id, range: readRange(body) }
    case 'watchCancel':
    case 'watchDropped':
      return { type, id }
    case 'watchChanges':
      return {
        type,
        id,
        number: body.u53(),
        upTo: readPosition(body),
        incomplete: asFlag(body.u8()),
        notices: readList(body, readNotice),
      }
    case 'watchReplay':
      return { type, id, range: readRange(body), from: readPosition(body) }
    case 'watchReplayed':
      return {
        type,
        id,
        isLost: asFlag(body.u8()),
        upTo: readPosition(body),
        keys: readList(body, () => ({ seq: readU48(body), rowKey: readRowKey(body, body.u16()) })),
      }
    case 'watchScan':
      return {
        type,
        id,
        ring: readDigest64(body),
        range: readRange(body),
        after: readKey(body),
        maxBytes: body.u32(),
      }
    case 'watchRows':
      return {
        type,
        id,
        status: readStatus(body),
        incomplete: asFlag(body.u8()),
        last: readKey(body),
        rows: readList(body, () => ({ rowKey: readRowKey(body, body.u16()), object: body.bytes() })),
        state: readRest(body),
      }
    case 'watchGap':
      return { type, id, ring: readDigest64(body), member: body.text(64) }
    case 'watchGapAnswer': {
      const [status, head, agoMs] = [readStatus(body), readPosition(body), body.u32()]
      return {
        type,
        id,
        status,
        head,
        comparedAgoMs: agoMs === NEVER ? undefined : agoMs,
        logs: readPositions(body),
      }
    }
  }
}

const NEVER = 2 ** 32 - 1
const POSITION_BYTES = 16
/** Every item has a row key, which takes this many bytes at least. */
const ITEM_BYTES = 7

function readList<Item>(body: ByteReader, readItem: (body: ByteReader) => Item): Item[] {
  const items: Item[] = []
  for (let left = body.count(ITEM_BYTES); left > 0; left--) items.push(readItem(body))
  return items
}

function readNotice(body: ByteReader): ChangeNotice {
  return { rowKey: readRowKey(body, body.u16()), kind: readChoice(body, NOTICE_KINDS), bytes: body.bytes() }
}

function writeRange(writer: ByteWriter, { bucket, prefix, exact }: KeyRange): void {
  writer.u8(bucket.length)
  writer.raw(bucket)
  writeShortBytes(writer, prefix)
  writer.u8(exact ? 1 : 0)
}

function readRange(body: ByteReader): KeyRange {
  const range = { bucket: body.raw(body.u8()), prefix: readKey(body), exact: asFlag(body.u8()) }
  if (range.bucket.length === 0 || (range.exact && range.prefix.length === 0))
    throw new WireError('a range has an empty bucket or key')
  return range
}

function readKey(body: ByteReader): Buffer {
  return bounded(body.raw(body.u16()), limits.keyBytes)
}

function writePosition(writer: ByteWriter, { log, seq }: LogPosition): void {
  writer.u53(log)
  writer.u53(seq)
}

function readPosition(body: ByteReader): LogPosition {
  return { log: readU48(body), seq: readU48(body) }
}

export function writePositions(writer: ByteWriter, positions: readonly LogPosition[]): void {
  writer.u32(positions.length)
  for (const position of positions) writePosition(writer, position)
}

export function readPositions(body: ByteReader): LogPosition[] {
  return Array.from({ length: body.count(POSITION_BYTES) }, () => readPosition(body))
}

function readU48(body: ByteReader): number {
  const number = body.u53()
  if (number >= 2 ** 48) throw new WireError('a position is out of range')
  return number
}
