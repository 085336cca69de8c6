/**
 * The JSON lines of import and export, one per key:
 *
 *     {"key":"alice","value":"milk","contentType":"text/plain"}     a string is stored as UTF-8
 *     {"key":"bob","value":{"items":["milk"]}}                      other JSON is stored as written
 *     {"key64":"_w","value64":"AAE="}                               binary data
 *     {"key":"carol","versions":[{"value":"1"},{"value":"2"}]}      siblings, the newest last
 */

import { isUtf8 } from 'node:buffer'
import { asBuffer } from '../../../common/encoding/bytes.js'
import { escapableIn, isJson, partsOf, sourceOf, unescaped } from '../../../common/encoding/json-scan.js'
import { time } from '../../../config/parsers.js'
import { plainJson } from '../../../io/plain-json.js'
import { isObject } from '../../../protocol/documents/change.js'
import { JsonSyntaxError, parseJsonObject } from '../../json-object.js'
import { printError } from '../../terminal.js'

export interface Version {
  readonly value: Uint8Array
  /** Default: application/octet-stream. */
  readonly contentType?: string | undefined
  readonly contentEncoding?: string | undefined
  readonly meta?: Readonly<Record<string, string>> | undefined
  /** ISO 8601. Null: never. Undefined: the default of the bucket that it is imported into. */
  readonly expiresAt?: string | null | undefined
  /** ISO 8601. Only a read tells it, and no line has it. */
  readonly writtenAt?: string | undefined
}

export interface Entry {
  readonly key: Uint8Array
  /** At least one. Several are siblings, the oldest first. */
  readonly versions: readonly Version[]
}

/** A key as a client reads it. */
export interface Read {
  /** In any order. Empty if the key is missing. */
  readonly versions: readonly Version[]
  /** The deletes that were concurrent with these versions. */
  readonly tombstones?: number
  /** Fallbacks have answered for owners, so a key that seems missing may exist. */
  readonly sloppy?: boolean
}

/** The message tells the user why an entry is skipped. */
export class InvalidEntry extends Error {
  override name = 'InvalidEntry'
  /** What to do about it, unless the message says so. It is printed once for all entries. */
  readonly advice: string | undefined

  constructor(message: string, advice?: string) {
    super(message)
    this.advice = advice
  }
}

export const JSON_TYPE = 'application/json'
export const USUAL_TYPE = 'application/octet-stream'

/** Without its line end. */
export function lineOf({ key, versions }: Entry): string {
  const name = isUtf8(key) ? `"key":${text(key)}` : `"key64":"${Buffer.from(key).toString('base64url')}"`
  const all = versions.map(fieldsOf)
  if (all.length === 1) return `{${name},${all[0]}}`
  return `{${name},"versions":[${all.map((fields) => `{${fields}}`).join(',')}]}`
}

function text(bytes: Uint8Array): string {
  return plainJson(JSON.stringify(Buffer.from(bytes).toString()))
}

/** The members of a version's object, without its braces. */
export function fieldsOf({
  value,
  contentType = USUAL_TYPE,
  contentEncoding,
  meta = {},
  expiresAt,
}: Version): string {
  const document = contentType === JSON_TYPE ? documentIn(value) : undefined
  const rest = {
    unescape: (document && escapableIn(document)) || undefined,
    ...(contentType !== USUAL_TYPE && document === undefined && { contentType }),
    ...(contentEncoding !== undefined && { contentEncoding }),
    ...(Object.keys(meta).length > 0 && { meta }),
    expiresAt,
  }
  const others = plainJson(JSON.stringify(rest)).slice(1, -1)
  return `${valueField(value, document)}${others === '' ? '' : `,${others}`}`
}

// biome-ignore lint/suspicious/noControlCharactersInRegex: texts have none of these
const NO_TEXT = /[\x00-\x08\x0e-\x1f]/

function valueField(value: Uint8Array, document: string | undefined): string {
  if (document !== undefined) return `"value":${plainJson(document)}`
  const bytes = asBuffer(value)
  if (isUtf8(bytes) && !NO_TEXT.test(bytes.toString())) return `"value":${text(bytes)}`
  return `"value64":"${bytes.toString('base64')}"`
}

/** The value if it is JSON that import can restore byte for byte. A JSON string is not: import would drop its quotes. */
function documentIn(value: Uint8Array): string | undefined {
  const bytes = asBuffer(value)
  if (!isUtf8(bytes)) return undefined
  const json = bytes.toString()
  if (!/^[^\s"]/.test(json) || /\s$|[\r\n]/.test(json)) return undefined
  return isJson(json) && unescaped(plainJson(json), escapableIn(json)) === json ? json : undefined
}

/** True if the version has more than its value, its expiry and this content type. */
export function hasMoreThan(type: string, { contentType, contentEncoding, meta = {} }: Version): boolean {
  return (contentType ?? USUAL_TYPE) !== type || Boolean(contentEncoding) || Object.keys(meta).length > 0
}

/** True if a copy must be told the expiry: it is a time, or never although the bucket has a time to live. */
export function hasOwnExpiry({ expiresAt }: Version, bucketHasTtl: boolean): boolean {
  return expiresAt === null ? bucketHasTtl : expiresAt !== undefined
}

const ATTRIBUTES = ['contentType', 'contentEncoding', 'meta', 'expiresAt']
const VALUES = ['value', 'value64', 'unescape']
const OF_VERSION = [...VALUES, ...ATTRIBUTES]
const OF_ENTRY = ['key', 'key64', 'versions', ...OF_VERSION]

export type Fields = Readonly<Record<string, unknown>>

/** Throws InvalidEntry. */
export function entryIn(line: string): Entry {
  const fields = objectIn(line)
  const key = bytesOf(fields, 'key', 'key64')
  if (typeof key !== 'string' && !(key instanceof Uint8Array))
    throw new InvalidEntry(`its key is ${JSON.stringify(key)}: write it as a string, "${String(key)}"`)
  if (key.length === 0) throw new InvalidEntry('its key is empty')
  const { versions } = fields
  if (versions === undefined) {
    refuseUnknown(fields, OF_ENTRY)
    return { key: Buffer.from(key), versions: [versionIn(fields, () => sourceOf(line, 'value'))] }
  }
  const isList = Array.isArray(versions) && versions.length > 0
  if (!isList) throw new InvalidEntry('its versions must be a list that is not empty')
  refuseUnknown(fields, ['key', 'key64', 'versions'])
  const sources = partsOf(sourceOf(line, 'versions'))
  return {
    key: Buffer.from(key),
    versions: versions.map((version: unknown, index) => {
      if (!isObject(version)) throw new InvalidEntry('one of its versions is not an object')
      refuseUnknown(version, OF_VERSION)
      return versionIn(version, () => sourceOf(sources[index]!, 'value'))
    }),
  }
}

/** Throws InvalidEntry. */
export function objectIn(line: string): Fields {
  let value: unknown
  try {
    value = JSON.parse(line)
  } catch {
    throw new InvalidEntry(mistakeIn(line))
  }
  if (isObject(value)) return value
  throw new InvalidEntry('it is not a JSON object such as {"key": "a", "value": "b"}')
}

/** Uses our own parser, whose messages are the same on every Node version. */
function mistakeIn(line: string): string {
  if (/\}\s*\r\s*\{/.test(line))
    return 'lines end in CR alone here, as on old Macs; convert them to LF: tr "\\r" "\\n" <FILE >NEW'
  const isObjects = line.trimStart().startsWith('{')
  if (!isObjects) return 'it is not a JSON object such as {"key": "a", "value": "b"}'
  try {
    parseJsonObject(line)
    return 'it is not JSON'
  } catch (error) {
    if (!(error instanceof JsonSyntaxError)) throw error
    return `it is not JSON (column ${error.at + 1}): ${error.message.replace('the file ends', 'the line ends')}`
  }
}

function refuseUnknown(fields: Fields, known: readonly string[]): void {
  const unknown = Object.keys(fields).find((name) => !known.includes(name))
  if (unknown !== undefined)
    throw new InvalidEntry(
      `its field ${JSON.stringify(unknown.slice(0, 40))} is unknown; the fields are ${known.join(', ')}`,
    )
}

/** The plain field, or the decoded bytes of its base64 or base64url form. */
function bytesOf(fields: Fields, name: string, name64: string): unknown {
  const [plain, encoded] = [fields[name], fields[name64]]
  if (plain === undefined && encoded === undefined) throw new InvalidEntry(`it has no ${name}`)
  if (plain !== undefined && encoded !== undefined)
    throw new InvalidEntry(`it has both ${name} and ${name64}`)
  if (encoded === undefined) {
    if (typeof plain === 'string' && /\p{Surrogate}/u.test(plain))
      throw new InvalidEntry(`its ${name} has half of a surrogate pair, which UTF-8 cannot encode`)
    return plain
  }
  if (typeof encoded !== 'string' || !/^[\w+/-]*={0,2}$/.test(encoded))
    throw new InvalidEntry(`its ${name64} is not base64`)
  return Buffer.from(encoded, 'base64')
}

function versionIn(fields: Fields, source: () => string): Version {
  const given = bytesOf(fields, 'value', 'value64')
  const isBytes = given instanceof Uint8Array
  const isEmbedded = !isBytes && typeof given !== 'string'
  const {
    contentType = isEmbedded ? JSON_TYPE : undefined,
    contentEncoding,
    meta,
    unescape: raw = '',
  } = fields
  for (const [name, text] of Object.entries({ contentType, contentEncoding, unescape: raw }))
    if (text !== undefined && typeof text !== 'string') throw new InvalidEntry(`its ${name} is not a string`)
  const value = isBytes ? given : Buffer.from(isEmbedded ? unescaped(source(), raw as string) : given)
  if (
    meta !== undefined &&
    !(isObject(meta) && Object.values(meta).every((text) => typeof text === 'string'))
  )
    throw new InvalidEntry('its meta is not an object of strings')
  return { value, contentType, contentEncoding, meta, ...expiryIn(fields) } as Version
}

/** Throws InvalidEntry. */
export function expiryIn({ expiresAt }: Fields): Pick<Version, 'expiresAt'> {
  if (expiresAt === undefined || expiresAt === null) return { expiresAt }
  try {
    return { expiresAt: time(typeof expiresAt === 'string' ? expiresAt : JSON.stringify(expiresAt)) }
  } catch (error) {
    throw new InvalidEntry(`its expiresAt ${(error as Error).message}`)
  }
}

/** Import and export list the first skipped entries with their reasons, and count the rest. */

const MAX_REPORTED = 20

interface SkippedEntry {
  /** A line, a file or a key. */
  readonly what: string
  readonly reason: string
}

export class SkippedEntries {
  readonly told: SkippedEntry[] = []
  count = 0
  readonly #advice = new Set<string>()

  add(what: string, reason: string, advice?: string): void {
    this.count++
    if (advice !== undefined && this.#advice.size < MAX_REPORTED) this.#advice.add(advice)
    if (this.told.length < MAX_REPORTED) this.told.push({ what, reason })
  }

  printError(): void {
    for (const { what, reason } of this.told) printError(`${what}: ${reason}`)
    const more = this.count - this.told.length
    if (more > 0) printError(`and ${more} more`)
    for (const advice of this.#advice) printError(`to store such records, ${advice}`)
  }
}
