/**
 * Gathers the changes of each document at their coordinator. A document has one write under way. Changes that arrive
 * meanwhile wait, and share the next one: one quorum read, one dot, one commit and one message to each owner.
 */
import { limits } from '../../../common/limits.js'
import type { Clock } from '../../../ports/clock.js'
import type { CoordinatedWrite } from '../../../protocol/coordinator/write-plan.js'
import type { ChangeOrder } from '../../../protocol/documents/order.js'
import type { Failure, Written } from '../../1-base/api/requests.js'

export interface QueuedChange {
  /** The write for this change. Its `value` is the encoded change, for forwarding. */
  readonly write: CoordinatedWrite
  readonly order: ChangeOrder
  /** Undefined once it is answered. */
  done: ((outcome: Written | Failure) => void) | undefined
}

/** An ordered delete or put has a turn of its own, so that no change comes between its read and its write. */
interface QueuedAlone extends Omit<QueuedChange, 'order'> {
  readonly order?: undefined
  begin(ended: (outcome: Written | Failure) => void): void
}

type Queued = QueuedChange | QueuedAlone

/** Called when a write ends, with a function that gives the outcome of each of its changes. */
export type Ended = (outcomeOf: (change: QueuedChange) => Written | Failure) => void

interface DocumentQueue {
  writing: readonly Queued[]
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
  readonly #queues = new Map<string, DocumentQueue>()
  #waiting = 0
  #waitingBytes = 0

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Starts one write for the changes. It must call `ended` once. */
  protected abstract begin(changes: readonly QueuedChange[], ended: Ended): void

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
    if (isFull) return answer(change, OVERLOADED)
    this.#queues.set(name, queue)
    queue.waiting.push(change)
    this.#count(change, 1)
    if (queue.writing.length === 0) this.#next(name, queue)
  }

  /** Answers the changes whose deadline has passed. A shared write goes on until the last deadline. Call it often. */
  tick(): void {
    for (const queue of [...this.#queues.values()]) {
      const late = queue.writing.filter(({ write }) => write.deadlineMs <= this.#clock.monotonicMs())
      if (late.length < queue.writing.length) for (const change of late) answer(change, TIMED_OUT)
      this.#dropLate(queue)
    }
  }

  #dropLate(queue: DocumentQueue): void {
    const nowMs = this.#clock.monotonicMs()
    const late = queue.waiting.filter(({ write }) => write.deadlineMs <= nowMs)
    if (late.length === 0) return
    queue.waiting = queue.waiting.filter(({ write }) => write.deadlineMs > nowMs)
    for (const change of late) this.#count(change, -1)
    for (const change of late) answer(change, WAITED_TOO_LONG)
  }

  #next(name: string, queue: DocumentQueue): void {
    const changes = queue.waiting.splice(0, shareable(queue.waiting))
    queue.writing = changes
    if (changes.length === 0) {
      this.#queues.delete(name)
      return
    }
    for (const change of changes) this.#count(change, -1)
    const ended: Ended = (outcomeOf) => {
      for (const change of changes) answer(change, outcomeOf(change as QueuedChange))
      this.#dropLate(queue)
      this.#next(name, queue)
    }
    const first = changes[0]!
    if (first.order === undefined) first.begin((outcome) => ended(() => outcome))
    else this.begin(changes as QueuedChange[], ended)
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
    if (order === undefined || firstOrder === undefined) return at > 0
    if (write.isExact !== first.isExact) return true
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

function answer(change: Queued, outcome: Written | Failure): void {
  const { done } = change
  change.done = undefined
  done?.(outcome)
}
