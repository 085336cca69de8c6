/**
 * Lets listings jump over the rows that an earlier one has found *ended*: all their versions are deleted or expired.
 * Such rows stay for seconds or minutes, and a queue has thousands before its first live key.
 *
 * The spans of these two caches hold only the keys that may be live. A row comes alive only by a commit, or if the
 * clock is set back.
 */
import { latin1 } from '../../../common/encoding/bytes.js'
import { decodeObject, objectEndMs, ROW_FLAGS, rowFlags, rowObject } from '../../../kernel/index.js'
import type { Clock } from '../../../ports/clock.js'
import type { BatchOperation } from '../../../ports/engine.js'
import { isDocument } from '../../../protocol/documents/origins.js'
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

  /** Each index row that is written may be live, until `rowCommitted` knows better. A repair writes one without its row. */
  committed(batch: readonly BatchOperation[]): void {
    this.#keys.committed(batch)
    this.#entries.committed(batch)
  }

  rowCommitted(operation: WriteOperation & { type: 'row' | 'drop' }): void {
    const { rowKey, entries, before } = operation
    const mayLive = (isQuery: boolean) => operation.type === 'row' && !this.#hasEnded(operation.row, isQuery)
    if (!this.#keys.isEmpty) this.#keys.changed([latin1(indexKeyOf(rowKey)), mayLive(false)])
    // A commit names only the entries that change, so nothing tells where the others of this row stand.
    if (entries && !this.#entries.isEmpty && this.#hasEnded(before, true) && mayLive(true))
      this.#entries.clear()
  }

  clear(): void {
    this.#keys.clear()
    this.#entries.clear()
  }

  #hasEnded(row: RowRead, isQuery: boolean): boolean {
    if (typeof row !== 'object') return false
    const incomplete = (rowFlags(row) & ROW_FLAGS.INCOMPLETE) !== 0
    return hasEndedBy(this.#endedByMs, { object: rowObject(row), incomplete }, isQuery)
  }
}

/** A query needs the entries of an expired document: a version with other terms, on another owner, may extend it. */
export function hasEndedBy(
  wallMs: number,
  { object, incomplete }: { readonly object: Uint8Array | undefined; readonly incomplete: boolean },
  isQuery: boolean,
): boolean {
  if (object === undefined || object.length === 0 || incomplete || objectEndMs(object) > wallMs) return false
  return !isQuery || !decodeObject(object).siblings.some(isDocument)
}
