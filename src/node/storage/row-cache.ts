/**
 * The rows last written or read, within a budget of bytes.
 *
 * Rows are copied into segments of a megabyte, each behind its key (row-cache.ts), and an index of numbers says where they are (row-cache.ts): row
 * objects, key strings and tables that live for some seconds and then die are what costs a garbage collector most (measured: a
 * third of the CPU of a put). Segments are filled one after the other, and a row that is written again leaves a hole where it was:
 *
 *     oldest ─▶ [#..#.][##..#][#####][##...] ◀─ being filled
 *                └──┴─ copied ───────┘
 *
 * - A segment with little left in it is emptied: its rows are copied. So keys that are written again and again need little memory, whatever the budget is.
 * - When the budget is used up, the oldest segment with holes is emptied, and rows stay.
 * - Where the rows themselves take most of the budget, those of the oldest segment are forgotten. A row that is read while it is in the older half is copied.
 *
 * The bytes handed out stay as they are for whoever still holds them.
 *
 * A row that is about to be written is made where it will be kept: `take` lends room in the segment being filled, `fit` gives back what
 * was too much of it, and `set`, once the row is durable, finds it there and copies nothing. What is never set is room lost until
 * its segment goes.
 *
 * Rows that would fill a good part of a segment are kept as they are (row-cache.ts), within an eighth of the budget.
 */

import type { RowMemory } from '../../protocol/replica/key-queues.js'
import { keyText } from './format.js'

const MIN_SEGMENTS = 32
const LARGEST_SEGMENT_BYTES = 1024 * 1024
/** A row that takes more of a segment than this pushes out too many small ones. */
const LARGEST_SHARE = 4
const INDEX_SHIFT = 24
const INDEXES = 2 ** (32 - INDEX_SHIFT)
/** Of the budget, for large rows. */
const LARGE_SHARE = 8
/** Nothing is forgotten while rows take less of the budget. */
const KEPT_SHARE = 2 / 3
/** A fuller segment is not worth emptying: there is always one that is, as long as nothing is forgotten. */
const FULL_SHARE = 3 / 4
/** One with less in it is emptied at once. */
const SPARSE_SHARE = 1 / 12
/** Segments looked at for that whenever one is begun. */
const SPARSE_CHECKS = 16

export class RowCache implements RowMemory {
  readonly #segmentBytes: number
  readonly #maxSegments: number
  /** By their numbers; some of those may be free. */
  #segments: (Segment | undefined)[] = []
  #free: number[] = []
  #filling: Segment | undefined
  /** The one filled last: rows may still be on their way to a disk that were made there. */
  #before: Segment | undefined
  #generation = 0
  /** The number of the segment that was looked at last. */
  #sparseCursor = 0
  #liveBytes = 0
  /** Places: number of the segment × segment size + where the entry begins. By the first bits of a key's hash: one index for millions of rows would take long to grow. */
  readonly #indexes: (RowIndex | undefined)[] = new Array(INDEXES).fill(undefined)
  readonly #large: LargeRows
  #seed = 0

  /** With no budget to speak of it keeps nothing. */
  constructor(budgetBytes: number) {
    const largeBytes = Math.floor(budgetBytes / LARGE_SHARE)
    const smallBytes = budgetBytes - largeBytes
    this.#large = new LargeRows(largeBytes)
    this.#segmentBytes = Math.min(LARGEST_SEGMENT_BYTES, Math.floor(smallBytes / MIN_SEGMENTS))
    this.#maxSegments = Math.max(MIN_SEGMENTS, Math.floor(smallBytes / LARGEST_SEGMENT_BYTES))
  }

  /** Bytes held, an upper bound. */
  get bytes(): number {
    return this.#held * this.#segmentBytes + this.#large.bytes
  }

  /** The row's bytes, shared with the cache. `isLeaving`: it is about to be replaced, and need not be kept for longer. */
  get(rowKey: Uint8Array, isLeaving = false): Uint8Array | undefined {
    const hash = hashOf(rowKey, 0, rowKey.length, this.#seed)
    const index = this.#indexOf(hash)
    const found = this.#find(index, rowKey, hash)
    if (found < 0) return this.#large.get(rowKey)
    const place = index.placeAt(found)
    const segment = this.#segmentOf(place)
    const row = segment.rowAt(place % this.#segmentBytes)
    if (!isLeaving && this.#generation - segment.generation >= this.#maxSegments / 2) this.set(rowKey, row)
    return row
  }

  /** Keeps the row: where it is if it was made in room lent here for this key not long ago, else a copy. */
  set(rowKey: Uint8Array, row: Uint8Array): void {
    if (this.#isTooLarge(rowKey.length + row.length)) {
      this.delete(rowKey)
      this.#large.set(rowKey, row)
      return
    }
    this.#large.delete(rowKey)
    const hash = hashOf(rowKey, 0, rowKey.length, this.#seed)
    const place = this.#placeOf(rowKey, row) ?? this.#copy(rowKey, row)
    // Only now: the copy may have moved the row before, or pushed it out.
    const index = this.#indexOf(hash)
    const found = this.#find(index, rowKey, hash)
    if (found < 0) index.add(hash, place)
    else {
      // It may be the same place.
      this.#leave(index.placeAt(found))
      index.move(found, place)
    }
    this.#enter(place)
  }

  /** Room for a row of this key of up to so many bytes; what it holds is undefined. */
  take(rowKey: Uint8Array, bytes: number): Buffer {
    if (this.#isTooLarge(rowKey.length + bytes)) return Buffer.allocUnsafe(bytes)
    const segment = this.#segmentFor(rowKey.length + bytes)
    const at = segment.allocate(rowKey, bytes)
    return segment.bytes.subarray(at, at + bytes)
  }

  /** The first bytes of what `take` just lent for this key; the rest is lent anew. */
  fit(rowKey: Uint8Array, buffer: Buffer, bytes: number): Buffer {
    const filling = this.#filling
    if (filling !== undefined && filling.memory === buffer.buffer) filling.shrinkLast(rowKey, buffer, bytes)
    return bytes === buffer.length ? buffer : buffer.subarray(0, bytes)
  }

  delete(rowKey: Uint8Array): void {
    const hash = hashOf(rowKey, 0, rowKey.length, this.#seed)
    const index = this.#indexOf(hash)
    const found = this.#find(index, rowKey, hash)
    if (found >= 0) {
      const before = index.placeAt(found)
      index.remove(found)
      this.#leave(before)
    }
    this.#large.delete(rowKey)
  }

  /** Empty, and unpredictable for those who choose keys: `seed` is a whole number of 32 bits. */
  begin(seed: number): void {
    this.clear()
    this.#seed = seed | 0
  }

  clear(): void {
    this.#large.clear()
    this.#indexes.fill(undefined)
    this.#segments = []
    this.#free = []
    this.#filling = undefined
    this.#before = undefined
    this.#liveBytes = 0
  }

  get #held(): number {
    return this.#segments.length - this.#free.length
  }

  #indexOf(hash: number): RowIndex {
    const number = hash >>> INDEX_SHIFT
    let index = this.#indexes[number]
    if (index === undefined) {
      index = new RowIndex()
      this.#indexes[number] = index
    }
    return index
  }

  /** The slot of a key in its index, or -1. */
  #find(index: RowIndex, rowKey: Uint8Array, hash: number): number {
    for (let slot = index.next(hash, index.first(hash)); slot >= 0; slot = index.next(hash, slot + 1)) {
      const place = index.placeAt(slot)
      if (this.#segmentOf(place).isKeyAt(place % this.#segmentBytes, rowKey)) return slot
    }
    return -1
  }

  #segmentOf(place: number): Segment {
    return this.#segments[Math.floor(place / this.#segmentBytes)]!
  }

  #isTooLarge(bytes: number): boolean {
    return bytes + HEAD_BYTES + ENTRY_BYTES > this.#segmentBytes / LARGEST_SHARE
  }

  /** Where the row is already, if it was made for this key in the segment being filled or the one before. */
  #placeOf(rowKey: Uint8Array, row: Uint8Array): number | undefined {
    const filling = this.#filling
    const before = this.#before
    const segment =
      filling?.memory === row.buffer ? filling : before?.memory === row.buffer ? before : undefined
    const at = segment?.placeOf(rowKey, row)
    return at === undefined ? undefined : segment!.slot * this.#segmentBytes + at
  }

  #copy(rowKey: Uint8Array, row: Uint8Array): number {
    const segment = this.#segmentFor(rowKey.length + row.length)
    const at = segment.allocate(rowKey, row.length)
    segment.bytes.set(row, at)
    return segment.slot * this.#segmentBytes + at - rowKey.length - HEAD_BYTES
  }

  /** The index leads to this place from now on. */
  #enter(place: number): void {
    this.#liveBytes += this.#segmentOf(place).enter(place % this.#segmentBytes)
  }

  /** The index does not lead to this place any more. */
  #leave(place: number): void {
    const segment = this.#segmentOf(place)
    this.#liveBytes -= segment.leave(place % this.#segmentBytes)
    if (segment.liveBytes === 0 && segment !== this.#filling && segment !== this.#before) this.#drop(segment)
  }

  #drop(segment: Segment): void {
    this.#segments[segment.slot] = undefined
    this.#free.push(segment.slot)
  }

  /** The one being filled, or a new one. */
  #segmentFor(bytes: number): Segment {
    const wanted = HEAD_BYTES + bytes + ENTRY_BYTES
    let filling = this.#filling
    while (filling === undefined || !filling.fits(wanted)) filling = this.#beginSegment()
    return filling
  }

  #beginSegment(): Segment {
    const before = this.#before
    this.#before = this.#filling
    if (before?.liveBytes === 0) this.#drop(before)
    const keepsRows = this.#liveBytes <= KEPT_SHARE * this.#maxSegments * this.#segmentBytes
    const most = keepsRows ? FULL_SHARE * this.#segmentBytes : Number.POSITIVE_INFINITY
    const oldest = this.#held < this.#maxSegments ? undefined : this.#oldest(most)
    const slot = this.#free.pop() ?? this.#segments.length
    const filling = new Segment(this.#segmentBytes, slot, ++this.#generation)
    this.#segments[slot] = filling
    this.#filling = filling
    if (oldest !== undefined) this.#empty(oldest, keepsRows ? filling : undefined)
    this.#emptySparse(filling)
    return filling
  }

  /** Of those with no more rows than that. */
  #oldest(mostBytes: number): Segment | undefined {
    let oldest: Segment | undefined
    for (const segment of this.#segments) {
      if (segment === undefined || segment === this.#before || segment.liveBytes > mostBytes) continue
      if (oldest === undefined || segment.generation < oldest.generation) oldest = segment
    }
    return oldest
  }

  #emptySparse(filling: Segment): void {
    for (let looks = 0; looks < SPARSE_CHECKS; looks++) {
      this.#sparseCursor = (this.#sparseCursor + 1) % this.#segments.length
      const segment = this.#segments[this.#sparseCursor]
      if (segment === undefined || segment === filling || segment === this.#before) continue
      if (segment.liveBytes > SPARSE_SHARE * this.#segmentBytes || !filling.fits(segment.liveBytes)) continue
      this.#empty(segment, filling)
      return
    }
  }

  /** Its rows go into another segment, which has room for them, or are forgotten. */
  #empty(segment: Segment, into: Segment | undefined): void {
    const first = segment.slot * this.#segmentBytes
    for (const at of segment.live()) {
      const hash = hashOf(segment.bytes, at + HEAD_BYTES, segment.keyEndAt(at), this.#seed)
      const index = this.#indexOf(hash)
      const found = index.slotOf(hash, first + at)
      if (found < 0) continue
      if (into === undefined) index.remove(found)
      else {
        const place = into.slot * this.#segmentBytes + into.copyEntry(segment, at)
        index.move(found, place)
        this.#enter(place)
      }
    }
    this.#liveBytes -= segment.liveBytes
    this.#drop(segment)
  }
}

/**
 * A run of memory with rows of the cache, each behind its key:
 *
 *     [length of the row u32][length of the key, and whether the index leads here u16][key][row] …
 *
 * It is filled once, from its beginning, and keys and rows are never written again.
 */

/** What the index takes for an entry, about. */
const ENTRY_BYTES = 40
/** In front of key and row: the lengths of both. */
const HEAD_BYTES = 6
/** In the upper byte of a key's length. */
const LIVE = 0x80

class Segment {
  readonly bytes: Buffer
  readonly memory: ArrayBufferLike
  /** Its number among those that are held. */
  readonly slot: number
  /** So many had been begun with this one. */
  readonly generation: number
  /** Of the rows that the index leads to, with what that takes for them. */
  liveBytes = 0
  #used = 0
  #rows = 0

  constructor(bytes: number, slot: number, generation: number) {
    this.bytes = Buffer.allocUnsafeSlow(bytes)
    this.memory = this.bytes.buffer
    this.slot = slot
    this.generation = generation
  }

  /** There is room for so many bytes of keys and rows, with all that belongs to each. */
  fits(bytes: number): boolean {
    return this.#used + this.#rows * ENTRY_BYTES + bytes <= this.bytes.length
  }

  /** Writes the head of one more entry and its key; where the row begins. */
  allocate(rowKey: Uint8Array, rowBytes: number): number {
    const { bytes } = this
    const at = this.#used
    setRowBytes(bytes, at, rowBytes)
    bytes[at + 4] = rowKey.length & 0xff
    bytes[at + 5] = rowKey.length >> 8
    const from = at + HEAD_BYTES
    for (let i = 0; i < rowKey.length; i++) bytes[from + i] = rowKey[i]!
    this.#used = from + rowKey.length + rowBytes
    this.#rows++
    return from + rowKey.length
  }

  /** Of `buffer`, if it was lent last, only so many bytes were needed; no entry at all, if none. */
  shrinkLast(rowKey: Uint8Array, buffer: Buffer, rowBytes: number): void {
    const rowAt = buffer.byteOffset - this.bytes.byteOffset
    if (this.#used !== rowAt + buffer.length) return
    const at = rowAt - rowKey.length - HEAD_BYTES
    if (rowBytes === 0) {
      this.#used = at
      this.#rows--
    } else {
      this.#used = rowAt + rowBytes
      setRowBytes(this.bytes, at, rowBytes)
    }
  }

  /** Copies an entry of another one; where it is here. */
  copyEntry(other: Segment, from: number): number {
    const at = this.#used
    const end = from + other.#entryBytesAt(from)
    this.#used += other.bytes.copy(this.bytes, at, from, end)
    this.#rows++
    return at
  }

  /** The index leads to this entry from now on. Gives what it takes. */
  enter(at: number): number {
    this.bytes[at + 5]! |= LIVE
    const bytes = ENTRY_BYTES + this.#entryBytesAt(at)
    this.liveBytes += bytes
    return bytes
  }

  /** The index does not lead to this entry any more. */
  leave(at: number): number {
    this.bytes[at + 5]! &= ~LIVE
    const bytes = ENTRY_BYTES + this.#entryBytesAt(at)
    this.liveBytes -= bytes
    return bytes
  }

  /** Where entries begin that the index leads to. */
  *live(): Generator<number> {
    for (let at = 0; at < this.#used; at += this.#entryBytesAt(at))
      if ((this.bytes[at + 5]! & LIVE) !== 0) yield at
  }

  rowAt(at: number): Buffer {
    const from = this.keyEndAt(at)
    return this.bytes.subarray(from, from + rowBytesAt(this.bytes, at))
  }

  /** Where the key of an entry ends; it begins behind the head. */
  keyEndAt(at: number): number {
    return at + HEAD_BYTES + keyBytesAt(this.bytes, at)
  }

  isKeyAt(at: number, rowKey: Uint8Array): boolean {
    const { bytes } = this
    const { length } = rowKey
    if (keyBytesAt(bytes, at) !== length) return false
    const from = at + HEAD_BYTES
    for (let i = 0; i < length; i++) if (bytes[from + i] !== rowKey[i]) return false
    return true
  }

  /** Where the entry of this row begins, if it was made here for this key. */
  placeOf(rowKey: Uint8Array, row: Uint8Array): number | undefined {
    const at = row.byteOffset - this.bytes.byteOffset - rowKey.length - HEAD_BYTES
    return at >= 0 && this.isKeyAt(at, rowKey) && rowBytesAt(this.bytes, at) === row.length ? at : undefined
  }

  #entryBytesAt(at: number): number {
    return HEAD_BYTES + keyBytesAt(this.bytes, at) + rowBytesAt(this.bytes, at)
  }
}

function keyBytesAt(bytes: Buffer, at: number): number {
  return bytes[at + 4]! | ((bytes[at + 5]! & ~LIVE) << 8)
}

/** Below 2^31, as no row is longer than a segment. */
function rowBytesAt(bytes: Buffer, at: number): number {
  return bytes[at]! | (bytes[at + 1]! << 8) | (bytes[at + 2]! << 16) | (bytes[at + 3]! << 24)
}

function setRowBytes(bytes: Buffer, at: number, length: number): void {
  bytes[at] = length & 0xff
  bytes[at + 1] = (length >> 8) & 0xff
  bytes[at + 2] = (length >> 16) & 0xff
  bytes[at + 3] = length >>> 24
}

/**
 * Where rows are, by their keys: open addressing over flat arrays of numbers. A hundred thousand rows are no objects at all here: the strings and
 * tables of a `Map` cost more than all look-ups together, because the garbage collector goes through them again and again.
 *
 * The index knows a key by its hash alone; whether the row at a place is the key's own, its owner says.
 */
const EMPTY = -1
const MIN_SLOTS = 64

export class RowIndex {
  /** Hash and place in turn, side by side in the processor's cache; places are whole numbers, EMPTY where there is none. */
  #entries = noEntries(MIN_SLOTS)
  #slots = MIN_SLOTS
  #size = 0

  get size(): number {
    return this.#size
  }

  /** The first slot at or after `from`, in the run that goes on there, that has this hash; -1 when the run is over. */
  next(hash: number, from: number): number {
    const entries = this.#entries
    const mask = this.#slots - 1
    for (let slot = from & mask; entries[2 * slot + 1] !== EMPTY; slot = (slot + 1) & mask)
      if (entries[2 * slot] === hash) return slot
    return -1
  }

  /** Where the run of a hash begins. */
  first(hash: number): number {
    return spread(hash) & (this.#slots - 1)
  }

  /** The slot with this hash that leads to this place, or -1. */
  slotOf(hash: number, place: number): number {
    let slot = this.next(hash, this.first(hash))
    while (slot >= 0 && this.placeAt(slot) !== place) slot = this.next(hash, slot + 1)
    return slot
  }

  placeAt(slot: number): number {
    return this.#entries[2 * slot + 1]!
  }

  move(slot: number, place: number): void {
    this.#entries[2 * slot + 1] = place
  }

  /** Of a key that is not in it. */
  add(hash: number, place: number): void {
    if (2 * (this.#size + 1) > this.#slots) this.#grow()
    this.#put(hash, place)
    this.#size++
  }

  /** Takes one out and closes the gap: those behind it, up to the next empty slot, move as near to their own first slot as they can. */
  remove(slot: number): void {
    const entries = this.#entries
    const mask = this.#slots - 1
    let gap = slot
    for (let at = (slot + 1) & mask; entries[2 * at + 1] !== EMPTY; at = (at + 1) & mask) {
      const home = spread(entries[2 * at]!) & mask
      if (((at - home) & mask) < ((at - gap) & mask)) continue
      entries.copyWithin(2 * gap, 2 * at, 2 * at + 2)
      gap = at
    }
    entries[2 * gap + 1] = EMPTY
    this.#size--
  }

  clear(): void {
    this.#entries = noEntries(MIN_SLOTS)
    this.#slots = MIN_SLOTS
    this.#size = 0
  }

  #put(hash: number, place: number): void {
    const entries = this.#entries
    const mask = this.#slots - 1
    let slot = this.first(hash)
    while (entries[2 * slot + 1] !== EMPTY) slot = (slot + 1) & mask
    entries[2 * slot] = hash
    entries[2 * slot + 1] = place
  }

  #grow(): void {
    const before = this.#entries
    this.#slots *= 2
    this.#entries = noEntries(this.#slots)
    for (let at = 0; at < before.length; at += 2)
      if (before[at + 1] !== EMPTY) this.#put(before[at]!, before[at + 1]!)
  }
}

function noEntries(slots: number): Float64Array {
  return new Float64Array(2 * slots).fill(EMPTY)
}

/** 32 bits of the key's bytes from `from` to `to` (FNV-1a, begun with `seed`: clients choose keys, and must not choose runs). */
export function hashOf(bytes: Uint8Array, from: number, to: number, seed: number): number {
  let hash = seed
  for (let i = from; i < to; i++) hash = Math.imul(hash ^ bytes[i]!, 0x01000193)
  return hash
}

/** FNV's low bits follow from the bytes' low bits alone. */
function spread(hash: number): number {
  return hash ^ (hash >>> 15)
}

/** The rows last written or read that are too large for the segments of the cache: a few, each as the buffer that it came in, within a budget of bytes. */

class LargeRows {
  readonly #budgetBytes: number
  /** The one that was used last is the last. */
  readonly #rows = new Map<string, Uint8Array>()
  #bytes = 0

  constructor(budgetBytes: number) {
    this.#budgetBytes = budgetBytes
  }

  get bytes(): number {
    return this.#bytes
  }

  get(rowKey: Uint8Array): Uint8Array | undefined {
    if (this.#rows.size === 0) return undefined
    const key = keyText(rowKey)
    const row = this.#rows.get(key)
    if (row === undefined) return undefined
    this.#rows.delete(key)
    this.#rows.set(key, row)
    return row
  }

  set(rowKey: Uint8Array, row: Uint8Array): void {
    this.delete(rowKey)
    // What a row was cut from lives as long as it does.
    const bytes = row.buffer.byteLength
    if (bytes > this.#budgetBytes) return
    this.#rows.set(keyText(rowKey), row)
    this.#bytes += bytes
    for (const [key, oldest] of this.#rows) {
      if (this.#bytes <= this.#budgetBytes) break
      this.#drop(key, oldest)
    }
  }

  delete(rowKey: Uint8Array): void {
    if (this.#rows.size === 0) return
    const key = keyText(rowKey)
    const row = this.#rows.get(key)
    if (row !== undefined) this.#drop(key, row)
  }

  clear(): void {
    this.#rows.clear()
    this.#bytes = 0
  }

  #drop(key: string, row: Uint8Array): void {
    this.#rows.delete(key)
    this.#bytes -= row.buffer.byteLength
  }
}
