/**
 * Lets listings jump over the rows that an earlier one has found *ended*: all their versions are deleted or expired.
 * Such rows stay for seconds or minutes, and a queue has thousands before its first live key.
 *
 * The spans of these two caches hold only the keys that may be live. A row comes alive only by a commit, or if the
 * clock is set back.
 */
import { latin1 } from '../../../common/encoding/bytes.js'
import { ROW_FLAGS, rowEndMs, rowFlags } from '../../../kernel/index.js'
import type { Clock } from '../../../ports/clock.js'
import type { BatchOperation } from '../../../ports/engine.js'
import { indexKeyOf } from './format.js'
import { RangeCache } from './range-cache.js'
import type { RowRead, WriteOperation } from './types.js'

export class LiveKeys {
  readonly #clock: Pick<Clock, 'wallMs'>
  readonly #keys: RangeCache
  /** Of the indexes on fields. */
  readonly #entries: RangeCache
  /** The rows that are left out had ended by this wall time. */
  #endedByMs = 0

  constructor(budget: number, clock: Pick<Clock, 'wallMs'>) {
    this.#clock = clock
    this.#keys = new RangeCache(budget / 2)
    this.#entries = new RangeCache(budget / 2)
  }

  /** The cache for a scan that leaves out the rows which have ended by this wall time, unless that is still to come. */
  cacheFor(endedByMs: number, isQuery: boolean): RangeCache | undefined {
    const wallMs = this.#clock.wallMs()
    if (wallMs < this.#endedByMs) this.clear()
    this.#endedByMs = wallMs
    if (wallMs < endedByMs) return undefined
    return isQuery ? this.#entries : this.#keys
  }

  committed(batch: readonly BatchOperation[]): void {
    this.#entries.committed(batch)
  }

  rowCommitted(operation: WriteOperation & { type: 'row' | 'drop' }): void {
    const mayLive = () => operation.type === 'row' && !this.#hasEnded(operation.row)
    if (!this.#keys.isEmpty) this.#keys.changed([latin1(indexKeyOf(operation.rowKey)), mayLive()])
    // A commit names only the entries that change, so nothing tells where the others of this row stand.
    if (operation.entries && !this.#entries.isEmpty && this.#hasEnded(operation.before) && mayLive())
      this.#entries.clear()
  }

  clear(): void {
    this.#keys.clear()
    this.#entries.clear()
  }

  #hasEnded(row: RowRead): boolean {
    if (typeof row !== 'object' || row.length === 0) return false
    return (rowFlags(row) & ROW_FLAGS.INCOMPLETE) === 0 && rowEndMs(row) <= this.#endedByMs
  }
}
