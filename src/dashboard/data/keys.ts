/** Reads, watches and writes keys with their content type, encoding and meta. */

import { type Client, open } from '../../client/browser.js'
import { amended, RotundaError } from '../../client/errors.js'
import type { Fields, Reply } from '../../client/transport/target.js'
import { joinFields } from '../../common/index-fields.js'
import type { Explained } from '../../diagnostics/storage/replicas.js'
import { ApiError, ask, token } from '../api.js'
import { fieldsOf, GROUPED, hasNumberBounds, headsOf, mistakeIn, type Range, textOf } from './filter.js'

export interface Version {
  readonly value: Uint8Array
  readonly contentType: string
  readonly contentEncoding?: string
  readonly meta: Readonly<Record<string, string>>
  /** A plain value has this, and that of an atomic key the next. */
  readonly writtenAt?: string
  readonly version?: number
  readonly expiresAt?: string | undefined
  /** It is changed in place. */
  readonly document?: true
}

/** A time to live in seconds. */
export type Ttl = number | 'none'

/** Bytes if the key is not valid text. */
export type Key = string | Uint8Array

/** As the fields of a request name it. */
export type Bucket = { readonly bucket: string; readonly atomic?: true }

export function bucketNamed(bucket: string, isAtomic: boolean): Bucket {
  return isAtomic ? { bucket, atomic: true } : { bucket }
}

export interface Found {
  readonly bucket: Bucket
  readonly key: Key
  readonly versions: readonly Version[]
  /** Covers all versions. Undefined if the key is unknown. */
  readonly context: string | undefined
  /** The changes of a document that a read has seen. A watch does not tell. */
  readonly seen: string | undefined
}

export interface Keys {
  readonly keys: readonly Key[]
  /** The versions of each key. */
  readonly values: readonly (readonly Version[])[]
  readonly cursor: string | undefined
  /** The cursor of the page before. */
  readonly previous: string | undefined
}

const KEYS_PER_PAGE = 25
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

/** The token's scopes. Undefined without a token, or if they are unknown: the node then refuses what it must. */
let scopes: readonly string[] | undefined

export async function loadScopes(): Promise<void> {
  const reply = token.value && (await callNode({ op: 'auth', token: token.value }).catch(() => undefined))
  scopes = reply ? (reply.scopes as string[] | undefined) : undefined
}

export function mayAdminister(): boolean {
  return scopes?.includes('admin') ?? true
}

/** Without a bucket: whether the token may write any. */
export function mayWrite(to: Bucket | undefined): boolean {
  const allows = (scope: string) => {
    const [, sign, name] = /^(?:write|admin)([:=]?)(.*)/s.exec(scope) ?? []
    return name !== undefined && (!to || (sign === '=' ? to.bucket === name : to.bucket.startsWith(name)))
  }
  return scopes?.some(allows) ?? true
}

const NO_SOCKET =
  'The node answers over HTTP, but its WebSocket cannot be opened. A proxy must pass on WebSocket upgrades for /v1/ws, and the header Host.'

/** A request that changes nothing. */
export async function callNode(fields: Fields): Promise<Reply> {
  try {
    return await database().call(fields, false, database().deadline({}))
  } catch (error) {
    if (!(error instanceof RotundaError && error.code === 'UNREACHABLE')) throw error
    // A browser does not tell why a WebSocket has failed.
    const answer = await ask('v1/ws').catch((refusal) => refusal)
    throw answer instanceof ApiError && answer.code !== '' ? amended(error, { message: NO_SOCKET }) : error
  }
}

export async function read(bucket: Bucket, key: Key): Promise<Found> {
  const op = bucket.atomic ? 'atomic.get' : 'get'
  return foundIn(await callNode({ op, bucket: bucket.bucket, key }), bucket, key)
}

function foundIn(reply: object, bucket: Bucket, key: Key): Found {
  const { versions = [], context, seen } = reply as Partial<Found>
  return { bucket, key, versions: 'version' in reply ? [reply as Version] : versions, context, seen }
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

export async function listKeys(bucket: Bucket, range: Range): Promise<Keys> {
  const mistake = mistakeIn(range)
  if (mistake !== undefined) throw new Error(mistake)
  const { prefix, start, end, cursor, index, reverse } = range
  const field = {
    index: index && joinFields(fieldsOf(range)),
    grouped: index?.startsWith(GROUPED) || undefined,
  }
  const scope = { op: 'list', ...bucket, ...field, prefix, ...equalTerms(range) }
  const paged = { start, end, cursor, reverse: reverse !== undefined, values: true, limit: KEYS_PER_PAGE }
  const page = await callNode({ ...scope, ...paged, ...(await bounds(scope, range)) })
  const values = (page.entries as Reply[]).map((entry) => foundIn(entry, bucket, '').versions)
  return { ...(page as unknown as Keys), values }
}

function equalTerms(range: Range): Fields {
  if (range.equals === undefined) return {}
  const terms = fieldsOf(range).length > 1 ? headsOf(range) : headsOf(range).flat()
  return terms.length === 1 ? { equals: JSON.stringify(terms[0]) } : { oneOf: JSON.stringify(terms) }
}

async function bounds(scope: Fields, range: Range): Promise<Fields> {
  // A range has one type. `2030` may also be where a date begins, or a postcode.
  const isOfNumbers = hasNumberBounds(range) && (await hasNumbers(scope))
  const json = (typed: string | undefined) =>
    typed && JSON.stringify(isOfNumbers ? Number(typed) : textOf(typed))
  return { from: json(range.from), below: json(range.below), startsWith: json(range.startsWith) }
}

/** True if the field that bounds apply to has a number. */
async function hasNumbers(scope: Fields): Promise<boolean> {
  for (let cursor: unknown; cursor !== null;) {
    const page = await callNode({ ...scope, from: `${-Number.MAX_VALUE}`, limit: 1, cursor })
    if ((page.keys as Key[]).length > 0) return true
    cursor = page.cursor
  }
  return false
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

/** A touch leaves a version the same. */
export function isSameVersion({ value, writtenAt, version }: Version, other: Version): boolean {
  if (version !== other.version || writtenAt !== other.writtenAt) return false
  if (value === other.value) return true
  return value.length === other.value.length && value.every((byte, index) => byte === other.value[index])
}

/** Replaces exactly the versions that were read. Without `ttl`, a key that had none gets its bucket's default. `more` are further fields of the put. */
export function replace(found: Found, by: Version, ttl: Ttl | undefined, more?: Fields): Promise<void> {
  const { value, contentType, contentEncoding, meta, expiresAt } = by
  const isNew = found.versions.length === 0
  // An edit keeps the expiry, also "never" in a bucket with a default.
  const kept = expiresAt === undefined && !found.bucket.atomic ? { ttl: 'none' } : { expiresAt }
  // Of siblings, the chosen one gives the expiry.
  const follows = !found.bucket.atomic && found.versions.length === 1 && { keepExpiry: true }
  const expiry = ttl === undefined && !isNew ? { ...kept, ...follows } : { ttl }
  const op = !found.bucket.atomic ? 'put' : isNew ? 'atomic.create' : 'atomic.replace'
  return write(found, {
    op,
    value,
    contentType,
    contentEncoding,
    meta,
    ...expiry,
    ...conditionOf(found),
    ...more,
  })
}

export function remove(found: Found): Promise<void> {
  return write(found, { op: found.bucket.atomic ? 'atomic.delete' : 'delete', ...conditionOf(found) })
}

function conditionOf({ bucket, versions: [seen], context }: Found): Fields | undefined {
  return bucket.atomic ? seen && { version: seen.version } : { context }
}

export async function write({ bucket, key }: Found, fields: Fields): Promise<void> {
  const db = database()
  const request = { ...fields, bucket: bucket.bucket, key, operation: db.operation() }
  const { status } = await db.call(request, true, db.deadline({}))
  if (status !== 'written') throw new Error('Another client changed the key first. Nothing was written.')
}
