/**
 * The RocksDB engine: version 6.17 through npm `rocksdb`. The package is discontinued, so only this file calls it.
 *
 * The guard deals with the ways in which it loses data (docs/internals/engines.md lists them): it skips rows of a damaged log,
 * and after a failed write it acknowledges writes that it will lose. This file keeps it from crashing the process: no
 * call reaches it while it is closed (gate.ts), and no iterator reads a damaged block (scan.ts).
 */

import { closeSync, openSync } from 'node:fs'
import { readdir } from 'node:fs/promises'
import { join } from 'node:path'
import { loadRocksdb as loadPackage } from '#native'
import { asBuffer } from '../../../common/encoding/bytes.js'
import { performance, setImmediate, setTimeout } from '../../../common/real-timers.js'
import {
  type BatchOperation,
  type Completion,
  type Engine,
  EngineError,
  type EngineErrorKind,
  type RepairReport,
  type Rewrite,
  type ScanRange,
  type ScanResult,
  type ScanRow,
  type ScrubStep,
  type ScrubTarget,
  type TableHealth,
} from '../../../ports/engine.js'
import { flushDrive, makeDirectory, NEEDS_FLUSH, toCompletion } from '../../files.js'
import { readThreads } from '../../resources.js'
import { directoryBytes } from '../../space.js'
import { Gate, refuse, toPromise } from '../gate.js'
import { rewriteOf } from '../rewrite.js'
import { type CompactionDeps, RocksdbCompaction } from './compaction.js'
import { loadDeadBytes, saveDeadBytes } from './dead-bytes.js'
import { type ReclaimDeps, RocksdbReclaim } from './reclaim.js'
import { examineFiles } from './repair/examine.js'
import { repairTables } from './repair/repair.js'
import { RocksdbTables, type VerificationBounds } from './repair/tables.js'
import { rewriteTables } from './rewrite.js'
import { neededBytes, RocksdbRoom } from './room.js'
import { type Cursor, type ScanDeps, scanVerified } from './scan.js'
import { pathForRocksdb, windowsPaths } from './windows-path.js'

const KiB = 1024
const MiB = 1024 * KiB

interface RocksdbOptions {
  /** Uncompressed blocks of tables kept in memory. Filled by use; empty at the start. */
  readonly blockCacheBytes?: number
  /** The size of a memtable, of which there are up to two. A reopen on a full disk needs space for them. */
  readonly writeBufferBytes?: number
  readonly maxOpenFiles?: number
  /** The free space below which the node refuses rows. Near it the engine compacts sooner. */
  readonly minFreeBytes?: number
  /**
   * Runs after each synced batch, before it completes, with the path of a file on that drive. Set by default where
   * RocksDB's own sync is not enough.
   */
  readonly flush?: (path: string) => Promise<void>
  readonly verification?: Partial<VerificationBounds>
  /** The process never changes its working directory, so RocksDB may be given a relative path. */
  readonly keepsWorkingDirectory?: boolean
}

const DEFAULTS: RocksdbOptions & Required<Omit<RocksdbOptions, 'flush'>> = {
  blockCacheBytes: 64 * MiB,
  writeBufferBytes: 64 * MiB,
  maxOpenFiles: 4096,
  minFreeBytes: 0,
  verification: {},
  keepsWorkingDirectory: false,
  ...(NEEDS_FLUSH && { flush: flushDrive }),
}

/** A file of every database that RocksDB opens once and keeps no lock on. */
const ANY_FILE = 'IDENTITY'

/** What a row takes in a table beside its key and value: lengths, sequence number, index and filter. */
const ROW_OVERHEAD_BYTES = 32

/** Up to this mean size of its operations, a batch is chained (`batchFor`). */
const CHAINED_ROW_BYTES = 2 * KiB

/** How much an iterator reads ahead in one visit to the thread pool. */
const SCAN_AHEAD_BYTES = MiB

/** Each run flushes the memtable, and every change of an indexed field deletes an entry. */
const ENTRY_DELETIONS = 65_536
/** RocksDB repeats a failed compaction after a second, but a large one may take this long to fail again. */
const FAILING_MS = 60_000
const STUCK_POLL_MS = 100

export class RocksdbEngine implements Engine {
  readonly name = 'rocksdb'
  readonly readThreads = readThreads()
  readonly filtersKeys = true
  readonly room: RocksdbRoom
  readonly #directory: string
  readonly #options: typeof DEFAULTS
  readonly #gate = new Gate()
  /** See `RewriteDeps.mark`. */
  readonly #markers: Buffer[] = []
  readonly #tables: RocksdbTables
  #database: RocksDatabase | undefined
  #compaction: RocksdbCompaction | undefined
  /** For the entries of indexes, which expiry must not hold back. */
  #entryCompaction: RocksdbCompaction | undefined
  #reclaim: RocksdbReclaim | undefined
  /** Failed flushes and compactions. RocksDB counts them since the open. */
  readonly #errors = { total: 0, sinceOpen: 0, lastMs: Number.NEGATIVE_INFINITY }
  #tellTrouble: (reason: string | null) => void = () => {}
  #tellDamage: (error: EngineError) => void = () => {}

  constructor(directory: string, options: RocksdbOptions = {}) {
    this.#directory = directory
    this.#options = { ...DEFAULTS, ...options }
    this.#tables = new RocksdbTables(
      { directory, tables: () => this.room.tables, damaged: (error) => this.#tellDamage(error) },
      this.#options.verification,
    )
    this.room = new RocksdbRoom(directory, (name) => this.#database?.getProperty(name))
  }

  onTrouble(tell: (reason: string | null) => void): void {
    this.#tellTrouble = tell
  }

  onDamage(tell: (error: EngineError) => void): void {
    this.#tellDamage = tell
  }

  /** Verifies all tables at full speed. Fails with `corrupt` if any is damaged, and `repair` then knows them all. */
  verify(done: Completion<void>): void {
    this.#gate.run(() => this.#tables.checkWhole(this.room.tables), done)
  }

  health(): TableHealth | undefined {
    if (!this.#gate.isOpen) return undefined
    const errors = this.#errors
    const sinceOpen = this.#number('background-errors')
    if (sinceOpen > errors.sinceOpen) {
      Object.assign(errors, {
        total: errors.total + sinceOpen - errors.sinceOpen,
        sinceOpen,
        lastMs: performance.now(),
      })
      // The binding does not tell why they fail.
      if (this.#tables.damage === undefined) this.#tables.suspectAll()
    }
    const { tables } = this.room
    const slowed = this.#number('actual-delayed-write-rate') > 0 ? 'slowed' : 'none'
    return {
      bytes: tables.reduce((sum, { bytes }) => sum + bytes, 0),
      lastTable: tables.reduce((last, { number }) => Math.max(last, number), 0),
      isDamaged: this.#tables.damage !== undefined,
      hasSuspects: this.#tables.hasSuspects,
      level0Tables: tables.filter(({ level }) => level === 0).length,
      backgroundErrors: errors.total,
      isFailing: performance.now() - errors.lastMs < FAILING_MS,
      stall: this.#number('is-write-stopped') > 0 ? 'stopped' : slowed,
    }
  }

  #number(property: string): number {
    return Number(this.#database?.getProperty(`rocksdb.${property}`) ?? 0)
  }

  scrub(target: ScrubTarget, done: Completion<ScrubStep>): void {
    this.#gate.run(() => this.#tables.scrub(target), done)
  }

  doubt(keys: readonly Uint8Array[]): void {
    this.#gate.run(
      () => this.#tables.doubt(keys),
      () => {},
    )
  }

  examine(done: Completion<boolean>): void {
    toCompletion(examineFiles(this.#directory), done)
  }

  open(done: Completion<void>): void {
    toCompletion(examineDirectory(this.#directory), (error, createIfMissing) => {
      if (error !== undefined) done(error)
      else
        this.#openChecked(createIfMissing, false, (failed) =>
          failed ? done(failed) : this.#unlessStuck(done),
        )
    })
  }

  /** Fails an open after which the first write would wait for ever, for a compaction that a damaged table prevents. */
  #unlessStuck(done: Completion<void>): void {
    if (this.#number('is-write-stopped') === 0) return done(undefined)
    if (this.#number('background-errors') === 0)
      return void setTimeout(() => this.#unlessStuck(done), STUCK_POLL_MS)
    this.verify((error) => {
      if (error?.kind !== 'corrupt') return done(undefined)
      this.close(() => done(new EngineError('corrupt', `${error.message}, and RocksDB takes no more writes`)))
    })
  }

  openReadOnly(done: Completion<void>): void {
    this.examine((error) => (error ? done(error) : this.#openChecked(false, true, done)))
  }

  #openChecked(createIfMissing: boolean, readOnly: boolean, done: Completion<void>): void {
    toCompletion(this.#tables.checkEnds(), (error) => {
      if (error !== undefined) done(error)
      else this.#openDatabase(createIfMissing, readOnly, done)
    })
  }

  #openDatabase(createIfMissing: boolean, readOnly: boolean, done: Completion<void>): void {
    const { blockCacheBytes, writeBufferBytes, maxOpenFiles, keepsWorkingDirectory } = this.#options
    const settings = {
      createIfMissing,
      readOnly,
      cacheSize: blockCacheBytes,
      writeBufferSize: writeBufferBytes,
      maxOpenFiles,
    }
    const database = loaded(this.#directory, keepsWorkingDirectory, done)
    database?.open(settings, (error) => {
      if (!error) {
        this.#database = database
        this.#compaction = new RocksdbCompaction(this.#compactionDeps())
        this.#entryCompaction = new RocksdbCompaction(this.#compactionDeps(), { deletions: ENTRY_DELETIONS })
        this.#reclaim = readOnly ? undefined : new RocksdbReclaim(this.#reclaimDeps())
        this.room.opened()
        this.#tables.opened()
        Object.assign(this.#errors, { sinceOpen: 0, lastMs: Number.NEGATIVE_INFINITY })
        this.#gate.open()
      }
      done(error ? rocksdbError(error, this.#directory) : undefined)
    })
  }

  /** The repair can use this engine's own methods, because it has no other caller meanwhile. */
  repair(done: Completion<RepairReport>): void {
    const directory = this.#directory
    const aside = `${directory}-damaged`
    // Skip the table check, which the damaged tables would fail.
    const open = (readOnly: boolean) =>
      toPromise<void>((opened) => this.#openDatabase(false, readOnly, opened))
    toCompletion(repairTables({ directory, aside, tables: this.#tables, engine: this, open }), done)
  }

  size(done: Completion<number>): void {
    toCompletion(directoryBytes(this.#directory), done)
  }

  close(done: Completion<void>): void {
    const database = this.#gate.isOpen ? this.#database : undefined
    this.#compaction?.stop()
    this.#entryCompaction?.stop()
    const saved = this.#reclaim?.stop()
    if (saved !== undefined)
      this.#gate.run(
        () => saved,
        () => {},
      )
    if (database === undefined) refuse(done)
    else
      this.#gate.shut(() => {
        // Only now, because scans that are under way need the list of tables.
        this.#database = undefined
        database.close((error) => toCompletion(this.#tables.close(), () => done(failure(error))))
      })
  }

  getMany(
    keys: readonly Uint8Array[],
    done: Completion<readonly (Uint8Array | undefined)[]>,
    once = false,
  ): void {
    const database = this.#enter(done)
    database?.getMany(keys.map(asBuffer), { fillCache: !once }, (error, values) => {
      if (!error) {
        this.#gate.leave()
        done(undefined, values)
      } else this.#gate.follow(this.#explain(rocksdbError(error), keys), (_, failed) => done(failed, []))
    })
  }

  /** Looks for the damage that a read of these keys may have met. A bad sector then counts like a wrong checksum. */
  async #explain(error: EngineError, keys: readonly Uint8Array[]): Promise<EngineError> {
    if (error.kind !== 'corrupt' && error.kind !== 'io') return error
    const isDamaged = await this.#tables.doubt(keys, error.message)
    return isDamaged ? new EngineError('corrupt', error.message, { cause: error }) : error
  }

  batch(operations: readonly BatchOperation[], sync: boolean, done: Completion<void>): void {
    const database = this.#enter(done)
    if (database === undefined) return
    const batch = batchFor(database, operations)
    let [bytes, replacedBytes] = [0, 0]
    for (const operation of operations) {
      const key = asBuffer(operation.key)
      if (operation.replacedBytes) replacedBytes += key.length + operation.replacedBytes
      if (operation.type === 'put') {
        batch.put(key, asBuffer(operation.value))
        bytes += key.length + operation.value.length
      } else {
        batch.del(key)
        if (operation.moreFollow) this.#compaction?.postpone()
        if (operation.isQueried) this.#entryCompaction?.deleted(key)
        else this.#compaction?.deleted(key)
      }
    }
    while (this.#markers.length > 0) batch.del(this.#markers.pop()!)
    const { flush } = this.#options
    const end: Completion<void> = (error) => {
      this.#gate.leave()
      done(error)
    }
    batch.write({ sync }, (error) => {
      if (!error) this.#reclaim?.wrote(bytes, replacedBytes)
      if (error || !sync || flush === undefined) end(failure(error))
      else toCompletion(flush(join(this.#directory, ANY_FILE)), end)
    })
  }

  scan(range: ScanRange, done: Completion<ScanResult>): void {
    const database = this.#enter(done)
    if (database === undefined) return
    const scanned = scanVerified(this.#scanDeps(database), range).catch(async (error: EngineError) => {
      throw await this.#explain(error, [(range.reverse && range.to) || range.from])
    })
    this.#gate.follow(scanned, done)
  }

  #scanDeps(database: RocksDatabase): ScanDeps {
    return {
      verified: this.#tables,
      tables: () => this.room.tables,
      cursor: (range) => cursorOf(database, range),
      areLive: (keys) =>
        new Promise((resolve) =>
          database.getMany(keys, { fillCache: false }, (error, values) =>
            resolve(keys.map((_, index) => !error && values[index] !== undefined)),
          ),
        ),
    }
  }

  rewrite(): Rewrite {
    const steps = rewriteTables({
      directory: this.#directory,
      room: () => this.room.measure(),
      tables: () => this.room.tables,
      property: (name) => this.#number(name),
      mark: (keys) => this.#markers.push(...keys),
      compact: (from, to) => this.#compact(from, to),
    })
    return rewriteOf(this.#reclaim?.during(steps) ?? steps)
  }

  #compactionDeps(): CompactionDeps {
    return {
      size: (from, to) => this.#call<number>((database, done) => database.approximateSize(from, to, done)),
      compact: (from, to) => this.#compact(from, to),
      cost: async (firstKey, lastKey) => {
        const room = await this.room.measure()
        const bytes = neededBytes(room, this.room.tables, { firstKey, lastKey })
        // This compaction only speeds up scans, so it leaves the minimum of free space alone.
        return bytes + this.#options.minFreeBytes <= room.freeBytes ? bytes : Number.POSITIVE_INFINITY
      },
    }
  }

  #reclaimDeps(): ReclaimDeps {
    return {
      minFreeBytes: this.#options.minFreeBytes,
      room: () => this.room.measure(),
      tables: () => this.room.tables,
      liveBytes: (mostBytes) => this.#liveBytes(mostBytes),
      compact: (from, to) => this.#compact(from, to),
      loadDeadBytes: () => loadDeadBytes(this.#directory),
      saveDeadBytes: (bytes) => saveDeadBytes(this.#directory, bytes),
      trouble: (reason) => this.#tellTrouble(reason),
    }
  }

  /** RocksDB runs these one at a time, and pauses its own compactions meanwhile. */
  async #compact(from: Buffer, to: Buffer): Promise<void> {
    // RocksDB verifies every block that it compacts, also in tables beyond the range. But the binding hides the failure,
    // so damage in the range is looked for first.
    const { tables } = this.room
    await this.#tables.checkWhole(
      tables.filter(({ firstKey, lastKey }) => firstKey.compare(to) <= 0 && lastKey.compare(from) >= 0),
    )
    await this.#call<void>((database, done) => database.compactRange(from, to, done))
  }

  async #liveBytes(mostBytes: number): Promise<number> {
    let from: Uint8Array = Buffer.of(0)
    let bytes = 0
    for (;;) {
      const range = { from, maxRows: 1_024, maxBytes: SCAN_AHEAD_BYTES }
      const { rows, done } = await toPromise<ScanResult>((scanned) => this.scan(range, scanned))
      for (const { key, value } of rows) bytes += key.length + value.length + ROW_OVERHEAD_BYTES
      if (done || bytes > mostBytes) return bytes
      from = Buffer.concat([rows.at(-1)!.key, Buffer.of(0)])
    }
  }

  #call<T>(
    run: (database: RocksDatabase, done: (error: Error | null | undefined, result: T) => void) => void,
  ) {
    return toPromise<T>((done) => {
      const database = this.#enter(done)
      if (database === undefined) return
      run(database, (error, result) => {
        this.#gate.leave()
        done(failure(error), result)
      })
    })
  }

  /** Enters the gate and returns the database, or fails the call. */
  #enter<T>(done: Completion<T>): RocksDatabase | undefined {
    if (this.#gate.enter()) return this.#database
    refuse(done)
    return undefined
  }
}

/** A missing native binding, or a path that RocksDB cannot take, fails the open instead of crashing. */
function loaded(
  directory: string,
  keepsWorkingDirectory: boolean,
  done: Completion<void>,
): RocksDatabase | undefined {
  try {
    const isWindows = process.platform === 'win32'
    return loadRocksdb()(
      isWindows ? pathForRocksdb(directory, windowsPaths(keepsWorkingDirectory)) : directory,
    )
  } catch (cause) {
    const sentence = cause instanceof Error ? cause.message : String(cause)
    setImmediate(() => done(new EngineError('unavailable', sentence, { cause })))
    return undefined
  }
}

/**
 * The binding's chained batch is quicker for small rows. But its copy of them is freed only by a full garbage
 * collection, and V8 does not know its size. The array form frees its copy at once.
 */
function batchFor(database: RocksDatabase, operations: readonly BatchOperation[]): RocksBatch {
  let bytes = 0
  for (const operation of operations) if (operation.type === 'put') bytes += operation.value.length
  if (bytes <= operations.length * CHAINED_ROW_BYTES) return database.batch()
  const all: BatchOperation[] = []
  return {
    put: (key, value) => all.push({ type: 'put', key, value }),
    del: (key) => all.push({ type: 'del', key }),
    write: (options, done) => database.batch(all, options, done),
  }
}

function cursorOf(database: RocksDatabase, range: ScanRange): Cursor {
  const iterator = database.iterator({
    gte: asBuffer(range.from),
    ...(range.to === undefined ? {} : { lt: asBuffer(range.to) }),
    reverse: range.reverse === true,
    limit: range.maxRows + 1,
    fillCache: false,
    highWaterMark: Math.min(range.maxBytes, SCAN_AHEAD_BYTES),
  })
  return {
    read: () => toPromise((done) => collect(iterator, range, done)),
    end: () => new Promise((resolve) => iterator.end(() => resolve())),
  }
}

/** Reads up to the range's limits, plus one row to see whether more follow. */
function collect(iterator: RocksIterator, range: ScanRange, done: Completion<ScanResult>): void {
  const rows: ScanRow[] = []
  let bytes = 0
  const take = (error: Error | null | undefined, key?: Buffer, value?: Buffer): void => {
    if (error || key === undefined || value === undefined) return done(failure(error), { rows, done: !error })
    // `next` would take a tick for each row that the iterator has read ahead.
    for (
      ;
      key !== undefined && value !== undefined;
      key = iterator.cache.pop(), value = iterator.cache.pop()
    ) {
      if (rows.length === range.maxRows || bytes >= range.maxBytes)
        return done(undefined, { rows, done: false })
      rows.push({ key, value })
      bytes += key.length + value.length
    }
    iterator.next(take)
  }
  iterator.next(take)
}

function failure(error: Error | null | undefined): EngineError | undefined {
  return error ? rocksdbError(error) : undefined
}

/** Files that an interrupted first start leaves before anything is stored. */
const SETUP_FILES =
  /^(LOCK|LOG(\.old\..*)?|IDENTITY|DEAD-BYTES|MANIFEST-\d+|OPTIONS-\d+(\.dbtmp)?|\d+\.dbtmp|lost\+found)$/

const DATA_FILES = /^(\d+\.(sst|log|blob)|archive)$/

/**
 * Tells whether RocksDB may create a database here (true) or one exists (false). Creates the directory if needed.
 * Without this check a lost CURRENT file would lose everything: RocksDB would start an empty database and delete the
 * old tables.
 */
async function examineDirectory(directory: string): Promise<boolean> {
  const names = await readdir(directory).catch((error: NodeJS.ErrnoException): string[] => {
    if (error.code !== 'ENOENT') throw error
    makeDirectory(directory)
    return []
  })
  if (names.includes('CURRENT')) return false
  if (names.some((name) => DATA_FILES.test(name)))
    throw new EngineError('corrupt', `${directory} holds a database that has lost its CURRENT file`)
  const foreignFile = names.find((name) => !SETUP_FILES.test(name))
  if (foreignFile === undefined) return true
  throw new EngineError('unavailable', `${directory} is not empty and holds no database (${foreignFile})`)
}

/**
 * Errors of RocksDB 6.17 and its binding have no code, only a text such as "IO error: No space left on deviceWhile
 * appending to file: …/000007.log: No space left on device". The first match wins.
 */
const ERROR_PATTERNS: readonly (readonly [RegExp, EngineErrorKind])[] = [
  [/no space left|disk quota exceeded|ENOSPC|EDQUOT/i, 'full'],
  [/database is not open|cannot call .* before open|after end\(\)/i, 'closed'],
  [/lock file.*(temporarily unavailable|used by another process)/is, 'locked'],
  [/lock hold by|lock file/i, 'unavailable'],
  [
    /permission denied|operation not permitted|read-only file system|read only mode|EACCES|EPERM|EROFS/i,
    'unavailable',
  ],
  [/too many open files/i, 'unavailable'],
  // A file that the manifest names and the disk lacks.
  [/no such file or directory/i, 'corrupt'],
  [/^corruption|checksum mismatch|bad magic|not an sstable/i, 'corrupt'],
  [/^io error|input\/output error|EIO/i, 'io'],
]

/** Converts a RocksDB error, and never throws. Lock errors get a message that names `directory` and says what to do. */
function rocksdbError(cause: unknown, directory = 'it'): EngineError {
  const text = cause instanceof Error ? cause.message : String(cause)
  const kind = ERROR_PATTERNS.find(([pattern]) => pattern.test(text))?.[1] ?? 'unknown'
  if (kind === 'locked' || (/failed to create lock file/i.test(text) && isBusy(join(directory, 'LOCK')))) {
    const locked = `${directory} is locked: stop that process, or name another directory with --data`
    return new EngineError('locked', locked, { cause })
  }
  const isOurs = /lock hold by current process/i.test(text)
  const ours = `another node of this process has ${directory} open: stop it, or choose another directory`
  return new EngineError(kind, isOurs ? ours : text, { cause })
}

/** True if Windows refuses the file because another handle has it open. RocksDB says so only in the user's language. */
function isBusy(file: string): boolean {
  // Elsewhere, closing the file would release this process's lock on it.
  if (process.platform !== 'win32') return false
  try {
    closeSync(openSync(file, 'r'))
    return false
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'EBUSY'
  }
}

type Callback<T> = (error: Error | null | undefined, result: T) => void

interface RocksIterator {
  /** After a `next` that gave a row: the keys and values that follow it, the next key last. */
  readonly cache: Buffer[]
  next(callback: (error: Error | null | undefined, key?: Buffer, value?: Buffer) => void): void
  end(callback: Callback<void>): void
}

interface RocksBatch {
  put(key: Buffer, value: Buffer): void
  del(key: Buffer): void
  write(options: { sync: boolean }, callback: Callback<void>): void
}

interface RocksOpenOptions {
  readonly createIfMissing: boolean
  readonly readOnly?: boolean
  readonly cacheSize: number
  readonly writeBufferSize: number
  readonly maxOpenFiles: number
  readonly compression?: boolean
}

interface RocksIteratorOptions {
  readonly gte?: Buffer
  readonly lt?: Buffer
  readonly reverse: boolean
  readonly limit: number
  readonly fillCache: boolean
  readonly highWaterMark: number
}

/** The part of npm `rocksdb` (abstract-leveldown 7) that we call. */
interface RocksDatabase {
  open(options: RocksOpenOptions, callback: Callback<void>): void
  close(callback: Callback<void>): void
  getMany(
    keys: readonly Buffer[],
    options: { fillCache: boolean },
    callback: Callback<(Buffer | undefined)[]>,
  ): void
  batch(): RocksBatch
  batch(operations: readonly BatchOperation[], options: { sync: boolean }, callback: Callback<void>): void
  iterator(options: RocksIteratorOptions): RocksIterator
  getProperty(name: string): string
  /** Counts only tables, not memtables. */
  approximateSize(from: Buffer, to: Buffer, callback: Callback<number>): void
  compactRange(from: Buffer, to: Buffer, callback: Callback<void>): void
}

/** Loads the native module, once. Throws one clear sentence where it cannot run on this Node.js. */
export function loadRocksdb(): (directory: string) => RocksDatabase {
  return loadPackage() as (directory: string) => RocksDatabase
}
