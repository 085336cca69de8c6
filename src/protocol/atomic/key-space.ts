/**
 * Atomic keys are ordinary rows in buckets of their own. The stored name of such a bucket begins with eight bytes that
 * are no UTF-8, and plain requests refuse such names. So no plain write can pass a condition by.
 */

import { ATOMIC_PREFIX as PREFIX } from '../../common/atomic-prefix.js'
import { isUtf8 } from '../../common/encoding/bytes.js'
import type { BucketNameJson } from '../../common/status/cluster-json.js'

const BUCKET_LENGTH_AT = 2
const BUCKET_AT = 3

/** The stored name of an atomic bucket, whose own name has at most `limits.atomicBucketBytes`. */
export function atomicBucket(name: Uint8Array): Uint8Array {
  return Buffer.concat([PREFIX, name])
}

/** Whether a stored bucket name is that of an atomic bucket. */
export function isAtomicBucket(bucket: Uint8Array): boolean {
  return bucket.length > PREFIX.length && hasPrefix(bucket, 0)
}

/** The name that clients gave to a stored atomic bucket, not copied. */
export function atomicBucketName(bucket: Uint8Array): Uint8Array {
  return bucket.subarray(PREFIX.length)
}

/** A stored bucket name as operators see it. */
export function bucketNameJson(stored: Uint8Array): BucketNameJson {
  const atomic = isAtomicBucket(stored)
  const own = Buffer.from(atomic ? atomicBucketName(stored) : stored)
  return { bucket: own.toString(), ...(!isUtf8(own) && { bucket64: own.toString('base64url') }), atomic }
}

export function isAtomicRowKey(rowKey: Uint8Array): boolean {
  return hasPrefix(rowKey, BUCKET_AT) && rowKey[BUCKET_LENGTH_AT]! > PREFIX.length
}

function hasPrefix(bytes: Uint8Array, at: number): boolean {
  for (let i = 0; i < PREFIX.length; i++) if (bytes[at + i] !== PREFIX[i]) return false
  return true
}
