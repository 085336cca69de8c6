import { type FileHandle, open } from 'node:fs/promises'
import { uptime } from 'node:os'
import type { SideFile } from '../ports/disk.js'
import type { Completion } from '../ports/engine.js'
import { writeDurably } from './durable-file.js'
import { syncData, toCompletion, withFile } from './files.js'

/**
 * The side file on a disk: two slots, each in a block of its own so that a torn write of one cannot touch the other. A slot is
 * [content length, u16 little endian][content]; length 0 means never written. The file is allocated at its full length at first,
 * beside its final name, so that a later full disk cannot keep a slot from being overwritten.
 */
const BLOCK_BYTES = 4096
const HEAD_BYTES = 2
const MAX_CONTENT_BYTES = 512

type Slots = readonly [Uint8Array | undefined, Uint8Array | undefined]

export class DiskSideFile implements SideFile {
  readonly #path: string
  predatesHostStart = false

  constructor(path: string) {
    this.#path = path
  }

  read(done: Completion<Slots>): void {
    toCompletion(this.#read(), done)
  }

  write(slot: 0 | 1, bytes: Uint8Array, done: Completion<void>): void {
    toCompletion(this.#write(slot, bytes), done)
  }

  async #read(): Promise<Slots> {
    try {
      return await withFile(open(this.#path, 'r'), async (file) => {
        this.predatesHostStart = (await file.stat()).mtimeMs < hostStartMs()
        return [await readSlot(file, 0), await readSlot(file, 1)]
      })
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === 'ENOENT') return [undefined, undefined]
      throw error
    }
  }

  async #write(slot: 0 | 1, bytes: Uint8Array): Promise<void> {
    if (bytes.length > MAX_CONTENT_BYTES)
      throw new RangeError(`a slot holds at most ${MAX_CONTENT_BYTES} bytes`)
    const block = Buffer.alloc(HEAD_BYTES + bytes.length)
    block.writeUInt16LE(bytes.length)
    block.set(bytes, HEAD_BYTES)
    await withFile(this.#openForWriting(), async (file) => {
      await file.write(block, 0, block.length, slot * BLOCK_BYTES)
      await syncData(file)
    })
  }

  async #openForWriting(): Promise<FileHandle> {
    try {
      return await open(this.#path, 'r+')
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error
    }
    await writeDurably(this.#path, Buffer.alloc(2 * BLOCK_BYTES))
    return open(this.#path, 'r+')
  }
}

function hostStartMs(): number {
  try {
    return Date.now() - uptime() * 1_000
  } catch {
    // Some sandboxes hide it.
    return 0
  }
}

/** An invalid length returns the bytes as they are: the guard's checksum tells a damaged slot from an unwritten one. */
async function readSlot(file: FileHandle, slot: 0 | 1): Promise<Uint8Array | undefined> {
  const block = Buffer.alloc(HEAD_BYTES + MAX_CONTENT_BYTES)
  const { bytesRead } = await file.read(block, 0, block.length, slot * BLOCK_BYTES)
  if (bytesRead < HEAD_BYTES) return undefined
  const length = block.readUInt16LE()
  return length === 0 ? undefined : block.subarray(HEAD_BYTES, Math.min(HEAD_BYTES + length, bytesRead))
}
