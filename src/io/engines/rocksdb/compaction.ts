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

import { clearTimeout, performance, setTimeout } from '../../../common/real-timers.js'

export interface CompactionDeps {
  /** Bytes that a range takes on the disk. */
  size(from: Buffer, to: Buffer): Promise<number>
  compact(from: Buffer, to: Buffer): Promise<void>
  /** True if the disk can take the new tables before the old ones are deleted. */
  hasFreeSpace(): Promise<boolean>
}

export interface CompactionBounds {
  /** The number of deletions that triggers a run. */
  readonly deletions: number
  /** The most keys in the sample. */
  readonly sample: number
  readonly slices: number
  /** A range is compacted if that rewrites at most this many bytes per deletion. */
  readonly bytesPerDeletion: number
  /** The limit for one call, because a close has to wait for it. */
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
}

export class RocksdbCompaction {
  readonly #deps: CompactionDeps
  readonly #bounds: CompactionBounds
  /** Every nth deleted key is sampled. */
  #oneOf = 1
  #sample: Buffer[] = []
  #sinceRun = 0
  #sinceKept = 0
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
    if (++this.#sinceKept >= this.#oneOf) {
      this.#sinceKept = 0
      this.#sample.push(Buffer.from(key))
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
    this.#sample = this.#sample.filter((_, index) => index % 2 === 0)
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
      for (const { from, to } of await this.#crowded()) {
        if (this.#stopped || !(await this.#deps.hasFreeSpace())) break
        await this.#deps.compact(from, to)
      }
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

  /**
   * Returns the ranges with many deletions for their size, with neighbours joined. Keys of other ranges stay in the
   * sample for a later run.
   */
  async #crowded(): Promise<Range[]> {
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
      else add(ranges, { ...range, bytes }, bytesAtOnce)
    }
    this.#keep(left, oneOf)
    return ranges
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
    ranges[ranges.length - 1] = { from: before.from, to: range.to, bytes: before.bytes + range.bytes }
  else ranges.push(range)
}
