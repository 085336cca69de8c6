/** The directory that holds a node's data: made for this user alone, and never reached through a link. */
import {
  accessSync,
  closeSync,
  constants,
  existsSync,
  fsyncSync,
  lstatSync,
  mkdtempSync,
  openSync,
  readFileSync,
  writeSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { makeDirectory, syncDirectoryNow, whyNotMade } from '../../io/files.js'
import type { EngineName } from '../../ports/engine.js'
import { Fault } from '../errors.js'

/** Makes the directory if it is not there, and gives sentences for the log about what is dangerous. Throws Fault. */
export function prepareDataDirectory(path: string): string[] {
  try {
    makeDirectory(path)
    const found = lstatSync(path)
    if (found.isSymbolicLink()) {
      throw new Fault(`the data directory ${path} is a symbolic link: name the directory itself`)
    }
    accessSync(path, constants.R_OK | constants.W_OK | constants.X_OK)
    const open = process.platform !== 'win32' && (found.mode & 0o077) !== 0
    return open ? [`other users may look into the data directory ${path}; run: chmod 700 ${path}`] : []
  } catch (error) {
    if (error instanceof Fault) throw error
    throw new Fault(
      `the data directory ${path} cannot be used: ${whyNotMade(error as NodeJS.ErrnoException)}`,
    )
  }
}

/** A new directory for data that nobody wants to keep. Throws Fault. */
export function temporaryDirectory(): string {
  try {
    return mkdtempSync(join(tmpdir(), 'rotunda-dev-'))
  } catch (error) {
    const why = whyNotMade(error as NodeJS.ErrnoException)
    throw new Fault(`data cannot be kept in ${tmpdir()} (${why}): name a directory with --data DIR`)
  }
}

/** A data directory belongs to one engine: another would find no rows there, and begin anew beside them. */

const RECORD = 'engine'

/** What there is once a node has stored anything. */
const DATA = ['rows', 'boots']

/** Records whose directory it is, where nothing is in it. Throws Fault where it is another's. */
export function claimDirectory(directory: string, engine: Exclude<EngineName, 'memory'>): void {
  const owner = ownerOf(directory)
  if (owner === engine) return
  if (owner !== undefined) {
    const found = `the data directory ${directory} belongs to the engine ${owner}`
    throw new Fault(`${found}: start it with --engine ${owner}, or give --engine ${engine} an empty one`)
  }
  record(directory, engine)
}

export function hasData(directory: string): boolean {
  return DATA.some((name) => existsSync(join(directory, name)))
}

/** Builds that had RocksDB alone recorded nothing. */
export function ownerOf(directory: string): string | undefined {
  if (!hasData(directory)) return undefined
  try {
    return readFileSync(join(directory, RECORD), 'utf8').trim()
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return 'rocksdb'
    throw error
  }
}

/** On the disk before the first row is. */
function record(directory: string, engine: EngineName): void {
  const file = openSync(join(directory, RECORD), 'w', 0o600)
  try {
    writeSync(file, `${engine}\n`)
    fsyncSync(file)
  } finally {
    closeSync(file)
  }
  syncDirectoryNow(directory)
}
