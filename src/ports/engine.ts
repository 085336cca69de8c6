/** A raw storage engine: an ordered map from bytes to bytes. The guard (src/node/1-base/storage) stands above it and trusts it in nothing. */
export type EngineErrorKind =
  /** The disk is full (ENOSPC, EDQUOT). */
  | 'full'
  /** The device failed (EIO and the like). */
  | 'io'
  /** The engine says that its files are damaged. */
  | 'corrupt'
  /** Another process holds the directory. */
  | 'locked'
  /** It may not be opened (EACCES). */
  | 'unavailable'
  | 'closed'
  | 'unknown'

export class EngineError extends Error {
  readonly kind: EngineErrorKind
  constructor(kind: EngineErrorKind, message: string, options?: ErrorOptions) {
    super(message, options)
    this.name = 'EngineError'
    this.kind = kind
  }
}

export const WENT_BACK = new EngineError('corrupt', 'the database has gone back to an older state')

export type BatchOperation = (
  | { readonly type: 'put'; readonly key: Uint8Array; readonly value: Uint8Array }
  | {
      readonly type: 'del'
      readonly key: Uint8Array
      /** Many more deletions are likely, as with expiry, so an engine may put off its compaction. */
      readonly moreFollow?: true
      /** Queries begin among such deletions, so their compaction must not be put off. */
      readonly isQueried?: true
    }
) & {
  /** The size of the value that this replaces or deletes, if known. It tells an engine when to compact. */
  readonly replacedBytes?: number
  /** See `Engine.comparesInBatch`. */
  readonly mayReplace?: (stored: Uint8Array | undefined) => boolean
}

/** The keys from here on are the *tail* of the database: the indexes and records. They are few beside the rows before them. */
export const TAIL_KEY: Uint8Array = Uint8Array.of(0x65)

export interface ScanRange {
  /** First key, included. */
  readonly from: Uint8Array
  /** Where to stop, excluded; absent = the end. */
  readonly to?: Uint8Array
  /** Begin with the last key before `to`, and go down to `from`. */
  readonly reverse?: boolean
  readonly maxRows: number
  /** Stop after the row that reaches this many bytes of keys and values. */
  readonly maxBytes: number
  /** A short scan of small rows, such as the entries of an index. The engine verifies fewer bytes ahead. */
  readonly quick?: boolean
}

export interface ScanRow {
  readonly key: Uint8Array
  readonly value: Uint8Array
}

export interface ScanResult {
  /** In byte order of the keys, or its reverse. */
  readonly rows: readonly ScanRow[]
  /** True when the range holds nothing after the last row given. */
  readonly done: boolean
}

/** The result of a table repair. */
export interface RepairReport {
  /** The tables that were removed from the database. */
  readonly tables: readonly string[]
  readonly rowsKept: number
  /** Older versions of rows whose newest one cannot be read. */
  readonly rowsSetAside: number
  /** Where the tables and these versions are. */
  readonly aside: string
}

/** The state of an engine that keeps its rows in immutable, numbered tables. */
export interface TableHealth {
  readonly bytes: number
  /** The highest number of a table, or 0. */
  readonly lastTable: number
  readonly isDamaged: boolean
  /** Some tables should be verified soon: after an open, or after a sign of damage. */
  readonly hasSuspects: boolean
  /** Tables that wait for their first compaction. */
  readonly level0Tables: number
  /** Failed flushes and compactions since the process started. */
  readonly backgroundErrors: number
  /** One has failed in the last minute. */
  readonly isFailing: boolean
  /** What the engine does to writes until compaction has caught up. */
  readonly stall: 'none' | 'slowed' | 'stopped'
}

/** What to scrub: the suspects, or the tables whose numbers are above `after` and at most `last`. */
export type ScrubTarget = 'suspects' | { readonly after: number; readonly last: number }

export interface ScrubStep {
  readonly bytes: number
  /** The number of the table that this step has finished; `last` if the target has no table left. */
  readonly finished?: number
  /** It was in the tail, which listings wait for. */
  readonly isUrgent?: boolean
}

export type Completion<T> = (error: EngineError | undefined, result: T) => void

/** A rewrite of an open engine's files, beside reads and writes. It ends with its first error, or with a close. */
export interface Rewrite {
  /** Works for some seconds at most, and gives the share that is done: 1 at the end. Commit a batch before each step. */
  step(done: Completion<number>): void
  abandon(): void
}

/**
 * Completions are called exactly once, never within the call that asked for them, in no promised order, except that a batch
 * is visible to every getMany and scan issued after its completion. Bytes handed in must not be changed until the completion;
 * bytes handed out belong to the receiver.
 */
export interface Engine {
  readonly name: string
  /** True if the open engine would show older data without an error, once its file or table was replaced. */
  readonly mayGoBack?: boolean
  /** How many calls of `getMany` and `scan` can wait for the disk at once. Default: 1. */
  readonly readThreads?: number
  /** True if it can tell from memory that it lacks a key, nearly always. */
  readonly filtersKeys?: boolean
  /** True if a batch asks each `mayReplace` within its transaction, and fails with `WENT_BACK` if one says no. */
  readonly comparesInBatch?: boolean
  /**
   * Inspects the files of a closed engine without changing them. True if `open` would drop writes from the middle of
   * the log and erase the evidence. Fails if `open` would delete intact rows. Absent if the engine cannot tell.
   */
  examine?(done: Completion<boolean>): void
  open(done: Completion<void>): void
  /** Opens without writing to the disk, to serve reads while it is full. Absent if the engine cannot. */
  openReadOnly?(done: Completion<void>): void
  /**
   * Removes the damaged tables that scans have met from a closed engine. Readable rows stay; unreadable rows go, with
   * their older versions. Everything removed is kept aside. A failure changes no readable row. Absent if the engine
   * has no such tables.
   */
  repair?(done: Completion<RepairReport>): void
  /**
   * Set before `open`. Called once for each opening when the engine has failed and must be reopened, even while it is
   * idle.
   */
  onBroken?(tell: (error: EngineError) => void): void
  /** Called with the reason when compaction fails, and with null when it works again. The engine keeps retrying. */
  onTrouble?(tell: (reason: string | null) => void): void
  /** Called when the engine has found a damaged table. Scans fail from then on, until `repair`. */
  onDamage?(tell: (error: EngineError) => void): void
  /** Reads all that scans may read, and fails with `corrupt` if any of it is damaged. Absent if scans need no such check. */
  verify?(done: Completion<void>): void
  /** The bytes that the database takes, with logs and dead rows. It reads no rows, and may be called while closed. */
  size?(done: Completion<number>): void
  /** Undefined while closed. Call it regularly: it is how the engine notices that its compactions fail. */
  health?(): TableHealth | undefined
  /** Verifies about a megabyte more of the target, one call at a time. Damage goes to `onDamage`, and is no error here. */
  scrub?(target: ScrubTarget, done: Completion<ScrubStep>): void
  /** A scan has given wrong bytes at these keys. The engine looks for damage there, and tells `onDamage`. */
  doubt?(keys: readonly Uint8Array[]): void
  /** When it is done, no file holds a value that was dead before its first step. Absent if the engine has no files. */
  rewrite?(): Rewrite
  /** Finishes what is under way, then closes. An engine that was closed can be opened again. */
  close(done: Completion<void>): void
  /** One slot for each key, `undefined` where there is no row. `once`: they will not be asked for again, and need no place in a cache. */
  getMany(
    keys: readonly Uint8Array[],
    done: Completion<readonly (Uint8Array | undefined)[]>,
    once?: boolean,
  ): void
  /** Atomic. With `sync` it is on the disk before `done`; without, it has at least left the process (survives a kill). */
  batch(operations: readonly BatchOperation[], sync: boolean, done: Completion<void>): void
  /** One consistent snapshot for each call. */
  scan(range: ScanRange, done: Completion<ScanResult>): void
}

/** What `--engine` takes, and a data directory remembers. */
export type EngineName = 'rocksdb' | 'lmdb' | 'log' | 'mysql' | 'memory'
