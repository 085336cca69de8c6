/**
 * Applies writes to rows.
 *
 * Each key with work in progress has a queue. It orders the key's writes and applies each to the newest row, on disk
 * or not, so that a hundred writes of one key share one commit:
 *
 *     submit ──► (read the row once) ──► apply, apply, apply ──► flush: one commit ──► acknowledge all three
 *                                            └── writes that arrive meanwhile go into the next flush
 *
 * No write is acknowledged before its commit. Reads never look here, so they see only durable rows. A failed commit
 * discards the queue, which is safe because nothing in it was acknowledged.
 */

import { limits } from '../../common/limits.js'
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
  rowExpiryMs,
  rowFlags,
  rowObject,
  setIncomplete,
  withoutExpired,
} from '../../kernel/index.js'
import type { Expiry } from '../../wire/messages.js'
import { shareExpiry } from '../documents/shared-expiry.js'
import type { LocalFault } from '../effects.js'
import type { ActorSource } from './actor-source.js'
import { writeFor } from './derived-write.js'
import type { KeyDrop, KeyMerge, KeyOperation, KeyWrite, RowBefore } from './key-operation.js'
import { type KeyQueueEntry, KeyQueueTable } from './key-queue-table.js'
import type { RowMemory } from './row-memory.js'

interface CommitFields {
  readonly queue: KeyQueue
  readonly rowKey: Uint8Array
  /** The row that this commit replaces. */
  readonly before: Uint8Array | undefined | 'unreadable'
  /** The earliest expiry in the new row and in `before`. 0 means never. */
  readonly expiryMs: number
  readonly expiryBeforeMs: number
  readonly operations: readonly KeyOperation[]
}

/** One key's part of a flush: a storage operation that writes or drops the row, and the operations that wait for it. */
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
      readonly kind: 'committed'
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

  /**
   * `isCollected` tells whether tombstone GC has collected this state of the key, so that a merge need not bring it
   * back.
   */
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

  /** The number of keys with work in progress. */
  get size(): number {
    return this.#queues.size
  }

  /** The number of unfinished operations. */
  get operations(): number {
    return this.#operations
  }

  has(rowKey: Uint8Array): boolean {
    return this.#queues.get(rowKey) !== undefined
  }

  /**
   * Returns a check that becomes true once all current queues have read their rows and applied their waiting
   * operations.
   */
  allRead(): () => boolean {
    let waiting = this.#queues.all().filter((queue) => !queue.ready)
    return () => {
      waiting = waiting.filter((queue) => !queue.ready && !queue.broken)
      return waiting.length === 0
    }
  }

  /** `cached` returns the newest durable row if it is in memory. It is called only if the key has no queue yet. */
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
      out.push({ kind: 'committed', operation, fault: 'overloaded' })
      return
    }
    this.#operations++
    if (queue.ready) this.#apply(queue, operation, out)
    else queue.waiting.push(operation)
    this.#release(queue)
  }

  /** Takes the result of a `read-row` effect. */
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

  /**
   * A row that is dropped and recreated in one turn makes two commits, so the new row does not count as replacing the
   * old.
   */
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
      expiryMs: 0,
      expiryBeforeMs: endOf(before),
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
      expiryMs: rowExpiryMs(row),
      expiryBeforeMs: endOf(before),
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
    const planned = writeFor(operation, row, this.#actors.next)
    if (typeof planned === 'number') return this.#notWritten(queue, operation, planned, out)
    const { write, context } = planned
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
    this.#notWritten(queue, operation, code, out)
  }

  #notWritten(queue: KeyQueue, operation: KeyWrite, code: number, out: KeyEffect[]): void {
    const row = queue.row ?? NOTHING
    const object = code === CODES.ALREADY || code === CODES.TOO_MANY_SIBLINGS ? rowObject(row) : NOTHING
    out.push({ kind: 'applied', operation, code, object, actor: undefined })
    if (code === CODES.ALREADY) this.#unchanged(queue, operation, out)
    else this.#operations--
  }

  #merge(queue: KeyQueue, operation: KeyMerge, out: KeyEffect[]): void {
    if (operation.vote !== undefined) operation.vote.before = rowBefore(queue)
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
    if (length > 0) shareExpiry(rowObject(made))
    if (length < 0) this.#finish(operation, 'refused', out)
    else if (length > 0) this.#changed(queue, completed(made, operation), operation, out)
    else if (operation.completes === true && (rowFlags(row) & INCOMPLETE) !== 0) {
      this.#changed(queue, completed(Buffer.from(row), operation), operation, out)
    } else this.#unchanged(queue, operation, out)
  }

  /** Strips an incoming object of what GC has collected. A tombstone becomes undefined, and a live object is pruned. */
  #withoutCollected(queue: KeyQueue, object: Uint8Array): Uint8Array | undefined {
    if (!this.#isCollected(queue.rowKey, object)) return object
    return liveCount(object) === 0 ? undefined : prune(object)
  }

  /** Refuses the drop if the row has changed since the members agreed on it. */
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

  #expire(queue: KeyQueue, operation: KeyDrop, { expiryMs, newest }: Expiry, out: KeyEffect[]): void {
    const row = queue.row!
    const left = withoutExpired(rowObject(row), expiryMs, newest)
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

  /** The operation changed nothing, but must wait until the row that it saw is durable. */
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
    out.push({ kind: 'committed', operation, fault })
  }

  /** Fails all operations of the queue, because they build on a row that never became durable. */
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

function rowBefore({ row, unreadable }: KeyQueue): RowBefore {
  const incomplete = row !== undefined && (rowFlags(row) & INCOMPLETE) !== 0
  return { object: row && rowObject(row), known: !unreadable, incomplete }
}

function endOf(row: CommitFields['before']): number {
  return row === undefined || row === 'unreadable' ? 0 : rowExpiryMs(row)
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

export class KeyQueue implements KeyQueueEntry<KeyQueue> {
  readonly rowKey: Uint8Array
  row: Uint8Array | undefined
  /** The row as it was read or last flushed: what the next flush replaces. */
  base: Uint8Array | undefined | 'unreadable'
  ready = false
  isNew = false
  unreadable = false
  dirty = false
  /** The next flush drops the row, even if a new one exists by then. */
  dropsRow = false
  /** The number of commits in flight. */
  commits = 0
  /** Operations that wait for the row to be read. */
  waiting: KeyOperation[] = []
  /** Operations that wait for the next flush. */
  applied: KeyOperation[] = []
  /** Operations that changed nothing, but depend on a commit in flight. */
  unchanged: KeyOperation[] = []
  broken = false
  held = false
  next: KeyQueue | undefined

  constructor(rowKey: Uint8Array) {
    this.rowKey = rowKey
  }
}
