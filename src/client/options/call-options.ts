// The options of calls, and of the reads and writes of one key.

export interface CallOptions {
  /** The time limit of this call. Default: the client's `timeoutMs`. */
  readonly timeoutMs?: number | undefined
  /** Aborts the call. A write that was already sent may still happen. */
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
   * Writes of one key with the same `operation` count once. It has 1 to 64 visible ASCII characters, such as
   * the id of a webhook's event, or the `operation` of an error.
   */
  readonly operation?: string | undefined
}

export interface RerunOptions {
  /** With `false` an `update` runs its function once, needs no majority, and merges with other writes. */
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
