/**
 * Removes damaged tables from a database that nothing else has open. RocksDB cannot do it: a compaction reads the
 * table that it replaces, and always fails on the damaged block.
 *
 *     damaged table   [ block ][ block ][#######][ block ]
 *     other tables     older and newer versions of its keys
 *
 * 1. Keys in intact blocks are rewritten with their current values, so nothing depends on the table any more.
 * 2. A damaged block may shadow older versions in other tables. They must not reappear, because the row may have been
 *    deleted since. They are saved to a file and deleted.
 * 3. The table is removed from the MANIFEST. Its file is kept with those versions in a directory beside the database.
 *
 * These writes do not go through RocksDB, which stops all writes while its compactions fail. They go into a file that
 * becomes its write-ahead log, and that it replays at the next open.
 *
 * A crash before step 3 leaves all readable rows as they were. Unreadable rows may already be gone, so the caller
 * records the loss first.
 */

import { copyFile, link, open, readdir, rm, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { type BatchOperation, type Engine, EngineError, type RepairReport } from '../../../../ports/engine.js'
import { Draft, PARTIAL } from '../../../durable-file.js'
import { makeDirectory, syncDirectory, syncFile, withFile } from '../../../files.js'
import { toPromise } from '../../gate.js'
import { encodeBatch, logNames, recordsOf } from './log.js'
import { type Between, rowsOfTable, type TableRow } from './table.js'
import type { RocksdbTables } from './tables.js'

interface RepairDeps {
  /** The database directory. */
  readonly directory: string
  /** The directory for removed tables and older versions. */
  readonly aside: string
  readonly tables: RocksdbTables
  readonly engine: Engine
  /** Opens the engine for the repair only. */
  open(readOnly: boolean): Promise<void>
}

/** The limits of one lookup and one batch. */
const ROWS_AT_ONCE = 512
const BYTES_AT_ONCE = 1024 * 1024

export async function repairTables(deps: RepairDeps): Promise<RepairReport> {
  const names = await deps.tables.repairable()
  if (names.length === 0) throw new EngineError('corrupt', 'no damaged table can be read in part')
  makeDirectory(deps.aside)
  const repair = new Repair(deps, names)
  // An open moves the rows of the log into a table, and leaves an empty log.
  await deps.open(false)
  await toPromise<void>((done) => deps.engine.close(done))
  await replaceLog(deps, async (database) => {
    await deps.open(true)
    await repair.rewrite(database).finally(() => database.close())
  })
  for (const name of names) await keep(join(deps.directory, name), join(deps.aside, name))
  await syncDirectory(deps.aside)
  await deps.tables.remove(names)
  return { tables: names, rowsKept: repair.rowsKept, rowsSetAside: repair.rowsSetAside, aside: deps.aside }
}

/** Puts the batches of `write` in place of the empty write-ahead log, all or none. */
async function replaceLog(
  { directory, tables, engine }: RepairDeps,
  write: (database: RepairDatabase) => Promise<void>,
): Promise<void> {
  await tables.live()
  const { lastSequence } = tables
  const log = (await logNames(directory)).at(-1)
  if (lastSequence === undefined || log === undefined || (await stat(join(directory, log))).size > 0)
    throw new EngineError('corrupt', 'the database has no empty write-ahead log after an open')
  for (const name of await readdir(directory)) if (name.endsWith(PARTIAL)) await rm(join(directory, name))
  const draft = await Draft.create(join(directory, log))
  try {
    await write(new RepairDatabase(engine, draft, lastSequence))
    await draft.commit()
  } catch (error) {
    await draft.abandon()
    throw error
  }
}

class Repair {
  rowsKept = 0
  rowsSetAside = 0
  readonly #deps: RepairDeps
  readonly #names: readonly string[]

  constructor(deps: RepairDeps, names: readonly string[]) {
    this.#deps = deps
    this.#names = names
  }

  async rewrite(database: RepairDatabase): Promise<void> {
    const hidden: Between[] = []
    for (const name of this.#names) hidden.push(...(await this.#soundRows(name, database)))
    for (const name of await this.#deps.tables.live()) {
      if (this.#names.includes(name)) continue
      for (const between of hidden) await this.#olderRows(name, between, database)
    }
  }

  /** Rewrites the keys of the table's intact blocks. Returns the key ranges of its damaged blocks. */
  async #soundRows(name: string, database: RepairDatabase): Promise<Between[]> {
    const hidden: Between[] = []
    let [last, isHidden]: [Buffer | undefined, boolean] = [undefined, false]
    let rows: TableRow[] = []
    let bytes = 0
    for await (const block of rowsOfTable(join(this.#deps.directory, name))) {
      if (block === 'damaged') {
        isHidden = true
        continue
      }
      if (isHidden) hidden.push({ after: last, before: block[0]?.key })
      isHidden = false
      last = block.at(-1)?.key ?? last
      rows.push(...block)
      for (const { key, value } of block) bytes += key.length + (value?.length ?? 0)
      if (rows.length < ROWS_AT_ONCE && bytes < BYTES_AT_ONCE) continue
      await this.#rewriteRows(rows, true, database)
      ;[rows, bytes] = [[], 0]
    }
    await this.#rewriteRows(rows, true, database)
    return isHidden ? [...hidden, { after: last, before: undefined }] : hidden
  }

  /** Handles another table's rows within a damaged key range. */
  async #olderRows(name: string, between: Between, database: RepairDatabase): Promise<void> {
    for await (const block of rowsOfTable(join(this.#deps.directory, name), between)) {
      // This table was intact a moment ago. A later check will find the damage.
      if (block === 'damaged') continue
      const rows = block.filter(({ key }) => isBetween(key, between))
      await this.#rewriteRows(rows, false, database)
    }
  }

  /**
   * Deletes keys whose current value is unreadable, and sets the given version aside. Rewrites the readable
   * ones, also those of a damaged block: a weak sector fails one read and passes the next.
   */
  async #rewriteRows(rows: readonly TableRow[], isOwn: boolean, database: RepairDatabase): Promise<void> {
    if (rows.length === 0) return
    const found = await database.getMany(rows.map(({ key }) => key))
    const operations: BatchOperation[] = []
    const older: TableRow[] = []
    rows.forEach((row, index) => {
      const value = found[index]
      const { key } = row
      if (value === 'damaged') {
        older.push(row)
        operations.push({ type: 'del', key })
      } else operations.push(value === undefined ? { type: 'del', key } : { type: 'put', key, value })
    })
    await this.#setAside(older)
    if (operations.length > 0) await database.batch(operations)
    if (isOwn) this.rowsKept += rows.length - older.length
  }

  async #setAside(rows: readonly TableRow[]): Promise<void> {
    const lines = rows.flatMap(({ key, value }) =>
      value === undefined ? [] : [`${key.toString('hex')} ${value.toString('base64')}\n`],
    )
    this.rowsSetAside += lines.length
    if (lines.length === 0) return
    await withFile(open(join(this.#deps.aside, `${this.#names[0]}.older`), 'a', 0o600), async (file) => {
      await file.appendFile(lines.join(''))
      await syncFile(file)
    })
  }
}

function isBetween(key: Buffer, { after, before }: Between): boolean {
  if (after !== undefined && Buffer.compare(key, after) <= 0) return false
  return before === undefined || Buffer.compare(key, before) < 0
}

/** Makes a hard link, or a copy if the file system cannot. */
async function keep(path: string, wanted: string): Promise<void> {
  for (let copies = 1; ; copies++) {
    const target = copies === 1 ? wanted : `${wanted}.${copies}`
    try {
      await link(path, target)
      return
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException
      if (code === 'EEXIST') continue
      if (code !== 'EPERM' && code !== 'ENOTSUP' && code !== 'EOPNOTSUPP' && code !== 'EMLINK') throw error
      await copyFile(path, target)
      await withFile(open(target, 'r+'), syncFile)
      return
    }
  }
}

type Calls = Pick<Engine, 'getMany' | 'close'>

/** Reads from the engine, and writes to a log. Reads do not see the writes. */
class RepairDatabase {
  readonly #engine: Calls
  readonly #log: Draft
  #logBytes = 0
  #lastSequence: number

  constructor(engine: Calls, log: Draft, lastSequence: number) {
    this.#engine = engine
    this.#log = log
    this.#lastSequence = lastSequence
  }

  /** Returns `damaged` for each unreadable key. One such key fails the whole lookup, so each is then retried alone. */
  async getMany(keys: readonly Buffer[]): Promise<readonly (Uint8Array | undefined | 'damaged')[]> {
    try {
      return await toPromise((done) => this.#engine.getMany(keys, done))
    } catch (error) {
      if (!(error instanceof EngineError) || error.kind !== 'corrupt') throw error
      if (keys.length === 1) return ['damaged']
      const found: (Uint8Array | undefined | 'damaged')[] = []
      for (const key of keys) found.push(...(await this.getMany([key])))
      return found
    }
  }

  batch(operations: readonly BatchOperation[]): Promise<void> {
    const records = recordsOf(encodeBatch(operations, this.#lastSequence + 1), this.#logBytes)
    this.#lastSequence += operations.length
    this.#logBytes += records.length
    return this.#log.write(records)
  }

  close(): Promise<void> {
    return toPromise((done) => this.#engine.close(done))
  }
}
