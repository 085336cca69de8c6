/** System calls that Node lacks: process exit, limits, closed pipes, disk space, paths, file locks and job objects (crates/kernel-napi). */
import { binding } from './binding.js'

/**
 * Exits at once, without flushing or calling handlers. `process.exit` waits for the thread pool, and hangs if a disk
 * or database is stuck.
 */
export function endProcess(code: number): never {
  binding.endProcess(code)
  throw new Error('the process goes on')
}

/** The limit of open files, sockets included; Infinity on Windows. Node has already raised it to the maximum. */
export function openFilesLimit(): number {
  return binding.openFilesLimit() || Number.POSITIVE_INFINITY
}

/** Returns freed memory from the C library to the system, in a background thread. Works only with glibc. */
export function releaseMemory(): void {
  binding.releaseMemory()
}

/** From now on, blocks of 128 KiB and more go back to the system when they are freed. Costs CPU time. Only with glibc. */
export function releaseLargeBlocks(): void {
  binding.releaseLargeBlocks()
}

/** Exits after `ms`, even if the main thread is blocked on a full pipe. */
export function endProcessWithin(code: number, ms: number): void {
  binding.endProcessWithin(code, ms)
}

/** True if `file` is a pipe or socket whose reader has closed it. Writes nothing. Always false on Windows. */
export function isReaderGone(file: number): boolean {
  return binding.isReaderGone(file)
}

/** The unit in which the file system under `path` counts blocks, in bytes; 0 if the platform or the path does not tell. */
export function fragmentBytes(path: string): number {
  return binding.fragmentBytes(Buffer.from(path))
}

/** Preallocates bytes `from` to `to` of an open file, extending it. False if that is unsupported or the disk is full. */
export function allocateBlocks(file: number, from: number, to: number): boolean {
  return binding.allocateBlocks(file, from, to)
}

/**
 * Locks an existing file until `unlockFile` or any exit of the process. `taken`: this or another process has the lock.
 * `impossible`: the file system has no locks, or this user may not open the file.
 */
export function lockFile(path: string): 'held' | 'taken' | 'impossible' {
  const code = binding.lockFile(path)
  if (code === 0) return 'held'
  return code > 0 ? 'taken' : 'impossible'
}

export function unlockFile(path: string): void {
  binding.unlockFile(path)
}

/** An existing path with the short (8.3) name of each part that has one. Undefined if Windows does not tell, and elsewhere. */
export function shortPath(path: string): string | undefined {
  return binding.shortPath(path) ?? undefined
}

/** True if the system's calls read the bytes of a path as UTF-8. Windows does only if that is its code page. */
export function pathsAreUtf8(): boolean {
  return binding.pathsAreUtf8()
}

/**
 * Puts this process and all that it starts from now on into a job object. Windows ends them all when this process
 * exits or is killed. Throws if that fails, as it does on other systems.
 */
export function enterJob(): void {
  binding.enterJob()
}

/** True if the job has a member other than this process. */
export function jobHasOthers(): boolean {
  return binding.jobHasOthers()
}

/** Ends all members of the job but this process, with this exit code. Does not wait for them. */
export function endOthersInJob(code: number): void {
  binding.endOthersInJob(code)
}
