import { closeSync, fdatasync, fsync, fsyncSync, openSync } from 'node:fs'
import { type FileHandle, open } from 'node:fs/promises'
import { promisify } from 'node:util'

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
 * Nothing is done where nothing can be: Windows opens no directories, some file systems sync none, and some directories may be used but not read.
 */
export async function syncDirectory(directory: string): Promise<void> {
  try {
    const file = await open(directory, 'r')
    try {
      await syncFile(file)
    } finally {
      await file.close()
    }
  } catch (error) {
    if (!isNotToBeHad(error)) throw error
  }
}

/** The same, at once. */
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
