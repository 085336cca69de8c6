/**
 * Latencies in logarithmic octaves of 128 linear steps each (the layout of HdrHistogram, Gil Tene): every value is kept
 * to better than 1 %, from a microsecond to 35 minutes, in one fixed array, whatever the number of samples.
 */
const STEP_BITS = 7
const STEPS = 1 << STEP_BITS
const OCTAVES = 31 - STEP_BITS
const LARGEST = 0x7fffffff

export class Histogram {
  readonly #counts = new Float64Array((OCTAVES + 1) * STEPS)
  #total = 0
  #largest = 0

  /** Truncates the latency to an integer, and clamps it to 0 … 2^31 - 1. */
  record(valueUs: number): void {
    const whole = Math.min(Math.max(Math.trunc(valueUs), 0), LARGEST)
    this.#counts[slotOf(whole)]! += 1
    this.#total += 1
    if (whole > this.#largest) this.#largest = whole
  }

  get total(): number {
    return this.#total
  }

  get largestUs(): number {
    return this.#largest
  }

  /** The least value (µs, upper edge of its step) that `fraction` (0 … 1) of all samples do not exceed; 0 when empty. */
  quantile(fraction: number): number {
    const rank = Math.max(1, Math.ceil(fraction * this.#total))
    let seen = 0
    for (let slot = 0; slot < this.#counts.length; slot++) {
      seen += this.#counts[slot]!
      if (seen >= rank) return Math.min(upperEdge(slot), this.#largest)
    }
    return 0
  }

  /** Adds all of another histogram's samples to this one. */
  add(other: Histogram): void {
    for (let slot = 0; slot < this.#counts.length; slot++) this.#counts[slot]! += other.#counts[slot]!
    this.#total += other.#total
    this.#largest = Math.max(this.#largest, other.#largest)
  }

  clear(): void {
    this.#counts.fill(0)
    this.#total = 0
    this.#largest = 0
  }
}

function slotOf(value: number): number {
  const octave = Math.max(0, 31 - Math.clz32(value) - STEP_BITS)
  return octave * STEPS + (value >>> octave)
}

function upperEdge(slot: number): number {
  if (slot < 2 * STEPS) return slot
  const octave = Math.floor(slot / STEPS) - 1
  const step = slot - octave * STEPS
  return (step + 1) * 2 ** octave - 1
}
