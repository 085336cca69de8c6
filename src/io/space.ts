import { randomFillSync } from 'node:crypto'
import { type FileHandle, open, readdir, rm, stat, statfs } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { nextTurn } from '../common/real-timers.js'
import { allocateBlocks, fragmentBytes } from '../kernel/index.js'
import type { Space } from '../ports/disk.js'
import type { Completion } from '../ports/engine.js'
import { syncData, toCompletion } from './files.js'

const CHUNK_BYTES = 1024 * 1024
/** Bytes preallocated in one call, which blocks the event loop. */
const ALLOCATED_BYTES = 8 * CHUNK_BYTES

export interface FileSystemCalls {
  /** The blocks available to this user, and the preferred block size, which may not be their unit. */
  statfs(path: string): Promise<{ readonly bavail: number; readonly bsize: number }>
  /** The unit of block counts; 0 means `bsize`. */
  fragmentBytes(path: string): number
  /** Preallocates blocks; false if it cannot. */
  allocateBlocks(file: number, from: number, to: number): boolean
}

/** Measures free space under a data directory, and keeps the reserve file. */
export class DiskSpace implements Space {
  readonly reserveBytes: number
  readonly #path: string
  readonly #calls: FileSystemCalls
  #unitBytes: number | undefined

  /** Free space is measured in the directory of `reservePath`, which must exist by then. */
  constructor(
    reservePath: string,
    reserveBytes: number,
    calls: FileSystemCalls = { statfs, fragmentBytes, allocateBlocks },
  ) {
    this.#path = reservePath
    this.reserveBytes = reserveBytes
    this.#calls = calls
  }

  measure(done: Completion<number>): void {
    toCompletion(this.#measure(), done)
  }

  /** `fragmentBytes` blocks, so it is called once, right after the file system has answered. */
  async #measure(): Promise<number> {
    const directory = dirname(this.#path)
    const { bavail, bsize } = await this.#calls.statfs(directory)
    this.#unitBytes ??= this.#calls.fragmentBytes(directory) || bsize
    return bavail * this.#unitBytes
  }

  holdReserve(done: Completion<void>): void {
    toCompletion(this.reserveBytes > 0 ? this.#fill() : Promise.resolve(), done)
  }

  releaseReserve(done: Completion<void>): void {
    toCompletion(rm(this.#path, { force: true }), done)
  }

  /** Resumes an interrupted fill. Deletes a reserve that does not fit. */
  async #fill(): Promise<void> {
    const file = await open(this.#path, 'a')
    try {
      const { size } = await file.stat()
      if (size < this.reserveBytes) await this.#lengthen(file, size)
    } catch (error) {
      await rm(this.#path, { force: true })
      throw error
    } finally {
      await file.close()
    }
  }

  async #lengthen(file: FileHandle, size: number): Promise<void> {
    let from = size
    while (from < this.reserveBytes) {
      const to = Math.min(from + ALLOCATED_BYTES, this.reserveBytes)
      if (!this.#calls.allocateBlocks(file.fd, from, to)) break
      await nextTurn()
      from = to
    }
    if (from < this.reserveBytes) await append(file, this.reserveBytes - from)
  }
}

/** Writes random bytes, since zeros would take no space in a compressed or sparse file. */
async function append(file: FileHandle, bytes: number): Promise<void> {
  const chunk = randomFillSync(Buffer.allocUnsafe(Math.min(CHUNK_BYTES, bytes)))
  for (let left = bytes; left > 0; left -= chunk.length) {
    await file.appendFile(left < chunk.length ? chunk.subarray(0, left) : chunk)
    // Piece by piece: a sync of the whole at once would hold up the database's own.
    await syncData(file)
  }
}

/** The size of the files in a directory. Files that are deleted meanwhile count nothing. */
export async function directoryBytes(directory: string): Promise<number> {
  let bytes = 0
  for (const name of await readdir(directory))
    bytes += (await stat(join(directory, name)).catch(() => undefined))?.size ?? 0
  return bytes
}
