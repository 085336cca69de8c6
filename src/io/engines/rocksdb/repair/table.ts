/**
 * Reads and verifies a RocksDB table (SST) file: block-based, format version 4, as 6.17 writes it.
 *
 *   data blocks … | filter | index | properties | metaindex | footer
 *
 * Each block is followed by its compression type (1 byte) and a masked crc32c over both. The footer (53 bytes) locates
 * the metaindex and the index, which locate all other blocks. A decompressed block holds its entries, then the restart
 * points and their count.
 */

import { type FileHandle, open } from 'node:fs/promises'
import { EngineError } from '../../../../ports/engine.js'
import { withFile } from '../../../files.js'
import { isMaskedCrc } from './log.js'
import { snappyDecompress, varint } from './snappy.js'

type TableDamage = string | undefined

/** An exclusive key range. Undefined means unbounded. */
export interface Between {
  readonly after: Buffer | undefined
  readonly before: Buffer | undefined
}

const FOOTER_BYTES = 53
const TRAILER_BYTES = 5
const MAGIC = 0x88e241b785f4cff7n
const FORMAT_VERSION = 4
const CHECKSUM_CRC32C = 1
const SNAPPY = 1
/** A larger index counts as damage, because its table would have many GiB. */
const MAX_INDEX_BYTES = 256 * 1024 * 1024
const READ_BYTES = 1024 * 1024

/**
 * Describes the damage, or returns undefined if there is none. Depth `ends` checks only what RocksDB reads when it
 * opens a table, except filter and index. Throws if the file cannot be read.
 */
export async function verifyTable(path: string, depth: 'ends' | 'all'): Promise<TableDamage> {
  return withFile(open(path, 'r'), (file) => new Table(file).verify(depth))
}

/**
 * Yields the rows of each data block in key order, or `damaged` for an unreadable block. Skips blocks that cannot
 * overlap `between`. Throws `corrupt` if the index is unreadable.
 */
export async function* rowsOfTable(
  path: string,
  between: Between = { after: undefined, before: undefined },
): AsyncGenerator<readonly TableRow[] | 'damaged'> {
  const file = await open(path, 'r')
  try {
    yield* new Table(file).rows(between)
  } catch (error) {
    throw error instanceof Damage ? new EngineError('corrupt', `${path}: ${error.message}`) : error
  } finally {
    await file.close()
  }
}

class Table {
  readonly #file: FileHandle
  #bytes = 0

  constructor(file: FileHandle) {
    this.#file = file
  }

  async verify(depth: 'ends' | 'all'): Promise<TableDamage> {
    try {
      this.#bytes = (await this.#file.stat()).size
      const { metaindex, index } = await this.#footer()
      const meta = await this.#metaBlocks(metaindex)
      for (const { name, block } of meta)
        if (depth === 'all' || name === 'rocksdb.properties') await this.#block(block)
      if (depth === 'all') await this.#dataBlocks(await this.#block(index))
      return undefined
    } catch (error) {
      if (error instanceof Damage) return error.message
      throw error
    }
  }

  async *rows(between: Between): AsyncGenerator<readonly TableRow[] | 'damaged'> {
    this.#bytes = (await this.#file.stat()).size
    const { index } = await this.#footer()
    let separator: Buffer | undefined
    for (const { key, block } of indexEntries(await this.#block(index))) {
      if (mayHold(separator, key, between)) yield await this.#rowsOrDamage(block)
      separator = key
    }
  }

  async #rowsOrDamage(block: Block): Promise<readonly TableRow[] | 'damaged'> {
    try {
      return rowsOf(await this.#block(block))
    } catch (error) {
      if (error instanceof Damage) return 'damaged'
      throw error
    }
  }

  async #footer(): Promise<{ metaindex: Block; index: Block }> {
    if (this.#bytes < FOOTER_BYTES) throw new Damage('too short')
    const footer = await this.#read(this.#bytes - FOOTER_BYTES, FOOTER_BYTES)
    const known = footer.readBigUInt64LE(45) === MAGIC && footer.readUInt32LE(41) === FORMAT_VERSION
    if (!known || footer[0] !== CHECKSUM_CRC32C) throw new Damage('footer')
    const metaindex = blockAt(footer, 1)
    const index = blockAt(footer, metaindex.next)
    if (footer.subarray(index.next, 41).some((byte) => byte !== 0)) throw new Damage('footer')
    return { metaindex: metaindex.block, index: index.block }
  }

  async #metaBlocks(metaindex: Block): Promise<{ name: string; block: Block }[]> {
    return [...entries(await this.#block(metaindex), true)].map(({ key, value }) => ({
      name: key.toString('latin1'),
      block: blockAt(value, 0).block,
    }))
  }

  /** Reads runs of neighbouring blocks at once. */
  async #dataBlocks(index: Buffer): Promise<void> {
    let run: Block[] = []
    for (const { block } of indexEntries(index)) {
      if (run.length > 0 && block.offset - run[0]!.offset >= READ_BYTES) {
        await this.#checkRun(run)
        run = []
      }
      run.push(block)
    }
    if (run.length > 0) await this.#checkRun(run)
  }

  async #checkRun(blocks: readonly Block[]): Promise<void> {
    const { offset } = blocks[0]!
    const last = blocks.at(-1)!
    const end = last.offset + last.length + TRAILER_BYTES
    const run = await this.#read(offset, end - offset)
    for (const block of blocks) {
      if (block.offset < offset || block.offset + block.length + TRAILER_BYTES > end)
        throw new Damage('index')
      checked(run.subarray(block.offset - offset), block)
    }
  }

  /** A verified block's contents, decompressed. */
  async #block(block: Block): Promise<Buffer> {
    const raw = checked(await this.#read(block.offset, block.length + TRAILER_BYTES), block)
    const kind = raw[block.length]!
    const contents = raw.subarray(0, block.length)
    const plain = kind === SNAPPY ? snappyDecompress(contents, MAX_INDEX_BYTES) : contents
    if (plain === undefined || kind > SNAPPY) throw new Damage(`block at ${block.offset}`)
    return plain
  }

  async #read(offset: number, length: number): Promise<Buffer> {
    if (offset < 0 || offset + length > this.#bytes) throw new Damage('a block beyond the end')
    const bytes = Buffer.allocUnsafe(length)
    const { bytesRead } = await this.#file.read(bytes, 0, length, offset)
    if (bytesRead !== length) throw new Damage('too short')
    return bytes
  }
}

/**
 * True if a block with keys in (separator, next] may overlap the range. A separator is a key, with or without its
 * 8-byte trailer.
 */
function mayHold(separator: Buffer | undefined, next: Buffer, { after, before }: Between): boolean {
  if (after !== undefined && Buffer.compare(next, after) <= 0) return false
  if (separator === undefined || before === undefined) return true
  return Buffer.compare(separator.subarray(0, Math.max(0, separator.length - 8)), before) < 0
}

/** The block's bytes with its trailer, their checksum verified. */
function checked(bytes: Buffer, block: Block): Buffer {
  if (!isMaskedCrc(bytes.readUInt32LE(block.length + 1), bytes.subarray(0, block.length + 1)))
    throw new Damage(`block at ${block.offset}`)
  return bytes
}

/** A block's position in the file. */
export interface Block {
  readonly offset: number
  readonly length: number
}

export interface Entry {
  readonly key: Buffer
  readonly value: Buffer
}

/** One version of a row, which need not be the current one. */
export interface TableRow {
  readonly key: Buffer
  /** Undefined for a deletion. */
  readonly value: Buffer | undefined
}

/** The table is corrupt. */
export class Damage extends Error {}

/** Each key is followed by its operation type (the lowest byte) and sequence number (7 bytes). */
const KEY_TRAILER_BYTES = 8
const PUT = 1
const DELETIONS: readonly number[] = [0, 7]

/** Our keys are shorter. Without a limit, every tiny entry could repeat a key as long as its block. */
const MAX_SHARED_BYTES = 4096

/** Yields the positions of the data blocks lazily, because a large table has tens of thousands. */
export function* indexEntries(index: Buffer): Generator<{ readonly key: Buffer; readonly block: Block }> {
  for (const { key, value } of entries(index, false)) yield { key, block: blockAt(value, 0).block }
}

/** The rows of a data block. */
export function rowsOf(block: Buffer): TableRow[] {
  return [...entries(block, true)].map(({ key, value }) => rowOf(key, value))
}

/**
 * Decodes a block's entries: shared prefix length, remaining key length, value length, key, value. Index blocks omit
 * the value length, because their values are block handles.
 */
export function* entries(block: Buffer, hasLength: boolean): Generator<Entry> {
  const end = endOfEntries(block)
  let before: Buffer = Buffer.alloc(0)
  for (let at = 0; at < end; ) {
    const shared = number(block, at)
    const unshared = number(block, shared.next)
    const length = hasLength ? number(block, unshared.next) : undefined
    const keyAt = (length ?? unshared).next
    const valueAt = keyAt + unshared.value
    if (shared.value > Math.min(before.length, MAX_SHARED_BYTES) || valueAt > end) throw new Damage('entry')
    const next = valueAt + (length?.value ?? blockAt(block, valueAt).next - valueAt)
    if (next > end) throw new Damage('entry')
    const rest = block.subarray(keyAt, valueAt)
    before = shared.value === 0 ? rest : Buffer.concat([before.subarray(0, shared.value), rest])
    yield { key: before, value: block.subarray(valueAt, next) }
    at = next
  }
}

function rowOf(internalKey: Buffer, value: Buffer): TableRow {
  const end = internalKey.length - KEY_TRAILER_BYTES
  const kind = internalKey[end]
  if (kind === undefined || (kind !== PUT && !DELETIONS.includes(kind))) throw new Damage('entry')
  return { key: internalKey.subarray(0, end), value: kind === PUT ? value : undefined }
}

function endOfEntries(block: Buffer): number {
  if (block.length < 4) throw new Damage('index')
  return block.length - 4 - 4 * block.readUInt32LE(block.length - 4)
}

function blockAt(bytes: Buffer, at: number): { block: Block; next: number } {
  const offset = number(bytes, at)
  const length = number(bytes, offset.next)
  return { block: { offset: offset.value, length: length.value }, next: length.next }
}

function number(bytes: Buffer, at: number): { value: number; next: number } {
  const read = varint(bytes, at)
  if (read === undefined) throw new Damage('index')
  return read
}
