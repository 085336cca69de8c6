/**
 * A rolling hash over all events, and the transcript that a replay prints. The hash compares two runs of one seed, so
 * it must be fast and sensitive but need not resist attacks.
 */

/** Enough for the last virtual seconds of a busy cluster. */
const TRANSCRIPT_LINES = 4_000

export class Trace {
  /** The number of lines that `act` has added. */
  acts = 0
  #low = 0x811c9dc5
  #high = 0x01000193
  readonly #transcript: string[] = []
  #transcriptStart = 0
  readonly #keep: boolean

  /** `keep` also keeps detail lines. Faults, phases and verdicts are always kept. */
  constructor(keep: boolean) {
    this.#keep = keep
  }

  event(timeMs: number, kind: string): void {
    // Virtual time has sub-millisecond fractions; a nanosecond grid keeps all that matters of it.
    this.#mix((Math.floor(timeMs * 1e6) % 4294967296) | 0)
    this.text(kind)
  }

  text(text: string): void {
    for (let index = 0; index < text.length; index += 1) this.#mix(text.charCodeAt(index))
    this.#mix(text.length)
  }

  bytes(bytes: Uint8Array): void {
    let low = this.#low
    let high = this.#high
    const words = bytes.length & ~3
    for (let at = 0; at < words; at += 4) {
      const [first, second, third, fourth] = [bytes[at], bytes[at + 1], bytes[at + 2], bytes[at + 3]]
      const word =
        (first as number) | ((second as number) << 8) | ((third as number) << 16) | ((fourth as number) << 24)
      low = Math.imul(low ^ word, 0x01000193) ^ (low >>> 13)
      high = Math.imul(high ^ low, 0x85ebca6b) ^ (low >>> 15)
    }
    for (let at = words; at < bytes.length; at += 1) {
      low = Math.imul(low ^ (bytes[at] as number), 0x01000193)
      high = Math.imul(high ^ low, 0x85ebca6b) ^ (low >>> 15)
    }
    this.#low = low
    this.#high = high
    this.#mix(bytes.length)
  }

  /** Adds a line that is always kept. */
  act(timeMs: number, line: string): void {
    this.acts += 1
    this.text(line)
    this.#append(timeMs, line)
  }

  /** Adds a line only if details were requested. It never enters the hash, so the request changes nothing. */
  detail(timeMs: number, line: () => string): void {
    if (this.#keep) this.#append(timeMs, line())
  }

  get hash(): string {
    const high = (this.#high >>> 0).toString(16).padStart(8, '0')
    const low = (this.#low >>> 0).toString(16).padStart(8, '0')
    return high + low
  }

  transcript(): readonly string[] {
    return this.#transcript.slice(this.#transcriptStart)
  }

  #append(timeMs: number, line: string): void {
    this.#transcript.push(`${(timeMs / 1000).toFixed(6).padStart(11)} s  ${line}`)
    if (this.#transcript.length - this.#transcriptStart > TRANSCRIPT_LINES) this.#transcriptStart += 1
    if (this.#transcriptStart > TRANSCRIPT_LINES) {
      this.#transcript.splice(0, this.#transcriptStart)
      this.#transcriptStart = 0
    }
  }

  #mix(word: number): void {
    this.#low = Math.imul(this.#low ^ word, 0x01000193) ^ (this.#low >>> 13)
    this.#high = Math.imul(this.#high ^ this.#low, 0x85ebca6b) ^ (this.#low >>> 16)
  }
}
