/**
 * Codecs, which turn values into bytes and back, and schemas, which validate them. The codec belongs to the bucket and
 * is never guessed from the bytes.
 */
import { STRING_OR_NUMBER } from '../common/encoding/json-scan.js'
import {
  decoder,
  type Extension,
  encoder,
  MsgpackReader,
  MsgpackWriter,
  PORTABLE_TEXTS,
  type Texts,
} from '../common/encoding/msgpack.js'
import { isBytes, isDate, isMap, isPlainObject, isSet } from '../common/values/realms.js'

/** An error thrown by a codec becomes the cause of a CodecError. */
export interface Codec<Value = unknown> {
  readonly contentType: string
  encode(value: Value): Uint8Array
  /** The bytes are the codec's own, and may be kept. */
  decode(bytes: Uint8Array): Value
}

export type CodecName = 'json' | 'msgpack' | 'text' | 'bytes'

const json: Codec = {
  contentType: 'application/json',
  encode: (value) => encoder.encode(jsonText(value)),
  decode: (bytes) => parseJson(decoder.decode(bytes)),
}

function wellFormed(value: string): string {
  if (/\p{Surrogate}/u.test(value)) throw new TypeError('half of a surrogate pair cannot be encoded as UTF-8')
  return value
}

const text: Codec = {
  contentType: 'text/plain; charset=utf-8',
  encode(value) {
    if (typeof value !== 'string') throw new TypeError(`a ${typeof value} is not a string`)
    return encoder.encode(wellFormed(value))
  },
  decode: (bytes) => decoder.decode(bytes),
}

const bytes: Codec = {
  contentType: 'application/octet-stream',
  encode(value) {
    // A copy: the caller may use its buffer again before the request is sent.
    if (isBytes(value)) return new Uint8Array(value)
    throw new TypeError('the value is not a Uint8Array')
  },
  decode: (value) => value,
}

const WELL_FORMED_TEXTS: Texts = {
  read: PORTABLE_TEXTS.read,
  write: (value, target, at) => PORTABLE_TEXTS.write(wellFormed(value), target, at),
}

function packed(value: unknown): Uint8Array {
  const writer = new MsgpackWriter(WELL_FORMED_TEXTS, EXTENSIONS)
  writer.write(value)
  return concatBytes(writer.take())
}

/** Of a name or a key. */
export function bytesOf(name: unknown): Uint8Array {
  return typeof name === 'string' ? encoder.encode(name) : (name as Uint8Array)
}

export function concatBytes(pieces: readonly Uint8Array[]): Uint8Array {
  if (pieces.length === 1) return pieces[0]!
  const all = new Uint8Array(pieces.reduce((length, piece) => length + piece.length, 0))
  let at = 0
  for (const piece of pieces) {
    all.set(piece, at)
    at += piece.length
  }
  return all
}

function unpacked(value: Uint8Array): unknown {
  const reader = new MsgpackReader(value, undefined, EXTENSIONS)
  const read = reader.read()
  if (!reader.done) throw new TypeError('something follows the value')
  return read
}

/** MessagePack timestamps. They are written in the 96-bit form, which holds every Date. */
const dates: Extension = {
  type: -1,
  write(value) {
    if (!isDate(value)) return undefined
    const ms = value.getTime()
    if (Number.isNaN(ms)) throw new TypeError('an invalid Date')
    const content = new DataView(new ArrayBuffer(12))
    const seconds = Math.floor(ms / 1000)
    content.setUint32(0, (ms - seconds * 1000) * 1e6)
    content.setBigInt64(4, BigInt(seconds))
    return new Uint8Array(content.buffer)
  },
  read(value) {
    const date = new Date(millisecondsIn(new DataView(value.buffer, value.byteOffset, value.length)))
    if (Number.isNaN(date.getTime())) throw new TypeError('a time that no Date can hold')
    return date
  },
}

function millisecondsIn(view: DataView): number {
  if (view.byteLength === 4) return view.getUint32(0) * 1000
  if (view.byteLength === 8) {
    const both = view.getBigUint64(0)
    return Number(both & 0x3ffffffffn) * 1000 + Number(both >> 34n) / 1e6
  }
  return Number(view.getBigInt64(4)) * 1000 + view.getUint32(0) / 1e6
}

function listIn(value: Uint8Array): unknown[] {
  const list = unpacked(value)
  if (Array.isArray(list)) return list
  throw new TypeError('a Map or Set that is not a list')
}

/** MessagePack lacks these JavaScript types. Other languages see an extension that contains MessagePack. */
const maps: Extension = {
  type: 1,
  write: (value) => (isMap(value) ? packed([...value].flat(1)) : undefined),
  read(value) {
    const flat = listIn(value)
    if (flat.length % 2 > 0) throw new TypeError('a Map whose last key has no value')
    return new Map(
      Array.from({ length: flat.length / 2 }, (_, index) => [flat[2 * index], flat[2 * index + 1]]),
    )
  },
}

const sets: Extension = {
  type: 2,
  write: (value) => (isSet(value) ? packed([...value]) : undefined),
  read: (value) => new Set(listIn(value)),
}

const bigints: Extension = {
  type: 3,
  write: (value) => (typeof value === 'bigint' ? encoder.encode(String(value)) : undefined),
  read: (value) => BigInt(decoder.decode(value)),
}

/** Must come last. It refuses other class instances, which would be read back as plain objects. */
const others: Extension = {
  type: 127,
  write(value) {
    if (value === undefined) throw new TypeError('undefined within a list would come back as null')
    if (typeof value !== 'object' || value === null || isPlainObject(value)) return undefined
    throw new TypeError(`an instance of ${value.constructor.name} would come back as something else`)
  },
  read() {
    throw new TypeError('an extension that is not known here')
  },
}

const EXTENSIONS: readonly Extension[] = [dates, maps, sets, bigints, others]

const msgpack: Codec = { contentType: 'application/vnd.msgpack', encode: packed, decode: unpacked }

export const CODECS: Readonly<Record<CodecName, Codec>> = { json, msgpack, text, bytes }

/** Deeper than real documents, and still safe for JSON.parse and our recursion. */
const MAX_JSON_DEPTH = 1_000

/** The names and indexes that lead to a value. They become a text only for an error. */
type Path = (string | number)[]

function pathText(path: Path): string {
  return path.reduce<string>(
    (text, step) => (typeof step === 'number' ? `${text}[${step}]` : text ? `${text}.${step}` : step),
    '',
  )
}

function refuseJson(what: string, path: Path): never {
  throw new TypeError(`${what} at ${pathText(path) || 'the top'} would not come back from JSON as it is`)
}

function classNameOf(value: object): string {
  return value.constructor?.name ?? 'object'
}

/** Validates the value. Returns true if it contains -0 or a bigint, which JSON.stringify cannot write. */
function checkJson(value: unknown, path: Path): boolean {
  switch (typeof value) {
    case 'string':
    case 'boolean':
      return false
    case 'number':
      return Number.isFinite(value) ? Object.is(value, -0) : refuseJson(String(value), path)
    case 'bigint':
      // By its size, and not by its digits, so that no id of a series is refused by chance.
      return !Number.isSafeInteger(Number(value)) || refuseJson('a bigint', path)
    case 'object':
      if (value === null) return false
      if (path.length > MAX_JSON_DEPTH)
        throw new TypeError(
          `a circular value, or one nested more than ${MAX_JSON_DEPTH} deep, at ${pathText(path).slice(0, 100)}…`,
        )
      return Array.isArray(value) ? checkArray(value, path) : checkObject(value, path)
    default:
      return refuseJson(typeof value === 'undefined' ? 'undefined' : `a ${typeof value}`, path)
  }
}

function checkPart(part: unknown, path: Path, step: string | number): boolean {
  path.push(step)
  const isSpecial = checkJson(part, path)
  path.pop()
  return isSpecial
}

function checkArray(array: readonly unknown[], path: Path): boolean {
  let isSpecial = false
  for (let index = 0; index < array.length; index++)
    isSpecial = checkPart(array[index], path, index) || isSpecial
  return isSpecial
}

function checkObject(object: object, path: Path): boolean {
  if (!isPlainObject(object)) refuseJson(`an instance of ${classNameOf(object)}`, path)
  if ('toJSON' in object && typeof object.toJSON === 'function') refuseJson('an object with toJSON', path)
  let isSpecial = false
  for (const name of Object.keys(object)) {
    const member: unknown = object[name as never]
    if (member !== undefined) isSpecial = checkPart(member, path, name) || isSpecial
  }
  return isSpecial
}

/** The same as JSON.stringify, with -0 and bigints. */
function stringifyExactly(value: unknown): string {
  if (Object.is(value, -0)) return '-0'
  if (typeof value === 'bigint') return `${value}`
  if (typeof value !== 'object' || value === null) return JSON.stringify(value)
  if (Array.isArray(value)) return `[${value.map(stringifyExactly).join(',')}]`
  const members = Object.entries(value).filter(([, member]) => member !== undefined)
  return `{${members.map(([name, member]) => `${JSON.stringify(name)}:${stringifyExactly(member)}`).join(',')}}`
}

/**
 * Serializes without loss. Throws a TypeError with the path of any value that JSON.stringify would silently change.
 * Undefined members are left out.
 */
export function jsonText(value: unknown): string {
  return checkJson(value, []) ? stringifyExactly(value) : JSON.stringify(value)
}

/** True for an integer that a number would print with other digits. */
export function isLongInteger(digits: string): boolean {
  return /^-?\d{16,}$/.test(digits) && `${+digits}` !== digits
}

function isUnsafe(value: unknown): boolean {
  return typeof value === 'number' && Math.abs(value) > Number.MAX_SAFE_INTEGER
}

/** A walk is cheaper than a search of the text, since it skips strings. */
function mayHaveRounded(value: unknown, depth: number): boolean {
  if (typeof value !== 'object') return isUnsafe(value)
  if (depth > MAX_JSON_DEPTH) return true
  if (Array.isArray(value)) {
    for (const part of value) if (mayHaveRounded(part, depth + 1)) return true
  } else for (const name in value) if (mayHaveRounded(value[name as never], depth + 1)) return true
  return false
}

/** JSON.parse, but a long integer becomes a bigint, which `jsonText` writes as it was. */
export function parseJson(text: string): unknown {
  const parsed = JSON.parse(text)
  if (!mayHaveRounded(parsed, 0) || !text.match(STRING_OR_NUMBER)?.some(isLongInteger)) return parsed
  return JSON.parse(text, (_, value, context?: { source: string }) => {
    if (!isUnsafe(value)) return value
    if (context === undefined) throw new TypeError(`this runtime may have rounded ${value}`)
    return isLongInteger(context.source) ? BigInt(context.source) : value
  })
}

/** The part of Standard Schema (https://standardschema.dev) that is used here: Zod, Valibot, ArkType and others have it. */
export interface Schema<Value = unknown, Input = unknown> {
  readonly '~standard': {
    readonly version: 1
    readonly vendor: string
    readonly validate: (value: unknown) => SchemaResult<Value> | Promise<SchemaResult<Value>>
    readonly types?: { readonly input: Input; readonly output: Value } | undefined
  }
}

type SchemaResult<Value> =
  | { readonly value: Value; readonly issues?: undefined }
  | {
      readonly issues: readonly { readonly message: string; readonly path?: readonly unknown[] | undefined }[]
    }

/** Describes the first issue. */
export function issueText({
  issues,
}: Extract<SchemaResult<unknown>, { readonly issues: readonly unknown[] }>): string {
  const [first] = issues
  const path = first && issuePath(first)
  return `${path ? `${path}: ` : ''}${first?.message ?? 'refused'}`
}

/** The names that lead to an issue, joined by dots. */
function issuePath({ path = [] }: { readonly path?: readonly unknown[] | undefined }): string {
  return Array.from(path, (part) =>
    typeof part === 'object' && part !== null && 'key' in part ? part.key : part,
  ).join('.')
}
