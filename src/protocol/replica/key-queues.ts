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
  pruneObject,
  pruneRow,
  rowActor,
  rowEndMs,
  rowFlags,
  rowObject,
  setIncomplete,
  withoutEnded,
} from '../../kernel/index.js'
import { limits } from '../../limits.js'
import type { Expiry } from '../../wire/messages.js'
import type { LocalFault, WriteFields } from '../effects.js'

interface KeyWrite {
  readonly kind: 'write'
  readonly conversation: number
  readonly write: WriteFields
  readonly context: Uint8Array
}

interface KeyMerge {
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
interface KeyDrop {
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

export type KeyOperation = KeyWrite | KeyMerge | KeyDrop

interface CommitFields {
  readonly queue: KeyQueue
  readonly rowKey: Uint8Array
  /** What this one replaces once it is durable. */
  readonly before: Uint8Array | undefined | 'unreadable'
  /** When the first version ends in the new row, and in `before`; 0: never. */
  readonly endMs: number
  readonly endBeforeMs: number
  readonly operations: readonly KeyOperation[]
}

/** What one flush puts on the disk for one key: a row to write or to let go of, as storage takes it, and who waits for it. */
export type KeyCommit = CommitFields &
  (
    | {
        readonly type: 'row'
        readonly row: Uint8Array
        /** No row was here before: the index row goes with it. */
        readonly isNew: boolean
      }
    | { readonly type: 'drop'; readonly row: undefined }
  )

export type KeyEffect =
  | { readonly kind: 'read-row'; readonly rowKey: Uint8Array; readonly queue: KeyQueue }
  | {
      readonly kind: 'applied'
      readonly operation: KeyWrite
      readonly code: number
      readonly object: Uint8Array
      readonly actor: Uint8Array | undefined
    }
  | {
      readonly kind: 'settled'
      readonly operation: KeyOperation
      readonly fault: LocalFault | 'refused' | undefined
    }
  /** The row here was unreadable and was written over: exchange it with the other owners. */
  | { readonly kind: 'suspect'; readonly rowKey: Uint8Array }

/** The envelope's flag of a row written over an unreadable one. */
const INCOMPLETE = 2
const NOTHING = new Uint8Array(0)
const SIBLING_LIMITS = { maxSiblings: limits.siblings, maxBytes: limits.siblingBytes } as const

export class KeyQueues {
  readonly #queues = new KeyQueueTable<KeyQueue>()
  readonly #dirty: KeyQueue[] = []
  readonly #digest = new Uint8Array(16)
  readonly #memory: RowMemory
  readonly #isCollected: (rowKey: Uint8Array, object: Uint8Array) => boolean
  #actors: ActorSource
  #operations = 0

  /** `isCollected`: this state of the key was let go of by agreement; where there is no row, it need not come back. */
  constructor(
    actors: ActorSource,
    memory: RowMemory,
    isCollected: (rowKey: Uint8Array, object: Uint8Array) => boolean = () => false,
  ) {
    this.#actors = actors
    this.#memory = memory
    this.#isCollected = isCollected
  }

  /** A new incarnation: every row takes a fresh actor when it is next coordinated here. */
  renew(actors: ActorSource): void {
    this.#actors = actors
  }

  /** Keys with work under way. */
  get size(): number {
    return this.#queues.size
  }

  /** Operations not yet settled. */
  get operations(): number {
    return this.#operations
  }

  /** Work on this key is under way. */
  has(rowKey: Uint8Array): boolean {
    return this.#queues.get(rowKey) !== undefined
  }

  /** True from when the row of every key with work under way now has been read: what was to be applied to it then is. */
  allRead(): () => boolean {
    let waiting = this.#queues.all().filter((queue) => !queue.ready)
    return () => {
      waiting = waiting.filter((queue) => !queue.ready && !queue.broken)
      return waiting.length === 0
    }
  }

  /** Takes one operation. `cached`: the newest durable row, where the caller has it at hand (it is looked at only if the key has no lane yet). */
  submit(
    rowKey: Uint8Array,
    operation: KeyOperation,
    cached: (rowKey: Uint8Array) => Uint8Array | undefined,
    out: KeyEffect[],
  ): void {
    let queue = this.#queues.get(rowKey)
    if (queue === undefined) {
      queue = new KeyQueue(rowKey)
      this.#queues.add(queue)
      const row = cached(rowKey)
      if (row === undefined) out.push({ kind: 'read-row', rowKey, queue })
      else this.#open(queue, row)
    }
    if (queue.waiting.length + queue.applied.length >= limits.keyQueueOperations) {
      out.push({ kind: 'settled', operation, fault: 'overloaded' })
      return
    }
    this.#operations++
    if (queue.ready) this.#apply(queue, operation, out)
    else queue.waiting.push(operation)
    this.#release(queue)
  }

  /** The row asked for by `read-row`. */
  rowRead(queue: KeyQueue, row: Uint8Array | undefined | 'unreadable', out: KeyEffect[]): void {
    if (queue.broken) return
    this.#open(queue, row)
    const waiting = queue.waiting
    queue.waiting = []
    for (const operation of waiting) this.#apply(queue, operation, out)
    this.#release(queue)
  }

  /** Everything applied since the last flush, as rows to commit. */
  flush(): KeyCommit[] {
    if (this.#dirty.length === 0) return []
    const commits: KeyCommit[] = []
    for (const queue of this.#dirty) {
      if (queue.broken) continue
      if (queue.dropsRow) commits.push(this.#dropCommit(queue))
      if (queue.row !== undefined) commits.push(this.#rowCommit(queue, queue.row))
      queue.dirty = false
    }
    this.#dirty.length = 0
    return commits
  }

  /** A row that is made anew in the same turn does not replace what has gone: that is two commits, one after the other. */
  #dropCommit(queue: KeyQueue): KeyCommit {
    const { rowKey, base: before, row } = queue
    const operations = row === undefined ? queue.applied : []
    if (row === undefined) queue.applied = []
    queue.dropsRow = false
    queue.base = undefined
    queue.isNew = true
    queue.commits++
    return {
      type: 'drop',
      row: undefined,
      queue,
      rowKey,
      before,
      endMs: 0,
      endBeforeMs: endOf(before),
      operations,
    }
  }

  #rowCommit(queue: KeyQueue, row: Uint8Array): KeyCommit {
    const { rowKey, base: before, isNew, applied: operations } = queue
    queue.base = row
    queue.isNew = false
    queue.applied = []
    queue.commits++
    return {
      type: 'row',
      row,
      isNew,
      queue,
      rowKey,
      before,
      endMs: rowEndMs(row),
      endBeforeMs: endOf(before),
      operations,
    }
  }

  committed(commit: KeyCommit, fault: LocalFault | undefined, out: KeyEffect[]): void {
    const queue = commit.queue
    queue.commits--
    for (const operation of commit.operations) this.#finish(operation, fault, out)
    if (fault !== undefined) this.#failQueue(queue, fault, out)
    else if (queue.commits === 0 && queue.unchanged.length > 0) this.#finishUnchanged(queue, out)
    this.#release(queue)
  }

  #open(queue: KeyQueue, row: Uint8Array | undefined | 'unreadable'): void {
    queue.ready = true
    queue.unreadable = row === 'unreadable'
    queue.base = row
    queue.row = row === 'unreadable' ? undefined : row
    queue.isNew = queue.row === undefined
  }

  #apply(queue: KeyQueue, operation: KeyOperation, out: KeyEffect[]): void {
    switch (operation.kind) {
      case 'write':
        return this.#write(queue, operation, out)
      case 'merge':
        return this.#merge(queue, operation, out)
      case 'drop':
        return this.#drop(queue, operation, out)
      default:
        operation satisfies never
    }
  }

  #write(queue: KeyQueue, operation: KeyWrite, out: KeyEffect[]): void {
    const row = queue.row ?? NOTHING
    const { write, context } = operation
    const buffer = this.#memory.take(queue.rowKey, applyWriteBound(row, context, write))
    const fields = queue.unreadable ? { ...write, incomplete: true } : write
    const code = applyWrite(row, this.#actors.next, context, fields, SIBLING_LIMITS, buffer)
    const made = this.#memory.fit(queue.rowKey, buffer, Math.max(0, code))
    if (code > 0) {
      const actor = rowActor(made)
      this.#actors.used(actor)
      this.#changed(queue, made, operation, out)
      out.push({ kind: 'applied', operation, code, object: rowObject(made), actor })
      return
    }
    const object = code === CODES.ALREADY ? rowObject(row) : NOTHING
    out.push({ kind: 'applied', operation, code, object, actor: undefined })
    if (code === CODES.ALREADY) this.#unchanged(queue, operation, out)
    else this.#operations--
  }

  #merge(queue: KeyQueue, operation: KeyMerge, out: KeyEffect[]): void {
    const isAbsent = queue.row === undefined && !queue.unreadable
    const object = this.#withoutCollected(queue, operation.object)
    if (isAbsent && object === undefined) {
      this.#unchanged(queue, operation, out)
      return
    }
    const row = queue.row ?? NOTHING
    const incoming = object ?? operation.object
    const buffer = this.#memory.take(queue.rowKey, mergeBound(row, incoming))
    const length = mergeRow(row, incoming, queue.unreadable, buffer)
    const made = this.#memory.fit(queue.rowKey, buffer, Math.max(0, length))
    if (length < 0) this.#finish(operation, 'refused', out)
    else if (length > 0) this.#changed(queue, completed(made, operation), operation, out)
    else if (operation.completes === true && (rowFlags(row) & INCOMPLETE) !== 0) {
      this.#changed(queue, completed(Buffer.from(row), operation), operation, out)
    } else this.#unchanged(queue, operation, out)
  }

  /** What is left of an object that all have agreed to let go of, or of whose clock they have; undefined: nothing. */
  #withoutCollected(queue: KeyQueue, object: Uint8Array): Uint8Array | undefined {
    if (!this.#isCollected(queue.rowKey, object)) return object
    return liveCount(object) === 0 ? undefined : prune(object)
  }

  /** Whatever was written since it was agreed upon stays. */
  #drop(queue: KeyQueue, operation: KeyDrop, out: KeyEffect[]): void {
    if (queue.row === undefined) {
      if (queue.unreadable) this.#finish(operation, 'refused', out)
      else this.#unchanged(queue, operation, out)
      return
    }
    objectDigest(rowObject(queue.row), this.#digest)
    if (Buffer.compare(this.#digest, operation.digest) === 0) {
      if (operation.expiry !== undefined) return this.#expire(queue, operation, operation.expiry, out)
      if (operation.isElsewhere !== true && liveCount(rowObject(queue.row)) > 0)
        return this.#prune(queue, queue.row, operation, out)
      queue.dropsRow = true
      this.#changed(queue, undefined, operation, out)
    } else this.#finish(operation, 'refused', out)
  }

  #expire(queue: KeyQueue, operation: KeyDrop, { endMs, newest }: Expiry, out: KeyEffect[]): void {
    const row = queue.row!
    const left = withoutEnded(rowObject(row), endMs, newest)
    const buffer = this.#memory.take(queue.rowKey, mergeBound(row, left))
    const length = mergeRow(row, left, false, buffer)
    const made = this.#memory.fit(queue.rowKey, buffer, Math.max(0, length))
    if (length > 0) this.#changed(queue, made, operation, out)
    else this.#finish(operation, 'refused', out)
  }

  #prune(queue: KeyQueue, row: Uint8Array, operation: KeyDrop, out: KeyEffect[]): void {
    const buffer = this.#memory.take(queue.rowKey, row.length)
    const length = pruneRow(row, buffer)
    const made = this.#memory.fit(queue.rowKey, buffer, length < row.length ? Math.max(0, length) : 0)
    if (length <= 0) this.#finish(operation, 'refused', out)
    else if (length === row.length) this.#unchanged(queue, operation, out)
    else this.#changed(queue, made, operation, out)
  }

  #changed(queue: KeyQueue, row: Uint8Array | undefined, operation: KeyOperation, out: KeyEffect[]): void {
    if (queue.unreadable) out.push({ kind: 'suspect', rowKey: queue.rowKey })
    queue.unreadable = false
    queue.row = row
    queue.applied.push(operation)
    if (!queue.dirty) this.#dirty.push(queue)
    queue.dirty = true
  }

  /** Nothing to write, yet what it rests on may not be durable. */
  #unchanged(queue: KeyQueue, operation: KeyOperation, out: KeyEffect[]): void {
    if (queue.dirty) queue.applied.push(operation)
    else if (queue.commits > 0) queue.unchanged.push(operation)
    else this.#finish(operation, undefined, out)
  }

  #finishUnchanged(queue: KeyQueue, out: KeyEffect[]): void {
    const unchanged = queue.unchanged
    queue.unchanged = []
    for (const operation of unchanged) this.#finish(operation, undefined, out)
  }

  #finish(operation: KeyOperation, fault: LocalFault | 'refused' | undefined, out: KeyEffect[]): void {
    this.#operations--
    out.push({ kind: 'settled', operation, fault })
  }

  /** What stands on a row that never became durable cannot become durable either. */
  #failQueue(queue: KeyQueue, fault: LocalFault, out: KeyEffect[]): void {
    if (queue.broken) return
    queue.broken = true
    this.#queues.delete(queue)
    const { applied, unchanged, waiting } = queue
    queue.applied = []
    queue.unchanged = []
    queue.waiting = []
    for (const operation of applied) this.#finish(operation, fault, out)
    for (const operation of unchanged) this.#finish(operation, fault, out)
    for (const operation of waiting) this.#finish(operation, fault, out)
  }

  #release(queue: KeyQueue): void {
    if (queue.ready && !queue.dirty && queue.commits === 0 && !queue.broken) this.#queues.delete(queue)
  }
}

function endOf(row: CommitFields['before']): number {
  return row === undefined || row === 'unreadable' ? 0 : rowEndMs(row)
}

function prune(object: Uint8Array): Uint8Array {
  const buffer = Buffer.allocUnsafe(object.length)
  const length = pruneObject(object, buffer)
  return length > 0 ? buffer.subarray(0, length) : object
}

function completed(row: Uint8Array, operation: KeyMerge): Uint8Array {
  if (operation.completes === true) setIncomplete(row, false)
  return row
}

/**
 * Lanes by their key: those of rows here, and those of what is kept for others (hints/hint-queues.ts). Buckets by the hash that a row key begins
 * with, and in each a list; lanes come and go with every write, so this is not a Map (conversations.ts says why).
 */

/** What a table needs of its lanes. */
export interface KeyQueueEntry<Self> {
  readonly rowKey: Uint8Array
  /** In the table and not taken out again. */
  held: boolean
  /** The next one in its bucket. */
  next: Self | undefined
}

export class KeyQueue implements KeyQueueEntry<KeyQueue> {
  readonly rowKey: Uint8Array
  row: Uint8Array | undefined
  /** The row as it was read or last flushed: what the next flush replaces. */
  base: Uint8Array | undefined | 'unreadable'
  ready = false
  isNew = false
  unreadable = false
  dirty = false
  /** The next flush takes the row away, whether or not there is another one by then. */
  dropsRow = false
  /** Flushes under way. */
  commits = 0
  /** Before the row is read. */
  waiting: KeyOperation[] = []
  /** Applied, in the next flush. */
  applied: KeyOperation[] = []
  /** Changed nothing, but rest on a flush under way. */
  unchanged: KeyOperation[] = []
  broken = false
  held = false
  next: KeyQueue | undefined

  constructor(rowKey: Uint8Array) {
    this.rowKey = rowKey
  }
}

const BUCKETS = 4096

export class KeyQueueTable<L extends KeyQueueEntry<L>> {
  readonly #buckets: (L | undefined)[] = new Array(BUCKETS).fill(undefined)
  #size = 0

  get size(): number {
    return this.#size
  }

  get(rowKey: Uint8Array): L | undefined {
    let queue = this.#buckets[bucketOf(rowKey)]
    while (queue !== undefined && !isSame(queue.rowKey, rowKey)) queue = queue.next
    return queue
  }

  all(): L[] {
    const queues: L[] = []
    for (const first of this.#buckets)
      for (let queue = first; queue !== undefined; queue = queue.next) queues.push(queue)
    return queues
  }

  /** Of a key that has none. */
  add(queue: L): void {
    const bucket = bucketOf(queue.rowKey)
    queue.next = this.#buckets[bucket]
    queue.held = true
    this.#buckets[bucket] = queue
    this.#size++
  }

  /** Does nothing for a lane that is not in it. */
  delete(queue: L): void {
    if (!queue.held) return
    const bucket = bucketOf(queue.rowKey)
    let before = this.#buckets[bucket]
    if (before === queue) this.#buckets[bucket] = queue.next
    else {
      while (before!.next !== queue) before = before!.next
      before!.next = queue.next
    }
    queue.next = undefined
    queue.held = false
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
  fit(rowKey: Uint8Array, buffer: Buffer, bytes: number): Buffer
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
