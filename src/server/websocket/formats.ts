/** The two subprotocols: how frames become requests, and answers become frames. */

import { isUtf8 } from 'node:buffer'
import { asBuffer } from '../../common/encoding/bytes.js'
import { MsgpackError, MsgpackReader, MsgpackWriter, type Texts } from '../../common/encoding/msgpack.js'
import { limits } from '../../common/limits.js'
import { isBytes } from '../../common/values/realms.js'
import { isObject, OPERATORS } from '../../protocol/documents/change.js'
import { parseExact } from '../../protocol/documents/encoding/exact-numbers.js'
import type { Answer } from './answers.js'
import { type Fields, NOT_BASE64 } from './fields.js'

/** A frame that cannot be decoded. The connection is closed with this code (RFC 6455, section 7.4.1) and reason. */
export class BadFrame extends Error {
  readonly closeCode: number
  constructor(closeCode: number, reason: string) {
    super(reason)
    this.closeCode = closeCode
  }
}

const PROTOCOL_ERROR = 1002
const WRONG_KIND = 1003
const TOO_MUCH = 1009

const TOO_MANY_REQUESTS = `a frame holds at most ${limits.socketFrameRequests} requests`
const TOO_MANY_VALUES = `a frame holds at most ${limits.socketFrameValues} values`
const COMMA = 44
/** Holds several answers. Each new buffer costs a copy of the frame so far. */
const WRITER_BYTES = 16 * 1024
/** Each may keep twice `limits.socketAnswerBytes`. */
const SPARE_WRITERS = 4

/** A message that the server pushes: `hello`, or a changed topology. */
export type Message = Readonly<Record<string, unknown>>

export interface Format {
  readonly protocol: string
  readonly isBinary: boolean
  /** Decodes a frame. Items that are not maps are returned too, so that each gets an error. Throws BadFrame. */
  requests(frame: Buffer, isBinary: boolean): unknown[]
  /** Appends a message to the next frame. */
  add(message: Message | Answer): void
  /** Returns the fragments of the frame and starts a new one. */
  take(): Uint8Array[]
}

/** Node's own conversions, several times as fast as those that browsers have too. */
export const NODE_TEXTS: Texts = {
  read(bytes, from, to) {
    const buffer = asBuffer(bytes)
    const text = buffer.toString('utf8', from, to)
    // Bad bytes become this character, but a text may also hold it.
    if (text.includes('\ufffd') && !isUtf8(buffer.subarray(from, to)))
      throw new MsgpackError('a text that is not UTF-8')
    return text
  },
  write: (text, target, at) => (target as Buffer).write(text, at, 'utf8'),
}

const spareWriters: MsgpackWriter[] = []

/** Its first buffer is small: a change may go to thousands of connections in one turn. */
function newWriter(): MsgpackWriter {
  let buffers = 0
  return new MsgpackWriter(NODE_TEXTS, [], (bytes) =>
    Buffer.allocUnsafe(buffers++ === 0 ? bytes : Math.max(bytes, WRITER_BYTES)),
  )
}

/** `rotunda.v1`: MessagePack maps, one after another. */
export class BinaryFormat implements Format {
  readonly protocol = 'rotunda.v1'
  readonly isBinary = true
  /** Only while a frame is being written. An idle connection would keep the buffer of its longest one. */
  #writer: MsgpackWriter | undefined

  requests(frame: Buffer, isBinary: boolean): unknown[] {
    if (!isBinary) throw new BadFrame(WRONG_KIND, 'rotunda.v1 takes binary frames of MessagePack')
    const reader = new MsgpackReader(frame, NODE_TEXTS, [], limits.socketFrameValues)
    const requests: unknown[] = []
    try {
      while (!reader.done && requests.length <= limits.socketFrameRequests) requests.push(reader.read())
    } catch (error) {
      if (!(error instanceof MsgpackError)) throw error
      if (reader.isExhausted) throw new BadFrame(TOO_MUCH, TOO_MANY_VALUES)
      throw new BadFrame(PROTOCOL_ERROR, `not MessagePack: ${error.message}`)
    }
    return bounded(requests)
  }

  add(message: Message | Answer): void {
    this.#writer ??= spareWriters.pop() ?? newWriter()
    this.#writer.write(message)
  }

  take(): Uint8Array[] {
    const writer = this.#writer
    if (writer === undefined) return []
    this.#writer = undefined
    if (spareWriters.length < SPARE_WRITERS) spareWriters.push(writer)
    return writer.take()
  }
}

/** Cuts a frame of `rotunda.v1` into messages `{ op: 'part', bytes, more }`. A short frame stays as it is. */
export function inParts(pieces: Uint8Array[]): Uint8Array[][] {
  const size = limits.socketPartBytes
  if (pieces.reduce((bytes, { length }) => bytes + length, 0) <= size) return [pieces]
  const frame = Buffer.concat(pieces)
  return Array.from({ length: Math.ceil(frame.length / size) }, (_, index) => {
    const end = (index + 1) * size
    partWriter.write({ op: 'part', bytes: frame.subarray(end - size, end), more: end < frame.length })
    return [Buffer.concat(partWriter.take())]
  })
}

const partWriter = new MsgpackWriter(NODE_TEXTS)

/** `rotunda.v1.json`: text frames, each one map or an array of them; bytes in base64. */
export class JsonFormat implements Format {
  readonly protocol = 'rotunda.v1.json'
  readonly isBinary = false
  #texts: string[] = []

  requests(frame: Buffer, isBinary: boolean): unknown[] {
    if (isBinary) throw new BadFrame(WRONG_KIND, 'rotunda.v1.json takes text frames')
    if (hasManyCommas(frame)) throw new BadFrame(TOO_MUCH, TOO_MANY_VALUES)
    const text = frame.toString('utf8')
    let parsed: unknown
    try {
      parsed = JSON.parse(text)
    } catch {
      throw new BadFrame(PROTOCOL_ERROR, 'not JSON')
    }
    return withExactOperators(bounded(Array.isArray(parsed) ? parsed : [parsed]), text).map((request) =>
      withBytes(request),
    )
  }

  add(message: Message | Answer): void {
    this.#texts.push(JSON.stringify(withBase64(message)))
  }

  take(): Uint8Array[] {
    const [first = '', ...more] = this.#texts
    this.#texts = []
    return [Buffer.from(more.length === 0 ? first : `[${[first, ...more].join(',')}]`, 'utf8')]
  }
}

/** Parses the frame again if it has changes, so that the numbers in their operators are not rounded. */
function withExactOperators(requests: unknown[], frame: string): unknown[] {
  const isChange = (request: unknown): request is Record<string, unknown> =>
    isObject(request) && request.op === 'change'
  if (!requests.some(isChange)) return requests
  const exact = [parseExact(frame)].flat() as Fields[]
  for (const [at, request] of requests.entries())
    if (isChange(request)) for (const name of OPERATORS) if (name in request) request[name] = exact[at]![name]
  return requests
}

function bounded(requests: unknown[]): unknown[] {
  if (requests.length > limits.socketFrameRequests) throw new BadFrame(TOO_MUCH, TOO_MANY_REQUESTS)
  return requests
}

/** Limits the number of JSON values before parsing. Stored values are base64, so few commas are inside strings. */
export function hasManyCommas(frame: Uint8Array): boolean {
  if (frame.length <= limits.socketFrameValues) return false
  let commas = 0
  for (let at = 0; at < frame.length; at++) if (frame[at] === COMMA) commas++
  return commas >= limits.socketFrameValues
}

/** Fields that have a base64 variant, such as `key64`. */
const BYTE_FIELDS = ['bucket', 'key', 'prefix', 'start', 'end'] as const

const NO_BASE64 = /[^A-Za-z0-9+/]/

/**
 * Decodes base64 or base64url, padded or not, canonical or not. Undefined if it is invalid. It searches for a bad
 * character, because a pattern with groups of four overflows V8's stack at 4 MB.
 */
function base64(text: unknown): Buffer | undefined {
  if (typeof text !== 'string') return undefined
  const defaultValue = text.replaceAll('-', '+').replaceAll('_', '/')
  const padding = defaultValue.endsWith('==') ? 2 : Number(defaultValue.endsWith('='))
  const digits = padding === 0 ? defaultValue : defaultValue.slice(0, -padding)
  const surplus = digits.length % 4
  const isWhole = padding === 0 ? surplus !== 1 : surplus + padding === 4
  return isWhole && !NO_BASE64.test(digits) ? Buffer.from(digits, 'base64') : undefined
}

/** The lists of a transaction, whose entries are spelled like requests. */
const LIST_FIELDS = ['checks', 'writes', 'reads'] as const

/** A check needs `version: null`, and some generated clients can send that only if they send all their nulls. */
function withoutNulls(entry: unknown): unknown {
  if (!isObject(entry)) return entry
  return Object.fromEntries(
    Object.entries(entry).filter(([name, field]) => field !== null || name === 'version'),
  )
}

/** A request with its base64 decoded. */
export function withBytes<Request>(request: Request, lists: readonly string[] = LIST_FIELDS): Request {
  if (typeof request !== 'object' || request === null || Array.isArray(request)) return request
  const fields: Record<string, unknown> = { ...(request as Fields) }
  for (const name of lists) {
    const list = fields[name]
    // A longer one gets TOO_LARGE.
    if (Array.isArray(list) && list.length <= limits.transactionKeys)
      fields[name] = list.map((entry) => withBytes(withoutNulls(entry), []))
  }
  if (fields.value !== undefined) fields.value = base64(fields.value) ?? NOT_BASE64
  for (const name of BYTE_FIELDS) {
    const spelled = fields[`${name}64`]
    if (spelled === undefined || fields[name] !== undefined) continue
    delete fields[`${name}64`]
    fields[name] = base64(spelled) ?? NOT_BASE64
  }
  return fields as Request
}

/** A message as JSON can hold it. */
export function withBase64(message: Message | Answer): Message {
  const { versions, keys, entries, key, value, values, failed } = message as Fields
  if (Array.isArray(values)) return { ...message, values: values.map(withBase64) }
  if (Array.isArray(failed)) return { ...message, failed: failed.map(namesWithBase64) }
  if (isBytes(key)) return withBase64({ ...message, key: undefined, ...(keyWithBase64(key) as Message) })
  if (isBytes(value)) return versionWithBase64(message)
  if (Array.isArray(versions)) return { ...message, versions: versions.map(versionWithBase64) }
  if (!Array.isArray(keys)) return message
  return {
    ...message,
    keys: keys.map(keyWithBase64),
    entries: (entries as Message[] | undefined)?.map(withBase64),
  }
}

function versionWithBase64(version: Fields): Message {
  return { ...version, value: asBuffer(version.value as Uint8Array).toString('base64') }
}

function namesWithBase64({ bucket, key }: Fields): Message {
  const name = isBytes(bucket) ? { bucket64: asBuffer(bucket).toString('base64url') } : { bucket }
  return withBase64({ ...name, key })
}

function keyWithBase64(key: unknown): unknown {
  if (!isBytes(key)) return key
  return { key64: asBuffer(key).toString('base64url') }
}
