/**
 * The MySQL engine: one table of a MySQL or MariaDB server. One session writes and holds the table's lock, one does
 * lookups, and one scans.
 *
 * Sessions never reconnect behind the guard's back. If one breaks, the engine reports itself broken. The guard then
 * reopens it, which succeeds once the server has ended the old sessions, and looks up the outcome of any unanswered
 * commit.
 */

import { asBuffer, latin1 } from '../../common/encoding/bytes.js'
import { performance, setImmediate } from '../../common/real-timers.js'
import type { Space } from '../../ports/disk.js'
import {
  type BatchOperation,
  type Completion,
  type Engine,
  EngineError,
  type ScanRange,
  type ScanResult,
  type ScanRow,
  WENT_BACK,
} from '../../ports/engine.js'
import { toCompletion } from '../files.js'
import { Gate, refuse } from './gate.js'
import { IS_PART, isPointer, MysqlParts, readParts } from './mysql-parts.js'
import { type MysqlRows, MysqlSession, mysqlError } from './mysql-session.js'
import { type MysqlTable, quoted, takeTable } from './mysql-table.js'

/** A full server is retried after this long, because it cannot be asked for its free space. */
const FULL_MS = 30_000
const UNLIMITED_BYTES = Number.MAX_SAFE_INTEGER

/** The size of a scan's first query. Later ones follow the average row size. */
const FIRST_ROWS = 8
const GROWTH = 8
/** The most that one query of a scan returns, also where large rows follow small ones. */
const PIECE_BYTES = 16 * 1024 * 1024

interface Sessions {
  /** Absent when open read-only. */
  readonly writer?: MysqlSession
  readonly reader: MysqlSession
  readonly scanner: MysqlSession
}

export class MysqlEngine implements Engine, Space {
  readonly name = 'mysql'
  readonly mayGoBack = true
  readonly comparesInBatch = true
  readonly #options: MysqlTable
  readonly #table: string
  readonly #gate = new Gate()
  #sessions: Sessions | undefined
  #parts: MysqlParts | undefined
  #tellBroken: (error: EngineError) => void = () => {}
  /** One scan at a time: each is a transaction. */
  #scanned: Promise<unknown> = Promise.resolve()
  #fullUntilMs = 0

  constructor(options: MysqlTable) {
    this.#options = options
    this.#table = quoted(options.table)
  }

  onBroken(tell: (error: EngineError) => void): void {
    this.#tellBroken = tell
  }

  open(done: Completion<void>): void {
    toCompletion(this.#open(true), done)
  }

  openReadOnly(done: Completion<void>): void {
    toCompletion(this.#open(false), done)
  }

  close(done: Completion<void>): void {
    if (!this.#gate.isOpen) return refuse(done)
    this.#gate.shut(() => {
      this.#end()
      setImmediate(done, undefined, undefined)
    })
  }

  getMany(keys: readonly Uint8Array[], done: Completion<readonly (Uint8Array | undefined)[]>): void {
    this.#use(done, ({ reader }) => this.#lookUp(reader, keys))
  }

  batch(operations: readonly BatchOperation[], _sync: boolean, done: Completion<void>): void {
    this.#gate.commit(() => this.#commit(operations), done)
  }

  scan(range: ScanRange, done: Completion<ScanResult>): void {
    this.#use(done, ({ scanner }) => {
      const scan = this.#scanned.then(() => this.#collect(scanner, range))
      this.#scanned = scan.catch(() => {})
      return scan
    })
  }

  /** The server's estimate. MySQL 8 would keep it for a day, and MariaDB skips the comment. */
  size(done: Completion<number>): void {
    this.#use(done, async ({ reader }) => {
      await reader.query('SET @unused = 0 /*!80003 , SESSION information_schema_stats_expiry = 0 */')
      const [row] = await reader.execute(
        'SELECT data_length + index_length FROM information_schema.tables WHERE table_schema = DATABASE() AND table_name = ?',
        [this.#options.table],
      )
      return Number(row?.[0] ?? -1)
    })
  }

  /** The server cannot be asked for its free space. */
  measure(done: Completion<number>): void {
    setImmediate(done, undefined, performance.now() < this.#fullUntilMs ? 0 : UNLIMITED_BYTES)
  }

  holdReserve(done: Completion<void>): void {
    setImmediate(done, undefined, undefined)
  }

  releaseReserve(done: Completion<void>): void {
    setImmediate(done, undefined, undefined)
  }

  async #open(writes: boolean): Promise<void> {
    const { server, table, durable } = this.#options
    const opened: MysqlSession[] = []
    const session = async () => {
      const one = await MysqlSession.open(server, (error) => this.#broke(error))
      opened.push(one)
      return one
    }
    try {
      const writer = writes ? await session() : undefined
      if (writer !== undefined) await takeTable(writer, table, durable)
      this.#parts = writer && (await MysqlParts.open(writer, this.#table))
      const [reader, scanner] = [await session(), await session()]
      this.#sessions = { reader, scanner, ...(writer && { writer }) }
    } catch (cause) {
      for (const one of opened) one.end()
      throw mysqlError(cause)
    }
    this.#gate.open()
  }

  #end(): void {
    const sessions = this.#sessions
    this.#sessions = undefined
    sessions?.writer?.end()
    sessions?.reader.end()
    sessions?.scanner.end()
  }

  /** Ends all sessions, because the others might not show a write that the broken one lost track of. */
  #broke(error: EngineError): void {
    if (this.#sessions === undefined) return
    this.#end()
    this.#tellBroken(error)
  }

  async #lookUp(reader: MysqlSession, keys: readonly Uint8Array[]): Promise<(Uint8Array | undefined)[]> {
    const found = new Map<string, Uint8Array | undefined>()
    for (const { sql, parameters } of selectOf(this.#table, keys))
      for (const { key, value } of rowsOf(await reader.execute(sql, parameters)))
        found.set(latin1(key), isPointer(key, value) ? await readParts(reader, this.#table, key) : value)
    return keys.map((key) => {
      const value = found.get(latin1(key))
      return value && owned(value)
    })
  }

  /** A plain read would not see a restore that is still uncommitted. A locking read waits for it, and keeps others out. */
  async #commit(operations: readonly BatchOperation[]): Promise<EngineError | undefined> {
    const writer = this.#sessions?.writer
    if (writer === undefined) return new EngineError('io', 'MySQL: the connection is broken')
    const statements = statementsOf(
      this.#table,
      operations.flatMap((one) => this.#parts!.split(one)),
    )
    try {
      await writer.query('START TRANSACTION')
      for (const { key, mayReplace } of operations) {
        if (mayReplace === undefined) continue
        const sql = `SELECT k, v FROM ${this.#table} WHERE k = ? FOR UPDATE`
        if (!mayReplace(rowsOf(await writer.execute(sql, [asBuffer(key)]))[0]?.value)) throw WENT_BACK
      }
      for (const { sql, parameters } of statements) await writer.execute(sql, parameters)
      await writer.query('COMMIT')
      return undefined
    } catch (cause) {
      await writer.query('ROLLBACK').catch(() => {})
      const error = mysqlError(cause)
      if (error.kind === 'full') this.#fullUntilMs = performance.now() + FULL_MS
      return error
    }
  }

  /** Reads one snapshot in several queries, because rows may be large. A row that is too large for its piece is read alone. */
  async #collect(scanner: MysqlSession, range: ScanRange): Promise<ScanResult> {
    const { reverse, maxRows, maxBytes } = range
    const rows: ScanRow[] = []
    let { from, to } = range
    const sql = () =>
      `SELECT k, IF(LENGTH(v) <= ?, v, NULL) FROM ${this.#table} WHERE k ${reverse || rows.length === 0 ? '>=' : '>'} ? ` +
      `${to === undefined ? '' : 'AND k < ?'} AND NOT ${IS_PART} ORDER BY k ${reverse ? 'DESC' : ''} LIMIT ?`
    let [bytesSoFar, wanted] = [0, Math.min(FIRST_ROWS, maxRows + 1)]
    await scanner.query('START TRANSACTION WITH CONSISTENT SNAPSHOT, READ ONLY')
    try {
      for (;;) {
        const bounds = [from, ...(to === undefined ? [] : [to])].map(asBuffer)
        const parameters = [String(Math.floor(PIECE_BYTES / wanted)), ...bounds, String(wanted)]
        const piece = rowsOf(await scanner.execute(sql(), parameters))
        for (const { key, value: inPiece } of piece) {
          if (rows.length === maxRows || bytesSoFar >= maxBytes) return { rows, done: false }
          const value =
            inPiece && !isPointer(key, inPiece) ? inPiece : (await this.#lookUp(scanner, [key]))[0]!
          rows.push({ key: owned(key), value: owned(value) })
          bytesSoFar += key.length + value.length
        }
        if (piece.length < wanted) return { rows, done: true }
        if (reverse) to = rows.at(-1)!.key
        else from = rows.at(-1)!.key
        const fitting = Math.ceil(((maxBytes - bytesSoFar) * rows.length) / Math.max(1, bytesSoFar))
        wanted = Math.max(1, Math.min(fitting, wanted * GROWTH, maxRows - rows.length + 1))
      }
    } finally {
      await scanner.query('COMMIT')
    }
  }

  #use<T>(done: Completion<T>, call: (sessions: Sessions) => Promise<T>): void {
    const sessions = this.#sessions
    const broken = () => Promise.reject(new EngineError('io', 'MySQL: the connection is broken'))
    this.#gate.run(() => (sessions === undefined ? broken() : call(sessions)), done)
  }
}

function rowsOf(rows: MysqlRows): ScanRow[] {
  return rows.map(([key, value]) => ({ key: key as Uint8Array, value: value as Uint8Array }))
}

/** Copies the bytes, because the package returns views of its network buffer. */
function owned(from: Uint8Array): Uint8Array {
  return new Uint8Array(from)
}

/**
 * Parameter lists are padded to a power of two by repeating an entry. That changes no result, and keeps the number of
 * prepared statements small.
 */
interface Statement {
  readonly sql: string
  /** Buffers: the package would encode a plain Uint8Array as JSON. */
  readonly parameters: readonly Uint8Array[]
}

type Put = Extract<BatchOperation, { type: 'put' }>

const MAX_ENTRIES = 512
/** The size limit of a statement with several rows. A single row may be as large as the server allows. */
const MAX_BYTES = 4 * 1024 * 1024

/** Turns a batch into statements. The last operation on a key wins. */
function statementsOf(table: string, operations: readonly BatchOperation[]): Statement[] {
  const last = new Map(operations.map((operation) => [latin1(operation.key), operation]))
  const puts: Put[] = []
  const gone: Uint8Array[] = []
  for (const operation of last.values()) {
    if (operation.type === 'put') puts.push(operation)
    else gone.push(operation.key)
  }
  const inserts = pieces(puts, ({ value }) => value.length).map((piece) => {
    const rows = filled(piece, smallest(piece))
    const places = rows.map(() => '(?, ?)').join()
    return {
      sql: `INSERT INTO ${table} (k, v) VALUES ${places} ON DUPLICATE KEY UPDATE v = VALUES(v)`,
      parameters: rows.flatMap(({ key, value }) => [asBuffer(key), asBuffer(value)]),
    }
  })
  return [...inserts, ...pieces(gone, () => 0).map((keys) => ofKeys(`DELETE FROM ${table}`, keys))]
}

function selectOf(table: string, keys: readonly Uint8Array[]): Statement[] {
  return pieces(keys, () => 0).map((piece) => ofKeys(`SELECT k, v FROM ${table}`, piece))
}

function ofKeys(verb: string, keys: readonly Uint8Array[]): Statement {
  const parameters = filled(keys, keys[0]!).map(asBuffer)
  return { sql: `${verb} WHERE k IN (${parameters.map(() => '?').join()})`, parameters }
}

function pieces<T>(all: readonly T[], bytesOf: (one: T) => number): T[][] {
  const found: T[][] = []
  let bytesLeft = 0
  for (const one of all) {
    const piece = found.at(-1)
    bytesLeft -= bytesOf(one)
    if (piece === undefined || piece.length === MAX_ENTRIES || bytesLeft < 0) {
      found.push([one])
      bytesLeft = MAX_BYTES - bytesOf(one)
    } else piece.push(one)
  }
  return found
}

function filled<T>(piece: readonly T[], filler: T): T[] {
  const length = 2 ** Math.ceil(Math.log2(piece.length))
  return [...piece, ...Array.from({ length: length - piece.length }, () => filler)]
}

function smallest(puts: readonly Put[]): Put {
  return puts.reduce((one, other) => (other.value.length < one.value.length ? other : one))
}
