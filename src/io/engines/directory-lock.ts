import { closeSync, openSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import { lockFile, unlockFile } from '../../kernel/index.js'
import { EngineError } from '../../ports/engine.js'
import { fileError, makeDirectory } from '../files.js'

interface EngineFiles {
  readonly name: string
  /** Matches the names of the engine's files, other than `LOCK`. */
  readonly files: RegExp
}

/** Files that any engine's directory may contain. */
const COMMON_FILES = /^(LOCK|lost\+found)$/

/**
 * Creates the directory if needed and locks it, for engines that would let several processes write. Returns the unlock
 * function. Throws EngineError.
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
