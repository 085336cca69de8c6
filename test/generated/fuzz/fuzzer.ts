/**
 * A coverage-guided fuzzer: it mutates inputs at random, and keeps those that reach new code. The same build, target,
 * seed and number of runs try the same inputs.
 */
import { getHeapStatistics } from 'node:v8'
import { Prng } from '../sim/prng.js'
import type { Coverage } from './coverage.js'
import { Mutation } from './mutation.js'
import type { Target } from './target.js'
import type { Watchdog } from './watchdog.js'

/** The most inputs between two readings of coverage. */
const MOST_AT_ONCE = 8192
export const MOST_BYTES = 2048
/** Memory is measured for one input in this many. */
const MEASURED = 16
const MEMORY_PER_BYTE = 256
/** Errors, numbers of V8's own, and code that it compiles meanwhile. */
const MEMORY_BYTES = 256 * 1024
/** The largest corpus of a target; more adds no coverage. */
const MOST_KEPT = 4096

export interface Found {
  readonly input: Buffer
  readonly why: unknown
}

export interface Progress {
  readonly runs: number
  readonly kept: number
}

export class Fuzzer {
  readonly #target: Target
  readonly #coverage: Coverage
  readonly #prng: Prng
  readonly #mutation: Mutation
  readonly #corpus: Buffer[] = []
  readonly #watchdog: Watchdog
  runs = 0

  constructor(target: Target, seed: string, coverage: Coverage, watchdog: Watchdog) {
    this.#target = target
    this.#coverage = coverage
    this.#watchdog = watchdog
    this.#prng = new Prng(`fuzz ${target.name} ${seed}`)
    this.#mutation = new Mutation(this.#prng, target.words ?? [], target.mostBytes ?? MOST_BYTES)
  }

  get kept(): number {
    return this.#corpus.length
  }

  /** Returns the first failure, or undefined when runs or time are used up. */
  run(runs: number, untilMs: number): Found | undefined {
    // What only seeds reach is known before anything is changed.
    const seeds = [Buffer.alloc(0), ...this.#target.seeds().map((seed) => Buffer.from(seed))]
    this.#corpus.push(...seeds)
    const broken = this.#all(seeds)
    if (broken !== undefined) return broken
    this.#coverage.look(true)
    let size = 16
    while (this.runs < runs && performance.now() < untilMs) {
      const batch = Array.from({ length: Math.min(size, runs - this.runs) }, () =>
        this.#mutation.of(this.#corpus),
      )
      const found = this.#all(batch)
      this.runs += batch.length
      if (found !== undefined) return found
      const isNew = this.#coverage.look(false)
      if (isNew) this.#sift(batch)
      size = isNew ? Math.max(16, size >> 2) : Math.min(MOST_AT_ONCE, size * 2)
    }
    return undefined
  }

  /** Keeps those of a batch that reach something new: halves that do not are passed over as a whole. */
  #sift(batch: readonly Buffer[]): void {
    if (this.#all(batch) !== undefined || !this.#coverage.look(batch.length === 1)) return
    if (batch.length === 1) {
      // Evict an early input: its descendants are in the corpus.
      if (this.#corpus.length >= MOST_KEPT) this.#corpus.splice(this.#prng.below(MOST_KEPT / 2), 1)
      this.#corpus.push(batch[0]!)
      return
    }
    const middle = batch.length >> 1
    this.#sift(batch.slice(0, middle))
    this.#sift(batch.slice(middle))
  }

  /** The first failing input of the batch. */
  #all(batch: readonly Buffer[]): Found | undefined {
    for (const [number, input] of batch.entries()) {
      this.#watchdog.begins(input)
      try {
        if (number % MEASURED === 0) runMeasured(this.#target, input)
        else this.#target.run(input)
      } catch (why) {
        return { input, why }
      }
    }
    return undefined
  }
}

/**
 * Runs the target, and also throws if it allocates more than a multiple of the input. Takes the least of several
 * measurements, to exclude garbage collection and V8's background work.
 */
export function runMeasured(target: Target, input: Buffer): void {
  const most = (target.memoryBytes ?? MEMORY_BYTES) + input.length * MEMORY_PER_BYTE
  let taken = 0
  for (let attempt = 0; attempt < 5; attempt++) {
    const before = memoryBytes()
    target.run(input)
    taken = memoryBytes() - before
    if (taken <= most) return
  }
  throw new Error(`${input.length} bytes of input took ${taken} bytes of memory`)
}

function memoryBytes(): number {
  const { used_heap_size, external_memory } = getHeapStatistics()
  return used_heap_size + external_memory
}
