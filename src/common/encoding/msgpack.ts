/**
 * MessagePack (https://github.com/msgpack/msgpack/blob/master/spec.md) for messages and values, in browsers as in Node: no dependency, no native code.
 *
 * Reading is total: any bytes give a value or a MsgpackError; lengths are checked against what is there before memory is taken. Byte strings are views of
 * the input, not copies. Writing gives pieces, so that a large value is passed on as it is.
 */
import { isBytes, setField } from '../values/realms.js'

export class MsgpackError extends Error {
  override readonly name = 'MsgpackError'
}

/** Encodes a type that MessagePack lacks. `write` returns undefined for values of other types. */
export interface Extension {
  /** -128 to 127; those below 0 belong to the specification (-1: a time). */
  readonly type: number
  write(value: unknown): Uint8Array | undefined
  read(bytes: Uint8Array): unknown
}

export interface Texts {
  read(bytes: Uint8Array, from: number, to: number): string
  /** `target` has space for three bytes per UTF-16 unit. Returns the bytes written. */
  write(text: string, target: Uint8Array, at: number): number
}

/** Deeper than any message, and shallow enough for the stack. */
const DEEPEST = 64
/** Up to this many characters a loop beats the call of a decoder. */
const SHORT_TEXT = 24
/** Larger byte strings become pieces of their own. */
const PASSED_ON_BYTES = 8 * 1024
const FIRST_BYTES = 1024

/** Throws for bytes that are not UTF-8. */
export const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })
export const encoder = new TextEncoder()

export const PORTABLE_TEXTS: Texts = {
  read: (bytes, from, to) => decoder.decode(bytes.subarray(from, to)),
  write: (text, target, at) => encoder.encodeInto(text, target.subarray(at)).written,
}

/** The text if it is short and all ASCII. */
function shortText(bytes: Uint8Array, from: number, to: number): string | undefined {
  let text = ''
  for (let at = from; at < to; at++) {
    const code = bytes[at]!
    if (code > 127) return undefined
    text += String.fromCharCode(code)
  }
  return text
}

/**
 * Cache of recent map keys, indexed by length and first and last byte. Messages use few keys, and V8 would have to
 * intern each new string.
 */
const names: string[] = new Array(64).fill('')

function nameAt(bytes: Uint8Array, from: number, to: number): string | undefined {
  const place = ((to - from) * 31 + bytes[from]! * 7 + bytes[to - 1]!) & 63
  const known = names[place]!
  if (isTextAt(known, bytes, from, to)) return known
  const text = shortText(bytes, from, to)
  // Get V8's interned copy.
  if (text !== undefined) names[place] = Object.keys({ [text]: 0 })[0]!
  return text
}

function isTextAt(text: string, bytes: Uint8Array, from: number, to: number): boolean {
  if (text.length !== to - from) return false
  for (let at = from; at < to; at++) if (text.charCodeAt(at - from) !== bytes[at]) return false
  return true
}

export class MsgpackReader {
  readonly #bytes: Uint8Array
  readonly #view: DataView
  readonly #texts: Texts
  readonly #extensions: readonly Extension[]
  #at = 0
  #depth = 0
  #valuesLeft: number

  /** `mostValues` bounds memory: a decoded value is much larger than its one-byte encoding. */
  constructor(
    bytes: Uint8Array,
    texts: Texts = PORTABLE_TEXTS,
    extensions: readonly Extension[] = [],
    mostValues = 2 ** 30,
  ) {
    this.#valuesLeft = mostValues
    this.#bytes = bytes
    this.#view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength)
    this.#texts = texts
    this.#extensions = extensions
  }

  get done(): boolean {
    return this.#at >= this.#bytes.length
  }

  /** True if the input had more than `mostValues` values. */
  get isExhausted(): boolean {
    return this.#valuesLeft < 0
  }

  /** The next value. Maps become objects where all keys are texts, and Maps otherwise; whole numbers beyond 2⁵³ are bigints. */
  read(): unknown {
    if (--this.#valuesLeft < 0) throw new MsgpackError('it has too many values')
    const type = this.#bytes[this.#take(1)]!
    if (type < 0x80) return type
    if (type < 0x90) return this.#map(type & 0x0f)
    if (type < 0xa0) return this.#array(type & 0x0f)
    if (type < 0xc0) return this.#text(type & 0x1f)
    if (type >= 0xe0) return type - 256
    return this.#typed(type)
  }

  #typed(type: number): unknown {
    const view = this.#view
    switch (type) {
      case 0xc0:
        return null
      case 0xc2:
        return false
      case 0xc3:
        return true
      case 0xc4:
      case 0xc5:
      case 0xc6:
        return this.#binary(this.#length(type - 0xc4))
      case 0xc7:
      case 0xc8:
      case 0xc9:
        return this.#extension(this.#length(type - 0xc7))
      case 0xca:
        return view.getFloat32(this.#take(4))
      case 0xcb:
        return view.getFloat64(this.#take(8))
      case 0xcc:
        return view.getUint8(this.#take(1))
      case 0xcd:
        return view.getUint16(this.#take(2))
      case 0xce:
        return view.getUint32(this.#take(4))
      case 0xcf:
        return asNumber(view.getBigUint64(this.#take(8)))
      case 0xd0:
        return view.getInt8(this.#take(1))
      case 0xd1:
        return view.getInt16(this.#take(2))
      case 0xd2:
        return view.getInt32(this.#take(4))
      case 0xd3:
        return asNumber(view.getBigInt64(this.#take(8)))
      case 0xd4:
      case 0xd5:
      case 0xd6:
      case 0xd7:
      case 0xd8:
        return this.#extension(1 << (type - 0xd4))
      case 0xd9:
      case 0xda:
      case 0xdb:
        return this.#text(this.#length(type - 0xd9))
      case 0xdc:
      case 0xdd:
        return this.#array(this.#length(type - 0xdb))
      case 0xde:
      case 0xdf:
        return this.#map(this.#length(type - 0xdd))
      default:
        throw new MsgpackError('a byte (c1) that MessagePack never uses')
    }
  }

  /** A length of 1, 2 or 4 bytes, for 0, 1 and 2. */
  #length(size: number): number {
    if (size === 0) return this.#view.getUint8(this.#take(1))
    return size === 1 ? this.#view.getUint16(this.#take(2)) : this.#view.getUint32(this.#take(4))
  }

  /** Where the next `count` bytes begin. */
  #take(count: number): number {
    const at = this.#at
    if (count > this.#bytes.length - at) throw new MsgpackError('it ends in the middle of a value')
    this.#at = at + count
    return at
  }

  #text(length: number): string {
    const from = this.#take(length)
    const to = from + length
    const short = length <= SHORT_TEXT ? shortText(this.#bytes, from, to) : undefined
    if (short !== undefined) return short
    try {
      return this.#texts.read(this.#bytes, from, to)
    } catch {
      throw new MsgpackError('a text that is not UTF-8')
    }
  }

  #binary(length: number): Uint8Array {
    const from = this.#take(length)
    return this.#bytes.subarray(from, from + length)
  }

  #extension(length: number): unknown {
    const type = this.#view.getInt8(this.#take(1))
    const bytes = this.#binary(length)
    const known = this.#extensions.find((one) => one.type === type)
    if (known === undefined) throw new MsgpackError(`it has the unknown extension type ${type}`)
    return known.read(bytes)
  }

  /** Every entry takes at least a byte, so an impossible count is refused before allocating. */
  #descend(entries: number): void {
    if (entries > this.#bytes.length - this.#at) throw new MsgpackError('it ends in the middle of a value')
    if (++this.#depth > DEEPEST) throw new MsgpackError(`it is nested more than ${DEEPEST} levels deep`)
  }

  #array(length: number): unknown[] {
    this.#descend(length)
    const values: unknown[] = []
    for (let left = length; left > 0; left--) values.push(this.read())
    this.#depth--
    return values
  }

  #map(length: number): Record<string, unknown> | Map<unknown, unknown> {
    this.#descend(length * 2)
    const object: Record<string, unknown> = {}
    for (let left = length; left > 0; left--) {
      const key = this.#name() ?? this.read()
      if (typeof key !== 'string') return this.#mixed(object, key, left)
      setField(object, key, this.read())
    }
    this.#depth--
    return object
  }

  /** The next value if it is a short ASCII string, as map keys usually are. */
  #name(): string | undefined {
    const at = this.#at
    const length = this.#bytes[at]! - 0xa0
    if (!(length > 0 && length <= SHORT_TEXT && at + length < this.#bytes.length)) return undefined
    const name = nameAt(this.#bytes, at + 1, at + 1 + length)
    if (name !== undefined) this.#at = at + 1 + length
    return name
  }

  /** Continues as a Map from the first key that is not a string. */
  #mixed(before: Record<string, unknown>, first: unknown, left: number): Map<unknown, unknown> {
    const map = new Map<unknown, unknown>(Object.entries(before))
    map.set(first, this.read())
    for (let more = left - 1; more > 0; more--) map.set(this.read(), this.read())
    this.#depth--
    return map
  }
}

function asNumber(value: bigint): number | bigint {
  const number = Number(value)
  return Number.isSafeInteger(number) ? number : value
}

/** Writes values one after another. `take` gives what was written so far, in pieces, and begins anew. */
export class MsgpackWriter {
  readonly #texts: Texts
  readonly #extensions: readonly Extension[]
  readonly #allocate: (bytes: number) => Uint8Array
  #pieces: Uint8Array[] = []
  #bytes: Uint8Array
  #view: DataView
  /** Where the piece that is being written begins. */
  #from = 0
  #at = 0
  #depth = 0

  constructor(
    texts: Texts = PORTABLE_TEXTS,
    extensions: readonly Extension[] = [],
    allocate: (bytes: number) => Uint8Array = (bytes) => new Uint8Array(bytes),
  ) {
    this.#texts = texts
    this.#extensions = extensions
    this.#allocate = allocate
    this.#bytes = allocate(FIRST_BYTES)
    this.#view = viewOf(this.#bytes)
  }

  /** Returns the output since the last call. The caller owns the pieces; large byte strings are not copied. */
  take(): Uint8Array[] {
    this.#endPiece()
    const pieces = this.#pieces
    this.#pieces = []
    return pieces
  }

  write(value: unknown): void {
    switch (typeof value) {
      case 'string':
        this.#text(value)
        return
      case 'number':
        this.#number(value)
        return
      case 'boolean':
        this.#byte(value ? 0xc3 : 0xc2)
        return
      case 'undefined':
        if (!this.#extended(value)) this.#byte(0xc0)
        return
      case 'bigint':
        if (!this.#extended(value)) this.#bigint(value)
        return
      case 'object':
        if (value === null) this.#byte(0xc0)
        else this.#object(value)
        return
      default:
        throw new MsgpackError(`a ${typeof value} cannot be encoded`)
    }
  }

  /** Writes a map header. Keys and values follow by `write`. */
  mapHead(entries: number): void {
    this.#head(entries, 0x80, 15, 0, 0xde)
  }

  #object(value: object): void {
    if (isBytes(value)) {
      this.#binary(value)
      return
    }
    if (++this.#depth > DEEPEST) throw new MsgpackError(`it is nested more than ${DEEPEST} levels deep`)
    if (Array.isArray(value)) {
      this.#head(value.length, 0x90, 15, 0, 0xdc)
      for (const one of value) this.write(one)
    } else if (!this.#extended(value)) {
      this.#members(value as Readonly<Record<string, unknown>>)
    }
    this.#depth--
  }

  /** Members that are undefined are left out. */
  #members(object: Readonly<Record<string, unknown>>): void {
    const names = Object.keys(object)
    const values = Object.values(object)
    let count = 0
    for (const value of values) if (value !== undefined) count++
    this.mapHead(count)
    for (let at = 0; at < values.length; at++) {
      if (values[at] === undefined) continue
      this.#text(names[at]!)
      this.write(values[at])
    }
  }

  #extended(value: unknown): boolean {
    for (const { type, write } of this.#extensions) {
      const bytes = write(value)
      if (bytes === undefined) continue
      const power = Math.log2(bytes.length)
      if (Number.isInteger(power) && power <= 4) this.#byte(0xd4 + power)
      else this.#head(bytes.length, 0, -1, 0xc7, 0xc8)
      this.#byte(type & 0xff)
      this.#raw(bytes)
      return true
    }
    return false
  }

  /**
   * Writes a length: inside the type byte up to `within`, else as type `one` with one byte (0: no such form), `two`
   * with two, or `two + 1` with four.
   */
  #head(length: number, small: number, within: number, one: number, two: number): void {
    this.#reserve(5)
    if (length <= within) this.#bytes[this.#at++] = small | length
    else if (length < 0x100 && one !== 0) {
      this.#bytes[this.#at++] = one
      this.#bytes[this.#at++] = length
    } else if (length < 0x10000) {
      this.#bytes[this.#at++] = two
      this.#view.setUint16(this.#at, length)
      this.#at += 2
    } else {
      this.#bytes[this.#at++] = two + 1
      this.#view.setUint32(this.#at, length)
      this.#at += 4
    }
  }

  #byte(value: number): void {
    this.#reserve(1)
    this.#bytes[this.#at++] = value
  }

  #number(value: number): void {
    this.#reserve(9)
    if (!Number.isSafeInteger(value) || Object.is(value, -0)) {
      this.#bytes[this.#at] = 0xcb
      this.#view.setFloat64(this.#at + 1, value)
      this.#at += 9
    } else if (value >= 0) this.#positive(value)
    else this.#negative(value)
  }

  #positive(value: number): void {
    const at = this.#at
    if (value < 0x80) {
      this.#bytes[at] = value
      this.#at = at + 1
    } else if (value < 0x100) {
      this.#bytes[at] = 0xcc
      this.#bytes[at + 1] = value
      this.#at = at + 2
    } else if (value < 0x10000) {
      this.#bytes[at] = 0xcd
      this.#view.setUint16(at + 1, value)
      this.#at = at + 3
    } else if (value < 0x100000000) {
      this.#bytes[at] = 0xce
      this.#view.setUint32(at + 1, value)
      this.#at = at + 5
    } else {
      this.#bytes[at] = 0xcf
      this.#view.setBigUint64(at + 1, BigInt(value))
      this.#at = at + 9
    }
  }

  #negative(value: number): void {
    const at = this.#at
    if (value >= -32) {
      this.#bytes[at] = value + 256
      this.#at = at + 1
    } else if (value >= -0x80000000) {
      this.#bytes[at] = 0xd2
      this.#view.setInt32(at + 1, value)
      this.#at = at + 5
    } else {
      this.#bytes[at] = 0xd3
      this.#view.setBigInt64(at + 1, BigInt(value))
      this.#at = at + 9
    }
  }

  #bigint(value: bigint): void {
    const isPositive = value >= 0n
    if (isPositive ? value !== BigInt.asUintN(64, value) : value !== BigInt.asIntN(64, value))
      throw new MsgpackError('a whole number of more than 64 bits')
    this.#reserve(9)
    this.#bytes[this.#at] = isPositive ? 0xcf : 0xd3
    if (isPositive) this.#view.setBigUint64(this.#at + 1, value)
    else this.#view.setBigInt64(this.#at + 1, value)
    this.#at += 9
  }

  #text(text: string): void {
    const { length } = text
    if (length > SHORT_TEXT || !this.#shortText(text, length)) this.#longText(text)
  }

  /** Fast path for short ASCII: field names and most small values. */
  #shortText(text: string, length: number): boolean {
    this.#reserve(length + 1)
    const bytes = this.#bytes
    let at = this.#at
    bytes[at++] = 0xa0 | length
    for (let index = 0; index < length; index++) {
      const code = text.charCodeAt(index)
      if (code > 127) return false
      bytes[at++] = code
    }
    this.#at = at
    return true
  }

  #longText(text: string): void {
    const maxBytes = text.length * 3
    this.#reserve(maxBytes + 5)
    // Size the header for the longest possible encoding, write the text, then fill in its length.
    const headBytes = maxBytes < 0x100 ? 2 : maxBytes < 0x10000 ? 3 : 5
    const at = this.#at
    const length = this.#texts.write(text, this.#bytes, at + headBytes)
    this.#bytes[at] = headBytes === 2 ? 0xd9 : headBytes === 3 ? 0xda : 0xdb
    if (headBytes === 2) this.#bytes[at + 1] = length
    else if (headBytes === 3) this.#view.setUint16(at + 1, length)
    else this.#view.setUint32(at + 1, length)
    this.#at = at + headBytes + length
  }

  #binary(bytes: Uint8Array): void {
    this.#head(bytes.length, 0, -1, 0xc4, 0xc5)
    this.#raw(bytes)
  }

  #raw(bytes: Uint8Array): void {
    if (bytes.length >= PASSED_ON_BYTES) {
      this.#endPiece()
      this.#pieces.push(bytes)
      return
    }
    this.#reserve(bytes.length)
    this.#bytes.set(bytes, this.#at)
    this.#at += bytes.length
  }

  #endPiece(): void {
    if (this.#at > this.#from) this.#pieces.push(this.#bytes.subarray(this.#from, this.#at))
    this.#from = this.#at
  }

  /** Returned pieces are never overwritten. A piece that does not fit moves to a new buffer. */
  #reserve(more: number): void {
    if (this.#at + more <= this.#bytes.length) return
    const written = this.#bytes.subarray(this.#from, this.#at)
    this.#bytes = this.#allocate(Math.max(FIRST_BYTES, (written.length + more) * 2))
    this.#view = viewOf(this.#bytes)
    this.#bytes.set(written)
    this.#from = 0
    this.#at = written.length
  }
}

function viewOf(bytes: Uint8Array): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength)
}
