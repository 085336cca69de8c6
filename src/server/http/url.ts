/**
 * Parses a request's URL: the route, bucket and key. Routes are named by their OpenAPI paths, braces included. Fastify
 * matches those literally and never sees a key (`rewriteUrl` in server.ts).
 */

import { isUtf8 } from 'node:buffer'
import { RotundaError } from '../../common/errors.js'
import { limits } from '../../common/limits.js'
import { coreIn } from '../../common/network/core-address.js'
import { atomicBucket } from '../../protocol/atomic/key-space.js'
import { refuseReservedBucket } from '../values.js'

export const VALUE_PATH = '/v1/kv/{bucket}/{key}'
export const VALUE64_PATH = '/v1/kv64/{bucket}/{key}'
export const BUCKET_PATH = '/v1/kv/{bucket}'
export const BUCKET64_PATH = '/v1/kv64/{bucket}'
export const ATOMIC_PATH = '/v1/atomic/{bucket}/{key}'
export const ATOMIC64_PATH = '/v1/atomic64/{bucket}/{key}'
export const ATOMIC_BUCKET_PATH = '/v1/atomic/{bucket}'
export const ATOMIC_BUCKET64_PATH = '/v1/atomic64/{bucket}'
export const LOCK_PATH = '/v1/locks/{bucket}/{key}'
export const LOCK64_PATH = '/v1/locks64/{bucket}/{key}'
export const EXPLAIN_PATH = '/v1/explain/{bucket}/{key}'
export const PROPERTIES_PATH = '/v1/buckets/{bucket}'
export const CLEAR_PATH = '/v1/buckets/{bucket}/clear'
export const CLEAR64_PATH = '/v1/buckets64/{bucket}/clear'
export const INDEXES_PATH = '/v1/buckets/{bucket}/indexes'
export const INDEXES64_PATH = '/v1/buckets64/{bucket}/indexes'
export const INDEX_PATH = `${INDEXES_PATH}/{field}`
export const INDEX64_PATH = `${INDEXES64_PATH}/{field}`
export const TRANSACTIONS_PATH = '/v1/transactions'
export const SOCKET_PATH = '/v1/ws'

/** A request target, matched to a route. Bucket and key are not decoded yet. */
export interface Target {
  /** The route's path as in the OpenAPI document, or for anything else the target's own path. */
  readonly path: string
  /** The target in origin form: path and query, raw. */
  readonly url: string
  /** Where the path ends in `url`: the index of "?", or its length. */
  readonly pathEnd: number
  /** Where the bucket begins, and the slash after it (or pathEnd). 0 where the route has no bucket. */
  readonly bucketAt: number
  readonly bucketEnd: number
  readonly base64: boolean
  /** The process of the member that the target names by its number (core-address.ts); undefined: any will do. */
  readonly core: number | undefined
  /** Host and port of a target in absolute form (`GET http://host/…`), which then counts instead of the Host header. */
  readonly authority: string | undefined
  /** Set by the check of a narrow token, so that the route gets the very bytes that were checked. */
  key?: Buffer
}

const BUCKET: UrlComponent = {
  name: 'bucket',
  minBytes: 1,
  maxBytes: limits.bucketBytes,
  code: 'BAD_KEY',
  form: false,
}
const ATOMIC_BUCKET: UrlComponent = { ...BUCKET, maxBytes: limits.atomicBucketBytes }
const KEY: UrlComponent = {
  name: 'key',
  minBytes: 1,
  maxBytes: limits.keyBytes,
  code: 'BAD_KEY',
  form: false,
}

const SLASH = 47

/** Path, query and authority of `scheme://authority/path?query` (RFC 9112, section 3.2.2). Other forms keep their text and match no route. */
function absoluteForm(target: string): { url: string; authority: string | undefined } {
  const scheme = target.indexOf('://')
  if (scheme < 1) return { url: target, authority: undefined }
  const start = scheme + 3
  const slash = target.indexOf('/', start)
  const query = target.indexOf('?', start)
  if (query !== -1 && (slash === -1 || query < slash)) {
    return { url: `/${target.slice(query)}`, authority: target.slice(start, query) }
  }
  if (slash === -1) return { url: '/', authority: target.slice(start) }
  return { url: target.slice(slash), authority: target.slice(start, slash) }
}

/** A path prefix, and its routes with and without a key after the bucket. */
interface Prefix {
  readonly text: string
  readonly keyed: string
  readonly bare: string
  /** The routes where `/clear`, `/indexes` or `/indexes/FIELD` follows the bucket. */
  readonly below?: { readonly clear: string; readonly indexes: string; readonly index: string }
}

/** A path that matches no route. */
const BEYOND_PROPERTIES = `${PROPERTIES_PATH}/`

const VALUES: Prefix = { text: '/v1/kv/', keyed: VALUE_PATH, bare: BUCKET_PATH }
const VALUES64: Prefix = { text: '/v1/kv64/', keyed: VALUE64_PATH, bare: BUCKET64_PATH }
const BUCKETS64: Prefix = {
  text: '/v1/buckets64/',
  keyed: BEYOND_PROPERTIES,
  bare: BEYOND_PROPERTIES,
  below: { clear: CLEAR64_PATH, indexes: INDEXES64_PATH, index: INDEX64_PATH },
}
const ATOMIC64: Prefix = { text: '/v1/atomic64/', keyed: ATOMIC64_PATH, bare: ATOMIC_BUCKET64_PATH }
const OTHERS: readonly Prefix[] = [
  { text: '/v1/atomic/', keyed: ATOMIC_PATH, bare: ATOMIC_BUCKET_PATH },
  ATOMIC64,
  { text: '/v1/locks/', keyed: LOCK_PATH, bare: LOCK_PATH },
  { text: '/v1/locks64/', keyed: LOCK64_PATH, bare: LOCK64_PATH },
  { text: '/v1/explain/', keyed: EXPLAIN_PATH, bare: EXPLAIN_PATH },
  {
    text: '/v1/buckets/',
    keyed: BEYOND_PROPERTIES,
    bare: PROPERTIES_PATH,
    below: { clear: CLEAR_PATH, indexes: INDEXES_PATH, index: INDEX_PATH },
  },
  BUCKETS64,
]

function prefixOf(url: string): Prefix | undefined {
  if (url.startsWith(VALUES.text)) return VALUES
  if (url.startsWith(VALUES64.text)) return VALUES64
  return OTHERS.find(({ text }) => url.startsWith(text))
}

/**
 * A trailing slash or a missing bucket gives a value's path with an empty part, which is refused. It must never act on
 * a whole bucket.
 */
function pathAfter(prefix: Prefix, hasKey: boolean, isEmpty: boolean): string {
  if (prefix.bare === PROPERTIES_PATH) return hasKey ? prefix.keyed : prefix.bare
  return hasKey || isEmpty ? prefix.keyed : prefix.bare
}

function pathBelow(
  { clear, indexes, index }: NonNullable<Prefix['below']>,
  rest: string,
): string | undefined {
  if (rest.startsWith('/indexes/')) return index
  return rest === '/clear' ? clear : rest === '/indexes' ? indexes : undefined
}

function isDigit(code: number): boolean {
  return code >= 48 && code <= 57
}

/** Matches a raw request target (RFC 9112, section 3.2) to a route without decoding it. Never throws. */
export function classify(raw: string): Target {
  let url = raw
  let authority: string | undefined
  if (raw.charCodeAt(0) !== SLASH) ({ url, authority } = absoluteForm(raw))
  const core = isDigit(url.charCodeAt(1)) ? coreIn(url) : undefined
  if (core !== undefined) url = url.slice(url.indexOf('/', 1))
  const question = url.indexOf('?')
  const pathEnd = question === -1 ? url.length : question
  const prefix = prefixOf(url)
  if (prefix === undefined) {
    const path = pathEnd === url.length ? url : url.slice(0, pathEnd)
    return { path, url, pathEnd, bucketAt: 0, bucketEnd: 0, base64: false, core, authority }
  }
  const bucketAt = prefix.text.length
  const slash = url.indexOf('/', bucketAt)
  const hasKey = slash !== -1 && slash < pathEnd
  const below = prefix.below && hasKey ? pathBelow(prefix.below, url.slice(slash, pathEnd)) : undefined
  const path = below ?? pathAfter(prefix, hasKey, bucketAt === pathEnd)
  const bucketEnd = hasKey ? slash : pathEnd
  return {
    path,
    url,
    pathEnd,
    bucketAt,
    bucketEnd,
    base64: prefix.text.endsWith('64/'),
    core,
    authority,
  }
}

/** True if the request names a bucket, in its path or its body. */
export function isForBuckets({ bucketAt, path }: Target): boolean {
  return bucketAt > 0 || path === TRANSACTIONS_PATH
}

/** True for the routes of atomic keys and locks. */
export function isAtomicPath(path: string): boolean {
  return path.startsWith('/v1/atomic') || path.startsWith('/v1/locks')
}

/** The bucket's bytes, as clients name it; throws BAD_KEY. */
export function bucketOf(target: Target, isAtomic = isAtomicPath(target.path)): Buffer {
  const decode = target.base64 ? decodeBase64urlComponent : decodePercent
  const bucket = decode(target.url, target.bucketAt, target.bucketEnd, isAtomic ? ATOMIC_BUCKET : BUCKET)
  refuseReservedBucket(bucket)
  return bucket
}

/** The stored name of the bucket that is listed, watched or explained; throws BAD_KEY. */
export function storedBucketOf(target: Target, isAtomic = isAtomicPath(target.path)): Uint8Array {
  return isAtomic ? atomicBucket(bucketOf(target, true)) : bucketOf(target, false)
}

/** The key's bytes: all after the bucket's slash, in which a raw slash is an error; throws BAD_KEY. */
export function keyOf(target: Target): Buffer {
  if (target.key !== undefined) return target.key
  const decode = target.base64 ? decodeBase64urlComponent : decodePercent
  return decode(target.url, Math.min(target.bucketEnd + 1, target.pathEnd), target.pathEnd, KEY)
}

// Buckets and keys are decoded exactly once, here, so that no router or URL library can normalise `../x`, `a%2Fb` or
// `%252F`. They are either percent-encoded UTF-8 (RFC 3986, section 2.1), or any bytes in canonical base64url without
// padding (RFC 4648, section 5).

const PERCENT = 37
const PLUS = 43
const SPACE = 32

/** A part of a URL: its name in error messages, and its limits. */
export interface UrlComponent {
  readonly name: string
  readonly minBytes: number
  readonly maxBytes: number
  readonly code: 'BAD_KEY' | 'BAD_PARAM'
  /** Form encoding (query strings): `+` is a space. */
  readonly form: boolean
}

/** The value of a query parameter. */
export function queryComponent(name: string, minBytes: number, maxBytes: number): UrlComponent {
  return { name, minBytes, maxBytes, code: 'BAD_PARAM', form: true }
}

/** Value of a hexadecimal digit by its character code, −1 where it is none. */
function hexDigit(code: number): number {
  if (code >= 48 && code <= 57) return code - 48
  const letter = code | 32
  return letter >= 97 && letter <= 102 ? letter - 87 : -1
}

function refuse(component: UrlComponent, why: string): never {
  throw new RotundaError(component.code, `The ${component.name} ${why}.`)
}

function checkLength(component: UrlComponent, length: number): void {
  if (length < component.minBytes) refuse(component, 'is empty')
  if (length > component.maxBytes) {
    throw new RotundaError(
      component.code,
      `The ${component.name} has ${length} bytes; at most ${component.maxBytes}.`,
      {
        limitBytes: component.maxBytes,
        gotBytes: length,
      },
    )
  }
}

/** The byte of an unescaped character. Throws if it should have been percent-encoded. */
function literal(code: number, component: UrlComponent): number {
  if (code === PLUS && component.form) return SPACE
  if (code === 47 && !component.form) refuse(component, 'contains a slash; write it as %2F')
  if (code === 35) refuse(component, 'contains a raw "#"; write it as %23')
  if (code <= SPACE || code >= 127) refuse(component, 'contains a raw byte that must be percent-encoded')
  return code
}

/** The byte of the escape at `at` in `raw` (which ends at `to`). */
function escaped(raw: string, at: number, to: number, component: UrlComponent): number {
  const high = at + 2 < to ? hexDigit(raw.charCodeAt(at + 1)) : -1
  const low = at + 2 < to ? hexDigit(raw.charCodeAt(at + 2)) : -1
  if (high < 0 || low < 0) refuse(component, 'has a "%" that is not followed by two hexadecimal digits')
  return high * 16 + low
}

/**
 * Percent-decodes `raw[from, to)`. Throws the component's error code for a broken escape, invalid UTF-8, or a length
 * out of range.
 */
export function decodePercent(raw: string, from: number, to: number, component: UrlComponent): Buffer {
  // A byte takes three characters at most, so longer text is refused before allocating.
  if (to - from > component.maxBytes * 3) checkLength(component, Math.ceil((to - from) / 3))
  const bytes = Buffer.allocUnsafe(to - from)
  let length = 0
  let beyondAscii = false
  for (let at = from; at < to; at++) {
    let byte = raw.charCodeAt(at)
    if (byte === PERCENT) {
      byte = escaped(raw, at, to, component)
      at += 2
      if (byte > 127) beyondAscii = true
    } else {
      byte = literal(byte, component)
    }
    bytes[length++] = byte
  }
  checkLength(component, length)
  const decoded = length === bytes.length ? bytes : bytes.subarray(0, length)
  if (beyondAscii && !isUtf8(decoded)) {
    refuse(component, 'is not UTF-8; use /v1/kv64 or /v1/atomic64 for other bytes')
  }
  return decoded
}

/** The bytes of canonical base64url without padding, or undefined: one sequence of bytes has one spelling. */
export function decodeBase64url(raw: string): Buffer | undefined {
  const bytes = Buffer.from(raw, 'base64url')
  return bytes.toString('base64url') === raw ? bytes : undefined
}

/** As decodePercent, for the base64url spelling. Any bytes are allowed. */
export function decodeBase64urlComponent(
  raw: string,
  from: number,
  to: number,
  component: UrlComponent,
): Buffer {
  if (to - from > component.maxBytes * 2) checkLength(component, Math.floor(((to - from) * 3) / 4))
  const text = raw.slice(from, to)
  if (text.includes('/')) refuse(component, 'contains a slash')
  const bytes = decodeBase64url(text)
  if (bytes === undefined) refuse(component, 'is not canonical base64url without padding')
  checkLength(component, bytes.length)
  return bytes
}
