/**
 * Gathers the changes of each document at their coordinator. A document has one write under way. Changes that arrive
 * meanwhile wait, and share the next one: one quorum read, one dot, one commit and one message to each owner.
 */

import { limits } from '../../../common/limits.js'
import type { Clock } from '../../../ports/clock.js'
import type { CoordinatedWrite } from '../../../protocol/coordinator/write-plan.js'
import type { ChangeOrder } from '../../../protocol/documents/order.js'
import type { Failure, Written } from '../../1-base/api/requests.js'
import { BUG, type Bugs, callBack } from '../../1-base/bugs.js'
import { Seniority } from './seniority.js'

export interface QueuedChange {
  /** The write for this change. Its `value` is the encoded change, for forwarding. */
  readonly write: CoordinatedWrite
  readonly order: ChangeOrder
  /** Undefined once it is answered. */
  done: ((outcome: Written | Failure) => void) | undefined
}

/** No change comes between the read and the write of an ordered delete or put. Only exact puts share their turn. */
export interface QueuedWrite extends Omit<QueuedChange, 'order'> {
  readonly order?: undefined
  begin(turn: Turn<QueuedWrite>, ended: Ended<QueuedWrite>): void
}

type Queued = QueuedChange | QueuedWrite

/** The changes that share a write. */
export interface Turn<One = QueuedChange> {
  readonly changes: readonly One[]
  /** Those to judge, once the row is at hand. Exact updates that have come meanwhile join them. */
  wanted(): One[]
}

type OutcomeOf<One> = ((change: One) => Written | Failure) | Written | Failure

/** Called when a write ends, with its outcome, or a function that gives that of each change. */
export type Ended<One = QueuedChange> = (outcome: OutcomeOf<One>) => void

interface DocumentQueue {
  writing: Queued[]
  waiting: Queued[]
}

const OVERLOADED: Failure = { status: 'error', code: 'OVERLOADED' }
const TIMED_OUT: Failure = { status: 'error', code: 'TIMEOUT' }
const WAITED_TOO_LONG: Failure = {
  ...TIMED_OUT,
  message: 'Earlier changes of the document took too long; nothing was written.',
  begun: false,
}

export abstract class ChangeQueue {
  readonly #clock: Clock
  readonly #bugs: Bugs
  readonly #queues = new Map<string, DocumentQueue>()
  readonly #seniority = new Seniority()
  #waiting = 0
  #waitingBytes = 0

  constructor(clock: Clock, bugs: Bugs) {
    this.#clock = clock
    this.#bugs = bugs
  }

  /** Starts one write for the changes. It must call `ended` once. */
  protected abstract begin(turn: Turn, ended: Ended): void

  get waiting(): number {
    return this.#waiting
  }

  take(change: Queued): void {
    const { rowKey, value } = change.write
    const name = Buffer.from(rowKey.buffer, rowKey.byteOffset, rowKey.length).toString('latin1')
    const queue = this.#queues.get(name) ?? { writing: [], waiting: [] }
    const isFull =
      queue.waiting.length >= limits.keyQueueOperations ||
      (queue.writing.length > 0 && this.#waitingBytes + value.length > limits.largeWriteBytesWaiting)
    if (isFull) return this.#answer(change, OVERLOADED)
    this.#queues.set(name, queue)
    queue.waiting.push(change)
    this.#count(change, 1)
    if (queue.writing.length === 0) this.#next(name, queue)
  }

  /** Answers the changes whose deadline has passed. A shared write goes on until the last deadline. Call it often. */
  tick(): void {
    this.#seniority.tick(this.#clock.monotonicMs())
    for (const queue of [...this.#queues.values()]) {
      const late = queue.writing.filter(({ write }) => write.deadlineMs <= this.#clock.monotonicMs())
      if (late.length < queue.writing.length) for (const change of late) this.#answer(change, TIMED_OUT)
      this.#dropLate(queue)
    }
  }

  #dropLate(queue: DocumentQueue): void {
    const nowMs = this.#clock.monotonicMs()
    const late = queue.waiting.filter(({ write }) => write.deadlineMs <= nowMs)
    if (late.length === 0) return
    queue.waiting = queue.waiting.filter(({ write }) => write.deadlineMs > nowMs)
    for (const change of late) this.#count(change, -1)
    for (const change of late) this.#answer(change, WAITED_TOO_LONG)
  }

  #next(name: string, queue: DocumentQueue): void {
    const changes = queue.waiting.splice(0, shareable(queue.waiting))
    queue.writing = changes
    if (changes.length === 0) {
      this.#queues.delete(name)
      return
    }
    for (const change of changes) this.#count(change, -1)
    const ended = (outcome: OutcomeOf<never>): void => {
      for (const change of changes) this.#answer(change, outcome, name)
      this.#dropLate(queue)
      this.#next(name, queue)
    }
    const first = changes[0]!
    const deadlineMs = changes.reduce((latest, { write }) => Math.max(latest, write.deadlineMs), 0)
    const wanted = () => {
      if (first.write.isExact && queue.writing === changes) this.#gather(name, queue)
      return changes.filter(({ done }) => done !== undefined)
    }
    const turn = { changes, wanted }
    this.#bugs.guard(deadlineMs, ended, (guarded) =>
      first.order === undefined
        ? first.begin(turn as Turn<QueuedWrite>, guarded)
        : this.begin(turn as Turn, guarded),
    )
  }

  /** Only one update of a round can win. Those that have read the same value compete in it, and not by who came first. */
  #gather(name: string, { writing, waiting }: DocumentQueue): void {
    const count = waiting.length === 0 ? 0 : shareable([...writing, ...waiting]) - writing.length
    for (const change of waiting.splice(0, count)) {
      this.#count(change, -1)
      writing.push(change)
    }
    this.#seniority.sort(name, writing)
  }

  /** Never throws, so that the other changes get their answers. */
  #answer(change: Queued, outcome: OutcomeOf<never>, name?: string): void {
    const { done } = change
    if (done === undefined) return
    change.done = undefined
    const { report } = this.#bugs
    try {
      const own = typeof outcome === 'function' ? outcome(change as never) : outcome
      if (name !== undefined && change.write.isExact) {
        if (own.status === 'ok') this.#seniority.won(name, change.write)
        else if (own.code === 'STALE_READ')
          this.#seniority.lost(name, change.write, this.#clock.monotonicMs())
      }
      callBack(done, own, report)
    } catch (error) {
      report(error)
      callBack(done, BUG, report)
    }
  }

  #count({ write }: Queued, sign: 1 | -1): void {
    this.#waiting += sign
    this.#waitingBytes += sign * write.value.length
  }
}

/**
 * How many of the first changes can share a write: they ask for the same quorum, are no larger than one may be, and all
 * or none of them replace the whole document. The same goes for exact updates, whose write a higher ballot may drop.
 * A chosen name that comes twice waits, so that its content is compared.
 */
function shareable(waiting: readonly Queued[]): number {
  let bytes = 0
  const end = waiting.findIndex(({ write, order }, at) => {
    const { write: first, order: firstOrder } = waiting[0]!
    if (write.isExact !== first.isExact) return true
    if (order === undefined || firstOrder === undefined)
      return (
        at > 0 &&
        !(order === firstOrder && write.isExact && write.w === first.w && at < limits.changesInWrite)
      )
    if (!order.change.replaceAll !== !firstOrder.change.replaceAll) return true
    const hasName = (other: Queued) => Buffer.compare(other.write.operation, write.operation) === 0
    if (order.content !== undefined && waiting.findIndex(hasName) < at) return true
    bytes += write.value.length
    const fits = at < limits.changesInWrite && bytes <= limits.changeBytes
    return (
      at > 0 && !(fits && write.w === first.w && write.zone === first.zone && write.sloppy === first.sloppy)
    )
  })
  return end < 0 ? waiting.length : end
}
