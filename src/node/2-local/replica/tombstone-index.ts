/**
 * The tombstone index: the keys of GC candidates that are not tracked in memory, because the table was full or the node
 * has stopped. Finding them again then costs a read for each, however many live rows lie between them.
 *
 * An entry only says where to look: the row decides. Entries are not written with their rows, so a crash may lose some.
 * The scan that rebuilds the hash trees after a crash finds those rows again.
 * Entries that went stale under a release without the index are removed by the pass after the next start.
 */

import { latin1 } from '../../../common/encoding/bytes.js'
import { limits } from '../../../common/limits.js'
import type { StorageGuard } from '../../1-base/storage/index.js'

const NOTHING = new Uint8Array(0)
const PAGE_ENTRIES = 512
/** The pause after a pass is as long as the pass, and at least this. Entries of other nodes may stay for long. */
const REST_MS = 1_000
/** A page counts for at most this. A pass also waits for room in the table, as long as a member is away. */
const PAGE_MS = 250

export class TombstoneIndex {
  readonly #guard: StorageGuard
  readonly #notWritten: (rowKey: Uint8Array) => void
  /** Changes that are not submitted yet, by key. True adds an entry. */
  readonly #changes = new Map<string, boolean>()
  /** The pass under way. */
  #pass: { readonly from: Uint8Array; readonly sinceMs: number; readonly pages: number } | undefined
  #needsPass: boolean
  #restUntilMs = 0

  /** `notWritten` is called for each key whose entry could not be added. */
  constructor(guard: StorageGuard, mayHaveEntries: boolean, notWritten: (rowKey: Uint8Array) => void) {
    this.#guard = guard
    this.#needsPass = mayHaveEntries
    this.#notWritten = notWritten
  }

  /** True if there is certainly no entry. */
  get isEmpty(): boolean {
    return !this.#needsPass && this.#pass === undefined
  }

  isDue(nowMs: number): boolean {
    return !this.isEmpty && nowMs >= this.#restUntilMs
  }

  add(rowKey: Uint8Array): void {
    this.#needsPass = true
    this.#changes.set(latin1(rowKey), true)
    if (this.#changes.size >= limits.tombstoneIndexBatch) this.flush()
  }

  /** Adds many keys, one batch at a time. */
  addAll(rowKeys: readonly Uint8Array[], done: () => void, first = 0): void {
    const batch = rowKeys.slice(first, first + limits.tombstoneIndexBatch)
    for (const rowKey of batch) this.#changes.set(latin1(rowKey), true)
    this.#needsPass ||= batch.length > 0
    this.flush(
      batch.length === 0 ? done : () => this.addAll(rowKeys, done, first + limits.tombstoneIndexBatch),
    )
  }

  /** Submits the changes so far. */
  flush(done?: () => void): void {
    if (this.#changes.size === 0) return done?.()
    const operations = Array.from(this.#changes, ([text, isAdded]) => {
      const [key, value] = [Buffer.from(text, 'latin1'), isAdded ? NOTHING : undefined]
      return { type: 'record', space: 'tombstone', key, value } as const
    })
    this.#changes.clear()
    this.#guard.write(operations, (fault) => {
      // A pass may have gone by before these entries were there.
      this.#needsPass ||= fault !== undefined || operations.some(({ value }) => value !== undefined)
      if (fault !== undefined) for (const { key, value } of operations) if (value) this.#notWritten(key)
      done?.()
    })
  }

  /** Reads the next keys of the pass, as many as one `guard.read` takes. Undefined if that fails. */
  read(nowMs: number, done: (page: IndexPage | undefined) => void): void {
    if (this.#pass === undefined) this.#needsPass = false
    this.#pass ??= { from: NOTHING, sinceMs: nowMs, pages: 1 }
    const maxRows = Math.min(PAGE_ENTRIES, this.#guard.rowsAtOnce)
    const range = { from: this.#pass.from, maxRows, keysOnly: true }
    this.#guard.scanRecords('tombstone', range, ({ records, next, failed }) =>
      done(failed ? undefined : { rowKeys: records.map(({ key }) => key), next }),
    )
  }

  /** Moves on behind a page, and removes the entries in `taken`. The others are left to the next pass. */
  passed({ rowKeys, next }: IndexPage, taken: readonly Uint8Array[], nowMs: number): void {
    const { sinceMs, pages } = this.#pass!
    for (const rowKey of taken) this.#changes.set(latin1(rowKey), false)
    this.#needsPass ||= taken.length < rowKeys.length
    this.#pass = next && { from: next, sinceMs, pages: pages + 1 }
    const workedMs = Math.min(nowMs - sinceMs, pages * PAGE_MS)
    if (next === undefined) this.#restUntilMs = nowMs + Math.max(REST_MS, workedMs)
    this.flush()
  }
}

export interface IndexPage {
  readonly rowKeys: readonly Uint8Array[]
  /** Undefined at the end. */
  readonly next: Uint8Array | undefined
}
