/** Reading and writing values, for HTTP and WebSocket alike: contexts, the write request, versions and expiry. */

import { isUtf8 } from 'node:buffer'
import { asBuffer } from '../common/encoding/bytes.js'
import { LAST_TIME_MS, parseTime } from '../common/encoding/iso-time.js'
import { RotundaError } from '../common/errors.js'
import { limits } from '../common/limits.js'
import {
  type Attributes,
  CODES,
  checkContext,
  decodeAttributes,
  decodeObject,
  KernelError,
  readContext,
  type Sibling,
  siblingVisibilities,
  VISIBILITY,
} from '../kernel/index.js'
import type { WriteRequest } from '../node/1-base/api/requests.js'
import type { Clock } from '../ports/clock.js'
import { isAtomicBucket } from '../protocol/atomic/key-space.js'
import { isTouch } from '../protocol/documents/deletes/tombstone.js'
import { hasRemains } from '../protocol/documents/origins.js'
import { type Shown, showDocuments } from '../protocol/documents/versions.js'
import type { Purpose, TokenContent, TokenSealer } from './sealed-token.js'

/** The part of the `ServerState` that opens tokens. */
interface TokenOpener {
  readonly database: { readonly clusterId: string }
  readonly tokens: TokenSealer
}

/**
 * Undefined unless the token is valid for this purpose, bucket and key. Throws NOT_READY while the cluster id is
 * unknown, because a client would discard a good token that was called invalid.
 */
export function openToken(
  server: TokenOpener,
  purpose: Purpose,
  bucket: Uint8Array,
  key: Uint8Array,
  token: string,
): TokenContent | undefined {
  if (server.database.clusterId === '') throw new RotundaError('NOT_READY')
  return server.tokens.open(purpose, bucket, key, token)
}

/** No client may name an atomic bucket by its stored name: a plain write would pass its conditions by. Throws BAD_KEY. */
export function refuseReservedBucket(bucket: Uint8Array): void {
  if (isAtomicBucket(bucket))
    throw new RotundaError('BAD_KEY', 'This bucket name is reserved: its first eight bytes mark atomic keys.')
}

/** Verifies the context of a write. Undefined for a blind write. Throws BAD_CONTEXT. */
export function contextOf(
  server: TokenOpener,
  bucket: Uint8Array,
  key: Uint8Array,
  token: string | undefined,
): TokenContent | undefined {
  if (token === undefined) return undefined
  const opened = openToken(server, 'context', bucket, key, token)
  if (opened === undefined || checkContext(opened.payload) === CODES.BAD_CONTEXT)
    throw new RotundaError('BAD_CONTEXT')
  return opened
}

const NO_BYTES = new Uint8Array(0)
export const AGE_WITHOUT_OPERATION =
  'with an age is a repeat, so it needs its operation name. Nothing was written.'

/** What a client has said about a write, parsed and checked. */
export interface WriteArguments extends Pick<WriteRequest, 'bucket' | 'key' | 'w' | 'deadlineMs'> {
  readonly value?: Uint8Array | undefined
  readonly attributes?: Uint8Array | undefined
  readonly context?: TokenContent | undefined
  readonly operation?: Uint8Array | undefined
  readonly operationDigest?: Uint8Array | undefined
  readonly ttlMs?: number | 'none' | undefined
  readonly expiresAtMs?: number | undefined
  readonly returnObject?: boolean
  readonly isOrdered?: boolean
  readonly ifUnchanged?: boolean
  readonly seen?: string | undefined
  readonly keepsExpiry?: boolean
  readonly ageMs?: number | undefined
  readonly writtenUpToMs?: number | undefined
  readonly isStrict?: boolean
}

/** Builds every write that the server gives the database. The outcome of a touch has an object only if the key was live. Throws BAD_PARAM. */
export function writeRequest(
  { clock }: { readonly clock: Clock },
  kind: WriteRequest['kind'],
  given: WriteArguments,
): WriteRequest {
  if (given.ageMs !== undefined && given.operation === undefined)
    throw new RotundaError('BAD_PARAM', `A ${kind === 'replace' ? 'put' : kind} ${AGE_WITHOUT_OPERATION}`)
  const wallMs = clock.wallMs()
  // No spread: V8 would build the object's shape anew for every write.
  return {
    bucket: given.bucket,
    key: given.key,
    kind,
    context: given.context?.payload,
    value: given.value ?? NO_BYTES,
    attributes: given.attributes ?? NO_BYTES,
    wallMs,
    expiryMs: expiryOf(wallMs, given.ttlMs, given.expiresAtMs),
    operation: given.operation,
    w: given.w,
    sloppy: given.isStrict ? false : undefined,
    deadlineMs: given.deadlineMs,
    preferred: given.context?.hint ?? '',
    returnObject: given.returnObject ?? kind === 'touch',
    isOrdered: given.isOrdered,
    ifUnchanged: given.ifUnchanged,
    mustExist: given.ifUnchanged && given.seen !== undefined,
    keepsExpiry: given.keepsExpiry,
    ageMs: given.ageMs,
    operationDigest: given.operationDigest,
    writtenUpToMs: given.writtenUpToMs,
  }
}

// An object as clients see it

export interface Version extends Sibling {
  /** It equals another version, and is listed only if the client asks for all versions. */
  readonly isRepeat?: true
}

export interface Versions {
  /** The versions that a read returns, in dot order. */
  readonly live: readonly Shown[]
  /** `live` and their repeats. */
  readonly all: readonly Version[]
  readonly tombstones: readonly Sibling[]
  readonly clock: Uint8Array
  /** Covers all these versions. */
  readonly context: Uint8Array
}

const NOTHING: Versions = { live: [], all: [], tombstones: [], clock: NO_BYTES, context: NO_BYTES }

/** A missing object has no versions and an empty clock. */
export function versionsOf(object: Uint8Array | undefined): Versions {
  if (object === undefined || object.length === 0) return NOTHING
  const { clock, siblings } = decodeObject(object)
  const context = readContext(object)
  if (siblings.length === 0) return { live: [], all: [], tombstones: [], clock, context }
  const only = siblings.length === 1 ? siblings[0]! : undefined
  if (only !== undefined) {
    if (only.tombstone) return { live: [], all: [], tombstones: siblings, clock, context }
    const live = showDocuments(siblings)
    return { live, all: live, tombstones: [], clock, context }
  }
  const visibilities = new Uint8Array(siblings.length)
  if (siblingVisibilities(object, visibilities) < 0) throw new Error('the database gave no valid object')
  const live: Sibling[] = []
  const all: Version[] = []
  const tombstones: Sibling[] = []
  for (const [at, sibling] of siblings.entries()) {
    const standing = visibilities[at]
    if (standing === VISIBILITY.RETRY) continue
    if (isTouch(sibling) && !hasRemains(sibling)) continue
    if (sibling.tombstone) tombstones.push(sibling)
    else if (standing === VISIBILITY.REPEAT) all.push({ ...sibling, isRepeat: true })
    else {
      live.push(sibling)
      all.push(sibling)
    }
  }
  const remains = siblings.filter(hasRemains)
  return { live: showDocuments(live, remains), all: showDocuments(all, remains), tombstones, clock, context }
}

const PLAIN: Attributes = { contentType: '', contentEncoding: '', meta: [] }

/** Attributes that cannot be decoded, such as a newer node's, are left out. The value is still served. */
export function attributesOf(sibling: Pick<Sibling, 'attributes'>): Attributes {
  try {
    return decodeAttributes(sibling.attributes)
  } catch (error) {
    if (error instanceof KernelError) return PLAIN
    throw error
  }
}

/** Text where the key is UTF-8. */
export function textOrBytes(key: Uint8Array): string | Uint8Array {
  const text = asBuffer(key).toString()
  // Invalid bytes are decoded as U+FFFD, so other keys need no second native call.
  return !text.includes('\ufffd') || isUtf8(key) ? text : key
}

// Expiry

export const TTL_SECONDS = { type: 'number', minimum: 0.001, maximum: limits.ttlSeconds } as const
export const TTL_SYNTAX = `seconds from 0.001 to ${limits.ttlSeconds} (ten years)`
export const TIME_SYNTAX = 'a time after 1970 in ISO 8601 with its zone, such as 2030-01-31T12:00:00Z'

const ISO_TIME = /^[+\d-]+T\d\d:\d\d:\d\d(?:\.\d{1,9})?(?:Z|[+-]\d\d:\d\d)$/

/** Converts a TTL to milliseconds. Undefined if `seconds` is not a number in range. */
export function ttlMsOf(seconds: unknown): number | undefined {
  const { minimum, maximum } = TTL_SECONDS
  const isValid = typeof seconds === 'number' && seconds >= minimum && seconds <= maximum
  return isValid ? Math.round(seconds * 1_000) : undefined
}

/** Parses an ISO 8601 time into wall milliseconds. Undefined if it is invalid. */
export function timeMsOf(text: string): number | undefined {
  const timeMs = ISO_TIME.test(text) ? parseTime(text) : undefined
  return timeMs !== undefined && timeMs > 0 ? timeMs : undefined
}

/** `WriteRequest.expiryMs` for what a put names. Throws BAD_PARAM if it names both. */
export function expiryOf(
  wallMs: number,
  ttlMs: number | 'none' | undefined,
  expiresAtMs: number | undefined,
): number | undefined {
  if (ttlMs === undefined) return expiresAtMs
  refuseTwoExpiries(ttlMs, expiresAtMs)
  return ttlMs === 'none' ? 0 : wallMs + ttlMs
}

export function refuseTwoExpiries(ttlMs: number | 'none' | undefined, expiresAtMs: number | undefined): void {
  if (ttlMs !== undefined && expiresAtMs !== undefined)
    throw new RotundaError('BAD_PARAM', 'A put takes ttl or expiresAt, not both. Nothing was written.')
}

/** Formats an expiry time for a response. Stored values may have one after LAST_TIME_MS. */
export function expiresAt(expiryMs: number | undefined): string | undefined {
  return expiryMs === undefined ? undefined : new Date(Math.min(expiryMs, LAST_TIME_MS)).toISOString()
}

/** When the last live version expires. Undefined if one of them never does. */
export function latestExpiryMs(object: Uint8Array): number | undefined {
  const ends = versionsOf(object).live.map(({ expiryMs }) => expiryMs ?? Number.POSITIVE_INFINITY)
  const lastMs = Math.max(...ends)
  return Number.isFinite(lastMs) ? lastMs : undefined
}
