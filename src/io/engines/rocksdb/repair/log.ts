/**
 * RocksDB's log format, and a check for gaps in write-ahead logs.
 *
 * A write-ahead log or MANIFEST is a sequence of 32 KiB blocks. A record is:
 *
 *     [masked crc32c of kind and bytes, 4][length, 2][kind, 1][bytes]
 *
 * Records never cross a block boundary. Longer contents are split into first, middle and last records.
 */

import { open, readdir } from 'node:fs/promises'
import { join } from 'node:path'
import { encodeVarint } from '../../../../common/encoding/varint.js'
import { crc32c } from '../../../../kernel/index.js'
import type { BatchOperation } from '../../../../ports/engine.js'
import { withFile } from '../../../files.js'

export const LOG_BLOCK_BYTES = 32 * 1024
export const RECORD_HEAD_BYTES = 7
export const RECORD_KIND = { full: 1, first: 2, middle: 3, last: 4 } as const

const BATCH_HEAD_BYTES = 12
const CRC_MASK = 0xa282ead8

/** RocksDB rotates and offsets its crc32c, so that checksums over data that contains checksums stay strong. */
export function isMaskedCrc(masked: number, bytes: Uint8Array): boolean {
  return maskedCrc(bytes) === masked
}

function maskedCrc(bytes: Uint8Array): number {
  const crc = crc32c(bytes) >>> 0
  return (((crc >>> 15) | (crc << 17)) + CRC_MASK) >>> 0
}

/** Returns the end of the record at `at`, or undefined if it is incomplete or damaged. */
export function endOfRecord(bytes: Buffer, at: number): number | undefined {
  if (at + RECORD_HEAD_BYTES > bytes.length) return undefined
  const end = at + RECORD_HEAD_BYTES + bytes.readUInt16LE(at + 4)
  const kind = bytes[at + 6]!
  if (kind < RECORD_KIND.full || kind > RECORD_KIND.last || end > bytes.length) return undefined
  return isMaskedCrc(bytes.readUInt32LE(at), bytes.subarray(at + 6, end)) ? end : undefined
}

/** Encodes `contents` for offset `at` of a log, split at block boundaries. */
export function recordsOf(contents: Buffer, at: number): Buffer {
  const pieces: Buffer[] = []
  const { full, first, middle, last } = RECORD_KIND
  let from = 0
  for (let isFirst = true; isFirst || from < contents.length;) {
    const left = LOG_BLOCK_BYTES - (at % LOG_BLOCK_BYTES)
    if (left < RECORD_HEAD_BYTES) {
      pieces.push(Buffer.alloc(left))
      at += left
      continue
    }
    // If only a header fits, the record is empty.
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
 * Encodes a batch as a write-ahead log holds it: [sequence number of its first operation, 8][count, 4], and for each
 * operation its type, key and value.
 */
export function encodeBatch(operations: readonly BatchOperation[], sequence: number): Buffer {
  const head = Buffer.alloc(BATCH_HEAD_BYTES)
  head.writeBigUInt64LE(BigInt(sequence))
  head.writeUInt32LE(operations.length, 8)
  const sized = (bytes: Uint8Array) => [Buffer.from(encodeVarint(bytes.length)), bytes]
  const parts = operations.flatMap((one) =>
    one.type === 'put'
      ? [Buffer.of(1), ...sized(one.key), ...sized(one.value)]
      : [Buffer.of(0), ...sized(one.key)],
  )
  return Buffer.concat([head, ...parts])
}

/** Blocks read at a time. */
const READ_BLOCKS = 32

/**
 * True if a replay would skip writes in the middle of the write-ahead logs. Call it before opening: RocksDB silently
 * skips a damaged block, and deletes the logs after replaying them.
 *
 * A batch is one or more records. The end of the newest log may be torn by a crash. But if a batch begins after the
 * damage, the damaged part was complete and acknowledged.
 *
 * Whole batches or logs may be missing too. So each batch must continue the sequence numbers of the one before it, and
 * the first one those of the tables, which end at `lastSequence` or earlier.
 */
export async function walHasGap(
  directory: string,
  logs: readonly string[],
  lastSequence: number | undefined,
): Promise<boolean> {
  const reader = new LogReader((lastSequence ?? Number.POSITIVE_INFINITY) + 1)
  for (const name of logs) await reader.read(join(directory, name))
  return reader.hasLogGap
}

/** The number in the name of a log or a table: 12 for `000012.sst`. */
export function fileNumber(name: string): number {
  return Number.parseInt(name, 10)
}

/** Oldest first. */
export async function logNames(directory: string): Promise<string[]> {
  const names = await readdir(directory)
  return names.filter((name) => /^\d+\.log$/.test(name)).sort((a, b) => fileNumber(a) - fileNumber(b))
}

/** Goes through all logs, one after the other. */
class LogReader {
  #damaged = false
  #nextSequence: number
  hasLogGap = false

  constructor(nextSequence: number) {
    this.#nextSequence = nextSequence
  }

  async read(path: string): Promise<void> {
    await withFile(open(path, 'r'), async (file) => {
      const chunk = Buffer.allocUnsafe(READ_BLOCKS * LOG_BLOCK_BYTES)
      for (let at = 0; !this.hasLogGap; at += chunk.length) {
        const { bytesRead } = await file.read(chunk, 0, chunk.length, at)
        for (let block = 0; block < bytesRead; block += LOG_BLOCK_BYTES) {
          this.#block(chunk.subarray(block, Math.min(block + LOG_BLOCK_BYTES, bytesRead)))
        }
        if (bytesRead < chunk.length) return
      }
    })
  }

  /** A head that is split between two blocks is not checked, and neither is the next one. */
  #batch(begun: Buffer): void {
    const sequence = begun.length < BATCH_HEAD_BYTES ? undefined : Number(begun.readBigUInt64LE(0))
    if (this.#damaged || (sequence ?? 0) > this.#nextSequence) this.hasLogGap = true
    this.#nextSequence = sequence === undefined ? Number.POSITIVE_INFINITY : sequence + begun.readUInt32LE(8)
  }

  #block(block: Buffer): void {
    for (let at = 0; at + RECORD_HEAD_BYTES <= block.length;) {
      const end = endOfRecord(block, at)
      const kind = block[at + 6]
      const begins = kind === RECORD_KIND.full || kind === RECORD_KIND.first
      if (end !== undefined && begins) this.#batch(block.subarray(at + RECORD_HEAD_BYTES, end))
      if (end === undefined) this.#damaged = true
      // The length field itself may be damaged, so try every byte for the next valid record.
      at = end ?? at + 1
    }
  }
}
