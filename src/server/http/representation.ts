/**
 * Turns an object into an HTTP response: one version as its own bytes, several as JSON or multipart/mixed (RFC 2046,
 * section 5.1), none as a 404. Values are not copied. Start at `answerVersions`.
 */

import { isUtf8 } from 'node:buffer'
import { asBuffer } from '../../common/encoding/bytes.js'
import { limits } from '../../common/limits.js'
import {
  type Attributes,
  CODES,
  DEFAULT_CONTENT_TYPE,
  DIGEST_BYTES,
  type Sibling,
  versionDigest,
} from '../../kernel/index.js'
import { attributeFields } from '../attribute-fields.js'
import { httpDate } from '../time-text.js'
import { attributesOf, expiresAt, type Version, type Versions, versionsOf } from '../values.js'
import { type ListFormat, negotiateListFormat } from './accept.js'
import type { Exchange } from './exchange.js'
import { asHeader } from './request.js'
import { sendBuffered } from './response-budget.js'
import {
  BASE64URL,
  BYTES,
  closedObject,
  FLAG,
  type Json,
  listOf,
  NamedSchema,
  object,
  TEXT,
  TIME,
} from './schema.js'
import { type BodyPart, StreamedBody } from './streamed-body.js'
import type { HeaderList } from './types.js'

const END_OF_LIST = ']}'
/** `META_PREFIX` as responses spell it. */
const META_HEADER = 'Rotunda-Meta-'

/** Content type, encoding and meta as headers. */
export function attributeHeaders({ contentType, contentEncoding, meta }: Attributes): HeaderList {
  const headers: HeaderList = ['Content-Type', asHeader(contentType) || DEFAULT_CONTENT_TYPE]
  const encoding = asHeader(contentEncoding)
  if (encoding) headers.push('Content-Encoding', encoding)
  for (const [name, value] of meta) {
    const text = asHeader(value)
    if (text !== undefined) headers.push(META_HEADER + name, text)
  }
  return headers
}

export const EXPIRES = { description: 'When the value expires; absent if it never does.', schema: TIME }

/** Adds `Rotunda-Expires` if the value expires. */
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
  const buffer = asBuffer(bytes)
  return isUtf8(buffer)
    ? { [name]: buffer.toString('utf8') }
    : { [`${name}64`]: buffer.toString('base64url') }
}

/** Bucket and key, as bytesMember writes them. */
export const NAMED_KEY = {
  bucket: { ...TEXT, description: 'Present if the bytes are UTF-8.' },
  bucket64: { ...BASE64URL, description: 'Present if the bytes are not UTF-8.' },
  key: TEXT,
  key64: BASE64URL,
}

const VERSION = new NamedSchema(
  'Version',
  closedObject(
    { meta: { type: 'object', additionalProperties: TEXT }, writtenAt: TIME },
    {
      contentType: TEXT,
      contentEncoding: TEXT,
      expiresAt: { ...TIME, description: EXPIRES.description },
      value: { ...TEXT, contentEncoding: 'base64', description: 'Absent from a tombstone.' },
      deleted: { ...FLAG, description: 'A tombstone; listed only with versions=true.' },
      repeat: {
        ...FLAG,
        description: 'Equal to another version, which stands for both; listed only with versions=true.',
      },
    },
  ),
)

const VERSION_LIST = listOf(VERSION)

export const VERSIONS = new NamedSchema(
  'Versions',
  object(
    {
      context: {
        ...TEXT,
        description: 'Covers all versions listed: put the merged value with it and one is left.',
      },
      versions: VERSION_LIST,
    },
    { ...NAMED_KEY, help: { ...TEXT, description: 'With the status 300: the next step, for people.' } },
  ),
)

/** A version's JSON without its value. */
function versionJson(sibling: Version): Record<string, unknown> {
  const { contentType, contentEncoding, meta } = attributeFields(sibling)
  const writtenAt = new Date(sibling.wallMs).toISOString()
  if (sibling.tombstone) return { deleted: true, meta, writtenAt }
  return {
    contentType,
    contentEncoding,
    meta,
    writtenAt,
    expiresAt: expiresAt(sibling.expiryMs),
    ...(sibling.isRepeat ? { repeat: true } : {}),
  }
}

function tombstonesJson(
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

/** The same shape as `tombstonesJson`, streamed. The value is the last field of each version. */
export function versionsJson(
  bucket: Uint8Array,
  key: Uint8Array,
  context: string,
  siblings: readonly Version[],
  help?: string,
): StreamedBody {
  return new StreamedBody(versionsParts(bucket, key, context, siblings, help))
}

export function versionsParts(
  bucket: Uint8Array,
  key: Uint8Array,
  context: string,
  siblings: readonly Version[],
  help?: string,
): BodyPart[] {
  const around = JSON.stringify({ help, ...tombstonesJson(bucket, key, context, []) })
  const parts: BodyPart[] = [Buffer.from(around.slice(0, -END_OF_LIST.length))]
  siblings.forEach((sibling, index) => {
    const fields = JSON.stringify(versionJson(sibling))
    const before = index === 0 ? '' : ','
    if (sibling.tombstone) parts.push(Buffer.from(before + fields))
    else parts.push(...withValue(before + fields, sibling.value))
  })
  parts.push(Buffer.from(END_OF_LIST))
  return parts
}

/** Adds `value` in base64 to the text of a JSON object that is not empty. */
export function withValue(json: string, value: Uint8Array): BodyPart[] {
  return [Buffer.from(`${json.slice(0, -1)},"value":"`), { base64Of: value }, Buffer.from('"}')]
}

/** Finds a boundary that occurs in no value. A writer could predict the digest alone. */
function boundaryFor(digest: string, siblings: readonly Sibling[]): string {
  for (let attempt = 0; ; attempt++) {
    const boundary = `rotunda-${digest}-${attempt}`
    const needle = Buffer.from(`--${boundary}`)
    const occurs = siblings.some(({ value }) => asBuffer(value).includes(needle))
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
): { readonly contentType: string; readonly body: StreamedBody } {
  const boundary = boundaryFor(digest, siblings)
  const parts: Uint8Array[] = []
  const lineEnd = Buffer.from('\r\n')
  for (const sibling of siblings) parts.push(partHead(boundary, sibling), sibling.value, lineEnd)
  parts.push(Buffer.from(`--${boundary}--\r\n`))
  return { contentType: `multipart/mixed; boundary="${boundary}"`, body: new StreamedBody(parts) }
}

/** The live versions, or with `every` also repeats and tombstones. */
export function listed(versions: Versions, every: boolean): readonly Version[] {
  return every ? [...versions.all, ...versions.tombstones] : versions.live
}

/** The latest write time, by the clocks of the nodes that accepted the writes. */
export function latestWallMs(siblings: readonly Sibling[]): number {
  return siblings.reduce((latest, { wallMs }) => Math.max(latest, wallMs), 0)
}

export const CONTEXT: Json = {
  description:
    'What the client has seen of this key. Opaque, authenticated, and good for this bucket and key only. A write that carries it replaces exactly the versions that it covers; without it a write is blind and becomes a sibling of what is there.',
  schema: { ...TEXT, maxLength: limits.contextTokenBytes },
}

export interface ReadResult {
  readonly bucket: Uint8Array
  readonly key: Uint8Array
  readonly object: Uint8Array | undefined
  /** The node that answered fastest: the hint that the context carries. */
  readonly fastest: string
}

export interface ReadOptions {
  /** `?versions=true`: always send a list, including repeats and tombstones. */
  readonly versions: boolean
  /** The Accept header: the form of a list. */
  readonly accept: string | undefined
  /** If-None-Match. */
  readonly noneMatch: string | undefined
}

/** Keep browsers from caching a value without revalidation, sniffing its type, or running it as a page of this origin. */
export const VALUE_HEADERS: readonly string[] = [
  'Cache-Control',
  'no-cache',
  'Vary',
  'Accept',
  'X-Content-Type-Options',
  'nosniff',
  'Content-Security-Policy',
  'sandbox',
]

const VARY = { description: 'Lists come in two forms.', schema: { const: 'Accept' } }

const LIST_HEADERS: Json = {
  ETag: {
    description: 'Digest of version vector, live siblings and form; the same from every node.',
    schema: TEXT,
  },
  'Rotunda-Context': CONTEXT,
  'Rotunda-Tombstones': {
    description: 'The number of deletes that were concurrent with the live versions, and so left them.',
    schema: TEXT,
  },
  'Last-Modified': {
    description: "When the (latest) version was written, by its coordinator's clock; for display only.",
    schema: TEXT,
  },
  'Cache-Control': { description: 'Caches must revalidate before each use.', schema: { const: 'no-cache' } },
  Vary: VARY,
  'X-Content-Type-Options': {
    description: 'Browsers take the content type as it is.',
    schema: { const: 'nosniff' },
  },
  'Content-Security-Policy': {
    description: 'Browsers run nothing in a value.',
    schema: { const: 'sandbox' },
  },
}

const AS_PUT = { description: 'As it was put.', schema: TEXT }

const LISTS = {
  'application/json': { schema: VERSIONS },
  'multipart/mixed': { schema: { ...TEXT, description: 'One part for each version, with its own headers.' } },
}

/** The content of a value. Generators of clients know no wildcard, and take the first type that they know. */
export const ANY_BYTES: Json = { 'application/octet-stream': { schema: BYTES }, '*/*': { schema: BYTES } }

/** For the OpenAPI document. */
export const VALUE_RESPONSES: Readonly<Record<number, Json>> = {
  200: {
    description:
      'One version: its bytes, with the Content-Type and the Rotunda-Meta- headers of its put. With versions=true a list, as with the status 300.',
    headers: {
      ...LIST_HEADERS,
      'Rotunda-Expires': EXPIRES,
      'Rotunda-Seen': { description: 'Of a document: the `seen` for the operator `update`.', schema: TEXT },
      'Content-Encoding': AS_PUT,
    },
    // With JSON among the types, generated clients would parse stored values, and fail at some.
    content: ANY_BYTES,
  },
  300: {
    description: 'Several siblings. The context covers all of them.',
    headers: LIST_HEADERS,
    content: LISTS,
  },
}

export const NOT_MODIFIED_RESPONSE: Json = {
  description: 'The client has this already.',
  headers: { ...LIST_HEADERS, 'Rotunda-Expires': EXPIRES },
}

export const NOT_FOUND_RESPONSE = {
  headers: { 'Rotunda-Context': CONTEXT, Vary: VARY },
  schema: new NamedSchema('Tombstones', {
    type: 'object',
    description: 'With versions=true the tombstones of a deleted key are listed beside the error.',
    properties: { versions: VERSION_LIST },
  }),
}

const OK = 200
const SEVERAL = 300
const NOT_MODIFIED = 304
const SIBLINGS_HELP =
  'This key has siblings. PUT the merged value with this context in the header Rotunda-Context, or any value with ?replace=true.'

/** Sends a 404. It has a context if the key has a history, and lists the tombstones if all versions were asked for. */
function answerNothing(
  exchange: Exchange,
  reading: ReadResult,
  versions: Versions,
  options: ReadOptions,
): void {
  if (reading.object === undefined || reading.object.length === 0) {
    exchange.fail('NOT_FOUND', { headers: ['Vary', 'Accept'] })
    return
  }
  const { bucket, key, fastest } = reading
  const context = exchange.server.tokens.seal('context', bucket, key, fastest, versions.context)
  exchange.fail('NOT_FOUND', {
    headers: ['Vary', 'Accept', 'Rotunda-Context', context],
    beside: options.versions ? tombstonesJson(bucket, key, context, versions.tombstones) : {},
  })
}

/** Sends the response to a read. */
export function answerVersions(exchange: Exchange, reading: ReadResult, options: ReadOptions): void {
  const { bucket, key, object, fastest } = reading
  const versions = versionsOf(object)
  const [first, second] = versions.live
  if (object === undefined || first === undefined) {
    answerNothing(exchange, reading, versions, options)
    return
  }
  const form = second === undefined && !options.versions ? undefined : negotiateListFormat(options.accept)
  const digest = digestText(object)
  const etag = etagFor(digest, shapeOf(form, options.versions))
  const context = exchange.server.tokens.seal('context', bucket, key, fastest, versions.context)
  const headers = ['ETag', etag, 'Rotunda-Context', context, ...VALUE_HEADERS]
  headers.push('Rotunda-Tombstones', `${versions.tombstones.length}`)
  if (options.noneMatch !== undefined && matchesIfNoneMatch(options.noneMatch, etag)) {
    // A touch changes the expiry but not the ETag.
    exchange.send(NOT_MODIFIED, form === undefined ? withExpires(headers, first.expiryMs) : headers)
  } else if (form === undefined) {
    headers.push(...versionHeaders(first))
    if (first.seen !== undefined) headers.push('Rotunda-Seen', first.seen)
    sendBuffered(exchange, OK, headers, first.value)
  } else {
    const status = second === undefined ? OK : SEVERAL
    const siblings = listed(versions, options.versions)
    // Programs ask for `versions`, and `rotunda get --json` prints that answer.
    const help = options.versions ? undefined : SIBLINGS_HELP
    const { contentType, body } =
      form === 'multipart'
        ? multipart(digest, siblings)
        : { contentType: 'application/json', body: versionsJson(bucket, key, context, siblings, help) }
    headers.push('Last-Modified', httpDate(latestWallMs(siblings)), 'Content-Type', contentType)
    sendBuffered(exchange, status, headers, body)
  }
}

function shapeOf(form: ListFormat | undefined, tombstones: boolean): Shape {
  if (form === undefined) return 'value'
  return tombstones ? `${form}+tombstones` : form
}

// An ETag is a digest of the clock and the live dots, which all replicas in sync share, plus a suffix for the format.
// A single value has a strong tag. A list has a weak one, because the context in it may differ.

/** The body is the value itself, or a list with or without tombstones. */
export type Shape = 'value' | ListFormat | `${ListFormat}+tombstones`

const SUFFIXES: Record<Shape, string> = {
  value: '',
  json: '.j',
  'json+tombstones': '.jt',
  multipart: '.m',
  'multipart+tombstones': '.mt',
}

const scratch = Buffer.alloc(DIGEST_BYTES)

/** The digest of an object's versions as text; also names multipart boundaries. */
export function digestText(object: Uint8Array): string {
  if (versionDigest(object, scratch) === CODES.BAD_OBJECT)
    throw new Error('the database gave no valid object')
  return scratch.toString('base64url')
}

export function etagFor(digest: string, shape: Shape): string {
  return shape === 'value' ? `"${digest}"` : `W/"${digest}${SUFFIXES[shape]}"`
}

/** Uses weak comparison (RFC 9110, section 13.1.2). */
export function matchesIfNoneMatch(header: string, etag: string): boolean {
  if (header === etag) return true
  if (header.trim() === '*') return true
  const opaque = etag.startsWith('W/') ? etag.slice(2) : etag
  return header.split(',').some((part) => {
    const tag = part.trim()
    return tag === opaque || tag === `W/${opaque}`
  })
}
