import { open } from 'node:fs/promises'
import { syncFile } from './sync-directory.js'

/**
 * Has the drive write out what it holds in its own memory. On macOS that is more than an `fsync`, which only hands the drive what the system held: Node's sync asks for it
 * (F_FULLFSYNC) where the file system can, RocksDB's does not. It is asked by way of any file, for all that the drive was given before.
 */
export async function flushDrive(path: string): Promise<void> {
  const file = await open(path, 'r')
  try {
    await syncFile(file)
  } finally {
    await file.close()
  }
}

/** Where a sync by anybody but Node needs it. */
export const NEEDS_FLUSH = process.platform === 'darwin'
