/**
 * A member's record of the GC rounds that it confirmed: for each hash range, the last round with a key in it. Once
 * tombstones are collected, the cluster no longer knows that values in a backup were deleted. This history tells a
 * restore which keys that may concern.
 *
 *     rounds   1     2     3     4       a backup notes "member m has confirmed 2 rounds"
 *     range a  ×           ×             a key of a may have been collected since: a restore could resurrect it
 *     range b        ×                   no key of b was collected since, on any member
 *
 * The same is kept for buckets, by a hash of their names. A key counts as possibly collected only if both its range
 * and its bucket had a round. Sessions and caches reach every range within minutes, and must not hold back the restore
 * of other buckets.
 *
 * A backup sees only round numbers that are on disk. If a crash let a number be reused, the second round would pass
 * for one before the backup. Each boot is recorded too, so a run of an older build that kept no history leaves a
 * visible gap.
 *
 * One member's history is enough: nothing is collected until every member has confirmed twice, and each saves its
 * history before the second time. It must have been a member throughout, so each history has a unique name, and a
 * member that loses rows starts a new one.
 */

import { ByteReader, ByteWriter, WireError } from '../../formats/bytes.js'
import { crc32c, splitRowKey } from '../../kernel/index.js'

const VERSION = 1
const FROM_FOUNDATION = 1
const NAME_BYTES = 8
/** Ranges are the first twelve bits of the hash: with a few hundred keys deleted a day most of them stay untouched for weeks. */
const RANGES = 4096
const ENTRY_BYTES = 10

/** A position in a member's history. */
export interface HistoryMark {
  /** 16 hex digits. */
  readonly history: string
  readonly rounds: number
}

/** Names a member's run: from a start, or a reopening of its storage, to the next. Its history has no gap within a run. */
export function runOf({
  session,
  incarnation,
}: {
  readonly session: string
  readonly incarnation: string
}): string {
  return `${session}${incarnation}`
}

export class GcHistory {
  /** 16 hex digits, unique to this history. */
  readonly name: string
  /** True if it covers all rounds since the cluster was founded. */
  readonly fromFoundation: boolean
  /** The node's present boot number. */
  readonly boot: number
  readonly #last = new Float64Array(RANGES)
  readonly #lastOfBucket = new Float64Array(RANGES)
  /** Buckets were not recorded up to this round. */
  #anyBucketUntil = 0
  #rounds = 0
  #written = 0

  constructor(name: string, fromFoundation: boolean, boot: number) {
    this.name = name
    this.fromFoundation = fromFoundation
    this.boot = boot
  }

  /** The number of rounds on disk in which this member gave its second confirmation for at least one key. */
  get rounds(): number {
    return this.#written
  }

  /** Call before confirming these keys. */
  recordRound(rowKeys: Iterable<Uint8Array>): void {
    this.#rounds++
    for (const rowKey of rowKeys) {
      this.#last[rangeOf(rowKey)] = this.#rounds
      this.#lastOfBucket[bucketSlotOf(rowKey)] = this.#rounds
    }
  }

  /**
   * The last round known to precede a backup with this mark; undefined if this history does not reach back to the
   * backup.
   */
  since(mark: HistoryMark | undefined): number | undefined {
    if (mark?.history === this.name) return mark.rounds
    return this.fromFoundation ? 0 : undefined
  }

  /** True if this key may have been collected in a round after `since`. */
  hasGone(rowKey: Uint8Array, since: number | undefined): boolean {
    const ofBucket = Math.max(this.#anyBucketUntil, this.#lastOfBucket[bucketSlotOf(rowKey)]!)
    return since === undefined || (this.#last[rangeOf(rowKey)]! > since && ofBucket > since)
  }

  /** Two records to be written together; `written` is to be called when the disk has them. */
  record(): { readonly bytes: Uint8Array; readonly buckets: Uint8Array; readonly written: () => void } {
    const rounds = this.#rounds
    const written = () => {
      this.#written = Math.max(this.#written, rounds)
    }
    return { bytes: this.#encode(), buckets: this.#encodeBuckets(), written }
  }

  #encode(): Uint8Array {
    const writer = new ByteWriter(512)
    writer.u8(VERSION)
    writer.u8(this.fromFoundation ? FROM_FOUNDATION : 0)
    writer.raw(Buffer.from(this.name, 'hex'))
    writer.u53(this.boot)
    writer.u53(this.#rounds)
    writeRounds(writer, this.#last)
    return writer.take()
  }

  #encodeBuckets(): Uint8Array {
    const writer = new ByteWriter(128)
    writer.u8(VERSION)
    writer.u53(this.boot)
    writer.u53(this.#anyBucketUntil)
    writeRounds(writer, this.#lastOfBucket)
    return writer.take()
  }

  /**
   * Loads the history for this boot; undefined if the previous boot did not keep it. Throws WireError for malformed
   * bytes.
   */
  static resume(bytes: Uint8Array, boot: number, buckets?: Uint8Array): GcHistory | undefined {
    const reader = new ByteReader(bytes)
    if (reader.u8() !== VERSION) throw new WireError('the version of a history of tombstone GC is unknown')
    const flags = reader.u8()
    const found = new GcHistory(reader.raw(NAME_BYTES).toString('hex'), (flags & FROM_FOUNDATION) !== 0, boot)
    if (reader.u53() !== boot - 1) return undefined
    found.#rounds = reader.u53()
    found.#written = found.#rounds
    readRounds(reader, found.#last)
    const more = buckets && new ByteReader(buckets)
    if (more?.u8() === VERSION && more.u53() === boot - 1) {
      found.#anyBucketUntil = more.u53()
      readRounds(more, found.#lastOfBucket)
    } else found.#anyBucketUntil = found.#rounds
    return found
  }
}

function rangeOf(rowKey: Uint8Array): number {
  return (rowKey[0]! << 4) | (rowKey[1]! >>> 4)
}

function bucketSlotOf(rowKey: Uint8Array): number {
  return crc32c(splitRowKey(rowKey).bucket) % RANGES
}

function writeRounds(writer: ByteWriter, last: Float64Array): void {
  last.forEach((round, range) => {
    if (round === 0) return
    writer.u16(range)
    writer.u53(round)
  })
}

function readRounds(reader: ByteReader, last: Float64Array): void {
  while (reader.left >= ENTRY_BYTES) {
    const range = reader.u16()
    if (range >= RANGES) throw new WireError('a history of tombstone GC names a range that there is not')
    last[range] = reader.u53()
  }
  reader.end()
}
