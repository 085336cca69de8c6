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
   * With `false` the function of an `update` runs once, and concurrent results merge, so it needs no majority of owners.
   * Default: `true`.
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
