/**
 * Narrow tokens: short-lived tokens for some keys, which a server gives to its user's browser.
 *
 * Nothing is stored. The token holds its terms, sealed like a context (sealed-token.ts), so any node makes one and any
 * node checks it. It names its *parent*, the stored token that asked for it, and is valid only while that one is.
 *
 *   rotunda_narrow.PARENT_ID.SEALED     the seal also covers the parent's whole hash
 *
 *   terms:  end (8) │ subject │ entries (1) │ { flags (1) │ bucket │ key or prefix } …
 *
 * The terms are not encrypted: the holder can read them.
 */
import { RotundaError } from '../common/errors.js'
import { limits } from '../common/limits.js'
import { ByteReader, ByteWriter, WireError } from '../formats/bytes.js'
import { afterPrefix, successor } from '../node/1-base/storage/format.js'
import { ttlMsOf } from './values.js'

/** No stored token has a dot. */
export const NARROW_PREFIX = 'rotunda_narrow.'

/** Plain keys include documents, and atomic keys include locks. A bucket's name stands for one set of each. */
export type KeyKind = 'plain' | 'atomic'

/** Names have one character for each byte. A buffer that is kept would hold on to its whole pool. */
export interface NarrowEntry {
  readonly bucket: string
  /** A key if `exact`, else a prefix, which is empty for all keys. */
  readonly keys: string
  readonly exact: boolean
  readonly write: boolean
  readonly kind: KeyKind
}

export interface NarrowTerms {
  /** '' if there is none. */
  readonly subject: string
  /** On the cluster's clock. */
  readonly endsMs: number
  readonly entries: readonly NarrowEntry[]
}

/** The keys that begin with `prefix`, from `start` on and before `end`. */
export interface Range {
  readonly prefix: Uint8Array
  readonly start?: Uint8Array | undefined
  readonly end?: Uint8Array | undefined
}

/**
 * The keys that a request reaches in its bucket: one, or a range. `some` is for a first check, before the range has
 * been parsed: any entry of the bucket will do, of either kind.
 */
export type Keys = Uint8Array | Range | 'some'

/** True if one entry allows all these keys. */
export function covers(
  { entries }: NarrowTerms,
  writes: boolean,
  bucket: Uint8Array,
  keys: Keys,
  kind: KeyKind,
): boolean {
  for (const entry of entries) {
    if ((writes && !entry.write) || bucket.length !== entry.bucket.length) continue
    if (!startsWith(bucket, entry.bucket)) continue
    if (keys === 'some') return true
    if (entry.kind !== kind) continue
    if (ArrayBuffer.isView(keys) ? hasKey(entry, keys) : hasRange(entry, keys)) return true
  }
  return false
}

function hasKey({ keys, exact }: NarrowEntry, key: Uint8Array): boolean {
  return (!exact || key.length === keys.length) && startsWith(key, keys)
}

function hasRange({ keys: name, exact }: NarrowEntry, { prefix, start, end }: Range): boolean {
  if (!exact && startsWith(prefix, name)) return true
  const keys = Buffer.from(name, 'latin1')
  const limit = exact ? successor(keys) : afterPrefix(keys)
  const beginsWithin = [prefix, start].some((from) => from !== undefined && keys.compare(from) <= 0)
  const ends = [afterPrefix(prefix), end?.length ? end : undefined]
  return (
    beginsWithin && (limit === undefined || ends.some((to) => to !== undefined && limit.compare(to) >= 0))
  )
}

/** A loop is cheaper than a native call for names this short. */
function startsWith(bytes: Uint8Array, prefix: string): boolean {
  if (prefix.length > bytes.length) return false
  for (let at = 0; at < prefix.length; at++) if (bytes[at] !== prefix.charCodeAt(at)) return false
  return true
}

const EXACT = 1
const WRITE = 2
/** By the value of the flags above these two. 0 stood for both kinds. */
const KINDS = [undefined, 'plain', 'atomic'] as const
const KIND_SHIFT = 2

export function encodeTerms({ subject, endsMs, entries }: NarrowTerms): Buffer {
  const writer = new ByteWriter(256)
  writer.u53(endsMs)
  writer.text(subject)
  writer.u8(entries.length)
  for (const { bucket, keys, exact, write, kind } of entries) {
    writer.u8((exact ? EXACT : 0) | (write ? WRITE : 0) | (KINDS.indexOf(kind) << KIND_SHIFT))
    for (const name of [bucket, keys]) {
      writer.u16(name.length)
      writer.raw(Buffer.from(name, 'latin1'))
    }
  }
  return writer.take()
}

/** Throws WireError for anything that encodeTerms does not write, such as the restrictions of a later build. */
export function decodeTerms(bytes: Uint8Array): NarrowTerms {
  const reader = new ByteReader(bytes)
  const [endsMs, subject] = [reader.u53(), reader.text(limits.subjectBytes)]
  const name = () => reader.raw(reader.u16()).toString('latin1')
  const entries: NarrowEntry[] = []
  for (let left = reader.u8(); left > 0; left--) {
    const flags = reader.u8()
    const kind = KINDS[flags >> KIND_SHIFT]
    if (kind === undefined) throw new WireError('an entry has unknown flags')
    const [bucket, keys] = [name(), name()]
    entries.push({ bucket, keys, exact: (flags & EXACT) !== 0, write: (flags & WRITE) !== 0, kind })
  }
  reader.end()
  return { subject, endsMs, entries }
}

// The request for a narrow token, for HTTP and WebSocket alike

export interface NarrowRequest extends Omit<NarrowTerms, 'endsMs'> {
  readonly ttlMs: number
}

function refuse(message: string): never {
  throw new RotundaError('BAD_PARAM', `${message}; no token was made.`)
}

/** Throws BAD_PARAM. */
export function narrowRequestOf(fields: Readonly<Record<string, unknown>>): NarrowRequest {
  const { subject, allow } = fields
  const ttlMs = ttlMsOf(fields.ttlSeconds ?? limits.narrowSecondsDefault)
  if (ttlMs === undefined || ttlMs > limits.narrowSeconds * 1_000)
    refuse(
      `The time to live of a narrow token is above 0 and at most a day (${limits.narrowSeconds} seconds)`,
    )
  if (!Array.isArray(allow) || allow.length === 0 || allow.length > limits.narrowEntries)
    refuse(
      `allow is a list of 1 to ${limits.narrowEntries} entries, such as {"bucket":"carts","key":"alice"}`,
    )
  const name = (subject ?? undefined) === undefined ? '' : bytesOf('subject', subject, limits.subjectBytes)
  // The doctor prints it.
  if (/[\p{Cc}\p{Zl}\p{Zp}\u202a-\u202e\u2066-\u2069]/u.test(name.toString()))
    refuse('subject has control characters')
  const request = { subject: name.toString(), ttlMs, entries: allow.map(entryOf) }
  if (encodeTerms({ ...request, endsMs: 0 }).length > limits.narrowTermsBytes)
    refuse(`The names in a narrow token take at most ${limits.narrowTermsBytes} bytes together`)
  return request
}

function entryOf(given: unknown, index: number): NarrowEntry {
  const name = `allow[${index}]`
  const {
    bucket,
    key,
    prefix,
    all,
    write = false,
    atomic = false,
    ...others
  } = Object(given) as Record<string, unknown>
  // A key that is missing or a prefix that is empty by mistake must not open the whole bucket.
  if (typeof given !== 'object' || [key, prefix, all].filter((one) => one !== undefined).length !== 1)
    refuse(`${name} needs a bucket, and one of key, prefix and all`)
  if (prefix === '') refuse(`${name}.prefix is empty; "all": true grants a whole bucket`)
  if (all !== undefined && all !== true) refuse(`${name}.all is true, or left out`)
  const [unknown] = Object.keys(others)
  if (unknown !== undefined)
    refuse(
      `${name} takes bucket, key, prefix, all, write and atomic, not ${JSON.stringify(unknown.slice(0, 40))}`,
    )
  if (typeof write !== 'boolean') refuse(`${name}.write is true or false`)
  if (typeof atomic !== 'boolean') refuse(`${name}.atomic is true or false`)
  const bucketBytes = atomic ? limits.atomicBucketBytes : limits.bucketBytes
  const exact = key !== undefined
  return {
    bucket: bytesOf(`${name}.bucket`, bucket, bucketBytes).toString('latin1'),
    keys: all
      ? ''
      : bytesOf(`${name}.${exact ? 'key' : 'prefix'}`, exact ? key : prefix, limits.keyBytes).toString(
          'latin1',
        ),
    exact,
    write,
    kind: atomic ? 'atomic' : 'plain',
  }
}

function bytesOf(name: string, text: unknown, most: number): Buffer {
  const bytes = typeof text === 'string' && text.isWellFormed() ? Buffer.from(text) : undefined
  if (bytes === undefined || bytes.length === 0 || bytes.length > most)
    refuse(`${name} is a text of 1 to ${most} bytes`)
  return bytes
}
