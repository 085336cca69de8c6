/**
 * Messages of watches (types 90 to 97, 115 and 116), and their codecs. The node
 * that serves a watch sends `watchSubscribe`, `watchCancel`, `watchReplay`, `watchScan` and `watchGap`; replicas send
 * the rest.
 */

import { limits } from '../common/limits.js'
import { type Digest64, readChoice, WireError } from '../formats/bytes.js'
import {
  bytes,
  counted,
  digest64,
  type Field,
  flag,
  record,
  rest,
  rowKey,
  shortBytes,
  text,
  u32,
} from '../formats/layout.js'
import { type LogPosition, logPosition, logPositions, u48 } from '../formats/record-fields.js'
import { type Body, familyCodec, type ReplicaStatus, status } from './fields.js'

/** The keys of a bucket that begin with `prefix`. If `exact`, only the key that equals it. */
export interface KeyRange {
  readonly bucket: Uint8Array
  readonly prefix: Uint8Array
  readonly exact: boolean
}

/** The order is the wire's: append only. */
const NOTICE_KINDS = ['object', 'digest', 'expired'] as const

/**
 * A replica's word that a key has changed. `bytes` are its object, or the digest of a large one. Those of an expiry are
 * empty, or a `RowExpiry`.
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
  /** As in `KeyPage`. */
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

const NEVER = 2 ** 32 - 1
/** Every item has a row key, which takes this many bytes at least. */
const ITEM_BYTES = 7

const key = shortBytes(limits.keyBytes)

const range: Field<KeyRange> = {
  write(writer, { bucket, prefix, exact }) {
    writer.u8(bucket.length)
    writer.raw(bucket)
    key.write(writer, prefix)
    flag.write(writer, exact)
  },
  read(body) {
    const range = { bucket: body.raw(body.u8()), prefix: key.read(body), exact: flag.read(body) }
    if (range.bucket.length === 0 || (range.exact && range.prefix.length === 0))
      throw new WireError('a range has an empty bucket or key')
    return range
  },
}

const agoMs: Field<number | undefined> = {
  write: (writer, ms) => writer.u32(Math.min(NEVER, Math.ceil(ms ?? NEVER))),
  read(body) {
    const ms = body.u32()
    return ms === NEVER ? undefined : ms
  },
}

/** By hand, since every write of a watched key sends one. */
const changes: Field<Body<WatchChanges>> = {
  write(writer, { number, upTo, incomplete, notices }) {
    writer.u53(number)
    writer.u53(upTo.log)
    writer.u53(upTo.seq)
    flag.write(writer, incomplete)
    writer.u32(notices.length)
    for (const notice of notices) {
      rowKey.write(writer, notice.rowKey)
      writer.u8(NOTICE_KINDS.indexOf(notice.kind))
      writer.bytes(notice.bytes)
    }
  },
  read(body) {
    const number = body.u53()
    const upTo = { log: u48.read(body), seq: u48.read(body) }
    const incomplete = flag.read(body)
    const notices: ChangeNotice[] = []
    for (let left = body.count(ITEM_BYTES); left > 0; left--)
      notices.push({ rowKey: rowKey.read(body), kind: readChoice(body, NOTICE_KINDS), bytes: body.bytes() })
    return { number, upTo, incomplete, notices }
  },
}

export const WATCH_CODEC = familyCodec<WatchMessage>({
  watchSubscribe: { range },
  watchCancel: {},
  watchDropped: {},
  watchChanges: changes,
  watchReplay: { range, from: logPosition },
  watchReplayed: { isLost: flag, upTo: logPosition, keys: counted(record({ seq: u48, rowKey }), ITEM_BYTES) },
  watchScan: { ring: digest64, range, after: key, maxBytes: u32 },
  watchRows: {
    status,
    incomplete: flag,
    last: key,
    rows: counted(record({ rowKey, object: bytes() }), ITEM_BYTES),
    state: rest,
  },
  watchGap: { ring: digest64, member: text(64) },
  watchGapAnswer: { status, head: logPosition, comparedAgoMs: agoMs, logs: logPositions },
})
