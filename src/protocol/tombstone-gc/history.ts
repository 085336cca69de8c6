/**
 * What a member remembers of the rounds of reaping that it has vouched in: for each range of hashes the number of the last one in which a key of it was vouched for.
 * A backup is taken, keys are deleted, their tombstones go: nobody knows any more that the values of the backup were deleted. This tells at least that it may be so.
 *
 *     rounds   1     2     3     4           a backup notes "member m has vouched in 2 rounds"
 *     range a  ×           ×                 since then a key of a may have gone, and a value of it may be back with the backup
 *     range b        ×                       nothing of b has gone since, whoever was asked
 *
 * The same is kept for buckets, by a hash of their names, and a key counts as maybe gone only if both its range and its bucket had a round.
 * Sessions and caches reach every range within minutes, and must not hold back the restore of other buckets.
 *
 * What a backup notes has been written down before: were a number to be given twice because a crash took the first, the second round would pass for one that the
 * backup knew of. And each start of the node is written down, so that one without it (of an earlier build, that vouched and wrote nothing) leaves a gap that shows.
 *
 * One member's word is enough: nobody lets go of anything before every member has vouched, twice, and each writes this down before it says so the second time. So
 * it must have been a member all the while, under one name: a history has a name of its own, made with it, and another one once rows were lost.
 */
import { crc32c, splitRowKey } from '../../kernel/index.js'
import { ByteReader, ByteWriter, WireError } from '../../wire/bytes.js'

const VERSION = 1
const FROM_FOUNDATION = 1
const NAME_BYTES = 8
/** Ranges are the first twelve bits of the hash: with a few hundred keys deleted a day most of them stay untouched for weeks. */
const RANGES = 4096
const ENTRY_BYTES = 10

/** How far a member's history had come. */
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
  /** 16 hex digits, never used for another one. */
  readonly name: string
  /** It has vouched, or would have had to, in all rounds since the cluster was founded. */
  readonly fromFoundation: boolean
  /** The start of the node that it belongs to. */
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

  /** Rounds in which this member has vouched for at least one key, the second time, as far as its disk knows of them. */
  get rounds(): number {
    return this.#written
  }

  /** It is about to vouch for these. */
  recordRound(rowKeys: Iterable<Uint8Array>): void {
    this.#rounds++
    for (const rowKey of rowKeys) {
      this.#last[rangeOf(rowKey)] = this.#rounds
      this.#lastOfBucket[bucketSlotOf(rowKey)] = this.#rounds
    }
  }

  /** The number of rounds after which a key may have gone without its being in a backup with this mark; undefined: all that happened may be later. */
  since(mark: HistoryMark | undefined): number | undefined {
    if (mark?.history === this.name) return mark.rounds
    return this.fromFoundation ? 0 : undefined
  }

  /** May this key have been let go of in a round after so many? */
  hasGone(rowKey: Uint8Array, since: number | undefined): boolean {
    const ofBucket = Math.max(this.#anyBucketUntil, this.#lastOfBucket[bucketSlotOf(rowKey)]!)
    return since === undefined || (this.#last[rangeOf(rowKey)]! > since && ofBucket > since)
  }

  /** Two records to be written together, since older builds know only the first; `written` is to be called when the disk has them. */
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

  /** As of this start; undefined where the one before did not keep it. Total: throws WireError. */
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
