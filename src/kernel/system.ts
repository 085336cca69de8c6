/** The process: its end, and what the system lets it have (crates/kernel-napi/src/process.rs). */
import { binding } from './binding.js'

/**
 * Ends the process with this exit code at once, whatever its threads do: nothing is flushed, and no handler is called. `process.exit` waits for calls of the thread pool that are
 * under way, for ever where a disk or a database has stopped.
 */
export function endProcess(code: number): never {
  binding.endProcess(code)
  throw new Error('the process goes on')
}

/** How many files the process may have open at a time, sockets included; Infinity where there is no such limit (Windows). Node has raised it as far as it may be. */
export function openFilesLimit(): number {
  return binding.openFilesLimit() || Number.POSITIVE_INFINITY
}

/** Gives the system back what this process has freed and the C library keeps for later. In a thread of its own; nothing where the library is not glibc. */
export function releaseMemory(): void {
  binding.releaseMemory()
}

/** Ends the process with this exit code after so long, also while its main thread is held by a write that nobody reads. */
export function endProcessWithin(code: number, ms: number): void {
  binding.endProcessWithin(code, ms)
}

/** What Node does not say of a disk (crates/kernel-napi/src/disk.rs). */

/** Bytes of the unit in which the file system under `path` counts its blocks; 0 where that is not known on this platform, or the path cannot be reached. */
export function fragmentBytes(path: string): number {
  return binding.fragmentBytes(Buffer.from(path))
}

/**
 * Sets blocks of the disk aside for bytes `from` to `to` of an open file, without writing them; the file is as long as that then. False where the file system cannot, or has
 * no room.
 */
export function allocateBlocks(file: number, from: number, to: number): boolean {
  return binding.allocateBlocks(file, from, to)
}

/** Files that one process at a time may hold (crates/kernel-napi/src/lock.rs). */

/**
 * Holds the file, which must exist, until `unlockFile` or the end of the process, however that comes. `taken`: someone else holds it, in this process or another.
 * `impossible`: the file system cannot say who holds what, or this user may not open it.
 */
export function lockFile(path: string): 'held' | 'taken' | 'impossible' {
  const code = binding.lockFile(path)
  if (code === 0) return 'held'
  return code > 0 ? 'taken' : 'impossible'
}

export function unlockFile(path: string): void {
  binding.unlockFile(path)
}
