/**
 * The life of a key's queue, which is the same for rows (key-queues.ts) and for hints (hints/hint-queues.ts). The queue
 * orders the key's operations and applies each to the newest state, on disk or not, so that a hundred writes of one
 * key share one commit:
 *
 *     submit ──► (read the state once) ──► apply, apply, apply ──► flush: one commit ──► acknowledge all three
 *                                              └── writes that arrive meanwhile go into the next flush
 *
 * No operation is acknowledged before its commit. A failed commit discards the queue, which is safe because nothing in
 * it was acknowledged. A queue with nothing left to do is removed. An operation that throws is refused, and the queue
 * goes on.
 */

import { limits } from '../../common/limits.js'
import type { LocalFault } from '../effects.js'
import { KeyQueueTable } from './key-queue-table.js'

export class QueueOfKey<Operation> {
  readonly rowKey: Uint8Array
  /** The stored state has been read. */
  ready = false
  /** It has changes for the next flush. */
  dirty = false
  /** The number of commits in flight. */
  commits = 0
  /** Operations that wait for the state to be read. */
  waiting: Operation[] = []
  /** Operations that wait for the next flush. */
  applied: Operation[] = []
  /** Operations that changed nothing, but depend on a commit in flight. */
  unchanged: Operation[] = []
  broken = false
  held = false
  next: this | undefined

  constructor(rowKey: Uint8Array) {
    this.rowKey = rowKey
  }
}

/** An operation has ended. Without a fault, its result is committed. */
export interface Committed<Operation> {
  readonly kind: 'committed'
  readonly operation: Operation
  readonly fault: LocalFault | 'refused' | undefined
  /** Set if it was refused because it threw. */
  readonly bug?: { readonly error: unknown }
}

interface QueuedOperation {
  readonly kind: string
  /** Of a write: the merge just before it, of what its request has read. Without that it would judge an older state. */
  readonly basis?: object | undefined
}

type Effects<Operation, Effect> = (Effect | Committed<Operation>)[]

export abstract class QueuesByKey<
  Queue extends QueueOfKey<Operation>,
  Operation extends QueuedOperation,
  Effect,
> {
  /** The number of unfinished operations. */
  operations = 0
  protected readonly queues = new KeyQueueTable<Queue>()
  /** The queues that the next flush commits. */
  protected readonly dirty: Queue[] = []
  readonly #thrown = new WeakSet<object>()

  /**
   * Must pass the operation to `changed`, `unchanged` or `finish`, or else take it off `operations`. It may throw only
   * before it has changed the queue.
   */
  protected abstract apply(queue: Queue, operation: Operation, out: Effects<Operation, Effect>): void

  /** The number of keys with work in progress. */
  get size(): number {
    return this.queues.size
  }

  has(rowKey: Uint8Array): boolean {
    return this.queues.get(rowKey) !== undefined
  }

  /** Takes the result of a commit that a flush returned. */
  committed(
    { queue, operations }: { readonly queue: Queue; readonly operations: readonly Operation[] },
    fault: LocalFault | undefined,
    out: Effects<Operation, Effect>,
  ): void {
    queue.commits--
    for (const operation of operations) this.finish(operation, fault, out)
    if (fault !== undefined) this.fail(queue, fault, out)
    else if (queue.commits === 0 && queue.unchanged.length > 0) {
      for (const operation of queue.unchanged) this.finish(operation, undefined, out)
      queue.unchanged = []
    }
    this.#removeIfIdle(queue)
  }

  protected enqueue(queue: Queue, operation: Operation, out: Effects<Operation, Effect>): void {
    this.operations++
    if (queue.waiting.length + queue.applied.length >= limits.keyQueueOperations)
      this.finish(operation, 'overloaded', out)
    else if (queue.ready) this.#tryApply(queue, operation, out)
    else queue.waiting.push(operation)
    this.#removeIfIdle(queue)
  }

  /** Call it once the queue is ready. */
  protected applyWaiting(queue: Queue, out: Effects<Operation, Effect>): void {
    const { waiting } = queue
    queue.waiting = []
    for (const operation of waiting) this.#tryApply(queue, operation, out)
    this.#removeIfIdle(queue)
  }

  #tryApply(queue: Queue, operation: Operation, out: Effects<Operation, Effect>): void {
    try {
      if (operation.basis !== undefined && this.#thrown.has(operation.basis))
        throw new Error('what the write has read could not be merged')
      this.apply(queue, operation, out)
    } catch (error) {
      this.#thrown.add(operation)
      this.operations--
      out.push({ kind: 'committed', operation, fault: 'refused', bug: { error } })
    }
  }

  protected changed(queue: Queue, operation: Operation): void {
    queue.applied.push(operation)
    if (!queue.dirty) this.dirty.push(queue)
    queue.dirty = true
  }

  /** The operation changed nothing, but must wait until the state that it saw is durable. */
  protected unchanged(queue: Queue, operation: Operation, out: Effects<Operation, Effect>): void {
    if (queue.dirty) queue.applied.push(operation)
    else if (queue.commits > 0) queue.unchanged.push(operation)
    else this.finish(operation, undefined, out)
  }

  protected finish(
    operation: Operation,
    fault: Committed<Operation>['fault'],
    out: Effects<Operation, Effect>,
  ): void {
    this.operations--
    out.push({ kind: 'committed', operation, fault })
  }

  /** Fails all operations of the queue, because they build on a state that is not durable. */
  protected fail(queue: Queue, fault: LocalFault, out: Effects<Operation, Effect>): void {
    if (queue.broken) return
    queue.broken = true
    this.queues.delete(queue)
    for (const list of [queue.applied, queue.unchanged, queue.waiting])
      for (const operation of list.splice(0)) this.finish(operation, fault, out)
  }

  #removeIfIdle(queue: Queue): void {
    if (queue.ready && !queue.dirty && queue.commits === 0 && !queue.broken) this.queues.delete(queue)
  }
}
