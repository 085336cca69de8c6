/**
 * SHA-256 (FIPS 180-4), for the names of long keys. Web Crypto's is asynchronous, so calls of one key would overtake each
 * other. Node's does not exist in browsers and edge runtimes.
 */
const PRIMES: number[] = []
for (let number = 2; PRIMES.length < 64; number++)
  if (PRIMES.every((prime) => number % prime !== 0)) PRIMES.push(number)

const fractionOf = (root: number) => ((root % 1) * 2 ** 32) | 0
const INITIAL = PRIMES.slice(0, 8).map((prime) => fractionOf(Math.sqrt(prime)))
const CONSTANTS = PRIMES.map((prime) => fractionOf(Math.cbrt(prime)))

const rotated = (word: number, bits: number) => (word >>> bits) | (word << (32 - bits))

type State = [number, number, number, number, number, number, number, number]

/** In hexadecimal. */
export function sha256(bytes: Uint8Array): string {
  const padded = new Uint8Array(Math.ceil((bytes.length + 9) / 64) * 64)
  padded.set(bytes)
  padded[bytes.length] = 0x80
  const view = new DataView(padded.buffer)
  view.setBigUint64(padded.length - 8, BigInt(bytes.length * 8))
  const words = new Int32Array(64)
  let state = INITIAL
  for (let block = 0; block < padded.length; block += 64) {
    for (let at = 0; at < 16; at++) words[at] = view.getInt32(block + at * 4)
    for (let at = 16; at < 64; at++) {
      const [far, near] = [words[at - 15]!, words[at - 2]!]
      const sigma0 = rotated(far, 7) ^ rotated(far, 18) ^ (far >>> 3)
      const sigma1 = rotated(near, 17) ^ rotated(near, 19) ^ (near >>> 10)
      words[at] = words[at - 16]! + sigma0 + words[at - 7]! + sigma1
    }
    let [a, b, c, d, e, f, g, h] = state as State
    for (let at = 0; at < 64; at++) {
      const sum1 = rotated(e, 6) ^ rotated(e, 11) ^ rotated(e, 25)
      const first = h + sum1 + ((e & f) ^ (~e & g)) + CONSTANTS[at]! + words[at]!
      const second = (rotated(a, 2) ^ rotated(a, 13) ^ rotated(a, 22)) + ((a & b) ^ (a & c) ^ (b & c))
      ;[a, b, c, d, e, f, g, h] = [(first + second) | 0, a, b, c, (d + first) | 0, e, f, g]
    }
    state = [a, b, c, d, e, f, g, h].map((word, at) => (word + state[at]!) | 0)
  }
  return state.map((word) => (word >>> 0).toString(16).padStart(8, '0')).join('')
}
