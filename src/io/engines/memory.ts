/**
 * The in-memory engine, with its row arena and sorted index. Rows survive a close and reopen but not the process, so
 * only replication makes them durable. Beyond `maxBytes` it is `full`, like a disk.
 */

import { setImmediate } from '../../common/real-timers.js'
import type { SideFile, Space } from '../../ports/disk.js'
import {
  type BatchOperation,
  type Completion,
  type Engine,
  EngineError,
  type ScanRange,
  type ScanResult,
  type ScanRow,
} from '../../ports/engine.js'
import { Gate } from './gate.js'

export class MemoryEngine implements Engine, Space {
  readonly name = 'memory'
  readonly #maxBytes: number
  readonly #gate = new Gate()
  readonly #rows: RowArena
  readonly #offsets: SortedOffsets
  #count = 0
  #due: (() => void)[] = []

  constructor(maxBytes: number) {
    this.#maxBytes = maxBytes
    this.#rows = new RowArena(maxBytes, (key, offset) => this.#offsets.set(key, offset))
    this.#offsets = new SortedOffsets((offset, key) => this.#rows.compare(offset, key))
  }

  open(done: Completion<void>): void {
    this.#later(() => {
      this.#gate.open()
      done(undefined)
    })
  }

  close(done: Completion<void>): void {
    if (this.#gate.isOpen) this.#gate.shut(() => this.#later(() => done(undefined)))
    else this.#refuse(done)
  }

  getMany(keys: readonly Uint8Array[], done: Completion<readonly (Uint8Array | undefined)[]>): void {
    this.#run(done, () => keys.map((key) => this.#get(key)))
  }

  batch(operations: readonly BatchOperation[], _sync: boolean, done: Completion<void>): void {
    this.#run(done, () => {
      if (growth(operations) > this.#freeBytes) {
        throw new EngineError('full', `the memory engine is full (${this.#maxBytes} bytes)`)
      }
      for (const operation of operations) {
        if (operation.type === 'put') this.#put(operation.key, operation.value)
        else this.#delete(operation.key)
      }
    })
  }

  scan(range: ScanRange, done: Completion<ScanResult>): void {
    this.#run(done, () => this.#collect(range))
  }

  size(done: Completion<number>): void {
    this.#later(() => done(undefined, Math.floor(this.#maxBytes * ROWS_SHARE) - this.#freeBytes))
  }

  measure(done: Completion<number>): void {
    this.#later(() => done(undefined, this.#freeBytes))
  }

  holdReserve(done: Completion<void>): void {
    this.#later(() => done(undefined))
  }

  releaseReserve(done: Completion<void>): void {
    this.#later(() => done(undefined))
  }

  get #freeBytes(): number {
    return Math.max(0, this.#rows.freeBytes - this.#count * OFFSET_BYTES)
  }

  #get(key: Uint8Array): Uint8Array | undefined {
    const offset = this.#offsets.get(key)
    return offset < 0 ? undefined : new Uint8Array(this.#rows.value(offset))
  }

  /** Adds the new row first, because that may move the old one. */
  #put(key: Uint8Array, value: Uint8Array): void {
    const before = this.#offsets.set(key, this.#rows.add(key, value))
    if (before < 0) this.#count++
    else this.#rows.remove(before)
  }

  #delete(key: Uint8Array): void {
    const before = this.#offsets.delete(key)
    if (before < 0) return
    this.#count--
    this.#rows.remove(before)
  }

  #collect(range: ScanRange): ScanResult {
    const rows: ScanRow[] = []
    let bytes = 0
    const { from, to, reverse } = range
    for (const offset of reverse ? this.#offsets.before(to) : this.#offsets.from(from)) {
      if (reverse ? this.#rows.compare(offset, from) < 0 : to && this.#rows.compare(offset, to) >= 0) break
      if (rows.length === range.maxRows || bytes >= range.maxBytes) return { rows, done: false }
      const key = new Uint8Array(this.#rows.key(offset))
      const value = new Uint8Array(this.#rows.value(offset))
      rows.push({ key, value })
      bytes += key.length + value.length
    }
    return { rows, done: true }
  }

  #run<T>(done: Completion<T>, call: () => T): void {
    if (!this.#gate.enter()) {
      this.#refuse(done)
      return
    }
    this.#later(() => {
      let result: T | undefined
      let failure: EngineError | undefined
      try {
        result = call()
      } catch (error) {
        if (!(error instanceof EngineError)) throw error
        failure = error
      }
      this.#gate.leave()
      done(failure, result as T)
    })
  }

  #refuse<T>(done: Completion<T>): void {
    this.#later(() => done(new EngineError('closed', 'the memory engine is not open'), undefined as T))
  }

  /** Runs the calls of a turn together after it, in order. */
  #later(run: () => void): void {
    if (this.#due.push(run) > 1) return
    setImmediate(() => {
      const due = this.#due
      this.#due = []
      for (const next of due) next()
    })
  }
}

/** The side file for the memory engine, which lasts as long as its rows. */
export class MemorySideFile implements SideFile {
  readonly #slots: [Uint8Array | undefined, Uint8Array | undefined] = [undefined, undefined]

  read(done: Completion<readonly [Uint8Array | undefined, Uint8Array | undefined]>): void {
    setImmediate(() => done(undefined, [copyOf(this.#slots[0]), copyOf(this.#slots[1])]))
  }

  write(slot: 0 | 1, bytes: Uint8Array, done: Completion<void>): void {
    this.#slots[slot] = new Uint8Array(bytes)
    setImmediate(() => done(undefined))
  }
}

/** The most that a batch can add. */
function growth(operations: readonly BatchOperation[]): number {
  let bytes = 0
  for (const operation of operations) {
    if (operation.type === 'put')
      bytes += HEAD_BYTES + operation.key.length + operation.value.length + OFFSET_BYTES
  }
  return bytes
}

function copyOf(bytes: Uint8Array | undefined): Uint8Array | undefined {
  return bytes === undefined ? undefined : new Uint8Array(bytes)
}

const SEGMENT_BYTES = 256 * 1024
const LARGE_BYTES = SEGMENT_BYTES / 8
/** An entry's header: key length, row length and a deleted flag. */
const HEAD_BYTES = 7
/** The share of memory that live rows may take. The rest is for gaps. */
const ROWS_SHARE = 3 / 4
/** Segments compacted per new segment: normally, and near the limit. */
const EMPTIED = 2
const EMPTIED_NEAR_BOUND = 8
/**
 * The fullest segment that is compacted: normally, and near the limit. There one always qualifies, because segments
 * average at most 3/4 full.
 */
const HALF = SEGMENT_BYTES / 2
const NEARLY_ALL = SEGMENT_BYTES * 0.9

interface Segment {
  readonly bytes: Buffer
  used: number
  /** Live bytes. */
  held: number
}

/**
 * Stores keys and rows in segments outside V8's heap. So their size is known exactly, their number is unlimited, and
 * the garbage collector never visits them.
 *
 * A replaced or removed row leaves a gap. With each new segment, the two emptiest are compacted if they are half
 * empty. Near the memory limit fuller ones are too. A large row has its own segment.
 *
 *     [##..#.][#####][.#....][##    ] ◀─ being filled
 *                       └ moved ──┘
 */
export class RowArena {
  readonly #maxBytes: number
  /** Called when compaction moves a row. */
  readonly #moved: (key: Uint8Array, offset: number) => void
  readonly #segments: (Segment | undefined)[] = []
  readonly #emptySlots: number[] = []
  #filling = -1
  #taken = 0
  #held = 0

  constructor(maxBytes: number, moved: (key: Uint8Array, offset: number) => void) {
    this.#maxBytes = maxBytes
    this.#moved = moved
  }

  /** The remaining capacity for rows, keys and headers. */
  get freeBytes(): number {
    return Math.max(0, Math.floor(this.#maxBytes * ROWS_SHARE) - this.#held)
  }

  /** Memory allocated for segments. */
  get takenBytes(): number {
    return this.#taken
  }

  /** Copies the row and returns its offset. */
  add(key: Uint8Array, value: Uint8Array): number {
    const bytes = HEAD_BYTES + key.length + value.length
    const slot = this.#slotFor(bytes)
    const segment = this.#segments[slot]!
    const at = segment.used
    segment.bytes.writeUInt16LE(key.length, at)
    segment.bytes.writeUInt32LE(value.length, at + 2)
    segment.bytes[at + 6] = 0
    segment.bytes.set(key, at + HEAD_BYTES)
    segment.bytes.set(value, at + HEAD_BYTES + key.length)
    segment.used += bytes
    segment.held += bytes
    this.#held += bytes
    return slot * SEGMENT_BYTES + at
  }

  remove(offset: number): void {
    const slot = Math.floor(offset / SEGMENT_BYTES)
    const segment = this.#segments[slot]!
    const at = offset % SEGMENT_BYTES
    const bytes = entryBytes(segment.bytes, at)
    segment.bytes[at + 6] = 1
    segment.held -= bytes
    this.#held -= bytes
    if (segment.held === 0 && slot !== this.#filling) this.#release(slot)
  }

  /** `key` and `value` return views that are valid until the arena next changes. */
  key(offset: number): Uint8Array {
    const { bytes } = this.#segments[Math.floor(offset / SEGMENT_BYTES)]!
    return keyAt(bytes, offset % SEGMENT_BYTES)
  }

  value(offset: number): Uint8Array {
    const { bytes } = this.#segments[Math.floor(offset / SEGMENT_BYTES)]!
    return valueAt(bytes, offset % SEGMENT_BYTES)
  }

  /** Negative if the key at `offset` sorts before `key`. */
  compare(offset: number, key: Uint8Array): number {
    const { bytes } = this.#segments[Math.floor(offset / SEGMENT_BYTES)]!
    const at = offset % SEGMENT_BYTES
    const length = bytes[at]! | (bytes[at + 1]! << 8)
    const from = at + HEAD_BYTES
    const shared = Math.min(length, key.length)
    for (let i = 0; i < shared; i++) {
      const difference = bytes[from + i]! - key[i]!
      if (difference !== 0) return difference
    }
    return length - key.length
  }

  #slotFor(bytes: number): number {
    if (bytes > LARGE_BYTES) return this.#take(bytes)
    if (!this.#fits(bytes)) {
      this.#fillAnother()
      this.#emptySome()
      // The moved rows may have filled the new segment.
      if (!this.#fits(bytes)) this.#fillAnother()
    }
    return this.#filling
  }

  #fits(bytes: number): boolean {
    const filling = this.#segments[this.#filling]
    return filling !== undefined && filling.used + bytes <= SEGMENT_BYTES
  }

  #fillAnother(): void {
    const before = this.#filling
    this.#filling = this.#take(SEGMENT_BYTES)
    if (this.#segments[before]?.held === 0) this.#release(before)
  }

  #emptySome(): void {
    const isNearBound = () => this.#taken + SEGMENT_BYTES > this.#maxBytes
    for (let emptied = 0; emptied < (isNearBound() ? EMPTIED_NEAR_BOUND : EMPTIED); emptied++) {
      const slot = this.#emptiest(isNearBound() ? NEARLY_ALL : HALF)
      if (slot === undefined) return
      this.#empty(slot)
    }
  }

  /** Returns the emptiest segment with fewer than `least` live bytes. */
  #emptiest(least: number): number | undefined {
    let found: number | undefined
    for (let slot = 0; slot < this.#segments.length; slot++) {
      const segment = this.#segments[slot]
      if (segment === undefined || segment.held >= least || slot === this.#filling) continue
      if (segment.bytes.length !== SEGMENT_BYTES) continue
      least = segment.held
      found = slot
    }
    return found
  }

  /** Moves the live rows to the current segment. Overflow into a new one is offset by freeing this one. */
  #empty(slot: number): void {
    const { bytes, used } = this.#segments[slot]!
    for (let at = 0; at < used; at += entryBytes(bytes, at)) {
      if (bytes[at + 6] !== 0) continue
      const key = keyAt(bytes, at)
      if (!this.#fits(entryBytes(bytes, at))) this.#fillAnother()
      this.#moved(key, this.add(key, valueAt(bytes, at)))
      this.#held -= entryBytes(bytes, at)
    }
    this.#release(slot)
  }

  #take(bytes: number): number {
    const slot = this.#emptySlots.pop() ?? this.#segments.length
    this.#segments[slot] = { bytes: Buffer.allocUnsafeSlow(bytes), used: 0, held: 0 }
    this.#taken += bytes
    return slot
  }

  #release(slot: number): void {
    this.#taken -= this.#segments[slot]!.bytes.length
    this.#segments[slot] = undefined
    this.#emptySlots.push(slot)
  }
}

function entryBytes(bytes: Buffer, at: number): number {
  return HEAD_BYTES + bytes.readUInt16LE(at) + bytes.readUInt32LE(at + 2)
}

function keyAt(bytes: Buffer, at: number): Uint8Array {
  const from = at + HEAD_BYTES
  return bytes.subarray(from, from + bytes.readUInt16LE(at))
}

function valueAt(bytes: Buffer, at: number): Uint8Array {
  const from = at + HEAD_BYTES + bytes.readUInt16LE(at)
  return bytes.subarray(from, from + bytes.readUInt32LE(at + 2))
}

const BLOCK_OFFSETS = 512
/** A smaller block is merged with its neighbour if both fit in half a block. */
const FEW_OFFSETS = BLOCK_OFFSETS / 8

/** The approximate size of an entry, given that blocks are 2/3 full. */
const OFFSET_BYTES = 12

interface Block {
  readonly offsets: Float64Array
  count: number
}

/**
 * Row offsets in key order, as a list of short sorted blocks. A lookup is two binary searches, and an insert shifts
 * at most one block.
 *
 * Blocks are typed arrays outside V8's heap, so millions of rows cost the garbage collector nothing. The keys stay in
 * the arena, where `compare` reads them.
 */
export class SortedOffsets {
  /** Negative if the key at `offset` sorts before `key`. */
  readonly #compare: (offset: number, key: Uint8Array) => number
  readonly #blocks: Block[] = [newBlock()]

  constructor(compare: (offset: number, key: Uint8Array) => number) {
    this.#compare = compare
  }

  /** Returns the key's offset, or -1. */
  get(key: Uint8Array): number {
    const block = this.#blocks[this.#blockOf(key)]!
    const at = this.#position(block, key)
    return this.#isAt(block, at, key) ? block.offsets[at]! : -1
  }

  /** Returns the previous offset, or -1. */
  set(key: Uint8Array, offset: number): number {
    const index = this.#blockOf(key)
    const block = this.#blocks[index]!
    const { offsets } = block
    const at = this.#position(block, key)
    if (this.#isAt(block, at, key)) {
      const before = offsets[at]!
      offsets[at] = offset
      return before
    }
    offsets.copyWithin(at + 1, at, block.count)
    offsets[at] = offset
    block.count++
    if (block.count === BLOCK_OFFSETS) this.#split(index)
    return -1
  }

  /** Returns the removed offset, or -1. */
  delete(key: Uint8Array): number {
    const index = this.#blockOf(key)
    const block = this.#blocks[index]!
    const { offsets } = block
    const at = this.#position(block, key)
    if (!this.#isAt(block, at, key)) return -1
    const offset = offsets[at]!
    offsets.copyWithin(at, at + 1, block.count)
    block.count--
    if (block.count < FEW_OFFSETS) this.#join(index)
    return offset
  }

  /** Yields the offsets of all keys at or after `key`. The set must not change meanwhile. */
  *from(key: Uint8Array): Generator<number> {
    let index = this.#blockOf(key)
    let at = this.#position(this.#blocks[index]!, key)
    for (; index < this.#blocks.length; index++, at = 0) {
      const { offsets, count } = this.#blocks[index]!
      for (; at < count; at++) yield offsets[at]!
    }
  }

  /** Like `from`, for the keys before `key`, or all, from the last to the first. */
  *before(key: Uint8Array | undefined): Generator<number> {
    const last = key === undefined ? this.#blocks.length - 1 : this.#blockOf(key)
    for (let index = last; index >= 0; index--) {
      const block = this.#blocks[index]!
      const end = key !== undefined && index === last ? this.#position(block, key) : block.count
      for (let at = end - 1; at >= 0; at--) yield block.offsets[at]!
    }
  }

  /** The last block whose first key is not after this one, else the first. */
  #blockOf(key: Uint8Array): number {
    let low = 0
    let high = this.#blocks.length - 1
    while (low < high) {
      const middle = (low + high + 1) >> 1
      if (this.#compare(this.#blocks[middle]!.offsets[0]!, key) <= 0) low = middle
      else high = middle - 1
    }
    return low
  }

  /** Where the key is in the block, or where it would go. */
  #position({ offsets, count }: Block, key: Uint8Array): number {
    let low = 0
    let high = count
    while (low < high) {
      const middle = (low + high) >> 1
      if (this.#compare(offsets[middle]!, key) < 0) low = middle + 1
      else high = middle
    }
    return low
  }

  #isAt({ offsets, count }: Block, at: number, key: Uint8Array): boolean {
    return at < count && this.#compare(offsets[at]!, key) === 0
  }

  #split(index: number): void {
    const block = this.#blocks[index]!
    const half = BLOCK_OFFSETS / 2
    const next = newBlock()
    next.offsets.set(block.offsets.subarray(half))
    next.count = block.count - half
    block.count = half
    this.#blocks.splice(index + 1, 0, next)
  }

  /**
   * Merges with a neighbour if both are small or one is empty. Blocks are found by their first key, so only a sole
   * block may be empty.
   */
  #join(index: number): void {
    const first = index + 1 < this.#blocks.length ? index : index - 1
    const [one, other] = [this.#blocks[first], this.#blocks[first + 1]]
    if (one === undefined || other === undefined) return
    const isOneEmpty = one.count === 0 || other.count === 0
    if (!isOneEmpty && one.count + other.count > BLOCK_OFFSETS / 2) return
    one.offsets.set(other.offsets.subarray(0, other.count), one.count)
    one.count += other.count
    this.#blocks.splice(first + 1, 1)
  }
}

function newBlock(): Block {
  return { offsets: new Float64Array(BLOCK_OFFSETS), count: 0 }
}
