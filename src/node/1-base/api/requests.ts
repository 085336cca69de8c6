/**
 * The node's interface for data requests, as the server calls it. Keys and values are bytes, objects are in the
 * kernel's canonical encoding (see decodeObject), and a context is an encoded version vector. Failures are values,
 * never exceptions. `done` is called exactly once, possibly before the call returns.
 */

import type { ErrorCode, Failure } from '../../../common/errors.js'
import type { RequestKind, ShortageJson } from '../../../common/status/cluster-json.js'
import type { AtomicOperation, AtomicResult, AtomicValue } from '../../../common/values/atomic-operation.js'
import type { LockClaim, LockValue } from '../../../common/values/lock-value.js'
import type { TransactionPart, TransactionResult } from '../../../common/values/transaction.js'
import type { QuorumChoice } from '../../../protocol/coordinator/quorum.js'
import type { Change } from '../../../protocol/documents/change.js'
import type { IndexQuery } from '../../../protocol/indexes/query.js'
import type { PauseMark } from '../../../protocol/liveness/pause-mark.js'
import type { BucketRange, KeyRange, WriteKind } from '../../../wire/messages.js'

export type { Failure, QuorumChoice }

export interface GetRequest {
  readonly bucket: Uint8Array
  readonly key: Uint8Array
  readonly r?: QuorumChoice | undefined
  /** Fallbacks count towards R. Default: the bucket's setting, else true. */
  readonly sloppy?: boolean | undefined
  /** On the node's monotonic clock. */
  readonly deadlineMs: number
}

export interface Found {
  readonly status: 'ok'
  /** The merged object without the versions that readers do not see (expired, or not the newest), or undefined when no replica asked has ever heard of the key. It may hold only tombstones, or nothing but a clock. */
  readonly object: Uint8Array | undefined
  /** The node that answered this read fastest ('' unknown): the hint that a context carries for the next write. */
  readonly fastest: string
  /** A fallback counted towards R, so acknowledged writes may be missing. */
  readonly sloppy?: true
}

export interface WriteRequest {
  readonly bucket: Uint8Array
  readonly key: Uint8Array
  /** With `returnObject` the outcome of a touch has an object only if a version was live. */
  readonly kind: Exclude<WriteKind, 'change'>
  /** Clock bytes of the verified context; undefined = blind. A delete without one removes what a quorum read sees now. */
  readonly context: Uint8Array | undefined
  /** Empty for a delete. */
  readonly value: Uint8Array
  /** From the kernel's encodeAttributes. */
  readonly attributes: Uint8Array
  /** Wall time of acceptance. */
  readonly wallMs: number
  /** Expiry in wall milliseconds; 0: never. Default: from the bucket's time to live. */
  readonly expiryMs?: number | undefined
  /** The client's own operation id (1–64 bytes), or undefined. */
  readonly operation: Uint8Array | undefined
  readonly w?: QuorumChoice | undefined
  /** Fallbacks count towards W. Default: the bucket's setting, else true. */
  readonly sloppy?: boolean | undefined
  readonly deadlineMs: number
  /** The context's hint: the node that answered the preceding read fastest, or ''. */
  readonly preferred: string
  /** Makes a put with a context the write of a document's update, which a concurrent delete wins over. */
  readonly update?: { readonly seen: string; readonly maxValueBytes: number } | undefined
  /** Of a put: it fails with STALE_READ if the key has a version that `context` has not read. */
  readonly ifUnchanged?: boolean | undefined
  /** With `ifUnchanged`: the read has found a value, so it also fails if that has expired. */
  readonly mustExist?: boolean | undefined
  /** Of a put with a context: `expiryMs` is only what was read, and yields to a concurrent touch or put. */
  readonly keepsExpiry?: boolean | undefined
  /** Of a delete or a change: the key's first reachable owner coordinates it, in turn with the document's changes. */
  readonly isOrdered?: boolean | undefined
  /** Set on a retry: how long ago the client first sent this operation. That attempt may still be on its way. */
  readonly ageMs?: number | undefined
  /** The client's digest of what its caller gave, if it may turn that into other bytes each time. */
  readonly operationDigest?: Uint8Array | undefined
  /** Of a delete without a context: if a value was written after this wall time, it fails with REPEAT_TOO_LATE and `writtenMs`. */
  readonly writtenUpToMs?: number | undefined
  /** Also give the merged object as this coordinator now sees it. */
  readonly returnObject: boolean
}

export interface Written {
  readonly status: 'ok'
  /** Covers this write and all that the given context covered. While another value is live, it covers no further value. */
  readonly context: Uint8Array
  readonly object: Uint8Array | undefined
  /** The stored size of a document that this node has changed. */
  readonly documentBytes?: number
  /** The expiry that the put or its bucket set, if any. */
  readonly expiryMs?: number
  readonly fastest: string
  /** A fallback counted towards W, or towards the read before the write. */
  readonly sloppy?: true
  /** The write was to be ordered, and the key's first owner did not decide it. */
  readonly unordered?: true
}

/**
 * A change of a document. It fails with WRONG_TYPE, with TOO_LARGE, or with BAD_PARAM while a member is too old. In its
 * `Written`, `expiryMs` is the document's, and `context` covers the document as its coordinator saw it afterwards.
 */
export interface DocumentRequest
  extends Pick<
    WriteRequest,
    | 'bucket'
    | 'key'
    | 'wallMs'
    | 'operation'
    | 'operationDigest'
    | 'w'
    | 'sloppy'
    | 'deadlineMs'
    | 'returnObject'
    | 'isOrdered'
  > {
  /** From `checkChange`. */
  readonly change: Change
  /** Expiry in wall milliseconds; 0: never. Default: the document's, or for a new one the bucket's time to live. */
  readonly expiryMs?: number | undefined
  /**
   * Set on a repeat: how long ago the client first sent this operation. If the document does not remember the operation,
   * and has forgotten one that may be younger than that, the change fails with REPEAT_TOO_LATE: it might count twice.
   */
  readonly ageMs?: number | undefined
  /** The change fails with NOT_FOUND if the document is missing, and a concurrent delete wins over it. */
  readonly mustExist?: boolean | undefined
  /** Of an update whose read has found a value: the context of that read. It fails with DOCUMENT_CHANGED in another life. */
  readonly readContext?: Uint8Array | undefined
  /** For `rotunda compact`: also drop the values that no read shows. */
  readonly purges?: boolean | undefined
  /** The limit of a value. It holds for the document with its bookkeeping. */
  readonly maxValueBytes: number
}

export interface AtomicRequest {
  /** As the client named it. To list, watch or explain atomic keys, pass `atomicBucket(bucket)` to those calls. */
  readonly bucket: Uint8Array
  readonly key: Uint8Array
  readonly operation: AtomicOperation
  readonly deadlineMs: number
  /** Marks the get of an update, and gives its age. On a contested key it waits for older updates, or is answered `outOfTurn`. */
  readonly waitedMs?: number | undefined
}

/** A failure of a write has `begun: false` if the write can never take effect. */
export type AtomicDone = { readonly status: 'ok'; readonly outOfTurn?: true } & AtomicResult

export interface TransactionRequest {
  /** Of distinct keys, within the limits of transactions. */
  readonly parts: readonly TransactionPart[]
  /** The client's name for it, by which a repeat counts once. */
  readonly operation: Uint8Array | undefined
  /** The token and subject, whose chosen names are apart from those of others. Empty if access is open. */
  readonly caller: string
  /** Of a repeat: the time since the first attempt. */
  readonly ageMs?: number | undefined
  readonly deadlineMs: number
}

export type TransactionDone = { readonly status: 'ok' } & TransactionResult

export type LockName = Pick<AtomicRequest, 'bucket' | 'key'>

export interface LockRequest extends LockName, Omit<LockClaim, 'attempt'> {
  readonly waitMs: number
  /** For each of its rounds. */
  readonly timeoutMs: number
}

/** A lock's key as of a version, and what its value means. */
export interface LockSeen {
  readonly status: 'ok'
  readonly current: AtomicValue | undefined
  readonly lock: LockValue | undefined
  readonly asOf: number
}

/** The steps of locks that concern waiters. Renewals and reads go through `atomic`. */
export interface Locks {
  /** The requests that wait here. */
  readonly size: number
  /** Answers with the lock's holder once that is the caller, or after the wait. Returns a function that ends the wait. */
  acquire(request: LockRequest, done: (outcome: LockSeen | Failure) => void): () => void
  /** Gives up the lock, or the place in its queue. */
  release(
    request: LockName & { readonly lease: string; readonly deadlineMs: number },
    done: (outcome: LockSeen | Failure) => void,
  ): void
  /** Ends all waits with NOT_READY. */
  interrupt(): void
}

export interface ListRequest {
  readonly bucket: Uint8Array
  readonly prefix: Uint8Array
  /** Of the keys with the prefix, those from `start` (included) to `end` (excluded). Empty is like absent. */
  readonly start?: Uint8Array
  readonly end?: Uint8Array
  /** From the last key of the range to its first. */
  readonly reverse?: boolean
  /** Only the keys that match, by term. `after` and `next` are then positions in the index. */
  readonly query?: IndexQuery | undefined
  /** Also give the objects. */
  readonly values?: boolean
  /** How many owners of every key must answer. Default: a quorum. */
  readonly r?: QuorumChoice | undefined
  /** The last key of the page before, or undefined at the start. */
  readonly after: Uint8Array | undefined
  /** Gives the keys before `after` instead, the nearest first. Each has the position that it has on the way forth. */
  readonly goesBack?: boolean | undefined
  /** 1 … limits.listPageKeys */
  readonly limit: number
  /** The keys will be deleted. A node that was just paused refuses this, as it does a write. */
  readonly precedesWrites?: boolean
  /** Of the `limit` keys that are examined, give only those with siblings. */
  readonly conflicts?: boolean
  readonly deadlineMs: number
}

export interface Listed {
  readonly status: 'ok'
  /** Live keys in the order asked for. Fewer than the limit: at the end, or after many bytes or many deleted keys. */
  readonly keys: readonly Uint8Array[]
  /** Of a query: the position of each key. */
  readonly positions?: readonly Uint8Array[]
  /** With `values`: the object of each key, as in `Found`. */
  readonly objects?: readonly Uint8Array[]
  /** Those of the expiring objects whose rows may have further versions, which reads hide. */
  readonly partial?: WeakSet<Uint8Array>
  /** False when there may be more after the last key looked at, which is `next`. */
  readonly done: boolean
  /**
   * The next page starts after this key; undefined when done. It may lie beyond the last key returned, if keys that
   * are not live were skipped.
   */
  readonly next: Uint8Array | undefined
}

export interface BucketNamesRequest extends BucketRange {
  readonly deadlineMs: number
}

export interface BucketsFound {
  readonly status: 'ok'
  /** Buckets with rows, live or not, in byte order. Fewer than the limit: the range has no more. */
  readonly names: readonly Uint8Array[]
  /** Those of them that are known to have a live key. */
  readonly live?: ReadonlySet<Uint8Array>
}

export interface WatchRequest extends KeyRange {
  /** Show what is there first. Ignored with a cursor. */
  readonly initial: boolean
  /** From an earlier watch of the same keys, on any node. Bytes that are no cursor lead to a `restart`. */
  readonly cursor: Uint8Array | undefined
  /** Above 1, up to 2, if another caller has far more watches. This one may then use `limits.watchReserve`. */
  readonly headroom?: number
}

/** A watch of the first keys of a listing. It takes no cursor, and always begins with `restart`. Its bytes must not change. */
export interface WindowRequest extends KeyRange, Pick<WatchRequest, 'headroom'> {
  readonly window: Required<Pick<ListRequest, 'start' | 'end' | 'reverse' | 'query'>> & {
    /** 1 … limits.windowKeys. Without one, it ends with TOO_LARGE when more keys than that match. */
    readonly limit: number | undefined
    /** Where it begins, as a page would. It leaves out the keys up to the position `behind`. */
    readonly page?:
      | (Pick<ListRequest, 'after' | 'goesBack'> & { readonly behind: Uint8Array | undefined })
      | undefined
  }
  /** Whose memory it takes: a token, certificate or address, and its subject or host. */
  readonly holder?: { readonly token: string; readonly part: string }
}

/** See docs/develop/watches.md. A cursor covers the events before it. */
export type WatchEvent =
  /** It voids all earlier cursors of this watch. */
  | { readonly type: 'restart' }
  /** `object` is as in `Found`. Watches of the same keys get the same event; `holders` have still to take it. */
  | {
      readonly type: 'change'
      readonly key: Uint8Array
      readonly object: Uint8Array | undefined
      readonly holders: number
      /** Only in the watch of one key. It covers this change too. */
      readonly cursor: Uint8Array | undefined
      /** Of a key in a live window: its position in the listing, in latin1. */
      readonly position?: string
    }
  | { readonly type: 'ready' | 'cursor'; readonly cursor: Uint8Array }
  /** This node reaches no majority of the members, nor of every partition's owners, so another node may know more. */
  | { readonly type: 'isolated' }
  /** The last event. */
  | { readonly type: 'error'; readonly failure: Failure }

/** The reader pulls events at its own pace. */
export interface Watch {
  readonly status: 'ok'
  /** The next event. Undefined if there is none now: `wake` is then called once, when there may be one. */
  next(): WatchEvent | undefined
  /** Of a live window that has been ready: the events so far end between two states of its query. */
  readonly isAmid?: boolean
  close(): void
}

export interface DataRequests {
  /** 32 hex digits, or '' for a node that has no cluster yet. */
  readonly clusterId: string
  /** 32 hex digits, or '' before the node has an id. */
  readonly nodeId: string
  /** True while clients should prefer other nodes. */
  readonly isSick?: boolean
  /** This node's zone, if the cluster has several. */
  readonly zone?: string | undefined
  /** For a request that begins to arrive now. Undefined unless the node serves. */
  readonly pauseMark?: PauseMark | undefined
  /** The current concurrency limit for client requests. */
  readonly requestLimit: number
  /** The largest row that this node has read or written since its start. */
  readonly largestRowBytes: number
  /**
   * True if another request may start beside `inProgress` unanswered ones. Call it once for each request, before any
   * other work. The limit is multiplied by `headroom`.
   */
  admits(inProgress: number, headroom: number): boolean
  /** Notes that a caller with many requests under way was refused. `isAlone`: no other caller has any. */
  flooded(caller: string, underWay: number, isAlone: boolean): void
  /** Notes that a connection or watch was refused for lack of room, or else closed for another. */
  crowded(of: ShortageJson['of'], isRefused: boolean, heaviest?: ShortageJson['heaviest']): void
  /** The Retry-After for a refused client. It varies, so that clients do not return together. */
  retryAfterSeconds(): number
  /** Notes the answer to a client's request for keys, also of one that the server refused by itself. */
  answered(kind: RequestKind, error: ErrorCode | undefined): void
  /** Counts a bug that the server has logged. */
  countBug(): void
  get(request: GetRequest, done: (outcome: Found | Failure) => void): void
  write(request: WriteRequest, done: (outcome: Written | Failure) => void): void
  changeDocument(request: DocumentRequest, done: (outcome: Written | Failure) => void): void
  atomic(request: AtomicRequest, done: (outcome: AtomicDone | Failure) => void): void
  transaction(request: TransactionRequest, done: (outcome: TransactionDone | Failure) => void): void
  readonly locks: Locks
  list(request: ListRequest, done: (outcome: Listed | Failure) => void): void
  bucketNames(request: BucketNamesRequest, done: (outcome: BucketsFound | Failure) => void): void
  /** Call `next` first. `wake` is called in a later step of the event loop, never from within `watch` or `next`. */
  watch(request: WatchRequest | WindowRequest, wake: () => void): Watch | Failure
}
