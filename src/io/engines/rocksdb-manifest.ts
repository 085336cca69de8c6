import { type BigIntStats, stat } from 'node:fs'
import { type FileHandle, open, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { syncFile } from '../files.js'
import { endOfRecord, LOG_BLOCK_BYTES, RECORD_HEAD_BYTES, RECORD_KIND, recordsOf } from './rocksdb-log.js'
import { varint } from './snappy.js'

/**
 * Which tables a RocksDB database consists of now, by its MANIFEST. The directory does not say it: a process that is killed while it writes a
 * table leaves a part of it behind, and one that lives is writing the next. Only what the MANIFEST names will be read.
 *
 * The MANIFEST is a log in the format of the write-ahead logs (rocksdb-log.ts): each record is one change of the set (rocksdb-manifest.ts).
 * CURRENT names the MANIFEST in force. It only grows while it is in force, up to a gigabyte, so it is read some blocks at a time, and each look reads what is new.
 */
/** Blocks read at a time: half a millisecond's or a millisecond's worth. */
const READ_BLOCKS = 8

/** RocksDB may replace the MANIFEST between the look at CURRENT and the one at what it names. */
const ATTEMPTS = 3

export class RocksdbManifest {
  readonly #directory: string
  #name = ''
  /** Where the first record begins that has not been read whole. */
  #at = 0
  #tables = new Map<number, number>()
  /** CURRENT as it was just before it was read. */
  #current: BigIntStats | undefined

  constructor(directory: string) {
    this.#directory = directory
  }

  /**
   * The numbers of the tables, each with its level; undefined where there is no database, or where it is not said in a way that is understood here: the engine
   * refuses such a database when it opens it. So it does where a damaged record has others behind it, which are not read. Rejects where a file cannot be read.
   */
  async tables(): Promise<ReadonlyMap<number, number> | undefined> {
    for (let attempt = 1; ; attempt++) {
      try {
        return await this.#read()
      } catch (error) {
        this.#begin('')
        const isGone = (error as NodeJS.ErrnoException).code === 'ENOENT'
        if (isGone && attempt < ATTEMPTS) continue
        if (isGone || error instanceof ManifestFormatError) return undefined
        throw error
      }
    }
  }

  /** The database has the same tables as when `tables` was asked last. Two looks at the disk in the place of eight; false where anything is uncertain. */
  async isUnchanged(): Promise<boolean> {
    if (this.#name === '' || this.#current === undefined) return false
    const [current, manifest] = await Promise.all([
      statOf(join(this.#directory, 'CURRENT')),
      statOf(join(this.#directory, this.#name)),
    ])
    if (current === undefined || manifest === undefined) return false
    return isSame(current, this.#current) && manifest.size === BigInt(this.#at)
  }

  /** Says in the MANIFEST that the database does without these tables; only while it is closed, after an opening that left no torn record behind. */
  async remove(numbers: readonly number[]): Promise<void> {
    const live = await this.tables()
    const removed = numbers.map((number) => {
      const level = live?.get(number)
      if (level === undefined) throw new ManifestFormatError(`the MANIFEST does not list table ${number}`)
      return { level, number }
    })
    const records = recordsOf(editWithout(removed), this.#at)
    const file = await open(join(this.#directory, this.#name), 'r+')
    try {
      if ((await file.stat()).size !== this.#at)
        throw new ManifestFormatError('something follows its last record')
      await file.write(records, 0, records.length, this.#at)
      await syncFile(file)
    } finally {
      await file.close()
    }
  }

  async #read(): Promise<ReadonlyMap<number, number>> {
    const current = await statOf(join(this.#directory, 'CURRENT'))
    const name = (await readFile(join(this.#directory, 'CURRENT'), 'latin1')).trimEnd()
    if (!/^MANIFEST-\d+$/.test(name)) throw new ManifestFormatError('CURRENT names no MANIFEST')
    if (name !== this.#name) this.#begin(name)
    const file = await open(join(this.#directory, name), 'r')
    try {
      await this.#readOn(file)
    } finally {
      await file.close()
    }
    this.#current = current
    return this.#tables
  }

  #begin(name: string): void {
    this.#name = name
    this.#current = undefined
    this.#at = 0
    this.#tables = new Map()
  }

  async #readOn(file: FileHandle): Promise<void> {
    const blocks = Buffer.allocUnsafe(READ_BLOCKS * LOG_BLOCK_BYTES)
    const begun: Buffer[] = []
    let at = this.#at
    for (;;) {
      const from = at - (at % LOG_BLOCK_BYTES)
      const { bytesRead } = await file.read(blocks, 0, blocks.length, from)
      at = from + this.#records(blocks.subarray(0, bytesRead), from, at - from, begun)
      // No record goes across the end of a block.
      if (at < from + blocks.length) return
    }
  }

  /** Reads records from `at` of these blocks on, which begin at `from` of the file; where the first one begins that is not whole. `begun`: pieces of one that goes on. */
  #records(blocks: Buffer, from: number, at: number, begun: Buffer[]): number {
    for (;;) {
      const left = LOG_BLOCK_BYTES - (at % LOG_BLOCK_BYTES)
      if (left < RECORD_HEAD_BYTES) at += left
      const end = endOfRecord(blocks, at)
      if (end === undefined) return at
      const kind = blocks[at + 6]
      const piece = blocks.subarray(at + RECORD_HEAD_BYTES, end)
      at = end
      if (kind === RECORD_KIND.full) applyEdit(piece, this.#tables)
      else {
        if (kind === RECORD_KIND.first) begun.length = 0
        else if (begun.length === 0) throw new ManifestFormatError('a record without its beginning')
        begun.push(Buffer.from(piece))
        if (kind !== RECORD_KIND.last) continue
        applyEdit(Buffer.concat(begun), this.#tables)
      }
      begun.length = 0
      this.#at = from + at
    }
  }
}

/** Undefined where there is none. */
function statOf(path: string): Promise<BigIntStats | undefined> {
  return new Promise((resolve, reject) => {
    stat(path, { bigint: true }, (error, stats) => {
      if (error === null) resolve(stats)
      else if (error.code === 'ENOENT') resolve(undefined)
      else reject(error)
    })
  })
}

/** It was not replaced: the engine renames another file to it. */
function isSame(one: BigIntStats, other: BigIntStats): boolean {
  return one.ino === other.ino && one.mtimeNs === other.mtimeNs && one.size === other.size
}

/**
 * One record of a MANIFEST: a change of the set of tables, a row of fields (varint tag, contents by tag). All that RocksDB 6.17 writes without blob files and
 * transactions, and whatever it marks as safe to pass over.
 */

/** What follows a tag: v = a varint, s = a varint length and so many bytes. */
const FIELDS: ReadonlyMap<number, string> = new Map([
  [1, 's'], // comparator
  [2, 'v'], // number of the oldest log
  [3, 'v'], // next file number
  [4, 'v'], // last sequence
  [5, 'vs'], // compaction pointer: level, key
  [9, 'v'], // number of the log before
  [10, 'v'], // oldest log with prepared transactions
  [200, 'v'], // column family
  [201, 's'], // … added
  [202, ''], // … dropped
  [203, 'v'], // the highest one
  [300, 'v'], // part of an atomic group
])
/** level, number */
const DELETED = 6
/** What follows level and number: what else is known of the table. */
const ADDED: ReadonlyMap<number, string> = new Map([
  [7, 'vss'],
  [100, 'vssvv'],
  [102, 'vvssvv'],
  [103, 'vssvv'],
])
/** After an addition of this kind follow fields of its own: tag and contents, up to a tag that ends them. */
const WITH_FIELDS = 103
const END_OF_FIELDS = 1
/** Tags with this bit hold contents that may be passed over. */
const MAY_BE_IGNORED = 1 << 13

/** It is not said in a way that is known here. */
export class ManifestFormatError extends Error {}

/** Makes the change in `tables`: numbers, each with its level. Throws `ManifestFormatError`, and may have made a part of it then. */
export function applyEdit(edit: Uint8Array, tables: Map<number, number>): void {
  const reader = new Fields(edit)
  while (!reader.atEnd) {
    const tag = reader.varint()
    const added = ADDED.get(tag)
    if (tag === DELETED) tables.delete(reader.levelAndNumber().number)
    else if (added !== undefined) add(tag, added, reader, tables)
    else reader.skip(FIELDS.get(tag) ?? ignorable(tag))
  }
}

function ignorable(tag: number): string {
  if ((tag & MAY_BE_IGNORED) === 0) throw new ManifestFormatError(`tag ${tag}`)
  return 's'
}

/** That the database does without these tables. */
export function editWithout(tables: readonly { readonly level: number; readonly number: number }[]): Buffer {
  return Buffer.from(tables.flatMap(({ level, number }) => [DELETED, ...bytesOf(level), ...bytesOf(number)]))
}

function add(tag: number, fields: string, reader: Fields, tables: Map<number, number>): void {
  const { level, number } = reader.levelAndNumber()
  tables.set(number, level)
  reader.skip(fields)
  if (tag === WITH_FIELDS) while (reader.varint() !== END_OF_FIELDS) reader.skip('s')
}

class Fields {
  readonly #bytes: Uint8Array
  #at = 0

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes
  }

  get atEnd(): boolean {
    return this.#at === this.#bytes.length
  }

  varint(): number {
    const first = this.#bytes[this.#at]
    if (first !== undefined && first < 0x80) {
      this.#at++
      return first
    }
    const read = varint(this.#bytes, this.#at)
    if (read === undefined) throw new ManifestFormatError('a number without an end')
    this.#at = read.next
    return read.value
  }

  levelAndNumber(): { level: number; number: number } {
    return { level: this.varint(), number: this.varint() }
  }

  /** Sequence numbers have 56 bits: what is only passed over may be longer than what can be read. */
  skip(fields: string): void {
    for (let i = 0; i < fields.length; i++) {
      if (fields[i] === 's') {
        const length = this.varint()
        this.#at += length
      } else while ((this.#bytes[this.#at++] ?? 0) >= 0x80);
      if (this.#at > this.#bytes.length) throw new ManifestFormatError('a field beyond the end')
    }
  }
}

/** A number as a varint. */
function bytesOf(value: number): number[] {
  const bytes: number[] = []
  for (; value >= 0x80; value = Math.floor(value / 0x80)) bytes.push((value % 0x80) | 0x80)
  return [...bytes, value]
}
