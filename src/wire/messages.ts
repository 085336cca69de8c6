/**
 * Messages between nodes: the table of all types. Each family has its own file here, with its codec. A frame holds a
 * batch of messages; each message is
 *
 *   u8 type, u32 id, u32 length of the body, body
 *
 * The asker chooses `id`, and the answer quotes it. `ring` is the digest of the sender's placement table; a node with
 * another table answers `stale` with its membership state. Deadlines are sent as time left, never as clock readings.
 */

import { ByteReader, type ByteWriter, WireError } from '../formats/bytes.js'
import { ENTROPY_CODEC, type EntropyMessage } from './anti-entropy.js'
import { type AtomicMessage, decodeAtomic, encodeAtomic } from './atomic.js'
import type { FamilyCodec } from './fields.js'
import { FORWARD_CODEC, type ForwardMessage } from './forwarding.js'
import { HEALTH_CODEC, type HealthMessage } from './health.js'
import { PROXY_CODEC, type ProxyMessage } from './member-proxy.js'
import { MEMBERSHIP_CODEC, type MembershipMessage } from './membership.js'
import { type MessagePart, PART_CODEC } from './parts.js'
import { REPLICA_CODEC, type ReplicaMessage } from './replicas.js'
import { SCAN_CODEC, type ScanMessage } from './scans.js'
import { STANDING_CODEC, type StandingMessage } from './standing.js'
import { TIME_CODEC, type TimeMessage } from './time.js'
import { GC_CODEC, type GcMessage } from './tombstone-gc.js'
import { WATCH_CODEC, type WatchMessage } from './watch.js'

export type { Digest64 } from '../formats/bytes.js'
export type * from './anti-entropy.js'
export type * from './atomic.js'
export { type RemoteFailure, ReplicaStatus } from './fields.js'
export type * from './forwarding.js'
export type * from './member-proxy.js'
export type * from './membership.js'
export type * from './replicas.js'
export type * from './scans.js'
export type * from './tombstone-gc.js'
export type * from './watch.js'

/** Every message, with its codec and its number on the wire. Append, never renumber. */
const CODECS: readonly Codec[] = [
  family(REPLICA_CODEC, {
    replicaWrite: 1,
    replicaWritten: 2,
    replicaRead: 3,
    replicaRow: 4,
    hintedWrite: 17,
    replicaHurry: 18,
  }),
  family(FORWARD_CODEC, {
    forwardRead: 5,
    forwardReadDone: 6,
    forwardWrite: 7,
    forwardWriteDone: 8,
    forwardOffer: 15,
    forwardAccept: 16,
  }),
  family<Ping | Pong>({ encode() {}, decode: (type, id) => ({ type, id }) }, { ping: 13, pong: 14 }),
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

export interface Ping {
  readonly type: 'ping'
  readonly id: number
}
export interface Pong {
  readonly type: 'pong'
  readonly id: number
}

export type Message =
  | ReplicaMessage
  | ForwardMessage
  | Ping
  | Pong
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
  const before = writer.length
  try {
    writer.u8(number)
    writer.u32(message.id)
    const lengthAt = writer.length
    writer.u32(0)
    encode(writer, message)
    writer.patchU32(lengthAt, writer.length - lengthAt - 4)
  } catch (error) {
    // Half a message would spoil the others of its frame.
    writer.cutTo(before)
    throw error
  }
}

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
