import { closeSync, constants, openSync, writeSync } from 'node:fs'
import { stat, truncate } from 'node:fs/promises'
import { join } from 'node:path'
import { getSystemErrorName } from 'node:util'
import type { Space } from '../../ports/disk.js'
import {
  type BatchOperation,
  type Completion,
  type Engine,
  EngineError,
  type EngineErrorKind,
  type ScanRange,
  type ScanResult,
  type ScanRow,
} from '../../ports/engine.js'
import { performance, setImmediate } from '../../real-timers.js'
import { fileError, toCompletion } from '../files.js'
import { DiskSpace } from '../space.js'
import { lockDirectory } from './directory-lock.js'
import { Gate, refuse } from './gate.js'

/**
 * LMDB through npm `lmdb`: a B+tree in one file that is mapped into memory. Rows are read on this thread, without a hop to another; a commit writes
 * and syncs on a thread of its own. Every commit is on the disk before it counts, asked for or not: without its syncs LMDB can lose the whole file
 * with the power.
 *
 * After some failures the package never ends the next commit, and holds this thread up when it is closed then: `Gate.commit` lets none come to it.
 */

/** A look-up that took longer had to wait for the disk, and everything else in this process with it. */
const SLOW_READ_MS = 1
/** For so long after that, pages are read on another thread first. That costs a look-up some 25 µs. */
const COLD_MS = 250

/** A scan lets others have their turn after this long. */
const SCAN_SLICE_MS = 1

/** LMDB calls a write that the end of the disk cut short an "Input/output error": with less room than this it was that. */
const FULL_BYTES = 1024 * 1024

const MAX_KEY_BYTES = 1978

export class LmdbEngine implements Engine {
  readonly name = 'lmdb'
  readonly #directory: string
  readonly #file: string
  readonly #space: DiskSpace
  readonly #gate = new Gate()
  #database: LmdbDatabase | undefined
  #unlock = () => {}
  #coldUntilMs = 0

  constructor(directory: string) {
    this.#directory = directory
    this.#file = join(directory, DATA_FILE)
    this.#space = new DiskSpace(this.#file, 0)
  }

  open(done: Completion<void>): void {
    toCompletion(this.#open(), done)
  }

  /** Nothing is written by an opening but what has its place on the disk already. */
  openReadOnly(done: Completion<void>): void {
    this.open(done)
  }

  close(done: Completion<void>): void {
    if (this.#gate.isOpen) this.#gate.shut(() => toCompletion(this.#close(), done))
    else refuse(done)
  }

  getMany(keys: readonly Uint8Array[], done: Completion<readonly (Uint8Array | undefined)[]>): void {
    const database = this.#enter(done)
    if (database === undefined) return
    const look = () => {
      const found = this.#lookUp(database, keys)
      this.#gate.leave()
      if (found instanceof EngineError) done(found, [])
      else done(undefined, found)
    }
    if (keys.length > 0 && performance.now() < this.#coldUntilMs) database.prefetch(keys, look)
    else setImmediate(look)
  }

  batch(operations: readonly BatchOperation[], _sync: boolean, done: Completion<void>): void {
    this.#gate.commit(() => this.#commit(operations), done)
  }

  scan(range: ScanRange, done: Completion<ScanResult>): void {
    const database = this.#enter(done)
    if (database === undefined) return
    toCompletion(collect(database, range), (error, result) => {
      this.#gate.leave()
      done(error, result)
    })
  }

  /** Room in the file for later rows; 0 while closed. */
  get freeBytesInside(): number {
    if (!this.#gate.isOpen || this.#database === undefined) return 0
    const { pageSize, all, used } = pagesOf(this.#database)
    return (all - used) * pageSize
  }

  async #open(): Promise<void> {
    const open = await loadLmdb()
    this.#unlock = lockLmdbDirectory(this.#directory)
    try {
      this.#database = open({
        path: this.#directory,
        noSubdir: false,
        keyEncoding: 'binary',
        encoding: 'binary',
        // With it a write would count before the disk has it.
        overlappingSync: false,
        eventTurnBatching: false,
        noReadAhead: true,
        permissionsMode: 0o600,
      })
      await repairFileLength(this.#database, this.#file)
    } catch (cause) {
      await this.#close()
      throw lmdbError(cause)
    }
    // Nothing of the file is in this process yet.
    this.#coldUntilMs = performance.now() + COLD_MS
    this.#gate.open()
  }

  async #close(): Promise<void> {
    const database = this.#database
    this.#database = undefined
    try {
      await database?.close()
    } finally {
      this.#unlock()
    }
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
    const database = this.#database!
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

  #isFull(): Promise<boolean> {
    return new Promise((resolve) =>
      this.#space.measure((error, freeBytes) => resolve(error === undefined && freeBytes < FULL_BYTES)),
    )
  }

  /** The open database, counted as in use until the gate is left; else refuses. */
  #enter<T>(done: Completion<T>): LmdbDatabase | undefined {
    if (this.#gate.enter()) return this.#database
    refuse(done)
    return undefined
  }
}

/** Takes rows until one of the range's bounds, and one more to see whether anything follows. */
async function collect(database: LmdbDatabase, range: ScanRange): Promise<ScanResult> {
  const { from, to, maxRows, maxBytes } = range
  const rows: ScanRow[] = []
  if (to !== undefined && Buffer.compare(from, to) >= 0) return { rows, done: true }
  const bounds = { ...(from.length > 0 && { start: from }), ...(to !== undefined && { end: to }) }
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

function nextTurn(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve))
}

function fullError(cause: EngineError): EngineError {
  return new EngineError('full', 'No space left on device: a write was cut short', { cause })
}

/** The room on the disk, and in LMDB's file, which never gets smaller: what was deleted there makes room for rows alone. */
export class LmdbSpace implements Space {
  readonly #engine: LmdbEngine
  readonly #disk: Space

  constructor(engine: LmdbEngine, disk: Space) {
    this.#engine = engine
    this.#disk = disk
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

/** Where LMDB finds the newest state of everything else. */
const META_PAGES = 2

interface Pages {
  readonly pageSize: number
  readonly all: number
  /** The others are free for later rows. */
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
 * Reading a page that the file has lost would end the process. Where pages of rows must be among them, throws `corrupt`; others are given back as a hole, which
 * reads as damage. (Free pages at the end may never have been written.)
 */
async function repairFileLength(database: LmdbDatabase, path: string): Promise<void> {
  const { pageSize, all, used } = pagesOf(database)
  const { size } = await stat(path)
  if (size < used * pageSize)
    throw new EngineError('corrupt', `${path} has been cut off: its rows had ${used * pageSize} bytes`)
  if (size < all * pageSize) await truncate(path, all * pageSize)
}

/** The rows, and the file by which LMDB's readers and writers know of each other. */
const DATA_FILE = 'data.mdb'
const READERS_FILE = 'lock.mdb'
/** More than LMDB wants for its 126 readers. */
const READERS_BYTES = 16 * 1024
const LMDB = { name: 'LMDB', files: /^(data|lock)\.mdb$/ }

/** Holds the directory: LMDB itself lets several processes write to one database. Gives what lets go of it. Throws EngineError. */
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

/** LMDB makes this file as a hole and writes to it through memory, which ends the process where the disk is full. Who holds the directory may begin it anew: no reader is left. */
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
  /** No file of LMDB's. */
  [-30793]: 'corrupt',
  /** Made by another version of LMDB. */
  [-30794]: 'unavailable',
}

/** What LMDB has thrown. Never throws. */
function lmdbError(cause: unknown): EngineError {
  if (cause instanceof EngineError) return cause
  const { code, message = String(cause) } = cause as { code?: unknown; message?: string }
  if (typeof code !== 'number' || code <= 0)
    return new EngineError(CODES[Number(code)] ?? 'unknown', message, { cause })
  return fileError(Object.assign(new Error(message), { code: systemName(code) }))
}

/** What the promise of a commit was rejected with: the reason comes after it, and would end the process if nobody took it. */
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

/** The part of npm `lmdb` that we call. Only src/io/engines/lmdb.ts does. */

interface LmdbOptions {
  readonly path: string
  readonly noSubdir: boolean
  readonly keyEncoding: 'binary'
  readonly encoding: 'binary'
  readonly overlappingSync: boolean
  readonly eventTurnBatching: boolean
  readonly noReadAhead: boolean
  readonly permissionsMode: number
}

interface LmdbRow {
  readonly key: Uint8Array
  readonly value: Uint8Array
}

interface PageCounts {
  readonly treeBranchPageCount: number
  readonly treeLeafPageCount: number
  readonly overflowPages: number
}

/** Its own counts are those of the rows, `free` those of the list of free pages. */
interface LmdbStats extends PageCounts {
  readonly pageSize: number
  readonly lastPageNumber: number
  readonly free: PageCounts
}

interface LmdbDatabase {
  /** A copy. */
  get(key: Uint8Array): Uint8Array | undefined
  put(key: Uint8Array, value: Uint8Array): unknown
  remove(key: Uint8Array): unknown
  /** What `write` puts and removes is one transaction. A failure's reason is the rejection of its `commitError`. */
  batch(write: () => void): Promise<unknown>
  /** Reads the pages of these keys, of which there must be one, on another thread. */
  prefetch(keys: readonly Uint8Array[], done: () => void): void
  /** Of one snapshot, however long the iteration takes. */
  getRange(range: { start?: Uint8Array; end?: Uint8Array }): Iterable<LmdbRow>
  getStats(): LmdbStats
  /** The next read sees the newest state. After a damaged page, all others would fail with it until then. */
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
