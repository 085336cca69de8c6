/**
 * Compacts ranges with many deletions. RocksDB does that itself only after enough new writes. Until then
 * iterators step over each deleted row, even past the end of their range (the binding has no iterator upper bound).
 * Disk space is the job of reclaim.ts.
 *
 * Deleted keys are sampled. After many deletions the sample is cut into slices with equal numbers of deletions, and
 * the slices that are small on disk are compacted:
 *
 *     keys       a····b·············cdefghijklmnop····q········r
 *     slices     [--- large: left --][-small-][-small-][- large -]
 */

import { keptCopy } from '../../../common/encoding/bytes.js'
import { clearTimeout, performance, setTimeout } from '../../../common/real-timers.js'

export interface CompactionDeps {
  /** Bytes that a range takes on the disk. */
  size(from: Buffer, to: Buffer): Promise<number>
  compact(from: Buffer, to: Buffer): Promise<void>
  /** What its compaction would write, in all levels (slices.ts). Infinite if the disk cannot take that. */
  cost(from: Buffer, to: Buffer): Promise<number>
}

export interface CompactionBounds {
  /** The number of deletions that triggers a run. */
  readonly deletions: number
  /** The most keys in the sample. */
  readonly sample: number
  readonly slices: number
  /** A range is compacted if that rewrites at most this many bytes per deletion. */
  readonly bytesPerDeletion: number
  /** The largest range of one call. A call that would write more must be worth it by `bytesPerDeletion`. */
  readonly bytesAtOnce: number
  /** The pause after a run, as a multiple of its duration. */
  readonly rest: number
  /** How long `postpone` holds compaction back, and how long repeated calls can. */
  readonly postponeMs: number
  readonly maxPostponeMs: number
}

const MiB = 1024 * 1024

const BOUNDS: CompactionBounds = {
  deletions: 16_384,
  sample: 4_096,
  slices: 64,
  bytesPerDeletion: 8 * 1024,
  bytesAtOnce: 64 * MiB,
  rest: 4,
  postponeMs: 30_000,
  maxPostponeMs: 600_000,
}

interface Range {
  readonly from: Buffer
  readonly to: Buffer
  readonly bytes: number
  /** The sampled keys in it. */
  readonly keys: readonly Buffer[]
}

export class RocksdbCompaction {
  readonly #deps: CompactionDeps
  readonly #bounds: CompactionBounds
  /** One in this many deleted keys is sampled, at random: a row and its index entries come in a fixed order. */
  #oneOf = 1
  #sample: Buffer[] = []
  #sinceRun = 0
  #working = false
  #timer: NodeJS.Timeout | undefined
  #stopped = false
  #postponedUntilMs = 0
  /** Since when a run has been due and postponed. */
  #dueSinceMs: number | undefined

  constructor(deps: CompactionDeps, bounds: Partial<CompactionBounds> = {}) {
    this.#deps = deps
    this.#bounds = { ...BOUNDS, ...bounds }
  }

  deleted(key: Buffer): void {
    this.#sinceRun++
    if (Math.random() * this.#oneOf < 1) {
      this.#sample.push(keptCopy(key))
      if (this.#sample.length > this.#bounds.sample) this.#thin()
    }
    if (this.#sinceRun >= this.#bounds.deletions) void this.#compact()
  }

  /** More deletions all over the key space will follow. A run now would rewrite every table, and so would the next one. */
  postpone(): void {
    this.#postponedUntilMs = performance.now() + this.#bounds.postponeMs
  }

  stop(): void {
    this.#stopped = true
    clearTimeout(this.#timer)
  }

  #thin(): void {
    this.#sample = this.#sample.sort(Buffer.compare).filter((_, index) => index % 2 === 0)
    this.#oneOf *= 2
  }

  async #compact(): Promise<void> {
    if (this.#working || this.#timer !== undefined || this.#stopped) return
    const begunMs = performance.now()
    this.#dueSinceMs ??= begunMs
    const waitMs = Math.min(this.#postponedUntilMs, this.#dueSinceMs + this.#bounds.maxPostponeMs) - begunMs
    if (waitMs > 0) return this.#rest(waitMs)
    this.#dueSinceMs = undefined
    this.#working = true
    this.#sinceRun = 0
    try {
      const { bytesAtOnce, bytesPerDeletion } = this.#bounds
      const oneOf = this.#oneOf
      const { ranges, left } = await this.#crowded()
      for (const { from, to, keys } of ranges) {
        if (this.#stopped) break
        const worthBytes = Math.max(bytesAtOnce, keys.length * oneOf * bytesPerDeletion)
        if ((await this.#deps.cost(from, to)) > worthBytes) left.push(...keys)
        else await this.#deps.compact(from, to)
      }
      this.#keep(left, oneOf)
    } catch {
      // The database has closed or failed. The next write reports why.
      this.#stopped = true
    }
    this.#working = false
    this.#rest((performance.now() - begunMs) * this.#bounds.rest)
  }

  #rest(ms: number): void {
    if (this.#stopped) return
    this.#timer = setTimeout(() => {
      this.#timer = undefined
      if (this.#sinceRun >= this.#bounds.deletions) void this.#compact()
    }, ms)
    this.#timer.unref()
  }

  /** Empties the sample. Returns the ranges with many deletions for their size, with neighbours joined, and the other keys. */
  async #crowded(): Promise<{ ranges: Range[]; left: Buffer[] }> {
    const { slices, bytesPerDeletion, bytesAtOnce } = this.#bounds
    const keys = this.#sample.sort(Buffer.compare)
    const oneOf = this.#oneOf
    this.#sample = []
    const perSlice = Math.max(1, Math.ceil(keys.length / slices))
    const left: Buffer[] = []
    const ranges: Range[] = []
    for (let at = 0; at < keys.length; at += perSlice) {
      const slice = keys.slice(at, at + perSlice)
      // Up to the next slice, so that neighbours leave no gap.
      const range = {
        from: slice[0]!,
        to: keys[at + perSlice] ?? Buffer.concat([slice.at(-1)!, Buffer.of(0)]),
      }
      const bytes = await this.#deps.size(range.from, range.to)
      if (bytes > slice.length * oneOf * bytesPerDeletion) left.push(...slice)
      else add(ranges, { ...range, bytes, keys: slice }, bytesAtOnce)
    }
    return { ranges, left }
  }

  /** Returns keys to the sample, at its current rate: it may have been thinned meanwhile. */
  #keep(keys: Buffer[], oneOf: number): void {
    const every = this.#oneOf / oneOf
    this.#sample.push(...keys.filter((_, index) => index % every === 0))
    while (this.#sample.length > this.#bounds.sample) this.#thin()
    if (this.#sample.length === 0) this.#oneOf = 1
  }
}

/** Appends a range, or extends the last one if they touch and are small enough together. */
function add(ranges: Range[], range: Range, most: number): void {
  const before = ranges.at(-1)
  if (before?.to.equals(range.from) && before.bytes + range.bytes <= most)
    ranges[ranges.length - 1] = {
      from: before.from,
      to: range.to,
      bytes: before.bytes + range.bytes,
      keys: [...before.keys, ...range.keys],
    }
  else ranges.push(range)
}
