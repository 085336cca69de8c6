/** GET, HEAD, PUT, PATCH and DELETE of one key. A get starts at `readValue`, a put at `writeValue`. */

import { RotundaError } from '../../../common/errors.js'
import { limits } from '../../../common/limits.js'
import { type Attributes, encodeAttributes, liveCount } from '../../../kernel/index.js'
import type { GetRequest, Written } from '../../../node/1-base/api/requests.js'
import { badParameter, flag } from '../../parameter.js'
import { contextOf, TTL_SYNTAX } from '../../values.js'
import { readBody, refuseBody } from '../body-reader.js'
import type { Exchange } from '../exchange.js'
import { Query } from '../query.js'
import {
  ANY_BYTES,
  answerVersions,
  CONTEXT,
  EXPIRES,
  NOT_FOUND_RESPONSE,
  NOT_MODIFIED_RESPONSE,
  type ReadOptions,
  type ReadResult,
  VALUE_RESPONSES,
  withExpires,
} from '../representation.js'
import { isMeta, META_PREFIX } from '../request.js'
import { canBuffer } from '../response-budget.js'
import { ofOperation, type Route } from '../route.js'
import { FLAG, TEXT } from '../schema.js'
import { bucketOf, keyOf } from '../url.js'

type Meta = [name: string, value: string][]

const NO_META: Meta = []

export const OPERATION = {
  description:
    'A name for this write, chosen by the client: the same operation twice is one write, so a retry is safe. With other content it fails with OPERATION_REUSED.',
  schema: { ...TEXT, minLength: 1, maxLength: limits.operationBytes, pattern: '^[!-~]+$' },
}

export const OPERATION_DIGEST = {
  description:
    'Stands for the content of a write with Rotunda-Operation. For clients that add to what their caller gave, so that a true repeat may have another body.',
  schema: TEXT,
}

/** For the OpenAPI document. */
export const WRITE_HEADERS = { 'Rotunda-Context': CONTEXT, 'Rotunda-Operation': OPERATION }

export const CONTENT_ENCODING = { description: 'Kept with the value and given back with it.', schema: TEXT }

export function refuseHeader(name: string, why: string): never {
  throw new RotundaError('BAD_PARAM', `The header ${name} ${why}`)
}

/** What clients guess, or know from other stores, each with what is meant. */
const MISSPELT_HEADERS: readonly (readonly [name: RegExp, meant: string])[] = [
  [/^((x-)?(rotunda-)?ttl|(x-)?rotunda-expires(-at|-in)?)$/i, 'the parameter ttl or expiresAt'],
  [/^(x-rotunda-context|x-riak-vclock)$/i, 'Rotunda-Context'],
  [/^(x-rotunda-operation|rotunda-(operation-id|idempotency-key))$/i, 'Rotunda-Operation'],
  [/^(x-)?rotunda-(if-match|if-version|version)$/i, 'If-Match with an atomic key'],
  [/^((x-)?(rotunda-)?ifunchanged|(x-rotunda-|x-)?if-unchanged)$/i, 'Rotunda-If-Unchanged'],
  [/^x-(rotunda|riak)-meta-/i, 'Rotunda-Meta-*'],
  [/^(x-)?rotunda-(w|replace|create|prefix)$/i, 'the query parameter of that name'],
]
const ANY_MISSPELT = new RegExp(MISSPELT_HEADERS.map(([name]) => name.source).join('|'), 'i')

/** For writes. Throws BAD_PARAM. */
export function refuseMisspeltHeaders({ request: { rawHeaders, fields } }: Exchange, isPut = false): void {
  if (!isPut && fields['rotunda-if-unchanged'] !== undefined)
    refuseHeader('Rotunda-If-Unchanged', 'is only taken with a PUT of a plain key. Nothing was written.')
  for (let at = 0; at < rawHeaders.length; at += 2) {
    const name = rawHeaders[at]!
    if (!ANY_MISSPELT.test(name)) continue
    const [, meant] = MISSPELT_HEADERS.find(([pattern]) => pattern.test(name))!
    refuseHeader(name.slice(0, 40), `is unknown; use ${meant}. Nothing was written.`)
  }
}

/** For writes whose repeat counts again. Throws BAD_PARAM. */
export function refuseIdempotencyKey({ request: { rawHeaders } }: Exchange, why: string): void {
  if (rawHeaders.some((name, at) => at % 2 === 0 && /^(x-)?idempotency-key$/i.test(name)))
    refuseHeader('Idempotency-Key', why)
}

/** For writes that have no condition at all. Throws BAD_PARAM. */
export function refuseAllConditions(exchange: Exchange, write: string): void {
  refuseWriteConditions(exchange)
  if (exchange.request.fields['rotunda-context'])
    refuseHeader(
      'Rotunda-Context',
      `is not taken with ${write}, only with a PUT or DELETE of a key. Nothing was written.`,
    )
}

/**
 * Throws BAD_PARAM for conditional headers. Writes are ordered by context, not by ETag, and ignoring a condition would
 * do what the client ruled out.
 */
export function refuseWriteConditions(exchange: Exchange, isPut = false): void {
  refuseMisspeltHeaders(exchange, isPut)
  const { fields } = exchange.request
  const why =
    'is not taken with this write; use Rotunda-Context, or an atomic key at /v1/atomic for a conditional write. Nothing was written.'
  if (fields['if-match'] !== undefined) refuseHeader('If-Match', why)
  if (fields['if-none-match'] !== undefined) refuseHeader('If-None-Match', why)
  if (fields['if-modified-since'] !== undefined) refuseHeader('If-Modified-Since', why)
  if (fields['if-unmodified-since'] !== undefined) refuseHeader('If-Unmodified-Since', why)
  if (fields['content-range'] !== undefined) refuseHeader('Content-Range', why)
}

/** The same for a read, other than If-None-Match. If-Modified-Since is only ever an optimisation and is ignored. Throws BAD_PARAM. */
export function refuseReadConditions({ request: { fields } }: Exchange): void {
  const why = 'is not taken with a read; use If-None-Match.'
  if (fields['if-match'] !== undefined) refuseHeader('If-Match', why)
  if (fields['if-unmodified-since'] !== undefined) refuseHeader('If-Unmodified-Since', why)
}

/** The client's operation id: 1 to 64 visible ASCII characters, or undefined. Throws BAD_PARAM. */
export function operationOf(exchange: Exchange): Uint8Array | undefined {
  const text = exchange.request.fields['rotunda-operation']
  if (text === undefined) return undefined
  let visible = text.length >= 1 && text.length <= limits.operationBytes
  for (let at = 0; visible && at < text.length; at++) {
    const code = text.charCodeAt(at)
    visible = code > 32 && code < 127
  }
  if (!visible) {
    throw new RotundaError(
      'BAD_PARAM',
      `Rotunda-Operation takes 1 to ${limits.operationBytes} visible ASCII characters.`,
      { limitBytes: limits.operationBytes },
    )
  }
  return Buffer.from(text, 'latin1')
}

export function operationDigestOf({ request }: Exchange): Uint8Array | undefined {
  const text = request.fields['rotunda-operation-digest']
  return text === undefined ? undefined : Buffer.from(text, 'latin1')
}

/** The Rotunda-Meta-* headers in order of first appearance, lowercased and without the prefix. Repeats are joined. */
function metaOf(rawHeaders: readonly string[]): Meta {
  const meta = new Map<string, string>()
  for (let at = 0; at < rawHeaders.length; at += 2) {
    if (!isMeta(rawHeaders[at]!)) continue
    const name = rawHeaders[at]!.slice(META_PREFIX.length).toLowerCase()
    if (name === '') throw new RotundaError('BAD_PARAM', 'A Rotunda-Meta- header has no name.')
    const before = meta.get(name)
    const value = rawHeaders[at + 1]!
    meta.set(name, before === undefined ? value : `${before}, ${value}`)
  }
  return [...meta]
}

/** Caches encoded attributes that hold only a content type, as most do. */
const plainAttributes = new Map<string, Uint8Array>()

function plainAttributesOf(contentType: string): Uint8Array {
  const known = plainAttributes.get(contentType)
  if (known !== undefined) return known
  const encoded = bounded({ contentType, contentEncoding: '', meta: [] })
  if (plainAttributes.size >= limits.contentTypes) plainAttributes.clear()
  plainAttributes.set(contentType, encoded)
  return encoded
}

function bounded(attributes: Attributes): Uint8Array {
  const encoded = encodeAttributes(attributes)
  if (encoded.length <= limits.attributesBytes) return encoded
  throw new RotundaError(
    'HEADERS_TOO_LARGE',
    `Content-Type, Content-Encoding and Rotunda-Meta-* take ${encoded.length} bytes together; at most ${limits.attributesBytes}. Nothing was written.`,
    { limitBytes: limits.attributesBytes, gotBytes: encoded.length },
  )
}

/** Encodes the attributes that are stored with the value. Throws BAD_REQUEST, BAD_PARAM, HEADERS_TOO_LARGE. */
export function attributesFrom(exchange: Exchange): Uint8Array {
  const { head, rawHeaders } = exchange.request
  // A proxy may have gone by the other type.
  if (head.hasTwoTypes) {
    throw new RotundaError(
      'BAD_REQUEST',
      'The request has two different Content-Type headers; nothing was written.',
    )
  }
  const { 'content-type': contentType = '', 'content-encoding': contentEncoding = '' } = head.fields
  const meta = head.hasMeta ? metaOf(rawHeaders) : NO_META
  return contentEncoding === '' && meta.length === 0
    ? plainAttributesOf(contentType)
    : bounded({ contentType, contentEncoding, meta })
}

// The routes

const NO_CONTENT = 204

const ACCEPT = {
  description: 'The form of a list of versions: application/json unless multipart/mixed is preferred.',
  schema: TEXT,
}

const GET = ofOperation('get')
const GET_QUERY = new Query({
  ...GET.query,
  versions: flag(
    'true: always answer with a list of all versions, including equal ones and tombstones.',
    false,
  ),
})

export const getValue: Route = {
  ...GET,
  summary: 'Read a key',
  query: GET_QUERY,
  headers: {
    'If-None-Match': {
      description: 'Entity tags that the client has: 304 where the current one is among them.',
      schema: TEXT,
    },
    Accept: ACCEPT,
  },
  answers: { ...VALUE_RESPONSES, 304: NOT_MODIFIED_RESPONSE },
  errors: ['NOT_FOUND', 'QUORUM_UNMET'],
  besideErrors: { 404: NOT_FOUND_RESPONSE },
  answer: readValue,
}

function readValue(exchange: Exchange): void {
  exchange.admit()
  const { request, target } = exchange
  const bucket = bucketOf(target)
  const key = keyOf(target)
  const { r, timeout, versions } = GET_QUERY.read(target)
  const deadlineMs = exchange.startMs + timeout
  refuseReadConditions(exchange)
  refuseBody(exchange)
  const options: ReadOptions = {
    versions,
    accept: request.fields.accept,
    noneMatch: request.fields['if-none-match'],
  }
  const read: GetRequest = { bucket, key, r, sloppy: undefined, deadlineMs }
  exchange.carryOut('get', read, ({ object, fastest }) =>
    answerVersions(exchange, { bucket, key, object, fastest }, options),
  )
}

/** Sends a 204 with the new context. */
export function answerWritten(
  exchange: Exchange,
  bucket: Uint8Array,
  key: Uint8Array,
  written: Written,
): void {
  const { context, fastest } = written
  const token = exchange.server.tokens.seal('context', bucket, key, fastest, context)
  exchange.send(NO_CONTENT, withExpires(['Rotunda-Context', token], written.expiryMs))
}

/** Answers `?return=body` like a GET. Falls back to a 204 if nothing is live or the response buffers are full. */
export function answerBody(exchange: Exchange, reading: ReadResult, written: Written): void {
  const { object } = reading
  // Base64 in JSON is a third longer than the object.
  if (object === undefined || liveCount(object) === 0 || !canBuffer(exchange, object.length * 2)) {
    answerWritten(exchange, reading.bucket, reading.key, written)
    return
  }
  const options: ReadOptions = {
    versions: false,
    accept: exchange.request.fields.accept,
    noneMatch: undefined,
  }
  answerVersions(exchange, reading, options)
}

const PUT = ofOperation('put')
const PUT_QUERY = new Query(PUT.query)

const WRITTEN = {
  description:
    'Stored on W nodes. The context covers this write and everything that the given context covered. While the key has another value, it covers no value that the client has not seen.',
  headers: { 'Rotunda-Context': CONTEXT },
}

const IF_UNCHANGED = {
  description:
    "true: write only if the key still holds exactly the values that Rotunda-Context has read, or without it none. Otherwise STALE_READ. It needs a majority of the key's owners. Not together with replace.",
  schema: FLAG,
}

const KEEP_EXPIRY = {
  description:
    "true: keep the key's expiry, also if it is touched or set meanwhile. It needs Rotunda-Context, and the expiry of that read as expiresAt or ttl=none.",
  schema: FLAG,
}

export const putValue: Route = {
  ...PUT,
  summary: 'Write a key',
  description:
    'The conditional headers of HTTP are a 400: the context says what a write replaces, and Rotunda-If-Unchanged makes it a condition. The body may be chunked.',
  query: PUT_QUERY,
  headers: {
    ...WRITE_HEADERS,
    'Rotunda-If-Unchanged': IF_UNCHANGED,
    'Rotunda-Keep-Expiry': KEEP_EXPIRY,
    'Rotunda-Operation-Digest': OPERATION_DIGEST,
    'Content-Encoding': CONTENT_ENCODING,
    Accept: ACCEPT,
  },
  body: {
    // OpenAPI cannot declare headers by a prefix.
    description: `The value: any bytes. Content-Type, Content-Encoding and any headers that begin with Rotunda-Meta- are kept with it and given back, up to ${limits.attributesBytes} bytes together.`,
    content: ANY_BYTES,
  },
  answers: {
    ...VALUE_RESPONSES,
    204: { ...WRITTEN, headers: { ...WRITTEN.headers, 'Rotunda-Expires': EXPIRES } },
  },
  errors: [
    'BAD_CONTEXT',
    'QUORUM_UNMET',
    'STORAGE_FULL',
    'TOO_MANY_SIBLINGS',
    'DOCUMENT_CHANGED',
    'STALE_READ',
    'FALLBACK_NEEDED',
    'REPEAT_TOO_LATE',
    'OPERATION_REUSED',
  ],
  answer: writeValue,
}

/** With `replace` the database replaces what a quorum read shows it now. */
function writeValue(exchange: Exchange): void {
  exchange.admit()
  const { server, target } = exchange
  const bucket = bucketOf(target)
  const key = keyOf(target)
  const {
    w,
    timeout,
    return: returnObject,
    replace,
    ttl,
    expiresAt,
    seen,
    age,
    strict,
  } = PUT_QUERY.read(target)
  refuseWriteConditions(exchange, true)
  const ifUnchanged = isTrue('Rotunda-If-Unchanged', exchange.request.fields['rotunda-if-unchanged'])
  const keepsExpiry = isTrue('Rotunda-Keep-Expiry', exchange.request.fields['rotunda-keep-expiry'])
  const context = contextOf(server, bucket, key, exchange.request.fields['rotunda-context'])
  const operation = operationOf(exchange)
  const attributes = attributesFrom(exchange)
  readBody(exchange, server.valueBytes, (value) => {
    const given = {
      replaces: replace,
      ifUnchanged,
      keepsExpiry,
      seen,
      bucket,
      key,
      value,
      attributes,
      context,
      operation,
      operationDigest: operationDigestOf(exchange),
      ageMs: age,
      isStrict: strict,
      ttlMs: ttl,
      expiresAtMs: expiresAt,
      w,
      deadlineMs: server.clock.monotonicMs() + timeout,
      returnObject,
    }
    exchange.carryOut('put', given, (written) => {
      if (!returnObject) answerWritten(exchange, bucket, key, written)
      else answerBody(exchange, { bucket, key, object: written.object, fastest: written.fastest }, written)
    })
  })
}

const TOUCH = ofOperation('touch')
const TOUCH_QUERY = new Query(TOUCH.query)

export const touchValue: Route = {
  ...TOUCH,
  summary: 'Touch a key: extend its time to live',
  description:
    'Extends the expiry of every live version that has one. It creates no sibling, revives no expired value and never shortens an expiry.',
  query: TOUCH_QUERY,
  answers: {
    204: { description: 'Stored on W nodes.', headers: { 'Rotunda-Expires': EXPIRES } },
  },
  errors: ['NOT_FOUND', 'QUORUM_UNMET', 'STORAGE_FULL'],
  answer: touch,
}

function touch(exchange: Exchange): void {
  exchange.admit()
  const { target } = exchange
  const bucket = bucketOf(target)
  const key = keyOf(target)
  const { ttl, w, timeout, age } = TOUCH_QUERY.read(target)
  if (ttl === undefined) throw badParameter(`A touch needs the parameter ttl: ${TTL_SYNTAX}`)
  refuseWriteConditions(exchange)
  refuseBody(exchange)
  const deadlineMs = exchange.startMs + timeout
  const given = { bucket, key, ttlMs: ttl, operation: operationOf(exchange), ageMs: age, w, deadlineMs }
  exchange.carryOut('touch', given, ({ isLive, expiryMs }) => {
    if (isLive) exchange.send(NO_CONTENT, withExpires([], expiryMs))
    else exchange.fail('NOT_FOUND')
  })
}

const DELETE = ofOperation('delete')
const DELETE_QUERY = new Query(DELETE.query)

export const deleteValue: Route = {
  ...DELETE,
  summary: 'Delete a key',
  description:
    'With a context it removes the versions that the context covers; without one, those that a quorum read sees now. If no version is live, it writes nothing, unless it has Rotunda-Operation. If a document has changes that the context has not seen, it fails with DOCUMENT_CHANGED.',
  query: DELETE_QUERY,
  headers: WRITE_HEADERS,
  answers: { 204: WRITTEN },
  errors: [
    'BAD_CONTEXT',
    'QUORUM_UNMET',
    'STORAGE_FULL',
    'DOCUMENT_CHANGED',
    'FALLBACK_NEEDED',
    'REPEAT_TOO_LATE',
    'OPERATION_REUSED',
  ],
  answer: removeValue,
}

/** Without a context the database removes what a quorum read shows it now. */
function removeValue(exchange: Exchange): void {
  exchange.admit()
  const { server, target } = exchange
  const bucket = bucketOf(target)
  const key = keyOf(target)
  const { w, timeout, ordered: isOrdered, age, strict: isStrict } = DELETE_QUERY.read(target)
  const deadlineMs = exchange.startMs + timeout
  refuseWriteConditions(exchange)
  refuseBody(exchange)
  const context = contextOf(server, bucket, key, exchange.request.fields['rotunda-context'])
  const operation = operationOf(exchange)
  const given = { bucket, key, context, operation, ageMs: age, w, deadlineMs, isOrdered, isStrict }
  exchange.carryOut('delete', given, (written) => answerWritten(exchange, bucket, key, written))
}

function isTrue(header: string, value = 'false'): boolean {
  if (value !== 'true' && value !== 'false') refuseHeader(header, 'takes true or false. Nothing was written.')
  return value === 'true'
}
