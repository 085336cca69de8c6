/** Writes the numbers and texts of the document format. The kernel's `Reader` reads them. */
import { MAX_VARINT_BYTES, varintLength, writeVarint } from '../../../common/encoding/varint.js'
import type { Reader } from '../../../kernel/index.js'

/** Up to this length a loop is cheaper than a native call. */
const SHORT_BYTES = 48

export class Output {
  #bytes: Buffer
  length = 0

  /** A larger buffer takes its place if need be. */
  constructor(buffer: Buffer) {
    this.#bytes = buffer
  }

  /** Not copied. */
  get written(): Buffer {
    return this.#bytes.subarray(0, this.length)
  }

  byte(byte: number): void {
    this.#reserve(1)
    this.#bytes[this.length++] = byte
  }

  varint(number: number): void {
    this.#reserve(MAX_VARINT_BYTES)
    this.length = writeVarint(this.#bytes, this.length, number)
  }

  u48(number: number): void {
    this.#reserve(6)
    this.length = this.#bytes.writeUIntBE(number, this.length, 6)
  }

  /** A small whole number is twice its zigzag form. Any other is 1 and a double. */
  amount(number: number): void {
    if (Number.isInteger(number) && Math.abs(number) < 2 ** 50) {
      this.varint(number < 0 ? -4 * number - 2 : 4 * number)
      return
    }
    this.varint(1)
    this.#reserve(8)
    this.length = this.#bytes.writeDoubleBE(number, this.length)
  }

  raw(bytes: Uint8Array): void {
    this.#reserve(bytes.length)
    this.#bytes.set(bytes, this.length)
    this.length += bytes.length
  }

  /** The bytes from `from` to before `to`. */
  copy(source: Uint8Array, from: number, to: number): void {
    if (to - from > 2 * SHORT_BYTES) return this.raw(source.subarray(from, to))
    this.#reserve(to - from)
    const bytes = this.#bytes
    let { length } = this
    for (let at = from; at < to; at++) bytes[length++] = source[at]!
    this.length = length
  }

  /** One byte for each character. */
  latin1(text: string): void {
    this.#reserve(text.length)
    const [bytes, start] = [this.#bytes, this.length]
    if (text.length > SHORT_BYTES) bytes.write(text, start, 'latin1')
    else for (let at = 0; at < text.length; at++) bytes[start + at] = text.charCodeAt(at)
    this.length += text.length
  }

  /** A length, and one byte for each character. */
  text(text: string): void {
    this.varint(text.length)
    this.latin1(text)
  }

  /** Leaves room for a number that is known later, and returns its place for `fill`. */
  gap(): number {
    this.varint(0)
    return this.length - 1
  }

  /** Moves what follows the gap if the number needs more than one byte. */
  fill(gap: number, number: number): void {
    const more = varintLength(number) - 1
    if (more > 0) {
      this.#reserve(more)
      this.#bytes.copyWithin(gap + 1 + more, gap + 1, this.length)
      this.length += more
    }
    writeVarint(this.#bytes, gap, number)
  }

  #reserve(bytes: number): void {
    if (this.length + bytes <= this.#bytes.length) return
    const larger = Buffer.allocUnsafe(2 * (this.length + bytes))
    larger.set(this.written)
    this.#bytes = larger
  }
}

/** The inverse of `Output.amount`. */
export function readAmount(reader: Reader): number {
  const coded = reader.varint()
  if (coded % 2 === 0) return coded % 4 === 0 ? coded / 4 : -(coded + 2) / 4
  const number = Buffer.from(reader.take(8)).readDoubleBE()
  return coded === 1 && Number.isFinite(number) ? number : reader.fail('An amount is no number')
}
