/** Reads parts of a table's file, and tells a bad sector from a disk that has failed as a whole. */

import { constants, type FileHandle, open } from 'node:fs/promises'
import { setTimeout } from '../../../../common/real-timers.js'

/** The table is corrupt, or a part of it cannot be read. */
export class Damage extends Error {}

/** What Linux reports for a bad sector, and file systems for a wrong checksum of their own. */
const UNREADABLE = new Set(['EIO', 'ENODATA', 'EBADMSG', 'EILSEQ'])

/** A direct read needs offset, length and memory aligned to the sector. */
const SECTOR_BYTES = 4096
const WASM_PAGE_BYTES = 64 * 1024
const DIRECT_BYTES = 17 * WASM_PAGE_BYTES

declare const WebAssembly: { Memory: new (pages: { initial: number }) => { buffer: ArrayBuffer } }

/** Aligned buffers that no file uses now. There is one for each scrub that runs. */
const spare: Buffer[] = []

export class TableFile {
  readonly bytes: number
  readonly #file: FileHandle
  readonly #aligned: Buffer | undefined

  private constructor(file: FileHandle, bytes: number, aligned: Buffer | undefined) {
    this.#file = file
    this.bytes = bytes
    this.#aligned = aligned
  }

  /**
   * With `isDirect`, reads pass by the operating system's cache where that is possible. They then test the disk, and
   * evict nothing that clients need.
   */
  static async use<T>(path: string, work: (file: TableFile) => Promise<T>, isDirect = false): Promise<T> {
    const aligned = isDirect ? alignedBuffer() : undefined
    try {
      const file = await TableFile.open(path, aligned)
      return await work(file).finally(() => file.close())
    } catch (error) {
      if (aligned === undefined || (error as NodeJS.ErrnoException).code !== 'EINVAL') throw error
      return await TableFile.use(path, work)
    } finally {
      if (aligned !== undefined) spare.push(aligned)
    }
  }

  static async open(path: string, aligned?: Buffer): Promise<TableFile> {
    const file = await open(path, aligned ? constants.O_RDONLY | constants.O_DIRECT : 'r')
    try {
      return new TableFile(file, (await file.stat()).size, aligned)
    } catch (error) {
      await file.close()
      throw error
    }
  }

  close(): Promise<void> {
    return this.#file.close()
  }

  /** Throws `Damage` if these bytes fail twice, while one end of the file can be read. */
  async read(offset: number, length: number): Promise<Buffer> {
    if (offset < 0 || offset + length > this.bytes) throw new Damage('a block beyond the end')
    for (let isRetry = false; ; isRetry = true) {
      try {
        return await this.#read(offset, length)
      } catch (error) {
        const { code = '' } = error as NodeJS.ErrnoException
        if (!UNREADABLE.has(code)) throw error
        if (isRetry) throw new Damage(`the disk cannot read the ${length} bytes at ${offset} (${code})`)
        await this.#read(0, 1).catch(() => this.#read(this.bytes - 1, 1))
      }
    }
  }

  /** A read that reaches a bad sector is cut short, and only the next one fails. */
  async #read(offset: number, length: number): Promise<Buffer> {
    const bytes = Buffer.allocUnsafe(length)
    for (let filled = 0; filled < length;) {
      const more = await this.#readSome(bytes.subarray(filled), offset + filled)
      if (more === 0) throw new Damage('too short')
      filled += more
    }
    return bytes
  }

  async #readSome(into: Buffer, offset: number): Promise<number> {
    const aligned = this.#aligned
    if (aligned === undefined) return (await this.#file.read(into, 0, into.length, offset)).bytesRead
    const skipped = offset % SECTOR_BYTES
    const length = Math.min(aligned.length, Math.ceil((skipped + into.length) / SECTOR_BYTES) * SECTOR_BYTES)
    const { bytesRead } = await this.#file.read(aligned, 0, length, offset - skipped)
    return aligned.subarray(skipped, bytesRead).copy(into)
  }
}

const SHARED_MS = 250

/** Keeps a file open for a moment. Opening and closing it would cost a short scan three times as much as its read. */
export class SharedFile {
  readonly #path: string
  #file: Promise<TableFile> | undefined
  #users = 0
  #isDue = false

  constructor(path: string) {
    this.#path = path
  }

  async use(work: (file: TableFile) => Promise<void>): Promise<void> {
    this.#users++
    try {
      this.#file ??= this.#open()
      await work(await this.#file)
    } finally {
      this.#users--
      if (this.#isDue) await this.close()
    }
  }

  #open(): Promise<TableFile> {
    this.#isDue = false
    setTimeout(() => void this.close(), SHARED_MS).unref()
    return TableFile.open(this.#path)
  }

  /** If it is in use, its last user closes it. Never rejects. */
  async close(): Promise<void> {
    const file = this.#file
    this.#isDue = true
    if (this.#users > 0) return
    this.#file = undefined
    await file?.then((open) => open.close()).catch(() => {})
  }
}

/** Only WebAssembly gives JavaScript memory that begins at a page. Undefined where direct reads are impossible. */
function alignedBuffer(): Buffer | undefined {
  if (constants.O_DIRECT === undefined) return undefined
  try {
    return (
      spare.pop() ?? Buffer.from(new WebAssembly.Memory({ initial: DIRECT_BYTES / WASM_PAGE_BYTES }).buffer)
    )
  } catch {
    return undefined
  }
}
