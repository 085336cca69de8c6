/** Fields that many messages have. Reading is total, as everywhere. */
import { limits } from '../limits.js'
import { type ByteReader, type ByteWriter, WireError } from './bytes.js'
import { type Digest64, type RemoteFailure, ReplicaStatus } from './messages.js'

const LAST_STATUS = ReplicaStatus.skeleton
const NAME_BYTES = 64
const SENTENCE_BYTES = 1024

/** The order is the wire's: append only. */
export const BIRTH_WORDS = ['ask', 'yes', 'no', 'withdrawn'] as const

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
