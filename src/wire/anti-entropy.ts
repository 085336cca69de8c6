/** Messages with which two owners compare their hash trees (types 40 to 47), and their codecs. */
import {
  type ByteReader,
  type ByteWriter,
  type Digest64,
  type ReplicaStatus,
  readDigest64,
  readRowKey,
  readStatus,
  WireError,
  writeDigest64,
  writeShortBytes,
} from './bytes.js'

/**
 * Asks whether the trees of one chunk of partitions are equal. Chunks divide the partitions that both own, in order
 * (src/protocol/anti-entropy).
 */
export interface TreeRoots {
  readonly type: 'treeRoots'
  readonly id: number
  readonly ring: Digest64
  readonly chunk: number
  /** 16 bytes over the roots of all partitions of the chunk. */
  readonly digest: Uint8Array
}
export interface TreeRootsFound {
  readonly type: 'treeRootsFound'
  readonly id: number
  /** `same`, or `ok` with the answerer's roots. */
  readonly status: ReplicaStatus
  /** This replica may lack some of the requested rows. */
  readonly incomplete: boolean
  /** 16 bytes for each partition of the chunk. */
  readonly roots: Uint8Array
}
/** A node of a partition's hash tree, whose children are requested. */
export interface TreePosition {
  readonly partition: number
  /** 0 = the root. */
  readonly level: number
  readonly node: number
}
export interface TreeNodes {
  readonly type: 'treeNodes'
  readonly id: number
  readonly ring: Digest64
  readonly places: readonly TreePosition[]
}
export interface TreeNodesFound {
  readonly type: 'treeNodesFound'
  readonly id: number
  readonly status: ReplicaStatus
  /** This replica may lack some of the requested rows. */
  readonly incomplete: boolean
  /** 16 bytes for each node, in the order requested. */
  readonly nodes: Uint8Array
}
export interface SegmentKeys {
  readonly type: 'segmentKeys'
  readonly id: number
  readonly ring: Digest64
  /** The row key to begin at; empty = the first. */
  readonly from: Uint8Array
  /** Numbers of segments, counted over the whole ring, rising. */
  readonly segments: readonly number[]
}
export interface SegmentKeysFound {
  readonly type: 'segmentKeysFound'
  readonly id: number
  readonly status: ReplicaStatus
  /** This replica may lack some of the requested rows. */
  readonly incomplete: boolean
  /** Where the list goes on; empty = nothing more in these segments. */
  readonly next: Uint8Array
  /** Rising, each with the 16-byte digest of its object; all zero = unreadable here. */
  readonly keys: readonly { readonly rowKey: Uint8Array; readonly digest: Uint8Array }[]
}
export interface SegmentRows {
  readonly type: 'segmentRows'
  readonly id: number
  readonly ring: Digest64
  /** Each with the metadata of the asker's object; empty if it has none. */
  readonly keys: readonly { readonly rowKey: Uint8Array; readonly metadata: Uint8Array }[]
}
export interface SegmentRowsFound {
  readonly type: 'segmentRowsFound'
  readonly id: number
  readonly status: ReplicaStatus
  /** This replica may lack some of the requested rows. */
  readonly incomplete: boolean
  /**
   * Answers the first requested keys, at least one. `object` is empty unless the asker lacks part of it. `wants` is
   * set if the answerer lacks part of the asker's.
   */
  readonly rows: readonly { readonly wants: boolean; readonly object: Uint8Array }[]
}

export type EntropyMessage =
  | TreeRoots
  | TreeRootsFound
  | TreeNodes
  | TreeNodesFound
  | SegmentKeys
  | SegmentKeysFound
  | SegmentRows
  | SegmentRowsFound

const DIGEST_BYTES = 16
const POSITION_BYTES = 7
const SEGMENT_BYTES = 4

export function encodeEntropy(writer: ByteWriter, message: EntropyMessage): void {
  switch (message.type) {
    case 'treeRoots':
      writeDigest64(writer, message.ring)
      writer.u32(message.chunk)
      writer.raw(message.digest)
      return
    case 'treeRootsFound':
      writeHead(writer, message)
      writer.raw(message.roots)
      return
    case 'treeNodes':
      writeDigest64(writer, message.ring)
      for (const place of message.places) encodePosition(writer, place)
      return
    case 'treeNodesFound':
      writeHead(writer, message)
      writer.raw(message.nodes)
      return
    case 'segmentKeys':
      writeDigest64(writer, message.ring)
      writeShortBytes(writer, message.from)
      for (const segment of message.segments) writer.u32(segment)
      return
    case 'segmentKeysFound':
      writeHead(writer, message)
      writeShortBytes(writer, message.next)
      for (const { rowKey, digest } of message.keys) {
        writeShortBytes(writer, rowKey)
        writer.raw(digest)
      }
      return
    case 'segmentRows':
      writeDigest64(writer, message.ring)
      for (const { rowKey, metadata } of message.keys) {
        writeShortBytes(writer, rowKey)
        writer.bytes(metadata)
      }
      return
    case 'segmentRowsFound':
      writeHead(writer, message)
      for (const { wants, object } of message.rows) {
        writer.u8(wants ? 1 : 0)
        writer.bytes(object)
      }
      return
    default:
      message satisfies never
  }
}

export function decodeEntropy(type: EntropyMessage['type'], id: number, body: ByteReader): EntropyMessage {
  switch (type) {
    case 'treeRoots':
      return { type, id, ring: readDigest64(body), chunk: body.u32(), digest: body.raw(DIGEST_BYTES) }
    case 'treeRootsFound':
      return { type, id, ...readHead(body), roots: nodes(body) }
    case 'treeNodes':
      return { type, id, ring: readDigest64(body), places: all(body, POSITION_BYTES, decodePosition) }
    case 'treeNodesFound':
      return { type, id, ...readHead(body), nodes: nodes(body) }
    case 'segmentKeys':
      return {
        type,
        id,
        ring: readDigest64(body),
        from: body.raw(body.u16()),
        segments: all(body, SEGMENT_BYTES, (reader) => reader.u32()),
      }
    case 'segmentKeysFound':
      return keysFound(id, body)
    case 'segmentRows':
      return segmentRows(id, body)
    case 'segmentRowsFound':
      return rowsFound(id, body)
  }
}

interface Head {
  readonly status: ReplicaStatus
  readonly incomplete: boolean
}

function writeHead(writer: ByteWriter, { status, incomplete }: Head): void {
  writer.u8(status)
  writer.u8(incomplete ? 1 : 0)
}

function readHead(body: ByteReader): Head {
  const status = readStatus(body)
  const incomplete = body.u8()
  if (incomplete > 1) throw new WireError('a flag is 0 or 1')
  return { status, incomplete: incomplete === 1 }
}

function encodePosition(writer: ByteWriter, { partition, level, node }: TreePosition): void {
  writer.u16(partition)
  writer.u8(level)
  writer.u32(node)
}

function decodePosition(body: ByteReader): TreePosition {
  return { partition: body.u16(), level: body.u8(), node: body.u32() }
}

function nodes(body: ByteReader): Buffer {
  if (body.left % DIGEST_BYTES !== 0) throw new WireError('the nodes of a tree have 16 bytes each')
  return body.raw(body.left)
}

/** Items of one size up to the end. */
function all<T>(body: ByteReader, itemBytes: number, read: (body: ByteReader) => T): T[] {
  if (body.left % itemBytes !== 0) throw new WireError('bytes are left over')
  return Array.from({ length: body.left / itemBytes }, () => read(body))
}

function keysFound(id: number, body: ByteReader): SegmentKeysFound {
  const head = readHead(body)
  const next = body.raw(body.u16())
  const keys = []
  while (body.left > 0) keys.push({ rowKey: readRowKey(body, body.u16()), digest: body.raw(DIGEST_BYTES) })
  return { type: 'segmentKeysFound', id, ...head, next, keys }
}

function segmentRows(id: number, body: ByteReader): SegmentRows {
  const digest = readDigest64(body)
  const keys = []
  while (body.left > 0) keys.push({ rowKey: readRowKey(body, body.u16()), metadata: body.bytes() })
  return { type: 'segmentRows', id, ring: digest, keys }
}

function rowsFound(id: number, body: ByteReader): SegmentRowsFound {
  const head = readHead(body)
  const rows = []
  while (body.left > 0) {
    const wants = body.u8()
    if (wants > 1) throw new WireError('a flag is 0 or 1')
    rows.push({ wants: wants === 1, object: body.bytes() })
  }
  return { type: 'segmentRowsFound', id, ...head, rows }
}
