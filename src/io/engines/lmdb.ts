import { join } from 'node:path'
import {
  type BatchOperation,
  type Completion,
  type Engine,
  EngineError,
  type ScanRange,
  type ScanResult,
  type ScanRow,
} from '../../ports/engine.js'
import { performance, setImmediate } from '../../real-timers.js'
import { settle } from '../files.js'
import { DiskSpace } from '../space.js'
import { Gate, refuse } from './gate.js'
import { type LmdbDatabase, loadLmdb } from './lmdb-binding.js'
import { DATA_FILE, holdLmdbDirectory } from './lmdb-directory.js'
import { commitError, lmdbError } from './lmdb-errors.js'
import { mendLength, pagesOf } from './lmdb-pages.js'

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
  #letGo = () => {}
  #coldUntilMs = 0

  constructor(directory: string) {
    this.#directory = directory
    this.#file = join(directory, DATA_FILE)
    this.#space = new DiskSpace(this.#file, 0)
  }

  open(done: Completion<void>): void {
    settle(this.#open(), done)
  }

  /** Nothing is written by an opening but what has its place on the disk already. */
  openReadOnly(done: Completion<void>): void {
    this.open(done)
  }

  close(done: Completion<void>): void {
    if (this.#gate.isOpen) this.#gate.shut(() => settle(this.#close(), done))
    else refuse(done)
  }

  getMany(keys: readonly Uint8Array[], done: Completion<readonly (Uint8Array | undefined)[]>): void {
    const database = this.#enter(done)
    if (database === undefined) return
    const look = () => {
      const found = this.#look(database, keys)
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
    settle(collect(database, range), (error, result) => {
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
    this.#letGo = holdLmdbDirectory(this.#directory)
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
      await mendLength(this.#database, this.#file)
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
      this.#letGo()
    }
  }

  #look(database: LmdbDatabase, keys: readonly Uint8Array[]): (Uint8Array | undefined)[] | EngineError {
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
