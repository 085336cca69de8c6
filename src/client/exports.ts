/** The exports that the Node and browser builds share. */

export type { ErrorReason } from '../common/errors.js'
export type {
  AtomicBucket,
  AtomicChange,
  AtomicCreated,
  AtomicOutcome,
  AtomicRead,
  AtomicRefused,
  AtomicUpdated,
  AtomicValue,
  AtomicWatchEvent,
  AtomicWriteOptions,
  AtomicWritten,
  Versioned,
} from './atomic/atomic.js'
export type { Lock, LockHolder, LockOptions } from './atomic/lock.js'
export type {
  Absent,
  Bucket,
  BucketOptions,
  EntriesOptions,
  Present,
  PutOptions,
  Quorum,
  Read,
  ReadOptions,
  RepeatOptions,
  RerunOptions,
  SetOptions,
  TouchOptions,
  Updated,
  Versions,
  WriteOptions,
  Written,
} from './bucket.js'
export type {
  CallOptions,
  Client,
  ClientEvent,
  ClientOptions,
  Database,
  NarrowTokenOptions,
} from './client.js'
export type { Codec, CodecName, Schema } from './codecs.js'
export type { Change, Increments, Members, MergePatch } from './documents/document-change.js'
export type { Changed, ChangeOptions, Documents, DocumentsOptions } from './documents/documents.js'
export {
  type Attempt,
  type ClientErrorCode,
  CodecError,
  RotundaError,
  SiblingsError,
  type Version,
} from './errors.js'
export type { BucketsOptions, ClearOptions, GetManyOptions } from './many-keys/bulk.js'
export type { Condition, FieldPath, Index, IndexOptions, Term, TermAt } from './many-keys/indexes.js'
export type {
  CountOptions,
  ListError,
  ListOptions,
  Page,
  PageOptions,
  RangeOptions,
} from './many-keys/listing.js'
export { type Merge, maximum, newest, perField, union } from './merges.js'
export type { TracedCall } from './platform.js'
export type { Writable } from './schemas/types.js'
export { SKIP, type Skip, type Skipped } from './skip.js'
export type { NormalizeOptions, ValueOptions } from './value-coder.js'
export type { Mirror, MirrorOptions } from './watch/mirror.js'
export type { Watch, WatchChange, WatchError, WatchEvent, WatchMark, WatchOptions } from './watch/watch.js'
