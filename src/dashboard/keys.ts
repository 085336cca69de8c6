/** Reads and writes keys with their content type, encoding and meta. */
import { type Client, open } from '../client/browser.js'
import type { Fields, Reply } from '../client/target.js'
import type { Explained } from '../diagnostics/replicas.js'
import { ask, askText, NoAnswerError, token } from './api.js'

export interface Version {
  readonly value: Uint8Array
  readonly contentType: string
  readonly contentEncoding?: string
  readonly meta: Readonly<Record<string, string>>
  readonly writtenAt: string
  readonly expiresAt?: string
}

/** Bytes if the key is not valid text. */
export type Key = string | Uint8Array

export interface Found {
  readonly bucket: string
  readonly key: Key
  readonly versions: readonly Version[]
  /** Covers all versions. Undefined if the key is unknown. */
  readonly context: string | undefined
  /** Undefined for keys that cannot be put into a URL path, which takes only text. */
  readonly explained: Explained | undefined
}

export interface Keys {
  readonly bucket: string
  readonly prefix: string
  readonly keys: readonly Key[]
  readonly cursor: string | undefined
}

const KEYS_PER_PAGE = 60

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

export async function lookUp(bucket: string, key: Key): Promise<Found> {
  const path =
    typeof key === 'string' && !/^\.\.?$/.test(key)
      ? `v1/explain/${encodeURIComponent(bucket)}/${encodeURIComponent(key)}`
      : undefined
  const [reply, explained] = await Promise.all([
    callNode({ op: 'get', bucket, key }),
    path === undefined ? undefined : ask<Explained>(path),
  ])
  const { versions = [], context } = reply as { versions?: Version[]; context?: string }
  return { bucket, key, versions, context, explained }
}

export async function listKeys(bucket: string, prefix: string, cursor?: string): Promise<Keys> {
  const fields = { op: 'list', bucket, prefix: prefix || undefined, limit: KEYS_PER_PAGE, cursor }
  const reply = await callNode(fields)
  return { bucket, prefix, ...(reply as unknown as { keys: Key[]; cursor: string | undefined }) }
}

/** Replaces exactly the versions that were read. Uses HTTP, because the client library would drop their metadata. */
export async function replace({ bucket, key, context }: Found, by: Version): Promise<void> {
  const { value, contentType, contentEncoding, meta, expiresAt } = by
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
  const path = `v1/kv64/${base64url(bucket)}/${base64url(key)}?${expiry}`
  await askText(path, { method: 'PUT', headers, body }).catch((error: Error) => {
    throw error instanceof NoAnswerError
      ? new NoAnswerError(`${error.message}; it may have been written all the same: look again`)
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

export async function remove({ bucket, key, context }: Found): Promise<void> {
  const db = database()
  await db.call({ op: 'delete', bucket, key, context, operation: db.operation() }, true, db.deadline({}))
}
