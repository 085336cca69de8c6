import { open, readdir } from 'node:fs/promises'
import { join } from 'node:path'
import { crc32c } from '../../kernel/index.js'
import { fileError } from '../files.js'

/**
 * What RocksDB's files share. A log (write-ahead or MANIFEST) is a row of blocks of 32 KiB; a record is [masked crc32c of all that follows its length,
 * 4][length, 2][kind, 1][bytes], never across the end of a block; one that is longer is split (first, middle, last).
 */
export const LOG_BLOCK_BYTES = 32 * 1024
export const RECORD_HEAD_BYTES = 7
export const RECORD_KIND = { full: 1, first: 2, middle: 3, last: 4 } as const

const CRC_MASK = 0xa282ead8

/** Is this the checksum of the bytes, as RocksDB stores it: crc32c, turned and shifted, so that the checksum of a checksum is no weak one? */
export function isMaskedCrc(masked: number, bytes: Uint8Array): boolean {
  return maskedCrc(bytes) === masked
}

function maskedCrc(bytes: Uint8Array): number {
  const crc = crc32c(bytes) >>> 0
  return (((crc >>> 15) | (crc << 17)) + CRC_MASK) >>> 0
}

/** Where the record that begins at `at` ends; undefined where none is there that is whole and sound. */
export function endOfRecord(bytes: Buffer, at: number): number | undefined {
  if (at + RECORD_HEAD_BYTES > bytes.length) return undefined
  const end = at + RECORD_HEAD_BYTES + bytes.readUInt16LE(at + 4)
  const kind = bytes[at + 6]!
  if (kind < RECORD_KIND.full || kind > RECORD_KIND.last || end > bytes.length) return undefined
  return isMaskedCrc(bytes.readUInt32LE(at), bytes.subarray(at + 6, end)) ? end : undefined
}

/** What is to be written at `at` of a log so that it says `contents` there: one record, or as many as the blocks ask for. */
export function recordsOf(contents: Buffer, at: number): Buffer {
  const pieces: Buffer[] = []
  const { full, first, middle, last } = RECORD_KIND
  let from = 0
  for (let isFirst = true; isFirst || from < contents.length; ) {
    const left = LOG_BLOCK_BYTES - (at % LOG_BLOCK_BYTES)
    if (left < RECORD_HEAD_BYTES) {
      pieces.push(Buffer.alloc(left))
      at += left
      continue
    }
    // Where just a head fits, it is written with nothing behind it.
    const part = contents.subarray(from, from + left - RECORD_HEAD_BYTES)
    from += part.length
    at += RECORD_HEAD_BYTES + part.length
    const isLast = from === contents.length
    pieces.push(recordOf(part, isFirst ? (isLast ? full : first) : isLast ? last : middle))
    isFirst = false
  }
  return Buffer.concat(pieces)
}

function recordOf(part: Buffer, kind: number): Buffer {
  const record = Buffer.alloc(RECORD_HEAD_BYTES + part.length)
  record.writeUInt16LE(part.length, 4)
  record[6] = kind
  record.set(part, RECORD_HEAD_BYTES)
  record.writeUInt32LE(maskedCrc(record.subarray(6)), 0)
  return record
}

/**
 * Finds holes in RocksDB's write-ahead logs before they are replayed. RocksDB opens over a damaged log without complaint, leaves out the
 * damaged block and goes on behind it; and what it has replayed it removes, evidence included.
 *
 * A batch is one record, or several where it is longer than a block (rocksdb-log.ts). The end of the newest log may be torn: it was being
 * written. But where a whole batch or the beginning of one follows something damaged, the damaged part had been there before it, and it
 * was acknowledged.
 */
/** Blocks read at a time. */
const READ_BLOCKS = 32

/** True where a replay would leave out writes from the middle. Rejects with an EngineError where a log cannot be read. */
export async function walHasGap(directory: string): Promise<boolean> {
  try {
    const reader = new LogReader()
    for (const name of await logNames(directory)) {
      await reader.read(join(directory, name))
      if (reader.hasLogGap) return true
    }
    return false
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return false
    throw fileError(error as NodeJS.ErrnoException)
  }
}

/** Oldest first. */
async function logNames(directory: string): Promise<string[]> {
  const names = await readdir(directory)
  return names
    .filter((name) => /^\d+\.log$/.test(name))
    .sort((a, b) => Number.parseInt(a, 10) - Number.parseInt(b, 10))
}

/** Goes through all logs, one after the other. */
class LogReader {
  #damaged = false
  hasLogGap = false

  async read(path: string): Promise<void> {
    const file = await open(path, 'r')
    try {
      const chunk = Buffer.allocUnsafe(READ_BLOCKS * LOG_BLOCK_BYTES)
      for (let at = 0; !this.hasLogGap; at += chunk.length) {
        const { bytesRead } = await file.read(chunk, 0, chunk.length, at)
        for (let block = 0; block < bytesRead; block += LOG_BLOCK_BYTES) {
          this.#block(chunk.subarray(block, Math.min(block + LOG_BLOCK_BYTES, bytesRead)))
        }
        if (bytesRead < chunk.length) return
      }
    } finally {
      await file.close()
    }
  }

  #block(block: Buffer): void {
    for (let at = 0; at + RECORD_HEAD_BYTES <= block.length; ) {
      const end = endOfRecord(block, at)
      const kind = block[at + 6]
      const begins = kind === RECORD_KIND.full || kind === RECORD_KIND.first
      if (end !== undefined && this.#damaged && begins) this.hasLogGap = true
      if (end === undefined) this.#damaged = true
      // The length of a damaged record may be what is wrong: look for the next sound one at every byte.
      at = end ?? at + 1
    }
  }
}
