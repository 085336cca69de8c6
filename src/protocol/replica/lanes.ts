/**
 * One lane for each key with work under way. A lane orders the key's writes and applies each to the newest row, whether or
 * not that row is on the disk yet, so that a hundred writes of one key share one commit:
 *
 *     submit ──► (read the row once) ──► apply, apply, apply ──► flush: one commit ──► settled, settled, settled
 *                                            └── more arrive while it is under way: the next flush
 *
 * Nothing is acknowledged before the commit that holds it, and readers never look here: they see durable rows only.
 * A commit that failed takes the lane with it: what it held was promised to nobody.
 */

import {
  applyWrite,
  applyWriteBound,
  CODES,
  liveCount,
  mergeBound,
  mergeRow,
  objectDigest,
  rowActor,
  rowEndMs,
  rowFlags,
  rowObject,
  setIncomplete,
  shedObject,
  shedRow,
  withoutEnded,
} from '../../kernel/index.js'
import { limits } from '../../limits.js'
import type { Expiry } from '../../wire/messages.js'
import type { LocalFault, WriteFields } from '../effects.js'

interface LaneWrite {
  readonly kind: 'write'
  readonly conversation: number
  readonly write: WriteFields
  readonly context: Uint8Array
}

interface LaneMerge {
  readonly kind: 'merge'
  /** Who waits here (0: nobody), or … */
  readonly conversation: number
  /** … the peer that sent it ('' = none) under its message id. */
  readonly peer: string
  readonly messageId: number
  readonly object: Uint8Array
  /** The row was exchanged with enough other owners: it is complete again. */
  readonly completes?: boolean
  /** It is done when the disk has the row, whatever the mode in force is. The replica's business: a lane settles all alike. */
  readonly durable?: boolean
}

/**
 * Lets go of the row, if its object is just this one still: all members have agreed that nothing can bring back what it covers. Of a row with a value that is only
 * what its clock says of actors of whom nothing is left.
 */
interface LaneDrop {
  readonly kind: 'drop'
  /** 16 bytes, of the object. */
  readonly digest: Uint8Array
  /** Who waits for it. */
  readonly ticket: number
  /** All who own the key hold this state, and this node does not own it: it goes with all that is in it. */
  readonly isElsewhere?: boolean
  /** Only these expired values go. Their dots stay in the clock. */
  readonly expiry?: Expiry | undefined
}

export type LaneOperation = LaneWrite | LaneMerge | LaneDrop

interface CommitOfLane {
  readonly lane: Lane
  readonly rowKey: Uint8Array
  /** What this one replaces once it is durable. */
  readonly before: Uint8Array | undefined | 'unreadable'
  /** When the first version ends in the new row, and in `before`; 0: never. */
  readonly endMs: number
  readonly endBeforeMs: number
  readonly operations: readonly LaneOperation[]
}

/** What one flush puts on the disk for one key: a row to write or to let go of, as storage takes it, and who waits for it. */
export type LaneCommit = CommitOfLane &
  (
    | {
        readonly type: 'row'
        readonly row: Uint8Array
        /** No row was here before: the index row goes with it. */
        readonly isNew: boolean
      }
    | { readonly type: 'drop'; readonly row: undefined }
  )

export type LaneEffect =
  | { readonly kind: 'read-row'; readonly rowKey: Uint8Array; readonly lane: Lane }
  | {
      readonly kind: 'applied'
      readonly operation: LaneWrite
      readonly code: number
      readonly object: Uint8Array
      readonly actor: Uint8Array | undefined
    }
  | {
      readonly kind: 'settled'
      readonly operation: LaneOperation
      readonly fault: LocalFault | 'refused' | undefined
    }
  /** The row here was unreadable and was written over: exchange it with the other owners. */
  | { readonly kind: 'suspect'; readonly rowKey: Uint8Array }

/** The envelope's flag of a row written over an unreadable one. */
const INCOMPLETE = 2
const NOTHING = new Uint8Array(0)
const SIBLING_LIMITS = { maxSiblings: limits.siblings, maxBytes: limits.siblingBytes } as const

export class Lanes {
  readonly #lanes = new LaneTable<Lane>()
  readonly #dirty: Lane[] = []
  readonly #digest = new Uint8Array(16)
  readonly #memory: RowMemory
  readonly #isReaped: (rowKey: Uint8Array, object: Uint8Array) => boolean
  #actors: ActorSource
  #operations = 0

  /** `isReaped`: this state of the key was let go of by agreement; where there is no row, it need not come back. */
  constructor(
    actors: ActorSource,
    memory: RowMemory,
    isReaped: (rowKey: Uint8Array, object: Uint8Array) => boolean = () => false,
  ) {
    this.#actors = actors
    this.#memory = memory
    this.#isReaped = isReaped
  }

  /** A new incarnation: every row takes a fresh actor when it is next coordinated here. */
  renew(actors: ActorSource): void {
    this.#actors = actors
  }

  /** Keys with work under way. */
  get size(): number {
    return this.#lanes.size
  }

  /** Operations not yet settled. */
  get operations(): number {
    return this.#operations
  }

  /** Work on this key is under way. */
  has(rowKey: Uint8Array): boolean {
    return this.#lanes.get(rowKey) !== undefined
  }

  /** True from when the row of every key with work under way now has been read: what was to be applied to it then is. */
  allRead(): () => boolean {
    let waiting = this.#lanes.all().filter((lane) => !lane.ready)
    return () => {
      waiting = waiting.filter((lane) => !lane.ready && !lane.broken)
      return waiting.length === 0
    }
  }

  /** Takes one operation. `cached`: the newest durable row, where the caller has it at hand (it is looked at only if the key has no lane yet). */
  submit(
    rowKey: Uint8Array,
    operation: LaneOperation,
    cached: (rowKey: Uint8Array) => Uint8Array | undefined,
    out: LaneEffect[],
  ): void {
    let lane = this.#lanes.get(rowKey)
    if (lane === undefined) {
      lane = new Lane(rowKey)
      this.#lanes.add(lane)
      const row = cached(rowKey)
      if (row === undefined) out.push({ kind: 'read-row', rowKey, lane })
      else this.#open(lane, row)
    }
    if (lane.queue.length + lane.applied.length >= limits.laneOperations) {
      out.push({ kind: 'settled', operation, fault: 'overloaded' })
      return
    }
    this.#operations++
    if (lane.ready) this.#apply(lane, operation, out)
    else lane.queue.push(operation)
    this.#release(lane)
  }

  /** The row asked for by `read-row`. */
  rowRead(lane: Lane, row: Uint8Array | undefined | 'unreadable', out: LaneEffect[]): void {
    if (lane.broken) return
    this.#open(lane, row)
    const queue = lane.queue
    lane.queue = []
    for (const operation of queue) this.#apply(lane, operation, out)
    this.#release(lane)
  }

  /** Everything applied since the last flush, as rows to commit. */
  flush(): LaneCommit[] {
    if (this.#dirty.length === 0) return []
    const commits: LaneCommit[] = []
    for (const lane of this.#dirty) {
      if (lane.broken) continue
      if (lane.letsGo) commits.push(this.#letGo(lane))
      if (lane.row !== undefined) commits.push(this.#put(lane, lane.row))
      lane.dirty = false
    }
    this.#dirty.length = 0
    return commits
  }

  /** A row that is made anew in the same turn does not replace what has gone: that is two commits, one after the other. */
  #letGo(lane: Lane): LaneCommit {
    const { rowKey, base: before, row } = lane
    const operations = row === undefined ? lane.applied : []
    if (row === undefined) lane.applied = []
    lane.letsGo = false
    lane.base = undefined
    lane.isNew = true
    lane.commits++
    return {
      type: 'drop',
      row: undefined,
      lane,
      rowKey,
      before,
      endMs: 0,
      endBeforeMs: endOf(before),
      operations,
    }
  }

  #put(lane: Lane, row: Uint8Array): LaneCommit {
    const { rowKey, base: before, isNew, applied: operations } = lane
    lane.base = row
    lane.isNew = false
    lane.applied = []
    lane.commits++
    return {
      type: 'row',
      row,
      isNew,
      lane,
      rowKey,
      before,
      endMs: rowEndMs(row),
      endBeforeMs: endOf(before),
      operations,
    }
  }

  committed(commit: LaneCommit, fault: LocalFault | undefined, out: LaneEffect[]): void {
    const lane = commit.lane
    lane.commits--
    for (const operation of commit.operations) this.#settle(operation, fault, out)
    if (fault !== undefined) this.#breakLane(lane, fault, out)
    else if (lane.commits === 0 && lane.resting.length > 0) this.#settleResting(lane, out)
    this.#release(lane)
  }

  #open(lane: Lane, row: Uint8Array | undefined | 'unreadable'): void {
    lane.ready = true
    lane.unreadable = row === 'unreadable'
    lane.base = row
    lane.row = row === 'unreadable' ? undefined : row
    lane.isNew = lane.row === undefined
  }

  #apply(lane: Lane, operation: LaneOperation, out: LaneEffect[]): void {
    switch (operation.kind) {
      case 'write':
        return this.#write(lane, operation, out)
      case 'merge':
        return this.#merge(lane, operation, out)
      case 'drop':
        return this.#drop(lane, operation, out)
      default:
        operation satisfies never
    }
  }

  #write(lane: Lane, operation: LaneWrite, out: LaneEffect[]): void {
    const row = lane.row ?? NOTHING
    const { write, context } = operation
    const room = this.#memory.take(lane.rowKey, applyWriteBound(row, context, write))
    const fields = lane.unreadable ? { ...write, incomplete: true } : write
    const code = applyWrite(row, this.#actors.next, context, fields, SIBLING_LIMITS, room)
    const made = this.#memory.fit(lane.rowKey, room, Math.max(0, code))
    if (code > 0) {
      const actor = rowActor(made)
      this.#actors.used(actor)
      this.#changed(lane, made, operation, out)
      out.push({ kind: 'applied', operation, code, object: rowObject(made), actor })
      return
    }
    const object = code === CODES.ALREADY ? rowObject(row) : NOTHING
    out.push({ kind: 'applied', operation, code, object, actor: undefined })
    if (code === CODES.ALREADY) this.#rest(lane, operation, out)
    else this.#operations--
  }

  #merge(lane: Lane, operation: LaneMerge, out: LaneEffect[]): void {
    const isAbsent = lane.row === undefined && !lane.unreadable
    const object = this.#withoutReaped(lane, operation.object)
    if (isAbsent && object === undefined) {
      this.#rest(lane, operation, out)
      return
    }
    const row = lane.row ?? NOTHING
    const incoming = object ?? operation.object
    const room = this.#memory.take(lane.rowKey, mergeBound(row, incoming))
    const length = mergeRow(row, incoming, lane.unreadable, room)
    const made = this.#memory.fit(lane.rowKey, room, Math.max(0, length))
    if (length < 0) this.#settle(operation, 'refused', out)
    else if (length > 0) this.#changed(lane, completed(made, operation), operation, out)
    else if (operation.completes === true && (rowFlags(row) & INCOMPLETE) !== 0) {
      this.#changed(lane, completed(Buffer.from(row), operation), operation, out)
    } else this.#rest(lane, operation, out)
  }

  /** What is left of an object that all have agreed to let go of, or of whose clock they have; undefined: nothing. */
  #withoutReaped(lane: Lane, object: Uint8Array): Uint8Array | undefined {
    if (!this.#isReaped(lane.rowKey, object)) return object
    return liveCount(object) === 0 ? undefined : shed(object)
  }

  /** Whatever was written since it was agreed upon stays. */
  #drop(lane: Lane, operation: LaneDrop, out: LaneEffect[]): void {
    if (lane.row === undefined) {
      if (lane.unreadable) this.#settle(operation, 'refused', out)
      else this.#rest(lane, operation, out)
      return
    }
    objectDigest(rowObject(lane.row), this.#digest)
    if (Buffer.compare(this.#digest, operation.digest) === 0) {
      if (operation.expiry !== undefined) return this.#expire(lane, operation, operation.expiry, out)
      if (operation.isElsewhere !== true && liveCount(rowObject(lane.row)) > 0)
        return this.#shed(lane, lane.row, operation, out)
      lane.letsGo = true
      this.#changed(lane, undefined, operation, out)
    } else this.#settle(operation, 'refused', out)
  }

  #expire(lane: Lane, operation: LaneDrop, { endMs, newest }: Expiry, out: LaneEffect[]): void {
    const row = lane.row!
    const left = withoutEnded(rowObject(row), endMs, newest)
    const room = this.#memory.take(lane.rowKey, mergeBound(row, left))
    const length = mergeRow(row, left, false, room)
    const made = this.#memory.fit(lane.rowKey, room, Math.max(0, length))
    if (length > 0) this.#changed(lane, made, operation, out)
    else this.#settle(operation, 'refused', out)
  }

  #shed(lane: Lane, row: Uint8Array, operation: LaneDrop, out: LaneEffect[]): void {
    const room = this.#memory.take(lane.rowKey, row.length)
    const length = shedRow(row, room)
    const made = this.#memory.fit(lane.rowKey, room, length < row.length ? Math.max(0, length) : 0)
    if (length <= 0) this.#settle(operation, 'refused', out)
    else if (length === row.length) this.#rest(lane, operation, out)
    else this.#changed(lane, made, operation, out)
  }

  #changed(lane: Lane, row: Uint8Array | undefined, operation: LaneOperation, out: LaneEffect[]): void {
    if (lane.unreadable) out.push({ kind: 'suspect', rowKey: lane.rowKey })
    lane.unreadable = false
    lane.row = row
    lane.applied.push(operation)
    if (!lane.dirty) this.#dirty.push(lane)
    lane.dirty = true
  }

  /** Nothing to write, yet what it rests on may not be durable. */
  #rest(lane: Lane, operation: LaneOperation, out: LaneEffect[]): void {
    if (lane.dirty) lane.applied.push(operation)
    else if (lane.commits > 0) lane.resting.push(operation)
    else this.#settle(operation, undefined, out)
  }

  #settleResting(lane: Lane, out: LaneEffect[]): void {
    const resting = lane.resting
    lane.resting = []
    for (const operation of resting) this.#settle(operation, undefined, out)
  }

  #settle(operation: LaneOperation, fault: LocalFault | 'refused' | undefined, out: LaneEffect[]): void {
    this.#operations--
    out.push({ kind: 'settled', operation, fault })
  }

  /** What stands on a row that never became durable cannot become durable either. */
  #breakLane(lane: Lane, fault: LocalFault, out: LaneEffect[]): void {
    if (lane.broken) return
    lane.broken = true
    this.#lanes.delete(lane)
    const { applied, resting, queue } = lane
    lane.applied = []
    lane.resting = []
    lane.queue = []
    for (const operation of applied) this.#settle(operation, fault, out)
    for (const operation of resting) this.#settle(operation, fault, out)
    for (const operation of queue) this.#settle(operation, fault, out)
  }

  #release(lane: Lane): void {
    if (lane.ready && !lane.dirty && lane.commits === 0 && !lane.broken) this.#lanes.delete(lane)
  }
}

function endOf(row: CommitOfLane['before']): number {
  return row === undefined || row === 'unreadable' ? 0 : rowEndMs(row)
}

function shed(object: Uint8Array): Uint8Array {
  const room = Buffer.allocUnsafe(object.length)
  const length = shedObject(object, room)
  return length > 0 ? room.subarray(0, length) : object
}

function completed(row: Uint8Array, operation: LaneMerge): Uint8Array {
  if (operation.completes === true) setIncomplete(row, false)
  return row
}

/**
 * Lanes by their key: those of rows here, and those of what is kept for others (hints/hint-lanes.ts). Buckets by the hash that a row key begins
 * with, and in each a list; lanes come and go with every write, so this is not a Map (conversations.ts says why).
 */

/** What a table needs of its lanes. */
export interface TableLane<Self> {
  readonly rowKey: Uint8Array
  /** In the table and not taken out again. */
  held: boolean
  /** The next one in its bucket. */
  next: Self | undefined
}

export class Lane implements TableLane<Lane> {
  readonly rowKey: Uint8Array
  row: Uint8Array | undefined
  /** The row as it was read or last flushed: what the next flush replaces. */
  base: Uint8Array | undefined | 'unreadable'
  ready = false
  isNew = false
  unreadable = false
  dirty = false
  /** The next flush takes the row away, whether or not there is another one by then. */
  letsGo = false
  /** Flushes under way. */
  commits = 0
  /** Before the row is read. */
  queue: LaneOperation[] = []
  /** Applied, in the next flush. */
  applied: LaneOperation[] = []
  /** Changed nothing, but rest on a flush under way. */
  resting: LaneOperation[] = []
  broken = false
  held = false
  next: Lane | undefined

  constructor(rowKey: Uint8Array) {
    this.rowKey = rowKey
  }
}

const BUCKETS = 4096

export class LaneTable<L extends TableLane<L>> {
  readonly #buckets: (L | undefined)[] = new Array(BUCKETS).fill(undefined)
  #size = 0

  get size(): number {
    return this.#size
  }

  get(rowKey: Uint8Array): L | undefined {
    let lane = this.#buckets[bucketOf(rowKey)]
    while (lane !== undefined && !isSame(lane.rowKey, rowKey)) lane = lane.next
    return lane
  }

  all(): L[] {
    const lanes: L[] = []
    for (const first of this.#buckets)
      for (let lane = first; lane !== undefined; lane = lane.next) lanes.push(lane)
    return lanes
  }

  /** Of a key that has none. */
  add(lane: L): void {
    const bucket = bucketOf(lane.rowKey)
    lane.next = this.#buckets[bucket]
    lane.held = true
    this.#buckets[bucket] = lane
    this.#size++
  }

  /** Does nothing for a lane that is not in it. */
  delete(lane: L): void {
    if (!lane.held) return
    const bucket = bucketOf(lane.rowKey)
    let before = this.#buckets[bucket]
    if (before === lane) this.#buckets[bucket] = lane.next
    else {
      while (before!.next !== lane) before = before!.next
      before!.next = lane.next
    }
    lane.next = undefined
    lane.held = false
    this.#size--
  }
}

function isSame(one: Uint8Array, other: Uint8Array): boolean {
  if (one === other) return true
  const { length } = one
  if (length !== other.length) return false
  // What row keys have in common is at their beginning.
  for (let i = length - 1; i >= 0; i--) if (one[i] !== other[i]) return false
  return true
}

function bucketOf(rowKey: Uint8Array): number {
  return ((rowKey[0]! << 8) | rowKey[1]!) & (BUCKETS - 1)
}

/** Where lanes make their rows. */
export interface RowMemory {
  /** Room for a row of this key of up to so many bytes; what it holds is undefined. */
  take(rowKey: Uint8Array, bytes: number): Buffer
  /** The first bytes of the room that was taken last, for this key, which the row turned out to need; none, if there is no row after all. */
  fit(rowKey: Uint8Array, room: Buffer, bytes: number): Buffer
}

/**
 * Who mints dots. An actor is an incarnation (8 random bytes, new after every unclean start) and a sequence (6 bytes) that never repeats within it:
 * 12 bits of the boot number, which counts every start, and a 36-bit counter of this boot.
 *
 * A replica takes a fresh actor when it first coordinates a key in this incarnation and keeps it in the row; so a dot can
 * never be minted twice, not even by a node that forgot what it had written (Riak lost data for years without this: riak_kv#679).
 */
const BOOTS = 0x1000
/** 2^36 keys first coordinated in one boot: more rows than a machine can hold. */
const COUNTER_END = 0x10_0000_0000

export class ActorSource {
  readonly #incarnation: Buffer
  readonly #boot: number
  #counter = 0
  #next: Buffer

  /** `incarnation`: 16 hex digits; `boot`: how often this directory was started. */
  constructor(incarnation: string, boot: number) {
    this.#incarnation = Buffer.from(incarnation, 'hex')
    if (this.#incarnation.length !== 8) throw new RangeError('an incarnation has 16 hex digits')
    this.#boot = boot % BOOTS
    this.#next = this.#make()
  }

  /** It would give out what `other` has given out: one of the two must not be used. */
  repeats(other: ActorSource): boolean {
    return this.#boot === other.#boot && this.#incarnation.equals(other.#incarnation)
  }

  /** 14 bytes not given to any row yet. They stay the next until `used`. */
  get next(): Uint8Array {
    return this.#next
  }

  /** A row now carries `actor`: if that is the next one, it is spent. */
  used(actor: Uint8Array | undefined): void {
    if (actor === undefined || Buffer.compare(actor, this.#next) !== 0) return
    this.#counter++
    if (this.#counter >= COUNTER_END) throw new RangeError('this boot has no actors left')
    this.#next = this.#make()
  }

  #make(): Buffer {
    const actor = Buffer.allocUnsafe(14)
    this.#incarnation.copy(actor, 0)
    actor.writeUInt16BE(this.#boot * 16 + Math.floor(this.#counter / 0x1_0000_0000), 8)
    actor.writeUInt32BE(this.#counter % 0x1_0000_0000, 10)
    return actor
  }
}
