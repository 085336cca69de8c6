/**
 * What applications ask of a node through its edges, and what they get. Keys and values are bytes; objects come as the
 * kernel's canonical object bytes (decodeObject in src/kernel); a context is clock bytes. Outcomes are values, never exceptions;
 * `done` is called exactly once, possibly before the call returns.
 */

import type { Failure } from '../errors.js'
import type { QuorumChoice } from '../protocol/coordinator/quorum.js'
import type { BucketRange } from '../wire/messages.js'
import type { Administration } from './administration.js'

export type { Failure, QuorumChoice }

export interface GetRequest {
  readonly bucket: Uint8Array
  readonly key: Uint8Array
  readonly r?: QuorumChoice | undefined
  /** Nodes that stand in for owners that are away count towards R. Default: as set for the bucket, else true. */
  readonly sloppy?: boolean | undefined
  /** When the answer is no longer wanted, on the node's monotonic clock. */
  readonly deadlineMs: number
}

export interface Found {
  readonly status: 'ok'
  /** The merged object without the versions that readers do not see (expired, or not the newest), or undefined when no replica asked has ever heard of the key. It may hold only tombstones, or nothing but a clock. */
  readonly object: Uint8Array | undefined
  /** The node that answered this read fastest ('' unknown): the hint that a context carries for the next write. */
  readonly fastest: string
}

export interface WriteRequest {
  readonly bucket: Uint8Array
  readonly key: Uint8Array
  readonly tombstone: boolean
  /** Clock bytes of the verified context; undefined = blind. A delete without one removes what a quorum read sees now. */
  readonly context: Uint8Array | undefined
  /** A put without a context does so as well: it replaces what a quorum read sees now. */
  readonly replaces?: boolean | undefined
  /** Empty for a delete. */
  readonly value: Uint8Array
  /** encodeAttributes of the kernel's face. */
  readonly attributes: Uint8Array
  /** Wall time of acceptance. */
  readonly wallMs: number
  /** When the value ends, in wall milliseconds; 0: never. Default: by the bucket's time to live. */
  readonly expiryMs?: number | undefined
  /** A touch: raises the ends of live versions to `expiryMs`. With `returnObject` the outcome has an object only if one was live. */
  readonly touches?: boolean | undefined
  /** The client's own operation id (1–64 bytes), or undefined. */
  readonly operation: Uint8Array | undefined
  readonly w?: QuorumChoice | undefined
  /** Nodes that stand in for owners that are away count towards W. Default: as set for the bucket, else true. */
  readonly sloppy?: boolean | undefined
  readonly deadlineMs: number
  /** The context's hint: the node that answered the preceding read fastest, or ''. */
  readonly preferred: string
  /** Also give the merged object as this coordinator now sees it. */
  readonly returnObject: boolean
}

export interface Written {
  readonly status: 'ok'
  /** Covers this write, all that the given context covered, and versions already replaced; never another live version. */
  readonly context: Uint8Array
  readonly object: Uint8Array | undefined
  /** The end that a put has asked for, itself or by its bucket; absent: none. */
  readonly expiryMs?: number
  readonly fastest: string
}

export interface ListRequest {
  readonly bucket: Uint8Array
  readonly prefix: Uint8Array
  /** The last key of the page before, or undefined at the start. */
  readonly after: Uint8Array | undefined
  /** 1 … limits.listPageKeys */
  readonly limit: number
  /** The keys will be deleted. Like a named write, it is refused by a node that has just stood still. */
  readonly precedesWrites?: boolean
  /** Of the `limit` keys that are examined, give only those with siblings. */
  readonly conflicts?: boolean
  readonly deadlineMs: number
}

export interface Listed {
  readonly status: 'ok'
  /** Live keys in byte order. */
  readonly keys: readonly Uint8Array[]
  /** False when there may be more after the last key looked at, which is `next`. */
  readonly done: boolean
  /** Where the next page goes on (exclusive); undefined when done. May lie after the last key given: what was skipped was not live. */
  readonly next: Uint8Array | undefined
}

export interface BucketNamesRequest extends BucketRange {
  readonly deadlineMs: number
}

export interface BucketsFound {
  readonly status: 'ok'
  /** Buckets with rows, live or not, in byte order. Fewer than the limit: the range has no more. */
  readonly names: readonly Uint8Array[]
}

/** What an edge for applications holds of its node. */
export interface DataRequests {
  /** 32 hex digits, or '' for a node that has no cluster yet. */
  readonly clusterId: string
  /** Its own, 32 hex digits, or '' before it has one. */
  readonly nodeId: string
  /** Requests of clients that may be in progress now. */
  readonly requestLimit: number
  /** May one more begin beside the `inProgress` that were given to this node and are not answered? Asked once for each, before anything is done for it. */
  admits(inProgress: number): boolean
  /** After how many seconds a client that was shed may come back; another number for each, so that they do not come together. */
  retryAfterSeconds(): number
  get(request: GetRequest, done: (outcome: Found | Failure) => void): void
  write(request: WriteRequest, done: (outcome: Written | Failure) => void): void
  list(request: ListRequest, done: (outcome: Listed | Failure) => void): void
  bucketNames(request: BucketNamesRequest, done: (outcome: BucketsFound | Failure) => void): void
}

/** What an edge holds of its node. */
export interface Database extends DataRequests, Administration {}
