/**
 * Caches recently written or read rows within a byte budget.
 *
 * Rows and their keys are copied into 1 MiB segments, and found through an index of plain numbers. Objects, strings
 * and maps that live for a few seconds are the worst case for the garbage collector (measured: a third of the CPU of a
 * put). Segments are filled in sequence, and an overwritten row leaves a gap:
 *
 *     oldest ─▶ [#..#.][##..#][#####][##...] ◀─ being filled
 *                └──┴─ copied ───────┘
 *
 * - The emptiest segment is compacted, by copying its rows, if it is sparse or if all gaps together have grown large
 *   beside the rows. So the memory follows the rows, whatever the budget. These rows move to a segment of their own:
 *   among new rows, which are often overwritten soon, they would be between gaps again.
 * - When the budget is used up, the oldest segment with gaps is compacted.
 * - If live rows take most of the budget, the oldest segment is evicted. Reading a row in the older half copies it
 *   forward.
 *
 * Returned bytes are never overwritten. Each entry has room for a *note*, in which listings keep what they have derived
 * from its row. A new row has an empty one, so no note outlives its row.
 *
 * New rows are built in place: `take` allocates in the current segment, `fit` returns the excess, and `set` indexes
 * the durable row without a copy. An allocation that is never set is wasted until its segment is freed.
 *
 * A key that the engine does not have is cached as an empty row. So the write of a new key, which follows its read,
 * need not look it up again.
 *
 * Rows too large for segments go to `LargeRows`, which has an eighth of the budget.
 */

import { latin1 } from '../../../common/encoding/bytes.js'
import type { RowMemory } from '../../../protocol/replica/row-memory.js'

const NO_ROW = new Uint8Array(0)
const MIN_SEGMENTS = 32
const LARGEST_SEGMENT_BYTES = 1024 * 1024
/** A row may take at most 1/4 of a segment, or it would evict too many small ones. */
const LARGEST_SHARE = 4
const INDEX_SHIFT = 24
const INDEXES = 2 ** (32 - INDEX_SHIFT)
/** Large rows get 1/8 of the budget. */
const LARGE_SHARE = 8
/** Nothing is evicted while live rows take less than this share of the budget. */
const KEPT_SHARE = 2 / 3
/** Fuller segments are not worth compacting. Below `KEPT_SHARE` an emptier one always exists. */
const FULL_SHARE = 3 / 4
/** Emptier segments are compacted right away. */
const SPARSE_SHARE = 1 / 12
/** Gaps may take this share of the live bytes. With evenly spread writes, each write then moves about one more row. */
const GAPS_SHARE = 1 / 3
/** Gaps of up to this many segments are not worth that work. */
const SPARE_SEGMENTS = 12
/** The most segments whose gaps one write closes, so that it does not hold up the node. */
const MOST_CLOSED = 16

/** A row key begins with 16 bits of a hash. Bucket and key follow, and only they are hashed here. */
const NAME_AT = 2
export const NOTE_BYTES = 24

/** Where an entry lies in a segment. Its row key follows its note. */
export interface CacheEntry {
  readonly bytes: Buffer
  readonly memory: ArrayBufferLike
  readonly noteAt: number
  readonly rowAt: number
  readonly end: number
}

export class RowCache implements RowMemory {
  readonly #segmentBytes: number
  readonly #maxSegments: number
  /** Indexed by slot. Free slots are undefined. */
  #segments: (Segment | undefined)[] = []
  #free: number[] = []
  #filling: Segment | undefined
  /** The previous segment. Rows built there may still be on their way to disk. */
  #before: Segment | undefined
  /** Takes the rows of segments whose gaps are closed. */
  #settling: Segment | undefined
  #generation = 0
  #liveBytes = 0
  /**
   * Maps keys to places (slot × segment size + offset of the entry). Sharded by the top bits of the hash, because one
   * index for millions of rows would take long to grow.
   */
  readonly #indexes: (RowIndex | undefined)[] = new Array(INDEXES).fill(undefined)
  readonly #large: LargeRows
  #seed = 0

  /** A tiny budget caches nothing. */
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

  /** True if new rows evict others. */
  get isFull(): boolean {
    return this.#held >= this.#maxSegments && !this.#keepsRows
  }

  /**
   * Returns bytes shared with the cache. With `isLeaving` the row is about to be replaced, so it is not copied
   * forward.
   */
  get(rowKey: Uint8Array, isLeaving = false): Uint8Array | 'absent' | undefined {
    const hash = hashOf(rowKey, NAME_AT, rowKey.length, this.#seed)
    const index = this.#indexOf(hash)
    const found = this.#find(index, rowKey, hash)
    if (found < 0) return this.#large.get(rowKey)
    const place = index.placeAt(found)
    const segment = this.#segmentOf(place)
    const row = segment.rowAt(place % this.#segmentBytes)
    if (!isLeaving && this.#isOld(segment)) this.set(rowKey, row)
    return row.length === 0 ? 'absent' : row
  }

  /** Finds a row without its row key, which costs an MD5. It leaves absent, large and old rows to `get`. */
  entryOf(bucket: Uint8Array, key: Uint8Array): CacheEntry | undefined {
    const ofBucket = hashOf(bucket, 0, bucket.length, Math.imul(this.#seed ^ bucket.length, FNV_PRIME))
    const hash = hashOf(key, 0, key.length, ofBucket)
    const index = this.#indexOf(hash)
    for (let slot = index.next(hash, index.first(hash)); slot >= 0; slot = index.next(hash, slot + 1)) {
      const place = index.placeAt(slot)
      const segment = this.#segmentOf(place)
      const entry = segment.entryAt(place % this.#segmentBytes, bucket, key)
      if (entry !== undefined) return entry.end === entry.rowAt || this.#isOld(segment) ? undefined : entry
    }
    return undefined
  }

  setAbsent(rowKey: Uint8Array): void {
    if (!this.#isTooLarge(rowKey.length)) this.set(rowKey, NO_ROW)
  }

  /** Caches the row: in place if it was built in a recent `take` for this key, else as a copy. */
  set(rowKey: Uint8Array, row: Uint8Array): void {
    if (this.#isTooLarge(rowKey.length + row.length)) {
      this.delete(rowKey)
      this.#large.set(rowKey, row)
      return
    }
    this.#large.delete(rowKey)
    const hash = hashOf(rowKey, NAME_AT, rowKey.length, this.#seed)
    const place = this.#placeOf(rowKey, row) ?? this.#copy(rowKey, row)
    // Look up after the copy, which may have moved or evicted the old row.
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

  take(rowKey: Uint8Array, bytes: number): Buffer {
    if (this.#isTooLarge(rowKey.length + bytes)) return Buffer.allocUnsafe(bytes)
    const segment = this.#segmentFor(rowKey.length + bytes)
    const at = segment.allocate(rowKey, bytes)
    return segment.bytes.subarray(at, at + bytes)
  }

  fit(rowKey: Uint8Array, buffer: Buffer, bytes: number): Buffer {
    const filling = this.#filling
    if (filling !== undefined && filling.memory === buffer.buffer) filling.shrinkLast(rowKey, buffer, bytes)
    return bytes === buffer.length ? buffer : buffer.subarray(0, bytes)
  }

  delete(rowKey: Uint8Array): void {
    const hash = hashOf(rowKey, NAME_AT, rowKey.length, this.#seed)
    const index = this.#indexOf(hash)
    const found = this.#find(index, rowKey, hash)
    if (found >= 0) {
      const before = index.placeAt(found)
      index.remove(found)
      this.#leave(before)
    }
    this.#large.delete(rowKey)
  }

  /** Clears the cache and sets the 32-bit hash seed, which keeps clients from choosing colliding keys. */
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
    this.#settling = undefined
    this.#liveBytes = 0
  }

  get #held(): number {
    return this.#segments.length - this.#free.length
  }

  get #keepsRows(): boolean {
    return this.#liveBytes <= KEPT_SHARE * this.#maxSegments * this.#segmentBytes
  }

  #isOld({ generation }: Segment): boolean {
    return this.#generation - generation >= this.#maxSegments / 2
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

  /** Returns the row's place if it was built for this key in the current or previous segment. */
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

  /** Marks the entry as live. */
  #enter(place: number): void {
    this.#liveBytes += this.#segmentOf(place).enter(place % this.#segmentBytes)
  }

  /** Marks the entry as dead. */
  #leave(place: number): void {
    const segment = this.#segmentOf(place)
    this.#liveBytes -= segment.leave(place % this.#segmentBytes)
    if (segment.liveBytes === 0 && this.#isFinished(segment)) this.#drop(segment)
  }

  #isFinished(segment: Segment): boolean {
    return segment !== this.#filling && segment !== this.#before && segment !== this.#settling
  }

  #add(generation: number): Segment {
    const segment = new Segment(this.#segmentBytes, this.#free.pop() ?? this.#segments.length, generation)
    this.#segments[segment.slot] = segment
    return segment
  }

  #drop(segment: Segment): void {
    this.#segments[segment.slot] = undefined
    this.#free.push(segment.slot)
  }

  /** Returns the current segment, or a new one if the bytes do not fit. */
  #segmentFor(bytes: number): Segment {
    const wanted = HEAD_BYTES + bytes + ENTRY_BYTES
    let filling = this.#filling
    for (let left = MOST_CLOSED; filling === undefined || !filling.fits(wanted);) {
      filling = this.#beginSegment()
      while (left > 0 && this.#closeGaps()) left--
    }
    return filling
  }

  #beginSegment(): Segment {
    const before = this.#before
    this.#before = this.#filling
    if (before?.liveBytes === 0) this.#drop(before)
    const keepsRows = this.#keepsRows
    const most = keepsRows ? FULL_SHARE * this.#segmentBytes : Number.POSITIVE_INFINITY
    const oldest = this.#held < this.#maxSegments ? undefined : this.#least('generation', most)
    const filling = this.#add(++this.#generation)
    this.#filling = filling
    if (oldest !== undefined) this.#empty(oldest, keepsRows ? () => filling : undefined)
    return filling
  }

  /** Returns the oldest or the emptiest of the finished segments with at most `mostBytes` live bytes. */
  #least(by: 'generation' | 'liveBytes', mostBytes: number): Segment | undefined {
    let least: Segment | undefined
    for (const segment of this.#segments) {
      if (segment === undefined || !this.#isFinished(segment)) continue
      if (segment.liveBytes <= mostBytes && (least === undefined || segment[by] < least[by])) least = segment
    }
    return least
  }

  /** Compacts the emptiest segment. False if that is not needed. */
  #closeGaps(): boolean {
    const gapBytes = this.#held * this.#segmentBytes - this.#liveBytes
    const isLoose = gapBytes > Math.max(GAPS_SHARE * this.#liveBytes, SPARE_SEGMENTS * this.#segmentBytes)
    const emptiest = this.#least('liveBytes', (isLoose ? FULL_SHARE : SPARSE_SHARE) * this.#segmentBytes)
    if (emptiest === undefined) return false
    this.#empty(emptiest, (bytes) => {
      if (!this.#settling?.fits(bytes)) this.#settling = this.#add(this.#generation)
      return this.#settling
    })
    return true
  }

  /** Moves each live row to the segment that `roomFor` gives for its size, or evicts them all. */
  #empty(segment: Segment, roomFor: ((bytes: number) => Segment) | undefined): void {
    const first = segment.slot * this.#segmentBytes
    for (const at of segment.live()) {
      const hash = hashOf(segment.bytes, at + HEAD_BYTES + NAME_AT, segment.keyEndAt(at), this.#seed)
      const index = this.#indexOf(hash)
      const found = index.slotOf(hash, first + at)
      if (found < 0) continue
      const into = roomFor?.(segment.sizeAt(at))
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

/** The approximate size of an entry in the index. */
const ENTRY_BYTES = 40
/** The two lengths and the note, in front of key and row. */
const NOTE_AT = 6
const HEAD_BYTES = NOTE_AT + NOTE_BYTES
const FNV_PRIME = 0x01000193
/** A bit in the upper byte of the key length: the index points to this entry. */
const LIVE = 0x80

/**
 * An append-only block of cache entries. Keys and rows are never overwritten.
 *
 *     [row length u32][key length and live bit u16][note][key][row] …
 */
class Segment {
  readonly bytes: Buffer
  readonly memory: ArrayBufferLike
  /** The position in the cache's list of segments. */
  readonly slot: number
  /** Counts up with each new segment. */
  readonly generation: number
  /** The size of the live entries, including their share of the index. */
  liveBytes = 0
  #used = 0
  #rows = 0

  constructor(bytes: number, slot: number, generation: number) {
    this.bytes = Buffer.allocUnsafeSlow(bytes)
    this.memory = this.bytes.buffer
    this.slot = slot
    this.generation = generation
  }

  /** `bytes` includes headers and index overhead. */
  fits(bytes: number): boolean {
    return this.#used + this.#rows * ENTRY_BYTES + bytes <= this.bytes.length
  }

  /** Appends a header and the key. Returns the offset for the row. */
  allocate(rowKey: Uint8Array, rowBytes: number): number {
    const { bytes } = this
    const at = this.#used
    setRowBytes(bytes, at, rowBytes)
    bytes[at + 4] = rowKey.length & 0xff
    bytes[at + 5] = rowKey.length >> 8
    const from = at + HEAD_BYTES
    for (let i = at + NOTE_AT; i < from; i++) bytes[i] = 0
    for (let i = 0; i < rowKey.length; i++) bytes[from + i] = rowKey[i]!
    this.#used = from + rowKey.length + rowBytes
    this.#rows++
    return from + rowKey.length
  }

  /** Shrinks `buffer` to `rowBytes` if it was the last allocation. Zero removes the entry. */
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

  /** Returns the offset of the copy. */
  copyEntry(other: Segment, from: number): number {
    const at = this.#used
    const end = from + other.#entryBytesAt(from)
    this.#used += other.bytes.copy(this.bytes, at, from, end)
    this.#rows++
    return at
  }

  /** With its share of the index. */
  sizeAt(at: number): number {
    return ENTRY_BYTES + this.#entryBytesAt(at)
  }

  /** Marks the entry as live and returns its size. */
  enter(at: number): number {
    this.bytes[at + 5]! |= LIVE
    const bytes = this.sizeAt(at)
    this.liveBytes += bytes
    return bytes
  }

  /** Marks the entry as dead and returns its size. */
  leave(at: number): number {
    this.bytes[at + 5]! &= ~LIVE
    const bytes = this.sizeAt(at)
    this.liveBytes -= bytes
    return bytes
  }

  /** Yields the offsets of the live entries. */
  *live(): Generator<number> {
    for (let at = 0; at < this.#used; at += this.#entryBytesAt(at))
      if ((this.bytes[at + 5]! & LIVE) !== 0) yield at
  }

  rowAt(at: number): Buffer {
    const from = this.keyEndAt(at)
    return this.bytes.subarray(from, from + rowBytesAt(this.bytes, at))
  }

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

  /** Undefined if the entry has another bucket or key. */
  entryAt(at: number, bucket: Uint8Array, key: Uint8Array): CacheEntry | undefined {
    const { bytes, memory } = this
    const rowAt = this.keyEndAt(at)
    let from = at + HEAD_BYTES + NAME_AT
    if (bytes[from++] !== bucket.length || rowAt - from !== bucket.length + key.length) return undefined
    for (let i = 0; i < bucket.length; i++) if (bytes[from++] !== bucket[i]) return undefined
    for (let i = 0; i < key.length; i++) if (bytes[from++] !== key[i]) return undefined
    return { bytes, memory, noteAt: at + NOTE_AT, rowAt, end: rowAt + rowBytesAt(bytes, at) }
  }

  /** Returns the offset of the row's entry, if it was built here for this key. */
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

const EMPTY = -1
const MIN_SLOTS = 64

/**
 * An open-addressing hash table in a flat array, from key hashes to places. It allocates no objects per row: with a
 * `Map`, garbage collection cost more than all lookups together.
 *
 * It stores only hashes, so the caller must compare the key at each place.
 */
export class RowIndex {
  /** Pairs of hash and place, adjacent for cache locality. The place of a free slot is EMPTY. */
  #entries = noEntries(MIN_SLOTS)
  #slots = MIN_SLOTS
  #size = 0

  get size(): number {
    return this.#size
  }

  /** Probes from slot `from` for this hash. Returns -1 at the first free slot. */
  next(hash: number, from: number): number {
    const entries = this.#entries
    const mask = this.#slots - 1
    for (let slot = from & mask; entries[2 * slot + 1] !== EMPTY; slot = (slot + 1) & mask)
      if (entries[2 * slot] === hash) return slot
    return -1
  }

  /** The slot where probing for a hash begins. */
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

  /** The key must not be in the index. */
  add(hash: number, place: number): void {
    if (2 * (this.#size + 1) > this.#slots) this.#grow()
    this.#put(hash, place)
    this.#size++
  }

  /** Backward-shift deletion: entries up to the next free slot move as close to their home slots as they can. */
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

/** 32-bit FNV-1a of a byte range. It is seeded so that clients cannot choose colliding keys. */
export function hashOf(bytes: Uint8Array, from: number, to: number, seed: number): number {
  let hash = seed
  for (let i = from; i < to; i++) hash = Math.imul(hash ^ bytes[i]!, FNV_PRIME)
  return hash
}

/** Mixes in the high bits, because FNV's low bits depend only on the low bits of the input. */
function spread(hash: number): number {
  return hash ^ (hash >>> 15)
}

/** An LRU cache with a byte budget for rows too large for segments. Rows stay in their original buffers. */
class LargeRows {
  readonly #budgetBytes: number
  /** Ordered from least to most recently used. */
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
    const key = latin1(rowKey)
    const row = this.#rows.get(key)
    if (row === undefined) return undefined
    this.#rows.delete(key)
    this.#rows.set(key, row)
    return row
  }

  set(rowKey: Uint8Array, row: Uint8Array): void {
    this.delete(rowKey)
    // A row keeps its whole underlying buffer alive.
    const bytes = row.buffer.byteLength
    if (bytes > this.#budgetBytes) return
    this.#rows.set(latin1(rowKey), row)
    this.#bytes += bytes
    for (const [key, oldest] of this.#rows) {
      if (this.#bytes <= this.#budgetBytes) break
      this.#drop(key, oldest)
    }
  }

  delete(rowKey: Uint8Array): void {
    if (this.#rows.size === 0) return
    const key = latin1(rowKey)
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
