/**
 * Messages between nodes: the table of all types, and the messages of reads and writes with their codecs. Every other
 * family has its own file here. A frame holds a batch of messages; each message is
 *
 *   u8 type, u32 id, u32 length of the body, body
 *
 * The asker chooses `id`, and the answer quotes it. `ring` is the digest of the sender's placement table; a node with
 * another table answers `stale` with its membership state. Deadlines are sent as time left, never as clock readings.
 */

import { limits } from '../limits.js'
import { decodeEntropy, type EntropyMessage, encodeEntropy } from './anti-entropy.js'
import {
  asFlag,
  ByteReader,
  type ByteWriter,
  bounded,
  type Digest64,
  type RemoteFailure,
  type ReplicaStatus,
  readDigest64,
  readExpiryMs,
  readFailure,
  readRest,
  readRowKey,
  readStatus,
  WireError,
  writeDigest64,
  writeFailure,
  writeShortBytes,
} from './bytes.js'
import { decodeProxy, encodeProxy, type ProxyMessage } from './member-proxy.js'
import { decodeMembership, encodeMembership, type MembershipMessage } from './membership.js'
import { decodeScan, encodeScan, type ScanMessage } from './scans.js'
import { decodeGc, encodeGc, type GcMessage } from './tombstone-gc.js'
import { decodeWatch, encodeWatch, type WatchMessage } from './watch.js'

export type * from './anti-entropy.js'
export { type Digest64, type RemoteFailure, ReplicaStatus } from './bytes.js'
export type * from './member-proxy.js'
export type * from './membership.js'
export type * from './scans.js'
export type * from './tombstone-gc.js'
export type * from './watch.js'

/** Their numbers on the wire: append, never renumber. */
const MESSAGE_NUMBERS = {
  replicaWrite: 1,
  replicaWritten: 2,
  replicaRead: 3,
  replicaRow: 4,
  forwardRead: 5,
  forwardReadDone: 6,
  forwardWrite: 7,
  forwardWriteDone: 8,
  rangeRead: 9,
  rangeRows: 10,
  listKeys: 11,
  keyPage: 12,
  ping: 13,
  pong: 14,
  forwardOffer: 15,
  forwardAccept: 16,
  hintedWrite: 17,
  gossipDigest: 20,
  gossipState: 21,
  joinRequest: 22,
  joinAnswer: 23,
  joinPrepare: 24,
  joinPrepared: 25,
  joinAbort: 26,
  gossipSummary: 27,
  gossipNews: 28,
  birth: 29,
  tokensDigest: 30,
  tokensKnown: 31,
  treeRoots: 40,
  treeRootsFound: 41,
  treeNodes: 42,
  treeNodesFound: 43,
  segmentKeys: 44,
  segmentKeysFound: 45,
  segmentRows: 46,
  segmentRowsFound: 47,
  gcAsk: 48,
  gcAnswer: 49,
  gcAgree: 50,
  gcDrop: 51,
  gcDropped: 52,
  gcFlush: 53,
  gcFlushed: 54,
  proxyRequest: 56,
  proxyAnswer: 57,
  proxyAck: 58,
  expiryAsk: 60,
  tokensProposed: 75,
  listBuckets: 80,
  bucketPage: 81,
  watchSubscribe: 90,
  watchCancel: 91,
  watchDropped: 92,
  watchChanges: 93,
  watchReplay: 94,
  watchReplayed: 95,
  watchScan: 96,
  watchRows: 97,
  removalAsk: 100,
  lossesKnown: 110,
} as const
export type MessageType = keyof typeof MESSAGE_NUMBERS

export interface ReplicaWrite {
  readonly type: 'replicaWrite'
  readonly id: number
  readonly leftMs: number
  readonly ring: Digest64
  readonly rowKey: Uint8Array
  readonly object: Uint8Array
  /** Answer only when the write is on disk, whatever the durability mode. */
  readonly durable: boolean
}
export interface ReplicaWritten {
  readonly type: 'replicaWritten'
  readonly id: number
  readonly status: ReplicaStatus
  /** Only with `stale`. */
  readonly state: Uint8Array
}
export interface ReplicaRead {
  readonly type: 'replicaRead'
  readonly id: number
  readonly leftMs: number
  readonly ring: Digest64
  readonly rowKey: Uint8Array
  /** 16 bytes: digest of the asker's own object; all zero = it has none; empty = send the object in any case. */
  readonly digest: Uint8Array
}
export interface ReplicaRow {
  readonly type: 'replicaRow'
  readonly id: number
  readonly status: ReplicaStatus
  /** This replica may lack rows or versions. Its versions are merged, but it does not count towards R. */
  readonly incomplete: boolean
  readonly object: Uint8Array
  readonly state: Uint8Array
}
export interface ForwardRead {
  readonly type: 'forwardRead'
  readonly id: number
  readonly leftMs: number
  readonly rowKey: Uint8Array
  /** 0 = the default quorum; 255 = all (from wire version 2 on). */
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
      }
}
export interface ForwardWrite {
  readonly type: 'forwardWrite'
  readonly id: number
  readonly leftMs: number
  readonly rowKey: Uint8Array
  /** 0 = the default quorum; 255 = all (from wire version 2 on). */
  readonly w: number
  readonly tombstone: boolean
  readonly blind: boolean
  /** A put without a context that replaces what its coordinator reads (from wire version 4 on). */
  readonly replaces: boolean
  readonly returnObject: boolean
  /** Only owners count. */
  readonly strict: boolean
  readonly wallMs: number
  /** When the value expires, in wall milliseconds; absent or 0: never (from wire version 9 on). */
  readonly expiryMs?: number
  /** A touch: it raises expiry times to `expiryMs` and writes no version (from wire version 9 on). */
  readonly touches?: boolean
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
      }
}
export interface Ping {
  readonly type: 'ping'
  readonly id: number
}
export interface Pong {
  readonly type: 'pong'
  readonly id: number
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
/** A write for an owner that is down, to be stored durably as a hint and replayed later. Answered by ReplicaWritten. */
export interface HintedWrite {
  readonly type: 'hintedWrite'
  readonly id: number
  readonly leftMs: number
  readonly ring: Digest64
  /** Node id of the owner, 32 hex digits. */
  readonly target: string
  readonly rowKey: Uint8Array
  readonly object: Uint8Array
}
export type Message =
  | ReplicaWrite
  | ReplicaWritten
  | ReplicaRead
  | ReplicaRow
  | ForwardRead
  | ForwardReadDone
  | ForwardWrite
  | ForwardWriteDone
  | Ping
  | Pong
  | ForwardOffer
  | ForwardAccept
  | HintedWrite
  | GcMessage
  | ProxyMessage
  | ScanMessage
  | MembershipMessage
  | EntropyMessage
  | WatchMessage

/** Appends one message with its head. Each peer has one writer for a turn, so bytes are copied only once. */
export function encodeMessage(writer: ByteWriter, message: Message): void {
  writer.u8(MESSAGE_NUMBERS[message.type])
  writer.u32(message.id)
  const lengthAt = writer.length
  writer.u32(0)
  encodeBody(writer, message)
  writer.patchU32(lengthAt, writer.length - lengthAt - 4)
}

function encodeBody(writer: ByteWriter, message: Message): void {
  switch (message.type) {
    case 'replicaWrite':
      return encodeReplicaWrite(writer, message)
    case 'replicaWritten':
      writer.u8(message.status)
      writer.raw(message.state)
      return
    case 'replicaRead':
      return encodeReplicaRead(writer, message)
    case 'replicaRow':
      return encodeReplicaRow(writer, message)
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
    case 'rangeRead':
    case 'rangeRows':
    case 'listKeys':
    case 'keyPage':
    case 'listBuckets':
    case 'bucketPage':
      return encodeScan(writer, message)
    case 'ping':
    case 'pong':
    case 'forwardOffer':
    case 'forwardAccept':
      return
    case 'hintedWrite':
      return encodeHintedWrite(writer, message)
    case 'gossipDigest':
    case 'tokensDigest':
    case 'tokensProposed':
    case 'tokensKnown':
    case 'lossesKnown':
    case 'gossipState':
    case 'joinRequest':
    case 'joinAnswer':
    case 'joinPrepare':
    case 'joinPrepared':
    case 'joinAbort':
    case 'gossipSummary':
    case 'gossipNews':
    case 'birth':
      return encodeMembership(writer, message)
    case 'gcAsk':
    case 'expiryAsk':
    case 'removalAsk':
    case 'gcAnswer':
    case 'gcAgree':
    case 'gcDrop':
    case 'gcDropped':
    case 'gcFlush':
    case 'gcFlushed':
      return encodeGc(writer, message)
    case 'proxyRequest':
    case 'proxyAnswer':
    case 'proxyAck':
      return encodeProxy(writer, message)
    case 'watchSubscribe':
    case 'watchCancel':
    case 'watchDropped':
    case 'watchChanges':
    case 'watchReplay':
    case 'watchReplayed':
    case 'watchScan':
    case 'watchRows':
      return encodeWatch(writer, message)
    default:
      return encodeEntropy(writer, message)
  }
}

const NOTHING = Buffer.alloc(0)
/** Message types by number; sparse. */
const NAMES: (MessageType | undefined)[] = []
for (const name of Object.keys(MESSAGE_NUMBERS) as MessageType[]) NAMES[MESSAGE_NUMBERS[name]] = name
/**
 * Decodes a frame and gives each message to `take`. Byte fields are views of the frame. Throws WireError at the first
 * malformed message, and nothing else.
 */
export function decodeBatch(frame: Uint8Array, take: (message: Message) => void): void {
  const reader = new ByteReader(frame)
  while (reader.left > 0) {
    const number = reader.u8()
    const id = reader.u32()
    const end = reader.enter(reader.u32())
    const message = decodeBody(typeOf(number), id, reader)
    reader.leave(end)
    take(message)
  }
}

function typeOf(number: number): MessageType {
  const type = NAMES[number]
  if (type === undefined) throw new WireError(`message type ${number} is unknown`)
  return type
}

function decodeBody(type: MessageType, id: number, body: ByteReader): Message {
  switch (type) {
    case 'replicaWrite':
      return {
        type,
        id,
        durable: asFlag(body.u8()),
        leftMs: body.u32(),
        ring: readDigest64(body),
        rowKey: readRowKey(body, body.u16()),
        object: readRest(body),
      }
    case 'replicaWritten':
      return { type, id, status: readStatus(body), state: readRest(body) }
    case 'replicaRead':
      return {
        type,
        id,
        leftMs: body.u32(),
        ring: readDigest64(body),
        rowKey: readRowKey(body, body.u16()),
        digest: readDigest(body),
      }
    case 'replicaRow':
      return decodeReplicaRow(id, body)
    case 'forwardRead':
      return decodeForwardRead(id, body)
    case 'forwardReadDone':
      return decodeForwardReadDone(id, body)
    case 'forwardWrite':
      return decodeForwardWrite(id, body)
    case 'forwardWriteDone':
      return decodeForwardWriteDone(id, body)
    case 'rangeRead':
    case 'rangeRows':
    case 'listKeys':
    case 'keyPage':
    case 'listBuckets':
    case 'bucketPage':
      return decodeScan(type, id, body)
    case 'ping':
    case 'pong':
    case 'forwardOffer':
    case 'forwardAccept':
      return { type, id }
    case 'hintedWrite':
      return decodeHintedWrite(id, body)
    case 'gossipDigest':
    case 'tokensDigest':
    case 'tokensProposed':
    case 'tokensKnown':
    case 'lossesKnown':
    case 'gossipState':
    case 'joinRequest':
    case 'joinAnswer':
    case 'joinPrepare':
    case 'joinPrepared':
    case 'joinAbort':
    case 'gossipSummary':
    case 'gossipNews':
    case 'birth':
      return decodeMembership(type, id, body)
    case 'gcAsk':
    case 'expiryAsk':
    case 'removalAsk':
    case 'gcAnswer':
    case 'gcAgree':
    case 'gcDrop':
    case 'gcDropped':
    case 'gcFlush':
    case 'gcFlushed':
      return decodeGc(type, id, body)
    case 'proxyRequest':
    case 'proxyAnswer':
    case 'proxyAck':
      return decodeProxy(type, id, body)
    case 'watchSubscribe':
    case 'watchCancel':
    case 'watchDropped':
    case 'watchChanges':
    case 'watchReplay':
    case 'watchReplayed':
    case 'watchScan':
    case 'watchRows':
      return decodeWatch(type, id, body)
    default:
      return decodeEntropy(type, id, body)
  }
}

function readDigest(body: ByteReader): Buffer {
  const digest = readRest(body)
  if (digest.length !== 0 && digest.length !== 16) throw new WireError('a digest has 16 bytes')
  return digest
}

function encodeReplicaWrite(writer: ByteWriter, message: ReplicaWrite): void {
  writer.u8(message.durable ? 1 : 0)
  writer.u32(message.leftMs)
  writeDigest64(writer, message.ring)
  writeShortBytes(writer, message.rowKey)
  writer.raw(message.object)
}

function encodeHintedWrite(writer: ByteWriter, message: HintedWrite): void {
  writer.u32(message.leftMs)
  writeDigest64(writer, message.ring)
  writer.text(message.target)
  writeShortBytes(writer, message.rowKey)
  writer.raw(message.object)
}

function decodeHintedWrite(id: number, body: ByteReader): HintedWrite {
  const leftMs = body.u32()
  const ring = readDigest64(body)
  const target = body.text(64)
  return {
    type: 'hintedWrite',
    id,
    leftMs,
    ring,
    target,
    rowKey: readRowKey(body, body.u16()),
    object: readRest(body),
  }
}

function encodeReplicaRead(writer: ByteWriter, message: ReplicaRead): void {
  writer.u32(message.leftMs)
  writeDigest64(writer, message.ring)
  writeShortBytes(writer, message.rowKey)
  writer.raw(message.digest)
}

function encodeReplicaRow(writer: ByteWriter, message: ReplicaRow): void {
  writer.u8(message.status)
  writer.u8(message.incomplete ? 1 : 0)
  writer.raw(message.state.length > 0 ? message.state : message.object)
}

function decodeReplicaRow(id: number, body: ByteReader): ReplicaRow {
  const code = readStatus(body)
  const incomplete = asFlag(body.u8())
  const bytes = readRest(body)
  return {
    type: 'replicaRow',
    id,
    status: code,
    incomplete,
    object: code === 4 ? NOTHING : bytes,
    state: code === 4 ? bytes : NOTHING,
  }
}

function decodeForwardRead(id: number, body: ByteReader): ForwardRead {
  const leftMs = body.u32()
  const r = body.u8()
  const strict = asFlag(body.u8())
  return { type: 'forwardRead', id, leftMs, r, strict, rowKey: readRowKey(body, body.left) }
}

function encodeForwardReadDone(writer: ByteWriter, { outcome }: ForwardReadDone): void {
  if (outcome.status === 'error') return writeFailure(writer, outcome)
  writer.u8(outcome.known ? 1 : 0)
  writer.text(outcome.fastest)
  writer.raw(outcome.object)
}

function decodeForwardReadDone(id: number, body: ByteReader): ForwardReadDone {
  const known = body.u8()
  if (known === 255) return { type: 'forwardReadDone', id, outcome: readFailure(body) }
  const fastest = body.text(64)
  return {
    type: 'forwardReadDone',
    id,
    outcome: { status: 'ok', known: asFlag(known), fastest, object: readRest(body) },
  }
}

function encodeForwardWrite(writer: ByteWriter, message: ForwardWrite): void {
  const { expiryMs = 0 } = message
  writer.u32(message.leftMs)
  writer.u8(message.w)
  writer.u8(
    (message.tombstone ? 1 : 0) |
      (message.blind ? 2 : 0) |
      (message.returnObject ? 4 : 0) |
      (message.strict ? 8 : 0) |
      (message.replaces ? 16 : 0) |
      (expiryMs > 0 ? 32 : 0) |
      (message.touches ? 64 : 0),
  )
  if (expiryMs > 0) writer.u53(expiryMs)
  writer.u53(message.wallMs)
  writeShortBytes(writer, message.rowKey)
  writer.u8(message.operation.length)
  writer.raw(message.operation)
  writer.bytes(message.context)
  writer.bytes(message.attributes)
  writer.raw(message.value)
}

function decodeForwardWrite(id: number, body: ByteReader): ForwardWrite {
  const leftMs = body.u32()
  const w = body.u8()
  const flags = body.u8()
  if (flags > 127) throw new WireError('an unknown flag is set')
  const expiryMs = (flags & 32) === 0 ? 0 : readExpiryMs(body)
  const touches = (flags & 64) !== 0
  if (touches && expiryMs === 0) throw new WireError('a touch names an end')
  const write: ForwardWrite = {
    type: 'forwardWrite',
    id,
    leftMs,
    w,
    tombstone: (flags & 1) !== 0,
    blind: (flags & 2) !== 0,
    returnObject: (flags & 4) !== 0,
    strict: (flags & 8) !== 0,
    replaces: (flags & 16) !== 0,
    wallMs: body.u53(),
    rowKey: readRowKey(body, body.u16()),
    operation: bounded(body.raw(body.u8()), limits.operationBytes),
    context: body.bytes(),
    attributes: bounded(body.bytes(), limits.attributesBytes),
    value: bounded(readRest(body), limits.valueBytesCeiling),
  }
  return expiryMs === 0 ? write : { ...write, expiryMs, touches }
}

function encodeForwardWriteDone(writer: ByteWriter, { outcome }: ForwardWriteDone): void {
  if (outcome.status === 'error') return writeFailure(writer, outcome)
  writer.u8(outcome.known ? 1 : 0)
  writer.text(outcome.fastest)
  writer.bytes(outcome.context)
  writer.raw(outcome.object)
}

function decodeForwardWriteDone(id: number, body: ByteReader): ForwardWriteDone {
  const known = body.u8()
  if (known === 255) return { type: 'forwardWriteDone', id, outcome: readFailure(body) }
  const fastest = body.text(64)
  const context = body.bytes()
  return {
    type: 'forwardWriteDone',
    id,
    outcome: { status: 'ok', known: asFlag(known), fastest, context, object: readRest(body) },
  }
}
