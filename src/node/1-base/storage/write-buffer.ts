import { latin1 } from '../../../common/encoding/bytes.js'
import { limits } from '../../../common/limits.js'
import type { QueuedWrite } from './commit-queue.js'
import { bytesOf } from './format.js'
import type { GuardStats, WriteOperation } from './types.js'

export const ALREADY_ACKNOWLEDGED = (): void => {}

/**
 * Holds rows that were acknowledged from memory and are not on disk yet (durability `buffered`; paper 6.1). They are
 * the newest rows of their keys, so every read looks here first. They pass through the commit queue in order like
 * other writes, and leave the buffer when their batch commits.
 *
 *     write a ──▶ acknowledged        buffer { a b }        queue [ a b ]──▶ one batch ──▶ buffer { }
 *       write b ──▶ acknowledged
 *
 * Rows of a failed batch stay, and are retried after the reopen. Only the end of the process loses them. The buffer is
 * bounded: a write that does not fit is acknowledged once it does, or is on disk. Later writes wait behind it. A row
 * builds on the one before it, so they must be reported in order, and fail if that one fails.
 */
export class WriteBuffer {
  readonly #stats: GuardStats
  /** The newest row of each key, or undefined if it was dropped. */
  readonly #rows = new Map<string, Uint8Array | undefined>()
  /** Writes to retry, in order: those of failed batches and those queued behind them. */
  #kept: QueuedWrite[] = []
  /** Writes of rows that wait for room or for the disk, oldest first. */
  readonly #overflow = new Set<QueuedWrite>()
  #writes = 0

  constructor(stats: GuardStats) {
    this.#stats = stats
  }

  get isEmpty(): boolean {
    return this.#writes === 0
  }

  /** Buffers a write so that it can be acknowledged at once. Returns false if it must wait for the disk. */
  take(operations: readonly WriteOperation[]): boolean {
    return !this.hasOverflow && this.#takeIfFits(operations)
  }

  get hasOverflow(): boolean {
    return this.#overflow.size > 0
  }

  /** Notes a write that `take` has refused. */
  passed(write: QueuedWrite): void {
    if (write.operations.length > 0 && write.operations.every(isOfRow)) this.#overflow.add(write)
  }

  /** Buffers the waiting writes that fit now, and acknowledges them. Otherwise a steady load would never let it catch up. */
  takeOverflow(): void {
    for (const write of this.#overflow) {
      if (!this.#takeIfFits(write.operations)) return
      const { done } = write
      Object.assign(write, { isBuffered: true, done: ALREADY_ACKNOWLEDGED })
      this.#overflow.delete(write)
      done(undefined)
    }
  }

  #takeIfFits(operations: readonly WriteOperation[]): boolean {
    const isFull = this.#writes >= limits.bufferWrites || this.#stats.bufferedBytes >= limits.bufferBytes
    if (isFull || !operations.every(isOfRow)) return false
    for (const operation of operations) {
      const { text, row } = leftBy(operation)!
      this.#rows.set(text, row)
    }
    this.#writes++
    this.#stats.rowsBuffered += operations.length
    this.#stats.bufferedBytes += bytesOf(operations)
    this.#stats.bufferedRows = this.#rows.size
    return true
  }

  /** Returns the newest row, `absent` if it was removed, or undefined if the key is not buffered. */
  get(rowKey: Uint8Array): Uint8Array | 'absent' | undefined {
    if (this.#rows.size === 0) return undefined
    const text = latin1(rowKey)
    const row = this.#rows.get(text)
    return row === undefined && this.#rows.has(text) ? 'absent' : row
  }

  has(rowKey: Uint8Array): boolean {
    return this.#rows.has(latin1(rowKey))
  }

  /** Removes the rows of a durable write. Newer rows stay. */
  committed(write: QueuedWrite): void {
    const { operations, isBuffered } = write
    if (!isBuffered) return void this.#overflow.delete(write)
    for (const operation of operations) {
      const left = leftBy(operation)
      if (left !== undefined && this.#rows.get(left.text) === left.row) this.#rows.delete(left.text)
    }
    this.#leave(operations)
  }

  /**
   * Keeps the acknowledged writes for a retry, in front of those already kept if `first`. Returns the others, which
   * the caller must fail.
   */
  keep(failed: readonly QueuedWrite[], first: boolean): readonly QueuedWrite[] {
    for (const write of failed) this.#overflow.delete(write)
    const held = failed.filter(({ isBuffered }) => isBuffered)
    if (first) this.#kept.unshift(...held)
    else this.#kept.push(...held)
    return held.length === 0 ? failed : failed.filter(({ isBuffered }) => !isBuffered)
  }

  /**
   * Returns the writes to retry, with only the newest row of each key. The failed batch may be on disk after all, and
   * an older row must never overwrite a newer one.
   */
  takeKept(): readonly QueuedWrite[] {
    const kept = this.#kept
    this.#kept = []
    const made = new Set<string>()
    for (const { operations } of kept)
      for (const operation of operations)
        if (operation.type === 'row' && operation.isNew) made.add(latin1(operation.rowKey))
    return kept.map((write) => {
      const operations = write.operations.filter((operation) => this.#isNewest(operation)).map(withIndex)
      const bytes = bytesOf(operations)
      this.#stats.bufferedBytes -= bytesOf(write.operations) - bytes
      return { ...write, operations, bytes }
    })

    function withIndex(operation: WriteOperation): WriteOperation {
      if (operation.type !== 'row' || operation.isNew) return operation
      return made.has(latin1(operation.rowKey)) ? { ...operation, isNew: true } : operation
    }
  }

  #isNewest(operation: WriteOperation): boolean {
    const left = leftBy(operation)
    return left === undefined || this.#rows.get(left.text) === left.row
  }

  /** Discards the buffer at shutdown. Returns the number of rows lost. */
  abandon(): number {
    const lost = this.#rows.size
    this.#kept = []
    this.#rows.clear()
    this.#writes = 0
    this.#stats.bufferedBytes = 0
    this.#stats.bufferedRows = 0
    this.#stats.bufferLost += lost
    return lost
  }

  #leave(operations: readonly WriteOperation[]): void {
    this.#writes--
    this.#stats.bufferedBytes -= bytesOf(operations)
    this.#stats.bufferedRows = this.#rows.size
  }
}

function isOfRow({ type }: WriteOperation): boolean {
  return type === 'row' || type === 'drop'
}

/** The key and row that an operation leaves (no row for a drop). Undefined if it touches no row. */
function leftBy(
  operation: WriteOperation,
): { readonly text: string; readonly row: Uint8Array | undefined } | undefined {
  if (operation.type !== 'row' && operation.type !== 'drop') return undefined
  return { text: latin1(operation.rowKey), row: operation.type === 'row' ? operation.row : undefined }
}
