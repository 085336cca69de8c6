/** Fields that many messages have. Reading is total, as everywhere. */
import { limits } from '../limits.js'
import { type ByteReader, type ByteWriter, WireError } from './bytes.js'

/** How a replica answered. The order is the wire's: append, never renumber. */
export const ReplicaStatus = {
  /** Written: durable in the mode in force. Read: see the object. */
  ok: 0,
  /** Read: the object equals the one whose digest was sent. */
  same: 1,
  /** Read: certainly no row. */
  missing: 2,
  /** Read: there may be a row that cannot be trusted. Never to be taken for missing. */
  unknown: 3,
  /** Another placement table is in force here; `state` carries the membership it follows from. */
  stale: 4,
  /** Storage is fenced or closed. */
  unavailable: 5,
  /** Storage is below its free-space floor. */
  full: 6,
  /** Queues are full; nothing was begun. */
  overloaded: 7,
  /** The bytes were not a valid object. */
  refused: 8,
  /** Written: held in memory, and the disk has it later (durability `buffered`). It counts towards W, and is no durable copy. */
  buffered: 9,
  /** Read: another object than the one whose digest was sent; `object` is its skeleton, which tells whether it is worth asking for. */
  skeleton: 10,
} as const
export type ReplicaStatus = (typeof ReplicaStatus)[keyof typeof ReplicaStatus]

/** 64 bits as two unsigned 32-bit halves: cheap to compare, cheap to send. */
export interface Digest64 {
  readonly high: number
  readonly low: number
}

/** Why a forwarded request failed; `begun` is false when it certainly had no effect, so that another owner may be asked. */
export interface RemoteFailure {
  readonly status: 'error'
  readonly begun: boolean
  readonly code: string
  readonly message: string
  readonly numbers: readonly (readonly [string, number])[]
}

const LAST_STATUS = ReplicaStatus.skeleton
const NAME_BYTES = 64
const SENTENCE_BYTES = 1024

export function writeDigest64(writer: ByteWriter, digest: Digest64): void {
  writer.u32(digest.high)
  writer.u32(digest.low)
}

export function readDigest64(body: ByteReader): Digest64 {
  return { high: body.u32(), low: body.u32() }
}

/** Row keys are at most 1,282 bytes. */
export function writeShortBytes(writer: ByteWriter, bytes: Uint8Array): void {
  writer.u16(bytes.length)
  writer.raw(bytes)
}

/** [2 bytes of hash][bucket length][bucket][key], each within its limits. */
export function readRowKey(body: ByteReader, length: number): Buffer {
  const bytes = body.raw(length)
  const bucketBytes = bytes[2] ?? 0
  const keyBytes = length - 3 - bucketBytes
  if (bucketBytes < 1 || keyBytes < 1 || keyBytes > limits.keyBytes)
    throw new WireError('a row key is malformed')
  return bytes
}

/** The end of a version, in wall milliseconds. Objects store it in 48 bits. */
export function readEnd(body: ByteReader): number {
  const endMs = body.u53()
  if (endMs === 0 || endMs >= 2 ** 48) throw new WireError('an end is out of range')
  return endMs
}

export function readStatus(body: ByteReader): ReplicaStatus {
  const value = body.u8()
  if (value > LAST_STATUS) throw new WireError(`replica status ${value} is unknown`)
  return value as ReplicaStatus
}

/** Writes a text for people, cut between characters to what readers accept. A longer one would cost the connection. */
export function writeSentence(writer: ByteWriter, text: string): void {
  if (Buffer.byteLength(text) <= SENTENCE_BYTES) return writer.text(text)
  const room = Buffer.alloc(SENTENCE_BYTES)
  writer.text(room.toString('utf8', 0, room.write(text)))
}

/** Begins with 255, which nothing good begins with. */
export function writeFailure(writer: ByteWriter, outcome: RemoteFailure): void {
  writer.u8(255)
  writer.u8(outcome.begun ? 1 : 0)
  writer.text(outcome.code)
  writeSentence(writer, outcome.message)
  writer.u8(outcome.numbers.length)
  for (const [name, value] of outcome.numbers) {
    writer.text(name)
    writer.f64(value)
  }
}

/** What comes after the 255. */
export function readFailure(body: ByteReader): RemoteFailure {
  const begun = body.u8()
  if (begun > 1) throw new WireError('a flag is 0 or 1')
  const code = body.text(NAME_BYTES)
  const message = body.text(SENTENCE_BYTES)
  const numbers: [string, number][] = []
  for (let left = body.u8(); left > 0; left--) numbers.push([body.text(NAME_BYTES), body.f64()])
  return { status: 'error', begun: begun === 1, code, message, numbers }
}

export function readRest(body: ByteReader): Buffer {
  return body.raw(body.left)
}

export function asFlag(value: number): boolean {
  if (value > 1) throw new WireError('a flag is 0 or 1')
  return value === 1
}

export function readChoice<const Names extends readonly string[]>(
  body: ByteReader,
  names: Names,
): Names[number] {
  const name = names[body.u8()]
  if (name === undefined) throw new WireError('a choice is out of range')
  return name
}

export function bounded(bytes: Buffer, maxBytes: number): Buffer {
  if (bytes.length > maxBytes) throw new WireError('a field is longer than allowed')
  return bytes
}
