import { readdir } from 'node:fs/promises'
import { join } from 'node:path'
import { performance } from '../../../../common/real-timers.js'
import { EngineError, type ScrubStep, type ScrubTarget, TAIL_KEY } from '../../../../ports/engine.js'
import { fileError } from '../../../files.js'
import type { Table } from '../room.js'
import { fileNumber } from './log.js'
import { RocksdbManifest } from './manifest.js'
import { TableBlocks, verifyInSteps, verifyTable } from './table.js'
import { Damage } from './table-file.js'

export interface VerificationBounds {
  /** If no more than this is unverified, a scan verifies it all. That is cheaper than finding out what it needs. */
  readonly atOnceBytes: number
  /**
   * Memory for the indexes of tables that are verified in part. One takes about half a megabyte. Those of the tail are
   * kept beside it, as RocksDB keeps all, because any listing may need them.
   */
  readonly indexBytes: number
  /** A scan relies on a check of a block for this long, because its pages overlap. */
  readonly freshMs: number
  /** The pause between two searches of all tables. A full disk fails compactions again and again. */
  readonly searchPauseMs: number
}

const MiB = 1024 * 1024
const BOUNDS: VerificationBounds = {
  atOnceBytes: 4 * MiB,
  indexBytes: 16 * MiB,
  freshMs: 1_000,
  searchPauseMs: 60_000,
}

/** Tables whose ends are read at the same time. */
const ENDS_AT_ONCE = 16

type ScrubKind = 'tails' | 'suspects' | 'round'

interface TablesDeps {
  readonly directory: string
  /** The tables of the open database. */
  tables(): readonly Table[]
  /** Called once for each table that is found damaged. */
  damaged(error: EngineError): void
}

/**
 * Tracks which tables of a database are intact. RocksDB verifies blocks for point reads, but not for iterators. On a
 * damaged block an iterator returns wrong bytes, silently skips rows, or crashes on an assertion. Damage at the end of
 * a table can crash the open.
 *
 * So the ends of all tables are verified before an open, and scans verify blocks before they read them (../scan.ts).
 * That is simpler in *trusted* tables: those that RocksDB has written since the open, and those that have been verified
 * whole since then. The scrub reads all tables again and again, because disks age.
 *
 * *Suspects* are scrubbed first: the tables found at the open, and all tables after a sign of damage. After an open
 * their tails (`TAIL_KEY`) go before all else, because listings read nothing but those.
 *
 * Only tables in the MANIFEST count. Others are still being written, or were left by a killed process.
 */
export class RocksdbTables {
  /** A key of the tail that was live when a scan last looked. */
  floor: Buffer | undefined
  readonly #deps: TablesDeps
  readonly #bounds: VerificationBounds
  readonly #directory: string
  readonly #manifest: RocksdbManifest
  /** Both hold table numbers. Each untrusted table is a suspect. */
  #untrusted = new Set<number>()
  #suspects = new Set<number>()
  /** The untrusted tables whose part of the tail is not verified yet. */
  #untrustedTails = new Set<number>()
  /** When `suspectAll` may begin another search. Infinity during one. */
  #searchMs = 0
  /** Maps table names to a description of the damage. */
  #damaged = new Map<string, string>()
  /** By table number, the least recently used first. */
  #blocks = new Map<number, TableBlocks>()
  readonly #loads = new Map<number, Promise<TableBlocks>>()
  /** The table that the scrub is reading, for each kind of target. */
  #scrubbed: Partial<Record<ScrubKind, { number: number; steps: AsyncGenerator<number, undefined> }>> = {}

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
    this.#damaged = new Map()
    const names = await this.live()
    for (let at = 0; at < names.length; at += ENDS_AT_ONCE) {
      const some = names.slice(at, at + ENDS_AT_ONCE)
      const damages = await Promise.all(some.map((name) => this.#verify(name, 'ends')))
      const first = damages.findIndex((damage) => damage !== undefined)
      if (first >= 0) throw isDamaged(some[first]!, damages[first]!)
    }
  }

  /** Call after an open. */
  opened(): void {
    this.#untrusted = new Set(this.#deps.tables().map(({ number }) => number))
    this.#suspects = new Set(this.#untrusted)
    this.#untrustedTails = new Set(
      this.#deps.tables().flatMap((table) => (hasTail(table) ? table.number : [])),
    )
    this.#searchMs = 0
    this.#blocks = new Map()
    this.#scrubbed = {}
  }

  /** Call when no scan runs any more. Windows cannot move a directory with an open file. */
  async close(): Promise<void> {
    await Promise.all([...this.#blocks.values()].map(({ file }) => file.close()))
  }

  get hasSuspects(): boolean {
    return this.#suspects.size > 0
  }

  get isTailTrusted(): boolean {
    return this.#untrustedTails.size === 0
  }

  /** Describes a live table that is known to be damaged. */
  get damage(): EngineError | undefined {
    return this.#damageIn(this.#deps.tables())
  }

  /** Something has failed that damage in any table would explain. */
  suspectAll(): void {
    if (performance.now() < this.#searchMs) return
    this.#suspects = new Set(this.#deps.tables().map(({ number }) => number))
    if (this.hasSuspects) this.#searchMs = Number.POSITIVE_INFINITY
    delete this.#scrubbed.suspects
  }

  /**
   * Looks for damage in the blocks of keys whose read has failed. If RocksDB's `message` names a table, only that one
   * counts. True if there is damage. Never rejects.
   */
  async doubt(keys: readonly Uint8Array[], message = ''): Promise<boolean> {
    const name = /\d+\.sst/.exec(message)?.[0]
    const tables = this.#deps.tables().filter((table) => name === undefined || nameOf(table) === name)
    try {
      this.#refuseDamaged(tables)
      for (const table of tables)
        for (const key of keys)
          if (table.firstKey.compare(key) <= 0 && table.lastKey.compare(key) >= 0)
            await this.withBlocks(table, (blocks) => blocks.verify(key, key, 0))
    } catch (error) {
      if ((error as EngineError).kind === 'corrupt') return true
    }
    this.suspectAll()
    return false
  }

  /** Call before a scan. True if all these tables are trusted. Rejects with `corrupt` while one is known to be damaged. */
  async areTrusted(tables: readonly Table[]): Promise<boolean> {
    this.#refuseDamaged(tables)
    if (this.#untrusted.size === 0) return true
    const untrusted = tables.filter(({ number }) => this.#untrusted.has(number))
    if (untrusted.reduce((sum, { bytes }) => sum + bytes, 0) > this.#bounds.atOnceBytes) return false
    await this.checkWhole(untrusted)
    return true
  }

  /** Verifies the suspects among these tables at full speed. Rejects with `corrupt` if any of the tables is damaged. */
  async checkWhole(tables: readonly Table[]): Promise<void> {
    for (const table of tables) {
      if (!this.#suspects.has(table.number) || this.#damaged.has(nameOf(table))) continue
      const damage = await this.#verify(nameOf(table), 'all')
      if (damage === undefined) this.#settle(table.number)
      else this.#found(table, damage)
    }
    this.#refuseDamaged(tables)
  }

  /** Verifies the blocks that an iterator reads between two keys (`TableBlocks.verify`). */
  async checkBlocks(table: Table, low: Uint8Array, high: Uint8Array | undefined): Promise<void> {
    await this.withBlocks(table, (blocks) => blocks.verify(low, high, this.#bounds.freshMs))
  }

  /** Rejects with `corrupt` if `use` meets damage. Undefined if the file is gone: a compaction has just replaced it. */
  async withBlocks<T>(table: Table, use: (blocks: TableBlocks) => T | Promise<T>): Promise<T | undefined> {
    try {
      const blocks = this.#blocks.get(table.number) ?? (await this.#loadOnce(table))
      this.#blocks.delete(table.number)
      this.#blocks.set(table.number, blocks)
      return await use(blocks)
    } catch (error) {
      if (!(error instanceof Damage)) return unlessMissing(error)
      throw this.#found(table, error.message)
    }
  }

  /** Scans run side by side, and an index takes milliseconds to unpack. */
  #loadOnce(table: Table): Promise<TableBlocks> {
    const { number } = table
    if (!this.#loads.has(number))
      this.#loads.set(
        number,
        this.#load(table).finally(() => this.#loads.delete(number)),
      )
    return this.#loads.get(number)!
  }

  async #load(table: Table): Promise<TableBlocks> {
    const blocks = await TableBlocks.load(join(this.#directory, nameOf(table)))
    const live = new Map(this.#deps.tables().map((one) => [one.number, one]))
    let bytes = blocks.memoryBytes
    for (const [number, { memoryBytes }] of [...this.#blocks].reverse()) {
      const kept = live.get(number)
      if (kept !== undefined && hasTail(kept)) continue
      if (kept !== undefined) bytes += memoryBytes
      if (kept === undefined || bytes > this.#bounds.indexBytes) this.#blocks.delete(number)
    }
    return blocks
  }

  /** One step of `Engine.scrub`. It goes on after damage, so that one repair removes all. */
  async scrub(target: ScrubTarget): Promise<ScrubStep> {
    const tables = this.#deps.tables()
    if (target !== 'suspects') {
      let next: Table | undefined
      for (const table of tables)
        if (table.number > target.after && table.number <= (next?.number ?? target.last)) next = table
      return next === undefined ? { bytes: 0, finished: target.last } : this.#step(next.number, 'round')
    }
    const [tail] = this.#untrustedTails
    if (tail !== undefined) return { ...(await this.#step(tail, 'tails')), isUrgent: true }
    // The upper levels come first: damage there stops all compaction.
    const suspects = tables.filter(({ number }) => this.#suspects.has(number))
    const next = suspects.find(({ number }) => number === this.#scrubbed.suspects?.number) ?? suspects[0]
    if (next !== undefined) return this.#step(next.number, 'suspects')
    for (const number of [...this.#suspects, ...this.#untrusted]) this.#settle(number)
    return { bytes: 0 }
  }

  /** Suspects are read as RocksDB reads them, through the operating system's cache. A round tests the disk. */
  async #step(number: number, kind: ScrubKind): Promise<ScrubStep> {
    const name = nameOf({ number })
    if (this.#scrubbed[kind]?.number !== number) {
      const from = kind === 'tails' ? TAIL_KEY : undefined
      this.#scrubbed[kind] = {
        number,
        steps: verifyInSteps(join(this.#directory, name), kind === 'round', from),
      }
    }
    try {
      const bytes = this.#damaged.has(name) ? undefined : (await this.#scrubbed[kind].steps.next()).value
      if (bytes !== undefined) return { bytes }
    } catch (error) {
      delete this.#scrubbed[kind]
      if (error instanceof Damage) this.#found({ number }, error.message)
      else unlessMissing(error)
    }
    delete this.#scrubbed[kind]
    if (kind === 'suspects') this.#settle(number)
    if (kind === 'tails') this.#untrustedTails.delete(number)
    return { bytes: 0, finished: number }
  }

  /** Returns the damaged tables that still let the database open, so that their intact blocks can be read. */
  async repairable(): Promise<string[]> {
    const names = new Set(await this.live())
    const repairable: string[] = []
    for (const name of this.#damaged.keys())
      if (names.has(name) && (await this.#verify(name, 'ends')) === undefined) repairable.push(name)
    return repairable
  }

  /** The sequence number of the last write that is in a table, as of the last call of `live`. */
  get lastSequence(): number | undefined {
    return this.#manifest.lastSequence
  }

  /** Removes tables from the MANIFEST. The database must be closed. */
  async remove(names: readonly string[]): Promise<void> {
    await this.#manifest.remove(names.map(fileNumber))
  }

  /** The table is intact, known to be damaged, or gone. */
  #settle(number: number): void {
    this.#untrusted.delete(number)
    this.#untrustedTails.delete(number)
    this.#suspects.delete(number)
    if (!this.hasSuspects && this.#searchMs === Number.POSITIVE_INFINITY)
      this.#searchMs = performance.now() + this.#bounds.searchPauseMs
  }

  /** A disk with one bad sector often has more. */
  #found(table: Pick<Table, 'number'>, damage: string): EngineError {
    const name = nameOf(table)
    const error = isDamaged(name, damage)
    if (this.#damaged.has(name)) return error
    this.#damaged.set(name, damage)
    this.suspectAll()
    this.#deps.damaged(error)
    return error
  }

  #damageIn(tables: readonly Table[]): EngineError | undefined {
    const name = this.#damaged.size > 0 && tables.map(nameOf).find((one) => this.#damaged.has(one))
    return name ? isDamaged(name, this.#damaged.get(name)!) : undefined
  }

  #refuseDamaged(tables: readonly Table[]): void {
    const damage = this.#damageIn(tables)
    if (damage !== undefined) throw damage
  }

  /** Returns the tables in the MANIFEST, or none if it is unreadable. Missing files are left for RocksDB to notice. */
  async live(): Promise<string[]> {
    try {
      const live = await this.#manifest.tables()
      // List the directory second, so that a table that has just become live is not missed.
      const names = await readdir(this.#directory)
      return names.filter((name) => name.endsWith('.sst') && live?.has(fileNumber(name)))
    } catch (error) {
      throw fileError(error as NodeJS.ErrnoException)
    }
  }

  /** Describes the damage, if any. */
  #verify(name: string, depth: 'ends' | 'all'): Promise<string | undefined> {
    return verifyTable(join(this.#directory, name), depth).catch(unlessMissing)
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

function hasTail({ lastKey }: Table): boolean {
  return lastKey.compare(TAIL_KEY) >= 0
}

function nameOf({ number }: Pick<Table, 'number'>): string {
  return `${String(number).padStart(6, '0')}.sst`
}
