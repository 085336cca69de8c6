/**
 * Orders the changes to hints. Each key has one fallback record, with a row that merges like any other and the owners
 * (targets) that still need it. A key with work in progress has a queue, as in replica/queues-by-key.ts:
 *
 *     keep(object, for A)       row ∪ object, targets + A      a hint, from the node that coordinates the write
 *     write(fields, for A B C)  a dot minted into the row      this node coordinates: no owner can be reached
 *     release(A, number 7)      targets − A                    A holds durably what the record held when its number was 7
 *     expire(what is left)      row ∪ what is left             the members have agreed to remove expired values
 *
 * A release with an outdated number does nothing, so the hint stays for the newer write. A process never reuses a
 * number, even for a record that replaces one that was removed, or was damaged during its replay. The record is
 * removed with its last target. A key's record and hints change in one batch, and nothing is acknowledged before that
 * commits.
 */

import { limits } from '../../common/limits.js'
import {
  applyWrite,
  applyWriteBound,
  CODES,
  liveCount,
  mergeBound,
  mergeRow,
  rowActor,
  rowObject,
} from '../../kernel/index.js'
import type { Expiry } from '../../wire/tombstone-gc.js'
import { withoutEnded } from '../documents/shared-expiry.js'
import type { LocalFault, WriteFields } from '../effects.js'
import type { ActorSource } from '../replica/actor-source.js'
import { writeFor } from '../replica/derived-write.js'
import { type Committed, QueueOfKey, QueuesByKey } from '../replica/queues-by-key.js'
import { isOnlyVersionExpired } from './expiry.js'
import type { FallbackRecord } from './record.js'

export interface HintWrite {
  readonly kind: 'write'
  readonly conversation: number
  readonly write: WriteFields
  readonly context: Uint8Array
  readonly targets: readonly string[]
  /** See `KeyWrite.basis`. */
  readonly basis?: HintKeep | undefined
}

export interface HintKeep {
  readonly kind: 'keep'
  /** The local conversation that waits for it; 0 = none. */
  readonly conversation: number
  /** The peer that waits for it under `messageId`; '' = none. */
  readonly peer: string
  readonly messageId: number
  /** Empty if this node is an owner: the targets then get its own row. */
  readonly object: Uint8Array
  readonly targets: readonly string[]
  /** Called in place of an answer to a conversation or a peer. */
  readonly done?: (fault: string | undefined) => void
}

export interface HintRelease {
  readonly kind: 'release'
  readonly conversation: number
  readonly target: string
  readonly number: number
}

/** Removes expired values from a hint that has agreed to it, and has not changed since (expiry.ts). */
export interface HintExpire {
  readonly kind: 'expire'
  /** Identifies the caller that waits. */
  readonly ticket: number
  readonly expiry: Expiry
  /** See `Removal.left`. */
  readonly left: Uint8Array
}

export type HintOperation = HintWrite | HintKeep | HintRelease | HintExpire

/** One key's part of a batch. */
export interface HintCommit {
  readonly queue: HintQueue
  readonly rowKey: Uint8Array
  /** The record as of the previous commit. */
  readonly before: FallbackRecord
  readonly record: FallbackRecord
  /** Targets whose hints go. */
  readonly gone: readonly string[]
  readonly operations: readonly HintOperation[]
}

export type HintEffect =
  | { readonly kind: 'read-record'; readonly rowKey: Uint8Array; readonly queue: HintQueue }
  | {
      readonly kind: 'applied'
      readonly operation: HintWrite
      readonly code: number
      readonly object: Uint8Array
      readonly actor: Uint8Array | undefined
    }
  | Committed<HintOperation>

/** Reserves capacity for what an operation adds to its row, or says why it cannot. `bytes` leaves out a write's value. */
export type Reserve = (operation: HintOperation, bytes: number) => LocalFault | undefined

const NOTHING = new Uint8Array(0)
const EMPTY: FallbackRecord = { number: 0, targets: [], row: NOTHING }
const SIBLING_LIMITS = { maxSiblings: limits.siblings, maxBytes: limits.siblingBytes } as const

export class HintQueue extends QueueOfKey<HintOperation> {
  /** As of the last flush. */
  flushed: FallbackRecord = EMPTY
  record: FallbackRecord = EMPTY
  /** Targets taken out since the last flush. */
  gone = new Set<string>()
  /** Set if the flushed record was removed and a new one started since: the targets removed with the old one. */
  removedTargets: readonly string[] | undefined
}

export class HintQueues extends QueuesByKey<HintQueue, HintOperation, HintEffect> {
  #actors: ActorSource
  readonly #reserve: Reserve
  /** The highest record number seen for any key. */
  #number = 0

  constructor(actors: ActorSource, reserve: Reserve) {
    super()
    this.#reserve = reserve
    this.#actors = actors
  }

  /** Call for every record that is read, also for a replay, so that its number is not reused. */
  sawNumber(number: number): void {
    this.#number = Math.max(this.#number, number)
  }

  renew(actors: ActorSource): void {
    this.#actors = actors
  }

  submit(rowKey: Uint8Array, operation: HintOperation, out: HintEffect[]): void {
    let queue = this.queues.get(rowKey)
    if (queue === undefined) {
      queue = new HintQueue(rowKey)
      this.queues.add(queue)
      out.push({ kind: 'read-record', rowKey, queue })
    }
    this.enqueue(queue, operation, out)
  }

  /**
   * Takes the result of `read-record`. Pass undefined for a damaged record, which is then overwritten. An unreadable
   * one is never overwritten, since it may be readable later.
   */
  recordRead(queue: HintQueue, record: FallbackRecord | undefined | 'unreadable', out: HintEffect[]): void {
    if (queue.broken) return
    if (record === 'unreadable') {
      this.fail(queue, 'unavailable', out)
      return
    }
    queue.ready = true
    if (record !== undefined) this.sawNumber(record.number)
    queue.record = record ?? EMPTY
    queue.flushed = queue.record
    this.applyWaiting(queue, out)
  }

  /** Everything applied since the last flush. */
  flush(): HintCommit[] {
    if (this.dirty.length === 0) return []
    const commits: HintCommit[] = []
    for (const queue of this.dirty) {
      if (queue.broken) continue
      if (queue.removedTargets !== undefined) commits.push(this.#end(queue, queue.removedTargets))
      const { rowKey, flushed: before, record, applied: operations } = queue
      const gone = [...queue.gone].filter((target) => !record.targets.includes(target))
      commits.push({ queue, rowKey, before, record, gone, operations })
      queue.flushed = record
      queue.applied = []
      queue.gone = new Set()
      queue.dirty = false
      queue.commits++
    }
    this.dirty.length = 0
    return commits
  }

  /** Commits a record's removal separately when a new record for the key was started in the same turn. */
  #end(queue: HintQueue, gone: readonly string[]): HintCommit {
    const { rowKey, flushed: before } = queue
    queue.flushed = EMPTY
    queue.removedTargets = undefined
    queue.commits++
    return { queue, rowKey, before, record: EMPTY, gone, operations: [] }
  }

  protected override apply(queue: HintQueue, operation: HintOperation, out: HintEffect[]): void {
    switch (operation.kind) {
      case 'write':
        return this.#write(queue, operation, out)
      case 'keep':
        return this.#keep(queue, operation, out)
      case 'release':
        return this.#releaseTarget(queue, operation, out)
      case 'expire':
        return this.#expire(queue, operation, out)
      default:
        operation satisfies never
    }
  }

  #write(queue: HintQueue, operation: HintWrite, out: HintEffect[]): void {
    const { targets } = operation
    const { row } = queue.record
    const planned = writeFor(operation, row, this.#actors.next)
    if (typeof planned === 'number') return this.#notWritten(queue, operation, planned, out)
    const { write, context } = planned
    const bytes = Buffer.allocUnsafe(applyWriteBound(row, context, write))
    const code = applyWrite(row, this.#actors.next, context, write, SIBLING_LIMITS, bytes)
    if (code > 0) {
      // The size of a changed document is known only now.
      const fault = this.#reserve(operation, code - row.length - operation.write.value.length)
      if (fault !== undefined) return this.finish(operation, fault, out)
      const made = Buffer.from(bytes.subarray(0, code))
      const actor = rowActor(made)
      this.#actors.used(actor)
      this.#change(queue, made, targets, operation)
      out.push({ kind: 'applied', operation, code, object: rowObject(made), actor })
      return
    }
    this.#notWritten(queue, operation, code, out)
  }

  #notWritten(queue: HintQueue, operation: HintWrite, code: number, out: HintEffect[]): void {
    const { targets } = operation
    const { row } = queue.record
    const object = code === CODES.ALREADY || code === CODES.TOO_MANY_SIBLINGS ? rowObject(row) : NOTHING
    out.push({ kind: 'applied', operation, code, object, actor: undefined })
    if (code === CODES.ALREADY) this.#change(queue, row, targets, operation)
    else this.operations--
  }

  #keep(queue: HintQueue, operation: HintKeep, out: HintEffect[]): void {
    const { object, targets } = operation
    const { row } = queue.record
    if (object.length === 0) {
      this.#change(queue, row, targets, operation)
      return
    }
    const bytes = Buffer.allocUnsafe(mergeBound(row, object))
    const length = mergeRow(row, object, false, bytes)
    if (length < 0) this.finish(operation, 'refused', out)
    else if (length > 0) this.#change(queue, Buffer.from(bytes.subarray(0, length)), targets, operation)
    else if (targets.every((target) => queue.record.targets.includes(target)))
      this.unchanged(queue, operation, out)
    else this.#change(queue, row, targets, operation)
  }

  /**
   * If the key's only version ever has expired, its hints go: the targets hold nothing that it replaced. Otherwise they
   * stay without the values, and act like those of a delete.
   */
  #expire(queue: HintQueue, operation: HintExpire, out: HintEffect[]): void {
    const { row, targets } = queue.record
    const { expiry, left } = operation
    if (targets.length > 0 && left.length > 0 && isOnlyVersionExpired(left)) {
      for (const target of targets) queue.gone.add(target)
      queue.record = EMPTY
      return this.changed(queue, operation)
    }
    if (row.length === 0) return this.unchanged(queue, operation, out)
    const object = left.length > 0 ? left : withoutEnded(rowObject(row), expiry.expiryMs, expiry.newest)
    const bytes = Buffer.allocUnsafe(mergeBound(row, object))
    const length = mergeRow(row, object, false, bytes)
    if (length <= 0) return this.unchanged(queue, operation, out)
    // The owners may keep values that the hint lacks. Without room for those, it stays as it is until its replay.
    const takesValues = length > row.length && liveCount(object) > 0
    const fault = takesValues ? this.#reserve(operation, length - row.length) : undefined
    if (fault !== undefined) return this.finish(operation, fault, out)
    this.#change(queue, Buffer.from(bytes.subarray(0, length)), [], operation)
  }

  /** Also removes a hint whose target the record does not list. */
  #releaseTarget(queue: HintQueue, operation: HintRelease, out: HintEffect[]): void {
    const { record } = queue
    const { target, number } = operation
    const isNamed = record.targets.includes(target)
    if (isNamed && record.number !== number) {
      this.unchanged(queue, operation, out)
      return
    }
    queue.gone.add(target)
    const targets = record.targets.filter((other) => other !== target)
    queue.record = targets.length === 0 ? EMPTY : { ...record, targets }
    this.changed(queue, operation)
  }

  #change(queue: HintQueue, row: Uint8Array, targets: readonly string[], operation: HintOperation): void {
    const { record } = queue
    if (record === EMPTY && queue.flushed !== EMPTY && queue.removedTargets === undefined) {
      queue.removedTargets = [...queue.gone]
      queue.gone.clear()
    }
    const added = targets.filter((target) => !record.targets.includes(target))
    this.#number++
    queue.record = { number: this.#number, targets: [...record.targets, ...added], row }
    this.changed(queue, operation)
  }
}
