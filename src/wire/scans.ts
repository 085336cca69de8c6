/** Messages that page through rows, keys and bucket names, with their codecs. */

import { limits } from '../common/limits.js'
import {
  type ByteReader,
  type ByteWriter,
  bounded,
  type Digest64,
  WireError,
  writeShortBytes,
} from '../formats/bytes.js'
import {
  bytes,
  counted,
  digest64,
  type Field,
  flag,
  nodeIds,
  record,
  rest,
  rowKey,
  shortBytes,
  text,
  u32,
} from '../formats/layout.js'
import { Copy } from '../formats/record-fields.js'
import { type Body, familyCodec, type ReplicaStatus, readStatus, trailing } from './fields.js'

/** Asks for a page of rows. Several may be in flight. */
export interface PartitionRead {
  readonly type: 'partitionRead'
  readonly id: number
  /** The digest of the partitions up to `end`. */
  readonly ring: Digest64
  readonly from: Uint8Array
  /** The range ends before this partition. */
  readonly end: number
  readonly maxRows: number
  readonly maxBytes: number
}

export interface RangeRows {
  readonly type: 'rangeRows'
  readonly id: number
  readonly status: ReplicaStatus
  readonly incomplete: boolean
  /** On an incomplete page: the sender's `Copy` of each partition that the page touches. */
  readonly copies?: Uint8Array
  /** Where the scan goes on; empty = the range is finished. */
  readonly next: Uint8Array
  readonly rows: readonly { readonly rowKey: Uint8Array; readonly object: Uint8Array }[]
}
interface Timed {
  /** How long the asker still waits. */
  readonly leftMs?: number | undefined
}
export interface ListKeys extends Timed {
  readonly type: 'listKeys'
  readonly id: number
  readonly ring: Digest64
  readonly bucket: Uint8Array
  readonly prefix: Uint8Array
  /** Empty = from the start. */
  readonly after: Uint8Array
  readonly limit: number
  /**
   * Leave out the rows that have only tombstones and expired versions, except the last of an unfinished page. It is
   * written behind `leftMs`, and needs that.
   */
  readonly omitsEnded?: boolean | undefined
  /**
   * The digest of the asker's own page (protocol/coordinator/page-digest.ts). The asker owns all keys of the range, so
   * the answer has no values. It is empty in a node's question to itself.
   * It needs `leftMs` and `WIRE_NEEDED.pageDigests`.
   */
  readonly digest?: Uint8Array | undefined
}
/** Like `ListKeys`, and answered like it. */
export interface ListRange extends Omit<ListKeys, 'type'> {
  readonly type: 'listRange'
  /** Included and excluded; empty = no bound. */
  readonly start: Uint8Array
  readonly end: Uint8Array
  readonly reverse: boolean
  /** 0: no values. Otherwise the page ends with the live row that reaches this many bytes, sent or not. */
  readonly valueBytes: number
  /** Ids of the members that are not expected to answer. Others send their values. */
  readonly skipped: readonly string[]
}
/**
 * Lists an index. Its bounds, and the keys of its answer, are positions (protocol/indexes/terms.ts).
 * The prefix tells whether the grouped index is meant.
 */
export interface ListIndex extends Omit<ListRange, 'type'> {
  readonly type: 'listIndex'
  readonly field: string
  /** For several terms: only these positions, lowest first. It is written behind `omitsEnded`, and needs that. */
  readonly spans?: readonly PositionSpan[] | undefined
}
/** Empty means no bound. */
export type PositionSpan = Pick<ListRange, 'prefix' | 'start' | 'end'>
/** What one member holds of a key. */
export interface KeyState {
  readonly key: Uint8Array
  /** A live version is in its object. */
  readonly live: boolean
  /** 16 bytes over its versions, or with values over the whole object; empty = unreadable. */
  readonly digest: Uint8Array
  /** A reader is shown several values. */
  readonly conflict?: boolean
  /** Only if values were asked for, and this member is the one to send it. */
  readonly object?: Uint8Array
  /** Of an object in this node's own cache. It is never sent. */
  readonly note?: Note | undefined
}
/** Room for one mark of 64 bits beside a cached row. */
export interface Note {
  hasMark(high: number, low: number): boolean
  setMark(high: number, low: number): void
}
export interface KeyPage {
  readonly type: 'keyPage'
  readonly id: number
  readonly status: ReplicaStatus
  readonly incomplete: boolean
  /** With `stale`, the membership. With `ok`, a report on moves (protocol/membership/cutovers.ts). */
  readonly state: Uint8Array
  readonly keys: readonly KeyState[]
  readonly done: boolean
  /** Why the member cannot list an index. The page is then empty and incomplete. */
  readonly index?: 'unknown' | 'building'
  /** The page has the question's digest, so its keys are left out. */
  readonly isSame?: true | undefined
}
/** The first `limit` names of buckets from `from` (included) to `to` (excluded), in byte order. */
export interface BucketRange {
  readonly from: Uint8Array
  readonly to: Uint8Array
  readonly limit: number
}

export interface ListFirstKeys extends BucketRange, Timed {
  readonly type: 'listFirstKeys'
  readonly id: number
  readonly ring: Digest64
}
export interface FirstKeys {
  readonly type: 'firstKeys'
  readonly id: number
  /** Names may be missing: the scan failed, or the node is being refilled. */
  readonly incomplete: boolean
  /** Each with the sender's first key in it. */
  readonly buckets: readonly { readonly bucket: Uint8Array; readonly first: KeyState }[]
}

export type ScanMessage =
  PartitionRead | RangeRows | ListKeys | ListRange | ListIndex | KeyPage | ListFirstKeys | FirstKeys

const NOTHING = new Uint8Array(0)

/** A key after a term, each of whose bytes may be escaped. A grouped index has one more tag. */
const POSITION_BYTES = 3 + 2 * limits.indexTermBytes + limits.keyBytes
const INDEX_STATES = [undefined, 'unknown', 'building'] as const

const position = bytes(POSITION_BYTES)
const keyBytes = bytes(limits.keyBytes)
const bucketBytes = bytes(limits.bucketBytes)
const rangePage = record({ next: shortBytes(), rows: counted(record({ rowKey, object: bytes() }), 9) })
const keyState: Field<KeyState> = { write: writeKeyState, read: readKeyState }
const keyStates = counted(keyState, 4)
const ofPrefix = { ring: digest64, limit: u32, bucket: bucketBytes, prefix: keyBytes, after: keyBytes }
const leftMs = trailing(u32)
const omitsEnded = trailing(flag)
/** Its tag is no value of the flag that follows. */
const DIGEST_TAG = 2
const digest: Field<Uint8Array | undefined> = {
  write(writer, value) {
    if (value === undefined) return
    writer.u8(DIGEST_TAG)
    writer.raw(value)
  },
  read: (body) => (body.skipIf(DIGEST_TAG) ? body.raw(16) : undefined),
}
const IS_SAME = 16

export const SCAN_CODEC = familyCodec<ScanMessage>({
  partitionRead: { ring: digest64, maxRows: u32, maxBytes: u32, end: u32, from: rest },
  rangeRows: { write: encodeRangeRows, read: decodeRangeRows },
  listKeys: { ...ofPrefix, leftMs, digest, omitsEnded },
  listRange: {
    ...ofPrefix,
    start: keyBytes,
    end: keyBytes,
    reverse: flag,
    valueBytes: u32,
    skipped: nodeIds,
    leftMs,
    digest,
    omitsEnded,
  },
  listIndex: {
    ...ofPrefix,
    prefix: position,
    after: position,
    start: position,
    end: position,
    reverse: flag,
    valueBytes: u32,
    skipped: nodeIds,
    field: text(limits.indexFieldBytes),
    leftMs,
    digest,
    omitsEnded,
    spans: trailing(counted(record({ prefix: position, start: position, end: position }), 12)),
  },
  keyPage: { write: encodeKeyPage, read: decodeKeyPage },
  listFirstKeys: { limit: u32, from: keyBytes, to: keyBytes, ring: digest64, leftMs },
  firstKeys: { incomplete: flag, buckets: counted(record({ bucket: bucketBytes, first: keyState }), 8) },
})

function encodeRangeRows(writer: ByteWriter, message: Body<RangeRows>): void {
  writer.u8(message.status)
  writer.u8((message.incomplete ? 1 : 0) | (message.copies === undefined ? 0 : 2))
  if (message.copies !== undefined) writer.bytes(message.copies)
  rangePage.write(writer, message)
}

function decodeRangeRows(body: ByteReader): Body<RangeRows> {
  const code = readStatus(body)
  const flags = body.u8()
  const copies = (flags & 2) === 0 ? undefined : body.bytes()
  if (flags > 3 || copies?.some((copy) => copy > Copy.whole)) throw new WireError('an unknown flag is set')
  return { status: code, incomplete: (flags & 1) !== 0, ...(copies && { copies }), ...rangePage.read(body) }
}

function encodeKeyPage(writer: ByteWriter, message: Body<KeyPage>): void {
  writer.u8(message.status)
  const why = message.isSame ? IS_SAME : INDEX_STATES.indexOf(message.index) << 2
  writer.u8((message.incomplete ? 1 : 0) | (message.done ? 2 : 0) | why)
  writer.bytes(message.state)
  keyStates.write(writer, message.keys)
}

function decodeKeyPage(body: ByteReader): Body<KeyPage> {
  const code = readStatus(body)
  const flags = body.u8()
  const index = INDEX_STATES[flags >> 2]
  const isSame = (flags & ~3) === IS_SAME
  if (flags > 3 && index === undefined && !isSame) throw new WireError('an unknown flag is set')
  const state = body.bytes()
  const keys = keyStates.read(body)
  const page = { status: code, incomplete: (flags & 1) !== 0, state, keys, done: (flags & 2) !== 0 }
  if (isSame) return { isSame, ...page }
  return index === undefined ? page : { ...page, index }
}

function writeKeyState(writer: ByteWriter, { key, live, digest, conflict, object }: KeyState): void {
  writeShortBytes(writer, key)
  writer.u8((live ? 1 : 0) | (digest.length === 16 ? 2 : 0) | (conflict ? 4 : 0) | (object ? 8 : 0))
  writer.raw(digest.length === 16 ? digest : NOTHING)
  if (object !== undefined) writer.bytes(object)
}

function readKeyState(body: ByteReader): KeyState {
  const key = bounded(body.raw(body.u16()), POSITION_BYTES)
  const bits = body.u8()
  const digest = body.raw((bits & 2) !== 0 ? 16 : 0)
  const [live, conflict] = [(bits & 1) !== 0, (bits & 4) !== 0]
  if ((bits & 8) === 0) return { key, live, conflict, digest }
  return { key, live, conflict, digest, object: body.bytes() }
}
