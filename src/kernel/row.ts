/**
 * Row keys (crates/kernel/src/key.rs) and stored rows (crates/kernel/src/row). A row is a local envelope around an
 * object. An empty Uint8Array is the row of a missing key.
 */

import { groupOfKey, isGroupedBucket } from '../common/groups.js'
import { binding, KernelError, outcome, wholeNumber } from './binding.js'
import { ACTOR_BYTES, earliestExpiryMs, liveFrom, summarizeValues, type ValueSummary } from './object.js'

const KEY_HEAD_BYTES = 3
const MAX_BUCKET_BYTES = 255
const MAX_PARTITION_BITS = 16

/** Fills bytes 0 and 1 of a row key whose rest is set; gives the top 32 bits of the key hash. */
export function sealRowKey(rowKey: Uint8Array): number {
  const top = binding.sealRowKey(rowKey)
  if (top < 0) throw new KernelError('bad-argument', 'A row key is shorter than the bucket that it promises.')
  return top
}

/**
 * `[16 bits of key hash][bucket length u8][bucket][key]`, sealed. `byGroup`: the hash is that of the key's group.
 * A node calls `rowKeyIn`, which knows the buckets that are not grouped despite their names.
 */
export function makeRowKey(bucket: Uint8Array, key: Uint8Array, byGroup = isGroupedBucket(bucket)): Buffer {
  const rowKey = unsealedRowKey(bucket, key)
  const group = byGroup ? groupOfKey(key) : undefined
  sealRowKey(group === undefined ? rowKey : rowKey.subarray(0, KEY_HEAD_BYTES + bucket.length + group.length))
  return rowKey
}

/** `makeRowKey` of each key. A run of keys of one group is hashed once. */
export function makeRowKeys(bucket: Uint8Array, keys: readonly Uint8Array[], byGroup: boolean): Buffer[] {
  let group: Uint8Array | undefined
  let sealed: Buffer
  return keys.map((key) => {
    if (!group?.every((byte, at) => key[at] === byte)) {
      group = byGroup ? groupOfKey(key) : undefined
      sealed = makeRowKey(bucket, key, byGroup)
      return sealed
    }
    const rowKey = unsealedRowKey(bucket, key)
    rowKey[0] = sealed[0]!
    rowKey[1] = sealed[1]!
    return rowKey
  })
}

function unsealedRowKey(bucket: Uint8Array, key: Uint8Array): Buffer {
  const rowKey = Buffer.allocUnsafe(KEY_HEAD_BYTES + bucket.length + key.length)
  rowKey[2] = wholeNumber('bucket length', bucket.length, 0, MAX_BUCKET_BYTES)
  rowKey.set(bucket, KEY_HEAD_BYTES)
  rowKey.set(key, KEY_HEAD_BYTES + bucket.length)
  return rowKey
}

/** Bucket and key of a row key, not copied. */
export function splitRowKey(rowKey: Uint8Array): { bucket: Uint8Array; key: Uint8Array } {
  const keyAt = KEY_HEAD_BYTES + (rowKey[2] ?? Number.POSITIVE_INFINITY)
  if (keyAt > rowKey.length) {
    throw new KernelError('bad-argument', 'A row key is shorter than the bucket that it promises.')
  }
  return { bucket: rowKey.subarray(KEY_HEAD_BYTES, keyAt), key: rowKey.subarray(keyAt) }
}

/** All 64 bits of the key hash: the first 8 bytes of MD5 over `[bucket length u8][bucket][key]`. */
export function keyHash(bucket: Uint8Array, key: Uint8Array): bigint {
  wholeNumber('bucket length', bucket.length, 0, MAX_BUCKET_BYTES)
  const out = Buffer.allocUnsafe(8)
  binding.keyHash(bucket, key, out)
  return out.readBigUInt64BE()
}

/** The partition of a row key among 2^partitionBits: its top bits. */
export function partitionOf(rowKey: Uint8Array, partitionBits: number): number {
  wholeNumber('partitionBits', partitionBits, 0, MAX_PARTITION_BITS)
  if (rowKey.length < 2) throw new KernelError('bad-argument', 'A row key has at least two bytes.')
  return ((rowKey[0]! << 8) | rowKey[1]!) >>> (MAX_PARTITION_BITS - partitionBits)
}

/** Bits of a row's flags. */
export const ROW_FLAGS = { HAS_ACTOR: 1, INCOMPLETE: 2, HAS_OPERATIONS: 4 } as const

const HEAD_BYTES = 16
const COMMIT_AT = 8
/** Within an object: behind its version and flags and the clock's version. */
const CLOCK_COUNT_AT = 3
const OPERATION_HASH_BYTES = 8
const MAX_48_BITS = 2 ** 48 - 1
const TWO_TO_32 = 2 ** 32

/** The most bytes by which a written row exceeds its inputs. The core has the same constant. */
const WRITE_EXTRA_BYTES = 352
/** The most bytes by which a merged row exceeds row and object. The core has the same constant. */
const MERGE_EXTRA_BYTES = 192

const WRITE_TOMBSTONE = 1
const WRITE_INCOMPLETE = 2
const WRITE_CLIENT_OPERATION = 4
const WRITE_FINGERPRINTS = 8

const NOTHING = new Uint8Array(0)

/**
 * Fingerprints that versions no longer need to carry, because no unnoticed copy of their operation is left
 * (crates/kernel/src/object/attempts.rs).
 */
export interface Prunable {
  /** All owners have had every write before this wall time; 0 if unknown. */
  readonly beforeMs: number
  /** As notePrunable fills it. */
  readonly table: Uint8Array
}

export interface Write {
  readonly tombstone: boolean
  /** Marks the row as written over an unreadable one. */
  readonly incomplete: boolean
  /** Wall time in milliseconds, below 2^48. */
  readonly wallMs: number
  /** When it expires, in wall milliseconds; absent or 0 = never. */
  readonly expiryMs?: number
  /** 0 to 64 bytes. */
  readonly operation: Uint8Array
  /** Whether a client gave the operation id (then the row remembers it after the sibling is replaced). */
  readonly operationIsClients: boolean
  /** See encodeAttributes. */
  readonly attributes: Uint8Array
  /** Empty for a tombstone. */
  readonly value: Uint8Array
  /** Absent: write no fingerprints, because some member does not support them. */
  readonly prunable?: Prunable | undefined
}

/** What a key may hold before a client has to merge; tombstones do not count. */
export interface SiblingLimits {
  readonly maxSiblings: number
  /** Bytes of live values. */
  readonly maxBytes: number
}

/**
 * Applies a client's write to the local row, into `out` (see applyWriteBound): adds one dot and sibling, and drops the
 * siblings that the context covers. Returns the length of the new, unsealed row (see sealRow), or CODES.ALREADY,
 * TOO_MANY_SIBLINGS, BAD_ROW, BAD_CONTEXT or EXHAUSTED. Uses `freshActor` unless the row has an actor of the same
 * incarnation (first 8 bytes).
 */
export function applyWrite(
  row: Uint8Array,
  freshActor: Uint8Array,
  context: Uint8Array,
  write: Write,
  limits: SiblingLimits,
  out: Uint8Array,
): number {
  const flags =
    (write.tombstone ? WRITE_TOMBSTONE : 0) |
    (write.incomplete ? WRITE_INCOMPLETE : 0) |
    (write.operationIsClients ? WRITE_CLIENT_OPERATION : 0) |
    (write.prunable === undefined ? 0 : WRITE_FINGERPRINTS)
  const { maxSiblings, maxBytes } = limits
  const code = binding.applyWrite(
    row,
    freshActor,
    context,
    flags,
    wholeNumber('wallMs', write.wallMs, 0, MAX_48_BITS),
    wholeNumber('expiryMs', write.expiryMs ?? 0, 0, MAX_48_BITS),
    write.operation,
    write.attributes,
    write.value,
    wholeNumber('maxSiblings', maxSiblings, 0, Number.MAX_SAFE_INTEGER),
    wholeNumber('maxBytes', maxBytes, 0, Number.MAX_SAFE_INTEGER),
    wholeNumber('beforeMs', write.prunable?.beforeMs ?? 0, 0, MAX_48_BITS),
    write.prunable?.table ?? NOTHING,
    out,
  )
  return outcome(code)
}

/** Bytes that applyWrite may need. */
export function applyWriteBound(
  row: Uint8Array,
  context: Uint8Array,
  write: Pick<Write, 'operation' | 'attributes' | 'value'>,
): number {
  const { operation, attributes, value } = write
  return row.length + context.length + operation.length + attributes.length + value.length + WRITE_EXTRA_BYTES
}

/**
 * Joins an object into the local row, into `out` (see mergeBound). The length of the new row (not sealed), 0 where the row would stay as
 * it is, or CODES.BAD_ROW, CODES.BAD_OBJECT. Actor, remembered operations and flags of the row stay; `incomplete` is ORed.
 */
export function mergeRow(row: Uint8Array, object: Uint8Array, incomplete: boolean, out: Uint8Array): number {
  return outcome(binding.mergeRow(row, object, incomplete, out))
}

/** Bytes that mergeRow may need. */
export function mergeBound(row: Uint8Array, object: Uint8Array): number {
  return row.length + object.length + MERGE_EXTRA_BYTES
}

/**
 * Writes the row without unused clock entries (see unusedEntries) into `out`, which must fit the row. Returns its
 * length (not sealed), or CODES.BAD_ROW. The envelope's actor is dropped with its entry, so that its counter never
 * restarts.
 */
export function pruneRow(row: Uint8Array, out: Uint8Array): number {
  return outcome(binding.pruneRow(row, out))
}

/** 0 if the row is whole and belongs to this row key, else CODES.BAD_ROW. Any bytes will do. */
export function checkRow(rowKey: Uint8Array, row: Uint8Array): number {
  return outcome(binding.checkRow(rowKey, row))
}

/** Sets commit number and checksum in place. */
export function sealRow(rowKey: Uint8Array, row: Uint8Array, commitNumber: number): void {
  wholeNumber('commitNumber', commitNumber, 0, Number.MAX_SAFE_INTEGER)
  if (binding.sealRow(rowKey, row, commitNumber) !== 0) badRow()
}

/** The object within a row, not copied; empty for an empty row. */
export function rowObject(row: Uint8Array): Uint8Array {
  return row.length === 0 ? row : row.subarray(objectAt(row))
}

/** The actor under which this replica mints dots for the key, not copied; undefined where it never coordinated it. */
export function rowActor(row: Uint8Array): Uint8Array | undefined {
  if ((rowFlags(row) & ROW_FLAGS.HAS_ACTOR) === 0) return undefined
  objectAt(row)
  return row.subarray(HEAD_BYTES, HEAD_BYTES + ACTOR_BYTES)
}

/** Whether a row holds any value: one that holds none is all tombstones. */
export function isLiveRow(row: Uint8Array): boolean {
  return liveFrom(row, objectAt(row)) > 0
}

/** The earliest expiry time in a row, in wall milliseconds; 0 if no version expires. */
export function rowExpiryMs(row: Uint8Array): number {
  return earliestExpiryMs(row, objectAt(row))
}

/** Sums up the values of a row's object in `out`. */
export function rowValues(row: Uint8Array, out: ValueSummary): ValueSummary {
  return summarizeValues(row, objectAt(row), out)
}

/** How many actors the clock of a row's object names; from 128 on, some number above 127. Looks at one byte. */
export function clockActors(row: Uint8Array): number {
  return row[objectAt(row) + CLOCK_COUNT_AT] ?? 0
}

/** See ROW_FLAGS; 0 for no row. */
export function rowFlags(row: Uint8Array): number {
  return row[1] ?? 0
}

/** The number of the commit that wrote the row. */
export function rowCommit(row: Uint8Array): number {
  if (row.length < HEAD_BYTES) badRow()
  return word(row, COMMIT_AT) + word(row, COMMIT_AT + 4) * TWO_TO_32
}

/** Sets or clears the flag of a row written over an unreadable one. The row must be sealed again. */
export function setIncomplete(row: Uint8Array, incomplete: boolean): void {
  if (row.length < HEAD_BYTES) badRow()
  const others = row[1]! & ~ROW_FLAGS.INCOMPLETE
  row[1] = others | (incomplete ? ROW_FLAGS.INCOMPLETE : 0)
}

/** Where the object begins in a row, which itself begins at `rowAt`. */
export function objectAt(row: Uint8Array, rowAt = 0): number {
  const flags = row[rowAt + 1] ?? 0
  let at = rowAt + HEAD_BYTES
  if (flags & ROW_FLAGS.HAS_ACTOR) at += ACTOR_BYTES
  if (flags & ROW_FLAGS.HAS_OPERATIONS) at += 1 + (row[at] ?? 0) * OPERATION_HASH_BYTES
  if (at > row.length) badRow()
  return at
}

function word(row: Uint8Array, at: number): number {
  return (row[at]! | (row[at + 1]! << 8) | (row[at + 2]! << 16) | (row[at + 3]! << 24)) >>> 0
}

function badRow(): never {
  throw new KernelError('bad-row', 'These bytes are shorter than a row.')
}
