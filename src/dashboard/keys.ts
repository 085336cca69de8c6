/** Reads, watches and writes keys with their content type, encoding and meta. */
import { type Client, open } from '../client/browser.js'
import type { Fields, Reply } from '../client/transport/target.js'
import type { Explained } from '../diagnostics/storage/replicas.js'
import { ask, askText, NoAnswerError, token } from './api.js'

export interface Version {
  readonly value: Uint8Array
  readonly contentType: string
  readonly contentEncoding?: string
  readonly meta: Readonly<Record<string, string>>
  /** A plain value has this, and that of an atomic key the next. */
  readonly writtenAt?: string
  readonly version?: number
  readonly expiresAt?: string
}

/** Bytes if the key is not valid text. */
export type Key = string | Uint8Array

/** As the fields of a request name it. */
export type Bucket = { readonly bucket: string; readonly atomic?: true }

export interface Found {
  readonly bucket: Bucket
  readonly key: Key
  readonly versions: readonly Version[]
  /** Covers all versions. Undefined if the key is unknown. */
  readonly context: string | undefined
}

export interface Keys {
  readonly keys: readonly Key[]
  /** If values were asked for: the versions of each key. */
  readonly values: readonly (readonly Version[])[] | undefined
  readonly cursor: string | undefined
}

/** Which keys a list shows, as the fields of its request. Older nodes refuse all but `prefix`, so none is empty or false. */
export interface Range {
  readonly prefix?: string
  readonly start?: string
  readonly end?: string
  readonly reverse?: true
  readonly values?: true
  readonly index?: string
  readonly grouped?: true
  /** These four are JSON. */
  readonly equals?: string
  readonly from?: string
  readonly below?: string
  readonly startsWith?: string
}

const KEYS_PER_PAGE = 60
/** A silent replica is shown as such after this time, well before the request itself is given up. */
const EXPLAIN_MS = 2_000

let client: { readonly token: string | undefined; readonly opened: Client } | undefined

/** Opens the client on first use, and again when the token changes. */
function database(): Client {
  if (client === undefined || client.token !== token.value) {
    void client?.opened.close()
    const given = token.value
    client = {
      token: given,
      opened: open(new URL('.', document.baseURI).href, given === undefined ? {} : { token: given }),
    }
  }
  return client.opened
}

export function nameOf(key: Key): string {
  if (typeof key === 'string') return key
  return `bytes ${[...key].map((byte) => byte.toString(16).padStart(2, '0')).join(' ')}`
}

/** A request that changes nothing. */
export function callNode(fields: Fields): Promise<Reply> {
  return database().call(fields, false, database().deadline({}))
}

export async function read(bucket: Bucket, key: Key): Promise<Found> {
  const op = bucket.atomic ? 'atomic.get' : 'get'
  return foundIn(await callNode({ op, bucket: bucket.bucket, key }), bucket, key)
}

function foundIn(reply: object, bucket: Bucket, key: Key): Found {
  const { versions = [], context } = reply as { versions?: Version[]; context?: string }
  return { bucket, key, versions: 'version' in reply ? [reply as Version] : versions, context }
}

/** Undefined for keys that cannot be put into a URL path, which takes only text. */
export async function explain(bucket: Bucket, key: Key, signal: AbortSignal): Promise<Explained | undefined> {
  if (typeof key !== 'string' || /^\.\.?$/.test(key)) return undefined
  const path = `v1/explain/${encodeURIComponent(bucket.bucket)}/${encodeURIComponent(key)}`
  return await ask<Explained>(path, {
    query: { timeout: EXPLAIN_MS, atomic: bucket.atomic && 'true' },
    signal,
  })
}

export async function listKeys(bucket: Bucket, range: Range, cursor: string | undefined): Promise<Keys> {
  const page = await callNode({ op: 'list', ...bucket, ...range, limit: KEYS_PER_PAGE, cursor })
  const values = (page.entries as Reply[] | undefined)?.map((entry) => foundIn(entry, bucket, '').versions)
  return { ...(page as unknown as Keys), values }
}

/** The state of a key now and after each change. Unlike a bucket's own `watch`, it leaves values as they are stored. */
export async function* watchKey(bucket: Bucket, key: Key, signal: AbortSignal): AsyncGenerator<Found> {
  const changeOf = (reply: Reply) => ({ type: 'change', found: foundIn(reply, bucket, key) }) as const
  const nothing = foundIn({}, bucket, key)
  let [found, isReady] = [nothing, false]
  for await (const event of database().watch({ ...bucket, key }, { signal }, changeOf)) {
    if (event.type === 'change') found = event.found
    else isReady = event.type === 'ready'
    if (event.type === 'restart') found = nothing
    if (isReady) yield found
  }
}

/** Resolves once the watch has begun. `changed` resolves at the first sign of a change, which ends the watch. */
export async function watchBucket(
  bucket: Bucket,
  prefix: string | undefined,
  signal: AbortSignal,
): Promise<{ readonly changed: Promise<unknown> }> {
  const watch = database().watch({ ...bucket, prefix, initial: false }, { signal }, () => undefined)
  const first = await watch.next()
  // After a `restart` the whole bucket would follow.
  const sign = first.value?.type === 'ready' ? watch.next() : Promise.resolve()
  const changed = sign.finally(() => watch.return())
  // The caller looks at it later, or never if it fails itself.
  changed.catch(() => {})
  return { changed }
}

/** True if both show the same versions. Their contexts may differ all the same. */
export function isSame({ versions }: Found, { versions: others }: Found): boolean {
  const isAmong = (version: Version) => others.some((other) => isSameVersion(version, other))
  return versions.length === others.length && versions.every(isAmong)
}

function isSameVersion({ value, writtenAt, version, expiresAt }: Version, other: Version): boolean {
  if (version !== other.version || writtenAt !== other.writtenAt || expiresAt !== other.expiresAt)
    return false
  return value.length === other.value.length && value.every((byte, index) => byte === other.value[index])
}

/** Replaces exactly the versions that were read. Uses HTTP, because the client library would drop their metadata. */
export async function replace(found: Found, by: Version): Promise<void> {
  const { bucket, key, context } = found
  const { value, contentType, contentEncoding, meta, expiresAt } = by
  if (bucket.atomic) {
    const op = found.versions.length === 0 ? 'atomic.create' : 'atomic.replace'
    return await writeAtomic(found, { op, value, contentType, contentEncoding, meta, expiresAt })
  }
  const beside = Object.entries(meta).map(([name, text]) => [`Rotunda-Meta-${name}`, asHeader(text)])
  const headers = {
    'Content-Type': asHeader(contentType),
    ...(contentEncoding !== undefined && { 'Content-Encoding': contentEncoding }),
    ...(context !== undefined && { 'Rotunda-Context': context }),
    ...Object.fromEntries(beside),
  }
  const body = value as Uint8Array<ArrayBuffer>
  // An edit keeps the expiry, also "never" in a bucket with a default.
  const expiry = new URLSearchParams(expiresAt === undefined ? { ttl: 'none' } : { expiresAt })
  const path = `v1/kv64/${base64url(bucket.bucket)}/${base64url(key)}?${expiry}`
  await askText(path, { method: 'PUT', headers, body }).catch((error: Error) => {
    throw error instanceof NoAnswerError
      ? new NoAnswerError(`${error.message}; it may still have been written: read it again`)
      : error
  })
}

/** Encodes the text as UTF-8, because browsers send each header character as one byte. */
function asHeader(text: string): string {
  return String.fromCharCode(...new TextEncoder().encode(text))
}

function base64url(text: Key): string {
  const bytes = typeof text === 'string' ? new TextEncoder().encode(text) : text
  return btoa(String.fromCharCode(...bytes))
    .replaceAll('+', '-')
    .replaceAll('/', '_')
    .replaceAll('=', '')
}

export async function remove(found: Found): Promise<void> {
  const {
    bucket: { bucket, atomic },
    key,
    context,
  } = found
  if (atomic) return await writeAtomic(found, { op: 'atomic.delete' })
  const db = database()
  await db.call({ op: 'delete', bucket, key, context, operation: db.operation() }, true, db.deadline({}))
}

/** Writes only if the key is still as it was found. */
async function writeAtomic(
  { bucket: { bucket }, key, versions: [seen] }: Found,
  fields: Fields,
): Promise<void> {
  const db = database()
  const write = { ...fields, bucket, key, ...(seen && { version: seen.version }), operation: db.operation() }
  const { status } = await db.call(write, true, db.deadline({}))
  if (status !== 'written') throw new Error('Another client changed the key first. Nothing was written.')
}
