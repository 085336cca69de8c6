/**
 * Finds a path under which RocksDB can open a directory on Windows.
 *
 * RocksDB passes UTF-8 to the ANSI calls of Windows. Those read it in the system's code page, so that `José` becomes
 * `JosÃ©`, and they take at most 259 characters. Node and the core use the wide calls, which have neither fault.
 */
import { win32 } from 'node:path'
import { pathsAreUtf8, shortPath } from '../../../kernel/index.js'
import { EngineError } from '../../../ports/engine.js'

/** Leaves room for RocksDB's longest file name. */
const LONGEST_DIRECTORY = 259 - '/OPTIONS-123456789.dbtmp'.length

export interface WindowsPaths {
  readonly isUtf8: boolean
  /** The path with 8.3 names. A drive may have them for some directories or for none. */
  readonly shortPath: (path: string) => string | undefined
  /** Undefined if it may change: RocksDB would look for its files in the new one. */
  readonly workingDirectory: string | undefined
}

export function windowsPaths(keepsWorkingDirectory: boolean): WindowsPaths {
  const workingDirectory = keepsWorkingDirectory ? process.cwd() : undefined
  return { isUtf8: pathsAreUtf8(), shortPath, workingDirectory }
}

/** Returns the whole, the short or the relative path of an existing directory. Throws EngineError if none will do. */
export function pathForRocksdb(directory: string, windows: WindowsPaths): string {
  const isReadable = (path: string) => windows.isUtf8 || /^\p{ASCII}*$/u.test(path)
  const fits = (path: string) => path.length <= LONGEST_DIRECTORY
  const whole = withoutNamespace(win32.resolve(directory))
  if (isReadable(whole) && fits(whole)) return whole
  const short = withoutNamespace(windows.shortPath(win32.toNamespacedPath(whole)) ?? whole)
  if (isReadable(short) && fits(short)) return short
  // Windows applies its limit to the whole path, even if it is given a relative one.
  if (windows.workingDirectory !== undefined && fits(whole)) {
    const relative = win32.relative(windows.workingDirectory, whole) || '.'
    if (isReadable(relative)) return relative
  }
  const cause = fits(whole)
    ? 'has letters outside ASCII, which RocksDB cannot open on Windows: choose a data directory without them'
    : `has ${whole.length} characters, and RocksDB opens at most ${LONGEST_DIRECTORY} on Windows: choose a shorter data directory`
  throw new EngineError('unavailable', `the path ${whole} ${cause}`)
}

/** RocksDB appends file names with `/`, which is no separator in a path that begins with `\\?\`. */
function withoutNamespace(path: string): string {
  return path.replace(/^\\\\\?\\UNC\\/i, '\\\\').replace(/^\\\\\?\\(?=[a-z]:)/i, '')
}
