/**
 * The LMDB engine, through npm `lmdb`: a B+tree in one memory-mapped file. Reads run on this thread. Commits write
 * and sync on another. Every commit is synced, even if not asked to, because otherwise a power failure can destroy the
 * whole file.
 *
 * After some failures the package never finishes the next commit, and a close then blocks this thread. `Gate.commit`
 * prevents such a commit.
 *
 * Free pages keep their old values, and the file never shrinks. So a rewrite copies the rows into a new file, page by
 * page between commits. Commits change the rows that were copied in both files, and at the end the new one takes over.
 */

import { closeSync, constants, openSync, writeSync } from 'node:fs'
import { open as openFile, rename, rm, stat, truncate } from 'node:fs/promises'
import { join } from 'node:path'
import { getSystemErrorName } from 'node:util'
import { nextTurn, performance, setImmediate } from '../../common/real-timers.js'
import type { Space } from '../../ports/disk.js'
import {
  type BatchOperation,
  type Completion,
  type Engine,
  EngineError,
  type EngineErrorKind,
  type Rewrite,
  type ScanRange,
  type ScanResult,
  type ScanRow,
} from '../../ports/engine.js'
import { fileError, makeDirectory, syncDirectory, syncFile, toCompletion, withFile } from '../files.js'
import { readThreads } from '../resources.js'
import { DiskSpace, directoryBytes } from '../space.js'
import { lockDirectory } from './directory-lock.js'
import { Gate, refuse, toPromise } from './gate.js'
import { lacksRoom, type RewriteSteps, rewriteOf } from './rewrite.js'

/** A slower lookup has waited for the disk, and blocked the whole process. */
const SLOW_READ_MS = 1
/** For this long after a slow lookup, pages are prefetched on another thread. That adds about 25 µs per lookup. */
const COLD_MS = 250

/** A scan yields to the event loop after this long. */
const SCAN_SLICE_MS = 1

/** LMDB reports a short write on a full disk as "Input/output error". Below this much free space we assume that cause. */
const FULL_BYTES = 1024 * 1024

const MAX_KEY_BYTES = 1978

/** Commits wait while a page is copied. Each step of a rewrite ends with a sync. */
const COPIED_PAGE = { maxRows: 1_024, maxBytes: 1024 * 1024 }
const PAGES_IN_STEP = 16

interface Copy {
  readonly database: LmdbDatabase
  /** The rows before this key are copied; undefined: all are. */
  cursor: Uint8Array | undefined
  rows: number
  failure?: EngineError | undefined
}

const OPTIONS = {
  noSubdir: false,
  keyEncoding: 'binary',
  encoding: 'binary',
  // It would acknowledge writes before they are on disk.
  overlappingSync: false,
  eventTurnBatching: false,
  noReadAhead: true,
  permissionsMode: 0o600,
} as const

export class LmdbEngine implements Engine {
  readonly name = 'lmdb'
  readonly readThreads = readThreads()
  readonly mayGoBack = true
  readonly #directory: string
  readonly #file: string
  readonly #space: DiskSpace
  readonly #gate = new Gate()
  #database: LmdbDatabase | undefined
  #unlock = () => {}
  #coldUntilMs = 0
  readonly #minFreeBytes: number
  /** Beside the engine's directory, in which earlier releases accept no other files. */
  readonly #copyDirectory: string
  #copy: Copy | undefined
  /** Shut while the copy takes over. */
  readonly #reads = new Gate()
  readonly #heldReads: (() => void)[] = []
  #tellBroken: (error: EngineError) => void = () => {}

  /** `minFreeBytes`: the free space that a rewrite leaves. */
  constructor(directory: string, minFreeBytes = 0) {
    this.#minFreeBytes = minFreeBytes
    this.#copyDirectory = `${directory}-copy`
    this.#reads.open()
    this.#directory = directory
    this.#file = join(directory, DATA_FILE)
    this.#space = new DiskSpace(this.#file, 0)
  }

  open(done: Completion<void>): void {
    toCompletion(this.#open(), done)
  }

  /** A normal open will do, because it writes only to space that is already allocated. */
  openReadOnly(done: Completion<void>): void {
    this.open(done)
  }

  size(done: Completion<number>): void {
    toCompletion(directoryBytes(this.#directory), done)
  }

  close(done: Completion<void>): void {
    if (this.#gate.isOpen) this.#gate.shut(() => toCompletion(this.#close(), done))
    else refuse(done)
  }

  getMany(keys: readonly Uint8Array[], done: Completion<readonly (Uint8Array | undefined)[]>): void {
    this.#read(done, (database, end) => {
      const look = () => {
        const found = this.#lookUp(database, keys)
        if (found instanceof EngineError) end(found, [])
        else end(undefined, found)
      }
      if (keys.length > 0 && performance.now() < this.#coldUntilMs) database.prefetch(keys, look)
      else setImmediate(look)
    })
  }

  batch(operations: readonly BatchOperation[], _sync: boolean, done: Completion<void>): void {
    this.#gate.commit(() => this.#commit(operations), done)
  }

  scan(range: ScanRange, done: Completion<ScanResult>): void {
    this.#read(done, (database, end) => toCompletion(collect(database, range), end))
  }

  onBroken(tell: (error: EngineError) => void): void {
    this.#tellBroken = tell
  }

  rewrite(): Rewrite {
    return rewriteOf(this.#copyRows())
  }

  /** The size of the free pages in the file, or 0 while closed. */
  get freeBytesInside(): number {
    if (!this.#gate.isOpen || this.#database === undefined) return 0
    const { pageSize, all, used } = pagesOf(this.#database)
    return (all - used) * pageSize
  }

  async #open(): Promise<void> {
    const open = await loadLmdb()
    this.#unlock = lockLmdbDirectory(this.#directory)
    try {
      await this.#discardCopy()
      this.#database = open({ ...OPTIONS, path: this.#directory })
      await repairFileLength(this.#database, this.#file)
    } catch (cause) {
      await this.#close()
      throw lmdbError(cause)
    }
    // No page is mapped in yet.
    this.#coldUntilMs = performance.now() + COLD_MS
    this.#gate.open()
  }

  async #close(): Promise<void> {
    const database = this.#database
    this.#database = undefined
    try {
      await database?.close()
      await this.#discardCopy()
    } finally {
      this.#unlock()
    }
  }

  #read<T>(done: Completion<T>, read: (database: LmdbDatabase, end: Completion<T>) => void): void {
    if (!this.#reads.isOpen) return void this.#heldReads.push(() => this.#read(done, read))
    if (this.#database === undefined || !this.#gate.enter()) return refuse(done)
    this.#reads.enter()
    read(this.#database, (error, result) => {
      this.#reads.leave()
      this.#gate.leave()
      done(error, result)
    })
  }

  #lookUp(database: LmdbDatabase, keys: readonly Uint8Array[]): (Uint8Array | undefined)[] | EngineError {
    const startMs = performance.now()
    try {
      const values = keys.map((key) => database.get(key))
      const endMs = performance.now()
      if (endMs - startMs > SLOW_READ_MS) this.#coldUntilMs = endMs + COLD_MS
      return values
    } catch (cause) {
      database.resetReadTxn()
      return lmdbError(cause)
    }
  }

  async #commit(operations: readonly BatchOperation[]): Promise<EngineError | undefined> {
    // The package would commit the operations before the one that it refuses.
    if (operations.some(({ key }) => key.length === 0 || key.length > MAX_KEY_BYTES))
      return new EngineError('unknown', `LMDB takes keys of 1 to ${MAX_KEY_BYTES} bytes`)
    if (this.#database === undefined) return new EngineError('closed', 'the database is not open')
    const failure = await this.#write(this.#database, operations)
    const copy = this.#copy
    if (failure !== undefined || copy === undefined) return failure
    const copied = operations.filter(
      ({ key }) => copy.cursor === undefined || Buffer.compare(key, copy.cursor) < 0,
    )
    if (copied.length > 0) copy.failure ??= await this.#write(copy.database, copied)
    return undefined
  }

  async #write(
    database: LmdbDatabase,
    operations: readonly BatchOperation[],
  ): Promise<EngineError | undefined> {
    try {
      await database.batch(() => {
        for (const operation of operations) {
          if (operation.type === 'put') database.put(operation.key, operation.value)
          else database.remove(operation.key)
        }
      })
      return undefined
    } catch (cause) {
      const error = await commitError(cause)
      return error.kind === 'io' && (await this.#isFull()) ? fullError(error) : error
    }
  }

  async *#copyRows(): RewriteSteps {
    const copy = await this.#betweenCommits((database) => this.#beginCopy(database))
    const onCopy = <T>(work: (database: LmdbDatabase) => Promise<T>) =>
      this.#betweenCommits(async (database) => {
        if (copy.failure !== undefined) throw copy.failure
        return await work(database)
      })
    try {
      for (let share = 0; copy.cursor !== undefined; yield share) {
        for (let page = 0; page < PAGES_IN_STEP && copy.cursor !== undefined; page++)
          share = await onCopy((database) => this.#copyPage(database, copy))
        await this.#syncCopy()
      }
      await onCopy((database) => this.#switchTo(copy, database))
    } finally {
      await this.#betweenCommits(async () => this.#copy === copy && this.#discardCopy())
    }
  }

  /** A failure of `work` fails no commit. */
  async #betweenCommits<T>(work: (database: LmdbDatabase) => Promise<T>): Promise<T> {
    let result: Promise<T> | undefined
    const run = async () => {
      result = work(this.#database!)
      await result.catch(() => {})
      return undefined
    }
    await toPromise<void>((done) => this.#gate.commit(run, done))
    return await result!
  }

  async #beginCopy(source: LmdbDatabase): Promise<Copy> {
    await this.#discardCopy()
    const { pageSize, used } = pagesOf(source)
    await this.#needRoom(used * pageSize)
    makeDirectory(this.#copyDirectory)
    fillReaders(join(this.#copyDirectory, READERS_FILE))
    const database = (await loadLmdb())({ ...OPTIONS, path: this.#copyDirectory, noSync: true })
    this.#copy = { database, cursor: new Uint8Array(0), rows: 0 }
    return this.#copy
  }

  /** Returns the share of the rows that are copied. */
  async #copyPage(source: LmdbDatabase, copy: Copy): Promise<number> {
    await this.#needRoom(COPIED_PAGE.maxBytes)
    const { rows, done } = await collect(source, { from: copy.cursor!, ...COPIED_PAGE })
    copy.failure = await this.#write(
      copy.database,
      rows.map((row) => ({ type: 'put', ...row })),
    )
    copy.cursor = done ? undefined : Buffer.concat([rows.at(-1)!.key, Buffer.of(0)])
    copy.rows += rows.length
    return copy.rows / Math.max(1, source.getStats().entryCount)
  }

  /** A crash leaves the old file or the new one, and both have every commit. Reads wait, for the sake of Windows. */
  async #switchTo(copy: Copy, old: LmdbDatabase): Promise<void> {
    await this.#syncCopy()
    await new Promise<void>((resolve) => this.#reads.shut(resolve))
    this.#database = undefined
    this.#copy = undefined
    try {
      await Promise.all([old.close(), copy.database.close()])
      await rename(join(this.#copyDirectory, DATA_FILE), this.#file)
      await syncDirectory(this.#directory)
      fillReaders(join(this.#directory, READERS_FILE))
      this.#database = (await loadLmdb())({ ...OPTIONS, path: this.#directory })
    } catch (cause) {
      this.#tellBroken(lmdbError(cause))
      throw cause
    } finally {
      this.#reads.open()
      for (const read of this.#heldReads.splice(0)) read()
    }
    await this.#discardCopy()
  }

  #syncCopy(): Promise<void> {
    return withFile(openFile(join(this.#copyDirectory, DATA_FILE), 'r+'), syncFile)
  }

  /** Also deletes a copy that a crash has left. */
  async #discardCopy(): Promise<void> {
    const copy = this.#copy
    this.#copy = undefined
    if (copy !== undefined) copy.failure ??= new EngineError('closed', 'the rewrite was abandoned')
    await copy?.database.close()
    await rm(this.#copyDirectory, { recursive: true, force: true })
  }

  async #needRoom(bytes: number): Promise<void> {
    const freeBytes = await toPromise<number>((done) => this.#space.measure(done))
    if (freeBytes < bytes + this.#minFreeBytes) throw lacksRoom(bytes + this.#minFreeBytes, freeBytes)
  }

  #isFull(): Promise<boolean> {
    return new Promise((resolve) =>
      this.#space.measure((error, freeBytes) => resolve(error === undefined && freeBytes < FULL_BYTES)),
    )
  }
}

/** Reads up to the range's limits, plus one row to see whether more follow. */
async function collect(database: LmdbDatabase, range: ScanRange): Promise<ScanResult> {
  const { from, to, maxRows, maxBytes } = range
  const rows: ScanRow[] = []
  if (to !== undefined && Buffer.compare(from, to) >= 0) return { rows, done: true }
  // In reverse the package starts at the upper bound.
  const lower = from.length > 0 ? from : undefined
  const bounds = range.reverse
    ? { start: to, end: lower, reverse: true, exclusiveStart: to !== undefined, inclusiveEnd: true }
    : { start: lower, end: to }
  let bytes = 0
  let sliceEndMs = performance.now() + SCAN_SLICE_MS
  try {
    for (const { key, value } of database.getRange(bounds)) {
      if (rows.length === maxRows || bytes >= maxBytes) return { rows, done: false }
      rows.push({ key, value })
      bytes += key.length + value.length
      if (performance.now() < sliceEndMs) continue
      await nextTurn()
      sliceEndMs = performance.now() + SCAN_SLICE_MS
    }
    return { rows, done: true }
  } catch (cause) {
    database.resetReadTxn()
    throw lmdbError(cause)
  }
}

function fullError(cause: EngineError): EngineError {
  return new EngineError('full', 'No space left on device: a write was cut short', { cause })
}

/** Adds LMDB's free pages to the disk's free space. The file never shrinks, so deletes free space only for new rows. */
export class LmdbSpace implements Space {
  readonly #engine: LmdbEngine
  readonly #disk: Space

  constructor(engine: LmdbEngine, disk: Space) {
    this.#engine = engine
    this.#disk = disk
  }

  get reserveBytes(): number {
    return this.#disk.reserveBytes ?? 0
  }

  measure(done: Completion<number>): void {
    this.#disk.measure((error, freeBytes) => done(error, freeBytes + this.#engine.freeBytesInside))
  }

  holdReserve(done: Completion<void>): void {
    this.#disk.holdReserve(done)
  }

  releaseReserve(done: Completion<void>): void {
    this.#disk.releaseReserve(done)
  }
}

/** These pages point to the newest state of the database. */
const META_PAGES = 2

interface Pages {
  readonly pageSize: number
  readonly all: number
  readonly used: number
}

export function pagesOf(database: LmdbDatabase): Pages {
  const { pageSize, lastPageNumber, free, ...rows } = database.getStats()
  const [ofRows, ofFree] = [rows, free].map(
    (tree) => tree.treeBranchPageCount + tree.treeLeafPageCount + tree.overflowPages,
  )
  return { pageSize, all: lastPageNumber + 1, used: META_PAGES + ofRows! + ofFree! }
}

/**
 * Handles a truncated file, because reading past its end would crash the process. Throws `corrupt` if used pages must
 * be missing. Otherwise it extends the file with zeros, which read as damage. (Free pages at the end may never have
 * been written.)
 */
async function repairFileLength(database: LmdbDatabase, path: string): Promise<void> {
  const { pageSize, all, used } = pagesOf(database)
  const { size } = await stat(path)
  if (size < used * pageSize)
    throw new EngineError('corrupt', `${path} has been cut off: its rows had ${used * pageSize} bytes`)
  if (size < all * pageSize) await truncate(path, all * pageSize)
}

/** The data file, and the table that coordinates LMDB's readers and writers. */
const DATA_FILE = 'data.mdb'
const READERS_FILE = 'lock.mdb'
/** More than LMDB wants for its 126 readers. */
const READERS_BYTES = 16 * 1024
const LMDB = { name: 'LMDB', files: /^(data|lock)\.mdb$/ }

/** LMDB itself would let several processes write. Returns the unlock function. Throws EngineError. */
function lockLmdbDirectory(directory: string): () => void {
  const release = lockDirectory(directory, LMDB)
  try {
    fillReaders(join(directory, READERS_FILE))
  } catch (error) {
    release()
    throw fileError(error as NodeJS.ErrnoException)
  }
  return release
}

/**
 * Allocates the reader table. LMDB would create it sparse and write through a mapping, which crashes on a full disk.
 * Overwriting it is safe, because we hold the lock and no reader is left.
 */
function fillReaders(path: string): void {
  const file = openSync(path, constants.O_CREAT | constants.O_RDWR, 0o600)
  try {
    writeSync(file, Buffer.alloc(READERS_BYTES), 0, READERS_BYTES, 0)
  } finally {
    closeSync(file)
  }
}

/** LMDB's own codes (lmdb.h); all others are the system's. */
const CODES: Readonly<Record<number, EngineErrorKind>> = {
  [-30797]: 'corrupt',
  [-30796]: 'corrupt',
  /** Not an LMDB file. */
  [-30793]: 'corrupt',
  /** Made by another version of LMDB. */
  [-30794]: 'unavailable',
}

/** Converts an LMDB exception. Never throws. */
function lmdbError(cause: unknown): EngineError {
  if (cause instanceof EngineError) return cause
  const { code, message = String(cause) } = cause as { code?: unknown; message?: string }
  if (typeof code !== 'number' || code <= 0)
    return new EngineError(CODES[Number(code)] ?? 'unknown', message, { cause })
  return fileError(Object.assign(new Error(message), { code: systemName(code) }))
}

/** Converts a commit's rejection. The reason comes in a second promise, which would crash the process if unhandled. */
async function commitError(cause: unknown): Promise<EngineError> {
  const { commitError: reason } = cause as { commitError?: Promise<never> }
  return reason === undefined ? lmdbError(cause) : reason.catch(lmdbError)
}

function systemName(code: number): string {
  try {
    return getSystemErrorName(-code)
  } catch {
    return String(code)
  }
}

interface LmdbOptions {
  readonly path: string
  readonly noSubdir: boolean
  readonly keyEncoding: 'binary'
  readonly encoding: 'binary'
  readonly overlappingSync: boolean
  readonly eventTurnBatching: boolean
  readonly noReadAhead: boolean
  readonly permissionsMode: number
  readonly noSync?: boolean
}

interface LmdbRow {
  readonly key: Uint8Array
  readonly value: Uint8Array
}

interface LmdbRange {
  readonly start: Uint8Array | undefined
  readonly end: Uint8Array | undefined
  readonly reverse?: boolean
  readonly exclusiveStart?: boolean
  readonly inclusiveEnd?: boolean
}

interface PageCounts {
  readonly treeBranchPageCount: number
  readonly treeLeafPageCount: number
  readonly overflowPages: number
}

/** The top-level counts describe the rows, and `free` describes the free list. */
interface LmdbStats extends PageCounts {
  readonly pageSize: number
  readonly lastPageNumber: number
  readonly entryCount: number
  readonly free: PageCounts
}

/** The part of npm `lmdb` that we call. */
interface LmdbDatabase {
  /** Returns a copy. */
  get(key: Uint8Array): Uint8Array | undefined
  put(key: Uint8Array, value: Uint8Array): unknown
  remove(key: Uint8Array): unknown
  /** Runs `write` as one transaction. On failure, the error's `commitError` rejects with the reason. */
  batch(write: () => void): Promise<unknown>
  /** Loads the pages of these keys on another thread. `keys` must not be empty. */
  prefetch(keys: readonly Uint8Array[], done: () => void): void
  /** Iterates over one snapshot, however long that takes. */
  getRange(range: LmdbRange): Iterable<LmdbRow>
  getStats(): LmdbStats
  /** Makes the next read see the newest state. After a damaged page, all reads fail until this is called. */
  resetReadTxn(): void
  close(): Promise<void>
}

type Package = { readonly open: (options: LmdbOptions) => LmdbDatabase }

/** Throws `unavailable` where the package is not installed, or not for this platform. */
export async function loadLmdb(): Promise<Package['open']> {
  try {
    const { open } = (await import('lmdb')) as unknown as Package
    return open
  } catch (cause) {
    const isMissing = (cause as NodeJS.ErrnoException).code === 'ERR_MODULE_NOT_FOUND'
    const why = isMissing ? 'is not installed' : `cannot be loaded (${String(cause)})`
    const sentence = `the engine lmdb needs the package lmdb, which ${why}; run: npm install lmdb@3`
    throw new EngineError('unavailable', sentence, { cause })
  }
}
