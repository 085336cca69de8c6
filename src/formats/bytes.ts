/**
 * Reads and writes binary fields: numbers and bytes first, then the fields that many formats share. Integers are
 * little endian. Readers throw only WireError, whatever the input.
 */

import { limits } from '../common/limits.js'

export class WireError extends Error {
  constructor(message: string) {
    super(message)
    this.name = 'WireError'
  }
}

const EMPTY = Buffer.alloc(0)

/** Appends fields to one growing buffer. */
export class ByteWriter {
  #buffer: Buffer
  #at = 0

  constructor(initialBytes = 4096) {
    this.#buffer = Buffer.allocUnsafe(initialBytes)
  }

  get length(): number {
    return this.#at
  }

  u8(value: number): void {
    this.#reserve(1)
    this.#buffer[this.#at++] = value
  }

  u16(value: number): void {
    this.#reserve(2)
    this.#at = this.#buffer.writeUInt16LE(value, this.#at)
  }

  u32(value: number): void {
    this.#reserve(4)
    this.#at = this.#buffer.writeUInt32LE(value, this.#at)
  }

  /** An unsigned integer up to 2^53 − 1. */
  u53(value: number): void {
    this.#reserve(8)
    const high = Math.floor(value / 0x1_0000_0000)
    this.#at = this.#buffer.writeUInt32LE(value - high * 0x1_0000_0000, this.#at)
    this.#at = this.#buffer.writeUInt32LE(high, this.#at)
  }

  f64(value: number): void {
    this.#reserve(8)
    this.#at = this.#buffer.writeDoubleLE(value, this.#at)
  }

  /** Length as u32, then the bytes. */
  bytes(value: Uint8Array): void {
    this.u32(value.length)
    this.raw(value)
  }

  /** The bytes alone; the reader must know their number. */
  raw(value: Uint8Array): void {
    this.#reserve(value.length)
    this.#buffer.set(value, this.#at)
    this.#at += value.length
  }

  /** Length as u16, then UTF-8. */
  text(value: string): void {
    const length = Buffer.byteLength(value)
    if (length > 0xffff) throw new WireError('a text is too long for the wire')
    this.u16(length)
    this.#reserve(length)
    this.#at += this.#buffer.write(value, this.#at, 'utf8')
  }

  /** Drops what was written after the first `length` bytes. */
  cutTo(length: number): void {
    this.#at = length
  }

  /** Overwrites four bytes written before. */
  patchU32(at: number, value: number): void {
    this.#buffer.writeUInt32LE(value, at)
  }

  /** Returns the written bytes and gives up their buffer; the writer is empty afterwards. */
  take(): Buffer {
    const taken = this.#buffer.subarray(0, this.#at)
    this.#buffer = EMPTY
    this.#at = 0
    return taken
  }

  /** A view of the written bytes. Writes after `clear` overwrite it. */
  written(): Buffer {
    return this.#buffer.subarray(0, this.#at)
  }

  /** Forgets what was written, and keeps the memory unless it is more than `keepBytes`. */
  clear(keepBytes: number): void {
    this.#at = 0
    if (this.#buffer.length > keepBytes) this.#buffer = EMPTY
  }

  #reserve(more: number): void {
    const needed = this.#at + more
    if (needed <= this.#buffer.length) return
    const grown = Buffer.allocUnsafe(Math.max(needed, this.#buffer.length * 2, 4096))
    this.#buffer.copy(grown, 0, 0, this.#at)
    this.#buffer = grown
  }
}

/** Reads fields in order. Byte fields are views of the input, and every length is checked before use. */
export class ByteReader {
  readonly #buffer: Buffer
  #at: number
  #end: number

  constructor(bytes: Uint8Array) {
    this.#buffer = Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
    this.#at = 0
    this.#end = bytes.length
  }

  get left(): number {
    return this.#end - this.#at
  }

  u8(): number {
    this.#need(1)
    return this.#buffer[this.#at++]!
  }

  /** Reads the next byte only if it is this one. */
  skipIf(byte: number): boolean {
    const isNext = this.left > 0 && this.#buffer[this.#at] === byte
    if (isNext) this.#at++
    return isNext
  }

  u16(): number {
    this.#need(2)
    const value = this.#buffer.readUInt16LE(this.#at)
    this.#at += 2
    return value
  }

  u32(): number {
    this.#need(4)
    const value = this.#buffer.readUInt32LE(this.#at)
    this.#at += 4
    return value
  }

  u53(): number {
    const low = this.u32()
    const high = this.u32()
    if (high > 0x1f_ffff) throw new WireError('an integer is larger than 2^53 − 1')
    return high * 0x1_0000_0000 + low
  }

  f64(): number {
    this.#need(8)
    const value = this.#buffer.readDoubleLE(this.#at)
    this.#at += 8
    return value
  }

  bytes(): Buffer {
    return this.raw(this.u32())
  }

  raw(length: number): Buffer {
    if (length === 0) return EMPTY
    this.#need(length)
    const value = this.#buffer.subarray(this.#at, this.#at + length)
    this.#at += length
    return value
  }

  text(maxBytes = 0xffff): string {
    const length = this.u16()
    if (length > maxBytes) throw new WireError('a text is longer than allowed')
    this.#need(length)
    const from = this.#at
    this.#at += length
    const text = this.#buffer.toString('utf8', from, this.#at)
    // Invalid UTF-8 decodes to this character, but valid text can contain it too.
    if (text.includes('\ufffd') && !this.since(from).equals(Buffer.from(text)))
      throw new WireError('a text is not UTF-8')
    return text
  }

  /** Limits reading to the next `length` bytes. Pass the result to `leave`. */
  enter(length: number): number {
    this.#need(length)
    const end = this.#end
    this.#end = this.#at + length
    return end
  }

  /** Lifts the limit of `enter`. Throws if bytes within it are unread. */
  leave(end: number): void {
    this.end()
    this.#end = end
  }

  /** How many bytes were read. */
  get at(): number {
    return this.#at
  }

  /** The bytes read since offset `at`. */
  since(at: number): Buffer {
    return this.#buffer.subarray(at, this.#at)
  }

  skipIfNext(bytes: Uint8Array): boolean {
    const next = this.#at + bytes.length
    if (next > this.#end || this.#buffer.compare(bytes, 0, bytes.length, this.#at, next) !== 0) return false
    this.#at = next
    return true
  }

  /** Reads a count of items of at least `itemBytes` each. Throws before anything is allocated if they cannot fit. */
  count(itemBytes: number): number {
    return this.fitting(this.u32(), itemBytes)
  }

  /** The same for a count that was read as another kind of number. */
  fitting(count: number, itemBytes: number): number {
    if (count * itemBytes > this.left) throw new WireError('a count is larger than its message')
    return count
  }

  /** Throws if bytes are left over. */
  end(): void {
    if (this.#at !== this.#end) throw new WireError('bytes are left over')
  }

  #need(length: number): void {
    if (length > this.#end - this.#at) throw new WireError('the bytes end too early')
  }
}

/** 64 bits as two unsigned 32-bit halves: cheap to compare, cheap to send. */
export interface Digest64 {
  readonly high: number
  readonly low: number
}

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
