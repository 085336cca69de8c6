/**
 * Validates the fields of a WebSocket request, by their type or as what HTTP has in its path, headers and body. The
 * functions throw BAD_PARAM or BAD_KEY with a message that names the field.
 */

import { type ErrorCode, RotundaError } from '../../common/errors.js'
import { limits } from '../../common/limits.js'
import { isAtomicRequest } from '../../common/operations.js'
import { isBytes } from '../../common/values/realms.js'
import { encodeAttributes } from '../../kernel/index.js'
import { atomicBucket } from '../../protocol/atomic/key-space.js'
import { type Change, checkChange, OPERATOR_NAMES, OPERATORS } from '../../protocol/documents/change.js'
import { CHANGE_TYPE, changeParser } from '../document-body.js'
import { refuseReservedBucket } from '../values.js'

/** Replaces a field that is not valid base64. */
export const NOT_BASE64 = Symbol('not base64')

/** A decoded request. Byte fields are strings or Uint8Arrays. */
export type Fields = Readonly<Record<string, unknown>>

export function refuseField(name: string, wanted: string, code: ErrorCode = 'BAD_PARAM'): never {
  throw new RotundaError(code, `The field ${name} takes ${wanted}.`)
}

/** Up to this many characters a loop beats the two native calls of `Buffer.from`. */
const SHORT_TEXT = 48

function shortAscii(text: string): Uint8Array | undefined {
  if (text.length > SHORT_TEXT) return undefined
  const bytes = Buffer.allocUnsafe(text.length)
  for (let at = 0; at < text.length; at++) {
    const code = text.charCodeAt(at)
    if (code > 127) return undefined
    bytes[at] = code
  }
  return bytes
}

/** Text is taken as UTF-8. Undefined where the field is absent. */
function bytesOf(value: unknown, name: string, code: ErrorCode): Uint8Array | undefined {
  if (typeof value === 'string') {
    const ascii = shortAscii(value)
    if (ascii !== undefined) return ascii
    if (!value.isWellFormed()) refuseField(name, 'text without halves of surrogate pairs', code)
    return Buffer.from(value, 'utf8')
  }
  if (value === undefined || isBytes(value)) return value
  if (value === NOT_BASE64) refuseField(name, 'base64', code)
  return refuseField(name, 'text or bytes', code)
}

export function boundedKey(value: unknown, name: string, least: number, most: number): Uint8Array {
  const bytes = bytesOf(value, name, 'BAD_KEY')
  if (bytes === undefined || bytes.length < least || bytes.length > most)
    refuseField(name, `${least} to ${most} bytes`, 'BAD_KEY')
  return bytes
}

/** The name that clients use, also for a bucket of atomic keys. */
export function bucketField(fields: Fields): Uint8Array {
  const most = isAtomicRequest(fields) ? limits.atomicBucketBytes : limits.bucketBytes
  const bucket = boundedKey(fields.bucket, 'bucket', 1, most)
  refuseReservedBucket(bucket)
  return bucket
}

/** The stored name of the bucket that is listed or watched. */
export function storedBucketField(fields: Fields): Uint8Array {
  return flagField(fields, 'atomic', false) ? atomicBucket(bucketField(fields)) : bucketField(fields)
}

export function keyField({ key }: Fields): Uint8Array {
  return boundedKey(key, 'key', 1, limits.keyBytes)
}

/** The value of a put. Text is its UTF-8. */
export function valueField({ value }: Fields, maxBytes: number): Uint8Array {
  const bytes = bytesOf(value, 'value', 'BAD_PARAM') ?? refuseField('value', 'text or bytes, and is required')
  if (bytes.length <= maxBytes) return bytes
  throw new RotundaError(
    'TOO_LARGE',
    `The value has ${bytes.length} bytes; this node takes ${maxBytes}. Nothing was written.`,
    {
      limitBytes: maxBytes,
      gotBytes: bytes.length,
    },
  )
}

/** The change of a document: its operators as fields, or a `value` that is like the body of a PATCH. */
export function changeField(fields: Fields): Change {
  const { value } = fields
  const operators = OPERATORS.filter((name) => (fields[name] ?? null) !== null)
  if ((value === undefined) === (operators.length === 0))
    throw new RotundaError('BAD_PARAM', `A change takes the fields ${OPERATOR_NAMES}, or else value.`)
  if (value === undefined)
    return checkChange(Object.fromEntries(operators.map((name) => [name, fields[name]])))
  return changeParser(textField(fields, 'contentType') ?? CHANGE_TYPE)(valueField(fields, limits.changeBytes))
}

export function isWithin(value: unknown, least: number, most: number): value is number {
  return typeof value === 'number' && Number.isInteger(value) && value >= least && value <= most
}

export function numberField<Default extends number | undefined>(
  fields: Fields,
  name: string,
  least: number,
  most: number,
  otherwise: Default,
): number | Default {
  const value = fields[name] ?? otherwise
  if (value === undefined) return otherwise
  return isWithin(value, least, most) ? value : refuseField(name, `a whole number from ${least} to ${most}`)
}

/** The condition of a write of an atomic key. */
export function versionField(fields: Fields): number {
  const version = numberField(fields, 'version', 1, Number.MAX_SAFE_INTEGER, undefined)
  if (version !== undefined) return version
  throw new RotundaError('CONDITION_REQUIRED', `${fields.op} needs the field version; nothing was written.`)
}

export function flagField(fields: Fields, name: string, otherwise: boolean): boolean {
  const value = fields[name] ?? otherwise
  return typeof value === 'boolean' ? value : refuseField(name, 'true or false')
}

export function textField(fields: Fields, name: string): string | undefined {
  const value = fields[name] ?? undefined
  return value === undefined || typeof value === 'string' ? value : refuseField(name, 'text')
}

const VISIBLE = /^[\x21-\x7e]+$/

/** The client's operation id for a write, or its digest of the content. */
export function operationField(fields: Fields, name = 'operation'): Uint8Array | undefined {
  const text = textField(fields, name)
  if (text === undefined) return undefined
  if (text.length > limits.operationBytes || !VISIBLE.test(text))
    refuseField(name, `1 to ${limits.operationBytes} visible ASCII characters`)
  return Buffer.from(text, 'latin1')
}

/** Attributes become headers when the value is read over HTTP, and a control character would break those. */
// biome-ignore lint/suspicious/noControlCharactersInRegex: they are what is refused
const CONTROL = /[\x00-\x08\x0a-\x1f\x7f]/
/** A header name (RFC 9110, section 5.6.2). Lowercase only, because HTTP ignores case. */
const META_NAME = /^[!#$%&'*+.^_`|~0-9a-z-]+$/

function headerText(value: unknown, name: string): string {
  if (typeof value !== 'string' || CONTROL.test(value) || value.trim() !== value)
    refuseField(name, 'text without control characters, and without space around it')
  return value
}

function metaOf(value: unknown): [name: string, value: string][] {
  if (value === undefined || value === null) return []
  if (typeof value !== 'object' || Array.isArray(value) || isBytes(value) || value instanceof Map)
    refuseField('meta', 'a map from names to texts')
  return Object.entries(value).map(([name, text]) => {
    if (!META_NAME.test(name))
      refuseField(
        'meta',
        `names in lower case, of letters, digits and -_., not ${JSON.stringify(name.slice(0, 40))}`,
      )
    return [name, headerText(text, `meta.${name}`)]
  })
}

/** Caches encoded attributes that hold only a content type, as most do. */
const plain = new Map<unknown, Uint8Array>()

/** Encodes the attributes that are stored with the value. */
export function attributesField(fields: Fields): Uint8Array {
  const isPlain = fields.meta === undefined && fields.contentEncoding === undefined
  const before = isPlain ? plain.get(fields.contentType ?? '') : undefined
  if (before !== undefined) return before
  const contentType = headerText(fields.contentType ?? '', 'contentType')
  const contentEncoding = headerText(fields.contentEncoding ?? '', 'contentEncoding')
  const encoded = encodeAttributes({ contentType, contentEncoding, meta: metaOf(fields.meta) })
  if (encoded.length > limits.attributesBytes) {
    throw new RotundaError(
      'HEADERS_TOO_LARGE',
      `contentType, contentEncoding and meta take ${encoded.length} bytes together; at most ${limits.attributesBytes}. Nothing was written.`,
      { limitBytes: limits.attributesBytes, gotBytes: encoded.length },
    )
  }
  if (isPlain) {
    if (plain.size >= limits.contentTypes) plain.clear()
    plain.set(contentType, encoded)
  }
  return encoded
}
