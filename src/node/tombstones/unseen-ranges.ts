/**
 * Where rows may be that the search for tombstones has not looked at: the key space in 65,536 ranges, by the first two bytes of row keys, which are hash.
 *
 *     range    0  1  2  3  4  5  6  7  8 …
 *     state    ·  ·  u  u  u  ·  l  ·  ·          u: unseen, one run of three     l: a tombstone was seen there, and left for want of room
 *
 * A clean stop writes down which ranges hold tombstones, in the same commit as the mark of the hash trees (tree-keeper.ts) and good under the same condition. So
 * the next start looks at those alone. After any other end all rows are read anyway, for the trees, and the search reads along.
 */

import { isBytes } from '../../realms.js'
import { ByteReader, ByteWriter, WireError } from '../../wire/bytes.js'
import type { OpenReport, RowRead } from '../storage/index.js'

/** To be raised when more rows are looked for than those that `Tombstones.kindOf` names now, or with fewer spare entries: the ranges of earlier stops lack them. */
const VERSION = 1
const RANGES = 2 ** 16

const SEEN = 0
const UNSEEN = 1
const LEFT = 2

/** Ranges from `first` up to `end`, which is not one of them. */
export interface RangeRun {
  readonly first: number
  readonly end: number
}

export class UnseenRanges {
  readonly #states = new Uint8Array(RANGES)
  /** Of each state. */
  readonly #counts = [RANGES, 0, 0]

  /** `isEmpty`: there is no row. */
  constructor(isEmpty: boolean) {
    if (!isEmpty) this.#setAll(SEEN, UNSEEN)
  }

  /** Ranges to be looked at now. */
  get unseen(): number {
    return this.#counts[UNSEEN]!
  }

  /** Ranges that are to be looked at once there is room. */
  get left(): number {
    return this.#counts[LEFT]!
  }

  /** This one is to be looked at now. */
  has(range: number): boolean {
    return this.#states[range] === UNSEEN
  }

  /** All rows of these ranges have gone by. */
  saw({ first, end }: RangeRun): void {
    for (let range = first; range < end; range++) if (this.#states[range] === UNSEEN) this.#set(range, SEEN)
  }

  /** One was seen here and is not remembered. */
  leave(rowKey: Uint8Array): void {
    this.#set(rangeOf(rowKey), LEFT)
  }

  /** There is room for those that were left. */
  takeUp(): void {
    this.#setAll(LEFT, UNSEEN)
  }

  /** The first ones to be looked at, as many as lie together. */
  firstRun(): RangeRun | undefined {
    const first = this.#states.indexOf(UNSEEN)
    if (first < 0) return undefined
    let end = first
    while (this.#states[end] === UNSEEN) end++
    return { first, end }
  }

  /** All that are in one state come into the other. */
  #setAll(from: number, to: number): void {
    for (let range = 0; range < RANGES; range++) if (this.#states[range] === from) this.#set(range, to)
  }

  #set(range: number, state: number): void {
    this.#counts[this.#states[range]!]!--
    this.#counts[state]!++
    this.#states[range] = state
  }

  /** For the next start, which comes after this commit: what is to be looked at, and where the tombstones are that are known now. */
  record(commit: number, known: Iterable<Uint8Array>): Uint8Array {
    const bits = new Uint8Array(RANGES / 8)
    const add = (range: number) => {
      bits[range >> 3]! |= 1 << (range & 7)
    }
    for (let range = 0; range < RANGES; range++) if (this.#states[range] !== SEEN) add(range)
    for (const rowKey of known) add(rangeOf(rowKey))
    const writer = new ByteWriter(16 + bits.length)
    writer.u8(VERSION)
    writer.u53(commit)
    writer.raw(bits)
    return writer.take()
  }

  /** As the last stop wrote it, if nothing was committed since but the mark of this start; else all ranges that may hold rows. */
  static resume(record: RowRead, { lastCommit, clean, lost, hasRows }: OpenReport): UnseenRanges {
    const isGood = clean && lost === 'nothing' && isBytes(record)
    const bits = isGood ? bitsOf(record, lastCommit - 1) : undefined
    if (bits === undefined) return new UnseenRanges(!hasRows)
    const ranges = new UnseenRanges(true)
    for (let range = 0; range < RANGES; range++)
      if ((bits[range >> 3]! & (1 << (range & 7))) !== 0) ranges.#set(range, UNSEEN)
    return ranges
  }
}

/** Undefined where the record is of another commit, or cannot be read: it only saves work. */
function bitsOf(record: Uint8Array, commit: number): Uint8Array | undefined {
  try {
    const reader = new ByteReader(record)
    if (reader.u8() !== VERSION || reader.u53() !== commit) return undefined
    const bits = reader.raw(RANGES / 8)
    reader.end()
    return bits
  } catch (error) {
    if (!(error instanceof WireError)) throw error
    return undefined
  }
}

/** The one in which a row lies. */
export function rangeOf(rowKey: Uint8Array): number {
  return (rowKey[0]! << 8) | rowKey[1]!
}

/** The ranges of one of so many partitions. */
export function rangesOf(partition: number, partitions: number): RangeRun {
  const each = RANGES / partitions
  return { first: partition * each, end: (partition + 1) * each }
}
