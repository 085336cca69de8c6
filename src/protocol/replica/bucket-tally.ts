/**
 * The keys and value bytes of each bucket on one replica. It is a sum over rows, like a hash tree: a commit subtracts
 * the old row and adds the new one. A sample would need no state, but it would miss a bucket of a few large values.
 *
 * Three details keep the figures right, each within a bound on memory:
 *
 * - A bucket with few rows also remembers where on the ring they lie. When a member is down or a partition moves,
 *   rows have unequal numbers of copies, and only many rows even that out.
 * - Values that expire within a day are also summed by their expiry, because they stay on the disk for some minutes.
 * - Buckets beyond the limit share slots, by the hash of their name. A slot goes by the name that has most of its
 *   bytes (Boyer and Moore's majority vote), so a large bucket still shows among a million small ones.
 */
import { asBuffer, latin1 } from '../../common/encoding/bytes.js'
import { limits } from '../../common/limits.js'
import type { ByteReader, ByteWriter } from '../../formats/bytes.js'
import { crc32c, rowObject, rowValues, type ValueSummary } from '../../kernel/index.js'
import type { BucketAmount } from '../../wire/space.js'
import { isDeleted } from '../documents/versions.js'
import { STORED_RECORDS } from '../transactions/record.js'

const BUCKET_AT = 3
const FEW_ROWS = 256
const EXPIRY_STEP_MS = 15_000
const EXPIRY_HORIZON_MS = 86_400_000
/** The memory of a bucket's entry beside its name. */
const ENTRY_BYTES = 128
/** A shared slot is shown from this share of all keys or bytes on. Below it, the small buckets would distort it. */
const SHOWN_SHARE = 1 / 500
/** In the vote, a row counts this much beside its values. */
const VOTE_BYTES = 64

interface Amount {
  keys: number
  bytes: number
}

type Cells = Map<number, Amount>

interface Entry extends Amount {
  /** In latin1. */
  name: string
  /** In a shared slot: by how much `name` leads the vote. */
  lead: number
  /** By the first 16 bits of the keys' hashes. Undefined once the bucket has had many rows. */
  places: Cells | undefined
  /** By steps of wall time. */
  expiring: Cells | undefined
}

/** How much a row of this replica counts: at a place of the ring, and on average. */
export interface Weights {
  at(place: number): number
  readonly mean: number
}

const UNWEIGHTED: Weights = { at: () => 1, mean: 1 }

export class BucketTally {
  keys = 0
  bytes = 0
  /** Deleted documents whose rows hold a concurrent version until tombstone GC. */
  hiddenRows = 0
  readonly #named = new Map<string, Entry>()
  readonly #shared = new Map<number, Entry>()
  #namedBytes = 0
  #places = 0
  #expiries = 0
  /** Saves making a string for each row. */
  #lastName = ''
  readonly #values: ValueSummary = { values: 0, tombstones: 0, bytes: 0, expiryMs: 0 }

  /** Adds a row, or subtracts one that was added. */
  count(rowKey: Uint8Array, row: Uint8Array, sign: 1 | -1, wallMs: number): void {
    const { values, tombstones, bytes, expiryMs } = rowValues(row, this.#values)
    if (values === 0) return
    if (tombstones > 0 && isDeleted(rowObject(row))) {
      this.hiddenRows += sign
      return
    }
    const name = this.#nameIn(rowKey)
    const entry = this.#named.get(name) ?? this.#entryFor(name, sign, bytes)
    if (entry === undefined) return
    this.keys += sign
    this.bytes += sign * bytes
    entry.keys += sign
    entry.bytes += sign * bytes
    if (entry.places !== undefined) {
      this.#places += addTo(entry.places, (rowKey[0]! << 8) | rowKey[1]!, sign, bytes, true)
      if (entry.places.size > FEW_ROWS || this.#places > limits.usageCells) this.#forgetPlaces(entry)
    }
    if (expiryMs > 0 && expiryMs < wallMs + EXPIRY_HORIZON_MS) {
      entry.expiring ??= new Map()
      const step = Math.ceil(expiryMs / EXPIRY_STEP_MS)
      this.#expiries += addTo(entry.expiring, step, sign, bytes, this.#expiries < limits.usageCells)
    }
    if (entry.keys === 0) this.#remove(entry)
  }

  /** The buckets that have live values, in no order. */
  buckets(wallMs: number, weights = UNWEIGHTED): BucketAmount[] {
    const isLarge = ({ keys, bytes }: Entry) =>
      keys > this.keys * SHOWN_SHARE || bytes > this.bytes * SHOWN_SHARE
    return [...this.#named.values(), ...[...this.#shared.values()].filter(isLarge)]
      .map((entry) => ({
        name: entry.name,
        keys: liveAmount(entry, 'keys', wallMs, weights),
        bytes: liveAmount(entry, 'bytes', wallMs, weights),
      }))
      .filter(({ keys }) => keys > 0)
  }

  /** True if some small buckets cannot be shown. */
  get hasOverflowed(): boolean {
    return this.#shared.size > 0
  }

  encode(writer: ByteWriter): void {
    writer.f64(this.hiddenRows)
    for (const entries of [this.#named, this.#shared]) {
      writer.u32(entries.size)
      for (const { name, keys, bytes, lead, places, expiring } of entries.values()) {
        writer.bytes(Buffer.from(name, 'latin1'))
        for (const number of [keys, bytes, lead]) writer.f64(number)
        for (const cells of [places, expiring]) writeCells(writer, cells)
      }
    }
  }

  /** Throws WireError. */
  static decode(reader: ByteReader): BucketTally {
    const tally = new BucketTally()
    tally.hiddenRows = reader.f64()
    for (const isShared of [false, true])
      for (let left = reader.u32(); left > 0; left--) {
        const name = asBuffer(reader.bytes()).toString('latin1')
        const [keys, bytes, lead] = [reader.f64(), reader.f64(), reader.f64()]
        tally.#insert(
          { name, keys, bytes, lead, places: readCells(reader), expiring: readCells(reader) },
          isShared,
        )
      }
    return tally
  }

  #nameIn(rowKey: Uint8Array): string {
    const length = rowKey[BUCKET_AT - 1]!
    let isLast = length === this.#lastName.length
    for (let at = 0; isLast && at < length; at++)
      isLast = rowKey[BUCKET_AT + at] === this.#lastName.charCodeAt(at)
    if (!isLast) this.#lastName = asBuffer(rowKey).toString('latin1', BUCKET_AT, BUCKET_AT + length)
    return this.#lastName
  }

  /** A bucket gets an entry of its own only while its slot is empty, so that its rows are never in both. */
  #entryFor(name: string, sign: 1 | -1, bytes: number): Entry | undefined {
    const votes = bytes + VOTE_BYTES
    const slot = this.hasOverflowed ? this.#shared.get(slotOf(name)) : undefined
    if (slot !== undefined) {
      slot.lead += (slot.name === name ? sign : -sign) * votes
      if (slot.lead < 0 && sign > 0) Object.assign(slot, { name, lead: votes })
      return slot
    }
    if (sign < 0) return undefined
    const isShared = this.#namedBytes >= limits.usageNameBytes
    const places = isShared ? undefined : new Map()
    return this.#insert({ name, keys: 0, bytes: 0, lead: votes, places, expiring: undefined }, isShared)
  }

  #insert(entry: Entry, isShared: boolean): Entry {
    if (isShared) this.#shared.set(slotOf(entry.name), entry)
    else {
      this.#named.set(entry.name, entry)
      this.#namedBytes += ENTRY_BYTES + entry.name.length
    }
    this.keys += entry.keys
    this.bytes += entry.bytes
    this.#places += entry.places?.size ?? 0
    this.#expiries += entry.expiring?.size ?? 0
    return entry
  }

  #remove(entry: Entry): void {
    this.#forgetPlaces(entry)
    this.#expiries -= entry.expiring?.size ?? 0
    if (this.#named.delete(entry.name)) this.#namedBytes -= ENTRY_BYTES + entry.name.length
    else this.#shared.delete(slotOf(entry.name))
  }

  #forgetPlaces(entry: Entry): void {
    this.#places -= entry.places?.size ?? 0
    entry.places = undefined
  }
}

const RECORDS_NAME = latin1(STORED_RECORDS)

/** At most `most` buckets of clients, the largest first. A quarter of the places go to those with the most keys. */
export function largestBuckets(stored: readonly BucketAmount[], most: number): BucketAmount[] {
  const all = stored.filter(({ name }) => name !== RECORDS_NAME)
  const byBytes = all.toSorted((one, other) => other.bytes - one.bytes || (one.name < other.name ? -1 : 1))
  if (all.length <= most) return byBytes
  const kept = new Set(all.toSorted((one, other) => other.keys - one.keys).slice(0, most / 4))
  for (const bucket of byBytes) if (kept.size < most) kept.add(bucket)
  return byBytes.filter((bucket) => kept.has(bucket))
}

function slotOf(name: string): number {
  return (crc32c(Buffer.from(name, 'latin1')) >>> 0) % limits.usageSlots
}

/** Returns by how much the number of cells has changed. */
function addTo(cells: Cells, at: number, sign: 1 | -1, bytes: number, mayGrow: boolean): number {
  const cell = cells.get(at)
  if (cell === undefined) {
    if (sign < 0 || !mayGrow) return 0
    cells.set(at, { keys: 1, bytes })
    return 1
  }
  cell.keys += sign
  cell.bytes += sign * bytes
  return cell.keys === 0 && cells.delete(at) ? -1 : 0
}

function liveAmount(entry: Entry, of: keyof Amount, wallMs: number, weights: Weights): number {
  if (entry[of] <= 0) return 0
  let live = entry[of]
  for (const [step, cell] of entry.expiring ?? []) if (step * EXPIRY_STEP_MS <= wallMs) live -= cell[of]
  let weighted = entry.places === undefined ? entry[of] * weights.mean : 0
  for (const [place, cell] of entry.places ?? []) weighted += cell[of] * weights.at(place)
  return Math.max(0, (weighted * live) / entry[of])
}

function writeCells(writer: ByteWriter, cells: Cells | undefined): void {
  writer.u32(cells?.size ?? 0)
  for (const [at, { keys, bytes }] of cells ?? []) for (const number of [at, keys, bytes]) writer.f64(number)
}

function readCells(reader: ByteReader): Cells | undefined {
  const cells: Cells = new Map()
  for (let left = reader.u32(); left > 0; left--)
    cells.set(reader.f64(), { keys: reader.f64(), bytes: reader.f64() })
  return cells.size > 0 ? cells : undefined
}
