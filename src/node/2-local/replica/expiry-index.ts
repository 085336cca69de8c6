/**
 * Reads the expiry index: this node's rows that have an expiry, in the order of their ends.
 *
 * Entries are written and removed in the same batch as their rows (storage/format.ts). Rows without an expiry have
 * none, and an empty index is read at most once per start. An entry only says where to look: the row decides.
 */
import { rowExpiryMs } from '../../../kernel/index.js'
import { expiryKey, indexedExpiryMs, splitExpiryKey, successor } from '../../1-base/storage/format.js'
import type { ScannedRow, StorageGuard, WriteOperation } from '../../1-base/storage/index.js'

export interface ExpiryEntry {
  /** The entry's key in the index. */
  readonly key: Uint8Array
  /** Wall milliseconds, rounded up to a second. */
  readonly expiryMs: number
  readonly rowKey: Uint8Array
}

const NOTHING = new Uint8Array(0)
const NEVER = Number.POSITIVE_INFINITY

export class ExpiryIndex {
  /** How many rows have got an expiry since the start. A touch or another write only moves an entry. */
  newEntries = 0
  /** True while entries from before the start may exist, and no read has looked for them. */
  isUnread: boolean
  readonly #guard: StorageGuard
  /** Entries before this key have been passed. */
  #cursor: Uint8Array = NOTHING
  #nextExpiryMs: number
  /** How many more rewinds may find something. Two after a write: the first may come before the disk has it. */
  #rewindsLeft = 0
  #isUsed = false

  constructor(guard: StorageGuard, hasRows: boolean) {
    this.#guard = guard
    this.isUnread = hasRows
    this.#nextExpiryMs = hasRows ? 0 : NEVER
  }

  /** No entry after the cursor ends before this. 0: the index has to be read to know. */
  get nextExpiryMs(): number {
    return this.#nextExpiryMs
  }

  /** True once an entry was written or read. */
  get isUsed(): boolean {
    return this.#isUsed
  }

  /** An entry was written, or may have been. `isNew`: its row had none. */
  added(expiryMs: number, isNew = false): void {
    if (isNew) this.newEntries++
    this.#nextExpiryMs = Math.min(this.#nextExpiryMs, indexedExpiryMs(expiryMs))
    this.#rewindsLeft = 2
    this.#isUsed = true
  }

  /** Reads up to `maxRows` entries from the cursor on, and gives those that end by `untilMs`. The cursor stays. */
  read(untilMs: number, maxRows: number, done: (due: readonly ExpiryEntry[]) => void): void {
    this.#nextExpiryMs = NEVER
    this.#guard.scanRecords(
      'expiry',
      { from: this.#cursor, maxRows, keysOnly: true },
      ({ records, failed }) => {
        const entries = records.map(({ key }) => entryOf(key))
        if (failed) this.#rewindsLeft = 2
        else this.isUnread = false
        if (entries.length > 0) this.#isUsed = true
        this.#nextExpiryMs = Math.min(this.#nextExpiryMs, entries[0]?.expiryMs ?? NEVER)
        done(failed ? [] : entries.filter(({ expiryMs }) => expiryMs <= untilMs))
      },
    )
  }

  /** Moves the cursor behind this entry. */
  pass({ key }: ExpiryEntry): void {
    this.#cursor = successor(key)
    this.#rewindsLeft = Math.max(1, this.#rewindsLeft)
  }

  /** Moves the cursor over all entries that end before `expiryMs`, without reading them. */
  skip(expiryMs: number): void {
    this.#cursor = expiryKey(expiryMs, NOTHING)
    this.#rewindsLeft = Math.max(1, this.#rewindsLeft)
  }

  /** Starts again at the first entry, if any may be left behind the cursor. Returns the end up to which entries had been passed. */
  rewind(): number {
    const { expiryMs } = splitExpiryKey(this.#cursor)
    if (this.#rewindsLeft === 0) return expiryMs
    this.#rewindsLeft--
    this.#cursor = NOTHING
    this.#nextExpiryMs = 0
    return expiryMs
  }

  /** Replaces an entry that does not match its row, which ends at `expiryMs` (0: never, or there is no row). */
  correct({ key, rowKey }: ExpiryEntry, expiryMs: number): void {
    const stale = { type: 'record', space: 'expiry', key, value: undefined } as const
    this.#guard.write(expiryMs === 0 ? [stale] : [stale, this.#entry(rowKey, expiryMs)], () => {})
  }

  /**
   * Writes entries for the expired ones among rows that were read anyway, for the hash trees. That finds rows whose entries are
   * missing: an older build wrote them, or a damaged table was dropped.
   */
  repair(rows: readonly ScannedRow[], wallMs: number): void {
    const entries = this.entriesOf(rows, wallMs)
    if (entries.length > 0) this.#guard.write(entries, () => {})
  }

  /** The entries of the rows that end by `untilMs`, for the caller to write. */
  entriesOf(rows: readonly ScannedRow[], untilMs: number): WriteOperation[] {
    const entries: WriteOperation[] = []
    for (const { rowKey, row } of rows) {
      const expiryMs = row === 'unreadable' ? 0 : rowExpiryMs(row)
      if (expiryMs > 0 && expiryMs <= untilMs) entries.push(this.#entry(rowKey, expiryMs))
    }
    return entries
  }

  #entry(rowKey: Uint8Array, expiryMs: number): WriteOperation {
    this.added(expiryMs)
    return { type: 'record', space: 'expiry', key: expiryKey(expiryMs, rowKey), value: NOTHING }
  }
}

function entryOf(key: Uint8Array): ExpiryEntry {
  const { expiryMs, rowKey } = splitExpiryKey(key)
  return { key, expiryMs, rowKey }
}
