/**
 * Reads the set of live tables from RocksDB's MANIFEST, and removes tables from it. A directory listing would
 * include partial tables, which are being written or were left by a killed process. RocksDB reads only those in the
 * MANIFEST.
 *
 * The MANIFEST is a log (log.ts) of version edits, each of which changes the set. CURRENT names the active
 * MANIFEST. That file is append-only and may reach a gigabyte, so it is read incrementally, a few blocks at a time.
 */

import { type FileHandle, open, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { encodeVarint } from '../../../../common/encoding/varint.js'
import { syncFile, withFile } from '../../../files.js'
import { endOfRecord, LOG_BLOCK_BYTES, RECORD_HEAD_BYTES, RECORD_KIND, recordsOf } from './log.js'
import { varint } from './snappy.js'

/** Blocks per read, which take 0.5 to 1 ms. */
const READ_BLOCKS = 8

/** RocksDB may replace the MANIFEST just after we have read CURRENT. */
const ATTEMPTS = 3

const ANY_LOG = { from: 0, to: Number.POSITIVE_INFINITY }

export class RocksdbManifest {
  /** The sequence number of the last write that is in a table, as of the last call of `tables`. */
  lastSequence: number | undefined
  /** The numbers that the oldest log with writes beyond the tables may have. */
  firstLog = ANY_LOG
  readonly #directory: string
  #name = ''
  /** The offset of the first record that has not been fully read. */
  #at = 0
  #tables = new Map<number, number>()

  constructor(directory: string) {
    this.#directory = directory
  }

  /**
   * Maps the live table numbers to their levels. Undefined if there is no database or the format is unknown. Records
   * after a damaged one are not read. Rejects if a file cannot be read.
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

  /** Appends an edit that removes these tables. The database must be closed, after an open that left no torn record. */
  async remove(numbers: readonly number[]): Promise<void> {
    const live = await this.tables()
    const removed = numbers.map((number) => {
      const level = live?.get(number)
      if (level === undefined) throw new ManifestFormatError(`the MANIFEST does not list table ${number}`)
      return { level, number }
    })
    const records = recordsOf(editWithout(removed), this.#at)
    await withFile(open(join(this.#directory, this.#name), 'r+'), async (file) => {
      if ((await file.stat()).size !== this.#at)
        throw new ManifestFormatError('something follows its last record')
      await file.write(records, 0, records.length, this.#at)
      await syncFile(file)
    })
  }

  async #read(): Promise<ReadonlyMap<number, number>> {
    const name = (await readFile(join(this.#directory, 'CURRENT'), 'latin1')).trimEnd()
    if (!/^MANIFEST-\d+$/.test(name)) throw new ManifestFormatError('CURRENT names no MANIFEST')
    if (name !== this.#name) this.#begin(name)
    await withFile(open(join(this.#directory, name), 'r'), (file) => this.#readOn(file))
    return this.#tables
  }

  #begin(name: string): void {
    this.#name = name
    this.#at = 0
    this.lastSequence = undefined
    this.firstLog = ANY_LOG
    this.#tables = new Map()
  }

  #apply(edit: Buffer): void {
    const { lastSequence, log, nextFile } = applyEdit(edit, this.#tables)
    this.lastSequence = lastSequence ?? this.lastSequence
    if (log !== undefined) this.firstLog = { ...ANY_LOG, from: log }
    const { from, to } = this.firstLog
    if (nextFile === undefined || to !== ANY_LOG.to) return
    // A flush names the log that is in use. An open begins a MANIFEST, and creates its log after this edit.
    const isOfOpen = from <= Number(this.#name.slice('MANIFEST-'.length))
    this.firstLog = { from, to: isOfOpen ? nextFile + 1 : from }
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

  /**
   * Applies the records in `blocks` starting at `at`, and returns the offset of the first incomplete one. `from` is
   * the file offset of `blocks`. `begun` collects the pieces of a split record.
   */
  #records(blocks: Buffer, from: number, at: number, begun: Buffer[]): number {
    for (;;) {
      const left = LOG_BLOCK_BYTES - (at % LOG_BLOCK_BYTES)
      if (left < RECORD_HEAD_BYTES) at += left
      const end = endOfRecord(blocks, at)
      if (end === undefined) return at
      const kind = blocks[at + 6]
      const piece = blocks.subarray(at + RECORD_HEAD_BYTES, end)
      at = end
      if (kind === RECORD_KIND.full) this.#apply(piece)
      else {
        if (kind === RECORD_KIND.first) begun.length = 0
        else if (begun.length === 0) throw new ManifestFormatError('a record without its beginning')
        begun.push(Buffer.from(piece))
        if (kind !== RECORD_KIND.last) continue
        this.#apply(Buffer.concat(begun))
      }
      begun.length = 0
      this.#at = from + at
    }
  }
}

/**
 * A version edit is a sequence of fields: a varint tag, then v = a varint, or s = a varint length and bytes. We handle
 * all that RocksDB 6.17 writes without blob files and transactions, and all that it marks as safe to ignore.
 */
const FIELDS: ReadonlyMap<number, string> = new Map([
  [1, 's'], // comparator
  [5, 'vs'], // compaction pointer: level, key
  [9, 'v'], // number of the log before
  [10, 'v'], // oldest log with prepared transactions
  [200, 'v'], // column family
  [201, 's'], // … added
  [202, ''], // … dropped
  [203, 'v'], // the highest one
  [300, 'v'], // part of an atomic group
])
type Counter = 'log' | 'nextFile' | 'lastSequence'
const COUNTERS: Readonly<Record<number, Counter>> = { 2: 'log', 3: 'nextFile', 4: 'lastSequence' }
/** level, number */
const DELETED = 6
/** Tags that add a table, with the fields that follow its level and number. */
const ADDED: ReadonlyMap<number, string> = new Map([
  [7, 'vss'],
  [100, 'vssvv'],
  [102, 'vvssvv'],
  [103, 'vssvv'],
])
/** This kind of addition is followed by custom fields (tag and contents), up to `END_OF_FIELDS`. */
const WITH_FIELDS = 103
const END_OF_FIELDS = 1
const MAY_BE_IGNORED = 1 << 13

export class ManifestFormatError extends Error {}

/**
 * Applies an edit to a map from table numbers to levels, and returns the counters that it sets. May throw
 * `ManifestFormatError` after applying a part.
 */
export function applyEdit(edit: Uint8Array, tables: Map<number, number>): { [Name in Counter]?: number } {
  const reader = new Fields(edit)
  const counters: { [Name in Counter]?: number } = {}
  while (!reader.atEnd) {
    const tag = reader.varint()
    const added = ADDED.get(tag)
    if (tag === DELETED) tables.delete(reader.levelAndNumber().number)
    else if (added !== undefined) add(tag, added, reader, tables)
    else if (tag in COUNTERS) counters[COUNTERS[tag]!] = reader.varint()
    else reader.skip(FIELDS.get(tag) ?? ignorable(tag))
  }
  return counters
}

function ignorable(tag: number): string {
  if ((tag & MAY_BE_IGNORED) === 0) throw new ManifestFormatError(`tag ${tag}`)
  return 's'
}

/** Encodes an edit that removes these tables. */
export function editWithout(tables: readonly { readonly level: number; readonly number: number }[]): Buffer {
  return Buffer.from(
    tables.flatMap(({ level, number }) => [DELETED, ...encodeVarint(level), ...encodeVarint(number)]),
  )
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

  /** Skips varints without decoding them, because 56-bit sequence numbers are too long for `varint`. */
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
