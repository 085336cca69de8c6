import { type BigIntStats, stat } from 'node:fs'
import { type FileHandle, open, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { syncFile } from '../files.js'
import { endOfRecord, LOG_BLOCK_BYTES, RECORD_HEAD_BYTES, RECORD_KIND, recordsOf } from './rocksdb-record.js'
import { applyEdit, editWithout, NotUnderstood } from './rocksdb-version-edit.js'

/**
 * Which tables a RocksDB database consists of now, by its MANIFEST. The directory does not say it: a process that is killed while it writes a
 * table leaves a part of it behind, and one that lives is writing the next. Only what the MANIFEST names will be read.
 *
 * The MANIFEST is a log in the format of the write-ahead logs (rocksdb-record.ts): each record is one change of the set (rocksdb-version-edit.ts).
 * CURRENT names the MANIFEST in force. It only grows while it is in force, up to a gigabyte, so it is read some blocks at a time, and each look reads what is new.
 */
/** Blocks read at a time: half a millisecond's or a millisecond's worth. */
const READ_BLOCKS = 8

/** RocksDB may replace the MANIFEST between the look at CURRENT and the one at what it names. */
const LOOKS = 3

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
    for (let look = 1; ; look++) {
      try {
        return await this.#look()
      } catch (error) {
        this.#begin('')
        const isGone = (error as NodeJS.ErrnoException).code === 'ENOENT'
        if (isGone && look < LOOKS) continue
        if (isGone || error instanceof NotUnderstood) return undefined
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
    const inForce = await this.tables()
    const removed = numbers.map((number) => {
      const level = inForce?.get(number)
      if (level === undefined) throw new NotUnderstood(`the MANIFEST does not list table ${number}`)
      return { level, number }
    })
    const records = recordsOf(editWithout(removed), this.#at)
    const file = await open(join(this.#directory, this.#name), 'r+')
    try {
      if ((await file.stat()).size !== this.#at) throw new NotUnderstood('something follows its last record')
      await file.write(records, 0, records.length, this.#at)
      await syncFile(file)
    } finally {
      await file.close()
    }
  }

  async #look(): Promise<ReadonlyMap<number, number>> {
    const current = await statOf(join(this.#directory, 'CURRENT'))
    const name = (await readFile(join(this.#directory, 'CURRENT'), 'latin1')).trimEnd()
    if (!/^MANIFEST-\d+$/.test(name)) throw new NotUnderstood('CURRENT names no MANIFEST')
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
        else if (begun.length === 0) throw new NotUnderstood('a record without its beginning')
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
