/**
 * How versions are written into an answer: one value as its own bytes, several as JSON or as multipart/mixed (RFC 2046, section 5.1), of which the values are no copies.
 */

import { isUtf8 } from 'node:buffer'
import { type Attributes, DEFAULT_CONTENT_TYPE, type Sibling } from '../../kernel/index.js'
import { limits } from '../../limits.js'
import { expiresAt } from '../expiry.js'
import { attributesOf, type Version, type Versions } from '../versions.js'
import { asHeader, asText, httpDate } from './header-text.js'
import { LongBody, type Part } from './long-body.js'
import { BASE64URL, closedObject, type Json, listOf, Named, object, TEXT, TIME } from './schema.js'
import type { HeaderList } from './types.js'

const END_OF_LIST = ']}'
/** The same as answers write it. */
export const META_HEADER = 'Rotunda-Meta-'

/** Content type, encoding and meta as headers. */
function attributeHeaders({ contentType, contentEncoding, meta }: Attributes): HeaderList {
  const headers: HeaderList = ['Content-Type', asHeader(contentType) || DEFAULT_CONTENT_TYPE]
  const encoding = asHeader(contentEncoding)
  if (encoding) headers.push('Content-Encoding', encoding)
  for (const [name, value] of meta) {
    const text = asHeader(value)
    if (text !== undefined) headers.push(META_HEADER + name, text)
  }
  return headers
}

export const EXPIRES = { description: 'When the value ends; absent if it never does.', schema: TIME }

/** Adds `Rotunda-Expires` if there is an end. */
export function withExpires(headers: HeaderList, expiryMs: number | undefined): HeaderList {
  const time = expiresAt(expiryMs)
  if (time !== undefined) headers.push('Rotunda-Expires', time)
  return headers
}

/** The headers that belong to one version. */
export function versionHeaders(sibling: Sibling): HeaderList {
  const headers = attributeHeaders(attributesOf(sibling))
  headers.push('Last-Modified', httpDate(sibling.wallMs))
  return withExpires(headers, sibling.expiryMs)
}

/** `name` as text where the bytes are UTF-8, `name64` in base64url where they are not. */
export function bytesMember(name: string, bytes: Uint8Array): Record<string, string> {
  const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
  return isUtf8(buffer)
    ? { [name]: buffer.toString('utf8') }
    : { [`${name}64`]: buffer.toString('base64url') }
}

/** Meta names come from clients: an object without prototype holds even `__proto__` as a name like any other. */
function metaObject(meta: Attributes['meta']): Record<string, string> {
  const object: Record<string, string> = Object.create(null)
  for (const [name, value] of meta) object[name] = asText(value)
  return object
}

/** Bucket and key, as bytesMember writes them. */
export const NAMED_KEY = {
  bucket: { ...TEXT, description: 'Where it is UTF-8.' },
  bucket64: { ...BASE64URL, description: 'Where it is not.' },
  key: TEXT,
  key64: BASE64URL,
}

const VERSION = new Named(
  'Version',
  closedObject(
    { meta: { type: 'object', additionalProperties: TEXT }, writtenAt: TIME },
    {
      contentType: TEXT,
      contentEncoding: TEXT,
      expiresAt: { ...TIME, description: EXPIRES.description },
      value: { ...TEXT, contentEncoding: 'base64', description: 'Absent from a tombstone.' },
      deleted: { const: true, description: 'A tombstone; listed only with versions=true.' },
      repeat: {
        const: true,
        description: 'Equal to another version, which stands for both; listed only with versions=true.',
      },
    },
  ),
)

export const VERSION_LIST = listOf(VERSION)

export const VERSIONS = new Named(
  'Versions',
  object(
    {
      context: {
        ...TEXT,
        description: 'Covers all versions listed: put the merged value with it and one is left.',
      },
      versions: VERSION_LIST,
    },
    NAMED_KEY,
  ),
)

/** All but the value. */
function versionJson(sibling: Version): Record<string, unknown> {
  const { contentType, contentEncoding, meta } = attributesOf(sibling)
  const writtenAt = new Date(sibling.wallMs).toISOString()
  if (sibling.tombstone) return { deleted: true, meta: metaObject(meta), writtenAt }
  return {
    contentType: asText(contentType) || DEFAULT_CONTENT_TYPE,
    ...(contentEncoding === '' ? {} : { contentEncoding: asText(contentEncoding) }),
    meta: metaObject(meta),
    writtenAt,
    expiresAt: expiresAt(sibling.expiryMs),
    ...(sibling.isRepeat ? { repeat: true } : {}),
  }
}

/** What the JSON form of an answer holds, for a list of tombstones. */
export function tombstonesJson(
  bucket: Uint8Array,
  key: Uint8Array,
  context: string,
  tombstones: readonly Sibling[],
): Record<string, unknown> {
  return {
    ...bytesMember('bucket', bucket),
    ...bytesMember('key', key),
    context,
    versions: tombstones.map(versionJson),
  }
}

/** The same as text, for a list of versions: each value is the last member of its version. */
export function versionsJson(
  bucket: Uint8Array,
  key: Uint8Array,
  context: string,
  siblings: readonly Version[],
): LongBody {
  const around = JSON.stringify(tombstonesJson(bucket, key, context, []))
  const parts: Part[] = [Buffer.from(around.slice(0, -END_OF_LIST.length))]
  siblings.forEach((sibling, index) => {
    const fields = JSON.stringify(versionJson(sibling))
    const before = index === 0 ? '' : ','
    if (sibling.tombstone) parts.push(Buffer.from(before + fields))
    else
      parts.push(
        Buffer.from(`${before}${fields.slice(0, -1)},"value":"`),
        { base64Of: sibling.value },
        Buffer.from('"}'),
      )
  })
  parts.push(Buffer.from(END_OF_LIST))
  return new LongBody(parts)
}

/** A boundary that occurs in none of the values: the digest alone could be foreseen by whoever writes the next one. */
function boundaryFor(digest: string, siblings: readonly Sibling[]): string {
  for (let attempt = 0; ; attempt++) {
    const boundary = `rotunda-${digest}-${attempt}`
    const needle = Buffer.from(`--${boundary}`)
    const occurs = siblings.some(({ value }) =>
      Buffer.from(value.buffer, value.byteOffset, value.length).includes(needle),
    )
    if (!occurs) return boundary
  }
}

function partHead(boundary: string, sibling: Version): Buffer {
  const headers = versionHeaders(sibling)
  if (sibling.tombstone) headers.push('Rotunda-Deleted', 'true')
  if (sibling.isRepeat) headers.push('Rotunda-Repeat', 'true')
  let text = `--${boundary}\r\n`
  for (let at = 0; at < headers.length; at += 2) text += `${headers[at]}: ${headers[at + 1]}\r\n`
  return Buffer.from(`${text}\r\n`, 'latin1')
}

/** One part for each version, with its own headers. */
export function multipart(
  digest: string,
  siblings: readonly Version[],
): { readonly contentType: string; readonly body: LongBody } {
  const boundary = boundaryFor(digest, siblings)
  const parts: Uint8Array[] = []
  const lineEnd = Buffer.from('\r\n')
  for (const sibling of siblings) parts.push(partHead(boundary, sibling), sibling.value, lineEnd)
  parts.push(Buffer.from(`--${boundary}--\r\n`))
  return { contentType: `multipart/mixed; boundary="${boundary}"`, body: new LongBody(parts) }
}

/** The versions that a list shows: what there is to read, or all that is there. */
export function listed(versions: Versions, every: boolean): readonly Version[] {
  return every ? [...versions.all, ...versions.tombstones] : versions.live
}

/** When the latest of them was written, by the clocks of those who took them. */
export function latestWallMs(siblings: readonly Sibling[]): number {
  return siblings.reduce((latest, { wallMs }) => Math.max(latest, wallMs), 0)
}

export const CONTEXT: Json = {
  description:
    'What the client has seen of this key. Opaque, authenticated, and good for this bucket and key only. A write that carries it replaces exactly the versions that it covers; without it a write is blind and becomes a sibling of what is there.',
  schema: { ...TEXT, maxLength: limits.contextTokenBytes },
}
