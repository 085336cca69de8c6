/**
 * Applies writes, merges and drops to rows, each key's in order (queues-by-key.ts). Reads never look here, so they see
 * only durable rows.
 */

import { limits } from '../../common/limits.js'
import {
  applyWrite,
  applyWriteBound,
  CODES,
  type Dot,
  type Extension,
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
  withDotOf,
  withExtensionsOf,
} from '../../kernel/index.js'
import { rowForPut } from '../documents/lives.js'
import { shareExpiry, withoutEnded, withTouchOfPut } from '../documents/shared-expiry.js'
import { isDeleted } from '../documents/versions.js'
import type { LocalFault } from '../effects.js'
import { hasMet } from '../indexes/meetings.js'
import { dropDeletedUpdates } from '../updates/blind-deletes.js'
import type { ActorSource } from './actor-source.js'
import { writeFor } from './derived-write.js'
import type { KeyDrop, KeyMerge, KeyOperation, KeyWrite, RowBefore } from './key-operation.js'
import { withLineage } from './lineage.js'
import { type Committed, QueueOfKey, QueuesByKey } from './queues-by-key.js'
import { ReplacedWrites } from './replaced-writes.js'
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
  | Committed<KeyOperation>
  /** The row here was unreadable and was written over: exchange it with the other owners. */
  | { readonly kind: 'suspect'; readonly rowKey: Uint8Array }

/** The envelope's flag of a row written over an unreadable one. */
const INCOMPLETE = 2
const NOTHING = new Uint8Array(0)
/** For a row that is never stored. */
const SCRATCH: RowMemory = {
  take: (_, bytes) => Buffer.allocUnsafe(bytes),
  fit: (_, buffer, bytes) => buffer.subarray(0, bytes),
}
const SIBLING_LIMITS = { maxSiblings: limits.siblings, maxBytes: limits.siblingBytes } as const

export class KeyQueue extends QueueOfKey<KeyOperation> {
  row: Uint8Array | undefined
  /** The row as it was read or last flushed: what the next flush replaces. */
  base: Uint8Array | undefined | 'unreadable'
  isNew = false
  unreadable = false
  /** The next flush drops the row, even if a new one exists by then. */
  dropsRow = false
}

export class KeyQueues extends QueuesByKey<KeyQueue, KeyOperation, KeyEffect> {
  /** True if the key is in an index of several fields. */
  hasTuples: (rowKey: Uint8Array) => boolean = () => false
  readonly #digest = new Uint8Array(16)
  readonly #memory: RowMemory
  readonly #isCollected: (rowKey: Uint8Array, object: Uint8Array) => boolean
  readonly #replaced: ReplacedWrites
  #actors: ActorSource

  /**
   * `isCollected` tells whether tombstone GC has collected this state of the key, so that a merge need not bring it
   * back. `startedMs` is the wall time.
   */
  constructor(
    actors: ActorSource,
    memory: RowMemory,
    isCollected: (rowKey: Uint8Array, object: Uint8Array) => boolean = () => false,
    startedMs = 0,
  ) {
    super()
    this.#replaced = new ReplacedWrites(startedMs)
    this.#actors = actors
    this.#memory = memory
    this.#isCollected = isCollected
  }

  /** A new incarnation: every row takes a fresh actor when it is next coordinated here. */
  renew(actors: ActorSource): void {
    this.#actors = actors
  }

  /**
   * Returns a check that becomes true once all current queues have read their rows and applied their waiting
   * operations.
   */
  allRead(): () => boolean {
    let waiting = this.queues.all().filter((queue) => !queue.ready)
    return () => {
      waiting = waiting.filter((queue) => !queue.ready && !queue.broken)
      return waiting.length === 0
    }
  }

  /** `cached` returns the newest durable row if it is in memory. It is called only if the key has no queue yet. */
  submit(
    rowKey: Uint8Array,
    operation: KeyOperation,
    cached: (rowKey: Uint8Array) => Uint8Array | 'absent' | undefined,
    out: KeyEffect[],
  ): void {
    let queue = this.queues.get(rowKey)
    if (queue === undefined) {
      const row = cached(rowKey)
      queue = new KeyQueue(rowKey)
      this.queues.add(queue)
      if (row === undefined) out.push({ kind: 'read-row', rowKey, queue })
      else this.#open(queue, row === 'absent' ? undefined : row)
    }
    this.enqueue(queue, operation, out)
  }

  /** Takes the result of a `read-row` effect. */
  rowRead(queue: KeyQueue, row: Uint8Array | undefined | 'unreadable', out: KeyEffect[]): void {
    if (queue.broken) return
    this.#open(queue, row)
    this.applyWaiting(queue, out)
  }

  /** The read has failed for a reason that may pass. Writing over the row, as over a damaged one, would lose its versions. */
  readFailed(queue: KeyQueue, out: KeyEffect[]): void {
    this.fail(queue, 'unavailable', out)
  }

  /** Everything applied since the last flush, as rows to commit. */
  flush(): KeyCommit[] {
    if (this.dirty.length === 0) return []
    const commits: KeyCommit[] = []
    for (const queue of this.dirty) {
      if (queue.broken) continue
      if (queue.dropsRow) commits.push(this.#dropCommit(queue))
      if (queue.row !== undefined) commits.push(this.#rowCommit(queue, queue.row))
      queue.dirty = false
    }
    this.dirty.length = 0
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

  #open(queue: KeyQueue, row: Uint8Array | undefined | 'unreadable'): void {
    queue.ready = true
    queue.unreadable = row === 'unreadable'
    if (queue.unreadable) this.#replaced.forget()
    queue.base = row
    queue.row = row === 'unreadable' ? undefined : row
    queue.isNew = queue.row === undefined
  }

  protected override fail(queue: KeyQueue, fault: LocalFault, out: KeyEffect[]): void {
    if (queue.ready) this.#replaced.forget()
    super.fail(queue, fault, out)
  }

  protected override apply(queue: KeyQueue, operation: KeyOperation, out: KeyEffect[]): void {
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
    const repeat = this.#replaced.check(queue.rowKey, queue.row ?? NOTHING, operation.write)
    const planned = repeat || writeFor(operation, queue.row ?? NOTHING, this.#actors.next)
    if (typeof planned === 'number') return this.#notWritten(queue, operation, planned, out)
    const { write, context, dot, extensions } = withLineage(planned, rowObject(queue.row ?? NOTHING))
    const row = rowForPut(queue.row ?? NOTHING, write)
    const isFinal = dot === undefined && extensions === undefined
    const memory = isFinal ? this.#memory : SCRATCH
    const buffer = memory.take(queue.rowKey, applyWriteBound(row, context, write))
    const fields = queue.unreadable ? { ...write, incomplete: true } : write
    const code = applyWrite(row, this.#actors.next, context, fields, SIBLING_LIMITS, buffer)
    const minted = memory.fit(queue.rowKey, buffer, Math.max(0, code))
    if (code > 0) {
      const actor = rowActor(minted)
      this.#actors.used(actor)
      const made = isFinal ? minted : this.#rewritten(queue.rowKey, minted, dot, extensions)
      this.#replaceRow(queue, made, operation, out)
      out.push({ kind: 'applied', operation, code, object: rowObject(made), actor: dot?.actor ?? actor })
      return
    }
    this.#notWritten(queue, operation, code, out)
  }

  /** The clock keeps the dot that this node has minted, by which a document tells its unbroken terms. */
  #rewritten(
    rowKey: Uint8Array,
    minted: Uint8Array,
    dot?: Dot,
    extensions: readonly Extension[] = [],
  ): Uint8Array {
    const [object, actor] = [rowObject(minted), rowActor(minted)!]
    if (dot === undefined) {
      const envelope = minted.subarray(0, minted.length - object.length)
      return this.#joined(rowKey, [envelope, ...withExtensionsOf(object, actor, extensions)])
    }
    const renamed = withDotOf(object, actor, dot, extensions)
    const buffer = this.#memory.take(rowKey, mergeBound(minted, renamed))
    return this.#memory.fit(rowKey, buffer, mergeRow(minted, renamed, false, buffer))
  }

  #joined(rowKey: Uint8Array, parts: readonly Uint8Array[]): Uint8Array {
    const buffer = this.#memory.take(
      rowKey,
      parts.reduce((sum, { length }) => sum + length, 0),
    )
    let length = 0
    for (const part of parts) {
      buffer.set(part, length)
      length += part.length
    }
    return this.#memory.fit(rowKey, buffer, dropDeletedUpdates(buffer, length))
  }

  #notWritten(queue: KeyQueue, operation: KeyWrite, code: number, out: KeyEffect[]): void {
    const row = queue.row ?? NOTHING
    const object = code === CODES.ALREADY || code === CODES.TOO_MANY_SIBLINGS ? rowObject(row) : NOTHING
    out.push({ kind: 'applied', operation, code, object, actor: undefined })
    if (code === CODES.ALREADY) this.unchanged(queue, operation, out)
    else this.operations--
  }

  #merge(queue: KeyQueue, operation: KeyMerge, out: KeyEffect[]): void {
    if (operation.vote !== undefined) operation.vote.before = rowBefore(queue)
    const isAbsent = queue.row === undefined && !queue.unreadable
    const object = this.#withoutCollected(queue, operation.object)
    if (isAbsent && object === undefined) {
      this.unchanged(queue, operation, out)
      return
    }
    const row = queue.row ?? NOTHING
    const incoming = withTouchOfPut(row, object ?? operation.object)
    const buffer = this.#memory.take(queue.rowKey, mergeBound(row, incoming))
    const length = mergeRow(row, incoming, queue.unreadable, buffer)
    const kept = length > 0 ? shareExpiry(buffer, dropDeletedUpdates(buffer, length)) : 0
    const made = this.#memory.fit(queue.rowKey, buffer, kept)
    if (length >= 0) this.#noteMeeting(queue.rowKey, length > 0 ? made : row, operation)
    if (length < 0) this.finish(operation, 'refused', out)
    else if (length > 0) this.#replaceRow(queue, completed(made, operation), operation, out)
    else if (operation.completes === true && (rowFlags(row) & INCOMPLETE) !== 0) {
      this.#replaceRow(queue, completed(Buffer.from(row), operation), operation, out)
    } else this.unchanged(queue, operation, out)
  }

  #noteMeeting(rowKey: Uint8Array, row: Uint8Array, operation: KeyMerge): void {
    const isAwaited = operation.conversation !== 0 || operation.messageId !== 0
    if (!isAwaited || row.length === 0 || !this.hasTuples(rowKey)) return
    if (hasMet(rowObject(row), operation.object)) operation.met = rowObject(row)
  }

  /** Strips an incoming object of what GC has collected. A tombstone becomes undefined, and a live object is pruned. */
  #withoutCollected(queue: KeyQueue, object: Uint8Array): Uint8Array | undefined {
    if (!this.#isCollected(queue.rowKey, object)) return object
    return isDeleted(object) ? undefined : prune(object)
  }

  /** Refuses the drop if the row has changed since the members agreed on it. */
  #drop(queue: KeyQueue, operation: KeyDrop, out: KeyEffect[]): void {
    if (operation.ifDamaged === true) return this.#dropDamaged(queue, operation, out)
    if (queue.row === undefined) {
      if (queue.unreadable) this.finish(operation, 'refused', out)
      else this.unchanged(queue, operation, out)
      return
    }
    if (operation.left !== undefined) return this.#expire(queue, operation, operation.left, out)
    const object = rowObject(queue.row)
    objectDigest(object, this.#digest)
    if (Buffer.compare(this.#digest, operation.digest) === 0) {
      const { expiry } = operation
      if (expiry !== undefined)
        return this.#expire(queue, operation, withoutEnded(object, expiry.expiryMs, expiry.newest), out)
      if (operation.isElsewhere !== true && !isDeleted(object))
        return this.#prune(queue, queue.row, operation, out)
      queue.dropsRow = true
      this.#replaceRow(queue, undefined, operation, out)
    } else this.finish(operation, 'refused', out)
  }

  #dropDamaged(queue: KeyQueue, operation: KeyDrop, out: KeyEffect[]): void {
    if (!queue.unreadable) return this.finish(operation, 'refused', out)
    queue.unreadable = false
    queue.dropsRow = true
    this.#replaceRow(queue, undefined, operation, out)
  }

  #expire(queue: KeyQueue, operation: KeyDrop, left: Uint8Array, out: KeyEffect[]): void {
    const row = queue.row!
    const buffer = this.#memory.take(queue.rowKey, mergeBound(row, left))
    const length = mergeRow(row, left, false, buffer)
    const made = this.#memory.fit(queue.rowKey, buffer, Math.max(0, length))
    if (length > 0) this.#replaceRow(queue, made, operation, out)
    else this.finish(operation, 'refused', out)
  }

  #prune(queue: KeyQueue, row: Uint8Array, operation: KeyDrop, out: KeyEffect[]): void {
    const buffer = this.#memory.take(queue.rowKey, row.length)
    const length = pruneRow(row, buffer)
    const made = this.#memory.fit(queue.rowKey, buffer, length < row.length ? Math.max(0, length) : 0)
    if (length <= 0) this.finish(operation, 'refused', out)
    else if (length === row.length) this.unchanged(queue, operation, out)
    else this.#replaceRow(queue, made, operation, out)
  }

  #replaceRow(queue: KeyQueue, row: Uint8Array | undefined, operation: KeyOperation, out: KeyEffect[]): void {
    if (operation.kind !== 'merge' || operation.vote === undefined)
      this.#replaced.note(queue.rowKey, queue.row, row)
    if (queue.unreadable) out.push({ kind: 'suspect', rowKey: queue.rowKey })
    queue.unreadable = false
    queue.row = row
    this.changed(queue, operation)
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
