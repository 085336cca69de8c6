/**
 * Gives the space of deleted and replaced values back. RocksDB compacts only after enough new bytes, and a deletion
 * has few. So a database that shrinks, or that refuses rows because its disk is full, would keep its size.
 *
 * The bytes that writes replace are counted as *dead*. A run compacts the whole database, slice by slice. It also
 * flushes the memtables, which deletes the write-ahead log. The less room there is, the sooner a run is due:
 *
 *     room for rows               a run is due when
 *     plenty                      half is dead, unless new writes make RocksDB compact anyway
 *     less than twice the dead    a sixteenth is dead
 *     none                        a thirty-second is dead, or a quarter of the minimum; and once after a start
 *
 * The count is an upper bound: it ignores compression, and what RocksDB's own compactions have removed.
 */

import { clearTimeout, performance, setTimeout } from '../../../common/real-timers.js'
import { bytesForRows } from '../../../ports/disk.js'
import type { Room, Table } from './room.js'

export interface ReclaimDeps {
  readonly minFreeBytes: number
  room(): Promise<Room>
  tables(): readonly Table[]
  /** The uncompressed size of all live rows. It stops counting above `mostBytes`. */
  liveBytes(mostBytes: number): Promise<number>
  compact(from: Buffer, to: Buffer): Promise<void>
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

/** Space that a compaction leaves for the writes that go on meanwhile. */
const MARGIN_BYTES = 4 * MiB

const FIRST_KEY = Buffer.of(0)
const LAST_KEY = Buffer.of(255)

/** True if the disk can take any compaction. */
export function hasRoomToCompact({ freeBytes, compactionBytes }: Room): boolean {
  return freeBytes >= compactionBytes + MARGIN_BYTES
}

export class RocksdbReclaim {
  readonly #deps: ReclaimDeps
  readonly #bounds: ReclaimBounds
  #deadBytes = 0
  /** How far the live rows are below their peak since the last run. */
  #shrunkBytes = 0
  /** False until the first run: bytes that died before the open were not counted. */
  #isCounted = false
  /** Bytes written since `#busyMs`, when `leastBytes` were last reached. */
  #recentBytes = 0
  #busyMs = performance.now()
  /** The slices that the current run has yet to compact. */
  #slices: (readonly [Buffer, Buffer])[] = []
  #restUntilMs = 0
  /** The last attempt, if it failed. */
  #blocked: { readonly atMs: number; readonly deadBytes: number } | undefined
  #timer: NodeJS.Timeout | undefined
  #stopped = false

  constructor(deps: ReclaimDeps, bounds: Partial<ReclaimBounds> = {}) {
    this.#deps = deps
    this.#bounds = { ...BOUNDS, ...bounds }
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

  stop(): void {
    this.#stopped = true
    clearTimeout(this.#timer)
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
    const room = await this.#deps.room()
    if (this.#waitsToRetry(room)) return
    if (this.#slices.length === 0 && !this.#isDue(room)) return
    if (!this.#isTight(room) && performance.now() < this.#restUntilMs) return
    if (hasRoomToCompact(room)) {
      if (this.#slices.length === 0) this.#begin(slicesOf(this.#deps.tables(), this.#bounds.sliceBytes))
    } else if (await this.#liveRowsFit(room)) {
      // A slice would also copy dead rows of its neighbours.
      this.#begin([[FIRST_KEY, LAST_KEY]])
    } else return this.#block(lacksRoom(room))
    await this.#compactSlice()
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
    return (hasPaused ? deadBytes : this.#shrunkBytes) >= storedBytes / 2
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

  #begin(slices: (readonly [Buffer, Buffer])[]): void {
    this.#slices = slices
    this.#deadBytes = 0
    this.#shrunkBytes = 0
    this.#isCounted = true
  }

  async #compactSlice(): Promise<void> {
    const begunMs = performance.now()
    await this.#deps.compact(...this.#slices[0]!)
    this.#slices.shift()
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

function lacksRoom({ freeBytes, compactionBytes }: Room): string {
  const [free, needed] = [freeBytes, compactionBytes + MARGIN_BYTES].map((bytes) => Math.ceil(bytes / MiB))
  return `compaction needs up to ${needed} MiB of free space, and ${free} MiB are free: free some space, or delete more keys`
}

/** Cuts the key space where tables begin, into ranges of about `sliceBytes`. */
function slicesOf(tables: readonly Table[], sliceBytes: number): [Buffer, Buffer][] {
  const slices: [Buffer, Buffer][] = []
  let from: Buffer = FIRST_KEY
  let bytes = 0
  for (const table of [...tables].sort((one, other) => Buffer.compare(one.firstKey, other.firstKey))) {
    if (bytes >= sliceBytes && !table.firstKey.equals(from)) {
      slices.push([from, table.firstKey])
      from = table.firstKey
      bytes = 0
    }
    bytes += table.bytes
  }
  return [...slices, [from, LAST_KEY]]
}
