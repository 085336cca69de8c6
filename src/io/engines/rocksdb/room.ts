/**
 * The disk space that RocksDB needs to compact.
 *
 * A compaction writes its new tables before it deletes the old ones. Row keys are hashes, so a small table of
 * deletions overlaps all tables below it, and one compaction may rewrite the whole database, up to RocksDB's own limit.
 * The binding has no option to make it smaller. So that much space is kept free: without it, RocksDB's own compactions
 * fill the disk, and deleted rows cannot be removed.
 */

import { readdir, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { limits } from '../../../common/limits.js'
import type { Space } from '../../../ports/disk.js'
import type { Completion } from '../../../ports/engine.js'
import { toCompletion } from '../../files.js'
import { DiskSpace } from '../../space.js'
import { toPromise } from '../gate.js'
import { bytesOf, rewrittenBytes, type Span, type Table } from './slices.js'

export type { Table }

export interface Room {
  /** Free space, including the tables that a compaction is writing or about to delete. */
  readonly freeBytes: number
  /** Tables and memtables. A memtable takes about as much in the write-ahead log. */
  readonly storedBytes: number
  /** The most that one compaction writes. */
  readonly compactionBytes: number
}

/** Space that a compaction leaves for the writes that go on meanwhile. */
export const MARGIN_BYTES = 4 * 1024 * 1024

/** The free space that the compaction of a range needs. */
export function neededBytes({ storedBytes }: Room, tables: readonly Table[], range: Span): number {
  return rewrittenBytes(tables, Math.max(0, storedBytes - bytesOf(tables)), range) + MARGIN_BYTES
}

/** The same for a range of `nextSlice`. RocksDB cuts its tables so that this stays within the space that is set aside. */
export function neededForSlice(room: Room, tables: readonly Table[], slice: Span): number {
  return Math.min(room.compactionBytes + MARGIN_BYTES, neededBytes(room, tables, slice))
}

/** Reads a property of the database. Undefined while it is closed. */
type Property = (name: string) => string | undefined

export class RocksdbRoom {
  readonly #directory: string
  readonly #property: Property
  readonly #disk: DiskSpace
  #version: string | undefined
  #tables: readonly Table[] = []

  constructor(directory: string, property: Property) {
    this.#directory = directory
    this.#property = property
    this.#disk = new DiskSpace(join(directory, 'CURRENT'), 0)
  }

  /** Call after an open, which starts RocksDB's version numbers again. */
  opened(): void {
    this.#version = undefined
  }

  /**
   * The live tables, by level and then by key. It is the same array until they may have changed. While the database is
   * closed, those last seen.
   */
  get tables(): readonly Table[] {
    const version = this.#property('rocksdb.current-super-version-number')
    if (version === undefined || version === this.#version) return this.#tables
    this.#version = version
    this.#tables = parseTables(this.#property('rocksdb.sstables') ?? '')
    return this.#tables
  }

  async measure(): Promise<Room> {
    const tables = this.tables
    const passing = await this.#passingFiles(tables)
    const freeBytes = await toPromise<number>((done) => this.#disk.measure(done))
    let passingBytes = 0
    for (const [name, bytes] of passing) {
      // It has been deleted meanwhile, and may or may not be in `freeBytes`.
      if ((await this.#sizeOf(name)) < bytes) return this.measure()
      passingBytes += bytes
    }
    // A compaction has ended meanwhile, so its tables may have been counted twice.
    if (tables !== this.tables) return this.measure()
    const memtableBytes = Number(this.#property('rocksdb.cur-size-all-mem-tables') ?? 0)
    const storedBytes = tables.reduce((sum, { bytes }) => sum + bytes, memtableBytes)
    const compactionBytes = Math.min(storedBytes, limits.compactionBytes)
    return { freeBytes: freeBytes + Math.min(passingBytes, compactionBytes), storedBytes, compactionBytes }
  }

  /** The sizes of the table files that are not live, by name. */
  async #passingFiles(tables: readonly Table[]): Promise<Map<string, number>> {
    const live = new Set(tables.map(({ number }) => number))
    // A process without a free file descriptor must still measure.
    const names = await readdir(this.#directory).catch(() => [])
    const sizes = new Map<string, number>()
    for (const name of names)
      if (name.endsWith('.sst') && !live.has(Number.parseInt(name, 10)))
        sizes.set(name, await this.#sizeOf(name))
    return sizes
  }

  /** 0 if the file has been deleted. */
  async #sizeOf(name: string): Promise<number> {
    return (await stat(join(this.#directory, name)).catch(() => undefined))?.size ?? 0
  }
}

/** A line of `rocksdb.sstables`: ` 17:4096[1 .. 124]['64AB' seq:1, type:1 .. '73CD' seq:124, type:1](0)`. */
const TABLE_LINE = /^ (\d+):(\d+)\[(\d+) \.\. (\d+)\]\['([0-9A-F]*)'[^']*'([0-9A-F]*)'/gm
/** Each level has a heading, also an empty one. */
const LEVEL_HEADING = /^--- level /m

function parseTables(text: string): Table[] {
  const [, ...levels] = text.split(LEVEL_HEADING)
  return levels.flatMap((lines, level) =>
    Array.from(
      lines.matchAll(TABLE_LINE),
      ([, number, bytes, firstSequence, lastSequence, firstKey, lastKey]) => ({
        number: Number(number),
        bytes: Number(bytes),
        level,
        firstSequence: Number(firstSequence),
        lastSequence: Number(lastSequence),
        firstKey: Buffer.from(firstKey!, 'hex'),
        lastKey: Buffer.from(lastKey!, 'hex'),
      }),
    ),
  )
}

/** The disk's free space, with the part of it that RocksDB needs to compact. */
export class RocksdbSpace implements Space {
  compactionBytes = 0
  storedBytes = 0
  readonly #room: RocksdbRoom
  readonly #disk: DiskSpace

  constructor(room: RocksdbRoom, disk: DiskSpace) {
    this.#room = room
    this.#disk = disk
  }

  get reserveBytes(): number {
    return this.#disk.reserveBytes
  }

  measure(done: Completion<number>): void {
    const measured = this.#room.measure().then(({ freeBytes, storedBytes, compactionBytes }) => {
      this.storedBytes = storedBytes
      this.compactionBytes = compactionBytes
      return freeBytes
    })
    toCompletion(measured, done)
  }

  holdReserve(done: Completion<void>): void {
    this.#disk.holdReserve(done)
  }

  releaseReserve(done: Completion<void>): void {
    this.#disk.releaseReserve(done)
  }
}
