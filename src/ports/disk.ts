/** The disk beside the engine: the side file and free space. */
import type { Completion } from './engine.js'

/**
 * A file of two fixed slots beside the database, each overwritten in place and synced: it outlives what the database may lose.
 * Content, versions and checksums are the guard's business; this port moves bytes.
 */
export interface SideFile {
  /** Set by `read`: true if the host has started since the last write, so its page cache was lost. */
  readonly predatesHostStart?: boolean
  /** Both slots, `undefined` where nothing was ever written or the slot cannot be read. */
  read(done: Completion<readonly [Uint8Array | undefined, Uint8Array | undefined]>): void
  /** Overwrites one slot (at most 512 bytes) and syncs it. */
  write(slot: 0 | 1, bytes: Uint8Array, done: Completion<void>): void
}

/**
 * Free space on the database's disk. The guard checks it before the engine runs out, and keeps a reserve that it
 * releases when the engine needs space to recover from a full disk.
 */
export interface Space {
  /** The part of the last measurement that the engine needs to compact. Absent if the minimum is enough. */
  readonly compactionBytes?: number
  /** What the rows took at the last measurement. Absent if the engine does not compress them. */
  readonly storedBytes?: number
  /** The size of the reserve. */
  readonly reserveBytes?: number
  /** Bytes that this process could still write there now; the reserve, while it is held, is not among them. */
  measure(done: Completion<number>): void
  /** Allocates the reserve unless it exists. Fails with `full` if it does not fit. */
  holdReserve(done: Completion<void>): void
  /** Frees the reserve. Also succeeds if there is none. */
  releaseReserve(done: Completion<void>): void
}

/** The free space that is compared with the minimum. Compaction may use half of the minimum, and the rest is set aside. */
export function bytesForRows(freeBytes: number, compactionBytes: number, minFreeBytes: number): number {
  return freeBytes - Math.max(0, compactionBytes - minFreeBytes / 2)
}
