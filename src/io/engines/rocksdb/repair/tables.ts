import { readdir } from 'node:fs/promises'
import { join } from 'node:path'
import { EngineError } from '../../../../ports/engine.js'
import { fileError } from '../../../files.js'
import { RocksdbManifest } from './manifest.js'
import { verifyTable } from './table.js'

/**
 * Tracks which tables of a database are intact. RocksDB verifies blocks for point reads, but not for iterators. On a
 * damaged block an iterator returns wrong bytes, silently skips rows, or crashes on an assertion. Damage at the end of
 * a table can crash the open.
 *
 * So the ends of all tables are verified before an open, and each whole table before the first iterator that may read
 * it. Once is enough, because tables are immutable and names are never reused.
 *
 * Only tables in the MANIFEST count. Others are still being written, or were left by a killed process.
 */
export class RocksdbTables {
  readonly #directory: string
  readonly #manifest: RocksdbManifest
  #sound = new Set<string>()
  /** Maps table names to a description of the damage. */
  #damaged = new Map<string, string>()
  #checking: Promise<void> | undefined
  /** True if all live tables were verified as of the last read of the MANIFEST. */
  #allSound = false
  /** Counts the reads of the MANIFEST by all callers. */
  #readings = 0

  constructor(directory: string) {
    this.#directory = directory
    this.#manifest = new RocksdbManifest(directory)
  }

  /**
   * Call before an open. Forgets earlier results, and rejects with `corrupt` if a table could not be opened. An
   * unreadable MANIFEST is left for RocksDB to report, which then opens no table.
   */
  async checkEnds(): Promise<void> {
    this.doubt()
    this.#damaged = new Map()
    for (const name of (await this.#named()) ?? []) {
      const damage = await this.#verify(name, 'ends')
      if (damage !== undefined) throw isDamaged(name, damage)
    }
  }

  /** Forgets which tables were intact, because a read has found damage. */
  doubt(): void {
    this.#sound = new Set()
    this.#allSound = false
  }

  /** Call before creating an iterator. Rejects with `corrupt` while any table is damaged. Checks run one at a time. */
  async checkAll(): Promise<void> {
    while (this.#checking !== undefined) await this.#checking.catch(() => {})
    this.#checking = this.#checkNew()
    try {
      await this.#checking
    } finally {
      this.#checking = undefined
    }
  }

  /** Returns the damaged tables that still let the database open, so that their intact blocks can be read. */
  async repairable(): Promise<string[]> {
    const names = new Set(await this.live())
    const repairable: string[] = []
    for (const name of this.#damaged.keys())
      if (names.has(name) && (await this.#verify(name, 'ends')) === undefined) repairable.push(name)
    return repairable
  }

  /** Removes tables from the MANIFEST. The database must be closed. */
  async remove(names: readonly string[]): Promise<void> {
    await this.#manifest.remove(names.map(numberOf))
  }

  /** Usually only stats two files. That matters because partition transfers create an iterator every few rows. */
  async #checkNew(): Promise<void> {
    if (this.#allSound && (await this.#isUnchanged())) return
    const names = await this.#named()
    if (names === undefined)
      throw new EngineError('corrupt', 'the MANIFEST does not say which tables there are')
    const reading = this.#readings
    for (const name of names) {
      if (this.#sound.has(name) || this.#damaged.has(name)) continue
      const damage = await this.#verify(name, 'all')
      if (damage === undefined) this.#sound.add(name)
      else this.#damaged.set(name, damage)
    }
    const damaged = names.find((name) => this.#damaged.has(name))
    if (damaged !== undefined) throw isDamaged(damaged, this.#damaged.get(damaged)!)
    this.#allSound = reading === this.#readings && names.every((name) => this.#sound.has(name))
  }

  async #isUnchanged(): Promise<boolean> {
    try {
      return await this.#manifest.isUnchanged()
    } catch (error) {
      throw fileError(error as NodeJS.ErrnoException)
    }
  }

  /** Returns the live tables, or none if the MANIFEST is unreadable. */
  async live(): Promise<string[]> {
    return (await this.#named()) ?? []
  }

  /**
   * Returns the tables in the MANIFEST, or undefined if it is unreadable. Missing files are left for RocksDB to
   * notice.
   */
  async #named(): Promise<string[] | undefined> {
    this.#allSound = false
    this.#readings++
    try {
      const live = await this.#manifest.tables()
      // List the directory second, so that a table that has just become live is not missed.
      const names = await readdir(this.#directory)
      return live && names.filter((name) => name.endsWith('.sst') && live.has(numberOf(name)))
    } catch (error) {
      throw fileError(error as NodeJS.ErrnoException)
    }
  }

  /** Describes the damage, if any. A missing table has just been replaced by a compaction. */
  async #verify(name: string, depth: 'ends' | 'all'): Promise<string | undefined> {
    try {
      return await verifyTable(join(this.#directory, name), depth)
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined
      throw fileError(error as NodeJS.ErrnoException)
    }
  }
}

function isDamaged(name: string, damage: string): EngineError {
  return new EngineError('corrupt', `table ${name} is damaged: ${damage}`)
}

function numberOf(name: string): number {
  return Number.parseInt(name, 10)
}
