/** Messages that page through rows, keys and bucket names, with their codecs. */
import { limits } from '../common/limits.js'
import {
  asFlag,
  type ByteReader,
  type ByteWriter,
  bounded,
  type Digest64,
  type ReplicaStatus,
  readDigest64,
  readRest,
  readRowKey,
  readStatus,
  WireError,
  writeDigest64,
  writeShortBytes,
} from './bytes.js'

export interface RangeRead {
  readonly type: 'rangeRead'
  readonly id: number
  readonly ring: Digest64
  readonly from: Uint8Array
  readonly maxRows: number
  readonly maxBytes: number
}
export interface RangeRows {
  readonly type: 'rangeRows'
  readonly id: number
  readonly status: ReplicaStatus
  readonly incomplete: boolean
  /** Where the scan goes on; empty = the range is finished. */
  readonly next: Uint8Array
  readonly rows: readonly { readonly rowKey: Uint8Array; readonly object: Uint8Array }[]
}
export interface ListKeys {
  readonly type: 'listKeys'
  readonly id: number
  readonly ring: Digest64
  readonly bucket: Uint8Array
  readonly prefix: Uint8Array
  /** Empty = from the start. */
  readonly after: Uint8Array
  readonly limit: number
}
export interface KeyPage {
  readonly type: 'keyPage'
  readonly id: number
  readonly status: ReplicaStatus
  readonly incomplete: boolean
  readonly state: Uint8Array
  /** Keys with the 16-byte version digest of their object, and whether a live version is in it; an empty digest = unreadable. */
  readonly keys: readonly {
    readonly key: Uint8Array
    readonly live: boolean
    readonly digest: Uint8Array
    /** A reader is shown several values. Before wire version 9 the bit is never set, and ignored. */
    readonly conflict?: boolean
  }[]
  readonly done: boolean
}
/** The first `limit` names of buckets from `from` (included) to `to` (excluded), in byte order. */
export interface BucketRange {
  readonly from: Uint8Array
  readonly to: Uint8Array
  readonly limit: number
}
/** Wire version 9. */
export interface ListBuckets extends BucketRange {
  readonly type: 'listBuckets'
  readonly id: number
}
export interface BucketPage {
  readonly type: 'bucketPage'
  readonly id: number
  /** Names may be missing: the scan failed, or the node is being refilled. */
  readonly incomplete: boolean
  readonly names: readonly Uint8Array[]
}

export type ScanMessage = RangeRead | RangeRows | ListKeys | KeyPage | ListBuckets | BucketPage

const NOTHING = new Uint8Array(0)

export function encodeScan(writer: ByteWriter, message: ScanMessage): void {
  switch (message.type) {
    case 'rangeRead':
      writeDigest64(writer, message.ring)
      writer.u32(message.maxRows)
      writer.u32(message.maxBytes)
      writer.raw(message.from)
      return
    case 'rangeRows':
      return encodeRangeRows(writer, message)
    case 'listKeys':
      return encodeListKeys(writer, message)
    case 'keyPage':
      return encodeKeyPage(writer, message)
    case 'listBuckets':
      writer.u32(message.limit)
      writer.bytes(message.from)
      writer.bytes(message.to)
      return
    case 'bucketPage':
      writer.u8(message.incomplete ? 1 : 0)
      writer.u32(message.names.length)
      for (const name of message.names) writer.bytes(name)
      return
    default:
      message satisfies never
  }
}

export function decodeScan(type: ScanMessage['type'], id: number, body: ByteReader): ScanMessage {
  switch (type) {
    case 'rangeRead':
      return decodeRangeRead(id, body)
    case 'rangeRows':
      return decodeRangeRows(id, body)
    case 'listKeys':
      return {
        type,
        id,
        ring: readDigest64(body),
        limit: body.u32(),
        bucket: bounded(body.bytes(), limits.bucketBytes),
        prefix: bounded(body.bytes(), limits.keyBytes),
        after: bounded(body.bytes(), limits.keyBytes),
      }
    case 'keyPage':
      return decodeKeyPage(id, body)
    case 'listBuckets':
      return {
        type,
        id,
        limit: body.u32(),
        from: bounded(body.bytes(), limits.keyBytes),
        to: bounded(body.bytes(), limits.keyBytes),
      }
    case 'bucketPage':
      return {
        type,
        id,
        incomplete: body.u8() !== 0,
        names: Array.from({ length: body.count(4) }, () => bounded(body.bytes(), limits.bucketBytes)),
      }
  }
}

function decodeRangeRead(id: number, body: ByteReader): RangeRead {
  const ring = readDigest64(body)
  return { type: 'rangeRead', id, ring, maxRows: body.u32(), maxBytes: body.u32(), from: readRest(body) }
}

function encodeRangeRows(writer: ByteWriter, message: RangeRows): void {
  writer.u8(message.status)
  writer.u8(message.incomplete ? 1 : 0)
  writeShortBytes(writer, message.next)
  writer.u32(message.rows.length)
  for (const row of message.rows) {
    writeShortBytes(writer, row.rowKey)
    writer.bytes(row.object)
  }
}

function decodeRangeRows(id: number, body: ByteReader): RangeRows {
  const code = readStatus(body)
  const incomplete = asFlag(body.u8())
  const next = body.raw(body.u16())
  const rows = []
  for (let left = body.count(9); left > 0; left--)
    rows.push({ rowKey: readRowKey(body, body.u16()), object: body.bytes() })
  return { type: 'rangeRows', id, status: code, incomplete, next, rows }
}

function encodeListKeys(writer: ByteWriter, message: ListKeys): void {
  writeDigest64(writer, message.ring)
  writer.u32(message.limit)
  writer.bytes(message.bucket)
  writer.bytes(message.prefix)
  writer.bytes(message.after)
}

function encodeKeyPage(writer: ByteWriter, message: KeyPage): void {
  writer.u8(message.status)
  writer.u8((message.incomplete ? 1 : 0) | (message.done ? 2 : 0))
  writer.bytes(message.state)
  writer.u32(message.keys.length)
  for (const entry of message.keys) {
    writeShortBytes(writer, entry.key)
    writer.u8((entry.live ? 1 : 0) | (entry.digest.length === 16 ? 2 : 0) | (entry.conflict ? 4 : 0))
    writer.raw(entry.digest.length === 16 ? entry.digest : NOTHING)
  }
}

function decodeKeyPage(id: number, body: ByteReader): KeyPage {
  const code = readStatus(body)
  const flags = body.u8()
  if (flags > 3) throw new WireError('an unknown flag is set')
  const state = body.bytes()
  const keys = []
  for (let left = body.count(4); left > 0; left--) {
    const key = bounded(body.raw(body.u16()), limits.keyBytes)
    const bits = body.u8()
    keys.push({
      key,
      live: (bits & 1) !== 0,
      conflict: (bits & 4) !== 0,
      digest: body.raw((bits & 2) !== 0 ? 16 : 0),
    })
  }
  return {
    type: 'keyPage',
    id,
    status: code,
    incomplete: (flags & 1) !== 0,
    state,
    keys,
    done: (flags & 2) !== 0,
  }
}
