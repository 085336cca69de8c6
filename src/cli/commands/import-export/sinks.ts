import { isUtf8 } from 'node:buffer'
import { existsSync } from 'node:fs'
import { lstat, mkdir, open, readdir, realpath, rm, stat, writeFile } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import { PassThrough, Writable } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import { createGzip } from 'node:zlib'
import { Fault, withPath } from '../../../config/errors.js'
import { Draft } from '../../../io/durable-file.js'
import { makeDirectory, syncDirectory } from '../../../io/files.js'
import { printOrExit } from '../../terminal.js'
import {
  type Entry,
  hasMoreThan,
  hasOwnExpiry,
  InvalidEntry,
  lineOf,
  USUAL_TYPE,
  type Version,
} from './entry.js'
import { typeOf } from './file-types.js'

/** Where the entries of an export go. */
export interface Sink {
  /** Runs concurrently; the results go to `take` in key order. Throws InvalidEntry if the sink cannot hold the entry. */
  readonly make: (entry: Entry) => Promise<string>
  /** True if the output lacks the version's metadata or content type. */
  readonly drops?: (key: Uint8Array, version: Version) => boolean
  readonly take: (made: string) => Promise<void>
  readonly end: () => Promise<void>
  /** Removes partial output. */
  readonly abandon: () => void
}

/** JSON lines go to standard output, or to a file that gets its final name once complete. */

const BATCH_LENGTH = 64 * 1024

export async function toLines(to: string): Promise<Sink> {
  const write = to === '-' ? { write: printOrExit, end: async () => {}, abandon: () => {} } : await file(to)
  let batch = ''
  const flush = async () => {
    const full = batch
    batch = ''
    if (full !== '') await write.write(full)
  }
  return {
    make: async (entry) => `${lineOf(entry)}\n`,
    async take(line) {
      batch += line
      if (batch.length >= BATCH_LENGTH) await flush()
    },
    async end() {
      await flush()
      await write.end()
    },
    abandon: write.abandon,
  }
}

/** Other programs read an export, so the user's umask decides who may. */
const FILE_MODE = 0o666
const DIRECTORY_MODE = 0o777

async function draftOf(to: string): Promise<Pick<Draft, 'write' | 'commit' | 'abandon'>> {
  const there = await stat(to).catch(() => undefined)
  if (there === undefined) return Draft.restart(to, FILE_MODE)
  if (there.isFile()) return Draft.restart(await realpath(to), FILE_MODE)
  // A pipe or a device is written to as it is.
  const handle = await open(to, 'w')
  return {
    write: (content) => handle.writeFile(content),
    commit: () => handle.close(),
    abandon: async () => {},
  }
}

async function file(to: string) {
  const draft = await draftOf(to).catch((error: NodeJS.ErrnoException) => {
    throw error.code === 'ENOENT' ? new Fault(`the directory of ${to} does not exist`) : error
  })
  const stream = new Writable({
    write: (chunk, _, written) => void draft.write(chunk).then(() => written(), written),
    final: (ended) => void draft.commit().then(() => ended(), ended),
  })
  const input = /\.gz$/i.test(to) ? createGzip() : new PassThrough()
  const done = pipeline(input, stream).catch((error) => {
    throw withPath(error, to)
  })
  // A write blocked by backpressure is never called back once the pipeline has failed.
  let failWrite: ((error: unknown) => void) | undefined
  done.catch((error) => failWrite?.(error))
  return {
    write: (text: string) =>
      new Promise<void>((resolve, reject) => {
        failWrite = reject
        input.write(text, (error) => resolve(error ? done : undefined))
      }),
    async end() {
      input.end()
      await done
    },
    abandon: () => void draft.abandon(),
  }
}

/**
 * A directory gets one file per key. Keys are untrusted: no write leaves the directory or replaces another key's file.
 * Keys that are not valid file names are skipped and reported.
 */

/** True for an existing directory, or a name that ends with a slash. */
export async function isDirectoryMeant(to: string): Promise<boolean> {
  if (to === '-') return false
  return /[/\\]$/.test(to) || (await stat(to).catch(() => undefined))?.isDirectory() === true
}

const LONGEST_NAME_BYTES = 255
/** Characters and device names that Windows reserves, and endings that it strips. */
// biome-ignore lint/suspicious/noControlCharactersInRegex: they are what is refused
const NOT_ON_WINDOWS = /[\x00-\x1f<>:"|?*\\]|[. ]$|^(con|prn|aux|nul|com\d|lpt\d)(\.|$)/i

/** Splits a key into path segments. Throws InvalidEntry unless it is a safe relative path. */
export function partsOf(key: Uint8Array, platform: NodeJS.Platform = process.platform): string[] {
  const parts = isUtf8(key) ? Buffer.from(key).toString().split('/') : []
  const fits = (part: string) =>
    !['', '.', '..'].includes(part) &&
    Buffer.byteLength(part) <= LONGEST_NAME_BYTES &&
    !part.includes('\0') &&
    !(platform === 'win32' && NOT_ON_WINDOWS.test(part))
  if (parts.length > 0 && parts.every(fits)) return parts
  throw new InvalidEntry(
    'it is not a valid file name; export to a FILE instead of a directory to get every key',
  )
}

export async function toDirectory(to: string, bucketHasTtl = false): Promise<Sink> {
  makeDirectory(to, DIRECTORY_MODE)
  const files = new Files(await realpath(to))
  return {
    async make({ key, versions }) {
      const timed = versions.find((version) => hasOwnExpiry(version, bucketHasTtl))
      if (timed)
        throw new InvalidEntry(
          `it ${timed.expiresAt ? 'expires' : 'never expires although its bucket has ttlSeconds'}, and a file cannot hold that; export to a FILE instead of a directory, or give --drop-expiry`,
        )
      await files.write(partsOf(key), versions)
      return ''
    },
    drops: (key, version) =>
      hasMoreThan(typeOf(Buffer.from(key).toString(), version.value) ?? USUAL_TYPE, version),
    take: async () => {},
    end: () => files.syncNames(),
    abandon: () => {},
  }
}

/** A small cache is enough, because keys come in order. */
const MAX_CACHED_DIRECTORIES = 1_000

class Files {
  readonly #root: string
  readonly #known = new Map<string, Promise<string>>()
  readonly #listings = new Map<string, Promise<Set<string>>>()
  /** Directories with new names that are not synced yet. */
  readonly #unsynced = new Set<string>()

  constructor(root: string) {
    this.#root = root
  }

  async write(parts: readonly string[], versions: Entry['versions']): Promise<void> {
    if (versions.length > 1)
      throw new InvalidEntry(
        `it has ${versions.length} siblings, and a file holds one; export to a FILE instead of a directory to get them all`,
      )
    const name = parts.at(-1)!
    const path = join(await this.#directory(parts.slice(0, -1)), name)
    const { value } = versions[0]!
    try {
      // Exclusive creation follows no symlink and overwrites nothing.
      await create(path, value)
    } catch (error) {
      if (!isThere(error)) throw asInvalidEntry(error)
      await this.#removeExisting(path, name)
      await create(path, value)
    }
    if (this.#unsynced.add(dirname(path)).size >= MAX_CACHED_DIRECTORIES) await this.syncNames()
  }

  async syncNames(): Promise<void> {
    const directories = [...this.#unsynced]
    this.#unsynced.clear()
    for (const directory of directories) await syncDirectory(directory)
  }

  /** Removes the file of an earlier export. */
  async #removeExisting(path: string, name: string): Promise<void> {
    const there = await lstat(path)
    if (there.isDirectory())
      throw new InvalidEntry('a directory has its name, because other keys continue it after a slash')
    if (!there.isFile()) throw new InvalidEntry('its name is taken by something that is not a file')
    await this.#isSame(path, name)
    await rm(path)
  }

  #directory(parts: readonly string[]): Promise<string> {
    if (parts.length === 0) return Promise.resolve(this.#root)
    const name = parts.join('/')
    const known = this.#known.get(name)
    if (known !== undefined) return known
    if (this.#known.size >= MAX_CACHED_DIRECTORIES) this.#known.clear()
    const made = this.#made(parts)
    this.#known.set(name, made)
    return made
  }

  /** Creates and checks one level at a time, since a symlink could lead outside. */
  async #made(parts: readonly string[]): Promise<string> {
    const name = parts.at(-1)!
    const path = join(await this.#directory(parts.slice(0, -1)), name)
    try {
      await mkdir(path)
      this.#unsynced.add(dirname(path))
    } catch (error) {
      if (!isThere(error)) throw asInvalidEntry(error)
      if (!(await lstat(path)).isDirectory())
        throw new InvalidEntry(`${JSON.stringify(parts.join('/'))} is a file or a link, not a directory`)
      await this.#isSame(path, name)
    }
    return path
  }

  /** Detects collisions on case-insensitive file systems. */
  async #isSame(path: string, name: string): Promise<void> {
    let known = basename(await realpath(path))
    if (known === name && process.platform === 'linux') known = await this.#listedAs(dirname(path), name)
    if (known !== name)
      throw new InvalidEntry(
        `${JSON.stringify(known)} is there, and the file system does not tell them apart`,
      )
  }

  /** On Linux `realpath` keeps the case that it was given, also on exFAT or in a folder that a Mac shares. */
  async #listedAs(directory: string, name: string): Promise<string> {
    const upper = upperCased(name)
    const other = name === upper ? name.toLowerCase() : upper
    if (other === name || !existsSync(join(directory, other))) return name
    const cached = this.#listings.get(directory)
    if (cached !== undefined && (await cached).has(name)) return name
    if (this.#listings.size >= MAX_CACHED_DIRECTORIES) this.#listings.clear()
    const listing = readdir(directory).then((names) => new Set(names))
    this.#listings.set(directory, listing)
    const names = await listing
    return names.has(name) ? name : ([...names].find((one) => upperCased(one) === upper) ?? other)
  }
}

/** Letter by letter, as file systems do: `ß` does not become `SS`. */
function upperCased(name: string): string {
  return name.replace(/./gu, (one) => (one.toUpperCase().length === one.length ? one.toUpperCase() : one))
}

/** Writes a new file, and leaves no part of it if the disk is full. */
async function create(path: string, value: Uint8Array): Promise<void> {
  try {
    await writeFile(path, value, { flag: 'wx', flush: true })
  } catch (error) {
    if ((error as NodeJS.ErrnoException).syscall !== 'open') await rm(path, { force: true })
    throw withPath(error, path)
  }
}

function isThere(error: unknown): boolean {
  const { code } = error as NodeJS.ErrnoException
  return code === 'EEXIST'
}

/** Converts errors that concern only this name. */
function asInvalidEntry(error: unknown): unknown {
  const { code } = error as NodeJS.ErrnoException
  return code === 'ENAMETOOLONG' || code === 'EILSEQ' || code === 'EINVAL'
    ? new InvalidEntry('its name is too long for the file system, or has characters that it does not allow')
    : error
}
