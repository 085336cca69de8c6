/**
 * Reads and verifies a RocksDB table (SST) file: block-based, format version 4, as 6.17 writes it.
 *
 *   data blocks … | filter | index | properties | metaindex | footer
 *
 * Each block is followed by its compression type (1 byte) and a masked crc32c over both. The footer (53 bytes) locates
 * the metaindex and the index, which locate all other blocks. A decompressed block holds its entries, then the restart
 * points and their count.
 */

import { performance } from '../../../../common/real-timers.js'
import { EngineError } from '../../../../ports/engine.js'
import { isMaskedCrc } from './log.js'
import { snappyDecompress, varint } from './snappy.js'
import { Damage, SharedFile, TableFile } from './table-file.js'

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
const PROPERTIES = 'rocksdb.properties'
/** A larger index counts as damage, because its table would have many GiB. */
const MAX_INDEX_BYTES = 256 * 1024 * 1024
const READ_BYTES = 1024 * 1024

/**
 * Describes the damage, or returns undefined if there is none. Depth `ends` checks only what RocksDB reads when it
 * opens a table, except filter and index. Throws if the file cannot be read.
 */
export async function verifyTable(path: string, depth: 'ends' | 'all'): Promise<TableDamage> {
  try {
    if (depth === 'ends') await withTable(path, (table) => table.verifyEnds())
    else for await (const _ of verifyInSteps(path, false));
    return undefined
  } catch (error) {
    if (error instanceof Damage) return error.message
    throw error
  }
}

/**
 * Verifies a whole table, and yields the bytes of each step: about a megabyte. The file is closed between steps, so
 * the caller may stop at any. Throws `Damage`. `isDirect`: see `TableFile.use`. With `from`, it leaves out the data blocks
 * that `TableBlocks.verify` would leave out before this key.
 */
export async function* verifyInSteps(
  path: string,
  isDirect: boolean,
  from?: Uint8Array,
): AsyncGenerator<number, undefined> {
  const index = await withTable(path, (table) => table.verifyMeta(), isDirect)
  yield index.length
  for (const run of runsOf(dataBlocks(index, from)))
    yield await withTable(path, (table) => table.verifyRun(run), isDirect)
}

function withTable<T>(path: string, work: (table: Table) => Promise<T>, isDirect = false): Promise<T> {
  return TableFile.use(path, (file) => work(new Table(file)), isDirect)
}

/** Groups neighbouring blocks, to be read at once. */
function* runsOf(blocks: Iterable<Block>): Generator<readonly Block[]> {
  let run: Block[] = []
  for (const block of blocks) {
    if (run.length > 0 && block.offset - run[0]!.offset >= READ_BYTES) {
      yield run
      run = []
    }
    run.push(block)
  }
  if (run.length > 0) yield run
}

/** The data blocks of one table, numbered in key order, and which of them are verified. Methods throw `Damage`. */
export class TableBlocks {
  readonly count: number
  readonly file: SharedFile
  readonly #path: string
  readonly #index: Buffer
  /** Bytes after the key in a separator. */
  readonly #trailerBytes: number
  readonly #verified: Uint8Array
  /** No block in `#verified` was read before this time. */
  #sinceMs = performance.now()

  static async load(path: string): Promise<TableBlocks> {
    const { index, hasTrailers } = await withTable(path, (table) => table.index())
    return new TableBlocks(path, index, hasTrailers ? KEY_TRAILER_BYTES : 0)
  }

  private constructor(path: string, index: Buffer, trailerBytes: number) {
    this.#path = path
    this.file = new SharedFile(path)
    this.#index = index
    this.#trailerBytes = trailerBytes
    this.count = (index.length - 4 - endOfEntries(index)) / 4
    if (this.count === 0 || endOfEntries(index) <= 0) throw new Damage('index')
    this.#verified = new Uint8Array(this.count)
  }

  get memoryBytes(): number {
    return this.#index.length + this.count
  }

  /** No key of this block is greater, and no key of the next is smaller. */
  separator(at: number): Buffer {
    const { value: bytes, next: from } = this.#keyOf(at)
    return this.#index.subarray(from, from + bytes - this.#trailerBytes)
  }

  /** The first block that may hold this key or a greater one, or else the last block. */
  find(key: Uint8Array): number {
    return this.#first((at) => this.#compare(at, key) >= 0)
  }

  /** The block that lies `bytes` after this one, or before it if they are negative. It stops at the table's ends. */
  away(from: number, bytes: number): number {
    const offset = this.#block(from).offset + bytes
    return this.#first((at) => this.#block(at).offset >= offset)
  }

  /**
   * Verifies what an iterator reads while it moves between two keys, both included: their blocks, and one more on each
   * side. `high` undefined is the end. It skips blocks that it has verified within `maxAgeMs`.
   */
  async verify(low: Uint8Array, high: Uint8Array | undefined, maxAgeMs: number): Promise<void> {
    if (performance.now() - this.#sinceMs >= maxAgeMs) {
      this.#verified.fill(0)
      this.#sinceMs = performance.now()
    }
    const first = Math.max(0, this.find(low) - 1)
    const beyond = (at: number) => high !== undefined && this.#compare(at, high) > 0
    const last = Math.min(this.count - 1, this.#first(beyond) + 1)
    const blocks: Block[] = []
    for (let at = first; at <= last; at++) if (this.#verified[at] === 0) blocks.push(this.#block(at))
    if (blocks.length === 0) return
    await this.file.use(async (file) => {
      for (const run of runsOf(blocks)) await new Table(file).verifyRun(run)
    })
    this.#verified.fill(1, first, last + 1)
  }

  /** The keys that have a value in these blocks, both included. */
  keys(first: number, last: number): Promise<Buffer[]> {
    return withTable(this.#path, async (table) => {
      const keys: Buffer[] = []
      for (let at = Math.max(0, first); at <= Math.min(last, this.count - 1); at++)
        for (const { key, value } of rowsOf(await table.block(this.#block(at))))
          if (value !== undefined) keys.push(key)
      return keys
    })
  }

  /** Binary search. It gives the last block if none matches. */
  #first(matches: (at: number) => boolean): number {
    let [low, high] = [0, this.count - 1]
    while (low < high) {
      const middle = (low + high) >>> 1
      if (matches(middle)) high = middle
      else low = middle + 1
    }
    return low
  }

  /** Compares a block's separator with a key in place, because each scan compares hundreds. */
  #compare(at: number, key: Uint8Array): number {
    const index = this.#index
    const { value, next: from } = this.#keyOf(at)
    const bytes = value - this.#trailerBytes
    const both = Math.min(bytes, key.length)
    for (let i = 0; i < both; i++) if (index[from + i] !== key[i]) return index[from + i]! - key[i]!
    return bytes - key.length
  }

  #block(at: number): Block {
    const { value: bytes, next: from } = this.#keyOf(at)
    return blockAt(this.#index, from + bytes).block
  }

  /** The length of an entry's key, and where it begins. Every entry is a restart point, so it shares nothing with the one before. */
  #keyOf(at: number): { value: number; next: number } {
    const index = this.#index
    const shared = number(index, index.readUInt32LE(index.length - 4 * (this.count + 1 - at)))
    const length = number(index, shared.next)
    if (shared.value !== 0 || length.next + length.value >= index.length) throw new Damage('index')
    return length
  }
}

/**
 * Yields the rows of each data block in key order, or `damaged` for an unreadable block. Skips blocks that cannot
 * overlap `between`. Throws `corrupt` if the index is unreadable.
 */
export async function* rowsOfTable(
  path: string,
  between: Between = { after: undefined, before: undefined },
): AsyncGenerator<readonly TableRow[] | 'damaged'> {
  const file = await TableFile.open(path)
  try {
    yield* new Table(file).rows(between)
  } catch (error) {
    throw error instanceof Damage ? new EngineError('corrupt', `${path}: ${error.message}`) : error
  } finally {
    await file.close()
  }
}

class Table {
  readonly #file: TableFile

  constructor(file: TableFile) {
    this.#file = file
  }

  async verifyEnds(): Promise<void> {
    const { metaindex } = await this.#footer()
    for (const { name, block } of await this.#metaBlocks(metaindex))
      if (name === PROPERTIES) await this.block(block)
  }

  /** Verifies all but the data blocks, and returns the index. */
  async verifyMeta(): Promise<Buffer> {
    const { metaindex, index } = await this.#footer()
    for (const { block } of await this.#metaBlocks(metaindex)) await this.block(block)
    return this.block(index)
  }

  /** `hasTrailers`: its separators end with a sequence number, because some key has versions in two blocks. */
  async index(): Promise<{ index: Buffer; hasTrailers: boolean }> {
    const { metaindex, index } = await this.#footer()
    const properties = (await this.#metaBlocks(metaindex)).find(({ name }) => name === PROPERTIES)
    if (properties === undefined) throw new Damage('no properties')
    const all = [...entries(await this.block(properties.block), true)]
    const isUserKey = all.find(({ key }) => key.toString('latin1') === 'rocksdb.index.key.is.user.key')
    return { index: await this.block(index), hasTrailers: isUserKey?.value[0] !== 1 }
  }

  async *rows(between: Between): AsyncGenerator<readonly TableRow[] | 'damaged'> {
    const { index } = await this.#footer()
    let separator: Buffer | undefined
    for (const { key, block } of indexEntries(await this.block(index))) {
      if (mayHold(separator, key, between)) yield await this.#rowsOrDamage(block)
      separator = key
    }
  }

  async #rowsOrDamage(block: Block): Promise<readonly TableRow[] | 'damaged'> {
    try {
      return rowsOf(await this.block(block))
    } catch (error) {
      if (error instanceof Damage) return 'damaged'
      throw error
    }
  }

  async #footer(): Promise<{ metaindex: Block; index: Block }> {
    const size = this.#file.bytes
    if (size < FOOTER_BYTES) throw new Damage('too short')
    const footer = await this.#file.read(size - FOOTER_BYTES, FOOTER_BYTES)
    const known = footer.readBigUInt64LE(45) === MAGIC && footer.readUInt32LE(41) === FORMAT_VERSION
    if (!known || footer[0] !== CHECKSUM_CRC32C) throw new Damage('footer')
    const metaindex = blockAt(footer, 1)
    const index = blockAt(footer, metaindex.next)
    if (footer.subarray(index.next, 41).some((byte) => byte !== 0)) throw new Damage('footer')
    return { metaindex: metaindex.block, index: index.block }
  }

  async #metaBlocks(metaindex: Block): Promise<{ name: string; block: Block }[]> {
    return [...entries(await this.block(metaindex), true)].map(({ key, value }) => ({
      name: key.toString('latin1'),
      block: blockAt(value, 0).block,
    }))
  }

  /** Returns the bytes read. */
  async verifyRun(blocks: readonly Block[]): Promise<number> {
    const { offset } = blocks[0]!
    const last = blocks.at(-1)!
    const end = last.offset + last.length + TRAILER_BYTES
    const run = await this.#file.read(offset, end - offset)
    for (const block of blocks) {
      if (block.offset < offset || block.offset + block.length + TRAILER_BYTES > end)
        throw new Damage('index')
      checked(run.subarray(block.offset - offset), block)
    }
    return run.length
  }

  /** A verified block's contents, decompressed. */
  async block(block: Block): Promise<Buffer> {
    const raw = checked(await this.#file.read(block.offset, block.length + TRAILER_BYTES), block)
    const kind = raw[block.length]!
    const contents = raw.subarray(0, block.length)
    const plain = kind === SNAPPY ? snappyDecompress(contents, MAX_INDEX_BYTES) : contents
    if (plain === undefined || kind > SNAPPY) throw new Damage(`block at ${block.offset}`)
    return plain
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

function* dataBlocks(index: Buffer, from: Uint8Array | undefined): Generator<Block> {
  let before: Block | undefined
  for (const { key, block } of indexEntries(index)) {
    if (before !== undefined && (from === undefined || key.compare(from) >= 0)) yield before
    before = block
  }
  if (before !== undefined) yield before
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
  for (let at = 0; at < end;) {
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
