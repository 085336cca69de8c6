/**
 * The hash trees of this node's rows (paper 4.7), kept current with every row that is committed.
 *
 * A tree is a sum over rows, so a commit takes the digest of the row before out and puts that of the new one in, and nothing is
 * read. All rests on one thing: *what is taken out is what was put in*. So who knows, for every commit, which row it replaces?
 *
 * - The key's lane does, and nobody else writes rows. It reads the row once, and from then on each flush replaces what the flush before
 *   has written, durable by then or not: batches land in the order of the flushes. Hence `before` of a lane's commit. Merges, repairs
 *   and handoffs are commits like any other; two flushes of a lane under way are two commits, in order.
 * - A tree changes when its commit has landed, not before: a row that fails is in no tree. After a failure the flushes behind it fail too, and
 *   the lanes with them; new ones read what is on the disk.
 * - Of the one batch that failed nobody knows whether it is there (the fence lets the guard find out later). Its partitions' trees are
 *   *stale* from then on. So are all of them where the reopened database has lost rows, and the one of a row that was unreadable when it was
 *   written over: what it had put in is unknown.
 * - A drop is a commit without a row after it.
 *
 * A stale tree is emptied and built anew by scanning, page after page, while commits go on:
 *
 *     rows in key order    [ scanned, in the tree ] cursor [ page under way ][ not yet ]
 *     a commit here          replaces in the tree          is remembered       is nothing: the scan will see it
 *
 * A page shows the database as of some moment while it was under way. So of rows that were committed in that time, what the commit left
 * counts, not what the page shows; then the cursor moves on. The guard shows no row of a batch that has not landed, and tells of
 * a landed batch before it shows a page that waited for it.
 *
 * A scan that leaves a row out would make a tree wrong for as long as that row lives, and no commit would heal it: so every tree is
 * built anew now and then, whether or not anything is known against it.
 */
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
} from '../../kernel/index.js'
import { limits } from '../../limits.js'

const READY = 0
const STALE = 1
const BUILDING = 2

const NODE_BYTES = 16
const NOTHING = new Uint8Array(0)
/** Segments of one page on the disk: 72 KiB when all hold rows. */
const PAGE_SEGMENTS = 4096

/** Some segments of one tree, as they are kept over a restart. */
export interface TreePage {
  /** The number of its first segment, counted over the whole ring. */
  readonly first: number
  readonly packed: Uint8Array
}

/** What a page has brought. */
export interface Scanned {
  /** The rows on it that went into trees, as they are now. */
  readonly rows: readonly ScannedRow[]
  /** Partitions that are ready with it: all of their rows have gone by. */
  readonly ready: readonly number[]
}

const NOTHING_SCANNED: Scanned = { rows: [], ready: [] }

export class Trees {
  #shape: RingShape
  /** Updates that did not fit: there is a mistake somewhere, and everything was built anew. */
  faults = 0
  /** Kernel handles by partition; a tree that never held a row is not there. */
  readonly #handles = new Map<number, number>()
  #states: Uint8Array
  #stale: number
  /** By partition, each with a number of its own. */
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
   * There are more partitions now: each tree becomes those of the parts of its own. No row is read, and a scan goes on where it is. Whatever was asked by
   * the number of a partition has to be over by then.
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

  /** Partitions whose trees are not right now. */
  get stale(): number {
    return this.#stale
  }

  isReady(partition: number): boolean {
    return this.#states[partition] === READY
  }

  /** A row of it could not be read when its tree was built: the tree does not tell all that is, or was, here. */
  hasUnreadableRows(partition: number): boolean {
    return this.#unreadableMarks.has(partition)
  }

  /** The number of that hole: another one is found with every scan that meets a row which it cannot read. */
  unreadableMarkOf(partition: number): number | undefined {
    return this.#unreadableMarks.get(partition)
  }

  /** Nobody else has anything of what this hole hides: the tree tells all that there is to know, until it is built anew. */
  clearUnreadableMark(partition: number, mark: number): void {
    if (this.#unreadableMarks.get(partition) === mark) this.#unreadableMarks.delete(partition)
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

  /** It is not known what a commit of this row has left. */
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

  /** Puts all commits told so far into the trees: one native call. Before every look at a tree, and at the end of a turn. */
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

  /** Bytes of the objects of these rows. */
  bytesOf(partition: number): number {
    this.flush()
    const tree = this.#handles.get(partition)
    return tree === undefined ? 0 : merkleBytes(tree)
  }

  /** The page to scan next, if there is a tree to build. Then `scanned`, before the next one is asked for. */
  nextScan(): ScanRequest | undefined {
    if (this.#scan === undefined) this.#beginScan()
    return this.#scan?.nextPage()
  }

  /** What was found on the page; undefined: it could not be read, and is to be asked for again. */
  scanned(page: ScannedPage | undefined): Scanned {
    const scan = this.#scan
    if (scan === undefined) return NOTHING_SCANNED
    this.flush()
    const { rows, unreadable } = scan.take(page)
    for (const rowKey of unreadable)
      this.#unreadableMarks.set(this.shape.partitionOf(rowKey), ++this.#lastMark)
    // Of a partition that was doubted meanwhile no commits are noted: all its rows come again.
    const built = rows.filter(({ rowKey }) => this.#states[this.shape.partitionOf(rowKey)] === BUILDING)
    for (const { rowKey, row } of built) this.#update(this.shape.partitionOf(rowKey), rowKey, NOTHING, row)
    this.flush()
    return { rows: built, ready: this.#finish(scan) }
  }

  /** What is to be kept over a clean stop; nothing unless all trees are ready. A page's bytes are good until the next one is taken. */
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

  /** All trees are as these pages say, unless they are none that `pages` gave: then all are stale. Before the first commit. */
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

  /** Trees behind the cursor are ready; those that were not before. */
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

/** The handles that a map holds when they are asked for; keeps the map alive, and not whoever has it. */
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

/** One pass over the rows of neighbouring partitions whose trees are being built (see trees.ts for why it may run beside commits). */

/** A page of rows to be read, in order of their keys. */
export interface ScanRequest {
  readonly from: Uint8Array
  /** Excluded; undefined = the end. */
  readonly to: Uint8Array | undefined
}

export interface ScannedPage {
  readonly rows: readonly { readonly rowKey: Uint8Array; readonly row: Uint8Array | 'unreadable' }[]
  /** Where to go on; undefined = the range is finished. */
  readonly next: Uint8Array | undefined
}

/** One that could be read. */
export interface ScannedRow {
  readonly rowKey: Uint8Array
  readonly row: Uint8Array
}

class TreeScan {
  /** The first partition that is not behind the cursor, and the one after the last. */
  first: number
  end: number
  readonly #to: Uint8Array | undefined
  #cursor: Uint8Array | undefined
  /** What commits have left since the page under way was asked for (undefined: a drop), by row key as text; undefined: none is under way. */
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
    // More than a page takes: this one is given up, and asked for again.
    if (since.size > limits.treeUpdates) this.#since = undefined
  }

  /** Each partition is so many now; where the rows are has not changed. */
  split(parts: number): void {
    this.first *= parts
    this.end *= parts
  }

  nextPage(): ScanRequest | undefined {
    if (this.#cursor === undefined) return undefined
    this.#since = new Map()
    return { from: this.#cursor, to: this.#to }
  }

  /** The rows that are now to be put into trees, and the keys of those that cannot be read; the cursor moves on behind them. */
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

/**
 * How the trees of a ring are cut. The bits of the key hash that make partition and segment together belong to the ring: with
 * twice the partitions each tree is half of the one before, segment for segment.
 *
 *     20 bits of hash   [ partition, log2 Q ][ segment ]        a million segments, whatever Q is
 *
 * One level divides a node by eight. Finding one row costs eight nodes of 16 bytes on each level: with Q = 256 four levels, 512 bytes. A
 * fan of 16 would cost 768, one of 4 as many round trips again.
 */

export const RING_BITS = 20
export const FAN_BITS = 3

/** Bits of hash in front of a row key: rows of one value lie together, in as many segments as there are bits left. */
const ROW_KEY_BITS = 16
const SEGMENTS_PER_RANGE = 2 ** (RING_BITS - ROW_KEY_BITS)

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

/** All rows of a segment lie in one range, with those of its neighbours: the range's number. */
export function rangeOfSegment(ringSegment: number): number {
  return Math.floor(ringSegment / SEGMENTS_PER_RANGE)
}

/** Where a range's rows begin; undefined = behind the last. */
export function startOfRange(range: number): Uint8Array | undefined {
  return range < 2 ** ROW_KEY_BITS ? Uint8Array.of(range >> 8, range & 0xff) : undefined
}
