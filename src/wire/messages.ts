/**
 * Messages between nodes: the table of all types, and the messages of reads and writes with their codecs. Every other
 * family has its own file here. A frame holds a batch of messages; each message is
 *
 *   u8 type, u32 id, u32 length of the body, body
 *
 * The asker chooses `id`, and the answer quotes it. `ring` is the digest of the sender's placement table; a node with
 * another table answers `stale` with its membership state. Deadlines are sent as time left, never as clock readings.
 */

import { limits } from '../common/limits.js'
import {
  asFlag,
  ByteReader,
  type ByteWriter,
  bounded,
  type Digest64,
  readDigest64,
  readRest,
  readRowKey,
  WireError,
  writeDigest64,
  writeShortBytes,
} from '../formats/bytes.js'
import { ENTROPY_CODEC, type EntropyMessage } from './anti-entropy.js'
import { type AtomicMessage, decodeAtomic, encodeAtomic } from './atomic.js'
import type { FamilyCodec } from './fields.js'
import {
  type RemoteFailure,
  type ReplicaStatus,
  readExpiryMs,
  readFailure,
  readStatus,
  writeFailure,
} from './fields.js'
import { HEALTH_CODEC, type HealthMessage } from './health.js'
import { PROXY_CODEC, type ProxyMessage } from './member-proxy.js'
import { MEMBERSHIP_CODEC, type MembershipMessage } from './membership.js'
import { type MessagePart, PART_CODEC } from './parts.js'
import { SCAN_CODEC, type ScanMessage } from './scans.js'
import { STANDING_CODEC, type StandingMessage } from './standing.js'
import { TIME_CODEC, type TimeMessage } from './time.js'
import { GC_CODEC, type GcMessage } from './tombstone-gc.js'
import { WATCH_CODEC, type WatchMessage } from './watch.js'

export type { Digest64 } from '../formats/bytes.js'
export type * from './anti-entropy.js'
export type * from './atomic.js'
export { type RemoteFailure, ReplicaStatus } from './fields.js'
export type * from './member-proxy.js'
export type * from './membership.js'
export type * from './scans.js'
export type * from './tombstone-gc.js'
export type * from './watch.js'

/** Every message, with its codec and its number on the wire. Append, never renumber. */
const CODECS: readonly Codec[] = [
  family(
    { encode: encodeRequest, decode: decodeRequest },
    {
      replicaWrite: 1,
      replicaWritten: 2,
      replicaRead: 3,
      replicaRow: 4,
      forwardRead: 5,
      forwardReadDone: 6,
      forwardWrite: 7,
      forwardWriteDone: 8,
      ping: 13,
      pong: 14,
      forwardOffer: 15,
      forwardAccept: 16,
      hintedWrite: 17,
      replicaHurry: 18,
    },
  ),
  family(SCAN_CODEC, {
    rangeRows: 10,
    listKeys: 11,
    keyPage: 12,
    listRange: 205,
    listFirstKeys: 206,
    firstKeys: 207,
    partitionRead: 208,
    listIndex: 213,
  }),
  family(MEMBERSHIP_CODEC, {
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
    tokensProposed: 75,
    tokensUsed: 76,
    lossesKnown: 110,
    progressMade: 160,
    progressKnown: 161,
    saveAsk: 162,
    saveDone: 163,
    groupsAsk: 226,
    groupsAnswer: 227,
    diskLossesKnown: 150,
    registerKnown: 164,
    indexesKnown: 212,
  }),
  family(ENTROPY_CODEC, {
    treeRoots: 40,
    treeRootsFound: 41,
    treeNodes: 42,
    treeNodesFound: 43,
    segmentKeys: 44,
    segmentKeysFound: 45,
    segmentRows: 46,
    segmentRowsFound: 47,
  }),
  family(GC_CODEC, {
    gcAsk: 48,
    gcAnswer: 49,
    gcAgree: 50,
    gcDrop: 51,
    gcDropped: 52,
    gcFlush: 53,
    gcFlushed: 54,
    expiryAsk: 60,
    removalAsk: 100,
  }),
  family(PROXY_CODEC, {
    proxyRequest: 56,
    proxyAnswer: 57,
    proxyAck: 58,
  }),
  family(WATCH_CODEC, {
    watchSubscribe: 90,
    watchCancel: 91,
    watchDropped: 92,
    watchChanges: 93,
    watchReplay: 94,
    watchReplayed: 95,
    watchScan: 96,
    watchRows: 97,
    watchGap: 115,
    watchGapAnswer: 116,
  }),
  family(
    { encode: encodeAtomic, decode: decodeAtomic },
    {
      atomicAsk: 130,
      atomicVote: 131,
      forwardAtomic: 132,
      forwardAtomicDone: 133,
      adoptionAsk: 134,
      adoptionAnswer: 135,
      neverVotes: 140,
    },
  ),
  family(STANDING_CODEC, {
    standing: 170,
    refillProgress: 171,
    jobReport: 210,
    largePartitions: 228,
    onlyCrashed: 229,
  }),
  family(PART_CODEC, { messagePart: 211 }),
  family(TIME_CODEC, { timeAsk: 190, timeAnswer: 191 }),
  family(HEALTH_CODEC, { healthAsk: 230, healthAnswer: 231, fitnessReport: 232 }),
].flat()

interface Codec {
  readonly type: MessageType
  readonly number: number
  encode(writer: ByteWriter, message: Message): void
  decode(type: MessageType, id: number, body: ByteReader): Message
}

/** The compiler demands a number for each message of the family. */
function family<Family extends Message>(
  { encode, decode }: FamilyCodec<Family>,
  numbers: Readonly<Record<NoInfer<Family>['type'], number>>,
): Codec[] {
  return Object.entries<number>(numbers).map(([type, number]) => ({
    type: type as MessageType,
    number,
    encode,
    decode,
  }))
}

const BY_TYPE = new Map(CODECS.map((codec) => [codec.type, codec]))
/** Sparse. */
const BY_NUMBER: (Codec | undefined)[] = []
for (const codec of CODECS) BY_NUMBER[codec.number] = codec

export type MessageType = Message['type']

export interface ReplicaWrite {
  readonly type: 'replicaWrite'
  readonly id: number
  readonly leftMs: number
  readonly ring: Digest64
  readonly rowKey: Uint8Array
  readonly object: Uint8Array
  /** Answer only when the write is on disk, whatever the durability mode. */
  readonly durable: boolean
  /** The quorum can do without this owner, so it may take its time. Never with `durable`. */
  readonly spare?: boolean
  /** A bit for each place in the list of owners: pass the write on to those. */
  readonly onward?: number
  /** It was passed on, and this coordinator gets the answer. Neither comes with `durable` or `spare`. */
  readonly origin?: string
  /** Of an exact update. */
  readonly ballot?: number
}
/** The sender waits for the answers to its `spare` writes after all. It gets no answer of its own. */
export interface ReplicaHurry {
  readonly type: 'replicaHurry'
  readonly id: number
}
export interface ReplicaWritten {
  readonly type: 'replicaWritten'
  readonly id: number
  readonly status: ReplicaStatus
  /** Only with `stale` and `outbid`. */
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
  /** Of an exact update: the replica promises it first. */
  readonly ballot?: number
}
export interface ReplicaRow {
  readonly type: 'replicaRow'
  readonly id: number
  readonly status: ReplicaStatus
  /** This replica may lack rows or versions. Its versions are merged, but it does not count towards R. */
  readonly incomplete: boolean
  /** With the status `unknown`: the row is corrupt, and asking again will not help. */
  readonly damaged?: true
  readonly object: Uint8Array
  readonly state: Uint8Array
}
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
  readonly returnObject: boolean
  /** Only owners count. */
  readonly strict: boolean
  readonly wallMs: number
  /** When the value expires, in wall milliseconds; absent or 0: never. */
  readonly expiryMs?: number
  /** See protocol/coordinator/chosen-names.ts. Only from `WIRE_NEEDED.contentDigests` on. */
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
type RequestMessage =
  | ReplicaWrite
  | ReplicaWritten
  | ReplicaHurry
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

export type Message =
  | RequestMessage
  | GcMessage
  | ProxyMessage
  | ScanMessage
  | MembershipMessage
  | EntropyMessage
  | WatchMessage
  | AtomicMessage
  | StandingMessage
  | MessagePart
  | TimeMessage
  | HealthMessage

/** Appends one message with its head. Each peer has one writer for a turn, so bytes are copied only once. */
export function encodeMessage(writer: ByteWriter, message: Message): void {
  const { number, encode } = BY_TYPE.get(message.type)!
  writer.u8(number)
  writer.u32(message.id)
  const lengthAt = writer.length
  writer.u32(0)
  encode(writer, message)
  writer.patchU32(lengthAt, writer.length - lengthAt - 4)
}

function encodeRequest(writer: ByteWriter, message: RequestMessage): void {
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
    case 'ping':
    case 'pong':
    case 'forwardOffer':
    case 'forwardAccept':
    case 'replicaHurry':
      return
    case 'hintedWrite':
      return encodeHintedWrite(writer, message)
    default:
      message satisfies never
  }
}

const NOTHING = Buffer.alloc(0)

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
    const codec = BY_NUMBER[number]
    if (codec === undefined) throw new WireError(`message type ${number} is unknown`)
    const message = codec.decode(codec.type, id, reader)
    reader.leave(end)
    take(message)
  }
}

function decodeRequest(type: RequestMessage['type'], id: number, body: ByteReader): RequestMessage {
  switch (type) {
    case 'replicaWrite':
      return decodeReplicaWrite(id, body)
    case 'replicaWritten':
      return { type, id, status: readStatus(body), state: readRest(body) }
    case 'replicaRead':
      return decodeReplicaRead(id, body)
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
    case 'ping':
    case 'pong':
    case 'forwardOffer':
    case 'forwardAccept':
    case 'replicaHurry':
      return { type, id }
    case 'hintedWrite':
      return decodeHintedWrite(id, body)
  }
}

const BALLOT_BYTES = 8

function decodeReplicaRead(id: number, body: ByteReader): ReplicaRead {
  const type = 'replicaRead'
  const leftMs = body.u32()
  const ring = readDigest64(body)
  const rowKey = readRowKey(body, body.u16())
  const ballot = body.left % 16 === BALLOT_BYTES ? body.u53() : undefined
  if (body.left !== 0 && body.left !== 16) throw new WireError('a digest has 16 bytes')
  const read = { type, id, leftMs, ring, rowKey, digest: readRest(body) } as const
  return ballot === undefined ? read : { ...read, ballot }
}

/** The first byte of a `replicaWrite`, beside 0 and 1 for `durable`. */
const SPARE = 2
const ONWARD = 3
const PASSED_ON = 4
/** A ballot follows, and then that first byte. */
const WITH_BALLOT = 5

function decodeReplicaWrite(id: number, body: ByteReader): ReplicaWrite {
  const first = body.u8()
  const ballot = first === WITH_BALLOT ? body.u53() : undefined
  const mode = first === WITH_BALLOT ? body.u8() : first
  const relayed =
    mode === ONWARD ? { onward: body.u16() } : mode === PASSED_ON ? { origin: body.text(64) } : undefined
  const write: ReplicaWrite = {
    type: 'replicaWrite',
    id,
    durable: mode !== SPARE && relayed === undefined && asFlag(mode),
    spare: mode === SPARE,
    leftMs: body.u32(),
    ring: readDigest64(body),
    rowKey: readRowKey(body, body.u16()),
    object: readRest(body),
  }
  if (ballot !== undefined) return { ...write, ...relayed, ballot }
  return relayed === undefined ? write : { ...write, ...relayed }
}

function encodeReplicaWrite(writer: ByteWriter, message: ReplicaWrite): void {
  if (message.ballot !== undefined) {
    writer.u8(WITH_BALLOT)
    writer.u53(message.ballot)
  }
  if (message.onward !== undefined) {
    writer.u8(ONWARD)
    writer.u16(message.onward)
  } else if (message.origin !== undefined) {
    writer.u8(PASSED_ON)
    writer.text(message.origin)
  } else writer.u8(message.durable ? 1 : message.spare === true ? SPARE : 0)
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
  if (message.ballot !== undefined) writer.u53(message.ballot)
  writer.raw(message.digest)
}

function encodeReplicaRow(writer: ByteWriter, message: ReplicaRow): void {
  writer.u8(message.status)
  writer.u8((message.incomplete ? 1 : 0) | (message.damaged ? 2 : 0))
  writer.raw(message.state.length > 0 ? message.state : message.object)
}

function decodeReplicaRow(id: number, body: ByteReader): ReplicaRow {
  const code = readStatus(body)
  const flags = body.u8()
  if (flags > 3) throw new WireError('an unknown flag is set')
  const bytes = readRest(body)
  return {
    type: 'replicaRow',
    id,
    status: code,
    incomplete: (flags & 1) !== 0,
    ...((flags & 2) !== 0 && { damaged: true }),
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

const KIND_FLAGS: Readonly<Record<WriteKind, number>> = {
  put: 0,
  delete: 1,
  replace: 16,
  touch: 64,
  change: 128,
}

/** Only a blind put can replace, so other writes use that bit for this. */
const ORDERED = KIND_FLAGS.replace
/** No touch is ordered, so ordered writes use that bit for this. */
const RELAYED = KIND_FLAGS.touch

function kindIn(flags: number, blind: boolean): WriteKind {
  if ((flags & KIND_FLAGS.change) !== 0) return 'change'
  if ((flags & (KIND_FLAGS.touch | ORDERED)) === KIND_FLAGS.touch) return 'touch'
  if ((flags & KIND_FLAGS.delete) !== 0) return 'delete'
  return blind && (flags & KIND_FLAGS.replace) !== 0 ? 'replace' : 'put'
}

/** In the length of the operation. An ordered put has no content, and uses that bit for `isRepeat`. */
const HAS_CONTENT = 128

/** As in `CoordinatedWrite`. A write has at most one of them. */
interface BlindTimes {
  readonly firstSentMs?: number | undefined
  readonly writtenUpToMs?: number | undefined
}

const [RETRY, BOUNDED] = [1, 2]
const NO_BYTES = new Uint8Array(0)
const NO_TIMES: BlindTimes = {}

/** No bytes, or `[which, u8][time, u48]`. Wire version 19 sends a retry without its time, and takes any bytes for a retry. */
export function encodeBlindTimes({ firstSentMs, writtenUpToMs }: BlindTimes): Uint8Array {
  const timeMs = firstSentMs ?? writtenUpToMs
  if (timeMs === undefined) return NO_BYTES
  const bytes = Buffer.alloc(7, firstSentMs === undefined ? BOUNDED : RETRY)
  bytes.writeUIntBE(Math.floor(timeMs), 1, 6)
  return bytes
}

export function blindTimesOf({ blind, context, wallMs }: ForwardWrite): BlindTimes {
  if (!blind || context.length === 0) return NO_TIMES
  const timeMs = context.length < 7 ? wallMs : Buffer.from(context).readUIntBE(1, 6)
  return context[0] === BOUNDED ? { writtenUpToMs: timeMs } : { firstSentMs: timeMs }
}

function encodeForwardWrite(writer: ByteWriter, message: ForwardWrite): void {
  const { expiryMs = 0 } = message
  writer.u32(message.leftMs)
  writer.u8(message.w)
  writer.u8(
    KIND_FLAGS[message.kind] |
      (message.blind ? 2 : 0) |
      (message.isOrdered ? ORDERED : 0) |
      (message.isRelayed ? RELAYED : 0) |
      (message.returnObject ? 4 : 0) |
      (message.strict ? 8 : 0) |
      (expiryMs > 0 ? 32 : 0),
  )
  if (expiryMs > 0) writer.u53(expiryMs)
  writer.u53(message.wallMs)
  writeShortBytes(writer, message.rowKey)
  writer.u8(message.operation.length | (message.content !== undefined || message.isRepeat ? HAS_CONTENT : 0))
  if (message.content !== undefined) writer.u32(message.content)
  writer.raw(message.operation)
  writer.bytes(message.context)
  writer.bytes(message.attributes)
  writer.raw(message.value)
}

function decodeForwardWrite(id: number, body: ByteReader): ForwardWrite {
  const leftMs = body.u32()
  const w = body.u8()
  const flags = body.u8()
  const expiryMs = (flags & 32) === 0 ? 0 : readExpiryMs(body)
  const blind = (flags & 2) !== 0
  const kind = kindIn(flags, blind)
  if (kind === 'touch' && expiryMs === 0) throw new WireError('a touch names an expiry')
  const wallMs = body.u53()
  const rowKey = readRowKey(body, body.u16())
  const operationBytes = body.u8()
  const isRepeat = kind === 'put' && (flags & ORDERED) !== 0 && (operationBytes & HAS_CONTENT) !== 0
  const content = operationBytes & HAS_CONTENT && !isRepeat ? body.u32() : undefined
  const write: ForwardWrite = {
    type: 'forwardWrite',
    id,
    leftMs,
    w,
    kind,
    blind,
    returnObject: (flags & 4) !== 0,
    strict: (flags & 8) !== 0,
    wallMs,
    rowKey,
    operation: bounded(body.raw(operationBytes & ~HAS_CONTENT), limits.operationBytes),
    context: body.bytes(),
    attributes: bounded(body.bytes(), limits.attributesBytes),
    value: bounded(readRest(body), limits.valueBytesCeiling),
  }
  const named = content === undefined ? write : { ...write, content }
  const timed = expiryMs === 0 ? named : { ...named, expiryMs }
  if (!(flags & ORDERED) || kind === 'replace') return timed
  return {
    ...timed,
    isOrdered: true,
    ...(flags & RELAYED && { isRelayed: true }),
    ...(isRepeat && { isRepeat }),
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
