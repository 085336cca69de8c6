/** New inputs from those that are known: bytes changed, cut out, doubled, moved, joined with another input, and numbers where decoders look for counts. */
import type { Prng } from '../sim/prng.js'

/** Ends of ranges, where mistakes are. */
const NUMBERS = [0, 1, 2, 15, 16, 127, 128, 255, 256, 32_767, 32_768, 65_535, 65_536, 2 ** 31, 2 ** 32 - 1]
/** The most that one change puts in or takes out. */
const LONG = 64
const SHORT = 8

export class Mutation {
  readonly #words: readonly Buffer[]
  /** Xorshift (Marsaglia 2003): quick, and good enough for this. */
  #state: number
  /** The buffer whose prefix is the input being built. */
  readonly #bytes: Buffer
  #length = 0

  /** `words` is the format's dictionary: tokens that are inserted whole. */
  constructor(prng: Prng, words: readonly (string | Uint8Array)[], mostBytes: number) {
    this.#state = prng.word() | 1
    this.#words = words.map((word) => Buffer.from(word as string))
    this.#bytes = Buffer.alloc(mostBytes)
  }

  of(corpus: readonly Buffer[]): Buffer {
    // Recent finds lead to new coverage more often than old ones.
    const from = this.#below(4) === 0 ? Math.max(0, corpus.length - 8) : 0
    this.#length = corpus[from + this.#below(corpus.length - from)]!.copy(this.#bytes)
    for (let left = 1 << this.#below(4); left > 0; left--) this.#change(corpus)
    const made = Buffer.allocUnsafe(this.#length)
    this.#bytes.copy(made, 0, 0, this.#length)
    return made
  }

  /** A whole number below `bound`, which is small. */
  #below(bound: number): number {
    let state = this.#state
    state ^= state << 13
    state ^= state >>> 17
    state ^= state << 5
    this.#state = state
    return (state >>> 0) % bound
  }

  #change(corpus: readonly Buffer[]): void {
    const bytes = this.#bytes
    const at = this.#below(this.#length + 1)
    const length = 1 + this.#below(this.#below(4) === 0 ? LONG : SHORT)
    switch (this.#below(10)) {
      case 0:
        bytes[at]! ^= 1 << this.#below(8)
        return
      case 1:
        bytes[at] = this.#below(256)
        return
      case 2:
        bytes[at]! += this.#below(2) === 0 ? 1 : 255
        return
      case 3:
        return this.#cut(at, length)
      case 4:
        return this.#insert(at, bytes, at, length)
      case 5:
        this.#insert(at, bytes, 0, length)
        for (let put = at; put < at + length && put < bytes.length; put++) bytes[put] = this.#below(256)
        return
      case 6:
        return this.#number(at)
      case 7:
        if (this.#below(4) === 0) this.#length = at
        return
      case 8:
        return this.#word(at)
      default: {
        const other = corpus[this.#below(corpus.length)]!
        return this.#insert(at, other, this.#below(other.length + 1), length)
      }
    }
  }

  #cut(at: number, length: number): void {
    this.#bytes.copyWithin(at, at + length, this.#length)
    this.#length = Math.max(at, this.#length - length)
  }

  /** Up to `length` bytes of another input, or of this one; what no longer fits falls off the end. */
  #insert(at: number, other: Buffer, from: number, length: number): void {
    const put = Math.min(length, other.length - from, this.#bytes.length - at)
    this.#bytes.copyWithin(at + put, at, this.#length)
    if (other !== this.#bytes) other.copy(this.#bytes, at, from, from + put)
    this.#length = Math.min(this.#bytes.length, this.#length + put)
  }

  #word(at: number): void {
    if (this.#words.length === 0) return this.#number(at)
    const word = this.#words[this.#below(this.#words.length)]!
    this.#insert(at, word, 0, word.length)
  }

  #number(at: number): void {
    const size = 1 << this.#below(3)
    if (at + size > this.#length) return
    const value = NUMBERS[this.#below(NUMBERS.length)]! % 2 ** (8 * size)
    if (this.#below(2) === 0) this.#bytes.writeUIntLE(value, at, size)
    else this.#bytes.writeUIntBE(value, at, size)
  }
}
