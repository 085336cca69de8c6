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
} from './atomic/atomic.js'
export type { Versioned } from './atomic/atomic-key.js'
export type { Lock, LockHolder, LockOptions } from './atomic/lock.js'
export type { Bucket, BucketOptions, EntriesOptions } from './bucket.js'
export type { Client, ClientOptions, Database, NarrowTokenOptions } from './client.js'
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
export type { ClientEvent } from './events.js'
export type { BucketsOptions, ClearOptions, GetManyOptions } from './many-keys/bulk.js'
export type {
  Condition,
  FieldPath,
  FieldPaths,
  FieldsCondition,
  Term,
  TermAt,
  TermsAt,
} from './many-keys/conditions.js'
export type { FieldsIndex, Index, IndexOptions } from './many-keys/indexes.js'
export type {
  CountOptions,
  ListError,
  ListOptions,
  Page,
  PageOptions,
  RangeOptions,
} from './many-keys/listing.js'
export type { Migrated, MigrateOptions } from './many-keys/migrate.js'
export { type Merge, maximum, newest, perField, union } from './merges.js'
export type {
  CallOptions,
  PutOptions,
  Quorum,
  ReadOptions,
  RepeatOptions,
  RerunOptions,
  SetOptions,
  TouchOptions,
  WriteOptions,
} from './options/call-options.js'
export type { TracedCall } from './platform.js'
export type { Absent, Present, Read, Updated, Versions } from './results.js'
export type { Writable } from './schemas/types.js'
export { SKIP, type Skip, type Skipped } from './skip.js'
export type { Transaction, TransactionRead, TransactionSetOptions } from './transactions/types.js'
export type { Written } from './transport/target.js'
export type { ValueOptions } from './value-coder.js'
export type { Mirror, MirrorOptions } from './watch/mirror.js'
export type { Watch, WatchChange, WatchError, WatchEvent, WatchMark, WatchOptions } from './watch/watch.js'
