/**
 * Format, writer and reader of a backup file. Each file is self-contained and holds the rows whose row keys start with
 * the same byte: a 256th of the hash space.
 *
 *     magic (8 bytes)
 *     head    u32 length, u32 CRC-32C of what follows | u8 version, text backup, text cluster, u8 range
 *     blocks  u8 1, u32 number, u32 rows, u32 length, u32 CRC-32C of the rows, u32 CRC-32C of the fields before | rows (src/formats/backup-rows.ts)
 *     end     u8 2, u53 rows, u53 bytes of rows, 32 bytes SHA-256 of all rows, 32 bytes SHA-256 of the file up to here
 *
 * Integers are little endian. Block CRCs are seeded with the head's, so a block from another file fails its check. The
 * row hash ignores block boundaries, so it is equal for two backups of the same rows.
 *
 * A file is written under a temporary name, synced and then renamed. A file with its final name is complete.
 */

import { createHash } from 'node:crypto'
import { type FileHandle, open } from 'node:fs/promises'
import { join } from 'node:path'
import { limits } from '../../common/limits.js'
import { type CopiedRow, encodeRows, rowBytes } from '../../formats/backup-rows.js'
import { ByteReader, ByteWriter, WireError } from '../../formats/bytes.js'
import { Draft } from '../../io/durable-file.js'
import { crc32c } from '../../kernel/index.js'
import type { Progress } from '../output.js'
import { PAGE_BYTES, PAGE_ROWS } from '../sorted-rows.js'

export const RANGES = 256
const MAGIC = Buffer.from('RTNDBKUP')
const VERSION = 1
const BLOCK = 1
const END = 2
export const PREFIX_BYTES = MAGIC.length + 8
export const BLOCK_HEAD_BYTES = 21
const END_BYTES = 1 + 8 + 8 + 32 + 32
const TEXT_BYTES = 64
/** Bounds for decoding. A block must be able to hold the largest object. */
const MAX_HEAD_BYTES = 1024
const MAX_BLOCK_BYTES = limits.restoredBytes

export interface RangeHead {
  /** Names of the backup and of the cluster, 32 hex digits each. */
  readonly backup: string
  readonly cluster: string
  /** The first byte of its row keys. */
  readonly range: number
}

interface BlockHead {
  readonly number: number
  readonly rows: number
  readonly length: number
  readonly checksum: number
}

export interface RangeContent {
  readonly rows: number
  readonly bytes: number
  /** SHA-256 of all rows, in hex. */
  readonly content: string
}

export interface RangeEnd extends RangeContent {
  /** SHA-256 of the file before it, in hex. */
  readonly file: string
}

/** `7f.rows` */
export function rangeName(range: number): string {
  return `${range.toString(16).padStart(2, '0')}.rows`
}

/** Returns the bytes, and the seed for the block CRCs. */
export function encodeHead({ backup, cluster, range }: RangeHead): {
  readonly bytes: Buffer
  readonly seed: number
} {
  const writer = new ByteWriter(128)
  writer.u8(VERSION)
  writer.text(backup)
  writer.text(cluster)
  writer.u8(range)
  const head = writer.take()
  const seed = crc32c(head)
  const prefix = new ByteWriter(PREFIX_BYTES)
  prefix.raw(MAGIC)
  prefix.u32(head.length)
  prefix.u32(seed)
  return { bytes: Buffer.concat([prefix.take(), head]), seed }
}

/** Reads the head's length and CRC from the first PREFIX_BYTES. All decoders throw WireError. */
export function decodePrefix(bytes: Uint8Array): { readonly length: number; readonly seed: number } {
  const reader = new ByteReader(bytes)
  if (!reader.raw(MAGIC.length).equals(MAGIC)) throw new WireError('it is not a backup file')
  const found = { length: reader.u32(), seed: reader.u32() }
  if (found.length > MAX_HEAD_BYTES) throw new WireError('its head is damaged')
  return found
}

export function decodeHead(bytes: Uint8Array, seed: number): RangeHead {
  if (crc32c(bytes) !== seed) throw new WireError('its head is damaged')
  const reader = new ByteReader(bytes)
  if (reader.u8() !== VERSION) throw new WireError('its version is unknown')
  const head = { backup: reader.text(TEXT_BYTES), cluster: reader.text(TEXT_BYTES), range: reader.u8() }
  reader.end()
  return head
}

export function encodeBlockHead({ number, rows, length, checksum }: BlockHead, seed: number): Buffer {
  const writer = new ByteWriter(BLOCK_HEAD_BYTES)
  writer.u8(BLOCK)
  writer.u32(number)
  writer.u32(rows)
  writer.u32(length)
  writer.u32(checksum)
  writer.u32(crc32c(writer.written(), seed))
  return writer.take()
}

/** The first byte tells a block from the end record. */
export function decodeBlockHead(bytes: Uint8Array, seed: number): BlockHead | 'end' {
  const reader = new ByteReader(bytes)
  const kind = reader.u8()
  if (kind === END) return 'end'
  if (kind !== BLOCK || bytes.length < BLOCK_HEAD_BYTES) throw new WireError('the head of a block is damaged')
  const head = { number: reader.u32(), rows: reader.u32(), length: reader.u32(), checksum: reader.u32() }
  if (reader.u32() !== crc32c(bytes.subarray(0, BLOCK_HEAD_BYTES - 4), seed) || head.length > MAX_BLOCK_BYTES)
    throw new WireError('the head of a block is damaged')
  return head
}

/** Omits the file hash, which covers these bytes too. */
export function encodeEnd({ rows, bytes, content }: RangeContent): Buffer {
  const writer = new ByteWriter(END_BYTES)
  writer.u8(END)
  writer.u53(rows)
  writer.u53(bytes)
  writer.raw(Buffer.from(content, 'hex'))
  return writer.take()
}

export function decodeEnd(bytes: Uint8Array): RangeEnd {
  const reader = new ByteReader(bytes)
  if (reader.u8() !== END) throw new WireError('its end is damaged')
  const [rows, length] = [reader.u53(), reader.u53()]
  const [content, file] = [reader.raw(32).toString('hex'), reader.raw(32).toString('hex')]
  reader.end()
  return { rows, bytes: length, content, file }
}

export class RangeFileWriter {
  readonly #draft: Draft
  readonly #seed: number
  readonly #file = createHash('sha256')
  readonly #content = createHash('sha256')
  #waiting: CopiedRow[] = []
  #waitingBytes = 0
  #blocks = 0
  #rows = 0
  #bytes = 0

  private constructor(draft: Draft, seed: number) {
    this.#draft = draft
    this.#seed = seed
  }

  static async create(directory: string, head: RangeHead): Promise<RangeFileWriter> {
    const path = join(directory, rangeName(head.range))
    const { bytes, seed } = encodeHead(head)
    const writer = new RangeFileWriter(await Draft.create(path), seed)
    await writer.#put(bytes)
    return writer
  }

  /** Rows must come in key order. */
  async add(rows: readonly CopiedRow[]): Promise<void> {
    for (const row of rows) {
      const bytes = rowBytes(row)
      const isFull = this.#waiting.length >= PAGE_ROWS || this.#waitingBytes + bytes > PAGE_BYTES
      if (isFull && this.#waiting.length > 0) await this.#putBlock()
      this.#waiting.push(row)
      this.#waitingBytes += bytes
    }
  }

  /** The caller must sync the directory to make the rename durable. */
  async finish(): Promise<RangeEnd> {
    if (this.#waiting.length > 0) await this.#putBlock()
    const found = { rows: this.#rows, bytes: this.#bytes, content: this.#content.digest('hex') }
    await this.#put(encodeEnd(found))
    const file = this.#file.digest('hex')
    await this.#draft.write(Buffer.from(file, 'hex'))
    await this.#draft.place()
    return { ...found, file }
  }

  /** Deletes the partial file. */
  async abandon(): Promise<void> {
    await this.#draft.abandon()
  }

  async #putBlock(): Promise<void> {
    const rows = encodeRows(this.#waiting)
    const head = {
      number: this.#blocks++,
      rows: this.#waiting.length,
      length: rows.length,
      checksum: crc32c(rows, this.#seed),
    }
    this.#rows += head.rows
    this.#bytes += rows.length
    this.#waiting = []
    this.#waitingBytes = 0
    this.#content.update(rows)
    await this.#put(Buffer.concat([encodeBlockHead(head, this.#seed), rows]))
  }

  async #put(bytes: Buffer): Promise<void> {
    this.#file.update(bytes)
    await this.#draft.write(bytes)
  }
}

/** Writes the file of one range from pages of rows in key order. Leaves nothing behind if it fails. */
export async function writeRange(
  directory: string,
  head: RangeHead,
  pages: AsyncIterable<readonly CopiedRow[]>,
  bar?: Progress,
): Promise<RangeEnd> {
  const writer = await RangeFileWriter.create(directory, head)
  try {
    for await (const rows of pages) {
      await writer.add(rows)
      bar?.read(
        rows.length,
        rows.reduce((sum, { object }) => sum + object.length, 0),
      )
    }
    return await writer.finish()
  } catch (error) {
    await writer.abandon()
    throw error
  }
}

export interface Block {
  readonly count: number
  /** Encoded by src/formats/backup-rows.ts. */
  readonly rows: Buffer
}

export interface Verdict {
  readonly head: RangeHead | undefined
  /** Undefined where the file is damaged. */
  readonly end: RangeEnd | undefined
  /** Descriptions of the damage; empty if there is none. */
  readonly damage: readonly string[]
  /** The number of rows in intact blocks. */
  readonly intact: number
}

const SHOWN_DAMAGE = 5
const FILE_HASH_BYTES = 32
const READ_AHEAD_BYTES = 4_096

/** Verifies the whole file, and awaits `each` for every intact block in order. */
export async function readRangeFile(
  path: string,
  each: (block: Block) => Promise<void> | void = () => {},
): Promise<Verdict> {
  const reader = new RangeFileReader(path)
  for await (const block of reader.blocks()) await each(block)
  return reader.verdict
}

export class RangeFileReader {
  readonly #path: string
  readonly #damage: string[] = []
  readonly #file = createHash('sha256')
  readonly #content = createHash('sha256')
  #handle!: FileHandle
  #head: RangeHead | undefined
  #end: RangeEnd | undefined
  #intact = 0
  #at = 0
  /** Bytes from `#at` on that have been read. */
  #ahead: Buffer = Buffer.alloc(0)
  #isAtEnd = false
  #blocks = 0

  constructor(path: string) {
    this.#path = path
  }

  /** The verdict on the part of the file that has been read so far. */
  get verdict(): Verdict {
    const damage = this.#damage.slice(0, SHOWN_DAMAGE)
    return {
      head: this.#head,
      intact: this.#intact,
      end: damage.length === 0 ? this.#end : undefined,
      damage,
    }
  }

  /** The intact blocks, in order. Damage is not thrown, but goes into the verdict. */
  async *blocks(): AsyncGenerator<Block> {
    try {
      this.#handle = await open(this.#path, 'r')
    } catch (error) {
      this.#damage.push((error as Error).message)
      return
    }
    try {
      yield* this.#read()
    } catch (error) {
      if (!(error instanceof WireError) && (error as NodeJS.ErrnoException).code !== 'EIO') throw error
      this.#damage.push((error as Error).message)
    } finally {
      await this.#handle.close()
    }
  }

  /** Throws WireError if damage makes the rest of the file unreadable. */
  async *#read(): AsyncGenerator<Block> {
    const { length, seed } = decodePrefix(await this.#take(PREFIX_BYTES))
    this.#head = decodeHead(await this.#take(length), seed)
    for (;;) {
      const start = await this.#peek(BLOCK_HEAD_BYTES)
      const block = decodeBlockHead(start, seed)
      if (block === 'end') break
      await this.#take(BLOCK_HEAD_BYTES)
      const rows = await this.#take(block.length)
      if (block.number !== this.#blocks++)
        throw new WireError(`block ${this.#blocks - 1} is not where it belongs`)
      if (crc32c(rows, seed) !== block.checksum) this.#damage.push(`block ${block.number} is damaged`)
      else {
        this.#content.update(rows)
        this.#intact += block.rows
        yield { count: block.rows, rows }
      }
    }
    await this.#finish()
  }

  async #finish(): Promise<void> {
    const hashed = await this.#take(END_BYTES - FILE_HASH_BYTES)
    const file = this.#file.copy().digest('hex')
    const end = decodeEnd(Buffer.concat([hashed, await this.#take(FILE_HASH_BYTES)]))
    if ((await this.#peek(1)).length > 0) this.#damage.push('something follows its end')
    if (end.file !== file) this.#damage.push('its checksum does not match')
    if (end.rows !== this.#intact || end.content !== this.#content.digest('hex'))
      this.#damage.push('its rows do not match its trailer')
    this.#end = end
  }

  /** The next bytes, or as many of them as there are. It reads ahead, so that a small file takes few calls. */
  async #peek(length: number): Promise<Buffer> {
    if (this.#ahead.length < length && !this.#isAtEnd) {
      const bytes = Buffer.allocUnsafe(length + READ_AHEAD_BYTES)
      let got = this.#ahead.copy(bytes)
      while (got < length && !this.#isAtEnd) {
        const { bytesRead } = await this.#handle.read(bytes, got, bytes.length - got, this.#at + got)
        this.#isAtEnd = bytesRead === 0
        got += bytesRead
      }
      this.#ahead = bytes.subarray(0, got)
    }
    return this.#ahead.subarray(0, length)
  }

  async #take(length: number): Promise<Buffer> {
    const bytes = await this.#peek(length)
    if (bytes.length < length) throw new WireError('it ends too early')
    this.#at += length
    this.#ahead = this.#ahead.subarray(length)
    this.#file.update(bytes)
    return bytes
  }
}
