/**
 * A member's change log: the keys of its recent commits, numbered and in memory. A watch that was away asks it which
 * keys have changed since its cursor.
 *
 *     forgotten │ chunk │ chunk │ chunk ◀── append            a record is a u16 length and a row key
 *
 * The log is always on, because a new member must be able to tell everything since its first write. An append copies
 * the key and notes its bucket.
 *
 * When the oldest chunk goes, the log notes for each bucket the last change that it forgot. So a busy bucket does not
 * age the cursors of a quiet one.
 *
 * Every start makes a log with a new id. After a clean stop it continues the numbers of the saved log and accepts its
 * positions. Keeping the id instead would let an old copy of the directory give one number to two changes.
 */
import { type ByteReader, type ByteWriter, WireError } from '../../formats/bytes.js'
import type { LogPosition } from '../../formats/record-fields.js'
import type { KeyRange, WatchReplayed } from '../../wire/messages.js'
import { BUCKET_SLOTS, bucketSlot, nameOfRange, nameOfRow } from './ranges.js'

interface Chunk {
  readonly bytes: Buffer
  /** The number of the change before its first one. */
  readonly afterSeq: number
  used: number
}

const CHUNK_BYTES = 64 * 1024
/** Chunks that one replay looks through: well under a millisecond. */
const REPLAY_CHUNKS = 8
/** Earlier logs whose positions stay valid: one for each clean restart. */
const PREDECESSORS = 32
const VERSION = 1

export const BEGINNING: LogPosition = { log: 0, seq: 0 }

export class ChangeLog {
  readonly id: number
  appendedBytes = 0
  readonly #maxBytes: number
  readonly #chunks: Chunk[] = []
  #bytes = 0
  #seq = 0
  /** By bucket slot: the number of the last change that was forgotten. */
  readonly #forgotten = new Float64Array(BUCKET_SLOTS)
  /** By bucket slot: the number of the last change. */
  readonly #latest = new Float64Array(BUCKET_SLOTS)
  /** Where the earlier logs ended. It includes `BEGINNING` if the first of them began without rows. */
  #predecessors: LogPosition[]

  /** `isFirst`: the member has never had a row. */
  constructor(id: number, maxBytes: number, isFirst: boolean) {
    this.id = id
    this.#maxBytes = maxBytes
    this.#predecessors = isFirst ? [BEGINNING] : []
  }

  get head(): LogPosition {
    return { log: this.id, seq: this.#seq }
  }

  append(rowKey: Uint8Array): void {
    const { length } = rowKey
    let chunk = this.#chunks[this.#chunks.length - 1]
    if (chunk === undefined || chunk.used + 2 + length > chunk.bytes.length) chunk = this.#grow(2 + length)
    const { bytes, used } = chunk
    bytes[used] = length & 255
    bytes[used + 1] = length >> 8
    bytes.set(rowKey, used + 2)
    chunk.used = used + 2 + length
    this.appendedBytes += 2 + length
    this.#latest[bucketSlot(bytes, used + NAME_AT)] = ++this.#seq
  }

  /** False if no key of the buckets in this slot has changed after this number. It may have been forgotten since. */
  hasChanged(slot: number, afterSeq: number): boolean {
    return Math.max(this.#latest[slot]!, this.#forgotten[slot]!) > afterSeq
  }

  /** The next keys with this prefix that have changed after `from`. Undefined if some may be forgotten. */
  replay(
    range: KeyRange,
    from: LogPosition,
    maxKeys: number,
  ): Pick<WatchReplayed, 'upTo' | 'keys'> | undefined {
    const prefix = Buffer.from(nameOfRange(range), 'latin1')
    const isKnown = [...this.#predecessors, this.head].some(
      ({ log, seq }) => log === from.log && seq >= from.seq,
    )
    if (!isKnown || this.#forgotten[bucketSlot(prefix, 0)]! > from.seq) return undefined
    if (!this.hasChanged(bucketSlot(prefix, 0), from.seq)) return { upTo: this.head, keys: [] }
    const first = Math.max(
      0,
      this.#chunks.findLastIndex(({ afterSeq }) => afterSeq <= from.seq),
    )
    const keys = new Map<string, { seq: number; rowKey: Uint8Array }>()
    let seq = this.#seq
    for (const { bytes, afterSeq, used } of this.#chunks.slice(first, first + REPLAY_CHUNKS)) {
      seq = afterSeq
      for (let at = 0, end = 0; at < used && keys.size < maxKeys; at = end) {
        end = at + 2 + bytes.readUInt16LE(at)
        if (++seq <= from.seq || !hasPrefix(bytes, at + NAME_AT, end, prefix)) continue
        const rowKey = bytes.subarray(at + 2, end)
        const name = nameOfRow(rowKey)
        if (!keys.has(name)) keys.set(name, { seq, rowKey })
      }
      if (keys.size >= maxKeys) break
    }
    return { upTo: { log: this.id, seq }, keys: [...keys.values()] }
  }

  /** Writes the log for the next start, after cutting it to `maxBytes`. */
  save(writer: ByteWriter, maxBytes: number): void {
    this.#shrink(maxBytes)
    const ends = [...this.#predecessors, this.head].slice(-PREDECESSORS)
    writer.u8(VERSION)
    writer.u32(ends.length)
    for (const { log, seq } of ends) {
      writer.u53(log)
      writer.u53(seq)
    }
    for (const seq of this.#forgotten) writer.u53(seq)
    writer.u53(this.#chunks[0]?.afterSeq ?? this.#seq)
    for (const { bytes, used } of this.#chunks) writer.raw(bytes.subarray(0, used))
  }

  /** A log that continues a saved one. Throws WireError. */
  static resume(id: number, maxBytes: number, reader: ByteReader): ChangeLog {
    if (reader.u8() !== VERSION) throw new WireError('the version of the change log is unknown')
    const log = new ChangeLog(id, maxBytes, false)
    log.#predecessors = Array.from({ length: reader.count(16) }, () => ({
      log: reader.u53(),
      seq: reader.u53(),
    }))
    for (let slot = 0; slot < BUCKET_SLOTS; slot++) log.#forgotten[slot] = reader.u53()
    log.#seq = reader.u53()
    while (reader.left > 0) log.append(reader.raw(reader.u16()))
    return log
  }

  #grow(leastBytes: number): Chunk {
    const size = Math.max(leastBytes, Math.min(CHUNK_BYTES, this.#maxBytes >> 2))
    this.#shrink(this.#maxBytes - size)
    // Never reused: a replay's keys are views of it.
    const chunk = { bytes: Buffer.allocUnsafeSlow(size), afterSeq: this.#seq, used: 0 }
    this.#chunks.push(chunk)
    this.#bytes += size
    return chunk
  }

  #shrink(maxBytes: number): void {
    while (this.#bytes > Math.max(0, maxBytes)) {
      const { bytes, afterSeq, used } = this.#chunks.shift()!
      this.#bytes -= bytes.length
      for (let at = 0, seq = afterSeq; at < used; at += 2 + bytes.readUInt16LE(at))
        this.#forgotten[bucketSlot(bytes, at + NAME_AT)] = ++seq
    }
  }
}

/** Where the bucket's length is in a record: after the record's length and the key's hash. */
const NAME_AT = 4

function hasPrefix(bytes: Buffer, at: number, end: number, prefix: Buffer): boolean {
  if (end - at < prefix.length) return false
  for (let index = prefix.length - 1; index >= 0; index--)
    if (bytes[at + index] !== prefix[index]) return false
  return true
}
