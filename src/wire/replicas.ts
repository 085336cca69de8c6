/** A coordinator's messages to the replicas of a key, and their answers. */

import {
  asFlag,
  type ByteReader,
  type ByteWriter,
  type Digest64,
  readDigest64,
  readRest,
  readRowKey,
  WireError,
  writeDigest64,
  writeShortBytes,
} from '../formats/bytes.js'
import { type FamilyCodec, type ReplicaStatus, readStatus } from './fields.js'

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
  /** With `stale` and `outbid`; and once it is stored, the merged object if the write has met another there. */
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

export type ReplicaMessage =
  ReplicaWrite | ReplicaWritten | ReplicaHurry | ReplicaRead | ReplicaRow | HintedWrite

export const REPLICA_CODEC: FamilyCodec<ReplicaMessage> = { encode, decode }

function encode(writer: ByteWriter, message: ReplicaMessage): void {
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
    case 'replicaHurry':
      return
    case 'hintedWrite':
      return encodeHintedWrite(writer, message)
    default:
      message satisfies never
  }
}

function decode(type: ReplicaMessage['type'], id: number, body: ByteReader): ReplicaMessage {
  switch (type) {
    case 'replicaWrite':
      return decodeReplicaWrite(id, body)
    case 'replicaWritten':
      return { type, id, status: readStatus(body), state: readRest(body) }
    case 'replicaRead':
      return decodeReplicaRead(id, body)
    case 'replicaRow':
      return decodeReplicaRow(id, body)
    case 'replicaHurry':
      return { type, id }
    case 'hintedWrite':
      return decodeHintedWrite(id, body)
  }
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

const BALLOT_BYTES = 8

function decodeReplicaRead(id: number, body: ByteReader): ReplicaRead {
  const type = 'replicaRead'
  const leftMs = body.u32()
  const ring = readDigest64(body)
  const rowKey = readRowKey(body, body.u16())
  // Wire version 20 has no flag for it. Only a digest can follow, so the length tells.
  const ballot = body.left % 16 === BALLOT_BYTES ? body.u53() : undefined
  if (body.left !== 0 && body.left !== 16) throw new WireError('a digest has 16 bytes')
  const read = { type, id, leftMs, ring, rowKey, digest: readRest(body) } as const
  return ballot === undefined ? read : { ...read, ballot }
}

function encodeReplicaRead(writer: ByteWriter, message: ReplicaRead): void {
  writer.u32(message.leftMs)
  writeDigest64(writer, message.ring)
  writeShortBytes(writer, message.rowKey)
  if (message.ballot !== undefined) writer.u53(message.ballot)
  writer.raw(message.digest)
}

const NOTHING = Buffer.alloc(0)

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
