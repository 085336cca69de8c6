/**
 * The hash trees (Merkle trees) of this node's rows: their shape, their updates and their rebuilding (paper 4.7).
 *
 * A tree is a sum over rows. A commit subtracts the old row's digest and adds the new one's, without reading anything.
 * So every commit must know exactly which row it replaces:
 *
 * - Only the key queue writes rows. It reads the row once, and each flush then replaces the row of the previous flush,
 *   durable or not, since batches land in order. That is `before` of its commit. Merges, repairs and replayed hints
 *   are ordinary commits, and two flushes in flight are two commits in order.
 * - A tree changes only after the commit has landed, so a failed row is in no tree. A failure also fails the later
 *   flushes and their key queues. New queues read from the disk.
 * - The failed batch may or may not be on disk (the guard finds out after the fence), so the trees of its partitions
 *   become *stale*. So does the tree of an unreadable row that is overwritten, whose digest is unknown.
 * - A drop is a commit without a new row.
 *
 * A stale tree is emptied and rebuilt by a scan, page by page, while commits go on:
 *
 *     rows in key order    [ scanned, in the tree ] cursor [ page in flight ][ not scanned yet ]
 *     a commit here          updates the tree                is remembered     is left to the scan
 *
 * A page shows the database at some moment during its read. For rows committed in that time, the commit overrides the
 * page. The guard never shows a row of a batch that has not landed, and reports a landed batch before any page that
 * waited for it.
 *
 * If a scan ever missed a row, no commit would correct the tree. Every tree is therefore also rebuilt periodically.
 */

import { limits } from '../../common/limits.js'
import {
  digestOf,
  KernelError,
  type MerkleShape,
  merkleBytes,
  merkleClear,
  merkleCommit,
  merkleCreate,
  merkleDiffer,
  merkleFreeWith,
  merkleLevel,
  merklePack,
  merklePackBound,
  merkleRows,
  merkleSegment,
  merkleSplit,
  merkleUnpack,
  packedRanges,
} from '../../kernel/index.js'

const READY = 0
const STALE = 1
const BUILDING = 2

const NODE_BYTES = 16
const NOTHING = new Uint8Array(0)
/** Segments of one page on the disk: 72 KiB when all hold rows. */
const PAGE_SEGMENTS = 4096

/** Some segments of one tree, as they are saved on disk. */
export interface TreePage {
  /** The number of its first segment, counted over the whole ring. */
  readonly first: number
  readonly packed: Uint8Array
}

/** The result of one scanned page. */
export interface Scanned {
  /** The rows that were added to trees, in their present state. */
  readonly rows: readonly ScannedRow[]
  /** Partitions that this page completed. */
  readonly ready: readonly number[]
}

const NOTHING_SCANNED: Scanned = { rows: [], ready: [] }

export class Trees {
  #shape: RingShape
  /** Updates that the kernel rejected. Each indicates a bug, and caused a rebuild of all trees. */
  faults = 0
  /** Kernel handles by partition; a tree that never held a row is not there. */
  readonly #handles = new Map<number, number>()
  #states: Uint8Array
  #stale: number
  /** Partitions with unreadable rows, each with a serial number; 0 once the rows are given up. */
  #unreadableMarks = new Map<number, number>()
  #lastMark = 0
  #scan: TreeScan | undefined
  /** Commits not yet in their trees: [row key, before, after] … */
  #rows: Uint8Array[] = []
  #places = new Uint32Array(limits.treeUpdates)
  #waiting = 0

  /** `isEmpty`: no row was ever written here, so the trees are right as they are. */
  constructor(partitions: number, isEmpty: boolean) {
    this.#shape = new RingShape(partitions)
    this.#states = new Uint8Array(partitions).fill(isEmpty ? READY : STALE)
    this.#stale = isEmpty ? 0 : partitions
    merkleFreeWith(this, new HandleValues(this.#handles))
  }

  get shape(): RingShape {
    return this.#shape
  }

  /**
   * Splits each tree for a larger number of partitions. No row is read, and a running scan continues. Work that refers
   * to old partition numbers must have ended.
   */
  split(partitions: number): void {
    const bits = Math.log2(partitions) - this.shape.partitionBits
    if (bits <= 0) return
    this.flush()
    const parts = 2 ** bits
    const trees = [...this.#handles]
    this.#handles.clear()
    for (const [partition, tree] of trees)
      for (const [part, child] of merkleSplit(tree, bits)) this.#handles.set(partition * parts + part, child)
    const before = this.#states
    this.#shape = new RingShape(partitions)
    this.#states = Uint8Array.from(
      { length: partitions },
      (_, partition) => before[Math.floor(partition / parts)]!,
    )
    this.#stale *= parts
    const marks = [...this.#unreadableMarks].flatMap(([partition, mark]) =>
      numbers(partition * parts, parts).map((part) => [part, mark] as const),
    )
    this.#unreadableMarks = new Map(marks)
    this.#scan?.split(parts)
  }

  /** The number of partitions whose trees are stale or being built. */
  get stale(): number {
    return this.#stale
  }

  isReady(partition: number): boolean {
    return this.#states[partition] === READY
  }

  /** True if a row was unreadable when this tree was built, so the tree is incomplete. */
  hasUnreadableRows(partition: number): boolean {
    return this.unreadableMarkOf(partition) !== undefined
  }

  /** The same, even if those rows were given up. They are still on disk, and may become readable. */
  leavesOutRows(partition: number): boolean {
    return this.#unreadableMarks.has(partition)
  }

  /** A number that changes whenever a scan finds an unreadable row in this partition. */
  unreadableMarkOf(partition: number): number | undefined {
    return this.#unreadableMarks.get(partition) || undefined
  }

  /** Call if no other node has anything of the unreadable rows. The tree counts as complete until its next rebuild. */
  clearUnreadableMark(partition: number, mark: number): void {
    if (this.#unreadableMarks.get(partition) === mark) this.#unreadableMarks.set(partition, 0)
  }

  /** A row was committed; `after` undefined: dropped. Bytes must stay as they are until the end of the turn. */
  committed(
    rowKey: Uint8Array,
    before: Uint8Array | undefined | 'unreadable',
    after: Uint8Array | undefined,
  ): void {
    const partition = this.shape.partitionOf(rowKey)
    const state = this.#states[partition]
    if (state === STALE) return
    if (state === BUILDING && !this.#scan!.hasPassed(rowKey)) this.#scan!.committed(rowKey, after)
    else if (before === 'unreadable') this.invalidate(rowKey)
    else this.#update(partition, rowKey, before ?? NOTHING, after ?? NOTHING)
  }

  /** Marks a row's tree as stale, as when the outcome of its commit is unknown. */
  invalidate(rowKey: Uint8Array): void {
    this.invalidatePartition(this.shape.partitionOf(rowKey))
  }

  invalidatePartition(partition: number): void {
    if (this.#states[partition] === STALE) return
    this.flush()
    if (this.#states[partition] === READY) this.#stale++
    this.#states[partition] = STALE
    this.#clear(partition)
  }

  invalidateAll(): void {
    for (let partition = 0; partition < this.shape.partitions; partition++)
      this.invalidatePartition(partition)
  }

  /** Applies all pending commits in one native call. Runs before any read of a tree, and at the end of a turn. */
  flush(): void {
    if (this.#waiting === 0) return
    const [places, rows] = [this.#places.subarray(0, this.#waiting), this.#rows]
    this.#waiting = 0
    this.#rows = []
    try {
      merkleCommit(places, rows)
    } catch (error) {
      if (!(error instanceof KernelError)) throw error
      this.faults++
      this.invalidateAll()
    }
  }

  /** The roots of these partitions, 16 bytes each. */
  roots(partitions: readonly number[]): Buffer {
    this.flush()
    const out = Buffer.alloc(partitions.length * NODE_BYTES)
    partitions.forEach((partition, index) => {
      const tree = this.#handles.get(partition)
      if (tree !== undefined) merkleLevel(tree, 0, 0, 1, out.subarray(index * NODE_BYTES))
    })
    return out
  }

  /** The nodes right below a node. */
  below(partition: number, level: number, node: number): Buffer {
    this.flush()
    const fan = this.shape.fan(level)
    const out = Buffer.alloc(fan * NODE_BYTES)
    const tree = this.#handles.get(partition)
    if (tree !== undefined) merkleLevel(tree, level + 1, node * fan, fan, out)
    return out
  }

  /** Which of the nodes right below a node differ from a peer's. */
  differing(partition: number, level: number, node: number, theirs: Uint8Array): Uint32Array {
    this.flush()
    return merkleDiffer(this.#tree(partition), level + 1, node * this.shape.fan(level), theirs)
  }

  /** The segment of a row key, counted over the whole ring. */
  segmentOf(rowKey: Uint8Array): number {
    const partition = this.shape.partitionOf(rowKey)
    return this.shape.ringSegment(partition, merkleSegment(this.#tree(partition), rowKey))
  }

  /** Rows of a partition, as far as they are in its tree. */
  rowsOf(partition: number): number {
    this.flush()
    const tree = this.#handles.get(partition)
    return tree === undefined ? 0 : merkleRows(tree)
  }

  /** True if the tree is whole, and has no row. */
  isEmpty(partition: number): boolean {
    return this.isReady(partition) && !this.leavesOutRows(partition) && this.rowsOf(partition) === 0
  }

  /** Bytes of the objects of these rows. */
  bytesOf(partition: number): number {
    this.flush()
    const tree = this.#handles.get(partition)
    return tree === undefined ? 0 : merkleBytes(tree)
  }

  /** The rows and bytes of each range of a partition that has rows. `range` counts over the whole ring. */
  rangesOf(partition: number): { range: number; rows: number; bytes: number }[] {
    this.flush()
    const tree = this.#handles.get(partition)
    if (tree === undefined) return []
    const segments = 2 ** this.shape.segmentBits
    const count = Math.min(segments, PAGE_SEGMENTS)
    const buffer = Buffer.allocUnsafe(merklePackBound(count))
    return numbers(0, segments / count)
      .flatMap((page) => [...packedRanges(buffer.subarray(0, merklePack(tree, page * count, count, buffer)))])
      .map((held) => ({ ...held, range: partition * this.shape.rangesPerPartition + held.range }))
  }

  /** The next page to scan, if a tree needs building. Call `scanned` before asking again. */
  nextScan(): ScanRequest | undefined {
    if (this.#scan === undefined) this.#beginScan()
    return this.#scan?.nextPage()
  }

  /** Takes the requested page. Undefined means that the read failed and the page will be requested again. */
  scanned(page: ScannedPage | undefined): Scanned {
    const scan = this.#scan
    if (scan === undefined) return NOTHING_SCANNED
    this.flush()
    const { rows, unreadable } = scan.take(page)
    for (const rowKey of unreadable)
      this.#unreadableMarks.set(this.shape.partitionOf(rowKey), ++this.#lastMark)
    // Skip partitions invalidated meanwhile: their commits are not tracked, and they will be scanned again.
    const built = rows.filter(({ rowKey }) => this.#states[this.shape.partitionOf(rowKey)] === BUILDING)
    for (const { rowKey, row } of built) this.#update(this.shape.partitionOf(rowKey), rowKey, NOTHING, row)
    this.flush()
    return { rows: built, ready: this.#finish(scan) }
  }

  /**
   * The pages to save at a clean stop; none unless all trees are ready. A page's bytes are valid until the next is
   * taken.
   */
  *pages(): Generator<TreePage> {
    this.flush()
    if (this.#stale > 0) return
    const segments = 2 ** this.shape.segmentBits
    const count = Math.min(segments, PAGE_SEGMENTS)
    const buffer = Buffer.allocUnsafe(merklePackBound(count))
    for (const [partition, tree] of this.#handles) {
      for (let first = 0; first < segments; first += count) {
        const packed = buffer.subarray(0, merklePack(tree, first, count, buffer))
        if (packed.length > 0) yield { first: this.shape.ringSegment(partition, first), packed }
      }
    }
  }

  /** The first segments of all pages that there may be. */
  get pageStarts(): number[] {
    const step = Math.min(2 ** this.shape.segmentBits, PAGE_SEGMENTS)
    const total = this.shape.partitions * 2 ** this.shape.segmentBits
    return numbers(0, total / step).map((index) => index * step)
  }

  /** Loads saved pages, before the first commit. If they are malformed it returns false and all trees stay stale. */
  restore(pages: readonly TreePage[]): boolean {
    try {
      for (const { first, packed } of pages) {
        const partition = this.shape.partitionOfSegment(first)
        merkleUnpack(this.#tree(partition), first - this.shape.ringSegment(partition, 0), packed)
      }
    } catch (error) {
      if (!(error instanceof KernelError)) throw error
      for (const tree of this.#handles.values()) merkleClear(tree)
      return false
    }
    this.#states.fill(READY)
    this.#stale = 0
    return true
  }

  #update(partition: number, rowKey: Uint8Array, before: Uint8Array, after: Uint8Array): void {
    if (this.#waiting === limits.treeUpdates) this.flush()
    this.#places[this.#waiting++] = this.#tree(partition)
    this.#rows.push(rowKey, before, after)
  }

  #tree(partition: number): number {
    let tree = this.#handles.get(partition)
    if (tree === undefined) {
      tree = merkleCreate(this.shape.of(partition))
      this.#handles.set(partition, tree)
    }
    return tree
  }

  #clear(partition: number): void {
    const tree = this.#handles.get(partition)
    if (tree !== undefined) merkleClear(tree)
  }

  /** One scan for the first run of stale partitions. */
  #beginScan(): void {
    const first = this.#states.indexOf(STALE)
    if (first < 0) return
    let end = first
    while (this.#states[end] === STALE) {
      this.#unreadableMarks.delete(end)
      this.#states[end++] = BUILDING
    }
    this.#scan = new TreeScan(first, end, this.shape.startOf(first)!, this.shape.startOf(end))
  }

  /** Marks the trees that the cursor has passed as ready, and returns their partitions. */
  #finish(scan: TreeScan): number[] {
    const ready: number[] = []
    const end = scan.cursor === undefined ? scan.end : this.shape.partitionOf(scan.cursor)
    for (; scan.first < end; scan.first++) {
      if (this.#states[scan.first] !== BUILDING) continue
      this.#states[scan.first] = READY
      this.#stale--
      ready.push(scan.first)
    }
    if (scan.cursor === undefined) this.#scan = undefined
    return ready
  }
}

function numbers(first: number, count: number): number[] {
  return Array.from({ length: count }, (_, index) => first + index)
}

/** A live view of a map's handles. It keeps the map alive, but not the map's owner. */
class HandleValues implements Iterable<number> {
  readonly #handles: ReadonlyMap<number, number>

  constructor(handles: ReadonlyMap<number, number>) {
    this.#handles = handles
  }

  [Symbol.iterator](): Iterator<number> {
    return this.#handles.values()
  }
}

/** 16 bytes over roots: what two replicas compare first. */
export function digestOfRoots(roots: Uint8Array): Buffer {
  return Buffer.from(digestOf(roots).buffer)
}

/** A page of rows to be read, in order of their keys. */
export interface ScanRequest {
  readonly from: Uint8Array
  /** Exclusive; undefined = to the end. */
  readonly to: Uint8Array | undefined
}

export interface ScannedPage {
  readonly rows: readonly { readonly rowKey: Uint8Array; readonly row: Uint8Array | 'unreadable' }[]
  /** Where to go on; undefined = the range is finished. */
  readonly next: Uint8Array | undefined
}

/** A readable row. */
export interface ScannedRow {
  readonly rowKey: Uint8Array
  readonly row: Uint8Array
}

/** One scan over adjacent partitions whose trees are being built. The head of this file explains why commits may go on. */
export class TreeScan {
  /** The first partition that is not behind the cursor, and the one after the last. */
  first: number
  end: number
  readonly #to: Uint8Array | undefined
  #cursor: Uint8Array | undefined
  /** Rows committed or dropped since the page in flight was requested, by key. Undefined if no page is in flight. */
  #since: Map<string, { readonly rowKey: Uint8Array; readonly row: Uint8Array | undefined }> | undefined

  constructor(first: number, end: number, from: Uint8Array, to: Uint8Array | undefined) {
    this.first = first
    this.end = end
    this.#cursor = from
    this.#to = to
  }

  /** Rows before this key are in the trees; undefined: all are. */
  get cursor(): Uint8Array | undefined {
    return this.#cursor
  }

  hasPassed(rowKey: Uint8Array): boolean {
    return this.#cursor === undefined || Buffer.compare(rowKey, this.#cursor) < 0
  }

  /** A row that the cursor has not passed. */
  committed(rowKey: Uint8Array, row: Uint8Array | undefined): void {
    const since = this.#since
    if (since === undefined) return
    since.set(Buffer.from(rowKey).toString('latin1'), { rowKey, row })
    // Too many to remember: discard this page and request it again.
    if (since.size > limits.treeUpdates) this.#since = undefined
  }

  /** Each partition has become `parts` partitions. Row keys are unchanged. */
  split(parts: number): void {
    this.first *= parts
    this.end *= parts
  }

  nextPage(): ScanRequest | undefined {
    if (this.#cursor === undefined) return undefined
    this.#since = new Map()
    return { from: this.#cursor, to: this.#to }
  }

  /** Returns the rows to add to trees and the unreadable keys, and moves the cursor past them. */
  take(page: ScannedPage | undefined): {
    readonly rows: readonly ScannedRow[]
    readonly unreadable: readonly Uint8Array[]
  } {
    const since = this.#since
    this.#since = undefined
    const rows: ScannedRow[] = []
    const unreadable: Uint8Array[] = []
    if (page === undefined || since === undefined) return { rows, unreadable }
    for (const { rowKey, row } of page.rows) {
      if (since.has(Buffer.from(rowKey).toString('latin1'))) continue
      if (row === 'unreadable') unreadable.push(rowKey)
      else rows.push({ rowKey, row })
    }
    this.#cursor = page.next
    for (const { rowKey, row } of since.values()) {
      if (row !== undefined && this.hasPassed(rowKey)) rows.push({ rowKey, row })
    }
    return { rows, unreadable }
  }
}

export const RING_BITS = 20
export const FAN_BITS = 3

/** Hash bits at the start of a row key. Rows with the same prefix are adjacent; the remaining bits pick their segments. */
const ROW_KEY_BITS = 16
const SEGMENTS_PER_RANGE = 2 ** (RING_BITS - ROW_KEY_BITS)

/**
 * The shape of a ring's trees. Partition and segment share a fixed number of hash bits, so doubling the partitions
 * halves each tree, segment for segment.
 *
 *     20 bits of hash   [ partition, log2 Q ][ segment ]        a million segments, whatever Q is
 *
 * The fan-out is eight. Finding one row costs eight nodes of 16 bytes per level: with Q = 256, four levels and 512
 * bytes. A fan-out of 16 would cost 768 bytes, and one of 4 more round trips.
 */
export class RingShape {
  readonly partitions: number
  readonly partitionBits: number
  readonly segmentBits: number
  /** Levels below the root. */
  readonly depth: number

  /** `partitions`: a power of two up to 65,536. */
  constructor(partitions: number) {
    this.partitions = partitions
    this.partitionBits = Math.log2(partitions)
    this.segmentBits = RING_BITS - this.partitionBits
    this.depth = Math.ceil(this.segmentBits / FAN_BITS)
  }

  of(partition: number): MerkleShape {
    const { partitionBits, segmentBits } = this
    return { partition, partitionBits, segmentBits, fanBits: FAN_BITS }
  }

  partitionOf(rowKey: Uint8Array): number {
    return ((rowKey[0]! << 8) | rowKey[1]!) >>> (ROW_KEY_BITS - this.partitionBits)
  }

  /** Ranges of row keys (see `rangeOfSegment`) in a partition; at least one. */
  get rangesPerPartition(): number {
    return 2 ** (ROW_KEY_BITS - this.partitionBits)
  }

  /** Nodes of a level. */
  width(level: number): number {
    return 2 ** Math.min(level * FAN_BITS, this.segmentBits)
  }

  /** Nodes right below each node of a level. */
  fan(level: number): number {
    return this.width(level + 1) / this.width(level)
  }

  /** The number of a segment, counted over the whole ring. */
  ringSegment(partition: number, segment: number): number {
    return partition * 2 ** this.segmentBits + segment
  }

  partitionOfSegment(ringSegment: number): number {
    return Math.floor(ringSegment / 2 ** this.segmentBits)
  }

  /** Where a partition's rows begin; undefined = behind the last. */
  startOf(partition: number): Uint8Array | undefined {
    return startOfRange(partition * 2 ** (ROW_KEY_BITS - this.partitionBits))
  }
}

/** The range of row keys that holds a segment's rows, mixed with those of its neighbours. */
export function rangeOfSegment(ringSegment: number): number {
  return Math.floor(ringSegment / SEGMENTS_PER_RANGE)
}

/** Where a range's rows begin; undefined = behind the last. */
export function startOfRange(range: number): Uint8Array | undefined {
  return range < 2 ** ROW_KEY_BITS ? Uint8Array.of(range >> 8, range & 0xff) : undefined
}
