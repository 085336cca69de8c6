/** File system helpers: syncing, creating directories and mapping errors. */
import { closeSync, fdatasync, fsync, fsyncSync, mkdirSync, openSync, statSync } from 'node:fs'
import { type FileHandle, open } from 'node:fs/promises'
import { dirname, resolve } from 'node:path'
import { promisify } from 'node:util'
import { setImmediate } from '../common/real-timers.js'
import { type Completion, EngineError, type EngineErrorKind } from '../ports/engine.js'

/** Runs `work` on the file, and closes the file whatever happens. */
export async function withFile<T>(
  opening: Promise<FileHandle>,
  work: (file: FileHandle) => Promise<T>,
): Promise<T> {
  const file = await opening
  try {
    return await work(file)
  } finally {
    await file.close()
  }
}

/** Syncs a file by its descriptor. Yarn's Plug'n'Play replaces FileHandle by a class whose own `sync` and `datasync` throw. */
export function syncFile({ fd }: FileHandle): Promise<void> {
  return promisify(fsync)(fd)
}

/** The same, without the file's times. */
export function syncData({ fd }: FileHandle): Promise<void> {
  return promisify(fdatasync)(fd)
}

/**
 * Makes new names in a directory durable: a file that was synced is gone after a power cut if its name was not.
 *
 * Does nothing if that is unsupported: Windows cannot open directories, some file systems cannot sync them, and some
 * directories are not readable.
 */
export async function syncDirectory(directory: string): Promise<void> {
  try {
    await withFile(open(directory, 'r'), syncFile)
  } catch (error) {
    if (!isNotToBeHad(error)) throw error
  }
}

/** The synchronous variant. */
export function syncDirectoryNow(directory: string): void {
  try {
    const file = openSync(directory, 'r')
    try {
      fsyncSync(file)
    } finally {
      closeSync(file)
    }
  } catch (error) {
    if (!isNotToBeHad(error)) throw error
  }
}

const NOT_TO_BE_HAD = new Set([
  'EACCES',
  'EPERM',
  'EISDIR',
  'EINVAL',
  'EBADF',
  'ENOSYS',
  'ENOTSUP',
  'EOPNOTSUPP',
])

function isNotToBeHad(error: unknown): boolean {
  return NOT_TO_BE_HAD.has((error as NodeJS.ErrnoException).code ?? '')
}

/**
 * Flushes the drive's write cache. On macOS `fsync` does not; F_FULLFSYNC does, which Node uses where supported and
 * RocksDB does not. Syncing any one file flushes all earlier writes to the drive.
 */
export async function flushDrive(path: string): Promise<void> {
  await withFile(open(path, 'r'), syncFile)
}

/** True if syncs made outside Node need `flushDrive`. */
export const NEEDS_FLUSH = process.platform === 'darwin'

/**
 * Creates a directory, private by default, and its missing parents, and syncs each parent to make them durable. Throws mkdir's
 * errors; EEXIST if something else has the name.
 *
 * `mkdirSync` with `recursive` would loop for ever where mkdir always says ENOENT, as in /proc.
 */
export function makeDirectory(path: string, mode = 0o700): void {
  const missing: string[] = []
  let at = resolve(path)
  while (!isThere(at)) {
    missing.push(at)
    if (at === dirname(at)) break
    at = dirname(at)
  }
  if (missing.length > 0 && isFile(at))
    throw Object.assign(new Error(`ENOTDIR: not a directory, mkdir '${path}'`), { code: 'ENOTDIR' })
  for (const directory of missing.reverse()) make(directory, mode)
  if (missing.length === 0 && !statSync(path).isDirectory()) mkdirSync(path)
}

function make(directory: string, mode: number): void {
  try {
    mkdirSync(directory, { mode })
    syncDirectoryNow(dirname(directory))
  } catch (error) {
    // Another process was faster.
    if ((error as NodeJS.ErrnoException).code !== 'EEXIST' || !statSync(directory).isDirectory()) throw error
  }
}

export function isThere(path: string): boolean {
  return statSync(path, { throwIfNoEntry: false }) !== undefined
}

/** For a path below a file, Windows says ENOENT and not ENOTDIR. This tells it from a missing directory. */
export function isFile(path: string): boolean {
  return statSync(path, { throwIfNoEntry: false })?.isFile() === true
}

/** Why a file or directory cannot be made there, in words. */
export function whyNotMade({ code, message }: NodeJS.ErrnoException): string {
  switch (code) {
    case 'EEXIST':
    case 'ENOTDIR':
      return 'a file is in its place'
    case 'EACCES':
    case 'EPERM':
      return 'this user may not read and write there'
    case 'ENOENT':
      return 'no directory can be made there'
    case 'EROFS':
      return 'the file system is read-only'
    case 'ENOSPC':
      return 'the disk is full'
    default:
      return code ?? message
  }
}

const CODES: Readonly<Record<string, EngineErrorKind>> = {
  ENOSPC: 'full',
  EDQUOT: 'full',
  EIO: 'io',
  EACCES: 'unavailable',
  EPERM: 'unavailable',
  EROFS: 'unavailable',
  ENOTDIR: 'unavailable',
}

/** A Node.js file error as an engine error. */
export function fileError(cause: NodeJS.ErrnoException): EngineError {
  return new EngineError(CODES[cause.code ?? ''] ?? 'unknown', cause.message, { cause })
}

/** Passes a promise's result to a completion, in a turn of its own and outside the promise chain. */
export function toCompletion<T>(work: Promise<T>, done: Completion<T>): void {
  work.then(
    (result) => setImmediate(done, undefined, result),
    (error) => setImmediate(done, error instanceof EngineError ? error : fileError(error), undefined as T),
  )
}
