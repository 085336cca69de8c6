/** Writes whole numbers up to 2^53 - 1 as LEB128: seven bits a byte, the lowest first. The kernel's `Reader` reads them. */

export const MAX_VARINT_BYTES = 8

/** Writes the number at `start`, and returns the offset after it. An array grows; a buffer must have room. */
export function writeVarint(out: Uint8Array | number[], start: number, number: number): number {
  let at = start
  let rest = number
  // `&` keeps the low bits of any safe integer, and `%` is slow beyond 2^31.
  for (; rest >= 0x80; rest = Math.floor(rest / 0x80)) out[at++] = (rest & 0x7f) | 0x80
  out[at] = rest
  return at + 1
}

export function varintLength(number: number): number {
  let bytes = 1
  for (let bound = 0x80; number >= bound; bound *= 0x80) bytes++
  return bytes
}

export function encodeVarint(number: number): Uint8Array {
  const bytes = new Uint8Array(varintLength(number))
  writeVarint(bytes, 0, number)
  return bytes
}
