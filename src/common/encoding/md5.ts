/** MD5 (RFC 1321) for a key's partition and a document's digest: browsers have none. Not for anything that has to be secret. */

const SHIFTS = Uint8Array.of(7, 12, 17, 22, 5, 9, 14, 20, 4, 11, 16, 23, 6, 10, 15, 21)
const SINES = Int32Array.from(
  { length: 64 },
  (_, index) => Math.floor(Math.abs(Math.sin(index + 1)) * 2 ** 32) | 0,
)
const START = Int32Array.of(0x67452301, 0xefcdab89, 0x98badcfe, 0x10325476)

function padded(bytes: Uint8Array): Int32Array {
  const words = new Int32Array((((bytes.length + 8) >> 6) + 1) * 16)
  for (let at = 0; at < bytes.length; at++) words[at >> 2]! |= bytes[at]! << ((at & 3) * 8)
  words[bytes.length >> 2]! |= 0x80 << ((bytes.length & 3) * 8)
  words[words.length - 2] = bytes.length * 8
  return words
}

function mixBlock(state: Int32Array, words: Int32Array, block: number): void {
  let a = state[0]!
  let b = state[1]!
  let c = state[2]!
  let d = state[3]!
  for (let step = 0; step < 64; step++) {
    const round = step >> 4
    const value =
      round === 0
        ? (b & c) | (~b & d)
        : round === 1
          ? (d & b) | (~d & c)
          : round === 2
            ? b ^ c ^ d
            : c ^ (b | ~d)
    const word =
      (round === 0 ? step : round === 1 ? 5 * step + 1 : round === 2 ? 3 * step + 5 : 7 * step) & 15
    const sum = (a + value + SINES[step]! + words[block + word]!) | 0
    const shift = SHIFTS[(round << 2) | (step & 3)]!
    a = d
    d = c
    c = b
    b = (b + ((sum << shift) | (sum >>> (32 - shift)))) | 0
  }
  state[0]! += a
  state[1]! += b
  state[2]! += c
  state[3]! += d
}

function stateAfter(bytes: Uint8Array): Int32Array {
  const words = padded(bytes)
  const state = START.slice()
  for (let block = 0; block < words.length; block += 16) mixBlock(state, words, block)
  return state
}

/** The first 32 bits of the digest, as a number: its first byte is the highest. */
export function md5Top32(bytes: Uint8Array): number {
  const first = stateAfter(bytes)[0]!
  return ((first << 24) | ((first & 0xff00) << 8) | ((first >>> 8) & 0xff00) | (first >>> 24)) >>> 0
}

const HEX = Array.from({ length: 256 }, (_, byte) => byte.toString(16).padStart(2, '0'))

export function md5Hex(bytes: Uint8Array): string {
  let hex = ''
  for (const word of stateAfter(bytes)) for (let bit = 0; bit < 32; bit += 8) hex += HEX[(word >> bit) & 0xff]
  return hex
}
