/**
 * Gives the space of deleted and replaced values back. RocksDB compacts only after enough new bytes, and a deletion
 * has few. So a database that shrinks, or that refuses rows because its disk is full, would keep its size.
 *
 * The bytes that writes replace are counted as *dead*. A run compacts the whole database, slice by slice. It also
 * flushes the memtables, which deletes the write-ahead log. The less room there is, the sooner a run is due:
 *
 *     room for rows               a run is due when
 *     plenty                      a quarter is dead, unless new writes make RocksDB compact anyway
 *     less than twice the dead    a sixteenth is dead
 *     none                        a thirty-second is dead, or a quarter of the minimum; and once after a start
 *
 * The count is an upper bound: it ignores compression, and what RocksDB's own compactions have removed. It is saved,
 * and a run that a restart has cut short is due again.
 */

import { clearTimeout, performance, setTimeout } from '../../../common/real-timers.js'
import { bytesForRows } from '../../../ports/disk.js'
import { lacksRoom, type RewriteSteps } from '../rewrite.js'
import { MARGIN_BYTES, neededForSlice, type Room, type Table } from './room.js'
import { ALL_KEYS, nextSlice, type Span } from './slices.js'

export interface ReclaimDeps {
  readonly minFreeBytes: number
  room(): Promise<Room>
  tables(): readonly Table[]
  /** The uncompressed size of all live rows. It stops counting above `mostBytes`. */
  liveBytes(mostBytes: number): Promise<number>
  compact(from: Buffer, to: Buffer): Promise<void>
  /** The count of dead bytes from before the open. Neither call rejects. */
  loadDeadBytes(): Promise<number>
  saveDeadBytes(bytes: number): Promise<void>
  /** Called with the reason when a run is due and cannot start, and with null after the next run. */
  trouble(reason: string | null): void
}

export interface ReclaimBounds {
  /** The time between two checks whether a run is due. */
  readonly checkMs: number
  /** Fewer dead bytes are never worth a run. */
  readonly leastBytes: number
  /** Writes have paused if `leastBytes` took longer than this. */
  readonly pauseMs: number
  /** Table bytes per call, because a close has to wait for it. Much smaller slices would rewrite the same tables. */
  readonly sliceBytes: number
  /** While there is plenty of room: the pause after a call, as a multiple of its duration. */
  readonly rest: number
  /** The time until a run that could not start is tried again, unless much more has died. */
  readonly retryMs: number
}

const MiB = 1024 * 1024

const BOUNDS: ReclaimBounds = {
  checkMs: 1_000,
  leastBytes: MiB,
  pauseMs: 10_000,
  sliceBytes: 512 * MiB,
  rest: 4,
  retryMs: 30_000,
}

export class RocksdbReclaim {
  readonly #deps: ReclaimDeps
  readonly #bounds: ReclaimBounds
  #deadBytes = 0
  /** How far the live rows are below their peak since the last run. */
  #shrunkBytes = 0
  /** False until the first run: an earlier release has not saved its count. */
  #isCounted = false
  /** Bytes written since `#busyMs`, when `leastBytes` were last reached. */
  #recentBytes = 0
  #busyMs = performance.now()
  /** The run under way: the dead bytes at its beginning, and the last slice that it has compacted. */
  #run: { readonly deadBytes: number; last?: Span } | undefined
  #rewrites = 0
  #savedBytes = 0
  /** The load, and then the last save. */
  #file: Promise<void>
  #restUntilMs = 0
  /** The last attempt, if it failed. */
  #blocked: { readonly atMs: number; readonly deadBytes: number } | undefined
  #timer: NodeJS.Timeout | undefined
  #stopped = false

  constructor(deps: ReclaimDeps, bounds: Partial<ReclaimBounds> = {}) {
    this.#deps = deps
    this.#bounds = { ...BOUNDS, ...bounds }
    this.#file = deps.loadDeadBytes().then((bytes) => {
      this.#savedBytes = bytes
      this.#deadBytes += bytes
    })
    this.#schedule()
  }

  /** Counts a committed batch. */
  wrote(bytes: number, replacedBytes: number): void {
    this.#deadBytes += replacedBytes
    this.#shrunkBytes = Math.max(0, this.#shrunkBytes + replacedBytes - bytes)
    this.#recentBytes += bytes
    if (this.#recentBytes < this.#bounds.leastBytes) return
    this.#recentBytes = 0
    this.#busyMs = performance.now()
  }

  /** Resolves when the count is saved. */
  stop(): Promise<void> {
    this.#stopped = true
    clearTimeout(this.#timer)
    return this.#save(1)
  }

  /** Runs a rewrite of all tables, which does the work of a run. */
  async *during(rewrite: RewriteSteps): RewriteSteps {
    const deadBytes = this.#deadBytes
    this.#rewrites++
    try {
      yield* rewrite
      this.#run = undefined
      this.#deadBytes = Math.max(0, this.#deadBytes - deadBytes)
      this.#shrunkBytes = Math.min(this.#shrunkBytes, this.#deadBytes)
    } finally {
      this.#rewrites--
    }
  }

  /** Saves the count if it has changed by this much. */
  #save(leastBytes: number): Promise<void> {
    this.#file = this.#file.then(async () => {
      const bytes = this.#deadBytes + (this.#run?.deadBytes ?? 0)
      if (Math.abs(bytes - this.#savedBytes) < leastBytes) return
      this.#savedBytes = bytes
      await this.#deps.saveDeadBytes(bytes)
    })
    return this.#file
  }

  #schedule(): void {
    if (this.#stopped) return
    this.#timer = setTimeout(async () => {
      await this.#check().catch((error: Error) => this.#block(error.message))
      this.#schedule()
    }, this.#bounds.checkMs)
    this.#timer.unref()
  }

  async #check(): Promise<void> {
    await this.#save(this.#bounds.leastBytes)
    const room = await this.#deps.room()
    if (this.#rewrites > 0 || this.#waitsToRetry(room)) return
    if (this.#run === undefined && !this.#isDue(room)) return
    if (!this.#isTight(room) && performance.now() < this.#restUntilMs) return
    const tables = this.#deps.tables()
    const slice = nextSlice(tables, this.#run?.last, this.#bounds.sliceBytes)!
    const needed = neededForSlice(room, tables, slice)
    if (room.freeBytes >= needed) await this.#compact(slice)
    // A slice would also copy dead rows of its neighbours.
    else if (await this.#liveRowsFit(room)) await this.#compact(ALL_KEYS)
    else this.#block(lacksRoom(needed, room.freeBytes).message)
  }

  #isDue(room: Room): boolean {
    const { minFreeBytes } = this.#deps
    const { storedBytes } = room
    const { leastBytes, pauseMs } = this.#bounds
    const deadBytes = Math.min(this.#deadBytes, storedBytes)
    const isFull = this.#headroom(room) < minFreeBytes / 8
    if (isFull && !this.#isCounted) return storedBytes >= leastBytes
    if (deadBytes < leastBytes) return false
    if (isFull) return deadBytes >= Math.min(storedBytes / 32, minFreeBytes / 4)
    if (this.#isTight(room)) return deadBytes >= storedBytes / 16
    const hasPaused = performance.now() - this.#busyMs > pauseMs
    return (hasPaused ? deadBytes : this.#shrunkBytes) >= storedBytes / 4
  }

  /** A new row takes its size twice, because the room for compaction grows with it. */
  #isTight(room: Room): boolean {
    const deadBytes = Math.min(this.#deadBytes, room.storedBytes)
    return this.#headroom(room) < Math.max(2 * deadBytes, this.#deps.minFreeBytes / 8)
  }

  /** The free space above the point where rows are refused. */
  #headroom({ freeBytes, compactionBytes }: Room): number {
    const { minFreeBytes } = this.#deps
    return bytesForRows(freeBytes, compactionBytes, minFreeBytes) - minFreeBytes
  }

  /** Another program has taken the room for compaction. A compaction writes only live rows, and these may still fit. */
  async #liveRowsFit({ freeBytes }: Room): Promise<boolean> {
    const mostBytes = freeBytes - MARGIN_BYTES
    return mostBytes > 0 && (await this.#deps.liveBytes(mostBytes)) <= mostBytes
  }

  async #compact(slice: Span): Promise<void> {
    if (this.#run === undefined) {
      this.#run = { deadBytes: this.#deadBytes }
      this.#deadBytes = 0
      this.#shrunkBytes = 0
      this.#isCounted = true
    }
    const [run, begunMs] = [this.#run, performance.now()]
    await this.#deps.compact(slice.firstKey, slice.lastKey)
    run.last = slice
    if (slice.lastKey.equals(ALL_KEYS.lastKey)) this.#run = undefined
    const endedMs = performance.now()
    this.#restUntilMs = endedMs + (endedMs - begunMs) * this.#bounds.rest
    if (this.#blocked !== undefined) this.#deps.trouble(null)
    this.#blocked = undefined
  }

  #block(reason: string): void {
    if (this.#stopped) return
    if (this.#blocked === undefined) this.#deps.trouble(reason)
    this.#blocked = { atMs: performance.now(), deadBytes: this.#deadBytes }
  }

  #waitsToRetry({ storedBytes }: Room): boolean {
    if (this.#blocked === undefined) return false
    const { atMs, deadBytes } = this.#blocked
    return performance.now() - atMs < this.#bounds.retryMs && this.#deadBytes - deadBytes < storedBytes / 16
  }
}
