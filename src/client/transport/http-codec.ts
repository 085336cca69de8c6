/** Turns the requests of the WebSocket protocol into those of HTTP, and its responses and events into replies. */

import { encoder } from '../../common/encoding/msgpack.js'
import type { ErrorCode } from '../../common/errors.js'
import { isAtomicRequest, operationNamed } from '../../common/operations.js'
import { bytesOf, concatBytes } from '../codecs.js'
import { LONG_BODY_BYTES } from '../platform.js'
import type { Fields, RawVersion, Reply } from './target.js'

const OK = 200
const NOT_FOUND = 404
const NO_CONTENT = 204
const MULTIPLE_CHOICES = 300
/** The message of NOT_FOUND for a missing key. Nothing else tells it from the refusal of a change with `create: false`. */
const MISSING_KEY = 'There is nothing here.'
const META = 'rotunda-meta-'
/** Fields of a reply that HTTP sends as headers. */
const MARKS = ['sick', 'sloppy', 'unordered']

/** One character for each byte, as in `btoa` and in headers. */
function latin1(bytes: Uint8Array): string {
  let text = ''
  for (const byte of bytes) text += String.fromCharCode(byte)
  return text
}

function fromLatin1(text: string): Uint8Array {
  return Uint8Array.from(text, (char) => char.charCodeAt(0))
}

function base64url(bytes: Uint8Array): string {
  return btoa(latin1(bytes)).replaceAll('+', '-').replaceAll('/', '_').replaceAll('=', '')
}

function fromBase64(text: string): Uint8Array {
  return fromLatin1(atob(text.replaceAll('-', '+').replaceAll('_', '/')))
}

/** Uses base64url, which can express every key and which proxies do not rewrite. */
export function pathOf(fields: Fields): string {
  const { op, bucket, key, prefix } = fields
  const path = operationNamed(op)?.path
  if (path === undefined) return '/health/live'
  if (path === 'narrow') return '/v1/tokens/narrow'
  if (path === 'transactions') return '/v1/transactions'
  if (path === 'buckets') return `/v1/buckets?prefix=${encodeURIComponent(String(prefix ?? ''))}`
  const name = base64url(bytesOf(bucket))
  if (path === 'indexes') return `/v1/buckets64/${name}/indexes`
  // A URL parser would remove a field of dots, and reach the bucket itself.
  if (path === 'index')
    return `/v1/buckets64/${name}/indexes/${encodeURIComponent(`${fields.index}`.replace(/^\.+$/, ''))}`
  const keys = `/v1/${path === 'lock' ? 'locks' : isAtomicRequest(fields) ? 'atomic' : 'kv'}64/${name}`
  if (key !== undefined) return `${keys}/${base64url(bytesOf(key))}`
  const query = `?prefix=${base64url(bytesOf(prefix ?? ''))}`
  // With a cursor, also an empty one, a clear does one step.
  return path === 'clear' ? `/v1/buckets64/${name}/clear${prefix ? `${query}&` : '?'}cursor=` : keys + query
}

export function urlOf(address: string, fields: Fields): string {
  const url = new URL(address.replace(/\/$/, '') + pathOf(fields))
  for (const name of operationNamed(fields.op)?.parameters ?? [])
    if (name !== 'prefix' && fields[name] !== undefined)
      url.searchParams.set(
        name,
        /^(start|end)$/.test(name) ? base64url(bytesOf(fields[name])) : String(fields[name]),
      )
  return url.href
}

/** The method, headers and body of a request. */
export function requestOf(fields: Fields, token: string | undefined): RequestInit {
  const request: RequestInit = {
    method: operationNamed(fields.op)?.method ?? 'GET',
    headers: headersOf(fields, token),
  }
  // An authenticated request must not be redirected to another address.
  if (token !== undefined) request.redirect = 'manual'
  if (fields.value !== undefined) request.body = fields.value as NonNullable<RequestInit['body']>
  if (fields.op === 'narrow') request.body = JSON.stringify({ ...fields, op: undefined, timeout: undefined })
  if (fields.op === 'transaction') {
    const [checks, writes, reads] = [fields.checks, fields.writes, fields.reads].map((list) =>
      (list as Fields[] | undefined)?.map(inJson),
    )
    request.body = JSON.stringify({ checks, writes, reads })
  }
  return request
}

/** An entry in a list of a transaction. */
function inJson({ bucket, key, value, ...rest }: Fields): Fields {
  const [bucket64, key64] = [base64url(bytesOf(bucket)), base64url(bytesOf(key))]
  return { bucket64, key64, value: value && btoa(latin1(value as Uint8Array)), ...rest }
}

/** Header values hold bytes: text beyond ASCII goes as its UTF-8. */
function headerOf(text: string): string {
  return latin1(encoder.encode(text))
}

function headersOf(
  {
    op,
    context,
    ifUnchanged,
    keepExpiry,
    version,
    operation,
    operationDigest,
    contentType,
    lastEventId,
    meta = {},
  }: Fields,
  token: string | undefined,
): Headers {
  const headers = new Headers()
  if (op === 'transaction') headers.set('Content-Type', 'application/json')
  if (op === 'watch') headers.set('Accept', 'text/event-stream')
  if (lastEventId !== undefined) headers.set('Last-Event-ID', String(lastEventId))
  if (token !== undefined) headers.set('Authorization', `Bearer ${token}`)
  if (context !== undefined) headers.set('Rotunda-Context', String(context))
  if (ifUnchanged) headers.set('Rotunda-If-Unchanged', 'true')
  if (keepExpiry) headers.set('Rotunda-Keep-Expiry', 'true')
  if (op === 'atomic.create') headers.set('If-None-Match', '*')
  if (version !== undefined) headers.set('If-Match', `"${version}"`)
  if (operation !== undefined) headers.set('Rotunda-Operation', String(operation))
  if (operationDigest) headers.set('Rotunda-Operation-Digest', String(operationDigest))
  if (contentType !== undefined) headers.set('Content-Type', headerOf(String(contentType)))
  for (const [name, value] of Object.entries(meta as Record<string, string>))
    headers.set(META + name, headerOf(value))
  return headers
}

const decoder = new TextDecoder()

function textOf(header: string | null): string {
  return decoder.decode(fromLatin1(header ?? ''))
}

interface VersionsJson {
  readonly versions?: readonly {
    readonly value: string
    readonly contentType: string
    readonly deleted?: true
    readonly repeat?: true
  }[]
}

function versionsIn({ versions }: VersionsJson): RawVersion[] | undefined {
  return versions?.flatMap((one) =>
    one.deleted || one.repeat ? [] : { ...one, value: fromBase64(one.value) },
  )
}

/** The value of an atomic key in an event or a refusal. */
function atomicValueIn({ value }: { readonly value?: string }): Uint8Array | undefined {
  return value === undefined ? undefined : fromBase64(value)
}

/** Converts a server-sent event to the reply format of the WebSocket protocol. Undefined for a comment. */
export function replyIn(event: string): Reply | undefined {
  const lines = event.split('\n')
  const field = (start: string): string | undefined =>
    lines.find((line) => line.startsWith(start))?.slice(start.length)
  const data = JSON.parse(field('data: ') ?? 'null')
  if (data === null) return undefined
  const key = data.key64 ? fromBase64(data.key64) : data.key
  return {
    ...data,
    status: data.type,
    cursor: field('id: '),
    key,
    versions: versionsIn(data),
    value: atomicValueIn(data),
  }
}

/** Converts an HTTP response to the reply format of the WebSocket protocol. */
export async function replyOf(response: Response, fields: Fields, arriving: () => void): Promise<Reply> {
  const reply = await unmarkedReplyOf(response, fields, arriving)
  // Other statuses prove nothing: a gateway may just not route the path of pings.
  if (fields.op === 'ping' && response.status >= 500) return { ...reply, isUnreached: true }
  const marks = MARKS.filter((mark) => response.headers.has(`Rotunda-${mark}`))
  return Object.assign(reply, ...marks.map((mark) => ({ [mark]: true })))
}

async function unmarkedReplyOf(response: Response, fields: Fields, arriving: () => void): Promise<Reply> {
  const { op } = fields
  const { status, headers } = response
  const context = headers.get('Rotunda-Context') ?? undefined
  const isMarked = headers.has('Rotunda-Api')
  // Strips the quotes, and anything added for the representation or by a compressing proxy.
  const etag = /"([\w-]{22})/.exec(headers.get('ETag') ?? '')?.[1]
  if (!response.ok && status !== MULTIPLE_CHOICES) return errorOf(response, op, context)
  if (operationNamed(op)?.path === 'atomic') return atomicReplyOf(response, fields, arriving)
  if (operationNamed(op)?.path === 'lock') {
    const json = await jsonOf(response)
    // A redirect can turn a write into a GET, whose answer has no lease.
    return isMarked && (json?.lease || status === NO_CONTENT)
      ? { status: 'ok', ...json }
      : foreignReply(response)
  }
  if (op === 'transaction') {
    const json = await jsonOf(response, arriving)
    if (!isMarked || json?.status !== (fields.writes ? 'committed' : 'snapshot'))
      return foreignReply(response)
    const values = (json!.values as { value?: string }[] | undefined)?.map((one) => ({
      ...one,
      value: atomicValueIn(one),
    }))
    return { status: json!.status as 'committed', values }
  }
  if (
    op === 'ping' ||
    op === 'list' ||
    op === 'index.list' ||
    op === 'clear' ||
    op === 'buckets' ||
    op === 'narrow'
  ) {
    const json = await jsonOf(response, arriving)
    if (op === 'ping') return json?.live === true ? { status: 'pong' } : foreignReply(response)
    if (op !== 'list') return isMarked && json ? { status: 'ok', ...json } : foreignReply(response)
    if (!Array.isArray(json?.keys) || json.cursor === undefined) return foreignReply(response)
    const keys = json.keys.map((key) => (typeof key === 'string' ? key : fromBase64(key.key64)))
    const entries = (json.entries as (VersionsJson & { value?: string })[] | undefined)?.map((entry) => ({
      ...entry,
      versions: versionsIn(entry),
      value: atomicValueIn(entry),
    }))
    return { ...json, status: 'ok', keys, entries }
  }
  // A redirect can turn a write into a GET, or lead to another page of a node.
  if (op === 'get' || fields.return ? context === undefined : !isMarked || status !== NO_CONTENT) {
    await response.body?.cancel()
    return foreignReply(response)
  }
  if (status === NO_CONTENT) return { status: 'written', context, expiresAt: headers.get('Rotunda-Expires') }
  const counted = headers.get('Rotunda-Tombstones')
  const tombstones = counted === null ? undefined : Number(counted)
  if (status === MULTIPLE_CHOICES) {
    const versions = versionsIn((await jsonOf(response, arriving)) ?? {})
    return versions ? { status: 'siblings', context, etag, versions, tombstones } : foreignReply(response)
  }
  const value = await bodyOf(response, arriving)
  const meta = [...headers].filter(([name]) => name.startsWith(META))
  const version = {
    value,
    contentType: textOf(headers.get('Content-Type')),
    meta: Object.fromEntries(meta.map(([name, text]) => [name.slice(META.length), textOf(text)])),
    writtenAt: new Date(headers.get('Last-Modified') ?? 0).toISOString(),
    expiresAt: headers.get('Rotunda-Expires'),
  }
  return {
    status: 'value',
    context,
    etag,
    versions: [version],
    tombstones,
    seen: headers.get('Rotunda-Seen') ?? undefined,
  }
}

async function atomicReplyOf(response: Response, fields: Fields, arriving: () => void): Promise<Reply> {
  const { op } = fields
  const { status, headers } = response
  const version = Number(/"(\d+)/.exec(headers.get('ETag') ?? '')?.[1])
  const isValue = op === 'atomic.get' || fields.return !== undefined
  const hasBody = isValue || op === 'atomic.increment'
  const isMarked = headers.has('Rotunda-Api')
  if (isMarked && !version && status === NO_CONTENT) return { status: 'missing' }
  // A redirect can turn a write into a GET.
  if (!version || !isMarked || hasBody !== (status === OK)) {
    await response.body?.cancel()
    return foreignReply(response)
  }
  const value = await bodyOf(response, arriving)
  const written = { status: 'written', version, expiresAt: headers.get('Rotunda-Expires') } as const
  if (isValue) return { ...written, status: 'value', value, contentType: textOf(headers.get('Content-Type')) }
  return hasBody ? { ...written, count: Number(decoder.decode(value)) } : written
}

export function isOfType({ headers }: Response, type: string): boolean {
  return headers.get('Content-Type')?.split(';')[0]?.trim().toLowerCase() === type
}

/** Calls `arriving` for each piece of a long body. React Native has no streams. */
async function bodyOf(response: Response, arriving?: () => void): Promise<Uint8Array> {
  const isShort = Number(response.headers.get('Content-Length') ?? Number.NaN) <= LONG_BODY_BYTES
  const reader = isShort ? undefined : response.body?.getReader()
  if (reader === undefined) return new Uint8Array(await response.arrayBuffer())
  const pieces: Uint8Array[] = []
  for (;;) {
    const { done, value } = await reader.read()
    if (done) return concatBytes(pieces)
    pieces.push(value)
    arriving?.()
  }
}

/** Undefined for any other kind of answer, which is not read: it may have no end. */
async function jsonOf(
  response: Response,
  arriving?: () => void,
): Promise<Record<string, unknown> | undefined> {
  if (!isOfType(response, 'application/json')) return void (await response.body?.cancel())
  const text = decoder.decode(await bodyOf(response, arriving))
  try {
    return JSON.parse(text)
  } catch {
    return undefined
  }
}

/** A gateway or a sign-in page has answered. It may have passed a write on before. */
export function foreignReply({ status }: Response): Reply {
  const message = `HTTP ${status} from a server that is not a Rotunda node`
  return { status: 'error', code: 'QUORUM_UNMET', message, written: 'maybe' }
}

export async function errorOf(response: Response, op: unknown, context: string | undefined): Promise<Reply> {
  const { status, headers } = response
  const error = (await jsonOf(response))?.error as
    | { code: ErrorCode; message: string; value?: string }
    | undefined
  // Gateways have errors of the same shape. Browsers hide the header from pages of other origins.
  const isMarked = headers.has('Rotunda-Request-Id') || response.type === 'cors'
  if (!isMarked || typeof error?.code !== 'string') return foreignReply(response)
  // Other 404s mean a wrong path, such as one that still has a gateway's prefix.
  if (
    status === NOT_FOUND &&
    /value|atomic/.test(`${operationNamed(op)?.path}`) &&
    error.message === MISSING_KEY
  )
    return { status: 'missing', context }
  // A node says `written` itself. A gateway's error does not.
  return { status: 'error', written: status >= 500 ? 'maybe' : 'no', ...error, value: atomicValueIn(error) }
}
