import { closeSync, constants, openSync, writeSync } from 'node:fs'
import { join } from 'node:path'
import { fileError } from '../files.js'
import { holdDirectory } from './held-directory.js'

/** The rows, and the file by which LMDB's readers and writers know of each other. */
export const DATA_FILE = 'data.mdb'
const READERS_FILE = 'lock.mdb'
/** More than LMDB wants for its 126 readers. */
const READERS_BYTES = 16 * 1024
const LMDB = { name: 'LMDB', files: /^(data|lock)\.mdb$/ }

/** Holds the directory: LMDB itself lets several processes write to one database. Gives what lets go of it. Throws EngineError. */
export function holdLmdbDirectory(directory: string): () => void {
  const release = holdDirectory(directory, LMDB)
  try {
    fillReaders(join(directory, READERS_FILE))
  } catch (error) {
    release()
    throw fileError(error as NodeJS.ErrnoException)
  }
  return release
}

/** LMDB makes this file as a hole and writes to it through memory, which ends the process where the disk is full. Who holds the directory may begin it anew: no reader is left. */
function fillReaders(path: string): void {
  const file = openSync(path, constants.O_CREAT | constants.O_RDWR, 0o600)
  try {
    writeSync(file, Buffer.alloc(READERS_BYTES), 0, READERS_BYTES, 0)
  } finally {
    closeSync(file)
  }
}
