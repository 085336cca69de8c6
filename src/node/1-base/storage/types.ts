/** The types of the storage guard's interface. The rules for callers are at the head of guard.ts. */

import type { Clock } from '../../../ports/clock.js'
import type { SideFile, Space } from '../../../ports/disk.js'
import type { Engine, EngineErrorKind } from '../../../ports/engine.js'
import type { Log } from '../../../ports/log.js'
import type { Random } from '../../../ports/random.js'
import type { Scheduler } from '../../../ports/scheduler.js'

export type GuardState =
  /** Before `open` and after `close`. */
  | 'closed'
  | 'opening'
  | 'open'
  /** A write failed: nothing is written until the engine has been reopened and verified under a new incarnation. */
  | 'fenced'
  | 'closing'
  /** `open` failed. */
  | 'failed'

export interface GuardPorts {
  readonly engine: Engine
  readonly sideFile: SideFile
  readonly space: Space
  readonly clock: Clock
  readonly random: Random
  readonly scheduler: Scheduler
  readonly log: Log
}

/**
 * When a write is acknowledged:
 *
 * - `fsync`: once it is on disk.
 * - `os`: once the operating system has it.
 * - `buffered` and `memory`: rows once they are in the write buffer, if they fit, and everything else once it is on
 *   disk. The difference is that with `memory` a client's write waits for no disk at all.
 */
export type Durability = 'fsync' | 'os' | 'buffered' | 'memory'

export interface GuardOptions {
  readonly durability: Durability
  /** Below this much free space rows are refused, before the engine fails. */
  readonly minFreeBytes: number
  /** The budget of the row cache. */
  readonly cacheBytes: number
  /** Whether this record of the node is written again from memory after such a loss. Default: none is. */
  outlasts?(name: string, lost: Lost): boolean
}

/** What this directory may have lost since it was last written. */
export type Lost =
  | 'nothing'
  /**
   * Acknowledged rows may be missing: the log has a gap, the database is behind its side file, one of the two is
   * damaged, or a buffered node stopped uncleanly.
   */
  | 'tail'
  /** A table repair has begun. It may take any row or record, also one that describes others. */
  | 'table'
  /** The side file knows of a database, but the database is empty. */
  | 'everything'

export interface OpenReport {
  /** Counts the starts of this directory: 1, 2, 3 … */
  readonly boot: number
  /** 16 hex digits. Kept over a clean stop with nothing lost, else new. */
  readonly incarnation: string
  /** The last stop was clean. */
  readonly clean: boolean
  /** The directory is new. */
  readonly fresh: boolean
  /** This node has had peers: `sharedWithOthers` was called in some boot. */
  readonly shared: boolean
  /** Reported at every start until `lossRecorded` is called. */
  readonly lost: Lost
  /** True if rows were ever written here. */
  readonly hasRows: boolean
  /** The number of the last batch that the database holds. */
  readonly lastCommit: number
}

export interface ReopenReport {
  readonly boot: number
  /** Always a new one. */
  readonly incarnation: string
  readonly lost: Lost
  /** How much of the failed batch is in the database. */
  readonly failedBatch: 'none' | 'whole' | 'absent' | 'partly'
  /** The number of damaged tables removed. The name is a field of the log event `storage-reopened`. */
  readonly mended: number
  /** Why a table repair has failed, if the cause may pass, as a full disk does. */
  readonly repairError?: string
  readonly fencedMs: number
}

export interface GuardListener {
  /** The state has just become `fenced`; every write that waited has been failed. */
  fenced(reason: string): void
  /** The state is `open` again, and nothing was lost. */
  reopened(report: ReopenReport): void
  /** The reopened database has lost rows. This guard stays fenced: close it, and open the directory with a new one. */
  lostRows(report: ReopenReport): void
  /** The engine hangs in its close, and holds its directory until the process ends. */
  stuck?(reason: string): void
  /** A read or scan found a damaged row. */
  unreadable?(rowKey: Uint8Array): void
  /** A scan found a row that was written over an unreadable one, and has not been recovered since. */
  incomplete?(rowKey: Uint8Array): void
}

/** Why the storage could not be opened; the message is one sentence for the operator. */
export class OpenFailure extends Error {
  readonly kind: EngineErrorKind
  constructor(kind: EngineErrorKind, message: string, options?: ErrorOptions) {
    super(message, options)
    this.name = 'OpenFailure'
    this.kind = kind
  }
}

export type StorageFaultKind =
  /** The commit queue is full. */
  | 'overloaded'
  /** Below the minimum of free space. */
  | 'full'
  /** A batch has been in flight for too long, or the engine cannot compact. */
  | 'stalled'
  /** Storage was fenced before the write arrived, or while it was queued. */
  | 'fenced'
  | 'closed'
  /** It was in the batch that failed: it may or may not be there after the reopen. */
  | 'failed'

/** Why a write was not acknowledged. Unless `indeterminate`, it was never begun. */
export class StorageFault extends Error {
  readonly kind: StorageFaultKind
  constructor(kind: StorageFaultKind, message: string, options?: ErrorOptions) {
    super(message, options)
    this.name = 'StorageFault'
    this.kind = kind
  }

  get indeterminate(): boolean {
    return this.kind === 'failed'
  }
}

/** A verified row, `undefined` if there is certainly none, or `unreadable` if there may be one that cannot be trusted. */
export type RowRead = Uint8Array | undefined | 'unreadable'

/** `damaged` means that the record itself is corrupt, so a retry will not help. */
export type RecordRead = RowRead | 'damaged'

export type RecordSpace = 'fallback' | 'hint' | 'tree' | 'expiry' | 'tombstone' | 'entry'

/** Entries of indexes, each a build's id and a position, in latin1. */
export interface EntryChanges {
  readonly added: readonly string[]
  readonly removed: readonly string[]
}

export type WriteOperation =
  /** Envelope and object, not yet sealed. `isNew`: this node has no row for the key, so its index row goes into the same batch. */
  | {
      readonly type: 'row'
      readonly rowKey: Uint8Array
      readonly row: Uint8Array
      readonly isNew: boolean
      /** The earliest expiry in this row and in the one it replaces, for the expiry index. Absent or 0 means never. */
      readonly expiryMs?: number
      readonly expiryBeforeMs?: number
      /** The row that this replaces. Its size tells the engine when to compact. */
      readonly before?: RowRead
      readonly entries?: EntryChanges | undefined
    }
  /** Removes the row and its entries in all indexes. */
  | {
      readonly type: 'drop'
      readonly rowKey: Uint8Array
      readonly expiryBeforeMs?: number
      readonly before?: RowRead
      readonly entries?: EntryChanges | undefined
    }
  /** A step of an index's build or sweep. */
  | { readonly type: 'entries'; readonly entries: EntryChanges }
  /** Rewrites an unreadable index row. */
  | { readonly type: 'index'; readonly rowKey: Uint8Array }
  /** A fallback's record, a hint or an entry of the expiry index; `undefined` removes. */
  | {
      readonly type: 'record'
      readonly space: RecordSpace
      readonly key: Uint8Array
      readonly value: Uint8Array | undefined
      /** The size of the record that this replaces, if it may be large. */
      readonly replacedBytes?: number
    }
  /** The node's own small records, by name (1 to 64 ASCII characters); `undefined` removes. */
  | {
      readonly type: 'system'
      readonly name: string
      readonly value: Uint8Array | undefined
      /** Syncs this write and all earlier ones, also with durability `os`. */
      readonly syncs?: boolean
    }

export interface RowRange {
  /** First row key, included. */
  readonly from: Uint8Array
  /** Where to stop, excluded; absent = the end. */
  readonly to?: Uint8Array
  readonly maxRows: number
  readonly maxBytes: number
}

export interface ScannedRow {
  readonly rowKey: Uint8Array
  readonly row: Uint8Array | 'unreadable'
}

interface Page {
  /** The start of the next page. Undefined if the range is finished or the scan failed. */
  readonly next: Uint8Array | undefined
  /** Something in this page cannot be trusted: there may be more rows than are shown. */
  readonly damaged: boolean
  /** The engine failed, or is not readable now. */
  readonly failed: boolean
}

export interface ScanPage extends Page {
  /** In order of the row keys, damaged rows included. */
  readonly rows: readonly ScannedRow[]
}

export interface RecordRange {
  /** First key, included. */
  readonly from: Uint8Array
  /** Where to stop, excluded; absent = the end of the space. */
  readonly to?: Uint8Array
  readonly maxRows: number
  /** Values are neither verified nor shown, so the keys may be damaged or uncommitted. */
  readonly keysOnly?: boolean
}

export interface RecordPage extends Page {
  /** In key order. Uncommitted records are `unreadable`. */
  readonly records: readonly { readonly key: Uint8Array; readonly value: Uint8Array | 'unreadable' }[]
}

/**
 * Asked when a read leaves its queue. If it returns false the read fails without touching the disk. Once false, it
 * stays so. `ahead` rows of the same read come before the one in question.
 */
export type IsWanted = (ahead?: number) => boolean

/** Who waits for a read: a request for one key, a client's short listing, or background work and long listings. */
export type ReadLane = 'get' | 'page' | 'job'

export interface IndexRange {
  readonly isWanted?: IsWanted
  /** A client waits for it, so it does not wait behind long scans if it has few keys. */
  readonly isListing?: boolean
  readonly bucket: Uint8Array
  /** The id of an index's build. The range and its page then have positions in the place of keys. */
  readonly build?: string | undefined
  readonly prefix: Uint8Array
  /** Of the keys with the prefix, those from `start` (included) to `end` (excluded). */
  readonly start?: Uint8Array
  readonly end?: Uint8Array | undefined
  readonly reverse?: boolean
  /** Only keys that come after this one, in the direction of the scan. */
  readonly after?: Uint8Array | undefined
  readonly maxRows: number
  /** The page may lack keys whose rows have ended by this wall time (live-keys.ts). */
  readonly endedByMs?: number | undefined
  /** If the keys are in memory, the completion runs within the call. */
  readonly isAtOnce?: boolean
}

export interface IndexPage extends Page {
  /** Keys of the bucket in the order of the scan. The index names keys that have a row, which may be all tombstones. */
  readonly keys: readonly Uint8Array[]
  /** With `endedByMs`. Must be called: it takes for each of the first keys whether its row, read afterwards, had ended. */
  readonly report?: (hasEnded: readonly boolean[]) => void
}

/** A bucket that has rows here, and the first of their keys. */
export interface FirstKey {
  readonly bucket: Uint8Array
  readonly key: Uint8Array
}

/** Counters since the start, and gauges. */
export interface GuardStats {
  commits: number
  rowsWritten: number
  bytesWritten: number
  rowsRead: number
  cacheHits: number
  rowsDamaged: number
  /** 1 while a table is known to be damaged. No scan succeeds meanwhile. */
  tablesDamaged: number
  /** Damaged tables that were taken out of the database. */
  tablesRepaired: number
  fences: number
  refusedFull: number
  refusedOverloaded: number
  queuedWrites: number
  queuedBytes: number
  /** Queued writes that did not fit in the batch in flight. If this stays above 0, the disk cannot keep up. */
  backlogWrites: number
  /** Total rows acknowledged from memory. */
  rowsBuffered: number
  /** Acknowledged rows that are not on disk yet. */
  bufferedRows: number
  bufferedBytes: number
  /** Buffered rows that were lost when the guard closed. */
  bufferLost: number
  /** Keys that wait for a look-up. */
  queuedReads: number
  /** The same as a sign of overload: keys of pages and jobs count less, since they hold up no get. */
  backlogReads: number
  cacheBytes: number
  /** As last measured, less what is set aside for compaction; -1 before the first measurement. */
  freeBytes: number
}

/** Defers work until after the current turn of the event loop, in call order. */
export interface Turn {
  /** `isAlone`: see `Scheduler.afterTurn`. */
  after(run: () => void, isAlone?: boolean): void
}
