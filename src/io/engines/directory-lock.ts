import { closeSync, openSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import { lockFile, unlockFile } from '../../kernel/index.js'
import { EngineError } from '../../ports/engine.js'
import { fileError, makeDirectory } from '../files.js'

/** Whose files are in a directory. */
interface EngineFiles {
  readonly name: string
  /** Of the names of its files, beside `LOCK`. */
  readonly files: RegExp
}

/** What every file system and every held directory may have. */
const COMMON_FILES = /^(LOCK|lost\+found)$/

/**
 * Makes the directory where there is none, and holds it, for engines that let several processes write to one database. Gives what lets go of it. Throws EngineError.
 */
export function lockDirectory(directory: string, { name, files }: EngineFiles): () => void {
  const lock = join(directory, 'LOCK')
  try {
    makeDirectory(directory)
    const foreignFile = readdirSync(directory).find((each) => !COMMON_FILES.test(each) && !files.test(each))
    if (foreignFile !== undefined)
      throw new EngineError(
        'unavailable',
        `${directory} holds something other than ${name}'s files (${foreignFile})`,
      )
    closeSync(openSync(lock, 'a', 0o600))
  } catch (error) {
    throw error instanceof EngineError ? error : fileError(error as NodeJS.ErrnoException)
  }
  const held = lockFile(lock)
  if (held === 'taken') {
    const sentence = `${directory} is locked: stop that process, or name another directory with --data`
    throw new EngineError('locked', sentence)
  }
  if (held === 'impossible')
    throw new EngineError('unavailable', `${lock} cannot be locked on this file system: use a local disk`)
  return () => unlockFile(lock)
}
