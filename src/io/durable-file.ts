/**
 * The one way to write a file. When a function here returns, the content and the name survive a power cut.
 *
 * A file is written under another name, synced, renamed, and its directory is synced. A crash in between leaves the
 * old file or the new one, never a part. Files are private to this user unless a mode is given. Errors are those of
 * `node:fs`. test/house/rules/file-writes.ts lists the code that writes in another way, and why.
 */
import { randomBytes } from 'node:crypto'
import {
  closeSync,
  fchmodSync,
  fchownSync,
  fsyncSync,
  linkSync,
  lstatSync,
  openSync,
  renameSync,
  rmSync,
  type Stats,
  writeFileSync,
} from 'node:fs'
import { type FileHandle, open, rename } from 'node:fs/promises'
import { dirname } from 'node:path'
import { syncDirectory, syncDirectoryNow, syncFile, withFile } from './files.js'

type Content = string | Uint8Array
type Access = Pick<Stats, 'uid' | 'gid' | 'mode'>

/** The ending of a file that is still being written, or that a crash has left. */
export const PARTIAL = '.partial'
const PRIVATE = 0o600

/** Creates or replaces a file. */
export async function writeDurably(path: string, content: Content): Promise<void> {
  const draft = await Draft.create(path)
  try {
    await draft.write(content)
    await draft.commit()
  } catch (error) {
    await draft.abandon()
    throw error
  }
}

/** The synchronous variant, for commands and for a node that does not serve yet. The file has its `access` before its name. */
export function writeDurablyNow(path: string, content: Content, access?: Access): void {
  writeAndPlace(path, content, renameSync, access)
}

/** Creates a file. Throws EEXIST if the name is taken, so the first of two processes wins. */
export function createDurablyNow(path: string, content: Content): void {
  writeAndPlace(path, content, placeOnce)
}

/** Appends to a file, which is created if needed. A crash may leave a part. A pipe or a device is only written to. */
export async function appendDurably(path: string, content: Content): Promise<void> {
  await withFile(open(path, 'a', PRIVATE), async (file) => {
    const before = await file.stat()
    await file.appendFile(content)
    if (!before.isFile()) return
    await syncFile(file)
    if (before.size === 0) await syncDirectory(dirname(path))
  })
}

/** A file that is written in pieces, and gets its name once it is complete. */
export class Draft {
  readonly #file: FileHandle
  readonly #path: string
  readonly #partial: string

  private constructor(file: FileHandle, path: string, partial: string) {
    this.#file = file
    this.#path = path
    this.#partial = partial
  }

  static async create(path: string): Promise<Draft> {
    const partial = uniquePartial(path)
    return new Draft(await open(partial, 'wx', PRIVATE), path, partial)
  }

  /** For a large file in a directory that nothing cleans up: it overwrites the draft that an earlier run has left. */
  static async restart(path: string, mode: number): Promise<Draft> {
    const partial = `${path}${PARTIAL}`
    return new Draft(await open(partial, 'w', mode), path, partial)
  }

  write(content: Content): Promise<void> {
    return this.#file.writeFile(content)
  }

  async commit(): Promise<void> {
    await this.place()
    await syncDirectory(dirname(this.#path))
  }

  /** Like `commit`, for many files in one directory: the caller calls `syncDirectory` after the last. */
  async place(): Promise<void> {
    await syncFile(this.#file)
    await this.#file.close()
    await rename(this.#partial, this.#path)
  }

  /** Deletes the draft before it returns its promise, so a process may exit at once. Never rejects. */
  async abandon(): Promise<void> {
    discard(this.#partial)
    await this.#file.close().catch(() => {})
  }
}

function uniquePartial(path: string): string {
  return `${path}.${randomBytes(4).toString('hex')}${PARTIAL}`
}

function writeAndPlace(
  path: string,
  content: Content,
  place: (from: string, to: string) => void,
  access?: Access,
): void {
  const partial = uniquePartial(path)
  try {
    if (access === undefined) writeFileSync(partial, content, { mode: PRIVATE, flag: 'wx', flush: true })
    else writeWithAccess(partial, content, access)
    place(partial, path)
  } catch (error) {
    // Messages name the file that the user knows.
    throw Object.assign(error as Error, { path })
  } finally {
    discard(partial)
  }
  syncDirectoryNow(dirname(path))
}

/** By descriptor, since the directory's owner could put a link in the place of the name. */
function writeWithAccess(path: string, content: Content, { uid, gid, mode }: Access): void {
  const file = openSync(path, 'wx', PRIVATE)
  try {
    writeFileSync(file, content)
    fchownSync(file, uid, gid)
    fchmodSync(file, mode & 0o777)
    fsyncSync(file)
  } finally {
    closeSync(file)
  }
}

/** A link fails if the name is taken. File systems without links get a check and a rename, which can lose a race. */
function placeOnce(partial: string, path: string): void {
  try {
    linkSync(partial, path)
  } catch (error) {
    if (lstatSync(path, { throwIfNoEntry: false }) !== undefined)
      throw Object.assign(error as Error, { code: 'EEXIST' })
    renameSync(partial, path)
  }
}

/** Deletes a temporary file, if it was made. */
export function discard(path: string): void {
  try {
    rmSync(path, { force: true })
  } catch {
    // Its directory cannot be written, so it was never made.
  }
}
