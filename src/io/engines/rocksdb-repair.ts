import { copyFile, link, open } from 'node:fs/promises'
import { join } from 'node:path'
import { type BatchOperation, type Engine, EngineError, type RepairReport } from '../../ports/engine.js'
import { makeDirectory, syncDirectory, syncFile } from '../files.js'
import { toPromise } from './gate.js'
import { type Between, rowsOfTable, type TableRow } from './rocksdb-table.js'
import type { RocksdbTables } from './rocksdb-tables.js'

/**
 * Takes damaged tables out of a database that is closed to everybody else. RocksDB cannot: a compaction reads what it replaces, and fails on the
 * damaged block, for ever.
 *
 *     damaged table   [ block ][ block ][#######][ block ]          rows of its sound blocks are written anew as they are in force,
 *     other tables        older and newer versions of them          so nothing rests on the table any more
 *                                        ^^^^^^^
 *                      here the table may hide what came before it: where the newest version of a row cannot be read, older
 *                      ones must not come to light, for it may have been deleted since. They are kept aside, and removed.
 *
 * Then the MANIFEST is told to do without the table. Its file stays, in a directory beside the database, with the older versions next to it. Killed at
 * any point before the MANIFEST is told, all that could be read is as it was; what could not may be missing already, and whoever asked for this has recorded
 * before that rows are lost.
 */
interface RepairDeps {
  /** Of the database. */
  readonly directory: string
  /** For what is kept. */
  readonly aside: string
  readonly tables: RocksdbTables
  readonly engine: Engine
  /** Opens it for this work alone. */
  open(): Promise<void>
}

/** Rows of one look-up and one batch. */
const ROWS_AT_ONCE = 512
const BYTES_AT_ONCE = 1024 * 1024

export async function repairTables(deps: RepairDeps): Promise<RepairReport> {
  const names = await deps.tables.repairable()
  if (names.length === 0) throw new EngineError('corrupt', 'no damaged table can be read in part')
  makeDirectory(deps.aside)
  const repair = new Repair(deps, names)
  await deps.open()
  const database = new RepairDatabase(deps.engine)
  try {
    await repair.rewrite(database)
  } finally {
    await database.close()
  }
  for (const name of names) await keep(join(deps.directory, name), join(deps.aside, name))
  await syncDirectory(deps.aside)
  await deps.tables.remove(names)
  return { tables: names, rowsKept: repair.rowsKept, rowsSetAside: repair.rowsSetAside, aside: deps.aside }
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

  /** Writes what is in force of the rows that the table still shows, and gives where it shows nothing. */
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

  /** Of another table, what lies where a damaged one shows nothing. */
  async #olderRows(name: string, between: Between, database: RepairDatabase): Promise<void> {
    for await (const block of rowsOfTable(join(this.#deps.directory, name), between)) {
      // Damaged, too, though it was sound just now: it will be found again.
      if (block === 'damaged') continue
      const rows = block.filter(({ key }) => isBetween(key, between))
      await this.#rewriteRows(rows, false, database)
    }
  }

  /** `anew`: what is in force is written once more. What is in force and cannot be read is removed, and the version at hand kept aside. */
  async #rewriteRows(rows: readonly TableRow[], anew: boolean, database: RepairDatabase): Promise<void> {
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
      } else if (anew)
        operations.push(value === undefined ? { type: 'del', key } : { type: 'put', key, value })
    })
    await this.#setAside(older)
    if (operations.length > 0) await database.batch(operations)
    if (anew) this.rowsKept += rows.length - older.length
  }

  async #setAside(rows: readonly TableRow[]): Promise<void> {
    const lines = rows.flatMap(({ key, value }) =>
      value === undefined ? [] : [`${key.toString('hex')} ${value.toString('base64')}\n`],
    )
    this.rowsSetAside += lines.length
    if (lines.length === 0) return
    const file = await open(join(this.#deps.aside, `${this.#names[0]}.older`), 'a', 0o600)
    try {
      await file.appendFile(lines.join(''))
      await syncFile(file)
    } finally {
      await file.close()
    }
  }
}

function isBetween(key: Buffer, { after, before }: Between): boolean {
  if (after !== undefined && Buffer.compare(key, after) <= 0) return false
  return before === undefined || Buffer.compare(key, before) < 0
}

/** A second name for the file, or a copy where a file can have only one. */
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
      await syncPath(target)
      return
    }
  }
}

async function syncPath(path: string): Promise<void> {
  const file = await open(path, 'r+')
  try {
    await syncFile(file)
  } finally {
    await file.close()
  }
}

type Calls = Pick<Engine, 'getMany' | 'batch' | 'close'>

/** A database that is open for its mending alone. */
class RepairDatabase {
  readonly #engine: Calls

  constructor(engine: Calls) {
    this.#engine = engine
  }

  /** One slot for each key: `damaged` where what is in force cannot be read. A look-up for many fails as a whole: then each is asked for alone. */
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
    return toPromise((done) => this.#engine.batch(operations, true, done))
  }

  close(): Promise<void> {
    return toPromise((done) => this.#engine.close(done))
  }
}
