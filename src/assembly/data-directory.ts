/**
 * A node's data directory. It is private to this user and never a symlink. It belongs to one engine, because another
 * would find no rows and start empty beside them.
 */
import {
  accessSync,
  constants,
  existsSync,
  lstatSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  type Stats,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Fault } from '../config/errors.js'
import { writeDurablyNow } from '../io/durable-file.js'
import { makeDirectory, whyNotMade } from '../io/files.js'
import type { EngineName } from '../ports/engine.js'

/** Creates the directory if needed, and returns warnings about its permissions. Throws Fault. */
export function prepareDataDirectory(path: string): string[] {
  try {
    makeDirectory(path)
    const found = lstatSync(path)
    if (found.isSymbolicLink()) {
      throw new Fault(`the data directory ${path} is a symbolic link: name the directory itself`)
    }
    accessSync(path, constants.R_OK | constants.W_OK | constants.X_OK)
    return process.platform === 'win32' ? [] : accessWarnings(path, found, process.geteuid!())
  } catch (error) {
    if (error instanceof Fault) throw error
    throw new Fault(
      `the data directory ${path} cannot be used: ${whyNotMade(error as NodeJS.ErrnoException)}`,
    )
  }
}

const SET_GROUP_ID = 0o2000

/** `user`: the id of the node's user. */
export function accessWarnings(
  path: string,
  { mode, uid }: Pick<Stats, 'mode' | 'uid'>,
  user: number,
): string[] {
  if ((mode & 0o077) === 0) return []
  const problem = `other users can read the data directory ${path}`
  if (uid === user || user === 0) return [`${problem}; run: chmod 700 ${path}`]
  // That is how Kubernetes hands a volume to a pod (`fsGroup`). It would undo any change at the next mount.
  if (uid === 0 && (mode & SET_GROUP_ID) !== 0) return []
  // The chmod alone would lock the node out.
  return [`${problem}; run as root: chown ${user} ${path} && chmod 700 ${path}`]
}

/** Throws Fault. */
export function temporaryDirectory(): string {
  try {
    return mkdtempSync(join(tmpdir(), 'rotunda-dev-'))
  } catch (error) {
    const why = whyNotMade(error as NodeJS.ErrnoException)
    throw new Fault(`data cannot be kept in ${tmpdir()} (${why}): name a directory with --data DIR`)
  }
}

const CLONE = 'clone'

/**
 * Marks the directory as a copy of a running member, and returns the message with its path. A supervisor would
 * otherwise restart the copy until the original is down for a moment, and the copy would take its place.
 */
export function markAsClone(directory: string, message: string): string {
  const text = namingDirectory(message, directory)
  try {
    writeDurablyNow(join(directory, CLONE), `${message}\n`)
    return text
  } catch (error) {
    return `${text} Do not start it again: it could not be marked (${(error as Error).message}).`
  }
}

/** Puts the path into the `--data DIR` of a node's message. */
export function namingDirectory(message: string, directory: string): string {
  return message.replace('--data DIR', () => `--data ${directory}`)
}

function refuseClone(directory: string): void {
  const mark = join(directory, CLONE)
  if (!existsSync(mark) || !hasData(directory)) return rmSync(mark, { force: true })
  const said = namingDirectory(readFileSync(mark, 'utf8').trim(), directory)
  throw new Fault(
    `An earlier start found: ${said} If this is the last directory of that member, delete ${mark}.`,
  )
}

const RECORD = 'engine'

/** These exist once a node has stored anything. */
const DATA = ['rows', 'boots']

/** Records the engine in an empty directory. Throws Fault if it belongs to another engine, or is a clone. */
export function claimDirectory(directory: string, engine: Exclude<EngineName, 'memory'>): void {
  refuseClone(directory)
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

/** The directory's engine. Builds that only had RocksDB recorded none. */
export function ownerOf(directory: string): string | undefined {
  if (!hasData(directory)) return undefined
  try {
    return readFileSync(join(directory, RECORD), 'utf8').trim()
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return 'rocksdb'
    throw error
  }
}

/** Must be durable before the first row. */
function record(directory: string, engine: EngineName): void {
  writeDurablyNow(join(directory, RECORD), `${engine}\n`)
}
