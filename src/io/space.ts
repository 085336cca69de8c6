import { randomFillSync } from 'node:crypto'
import { type FileHandle, open, rm, statfs } from 'node:fs/promises'
import { dirname } from 'node:path'
import { allocateBlocks, fragmentBytes } from '../kernel/index.js'
import type { Space } from '../ports/disk.js'
import type { Completion } from '../ports/engine.js'
import { nextTurn } from '../real-timers.js'
import { syncData, toCompletion } from './files.js'

const CHUNK_BYTES = 1024 * 1024
/** Blocks that are set aside in one call, which holds up everything. */
const ALLOCATED_BYTES = 8 * CHUNK_BYTES

/** How a file system says what is free. */
export interface FileSystemCalls {
  /** Blocks that this user may still write; and the size of one that it likes best, which need not be what it counts in. */
  statfs(path: string): Promise<{ readonly bavail: number; readonly bsize: number }>
  /** What it counts in; 0 = in those that it likes best. */
  fragmentBytes(path: string): number
  /** Sets blocks aside without writing them; false where it cannot. */
  allocateBlocks(file: number, from: number, to: number): boolean
}

/** The room on the disk under a data directory, and the reserve: a file of blocks that hold nothing. */
export class DiskSpace implements Space {
  readonly #path: string
  readonly #reserveBytes: number
  readonly #calls: FileSystemCalls
  #unitBytes: number | undefined

  /** `reservePath` names the reserve file; the room is measured in its directory, which must exist by then. */
  constructor(
    reservePath: string,
    reserveBytes: number,
    calls: FileSystemCalls = { statfs, fragmentBytes, allocateBlocks },
  ) {
    this.#path = reservePath
    this.#reserveBytes = reserveBytes
    this.#calls = calls
  }

  measure(done: Completion<number>): void {
    toCompletion(this.#measure(), done)
  }

  /** The unit is asked for once, when the file system has just answered: that call holds up everything. */
  async #measure(): Promise<number> {
    const directory = dirname(this.#path)
    const { bavail, bsize } = await this.#calls.statfs(directory)
    this.#unitBytes ??= this.#calls.fragmentBytes(directory) || bsize
    return bavail * this.#unitBytes
  }

  holdReserve(done: Completion<void>): void {
    toCompletion(this.#reserveBytes > 0 ? this.#fill() : Promise.resolve(), done)
  }

  releaseReserve(done: Completion<void>): void {
    toCompletion(rm(this.#path, { force: true }), done)
  }

  /** Goes on where an earlier filling was cut off; a reserve that does not fit is taken away again. */
  async #fill(): Promise<void> {
    const file = await open(this.#path, 'a')
    try {
      const { size } = await file.stat()
      if (size < this.#reserveBytes) await this.#lengthen(file, size)
    } catch (error) {
      await rm(this.#path, { force: true })
      throw error
    } finally {
      await file.close()
    }
  }

  async #lengthen(file: FileHandle, size: number): Promise<void> {
    let from = size
    while (from < this.#reserveBytes) {
      const to = Math.min(from + ALLOCATED_BYTES, this.#reserveBytes)
      if (!this.#calls.allocateBlocks(file.fd, from, to)) break
      await nextTurn()
      from = to
    }
    if (from < this.#reserveBytes) await append(file, this.#reserveBytes - from)
  }
}

/** Random bytes: a file system that compresses or leaves holes would set nothing aside for zeros. */
async function append(file: FileHandle, bytes: number): Promise<void> {
  const chunk = randomFillSync(Buffer.allocUnsafe(Math.min(CHUNK_BYTES, bytes)))
  for (let left = bytes; left > 0; left -= chunk.length) {
    await file.appendFile(left < chunk.length ? chunk.subarray(0, left) : chunk)
    // Piece by piece: a sync of the whole at once would hold up the database's own.
    await syncData(file)
  }
}
