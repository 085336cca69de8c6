import { readdir } from 'node:fs/promises'
import { join } from 'node:path'
import { clearTimeout, performance, setTimeout } from '../../../../common/real-timers.js'
import { EngineError } from '../../../../ports/engine.js'
import { fileError } from '../../../files.js'
import type { Table } from '../room.js'
import { RocksdbManifest } from './manifest.js'
import { Damage, TableBlocks, verifyTable } from './table.js'

export interface VerificationBounds {
  /** If no more than this is unverified, a scan verifies it all. That is cheaper than finding out what it needs. */
  readonly atOnceBytes: number
  /** The background pass begins this long after a scan has met unverified tables, so that it does not slow a start. */
  readonly delayMs: number
  /** Its pause after each megabyte, as a multiple of the time that it took. */
  readonly rest: number
}

const BOUNDS: VerificationBounds = { atOnceBytes: 4 * 1024 * 1024, delayMs: 10_000, rest: 9 }

/** Indexes kept in memory, of tables that are verified in part. One takes about half a megabyte. */
const INDEXES = 32
/** Tables whose ends are read at the same time. */
const ENDS_AT_ONCE = 16

interface TablesDeps {
  readonly directory: string
  /** The tables of the open database. */
  tables(): readonly Table[]
  /** Called when the background pass has found a damaged table. */
  damaged(error: EngineError): void
}

/**
 * Tracks which tables of a database are intact. RocksDB verifies blocks for point reads, but not for iterators. On a
 * damaged block an iterator returns wrong bytes, silently skips rows, or crashes on an assertion. Damage at the end of
 * a table can crash the open.
 *
 * So the ends of all tables are verified before an open, and each block before the first iterator that may read it
 * (../scan.ts). A slow pass in the background verifies whole tables, which scans then read without a check. Once is
 * enough, because tables are immutable and names are never reused.
 *
 * Only tables in the MANIFEST count. Others are still being written, or were left by a killed process.
 */
export class RocksdbTables {
  readonly #deps: TablesDeps
  readonly #bounds: VerificationBounds
  readonly #directory: string
  readonly #manifest: RocksdbManifest
  /** The numbers of the tables that are verified whole. */
  #sound = new Set<number>()
  /** Maps table names to a description of the damage. */
  #damaged = new Map<string, string>()
  /** By table number, the least recently used first. */
  #blocks = new Map<number, TableBlocks>()
  /** The last list whose tables were all verified. */
  #allSound: readonly Table[] | undefined
  /** The keys of the last read that met damage. */
  #suspects: readonly Uint8Array[] = []
  /** The background pass, while it runs or waits. */
  #pass: { timer?: NodeJS.Timeout; wake?: () => void } | undefined

  constructor(deps: TablesDeps, bounds: Partial<VerificationBounds> = {}) {
    this.#deps = deps
    this.#bounds = { ...BOUNDS, ...bounds }
    this.#directory = deps.directory
    this.#manifest = new RocksdbManifest(deps.directory)
  }

  /**
   * Call before an open. Forgets earlier results, and rejects with `corrupt` if a table could not be opened. An
   * unreadable MANIFEST is left for RocksDB to report, which then opens no table.
   */
  async checkEnds(): Promise<void> {
    this.doubt([])
    this.#damaged = new Map()
    const names = await this.live()
    for (let at = 0; at < names.length; at += ENDS_AT_ONCE) {
      const some = names.slice(at, at + ENDS_AT_ONCE)
      const damages = await Promise.all(some.map((name) => this.#verify(name, 'ends')))
      const first = damages.findIndex((damage) => damage !== undefined)
      if (first >= 0) throw isDamaged(some[first]!, damages[first]!)
    }
  }

  /** Forgets what was intact, because a read of these keys has met damage. The next scan looks at their blocks first. */
  doubt(keys: readonly Uint8Array[]): void {
    this.#sound = new Set()
    this.#blocks = new Map()
    this.#allSound = undefined
    this.#suspects = keys.map((key) => Buffer.from(key))
  }

  /** Ends the background pass. Call at a close. */
  stop(): void {
    const pass = this.#pass
    this.#pass = undefined
    clearTimeout(pass?.timer)
    pass?.wake?.()
  }

  /**
   * Call before a scan. True if all these tables are verified, so that an iterator may go anywhere. Rejects with
   * `corrupt` while one is known to be damaged.
   */
  async areSound(tables: readonly Table[]): Promise<boolean> {
    if (tables === this.#allSound) return true
    const sound = this.#sound
    const unverified = tables.filter((table) => this.#isUnverified(table))
    const isLittle = unverified.reduce((sum, { bytes }) => sum + bytes, 0) <= this.#bounds.atOnceBytes
    if (isLittle) await this.checkWhole(unverified)
    else {
      this.#beginPass()
      await this.#checkSuspects(unverified)
    }
    this.#refuseDamaged(tables)
    if (!isLittle || sound !== this.#sound) return false
    this.#allSound = tables
    this.#forgetAllBut(tables)
    return true
  }

  /** Verifies these tables at full speed. Rejects with `corrupt` if one is damaged. */
  async checkWhole(tables: readonly Table[]): Promise<void> {
    for (const table of tables) if (this.#isUnverified(table)) await this.#checkTable(table)
    this.#refuseDamaged(tables)
  }

  /** Verifies the blocks that an iterator reads between two keys (`TableBlocks.verify`). */
  async checkBlocks(table: Table, low: Uint8Array, high: Uint8Array | undefined): Promise<void> {
    if (!this.#sound.has(table.number)) await this.withBlocks(table, (blocks) => blocks.verify(low, high))
  }

  /** Rejects with `corrupt` if `use` meets damage. Undefined if the file is gone: a compaction has just replaced it. */
  async withBlocks<T>(table: Table, use: (blocks: TableBlocks) => T | Promise<T>): Promise<T | undefined> {
    const [name, kept] = [nameOf(table), this.#blocks]
    try {
      const blocks = kept.get(table.number) ?? (await TableBlocks.load(join(this.#directory, name)))
      kept.delete(table.number)
      kept.set(table.number, blocks)
      if (kept.size > INDEXES) kept.delete(kept.keys().next().value!)
      return await use(blocks)
    } catch (error) {
      if (!(error instanceof Damage)) return unlessMissing(error)
      this.#damaged.set(name, error.message)
      this.#allSound = undefined
      throw isDamaged(name, error.message)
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

  #isUnverified(table: Table): boolean {
    return !this.#sound.has(table.number) && !this.#damaged.has(nameOf(table))
  }

  #refuseDamaged(tables: readonly Table[]): void {
    const name = this.#damaged.size > 0 && tables.map(nameOf).find((one) => this.#damaged.has(one))
    if (name) throw isDamaged(name, this.#damaged.get(name)!)
  }

  #forgetAllBut(tables: readonly Table[]): void {
    const live = new Set(tables.map(({ number }) => number))
    for (const number of this.#sound) if (!live.has(number)) this.#sound.delete(number)
  }

  async #checkSuspects(tables: readonly Table[]): Promise<void> {
    const keys = this.#suspects
    this.#suspects = []
    for (const key of keys)
      for (const table of tables)
        if (table.firstKey.compare(key) <= 0 && table.lastKey.compare(key) >= 0)
          await this.checkBlocks(table, key, key)
  }

  /** Returns the damage, if any. */
  async #checkTable(table: Table, pause?: () => Promise<void>): Promise<EngineError | undefined> {
    // After a `doubt` meanwhile, the result goes into a set that is no longer used.
    const [name, sound] = [nameOf(table), this.#sound]
    const damage = await this.#verify(name, 'all', pause)
    if (damage === undefined) {
      sound.add(table.number)
      return undefined
    }
    this.#damaged.set(name, damage)
    return isDamaged(name, damage)
  }

  #beginPass(): void {
    if (this.#pass !== undefined) return
    const pass: { timer?: NodeJS.Timeout; wake?: () => void } = {}
    this.#pass = pass
    let wokeMs = 0
    const sleep = async (ms: number) => {
      if (this.#pass === pass)
        await new Promise<void>((wake) => Object.assign(pass, { wake, timer: setTimeout(wake, ms).unref() }))
      if (this.#pass !== pass) throw new EngineError('closed', 'the database is not open')
      wokeMs = performance.now()
    }
    const pause = () => sleep((performance.now() - wokeMs) * this.#bounds.rest)
    // If a file cannot be read now, the next scan begins another pass.
    void sleep(this.#bounds.delayMs)
      .then(() => this.#verifyRest(pause))
      .catch(() => {})
      .finally(() => this.#pass === pass && this.stop())
  }

  /** Takes the deepest tables first, which live longest. It goes on after damage, so that one repair removes all. */
  async #verifyRest(pause: () => Promise<void>): Promise<void> {
    for (const listed of this.#deps.tables().toReversed()) {
      const tables = this.#deps.tables()
      if (!this.#isUnverified(listed) || !tables.some(({ number }) => number === listed.number)) continue
      const damage = await this.#checkTable(listed, pause)
      await pause()
      if (damage !== undefined) this.#deps.damaged(damage)
    }
    this.#forgetAllBut(this.#deps.tables())
  }

  /** Returns the tables in the MANIFEST, or none if it is unreadable. Missing files are left for RocksDB to notice. */
  async live(): Promise<string[]> {
    try {
      const live = await this.#manifest.tables()
      // List the directory second, so that a table that has just become live is not missed.
      const names = await readdir(this.#directory)
      return names.filter((name) => name.endsWith('.sst') && live?.has(numberOf(name)))
    } catch (error) {
      throw fileError(error as NodeJS.ErrnoException)
    }
  }

  /** Describes the damage, if any. */
  #verify(name: string, depth: 'ends' | 'all', pause?: () => Promise<void>): Promise<string | undefined> {
    return verifyTable(join(this.#directory, name), depth, pause).catch(unlessMissing)
  }
}

/** A missing table has just been replaced by a compaction, or is left for RocksDB to notice. */
function unlessMissing(error: unknown): undefined {
  if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined
  throw error instanceof EngineError ? error : fileError(error as NodeJS.ErrnoException)
}

function isDamaged(name: string, damage: string): EngineError {
  return new EngineError('corrupt', `table ${name} is damaged: ${damage}`)
}

function nameOf({ number }: Table): string {
  return `${String(number).padStart(6, '0')}.sst`
}

function numberOf(name: string): number {
  return Number.parseInt(name, 10)
}
