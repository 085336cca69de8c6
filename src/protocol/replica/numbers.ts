/** Lists of 48-bit numbers, such as times and hashes, as extensions store them. */
import type { Reader } from '../../kernel/index.js'

const NUMBER_BYTES = 6

/** Big endian, so that the greater bytes, which a merge keeps, are the greater numbers. */
export function encodeNumbers(numbers: readonly number[]): Uint8Array {
  const bytes = Buffer.allocUnsafe(numbers.length * NUMBER_BYTES)
  for (const [at, number] of numbers.entries()) bytes.writeUIntBE(number, at * NUMBER_BYTES, NUMBER_BYTES)
  return bytes
}

export function decodeNumbers(reader: Reader): number[] {
  const numbers: number[] = []
  while (reader.left >= NUMBER_BYTES) numbers.push(reader.u48())
  return numbers
}
