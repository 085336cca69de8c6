// The options of calls, and of the reads and writes of one key.

export interface CallOptions {
  readonly timeoutMs?: number | undefined
  readonly signal?: AbortSignal | undefined
}

export type Quorum = number | 'one' | 'quorum' | 'all' | 'local' | 'zones'

export interface ReadOptions extends CallOptions {
  /** Nodes that must answer. Default: as set for the bucket, else a quorum. */
  readonly r?: Quorum | undefined
}

export interface WriteOptions extends CallOptions {
  /** Nodes that must have it on their disks. Default: as set for the bucket, else a quorum. */
  readonly w?: Quorum | undefined
}

export interface SetOptions extends WriteOptions {
  /** The value expires after this time: from 1 ms to ten years, or `Infinity` for never. Default: the bucket's `ttlSeconds`, else never. */
  readonly ttlMs?: number | undefined
}

export interface RepeatOptions {
  /**
   * An idempotency key of 1 to 64 visible ASCII characters, such as the id of a webhook's event, or the `operation` of an
   * error. Calls of one key with the same name count once.
   */
  readonly operation?: string | undefined
}

export interface RerunOptions {
  /**
   * For documents: an `update` is written only if the document is still what it has read. Otherwise its function runs again,
   * so that must have no side effects. Give it to `connect` or `db.documents` in every client that writes the bucket.
   */
  readonly rerun?: boolean | undefined
}

export interface TouchOptions extends WriteOptions {
  /** The value lives at least this long from now: from 1 ms to ten years. */
  readonly ttlMs: number
}

export interface PutOptions extends SetOptions, RepeatOptions {
  /** The context of the read that this value replaces. With `null` it replaces nothing, and becomes a sibling. */
  readonly context: string | null
}
